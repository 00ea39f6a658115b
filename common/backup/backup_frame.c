#include "common/backup/backup_frame.h"

#include "schema/runtime/rt_crc32c.h"

uint32_t backup_header_crc(const uint8_t header[BACKUP_HEADER_BYTES])
{
	return rt_crc32c(0, header, BACKUP_HEADER_BYTES - sizeof(uint32_t));
}

struct backup_position backup_frame_header(
	struct backup_header *header, uint8_t ret[BACKUP_HEADER_BYTES])
{
	header->magic = BACKUP_MAGIC;
	header->format = BACKUP_FORMAT;
	backup_header_store(ret, header);
	header->crc = backup_header_crc(ret);
	backup_header_store(ret, header);
	return (struct backup_position){ .file_bytes = BACKUP_HEADER_BYTES, .crc = header->crc };
}

uint32_t backup_next_state_bytes(
	const struct backup_origin *origin, const struct backup_position *at)
{
	uint64_t left = origin->state_bytes - at->state_bytes;
	return left < BACKUP_CHUNK_STATE_BYTES ? (uint32_t)left : BACKUP_CHUNK_STATE_BYTES;
}

void backup_advance(
	const struct backup_origin *origin, struct backup_position *at, struct rt_slice payload)
{
	uint8_t length[sizeof(uint32_t)];
	ASSERT(at->state_bytes < origin->state_bytes);
	rt_store32(length, payload.len);
	at->crc = rt_crc32c(rt_crc32c(at->crc, length, sizeof length), payload.p, payload.len);
	at->chunks++;
	at->state_bytes += backup_next_state_bytes(origin, at);
	at->file_bytes += BACKUP_CHUNK_HEADER_BYTES + (uint64_t)payload.len;
}

void backup_frame_chunk(const struct backup_origin *origin, struct backup_position *at,
	uint8_t *chunk, uint32_t payload_bytes)
{
	backup_advance(origin, at, rt_slice_of(chunk + BACKUP_CHUNK_HEADER_BYTES, payload_bytes));
	backup_chunk_header_store(
		chunk, &(struct backup_chunk_header){ .crc = at->crc, .bytes = payload_bytes });
}
