/* libpando against a server, through <pando/pando.h> and nothing else, as programs use it.
 *
 *	calls HOST:PORT [threads]
 *
 * With `threads` only what several threads do at once. Each test uses nodes of its own. A check prints
 * nothing when it holds; the last line is "N passed, N failed", the status 0 when none failed. */
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <pando/libevent.h>
#include <pando/pando.h>

#include "tests/lib/c/client_check.h"

static void count_reply(struct pando *c, const struct pando_reply *reply, void *arg)
{
	count_add(arg, reply->result != PANDO_OK, 0, reply->path);
}
static void count_event(struct pando *c, const struct pando_event *event, void *arg)
{
	count_add(arg, 0, event->type, event->path);
}
static void count_state(struct pando *c, enum pando_state state, void *arg)
{
	count_add(arg, 0, state, "");
}

/* --- every operation */

static void test_nodes(void)
{
	struct pando *c = open_client();
	struct pando_reply *r;
	struct pando_node node = { .data = "one", .data_len = 3 };
	CHECK_IS(pando_create(c, "/n", &node, 0, &r), PANDO_OK);
	CHECK(r != NULL && strcmp(r->path, "/n") == 0 && r->zxid > 0);
	pando_reply_free(r);
	CHECK_IS(pando_create(c, "/n", NULL, 0, &r), PANDO_NODE_EXISTS);
	pando_reply_free(r);
	CHECK_IS(pando_create(c, "/none/n", NULL, 0, NULL), PANDO_NO_NODE);
	CHECK_IS(pando_get(c, "/n", NULL, 0, &r), PANDO_OK);
	CHECK(r->data_len == 3 && strcmp(r->data, "one") == 0 && r->stat->version == 0);
	pando_reply_free(r);
	CHECK_IS(pando_set(c, "/n", "", 0, 0, 0, &r), PANDO_OK);
	CHECK(r->stat->version == 1);
	pando_reply_free(r);
	CHECK_IS(pando_set(c, "/n", "x", 1, 0, 0, NULL), PANDO_BAD_VERSION);
	CHECK_IS(pando_get(c, "/n", NULL, 0, &r), PANDO_OK);
	CHECK(r->data != NULL && r->data_len == 0);
	pando_reply_free(r);
	CHECK_IS(pando_set(c, "/n", NULL, 0, PANDO_ANY_VERSION, 0, NULL), PANDO_OK);
	CHECK_IS(pando_get(c, "/n", NULL, 0, &r), PANDO_OK);
	CHECK(r->data == NULL);
	pando_reply_free(r);
	node = (struct pando_node){ .flags = PANDO_EPHEMERAL | PANDO_SEQUENTIAL };
	CHECK_IS(pando_create(c, "/n/e-", &node, 0, &r), PANDO_OK);
	CHECK(strcmp(r->path, "/n/e-0000000000") == 0);
	pando_reply_free(r);
	CHECK_IS(pando_exists(c, "/n/e-0000000000", NULL, 0, &r), PANDO_OK);
	CHECK(r->stat->ephemeral_owner == pando_session_id(c));
	pando_reply_free(r);
	CHECK_IS(pando_children(c, "/n", NULL, 0, &r), PANDO_OK);
	CHECK(r->names_count == 1 && strcmp(r->names[0], "e-0000000000") == 0 &&
		r->names[1] == NULL);
	CHECK(r->stat->num_children == 1);
	pando_reply_free(r);
	CHECK_IS(pando_delete(c, "/n", PANDO_ANY_VERSION, 0), PANDO_NOT_EMPTY);
	CHECK_IS(pando_sync(c, "/n", 0), PANDO_OK);
	CHECK_IS(pando_delete(c, "/n/e-0000000000", PANDO_ANY_VERSION, 0), PANDO_OK);
	CHECK_IS(pando_delete(c, "/n", PANDO_ANY_VERSION, 0), PANDO_OK);
	CHECK_IS(pando_exists(c, "/n", NULL, 0, &r), PANDO_NO_NODE);
	pando_reply_free(r);
	CHECK_IS(pando_get(c, "n", NULL, 0, &r), PANDO_INVALID);
	CHECK(r == NULL);
	CHECK_IS(pando_create(c, "/.", NULL, 0, NULL), PANDO_BAD_ARGUMENTS);
	CHECK(pando_session_left(c) > 0);
	pando_close(c);
}

static void test_newer_operations(void)
{
	struct pando *c = open_client();
	struct pando_reply *r;
	CHECK_IS(pando_create(c, "/o", &(struct pando_node){ .flags = PANDO_CONTAINER }, 0, &r),
		PANDO_OK);
	CHECK(r->stat != NULL && r->stat->ephemeral_owner == 0);
	pando_reply_free(r);
	CHECK_IS(pando_create(c, "/o/t", &(struct pando_node){ .ttl_ms = 1000000 }, 0, NULL),
		PANDO_OK);
	struct pando_node both = { .ttl_ms = 1, .flags = PANDO_EPHEMERAL };
	CHECK_IS(pando_create(c, "/o/u", &both, 0, NULL), PANDO_INVALID);
	CHECK_IS(pando_create(c, "/o/e", &(struct pando_node){ .flags = PANDO_EPHEMERAL }, 0, NULL),
		PANDO_OK);
	CHECK_IS(pando_count(c, "/o", 0, &r), PANDO_OK);
	CHECK(r->number == 2);
	pando_reply_free(r);
	CHECK_IS(pando_ephemerals(c, "/o", 0, &r), PANDO_OK);
	CHECK(r->names_count == 1 && strcmp(r->names[0], "/o/e") == 0);
	pando_reply_free(r);
	CHECK_IS(pando_who_am_i(c, 0, &r), PANDO_OK);
	CHECK(r->acl_count >= 1 && strcmp(r->acl[0].scheme, "ip") == 0);
	pando_reply_free(r);
	struct pando_multi *m = pando_multi_new(c);
	pando_multi_get(m, "/none");
	pando_multi_children(m, "/o");
	pando_multi_get(m, "/o");
	CHECK_IS(pando_multi_run(c, m, 0, &r), PANDO_OK);
	CHECK(r->parts_count == 3 && r->parts[0].result == PANDO_NO_NODE &&
		r->parts[1].names_count == 2);
	CHECK(r->parts[2].stat != NULL && r->parts[2].stat->num_children == 2);
	pando_reply_free(r);
	pando_multi_delete(m, "/o", -1);
	CHECK_IS(pando_multi_run(c, m, 0, &r), PANDO_INVALID); /* reads and writes */
	pando_multi_free(m);
	CHECK_IS(pando_config(c, NULL, 0, &r), PANDO_OK);
	pando_reply_free(r);
	CHECK_IS(pando_delete(c, "/o/t", -1, 0), PANDO_OK);
	CHECK_IS(pando_delete(c, "/o/e", -1, 0), PANDO_OK);
	CHECK_IS(pando_delete(c, "/o", -1, 0), PANDO_OK);
	pando_close(c);
}

static void test_acl(void)
{
	struct pando *c = open_client();
	struct pando_reply *r;
	char id[100];
	CHECK_IS(pando_digest_id("super:test", id, sizeof id), PANDO_OK);
	CHECK(strcmp(id, "super:D/InIHSb7yEEbrWz8b9l71RjZJU=") == 0);
	CHECK_IS(pando_add_auth(c, "digest", "ann:secret", 10, 0), PANDO_OK);
	CHECK_IS(pando_digest_id("ann:secret", id, sizeof id), PANDO_OK);
	struct pando_acl acl[] = { { PANDO_ALL, "digest", id }, { PANDO_READ, "world", "anyone" },
		{ 0, NULL, NULL } };
	struct pando_node node = { .acl = acl };
	CHECK_IS(pando_create(c, "/acl", &node, 0, NULL), PANDO_OK);
	CHECK_IS(pando_get_acl(c, "/acl", 0, &r), PANDO_OK);
	CHECK(r->acl_count == 2 && r->acl[1].perms == PANDO_READ &&
		strcmp(r->acl[1].id, "anyone") == 0);
	CHECK(strcmp(r->acl[0].scheme, "digest") == 0 && strcmp(r->acl[0].id, id) == 0 &&
		r->stat != NULL);
	pando_reply_free(r);
	struct pando *other = open_client();
	CHECK_IS(pando_get(other, "/acl", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_set(other, "/acl", "x", 1, -1, 0, NULL), PANDO_NO_AUTH);
	CHECK_IS(pando_add_auth(other, "nonsense", "x", 1, 0), PANDO_AUTH_FAILED);
	CHECK_IS(pando_add_auth(other, "digest", "ann:secret", 10, 0),
		PANDO_OK); /* on a new connection */
	CHECK_IS(pando_set(other, "/acl", "x", 1, -1, 0, NULL), PANDO_OK);
	CHECK_IS(pando_set_acl(other, "/acl", NULL, 0, 0, &r), PANDO_OK);
	CHECK(r->stat->aversion == 1);
	pando_reply_free(r);
	CHECK_IS(pando_delete(c, "/acl", -1, 0), PANDO_OK);
	pando_close(other);
	pando_close(c);
}

static void test_multi(void)
{
	struct pando *c = open_client();
	struct pando_reply *r;
	struct pando_multi *m = pando_multi_new(c);
	pando_multi_create(m, "/m", NULL);
	pando_multi_create(m, "/m/s-", &(struct pando_node){ .flags = PANDO_SEQUENTIAL });
	pando_multi_set(m, "/m", "data", 4, 0);
	pando_multi_check(m, "/m", 1);
	CHECK_IS(pando_multi_run(c, m, 0, &r), PANDO_OK);
	CHECK(r->parts_count == 4 && strcmp(r->parts[1].path, "/m/s-0000000000") == 0);
	CHECK(r->parts[2].stat != NULL && r->parts[2].stat->version == 1);
	pando_reply_free(r);
	CHECK_IS(pando_multi_run(c, m, 0, &r), PANDO_NODE_EXISTS);
	CHECK(r->parts[0].result == PANDO_NODE_EXISTS &&
		r->parts[3].result == PANDO_RUNTIME_INCONSISTENCY);
	pando_reply_free(r);
	pando_multi_free(m);
	m = pando_multi_new(c);
	CHECK_IS(pando_multi_run(c, m, 0, NULL), PANDO_OK); /* none is fine */
	pando_multi_delete(m, "/m/s-0000000000", -1);
	pando_multi_delete(m, "/m", 1);
	CHECK_IS(pando_multi_run(c, m, 0, NULL), PANDO_OK);
	CHECK_IS(pando_multi_set(m, "no path", "", 0, 0), PANDO_INVALID);
	CHECK_IS(pando_multi_run(c, m, 0, NULL), PANDO_INVALID);
	pando_multi_free(m);
	pando_close(c);
}

static void test_chroot(void)
{
	struct pando *c = open_client(), *below;
	struct pando_reply *r;
	char text[200];
	CHECK_IS(pando_create(c, "/root", NULL, 0, NULL), PANDO_OK);
	snprintf(text, sizeof text, "localhost:1,%s/root", servers); /* one that refuses, too */
	CHECK_IS(pando_connect(text, TIMEOUT, &below), PANDO_OK);
	CHECK_IS(pando_create(below, "/x", NULL, 0, &r), PANDO_OK);
	CHECK(strcmp(r->path, "/x") == 0);
	pando_reply_free(r);
	CHECK_IS(pando_exists(c, "/root/x", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_children(below, "/", NULL, 0, &r), PANDO_OK);
	CHECK(r->names_count == 1);
	pando_reply_free(r);
	CHECK_IS(pando_delete(below, "/x", -1, 0), PANDO_OK);
	pando_close(below);
	CHECK_IS(pando_delete(c, "/root", -1, 0), PANDO_OK);
	pando_close(c);
}

/* Reads that have a sync in front, alone and many at once, below a chroot and with a watch. */
static void test_linearizable(void)
{
	struct pando *c = open_client(), *below;
	struct pando_reply *r;
	struct count replies = COUNT_INIT, events = COUNT_INIT;
	char text[200];
	CHECK_IS(pando_create(c, "/app", NULL, 0, NULL), PANDO_OK);
	snprintf(text, sizeof text, "%s/app", servers);
	CHECK_IS(pando_connect(text, TIMEOUT, &below), PANDO_OK);
	CHECK_IS(pando_set_linearizable(below, true), PANDO_OK);
	struct pando_watch *w = pando_watch_new(below, count_event, &events);
	for (int i = 0; i < 10; i++) {
		snprintf(text, sizeof text, "%d", i);
		CHECK_IS(pando_set(c, "/app", text, strlen(text), -1, 0, NULL), PANDO_OK);
		CHECK_IS(pando_get(below, "/", w, 0, &r), PANDO_OK);
		CHECK(r != NULL && strcmp(r->data, text) == 0);
		pando_reply_free(r);
	}
	CHECK(events.kinds[PANDO_EVENT_CHANGED] == 9);
	for (int i = 0; i < 1000; i++)
		CHECK_IS(pando_exists_async(below, "/", NULL, 0, count_reply, &replies), PANDO_OK);
	count_wait(&replies, 1000);
	CHECK_IS(pando_set_linearizable(below, false), PANDO_OK);
	CHECK_IS(pando_exists(below, "/none", NULL, 0, NULL), PANDO_NO_NODE);
	pando_close(below);
	CHECK_IS(pando_delete(c, "/app", -1, 0), PANDO_OK);
	pando_close(c);
}

static void test_watches(void)
{
	struct pando *c = open_client();
	struct count k = COUNT_INIT;
	struct pando_watch *w = pando_watch_new(c, count_event, &k);
	struct pando_watch *list = pando_watch_new(c, count_event, &k);
	CHECK_IS(pando_exists(c, "/w", w, 0, NULL), PANDO_NO_NODE);
	CHECK_IS(pando_create(c, "/w", NULL, 0, NULL), PANDO_OK);
	CHECK(k.kinds[PANDO_EVENT_CREATED] == 1); /* an event comes before the answer */
	CHECK_IS(pando_get(c, "/w", w, 0, NULL), PANDO_OK);
	CHECK_IS(pando_children(c, "/w", list, 0, NULL), PANDO_OK);
	CHECK_IS(pando_create(c, "/w/x", NULL, 0, NULL), PANDO_OK);
	CHECK(k.kinds[PANDO_EVENT_CHILDREN] == 1 && strcmp(k.last, "/w") == 0);
	pando_watch_free(w);
	CHECK_IS(pando_set(c, "/w", "x", 1, -1, 0, NULL), PANDO_OK);
	CHECK(k.n == 2);
	CHECK_IS(pando_children(c, "/w", list, 0, NULL), PANDO_OK);
	CHECK_IS(pando_delete(c, "/w/x", -1, 0), PANDO_OK);
	CHECK_IS(pando_delete(c, "/w", -1, 0), PANDO_OK);
	CHECK(k.n == 3);
	CHECK_IS(pando_exists(c, "/w", list, 0, NULL),
		PANDO_NO_NODE); /* the same watch for something else */
	pando_close(c);
	CHECK(k.n == 4 && k.kinds[PANDO_EVENT_ENDED] == 1);
}

static void test_watches_that_stay(void)
{
	struct pando *c = open_client();
	struct count here = COUNT_INIT, below = COUNT_INIT;
	struct pando_watch *w = pando_watch_new(c, count_event, &here);
	struct pando_watch *deep = pando_watch_new(c, count_event, &below);
	CHECK_IS(pando_watch_add(w, "/p", false, 0), PANDO_OK);
	CHECK_IS(pando_watch_add(deep, "/", true, 0), PANDO_OK);
	CHECK_IS(pando_create(c, "/p", NULL, 0, NULL), PANDO_OK);
	/* a watch for once beside one that stays: each gets what is its own */
	struct count once = COUNT_INIT;
	struct pando_watch *one = pando_watch_new(c, count_event, &once);
	CHECK_IS(pando_get(c, "/p", one, 0, NULL), PANDO_OK);
	CHECK_IS(pando_set(c, "/p", "1", 1, -1, 0, NULL), PANDO_OK);
	CHECK_IS(pando_set(c, "/p", "2", 1, -1, 0, NULL), PANDO_OK);
	CHECK_IS(pando_create(c, "/p/q", NULL, 0, NULL), PANDO_OK);
	CHECK(once.n == 1);
	CHECK(here.n == 4 && here.kinds[PANDO_EVENT_CHANGED] == 2 &&
		here.kinds[PANDO_EVENT_CHILDREN] == 1);
	CHECK(below.n == 4 && below.kinds[PANDO_EVENT_CREATED] == 2 &&
		strcmp(below.last, "/p/q") == 0);
	pando_watch_free(deep);
	pando_watch_free(w);
	CHECK_IS(pando_delete(c, "/p/q", -1, 0), PANDO_OK);
	CHECK_IS(pando_delete(c, "/p", -1, 0), PANDO_OK);
	CHECK(here.n == 4 && below.n == 4);
	pando_close(c);
}

/* --- sessions */

static void test_session_is_left_and_taken_up(void)
{
	struct pando *c = open_client();
	char passwd[16];
	int64_t id = pando_session_id(c);
	pando_session_passwd(c, passwd);
	CHECK_IS(pando_create(c, "/e", &(struct pando_node){ .flags = PANDO_EPHEMERAL }, 0, NULL),
		PANDO_OK);
	pando_leave(c);
	CHECK_IS(pando_new(servers, &c), PANDO_OK);
	CHECK_IS(pando_set_session(c, id, passwd), PANDO_OK);
	CHECK_IS(pando_set_session_timeout(c, TIMEOUT), PANDO_OK);
	CHECK_IS(pando_start_thread(c), PANDO_OK);
	CHECK_IS(pando_wait(c, TIMEOUT), PANDO_OK);
	CHECK(pando_session_id(c) == id);
	CHECK_IS(pando_exists(c, "/e", NULL, 0, NULL), PANDO_OK);
	/* its writes are not taken for those of the first client */
	CHECK_IS(pando_create(c, "/e2", &(struct pando_node){ .flags = PANDO_EPHEMERAL }, 0, NULL),
		PANDO_OK);
	CHECK_IS(pando_exists(c, "/e2", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_end(c, 0), PANDO_OK);
	CHECK_IS(pando_get(c, "/e", NULL, 0, NULL), PANDO_CLOSED);
	pando_close(c);
	c = open_client();
	CHECK_IS(pando_exists(c, "/e", NULL, 0, NULL), PANDO_NO_NODE);
	pando_close(c);
}

static void test_nobody_there(void)
{
	struct pando *c;
	char text[300];
	CHECK_IS(pando_new("", &c), PANDO_INVALID);
	CHECK_IS(pando_new("host:x", &c), PANDO_INVALID);
	CHECK_IS(pando_new("host:0", &c), PANDO_INVALID);
	CHECK_IS(pando_new("host:65536", &c), PANDO_INVALID);
	CHECK_IS(pando_new("host:1/a/", &c), PANDO_INVALID);
	CHECK_IS(pando_new("[::1]:1,no-such-host.invalid:1", &c), PANDO_OK);
	CHECK_IS(pando_get(c, "/", NULL, 0, NULL), PANDO_WRONG_TIME);
	struct count k = COUNT_INIT;
	CHECK_IS(pando_set_state_callback(c, count_state, &k), PANDO_OK);
	CHECK_IS(pando_add_auth_async(c, "digest", "a:b", 3, 0, count_reply, &k), PANDO_OK);
	CHECK_IS(pando_start_thread(c), PANDO_OK);
	CHECK_IS(pando_start(c), PANDO_WRONG_TIME);
	CHECK_IS(pando_set_renew(c, false), PANDO_WRONG_TIME);
	CHECK_IS(pando_wait(c, 300), PANDO_TIMED_OUT);
	CHECK_IS(pando_create(c, "/x", NULL, 10, NULL), PANDO_TIMED_OUT);
	/* looking up a name can take its time */
	for (int i = 0; i < 1000 && (pando_trouble(c, text, sizeof text), text[0] == '\0'); i++)
		CHECK_IS(pando_wait(c, 100), PANDO_TIMED_OUT);
	CHECK(text[0] != '\0');
	CHECK(pando_trouble_reason(c) == PANDO_REASON_UNREACHABLE);
	CHECK(pando_session_left(c) == 0);
	pando_close(c);
	CHECK(k.n == 2 && k.bad == 1 && k.kinds[PANDO_STATE_CLOSED] == 1);
}

/* --- callbacks */

static void wait_in_callback(struct pando *c, const struct pando_reply *reply, void *arg)
{
	CHECK_IS(pando_get(c, "/", NULL, 0, NULL), PANDO_IN_CALLBACK);
	CHECK_IS(pando_wait(c, 1), PANDO_IN_CALLBACK);
	count_add(arg, 0, 0, "");
	pando_close(c);
	count_add(arg, 0, 0, "");
}

static void test_closed_in_a_callback(void)
{
	struct pando *c = open_client();
	struct count k = COUNT_INIT, rest = COUNT_INIT;
	CHECK_IS(pando_sync_async(c, "/", 0, wait_in_callback, &k), PANDO_OK);
	count_wait(&k, 2);
	/* with somebody waiting for an answer that cannot come any more, or has just come */
	c = open_client();
	for (int i = 0; i < 100; i++)
		CHECK_IS(pando_create_async(c, "/x", NULL, 0, count_reply, &rest), PANDO_OK);
	pando_close(c);
	CHECK(rest.n == 100);
	c = open_client();
	(void)pando_delete(c, "/x", -1, 0);
	pando_close(c);
}

static void close_it(void *c) { pando_close(c); }

/* Where callbacks run is a callback, too. */
static void test_closed_in_an_errand(void)
{
	struct count k = COUNT_INIT;
	struct pando *c = open_client();
	struct pando_watch *w = pando_watch_new(c, count_event, &k);
	CHECK_IS(pando_exists(c, "/errand", w, 0, NULL), PANDO_NO_NODE);
	CHECK_IS(pando_exists_async(c, "/errand", NULL, 0, count_reply, &k), PANDO_OK);
	CHECK_IS(pando_run(c, close_it, c), PANDO_OK);
	CHECK(k.n == 2 && k.kinds[PANDO_EVENT_ENDED] == 1);
}

/* --- threads */

static struct pando *shared;

static void *worker(void *arg)
{
	int n = *(int *)arg;
	struct count k = COUNT_INIT;
	char path[30];
	snprintf(path, sizeof path, "/t%d", n);
	for (int i = 0; i < 40; i++) {
		struct pando_watch *w = pando_watch_new(shared, count_event, &k);
		struct pando_timer *t = pando_timer_new(shared, NULL, NULL);
		pando_timer_start(t, i % 3);
		CHECK_IS(pando_exists(shared, path, w, 0, NULL), PANDO_NO_NODE);
		CHECK_IS(pando_create_async(shared, path, NULL, 0, count_reply, &k), PANDO_OK);
		if (i % 2 == 0)
			pando_watch_free(w); /* while its event may be on its way */
		CHECK_IS(pando_delete(shared, path, -1, 0), PANDO_OK);
		pando_timer_free(t);
		if (i % 2 != 0)
			pando_watch_free(w);
	}
	CHECK(k.n - k.kinds[PANDO_EVENT_CREATED] == 40 && k.kinds[PANDO_EVENT_CREATED] >= 20 &&
		k.bad == 0);
	return NULL;
}

static void *last_call(void *arg)
{
	int err = PANDO_OK;
	while (err == PANDO_OK)
		err = pando_sync(shared, "/", 0);
	CHECK_IS(err, PANDO_CLOSED);
	count_add(arg, 0, 0, "");
	return NULL;
}

static void test_threads(void)
{
	enum { THREADS = 6 };
	pthread_t threads[THREADS];
	int numbers[THREADS];
	shared = open_client();
	for (int i = 0; i < THREADS; i++) {
		numbers[i] = i;
		pthread_create(&threads[i], NULL, worker, &numbers[i]);
	}
	for (int i = 0; i < THREADS; i++)
		pthread_join(threads[i], NULL);
	pando_close(shared);
}

/* --- loops of others */

struct loop {
	struct pando *c;
	int steps, timers;
	bool closed;
};

static void loop_step(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct loop *l = arg;
	CHECK_IS(reply->result, PANDO_OK);
	CHECK_IS(pando_process(c), PANDO_IN_CALLBACK);
	if (++l->steps < 100)
		CHECK_IS(pando_sync_async(c, "/", 0, loop_step, l), PANDO_OK);
}

static void loop_timer(struct pando *c, void *arg)
{
	struct loop *l = arg;
	l->timers++;
	l->closed = true;
	pando_close(c);
}

static void test_own_loop(void)
{
	struct loop l = { 0 };
	CHECK_IS(pando_new(servers, &l.c), PANDO_OK);
	CHECK_IS(pando_start(l.c), PANDO_OK);
	CHECK_IS(pando_get(l.c, "/", NULL, 0, NULL), PANDO_NO_THREAD);
	CHECK_IS(pando_sync_async(l.c, "/", 0, loop_step, &l), PANDO_OK);
	struct pollfd p = { pando_fd(l.c), pando_events(l.c), 0 };
	while (l.steps < 100 && CHECK(poll(&p, 1, 60000) == 1))
		CHECK_IS(pando_process(l.c), PANDO_OK);
	pando_timer_start(pando_timer_new(l.c, loop_timer, &l), 20);
	while (CHECK(poll(&p, 1, 60000) == 1) && pando_process(l.c) == PANDO_OK)
		;
	CHECK(l.timers == 1 && l.closed);
}

static void test_libevent(void)
{
	struct loop l = { 0 };
	struct event_base *base = event_base_new();
	CHECK_IS(pando_new(servers, &l.c), PANDO_OK);
	CHECK_IS(pando_start(l.c), PANDO_OK);
	CHECK(pando_libevent_attach(l.c, base) != NULL);
	CHECK_IS(pando_sync_async(l.c, "/", 0, loop_step, &l), PANDO_OK);
	while (l.steps < 100)
		event_base_loop(base, EVLOOP_ONCE);
	pando_timer_start(pando_timer_new(l.c, loop_timer, &l), 20);
	event_base_dispatch(base); /* until nothing is left in it */
	CHECK(l.closed);
	event_base_free(base);
}

static void close_binding(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	CHECK_IS(reply->result, PANDO_CLOSED);
	pando_libevent_close(arg);
}

static void test_libevent_closed_while_closing(void)
{
	struct pando *c;
	struct event_base *base = event_base_new();
	CHECK_IS(pando_new(servers, &c), PANDO_OK);
	CHECK_IS(pando_start(c), PANDO_OK);
	struct pando_libevent *binding = pando_libevent_attach(c, base);
	if (binding == NULL)
		abort();
	CHECK_IS(pando_sync_async(c, "/", 0, close_binding, binding), PANDO_OK);
	pando_libevent_close(binding);
	event_base_free(base);
}

/* --- a child process */

static void test_fork(void)
{
	struct pando *c = open_client();
	fflush(stdout);
	pid_t child = fork();
	if (child == 0) {
		bool good = pando_sync(c, "/", 0) == PANDO_FORKED && pando_fd(c) == -1 &&
			    pando_get_async(c, "/", NULL, 0, NULL, NULL) == PANDO_FORKED;
		pando_close(c);
		_exit(good ? 0 : 1);
	}
	int status;
	CHECK(waitpid(child, &status, 0) == child && status == 0);
	CHECK_IS(pando_sync(c, "/", 0), PANDO_OK);
	pando_close(c);
}

/* Two that listen, of which the first goes away in the middle of the telling, with the second. */
struct listening {
	struct pando_listener *first, *second;
	struct count k;
};

static void leave_both(struct pando *c, enum pando_state state, void *arg)
{
	struct listening *l = arg;
	pando_listener_free(l->second);
	pando_listener_free(l->first);
	count_add(&l->k, 0, state, "");
}

static void test_listeners(void)
{
	struct listening l = { .k = COUNT_INIT };
	struct count stays = COUNT_INIT, gone = COUNT_INIT;
	struct pando *c;
	CHECK_IS(pando_new(servers, &c), PANDO_OK);
	l.first = pando_listener_new(c, leave_both, &l);
	l.second = pando_listener_new(c, count_state, &gone);
	CHECK(l.first != NULL && l.second != NULL);
	CHECK(pando_listener_new(c, count_state, &stays) != NULL);
	CHECK_IS(pando_start_thread(c), PANDO_OK);
	CHECK_IS(pando_wait(c, TIMEOUT), PANDO_OK);
	count_wait(&stays, 1);
	struct pando_listener *late = pando_listener_new(c, count_state, &gone);
	CHECK(late != NULL);
	pando_listener_free(late);
	pando_close(c);
	CHECK(stays.n == 2 && stays.kinds[PANDO_STATE_CONNECTED] == 1 &&
		stays.kinds[PANDO_STATE_CLOSED] == 1);
	CHECK(l.k.n == 1 && gone.n == 0);
}

static void test_closed_by_others(void)
{
	enum { THREADS = 4 };
	pthread_t threads[THREADS];
	struct count k = COUNT_INIT;
	shared = open_client();
	for (int i = 0; i < THREADS; i++)
		pthread_create(&threads[i], NULL, last_call, &k);
	CHECK_IS(pando_end(shared, 0), PANDO_OK);
	count_wait(&k, THREADS);
	for (int i = 0; i < THREADS; i++)
		pthread_join(threads[i], NULL);
	pando_close(shared);
}

static void add_one(void *arg) { ++*(int *)arg; }

/* With a reference: whatever is called, and whenever the client is closed. */
static void *until_closed(void *arg)
{
	struct count *k = arg;
	int ran = 0, called = 0, err;
	do {
		struct pando_watch *w = pando_watch_new(shared, count_event, k);
		struct pando_timer *t = pando_timer_new(shared, NULL, NULL);
		CHECK_IS(pando_run(shared, add_one, &ran), PANDO_OK);
		err = pando_exists(shared, "/", w, 0, NULL);
		pando_watch_free(w);
		pando_timer_start(t, 0);
		pando_timer_free(t);
		count_kind(k, 0);
		called++;
	} while (err == PANDO_OK);
	CHECK_IS(err, PANDO_CLOSED);
	CHECK(ran == called);
	pando_unref(shared);
	return NULL;
}

static void test_closed_while_used(void)
{
	enum { THREADS = 4, ROUNDS = 20 };
	pthread_t threads[THREADS];
	for (int round = 0; round < ROUNDS; round++) {
		struct count k = COUNT_INIT;
		int ran = 0;
		shared = pando_ref(open_client());
		struct pando_watch *w = pando_watch_new(shared, count_event, &k);
		struct pando_listener *l = pando_listener_new(shared, count_state, &k);
		for (int i = 0; i < THREADS; i++) {
			pando_ref(shared);
			pthread_create(&threads[i], NULL, until_closed, &k);
		}
		count_wait(&k, round);
		pando_close(shared);
		CHECK(pando_state(shared) == PANDO_STATE_CLOSED);
		CHECK_IS(pando_sync(shared, "/", 0), PANDO_CLOSED);
		CHECK_IS(pando_sync_async(shared, "/", 0, NULL, NULL), PANDO_CLOSED);
		CHECK_IS(pando_run(shared, add_one, &ran), PANDO_OK);
		CHECK(ran == 1);
		pando_watch_free(w);
		pando_listener_free(l);
		for (int i = 0; i < THREADS; i++)
			pthread_join(threads[i], NULL);
		pando_unref(shared);
	}
}

static void test_calls(void)
{
	test_nodes();
	if (since(7)) /* versions.c has the others */
		test_newer_operations();
	test_acl();
	test_multi();
	test_chroot();
	test_linearizable();
	test_watches();
	if (since(6))
		test_watches_that_stay();
	test_session_is_left_and_taken_up();
	test_nobody_there();
	test_own_loop();
	test_libevent();
	test_libevent_closed_while_closing();
	test_fork();
}

int main(int argc, char **argv)
{
	if (argc < 2 || argc > 3) {
		fprintf(stderr, "usage: calls HOST:PORT [threads]\n");
		return 2;
	}
	servers = argv[1];
	if (argc == 2)
		test_calls();
	test_closed_in_a_callback();
	test_closed_in_an_errand();
	test_threads();
	test_listeners();
	test_closed_by_others();
	test_closed_while_used();
	return check_sum();
}
