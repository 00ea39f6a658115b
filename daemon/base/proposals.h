/* What a shard wants appended to the log: one buffer a loop turn, entry payloads one behind the other, each
 * with a small header. The shard makes it, the core takes it over whole; nobody copies it in between.
 *
 * A payload is a disk_entry_header and what its kind says; the leader fills in the time. */
#ifndef PANDO_BASE_PROPOSALS_H
#define PANDO_BASE_PROPOSALS_H

#include "schema/runtime/rt_buf.h"

/* Memory in which entries lie (a whole turn's proposals in one); released through its own function when the
 * last entry in it is let go. */
struct raft_chunk {
	uint32_t refs; /* the creator's own one included */
	void (*release)(struct raft_chunk *chunk);
};

struct proposal {
	uint32_t bytes; /* of the payload behind this header */
	uint32_t reads_bytes; /* behind the payload, for state_capture; they stay on this server */
	uint64_t conn;  /* the shard's token of the connection that waits */
};

/* Before each payload in the buffer; unaligned, so always through memcpy. */
#define PROPOSAL_HEADER_BYTES sizeof(struct proposal)

static inline uint8_t *proposals_add(struct rt_buf *b, uint32_t bytes, uint64_t conn)
{
	uint8_t *p = rt_buf_grow(b, PROPOSAL_HEADER_BYTES + (size_t)bytes);
	ASSERT(p !=
		NULL); /* the buffer's maximum is above every limit on what may be proposed in a turn */
	memcpy(p, &(struct proposal){ .bytes = bytes, .conn = conn }, PROPOSAL_HEADER_BYTES);
	return p + PROPOSAL_HEADER_BYTES;
}

/* Room for more reads of the last proposal, which begins at that offset. */
static inline struct rt_writer proposals_add_reads(struct rt_buf *b, size_t at, uint32_t bytes)
{
	struct proposal last;
	memcpy(&last, b->p + at, sizeof last);
	ASSERT(at + sizeof last + last.bytes + last.reads_bytes == b->len);
	last.reads_bytes += bytes;
	memcpy(b->p + at, &last, sizeof last);
	return rt_buf_writer(b, bytes);
}

/* Walks: returns the payload at *at and moves *at behind it; NULL at the end. */
static inline uint8_t *proposals_next(uint8_t *p, size_t len, size_t *at, struct proposal *ret)
{
	if (*at == len)
		return NULL;
	ASSERT(len - *at >= PROPOSAL_HEADER_BYTES);
	memcpy(ret, p + *at, sizeof *ret);
	uint8_t *payload = p + *at + PROPOSAL_HEADER_BYTES;
	*at += PROPOSAL_HEADER_BYTES + (size_t)ret->bytes + ret->reads_bytes;
	ASSERT(*at <= len);
	return payload;
}

#endif
