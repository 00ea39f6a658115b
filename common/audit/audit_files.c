#include "common/audit/audit_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define TAIL_BYTES (AUDIT_UNSYNCED_BYTES + 3 * AUDIT_LINE_BYTES)

void audit_files_name(uint64_t number, struct rt_buf *out)
{
	rt_buf_fmt(out, "audit-%016llu.log", (unsigned long long)number);
}

/* Accepts only names that audit_files_name makes: other files are not ours to delete. */
static bool parse_name(const char *name, uint64_t *ret_number)
{
	struct rt_slice rest = rt_slice_str(name);
	if (!audit_take_text(&rest, "audit-") || !audit_take_number(&rest, ret_number))
		return false;
	AUTO(rt_buf_done) struct rt_buf ours = { .max = SIZE_MAX };
	audit_files_name(*ret_number, &ours);
	return rt_slice_is(rt_slice_of(ours.p, ours.len), name);
}

static int ascending(const void *a, const void *b)
{
	const uint64_t *x = a, *y = b;
	return (*x > *y) - (*x < *y);
}

int audit_files_list(int dir_fd, uint64_t **ret_numbers, size_t *ret_count)
{
	int fd = openat(dir_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;
	if (dir == NULL) {
		int error = errno;
		if (fd >= 0)
			close(fd);
		return error > 0 ? -error : -EIO;
	}
	uint64_t *numbers = NULL, number;
	size_t count = 0;
	for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
		if (!parse_name(entry->d_name, &number))
			continue;
		numbers = rt_array_grow(numbers, count, sizeof *numbers);
		numbers[count++] = number;
	}
	closedir(dir);
	if (count > 0)
		qsort(numbers, count, sizeof *numbers, ascending);
	*ret_numbers = numbers;
	*ret_count = count;
	return 0;
}

static const char *name_of(uint64_t number, struct rt_buf *name)
{
	rt_buf_clear(name);
	audit_files_name(number, name);
	rt_buf_char(name, '\0');
	return (const char *)name->p;
}

int audit_files_rotate(int dir_fd, uint64_t last_seq, size_t keep)
{
	uint64_t *numbers = NULL;
	size_t count = 0;
	int rc = audit_files_list(dir_fd, &numbers, &count);
	if (rc != 0)
		return rc;
	AUTO(rt_buf_done) struct rt_buf name = { .max = SIZE_MAX };
	uint64_t newest = count > 0 ? numbers[count - 1] : 0;
	uint64_t number = last_seq > newest ? last_seq : newest + 1;
	if (renameat(dir_fd, AUDIT_FILE_NAME, dir_fd, name_of(number, &name)) != 0 &&
		errno != ENOENT)
		rc = -errno;
	for (size_t i = 0; rc == 0 && i < count && count - i >= keep; i++)
		if (unlinkat(dir_fd, name_of(numbers[i], &name), 0) != 0 && errno != ENOENT)
			rc = -errno;
	rt_free(numbers);
	return rc;
}

/* A killed process leaves a line without its newline. A power loss may also leave zeros in place of
 * blocks that were never synced, with later lines after them: all of that is torn. */
static void scan_tail(
	struct rt_slice text, struct audit_key *key, uint64_t synced_seq, struct audit_tail *inout)
{
	struct audit_tail seen = *inout;
	bool after_zeros = false;
	inout->torn_bytes = text.len;
	const uint8_t *end = text.p + text.len, *newline;
	for (const uint8_t *p = text.p; (newline = memchr(p, '\n', (size_t)(end - p))) != NULL;
		p = newline + 1) {
		struct rt_slice one = rt_slice_of(p, (size_t)(newline - p));
		struct audit_line line;
		if (synced_seq != UINT64_MAX && memchr(one.p, '\0', one.len) != NULL) {
			after_zeros = true;
		} else if (audit_line_parse(key, one, &line)) {
			line.fields = (struct rt_slice){ 0 };
			seen.last = line;
			if (line.authentic && line.head.seq > seen.last_authentic.head.seq)
				seen.last_authentic = line;
			/* zeros before a line that was synced are corruption, for the verifier to report */
			after_zeros = after_zeros && line.head.seq > synced_seq;
		}
		seen.torn_bytes = (uint64_t)(end - newline - 1);
		if (!after_zeros)
			*inout = seen;
	}
}

int audit_files_read_tail(
	int fd, struct audit_key *key, uint64_t synced_seq, struct audit_tail *ret)
{
	struct stat st;
	if (fstat(fd, &st) != 0)
		return -errno;
	size_t len = st.st_size < TAIL_BYTES ? (size_t)st.st_size : TAIL_BYTES;
	uint8_t *text = rt_alloc(len + 1);
	ssize_t got = pread(fd, text, len, st.st_size - (off_t)len);
	int rc = got < 0 ? -errno : (size_t)got < len ? -EIO : 0;
	if (rc == 0) {
		*ret = (struct audit_tail){ .bytes = (uint64_t)st.st_size };
		scan_tail(rt_slice_of(text, len), key, synced_seq, ret);
	}
	rt_free(text);
	return rc;
}
