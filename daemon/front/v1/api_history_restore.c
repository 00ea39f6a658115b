/* POST /v1/history/restore and /v1/history/undo: each runs a past_restore against a shard. */
#include "common/history/past_restore.h"
#include "daemon/front/v1/api_history_extent.h"
#include "schema/keys_gen.h"

#define OPEN_PAGES_MAX 1000 /* of changes up to the present, which writers could prolong for ever */
#define RESUME_REMEDY "a part may have been undone; repeat the request to continue"
#define VALUE_STEPS_MAX 200 /* that come with their values */

struct restore_call {
	struct extent_call search;
	struct past_who by;
	struct past_restore_options options;
	struct past_restore x;
	struct past_id id; /* of an undo */
	int open_pages;
	struct rt_buf author;
	bool with_data;
	size_t value_steps; /* how many steps of the reply have data */
};

static struct restore_call *restore_of(struct call *call) { return (struct restore_call *)call; }

/* Continues the restore once it has been given what it asked for. */
static void proceed(struct call *call);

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
	RT_APPEND(body, keys_attributes_request, &q);
}

/* The number of operations that put_step makes of a step. */
static size_t parts_of(const struct past_step *step)
{
	return past_is_key_write(step) || past_amends(step) ? 2 : 1;
}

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
	if (!step->inherits_acl)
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
	if (past_amends(step)) {
		api_put_multi_op(body, WIRE_OP_PANDO_AMEND);
		API_PUT(body, amend_request, path, step->version, step->aversion, step->persists);
	}
	api_node_done(&node);
}

static void put_record(struct rt_buf *body, const struct past_record *record)
{
	struct api_node node;
	api_node_init(&node);
	node.null_data = false;
	node.sequential = true;
	rt_buf_put(&node.data, record->data, record->data_len);
	if (record->acl != NULL)
		put_acl(&node, record->acl);
	api_put_multi_create(body, rt_slice_str(record->path), &node);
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

/* False if the server would not accept the transaction. A key would be spent by an empty else branch, and the next
 * plan could not use it, so a transaction with the key gets a branch that fails. */
static bool put_txn(struct call *call, const struct past_txn *txn, bool with_key)
{
	struct rt_buf *body = call_body(call);
	struct guards guards = { .count = 0 };
	size_t parts = txn->record_count + (txn->counter != NULL);
	call->value_bytes = 0;
	for (const struct past_step *step = txn->steps; step < txn->steps + txn->step_count;
		step++) {
		parts += parts_of(step);
		call->value_bytes += past_is_key_write(step) ? step->then->data_len : 0;
	}
	rt_buf_init(&guards.encoded, SIZE_MAX);
	past_txn_guards(txn, put_guard, &guards);
	api_put_multi_op(body, WIRE_OP_PANDO_IF);
	API_PUT(body, if_request, { guards.encoded.p, (uint32_t)guards.encoded.len, guards.count },
		(uint32_t)parts);
	rt_buf_done(&guards.encoded);
	for (size_t i = 0; i < txn->step_count; i++)
		put_step(body, &txn->steps[i]);
	for (size_t i = 0; i < txn->record_count; i++)
		put_record(body, &txn->records[i]);
	if (txn->counter != NULL)
		put_counter(body, txn->counter);
	if (with_key) {
		api_put_multi_op(body, WIRE_OP_CHECK);
		API_PUT(body, check_version_request, rt_slice_str(txn->steps->path), INT32_MIN);
	}
	api_put_multi_end(body);
	return call_body_fits(call);
}

static const struct past_step *failed_step(const struct past_txn *txn, struct rt_reader results)
{
	size_t part, at = 0;
	if (api_multi_error(results, &part) == ZK_OK)
		return NULL;
	while (at < txn->step_count && part >= parts_of(&txn->steps[at]))
		part -= parts_of(&txn->steps[at++]);
	return at < txn->step_count ? &txn->steps[at] : NULL;
}

static void on_written(struct call *call, struct reply *reply)
{
	struct past_restore *x = &restore_of(call)->x;
	x->result = reply->err;
	if (reply->err == ZK_OK) {
		size_t part;
		struct wire_multi_header header;
		struct wire_if_response choice;
		API_DECODE(reply, multi_header, &header);
		API_DECODE(reply, if_response, &choice);
		bool ran_else =
			choice.first_false >= 0 &&
			(choice.err == ZK_OK || api_multi_error(reply->body, &part) != ZK_OK);
		x->result = ran_else ? ZK_BAD_VERSION : choice.err;
		x->failed_step =
			!ran_else && choice.err != ZK_OK ? failed_step(&x->txn, reply->body) : NULL;
	}
	if (x->result == ZK_OK && x->txn.step_count > 0)
		x->zxid = reply->zxid;
	proceed(call);
}

/* ---- Reading ---- */

static void on_changes(struct call *call, struct reply *reply);

static uint8_t scope_of(const struct past_read *read)
{
	static const uint8_t scopes[] = {
		[PAST_OF_SUBTREE] = WIRE_HISTORY_SCOPE_SUBTREE,
		[PAST_OF_NODE] = WIRE_HISTORY_SCOPE_NODE,
		[PAST_OF_COMMAND] = WIRE_HISTORY_SCOPE_COMMAND,
		[PAST_OF_WRITER] = WIRE_HISTORY_SCOPE_WRITER,
	};
	return scopes[read->scope];
}

/* `next` is where the last page ended, or NULL. */
static void ask_changes(struct call *call, const struct pando_position *next)
{
	const struct past_read *read = &restore_of(call)->x.read;
	struct wire_history_position from = { read->after_zxid + 1, 0 }, to = { read->zxid + 1, 0 };
	if (next != NULL)
		*(read->is_survey ? &to : &from) =
			(struct wire_history_position){ next->zxid, next->index };
	int flags = HISTORY_PLAN_FLAGS |
		    (read->with_values ? WIRE_HISTORY_FLAG_DATA | WIRE_HISTORY_FLAG_ACL : 0) |
		    (read->with_acls ? WIRE_HISTORY_FLAG_ACL : 0) |
		    (read->is_survey ? WIRE_HISTORY_FLAG_BACKWARDS | WIRE_HISTORY_FLAG_PARTIAL : 0);
	struct rt_buf *body = call_body(call);
	API_PUT(body, history_changes_request, .scope = scope_of(read), .flags = (uint8_t)flags,
		.path = rt_slice_str(read->path), .session_id = read->key, .from = from, .to = to);
	call_read(call, WIRE_OP_PANDO_HISTORY_CHANGES, 0, on_changes);
}

static void on_changes(struct call *call, struct reply *reply)
{
	struct restore_call *s = restore_of(call);
	struct past_read *read = &s->x.read;
	read->is_incomplete = true;
	read->is_denied = reply->err == ZK_NO_AUTH;
	if (read->is_survey && reply->err != ZK_OK) {
		proceed(call);
		return;
	}
	if (!call_expect_ok(call, reply))
		return;
	struct pando_history *page = history_decode(reply);
	bool wants_more = true;
	call->collected -= past_restore_bytes(&s->x);
	for (size_t i = 0; wants_more && i < page->change_count; i++)
		wants_more = past_restore_take(&s->x, page->changes[i]);
	call->collected += past_restore_bytes(&s->x);
	read->hidden_count += page->hidden_count;
	past_read_end(read, page);
	bool may_ask = read->zxid >= 0 || ++s->open_pages < OPEN_PAGES_MAX;
	if (wants_more && page->stop == PANDO_STOP_MORE && may_ask)
		ask_changes(call, &page->next);
	else if (!wants_more || !read->is_incomplete || read->is_survey)
		proceed(call);
	else if (page->stop == PANDO_STOP_MORE)
		history_fail_too_large(call);
	else
		call_fail_with(call, ZK_HISTORY_GAP);
	rt_free(page);
}

static void on_parent(struct call *call, struct reply *reply)
{
	struct past_restore *x = &restore_of(call)->x;
	struct wire_stat stat = { 0 };
	if (reply->err == ZK_OK)
		API_DECODE(reply, stat, &stat);
	x->result = reply->err;
	x->parent_owner = api_owner_of(&stat);
	proceed(call);
}

static void ask_parent(struct call *call)
{
	struct rt_buf *body = call_body(call);
	API_PUT(body, path_watch_request, path_parent(rt_slice_str(restore_of(call)->x.read.path)),
		false);
	call_read(call, WIRE_OP_EXISTS, 0, on_parent);
}

static void on_acl(struct call *call, struct reply *reply)
{
	struct past_restore *x = &restore_of(call)->x;
	struct wire_get_acl_response node = { 0 };
	if (!call_expect_answer(call, reply))
		return;
	if (reply->err == ZK_OK)
		API_DECODE(reply, get_acl_response, &node);
	x->result = reply->err;
	x->world_perms = 0;
	struct rt_reader entries = rt_reader_of(node.acl.p, node.acl.bytes);
	for (int32_t i = 0; i < node.acl.count; i++) {
		struct wire_acl entry;
		PORT_DECODE(&entries, wire_acl, &entry);
		x->world_perms |= rt_slice_is(entry.id.scheme, "world") ? entry.perms : 0;
	}
	proceed(call);
}

static void on_states(struct call *call)
{
	restore_of(call)->x.read.is_partial = history_of(call)->pair.touched.is_complete;
	proceed(call);
}

static void on_present(struct call *call)
{
	restore_of(call)->x.base = history_of(call)->status->newest_zxid;
	proceed(call);
}

/* ---- Outcomes ---- */

static json_t *losses_json(const struct past_survey *survey)
{
	json_t *all = json_array();
	for (size_t i = 0; i < survey->loss_count; i++) {
		const struct past_loss *loss = &survey->losses[i];
		json_t *one = api_json_at(rt_slice_str(loss->path));
		os_json_set(one, "session",
			json_sprintf("0x%llx", (unsigned long long)loss->session_id));
		os_json_set(one, "nodes", json_integer((json_int_t)loss->node_count));
		os_json_append(all, one);
	}
	return all;
}

static size_t data_bytes(const struct pando_past_node *node)
{
	return node != NULL ? node->data_len : 0;
}

static size_t count_value_steps(const struct past_plan *plan)
{
	size_t count = 0;
	for (size_t bytes = 0;
		count < plan->write_count && count < VALUE_STEPS_MAX && bytes < API_PAGE_BYTES / 4;
		count++)
		bytes += data_bytes(plan->steps[count].now) + data_bytes(plan->steps[count].then);
	return count;
}

static json_t *step_json(struct call *call, size_t index)
{
	const struct past_step *step = &restore_of(call)->x.plan.steps[index];
	json_t *object = api_json_at(rt_slice_str(step->path));
	os_json_set(object, "action", json_string(past_action_name(step->action)));
	if (past_step_reason(step) != NULL)
		os_json_set(object, "reason", json_string(past_step_reason(step)));
	if (index < restore_of(call)->value_steps) {
		history_json_set_version(
			object, "before", step->action != PAST_CREATE ? step->now : NULL, true);
		history_json_set_version(
			object, "after", step->action != PAST_DELETE ? step->then : NULL, true);
	}
	return object;
}

static void fail_incomplete(struct call *call, json_t *restored)
{
	const struct past_plan *plan = &restore_of(call)->x.plan;
	const struct past_step *step = plan->steps;
	while (step->action != PAST_SKIP_UNKNOWN)
		step++;
	json_t *extra = json_object();
	os_json_set(restored, "steps", json_array());
	os_json_set(extra, "restored", restored);
	call_fail_with_items(call,
		(struct http_error){ .status = 409,
			.code = "incomplete",
			.message =
				"the history does not know all of the past of the paths marked skip-unknown, "
				"so they are not fully restored; all other steps were carried out",
			.remedy =
				"set those nodes yourself, or restore them to another point or through another member",
			.path = step->path,
			.extra = extra },
		plan->step_count, step_json);
}

static void answer_with_steps(struct call *call, json_t *summary)
{
	struct restore_call *s = restore_of(call);
	const struct past_plan *plan = &s->x.plan;
	s->value_steps = s->with_data ? count_value_steps(plan) : 0;
	if (plan->unknown_count == 0 || s->x.options.dry_run) {
		call_list_begin(call, summary, "steps");
		call_list_add_items(call, 0, plan->step_count, step_json);
		call_list_answer(call, json_object());
	} else {
		fail_incomplete(call, summary);
	}
}

static bool is_too_large(struct call *call, const struct past_restore *x)
{
	if (!x->options.atomic || x->plan.write_count == 0)
		return false;
	struct past_txn whole = past_txn_at(&x->plan, 0, x->options.transaction_bytes, 0);
	bool fits = put_txn(call, &whole, true);
	rt_buf_done(&call->body);
	rt_buf_init(&call->body, SIZE_MAX);
	return !fits;
}

static void answer_plan(struct call *call)
{
	const struct past_restore *x = &restore_of(call)->x;
	json_t *object = api_json_at(rt_slice_str(call->path));
	os_json_set(object, "at", json_integer(x->options.at));
	os_json_set(object, "base", json_integer(x->base));
	os_json_set(object, "dryRun", json_boolean(x->options.dry_run));
	os_json_set(object, "needsForce",
		json_boolean(x->options.extent == NULL && past_needs_force(&x->plan, call->path)));
	os_json_set(object, "writes", json_integer((json_int_t)x->plan.write_count));
	os_json_set(object, "transactions", json_integer((json_int_t)past_restore_transactions(x)));
	if (x->zxid != 0)
		os_json_set(object, "zxid", json_integer(x->zxid));
	os_json_set(object, "conflicts", json_integer((json_int_t)x->plan.conflict_count));
	os_json_set(object, "lostVersions", json_integer((json_int_t)x->lost_versions));
	os_json_set(object, "lostEphemerals", losses_json(&x->survey));
	os_json_set(object, "unknown", json_integer((json_int_t)x->plan.unknown_count));
	if (x->options.is_undo)
		os_json_set(object, "complete", json_boolean(past_restore_is_complete(x)));
	if (x->options.extent != NULL)
		os_json_set(object, "id", json_string(past_id_format(x->options.extent->id).text));
	else if (x->options.by != NULL)
		os_json_set(object, "by", os_json_text(rt_slice_str(x->options.by->text)));
	if (past_restore_has_risk(x)) {
		char *risk = past_verdict_text(&x->verdict);
		os_json_set(object, "warning", os_json_text(rt_slice_str(risk)));
		rt_free(risk);
	}
	if (x->options.dry_run) {
		history_json_set_authors(object, &x->authors);
		os_json_set(object, "tooLarge", json_boolean(is_too_large(call, x)));
	}
	answer_with_steps(call, object);
}

/* A message or a remedy that is NULL is the error's usual one. */
static void fail(struct call *call, int32_t err, const char *message, const char *remedy)
{
	struct http_error error = call_error_of(call, err);
	error.path = restore_of(call)->x.culprit;
	error.message = message ?: error.message;
	error.remedy = restore_of(call)->x.transactions > 0 ? RESUME_REMEDY : remedy ?: error.remedy;
	call_fail(call, error);
}

static void fail_refused(struct call *call, const struct past_restore *x)
{
	const char *lease = x->failed_step != NULL ? past_lease_refusal(x->failed_step, x->result)
						   : NULL;
	if (x->result == PANDO_TOO_LARGE)
		history_fail_too_large(call);
	else
		fail(call, x->result, lease, lease != NULL ? "try again" : NULL);
}

static void fail_moved(struct call *call, const struct past_verdict *verdict)
{
	char *risk = past_verdict_text(verdict);
	fail(call, ZK_BAD_VERSION, risk,
		verdict->is_final
			? "nothing was changed; use pando mv, or pando undo with the id and the old path"
			: "nothing was restored; move it back, or go on anyway with ?skip-conflicts");
	rt_free(risk);
}

static void answer(struct call *call)
{
	const struct past_restore *x = &restore_of(call)->x;
	switch (x->outcome) {
	case PAST_RESTORED:
		answer_plan(call);
		break;
	case PAST_NEVER_EXISTED:
		history_fail_never_existed(call);
		break;
	case PAST_HIDDEN_NODE:
		fail(call, ZK_NO_AUTH,
			"the caller may not read this node or its whole ACL, then or now", NULL);
		break;
	case PAST_HIDDEN_AUTHOR:
		fail(call, ZK_NO_AUTH,
			"seeing who changed this node needs the admin permission, so nothing was restored",
			NULL);
		break;
	case PAST_HIDDEN_CHANGES:
		fail(call, ZK_NO_AUTH,
			"the caller may not read every change in the subtree, so nothing was restored",
			NULL);
		break;
	case PAST_UNDO_TOO_LARGE:
	case PAST_NOT_ATOMIC:
		history_fail_too_large(call);
		break;
	case PAST_NO_PARENT:
		fail(call, ZK_NO_NODE, "the node's parent does not exist any more",
			"restore that as well, or create it first");
		break;
	case PAST_NEEDS_FORCE:
		call_refuse(call, "%s; confirm with ?force",
			x->options.by != NULL
				? "the undo is of /, or deletes the node and all below it"
			: x->plan.deletes_root
				? "the node did not exist then, so the restore deletes it and all below it"
				: "restoring / takes every application's nodes back");
		break;
	case PAST_HAS_CONFLICTS:
		fail(call, ZK_BAD_VERSION, past_step_reason(x->failed_step),
			past_restore_would_reopen(x)
				? "nothing was restored; ?skip-conflicts leaves closed what has been closed since, "
				  "and ?reopen opens it"
				: "nothing was restored; ?dry-run lists the conflicts, "
				  "and ?skip-conflicts writes the rest");
		break;
	case PAST_LOSES_MOVED_NODES:
		fail_moved(call, &x->verdict);
		break;
	case PAST_WRITTEN_MEANWHILE:
		fail(call, ZK_BAD_VERSION, "somebody has written in the subtree meanwhile",
			"nothing was restored; look at the changes, and try again");
		break;
	case PAST_REFUSED:
		fail_refused(call, x);
		break;
	}
}

/* ---- The loop ---- */

/* An undo of several transactions must not stop halfway because a browser tab was closed. */
static void ignore_close(struct call *call) {}

/* False if the transaction is too large. The Idempotency-Key goes with the one that completes the plan. */
static bool ask_write(struct call *call, struct past_restore *x)
{
	bool with_key = call->has_key && x->done < x->plan.write_count &&
			x->txn.steps == x->plan.steps + x->done &&
			x->done + x->txn.step_count == x->plan.write_count;
	if (!put_txn(call, &x->txn, with_key)) {
		x->result = PANDO_TOO_LARGE;
		return false;
	}
	if (x->txn.step_count < x->plan.write_count && !x->options.atomic) {
		call->on_close = ignore_close;
		call->outage_remedy = RESUME_REMEDY;
	}
	if (past_restore_begins_split(x))
		call->verb = PAST_SPLIT_UNDO;
	call_write(call, WIRE_OP_MULTI, with_key ? CALL_FINAL | CALL_NO_REPLAY : 0, on_written);
	return true;
}

/* False if the need is met without a request. A repeat finds another tree than its first attempt did. So the key is
 * looked up before an answer for which nothing was written, and before writes that do not carry it. */
static bool ask(struct call *call, struct past_restore *x)
{
	switch (x->need) {
	case PAST_NEED_NOTHING:
		if (x->transactions == 0)
			call_refuse_unless_applied(call, answer);
		else
			answer(call);
		break;
	case PAST_NEED_PRESENT:
		history_drop_pages(call);
		history_resolve(call, on_present);
		break;
	case PAST_NEED_STATE:
		history_read_state_at(call, x->read.path, scope_of(&x->read), x->read.zxid,
			x->read.state, proceed);
		break;
	case PAST_NEED_STATES:
		history_read_pair(call,
			(struct history_pair){ x->read.path, { x->read.after_zxid, x->read.zxid },
				{ x->read.earlier, x->read.state }, .then = on_states });
		break;
	case PAST_NEED_CHANGES:
		ask_changes(call, NULL);
		break;
	case PAST_NEED_PARENT:
		ask_parent(call);
		break;
	case PAST_NEED_ACL:
		API_PUT(call_body(call), get_acl_request, rt_slice_str(x->read.path));
		call_read(call, WIRE_OP_GET_ACL, 0, on_acl);
		break;
	case PAST_NEED_REVIEW:
		if (!call->has_key || !past_restore_begins_split(x))
			return false;
		call_refuse_unless_applied(call, proceed);
		break;
	case PAST_NEED_WRITE:
		return ask_write(call, x);
	}
	return true;
}

static void meet_needs(struct call *call)
{
	while (!ask(call, &restore_of(call)->x))
		past_restore_continue(&restore_of(call)->x);
}

static void proceed(struct call *call)
{
	past_restore_continue(&restore_of(call)->x);
	meet_needs(call);
}

static void begin(struct call *call)
{
	struct restore_call *s = restore_of(call);
	s->options.roots = s->search.subtrees;
	s->options.root_count = s->search.subtree_count;
	past_restore_init(&s->x, &s->options);
	meet_needs(call);
}

static void on_resolved(struct call *call)
{
	struct restore_call *s = restore_of(call);
	s->options.at = s->search.history.from.zxid;
	s->options.base = s->search.history.status->newest_zxid;
	s->options.unchanged_since = s->search.history.to.given ? s->search.history.to.zxid : -1;
	begin(call);
}

static void clean(struct call *call)
{
	past_restore_done(&restore_of(call)->x);
	rt_buf_done(&restore_of(call)->author);
	extent_clean(call);
}

/* NULL if the request has been refused. */
static struct restore_call *restore_new(
	struct http_request *req, void *arg, const char *const *known, const char *verb)
{
	struct restore_call *s = history_new(arg, req, sizeof *s, known);
	if (s == NULL || !call_take_path(&s->search.history.call, false))
		return NULL;
	struct call *call = &s->search.history.call;
	call->clean = clean;
	call->verb = verb;
	call->sync = true;
	rt_buf_init(&s->author, SIZE_MAX);
	rt_buf_fmt(&s->author, "(HTTP from %s)%c", http_caller(req)->address, '\0');
	s->options = (struct past_restore_options){ .paths = &call->path,
		.path_count = 1,
		.atomic = true,
		.session_id = -1, /* its writes share a session with those of other callers */
		.author = (const char *)s->author.p,
		.can_amend = true,
		.transaction_bytes = SIZE_MAX,
		.undo_bytes_max = API_PAGE_BYTES };
	bool is_valid = call_flag(call, "dry-run", &s->options.dry_run) &&
			call_flag(call, "data", &s->with_data) &&
			call_flag(call, "skip-conflicts", &s->options.skips_conflicts) &&
			(s->options.dry_run || call_take_key(call, known));
	return is_valid ? s : NULL;
}

void api_post_history_restore(struct http_request *req, void *arg)
{
	static const char *const known[] = { "at", "by", "dry-run", "force", "if-unchanged-since",
		"skip-conflicts", "reopen", "data", NULL };
	struct restore_call *s = restore_new(req, arg, known, "restore");
	if (s == NULL)
		return;
	struct call *call = &s->search.history.call;
	const char *by = http_query(req, "by");
	s->options.by = by != NULL ? &s->by : NULL;
	if (past_is_system_node(call->path)) {
		call_refuse(call, "/zookeeper cannot be restored");
		return;
	}
	if (!call_flag(call, "force", &s->options.force) ||
		!call_flag(call, "reopen", &s->options.reopens) ||
		!history_take_point(call, "at", true, &s->search.history.from) ||
		!history_take_point(call, "if-unchanged-since", false, &s->search.history.to))
		return;
	if (by != NULL && !past_parse_who(by, &s->by)) {
		call_refuse(call,
			"?by must be a session id such as 0x1f, or an identity such as digest:ann");
		return;
	}
	extent_prepare(call, on_resolved);
}

/* ---- An undo by id ---- */

static void on_extent(struct call *call, int32_t result)
{
	struct restore_call *s = restore_of(call);
	struct past_extent *e = &s->search.extent;
	if (result == PANDO_TOO_LARGE) {
		history_fail_too_large(call);
	} else if (result != ZK_OK) {
		call_fail_with(call, result);
	} else if (e->unseen_count > 0 || (e->query.is_denied && e->region_count == 0)) {
		fail(call, ZK_NO_AUTH,
			"some of its changes are out of the caller's sight, so nothing was undone",
			"use pando undo, which can undo a part");
	} else if (e->system_count > 0) {
		call_refuse(call,
			"an undo does not reverse changes in /zookeeper, such as of accounts, roles or quotas; "
			"`pando undo %s` prints the commands that do",
			past_id_format(e->id).text);
	} else if (e->region_count == 0) {
		fail(call, ZK_NO_NODE, "no recorded change has this id",
			"/v1/history/commands lists the ids");
	} else {
		past_restore_aim(&s->options, e);
		begin(call);
	}
}

static void find_extent(struct call *call) { extent_find(call, restore_of(call)->id, on_extent); }

static bool take_split(struct restore_call *s)
{
	struct call *call = &s->search.history.call;
	bool splits = false;
	if (!call_flag(call, "split", &splits))
		return false;
	if (splits) {
		s->options.atomic = false;
		s->options.transaction_bytes = call->api->frame_bytes;
		s->options.undo_bytes_max = s->search.history.extra_bytes =
			history_undo_bytes(call);
	}
	return true;
}

void api_post_history_undo(struct http_request *req, void *arg)
{
	static const char *const known[] = { "id", "dry-run", "skip-conflicts", "reopen", "split",
		"data", NULL };
	struct restore_call *s = restore_new(req, arg, known, "undo");
	if (s == NULL || !take_split(s))
		return;
	struct call *call = &s->search.history.call;
	if (!call_flag(call, "reopen", &s->options.reopens))
		return;
	if (!past_id_parse(http_query(req, "id") ?: "", &s->id)) {
		call_refuse(call, "?id must be an id from /v1/history/commands");
		return;
	}
	s->search.bytes_max = s->options.undo_bytes_max;
	extent_prepare(call, find_extent);
}
