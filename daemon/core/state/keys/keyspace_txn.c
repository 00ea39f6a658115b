/* Apply of KEYS_WRITE: comparisons choose the branches, whose operations then run in order, all or none.
 *
 * An operation that fails after a large delete would have all its keys brought back, as often as the client cares to
 * ask. So a transaction of several operations begins as a dry run, in which large deletes are only priced. If none
 * was large, that was the real run. If it fails for a reason that those keys have no part in, that is its outcome.
 * Otherwise it is rolled back and runs in full.
 *
 * W1  what is charged follows from the keys and their ACLs, never from the shape of the index */
#include "daemon/core/state/keys/keyspace_int.h"

#include "schema/runtime/rt_auto.h"

#define LENGTH_BYTES 4u
#define RESULT_HEAD_BYTES (2 + LENGTH_BYTES) /* of an op_result, before its body */
/* As an outcome: a dry run has come to an operation that could see a key whose deletion it has skipped. */
#define UNDECIDED 256

struct txn_run {
	struct keys_call *call;
	/* One byte for each nested transaction that runs, in order, which says whether it succeeds. */
	struct rt_buf choices;
	size_t next_choice;
	bool is_one_op;
	bool has_failed;
};

int call_permit_span(struct keys_call *call, int32_t op, struct keys_span span, struct access *ret)
{
	const struct op_context *c = &call->context;
	uint32_t right = op_def(op)->right;
	AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
	if (c->caller->policy != NULL) /* only roles need it */
		keyspace_span_path(&call->space, span, &path);
	*ret = op_metered(
		c, keyspace_access(c->caller, right, &call->space, span, rt_buf_view(&path)));
	op_note_roles(c, ret->roles, right, rt_buf_view(&path));
	return ret->roles != POLICY_REFUSED ? ZK_OK : call_deny_span(call, op, span);
}

int call_deny_span(struct keys_call *call, int32_t op, struct keys_span span)
{
	AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
	keyspace_span_path(&call->space, span, &path);
	provenance_failure(&call->context, op, rt_buf_view(&path), ZK_NO_AUTH);
	return ZK_NO_AUTH;
}

int call_may_read(struct keys_call *call, struct keys_span span, bool examines_all)
{
	const struct op_context *c = &call->context;
	struct keyspace_reader reader = { 0 };
	int outcome = call_permit_span(call, WIRE_OP_GET_DATA, span, &reader.access);
	if (outcome == ZK_OK && !keyspace_span_is_single(span)) {
		struct index_summary all = span_summary(call->keyspace, span);
		bool is_mixed = all.item.acl == INDEX_MIXED_ACLS;
		outcome = call_charge(call, is_mixed || examines_all ? all.item.keys : 0, /* W1 */
			is_mixed ? (uint64_t)all.directories * LIMIT_TXN_NODE_WEIGHT : 0);
	} else if (outcome == ZK_OK) {
		outcome = call_charge(call, 1, 0);
	}
	if (outcome != ZK_OK)
		return outcome;
	int err = keyspace_may_read(c->s, &call->space, call->keyspace, span, &reader);
	return err == ZK_NO_AUTH ? call_deny_span(call, WIRE_OP_GET_DATA, span)
				 : cost_after_step(c, err);
}

static bool meets_skipped(const struct keys_call *call, struct keys_span span)
{
	const struct dry_run *r = &call->dry_run;
	if (r->first.len == 0 || keyspace_key_order(span.key, r->last) > 0)
		return false;
	return keyspace_key_order(span.key, r->first) >= 0 || keyspace_span_has(span, r->first);
}

/* --- comparisons */

static int compare_pair(struct keys_call *call, const struct keys_compare *q,
	const struct rt_blob *block, bool *inout_holds)
{
	if (block == NULL) {
		*inout_holds = keyspace_compare_holds(q, NULL);
		return ZK_OK;
	}
	struct keys_pair pair = keyspace_pair(block);
	*inout_holds = keyspace_compare_holds(q, &pair);
	if (q->target != KEYS_TARGET_VALUE)
		return ZK_OK;
	return call_charge_values(
		call, pair.value.len < q->value.len ? pair.value.len : q->value.len);
}

static int compare_span(struct keys_call *call, const struct keys_compare *q, bool *inout_holds)
{
	if (keyspace_span_is_single(q->span))
		return compare_pair(
			call, q, keyspace_get(call->keyspace, q->span.key), inout_holds);
	struct keyspace_scan scan;
	keyspace_scan_span(call->keyspace, q->span, false, NULL, &scan);
	int outcome;
	do
		outcome = compare_pair(call, q, keyspace_scan_next(&scan), inout_holds);
	while (outcome == ZK_OK && *inout_holds && scan.left > 0);
	return outcome;
}

/* Access is checked for every comparison: a missing right must not stay unnoticed until the data change. */
int call_compare(struct keys_call *call, struct rt_vec compares, bool *ret_hold)
{
	struct rt_reader r = rt_reader_of_vec(compares);
	struct keys_compare q;
	int outcome = ZK_OK;
	*ret_hold = true;
	while (outcome == ZK_OK && rt_left(&r) > 0 && keys_compare_decode(&r, &q) == 0) {
		outcome = meets_skipped(call, q.span) ? UNDECIDED
						      : call_may_read(call, q.span, true);
		if (outcome == ZK_OK && *ret_hold)
			outcome = compare_span(call, &q, ret_hold);
	}
	return outcome;
}

/* All comparisons see the state before the request, so the nested ones are evaluated before anything runs. */
static int choose_nested(struct txn_run *t, struct rt_vec ops)
{
	struct rt_reader r = rt_reader_of_vec(ops);
	int outcome = ZK_OK;
	for (struct decoded_op d; outcome == ZK_OK && branch_next(&r, &d);) {
		if (d.op.kind != KEYS_OP_KIND_TXN)
			continue;
		bool succeeds;
		outcome = call_compare(t->call, d.txn.compares, &succeeds);
		rt_buf_char(&t->choices, (char)succeeds);
		if (outcome == ZK_OK)
			outcome = choose_nested(t, succeeds ? d.txn.success : d.txn.failure);
	}
	return outcome;
}

/* --- operations */

static int collect(struct keys_call *call, const struct keys_range *q,
	struct range_collector *pairs, int64_t *ret_count)
{
	if (keyspace_span_is_single(q->span)) {
		const struct rt_blob *block = keyspace_get(call->keyspace, q->span.key);
		*ret_count = block != NULL;
		if (block != NULL) {
			struct keys_pair pair = keyspace_pair(block);
			(void)range_collector_add(pairs, &pair);
		}
		return ZK_OK;
	}
	struct keyspace_scan scan;
	keyspace_scan_span(call->keyspace, q->span, range_is_descending(q), NULL, &scan);
	*ret_count = scan.left;
	int outcome = ZK_OK;
	for (bool wants_more = true; outcome == ZK_OK && wants_more && scan.left > 0;) {
		struct keys_pair pair = keyspace_pair(keyspace_scan_next(&scan));
		wants_more = range_collector_add(pairs, &pair);
		if (q->sort != KEYS_TARGET_KEY)
			outcome = call_charge_values(call, keys_pair_size(&pair));
		else if (wants_more && !range_examines_all(q))
			outcome = call_charge(call, 1, 0);
	}
	return outcome;
}

static int run_range(struct keys_call *call, const struct keys_range *q)
{
	const struct keyspace *ks = call->keyspace;
	struct queue_answer queue;
	bool is_queue = call->context.level >= DISK_PRICE_LEVEL &&
			keyspace_search_queue(ks, q, &queue);
	int outcome = call_may_read(call, q->span, !is_queue && range_examines_all(q));
	if (outcome != ZK_OK)
		return outcome;
	struct range_collector pairs;
	struct keys_range_result result = { .revision = revision_of(ks) };
	uint64_t room = KEYS_TXN_BYTES - call->used.bytes;
	if (room > call->terms.answer_bytes - call->used.answer_bytes)
		room = call->terms.answer_bytes - call->used.answer_bytes;
	range_collector_init(&pairs, q, room);
	if (is_queue) {
		range_collector_take(&pairs, &queue);
		result.count = queue.count;
	} else {
		outcome = collect(call, q, &pairs, &result.count);
	}
	if (outcome == ZK_OK) {
		result.pairs = range_collector_finish(&pairs);
		result.more = pairs.more;
		outcome = call_charge_answer(call, pairs.too_large ? room + 1 : result.pairs.bytes);
	}
	if (q->flags & KEYS_RANGE_FLAG_LAST_CHANGE)
		result.last_change = keyspace_last_change(ks, q->span);
	if (outcome == ZK_OK)
		RT_APPEND(call->answer, keys_range_result, &result);
	else /* the work was done, although it has no result */
		call->context.fb->expanded_bytes += pairs.pairs.len;
	range_collector_done(&pairs);
	return outcome;
}

static int run_branch(struct txn_run *t, const struct keys_txn *q, bool succeeds);

/* Passes over the choices of a transaction whose guards have failed. */
static void skip_nested(struct txn_run *t, const struct keys_txn *q)
{
	struct rt_reader r =
		rt_reader_of_vec(t->choices.p[t->next_choice++] ? q->success : q->failure);
	for (struct decoded_op d; branch_next(&r, &d);)
		if (d.op.kind == KEYS_OP_KIND_TXN)
			skip_nested(t, &d.txn);
}

static int run_write(struct txn_run *t, const struct decoded_op *d, uint8_t *ret_failure)
{
	struct keys_call *call = t->call;
	bool is_put = d->op.kind == KEYS_OP_KIND_PUT;
	if (meets_skipped(call, is_put ? (struct keys_span){ .key = d->put.key } : d->delete.span))
		return UNDECIDED;
	uint32_t first_change = call->context.fb->change_count;
	int outcome = is_put ? run_put(call, &d->put, t->is_one_op, ret_failure)
			     : run_delete(call, &d->delete);
	summarise_changes(&call->context, first_change, &call->used.audited);
	return outcome;
}

static int run_body(struct txn_run *t, const struct decoded_op *d, uint8_t *ret_failure)
{
	bool guards_hold;
	int outcome = call_compare(t->call, d->op.guards, &guards_hold);
	if (outcome != ZK_OK)
		return outcome;
	if (!guards_hold) {
		*ret_failure = KEYS_FAILURE_GUARD;
		if (d->op.kind == KEYS_OP_KIND_TXN)
			skip_nested(t, &d->txn);
		return ZK_OK;
	}
	switch (d->op.kind) {
	case KEYS_OP_KIND_RANGE:
		return meets_skipped(t->call, d->range.span) ? UNDECIDED
							     : run_range(t->call, &d->range);
	case KEYS_OP_KIND_PUT:
	case KEYS_OP_KIND_DELETE:
		return run_write(t, d, ret_failure);
	case KEYS_OP_KIND_TXN:
		t->is_one_op = false;
		return run_branch(t, &d->txn, t->choices.p[t->next_choice++]);
	default:
		return ZK_OK;
	}
}

/* Appends the txn_result. Bodies are written in place, and get their heads once their length is known. */
static int run_branch(struct txn_run *t, const struct keys_txn *q, bool succeeds)
{
	struct rt_buf *answer = t->call->answer;
	struct rt_vec ops = succeeds ? q->success : q->failure;
	struct keys_txn_result head = { succeeds, { answer->p, 0, ops.count > 0 ? ops.count : 0 } };
	RT_APPEND(answer, keys_txn_result, &head);
	struct rt_reader r = rt_reader_of_vec(ops);
	for (struct decoded_op d; branch_next(&r, &d);) {
		size_t at = answer->len;
		struct keys_op_result result = { d.op.kind, KEYS_FAILURE_NONE, rt_slice_str("") };
		RT_APPEND(answer, keys_op_result, &result);
		int outcome = run_body(t, &d, &result.failure);
		if (outcome != ZK_OK)
			return outcome;
		t->has_failed |= result.failure != KEYS_FAILURE_NONE;
		struct rt_writer w = rt_writer_of(answer->p + at, RESULT_HEAD_BYTES);
		keys_op_result_encode(&w, &result);
		rt_store32(w.p - LENGTH_BYTES, (uint32_t)(answer->len - at - RESULT_HEAD_BYTES));
	}
	return ZK_OK;
}

static int run_once(struct keys_call *call, const struct keys_txn *q)
{
	struct txn_run t = { .call = call,
		.is_one_op = q->compares.count <= 0 && q->success.count == 1 &&
			     q->failure.count <= 0 };
	bool succeeds = false;
	rt_buf_init(&t.choices, SIZE_MAX);
	int outcome = call_compare(call, q->compares, &succeeds);
	if (outcome == ZK_OK)
		outcome = choose_nested(&t, succeeds ? q->success : q->failure);
	if (outcome == ZK_OK)
		outcome = run_branch(&t, q, succeeds);
	rt_buf_done(&t.choices);
	return outcome == ZK_OK && t.has_failed ? KEYS_STATUS_FAILED : outcome;
}

static int run_after_dry_run(struct keys_call *call, const struct keys_txn *q)
{
	const struct op_context *c = &call->context;
	struct txn_start start = txn_begin(c);
	call->dry_run.is_on = true;
	int outcome = run_once(call, q);
	/* The deletions may make space in a quota or a lease. */
	bool is_final = outcome != ZK_OK && outcome != UNDECIDED && outcome != ZK_QUOTA_EXCEEDED &&
			outcome != KEYS_STATUS_LEASE_FULL;
	if (is_final || call->dry_run.first.len == 0)
		return outcome;
	txn_end(c, &start, false);
	txn_forget_failure(c);
	txn_budget_done(c);
	call->budget = (struct txn_budget){ .is_small = call->budget.is_small };
	call->used = (struct call_usage){ 0 };
	call->dry_run = (struct dry_run){ 0 };
	rt_buf_clear(call->answer);
	return run_once(call, q);
}

struct checked_txn {
	const struct keys_txn *txn;
	struct keys_terms terms;
	struct keyspace_txn_facts facts;
};

static int run_txn(struct keys_call *call, const void *request)
{
	const struct checked_txn *checked = request;
	const struct keyspace_txn_facts *facts = &checked->facts;
	if (facts->status != KEYS_STATUS_OK)
		return facts->status;
	if (facts->reads_past) /* it writes nothing, and belongs in a KEYS_READ */
		return KEYS_STATUS_PAST_IN_WRITE;
	int outcome = call_open(call);
	if (outcome != ZK_OK)
		return outcome;
	if (call->context.level < DISK_PRICE_LEVEL)
		return run_once(call, checked->txn);
	call->terms = checked->terms;
	if (call->budget.is_small)
		call->terms.answer_bytes =
			KEYS_SMALL_ANSWER_BYTES + (uint32_t)keys_txn_size(checked->txn);
	/* A rollback would take a new keyspace with it. */
	bool needs_dry_run = facts->deletes > 0 && !call->has_created &&
			     facts->deletes + facts->puts + facts->ranges + facts->compares > 1;
	return (needs_dry_run ? run_after_dry_run : run_once)(call, checked->txn);
}

int op_keys_write(const struct op_context *c, struct write *w)
{
	const struct keys_txn_request *q = &w->q.keys_write.request;
	struct checked_txn checked = { &q->txn, w->q.keys_write.terms, keyspace_txn_check(q) };
	if (checked.facts.is_malformed)
		return ZK_MARSHALLING_ERROR;
	return call_run(c, w, &q->space, run_txn, &checked);
}
