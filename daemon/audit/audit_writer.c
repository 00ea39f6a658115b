/* W1  `unsynced` holds every line since the last sync, and belongs at offset `file_bytes`. After a failed
 *     write or sync all of it is written again, since the kernel may have dropped those pages.
 * W2  The checkpoint never names a line that is not written; after a sync, none that is not durable.
 * W3  Every file begins with a newFile line, so that the verifier notices a file without its start. */
#include "daemon/audit/audit_writer.h"

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/audit/audit_files.h"
#include "daemon/audit/audit_format.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hex.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"

#define CHECKPOINT_BYTES 256u    /* within a sector, so that it is replaced in one piece */
#define STREAM_CHUNK_BYTES 2048u /* and one line: usually a single write to a pipe */
#define ENSEMBLE_START ",\"ensemble\":\""

struct audit_writer {
	struct audit_writer_options options;
	int dir_fd, checkpoint_fd, file_fd; /* -1: not open */
	uint64_t file_bytes;
	bool must_rotate;
	struct audit_head head, synced_head;
	struct audit_progress progress;
	struct rt_buf unsynced;
	size_t written; /* bytes of `unsynced` */
};

static int fail(const struct audit_writer *w, int error, const char *what, const char *name,
	struct rt_err *ret_err)
{
	return rt_err_set(ret_err, error == ENOSPC ? PANDO_ENOSPC : PANDO_EIO,
		"audit log: cannot %s %s%s%s: %s", what, w->options.dir, *name != '\0' ? "/" : "",
		name, strerror(error));
}

static bool sync_fd(const struct audit_writer *w, int fd)
{
	return w->options.no_sync || (fd == w->dir_fd ? fsync(fd) : fdatasync(fd)) == 0;
}

/* ---- The checkpoint: a sealed line that has the number of the head, and its MAC as `prev` ---- */

static int write_checkpoint(struct audit_writer *w, struct rt_err *ret_err)
{
	if (w->head.seq == 0)
		return 0;
	struct audit_head before = w->head;
	AUTO(rt_buf_done) struct rt_buf text = { .max = CHECKPOINT_BYTES };
	before.seq--;
	audit_line_begin(&text, &before, w->progress.position, false);
	rt_buf_str(&text, ENSEMBLE_START);
	rt_hex_append(&text, w->progress.ensemble_id, AUDIT_ENSEMBLE_BYTES);
	rt_buf_char(&text, '"');
	audit_line_seal(w->options.key, &text, 0, &before);
	while (text.len < CHECKPOINT_BYTES)
		rt_buf_char(&text, ' ');
	ssize_t count = pwrite(w->checkpoint_fd, text.p, text.len, 0);
	int error = count < 0 ? errno : (size_t)count < text.len ? ENOSPC : 0;
	return error != 0 ? fail(w, error, "write", AUDIT_CHECKPOINT_NAME, ret_err) : 0;
}

/* Returns the checkpoint in the form of the line that it names. Its seq is 0 if there is no checkpoint. */
static struct audit_line read_checkpoint(
	const struct audit_writer *w, uint8_t ret_ensemble_id[AUDIT_ENSEMBLE_BYTES])
{
	uint8_t text[CHECKPOINT_BYTES];
	struct audit_line line;
	ssize_t count = pread(w->checkpoint_fd, text, sizeof text, 0);
	const uint8_t *newline = count > 0 ? memchr(text, '\n', (size_t)count) : NULL;
	if (newline == NULL ||
		!audit_line_parse(
			w->options.key, rt_slice_of(text, (size_t)(newline - text)), &line) ||
		!audit_take_text(&line.fields, ENSEMBLE_START) ||
		(line.authentic &&
			!audit_take_hex(&line.fields, ret_ensemble_id, AUDIT_ENSEMBLE_BYTES)))
		return (struct audit_line){ 0 };
	memcpy(line.head.mac, line.prev, AUDIT_MAC_BYTES);
	line.fields = (struct rt_slice){ 0 };
	return line;
}

/* ---- Recovery ---- */

/* Reads the tail of the newest rotated file, if any. A crash just after a rotation leaves the current file empty. */
static void read_rotated_tail(const struct audit_writer *w, struct audit_tail *inout)
{
	uint64_t *numbers = NULL;
	size_t count = 0;
	AUTO(rt_buf_done) struct rt_buf name = { .max = SIZE_MAX };
	struct audit_tail tail;
	if (audit_files_list(w->dir_fd, &numbers, &count) != 0 || count == 0)
		return;
	audit_files_name(numbers[count - 1], &name);
	int fd = openat(w->dir_fd, rt_buf_text(&name), O_RDONLY | O_CLOEXEC);
	if (fd >= 0 && audit_files_read_tail(fd, w->options.key, UINT64_MAX, &tail) == 0) {
		inout->last = tail.last;
		inout->last_authentic = tail.last_authentic;
	}
	if (fd >= 0)
		close(fd);
	rt_free(numbers);
}

/* Also makes durable what a killed process has left in the page cache. */
static int repair_file(const struct audit_writer *w, uint64_t synced_seq, struct audit_tail *ret,
	struct rt_err *ret_err)
{
	int fd = openat(w->dir_fd, AUDIT_FILE_NAME, O_RDWR | O_CLOEXEC);
	if (fd < 0)
		return errno == ENOENT ? 0 : fail(w, errno, "open", AUDIT_FILE_NAME, ret_err);
	int rc = audit_files_read_tail(fd, w->options.key, synced_seq, ret);
	if (rc == 0 && ret->torn_bytes > 0 &&
		ftruncate(fd, (off_t)(ret->bytes - ret->torn_bytes)) != 0)
		rc = -errno;
	if (rc == 0 && !sync_fd(w, fd))
		rc = -errno;
	close(fd);
	return rc != 0 ? fail(w, -rc, "recover", AUDIT_FILE_NAME, ret_err) : 0;
}

/* An authentic line wins over one that is not, since a forged position could keep later writes out of the log. */
static const struct audit_line *later(const struct audit_line *a, const struct audit_line *b)
{
	if (a->authentic != b->authentic)
		return a->authentic ? a : b;
	return b->head.seq > a->head.seq ? b : a;
}

static int recover(struct audit_writer *w, struct audit_recovery *ret, struct rt_err *ret_err)
{
	struct audit_line checkpoint = read_checkpoint(w, w->progress.ensemble_id);
	struct audit_tail tail = { 0 };
	int rc = repair_file(
		w, checkpoint.authentic ? checkpoint.head.seq : UINT64_MAX, &tail, ret_err);
	if (rc != 0)
		return rc;
	if (tail.last.head.seq == 0)
		read_rotated_tail(w, &tail);
	const struct audit_line *in_file = later(&tail.last_authentic, &tail.last);
	const struct audit_line *last = later(&checkpoint, in_file);
	w->head = w->synced_head = last->head;
	w->progress.position = last->position;
	bool other_key = last->head.seq > 0 && !last->authentic;
	w->must_rotate = in_file->head.seq > 0 && !in_file->authentic; /* one key to a file */
	*ret = (struct audit_recovery){
		.progress = w->progress, .torn_bytes = tail.torn_bytes, .other_key = other_key
	};
	if (w->options.stream == NULL && last->head.seq > in_file->head.seq)
		ret->missing_lines = last->head.seq - in_file->head.seq;
	return 0;
}

static int open_directory(struct audit_writer *w, struct rt_err *ret_err)
{
	w->dir_fd = open(w->options.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (w->dir_fd < 0)
		return fail(w, errno, "open", "", ret_err);
	static const char *const names[] = { AUDIT_FILE_NAME, AUDIT_CHECKPOINT_NAME };
	for (size_t i = 0; i < countof(names); i++) {
		struct stat st;
		if (fstatat(w->dir_fd, names[i], &st, 0) == 0 && !S_ISREG(st.st_mode))
			return rt_err_set(ret_err, PANDO_EIO,
				"audit log: %s/%s: is not a regular file; remove it, and for a stream "
				"set audit.output=stderr",
				w->options.dir, names[i]);
	}
	w->checkpoint_fd =
		openat(w->dir_fd, AUDIT_CHECKPOINT_NAME, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (w->checkpoint_fd < 0)
		return fail(w, errno, "open", AUDIT_CHECKPOINT_NAME, ret_err);
	if (flock(w->checkpoint_fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
		return rt_err_set(ret_err, PANDO_EBUSY,
			"audit log: another server uses %s; give each its own audit.dir",
			w->options.dir);
	return sync_fd(w, w->dir_fd) ? 0 : fail(w, errno, "sync", "", ret_err);
}

int audit_writer_open(const struct audit_writer_options *options, struct audit_writer **ret,
	struct audit_recovery *ret_recovery, struct rt_err *ret_err)
{
	struct audit_writer *w = rt_alloc(sizeof *w);
	*w = (struct audit_writer){
		.options = *options, .dir_fd = -1, .checkpoint_fd = -1, .file_fd = -1
	};
	rt_buf_init(&w->unsynced, SIZE_MAX);
	int rc = open_directory(w, ret_err);
	if (rc == 0)
		rc = recover(w, ret_recovery, ret_err);
	if (rc != 0) {
		audit_writer_free(w);
		return rc;
	}
	*ret = w;
	return 0;
}

static void close_fd(int *inout_fd)
{
	if (*inout_fd >= 0)
		close(*inout_fd);
	*inout_fd = -1;
}

void audit_writer_free(struct audit_writer *w)
{
	if (w == NULL)
		return;
	close_fd(&w->file_fd);
	close_fd(&w->checkpoint_fd);
	close_fd(&w->dir_fd);
	rt_buf_done(&w->unsynced);
	rt_free(w);
}

/* ---- Lines ---- */

static void seal(struct audit_writer *w, bool of_entry, struct rt_slice shared, struct rt_slice own)
{
	size_t from = w->unsynced.len;
	audit_line_begin(&w->unsynced, &w->head, w->progress.position, of_entry);
	rt_buf_str(&w->unsynced, ",\"server\":");
	rt_buf_u64(&w->unsynced, w->options.server_id);
	rt_buf_slice(&w->unsynced, shared);
	rt_buf_slice(&w->unsynced, own);
	audit_line_seal(w->options.key, &w->unsynced, from, &w->head);
}

static struct rt_slice take_fields(struct audit_batch *batch)
{
	const uint8_t *start = batch->records.p + batch->at;
	const uint8_t *newline = memchr(start, '\n', batch->records.len - batch->at);
	ASSERT(newline != NULL);
	batch->at += (size_t)(newline - start) + 1;
	return rt_slice_of(start, (size_t)(newline - start));
}

static void seal_next(struct audit_writer *w, struct audit_batch *batch)
{
	if (batch->record.lines == 0) {
		memcpy(&batch->record, batch->records.p + batch->at, sizeof batch->record);
		batch->at += sizeof batch->record;
		batch->shared = take_fields(batch);
	}
	w->progress.position = batch->record.position;
	w->progress.position.more += --batch->record.lines;
	seal(w, batch->record.of_entry, batch->shared, take_fields(batch));
}

static void seal_new_file(struct audit_writer *w, int64_t wall_ms)
{
	AUTO(rt_buf_done) struct rt_buf fields = { .max = SIZE_MAX };
	audit_put_time(&fields, wall_ms);
	audit_put_what(&fields, "server", "newFile", "success");
	seal(w, false, rt_slice_of(fields.p, fields.len), rt_slice_str(""));
}

/* ---- Files ---- */

/* The file is looked up by its name each time, so that lines never go to one that was deleted. */
static int open_file(struct audit_writer *w, struct rt_err *ret_err)
{
	struct stat st;
	close_fd(&w->file_fd);
	w->file_fd = openat(w->dir_fd, AUDIT_FILE_NAME, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (w->file_fd < 0 || fstat(w->file_fd, &st) != 0)
		return fail(w, errno, "open", AUDIT_FILE_NAME, ret_err);
	w->file_bytes = (uint64_t)st.st_size;
	return 0;
}

static int prepare_file(struct audit_writer *w, int64_t wall_ms, struct rt_err *ret_err)
{
	ASSERT(w->unsynced.len == 0); /* W1 */
	int rc = open_file(w, ret_err);
	if (rc == 0 && w->file_bytes > 0 &&
		(w->must_rotate || w->file_bytes >= w->options.file_bytes)) {
		rc = audit_files_rotate(w->dir_fd, w->head.seq, w->options.retain_count);
		rc = rc == 0 ? open_file(w, ret_err)
			     : fail(w, -rc, "rotate", AUDIT_FILE_NAME, ret_err);
	}
	if (rc != 0)
		return rc;
	w->must_rotate = false;
	if (w->file_bytes > 0)
		return 0;
	if (!sync_fd(w, w->dir_fd))
		return fail(w, errno, "sync", "", ret_err);
	seal_new_file(w, wall_ms); /* W3 */
	return 0;
}

static int flush_file(struct audit_writer *w, struct rt_err *ret_err)
{
	const struct audit_writer_options *o = &w->options;
	if (w->written < w->unsynced.len && o->disk_is_reserved != NULL &&
		o->disk_is_reserved(o->arg))
		return rt_err_set(ret_err, PANDO_ENOSPC,
			"audit log: %s shares a nearly full disk with the data, and leaves the rest "
			"to them (diskReserveBytes); free up space, or change audit.dir",
			o->dir);
	while (w->written < w->unsynced.len) {
		ssize_t count = pwrite(w->file_fd, w->unsynced.p + w->written,
			w->unsynced.len - w->written, (off_t)(w->file_bytes + w->written));
		if (count <= 0) {
			w->written = 0; /* W1 */
			return fail(
				w, count < 0 ? errno : ENOSPC, "write", AUDIT_FILE_NAME, ret_err);
		}
		w->written += (size_t)count;
	}
	return 0;
}

static int flush_stream(struct audit_writer *w, struct rt_err *ret_err)
{
	if (w->unsynced.len == 0)
		return 0;
	while (w->written < w->unsynced.len) {
		ssize_t count =
			w->options.stream(w->unsynced.p + w->written, w->unsynced.len - w->written);
		if (count < 0)
			return rt_err_set(ret_err, count == -EAGAIN ? PANDO_EAGAIN : PANDO_EIO,
				"audit log: cannot write to standard error: %s",
				strerror((int)-count));
		w->written += (size_t)count;
	}
	w->unsynced.len = w->written = 0;
	return write_checkpoint(w, ret_err);
}

static int flush(struct audit_writer *w, struct rt_err *ret_err)
{
	return w->options.stream != NULL ? flush_stream(w, ret_err) : flush_file(w, ret_err);
}

int audit_writer_sync(struct audit_writer *w, struct rt_err *ret_err)
{
	int rc = flush(w, ret_err);
	if (rc != 0)
		return rc;
	if (w->unsynced.len > 0 && !sync_fd(w, w->file_fd)) {
		w->written = 0; /* W1 */
		return fail(w, errno, "sync", AUDIT_FILE_NAME, ret_err);
	}
	w->unsynced.len = w->written = 0;
	rc = write_checkpoint(w, ret_err); /* W2 */
	if (rc == 0 && !sync_fd(w, w->checkpoint_fd))
		rc = fail(w, errno, "sync", AUDIT_CHECKPOINT_NAME, ret_err);
	if (rc == 0)
		w->synced_head = w->head;
	return rc;
}

static bool chunk_is_full(const struct audit_writer *w)
{
	if (w->options.stream != NULL)
		return w->unsynced.len >= STREAM_CHUNK_BYTES;
	return w->unsynced.len >= AUDIT_UNSYNCED_BYTES ||
	       (w->unsynced.len > 0 && w->file_bytes + w->unsynced.len >= w->options.file_bytes);
}

int audit_writer_write(
	struct audit_writer *w, struct audit_batch *batch, int64_t wall_ms, struct rt_err *ret_err)
{
	int rc = flush(w, ret_err);
	while (rc == 0 && batch->at < batch->records.len) {
		if (chunk_is_full(w))
			rc = audit_writer_sync(w, ret_err);
		if (rc == 0 && w->options.stream == NULL && w->unsynced.len == 0)
			rc = prepare_file(w, wall_ms, ret_err);
		if (rc != 0)
			break;
		do
			seal_next(w, batch);
		while (batch->at < batch->records.len && !chunk_is_full(w));
		rc = flush(w, ret_err);
	}
	if (rc == 0)
		w->progress = batch->progress;
	return rc;
}

struct audit_head audit_writer_head(const struct audit_writer *w) { return w->synced_head; }
