#include "daemon/run/run_helper.h"

#include <stdatomic.h>

#define PORTION 8u /* calls: who is done waits for no more of them */

struct helper_job {
	void (*fn)(void *arg, size_t i);
	void *arg;
	size_t count;
	atomic_size_t next;
};

static void work(struct helper_job *job)
{
	for (size_t first; (first = atomic_fetch_add(&job->next, PORTION)) < job->count;)
		for (size_t i = first; i < first + PORTION && i < job->count; i++)
			job->fn(job->arg, i);
}

void helper_init(struct run_helper *h)
{
	*h = (struct run_helper){ 0 };
	pthread_mutex_init(&h->mutex, NULL);
	pthread_cond_init(&h->changed, NULL);
}

void helper_done(struct run_helper *h)
{
	pthread_cond_destroy(&h->changed);
	pthread_mutex_destroy(&h->mutex);
}

void *helper_main(void *arg)
{
	struct run_helper *h = arg;
	pthread_mutex_lock(&h->mutex);
	while (!h->stopping) {
		if (h->offered == NULL) {
			pthread_cond_wait(&h->changed, &h->mutex);
			continue;
		}
		h->taken = h->offered;
		h->offered = NULL;
		pthread_mutex_unlock(&h->mutex);
		work(h->taken);
		pthread_mutex_lock(&h->mutex);
		h->taken = NULL;
		pthread_cond_broadcast(&h->changed);
	}
	pthread_mutex_unlock(&h->mutex);
	return NULL;
}

void helper_stop(struct run_helper *h)
{
	pthread_mutex_lock(&h->mutex);
	h->stopping = true;
	pthread_mutex_unlock(&h->mutex);
	pthread_cond_broadcast(&h->changed);
}

void helper_share(struct run_helper *h, void (*fn)(void *arg, size_t i), void *arg, size_t count)
{
	struct helper_job job = { .fn = fn, .arg = arg, .count = count };
	pthread_mutex_lock(&h->mutex);
	h->offered = &job; /* of several, the newest has most left to do */
	pthread_mutex_unlock(&h->mutex);
	pthread_cond_broadcast(&h->changed);
	work(&job);
	pthread_mutex_lock(&h->mutex);
	if (h->offered == &job)
		h->offered = NULL;
	while (h->taken == &job)
		pthread_cond_wait(&h->changed, &h->mutex);
	pthread_mutex_unlock(&h->mutex);
}
