#include "daemon/server/srv_int.h"

enum kind {
	KIND_OTHER,
	KIND_CREATE,
	KIND_DELETE,
	KIND_SET_DATA,
	KIND_SET_ACL,
	KIND_MULTI,
	KIND_CLOSE_SESSION,
	KIND_EXISTS,
	KIND_GET_DATA,
	KIND_GET_CHILDREN,
	KIND_GET_ACL,
	KIND_MULTI_READ,
	KIND_SYNC,
};
_Static_assert(KIND_SYNC + 1 == SRV_OP_KINDS, "one histogram for each kind");

const char *srv_op_kind_name(unsigned kind)
{
	static const char *const names[SRV_OP_KINDS] = { "other", "create", "delete", "set_data",
		"set_acl", "multi", "close_session", "exists", "get_data", "get_children",
		"get_acl", "multi_read", "sync" };
	return names[kind];
}

static enum kind kind_of(int32_t op)
{
	static const uint8_t kinds[] = {
		[WIRE_OP_CREATE] = KIND_CREATE,
		[WIRE_OP_CREATE2] = KIND_CREATE,
		[WIRE_OP_CREATE_CONTAINER] = KIND_CREATE,
		[WIRE_OP_CREATE_TTL] = KIND_CREATE,
		[WIRE_OP_DELETE] = KIND_DELETE,
		[WIRE_OP_SET_DATA] = KIND_SET_DATA,
		[WIRE_OP_SET_ACL] = KIND_SET_ACL,
		[WIRE_OP_MULTI] = KIND_MULTI,
		[WIRE_OP_EXISTS] = KIND_EXISTS,
		[WIRE_OP_GET_DATA] = KIND_GET_DATA,
		[WIRE_OP_GET_CHILDREN] = KIND_GET_CHILDREN,
		[WIRE_OP_GET_CHILDREN2] = KIND_GET_CHILDREN,
		[WIRE_OP_GET_ACL] = KIND_GET_ACL,
		[WIRE_OP_MULTI_READ] = KIND_MULTI_READ,
		[WIRE_OP_SYNC] = KIND_SYNC,
	};
	if ((uint32_t)op < sizeof kinds)
		return kinds[op];
	if (state_is_txn_op(op))
		return KIND_MULTI;
	if (op == WIRE_OP_PANDO_CHILDREN_PAGE)
		return KIND_GET_CHILDREN;
	return op == WIRE_OP_CLOSE_SESSION ? KIND_CLOSE_SESSION : KIND_OTHER;
}

static void observe(struct latency *l, struct latency_run *run, uint32_t now_us)
{
	histogram_observe(&l->durations[run->kind], now_us - run->since_us, run->count);
	run->count = 0;
}

void latency_note(struct latency *l, int32_t op, uint32_t since_us)
{
	if (op == WIRE_OP_PING)
		return;
	enum kind kind = kind_of(op);
	struct latency_run *run = &l->open[kind];
	if (run->count > 0 && run->since_us == since_us) {
		run->count++;
		return;
	}
	if (run->count > 0 && l->closed_count < LATENCY_RUNS)
		l->closed[l->closed_count++] = *run;
	else if (run->count > 0)
		observe(l, run, l->now_us); /* short by the length of this turn */
	*run = (struct latency_run){ .since_us = since_us, .kind = kind, .count = 1 };
}

void latency_flush(struct latency *l, uint32_t now_us)
{
	for (unsigned kind = 0; kind < SRV_OP_KINDS; kind++)
		if (l->open[kind].count > 0)
			observe(l, &l->open[kind], now_us);
	while (l->closed_count > 0)
		observe(l, &l->closed[--l->closed_count], now_us);
}

void srv_clock_us(struct srv *s, int64_t now_us)
{
	s->latency.now_us = (uint32_t)now_us;
	latency_flush(&s->latency, s->latency.now_us);
}
