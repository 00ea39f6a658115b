/* GET /v1/history/diff: two states of a subtree. */
#include "daemon/front/v1/api_history_int.h"

struct diff_call {
	struct history_call history;
	struct past_state from, to;
	struct past_difference *differences;
	bool with_data;
};

static struct diff_call *diff_of(struct call *call) { return (struct diff_call *)call; }

static void clean(struct call *call)
{
	rt_free(diff_of(call)->from.nodes);
	rt_free(diff_of(call)->to.nodes);
	rt_free(diff_of(call)->differences);
	history_clean(call);
}

static json_t *difference_json(struct call *call, size_t index)
{
	const struct past_difference *d = &diff_of(call)->differences[index];
	bool with_data = diff_of(call)->with_data;
	json_t *object = api_json_at(rt_slice_str(d->path));
	os_json_set(
		object, "change", json_string(past_difference_name(d->what ?: PAST_DIFF_UNKNOWN)));
	history_json_set_version(object, "before", d->from, with_data);
	history_json_set_version(object, "after", d->to, with_data);
	return object;
}

static void answer_diff(struct call *call)
{
	struct diff_call *s = diff_of(call);
	if (s->from.count + s->to.count == 0) {
		history_fail_never_existed(call);
		return;
	}
	size_t count, listed = 0;
	struct past_difference *all = s->differences = past_diff(&s->from, &s->to, &count);
	json_t *head = api_json_at(rt_slice_str(call->path));
	os_json_set(head, "from", json_integer(s->history.from.zxid));
	os_json_set(head, "to", json_integer(s->history.to.zxid));
	call_list_begin(call, head, "differences");
	json_t *tail = json_object();
	for (size_t i = 0; i < count; i++) {
		if (past_unknown(&all[i]) != 0)
			os_json_set(tail, "incomplete", json_true());
		if (all[i].what != 0 || past_unknown(&all[i]) != 0)
			all[listed++] = all[i];
	}
	call_list_add_items(call, 0, listed, difference_json);
	call_list_answer(call, tail);
}

static void read_states(struct call *call)
{
	struct diff_call *s = diff_of(call);
	history_read_pair(call,
		(struct history_pair){ call->path, { s->history.from.zxid, s->history.to.zxid },
			{ &s->from, &s->to }, .then = answer_diff });
}

void api_get_history_diff(struct http_request *req, void *arg)
{
	static const char *const known[] = { "from", "to", "data", "consistency", NULL };
	struct diff_call *s = history_new(arg, req, sizeof *s, known);
	if (s == NULL)
		return;
	struct call *call = &s->history.call;
	s->with_data = true;
	call->clean = clean;
	if (!call_take_path(call, false) || !call_take_consistency(call) ||
		!call_flag(call, "data", &s->with_data) ||
		!history_take_point(call, "from", true, &s->history.from) ||
		!history_take_point(call, "to", false, &s->history.to))
		return;
	call_on_close(call, call_abort);
	history_resolve(call, read_states);
}
