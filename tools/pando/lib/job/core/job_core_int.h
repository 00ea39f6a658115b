/* What the files of the job's core share. */
#ifndef PANDO_JOB_CORE_INT_H
#define PANDO_JOB_CORE_INT_H

#include "tools/pando/lib/job/core/job_core.h"

/* From a signal to the group until pando has acted on it. */
enum { JOB_NOTICE_MS = 750 };

/* The flags of a stop. */
enum {
	JOB_STOPS = 1,          /* so that they are not 0 */
	JOB_GROUP_HAS_IT = 2,   /* pando's process group has had SIGTERM already */
	JOB_LOCK_PASSED_ON = 4, /* so a suspended process is killed instead of resumed */
	JOB_WAS_HIT = 8,        /* processes may have died already of what stops the job */
	JOB_NO_DEADLINE = 16    /* the grace period begins only with a later stop */
};

static inline int64_t job_least(int64_t a, int64_t b) { return a < b ? a : b; }

/* Adds an action. `proc` may be NULL. */
void job_act(struct job_core *j, enum job_verb verb, int value, const struct proc *proc);

/* Orders SIGTERM and begins the grace period, each unless a supervisor has done so. */
void job_stop(struct job_core *j, unsigned flags, int64_t now_ms);

/* J3: once the deadline has passed, the job is killed even if the session turns out to be alive. */
void job_check_deadline(struct job_shared *s, int64_t now_ms);

/* D2. `was_hit`: processes may have died already of what stops the job (D3). Only the first call counts. */
void job_bind(struct job_core *j, bool was_hit, int64_t now_ms);

/* Sorts the table and notes its members' sessions. `finds_steps`: this is a regular survey of a running command. */
size_t job_note_sessions(struct job_core *j, struct procs *table, bool finds_steps, int64_t now_ms);

/* D6: keeps what the next survey has to know of this sorted table. */
void job_remember(struct job_core *j, const struct procs *table);

#endif
