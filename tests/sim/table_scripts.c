/* Races and reports that need more than one program or one trouble, in the world of table.c. */
#include <limits.h>
#include <pando/barrier.h>
#include <pando/cache.h>
#include <pando/grant.h>
#include <pando/queue.h>
#include <pando/service.h>
#include <pando/settings.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/table.h"

#define PENDING 1 /* no result yet */
#define BACKOFF_MS 5000

static void keep_result(struct pando *c, int result, void *arg) { *(int *)arg = result; }

/* --- barriers --------------------------------------------------------------------------------- */

static struct pando_double_barrier *enter(unsigned id, int *result)
{
	struct pando_double_barrier *b = pando_double_barrier_new(world_client(id), PATH, 2, NULL);
	*result = PENDING;
	EXPECT(pando_double_barrier_enter_async(b, 0, keep_result, result) == PANDO_OK);
	world_settle();
	return b;
}

static void stall_after(unsigned requests)
{
	world_client(SUBJECT);
	world.clients[SUBJECT].stall_at = requests;
	world_settle();
}

/* However late one participant's removal of a stale round is, the new round keeps the next two out. */
static void late_removal(unsigned variant)
{
	struct pando_double_barrier *b[4];
	int results[4];
	admin_put(PATH, "kept");
	admin_put(PATH "/ready", variant % 2 == 0 ? "round\nstands-dead\n" : "");
	stall_after(variant / 2);
	for (unsigned i = 0; i < 4; i++) {
		b[i] = enter(SUBJECT + i, &results[i]);
		if (i == 1)
			stall_after(UINT_MAX);
	}
	EXPECT(results[0] == PANDO_OK && results[1] == PANDO_OK);
	EXPECT(results[2] == PENDING && results[3] == PENDING && admin_has(PATH, "kept"));
	/* Members without transactions rely on that. */
	EXPECT(ADMIN_CALL(get, PATH, NULL)->stat->version > 0);
	for (unsigned i = 0; i < 4; i++)
		pando_double_barrier_free(b[i]);
}

static void late_round(unsigned variant)
{
	int first, second;
	struct pando_double_barrier *gives_up = enter(PARTNER, &first);
	stall_after(variant);
	struct pando_double_barrier *slow = enter(SUBJECT, &second);
	pando_double_barrier_free(gives_up);
	world_settle();
	stall_after(UINT_MAX);
	EXPECT((first == PANDO_OK) == (second == PANDO_OK));
	pando_double_barrier_free(slow);
}

static void stale_round_in_closed_directory(unsigned variant)
{
	int result;
	admin_put(PATH "/ready", "round\nstands-dead\n");
	admin_allow(PATH, PANDO_ALL & ~PANDO_WRITE);
	struct pando_double_barrier *b = enter(SUBJECT, &result);
	EXPECT(result == PENDING && !admin_exists(PATH "/ready"));
	pando_double_barrier_free(b);
}

static void deleted_participant(unsigned variant)
{
	int result;
	struct world_tree tree;
	struct pando_double_barrier *b = enter(SUBJECT, &result);
	admin_read_tree(PATH, &tree);
	admin_delete(tree.nodes[1].path);
	world_settle();
	EXPECT(result == PANDO_NO_NODE);
	pando_double_barrier_free(b);
}

static void brief_lift(unsigned variant)
{
	int result = PENDING;
	admin_put(PATH, "");
	EXPECT(pando_barrier_wait_async(world_client(SUBJECT), PATH, 0, keep_result, &result) ==
		PANDO_OK);
	world_settle();
	admin_put(PATH, "still set");
	world_settle();
	EXPECT(result == PENDING);
	if (variant > 0)
		(variant == 1 ? world_disconnect : admin_expire)(SUBJECT);
	admin_delete(PATH);
	admin_put(PATH, "");
	world_run(1000);
	EXPECT(result == PANDO_OK);
}

static void close_client(struct pando *c, const struct pando_event *event, void *arg)
{
	pando_close(c);
}

/* One event is for two watches, and the first closes the client. */
static void close_between_watches(unsigned variant)
{
	int result = PENDING;
	admin_put(PATH, "");
	struct pando *c = world_client(SUBJECT);
	struct pando_watch *first = pando_watch_new(c, close_client, NULL);
	EXPECT(pando_get_async(c, PATH, first, 0, NULL, NULL) == PANDO_OK);
	EXPECT(pando_barrier_wait_async(c, PATH, 0, keep_result, &result) == PANDO_OK);
	world_settle();
	admin_delete(PATH);
	world_settle();
	EXPECT(result == PANDO_CLOSED);
}

/* --- grants ----------------------------------------------------------------------------------- */

static void count_event(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	((int *)arg)[event]++;
}

static struct pando_grant *stand(int events[PANDO_GRANT_FAILED + 1])
{
	struct pando_grant *g = pando_leader_new(world_client(SUBJECT), PATH,
		&(struct pando_grant_options){ .fn = count_event, .arg = events, .again = true });
	EXPECT(pando_grant_ask(g) == PANDO_OK);
	world_settle();
	return g;
}

/* A waiter watches only the two before it. */
static void waiters_give_up(unsigned variant)
{
	struct pando_grant *line[4];
	for (unsigned i = 0; i < 4; i++) {
		line[i] = pando_leader_new(world_client(SUBJECT + i), PATH, NULL);
		EXPECT(pando_grant_ask(line[i]) == PANDO_OK);
		world_settle();
	}
	for (unsigned i = 3; i-- > 0;) {
		EXPECT(pando_grant_held(line[0]) && !pando_grant_held(line[3]));
		pando_grant_free(line[i]);
		world_settle();
	}
	EXPECT(pando_grant_held(line[3]));
	pando_grant_free(line[3]);
}

static void refused_release(unsigned variant)
{
	int events[PANDO_GRANT_FAILED + 1] = { 0 }, result = PENDING;
	struct pando_grant *g = stand(events);
	admin_allow(PATH, PANDO_READ);
	EXPECT(pando_grant_release_async(g, 0, keep_result, &result) == PANDO_OK);
	world_run(60000);
	EXPECT(result == PANDO_NO_AUTH && pando_grant_result(g) == PANDO_NO_AUTH &&
		!pando_grant_held(g));
	admin_allow(PATH, PANDO_ALL);
	world_run(BACKOFF_MS);
	EXPECT(pando_grant_result(g) == PANDO_OK &&
		ADMIN_CALL(children, PATH, NULL)->names_count == 0);
	pando_grant_free(g);
}

/* It may create nodes, but neither list nor delete them. A drop ends its attempts. */
static void refused_candidate(unsigned drops)
{
	int events[PANDO_GRANT_FAILED + 1] = { 0 };
	admin_put(PATH, "");
	admin_allow(PATH, PANDO_CREATE);
	struct pando_grant *g = stand(events);
	world_run(30000);
	/* pandod refuses a node that would inherit this ACL. */
	EXPECT(ADMIN_CALL(children, PATH, NULL)->names_count == (size_t)world.plain);
	admin_allow(PATH, PANDO_DELETE);
	world_run(30000);
	EXPECT(events[PANDO_GRANT_FAILED] == 2 - world.plain); /* once for each kind of refusal */
	if (drops)
		pando_grant_drop(g);
	admin_allow(PATH, PANDO_ALL);
	world_run(BACKOFF_MS);
	EXPECT(events[PANDO_GRANT_TAKEN] == !drops);
	pando_grant_free(g);
}

/* The write is on its way when the grant is lost, and the grant is held again soon after. */
static void write_of_an_old_tenure(unsigned expires)
{
	int events[PANDO_GRANT_FAILED + 1] = { 0 }, result = PENDING;
	struct pando_grant *g = stand(events);
	if (expires)
		admin_expire(SUBJECT);
	else
		admin_delete(pando_grant_node(g));
	EXPECT(pando_fenced_set_token_async(g, pando_grant_fence(g), "/value", "x", 1, 0,
		       keep_result, &result) == PANDO_OK);
	world_run(1000);
	EXPECT(result == PANDO_NOT_HELD && pando_grant_held(g) && !admin_exists("/value"));
	pando_grant_free(g);
}

/* --- members and caches ----------------------------------------------------------------------- */

static void late_removal_spares_successor(unsigned variant)
{
	struct pando_member *m =
		pando_member_new(world_client(SUBJECT), PATH "/m", "", 0, NULL, NULL);
	world_settle();
	admin_allow(PATH, PANDO_READ);
	pando_member_free(m);
	world_settle();
	admin_delete(PATH "/m");
	admin_put(PATH "/m", "successor");
	admin_allow(PATH, PANDO_ALL);
	world_run(BACKOFF_MS);
	EXPECT(admin_has(PATH "/m", "successor"));
}

static void keep_failure(int result, const char *path, void *arg)
{
	EXPECT(strcmp(path, PATH "/closed") == 0 && result != *(int *)arg);
	*(int *)arg = result;
}

static void unreadable_node(unsigned deletes)
{
	int failure = PANDO_OK;
	admin_put(PATH "/closed/below", "");
	admin_put(PATH "/open", "");
	admin_allow(PATH "/closed", PANDO_WRITE);
	struct pando_cache *cache = pando_cache_new(world_client(SUBJECT), PATH, NULL, NULL);
	world_settle();
	EXPECT(pando_cache_on_failure(cache, keep_failure, &failure) == PANDO_OK);
	EXPECT(failure == PANDO_NO_AUTH && pando_cache_each(cache, NULL, NULL) == 2);
	admin_expire(SUBJECT);
	admin_delete(PATH "/open");
	world_run(1000);
	admin_put(PATH "/closed/below", "changed");
	world_run(1000);
	EXPECT(pando_cache_each(cache, NULL, NULL) == 1 &&
		!pando_cache_get(cache, PATH "/closed", NULL, NULL));
	if (deletes)
		admin_delete(PATH "/closed");
	else
		admin_allow(PATH "/closed", PANDO_ALL);
	world_run(BACKOFF_MS);
	EXPECT(failure == PANDO_OK && pando_cache_each(cache, NULL, NULL) == (deletes ? 1 : 3));
	pando_cache_free(cache);
}

/* --- what nodes contain ----------------------------------------------------------------------- */

/* The text with some bytes replaced by others of its own, and perhaps cut short. */
static void put_mutant(struct rt_rand *r, const char *path, const char *text)
{
	char data[200];
	size_t len = strlen(text);
	memcpy(data, text, len + 1);
	for (uint64_t n = rt_rand_below(r, 4); n > 0; n--) {
		char byte = text[rt_rand_below(r, len + 1)];
		data[rt_rand_below(r, len)] = byte;
	}
	const struct pando_node node = { .data = data,
		.data_len = rt_rand_below(r, 2) ? len : (size_t)rt_rand_below(r, len) };
	EXPECT(ADMIN_CALL(create_with_parents, path, &node, NULL)->result == PANDO_OK);
}

static void ignore_change(const struct pando_settings_past *change, void *arg) {}
static void keep_number_result(struct pando *c, int result, int64_t number, void *arg)
{
	*(int *)arg = result;
}

static void keep_item(struct pando *c, int result, struct pando_item *item, void *arg)
{
	pando_item_back(item);
	*(int *)arg = result;
}

static void mutated_data(unsigned seed)
{
	struct rt_rand r;
	rt_rand_seed(&r, 2 * seed + world.plain);
	put_mutant(&r, PATH "/ready", "round\nstands-a\nstands-b\n");
	put_mutant(&r, "/services/web/a",
		"{\"name\":\"w\\n\",\"id\":\"\\u20ac\",\"port\":1,\"payload\":{\"a\":[\"}\"]},\"address\":null}");
	put_mutant(&r, "/config/layers/application", "# c\na=${b:${c}}\\\n x\nb=${a}\\n\n");
	put_mutant(&r, "/config/history", "keep=1\nmax-age-ms=9223372036854775807\n");
	put_mutant(&r, "/config/history/change-0000000000",
		"# who: a\n# why: b\n[application]\na=\\n\n[b]\n");
	admin_put("/queue/later/-9999999999999999999-x", "");
	int entered, listed = PENDING, rolled_back = PENDING, taken = PENDING;
	struct pando *c = world_client(SUBJECT);
	struct pando_services *services = pando_services_new(c, "/services", "web", NULL, NULL);
	struct pando_settings *s =
		pando_settings_new_with_keyring(c, "/config", NULL, NULL, NULL, NULL);
	struct pando_queue *q = pando_queue_new(c, "/queue");
	struct pando_double_barrier *b = enter(SUBJECT, &entered);
	EXPECT(pando_services_each(services, NULL, NULL) <= 1);
	free(pando_settings_text(s, "a"));
	pando_queue_take_async(q, 0, keep_item, &taken);
	pando_settings_history_async(c, "/config", 0, ignore_change, keep_result, &listed);
	pando_settings_rollback_async(
		c, "/config", 1, NULL, NULL, 0, keep_number_result, &rolled_back);
	world_settle();
	EXPECT(entered == PENDING && !admin_exists(PATH "/ready"));
	EXPECT(listed == PANDO_OK && rolled_back != PENDING && taken == PANDO_OK);
	pando_double_barrier_free(b);
	pando_queue_free(q);
	pando_settings_free(s);
	pando_services_free(services);
}

/* The next number is that of an entry which another consumer has, as at the end of ZooKeeper's counter. */
static void delayed_item_without_number(unsigned variant)
{
	int taken = PENDING;
	admin_put(PATH "/entries/entry-100-0000000001", "");
	admin_put(PATH "/taken/entry-100-0000000001", "");
	admin_put(PATH "/later/0000000000000001-100-0000000000", "");
	struct pando_queue *q = pando_queue_new(world_client(SUBJECT), PATH);
	EXPECT(pando_queue_take_async(q, 0, keep_item, &taken) == PANDO_OK);
	world_run(10000);
	admin_delete(PATH "/entries/entry-100-0000000001");
	admin_delete(PATH "/taken/entry-100-0000000001");
	world_settle();
	EXPECT(taken == PANDO_OK);
	pando_queue_free(q);
}

const struct script table_scripts[] = { SCRIPT(late_removal, 40), SCRIPT(late_round, 10),
	SCRIPT(stale_round_in_closed_directory, 1), SCRIPT(deleted_participant, 1),
	SCRIPT(brief_lift, 3), SCRIPT(close_between_watches, 1), SCRIPT(waiters_give_up, 1),
	SCRIPT(refused_release, 1), SCRIPT(refused_candidate, 2), SCRIPT(write_of_an_old_tenure, 2),
	SCRIPT(late_removal_spares_successor, 1), SCRIPT(unreadable_node, 2),
	SCRIPT(mutated_data, 250), SCRIPT(delayed_item_without_number, 1), { 0 } };
