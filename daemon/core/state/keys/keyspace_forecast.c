/* How many keys a write may delete: the keyspaces' part of state_forecast.c. */
#include "daemon/base/minmax.h"
#include "daemon/core/state/keys/keyspace_int.h"
#include "schema/runtime/rt_mem.h"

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

/* A walk through the operations that apply will run. It changes no key, and stands in for that with `is_written`.
 *
 * It compares and charges through apply's own functions, so it has apply's bounds, and compares nothing that the caller
 * may not read. It charges no more than apply does (a path is no shorter than its key), so apply refuses whatever it
 * refuses. A false refusal would leave a real deletion without its memory. */
struct forecast {
	struct keys_call call;
	/* By rank: an operation so far has put or deleted the key. One that was put is not counted if it is then
	 * deleted, since the request's size bounds what those cost. */
	uint8_t *is_written;
	uint64_t first_deleted, end_deleted; /* the ranks between which all deleted keys lie */
	/* Apply's dry run may not get this far. Apply then deletes the keys before it can refuse the request. */
	bool may_roll_back;
	struct state_deletions found;
};

static int add_key(struct forecast *f, const struct keys_pair *pair, bool is_answered)
{
	uint64_t answer_bytes = is_answered ? keys_pair_size(pair) : 0;
	f->found.keys++;
	f->found.key_bytes += pair->key.len + answer_bytes;
	int outcome = call_charge(&f->call, 1, pair->key.len);
	return outcome == ZK_OK ? call_charge_answer(&f->call, answer_bytes) : outcome;
}

static int add_keys(struct forecast *f, struct keyspace_scan scan, bool is_answered)
{
	int outcome = scan.left > KEYS_TXN_KEYS ? (int)KEYS_STATUS_TOO_MANY_KEYS : ZK_OK;
	while (outcome == ZK_OK && scan.left > 0) {
		uint8_t *here = &f->is_written[scan.rank], *next = memchr(here, false, scan.left);
		if (next == NULL)
			break;
		if (next != here)
			scan_skip(&scan, (uint32_t)(next - here));
		*next = true;
		struct keys_pair pair = keyspace_pair(keyspace_scan_next(&scan));
		outcome = add_key(f, &pair, is_answered);
	}
	return outcome;
}

static int add_delete(struct forecast *f, const struct keys_delete *q)
{
	struct keyspace_scan scan;
	keyspace_scan_span(f->call.keyspace, q->span, false, NULL, &scan);
	uint64_t end = scan.rank + max_u64(scan.left, 1);
	f->may_roll_back |= scan.rank < f->end_deleted && end > f->first_deleted;
	f->first_deleted = min_u64(f->first_deleted, scan.rank);
	f->end_deleted = max_u64(f->end_deleted, end);

	/* Apply refuses a delete before its first key goes. */
	struct state_deletions before = f->found;
	int outcome = add_keys(f, scan, q->previous);
	if (outcome != ZK_OK)
		f->found = before;
	return outcome;
}

static void add_put(struct forecast *f, const struct keys_put *q)
{
	struct keyspace_scan scan;
	keyspace_scan_span(
		f->call.keyspace, (struct keys_span){ .key = q->key }, false, NULL, &scan);
	if (scan.left > 0)
		f->is_written[scan.rank] = true;
}

/* Comparisons see the keys as they are before the request. Guards do not, so they are assumed to hold. */
static int add_txn(struct forecast *f, const struct keys_txn *q)
{
	bool succeeds;
	int outcome = call_compare(&f->call, q->compares, &succeeds);
	struct rt_reader r = rt_reader_of_vec(succeeds ? q->success : q->failure);
	for (struct decoded_op d; outcome == ZK_OK && branch_next(&r, &d);) {
		bool only_deletes = d.op.guards.count <= 0 && d.op.kind != KEYS_OP_KIND_PUT &&
				    d.op.kind != KEYS_OP_KIND_RANGE;
		f->may_roll_back |= f->found.keys > 0 && !only_deletes;
		if (d.op.kind == KEYS_OP_KIND_PUT)
			add_put(f, &d.put);
		else if (d.op.kind == KEYS_OP_KIND_DELETE)
			outcome = add_delete(f, &d.delete);
		else if (d.op.kind == KEYS_OP_KIND_TXN)
			outcome = add_txn(f, &d.txn);
	}
	return outcome;
}

/* Apply's functions take notes for the entry's result, which are dropped here. */
static struct state_deletions of_txn(const struct op_context *c, const struct keyspace *ks,
	const struct keys_txn_request *q, struct keys_terms terms, struct rt_vec identities)
{
	struct forecast f = {
		.call = { .context = *c,
			.space = q->space,
			.keyspace = c->s->keyspaces->v[ks->id],
			.terms = terms },
		.is_written = rt_calloc(c->s->counts.keyspace_keys, 1),
		.first_deleted = UINT64_MAX,
	};
	struct access_caller caller;
	struct feed_batch notes;
	struct feed_access access_note = { 0 };
	uint8_t limit_note;
	feed_init(&notes);
	f.call.context.caller = &caller;
	f.call.context.fb = &notes;
	f.call.context.access_note = &access_note;
	f.call.context.limit_note = &limit_note;
	f.call.context.budget = &f.call.budget;
	op_set_caller(&f.call.context, identities);

	bool deletes = add_txn(&f, &q->txn) == ZK_OK || f.may_roll_back;

	txn_budget_done(&f.call.context);
	feed_done(&notes);
	rt_free(f.is_written);
	return deletes ? f.found : (struct state_deletions){ 0 };
}

struct state_deletions keyspace_forecast_write(
	const struct op_context *c, struct rt_vec identities, int32_t op, struct rt_reader *body)
{
	const struct state_deletions none = { 0 };
	struct keys_lease_request revoke;
	struct keys_txn_request write;
	if (op == WIRE_OP_PANDO_KEYS_REVOKE && keys_lease_request_decode(body, &revoke) == 0)
		return keyspace_forecast_lease(keyspace_at_risk(c->s, &revoke.space), revoke.id);
	if (op != WIRE_OP_PANDO_KEYS_WRITE || keys_txn_request_decode(body, &write) != 0)
		return none;

	const struct keyspace *ks = keyspace_at_risk(c->s, &write.space);
	if (ks == NULL)
		return none;
	struct keyspace_txn_facts facts = keyspace_txn_check(&write);
	if (facts.is_malformed || facts.status != KEYS_STATUS_OK || facts.deletes == 0)
		return none;
	struct keys_terms terms;
	if (keys_terms_decode(body, &terms) != 0)
		terms = NO_TERMS;
	return of_txn(c, ks, &write, terms, identities);
}
