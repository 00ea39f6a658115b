/* GET /v1/history/diff and POST /v1/history/restore: two states of a subtree, and the transaction that turns the later
 * one into the earlier. */
#include "daemon/front/v1/api_history_int.h"
#include "schema/keys_gen.h"

#define SCAN_PAGES_MAX 1000 /* of changes */
#define AUTHOR_PAGES_MAX 100

struct states_call {
	struct history_call history;
	struct past_state from, to;
	call_step_fn *compare;
	bool with_data, dry_run, force, skips_conflicts;
	int64_t to_zxid; /* of the state `to` */
	int attempts;
	int scan_pages;
	struct past_who by;  /* its text is NULL unless one author is undone */
	bool allows_writers; /* to nodes that the plan does not write */
	struct past_undo undo;
	struct past_plan plan;
	struct past_authors authors; /* of a dry run */
	size_t counters_raised;
	int64_t zxid; /* of the restore */
};

static struct states_call *states_of(struct call *call) { return (struct states_call *)call; }

static void drop_states(struct states_call *s)
{
	past_authors_done(&s->authors);
	past_plan_done(&s->plan);
	past_undo_done(&s->undo);
	rt_free(s->from.nodes);
	rt_free(s->to.nodes);
	s->plan = (struct past_plan){ 0 };
	s->from = s->to = (struct past_state){ 0 };
}

static void clean_states(struct call *call)
{
	drop_states(states_of(call));
	history_clean(call);
}

static void on_first_state(struct call *call)
{
	struct states_call *s = states_of(call);
	history_read_state(call, WIRE_HISTORY_SCOPE_SUBTREE, s->to_zxid, &s->to, s->compare);
}

static void read_states(struct call *call, int64_t to_zxid)
{
	struct states_call *s = states_of(call);
	s->to_zxid = to_zxid;
	history_read_state(
		call, WIRE_HISTORY_SCOPE_SUBTREE, s->history.from.zxid, &s->from, on_first_state);
}

/* NULL if it has answered. */
static struct states_call *states_new(
	struct http_request *req, void *arg, const char *const *known, call_step_fn *compare)
{
	struct states_call *s = history_new(arg, req, sizeof *s, known);
	if (s == NULL)
		return NULL;
	s->history.call.clean = clean_states;
	s->compare = compare;
	return call_take_path(&s->history.call, false) ? s : NULL;
}

static bool check_found(struct call *call)
{
	const struct states_call *s = states_of(call);
	if (s->from.count + s->to.count + s->undo.change_count > 0)
		return true;
	struct http_error error = call_error_of(call, ZK_NO_NODE);
	error.message = "the node existed at neither point";
	error.remedy = "check the path; /v1/history/changes shows the node's life";
	call_fail(call, error);
	return false;
}

/* ---- Differences ---- */

static json_t *difference_json(const struct past_difference *d, bool with_data)
{
	json_t *object = api_json_at(rt_slice_str(d->path));
	os_json_set(
		object, "change", json_string(past_difference_name(d->what ?: PAST_DIFF_UNKNOWN)));
	history_json_set_version(object, "before", d->from, with_data);
	history_json_set_version(object, "after", d->to, with_data);
	return object;
}

static void answer_diff(struct call *call)
{
	struct states_call *s = states_of(call);
	if (!check_found(call))
		return;
	size_t count;
	struct past_difference *all = past_diff(&s->from, &s->to, &count);
	json_t *head = api_json_at(rt_slice_str(call->path));
	os_json_set(head, "from", json_integer(s->history.from.zxid));
	os_json_set(head, "to", json_integer(s->history.to.zxid));
	call_list_begin(call, head, "differences");
	json_t *tail = json_object();
	for (size_t i = 0; i < count; i++) {
		if (past_unknown(&all[i]) != 0)
			os_json_set(tail, "incomplete", json_true());
		if (all[i].what != 0 || past_unknown(&all[i]) != 0)
			call_list_add(call, difference_json(&all[i], s->with_data));
	}
	rt_free(all);
	call_list_answer(call, tail);
}

static void on_diff_resolved(struct call *call) { read_states(call, history_of(call)->to.zxid); }

void api_get_history_diff(struct http_request *req, void *arg)
{
	static const char *const known[] = { "from", "to", "data", "consistency", NULL };
	struct states_call *s = states_new(req, arg, known, answer_diff);
	if (s == NULL)
		return;
	struct call *call = &s->history.call;
	s->with_data = true;
	if (!call_take_consistency(call) || !call_flag(call, "data", &s->with_data) ||
		!history_take_point(call, "from", true, &s->history.from) ||
		!history_take_point(call, "to", false, &s->history.to))
		return;
	call_on_close(call, call_abort);
	history_resolve(call, on_diff_resolved);
}

/* ---- The transaction ---- */

static void put_acl(struct api_node *node, const struct pando_acl *acl)
{
	for (; acl->scheme != NULL; acl++, node->acl_count++)
		API_PUT(&node->acl, acl, acl->perms,
			{ rt_slice_str(acl->scheme), rt_slice_str(acl->id) });
}

static void put_attributes(
	struct rt_buf *body, struct rt_slice path, const struct pando_past_node *node)
{
	struct keys_attributes_request q = { path,
		node->key_role == PANDO_ROLE_KEY ? past_key_owner(node) : (int64_t)WIRE_OWNER_KEPT,
		node->key_flags };
	api_put_multi_op(body, WIRE_OP_PANDO_KEYS_ATTRIBUTES);
	struct rt_writer w = api_room(body, keys_attributes_request_size(&q));
	keys_attributes_request_encode(&w, &q);
}

/* The operations that put_step makes of it. */
static size_t parts_of(const struct past_step *step) { return past_is_key_write(step) ? 2 : 1; }

static void put_step(struct rt_buf *body, const struct past_step *step)
{
	struct rt_slice path = rt_slice_str(step->path);
	if (step->action == PAST_DELETE) {
		api_put_multi_op(body, WIRE_OP_DELETE);
		API_PUT(body, delete_request, path, -1);
		return;
	}
	struct api_node node;
	api_node_init(&node);
	node.null_data = step->then->data == NULL;
	node.container = step->then->stat->container;
	node.ttl_ms = step->then->stat->ttl_ms;
	if (!node.null_data)
		rt_buf_put(&node.data, step->then->data, step->then->data_len);
	put_acl(&node, step->then->acl);
	if (step->action == PAST_CREATE && past_is_key_write(step)) {
		api_put_multi_op(body, WIRE_OP_PANDO_CREATE_PARENTS);
		API_PUT(body, create_parents_request,
			.node = { .path = path,
				.data = api_node_data(&node),
				.acl = api_node_acl(&node) },
			.parent_data = rt_slice_str(""));
	} else if (step->action == PAST_CREATE) {
		api_put_multi_create(body, path, &node);
	} else if (step->action == PAST_SET_DATA) {
		api_put_multi_op(body, WIRE_OP_SET_DATA);
		API_PUT(body, set_data_request, path, api_node_data(&node), -1);
	} else {
		ASSERT(step->action == PAST_SET_ACL);
		api_put_multi_op(body, WIRE_OP_SET_ACL);
		API_PUT(body, set_acl_request, path, api_node_acl(&node), -1);
	}
	if (past_is_key_write(step))
		put_attributes(body, path, step->then);
	api_node_done(&node);
}

static void put_counter(struct rt_buf *body, const struct past_counter *counter)
{
	api_put_multi_op(body, WIRE_OP_PANDO_RAISE);
	API_PUT(body, raise_request, rt_slice_str(counter->path), 0, 0, counter->sequence);
}

struct guards {
	struct rt_buf encoded;
	int32_t count;
};

/* The values of enum pando_field are the protocol's. */
static void put_guard(void *arg, const char *path, enum pando_field field, int64_t value)
{
	struct guards *guards = arg;
	API_PUT(&guards->encoded, compare, .path = rt_slice_str(path), .target = (uint8_t)field,
		.relation = WIRE_COMPARE_RELATION_EQUAL, .number = value);
	guards->count++;
}

static void put_condition(struct rt_buf *body, const struct states_call *s, size_t then_count)
{
	struct guards guards = { .count = 0 };
	rt_buf_init(&guards.encoded, SIZE_MAX);
	if (!s->allows_writers)
		past_guard_subtree(
			s->history.call.path, &s->to, true, s->attempts, put_guard, &guards);
	if (!s->allows_writers)
		past_guard_leased(&s->plan, put_guard, &guards);
	for (size_t i = 0; s->allows_writers && i < s->plan.write_count; i++)
		past_guard_step(&s->plan.steps[i], put_guard, &guards);
	api_put_multi_op(body, WIRE_OP_PANDO_IF);
	API_PUT(body, if_request, { guards.encoded.p, (uint32_t)guards.encoded.len, guards.count },
		(uint32_t)then_count);
	rt_buf_done(&guards.encoded);
}

/* ---- Changes ---- */

static struct wire_history_position position_after(int64_t zxid)
{
	return history_position_of((struct api_event_id){ zxid, 0 });
}

static struct wire_history_position next_of(const struct pando_history *page)
{
	return (struct wire_history_position){ page->next.zxid, page->next.index };
}

static void ask_changes(struct call *call, uint8_t flags, struct wire_history_position from,
	struct wire_history_position to, call_reply_fn *next)
{
	struct rt_buf *body = call_body(call);
	API_PUT(body, history_changes_request, .scope = WIRE_HISTORY_SCOPE_SUBTREE,
		.flags = (uint8_t)(flags | WIRE_HISTORY_FLAG_KEY_FLAGS),
		.path = rt_slice_str(call->path), .from = from, .to = to);
	call_read(call, WIRE_OP_PANDO_HISTORY_CHANGES, 0, next);
}

/* ---- Restoring ---- */

static void fail_incomplete(struct call *call, json_t *restored)
{
	const struct past_step *step = states_of(call)->plan.steps;
	while (step->action != PAST_SKIP_UNKNOWN)
		step++;
	json_t *extra = json_object();
	os_json_set(extra, "restored", restored);
	call_fail(call,
		(struct http_error){ .status = 409,
			.code = "incomplete",
			.message =
				"the history does not know all of the past of the paths marked skip-unknown, "
				"so they are not fully restored; all other steps were carried out",
			.remedy =
				"set those nodes yourself, or restore them to another point or through another member",
			.path = step->path,
			.extra = extra });
}

static void answer_plan(struct call *call)
{
	const struct states_call *s = states_of(call);
	json_t *object = api_json_at(rt_slice_str(call->path)), *steps = json_array();
	for (size_t i = 0; i < s->plan.step_count; i++) {
		json_t *step = api_json_at(rt_slice_str(s->plan.steps[i].path));
		os_json_set(step, "action", json_string(past_action_name(s->plan.steps[i].action)));
		const char *reason = past_action_reason(s->plan.steps[i].action);
		if (reason != NULL)
			os_json_set(step, "reason", json_string(reason));
		os_json_append(steps, step);
	}
	os_json_set(object, "at", json_integer(s->history.from.zxid));
	os_json_set(object, "base", json_integer(s->to_zxid));
	os_json_set(object, "dryRun", json_boolean(s->dry_run));
	os_json_set(object, "needsForce", json_boolean(past_needs_force(&s->plan, call->path)));
	os_json_set(object, "steps", steps);
	os_json_set(object, "writes", json_integer((json_int_t)s->plan.write_count));
	if (s->zxid != 0)
		os_json_set(object, "zxid", json_integer(s->zxid));
	os_json_set(object, "conflicts", json_integer((json_int_t)s->plan.conflict_count));
	os_json_set(object, "unknown", json_integer((json_int_t)s->plan.unknown_count));
	if (s->by.text != NULL)
		os_json_set(object, "by", os_json_text(rt_slice_str(s->by.text)));
	if (s->dry_run)
		history_json_set_authors(object, &s->authors);
	if (s->plan.unknown_count > 0 && !s->dry_run)
		fail_incomplete(call, object);
	else
		call_answer(call, 200, object);
}

/* A multi may raise one counter, so the others follow the restore. That has been made whatever becomes of them. */
static void raise_next_counter(struct call *call, struct reply *reply)
{
	struct states_call *s = states_of(call);
	if (s->counters_raised == s->plan.counter_count) {
		answer_plan(call);
		return;
	}
	struct rt_buf *body = call_body(call);
	put_counter(body, &s->plan.counters[s->counters_raised++]);
	api_put_multi_end(body);
	call_write(call, WIRE_OP_MULTI, 0, raise_next_counter);
}

static void fail_step(struct call *call, int32_t err, struct rt_reader results)
{
	const struct past_plan *plan = &states_of(call)->plan;
	struct http_error error = call_error_of(call, err);
	size_t part, at = 0;
	bool has_part = api_multi_error(results, &part) != ZK_OK;
	while (has_part && at < plan->write_count && part >= parts_of(&plan->steps[at]))
		part -= parts_of(&plan->steps[at++]);
	const struct past_step *step = has_part && at < plan->write_count ? &plan->steps[at] : NULL;
	if (step != NULL)
		error.path = step->path;
	if (step != NULL && past_lease_refusal(step, err) != NULL) {
		error.message = past_lease_refusal(step, err);
		error.remedy = "try again";
	}
	if (err == ZK_NO_NODE) {
		error.message = "the node's parent does not exist any more";
		error.remedy = "restore that as well, or create it first";
	}
	call_fail(call, error);
}

static void fail_changed(struct call *call, const char *path)
{
	struct http_error error = call_error_of(call, ZK_BAD_VERSION);
	error.path = path;
	error.message = "somebody has written in the subtree meanwhile, so nothing was restored";
	error.remedy = "look at the changes, and try again";
	call_fail(call, error);
}

static void on_restore_resolved(struct call *call)
{
	read_states(call, history_of(call)->status->newest_zxid);
}

/* The next attempt looks for writers since the first. */
static void try_again(struct call *call)
{
	struct history_call *h = history_of(call);
	if (!past_may_attempt(++states_of(call)->attempts)) {
		fail_changed(call, call->path);
		return;
	}
	h->from.as_given = (struct past_point){ PAST_ZXID, h->from.zxid };
	h->to = (struct history_point){ .given = true, .as_given = { PAST_ZXID, h->to.zxid } };
	drop_states(states_of(call));
	history_drop_pages(call);
	history_resolve(call, on_restore_resolved);
}

static void on_restored(struct call *call, struct reply *reply)
{
	if (reply->err == ZK_MARSHALLING_ERROR) {
		call_fail_for_level(call, "a restore needs feature version 5");
		return;
	}
	if (!call_expect_ok(call, reply))
		return;
	struct wire_multi_header header;
	struct wire_if_response choice;
	API_DECODE(reply, multi_header, &header);
	API_DECODE(reply, if_response, &choice);
	if (choice.first_false >= 0 ||
		past_is_conflict(choice.err, states_of(call)->to.count == 0)) {
		try_again(call);
	} else if (choice.err != ZK_OK) {
		fail_step(call, choice.err, reply->body);
	} else {
		states_of(call)->zxid = reply->zxid;
		raise_next_counter(call, reply);
	}
}

static void on_authors(struct call *call, struct reply *reply);

static void ask_authors(struct call *call, struct wire_history_position to)
{
	ask_changes(call, WIRE_HISTORY_FLAG_BACKWARDS | WIRE_HISTORY_FLAG_PARTIAL,
		position_after(history_of(call)->from.zxid), to, on_authors);
}

/* The plan stands without its authors, so what cannot be read only makes their list incomplete. */
static void on_authors(struct call *call, struct reply *reply)
{
	struct states_call *s = states_of(call);
	if (reply->err != ZK_OK) {
		s->authors.incomplete = true;
		answer_plan(call);
		return;
	}
	struct pando_history *page = history_decode(reply);
	for (size_t i = 0; i < page->change_count; i++)
		past_authors_add(&s->authors, page->changes[i]);
	bool goes_on = page->stop == PANDO_STOP_MORE && ++s->scan_pages < AUTHOR_PAGES_MAX;
	s->authors.incomplete |= page->hidden_count > 0 ||
				 (!goes_on && page->stop != PANDO_STOP_END);
	if (goes_on)
		ask_authors(call, next_of(page));
	else
		answer_plan(call);
	rt_free(page);
}

static void answer_dry_run(struct call *call)
{
	struct states_call *s = states_of(call);
	past_authors_init(&s->authors, &s->plan, s->by.text != NULL ? &s->by : NULL);
	s->scan_pages = 0;
	if (s->plan.write_count > 0)
		ask_authors(call, position_after(s->to_zxid));
	else
		answer_plan(call);
}

static void fail_conflict(struct call *call)
{
	const struct past_step *step = states_of(call)->plan.steps;
	while (step->action < PAST_SKIP_HELD)
		step++;
	struct http_error error = call_error_of(call, ZK_BAD_VERSION);
	error.path = step->path;
	error.message = past_action_reason(step->action);
	error.remedy =
		"nothing was restored; ?dry-run lists the conflicts, and ?skip-conflicts writes the rest";
	call_fail(call, error);
}

static void restore(struct call *call)
{
	struct states_call *s = states_of(call);
	if (!check_found(call))
		return;
	if (s->by.text != NULL)
		past_undo_plan(&s->undo, call->path, &s->from, &s->to, &s->plan);
	else
		past_plan_init(&s->plan, &s->from, &s->to, true);
	if (s->plan.hidden != NULL) {
		struct http_error error = call_error_of(call, ZK_NO_AUTH);
		error.path = s->plan.hidden;
		error.message = "the caller may not read this node or its whole ACL, then or now";
		call_fail(call, error);
		return;
	}
	if (s->dry_run) {
		answer_dry_run(call);
		return;
	}
	if (!s->force && past_needs_force(&s->plan, call->path)) {
		call_refuse(call, "%s; confirm with ?force",
			s->by.text != NULL
				? "the undo is of /, or deletes the node and all below it"
			: s->plan.deletes_root
				? "the node did not exist then, so the restore deletes it and all below it"
				: "restoring / takes every application's nodes back");
		return;
	}
	if (s->plan.conflict_count > 0 && !s->skips_conflicts) {
		fail_conflict(call);
		return;
	}
	if (s->plan.write_count == 0) {
		raise_next_counter(call, NULL);
		return;
	}
	struct rt_buf *body = call_body(call);
	s->counters_raised = past_atomic_counter(&s->plan) != NULL;
	size_t parts = s->counters_raised;
	for (const struct past_step *step = s->plan.steps;
		step < s->plan.steps + s->plan.write_count; step++) {
		parts += parts_of(step);
		call->value_bytes += past_is_key_write(step) ? step->then->data_len : 0;
	}
	put_condition(body, s, parts);
	for (size_t i = 0; i < s->plan.write_count; i++)
		put_step(body, &s->plan.steps[i]);
	if (s->counters_raised > 0)
		put_counter(body, past_atomic_counter(&s->plan));
	api_put_multi_end(body);
	if (call_body_fits(call))
		call_write(call, WIRE_OP_MULTI, 0, on_restored);
	else
		history_fail_too_large(call);
}

static void on_undone_changes(struct call *call, struct reply *reply);

static void ask_undone_changes(struct call *call, struct wire_history_position from)
{
	ask_changes(call, WIRE_HISTORY_FLAG_DATA | WIRE_HISTORY_FLAG_ACL, from,
		position_after(states_of(call)->to_zxid), on_undone_changes);
}

static void fail_undo(struct call *call, int32_t err, const char *path, const char *message)
{
	struct http_error error = call_error_of(call, err);
	error.path = path;
	error.message = message;
	call_fail(call, error);
}

static void on_undone_changes(struct call *call, struct reply *reply)
{
	struct states_call *s = states_of(call);
	if (!call_expect_ok(call, reply))
		return;
	struct pando_history *page = history_decode(reply);
	size_t at = 0;
	call->collected -= s->undo.bytes;
	while (at < page->change_count && past_undo_add(&s->undo, page->changes[at]))
		at++;
	call->collected += s->undo.bytes;
	if (at < page->change_count)
		fail_undo(call, ZK_NO_AUTH, page->changes[at]->path,
			"seeing who changed this node needs the admin permission, so nothing was restored");
	else if (page->hidden_count > 0)
		fail_undo(call, ZK_NO_AUTH, call->path,
			"the caller may not read every change in the subtree, so nothing was restored");
	else if (page->stop != PANDO_STOP_END && page->stop != PANDO_STOP_MORE)
		fail_undo(call, ZK_HISTORY_GAP, call->path,
			"?by needs every change since ?at, but some are missing or were folded");
	else if (s->undo.bytes > API_PAGE_BYTES || ++s->scan_pages >= SCAN_PAGES_MAX)
		history_fail_too_large(call);
	else if (page->stop == PANDO_STOP_MORE)
		ask_undone_changes(call, next_of(page));
	else
		restore(call);
	rt_free(page);
}

static void begin_plan(struct call *call)
{
	struct states_call *s = states_of(call);
	if (s->by.text == NULL) {
		restore(call);
		return;
	}
	past_undo_init(&s->undo, s->by, true);
	ask_undone_changes(call, position_after(s->history.from.zxid));
}

static void on_recent_changes(struct call *call, struct reply *reply);

static void ask_recent_changes(struct call *call, struct wire_history_position from)
{
	ask_changes(call, 0, from, position_after(states_of(call)->to_zxid), on_recent_changes);
}

static void on_recent_changes(struct call *call, struct reply *reply)
{
	if (!call_expect_ok(call, reply))
		return;
	struct pando_history *page = history_decode(reply);
	size_t at = 0;
	while (at < page->change_count && !past_interferes(page->changes[at], true))
		at++;
	if (at < page->change_count || page->hidden_count > 0)
		fail_changed(call, at < page->change_count ? page->changes[at]->path : call->path);
	else if (page->stop == PANDO_STOP_END)
		begin_plan(call);
	else if (page->stop != PANDO_STOP_MORE)
		call_fail_with(call, ZK_HISTORY_GAP);
	else if (++states_of(call)->scan_pages >= SCAN_PAGES_MAX)
		history_fail_too_large(call);
	else
		ask_recent_changes(call, next_of(page));
	rt_free(page);
}

/* The transaction's condition covers the time since the subtree was read, and the history the time before. */
static void check_unchanged(struct call *call)
{
	int64_t since = history_of(call)->to.zxid;
	if (since < states_of(call)->to_zxid && !states_of(call)->allows_writers)
		ask_recent_changes(call, position_after(since));
	else
		begin_plan(call);
}

void api_post_history_restore(struct http_request *req, void *arg)
{
	static const char *const known[] = { "at", "by", "dry-run", "force", "if-unchanged-since",
		"skip-conflicts", NULL };
	struct states_call *s = states_new(req, arg, known, check_unchanged);
	if (s == NULL)
		return;
	struct call *call = &s->history.call;
	if (past_is_system_node(call->path)) {
		call_refuse(call, "/zookeeper cannot be restored");
		return;
	}
	if (!call_flag(call, "dry-run", &s->dry_run) || !call_flag(call, "force", &s->force) ||
		!call_flag(call, "skip-conflicts", &s->skips_conflicts) ||
		!history_take_point(call, "at", true, &s->history.from) ||
		!history_take_point(call, "if-unchanged-since", false, &s->history.to))
		return;
	const char *by = http_query(req, "by");
	if (by != NULL && !past_parse_who(by, &s->by)) {
		call_refuse(call,
			"?by must be a session id such as 0x1f, or an identity such as digest:ann");
		return;
	}
	s->allows_writers = by != NULL && !s->history.to.given;
	call->sync = true;
	history_resolve(call, on_restore_resolved);
}
