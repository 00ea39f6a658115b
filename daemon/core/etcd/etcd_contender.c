/* A client may repeat its call at another member and get the lock, while the first member is stalled. The end of the
 * first call must not take that lock away:
 *
 * E1  every call puts the key, also one that is there, and leaves only if nobody has put it since
 * E2  a call that found the key there may be the holder's, so it leaves only if a contender is still ahead when that
 *     is applied */
#include "daemon/core/etcd/etcd_contender.h"

#include "schema/runtime/rt_auto.h"
#include "schema/wire_gen.h"

#define SESSION_TTL_MS 60000 /* of the lease for a contender that brings none */

/* Decodes a record that a shard has encoded, and that is therefore valid. */
#define DECODE(reader, record, ret)                                                                \
	(*(ret) = (struct record){ 0 },                                                            \
		record##_decode(reader, ret) == 0 ? (void)0 : UNREACHABLE(#record))

static struct keys_span only(struct rt_slice key)
{
	return (struct keys_span){ key, rt_slice_str("") };
}

static void take_lease(struct contender *c, int64_t lease)
{
	c->lease = lease;
	rt_buf_str(&c->key, lease < 0 ? "/-" : "/");
	rt_buf_hex(&c->key, lease < 0 ? -(uint64_t)lease : (uint64_t)lease);
	c->phase = CONTENDER_QUEUEING;
}

void contender_init(struct contender *c, struct keys_space space, struct rt_slice name,
	int64_t lease, struct rt_slice value)
{
	*c = (struct contender){
		.phase = CONTENDER_GRANTING, .space = space, .name_len = name.len
	};
	rt_buf_init(&c->key, SIZE_MAX);
	rt_buf_init(&c->value, SIZE_MAX);
	rt_buf_init(&c->ahead, SIZE_MAX);
	rt_buf_slice(&c->key, name);
	rt_buf_slice(&c->value, value);
	if (lease != 0)
		take_lease(c, lease);
}

void contender_done(struct contender *c)
{
	rt_buf_done(&c->key);
	rt_buf_done(&c->value);
	rt_buf_done(&c->ahead);
}

/* ---- Requests ---- */

/* A transaction with one comparison, in the making. */
struct draft {
	struct rt_buf compare, ops;
	struct rt_buf body; /* of the next operation */
	int32_t op_count;
	enum { IF_TRUE, IF_FALSE, EITHER_WAY } runs;
};

static void draft_init(struct draft *d)
{
	*d = (struct draft){ .op_count = 0 };
	rt_buf_init(&d->compare, SIZE_MAX);
	rt_buf_init(&d->ops, SIZE_MAX);
	rt_buf_init(&d->body, SIZE_MAX);
}

static void draft_begin(struct draft *d, struct rt_slice key, uint8_t target, int64_t revision)
{
	draft_init(d);
	RT_PUT(&d->compare, keys_compare, only(key), target, WIRE_COMPARE_RELATION_EQUAL, revision,
		rt_slice_str(""));
}

static void draft_add(struct draft *d, uint8_t kind)
{
	RT_PUT(&d->ops, keys_op, kind, { (const uint8_t *)"", 0, 0 }, rt_buf_view(&d->body));
	rt_buf_clear(&d->body);
	d->op_count++;
}

/* Appends a request, or without a space the body of an operation. */
static void draft_end(struct draft *d, const struct keys_space *space, struct rt_buf *out)
{
	struct rt_vec compares = { d->compare.p, (uint32_t)d->compare.len, 1 };
	struct rt_vec ops = { d->ops.p, (uint32_t)d->ops.len, d->op_count }, none = { ops.p, 0, 0 };
	struct keys_txn txn = { compares, d->runs != IF_FALSE ? ops : none,
		d->runs != IF_TRUE ? ops : none };
	if (space != NULL)
		RT_PUT(out, keys_txn_request, *space, txn);
	else
		RT_APPEND(out, keys_txn, &txn);
	rt_buf_done(&d->compare);
	rt_buf_done(&d->ops);
	rt_buf_done(&d->body);
}

static void put_enqueue(const struct contender *c, struct rt_buf *out)
{
	struct draft d;
	struct rt_slice key = contender_key(c);
	draft_begin(&d, key, KEYS_TARGET_CREATE_REVISION, 0);
	d.runs = EITHER_WAY; /* E1 */
	RT_PUT(&d.body, keys_put, .key = key, .value = rt_buf_view(&c->value), .lease = c->lease);
	draft_add(&d, KEYS_OP_KIND_PUT);
	RT_PUT(&d.body, keys_range, .span = only(key), .flags = KEYS_RANGE_FLAG_KEYS_ONLY);
	draft_add(&d, KEYS_OP_KIND_RANGE);
	draft_end(&d, &c->space, out);
}

/* The keys of all contenders. The span points into `end`. */
static struct keys_span queue_of(const struct contender *c, struct rt_buf *end)
{
	rt_buf_put(end, c->key.p, c->name_len);
	rt_buf_char(end, '/' + 1);
	return (struct keys_span){ rt_slice_of(c->key.p, end->len), rt_buf_view(end) };
}

/* Reads the contender just before this one, provided that this one is still there. */
static void put_look(const struct contender *c, struct rt_buf *out)
{
	struct draft d;
	AUTO(rt_buf_done) struct rt_buf end = { .max = SIZE_MAX };
	draft_begin(&d, contender_key(c), KEYS_TARGET_CREATE_REVISION, c->created);
	RT_PUT(&d.body, keys_range, .span = queue_of(c, &end), .limit = 1,
		.sort = KEYS_TARGET_CREATE_REVISION,
		.flags = KEYS_RANGE_FLAG_DESCENDING | KEYS_RANGE_FLAG_KEYS_ONLY,
		.max_create_revision = c->created - 1);
	draft_add(&d, KEYS_OP_KIND_RANGE);
	draft_end(&d, &c->space, out);
}

static void put_leave(
	const struct keys_space *space, struct rt_slice key, int64_t queued, struct rt_buf *out)
{
	struct draft d;
	draft_begin(&d, key, KEYS_TARGET_MOD_REVISION, queued); /* E1 */
	RT_PUT(&d.body, keys_delete, only(key), false);
	draft_add(&d, KEYS_OP_KIND_DELETE);
	draft_end(&d, space, out);
}

/* E2. A comparison holds for all keys or fails, so it fails if any is older. */
static void put_leave_if_waiting(const struct contender *c, struct rt_buf *out)
{
	struct draft d;
	AUTO(rt_buf_done) struct rt_buf end = { .max = SIZE_MAX };
	draft_init(&d);
	RT_PUT(&d.compare, keys_compare, queue_of(c, &end), KEYS_TARGET_CREATE_REVISION,
		WIRE_COMPARE_RELATION_GREATER, c->created - 1, rt_slice_str(""));
	d.runs = IF_FALSE;
	put_leave(NULL, contender_key(c), c->queued, &d.body);
	draft_add(&d, KEYS_OP_KIND_TXN);
	draft_end(&d, &c->space, out);
}

int32_t contender_request(struct contender *c, struct rt_buf *out)
{
	if (c->phase == CONTENDER_GRANTING) {
		RT_PUT(out, keys_grant_request, c->space,
			{ .ttl_ms = SESSION_TTL_MS, .note = rt_slice_str("") });
		return WIRE_OP_PANDO_KEYS_GRANT;
	}
	if (c->phase == CONTENDER_QUEUEING) {
		put_enqueue(c, out);
		return WIRE_OP_PANDO_KEYS_WRITE;
	}
	if (c->phase == CONTENDER_LOOKING) {
		put_look(c, out);
		return WIRE_OP_PANDO_KEYS_READ;
	}
	ASSERT(c->phase == CONTENDER_WATCHING);
	struct keys_space space = c->space;
	space.flags |= KEYS_SPACE_FLAG_STALE;
	RT_PUT(out, keys_watch_request, space, ++c->watch_id, only(rt_buf_view(&c->ahead)),
		c->looked + 1, KEYS_WATCH_FLAG_SIGNAL | KEYS_WATCH_FLAG_NO_PUTS);
	return WIRE_OP_PANDO_KEYS_WATCH;
}

/* ---- Answers ---- */

/* The result of a transaction whose last operation, if any has run, is a range of one pair at most. */
struct outcome {
	bool succeeded;
	int64_t revision;
	struct keys_pair pair; /* with an empty key for none */
};

static struct outcome outcome_of(struct rt_reader *answer)
{
	struct keys_txn_result txn;
	struct keys_op_result op = { 0 };
	struct keys_range_result range;
	DECODE(answer, keys_txn_result, &txn);
	struct outcome outcome = { .succeeded = txn.succeeded };
	for (struct rt_reader results = rt_reader_of_vec(txn.results); rt_left(&results) > 0;)
		DECODE(&results, keys_op_result, &op);
	if (op.kind != KEYS_OP_KIND_RANGE)
		return outcome;
	struct rt_reader r = rt_reader_of(op.body.p, op.body.len);
	DECODE(&r, keys_range_result, &range);
	outcome.revision = range.revision;
	r = rt_reader_of_vec(range.pairs);
	if (range.pairs.count > 0)
		DECODE(&r, keys_pair, &outcome.pair);
	return outcome;
}

static void take_place(struct contender *c, struct outcome own)
{
	ASSERT(own.pair.key.len > 0);
	c->created = own.pair.create_revision;
	c->queued = own.pair.mod_revision;
	c->must_leave = own.succeeded; /* E2 */
	rt_buf_done(&c->value);
	c->phase = CONTENDER_LOOKING;
}

static void take_look(struct contender *c, struct outcome ahead)
{
	c->looked = ahead.revision;
	c->must_leave = ahead.pair.key.len > 0;
	if (!c->must_leave) {
		c->phase = ahead.succeeded ? CONTENDER_HOLDING : CONTENDER_EXPIRED;
		return;
	}
	rt_buf_clear(&c->ahead);
	rt_buf_slice(&c->ahead, ahead.pair.key);
	c->phase = CONTENDER_WATCHING;
}

void contender_take_answer(struct contender *c, struct rt_reader *answer)
{
	if (c->phase == CONTENDER_GRANTING) {
		struct keys_lease_state state;
		DECODE(answer, keys_lease_state, &state);
		take_lease(c, state.lease.id);
	} else if (c->phase == CONTENDER_QUEUEING) {
		take_place(c, outcome_of(answer));
	} else if (c->phase == CONTENDER_LOOKING) {
		take_look(c, outcome_of(answer));
	} else {
		ASSERT(c->phase == CONTENDER_WATCHING);
		c->phase = CONTENDER_WAITING;
	}
}

bool contender_look_again(struct contender *c)
{
	ASSERT(c->phase <= CONTENDER_WAITING);
	if (c->phase < CONTENDER_LOOKING)
		return false;
	c->phase = CONTENDER_LOOKING;
	return true;
}

bool contender_leave(const struct contender *c, struct rt_buf *out)
{
	if (c->must_leave && c->queued == c->created)
		put_leave(&c->space, contender_key(c), c->queued, out);
	else if (c->must_leave)
		put_leave_if_waiting(c, out);
	return c->must_leave;
}

bool contender_undo(struct keys_space space, struct rt_reader *answer, struct rt_buf *out)
{
	struct outcome own = outcome_of(answer);
	if (own.succeeded) /* E2 */
		put_leave(&space, own.pair.key, own.pair.mod_revision, out);
	return own.succeeded;
}
