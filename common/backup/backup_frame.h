/* The checksummed framing of a backup (schema/backup.def). The header and each chunk are called its parts. Pure. */
#ifndef PANDO_BACKUP_FRAME_H
#define PANDO_BACKUP_FRAME_H

#include "schema/backup_gen.h"

/* How far a writer or reader has come. */
struct backup_position {
	uint64_t chunks;
	uint64_t state_bytes; /* in those chunks */
	uint64_t file_bytes;
	uint32_t crc; /* of the last part */
};

/* Fills in the header's magic, format and checksum, and encodes it. Returns the position after it. */
struct backup_position backup_frame_header(
	struct backup_header *header, uint8_t ret[BACKUP_HEADER_BYTES]);

/* The checksum that an encoded header should end in. */
uint32_t backup_header_crc(const uint8_t header[BACKUP_HEADER_BYTES]);

/* Bytes of the state file that the next chunk holds; 0 after the last one. */
uint32_t backup_next_state_bytes(
	const struct backup_origin *origin, const struct backup_position *at);

/* Moves past a chunk with this payload; at->crc is then the checksum that it should have. */
void backup_advance(
	const struct backup_origin *origin, struct backup_position *at, struct rt_slice payload);

/* Writes the chunk header at `chunk`, for the payload that stands right after it, and moves past both. */
void backup_frame_chunk(const struct backup_origin *origin, struct backup_position *at,
	uint8_t *chunk, uint32_t payload_bytes);

#endif
