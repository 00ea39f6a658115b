/* Questions to a member's history, and the model's verdict on its answers. The model also plays the shard, which sends
 * the live nodes along.
 *
 * P1  what it says of the tree at a zxid or a time is true, but for what its marks call unknown
 * P2  it refuses, or calls something unknown, only if what has happened to it explains that */
#include <stdio.h>
#include <stdlib.h>

#include "schema/errors_gen.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/inproc_int.h"
#include "tests/lib/c/make.h"
#include "tests/sim/sim_recorder.h"

#define SAME_CLOCK_MS 1000 /* entries that are closer leave no doubt about the times between them */
#define PAGES_MAX 100000

struct question {
	struct sim_server *server;
	struct history *history;
	const struct past_excuses *excuses;
	const struct mtree *tree;
	int64_t live_zxid;
	int64_t true_zxid; /* whose tree the answer has to show */
	int64_t time_ms;   /* -1 if it is about a zxid */
	struct wire_history_nodes_request request;
	struct rt_buf listed; /* of wire_history_node */
};

static _Noreturn void wrong(const struct question *q, struct rt_slice path, const char *what)
{
	sim_fail(q->server->sim,
		"server %u's history, asked at zxid %lld about zxid %lld (time %lld, zxid %lld) and "
		"scope %d of %.*s: %.*s %s",
		q->server->id, (long long)q->live_zxid, (long long)q->true_zxid,
		(long long)q->time_ms, (long long)q->request.zxid, q->request.scope,
		(int)q->request.path.len, (const char *)q->request.path.p, (int)path.len,
		(const char *)path.p, what);
}

/* Returns the query with its answer. */
static struct history_query *ask(
	const struct question *q, int32_t op, struct rt_buf *request, struct rt_slice live)
{
	const struct inproc *p = q->server->p;
	struct history_query *query = history_query_new(op, make_slice(request), q->live_zxid);
	rt_buf_done(request);
	rt_buf_slice(&query->live, live);
	history_submit(q->history, query);
	if (history_serve(q->history, p->now_ms, p->wall_ms) != query)
		wrong(q, q->request.path, "gets no answer");
	return query;
}

/* ---- the model's nodes ---- */

static bool is_within(struct rt_slice path, struct rt_slice top)
{
	return top.len == 1 || (path.len >= top.len && memcmp(path.p, top.p, top.len) == 0 &&
				       (path.len == top.len || path.p[top.len] == '/'));
}

static bool is_modelled(struct rt_slice path)
{
	return !is_within(path, rt_slice_str("/zookeeper")) &&
	       !is_within(path, rt_slice_str(SIM_KEYS_ROOT));
}

static bool is_asked_for(const struct question *q, struct rt_slice path)
{
	struct rt_slice top = q->request.path;
	if (!is_modelled(path) || !is_within(path, top))
		return false;
	return path.len == top.len || q->request.scope == WIRE_HISTORY_SCOPE_SUBTREE ||
	       (q->request.scope == WIRE_HISTORY_SCOPE_CHILDREN &&
		       path_parent(path).len == top.len);
}

static int by_path(const void *a, const void *b)
{
	return history_path_compare(*(const struct rt_slice *)a, *(const struct rt_slice *)b);
}

/* The paths in the scope at that zxid, depth first. The array ends with an empty one, and is for rt_free. */
static struct rt_slice *paths_at(const struct question *q, int64_t zxid)
{
	struct rt_slice *paths = NULL;
	size_t count = 0;
	uint32_t at = 0;
	for (const struct mtree_path *p; (p = rt_set_each(&q->tree->paths, &at)) != NULL;) {
		if (!is_asked_for(q, p->name) || mtree_get(q->tree, p->name, zxid) == NULL)
			continue;
		paths = rt_array_grow(paths, count, sizeof *paths);
		paths[count++] = p->name;
	}
	paths = rt_array_grow(paths, count, sizeof *paths);
	paths[count] = (struct rt_slice){ 0 };
	qsort(paths, count, sizeof *paths, by_path);
	return paths;
}

static struct wire_history_version version_of(const struct mtree_state *n)
{
	return (struct wire_history_version){ true, n->data, make_open_acl(), n->stat,
		n->container ? -1 : n->ttl_ms };
}

static void add_live_nodes(const struct question *q, struct rt_buf *out)
{
	struct rt_slice *paths = paths_at(q, q->live_zxid);
	for (const struct rt_slice *path = paths; path->len > 0; path++) {
		const struct mtree_state *n = mtree_get(q->tree, *path, q->live_zxid);
		if (n->stat.czxid <= q->request.zxid)
			MAKE(out, wire_history_node, { *path, 0, version_of(n) });
	}
	rt_free(paths);
}

/* ---- the tree at a zxid ---- */

static bool may_be_unknown(const struct question *q)
{
	return q->excuses->is_bounded || q->request.zxid <= q->excuses->blurred_zxid;
}

static bool stats_equal(const struct wire_stat *a, const struct wire_stat *b)
{
	uint8_t x[WIRE_STAT_BYTES], y[WIRE_STAT_BYTES];
	wire_stat_store(x, a);
	wire_stat_store(y, b);
	return memcmp(x, y, sizeof x) == 0;
}

static void check_node(
	const struct question *q, const struct wire_history_node *told, bool has_data)
{
	if (told->marks != 0 && !may_be_unknown(q)) /* P2 */
		wrong(q, told->path, "is marked as unknown without a reason");
	q->server->sim->check.past_unknown += told->marks != 0;
	if ((told->marks & WIRE_HISTORY_MARK_UNKNOWN_SUBTREE) != 0)
		return;
	const struct mtree_state *n = mtree_get(q->tree, told->path, q->true_zxid);
	if (n == NULL || !is_asked_for(q, told->path))
		wrong(q, told->path, "is listed, but was not there");
	struct wire_history_version due = version_of(n);
	const struct wire_history_version *v = &told->version;
	if ((told->marks & WIRE_HISTORY_MARK_UNKNOWN) != 0) {
		due.data = (struct rt_slice){ 0 };
		due.stat.mzxid = due.stat.mtime = due.stat.version = due.stat.data_length = 0;
	}
	if ((told->marks & WIRE_HISTORY_MARK_UNKNOWN_CHILDREN) != 0) {
		due.stat.pzxid = v->stat.pzxid;
		due.stat.cversion = v->stat.cversion;
		due.stat.num_children = v->stat.num_children;
	}
	if (has_data && !rt_slice_eq(v->data, due.data))
		wrong(q, told->path, "has other data than it had");
	if (!stats_equal(&v->stat, &due.stat) || v->ttl_ms != due.ttl_ms)
		wrong(q, told->path, "has another Stat or type than it had");
}

static bool find_listed(const struct question *q, struct rt_slice path, uint8_t *ret_marks)
{
	struct rt_reader r = rt_reader_of(q->listed.p, q->listed.len);
	for (struct wire_history_node n;
		rt_left(&r) > 0 && wire_history_node_decode(&r, &n) == 0;) {
		if (rt_slice_eq(n.path, path)) {
			*ret_marks = n.marks;
			return true;
		}
	}
	return false;
}

static void check_complete(const struct question *q)
{
	struct rt_slice *paths = paths_at(q, q->true_zxid);
	for (const struct rt_slice *path = paths; path->len > 0; path++) {
		uint8_t marks = 0;
		struct rt_slice up = *path;
		while (up.len > 0 && !find_listed(q, up, &marks))
			up = path_parent(up);
		/* Between a time and its zxid, a child that is not listed may have got children. */
		bool is_child = up.len == path_parent(*path).len || q->time_ms >= 0;
		if (up.len != path->len && (marks & WIRE_HISTORY_MARK_UNKNOWN_SUBTREE) == 0 &&
			((marks & WIRE_HISTORY_MARK_UNKNOWN_CHILDREN) == 0 || !is_child))
			wrong(q, *path, "was there, but is not listed");
	}
	rt_free(paths);
}

static void check_page(struct question *q, const struct wire_history_nodes_response *page)
{
	struct history_cursor cursor = history_cursor_decode(q->request.cursor);
	struct rt_reader r = rt_reader_of_vec(page->nodes);
	for (struct wire_history_node n; rt_left(&r) > 0 && wire_history_node_decode(&r, &n) == 0;)
		if (is_modelled(n.path))
			check_node(q, &n, history_cursor_precedes(cursor, n.path));
	rt_buf_put(&q->listed, page->nodes.p, page->nodes.bytes);
}

static int32_t read_pages(struct question *q)
{
	struct rt_buf live, cursor;
	rt_buf_init(&live, SIZE_MAX);
	rt_buf_init(&cursor, SIZE_MAX);
	add_live_nodes(q, &live);
	int32_t err = ZK_OK;
	for (int pages = 0; err == ZK_OK && (pages == 0 || cursor.len > 0); pages++) {
		if (pages == PAGES_MAX)
			wrong(q, q->request.path, "has no last page");
		struct rt_buf request;
		rt_buf_init(&request, SIZE_MAX);
		q->request.cursor = rt_buf_view(&cursor);
		MAKE(&request, wire_history_nodes_request, q->request);
		struct history_query *query =
			ask(q, WIRE_OP_PANDO_HISTORY_NODES, &request, rt_buf_view(&live));
		struct rt_reader r = rt_reader_of(query->answer.p, query->answer.len);
		struct wire_history_nodes_response page;
		if ((err = query->err) == ZK_OK) {
			if (wire_history_nodes_response_decode(&r, &page) != 0)
				wrong(q, q->request.path, "gets a malformed answer");
			check_page(q, &page);
			rt_buf_clear(&cursor);
			rt_buf_slice(&cursor, page.cursor);
		}
		history_query_free(query);
	}
	rt_buf_done(&live);
	rt_buf_done(&cursor);
	return err;
}

static void check_tree(struct question *q)
{
	struct sim_check *k = &q->server->sim->check;
	int32_t err = read_pages(q);
	if (err == ZK_OK || err == ZK_NO_NODE) {
		check_complete(q);
		k->past_trees++;
		k->past_times += q->time_ms >= 0;
		return;
	}
	bool is_lost = q->request.zxid < q->excuses->lost_zxid;
	if (!(err == ZK_HISTORY_GAP && (is_lost || may_be_unknown(q))) &&
		!(err == ZK_HISTORY_PRUNED && (is_lost || q->excuses->is_bounded))) { /* P2 */
		char what[64];
		(void)snprintf(what, sizeof what, "is refused with code %d without a reason", err);
		wrong(q, q->request.path, what);
	}
	k->past_refused++;
}

/* ---- the zxid of a time ---- */

static int64_t time_of(const struct question *q, int64_t zxid)
{
	return q->server->sim->check.entries[zxid].time_ms;
}

/* Whether a leader's clock has also shown the time before or after the state in question. */
static bool is_ambiguous(const struct question *q)
{
	for (int64_t zxid = 1; zxid <= q->server->sim->check.model.zxid; zxid++)
		if ((time_of(q, zxid) > q->time_ms) != (zxid > q->true_zxid))
			return true;
	return false;
}

/* Before the first clock step, a snapshot or state file has a server's time, which may be later than its entry's. */
static bool is_stamped_late(const struct question *q, int64_t zxid, int64_t time_ms)
{
	int64_t first_step = q->server->sim->check.model.first_step;
	return time_ms > q->time_ms && (first_step == 0 || zxid < first_step);
}

/* After it, Raft's own entries do not advance that time, so a history cannot place what lies up to the next entry. */
static bool is_stamped_early(const struct question *q, int64_t zxid, int64_t time_ms)
{
	return zxid > 0 && zxid <= q->live_zxid && time_ms < time_of(q, zxid) &&
	       time_ms <= q->time_ms && q->true_zxid <= zxid;
}

static bool is_misdated(const struct question *q, int64_t zxid, int64_t time_ms)
{
	return is_stamped_late(q, zxid, time_ms) || is_stamped_early(q, zxid, time_ms);
}

/* Whether the history, or the part of it after a gap, begins with such a state. */
static bool begins_misdated(
	const struct question *q, const struct wire_history_status_response *status)
{
	struct rt_reader r = rt_reader_of_vec(status->gaps);
	for (struct wire_history_gap gap;
		rt_left(&r) > 0 && wire_history_gap_decode(&r, &gap) == 0;)
		if (is_misdated(q, gap.last_zxid, gap.last_time_ms))
			return true;
	return is_misdated(q, status->oldest_zxid, status->oldest_time_ms);
}

/* Draws a time at which the tree was as at true_zxid, and has the history resolve it. False if the question ends
 * here. */
static bool resolve_time(struct question *q, struct rt_rand *rand)
{
	struct history_stats stats = history_stats(q->history);
	/* Of a time in what it has lost, a history cannot know that a clock has shown it. */
	if (q->true_zxid >= q->live_zxid || q->true_zxid < q->excuses->lost_zxid ||
		q->true_zxid < (int64_t)stats.oldest_zxid)
		return true;
	int64_t from_ms = time_of(q, q->true_zxid);
	int64_t span_ms = time_of(q, q->true_zxid + 1) - from_ms;
	if (span_ms <= 0 || span_ms >= SAME_CLOCK_MS)
		return true;
	q->time_ms = from_ms + sim_draw(rand, span_ms);
	struct rt_buf request;
	rt_buf_init(&request, SIZE_MAX);
	MAKE(&request, wire_history_status_request, { q->time_ms });
	struct history_query *query =
		ask(q, WIRE_OP_PANDO_HISTORY_STATUS, &request, rt_slice_str(""));
	struct rt_reader r = rt_reader_of(query->answer.p, query->answer.len);
	struct wire_history_status_response status;
	int32_t err = query->err;
	if (wire_history_status_response_decode(&r, &status) != 0)
		wrong(q, q->request.path, "gets a malformed status");
	q->request.zxid = status.zxid_at;
	if (err != ZK_OK && !begins_misdated(q, &status) && !is_ambiguous(q)) /* P2 */
		wrong(q, q->request.path, "is refused for a time that only one clock has shown");
	history_query_free(query);
	q->server->sim->check.past_refused += err != ZK_OK;

	/* A history that begins with a late stamp has lost the times before it too. A clock that was set back can
	 * claim one of them, and must be believed: it may as well have corrected a clock that was ahead. */
	bool is_lost = q->true_zxid == status.oldest_zxid &&
		       is_stamped_late(q, status.oldest_zxid, status.oldest_time_ms);
	return err == ZK_OK && !(is_lost && is_ambiguous(q));
}

void past_check(struct sim_server *s, struct history *h, const struct past_excuses *excuses,
	struct rt_rand *rand)
{
	const struct mtree *tree = &s->sim->check.model.tree;
	struct question q = { .server = s,
		.history = h,
		.excuses = excuses,
		.tree = tree,
		.live_zxid = (int64_t)node_applied_index(s->p->node),
		.time_ms = -1,
		.request = { .flags = WIRE_HISTORY_FLAG_DATA, .path = rt_slice_str("/") } };
	int64_t reach = INT64_C(16) << 2 * sim_draw(rand, 6);
	q.true_zxid = q.live_zxid - sim_draw(rand, reach < q.live_zxid ? reach : q.live_zxid + 1);
	q.request.zxid = q.true_zxid;
	q.request.scope = WIRE_HISTORY_SCOPE_SUBTREE;
	/* The path of a recent change, so that it often comes or goes near the zxid. */
	size_t back = (size_t)sim_draw(rand, 2 * reach) % tree->change_count;
	struct rt_slice path = tree->changes[tree->change_count - 1 - back].path->name;
	if (sim_draw(rand, 2) == 0 && is_modelled(path)) {
		q.request.path = path;
		q.request.scope = (uint8_t)sim_draw(rand, 3);
	}
	q.request.flags |= sim_draw(rand, 4) > 0 ? WIRE_HISTORY_FLAG_PARTIAL : 0;
	q.request.limit = sim_draw(rand, 4) == 0 ? 7 : 0;
	rt_buf_init(&q.listed, SIZE_MAX);
	if (sim_draw(rand, 2) == 0 || resolve_time(&q, rand))
		check_tree(&q);
	rt_buf_done(&q.listed);
}
