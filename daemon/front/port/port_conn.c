#include "daemon/front/port/port_conn.h"

#include <event2/event.h>
#include <event2/event_struct.h>

#include "common/text/ip.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_set.h"

#define TICK_MS 1000

struct port_hub {
	struct event_base *base;
	struct channel *channel;
	struct rt_set conns;    /* the open ones, by number */
	struct rt_list waiting; /* those with unanswered requests */
	uint64_t ticks;
	struct event submit, deliver, tick;
	bool submit_due;
	port_defers_fn *defers; /* may be NULL */
	void *defers_arg;
};

static uint32_t hash_of(uint64_t number) { return (uint32_t)rt_hash_u64(number, 0); }

static void submit_soon(struct port_hub *hub)
{
	if (!hub->submit_due)
		event_active(&hub->submit, 0, 0);
	hub->submit_due = true;
}

static void on_submit(evutil_socket_t fd, short what, void *arg)
{
	struct port_hub *hub = arg;
	hub->submit_due = false;
	channel_submit(hub->channel);
}

static void lose(struct port_conn *conn, int32_t err)
{
	port_conn_close(conn);
	conn->hooks->on_lost(conn, err);
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
	struct port_hub *hub = arg;
	struct rt_list overdue;
	rt_list_init(&overdue);
	hub->ticks++;
	rt_list_each (&hub->waiting, link, next) {
		struct port_conn *conn = rt_list_entry(link, struct port_conn, waiting);
		if (conn->paused)
			conn->heard_tick = hub->ticks;
		if (hub->ticks - conn->heard_tick > PORT_PATIENCE_MS / TICK_MS) {
			rt_list_remove(link);
			rt_list_append(&overdue, link);
		}
	}
	while (!rt_list_empty(&overdue)) /* a hook may close others, which then leave the list */
		lose(rt_list_entry(overdue.next, struct port_conn, waiting), ZK_CONNECTION_LOSS);
}

static void take_message(struct port_conn *conn, struct rt_reader body)
{
	struct wire_reply_header header = { 0 };
	if (!conn->in_handshake)
		PORT_DECODE(&body, wire_reply_header, &header);
	conn->heard_tick = conn->hub->ticks;
	if (port_refuses_caller(header.err) ||
		(header.xid == WIRE_XID_AUTH && header.err != ZK_OK)) {
		lose(conn, header.err);
	} else if (header.xid == WIRE_XID_NOTIFICATION || header.xid == WIRE_XID_KEYS_NOTICE) {
		conn->hooks->on_notice(conn, &header, body);
	} else if (header.xid == WIRE_XID_AUTH) {
		if (rt_left(&body) > 0 && conn->hooks->on_token != NULL)
			conn->hooks->on_token(conn, &header, body);
	} else if (header.xid > 0 || conn->in_handshake) {
		ASSERT(conn->unanswered > 0);
		if (--conn->unanswered == 0)
			rt_list_remove(&conn->waiting);
		conn->hooks->on_reply(conn, &header, body);
	}
}

static void take_frame(void *arg, uint64_t number, struct rt_slice frame)
{
	struct port_hub *hub = arg;
	uint32_t hash = hash_of(number), at;
	struct port_conn *conn = rt_set_first(&hub->conns, hash, &at);
	while (conn != NULL && conn->number != number)
		conn = rt_set_next(&hub->conns, hash, &at);
	if (conn == NULL)
		return;
	if (frame.p == NULL) {
		conn->wrote_nothing = !channel_has_written(hub->channel);
		lose(conn, ZK_CONNECTION_LOSS);
	} else {
		take_message(conn, rt_reader_of(frame.p, frame.len));
	}
}

static void on_deliver(evutil_socket_t fd, short what, void *arg)
{
	channel_deliver(((struct port_hub *)arg)->channel, take_frame, arg);
}

struct port_hub *port_hub_new(struct event_base *base, struct channel *channel)
{
	struct port_hub *hub = rt_calloc(1, sizeof *hub);
	hub->base = base;
	hub->channel = channel;
	rt_set_init(&hub->conns);
	MUST(event_assign(&hub->submit, base, -1, 0, on_submit, hub) == 0);
	MUST(event_assign(&hub->deliver, base, channel_fd(channel), EV_READ | EV_PERSIST,
		     on_deliver, hub) == 0);
	MUST(event_add(&hub->deliver, NULL) == 0);
	struct timeval every = http_timeval(TICK_MS);
	rt_list_init(&hub->waiting);
	MUST(event_assign(&hub->tick, base, -1, EV_PERSIST, on_tick, hub) == 0);
	MUST(event_add(&hub->tick, &every) == 0);
	return hub;
}

void port_hub_free(struct port_hub *hub)
{
	if (hub == NULL)
		return;
	ASSERT(hub->conns.count == 0);
	channel_leave(hub->channel);
	event_del(&hub->tick);
	event_del(&hub->submit);
	event_del(&hub->deliver);
	rt_set_done(&hub->conns);
	rt_free(hub);
}

struct event_base *port_hub_base(const struct port_hub *hub) { return hub->base; }

struct rt_list *port_hub_loans(const struct port_hub *hub) { return channel_loans(hub->channel); }

void port_hub_set_defers(struct port_hub *hub, port_defers_fn *defers, void *arg)
{
	hub->defers = defers;
	hub->defers_arg = arg;
}

bool port_hub_defers(const struct port_hub *hub, bool stale)
{
	return hub->defers != NULL && hub->defers(hub->defers_arg, stale);
}

void port_caller_init(struct port_caller *caller, const struct http_caller *from)
{
	_Static_assert(sizeof caller->peer.address == sizeof from->address, "copied whole");
	_Static_assert(sizeof caller->peer.name == sizeof from->name, "likewise");
	*caller = (struct port_caller){ .peer.loopback = ip_is_loopback(from->address) };
	memcpy(caller->peer.address, from->address, sizeof from->address);
	memcpy(caller->peer.name, from->name, sizeof from->name);
	rt_buf_init(&caller->identities, SIZE_MAX);
	for (size_t i = 0; i < from->identity_count; i++)
		RT_PUT(&caller->identities, wire_id, from->identities[i].scheme,
			from->identities[i].id);
}

void port_caller_done(struct port_caller *caller) { rt_buf_done(&caller->identities); }

void port_conn_open(struct port_conn *conn, struct port_hub *hub, const struct port_caller *caller,
	struct rt_slice credential, const struct port_conn_hooks *hooks)
{
	struct rt_slice identities = rt_slice_of(caller->identities.p, caller->identities.len);
	struct srv_peer peer = caller->peer;
	/* As in etcd, a token takes the place of the certificate's account. */
	peer.logs_in_by_certificate &= credential.p == NULL;
	ASSERT(!port_conn_is_open(conn));
	*conn = (struct port_conn){ .hub = hub,
		.number = channel_open_caller(hub->channel, &peer, identities),
		.hooks = hooks };
	rt_list_init(&conn->waiting);
	rt_set_add(&hub->conns, hash_of(conn->number), conn);
	submit_soon(hub);
	if (credential.p == NULL)
		return;
	AUTO(rt_buf_done) struct rt_buf login = { .max = SIZE_MAX };
	RT_PUT(&login, wire_auth_packet, 0, rt_slice_str("digest"), credential);
	port_conn_request(conn, WIRE_XID_AUTH, WIRE_OP_AUTH, rt_slice_of(login.p, login.len));
	conn->unanswered = 0; /* nobody waits for that reply */
	rt_list_remove(&conn->waiting);
	explicit_bzero(login.p, login.len);
}

void port_conn_send_frame(struct port_conn *conn, struct rt_blob *frame)
{
	ASSERT(port_conn_is_open(conn));
	if (conn->unanswered++ == 0) {
		conn->heard_tick = conn->hub->ticks;
		rt_list_append(&conn->hub->waiting, &conn->waiting);
	}
	channel_send(conn->hub->channel, conn->number, frame);
	submit_soon(conn->hub);
}

void port_conn_send(struct port_conn *conn, struct rt_slice head, struct rt_slice body)
{
	struct rt_blob *frame = rt_blob_room(4 + head.len + body.len);
	struct rt_writer w = rt_writer_of(frame->bytes, frame->len);
	rt_put_u32(&w, head.len + body.len);
	rt_put_bytes(&w, head.p, head.len);
	rt_put_bytes(&w, body.p, body.len);
	port_conn_send_frame(conn, frame);
}

void port_conn_request(struct port_conn *conn, int32_t xid, int32_t op, struct rt_slice body)
{
	uint8_t head[WIRE_REQUEST_HEADER_BYTES];
	wire_request_header_store(head, &(struct wire_request_header){ xid, op });
	port_conn_send(conn, rt_slice_of(head, sizeof head), body);
}

void port_conn_handshake(struct port_conn *conn, struct rt_slice request)
{
	ASSERT(conn->unanswered == 0);
	conn->in_handshake = true;
	port_conn_send(conn, request, (struct rt_slice){ 0 });
}

void port_conn_pause(struct port_conn *conn, bool paused)
{
	if (!port_conn_is_open(conn))
		return;
	conn->paused = paused;
	channel_pause(conn->hub->channel, conn->number, paused);
	submit_soon(conn->hub);
}

void port_conn_set_caller_bytes(struct port_conn *conn, size_t bytes)
{
	bytes = bytes > POOL_SMALL_BYTES ? bytes : 0;
	if (!port_conn_is_open(conn) || bytes == conn->caller_bytes)
		return;
	conn->caller_bytes = bytes;
	channel_set_caller_bytes(conn->hub->channel, conn->number, bytes);
	submit_soon(conn->hub);
}

void port_conn_withdraw(struct port_conn *conn, int32_t xid)
{
	ASSERT(port_conn_is_open(conn));
	channel_withdraw(conn->hub->channel, conn->number, xid);
	submit_soon(conn->hub);
}

void port_conn_close(struct port_conn *conn)
{
	if (!port_conn_is_open(conn))
		return;
	channel_close(conn->hub->channel, conn->number);
	submit_soon(conn->hub);
	rt_set_remove(&conn->hub->conns, hash_of(conn->number), conn);
	rt_list_remove(&conn->waiting);
	conn->number = 0;
}
