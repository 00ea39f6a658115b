#include "tools/pando/lib/wire/word_session.h"

#include "schema/runtime/rt_text.h"
#include "tools/pando/lib/wire/frame.h"

enum { SESSION_MS = 10000, WORD_XID = 2, CLOSE_XID = 3 };

void word_session_init(struct word_session *s, const struct raw_credentials *credentials,
	const char *host, const char *word)
{
	static const uint8_t no_password[16];
	struct wire_connect_request request = { .protocol_version = (int32_t)WIRE_PANDO_PROTOCOL,
		.timeout_ms = SESSION_MS,
		.passwd = rt_slice_of(no_password, sizeof no_password),
		.has_read_only = true,
		.read_only = true };
	struct wire_connect_options options = { .has_only_words = true, .only_words = true };
	*s = (struct word_session){ .credentials = credentials, .host = host, .word = word };
	rt_buf_init(&s->out, SIZE_MAX);
	rt_buf_init(&s->text, SIZE_MAX);
	rt_store32(rt_buf_grow(&s->out, 4), (uint32_t)(wire_connect_request_size(&request) +
						       wire_connect_options_size(&options)));
	RT_APPEND(&s->out, wire_connect_request, &request);
	RT_APPEND(&s->out, wire_connect_options, &options);
}

static void close_session(struct word_session *s)
{
	frame_begin(&s->out, CLOSE_XID, WIRE_OP_CLOSE_SESSION, 0);
	s->stage = WORD_CLOSING;
}

static void log_in(struct word_session *s, struct rt_slice reply)
{
	size_t before = s->out.len;
	s->stage = WORD_LOGIN;
	if (!raw_login_step(&s->login, s->credentials, s->host, reply, &s->out, s->error)) {
		close_session(s);
	} else if (s->out.len == before) {
		struct wire_word_request request = { rt_slice_str(s->word) };
		struct wire_word_subject subject = { rt_slice_str(s->path ?: "") };
		frame_begin(&s->out, WORD_XID, WIRE_OP_PANDO_WORD,
			wire_word_request_size(&request) +
				(s->path != NULL ? wire_word_subject_size(&subject) : 0));
		RT_APPEND(&s->out, wire_word_request, &request);
		if (s->path != NULL)
			RT_APPEND(&s->out, wire_word_subject, &subject);
		s->stage = WORD_ASKED;
	}
}

static void take_text(struct word_session *s, struct rt_reader *reply)
{
	struct wire_reply_header header;
	struct wire_word_response response;
	if (wire_reply_header_decode(reply, &header) != 0 || header.err != 0 ||
		wire_word_response_decode(reply, &response) != 0)
		return;
	rt_buf_slice(&s->text, response.text);
	rt_buf_text(&s->text);
}

static void take_reply(struct word_session *s, struct rt_slice reply)
{
	struct rt_reader r = rt_reader_of(reply.p, reply.len);
	struct wire_connect_response granted;
	if (s->stage == WORD_HANDSHAKE && wire_connect_response_decode(&r, &granted) == 0) {
		s->id = granted.session_id;
		log_in(s, reply);
	} else if (s->stage == WORD_LOGIN) {
		log_in(s, reply);
	} else if (s->stage == WORD_ASKED) {
		take_text(s, &r);
		close_session(s);
	} else {
		s->stage = WORD_OVER;
	}
}

void word_session_receive(struct word_session *s, struct rt_buf *in)
{
	while (in->len >= 4 && in->len - 4 >= rt_load32(in->p)) {
		size_t len = rt_load32(in->p);
		take_reply(s, rt_slice_of(in->p + 4, len));
		rt_buf_drop(in, 4 + len);
	}
}

void word_session_done(struct word_session *s)
{
	raw_login_done(&s->login);
	rt_buf_done(&s->out);
	rt_buf_done(&s->text);
}
