/* The command that writes belong to. Each connection is told of it just before its first write, so a command that only
 * reads costs nothing. The first write also waits for the answer, which completes the id: otherwise a connection that
 * broke could leave one command with two ids. */
#include "common/text/command_record.h"
#include "libclient/core/cl_history.h"
#include "libclient/core/cl_int.h"
#include "schema/runtime/rt_assert.h"

int cl_make_command(const struct cl_config *config, const char *verb, uint32_t origin,
	const struct pando_command *resumed, struct cl_request **ret)
{
	const struct wire_command record = { resumed != NULL ? resumed->after_zxid : -1,
		resumed != NULL ? resumed->nonce : 0, origin,
		rt_slice_str(verb != NULL ? verb : "") };
	struct rt_writer w;
	if (!command_is_valid(&record))
		return PANDO_INVALID;
	int err = request_new(config, WIRE_OP_PANDO_COMMAND, wire_command_size(&record), ret, &w);
	if (err == 0)
		wire_command_encode(&w, &record);
	return err;
}

void command_begin(struct cl *cl, const struct cl_request *r)
{
	struct cl_command *c = &cl->command;
	struct rt_reader body = rt_reader_of(r->frame + FRAME_ROOM, r->body_len);
	int err = wire_command_decode(&body, &c->record);
	ASSERT(err == 0 && c->record.verb.p != NULL);
	c->record.verb.p = memcpy(c->verb, c->record.verb.p, c->record.verb.len);
	if (c->record.after_zxid < 0)
		c->record.nonce = (uint32_t)rt_rand_below(&cl->rand, COMMAND_NONCE_MASK + 1);
	c->serial = r->serial;
}

static void announce(struct cl *cl)
{
	struct cl_command *c = &cl->command;
	size_t len = FRAME_HEAD + wire_command_size(&c->record);
	if (OUT_BYTES - cl->out.len < len)
		return;
	struct rt_writer w = rt_writer_of(cl->out.p + cl->out.len, len);
	rt_put_u32(&w, (uint32_t)len - 4);
	wire_request_header_encode(
		&w, &(struct wire_request_header){ WIRE_XID_COMMAND, WIRE_OP_PANDO_COMMAND });
	wire_command_encode(&w, &c->record);
	cl->out.len += len;
	cl->out.put += len;
	c->announced_serial = c->serial;
	c->awaits_answer = true;
}

bool command_holds_back(struct cl *cl, const struct cl_request *r)
{
	struct cl_command *c = &cl->command;
	if (c->serial == 0 || !(r->flags & REQUEST_WRITE) || r->serial < c->serial)
		return false;
	if (c->awaits_answer || c->announced_serial == c->serial)
		return c->awaits_answer;
	if (cl->features & PANDO_COMMANDS) {
		announce(cl);
		return true;
	}
	/* This server cannot record commands. Stop recording, or the later writes would pass for the whole command. */
	c->record.verb.len = 0;
	return false;
}

bool command_answered(struct cl *cl, int32_t err, struct rt_reader *body)
{
	struct cl_command *c = &cl->command;
	struct wire_command_response answer = { -1 };
	if (!c->awaits_answer || (err == 0 && wire_command_response_decode(body, &answer) != 0))
		return false;
	c->awaits_answer = false;
	if (c->announced_serial != c->serial || c->record.after_zxid >= 0)
		return true;
	c->record.after_zxid = answer.after_zxid;
	if (err != 0)
		c->record.verb.len = 0;
	return true;
}
