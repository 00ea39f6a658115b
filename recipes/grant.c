/* Grants: asking, having, losing. What is the same for all kinds.
 *
 *     IDLE --ask--> ASKING --grant_taken--> HELD --drop, grant_lost--> IDLE
 *                     |  ^                    |
 *        grant_failed v  | session ended      | connection broke: doubt, until it is back or the session's time is over
 *                    IDLE
 *
 * G1  the grant is lost when the session's time is over by our own clock, whatever a server may say
 *     later: from then on another may have it
 * G2  after a call to the user's function the grant may be gone: who goes on holds a reference */
#include "recipes/grant_int.h"

#include <stdlib.h>
#include <string.h>

struct grant_waiter {
	pthread_mutex_t mutex;
	pthread_cond_t changed;
	bool done;
	int result;
};

static void waiter_wake(struct pando_grant *g, int result)
{
	struct grant_waiter *w = g->waiter;
	g->waiter = NULL;
	if (w == NULL)
		return;
	pthread_mutex_lock(&w->mutex);
	w->done = true;
	w->result = result;
	pthread_cond_signal(&w->changed);
	pthread_mutex_unlock(&w->mutex);
}

static void unref(struct pando_grant *g)
{
	if (--g->refs > 0)
		return;
	pthread_mutex_destroy(&g->mutex);
	free(g->path);
	free(g->id);
	free(g->acl);
	pando_unref(g->client);
	free(g);
}

void grant_quiet(struct pando_grant *g) { unref(g); }

static void tell(struct pando_grant *g, enum pando_grant_event event)
{
	if (g->freed || g->options.fn == NULL)
		return;
	g->options.fn(g, event, g->options.arg);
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
	g->times = 1;
	watch_lease(g);
	grant_moved(g, fence, node);
	publish(g, true, PANDO_OK);
	g->refs++; /* G2 */
	waiter_wake(g, PANDO_OK);
	tell(g, PANDO_GRANT_TAKEN);
	if (revoked && g->phase == GRANT_HELD)
		tell(g, PANDO_GRANT_ASKED);
	unref(g);
}

void grant_revoked(struct pando_grant *g) { tell(g, PANDO_GRANT_ASKED); }

/* The kind has nothing any more. */
static void ended(struct pando_grant *g, enum pando_grant_event event, int result)
{
	g->phase = GRANT_IDLE;
	pando_timer_stop(g->timer);
	publish(g, false, result);
	g->refs++; /* G2 */
	waiter_wake(g, result);
	tell(g, event);
	bool again = event == PANDO_GRANT_LOST && g->options.again && result != PANDO_CLOSED;
	if (again && !g->freed && g->phase == GRANT_IDLE) {
		g->only_now = false; /* though it was only tried before */
		grant_ask(g);
	}
	unref(g);
}

void grant_lost(struct pando_grant *g, int result) { ended(g, PANDO_GRANT_LOST, result); }
void grant_failed(struct pando_grant *g, int result)
{
	/* what is had can fail too, when it cannot be looked after any more: its holder has to stop */
	ended(g, g->phase == GRANT_HELD ? PANDO_GRANT_LOST : PANDO_GRANT_FAILED, result);
}

/* --- the session ------------------------------------------------------------------------------ */

static void time_over(struct pando *c, void *arg)
{
	struct pando_grant *g = arg;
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
	else if (phase == GRANT_ASKING)
		g->kind->ask(g); /* in the next session; fails at once when there will be none */
}

static void state_changed(struct pando *c, enum pando_state state, void *arg)
{
	struct pando_grant *g = arg;
	if (g->phase == GRANT_IDLE)
		return; /* it has no nodes, and another thread may still be constructing it */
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
	g->client = pando_ref(c);
	g->refs = 1;
	if (options != NULL)
		g->options = *options;
	if (g->options.id == NULL) {
		rc_identity(self, sizeof self);
		g->options.id = self;
	}
	pthread_mutex_init(&g->mutex, NULL);
	g->path = strdup(path);
	g->id = strdup(g->options.id);
	g->acl = copy_acl(g->options.acl, &bad);
	g->timer = pando_timer_new(c, time_over, g);
	g->listener = pando_listener_new(c, state_changed, g);
	if (!bad && g->path != NULL && g->id != NULL && g->timer != NULL && g->listener != NULL)
		return true;
	pando_timer_free(g->timer);
	pando_listener_free(g->listener);
	unref(g);
	rc_new_failed(c);
	return false;
}

void grant_free(struct pando_grant *g)
{
	g->freed = true;
	grant_drop(g);
	pando_timer_free(g->timer);
	pando_listener_free(g->listener);
	waiter_wake(g, PANDO_CLOSED);
	if (g->kind->done(g))
		unref(g);
}

static void free_at_home(void *arg) { grant_free(arg); }

void pando_grant_free(struct pando_grant *g)
{
	if (g != NULL)
		pando_run(g->client, free_at_home, g);
}

/* --- asking and dropping ---------------------------------------------------------------------- */

int grant_ask(struct pando_grant *g)
{
	if (pando_state(g->client) == PANDO_STATE_CLOSED)
		return PANDO_CLOSED;
	if (g->phase == GRANT_ASKING)
		return PANDO_OK;
	if (g->phase == GRANT_HELD) {
		g->times += g->options.reentrant;
		return g->options.reentrant ? PANDO_OK : PANDO_WRONG_TIME;
	}
	g->phase = GRANT_ASKING;
	publish(g, false, PANDO_OK);
	g->kind->ask(g);
	return PANDO_OK;
}

void grant_drop(struct pando_grant *g)
{
	if (g->phase == GRANT_IDLE)
		return;
	if (g->phase == GRANT_HELD && --g->times > 0 && !g->freed)
		return;
	g->phase = GRANT_IDLE;
	publish(g, false, PANDO_OK);
	pando_timer_stop(g->timer);
	g->kind->drop(g);
	waiter_wake(g, PANDO_CLOSED);
}

struct asking {
	struct pando_grant *grant;
	struct grant_waiter *waiter;
	bool only_now;
	bool drops_first;
	int result;
};

static void ask_at_home(void *arg)
{
	struct asking *a = arg;
	a->grant->only_now = a->only_now;
	a->result = grant_ask(a->grant);
}

static int ask(struct pando_grant *g, bool only_now)
{
	struct asking a = { .grant = g, .only_now = only_now };
	int rc = pando_run(g->client, ask_at_home, &a);
	return rc == PANDO_OK ? a.result : rc;
}

int pando_grant_ask(struct pando_grant *g) { return ask(g, false); }
int pando_grant_ask_now(struct pando_grant *g) { return ask(g, true); }

static void drop_at_home(void *arg) { grant_drop(arg); }

void pando_grant_drop(struct pando_grant *g) { pando_run(g->client, drop_at_home, g); }

static void take_at_home(void *arg)
{
	struct asking *a = arg;
	struct pando_grant *g = a->grant;
	if (a->drops_first)
		grant_drop(g);
	if (g->phase == GRANT_ASKING) {
		/* somebody else waits with it, and would share it unknowingly */
		a->result = PANDO_WRONG_TIME;
		return;
	}
	bool had = g->phase == GRANT_HELD;
	g->waiter = had ? NULL : a->waiter;
	g->only_now = a->only_now;
	a->result = grant_ask(g);
	if (a->result != PANDO_OK || had) {
		g->waiter = NULL;
		a->waiter->done = true;
	}
}

static void give_up_at_home(void *arg)
{
	struct asking *a = arg;
	if (a->grant->waiter == a->waiter) {
		a->grant->waiter = NULL;
		grant_drop(a->grant);
	}
}

static int take(struct pando_grant *g, int timeout_ms, struct asking a)
{
	int rc = pando_may_wait(g->client);
	if (rc != PANDO_OK)
		return rc;
	struct grant_waiter w = { .result = PANDO_OK };
	a.grant = g;
	a.waiter = &w;
	pthread_mutex_init(&w.mutex, NULL);
	rc_cond_init(&w.changed);
	rc = pando_run(g->client, take_at_home, &a);
	if (rc == PANDO_OK)
		rc = a.result;
	if (rc == PANDO_OK) {
		/* With a callback the errand also waits for the event's delivery. Without one it would
		 * only add two thread switches to every hand-off. */
		bool has_callback = g->options.fn != NULL;
		if (!rc_wait_until(&w.mutex, &w.changed, &w.done, timeout_ms) || has_callback)
			pando_run(g->client, give_up_at_home, &a);
		rc = w.done ? w.result : PANDO_TIMED_OUT;
	}
	pthread_cond_destroy(&w.changed);
	pthread_mutex_destroy(&w.mutex);
	return rc;
}

int pando_grant_take(struct pando_grant *g, int timeout_ms)
{
	return take(g, timeout_ms, (struct asking){ 0 });
}

int pando_grant_try(struct pando_grant *g)
{
	return take(g, PANDO_FOREVER, (struct asking){ .only_now = true });
}

int pando_grant_run(struct pando_grant *g, pando_work_fn *work, void *arg)
{
	int rc = pando_grant_take(g, PANDO_FOREVER);
	/* Dropping and asking in one step puts both writes into one commit. Sent apart, the second
	 * would keep the disk busy when the next holder's release arrives. */
	while (rc == PANDO_OK && work(g, arg))
		rc = take(g, PANDO_FOREVER, (struct asking){ .drops_first = true });
	if (rc == PANDO_OK)
		pando_grant_drop(g);
	return rc;
}

/* --- looking ---------------------------------------------------------------------------------- */

bool pando_grant_held(struct pando_grant *g)
{
	pthread_mutex_lock(&g->mutex);
	bool held = g->held;
	pthread_mutex_unlock(&g->mutex);
	return held && pando_session_left(g->client) > 0; /* G1, also before the timer has run */
}

int64_t pando_grant_fence(struct pando_grant *g)
{
	pthread_mutex_lock(&g->mutex);
	int64_t fence = g->fence;
	pthread_mutex_unlock(&g->mutex);
	return fence;
}

int pando_grant_result(struct pando_grant *g)
{
	pthread_mutex_lock(&g->mutex);
	int result = g->result;
	pthread_mutex_unlock(&g->mutex);
	return result;
}

const char *pando_grant_node(struct pando_grant *g)
{
	pthread_mutex_lock(&g->mutex);
	const char *node = g->node;
	pthread_mutex_unlock(&g->mutex);
	return node;
}

int pando_multi_check_grant(struct pando_multi *m, struct pando_grant *g)
{
	if (g->kind->check != NULL)
		return g->kind->check(g, m);
	/* The node's name has a UUID: it is this very grant, or nothing. */
	pthread_mutex_lock(&g->mutex);
	int rc = pando_multi_check(m, g->node, PANDO_ANY_VERSION);
	pthread_mutex_unlock(&g->mutex);
	return rc;
}
