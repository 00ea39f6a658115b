/* The bytes of an attempt's handshake. What follows the answer is left for the session's buffers. */
#include "libclient/core/cl_int.h"

void handshake_begin(const struct cl *cl, struct cl_handshake *h)
{
	/* until_ms rests on the timeout that was granted. The reply may be lost, so this must not shorten it. */
	bool raised = session_is_resumable(cl) && cl->timeout_ms > cl->config.session_timeout_ms;
	struct wire_connect_request b = {
		.protocol_version = WIRE_PANDO_PROTOCOL,
		.last_zxid_seen = cl->last_zxid,
		.timeout_ms = raised ? cl->timeout_ms : cl->config.session_timeout_ms,
		.session_id = session_is_resumable(cl) ? cl->session_id : 0,
		.passwd = rt_slice_of(cl->passwd, CL_PASSWD_BYTES),
		.has_read_only = true,
		.read_only = cl->config.read_only,
	};
	struct rt_writer w = rt_writer_of(h->out, sizeof h->out);
	struct wire_connect_options options = { .wants_receipt = b.session_id != 0 };
	rt_put_u32(&w,
		(uint32_t)(wire_connect_request_size(&b) + wire_connect_options_size(&options)));
	wire_connect_request_encode(&w, &b);
	wire_connect_options_encode(&w, &options);
	ASSERT(!w.full);
	h->out_len = (size_t)(w.p - h->out);
}

/* With its length field; only that while the length is unknown. */
static size_t frame_bytes(const struct cl_handshake *h)
{
	return h->received < 4 ? 4 : 4 + (size_t)rt_load32(h->in);
}

static size_t kept_bytes(const struct cl_handshake *h)
{
	return h->received < HANDSHAKE_BYTES ? h->received : HANDSHAKE_BYTES;
}

uint8_t *handshake_room(struct cl_handshake *h, size_t *ret_room)
{
	size_t missing = frame_bytes(h) - h->received, room = sizeof h->in - kept_bytes(h);
	*ret_room = missing < room ? missing : room;
	return h->in + kept_bytes(h);
}

void handshake_received(struct cl *cl, struct cl_attempt *a, size_t bytes)
{
	struct cl_handshake *h = &a->handshake;
	h->received += bytes;
	bool is_valid = a->stage == ATTEMPT_SHAKING && h->sent == h->out_len &&
			frame_bytes(h) <= IN_BYTES;
	if (is_valid && h->received == frame_bytes(h)) {
		size_t len = kept_bytes(h) - 4;
		h->received = 0;
		is_valid = session_shaken(cl, a, h->in + 4, len);
	}
	if (!is_valid)
		dial_close(cl, a, PANDO_REASON_OTHER, "the handshake was refused");
}
