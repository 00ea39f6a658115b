/* Carries the node's verdict on memory (node/node_budget.h) to the shards, and logs when it changes. */
#include "daemon/disk/data/data_int.h"

#include "schema/runtime/rt_auto.h"

static void log_change(
	const struct data *r, const struct memory_status *now, const struct budget_verdict *before)
{
	AUTO(rt_buf_done) struct rt_buf whose = { .max = 64 };
	if (now->limit_server == (uint32_t)r->conf->server_id)
		rt_buf_str(&whose, "this server");
	else
		rt_buf_fmt(&whose, "server %u", now->limit_server);
	unsigned long long tree = now->tree_bytes, limit = now->limit_bytes;
	if (now->verdict.full && !before->full)
		say(RUN_CONF_ERROR,
			"the memory budget is used up: the tree takes %llu bytes and %.*s can hold %llu; writes that "
			"grow the tree are refused, deletes still work; delete nodes (see `pando du`), or give "
			"that server more memory (memoryBudgetBytes)",
			tree, (int)whose.len, (const char *)whose.p, limit);
	else if (before->full && !now->verdict.full)
		say(RUN_CONF_INFO,
			"the tree fits the memory budget again (%llu of %llu bytes); accepting writes that grow it",
			tree, limit);
	else if (now->verdict.low && !before->low)
		say(RUN_CONF_WARN,
			"the memory budget is nearly used up: the tree takes %llu bytes and %.*s can hold %llu; "
			"delete nodes (see `pando du`), or give that server more memory (memoryBudgetBytes)",
			tree, (int)whose.len, (const char *)whose.p, limit);
}

void memory_publish(struct data *r, const struct memory_status *now, struct budget_verdict *inout)
{
	const struct budget_verdict *v = &now->verdict;
	uint64_t in_flight = 2 * r->budget.pending_bytes, on_disk = space_in_flight_bytes(r);
	in_flight = on_disk < in_flight ? on_disk : in_flight;
	atomic_store_explicit(&r->gauges.tree_bytes, now->occupied_bytes, memory_order_relaxed);
	atomic_store(&r->gauges.memory_full, v->full);
	atomic_store_explicit(&r->gauges.request_bytes_max, v->request_bytes, memory_order_relaxed);
	atomic_store_explicit(&r->gauges.in_flight_bytes_max,
		v->in_flight_bytes < in_flight ? v->in_flight_bytes : in_flight,
		memory_order_relaxed);
	if (v->full != inout->full || v->low != inout->low)
		log_change(r, now, inout);
	*inout = *v;
}

void data_shard_conditions(struct data *r, uint32_t shards, struct srv_conditions *inout)
{
	inout->stop_writes = atomic_load(&r->gauges.stop_writes);
	inout->throttle_writes = atomic_load(&r->gauges.hold_writes);
	inout->refuse_growth = data_refuses_growth(r);
	inout->memory = (struct srv_memory){ .full = atomic_load(&r->gauges.memory_full),
		.reply_bytes = budget_work_bytes(&r->budget, atomic_load(&r->gauges.tree_bytes)),
		.request_bytes = atomic_load(&r->gauges.request_bytes_max),
		.in_flight_bytes = atomic_load(&r->gauges.in_flight_bytes_max) / shards };
}

void data_log_budget(const struct data *r)
{
	const struct budget *b = &r->budget;
	struct state_counts counts;
	state_counts(node_state(r->node), &counts);
	say(RUN_CONF_INFO,
		"memory budget %llu bytes: the tree takes %llu and may grow to %llu; client buffers may take %llu, "
		"pending writes %llu, watch history %llu; at most %llu sessions",
		(unsigned long long)b->total_bytes, (unsigned long long)budget_tree_bytes(&counts),
		(unsigned long long)b->tree_bytes, (unsigned long long)b->client_bytes,
		(unsigned long long)b->pending_bytes, (unsigned long long)b->watch_history_bytes,
		(unsigned long long)b->sessions);
}

uint64_t data_spare_memory_bytes(const struct data *r, const struct state *view)
{
	struct state_counts counts;
	state_counts(view, &counts);
	return r->budget.tree_bytes == 0
		       ? UINT64_MAX
		       : budget_unused_bytes(&r->budget, budget_occupied_bytes(&counts));
}
