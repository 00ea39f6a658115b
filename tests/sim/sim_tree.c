/* The model's znode tree; see sim_tree.h. */
#include "tests/sim/sim_tree.h"

#include <stdio.h>
#include <stdlib.h>

#include "schema/errors_gen.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

/* ---- history ---- */

static uint32_t hash_of(struct rt_slice name) { return (uint32_t)rt_hash(name.p, name.len, 1); }

static struct mtree_path *find(const struct mtree *t, struct rt_slice name)
{
	uint32_t hash = hash_of(name), at;
	struct mtree_path *p = rt_set_first(&t->paths, hash, &at);
	while (p != NULL && !rt_slice_eq(p->name, name))
		p = rt_set_next(&t->paths, hash, &at);
	return p;
}

/* How many of the path's states began at or before that zxid. */
static size_t states_until(const struct mtree_path *p, int64_t zxid)
{
	size_t count = p != NULL ? p->count : 0;
	while (count > 0 && p->states[count - 1].zxid > zxid)
		count--;
	return count;
}

/* Appends a state to a path's history, and returns the tree's copy of the path. */
static struct rt_slice record(struct mtree *t, struct rt_slice name, int64_t zxid,
	enum wire_event event, struct mtree_state state)
{
	struct mtree_path *p = find(t, name);
	if (p == NULL) {
		p = rt_calloc(1, sizeof *p + name.len);
		p->name = rt_slice_of(memcpy(p + 1, name.p, name.len), name.len);
		rt_set_add(&t->paths, hash_of(name), p);
	}
	state.zxid = zxid;
	state.event = event;
	t->changes = rt_array_grow(t->changes, t->change_count, sizeof *t->changes);
	t->changes[t->change_count++] = (struct mtree_change){ p, p->count };
	p->states = rt_array_grow(p->states, p->count, sizeof *p->states);
	p->states[p->count++] = state;
	return p->name;
}

void mtree_roll_back(struct mtree *t, size_t change_count)
{
	while (t->change_count > change_count) {
		struct mtree_path *p = t->changes[--t->change_count].path;
		t->serial -= p->states[--p->count].event == WIRE_EVENT_CREATED;
	}
}

void mtree_init(struct mtree *t)
{
	/* The built-in nodes are "/", "/zookeeper" and its two children. Only the root is modelled in full. */
	*t = (struct mtree){ .serial = 4 };
	rt_set_init(&t->paths);
	record(t, rt_slice_str("/"), 0, WIRE_EVENT_NONE,
		(struct mtree_state){ .exists = true,
			.data = rt_slice_str(""),
			.stat = { .cversion = -1, .num_children = 1 } });
	record(t, rt_slice_str("/zookeeper"), 0, WIRE_EVENT_NONE,
		(struct mtree_state){ .exists = true });
}

void mtree_done(struct mtree *t)
{
	uint32_t at = 0;
	for (struct mtree_path *p; (p = rt_set_each(&t->paths, &at)) != NULL;) {
		rt_free(p->states);
		rt_free(p);
	}
	rt_set_done(&t->paths);
	rt_free(t->changes);
}

/* ---- reads ---- */

const struct mtree_state *mtree_get(const struct mtree *t, struct rt_slice path, int64_t zxid)
{
	const struct mtree_path *p = find(t, path);
	size_t count = states_until(p, zxid);
	return count > 0 && p->states[count - 1].exists ? &p->states[count - 1] : NULL;
}

struct wire_stat mtree_marked_stat(const struct mtree_state *node)
{
	struct wire_stat stat = node->stat;
	if (node->container)
		stat.ephemeral_owner = (int64_t)WIRE_OWNER_CONTAINER;
	if (node->ttl_ms > 0)
		stat.ephemeral_owner = (int64_t)(WIRE_OWNER_TTL + (uint64_t)node->ttl_ms);
	return stat;
}

int64_t mtree_next_change(const struct mtree *t, struct rt_slice path, int64_t after)
{
	const struct mtree_path *p = find(t, path);
	for (size_t i = states_until(p, after); p != NULL && i < p->count; i++)
		if (p->states[i].event != WIRE_EVENT_CHILDREN_CHANGED)
			return p->states[i].zxid;
	return INT64_MAX;
}

struct rt_slice *mtree_children(const struct mtree *t, struct rt_slice path, int64_t zxid)
{
	size_t count = (size_t)mtree_get(t, path, zxid)->stat.num_children, found = 0;
	struct rt_slice *children = rt_calloc(count + 1, sizeof *children);
	for (size_t i = t->change_count; found < count; i--) {
		ASSERT(i > 0);
		const struct mtree_path *p = t->changes[i - 1].path;
		const struct mtree_state *state = &p->states[t->changes[i - 1].index];
		if (state->event != WIRE_EVENT_CREATED || p->name.len <= path.len ||
			memcmp(p->name.p, path.p, path.len) != 0 ||
			memrchr(p->name.p, '/', p->name.len) != p->name.p + path.len)
			continue;
		const struct mtree_state *then = mtree_get(t, p->name, zxid);
		if (then != NULL && then->serial == state->serial)
			children[found++] = p->name;
	}
	return children;
}

static int by_serial(const void *a, const void *b)
{
	int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
	return (x > y) - (x < y);
}

/* The right number of names, each that of a child, and none twice. */
bool mtree_has_children(
	const struct mtree *t, struct rt_slice path, int64_t zxid, struct rt_vec names)
{
	if (names.count != mtree_get(t, path, zxid)->stat.num_children)
		return false;
	size_t count = (size_t)names.count;
	int64_t *serials = rt_calloc(count + 1, sizeof *serials);
	struct rt_reader r = rt_reader_of_vec(names);
	char full[MTREE_PATH_BYTES];
	size_t prefix = path.len > 1 ? path.len + 1 : 1;
	ASSERT(prefix < sizeof full);
	memcpy(full, path.p, path.len);
	full[prefix - 1] = '/';
	bool ok = true;
	for (size_t i = 0; ok && i < count; i++) {
		struct rt_slice name = rt_get_slice(&r);
		const struct mtree_state *child = NULL;
		if (name.len > 0 && name.len <= sizeof full - prefix &&
			memchr(name.p, '/', name.len) == NULL) {
			memcpy(full + prefix, name.p, name.len);
			child = mtree_get(t, rt_slice_of(full, prefix + name.len), zxid);
		}
		ok = child != NULL;
		serials[i] = ok ? child->serial : 0;
	}
	qsort(serials, count, sizeof *serials, by_serial);
	for (size_t i = 1; ok && i < count; i++)
		ok = serials[i] != serials[i - 1];
	rt_free(serials);
	return ok;
}

/* ---- writes ---- */

static struct rt_slice parent_of(struct rt_slice path)
{
	ASSERT(path.len > 1 && path.p[0] == '/');
	while (path.p[--path.len] != '/')
		continue;
	return rt_slice_of(path.p, path.len > 0 ? path.len : 1);
}

/* A child was created (+1) or deleted (-1). */
static void update_parent(struct mtree *t, int64_t zxid, struct rt_slice child, int32_t delta)
{
	struct mtree_state parent = *mtree_get(t, parent_of(child), MTREE_NOW);
	parent.stat.cversion++;
	parent.stat.pzxid = zxid;
	parent.stat.num_children += delta;
	parent.next_sequence += delta > 0;
	record(t, parent_of(child), zxid, WIRE_EVENT_CHILDREN_CHANGED, parent);
}

int32_t mtree_create(struct mtree *t, const struct mtree_txn *txn,
	const struct wire_create_request *q, int64_t ttl_ms, struct rt_slice *ret_path)
{
	bool is_template = q->flags == WIRE_CREATE_MODE_EPHEMERAL_TEMPLATE;
	ASSERT(is_template || (q->flags >= 0 && q->flags <= WIRE_CREATE_MODE_PERSISTENT_WITH_TTL));
	bool sequential = is_template || q->flags == WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL ||
			  q->flags == WIRE_CREATE_MODE_EPHEMERAL_SEQUENTIAL;
	bool ephemeral = is_template || q->flags == WIRE_CREATE_MODE_EPHEMERAL ||
			 q->flags == WIRE_CREATE_MODE_EPHEMERAL_SEQUENTIAL;
	const struct mtree_state *parent = mtree_get(t, parent_of(q->path), MTREE_NOW);
	if (parent == NULL)
		return ZK_NO_NODE;
	char numbered[MTREE_PATH_BYTES];
	struct rt_slice path = q->path;
	if (sequential) {
		int len = snprintf(numbered, sizeof numbered, "%.*s%010d", (int)path.len,
			(const char *)path.p, parent->next_sequence);
		ASSERT(len > 0 && (size_t)len < sizeof numbered);
		char *place = strrchr(numbered, '/');
		while (is_template && (place = strstr(place, "##########")) != NULL)
			memcpy(place, numbered + path.len, strlen("##########"));
		path = rt_slice_str(numbered);
	}
	if (mtree_get(t, path, MTREE_NOW) != NULL)
		return ZK_NODE_EXISTS;
	if (parent->stat.ephemeral_owner != 0)
		return ZK_NO_CHILDREN_FOR_EPHEMERALS;
	struct mtree_state node = { .exists = true,
		.container = q->flags == WIRE_CREATE_MODE_CONTAINER,
		.ttl_ms = ttl_ms,
		.serial = ++t->serial,
		.data = q->data,
		.stat = { .czxid = txn->zxid,
			.mzxid = txn->zxid,
			.pzxid = txn->zxid,
			.ctime = txn->time_ms,
			.mtime = txn->time_ms,
			.ephemeral_owner = ephemeral ? txn->session_id : 0,
			.data_length = (int32_t)q->data.len } };
	*ret_path = record(t, path, txn->zxid, WIRE_EVENT_CREATED, node);
	update_parent(t, txn->zxid, path, +1);
	return ZK_OK;
}

int32_t mtree_check(const struct mtree *t, struct rt_slice path, int32_t version)
{
	const struct mtree_state *node = mtree_get(t, path, MTREE_NOW);
	if (node == NULL)
		return ZK_NO_NODE;
	return version == -1 || version == node->stat.version ? ZK_OK : ZK_BAD_VERSION;
}

int32_t mtree_delete(
	struct mtree *t, const struct mtree_txn *txn, struct rt_slice path, int32_t version)
{
	int32_t err = mtree_check(t, path, version);
	if (err != ZK_OK)
		return err;
	if (mtree_get(t, path, MTREE_NOW)->stat.num_children > 0)
		return ZK_NOT_EMPTY;
	record(t, path, txn->zxid, WIRE_EVENT_DELETED, (struct mtree_state){ .exists = false });
	update_parent(t, txn->zxid, path, -1);
	return ZK_OK;
}

int32_t mtree_set(
	struct mtree *t, const struct mtree_txn *txn, const struct wire_set_data_request *q)
{
	int32_t err = mtree_check(t, q->path, q->version);
	if (err != ZK_OK)
		return err;
	struct mtree_state node = *mtree_get(t, q->path, MTREE_NOW);
	node.data = q->data;
	node.stat.data_length = (int32_t)q->data.len;
	node.stat.version++;
	node.stat.mzxid = txn->zxid;
	node.stat.mtime = txn->time_ms;
	record(t, q->path, txn->zxid, WIRE_EVENT_DATA_CHANGED, node);
	return ZK_OK;
}

void mtree_persist(struct mtree *t)
{
	const struct mtree_change *last = &t->changes[t->change_count - 1];
	last->path->states[last->index].container = false;
}

int32_t mtree_create_ancestors(struct mtree *t, const struct mtree_txn *txn, struct rt_slice path,
	const struct wire_create_request *like)
{
	struct wire_create_request q = *like;
	int32_t err = ZK_OK;
	for (uint32_t end = 1; err == ZK_OK && end < path.len; end++) {
		struct rt_slice made;
		q.path = rt_slice_of(path.p, end);
		if (path.p[end] == '/' && mtree_get(t, q.path, MTREE_NOW) == NULL)
			err = mtree_create(t, txn, &q, 0, &made);
	}
	return err;
}

/* NULL if the subtree has no node left. */
static const struct mtree_path *newest_within(const struct mtree *t, struct rt_slice root)
{
	const struct mtree_path *newest = NULL;
	uint32_t at = 0;
	for (const struct mtree_path *p; (p = rt_set_each(&t->paths, &at)) != NULL;) {
		bool within = p->name.len >= root.len && memcmp(p->name.p, root.p, root.len) == 0 &&
			      (p->name.len == root.len || p->name.p[root.len] == '/');
		if (within && p->count > 0 && p->states[p->count - 1].exists &&
			(newest == NULL || p->states[p->count - 1].serial >
						   newest->states[newest->count - 1].serial))
			newest = p;
	}
	return newest;
}

int32_t mtree_delete_subtree(
	struct mtree *t, const struct mtree_txn *txn, struct rt_slice path, uint32_t limit)
{
	int32_t err = mtree_check(t, path, -1);
	for (const struct mtree_path *p; err == ZK_OK && (p = newest_within(t, path)) != NULL;)
		err = limit-- > 0 ? mtree_delete(t, txn, p->name, -1) : ZK_NOT_EMPTY;
	return err;
}
