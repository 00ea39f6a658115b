#include "recipes/rc_life.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "common/policy/own_subtree.h"
#include "recipes/rc_int.h"

#define BACKOFF_FIRST_MS 100

/* --- the program's callbacks ------------------------------------------------------------------ */

_Thread_local unsigned rc_visits;

struct guarded_call {
	struct pando *client;
	pando_run_fn *fn;
	void *arg;
};

static void run_guarded(void *arg)
{
	const struct guarded_call *call = arg;
	PANDO_GUARD(call->client);
	call->fn(call->arg);
}

int rc_run(struct pando *c, pando_run_fn *fn, void *arg)
{
	return pando_run(c, run_guarded, &(struct guarded_call){ c, fn, arg });
}

int rc_run_between_callbacks(struct pando *c, pando_run_fn *fn, void *arg)
{
	const struct pando_guard guard = pando_guard_enter(c);
	if (guard.result != PANDO_OK)
		return guard.result;
	bool waits = guard.client != NULL && pando_guard_is_suspended(c);
	if (!waits)
		fn(arg);
	pando_guard_leave(&guard);
	return waits ? rc_run(c, fn, arg) : PANDO_OK;
}

static void do_nothing(void *arg) {}

void rc_await_callback(struct pando *c) { rc_run_between_callbacks(c, do_nothing, NULL); }

/* --- references ------------------------------------------------------------------------------- */

struct rc_refs *rc_ref(struct rc_refs *refs)
{
	__atomic_add_fetch(&refs->count, 1, __ATOMIC_RELAXED);
	return refs;
}

void rc_unref(struct rc_refs *refs)
{
	if (__atomic_sub_fetch(&refs->count, 1, __ATOMIC_ACQ_REL) == 0)
		refs->destroy(refs);
}

int rc_asked(struct rc_calls *calls, int result)
{
	if (result == PANDO_OK) {
		calls->waiting++;
		rc_ref(calls->owner);
	}
	return result;
}

bool rc_answered(struct rc_calls *calls)
{
	bool wanted = calls->skip == 0;
	/* L2: nothing enters a freed object */
	assert(!wanted || __atomic_load_n(&calls->owner->count, __ATOMIC_RELAXED) > 1);
	calls->waiting--;
	calls->skip -= !wanted;
	rc_unref(calls->owner);
	return wanted;
}

void rc_forget(struct rc_calls *calls) { calls->skip = calls->waiting; }

bool rc_withdraw(struct rc_calls *calls, struct pando *c, const void *arg, bool writes)
{
	assert(calls->skip == calls->waiting);
	unsigned count = pando_guard_withdraw(c, arg, writes, calls->waiting);
	for (unsigned i = 0; i < count; i++)
		(void)rc_answered(calls);
	return count > 0;
}

/* --- retries ---------------------------------------------------------------------------------- */

void rc_backoff_start(struct rc_backoff *backoff, int64_t max_ms)
{
	int64_t doubled_ms = backoff->ceiling_ms > 0 ? 2 * backoff->ceiling_ms : BACKOFF_FIRST_MS;
	backoff->ceiling_ms = doubled_ms < max_ms ? doubled_ms : max_ms;
	uint8_t chance;
	if (getrandom(&chance, sizeof chance, GRND_NONBLOCK) != sizeof chance)
		chance = 0;
	pando_timer_start(backoff->timer, backoff->ceiling_ms - backoff->ceiling_ms * chance / 512);
}

void rc_backoff_reset(struct rc_backoff *backoff)
{
	if (backoff->ceiling_ms > 0)
		pando_timer_stop(backoff->timer);
	backoff->ceiling_ms = 0;
}

bool rc_may_pass(int result)
{
	switch (result) {
	case PANDO_CLOSED:
	case PANDO_FORKED:
	case PANDO_AUTH_FAILED:
	case PANDO_SESSION_EXPIRED: /* a failure only for a client that opens no new session */
	case PANDO_INVALID:
	case PANDO_BAD_ARGUMENTS:
	case PANDO_UNIMPLEMENTED: /* each retry would cost the connection */
	case PANDO_MARSHALLING_ERROR:
		return false;
	default:
		return true;
	}
}

/* --- failing and recovering ------------------------------------------------------------------- */

static void publish(struct rc_object *object, bool settled, int result)
{
	pthread_mutex_lock(&object->result_mutex);
	object->settled = settled;
	object->result = result;
	pthread_cond_broadcast(&object->changed);
	pthread_mutex_unlock(&object->result_mutex);
}

void rc_object_unsettle(struct rc_object *object) { publish(object, false, PANDO_OK); }

void rc_object_report(struct rc_object *object, int result, const char *path)
{
	if (object->on_failure != NULL && !object->freed)
		RC_CALLBACK(object->client, object->on_failure(result, path, object->failure_arg));
}

void rc_object_fail_at(struct rc_object *object, int result, const char *path)
{
	if (object->freed)
		return;
	RC_HOLD(&object->refs);
	object->running = false;
	rc_forget(&object->calls);
	if (object->starting) {
		pando_timer_start(object->retry.timer, 0); /* L5: the next attempt reports */
		return;
	}
	if (rc_may_pass(result))
		rc_backoff_start(&object->retry, RC_BACKOFF_MAX_MS);
	if (result == object->result)
		return;
	object->failed_path = path;
	publish(object, true, result);
	rc_object_report(object, result, path);
	if (object->class->failed != NULL && !object->freed && result == object->result)
		object->class->failed(object, result);
}

void rc_object_fail(struct rc_object *object, int result)
{
	rc_object_fail_at(object, result, object->path);
}

bool rc_object_succeed(struct rc_object *object)
{
	bool recovers = object->result != PANDO_OK, is_news = recovers || !object->settled;
	rc_backoff_reset(&object->retry);
	publish(object, true, PANDO_OK);
	if (recovers)
		rc_object_report(object, PANDO_OK, object->failed_path);
	return is_news;
}

void rc_object_restart(struct rc_object *object)
{
	if (object->freed)
		return;
	RC_HOLD(&object->refs);
	rc_forget(&object->calls);
	pando_timer_stop(object->retry.timer);
	object->running = true;
	object->class->start(object);
}

void rc_object_on_event(struct pando *c, const struct pando_event *event, void *arg)
{
	struct rc_object *object = arg;
	if (event->type != PANDO_EVENT_ENDED)
		rc_object_restart(object);
	else if (pando_state(c) != PANDO_STATE_EXPIRED)
		/* A server has refused to set the watch again, unless on_state is about to hear of a close. */
		pando_timer_start(object->retry.timer, 0);
}

bool rc_object_sent(struct rc_object *object, int result)
{
	assert(!object->freed); /* L2: nothing enters a freed object */
	if (rc_asked(&object->calls, result) == PANDO_OK)
		return true;
	rc_object_fail(object, result);
	return false;
}

bool rc_object_answered(struct rc_object *object, const struct pando_reply *reply)
{
	if (!rc_answered(&object->calls))
		return false;
	int result = reply->result == PANDO_UNKNOWN ? reply->cause : reply->result;
	if (result != PANDO_CONNECTION_LOST && result != PANDO_SESSION_EXPIRED)
		return result != PANDO_CLOSED; /* on_state is about to handle a close */
	rc_object_restart(object);
	return false;
}

static void on_pause_over(struct pando *c, void *arg) { rc_object_restart(arg); }

static void on_state(struct pando *c, enum pando_state state, void *arg)
{
	struct rc_object *object = arg;
	if (state != PANDO_STATE_EXPIRED && state != PANDO_STATE_CLOSED)
		return;
	RC_HOLD(&object->refs);
	if (object->class->session_ended != NULL)
		object->class->session_ended(object);
	if (state == PANDO_STATE_CLOSED)
		rc_object_fail(object, PANDO_CLOSED);
	else
		rc_object_restart(object);
}

/* --- creating and freeing --------------------------------------------------------------------- */

static void destroy(struct rc_refs *refs)
{
	struct rc_object *object = (struct rc_object *)refs;
	if (object->class->destroy != NULL)
		object->class->destroy(object);
	pthread_cond_destroy(&object->changed);
	pthread_mutex_destroy(&object->result_mutex);
	pthread_mutex_destroy(&object->mutex);
	pando_unref(object->client);
	free(object->path);
	free(object);
}

void *rc_object_new(const struct rc_class *class, size_t bytes, struct pando *c, const char *path)
{
	struct rc_object *object = calloc(1, bytes);
	char *copy = object != NULL ? strdup(path) : NULL;
	if (copy == NULL) {
		free(object);
		return rc_new_failed(c);
	}
	*object = (struct rc_object){ .refs = { 1, destroy },
		.class = class,
		.client = pando_ref(c),
		.path = copy,
		.calls.owner = &object->refs };
	pthread_mutex_init(&object->mutex, NULL);
	pthread_mutex_init(&object->result_mutex, NULL);
	rc_cond_init(&object->changed);
	return object;
}

void *rc_object_start(struct rc_object *object, bool complete)
{
	struct pando *c = object->client;
	if (complete && pando_state(c) != PANDO_STATE_CLOSED)
		object->retry.timer = pando_timer_new(c, on_pause_over, object);
	if (object->retry.timer != NULL)
		object->listener = pando_listener_new(c, on_state, object);
	if (object->listener == NULL) {
		rc_object_free(object);
		return rc_new_failed(c);
	}
	object->starting = true;
	rc_object_restart(object);
	object->starting = false;
	return object;
}

static void run_free(void *arg)
{
	struct rc_object *object = arg;
	object->freed = true;
	object->running = false;
	rc_forget(&object->calls);
	pando_timer_free(object->retry.timer);
	pando_listener_free(object->listener);
	object->class->stop(object);
	if (!object->settled)
		publish(object, true, PANDO_CLOSED);
	rc_unref(&object->refs);
}

void rc_object_free(struct rc_object *object)
{
	if (object != NULL)
		rc_run_between_callbacks(object->client, run_free, object);
}

static struct rt_slice slice_of(const char *text)
{
	return (struct rt_slice){ (const uint8_t *)text, (uint32_t)strlen(text) };
}

/* Examples use paths such as /config and /services, which lie outside of a team's subtree. */
static void explain_denial(const struct rc_object *object)
{
	enum { ASK_MS = 1000 };
	char text[512];
	struct pando_reply *reply = NULL;
	struct own_subtree own = { .refused = slice_of(object->path) };
	if (*pando_chroot(object->client) == '\0' &&
		pando_my_subtrees(object->client, ASK_MS, &reply) == PANDO_OK)
		for (size_t i = 0; i < reply->acl_count; i++)
			own_subtree_consider(
				&own, slice_of(reply->acl[i].scheme), slice_of(reply->acl[i].id));
	struct rt_slice home = own_subtree_chosen(&own);
	if (home.len > 0)
		(void)snprintf(text, sizeof text,
			"%s: permission denied; your roles cover %.*s, so give a path below that",
			object->path, (int)home.len, (const char *)home.p);
	else
		(void)snprintf(text, sizeof text, "%s: permission denied by an ACL or by roles",
			object->path);
	pando_reply_free(reply);
	pando_set_last_error(PANDO_NO_AUTH, text);
}

int rc_object_wait(struct rc_object *object, int timeout_ms)
{
	if (timeout_ms < PANDO_FOREVER)
		return PANDO_INVALID;
	RC_HOLD(&object->refs);
	int result = pando_may_wait(object->client);
	if (result != PANDO_OK)
		return result;
	if (!rc_wait_until(&object->result_mutex, &object->changed, &object->settled, timeout_ms))
		return PANDO_TIMED_OUT;
	pthread_mutex_lock(&object->result_mutex);
	result = object->result;
	pthread_mutex_unlock(&object->result_mutex);
	if (result == PANDO_NO_AUTH)
		explain_denial(object);
	else if (result != PANDO_OK)
		pando_set_last_error(result, NULL);
	return result;
}

struct failure_call {
	struct rc_object *object;
	pando_failure_fn *fn;
	void *arg;
};

static void run_on_failure(void *arg)
{
	const struct failure_call *call = arg;
	struct rc_object *object = call->object;
	RC_HOLD(&object->refs);
	object->on_failure = call->fn;
	object->failure_arg = call->arg;
	if (object->result != PANDO_OK)
		rc_object_report(object, object->result, object->failed_path);
	if (object->class->report_all != NULL)
		object->class->report_all(object);
}

int rc_object_on_failure(struct rc_object *object, pando_failure_fn *fn, void *arg)
{
	return rc_run(object->client, run_on_failure, &(struct failure_call){ object, fn, arg });
}
