/* Each keyspace has a queue of changes, in chunks, so that none ever moves. A full chunk also lists its changes by
 * key, so that a reader of a few keys can rule it out with a binary search.
 *
 * H1  changes [first, end) are there, ordered by revision and number
 * H2  every change with a revision above `floor` is among them; one at the floor may still be */
#include "daemon/core/recent/srv_key_history.h"

#include <stdlib.h>

#include "daemon/core/state/keys/keyspace.h"
#include "schema/runtime/rt_mem.h"

#define CHUNK_CHANGES 1024u
/* How many changes a compaction drops under one hold of the lock. The rest go with the following batches. */
#define TRIM_CHANGES 16384u

struct chunk {
	struct key_change changes[CHUNK_CHANGES];
	uint16_t by_key[CHUNK_CHANGES];
};

struct space_history {
	int64_t floor;
	int64_t revision;
	int64_t compacted;
	/* A compaction only trims up to `settled`, which every shard has been fed. Otherwise it could
	 * take changes from watchers that have not had their first chance to see them. */
	int64_t settled, settling;
	uint64_t first, end;
	uint64_t batch_first; /* the first change of the batch that is being added */
	uint64_t bytes;
	struct chunk **chunks; /* a ring */
	uint64_t chunk_cap;    /* a power of two */
	struct key_restrictions restrictions;
};

static struct chunk **chunk_of(const struct space_history *sp, uint64_t index)
{
	return &sp->chunks[index / CHUNK_CHANGES & (sp->chunk_cap - 1)];
}

static struct key_change *change_at(const struct space_history *sp, uint64_t index)
{
	return &(*chunk_of(sp, index))->changes[index % CHUNK_CHANGES];
}

static struct space_history *space_of(const struct key_history *h, uint32_t id)
{
	ASSERT(id < h->space_count);
	return &h->spaces[id];
}

static void count_bytes(struct key_history *h, struct space_history *sp, int64_t bytes)
{
	sp->bytes += (uint64_t)bytes;
	h->bytes += (uint64_t)bytes;
}

/* ---- changes ---- */

struct key_change key_change_of(const struct change_node *n, uint32_t number)
{
	return (struct key_change){ .revision = n->key->revision,
		.number = number,
		.before = rt_blob_ref(n->key->before),
		.after = rt_blob_ref(n->key->after),
		.readers = rt_blob_ref(n->readers) };
}

void key_change_release(const struct key_change *ch)
{
	rt_blob_unref(ch->before);
	rt_blob_unref(ch->after);
	rt_blob_unref(ch->readers);
}

struct rt_slice key_change_key(const struct key_change *ch)
{
	return keyspace_key(ch->after != NULL ? ch->after : ch->before);
}

/* A block that has left the tree is the `before` of some change. A new key's counts too, so that the
 * key history has no more changes than a read can walk. */
size_t key_change_bytes(const struct key_change *ch)
{
	return sizeof *ch + keyspace_block_bytes(ch->before != NULL ? ch->before : ch->after);
}

/* ---- the queue ---- */

static void add_chunk(struct space_history *sp)
{
	uint64_t from = sp->first / CHUNK_CHANGES, to = sp->end / CHUNK_CHANGES;
	if (to - from == sp->chunk_cap) {
		uint64_t cap = sp->chunk_cap > 0 ? 2 * sp->chunk_cap : 4;
		struct chunk **chunks = rt_alloc(cap * sizeof(struct chunk *));
		for (uint64_t i = from; i < to; i++)
			chunks[i & (cap - 1)] = *chunk_of(sp, i * CHUNK_CHANGES);
		rt_free(sp->chunks);
		sp->chunks = chunks;
		sp->chunk_cap = cap;
	}
	*chunk_of(sp, sp->end) = rt_alloc(sizeof(struct chunk));
}

struct sort_entry {
	struct rt_slice key;
	uint16_t slot;
};

static int by_key(const void *a, const void *b)
{
	const struct sort_entry *x = a, *y = b;
	return keyspace_key_order(x->key, y->key);
}

static void sort_chunk(struct chunk *chunk)
{
	struct sort_entry entries[CHUNK_CHANGES];
	for (uint32_t i = 0; i < CHUNK_CHANGES; i++)
		entries[i] = (struct sort_entry){ key_change_key(&chunk->changes[i]), (uint16_t)i };
	qsort(entries, CHUNK_CHANGES, sizeof *entries, by_key);
	for (uint32_t i = 0; i < CHUNK_CHANGES; i++)
		chunk->by_key[i] = entries[i].slot;
}

static void append(struct key_history *h, struct space_history *sp, const struct change_node *n,
	uint32_t number)
{
	ASSERT(n->key->revision >= sp->revision && n->key->revision > sp->floor); /* H1 */
	/* Reads of the past tell the versions of a key apart by this alone. */
	ASSERT(n->key->after == NULL ||
		keyspace_pair(n->key->after).mod_revision == n->key->revision);
	struct key_change ch = key_change_of(n, number);
	ch.counted_bytes = key_change_bytes(&ch);
	/* Neighbours mostly share their ACL. */
	if (sp->first == sp->end || change_at(sp, sp->end - 1)->readers != n->readers)
		ch.counted_bytes += rt_blob_slice(n->readers).len;
	if (sp->end % CHUNK_CHANGES == 0)
		add_chunk(sp);
	*change_at(sp, sp->end++) = ch;
	if (sp->end % CHUNK_CHANGES == 0 && sp->end - sp->first >= CHUNK_CHANGES)
		sort_chunk(*chunk_of(sp, sp->end - 1));
	sp->revision = ch.revision;
	count_bytes(h, sp, (int64_t)ch.counted_bytes);
}

/* A key gets a new block with its ACL, and then only the key history may hold the one of its last put. */
static void count_new_block(
	struct key_history *h, struct space_history *sp, const struct rt_blob *block)
{
	if (sp->first == sp->end || keyspace_pair(block).mod_revision <= sp->floor)
		return;
	change_at(sp, sp->end - 1)->counted_bytes += keyspace_block_bytes(block);
	count_bytes(h, sp, (int64_t)keyspace_block_bytes(block));
}

static void drop_first(struct key_history *h, struct space_history *sp)
{
	struct key_change *ch = change_at(sp, sp->first);
	sp->floor = ch->revision; /* H2 */
	count_bytes(h, sp, -(int64_t)ch->counted_bytes);
	key_change_release(ch);
	if ((sp->first + 1) % CHUNK_CHANGES == 0)
		rt_free(*chunk_of(sp, sp->first));
	sp->first++;
}

static void trim_compacted(struct key_history *h, struct space_history *sp)
{
	if (h->batches % LIMIT_FEED_BATCHES == 0) {
		sp->settled = sp->settling;
		sp->settling = sp->revision;
	}
	for (uint32_t i = 0; i < TRIM_CHANGES && sp->first < sp->end; i++) {
		int64_t revision = change_at(sp, sp->first)->revision;
		if (revision >= sp->compacted || revision > sp->settled)
			return;
		drop_first(h, sp);
	}
}

/* Trims the largest keyspace, so that a flood of writes in one does not evict the changes of the others. */
static void trim_to_size(struct key_history *h)
{
	while (h->bytes > h->max_bytes) {
		struct space_history *largest = NULL;
		for (struct space_history *sp = h->spaces; sp < h->spaces + h->space_count; sp++)
			if (largest == NULL || sp->bytes > largest->bytes)
				largest = sp;
		if (largest == NULL || largest->first == largest->batch_first)
			return;
		drop_first(h, largest);
	}
}

/* ---- life cycle ---- */

static void add_space(struct key_history *h, int64_t revision, int64_t compacted)
{
	ASSERT(h->space_count < KEYS_SPACES);
	if (h->spaces == NULL)
		h->spaces = rt_calloc(KEYS_SPACES, sizeof *h->spaces);
	struct space_history *sp = &h->spaces[h->space_count++];
	sp->floor = revision > 1 ? revision : 0; /* nothing happens at revision 1 */
	sp->revision = revision;
	sp->compacted = compacted;
	sp->restrictions.revision = revision;
	rt_buf_init(&sp->restrictions.list, SIZE_MAX);
}

/* The feed is not followed until there is a keyspace. */
static void learn_policy(struct key_history *h, const struct state *state)
{
	if (h->policy != NULL || h->space_count == 0)
		return;
	h->policy =
		rt_blob_new(state_policy(state) != NULL
				    ? state_node_data(state_find(state, rt_slice_str(POLICY_PATH)))
				    : rt_slice_str(""));
}

void key_history_init(struct key_history *h, uint64_t max_bytes, const struct state *state)
{
	*h = (struct key_history){ .max_bytes = max_bytes };
	for (const struct keyspace *ks; (ks = keyspace_at(state, h->space_count)) != NULL;) {
		struct keyspace_info info = keyspace_info(ks);
		add_space(h, info.revision, info.compacted);
	}
	learn_policy(h, state);
}

void key_history_clear(struct key_history *h)
{
	for (uint32_t id = 0; id < h->space_count; id++)
		while (h->spaces[id].first < h->spaces[id].end)
			drop_first(h, &h->spaces[id]);
}

void key_history_done(struct key_history *h)
{
	key_history_clear(h);
	for (uint32_t id = 0; id < h->space_count; id++) {
		struct space_history *sp = &h->spaces[id];
		rt_buf_done(&sp->restrictions.list);
		if (sp->first % CHUNK_CHANGES != 0)
			rt_free(*chunk_of(sp, sp->first));
		rt_free(sp->chunks);
	}
	ASSERT(h->bytes == 0);
	rt_free(h->spaces);
	rt_blob_unref(h->policy);
	*h = (struct key_history){ .max_bytes = h->max_bytes };
}

static void space_changed(struct key_history *h, const struct change_keyspace *ch)
{
	if (ch->is_new) {
		ASSERT(ch->id == h->space_count);
		add_space(h, 1, 0);
	}
	space_of(h, ch->id)->compacted = ch->compacted;
}

static void note_restrictions(
	struct key_history *h, uint32_t id, const struct change *ch, const struct state *state)
{
	struct space_history *sp = space_of(h, id);
	key_restrictions_note(
		&sp->restrictions, ch, keyspace_info(keyspace_at(state, id)).root, sp->revision);
}

static void policy_changed(struct key_history *h, const struct change *ch)
{
	for (uint32_t id = 0; id < h->space_count; id++)
		key_restrictions_note_roles(&h->spaces[id].restrictions, rt_blob_slice(h->policy),
			h->spaces[id].revision);
	rt_blob_unref(h->policy);
	h->policy = ch->kind != CHANGE_DELETED ? rt_blob_ref(ch->node.data)
					       : rt_blob_new(rt_slice_str(""));
}

static void node_changed(
	struct key_history *h, const struct change *ch, uint32_t number, const struct state *state)
{
	const struct change_node *n = &ch->node;
	if (n->key != NULL && ch->kind == CHANGE_ACL)
		count_new_block(h, space_of(h, n->keyspace - 1U), n->key->after);
	else if (n->key != NULL)
		append(h, space_of(h, n->keyspace - 1U), n, number);
	/* A new keyspace's root comes before its CHANGE_KEYSPACE. */
	if (n->keyspace != 0 && n->keyspace <= h->space_count &&
		(n->readers != NULL || ch->kind == CHANGE_ACL || key_restrictions_encrypts(ch)))
		note_restrictions(h, n->keyspace - 1U, ch, state);
	else if (state_change_is_policy(ch))
		policy_changed(h, ch);
	else if (rt_slice_is(n->path, PURGES_PATH) && state_purges(state).p != NULL)
		for (uint32_t id = 0; id < h->space_count; id++)
			note_restrictions(h, id, ch, state);
}

void key_history_add(
	struct key_history *h, const struct feed_batch *batch, const struct state *state)
{
	if (batch->change_count > 0 && batch->changes[0].kind == CHANGE_REPLACED) {
		key_history_done(h);
		key_history_init(h, h->max_bytes, state);
		return;
	}
	if (keyspace_at(state, 0) == NULL)
		return;
	for (uint32_t id = 0; id < h->space_count; id++)
		h->spaces[id].batch_first = h->spaces[id].end;
	bool changes_znodes = false;
	for (uint32_t i = 0; i < batch->change_count; i++) {
		const struct change *ch = &batch->changes[i];
		if (ch->kind == CHANGE_KEYSPACE)
			space_changed(h, &ch->keyspace);
		if (!change_is_node(ch) || ch->kind == CHANGE_STAT)
			continue;
		/* A PRUNE follows a large revision at once. */
		changes_znodes |= !ch->node.is_summarised;
		node_changed(h, ch, i, state);
	}
	learn_policy(h, state);
	h->batches++;
	for (uint32_t id = 0; id < h->space_count; id++)
		trim_compacted(h, &h->spaces[id]);
	if (changes_znodes)
		trim_to_size(h);
}

/* ---- reading ---- */

int64_t key_history_floor(const struct key_history *h, uint32_t id)
{
	return space_of(h, id)->floor;
}

const struct key_restrictions *key_history_restrictions(const struct key_history *h, uint32_t id)
{
	return &space_of(h, id)->restrictions;
}

/* The list may have restrictions of later revisions. They are valid too, and the replay merely adds them again. */
void key_history_restore_restrictions(struct key_history *h, uint32_t id, struct rt_slice list)
{
	rt_buf_slice(&space_of(h, id)->restrictions.list, list);
}

static bool is_before(const struct key_change *ch, struct key_place place)
{
	return key_place_precedes((struct key_place){ ch->revision, ch->number }, place);
}

uint64_t key_history_seek(const struct key_history *h, uint32_t id, struct key_place place)
{
	const struct space_history *sp = space_of(h, id);
	ASSERT(place.revision > sp->floor);
	/* Most readers are near the end, so the search widens from there. */
	uint64_t low = sp->first, high = sp->end;
	for (uint64_t step = 1; high - low > step; step *= 2) {
		if (is_before(change_at(sp, high - step), place))
			low = high - step;
		else
			high -= step;
	}
	while (low < high) {
		uint64_t middle = low + (high - low) / 2;
		if (is_before(change_at(sp, middle), place))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

uint64_t key_history_skip(const struct key_history *h, uint32_t id, uint64_t index,
	struct keys_span span, int64_t *steps)
{
	const struct space_history *sp = space_of(h, id);
	ASSERT(index >= sp->first);
	if (index % CHUNK_CHANGES != 0 || index + CHUNK_CHANGES > sp->end)
		return index;
	/* A span is an interval, so if it has any key of the chunk, it has the first that is not below its start. */
	const struct chunk *chunk = *chunk_of(sp, index);
	bool is_inside = false;
	for (uint32_t low = 0, high = CHUNK_CHANGES; low < high && !is_inside; --*steps) {
		uint32_t middle = (low + high) / 2;
		struct rt_slice key = key_change_key(&chunk->changes[chunk->by_key[middle]]);
		is_inside = keyspace_span_has(span, key);
		if (keyspace_key_order(key, span.key) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return is_inside ? index : index + CHUNK_CHANGES - 1;
}

const struct key_change *key_history_at(const struct key_history *h, uint32_t id, uint64_t index)
{
	const struct space_history *sp = space_of(h, id);
	ASSERT(index >= sp->first);
	return index < sp->end ? change_at(sp, index) : NULL;
}
