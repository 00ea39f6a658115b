/* For the programs that test the client's libraries as users have them: checks that are counted, clients, and
 * what callbacks count and tests wait for. Included once in a program, by its only file. */
#ifndef PANDO_TESTS_CLIENT_CHECK_H
#define PANDO_TESTS_CLIENT_CHECK_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <pando/pando.h>

#define TIMEOUT 60000   /* of sessions that are not to expire */
#define PATIENCE 120000 /* for what has to come */

static const char *servers;
static atomic_int passed, failed;

/* Prints nothing when it holds. */
static inline bool check_at(
	const char *file, int line, bool good, const char *what, const char *got)
{
	if (good) {
		passed++;
	} else {
		failed++;
		printf("%s:%d: %s%s%s\n", file, line, what, got[0] != '\0' ? ": " : "", got);
		fflush(stdout);
	}
	return good;
}
#define CHECK(cond) check_at(__FILE__, __LINE__, (cond), #cond, "")
#define CHECK_IS(call, want)                                                                       \
	({                                                                                         \
		int got_ = (call);                                                                 \
		check_at(__FILE__, __LINE__, got_ == (want), #call " is not " #want,               \
			pando_name(got_));                                                         \
	})
#define CHECK_TEXT(text, want)                                                                     \
	({                                                                                         \
		const char *got_ = (text);                                                         \
		check_at(__FILE__, __LINE__, got_ != NULL && strcmp(got_, (want)) == 0,            \
			#text " is not " #want, got_ == NULL ? "NULL" : got_);                     \
	})

/* The last line of a program; its status. */
static inline int check_sum(void)
{
	printf("%d passed, %d failed\n", passed, failed);
	return failed != 0;
}

/* Whether the server knows what came with ZooKeeper 3.minor. PANDO_TEST_ZOOKEEPER=N says that it is a 3.N. */
static inline bool since(int minor)
{
	const char *text = getenv("PANDO_TEST_ZOOKEEPER");
	return text == NULL || atoi(text) >= minor;
}

static inline struct pando *open_client(void)
{
	struct pando *c = NULL;
	if (!CHECK_IS(pando_connect(servers, TIMEOUT, &c), PANDO_OK))
		exit(1);
	return c;
}

/* Ends the session of a client behind its back, as a server does: somebody else takes it up and closes it. */
static inline void end_session_of(struct pando *c)
{
	char passwd[16];
	struct pando *thief;
	pando_session_passwd(c, passwd);
	CHECK_IS(pando_new(servers, &thief), PANDO_OK);
	CHECK_IS(pando_set_session(thief, pando_session_id(c), passwd), PANDO_OK);
	CHECK_IS(pando_start_thread(thief), PANDO_OK);
	CHECK_IS(pando_wait(thief, TIMEOUT), PANDO_OK);
	CHECK_IS(pando_end(thief, TIMEOUT), PANDO_OK);
	pando_close(thief);
}

struct count {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	int n, bad;
	int kinds[8]; /* of events, states or results */
	char last[64];
};
#define COUNT_INIT                                                                                 \
	{                                                                                          \
		.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER             \
	}

/* text may be NULL. */
static inline void count_add(struct count *k, int bad, int kind, const char *text)
{
	pthread_mutex_lock(&k->lock);
	/* A test that runs one client itself polls these, without the lock. */
	__atomic_add_fetch(&k->kinds[kind], 1, __ATOMIC_RELEASE);
	__atomic_add_fetch(&k->n, 1, __ATOMIC_RELEASE);
	k->bad += bad;
	snprintf(k->last, sizeof k->last, "%s", text != NULL ? text : "");
	pthread_cond_broadcast(&k->changed);
	pthread_mutex_unlock(&k->lock);
}

static inline void count_kind(struct count *k, int kind) { count_add(k, 0, kind, NULL); }

/* Until there are so many: *counter is one of the count's numbers. */
static inline void count_wait_at(
	const char *file, int line, struct count *k, const int *counter, int n)
{
	struct timespec until;
	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += PATIENCE / 1000;
	pthread_mutex_lock(&k->lock);
	while (*counter < n && pthread_cond_timedwait(&k->changed, &k->lock, &until) == 0)
		;
	int got = *counter;
	pthread_mutex_unlock(&k->lock);
	char text[50];
	snprintf(text, sizeof text, "%d of %d", got, n);
	check_at(file, line, got >= n, "callbacks that are waited for", text);
}
#define count_wait(k, many) count_wait_at(__FILE__, __LINE__, (k), &(k)->n, (many))
#define count_wait_kind(k, kind, many)                                                             \
	count_wait_at(__FILE__, __LINE__, (k), &(k)->kinds[kind], (many))

#endif
