/* What is known of the log: entries in memory, the terms of all that the disk has, and how far it is written.
 *
 * L1  runs[0].first <= first - 1 <= last; what is between first and last is in memory
 * L2  durable <= persisting <= last; what is not durable is in memory
 * L3  terms never fall from one entry to the next
 * L4  write_last[w], for a write on its way, is not above what was taken back since it was issued: an entry of
 *     the same index and term that came back later belongs to a later write */
#include "daemon/core/raft/raft_int.h"

#include "schema/runtime/rt_mem.h"

void raft_chunk_unref(struct raft_chunk *chunk)
{
	ASSERT(chunk->refs > 0);
	if (--chunk->refs == 0)
		chunk->release(chunk);
}

void log_init(struct raft_log *l, uint64_t log_index, uint64_t log_term)
{
	*l = (struct raft_log){ .ring_mask = 1023, .write_mask = 63, .run_cap = 8 };
	l->ring = rt_calloc(l->ring_mask + 1, sizeof *l->ring);
	l->write_last = rt_calloc(l->write_mask + 1, sizeof *l->write_last);
	l->runs = rt_calloc(l->run_cap, sizeof *l->runs);
	log_reset(l, log_index, log_term);
}

static void drop(struct raft_log *l, struct raft_chunk *chunk)
{
	RT_MAKE_ROOM(l->drops, l->drop_count, l->drop_cap, 64);
	l->drops[l->drop_count++] = (struct raft_drop){ chunk, l->issued };
}

/* The reads that were attached to a write stay in its chunk, and can be far longer than the write. */
static uint64_t cached_bytes(const struct raft_log *l, const struct raft_entry *e)
{
	return (uint64_t)e->payload.len + e->origin.reads_bytes + l->overhead_bytes;
}

/* Entries from that index on leave the memory; the log thread may have been told to write some of them. */
static void drop_from(struct raft_log *l, uint64_t from)
{
	for (uint64_t i = from > l->first ? from : l->first; i <= l->last; i++) {
		struct raft_entry *e = &l->ring[i & l->ring_mask];
		if (i <= l->applied)
			l->applied_bytes -= cached_bytes(l, e);
		else
			l->bytes -= e->payload.len;
		if (i > l->durable && i <= l->persisting)
			drop(l, e->chunk);
		else
			raft_chunk_unref(e->chunk);
		e->chunk = NULL;
	}
}

void log_done(struct raft_log *l)
{
	drop_from(l, l->first);
	for (uint32_t i = 0; i < l->drop_count; i++)
		raft_chunk_unref(l->drops[i].chunk);
	rt_free(l->drops);
	rt_free(l->ring);
	rt_free(l->write_last);
	rt_free(l->runs);
}

static uint32_t run_at(const struct raft_log *l, uint64_t index)
{
	uint32_t i = l->run_count - 1;
	while (l->runs[i].first > index)
		i--;
	return i;
}

uint64_t log_term(const struct raft_log *l, uint64_t index)
{
	if (index < l->runs[0].first || index > l->last)
		return NO_TERM;
	return l->runs[run_at(l, index)].term;
}

uint64_t log_last_not_newer(const struct raft_log *l, uint64_t index, uint64_t term)
{
	if (index > l->last)
		index = l->last;
	for (uint32_t i = l->run_count; i > 0 && index >= l->runs[0].first; i--)
		if (l->runs[i - 1].first <= index && l->runs[i - 1].term > term)
			index = l->runs[i - 1].first - 1; /* L3: all of the run is newer */
	return index;
}

static void note_term(struct raft_log *l, uint64_t index, uint64_t term)
{
	ASSERT(term >= l->runs[l->run_count - 1].term); /* L3 */
	if (term == l->runs[l->run_count - 1].term)
		return;
	if (l->run_count == l->run_cap) {
		l->run_cap *= 2;
		l->runs = rt_realloc(l->runs, l->run_cap * sizeof *l->runs);
	}
	l->runs[l->run_count++] = (struct raft_run){ index, term };
}

static void ring_grow(struct raft_log *l)
{
	uint64_t mask = l->ring_mask * 2 + 1;
	struct raft_entry *ring = rt_calloc(mask + 1, sizeof *ring);
	for (uint64_t i = l->first; i <= l->last; i++)
		ring[i & mask] = l->ring[i & l->ring_mask];
	rt_free(l->ring);
	l->ring = ring;
	l->ring_mask = mask;
}

void log_append(struct raft_log *l, uint64_t term, struct rt_slice payload,
	struct raft_chunk *chunk, struct feed_origin origin)
{
	if (l->last + 1 - l->first > l->ring_mask)
		ring_grow(l);
	note_term(l, l->last + 1, term);
	chunk->refs++;
	l->last++;
	l->bytes += payload.len;
	l->appended_bytes += payload.len;
	l->ring[l->last & l->ring_mask] = (struct raft_entry){
		.term = term, .index = l->last, .payload = payload, .chunk = chunk, .origin = origin
	};
}

void log_note(struct raft_log *l, uint64_t index, uint64_t term)
{
	ASSERT(index == l->last + 1);
	ASSERT(l->first == index); /* nothing is in memory before an entry that is not */
	note_term(l, index, term);
	l->last = l->persisting = l->durable = index;
	l->first = index + 1;
}

void log_truncate(struct raft_log *l, uint64_t from)
{
	ASSERT(from >= l->first); /* what is not in memory any more is committed */
	ASSERT(from <= l->last);
	drop_from(l, from);
	while (l->runs[l->run_count - 1].first >= from)
		l->run_count--;
	l->last = from - 1;
	l->persisting = l->persisting < l->last ? l->persisting : l->last;
	l->durable = l->durable < l->last ? l->durable : l->last;
	for (uint64_t w = l->synced + 1; w <= l->issued; w++) { /* L4 */
		uint64_t *last = &l->write_last[w & l->write_mask];
		*last = *last < l->last ? *last : l->last;
	}
}

void log_reset(struct raft_log *l, uint64_t index, uint64_t term)
{
	if (l->run_count > 0)
		drop_from(l, l->first);
	l->first = index + 1;
	l->last = l->persisting = l->durable = l->applied = index;
	l->runs[0] = (struct raft_run){ index, term };
	l->run_count = 1;
	for (uint64_t w = l->synced + 1; w <= l->issued; w++)
		l->write_last[w & l->write_mask] = 0;
}

void log_apply_next(struct raft_log *l)
{
	const struct raft_entry *e = log_at(l, ++l->applied);
	l->bytes -= e->payload.len;
	l->applied_bytes += cached_bytes(l, e);
}

void log_release_first(struct raft_log *l)
{
	struct raft_entry *e = &l->ring[l->first & l->ring_mask];
	ASSERT(l->first <= l->applied);
	ASSERT(l->first <= l->durable); /* L2 */
	l->applied_bytes -= cached_bytes(l, e);
	raft_chunk_unref(e->chunk);
	e->chunk = NULL;
	l->first++;
}

uint64_t log_issue(struct raft_log *l)
{
	if (l->issued + 1 - l->synced > l->write_mask) {
		uint64_t mask = l->write_mask * 2 + 1;
		uint64_t *last = rt_calloc(mask + 1, sizeof *last);
		for (uint64_t w = l->synced + 1; w <= l->issued; w++)
			last[w & mask] = l->write_last[w & l->write_mask];
		rt_free(l->write_last);
		l->write_last = last;
		l->write_mask = mask;
	}
	l->persisting = l->last;
	l->issued++;
	l->write_last[l->issued & l->write_mask] = l->last;
	return l->issued;
}

void log_synced(struct raft_log *l, uint64_t write)
{
	ASSERT(write >= l->synced);
	ASSERT(write <= l->issued);
	if (write == l->synced)
		return;
	uint64_t last = l->write_last[write & l->write_mask];
	l->synced = write;
	if (last > l->durable)
		l->durable = last;
	uint32_t kept = 0;
	for (uint32_t i = 0; i < l->drop_count; i++) {
		if (l->drops[i].write <= write)
			raft_chunk_unref(l->drops[i].chunk);
		else
			l->drops[kept++] = l->drops[i];
	}
	l->drop_count = kept;
}

void log_forget(struct raft_log *l, uint64_t index)
{
	if (index <= l->runs[0].first)
		return;
	ASSERT(index <= l->durable);
	uint32_t at = run_at(l, index);
	l->runs[at].first = index;
	memmove(l->runs, l->runs + at, (l->run_count - at) * sizeof *l->runs);
	l->run_count -= at;
}
