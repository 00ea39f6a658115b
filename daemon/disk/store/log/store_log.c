/* Appending to the log: records into the batch buffer, batches into the segment, syncs.
 *
 * Invariants:
 *  I1  written, data_end, durable_offset and confirmed_offset are where a batch may begin, and
 *      SEGMENT_HEADER_BYTES <= confirmed_offset <= durable_offset <= written <= file_bytes.
 *  I2  A batch header states only what was synced before the batch was written: it takes
 *      durable_offset and durable_index as they stand, and these move in log_sync alone (and back,
 *      when entries are taken back).
 *  I3  Behind the last batch with records there is always room for one mark.
 *  I4  A segment is left only when all of it is synced; the next one's header repeats where
 *      it ended.
 *  I5  An entry that takes others back begins a batch, and a reset is a batch of its own.
 *  I6  Once err.code is set nothing is written any more. full.code forbids nothing: when it is set
 *      everything taken is synced or still waits in memory.
 *  I7  In format 2, no write touches a block before durable_offset. */
#include "daemon/disk/store/log/store_log.h"

#include <errno.h>

#include "daemon/disk/store/log/store_log_int.h"
#include "schema/runtime/rt_mem.h"

#define SECTOR_BYTES 512u

bool store_log_in_order(const struct store_log_position *at, uint64_t index, uint64_t term)
{
	return index == at->last_index + 1 ? term >= at->last_term
					   : index >= 1 && index <= at->last_index;
}

int store_log_fail(struct store_log *log, int rc, const char *what, const char *name)
{
	ASSERT(log->err.code == 0);
	return rt_err_set(&log->err, store_file_code(rc), "%s/%s: cannot %s: %s", log->path, name,
		what, store_file_text(rc));
}

int store_log_fail_or_full(struct store_log *log, int rc, const char *what, const char *name)
{
	if (store_file_code(rc) != PANDO_ENOSPC)
		return store_log_fail(log, rc, what, name);
	return rt_err_set(&log->full, PANDO_ENOSPC, "%s/%s: cannot %s: %s", log->path, name, what,
		store_file_text(rc));
}

void store_log_add_file(struct store_log *log, const struct store_log_file *file)
{
	RT_MAKE_ROOM(log->files, log->file_count, log->file_cap, 32);
	log->files[log->file_count++] = *file;
}

static int log_fail_here(struct store_log *log, int rc, const char *what)
{
	char name[STORE_LOG_NAME_BYTES];
	store_log_name(log->life, name);
	return store_log_fail(log, rc, what, name);
}

static uint64_t log_align(const struct store_log *log, uint64_t n)
{
	return store_log_align(store_log_current_format(log), n);
}

static void log_check(const struct store_log *log)
{
	ASSERT(log->confirmed_offset >= DISK_SEGMENT_HEADER_BYTES); /* I1 */
	ASSERT(log->confirmed_offset <= log->durable_offset);
	ASSERT(log->durable_offset <= log->written);
	ASSERT(log->data_end <= log->written);
	ASSERT(log->written <= log->file_bytes);
	ASSERT(log->written == log_align(log, log->written)); /* and so I7 */
	ASSERT(log->durable_index <= log->at.last_index);
}

static int log_put_bytes(struct store_log *log, const uint8_t *p, size_t len)
{
	int rc = 0;
	if (log->append.fs == NULL) {
		char name[STORE_LOG_NAME_BYTES];
		store_log_name(log->life, name);
		rc = store_append_begin(&log->append, &log->fs, log->dir,
			log->no_sync ? NULL : name, log->file, log->file_bytes, log->written);
		if (!log->is_reused)
			store_append_uninitialised(&log->append, log->written);
	}
	return rc != 0 ? rc : store_append_put(&log->append, p, len);
}

/* Appends `len` bytes that begin with room for a batch header, which it fills in; p has room for the
 * padding too. */
static int log_write(struct store_log *log, uint8_t *p, size_t len, uint32_t count)
{
	struct disk_batch_header h = {
		.magic = DISK_BATCH_MAGIC,
		.life = log->life,
		.durable_index = log->durable_index,
		.durable_offset = log->durable_offset, /* I2 */
		.count = count,
		.bytes = (uint32_t)(len - DISK_BATCH_HEADER_BYTES),
	};
	store_log_batch_store(log->salt, &h, p);
	size_t padded = log_align(log, len);
	ASSERT(!log->closed);
	ASSERT(padded <= log->file_bytes - log->written);
	memset(p + len, 0, padded - len);
	int rc = log_put_bytes(log, p, padded);
	if (rc != 0)
		return log_fail_here(log, rc, "write");
	log->written += padded;
	log->written_bytes += padded;
	log->confirmed_offset = log->durable_offset;
	return 0;
}

static int end_batch(struct store_log *log)
{
	if (log->batch_count == 0)
		return 0;
	log->batch_place.offset = (uint32_t)log->written;
	int rc = log_write(log, log->batch, log->batch_len, log->batch_count);
	if (rc != 0)
		return rc;
	if (log->batch_place.index != 0)
		store_log_places_note(
			&log->files[log->file_count - 1], &log->batch_place, log->batch_before);
	log->batch_place.index = 0;
	log->padding_bytes += log->written - log->batch_place.offset - log->batch_len;
	log->data_end = log->written;
	log->batch_len = DISK_BATCH_HEADER_BYTES;
	log->batch_count = 0;
	log->batches++;
	if (log->batch_cap > STORE_LOG_BUFFER_KEPT_BYTES) {
		log->batch_cap = STORE_LOG_BATCH_BYTES + DISK_BATCH_ALIGN;
		log->batch = rt_realloc(log->batch, log->batch_cap);
	}
	log_check(log);
	return 0;
}

int store_log_write_out(struct store_log *log)
{
	int rc = end_batch(log);
	if (rc != 0)
		return rc;
	rc = store_append_write(&log->append);
	if (rc == 0)
		return 0;
	char name[STORE_LOG_NAME_BYTES];
	store_log_name(log->life, name);
	return store_log_fail_or_full(log, rc, "write", name);
}

static int log_sync(struct store_log *log)
{
	ASSERT(!log->append.waits);
	if (!log->no_sync) {
		int rc = log->fs.ops->sync(log->fs.ctx, log->file);
		if (rc != 0)
			return log_fail_here(log, rc, "sync");
		log->syncs++;
		log->durable_offset = log->written;
	}
	ASSERT(log->batch_count == 0);
	log->mark_unsynced = false;
	log->durable_index = log->at.last_index;
	return 0;
}

int store_log_flush(struct store_log *log)
{
	if (log->err.code != 0)
		return log->err.code; /* I6 */
	if (log->batch_count == 0 && log->data_end <= log->durable_offset)
		return 0;
	int rc = store_log_write_out(log);
	return rc != 0 ? rc : log_sync(log);
}

/* Room that a record of this payload needs in a segment beside what stands there and in the
 * batch: itself, the gap behind it, and a mark (I3). */
static uint64_t log_room(uint32_t format, uint64_t batch_len, uint64_t payload_bytes)
{
	return store_log_align(format, batch_len + DISK_RECORD_HEADER_BYTES + payload_bytes) +
	       store_log_align(format, DISK_BATCH_HEADER_BYTES);
}

uint64_t store_log_payload_max_of(uint64_t segment_bytes)
{
	return store_log_segment_size(segment_bytes) - DISK_SEGMENT_HEADER_BYTES -
	       DISK_BATCH_HEADER_BYTES - DISK_RECORD_HEADER_BYTES - STORE_FILE_BLOCK_BYTES;
}

/* A member with a larger jute.maxbuffer may have accepted an entry that no segment of the configured size holds. */
static uint64_t segment_bytes_for(const struct store_log *log, uint64_t payload_bytes)
{
	uint64_t need = DISK_SEGMENT_HEADER_BYTES +
			log_room(log->format, DISK_BATCH_HEADER_BYTES, payload_bytes);
	return need <= log->segment_bytes ? log->segment_bytes : (need + 4095) / 4096 * 4096;
}

/* Makes the batch buffer ready for one more record: its batch ended when it is large enough,
 * the segment changed when it is full. */
static int log_make_room(struct store_log *log, uint64_t payload_bytes)
{
	uint64_t bytes = DISK_RECORD_HEADER_BYTES + payload_bytes;
	if (log->batch_count != 0 && log->batch_len + bytes > STORE_LOG_BATCH_BYTES) {
		int rc = end_batch(log);
		if (rc != 0)
			return rc;
	}
	uint64_t room = log_room(store_log_current_format(log), log->batch_len, payload_bytes);
	if (log->closed || log->written + room > log->file_bytes) {
		int rc = store_log_flush(log); /* I4 */
		if (rc == 0)
			rc = store_log_segment_begin_sized(
				log, log->life + 1, segment_bytes_for(log, payload_bytes));
		if (rc != 0)
			return rc;
		log_check(log);
	}
	uint64_t need = log_align(log, log->batch_len + bytes);
	if (need > log->batch_cap) {
		log->batch = rt_realloc(log->batch, need);
		log->batch_cap = need;
	}
	return 0;
}

static void log_put(struct store_log *log, const struct store_log_record *r)
{
	if (log->batch_count == 0)
		log->batch_place.chain = log->at.chain;
	uint8_t *p = log->batch + log->batch_len;
	struct disk_record_header h = {
		.bytes = r->payload.len,
		.term = r->term,
		.index = r->index,
		.kind = r->kind,
	};
	disk_record_header_store(p, &h);
	if (r->payload.len != 0)
		memcpy(p + DISK_RECORD_HEADER_BYTES, r->payload.p, r->payload.len);
	log->at.chain = store_log_record_crc(log->at.chain, p, r->payload.len);
	rt_store32(p, log->at.chain);
	log->batch_len += DISK_RECORD_HEADER_BYTES + r->payload.len;
	log->batch_count++;
}

static int log_append_entry(struct store_log *log, const struct store_log_record *r)
{
	ASSERT(r->kind == DISK_RECORD_KIND_ENTRY);
	ASSERT(r->index >= 1);
	ASSERT(store_log_in_order(&log->at, r->index, r->term));
	int rc = r->index <= log->at.last_index ? end_batch(log) : 0; /* I5 */
	if (rc == 0)
		rc = log_make_room(log, r->payload.len);
	if (rc != 0)
		return rc;
	log_put(log, r);
	log->entries++;
	if (log->batch_place.index == 0) {
		log->batch_place.index = r->index;
		log->batch_before = log->at.last_index;
	}
	log->at.last_index = r->index;
	log->at.last_term = r->term;
	if (log->durable_index >= r->index)
		log->durable_index = r->index - 1;
	return 0;
}

int store_log_append(struct store_log *log, const struct store_log_record *records, size_t n)
{
	if (log->err.code != 0)
		return log->err.code;
	uint64_t max = store_log_payload_max_of(STORE_LOG_SEGMENT_BYTES_MAX);
	for (size_t i = 0; i < n; i++) {
		if (records[i].payload.len > max)
			return PANDO_ELIMIT;
	}
	for (size_t i = 0; i < n; i++) {
		int rc = log_append_entry(log, &records[i]);
		if (rc != 0)
			return rc;
	}
	return 0;
}

int store_log_hard_state(struct store_log *log, const struct disk_hard_state *hs)
{
	if (log->err.code != 0)
		return log->err.code;
	ASSERT(hs->term >= log->at.hard_state.term);
	uint8_t payload[DISK_HARD_STATE_BYTES];
	disk_hard_state_store(payload, hs);
	int rc = log_make_room(log, sizeof payload);
	if (rc != 0)
		return rc;
	struct store_log_record r = {
		.kind = DISK_RECORD_KIND_HARD_STATE,
		.term = hs->term,
		.index = log->at.last_index,
		.payload = rt_slice_of(payload, sizeof payload),
	};
	log_put(log, &r);
	log->at.hard_state = *hs;
	return 0;
}

static int put_reset(struct store_log *log, uint64_t index, uint64_t term)
{
	int rc = end_batch(log); /* I5 */
	if (rc == 0)
		rc = log_make_room(log, 0);
	if (rc != 0)
		return rc;
	struct store_log_record r = {
		.kind = DISK_RECORD_KIND_RESET, .term = term, .index = index
	};
	log_put(log, &r);
	log->at.last_index = index;
	log->at.last_term = term;
	log->at.reset_index = index;
	if (log->durable_index > index)
		log->durable_index = index;
	store_log_places_reset(&log->files[log->file_count - 1]);
	return 0;
}

int store_log_reset(struct store_log *log, uint64_t index, uint64_t term)
{
	if (log->err.code != 0)
		return log->err.code;
	int rc = log->reset_unsynced ? 0 : put_reset(log, index, term);
	if (rc != 0)
		return rc;
	ASSERT(log->at.last_index == index && log->at.last_term == term);
	rc = store_log_flush(log);
	log->reset_unsynced = rc != 0;
	return rc;
}

/* Not synced. When the next batch is synced, so is the mark; until then durable_offset stands before it, so that its
 * loss can never look like rot. */
static int write_mark(struct store_log *log)
{
	uint8_t mark[STORE_FILE_BLOCK_BYTES];
	int rc = log_write(log, mark, DISK_BATCH_HEADER_BYTES, 0);
	if (rc == 0)
		log_check(log);
	log->mark_unsynced = true;
	return rc;
}

int store_log_mark(struct store_log *log)
{
	if (log->err.code != 0)
		return log->err.code;
	if (log->closed || log->batch_count != 0 || log->data_end > log->durable_offset ||
		log->data_end <= log->confirmed_offset)
		return 0;
	int rc = write_mark(log);
	if (rc == 0)
		rc = store_log_write_out(log);
	if (store_log_in_blocks(store_log_current_format(log))) {
		/* The next batch confirms as much, and takes its block: a lone write costs one block
		 * instead of two. */
		log->written = log->data_end;
		store_append_seek(&log->append, log->written);
		if (rc != 0) /* so that a stop tries again */
			log->confirmed_offset = DISK_SEGMENT_HEADER_BYTES;
	}
	return store_log_failed(log) ? rc : 0;
}

/* Marks up to one that shares no sector with the last records, if the segment has room: a sector that is lost with both
 * would look as if neither had ever been written. */
static int mark_apart(struct store_log *log)
{
	uint64_t apart = (log->data_end + SECTOR_BYTES - 1) / SECTOR_BYTES * SECTOR_BYTES;
	int rc = 0;
	while (rc == 0 && log->data_end > DISK_SEGMENT_HEADER_BYTES &&
		log->written < apart + DISK_BATCH_HEADER_BYTES &&
		log->file_bytes - log->written >= DISK_BATCH_HEADER_BYTES)
		rc = write_mark(log);
	return rc != 0 ? rc : store_log_write_out(log);
}

int store_log_stop(struct store_log *log)
{
	int rc = store_log_flush(log);
	if (rc != 0 || log->closed)
		return rc;
	if (store_log_in_blocks(store_log_current_format(log)))
		rc = store_log_mark(log);
	else
		rc = mark_apart(log);
	if (rc == 0 && log->mark_unsynced)
		rc = log_sync(log);
	return store_log_failed(log) ? rc : 0; /* the records are durable without a mark too */
}

const struct rt_err *store_log_error(const struct store_log *log)
{
	return log->err.code != 0 ? &log->err : &log->full;
}

bool store_log_failed(const struct store_log *log) { return log->err.code != 0; }

uint64_t store_log_first_index(const struct store_log *log)
{
	/* a reset in what is kept: there is nothing of before */
	const struct store_log_file *oldest = &log->files[0];
	return 1 + (log->at.reset_index != oldest->reset_index ? log->at.reset_index
							       : oldest->prev_index);
}

void store_log_status(const struct store_log *log, struct store_log_status *ret)
{
	uint64_t bytes = log->spare_count * log->segment_bytes;
	for (size_t i = 0; i < log->file_count; i++)
		bytes += log->files[i].bytes;
	*ret = (struct store_log_status){
		.last_index = log->at.last_index,
		.durable_index = log->durable_index,
		.life = log->life,
		.entries = log->entries,
		.segments = log->file_count,
		.first_index = store_log_first_index(log),
		.oldest_end_index = store_log_oldest_end(log),
		.bytes = bytes,
		.recycled = log->recycled,
		.batches = log->batches,
		.syncs = log->syncs,
		.written_bytes = log->written_bytes,
		.padding_bytes = log->padding_bytes,
		.spares_taken = log->spares_taken,
	};
}

/* The first segment of a new log. */
static int open_create(struct store_log *log, const struct store_log_options *options,
	struct store_log_tail *tail, struct rt_err *ret_err)
{
	if (!options->create)
		return rt_err_set(ret_err, PANDO_ENOENT, "%s: no log found", log->path);
	ASSERT(!store_log_id_zero(options->ids.folder_id));
	log->at = (struct store_log_position){ .last_index = options->begin_index };
	log->durable_index = options->begin_index;
	int rc = store_log_segment_begin(log, 1);
	if (rc != 0) {
		if (ret_err != NULL)
			*ret_err = *store_log_error(log);
		return rc;
	}
	*tail = (struct store_log_tail){
		.ids = log->ids,
		.created = true,
		.first_index = options->begin_index + 1,
		.last_index = options->begin_index,
		.segments = 1,
	};
	return 0;
}

/* Everything but what a recovery finds. */
static int log_new(const struct store_fs *fs, const char *path,
	const struct store_log_options *options, bool create, struct store_log **ret,
	struct rt_err *ret_err)
{
	int dir = fs->ops->dir_open(fs->ctx, path, create);
	if (dir == -ENOENT && options->have_index != 0)
		return rt_err_set(ret_err, PANDO_ECORRUPT,
			"%s: the log directory does not exist, but the state file has entry %lu: put "
			"the directory back, set dataLogDir to its location, or %s",
			path, (unsigned long)options->have_index,
			options->mend
				? "run pandod --set-aside to resync from the other members"
				: "restore both from one backup");
	if (dir < 0)
		return rt_err_set(ret_err, store_file_code(dir), "%s: cannot open the directory: %s",
			path, store_file_text(dir));
	struct store_log *log = rt_calloc(1, sizeof *log);
	log->fs = *fs;
	log->dir = dir;
	log->file = -1;
	log->path = rt_alloc(strlen(path) + 1);
	memcpy(log->path, path, strlen(path) + 1);
	log->segment_bytes = store_log_segment_size(options->segment_bytes);
	log->format = options->format != 0 ? options->format : DISK_LOG_FORMAT;
	log->no_sync = options->unsafe_no_sync;
	log->seed = options->seed;
	log->ids = options->ids;
	log->batch_len = DISK_BATCH_HEADER_BYTES;
	*ret = log;
	return 0;
}

int store_log_open(const struct store_fs *fs, const char *path,
	const struct store_log_options *options, struct store_log **ret_log,
	struct store_log_tail *ret_tail, struct rt_err *ret_err)
{
	uint64_t segment_bytes = store_log_segment_size(options->segment_bytes);
	ASSERT(segment_bytes >= STORE_LOG_SEGMENT_BYTES_MIN);
	ASSERT(segment_bytes <= STORE_LOG_SEGMENT_BYTES_MAX);

	struct store_log *log = NULL;
	bool create = options->create && options->have_index == 0;
	int rc = log_new(fs, path, options, create, &log, ret_err);
	if (rc != 0)
		return rc;
	log->batch_cap =
		(segment_bytes < STORE_LOG_BATCH_BYTES ? segment_bytes : STORE_LOG_BATCH_BYTES) +
		DISK_BATCH_ALIGN;
	log->batch = rt_alloc(log->batch_cap);

	struct store_log_tail tail = { 0 };
	bool marked = store_log_is_marked(log);
	if (!marked)
		rc = store_log_recover(log, options, NULL, &tail, ret_err);
	else if (!options->mend)
		rc = rt_err_set(ret_err, PANDO_ECORRUPT,
			"%s: the log was corrupt, and its repair was interrupted. Start the server as "
			"a member of its ensemble, or restore the whole data directory from one backup",
			log->path);
	if (options->mend && (marked || (rc == PANDO_ECORRUPT && log->damage.found)))
		rc = store_log_mend(log, options, &tail, ret_err);
	else if (rc == 0 && log->life == 0)
		rc = open_create(log, options, &tail, ret_err);
	if (rc != 0) {
		store_log_close(log);
		return rc;
	}
	log_check(log);
	*ret_log = log;
	*ret_tail = tail;
	return 0;
}

int store_log_verify(const struct store_fs *fs, const char *path,
	const struct store_log_options *options, store_log_report_fn *report, void *report_arg,
	struct store_log_tail *ret_tail, struct rt_err *ret_err)
{
	struct store_log *log = NULL;
	int rc = log_new(fs, path, options, false, &log, ret_err);
	if (rc != 0)
		return rc;
	const struct store_log_inspector inspector = { .report = report, .arg = report_arg };
	*ret_tail = (struct store_log_tail){ 0 };
	rc = store_log_recover(log, options, &inspector, ret_tail, ret_err);
	store_log_close(log);
	return rc;
}

void store_log_forget_files(struct store_log *log)
{
	store_append_done(&log->append);
	if (log->file >= 0)
		log->fs.ops->close(log->fs.ctx, log->file);
	log->file = -1;
	log->life = 0;
	for (size_t i = 0; i < log->file_count; i++)
		rt_free(log->files[i].places);
	log->file_count = 0;
	log->spare_count = 0;
}

void store_log_close(struct store_log *log)
{
	if (log == NULL)
		return;
	store_log_forget_files(log);
	log->fs.ops->close(log->fs.ctx, log->dir);
	rt_free(log->files);
	rt_free(log->window.p);
	rt_free(log->batch);
	rt_free(log->path);
	rt_free(log);
}
