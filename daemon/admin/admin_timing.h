/* Reports clocks and round trips: metrics for mntr, and log lines when something is wrong. */
#ifndef PANDO_ADMIN_TIMING_H
#define PANDO_ADMIN_TIMING_H

#include "daemon/core/node/node.h"
#include "schema/runtime/rt_buf.h"

/* The largest difference between this server's wall clock and that of a reachable member. */
int64_t timing_skew_ms(const struct node_status *st);

/* What has been logged already. One for the core thread; starts as zeros. */
struct timing_logger {
	int64_t next_ms;
	int64_t stepped_ms;
	int64_t election_ms;
	int64_t skew_logged_ms; /* 0 while the clocks agree */
	bool log_ahead;
	uint64_t handovers;
};

/* Call after every event-loop iteration; now_ms is monotonic. */
void timing_log(struct timing_logger *t, const struct node_status *st, int64_t now_ms);

#endif
