/* What readers see; and the walks over everything for tests and check builds. */
#include "daemon/core/state/keys/keyspace_hooks.h"
#include "daemon/core/state/state_int.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_mem.h"

#include <stdlib.h>

int64_t state_zxid(const struct state *s) { return s->zxid; }

uint64_t state_digest(const struct state *s) { return s->digest; }

const struct znode *state_find(const struct state *s, struct rt_slice path)
{
	uint32_t handle = tree_find(s, path);
	return handle != 0 ? tree_at(s, handle) : NULL;
}

/* Above a node that is there all are there, and below one that is missing none: so halves are tried. */
const struct znode *state_find_nearest(const struct state *s, struct rt_slice path)
{
	if (path.len == 0 || path.p[0] != '/')
		return NULL;
	const struct znode *found = tree_at(s, ROOT);
	/* paths that end up to the first are there; those that end at the second or behind it are not */
	uint32_t there = 1, missing = path.len + 1;
	while (missing - there > 1) {
		uint32_t middle = there + (missing - there) / 2;
		const uint8_t *slash = memchr(path.p + middle, '/', path.len - middle);
		uint32_t end = slash != NULL ? (uint32_t)(slash - path.p) : path.len;
		const struct znode *n = end < missing ? state_find(s, rt_slice_of(path.p, end))
						      : NULL;
		if (n != NULL) {
			found = n;
			there = end;
		} else {
			missing = middle;
		}
	}
	return found;
}

void state_node_stat(const struct state *s, const struct znode *n, struct base_stat *ret)
{
	state_stat_of(s, n, ret);
}

struct wire_stat state_marked_stat(const struct state *s, const struct znode *n)
{
	struct base_stat st;
	state_stat_of(s, n, &st);
	return state_mark_stat(&st, ttl_of(n));
}

struct wire_stat state_mark_stat(const struct base_stat *st, int64_t ttl_ms)
{
	struct wire_stat stat = state_wire_stat(st);
	if (ttl_ms != 0)
		stat.ephemeral_owner = (int64_t)(ttl_ms < 0 ? WIRE_OWNER_CONTAINER
							    : WIRE_OWNER_TTL + (uint64_t)ttl_ms);
	return stat;
}

struct rt_slice state_node_data(const struct znode *n) { return znode_data(n); }

struct rt_slice state_node_name(const struct znode *n) { return znode_name(n); }

uint32_t state_descendants(const struct znode *n)
{
	const struct kids *k = znode_kids(n);
	return k != NULL ? k->below : 0;
}

const struct znode *state_first_child(const struct state *s, const struct znode *n)
{
	const struct kids *k = znode_kids(n);
	return k != NULL && k->first != 0 ? tree_at(s, k->first) : NULL;
}

const struct znode *state_next_sibling(const struct state *s, const struct znode *n)
{
	return n->next != 0 ? tree_at(s, n->next) : NULL;
}

static struct state_place place_of(const struct state *s, uint32_t handle)
{
	return (struct state_place){ handle, handle != 0 ? tree_at(s, handle)->id : 0 };
}

struct state_place state_first_place(const struct state *s, const struct znode *n)
{
	const struct kids *k = znode_kids(n);
	return place_of(s, k != NULL ? k->first : 0);
}

struct state_place state_next_place(const struct state *s, const struct znode *child)
{
	return place_of(s, child->next);
}

const struct znode *state_child_at(const struct state *s, struct state_place place)
{
	ASSERT(place.handle != 0);
	const struct znode *n = tree_at(s, place.handle);
	return n->id == place.id ? n : NULL;
}

int64_t state_node_id(const struct znode *n) { return n->id; }

int64_t state_node_ttl_ms(const struct znode *n) { return ttl_of(n); }

void state_counts(const struct state *s, struct state_counts *ret)
{
	*ret = s->counts;
	ret->index_bytes = __atomic_load_n(&s->indexes->bytes, __ATOMIC_RELAXED);
}

static int by_id(const void *a, const void *b)
{
	int64_t x = (*(struct session *const *)a)->id, y = (*(struct session *const *)b)->id;
	return (x > y) - (x < y);
}

/* All sessions in order of id; the caller frees the array. */
static struct session **sessions_sorted(const struct state *s)
{
	struct session **all = rt_alloc((s->sessions.count + (size_t)1) * sizeof *all);
	uint32_t at = 0, n = 0;
	for (struct session *x = rt_set_each(&s->sessions, &at); x != NULL;
		x = rt_set_each(&s->sessions, &at))
		all[n++] = x;
	ASSERT(n == s->sessions.count);
	qsort(all, n, sizeof *all, by_id);
	return all;
}

void state_each_session(const struct state *s, state_session_fn *visit, void *arg)
{
	struct session **all = sessions_sorted(s);
	uint32_t count = s->sessions.count; /* visit may end the session that it is given */
	for (uint32_t i = 0; i < count; i++)
		visit(arg, all[i]->id, all[i]->generation, all[i]->timeout_ms);
	rt_free(all);
}

static struct state_session_info info_of(const struct state *s, const struct session *x)
{
	return (struct state_session_info){ x->id, x->timeout_ms, x->ephemeral_count,
		session_is_terminated(x), x->nonce >> 32 == STATE_CARRIER_NONCE >> 32,
		x->nonce >> 32 == STATE_HTTP_NONCE >> 32,
		logins_account(s, x), logins_have_old_password(s, x) };
}

bool state_session_info(const struct state *s, int64_t id, struct state_session_info *ret)
{
	const struct session *x = session_find(s, id);
	if (x != NULL)
		*ret = info_of(s, x);
	return x != NULL;
}

bool state_session_is_owned(const struct state *s, int64_t id, const struct access_caller *who)
{
	const struct session *x = who->is_named ? session_find(s, id) : NULL;
	return x != NULL && logins_are_owned_by(s, x, who);
}

void state_list_sessions(
	const struct state *s, int64_t from, state_session_info_fn *visit, void *arg)
{
	struct session **all = sessions_sorted(s);
	for (uint32_t i = 0; i < s->sessions.count; i++) {
		struct state_session_info info = info_of(s, all[i]);
		if (info.id >= from && !visit(arg, &info))
			break;
	}
	rt_free(all);
}

static void each_own(
	const struct state *s, const struct session *x, state_path_fn *visit, void *arg)
{
	struct rt_buf path;
	rt_buf_init(&path, SIZE_MAX);
	rt_list_each (&x->ephemerals, link, next) {
		const struct znode *n =
			tree_at(s, rt_list_entry(link, struct ephemeral, link)->node);
		size_t len = tree_path_len(s, n);
		rt_buf_clear(&path);
		tree_path(s, n, rt_buf_grow(&path, len), len);
		visit(arg, rt_slice_of(path.p, len));
	}
	rt_buf_done(&path);
}

void state_each_own(const struct state *s, int64_t session_id, state_path_fn *visit, void *arg)
{
	const struct session *x = session_find(s, session_id);
	if (x != NULL)
		each_own(s, x, visit, arg);
}

struct ephemeral_visit {
	state_ephemeral_fn *visit;
	void *arg;
	int64_t session_id;
};

static void visit_ephemeral(void *arg, struct rt_slice path)
{
	const struct ephemeral_visit *v = arg;
	v->visit(v->arg, v->session_id, &path);
}

void state_each_ephemeral(const struct state *s, state_ephemeral_fn *visit, void *arg)
{
	struct session **all = sessions_sorted(s);
	for (uint32_t i = 0; i < s->sessions.count; i++) {
		struct ephemeral_visit v = { visit, arg, all[i]->id };
		if (rt_list_empty(&all[i]->ephemerals))
			continue;
		visit(arg, all[i]->id, NULL);
		each_own(s, all[i], visit_ephemeral, &v);
	}
	rt_free(all);
}

static void check_node(const struct state *s, uint32_t handle, uint64_t *data_bytes)
{
	const struct znode *n = tree_at(s, handle);
	size_t len = tree_path_len(s, n);
	uint8_t *path = rt_alloc(len);
	tree_path(s, n, path, len);
	ASSERT(tree_find(s, rt_slice_of(path, len)) == handle); /* T2 */
	rt_free(path);
	*data_bytes += len + znode_block(n)->len;
	ASSERT(n->acl < s->acls.cap);
	ASSERT(s->acls.lists[n->acl] != NULL);
	ASSERT(znode_written(n).mzxid >= n->czxid);
	const struct kids *k = znode_kids(n);
	if (znode_is_ephemeral(n)) {
		ASSERT(n->u.owned->node == handle); /* T3 */
		ASSERT(n->u.owned->session == session_find(s, znode_owner(n)));
	} else if (k != NULL) {
		uint32_t children = 0, below = 0;
		uint64_t bytes = 0;
		for (uint32_t child = k->first; child != 0; child = tree_at(s, child)->next) {
			const struct znode *c = tree_at(s, child);
			ASSERT(c->parent == handle); /* T1 */
			children++;
			below += 1 + state_descendants(c);
			bytes += znode_block(c)->len;
			if (znode_kids(c) != NULL)
				bytes += znode_kids(c)->below_bytes;
		}
		ASSERT(children == k->count);
		ASSERT(below == k->below); /* T4 */
		ASSERT(bytes == k->below_bytes);
	}
}

void state_check(const struct state *s)
{
	uint64_t nodes = 0, ephemerals = 0, data_bytes = 0, owned = 0, shared_bytes = 0, directories = 0;
	for (uint32_t handle = ROOT; handle < s->next_unused; handle++) {
		const struct znode *n = tree_at(s, handle);
		if (n->id == 0)
			continue;
		nodes++;
		ephemerals += znode_is_ephemeral(n);
		directories += znode_kids(n) != NULL;
		shared_bytes += tree_shared_bytes(s, n, tree_path_len(s, n));
		check_node(s, handle, &data_bytes);
	}
	quota_check(s);
	indexes_check(s);
	keyspaces_check(s);
	ASSERT(nodes == s->counts.nodes);
	ASSERT(nodes == s->paths.count);
	ASSERT(ephemerals == s->counts.ephemerals);
	ASSERT(data_bytes == s->counts.data_bytes);
	ASSERT(shared_bytes == s->counts.shared_bytes && directories == s->counts.directories);
	uint32_t at = 0;
	for (struct session *x = rt_set_each(&s->sessions, &at); x != NULL;
		x = rt_set_each(&s->sessions, &at)) {
		uint64_t path_bytes = 0;
		owned += x->ephemeral_count;
		rt_list_each (&x->ephemerals, link, next)
			path_bytes += tree_path_len(
				s, tree_at(s, rt_list_entry(link, struct ephemeral, link)->node));
		ASSERT(path_bytes == x->ephemeral_bytes);
	}
	ASSERT(owned == ephemerals);
	ASSERT(s->counts.sessions == s->sessions.count);
	ledgers_check(s);
}

struct named_node {
	uint8_t *path;
	size_t len;
	const struct znode *node;
};

static int by_path(const void *a, const void *b)
{
	const struct named_node *x = a, *y = b;
	size_t n = x->len < y->len ? x->len : y->len;
	int c = memcmp(x->path, y->path, n);
	return c != 0 ? c : (x->len > y->len) - (x->len < y->len);
}

static void dump_node(const struct state *s, const struct named_node *x, struct rt_buf *out)
{
	const struct znode *n = x->node;
	struct base_stat st;
	state_stat_of(s, n, &st);
	rt_buf_quoted(out, rt_slice_of(x->path, x->len));
	rt_buf_fmt(out,
		" id=%lld c=%lld m=%lld p=%lld ct=%lld mt=%lld v=%d cv=%d av=%d owner=%llx children=%u",
		(long long)n->id, (long long)st.czxid, (long long)st.mzxid, (long long)st.pzxid,
		(long long)st.ctime_ms, (long long)st.mtime_ms, st.version, st.cversion,
		st.aversion, (unsigned long long)st.owner, st.children);
	rt_buf_fmt(out, " created=%lld", (long long)znode_created(n));
	if (znode_is_key(n)) {
		struct keys_pair pair = keyspace_pair(znode_block(n));
		pair.value.len = 0;
		rt_buf_str(out, " pair=");
		keys_pair_dump(out, &pair);
	}
	if (ttl_of(n) != 0)
		rt_buf_fmt(out, " ttl=%lld", (long long)ttl_of(n));
	rt_buf_str(out, " data=");
	rt_buf_quoted(out, znode_data(n));
	struct rt_vec acl = state_node_acl(s, n);
	struct rt_reader r = rt_reader_of_vec(acl);
	struct wire_acl a;
	while (rt_left(&r) > 0 && wire_acl_decode(&r, &a) == 0) {
		rt_buf_fmt(out, " acl=%d:", a.perms);
		rt_buf_quoted(out, a.id.scheme);
		rt_buf_quoted(out, a.id.id);
	}
	rt_buf_char(out, '\n');
}

void state_dump(const struct state *s, struct rt_buf *out)
{
	struct named_node *all = rt_alloc((s->counts.nodes + 1) * sizeof *all);
	size_t count = 0;
	for (uint32_t handle = ROOT; handle < s->next_unused; handle++) {
		const struct znode *n = tree_at(s, handle);
		if (n->id == 0)
			continue;
		size_t len = tree_path_len(s, n);
		all[count] = (struct named_node){ rt_alloc(len), len, n };
		tree_path(s, n, all[count++].path, len);
	}
	qsort(all, count, sizeof *all, by_path);
	rt_buf_fmt(out, "zxid %lld\n", (long long)s->zxid);
	for (size_t i = 0; i < count; i++) {
		dump_node(s, &all[i], out);
		rt_free(all[i].path);
	}
	rt_free(all);
	struct session **sessions = sessions_sorted(s);
	for (uint32_t i = 0; i < s->sessions.count; i++) {
		rt_buf_fmt(out, "session %llx generation=%u timeout=%d number=%llu ephemerals=%u\n",
			(unsigned long long)sessions[i]->id, sessions[i]->generation,
			sessions[i]->timeout_ms, (unsigned long long)sessions[i]->number,
			sessions[i]->ephemeral_count);
		if (sessions[i]->ledger != NULL)
			ledger_dump(sessions[i]->ledger, out);
	}
	rt_free(sessions);
	ledgers_dump_ended(s, out);
	if (s->members != NULL) {
		rt_buf_fmt(out, "members of %lld ", (long long)s->members_zxid);
		rt_buf_quoted(out, rt_blob_slice(s->members));
		rt_buf_char(out, '\n');
	}
}
