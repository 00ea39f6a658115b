#include "common/pki/file_task.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>

enum { PATIENCE_S = 1 };

struct file_task {
	unsigned refs; /* the caller's and the thread's */
	sem_t ended;
	bool has_ended, was_awaited; /* as far as the caller knows */
	void (*run)(void *arg), (*release)(void *arg);
	void *arg;
};

bool thread_start_detached(void *(*fn)(void *), void *arg)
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

void file_task_free(struct file_task *task)
{
	if (task == NULL || __atomic_sub_fetch(&task->refs, 1, __ATOMIC_ACQ_REL) > 0)
		return;
	task->release(task->arg);
	sem_destroy(&task->ended);
	free(task);
}

static void *file_task_main(void *arg)
{
	struct file_task *task = arg;
	task->run(task->arg);
	sem_post(&task->ended);
	file_task_free(task);
	return NULL;
}

struct file_task *file_task_start(void (*run)(void *arg), void (*release)(void *arg), void *arg)
{
	struct file_task *task = malloc(sizeof *task);
	if (task == NULL) {
		release(arg);
		return NULL;
	}
	*task = (struct file_task){ .refs = 2, .run = run, .release = release, .arg = arg };
	sem_init(&task->ended, 0, 0);
	if (thread_start_detached(file_task_main, task))
		return task;
	task->refs = 1;
	file_task_free(task);
	return NULL;
}

void *file_task_poll(struct file_task *task)
{
	task->has_ended = task->has_ended || sem_trywait(&task->ended) == 0;
	return task->has_ended ? task->arg : NULL;
}

void *file_task_await(struct file_task *task)
{
	if (task->has_ended || task->was_awaited)
		return file_task_poll(task);
	task->was_awaited = true;
	struct timespec until;
	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += PATIENCE_S;
	int rc;
	while ((rc = sem_timedwait(&task->ended, &until)) != 0 && errno == EINTR)
		continue;
	task->has_ended = rc == 0;
	return file_task_poll(task);
}
