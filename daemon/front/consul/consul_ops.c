/* Consul's verbs as a transaction on a keyspace, and its entries as JSON.
 *
 * Each verb is one operation with guards. A check of an index or a session is two, because its error
 * quotes the key as it is, and an operation whose guard fails returns nothing. */
#include "daemon/front/consul/consul_int.h"

#include "daemon/os/os_json.h"

struct keys_span consul_span(struct rt_slice key, bool is_prefix, struct rt_buf *end)
{
	static const struct rt_slice zero = { (const uint8_t *)"", 1 };
	if (!is_prefix)
		return (struct keys_span){ key, rt_slice_str("") };
	rt_buf_clear(end);
	rt_buf_slice(end, key);
	while (end->len > 0 && end->p[end->len - 1] == UINT8_MAX)
		end->len--;
	if (end->len > 0)
		end->p[end->len - 1]++;
	return (struct keys_span){ key.len > 0 ? key : zero,
		end->len > 0 ? rt_buf_view(end) : zero };
}

/* Operations go straight to `out`, so that a value is copied once. */
struct encoder {
	struct rt_buf *out;
	struct rt_buf guards, end;
	size_t count_at, body_at;
	int32_t op_count, guard_count;
};

static void encoder_init(struct encoder *e, struct keys_space space, struct rt_buf *out)
{
	RT_PUT(out, keys_space, space.root, space.dialect, space.flags);
	port_put_count(out, 0); /* of comparisons */
	*e = (struct encoder){ .out = out, .count_at = out->len };
	port_put_count(out, 0);
	rt_buf_init(&e->guards, SIZE_MAX);
	rt_buf_init(&e->end, SIZE_MAX);
}

static void end_op(struct encoder *e)
{
	if (e->op_count > 0)
		port_close_buffer(e->out, e->body_at);
}

static void encoder_finish(struct encoder *e)
{
	ASSERT(e->guard_count == 0);
	end_op(e);
	rt_store32(e->out->p + e->count_at, (uint32_t)e->op_count);
	port_put_count(e->out, 0); /* of the other branch */
	rt_buf_done(&e->guards);
	rt_buf_done(&e->end);
}

static void add_guard(
	struct encoder *e, struct rt_slice key, uint8_t target, uint8_t relation, int64_t number)
{
	RT_PUT(&e->guards, keys_compare, .span = consul_span(key, false, NULL), .target = target,
		.relation = relation, .number = number);
	e->guard_count++;
}

static void require(struct encoder *e, struct rt_slice key, uint8_t target, int64_t number)
{
	add_guard(e, key, target, WIRE_COMPARE_RELATION_EQUAL, number);
}

static void require_key(struct encoder *e, struct rt_slice key)
{
	add_guard(e, key, KEYS_TARGET_VERSION, WIRE_COMPARE_RELATION_GREATER, 0);
}

/* Begins an operation with the guards so far. What is appended next is its body. */
static void add_op(struct encoder *e, uint8_t kind)
{
	end_op(e);
	RT_PUT(e->out, keys_op, .kind = kind,
		.guards = { e->guards.p, (uint32_t)e->guards.len, e->guard_count },
		.body = rt_slice_str(""));
	e->body_at = e->out->len;
	e->op_count++;
	e->guard_count = 0;
	rt_buf_clear(&e->guards);
}

static int64_t lease_of(const struct consul_op *op)
{
	int64_t lease = 0;
	return *op->session == '\0' || consul_parse_session_id(op->session, &lease)
		       ? lease
		       : CONSUL_NO_SUCH_LEASE;
}

static void add_put(struct encoder *e, const struct consul_op *op, uint8_t flags)
{
	add_op(e, KEYS_OP_KIND_PUT);
	RT_PUT(e->out, keys_put, .key = op->key, .value = op->value,
		.lease = flags != 0 ? lease_of(op) : 0, .user_flags = op->flags, .flags = flags);
}

static void add_delete(struct encoder *e, const struct consul_op *op)
{
	add_op(e, KEYS_OP_KIND_DELETE);
	RT_PUT(e->out, keys_delete,
		.span = consul_span(op->key, op->verb == CONSUL_DELETE_TREE, &e->end));
}

static void add_range(struct encoder *e, const struct consul_op *op, uint8_t flags)
{
	add_op(e, KEYS_OP_KIND_RANGE);
	RT_PUT(e->out, keys_range,
		.span = consul_span(op->key, op->verb == CONSUL_GET_TREE, &e->end), .flags = flags);
}

static void add_check(struct encoder *e, const struct consul_op *op, uint8_t target, int64_t number)
{
	add_range(e, op, KEYS_RANGE_FLAG_KEYS_ONLY);
	require_key(e, op->key);
	require(e, op->key, target, number);
	add_op(e, KEYS_OP_KIND_CHECK);
}

static void add_verb(struct encoder *e, const struct consul_op *op)
{
	switch (op->verb) {
	case CONSUL_CAS:
		require(e, op->key, KEYS_TARGET_MOD_REVISION, (int64_t)op->index);
		__attribute__((fallthrough));
	case CONSUL_SET:
		add_put(e, op, 0);
		return;
	case CONSUL_LOCK:
		add_put(e, op, KEYS_PUT_FLAG_ACQUIRE);
		return;
	case CONSUL_UNLOCK:
		add_put(e, op, KEYS_PUT_FLAG_RELEASE);
		return;
	case CONSUL_DELETE_CAS:
		require(e, op->key, KEYS_TARGET_MOD_IF_PRESENT, (int64_t)op->index);
		__attribute__((fallthrough));
	case CONSUL_DELETE:
	case CONSUL_DELETE_TREE:
		add_delete(e, op);
		return;
	case CONSUL_GET:
		require_key(e, op->key);
		__attribute__((fallthrough));
	case CONSUL_GET_OR_EMPTY:
	case CONSUL_GET_TREE:
		add_range(e, op, 0);
		return;
	case CONSUL_CHECK_SESSION:
		add_check(e, op, KEYS_TARGET_LEASE, lease_of(op));
		return;
	case CONSUL_CHECK_INDEX:
		add_check(e, op, KEYS_TARGET_MOD_REVISION, (int64_t)op->index);
		return;
	case CONSUL_CHECK_NOT_EXISTS:
		require(e, op->key, KEYS_TARGET_VERSION, 0);
		add_op(e, KEYS_OP_KIND_CHECK);
		return;
	case CONSUL_UNKNOWN_VERB:
		break;
	}
	UNREACHABLE("an unknown verb");
}

void consul_encode_ops(
	struct keys_space space, const struct consul_op *ops, size_t count, struct rt_buf *out)
{
	struct encoder e;
	encoder_init(&e, space, out);
	for (size_t i = 0; i < count; i++)
		add_verb(&e, &ops[i]);
	encoder_finish(&e);
}

void consul_encode_read(struct keys_space space, const struct consul_op *op, uint8_t range_flags,
	struct rt_buf *out)
{
	struct encoder e;
	encoder_init(&e, space, out);
	add_range(&e, op, range_flags | KEYS_RANGE_FLAG_LAST_CHANGE);
	encoder_finish(&e);
}

/* ---- Results ---- */

struct rt_reader consul_results(struct port_reply *reply)
{
	struct keys_txn_result result;
	PORT_DECODE(&reply->body, keys_txn_result, &result);
	return rt_reader_of_vec(result.results);
}

static struct consul_result next_op_result(struct rt_reader *results, struct rt_list *loans)
{
	struct keys_op_result op;
	PORT_DECODE(results, keys_op_result, &op);
	struct rt_reader body = rt_reader_of(op.body.p, op.body.len);
	struct consul_result result = { .failure = op.failure, .pairs = { op.body.p, 0, 0 } };
	if (op.failure == KEYS_FAILURE_NONE && op.kind == KEYS_OP_KIND_RANGE) {
		struct keys_range_result range;
		PORT_DECODE(&body, keys_range_result, &range);
		result.pairs = range.pairs;
		result.loan = key_loans_take(loans);
	} else if (op.failure == KEYS_FAILURE_NONE && op.kind == KEYS_OP_KIND_PUT) {
		struct keys_put_result put;
		PORT_DECODE(&body, keys_put_result, &put);
		result.pairs = put.current;
	}
	return result;
}

struct consul_result consul_next_result(
	struct rt_reader *results, struct rt_list *loans, enum consul_verb verb)
{
	struct consul_result result = next_op_result(results, loans);
	if (verb == CONSUL_CHECK_SESSION || verb == CONSUL_CHECK_INDEX)
		result.failure = next_op_result(results, loans).failure;
	return result;
}

bool consul_is_invalid_session(const struct consul_op *op, const struct consul_result *result)
{
	return result->failure == KEYS_FAILURE_NO_LEASE ||
	       (result->failure == KEYS_FAILURE_NOT_HELD && *op->session == '\0');
}

/* Appends the three parts, the key in quotes. */
static void put_about(
	struct rt_buf *out, const char *before, struct rt_slice key, const char *after)
{
	rt_buf_str(out, before);
	consul_format_string(key, out);
	rt_buf_str(out, after);
}

static void format_failed_check(
	const struct consul_op *op, const struct consul_result *result, struct rt_buf *out)
{
	const char *what = op->verb == CONSUL_CHECK_INDEX ? "index" : "session";
	if (result->loan != NULL ? result->loan->count == 0 : result->pairs.count <= 0) {
		rt_buf_fmt(out, "failed to check %s", what);
		put_about(out, ", key ", op->key, " doesn't exist");
		return;
	}
	struct rt_reader pairs = rt_reader_of_vec(result->pairs);
	struct keys_pair pair;
	if (result->loan != NULL)
		pair = key_loan_at(result->loan, 0).pair;
	else
		PORT_DECODE(&pairs, keys_pair, &pair);
	rt_buf_fmt(out, "failed %s check", what);
	put_about(out, " for key ", op->key, ", current ");
	if (op->verb == CONSUL_CHECK_INDEX) {
		rt_buf_fmt(out, "modify index %lld != %llu", (long long)pair.mod_revision,
			(unsigned long long)op->index);
		return;
	}
	rt_buf_str(out, "session \"");
	if (pair.lease != 0)
		consul_format_session_id(pair.lease, out);
	put_about(out, "\" != ", rt_slice_str(op->session), "");
}

void consul_format_failure(
	const struct consul_op *op, const struct consul_result *result, struct rt_buf *out)
{
	static const char *const around_key[CONSUL_UNKNOWN_VERB][2] = {
		[CONSUL_CAS] = { "failed to set key ", ", index is stale" },
		[CONSUL_LOCK] = { "failed to lock key ", ", lock is already held" },
		[CONSUL_UNLOCK] = { "failed to unlock key ",
			", lock isn't held, or is held by another session" },
		[CONSUL_DELETE_CAS] = { "failed to delete key ", ", index is stale" },
		[CONSUL_GET] = { "key ", " doesn't exist" },
		[CONSUL_CHECK_NOT_EXISTS] = { "key ", " exists" },
	};
	ASSERT(result->failure != KEYS_FAILURE_NONE && op->verb < CONSUL_UNKNOWN_VERB);
	const char *const *around = around_key[op->verb];
	if (consul_is_invalid_session(op, result) && *op->session == '\0')
		rt_buf_str(out, "missing session");
	else if (consul_is_invalid_session(op, result))
		put_about(out, "invalid session ", rt_slice_str(op->session), "");
	else if (around[0] == NULL)
		format_failed_check(op, result, out);
	else
		put_about(out, around[0], op->key,
			result->failure == KEYS_FAILURE_DELAYED ? " due to lock delay" : around[1]);
}

/* ---- JSON ---- */

static bool needs_no_escape(struct rt_slice text)
{
	for (size_t i = 0; i < text.len; i++)
		if (text.p[i] < ' ' || text.p[i] > '~' || text.p[i] == '"' || text.p[i] == '\\')
			return false;
	return true;
}

void consul_format_string(struct rt_slice text, struct rt_buf *out)
{
	if (!needs_no_escape(text)) {
		os_json_write(os_json_text(text), OS_JSON_UTF8, out);
		return;
	}
	rt_buf_char(out, '"');
	rt_buf_slice(out, text);
	rt_buf_char(out, '"');
}

/* Written as text, since jansson cannot hold all values of Flags. */
void consul_format_entry(const struct keys_pair *pair, struct port_body *body)
{
	struct rt_buf *out = &body->text;
	rt_buf_fmt(out, "{\"LockIndex\":%lld,\"Key\":", (long long)pair->lock_index);
	consul_format_string(pair->key, out);
	rt_buf_fmt(out, ",\"Flags\":%llu,\"Value\":%s", (unsigned long long)pair->user_flags,
		pair->value.len > 0 ? "\"" : "null");
	if (pair->value.len > 0) {
		port_body_add_value(body, pair->value, PORT_BASE64);
		rt_buf_char(out, '"');
	}
	if (pair->lease != 0) {
		rt_buf_str(out, ",\"Session\":\"");
		consul_format_session_id(pair->lease, out);
		rt_buf_char(out, '"');
	}
	rt_buf_fmt(out, ",\"CreateIndex\":%lld,\"ModifyIndex\":%lld}",
		(long long)pair->create_revision, (long long)pair->mod_revision);
}
