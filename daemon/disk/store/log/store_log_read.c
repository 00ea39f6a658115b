/* Reading entries back while the log is written to, for servers that are behind.
 *
 * Each segment has a list of places: batches at which reading can begin, a few kilobytes apart. Those of what was
 * written or read since the open are noted as it comes; a segment that the start did not need to read is looked
 * through when somebody first wants something of it, a little a call.
 *
 * Which of several entries of one index is the one that counts:
 *  P1  an entry that takes others back begins a batch, and that batch a place; the places from its index on are
 *      dropped then. So they rise by index and by offset, and from a place on, up to the next one's index, the entries
 *      that come are those that count.
 *  P2  back_index is the lowest index that was taken back in a segment, 1 for a reset. The newest segment that begins
 *      with an index, or took it back, has the entry that counts: had a later one been written, it would stand in a
 *      newer segment of which the same is true. */
#include "daemon/disk/store/log/store_log_int.h"

#include "schema/runtime/rt_mem.h"

/* Between two places: what is read in vain, at the most, when somebody begins between them. */
#define PLACE_BYTES (64u << 10)
/* Of a segment that is looked through, in one call. */
#define SEARCH_BYTES (1u << 20)
/* At once. */
#define READ_BYTES (256u << 10)

void store_log_places_note(
	struct store_log_file *f, const struct store_log_place *place, uint64_t last_before)
{
	bool back = place->index <= last_before;
	if (back) { /* P1 */
		while (f->place_count != 0 && f->places[f->place_count - 1].index >= place->index)
			f->place_count--;
		if (f->back_index == 0 || place->index < f->back_index)
			f->back_index = place->index;
	}
	if (!back && f->place_count != 0 &&
		place->offset - f->places[f->place_count - 1].offset < PLACE_BYTES)
		return;
	RT_MAKE_ROOM(f->places, f->place_count, f->place_cap, 16);
	f->places[f->place_count++] = *place;
}

void store_log_places_reset(struct store_log_file *f)
{
	f->place_count = 0;
	f->back_index = 1;
}

/* ---- finding ---- */

struct reading {
	struct store_log *log;
	struct store_log_file *file;
	struct rt_err *err;
	char name[STORE_LOG_NAME_BYTES];
};

static int reading_error(const struct reading *r, int rc, uint64_t offset)
{
	return rt_err_set(r->err, store_file_code(rc), "%s/%s: cannot read at byte %lu: %s",
		r->log->path, r->name, (unsigned long)offset, store_file_text(rc));
}

static int reading_damaged(const struct reading *r, uint64_t offset, uint64_t index)
{
	return rt_err_set(r->err, PANDO_ECORRUPT,
		"%s/%s: corrupt at byte %lu, after entry %lu: data that had been synced has changed on "
		"disk. The state file already contains these entries; check the disk",
		r->log->path, r->name, (unsigned long)offset, (unsigned long)index);
}

/* A whole batch whose header stands up; *ret_records NULL: there is none. */
static int batch_at(const struct reading *r, uint64_t offset, struct disk_batch_header *h,
	const uint8_t **ret_records)
{
	struct store_log *log = r->log;
	const uint8_t *p;
	*ret_records = NULL;
	if (offset + DISK_BATCH_HEADER_BYTES > r->file->bytes)
		return 0;
	int rc = store_log_window_read(&log->window, &log->fs, offset, DISK_BATCH_HEADER_BYTES, &p);
	if (rc == 0 && !store_log_batch_load(r->file, offset, p, h))
		return 0;
	if (rc == 0)
		rc = store_log_window_read(&log->window, &log->fs, offset,
			DISK_BATCH_HEADER_BYTES + (size_t)h->bytes, &p);
	if (rc != 0)
		return reading_error(r, rc, offset);
	*ret_records = p + DISK_BATCH_HEADER_BYTES;
	return 0;
}

/* Goes on looking through a segment that was not read before: 0 when that is done, PANDO_EAGAIN when there is more. */
static int search(const struct reading *r)
{
	struct store_log_file *f = r->file;
	uint64_t stop = f->searched + SEARCH_BYTES;
	while (f->searched < stop) {
		struct disk_batch_header h;
		const uint8_t *p;
		int rc = batch_at(r, f->searched, &h, &p);
		if (rc != 0)
			return rc;
		uint32_t chain = f->searched_chain;
		/* a segment that was closed at a start may end in a torn batch */
		if (p == NULL || (h.count == 0 && store_log_in_blocks(f->format)) ||
			!store_log_records_valid(&h, p, &chain)) {
			/* the next segment says how this one ended */
			if (f->searched_index != f[1].prev_index || f->searched_chain != f[1].chain)
				return reading_damaged(r, f->searched, f->searched_index);
			f->searched = UINT64_MAX;
			return 0;
		}
		struct store_log_place place = { .offset = (uint32_t)f->searched,
			.chain = f->searched_chain };
		uint64_t before = f->searched_index;
		f->searched_chain = chain;
		for (uint32_t i = 0; i < h.count; i++) {
			struct disk_record_header rec;
			disk_record_header_load(p, &rec);
			p += DISK_RECORD_HEADER_BYTES + rec.bytes;
			if (rec.kind == DISK_RECORD_KIND_RESET)
				store_log_places_reset(f);
			if (rec.kind == DISK_RECORD_KIND_HARD_STATE)
				continue;
			f->searched_index = rec.index;
			if (place.index == 0 && rec.kind == DISK_RECORD_KIND_ENTRY)
				place.index = rec.index;
		}
		if (place.index != 0)
			store_log_places_note(f, &place, before);
		f->searched =
			store_log_align(f->format, f->searched + DISK_BATCH_HEADER_BYTES + h.bytes);
	}
	return PANDO_EAGAIN;
}

/* The segment that has the entry which counts, and in *ret_end the index from which on it is not this one (P2). */
static struct store_log_file *file_of(
	const struct store_log *log, uint64_t index, uint64_t *ret_end)
{
	*ret_end = log->at.last_index + 1;
	for (size_t i = log->file_count; i-- > 0;) {
		struct store_log_file *f = &log->files[i];
		uint64_t begin = f->prev_index + 1;
		if (f->back_index != 0 && f->back_index < begin)
			begin = f->back_index;
		if (begin <= index)
			return f;
		if (begin < *ret_end)
			*ret_end = begin;
	}
	return NULL;
}

/* ---- reading ---- */

struct range {
	uint64_t first;
	uint64_t end; /* not this one any more */
	uint64_t bytes;
	store_log_entry_fn *visit;
	void *arg;
	uint64_t next; /* the entry that must come */
	bool any;
	bool full;
};

/* The entries of one batch that are before `limit`; false when one is not what it should be. */
static bool visit_batch(
	struct range *g, const struct disk_batch_header *h, const uint8_t *p, uint64_t limit)
{
	for (uint32_t i = 0; i < h->count && g->next < limit && !g->full; i++) {
		struct disk_record_header rec;
		disk_record_header_load(p, &rec);
		const uint8_t *payload = p + DISK_RECORD_HEADER_BYTES;
		p = payload + rec.bytes;
		if (rec.kind == DISK_RECORD_KIND_HARD_STATE)
			continue;
		if (rec.kind != DISK_RECORD_KIND_ENTRY || rec.index != g->next)
			return false;
		if (rec.index >= g->first) {
			g->full = g->any && rec.bytes > g->bytes;
			if (g->full)
				break;
			g->bytes -= rec.bytes < g->bytes ? rec.bytes : g->bytes;
			g->any = true;
			g->visit(g->arg, &(struct store_log_record){ .kind = rec.kind,
						 .term = rec.term,
						 .index = rec.index,
						 .payload = rt_slice_of(payload, rec.bytes) });
		}
		g->next++;
	}
	return true;
}

/* From place to place (P1). */
static int visit_file(const struct reading *r, struct range *g)
{
	const struct store_log_file *f = r->file;
	uint32_t i = f->place_count;
	while (i > 0 && f->places[i - 1].index > g->first)
		i--;
	if (i == 0)
		return reading_damaged(r, 0, g->first - 1);
	for (i--; i < f->place_count && g->next < g->end && !g->full; i++) {
		const struct store_log_place *place = &f->places[i];
		bool last = i + 1 == f->place_count;
		uint64_t limit = last || place[1].index > g->end ? g->end : place[1].index;
		uint64_t offset = place->offset;
		uint32_t chain = place->chain;
		g->next = place->index;
		while (g->next < limit && !g->full) {
			struct disk_batch_header h;
			const uint8_t *p;
			int rc = batch_at(r, offset, &h, &p);
			if (rc != 0)
				return rc;
			if (p == NULL || !store_log_records_valid(&h, p, &chain) ||
				!visit_batch(g, &h, p, limit))
				return reading_damaged(r, offset, g->next - 1);
			offset = store_log_align(f->format, offset + DISK_BATCH_HEADER_BYTES + h.bytes);
		}
	}
	return 0;
}

int store_log_read(struct store_log *log, uint64_t first, uint64_t last, uint64_t max_bytes,
	store_log_entry_fn *visit, void *arg, struct rt_err *ret_err)
{
	ASSERT(first <= last);
	int rc = log->err.code != 0 ? log->err.code : store_log_write_out(log);
	if (rc == PANDO_ENOSPC && !store_log_failed(log) && first <= log->durable_index) {
		last = last < log->durable_index ? last : log->durable_index;
		rc = 0;
	}
	if (rc != 0) {
		if (ret_err != NULL)
			*ret_err = *store_log_error(log);
		return rc;
	}
	if (first < store_log_first_index(log) || first > log->at.last_index)
		return PANDO_ENOENT;
	struct range g = { .first = first, .bytes = max_bytes, .visit = visit, .arg = arg };
	struct reading r = { .log = log, .err = ret_err };
	r.file = file_of(log, first, &g.end);
	ASSERT(r.file != NULL); /* the oldest begins there, or before */
	if (last < g.end)
		g.end = last + 1;
	bool written = r.file->life == log->life;
	store_log_name(r.file->life, r.name);
	int file = written ? log->file : log->fs.ops->open(log->fs.ctx, log->dir, r.name, false);
	if (file < 0)
		return reading_error(&r, file, 0);
	log->window.file = file;
	log->window.file_bytes = r.file->bytes;
	log->window.ahead = READ_BYTES;
	log->window.len = 0; /* it may be another file, or have more in it by now */
	if (r.file->searched != UINT64_MAX)
		rc = search(&r);
	if (rc == 0)
		rc = visit_file(&r, &g);
	if (!written)
		log->fs.ops->close(log->fs.ctx, file);
	if (log->window.cap > STORE_LOG_BUFFER_KEPT_BYTES) {
		rt_free(log->window.p);
		log->window = (struct store_log_window){ 0 };
	}
	return g.any ? 0 : rc;
}
