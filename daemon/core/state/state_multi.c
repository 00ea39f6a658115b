/* multi: all of its operations or none, at one zxid. Operations are done one after the other on the tree
 * itself, each seeing those before it; when one is refused, what the earlier ones did is taken back, from
 * the tree and from the feed.
 *
 * A conditional multi begins with a PANDO_IF, which chooses the operations that run. */
#include "daemon/core/state/state_guard.h"
#include "daemon/core/state/state_txn.h"
#include "schema/runtime/rt_mem.h"

struct op_reader {
	struct rt_reader r;
	uint32_t count; /* of operations so far */
	bool conditional;
	uint32_t then_count;
	struct rt_slice written; /* the path of the last operation, if that is a create or setData */
};

static struct op_reader op_reader_of(struct rt_slice body)
{
	return (struct op_reader){ .r = rt_reader_of(body.p, body.len) };
}

static bool op_decode(struct op_reader *in, struct write *w)
{
	enum op_multi place = op_def(w->op)->multi;
	bool allowed = place == OP_MULTI_FIRST
			       ? in->count == 0
			       : place == OP_MULTI_ANY || (place != OP_MULTI_NEVER && in->conditional);
	if (!allowed || !write_decode(&in->r, w))
		return false;
	/* A KEYS_ATTRIBUTES or an AMEND completes the write before it, in the same branch. */
	if ((w->op == WIRE_OP_PANDO_KEYS_ATTRIBUTES || w->op == WIRE_OP_PANDO_AMEND) &&
		(!rt_slice_eq(w->q.path, in->written) || (in->conditional && in->count - 1 == in->then_count)))
		return false;
	bool writes = op_creates(w->op) || w->op == WIRE_OP_SET_DATA;
	in->written = writes ? w->q.path : (struct rt_slice){ 0 };
	return true;
}

/* The next operation; false at the end, or (and r.bad) where something is wrong. */
static bool op_next(struct op_reader *in, struct write *op)
{
	struct wire_multi_header h;
	if (wire_multi_header_decode(&in->r, &h) != 0 || h.done) {
		in->r.bad |= in->conditional && in->then_count >= in->count;
		return false;
	}
	*op = (struct write){ .op = h.type };
	if (!op_decode(in, op)) {
		in->r.bad = true;
		return false;
	}
	if (op->op == WIRE_OP_PANDO_IF) {
		in->conditional = true;
		in->then_count = op->q.branch.then_count;
	}
	in->count++;
	return true;
}

/* ZooKeeper: 0 for the operations before the refused one, its error, RUNTIME_INCONSISTENCY behind it. */
static void refusal_put(struct rt_writer *w, int err)
{
	wire_multi_header_encode(
		w, &(struct wire_multi_header){ .type = WIRE_OP_ERROR, .err = err });
	wire_error_response_encode(w, &(struct wire_error_response){ err });
}

/* Containers and TTL nodes are answered as create2 is: with its type, path and Stat. */
static void answer_put(struct rt_writer *w, const struct write *op)
{
	bool path = op_creates(op->op), stat = op_answers_stat(op->op);
	if (op->err != ZK_OK) { /* a read of a missing node */
		refusal_put(w, op->err);
		return;
	}
	wire_multi_header_encode(
		w, &(struct wire_multi_header){ .type = path && stat ? WIRE_OP_CREATE2 : op->op });
	if (path)
		rt_put_slice(w, op->path);
	if (stat) {
		struct wire_stat st = state_wire_stat(&op->stat);
		wire_stat_encode(w, &st);
	}
	if (op->answer.len > 0)
		rt_put_bytes(w, op->answer.p, op->answer.len);
}

/* choice is NULL unless the multi is conditional. */
static struct rt_slice answer_encode(const struct op_context *c,
	const struct wire_if_response *choice, const struct write *ops, uint32_t count,
	uint32_t refused)
{
	size_t room = (size_t)(count + 2) * WIRE_MULTI_HEADER_BYTES + WIRE_IF_RESPONSE_BYTES;
	for (uint32_t i = 0; i < count; i++)
		room += WIRE_STAT_BYTES + rt_slice_size(ops[i].path) + ops[i].answer.len;
	struct rt_writer w = rt_writer_of(feed_alloc(c->fb, room), room);
	const uint8_t *begin = w.p;
	if (choice != NULL) {
		wire_multi_header_encode(&w, &(struct wire_multi_header){ .type = WIRE_OP_PANDO_IF });
		wire_if_response_encode(&w, choice);
	}
	for (uint32_t i = 0; i < count; i++) {
		if (refused == count)
			answer_put(&w, &ops[i]);
		else
			refusal_put(&w, i < refused    ? ZK_OK
					: i == refused ? ops[i].err
						       : ZK_RUNTIME_INCONSISTENCY);
	}
	wire_multi_header_encode(
		&w, &(struct wire_multi_header){ .type = -1, .done = true, .err = -1 });
	ASSERT(!w.full);
	return rt_slice_of(begin, (size_t)(w.p - begin));
}

bool multi_was_refused(struct rt_slice answer)
{
	struct rt_reader r = rt_reader_of(answer.p, answer.len);
	struct wire_multi_header first;
	struct wire_if_response choice;
	if (wire_multi_header_decode(&r, &first) != 0 || first.done)
		return false;
	if (first.type == WIRE_OP_PANDO_IF)
		return wire_if_response_decode(&r, &choice) == 0 && choice.err != ZK_OK;
	return first.type == WIRE_OP_ERROR;
}

/* All operations of the body, or NULL when it is not one that this level takes. */
static struct write *ops_decode(struct rt_slice body, unsigned level, uint32_t *ret_count)
{
	uint32_t raises = 0;
	struct write op;
	struct op_reader in = op_reader_of(body);
	while (op_next(&in, &op)) {
		/* A raise copies its node's data, so many of them would turn a small request into gigabytes. */
		if (op.op == WIRE_OP_PANDO_RAISE && ++raises > 1)
			return NULL;
		if (level < (op.guard.is_set ? DISK_GUARD_LEVEL : op_def(op.op)->level))
			return NULL;
	}
	if (in.r.bad)
		return NULL;
	uint32_t count = in.count;
	struct write *ops = rt_alloc(((size_t)count + 1) * sizeof *ops);
	in = op_reader_of(body);
	for (uint32_t i = 0; i < count; i++)
		op_next(&in, &ops[i]);
	*ret_count = count;
	return ops;
}

bool multi_expand(struct txn_expansion *sum, struct rt_slice body)
{
	struct write op;
	struct op_reader in = op_reader_of(body);
	for (uint64_t data_bytes = 0; op_next(&in, &op);) {
		sum->parts++;
		txn_expand(sum, &op);
		if (op.op == WIRE_OP_PANDO_KEYS_ATTRIBUTES)
			sum->survey.key_value_bytes += data_bytes;
		else if (op.op == WIRE_OP_PANDO_CREATE_PARENTS)
			data_bytes = op.q.parents.node.data.len;
		else if (in.written.p != NULL)
			data_bytes = op_creates(op.op) ? op.q.create.data.len : op.q.set.data.len;
	}
	return !in.r.bad;
}

struct txn_start txn_begin(const struct op_context *c)
{
	return (struct txn_start){ c->fb->change_count, c->s->digest };
}

void txn_end(const struct op_context *c, const struct txn_start *start, bool keeps)
{
	if (keeps) {
		undo_forget(c->s);
		return;
	}
	undo_all(c->s);
	/* lists that a refused create brought and took with it were counted in and out */
	c->s->digest = start->digest;
	feed_truncate(c->fb, start->changes);
}

/* The KEYS_ATTRIBUTES that is part of this operation, or NULL. */
static const struct keys_attributes_request *attributes_of(const struct write *op, const struct write *end)
{
	bool has_some = op + 1 < end && op[1].op == WIRE_OP_PANDO_KEYS_ATTRIBUTES;
	return has_some ? &op[1].q.keys_attributes : NULL;
}

/* Returns the index of the operation that was refused, or count. */
static uint32_t run_atomically(const struct op_context *outer, struct write *ops, uint32_t count)
{
	struct op_context c = *outer;
	struct txn_start start = txn_begin(&c);
	uint32_t refused = 0;
	c.undo = true;
	for (; refused < count; refused++) {
		c.key_attributes = attributes_of(&ops[refused], ops + count);
		bool is_amended = refused + 1 < count && ops[refused + 1].op == WIRE_OP_PANDO_AMEND;
		c.amend = is_amended ? &ops[refused + 1].q.amend : NULL;
		if (ops[refused].guard.is_set && ops[refused].op == WIRE_OP_SET_DATA)
			guard_run_set(&c, &ops[refused]);
		else
			write_run(&c, &ops[refused]);
		if (txn_failed(&ops[refused]))
			break;
	}
	txn_end(&c, &start, refused == count);
	return refused;
}

/* ops[0] is the PANDO_IF. */
static struct rt_slice run_conditional(const struct op_context *c, struct write *ops, uint32_t count)
{
	const struct wire_if_request *q = &ops[0].q.branch;
	struct wire_if_response choice = compares_run(c, q->compares);
	if (choice.err != ZK_OK)
		return answer_encode(c, &choice, ops, 0, 0);
	bool then = choice.first_false < 0;
	struct write *branch = ops + 1 + (then ? 0 : q->then_count);
	uint32_t length = then ? q->then_count : count - 1 - q->then_count;
	uint32_t refused = run_atomically(c, branch, length);
	if (refused < length)
		choice.err = branch[refused].err;
	return answer_encode(c, &choice, branch, length, refused);
}

void txn_budget_done(const struct op_context *c)
{
	c->fb->expanded_bytes += c->budget->acls.checked_bytes;
	acl_memo_clear(&c->budget->acls);
}

int op_multi(const struct op_context *outer, struct write *w)
{
	struct op_context c = *outer;
	struct txn_budget budget = { 0 };
	uint32_t count = 0;
	struct write *ops = ops_decode(w->q.body, c.level, &count);
	if (ops == NULL)
		return ZK_MARSHALLING_ERROR;
	c.budget = &budget;
	/* libpando sends these inside a multi even when they are called alone. */
	if (count == 1 && (op_def(ops[0].op)->apply == OP_APPLY_STEPS || ops[0].guard.is_set) &&
		c.entry != NULL)
		c.entry->op = ops[0].op;
	if (count > 0 && ops[0].op == WIRE_OP_PANDO_IF)
		w->answer = run_conditional(&c, ops, count);
	else
		w->answer = answer_encode(&c, NULL, ops, count, run_atomically(&c, ops, count));
	rt_free(ops);
	txn_budget_done(&c);
	return ZK_OK;
}

void multi_run_one(const struct op_context *outer, struct write *w)
{
	struct op_context c = *outer;
	struct txn_budget budget = { 0 };
	c.budget = &budget;
	run_atomically(&c, w, 1);
	txn_budget_done(&c);
}
