/* The history's answers against a model that keeps a copy of the whole tree at every zxid. Work and memory are so
 * scarce that queries take many requests, with writes, restarts and pruning between them.
 *
 * Half of the runs also have floods, a queue that overflows and a file that is thinned. There an answer may say that
 * it does not know, but all that it does say has to be true. */
#include <stdio.h>
#include <stdlib.h>

#include "schema/runtime/rt_rand.h"
#include "tests/lib/c/history_rig.h"
#include "tests/unit/unit.h"

#define ENTRIES 2500
#define PATH_BYTES 64

struct known_change {
	int64_t zxid, session_id, owner;
	uint8_t kind;
	char path[PATH_BYTES];
};

static struct rig rig;
static struct rt_rand rnd;
static struct rt_buf trees[2 * ENTRIES]; /* by zxid: wire_history_node, depth first */
static struct rt_buf changes;            /* of struct known_change */
static struct make_list other_acl;
static uint32_t checked_trees, checked_lists, empty_pages, marked_nodes, met_gaps;
static int64_t times_ms[2 * ENTRIES]; /* by zxid */
static bool is_lossy;

static uint32_t below(uint32_t n) { return (uint32_t)rt_rand_below(&rnd, n); }

/* In the order of a walk: "a-" sorts between "a" and "a/a" as plain bytes. */
static const char *const names[] = { "a", "a-", "b" };

/* Mostly shallow, but also deeper than the index goes. */
static const char *any_path(void)
{
	static char path[PATH_BYTES];
	bool deep = below(6) == 0;
	size_t len = 0;
	for (uint32_t depth = 1 + below(deep ? 11 : 3); depth > 0; depth--)
		len += (size_t)sprintf(path + len, "/%s", deep ? "b" : names[below(3)]);
	return path;
}

static struct rt_slice any_data(void)
{
	static uint8_t bytes[5000]; /* enough for the queue not to copy it */
	uint32_t len = below(3) == 0 ? below(below(8) == 0 ? sizeof bytes : 2000) : below(3);
	for (uint32_t i = 0; i < len; i++)
		bytes[i] = (uint8_t)below(256);
	return len == 1 ? (struct rt_slice){ 0 } : rt_slice_of(bytes, len);
}

/* ---- the model ---- */

static void copy_tree(char *path, size_t len, struct rt_buf *out)
{
	struct rt_slice name = len > 0 ? rt_slice_of(path, len) : rt_slice_str("/");
	const struct znode *n = state_find(rig.state, name);
	struct base_stat stat;
	if (n == NULL)
		return;
	state_node_stat(rig.state, n, &stat);
	MAKE(out, wire_history_node,
		{ name, 0,
			{ true, state_node_data(n), state_node_acl(rig.state, n),
				state_wire_stat(&stat), state_node_ttl_ms(n) } });
	for (size_t i = 0; i < 3; i++)
		copy_tree(path, len + (size_t)sprintf(path + len, "/%s", names[i]), out);
}

static void remember(void)
{
	char path[PATH_BYTES];
	ck_assert_int_lt(rig_zxid(&rig), 2 * ENTRIES);
	times_ms[rig_zxid(&rig)] = rig.wall_ms;
	rt_buf_init(&trees[rig_zxid(&rig)], SIZE_MAX);
	copy_tree(path, 0, &trees[rig_zxid(&rig)]);
	for (uint32_t i = 0; i < rig.batch.change_count; i++) {
		const struct change *ch = &rig.batch.changes[i];
		struct known_change k = { .zxid = ch->zxid, .session_id = rig.session_id };
		if (ch->kind <= CHANGE_ACL) {
			k.kind = (uint8_t)ch->kind;
			k.owner = ch->node.stat.owner;
			memcpy(k.path, ch->node.path.p, ch->node.path.len);
		} else if (ch->kind == CHANGE_SESSION_OPENED || ch->kind == CHANGE_SESSION_CLOSED) {
			k.kind = ch->kind == CHANGE_SESSION_OPENED
					 ? WIRE_HISTORY_KIND_SESSION_OPENED
					 : WIRE_HISTORY_KIND_SESSION_ENDED;
		}
		if (k.kind != 0)
			rt_buf_put(&changes, &k, sizeof k);
	}
}

static bool in_scope(uint8_t scope, const char *top, struct rt_slice path)
{
	size_t len = strcmp(top, "/") == 0 ? 0 : strlen(top);
	if (rt_slice_is(path, top))
		return true;
	if (scope == WIRE_HISTORY_SCOPE_NODE || path.len <= len || memcmp(path.p, top, len) != 0 ||
		path.p[len] != '/')
		return false;
	return scope == WIRE_HISTORY_SCOPE_SUBTREE ||
	       memchr(path.p + len + 1, '/', path.len - len - 1) == NULL;
}

/* ---- writes ---- */

static void write_multi(void)
{
	struct rt_buf b;
	rt_buf_init(&b, SIZE_MAX);
	const char *path = any_path();
	bool exists = state_find(rig.state, rt_slice_str(path)) != NULL;
	for (uint32_t ops = 2 + below(40); ops > 0; ops--) {
		int32_t op = !exists    ? WIRE_OP_CREATE
			     : below(8) ? WIRE_OP_SET_DATA
					: WIRE_OP_DELETE;
		MAKE(&b, wire_multi_header, { op, false, -1 });
		if (op == WIRE_OP_CREATE)
			MAKE(&b, wire_create_request,
				{ rt_slice_str(path), any_data(), make_open_acl(), 0 });
		else if (op == WIRE_OP_SET_DATA)
			MAKE(&b, wire_set_data_request, { rt_slice_str(path), any_data(), -1 });
		else
			MAKE(&b, wire_delete_request, { rt_slice_str(path), -1 });
		exists = op != WIRE_OP_DELETE;
	}
	MAKE(&b, wire_multi_header, { -1, true, -1 });
	rig_write(&rig, WIRE_OP_MULTI, make_slice(&b));
	rt_buf_done(&b);
}

static void write_any(void)
{
	static const int32_t modes[] = { 0, 0, 0, 0, WIRE_CREATE_MODE_EPHEMERAL,
		WIRE_CREATE_MODE_CONTAINER };
	uint32_t what = below(100);
	struct rt_vec acl = below(2) ? make_open_acl() : make_vec(&other_acl);
	if (what < 35) {
		int32_t mode = modes[below(6)];
		struct rt_slice data = any_data();
		rig_create(&rig, any_path(), data, acl, mode);
	} else if (what < 55) {
		rig_delete(&rig, any_path());
	} else if (what < 80) {
		struct rt_slice data = any_data();
		rig_set(&rig, any_path(), data);
	} else if (what < 88) {
		rig_set_acl(&rig, any_path(), acl);
	} else if (what < 97) {
		write_multi();
	} else {
		rig_write(&rig, WIRE_OP_CLOSE_SESSION, rt_slice_str(""));
		remember();
		rig_open_session(&rig);
	}
	remember();
}

/* ---- checks ---- */

static int64_t oldest_zxid(void)
{
	struct wire_history_status_response status;
	ck_assert_int_eq(rig_status(&rig, -1, &status), ZK_OK);
	ck_assert_msg(status.gaps.count == 0, "a gap: %s", history_next_notice(rig.history));
	return status.oldest_zxid;
}

/* Appends the nodes that are in the scope, but for those of /zookeeper. */
static void select_nodes(struct rt_slice nodes, uint8_t scope, const char *top, struct rt_buf *out)
{
	struct rt_reader r = rt_reader_of(nodes.p, nodes.len);
	for (struct wire_history_node n;
		rt_left(&r) > 0 && wire_history_node_decode(&r, &n) == 0;) {
		if (!in_scope(scope, top, n.path) || (n.path.len > 1 && n.path.p[1] == 'z') ||
			(n.marks & WIRE_HISTORY_MARK_UNKNOWN_SUBTREE) != 0)
			continue;
		wire_history_node_dump(out, &n);
		rt_buf_char(out, '\n');
	}
}

static bool find_node(struct rt_slice nodes, struct rt_slice path, struct wire_history_node *ret)
{
	struct rt_reader r = rt_reader_of(nodes.p, nodes.len);
	while (rt_left(&r) > 0 && wire_history_node_decode(&r, ret) == 0)
		if (rt_slice_eq(ret->path, path))
			return true;
	return false;
}

/* Appends the model's nodes, with what the marks of the listed ones allow to be missing or different taken from
 * those. */
static void excuse(struct rt_slice model, struct rt_slice listed, struct rt_buf *out)
{
	struct rt_reader r = rt_reader_of(model.p, model.len);
	struct wire_history_node n, told;
	while (rt_left(&r) > 0 && wire_history_node_decode(&r, &n) == 0) {
		bool is_listed = find_node(listed, n.path, &told);
		struct rt_slice up = n.path;
		while (!is_listed && up.len > 0 && !find_node(listed, up, &told))
			up = path_parent(up);
		uint8_t marks = up.len > 0 ? told.marks : 0;
		bool may_lack = (marks & WIRE_HISTORY_MARK_UNKNOWN_CHILDREN) != 0 &&
				up.len == path_parent(n.path).len;
		if ((marks & WIRE_HISTORY_MARK_UNKNOWN_SUBTREE) != 0 || (!is_listed && may_lack))
			continue;
		struct wire_stat *s = &n.version.stat;
		if (is_listed && (marks & WIRE_HISTORY_MARK_UNKNOWN) != 0) {
			n.version.data = (struct rt_slice){ 0 };
			s->mzxid = s->mtime = s->version = s->data_length = 0;
		}
		if (is_listed && (marks & WIRE_HISTORY_MARK_UNKNOWN_CHILDREN) != 0) {
			s->pzxid = told.version.stat.pzxid;
			s->cversion = told.version.stat.cversion;
			s->num_children = told.version.stat.num_children;
		}
		n.marks = is_listed ? marks : 0;
		marked_nodes += n.marks != 0;
		MAKE(out, wire_history_node, n);
	}
}

static void check_tree(int64_t reach)
{
	char top[PATH_BYTES];
	struct rt_buf want, got, cursor, listed, excused;
	rt_buf_init(&listed, SIZE_MAX);
	rt_buf_init(&excused, SIZE_MAX);
	rt_buf_init(&want, SIZE_MAX);
	rt_buf_init(&got, SIZE_MAX);
	rt_buf_init(&cursor, SIZE_MAX);
	(void)snprintf(top, sizeof top, "%s", below(3) == 0 ? "/" : any_path());
	reach = rig_zxid(&rig) < reach ? rig_zxid(&rig) : reach;
	struct wire_history_nodes_request q = { .scope = (uint8_t)below(3),
		.flags = WIRE_HISTORY_FLAG_DATA | WIRE_HISTORY_FLAG_ACL,
		.path = rt_slice_str(top),
		.zxid = rig_zxid(&rig) - below((uint32_t)reach),
		.limit = (int32_t)below(6) };
	q.flags |= below(3) > 0 ? WIRE_HISTORY_FLAG_PARTIAL : 0;
	struct rt_slice model = make_slice(&trees[q.zxid]);
	struct wire_history_status_response status;
	if (below(3) == 0 && rig_status(&rig, times_ms[q.zxid], &status) == ZK_OK)
		q.zxid = status.zxid_at; /* it has to stand for the same tree */
	struct wire_history_nodes_response a;
	int32_t err;
	do {
		q.cursor = make_slice(&cursor);
		if ((err = rig_nodes(&rig, &q, &a)) != ZK_OK)
			break;
		ck_assert(q.limit == 0 || a.nodes.count <= q.limit);
		empty_pages += a.nodes.count == 0;
		select_nodes(rt_slice_of(a.nodes.p, a.nodes.bytes), WIRE_HISTORY_SCOPE_SUBTREE, "/",
			&got);
		rt_buf_put(&listed, a.nodes.p, a.nodes.bytes);
		rt_buf_clear(&cursor);
		rt_buf_slice(&cursor, a.cursor);
		if (below(8) == 0)
			write_any();
	} while (cursor.len > 0);
	excuse(model, make_slice(&listed), &excused);
	select_nodes(is_lossy ? make_slice(&excused) : model, q.scope, top, &want);
	if (err == ZK_HISTORY_PRUNED) {
		ck_assert_int_lt(q.zxid, oldest_zxid());
	} else if (err == ZK_HISTORY_GAP && is_lossy) {
		met_gaps++;
	} else {
		ck_assert_int_eq(err, want.len > 0 ? ZK_OK : ZK_NO_NODE);
		ck_assert_msg(rt_slice_eq(make_slice(&got), make_slice(&want)),
			"%s, scope %d, as of %lld", top, q.scope, (long long)q.zxid);
		checked_trees += err == ZK_OK;
	}
	rt_buf_done(&want);
	rt_buf_done(&got);
	rt_buf_done(&cursor);
	rt_buf_done(&listed);
	rt_buf_done(&excused);
}

static bool is_wanted(
	const struct wire_history_changes_request *q, const char *top, const struct known_change *k)
{
	if (k->zxid < q->from.zxid || k->zxid >= q->to.zxid)
		return false;
	if (q->scope < WIRE_HISTORY_SCOPE_SESSION)
		return k->path[0] != '\0' && in_scope(q->scope, top, rt_slice_str(k->path));
	if (q->scope == WIRE_HISTORY_SCOPE_SESSION)
		return k->path[0] == '\0' && k->session_id == q->session_id;
	return k->session_id == q->session_id || k->owner == q->session_id;
}

static void check_changes(int64_t reach)
{
	const struct known_change *all = (const void *)changes.p;
	size_t count = changes.len / sizeof *all, seen = 0, skipped = 0;
	const char *top = below(4) == 0 ? "/" : any_path();
	int64_t from = oldest_zxid() + 1;
	from = from > rig_zxid(&rig) - reach ? from : rig_zxid(&rig) - reach;
	from += below((uint32_t)(rig_zxid(&rig) - from + 1));
	bool backwards = below(2);
	const struct wire_history_changes_request asked = { .scope = (uint8_t)below(5),
		.flags = backwards ? WIRE_HISTORY_FLAG_BACKWARDS : 0,
		.path = rt_slice_str(top),
		.session_id =
			all[count - 1 - below(count < 900 ? (uint32_t)count : 900)].session_id,
		.from = { from, 0 },
		.to = { from + 1 + below(400), 0 },
		.limit = (int32_t)below(40) };
	struct wire_history_changes_request q = asked;
	struct wire_history_changes_response a;
	do {
		int32_t err = rig_changes(&rig, &q, &a);
		if (is_lossy && (err == ZK_HISTORY_GAP ||
					(err == ZK_OK && a.stop == WIRE_HISTORY_STOP_GAP)))
			return;
		ck_assert_int_eq(err, ZK_OK);
		empty_pages += a.changes.count == 0 && a.stop == WIRE_HISTORY_STOP_MORE;
		struct rt_reader r = rt_reader_of_vec(a.changes);
		struct wire_history_change c;
		while (rt_left(&r) > 0 && wire_history_change_decode(&r, &c) == 0) {
			const struct known_change *k;
			for (bool is_it = false; !is_it;) {
				ASSERT(seen++ < count); /* or the history has a change too many */
				k = &all[backwards ? count - seen : seen - 1];
				is_it = c.zxid == k->zxid && c.kind == k->kind &&
					rt_slice_is(c.path, k->path);
				ASSERT(!is_it || is_wanted(&asked, top, k));
				skipped += !is_it && is_wanted(&asked, top, k);
			}
			/* Going backwards, the gap of a fold comes after the later changes that were kept. */
			ASSERT(skipped == 0 || (is_lossy && backwards));
		}
		*(backwards ? &q.to : &q.from) = a.next;
	} while (a.stop == WIRE_HISTORY_STOP_MORE);
	ck_assert_int_eq(a.stop, WIRE_HISTORY_STOP_END);
	ck_assert_uint_eq(skipped, 0);
	checked_lists += seen > 0;
	while (seen++ < count)
		ASSERT(!is_wanted(&asked, top, &all[backwards ? count - seen : seen - 1]));
}

/* Writes whose changes are folded, and questions about the states among them and just before. */
static void flood(void)
{
	uint32_t writes = 20 + below(80);
	rig.queue.credit_bytes = -1;
	for (uint32_t i = 0; i < writes; i++)
		write_any();
	rig.queue.credit_bytes = LIMIT_HISTORY_BURST_BYTES;
	for (int i = 0; i < 20; i++) {
		check_tree(writes + 10);
		check_changes(writes + 10);
	}
}

TEST(test_answers_agree_with_a_copy_of_every_tree, .to = unit_seeds(8))
{
	rt_rand_seed(&rnd, (uint64_t)_i);
	rt_buf_init(&changes, SIZE_MAX);
	make_list_init(&other_acl);
	make_acl(&other_acl, 31, rt_slice_str("world"), rt_slice_str("anyone"));
	make_acl(&other_acl, 1, rt_slice_str("digest"), rt_slice_str("al:hash"));
	rig_init(&rig);
	is_lossy = _i % 4 >= 2;
	if (is_lossy) {
		rig.options.max_bytes = LIMIT_HISTORY_MIN_BYTES;
		rig.queue_bytes = 8u << 20;
	} else {
		rig.options.max_age_ms = 1500;
	}
	rig.options.work_bytes = _i % 2 ? 100000 : 0;
	rig.options.query_bytes = _i % 2 ? 4000 : 1u << 20;
	rig_start(&rig, 0);
	rig_open_session(&rig);
	remember();
	int64_t stored_zxid = 0;
	while (rig_zxid(&rig) < ENTRIES) {
		write_any();
		uint32_t what = below(1000);
		if (what < 50) {
			check_tree(700);
		} else if (what < 100) {
			check_changes(ENTRIES);
		} else if (what < 130) {
			rig_settle(&rig);
			stored_zxid = rig_zxid(&rig) - below(2);
		} else if (what < 133) {
			rig_stop(&rig, below(2));
			rig_start(&rig, stored_zxid);
		} else if (is_lossy && what < 141) {
			flood();
		} else if (is_lossy && what < 146 && rig_zxid(&rig) > ENTRIES / 4 * 3) {
			/* The queue is full for one write. */
			rig.queue.bytes += rig.queue_bytes;
			write_any();
			rig.queue.bytes -= rig.queue_bytes;
		}
	}
	ck_assert_msg(is_lossy ? marked_nodes > 20 && met_gaps > 5 : oldest_zxid() > 0,
		"%u marked nodes, %u gaps", marked_nodes, met_gaps);
	ck_assert(checked_trees > 30 && checked_lists > (is_lossy ? 10 : 30) &&
		  (empty_pages > 0 || _i % 2 == 0));
	for (int64_t zxid = 1; zxid <= rig_zxid(&rig); zxid++)
		rt_buf_done(&trees[zxid]);
	rt_buf_done(&changes);
	rt_buf_done(&other_acl.bytes);
	rig_done(&rig);
}
