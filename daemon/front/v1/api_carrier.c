/* The carrier: one session in which all of this member's HTTP writes travel, each with its own
 * caller's identities. It owns nothing. The first write opens it, and it is closed once there are
 * none, so a member that only serves reads has no session. */
#include "daemon/front/v1/api_int.h"

#define CARRIER_TIMEOUT_MS 30000

static void send_bare(struct api *api, int32_t xid, int32_t op)
{
	port_conn_request(&api->carrier.conn, xid, op, (struct rt_slice){ 0 });
}

static void forget(struct carrier *carrier)
{
	carrier->session_id = 0;
	evtimer_del(&carrier->tick);
}

/* The server ends the connection when the session is closed. */
static void close_session(struct api *api)
{
	send_bare(api, 1, WIRE_OP_CLOSE_SESSION);
	port_conn_detach(&api->carrier.conn);
	forget(&api->carrier);
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
	struct api *api = arg;
	if (api->carrier.used || api->carrier.writes > 0)
		send_bare(api, WIRE_XID_PING, WIRE_OP_PING);
	else
		close_session(api);
	api->carrier.used = false;
}

void carrier_init(struct api *api)
{
	rt_list_init(&api->carrier.waiting);
	MUST(event_assign(&api->carrier.tick, api->base, -1, EV_PERSIST, on_tick, api) == 0);
}

void carrier_done(struct api *api)
{
	if (port_conn_is_open(&api->carrier.conn))
		close_session(api);
}

static port_frame_fn take_frame;

void carrier_await(struct call *call)
{
	struct api *api = call->api;
	struct carrier *carrier = &api->carrier;
	if (carrier->session_id != 0) {
		call_send_write(call);
		return;
	}
	rt_list_append(&carrier->waiting, &call->waiting);
	if (port_conn_is_open(&carrier->conn))
		return;
	port_conn_open_carrier(&carrier->conn, api->hub, take_frame);
	struct rt_buf frame;
	rt_buf_init(&frame, SIZE_MAX);
	API_PUT(&frame, connect_request, .timeout_ms = CARRIER_TIMEOUT_MS);
	port_conn_send(&carrier->conn, rt_slice_of(frame.p, frame.len), (struct rt_slice){ 0 });
	rt_buf_done(&frame);
}

void carrier_drop(struct api *api, int64_t session_id)
{
	if (api->carrier.session_id != session_id)
		return;
	port_conn_close(&api->carrier.conn);
	forget(&api->carrier);
}

static void take_frame(struct port_conn *conn, struct rt_slice frame)
{
	struct carrier *carrier = rt_list_entry(conn, struct carrier, conn);
	if (frame.p == NULL) {
		forget(carrier);
	} else if (carrier->session_id == 0) {
		struct reply reply = { .body = rt_reader_of(frame.p, frame.len) };
		struct wire_connect_response opened;
		API_DECODE(&reply, connect_response, &opened);
		ASSERT(opened.session_id != 0); /* only a session that is taken up can be gone */
		carrier->session_id = opened.session_id;
		struct timeval every = http_timeval(opened.timeout_ms / 3 + 1);
		MUST(event_add(&carrier->tick, &every) == 0);
	}
	rt_list_each (&carrier->waiting, it, next) {
		struct call *call = rt_list_entry(it, struct call, waiting);
		rt_list_remove(it);
		if (carrier->session_id != 0)
			call_send_write(call);
		else
			call_fail_with(call, ZK_CONNECTION_LOSS);
	}
}
