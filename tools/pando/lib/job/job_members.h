/* Which of a command's descendants are its job, and which are daemons.
 *
 * A backup that runs gpg leaves gpg-agent behind, and a deployment leaves nginx. Neither is work that the lock guards,
 * and both have said so to the kernel. So where the job `spares_daemons`:
 *
 * D1  A process that has left the job's session, and whose parent has exited, is a daemon, and so are its descendants
 *     outside that session. Everything else is the job, also the child of a living sudo, which has its own session.
 * D2  Stopping the job ends parents, which must not turn their children into daemons. So before any signal is sent,
 *     every session in which the job has a process is bound: from then on it counts as the job's own.
 * D3  A signal to the process group ends parents before a supervisor can act. So the innermost one keeps noting the
 *     job's sessions, and such a signal also binds those of the last moments, as if it had come a little earlier.
 * D4  Only the innermost supervisor declares that nothing but daemons is left. Every process of the job descends from
 *     one of its children, and only it removes those, so its walk of /proc cannot miss them all.
 * D5  The job may end a parent itself, as `timeout su -c ...` does, and so orphan work that never meant to detach. A
 *     session in which two surveys have found the job is a step's; a daemon that forks and detaches is not seen so.
 *     Once the command has failed, a step's session counts as the job's own if its leader is gone. A living leader may
 *     be a server whose starter waited for it, as pg_ctl does. So it counts only if the status tells of a timeout or a
 *     signal, and it was part of the job until the last moments. */
#ifndef PANDO_JOB_MEMBERS_H
#define PANDO_JOB_MEMBERS_H

#include "tools/pando/lib/job/job.h"

/* The supervisor that adopts the job's orphans. */
pid_t job_innermost(const struct job *job);

/* Whether nothing is left that job_stop would wait for. */
bool job_is_over(const struct job *job);

/* The job's processes, parents first, for procs_done. */
struct procs job_processes(const struct job *job);

/* The daemons that the job has started, without their descendants, for procs_done. */
struct procs job_daemons(const struct job *job);

/* D2. `was_hit`: processes may have died already of what stops the job (D3). Only the first call decides that. */
void job_bind_sessions(struct job *job, bool was_hit);

/* D3 and D4, for any supervisor after job_reap. `news`: a child may have exited since the last call. Returns the
 * milliseconds until the next call is due, at most limit_ms. */
int job_survey(struct job *job, bool news, int limit_ms);

#endif
