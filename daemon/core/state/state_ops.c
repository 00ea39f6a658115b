/* The operations on the tree, one function each, with ZooKeeper's order of checks; and how a multi's are
 * taken back. Each operation checks first and changes then: it changes everything or nothing. */
#include "daemon/core/state/keys/keyspace_hooks.h"
#include "daemon/core/state/state_amend.h"
#include "daemon/core/state/state_txn.h"
#include "schema/runtime/rt_acl.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_mem.h"

#define NUMBER_DIGITS 10u

static struct undo *undo_push(struct state *s, enum undo_kind kind, uint32_t node)
{
	RT_MAKE_ROOM(s->undo, s->undo_count, s->undo_cap, 16);
	struct undo *u = &s->undo[s->undo_count++];
	*u = (struct undo){ .kind = kind, .node = node };
	return u;
}

static void undo_keep_parent(struct undo *u, const struct kids *k)
{
	u->parent_cversion = k->cversion;
	u->parent_pzxid = k->pzxid;
	u->parent_created = k->created;
}

/* A node's ACL or pzxid has changed, and its block has not. */
static void note_stat(struct state *s, uint32_t handle)
{
	const struct znode *n = tree_at(s, handle);
	if (znode_part(n) != PART_NONE)
		keyspace_update(s, handle, znode_block(n));
}

static void undo_counters(struct state *s, uint32_t parent, const struct undo *u)
{
	struct kids *k = tree_kids(s, parent);
	k->cversion = u->parent_cversion;
	k->pzxid = u->parent_pzxid;
	k->created = u->parent_created;
	note_stat(s, parent);
}

static void undo_parent(struct state *s, const struct undo *u)
{
	undo_counters(s, tree_at(s, u->node)->parent, u);
}

void undo_all(struct state *s)
{
	while (s->undo_count > 0) {
		struct undo *u = &s->undo[--s->undo_count];
		switch (u->kind) {
		case UNDO_CREATE:
			undo_parent(s, u);
			tree_unlink(s, u->node);
			tree_free(s, u->node);
			s->next_node_id--;
			break;
		case UNDO_DELETE:
			tree_relink(s, u->node);
			undo_parent(s, u);
			break;
		case UNDO_SET:
			rt_blob_unref(tree_set_block(s, u->node, u->block));
			break;
		case UNDO_ACL:
			acl_unref(s, tree_at(s, u->node)->acl);
			znode_set_acl(tree_at(s, u->node), u->acl);
			note_stat(s, u->node);
			break;
		case UNDO_PERSIST:
			ttl_set(s, u->node, TTL_CONTAINER);
			break;
		case UNDO_SEQUENCE:
			undo_counters(s, u->node, u);
			break;
		}
	}
}

void undo_forget(struct state *s)
{
	for (uint32_t i = 0; i < s->undo_count; i++) {
		struct undo *u = &s->undo[i];
		if (u->kind == UNDO_DELETE)
			tree_free(s, u->node);
		else if (u->kind == UNDO_SET)
			rt_blob_unref(u->block);
		else if (u->kind == UNDO_ACL)
			acl_unref(s, u->acl);
	}
	s->undo_count = 0;
}

/* Versions wrap as Java's int does. */
static int32_t plus_one(int32_t version) { return (int32_t)((uint32_t)version + 1); }

static bool version_fits(int32_t expected, int32_t version)
{
	return expected == -1 || expected == version;
}

void state_stat_of(const struct state *s, const struct znode *n, struct base_stat *ret)
{
	const struct kids *k = znode_kids(n);
	struct written w = znode_written(n);
	*ret = (struct base_stat){
		.czxid = n->czxid,
		.mzxid = w.mzxid,
		.pzxid = k != NULL ? k->pzxid : n->czxid,
		.ctime_ms = n->ctime_ms,
		.mtime_ms = w.mtime_ms,
		.owner = znode_owner(n),
		.version = w.version,
		.cversion = k != NULL ? k->cversion : 0,
		.aversion = w.aversion,
		.data_bytes = znode_block(n)->len,
		.children = k != NULL ? k->count : 0,
	};
}

struct wire_stat state_wire_stat(const struct base_stat *st)
{
	return (struct wire_stat){
		.czxid = st->czxid,
		.mzxid = st->mzxid,
		.ctime = st->ctime_ms,
		.mtime = st->mtime_ms,
		.version = st->version,
		.cversion = st->cversion,
		.aversion = st->aversion,
		.ephemeral_owner = st->owner,
		.data_length = (int32_t)st->data_bytes,
		.num_children = (int32_t)st->children,
		.pzxid = st->pzxid,
	};
}

/* Tells the feed about a node; path lives in the arena already. before: the block that it had, or NULL. */
static void tell(const struct op_context *c, enum change_kind kind, uint32_t handle,
	struct rt_slice path, const struct change_past *past, struct rt_blob *before)
{
	struct change *ch = feed_change(c->fb);
	const struct znode *n = tree_at(c->s, handle);
	ch->kind = kind;
	ch->zxid = c->zxid;
	change_fill(c->s, c->fb, n, &ch->node);
	ch->node.path = path;
	ch->node.past = past;
	if (znode_is_key(n))
		ch->node.key = keyspace_note_change(c, kind, n, before);
	ch->node.readers = acl_readers(&c->s->acls, n->acl);
	if (n->parent != 0)
		ch->node.parent_readers = acl_readers(&c->s->acls, tree_at(c->s, n->parent)->acl);
	if (ch->node.readers != NULL)
		acl_charge_readers(c, n->acl);
	if (ch->node.parent_readers != NULL)
		acl_charge_readers(c, tree_at(c->s, n->parent)->acl);
}

/* A child came or went. */
static void child_changed(const struct op_context *c, uint32_t parent, struct kids *k, bool came)
{
	struct state *s = c->s;
	const struct znode *p = tree_at(s, parent);
	s->digest -= digest_of_stat(s, p);
	k->created = k->part != PART_NONE ? keyspace_next_counter(c, p, came) : k->created + came;
	k->cversion = plus_one(k->cversion);
	k->pzxid = c->zxid;
	s->digest += digest_of_stat(s, p);
	touch_node(s, parent);
	if (k->part != PART_NONE)
		note_stat(s, parent);
	if (k->count == 0)
		ttl_emptied(s, k, c->elapsed_ms);
}

/* The path with its number behind it, in the arena. In a template's last name, the number also takes the place of each
 * NUMBER_DIGITS placeholders in a row. */
static struct rt_slice numbered_path(
	const struct op_context *c, struct rt_slice path, int64_t number, bool is_template)
{
	char digits[20];
	size_t n = 0;
	for (uint64_t v = (uint64_t)number; v != 0 || n < NUMBER_DIGITS; v /= 10)
		digits[sizeof digits - ++n] = (char)('0' + v % 10);
	size_t len = is_template ? (size_t)path_last_slash(path) : path.len;
	size_t places = (path.len - len) / NUMBER_DIGITS;
	uint8_t *p = feed_alloc(c->fb, path.len + places * (n - NUMBER_DIGITS) + n);
	memcpy(p, path.p, len);
	for (size_t from = len, run = 0; from < path.len; from++) {
		p[len++] = path.p[from];
		run = path.p[from] == '#' ? run + 1 : 0;
		if (run == NUMBER_DIGITS) {
			memcpy(p + len - run, digits + sizeof digits - n, n);
			len += n - run;
			run = 0;
		}
	}
	memcpy(p + len, digits + sizeof digits - n, n);
	return rt_slice_of(p, len + n);
}

/* What the flags of a create ask for. */
struct create_mode {
	bool ephemeral;
	bool sequential;
	bool is_template;
	int64_t ttl_ms; /* as in struct ttl; 0 for none */
};

/* Flags and operation together, as ZooKeeper takes them: createContainer makes one whatever the flags are, as long as
 * they are not a TTL node's; createTTL makes nothing else. */
static int mode_of(const struct op_context *c, const struct write *w, struct create_mode *ret)
{
	int32_t flags = w->q.create.flags;
	bool ttl = flags == WIRE_CREATE_MODE_PERSISTENT_WITH_TTL ||
		   flags == WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL_WITH_TTL;
	bool container = flags == WIRE_CREATE_MODE_CONTAINER || w->op == WIRE_OP_CREATE_CONTAINER;
	bool is_template = flags == WIRE_CREATE_MODE_EPHEMERAL_TEMPLATE && !container &&
			   c->level >= DISK_TEMPLATE_LEVEL;
	if (flags < 0 || (flags > WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL_WITH_TTL && !is_template) ||
		(c->level < 2 && flags > WIRE_CREATE_MODE_EPHEMERAL_SEQUENTIAL))
		return ZK_BAD_ARGUMENTS;
	if (ttl && (c->flags & DISK_ENTRY_FLAG_TTL) == 0)
		return ZK_UNIMPLEMENTED;
	if (ttl != (w->op == WIRE_OP_CREATE_TTL) ||
		(ttl && (w->ttl_ms <= 0 || w->ttl_ms >= TTL_END_MS)))
		return ZK_BAD_ARGUMENTS;
	*ret = (struct create_mode){
		.ephemeral = !ttl && !container && (flags & WIRE_CREATE_MODE_EPHEMERAL) != 0,
		.sequential = (flags & WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL) != 0,
		.is_template = is_template,
		.ttl_ms = ttl         ? w->ttl_ms
			  : container ? TTL_CONTAINER
				      : 0,
	};
	return ZK_OK;
}

/* The end of a session deletes all of its nodes in one entry, which nobody can refuse. */
static enum cost_limit ephemeral_limit(const struct op_context *c, struct rt_slice path)
{
	if (c->level >= 2 && c->session->ephemeral_bytes + path.len > DISK_EPHEMERAL_BYTES)
		return COST_EPHEMERAL_BYTES;
	return c->level >= DISK_COST_LEVEL && c->session->ephemeral_count >= DISK_EPHEMERAL_NODES
		       ? COST_EPHEMERALS
		       : COST_WITHIN_LIMITS;
}

/* A client of ZooKeeper's that repeats the open entry means the open ACL. */
static bool asks_to_inherit(const struct op_context *c, struct rt_vec acl)
{
	const struct rt_vec marker = rt_inherited_acl();
	return c->level >= DISK_INHERIT_LEVEL && acl.bytes == marker.bytes &&
	       memcmp(acl.p, marker.p, marker.bytes) == 0 &&
	       (c->session->ledger != NULL || c->caller->is_http);
}

static void take_parents_acl(struct state *s, const struct znode *parent, uint32_t *inout_acl)
{
	acl_ref(&s->acls, parent->acl);
	acl_unref(s, *inout_acl);
	*inout_acl = parent->acl;
}

/* Whether the parent's ACL would leave the creator with a node that it cannot repair, or a lock that it cannot release.
 * Other ephemeral nodes go with their session, and other numbered ones are handed over, like a queue's items. */
static bool is_unusable(const struct op_context *c, const struct write *w,
	const struct create_mode *mode, const struct znode *parent)
{
	uint32_t needed = mode->ephemeral ? WIRE_PERM_DELETE
					  : WIRE_PERM_WRITE | WIRE_PERM_DELETE | WIRE_PERM_ADMIN;
	return mode->ephemeral == mode->sequential &&
	       !access_decide(w->access, needed, state_acl(c->s, parent));
}

/* Everything that a create is judged by, in ZooKeeper's order; the ACL comes back interned and must be
 * released when this answers anything but OK later than INVALID_ACL. */
static int create_judge(const struct op_context *c, const struct write *w, struct create_mode *mode,
	struct rt_slice *ret_path, uint32_t *ret_parent, uint32_t *ret_acl)
{
	struct state *s = c->s;
	const struct wire_create_request *q = &w->q.create;
	int err = mode_of(c, w, mode);
	if (err != ZK_OK)
		return err;
	int64_t slash = path_last_slash(q->path);
	if (slash < 0 || memchr(q->path.p, '\0', q->path.len) != NULL)
		return ZK_BAD_ARGUMENTS;
	bool inherits = asks_to_inherit(c, q->acl);
	*ret_acl = acl_intern_request(c, inherits ? rt_open_acl() : q->acl);
	if (*ret_acl == 0)
		return ZK_INVALID_ACL;
	*ret_parent = tree_find(s, (struct rt_slice){ q->path.p, slash > 0 ? (uint32_t)slash : 1 });
	if (*ret_parent == 0)
		return ZK_NO_NODE;
	const struct znode *parent = tree_at(s, *ret_parent);
	if (!op_permitted(c, parent, w))
		return ZK_NO_AUTH;
	if (mode->sequential) {
		const struct kids *k = znode_kids(parent);
		*ret_path = numbered_path(c, q->path, k != NULL ? k->created : 0, mode->is_template);
	} else {
		*ret_path = feed_copy(c->fb, q->path);
	}
	if (!state_path_valid(*ret_path))
		return ZK_BAD_ARGUMENTS;
	if (tree_find(s, *ret_path) != 0)
		return ZK_NODE_EXISTS;
	if (znode_is_ephemeral(parent))
		return ZK_NO_CHILDREN_FOR_EPHEMERALS;
	if (c->level >= DISK_KEYSPACE_LEVEL && rt_slice_is(*ret_path, KEYSPACES_PATH))
		return cost_refuse(c, COST_KEY_RESERVED);
	if (inherits && is_unusable(c, w, mode, parent))
		return ZK_UNUSABLE_ACL;
	if (inherits)
		take_parents_acl(s, parent, ret_acl);
	enum cost_limit limit = mode->ephemeral ? ephemeral_limit(c, *ret_path) : COST_WITHIN_LIMITS;
	if (limit != COST_WITHIN_LIMITS) {
		c->fb->ephemerals_refused++;
		return cost_refuse(c, limit);
	}
	return quota_judge_create(c, *ret_parent, *ret_path, q->data.len);
}

uint32_t op_add_node(const struct op_context *c, const struct new_node *node)
{
	struct state *s = c->s;
	struct kids *k = tree_kids(s, node->parent);
	struct change_past *past = provenance_parent(c, node->parent, NULL);
	provenance_new_acl(c, past, node->acl);
	uint32_t handle = tree_insert_block(s, node->parent, node->path, node->block);
	if (c->undo)
		undo_keep_parent(undo_push(s, UNDO_CREATE, handle), k);
	struct znode *n = tree_at(s, handle);
	znode_set_acl(n, node->acl);
	n->czxid = c->zxid;
	n->ctime_ms = c->time_ms;
	if (node->ephemeral)
		tree_set_owner(s, handle, c->session);
	ttl_set(s, handle, node->ttl_ms);
	if (k->part != PART_NONE)
		keyspace_enter(s, handle);
	s->digest += digest_of_stat(s, n) + digest_of_data(n);
	child_changed(c, node->parent, k, true);
	tell(c, CHANGE_CREATED, handle, node->path, past, NULL);
	return handle;
}

/* The open ACL is what clients send when nobody has chosen one. In a keyspace it would also open every key that is put
 * below the znode later. A restore or a copy, which does mean it, adds KEYS_ATTRIBUTES. */
static void inherit_in_keyspace(const struct op_context *c, struct new_node *node)
{
	const struct znode *parent = tree_at(c->s, node->parent);
	if (znode_part(parent) != PART_NONE && node->acl == ACL_OPEN && c->key_attributes == NULL)
		take_parents_acl(c->s, parent, &node->acl);
}

int op_create(const struct op_context *c, struct write *w)
{
	struct state *s = c->s;
	struct create_mode mode = { 0 };
	struct new_node node = { 0 };
	struct rt_slice data = w->q.create.data;
	int err = create_judge(c, w, &mode, &node.path, &node.parent, &node.acl);
	if (err == ZK_OK && znode_part(tree_at(s, node.parent)) != PART_NONE)
		err = keyspace_create_block(c, node.parent, node.path, data,
			!mode.ephemeral && !mode.sequential && mode.ttl_ms == 0, &node.block);
	else if (err == ZK_OK && amend_applies(c, node.path))
		node.block = amend_block(c, path_name(node.path), data, (struct written){ c->zxid, c->time_ms, 0, 0 });
	else if (err == ZK_OK)
		node.block = block_new(path_name(node.path), data, NULL);
	if (err != ZK_OK) {
		if (node.acl != 0)
			acl_unref(s, node.acl);
		return err;
	}
	inherit_in_keyspace(c, &node);
	node.ephemeral = mode.ephemeral;
	node.ttl_ms = mode.ttl_ms;
	w->path = node.path;
	state_stat_of(s, tree_at(s, op_add_node(c, &node)), &w->stat);
	return ZK_OK;
}

static bool has_memory_for_past(const struct feed_batch *fb, const struct znode *n)
{
	if (fb->spares_key_pasts && znode_part(n) != PART_NONE)
		return fb->change_count < LIMIT_APPLY_CHANGES;
	return !znode_is_ephemeral(n) || fb->max_pasts == 0 || fb->change_count < fb->max_pasts;
}

void op_remove_node(const struct op_context *c, uint32_t handle, struct rt_slice path)
{
	struct state *s = c->s;
	const struct znode *n = tree_at(s, handle);
	uint32_t parent = n->parent;
	struct kids *k = tree_kids(s, parent);
	struct change_past *past = NULL;
	if (has_memory_for_past(c->fb, n))
		past = provenance_parent(c, parent, provenance_past(c, handle));
	if (c->undo)
		undo_keep_parent(undo_push(s, UNDO_DELETE, handle), k);
	cost_old_data(c, n);
	s->digest -= digest_of_stat(s, n) + digest_of_data(n);
	tree_unlink(s, handle);
	child_changed(c, parent, k, false);
	tell(c, CHANGE_DELETED, handle, path, past, znode_block(n));
	if (!c->undo)
		tree_free(s, handle);
}

int op_delete(const struct op_context *c, struct write *w)
{
	const struct wire_delete_request *q = &w->q.delete;
	struct state *s = c->s;
	int64_t slash = path_last_slash(q->path);
	if (slash < 0 || memchr(q->path.p, '\0', q->path.len) != NULL || path_reserved(q->path))
		return ZK_BAD_ARGUMENTS;
	uint32_t parent =
		tree_find(s, (struct rt_slice){ q->path.p, slash > 0 ? (uint32_t)slash : 1 });
	if (parent == 0)
		return ZK_NO_NODE;
	if (!op_permitted(c, tree_at(s, parent), w))
		return ZK_NO_AUTH;
	uint32_t handle = tree_find(s, q->path);
	if (handle == 0)
		return ZK_NO_NODE;
	const struct znode *n = tree_at(s, handle);
	if (!version_fits(q->version, znode_written(n).version))
		return ZK_BAD_VERSION;
	int err = znode_part(n) != PART_NONE ? keyspace_judge_op(c, n, WIRE_OP_DELETE) : ZK_OK;
	if (err != ZK_OK)
		return err;
	const struct kids *k = znode_kids(n);
	if (k != NULL && k->count != 0)
		return ZK_NOT_EMPTY;
	op_remove_node(c, handle, feed_copy(c->fb, q->path));
	return ZK_OK;
}

struct rt_blob *op_set_block(
	const struct op_context *c, uint32_t handle, struct rt_slice path, struct rt_blob *block)
{
	struct state *s = c->s;
	const struct znode *n = tree_at(s, handle);
	struct change_past *past = provenance_past(c, handle);
	cost_old_data(c, n);
	s->digest -= digest_of_stat(s, n) + digest_of_data(n);
	if (amend_applies(c, path) && amend_type(c, handle)) {
		undo_push(s, UNDO_PERSIST, handle);
		if (past != NULL)
			past->was_container = true;
	}
	struct rt_blob *before = tree_set_block(s, handle, block);
	s->digest += digest_of_stat(s, n) + digest_of_data(n);
	tell(c, CHANGE_DATA, handle, path, past, before);
	return before;
}

struct written op_next_written(const struct op_context *c, const struct znode *n)
{
	struct written old = znode_written(n);
	return (struct written){ c->zxid, c->time_ms, plus_one(old.version), old.aversion };
}

struct rt_blob *op_set_node(const struct op_context *c, uint32_t handle, struct rt_slice path,
	struct rt_slice data, int32_t version)
{
	const struct znode *n = tree_at(c->s, handle);
	struct written w = op_next_written(c, n);
	w.version = version;
	return op_set_block(c, handle, path, block_new(znode_name(n), data, &w));
}

void op_set_counter(const struct op_context *c, uint32_t handle, int64_t value)
{
	struct state *s = c->s;
	struct kids *k = tree_kids(s, handle);
	if (c->undo)
		undo_keep_parent(undo_push(s, UNDO_SEQUENCE, handle), k);
	s->digest -= digest_of_stat(s, tree_at(s, handle));
	k->created = value;
	s->digest += digest_of_stat(s, tree_at(s, handle));
	touch_node(s, handle);
}

/* What to say of a path where no node is. A path is looked at closely only here: that of a node is valid. */
static int absent(struct rt_slice path)
{
	return state_path_valid(path) ? ZK_NO_NODE : ZK_BAD_ARGUMENTS;
}

int op_set(const struct op_context *c, struct write *w)
{
	const struct wire_set_data_request *q = &w->q.set;
	struct state *s = c->s;
	uint32_t handle = c->key_handle != 0 ? c->key_handle : tree_find(s, q->path);
	if (handle == 0)
		return absent(q->path);
	const struct znode *n = tree_at(s, handle);
	if (!op_permitted(c, n, w))
		return ZK_NO_AUTH;
	int err = quota_judge_set(c, handle, q->data.len);
	if (err != ZK_OK)
		return err;
	if (!version_fits(q->version, znode_written(n).version))
		return ZK_BAD_VERSION;
	struct written now = op_next_written(c, n);
	struct rt_blob *block = NULL;
	if (znode_part(n) == PART_NONE)
		block = amend_applies(c, q->path) ? amend_block(c, znode_name(n), q->data, now)
						  : block_new(znode_name(n), q->data, &now);
	else if ((err = keyspace_set_block(c, handle, q->data, &now, &block)) != ZK_OK)
		return err;
	struct rt_blob *before = op_set_block(c, handle, feed_copy(c->fb, q->path), block);
	if (c->undo)
		undo_push(s, UNDO_SET, handle)->block = before;
	else
		tree_retire(s, before, q->path.len);
	state_stat_of(s, n, &w->stat);
	return ZK_OK;
}

int op_set_acl(const struct op_context *c, struct write *w)
{
	const struct wire_set_acl_request *q = &w->q.set_acl;
	struct state *s = c->s;
	if (!state_path_valid(q->path))
		return ZK_BAD_ARGUMENTS;
	uint32_t acl = acl_intern_request(c, q->acl);
	if (acl == 0)
		return ZK_INVALID_ACL;
	uint32_t handle = tree_find(s, q->path);
	struct znode *n = handle != 0 ? tree_at(s, handle) : NULL;
	int err = n == NULL                                              ? ZK_NO_NODE
		  : !op_permitted(c, n, w)                               ? ZK_NO_AUTH
		  : !version_fits(q->version, znode_written(n).aversion) ? ZK_BAD_VERSION
									 : ZK_OK;
	if (err == ZK_OK)
		err = keyspace_judge_op(c, n, WIRE_OP_SET_ACL);
	if (err != ZK_OK) {
		acl_unref(s, acl);
		return err;
	}
	struct change_past *past = provenance_past_acl(c, handle);
	provenance_new_acl(c, past, acl);
	struct rt_blob *earlier_readers = acl_readers(&s->acls, n->acl);
	s->digest -= digest_of_stat(s, n);
	if (c->undo)
		undo_push(s, UNDO_ACL, handle)->acl = n->acl;
	else
		acl_unref(s, n->acl);
	znode_set_acl(n, acl);
	struct written now = znode_written(n);
	now.aversion = plus_one(now.aversion);
	struct rt_blob *before = znode_block(n);
	c->fb->expanded_bytes += c->undo ? 0 : before->len;
	znode_set_block(n, keyspace_copy_block(n, &now));
	if (znode_part(n) != PART_NONE)
		keyspace_update(s, handle, before);
	s->digest += digest_of_stat(s, n);
	tell(c, CHANGE_ACL, handle, feed_copy(c->fb, q->path), past, before);
	struct change_node *told = &c->fb->changes[c->fb->change_count - 1].node;
	told->earlier_readers = earlier_readers;
	told->has_new_acl = earlier_readers != told->readers;
	if (c->undo)
		undo_push(s, UNDO_SET, handle)->block = before;
	else
		rt_blob_unref(before);
	state_stat_of(s, n, &w->stat);
	/* It has copied the node's data, which a multi must not be able to do without end. */
	return !c->undo || txn_charge(c, 0, w->stat.data_bytes) ? ZK_OK : ZK_OVER_LIMIT;
}

int op_check(const struct op_context *c, struct write *w)
{
	const struct wire_check_version_request *q = &w->q.check;
	struct state *s = c->s;
	uint32_t handle = tree_find(s, q->path);
	if (handle == 0)
		return absent(q->path);
	const struct znode *n = tree_at(s, handle);
	if (!op_permitted(c, n, w))
		return ZK_NO_AUTH;
	return version_fits(q->version, znode_written(n).version) ? ZK_OK : ZK_BAD_VERSION;
}

/* As if so many more children had been created and deleted. */
static void raise_sequence(const struct op_context *c, uint32_t handle, int32_t sequence)
{
	struct kids *k = tree_kids(c->s, handle);
	undo_keep_parent(undo_push(c->s, UNDO_SEQUENCE, handle), k);
	k->cversion = (int32_t)((uint32_t)k->cversion + 2 * (uint32_t)(sequence - k->created));
	k->created = sequence;
	touch_node(c->s, handle);
	if (k->count == 0)
		ttl_emptied(c->s, k, c->elapsed_ms);
}

int op_raise(const struct op_context *c, struct write *w)
{
	const struct wire_raise_request *q = &w->q.raise;
	struct state *s = c->s;
	ASSERT(c->undo && c->level >= DISK_RAISE_LEVEL);
	uint32_t handle = tree_find(s, q->path);
	if (handle == 0)
		return absent(q->path);
	const struct znode *n = tree_at(s, handle);
	/* A member list changes this node without a write. */
	if (rt_slice_is(q->path, "/zookeeper/config"))
		return ZK_BAD_ARGUMENTS;
	if (!op_permitted(c, n, w))
		return ZK_NO_AUTH;
	int err = keyspace_judge_op(c, n, WIRE_OP_PANDO_RAISE);
	if (err != ZK_OK)
		return err;
	const struct kids *k = znode_kids(n);
	struct written now = znode_written(n);
	bool sequence = q->sequence > (k != NULL ? k->created : 0),
	     version = q->version > 0 && q->version > now.version,
	     aversion = q->aversion > 0 && q->aversion > now.aversion;
	if (sequence && znode_is_ephemeral(n))
		return ZK_NO_CHILDREN_FOR_EPHEMERALS;
	struct change_past *past = provenance_past(c, handle);
	s->digest -= digest_of_stat(s, n);
	if (c->entry != NULL && (sequence || version || aversion))
		c->entry->raise = (struct feed_raise){ .path = feed_copy(c->fb, q->path),
			.version = version ? q->version : 0,
			.aversion = aversion ? q->aversion : 0,
			.sequence = sequence ? q->sequence : 0,
			.past = past };
	if (sequence)
		raise_sequence(c, handle, q->sequence);
	if (version || aversion) {
		now.version = version ? q->version : now.version;
		now.aversion = aversion ? q->aversion : now.aversion;
		undo_push(s, UNDO_SET, handle)->block = tree_write(s, handle, znode_data(n), &now);
		/* Like a new ACL, this rewrites the node's row and fires no watch. */
		tell(c, CHANGE_ACL, handle, feed_copy(c->fb, q->path), past, NULL);
	}
	s->digest += digest_of_stat(s, n);
	state_stat_of(s, n, &w->stat);
	return ZK_OK;
}
