/* GET /v1/history/commands: the recent commands and other changesets in a subtree, with the ids that an undo takes. */
#include "common/history/past_listing.h"
#include "common/policy/policy.h"
#include "daemon/front/v1/api_history_extent.h"
#include "schema/runtime/rt_auto.h"

enum { LIMIT_DEFAULT = 20, LIMIT_MAX = 100 };

struct commands_call {
	struct extent_call search;
	struct past_listing listing;
	bool is_complete; /* all changes have been read */
	size_t unchecked; /* lines whose ids may stand for more than they say */
	size_t explained; /* lines, for their changes of roles */
};

static struct commands_call *commands_of(struct call *call) { return (struct commands_call *)call; }

static json_t *changeset_json(struct call *call, size_t index)
{
	const struct past_changeset *changeset = &commands_of(call)->listing.lines[index];
	json_t *object = api_json_at(rt_slice_str(changeset->top));
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	past_changeset_describe(&text, changeset);
	if (changeset->repeat_count > 0)
		rt_buf_fmt(&text, "; %zu more like it", changeset->repeat_count);
	os_json_set(object, "id", json_string(past_id_format(changeset->who.id).text));
	if (changeset->verb != NULL)
		os_json_set(object, "verb", json_string(changeset->verb));
	os_json_set(object, "zxid", json_integer(changeset->last_zxid));
	os_json_set(object, "time", json_integer(changeset->last_ms));
	os_json_set(object, "author", os_json_text(rt_slice_str(changeset->author)));
	os_json_set(object, "text", os_json_text(rt_slice_of(text.p, text.len)));
	return object;
}

static void answer(struct call *call)
{
	struct past_listing *l = &commands_of(call)->listing;
	size_t count = l->count < l->wanted ? l->count : l->wanted;
	past_listing_sort(l);
	call_list_begin(call, json_object(), "commands");
	call_list_add_items(call, 0, count, changeset_json);
	json_t *rest = json_object();
	os_json_set(rest, "more",
		json_boolean(
			!commands_of(call)->is_complete || count < l->total || count < l->count));
	call_list_answer(call, rest);
}

static call_reply_fn on_roles;

static void explain_next_line(struct call *call)
{
	struct commands_call *s = commands_of(call);
	while (s->explained < s->listing.count &&
		!(s->listing.lines[s->explained].system & PAST_ROLES))
		s->explained++;
	if (s->explained == s->listing.count) {
		answer(call);
		return;
	}
	const struct past_changeset *line = &s->listing.lines[s->explained];
	API_PUT(call_body(call), history_changes_request, .scope = WIRE_HISTORY_SCOPE_NODE,
		.flags = WIRE_HISTORY_FLAG_DATA | HISTORY_PLAN_FLAGS,
		.path = rt_slice_str(POLICY_PATH), .from = { line->first_zxid, 0 },
		.to = { line->last_zxid + 1, 0 });
	call_read(call, WIRE_OP_PANDO_HISTORY_CHANGES, 0, on_roles);
}

/* The line is true without its explanation, so an error only leaves that out. */
static void on_roles(struct call *call, struct reply *reply)
{
	struct commands_call *s = commands_of(call);
	struct pando_history *page = reply->err == ZK_OK ? history_decode(reply) : NULL;
	for (size_t i = 0; page != NULL && i < page->change_count; i++)
		past_changeset_explain_roles(&s->listing.lines[s->explained], page->changes[i]);
	rt_free(page);
	s->explained++;
	explain_next_line(call);
}

static extent_found_fn on_extent;

static void check_next_line(struct call *call)
{
	struct commands_call *s = commands_of(call);
	if (s->unchecked == 0)
		explain_next_line(call);
	else
		extent_find(call, s->listing.lines[--s->unchecked].who.id, on_extent);
}

static void on_extent(struct call *call, int32_t result)
{
	struct commands_call *s = commands_of(call);
	if (result == ZK_OK)
		past_listing_correct(&s->listing, s->unchecked, &s->search.extent.parts);
	check_next_line(call);
}

static void end_listing(struct call *call, bool is_complete)
{
	struct commands_call *s = commands_of(call);
	past_listing_end(&s->listing);
	s->is_complete = is_complete;
	s->unchecked = s->listing.count;
	s->search.bytes_max = API_PAGE_BYTES;
	extent_prepare(call, check_next_line);
}

static call_reply_fn on_changes;

static void ask_changes(struct call *call, struct pando_position to)
{
	struct rt_buf *body = call_body(call);
	commands_of(call)->listing.skips_locks = true;
	API_PUT(body, history_changes_request, .scope = WIRE_HISTORY_SCOPE_SUBTREE,
		.flags = WIRE_HISTORY_FLAG_BACKWARDS | WIRE_HISTORY_FLAG_PARTIAL |
			 WIRE_HISTORY_FLAG_SKIP_LOCKS | HISTORY_PLAN_FLAGS,
		.path = rt_slice_str(call->path), .to = { to.zxid, to.index });
	call_read(call, WIRE_OP_PANDO_HISTORY_CHANGES, 0, on_changes);
}

static void on_changes(struct call *call, struct reply *reply)
{
	struct commands_call *s = commands_of(call);
	if (!call_expect_ok(call, reply))
		return;
	struct pando_history *page = history_decode(reply);
	size_t bytes_max = http_buffer_limit(call->api->server) / 4, taken = 0;
	call->collected -= past_listing_bytes(&s->listing);
	while (taken < page->change_count &&
		past_listing_wants(&s->listing, page->changes[taken], bytes_max))
		past_listing_add(&s->listing, page->changes[taken++]);
	call->collected += past_listing_bytes(&s->listing);
	if (taken < page->change_count)
		end_listing(call, false);
	else if (page->stop == PANDO_STOP_MORE)
		ask_changes(call, page->next);
	else
		end_listing(call, page->stop == PANDO_STOP_END);
	rt_free(page);
}

static void clean(struct call *call)
{
	past_listing_done(&commands_of(call)->listing);
	extent_clean(call);
}

void api_get_history_commands(struct http_request *req, void *arg)
{
	static const char *const known[] = { "limit", "consistency", NULL };
	struct commands_call *s = history_new(arg, req, sizeof *s, known);
	if (s == NULL)
		return;
	struct call *call = &s->search.history.call;
	call->clean = clean;
	int64_t limit = LIMIT_DEFAULT;
	if (!call_take_path(call, false) || !call_take_consistency(call) ||
		!call_number(call, "limit", 1, LIMIT_MAX, &limit))
		return;
	s->listing.is_thorough = true;
	s->listing.wanted = (size_t)limit;
	ask_changes(call, (struct pando_position){ 0 });
}
