/* Grants: asking, having, losing. What is the same for all kinds.
 *
 *     IDLE --ask--> ASKING --grant_taken--> HELD --drop, grant_lost--> IDLE
 *                     |  ^                    |
 *        grant_failed v  | session ended      | connection broke: doubt, until it is back or the session's time is over
 *                    IDLE
 *
 * G1  the grant is lost when the session's time is over by our own clock, whatever a server may say
 *     later: from then on another may have it
 * G2  after a call to the user's function the grant may be gone: who goes on holds a reference
 * G3  with `again` a refusal is retried, unless a take or a try has returned it: that caller counts on not holding.
 *     No attempt is made while the node of an earlier one is still there, or they would pile up
 * G4  while the work of pando_grant_run goes on, no new tenure begins, or a write that the work has prepared in the old
 *     one would pass the fence. The exception is work that itself takes a grant that it has not lost */
#include "recipes/grant_int.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static bool has_waiter(struct pando_grant *g)
{
	return __atomic_load_n(&g->waiter.waiting, __ATOMIC_ACQUIRE);
}

static void waiter_wake(struct pando_grant *g, int result)
{
	if (!has_waiter(g))
		return;
	pando_timer_stop(g->waiter.timeout);
	g->waiter.result = result;
	__atomic_store_n(&g->waiter.waiting, false, __ATOMIC_RELEASE);
	sem_post(&g->waiter.wake);
}

static void destroy(struct rc_refs *refs)
{
	struct pando_grant *g = (struct pando_grant *)refs;
	sem_destroy(&g->waiter.wake);
	pthread_cond_destroy(&g->callback.changed);
	pthread_mutex_destroy(&g->mutex);
	free(g->path);
	free(g->id);
	free(g->acl);
	pando_unref(g->client);
	free(g);
}

static void tell(struct pando_grant *g, enum pando_grant_event event)
{
	if (g->freed || g->options.fn == NULL)
		return;
	const struct pando_grant_options options = g->options;
	if (g->is_part) {
		options.fn(g, event, options.arg);
		return;
	}
	grant_callback_begins(g);
	RC_CALLBACK(g->client, options.fn(g, event, options.arg));
	grant_callback_ended(g);
}

static void publish(struct pando_grant *g, bool held, int result)
{
	pthread_mutex_lock(&g->mutex);
	g->held = held;
	g->result = result;
	if (!held)
		g->node = NULL;
	pthread_mutex_unlock(&g->mutex);
}

void grant_moved(struct pando_grant *g, int64_t fence, const char *node)
{
	pthread_mutex_lock(&g->mutex);
	g->fence = fence;
	g->node = node;
	pthread_mutex_unlock(&g->mutex);
}

/* G1. The session's time can run out on a connection that seems well, so the timer always runs. A reconnect can
 * shorten that time, and tells nobody until its login is over, so meanwhile the timer looks more often. */
static void watch_lease(struct pando_grant *g)
{
	enum { RECHECK_MS = 500 };
	int64_t left_ms = pando_session_left(g->client);
	bool may_shrink = pando_state(g->client) == PANDO_STATE_SUSPENDED;
	if (g->phase == GRANT_HELD)
		pando_timer_start(g->timer, may_shrink && left_ms > RECHECK_MS ? RECHECK_MS : left_ms);
}

/* --- news from the kinds ---------------------------------------------------------------------- */

void grant_taken(struct pando_grant *g, int64_t fence, const char *node, bool revoked)
{
	if (pando_session_left(g->client) == 0) {
		/* G1: this program stood still, and what it reads now was said long ago */
		g->kind->drop(g);
		g->kind->ask(g);
		return;
	}
	g->phase = GRANT_HELD;
	g->retrying = false;
	rc_backoff_reset(&g->retry);
	g->times = 1;
	watch_lease(g);
	grant_moved(g, fence, node);
	publish(g, true, PANDO_OK);
	RC_HOLD(&g->refs); /* G2 */
	waiter_wake(g, PANDO_OK);
	tell(g, PANDO_GRANT_TAKEN);
	if (revoked && g->phase == GRANT_HELD)
		tell(g, PANDO_GRANT_ASKED);
}

void grant_revoked(struct pando_grant *g) { tell(g, PANDO_GRANT_ASKED); }

/* The kind has nothing any more. */
static void ended(struct pando_grant *g, enum pando_grant_event event, int result)
{
	g->phase = GRANT_IDLE;
	g->failure = PANDO_OK;
	pando_timer_stop(g->timer);
	if (event == PANDO_GRANT_FAILED && g->options.again && !g->only_now && !has_waiter(g) &&
		rc_may_pass(result))
		rc_backoff_start(&g->retry, RC_BACKOFF_MAX_MS); /* G3 */
	bool repeats = g->retrying && result == g->result;
	g->retrying = false;
	if (repeats)
		return;
	publish(g, false, result);
	RC_HOLD(&g->refs); /* G2 */
	waiter_wake(g, result);
	g->rejoins = event == PANDO_GRANT_LOST && g->options.again && result != PANDO_CLOSED &&
		     g->runs == 0; /* G4 */
	tell(g, event);
	if (g->rejoins && g->phase == GRANT_IDLE)
		grant_ask(g, false); /* though it was only tried before */
}

void grant_lost(struct pando_grant *g, int result) { ended(g, PANDO_GRANT_LOST, result); }
void grant_failed(struct pando_grant *g, int result)
{
	if (g->starting) {
		g->failure = result;
		pando_timer_start(g->timer, 0);
		return;
	}
	/* what is had can fail too, when it cannot be looked after any more: its holder has to stop */
	ended(g, g->phase == GRANT_HELD ? PANDO_GRANT_LOST : PANDO_GRANT_FAILED, result);
}

/* G3 */
static void retry(struct pando *c, void *arg)
{
	struct pando_grant *g = arg;
	if (g->sweeps.pending > 0) {
		rc_backoff_start(&g->retry, RC_BACKOFF_MAX_MS);
		return;
	}
	g->retrying = true;
	g->phase = GRANT_ASKING;
	g->kind->ask(g);
}

/* The program takes over. */
static void stop_retrying(struct pando_grant *g)
{
	g->rejoins = false;
	rc_backoff_reset(&g->retry);
	if (!g->retrying)
		return;
	g->retrying = false;
	g->phase = GRANT_IDLE;
	g->kind->drop(g);
}

/* The waiter is woken last: it may count on having left the line. */
static void give_up(struct pando_grant *g, int result)
{
	g->phase = GRANT_IDLE;
	g->failure = PANDO_OK;
	publish(g, false, PANDO_OK);
	pando_timer_stop(g->timer);
	g->kind->drop(g);
	waiter_wake(g, result);
}

static void wait_over(struct pando *c, void *arg) { give_up(arg, PANDO_TIMED_OUT); }

/* --- the session ------------------------------------------------------------------------------ */

/* A try outlasts a change of leader, but not an outage. */
static void check_try(struct pando_grant *g)
{
	enum pando_state state = pando_state(g->client);
	if (state == PANDO_STATE_CONNECTED || state == PANDO_STATE_RECONNECTED) {
		pando_timer_start(g->timer, pando_session_timeout(g->client));
		return;
	}
	g->kind->drop(g);
	grant_failed(g, PANDO_CONNECTION_LOST);
}

static void time_over(struct pando *c, void *arg)
{
	struct pando_grant *g = arg;
	if (g->failure != PANDO_OK) {
		grant_failed(g, g->failure);
		return;
	}
	if (g->phase == GRANT_ASKING && g->only_now) {
		check_try(g);
		return;
	}
	if (g->phase != GRANT_HELD)
		return;
	if (pando_session_left(c) > 0) {
		watch_lease(g);
		return;
	}
	g->kind->drop(g); /* G1: also when the session turns out to live */
	grant_lost(g, PANDO_SESSION_EXPIRED);
}

static void in_doubt(struct pando_grant *g)
{
	if (g->phase != GRANT_HELD)
		return;
	watch_lease(g);
	tell(g, PANDO_GRANT_DOUBT);
}

static void session_gone(struct pando_grant *g, int result)
{
	enum grant_phase phase = g->phase;
	g->kind->expired(g);
	if (phase == GRANT_HELD)
		grant_lost(g, result);
	else if (phase == GRANT_ASKING && result == PANDO_CLOSED)
		grant_failed(g, result);
	else if (phase == GRANT_ASKING && g->failure == PANDO_OK)
		g->kind->ask(g); /* in the next session; fails at once when there will be none */
}

static void state_changed(struct pando *c, enum pando_state state, void *arg)
{
	struct pando_grant *g = arg;
	if (g->phase == GRANT_IDLE)
		return; /* it has no nodes */
	switch (state) {
	case PANDO_STATE_CONNECTING:
	case PANDO_STATE_CONNECTED:
		break;
	case PANDO_STATE_SUSPENDED:
		in_doubt(g);
		break;
	case PANDO_STATE_RECONNECTED:
		watch_lease(g);
		if (g->phase == GRANT_HELD && pando_session_left(c) == 0)
			time_over(c, g); /* G1: the handshake took longer than what it promises */
		else if (g->phase == GRANT_HELD)
			tell(g, PANDO_GRANT_SURE);
		break;
	case PANDO_STATE_EXPIRED:
		session_gone(g, PANDO_SESSION_EXPIRED);
		break;
	case PANDO_STATE_CLOSED:
		session_gone(g, PANDO_CLOSED);
		break;
	}
}

/* --- making and freeing ----------------------------------------------------------------------- */

static char *put_text(char *to, const char *text)
{
	size_t size = strlen(text) + 1;
	memcpy(to, text, size);
	return to + size;
}

/* One piece of memory with all texts; NULL and *ret_bad when there is none. */
static struct pando_acl *copy_acl(const struct pando_acl *acl, bool *ret_bad)
{
	if (acl == NULL)
		return NULL;
	size_t count = 0, bytes = 0;
	for (; acl[count].scheme != NULL; count++)
		bytes += strlen(acl[count].scheme) + 1 +
			 (acl[count].id == NULL ? 0 : strlen(acl[count].id) + 1);
	struct pando_acl *copy = calloc(1, (count + 1) * sizeof *copy + bytes);
	if (copy == NULL) {
		*ret_bad = true;
		return NULL;
	}
	char *text = (char *)(copy + count + 1);
	for (size_t i = 0; i < count; i++) {
		copy[i].perms = acl[i].perms;
		copy[i].scheme = text;
		text = put_text(text, acl[i].scheme);
		if (acl[i].id == NULL)
			continue;
		copy[i].id = text;
		text = put_text(text, acl[i].id);
	}
	return copy;
}

static void cancel_callbacks(struct pando_grant *g)
{
	pando_timer_free(g->timer);
	pando_timer_free(g->retry.timer);
	pando_timer_free(g->waiter.timeout);
	pando_listener_free(g->listener);
}

bool grant_init(struct pando_grant *g, const struct grant_kind *kind, struct pando *c,
	const char *path, const struct pando_grant_options *options)
{
	char self[96];
	if (!rc_new_arguments_ok(c, path)) {
		free(g);
		return false;
	}
	bool bad = false;
	g->kind = kind;
	g->fence = PANDO_NOT_HELD;
	g->client = pando_ref(c);
	g->refs = (struct rc_refs){ 1, destroy };
	g->sweeps = (struct rc_sweeps){ .owner = &g->refs, .changed = grant_sweeps_changed };
	sem_init(&g->waiter.wake, 0, 0);
	if (options != NULL)
		g->options = *options;
	if (g->options.id == NULL) {
		rc_identity(self, sizeof self);
		g->options.id = self;
	}
	pthread_mutex_init(&g->mutex, NULL);
	rc_cond_init(&g->callback.changed);
	g->path = strdup(path);
	g->id = strdup(g->options.id);
	g->acl = copy_acl(g->options.acl, &bad);
	g->timer = pando_timer_new(c, time_over, g);
	g->retry.timer = pando_timer_new(c, retry, g);
	g->waiter.timeout = pando_timer_new(c, wait_over, g);
	g->listener = pando_listener_new(c, state_changed, g);
	if (!bad && g->path != NULL && g->id != NULL && g->timer != NULL && g->listener != NULL &&
		g->retry.timer != NULL && g->waiter.timeout != NULL)
		return true;
	cancel_callbacks(g);
	rc_unref(&g->refs);
	rc_new_failed(c);
	return false;
}

void grant_free(struct pando_grant *g)
{
	g->freed = true;
	grant_drop(g);
	cancel_callbacks(g);
	g->kind->done(g);
	rc_unref(&g->refs);
}

static void free_at_home(void *arg) { grant_free(arg); }

void pando_grant_free(struct pando_grant *g)
{
	if (g != NULL)
		rc_run_between_callbacks(g->client, free_at_home, g);
}

/* --- asking and dropping ---------------------------------------------------------------------- */

/* G4 */
static bool is_barred(const struct pando_grant *g)
{
	return g->runs > 0 && g->phase == GRANT_IDLE &&
	       (g->runs > 1 || g->result != PANDO_OK || !pthread_equal(g->runner, pthread_self()));
}

int grant_ask(struct pando_grant *g, bool only_now)
{
	if (g->freed || pando_state(g->client) == PANDO_STATE_CLOSED)
		return PANDO_CLOSED;
	if (is_barred(g))
		return PANDO_WRONG_TIME;
	stop_retrying(g);
	if (g->phase == GRANT_ASKING)
		return PANDO_OK;
	if (g->phase == GRANT_HELD) {
		g->times += g->options.reentrant;
		return g->options.reentrant ? PANDO_OK : PANDO_WRONG_TIME;
	}
	g->phase = GRANT_ASKING;
	publish(g, false, PANDO_OK);
	g->only_now = only_now;
	if (only_now)
		pando_timer_start(g->timer, pando_session_timeout(g->client));
	g->starting = true;
	g->kind->ask(g);
	g->starting = false;
	return PANDO_OK;
}

void grant_drop(struct pando_grant *g)
{
	stop_retrying(g);
	if (g->phase == GRANT_IDLE)
		return;
	if (g->phase == GRANT_HELD && --g->times > 0 && !g->freed)
		return;
	give_up(g, PANDO_CLOSED);
}

static int ask(struct pando_grant *g, bool only_now)
{
	PANDO_GUARD(g != NULL ? g->client : NULL);
	return guard.result ?: grant_ask(g, only_now);
}

int pando_grant_ask(struct pando_grant *g) { return ask(g, false); }
int pando_grant_ask_now(struct pando_grant *g) { return ask(g, true); }

void pando_grant_drop(struct pando_grant *g)
{
	if (g == NULL)
		return;
	GRANT_GUARD_FOR_DROP(g);
	if (guard.result == PANDO_OK && !g->freed)
		grant_drop(g);
}

void pando_grant_interrupt(struct pando_grant *g)
{
	if (g == NULL)
		return;
	int saved_errno = errno;
	if (!__atomic_exchange_n(&g->waiter.interrupted, true, __ATOMIC_SEQ_CST))
		sem_post(&g->waiter.wake);
	errno = saved_errno;
}

static bool take_interrupt(struct pando_grant *g)
{
	return __atomic_exchange_n(&g->waiter.interrupted, false, __ATOMIC_SEQ_CST);
}

/* Under the guard. With PANDO_OK, *ret_waits says whether await_take has to follow. */
static int begin_take(struct pando_grant *g, int timeout_ms, bool only_now, bool *ret_waits)
{
	*ret_waits = false;
	if (g->freed)
		return PANDO_CLOSED;
	stop_retrying(g);
	if (g->phase == GRANT_HELD)
		return grant_ask(g, only_now);
	/* somebody else waits with it, and would share it unknowingly */
	if (g->phase == GRANT_ASKING || __atomic_load_n(&g->waiter.occupied, __ATOMIC_ACQUIRE))
		return PANDO_WRONG_TIME;
	int rc = take_interrupt(g) ? PANDO_INTERRUPTED : grant_ask(g, only_now);
	if (rc != PANDO_OK)
		return rc;
	*ret_waits = true;
	__atomic_store_n(&g->waiter.occupied, true, __ATOMIC_RELAXED);
	__atomic_store_n(&g->waiter.waiting, true, __ATOMIC_RELAXED);
	if (timeout_ms > 0)
		pando_timer_start(g->waiter.timeout, timeout_ms);
	return PANDO_OK;
}

static int await_take(struct pando_grant *g)
{
	for (;;) {
		int cancel_state; /* a cancelled thread would leave its place in the line behind */
		pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
		sem_wait(&g->waiter.wake);
		pthread_setcancelstate(cancel_state, NULL);
		if (!has_waiter(g))
			break;
		PANDO_GUARD(g->client);
		if (has_waiter(g) && take_interrupt(g))
			give_up(g, PANDO_INTERRUPTED);
	}
	if (g->options.fn != NULL)
		rc_await_callback(g->client); /* the event comes first */
	int rc = g->waiter.result;
	__atomic_store_n(&g->waiter.occupied, false, __ATOMIC_RELEASE);
	return rc;
}

static int take(struct pando_grant *g, int timeout_ms, bool only_now)
{
	int rc = g == NULL || timeout_ms < PANDO_FOREVER ? PANDO_INVALID : pando_may_wait(g->client);
	if (rc != PANDO_OK)
		return rc;
	RC_HOLD(&g->refs); /* G2 */
	bool waits;
	const struct pando_guard guard = pando_guard_enter(g->client);
	rc = begin_take(g, timeout_ms, only_now, &waits);
	pando_guard_leave(&guard);
	return waits ? await_take(g) : rc;
}

int pando_grant_take(struct pando_grant *g, int timeout_ms) { return take(g, timeout_ms, false); }
int pando_grant_try(struct pando_grant *g) { return take(g, PANDO_FOREVER, true); }

int pando_grant_run(struct pando_grant *g, pando_work_fn *work, void *arg)
{
	int rc = g == NULL ? PANDO_INVALID : pando_may_wait(g->client);
	if (rc != PANDO_OK)
		return rc;
	RC_HOLD(&g->refs); /* G2 */
	/* Dropping and asking under one guard puts both writes into one commit. Sent apart, the second
	 * would keep the disk busy when the next holder's release arrives. */
	struct pando_guard guard = pando_guard_enter(g->client);
	bool more = true, waits;
	while (more && (rc = begin_take(g, PANDO_FOREVER, false, &waits)) == PANDO_OK) {
		if (g->runs++ == 0) /* G4 */
			g->runner = pthread_self();
		pando_guard_leave(&guard);
		rc = waits ? await_take(g) : PANDO_OK;
		more = rc == PANDO_OK && work(g, arg);
		guard = grant_guard_for_drop(g);
		if (guard.result != PANDO_OK)
			return guard.result;
		g->runs--;
		if (rc == PANDO_OK)
			pando_grant_drop(g);
	}
	pando_guard_leave(&guard);
	return rc;
}

/* --- looking ---------------------------------------------------------------------------------- */

bool pando_grant_held(struct pando_grant *g)
{
	if (g == NULL)
		return false;
	if (!rc_lock(g->client, &g->mutex))
		return false;
	bool held = g->held;
	pthread_mutex_unlock(&g->mutex);
	return held && pando_session_left(g->client) > 0; /* G1, also before the timer has run */
}

int64_t pando_grant_fence(struct pando_grant *g)
{
	if (g == NULL)
		return PANDO_INVALID;
	if (!rc_lock(g->client, &g->mutex))
		return PANDO_FORKED;
	int64_t fence = g->fence;
	pthread_mutex_unlock(&g->mutex);
	return fence;
}

int pando_grant_result(struct pando_grant *g)
{
	if (g == NULL)
		return PANDO_INVALID;
	if (!rc_lock(g->client, &g->mutex))
		return PANDO_FORKED;
	int result = g->result == PANDO_OK && !g->held ? g->release_refusal : g->result;
	pthread_mutex_unlock(&g->mutex);
	return result;
}

const char *pando_grant_node(struct pando_grant *g)
{
	if (g == NULL)
		return NULL;
	if (!rc_lock(g->client, &g->mutex))
		return NULL;
	const char *node = grant_node_for_caller(g);
	pthread_mutex_unlock(&g->mutex);
	return node;
}

int grant_check(struct pando_grant *g, struct pando_multi *m)
{
	if (g->kind->check != NULL)
		return g->kind->check(g, m);
	/* The node's name has a UUID: it is this very tenure, or nothing. */
	return pando_guard_fence(m, g->node, pando_session_id(g->client));
}

bool grant_has_token(struct pando_grant *g, int64_t fence)
{
	return pando_grant_held(g) &&
	       (g->kind->has_token != NULL ? g->kind->has_token(g, fence) : g->fence == fence);
}

int grant_may_fence(struct pando_grant *g, const int64_t *fence)
{
	bool rejoins = g->options.again && g->runs == 0; /* G4 covers the work of a run */
	if (fence == NULL && (rejoins || g->kind->needs_token))
		return PANDO_NEEDS_TOKEN;
	return (fence != NULL ? grant_has_token(g, *fence) : pando_grant_held(g)) ? PANDO_OK
										  : PANDO_NOT_HELD;
}

static int check_tenure(struct pando_multi *m, struct pando_grant *g, const int64_t *fence)
{
	PANDO_GUARD(g != NULL ? g->client : NULL);
	int refusal = guard.result ?: grant_may_fence(g, fence);
	return refusal != PANDO_OK ? pando_guard_refuse_multi(m, refusal) : grant_check(g, m);
}

int pando_multi_check_grant(struct pando_multi *m, struct pando_grant *g)
{
	return check_tenure(m, g, NULL);
}

int pando_multi_check_token(struct pando_multi *m, struct pando_grant *g, int64_t fence)
{
	return check_tenure(m, g, &fence);
}
