/* The life cycle of every recipe: how its memory is kept, how it retries, and how it reports a failure.
 *
 * L1  the program, each unanswered request and each function that goes on after a program's callback hold one
 *     reference each. A callback may free its object and close the client, which runs further callbacks inside it
 * L2  freeing an object cancels its watches and timers and forgets its requests, so nothing new enters it
 * L3  a single call (struct rc_op) ends with a refusal. What the program has asked for once and for all (struct
 *     rc_object, a grant with `again`, the removal of a node) reports the refusal once, and retries with a backoff
 * L4  the program's callbacks run without the guard (RC_CALLBACK). Meanwhile other threads can do anything to an object
 *     but free it
 * L5  a call that does not block never calls the program back, whose thread may hold a lock that the callback takes.
 *     An outcome that is known at once is left to a timer */
#ifndef PANDO_RC_LIFE_H
#define PANDO_RC_LIFE_H

#include <pando/recipe.h>
#include <pthread.h>

#include "libclient/sync/sy_guard.h"

/* --- the program's callbacks ------------------------------------------------------------------ */

/* L4. The call's arguments are evaluated without the guard. */
#define RC_CALLBACK(c, ...)                                                                        \
	do {                                                                                       \
		struct pando *const rc_client = (c);                                               \
		pando_guard_suspend(rc_client);                                                    \
		__VA_ARGS__;                                                                       \
		pando_guard_resume(rc_client);                                                     \
	} while (0)

/* Calls the program's visitor of a cache or of settings, whose mutex this thread holds. */
#define RC_VISIT(...) (rc_visits++, __VA_ARGS__, rc_visits--)
extern _Thread_local unsigned rc_visits;

/* Like pando_run, but fn runs under the guard. It may call the program back. */
int rc_run(struct pando *c, pando_run_fn *fn, void *arg);
/* The same for an fn that does not. It stays on the calling thread unless it has to wait for a callback. A caller that
 * holds the guard, such as a constructor that fails, does not wait. */
int rc_run_between_callbacks(struct pando *c, pando_run_fn *fn, void *arg);
/* Only waits for the callback that is running, if any. */
void rc_await_callback(struct pando *c);

/* --- references ------------------------------------------------------------------------------- */

/* The first member of the counted object. Any thread may hold a reference, so destroy only frees memory. */
struct rc_refs {
	unsigned count;
	void (*destroy)(struct rc_refs *refs);
};

/* Returns refs. */
struct rc_refs *rc_ref(struct rc_refs *refs);
void rc_unref(struct rc_refs *refs);

/* L1. Holds a reference until the end of the block. */
#define RC_HOLD(refs)                                                                              \
	struct rc_refs *const rc_held __attribute__((cleanup(rc_unhold), unused)) = rc_ref(refs)
static inline void rc_unhold(struct rc_refs *const *held) { rc_unref(*held); }

/* Unanswered requests. Replies come in order and once each, so starting over only has to skip that many replies. */
struct rc_calls {
	struct rc_refs *owner;
	unsigned waiting;
	unsigned skip; /* of the next replies, which belong to an earlier attempt */
};

/* Counts a request if `result`, which its asynchronous function has returned, is PANDO_OK. Returns result. */
int rc_asked(struct rc_calls *calls, int result);
/* Call this for each reply. If it returns false, skip the reply: the owner may have been freed. */
bool rc_answered(struct rc_calls *calls);
/* Skips the replies to all requests so far. */
void rc_forget(struct rc_calls *calls);
/* After rc_forget, withdraws the unsent reads, or writes, that have this callback argument. True if there were any. */
bool rc_withdraw(struct rc_calls *calls, struct pando *c, const void *arg, bool writes);

/* --- retries ---------------------------------------------------------------------------------- */

#define RC_BACKOFF_MAX_MS 5000

struct rc_backoff {
	struct pando_timer *timer;
	int64_t ceiling_ms; /* of the last pause; 0 after a success */
};

/* Starts the timer. The pause doubles with each call up to max_ms, and half of it is random. */
void rc_backoff_start(struct rc_backoff *backoff, int64_t max_ms);
void rc_backoff_reset(struct rc_backoff *backoff);
/* Whether a failure may be temporary: it is caused neither by the client's end nor by the request itself. */
bool rc_may_pass(int result);

/* --- objects that follow the tree until they are freed ---------------------------------------- */

struct rc_object;

/* All but destroy run under the guard, while a reference is held. */
struct rc_class {
	/* Sends the first requests: at the start, in each new session and after a failure. */
	void (*start)(struct rc_object *object);
	void (*session_ended)(struct rc_object *object); /* may be NULL */
	/* Is not called again when the same failure repeats. May be NULL. */
	void (*failed)(struct rc_object *object, int result);
	/* Repeats each rc_object_report that still applies; may be NULL. */
	void (*report_all)(struct rc_object *object);
	void (*stop)(struct rc_object *object);    /* L2, for its own watches */
	void (*destroy)(struct rc_object *object); /* its own memory; may be NULL */
};

/* The first member of the recipe's own struct. */
struct rc_object {
	struct rc_refs refs;
	const struct rc_class *class;
	struct pando *client;
	char *path;
	struct rc_calls calls;
	struct rc_backoff retry;
	struct pando_listener *listener;
	bool running;  /* from start until it fails or is freed */
	bool starting; /* L5 */
	bool freed;
	pando_failure_fn *on_failure;
	void *failure_arg;
	const char *failed_path;

	pthread_mutex_t mutex;        /* for the recipe's own fields that other threads read */
	pthread_mutex_t result_mutex; /* for what follows */
	pthread_cond_t changed;
	bool settled; /* it has succeeded or failed */
	int result;
};

/* A zeroed struct of that size; NULL, with the last error set, if there is no memory. */
void *rc_object_new(const struct rc_class *class, size_t bytes, struct pando *c, const char *path);
/* Ends a constructor, under the guard. Returns the object, or frees it and fails as above if it is not `complete` or
 * cannot start. */
void *rc_object_start(struct rc_object *object, bool complete);
/* Any thread may call these three. rc_object_free accepts NULL. */
void rc_object_free(struct rc_object *object);
int rc_object_wait(struct rc_object *object, int timeout_ms);
int rc_object_on_failure(struct rc_object *object, pando_failure_fn *fn, void *arg);

/* The rest may run the program's callbacks. A caller that continues must hold a reference, and check `running`. */

/* Forgets its requests, and calls start. */
void rc_object_restart(struct rc_object *object);
/* A watch's callback that restarts the object in arg. */
pando_watch_fn rc_object_on_event;
/* Counts a request. If the request was not accepted, fails the object and returns false. */
bool rc_object_sent(struct rc_object *object, int result);
/* Whether a reply needs looking at. The end of a connection, a session or the client is dealt with here. */
bool rc_object_answered(struct rc_object *object, const struct pando_reply *reply);
/* L3. path must live as long as the object. */
void rc_object_fail_at(struct rc_object *object, int result, const char *path);
void rc_object_fail(struct rc_object *object, int result);
/* Records a success. Returns true if the object had failed or had not settled yet. */
bool rc_object_succeed(struct rc_object *object);
/* Makes rc_object_wait block again. */
void rc_object_unsettle(struct rc_object *object);
/* Calls on_failure, for a failure that does not stop the object. */
void rc_object_report(struct rc_object *object, int result, const char *path);

#endif
