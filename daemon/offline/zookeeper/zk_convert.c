/* Between ZooKeeper's terms and pando's. */
#include "daemon/offline/zookeeper/zk_int.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define QUOTED_PATH_BYTES 120u
_Static_assert(4 * QUOTED_PATH_BYTES + sizeof "\"\"..." <= sizeof(struct zk_quoted), "all escaped");

/* java.util.Random, whose algorithm its specification fixes. */
#define RANDOM_MULTIPLIER UINT64_C(0x5deece66d)
#define RANDOM_INCREMENT 11u
#define RANDOM_MASK ((UINT64_C(1) << 48) - 1)

struct pair {
	int64_t id;
	int64_t value;
};

void zk_map_init(struct zk_map *m, uint64_t seed)
{
	rt_set_init(&m->set);
	m->seed = seed;
}

void zk_map_done(struct zk_map *m)
{
	uint32_t at = 0;
	for (void *p = rt_set_each(&m->set, &at); p != NULL; p = rt_set_each(&m->set, &at))
		rt_free(p);
	rt_set_done(&m->set);
}

static uint32_t hash_of(const struct zk_map *m, int64_t id)
{
	return (uint32_t)rt_hash_u64((uint64_t)id, m->seed);
}

void zk_map_put(struct zk_map *m, int64_t id, int64_t value)
{
	struct pair *p = rt_alloc(sizeof *p);
	*p = (struct pair){ id, value };
	rt_set_add(&m->set, hash_of(m, id), p);
}

bool zk_map_get(const struct zk_map *m, int64_t id, int64_t *ret_value)
{
	uint32_t hash = hash_of(m, id), at = 0;
	const struct pair *p = rt_set_first(&m->set, hash, &at);
	while (p != NULL && p->id != id)
		p = rt_set_next(&m->set, hash, &at);
	if (p != NULL)
		*ret_value = p->value;
	return p != NULL;
}

bool zk_map_each(const struct zk_map *m, uint32_t *at, int64_t *ret_value)
{
	const struct pair *p = rt_set_each(&m->set, at);
	if (p != NULL)
		*ret_value = p->value;
	return p != NULL;
}

void zk_session_passwd(int64_t id, uint8_t ret[ZK_PASSWD_BYTES])
{
	uint64_t seed = ((uint64_t)id ^ ZOOKEEPER_PASSWORD_SEED ^ RANDOM_MULTIPLIER) & RANDOM_MASK;
	for (uint32_t i = 0; i < ZK_PASSWD_BYTES; i++) {
		/* nextBytes takes the top 32 bits of each step, lowest byte first */
		if (i % 4 == 0)
			seed = (seed * RANDOM_MULTIPLIER + RANDOM_INCREMENT) & RANDOM_MASK;
		ret[i] = (uint8_t)(seed >> (16 + 8 * (i % 4)));
	}
}

bool zk_path_usable(struct rt_slice path)
{
	if (path.len == 0 || path.p[0] != '/')
		return false;
	for (uint32_t i = 1; i < path.len; i++)
		if (path.p[i] == '\0' || (path.p[i] == '/' && path.p[i - 1] == '/'))
			return false;
	return path.len == 1 || path.p[path.len - 1] != '/';
}

struct zk_quoted zk_quote(struct rt_slice path)
{
	struct zk_quoted q = { { 0 } };
	struct rt_buf b = {
		.p = (uint8_t *)q.text, .cap = sizeof q.text - 1, .max = sizeof q.text - 1
	};
	bool cut = path.len > QUOTED_PATH_BYTES;
	rt_buf_quoted(&b, cut ? rt_slice_of(path.p, QUOTED_PATH_BYTES) : path);
	rt_buf_str(&b, cut ? "..." : "");
	return q;
}

struct zookeeper_stat zk_stat_of(const struct state_node *node)
{
	const struct base_stat *st = &node->stat;
	uint64_t owner = (uint64_t)st->owner;
	if (node->ttl_ms == STATE_TTL_CONTAINER)
		owner = ZOOKEEPER_OWNER_CONTAINER;
	else if (node->ttl_ms != 0)
		owner = ZOOKEEPER_OWNER_TTL | (uint64_t)node->ttl_ms;
	return (struct zookeeper_stat){ .czxid = st->czxid,
		.mzxid = st->mzxid,
		.ctime = st->ctime_ms,
		.mtime = st->mtime_ms,
		.version = st->version,
		.cversion = (int32_t)(uint32_t)node->created,
		.aversion = st->aversion,
		.ephemeral_owner = (int64_t)owner,
		.pzxid = st->pzxid };
}

uint32_t zk_acl(struct state *s, struct rt_vec entries)
{
	if (entries.count > 0)
		return state_import_acl(s, entries);
	/* ZooKeeper lets everybody pass a null or empty ACL. */
	uint8_t bytes[32];
	struct rt_writer w = rt_writer_of(bytes, sizeof bytes);
	zookeeper_acl_encode(
		&w, &(struct zookeeper_acl){ .perms = WIRE_PERM_READ | WIRE_PERM_WRITE |
						      WIRE_PERM_CREATE | WIRE_PERM_DELETE |
						      WIRE_PERM_ADMIN,
			    .scheme = rt_slice_str("world"),
			    .id = rt_slice_str("anyone") });
	ASSERT(!w.full);
	return state_import_acl(s, (struct rt_vec){ bytes, (uint32_t)(w.p - bytes), 1 });
}

int zk_add_session(struct zk_loader *l, const struct zk_stream *z, int64_t id, int32_t timeout_ms)
{
	uint8_t passwd[ZK_PASSWD_BYTES];
	if (id == 0 || timeout_ms <= 0)
		return zk_stream_corrupt(z, "invalid session 0x%llx with a timeout of %d ms",
			(unsigned long long)id, timeout_ms);
	zk_session_passwd(id, passwd);
	state_import_session(l->state, id, timeout_ms, passwd);
	/* pando's own ids are never negative */
	if (id > 0 && (id & STATE_SESSION_INDEX_MASK) > l->session_floor)
		l->session_floor = id & STATE_SESSION_INDEX_MASK;
	return 0;
}
