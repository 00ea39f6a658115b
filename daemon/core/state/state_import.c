#include "daemon/core/state/state_import.h"

#include "daemon/core/state/state_int.h"

void state_node_describe(const struct state *s, const struct znode *n, struct state_node *ret)
{
	const struct kids *k = znode_kids(n);
	*ret = (struct state_node){ .data = znode_data(n),
		.acl = n->acl,
		.created = k != NULL ? k->created : 0,
		.ttl_ms = ttl_of(n) };
	state_stat_of(s, n, &ret->stat);
	if (k != NULL && k->part != PART_NONE && k->created < 0) /* see keyspace_next_counter */
		ret->created = ((uint32_t)k->cversion + k->count) / 2;
	if (znode_is_key(n)) /* ZooKeeper would take its lease for a session that has ended */
		ret->stat.owner = 0;
}

bool state_serves_keyspaces(const struct znode *n)
{
	enum znode_part part = znode_part(n);
	return part == PART_LIST || part == PART_LEASES || part == PART_DELAYS;
}

uint32_t state_import_acl(struct state *s, struct rt_vec entries)
{
	ASSERT(entries.count > 0);
	return acl_intern(s, entries);
}

void state_import_acl_release(struct state *s, uint32_t number) { acl_unref(s, number); }

static uint32_t parent_of(const struct state *s, struct rt_slice path)
{
	int64_t slash = path_last_slash(path);
	ASSERT(slash >= 0);
	return tree_find(s, rt_slice_of(path.p, slash > 0 ? (size_t)slash : 1));
}

/* Leaves first, and without recursion: a tree may be as deep as a path is long. */
static void remove_subtree(struct state *s, uint32_t top)
{
	ASSERT(top != ROOT);
	for (uint32_t handle = top;;) {
		const struct znode *n = tree_at(s, handle);
		const struct kids *k = znode_kids(n);
		if (k != NULL && k->first != 0) {
			handle = k->first;
			continue;
		}
		uint32_t parent = n->parent;
		tree_unlink(s, handle);
		tree_free(s, handle);
		if (handle == top)
			return;
		handle = parent;
	}
}

static void raise_pzxid(struct state *s, uint32_t handle, int64_t zxid)
{
	if (handle == 0 || znode_is_ephemeral(tree_at(s, handle)))
		return;
	struct kids *k = tree_kids(s, handle);
	if (k->pzxid < zxid)
		k->pzxid = zxid;
}

static void update(struct state *s, uint32_t handle, const struct state_node *node)
{
	struct znode *n = tree_at(s, handle);
	const struct base_stat *st = &node->stat;
	struct written old = znode_written(n);
	/* A log can be replayed over a snapshot that is newer in part. */
	int64_t mzxid = st->mzxid > n->czxid ? st->mzxid : n->czxid;
	if (!rt_slice_eq(node->data, znode_data(n)) || mzxid != old.mzxid ||
		st->mtime_ms != old.mtime_ms || st->version != old.version ||
		st->aversion != old.aversion) {
		struct written w = { mzxid, st->mtime_ms, st->version, st->aversion };
		rt_blob_unref(tree_write(s, handle, node->data, &w));
	}
	uint32_t old_acl = n->acl;
	acl_ref(&s->acls, node->acl);
	znode_set_acl(n, node->acl);
	acl_unref(s, old_acl);
	bool childless = znode_kids(n) == NULL && node->created == 0 && st->pzxid == n->czxid;
	if (childless || znode_is_ephemeral(n))
		return;
	struct kids *k = tree_kids(s, handle);
	k->created = node->created;
	k->pzxid = st->pzxid;
}

void state_import_update(struct state *s, struct rt_slice path, const struct state_node *node)
{
	uint32_t handle = tree_find(s, path);
	ASSERT(handle != 0);
	update(s, handle, node);
}

static struct session *session_for(struct state *s, int64_t id)
{
	static const uint8_t no_passwd[PASSWD_BYTES];
	ASSERT(id != 0);
	struct session *x = session_find(s, id);
	return x != NULL ? x : session_add(s, id, 0, no_passwd);
}

static bool can_exist(struct rt_slice path, const struct state_node *node)
{
	const struct base_stat *st = &node->stat;
	if (node->ttl_ms < TTL_CONTAINER || node->ttl_ms >= TTL_END_MS)
		return false;
	if (path_reserved(path))
		return st->owner == 0 && node->ttl_ms == 0;
	return st->owner == 0 ||
	       (node->ttl_ms == 0 && node->created == 0 && st->pzxid == st->czxid);
}

static uint32_t insert(
	struct state *s, uint32_t parent, struct rt_slice path, const struct state_node *node)
{
	uint32_t handle = tree_find(s, path);
	if (handle != 0)
		remove_subtree(s, handle);
	handle = tree_insert(s, parent, path, (uint32_t)path_last_slash(path) + 1, node->data);
	znode_set_acl(tree_at(s, handle), node->acl);
	acl_ref(&s->acls, node->acl);
	if (node->stat.owner != 0)
		tree_set_owner(s, handle, session_for(s, node->stat.owner));
	return handle;
}

bool state_import_create(struct state *s, struct rt_slice path, const struct state_node *node)
{
	uint32_t parent = parent_of(s, path);
	if (parent == 0 || znode_is_ephemeral(tree_at(s, parent)) || !can_exist(path, node))
		return false;
	uint32_t handle = path_reserved(path) ? tree_find(s, path) : insert(s, parent, path, node);
	ASSERT(handle != 0); /* the reserved nodes are never deleted */
	struct znode *n = tree_at(s, handle);
	n->czxid = node->stat.czxid;
	n->ctime_ms = node->stat.ctime_ms;
	update(s, handle, node);
	ttl_set(s, handle, node->ttl_ms);
	return true;
}

void state_import_delete(struct state *s, struct rt_slice path, int64_t zxid)
{
	if (path_reserved(path))
		return;
	uint32_t handle = tree_find(s, path);
	if (handle != 0)
		remove_subtree(s, handle);
	raise_pzxid(s, parent_of(s, path), zxid);
}

void state_import_session(struct state *s, int64_t id, int32_t timeout_ms, const uint8_t passwd[16])
{
	struct session *x = session_for(s, id);
	x->timeout_ms = timeout_ms;
	memcpy(x->passwd, passwd, PASSWD_BYTES);
}

bool state_import_has_session(const struct state *s, int64_t id)
{
	const struct session *x = session_find(s, id);
	return x != NULL && x->timeout_ms > 0;
}

void state_import_end_session(struct state *s, int64_t id, int64_t zxid)
{
	struct session *x = session_find(s, id);
	if (x == NULL)
		return;
	while (!rt_list_empty(&x->ephemerals)) {
		uint32_t handle = rt_list_entry(x->ephemerals.next, struct ephemeral, link)->node;
		raise_pzxid(s, tree_at(s, handle)->parent, zxid);
		remove_subtree(s, handle);
	}
	session_remove(s, x);
}

/* These two also mark every ACL and session for the first batch of rows. */
static void finish_lists(struct state *s)
{
	s->touched_lists.count = 0;
	for (uint32_t number = 1; number < s->acls.cap; number++) {
		const struct acl_list *l = s->acls.lists[number];
		if (l == NULL)
			continue;
		s->digest += digest_of_list(number, l->entries);
		touch_list(s, number);
	}
}

static void finish_sessions(struct state *s)
{
	uint32_t at = 0;
	for (struct session *x = rt_set_each(&s->sessions, &at); x != NULL;
		x = rt_set_each(&s->sessions, &at)) {
		ASSERT(x->timeout_ms > 0);
		s->digest += digest_of_session(x);
		touch_session(s, x);
	}
}

static void finish_nodes(struct state *s)
{
	for (uint32_t handle = ROOT; handle < s->next_unused; handle++) {
		const struct znode *n = tree_at(s, handle);
		if (n->id == 0)
			continue;
		struct kids *k = znode_kids(n);
		/* every child was created, and all but the present ones were deleted too */
		if (k != NULL)
			k->cversion = (int32_t)(2 * (uint32_t)k->created - k->count);
		s->digest += digest_of_stat(s, n) + digest_of_data(n);
	}
}

void state_import_finish(struct state *s, int64_t zxid)
{
	struct feed_batch unused;
	s->zxid = zxid;
	s->digest = 0;
	finish_lists(s);
	finish_sessions(s);
	finish_nodes(s);
	feed_init(&unused);
	quota_settle(
		&(struct op_context){ .s = s, .fb = &unused, .zxid = zxid, .level = DISK_LEVEL });
	feed_done(&unused);
	if (PANDO_CHECKS)
		state_check(s);
}

bool state_import_rows(struct state *s, uint32_t *cursor, struct feed_batch *fb)
{
	while (*cursor + 1 < s->next_unused && fb->change_count < LIMIT_APPLY_CHANGES) {
		const struct znode *n = tree_at(s, ++*cursor);
		if (n->id == 0)
			continue;
		struct change *ch = feed_change(fb);
		ch->kind = CHANGE_CREATED;
		ch->zxid = s->zxid;
		change_fill(s, fb, n, &ch->node);
	}
	fb->last_zxid = s->zxid;
	state_seal(s, fb);
	return *cursor + 1 < s->next_unused;
}
