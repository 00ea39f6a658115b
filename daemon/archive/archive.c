/* What the archive keeps, and for how long.
 *
 * Changes are appended to the last of a row of segments, and the oldest segments are deleted. Most writes are not
 * synced, and any file may be lost or corrupt. A reader must still get all changes of its span or a refusal: a watcher
 * cannot tell a lost change from none. So the absence of a change always needs evidence, a mark or the sketch.
 *
 * A1  A segment has the changes from its `first` to the next segment's, or to `head`. Later ones in its file are
 *     ignored. That is how a start drops the revisions that the log is about to replay. No file is appended to after a
 *     start, so nothing ever follows a torn frame.
 * A2  Each write ends with a mark. A segment is whole if sound frames lead to a mark at or after its end, and only a
 *     whole one is read. A lost file shows as well, since the segment before it then ends later than its marks.
 * A3  The sketch covers every change after `sketch_floor` and before `sketched`, which is no earlier than the first
 *     segment: the summary is written before a segment is deleted. So a span that the sketch shows to be idle can skip
 *     to there, however much has been pruned. It errs only towards "changed", which costs a refusal.
 *
 * Old values must also never outlive what protects them:
 *
 * A4  A restriction or a purge is durable when archive_write returns, and the state file waits for that
 *     (archive_tap.c). So after a crash either the summary has it, or the log replays it.
 * A5  A purge rewrites the segments before the summary names it. A start erases an archive whose summary lacks a purge
 *     of the state's, or has other exclusions.
 * A6  A failed write or a gap erases everything, and the summary first: without it a start trusts no segment. That
 *     needs no space, so the archive never blocks the state file for good. */
#include "daemon/archive/archive_int.h"

#include "common/text/path.h"
#include "daemon/base/path_list.h"
#include "daemon/core/state/keys/keyspace.h"
#include "schema/disk_gen.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_crc32c.h"
#include "schema/runtime/rt_mem.h"

/* The newest segments stay out of the sketch, so that a change while an idle watcher reconnects does not hide that it
 * was idle until then. */
#define UNSKETCHED_SEGMENTS 4u
/* A purge rewrites at most this many segments and drops the older ones, since the state file waits for it. */
#define REDACTED_SEGMENTS 32u
#define AGE_STEPS 8 /* segments that a trickle of writes fills in max_age_ms */

void archive_load_free(struct archive_load *load)
{
	key_changes_done(&load->changes);
	rt_blob_unref(load->restrictions);
	rt_blob_unref(load->purges);
	rt_free(load);
}

int64_t archive_newest_purge(struct rt_slice purges)
{
	struct rt_reader r = rt_reader_of(purges.p, purges.len);
	struct disk_history_purge purge;
	return disk_history_purge_decode(&r, &purge) == 0 ? purge.zxid : 0;
}

static void miss(struct archive *a, struct key_place until)
{
	a->summary.missed = a->summary.sketch_floor = revision_before(until);
	a->asks_left = PEER_ASKS;
}

/* Erases everything and starts again at the head (A6). */
static void erase(struct archive *a)
{
	if (a->dir >= 0)
		summary_remove(a);
	segments_remove(a, 0, a->count);
	rt_buf_clear(&a->out);
	rt_buf_clear(&a->summary.sketch);
	miss(a, a->head);
	a->summary.sketched = a->head;
	a->is_summary_stale = true;
}

/* Deleting works on a full disk too, and leaves nothing that an unwritten restriction or purge should have covered. */
static void settle_error(struct archive *a)
{
	if (a->error == 0)
		return;
	a->last_error = a->error;
	erase(a);
	a->error = 0;
}

int archive_take_error(struct archive *a)
{
	int error = a->last_error;
	a->last_error = 0;
	return error;
}

/* ---- paths ---- */

/* The keys at and below a path, in `scratch`. False if there can be none. */
static bool keys_below(const struct archive *a, struct rt_slice path, struct rt_buf *scratch,
	struct archive_keys *ret)
{
	struct rt_slice root = rt_slice_str(a->options.root);
	*ret = (struct archive_keys){ rt_slice_str(""), true };
	rt_buf_clear(scratch);
	if (path_is_within(root, path))
		return true;
	enum key_path_kind kind =
		key_of_path(keyspace_key_root(root, KEYS_DIALECT_ETCD), path, scratch);
	if (scratch->len > 0)
		*ret = (struct archive_keys){ rt_slice_of(scratch->p, scratch->len),
			kind != KEY_PATH_KEY };
	return kind != KEY_PATH_INVALID;
}

static void list_excluded(struct archive *a, const char *list)
{
	struct archive_keys keys;
	for (struct rt_slice path; path_list_next(&list, &path);) {
		if (!keys_below(a, path, &a->out, &keys))
			continue;
		RT_APPEND(&a->excluded, archive_keys, &keys);
	}
	rt_buf_clear(&a->out);
}

static bool find_excluded(const struct archive *a, struct rt_slice key, struct archive_keys *ret)
{
	struct rt_reader r = rt_reader_of(a->excluded.p, a->excluded.len);
	for (struct archive_keys keys; archive_keys_decode(&r, &keys) == 0;) {
		if (key_set_has(keys, key)) {
			*ret = keys;
			return true;
		}
	}
	return false;
}

/* ---- pruning ---- */

bool segment_sketch(struct archive *a, size_t index, int64_t last, struct rt_buf *sketch)
{
	struct key_place end = segment_end(a, index);
	struct rt_reader frames;
	struct rt_buf entries;
	bool is_whole = segment_read(a, index, &frames);
	rt_buf_init(&entries, SIZE_MAX);
	for (struct record r; record_next(&frames, &r) && key_place_precedes(r.place, end);)
		if (r.kind != ARCHIVE_KIND_MARK && r.place.revision <= last)
			rt_buf_put(&entries,
				&(struct archive_sketch_entry){ r.keys, r.place.revision },
				sizeof(struct archive_sketch_entry));
	sketch_add(sketch, &entries);
	return is_whole;
}

/* Adds the first `count` segments to the sketch (A3). */
static void sketch_segments(struct archive *a, size_t count)
{
	struct summary *s = &a->summary;
	for (size_t i = 0; i < count; i++) {
		struct key_place end = segment_end(a, i);
		if (!key_place_precedes(s->sketched, end))
			continue;
		if (!segment_sketch(a, i, INT64_MAX, &s->sketch))
			miss(a, end);
		s->sketched = end;
		a->is_summary_stale = true;
	}
}

static void drop_segments(struct archive *a, size_t count)
{
	sketch_segments(a, count);
	if (a->is_summary_stale)
		summary_write(a);
	segments_remove(a, 0, count); /* A3 */
}

/* Rewrites a segment. Changes before `revision` keep only their keys, and changes within `purged`, which may be NULL,
 * are replaced by a record of that set. A corrupt tail is dropped, since it may hold anything. */
static void redact(
	struct archive *a, size_t index, int64_t revision, const struct archive_keys *purged)
{
	struct rt_reader frames;
	ASSERT(a->out.len == 0);
	/* The segment's marks are kept, so the rewrite does not hide that changes are missing. */
	(void)segment_read(a, index, &frames);
	bool differs = rt_left(&frames) != a->segments[index].bytes;
	const uint8_t *frame = frames.p;
	for (struct record r; record_next(&frames, &r); frame = frames.p) {
		bool is_purged = purged != NULL && r.kind != ARCHIVE_KIND_MARK &&
				 key_set_has(*purged, r.keys.key) &&
				 (purged->is_prefix || !r.keys.is_prefix);
		if (is_purged || (r.kind == ARCHIVE_KIND_CHANGE && r.place.revision < revision)) {
			r.kind = ARCHIVE_KIND_EXCLUDED;
			r.keys = is_purged ? *purged : r.keys;
			record_put(a, &r, NULL);
			differs = true;
		} else {
			rt_buf_put(&a->out, frame, (size_t)(frames.p - frame));
		}
	}
	if (differs)
		segment_replace(a, index);
	rt_buf_clear(&a->out);
}

static bool is_older(const struct segment *s, int64_t age_ms, int64_t wall_ms)
{
	return age_ms > 0 && wall_ms - ((int64_t)s->minute + 1) * 60000 > age_ms;
}

/* Whether even the segment's newest change is too old. That change was made before the next segment began, and before
 * make_room would have ended this one. */
static bool has_expired(const struct archive *a, size_t index, int64_t wall_ms)
{
	int64_t age_ms = a->options.max_age_ms;
	const struct segment *s = &a->segments[index];
	return (index + 1 < a->count && is_older(s + 1, age_ms, wall_ms)) ||
	       is_older(s, age_ms, wall_ms - age_ms / AGE_STEPS);
}

/* The last segment stays, so that the current revision can be watched from. */
static void prune(struct archive *a, int64_t wall_ms)
{
	const struct archive_options *o = &a->options;
	if (a->count > UNSKETCHED_SEGMENTS)
		sketch_segments(a, a->count - UNSKETCHED_SEGMENTS);
	int64_t excess = -o->spare_bytes(o->arg);
	int64_t over = (int64_t)(a->bytes + o->segment_bytes) - (int64_t)o->max_bytes;
	if (over > 0 && over > excess) /* some more, since each round syncs the summary */
		excess = over + (int64_t)o->max_bytes / 16;
	size_t count = 0;
	while (count + 1 < a->count &&
		(excess > 0 || revision_before(segment_end(a, count)) < a->compacted ||
			has_expired(a, count, wall_ms))) {
		excess -= excess > 0 ? (int64_t)a->segments[count].bytes : 0;
		count++;
	}
	if (count > 0)
		drop_segments(a, count);
}

uint64_t archive_prunable_bytes(const struct archive *a)
{
	return a->count > 0 ? a->bytes - a->segments[a->count - 1].bytes : 0;
}

void archive_maintain(struct archive *a, int64_t wall_ms)
{
	if (a->count > 1)
		prune(a, wall_ms);
	if (a->count == 1 && a->expired < revision_before(a->head) && has_expired(a, 0, wall_ms)) {
		a->expired = revision_before(a->head);
		redact(a, 0, a->expired, NULL);
	}
	settle_error(a);
	rt_buf_done(&a->cache);
	rt_buf_done(&a->out);
	rt_buf_done(&a->pairs);
}

/* Carries out the new purges (A5). In the sketch, an entry for the purged prefix replaces the names below it. */
static void purge(struct archive *a, struct rt_slice purges)
{
	struct rt_reader r = rt_reader_of(purges.p, purges.len);
	AUTO(rt_buf_done) struct rt_buf key = { .max = SIZE_MAX };
	struct rt_buf entries;
	struct archive_sketch_entry purged = { .revision = 0 };
	for (struct disk_history_purge p; disk_history_purge_decode(&r, &p) == 0;) {
		if (p.zxid <= a->summary.purge_zxid || !keys_below(a, p.path, &key, &purged.keys))
			continue;
		if (a->count > REDACTED_SEGMENTS)
			drop_segments(a, a->count - REDACTED_SEGMENTS);
		for (size_t i = 0; i < a->count; i++)
			redact(a, i, 0, &purged.keys);
		rt_buf_init(&entries, SIZE_MAX);
		rt_buf_put(&entries, &purged, sizeof purged);
		sketch_add(&a->summary.sketch, &entries);
	}
	a->summary.purge_zxid = archive_newest_purge(purges);
}

/* ---- writing ---- */

static void make_room(struct archive *a, struct key_place place, int64_t wall_ms, bool syncs)
{
	const struct segment *last = a->file >= 0 ? &a->segments[a->count - 1] : NULL;
	if (last != NULL && (last->bytes + a->out.len >= a->options.segment_bytes ||
				    is_older(last, a->options.max_age_ms / AGE_STEPS, wall_ms))) {
		segment_flush(a, place, syncs);
		segment_close(a);
		a->head = place;
		prune(a, wall_ms);
	}
	if (a->file < 0 && a->error == 0)
		segment_begin(a, a->head, wall_ms);
}

static void write_changes(
	struct archive *a, const struct archive_load *load, int64_t wall_ms, bool is_behind)
{
	const struct key_change *ch;
	int64_t revision = 0;
	for (size_t i = 0; (ch = key_changes_at(&load->changes, i)) != NULL; i++) {
		struct record r = { .kind = ARCHIVE_KIND_CHANGE,
			.place = { ch->revision, ch->number },
			.keys.key = key_change_key(ch) };
		ASSERT(!key_place_precedes(r.place, a->head));
		make_room(a,
			ch->revision == revision ? r.place : (struct key_place){ ch->revision, 0 },
			wall_ms, !is_behind);
		revision = ch->revision;
		if (a->error != 0)
			return;
		if (find_excluded(a, r.keys.key, &r.keys))
			r.kind = ARCHIVE_KIND_EXCLUDED;
		record_put(a, &r, r.kind == ARCHIVE_KIND_CHANGE ? ch : NULL);
	}
}

void archive_write(
	struct archive *a, const struct archive_load *load, int64_t wall_ms, bool is_behind)
{
	struct key_place head = { load->revision + 1, 0 };
	if (a->dir < 0)
		files_open(a, true);
	bool is_new = a->count == 0 || load->is_gap;
	a->compacted = load->compacted;
	write_changes(a, load, wall_ms, is_behind);
	/* The revision of an empty keyspace can be raised, and then there may be no segment to say so. */
	bool is_gap = load->is_gap || (a->file < 0 && key_place_precedes(a->head, head));
	a->head = head;
	if (is_gap) /* no mark, which after a crash would vouch for the missing changes (A2) */
		erase(a);
	else
		segment_flush(a, head, load->syncs && !is_behind);
	if (load->restrictions != NULL) {
		rt_buf_clear(&a->summary.restrictions);
		rt_buf_slice(&a->summary.restrictions, rt_blob_slice(load->restrictions));
	}
	if (load->purges != NULL && a->error == 0)
		purge(a, rt_blob_slice(load->purges));
	if (a->error == 0 && (load->restrictions != NULL || load->purges != NULL ||
				     (a->is_summary_stale && (is_new || load->syncs))))
		summary_write(a); /* A4 */
	settle_error(a);
}

/* ---- life cycle ---- */

static struct archive *archive_new(const struct archive_options *options)
{
	struct archive *a = rt_alloc(sizeof *a);
	*a = (struct archive){ .options = *options, .file = -1, .asks_left = PEER_ASKS };
	rt_buf_init(&a->summary.restrictions, SIZE_MAX);
	rt_buf_init(&a->summary.sketch, SIZE_MAX);
	rt_buf_init(&a->excluded, SIZE_MAX);
	rt_buf_init(&a->out, SIZE_MAX);
	rt_buf_init(&a->pairs, SIZE_MAX);
	rt_buf_init(&a->cache, SIZE_MAX);
	return a;
}

/* A1 to A3, after later revisions have been dropped. */
static bool reaches_head(struct archive *a)
{
	struct summary *s = &a->summary;
	struct rt_reader frames;
	size_t count = a->count;
	while (count > 0 && !key_place_precedes(a->segments[count - 1].first, a->head))
		count--;
	segments_remove(a, count, a->count - count);
	if (key_place_precedes(a->head, s->sketched))
		s->sketched = a->head;
	return s->missed < a->head.revision && !key_place_precedes(s->sketched, archive_first(a)) &&
	       (count == 0 || segment_read(a, count - 1, &frames));
}

struct archive *archive_open(
	const struct archive_options *options, int64_t revision, struct rt_slice purges)
{
	struct archive *a = archive_new(options);
	a->head = (struct key_place){ revision + 1, 0 };
	list_excluded(a, options->exclude);
	a->summary.settings = rt_crc32c(ARCHIVE_FORMAT, options->root, strlen(options->root) + 1);
	if (a->excluded.len > 0)
		a->summary.settings =
			rt_crc32c(a->summary.settings, a->excluded.p, a->excluded.len);
	files_open(a, true);
	if (revision == 1 || !summary_read(a) ||
		a->summary.purge_zxid < archive_newest_purge(purges) || !reaches_head(a)) {
		rt_buf_clear(&a->summary.restrictions);
		erase(a);
	}
	a->summary.purge_zxid = archive_newest_purge(purges);
	settle_error(a);
	return a;
}

void archive_close(struct archive *a)
{
	if (a == NULL)
		return;
	segment_close(a);
	if (a->dir >= 0)
		a->options.fs->ops->close(a->options.fs->ctx, a->dir);
	rt_buf_done(&a->summary.restrictions);
	rt_buf_done(&a->summary.sketch);
	rt_buf_done(&a->excluded);
	rt_buf_done(&a->out);
	rt_buf_done(&a->cache);
	rt_buf_done(&a->pairs);
	rt_free(a->segments);
	rt_free(a);
}

void archive_remove(const struct store_fs *fs, const char *dir)
{
	struct archive *a = archive_new(&(struct archive_options){ .fs = fs, .dir = dir });
	files_open(a, false);
	erase(a);
	archive_close(a);
}

void archive_verify(const struct archive_options *options)
{
	struct archive *a = archive_new(options);
	files_open(a, false);
	files_verify(a);
	archive_close(a);
}

struct rt_slice archive_restrictions(const struct archive *a)
{
	return rt_slice_of(a->summary.restrictions.p, a->summary.restrictions.len);
}
