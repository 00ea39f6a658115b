/* Walks of the whole tree: ZooKeeper's digest, and the census. */
#include <zlib.h>

#include "common/policy/policy.h"
#include "daemon/core/state/keys/keyspace.h"
#include "daemon/offline/zookeeper/zk_int.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

int zk_walk(const struct state *s, zk_visit_fn *visit, void *arg)
{
	const struct znode *root = state_find(s, rt_slice_str("/"));
	const struct znode *policy =
		state_policy(s) != NULL ? state_find(s, rt_slice_str(POLICY_PATH)) : NULL;
	const struct znode *purges =
		state_purges(s).p != NULL ? state_find(s, rt_slice_str(PURGES_PATH)) : NULL;
	const struct znode *accounts =
		state_accounts(s).p != NULL ? state_find(s, rt_slice_str(ACCOUNTS_PATH)) : NULL;
	const struct znode **parents = NULL; /* of n, below the root */
	size_t depth = 0;
	AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
	int rc = visit(arg, rt_slice_str("/"), root);
	for (const struct znode *n = state_first_child(s, root);
		rc == 0 && (n != NULL || depth > 0);) {
		if (n == NULL) {
			n = parents[--depth];
			path.len -= 1 + state_node_name(n).len;
			n = state_next_sibling(s, n);
		} else if (n == policy || n == purges || n == accounts ||
			   state_serves_keyspaces(n)) {
			n = state_next_sibling(s, n);
		} else {
			rt_buf_char(&path, '/');
			rt_buf_slice(&path, state_node_name(n));
			ASSERT(path.p != NULL);
			rc = visit(arg, rt_slice_of(path.p, path.len), n);
			parents = rt_array_grow(parents, depth, sizeof(const struct znode *));
			parents[depth++] = n;
			n = state_first_child(s, n);
		}
	}
	rt_free(parents);
	return rc;
}

static bool starts_with(struct rt_slice path, const char *prefix)
{
	return path.len >= strlen(prefix) && memcmp(path.p, prefix, strlen(prefix)) == 0;
}

struct digesting {
	const struct state *state;
	const struct zk_map *old_owners;
	enum zk_charset charset;
	uint64_t sum;
};

/* Java writes a question mark for each character that the charset lacks. */
static uLong crc_of_path(struct rt_slice path, enum zk_charset charset)
{
	if (charset == ZK_UTF8)
		return crc32(0, path.p, path.len);
	uLong crc = 0;
	for (uint32_t i = 0; i < path.len; i++) {
		uint8_t c = path.p[i];
		if ((c & 0xc0) == 0x80)
			continue; /* inside of a character */
		if (charset == ZK_LATIN1 && (c & 0xfe) == 0xc2 && i + 1 < path.len)
			c = (uint8_t)(c << 6 | (path.p[i + 1] & 0x3f));
		else if (c >= 0x80)
			c = '?';
		crc = crc32(crc, &c, 1);
	}
	return crc;
}

static int digest_node(void *arg, struct rt_slice path, const struct znode *n)
{
	struct digesting *d = arg;
	struct state_node node;
	uint8_t bytes[ZOOKEEPER_DIGESTED_STAT_BYTES];
	if (starts_with(path, "/zookeeper/"))
		return 0;
	state_node_describe(d->state, n, &node);
	struct zookeeper_stat st = zk_stat_of(&node);
	if (node.ttl_ms > 0 && d->old_owners != NULL)
		(void)zk_map_get(d->old_owners, state_node_id(n), &st.ephemeral_owner);
	zookeeper_digested_stat_store(bytes,
		&(struct zookeeper_digested_stat){ st.czxid, st.mzxid, st.pzxid, st.ctime, st.mtime,
			st.version, st.cversion, st.aversion, st.ephemeral_owner });
	uLong crc = path.len > 1 ? crc_of_path(path, d->charset) : 0;
	if (node.data.len > 0)
		crc = crc32(crc, node.data.p, node.data.len);
	d->sum += crc32(crc, bytes, sizeof bytes);
	return 0;
}

uint64_t zk_tree_digest(
	const struct state *s, const struct zk_map *old_owners, enum zk_charset charset)
{
	struct digesting d = { s, old_owners, charset, 0 };
	(void)zk_walk(s, digest_node, &d);
	return d.sum;
}

struct counting {
	const struct state *state;
	struct zk_census *census;
};

static void count_schemes(struct zk_census *c, struct rt_vec acl)
{
	bool counted[ZK_CENSUS_SCHEMES] = { false };
	struct rt_reader r = rt_reader_of_vec(acl);
	struct zookeeper_acl a;
	while (rt_left(&r) > 0 && zookeeper_acl_decode(&r, &a) == 0) {
		if (rt_slice_is(a.scheme, "world") || rt_slice_is(a.scheme, "ip") ||
			rt_slice_is(a.scheme, "digest"))
			continue;
		uint32_t i = 0;
		while (i < c->scheme_count && !rt_slice_eq(c->schemes[i].name, a.scheme))
			i++;
		if (i == ZK_CENSUS_SCHEMES || counted[i])
			continue;
		if (i == c->scheme_count)
			c->schemes[c->scheme_count++].name = a.scheme;
		c->schemes[i].nodes++;
		counted[i] = true;
	}
}

#define QUOTA_LIMITS "zookeeper_limits"

static void count_quota(const struct counting *counting, struct rt_slice limits)
{
	struct zk_census *c = counting->census;
	struct rt_slice path = rt_slice_of(
		limits.p + strlen(QUOTA_ROOT), limits.len - strlen(QUOTA_ROOT "/" QUOTA_LIMITS));
	bool reached = false;
	c->quotas++;
	c->hard_quotas += state_quota_is_hard(counting->state, path, &reached);
	c->reached_quotas += reached;
}

enum { PERM_READ = 1 };

static bool may_read(struct rt_vec acl, const struct zookeeper_acl *who)
{
	struct rt_reader r = rt_reader_of_vec(acl);
	struct zookeeper_acl a;
	while (rt_left(&r) > 0 && zookeeper_acl_decode(&r, &a) == 0)
		if (a.perms & PERM_READ &&
			(rt_slice_is(a.scheme, "world") ||
				(rt_slice_eq(a.scheme, who->scheme) && rt_slice_eq(a.id, who->id))))
			return true;
	return false;
}

static bool readers_within(struct rt_vec acl, struct rt_vec other)
{
	struct rt_reader r = rt_reader_of_vec(acl);
	struct zookeeper_acl a;
	while (acl.p != other.p && rt_left(&r) > 0 && zookeeper_acl_decode(&r, &a) == 0)
		if (a.perms & PERM_READ && !may_read(other, &a))
			return false;
	return true;
}

static void count_closed_parent(
	const struct counting *counting, struct rt_slice path, const struct znode *n)
{
	struct zk_census *c = counting->census;
	struct rt_slice above = path.len > 1 ? path_parent(path) : path;
	const struct znode *parent = above.len > 1 ? state_find(counting->state, above) : NULL;
	if (parent == NULL || readers_within(state_node_acl(counting->state, n),
				      state_node_acl(counting->state, parent)))
		return;
	size_t len = above.len < sizeof *c->closed_paths ? above.len : sizeof *c->closed_paths - 1;
	for (uint32_t i = 0; i < c->closed_parents; i++)
		if (rt_slice_is(rt_slice_of(above.p, len), c->closed_paths[i]))
			return;
	if (c->closed_parents < ZK_CENSUS_CLOSED)
		memcpy(c->closed_paths[c->closed_parents++], above.p, len);
}

static int count_node(void *arg, struct rt_slice path, const struct znode *n)
{
	const struct counting *counting = arg;
	struct zk_census *c = counting->census;
	struct state_node node;
	state_node_describe(counting->state, n, &node);
	c->nodes++;
	c->ephemerals += node.stat.owner != 0;
	c->containers += node.ttl_ms == STATE_TTL_CONTAINER;
	c->ttl_nodes += node.ttl_ms > 0;
	if (starts_with(path, QUOTA_ROOT "/") && rt_slice_is(state_node_name(n), QUOTA_LIMITS))
		count_quota(counting, path);
	c->other_cversions += (uint32_t)node.stat.cversion !=
			      2 * (uint32_t)node.created - node.stat.children;
	c->large_counters += node.created > INT32_MAX;
	if (node.data.len > c->largest_data)
		c->largest_data = node.data.len;
	enum cost_limit limit = state_node_limit(counting->state, n, path);
	struct zk_over_limit *over = &c->over_limit[limit];
	if (limit != COST_WITHIN_LIMITS && over->nodes++ == 0)
		memcpy(over->path, path.p,
			path.len < sizeof over->path ? path.len : sizeof over->path - 1);
	count_schemes(c, state_node_acl(counting->state, n));
	count_closed_parent(counting, path, n);
	return 0;
}

static void count_session(void *arg, int64_t id, uint32_t generation, int32_t timeout_ms)
{
	const struct counting *counting = arg;
	uint8_t passwd[ZK_PASSWD_BYTES];
	zk_session_passwd(id, passwd);
	counting->census->sessions++;
	counting->census->portable_sessions +=
		state_has_session(counting->state, id, rt_slice_of(passwd, sizeof passwd));
}

void zk_count(const struct state *s, struct zk_census *ret)
{
	struct counting counting = { s, ret };
	struct state_counts counts;
	state_counts(s, &counts);
	*ret = (struct zk_census){ .has_policy = state_policy(s) != NULL,
		.has_keyspaces = keyspace_at(s, 0) != NULL,
		.keys = counts.keyspace_keys,
		.leases = counts.leases };
	(void)zk_walk(s, count_node, &counting);
	state_each_session(s, count_session, &counting);
}
