/* The shard's carrier (see srv_internal.c), which lends its session to the writes of all callers.
 * The first of them opens it, and it is closed once the leader has asked about it twice with no
 * write in between. No driver knows of it: this file plays both its client and its driver. */
#include "daemon/core/server/srv_int.h"

#define CARRIER_TIMEOUT_MS 30000

void carrier_shard_init(struct srv *s)
{
	rt_list_init(&s->carrier.dirty);
	rt_list_init(&s->carrier.waiting);
}

/* Space for a frame in the carrier's input. It never holds more than a few short ones. */
static struct rt_writer send_frame(struct srv *s, size_t bytes)
{
	size_t room;
	uint8_t *p = srv_input_room(s, s->carrier.conn, &room);
	ASSERT(p != NULL && room >= 4 + bytes);
	rt_store32(p, (uint32_t)bytes);
	srv_input(s, s->carrier.conn, 4 + bytes);
	return rt_writer_of(p + 4, bytes);
}

static void open_carrier(struct srv *s)
{
	struct wire_connect_request request = { .timeout_ms = CARRIER_TIMEOUT_MS };
	s->carrier.conn = srv_accept(s, &(struct srv_peer){ .name = "internal" }, NULL);
	s->carrier.conn->internal = true;
	s->carrier.conn->auth.logged_in = true; /* each write carries its caller's login */
	struct rt_writer w = send_frame(s, wire_connect_request_size(&request));
	wire_connect_request_encode(&w, &request);
}

struct srv_conn *carrier_borrow(struct srv *s, struct srv_conn *c)
{
	struct own_carrier *carrier = &s->carrier;
	carrier->used = true;
	if (carrier->conn == NULL)
		open_carrier(s);
	if (carrier->conn->phase == CONN_OPEN)
		return carrier->conn;
	rt_list_append(&carrier->waiting, &c->ready);
	return NULL;
}

/* Writes that are in flight when the carrier's session ends get their results all the same: applied, or refused for the
 * session. Those that wait open the next carrier, for as long as their own connections last. */
void carrier_work(struct srv *s)
{
	struct srv_conn *c = s->carrier.conn;
	rt_list_remove(&c->dirty);
	srv_output_sent(s, c, conn_output_bytes(c));
	if (c->phase == CONN_OPEN || c->phase == CONN_FINISHED)
		rt_list_move(&s->ready, &s->carrier.waiting);
	if (c->phase == CONN_FINISHED) {
		srv_closed(s, c);
		s->carrier.conn = NULL;
	}
}

void carrier_asked(struct srv *s)
{
	struct srv_conn *c = s->carrier.conn;
	c->heard_ms = s->now_ms;
	if (!s->carrier.used && c->phase == CONN_OPEN && c->in.len == 0) {
		struct rt_writer w = send_frame(s, WIRE_REQUEST_HEADER_BYTES);
		wire_request_header_encode(
			&w, &(struct wire_request_header){ .xid = 1, .op = WIRE_OP_CLOSE_SESSION });
	}
	s->carrier.used = false;
}
