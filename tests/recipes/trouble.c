/* libpando-recipes when things go wrong: given up in the middle, sessions that end under way, requests that are
 * refused. Most of it has a client without a thread, which gets as far as the test lets it.
 *
 *	recipes_trouble HOST:PORT
 *
 * The last line is "N passed, N failed", the status 0 when none failed. */
#include <poll.h>
#include <sched.h>

#include <pando/barrier.h>
#include <pando/cache.h>
#include <pando/counter.h>
#include <pando/grant.h>
#include <pando/member.h>
#include <pando/queue.h>
#include <pando/settings.h>

#include "tests/lib/c/client_check.h"

enum { STEPS = 8 }; /* round trips after which everything has got where it wants to be */

/* --- a client that goes step by step ---------------------------------------------------------- */

static void pump(struct pando *c)
{
	struct pollfd p = { .fd = pando_fd(c), .events = POLLIN };
	poll(&p, 1, 10);
	CHECK_IS(pando_process(c), PANDO_OK);
}

/* Until *counter is n. */
static bool pump_until_at(int line, struct pando *c, const int *counter, int n)
{
	int64_t until = pando_now(c) + PATIENCE;
	while (__atomic_load_n(counter, __ATOMIC_ACQUIRE) < n && pando_now(c) < until)
		pump(c);
	return check_at(__FILE__, line, *counter >= n, "what is pumped for", "");
}
#define pump_until(c, counter, n) pump_until_at(__LINE__, (c), (counter), (n))

static void state_told(struct pando *c, enum pando_state state, void *arg)
{
	(void)c;
	*(int *)arg += state == PANDO_STATE_CONNECTED;
}

static struct pando *open_steps(size_t queue_bytes)
{
	struct pando *c;
	int connected = 0;
	CHECK_IS(pando_new(servers, &c), PANDO_OK);
	CHECK_IS(pando_set_session_timeout(c, TIMEOUT), PANDO_OK);
	if (queue_bytes != 0)
		CHECK_IS(pando_set_queue_limit(c, queue_bytes), PANDO_OK);
	struct pando_listener *l = pando_listener_new(c, state_told, &connected);
	CHECK_IS(pando_start(c), PANDO_OK);
	if (!pump_until(c, &connected, 1))
		exit(1);
	pando_listener_free(l);
	return c;
}

static void answered(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	(void)reply;
	++*(int *)arg;
}

/* Calls fn at the n-th answer from now on, while everything else is on its way that those before it led to. */
struct moment {
	int left;
	void (*fn)(struct pando *c, void *arg);
	void *arg;
	int over;
};

static void moment_near(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)reply;
	struct moment *m = arg;
	if (m->left-- > 0) {
		CHECK_IS(pando_sync_async(c, "/", PANDO_FOREVER, moment_near, m), PANDO_OK);
		return;
	}
	m->fn(c, m->arg);
	m->over = 1;
}

static void at_moment(struct pando *c, int n, void (*fn)(struct pando *c, void *arg), void *arg)
{
	struct moment m = { .left = n, .fn = fn, .arg = arg };
	moment_near(c, NULL, &m);
	pump_until(c, &m.over, 1);
}

/* What was asked for has been done, and what its answers led to, so many times over. */
static void settle(struct pando *c, int times)
{
	for (int i = 0; i < times; i++) {
		int done = 0;
		CHECK_IS(pando_sync_async(c, "/", PANDO_FOREVER, answered, &done), PANDO_OK);
		pump_until(c, &done, 1);
	}
}

static void check_empty_at(int line, struct pando *c, const char *dir, int step)
{
	struct pando_reply *reply;
	int rc = pando_children(c, dir, NULL, 0, &reply);
	char text[200] = "";
	if (rc == PANDO_OK && reply->names_count > 0)
		snprintf(text, sizeof text, "%s/%s after %d steps", dir, reply->names[0], step);
	check_at(__FILE__, line, text[0] == 0 && (rc == PANDO_OK || rc == PANDO_NO_NODE),
		"left behind", text);
	pando_reply_free(reply);
}
#define check_empty(c, dir, step) check_empty_at(__LINE__, (c), (dir), (step))

static void grant_event(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	(void)g;
	count_kind(arg, (int)event);
}

static void result_told(struct pando *c, int result, void *arg)
{
	(void)c;
	count_add(arg, result != PANDO_OK, 0, pando_name(result));
}

static void item_told(struct pando *c, int result, struct pando_item *item, void *arg)
{
	result_told(c, result, arg);
	pando_item_back(item);
}

/* --- given up in the middle ------------------------------------------------------------------- */

struct things {
	struct pando_grant *grants[3];
	struct pando_member *member;
	struct pando_queue *queue;
	struct pando_double_barrier *barrier;
};

static void give_up(struct pando *c, void *arg)
{
	(void)c;
	struct things *t = arg;
	for (int i = 0; i < 3; i++)
		pando_grant_free(t->grants[i]);
	pando_member_free(t->member);
	pando_queue_free(t->queue);
	pando_double_barrier_free(t->barrier);
}

static void ask_for_all(struct pando *c, struct things *t, struct count *k)
{
	struct pando_grant *parts[] = { pando_lock_new(c, "/up/x", NULL),
		pando_lock_new(c, "/up/y", NULL) };
	t->grants[0] = pando_lock_new(c, "/up/lock", NULL);
	t->grants[1] = pando_semaphore_new(c, "/up/some", 2, NULL);
	t->grants[2] = pando_all_new(parts, 2, NULL);
	for (int i = 0; i < 3; i++)
		CHECK_IS(pando_grant_ask(t->grants[i]), PANDO_OK);
	t->member = pando_member_new(c, "/up/members/m", "", 0, NULL, NULL);
	t->queue = pando_queue_new(c, "/up/queue");
	CHECK_IS(pando_queue_take_async(t->queue, PANDO_FOREVER, item_told, k), PANDO_OK);
	t->barrier = pando_double_barrier_new(c, "/up/party", 2, NULL);
	CHECK_IS(pando_double_barrier_enter_async(t->barrier, PANDO_FOREVER, result_told, k),
		PANDO_OK);
}

/* However far it has got: nothing stays behind while the session lives. */
static void test_given_up(void)
{
	static const char *const dirs[] = { "/up/lock", "/up/some/locks", "/up/some/leases",
		"/up/x", "/up/y", "/up/members", "/up/queue/taken", "/up/queue/takers",
		"/up/party" };
	struct pando *c = open_steps(0), *b = open_client();
	struct pando_queue *in = pando_queue_new(b, "/up/queue");
	CHECK_IS(pando_create(b, "/up/members", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_queue_put(in, "x", 1, PANDO_QUEUE_PRIORITY, 0, 0), PANDO_OK);
	for (int step = 0; step < STEPS; step++) {
		struct count k = COUNT_INIT;
		struct things all;
		ask_for_all(c, &all, &k);
		at_moment(c, step, give_up, &all);
		CHECK(k.n == 2);
		settle(c, 3);
		for (size_t i = 0; i < sizeof dirs / sizeof *dirs; i++)
			check_empty(b, dirs[i], step);
	}
	pando_queue_free(in);
	pando_close(c);
	pando_close(b);
}

/* --- sessions that end under way -------------------------------------------------------------- */

static void end_session(struct pando *c, void *arg)
{
	(void)arg;
	end_session_of(c);
}

/* However far it has got: a consumer takes the item in the next session, and who enters a barrier hears of it. */
static void test_session_ends_under_way(void)
{
	struct pando *c = open_steps(0), *b = open_client();
	struct pando_queue *q = pando_queue_new(c, "/ends/queue");
	struct pando_queue *in = pando_queue_new(b, "/ends/queue");
	CHECK_IS(pando_queue_put(in, "x", 1, PANDO_QUEUE_PRIORITY, 0, 0), PANDO_OK);
	for (int step = 0; step < STEPS; step++) {
		struct count taken = COUNT_INIT, entered = COUNT_INIT;
		struct pando_double_barrier *d =
			pando_double_barrier_new(c, "/ends/party", 2, NULL);
		CHECK_IS(pando_double_barrier_enter_async(d, PANDO_FOREVER, result_told, &entered),
			PANDO_OK);
		CHECK_IS(pando_queue_take_async(q, PANDO_FOREVER, item_told, &taken), PANDO_OK);
		at_moment(c, step, end_session, NULL);
		pump_until(c, &entered.n, 1);
		CHECK_TEXT(entered.last, "SESSION_EXPIRED");
		pump_until(c, &taken.n, 1);
		CHECK_TEXT(taken.last, "OK");
		pando_double_barrier_free(d);
	}
	pando_queue_free(q);
	pando_queue_free(in);
	pando_close(c);
	pando_close(b);
}

static void ask_on_expiry(struct pando *c, enum pando_state state, void *arg)
{
	(void)c;
	struct pando_grant **grants = arg;
	for (int i = 0; i < 3 && state == PANDO_STATE_EXPIRED; i++)
		CHECK_IS(pando_grant_ask(grants[i]), PANDO_OK);
}

/* These grants are asked for in the next session before they hear of the old one's end themselves. */
static void test_asked_during_an_expiry(void)
{
	static const char *const dirs[] = { "/next/lock", "/next/some/locks", "/next/x" };
	struct pando *c = open_steps(0), *b = open_client();
	struct pando_grant *grants[3];
	struct count k = COUNT_INIT;
	const struct pando_grant_options options = { .fn = grant_event, .arg = &k };
	struct pando_listener *first = pando_listener_new(c, ask_on_expiry, grants);
	struct pando_grant *parts[] = { pando_lock_new(c, "/next/x", NULL),
		pando_lock_new(c, "/next/y", NULL) };
	grants[0] = pando_lock_new(c, "/next/lock", &options);
	grants[1] = pando_semaphore_new(c, "/next/some", 1, &options);
	grants[2] = pando_all_new(parts, 2, &options);
	CHECK_IS(pando_create(b, "/next", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_create(b, "/next/some", NULL, 0, NULL), PANDO_OK);
	for (int i = 0; i < 3; i++)
		CHECK_IS(pando_create(b, dirs[i], NULL, 0, NULL), PANDO_OK);
	end_session_of(c);
	pump_until(c, &k.kinds[PANDO_GRANT_TAKEN], 3);
	pando_listener_free(first);
	for (int i = 0; i < 3; i++)
		pando_grant_free(grants[i]);
	settle(c, STEPS);
	for (int i = 0; i < 3; i++)
		check_empty(b, dirs[i], 0);
	pando_close(c);
	pando_close(b);
}

struct second_thoughts {
	struct pando_grant *grant;
	int connected;
};

static void ask_and_drop_on_expiry(struct pando *c, enum pando_state state, void *arg)
{
	(void)c;
	struct second_thoughts *x = arg;
	x->connected += state == PANDO_STATE_CONNECTED;
	if (state != PANDO_STATE_EXPIRED)
		return;
	CHECK_IS(pando_grant_ask(x->grant), PANDO_OK);
	pando_grant_free(x->grant);
}

/* The clean-up of that node belongs to the next session, and must not end with the old one. */
static void test_dropped_during_an_expiry(void)
{
	struct pando *c, *b = open_client();
	struct second_thoughts x = { 0 };
	CHECK_IS(pando_create(b, "/dropped", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_new(servers, &c), PANDO_OK);
	CHECK_IS(pando_set_session_timeout(c, TIMEOUT), PANDO_OK);
	CHECK_IS(pando_set_state_callback(c, ask_and_drop_on_expiry, &x), PANDO_OK);
	CHECK_IS(pando_start(c), PANDO_OK);
	pump_until(c, &x.connected, 1);
	x.grant = pando_lock_new(c, "/dropped", NULL);
	end_session_of(c);
	pump_until(c, &x.connected, 2);
	settle(c, STEPS);
	check_empty(b, "/dropped", 0);
	pando_close(c);
	pando_close(b);
}

static void cache_event(struct pando_cache *k, const struct pando_cache_event *event, void *arg)
{
	(void)k;
	count_kind(arg, (int)event->type);
}

/* A client that makes no other session: nobody waits for one. */
static void test_no_other_session(void)
{
	struct pando *a, *b = open_client();
	struct count waiting = COUNT_INIT, latch = COUNT_INIT, cache = COUNT_INIT;
	CHECK_IS(pando_new(servers, &a), PANDO_OK);
	CHECK_IS(pando_set_session_timeout(a, TIMEOUT), PANDO_OK);
	CHECK_IS(pando_set_renew(a, false), PANDO_OK);
	CHECK_IS(pando_start_thread(a), PANDO_OK);
	CHECK_IS(pando_wait(a, TIMEOUT), PANDO_OK);
	struct pando_grant *other = pando_lock_new(b, "/last/lock", NULL);
	CHECK_IS(pando_grant_take(other, PATIENCE), PANDO_OK);
	struct pando_grant *g = pando_lock_new(a, "/last/lock",
		&(struct pando_grant_options){ .fn = grant_event, .arg = &waiting });
	struct pando_grant *l = pando_leader_new(a, "/last/leader",
		&(struct pando_grant_options){ .fn = grant_event, .arg = &latch, .again = true });
	struct pando_member *m = pando_member_new(a, "/last/member", NULL, 0, NULL, NULL);
	struct pando_cache *k = pando_cache_new(a, "/last", cache_event, &cache);
	CHECK_IS(pando_grant_ask(g), PANDO_OK);
	CHECK_IS(pando_grant_take(l, PATIENCE), PANDO_OK);
	CHECK_IS(pando_member_wait(m, PATIENCE), PANDO_OK);
	CHECK_IS(pando_cache_wait(k, PATIENCE), PANDO_OK);
	end_session_of(a);
	count_wait_kind(&waiting, PANDO_GRANT_FAILED, 1);
	count_wait_kind(&latch, PANDO_GRANT_LOST, 1);
	count_wait_kind(&latch, PANDO_GRANT_FAILED, 1);
	count_wait_kind(&cache, PANDO_CACHE_FAILED, 1);
	CHECK_IS(pando_grant_result(g), PANDO_SESSION_EXPIRED);
	CHECK_IS(pando_member_wait(m, PATIENCE), PANDO_SESSION_EXPIRED);
	CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_SESSION_EXPIRED);
	pando_cache_free(k);
	pando_member_free(m);
	pando_grant_free(g);
	pando_grant_free(l);
	pando_grant_free(other);
	pando_close(a);
	pando_close(b);
}

/* --- closed by another thread ------------------------------------------------------------------- */

struct left {
	struct pando_grant *lock, *some, *all;
	struct pando_member *member;
	struct pando_queue *queue;
	struct pando_double_barrier *barrier;
	struct pando_cache *cache;
	struct pando_settings *settings;
	struct count k;
};

/* Without the cache and the settings. Nobody waits for a barrier of one. */
static struct left left_new(struct pando *c, const char *dir, unsigned party)
{
	enum { LOCK, FREE, SOME, MEMBER, QUEUE, PARTY, PATHS };
	static const char *const names[PATHS] = { "lock", "free", "some", "member", "queue",
		"party" };
	char paths[PATHS][50];
	for (int i = 0; i < PATHS; i++)
		snprintf(paths[i], sizeof paths[i], "%s/%s", dir, names[i]);
	struct pando_grant *parts[] = { pando_lock_new(c, paths[FREE], NULL),
		pando_lock_new(c, paths[LOCK], NULL) };
	return (struct left){ .lock = pando_lock_new(c, paths[LOCK], NULL),
		.some = pando_semaphore_new(c, paths[SOME], 1, NULL),
		.all = pando_all_new(parts, 2, NULL),
		.member = pando_member_new(c, paths[MEMBER], NULL, 0, NULL, NULL),
		.queue = pando_queue_new(c, paths[QUEUE]),
		.barrier = pando_double_barrier_new(c, paths[PARTY], party, NULL),
		.k = COUNT_INIT };
}

static void left_free(struct left *l)
{
	pando_grant_free(l->lock);
	pando_grant_free(l->some);
	pando_grant_free(l->all);
	pando_member_free(l->member);
	pando_queue_free(l->queue);
	pando_double_barrier_free(l->barrier);
}

static void *locks_until_closed(void *arg)
{
	struct left *l = arg;
	struct pando_grant *const each[] = { l->lock, l->some, l->all };
	int rc = PANDO_OK;
	for (int i = 0; rc == PANDO_OK; i++) {
		rc = pando_grant_take(each[i % 3], PATIENCE);
		pando_grant_drop(each[i % 3]);
		count_kind(&l->k, 0);
	}
	CHECK_IS(rc, PANDO_CLOSED);
	return NULL;
}

static void *others_until_closed(void *arg)
{
	struct left *l = arg;
	int rc = PANDO_OK;
	while (rc == PANDO_OK) {
		struct pando_item *item = NULL;
		rc = pando_double_barrier_enter(l->barrier, PATIENCE);
		if (rc == PANDO_OK)
			rc = pando_double_barrier_leave(l->barrier, PATIENCE);
		if (rc == PANDO_OK)
			rc = pando_queue_put(l->queue, "x", 1, PANDO_QUEUE_PRIORITY, 0, 0);
		if (rc == PANDO_OK)
			rc = pando_queue_take(l->queue, PATIENCE, &item);
		pando_item_back(item);
		if (rc == PANDO_OK)
			rc = pando_member_set(l->member, "x", 1);
		count_kind(&l->k, 1);
	}
	CHECK(rc == PANDO_CLOSED || rc == PANDO_UNKNOWN); /* what was put may be there */
	return NULL;
}

/* Wherever the others are in their calls: these return, and what is left can be freed. */
static void test_closed_in_the_middle(void)
{
	enum { ROUNDS = 30 };
	for (int round = 0; round < ROUNDS; round++) {
		struct pando *c = open_client();
		struct left l = left_new(c, "/left", 1);
		l.cache = pando_cache_new(c, "/left", NULL, NULL);
		l.settings = pando_settings_new(c, "/left/settings", NULL, NULL, NULL);
		pthread_t threads[2];
		pthread_create(&threads[0], NULL, locks_until_closed, &l);
		pthread_create(&threads[1], NULL, others_until_closed, &l);
		count_wait(&l.k, round);
		pando_close(c);
		if (round % 2 ==
			0) /* else they are freed while others may still be on their way out */
			pthread_join(threads[0], NULL);
		pando_cache_free(l.cache);
		pando_settings_free(l.settings);
		if (round % 2 != 0)
			pthread_join(threads[0], NULL);
		pthread_join(threads[1], NULL);
		left_free(&l);
	}
}

/* Those that would wait for ever, each in a thread of its own, just when the client is closed. */
static int enter_lock(struct left *l) { return pando_grant_take(l->lock, PANDO_FOREVER); }
static int enter_some(struct left *l) { return pando_grant_take(l->some, PANDO_FOREVER); }
static int enter_all(struct left *l) { return pando_grant_take(l->all, PANDO_FOREVER); }
static int enter_barrier(struct left *l)
{
	return pando_double_barrier_enter(l->barrier, PANDO_FOREVER);
}
static int enter_member(struct left *l) { return pando_member_wait(l->member, PANDO_FOREVER); }
static int enter_queue(struct left *l)
{
	struct pando_item *item;
	return pando_queue_take(l->queue, PANDO_FOREVER, &item);
}

struct entering {
	int (*enter)(struct left *l);
	struct left *left;
	pthread_barrier_t *start;
};

static void *enters(void *arg)
{
	struct entering *e = arg;
	pthread_barrier_wait(e->start);
	CHECK_IS(e->enter(e->left), PANDO_CLOSED);
	return NULL;
}

static void test_closed_while_entering(void)
{
	static int (*const each[])(struct left *) = { enter_lock, enter_some, enter_all,
		enter_barrier, enter_member, enter_queue };
	enum { ROUNDS = 30, EACH = sizeof each / sizeof *each };
	struct pando *b = open_client();
	struct pando_grant *had[] = { pando_lock_new(b, "/enter/lock", NULL),
		pando_semaphore_new(b, "/enter/some", 1, NULL) };
	struct pando_member *other = pando_member_new(b, "/enter/member", NULL, 0, NULL, NULL);
	CHECK_IS(pando_grant_take(had[0], PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_take(had[1], PATIENCE), PANDO_OK);
	CHECK_IS(pando_member_wait(other, PATIENCE), PANDO_OK);
	for (int round = 0; round < ROUNDS; round++) {
		struct pando *c = open_client();
		struct left l = left_new(c, "/enter", 1000);
		pthread_barrier_t start;
		pthread_t threads[EACH];
		struct entering entering[EACH];
		pthread_barrier_init(&start, NULL, EACH + 1);
		for (int i = 0; i < EACH; i++) {
			entering[i] = (struct entering){ each[i], &l, &start };
			pthread_create(&threads[i], NULL, enters, &entering[i]);
		}
		pthread_barrier_wait(&start);
		for (int i = 0; i < round; i++) /* somewhere else each time */
			sched_yield();
		pando_close(c);
		for (int i = 0; i < EACH; i++)
			pthread_join(threads[i], NULL);
		pthread_barrier_destroy(&start);
		left_free(&l);
	}
	pando_grant_free(had[0]);
	pando_grant_free(had[1]);
	pando_member_free(other);
	pando_close(b);
}

/* --- grants ----------------------------------------------------------------------------------- */

/* What can be looked after no more is lost, and said to be: its holder would go on otherwise. */
static void test_held_and_refused(void)
{
	enum { ROOM = 20000 };
	static const char big[ROOM + 1];
	struct pando *c = open_steps(ROOM), *b = open_client();
	struct count k = COUNT_INIT;
	int done = 0;
	struct pando_grant *g = pando_lock_new(
		c, "/refused/lock", &(struct pando_grant_options){ .fn = grant_event, .arg = &k });
	CHECK_IS(pando_grant_ask(g), PANDO_OK);
	pump_until(c, &k.kinds[PANDO_GRANT_TAKEN], 1);
	settle(c, 1);
	/* its question for what has changed will find the queue full */
	CHECK_IS(pando_grant_revoke(b, pando_grant_node(g), 0), PANDO_OK);
	const struct pando_node node = { .data = big, .data_len = sizeof big };
	CHECK_IS(pando_create_async(c, "/refused/big", &node, PANDO_FOREVER, answered, &done),
		PANDO_OK);
	pump_until(c, &k.n, 2);
	CHECK(k.kinds[PANDO_GRANT_LOST] == 1 && !pando_grant_held(g));
	CHECK_IS(pando_grant_result(g), PANDO_QUEUE_FULL);
	/* and what the full queue did not take is given back later */
	struct pando_grant *next = pando_lock_new(
		b, "/refused/lock", &(struct pando_grant_options){ .fn = grant_event, .arg = &k });
	CHECK_IS(pando_grant_ask(next), PANDO_OK);
	pump_until(c, &k.kinds[PANDO_GRANT_TAKEN], 2);
	pando_grant_free(next);
	pando_grant_free(g);
	pando_close(c);
	pando_close(b);
}

/* Tried once, lost, and asked for again: that waits. */
static void test_tried_and_again(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct count first = COUNT_INIT, second = COUNT_INIT;
	struct pando_grant *g = pando_lock_new(a, "/tried",
		&(struct pando_grant_options){ .fn = grant_event, .arg = &first, .again = true });
	struct pando_grant *next = pando_lock_new(
		b, "/tried", &(struct pando_grant_options){ .fn = grant_event, .arg = &second });
	CHECK_IS(pando_grant_try(g), PANDO_OK);
	CHECK_IS(pando_grant_ask(next), PANDO_OK);
	struct pando_holders *who = NULL;
	do { /* until it stands there */
		pando_holders_free(who);
		CHECK_IS(pando_grant_holders(a, "/tried", 0, &who), PANDO_OK);
	} while (who->count < 2);
	CHECK_IS(pando_delete(b, who->holders[0].node, PANDO_ANY_VERSION, 0), PANDO_OK);
	pando_holders_free(who);
	count_wait_kind(&second, PANDO_GRANT_TAKEN, 1);
	count_wait_kind(&first, PANDO_GRANT_LOST, 1);
	CHECK_IS(pando_sync(a, "/", 0), PANDO_OK);
	pando_grant_drop(next);
	count_wait_kind(&first, PANDO_GRANT_TAKEN, 2);
	CHECK(first.kinds[PANDO_GRANT_FAILED] == 0);
	pando_grant_free(g);
	pando_grant_free(next);
	pando_close(a);
	pando_close(b);
}

/* Who has a lease keeps it when nobody says any more how many there are. */
static void test_lease_without_a_number(void)
{
	struct pando *a = open_client();
	CHECK_IS(pando_semaphore_resize(a, "/numbered", 1, 0), PANDO_OK);
	struct pando_grant *g = pando_semaphore_new(a, "/numbered", 0, NULL);
	CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_OK);
	CHECK_IS(pando_delete(a, "/numbered/count", PANDO_ANY_VERSION, 0), PANDO_OK);
	for (int i = 0; i < 3; i++)
		CHECK_IS(pando_sync(a, "/", 0), PANDO_OK);
	CHECK(pando_grant_held(g));
	pando_grant_free(g);
	pando_close(a);
}

/* --- a double barrier shared with other languages --------------------------------------------- */

/* A member of Curator's DistributedDoubleBarrier, or of kazoo's DoubleBarrier, for two: what it asks the server
 * for, in its order. */
struct other {
	struct pando *c;
	bool kazoo;
	bool stands, in, going;
};
#define OTHER_NAME "ffffffff-ffff-4fff-bfff-ffffffffffff" /* a random one: the least convenient */

static void other_stands(struct pando *c, void *arg)
{
	(void)c;
	struct other *o = arg;
	const struct pando_node node = { .flags = PANDO_EPHEMERAL };
	o->stands = CHECK_IS(pando_create(o->c, "/beside/" OTHER_NAME, &node, 0, NULL), PANDO_OK);
}

/* Alone it will wait until it is told of `ready`. */
static void other_counts(struct pando *c, void *arg)
{
	(void)c;
	struct other *o = arg;
	struct pando_reply *reply;
	CHECK_IS(pando_children(o->c, "/beside", NULL, 0, &reply), PANDO_OK);
	o->in = reply->names_count >= 2; /* with `ready` */
	pando_reply_free(reply);
	int rc = o->in ? pando_create(o->c, "/beside/ready", NULL, 0, NULL) : PANDO_OK;
	CHECK(rc == PANDO_OK || rc == PANDO_NODE_EXISTS);
}

/* What it does when it begins to leave, and whenever it is woken then: Curator's is also by the news of `ready`,
 * which come late. Whether it has left. */
static bool other_has_left(struct other *o)
{
	struct pando_reply *reply;
	CHECK_IS(pando_children(o->c, "/beside", NULL, 0, &reply), PANDO_OK);
	const char *first = NULL;
	size_t count = 0;
	for (size_t i = 0; i < reply->names_count; i++) {
		const char *name = reply->names[i];
		if (!o->kazoo && strcmp(name, "ready") == 0)
			continue;
		count++;
		first = first == NULL || strcmp(name, first) < 0 ? name : first;
	}
	bool own_first = first != NULL && strcmp(first, OTHER_NAME) == 0;
	bool last = count == 0 || (count == 1 && (own_first || !o->kazoo));
	pando_reply_free(reply);
	if (o->stands && (last || !own_first)) { /* else it waits for the last by name */
		CHECK_IS(pando_delete(o->c, "/beside/" OTHER_NAME, PANDO_ANY_VERSION, 0), PANDO_OK);
		o->stands = false;
	}
	if (last && !o->kazoo)
		pando_delete(o->c, "/beside/ready", PANDO_ANY_VERSION, 0);
	return last;
}

static void other_goes(struct pando *c, void *arg)
{
	(void)c;
	struct other *o = arg;
	o->going = o->in;
	if (o->going && o->kazoo)
		pando_delete(o->c, "/beside/ready", PANDO_ANY_VERSION, 0);
	for (int woken = 0; o->going && woken <= !o->kazoo; woken++)
		CHECK(!other_has_left(o));
}

/* One round, in which the other does its steps so many answers of ours after each other. */
static void beside(struct pando *c, struct other *o, int stands, int counts, int goes)
{
	struct count entered = COUNT_INIT, left = COUNT_INIT;
	struct pando_double_barrier *d = pando_double_barrier_new(c, "/beside", 2, NULL);
	CHECK_IS(pando_double_barrier_enter_async(d, PANDO_FOREVER, result_told, &entered),
		PANDO_OK);
	at_moment(c, stands, other_stands, o);
	at_moment(c, counts, other_counts, o);
	at_moment(c, goes, other_goes, o);
	if (!pump_until(c, &entered.n, 1))
		printf("entering beside %s: %d, %d, %d\n", o->kazoo ? "kazoo" : "Curator", stands,
			counts, goes);
	CHECK_TEXT(entered.last, "OK");
	if (!o->going) { /* told of `ready` */
		o->in = true;
		other_goes(c, o);
	}
	CHECK(!other_has_left(o));
	CHECK_IS(pando_double_barrier_leave_async(d, PANDO_FOREVER, result_told, &left), PANDO_OK);
	bool over = false;
	for (int i = 0; i < STEPS && !over; i++) {
		settle(c, 1);
		over = other_has_left(o);
	}
	CHECK(over);
	pump_until(c, &left.n, 1);
	CHECK_TEXT(left.last, "OK");
	pando_double_barrier_free(d);
}

/* However far ours has got when the other comes, and when that one leaves: both begin, and neither has left before
 * the other wants to. */
static void test_double_barrier_beside_others(void)
{
	enum { ANSWERS = 5 }; /* until ours only waits */
	struct pando *c = open_steps(0), *b = open_client();
	CHECK_IS(pando_create(b, "/beside", NULL, 0, NULL), PANDO_OK);
	for (int kazoo = 0; kazoo < 2; kazoo++)
		for (int i = 0; i < ANSWERS * 3 * 3; i++) {
			struct other o = { .c = b, .kazoo = kazoo };
			beside(c, &o, i / 9, i / 3 % 3, i % 3);
		}
	pando_close(c);
	pando_close(b);
}

/* --- the others ------------------------------------------------------------------------------- */

static void added(struct pando *c, int result, int64_t sum, void *arg)
{
	(void)sum;
	result_told(c, result, arg);
}

static int64_t counter_value(struct pando *c)
{
	int64_t sum = -1;
	CHECK_IS(pando_counter_add(c, "/timed", PANDO_COUNTER_TEXT, 0, 0, &sum), PANDO_OK);
	return sum;
}

static void holders_told(struct pando *c, int result, struct pando_holders *holders, void *arg)
{
	CHECK((result == PANDO_OK) == (holders != NULL));
	pando_holders_free(holders);
	result_told(c, result, arg);
}

static void pass_over(const struct pando_settings_past *change, void *arg)
{
	(void)change;
	(void)arg;
}

enum { ASKED = 11 };

/* What takes a few requests, or one; all of it can be done again and again. */
static void ask_each(struct pando *c, struct count *k)
{
	const struct pando_settings_edit edit = { "one", "k", "v" };
	const int each[ASKED] = {
		pando_settings_change_async(
			c, "/each/set", &edit, 1, NULL, NULL, PANDO_FOREVER, added, k),
		pando_settings_rollback_async(
			c, "/each/set", 0, NULL, NULL, PANDO_FOREVER, added, k),
		pando_settings_history_async(
			c, "/each/set", PANDO_FOREVER, pass_over, result_told, k),
		pando_barrier_set_async(c, "/each/of/these", PANDO_FOREVER, result_told, k),
		pando_barrier_lift_async(c, "/each/of/these", PANDO_FOREVER, result_told, k),
		pando_semaphore_resize_async(c, "/each/some", 3, PANDO_FOREVER, result_told, k),
		pando_value_swap_async(
			c, "/each/value", "a", 1, "a", 1, PANDO_FOREVER, result_told, k),
		pando_counter_add_async(
			c, "/each/sum", PANDO_COUNTER_TEXT, 1, PANDO_FOREVER, added, k),
		pando_grant_revoke_async(c, "/each/value", PANDO_FOREVER, result_told, k),
		pando_barrier_set_async(c, "/each/value", PANDO_FOREVER, result_told, k),
		pando_grant_holders_async(c, "/each/some", PANDO_FOREVER, holders_told, k),
	};
	for (int i = 0; i < ASKED; i++)
		CHECK_IS(each[i], PANDO_OK);
}

static void nothing(struct pando *c, void *arg)
{
	(void)c;
	(void)arg;
}

/* Each is told once: closed under way, in a session that ends, and when no request is accepted. */
static void test_each_is_told_once(void)
{
	enum { ROOM = 20000 };
	static const char big[ROOM + 1];
	for (int step = 0; step < STEPS; step++) {
		struct count closed = COUNT_INIT, ended = COUNT_INIT;
		struct pando *c = open_steps(0);
		ask_each(c, &ended);
		at_moment(c, step, end_session, NULL);
		pump_until(c, &ended.n, ASKED);
		settle(c, 2);
		CHECK(ended.n == ASKED);
		ask_each(c, &closed);
		at_moment(c, step, nothing, NULL);
		pando_close(c);
		CHECK(closed.n == ASKED);
	}
	struct count refused = COUNT_INIT;
	int done = 0;
	struct pando *c = open_steps(ROOM);
	const struct pando_node node = { .data = big, .data_len = sizeof big };
	CHECK_IS(pando_create_async(c, "/each/big", &node, PANDO_FOREVER, answered, &done),
		PANDO_OK);
	ask_each(c, &refused);
	CHECK(refused.n == 0); /* never from within the call */
	pump_until(c, &refused.n, ASKED);
	CHECK(refused.n == ASKED && refused.bad == ASKED);
	CHECK_TEXT(refused.last, "QUEUE_FULL");
	pump_until(c, &done, 1);
	pando_close(c);
	CHECK(refused.n == ASKED);
}

/* "Not in time" is said only of what was not added and will not be. */
static void test_counter_in_time(void)
{
	struct pando *c = open_steps(0), *b = open_client();
	int64_t before = counter_value(b);
	for (int step = 0; step < STEPS; step++) {
		struct count k = COUNT_INIT;
		CHECK_IS(pando_counter_add_async(
				 c, "/timed", PANDO_COUNTER_TEXT, 1, 1 + step * 5, added, &k),
			PANDO_OK);
		for (int i = 0; i < step / 2; i++)
			pump(c);
		poll(NULL, 0, 2 + step * 5); /* a client that was paused */
		pump_until(c, &k.n, 1);
		settle(c, 2);
		int64_t now = counter_value(b);
		CHECK(strcmp(k.last, "OK") != 0 || now == before + 1);
		CHECK(strcmp(k.last, "TIMED_OUT") != 0 || now == before);
		before = now;
	}
	pando_close(c);
	pando_close(b);
}

static void test_queue_loses_nothing(void)
{
	struct pando *a = open_client(), *b = open_client();
	struct pando_queue *in = pando_queue_new(a, "/losing"),
			   *out = pando_queue_new(b, "/losing");
	struct pando_item *item = NULL;
	struct pando_reply *takers;
	char path[100];
	CHECK_IS(pando_queue_put(in, "one", 3, PANDO_QUEUE_PRIORITY, 0, 0), PANDO_OK);
	/* an end that fails gives the item back, though the session lives */
	CHECK_IS(pando_queue_take(in, PATIENCE, &item), PANDO_OK);
	CHECK_IS(pando_children(b, "/losing/takers", NULL, 0, &takers), PANDO_OK);
	snprintf(path, sizeof path, "/losing/takers/%s", takers->names[0]);
	pando_reply_free(takers);
	CHECK_IS(pando_delete(b, path, PANDO_ANY_VERSION, 0), PANDO_OK);
	CHECK_IS(pando_item_done(item, 0), PANDO_NO_NODE);
	CHECK_IS(pando_queue_take(out, PATIENCE, &item), PANDO_OK);
	CHECK_TEXT(item->data, "one");
	pando_item_back(item);
	/* what was put for later has its turn also when the queue is never empty */
	CHECK_IS(pando_queue_put(in, "later", 5, 1, 1, 0), PANDO_OK);
	poll(NULL, 0, 5); /* its time has to pass */
	CHECK_IS(pando_queue_take(out, PATIENCE, &item), PANDO_OK);
	CHECK_TEXT(item->data, "later");
	CHECK_IS(pando_item_done(item, 0), PANDO_OK);
	pando_queue_free(in);
	pando_queue_free(out);
	pando_close(a);
	pando_close(b);
}

/* A layer that may not be read any more is not the same as one that is empty. */
static void test_settings_are_whole(void)
{
	struct pando *a = open_client(), *b = open_client();
	const struct pando_settings_edit edits[] = { { "mail", "k", "near" },
		{ "application", "k", "far" } };
	const struct pando_acl closed[] = { { PANDO_ALL, "digest", "u:x" }, { 0 } };
	CHECK_IS(pando_settings_change(b, "/whole", edits, 2, NULL, NULL, 0, NULL), PANDO_OK);
	struct pando_settings *s = pando_settings_new(
		a, "/whole", &(struct pando_settings_scope){ .application = "mail" }, NULL, NULL);
	CHECK_IS(pando_settings_wait(s, PATIENCE), PANDO_OK);
	CHECK_IS(pando_set_acl(b, "/whole/layers/mail", closed, PANDO_ANY_VERSION, 0, NULL),
		PANDO_OK);
	CHECK_IS(pando_settings_change(b, "/whole", &edits[1], 1, NULL, NULL, 0, NULL), PANDO_OK);
	for (int i = 0; i < 4; i++)
		CHECK_IS(pando_sync(a, "/", 0), PANDO_OK);
	CHECK_IS(pando_settings_wait(s, PATIENCE), PANDO_NO_AUTH);
	char *text = pando_settings_text(s, "k");
	CHECK_TEXT(text, "near");
	free(text);
	pando_settings_free(s);
	pando_close(a);
	pando_close(b);
}

int main(int argc, char **argv)
{
	if (argc != 2) {
		fprintf(stderr, "usage: recipes_trouble HOST:PORT\n");
		return 2;
	}
	servers = argv[1];
	test_given_up();
	test_session_ends_under_way();
	test_asked_during_an_expiry();
	test_dropped_during_an_expiry();
	test_no_other_session();
	test_closed_in_the_middle();
	test_closed_while_entering();
	test_held_and_refused();
	test_tried_and_again();
	test_lease_without_a_number();
	test_double_barrier_beside_others();
	test_each_is_told_once();
	test_counter_in_time();
	test_queue_loses_nothing();
	test_settings_are_whole();
	return check_sum();
}
