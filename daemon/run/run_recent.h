/* Measures how the last minute went: stalls of the process, and packet loss on its links. */
#ifndef PANDO_RUN_RECENT_H
#define PANDO_RUN_RECENT_H

#include <signal.h>

#include "daemon/admin/admin_report.h"
#include "daemon/base/window.h"

struct run;

/* Starts as zeros. */
struct run_recent {
	struct window stalled_ms;
	int64_t links_due_ms;                      /* the core's */
	struct admin_link links[NODE_MEMBERS_MAX]; /* under the mutex of run.standing */
};

/* Waits for one of the signals, and returns it. Meanwhile the calling thread measures stalls. */
int recent_await_signal(struct run_recent *recent, const sigset_t *signals);
/* For the core, in each iteration. */
void recent_sample_links(struct run *r, const struct node_status *st, int64_t now_ms);
/* Fills *ret, from any thread. */
void recent_report(struct run *r, int64_t now_ms, struct admin_recent *ret);

#endif
