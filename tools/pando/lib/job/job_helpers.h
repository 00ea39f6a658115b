/* The helper processes between pando and its command; core/job_core.h explains them. */
#ifndef PANDO_JOB_HELPERS_H
#define PANDO_JOB_HELPERS_H

#include "tools/pando/lib/job/job.h"

struct job_command {
	char *const *argv;
	const char *const *env; /* NAME=VALUE, added to ours */
	size_t env_count;
};

/* Takes main's own argv, which the helpers overwrite with their names. Everything else has to use a copy. */
void job_helpers_init(char **argv);

/* Starts the helpers and the command, after job_signals_begin. Returns 0 or an errno. */
int job_helpers_start(struct job *job, const struct job_command *command);

/* In a child: executes the command, with the job's environment and the signal state that pando was started with. */
_Noreturn void job_exec(const struct job *job, const struct job_command *command);

/* In a child that lives on: closes the files that a command would not inherit, such as pando's socket. */
void job_close_own_files(void);

/* Ends and reaps the helpers, also after a failed start. What is left of the job runs on unsupervised. */
void job_helpers_dismiss(struct job *job);

#endif
