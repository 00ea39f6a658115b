/* The live tree's part of a page of nodes as of a zxid: a bounded stretch of a depth-first walk. It enters neither
 * nodes that were created later nor those that the caller may not read now. */
#include "daemon/core/server/history/srv_history_int.h"
#include "daemon/core/state/keys/keyspace.h"

#include "schema/runtime/rt_names.h"

#define PATH_BYTES_PER_VISIT 1024u /* a long path is copied, also of a node that is passed over */

struct walk {
	struct srv *s;
	struct srv_conn *c;
	const struct state *view;
	const struct wire_history_nodes_request *request;
	struct history_query *q;
	struct rt_buf path; /* of the node that was visited last */
	struct rt_buf name;
	uint32_t visited;
	int32_t added;
};

enum walk_step { STEP_DOWN, STEP_UP, STEP_FULL, STEP_LATER };

/* Adds the node at w->path if it is old enough. Returns whether to go on with its children. */
static bool visit(struct walk *w, const struct znode *n, bool with_data)
{
	struct base_stat stat;
	struct rt_slice path = rt_buf_view(&w->path);
	ASSERT(path.len >= w->request->path.len); /* the walk never leaves the subtree */
	w->visited += 1 + path.len / PATH_BYTES_PER_VISIT;
	if (n == NULL)
		return false;
	state_node_stat(w->view, n, &stat);
	if (stat.czxid > w->request->zxid)
		return false;
	bool readable = visibility_permits_now(w->s, w->c, w->view, WIRE_PERM_READ, path);
	with_data &= readable && (w->request->flags & WIRE_HISTORY_FLAG_DATA) != 0;
	struct wire_history_node node = {
		.path = path,
		.marks = readable ? 0 : WIRE_HISTORY_MARK_UNREADABLE,
		.version = { true, with_data ? state_node_data(n) : (struct rt_slice){ 0 },
			state_node_acl(w->view, n), state_wire_stat(&stat), state_node_ttl_ms(n) },
	};
	keyspace_note_flags(keyspace_node_block(n), &node.version);
	RT_APPEND(&w->q->live, wire_history_node, &node);
	w->added++;
	bool is_top = path.len == w->request->path.len;
	return readable && stat.children > 0 &&
	       w->request->scope >=
		       (is_top ? WIRE_HISTORY_SCOPE_CHILDREN : WIRE_HISTORY_SCOPE_SUBTREE);
}

/* Visits the path asked for, and the nodes from there to the cursor. Returns whether to go down from w->path. */
static bool go_to_cursor(struct walk *w)
{
	struct history_cursor cursor = history_cursor_decode(w->request->cursor);
	rt_buf_slice(&w->path, w->request->path);
	bool down = visit(w, state_find(w->view, w->request->path), cursor.path.len == 0);
	while (down && w->path.len < cursor.path.len) {
		uint32_t end = (uint32_t)w->path.len + 1;
		while (end < cursor.path.len && cursor.path.p[end] != '/')
			end++;
		rt_buf_put(&w->path, cursor.path.p + w->path.len, end - w->path.len);
		down = visit(w, state_find(w->view, rt_buf_view(&w->path)), false);
	}
	/* The cursor's ancestors have been listed already, and must not keep the page from advancing. */
	if (cursor.path.len > 0) {
		w->visited = 0;
		w->added = 0;
	}
	return down && !cursor.skips_subtree;
}

static bool is_full(const struct walk *w)
{
	return w->visited > 0 && (w->visited >= LIMIT_HISTORY_WALK_NODES ||
					 w->q->live.len >= WIRE_HISTORY_PAGE_BYTES ||
					 w->added >= history_page_limit(w->request->limit));
}

/* Visits the children of the first parent_bytes of w->path whose names come after w->name, until one has to be entered
 * or none is left. */
static enum walk_step visit_children(struct walk *w, size_t parent_bytes)
{
	struct rt_name_range range = { .after = rt_buf_view(&w->name) };
	struct state_children children;
	const struct znode *parent = state_find(w->view, rt_slice_of(w->path.p, parent_bytes));
	ASSERT(parent != NULL);
	/* A walk may return to this parent often, so it asks for many children only the first time. */
	uint32_t wanted = w->name.len == 0 ? LIMIT_HISTORY_WALK_NODES : 1;
	if (!state_children_open(w->view, parent, &range, wanted, &children))
		return STEP_LATER;
	for (const struct znode *n; (n = state_children_next(&children)) != NULL;) {
		if (is_full(w))
			return STEP_FULL;
		w->path.len = parent_bytes;
		rt_buf_str(&w->path, parent_bytes > 1 ? "/" : "");
		struct rt_slice name = state_node_name(n);
		ASSERT(name.p != NULL);
		rt_buf_slice(&w->path, name);
		bool down = visit(w, n, true);
		rt_buf_clear(&w->q->live_end);
		ASSERT(w->path.p != NULL);
		rt_buf_put(&w->q->live_end, w->path.p, w->path.len);
		if (down) {
			w->visited += children.examined / STATE_SCAN_CHILDREN; /* for a sort */
			return STEP_DOWN;
		}
	}
	w->path.len = parent_bytes;
	return STEP_UP;
}

bool history_add_live_nodes(struct srv *s, struct srv_conn *c, const struct state *view,
	const struct wire_history_nodes_request *request, struct history_query *q)
{
	struct walk w = { .s = s, .c = c, .view = view, .request = request, .q = q };
	rt_buf_init(&w.path, SIZE_MAX);
	rt_buf_init(&w.name, SIZE_MAX);
	enum walk_step step = go_to_cursor(&w) ? STEP_DOWN : STEP_UP;
	rt_buf_slice(&q->live_end, request->path);
	while (step == STEP_DOWN || (step == STEP_UP && w.path.len > request->path.len)) {
		size_t parent_bytes = w.path.len;
		rt_buf_clear(&w.name);
		if (step == STEP_UP) {
			parent_bytes = path_parent(rt_buf_view(&w.path)).len;
			size_t name_at = parent_bytes + (parent_bytes > 1);
			rt_buf_put(&w.name, w.path.p + name_at, w.path.len - name_at);
		}
		step = visit_children(&w, parent_bytes);
	}
	if (step != STEP_FULL)
		rt_buf_clear(&q->live_end);
	rt_buf_done(&w.path);
	rt_buf_done(&w.name);
	return step != STEP_LATER;
}
