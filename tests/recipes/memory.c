/* Recipes when memory runs out: the n-th allocation that they make fails, for all n. What was accepted is told
 * once, with its result or PANDO_NO_MEMORY; what was not is not told. The recipes are built into this program, with
 * their allocations (see meson.build) made by the functions below; the client has its own, and its own test.
 *
 *	recipes_memory HOST:PORT */
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <pando/barrier.h>
#include <pando/counter.h>
#include <pando/grant.h>
#include <pando/queue.h>
#include <pando/settings.h>

#include "tests/lib/c/client_check.h"

/* Of this thread: so many more until one fails; below 0 none does. */
static _Thread_local int left = -1;

static bool refuse(void) { return left >= 0 && left-- == 0; }

void *recipes_malloc(size_t bytes);
void *recipes_calloc(size_t count, size_t bytes);
void *recipes_realloc(void *old, size_t bytes);
char *recipes_strdup(const char *text);
char *recipes_strndup(const char *text, size_t len);
__attribute__((format(printf, 2, 3))) int recipes_asprintf(char **ret, const char *format, ...);

void *recipes_malloc(size_t bytes) { return refuse() ? NULL : malloc(bytes); }
void *recipes_calloc(size_t count, size_t bytes) { return refuse() ? NULL : calloc(count, bytes); }
void *recipes_realloc(void *old, size_t bytes) { return refuse() ? NULL : realloc(old, bytes); }
char *recipes_strdup(const char *text) { return refuse() ? NULL : strdup(text); }
char *recipes_strndup(const char *text, size_t len) { return refuse() ? NULL : strndup(text, len); }
int recipes_asprintf(char **ret, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	int n = refuse() ? -1 : vasprintf(ret, format, args);
	va_end(args);
	return n;
}

/* --- what is asked for ------------------------------------------------------------------------ */

static void told(struct pando *c, int result, void *arg)
{
	(void)c;
	count_add(arg, result != PANDO_OK, 0, pando_name(result));
}

static void told_number(struct pando *c, int result, int64_t number, void *arg)
{
	(void)number;
	told(c, result, arg);
}

static void told_holders(struct pando *c, int result, struct pando_holders *holders, void *arg)
{
	CHECK((result == PANDO_OK) == (holders != NULL));
	pando_holders_free(holders);
	told(c, result, arg);
}

static void past_told(const struct pando_settings_past *change, void *arg)
{
	(void)arg;
	CHECK(change->who != NULL && change->why != NULL);
}

static void difference_told(const struct pando_settings_difference *difference, void *arg)
{
	(void)arg;
	CHECK(difference->layer != NULL && difference->key != NULL);
}

static int ask_set(struct pando *c, struct count *k)
{
	return pando_barrier_set_async(c, "/memory/of/barrier", 0, told, k);
}
static int ask_wait(struct pando *c, struct count *k)
{
	return pando_barrier_wait_async(c, "/memory/none", 0, told, k);
}
static int ask_lift(struct pando *c, struct count *k)
{
	return pando_barrier_lift_async(c, "/memory/of/barrier", 0, told, k);
}
static int ask_add(struct pando *c, struct count *k)
{
	return pando_counter_add_async(c, "/memory/sum", PANDO_COUNTER_TEXT, 1, 0, told_number, k);
}
static int ask_swap(struct pando *c, struct count *k)
{
	return pando_value_swap_async(c, "/memory/value", "a", 1, "a", 1, 0, told, k);
}
static int ask_resize(struct pando *c, struct count *k)
{
	return pando_semaphore_resize_async(c, "/memory/some", 2, 0, told, k);
}
static int ask_revoke(struct pando *c, struct count *k)
{
	return pando_grant_revoke_async(c, "/memory/lease", 0, told, k);
}
static int ask_holders(struct pando *c, struct count *k)
{
	return pando_grant_holders_async(c, "/memory/some", 0, told_holders, k);
}
static int ask_change(struct pando *c, struct count *k)
{
	const struct pando_settings_edit edits[] = { { "one", "k", "v" }, { "two", "k", "w" } };
	return pando_settings_change_async(
		c, "/memory/set", edits, 2, "ann", "why", 0, told_number, k);
}
static int ask_change_if(struct pando *c, struct count *k)
{
	const struct pando_settings_edit edit = { "one", "k", "v" };
	return pando_settings_change_if_async(
		c, "/memory/set", &edit, (const char *[]){ "v" }, 1, NULL, NULL, 0, told_number, k);
}
static int ask_rollback(struct pando *c, struct count *k)
{
	return pando_settings_rollback_async(c, "/memory/set", 1, NULL, NULL, 0, told_number, k);
}
static int ask_history(struct pando *c, struct count *k)
{
	return pando_settings_history_async(c, "/memory/set", 0, past_told, told, k);
}
static int ask_diff(struct pando *c, struct count *k)
{
	return pando_settings_diff_async(c, "/memory/set", 0, -1, 0, difference_told, told, k);
}
static int ask_prune(struct pando *c, struct count *k)
{
	return pando_settings_prune_async(c, "/memory/set", 1, 0, 0, 0, told_number, k);
}

static int ask_protect(struct pando *c, struct count *k)
{
	return pando_settings_protect_async(c, "/memory/set", 0, told_number, k);
}

static struct pando_queue *queue;

static void told_item(struct pando *c, int result, struct pando_item *item, void *arg)
{
	pando_item_back(item);
	told(c, result, arg);
}
static int ask_item(struct pando *c, struct count *k)
{
	(void)c;
	return pando_queue_take_async(queue, 0, told_item, k);
}

/* Another holds the lock, so PANDO_TIMED_OUT is the answer when all goes well. */
static void told_grant(struct pando_grant *grant, enum pando_grant_event event, void *arg)
{
	int result = pando_grant_result(grant);
	CHECK(event == PANDO_GRANT_FAILED);
	pando_grant_free(grant);
	told(NULL, result == PANDO_TIMED_OUT ? PANDO_OK : result, arg);
}
static int ask_lock(struct pando *c, struct count *k)
{
	struct pando_grant *grant = pando_lock_new(
		c, "/memory/lock", &(struct pando_grant_options){ .fn = told_grant, .arg = k });
	return grant != NULL ? pando_grant_ask_now(grant) : pando_last_error();
}

/* A rollback succeeds though its pruning fails, and so gives the next one more to read: that would never end. */
#define TOLERATED_MAX 30

/* Until no allocation was left to fail. */
static void test_each_allocation(struct pando *c, int (*ask)(struct pando *c, struct count *k))
{
	int refused = 0, tolerated = 0;
	for (bool ran_out = true; ran_out && tolerated < TOLERATED_MAX; refused += ran_out) {
		struct count k = COUNT_INIT;
		left = refused;
		int rc = ask(c, &k);
		int64_t until = pando_now(c) + PATIENCE;
		while (rc == PANDO_OK && k.n == 0 && pando_now(c) < until) {
			struct pollfd p = { .fd = pando_fd(c), .events = POLLIN };
			poll(&p, 1, 10);
			CHECK_IS(pando_process(c), PANDO_OK);
		}
		ran_out = left < 0;
		left = -1;
		CHECK(k.n == (rc == PANDO_OK));
		if (rc != PANDO_OK || k.bad > 0)
			CHECK_TEXT(rc != PANDO_OK ? pando_name(rc) : k.last, "NO_MEMORY");
		tolerated += rc == PANDO_OK && k.bad == 0;
		CHECK(ran_out || (rc == PANDO_OK && k.bad == 0));
	}
	CHECK(refused > 1);
}

int main(int argc, char **argv)
{
	static int (*const each[])(struct pando *, struct count *) = { ask_set, ask_wait, ask_lift,
		ask_add, ask_swap, ask_resize, ask_revoke, ask_holders, ask_change, ask_change_if,
		ask_rollback, ask_history, ask_diff, ask_prune, ask_protect, ask_item, ask_lock };
	if (argc != 2) {
		fprintf(stderr, "usage: recipes_memory HOST:PORT\n");
		return 2;
	}
	servers = argv[1];
	struct pando *b = open_client(), *c;
	CHECK_IS(pando_barrier_set(b, "/memory/value", 0), PANDO_OK);
	CHECK_IS(pando_set(b, "/memory/value", "a", 1, PANDO_ANY_VERSION, 0, NULL), PANDO_OK);
	CHECK_IS(pando_barrier_set(b, "/memory/lease", 0), PANDO_OK);
	struct pando_grant *g = pando_semaphore_new(b, "/memory/some", 1, NULL);
	CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_OK);
	struct pando_grant *lock = pando_lock_new(b, "/memory/lock", NULL);
	CHECK_IS(pando_grant_take(lock, PATIENCE), PANDO_OK);
	CHECK_IS(pando_new(servers, &c), PANDO_OK);
	CHECK_IS(pando_start(c), PANDO_OK);
	queue = pando_queue_new(c, "/memory/queue");
	CHECK_IS(pando_queue_put_async(queue, "a", 1, 0, 0, NULL, NULL), PANDO_OK);
	for (size_t i = 0; i < sizeof each / sizeof *each; i++)
		test_each_allocation(c, each[i]);
	pando_queue_free(queue);
	pando_close(c);
	pando_grant_free(lock);
	pando_grant_free(g);
	pando_close(b);
	return check_sum();
}
