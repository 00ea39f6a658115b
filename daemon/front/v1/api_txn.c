/* POST /v1/txn: several writes that are applied together or not at all, or several reads as of one
 * zxid; or conditions that choose between two lists of both. */
#include "daemon/core/state/view.h"
#include "daemon/front/v1/api_use.h"

struct txn_call {
	struct call call;
	struct api_txn txn;
	/* For ?short and ?protect. */
	size_t checked;      /* paths so far */
	const char *path;    /* the next, in txn.paths */
	struct rt_buf meant; /* what those so far stand for */
};

static struct txn_call *txn_call_of(struct call *call) { return (struct txn_call *)call; }

static struct api_txn *txn_of(struct call *call) { return &txn_call_of(call)->txn; }

static void clean_txn(struct call *call)
{
	api_txn_done(txn_of(call));
	rt_buf_done(&txn_call_of(call)->meant);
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

/* Whether the parser has added an amend to this operation of the branch. */
static bool persists(const struct api_txn *txn, const struct branch *b, size_t index)
{
	const size_t *added = (const void *)txn->added.p;
	for (size_t i = 0; i < txn->added.len / sizeof *added; i++)
		if (added[i] == b->first - txn->conditions + index + 1)
			return true;
	return false;
}

static void fail_operation(struct call *call, int32_t err, const struct branch *b, size_t part)
{
	struct http_error error = call_error_of(call, err);
	size_t index = 0;
	for (size_t parts; part >= (parts = 1 + persists(txn_of(call), b, index)); part -= parts)
		index++;
	if (part > 0 && err == ZK_NO_AUTH)
		error.remedy = API_CONTAINER_REMEDY;
	error.path = path_at(txn_of(call), b->first + index);
	if (err == ZK_NO_NODE)
		error.message = "the node, or the parent of a new one, does not exist";
	if (err == ZK_NOT_EMPTY)
		error.remedy =
			"delete them in earlier operations; \"recursive\" takes up to 10,000";
	error.extra = json_object();
	os_json_set(error.extra, "operation", json_integer((json_int_t)index));
	if (b->name != NULL)
		os_json_set(error.extra, "branch", json_string(b->name));
	call_fail(call, error);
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
		struct wire_multi_header amend;
		list_result(call, reply, rt_slice_str(path));
		if (persists(txn, &branch, i))
			API_DECODE(reply, multi_header, &amend);
	}
	call_set_index(call, reply->zxid);
	call_list_answer(call, json_object());
}

static bool parse_txn(struct call *call, struct api_txn_paths paths)
{
	struct rt_err err;
	paths.tree = call->api->tree;
	return api_parse_txn(http_body(call->req), paths, txn_of(call), &err) ||
	       call_refuse(call, "%s", err.text);
}

static void send_txn(struct call *call)
{
	const struct api_txn *txn = txn_of(call);
	rt_buf_put(call_body(call), txn->body.p, txn->body.len);
	if (txn->op == WIRE_OP_MULTI_READ)
		call_read(call, txn->op, CALL_BORROW, on_done);
	else
		call_write(call, txn->op, CALL_FINAL | (txn->has_ephemeral ? CALL_SESSION : 0),
			on_done);
}

/* ---- ?short and ?protect: each path is call.path in its turn, as if it came to /v1/nodes ---- */

static void send_checked(struct call *call)
{
	const char *meant = (const char *)txn_call_of(call)->meant.p;
	api_txn_done(txn_of(call));
	if (parse_txn(call, (struct api_txn_paths){ .replaced = meant }))
		send_txn(call);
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

static void on_respelled(struct call *call)
{
	int32_t op = txn_of(call)->ops[txn_call_of(call)->checked];
	bool is_checked = txn_of(call)->conditions == 0 || http_query(call->req, "protect") != NULL;
	if (is_checked &&
		(op == WIRE_OP_SET_DATA || op == WIRE_OP_DELETE || op == WIRE_OP_REMOVE_RECURSIVE))
		call_protect_locks(call, op == WIRE_OP_REMOVE_RECURSIVE, on_checked);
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
	call->path = rt_strdup(t->path);
	call_respell(call, t->path, goal_of(t->txn.ops[t->checked]), on_respelled);
}

/* ---- The request ---- */

static const char *const known[] = { "consistency", "short", "protect", NULL };

/* Conditions say themselves when a subtree may go, and which branch will run is not known beforehand. */
static bool always_deletes_subtree(const struct api_txn *txn)
{
	for (size_t i = 0; txn->conditions == 0 && i < txn->count; i++)
		if (txn->ops[i] == WIRE_OP_REMOVE_RECURSIVE)
			return true;
	return false;
}

static void run_txn(struct call *call)
{
	struct txn_call *t = txn_call_of(call);
	bool is_short = false, protects = false;
	if (!call_flag(call, "short", &is_short) || !call_flag(call, "protect", &protects))
		return;
	rt_buf_init(&t->meant, SIZE_MAX);
	call->clean = clean_txn;
	if (!parse_txn(call, (struct api_txn_paths){ .are_short = is_short }) ||
		!call_take_consistency(call) ||
		(t->txn.has_ephemeral && !call_take_session(call)) || !call_take_key(call, known))
		return;
	if (!is_short && !protects && !always_deletes_subtree(&t->txn)) {
		send_txn(call);
		return;
	}
	rt_buf_done(&t->txn.body);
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
