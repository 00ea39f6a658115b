/* Running another program while the session stays alive. core/job_core.h has the design. */
#ifndef PANDO_RUN_H
#define PANDO_RUN_H

#include "tools/pando/cli/app.h"
#include "tools/pando/lib/job/health_check.h"

/* For a program that, with the rest of its job, may run only while a lock is held. */
struct run_guard {
	struct job_rules rules; /* run_program adds those that describe pando's own process */
	bool names_daemons;     /* that it leaves */
	/* Called regularly: milliseconds until the job must be dead, whatever the grace period. May be NULL. */
	int64_t (*time_left)(void *arg);
	void *arg;
	struct health_check_options health;
	/* Zeroed shared memory, for a caller that must see it too; or NULL. */
	struct job_shared *shared;

	/* Set by the caller's callbacks: */
	bool over;      /* the job has to stop, */
	bool passed_on; /* and the next holder may be running already */

	/* Set by run_program: */
	bool overdue;     /* the job was killed because time_left ran out */
	bool interrupted; /* by SIGINT */
	bool unhealthy;   /* the job was stopped because its health check failed */
};

/* Runs argv, found in PATH, and waits for it. It gets PANDO_SERVERS and the `count` strings NAME=VALUE of env. guard
 * may be NULL. Returns its exit status, 128 + N if signal N killed it, or a status after a message if it was not
 * started. Ctrl-C is left to the program. Any other signal that would kill pando stops the program, so callers check
 * app_told_to_end before they go on. */
[[nodiscard]] int run_program(struct app *a, char *const *argv, const char *const *env,
	size_t count, struct run_guard *guard);

/* OK, or FAILED after a message if a guarded job's processes could not be found. */
[[nodiscard]] int run_check_proc(struct app *a);

/* The same without a guard, for a program that is of no use unless pando can log in. When servers refuse that, it gets
 * SIGTERM, and the result is NOT_ALLOWED. `withdraw` is called before the program is stopped for a signal. */
[[nodiscard]] int run_registered(
	struct app *a, char *const *argv, void (*withdraw)(void *arg), void *arg);

#endif
