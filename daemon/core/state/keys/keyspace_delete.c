/* Deletes of KEYS_WRITE. Deleting a key and bringing it back costs a hundred times as much as looking at it, so
 * whatever can refuse a delete is checked before its first key goes. */
#include "daemon/core/state/keys/keyspace_int.h"
#include "schema/runtime/rt_mem.h"

/* Access is checked even if there is nothing to delete, since success would otherwise reveal that. */
static int may_delete(struct keys_call *call, const struct keys_delete *q)
{
	struct keyspace_reader reader = { 0 };
	int outcome = call_permit_span(call, WIRE_OP_DELETE, q->span, &reader.access);
	if (outcome == ZK_OK &&
		!span_directories_permit(call->keyspace, q->span, WIRE_PERM_DELETE, &reader))
		outcome = call_deny_span(call, WIRE_OP_DELETE, q->span);
	if (outcome != ZK_OK)
		return outcome;
	if (q->previous)
		return call_may_read(call, q->span, true);
	return cost_after_step(
		&call->context, call_charge(call, keyspace_count(call->keyspace, q->span), 0));
}

/* Charges for the answer, and checks that there is space for the values, which are charged as they go. */
static int price_pairs(struct keys_call *call, const struct keys_delete *q,
	struct keyspace_scan scan, uint64_t *ret_value_bytes)
{
	uint64_t value_bytes = 0;
	int outcome = ZK_OK;
	while (outcome == ZK_OK && scan.left > 0) {
		struct keys_pair pair = keyspace_pair(keyspace_scan_next(&scan));
		value_bytes += pair.value.len;
		if (q->previous)
			outcome = call_charge_answer(call, keys_pair_size(&pair));
	}
	*ret_value_bytes = value_bytes;
	if (outcome == ZK_OK && call->budget.old_data_bytes + value_bytes >
					txn_limit(&call->budget, WIRE_OLD_DATA_BYTES_MAX))
		return cost_refuse(&call->context, COST_OLD_DATA_BYTES);
	return outcome;
}

/* Charges for the paths, and checks the right to delete each key if their directories may differ in that. */
static int price_paths(struct keys_call *call, struct keys_span span, struct keyspace_scan scan)
{
	const struct op_context *c = &call->context;
	bool is_mixed = scan.left > 1 &&
			span_summary(call->keyspace, span).item.acl == INDEX_MIXED_ACLS;
	int outcome = ZK_OK;
	while (outcome == ZK_OK && scan.left > 0) {
		struct rt_slice path = path_of_key(c, call->keyspace, keyspace_scan_next(&scan));
		if (is_mixed)
			outcome = call_permit(
				c, WIRE_OP_DELETE, path, state_find(c->s, path_parent(path)));
		if (outcome == ZK_OK)
			outcome = call_charge(call, 0, path.len);
	}
	return outcome;
}

static int delete_key(struct keys_call *call, const struct rt_blob *block)
{
	const struct op_context *c = &call->context;
	struct rt_slice path = path_of_key(c, call->keyspace, block);
	uint32_t directory = state_find(c->s, path)->parent;
	struct write w = { .op = WIRE_OP_DELETE, .q.delete = { path, -1 } };
	write_run(c, &w);
	if (w.err != ZK_OK)
		return w.err;
	uint64_t before = call->used.pruned.bytes;
	keyspace_prune(c, directory, path_parent(path), &call->used.pruned);
	/* From PRICE_LEVEL on, directories have a bound of their own. */
	return c->level < DISK_PRICE_LEVEL ? call_charge(call, 0, call->used.pruned.bytes - before)
					   : ZK_OK;
}

static void note_skipped(struct dry_run *r, struct rt_slice first, struct rt_slice last)
{
	if (r->first.len == 0 || keyspace_key_order(first, r->first) < 0)
		r->first = first;
	if (keyspace_key_order(last, r->last) > 0)
		r->last = last;
}

int run_delete(struct keys_call *call, const struct keys_delete *q)
{
	int outcome = may_delete(call, q);
	if (outcome != ZK_OK)
		return outcome;
	struct keyspace_scan scan;
	uint64_t value_bytes;
	keyspace_scan_span(call->keyspace, q->span, false, NULL, &scan);
	outcome = price_pairs(call, q, scan, &value_bytes);
	if (outcome == ZK_OK)
		outcome = price_paths(call, q->span, scan);
	if (outcome != ZK_OK)
		return outcome;

	uint32_t count = scan.left;
	call->used.deleted += count;
	bool is_large = call->used.deleted > KEYS_DRY_RUN_KEYS ||
			call->budget.old_data_bytes + value_bytes > KEYS_TXN_BYTES;
	bool skips = call->dry_run.is_on && is_large && count > 0;
	/* The blocks outlive their keys, for the rollback. */
	const struct rt_blob **blocks = scan_all(&scan);
	if (skips) {
		note_skipped(
			&call->dry_run, keyspace_key(blocks[0]), keyspace_key(blocks[count - 1]));
		call->budget.old_data_bytes += value_bytes;
	}
	for (uint32_t i = 0; outcome == ZK_OK && !skips && i < count; i++)
		outcome = delete_key(call, blocks[i]);

	/* The pairs follow one by one. */
	int32_t pairs = outcome == ZK_OK && q->previous && !skips ? (int32_t)count : 0;
	struct keys_delete_result head = { revision_of(call->keyspace), count,
		{ (const uint8_t *)"", 0, pairs } };
	RT_APPEND(call->answer, keys_delete_result, &head);
	for (int32_t i = 0; i < pairs; i++) {
		struct keys_pair pair = keyspace_pair(blocks[i]);
		RT_APPEND(call->answer, keys_pair, &pair);
	}
	rt_free(blocks);
	return outcome;
}
