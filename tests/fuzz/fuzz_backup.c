/* The reader of backup files. Each input is read as it is, and again with its checksums repaired, so that mutations
 * reach the cipher and the decompressor. */
#include "common/backup/backup.h"
#include "schema/runtime/rt_mem.h"
#include "tests/fuzz/fuzz.h"

static void repair_checksums(uint8_t *file, size_t len)
{
	static const struct backup_origin endless = { .state_bytes = UINT64_MAX };
	struct backup_position at = { .file_bytes = BACKUP_HEADER_BYTES,
		.crc = backup_header_crc(file) };
	rt_store32(file + BACKUP_HEADER_BYTES - sizeof at.crc, at.crc);
	while (len - at.file_bytes >= BACKUP_CHUNK_HEADER_BYTES) {
		struct backup_chunk_header chunk;
		backup_chunk_header_load(file + at.file_bytes, &chunk);
		size_t left = len - at.file_bytes - BACKUP_CHUNK_HEADER_BYTES;
		backup_frame_chunk(&endless, &at, file + at.file_bytes,
			chunk.bytes < left ? chunk.bytes : (uint32_t)left);
	}
}

static void read_all(uint8_t *file, size_t len, const struct secret *key)
{
	struct backup_reader *r = NULL;
	struct rt_err err = { 0 };
	uint64_t state_bytes = 0;
	FILE *in = fmemopen(file, len, "rb");
	ASSERT(in != NULL);
	int rc = backup_reader_open(in, "input", key, &r, &err);
	for (struct rt_slice bytes; rc == 0; state_bytes += bytes.len) {
		rc = backup_reader_next(r, &bytes, &err);
		if (bytes.len == 0)
			break;
	}
	if (rc == 0) {
		struct rt_buf text;
		rt_buf_init(&text, 200);
		backup_origin_print(&backup_reader_header(r)->origin, &text);
		ASSERT(!text.overflow);
		rt_buf_done(&text);
		ASSERT(state_bytes == backup_reader_header(r)->origin.state_bytes);
		ASSERT(backup_reader_position(r)->file_bytes == len);
	} else {
		ASSERT(err.code == rc && strncmp(err.text, "input: ", 7) == 0);
	}
	backup_reader_free(r);
	(void)fclose(in);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	static char text[] = "0123456789abcdef0123456789abcdef"; /* of corpus/backup/encrypted */
	const struct secret key = { .p = text, .len = sizeof text - 1 };
	if (len == 0)
		return 0;
	uint8_t *file = memcpy(rt_alloc(len), data, len);
	read_all(file, len, NULL);
	if (len >= BACKUP_HEADER_BYTES) {
		repair_checksums(file, len);
		read_all(file, len, NULL);
		read_all(file, len, &key);
	}
	rt_free(file);
	return 0;
}
