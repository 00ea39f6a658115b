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

/* True only if apply refuses the delete for the size of its paths or of its answer. A path is no shorter than its key.
 * It looks at every key, since a sample that is too high would leave a real deletion without its memory. */
static bool is_too_large(
	const struct keyspace *ks, const struct keys_delete *q, const struct keys_terms *terms)
{
	struct keyspace_scan scan;
	uint64_t key_bytes = 0, answer_bytes = 0;
	keyspace_scan_span(ks, q->span, false, NULL, &scan);
	while (scan.left > 0) {
		struct keys_pair pair = keyspace_pair(keyspace_scan_next(&scan));
		key_bytes += pair.key.len;
		answer_bytes += q->previous ? keys_pair_size(&pair) : 0;
		if (answer_bytes > terms->answer_bytes || key_bytes + answer_bytes > KEYS_TXN_BYTES)
			return true;
	}
	return false;
}

/* Either branch may run. Apply refuses deeper nesting than KEYS_TXN_OPS. */
static struct state_deletions of_txn(const struct keyspace *ks, const struct keys_txn *q,
	const struct keys_terms *terms, uint32_t depth)
{
	struct state_deletions most = { 0 };
	for (size_t branch = 0; branch < 2; branch++) {
		struct state_deletions sum = { 0 };
		struct rt_reader r = rt_reader_of_vec(branch == 0 ? q->success : q->failure);
		for (struct decoded_op d; branch_next(&r, &d);) {
			if (d.op.kind == KEYS_OP_KIND_DELETE && d.delete.span.key.len > 0) {
				uint32_t keys = keyspace_count(ks, d.delete.span);
				if (keys > KEYS_TXN_KEYS)
					break; /* apply refuses it before it deletes any of them */
				uint64_t bytes = span_estimate_key_bytes(ks, d.delete.span, keys);
				/* Only a branch's first delete is looked at, which bounds the cost. */
				if (depth == 0 && sum.keys == 0 &&
					(d.delete.previous || bytes > KEYS_TXN_BYTES) &&
					is_too_large(ks, &d.delete, terms))
					break;
				sum.keys += keys;
				sum.key_bytes += bytes;
			} else if (d.op.kind == KEYS_OP_KIND_TXN && depth < KEYS_TXN_OPS) {
				struct state_deletions nested =
					of_txn(ks, &d.txn, terms, depth + 1);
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
	struct keys_terms terms;
	if (keys_terms_decode(body, &terms) != 0)
		terms = NO_TERMS;
	struct state_deletions most = of_txn(ks, &write.txn, &terms, 0);
	return (struct state_deletions){ .keys = min_u64(most.keys, KEYS_TXN_KEYS),
		.key_bytes = min_u64(most.key_bytes, KEYS_TXN_BYTES) };
}
