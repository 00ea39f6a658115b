/* A job's health check: a shell command that pando runs periodically, as its own child and so outside the job. */
#ifndef PANDO_HEALTH_CHECK_H
#define PANDO_HEALTH_CHECK_H

#include "tools/pando/lib/job/job_helpers.h"

struct health_check_options {
	/* NULL if there is no check. */
	const char *script;
	/* From the start of one check to that of the next, and so also the timeout of each. */
	int64_t interval_ms;
	/* Failures do not count for this long, or until a check has passed. */
	int64_t start_ms;
};

struct health_check {
	struct health_check_options options;
	/* The check runs with this command's environment. */
	const struct job_command *command;
	int64_t next_ms, counts_from_ms;
	/* Whether a check has been started and has yet to be evaluated. */
	bool pending;
	int failures;
};

/* Call it as the job starts. `command` must outlive h. */
void health_check_init(struct health_check *h, const struct health_check_options *options,
	const struct job_command *command);

/* After job_reap: evaluates a check that has exited or timed out, and starts one that is due. Returns false, after a
 * message, when too many in a row have failed. Otherwise call it again by h->next_ms. */
bool health_check_poll(struct health_check *h, struct job *job);

#endif
