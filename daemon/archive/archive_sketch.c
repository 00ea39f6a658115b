#include "daemon/archive/archive_sketch.h"

#include <stdlib.h>

#include "daemon/core/state/keys/keyspace.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hash.h"

#define ENTRIES_MAX 4096u
#define KEY_BYTES_MAX 200u
#define SEEN_SLOTS (2 * (size_t)ENTRIES_MAX)

bool key_set_has(struct archive_keys set, struct rt_slice key)
{
	if (set.is_prefix && key.len > set.key.len)
		key.len = set.key.len;
	return keyspace_key_order(key, set.key) == 0;
}

/* Both are intervals, so they overlap exactly if one contains the other's first key. */
bool key_set_meets(struct archive_keys set, struct keys_span span)
{
	return key_set_has(set, span.key) || keyspace_span_has(span, set.key);
}

static bool next_entry(struct rt_reader *r, struct archive_sketch_entry *ret)
{
	return archive_sketch_entry_decode(r, ret) == 0;
}

static void put_entry(struct rt_buf *out, const struct archive_sketch_entry *e)
{
	RT_APPEND(out, archive_sketch_entry, e);
}

int64_t sketch_last_change(const struct rt_buf *sketch, struct keys_span span)
{
	int64_t last = 0;
	struct rt_reader r = rt_reader_of(sketch->p, sketch->len);
	for (struct archive_sketch_entry e; next_entry(&r, &e);)
		if (e.revision > last && key_set_meets(e.keys, span))
			last = e.revision;
	return last;
}

/* A prefix sorts before all keys that begin with it. */
static int by_key(const void *a, const void *b)
{
	const struct archive_sketch_entry *x = a, *y = b;
	int order = keyspace_key_order(x->keys.key, y->keys.key);
	return order != 0 ? order : y->keys.is_prefix - x->keys.is_prefix;
}

static uint32_t shared_bytes(struct rt_slice a, struct rt_slice b)
{
	uint32_t len = 0;
	while (len < a.len && len < b.len && a.p[len] == b.p[len])
		len++;
	return len;
}

/* Most changes are to a few busy keys, which need not be sorted over and over. A repeat that a collision hides is left
 * to `join`. Returns how many entries are left. */
static size_t drop_repeats(struct archive_sketch_entry *v, size_t count)
{
	uint32_t seen[SEEN_SLOTS] = { 0 }; /* by hash, the index of an entry that was kept */
	uint32_t kept = 0;
	for (const struct archive_sketch_entry *e = v; e < v + count; e++) {
		uint32_t *slot = &seen[rt_hash(e->keys.key.p, e->keys.key.len, 0) % SEEN_SLOTS];
		if (kept == 0 || by_key(&v[*slot], e) != 0) {
			*slot = kept++;
			v[*slot] = *e;
		} else if (e->revision > v[*slot].revision) {
			v[*slot].revision = e->revision;
		}
	}
	return kept;
}

/* Joins sorted entries that overlap, or have their first `bytes` bytes in common. Returns how many are left. */
static size_t join(struct archive_sketch_entry *v, size_t count, uint32_t bytes)
{
	struct archive_sketch_entry *last = v;
	for (const struct archive_sketch_entry *e = v + 1; e < v + count; e++) {
		if (!key_set_has(last->keys, e->keys.key)) {
			uint32_t len = shared_bytes(last->keys.key, e->keys.key);
			if (len < bytes) {
				*++last = *e;
				continue;
			}
			last->keys = (struct archive_keys){ { e->keys.key.p, len }, true };
		}
		if (e->revision > last->revision)
			last->revision = e->revision;
	}
	return (size_t)(last - v) + 1;
}

/* The longest common prefix with which `join` leaves at most ENTRIES_MAX entries. */
static uint32_t bytes_to_join(const struct archive_sketch_entry *v, size_t count)
{
	size_t neighbours[KEY_BYTES_MAX + 1] = { 0 };
	for (size_t i = 1; i < count; i++)
		neighbours[shared_bytes(v[i - 1].keys.key, v[i].keys.key)]++;
	uint32_t bytes = KEY_BYTES_MAX + 1;
	while (count > ENTRIES_MAX)
		count -= neighbours[--bytes];
	return bytes;
}

void sketch_add(struct rt_buf *sketch, struct rt_buf *entries)
{
	AUTO(rt_buf_done) struct rt_buf old = *sketch;
	struct rt_reader r = rt_reader_of(old.p, old.len);
	for (struct archive_sketch_entry e; next_entry(&r, &e);)
		rt_buf_put(entries, &e, sizeof e);
	struct archive_sketch_entry *v = (void *)entries->p;
	size_t count = entries->len / sizeof *v;
	for (size_t i = 0; i < count; i++)
		if (v[i].keys.key.len > KEY_BYTES_MAX)
			v[i].keys =
				(struct archive_keys){ { v[i].keys.key.p, KEY_BYTES_MAX }, true };
	if (count > 0) {
		count = drop_repeats(v, count);
		qsort(v, count, sizeof *v, by_key);
		count = join(v, count, UINT32_MAX);
		count = join(v, count, bytes_to_join(v, count));
	}
	ASSERT(count <= ENTRIES_MAX);
	rt_buf_init(sketch, SIZE_MAX);
	for (size_t i = 0; i < count; i++)
		put_entry(sketch, &v[i]);
	rt_buf_done(entries);
}

void sketch_merge(struct rt_buf *sketch, struct rt_slice other, int64_t last)
{
	struct rt_buf entries;
	rt_buf_init(&entries, SIZE_MAX);
	struct rt_reader r = rt_reader_of(other.p, other.len);
	for (struct archive_sketch_entry e; next_entry(&r, &e);) {
		e.revision = e.revision < last ? e.revision : last;
		rt_buf_put(&entries, &e, sizeof e);
	}
	sketch_add(sketch, &entries);
}
