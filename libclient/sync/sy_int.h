/* What is behind a struct pando: the machine (core), its input and output (loop), and who may touch them
 * when.
 *
 * Only the holder of the guard (sy_guard.h) touches the machine. Callbacks run on the machine's owner: the client's own
 * thread, or with pando_start the caller's. The program's other threads post their requests, watches and timers and
 * wake the owner, so that they need not wait while it sends and receives.
 *
 * The lock protects `requests`, `errands`, `objects`, `closing`, `running`, `listeners` and all struct cl_post. `ended`
 * is set under both the guard and the lock, which are taken in that order. Neither is held during a callback of the
 * program. */
#ifndef PANDO_LIBCLIENT_SY_INT_H
#define PANDO_LIBCLIENT_SY_INT_H

#include <pthread.h>

#include "libclient/core/cl.h"
#include "libclient/loop/lp.h"
#include "libclient/sync/sy_guard.h"
#include "schema/runtime/rt_list.h"

enum post_kind { POST_REQUEST, POST_WATCH, POST_TIMER };

struct posts {
	struct cl_post *first;
	struct cl_post **end;
};

enum closing { CLOSING_NOT, CLOSING_END, CLOSING_LEAVE };

/* TLS_UNUSABLE keeps a program that ignores a failed pando_set_tls from connecting in the clear. */
enum tls_choice { TLS_UNCHOSEN, TLS_CHOSEN, TLS_UNUSABLE };

struct pando {
	unsigned process; /* which: see handle_check */
	struct cl_config config;
	bool has_request_limit; /* of the program's own; otherwise it follows the servers' */
	struct lp lp;
	enum tls_choice tls_choice;
	struct cl *cl; /* NULL before the start */
	void *recipes_slot;
	bool threaded;
	bool gone;  /* closed in a callback: freed when that returns */
	int busy;   /* calls of the machine that may call back */
	pthread_t thread;
	unsigned
		refs; /* its owner's, until pando_close has done its work, and those of pando_ref */
	bool ended;   /* that work is done: nothing is left but the memory */

	pthread_mutex_t alone; /* held by whoever runs in pando_run once it has ended */

	struct {
		pthread_mutex_t mutex;
		pthread_t holder; /* atomic; 0 for nobody */
		unsigned suspensions;
		bool loop_sleeps;   /* and nobody has woken it */
		bool loop_has_work; /* that came while it slept */
	} guard;
	/* Keeps wake_fd open while a thread writes to it. Unlike `lock`, the woken loop does not take it. */
	pthread_mutex_t fd_lock;

	struct client_log {
		pando_log_fn *fn;
		void *arg;
		int64_t session_id; /* the latest */
		/* When the running callback and this turn of the loop began, and when the next is due; 0: not known. */
		int64_t callback_ms, turn_ms, due_ms;
	} log;

	pthread_mutex_t lock;
	pthread_cond_t idle;     /* a callback has returned that somebody waits for */
	struct posts requests;
	bool has_requests;    /* atomic */
	struct posts errands; /* of pando_run */
	struct posts objects; /* watches and timers */
	/* The watch or timer whose callback runs. If that closes the client, others run inside it. */
	struct cl_post *running, *running_outer;
	bool running_is_stopped; /* a timer, by another thread */
	enum closing closing;
	uint8_t passwd[CL_PASSWD_BYTES]; /* a copy for other threads */
	pando_state_fn *state_fn;
	void *state_arg;
	struct listeners {
		struct rt_list live;
		struct rt_list dead; /* freed during a walk of `live`, and still in it */
		uint64_t changes; /* of state, so far */
		int telling;      /* a callback may close the client, which is another change */
		bool closed;
	} listeners;
};

/* 0, or why this handle cannot be used: PANDO_INVALID (NULL), PANDO_FORKED, PANDO_CLOSED. */
int handle_check(const struct pando *c);
enum { LAST_ERROR_BYTES = 512 };
/* Sets the last error to what handle_check says, or else to PANDO_NO_MEMORY. Returns NULL. */
void *constructor_failed(const struct pando *c);
/* Whether callbacks run on this thread: the caller is on the client's thread, or the client has none. */
bool owns(const struct pando *c);

/* The guard alone, without the rest of pando_guard_enter and pando_guard_leave. */
void guard_lock(struct pando *c);
void guard_unlock(struct pando *c);

/* As PANDO_GUARD, but free if the caller knows that it is `guarded`. A lock makes dozens of such calls. */
#define GUARD_UNLESS(c, guarded)                                                                   \
	const struct pando_guard guard __attribute__((cleanup(guard_leave_if_taken), unused)) =    \
		(guarded) ? (struct pando_guard){ 0 } : pando_guard_enter(c)
static inline void guard_leave_if_taken(const struct pando_guard *guard)
{
	if (guard->client != NULL)
		pando_guard_leave(guard);
}

/* What sy_log.c is told. log_failure is an lp's on_failure. */
void log_failure(void *client, const char *text);
void log_state(struct pando *c, enum pando_state state);
void log_callback_begins(struct pando *c);
void log_callback_ended(struct pando *c);
void log_turn_begins(struct pando *c);
void log_turn_ended(struct pando *c);

/* Before the start: follows the environment unless pando_set_tls was called. 0 or PANDO_TLS_FAILED. */
int tls_prepare(struct pando *c);

/* Takes r over, and sets what cl_request_set does. As pando_..._async return. */
int call_start(
	struct pando *c, struct cl_request *r, int timeout_ms, pando_done_fn *done, void *arg);
/* The same, and waits. As the blocking calls return. */
int call_wait(
	struct pando *c, struct cl_request *r, int timeout_ms, struct pando_reply **ret_reply);

/* Hands over a watch or a timer whose post was changed, under the lock. */
void post_object(struct pando *c, struct cl_post *post, enum post_kind kind);
/* Submits the posted requests, under the guard. It never calls back. */
void posts_take_requests(struct pando *c);
/* The owner takes everything that was posted. */
void posts_take(struct pando *c);
/* The same, for the last time: nothing is posted any more. */
void posts_end(struct pando *c);

/* Tells the state callback, and then all listeners (sy_listen.c); the client's owner only. */
void listeners_tell(struct pando *c, enum pando_state state);
/* When nobody can use them any more. */
void listeners_done(struct pando *c);

#endif
