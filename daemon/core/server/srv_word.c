/* Four-letter commands, on their way to the driver and back. One comes instead of a handshake, where it would be the
 * length of a frame of over a gigabyte, or as a request, which stays at the head of the input until it is answered. */
#include "daemon/core/server/srv_int.h"

/* False if the bytes are not four letters. */
static bool ask(
	struct srv *s, const struct srv_conn *c, struct rt_slice bytes, struct rt_slice path)
{
	if (bytes.len != 4)
		return false;
	for (uint32_t i = 0; i < bytes.len; i++)
		if (bytes.p[i] < 'a' || bytes.p[i] > 'z')
			return false;
	struct srv_message *m = message_add(s, SRV_WORD);
	m->word.conn = conn_token(c);
	memcpy(m->word.word, bytes.p, bytes.len);
	rt_buf_slice(&m->buf, path);
	return true;
}

bool word_begin(struct srv *s, struct srv_conn *c, struct rt_slice bytes)
{
	if (!ask(s, c, bytes, (struct rt_slice){ 0 }))
		return false;
	c->phase = CONN_WORD;
	c->is_for_word = true;
	return true;
}

bool srv_is_for_word(const struct srv_conn *c) { return c->is_for_word; }

enum served word_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body)
{
	struct wire_word_request request;
	struct wire_word_subject subject = { 0 };
	if (c->awaits_word)
		return WAIT_ANSWER;
	if (wire_word_request_decode(body, &request) != 0 ||
		(rt_left(body) > 0 && wire_word_subject_decode(body, &subject) != 0)) {
		request_note_undecodable(s, c, h->op);
		reply_error(s, c, h->xid, h->op, ZK_MARSHALLING_ERROR);
		return SERVED;
	}
	if (!ask(s, c, request.word, subject.path)) {
		reply_error(s, c, h->xid, h->op, ZK_BAD_ARGUMENTS);
		return SERVED;
	}
	c->awaits_word = true;
	c->word_xid = h->xid;
	return WAIT_ANSWER;
}

static void answer_request(struct srv *s, struct srv_conn *c, struct rt_slice text)
{
	struct wire_request_header h = { .xid = c->word_xid, .op = WIRE_OP_PANDO_WORD };
	struct wire_word_response response = { text.len > 0 ? text : rt_slice_str("") };
	struct rt_writer w =
		reply_begin(s, c, h.xid, s->zxid, ZK_OK, wire_word_response_size(&response));
	if (c->phase == CONN_FINISHED)
		return;
	wire_word_response_encode(&w, &response);
	c->memory.event_bytes += text.len;
	conn_weigh(s, c);
	c->awaits_word = false;
	conn_served(s, c, &h);
	conn_mark_dirty(s, c); /* the driver may have stopped reading it */
}

void srv_word_answer(struct srv *s, uint64_t conn, struct rt_slice text)
{
	struct srv_conn *c = conn_by_token(s, conn);
	if (c != NULL && c->phase == CONN_OPEN && c->awaits_word) {
		answer_request(s, c, text);
	} else if (c != NULL && c->phase == CONN_WORD) {
		out_reserve_buffer(s, &c->out);
		rt_buf_slice(&c->out, text);
		c->memory.event_bytes = text.len;
		conn_weigh(s, c);
		conn_finish(s, c);
	}
}

struct srv_word_caller srv_word_caller(struct srv *s, const struct srv_word *word)
{
	struct srv_conn *c = conn_by_token(s, word->conn);
	if (c == NULL)
		return (struct srv_word_caller){ .lacks_login = true };
	return (struct srv_word_caller){ .identities = conn_identities(c),
		.lacks_login = auth_is_missing(s, c, WIRE_OP_PANDO_WORD) };
}
