/* Holds every reply on a client's connection against the model; see sim_tap.h. */
#include "tests/sim/sim.h"

#include <stdio.h>

#include "schema/errors_gen.h"
#include "tests/lib/c/make.h"
#include "tests/sim/sim_audit.h"
#include "tests/sim/sim_pages.h"
#include "tests/sim/sim_promises.h"
#include "tests/sim/sim_queries.h"

#define TAP_BYTES (64u << 20)

/* A request and its reply. */
struct exchange {
	struct sim_client *client;
	const struct model *model;
	struct wire_request_header asked;
	struct rt_reader request;
	struct wire_reply_header told;
	struct rt_slice reply;
};

static _Noreturn void wrong(const struct exchange *x, const char *why)
{
	sim_fail(x->client->sim,
		"client %u: request %d (operation %d) is answered with code %d at zxid %lld, but %s",
		x->client->id, x->asked.xid, x->asked.op, x->told.err, (long long)x->told.zxid,
		why);
}

static void expect_code(const struct exchange *x, int32_t err)
{
	if (x->told.err == err)
		return;
	char why[48];
	snprintf(why, sizeof why, "the model has code %d", err);
	wrong(x, why);
}

static void expect_body(const struct exchange *x, struct rt_slice got, struct rt_slice due)
{
	uint32_t at = 0;
	while (at < got.len && at < due.len && got.p[at] == due.p[at])
		at++;
	if (at == got.len && at == due.len)
		return;
	char why[96];
	snprintf(why, sizeof why, "its %u bytes differ from the model's %u at offset %u", got.len,
		due.len, at);
	wrong(x, why);
}

static struct rt_slice rest_of(const struct rt_reader *r) { return rt_slice_of(r->p, rt_left(r)); }

/* ---- writes ---- */

/* Whether the write creates or sets a node; only those may be refused when disks are full. */
static bool may_grow(int32_t op, struct rt_reader request)
{
	struct wire_multi_header h;
	struct wire_delete_request skipped; /* the others that cannot grow have the same fields */
	if (op != WIRE_OP_MULTI)
		return op != WIRE_OP_DELETE && op != WIRE_OP_CHECK && op != WIRE_OP_CLOSE_SESSION &&
		       op != WIRE_OP_REMOVE_RECURSIVE && op != WIRE_OP_CHECK_NOT_EXISTS &&
		       op != WIRE_OP_PANDO_GUARDED_REMOVE;
	while (wire_multi_header_decode(&request, &h) == 0 && !h.done) {
		if (may_grow(h.type, request) ||
			wire_delete_request_decode(&request, &skipped) != 0)
			return true;
		if (h.type == WIRE_OP_PANDO_GUARDED_REMOVE)
			(void)rt_get_i64(&request);
	}
	return false;
}

/* `fresh`: it was decided on this connection, and is not the remembered result of an earlier attempt. */
static void check_refusal(const struct exchange *x, bool fresh)
{
	struct sim_check *k = &x->client->sim->check;
	expect_code(x, ZK_SYSTEM_ERROR);
	if (!may_grow(x->asked.op, x->request))
		wrong(x, "it needs no disk space");
	if (fresh && k->healed_us != 0 && x->client->conn->tap.opened_us >= k->healed_us)
		wrong(x, "all disks have room");
	k->refused++;
}

static void check_write(struct exchange *x)
{
	const struct sim_tap *tap = &x->client->conn->tap;
	struct wire_write_number n = { 0 };
	if (tap->extended && rt_left(&x->request) > 0 &&
		wire_write_number_decode(&x->request, &n) != 0)
		wrong(x, "it has no number");
	if (n.number == 0 && x->told.err == ZK_SYSTEM_ERROR) {
		check_refusal(x, true); /* it never entered the log */
		return;
	}
	const struct model_entry *e = model_entry(x->model, x->told.zxid);
	if (e == NULL || !e->has_reply || e->session_id != tap->session_id || e->number != n.number)
		wrong(x, "that entry is not this write");
	/* An entry from before this connection is that of a numbered write which has been sent again. */
	if ((n.number == 0 || x->told.zxid > tap->opened_zxid) && x->told.zxid <= tap->zxid)
		wrong(x, "an earlier reply had that zxid or a later one");
	if (e->op != WIRE_OP_ERROR &&
		(e->op != x->asked.op || !rt_slice_eq(e->request, rest_of(&x->request))))
		wrong(x, "that entry holds another request");
	expect_code(x, e->err);
	expect_body(x, x->reply, make_slice(&e->reply));
	if (e->op == WIRE_OP_ERROR && e->err != ZK_SESSION_EXPIRED && e->err != ZK_SESSION_MOVED &&
		e->err != ZK_LATER)
		check_refusal(x, x->told.zxid > tap->opened_zxid);
}

/* What became of a session's numbered writes. */
static void check_results(struct exchange *x)
{
	struct wire_results_request q;
	struct wire_results_response a;
	struct rt_reader r = rt_reader_of(x->reply.p, x->reply.len);
	const struct model_session *s = wire_results_request_decode(&x->request, &q) == 0
						? model_session(x->model, q.session_id)
						: NULL;
	if (s == NULL)
		wrong(x, "it names no session");
	bool ended = s->ended != 0 && s->ended <= x->told.zxid;
	if (ended && x->told.err == ZK_SESSION_EXPIRED)
		return; /* forgotten by now; sim_user.c checks that this is not too early */
	ended |= s->terminated != 0 && s->terminated <= x->told.zxid;
	expect_code(x, ZK_OK);
	int64_t last = (int64_t)s->numbered_count;
	while (last > 0 && s->numbered[last - 1] > x->told.zxid)
		last--;
	if (wire_results_response_decode(&r, &a) != 0 || a.ended != ended || a.last_number != last)
		wrong(x, "the model's session has another end or last write");
	r = rt_reader_of_vec(a.results);
	for (int32_t i = 0; i < a.results.count; i++) {
		struct wire_write_result v;
		if (wire_write_result_decode(&r, &v) != 0 || v.number < 1 || v.number > last ||
			v.zxid != s->numbered[v.number - 1] ||
			v.err != model_entry(x->model, v.zxid)->err)
			wrong(x, "one of the results is not the model's");
		expect_body(x, v.answer, make_slice(&model_entry(x->model, v.zxid)->reply));
	}
}

/* ---- reads ---- */

static void check_read(struct exchange *x)
{
	struct wire_path_watch_request q;
	if (wire_path_watch_request_decode(&x->request, &q) != 0)
		wrong(x, "it has no path");
	const struct mtree_state *node = mtree_get(&x->model->tree, q.path, x->told.zxid);
	bool denied = x->asked.op != WIRE_OP_EXISTS && queries_deny(q.path, WIRE_PERM_READ);
	expect_code(x, node == NULL ? ZK_NO_NODE : denied ? ZK_NO_AUTH : ZK_OK);
	if (x->told.err == ZK_NO_AUTH)
		audit_check_event(x->client->sim, x->client->conn->tap.session_id, AUDIT_DENIED,
			x->asked.op, q.path);
	struct rt_buf due;
	rt_buf_init(&due, TAP_BYTES);
	if (x->told.err == ZK_OK) {
		struct wire_stat stat = x->client->conn->tap.extended ? mtree_marked_stat(node)
								      : node->stat;
		if (x->asked.op == WIRE_OP_GET_DATA) {
			MAKE(&due, wire_get_data_response, { node->data, stat });
		} else if (x->asked.op == WIRE_OP_EXISTS) {
			MAKE(&due, wire_stat_response, { stat });
		} else {
			/* Any order is right, so the server's own list is taken once it has passed. */
			struct wire_get_children_response a;
			struct rt_reader r = rt_reader_of(x->reply.p, x->reply.len);
			if (wire_get_children_response_decode(&r, &a) != 0 ||
				!mtree_has_children(
					&x->model->tree, q.path, x->told.zxid, a.children))
				wrong(x, "the model's node has other children");
			MAKE(&due, wire_get_children_response, a);
			if (x->asked.op == WIRE_OP_GET_CHILDREN2)
				MAKE(&due, wire_stat, stat);
		}
	}
	expect_body(x, x->reply, make_slice(&due));
	rt_buf_done(&due);
}

static void check_page(struct exchange *x)
{
	struct wire_children_page_request q;
	struct wire_children_page_response a = { .remaining = 0 };
	struct rt_reader r = rt_reader_of(x->reply.p, x->reply.len);
	if (wire_children_page_request_decode(&x->request, &q) != 0)
		wrong(x, "it is malformed");
	bool exists = mtree_get(&x->model->tree, q.path, x->told.zxid) != NULL;
	expect_code(x, exists ? ZK_OK : ZK_NO_NODE);
	if (!exists)
		return;
	if (wire_children_page_response_decode(&r, &a) != 0)
		wrong(x, "the reply is malformed");
	struct rt_buf due;
	rt_buf_init(&due, TAP_BYTES);
	pages_expect(&x->model->tree, x->told.zxid, &q, &a, x->client->conn->tap.extended, &due);
	expect_body(x, x->reply, make_slice(&due));
	rt_buf_done(&due);
}

static void check_query(struct exchange *x)
{
	struct rt_buf due;
	rt_buf_init(&due, TAP_BYTES);
	expect_code(x,
		queries_expect(x->client, x->asked.op, x->request, x->told.zxid, x->reply, &due));
	expect_body(x, x->reply, make_slice(&due));
	rt_buf_done(&due);
}

static void check_exchange(struct exchange *x)
{
	if (x->told.zxid > x->model->zxid)
		wrong(x, "nobody has applied that entry");
	switch (x->asked.op) {
	case WIRE_OP_CREATE:
	case WIRE_OP_CREATE2:
	case WIRE_OP_CREATE_CONTAINER:
	case WIRE_OP_CREATE_TTL:
	case WIRE_OP_DELETE:
	case WIRE_OP_SET_DATA:
	case WIRE_OP_MULTI:
	case WIRE_OP_CLOSE_SESSION:
		check_write(x);
		break;
	case WIRE_OP_PANDO_TERMINATE_SESSION:
		if (x->told.err != ZK_UNIMPLEMENTED ||
			x->client->sim->check.entries[x->told.zxid].level >= 6)
			check_write(x);
		break;
	case WIRE_OP_EXISTS:
	case WIRE_OP_GET_DATA:
	case WIRE_OP_GET_CHILDREN:
	case WIRE_OP_GET_CHILDREN2:
		check_read(x);
		break;
	case WIRE_OP_PANDO_CHILDREN_PAGE:
		check_page(x);
		break;
	case WIRE_OP_GET_ACL:
	case WIRE_OP_GET_ALL_CHILDREN_NUMBER:
	case WIRE_OP_GET_EPHEMERALS:
	case WIRE_OP_MULTI_READ:
		check_query(x);
		break;
	case WIRE_OP_PANDO_RESULTS:
		check_results(x);
		break;
	case WIRE_OP_SYNC:
		expect_code(x, ZK_OK);
		expect_body(x, x->reply, rest_of(&x->request));
		break;
	case WIRE_OP_ADD_WATCH:
	case WIRE_OP_REMOVE_WATCHES:
	case WIRE_OP_SET_WATCHES:
	case WIRE_OP_SET_WATCHES2:
		return; /* they say nothing about the tree; the clients check their events */
	default:
		wrong(x, "the model does not cover this operation");
	}
	x->client->sim->check.modelled++;
}

/* ---- frames ---- */

/* The frame at *inout_at, if it is complete; moves past it. */
static bool next_frame(const struct rt_buf *b, size_t *inout_at, struct rt_reader *ret)
{
	size_t left = b->len - *inout_at;
	if (left < 4 || left - 4 < rt_load32(b->p + *inout_at))
		return false;
	*ret = rt_reader_of(b->p + *inout_at + 4, rt_load32(b->p + *inout_at));
	*inout_at += 4 + rt_left(ret);
	return true;
}

static void handshake_answered(struct sim_conn *conn, struct rt_reader *r)
{
	struct sim_client *c = conn->client;
	struct sim_tap *tap = &conn->tap;
	struct wire_connect_response a;
	struct rt_reader request;
	size_t at = 0;
	if (wire_connect_response_decode(r, &a) != 0 || !next_frame(&tap->sent, &at, &request))
		sim_fail(c->sim, "client %u: its handshake gets a malformed reply", c->id);
	rt_buf_drop(&tap->sent, at);
	tap->timed_bytes -= at;
	tap->open = true;
	tap->is_read_only = a.read_only;
	tap->extended = a.protocol_version == WIRE_PANDO_PROTOCOL;
	tap->session_id = a.session_id;
	tap->opened_zxid = c->sim->check.model.zxid;
}

/* Negative xids mark events, pings and the like, which are outside the order of requests. */
static void reply_received(struct sim_client *c, struct rt_reader *r)
{
	struct sim_tap *tap = &c->conn->tap;
	struct exchange x = { .client = c, .model = &c->sim->check.model };
	if (wire_reply_header_decode(r, &x.told) != 0)
		sim_fail(c->sim, "client %u: a reply has no header", c->id);
	if (x.told.xid != WIRE_XID_NOTIFICATION)
		terminate_check_reply(c, x.told.zxid);
	promises_note_reply(c->conn, x.told.xid);
	if (x.told.xid < 0)
		return;
	x.reply = rest_of(r);
	size_t at = 0;
	do {
		if (!next_frame(&tap->sent, &at, &x.request) ||
			wire_request_header_decode(&x.request, &x.asked) != 0)
			sim_fail(c->sim, "client %u: reply %d has no request", c->id, x.told.xid);
	} while (x.asked.xid < 0);
	if (x.asked.xid != x.told.xid)
		wrong(&x, "the reply is to another request");
	check_exchange(&x);
	if (x.told.zxid < tap->zxid && op_def(x.asked.op)->route != OP_ROUTE_WRITE)
		wrong(&x, "an earlier reply had a later zxid");
	if (x.told.zxid > tap->zxid)
		tap->zxid = x.told.zxid;
	rt_buf_drop(&tap->sent, at);
	tap->timed_bytes -= at;
}

void tap_received(struct sim_conn *conn, struct rt_slice bytes)
{
	struct sim_tap *tap = &conn->tap;
	struct rt_reader frame;
	size_t at = 0;
	rt_buf_slice(&tap->received, bytes);
	while (next_frame(&tap->received, &at, &frame)) {
		if (tap->is_read_only)
			continue;
		if (tap->open && conn != conn->client->conn)
			sim_fail(conn->server->sim, "client %u uses two connections",
				conn->client->id);
		if (tap->open)
			reply_received(conn->client, &frame);
		else if (rt_left(&frame) != WIRE_CONNECT_NOTICE_BYTES)
			handshake_answered(conn, &frame);
	}
	rt_buf_drop(&tap->received, at);
}

void tap_send(struct sim_conn *conn, struct rt_slice bytes)
{
	struct sim_tap *tap = &conn->tap;
	rt_buf_slice(&tap->sent, bytes);
	bool is_handshake = !tap->open && tap->timed_bytes == 0;
	for (struct rt_reader frame; next_frame(&tap->sent, &tap->timed_bytes, &frame);
		is_handshake = false)
		if (!is_handshake)
			promises_note_request(conn, rt_get_i32(&frame));
	net_client_send(conn, bytes);
}

void tap_done(struct sim_tap *tap)
{
	rt_buf_done(&tap->sent);
	rt_buf_done(&tap->received);
	rt_buf_done(&tap->pending);
}

struct sim_conn *tap_connect(struct sim_client *c, uint32_t server)
{
	struct sim_conn *conn = net_connect(c, server);
	if (conn == NULL)
		return NULL;
	conn->tap.opened_us = c->sim->now_us;
	conn->tap.server_id = conn->server->id;
	conn->tap.starts = conn->server->starts;
	rt_buf_init(&conn->tap.pending, TAP_BYTES);
	rt_buf_init(&conn->tap.sent, TAP_BYTES);
	rt_buf_init(&conn->tap.received, TAP_BYTES);
	return conn;
}
