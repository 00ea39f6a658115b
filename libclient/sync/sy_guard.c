#include "libclient/sync/sy_guard.h"

#include "libclient/sync/sy_int.h"

/* Without a thread of the client's, only one thread at a time calls in, and the mutex is not needed. */
void guard_lock(struct pando *c)
{
	if (c->threaded)
		pthread_mutex_lock(&c->guard.mutex);
	__atomic_store_n(&c->guard.holder, pthread_self(), __ATOMIC_RELAXED);
}

void guard_unlock(struct pando *c)
{
	__atomic_store_n(&c->guard.holder, (pthread_t)0, __ATOMIC_RELAXED);
	if (c->threaded)
		pthread_mutex_unlock(&c->guard.mutex);
}

/* Only a thread itself stores its id there, so a stale value cannot be mistaken for it. */
bool pando_guard_is_held(const struct pando *c)
{
	return pthread_equal(__atomic_load_n(&c->guard.holder, __ATOMIC_RELAXED), pthread_self());
}

struct pando_guard pando_guard_enter(struct pando *c)
{
	int err = handle_check(c);
	struct pando_guard guard = { .result = err == PANDO_CLOSED ? PANDO_OK : err };
	if (guard.result != PANDO_OK || pando_guard_is_held(c))
		return guard;
	pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &guard.cancel_state);
	guard.client = pando_ref(c);
	guard_lock(c);
	/* What is submitted directly must not overtake what was posted before. */
	posts_take_requests(c);
	return guard;
}

void pando_guard_leave(const struct pando_guard *guard)
{
	struct pando *c = guard->client;
	if (c == NULL)
		return;
	bool wakes = c->guard.loop_sleeps && c->guard.loop_has_work;
	c->guard.loop_sleeps &= !wakes;
	guard_unlock(c);
	if (wakes) {
		pthread_mutex_lock(&c->fd_lock);
		lp_wake(&c->lp);
		pthread_mutex_unlock(&c->fd_lock);
	}
	pando_unref(c);
	pthread_setcancelstate(guard->cancel_state, NULL);
}

static _Thread_local unsigned own_suspensions;

bool pando_guard_is_in_callback(void) { return own_suspensions > 0; }

void pando_guard_suspend(struct pando *c)
{
	ASSERT(pando_guard_is_held(c) && (owns(c) || c->cl == NULL || c->ended));
	if (c->guard.suspensions++ == 0)
		log_callback_begins(c);
	own_suspensions++;
	guard_unlock(c);
}

void pando_guard_resume(struct pando *c)
{
	guard_lock(c);
	if (c->guard.suspensions == 1)
		log_callback_ended(c);
	c->guard.suspensions--;
	own_suspensions--;
}

bool pando_guard_is_suspended(const struct pando *c) { return c->guard.suspensions > 0; }

void pando_guard_lock_mutex(struct pando *c, pthread_mutex_t *mutex)
{
	if (pthread_mutex_trylock(mutex) == 0)
		return;
	pando_guard_suspend(c);
	pthread_mutex_lock(mutex);
	guard_lock(c); /* pando_guard_resume might call the log, with the mutex */
	c->guard.suspensions--;
	own_suspensions--;
}

unsigned pando_guard_withdraw(struct pando *c, const void *arg, bool writes, unsigned limit)
{
	ASSERT(pando_guard_is_held(c));
	return c->cl != NULL ? cl_withdraw(c->cl, arg, writes, limit) : 0;
}

void **pando_guard_slot(struct pando *c) { return &c->recipes_slot; }

int pando_guard_fence(struct pando_multi *m, const char *node, int64_t session_id)
{
	return cl_multi_fence(m, node, session_id);
}

int pando_guard_refuse_multi(struct pando_multi *m, int result)
{
	return cl_multi_refuse(m, result);
}
