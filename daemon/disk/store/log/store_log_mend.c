/* A damaged log of a server that others can give back what is missing: cut off before the damage, or begun anew behind
 * the state file, and marked as not whole.
 *
 * The log is read; what the reading stumbles over is taken away; and again, until it reads through:
 *
 *     a batch that was synced and does not stand up     it and all behind it are erased, later segments go aside
 *     a segment whose header does not, or that is gone  it and all later ones go aside
 *     anything else, or the same again                  all go aside
 *
 * Aside means another name, damaged-N, or, where the segment goes on being used, a copy under that. Nobody removes
 * these: they are the evidence.
 *
 * Half of this would look like a log that is whole but shorter. So a marker stands in the folder from before the first
 * step until the log itself says, in a hard state, that it mends. */
#include "daemon/disk/store/log/store_log_int.h"

#include <errno.h>

#include "schema/runtime/rt_mem.h"

#define MARKER "mending"
#define COPY_BYTES (1u << 20)

struct mend {
	struct store_log *log;
	struct rt_err *err;
	struct mend_segment {
		uint64_t life;
		uint64_t prev_index; /* UINT64_MAX: its header does not say */
	} * segments;
	size_t count;
	size_t cap;
	uint64_t last_life;            /* ever seen */
	struct disk_hard_state newest; /* that a header or record has */
};

static void add_life(void *arg, const char *name)
{
	struct mend *m = arg;
	uint64_t life;
	if (!store_log_name_parse(name, &life))
		return;
	RT_MAKE_ROOM(m->segments, m->count, m->cap, 64);
	m->segments[m->count++] = (struct mend_segment){ life, UINT64_MAX };
	m->last_life = life > m->last_life ? life : m->last_life;
}

static int mend_error(const struct mend *m, int rc, const char *what, const char *name)
{
	return rt_err_set(m->err, store_file_code(rc), "%s/%s: cannot %s while repairing the log: %s",
		m->log->path, name, what, store_file_text(rc));
}

static int list(struct mend *m)
{
	struct store_log *log = m->log;
	m->count = 0;
	int rc = log->fs.ops->dir_list(log->fs.ctx, log->dir, add_life, m);
	return rc != 0 ? mend_error(m, rc, "read the directory", ".") : 0;
}

/* ---- the marker ---- */

bool store_log_is_marked(const struct store_log *log)
{
	int file = log->fs.ops->open(log->fs.ctx, log->dir, MARKER, false);
	if (file >= 0)
		log->fs.ops->close(log->fs.ctx, file);
	return file >= 0;
}

static int mark(struct mend *m, bool on)
{
	struct store_log *log = m->log;
	int rc = on ? log->fs.ops->create(log->fs.ctx, log->dir, MARKER)
		    : log->fs.ops->remove(log->fs.ctx, log->dir, MARKER);
	if (on && rc >= 0)
		log->fs.ops->close(log->fs.ctx, rc);
	if (rc >= 0 || rc == -EEXIST || rc == -ENOENT)
		rc = log->fs.ops->dir_sync(log->fs.ctx, log->dir);
	return rc < 0 ? mend_error(m, rc, on ? "create" : "remove", MARKER) : 0;
}

/* ---- aside ---- */

static void note_hard_state(struct mend *m, const struct disk_hard_state *hs)
{
	if (hs->term > m->newest.term || (hs->term == m->newest.term && hs->vote != 0))
		m->newest = *hs;
}

/* Votes that were given must not be given again: every header that can be read counts. */
static void note_headers(struct mend *m)
{
	struct store_log *log = m->log;
	for (size_t i = 0; i < m->count; i++) {
		char name[STORE_LOG_NAME_BYTES];
		uint8_t block[DISK_SEGMENT_HEADER_BYTES];
		struct disk_segment_header h;
		store_log_name(m->segments[i].life, name);
		int file = log->fs.ops->open(log->fs.ctx, log->dir, name, false);
		if (file < 0)
			continue;
		int64_t got = log->fs.ops->pread(log->fs.ctx, file, block, sizeof block, 0);
		log->fs.ops->close(log->fs.ctx, file);
		if (got != (int64_t)sizeof block || store_log_header_decode(block, &h) != 0)
			continue;
		note_hard_state(m, &h.hard_state);
		m->segments[i].prev_index = h.prev_index;
	}
}

/* Whether a later segment begins with what the state file has: then it has all of this one. */
static bool is_stored(const struct mend *m, uint64_t life, uint64_t have_index)
{
	for (size_t i = 0; i < m->count; i++)
		if (m->segments[i].life > life && m->segments[i].prev_index <= have_index)
			return true;
	return false;
}

/* Segments of this life and later ones; those that nobody can miss anything from are removed. */
static int put_aside(struct mend *m, uint64_t from, uint64_t have_index)
{
	struct store_log *log = m->log;
	for (size_t i = 0; i < m->count; i++) {
		char name[STORE_LOG_NAME_BYTES], aside[STORE_LOG_ASIDE_BYTES];
		uint64_t life = m->segments[i].life;
		if (life < from)
			continue;
		store_log_name(life, name);
		store_log_aside_name(life, aside);
		int rc = is_stored(m, life, have_index)
				 ? log->fs.ops->remove(log->fs.ctx, log->dir, name)
				 : log->fs.ops->rename(log->fs.ctx, log->dir, name, aside);
		if (rc != 0)
			return mend_error(m, rc, "quarantine the segment", name);
	}
	int rc = log->fs.ops->dir_sync(log->fs.ctx, log->dir);
	return rc != 0 ? mend_error(m, rc, "sync the directory", ".") : 0;
}

/* A copy of the segment, if there is room: to serve on is worth more. */
static void copy_aside(struct mend *m, int file, uint64_t life, uint64_t bytes)
{
	struct store_log *log = m->log;
	char aside[STORE_LOG_ASIDE_BYTES];
	store_log_aside_name(life, aside);
	(void)log->fs.ops->remove(log->fs.ctx, log->dir, aside);
	int to = log->fs.ops->create(log->fs.ctx, log->dir, aside);
	if (to < 0)
		return;
	uint8_t *p = rt_alloc(COPY_BYTES);
	int64_t rc = 0;
	for (uint64_t at = 0; rc >= 0 && at < bytes; at += (uint64_t)rc) {
		size_t n = bytes - at < COPY_BYTES ? (size_t)(bytes - at) : COPY_BYTES;
		rc = log->fs.ops->pread(log->fs.ctx, file, p, n, at);
		if (rc == 0)
			break;
		int written = rc < 0 ? (int)rc
				     : log->fs.ops->pwrite(log->fs.ctx, to, p, (size_t)rc, at);
		rc = written < 0 ? written : rc;
	}
	rt_free(p);
	if (rc >= 0)
		rc = log->fs.ops->sync(log->fs.ctx, to);
	log->fs.ops->close(log->fs.ctx, to);
	if (rc < 0)
		(void)log->fs.ops->remove(log->fs.ctx, log->dir, aside);
}

/* ---- cutting off ---- */

/* Erases every header of the segment's life from the offset on: then nothing there can be read, nor says of anything
 * that it was synced. */
static int erase(struct mend *m, int file, const struct store_log_file *f, uint64_t from)
{
	static const uint8_t zeros[DISK_BATCH_HEADER_BYTES];
	struct store_log *log = m->log;
	struct store_log_window *w = &log->window;
	w->file = file;
	w->file_bytes = f->bytes;
	w->ahead = COPY_BYTES;
	w->len = 0;
	int rc = 0;
	for (uint64_t at = from; rc == 0 && at + DISK_BATCH_HEADER_BYTES <= f->bytes;
		at += DISK_BATCH_ALIGN) {
		const uint8_t *p;
		struct disk_batch_header h;
		rc = store_log_window_read(w, &log->fs, at, DISK_BATCH_HEADER_BYTES, &p);
		if (rc == 0 && rt_load32(p) == DISK_BATCH_MAGIC &&
			store_log_batch_load(f, at, p, &h))
			rc = log->fs.ops->pwrite(log->fs.ctx, file, zeros, sizeof zeros, at);
	}
	return rc != 0 ? rc : log->fs.ops->sync(log->fs.ctx, file);
}

static int cut(struct mend *m, uint64_t life, uint64_t offset)
{
	struct store_log *log = m->log;
	char name[STORE_LOG_NAME_BYTES];
	uint8_t block[DISK_SEGMENT_HEADER_BYTES];
	struct disk_segment_header h;
	store_log_name(life, name);
	int file = log->fs.ops->open(log->fs.ctx, log->dir, name, true);
	if (file < 0)
		return mend_error(m, file, "open", name);
	int64_t rc = log->fs.ops->pread(log->fs.ctx, file, block, sizeof block, 0);
	if (rc == (int64_t)sizeof block && store_log_header_decode(block, &h) == 0) {
		copy_aside(m, file, life, h.segment_bytes);
		rc = erase(m, file,
			&(struct store_log_file){
				.life = life, .salt = h.salt, .bytes = h.segment_bytes },
			offset);
	} else if (rc >= 0) {
		rc = -EIO; /* it could be read a moment ago */
	}
	log->fs.ops->close(log->fs.ctx, file);
	return rc < 0 ? mend_error(m, (int)rc, "truncate the segment", name) : 0;
}

/* Takes away what the last reading stumbled over. */
static int take_away(struct mend *m, const struct store_log_options *options,
	const struct store_log_damage *damage, bool again)
{
	uint64_t have = options->have_index;
	int rc = list(m);
	if (rc != 0)
		return rc;
	note_headers(m);
	if (damage->life == 0 || again)
		return put_aside(m, 0, have);
	if (damage->offset < DISK_SEGMENT_HEADER_BYTES)
		return put_aside(m, damage->life, have);
	rc = put_aside(m, damage->life + 1, have);
	return rc != 0 ? rc : cut(m, damage->life, damage->offset);
}

/* ---- the whole ---- */

/* Nothing is left, but it is known whose the log was. */
static int begin_anew(
	struct mend *m, const struct store_log_options *options, struct store_log_tail *tail)
{
	struct store_log *log = m->log;
	bool have = options->have_index != 0;
	store_log_forget_files(log);
	log->at = (struct store_log_position){
		.last_index = have ? options->have_index : options->begin_index,
		.last_term = options->have_term,
	};
	log->durable_index = log->at.last_index;
	*tail = (struct store_log_tail){ .ids = log->ids,
		.first_index = log->at.last_index + 1,
		.last_index = log->at.last_index,
		.last_term = log->at.last_term,
		.segments = 1 };
	/* a first segment of life 1 may begin anywhere; any other says that the state file has what was before */
	int rc = store_log_segment_begin(log, !have ? 1 : m->last_life > 1 ? m->last_life + 1 : 2);
	if (rc != 0 && m->err != NULL)
		*m->err = *store_log_error(log);
	return rc;
}

static int read_back(struct mend *m, const struct store_log_options *options, bool visit,
	struct store_log_tail *tail)
{
	struct store_log_options o = *options;
	if (!visit)
		o.visit = NULL;
	store_log_forget_files(m->log);
	*tail = (struct store_log_tail){ 0 };
	return store_log_recover(m->log, &o, NULL, tail, m->err);
}

/* Until it reads through, or nothing is left. */
static int read_through(
	struct mend *m, const struct store_log_options *options, struct store_log_tail *tail)
{
	struct store_log *log = m->log;
	struct store_log_damage last = { 0 };
	int rc = 0;
	do {
		struct store_log_damage damage = log->damage;
		bool again = last.found && damage.life == last.life && damage.offset == last.offset;
		if (damage.found)
			rc = take_away(m, options, &damage, again);
		if (rc == 0)
			rc = list(m);
		if (rc != 0 || m->count == 0)
			return rc;
		last = damage;
		rc = read_back(m, options, false, tail);
	} while (rc == PANDO_ECORRUPT);
	return rc;
}

/* What was visited until now was read from what is another log now. */
static int visit_again(
	struct mend *m, const struct store_log_options *options, struct store_log_tail *tail)
{
	if (options->visit == NULL)
		return 0;
	struct store_log_record reset = { .kind = DISK_RECORD_KIND_RESET,
		.index = m->count != 0 ? m->log->read_index : options->have_index };
	int rc = options->visit(options->arg, &reset);
	return rc == 0 && m->count != 0 ? read_back(m, options, true, tail) : rc;
}

/* From here on the log says it itself, whatever becomes of the marker. */
static int say_so(struct mend *m, struct store_log_tail *tail)
{
	struct store_log *log = m->log;
	note_hard_state(m, &log->at.hard_state);
	struct disk_hard_state hs = m->newest;
	hs.mend_index = UINT64_MAX;
	hs.mend_term = 0;
	int rc = store_log_hard_state(log, &hs);
	if (rc == 0)
		rc = store_log_flush(log);
	if (rc != 0) {
		if (m->err != NULL)
			*m->err = *store_log_error(log);
		return rc;
	}
	tail->hard_state = hs;
	tail->damaged = true;
	return mark(m, false);
}

int store_log_mend(struct store_log *log, const struct store_log_options *options,
	struct store_log_tail *tail, struct rt_err *ret_err)
{
	struct rt_err found = { 0 };
	struct mend m = { .log = log, .err = ret_err };
	if (ret_err != NULL && log->damage.found)
		found = *ret_err;
	int rc = options->before_mending == NULL ? 0 : options->before_mending(options->arg, ret_err);
	if (rc == 0)
		rc = mark(&m, true);
	if (rc == 0)
		rc = read_through(&m, options, tail);
	if (rc == 0 && m.count == 0 && store_log_id_zero(log->ids.folder_id))
		rc = PANDO_ENOENT; /* as good as a new folder, but for the marker */
	else if (rc == 0 && m.count == 0)
		rc = begin_anew(&m, options, tail);
	if (rc == 0)
		rc = visit_again(&m, options, tail);
	if (rc == 0)
		rc = say_so(&m, tail);
	rt_free(m.segments);
	if (rc == 0 && ret_err != NULL)
		*ret_err = found;
	return rc;
}
