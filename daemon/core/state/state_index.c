/* Ordered indexes of a znode's children.
 *
 * An index is a cache: nothing replicated depends on it, and it is neither stored nor sent. It exists only for a znode
 * that a client has listed in order, so other znodes pay one pointer test per create and delete.
 *
 * Readers build it, a slice for each hold of the read lock. Several may hold that lock at once, so they add an index
 * with a compare-and-swap, and take turns at building it with a try-lock. Apply excludes all readers, and keeps every
 * index current, complete or not. Only apply frees one: when few children are left, or when it has gone unread for so
 * many changes that a rebuild costs no more than they did. So one listing does not slow writers for good, and readers
 * cannot force rebuilds. Where nothing changes, state_age_indexes does the same by the time.
 *
 * It is a sorted array of sorted chunks of handles. A lookup is two binary searches. A change moves part of a chunk,
 * and once in dozens of changes part of the array, which has about a hundredth as many elements as there are children.
 *
 * X1  the handles ascend strictly by key, and each is a live child that has one of the index's marks
 * X2  every such child is in the index, or in the sibling list at or after `pending`
 * X3  no chunk is empty, and two neighbours together are more than half full
 * X4  readers look at the chunks only when `pending` is 0, or while they own `building`
 * X5  an index that a znode has is also in the list of all indexes, which readers only add to
 *
 * A znode with more than 16 children gets an index, unless it has at most 256 and one page holds them all. It has one
 * for each order in use, and for up to four lists of marks. Each takes at least 600 bytes. It is dropped when 8
 * children are left, or when it is unread for as many creates and deletes as there were children, plus 1024. Once all
 * indexes exceed 1 MiB plus 16 bytes per znode, none is built for marks, or for znodes with up to 256 children. */
#include <stdlib.h>

#include "daemon/base/limits.h"
#include "daemon/core/state/state_int.h"
#include "schema/runtime/rt_mem.h"

#define CHUNK_HANDLES 126u /* 512 bytes with the allocator's header */
#define DROP_AT_CHILDREN (STATE_SCAN_CHILDREN / 2)

struct chunk {
	uint32_t *handles; /* space for CHUNK_HANDLES */
	uint32_t count;
};

struct child_index {
	struct child_index *next; /* of the same znode */
	struct kids *owner;
	/* X5: the next in that list, and the pointer to this one. */
	struct child_index *older, **place;
	struct chunk *chunks;
	uint32_t chunk_count;
	uint32_t chunk_cap;
	uint32_t count;   /* of handles */
	uint32_t pending; /* the next child to be added by the build; 0 once complete */
	uint32_t credit;  /* changes until it is dropped; each reader renews it */
	uint32_t age;     /* calls of state_age_indexes since it was last read */
	bool building;
	bool by_sequence;
	struct rt_vec marks;
	uint8_t mark_bytes[];
};

/* chunk == chunk_count is the end. */
struct position {
	uint32_t chunk;
	uint32_t slot;
};

static struct rt_slice name_of(const struct state *s, uint32_t handle)
{
	return znode_name(tree_at(s, handle));
}

/* --- memory */

static size_t memory_of(const struct child_index *x)
{
	return sizeof *x + x->marks.bytes + x->chunk_cap * sizeof *x->chunks +
	       x->chunk_count * sizeof(uint32_t[CHUNK_HANDLES]);
}

static void account(const struct state *s, size_t before, size_t after)
{
	__atomic_fetch_add(&s->indexes->bytes, (uint64_t)after - before, __ATOMIC_RELAXED);
}

static struct child_index *index_new(
	const struct state *s, struct kids *k, bool by_sequence, struct rt_vec marks)
{
	struct child_index *x = rt_calloc(1, sizeof *x + marks.bytes);
	x->owner = k;
	x->pending = k->first;
	x->credit = LIMIT_INDEX_BUILD_CHANGES;
	x->by_sequence = by_sequence;
	x->marks = (struct rt_vec){ x->mark_bytes, marks.bytes, marks.count };
	if (marks.bytes > 0)
		memcpy(x->mark_bytes, marks.p, marks.bytes);
	account(s, 0, memory_of(x));
	return x;
}

static void index_free(const struct state *s, struct child_index *x)
{
	ASSERT(!x->building); /* X4 */
	account(s, memory_of(x), 0);
	for (uint32_t i = 0; i < x->chunk_count; i++)
		rt_free(x->chunks[i].handles);
	rt_free(x->chunks);
	rt_free(x);
}

/* X5. Only the reader that displaces the newest index writes to its `place`, so readers do not race for that. */
static void index_register(const struct state *s, struct child_index *x)
{
	struct child_index **newest = &s->indexes->newest;
	x->place = newest;
	while (!__atomic_compare_exchange_n(
		newest, &x->older, x, false, __ATOMIC_ACQ_REL, __ATOMIC_ACQUIRE))
		continue;
	if (x->older != NULL)
		x->older->place = &x->older;
}

static void index_drop(struct state *s, struct child_index *x)
{
	struct child_index **link = &x->owner->indexes;
	while (*link != x)
		link = &(*link)->next;
	*link = x->next;
	ASSERT(*x->place == x); /* X5 */
	*x->place = x->older;
	if (x->older != NULL)
		x->older->place = x->place;
	index_free(s, x);
}

void indexes_drop(struct state *s, struct kids *k)
{
	for (struct child_index *x = k->indexes, *next; x != NULL; x = next) {
		next = x->next;
		index_drop(s, x);
	}
}

void state_age_indexes(struct state *s)
{
	for (struct child_index *x = s->indexes->newest, *older; x != NULL; x = older) {
		older = x->older;
		/* The first call may come just after the read. */
		if (x->age++ > x->owner->count / LIMIT_INDEX_PERIOD_CHILDREN)
			index_drop(s, x);
	}
}

/* --- chunks */

static void resize_array(struct child_index *x, uint32_t cap)
{
	x->chunk_cap = cap;
	x->chunks = rt_realloc(x->chunks, cap * sizeof *x->chunks);
}

static struct chunk *chunk_insert(const struct state *s, struct child_index *x, uint32_t at)
{
	ASSERT(at <= x->chunk_count);
	size_t before = memory_of(x);
	if (x->chunk_count == x->chunk_cap)
		resize_array(x, x->chunk_cap * 2 + 2);
	memmove(&x->chunks[at + 1], &x->chunks[at], (x->chunk_count++ - at) * sizeof *x->chunks);
	x->chunks[at] = (struct chunk){ rt_alloc(sizeof(uint32_t[CHUNK_HANDLES])), 0 };
	account(s, before, memory_of(x));
	return &x->chunks[at];
}

static void chunk_remove(const struct state *s, struct child_index *x, uint32_t at)
{
	ASSERT(at < x->chunk_count && x->chunks[at].count == 0);
	size_t before = memory_of(x);
	rt_free(x->chunks[at].handles);
	memmove(&x->chunks[at], &x->chunks[at + 1], (--x->chunk_count - at) * sizeof *x->chunks);
	if (x->chunk_count < x->chunk_cap / 4)
		resize_array(x, x->chunk_cap / 2);
	account(s, before, memory_of(x));
}

/* Appends the handles from a slot on to another chunk. */
static void chunk_move_tail(struct chunk *to, struct chunk *from, uint32_t slot)
{
	ASSERT(slot <= from->count && to->count + from->count - slot <= CHUNK_HANDLES);
	memcpy(&to->handles[to->count], &from->handles[slot],
		(from->count - slot) * sizeof *to->handles);
	to->count += from->count - slot;
	from->count = slot;
}

/* Merges a chunk with its successor if X3 requires it. */
static bool chunk_merge(const struct state *s, struct child_index *x, uint32_t at)
{
	if (at + 1 >= x->chunk_count ||
		x->chunks[at].count + x->chunks[at + 1].count > CHUNK_HANDLES / 2)
		return false;
	chunk_move_tail(&x->chunks[at], &x->chunks[at + 1], 0);
	chunk_remove(s, x, at + 1);
	return true;
}

/* Returns the same position in a chunk that has a free slot. Names mostly arrive in order, so the two ends get a new
 * chunk instead of a split, and chunks stay full. */
static struct position make_room(const struct state *s, struct child_index *x, struct position at)
{
	if (at.chunk == x->chunk_count && at.chunk > 0)
		at = (struct position){ at.chunk - 1, x->chunks[at.chunk - 1].count };
	if (x->chunk_count > 0 && x->chunks[at.chunk].count < CHUNK_HANDLES)
		return at;
	if (at.slot == CHUNK_HANDLES || (at.chunk == 0 && at.slot == 0)) {
		at = (struct position){ at.slot == 0 ? 0 : x->chunk_count, 0 };
		chunk_insert(s, x, at.chunk);
		return at;
	}
	const uint32_t half = CHUNK_HANDLES / 2;
	struct chunk *upper = chunk_insert(s, x, at.chunk + 1);
	chunk_move_tail(upper, &x->chunks[at.chunk], half);
	return at.slot <= half ? at : (struct position){ at.chunk + 1, at.slot - half };
}

/* --- search and change */

typedef bool is_left_fn(const void *arg, struct rt_slice name);

/* The first position whose name is not to the left. */
static struct position partition(
	const struct state *s, const struct child_index *x, is_left_fn *is_left, const void *arg)
{
	struct position at = { 0, 0 };
	for (uint32_t end = x->chunk_count; at.chunk < end;) {
		uint32_t middle = at.chunk + (end - at.chunk) / 2;
		const struct chunk *c = &x->chunks[middle];
		if (is_left(arg, name_of(s, c->handles[c->count - 1])))
			at.chunk = middle + 1;
		else
			end = middle;
	}
	if (at.chunk == x->chunk_count)
		return at;
	const struct chunk *c = &x->chunks[at.chunk];
	for (uint32_t end = c->count - 1; at.slot < end;) {
		uint32_t middle = at.slot + (end - at.slot) / 2;
		if (is_left(arg, name_of(s, c->handles[middle])))
			at.slot = middle + 1;
		else
			end = middle;
	}
	return at;
}

struct probe {
	struct rt_name_key key;
	bool by_sequence;
};

static struct probe probe_of(const struct state *s, uint32_t handle, bool by_sequence)
{
	return (struct probe){ rt_name_key_of(name_of(s, handle), by_sequence), by_sequence };
}

static bool is_below_probe(const void *arg, struct rt_slice name)
{
	const struct probe *probe = arg;
	struct rt_name_key key = rt_name_key_of(name, probe->by_sequence);
	return rt_name_key_compare(&key, &probe->key) < 0;
}

/* Whether the index has the child; *ret_at is its position in either case. */
static bool index_find(const struct state *s, const struct child_index *x, uint32_t handle,
	struct position *ret_at)
{
	struct probe probe = probe_of(s, handle, x->by_sequence);
	struct position at = *ret_at = partition(s, x, is_below_probe, &probe);
	return at.chunk < x->chunk_count && x->chunks[at.chunk].handles[at.slot] == handle;
}

/* The child may be there already: a rollback adds it, and the build may still reach it. */
static void index_add(const struct state *s, struct child_index *x, uint32_t handle)
{
	struct position at;
	if (!rt_name_has_mark(name_of(s, handle), x->marks) || index_find(s, x, handle, &at))
		return;
	at = make_room(s, x, at);
	struct chunk *c = &x->chunks[at.chunk];
	ASSERT(at.slot <= c->count && c->count < CHUNK_HANDLES);
	memmove(&c->handles[at.slot + 1], &c->handles[at.slot],
		(c->count++ - at.slot) * sizeof *c->handles);
	c->handles[at.slot] = handle;
	x->count++;
}

static void index_remove(const struct state *s, struct child_index *x, uint32_t handle)
{
	struct position at;
	if (!rt_name_has_mark(name_of(s, handle), x->marks))
		return;
	if (!index_find(s, x, handle, &at)) {
		ASSERT(x->pending != 0); /* X2 */
		return;
	}
	struct chunk *c = &x->chunks[at.chunk];
	memmove(&c->handles[at.slot], &c->handles[at.slot + 1],
		(--c->count - at.slot) * sizeof *c->handles);
	x->count--;
	if (c->count == 0)
		chunk_remove(s, x, at.chunk);
	else if (!chunk_merge(s, x, at.chunk) && at.chunk > 0)
		chunk_merge(s, x, at.chunk - 1);
}

/* Charges each index for one change, and drops those that have run out of credit. */
static void charge(struct state *s, struct kids *k)
{
	for (struct child_index *x = k->indexes, *next; x != NULL; x = next) {
		ASSERT(x->credit > 0 && !x->building); /* X4: apply excludes readers */
		next = x->next;
		if (--x->credit == 0)
			index_drop(s, x);
	}
}

void indexes_add(struct state *s, struct kids *k, uint32_t child)
{
	charge(s, k);
	for (struct child_index *x = k->indexes; x != NULL; x = x->next)
		index_add(s, x, child);
}

void indexes_remove(struct state *s, struct kids *k, uint32_t child)
{
	if (k->count <= DROP_AT_CHILDREN)
		indexes_drop(s, k);
	charge(s, k);
	for (struct child_index *x = k->indexes; x != NULL; x = x->next) {
		index_remove(s, x, child);
		if (x->pending == child)
			x->pending = tree_at(s, child)->next;
	}
}

/* --- readers */

static struct child_index *lookup(struct child_index *x, bool by_sequence, struct rt_vec marks)
{
	while (x != NULL &&
		(x->by_sequence != by_sequence || x->marks.bytes != marks.bytes ||
			(marks.bytes > 0 && memcmp(x->marks.p, marks.p, marks.bytes) != 0)))
		x = x->next;
	return x;
}

static uint32_t count_filtered(const struct child_index *x)
{
	uint32_t count = 0;
	for (; x != NULL; x = x->next)
		count += x->marks.count > 0;
	return count;
}

/* Beyond this, only indexes that have no bounded substitute are made, so readers cannot use up the memory budget. */
static bool has_spare_memory(const struct state *s)
{
	return __atomic_load_n(&s->indexes->bytes, __ATOMIC_RELAXED) <
	       LIMIT_INDEX_BYTES + s->counts.nodes * LIMIT_INDEX_BYTES_PER_NODE;
}

/* The index that serves the range best; it may be new. NULL if the children are to be sorted on the spot. */
static struct child_index *index_for(
	const struct state *s, struct kids *k, const struct rt_name_range *range, uint32_t wanted)
{
	if (k->count <= STATE_SCAN_CHILDREN)
		return NULL;
	bool spare = has_spare_memory(s);
	bool sort = k->count <= STATE_SORT_CHILDREN && (k->count <= wanted || !spare);
	struct child_index *head = __atomic_load_n(&k->indexes, __ATOMIC_ACQUIRE);
	for (;;) {
		struct rt_vec marks = range->marks;
		struct child_index *x = lookup(head, range->by_sequence, marks);
		if (x != NULL || sort)
			return x;
		if (!spare || count_filtered(head) == LIMIT_FILTERED_INDEXES) {
			marks = (struct rt_vec){ 0 };
			x = lookup(head, range->by_sequence, marks);
		}
		if (x != NULL)
			return x;
		ASSERT(k->first != 0); /* or the new index would count as complete */
		x = index_new(s, k, range->by_sequence, marks);
		x->next = head;
		if (__atomic_compare_exchange_n(
			    &k->indexes, &head, x, false, __ATOMIC_ACQ_REL, __ATOMIC_ACQUIRE)) {
			index_register(s, x);
			return x;
		}
		index_free(s, x);
	}
}

static bool is_complete(const struct child_index *x)
{
	return __atomic_load_n(&x->pending, __ATOMIC_ACQUIRE) == 0;
}

/* Adds a slice of children, unless another reader is doing so. Returns how many it examined. */
static uint32_t build_slice(const struct state *s, struct child_index *x)
{
	if (__atomic_exchange_n(&x->building, true, __ATOMIC_ACQUIRE))
		return 0;
	uint32_t child = __atomic_load_n(&x->pending, __ATOMIC_RELAXED), examined = 0;
	size_t bytes = 0;
	for (; child != 0 && examined < LIMIT_INDEX_SLICE_CHILDREN &&
		bytes < LIMIT_TURN_REPLY_BYTES;
		child = tree_at(s, child)->next, examined++) {
		index_add(s, x, child);
		bytes += name_of(s, child).len;
	}
	__atomic_store_n(&x->pending, child, __ATOMIC_RELEASE);
	__atomic_store_n(&x->building, false, __ATOMIC_RELEASE);
	return examined;
}

struct keyed_child {
	struct rt_name_key key; /* must be the first member, for compare_keys */
	uint32_t handle;
};

static int compare_keys(const void *a, const void *b) { return rt_name_key_compare(a, b); }

/* Sorts a few children without an index. The order is reversed, so the first to be listed ends up last. */
static void sort_few(struct state_children *it, const struct kids *k)
{
	const struct state *s = it->state;
	struct keyed_child sorted[STATE_SORT_CHILDREN];
	uint32_t count = 0;
	ASSERT(k->count <= STATE_SORT_CHILDREN);
	for (uint32_t child = k->first; child != 0; child = tree_at(s, child)->next) {
		struct rt_slice name = name_of(s, child);
		if (rt_name_is_selected(it->range, name))
			sorted[count++] = (struct keyed_child){
				rt_name_key_of(name, it->range->by_sequence), child
			};
	}
	qsort(sorted, count, sizeof *sorted, compare_keys);
	for (uint32_t i = 0; i < count; i++)
		it->few[i] = sorted[it->range->reverse ? i : count - 1 - i].handle;
	it->examined = k->count;
	it->count = it->slot = count;
}

static bool is_left_of_start(const void *arg, struct rt_slice name)
{
	const struct rt_name_range *range = arg;
	return rt_name_is_before(range, name) != range->reverse;
}

static bool is_left_of_end(const void *arg, struct rt_slice name)
{
	const struct rt_name_range *range = arg;
	return rt_name_is_past(range, name) == range->reverse;
}

/* How many handles are to the left of a position. It adds up the chunks on the shorter side. */
static uint32_t rank_of(const struct child_index *x, struct position at)
{
	uint32_t rank = 0;
	if (at.chunk < x->chunk_count / 2) {
		for (uint32_t i = 0; i < at.chunk; i++)
			rank += x->chunks[i].count;
	} else {
		rank = x->count;
		for (uint32_t i = at.chunk; i < x->chunk_count; i++)
			rank -= x->chunks[i].count;
	}
	ASSERT(rank + at.slot <= x->count);
	return rank + at.slot;
}

/* The number of children in the range, or -1 if only a scan would tell. */
static int64_t count_range(const struct state *s, const struct child_index *x,
	const struct rt_name_range *range, struct position start)
{
	if (range->contains.len > 0 || (range->by_sequence && range->prefix.len > 0) ||
		range->marks.bytes != x->marks.bytes)
		return -1;
	int64_t end = range->reverse ? 0 : x->count;
	if (range->prefix.len > 0)
		end = rank_of(x, partition(s, x, is_left_of_end, range));
	int64_t count = range->reverse ? rank_of(x, start) - end : end - rank_of(x, start);
	return count > 0 ? count : 0;
}

bool state_children_open(const struct state *s, const struct znode *parent,
	const struct rt_name_range *range, uint32_t wanted, struct state_children *it)
{
	*it = (struct state_children){ .state = s, .range = range };
	struct kids *k = znode_kids(parent);
	if (k == NULL)
		return true;
	struct child_index *x = index_for(s, k, range, wanted);
	if (x == NULL) {
		sort_few(it, k);
		return true;
	}
	if (!is_complete(x))
		it->examined = build_slice(s, x);
	bool complete = is_complete(x);
	__atomic_store_n(&x->age, 0, __ATOMIC_RELAXED);
	__atomic_store_n(&x->credit,
		complete ? k->count + LIMIT_INDEX_IDLE_CHANGES : LIMIT_INDEX_BUILD_CHANGES,
		__ATOMIC_RELAXED);
	if (!complete)
		return false;                                                     /* X4 */
	ASSERT(x->marks.count > 0 ? x->count <= k->count : x->count == k->count); /* X1, X2 */
	struct position start = partition(s, x, is_left_of_start, range);
	it->count = count_range(s, x, range, start);
	it->index = x;
	it->chunk = start.chunk;
	it->slot = start.slot;
	return true;
}

static uint32_t step_forward(struct state_children *it)
{
	if (it->chunk == it->index->chunk_count)
		return 0;
	const struct chunk *c = &it->index->chunks[it->chunk];
	ASSERT(it->slot < c->count); /* X3 */
	uint32_t child = c->handles[it->slot++];
	if (it->slot == c->count) {
		it->chunk++;
		it->slot = 0;
	}
	return child;
}

static uint32_t step_back(struct state_children *it)
{
	if (it->slot == 0 && it->chunk == 0)
		return 0;
	if (it->slot == 0)
		it->slot = it->index->chunks[--it->chunk].count;
	return it->index->chunks[it->chunk].handles[--it->slot];
}

const struct znode *state_children_next(struct state_children *it)
{
	uint32_t child = 0;
	if (it->index != NULL) {
		child = it->range->reverse ? step_back(it) : step_forward(it);
		it->examined += child != 0;
	} else if (it->slot > 0) {
		child = it->few[--it->slot];
	}
	if (child == 0 || rt_name_is_past(it->range, name_of(it->state, child)))
		return NULL;
	return tree_at(it->state, child);
}

/* --- state_check */

static void check_index(const struct state *s, uint32_t parent, const struct child_index *x)
{
	uint32_t previous = 0, count = 0;
	for (uint32_t i = 0; i < x->chunk_count; i++) {
		const struct chunk *c = &x->chunks[i];
		ASSERT(c->count > 0); /* X3 */
		ASSERT(i == 0 || x->chunks[i - 1].count + c->count > CHUNK_HANDLES / 2);
		for (uint32_t slot = 0; slot < c->count; slot++) {
			uint32_t child = c->handles[slot];
			ASSERT(tree_at(s, child)->parent == parent); /* X1 */
			ASSERT(rt_name_has_mark(name_of(s, child), x->marks));
			struct probe probe = probe_of(s, child, x->by_sequence);
			ASSERT(previous == 0 || is_below_probe(&probe, name_of(s, previous)));
			previous = child;
		}
		count += c->count;
	}
	ASSERT(count == x->count);
	uint32_t child = znode_kids(tree_at(s, parent))->first;
	for (; child != x->pending; child = tree_at(s, child)->next) {
		struct position at;
		ASSERT(child != 0); /* X2 */
		ASSERT(!rt_name_has_mark(name_of(s, child), x->marks) ||
			index_find(s, x, child, &at));
	}
}

void indexes_check(const struct state *s)
{
	uint64_t bytes = 0;
	for (uint32_t handle = ROOT; handle < s->next_unused; handle++) {
		const struct kids *k = znode_kids(tree_at(s, handle));
		for (const struct child_index *x = k != NULL ? k->indexes : NULL; x != NULL;
			x = x->next) {
			ASSERT(k->count > DROP_AT_CHILDREN && !x->building);
			check_index(s, handle, x);
			bytes += memory_of(x);
		}
	}
	ASSERT(bytes == s->indexes->bytes);
	for (const struct child_index *x = s->indexes->newest; x != NULL; x = x->older) {
		ASSERT(*x->place == x); /* X5 */
		bytes -= memory_of(x);
	}
	ASSERT(bytes == 0);
}
