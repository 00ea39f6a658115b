/* sync: whoever reads behind it sees all that anybody had been told of when it was sent. It waits for a barrier; one
 * covers all syncs of the shard that were there when the driver asked for it, those farther behind in their
 * connections too. */
#include "daemon/core/server/srv_int.h"

uint64_t sync_next_barrier(struct srv *s)
{
	s->needs_barrier = true;
	return s->barrier + 1;
}

bool sync_passed(struct srv *s, struct srv_conn *c, size_t bytes)
{
	if (bytes <= c->sync.bytes)
		return true; /* it was there when the barrier was asked for that another has waited for */
	c->sync.barrier = sync_next_barrier(s);
	c->sync.bytes = c->in.len - c->in_at + (c->frames != NULL ? c->frames->later_bytes : 0);
	c->waits_since_ms = s->now_ms;
	return false;
}

void sync_ask_barrier(struct srv *s)
{
	if (s->needs_barrier)
		message_add(s, SRV_BARRIER)->number = (int64_t)++s->barrier;
	s->needs_barrier = false;
}

void srv_barrier_passed(struct srv *s, uint64_t number)
{
	ASSERT(number <= s->barrier);
	if (number > s->barrier_passed)
		s->barrier_passed = number;
	defer_barrier_passed(s);
	while (!rt_list_empty(&s->want_barrier)) {
		struct srv_conn *c = rt_list_entry(s->want_barrier.next, struct srv_conn, ready);
		if (c->sync.barrier > number)
			return;
		rt_list_remove(&c->ready);
		conn_mark_ready(s, c);
	}
}
