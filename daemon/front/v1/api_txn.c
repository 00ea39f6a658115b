/* POST /v1/txn: several writes that are applied together or not at all, or several reads as of one
 * zxid; or conditions that choose between two lists of both. */
#include "daemon/core/state/view.h"
#include "daemon/front/v1/api_guard.h"
#include "daemon/front/v1/api_use.h"
#include "schema/runtime/rt_auto.h"

/* What the guards make of one operation. */
struct verdict {
	/* In a branch, which may not run, an operation that they refuse is sent as a check that fails. */
	enum { ALLOWED, BREAKS_LOCK, IS_UNSEARCHED, EXPOSES_SECRET } refusal;
	char *culprit; /* the lock's node, or the secret's property */
	struct set_verdict set;
	struct subtree_check subtree; /* of a recursive delete */
	struct delete_verdict delete;
};

struct txn_call {
	struct call call;
	struct api_txn txn;
	struct verdict *verdicts; /* for each path */
	size_t verdict_count;
	struct write_guard guard;
	int64_t deadline_ms; /* of call_may_retry */
	/* The operation at which the last attempt failed, and subtree_check.zxid of it. */
	size_t failed_at;
	int64_t failed_zxid;
	struct api_set set;
	/* A pass over the paths. */
	size_t checked;      /* paths so far */
	const char *path;    /* the next, in txn.paths */
	struct rt_buf meant; /* what those so far stand for */
};

static struct txn_call *txn_call_of(struct call *call) { return (struct txn_call *)call; }

static struct api_txn *txn_of(struct call *call) { return &txn_call_of(call)->txn; }

static void clean_txn(struct call *call)
{
	struct txn_call *t = txn_call_of(call);
	for (size_t i = 0; i < t->verdict_count; i++)
		rt_free(t->verdicts[i].culprit);
	rt_free(t->verdicts);
	t->verdicts = NULL;
	t->verdict_count = 0;
	api_txn_done(&t->txn);
	t->txn = (struct api_txn){ 0 };
	guard_done(&t->guard);
	rt_buf_done(&t->meant);
}

static const char *next_path(const char *path) { return path + strlen(path) + 1; }

static const char *path_at(const struct api_txn *txn, size_t index)
{
	const char *path = (const char *)txn->paths.p;
	for (size_t i = 0; i < index; i++)
		path = next_path(path);
	return path;
}

/* The operations that ran. */
struct branch {
	const char *name; /* NULL without conditions */
	size_t first;     /* among the paths */
	size_t count;
	bool rolled_back;
};

/* Whether the caller's own amend follows the operation at this path. */
static bool is_amended(const struct api_txn *txn, size_t at)
{
	return at + 1 < txn->conditions + txn->count && txn->ops[at + 1].op == WIRE_OP_PANDO_AMEND;
}

static bool needs_amend(const struct verdict *v) { return v->set.persists && !v->set.is_in_server; }

/* Whether the guard has added one. */
static bool adds_amend(const struct txn_call *t, size_t at)
{
	return needs_amend(&t->verdicts[at]) && !is_amended(&t->txn, at);
}

static struct http_error operation_error(struct call *call, int32_t err, size_t at, bool is_amend)
{
	struct http_error error = call_error_of(call, err);
	if (err == ZK_IS_CONTAINER || (is_amend && err == ZK_NO_AUTH))
		error = api_container_error(call);
	if (err == ZK_NO_NODE)
		error.message = "the node, or the parent of a new one, does not exist";
	if (err == ZK_NOT_EMPTY)
		error.remedy =
			"delete them in earlier operations; \"recursive\" takes up to 10,000";
	error.path = path_at(txn_of(call), at);
	if (err == ZK_BAD_ARGUMENTS)
		call_explain_refusal(call, error.path, &error);
	return error;
}

/* `at` is among the paths. `err` counts only if no guard has refused the operation. */
static void fail_at(
	struct call *call, int32_t err, const struct branch *b, size_t at, bool is_amend)
{
	const struct verdict *v = &txn_call_of(call)->verdicts[at];
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	struct http_error error = operation_error(call, err, at, is_amend);
	if (v->refusal == BREAKS_LOCK) {
		error = api_lock_error(v->culprit);
	} else if (v->refusal == IS_UNSEARCHED) {
		error = operation_error(call, ZK_NOT_EMPTY, at, false);
		error.message = "there are too many nodes to search for locks";
		error.remedy = "delete them in several transactions, or use pando delete -r";
	} else if (v->refusal == EXPOSES_SECRET || err == ZK_IS_SECRET) {
		error = api_exposure_error(&v->set, "\"plaintext\": true", &text);
		error.path = path_at(txn_of(call), at);
	}
	error.extra = json_object();
	os_json_set(error.extra, "operation", json_integer((json_int_t)(at - b->first)));
	if (b->name != NULL)
		os_json_set(error.extra, "branch", json_string(b->name));
	call_fail(call, error);
}

static call_step_fn run_txn;

static void fail_operation(struct call *call, int32_t err, const struct branch *b, size_t part)
{
	struct txn_call *t = txn_call_of(call);
	size_t at = b->first;
	for (size_t parts; part >= (parts = 1 + adds_amend(t, at)); part -= parts)
		at++;
	const struct verdict *v = &t->verdicts[at];
	t->failed_at = at;
	t->failed_zxid = v->subtree.zxid;
	bool set_has_lost = err == ZK_BAD_VERSION && v->refusal == ALLOWED && v->set.is_retried;
	if (!set_has_lost && err != ZK_NEW_OWNER && (err != ZK_NOT_EMPTY || !v->delete.is_retried))
		fail_at(call, err, b, at, part > 0);
	else if (call_may_retry(call, &t->deadline_ms,
			 set_has_lost ? "\"plaintext\": true" : "?protect=false"))
		call_admit_json(call, run_txn);
}

/* Reads which branch ran. Fails the call and returns false if a condition could not be evaluated. */
static bool take_branch(struct call *call, struct reply *reply, struct branch *ret)
{
	const struct api_txn *txn = txn_of(call);
	struct wire_multi_header header;
	struct wire_if_response choice;
	size_t index;
	API_DECODE(reply, multi_header, &header);
	API_DECODE(reply, if_response, &choice);
	bool rolled_back = choice.err != ZK_OK;
	if (rolled_back && api_multi_error(reply->body, &index) == ZK_OK) {
		struct http_error error = call_error_of(call, choice.err);
		error.path = path_at(txn, (size_t)choice.first_false);
		call_fail(call, error);
		return false;
	}
	if (choice.first_false < 0)
		*ret = (struct branch){ "then", txn->conditions, txn->then_count, rolled_back };
	else
		*ret = (struct branch){ "else", txn->conditions + txn->then_count,
			txn->count - txn->then_count, rolled_back };
	return true;
}

static void list_result(struct call *call, struct reply *reply, struct rt_slice path)
{
	struct wire_multi_header header;
	API_DECODE(reply, multi_header, &header);
	if (header.type == WIRE_OP_ERROR) {
		struct wire_error_response error;
		API_DECODE(reply, error_response, &error);
		json_t *object = api_json_at(path);
		os_json_set(object, "error", json_string(call_error_of(call, error.err).code));
		call_list_add(call, object);
	} else if (op_creates(header.type)) {
		struct wire_create2_response node;
		API_DECODE(reply, create2_response, &node);
		call_list_add_node(call, node.path, NULL, &node.stat);
	} else if (op_def(header.type)->answer == OP_ANSWER_NONE) {
		call_list_add(call, api_json_at(path));
	} else {
		struct wire_get_data_response node = call_decode_node(call, reply, header.type);
		call_list_add_node(call, path, header.type == WIRE_OP_GET_DATA ? &node.data : NULL,
			&node.stat);
	}
}

/* By the reply, since one that an Idempotency-Key replays had other verdicts. */
static void skip_added_amend(const struct api_txn *txn, size_t at, struct reply *reply)
{
	struct reply rest = *reply;
	struct wire_multi_header header;
	API_DECODE(&rest, multi_header, &header);
	if (header.type == WIRE_OP_PANDO_AMEND && !is_amended(txn, at))
		*reply = rest;
}

static uint64_t result_bytes(const struct call *call, const struct reply *reply)
{
	uint64_t bytes = rt_left(&reply->body);
	rt_list_each (port_hub_loans(call->api->hub), link, next)
		bytes += rt_list_entry(link, struct key_loan, link)->bytes;
	return bytes;
}

static void on_done(struct call *call, struct reply *reply)
{
	const struct api_txn *txn = txn_of(call);
	struct branch branch = { .count = txn->count };
	if (!call_expect_ok(call, reply) ||
		(txn->conditions > 0 && !take_branch(call, reply, &branch)))
		return;
	/* Where get is allowed, an error may be only that of a missing node. */
	bool may_have_failed = txn->conditions > 0 ? branch.rolled_back : txn->op == WIRE_OP_MULTI;
	size_t index = 0;
	int32_t err = may_have_failed ? api_multi_error(reply->body, &index) : ZK_OK;
	if (err != ZK_OK) {
		fail_operation(call, err, &branch, index);
		return;
	}
	if (txn->op == WIRE_OP_MULTI_READ && result_bytes(call, reply) > API_PAGE_BYTES &&
		txn->count > 1) {
		call_fail(call, (struct http_error){ .status = 413,
					.code = "too_large",
					.message = "these nodes hold more than 4 MiB together",
					.remedy = "get fewer of them at a time" });
		return;
	}
	json_t *object = json_object();
	os_json_set(object, "zxid", json_integer(reply->zxid));
	if (branch.name != NULL)
		os_json_set(object, "branch", json_string(branch.name));
	call_list_begin(call, object, "results");
	const char *path = path_at(txn, branch.first);
	for (size_t i = 0; i < branch.count; i++, path = next_path(path)) {
		list_result(call, reply, rt_slice_str(path));
		skip_added_amend(txn, branch.first + i, reply);
	}
	call_set_index(call, reply->zxid);
	call_list_answer(call, json_object());
}

static bool parse_txn(struct call *call, struct api_txn_paths paths)
{
	struct rt_err err;
	return api_parse_txn(http_body(call->req), paths, txn_of(call), &err) ||
	       call_refuse(call, "%s", err.text);
}

/* ---- Sending: the parser's request, with the guards' verdicts ---- */

/* The operation at this path, with its header. The end of the multi follows the last. */
static struct rt_reader operation_at(const struct api_txn *txn, size_t at)
{
	size_t start = txn->ops[at].offset;
	size_t end =
		at + 1 < txn->conditions + txn->count
			? txn->ops[at + 1].offset
			: txn->body.len - wire_multi_header_size(&(struct wire_multi_header){ 0 });
	return rt_reader_of(txn->body.p + start, end - start);
}

static struct wire_set_data_request set_at(const struct api_txn *txn, size_t at)
{
	struct rt_reader reader = operation_at(txn, at);
	struct wire_multi_header header;
	struct wire_set_data_request set;
	PORT_DECODE(&reader, wire_multi_header, &header);
	PORT_DECODE(&reader, wire_set_data_request, &set);
	return set;
}

static void put_guarded(const struct txn_call *t, size_t at, const char *text, struct rt_buf *out)
{
	const struct verdict *v = &t->verdicts[at];
	struct rt_slice path = rt_slice_str(text);
	struct rt_reader reader = operation_at(&t->txn, at);
	int32_t op = t->txn.ops[at].op;
	if (v->refusal != ALLOWED) {
		api_put_multi_op(out, WIRE_OP_CHECK);
		API_PUT(out, check_version_request, path, GUARD_NO_VERSION);
	} else if (op == WIRE_OP_SET_DATA) {
		api_put_guarded_set(out, path, set_at(&t->txn, at).data, &v->set);
	} else if (op == WIRE_OP_REMOVE_RECURSIVE) {
		api_put_guarded_delete(out, path, WIRE_TXN_NODES_MAX, v->delete);
	} else if (op == WIRE_OP_PANDO_AMEND && v[-1].refusal != ALLOWED) {
		api_put_multi_op(out, WIRE_OP_CHECK); /* an amend needs its set */
		API_PUT(out, check_version_request, path, GUARD_ANY_VERSION);
	} else if (op == WIRE_OP_PANDO_AMEND) {
		struct wire_multi_header header;
		struct wire_amend_request amend;
		PORT_DECODE(&reader, wire_multi_header, &header);
		PORT_DECODE(&reader, wire_amend_request, &amend);
		api_put_multi_op(out, op);
		API_PUT(out, amend_request, path, amend.version, amend.aversion,
			needs_amend(&v[-1]));
	} else {
		rt_buf_put(out, reader.p, rt_left(&reader));
	}
	if (adds_amend(t, at)) {
		api_put_multi_op(out, WIRE_OP_PANDO_AMEND);
		API_PUT(out, amend_request, .path = path, .persists = true);
	}
}

static void put_conditions(const struct txn_call *t, struct rt_buf *out)
{
	struct rt_reader reader = rt_reader_of(t->txn.body.p, t->txn.body.len);
	struct wire_multi_header header;
	struct wire_if_request conditions;
	PORT_DECODE(&reader, wire_multi_header, &header);
	PORT_DECODE(&reader, wire_if_request, &conditions);
	uint32_t parts = (uint32_t)t->txn.then_count;
	for (size_t i = 0; i < t->txn.then_count; i++)
		parts += adds_amend(t, t->txn.conditions + i);
	api_put_multi_op(out, WIRE_OP_PANDO_IF);
	API_PUT(out, if_request, conditions.compares, parts);
}

static void send_txn(struct call *call)
{
	const struct txn_call *t = txn_call_of(call);
	const struct api_txn *txn = &t->txn;
	struct rt_buf *body = call_body(call);
	if (txn->conditions > 0)
		put_conditions(t, body);
	const char *path = path_at(txn, txn->conditions);
	for (size_t at = txn->conditions; at < t->verdict_count; at++, path = next_path(path))
		put_guarded(t, at, path, body);
	api_put_multi_end(body);
	if (txn->op == WIRE_OP_MULTI_READ)
		call_read(call, txn->op, CALL_BORROW, on_done);
	else
		call_write(call, txn->op, CALL_FINAL | (txn->has_ephemeral ? CALL_SESSION : 0),
			on_done);
}

/* ---- The guards' pass ---- */

static call_step_fn guard_rest;

static void take_set_verdict(struct txn_call *t)
{
	struct verdict *v = &t->verdicts[t->checked];
	const struct set_verdict *set = &t->set.verdict;
	if (set->exposes_secret)
		*v = (struct verdict){ EXPOSES_SECRET, .set = *set };
	else
		*v = (struct verdict){ .set = *set };
}

static void on_set_guarded(struct call *call)
{
	struct txn_call *t = txn_call_of(call);
	take_set_verdict(t);
	t->path = next_path(t->path);
	t->checked++;
	guard_rest(call);
}

/* False if it has to read the node first. */
static bool guard_operation(struct txn_call *t)
{
	const struct api_txn_op *op = &t->txn.ops[t->checked];
	struct verdict *v = &t->verdicts[t->checked];
	if (op->op == WIRE_OP_SET_DATA) {
		struct wire_set_data_request set = set_at(&t->txn, t->checked);
		t->set = (struct api_set){ &t->guard,
			{ t->path, set.data, set.version, op->is_plaintext },
			.then = on_set_guarded };
		if (!call_guard_set(&t->call, &t->set))
			return false;
		take_set_verdict(t);
	} else if (op->op == WIRE_OP_DELETE || op->op == WIRE_OP_REMOVE_RECURSIVE) {
		v->subtree.refused_zxid = t->checked == t->failed_at ? t->failed_zxid : 0;
		v->delete = guard_delete(&t->guard, t->path, v->subtree);
		guard_note_delete(&t->guard, t->path);
	} else if (op_creates(op->op)) {
		guard_note_create(&t->guard, t->path, op->creates_container);
	}
	return true;
}

static void refuse_checked(struct call *call)
{
	fail_at(call, ZK_BAD_VERSION, &(struct branch){ 0 }, txn_call_of(call)->checked, false);
}

/* Without conditions, a refused operation is sure to run. */
static void send_unless_refused(struct call *call)
{
	struct txn_call *t = txn_call_of(call);
	t->checked = 0;
	while (t->checked < t->verdict_count && t->verdicts[t->checked].refusal == ALLOWED)
		t->checked++;
	if (t->txn.conditions > 0 || t->checked == t->verdict_count) {
		send_txn(call);
		return;
	}
	call->path = rt_strdup(path_at(&t->txn, t->checked));
	call_refuse_unless_applied(call, refuse_checked);
}

static void guard_rest(struct call *call)
{
	struct txn_call *t = txn_call_of(call);
	for (; t->checked < t->verdict_count; t->checked++, t->path = next_path(t->path)) {
		if (t->checked == t->txn.conditions + t->txn.then_count)
			guard_done(&t->guard);
		if (t->verdicts[t->checked].refusal == ALLOWED && !guard_operation(t))
			return;
	}
	guard_done(&t->guard);
	send_unless_refused(call);
}

static void guard_all(struct call *call)
{
	struct txn_call *t = txn_call_of(call);
	t->checked = 0;
	t->path = (const char *)t->txn.paths.p;
	guard_rest(call);
}

/* ---- Spelling and locks: each path is call.path in its turn, as if it came to /v1/nodes ---- */

static void send_checked(struct call *call)
{
	const char *meant = (const char *)txn_call_of(call)->meant.p;
	api_txn_done(txn_of(call));
	if (parse_txn(call, (struct api_txn_paths){ .replaced = meant }))
		guard_all(call);
}

static call_step_fn check_next;

static void on_checked(struct call *call)
{
	struct txn_call *t = txn_call_of(call);
	rt_buf_put(&t->meant, call->path, strlen(call->path) + 1);
	rt_free(call->path);
	call->path = NULL;
	t->path = next_path(t->path);
	t->checked++;
	/* Continue from the event loop, since paths that need no request would otherwise pile up on the stack. */
	call_set_timer(call, 0, check_next);
}

static void on_protected(struct call *call)
{
	struct txn_call *t = txn_call_of(call);
	struct verdict *v = &t->verdicts[t->checked];
	if (call->use->lock != NULL)
		*v = (struct verdict){ BREAKS_LOCK, .culprit = rt_strdup(call->use->lock) };
	else if (call->use->is_cut)
		*v = (struct verdict){ .refusal = IS_UNSEARCHED };
	else if (t->txn.ops[t->checked].op == WIRE_OP_REMOVE_RECURSIVE)
		v->subtree = call_subtree_check(call);
	on_checked(call);
}

/* By default, a condition on a key shows that the caller has thought of its state. */
static bool has_condition_on_key(struct call *call)
{
	const struct txn_call *t = txn_call_of(call);
	const char *path = (const char *)t->meant.p;
	for (size_t i = 0; i < t->txn.conditions; i++, path = next_path(path))
		if (strcmp(path, call->path) == 0)
			return names_a_key(path);
	return false;
}

static void on_respelled(struct call *call)
{
	int32_t op = txn_of(call)->ops[txn_call_of(call)->checked].op;
	bool is_recursive = op == WIRE_OP_REMOVE_RECURSIVE;
	bool protects = is_recursive && !has_condition_on_key(call);
	if (!call_flag(call, "protect", &protects))
		return;
	if (protects && (is_recursive || op == WIRE_OP_SET_DATA || op == WIRE_OP_DELETE))
		call_protect_operation(call, is_recursive, on_protected);
	else
		on_checked(call);
}

/* Never SPELL_NODE: a condition must mean the key that it guards, also while only a directory has that name. */
static enum spelling_goal goal_of(int32_t op)
{
	return op == WIRE_OP_REMOVE_RECURSIVE ? SPELL_SUBTREE : SPELL_KEY;
}

static void check_next(struct call *call)
{
	struct txn_call *t = txn_call_of(call);
	call->collected = 0;
	call->held = t->txn.paths.len + t->meant.len;
	if (t->checked == t->txn.conditions + t->txn.count) {
		call_admit_json(call, send_checked);
		return;
	}
	if (t->checked == t->txn.conditions + t->txn.then_count && call->use != NULL)
		call->use->visited = 0; /* only one branch will run */
	call->path = rt_strdup(t->path);
	call_respell(call, t->path, goal_of(t->txn.ops[t->checked].op), on_respelled);
}

/* ---- The request ---- */

static const char *const known[] = { "consistency", "short", "protect", NULL };

static bool deletes_subtree(const struct api_txn *txn)
{
	for (size_t i = 0; i < txn->conditions + txn->count; i++)
		if (txn->ops[i].op == WIRE_OP_REMOVE_RECURSIVE)
			return true;
	return false;
}

/* Also starts it again, after a guard's condition has failed. */
static void run_txn(struct call *call)
{
	struct txn_call *t = txn_call_of(call);
	bool is_short = false, protects = false;
	if (!call_flag(call, "short", &is_short) || !call_flag(call, "protect", &protects))
		return;
	clean_txn(call);
	api_use_free(call->use);
	call->use = NULL;
	rt_buf_init(&t->meant, SIZE_MAX);
	call->clean = clean_txn;
	t->guard.is_in_server = call_has_guards(call);
	if (!parse_txn(call, (struct api_txn_paths){ .are_short = is_short }) ||
		!call_take_consistency(call) ||
		(t->txn.has_ephemeral && !call_take_session(call)) || !call_take_key(call, known))
		return;
	t->verdict_count = t->txn.conditions + t->txn.count;
	t->verdicts = rt_calloc(t->verdict_count, sizeof *t->verdicts);
	if (!is_short && !protects && !deletes_subtree(&t->txn)) {
		guard_all(call);
		return;
	}
	rt_buf_done(&t->txn.body);
	t->checked = 0;
	t->path = (const char *)t->txn.paths.p;
	call->sync = true;
	call_load_keyspaces(call, check_next);
}

void api_post_txn(struct http_request *req, void *arg)
{
	struct call *call = call_new(arg, req, sizeof(struct txn_call), known);
	if (call != NULL)
		call_admit_json(call, run_txn);
}
