/* What a transaction shows by itself: whether it is well formed and within the limits, and what it weighs. */
#include "daemon/core/state/keys/keyspace_int.h"

#define SMALL_KEYS ((uint64_t)KEYS_TXN_KEYS / KEYS_SMALL_FRACTION)
#define RANGE_FLAGS                                                                                \
	(KEYS_RANGE_FLAG_DESCENDING | KEYS_RANGE_FLAG_KEYS_ONLY | KEYS_RANGE_FLAG_COUNT_ONLY |     \
		KEYS_RANGE_FLAG_LAST_CHANGE)
#define ETCD_PUT_FLAGS                                                                             \
	(KEYS_PUT_FLAG_PREVIOUS | KEYS_PUT_FLAG_KEEP_VALUE | KEYS_PUT_FLAG_SAME_LEASE)
#define LOCK_FLAGS (KEYS_PUT_FLAG_ACQUIRE | KEYS_PUT_FLAG_RELEASE)

bool branch_next(struct rt_reader *r, struct decoded_op *ret)
{
	if (rt_left(r) == 0 || keys_op_decode(r, &ret->op) != 0)
		return false;
	struct rt_reader body = rt_reader_of(ret->op.body.p, ret->op.body.len);
	switch (ret->op.kind) {
	case KEYS_OP_KIND_RANGE:
		return keys_range_decode(&body, &ret->range) == 0;
	case KEYS_OP_KIND_PUT:
		return keys_put_decode(&body, &ret->put) == 0;
	case KEYS_OP_KIND_DELETE:
		return keys_delete_decode(&body, &ret->delete) == 0;
	case KEYS_OP_KIND_TXN:
		return keys_txn_decode(&body, &ret->txn) == 0;
	default:
		return ret->op.kind == KEYS_OP_KIND_CHECK;
	}
}

struct rt_slice keyspace_first_put_path(struct rt_reader *body, struct path_scratch *scratch)
{
	struct keys_txn_request q;
	struct decoded_op d;
	if (keys_txn_request_decode(body, &q) != 0)
		return (struct rt_slice){ 0 };
	struct rt_reader ops = rt_reader_of_vec(q.txn.success);
	size_t most = sizeof scratch->bytes;
	if (!branch_next(&ops, &d) || d.op.kind != KEYS_OP_KIND_PUT || d.put.key.len > most)
		return (struct rt_slice){ 0 };
	/* The buffer starts at its maximum size, and so is never reallocated. */
	struct rt_buf path = { .p = scratch->bytes, .cap = most, .max = most };
	key_path(keyspace_key_root(q.space.root, q.space.dialect), d.put.key, &path);
	return rt_slice_of(path.p, path.overflow ? 0 : path.len);
}

struct survey {
	const struct keys_space *space;
	struct keyspace_txn_facts facts;
	bool has_large_key;
	uint32_t releases, empty_releases; /* among the puts; and those without a value */
	uint32_t single_answers;           /* pairs of single keys that it returns or copies */
	uint32_t wide_spans;               /* that can hold several keys */
	uint64_t new_bytes;                /* of the keys and directories that it can create */
};

static void note_fault(struct survey *v, uint8_t status)
{
	if (v->facts.status == KEYS_STATUS_OK)
		v->facts.status = status;
}

static void survey_span(struct survey *v, struct keys_span span, bool is_returned)
{
	if (span.key.len == 0)
		note_fault(v, KEYS_STATUS_EMPTY_KEY);
	if (keyspace_span_is_single(span))
		v->single_answers += is_returned;
	else
		v->wide_spans++;
}

static void survey_compares(struct survey *v, struct rt_vec compares)
{
	struct rt_reader r = rt_reader_of_vec(compares);
	struct keys_compare q;
	while (rt_left(&r) > 0 && keys_compare_decode(&r, &q) == 0) {
		v->facts.compares++;
		v->facts.is_malformed |= q.target < KEYS_TARGET_VERSION ||
					 q.target > KEYS_TARGET_MOD_IF_PRESENT ||
					 q.relation < WIRE_COMPARE_RELATION_LESS ||
					 q.relation > WIRE_COMPARE_RELATION_GREATER_EQUAL;
		survey_span(v, q.span, false);
	}
}

static bool put_is_valid(const struct keys_put *q, uint8_t dialect)
{
	if (dialect == KEYS_DIALECT_ETCD)
		return (q->flags & ~ETCD_PUT_FLAGS) == 0 && q->user_flags == 0;
	return (q->flags & ~(KEYS_PUT_FLAG_PREVIOUS | LOCK_FLAGS)) == 0 &&
	       (q->flags & LOCK_FLAGS) != LOCK_FLAGS;
}

static void survey_put(struct survey *v, const struct keys_put *q)
{
	v->facts.puts++;
	v->facts.is_malformed |= !put_is_valid(q, v->space->dialect);
	survey_span(v, (struct keys_span){ .key = q->key },
		q->flags & (KEYS_PUT_FLAG_PREVIOUS | KEYS_PUT_FLAG_KEEP_VALUE));
	if (q->flags & KEYS_PUT_FLAG_RELEASE) {
		v->releases++;
		v->empty_releases += q->value.len == 0;
	}
	if (key_limit(q->key) != COST_WITHIN_LIMITS) {
		v->has_large_key = true;
		return;
	}
	/* The memory budget counts each znode's whole path. */
	uint64_t path_bytes = v->space->root.len;
	for (uint32_t i = 0; i < q->key.len; i++) {
		uint8_t byte = q->key.p[i];
		path_bytes += byte > 0x1f && byte < 0x7f && byte != '%' ? 1 : 3;
		v->new_bytes += byte == '/' ? LIMIT_TXN_NODE_WEIGHT + path_bytes : 0;
	}
	v->new_bytes += path_bytes;
}

static void survey_txn(struct survey *v, const struct keys_txn *q, int32_t most_ops);

static void survey_branch(struct survey *v, struct rt_vec ops, int32_t most_ops)
{
	struct rt_reader r = rt_reader_of_vec(ops);
	for (int32_t i = 0; i < ops.count; i++) {
		struct decoded_op d;
		if (!branch_next(&r, &d)) {
			v->facts.is_malformed = true;
			return;
		}
		if (d.op.guards.count > (int32_t)KEYS_TXN_OPS)
			note_fault(v, KEYS_STATUS_TOO_MANY_OPS);
		survey_compares(v, d.op.guards);
		if (d.op.kind == KEYS_OP_KIND_RANGE) {
			v->facts.ranges++;
			v->facts.is_malformed |= d.range.sort > KEYS_TARGET_VALUE ||
						 (d.range.flags & ~RANGE_FLAGS);
			v->facts.reads_past |= d.range.revision > 0;
			survey_span(v, d.range.span, true);
		} else if (d.op.kind == KEYS_OP_KIND_PUT) {
			survey_put(v, &d.put);
		} else if (d.op.kind == KEYS_OP_KIND_DELETE) {
			v->facts.deletes++;
			survey_span(v, d.delete.span, d.delete.previous);
		} else if (d.op.kind == KEYS_OP_KIND_TXN) {
			survey_txn(v, &d.txn, most_ops);
		}
	}
}

/* Each level of nesting uses up at least one operation, which bounds the recursion. */
static void survey_txn(struct survey *v, const struct keys_txn *q, int32_t most_ops)
{
	int32_t ops = q->compares.count > q->success.count ? q->compares.count : q->success.count;
	ops = q->failure.count > ops ? q->failure.count : ops;
	if (ops > most_ops) {
		note_fault(v, KEYS_STATUS_TOO_MANY_OPS);
		return;
	}
	survey_compares(v, q->compares);
	survey_branch(v, q->success, most_ops - ops);
	survey_branch(v, q->failure, most_ops - ops);
}

static struct survey survey_of(const struct keys_txn_request *q)
{
	struct survey v = { .space = &q->space,
		.facts.is_malformed = !keyspace_is_valid(&q->space) };
	survey_txn(&v, &q->txn, KEYS_TXN_OPS);
	uint32_t writes = v.facts.puts + v.facts.deletes;
	if (v.facts.is_malformed || v.facts.status != KEYS_STATUS_OK)
		return v;
	if (q->space.dialect == KEYS_DIALECT_ETCD && v.facts.puts > 0 && writes > 1 &&
		txn_has_duplicates(&q->txn, writes))
		note_fault(&v, KEYS_STATUS_DUPLICATE_KEY);
	if (v.has_large_key)
		note_fault(&v, KEYS_STATUS_KEY_TOO_LARGE);
	if (v.facts.reads_past && writes > 0)
		note_fault(&v, KEYS_STATUS_PAST_IN_WRITE);
	return v;
}

struct keyspace_txn_facts keyspace_txn_check(const struct keys_txn_request *q)
{
	return survey_of(q).facts;
}

bool keyspace_expand_write(struct txn_expansion *sum, const struct keys_txn_request *q)
{
	struct survey v = survey_of(q);
	sum->survey.keys_status = v.facts.is_malformed ? KEYS_STATUS_OK : v.facts.status;
	sum->survey.grows = v.facts.puts > v.empty_releases;
	sum->survey.only_releases = v.facts.puts == v.releases;
	sum->survey.is_small = q->space.flags & KEYS_SPACE_FLAG_SMALL;
	sum->parts += v.facts.puts;
	sum->keys += v.new_bytes;
	/* Answers are not kept, so they count as copies. */
	if (sum->survey.is_small && sum->level >= DISK_PRICE_LEVEL) {
		/* Apply's limits are for the whole request, however many operations it has. */
		sum->copies += v.single_answers + v.wide_spans > 0 ? KEYS_SMALL_ANSWER_BYTES : 0;
		sum->deletes += v.wide_spans > 0 ? SMALL_KEYS * LIMIT_TXN_NODE_WEIGHT : 0;
		return !v.facts.is_malformed;
	}
	if (!sum->survey.is_small) {
		sum->copies += (uint64_t)v.single_answers * KEYS_REQUEST_BYTES;
		sum->is_heavy = v.wide_spans > 0 || sum->copies > WIRE_TXN_BYTES_MAX;
	} else if (v.single_answers > 0) {
		/* Further answers count in full, since apply ignores the flag below PRICE_LEVEL. */
		sum->copies += KEYS_SMALL_ANSWER_BYTES +
			       (uint64_t)(v.single_answers - 1) * sum->data_bytes;
	}
	sum->deletes += (uint64_t)v.wide_spans * WIRE_TXN_NODES_MAX * LIMIT_TXN_NODE_WEIGHT;
	return !v.facts.is_malformed;
}
