/* Thinning: when space runs out, the busiest paths of a sealed segment lose their detail before anything is pruned.
 * The newer half of the file is spared, since the last moments are those that somebody is likeliest to undo.
 *
 * A first pass folds the segment in memory, and a second rewrites it without the changes of the folds that save much.
 * The segment keeps its range of block ids, and uses the first of them. */
#include "daemon/history/history_int.h"

struct thinning {
	struct history *history;
	struct segment *segment;
	struct fold_table folds;
	uint64_t busy_bytes; /* a fold is made if it saves so much */
	struct block_writer out;
	struct postings postings;
};

static const struct wire_history_fold *earlier_fold(const struct record *r)
{
	return r->fold.count > 0 ? &r->fold : NULL;
}

static bool is_busy(const struct thinning *t, const struct fold_slot *slot)
{
	return slot != NULL && slot->dropped_bytes >= t->busy_bytes;
}

/* Sets the highest power of two as the threshold at which the remaining folds still save nearly all that can be saved.
 * Returns what they save. */
static uint64_t choose_threshold(struct thinning *t)
{
	uint64_t by_power[64] = { 0 }, most = 0;
	for (size_t i = 0; i < t->folds.cap; i++) {
		uint64_t bytes = t->folds.slots[i].dropped_bytes;
		if (bytes > 0)
			by_power[63 - __builtin_clzll(bytes)] += bytes;
		most += bytes;
	}
	uint64_t saved = most;
	unsigned power = 0;
	while (most > 0 && saved - by_power[power] >= most - most / 16)
		saved -= by_power[power++];
	t->busy_bytes = UINT64_C(1) << power;
	return saved;
}

/* Whether thinning saves half of the segment's records. */
static bool plan(struct thinning *t)
{
	struct history *h = t->history;
	uint64_t bytes = 0;
	struct rt_reader r;
	for (int64_t block = t->segment->first_block;
		block < t->segment->used_end_block && block_read(h, block, &r); block++) {
		bytes += rt_left(&r);
		struct record record;
		for (size_t left = rt_left(&r); record_decode(&r, &record); left = rt_left(&r)) {
			const struct wire_history_change *c = &record.change;
			if (t->folds.slots == NULL)
				fold_table_init(&t->folds, h->options.query_bytes / 4,
					h->meta.hash_seed, c->zxid);
			bytes += record_value_bytes(&record);
			struct fold_slot *slot = fold_find(&t->folds, c);
			if (slot != NULL && fold_add(slot, c, earlier_fold(&record)))
				slot->dropped_bytes +=
					left - rt_left(&r) + record_value_bytes(&record);
		}
	}
	return history_is_usable(h) && choose_threshold(t) > bytes / 2;
}

static void keep(struct thinning *t, struct record *record, int64_t *inout_fold_zxid)
{
	struct wire_history_change *c = &record->change;
	const struct fold_slot *slot = fold_find(&t->folds, c);
	if (is_busy(t, slot)) {
		if (slot->fold.zxid != c->zxid || slot->fold.index != c->index) {
			values_release(t->history, record);
			return;
		}
		c->marks |= WIRE_HISTORY_MARK_FOLDED;
		record->fold = slot->fold;
	}
	block_append(&t->out, record);
	postings_add(t->history, &t->postings, record);
	if (record->fold.count > 0 && record->fold.last_zxid > *inout_fold_zxid)
		*inout_fold_zxid = record->fold.last_zxid;
}

/* A block is written only after one has been read, so none is overwritten unread. */
static void rewrite(struct thinning *t)
{
	struct history *h = t->history;
	struct segment *s = t->segment;
	int64_t next = s->first_block;
	uint64_t bytes = 0;
	struct rt_reader r;
	for (int64_t block = s->first_block; block < s->used_end_block && block_read(h, block, &r);
		block++) {
		for (struct record record; record_decode(&r, &record);)
			keep(t, &record, &s->fold_zxid);
		bool is_last = block + 1 == s->used_end_block;
		if (block_is_full(&t->out) || (is_last && t->out.records.len > 0)) {
			bytes += block_put(h, &t->out, next++);
			postings_end_block(&t->postings);
		}
	}
	h->unpacked_block = 0;
	if (!history_is_usable(h))
		return;
	ASSERT(next > s->first_block); /* F1: a fold's first change stays */
	file_delete_range(h->file, TABLE_BLOCKS, next, s->used_end_block);
	s->used_end_block = next;
	index_write_postings(h, s, &t->postings, bytes);
	overlays_drop(h);
	file_require_format(h->file, DISK_HISTORY_FOLDS_FORMAT);
}

static struct segment *next_segment(const struct history *h)
{
	const struct index *x = &h->index;
	uint64_t older_bytes = 0, all_bytes = x->open_bytes;
	for (size_t i = 0; i < x->sealed_count; i++)
		all_bytes += x->sealed[i].bytes;
	for (size_t i = 0; i < x->sealed_count; i++) {
		struct segment *s = &x->sealed[i];
		older_bytes += s->bytes;
		if (!s->is_thinned && s->first_block >= h->meta.first_block)
			return older_bytes <= all_bytes / 2 ? s : NULL;
	}
	return NULL;
}

bool thin_step(struct history *h)
{
	struct thinning t = { .history = h, .segment = next_segment(h) };
	if (t.segment == NULL)
		return false;
	rt_buf_init(&t.out.records, SIZE_MAX);
	if (plan(&t))
		rewrite(&t);
	t.segment->is_thinned = true;
	index_write_segment(h, t.segment);
	h->is_dirty = true;
	postings_done(&t.postings);
	rt_buf_done(&t.out.records);
	fold_table_done(&t.folds);
	return true;
}
