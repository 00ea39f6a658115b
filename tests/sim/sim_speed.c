/* Leaders that hand over for being slow. Once progress is due:
 *
 * H1  a leader that is far slower than a majority hands over
 * H2  one that is no slower than any other member does not, however slow all of them are */
#include "tests/sim/sim.h"

#include "schema/disk_gen.h"

/* Beyond any doubt, which pandod's thresholds leave for less. */
#define FAR_SLOWER_US (100 * MS)
#define SETTLED_US (30 * SECOND) /* after which no measurement is from the time of the faults */

/* Whether the mask makes that server slower than some other member. */
static bool singles_out(uint32_t mask, uint32_t members, uint32_t id)
{
	return (mask >> id & 1) && (members & ~mask) != 0;
}

void speed_check(struct sim_server *s, const struct node_status *st)
{
	struct sim *sim = s->sim;
	const struct sim_plan *p = &sim->plan;
	if (st->handover.count == s->handovers)
		return;
	s->handovers = st->handover.count;
	if (st->handover.reason == NODE_STALLED_DISK)
		return;
	sim->check.handovers++;
	sim_say(sim, "server %u hands over to %u: its %s takes %lld ms, against %lld", s->id,
		st->handover.to, st->handover.reason == NODE_SLOW_DISK ? "disk" : "network",
		(long long)st->handover.own_ms, (long long)st->handover.majority_ms);
	uint32_t members = 0;
	for (uint32_t i = 0; i < st->member_count; i++)
		members |= 1U << st->members[i].server_id;
	bool slower = st->handover.reason == NODE_SLOW_DISK
			      ? singles_out(p->slow, members, s->id)
			      : singles_out(p->far, members, s->id) ||
					singles_out(p->narrow, members, s->id);
	bool settled = sim->check.healed_us != 0 && sim->now_us - sim->check.healed_us > SETTLED_US;
	if (!slower && settled) /* H2 */
		sim_fail(
			sim, "server %u hands over, though it is no slower than the others", s->id);
}

/* H1 */
bool speed_leader_must_go(struct sim *sim)
{
	const struct sim_plan *p = &sim->plan;
	const struct sim_server *leader = server_leader(sim);
	bool slow_disk = (p->slow >> leader->id & 1) && p->sync_us >= FAR_SLOWER_US;
	bool distant = (p->far >> leader->id & 1) && 2 * p->latency_us >= FAR_SLOWER_US;
	if (!slow_disk && (!distant || sim->edits.priorities))
		return false;
	struct node_status st;
	node_status(leader->p->node, &st);
	uint32_t voters = 0, fast = 0;
	for (uint32_t i = 0; i < st.member_count; i++) {
		const struct sim_server *s = &sim->servers[st.members[i].server_id];
		if (!st.members[i].votes)
			continue;
		if (s->p->config.level_max < DISK_LEVEL)
			return false;
		voters++;
		fast += s->handovers == 0 && !((p->slow | p->far | p->narrow) >> s->id & 1);
	}
	return 2 * fast > voters;
}
