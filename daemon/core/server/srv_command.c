/* PANDO_COMMAND: a client names the command that its next writes belong to. Their entries carry it as a marker among
 * the identities, which apply ignores and every member's history records. */
#include "common/text/command_record.h"
#include "daemon/core/server/srv_int.h"

static int32_t check(const struct srv *s, struct srv_conn *c, const struct wire_command *q)
{
	if (auth_is_missing(s, c, WIRE_OP_PANDO_COMMAND))
		return ZK_NO_AUTH;
	if (!command_is_valid(q))
		return ZK_BAD_ARGUMENTS;
	return ZK_OK;
}

void command_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body)
{
	struct wire_command q = { 0 };
	rt_blob_unref(c->command.marker);
	c->command.marker = NULL;
	c->command.was_announced = true;
	int32_t err = wire_command_decode(body, &q) != 0 ? ZK_MARSHALLING_ERROR : check(s, c, &q);
	if (err != ZK_OK) {
		reply_begin(s, c, h->xid, 0, err, 0);
		return;
	}
	if (q.after_zxid < 0 || q.after_zxid > s->zxid)
		q.after_zxid = s->zxid;
	uint8_t marker[sizeof COMMAND_MARKER + COMMAND_BYTES_MAX];
	struct rt_writer w = rt_writer_of(marker, sizeof marker);
	rt_put_bytes(&w, COMMAND_MARKER, strlen(COMMAND_MARKER));
	wire_command_encode(&w, &q);
	ASSERT(!w.full);
	if (q.verb.len > 0)
		c->command.marker = rt_blob_new(rt_slice_of(marker, (size_t)(w.p - marker)));
	w = reply_begin(s, c, h->xid, s->zxid, ZK_OK, WIRE_COMMAND_RESPONSE_BYTES);
	wire_command_response_encode(&w, &(struct wire_command_response){ q.after_zxid });
}
