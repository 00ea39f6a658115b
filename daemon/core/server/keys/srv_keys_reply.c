/* Replies, notices and refusals about keys. */
#include "daemon/core/server/keys/srv_keys_int.h"

struct keys_header pass_header(const struct key_pass *pass, uint8_t status)
{
	return (struct keys_header){ status, pass->info.revision, pass->info.compacted };
}

struct rt_writer pass_reply(
	const struct key_pass *pass, int32_t xid, struct keys_header header, size_t bytes)
{
	struct srv_conn *c = pass->c;
	bytes += keys_header_size(&header);
	out_admit_result(c, bytes); /* one value may be above maxReplyBytes */
	/* Thousands of watchers may get a few bytes each, and a pooled buffer for each would take megabytes. */
	if (c->out.p == NULL && xid == WIRE_XID_KEYS_NOTICE)
		(void)rt_buf_reserve(&c->out, 4 + WIRE_REPLY_HEADER_BYTES + bytes);
	struct rt_writer w = reply_begin(pass->s, c, xid, pass->s->zxid, ZK_OK, bytes);
	/* A blocking query ends with its first event, so nothing could gather. */
	if (xid == WIRE_XID_KEYS_NOTICE && pass->space->dialect == KEYS_DIALECT_CONSUL)
		conn_mark_dirty(pass->s, c);
	keys_header_encode(&w, &header);
	return w;
}

void pass_lend(const struct key_pass *pass, struct key_loan *loan)
{
	ASSERT(pass->c->internal);
	out_add_loan(pass->s, pass->c, loan, conn_output_bytes(pass->c));
}

void pass_refuse(
	const struct key_pass *pass, const struct wire_request_header *h, enum key_outcome outcome)
{
	int32_t err = outcome == KEY_ELSEWHERE ? ZK_CONNECTION_LOSS : ZK_NO_AUTH;
	if (outcome == KEY_TOO_COSTLY)
		err = request_refuse_costly(pass->s, pass->c, COST_CHECKED_BYTES);
	reply_error(pass->s, pass->c, h->xid, h->op, err);
}

uint64_t answer_bytes_max(const struct srv *s)
{
	uint64_t most = s->config.reply_bytes, least = 2 * (uint64_t)KEYS_REQUEST_BYTES;
	if (s->given.memory.reply_bytes != 0 && s->given.memory.reply_bytes < most)
		most = s->given.memory.reply_bytes;
	return most > least ? most : least; /* what could be put can be read */
}

void refuse_long_answer(struct srv *s, struct srv_conn *c, const struct wire_request_header *h)
{
	s->stats.replies_refused++;
	conn_notice(s, c,
		"read of keys refused: the answer is too long for maxReplyBytes, the memory budget or a "
		"sort; read it in pages",
		0, NOTICE_WARN_BARE);
	reply_error(s, c, h->xid, h->op, ZK_OVER_LIMIT);
}

void refuse_malformed(struct srv *s, struct srv_conn *c, const struct wire_request_header *h)
{
	request_note_undecodable(s, c, h->op);
	reply_error(s, c, h->xid, h->op, ZK_MARSHALLING_ERROR);
}
