/* How many keys a write may delete: the keyspaces' part of state_forecast.c. */
#include "daemon/base/minmax.h"
#include "daemon/core/state/keys/keyspace_int.h"

uint64_t keyspace_lease_keys(const struct keyspace *ks, int64_t id)
{
	const struct lease *l = ks != NULL ? lease_find(ks, id) : NULL;
	return l != NULL ? l->keys : 0;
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

/* Either branch may run. Apply refuses deeper nesting than KEYS_TXN_OPS. */
static uint64_t txn_keys(const struct keyspace *ks, const struct keys_txn *q, uint32_t depth)
{
	uint64_t keys[2] = { 0, 0 };
	for (size_t branch = 0; branch < 2; branch++) {
		struct rt_reader r = rt_reader_of_vec(branch == 0 ? q->success : q->failure);
		for (struct decoded_op d; branch_next(&r, &d);) {
			if (d.op.kind == KEYS_OP_KIND_DELETE && d.delete.span.key.len > 0)
				keys[branch] += keyspace_count(ks, d.delete.span);
			else if (d.op.kind == KEYS_OP_KIND_TXN && depth < KEYS_TXN_OPS)
				keys[branch] += txn_keys(ks, &d.txn, depth + 1);
		}
	}
	return max_u64(keys[0], keys[1]);
}

uint64_t keyspace_forecast_write(const struct state *s, int32_t op, struct rt_reader *body)
{
	struct keys_lease_request revoke;
	struct keys_txn_request write;
	if (op == WIRE_OP_PANDO_KEYS_REVOKE && keys_lease_request_decode(body, &revoke) == 0)
		return keyspace_lease_keys(keyspace_at_risk(s, &revoke.space), revoke.id);
	if (op != WIRE_OP_PANDO_KEYS_WRITE || keys_txn_request_decode(body, &write) != 0)
		return 0;
	const struct keyspace *ks = keyspace_at_risk(s, &write.space);
	return ks != NULL ? min_u64(txn_keys(ks, &write.txn, 0), KEYS_TXN_KEYS) : 0;
}
