/* X1  items are in order, and all leaves have the same depth
 * X2  every page has fewer than PAGE_ITEMS items, and all but the root at least PAGE_LEAST
 * X3  an item of an inner page is the summary of its branch */
#include "daemon/core/state/keys/key_index.h"

#include "daemon/core/state/keys/key_block.h"
#include "daemon/core/state/keys/keyspace.h"
#include "schema/runtime/rt_mem.h"

#define PAGE_ITEMS 32u
#define PAGE_LEAST (PAGE_ITEMS / 4)
#define ITEMS_PER_LINE 2u /* of the processor's cache */
#define HEIGHT_MAX 12u    /* enough for 2^32 items */

struct index_branch {
	struct index_page *page;
	uint32_t directories;
};

struct index_page {
	uint32_t count;
	uint32_t height; /* 0 for a leaf, which has no branches */
	struct index_item items[PAGE_ITEMS];
	struct index_branch branches[];
};

static size_t page_bytes(uint32_t height)
{
	return sizeof(struct index_page) +
	       (height > 0 ? PAGE_ITEMS * sizeof(struct index_branch) : 0);
}

static struct index_page *page_new(struct key_index *x, uint32_t height)
{
	ASSERT(height < HEIGHT_MAX);
	struct index_page *p = rt_alloc(page_bytes(height));
	p->count = 0;
	p->height = height;
	*x->bytes += page_bytes(height);
	return p;
}

static void page_free(struct key_index *x, struct index_page *p)
{
	*x->bytes -= page_bytes(p->height);
	rt_free(p);
}

static void free_below(struct key_index *x, struct index_page *p)
{
	for (uint32_t i = 0; p->height > 0 && i < p->count; i++)
		free_below(x, p->branches[i].page);
	page_free(x, p);
}

void key_index_done(struct key_index *x)
{
	if (x->root != NULL)
		free_below(x, x->root);
	x->root = NULL;
}

/* --- order */

static struct index_place place_of(const struct key_index *x, const struct rt_blob *block)
{
	struct key_fields f = key_block_fields(block);
	return (struct index_place){ x->order == INDEX_BY_LEASE ? f.lease : f.create_revision,
		f.key, f.is_directory ? INDEX_DIRECTORY : INDEX_KEY };
}

static struct rt_slice key_of(const struct index_item *item)
{
	return (struct rt_slice){ item->block->bytes + item->key_at, item->key_bytes };
}

static int order(
	const struct key_index *x, const struct index_item *item, const struct index_place *at)
{
	if (x->order == INDEX_BY_CREATION) {
		int sign = keyspace_key_order(key_directory(key_of(item)), key_directory(at->key));
		if (sign != 0)
			return sign;
	}
	int64_t number = x->order != INDEX_BY_KEY ? place_of(x, item->block).number : at->number;
	if (number != at->number)
		return number < at->number ? -1 : 1;
	int by_key = keyspace_key_order(key_of(item), at->key);
	if (by_key != 0)
		return by_key;
	return (key_block_is_directory(item->block) ? INDEX_DIRECTORY : INDEX_KEY) - (int)at->side;
}

/* Prefetches the key of the middle slot, if any. It must be inlined, or gcc drops it as a function without effect. */
__attribute__((always_inline)) static inline void expect_key(
	const struct index_page *p, uint32_t low, uint32_t high)
{
	if (low >= high)
		return;
	struct rt_slice key = key_of(&p->items[low + (high - low) / 2]);
	__builtin_prefetch(key.p);
	__builtin_prefetch(key.p + key.len);
}

/* The first slot whose item does not begin before the place. */
static uint32_t lower_bound(const struct key_index *x, const struct index_page *p,
	const struct index_place *at, bool *ret_is_there)
{
	uint32_t low = 0, high = p->count;
	*ret_is_there = false;
	for (uint32_t i = 0; i < high; i += ITEMS_PER_LINE)
		__builtin_prefetch(&p->items[i]);
	while (low < high) {
		uint32_t middle = low + (high - low) / 2;
		expect_key(p, low, middle);
		expect_key(p, middle + 1, high);
		int sign = order(x, &p->items[middle], at);
		if (sign == 0) {
			*ret_is_there = true;
			return middle;
		}
		if (sign < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* --- summaries */

static struct index_summary summary_at(const struct index_page *p, uint32_t slot)
{
	return (struct index_summary){ p->items[slot],
		p->height > 0 ? p->branches[slot].directories : 1 - p->items[slot].keys };
}

static void summary_add(struct index_summary *sum, const struct index_summary *part)
{
	if (sum->item.block == NULL) {
		*sum = *part;
		return;
	}
	if (part->item.change > sum->item.change)
		sum->item.change = part->item.change;
	if (part->item.acl != sum->item.acl)
		sum->item.acl = INDEX_MIXED_ACLS;
	sum->item.keys += part->item.keys;
	sum->directories += part->directories;
}

static struct index_summary summary_of(const struct index_page *p)
{
	struct index_summary sum = { 0 };
	for (uint32_t i = 0; i < p->count; i++) {
		struct index_summary part = summary_at(p, i);
		summary_add(&sum, &part);
	}
	return sum;
}

/* X3 */
static void summarise(struct index_page *parent, uint32_t slot)
{
	struct index_summary sum = summary_of(parent->branches[slot].page);
	parent->items[slot] = sum.item;
	parent->branches[slot].directories = sum.directories;
}

/* --- changes */

static void move_slots(struct index_page *to, uint32_t to_slot, const struct index_page *from,
	uint32_t slot, uint32_t count)
{
	memmove(to->items + to_slot, from->items + slot, count * sizeof *to->items);
	if (to->height > 0)
		memmove(to->branches + to_slot, from->branches + slot,
			count * sizeof *to->branches);
}

static void open_slot(struct index_page *p, uint32_t slot)
{
	move_slots(p, slot + 1, p, slot, p->count++ - slot);
}

static void close_slot(struct index_page *p, uint32_t slot)
{
	move_slots(p, slot, p, slot + 1, --p->count - slot);
}

/* Moves items between a branch and the next until the first has `count`. The second is freed if it becomes empty. */
static void divide(struct key_index *x, struct index_page *parent, uint32_t slot, uint32_t count)
{
	struct index_page *left = parent->branches[slot].page;
	struct index_page *right = parent->branches[slot + 1].page;
	uint32_t rest = left->count + right->count - count;
	if (count > left->count) {
		move_slots(left, left->count, right, 0, count - left->count);
		move_slots(right, 0, right, count - left->count, rest);
	} else {
		move_slots(right, left->count - count, right, 0, right->count);
		move_slots(right, 0, left, count, left->count - count);
	}
	left->count = count;
	right->count = rest;
	summarise(parent, slot);
	if (rest > 0) {
		summarise(parent, slot + 1);
		return;
	}
	page_free(x, right);
	close_slot(parent, slot + 1);
}

/* Restores X2 and X3 for a branch that has changed. */
static void repair(struct key_index *x, struct index_page *parent, uint32_t slot)
{
	const struct index_page *p = parent->branches[slot].page;
	if (p->count < PAGE_LEAST) {
		slot -= slot > 0;
		uint32_t both =
			parent->branches[slot].page->count + parent->branches[slot + 1].page->count;
		divide(x, parent, slot, both < PAGE_ITEMS - PAGE_LEAST ? both : both / 2);
	} else if (p->count < PAGE_ITEMS) {
		summarise(parent, slot);
	} else if (slot > 0 && parent->branches[slot - 1].page->count < PAGE_ITEMS - PAGE_LEAST) {
		/* Keys that come in order would otherwise leave every page half empty. */
		divide(x, parent, slot - 1, PAGE_ITEMS - 1);
	} else {
		open_slot(parent, slot + 1);
		parent->branches[slot + 1].page = page_new(x, p->height);
		divide(x, parent, slot, PAGE_ITEMS / 2);
	}
}

/* Restores X3 for a branch to which something was only added, without looking at all its items. */
static void absorb(struct index_page *parent, uint32_t slot, const struct index_summary *added)
{
	struct index_summary sum = summary_at(parent, slot);
	summary_add(&sum, added);
	struct index_item *item = &parent->items[slot];
	*item = parent->branches[slot].page->items[0];
	item->change = sum.item.change;
	item->acl = sum.item.acl;
	item->keys = sum.item.keys;
	parent->branches[slot].directories = sum.directories;
}

/* As lower_bound. Comparing keys would wait for several cold blocks, so a leaf is first searched for the address of
 * `before`, the block that is expected at that place, or NULL. */
static uint32_t find_slot(const struct key_index *x, const struct index_page *p,
	const struct index_place *at, const struct rt_blob *before, bool *ret_is_there)
{
	uint32_t count = p->height == 0 && before != NULL ? p->count : 0;
	for (uint32_t slot = 0; slot < count; slot++) {
		if (p->items[slot].block == before) {
			*ret_is_there = true;
			return slot;
		}
	}
	return lower_bound(x, p, at, ret_is_there);
}

/* item: NULL to remove the one at that place. Returns whether the page's summary has only gained *ret_added. */
static bool change_below(struct key_index *x, struct index_page *p, const struct index_place *at,
	const struct rt_blob *before, const struct index_item *item,
	struct index_summary *ret_added)
{
	bool is_there;
	uint32_t slot = find_slot(x, p, at, before, &is_there);
	if (p->height > 0) {
		slot -= !is_there && slot > 0;
		bool adds = change_below(x, p->branches[slot].page, at, before, item, ret_added);
		if (adds && p->branches[slot].page->count < PAGE_ITEMS)
			absorb(p, slot, ret_added);
		else
			repair(x, p, slot);
		return adds;
	}
	if (item == NULL) {
		ASSERT(is_there);
		close_slot(p, slot);
		return false;
	}
	bool adds = !is_there ||
		    (item->acl == p->items[slot].acl && item->change >= p->items[slot].change);
	*ret_added = (struct index_summary){ *item, !is_there && item->keys == 0 };
	ret_added->item.keys = !is_there && item->keys == 1;
	if (!is_there)
		open_slot(p, slot);
	p->items[slot] = *item;
	return adds;
}

static void change(struct key_index *x, const struct rt_blob *before, const struct index_item *item)
{
	struct index_place at = place_of(x, item != NULL ? item->block : before);
	struct index_page *root = x->root != NULL ? x->root : page_new(x, 0);
	struct index_summary added;
	(void)change_below(x, root, &at, before, item, &added);
	x->root = root;
	if (root->count == PAGE_ITEMS) {
		x->root = page_new(x, root->height + 1);
		x->root->branches[x->root->count++].page = root;
		repair(x, x->root, 0);
	} else if (root->count == (root->height > 0 ? 1 : 0)) {
		x->root = root->height > 0 ? root->branches[0].page : NULL;
		page_free(x, root);
	}
}

void key_index_replace(struct key_index *x, const struct rt_blob *before, struct index_item item)
{
	ASSERT(item.keys <= 1 && item.acl != INDEX_MIXED_ACLS);
	struct rt_slice key = keyspace_key(item.block);
	item.key_at = (uint32_t)(key.p - item.block->bytes);
	item.key_bytes = key.len;
	change(x, before, &item);
}

void key_index_put(struct key_index *x, struct index_item item)
{
	key_index_replace(x, NULL, item);
}

void key_index_remove(struct key_index *x, const struct rt_blob *block) { change(x, block, NULL); }

/* --- reading */

struct visitor {
	const struct key_index *index;
	index_visit_fn *visit;
	void *arg;
};

static bool visit_page(const struct visitor *v, const struct index_page *p,
	const struct index_place *from, const struct index_place *to)
{
	bool is_inner = p->height > 0, is_exact = true, unused;
	uint32_t first = from != NULL ? lower_bound(v->index, p, from, &is_exact) : 0;
	uint32_t end = to != NULL ? lower_bound(v->index, p, to, &unused) : p->count;
	first -= is_inner && !is_exact && first > 0;
	for (uint32_t i = first; i < end; i++) {
		const struct index_place *low = is_inner && i == first ? from : NULL;
		const struct index_place *high = is_inner && i + 1 == end ? to : NULL;
		struct index_summary part = summary_at(p, i);
		enum index_step step = low == NULL && high == NULL ? v->visit(v->arg, &part)
								   : INDEX_SPLIT;
		ASSERT(is_inner || step != INDEX_SPLIT);
		if (step == INDEX_STOP ||
			(step == INDEX_SPLIT && !visit_page(v, p->branches[i].page, low, high)))
			return false;
	}
	return true;
}

bool key_index_visit(const struct key_index *x, const struct index_place *from,
	const struct index_place *to, index_visit_fn *visit, void *arg)
{
	return x->root == NULL || visit_page(&(struct visitor){ x, visit, arg }, x->root, from, to);
}

static enum index_step add_part(void *sum, const struct index_summary *part)
{
	summary_add(sum, part);
	return INDEX_NEXT;
}

struct index_summary key_index_summary(
	const struct key_index *x, const struct index_place *from, const struct index_place *to)
{
	struct index_summary sum = { 0 };
	(void)key_index_visit(x, from, to, add_part, &sum);
	return sum;
}

const struct index_page *key_index_select(
	const struct key_index *x, uint32_t rank, uint32_t *ret_slot)
{
	const struct index_page *p = x->root;
	for (;;) {
		uint32_t slot = 0;
		for (; slot < p->count && rank >= p->items[slot].keys; slot++)
			rank -= p->items[slot].keys;
		ASSERT(slot < p->count);
		if (p->height == 0) {
			*ret_slot = slot;
			return p;
		}
		p = p->branches[slot].page;
	}
}

const struct index_item *key_index_item(const struct index_page *leaf, uint32_t slot)
{
	return slot < leaf->count ? &leaf->items[slot] : NULL;
}

static void check_page(
	const struct key_index *x, const struct index_page *p, const struct index_item **inout_last)
{
	ASSERT(p->count < PAGE_ITEMS && p->count >= (p == x->root ? 1 : PAGE_LEAST)); /* X2 */
	for (uint32_t i = 0; i < p->count; i++) {
		const struct index_item *item = &p->items[i];
		ASSERT(key_of(item).p == keyspace_key(item->block).p);
		ASSERT(key_of(item).len == keyspace_key(item->block).len);
		if (p->height == 0) {
			struct index_place at = place_of(x, item->block);
			ASSERT(*inout_last == NULL || order(x, *inout_last, &at) < 0); /* X1 */
			*inout_last = item;
			continue;
		}
		const struct index_page *below = p->branches[i].page;
		struct index_summary sum = summary_of(below);
		ASSERT(below->height + 1 == p->height);                                   /* X1 */
		ASSERT(sum.item.block == item->block && sum.item.change == item->change); /* X3 */
		ASSERT(sum.item.acl == item->acl && sum.item.keys == item->keys);
		ASSERT(sum.directories == p->branches[i].directories);
		check_page(x, below, inout_last);
	}
}

void key_index_check(const struct key_index *x)
{
	const struct index_item *last = NULL;
	if (x->root != NULL)
		check_page(x, x->root, &last);
}
