/* Comparisons, and the filters, order and limit of a range. Nothing here looks at a keyspace, so the pairs may as well
 * be those of a past revision. */
#include <stdlib.h>

#include "daemon/core/state/keys/keyspace_int.h"
#include "schema/runtime/rt_mem.h"

#define SORT_BATCH_PAIRS 64u /* collected before a sort, however small the limit */

static int64_t number_of(const struct keys_pair *pair, uint8_t target)
{
	return target == KEYS_TARGET_VERSION           ? pair->version
	       : target == KEYS_TARGET_CREATE_REVISION ? pair->create_revision
	       : target == KEYS_TARGET_MOD_REVISION    ? pair->mod_revision
	       : target == KEYS_TARGET_LEASE           ? pair->lease
						       : 0;
}

static int number_order(int64_t a, int64_t b) { return (a > b) - (a < b); }

bool keyspace_compare_holds(const struct keys_compare *q, const struct keys_pair *pair)
{
	if (q->target == KEYS_TARGET_VALUE && pair == NULL)
		return false;
	if (q->target == KEYS_TARGET_MOD_IF_PRESENT)
		return pair == NULL ||
		       txn_relation_holds(q->relation, number_order(pair->mod_revision, q->number));
	int order =
		q->target == KEYS_TARGET_VALUE
			? txn_bytes_order(pair->value, q->value)
			: number_order(pair != NULL ? number_of(pair, q->target) : 0, q->number);
	return txn_relation_holds(q->relation, order);
}

static bool is_sorted(const struct keys_range *q) { return q->sort != KEYS_TARGET_KEY; }

bool range_is_descending(const struct keys_range *q)
{
	return !is_sorted(q) && (q->flags & KEYS_RANGE_FLAG_DESCENDING);
}

bool range_examines_all(const struct keys_range *q)
{
	return !(q->flags & KEYS_RANGE_FLAG_COUNT_ONLY) &&
	       (q->limit <= 0 || is_sorted(q) || q->min_mod_revision != 0 ||
		       q->max_mod_revision != 0 || q->min_create_revision != 0 ||
		       q->max_create_revision != 0);
}

void range_collector_init(struct range_collector *c, const struct keys_range *q, uint64_t max_bytes)
{
	*c = (struct range_collector){ .range = *q,
		.max_bytes = max_bytes < INT32_MAX / 2 ? max_bytes : INT32_MAX / 2 };
	c->range.span = (struct keys_span){ 0 };
	rt_buf_init(&c->pairs, SIZE_MAX);
}

void range_collector_done(struct range_collector *c) { rt_buf_done(&c->pairs); }

static bool is_within(int64_t revision, int64_t least, int64_t most)
{
	return (least == 0 || revision >= least) && (most == 0 || revision <= most);
}

static bool passes_filters(const struct keys_range *q, const struct keys_pair *pair)
{
	return is_within(pair->mod_revision, q->min_mod_revision, q->max_mod_revision) &&
	       is_within(pair->create_revision, q->min_create_revision, q->max_create_revision);
}

/* A pair that is being sorted. */
struct sort_entry {
	int64_t number;
	struct rt_slice value; /* empty unless it decides */
	/* The offset in the collector's buffer, which holds equal entries in the order of their keys. */
	uint32_t at;
	int32_t direction;
};

static int by_target(const void *a, const void *b)
{
	const struct sort_entry *x = a, *y = b;
	int order = number_order(x->number, y->number);
	order = order != 0 ? order : txn_bytes_order(x->value, y->value);
	return order != 0 ? number_order(order, 0) * x->direction : number_order(x->at, y->at);
}

static struct keys_pair decode_at(const struct rt_buf *pairs, uint32_t at)
{
	struct keys_pair pair;
	struct rt_reader r = rt_reader_of(pairs->p + at, pairs->len - at);
	int rc = keys_pair_decode(&r, &pair);
	ASSERT(rc == 0);
	return pair;
}

/* Sorts the pairs so far, and drops those beyond the limit. */
static void sort(struct range_collector *c, bool drops_values)
{
	const struct keys_range *q = &c->range;
	struct sort_entry *entries = rt_alloc((c->count + (size_t)1) * sizeof *entries);
	for (uint32_t i = 0, at = 0; i < c->count; i++) {
		struct keys_pair pair = decode_at(&c->pairs, at);
		entries[i] = (struct sort_entry){ number_of(&pair, q->sort),
			q->sort == KEYS_TARGET_VALUE ? pair.value : rt_slice_str(""), at,
			q->flags & KEYS_RANGE_FLAG_DESCENDING ? -1 : 1 };
		at += (uint32_t)keys_pair_size(&pair);
	}
	qsort(entries, c->count, sizeof *entries, by_target);
	if (q->limit > 0 && c->count > q->limit) {
		c->count = (uint32_t)q->limit;
		c->more = true;
	}
	struct rt_buf sorted;
	rt_buf_init(&sorted, SIZE_MAX);
	for (uint32_t i = 0; i < c->count; i++) {
		struct keys_pair pair = decode_at(&c->pairs, entries[i].at);
		pair.value.len = drops_values ? 0 : pair.value.len;
		RT_APPEND(&sorted, keys_pair, &pair);
	}
	rt_free(entries);
	rt_buf_done(&c->pairs);
	c->pairs = sorted;
	c->too_large = c->pairs.len > c->max_bytes;
}

bool range_collector_add(struct range_collector *c, const struct keys_pair *pair)
{
	const struct keys_range *q = &c->range;
	if (c->too_large || (q->flags & KEYS_RANGE_FLAG_COUNT_ONLY))
		return false;
	if (!passes_filters(q, pair))
		return true;
	if (!is_sorted(q) && q->limit > 0 && c->count == q->limit) {
		c->more = true;
		return false;
	}
	struct keys_pair kept = *pair;
	if (kept.value.p == NULL ||
		((q->flags & KEYS_RANGE_FLAG_KEYS_ONLY) && q->sort != KEYS_TARGET_VALUE))
		kept.value = rt_slice_str("");
	RT_APPEND(&c->pairs, keys_pair, &kept);
	c->count++;
	if (!is_sorted(q) || q->limit <= 0 || c->count <= q->limit)
		c->too_large = c->pairs.len > c->max_bytes;
	else if (c->pairs.len > 2 * c->max_bytes ||
		 (c->count / 2 >= q->limit && c->count >= SORT_BATCH_PAIRS))
		sort(c, false);
	return !c->too_large;
}

bool range_collector_lend(struct range_collector *c, const struct keys_pair *pair,
	const struct rt_blob *block, struct key_loan *loan)
{
	const struct keys_range *q = &c->range;
	ASSERT(!is_sorted(q));
	if (!passes_filters(q, pair))
		return true;
	c->more = q->limit > 0 && loan->count == (uint64_t)q->limit;
	if (!c->more)
		key_loan_add(loan, (struct key_ref){ .block = block });
	return !c->more;
}

struct rt_vec range_collector_finish(struct range_collector *c)
{
	if (is_sorted(&c->range) && !c->too_large)
		sort(c, c->range.flags & KEYS_RANGE_FLAG_KEYS_ONLY);
	struct rt_slice pairs = rt_buf_view(&c->pairs);
	return (struct rt_vec){ pairs.p, pairs.len, (int32_t)c->count };
}
