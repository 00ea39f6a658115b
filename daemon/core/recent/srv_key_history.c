/* Each keyspace has a queue of changes, in chunks, so that none ever moves.
 *
 * H1  changes [first, end) are there, ordered by revision and number
 * H2  every change with a revision above `floor` is among them; one at the floor may still be
 * H3  a later_acl lasts for as long as a change from before it is there */
#include "daemon/core/recent/srv_key_history.h"

#include "daemon/core/state/keys/keyspace.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_mem.h"

#define CHUNK_CHANGES 128u
/* Of a compaction, under one hold of the lock. The rest goes with the following batches. */
#define TRIM_CHANGES 16384u

struct later_acl {
	struct rt_list link;
	int64_t node_id;
	int64_t revision; /* of the keyspace when it was set */
	struct rt_blob *readers;
	uint64_t counted_bytes;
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
	struct key_change **chunks; /* a ring */
	uint64_t chunk_cap;         /* a power of two */
	struct rt_list acls;        /* of later_acl, by revision */
};

static struct key_change **chunk_of(const struct space_history *sp, uint64_t index)
{
	return &sp->chunks[index / CHUNK_CHANGES & (sp->chunk_cap - 1)];
}

static struct key_change *change_at(const struct space_history *sp, uint64_t index)
{
	return *chunk_of(sp, index) + index % CHUNK_CHANGES;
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

/* ---- ACLs ---- */

static uint32_t node_hash(const struct key_history *h, int64_t node_id)
{
	return (uint32_t)rt_hash_u64((uint64_t)node_id, h->hash_seed);
}

static struct later_acl *find_acl(const struct key_history *h, int64_t node_id)
{
	uint32_t hash = node_hash(h, node_id), at;
	struct later_acl *acl = rt_set_first(&h->acls, hash, &at);
	while (acl != NULL && acl->node_id != node_id)
		acl = rt_set_next(&h->acls, hash, &at);
	return acl;
}

static void note_acl(struct key_history *h, struct space_history *sp, const struct change_node *n)
{
	if (keyspace_pair(n->key->after).mod_revision <= sp->floor)
		return;
	struct later_acl *acl = find_acl(h, n->id);
	if (acl == NULL) {
		acl = rt_calloc(1, sizeof *acl);
		acl->node_id = n->id;
		rt_list_init(&acl->link);
		rt_set_add(&h->acls, node_hash(h, n->id), acl);
	}
	rt_list_remove(&acl->link);
	rt_list_append(&sp->acls, &acl->link);
	acl->revision = sp->revision;
	rt_blob_unref(acl->readers);
	acl->readers = rt_blob_ref(n->readers);
	/* The znode may have a new block, and then only the window holds the old one. */
	uint64_t bytes = 2 * sizeof *acl + rt_blob_slice(n->readers).len +
			 keyspace_block_bytes(n->key->after);
	if (bytes > acl->counted_bytes) {
		count_bytes(h, sp, (int64_t)(bytes - acl->counted_bytes));
		acl->counted_bytes = bytes;
	}
}

static void drop_acls(struct key_history *h, struct space_history *sp)
{
	rt_list_each (&sp->acls, link, next) {
		struct later_acl *acl = rt_list_entry(link, struct later_acl, link);
		if (sp->first < sp->end && acl->revision > sp->floor) /* H3 */
			return;
		rt_list_remove(link);
		rt_set_remove(&h->acls, node_hash(h, acl->node_id), acl);
		count_bytes(h, sp, -(int64_t)acl->counted_bytes);
		rt_blob_unref(acl->readers);
		rt_free(acl);
	}
}

struct rt_slice key_history_later_readers(const struct key_history *h, const struct key_change *ch)
{
	const struct later_acl *acl = h->acls.count > 0 ? find_acl(h, ch->node_id) : NULL;
	return rt_blob_slice(acl != NULL ? acl->readers : NULL);
}

/* ---- the queue ---- */

static void add_chunk(struct space_history *sp)
{
	uint64_t from = sp->first / CHUNK_CHANGES, to = sp->end / CHUNK_CHANGES;
	if (to - from == sp->chunk_cap) {
		uint64_t cap = sp->chunk_cap > 0 ? 2 * sp->chunk_cap : 4;
		struct key_change **chunks = rt_alloc(cap * sizeof(struct key_change *));
		for (uint64_t i = from; i < to; i++)
			chunks[i & (cap - 1)] = *chunk_of(sp, i * CHUNK_CHANGES);
		rt_free(sp->chunks);
		sp->chunks = chunks;
		sp->chunk_cap = cap;
	}
	*chunk_of(sp, sp->end) = rt_alloc(CHUNK_CHANGES * sizeof(struct key_change));
}

/* A block that only the window holds is the `before` of some change. A new key's counts too, so
 * that the window has no more changes than a read can walk. Neighbours mostly share their ACL. */
static uint32_t bytes_of(const struct space_history *sp, const struct change_node *n)
{
	const struct change_key *key = n->key;
	size_t bytes = sizeof(struct key_change) +
		       keyspace_block_bytes(key->before != NULL ? key->before : key->after);
	if (sp->first == sp->end || change_at(sp, sp->end - 1)->readers != n->readers)
		bytes += rt_blob_slice(n->readers).len;
	return (uint32_t)bytes;
}

static void append(struct key_history *h, struct space_history *sp, const struct change_node *n,
	uint32_t number)
{
	ASSERT(n->key->revision >= sp->revision && n->key->revision > sp->floor); /* H1 */
	/* Reads of the past tell the versions of a key apart by this alone. */
	ASSERT(n->key->after == NULL ||
		keyspace_pair(n->key->after).mod_revision == n->key->revision);
	uint32_t bytes = bytes_of(sp, n);
	if (sp->end % CHUNK_CHANGES == 0)
		add_chunk(sp);
	*change_at(sp, sp->end++) = (struct key_change){
		.revision = n->key->revision,
		.number = number,
		.counted_bytes = bytes,
		.node_id = n->id,
		.before = rt_blob_ref(n->key->before),
		.after = rt_blob_ref(n->key->after),
		.readers = rt_blob_ref(n->readers),
	};
	sp->revision = n->key->revision;
	count_bytes(h, sp, bytes);
}

static void drop_first(struct key_history *h, struct space_history *sp)
{
	struct key_change *ch = change_at(sp, sp->first);
	sp->floor = ch->revision; /* H2 */
	count_bytes(h, sp, -(int64_t)ch->counted_bytes);
	rt_blob_unref(ch->before);
	rt_blob_unref(ch->after);
	rt_blob_unref(ch->readers);
	if ((sp->first + 1) % CHUNK_CHANGES == 0)
		rt_free(*chunk_of(sp, sp->first));
	sp->first++;
	drop_acls(h, sp);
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

/* The largest keyspace pays, so that a flood in one leaves the others their past. */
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

/* ---- life ---- */

static void add_space(struct key_history *h, int64_t revision, int64_t compacted)
{
	ASSERT(h->space_count < KEYS_SPACES);
	if (h->spaces == NULL)
		h->spaces = rt_calloc(KEYS_SPACES, sizeof *h->spaces);
	struct space_history *sp = &h->spaces[h->space_count++];
	sp->floor = revision > 1 ? revision : 0; /* nothing happens at revision 1 */
	sp->revision = revision;
	sp->compacted = compacted;
	rt_list_init(&sp->acls);
}

void key_history_init(
	struct key_history *h, uint64_t max_bytes, uint64_t hash_seed, const struct state *state)
{
	*h = (struct key_history){ .max_bytes = max_bytes, .hash_seed = hash_seed };
	rt_set_init(&h->acls);
	for (const struct keyspace *ks; (ks = keyspace_at(state, h->space_count)) != NULL;) {
		struct keyspace_info info = keyspace_info(ks);
		add_space(h, info.revision, info.compacted);
	}
}

void key_history_done(struct key_history *h)
{
	for (uint32_t id = 0; id < h->space_count; id++) {
		struct space_history *sp = &h->spaces[id];
		while (sp->first < sp->end)
			drop_first(h, sp);
		drop_acls(h, sp);
		if (sp->first % CHUNK_CHANGES != 0)
			rt_free(*chunk_of(sp, sp->first));
		rt_free(sp->chunks);
	}
	ASSERT(h->bytes == 0);
	rt_free(h->spaces);
	rt_set_done(&h->acls);
	*h = (struct key_history){ .max_bytes = h->max_bytes, .hash_seed = h->hash_seed };
}

static void space_changed(struct key_history *h, const struct change_keyspace *ch)
{
	if (ch->is_new) {
		ASSERT(ch->id == h->space_count);
		add_space(h, 1, 0);
	}
	space_of(h, ch->id)->compacted = ch->compacted;
}

void key_history_add(
	struct key_history *h, const struct feed_batch *batch, const struct state *state)
{
	if (batch->change_count > 0 && batch->changes[0].kind == CHANGE_REPLACED) {
		key_history_done(h);
		key_history_init(h, h->max_bytes, h->hash_seed, state);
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
		changes_znodes |=
			!ch->node.is_summarised; /* a PRUNE follows a large revision at once */
		if (ch->node.key == NULL)
			continue;
		struct space_history *sp = space_of(h, ch->node.keyspace - 1U);
		if (ch->kind == CHANGE_ACL)
			note_acl(h, sp, &ch->node);
		else
			append(h, sp, &ch->node, i);
	}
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

static bool is_before(const struct key_change *ch, struct key_place place)
{
	return ch->revision != place.revision ? ch->revision < place.revision
					      : ch->number < place.number;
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

const struct key_change *key_history_at(const struct key_history *h, uint32_t id, uint64_t index)
{
	const struct space_history *sp = space_of(h, id);
	ASSERT(index >= sp->first);
	return index < sp->end ? change_at(sp, index) : NULL;
}
