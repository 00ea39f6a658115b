/* pando's signal handlers while a job runs. Every catchable signal that would kill pando is recorded instead, so that
 * it can stop the job and release the lock. */
#ifndef PANDO_JOB_SIGNALS_H
#define PANDO_JOB_SIGNALS_H

#include <stdint.h>

/* Installs handlers that add to the set *received, which must live until job_signals_end. Signals that are ignored
 * (nohup) stay so, unless they are in `forwarded`. Returns a descriptor that becomes readable after every handled
 * signal, SIGCHLD included, or -1 with errno set. Calls do not nest. */
int job_signals_begin(_Atomic uint64_t *received, uint64_t forwarded);

/* Whether a signal is one of those that are recorded. */
bool job_signals_recorded(int sig);

/* Makes the descriptor readable. This also works in a child that keeps the descriptors for which job_signals_uses is
 * true. */
void job_signals_wake(void);
bool job_signals_uses(int fd);

/* Empties the descriptor. */
void job_signals_drain(void);

/* Before exec: restores the dispositions and the mask that pando was started with. */
void job_signals_reset(void);

/* Restores the previous handlers and closes the descriptor. Signals still in `received` go to app_request_stop. */
void job_signals_end(void);

#endif
