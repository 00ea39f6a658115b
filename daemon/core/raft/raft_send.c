/* Messages on their way out: one buffer for all of a turn; who sends it copies from there. */
#include "daemon/core/raft/raft_int.h"

#include "schema/runtime/rt_mem.h"

struct rt_writer message_more(struct raft *r, size_t bytes)
{
	uint8_t *p = rt_buf_grow(&r->out, bytes);
	ASSERT(p != NULL); /* the windows bound it */
	return rt_writer_of(p, bytes);
}

struct rt_writer message_begin(struct raft *r, uint32_t to, uint8_t kind, size_t body)
{
	ASSERT(r->ticked); /* the last effects are done with */
	ASSERT(to != r->config.server_id);
	if (r->message_count == r->message_cap) {
		r->message_cap = r->message_cap ? r->message_cap * 2 : 16;
		r->messages = rt_realloc(r->messages, r->message_cap * sizeof *r->messages);
		r->offsets = rt_realloc(r->offsets, r->message_cap * sizeof *r->offsets);
	}
	r->messages[r->message_count] = (struct raft_message){ .to = to };
	r->offsets[r->message_count] = r->out.len;
	struct peer_header h = {
		.kind = kind, .from = r->config.server_id, .to = to, .term = r->hs.term
	};
	memcpy(h.ensemble_id, r->config.ensemble_id, sizeof h.ensemble_id);
	struct rt_writer w = message_more(r, PEER_HEADER_BYTES);
	peer_header_encode(&w, &h);
	return message_more(r, body);
}

void message_share(struct raft *r, const struct raft_entry *e)
{
	struct raft_message *m = &r->messages[r->message_count];
	m->tail = e->payload;
	m->chunk = e->chunk;
	m->chunk->refs++;
}

void messages_clear(struct raft *r)
{
	for (uint32_t i = 0; i < r->message_count; i++)
		if (r->messages[i].chunk != NULL)
			raft_chunk_unref(r->messages[i].chunk);
	r->message_count = 0;
}

void message_end(struct raft *r)
{
	struct raft_message *m = &r->messages[r->message_count];
	m->bytes.len = (uint32_t)(r->out.len - r->offsets[r->message_count]);
	r->message_count++;
}
