/* Reading a backup file. All of it is input: a chunk's checksum comes first, then its tag, and only then is it
 * decompressed. Memory does not depend on what the file claims. */
#include <errno.h>
#include <sys/stat.h>
#include <time.h>
#include <zstd.h>

#include "common/backup/backup_int.h"
#include "common/backup/backup_trailer.h"
#include "schema/runtime/rt_mem.h"

#define KNOWN_FLAGS ((uint32_t)(BACKUP_FLAG_ZSTD | BACKUP_FLAG_AES_GCM))
#define TIME_MAX_MS INT64_C(253402300799999) /* the end of the year 9999 */
/* The magic number of etcd's database, in the byte order of a little-endian machine. */
#define BOLT_MAGIC 0xedda0cedu
#define BOLT_MAGIC_AT 16u
#define USE_ANOTHER "use another copy or an older backup"

struct backup_reader {
	FILE *in;
	const char *name;
	struct backup_header header;
	struct backup_position at;
	struct backup_cipher *cipher;   /* NULL: not encrypted */
	struct backup_trailer *trailer; /* NULL: the file cannot have one, or it has been read */
	bool may_expand;
	uint8_t payload[BACKUP_CHUNK_PAYLOAD_MAX];
	uint8_t state[BACKUP_CHUNK_STATE_BYTES];
};

static int not_a_backup(const char *name, struct rt_slice bytes, struct rt_err *ret_err)
{
	const char *why = "`pando backup` makes one";
	if (bytes.len == 0)
		why = "the file is empty";
	else if (bytes.p[0] == '{')
		why = "if it comes from `pando dump`, use `pando load`";
	else if (bytes.len >= 2 && bytes.p[0] == 0x1f && bytes.p[1] == 0x8b)
		why = "it is a gzip file, so decompress it first";
	else if (bytes.len >= BOLT_MAGIC_AT + 4 && rt_load32(bytes.p + BOLT_MAGIC_AT) == BOLT_MAGIC)
		why = "it is a snapshot of etcd, whose keys `pando-etcd-snapshot import` can load";
	return rt_err_set(ret_err, PANDO_ECORRUPT, "%s: not a pando backup; %s", name, why);
}

static bool is_plausible(const struct backup_origin *o)
{
	return o->state_bytes > 0 && o->state_bytes <= INT64_MAX && o->zxid <= INT64_MAX &&
	       o->time_ms >= 0 && o->time_ms <= TIME_MAX_MS && o->max_session_timeout_ms >= 0;
}

int backup_check_header(
	const char *name, struct rt_slice bytes, struct backup_header *ret, struct rt_err *ret_err)
{
	if (bytes.len < sizeof ret->magic || rt_load64(bytes.p) != BACKUP_MAGIC)
		return not_a_backup(name, bytes, ret_err);
	struct rt_reader r = rt_reader_of(bytes.p, bytes.len);
	if (backup_header_decode(&r, ret) != 0)
		return rt_err_set(ret_err, PANDO_ECORRUPT,
			"%s: truncated at byte %u, within its header; " USE_ANOTHER, name,
			bytes.len);
	if (ret->format > BACKUP_FORMAT)
		return rt_err_set(ret_err, PANDO_EFORMAT,
			"%s: has format %u, and this release reads up to %u: it is from a newer "
			"release, or damaged",
			name, ret->format, (unsigned)BACKUP_FORMAT);
	if (ret->crc != backup_header_crc(bytes.p) || ret->format == 0 ||
		!is_plausible(&ret->origin))
		return rt_err_set(
			ret_err, PANDO_ECORRUPT, "%s: the header is damaged; " USE_ANOTHER, name);
	if ((ret->flags & ~KNOWN_FLAGS) != 0)
		return rt_err_set(ret_err, PANDO_EFORMAT,
			"%s: uses features (0x%x) that need a newer release", name,
			ret->flags & ~KNOWN_FLAGS);
	return 0;
}

int backup_origin_of(struct rt_slice first_part, struct backup_origin *ret, struct rt_err *ret_err)
{
	struct backup_header header = { 0 };
	int rc = backup_check_header("the server's reply", first_part, &header, ret_err);
	if (rc == 0 && (header.flags != 0 || first_part.len != BACKUP_HEADER_BYTES))
		rc = rt_err_set(ret_err, PANDO_EFORMAT,
			"the server's reply is in a form that needs a newer release");
	*ret = header.origin;
	return rc;
}

void backup_origin_print(const struct backup_origin *origin, struct rt_buf *out)
{
	char when[32] = "";
	time_t seconds = (time_t)(origin->time_ms / 1000);
	struct tm tm;
	if (gmtime_r(&seconds, &tm) != NULL)
		(void)strftime(when, sizeof when, "%F %T", &tm);
	rt_buf_fmt(out, "zxid 0x%llx, taken %s UTC on server %u", (unsigned long long)origin->zxid,
		when, origin->server_id);
}

static int read_failed(const char *name, struct rt_err *ret_err)
{
	return rt_err_set(ret_err, PANDO_EIO, "%s: cannot read: %s", name, strerror(errno));
}

static int open_cipher(struct backup_reader *r, const struct secret *key, struct rt_err *ret_err)
{
	bool encrypted = (r->header.flags & BACKUP_FLAG_AES_GCM) != 0;
	if (encrypted && key != NULL)
		return backup_cipher_open(r->name, key, &r->header, &r->cipher, ret_err);
	if (encrypted)
		return rt_err_set(ret_err, PANDO_EACCES,
			"%s: is encrypted; give its key with --key-file", r->name);
	if (key != NULL)
		return rt_err_set(ret_err, PANDO_EACCES,
			"%s: is not encrypted, so the key cannot vouch for it; if you trust the "
			"file, leave out --key-file",
			r->name);
	return 0;
}

int backup_reader_open(FILE *in, const char *name, const struct secret *key,
	struct backup_reader **ret, struct rt_err *ret_err)
{
	uint8_t bytes[BACKUP_HEADER_BYTES];
	struct backup_header header = { 0 };
	size_t got = fread(bytes, 1, sizeof bytes, in);
	int rc = ferror(in) ? read_failed(name, ret_err)
			    : backup_check_header(name, rt_slice_of(bytes, got), &header, ret_err);
	if (rc != 0)
		return rc;
	struct backup_reader *r = rt_alloc(sizeof *r);
	r->in = in;
	r->name = name;
	r->header = header;
	r->at = (struct backup_position){ .file_bytes = sizeof bytes, .crc = header.crc };
	r->cipher = NULL;
	r->trailer = header.flags == 0 ? backup_trailer_new() : NULL;
	backup_trailer_add(r->trailer, rt_slice_of(bytes, got));
	r->may_expand = key != NULL; /* the key authenticates the file */
	rc = open_cipher(r, key, ret_err);
	if (rc != 0)
		backup_reader_free(r);
	else
		*ret = r;
	return rc;
}

void backup_reader_free(struct backup_reader *r)
{
	if (r == NULL)
		return;
	backup_cipher_free(r->cipher);
	backup_trailer_free(r->trailer);
	rt_free(r);
}

void backup_reader_allow_expansion(struct backup_reader *r) { r->may_expand = true; }

const struct backup_header *backup_reader_header(const struct backup_reader *r)
{
	return &r->header;
}

const struct backup_position *backup_reader_position(const struct backup_reader *r)
{
	return &r->at;
}

static int read_exactly(
	struct backup_reader *r, uint8_t *ret, size_t len, uint64_t offset, struct rt_err *ret_err)
{
	size_t got = fread(ret, 1, len, r->in);
	backup_trailer_add(r->trailer, rt_slice_of(ret, got));
	if (got == len)
		return 0;
	if (ferror(r->in))
		return read_failed(r->name, ret_err);
	return rt_err_set(ret_err, PANDO_ECORRUPT,
		"%s: ends too early, at byte %llu: it is truncated or damaged; " USE_ANOTHER,
		r->name, (unsigned long long)offset + got);
}

static int bad_chunk(
	const struct backup_reader *r, uint64_t offset, const char *what, struct rt_err *ret_err)
{
	return rt_err_set(ret_err, PANDO_ECORRUPT, "%s: the chunk at byte %llu %s; " USE_ANOTHER,
		r->name, (unsigned long long)offset, what);
}

static int read_end(struct backup_reader *r, struct rt_err *ret_err)
{
	uint8_t room[BACKUP_TRAILER_BYTES_MAX];
	struct rt_slice rest =
		rt_slice_of(r->payload, fread(r->payload, 1, sizeof room + 1, r->in));
	bool is_trailer = r->trailer != NULL &&
			  rt_slice_eq(rest, backup_trailer_finish(r->trailer, room));
	backup_trailer_free(r->trailer);
	r->trailer = NULL;
	if (rest.len > 0 && !is_trailer)
		return rt_err_set(ret_err, PANDO_ECORRUPT,
			"%s: unexpected data after the end of the backup, at byte %llu; " USE_ANOTHER,
			r->name, (unsigned long long)r->at.file_bytes);
	return ferror(r->in) ? read_failed(r->name, ret_err) : 0;
}

/* Reads the next chunk into r->payload, and verifies its checksum. */
static int read_chunk(struct backup_reader *r, uint32_t *ret_len, struct rt_err *ret_err)
{
	uint8_t bytes[BACKUP_CHUNK_HEADER_BYTES];
	struct backup_chunk_header chunk;
	uint64_t offset = r->at.file_bytes;
	int rc = read_exactly(r, bytes, sizeof bytes, offset, ret_err);
	if (rc != 0)
		return rc;
	backup_chunk_header_load(bytes, &chunk);
	if (chunk.bytes > sizeof r->payload)
		return bad_chunk(r, offset, "is damaged: its length is impossible", ret_err);
	rc = read_exactly(r, r->payload, chunk.bytes, offset + sizeof bytes, ret_err);
	if (rc != 0)
		return rc;
	backup_advance(&r->header.origin, &r->at, rt_slice_of(r->payload, chunk.bytes));
	*ret_len = chunk.bytes;
	return chunk.crc == r->at.crc ? 0
				      : bad_chunk(r, offset, "is damaged: wrong checksum", ret_err);
}

/* A file's size is known at once, and a pipe's only as far as it has been read. */
static int check_expansion(const struct backup_reader *r, struct rt_err *ret_err)
{
	struct stat file;
	bool is_file = fstat(fileno(r->in), &file) == 0 && S_ISREG(file.st_mode);
	uint64_t stored = is_file ? (uint64_t)file.st_size : r->at.file_bytes;
	uint64_t expanded = is_file ? r->header.origin.state_bytes : r->at.state_bytes;
	if (r->may_expand || (r->header.flags & BACKUP_FLAG_ZSTD) == 0 ||
		expanded <= BACKUP_EXPANSION_FREE_BYTES ||
		expanded / BACKUP_EXPANSION_MAX <= stored)
		return 0;
	return rt_err_set(ret_err, PANDO_ELIMIT,
		"%s: would expand to %llu MiB, more than %u times its size; if it is complete, and "
		"you trust it and its tree holds such repetitive data, add --allow-expansion",
		r->name, (unsigned long long)(r->header.origin.state_bytes >> 20),
		BACKUP_EXPANSION_MAX);
}

int backup_reader_next(struct backup_reader *r, struct rt_slice *ret, struct rt_err *ret_err)
{
	const struct backup_position before = r->at;
	uint32_t wanted = backup_next_state_bytes(&r->header.origin, &before), len = 0;
	*ret = (struct rt_slice){ 0 };
	int rc = check_expansion(r, ret_err);
	if (rc == 0)
		rc = wanted == 0 ? read_end(r, ret_err) : read_chunk(r, &len, ret_err);
	if (rc != 0 || wanted == 0)
		return rc;
	if (r->cipher != NULL) {
		if (len < BACKUP_TAG_BYTES ||
			!backup_cipher_unseal(r->cipher, &r->header, before.chunks, r->payload,
				len - BACKUP_TAG_BYTES))
			return bad_chunk(r, before.file_bytes,
				"fails authentication: it or the header was altered", ret_err);
		len -= BACKUP_TAG_BYTES;
	}
	bool compressed = (r->header.flags & BACKUP_FLAG_ZSTD) != 0;
	size_t got = compressed ? ZSTD_decompress(r->state, wanted, r->payload, len) : len;
	if (got != wanted) /* zstd's error codes never equal a valid size */
		return bad_chunk(
			r, before.file_bytes, "does not decode to the right size", ret_err);
	*ret = rt_slice_of(compressed ? r->state : r->payload, wanted);
	return 0;
}
