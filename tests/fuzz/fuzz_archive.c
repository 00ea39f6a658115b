/* The input is a script of writes, disk faults, crashes and reads. The archive may refuse a read, but what it returns
 * is exactly the span's changes. At the end the input is also read as records, a sketch and restrictions. */
#include <errno.h>

#include "daemon/archive/archive_int.h"
#include "daemon/core/state/keys/keyspace.h"
#include "schema/runtime/rt_mem.h"
#include "tests/fuzz/fuzz.h"
#include "tests/lib/c/sim_disk.h"

#define REVISIONS 400
#define KEYS 8u

static const char names[KEYS + 1] = "abcdefgh";

struct world {
	struct sim_disk disk;
	struct store_fs fs;
	struct archive_options options;
	struct archive *archive;
	int64_t revision;
	uint8_t puts[REVISIONS + 1]; /* a bit for each key */
	int64_t whole_from;          /* since which nothing has gone wrong */
};

static int64_t spare_bytes(void *arg) { return INT32_MAX; }

static struct world *world_new(int64_t revision)
{
	struct world *w = rt_calloc(1, sizeof *w);
	sim_disk_init(&w->disk);
	w->fs = sim_disk_fs(&w->disk);
	w->options = (struct archive_options){ .fs = &w->fs,
		.dir = "/data",
		.root = "/etcd",
		.max_bytes = 8000,
		.segment_bytes = 500,
		.spare_bytes = spare_bytes };
	w->revision = revision;
	w->archive = archive_open(&w->options, revision, (struct rt_slice){ 0 });
	return w;
}

static void world_free(struct world *w)
{
	archive_close(w->archive);
	sim_disk_done(&w->disk);
	rt_free(w);
}

static void put(struct world *w, uint8_t keys)
{
	struct archive_load *load = rt_calloc(1, sizeof *load);
	load->revision = ++w->revision;
	load->syncs = keys % 2 == 0;
	w->puts[w->revision] = keys;
	rt_buf_init(&load->changes, SIZE_MAX);
	for (uint32_t i = 0; i < KEYS; i++) {
		struct keys_pair pair = { .key = rt_slice_of(names + i, 1),
			.value = rt_slice_of(names, i),
			.mod_revision = w->revision };
		if (keys >> i & 1)
			rt_buf_put(&load->changes,
				&(struct key_change){ .revision = w->revision,
					.number = i,
					.after = keyspace_block_new(&pair) },
				sizeof(struct key_change));
	}
	archive_write(w->archive, load, 0, false);
	archive_load_free(load);
}

static int64_t next_put(const struct world *w, uint32_t key, int64_t revision)
{
	while (revision <= w->revision && !(w->puts[revision] >> key & 1))
		revision++;
	return revision;
}

static void watch(struct world *w, uint32_t key, int64_t start)
{
	struct key_page q = { .span.key = rt_slice_of(names + key, 1),
		.next.revision = start,
		.last_revision = w->revision,
		.wants_new_values = true };
	int64_t due = next_put(w, key, start);
	bool is_kept = start >= w->whole_from && due > w->revision;
	while (q.status == KEY_PAGE_OK && q.next.revision <= w->revision) {
		struct key_page *page = key_page_new(&q);
		archive_read(w->archive, page);
		const struct key_change *ch;
		for (size_t i = 0; (ch = key_changes_at(&page->changes, i)) != NULL; i++) {
			ASSERT(ch->revision == due && rt_slice_eq(key_change_key(ch), q.span.key));
			ASSERT(rt_slice_eq(
				keyspace_pair(ch->after).value, rt_slice_of(names, key)));
			due = next_put(w, key, due + 1);
		}
		ASSERT(page->status != KEY_PAGE_OK || key_place_precedes(q.next, page->next));
		q.next = page->next;
		q.status = page->status;
		key_page_free(page);
	}
	ASSERT(q.status == KEY_PAGE_OK ? due > w->revision : !is_kept);
}

/* The state file may be a little older, and the rest is replayed. */
static void restart(struct world *w, uint8_t how)
{
	struct rt_rand rand;
	rt_rand_seed(&rand, how);
	archive_close(w->archive);
	if (how & 4)
		sim_disk_crash(&w->disk, &(struct sim_crash){ SIM_KEEP_RANDOM, .rand = &rand });
	int64_t revision = w->revision;
	w->revision -= revision > 4 ? how % 4 : 0;
	w->archive = archive_open(&w->options, w->revision, (struct rt_slice){ 0 });
	if (how % 8 != 0)
		w->whole_from = revision + 1;
	while (w->revision < revision)
		put(w, w->puts[w->revision + 1]);
}

/* A snapshot brings a revision that the archive never sees, and the process ends while the archive takes note. */
static void crash_in_gap(struct world *w, uint8_t ops)
{
	w->puts[++w->revision] = UINT8_MAX;
	w->whole_from = w->revision + 1;
	w->disk.fail_at = w->disk.ops + 1 + ops;
	w->disk.fail_rc = -EIO;
	w->disk.fail_all = w->disk.halts = true;
	archive_write(w->archive, &(struct archive_load){ .is_gap = true, .revision = w->revision },
		0, false);
	w->disk.fail_at = 0;
	w->disk.fail_all = w->disk.halts = false;
	restart(w, 0);
}

/* Another member gets a snapshot of an earlier revision, and borrows the sketch. */
static void lend(struct world *w, uint8_t age)
{
	struct world *other = world_new(w->revision - age % 8 % w->revision);
	struct rt_buf question = { .max = SIZE_MAX }, answer = question;
	memcpy(other->puts, w->puts, sizeof w->puts);
	archive_ask_peers(other->archive, &question);
	archive_hear_peer(w->archive, rt_slice_of(question.p, question.len), &answer);
	archive_hear_peer(other->archive, rt_slice_of(answer.p, answer.len), &question);
	other->whole_from = other->revision == w->revision && w->whole_from == 0 ? 0 : INT64_MAX;
	for (uint32_t key = 0; key < KEYS; key++)
		watch(other, key, other->revision - age / 8 % other->revision);
	rt_buf_done(&question);
	rt_buf_done(&answer);
	world_free(other);
}

static void decode(const uint8_t *data, size_t len)
{
	struct rt_reader r = rt_reader_of(data, len);
	for (struct record record; record_next(&r, &record);)
		(void)key_set_has(record.keys, rt_slice_str(names));
	r = rt_reader_of(data, len);
	for (struct key_restriction restriction; key_restriction_next(&r, &restriction);)
		ASSERT(restriction.path.len <= len);
	struct rt_buf sketch, none;
	rt_buf_init(&sketch, SIZE_MAX);
	rt_buf_init(&none, SIZE_MAX);
	rt_buf_put(&sketch, data, len);
	struct keys_span span = { .key = rt_slice_str("a") };
	int64_t last = sketch_last_change(&sketch, span);
	sketch_add(&sketch, &none);
	ASSERT(sketch_last_change(&sketch, span) >= last);
	rt_buf_done(&sketch);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	struct world *w = world_new(1);
	for (struct rt_reader r = rt_reader_of(data, len);
		rt_left(&r) > 1 && w->revision < REVISIONS;) {
		uint8_t op = rt_get_u8(&r), arg = rt_get_u8(&r);
		if (op < 4) {
			w->disk.fail_at = w->disk.ops + 1 + arg % 12;
			w->disk.fail_rc = op < 2 ? -ENOSPC : -EIO;
			put(w, UINT8_MAX);
			w->disk.fail_at = 0;
			w->whole_from = w->revision + 1;
		} else if (op < 12) {
			restart(w, arg);
		} else if (op >= 240) {
			lend(w, arg);
		} else if (op == 127) {
			crash_in_gap(w, arg % 16);
		} else if (op < 127) {
			put(w, (uint8_t)(1 | arg >> (op < 14 ? 0 : 2)));
		} else {
			watch(w, op % KEYS, w->revision - arg % 64 % w->revision);
		}
	}
	world_free(w);
	decode(data, len);
	return 0;
}
