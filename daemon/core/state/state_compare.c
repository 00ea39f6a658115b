/* The comparisons that choose the branch of a conditional multi. */
#include "daemon/core/state/state_txn.h"

int txn_find_readable(const struct op_context *c, struct rt_slice path, const struct znode **ret)
{
	struct write check = { .op = WIRE_OP_CHECK, .q.check = { path, -1 } };
	write_run(c, &check);
	if (check.err == ZK_OK)
		*ret = state_find(c->s, path);
	else if (check.err == ZK_NO_NODE)
		txn_forget_failure(c);
	return check.err;
}

bool compares_valid(struct rt_vec compares)
{
	struct rt_reader r = rt_reader_of_vec(compares);
	struct wire_compare q;
	for (int32_t i = 0; i < compares.count; i++)
		if (wire_compare_decode(&r, &q) != 0 || q.path.p == NULL ||
			q.target > WIRE_COMPARE_TARGET_CHILDREN ||
			q.relation < WIRE_COMPARE_RELATION_LESS ||
			q.relation > WIRE_COMPARE_RELATION_GREATER_EQUAL)
			return false;
	return true;
}

static int64_t number_of(const struct state *s, const struct znode *n, uint8_t target)
{
	struct base_stat stat;
	state_stat_of(s, n, &stat);
	switch (target) {
	case WIRE_COMPARE_TARGET_VERSION:
		return stat.version;
	case WIRE_COMPARE_TARGET_CVERSION:
		return stat.cversion;
	case WIRE_COMPARE_TARGET_AVERSION:
		return stat.aversion;
	case WIRE_COMPARE_TARGET_CZXID:
		return stat.czxid;
	case WIRE_COMPARE_TARGET_MZXID:
		return stat.mzxid;
	case WIRE_COMPARE_TARGET_PZXID:
		return stat.pzxid;
	case WIRE_COMPARE_TARGET_OWNER:
		return stat.owner;
	default:
		ASSERT(target == WIRE_COMPARE_TARGET_CHILDREN);
		return stat.children;
	}
}

static int number_order(int64_t a, int64_t b) { return (a > b) - (a < b); }

bool txn_relation_holds(uint8_t relation, int order)
{
	return relation & (order < 0           ? WIRE_COMPARE_RELATION_LESS
				  : order == 0 ? WIRE_COMPARE_RELATION_EQUAL
					       : WIRE_COMPARE_RELATION_GREATER);
}

/* n is NULL for a missing node. */
static bool holds(const struct state *s, const struct znode *n, const struct wire_compare *q)
{
	ASSERT(q->relation >= WIRE_COMPARE_RELATION_LESS &&
		q->relation <= WIRE_COMPARE_RELATION_GREATER_EQUAL); /* compares_valid */
	int order;
	if (q->target == WIRE_COMPARE_TARGET_EXISTS)
		order = number_order(n != NULL, q->number);
	else if (n == NULL)
		return false;
	else if (q->target == WIRE_COMPARE_TARGET_DATA)
		order = txn_bytes_order(znode_data(n), q->data);
	else
		order = number_order(number_of(s, n, q->target), q->number);
	return txn_relation_holds(q->relation, order);
}

/* No short circuit: a missing permission must not stay unnoticed until the data change. */
struct wire_if_response compares_run(const struct op_context *c, struct rt_vec compares)
{
	struct wire_if_response outcome = { .first_false = -1 };
	uint32_t changes = c->fb->change_count;
	struct rt_reader r = rt_reader_of_vec(compares);
	for (int32_t i = 0; i < compares.count; i++) {
		struct wire_compare q;
		int rc = wire_compare_decode(&r, &q);
		ASSERT(rc == 0);
		const struct znode *n = NULL;
		int err = txn_find_readable(c, q.path, &n);
		if (err != ZK_OK && err != ZK_NO_NODE)
			return (struct wire_if_response){ .first_false = i, .err = err };
		if (outcome.first_false < 0 && !holds(c->s, n, &q))
			outcome.first_false = i;
	}
	ASSERT(c->fb->change_count == changes); /* they precede the multi's undo log */
	return outcome;
}
