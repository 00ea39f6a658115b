#include "daemon/core/consul/consul_query.h"

/* A read after a wait needs no second barrier: the member is at least as far as at the first. */
bool consul_query_is_local(const struct consul_query *q)
{
	return (q->allows_stale && !q->catches_up) || q->has_waited;
}

/* The next read is linearizable, so an index that is still higher must be another cluster's. */
bool consul_query_must_catch_up(struct consul_query *q, int64_t newest_index)
{
	if (!q->allows_stale || q->catches_up || (uint64_t)newest_index >= q->min_index)
		return false;
	q->catches_up = true;
	return true;
}

enum consul_step consul_query_step(
	struct consul_query *q, struct consul_found found, int64_t *ret_index)
{
	if (consul_query_must_catch_up(q, found.revision))
		return CONSUL_READ_AGAIN;
	/* Patroni compares a key's index with its ModifyIndex. But a restore may have taken that back behind the
	 * caller's index, and only last_change has risen then. */
	bool is_of_key = found.modify_index != 0 && (uint64_t)found.modify_index >= q->min_index;
	int64_t index = is_of_key ? found.modify_index : found.last_change;
	ASSERT(index > 0 && index <= found.revision);
	if (!q->is_over && (uint64_t)index <= q->min_index) {
		q->has_waited = true;
		return CONSUL_WAIT;
	}
	*ret_index = index;
	return CONSUL_ANSWER;
}

/* After a change the query is answered whatever the index. A client that still has the index of another cluster then
 * sees it fall and starts afresh, instead of missing every change. COMPACTED says only that the member cannot tell. */
void consul_query_wake(struct consul_query *q, const struct keys_notice *notice)
{
	q->is_over |= notice == NULL || notice->kind != KEYS_NOTICE_KIND_COMPACTED;
}
