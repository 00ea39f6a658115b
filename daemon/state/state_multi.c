/* multi: all of its operations or none, at one zxid. Operations are done one after the other on the tree
 * itself, each seeing those before it; when one is refused, what the earlier ones did is taken back, from
 * the tree and from the feed. */
#include "daemon/state/state_int.h"
#include "schema/runtime/rt_mem.h"

/* ZooKeeper takes these but for a raise, and refuses the whole of a multi that holds another. */
static bool op_allowed(int32_t op)
{
	return state_creates(op) || op == WIRE_OP_DELETE || op == WIRE_OP_SET_DATA ||
	       write_needs_multi(op);
}

/* The next operation; false at the end, or (and r->bad) where something is wrong. */
static bool op_next(struct rt_reader *r, struct write *op)
{
	struct wire_multi_header h;
	if (wire_multi_header_decode(r, &h) != 0 || h.done)
		return false;
	*op = (struct write){ .op = h.type };
	if (!op_allowed(h.type) || !write_decode(r, op))
		r->bad = true;
	return !r->bad;
}

/* Containers and TTL nodes are answered as create2 is: with its type, path and Stat. */
static void answer_put(struct rt_writer *w, const struct write *op)
{
	bool path = state_creates(op->op), stat = state_answers_stat(op->op);
	wire_multi_header_encode(
		w, &(struct wire_multi_header){ .type = path && stat ? WIRE_OP_CREATE2 : op->op });
	if (path)
		rt_put_slice(w, op->path);
	if (stat) {
		struct wire_stat st = state_wire_stat(&op->stat);
		wire_stat_encode(w, &st);
	}
}

/* ZooKeeper: 0 for the operations before the refused one, its error, RUNTIME_INCONSISTENCY behind it. */
static void refusal_put(struct rt_writer *w, int err)
{
	wire_multi_header_encode(
		w, &(struct wire_multi_header){ .type = WIRE_OP_ERROR, .err = err });
	wire_error_response_encode(w, &(struct wire_error_response){ err });
}

static struct rt_slice answer_encode(
	const struct op_context *c, const struct write *ops, uint32_t count, uint32_t refused)
{
	size_t room = (size_t)(count + 1) * WIRE_MULTI_HEADER_BYTES;
	for (uint32_t i = 0; i < count; i++)
		room += WIRE_STAT_BYTES + rt_slice_size(ops[i].path);
	struct rt_writer w = rt_writer_of(feed_alloc(c->fb, room), room);
	const uint8_t *begin = w.p;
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

/* All operations of the body, or NULL when it is not one that this level takes. */
static struct write *ops_decode(struct rt_slice body, unsigned level, uint32_t *ret_count)
{
	uint32_t count = 0, raises = 0;
	struct write op;
	struct rt_reader r = rt_reader_of(body.p, body.len);
	while (op_next(&r, &op)) {
		/* A raise copies its node's data, so many of them would turn a small request into gigabytes. */
		if (op.op == WIRE_OP_PANDO_RAISE && (level < DISK_RAISE_LEVEL || ++raises > 1))
			return NULL;
		count++;
	}
	if (r.bad)
		return NULL;
	struct write *ops = rt_alloc(((size_t)count + 1) * sizeof *ops);
	r = rt_reader_of(body.p, body.len);
	for (uint32_t i = 0; i < count; i++)
		op_next(&r, &ops[i]);
	*ret_count = count;
	return ops;
}

bool multi_decodes(struct rt_slice body)
{
	struct write op;
	struct rt_reader r = rt_reader_of(body.p, body.len);
	while (op_next(&r, &op))
		continue;
	return !r.bad;
}

bool multi_grows(struct rt_slice body)
{
	struct write op;
	struct rt_reader r = rt_reader_of(body.p, body.len);
	while (op_next(&r, &op))
		if (state_grows(op.op, (struct rt_slice){ NULL, 0 }))
			return true;
	return false;
}

int op_multi(const struct op_context *outer, struct rt_slice body, struct rt_slice *ret_answer)
{
	struct op_context c = *outer;
	struct state *s = c.s;
	struct perm_cache perms = { 0 };
	uint32_t count = 0;
	struct write *ops = ops_decode(body, c.level, &count);
	if (ops == NULL)
		return ZK_MARSHALLING_ERROR;
	uint32_t changes = c.fb->change_count;
	uint64_t digest = s->digest;
	uint32_t refused = 0;
	c.undo = true;
	c.perms = &perms;
	for (; refused < count; refused++) {
		write_run(&c, &ops[refused]);
		if (ops[refused].err != ZK_OK)
			break;
	}
	if (refused < count) {
		undo_all(s);
		/* lists that a refused create brought and took with it were counted in and out */
		s->digest = digest;
		feed_truncate(c.fb, changes);
	} else {
		undo_forget(s);
	}
	*ret_answer = answer_encode(&c, ops, count, refused);
	rt_free(ops);
	return ZK_OK;
}
