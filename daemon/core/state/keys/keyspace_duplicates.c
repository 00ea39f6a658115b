/* Whether a transaction could write one key twice, exactly as etcd decides it.
 *
 * In each branch etcd takes the deletes first, then the nested transactions in order, then the puts, and checks every
 * put against what it has taken so far. So a nested put does not conflict with the delete of a later nested
 * transaction. It also reads the end "\0" as an ordinary key, which makes such a span empty.
 *
 * Keys are compared only to rank the puts. The rest counts ranks, so that deep nesting does not multiply their cost. */
#include <stdlib.h>

#include "daemon/core/state/keys/keyspace_int.h"
#include "schema/runtime/rt_mem.h"

/* The ranks that a write covers. */
struct taken {
	uint32_t first, end;
};

struct finder {
	struct rt_slice *keys; /* of all puts, sorted */
	uint32_t key_count;
	/* A Fenwick tree. Its sum up to a key's rank is the number of writes that cover that key. */
	int32_t *sums;
	struct taken *taken; /* in the order of their taking */
	uint32_t taken_count;
};

static void collect_puts(struct finder *f, struct rt_vec ops)
{
	struct rt_reader r = rt_reader_of_vec(ops);
	for (struct decoded_op d; branch_next(&r, &d);) {
		if (d.op.kind == KEYS_OP_KIND_PUT) {
			f->keys[f->key_count++] = d.put.key;
		} else if (d.op.kind == KEYS_OP_KIND_TXN) {
			collect_puts(f, d.txn.success);
			collect_puts(f, d.txn.failure);
		}
	}
}

static int by_key(const void *a, const void *b)
{
	return keyspace_key_order(*(const struct rt_slice *)a, *(const struct rt_slice *)b);
}

/* How many keys are below this one, or with `inclusive` not above it. */
static uint32_t rank_of(const struct finder *f, struct rt_slice key, bool inclusive)
{
	uint32_t low = 0, high = f->key_count;
	while (low < high) {
		uint32_t middle = low + (high - low) / 2;
		if (keyspace_key_order(f->keys[middle], key) < (inclusive ? 1 : 0))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static void add_from(struct finder *f, uint32_t rank, int32_t amount)
{
	for (uint32_t i = rank + 1; i <= f->key_count; i += i & -i)
		f->sums[i] += amount;
}

static bool is_covered(const struct finder *f, uint32_t rank)
{
	int32_t sum = 0;
	for (uint32_t i = rank + 1; i > 0; i -= i & -i)
		sum += f->sums[i];
	return sum > 0;
}

/* Adds the writes taken[first..end) to the sums, or with an amount of -1 removes them. */
static void count(struct finder *f, uint32_t first, uint32_t end, int32_t amount)
{
	for (uint32_t i = first; i < end; i++) {
		add_from(f, f->taken[i].first, amount);
		add_from(f, f->taken[i].end, -amount);
	}
}

static void take(struct finder *f, struct keys_span span)
{
	bool is_one = span.end.len == 0;
	struct taken t = { rank_of(f, span.key, false),
		rank_of(f, is_one ? span.key : span.end, is_one) };
	if (t.first >= t.end)
		return;
	f->taken[f->taken_count++] = t;
	count(f, f->taken_count - 1, f->taken_count, 1);
}

static bool take_txn(struct finder *f, const struct keys_txn *q);

/* Takes the branch's operations of one kind. False at a conflict. */
static bool take_kind(struct finder *f, struct rt_vec ops, uint8_t kind)
{
	struct rt_reader r = rt_reader_of_vec(ops);
	for (struct decoded_op d; branch_next(&r, &d);) {
		if (d.op.kind != kind)
			continue;
		if (kind == KEYS_OP_KIND_DELETE) {
			take(f, d.delete.span);
		} else if (kind == KEYS_OP_KIND_TXN) {
			if (!take_txn(f, &d.txn))
				return false;
		} else if (is_covered(f, rank_of(f, d.put.key, false))) {
			return false;
		} else {
			take(f, (struct keys_span){ .key = d.put.key });
		}
	}
	return true;
}

static bool take_branch(struct finder *f, struct rt_vec ops)
{
	return take_kind(f, ops, KEYS_OP_KIND_DELETE) && take_kind(f, ops, KEYS_OP_KIND_TXN) &&
	       take_kind(f, ops, KEYS_OP_KIND_PUT);
}

/* A nested transaction's two branches exclude each other, but what follows conflicts with both. */
static bool take_txn(struct finder *f, const struct keys_txn *q)
{
	uint32_t first = f->taken_count;
	if (!take_branch(f, q->success))
		return false;
	if (q->failure.count <= 0)
		return true;
	uint32_t end = f->taken_count;
	count(f, first, end, -1);
	if (!take_branch(f, q->failure))
		return false;
	count(f, first, end, 1);
	return true;
}

static bool repeats_a_key(const struct finder *f)
{
	for (uint32_t i = 1; i < f->key_count; i++)
		if (rt_slice_eq(f->keys[i - 1], f->keys[i]))
			return true;
	return false;
}

bool txn_has_duplicates(const struct keys_txn *q, uint32_t writes)
{
	struct finder f = { .keys = rt_alloc(writes * sizeof *f.keys),
		.sums = rt_calloc(writes + (size_t)1, sizeof *f.sums),
		.taken = rt_alloc(writes * sizeof *f.taken) };
	collect_puts(&f, q->success);
	collect_puts(&f, q->failure);
	qsort(f.keys, f.key_count, sizeof *f.keys, by_key);
	bool has_deletes = f.key_count < writes;
	bool has_duplicates = (has_deletes || repeats_a_key(&f)) && !take_txn(&f, q);
	rt_free(f.keys);
	rt_free(f.sums);
	rt_free(f.taken);
	return has_duplicates;
}
