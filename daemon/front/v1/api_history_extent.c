#include "daemon/front/v1/api_history_extent.h"

#include <stdlib.h>

#include "common/policy/policy.h"
#include "schema/runtime/rt_array.h"

enum { PAGES_MAX = 1000, ANCESTORS_MAX = 16, SUBTREES_MAX = 256 };

static struct extent_call *extent_of(struct call *call) { return (struct extent_call *)call; }

/* ---- Where to search ---- */

static void add_subtree(struct extent_call *s, const void *path, size_t len)
{
	s->subtrees = rt_array_grow(s->subtrees, s->subtree_count, sizeof *s->subtrees);
	s->subtrees[s->subtree_count++] = rt_text_of(path, len);
}

static void on_own_subtrees(struct call *call, struct reply *reply)
{
	struct extent_call *s = extent_of(call);
	struct wire_who_am_i_response caller;
	struct wire_client_info one;
	if (!call_expect_ok(call, reply))
		return;
	API_DECODE(reply, who_am_i_response, &caller);
	struct rt_reader all = rt_reader_of_vec(caller.client_info);
	while (s->subtree_count < SUBTREES_MAX && rt_left(&all) > 0 &&
		wire_client_info_decode(&all, &one) == 0)
		if (rt_slice_is(one.auth_scheme, POLICY_SUBTREE) ||
			rt_slice_is(one.auth_scheme, POLICY_MISSING_SUBTREE))
			add_subtree(s, one.user.p, one.user.len);
	qsort(s->subtrees, s->subtree_count, sizeof *s->subtrees, path_order_of_pointers);
	history_resolve(call, s->prepared);
}

void extent_prepare(struct call *call, call_step_fn *then)
{
	struct extent_call *s = extent_of(call);
	s->prepared = then;
	for (size_t len = 1, end = strlen(call->path);
		len <= end && s->subtree_count < ANCESTORS_MAX; len++)
		if (len == 1 || len == end || call->path[len] == '/')
			add_subtree(s, call->path, len);
	struct rt_buf *body = call_body(call);
	API_PUT(body, who_am_i_request, .with_subtrees = true);
	call_read(call, WIRE_OP_WHO_AM_I, 0, on_own_subtrees);
}

/* ---- The search ---- */

static call_reply_fn on_extent_changes;

static void ask_extent_changes(struct call *call, struct pando_position from)
{
	const struct past_extent *e = &extent_of(call)->extent;
	struct rt_buf *body = call_body(call);
	API_PUT(body, history_changes_request,
		.scope = e->id.is_command ? WIRE_HISTORY_SCOPE_COMMAND : WIRE_HISTORY_SCOPE_WRITER,
		.flags = HISTORY_PLAN_FLAGS, .path = rt_slice_str(e->query.path),
		.session_id = e->query.key, .from = { from.zxid, from.index },
		.to = { e->query.last_zxid + 1, 0 });
	call_read(call, WIRE_OP_PANDO_HISTORY_CHANGES, 0, on_extent_changes);
}

static void go_on(struct call *call)
{
	struct past_extent *e = &extent_of(call)->extent;
	if (past_extent_next(e))
		ask_extent_changes(call, (struct pando_position){ e->query.after_zxid + 1, 0 });
	else
		extent_of(call)->found(call, ZK_OK);
}

static void on_extent_changes(struct call *call, struct reply *reply)
{
	struct extent_call *s = extent_of(call);
	struct past_extent *e = &s->extent;
	e->query.is_denied = reply->err == ZK_NO_AUTH;
	if (e->query.is_denied) {
		go_on(call);
		return;
	}
	if (reply->err != ZK_OK) {
		s->found(call, reply->err);
		return;
	}
	struct pando_history *page = history_decode(reply);
	bool wants_more = true;
	s->pages += page->stop == PANDO_STOP_MORE;
	for (size_t i = 0; wants_more && i < page->change_count; i++)
		wants_more = past_extent_take(e, page->changes[i]);
	e->query.hidden_count += page->hidden_count;
	call->held = e->bytes;
	if (!wants_more || page->stop == PANDO_STOP_END)
		go_on(call);
	else if (page->stop != PANDO_STOP_MORE)
		s->found(call, ZK_HISTORY_GAP);
	else if (e->bytes > s->bytes_max || s->pages >= PAGES_MAX)
		s->found(call, PANDO_TOO_LARGE);
	else
		ask_extent_changes(call, page->next);
	rt_free(page);
}

void extent_find(struct call *call, struct past_id id, extent_found_fn *then)
{
	struct extent_call *s = extent_of(call);
	past_extent_done(&s->extent);
	s->extent = (struct past_extent){ id, s->history.status->newest_zxid, s->subtrees,
		s->subtree_count, .has_system_nodes = true, .listed_path = call->path };
	s->found = then;
	go_on(call);
}

void extent_clean(struct call *call)
{
	struct extent_call *s = extent_of(call);
	past_extent_done(&s->extent);
	for (size_t i = 0; i < s->subtree_count; i++)
		rt_free(s->subtrees[i]);
	rt_free(s->subtrees);
	history_clean(call);
}
