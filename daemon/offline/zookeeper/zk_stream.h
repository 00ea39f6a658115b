/* One of ZooKeeper's files, read from start to end through a buffer, and decompressed if need be. */
#ifndef PANDO_ZK_STREAM_H
#define PANDO_ZK_STREAM_H

#include "daemon/base/limits.h"
#include "daemon/disk/store/store_file.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_err.h"

/* No record may be larger: it is above any jute.maxbuffer that pandod accepts. */
#define ZK_RECORD_BYTES_MAX (LIMIT_FRAME_BYTES_MAX + (1u << 20))

struct zk_stream;

/* Opens dir/name. With `decompress`, gzip and Snappy are recognised by their first bytes. All later errors of the
 * stream are described in *err too, which must outlive it. */
int zk_stream_open(const struct store_fs *fs, const char *dir, const char *name, bool decompress,
	struct zk_stream **ret, struct rt_err *err);
/* Has the stream ask, before it reads more, whether there is memory for a buffer of a given size. If not, the peek
 * fails with PANDO_ELIMIT. */
void zk_stream_limit(
	struct zk_stream *z, bool (*fits)(const void *arg, size_t bytes), const void *arg);
/* NULL is fine. */
void zk_stream_close(struct zk_stream *z);

/* The bytes from the current position on: at least `bytes`, or else all that are left. A compressed file that is cut
 * short just ends. *ret is valid until the next peek. */
int zk_stream_peek(struct zk_stream *z, size_t bytes, struct rt_reader *ret);
/* Moves past bytes that the last peek returned. */
void zk_stream_skip(struct zk_stream *z, size_t bytes);
/* The position, in uncompressed bytes. */
uint64_t zk_stream_offset(const struct zk_stream *z);
/* Whether the file is compressed, in which case messages put ZK_DECOMPRESSED after an offset. */
bool zk_stream_is_compressed(const struct zk_stream *z);
#define ZK_DECOMPRESSED " after decompression"
/* Adler-32 of everything before the position. */
uint32_t zk_stream_checksum(struct zk_stream *z);

/* Appends "PATH: offset N" for the position. */
void zk_stream_place(const struct zk_stream *z, struct rt_buf *out);
/* Describes corruption at the position in the stream's error, and returns PANDO_ECORRUPT. */
__attribute__((format(printf, 2, 3))) int zk_stream_corrupt(
	const struct zk_stream *z, const char *fmt, ...);

#endif
