/* Slows writes down when they come faster than the state file takes them. Room for more comes back only at the end of
 * each of its transactions, which may take seconds: who used it all up at once would then stand still for so long.
 *
 * So in the last quarter below a limit, to use up a share of the room that is left costs the same share of a
 * transaction's time. However fast writes come, a third of that quarter is left after one such time. No clock. */
#ifndef PANDO_RUN_BRAKE_H
#define PANDO_RUN_BRAKE_H

#include <stdbool.h>
#include <stdint.h>

/* Nobody waits for less: while it holds, it has to be asked so often. */
#define BRAKE_STEP_MS 4

/* Zeroed at first. */
struct run_brake {
	uint64_t waiting; /* when it was last asked */
	double until_ms;  /* what has been used is paid for then */
};

/* Whether writes wait now; to be asked whenever `waiting` has changed. That and the limit are in any one unit. */
static inline bool brake_holds(struct run_brake *b, uint64_t waiting, uint64_t limit,
	int64_t transaction_ms, int64_t now_ms)
{
	uint64_t onset = limit - limit / 4, before = b->waiting > onset ? b->waiting : onset;
	if (waiting < before || b->until_ms < (double)now_ms)
		b->until_ms = (double)now_ms;
	b->waiting = waiting;
	if (waiting >= limit)
		return true;
	if (waiting > before)
		b->until_ms += (double)transaction_ms * (double)(waiting - before) /
			       (double)(limit - before);
	return b->until_ms > (double)(now_ms + BRAKE_STEP_MS);
}

#endif
