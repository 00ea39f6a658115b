/* What guards a job under a lock or a shard: its options, its signals, and the time that its session leaves it. */
#ifndef PANDO_LOCKS_GUARD_H
#define PANDO_LOCKS_GUARD_H

#include "tools/pando/lib/job/run.h"

/* Reads an option that is a duration, if it was given. False after a message. */
[[nodiscard]] bool guard_read_duration(
	struct app *a, const struct call *c, int option, int64_t *ret_ms);
/* Reads --grace, --forward, the health check and what else the command has of a job's options. OK, or USAGE after a
 * message. `is_service`: whatever those options. */
[[nodiscard]] int guard_read_options(
	struct app *a, const struct call *c, bool is_service, struct run_guard *ret);

enum { GUARD_FORWARDABLE = 6 };
struct guard_signals {
	struct sigaction actions[GUARD_FORWARDABLE];
};

/* A reload that goes to every instance must not end those that run no job. Returns what to restore. */
struct guard_signals guard_ignore_forwarded(const struct run_guard *guard);
void guard_restore_signals(const struct guard_signals *previous);

struct guard_time {
	int64_t left_ms; /* until the job must be dead */
	bool must_stop;
};

/* `noticed_ms` is what was left of the session at the disconnect, or 0 while connected. */
struct guard_time guard_time_left(struct pando *client, int64_t noticed_ms, int64_t grace_ms);

#endif
