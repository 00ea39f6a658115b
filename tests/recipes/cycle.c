/* Uses one recipe once, from beginning to end, and prints the name of the first result that is not OK.
 *
 *	recipes_cycle HOSTS RECIPE PATH [USER:PASSWORD] */
#include <pando/barrier.h>
#include <pando/counter.h>
#include <pando/grant.h>
#include <pando/queue.h>
#include <pando/service.h>
#include <pando/settings.h>
#include <pando/shards.h>

#include <stdcountof.h>

#include "tests/lib/c/client_check.h"

#define ADDS 300

static int hold(struct pando_grant *g)
{
	int rc = pando_grant_take(g, PATIENCE) ?: pando_grant_release(g, PATIENCE);
	pando_grant_free(g);
	return rc;
}

static int lock(struct pando *c, const char *path) { return hold(pando_lock_new(c, path, NULL)); }

static int leader(struct pando *c, const char *path)
{
	return hold(pando_leader_new(c, path, NULL));
}

static int semaphore(struct pando *c, const char *path)
{
	return pando_semaphore_resize(c, path, 2, PATIENCE)
		       ?: hold(pando_semaphore_new(c, path, 0, NULL));
}

static void on_shard(const struct pando_shard *shard, enum pando_grant_event event, void *arg)
{
	if (event == PANDO_GRANT_ASKED)
		pando_shard_release(shard);
}

static int shards(struct pando *c, const char *path)
{
	struct pando_shards *s =
		pando_shards_new(c, path, 2, &(struct pando_shards_options){ .fn = on_shard });
	int rc = pando_shards_wait(s, PATIENCE) ?: pando_shards_leave(s, PATIENCE);
	pando_shards_free(s);
	return rc;
}

static int barrier(struct pando *c, const char *path)
{
	return pando_barrier_set(c, path, PATIENCE)
		       ?: pando_barrier_lift(c, path, PATIENCE) ?: pando_barrier_wait(c, path, PATIENCE);
}

static int double_barrier(struct pando *c, const char *path)
{
	struct pando_double_barrier *b = pando_double_barrier_new(c, path, 1, NULL);
	int rc = pando_double_barrier_enter(b, PATIENCE) ?: pando_double_barrier_leave(b, PATIENCE);
	pando_double_barrier_free(b);
	return rc;
}

static int queue(struct pando *c, const char *path)
{
	struct pando_queue *q = pando_queue_new(c, path);
	struct pando_item *item = NULL;
	int rc = pando_queue_put(q, "job", 3, PANDO_QUEUE_PRIORITY, 0, PATIENCE)
			 ?: pando_queue_take(q, PATIENCE, &item) ?: pando_item_done(item, PATIENCE);
	pando_queue_free(q);
	return rc;
}

static int counter(struct pando *c, const char *path)
{
	return pando_counter_add(c, path, PANDO_COUNTER_TEXT, 1, PATIENCE, NULL);
}

static void on_added(struct pando *c, int result, int64_t sum, void *count)
{
	count_kind(count, result != PANDO_OK);
	count_kind(count, 2);
}

static int many_adds(struct pando *c, const char *path)
{
	static struct count done = COUNT_INIT;
	int rc = PANDO_OK;
	for (int i = 0; rc == PANDO_OK && i < ADDS; i++)
		rc = pando_counter_add_async(
			c, path, PANDO_COUNTER_TEXT, 1, PATIENCE, on_added, &done);
	if (rc == PANDO_OK)
		count_wait_kind(&done, 2, ADDS);
	return rc ?: done.kinds[0] == ADDS ? PANDO_OK : PANDO_UNKNOWN;
}

static int service(struct pando *c, const char *path)
{
	struct pando_member *m = pando_service_register(
		c, path, &(struct pando_service){ .name = "web", .port = 80 }, NULL, NULL);
	int rc = pando_member_wait(m, PATIENCE);
	pando_member_free(m);
	return rc;
}

static int settings(struct pando *c, const char *path)
{
	const struct pando_settings_edit edit = { "application", "password", "hush" };
	return pando_settings_change(c, path, &edit, 1, NULL, NULL, PATIENCE, NULL);
}

/* The last value is 299. */
static int many_changes(struct pando *c, const char *path)
{
	static struct count done = COUNT_INIT;
	int rc = PANDO_OK;
	for (int i = 0; rc == PANDO_OK && i < ADDS; i++) {
		char value[12];
		snprintf(value, sizeof value, "%d", i);
		rc = pando_settings_change_async(c, path,
			&(struct pando_settings_edit){ "application", "a", value }, 1, NULL, NULL,
			PATIENCE, on_added, &done);
	}
	if (rc == PANDO_OK)
		count_wait_kind(&done, 2, ADDS);
	return rc ?: done.kinds[0] == ADDS ? PANDO_OK : PANDO_UNKNOWN;
}

/* Prints the keys a, b and so on, each as a number, a real and a truth value. */
static int values(struct pando *c, const char *path)
{
	struct pando_settings *s = pando_settings_new(c, path, NULL, NULL, NULL);
	int rc = pando_settings_wait(s, PATIENCE);
	for (char key[] = "a"; rc == PANDO_OK && pando_settings_explain(s, key, NULL, NULL) > 0;
		key[0]++)
		printf("%lld %g %d\n", (long long)pando_settings_number(s, key, -1),
			pando_settings_real(s, key, -1), pando_settings_truth(s, key, false));
	pando_settings_free(s);
	return rc;
}

static const struct {
	const char *name;
	int (*run)(struct pando *c, const char *path);
} recipes[] = { { "lock", lock }, { "leader", leader }, { "semaphore", semaphore },
	{ "shards", shards }, { "barrier", barrier }, { "double-barrier", double_barrier },
	{ "queue", queue }, { "counter", counter }, { "many-adds", many_adds },
	{ "service", service }, { "settings", settings }, { "many-changes", many_changes },
	{ "values", values } };

int main(int argc, char **argv)
{
	servers = argv[1];
	struct pando *c = open_client();
	int rc = argc > 4 ? pando_add_auth(c, "digest", argv[4], strlen(argv[4]), PATIENCE)
			  : PANDO_OK;
	for (size_t i = 0; i < countof(recipes); i++)
		if (strcmp(recipes[i].name, argv[2]) == 0)
			puts(pando_name(rc ?: recipes[i].run(c, argv[3])));
	pando_close(c);
	return 0;
}
