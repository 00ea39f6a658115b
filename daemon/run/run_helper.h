/* A thread that takes over part of another one's loop. An event for a thousand clients is a thousand system calls,
 * milliseconds in which an I/O thread does nothing else, while the core that is left for raft and the log is idle. */
#ifndef PANDO_RUN_HELPER_H
#define PANDO_RUN_HELPER_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>

struct run_helper {
	pthread_mutex_t mutex;
	pthread_cond_t changed;
	struct helper_job *offered; /* or NULL */
	struct helper_job *taken;   /* or NULL */
	bool stopping;
};

void helper_init(struct run_helper *h);
/* When its thread, if there was one, has ended. */
void helper_done(struct run_helper *h);
/* The thread; arg is the helper. Ends after helper_stop. */
void *helper_main(void *arg);
void helper_stop(struct run_helper *h);

/* Calls fn once with each number below count, and returns when all calls have. Some of them may be made by the helper,
 * at the same time as others: if it is free, and comes soon enough. From any thread. */
void helper_share(struct run_helper *h, void (*fn)(void *arg, size_t i), void *arg, size_t count);

#endif
