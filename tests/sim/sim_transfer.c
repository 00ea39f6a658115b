/* Watches the snapshot chunks on every link. Unless a fault disturbs a transfer:
 *
 * X1  no byte is sent twice
 * X2  a chunk waits behind few others, so heartbeats and their answers keep their pace
 * X3  the sender keeps the log that follows the snapshot */
#include "tests/sim/sim.h"

#include "daemon/disk/data/data.h"
#include "schema/peer_gen.h"

#define QUEUE_US SECOND
#define QUEUE_BYTES (128 << 10) /* that may be sent before anything is known of the link */
#define STALL_US (20 * SECOND)  /* after which a transfer may be given up */

/* Changes whenever chunks or their acknowledgements may be lost. Each term of the sum only grows. */
static uint64_t disturbances(const struct sim *sim, const struct sim_link *l, uint64_t term)
{
	return l->epoch + sim->links[l->to][l->from].epoch + sim->check.strays + term +
	       sim->servers[l->to].snapshots_ended + sim->check.member_lists;
}

static void check_chunk(struct sim *sim, struct sim_link *l, const struct peer_state *m)
{
	struct sim_transfer *t = &l->transfer;
	struct sim_server *from = &sim->servers[l->from];
	if (m->offset < t->sent) /* X1 */
		sim_fail(sim,
			"server %u sends byte %llu of a snapshot to %u again, though none was lost",
			l->from, (unsigned long long)m->offset, l->to);
	int64_t queue_us = net_carry_us(sim, l, QUEUE_BYTES) + QUEUE_US + 2 * sim->plan.latency_us;
	if (t->idle_at_start && l->busy_until_us - sim->now_us > queue_us) /* X2 */
		sim_fail(sim, "server %u queues %lld ms of a snapshot for %u", l->from,
			(long long)((l->busy_until_us - sim->now_us) / MS), l->to);
	if (atomic_load(&data_enter(from)->gauges.log_first) > m->index + 1) /* X3 */
		sim_fail(sim, "server %u has compacted the log that %u needs after its snapshot",
			l->from, l->to);
}

void transfer_watch(struct sim *sim, struct sim_link *l, struct rt_slice message)
{
	struct rt_reader r = rt_reader_of(message.p, message.len);
	struct sim_transfer *t = &l->transfer;
	struct peer_header h;
	struct peer_append append;
	struct peer_state m;
	if (peer_header_decode(&r, &h) != 0)
		return;
	/* The member could follow the log after all. If it falls behind again, the same snapshot may do. */
	if (h.kind == PEER_MESSAGE_APPEND && peer_append_decode(&r, &append) == 0 &&
		append.prev_index != 0)
		t->number = 0;
	if (h.kind != PEER_MESSAGE_STATE || peer_state_decode(&r, &m) != 0 || m.bytes.len == 0)
		return;
	if (t->number != m.transfer)
		*t = (struct sim_transfer){ .number = m.transfer,
			.disturbances = disturbances(sim, l, h.term),
			.idle_at_start = l->busy_until_us <= sim->now_us,
			.sent_us = sim->now_us };
	const struct sim_server *to = &sim->servers[l->to];
	t->disturbed = t->disturbed || t->disturbances != disturbances(sim, l, h.term) ||
		       sim->now_us - t->sent_us > STALL_US || !to->up || data_was_troubled(to) ||
		       data_was_troubled(&sim->servers[l->from]);
	if (!t->disturbed)
		check_chunk(sim, l, &m);
	sim->check.chunks++;
	t->sent = m.offset + m.bytes.len;
	t->sent_us = sim->now_us;
}
