#include "daemon/core/server/srv_int.h"

_Static_assert(OP_METRICS == SRV_OP_KINDS, "one histogram for each kind");

const char *srv_op_kind_name(unsigned kind)
{
	static const char *const names[SRV_OP_KINDS] = { "other", "create", "delete", "set_data",
		"set_acl", "multi", "close_session", "exists", "get_data", "get_children",
		"get_acl", "multi_read", "sync", "keys_read", "keys_write" };
	ASSERT(kind < SRV_OP_KINDS);
	return names[kind];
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
	enum op_metric kind = op_def(op)->metric;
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
