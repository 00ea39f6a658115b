/* libpando-recipes against a server, through its headers and nothing else, as programs use it.
 *
 *	recipes HOST:PORT
 *
 * Each test uses nodes of its own. A check prints nothing when it holds; the last line is "N passed, N failed",
 * the status 0 when none failed. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <pando/barrier.h>
#include <pando/cache.h>
#include <pando/counter.h>
#include <pando/grant.h>
#include <pando/member.h>
#include <pando/queue.h>
#include <pando/service.h>
#include <pando/settings.h>

#include "tests/lib/c/client_check.h"

static void grant_event(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	(void)g;
	count_kind(arg, (int)event);
}

/* --- grants ----------------------------------------------------------------------------------- */

static void test_lock_is_one_at_a_time(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct pando_grant *first = pando_lock_new(a, "/lock/one", NULL);
	struct pando_grant *second = pando_lock_new(b, "/lock/one", NULL);
	CHECK(!pando_grant_held(first));
	CHECK_IS(pando_grant_take(first, PATIENCE), PANDO_OK);
	CHECK(pando_grant_held(first));
	CHECK_IS(pando_grant_take(first, PATIENCE), PANDO_WRONG_TIME);
	CHECK_IS(pando_grant_try(second), PANDO_TIMED_OUT);
	CHECK_IS(pando_grant_take(second, 50), PANDO_TIMED_OUT);
	struct count events = COUNT_INIT;
	struct pando_grant *third = pando_lock_new(
		b, "/lock/one", &(struct pando_grant_options){ .fn = grant_event, .arg = &events });
	CHECK_IS(pando_grant_ask_now(third), PANDO_OK);
	count_wait_kind(&events, PANDO_GRANT_FAILED, 1);
	CHECK_IS(pando_grant_result(third), PANDO_TIMED_OUT);
	pando_grant_free(third);
	int64_t fence = pando_grant_fence(first);
	CHECK_IS(pando_fence_is_current(b, "/lock/one", fence, 0), PANDO_OK);
	struct pando_holders *who = NULL;
	CHECK_IS(pando_grant_holders(b, "/lock/one", 0, &who), PANDO_OK);
	CHECK(who->count == 1 && who->held == 1 && who->holders[0].fence == fence);
	pando_holders_free(who);
	pando_grant_drop(first);
	CHECK_IS(pando_grant_take(second, PATIENCE), PANDO_OK);
	CHECK(pando_grant_fence(second) > fence);
	CHECK_IS(pando_fence_is_current(a, "/lock/one", fence, 0), PANDO_NO_NODE);
	pando_grant_free(second);
	CHECK_IS(pando_grant_take(first, PATIENCE), PANDO_OK);
	pando_grant_free(first);
	pando_close(a);
	pando_close(b);
}

static void test_reentrant(void)
{
	struct pando *a = open_client();
	struct pando_grant *g = pando_lock_new(
		a, "/lock/again", &(struct pando_grant_options){ .reentrant = true });
	struct pando_grant *other = pando_lock_new(a, "/lock/again", NULL);
	CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_OK);
	pando_grant_drop(g);
	CHECK(pando_grant_held(g));
	CHECK_IS(pando_grant_try(other), PANDO_TIMED_OUT);
	pando_grant_drop(g);
	CHECK(!pando_grant_held(g));
	CHECK_IS(pando_grant_take(other, PATIENCE), PANDO_OK);
	pando_grant_free(g);
	pando_grant_free(other);
	pando_close(a);
}

/* The story of the paused holder: its write comes after it lost the lock, and is refused. */
static void test_fencing(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct count events = COUNT_INIT;
	struct pando_grant *g = pando_lock_new(a, "/lock/fence",
		&(struct pando_grant_options){ .fn = grant_event, .arg = &events });
	CHECK_IS(pando_create(a, "/fenced", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_OK);
	struct pando_multi *m = pando_multi_new(a);
	CHECK_IS(pando_multi_check_grant(m, g), PANDO_OK);
	CHECK_IS(pando_multi_set(m, "/fenced", "held", 4, PANDO_ANY_VERSION), PANDO_OK);
	CHECK_IS(pando_multi_run(a, m, 0, NULL), PANDO_OK);
	/* somebody deletes its node: the lock is another's now */
	CHECK_IS(pando_delete(b, pando_grant_node(g), PANDO_ANY_VERSION, 0), PANDO_OK);
	CHECK_IS(pando_multi_run(a, m, 0, NULL), PANDO_NOT_HELD);
	count_wait_kind(&events, PANDO_GRANT_LOST, 1);
	CHECK(!pando_grant_held(g));
	CHECK_IS(pando_grant_result(g), PANDO_NO_NODE);
	pando_multi_free(m);
	m = pando_multi_new(a);
	CHECK_IS(pando_multi_check_grant(m, g), PANDO_NOT_HELD);
	CHECK_IS(pando_multi_run(a, m, 0, NULL), PANDO_NOT_HELD);
	pando_multi_free(m);
	pando_grant_free(g);
	pando_close(a);
	pando_close(b);
}

static void test_grant_and_the_end_of_its_session(void)
{
	struct pando *a = open_client();
	struct count one = COUNT_INIT, latch = COUNT_INIT;
	struct pando_grant *g = pando_lock_new(a, "/lock/session",
		&(struct pando_grant_options){ .fn = grant_event, .arg = &one });
	struct pando_grant *l = pando_leader_new(a, "/leader/session",
		&(struct pando_grant_options){ .fn = grant_event, .arg = &latch, .again = true });
	CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_ask(l), PANDO_OK);
	count_wait_kind(&latch, PANDO_GRANT_TAKEN, 1);
	end_session_of(a);
	count_wait_kind(&one, PANDO_GRANT_LOST, 1);
	count_wait_kind(&latch, PANDO_GRANT_LOST, 1);
	count_wait_kind(&latch, PANDO_GRANT_TAKEN, 2);
	CHECK(!pando_grant_held(g) && pando_grant_held(l));
	/* If the client has reconnected by then, ZooKeeper reports the deletion before the session's end. */
	if (pando_features(a) & PANDO_EXACTLY_ONCE || pando_grant_result(g) != PANDO_NO_NODE)
		CHECK_IS(pando_grant_result(g), PANDO_SESSION_EXPIRED);
	CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_OK);
	/* closed before they are freed: lost, and nothing else can be done */
	pando_close(a);
	count_wait_kind(&latch, PANDO_GRANT_LOST, 2);
	CHECK(!pando_grant_held(g));
	pando_grant_free(g);
	pando_grant_free(l);
}

/* Each turn is over only when the other one stands in the line, or has had all of its own. */
struct turns {
	struct pando *client;
	char id;
	int left;
	struct taken_turns {
		atomic_int running, count; /* who take part, and turns so far */
		char who[10];
	} * all;
};

static bool take_turn(struct pando_grant *g, void *arg)
{
	struct turns *t = arg;
	size_t standing = 1;
	CHECK(pando_grant_held(g));
	t->all->who[t->all->count++] = t->id;
	while (standing < 2 && t->all->running == 2) {
		struct pando_holders *who = NULL;
		if (!CHECK_IS(pando_grant_holders(t->client, "/turns", 0, &who), PANDO_OK))
			break;
		standing = who->count;
		pando_holders_free(who);
	}
	return --t->left > 0;
}

static void *take_turns(void *arg)
{
	struct turns *t = arg;
	struct pando_grant *g = pando_lock_new(t->client, "/turns", NULL);
	CHECK_IS(pando_grant_run(g, take_turn, t), PANDO_OK);
	CHECK(!pando_grant_held(g));
	t->all->running--;
	pando_grant_free(g);
	return NULL;
}

static void test_turns(void)
{
	struct taken_turns all = { .running = 2 };
	struct turns a = { open_client(), 'a', 4, &all }, b = { open_client(), 'b', 4, &all };
	pthread_t other;
	pthread_create(&other, NULL, take_turns, &b);
	take_turns(&a);
	pthread_join(other, NULL);
	CHECK_TEXT(all.who, all.who[0] == 'a' ? "abababab" : "babababa");
	pando_close(a.client);
	pando_close(b.client);
}

static void test_read_and_write_locks(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct count writer = COUNT_INIT;
	struct pando_grant *r1 = pando_read_lock_new(a, "/lock/rw", NULL);
	struct pando_grant *r2 = pando_read_lock_new(b, "/lock/rw", NULL);
	struct pando_grant *w1 = pando_write_lock_new(
		a, "/lock/rw", &(struct pando_grant_options){ .fn = grant_event, .arg = &writer });
	struct pando_grant *w2 = pando_write_lock_new(b, "/lock/rw", NULL);
	CHECK_IS(pando_grant_take(r1, PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_take(r2, PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_try(w2), PANDO_TIMED_OUT);
	CHECK_IS(pando_grant_ask(w1), PANDO_OK);
	pando_grant_drop(r1);
	CHECK(!pando_grant_held(w1));
	pando_grant_drop(r2);
	count_wait_kind(&writer, PANDO_GRANT_TAKEN, 1);
	CHECK_IS(pando_grant_try(r2), PANDO_TIMED_OUT);
	/* made a read lock: readers come in, writers do not */
	CHECK_IS(pando_write_lock_to_read(r1), PANDO_INVALID);
	CHECK_IS(pando_write_lock_to_read(w1), PANDO_OK);
	CHECK_IS(pando_grant_take(r2, PATIENCE), PANDO_OK);
	CHECK(pando_grant_held(w1));
	CHECK_IS(pando_grant_try(w2), PANDO_TIMED_OUT);
	pando_grant_drop(w1);
	CHECK_IS(pando_grant_try(w2), PANDO_TIMED_OUT);
	pando_grant_drop(r2);
	CHECK_IS(pando_grant_take(w2, PATIENCE), PANDO_OK);
	pando_grant_free(r1);
	pando_grant_free(r2);
	pando_grant_free(w1);
	pando_grant_free(w2);
	pando_close(a);
	pando_close(b);
}

/* A writer that waited while the lock was turned must not get it while the one who turned it reads. */
static void test_turned_with_a_writer_between(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct count second = COUNT_INIT;
	struct pando_grant *w1 = pando_write_lock_new(a, "/lock/turned", NULL);
	struct pando_grant *w2 = pando_write_lock_new(b, "/lock/turned",
		&(struct pando_grant_options){ .fn = grant_event, .arg = &second });
	CHECK_IS(pando_grant_take(w1, PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_ask(w2), PANDO_OK);
	struct pando_holders *who = NULL;
	do { /* until it stands there */
		pando_holders_free(who);
		CHECK_IS(pando_grant_holders(a, "/lock/turned", 0, &who), PANDO_OK);
	} while (who->count < 2);
	pando_holders_free(who);
	CHECK_IS(pando_write_lock_to_read(w1), PANDO_OK);
	CHECK_IS(pando_sync(a, "/", 0), PANDO_OK);
	CHECK_IS(pando_sync(b, "/", 0), PANDO_OK);
	CHECK(pando_grant_held(w1) && !pando_grant_held(w2));
	pando_grant_drop(w1);
	count_wait_kind(&second, PANDO_GRANT_TAKEN, 1);
	pando_grant_free(w1);
	pando_grant_free(w2);
	pando_close(a);
	pando_close(b);
}

static void count_result(struct pando *c, int result, void *arg)
{
	(void)c;
	count_kind(arg, result == PANDO_OK);
}

static void wait_for_children(struct pando *c, const char *path, size_t count)
{
	for (size_t n = 0; n != count;) {
		struct pando_reply *reply;
		if (!CHECK_IS(pando_children(c, path, NULL, 0, &reply), PANDO_OK))
			return;
		n = reply->names_count;
		pando_reply_free(reply);
	}
}

static void keep_holders(struct pando *c, int result, struct pando_holders *holders, void *arg)
{
	(void)c;
	CHECK_IS(result, PANDO_OK);
	CHECK(holders->count == 3 && holders->held == 2);
	pando_holders_free(holders);
	count_kind(arg, 1);
}

static void test_who_is_current(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct pando_grant *g[] = { pando_read_lock_new(a, "/current", NULL),
		pando_read_lock_new(b, "/current", NULL),
		pando_write_lock_new(a, "/current", NULL) };
	struct pando_holders *who;
	CHECK_IS(pando_fence_is_current(a, "/current", 1, 0), PANDO_NO_NODE);
	CHECK_IS(pando_fence_is_current(a, "current", 1, 0), PANDO_INVALID);
	CHECK_IS(pando_grant_take(g[0], PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_take(g[1], PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_ask(g[2]), PANDO_OK);
	wait_for_children(b, "/current", 3);
	CHECK_IS(pando_grant_holders(b, "/current", 0, &who), PANDO_OK);
	CHECK(who->count == 3 && who->held == 2);
	for (size_t i = 0; i < who->count; i++)
		CHECK_IS(pando_fence_is_current(b, "/current", who->holders[i].fence, 0),
			i < 2 ? PANDO_OK : PANDO_NO_NODE);
	pando_holders_free(who);
	struct count k = COUNT_INIT;
	CHECK_IS(pando_grant_holders_async(b, "/current", 0, keep_holders, &k), PANDO_OK);
	CHECK_IS(pando_grant_holders_async(b, "current", 0, keep_holders, &k), PANDO_INVALID);
	count_wait(&k, 1);
	for (int i = 0; i < 3; i++)
		pando_grant_free(g[i]);
	pando_close(a);
	pando_close(b);
}

static void test_semaphore(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct pando_grant *g[3];
	for (int i = 0; i < 3; i++)
		g[i] = pando_semaphore_new(i == 2 ? b : a, "/semaphore/two", 2, NULL);
	CHECK_IS(pando_grant_take(g[0], PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_take(g[1], PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_try(g[2]), PANDO_TIMED_OUT);
	CHECK(pando_grant_fence(g[1]) > pando_grant_fence(g[0]));
	CHECK_IS(pando_fence_is_current(b, "/semaphore/two", pando_grant_fence(g[0]), 0), PANDO_OK);
	pando_grant_drop(g[0]);
	CHECK_IS(pando_grant_take(g[2], PATIENCE), PANDO_OK);
	CHECK_IS(pando_fence_is_current(a, "/semaphore/two", pando_grant_fence(g[0]), 0),
		PANDO_NO_NODE);
	CHECK_IS(pando_fence_is_current(a, "/semaphore/two", pando_grant_fence(g[2]), 0), PANDO_OK);
	for (int i = 0; i < 3; i++)
		pando_grant_free(g[i]);
	/* the number stands in the tree */
	struct count third = COUNT_INIT;
	for (int i = 0; i < 3; i++)
		g[i] = pando_semaphore_new(a, "/semaphore/count", 0,
			i < 2 ? NULL
			      : &(struct pando_grant_options){ .fn = grant_event, .arg = &third });
	CHECK_IS(pando_grant_take(g[0], PATIENCE), PANDO_NO_NODE);
	CHECK_IS(pando_semaphore_resize(a, "/semaphore/count", 0, 0), PANDO_INVALID);
	CHECK_IS(pando_semaphore_resize(a, "/semaphore/count", 2, 0), PANDO_OK);
	CHECK_IS(pando_grant_take(g[0], PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_take(g[1], PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_ask(g[2]), PANDO_OK);
	wait_for_children(b, "/semaphore/count/leases", 3);
	struct pando_holders *who;
	CHECK_IS(pando_grant_holders(b, "/semaphore/count", 0, &who), PANDO_OK);
	CHECK(who->count == 3 && who->held == 2); /* who is next has none yet */
	pando_holders_free(who);
	struct count resized = COUNT_INIT;
	CHECK_IS(pando_semaphore_resize_async(b, "/semaphore/count", 3, 0, count_result, &resized),
		PANDO_OK);
	count_wait_kind(&third, PANDO_GRANT_TAKEN, 1);
	count_wait_kind(&resized, 1, 1);
	for (int i = 0; i < 3; i++)
		pando_grant_free(g[i]);
	pando_close(a);
	pando_close(b);
}

/* Curator's: its two nodes have UUIDs of their own, so that only their session tells that they are of one. */
static void test_semaphore_of_others(void)
{
	static const char *const nodes[] = {
		"leases/_c_00000000-0000-0000-0000-000000000001-lease-0000000000",
		"locks/_c_00000000-0000-0000-0000-000000000002-lock-0000000000",
		"leases/_c_00000000-0000-0000-0000-000000000003-lease-0000000001"
	};
	struct pando *a = open_client(), *b = open_client();
	static const char *const parents[] = { "/semaphore/other", "/semaphore/other/leases",
		"/semaphore/other/locks" };
	for (int i = 0; i < 3; i++)
		CHECK_IS(pando_create(a, parents[i], NULL, 0, NULL), PANDO_OK);
	for (int i = 0; i < 3; i++) {
		char path[128];
		snprintf(path, sizeof path, "/semaphore/other/%s", nodes[i]);
		const struct pando_node node = { .flags = PANDO_EPHEMERAL };
		CHECK_IS(pando_create(i == 0 ? a : b, path, &node, 0, NULL), PANDO_OK);
	}
	struct pando_holders *who;
	CHECK_IS(pando_grant_holders(a, "/semaphore/other", 0, &who), PANDO_OK);
	CHECK(who->count == 2 && who->held == 1 && who->holders[0].session == pando_session_id(a));
	pando_holders_free(who);
	pando_close(a);
	pando_close(b);
}

static struct pando_grant *two_locks(struct pando *c, const char *x, const char *y)
{
	struct pando_grant *parts[] = { pando_lock_new(c, x, NULL), pando_lock_new(c, y, NULL) };
	struct pando_grant *both = pando_all_new(parts, 2, NULL);
	for (int i = 0; both == NULL && i < 2; i++)
		pando_grant_free(parts[i]);
	return both;
}

static void test_all_or_none(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct pando_grant *both = two_locks(a, "/all/x", "/all/y");
	struct pando_grant *turned = two_locks(b, "/all/y", "/all/x");
	struct pando_grant *y = pando_lock_new(b, "/all/y", NULL);
	struct pando_grant *x = pando_lock_new(b, "/all/x", NULL);
	CHECK(both != NULL && turned != NULL && two_locks(a, "/all/x", "/all/x") == NULL);
	CHECK_IS(pando_grant_take(both, PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_try(turned), PANDO_TIMED_OUT);
	CHECK_IS(pando_grant_try(y), PANDO_TIMED_OUT);
	struct pando_multi *m = pando_multi_new(a);
	CHECK_IS(pando_multi_check_grant(m, both), PANDO_OK);
	CHECK_IS(pando_multi_run(a, m, 0, NULL), PANDO_OK);
	pando_multi_free(m);
	pando_grant_drop(both);
	CHECK_IS(pando_grant_take(y, PATIENCE), PANDO_OK);
	/* not all: then none */
	CHECK_IS(pando_grant_take(both, 100), PANDO_TIMED_OUT);
	CHECK_IS(pando_grant_take(x, PATIENCE), PANDO_OK);
	pando_grant_drop(x);
	pando_grant_drop(y);
	CHECK_IS(pando_grant_take(turned, PATIENCE), PANDO_OK);
	pando_grant_free(both);
	pando_grant_free(turned);
	pando_grant_free(x);
	pando_grant_free(y);
	pando_close(a);
	pando_close(b);
}

static void drop_when_asked(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	if (event == PANDO_GRANT_ASKED)
		pando_grant_drop(g);
	count_kind(arg, (int)event);
}

static void test_revocation(void)
{
	struct pando *a = open_client();
	struct count k = COUNT_INIT;
	struct pando_grant *g = pando_lock_new(a, "/lock/revoke",
		&(struct pando_grant_options){ .fn = drop_when_asked, .arg = &k });
	struct pando_grant *next = pando_lock_new(a, "/lock/revoke", NULL);
	CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_revoke(a, pando_grant_node(g), 0), PANDO_OK);
	CHECK_IS(pando_grant_take(next, PATIENCE), PANDO_OK);
	count_wait_kind(&k, PANDO_GRANT_ASKED, 1);
	CHECK(!pando_grant_held(g));
	CHECK_IS(pando_grant_ask(g), PANDO_OK);
	wait_for_children(a, "/lock/revoke", 2);
	pando_grant_drop(next);
	count_wait_kind(&k, PANDO_GRANT_TAKEN, 2);
	CHECK_IS(pando_grant_revoke_async(a, pando_grant_node(g), 0, count_result, &k), PANDO_OK);
	count_wait_kind(&k, PANDO_GRANT_ASKED, 2);
	CHECK_IS(pando_grant_revoke(a, "/lock/revoke/none", 0), PANDO_NO_NODE);
	pando_grant_free(g);
	pando_grant_free(next);
	pando_close(a);
}

/* --- many at once ----------------------------------------------------------------------------- */

struct crowd {
	atomic_int inside, most, rounds;
	int64_t last_fence;
	int leases; /* 0: a lock */
};

static void *crowd_member(void *arg)
{
	struct crowd *k = arg;
	struct pando *c = open_client();
	struct pando_grant *g = k->leases > 0
					? pando_semaphore_new(c, "/crowd/some", k->leases, NULL)
					: pando_lock_new(c, "/crowd/one", NULL);
	for (int i = 0; i < 25; i++) {
		if (!CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_OK))
			break;
		int inside = ++k->inside, most = k->most;
		while (inside > most && !atomic_compare_exchange_weak(&k->most, &most, inside))
			;
		if (k->leases == 0) {
			CHECK(pando_grant_fence(g) > k->last_fence);
			k->last_fence = pando_grant_fence(g);
		}
		k->rounds++;
		k->inside--;
		pando_grant_drop(g);
	}
	pando_grant_free(g);
	pando_close(c);
	return NULL;
}

static void test_crowd(int leases)
{
	enum { MEMBERS = 8 };
	struct crowd k = { .leases = leases };
	pthread_t threads[MEMBERS];
	for (int i = 0; i < MEMBERS; i++)
		pthread_create(&threads[i], NULL, crowd_member, &k);
	for (int i = 0; i < MEMBERS; i++)
		pthread_join(threads[i], NULL);
	CHECK(k.rounds == MEMBERS * 25);
	CHECK(k.most <= (leases > 0 ? leases : 1));
}

/* --- barriers --------------------------------------------------------------------------------- */

static void test_barrier(void)
{
	struct pando *a = open_client();
	struct count k = COUNT_INIT;
	CHECK_IS(pando_barrier_wait(a, "/barrier/one", PATIENCE), PANDO_OK);
	CHECK_IS(pando_barrier_set(a, "/barrier/one", 0), PANDO_OK);
	CHECK_IS(pando_barrier_set(a, "/barrier/one", 0), PANDO_OK);
	CHECK_IS(pando_barrier_wait(a, "/barrier/one", 50), PANDO_TIMED_OUT);
	CHECK_IS(pando_barrier_wait_async(a, "/barrier/one", PANDO_FOREVER, count_result, &k),
		PANDO_OK);
	CHECK_IS(pando_barrier_lift(a, "/barrier/one", 0), PANDO_OK);
	CHECK_IS(pando_barrier_lift(a, "/barrier/one", 0), PANDO_OK);
	count_wait_kind(&k, 1, 1);
	CHECK_IS(pando_barrier_set_async(a, "/barrier/one", 0, count_result, &k), PANDO_OK);
	count_wait_kind(&k, 1, 2);
	CHECK_IS(pando_barrier_wait(a, "/barrier/one", 50), PANDO_TIMED_OUT);
	CHECK_IS(pando_barrier_lift_async(a, "/barrier/one", 0, count_result, &k), PANDO_OK);
	count_wait_kind(&k, 1, 3);
	CHECK_IS(pando_barrier_wait(a, "/barrier/one", PATIENCE), PANDO_OK);
	pando_close(a);
}

enum { PARTY = 4, ROUNDS = 5 };
struct party {
	atomic_int begun[ROUNDS], over[ROUNDS];
};

static void *party_member(void *arg)
{
	struct party *p = arg;
	struct pando *c = open_client();
	struct pando_double_barrier *b = pando_double_barrier_new(c, "/barrier/party", PARTY, NULL);
	for (int i = 0; i < ROUNDS; i++) {
		p->begun[i]++;
		CHECK_IS(pando_double_barrier_leave(b, PATIENCE), PANDO_WRONG_TIME);
		if (!CHECK_IS(pando_double_barrier_enter(b, PATIENCE), PANDO_OK))
			break;
		CHECK(p->begun[i] == PARTY); /* nobody is let through early */
		p->over[i]++;
		if (!CHECK_IS(pando_double_barrier_leave(b, PATIENCE), PANDO_OK))
			break;
		CHECK(p->over[i] == PARTY);
	}
	pando_double_barrier_free(b);
	pando_close(c);
	return NULL;
}

static void test_double_barrier(void)
{
	struct party p = { 0 };
	pthread_t threads[PARTY];
	struct pando *c = open_client();
	struct pando_double_barrier *b = pando_double_barrier_new(c, "/barrier/party", PARTY, NULL);
	CHECK_IS(pando_double_barrier_enter(b, 100), PANDO_TIMED_OUT);
	pando_double_barrier_free(b);
	/* what a round that died has left does not open the next one */
	CHECK_IS(pando_create(c, "/barrier/party/ready", NULL, 0, NULL), PANDO_OK);
	for (int i = 0; i < PARTY; i++)
		pthread_create(&threads[i], NULL, party_member, &p);
	for (int i = 0; i < PARTY; i++)
		pthread_join(threads[i], NULL);
	pando_close(c);
}

/* --- counters --------------------------------------------------------------------------------- */

static void *counting(void *arg)
{
	struct pando *c = arg;
	for (int i = 0; i < 50; i++)
		CHECK_IS(pando_counter_add(c, "/count", PANDO_COUNTER_TEXT, 1, 0, NULL), PANDO_OK);
	return NULL;
}

static void test_counter(void)
{
	struct pando *a = open_client(), *b = open_client();
	int64_t sum = 0;
	pthread_t thread;
	pthread_create(&thread, NULL, counting, a);
	counting(b);
	pthread_join(thread, NULL);
	CHECK_IS(pando_counter_add(a, "/count", PANDO_COUNTER_TEXT, -1, 0, &sum), PANDO_OK);
	CHECK(sum == 99);
	CHECK_IS(pando_counter_add(a, "/count", PANDO_COUNTER_LONG, 1, 0, NULL), PANDO_BAD_ANSWER);
	CHECK(strstr(pando_text(PANDO_BAD_ANSWER), "node data") != NULL);
	CHECK_IS(pando_counter_add(a, "/int", PANDO_COUNTER_INT, INT32_MAX, 0, &sum), PANDO_OK);
	CHECK_IS(pando_counter_add(a, "/int", PANDO_COUNTER_INT, 1, 0, NULL), PANDO_INVALID);
	CHECK_IS(pando_counter_add(a, "/int", PANDO_COUNTER_INT, -INT32_MAX - 1LL, 0, &sum),
		PANDO_OK);
	CHECK(sum == -1);
	CHECK_IS(pando_value_swap(a, "/value", NULL, 0, "a", 1, 0), PANDO_OK);
	CHECK_IS(pando_value_swap(a, "/value", "b", 1, "c", 1, 0), PANDO_BAD_VERSION);
	CHECK_IS(pando_value_swap(a, "/value", "a", 1, "c", 1, 0), PANDO_OK);
	CHECK_IS(pando_value_swap(a, "/value", NULL, 0, "d", 1, 0), PANDO_NODE_EXISTS);
	CHECK_IS(pando_value_swap(a, "/no/value", "a", 1, "c", 1, 0), PANDO_NO_NODE);
	struct count k = COUNT_INIT;
	CHECK_IS(pando_value_swap_async(a, "/value", "c", 1, NULL, 0, 0, count_result, &k),
		PANDO_OK);
	count_wait_kind(&k, 1, 1);
	CHECK_IS(pando_value_swap(a, "/value", "", 0, "e", 1, 0), PANDO_OK);
	CHECK_IS(pando_counter_add(a, "/new/count", PANDO_COUNTER_TEXT, 1, 0, NULL), PANDO_OK);
	pando_close(a);
	pando_close(b);
}

/* --- queue ------------------------------------------------------------------------------------ */

static void test_queue(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct pando_queue *in = pando_queue_new(a, "/queue/one"),
			   *out = pando_queue_new(b, "/queue/one");
	struct pando_item *item = NULL, *other = NULL;
	CHECK_IS(pando_queue_take(out, 50, &item), PANDO_TIMED_OUT);
	CHECK_IS(pando_queue_put(in, "later", 5, PANDO_QUEUE_PRIORITY, 0, 0), PANDO_OK);
	CHECK_IS(pando_queue_put(in, "first", 5, 1, 0, 0), PANDO_OK);
	CHECK_IS(pando_queue_put(in, "x", 1, 1000, 0, 0), PANDO_INVALID);
	CHECK_IS(pando_queue_take(out, PATIENCE, &item), PANDO_OK);
	CHECK_TEXT(item->data, "first");
	CHECK(item->priority == 1);
	CHECK_IS(pando_queue_take(in, PATIENCE, &other), PANDO_OK);
	CHECK_TEXT(other->data, "later");
	pando_item_back(item);
	CHECK_IS(pando_item_done(other, 0), PANDO_OK);
	CHECK_IS(pando_queue_take(in, PATIENCE, &item), PANDO_OK);
	CHECK_TEXT(item->data, "first");
	/* its holder's session ends: somebody else gets it, and the first cannot end it any more */
	end_session_of(a);
	CHECK_IS(pando_queue_take(out, PATIENCE, &other), PANDO_OK);
	CHECK_TEXT(other->data, "first");
	int late = pando_item_done(item, PATIENCE);
	/* ZooKeeper leaves open what became of a write that met the end of its session */
	bool open = late == PANDO_UNKNOWN && !(pando_features(b) & PANDO_EXACTLY_ONCE);
	CHECK(late == PANDO_NO_NODE || late == PANDO_SESSION_EXPIRED || open);
	struct pando_multi *m = pando_multi_new(b);
	CHECK_IS(pando_multi_create(m, "/queue-result", NULL), PANDO_OK);
	CHECK_IS(pando_item_done_in(m, other), PANDO_OK);
	CHECK_IS(pando_multi_run(b, m, 0, NULL), PANDO_OK);
	pando_multi_free(m);
	pando_item_free(other);
	CHECK_IS(pando_queue_put(in, "delayed", 7, 5, 300, 0), PANDO_OK);
	CHECK_IS(pando_queue_take(out, 1, &item), PANDO_TIMED_OUT);
	CHECK_IS(pando_queue_take(out, PATIENCE, &item), PANDO_OK);
	CHECK_TEXT(item->data, "delayed");
	CHECK(item->priority == 5);
	CHECK_IS(pando_item_done(item, 0), PANDO_OK);
	CHECK_IS(pando_queue_take(out, 50, &item), PANDO_TIMED_OUT);
	pando_queue_free(in);
	pando_queue_free(out);
	pando_close(a);
	pando_close(b);
}

/* --- being there ------------------------------------------------------------------------------ */

static void member_event(
	struct pando_member *m, enum pando_member_event event, int result, void *arg)
{
	(void)m;
	(void)result;
	count_kind(arg, (int)event);
}

static void test_member(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct count k = COUNT_INIT;
	struct pando_reply *reply;
	struct pando_member *m = pando_member_new(a, "/members/m", "one", 3, member_event, &k);
	CHECK_IS(pando_member_wait(m, PATIENCE), PANDO_OK);
	CHECK_IS(pando_member_set(m, "two", 3), PANDO_OK);
	CHECK_IS(pando_sync(a, "/", 0), PANDO_OK);
	CHECK_IS(pando_get(b, "/members/m", NULL, 0, &reply), PANDO_OK);
	CHECK_TEXT(reply->data, "two");
	pando_reply_free(reply);
	CHECK_IS(pando_delete(b, "/members/m", PANDO_ANY_VERSION, 0), PANDO_OK);
	count_wait_kind(&k, PANDO_MEMBER_THERE, 2);
	end_session_of(a);
	count_wait_kind(&k, PANDO_MEMBER_THERE, 3);
	CHECK(k.kinds[PANDO_MEMBER_GONE] == 2);
	CHECK_IS(pando_get(b, "/members/m", NULL, 0, &reply), PANDO_OK);
	CHECK_TEXT(reply->data, "two");
	pando_reply_free(reply);
	pando_member_free(m);
	CHECK_IS(pando_sync(a, "/", 0), PANDO_OK);
	CHECK_IS(pando_exists(a, "/members/m", NULL, 0, NULL), PANDO_NO_NODE);
	pando_close(a);
	pando_close(b);
}

static void cache_event(struct pando_cache *k, const struct pando_cache_event *event, void *arg)
{
	(void)k;
	count_kind(arg, (int)event->type);
}

static void copy_node(const struct pando_cache_node *node, void *arg)
{
	snprintf(arg, 100, "%s=%s", node->path, node->data == NULL ? "" : (const char *)node->data);
}

static void test_cache(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct count k = COUNT_INIT;
	char text[100] = "";
	CHECK_IS(pando_create(b, "/cached", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_create(b, "/cached/x", &(struct pando_node){ .data = "1", .data_len = 1 }, 0,
			 NULL),
		PANDO_OK);
	CHECK_IS(pando_create(b, "/cached/x/y", NULL, 0, NULL), PANDO_OK);
	struct pando_cache *cache = pando_cache_new(a, "/cached", cache_event, &k);
	CHECK_IS(pando_cache_wait(cache, PATIENCE), PANDO_OK);
	CHECK(pando_cache_each(cache, NULL, NULL) == 3);
	CHECK(pando_cache_children(cache, "/cached", copy_node, text) == 1);
	CHECK_TEXT(text, "/cached/x=1");
	CHECK_IS(pando_set(b, "/cached/x", "2", 1, PANDO_ANY_VERSION, 0, NULL), PANDO_OK);
	count_wait_kind(&k, PANDO_CACHE_CHANGED, 1);
	CHECK(pando_cache_get(cache, "/cached/x", copy_node, text) == 1);
	CHECK_TEXT(text, "/cached/x=2");
	CHECK_IS(pando_delete(b, "/cached/x/y", PANDO_ANY_VERSION, 0), PANDO_OK);
	CHECK_IS(pando_delete(b, "/cached/x", PANDO_ANY_VERSION, 0), PANDO_OK);
	count_wait_kind(&k, PANDO_CACHE_REMOVED, 2);
	CHECK_IS(pando_create(b, "/cached/z", NULL, 0, NULL), PANDO_OK);
	count_wait_kind(&k, PANDO_CACHE_ADDED, 4);
	end_session_of(a);
	CHECK_IS(pando_create(b, "/cached/later", NULL, 0, NULL), PANDO_OK);
	count_wait_kind(&k, PANDO_CACHE_ADDED, 5);
	CHECK(pando_cache_each(cache, NULL, NULL) == 3);
	CHECK(k.kinds[PANDO_CACHE_READY] == 1 && k.kinds[PANDO_CACHE_FAILED] == 0);
	pando_cache_free(cache);
	pando_close(a);
	pando_close(b);
}

static void copy_service(const struct pando_service *s, void *arg)
{
	snprintf(arg, 100, "%s:%d %s", s->address, s->port, s->payload);
}

static void services_event(struct pando_services *s, void *arg)
{
	(void)s;
	count_kind(arg, 1);
}

static void test_services(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct count k = COUNT_INIT;
	char text[100];
	struct pando_services *found =
		pando_services_new(b, "/services", "mail", services_event, &k);
	CHECK_IS(pando_services_wait(found, PATIENCE), PANDO_OK);
	CHECK(!pando_services_pick(found, copy_service, text));
	struct pando_member *one = pando_service_register(a, "/services",
		&(struct pando_service){ .name = "mail",
			.id = "1",
			.address = "10.0.0.1",
			.port = 25,
			.payload = "with \"quotes\"\n\\ and é" },
		NULL, NULL);
	CHECK_IS(pando_member_wait(one, PATIENCE), PANDO_OK);
	while (!pando_services_pick(found, copy_service, text))
		count_wait_kind(&k, 1, 1);
	CHECK_TEXT(text, "10.0.0.1:25 with \"quotes\"\n\\ and é");
	CHECK(pando_service_register(a, "/services", &(struct pando_service){ .name = "a/b" }, NULL,
		      NULL) == NULL);
	/* as Curator writes it, with a payload that is an object, and one that is not to be used */
	static const char curator[] =
		"{\"name\":\"mail\",\"id\":\"2\",\"address\":\"h\",\"port\":null,\"sslPort\":993,"
		"\"payload\":{\"@class\":\"x\",\"a\":[1,\"}\"]},\"registrationTimeUTC\":5,"
		"\"serviceType\":\"DYNAMIC\",\"uriSpec\":null,\"enabled\":false}";
	CHECK_IS(pando_create(a, "/services/mail/2",
			 &(struct pando_node){ .data = curator, .data_len = sizeof curator - 1 }, 0,
			 NULL),
		PANDO_OK);
	pando_member_free(one);
	CHECK_IS(pando_sync(a, "/", 0), PANDO_OK);
	CHECK_IS(pando_sync(b, "/", 0), PANDO_OK);
	CHECK(pando_services_each(found, NULL, NULL) == 0);
	pando_services_free(found);
	pando_close(a);
	pando_close(b);
}

/* --- settings --------------------------------------------------------------------------------- */

static void settings_changed(
	struct pando_settings *s, const char *const *keys, size_t count, void *arg)
{
	(void)s;
	(void)keys;
	count_kind(arg, count == 1 ? 1 : 2);
}

static void list_setting(const struct pando_setting *s, void *arg)
{
	size_t len = strlen(arg);
	snprintf((char *)arg + len, 300 - len, "%s:%s=%s%s ", s->layer, s->key, s->value,
		s->used ? "!" : "");
}

static void list_difference(const struct pando_settings_difference *d, void *arg)
{
	size_t len = strlen(arg);
	snprintf((char *)arg + len, 300 - len, "%s:%s:%s>%s ", d->layer, d->key,
		d->before == NULL ? "-" : d->before, d->after == NULL ? "-" : d->after);
}

static void list_past(const struct pando_settings_past *p, void *arg)
{
	size_t len = strlen(arg);
	snprintf((char *)arg + len, 300 - len, "%lld:%s:%s ", (long long)p->number, p->who, p->why);
}

static void keep_change(struct pando *c, int result, int64_t number, void *arg)
{
	(void)c;
	char text[30];
	snprintf(text, sizeof text, "%s %lld", pando_name(result), (long long)number);
	count_add(arg, 0, 0, text);
}

struct listing {
	char text[300]; /* first: what the functions that list take */
	struct count k;
};

static void listed(struct pando *c, int result, void *arg)
{
	count_result(c, result, &((struct listing *)arg)->k);
}

/* Two edits of the same keys at once, the way back, and a look at all of it. */
static void test_settings_with_callbacks(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct count k = COUNT_INIT;
	struct listing past = { .k = COUNT_INIT }, diff = { .k = COUNT_INIT };
	const struct pando_settings_edit x = { "one", "k", "x" },
					 y[] = { { "one", "l", "y" }, { "two", "k", "y" } };
	CHECK_IS(pando_settings_change_async(a, "/later", &x, 1, "ann", NULL, 0, keep_change, &k),
		PANDO_OK);
	CHECK_IS(pando_settings_change_async(b, "/later", y, 2, "bob", NULL, 0, keep_change, &k),
		PANDO_OK);
	count_wait(&k, 2);
	CHECK_IS(pando_settings_rollback_async(a, "/later", 0, "eve", NULL, 0, keep_change, &k),
		PANDO_OK);
	count_wait(&k, 3);
	CHECK_TEXT(k.last, "OK 3");
	CHECK_IS(pando_settings_rollback_async(a, "/later", 7, "eve", NULL, 0, keep_change, &k),
		PANDO_OK);
	count_wait(&k, 4);
	CHECK_TEXT(k.last, "NO_NODE 0");
	CHECK_IS(pando_settings_diff_async(a, "/later", 3, 2, 0, list_difference, listed, &diff),
		PANDO_OK);
	count_wait_kind(&diff.k, 1, 1);
	CHECK_TEXT(diff.text, "one:k:->x one:l:->y two:k:->y ");
	CHECK_IS(pando_settings_history_async(a, "/later", 0, list_past, listed, &past), PANDO_OK);
	count_wait_kind(&past.k, 1, 1);
	CHECK(strstr(past.text, ":ann: ") != NULL && strstr(past.text, ":bob: ") != NULL);
	CHECK(strstr(past.text, " 3:eve: ") != NULL);
	CHECK_IS(pando_settings_history_async(a, "later", 0, list_past, listed, &past),
		PANDO_INVALID);
	pando_close(a);
	pando_close(b);
}

static void check_value(struct pando_settings *s, const char *key, const char *want)
{
	char *text = pando_settings_text(s, key);
	CHECK_TEXT(text, want);
	free(text);
}

static void test_settings(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct count k = COUNT_INIT;
	static const char *const profiles[] = { "eu", "prod", NULL };
	const struct pando_settings_scope scope = {
		.application = "mail", .profiles = profiles, .label = "blue"
	};
	struct pando_settings *s = pando_settings_new(a, "/config", &scope, settings_changed, &k);
	CHECK_IS(pando_settings_wait(s, PATIENCE), PANDO_OK);
	CHECK(pando_settings_text(s, "host") == NULL);
	CHECK(pando_settings_number(s, "port", 7) == 7);
	int64_t first = 0, second = 0, third = 0;
	const struct pando_settings_edit edits[] = {
		{ "application", "host", "shared" },
		{ "application", "port", "25" },
		{ "mail", "url", "smtp://${host}:${port}/${none:x}${none}" },
		{ "mail,prod", "host", " a=b\n#" },
		{ "mail@blue", "tls", "Yes" },
	};
	CHECK_IS(pando_settings_change(b, "/config", edits, 5, "ann", "begin\nhere", 0, &first),
		PANDO_OK);
	count_wait_kind(&k, 2, 1); /* all at once */
	check_value(s, "host", " a=b\n#");
	check_value(s, "url", "smtp:// a=b\n#:25/x${none}");
	CHECK(pando_settings_number(s, "port", 7) == 25);
	CHECK(pando_settings_truth(s, "tls", false));
	char text[300] = "";
	CHECK(pando_settings_explain(s, "host", list_setting, text) == 2);
	CHECK_TEXT(text, "mail,prod:host= a=b\n#! application:host=shared ");
	CHECK_IS(pando_settings_change(b, "/config",
			 &(struct pando_settings_edit){ "mail,prod", "host", NULL }, 1, "bob", NULL,
			 0, &second),
		PANDO_OK);
	count_wait_kind(&k, 2, 2); /* host, and url which uses it */
	check_value(s, "host", "shared");
	CHECK(first == 1 && second == 2);
	text[0] = 0;
	CHECK_IS(pando_settings_diff(b, "/config", first, -1, 0, list_difference, text), PANDO_OK);
	CHECK_TEXT(text, "mail,prod:host: a=b\n#>- ");
	CHECK_IS(pando_settings_rollback(b, "/config", first, "eve", "oops", 0, &third), PANDO_OK);
	count_wait_kind(&k, 2, 3);
	check_value(s, "host", " a=b\n#");
	text[0] = 0;
	CHECK_IS(pando_settings_history(b, "/config", 0, list_past, text), PANDO_OK);
	CHECK_TEXT(text, "1:ann:begin here 2:bob: 3:eve:oops ");
	CHECK_IS(pando_settings_rollback(b, "/config", 9, NULL, NULL, 0, NULL), PANDO_NO_NODE);
	CHECK_IS(pando_settings_rollback(b, "/config", 0, NULL, NULL, 0, NULL), PANDO_OK);
	count_wait_kind(&k, 2, 4);
	CHECK(pando_settings_text(s, "host") == NULL);
	CHECK_IS(pando_settings_change(b, "/config",
			 &(struct pando_settings_edit){ "a/b", "k", "v" }, 1, NULL, NULL, 0, NULL),
		PANDO_INVALID);
	pando_settings_free(s);
	pando_close(a);
	pando_close(b);
}

int main(int argc, char **argv)
{
	if (argc != 2) {
		fprintf(stderr, "usage: recipes HOST:PORT\n");
		return 2;
	}
	servers = argv[1];
	test_lock_is_one_at_a_time();
	test_reentrant();
	test_fencing();
	test_grant_and_the_end_of_its_session();
	test_turns();
	test_read_and_write_locks();
	test_turned_with_a_writer_between();
	test_who_is_current();
	test_semaphore();
	test_semaphore_of_others();
	test_all_or_none();
	test_revocation();
	test_crowd(0);
	test_crowd(3);
	test_barrier();
	test_double_barrier();
	test_counter();
	test_queue();
	test_member();
	if (since(6)) {
		test_cache();
		test_services();
		test_settings();
		test_settings_with_callbacks();
	}
	return check_sum();
}
