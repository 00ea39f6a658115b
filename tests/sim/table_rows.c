/* The rows of table.c. The mutex has none: it needs threads, and is a lock for each of them. */
#include <pando/barrier.h>
#include <pando/cache.h>
#include <pando/counter.h>
#include <pando/grant.h>
#include <pando/queue.h>
#include <pando/service.h>
#include <pando/settings.h>
#include <stdlib.h>

#include "tests/sim/table.h"

#define BLOCKER "/A-lock-0000000000" /* before any contender of the subject's */
#define SLOTS 2

/* What the subject has been told. */
static struct told {
	bool arranged;
	const char *blocker; /* the node that the grant waits for */
	bool holds, there, has_set, inside;
	int failures; /* that are not over */
	int64_t number;
	struct pando_double_barrier *partner;
	bool partner_busy, partner_inside;
	struct pando_grant *rivals[SLOTS];
	int64_t slot_fences[SLOTS];
} told;

void table_rows_reset(void)
{
	pando_double_barrier_free(told.partner);
	for (size_t i = 0; i < SLOTS; i++)
		pando_grant_free(told.rivals[i]);
	told = (struct told){ 0 };
}

static const char *stage_text(void) { return table.stage == 0 ? "old" : "new"; }
static size_t own_nodes(void)
{
	return admin_count_owned(ROOT, pando_session_id(world_client(SUBJECT)));
}

static bool is_first_time(void)
{
	bool first = !told.arranged;
	told.arranged = true;
	return first;
}

/* No callback may follow the free. */
static void object_callback(void)
{
	EXPECT(table.object != NULL);
	table_callback();
}

static void on_failure(int result, const char *path, void *arg)
{
	told.failures += result != PANDO_OK ? 1 : -1;
	object_callback();
}

static void on_number(struct pando *c, int result, int64_t number, void *arg)
{
	told.number = number;
	table_result(c, result, arg);
}

static void on_reply(struct pando *c, const struct pando_reply *reply, void *arg)
{
	table_result(c, reply->result, arg);
}

/* --- grants ----------------------------------------------------------------------------------- */

static void arrange_blocker(const char *path)
{
	told.blocker = path;
	if (is_first_time())
		admin_put(path, "blocker");
	if (table.stage == 1)
		admin_delete(path);
}

static void arrange_lock(void) { arrange_blocker(PATH BLOCKER); }
static void arrange_locks(void) { arrange_blocker(PATH "/b" BLOCKER); }

static void arrange_semaphore(void)
{
	arrange_blocker(PATH "/leases/A-lease-0000000000");
	const struct pando_node one = { .data = "\0\0\0\1", .data_len = 4 };
	ADMIN_CALL(create_with_parents, PATH "/count", &one, NULL);
}

static void on_grant(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	if (event == PANDO_GRANT_TAKEN || event == PANDO_GRANT_LOST) {
		EXPECT(told.holds == (event == PANDO_GRANT_LOST));
		EXPECT(told.blocker == NULL || table.stage == 1 || table.damaged);
		told.holds = !told.holds;
	}
	if (event == PANDO_GRANT_TAKEN)
		(void)pando_write_lock_to_read(g); /* if it is one */
	object_callback();
}

static void on_mixed(const char *name, void *arg) { object_callback(); }

static const struct pando_grant_options options = { .fn = on_grant, .again = true };

static void *ask(struct pando_grant *g)
{
	(void)pando_grant_on_mixed(g, on_mixed, NULL); /* if its kind has that */
	EXPECT(pando_grant_ask(g) == PANDO_OK);
	return g;
}

static void *open_lock(struct pando *c) { return ask(pando_lock_new(c, PATH, &options)); }
static void *open_leader(struct pando *c) { return ask(pando_leader_new(c, PATH, &options)); }
static void *open_reader(struct pando *c) { return ask(pando_read_lock_new(c, PATH, &options)); }
static void *open_writer(struct pando *c) { return ask(pando_write_lock_new(c, PATH, &options)); }
static void *open_semaphore(struct pando *c)
{
	return ask(pando_semaphore_new(c, PATH, 0, &options));
}
static void close_grant(void *g) { pando_grant_free(g); }

static void *open_locks(struct pando *c)
{
	struct pando_grant *parts[] = { pando_lock_new(c, PATH "/a", NULL),
		pando_lock_new(c, PATH "/b", NULL) };
	return ask(pando_all_new(parts, 2, &options));
}

static bool holds_unless_blocked(void)
{
	return told.holds == !admin_exists(told.blocker) &&
	       told.holds == pando_grant_held(table.object);
}

static bool lock_is_right(void) { return holds_unless_blocked() && own_nodes() == 1; }
static bool locks_are_right(void) { return holds_unless_blocked() && own_nodes() == 2; }
static bool semaphore_is_right(void)
{
	return holds_unless_blocked() && own_nodes() == (told.holds ? 1 : 2);
}

/* --- slots: three contenders for two ---------------------------------------------------------- */

static void on_rival(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	if (event != PANDO_GRANT_TAKEN)
		return;
	int slot = pando_grant_slot(g);
	EXPECT(slot >= 0 && slot < SLOTS);
	/* Whoever has had its node deleted may not know yet. held_slots looks again later. */
	if (table.damaged)
		return;
	EXPECT(pando_grant_fence(g) > told.slot_fences[slot]);
	told.slot_fences[slot] = pando_grant_fence(g);
	for (size_t i = 0; i < SLOTS; i++)
		EXPECT(told.rivals[i] == g || pando_grant_slot(told.rivals[i]) != slot);
}

static void on_slot(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	on_rival(g, event, arg);
	object_callback();
}

static void *ask_for_slot(struct pando *c, pando_grant_fn *fn)
{
	return ask(pando_slot_new(
		c, PATH, SLOTS, &(struct pando_grant_options){ .fn = fn, .again = true }));
}

static void *open_slot(struct pando *c) { return ask_for_slot(c, on_slot); }

/* In stage 1 a rival goes to the end of the queue, so it waits for whatever the subject loses. */
static void arrange_rivals(void)
{
	for (size_t i = 0; i < SLOTS; i++)
		told.rivals[i] = told.rivals[i] ?: ask_for_slot(world_client(PARTNER), on_rival);
	if (table.stage == 0) {
		world_settle();
		return;
	}
	pando_grant_drop(told.rivals[1]);
	ask(told.rivals[1]);
}

/* A bit for each slot whose holder would pass a fence. No slot may have two. */
static unsigned held_slots(void)
{
	struct pando_grant *all[] = { table.object, told.rivals[0], told.rivals[1] };
	unsigned held = 0;
	for (size_t i = 0; i <= SLOTS; i++) {
		if (!pando_grant_held(all[i]) || !admin_exists(pando_grant_node(all[i])))
			continue;
		unsigned bit = 1U << pando_grant_slot(all[i]);
		EXPECT((held & bit) == 0);
		held |= bit;
	}
	return held;
}

static void tick_slots(void) { held_slots(); }
static bool slots_are_right(void) { return held_slots() == (1U << SLOTS) - 1 && own_nodes() == 1; }

/* --- calls on grants -------------------------------------------------------------------------- */

static void on_released(struct pando *c, int result, void *arg)
{
	EXPECT(result != PANDO_OK || own_nodes() == 0);
	table_result(c, result, arg);
}

static int call_release(struct pando *c)
{
	if (table.stage == 0)
		return PANDO_WRONG_TIME;
	told.holds = false;
	return pando_grant_release_async(table.object, table.timeout_ms, on_released, NULL);
}

static int call_fenced_set(struct pando *c)
{
	return pando_fenced_set_token_async(table.object, pando_grant_fence(table.object),
		PATH "/value", stage_text(), 3, table.timeout_ms, table_result, NULL);
}

static bool value_is_right(void) { return table.damaged || admin_has(PATH "/value", stage_text()); }

static void arrange_leader(void)
{
	if (table.stage == 0)
		admin_put(PATH BLOCKER, "old");
	else
		admin_delete(PATH BLOCKER);
	admin_put(PATH "/A-latch-0000000001", "new");
}

static int64_t leader_fence(void)
{
	return ADMIN_CALL(
		exists, table.stage == 0 ? PATH BLOCKER : PATH "/A-latch-0000000001", NULL)
		->stat->czxid;
}

static void on_leader(struct pando_observer *o, int result, const pando_holder *leader, void *arg)
{
	told.number = leader != NULL ? leader->fence : 0;
	object_callback();
}

static void *open_observer(struct pando *c) { return pando_observer_new(c, PATH, on_leader, NULL); }
static void close_observer(void *o) { pando_observer_free(o); }
static bool leader_is_right(void) { return told.number == leader_fence(); }

static void on_holders(struct pando *c, int result, struct pando_holders *all, void *arg)
{
	EXPECT(all == NULL || table.damaged ||
		(all->held == 1 && strcmp(all->holders[0].id, stage_text()) == 0));
	pando_holders_free(all);
	table_result(c, result, arg);
}

static int call_holders(struct pando *c)
{
	return pando_grant_holders_async(c, PATH, table.timeout_ms, on_holders, NULL);
}

/* --- barriers and counters -------------------------------------------------------------------- */

static void arrange_barrier(void) { arrange_blocker(PATH); }
static bool barrier_is_right(void)
{
	return table.damaged || admin_exists(PATH) == (table.stage == 0);
}

static int call_wait(struct pando *c)
{
	return pando_barrier_wait_async(c, PATH, table.timeout_ms, table_result, NULL);
}

static int call_set_or_lift(struct pando *c)
{
	return (table.stage == 0 ? pando_barrier_set_async : pando_barrier_lift_async)(
		c, PATH, table.timeout_ms, table_result, NULL);
}

static void arrange_stale_round(void)
{
	if (is_first_time())
		admin_put(PATH "/ready", "round\nstands-dead\n");
}

static void *open_party(struct pando *c) { return pando_double_barrier_new(c, PATH, 2, NULL); }
static void close_party(void *b) { pando_double_barrier_free(b); }

/* Only leaving completes the round. */
static void on_step(struct pando *c, int result, void *arg)
{
	told.inside = !told.inside && result == PANDO_OK;
	table_result(c, told.inside ? PANDO_WRONG_TIME : result, arg);
}

static int call_step(struct pando *c)
{
	return (told.inside ? pando_double_barrier_leave_async : pando_double_barrier_enter_async)(
		table.object, table.timeout_ms, on_step, NULL);
}

static void on_partner_step(struct pando *c, int result, void *arg)
{
	told.partner_busy = false;
	told.partner_inside = !told.partner_inside && result == PANDO_OK;
}

static void tick_partner(void)
{
	if (table.stage == 0 || told.partner_busy)
		return;
	if (told.partner == NULL)
		told.partner = open_party(world_client(PARTNER));
	told.partner_busy = true;
	EXPECT((told.partner_inside ? pando_double_barrier_leave_async
				    : pando_double_barrier_enter_async)(
		       told.partner, 0, on_partner_step, NULL) == PANDO_OK);
}

static int call_add(struct pando *c)
{
	return pando_counter_add_async(
		c, PATH, PANDO_COUNTER_TEXT, 1, table.timeout_ms, on_number, NULL);
}

static bool sum_is_right(void)
{
	return table.damaged || strtoll(ADMIN_CALL(get, PATH, NULL)->data, NULL, 10) == told.number;
}

/* --- queues ----------------------------------------------------------------------------------- */

static void *open_queue(struct pando *c) { return pando_queue_new(c, PATH); }
static void close_queue(void *q) { pando_queue_free(q); }

/* It has no timeout. */
static int call_put(struct pando *c)
{
	table.timeout_ms = 0;
	return pando_queue_put_async(table.object, "item", 4, 1, 0, on_reply, NULL);
}

static bool items_are_there(void)
{
	return table.damaged ||
	       ADMIN_CALL(exists, PATH "/entries", NULL)->stat->num_children > table.stage;
}

static void arrange_item(void)
{
	if (table.stage == 1)
		admin_put(PATH "/later/0000000000000001-100-0000000000", "item");
}

/* A failure to finish it gives it back, which must leave no node behind either. */
static void on_item(struct pando *c, int result, struct pando_item *item, void *arg)
{
	EXPECT((item != NULL) == (result == PANDO_OK));
	EXPECT(item == NULL || table.damaged || strcmp(item->data, "item") == 0);
	table_result(c, result, arg);
	if (item != NULL)
		(void)pando_item_done_async(item, NULL, NULL);
}

static int call_take(struct pando *c)
{
	return pando_queue_take_async(table.object, table.timeout_ms, on_item, NULL);
}

/* --- members, caches and services ------------------------------------------------------------- */

static void on_member(struct pando_member *m, enum pando_member_event event, int result, void *arg)
{
	EXPECT(event == PANDO_MEMBER_FAILED || told.there == (event == PANDO_MEMBER_GONE));
	told.there = event == PANDO_MEMBER_THERE;
	object_callback();
}

static void *open_member(struct pando *c)
{
	return pando_member_new(c, PATH "/value", "old", 3, on_member, NULL);
}
static void close_member(void *m) { pando_member_free(m); }
static bool is_there(void) { return told.there && own_nodes() == 1; }
static bool member_is_right(void) { return is_there() && value_is_right(); }

static void tick_member(void)
{
	if (table.stage == 1 && !told.has_set)
		EXPECT(pando_member_set(table.object, "new", 3) == PANDO_OK);
	told.has_set = table.stage == 1;
}

static void *open_instance(struct pando *c)
{
	return pando_service_register(
		c, PATH, &(struct pando_service){ .name = "web" }, on_member, NULL);
}

static void arrange_instances(void)
{
	admin_put(PATH "/web/a", table.stage == 0 ? "{\"name\":\"web\",\"id\":\"a\",\"port\":1}"
						  : "{\"name\":\"web\",\"id\":\"a\",\"port\":2}");
	admin_put(table.stage == 0 ? PATH "/web/b" : PATH "/web/c",
		"{\"name\":\"web\",\"id\":\"\\u0062\",\"port\":10}");
	admin_delete(table.stage == 0 ? PATH "/web/c" : PATH "/web/b");
}

static void on_cache(struct pando_cache *cache, const struct pando_cache_event *event, void *arg)
{
	told.number += (event->type == PANDO_CACHE_ADDED) - (event->type == PANDO_CACHE_REMOVED);
	if (event->node == NULL)
		told.there = event->type == PANDO_CACHE_READY;
	object_callback();
}

static void *open_cache(struct pando *c)
{
	struct pando_cache *cache = pando_cache_new(c, PATH, on_cache, NULL);
	EXPECT(pando_cache_on_failure(cache, on_failure, NULL) == PANDO_OK);
	return cache;
}

static void close_cache(void *cache) { pando_cache_free(cache); }

static void count_if_current(const struct pando_cache_node *node, void *arg)
{
	const struct pando_stat *now = ADMIN_CALL(exists, node->path, NULL)->stat;
	*(size_t *)arg += now != NULL && now->mzxid == node->stat->mzxid;
}

static bool cache_is_right(void)
{
	size_t current = 0;
	return pando_cache_each(table.object, count_if_current, &current) == 4 && current == 4 &&
	       told.number == 4 && told.there && told.failures == 0;
}

static void add_port(const struct pando_service *instance, void *arg)
{
	told.number += instance->port;
}

static void on_services(struct pando_services *services, void *arg)
{
	told.number = 0;
	pando_services_each(services, add_port, NULL);
	object_callback();
}

static void *open_services(struct pando *c)
{
	struct pando_services *services = pando_services_new(c, PATH, "web", on_services, NULL);
	EXPECT(pando_services_on_failure(services, on_failure, NULL) == PANDO_OK);
	return services;
}

static void close_services(void *services) { pando_services_free(services); }
static bool number_is_right(void) { return told.number == 11 + table.stage && told.failures == 0; }

/* --- settings --------------------------------------------------------------------------------- */

static void arrange_layers(void)
{
	admin_put(PATH "/layers/application", "port=1${digit}\n");
	admin_put(PATH "/layers/web", table.stage == 0 ? "digit=1\n" : "digit=2\n");
}

static void on_settings(struct pando_settings *s, const char *const *keys, size_t count, void *arg)
{
	told.number = pando_settings_number(s, "port", 0);
	object_callback();
}

static void *open_settings(struct pando *c)
{
	struct pando_settings *s = pando_settings_new_with_keyring(c, PATH,
		&(struct pando_settings_scope){ .application = "web" }, NULL, on_settings, NULL);
	EXPECT(pando_settings_on_failure(s, on_failure, NULL) == PANDO_OK);
	return s;
}

static void close_settings(void *s) { pando_settings_free(s); }

static void arrange_history(void)
{
	if (admin_exists(PATH "/history"))
		return;
	admin_put(PATH "/history/change-0000000000", "# who: a\n# why: b\n[web]\nkey=old\n");
	admin_put(PATH "/history/change-0000000001", "# who: a\n# why: b\n[web]\nkey=new\n");
	admin_put(PATH "/layers/web", "key=new\n");
}

static bool layer_is_right(void)
{
	return table.damaged ||
	       admin_has(PATH "/layers/web", table.stage == 0 ? "key=old\n" : "key=new\n");
}

static int call_change(struct pando *c)
{
	const struct pando_settings_edit edit = { "web", "key", stage_text() };
	return pando_settings_change_async(
		c, PATH, &edit, 1, NULL, NULL, table.timeout_ms, on_number, NULL);
}

static int call_rollback(struct pando *c)
{
	return pando_settings_rollback_async(
		c, PATH, 1 + table.stage, NULL, NULL, table.timeout_ms, on_number, NULL);
}

static void on_change(const struct pando_settings_past *change, void *arg) { table_callback(); }
static void on_difference(const struct pando_settings_difference *d, void *arg)
{
	table_callback();
}

static int call_history_or_diff(struct pando *c)
{
	if (table.stage == 0)
		return pando_settings_history_async(
			c, PATH, table.timeout_ms, on_change, table_result, NULL);
	return pando_settings_diff_async(
		c, PATH, 1, -1, table.timeout_ms, on_difference, table_result, NULL);
}

static int call_protect_or_prune(struct pando *c)
{
	if (table.stage == 0)
		return pando_settings_protect_async(c, PATH, table.timeout_ms, on_number, NULL);
	return pando_settings_prune_async(c, PATH, 1, 0, 0, table.timeout_ms, on_number, NULL);
}

const struct row table_rows[] = {
	{ "lock", arrange_lock, open_lock, .is_right = lock_is_right, .close = close_grant },
	{ "election", arrange_lock, open_leader, .is_right = lock_is_right, .close = close_grant },
	{ "reader", arrange_lock, open_reader, .is_right = lock_is_right, .close = close_grant },
	{ "writer", arrange_lock, open_writer, .is_right = lock_is_right, .close = close_grant },
	{ "semaphore", arrange_semaphore, open_semaphore, .is_right = semaphore_is_right,
		.close = close_grant },
	{ "slots", arrange_rivals, open_slot, .tick = tick_slots, .is_right = slots_are_right,
		.close = close_grant },
	{ "set of locks", arrange_locks, open_locks, .is_right = locks_are_right,
		.close = close_grant },
	{ "release", NULL, open_locks, call_release, .waits = true, .close = close_grant },
	{ "fenced write", NULL, open_lock, call_fenced_set, .is_right = value_is_right,
		.close = close_grant },
	{ "observer", arrange_leader, open_observer, .is_right = leader_is_right,
		.close = close_observer },
	{ "holders", arrange_leader, .call = call_holders },
	{ "barrier's waiter", arrange_barrier, .call = call_wait, .waits = true },
	{ "barrier's owner", .call = call_set_or_lift, .is_right = barrier_is_right },
	{ "double barrier", arrange_stale_round, open_party, call_step, .waits = true,
		.tick = tick_partner, .close = close_party },
	{ "counter", .call = call_add, .is_right = sum_is_right },
	{ "producer", NULL, open_queue, call_put, .is_right = items_are_there,
		.close = close_queue },
	{ "consumer", arrange_item, open_queue, call_take, .waits = true, .close = close_queue },
	{ "member", NULL, open_member, .tick = tick_member, .is_right = member_is_right,
		.close = close_member },
	{ "registration", NULL, open_instance, .is_right = is_there, .close = close_member },
	{ "cache", arrange_instances, open_cache, .is_right = cache_is_right, .close = close_cache,
		.watches_recursively = true },
	{ "discovery", arrange_instances, open_services, .is_right = number_is_right,
		.close = close_services, .watches_recursively = true },
	{ "settings", arrange_layers, open_settings, .is_right = number_is_right,
		.close = close_settings },
	{ "change", .call = call_change, .is_right = layer_is_right },
	{ "rollback", arrange_history, .call = call_rollback, .is_right = layer_is_right },
	{ "history and diff", arrange_history, .call = call_history_or_diff },
	{ "protect and prune", arrange_history, .call = call_protect_or_prune },
	{ 0 },
};
