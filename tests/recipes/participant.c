/* One of SIZE participants in a recipe. It prints the name of its result, and how many callbacks it has had.
 *
 *	recipes_participant HOSTS RECIPE PATH SIZE */
#include <pando/barrier.h>
#include <pando/counter.h>
#include <pando/grant.h>
#include <pando/queue.h>
#include <pando/service.h>
#include <pando/settings.h>
#include <pando/shards.h>

#include <stdcountof.h>

#include "tests/lib/c/client_check.h"

enum { OTHER, AWAITED };

static struct count callbacks = COUNT_INIT;
static atomic_int awaited_result;
static int size;

static void on_result(struct pando *c, int result, void *arg)
{
	awaited_result = result;
	count_kind(&callbacks, AWAITED);
}

/* Waits for the next awaited callback, unless the call has been refused, and returns its result. */
static int await(int accepted)
{
	static int calls;
	if (accepted == PANDO_OK)
		count_wait_kind(&callbacks, AWAITED, ++calls);
	return accepted ?: failed ? PANDO_TIMED_OUT : awaited_result;
}

static void on_grant(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	on_result(NULL, event == PANDO_GRANT_TAKEN ? PANDO_OK : pando_grant_result(g), arg);
}

static const struct pando_grant_options counted = { .fn = on_grant };

static int hold(struct pando_grant *g)
{
	int rc = await(pando_grant_ask(g)) ?: pando_grant_release(g, PATIENCE);
	pando_grant_free(g);
	return rc;
}

static int lock(struct pando *c, const char *path)
{
	return hold(pando_lock_new(c, path, &counted));
}

static int leader(struct pando *c, const char *path)
{
	return hold(pando_leader_new(c, path, &counted));
}

static int semaphore(struct pando *c, const char *path)
{
	return hold(pando_semaphore_new(c, path, 2, &counted));
}

static void on_shard(const struct pando_shard *shard, enum pando_grant_event event, void *arg)
{
	if (event == PANDO_GRANT_TAKEN)
		on_result(NULL, PANDO_OK, NULL);
	else if (event == PANDO_GRANT_ASKED)
		pando_shard_release(shard);
}

/* Stands by until it gets the only shard. */
static int shards(struct pando *c, const char *path)
{
	struct pando_shards *s =
		pando_shards_new(c, path, 1, &(struct pando_shards_options){ .fn = on_shard });
	int rc = await(PANDO_OK) ?: pando_shards_leave(s, PATIENCE);
	pando_shards_free(s);
	return rc;
}

static int barrier(struct pando *c, const char *path)
{
	return await(pando_barrier_wait_async(c, path, PATIENCE, on_result, NULL));
}

static int double_barrier(struct pando *c, const char *path)
{
	struct pando_double_barrier *b = pando_double_barrier_new(c, path, (unsigned)size, NULL);
	int rc = await(pando_double_barrier_enter_async(b, PATIENCE, on_result, NULL))
			 ?: await(pando_double_barrier_leave_async(b, PATIENCE, on_result, NULL));
	pando_double_barrier_free(b);
	return rc;
}

static void on_item(struct pando *c, int result, struct pando_item *item, void *ret_item)
{
	*(struct pando_item **)ret_item = item;
	on_result(c, result, NULL);
}

static int queue(struct pando *c, const char *path)
{
	struct pando_queue *q = pando_queue_new(c, path);
	struct pando_item *item = NULL;
	int rc = await(pando_queue_take_async(q, PATIENCE, on_item, &item))
			 ?: pando_item_done(item, PATIENCE);
	pando_queue_free(q);
	return rc;
}

static void on_added(struct pando *c, int result, int64_t sum, void *arg)
{
	on_result(c, result, arg);
}

static int counter(struct pando *c, const char *path)
{
	return await(
		pando_counter_add_async(c, path, PANDO_COUNTER_TEXT, 1, PATIENCE, on_added, NULL));
}

static void on_services(struct pando_services *services, void *arg)
{
	count_kind(&callbacks, pando_services_each(services, NULL, NULL) > 0 ? AWAITED : OTHER);
}

/* Waits for an instance. */
static int service(struct pando *c, const char *path)
{
	struct pando_services *services = pando_services_new(c, path, "web", on_services, NULL);
	int rc = pando_services_wait(services, PATIENCE) ?: await(PANDO_OK);
	pando_services_free(services);
	return rc;
}

static void on_settings(struct pando_settings *s, const char *const *keys, size_t count, void *arg)
{
	count_kind(&callbacks, pando_settings_truth(s, "go", false) ? AWAITED : OTHER);
}

/* Waits for go=true. */
static int settings(struct pando *c, const char *path)
{
	struct pando_settings *s = pando_settings_new(c, path, NULL, on_settings, NULL);
	int rc = pando_settings_wait(s, PATIENCE) ?: await(PANDO_OK);
	pando_settings_free(s);
	return rc;
}

static const struct {
	const char *name;
	int (*run)(struct pando *c, const char *path);
} recipes[] = { { "lock", lock }, { "leader", leader }, { "semaphore", semaphore },
	{ "shards", shards }, { "barrier", barrier }, { "double-barrier", double_barrier },
	{ "queue", queue }, { "counter", counter }, { "service", service },
	{ "settings", settings } };

int main(int argc, char **argv)
{
	servers = argv[1];
	size = (int)strtol(argv[4], NULL, 10);
	struct pando *c = open_client();
	int rc = PANDO_INVALID;
	for (size_t i = 0; i < countof(recipes); i++)
		if (strcmp(recipes[i].name, argv[2]) == 0)
			rc = recipes[i].run(c, argv[3]);
	pando_close(c);
	printf("%s %d\n", pando_name(rc), callbacks.n);
	return 0;
}
