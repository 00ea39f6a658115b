/* The list of keyspaces: the children of KEYSPACES_PATH, and the requests that change them.
 *
 * Anybody could create a znode of that name before DISK_KEYSPACE_LEVEL, so the list is known by its ACL, as the policy
 * is (state_access.c). */
#include "daemon/core/state/keys/keyspace_int.h"
#include "schema/runtime/rt_mem.h"

#define ALL_PERMS 31
/* Half the range of an int64_t, which leaves the other half for zxids to be added. */
#define REVISION_MAX (INT64_C(1) << 62)

/* Two encoded entries: all permissions for the scheme POLICY_SUPER, and READ for everybody. */
static const char marking_acl[] = "\0\0\0\x1f"
				  "\0\0\0\x05" POLICY_SUPER "\0\0\0\0"
				  "\0\0\0\x01"
				  "\0\0\0\x05world\0\0\0\x06"
				  "anyone";

bool keyspace_is_marked(const struct state *s, const struct znode *n)
{
	return rt_slice_eq(rt_blob_slice(s->acls.lists[n->acl]->bytes),
		rt_slice_of(marking_acl, sizeof marking_acl - 1));
}

struct keyspaces *keyspaces_of(struct state *s)
{
	if (s->keyspaces != NULL)
		return s->keyspaces;
	struct keyspaces *all = s->keyspaces = rt_calloc(1, sizeof *all);
	rt_buf_init(&all->key, SIZE_MAX);
	rt_buf_init(&all->path, SIZE_MAX);
	rt_buf_init(&all->answer, SIZE_MAX);
	rt_buf_init(&all->emptied, SIZE_MAX);
	rt_list_init(&all->renewed);
	return all;
}

struct keyspace *keyspace_add(
	struct state *s, const struct keys_stored_space *stored, uint32_t listing)
{
	struct keyspaces *all = keyspaces_of(s);
	ASSERT(all->count < KEYS_SPACES && stored->root.len <= KEYS_ROOT_BYTES);
	struct keyspace *ks = rt_alloc(sizeof *ks);
	*ks = (struct keyspace){ .state = s,
		.id = all->count,
		.stored = *stored,
		.listing = listing,
		.index = { .bytes = &s->counts.keyspace_bytes },
		.by_lease = { .order = INDEX_BY_LEASE, .bytes = &s->counts.keyspace_bytes },
		.contenders = { .order = INDEX_BY_CREATION, .bytes = &s->counts.keyspace_bytes },
		.leftovers = { .bytes = &s->counts.keyspace_bytes } };
	ks->stored.root.p = memcpy(ks->root_bytes, stored->root.p, stored->root.len);
	rt_set_init(&ks->leases_by_id);
	rt_set_init(&ks->leases_by_owner);
	all->v[all->count++] = ks;
	return ks;
}

void keyspace_drop_last(struct state *s)
{
	struct keyspace *ks = s->keyspaces->v[--s->keyspaces->count];
	leases_done(s, ks);
	key_index_done(&ks->index);
	key_index_done(&ks->by_lease);
	key_index_done(&ks->contenders);
	key_index_done(&ks->leftovers);
	rt_free(ks);
}

void keyspaces_free(struct state *s)
{
	struct keyspaces *all = s->keyspaces;
	if (all == NULL)
		return;
	while (all->count > 0)
		keyspace_drop_last(s);
	rt_buf_done(&all->key);
	rt_buf_done(&all->path);
	rt_buf_done(&all->answer);
	rt_buf_done(&all->emptied);
	rt_heap_done(&all->deadlines);
	rt_free(all);
	s->keyspaces = NULL;
}

/* --- reading */

bool keyspace_is_valid(const struct keys_space *space)
{
	return space->root.len <= KEYS_ROOT_BYTES && state_path_valid(space->root) &&
	       (space->dialect == KEYS_DIALECT_ETCD || space->dialect == KEYS_DIALECT_CONSUL);
}

const struct keyspace *keyspace_at(const struct state *s, uint32_t id)
{
	return s->keyspaces != NULL && id < s->keyspaces->count ? s->keyspaces->v[id] : NULL;
}

static bool can_be_created(const struct state *s, struct rt_slice root)
{
	const struct znode *parent = state_find(s, path_parent(root));
	const struct znode *list = state_find(s, rt_slice_str(KEYSPACES_PATH));
	return parent != NULL && !znode_is_ephemeral(parent) && znode_part(parent) == PART_NONE &&
	       tree_find(s, root) == 0 && !path_is_within(root, rt_slice_str("/zookeeper")) &&
	       (list == NULL || znode_part(list) == PART_LIST) &&
	       keyspace_at(s, KEYS_SPACES - 1) == NULL;
}

static bool is_open(const struct state *s, const struct keyspace *ks)
{
	return (s->acls.lists[tree_at(s, ks->root)->acl]->world_perms & WIRE_PERM_READ) != 0;
}

uint8_t keyspace_find(
	const struct state *s, const struct keys_space *space, const struct keyspace **ret)
{
	const struct keyspace *ks;
	for (uint32_t id = 0; (ks = keyspace_at(s, id)) != NULL; id++)
		if (rt_slice_eq(ks->stored.root, space->root))
			break;
	if (ks != NULL ? ks->stored.dialect != space->dialect : !can_be_created(s, space->root))
		return KEYS_STATUS_ROOT_TAKEN;
	if (ks != NULL && (space->flags & KEYS_SPACE_FLAG_CLOSED) && is_open(s, ks))
		return KEYS_STATUS_ROOT_OPEN;
	*ret = ks;
	return KEYS_STATUS_OK;
}

struct keyspace_info keyspace_info(const struct keyspace *ks)
{
	if (ks == NULL)
		return (struct keyspace_info){ .revision = 1 };
	return (struct keyspace_info){ ks->id, ks->stored.root, ks->stored.dialect, revision_of(ks),
		ks->stored.compacted };
}

/* --- changing */

struct rt_slice keyspace_feed_path(const struct op_context *c, uint32_t handle)
{
	const struct znode *n = tree_at(c->s, handle);
	size_t len = tree_path_len(c->s, n);
	uint8_t *path = feed_alloc(c->fb, len);
	tree_path(c->s, n, path, len);
	return rt_slice_of(path, len);
}

/* Takes the reference to the ACL over. */
static uint32_t add_named(const struct op_context *c, uint32_t parent, struct rt_slice name,
	struct rt_slice data, uint32_t acl, int64_t ttl_ms)
{
	const struct znode *p = tree_at(c->s, parent);
	size_t at = parent != ROOT ? tree_path_len(c->s, p) : 0;
	uint8_t *path = feed_alloc(c->fb, at + 1 + name.len);
	tree_path(c->s, p, path, at);
	path[at] = '/';
	memcpy(path + at + 1, name.p, name.len);
	return op_add_node(c, &(struct new_node){ .parent = parent,
				      .path = rt_slice_of(path, at + 1 + name.len),
				      .block = block_new(name, data, NULL),
				      .acl = acl,
				      .ttl_ms = ttl_ms });
}

uint32_t keyspace_add_child(const struct op_context *c, uint32_t parent, struct rt_slice name,
	struct rt_slice data, int64_t ttl_ms)
{
	uint32_t acl = tree_at(c->s, parent)->acl;
	acl_ref(&c->s->acls, acl);
	return add_named(c, parent, name, data, acl, ttl_ms);
}

static struct rt_slice encode_stored(
	const struct op_context *c, const struct keys_stored_space *stored)
{
	size_t bytes = keys_stored_space_size(stored);
	struct rt_writer w = rt_writer_of(feed_alloc(c->fb, bytes), bytes);
	struct rt_slice encoded = rt_slice_of(w.p, bytes);
	keys_stored_space_encode(&w, stored);
	return encoded;
}

static void announce(const struct op_context *c, const struct keyspace *ks, bool is_new)
{
	struct change *ch = feed_change(c->fb);
	ch->kind = CHANGE_KEYSPACE;
	ch->zxid = c->zxid;
	ch->keyspace = (struct change_keyspace){ .id = ks->id,
		.dialect = ks->stored.dialect,
		.is_new = is_new,
		.root = feed_copy(c->fb, ks->stored.root),
		.revision = revision_of(ks),
		.compacted = ks->stored.compacted };
}

static struct keyspace *add_listing(const struct op_context *c, const struct keys_space *space)
{
	struct state *s = c->s;
	const struct rt_slice path = rt_slice_str(KEYSPACES_PATH);
	uint32_t list = tree_find(s, path);
	if (list == 0) {
		struct rt_vec acl = { (const uint8_t *)marking_acl, sizeof marking_acl - 1, 2 };
		list = add_named(c, tree_find(s, path_parent(path)), path_name(path),
			rt_slice_str(""), acl_intern(s, acl), 0);
		keyspace_set_part(s, list, PART_LIST, NULL);
	}
	uint8_t digits[sizeof "4294967295"];
	struct rt_buf name = { .p = digits, .cap = sizeof digits, .max = sizeof digits };
	rt_buf_u64(&name, keyspaces_of(s)->count);
	struct keys_stored_space stored = {
		.root = space->root, .dialect = space->dialect, .base_revision = 1
	};
	uint32_t listing =
		keyspace_add_child(c, list, rt_buf_view(&name), encode_stored(c, &stored), 0);
	op_set_counter(c, listing, stored.base_revision);
	return keyspace_add(s, &stored, listing);
}

static struct rt_slice stated_owner(const struct op_context *c)
{
	return c->level >= KEYS_OWNER_LEVEL ? c->caller->owner : (struct rt_slice){ 0 };
}

static bool needs_owner(const struct op_context *c, const struct keys_space *space)
{
	return c->level >= KEYS_OWNER_LEVEL && (space->flags & KEYS_SPACE_FLAG_CLOSED);
}

/* Whether a port's first write makes a root for all teams, which belongs to none of them. */
static bool is_left_to_roles(
	const struct op_context *c, const struct keys_space *space, uint32_t parent)
{
	bool is_secured =
		(space->flags & KEYS_SPACE_FLAG_CLOSED) ||
		(policy_mode(c->s->policy) == POLICY_ENFORCE && state_accounts(c->s).p != NULL);
	/* That write may be a reader's lease. */
	bool admits_readers = c->level >= KEYS_READER_LEVEL && space->dialect == KEYS_DIALECT_ETCD;
	struct access access = access_begin(
		c->caller, admits_readers ? POLICY_LOOKUP : POLICY_WRITE_WITHIN, space->root);
	return c->level >= DISK_ANY_ROLE_LEVEL && is_secured && c->caller->is_http &&
	       stated_owner(c).len == 0 && tree_at(c->s, parent)->acl == ACL_OPEN &&
	       policy_mode(c->s->policy) != POLICY_OFF && access.matches_any_role;
}

/* The ACL for a new root, with a reference for the caller; 0 if no ACL can name the owner. */
static uint32_t root_acl(
	const struct op_context *c, const struct keys_space *space, uint32_t parent)
{
	struct wire_acl entry = { .perms = ALL_PERMS };
	if (is_left_to_roles(c, space, parent)) {
		entry.id = (struct wire_id){ rt_slice_str(POLICY_ROLE_SCHEME),
			rt_slice_str(POLICY_ANY_ROLE) };
	} else if (!policy_split_identity(stated_owner(c), &entry.id.scheme, &entry.id.id)) {
		if (!(space->flags & KEYS_SPACE_FLAG_CLOSED)) {
			acl_ref(&c->s->acls, tree_at(c->s, parent)->acl);
			return tree_at(c->s, parent)->acl;
		}
		entry.id = (struct wire_id){ rt_slice_str("auth"), rt_slice_str("") };
	}
	size_t bytes = wire_acl_size(&entry);
	struct rt_writer w = rt_writer_of(feed_alloc(c->fb, bytes), bytes);
	struct rt_vec acl = { w.p, (uint32_t)bytes, 1 };
	wire_acl_encode(&w, &entry);
	return acl_intern_request(c, acl);
}

int keyspace_create(
	const struct op_context *c, const struct keys_space *space, struct keyspace **ret)
{
	struct state *s = c->s;
	const struct rt_slice empty = rt_slice_str("");
	uint32_t parent = tree_find(s, path_parent(space->root));
	bool is_shared = is_left_to_roles(c, space, parent);
	int err = is_shared ? ZK_OK
			    : call_permit(c, WIRE_OP_CREATE, space->root, tree_at(s, parent));
	if (err == ZK_OK)
		err = quota_judge_create(c, parent, space->root, 0);
	if (err != ZK_OK)
		return err;
	if (!is_shared && needs_owner(c, space) && stated_owner(c).len == 0)
		return KEYS_STATUS_NO_OWNER;
	uint32_t acl = root_acl(c, space, parent);
	if (acl == 0)
		return ZK_NO_AUTH;
	/* Rows load in the order of their creation, so the list comes before the root that it explains. */
	struct keyspace *ks = add_listing(c, space);
	announce(c, ks, true);
	ks->root = add_named(c, parent, path_name(space->root), empty, acl, 0);
	keyspace_set_part(s, ks->root, PART_ROOT, ks);
	ks->leases = keyspace_add_child(c, ks->root, rt_slice_str(KEY_LEASES_NAME), empty, 0);
	if (space->dialect == KEYS_DIALECT_CONSUL)
		ks->delays =
			keyspace_add_child(c, ks->root, rt_slice_str(KEY_DELAYS_NAME), empty, 0);
	*ret = ks;
	return ZK_OK;
}

/* Writes ks->stored to the list. No rollback would take it back, so nothing may fail afterwards. */
static void store(const struct op_context *c, const struct keyspace *ks)
{
	int32_t version =
		(int32_t)((uint32_t)znode_written(tree_at(c->s, ks->listing)).version + 1);
	rt_blob_unref(op_set_node(c, ks->listing, keyspace_feed_path(c, ks->listing),
		encode_stored(c, &ks->stored), version));
	announce(c, ks, false);
}

/* Compacts everything before this entry's revision. */
static void restart(const struct op_context *c, struct keyspace *ks)
{
	ks->stored.compacted = ks->stored.base_revision = revision_at(ks, c->zxid);
	op_set_counter(c, ks->listing, ks->stored.base_revision);
	store(c, ks);
}

void keyspaces_restart(const struct op_context *c)
{
	for (uint32_t id = 0; keyspace_at(c->s, id) != NULL; id++)
		restart(c, c->s->keyspaces->v[id]);
}

static int permit_on_root(const struct keys_call *call, int32_t op)
{
	const struct op_context *c = &call->context;
	return call_permit(c, op, call->space.root, tree_at(c->s, call->keyspace->root));
}

static int compact(struct keys_call *call, const void *request)
{
	const struct keys_compact_request *q = request;
	int outcome = call_open(call);
	if (outcome == ZK_OK)
		outcome = permit_on_root(call, WIRE_OP_SET_DATA);
	if (outcome != ZK_OK)
		return outcome;
	struct keyspace *ks = call->keyspace;
	if (q->revision == 0 && ks->stored.compacted == 0)
		return ZK_OK;
	if (q->revision <= ks->stored.compacted)
		return KEYS_STATUS_COMPACTED;
	if (q->revision > revision_of(ks))
		return KEYS_STATUS_FUTURE_REVISION;
	ks->stored.compacted = q->revision;
	store(&call->context, ks);
	return ZK_OK;
}

int op_keys_compact(const struct op_context *c, struct write *w)
{
	return call_run(c, w, &w->q.keys_compact.space, compact, &w->q.keys_compact);
}

static int open_keyspace(struct keys_call *call, const void *request)
{
	const struct keys_open_request *q = request;
	const struct op_context *c = &call->context;
	if (q->min_revision < 0 || q->min_revision > REVISION_MAX)
		return ZK_BAD_ARGUMENTS;
	/* The client names the root, and the list has few slots, so not every tenant may create a keyspace. */
	int outcome = call->keyspace != NULL ? permit_on_root(call, WIRE_OP_SET_ACL)
					     : call_permit(c, WIRE_OP_SET_ACL, rt_slice_str("/"),
						       tree_at(c->s, ROOT));
	if (outcome == ZK_OK)
		outcome = call_open(call);
	struct keyspace *ks = call->keyspace;
	struct rt_slice owner = stated_owner(c);
	if (outcome == ZK_OK && call->has_created && owner.len > 0)
		outcome = permit_on_root(call, WIRE_OP_SET_ACL);
	/* Only an import asks for a revision. An empty root may be open until its creator has set its ACL. */
	if (outcome == ZK_OK && owner.p != NULL && q->min_revision > 0 && is_open(c->s, ks))
		return ZK_INVALID_ACL;
	if (outcome != ZK_OK || revision_of(ks) >= q->min_revision)
		return outcome;
	if (key_index_summary(&ks->index, NULL, NULL).item.keys > 0)
		return KEYS_STATUS_NOT_EMPTY;
	if (q->min_revision - c->zxid > ks->stored.offset)
		ks->stored.offset = q->min_revision - c->zxid;
	restart(c, ks);
	return ZK_OK;
}

int op_keys_open(const struct op_context *c, struct write *w)
{
	return call_run(c, w, &w->q.keys_open.space, open_keyspace, &w->q.keys_open);
}
