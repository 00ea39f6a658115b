/* A client's guard: the lock under which its state machine and its recipes run. libpando exports these functions for
 * libpando-recipes alone, and this header is not installed.
 *
 * The client's thread holds the guard except while it sleeps or runs the program's code. Any other thread can therefore
 * take it without waiting for a callback. That thread finds the client as a callback would, so it may do whatever a
 * callback may, except to call the program back.
 *
 * A callback that is registered under the guard is the library's own, and runs under it too. */
#ifndef PANDO_LIBCLIENT_SY_GUARD_H
#define PANDO_LIBCLIENT_SY_GUARD_H

#include <pando/pando.h>
#include <pthread.h>

#pragma GCC visibility push(default)

struct pando_guard {
	/* NULL unless this is the thread's outermost entry. */
	struct pando *client;
	/* PANDO_OK, or why the guard was not taken: PANDO_INVALID or PANDO_FORKED. */
	int result;
	int cancel_state;
};

/* Take and release the guard, together with a reference to the client. Entries nest, and the client may be closed. */
struct pando_guard pando_guard_enter(struct pando *c);
void pando_guard_leave(const struct pando_guard *guard);

/* Declares `guard`, which is held until the end of the block. */
#define PANDO_GUARD(c)                                                                             \
	const struct pando_guard guard                                                             \
		__attribute__((cleanup(pando_guard_leave), unused)) = pando_guard_enter(c)

/* Whether the calling thread holds it. The remaining functions require that. */
bool pando_guard_is_held(const struct pando *c);

/* Release the guard for a callback of the program, and take it again. Only where callbacks run. */
void pando_guard_suspend(struct pando *c);
void pando_guard_resume(struct pando *c);
/* Whether any thread is between those two. */
bool pando_guard_is_suspended(const struct pando *c);
/* Whether this thread is, for any client. It needs no guard. */
bool pando_guard_is_in_callback(void);

/* Locks a mutex under which the program's code runs, and may be waiting for the guard. So it suspends the guard rather
 * than wait with it. */
void pando_guard_lock_mutex(struct pando *c, pthread_mutex_t *mutex);

/* Frees up to `limit` reads, or writes, with that callback argument, if no server can have seen them. Their callbacks
 * are not called. Returns their number. */
unsigned pando_guard_withdraw(struct pando *c, const void *arg, bool writes, unsigned limit);

/* Adds a check of a holder's node, which that session owns. The multi fails with PANDO_NOT_HELD if the node or the
 * session is gone, and is not sent once the client can no longer rely on the session. These two need no guard. */
int pando_guard_fence(struct pando_multi *m, const char *node, int64_t session_id);
/* Makes running the multi fail with that result, and returns it. */
int pando_guard_refuse_multi(struct pando_multi *m, int result);

/* A place in the client for the recipes' own use, at first NULL. They leave nothing in it that must be freed. */
void **pando_guard_slot(struct pando *c);

/* Passes a message to the program's log. It suspends the guard. */
void pando_guard_log(struct pando *c, enum pando_log_level level, const char *message);

#pragma GCC visibility pop

#endif
