/* One thing that is waited for: see rc_int.h. */
#include "recipes/rc_int.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>

static void op_free(struct rc_op *op)
{
	if (op->clean != NULL)
		op->clean(op);
	free(op);
}

void rc_op_finish(struct rc_op *op, int result)
{
	if (op->over)
		return;
	op->over = true;
	op->result = result;
	pando_timer_free(op->timer);
	pando_watch_free(op->watch);
	pando_listener_free(op->listener);
	rc_forget(&op->calls);
	if (op->ending != NULL)
		op->ending(op, result);
	/* Until the function returns nothing else may free it. */
	op->calls.waiting++;
	op->done(op->client, result, op->arg);
	if (--op->calls.waiting == 0)
		op_free(op);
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
	if (!rc_answered(&op->calls)) {
		if (op->over && op->calls.waiting == 0)
			op_free(op);
		return NULL;
	}
	int result = reply->result == PANDO_UNKNOWN ? reply->cause : reply->result;
	if ((result == PANDO_SESSION_EXPIRED || result == PANDO_CLOSED) && op->of_session)
		rc_op_finish(op, result);
	else if (reply->result == PANDO_CONNECTION_LOST || reply->result == PANDO_SESSION_EXPIRED)
		op->look(op); /* what was there before may not be now */
	else
		return op;
	return NULL;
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
	rc_op_finish(arg, PANDO_TIMED_OUT);
}

/* Answers alone do not tell: pando finds what became of a write of the old session, and that may be good news. */
static void op_state(struct pando *c, enum pando_state state, void *arg)
{
	(void)c;
	if (state == PANDO_STATE_EXPIRED)
		rc_op_finish(arg, PANDO_SESSION_EXPIRED);
}

struct starting {
	struct rc_op *op;
	int timeout_ms;
	int result;
};

/* All of it at home: nothing can end the operation before it has begun. */
static void start_at_home(void *arg)
{
	struct starting *s = arg;
	struct rc_op *op = s->op;
	struct pando *c = op->client;
	op->timer = pando_timer_new(c, op_late, op);
	op->watch = pando_watch_new(c, op_event, op);
	if (op->of_session)
		op->listener = pando_listener_new(c, op_state, op);
	if (op->timer != NULL && op->watch != NULL && (op->listener != NULL || !op->of_session)) {
		if (s->timeout_ms > 0)
			pando_timer_start(op->timer, s->timeout_ms);
		op->look(op);
		return;
	}
	s->result = pando_state(c) == PANDO_STATE_CLOSED ? PANDO_CLOSED : PANDO_NO_MEMORY;
	pando_timer_free(op->timer);
	pando_watch_free(op->watch);
	pando_listener_free(op->listener);
	if (op->ending != NULL)
		op->ending(op, s->result);
	op_free(op);
}

int rc_op_start(struct rc_op *op, int timeout_ms)
{
	struct starting s = { .op = op, .timeout_ms = timeout_ms, .result = PANDO_OK };
	int rc = pando_run(op->client, start_at_home, &s);
	if (rc != PANDO_OK)
		op_free(op);
	return rc == PANDO_OK ? s.result : rc;
}

int rc_op_start_writing(struct rc_op *op, int timeout_ms)
{
	op->until_ms = timeout_ms > 0 ? pando_now(op->client) + timeout_ms : 0;
	return rc_op_start(op, PANDO_FOREVER);
}

int rc_op_left(const struct rc_op *op)
{
	int64_t left_ms = op->until_ms - pando_now(op->client);
	return op->until_ms == 0 ? PANDO_FOREVER : left_ms > 0 ? (int)left_ms : 1;
}

/* --- waiting ---------------------------------------------------------------------------------- */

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
	int rc = 0;
	pthread_mutex_lock(mutex);
	while (!*done && rc != ETIMEDOUT)
		rc = timeout_ms <= 0 ? pthread_cond_wait(changed, mutex)
				     : pthread_cond_timedwait(changed, mutex, &until);
	bool in_time = *done;
	pthread_mutex_unlock(mutex);
	return in_time;
}

struct rc_waiter {
	rc_start_fn *start;
	void *what;
	struct pando *client;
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

static void waiter_start(void *arg)
{
	struct rc_waiter *w = arg;
	int rc = w->start(w->client, w->what, waiter_told, w);
	if (rc != PANDO_OK)
		waiter_told(w->client, rc, w);
}

int rc_wait(struct pando *c, rc_start_fn *start, void *what)
{
	int rc = pando_may_wait(c);
	if (rc != PANDO_OK)
		return rc;
	struct rc_waiter w = { .start = start, .what = what, .client = c };
	pthread_mutex_init(&w.mutex, NULL);
	rc_cond_init(&w.changed);
	rc = pando_run(c, waiter_start, &w);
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
