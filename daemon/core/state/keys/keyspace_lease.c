/* Leases: their grant, renewal and end, and the lock delays that an end leaves behind.
 *
 * L1  an end never fails, so whatever it has to do was limited when the keys were attached
 * L2  only somebody who may write all of a lease's keys can add one, so nobody else can lock its holder out
 * L3  callers who may only read have a share of etcd's leases, and can neither use up nor revoke those of writers
 * L4  until a lease has a key that says whose it is, it is for those who share a role with its creator, or
 *     with a caller who has removed its last key, and so could have revoked it */
#include "daemon/core/state/keys/keyspace_int.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define NAME_BYTES 16u
/* What finding a key counts for, among the bytes of ACLs that a request checks. */
#define KEY_CHECK_BYTES 256u
/* A lease's memory includes the znode's counters, and its slots in two sets and the heap. */
#define LEASE_MEMORY_BYTES (sizeof(struct lease) + sizeof(struct kids) + 96)

static uint32_t hash_of(const struct keyspace *ks, int64_t number)
{
	return (uint32_t)rt_hash_u64((uint64_t)number, ks->state->hash_seed);
}

struct lease *lease_find(const struct keyspace *ks, int64_t id)
{
	if (id == 0)
		return NULL;
	uint32_t hash = hash_of(ks, id), at;
	struct lease *l = rt_set_first(&ks->leases_by_id, hash, &at);
	while (l != NULL && l->id != id)
		l = rt_set_next(&ks->leases_by_id, hash, &at);
	return l;
}

struct lease *lease_find_owner(const struct keyspace *ks, int64_t owner)
{
	uint32_t hash = hash_of(ks, owner), at;
	struct lease *l = rt_set_first(&ks->leases_by_owner, hash, &at);
	while (l != NULL && l->owner != owner)
		l = rt_set_next(&ks->leases_by_owner, hash, &at);
	return l;
}

/* An entry opens a session or grants a lease, never both, so no session has this id. */
static int64_t owner_of(int64_t czxid)
{
	return (int64_t)WIRE_LEASE_OWNER | (czxid & STATE_SESSION_INDEX_MASK);
}

static bool is_valid(const struct keys_lease *lease, uint8_t dialect)
{
	return lease->ttl_ms >= 0 && lease->note.len <= KEYS_LEASE_NOTE_BYTES &&
	       lease->lock_delay_ms >= 0 &&
	       lease->lock_delay_ms <= (dialect == KEYS_DIALECT_CONSUL ? KEYS_LOCK_DELAY_MS : 0);
}

static bool decode_stored(const struct znode *n, struct keys_stored_lease *ret)
{
	struct rt_reader r = rt_reader_of(znode_data(n).p, znode_data(n).len);
	return keys_stored_lease_decode(&r, ret) == 0;
}

/* The roles' names are null if the lease has no such record. */
static struct keys_lease_origin origin_of(const struct znode *n, struct keys_lease_roles *ret_roles)
{
	struct rt_reader r = rt_reader_of(znode_data(n).p, znode_data(n).len);
	struct keys_stored_lease stored;
	struct keys_lease_origin origin;
	if (keys_stored_lease_decode(&r, &stored) != 0 ||
		keys_lease_origin_decode(&r, &origin) != 0)
		origin = (struct keys_lease_origin){ 0 };
	if (r.bad || keys_lease_roles_decode(&r, ret_roles) != 0)
		*ret_roles = (struct keys_lease_roles){ 0 };
	return origin;
}

bool keyspace_lease_admits(const struct keyspace *ks, int64_t id, const struct access_caller *who)
{
	const struct lease *l = lease_find(ks, id);
	if (l->keys > 0 || policy_mode(who->policy) != POLICY_ENFORCE)
		return true;
	struct keys_lease_roles roles;
	(void)origin_of(tree_at(ks->state, l->node), &roles);
	return roles.names.p == NULL || access_shares_role(who, ks->stored.root, roles.names);
}

static int permit_use(const struct op_context *c, const struct lease *l)
{
	if (keyspace_lease_admits(l->keyspace, l->id, c->caller)) /* L4 */
		return ZK_OK;
	provenance_failure(c, WIRE_OP_SET_DATA, keyspace_feed_path(c, l->node), ZK_NO_AUTH);
	if (c->budget != NULL)
		c->budget->met_foreign_lease = true;
	return ZK_NO_AUTH;
}

static struct rt_slice name_of(int64_t id, uint8_t room[NAME_BYTES])
{
	struct rt_buf name = { .p = room, .cap = NAME_BYTES, .max = NAME_BYTES };
	rt_buf_fmt(&name, "%016llx", (unsigned long long)id);
	return rt_buf_view(&name);
}

struct lease *lease_add(struct state *s, struct keyspace *ks, uint32_t handle)
{
	const struct znode *n = tree_at(s, handle);
	struct keys_stored_lease stored;
	const struct keys_lease *q = &stored.lease;
	uint8_t room[NAME_BYTES];
	if (!decode_stored(n, &stored) || !is_valid(q, ks->stored.dialect) || q->id == 0 ||
		q->ttl_ms > (int64_t)KEYS_LEASE_TTL_MS ||
		!rt_slice_eq(znode_name(n), name_of(q->id, room)) ||
		lease_find(ks, q->id) != NULL || lease_find_owner(ks, owner_of(n->czxid)) != NULL)
		return NULL;
	struct lease *l = rt_alloc(sizeof *l);
	struct keys_lease_roles roles;
	*l = (struct lease){ .keyspace = ks,
		.id = q->id,
		.owner = owner_of(n->czxid),
		.ttl_ms = q->ttl_ms,
		.node = handle,
		.lock_delay_ms = (int32_t)q->lock_delay_ms,
		.releases = q->releases,
		.by_reader = origin_of(n, &roles).by_reader };
	ks->reader_leases += l->by_reader;
	rt_list_init(&l->renewed);
	rt_set_add(&ks->leases_by_id, hash_of(ks, l->id), l);
	rt_set_add(&ks->leases_by_owner, hash_of(ks, l->owner), l);
	s->counts.leases++;
	s->counts.keyspace_bytes += LEASE_MEMORY_BYTES;
	return l;
}

static void lease_free(struct state *s, struct lease *l)
{
	deadline_forget(s, l);
	l->keyspace->reader_leases -= l->by_reader;
	s->counts.leases--;
	s->counts.keyspace_bytes -= LEASE_MEMORY_BYTES;
	rt_free(l);
}

void leases_done(struct state *s, struct keyspace *ks)
{
	uint32_t at = 0;
	for (struct lease *l; (l = rt_set_each(&ks->leases_by_id, &at)) != NULL;)
		lease_free(s, l);
	rt_set_done(&ks->leases_by_id);
	rt_set_done(&ks->leases_by_owner);
}

/* L1: the paths of the key, of every directory that could go with it, and of its lock delay. */
uint64_t lease_key_bytes(const struct lease *l, uint32_t directory, uint32_t name_bytes)
{
	const struct keyspace *ks = l->keyspace;
	uint64_t len = tree_path_len(ks->state, tree_at(ks->state, directory));
	uint64_t path_bytes = len + 1 + name_bytes, bytes = path_bytes;
	uint64_t delay_bytes = path_bytes + sizeof KEY_DELAYS_NAME;
	for (; directory != ks->root; directory = tree_at(ks->state, directory)->parent) {
		bytes += len;
		len -= 1 + znode_name(tree_at(ks->state, directory)).len;
		delay_bytes += strlen(KEY_DELAY_SLASH) - 1;
	}
	return bytes + (l->lock_delay_ms > 0 ? delay_bytes : 0);
}

bool lease_has_capacity(const struct lease *l, uint32_t directory, uint32_t name_bytes)
{
	return l->keys < KEYS_LEASE_KEYS &&
	       l->key_bytes + lease_key_bytes(l, directory, name_bytes) <= KEYS_LEASE_KEY_BYTES;
}

/* L1. A lease that an older release has filled beyond the limit can still have its values replaced. */
bool lease_takes_value(const struct op_context *c, const struct lease *l,
	const struct rt_blob *before, uint32_t bytes)
{
	if (l == NULL || !l->releases || c->level < DISK_PRICE_LEVEL)
		return true;
	uint32_t held = before != NULL && key_block_fields(before).lease == l->id ? before->len : 0;
	return bytes <= held || l->value_bytes - held + bytes <= KEYS_LEASE_VALUE_BYTES;
}

/* A lease serves any prefix, so write access anywhere within the keyspace is enough for the roles. */
int lease_permit(const struct op_context *c, const struct keyspace *ks, int32_t op, uint32_t handle)
{
	uint32_t right = c->level >= KEYS_OWNER_LEVEL ? POLICY_WRITE_WITHIN : POLICY_LOOKUP;
	struct access access = op_access(c, right, ks->stored.root);
	if (access_decide(&access, op_def(op)->right, state_acl(c->s, tree_at(c->s, handle))))
		return ZK_OK;
	provenance_failure(c, op, keyspace_feed_path(c, handle), ZK_NO_AUTH);
	return ZK_NO_AUTH;
}

/* Whether the caller may read that znode, but lacks what lease_permit requires. clientv3 takes a lease even to observe
 * an election. */
static bool may_only_read(
	const struct op_context *c, const struct keyspace *ks, int32_t op, uint32_t handle)
{
	if (c->level < KEYS_READER_LEVEL || ks->stored.dialect != KEYS_DIALECT_ETCD)
		return false;
	struct access_acl acl = state_acl(c->s, tree_at(c->s, handle));
	struct access writer =
		op_metered(c, access_begin(c->caller, POLICY_WRITE_WITHIN, ks->stored.root));
	if (writer.roles == POLICY_ALLOWED && access_decide(&writer, op_def(op)->right, acl))
		return false;
	struct access reader =
		op_metered(c, access_begin(c->caller, POLICY_LOOKUP, ks->stored.root));
	return reader.roles == POLICY_ALLOWED && access_decide(&reader, WIRE_PERM_READ, acl);
}

/* The block that a new scan would return after `skip` others. */
static const struct rt_blob *block_at(const struct keyspace_scan *scan, uint32_t skip)
{
	uint32_t slot;
	const struct index_page *leaf = key_index_select(scan->index, scan->rank + skip, &slot);
	return key_index_item(leaf, slot)->block;
}

static int permit_write(
	const struct op_context *c, const struct keyspace *ks, const struct rt_blob *block)
{
	AUTO(rt_buf_done)
	struct rt_buf path = {
		.max = SIZE_MAX
	}; /* a put has its own path in the keyspaces' buffer */
	key_path(root_of(ks), keyspace_key(block), &path);
	c->budget->acls.checked_bytes += KEY_CHECK_BYTES + path.len;
	return call_permit(
		c, WIRE_OP_SET_DATA, rt_buf_view(&path), state_find(c->s, rt_buf_view(&path)));
}

/* Whether the lease's keys in the span share an ACL, and the caller may write all of it. */
static bool is_uniform(const struct op_context *c, const struct lease *l, struct keys_span span)
{
	const struct keyspace *ks = l->keyspace;
	struct index_place from = { l->id, span.key, INDEX_KEY },
			   to = { l->id, span.end, INDEX_KEY };
	uint32_t acl = key_index_summary(&ks->by_lease, &from, &to).item.acl;
	if (acl == INDEX_MIXED_ACLS)
		return false;
	if (c->caller->policy == NULL)
		return true;
	const struct keys_space space = { ks->stored.root, ks->stored.dialect, 0 };
	AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
	keyspace_span_path(&space, span, &path);
	struct access access = op_metered(
		c, keyspace_access(c->caller, WIRE_PERM_WRITE, &space, span, rt_buf_view(&path)));
	/* Below that level, an ACL said the same of all keys that the roles let through. */
	return c->level < ACCESS_EVERY_MODE_LEVEL
		       ? access.roles != POLICY_REFUSED
		       : access_decide(&access, WIRE_PERM_WRITE, acl_at(c->s, acl));
}

/* The length of the run of keys with equal permissions that starts at this rank. It never includes the last key. */
static uint32_t uniform_run(const struct op_context *c, const struct lease *l,
	const struct keyspace_scan *scan, uint32_t rank)
{
	struct keys_span span = { keyspace_key(block_at(scan, rank)),
		keyspace_key(block_at(scan, l->keys - 1)) };
	uint32_t left = l->keys - 1 - rank, run = 1;
	if (rank == 0 && left > 1 && is_uniform(c, l, span))
		return left;
	/* A galloping search: the stride doubles until it overshoots, and then halves. */
	bool grows = true;
	for (uint32_t stride = c->level >= DISK_LEASE_CHECK_LEVEL; stride > 0 && run < left;
		stride = grows ? 2 * stride : stride / 2) {
		uint32_t longer = stride < left - run ? run + stride : left;
		span.end = keyspace_key(block_at(scan, rank + longer));
		if (is_uniform(c, l, span))
			run = longer;
		else
			grows = false;
		c->budget->acls.checked_bytes += run == longer ? KEY_CHECK_BYTES : 0;
	}
	return run;
}

/* Checks that the caller may write all of the lease's keys (L2), in logarithmic time per run of equal permissions. */
static int permit_write_all(const struct op_context *c, const struct lease *l)
{
	if (l->keys == 0)
		return ZK_OK;
	struct keyspace_scan scan;
	keyspace_scan_lease(l->keyspace, l->id, NULL, &scan);
	int err = permit_write(c, l->keyspace, block_at(&scan, l->keys - 1));
	for (uint32_t rank = 0; err == ZK_OK && rank < l->keys - 1;
		rank += uniform_run(c, l, &scan, rank))
		err = permit_write(c, l->keyspace, block_at(&scan, rank));
	return err;
}

/* A new key ends with its lease like an ephemeral node. Attaching an existing one needs the right to delete it. */
int lease_permit_attach(const struct op_context *c, const struct lease *l, struct rt_slice path,
	const struct znode *key)
{
	int err = lease_permit(c, l->keyspace, WIRE_OP_SET_DATA, l->node) ?: permit_use(c, l);
	if (err == ZK_OK)
		err = permit_write_all(c, l);
	if (err != ZK_OK || key == NULL || l->releases)
		return err;
	return call_permit(c, WIRE_OP_DELETE, path, tree_at(c->s, key->parent));
}

/* --- reading */

const struct znode *keyspace_leases(const struct keyspace *ks)
{
	return tree_at(ks->state, ks->leases);
}

const struct znode *keyspace_lease_node(const struct keyspace *ks, int64_t id)
{
	const struct lease *l = ks != NULL ? lease_find(ks, id) : NULL;
	return l != NULL ? tree_at(ks->state, l->node) : NULL;
}

struct lease_ref keyspace_lease_ref(const struct keyspace *ks, int64_t id)
{
	const struct znode *n = keyspace_lease_node(ks, id);
	ASSERT(n != NULL);
	return (struct lease_ref){ ks->id, id, n->czxid };
}

int64_t keyspace_lease_of_owner(const struct keyspace *ks, int64_t owner)
{
	const struct lease *lease = lease_find_owner(ks, owner);
	return lease != NULL ? lease->id : 0;
}

/* The lease's state as it would be just after a renewal. */
static struct keys_lease_state state_of(const struct znode *lease)
{
	struct keys_stored_lease stored;
	bool decodes = decode_stored(lease, &stored);
	ASSERT(decodes);
	return (struct keys_lease_state){ .lease = stored.lease,
		.revision = stored.revision,
		.remaining_ms = stored.lease.ttl_ms,
		.keys = { (const uint8_t *)"", 0, 0 } };
}

struct keys_lease_state keyspace_lease_state(
	const struct keyspace *ks, const struct znode *lease, int64_t wall_ms)
{
	const struct state_clock *clock = &ks->state->clock;
	struct keys_lease_state state = state_of(lease);
	int64_t since_ms = lease_find(ks, state.lease.id)->renewed_ms;
	/* A new leader starts an epoch, and gives every lease its full time again. */
	if (clock->count > 0 && clock->epochs[clock->count - 1].elapsed_ms > since_ms)
		since_ms = clock->epochs[clock->count - 1].elapsed_ms;
	int64_t now_ms = state_elapsed_ms(ks->state, wall_ms);
	uint64_t age_ms = now_ms > since_ms ? (uint64_t)now_ms - (uint64_t)since_ms : 0;
	state.remaining_ms =
		age_ms < (uint64_t)state.lease.ttl_ms ? state.lease.ttl_ms - (int64_t)age_ms : 0;
	return state;
}

/* --- lock delays */

bool lock_is_delayed(const struct op_context *c, const struct keyspace *ks, struct rt_slice path)
{
	if (znode_kids(tree_at(c->s, ks->delays))->count == 0)
		return false;
	AUTO(rt_buf_done) struct rt_buf delay_path = { .max = SIZE_MAX };
	key_delay_path(ks->stored.root, path, &delay_path);
	const struct znode *delay = state_find(c->s, rt_buf_view(&delay_path));
	return delay != NULL && !ttl_over(c->s, delay, c->elapsed_ms, 0);
}

static void add_delay(const struct op_context *c, const struct lease *l, struct rt_slice path)
{
	AUTO(rt_buf_done) struct rt_buf delay_path = { .max = SIZE_MAX };
	key_delay_path(l->keyspace->stored.root, path, &delay_path);
	/* Any earlier lock delay is over, since the key was acquired, but its znode may still exist. */
	uint32_t earlier = tree_find(c->s, rt_buf_view(&delay_path));
	if (earlier != 0)
		op_remove_node(c, earlier, feed_copy(c->fb, rt_buf_view(&delay_path)));
	(void)keyspace_add_child(c, l->keyspace->delays, path_name(rt_buf_view(&delay_path)),
		rt_slice_str(""), l->lock_delay_ms);
}

/* --- the end */

static void release_key(const struct op_context *c, const struct keyspace *ks, uint32_t handle,
	struct rt_slice path)
{
	const struct znode *n = tree_at(c->s, handle);
	struct key_fields f = key_block_fields(znode_block(n));
	struct key_put put = { f.key, NULL, f.user_flags, f.lock_index };
	struct written written = op_next_written(c, n);
	c->fb->expanded_bytes += znode_block(n)->len;
	rt_blob_unref(op_set_block(c, handle, path,
		key_put_block(
			c, ks, &put, znode_block(n), znode_name(n), znode_data(n), &written)));
}

/* The end of a lease cannot fail (L1), so nothing is kept for a rollback. */
static void end_lease(const struct op_context *entry, struct lease *l)
{
	struct op_context context = *entry, *c = &context;
	struct keyspace *ks = l->keyspace;
	c->undo = false;
	c->budget = NULL;
	struct keyspace_scan scan;
	keyspace_scan_lease(ks, l->id, NULL, &scan);
	uint32_t count = scan.left, first_change = c->fb->change_count;
	struct node_tally pruned = { 0 }, audited = { 0 };
	const struct rt_blob **blocks = scan_all(&scan);
	for (uint32_t i = 0; i < count; i++) {
		struct rt_slice path = feed_copy(c->fb, path_of_key(c, ks, blocks[i]));
		uint32_t handle = tree_find(c->s, path), directory = tree_at(c->s, handle)->parent;
		if (l->releases) {
			release_key(c, ks, handle, path);
		} else {
			op_remove_node(c, handle, path);
			keyspace_prune(c, directory, path_parent(path), &pruned);
		}
		if (l->lock_delay_ms > 0)
			add_delay(c, l, path);
	}
	rt_free(blocks);
	summarise_changes(c, first_change, &audited);
	ASSERT(l->keys == 0 && l->key_bytes == 0);
	op_remove_node(c, l->node, keyspace_feed_path(c, l->node));
	rt_set_remove(&ks->leases_by_id, hash_of(ks, l->id), l);
	rt_set_remove(&ks->leases_by_owner, hash_of(ks, l->owner), l);
	lease_free(c->s, l);
}

void keyspace_expire_lease(const struct op_context *c, const struct disk_entry_lease_expire *q)
{
	const struct keyspace *ks = keyspace_at(c->s, q->keyspace);
	struct lease *l = ks != NULL ? lease_find(ks, q->lease_id) : NULL;
	if (l == NULL || znode_created(tree_at(c->s, l->node)) != q->renewed_zxid)
		return;
	provenance_cause(c, WIRE_CAUSE_LEASE_EXPIRED);
	end_lease(c, l);
}

/* --- requests */

static struct lease *named_lease(const struct keys_call *call, const struct keys_lease_request *q)
{
	return call->keyspace != NULL ? lease_find(call->keyspace, q->id) : NULL;
}

/* Whether the caller could do to each key what the lease's end does. */
static int may_end_keys(struct keys_call *call, const struct lease *l)
{
	const struct op_context *c = &call->context;
	struct keyspace_scan scan;
	keyspace_scan_lease(l->keyspace, l->id, NULL, &scan);
	int err = ZK_OK;
	while (err == ZK_OK && scan.left > 0) {
		struct rt_slice path = path_of_key(c, l->keyspace, keyspace_scan_next(&scan));
		const struct znode *n = state_find(c->s, path);
		c->fb->expanded_bytes += LIMIT_TXN_NODE_WEIGHT + path.len;
		err = l->releases ? call_permit(c, WIRE_OP_SET_DATA, path, n)
				  : call_permit(c, WIRE_OP_DELETE, path, tree_at(c->s, n->parent));
	}
	return err;
}

static int revoke_lease(struct keys_call *call, const void *request)
{
	struct lease *l = named_lease(call, request);
	if (l == NULL)
		return KEYS_STATUS_LEASE_NOT_FOUND;
	int err = permit_use(&call->context, l);
	if (err == ZK_OK && (!l->by_reader || !may_only_read(&call->context, l->keyspace,
						      WIRE_OP_SET_DATA, l->node)))
		err = lease_permit(&call->context, l->keyspace, WIRE_OP_SET_DATA, l->node); /* L3 */
	if (err == ZK_OK && call->budget.is_small)
		err = call_charge(call, l->keys, l->key_bytes + l->value_bytes);
	if (err == ZK_OK)
		err = may_end_keys(call, l);
	if (err == ZK_OK)
		end_lease(&call->context, l);
	return err;
}

int op_keys_revoke(const struct op_context *c, struct write *w)
{
	return call_run(c, w, &w->q.keys_lease.space, revoke_lease, &w->q.keys_lease);
}

int64_t state_entry_revokes(struct rt_slice payload)
{
	struct rt_reader r = rt_reader_of(payload.p, payload.len);
	struct disk_entry_header h;
	struct disk_entry_request request;
	struct keys_lease_request q;
	if (disk_entry_header_decode(&r, &h) != 0 || h.kind != DISK_ENTRY_KIND_REQUEST ||
		disk_entry_request_decode(&r, &request) != 0 ||
		request.op != WIRE_OP_PANDO_KEYS_REVOKE || keys_lease_request_decode(&r, &q) != 0)
		return 0;
	return q.id;
}

static void renew(struct keys_call *call, struct lease *l)
{
	const struct op_context *c = &call->context;
	op_set_counter(c, l->node, c->zxid);
	deadline_renew(c->s, l, c->elapsed_ms);
	struct keys_lease_state state = state_of(tree_at(c->s, l->node));
	RT_APPEND(call->answer, keys_lease_state, &state);
}

static int renew_lease(struct keys_call *call, const void *request)
{
	struct lease *l = named_lease(call, request);
	if (l == NULL)
		return KEYS_STATUS_LEASE_NOT_FOUND;
	int err = lease_permit(&call->context, l->keyspace, WIRE_OP_SET_DATA, l->node)
			  ?: permit_use(&call->context, l);
	/* A renewal bypasses every limit, so it looks at one key only. By L2 no stranger has added it. */
	struct keyspace_scan scan;
	keyspace_scan_lease(l->keyspace, l->id, NULL, &scan);
	if (err == ZK_OK && scan.left > 0)
		err = permit_write(&call->context, l->keyspace, keyspace_scan_next(&scan));
	if (err == ZK_OK)
		renew(call, l);
	return err;
}

int op_keys_renew(const struct op_context *c, struct write *w)
{
	return call_run(c, w, &w->q.keys_lease.space, renew_lease, &w->q.keys_lease);
}

/* The id is positive and scattered, so that it collides with neither the ids that people choose nor those of ended
 * leases. The zxid alone would repeat on a wiped server, whose earlier clients still renew their ids. */
static int64_t choose_id(const struct op_context *c, const struct keyspace *ks)
{
	uint64_t entry = rt_hash_u64((uint64_t)c->zxid, (uint64_t)c->time_ms);
	int64_t id = 0;
	for (uint64_t attempt = 0; id == 0 || lease_find(ks, id) != NULL; attempt++)
		id = (int64_t)(rt_hash_u64(entry, attempt) >> 1);
	return id;
}

static void put_roles(
	const struct op_context *c, const struct keyspace *ks, bool by_reader, struct rt_buf *out)
{
	AUTO(rt_buf_done) struct rt_buf names = { .max = SIZE_MAX };
	access_put_roles_within(c->caller, by_reader ? POLICY_NODE_RIGHTS : POLICY_WRITE_RIGHTS,
		ks->stored.root, &names);
	RT_PUT(out, keys_lease_roles, names.len > 0 ? rt_buf_view(&names) : rt_slice_str(""));
}

/* The roles are the end of the stored record. */
static void hand_over(const struct op_context *c, const struct lease *l)
{
	const struct znode *n = tree_at(c->s, l->node);
	struct keys_lease_roles roles;
	(void)origin_of(n, &roles);
	AUTO(rt_buf_done) struct rt_buf names = { .max = SIZE_MAX };
	rt_buf_slice(&names, roles.names);
	access_put_roles_within(c->caller, POLICY_WRITE_RIGHTS, l->keyspace->stored.root, &names);
	if (names.len == roles.names.len)
		return;
	AUTO(rt_buf_done) struct rt_buf data = { .max = SIZE_MAX };
	rt_buf_put(&data, znode_data(n).p, znode_data(n).len - keys_lease_roles_size(&roles));
	RT_PUT(&data, keys_lease_roles, rt_buf_view(&names));
	rt_blob_unref(op_set_node(c, l->node, keyspace_feed_path(c, l->node), rt_buf_view(&data),
		op_next_written(c, n).version));
}

void keyspaces_hand_over_leases(const struct op_context *c)
{
	struct keyspaces *all = c->s->keyspaces;
	if (all == NULL || all->emptied.len == 0)
		return;
	for (size_t at = 0; c->level >= DISK_GUARD_LEVEL && at < all->emptied.len;
		at += sizeof(struct lease_ref)) {
		struct lease_ref ref;
		memcpy(&ref, all->emptied.p + at, sizeof ref);
		const struct keyspace *ks = keyspace_at(c->s, ref.keyspace);
		const struct lease *l = ks != NULL ? lease_find(ks, ref.id) : NULL;
		if (l != NULL && !keyspace_lease_admits(ks, l->id, c->caller))
			hand_over(c, l);
	}
	rt_buf_done(&all->emptied);
	rt_buf_init(&all->emptied, SIZE_MAX);
}

static int add_lease(struct keys_call *call, const struct keys_stored_lease *stored, bool by_reader)
{
	const struct op_context *c = &call->context;
	struct keyspace *ks = call->keyspace;
	struct rt_buf *path = &c->s->keyspaces->path;
	AUTO(rt_buf_done) struct rt_buf data = { .max = SIZE_MAX };
	uint8_t room[NAME_BYTES];
	struct rt_slice name = name_of(stored->lease.id, room);
	rt_buf_clear(path);
	rt_buf_slice(path, ks->stored.root);
	rt_buf_str(path, "/" KEY_LEASES_NAME "/");
	rt_buf_slice(path, name);
	RT_APPEND(&data, keys_stored_lease, stored);
	bool has_roles = c->level >= DISK_LEASE_ROLES_LEVEL &&
			 policy_mode(c->caller->policy) == POLICY_ENFORCE;
	if (by_reader || has_roles)
		RT_PUT(&data, keys_lease_origin, .by_reader = by_reader);
	if (has_roles)
		put_roles(c, ks, by_reader, &data);
	int err = quota_judge_create(c, ks->leases, rt_buf_view(path), (uint32_t)data.len);
	if (err == ZK_OK) {
		struct lease *l = lease_add(
			c->s, ks, keyspace_add_child(c, ks->leases, name, rt_buf_view(&data), 0));
		ASSERT(l != NULL);
		renew(call, l);
	}
	return err;
}

static int grant_lease(struct keys_call *call, const void *request)
{
	const struct op_context *c = &call->context;
	struct keys_stored_lease stored = {
		.lease = ((const struct keys_grant_request *)request)->lease
	};
	struct keys_lease *lease = &stored.lease;
	if (!is_valid(lease, call->space.dialect))
		return ZK_BAD_ARGUMENTS;
	if (lease->ttl_ms > (int64_t)KEYS_LEASE_TTL_MS)
		return KEYS_STATUS_TTL_TOO_LARGE;
	int outcome = call_open(call);
	const struct keyspace *ks = call->keyspace;
	bool by_reader = outcome == ZK_OK && may_only_read(c, ks, WIRE_OP_CREATE, ks->leases);
	if (outcome == ZK_OK && !by_reader)
		outcome = lease_permit(c, ks, WIRE_OP_CREATE, ks->leases);
	if (outcome != ZK_OK)
		return outcome;
	/* Two grants share an owner only if they are 2^56 zxids apart. */
	if (lease_find(ks, lease->id) != NULL || lease_find_owner(ks, owner_of(c->zxid)) != NULL)
		return KEYS_STATUS_LEASE_EXISTS;
	if (ks->leases_by_id.count >= KEYS_LEASES ||
		(by_reader && ks->reader_leases >= KEYS_READER_LEASES)) /* L3 */
		return KEYS_STATUS_TOO_MANY_LEASES;
	lease->id = lease->id != 0 ? lease->id : choose_id(c, ks);
	lease->note = lease->note.p != NULL ? lease->note : rt_slice_str("");
	stored.revision = revision_at(ks, c->zxid);
	return add_lease(call, &stored, by_reader);
}

int op_keys_grant(const struct op_context *c, struct write *w)
{
	return call_run(c, w, &w->q.keys_grant.space, grant_lease, &w->q.keys_grant);
}
