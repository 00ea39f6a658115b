/* The actions on libpando-recipes. No node of the client may stay below `held` once its recipes are freed. */
#include <pando/barrier.h>
#include <pando/cache.h>
#include <pando/counter.h>
#include <pando/mutex.h>
#include <pando/queue.h>
#include <pando/service.h>
#include <pando/settings.h>
#include <pando/shards.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/recipes/careless/careless.h"

#define LOCK some_path("held/lock", 4)
#define SEMAPHORE some_path("held/semaphore", 2)
#define VALUE some_path("value", 2)
#define GATE some_path("gate", 1)
#define BASE some_path("held/services", 1)
#define ROOT some_path("settings", 1)

/* For a stale write, and what leads up to it. */
enum { FENCE_MS = 200 };

static void on_result(struct pando *c, int result, void *ticket) { ticket_done(ticket); }
static void on_number(struct pando *c, int result, int64_t n, void *ticket) { ticket_done(ticket); }
static void on_failure(int result, const char *path, void *arg) { called_directly(); }

/* Both forms of a call that yields a number. */
#define NUMBER(name, ...)                                                                          \
	CALL(name, NO_OBJECT, WAITS, client, __VA_ARGS__, some_ms(), &(int64_t){ 0 })              \
	ASYNC(name##_async, NO_OBJECT, client, __VA_ARGS__, 10 * some_ms(), on_number)

/* --- grants */

static void inspect(struct pando_grant *g)
{
	pando_grant_held(g);
	pando_grant_fence(g);
	pando_grant_result(g);
	pando_grant_node(g);
	pando_grant_slot(g);
}

static void on_grant(struct pando_grant *g, enum pando_grant_event event, void *o)
{
	take_mutex_briefly();
	inspect(g);
	called_back(o);
}

static void on_mixed(const char *name, void *arg)
{
	take_mutex_briefly();
	REQUIRE(strlen(name) > 1);
}

static const struct pando_acl open_acl[] = { { PANDO_ALL, "world", "anyone" }, { 0 } };
#define OPTIONS                                                                                    \
	(&(struct pando_grant_options){ .fn = draw(4) ? on_grant : NULL,                           \
		.arg = o,                                                                          \
		.id = draw(2) ? "id" : NULL,                                                       \
		.acl = draw(2) ? open_acl : NULL,                                                  \
		.reentrant = draw(3) == 0,                                                         \
		.again = draw(2) })

static const char *kept(struct object *o, const char *path)
{
	snprintf(o->path, sizeof o->path, "%s", path);
	return path;
}

NEW(pando_lock_new, GRANT, client, kept(o, LOCK), OPTIONS)
NEW(pando_leader_new, GRANT, client, kept(o, LOCK), OPTIONS)
NEW(pando_read_lock_new, GRANT, client, kept(o, LOCK), OPTIONS)
NEW(pando_write_lock_new, GRANT, client, LOCK, OPTIONS)
NEW(pando_semaphore_new, GRANT, client, kept(o, SEMAPHORE), (int)draw(3), OPTIONS)
NEW(pando_slot_new, GRANT, client, kept(o, SEMAPHORE), (int)draw(3), OPTIONS)

/* It waits only because the parts are freed after a failure. */
ACTION(pando_all_new, GRANT, CREATES | WAITS)
{
	struct pando_grant *parts[] = { pando_lock_new(client, LOCK, NULL),
		pando_semaphore_new(client, SEMAPHORE, 2, NULL) };
	pando_grant_ask(draw(4) == 0 ? parts[draw(2)] : NULL);
	o->handle = pando_all_new(parts, 2, OPTIONS);
	for (int i = 0; i < 2 && o->handle == NULL; i++)
		pando_grant_free(parts[i]);
}

ACTION(inspect_grant, GRANT, ANYWHERE) { inspect(o->handle); }
ACTION(pando_child_path, NO_OBJECT, ANYWHERE) { free(pando_child_path(LOCK, "a/b")); }
CALL(pando_grant_ask, GRANT, OFTEN, o->handle)
CALL(pando_grant_ask_now, GRANT, ANYWHERE, o->handle)
CALL(pando_grant_drop, GRANT, OFTEN, o->handle)
CALL(pando_grant_take, GRANT, WAITS | OFTEN, o->handle, some_ms())
CALL(pando_grant_try, GRANT, WAITS, o->handle)
CALL(pando_write_lock_to_read, GRANT, OFTEN, o->handle)
CALL(pando_grant_use_kazoo_names, GRANT, ANYWHERE, o->handle)
CALL(pando_grant_use_curator_names, GRANT, ANYWHERE, o->handle)
CALL(pando_grant_on_mixed, GRANT, WAITS | OFTEN, o->handle, on_mixed, NULL)
BOTH(pando_grant_release, GRANT, on_result, o->handle)
BOTH(pando_fenced_set, GRANT, on_result, o->handle, VALUE, "1", 1)
BOTH(pando_fenced_set_token, GRANT, on_result, o->handle, pando_grant_fence(o->handle), VALUE, "1",
	1)
BOTH(pando_fence_is_current, GRANT, on_result, client, o->path, pando_grant_fence(o->handle))
BOTH(pando_semaphore_resize, NO_OBJECT, on_result, client, SEMAPHORE, (int)draw(4))
FREE(pando_grant_free, GRANT)

static void on_holders(struct pando *c, int result, struct pando_holders *all, void *ticket)
{
	if (all != NULL && all->count > 0) {
		void *next = ticket_new();
		pando_holder_slot(all->holders);
		ticket_sent(next, pando_grant_revoke_async(
					  c, all->holders->node, some_ms(), on_result, next));
	}
	pando_holders_free(all);
	ticket_done(ticket);
}

ASYNC(pando_grant_holders_async, GRANT, client, o->path, some_ms(), on_holders)

ACTION(pando_grant_revoke, GRANT, WAITS)
{
	struct pando_holders *all = NULL;
	if (pando_grant_holders(client, o->path, some_ms(), &all) == PANDO_OK && all->count > 0)
		pando_grant_revoke(client, all->holders->node, some_ms());
	pando_holders_free(all);
}

struct belief {
	atomic_bool is_notified, holds;
};

static void on_belief(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	struct belief *belief = arg;
	belief->is_notified = true;
	poll(NULL, 0, 3);
	take_mutex_briefly();
	REQUIRE(event != PANDO_GRANT_TAKEN || pando_grant_node(g) != NULL);
	belief->holds = event == PANDO_GRANT_TAKEN;
}

static void drop(struct object *o) { pando_grant_drop(o->handle); }

ACTION(drop_at_a_deadline, NO_OBJECT, WAITS)
{
	if (pando_may_wait(client) != PANDO_OK)
		return;
	struct belief belief = { 0 };
	unsigned before = overtakings;
	struct object own = { .handle = pando_lock_new(client, some_path("held/own", 8),
				      &(struct pando_grant_options){
					      .fn = on_belief, .arg = &belief }) };
	pando_grant_ask(own.handle);
	for (int ms = 0; ms < 20 && !belief.is_notified; ms++)
		poll(NULL, 0, 1);
	perhaps_locked(drop, &own);
	belief.holds = false;
	pando_grant_free(own.handle);
	REQUIRE(!belief.holds || overtakings != before || may_be_unlogged);
}

/* --- fencing */

/* True if the rival has deleted the node of that tenure. The grant then gets time to begin another. */
static bool depose(const struct object *o, int64_t token)
{
	struct pando_holders *all = NULL;
	bool deposed = false;
	if (pando_grant_holders(rival, o->path, 0, &all) == PANDO_OK)
		for (size_t i = 0; i < all->count; i++)
			deposed |= all->holders[i].fence == token &&
				   pando_delete(rival, all->holders[i].node, PANDO_ANY_VERSION,
					   0) == PANDO_OK;
	pando_holders_free(all);
	for (int i = 0; deposed && i < 6; i++)
		pando_sync(client, "/", FENCE_MS);
	stale_writes += deposed;
	return deposed;
}

static int run_and_free(struct pando_multi *m)
{
	int result = pando_multi_run(client, m, FENCE_MS, NULL);
	pando_multi_free(m);
	return result;
}

static bool work(struct pando_grant *g, void *o)
{
	if (depose(o, pando_grant_fence(g))) {
		struct pando_multi *m = pando_multi_new(client);
		pando_multi_check_grant(m, g);
		REQUIRE(run_and_free(m) != PANDO_OK);
		REQUIRE(pando_fenced_set(g, VALUE, "1", 1, FENCE_MS) != PANDO_OK);
	}
	step();
	return draw(3) == 0;
}

CALL(pando_grant_run, GRANT, WAITS | OFTEN, o->handle, work, o)

ACTION(write_with_an_old_token, GRANT, WAITS | OFTEN)
{
	pando_grant_take(o->handle, some_ms());
	int64_t token = pando_grant_fence(o->handle);
	if (pando_may_wait(client) != PANDO_OK || !pando_grant_held(o->handle) || !depose(o, token))
		return;
	pando_grant_take(o->handle, FENCE_MS);
	struct pando_multi *m = pando_multi_new(client);
	pando_multi_check_token(m, o->handle, token);
	REQUIRE(run_and_free(m) != PANDO_OK);
	REQUIRE(pando_fenced_set_token(o->handle, token, VALUE, "1", 1, FENCE_MS) != PANDO_OK);
}

/* --- mutexes and observers */

ACTION(pando_mutex_new, MUTEX, CREATES)
{
	o->handle = pando_mutex_new(client, some_path("held/lock", 6), OPTIONS);
	if (draw(4) == 0)
		pando_mutex_use_kazoo_names(o->handle);
	else if (draw(4) == 0)
		pando_mutex_use_curator_names(o->handle);
}

static void unlock(struct object *o)
{
	pando_mutex_held(o->handle);
	inspect(pando_mutex_grant(o->handle));
	REQUIRE(pando_mutex_unlock(o->handle) != PANDO_WRONG_TIME);
}

ACTION(pando_mutex_lock, MUTEX, WAITS | OFTEN)
{
	if ((draw(4) ? pando_mutex_lock(o->handle, some_ms()) : pando_mutex_try(o->handle)) !=
		PANDO_OK)
		return;
	step();
	perhaps_locked(unlock, o);
}

FREE(pando_mutex_free, MUTEX)

static void on_leader(
	struct pando_observer *observer, int result, const pando_holder *leader, void *o)
{
	called_back(o);
}

NEW(pando_observer_new, OBSERVER, client, LOCK, on_leader, o)
FREE(pando_observer_free, OBSERVER)

/* --- barriers and counters */

BOTH(pando_barrier_set, NO_OBJECT, on_result, client, GATE)
BOTH(pando_barrier_lift, NO_OBJECT, on_result, client, GATE)
BOTH(pando_barrier_wait, NO_OBJECT, on_result, client, GATE)
NEW(pando_double_barrier_new, BARRIER, client, some_path("held/round", 1), draw(3), NULL)
BOTH(pando_double_barrier_enter, BARRIER, on_result, o->handle)
BOTH(pando_double_barrier_leave, BARRIER, on_result, o->handle)
CALL(pando_double_barrier_track, BARRIER, ANYWHERE, o->handle)
CALL(pando_double_barrier_unfinished, BARRIER, ANYWHERE, o->handle)
FREE(pando_double_barrier_free, BARRIER)
NUMBER(pando_counter_add, VALUE, draw(3), 1)
BOTH(pando_value_swap, NO_OBJECT, on_result, client, VALUE, draw(2) ? "1" : NULL, 1, "2", 1)

/* --- queues */

static void finish_item_at_once(struct object *o)
{
	unsigned how = draw(3);
	if (how == 0) {
		pando_item_back(o->handle);
	} else if (how == 1) {
		void *ticket = ticket_new();
		ticket_sent(ticket, pando_item_done_async(o->handle, on_reply, ticket));
	} else {
		struct pando_multi *m = pando_multi_new(client);
		pando_item_done_in(m, o->handle);
		pando_multi_run_async(client, m, 0, NULL, NULL);
		pando_multi_free(m);
		pando_item_free(o->handle);
	}
}

static void finish_item(struct pando_item *item)
{
	if (draw(4) == 0)
		pando_item_done(item, some_ms());
	else
		perhaps_locked(finish_item_at_once, &(struct object){ .handle = item });
}

static void on_item(struct pando *c, int result, struct pando_item *item, void *ticket)
{
	ticket_done(ticket);
	finish_item(item);
}

ACTION(pando_queue_take, QUEUE, WAITS | OFTEN)
{
	struct pando_item *item = NULL;
	pando_queue_take(o->handle, some_ms(), &item);
	step();
	finish_item(item);
}

NEW(pando_queue_new, QUEUE, client, some_path("queue", 1))
CALL(pando_queue_put, QUEUE, WAITS | OFTEN, o->handle, "1", 1, (int)draw(3), draw(2), some_ms())
ASYNC(pando_queue_put_async, QUEUE, o->handle, "1", 1, (int)draw(3), draw(2), on_reply)
ASYNC(pando_queue_take_async, QUEUE, o->handle, draw(2) ? some_ms() : 0, on_item)
FREE(pando_queue_free, QUEUE)

/* --- shards */

static void on_shard(const struct pando_shard *shard, enum pando_grant_event event, void *o)
{
	take_mutex_briefly();
	(void)pando_shard_held(shard);
	if (draw(8) < (event == PANDO_GRANT_ASKED ? 6 : 1)) {
		pando_shard_release(shard);
		REQUIRE(!pando_shard_held(shard));
	}
	called_back(o);
}

NEW(pando_shards_new, SHARDS, client, some_path("held/shards", 1), draw(8) ? 3 : (int)draw(3),
	&(struct pando_shards_options){ on_shard, o, .acl = draw(2) ? open_acl : NULL })
CALL(pando_shards_wait, SHARDS, WAITS, o->handle, some_ms())
CALL(pando_shards_workers, SHARDS, WAITS, o->handle)
CALL(pando_shards_on_failure, SHARDS, WAITS, o->handle, on_failure, NULL)
BOTH(pando_shards_leave, SHARDS, on_result, o->handle)
FREE(pando_shards_free, SHARDS)

/* --- members, caches and services */

static void on_member(struct pando_member *m, enum pando_member_event event, int result, void *o)
{
	called_back(o);
}
static void visit_node(const struct pando_cache_node *node, void *arg) { visited(); }
static void visit_service(const struct pando_service *service, void *arg) { visited(); }

static void on_cache(struct pando_cache *cache, const struct pando_cache_event *event, void *o)
{
	pando_cache_each(cache, NULL, NULL);
	called_back(o);
}

static void on_services(struct pando_services *services, void *o)
{
	pando_services_each(services, NULL, NULL);
	called_back(o);
}

NEW(pando_member_new, MEMBER, client, some_path("held/member", 2), "1", 1, on_member, o)
NEW(pando_service_register, MEMBER, client, BASE, &(struct pando_service){ .name = "a" }, on_member,
	o)
CALL(pando_member_set, MEMBER, ANYWHERE, o->handle, "2", 1)
CALL(pando_member_wait, MEMBER, WAITS, o->handle, some_ms())
FREE(pando_member_free, MEMBER)
NEW(pando_cache_new, CACHE, client, LOCK, draw(4) ? on_cache : NULL, o)
CALL(pando_cache_wait, CACHE, WAITS, o->handle, some_ms())
CALL(pando_cache_on_failure, CACHE, WAITS, o->handle, on_failure, NULL)
CALL(pando_cache_get, CACHE, VISITS, o->handle, LOCK, visit_node, NULL)
CALL(pando_cache_children, CACHE, VISITS, o->handle, LOCK, visit_node, NULL)
CALL(pando_cache_each, CACHE, VISITS | OFTEN, o->handle, visit_node, NULL)
FREE(pando_cache_free, CACHE)
NEW(pando_services_new, SERVICES, client, BASE, "a", on_services, o)
CALL(pando_services_wait, SERVICES, WAITS, o->handle, some_ms())
CALL(pando_services_on_failure, SERVICES, WAITS, o->handle, on_failure, NULL)
CALL(pando_services_each, SERVICES, VISITS, o->handle, visit_service, NULL)
CALL(pando_services_pick, SERVICES, VISITS, o->handle, visit_service, NULL)
FREE(pando_services_free, SERVICES)

/* --- settings */

#define EDIT (&(struct pando_settings_edit){ "a", "key", draw(2) ? "1" : "2" })
#define SCOPE (&(struct pando_settings_scope){ .application = "a" })

static void visit_setting(const struct pando_setting *setting, void *arg) { visited(); }
static void on_past(const struct pando_settings_past *change, void *arg) { called_back(NULL); }
static void on_difference(const struct pando_settings_difference *difference, void *arg)
{
	called_back(NULL);
}

static int choose_layers(const char *const *layers, bool *chosen, size_t count, void *arg)
{
	for (size_t i = 0; i < count; i++)
		chosen[i] = draw(2);
	return draw(4) ? PANDO_OK : PANDO_BAD_VERSION;
}

static void on_settings(struct pando_settings *s, const char *const *keys, size_t count, void *o)
{
	free(pando_settings_text(s, keys[0]));
	called_back(o);
}

NEW(pando_settings_new, SETTINGS, client, ROOT, SCOPE, on_settings, o)
NEW(pando_settings_new_with_keyring, SETTINGS, client, ROOT, SCOPE, draw(2) ? "/dev/null" : NULL,
	on_settings, o)
CALL(pando_settings_wait, SETTINGS, WAITS, o->handle, some_ms())
CALL(pando_settings_on_failure, SETTINGS, WAITS, o->handle, on_failure, NULL)
CALL(pando_settings_number, SETTINGS, VISITS, o->handle, "key", 0)
CALL(pando_settings_real, SETTINGS, VISITS, o->handle, "key", 0)
CALL(pando_settings_truth, SETTINGS, VISITS, o->handle, "key", false)
CALL(pando_settings_explain, SETTINGS, VISITS, o->handle, NULL, visit_setting, NULL)
FREE(pando_settings_free, SETTINGS)
NUMBER(pando_settings_change, ROOT, EDIT, 1, "who", "why")
NUMBER(pando_settings_change_if, ROOT, EDIT, (const char *[]){ "1" }, 1, NULL, NULL)
NUMBER(pando_settings_rollback, ROOT, draw(3), NULL, NULL)
NUMBER(pando_settings_rollback_some, ROOT, draw(3), choose_layers, NULL, NULL, NULL)
NUMBER(pando_settings_prune, ROOT, draw(4), 0, draw(4))
NUMBER(pando_settings_protect, ROOT)
CALL(pando_settings_history, NO_OBJECT, WAITS, client, ROOT, some_ms(), on_past, NULL)
ASYNC(pando_settings_history_async, NO_OBJECT, client, ROOT, 0, on_past, on_result)
CALL(pando_settings_diff, NO_OBJECT, WAITS, client, ROOT, 0, -1, some_ms(), on_difference, NULL)
ASYNC(pando_settings_diff_async, NO_OBJECT, client, ROOT, 0, -1, 0, on_difference, on_result)
