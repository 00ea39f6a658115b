/* Quotas, as ZooKeeper's clients keep them: for a path P, the node /zookeeper/quota/P/zookeeper_limits says what is
 * allowed, and the server keeps zookeeper_stats beside it up to date, without zxid or version.
 *
 * What is used is known at every node (kids.below), so a change costs its depth, whatever the size of the tree. The
 * nodes below /zookeeper/quota are the only truth: everything here follows from them, also after a start.
 *
 * Q1  there is a quota for P as long as one of its two nodes is in the tree
 * Q2  quota->target is the node at P, or 0 when there is none
 * Q3  after each entry of level 2 the stats that it touched are true; older entries leave them alone */
#include "daemon/core/state/keys/keyspace.h"
#include "daemon/core/state/state_import.h"
#include "daemon/core/state/state_int.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define LIMITS_NAME "zookeeper_limits"
#define STATS_NAME "zookeeper_stats"

struct limits {
	int64_t soft; /* -1 for none */
	int64_t hard;
};

struct quota {
	struct rt_list touched; /* in state.touched_quotas, or in none */
	uint32_t hash;          /* of its path */
	uint32_t target;
	uint32_t limits; /* nodes; 0 for none */
	uint32_t stats;
	struct limits count;
	struct limits bytes;
	uint32_t len;
	uint8_t path[];
};

static struct rt_slice path_of(const struct quota *q)
{
	return (struct rt_slice){ q->path, q->len };
}

static uint32_t target_hash(const struct state *s, uint32_t handle)
{
	return (uint32_t)rt_hash_u64(handle, s->hash_seed);
}

/* The quota whose path is that node's, or NULL. */
static struct quota *quota_at(const struct state *s, uint32_t handle)
{
	uint32_t hash = target_hash(s, handle), at;
	struct quota *q = rt_set_first(&s->quota_targets, hash, &at);
	while (q != NULL && q->target != handle)
		q = rt_set_next(&s->quota_targets, hash, &at);
	return q;
}

bool quota_is_set(const struct state *s, uint32_t handle) { return quota_at(s, handle) != NULL; }

/* Q2 */
static void aim(struct state *s, struct quota *q, uint32_t target)
{
	if (q->target != 0)
		rt_set_remove(&s->quota_targets, target_hash(s, q->target), q);
	q->target = target;
	if (target != 0)
		rt_set_add(&s->quota_targets, target_hash(s, target), q);
}

static struct quota *quota_of(const struct state *s, struct rt_slice path)
{
	uint32_t hash = tree_hash(s, path), at;
	struct quota *q = rt_set_first(&s->quotas, hash, &at);
	while (q != NULL && !rt_slice_eq(path_of(q), path))
		q = rt_set_next(&s->quotas, hash, &at);
	return q;
}

static void touch(struct state *s, struct quota *q)
{
	if (rt_list_empty(&q->touched))
		rt_list_append(&s->touched_quotas, &q->touched);
}

/* What the node and all above it use has changed. */
static void touch_up(struct state *s, uint32_t handle)
{
	for (; handle != 0 && s->quotas.count > 0; handle = tree_at(s, handle)->parent) {
		struct quota *q = quota_at(s, handle);
		if (q != NULL)
			touch(s, q);
	}
}

/* The number behind "KEY=" in the limits' text, wherever it stands; -1, which also stands for none, if there is no
 * such number. ZooKeeper 3.8 writes count=5,bytes=9=;byteHardLimit=-1;countHardLimit=7, with that =. */
static int64_t limit_of(struct rt_slice text, const char *key)
{
	size_t n = strlen(key);
	for (uint32_t at = 0; at < text.len;) {
		const uint8_t *p = text.p + at;
		uint32_t len = 0;
		while (at + len < text.len && p[len] != ',' && p[len] != ';')
			len++;
		at += len + 1;
		if (len <= n + 1 || memcmp(p, key, n) != 0 || p[n] != '=')
			continue;
		int64_t v = 0;
		uint32_t i = (uint32_t)n + 1;
		while (i < len && i <= n + 18 && p[i] >= '0' && p[i] <= '9') /* no more fit */
			v = v * 10 + (p[i++] - '0');
		return i > n + 1 && (i == len || (i + 1 == len && p[i] == '=')) ? v : -1;
	}
	return -1;
}

static void read_limits(const struct state *s, struct quota *q)
{
	struct rt_slice text = { 0 };
	if (q->limits != 0)
		text = znode_data(tree_at(s, q->limits));
	q->count = (struct limits){ limit_of(text, "count"), limit_of(text, "countHardLimit") };
	q->bytes = (struct limits){ limit_of(text, "bytes"), limit_of(text, "byteHardLimit") };
}

static bool name_is(const struct znode *n, const char *name)
{
	return rt_slice_eq(znode_name(n), rt_slice_str(name));
}

/* Whether the node is a quota's, by its name and place; its quota's path then. There is none for the root and for
 * what is below /zookeeper: the statistics would count themselves. */
static bool is_quotas(const struct state *s, const struct znode *n, struct rt_buf *ret_path)
{
	if (!name_is(n, LIMITS_NAME) && !name_is(n, STATS_NAME))
		return false;
	const struct znode *dir = tree_at(s, n->parent);
	size_t len = tree_path_len(s, dir), root = strlen(QUOTA_ROOT);
	if (len <= root + 1)
		return false;
	rt_buf_init(ret_path, SIZE_MAX);
	tree_path(s, dir, rt_buf_grow(ret_path, len), len);
	bool is = memcmp(ret_path->p, QUOTA_ROOT "/", root + 1) == 0;
	if (is)
		rt_buf_drop(ret_path, root);
	if (is && !path_is_within(rt_slice_of(ret_path->p, ret_path->len), rt_slice_str("/zookeeper")))
		return true;
	rt_buf_done(ret_path);
	return false;
}

static bool is_keyspace_root(const struct state *s, struct rt_slice path)
{
	const struct keyspace *ks;
	for (uint32_t id = 0; (ks = keyspace_at(s, id)) != NULL; id++)
		if (rt_slice_eq(keyspace_info(ks).root, path))
			return true;
	return false;
}

/* Whether a quota there would limit a closed keyspace that has yet to be created. */
static bool limits_future_keyspace(const struct op_context *c, struct rt_slice target)
{
	for (size_t i = 0; i < CALLER_CLOSED_ROOTS; i++) {
		struct rt_slice root = c->caller->closed_roots[i];
		if (root.p != NULL && (path_is_within(root, target) || path_is_within(target, root)) &&
			!is_keyspace_root(c->s, root))
			return true;
	}
	return false;
}

/* As in ZooKeeper, QUOTA_ROOT is open to all, which must not let a stranger freeze a keyspace. */
bool quota_is_for_root(const struct op_context *c, const struct write *w)
{
	if (c->level < DISK_GUARD_LEVEL || (!rt_slice_is(w->q.path, QUOTA_OF_ROOT) &&
						   !rt_slice_is(w->q.path, QUOTA_ROOT "/" STATS_NAME)))
		return false;
	if (op_creates(w->op))
		return (w->q.create.flags & WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL) == 0;
	return w->op == WIRE_OP_SET_DATA && tree_find(c->s, w->q.path) != 0;
}

bool quota_forbids(const struct op_context *c, const struct write *w)
{
	const size_t skip = strlen(QUOTA_ROOT);
	if (c->level < KEYS_OWNER_LEVEL || !path_is_within(w->q.path, rt_slice_str(QUOTA_ROOT)) ||
		op_def(w->op)->right == OP_RIGHT_READ ||
		!state_path_valid(w->q.path))
		return false;
	struct rt_slice name = path_name(w->q.path);
	if (!rt_slice_is(name, LIMITS_NAME) && !rt_slice_is(name, STATS_NAME))
		return false;
	struct rt_slice target = rt_slice_of(w->q.path.p + skip, path_parent(w->q.path).len - skip);
	if (target.len == 0)
		return false;
	/* It has no ACL yet, so only those pass who need none. */
	if (limits_future_keyspace(c, target) && !caller_passes_any_acl(c->caller))
		return true;
	const struct keyspace *ks;
	for (uint32_t id = 0; (ks = keyspace_at(c->s, id)) != NULL; id++) {
		struct rt_slice root = keyspace_info(ks).root;
		struct rt_slice limited = path_is_within(root, target) ? root : target;
		if (!path_is_within(limited, root))
			continue;
		struct access access = op_access(c, WIRE_PERM_ADMIN, limited);
		if (!access_decide(&access, WIRE_PERM_ADMIN, state_acl(c->s, state_find_nearest(c->s, limited))))
			return true;
	}
	return false;
}

/* Its quota, made if need be. */
static struct quota *quota_for(struct state *s, struct rt_slice path)
{
	struct quota *q = quota_of(s, path);
	if (q != NULL)
		return q;
	q = rt_calloc(1, sizeof *q + path.len);
	rt_list_init(&q->touched);
	q->hash = tree_hash(s, path);
	aim(s, q, tree_find(s, path));
	q->len = path.len;
	memcpy(q->path, path.p, path.len);
	read_limits(s, q);
	rt_set_add(&s->quotas, q->hash, q);
	return q;
}

static void quota_free(struct state *s, struct quota *q)
{
	rt_list_remove(&q->touched);
	aim(s, q, 0);
	rt_set_remove(&s->quotas, q->hash, q);
	rt_free(q);
}

/* One of a quota's own nodes came, goes (then node is 0), or has other data. */
static void own_node(struct state *s, const struct znode *n, uint32_t node)
{
	struct rt_buf path;
	if (!is_quotas(s, n, &path))
		return;
	struct quota *q = quota_for(s, rt_slice_of(path.p, path.len));
	*(name_is(n, LIMITS_NAME) ? &q->limits : &q->stats) = node;
	if (name_is(n, LIMITS_NAME))
		read_limits(s, q);
	touch(s, q);
	if (q->limits == 0 && q->stats == 0)
		quota_free(s, q); /* Q1 */
	rt_buf_done(&path);
}

void quota_came(struct state *s, uint32_t handle, struct rt_slice path)
{
	struct quota *q = s->quotas.count > 0 ? quota_of(s, path) : NULL;
	if (q != NULL)
		aim(s, q, handle);
	own_node(s, tree_at(s, handle), handle);
	touch_up(s, handle);
}

void quota_goes(struct state *s, uint32_t handle)
{
	touch_up(s, handle);
	struct quota *q = quota_at(s, handle);
	if (q != NULL)
		aim(s, q, 0);
	own_node(s, tree_at(s, handle), 0);
}

void quota_set(struct state *s, uint32_t handle)
{
	own_node(s, tree_at(s, handle), handle);
	touch_up(s, handle);
}

struct usage {
	int64_t count;
	int64_t bytes;
};

static struct usage usage_of(const struct state *s, const struct quota *q)
{
	if (q->target == 0)
		return (struct usage){ 0 };
	const struct znode *n = tree_at(s, q->target);
	const struct kids *k = znode_kids(n);
	struct usage u = { 1, znode_block(n)->len };
	if (k != NULL) {
		u.count += k->below;
		u.bytes += (int64_t)k->below_bytes;
	}
	return u;
}

bool state_quota_is_hard(const struct state *s, struct rt_slice path, bool *ret_reached)
{
	const struct quota *q = quota_of(s, path);
	if (q == NULL || (q->count.hard < 0 && q->bytes.hard < 0))
		return false;
	struct usage u = usage_of(s, q);
	*ret_reached = (q->count.hard >= 0 && u.count >= q->count.hard) ||
		       (q->bytes.hard >= 0 && u.bytes >= q->bytes.hard);
	return true;
}

/* Whether a hard limit stands against it; what passes a soft one, or a hard one that nobody enforces, is told. */
static bool refused(const struct op_context *c, const struct quota *q, const struct limits *l,
	int64_t used, bool bytes)
{
	bool hard = l->hard >= 0 && used > l->hard;
	bool soft = l->soft >= 0 && used > l->soft;
	if (!hard && !soft)
		return false;
	bool refuse = hard && (c->flags & DISK_ENTRY_FLAG_QUOTA) != 0;
	struct feed_quota *told = &c->fb->quota;
	*(refuse ? &told->refused : &told->passed) += 1;
	/* One write can exceed a quota at every level of its path. */
	if (told->room == NULL)
		told->room = feed_alloc(c->fb, FEED_QUOTA_PATH_BYTES);
	told->path = rt_slice_of(
		told->room, q->len < FEED_QUOTA_PATH_BYTES ? q->len : FEED_QUOTA_PATH_BYTES);
	memcpy(told->room, q->path, told->path.len);
	told->bytes = bytes;
	told->used = used;
	told->limit = hard ? l->hard : l->soft;
	return refuse;
}

static int judge(const struct op_context *c, const struct quota *q, struct usage more)
{
	struct usage u = usage_of(c->s, q);
	if (more.count > 0 && refused(c, q, &q->count, u.count + more.count, false))
		return ZK_QUOTA_EXCEEDED;
	if (more.bytes > 0 && refused(c, q, &q->bytes, u.bytes + more.bytes, true))
		return ZK_QUOTA_EXCEEDED;
	return ZK_OK;
}

static int judge_up(const struct op_context *c, uint32_t handle, struct usage more)
{
	int err = ZK_OK;
	for (; handle != 0 && err == ZK_OK; handle = tree_at(c->s, handle)->parent) {
		const struct quota *q = quota_at(c->s, handle);
		if (q != NULL)
			err = judge(c, q, more);
	}
	return err;
}

int quota_judge_create(
	const struct op_context *c, uint32_t parent, struct rt_slice path, uint32_t bytes)
{
	if (c->level < 2 || c->s->quotas.count == 0)
		return ZK_OK;
	struct usage more = { 1, bytes };
	const struct quota *q = quota_of(c->s, path); /* it may be older than the node */
	int err = q != NULL ? judge(c, q, more) : ZK_OK;
	return err != ZK_OK ? err : judge_up(c, parent, more);
}

int quota_judge_set(const struct op_context *c, uint32_t handle, uint32_t bytes)
{
	if (c->level < 2 || c->s->quotas.count == 0)
		return ZK_OK;
	int64_t before = znode_block(tree_at(c->s, handle))->len;
	return judge_up(c, handle, (struct usage){ 0, (int64_t)bytes - before });
}

/* Writes the statistics if they are not those that stand there. Only the state file is told: nobody watches them. */
static void write_stats(const struct op_context *c, const struct quota *q)
{
	struct state *s = c->s;
	struct usage u = usage_of(s, q);
	c->fb->expanded_bytes += q->len;
	uint8_t text[64];
	struct rt_buf b = { .p = text, .cap = sizeof text, .max = sizeof text };
	rt_buf_fmt(&b, "count=%lld,bytes=%lld", (long long)u.count, (long long)u.bytes);
	struct rt_slice now = rt_slice_of(b.p, b.len);
	const struct znode *n = tree_at(s, q->stats);
	if (rt_slice_eq(znode_data(n), now))
		return;
	struct written w = znode_written(n);
	s->digest -= digest_of_data(n);
	rt_blob_unref(tree_write(s, q->stats, now, &w));
	s->digest += digest_of_data(n);
	struct change *ch = feed_change(c->fb);
	ch->kind = CHANGE_STAT;
	ch->zxid = c->zxid;
	change_fill(s, c->fb, n, &ch->node);
}

void quota_settle(const struct op_context *c)
{
	struct state *s = c->s;
	while (!rt_list_empty(&s->touched_quotas)) {
		struct quota *q = rt_list_entry(s->touched_quotas.next, struct quota, touched);
		if (c->level >= 2 && q->stats != 0)
			write_stats(c, q); /* Q3 */
		rt_list_remove(&q->touched);
	}
}

/* The node after that one in a walk through all that is below top; 0 at the end. */
static uint32_t next_below(const struct state *s, uint32_t top, uint32_t handle)
{
	const struct znode *n = tree_at(s, handle);
	const struct kids *k = znode_kids(n);
	if (k != NULL && k->first != 0)
		return k->first;
	for (; handle != top; handle = n->parent) {
		n = tree_at(s, handle);
		if (n->next != 0)
			return n->next;
	}
	return 0;
}

void quota_loaded(struct state *s)
{
	uint32_t top = tree_find(s, rt_slice_str(QUOTA_ROOT));
	for (uint32_t h = top; h != 0; h = next_below(s, top, h))
		own_node(s, tree_at(s, h), h);
	while (!rt_list_empty(&s->touched_quotas))
		rt_list_remove(s->touched_quotas.next);
}

void quota_init(struct state *s)
{
	rt_set_init(&s->quotas);
	rt_set_init(&s->quota_targets);
	rt_list_init(&s->touched_quotas);
}

void quota_done(struct state *s)
{
	uint32_t at = 0;
	for (void *q = rt_set_each(&s->quotas, &at); q != NULL; q = rt_set_each(&s->quotas, &at))
		rt_free(q);
	rt_set_done(&s->quotas);
	rt_set_done(&s->quota_targets);
}

void quota_check(const struct state *s)
{
	uint32_t at = 0;
	for (struct quota *q = rt_set_each(&s->quotas, &at); q != NULL;
		q = rt_set_each(&s->quotas, &at)) {
		ASSERT(q->target == tree_find(s, path_of(q))); /* Q2 */
		ASSERT(q->limits != 0 || q->stats != 0);       /* Q1 */
		ASSERT(rt_list_empty(&q->touched));
	}
}
