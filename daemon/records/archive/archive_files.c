/* The archive's files, and their format. */
#include <errno.h>
#include <stdlib.h>

#include "daemon/core/state/keys/keyspace.h"
#include "daemon/records/archive/archive_int.h"
#include "schema/runtime/rt_crc32c.h"
#include "schema/runtime/rt_mem.h"

#define SUMMARY_NAME "summary"
#define PART_NAME "part"
#define NAME_BYTES 40
#define FILE_BYTES_MAX (1 << 30) /* a larger one is not ours */
#define PLACE_BYTES 12u

#define FS(a, op, ...) (a)->options.fs->ops->op((a)->options.fs->ctx, __VA_ARGS__)

static bool succeeds(struct archive *a, int rc)
{
	if (rc < 0 && a->error == 0)
		a->error = rc;
	return rc >= 0;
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

/* Leaves `out` empty if it cannot. */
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

/* With a->out, which it empties. */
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
	return rt_writer_of(rt_buf_grow(out, 8 + bytes) + 8, bytes);
}

static void frame_end(struct rt_buf *out, size_t bytes)
{
	uint8_t *frame = out->p + out->len - bytes - 8;
	rt_store32(frame + 4, (uint32_t)bytes);
	rt_store32(frame, rt_crc32c(0, frame + 4, 4 + bytes));
}

static struct rt_reader frame_next(struct rt_reader *frames)
{
	(void)rt_get_u32(frames);
	struct rt_slice body = rt_get_slice(frames);
	return rt_reader_of(body.p, body.len);
}

static bool frame_is_sound(struct rt_reader frames)
{
	uint32_t crc = rt_get_u32(&frames);
	struct rt_slice body = rt_get_slice(&frames);
	return !frames.bad && body.p != NULL &&
	       crc == rt_crc32c(0, body.p - 4, 4 + (size_t)body.len);
}

static void put_place(struct rt_writer *w, struct key_place place)
{
	rt_put_i64(w, place.revision);
	rt_put_u32(w, place.number);
}

static struct key_place get_place(struct rt_reader *r)
{
	int64_t revision = rt_get_i64(r);
	return (struct key_place){ revision, rt_get_u32(r) };
}

static size_t pair_bytes(const struct rt_blob *block)
{
	return block != NULL ? keys_pair_size(&(struct keys_pair){ .value = rt_blob_slice(block) })
			     : 0;
}

static void put_pair(struct rt_writer *w, const struct rt_blob *block)
{
	rt_put_i32(w, block != NULL ? (int32_t)pair_bytes(block) : -1);
	if (block == NULL)
		return;
	struct keys_pair pair = keyspace_pair(block);
	pair.key.len = 0;
	keys_pair_encode(w, &pair);
}

void record_put(struct archive *a, const struct record *record, const struct key_change *ch)
{
	static const struct key_change none;
	ch = ch != NULL ? ch : &none;
	struct rt_slice readers = rt_blob_slice(ch->readers);
	size_t bytes = 1 + PLACE_BYTES + rt_slice_size(record->keys.key) + 1 +
		       rt_slice_size(readers) + 4 + pair_bytes(ch->before) + 4 +
		       pair_bytes(ch->after);
	struct rt_writer w = frame_begin(&a->out, bytes);
	rt_put_u8(&w, record->kind);
	put_place(&w, record->place);
	rt_put_slice(&w, record->keys.key);
	rt_put_bool(&w, record->keys.is_prefix);
	rt_put_slice(&w, readers);
	put_pair(&w, ch->before);
	put_pair(&w, ch->after);
	ASSERT(!w.full && w.p == a->out.p + a->out.len);
	frame_end(&a->out, bytes);
}

bool record_next(struct rt_reader *frames, struct record *ret)
{
	struct rt_reader r = frame_next(frames);
	ret->kind = rt_get_u8(&r);
	ret->place = get_place(&r);
	ret->keys.key = rt_get_slice(&r);
	ret->keys.is_prefix = rt_get_bool(&r);
	ret->readers = rt_get_slice(&r);
	ret->before = rt_get_slice(&r);
	ret->after = rt_get_slice(&r);
	return !r.bad && ret->keys.key.len <= KEYS_KEY_BYTES &&
	       (ret->kind != RECORD_CHANGE || ret->before.p != NULL || ret->after.p != NULL);
}

/* ---- segments ---- */

static const char *name_of(const struct segment *s, char name[NAME_BYTES])
{
	struct rt_buf text;
	rt_buf_init(&text, SIZE_MAX);
	rt_buf_fmt(&text, "%llx-%x-%x", (unsigned long long)s->first.revision, s->first.number,
		s->minute);
	ASSERT(text.len < NAME_BYTES);
	memcpy(name, text.p, text.len);
	name[text.len] = '\0';
	rt_buf_done(&text);
	return name;
}

static void add_segment(struct archive *a, struct segment s)
{
	a->segments = rt_realloc(a->segments, (a->count + 1) * sizeof s);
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
	record_put(a, &(struct record){ .kind = RECORD_MARK, .place = mark }, NULL);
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
			if (r.kind == RECORD_MARK)
				a->cached_mark = r.place;
		}
	}
	*ret = rt_reader_of(a->cache.p, a->cache.len);
	return !key_place_precedes(a->cached_mark, segment_end(a, index));
}

/* ---- the summary ---- */

bool summary_read(struct archive *a)
{
	struct summary *s = &a->summary;
	read_file(a, SUMMARY_NAME, &a->cache);
	struct rt_reader frames = rt_reader_of(a->cache.p, a->cache.len);
	a->cache.len = 0; /* it is no segment */
	if (!frame_is_sound(frames))
		return false;
	struct rt_reader r = frame_next(&frames);
	if (rt_get_u32(&r) != s->settings)
		return false;
	s->purge_zxid = rt_get_i64(&r);
	s->missed = rt_get_i64(&r);
	s->sketch_floor = rt_get_i64(&r);
	s->sketched = get_place(&r);
	rt_buf_slice(&s->guards, rt_get_slice(&r));
	rt_buf_slice(&s->sketch, rt_get_slice(&r));
	return !r.bad;
}

void summary_write(struct archive *a)
{
	const struct summary *s = &a->summary;
	size_t bytes = 4 + 8 + 8 + 8 + PLACE_BYTES + 4 + s->guards.len + 4 + s->sketch.len;
	ASSERT(a->out.len == 0);
	struct rt_writer w = frame_begin(&a->out, bytes);
	rt_put_u32(&w, s->settings);
	rt_put_i64(&w, s->purge_zxid);
	rt_put_i64(&w, s->missed);
	rt_put_i64(&w, s->sketch_floor);
	put_place(&w, s->sketched);
	rt_put_slice(&w, rt_slice_of(s->guards.p, s->guards.len));
	rt_put_slice(&w, rt_slice_of(s->sketch.p, s->sketch.len));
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
