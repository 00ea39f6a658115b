/* Checks that each read index covers everything that any server had applied when the read began.
 *
 * The clients check their reads too, but an index that is too low seldom shows there: the message that confirms it
 * usually commits the missing entries as well. So this looks inside the node. */
#include "tests/sim/sim.h"

#include "daemon/core/node/node_int.h"

void reads_check(struct sim_server *s)
{
	const struct node *n = s->p->node;
	struct sim_reads *reads = &s->reads;
	for (size_t i = 0; i < n->read_count; i++) {
		const struct node_reading *read = &n->reads[i];
		struct sim_read *begun = &reads->recent[read->raft_number % SIM_READS];
		if (read->raft_number > reads->newest) {
			reads->newest = read->raft_number;
			*begun = (struct sim_read){ read->raft_number, s->sim->check.applied };
		}
		if (begun->number == read->raft_number && read->index < begun->applied)
			sim_fail(s->sim,
				"server %u has read index %llu, but entry %llu was applied before "
				"the read began",
				s->id, (unsigned long long)read->index,
				(unsigned long long)begun->applied);
	}
}
