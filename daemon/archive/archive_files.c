/* The archive's files. */
#include <errno.h>
#include <stdlib.h>

#include "daemon/archive/archive_int.h"
#include "daemon/core/state/keys/keyspace.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_crc32c.h"
#include "schema/runtime/rt_mem.h"

#define SUMMARY_NAME "summary"
#define PART_NAME "part"
#define NAME_BYTES 40
#define FILE_BYTES_MAX (1 << 30) /* a larger one is not ours */

#define FS(a, op, ...) (a)->options.fs->ops->op((a)->options.fs->ctx, __VA_ARGS__)

static bool succeeds(struct archive *a, int rc)
{
	if (rc < 0 && a->error == 0)
		a->error = rc;
	return rc >= 0;
}

static void report_corrupt(const struct archive *a, const char *name, uint64_t offset)
{
	if (a->options.on_corrupt != NULL && a->error == 0)
		a->options.on_corrupt(a->options.arg, name, offset);
}

static void sync_dir(struct archive *a)
{
	if (!a->options.unsafe_no_sync)
		succeeds(a, FS(a, dir_sync, a->dir));
}

static void remove_file(struct archive *a, const char *name)
{
	int rc = FS(a, remove, a->dir, name);
	succeeds(a, rc == -ENOENT ? 0 : rc);
}

/* Leaves `out` empty if the file cannot be read. */
static void read_file(const struct archive *a, const char *name, struct rt_buf *out)
{
	rt_buf_clear(out);
	int file = a->dir < 0 ? a->dir : FS(a, open, a->dir, name, false);
	if (file < 0)
		return;
	int64_t bytes = FS(a, size, file);
	if (bytes > 0 && bytes <= FILE_BYTES_MAX &&
		FS(a, pread, file, rt_buf_grow(out, (size_t)bytes), (size_t)bytes, 0) != bytes)
		rt_buf_clear(out);
	FS(a, close, file);
}

/* Replaces the file's contents with a->out, and empties that buffer. */
static void replace_file(struct archive *a, const char *name)
{
	remove_file(a, PART_NAME);
	int file = FS(a, create, a->dir, PART_NAME);
	if (succeeds(a, file) &&
		(a->out.len == 0 || succeeds(a, FS(a, pwrite, file, a->out.p, a->out.len, 0))) &&
		(a->options.unsafe_no_sync || succeeds(a, FS(a, sync, file))) &&
		succeeds(a, FS(a, rename, a->dir, PART_NAME, name)))
		sync_dir(a);
	if (file >= 0)
		FS(a, close, file);
	rt_buf_clear(&a->out);
}

/* ---- frames and records ---- */

static struct rt_writer frame_begin(struct rt_buf *out, size_t bytes)
{
	uint8_t *frame = rt_buf_grow(out, ARCHIVE_FRAME_HEADER_BYTES + bytes);
	return rt_writer_of(frame + ARCHIVE_FRAME_HEADER_BYTES, bytes);
}

static uint32_t frame_crc(const uint8_t *body, size_t bytes)
{
	uint8_t length[4];
	rt_store32(length, (uint32_t)bytes);
	return rt_crc32c(rt_crc32c(0, length, sizeof length), body, bytes);
}

static void frame_end(struct rt_buf *out, size_t bytes)
{
	uint8_t *body = out->p + out->len - bytes;
	struct rt_writer w =
		rt_writer_of(body - ARCHIVE_FRAME_HEADER_BYTES, ARCHIVE_FRAME_HEADER_BYTES);
	archive_frame_header_encode(
		&w, &(struct archive_frame_header){ frame_crc(body, bytes), (uint32_t)bytes });
}

struct frame {
	struct archive_frame_header header;
	struct rt_reader body;
};

static bool frame_next(struct rt_reader *frames, struct frame *ret)
{
	if (archive_frame_header_decode(frames, &ret->header) != 0 ||
		ret->header.bytes > rt_left(frames))
		return false;
	ret->body = rt_reader_of(frames->p, ret->header.bytes);
	frames->p += ret->header.bytes;
	return true;
}

static bool frame_is_sound(struct rt_reader frames)
{
	struct frame f;
	return frame_next(&frames, &f) && f.header.crc == frame_crc(f.body.p, f.header.bytes);
}

/* Returns the bytes that it has appended. */
static size_t put_pair(struct rt_buf *out, const struct rt_blob *block)
{
	if (block == NULL)
		return 0;
	struct keys_pair pair = keyspace_pair(block);
	pair.key.len = 0;
	size_t bytes = keys_pair_size(&pair);
	struct rt_writer w = rt_buf_writer(out, bytes);
	keys_pair_encode(&w, &pair);
	return bytes;
}

void record_put(struct archive *a, const struct record *record, const struct key_change *ch)
{
	struct archive_record r = { .kind = record->kind,
		.place = { record->place.revision, record->place.number },
		.keys = record->keys };
	if (ch != NULL) {
		rt_buf_clear(&a->pairs);
		size_t before = put_pair(&a->pairs, ch->before);
		size_t after = put_pair(&a->pairs, ch->after);
		r.readers = rt_blob_slice(ch->readers);
		if (before > 0)
			r.before = rt_slice_of(a->pairs.p, before);
		if (after > 0)
			r.after = rt_slice_of(a->pairs.p + before, after);
	}
	size_t bytes = archive_record_size(&r);
	struct rt_writer w = frame_begin(&a->out, bytes);
	archive_record_encode(&w, &r);
	frame_end(&a->out, bytes);
}

bool record_next(struct rt_reader *frames, struct record *ret)
{
	struct frame f;
	struct archive_record r;
	if (!frame_next(frames, &f) || archive_record_decode(&f.body, &r) != 0)
		return false;
	*ret = (struct record){ r.kind, { r.place.revision, r.place.number }, r.keys, r.readers,
		r.before, r.after };
	return r.keys.key.len <= KEYS_KEY_BYTES &&
	       (r.kind != ARCHIVE_KIND_CHANGE || r.before.p != NULL || r.after.p != NULL);
}

/* ---- segments ---- */

static const char *name_of(const struct segment *s, char name[NAME_BYTES])
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	rt_buf_fmt(&text, "%llx-%x-%x", (unsigned long long)s->first.revision, s->first.number,
		s->minute);
	ASSERT(text.len < NAME_BYTES);
	memcpy(name, text.p, text.len);
	name[text.len] = '\0';
	return name;
}

static void add_segment(struct archive *a, struct segment s)
{
	a->segments = rt_array_grow(a->segments, a->count, sizeof s);
	a->segments[a->count++] = s;
}

static void note_name(void *arg, const char *name)
{
	char *rest, own[NAME_BYTES];
	struct segment s = { .first.revision = strtoll(name, &rest, 16) };
	s.first.number = (uint32_t)strtoul(rest + (*rest == '-'), &rest, 16);
	s.minute = (uint32_t)strtoul(rest + (*rest == '-'), &rest, 16);
	if (strcmp(name, name_of(&s, own)) == 0)
		add_segment(arg, s);
}

static int by_first(const void *a, const void *b)
{
	const struct segment *x = a, *y = b;
	return key_place_precedes(y->first, x->first) - key_place_precedes(x->first, y->first);
}

void files_open(struct archive *a, bool create)
{
	char name[NAME_BYTES];
	a->dir = FS(a, dir_open, a->options.dir, create);
	if (!succeeds(a, a->dir) || !succeeds(a, FS(a, dir_list, a->dir, note_name, a)) ||
		a->count == 0)
		return;
	qsort(a->segments, a->count, sizeof *a->segments, by_first);
	for (struct segment *s = a->segments; s < a->segments + a->count; s++) {
		int file = FS(a, open, a->dir, name_of(s, name), false);
		if (file < 0)
			continue;
		int64_t bytes = FS(a, size, file);
		a->bytes += s->bytes = bytes > 0 ? (uint64_t)bytes : 0;
		FS(a, close, file);
	}
}

void segment_begin(struct archive *a, struct key_place first, int64_t wall_ms)
{
	char name[NAME_BYTES];
	struct segment s = { .first = first, .minute = (uint32_t)(wall_ms / 60000) };
	ASSERT(a->file < 0);
	a->file = FS(a, create, a->dir, name_of(&s, name));
	if (succeeds(a, a->file))
		add_segment(a, s);
}

void segment_flush(struct archive *a, struct key_place mark, bool syncs)
{
	if (a->file < 0)
		return;
	struct segment *s = &a->segments[a->count - 1];
	record_put(a, &(struct record){ .kind = ARCHIVE_KIND_MARK, .place = mark }, NULL);
	if (succeeds(a, FS(a, pwrite, a->file, a->out.p, a->out.len, s->bytes)) && syncs &&
		!a->options.unsafe_no_sync && succeeds(a, FS(a, sync, a->file)))
		sync_dir(a);
	s->bytes += a->out.len;
	a->bytes += a->out.len;
	rt_buf_clear(&a->out);
}

void segment_close(struct archive *a)
{
	if (a->file >= 0)
		FS(a, close, a->file);
	a->file = -1;
}

void segments_remove(struct archive *a, size_t index, size_t count)
{
	char name[NAME_BYTES];
	if (count == 0)
		return;
	if (index + count == a->count)
		segment_close(a);
	for (size_t i = index; i < index + count; i++) {
		remove_file(a, name_of(&a->segments[i], name));
		a->bytes -= a->segments[i].bytes;
	}
	sync_dir(a);
	a->count -= count;
	memmove(a->segments + index, a->segments + index + count,
		(a->count - index) * sizeof *a->segments);
	rt_buf_clear(&a->cache);
}

void segment_replace(struct archive *a, size_t index)
{
	char name[NAME_BYTES];
	struct segment *s = &a->segments[index];
	if (index + 1 == a->count)
		segment_close(a);
	a->bytes = a->bytes - s->bytes + a->out.len;
	s->bytes = a->out.len;
	replace_file(a, name_of(s, name));
	rt_buf_clear(&a->cache);
}

bool segment_read(struct archive *a, size_t index, struct rt_reader *ret)
{
	char name[NAME_BYTES];
	const struct segment *s = &a->segments[index];
	if (a->cache.len == 0 || by_first(s, &a->cached) != 0 || s->bytes != a->cached.bytes) {
		read_file(a, name_of(s, name), &a->cache);
		a->cached = *s;
		a->cached_mark = (struct key_place){ 0 };
		struct rt_reader frames = rt_reader_of(a->cache.p, a->cache.len);
		a->cache.len = 0;
		for (struct record r; frame_is_sound(frames) && record_next(&frames, &r);) {
			a->cache.len = (size_t)(frames.p - a->cache.p);
			if (r.kind == ARCHIVE_KIND_MARK)
				a->cached_mark = r.place;
		}
	}
	*ret = rt_reader_of(a->cache.p, a->cache.len);
	bool is_whole = !key_place_precedes(a->cached_mark, segment_end(a, index));
	if (!is_whole)
		report_corrupt(a, name_of(s, name), a->cache.len);
	return is_whole;
}

/* ---- the summary ---- */

bool summary_read(struct archive *a)
{
	struct summary *s = &a->summary;
	read_file(a, SUMMARY_NAME, &a->cache);
	struct rt_reader frames = rt_reader_of(a->cache.p, a->cache.len);
	a->cache.len = 0; /* the cache no longer holds a segment */
	if (!frame_is_sound(frames)) {
		if (rt_left(&frames) > 0)
			report_corrupt(a, SUMMARY_NAME, 0);
		return false;
	}
	struct frame f;
	struct archive_summary stored;
	if (!frame_next(&frames, &f) || archive_summary_decode(&f.body, &stored) != 0 ||
		stored.settings != s->settings)
		return false;
	s->purge_zxid = stored.purge_zxid;
	s->missed = stored.missed;
	s->sketch_floor = stored.sketch_floor;
	s->sketched = (struct key_place){ stored.sketched.revision, stored.sketched.number };
	rt_buf_slice(&s->restrictions, stored.restrictions);
	rt_buf_slice(&s->sketch, stored.sketch);
	return true;
}

void summary_write(struct archive *a)
{
	const struct summary *s = &a->summary;
	struct archive_summary stored = { .settings = s->settings,
		.purge_zxid = s->purge_zxid,
		.missed = s->missed,
		.sketch_floor = s->sketch_floor,
		.sketched = { s->sketched.revision, s->sketched.number },
		.restrictions = rt_slice_of(s->restrictions.p, s->restrictions.len),
		.sketch = rt_slice_of(s->sketch.p, s->sketch.len) };
	size_t bytes = archive_summary_size(&stored);
	ASSERT(a->out.len == 0);
	struct rt_writer w = frame_begin(&a->out, bytes);
	archive_summary_encode(&w, &stored);
	frame_end(&a->out, bytes);
	replace_file(a, SUMMARY_NAME);
	a->is_summary_stale = false;
}

void summary_remove(struct archive *a)
{
	remove_file(a, PART_NAME);
	remove_file(a, SUMMARY_NAME);
	sync_dir(a);
}

/* ---- verifying ---- */

/* Every write ends with a mark. So a bad frame is corrupt, not torn, if it is the last mark or a sound mark follows. */
static void verify_tail(struct archive *a, size_t index, size_t sound_bytes)
{
	char name[NAME_BYTES];
	size_t mark_bytes =
		ARCHIVE_FRAME_HEADER_BYTES + archive_record_size(&(struct archive_record){ 0 });
	read_file(a, name_of(&a->segments[index], name), &a->out);
	if (a->out.len < sound_bytes + mark_bytes)
		return;
	if (a->out.len == sound_bytes + mark_bytes ||
		frame_is_sound(rt_reader_of(a->out.p + a->out.len - mark_bytes, mark_bytes)))
		report_corrupt(a, name, sound_bytes);
}

void files_verify(struct archive *a)
{
	struct rt_reader frames;
	(void)summary_read(a);
	for (size_t i = 0; i < a->count; i++)
		if (segment_read(a, i, &frames))
			verify_tail(a, i, rt_left(&frames));
}
