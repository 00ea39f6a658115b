/* The optional end of a plain backup, which etcd's clients require of a snapshot: zeros up to a multiple of 512 bytes,
 * and then the SHA-256 of everything before it. */
#ifndef PANDO_BACKUP_TRAILER_H
#define PANDO_BACKUP_TRAILER_H

#include "schema/runtime/rt_buf.h"

#define BACKUP_TRAILER_ALIGNMENT 512u
#define BACKUP_TRAILER_BYTES_MAX (BACKUP_TRAILER_ALIGNMENT + 32u)

struct backup_trailer;

struct backup_trailer *backup_trailer_new(void);
/* NULL is fine. */
void backup_trailer_free(struct backup_trailer *trailer);
/* Takes the next bytes of the file. Does nothing if `trailer` is NULL. */
void backup_trailer_add(struct backup_trailer *trailer, struct rt_slice bytes);
/* Builds the trailer in `room` and returns it. Call it only once. */
struct rt_slice backup_trailer_finish(
	struct backup_trailer *trailer, uint8_t room[BACKUP_TRAILER_BYTES_MAX]);

#endif
