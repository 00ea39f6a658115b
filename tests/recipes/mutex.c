/* The per-thread re-entrant lock, and the reasons that constructors give, against a server.
 *
 *	recipes_mutex HOST:PORT */
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <pando/barrier.h>
#include <pando/cache.h>
#include <pando/member.h>
#include <pando/mutex.h>
#include <pando/queue.h>
#include <pando/service.h>
#include <pando/settings.h>

#include "tests/lib/c/client_check.h"

#define THREADS 6
#define ROUNDS 10

static void in_another_thread(void *(*fn)(void *), void *arg)
{
	pthread_t thread;
	if (CHECK(pthread_create(&thread, NULL, fn, arg) == 0))
		pthread_join(thread, NULL);
}

static size_t contenders(struct pando *c, const char *path)
{
	struct pando_holders *all = NULL;
	CHECK_IS(pando_grant_holders(c, path, PATIENCE, &all), PANDO_OK);
	size_t count = all != NULL ? all->count : 0;
	pando_holders_free(all);
	return count;
}

static void *expect_excluded(void *arg)
{
	struct pando_mutex *mutex = arg;
	CHECK(!pando_mutex_held(mutex) && pando_mutex_grant(mutex) == NULL);
	CHECK_IS(pando_mutex_unlock(mutex), PANDO_WRONG_TIME);
	CHECK_IS(pando_mutex_try(mutex), PANDO_TIMED_OUT);
	CHECK_IS(pando_mutex_lock(mutex, 20), PANDO_TIMED_OUT);
	return NULL;
}

static void *lock_and_exit(void *arg)
{
	CHECK_IS(pando_mutex_lock(arg, PATIENCE), PANDO_OK);
	return NULL;
}

static void *lock_and_unlock(void *arg)
{
	CHECK_IS(pando_mutex_lock(arg, PATIENCE), PANDO_OK);
	CHECK_IS(pando_mutex_unlock(arg), PANDO_OK);
	return NULL;
}

static void test_only_the_owner_reenters(struct pando *c)
{
	char id[] = "ann";
	struct pando_mutex *mutex =
		pando_mutex_new(c, "/mutex/a", &(struct pando_grant_options){ .id = id });
	id[0] = 'x'; /* the options were copied */
	CHECK_IS(pando_mutex_lock(mutex, PATIENCE), PANDO_OK);
	CHECK_IS(pando_mutex_try(mutex), PANDO_OK);
	CHECK(contenders(c, "/mutex/a") == 1);
	struct pando_reply *reply;
	CHECK_IS(pando_get(c, pando_grant_node(pando_mutex_grant(mutex)), NULL, 0, &reply),
		PANDO_OK);
	CHECK_TEXT(reply->data, "ann");
	pando_reply_free(reply);
	CHECK_IS(pando_mutex_unlock(mutex), PANDO_OK);
	in_another_thread(expect_excluded, mutex);
	CHECK(pando_mutex_held(mutex));
	CHECK_IS(pando_mutex_unlock(mutex), PANDO_OK);
	CHECK_IS(pando_mutex_unlock(mutex), PANDO_WRONG_TIME);
	/* The second thread is likely to get the pthread_t of the first, but not its lock. */
	in_another_thread(lock_and_exit, mutex);
	in_another_thread(expect_excluded, mutex);
	pando_mutex_free(mutex);
	struct pando_grant *lock = pando_lock_new(c, "/mutex/a", NULL);
	CHECK_IS(pando_grant_take(lock, PATIENCE), PANDO_OK);
	pando_grant_free(lock);
}

static void on_event(struct pando_grant *grant, enum pando_grant_event event, void *arg)
{
	count_kind(arg, (int)event);
}

static void test_loss_is_reported(struct pando *c)
{
	struct count events = COUNT_INIT;
	struct pando_mutex *mutex = pando_mutex_new(c, "/mutex/b",
		&(struct pando_grant_options){ .fn = on_event, .arg = &events, .again = true });
	CHECK_IS(pando_mutex_lock(mutex, PATIENCE), PANDO_OK);
	CHECK_IS(pando_mutex_lock(mutex, PATIENCE), PANDO_OK);
	char *node = strdup(pando_grant_node(pando_mutex_grant(mutex)));
	CHECK_IS(pando_delete(c, node, PANDO_ANY_VERSION, 0), PANDO_OK);
	free(node);
	count_wait_kind(&events, PANDO_GRANT_LOST, 1);
	CHECK(!pando_mutex_held(mutex));
	CHECK_IS(pando_mutex_lock(mutex, PATIENCE), PANDO_NO_NODE);
	in_another_thread(lock_and_unlock, mutex);
	CHECK_IS(pando_mutex_unlock(mutex), PANDO_NO_NODE);
	CHECK_IS(pando_mutex_unlock(mutex), PANDO_NO_NODE);
	lock_and_unlock(mutex);
	pando_mutex_free(mutex);
}

struct shared {
	struct pando *client;
	struct pando_mutex *mutex;
	atomic_int inside;
	_Atomic int64_t fence;
};

static void *contend(void *arg)
{
	struct shared *s = arg;
	for (int i = 0; i < ROUNDS; i++) {
		CHECK_IS(pando_mutex_lock(s->mutex, PATIENCE), PANDO_OK);
		CHECK(++s->inside == 1);
		lock_and_unlock(s->mutex);
		struct pando_grant *grant = pando_mutex_grant(s->mutex);
		CHECK(atomic_exchange(&s->fence, pando_grant_fence(grant)) <
			pando_grant_fence(grant));
		CHECK_IS(pando_fence_is_current(s->client, "/mutex/c", s->fence, 0), PANDO_OK);
		s->inside--;
		CHECK_IS(pando_mutex_unlock(s->mutex), PANDO_OK);
	}
	return NULL;
}

static void test_threads_take_turns(struct pando *c)
{
	struct shared s = { .client = c, .mutex = pando_mutex_new(c, "/mutex/c", NULL) };
	pthread_t threads[THREADS];
	for (int i = 0; i < THREADS; i++)
		CHECK(pthread_create(&threads[i], NULL, contend, &s) == 0);
	for (int i = 0; i < THREADS; i++)
		pthread_join(threads[i], NULL);
	CHECK(contenders(c, "/mutex/c") == 0);
	pando_mutex_free(s.mutex);
}

/* --- constructors ----------------------------------------------------------------------------- */

#define CHECK_FAILS(call, result, words)                                                           \
	do {                                                                                       \
		pando_set_last_error(PANDO_OK, NULL);                                              \
		CHECK((call) == NULL);                                                             \
		CHECK_IS(pando_last_error(), result);                                              \
		check_at(__FILE__, __LINE__, strstr(pando_last_error_text(), words) != NULL,       \
			"the reason has " #words, pando_last_error_text());                        \
	} while (0)

static void on_state(struct pando *c, enum pando_state state, void *arg) {}

/* Every constructor that takes a client and a path, and needs the client to be open. */
static void expect_all_fail(struct pando *c, const char *path, int result, const char *words)
{
	const struct pando_service service = { .name = "web" };
	CHECK_FAILS(pando_lock_new(c, path, NULL), result, words);
	CHECK_FAILS(pando_read_lock_new(c, path, NULL), result, words);
	CHECK_FAILS(pando_write_lock_new(c, path, NULL), result, words);
	CHECK_FAILS(pando_leader_new(c, path, NULL), result, words);
	CHECK_FAILS(pando_semaphore_new(c, path, 1, NULL), result, words);
	CHECK_FAILS(pando_mutex_new(c, path, NULL), result, words);
	CHECK_FAILS(pando_queue_new(c, path), result, words);
	CHECK_FAILS(pando_cache_new(c, path, NULL, NULL), result, words);
	CHECK_FAILS(pando_member_new(c, path, NULL, 0, NULL, NULL), result, words);
	CHECK_FAILS(pando_service_register(c, path, &service, NULL, NULL), result, words);
	CHECK_FAILS(pando_services_new(c, path, "web", NULL, NULL), result, words);
	CHECK_FAILS(pando_settings_new(c, path, NULL, NULL, NULL), result, words);
}

static void *expect_no_error(void *arg)
{
	CHECK_IS(pando_last_error(), PANDO_OK);
	return NULL;
}

static void test_bad_arguments(struct pando *c)
{
	expect_all_fail(NULL, "/a", PANDO_INVALID, "client");
	expect_all_fail(c, "a", PANDO_INVALID, "path");
	expect_all_fail(c, "/a/", PANDO_INVALID, "path");
	CHECK_FAILS(pando_semaphore_new(c, "/a", -1, NULL), PANDO_INVALID, "leases");
	CHECK_FAILS(pando_double_barrier_new(c, "a", 1, NULL), PANDO_INVALID, "path");
	CHECK_FAILS(pando_double_barrier_new(c, "/a", 0, NULL), PANDO_INVALID, "count");
	CHECK_FAILS(pando_services_new(c, "/a", "b/c", NULL, NULL), PANDO_INVALID, "name");
	const struct pando_service service = { .name = "web", .port = 70000 };
	CHECK_FAILS(pando_service_register(c, "/a", &service, NULL, NULL), PANDO_INVALID, "port");
	const struct pando_settings_scope scope = { .application = "a@b" };
	CHECK_FAILS(pando_settings_new(c, "/a", &scope, NULL, NULL), PANDO_INVALID, "scope");
	CHECK_FAILS(pando_listener_new(c, NULL, NULL), PANDO_INVALID, "callback");
	struct pando_grant *duplicates[] = { pando_lock_new(c, "/a", NULL),
		pando_lock_new(c, "/a", NULL) };
	CHECK_FAILS(pando_all_new(duplicates, 0, NULL), PANDO_INVALID, "at least one");
	CHECK_FAILS(pando_all_new(duplicates, 2, NULL), PANDO_INVALID, "different paths");
	pando_grant_free(duplicates[0]);
	pando_grant_free(duplicates[1]);
	in_another_thread(expect_no_error, NULL);
}

static void test_connect_reports_why(void)
{
	/* Bound, so that the port is ours, but not listening. */
	struct sockaddr_in address = { .sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t size = sizeof address;
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	CHECK(bind(fd, (struct sockaddr *)&address, size) == 0 &&
		getsockname(fd, (struct sockaddr *)&address, &size) == 0);
	char server[32];
	snprintf(server, sizeof server, "127.0.0.1:%d", ntohs(address.sin_port));
	bool explained = false;
	for (int timeout_ms = 50; !explained && timeout_ms < PATIENCE; timeout_ms *= 4) {
		struct pando *c;
		CHECK_IS(pando_connect(server, timeout_ms, &c), PANDO_TIMED_OUT);
		explained = strstr(pando_last_error_text(), "refused") != NULL;
	}
	CHECK(explained);
	close(fd);
}

static void test_unusable_clients(void)
{
	struct pando *c;
	CHECK_IS(pando_connect("127.0.0.1:port", TIMEOUT, &c), PANDO_INVALID);
	CHECK(strstr(pando_last_error_text(), "HOST:PORT") != NULL);
	CHECK_IS(pando_new(servers, &c), PANDO_OK);
	CHECK_FAILS(pando_queue_new(c, "/a"), PANDO_WRONG_TIME, "started");
	CHECK_IS(pando_start_thread(c), PANDO_OK);
	struct pando_mutex *mutex = pando_mutex_new(c, "/mutex/d", NULL);
	CHECK_IS(pando_mutex_lock(mutex, PATIENCE), PANDO_OK);
	pando_close(c); /* the mutex keeps its memory */
	expect_all_fail(c, "/a", PANDO_CLOSED, "closed");
	CHECK_FAILS(pando_watch_new(c, NULL, NULL), PANDO_CLOSED, "closed");
	CHECK_FAILS(pando_timer_new(c, NULL, NULL), PANDO_CLOSED, "closed");
	CHECK_FAILS(pando_multi_new(c), PANDO_CLOSED, "closed");
	CHECK_FAILS(pando_listener_new(c, on_state, NULL), PANDO_CLOSED, "closed");
	CHECK_IS(pando_mutex_unlock(mutex), PANDO_CLOSED);
	CHECK_IS(pando_mutex_lock(mutex, PATIENCE), PANDO_CLOSED);
	pando_mutex_free(mutex);
}

static void test_free_releases_a_mutex_with_kazoos_names(struct pando *c)
{
	struct pando_mutex *mutex = pando_mutex_new(c, "/mutex/kazoo", NULL);
	pando_mutex_use_kazoo_names(mutex);
	CHECK_IS(pando_mutex_lock(mutex, PANDO_FOREVER), PANDO_OK);
	CHECK_IS(pando_mutex_lock(mutex, PANDO_FOREVER - 1), PANDO_INVALID);
	CHECK(strstr(pando_grant_node(pando_mutex_grant(mutex)), "__lock__") != NULL);
	pando_mutex_free(mutex);
	pando_mutex_free(NULL);
	CHECK(contenders(c, "/mutex/kazoo") == 0);
}

static void count_warning(struct pando *c, enum pando_log_level level, const char *text, void *arg)
{
	if (level == PANDO_LOG_WARNING && strstr(text, "uses another recipe") != NULL)
		count_kind(arg, 0);
}

static void test_only_a_contender_that_may_not_wait_is_logged_and_once(struct pando *c)
{
	struct count warnings = COUNT_INIT;
	struct pando_grant *waiter = pando_lock_new(c, "/mutex/mixed", NULL);
	const struct pando_node node = { .flags = PANDO_EPHEMERAL | PANDO_SEQUENTIAL };
	pando_set_log_callback(c, count_warning, &warnings);
	CHECK_IS(pando_create(c, "/mutex/mixed", NULL, 0, NULL), PANDO_OK);
	for (int round = 0; round < 3; round++) {
		const char *name = round == 0 ? "/mutex/mixed/a__lock__" : "/mutex/mixed/a-lease-";
		struct pando_reply *made = NULL;
		CHECK_IS(pando_create(c, name, &node, 0, &made), PANDO_OK);
		CHECK_IS(pando_grant_try(waiter), PANDO_TIMED_OUT);
		CHECK(warnings.kinds[0] == (round > 0));
		CHECK_IS(pando_delete(c, made->path, PANDO_ANY_VERSION, 0), PANDO_OK);
		pando_reply_free(made);
	}
	pando_grant_free(waiter);
	pando_set_log_callback(c, NULL, NULL);
}

static void test_a_timeout_ends_with_its_wait(struct pando *c)
{
	struct pando_grant *holder = pando_lock_new(c, "/mutex/timed", NULL);
	struct pando_grant *waiter = pando_lock_new(c, "/mutex/timed", NULL);
	int timeout_ms = 50;
	while (pando_grant_take(holder, timeout_ms) == PANDO_TIMED_OUT)
		timeout_ms *= 2;
	CHECK_IS(pando_grant_take(waiter, 1), PANDO_TIMED_OUT);
	CHECK_IS(pando_grant_take(waiter, timeout_ms), PANDO_TIMED_OUT);
	CHECK(pando_grant_held(holder));
	CHECK_IS(pando_grant_ask(waiter), PANDO_OK);
	CHECK_IS(pando_grant_try(waiter), PANDO_WRONG_TIME);
	pando_grant_free(waiter);
	pando_grant_free(holder);
}

int main(int argc, char **argv)
{
	if (argc != 2) {
		fprintf(stderr, "usage: recipes_mutex HOST:PORT\n");
		return 2;
	}
	servers = argv[1];
	struct pando *c = open_client();
	test_only_the_owner_reenters(c);
	test_loss_is_reported(c);
	test_threads_take_turns(c);
	test_free_releases_a_mutex_with_kazoos_names(c);
	test_only_a_contender_that_may_not_wait_is_logged_and_once(c);
	test_a_timeout_ends_with_its_wait(c);
	test_bad_arguments(c);
	test_connect_reports_why();
	test_unusable_clients();
	pando_close(c);
	return check_sum();
}
