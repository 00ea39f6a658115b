#include "tests/lib/c/keys_client.h"

#include "schema/errors_gen.h"
#include "schema/runtime/rt_mem.h"

#define SHOWN_BYTES 32u /* a longer value is shown as its length */

struct keys_client *keys_client_new(
	struct inproc *p, uint32_t shard, const char *name, const char *digest_id)
{
	struct make_list identities;
	make_list_init(&identities);
	if (digest_id != NULL)
		make_identity(&identities, rt_slice_str("digest"), rt_slice_str(digest_id));
	struct keys_client *c = rt_calloc(1, sizeof *c);
	c->link = inproc_connect_caller(p, shard, name, make_slice(&identities.bytes));
	c->space = (struct keys_space){ rt_slice_str("/etcd"), KEYS_DIALECT_ETCD, 0 };
	rt_buf_init(&c->told, SIZE_MAX);
	rt_buf_done(&identities.bytes);
	return c;
}

void keys_client_free(struct keys_client *c)
{
	rt_buf_done(&c->told);
	rt_free(c);
}

struct keys_span keys_span_of(const char *key, const char *end)
{
	struct keys_span span = { rt_slice_str(key), rt_slice_str(end != NULL ? end : "") };
	if (end != NULL && end[0] == '\0')
		span.end.len = 1;
	return span;
}

/* ---- requests ---- */

void keys_add_compare(struct make_list *compares, const struct keys_compare *q)
{
	MAKE(&compares->bytes, keys_compare, *q);
	compares->count++;
}

void keys_add_op(struct make_list *ops, uint8_t kind, struct rt_vec guards, struct rt_slice body)
{
	MAKE(&ops->bytes, keys_op, { kind, guards, body });
	ops->count++;
}

/* Frees the body. */
static void add_plain_op(struct make_list *ops, uint8_t kind, struct rt_buf *body)
{
	keys_add_op(ops, kind, (struct rt_vec){ 0 }, make_slice(body));
	rt_buf_done(body);
}

void keys_add_range(struct make_list *ops, const struct keys_range *q)
{
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, keys_range, *q);
	add_plain_op(ops, KEYS_OP_KIND_RANGE, &body);
}

void keys_add_put(struct make_list *ops, const struct keys_put *q)
{
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, keys_put, *q);
	add_plain_op(ops, KEYS_OP_KIND_PUT, &body);
}

void keys_add_delete(struct make_list *ops, struct keys_span span)
{
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, keys_delete, { span, false });
	add_plain_op(ops, KEYS_OP_KIND_DELETE, &body);
}

/* Replies come in order, so the xid is free to say what was asked. */
void keys_send(struct keys_client *c, int32_t op, struct rt_slice body)
{
	make_frame(&c->link->to_server, op, op, body);
}

/* Frees the body. */
static void send_buf(struct keys_client *c, int32_t op, struct rt_buf *body)
{
	keys_send(c, op, make_slice(body));
	rt_buf_done(body);
}

void keys_send_txn(struct keys_client *c, int32_t op, const struct keys_txn *txn)
{
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, keys_txn_request, { c->space, *txn });
	send_buf(c, op, &body);
}

void keys_send_ops(struct keys_client *c, int32_t op, struct make_list *ops)
{
	keys_send_txn(c, op, &(struct keys_txn){ .success = make_vec(ops) });
	rt_buf_done(&ops->bytes);
}

void keys_send_range(struct keys_client *c, const struct keys_range *q)
{
	struct make_list ops;
	make_list_init(&ops);
	keys_add_range(&ops, q);
	keys_send_ops(c, WIRE_OP_PANDO_KEYS_READ, &ops);
}

void keys_send_put(struct keys_client *c, const char *key, const char *value)
{
	struct make_list ops = { .bytes.max = SIZE_MAX };
	keys_add_put(
		&ops, &(struct keys_put){ .key = rt_slice_str(key), .value = rt_slice_str(value) });
	keys_send_ops(c, WIRE_OP_PANDO_KEYS_WRITE, &ops);
}

void keys_send_delete(struct keys_client *c, const char *key, const char *end)
{
	struct make_list ops;
	make_list_init(&ops);
	keys_add_delete(&ops, keys_span_of(key, end));
	keys_send_ops(c, WIRE_OP_PANDO_KEYS_WRITE, &ops);
}

void keys_send_watch(struct keys_client *c, int64_t id, struct keys_span span,
	int64_t start_revision, uint8_t flags)
{
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, keys_watch_request, { c->space, id, span, start_revision, flags });
	send_buf(c, WIRE_OP_PANDO_KEYS_WATCH, &body);
}

void keys_send_grant(struct keys_client *c, int64_t id, int64_t ttl_ms)
{
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, keys_grant_request, { c->space, { .id = id, .ttl_ms = ttl_ms } });
	send_buf(c, WIRE_OP_PANDO_KEYS_GRANT, &body);
}

void keys_send_number(struct keys_client *c, int32_t op, int64_t number)
{
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, keys_lease_request, { c->space, number });
	send_buf(c, op, &body);
}

/* ---- replies ---- */

static void decoded(int rc) { ASSERT(rc == 0); }

bool keys_next(struct keys_client *c, struct keys_reply *ret)
{
	struct rt_slice frame;
	if (!inproc_frame(c->link, &frame))
		return false;
	struct rt_reader r = rt_reader_of(frame.p, frame.len);
	struct wire_reply_header h = { 0 };
	decoded(wire_reply_header_decode(&r, &h));
	bool is_notice = h.xid == WIRE_XID_KEYS_NOTICE;
	*ret = (struct keys_reply){ .op = is_notice ? 0 : h.xid, .zxid = h.zxid, .err = h.err };
	if (h.err == ZK_OK)
		decoded(keys_header_decode(&r, &ret->header));
	ret->body = rt_slice_of(r.p, rt_left(&r));
	if (is_notice) {
		decoded(keys_notice_decode(&r, &ret->notice));
		ASSERT(rt_left(&r) == 0);
	}
	return true;
}

static void show_value(struct rt_buf *out, struct rt_slice value)
{
	if (value.len > SHOWN_BYTES)
		rt_buf_fmt(out, "<%u>", value.len);
	else
		rt_buf_slice(out, value);
}

static void show_pair(struct rt_buf *out, const struct keys_pair *pair, bool deleted)
{
	rt_buf_str(out, deleted ? " -" : " ");
	rt_buf_slice(out, pair->key);
	rt_buf_str(out, deleted ? "" : "=");
	show_value(out, pair->value);
}

static void show_notice(struct rt_buf *out, const struct keys_notice *notice)
{
	rt_buf_fmt(out, "w%lld:", (long long)notice->id);
	if (notice->events.count <= 0)
		rt_buf_fmt(out, " %s", keys_notice_kind_name(notice->kind));
	for (struct rt_reader r = rt_reader_of_vec(notice->events); rt_left(&r) > 0;) {
		struct keys_event event;
		struct keys_pair previous;
		decoded(keys_event_decode(&r, &event));
		show_pair(out, &event.pair, event.deleted);
		if (event.previous.count <= 0)
			continue;
		struct rt_reader before = rt_reader_of_vec(event.previous);
		decoded(keys_pair_decode(&before, &previous));
		rt_buf_char(out, '(');
		show_value(out, previous.value);
		rt_buf_char(out, ')');
	}
	rt_buf_str(out, notice->more ? " more" : "");
}

static void show_range(struct rt_buf *out, struct rt_slice body)
{
	struct rt_reader r = rt_reader_of(body.p, body.len);
	struct keys_range_result result;
	decoded(keys_range_result_decode(&r, &result));
	for (r = rt_reader_of_vec(result.pairs); rt_left(&r) > 0;) {
		struct keys_pair pair;
		decoded(keys_pair_decode(&r, &pair));
		show_pair(out, &pair, false);
	}
	rt_buf_fmt(out, " of %lld%s", (long long)result.count, result.more ? " more" : "");
}

static void show_read(struct rt_buf *out, struct rt_slice body)
{
	struct rt_reader r = rt_reader_of(body.p, body.len);
	struct keys_txn_result result;
	decoded(keys_txn_result_decode(&r, &result));
	ASSERT(rt_left(&r) == 0);
	r = rt_reader_of_vec(result.results);
	for (int32_t i = 0; i < result.results.count; i++) {
		struct keys_op_result op;
		decoded(keys_op_result_decode(&r, &op));
		rt_buf_str(out, i > 0 ? " |" : "");
		if (op.failure != KEYS_FAILURE_NONE)
			rt_buf_fmt(out, " %s", keys_failure_name(op.failure));
		else if (op.kind == KEYS_OP_KIND_RANGE)
			show_range(out, op.body);
	}
}

const char *keys_received(struct keys_client *c)
{
	struct rt_buf *out = &c->told;
	rt_buf_clear(out);
	while (keys_next(c, &c->last)) {
		const struct keys_reply *m = &c->last;
		if (m->op == 0)
			show_notice(out, &m->notice);
		else
			rt_buf_str(out, m->err != ZK_OK ? zk_err_name(m->err)
							: keys_status_name(m->header.status));
		if (m->op == WIRE_OP_PANDO_KEYS_READ && m->body.len > 0)
			show_read(out, m->body);
		rt_buf_char(out, '\n');
	}
	rt_buf_str(out, c->link->conn == NULL ? "CLOSED\n" : "");
	rt_buf_char(out, '\0');
	return (const char *)out->p;
}
