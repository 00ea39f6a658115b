/* What all requests of schema/keys.def have in common at apply: the keyspace, the limits, the rollback, the header. */
#include "daemon/core/state/keys/keyspace_int.h"

#define KEPT_BYTES (64u << 10) /* of a buffer, for the next entry */
/* Lines that an entry gets in the audit log, and the bytes of their paths, before operations are summarised. */
#define AUDITED_NODES 8192u
#define AUDITED_BYTES (1u << 20)

_Static_assert(ZK_OK == (int)KEYS_STATUS_OK && ZK_OVER_LIMIT < 0, "an outcome is one or the other");

int call_open(struct keys_call *call)
{
	if (call->keyspace != NULL)
		return ZK_OK;
	int err = keyspace_create(&call->context, &call->space, &call->keyspace);
	call->has_created = err == ZK_OK;
	if (call->has_created)
		call->answer = &call->context.s->keyspaces->answer;
	return err;
}

int call_charge(struct keys_call *call, uint64_t keys, uint64_t bytes)
{
	call->used.keys += keys;
	call->used.bytes += bytes;
	if (call->used.keys > txn_limit(&call->budget, KEYS_TXN_KEYS) ||
		call->used.bytes > txn_limit(&call->budget, KEYS_TXN_BYTES))
		return KEYS_STATUS_TOO_MANY_KEYS;
	call->context.fb->expanded_bytes += keys * LIMIT_TXN_NODE_WEIGHT + bytes;
	return ZK_OK;
}

int call_charge_answer(struct keys_call *call, uint64_t bytes)
{
	call->used.answer_bytes += bytes;
	int outcome = call_charge(call, 0, bytes);
	return outcome == ZK_OK && call->used.answer_bytes > call->terms.answer_bytes
		       ? KEYS_STATUS_ANSWER_TOO_LARGE
		       : outcome;
}

int call_charge_values(struct keys_call *call, uint64_t bytes)
{
	cost_data(&call->context, bytes);
	return cost_after_step(&call->context, ZK_OK);
}

int call_permit(const struct op_context *c, int32_t op, struct rt_slice path, const struct znode *n)
{
	uint32_t right = op_def(op)->right;
	struct access access = op_access(c, right, path);
	if (access_decide(&access, right, state_acl(c->s, n)))
		return cost_after_step(c, ZK_OK);
	provenance_failure(c, op, path, ZK_NO_AUTH);
	return ZK_NO_AUTH;
}

void summarise_changes(const struct op_context *c, uint32_t first, struct node_tally *audited)
{
	if (c->entry == NULL || c->level < DISK_PRICE_LEVEL)
		return;
	struct feed_batch *fb = c->fb;
	for (uint32_t i = first; i < fb->change_count; i++) {
		ASSERT(change_is_node(&fb->changes[i]));
		audited->nodes++;
		audited->bytes += fb->changes[i].node.path.len;
	}
	if (audited->nodes <= AUDITED_NODES && audited->bytes <= AUDITED_BYTES)
		return;
	struct change_key *summary = NULL;
	for (uint32_t i = first; i < fb->change_count; i++) {
		struct change_node *node = &fb->changes[i].node;
		node->is_summarised = node->key == NULL || summary != NULL;
		if (node->key == NULL)
			continue;
		if (summary != NULL) {
			summary->more_keys++;
		} else {
			summary = feed_key(fb);
			*summary = *node->key;
			node->key = summary;
		}
	}
}

/* For a small request, any limit on its cost only means that it has to be admitted as a large one. */
static int outcome_of_small(const struct op_context *c, int outcome)
{
	if (outcome != KEYS_STATUS_TOO_MANY_KEYS && outcome != KEYS_STATUS_ANSWER_TOO_LARGE &&
		*c->limit_note != COST_CHECKED_BYTES && *c->limit_note != COST_OLD_DATA_BYTES)
		return outcome;
	*c->limit_note = COST_WITHIN_LIMITS;
	txn_forget_failure(c);
	return KEYS_STATUS_NOT_SMALL;
}

static struct rt_slice encode_answer(const struct keys_call *call, uint8_t status)
{
	struct keyspace_info info = keyspace_info(call->keyspace);
	bool has_body = call->answer != NULL &&
			(status == KEYS_STATUS_OK || status == KEYS_STATUS_FAILED);
	struct rt_slice body = has_body ? rt_buf_view(call->answer) : rt_slice_str("");
	size_t bytes = KEYS_HEADER_BYTES + (size_t)body.len;
	struct rt_writer out = rt_writer_of(feed_alloc(call->context.fb, bytes), bytes);
	struct rt_slice answer = rt_slice_of(out.p, bytes);
	keys_header_encode(&out, &(struct keys_header){ status, info.revision, info.compacted });
	rt_put_bytes(&out, body.p, body.len);
	return answer;
}

static void reset(struct rt_buf *b)
{
	rt_buf_clear(b);
	if (b->cap <= KEPT_BYTES)
		return;
	rt_buf_done(b);
	rt_buf_init(b, SIZE_MAX);
}

int call_run(const struct op_context *c, struct write *w, const struct keys_space *space,
	keys_call_fn *run, const void *request)
{
	struct state *s = c->s;
	struct keys_call call = { .context = *c, .space = *space, .terms = NO_TERMS };
	call.budget.is_small = c->level >= DISK_PRICE_LEVEL &&
			       (space->flags & KEYS_SPACE_FLAG_SMALL);
	call.context.undo = true;
	call.context.budget = &call.budget;
	call.context.if_mzxid = NULL;
	if (c->entry != NULL && c->entry->http) { /* which only says that it came through a port */
		c->entry->keys_api = space->dialect == KEYS_DIALECT_ETCD ? "etcd" : "consul";
		c->entry->http = false;
	}
	const struct keyspace *found = NULL;
	int outcome = keyspace_find(s, space, &found);
	if (found != NULL) {
		call.keyspace = s->keyspaces->v[found->id];
		call.answer = &s->keyspaces->answer;
	}
	struct txn_start start = txn_begin(c);
	if (outcome == ZK_OK)
		outcome = run(&call, request);
	if (outcome != ZK_OK && call.budget.is_small)
		outcome = outcome_of_small(c, outcome);
	if (outcome == ZK_NO_AUTH && call.budget.met_foreign_lease &&
		space->dialect == KEYS_DIALECT_ETCD && c->level >= DISK_GUARD_LEVEL)
		outcome = KEYS_STATUS_FOREIGN_LEASE;
	txn_end(c, &start, outcome == ZK_OK);
	if (outcome != ZK_OK && call.has_created) {
		keyspace_drop_last(s);
		call.keyspace = NULL;
	}
	txn_budget_done(&call.context);
	if (outcome >= 0)
		w->answer = encode_answer(&call, (uint8_t)outcome);
	if (s->keyspaces != NULL) {
		reset(&s->keyspaces->answer);
		reset(&s->keyspaces->path);
	}
	return outcome >= 0 ? ZK_OK : outcome;
}
