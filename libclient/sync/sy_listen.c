/* Listeners for changes of state.
 *
 * L1  while somebody walks the list (telling > 0) nobody is taken out of it: the dead wait for the end
 * L2  nobody hears anything after PANDO_STATE_CLOSED, though a callback closed the client in the middle of
 *     another change
 * L3  a listener that the state callback makes hears of that change, unless it is an expiry: whatever begins then
 *     belongs to the next session */
#include "libclient/sync/sy_int.h"

struct pando_listener {
	struct rt_list link;
	struct rt_list dead_link;
	struct pando *client;
	pando_state_fn *fn;
	void *arg;
	uint64_t since; /* changes that it has not to hear of */
	unsigned running; /* calls of fn */
	bool guarded;
	bool dead;
};

struct pando_listener *pando_listener_new(struct pando *c, pando_state_fn *fn, void *arg)
{
	if (fn == NULL) {
		pando_set_last_error(PANDO_INVALID, "a listener needs a callback");
		return NULL;
	}
	struct pando_listener *l = handle_check(c) == 0 ? cl_alloc0(sizeof *l) : NULL;
	if (l == NULL)
		return constructor_failed(c);
	*l = (struct pando_listener){
		.client = c, .fn = fn, .arg = arg, .guarded = pando_guard_is_held(c)
	};
	pthread_mutex_lock(&c->lock);
	l->since = c->listeners.changes;
	rt_list_append(&c->listeners.live, &l->link);
	pthread_mutex_unlock(&c->lock);
	return l;
}

/* Under the lock. */
static void bury(struct listeners *all)
{
	if (all->telling > 0) /* L1 */
		return;
	rt_list_each (&all->dead, at, next) {
		struct pando_listener *l = rt_list_entry(at, struct pando_listener, dead_link);
		rt_list_remove(&l->link);
		cl_release(l);
	}
	rt_list_init(&all->dead);
}

void pando_listener_free(struct pando_listener *l)
{
	LP_NO_CANCEL();
	struct pando *c = l != NULL ? l->client : NULL;
	if (handle_check(c) != 0)
		return;
	pthread_mutex_lock(&c->lock);
	l->dead = true;
	while (l->running > 0 && !l->guarded && c->threaded && !owns(c))
		pthread_cond_wait(&c->idle, &c->lock);
	rt_list_append(&c->listeners.dead, &l->dead_link);
	bury(&c->listeners);
	pthread_mutex_unlock(&c->lock);
}

static void call(
	struct pando *c, pando_state_fn *fn, enum pando_state state, void *arg, bool guarded)
{
	if (!guarded)
		pando_guard_suspend(c);
	fn(c, state, arg);
	if (!guarded)
		pando_guard_resume(c);
}

void listeners_tell(struct pando *c, enum pando_state state)
{
	struct listeners *all = &c->listeners;
	pthread_mutex_lock(&c->lock);
	uint64_t change = ++all->changes;
	pthread_mutex_unlock(&c->lock);
	if (c->cl != NULL && !c->has_request_limit &&
		cl_frame_bytes(c->cl) > c->config.request_bytes)
		c->config.request_bytes = cl_frame_bytes(c->cl);
	log_state(c, state);
	if (c->state_fn != NULL)
		call(c, c->state_fn, state, c->state_arg, false);
	pthread_mutex_lock(&c->lock);
	if (state != PANDO_STATE_EXPIRED) /* L3 */
		change = ++all->changes;
	all->telling++;
	for (struct rt_list *at = all->live.next; at != &all->live && !all->closed; at = at->next) {
		struct pando_listener *l = rt_list_entry(at, struct pando_listener, link);
		if (l->dead || l->since >= change)
			continue;
		l->running++;
		pthread_mutex_unlock(&c->lock);
		call(c, l->fn, state, l->arg, l->guarded);
		pthread_mutex_lock(&c->lock);
		l->running--;
		pthread_cond_broadcast(&c->idle);
	}
	all->closed = all->closed || state == PANDO_STATE_CLOSED; /* L2 */
	all->telling--;
	bury(all);
	pthread_mutex_unlock(&c->lock);
}

void listeners_done(struct pando *c)
{
	rt_list_each (&c->listeners.live, at, next)
		cl_release(rt_list_entry(at, struct pando_listener, link));
}
