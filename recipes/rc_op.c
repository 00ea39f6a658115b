/* One thing that is waited for: see rc_int.h. */
#include "recipes/rc_int.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static void op_destroy(struct rc_refs *refs)
{
	struct rc_op *op = (struct rc_op *)refs;
	if (op->clean != NULL)
		op->clean(op);
	free(op);
}

static void op_end(struct rc_op *op, int result)
{
	op->over = true;
	pando_timer_free(op->timer);
	pando_timer_free(op->retry.timer);
	pando_watch_free(op->watch);
	pando_listener_free(op->listener);
	rc_forget(&op->calls);
	rc_withdraw(&op->calls, op->client, op, false);
	rc_op_end_turn(op);
	if (op->ending != NULL)
		op->ending(op, result);
}

void rc_op_finish(struct rc_op *op, int result)
{
	if (op->over)
		return;
	if (op->stage == RC_OP_STARTING) { /* L5 */
		op->stage = RC_OP_DECIDED;
		op->result = result;
		rc_forget(&op->calls);
		return;
	}
	if (op->stage == RC_OP_DECIDED)
		result = op->result;
	op_end(op, result);
	if (op->internal)
		op->done(op->client, result, op->arg);
	else if (op->done != NULL)
		RC_CALLBACK(op->client, op->done(op->client, result, op->arg));
	rc_unref(&op->refs);
}

void rc_op_finish_soon(struct rc_op *op, int result)
{
	if (op->result == PANDO_TIMED_OUT)
		op->result = result;
	pando_timer_start(op->timer, 0);
}

static void op_pause_over(struct pando *c, void *arg)
{
	struct rc_op *op = arg;
	op->look(op);
}

void rc_op_retry(struct rc_op *op)
{
	if (op->retry.timer == NULL)
		op->retry.timer = pando_timer_new(op->client, op_pause_over, op);
	if (op->retry.timer != NULL)
		rc_backoff_start(&op->retry, RC_BACKOFF_MAX_MS);
	else
		rc_op_finish(op, PANDO_NO_MEMORY);
}

bool rc_op_sent(struct rc_op *op, int result)
{
	if (rc_asked(&op->calls, result) == PANDO_OK)
		return true;
	rc_op_finish(op, result);
	return false;
}

struct rc_op *rc_op_answered(void *arg, const struct pando_reply *reply)
{
	struct rc_op *op = arg;
	if (!rc_answered(&op->calls))
		return NULL;
	int result = reply->result == PANDO_UNKNOWN ? reply->cause : reply->result;
	if ((result == PANDO_SESSION_EXPIRED || result == PANDO_CLOSED) && op->of_session)
		rc_op_finish(op, result);
	else if (reply->result == PANDO_CONNECTION_LOST || reply->result == PANDO_SESSION_EXPIRED)
		op->look(op); /* what was there before may not be now */
	else
		return op;
	return NULL;
}

void rc_op_pause(struct rc_op *op)
{
	if (op->until_ms != 0)
		pando_timer_start(op->timer, rc_op_left(op));
}

void rc_op_resume(struct rc_op *op)
{
	if (!op->over && op->stage != RC_OP_DECIDED)
		pando_timer_stop(op->timer);
}

static void op_dir_made(struct pando *c, const struct pando_reply *reply, void *arg)
{
	rc_op_resume(arg);
	struct rc_op *op = rc_op_answered(arg, reply);
	if (op != NULL && reply->result == PANDO_OK)
		op->look(op);
	else if (op != NULL)
		rc_op_finish(op, reply->result);
}

void rc_op_make_dir(struct rc_op *op, const char *path, size_t len, bool stays)
{
	char *dir = strndup(path, len);
	rc_op_pause(op);
	rc_op_sent(op, len == 0      ? PANDO_NO_NODE
		       : dir == NULL ? PANDO_NO_MEMORY
				     : rc_make_dir(op->client, dir, NULL, stays, op_dir_made, op));
	free(dir);
}

static void op_event(struct pando *c, const struct pando_event *event, void *arg)
{
	(void)c;
	struct rc_op *op = arg;
	if (op->told != NULL)
		op->told(op, event);
	else /* of a session's end op_state has told before; if the client is closed, looking tells */
		op->look(op);
}

static void op_late(struct pando *c, void *arg)
{
	(void)c;
	struct rc_op *op = arg;
	rc_op_finish(op, op->result);
}

/* Answers alone do not tell: pando finds what became of a write of the old session, and that may be good news. */
static void op_state(struct pando *c, enum pando_state state, void *arg)
{
	(void)c;
	struct rc_op *op = arg;
	if (state == PANDO_STATE_EXPIRED && op->of_session)
		rc_op_finish(op, PANDO_SESSION_EXPIRED);
	else if (state == PANDO_STATE_CLOSED)
		rc_op_finish(op, PANDO_CLOSED);
}

static pando_result_fn waiter_told;

/* False if done could not be called. What writes needs no listener as long as a request is on its way, whose answer
 * tells of any end. */
static bool op_begin(struct rc_op *op, int timeout_ms, bool writes)
{
	struct pando *c = op->client;
	op->timer = pando_timer_new(c, op_late, op);
	op->watch = pando_watch_new(c, op_event, op);
	bool listens = !writes || op->pauses;
	if (listens)
		op->listener = pando_listener_new(c, op_state, op);
	if (op->timer == NULL || op->watch == NULL || (op->listener == NULL && listens))
		return false;
	if (timeout_ms > 0 && !writes)
		pando_timer_start(op->timer, timeout_ms);
	op->internal |= op->done == waiter_told;
	op->stage = op->internal ? RC_OP_RUNNING : RC_OP_STARTING;
	op->look(op);
	if (op->stage != RC_OP_DECIDED) {
		op->stage = RC_OP_RUNNING;
		/* A listener that is made during the close does not hear of it. */
		return op->over || pando_state(c) != PANDO_STATE_CLOSED;
	}
	/* L5. If the client is closed before the timer fires, the listener stands in. */
	pando_timer_start(op->timer, 0);
	op->listener = op->listener ?: pando_listener_new(c, op_state, op);
	return op->listener != NULL && pando_state(c) != PANDO_STATE_CLOSED;
}

static int op_start(struct rc_op *op, int timeout_ms, bool writes)
{
	PANDO_GUARD(op->client);
	op->refs = (struct rc_refs){ 1, op_destroy };
	op->calls.owner = &op->refs;
	op->result = PANDO_TIMED_OUT;
	RC_HOLD(&op->refs);
	int rc = timeout_ms < PANDO_FOREVER ? PANDO_INVALID : guard.result;
	if (rc == PANDO_OK && !op_begin(op, timeout_ms, writes)) {
		rc = pando_state(op->client) == PANDO_STATE_CLOSED ? PANDO_CLOSED : PANDO_NO_MEMORY;
		op_end(op, rc);
	}
	if (rc != PANDO_OK)
		rc_unref(&op->refs);
	return rc;
}

int rc_op_start(struct rc_op *op, int timeout_ms) { return op_start(op, timeout_ms, false); }

int rc_op_start_writing(struct rc_op *op, int timeout_ms)
{
	op->until_ms = rc_deadline(op->client, timeout_ms);
	return op_start(op, timeout_ms, true);
}

int64_t rc_deadline(struct pando *c, int timeout_ms)
{
	return timeout_ms > 0 ? pando_now(c) + timeout_ms : 0;
}

int rc_time_left(struct pando *c, int64_t until_ms)
{
	int64_t left_ms = until_ms - pando_now(c);
	return until_ms == 0 ? PANDO_FOREVER : left_ms > 0 ? (int)left_ms : 1;
}

int rc_op_left(const struct rc_op *op) { return rc_time_left(op->client, op->until_ms); }

/* --- waiting ---------------------------------------------------------------------------------- */

bool rc_lock(struct pando *c, pthread_mutex_t *mutex)
{
	if (pando_may_wait(c) != PANDO_FORKED)
		return pthread_mutex_lock(mutex) == 0;
	struct timespec until; /* the child's own threads may have it for a moment */
	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec++;
	return pthread_mutex_timedlock(mutex, &until) == 0;
}

void rc_cond_init(pthread_cond_t *cond)
{
	pthread_condattr_t attr;
	pthread_condattr_init(&attr);
	pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
	pthread_cond_init(cond, &attr);
	pthread_condattr_destroy(&attr);
}

bool rc_wait_until(
	pthread_mutex_t *mutex, pthread_cond_t *changed, const bool *done, int timeout_ms)
{
	struct timespec until;
	clock_gettime(CLOCK_MONOTONIC, &until);
	until.tv_sec += timeout_ms / 1000;
	until.tv_nsec += timeout_ms % 1000 * 1000000L;
	if (until.tv_nsec >= 1000000000L) {
		until.tv_sec++;
		until.tv_nsec -= 1000000000L;
	}
	int rc = 0, cancel_state;
	pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state); /* it would keep the mutex */
	pthread_mutex_lock(mutex);
	while (!*done && rc != ETIMEDOUT)
		rc = timeout_ms <= 0 ? pthread_cond_wait(changed, mutex)
				     : pthread_cond_timedwait(changed, mutex, &until);
	bool in_time = *done;
	pthread_mutex_unlock(mutex);
	pthread_setcancelstate(cancel_state, NULL);
	return in_time;
}

struct rc_waiter {
	pthread_mutex_t mutex;
	pthread_cond_t changed;
	bool done;
	int result;
};

static void waiter_told(struct pando *c, int result, void *arg)
{
	(void)c;
	struct rc_waiter *w = arg;
	pthread_mutex_lock(&w->mutex);
	w->done = true;
	w->result = result;
	pthread_cond_signal(&w->changed);
	pthread_mutex_unlock(&w->mutex);
}

int rc_wait(struct pando *c, rc_start_fn *start, void *what)
{
	int rc = pando_may_wait(c);
	if (rc != PANDO_OK)
		return rc;
	struct rc_waiter w = { .done = false };
	pthread_mutex_init(&w.mutex, NULL);
	rc_cond_init(&w.changed);
	const struct pando_guard guard = pando_guard_enter(c);
	rc = start(c, what, waiter_told, &w);
	pando_guard_leave(&guard);
	if (rc == PANDO_OK)
		rc_wait_until(&w.mutex, &w.changed, &w.done, PANDO_FOREVER);
	pthread_cond_destroy(&w.changed);
	pthread_mutex_destroy(&w.mutex);
	return rc == PANDO_OK ? w.result : rc;
}

struct number_wait {
	rc_start_number_fn *start;
	void *what;
	int64_t number;
	pando_result_fn *done;
	void *arg;
};

static void number_told(struct pando *c, int result, int64_t number, void *arg)
{
	struct number_wait *w = arg;
	w->number = number;
	w->done(c, result, w->arg);
}

static int start_number(struct pando *c, void *what, pando_result_fn *done, void *arg)
{
	struct number_wait *w = what;
	w->done = done;
	w->arg = arg;
	return w->start(c, w->what, number_told, w);
}

int rc_wait_number(struct pando *c, rc_start_number_fn *start, void *what, int64_t *ret_number)
{
	struct number_wait w = { .start = start, .what = what };
	int rc = rc_wait(c, start_number, &w);
	if (rc == PANDO_OK && ret_number != NULL)
		*ret_number = w.number;
	return rc;
}

struct path_wait {
	rc_path_fn *start;
	const char *path;
	int timeout_ms;
};

static int start_path(struct pando *c, void *what, pando_result_fn *done, void *arg)
{
	const struct path_wait *w = what;
	return w->start(c, w->path, w->timeout_ms, done, arg);
}

int rc_wait_path(struct pando *c, rc_path_fn *start, const char *path, int timeout_ms)
{
	return rc_wait(c, start_path, &(struct path_wait){ start, path, timeout_ms });
}
