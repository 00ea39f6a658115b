/* How many keys a write may delete: the keyspaces' part of state_forecast.c. */
#include "daemon/base/minmax.h"
#include "daemon/core/state/keys/keyspace_int.h"

struct state_deletions keyspace_forecast_lease(const struct keyspace *ks, int64_t id)
{
	const struct lease *l = ks != NULL ? lease_find(ks, id) : NULL;
	if (l == NULL)
		return (struct state_deletions){ 0 };
	return (struct state_deletions){ .keys = l->keys, .key_bytes = l->key_bytes };
}

/* NULL if the request cannot delete many keys: there are none, or apply holds it to the limits of a small one. */
static const struct keyspace *keyspace_at_risk(
	const struct state *s, const struct keys_space *space)
{
	const struct keyspace *ks = NULL;
	if (!(space->flags & KEYS_SPACE_FLAG_SMALL) && keyspace_is_valid(space))
		(void)keyspace_find(s, space, &ks);
	return ks;
}

/* A walk through all branches of a request, over the keys as they are before it. */
struct forecast {
	const struct keyspace *keyspace;
	struct keys_terms terms;
	uint64_t written_keys; /* the most that the operations so far can have changed or deleted */
	uint64_t keys_to_scan; /* bounds the cost of the walk */
};

/* Whether apply is sure to refuse the delete for the size of its paths or of its answer. A path is no shorter than its
 * key. It looks at every key, since a sample that is too high would leave a real deletion without its memory. Each key
 * that an earlier operation has written may be the largest, and count for nothing by then. */
static bool is_too_large(
	struct forecast *f, const struct keys_delete *q, uint64_t *ret_answer_bytes)
{
	struct keyspace_scan scan;
	uint64_t key_bytes = 0, answer_bytes = 0, largest = 0;
	keyspace_scan_span(f->keyspace, q->span, false, NULL, &scan);
	for (; scan.left > 0 && f->keys_to_scan > 0; f->keys_to_scan--) {
		struct keys_pair pair = keyspace_pair(keyspace_scan_next(&scan));
		uint64_t pair_bytes = q->previous ? keys_pair_size(&pair) : 0;
		key_bytes += pair.key.len;
		answer_bytes += pair_bytes;
		largest = max_u64(largest, pair.key.len + pair_bytes);
		uint64_t slack = f->written_keys * largest;
		if (answer_bytes > f->terms.answer_bytes + slack ||
			key_bytes + answer_bytes > KEYS_TXN_BYTES + slack)
			return true;
	}
	*ret_answer_bytes = min_u64(answer_bytes, f->terms.answer_bytes);
	return false;
}

/* Adds the delete to the sum, or returns false if apply refuses it before it deletes any key. */
static bool add_delete(struct forecast *f, const struct keys_delete *q, struct state_deletions *sum)
{
	uint32_t keys = keyspace_count(f->keyspace, q->span);
	if (keys > KEYS_TXN_KEYS)
		return false;
	uint64_t bytes = span_estimate_key_bytes(f->keyspace, q->span, keys), answer_bytes = 0;
	if ((q->previous || bytes > KEYS_TXN_BYTES) && is_too_large(f, q, &answer_bytes))
		return false;
	f->written_keys += keys;
	sum->keys += keys;
	sum->key_bytes += bytes + answer_bytes;
	return true;
}

/* Either branch may run. Apply refuses deeper nesting than KEYS_TXN_OPS. */
static struct state_deletions of_txn(struct forecast *f, const struct keys_txn *q, uint32_t depth)
{
	struct state_deletions most = { 0 };
	for (size_t branch = 0; branch < 2; branch++) {
		struct state_deletions sum = { 0 };
		struct rt_reader r = rt_reader_of_vec(branch == 0 ? q->success : q->failure);
		for (struct decoded_op d; branch_next(&r, &d);) {
			if (d.op.kind == KEYS_OP_KIND_PUT) {
				f->written_keys++;
			} else if (d.op.kind == KEYS_OP_KIND_DELETE && d.delete.span.key.len > 0) {
				if (!add_delete(f, &d.delete, &sum))
					break;
			} else if (d.op.kind == KEYS_OP_KIND_TXN && depth < KEYS_TXN_OPS) {
				struct state_deletions nested = of_txn(f, &d.txn, depth + 1);
				sum.keys += nested.keys;
				sum.key_bytes += nested.key_bytes;
			}
		}
		most.keys = max_u64(most.keys, sum.keys);
		most.key_bytes = max_u64(most.key_bytes, sum.key_bytes);
	}
	return most;
}

struct state_deletions keyspace_forecast_write(
	const struct state *s, int32_t op, struct rt_reader *body)
{
	struct keys_lease_request revoke;
	struct keys_txn_request write;
	if (op == WIRE_OP_PANDO_KEYS_REVOKE && keys_lease_request_decode(body, &revoke) == 0)
		return keyspace_forecast_lease(keyspace_at_risk(s, &revoke.space), revoke.id);
	if (op != WIRE_OP_PANDO_KEYS_WRITE || keys_txn_request_decode(body, &write) != 0)
		return (struct state_deletions){ 0 };

	const struct keyspace *ks = keyspace_at_risk(s, &write.space);
	if (ks == NULL)
		return (struct state_deletions){ 0 };
	struct forecast f = { .keyspace = ks, .keys_to_scan = 2 * (uint64_t)KEYS_TXN_KEYS };
	if (keys_terms_decode(body, &f.terms) != 0)
		f.terms = NO_TERMS;
	struct state_deletions most = of_txn(&f, &write.txn, 0);
	return (struct state_deletions){ .keys = min_u64(most.keys, KEYS_TXN_KEYS),
		.key_bytes = min_u64(most.key_bytes, KEYS_TXN_BYTES) };
}
