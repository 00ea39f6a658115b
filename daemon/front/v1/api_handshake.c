/* The handshake that opens or renews a call's session. It ends its connection, so it has one of its own, and the call's
 * requests and watches go on beside it. */
#include "daemon/front/v1/api_int.h"

#include "schema/runtime/rt_auto.h"

#define XID_PERMIT 1

static struct call *call_of(struct port_conn *conn)
{
	return rt_list_entry(conn, struct call, handshake.conn);
}

static void send_request(struct call *call)
{
	AUTO(rt_buf_done) struct rt_buf frame = { .max = SIZE_MAX };
	API_PUT(&frame, connect_request, .timeout_ms = call->token.ttl_ms,
		.session_id = call->token.session_id,
		.passwd = rt_slice_of(call->token.passwd, sizeof call->token.passwd));
	port_conn_handshake(&call->handshake.conn, rt_buf_view(&frame));
}

static void take_response(struct call *call, struct rt_reader body)
{
	struct wire_connect_response granted;
	PORT_DECODE(&body, wire_connect_response, &granted);
	if (granted.session_id == 0) {
		call_fail_with(call, ZK_SESSION_EXPIRED);
		return;
	}
	call->token.session_id = granted.session_id;
	call->token.ttl_ms = granted.timeout_ms;
	ASSERT(granted.passwd.len == sizeof call->token.passwd);
	memcpy(call->token.passwd, granted.passwd.p, sizeof call->token.passwd);
	port_conn_close(&call->handshake.conn);
	call->handshake.then(call);
}

static void take_reply(
	struct port_conn *conn, const struct wire_reply_header *header, struct rt_reader body)
{
	struct call *call = call_of(conn);
	if (header->xid != XID_PERMIT)
		take_response(call, body);
	else if (header->err != ZK_OK)
		call_fail_with(call, header->err);
	else
		send_request(call);
}

static void take_loss(struct port_conn *conn, int32_t err)
{
	struct call *call = call_of(conn);
	call->api->caught_up = call->api->caught_up && err != ZK_CONNECTION_LOSS;
	call_fail_with(call, err);
}

void call_handshake(struct call *call, call_step_fn *then)
{
	static const struct port_conn_hooks hooks = { .on_reply = take_reply,
		.on_lost = take_loss };
	ASSERT(!call_is_in_handshake(call));
	call->handshake.then = then;
	port_wait_watch_after(&call->waiting, API_SLOW_MS);
	call_connect(call, &call->handshake.conn, &hooks);
	port_conn_request(
		&call->handshake.conn, XID_PERMIT, WIRE_OP_PANDO_HANDSHAKE, rt_slice_str(""));
}
