/* GET /v1/history/locks: who held a lock or led an election, and how each tenure ended. */
#include "daemon/front/v1/api_history_int.h"

#define CHANGES_DEFAULT 1000
#define PAGES_MAX 100

struct tenures_call {
	struct history_call history;
	int64_t limit;
	uint8_t scope;
	const struct pando_change **changes; /* newest first, until all are read */
	size_t count, hidden;
	const struct pando_history *last; /* page of changes */
	struct past_state contenders;
	struct past_tenure *tenures;
};

static struct tenures_call *tenures_of(struct call *call) { return (struct tenures_call *)call; }

static void clean_tenures(struct call *call)
{
	rt_free(tenures_of(call)->changes);
	rt_free(tenures_of(call)->contenders.nodes);
	rt_free(tenures_of(call)->tenures);
	history_clean(call);
}

static void set_change(json_t *object, const char *key, const struct pando_change *change)
{
	if (change != NULL)
		os_json_set(object, key, history_json_summary(change));
}

static json_t *tenure_json(struct call *call, size_t index)
{
	const struct past_tenure *tenure = &tenures_of(call)->tenures[index];
	json_t *object = json_object();
	os_json_set(object, "id",
		os_json_text(tenure->data != NULL ? rt_slice_of(tenure->data, tenure->data_len)
						  : rt_slice_str("")));
	os_json_set(object, "node", os_json_text(rt_slice_str(tenure->path)));
	os_json_set(object, "session", api_json_session(tenure->session_id));
	api_json_mark_leased(object, rt_slice_str(tenure->path), tenure->session_id);
	os_json_set(object, "shared", json_boolean(tenure->shared));
	os_json_set(object, "state", json_string(past_tenure_state(tenure)));
	if (tenure->guess != NULL)
		os_json_set(object, "guess", json_string(tenure->guess));
	set_change(object, "joined", tenure->joined);
	set_change(object, "acquired", tenure->acquired);
	set_change(object, "ended", tenure->ended);
	return object;
}

static void answer_tenures(struct call *call)
{
	struct tenures_call *t = tenures_of(call);
	struct pando_position end = t->last->next;
	t->count = past_oldest_first(t->changes, t->count, end.index > 0 ? end.zxid : 0);
	size_t count, hidden = t->hidden +
			       past_hidden_contenders(t->contenders.nodes, t->contenders.count);
	t->tenures = past_tenures(
		call->path, t->changes, t->count, t->contenders.nodes, t->contenders.count, &count);
	call_list_begin(call, api_json_at(rt_slice_str(call->path)), "tenures");
	call_list_add_items(call, 0, count, tenure_json);
	json_t *object = json_object();
	os_json_set(object, "hidden", json_integer((json_int_t)hidden));
	if (t->last->stop == PANDO_STOP_GAP)
		os_json_set(object, "gap", history_json_gap(t->last->gaps[0]));
	os_json_set(object, "more", json_boolean(t->last->stop == PANDO_STOP_MORE));
	call_list_answer(call, object);
}

static call_step_fn on_resolved;
static call_reply_fn on_changes;

static void on_contenders(struct call *call)
{
	struct tenures_call *t = tenures_of(call);
	if (t->scope == WIRE_HISTORY_SCOPE_SUBTREE ||
		!past_shows_semaphore(call->path, t->changes, t->count, t->contenders.nodes,
			t->contenders.count)) {
		answer_tenures(call);
		return;
	}
	t->scope = WIRE_HISTORY_SCOPE_SUBTREE;
	t->count = t->hidden = 0;
	rt_free(t->contenders.nodes);
	t->contenders = (struct past_state){ 0 };
	on_resolved(call);
}

static void ask_changes(struct call *call, struct wire_history_position to)
{
	const struct tenures_call *t = tenures_of(call);
	int64_t left = t->limit - (int64_t)t->count;
	struct rt_buf *body = call_body(call);
	API_PUT(body, history_changes_request, .scope = t->scope,
		.flags = WIRE_HISTORY_FLAG_DATA | WIRE_HISTORY_FLAG_BACKWARDS,
		.path = rt_slice_str(call->path), .to = to,
		.limit = (int32_t)(left < WIRE_HISTORY_PAGE_MAX ? left : WIRE_HISTORY_PAGE_MAX));
	call_read(call, WIRE_OP_PANDO_HISTORY_CHANGES, 0, on_changes);
}

static void on_changes(struct call *call, struct reply *reply)
{
	struct tenures_call *t = tenures_of(call);
	const struct pando_history *page = history_keep(call, reply);
	if (page == NULL)
		return;
	t->last = page;
	t->hidden += page->hidden_count;
	t->changes = rt_realloc(t->changes,
		(t->count + page->change_count + 1) * sizeof(const struct pando_change *));
	for (size_t i = 0; i < page->change_count; i++)
		t->changes[t->count++] = page->changes[i];
	if (page->stop == PANDO_STOP_MORE && (int64_t)t->count < t->limit &&
		call->collected < API_PAGE_BYTES && t->history.page_count < PAGES_MAX)
		ask_changes(
			call, (struct wire_history_position){ page->next.zxid, page->next.index });
	else
		history_read_state(
			call, t->scope, t->history.to.zxid, &t->contenders, on_contenders);
}

static void on_resolved(struct call *call)
{
	ask_changes(
		call, history_position_of((struct api_event_id){ history_of(call)->to.zxid, 0 }));
}

void api_get_history_locks(struct http_request *req, void *arg)
{
	static const char *const known[] = { "to", "limit", "consistency", NULL };
	struct tenures_call *t = history_new(arg, req, sizeof *t, known);
	if (t == NULL)
		return;
	struct call *call = &t->history.call;
	call->clean = clean_tenures;
	t->scope = WIRE_HISTORY_SCOPE_CHILDREN;
	t->limit = CHANGES_DEFAULT;
	if (!call_take_path(call, false) || !call_take_consistency(call) ||
		!call_number(call, "limit", 1, PAST_TENURE_CHANGES_MAX, &t->limit) ||
		!history_take_point(call, "to", false, &t->history.to))
		return;
	call_on_close(call, call_abort);
	history_resolve(call, on_resolved);
}
