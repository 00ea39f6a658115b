/* What a program gets that passes on a failed call's result, or goes on after an accident.
 *
 *	recipes_mistakes HOST:PORT */
#include <netinet/in.h>
#include <pando/barrier.h>
#include <pando/cache.h>
#include <pando/counter.h>
#include <pando/mutex.h>
#include <pando/queue.h>
#include <pando/service.h>
#include <pando/settings.h>
#include <stdcountof.h>
#include <unistd.h>

#include "tests/lib/c/client_check.h"

#define INVALID(call) CHECK_IS(call, PANDO_INVALID)

static void test_null_grant(struct pando *c)
{
	struct pando_grant *g = pando_lock_new(c, "/locks/", NULL);
	struct pando_multi *m = pando_multi_new(c);
	INVALID(pando_grant_take(g, 0));
	INVALID(pando_grant_try(g));
	INVALID(pando_grant_ask(g));
	INVALID(pando_grant_ask_now(g));
	INVALID(pando_grant_run(g, NULL, NULL));
	INVALID(pando_grant_release(g, 0));
	INVALID(pando_grant_release_async(g, 0, NULL, NULL));
	INVALID(pando_grant_result(g));
	INVALID(pando_grant_on_mixed(g, NULL, NULL));
	INVALID(pando_grant_use_kazoo_names(g));
	INVALID(pando_write_lock_to_read(g));
	INVALID(pando_fenced_set(g, "/a", "", 0, 0));
	INVALID(pando_fenced_set_async(g, "/a", "", 0, 0, NULL, NULL));
	INVALID(pando_grant_revoke(c, pando_grant_node(g), 0));
	INVALID(pando_multi_check_grant(m, g));
	pando_multi_create(m, "/unfenced", NULL);
	INVALID(pando_multi_run(c, m, 0, NULL));
	CHECK(pando_multi_check_grant(NULL, g) != PANDO_OK);
	CHECK(!pando_grant_held(g) && pando_grant_fence(g) < 0 &&
		pando_all_new(&g, 1, NULL) == NULL);
	pando_grant_interrupt(g);
	pando_grant_drop(g);
	pando_multi_free(m);
}

static void test_null_objects(struct pando *c)
{
	struct pando_item *item = NULL;
	struct pando_multi *m = pando_multi_new(c);
	INVALID(pando_mutex_lock(NULL, 0));
	INVALID(pando_mutex_try(NULL));
	INVALID(pando_mutex_unlock(NULL));
	CHECK(!pando_mutex_held(NULL));
	pando_mutex_use_kazoo_names(NULL);
	INVALID(pando_double_barrier_enter(NULL, 0));
	INVALID(pando_double_barrier_leave(NULL, 0));
	INVALID(pando_double_barrier_enter_async(NULL, 0, NULL, NULL));
	INVALID(pando_queue_put(NULL, "", 0, 0, 0, 0));
	INVALID(pando_queue_put_async(NULL, "", 0, 0, 0, NULL, NULL));
	INVALID(pando_queue_take(NULL, 0, &item));
	INVALID(pando_queue_take_async(NULL, 0, NULL, NULL));
	INVALID(pando_item_done(item, 0));
	INVALID(pando_item_done_async(item, NULL, NULL));
	INVALID(pando_item_done_in(m, item));
	INVALID(pando_member_set(NULL, "", 0));
	INVALID(pando_member_wait(NULL, 0));
	INVALID(pando_cache_wait(NULL, 0));
	INVALID(pando_cache_on_failure(NULL, NULL, NULL));
	CHECK(pando_cache_get(NULL, "/a", NULL, NULL) +
			pando_cache_children(NULL, "/a", NULL, NULL) +
			pando_cache_each(NULL, NULL, NULL) ==
		0);
	INVALID(pando_services_wait(NULL, 0));
	INVALID(pando_services_on_failure(NULL, NULL, NULL));
	CHECK(pando_services_each(NULL, NULL, NULL) == 0 && !pando_services_pick(NULL, NULL, NULL));
	INVALID(pando_settings_wait(NULL, 0));
	INVALID(pando_settings_on_failure(NULL, NULL, NULL));
	CHECK(pando_settings_number(NULL, "a", 7) == 7 &&
		pando_settings_explain(NULL, "a", NULL, NULL) == 0);
	pando_multi_free(m);
}

/* One of the arguments is bad. */
static void test_single_calls(struct pando *c, const char *path, int timeout_ms)
{
	const struct pando_settings_edit edit = { "application", "a", "1" };
	struct pando_holders *holders;
	INVALID(pando_barrier_set(c, path, timeout_ms));
	INVALID(pando_barrier_lift(c, path, timeout_ms));
	INVALID(pando_barrier_wait(c, path, timeout_ms));
	INVALID(pando_counter_add(c, path, 0, 1, timeout_ms, NULL));
	INVALID(pando_value_swap(c, path, "", 0, "", 0, timeout_ms));
	INVALID(pando_semaphore_resize(c, path, 1, timeout_ms));
	INVALID(pando_fence_is_current(c, path, 1, timeout_ms));
	INVALID(pando_grant_holders(c, path, timeout_ms, &holders));
	INVALID(pando_settings_change(c, path, &edit, 1, "who", "why", timeout_ms, NULL));
	INVALID(pando_settings_rollback(c, path, 1, "who", "why", timeout_ms, NULL));
	INVALID(pando_settings_protect(c, path, timeout_ms, NULL));
	INVALID(pando_settings_prune(c, path, 1, 0, 0, timeout_ms, NULL));
}

static void test_negative_timeouts(struct pando *c)
{
	struct pando_grant *g = pando_lock_new(c, "/negative", NULL);
	struct pando_queue *q = pando_queue_new(c, "/negative-queue");
	struct pando_double_barrier *b = pando_double_barrier_new(c, "/negative-barrier", 1, NULL);
	struct pando_member *member = pando_member_new(c, "/negative-member", "", 0, NULL, NULL);
	struct pando_item *item;
	INVALID(pando_grant_take(g, -5));
	CHECK_IS(pando_grant_take(g, PANDO_FOREVER), PANDO_OK);
	INVALID(pando_fenced_set(g, "/a", "", 0, -5));
	INVALID(pando_grant_release(g, -5));
	INVALID(pando_queue_put(q, "", 0, 0, 0, -5));
	INVALID(pando_queue_take(q, -5, &item));
	INVALID(pando_member_wait(member, -5));
	INVALID(pando_double_barrier_enter(b, -5));
	CHECK_IS(pando_double_barrier_enter(b, 0), PANDO_OK);
	pando_member_free(member);
	pando_double_barrier_free(b);
	pando_queue_free(q);
	pando_grant_free(g);
}

static void test_any_name_has_a_lock(struct pando *c)
{
	static const char *const cases[][2] = { { "", "/%" }, { "%", "/%25" }, { "..", "/%2E%2E" },
		{ "a.b/c d", "/a.b%2Fc%20d" }, { "\1\377", "/%01%FF" } };
	for (size_t i = 0; i < countof(cases); i++) {
		char *path = pando_child_path("/", cases[i][0]);
		struct pando_grant *g = pando_lock_new(c, path, NULL);
		CHECK_TEXT(path, cases[i][1]);
		CHECK_IS(pando_grant_try(g), PANDO_OK);
		pando_grant_free(g);
		free(path);
	}
	CHECK(pando_child_path(NULL, "a") == NULL && pando_child_path("/a", NULL) == NULL);
}

static void test_try_without_a_server(void)
{
	struct sockaddr_in address = { .sin_family = AF_INET,
		.sin_addr = { htonl(INADDR_LOOPBACK) } };
	socklen_t size = sizeof address;
	int closed = socket(AF_INET, SOCK_STREAM, 0);
	CHECK(bind(closed, (struct sockaddr *)&address, size) == 0 &&
		getsockname(closed, (struct sockaddr *)&address, &size) == 0);
	char hosts[32];
	snprintf(hosts, sizeof hosts, "127.0.0.1:%d", ntohs(address.sin_port));
	struct pando *c;
	CHECK_IS(pando_new(hosts, &c) ?: pando_set_session_timeout(c, 200) ?: pando_start_thread(c), PANDO_OK);
	struct pando_grant *g = pando_lock_new(c, "/outage", NULL);
	CHECK_IS(pando_grant_try(g), PANDO_CONNECTION_LOST);
	pando_grant_free(g);
	pando_close(c);
	close(closed);
}

static void delete_children(struct pando *c, const char *parent)
{
	struct pando_reply *reply;
	CHECK_IS(pando_children(c, parent, NULL, 0, &reply), PANDO_OK);
	for (size_t i = 0; i < reply->names_count; i++) {
		char *path = pando_child_path(parent, reply->names[i]);
		CHECK_IS(pando_delete(c, path, PANDO_ANY_VERSION, 0), PANDO_OK);
		free(path);
	}
	pando_reply_free(reply);
}

/* A restored queue has its entries, and none of its ephemeral nodes. */
static void test_consumer_from_before_a_restore(struct pando *c)
{
	struct pando_queue *q = pando_queue_new(c, "/restored");
	struct pando_item *before = NULL, *after = NULL;
	CHECK_IS(pando_queue_put(q, "x", 1, 0, 0, 0), PANDO_OK);
	CHECK_IS(pando_queue_take(q, PATIENCE, &before), PANDO_OK);
	delete_children(c, "/restored/taken");
	delete_children(c, "/restored/takers");
	CHECK_IS(pando_queue_take(q, PATIENCE, &after), PANDO_OK);
	CHECK_IS(pando_item_done(before, 0), PANDO_NO_NODE);
	CHECK_IS(pando_item_done(after, 0), PANDO_OK);
	pando_queue_free(q);
}

static void count_result(struct pando *c, int result, void *arg)
{
	count_add(arg, result != PANDO_OK, 0, NULL);
}

/* The last `dying` sessions end inside the barrier. */
static void test_barrier(int tracking, int dying, int unfinished)
{
	enum { COUNT = 4 };
	struct pando *c[COUNT];
	struct pando_double_barrier *b[COUNT];
	struct count entered = COUNT_INIT, left = COUNT_INIT;
	for (int i = 0; i < COUNT; i++) {
		c[i] = open_client();
		b[i] = pando_double_barrier_new(c[i], "/tracked", COUNT, NULL);
		if (i < tracking)
			pando_double_barrier_track(b[i]);
		pando_double_barrier_enter_async(b[i], 0, count_result, &entered);
	}
	count_wait(&entered, COUNT);
	for (int i = 0; i < COUNT; i++)
		CHECK_IS(i < COUNT - dying
				 ? pando_double_barrier_leave_async(b[i], 0, count_result, &left)
				 : pando_end(c[i], 0),
			PANDO_OK);
	count_wait(&left, COUNT - dying);
	CHECK(entered.bad + left.bad == 0);
	for (int i = 0; i < COUNT; i++) {
		CHECK(pando_double_barrier_unfinished(b[i]) ==
			(i < COUNT - dying ? unfinished : -1));
		pando_double_barrier_free(b[i]);
		pando_close(c[i]);
	}
}

int main(int argc, char **argv)
{
	if (argc != 2) {
		fprintf(stderr, "usage: recipes_mistakes HOST:PORT\n");
		return 2;
	}
	servers = argv[1];
	struct pando *c = open_client();
	test_consumer_from_before_a_restore(c);
	test_single_calls(c, "/single", -5);
	test_single_calls(c, NULL, 0);
	test_single_calls(NULL, "/single", 0);
	test_null_grant(c);
	test_null_objects(c);
	test_negative_timeouts(c);
	test_any_name_has_a_lock(c);
	test_try_without_a_server();
	for (int dying = 3; dying >= 0; dying--)
		test_barrier(4, dying, dying);
	test_barrier(3, 0, -1);
	pando_close(c);
	return check_sum();
}
