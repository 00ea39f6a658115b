#include "common/pki/aside.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>

enum { PATIENCE_S = 1 };

struct aside {
	unsigned refs; /* the caller's and the thread's */
	sem_t ended;
	bool has_ended, was_awaited; /* as far as the caller knows */
	void (*run)(void *arg), (*release)(void *arg);
	void *arg;
};

bool aside_thread_start(void *(*fn)(void *), void *arg)
{
	sigset_t all, before;
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	pthread_t thread;
	int err = pthread_create(&thread, NULL, fn, arg);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (err == 0)
		pthread_detach(thread);
	return err == 0;
}

void aside_free(struct aside *aside)
{
	if (aside == NULL || __atomic_sub_fetch(&aside->refs, 1, __ATOMIC_ACQ_REL) > 0)
		return;
	aside->release(aside->arg);
	sem_destroy(&aside->ended);
	free(aside);
}

static void *aside_main(void *arg)
{
	struct aside *aside = arg;
	aside->run(aside->arg);
	sem_post(&aside->ended);
	aside_free(aside);
	return NULL;
}

struct aside *aside_start(void (*run)(void *arg), void (*release)(void *arg), void *arg)
{
	struct aside *aside = malloc(sizeof *aside);
	if (aside == NULL) {
		release(arg);
		return NULL;
	}
	*aside = (struct aside){ .refs = 2, .run = run, .release = release, .arg = arg };
	sem_init(&aside->ended, 0, 0);
	if (aside_thread_start(aside_main, aside))
		return aside;
	aside->refs = 1;
	aside_free(aside);
	return NULL;
}

void *aside_poll(struct aside *aside)
{
	aside->has_ended = aside->has_ended || sem_trywait(&aside->ended) == 0;
	return aside->has_ended ? aside->arg : NULL;
}

void *aside_await(struct aside *aside)
{
	if (aside->has_ended || aside->was_awaited)
		return aside_poll(aside);
	aside->was_awaited = true;
	struct timespec until;
	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += PATIENCE_S;
	int rc;
	while ((rc = sem_timedwait(&aside->ended, &until)) != 0 && errno == EINTR)
		continue;
	aside->has_ended = rc == 0;
	return aside_poll(aside);
}
