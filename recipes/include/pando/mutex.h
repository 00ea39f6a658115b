/* A lock that threads share and that is re-entrant per thread; see pando_mutex(3). */
#ifndef PANDO_MUTEX_H
#define PANDO_MUTEX_H

#include <pando/grant.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

struct pando_mutex;

/* Takes the arguments of pando_lock_new, but ignores the options `reentrant` and `again`. The callback receives the
 * grant of the thread concerned, and must not drop or free it. The client must have been started with
 * pando_start_thread. It returns NULL on failure. */
struct pando_mutex *pando_mutex_new(
	struct pando *c, const char *path, const struct pando_grant_options *options);

/* As pando_grant_use_kazoo_names. Call it before any thread uses the mutex. */
void pando_mutex_use_kazoo_names(struct pando_mutex *mutex);
/* As pando_grant_use_curator_names. Call it before any thread uses the mutex. */
void pando_mutex_use_curator_names(struct pando_mutex *mutex);

/* Releases the lock, whichever thread holds it, and frees the handle. No other thread may be using it. A thread that
 * exits does not release the lock. NULL is fine. */
void pando_mutex_free(struct pando_mutex *mutex);

/* Acquires the lock for the calling thread, with the results of pando_grant_take. If the thread holds it already, this
 * counts one more level without asking the server. If it has been lost, the result is the reason, such as
 * PANDO_SESSION_EXPIRED, PANDO_NO_NODE or PANDO_CLOSED, until the thread has unlocked it fully. */
int pando_mutex_lock(struct pando_mutex *mutex, int timeout_ms);

/* The same, but returns PANDO_TIMED_OUT instead of waiting for another thread or process. */
int pando_mutex_try(struct pando_mutex *mutex);

/* Undoes one successful lock of the calling thread. The last one releases the lock. If the lock was lost meanwhile, it
 * returns the reason, and still counts. In a thread that has not locked the mutex, it returns PANDO_WRONG_TIME and
 * changes nothing. */
int pando_mutex_unlock(struct pando_mutex *mutex);

/* Whether the calling thread holds the lock now, in the sense of pando_grant_held. */
bool pando_mutex_held(struct pando_mutex *mutex);

/* The calling thread's grant, for pando_multi_check_grant, pando_grant_fence and the other
 * functions that only inspect one. It belongs to the mutex and is valid until the thread's last
 * unlock. NULL if this thread has not locked it. */
struct pando_grant *pando_mutex_grant(struct pando_mutex *mutex);

#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
