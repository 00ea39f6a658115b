/* The per-thread re-entrant lock: one ordinary lock for each thread that wants it, and a depth. */
#include "recipes/grant_int.h"

#include <pando/mutex.h>
#include <stdlib.h>

/* A thread between its first lock and its last unlock. Only that thread touches depth. */
struct owner {
	struct owner *next;
	uint64_t thread;
	uint64_t depth;
	struct pando_grant *grant;
};

struct pando_mutex {
	/* Never acquired. It keeps the client, and the path and options of the threads' grants. */
	struct pando_grant *model;
	pthread_mutex_t guard; /* of both lists */
	/* The holder, and threads that have lost the lock and not yet unlocked it. No waiters. */
	struct owner *owners;
	/* Idle entries. Freeing a grant would wait for callbacks, and a new one would not know of a create that the
	 * last attempt has left unanswered (K5 in rc_claim.c). At most one per concurrent thread. */
	struct owner *spares;
};

/* Unlike a pthread_t this is never reused, so no thread inherits the lock of one that has exited. */
static uint64_t thread_id(void)
{
	static uint64_t last;
	static _Thread_local uint64_t id;
	if (id == 0)
		id = __atomic_add_fetch(&last, 1, __ATOMIC_RELAXED);
	return id;
}

/* The link to the calling thread's entry, or the NULL at the end of the list. Needs the guard. */
static struct owner **own_link(struct pando_mutex *mutex)
{
	uint64_t thread = thread_id();
	struct owner **link = &mutex->owners;
	while (*link != NULL && (*link)->thread != thread)
		link = &(*link)->next;
	return link;
}

static struct owner *own_entry(struct pando_mutex *mutex)
{
	if (mutex == NULL)
		return NULL;
	pthread_mutex_lock(&mutex->guard);
	struct owner *owner = *own_link(mutex);
	pthread_mutex_unlock(&mutex->guard);
	return owner;
}

/* An entry with an idle grant; NULL, with the last error set, on failure. */
static struct owner *owner_get(struct pando_mutex *mutex)
{
	pthread_mutex_lock(&mutex->guard);
	struct owner *owner = mutex->spares;
	if (owner != NULL)
		mutex->spares = owner->next;
	pthread_mutex_unlock(&mutex->guard);
	if (owner != NULL)
		return owner;
	owner = calloc(1, sizeof *owner);
	if (owner == NULL)
		return rc_new_error(PANDO_NO_MEMORY, NULL);
	const struct pando_grant *model = mutex->model;
	const struct pando_grant_options options = { .fn = model->options.fn,
		.arg = model->options.arg,
		.id = model->id,
		.acl = model->acl };
	owner->grant = pando_lock_new(model->client, model->path, &options);
	if (owner->grant != NULL)
		return owner;
	free(owner);
	return NULL;
}

static void owner_put(struct pando_mutex *mutex, struct owner *owner)
{
	pando_grant_drop(owner->grant);
	pthread_mutex_lock(&mutex->guard);
	owner->next = mutex->spares;
	mutex->spares = owner;
	pthread_mutex_unlock(&mutex->guard);
}

static void owners_free(struct owner *owner)
{
	for (struct owner *next; owner != NULL; owner = next) {
		next = owner->next;
		pando_grant_free(owner->grant);
		free(owner);
	}
}

/* PANDO_OK while the grant is held, else why it is not. */
static int hold_status(struct pando_grant *grant)
{
	if (pando_grant_held(grant))
		return PANDO_OK;
	int result = pando_grant_result(grant);
	if (result != PANDO_OK)
		return result;
	/* The client's thread has yet to report the loss. */
	result = pando_may_wait(grant->client);
	return result == PANDO_CLOSED || result == PANDO_FORKED ? result : PANDO_SESSION_EXPIRED;
}

static int acquire(struct pando_mutex *mutex, int timeout_ms, bool only_now)
{
	if (mutex == NULL || timeout_ms < PANDO_FOREVER)
		return PANDO_INVALID;
	struct owner *owner = own_entry(mutex);
	if (owner != NULL) {
		int result = hold_status(owner->grant);
		owner->depth += result == PANDO_OK;
		return result;
	}
	owner = owner_get(mutex);
	if (owner == NULL)
		return pando_last_error();
	if (mutex->model->kazoo)
		pando_grant_use_kazoo_names(owner->grant);
	if (mutex->model->curator)
		pando_grant_use_curator_names(owner->grant);
	int result = only_now ? pando_grant_try(owner->grant)
			      : pando_grant_take(owner->grant, timeout_ms);
	if (result != PANDO_OK) {
		owner_put(mutex, owner);
		return result;
	}
	owner->next = NULL;
	owner->thread = thread_id();
	owner->depth = 1;
	pthread_mutex_lock(&mutex->guard);
	*own_link(mutex) = owner;
	pthread_mutex_unlock(&mutex->guard);
	return PANDO_OK;
}

int pando_mutex_lock(struct pando_mutex *mutex, int timeout_ms)
{
	return acquire(mutex, timeout_ms, false);
}

int pando_mutex_try(struct pando_mutex *mutex) { return acquire(mutex, PANDO_FOREVER, true); }

int pando_mutex_unlock(struct pando_mutex *mutex)
{
	if (mutex == NULL)
		return PANDO_INVALID;
	struct owner *owner = own_entry(mutex);
	if (owner == NULL)
		return PANDO_WRONG_TIME;
	int result = hold_status(owner->grant);
	if (--owner->depth > 0)
		return result;
	pthread_mutex_lock(&mutex->guard);
	*own_link(mutex) = owner->next;
	pthread_mutex_unlock(&mutex->guard);
	owner_put(mutex, owner);
	return result;
}

struct pando_grant *pando_mutex_grant(struct pando_mutex *mutex)
{
	struct owner *owner = own_entry(mutex);
	return owner != NULL ? owner->grant : NULL;
}

bool pando_mutex_held(struct pando_mutex *mutex)
{
	struct pando_grant *grant = pando_mutex_grant(mutex);
	return grant != NULL && pando_grant_held(grant);
}

struct pando_mutex *pando_mutex_new(
	struct pando *c, const char *path, const struct pando_grant_options *options)
{
	struct pando_mutex *mutex = calloc(1, sizeof *mutex);
	if (mutex == NULL)
		return rc_new_failed(c);
	mutex->model = pando_lock_new(c, path, options);
	if (mutex->model == NULL) {
		free(mutex);
		return NULL;
	}
	pthread_mutex_init(&mutex->guard, NULL);
	return mutex;
}

void pando_mutex_use_kazoo_names(struct pando_mutex *mutex)
{
	if (mutex != NULL)
		(void)pando_grant_use_kazoo_names(mutex->model);
}

void pando_mutex_use_curator_names(struct pando_mutex *mutex)
{
	if (mutex != NULL)
		(void)pando_grant_use_curator_names(mutex->model);
}

void pando_mutex_free(struct pando_mutex *mutex)
{
	if (mutex == NULL)
		return;
	/* A callback may look at the lists until its grant is freed. */
	pthread_mutex_lock(&mutex->guard);
	struct owner *owners = mutex->owners;
	mutex->owners = NULL;
	pthread_mutex_unlock(&mutex->guard);
	owners_free(owners);
	owners_free(mutex->spares);
	pando_grant_free(mutex->model);
	pthread_mutex_destroy(&mutex->guard);
	free(mutex);
}
