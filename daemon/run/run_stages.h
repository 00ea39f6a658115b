/* How long batches of writes spend in the stages that the core sees, and whether the core is stuck.
 * The core writes; any thread may read the histograms and the atomics. Starts as zeros. */
#ifndef PANDO_RUN_STAGES_H
#define PANDO_RUN_STAGES_H

#include <stdatomic.h>

#include "daemon/base/histogram.h"
#include "daemon/core/node/node.h"

#define STAGE_MARKS 64u

struct run_stages {
	struct histogram queue, quorum, apply;
	atomic_llong iteration_began_us; /* 0 between two turns */

	/* The ends of batches that wait for their commit: a ring, oldest first. */
	struct {
		uint64_t index;
		int64_t appended_us;
	} marks[STAGE_MARKS];
	uint32_t first, count;
};

/* Begins an iteration of the core. What is appended or committed in it counts as of this time. */
void stages_begin_turn(struct run_stages *stages, int64_t now_us);
/* Ends the iteration, with the node's status after it. */
void stages_end_turn(struct run_stages *stages, const struct node_status *st);

#endif
