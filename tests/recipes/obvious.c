/* recipes_obvious 127.0.0.1:PORT [CASE]: programs that a service's author would write first, each with the timing that
 * is worst for it. careless/ draws such programs at random. */
#include <poll.h>

#include <pando/barrier.h>
#include <pando/cache.h>
#include <pando/mutex.h>
#include <pando/queue.h>
#include <pando/service.h>
#include <pando/settings.h>

#include "tests/lib/c/client_check.h"
#include "tests/lib/c/relay.h"

static struct pando *rival;
static pthread_mutex_t service_lock = PTHREAD_MUTEX_INITIALIZER;

#define AWAIT(condition)                                                                           \
	do {                                                                                       \
		int64_t until_ms = pando_now(rival) + PATIENCE;                                    \
		while (!(condition) && CHECK(pando_now(rival) < until_ms))                         \
			poll(NULL, 0, 1);                                                          \
	} while (0)

static void count_event(struct pando_grant *g, enum pando_grant_event event, void *count)
{
	count_kind(count, event);
	pthread_mutex_lock(&service_lock);
	pthread_mutex_unlock(&service_lock);
}

static void count_result(struct pando *c, int result, void *count) { count_kind(count, 0); }

/* More round trips than an election takes. */
static void settle(struct pando *c)
{
	for (int i = 0; i < 8; i++)
		pando_sync(c, "/", PATIENCE);
}

static void depose(struct pando_grant *g)
{
	CHECK_IS(pando_delete(rival, pando_grant_node(g), PANDO_ANY_VERSION, 0), PANDO_OK);
}

/* --- callbacks that wait for the caller ------------------------------------------------------- */

static void calls_return_while_a_callback_waits(void)
{
	struct pando *c = open_client();
	struct count events = COUNT_INIT, results = COUNT_INIT;
	struct pando_grant *g = pando_write_lock_new(
		c, "/busy", &(struct pando_grant_options){ .fn = count_event, .arg = &events });
	struct pando_mutex *mutex = pando_mutex_new(c, "/busy-mutex", NULL);
	CHECK_IS(pando_mutex_lock(mutex, PATIENCE), PANDO_OK);
	pthread_mutex_lock(&service_lock);
	CHECK_IS(pando_grant_ask(g), PANDO_OK);
	count_wait(&events, 1);
	CHECK_IS(pando_grant_ask(g), PANDO_WRONG_TIME);
	CHECK_IS(pando_fenced_set_async(g, "/busy-value", "1", 1, 0, count_result, &results),
		PANDO_OK);
	CHECK_IS(pando_write_lock_to_read(g), PANDO_OK);
	pando_grant_drop(g);
	CHECK(!pando_grant_held(g));
	CHECK_IS(pando_fenced_set_async(g, "/busy-value", "1", 1, 0, NULL, NULL), PANDO_NOT_HELD);
	CHECK_IS(pando_mutex_unlock(mutex), PANDO_OK);
	struct pando_grant *part = pando_slot_new(c, "/busy-slot", 1, NULL);
	struct pando_grant *all = pando_all_new(&part, 1, NULL);
	CHECK_IS(pando_grant_release_async(all, 0, count_result, &results), PANDO_OK);
	struct pando_services *services = pando_services_new(c, "/busy-services", "a", NULL, NULL);
	CHECK(pando_settings_new_with_keyring(c, "/busy", NULL, "/dev/null", NULL, NULL) == NULL);
	CHECK_IS(pando_grant_ask(g), PANDO_OK);
	CHECK(results.n == 0);
	pthread_mutex_unlock(&service_lock);
	count_wait_kind(&events, PANDO_GRANT_TAKEN, 2);
	count_wait(&results, 2);
	pando_services_free(services);
	pando_mutex_free(mutex);
	pando_grant_free(all);
	pando_grant_free(g);
	pando_close(c);
}

/* --- tenures ---------------------------------------------------------------------------------- */

struct leader {
	struct pando *client;
	int terms;
};

static bool lead(struct pando_grant *g, void *arg)
{
	struct leader *leader = arg;
	CHECK_IS(pando_fenced_set(g, "/counter", "1", 1, 0), PANDO_OK);
	depose(g);
	settle(leader->client);
	CHECK_IS(pando_fenced_set(g, "/counter", "2", 1, 0), PANDO_NOT_HELD);
	CHECK_IS(pando_grant_take(g, 0), PANDO_WRONG_TIME);
	return ++leader->terms < 2;
}

static void run_rejoins_only_after_work(void)
{
	struct leader leader = { .client = open_client() };
	struct pando_grant *g = pando_leader_new(leader.client, "/run",
		&(struct pando_grant_options){ .again = true, .reentrant = true });
	CHECK_IS(pando_grant_run(g, lead, &leader), PANDO_OK);
	settle(leader.client);
	CHECK(leader.terms == 2 && !pando_grant_held(g));
	pando_grant_free(g);
	pando_close(leader.client);
}

static void a_token_names_one_tenure(void)
{
	struct pando *c = open_client();
	const struct pando_grant_options again = { .again = true };
	for (int is_whole = 0; is_whole < 2; is_whole++) {
		struct pando_grant *part = pando_leader_new(c, "/token", &again);
		struct pando_grant *g = is_whole ? pando_all_new(&part, 1, &again) : part;
		CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_OK);
		int64_t old = pando_grant_fence(part);
		depose(part);
		AWAIT(pando_grant_fence(part) > old && pando_grant_held(g));
		const int64_t tokens[] = { pando_grant_fence(part), old, 0 };
		for (int i = 0; i < 3; i++) {
			struct pando_multi *m = pando_multi_new(c);
			pando_multi_check_token(m, g, tokens[i]);
			CHECK_IS(
				pando_multi_run(c, m, 0, NULL), i == 0 ? PANDO_OK : PANDO_NOT_HELD);
			pando_multi_free(m);
			CHECK_IS(pando_fenced_set_token(g, tokens[i], "/counter", "3", 1, 0),
				i == 0 ? PANDO_OK : PANDO_NOT_HELD);
		}
		struct pando_multi *m = pando_multi_new(c);
		CHECK_IS(pando_multi_check_grant(m, g), PANDO_NEEDS_TOKEN);
		CHECK_IS(pando_multi_run(c, m, 0, NULL), PANDO_NEEDS_TOKEN);
		pando_multi_free(m);
		CHECK_IS(pando_fenced_set(g, "/counter", "4", 1, 0), PANDO_NEEDS_TOKEN);
		CHECK(is_whole ? pando_grant_fence(g) < 0 : pando_grant_fence(g) > 0);
		pando_grant_free(g);
	}
	pando_close(c);
}

static void a_lost_grant_has_one_result(void)
{
	struct pando *c = open_client();
	struct pando_grant *g = pando_lock_new(c, "/fenced", NULL);
	CHECK(pando_grant_fence(g) < 0);
	for (int ends_session = 0; ends_session < 2; ends_session++) {
		CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_OK);
		struct pando_multi *before = pando_multi_new(c), *after = pando_multi_new(c);
		CHECK_IS(pando_multi_check_grant(before, g), PANDO_OK);
		pando_multi_set(before, "/fenced", "x", 1, PANDO_ANY_VERSION);
		int64_t session = pando_session_id(c);
		if (ends_session)
			end_session_of(c);
		else
			depose(g);
		AWAIT(!pando_grant_held(g) && (pando_session_id(c) != session) == ends_session);
		pando_multi_check_grant(after, g);
		CHECK_IS(pando_multi_run(c, before, PATIENCE, NULL), PANDO_NOT_HELD);
		CHECK_IS(pando_multi_run(c, after, PATIENCE, NULL), PANDO_NOT_HELD);
		pando_multi_free(before);
		pando_multi_free(after);
	}
	pando_grant_free(g);
	pando_close(c);
}

/* Its create is queued before the client knows what the server offers. */
static void an_early_contender_gets_the_universal_name(void)
{
	struct pando *c;
	CHECK_IS(pando_new(servers, &c), PANDO_OK);
	pando_start(c);
	struct pando_grant *g = pando_lock_new(c, "/early", NULL);
	CHECK_IS(pando_grant_ask(g), PANDO_OK);
	AWAIT(pando_process(c) == PANDO_OK && pando_grant_held(g));
	CHECK(strstr(pando_grant_node(g), "_w__lock__") != NULL);
	pando_close(c);
	pando_grant_free(g);
}

static void curators_names_can_be_chosen(void)
{
	struct pando_mutex *mutex = pando_mutex_new(rival, "/curator", NULL);
	pando_mutex_use_curator_names(mutex);
	CHECK_IS(pando_mutex_lock(mutex, PATIENCE), PANDO_OK);
	const char *node = pando_grant_node(pando_mutex_grant(mutex));
	CHECK(strstr(node, "/curator/_c_") == node && strstr(node, "-lock-0") != NULL);
	CHECK_IS(pando_grant_use_curator_names(pando_mutex_grant(mutex)), PANDO_WRONG_TIME);
	pando_mutex_unlock(mutex);
	pando_mutex_free(mutex);
}

enum { INSTANCES = 100 };

static void count_instances(struct pando_services *services, void *count)
{
	count_kind(count, pando_services_each(services, NULL, NULL) == INSTANCES);
}

static void note_port(const struct pando_service *service, void *picks)
{
	((int *)picks)[service->port]++;
}

static void the_first_list_of_instances_is_whole(void)
{
	struct pando_member *members[INSTANCES];
	for (int i = 0; i < INSTANCES; i++)
		members[i] = pando_service_register(rival, "/whole",
			&(struct pando_service){ .name = "web", .port = i }, NULL, NULL);
	for (int i = 0; i < INSTANCES; i++)
		CHECK_IS(pando_member_wait(members[i], PATIENCE), PANDO_OK);
	struct count calls = COUNT_INIT;
	struct pando_services *services =
		pando_services_new(rival, "/whole", "web", count_instances, &calls);
	count_wait_kind(&calls, true, 1);
	CHECK(calls.kinds[false] == 0);
	int picks[INSTANCES] = { 0 };
	for (int i = 0; i < INSTANCES; i++)
		pando_services_pick(services, note_port, picks);
	for (int i = 0; i < INSTANCES; i++) {
		CHECK(picks[i] == 1);
		pando_member_free(members[i]);
	}
	AWAIT(!pando_services_pick(services, NULL, NULL));
	pando_services_free(services);
}

static void drop_when_lost(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	if (event == PANDO_GRANT_LOST)
		pando_grant_drop(g);
}

static void a_drop_after_a_loss_is_final(void)
{
	struct pando *c = open_client();
	struct pando_grant *g = pando_leader_new(
		c, "/drop", &(struct pando_grant_options){ .fn = drop_when_lost, .again = true });
	CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_OK);
	depose(g);
	settle(c);
	CHECK(!pando_grant_held(g));
	pando_grant_free(g);
	pando_close(c);
}

/* --- outages ---------------------------------------------------------------------------------- */

static void give_up_on_everything(struct pando *c, struct pando_queue *queue)
{
	struct pando_grant *grants[] = { pando_lock_new(c, "/outage", NULL),
		pando_slot_new(c, "/outage-slots", 2, NULL) };
	for (int i = 0; i < 2; i++) {
		CHECK_IS(pando_grant_take(grants[i], 1), PANDO_TIMED_OUT);
		pando_grant_free(grants[i]);
	}
	struct pando_double_barrier *barrier =
		pando_double_barrier_new(c, "/outage-round", 2, NULL);
	CHECK_IS(pando_double_barrier_enter(barrier, 1), PANDO_TIMED_OUT);
	pando_double_barrier_free(barrier);
	CHECK_IS(pando_barrier_wait(c, "/outage", 1), PANDO_TIMED_OUT);
	CHECK_IS(pando_queue_take(queue, 1, &(struct pando_item *){ NULL }), PANDO_TIMED_OUT);
}

static void give_up_in(enum relay_mode outage)
{
	/* The smallest request has more than 20 bytes, so a single one per attempt would exceed this. */
	enum { ATTEMPTS = 100, BYTES_MAX = 20 * ATTEMPTS };
	struct relay *relay = relay_new(servers);
	struct pando *c;
	CHECK_IS(pando_connect(relay_address(relay), TIMEOUT, &c), PANDO_OK);
	struct pando_queue *queue = pando_queue_new(c, "/outage-queue");
	struct pando_mutex *mutex = pando_mutex_new(c, "/outage", NULL);
	CHECK_IS(pando_mutex_lock(mutex, PATIENCE), PANDO_OK);
	relay_set(relay, outage);
	AWAIT(outage == RELAY_SILENT || pando_state(c) == PANDO_STATE_SUSPENDED);
	long before = relay_sent(relay);
	CHECK_IS(pando_mutex_unlock(mutex), PANDO_OK);
	for (int i = 0; i < ATTEMPTS; i++) {
		CHECK_IS(pando_mutex_lock(mutex, 1), PANDO_TIMED_OUT);
		if (outage == RELAY_CUT)
			give_up_on_everything(c, queue);
	}
	relay_set(relay, RELAY_OPEN);
	settle(c);
	if (!CHECK(relay_sent(relay) - before < BYTES_MAX))
		printf("%ld bytes followed the outage\n", relay_sent(relay) - before);
	CHECK_IS(pando_mutex_try(mutex), PANDO_OK); /* so the release was sent */
	pando_mutex_free(mutex);
	pando_queue_free(queue);
	pando_close(c);
	relay_free(relay);
}

static void abandoned_requests_are_not_sent(void) { give_up_in(RELAY_CUT); }
static void a_silent_server_gets_one_attempt(void) { give_up_in(RELAY_SILENT); }

static void logins_do_not_fill_the_queue(void)
{
	struct pando *c;
	CHECK_IS(pando_new(servers, &c), PANDO_OK);
	pando_set_queue_limit(c, 1);
	pando_start_thread(c);
	CHECK_IS(pando_add_auth(c, "digest", "a:b", 3, 0), PANDO_OK);
	CHECK_IS(pando_sync(c, "/", 0), PANDO_OK);
	pando_close(c);
}

/* --- the log ---------------------------------------------------------------------------------- */

enum { CONNECTED, FAILED, DISCONNECTED, RECONNECTED, EXPIRED, BLOCKED, HELD_UP, MESSAGES };

static void count_message(
	struct pando *c, enum pando_log_level level, const char *message, void *count)
{
	static const char *const beginnings[MESSAGES] = { "connected to 127.0.0.1:", "127.0.0.1:",
		"disconnected from", "reconnected to", "session 0x", "a callback blocked",
		"the client was held up" };
	printf("log %d: %s\n", level, message);
	for (int i = 0; i < MESSAGES; i++)
		if (strncmp(message, beginnings[i], strlen(beginnings[i])) == 0)
			count_kind(count, i);
}

static void the_log_follows_the_session(void)
{
	struct relay *relay = relay_new(servers);
	struct count log = COUNT_INIT;
	struct pando *c;
	CHECK_IS(pando_new(relay_address(relay), &c), PANDO_OK);
	pando_set_session_timeout(c, TIMEOUT);
	pando_set_log_callback(c, count_message, &log);
	pando_start_thread(c);
	count_wait_kind(&log, CONNECTED, 1);
	relay_set(relay, RELAY_CUT);
	relay_set(relay, RELAY_OPEN);
	for (int i = FAILED; i <= RECONNECTED; i++)
		count_wait_kind(&log, i, 1);
	relay_set(relay, RELAY_CUT);
	end_session_of(c);
	relay_set(relay, RELAY_OPEN);
	count_wait_kind(&log, EXPIRED, 1);
	pando_close(c);
	relay_free(relay);
}

/* The grace period only makes the lease short. */
static struct pando *new_with_short_lease(struct count *log)
{
	struct pando *c;
	CHECK_IS(pando_new(servers, &c), PANDO_OK);
	pando_set_session_timeout(c, 4000);
	pando_set_session_grace(c, 1000);
	pando_set_log_callback(c, count_message, log);
	return c;
}

static void stall(void *c)
{
	poll(NULL, 0, pando_session_grace(c) ?: pando_session_timeout(c));
	AWAIT(pando_session_left(c) == 0);
}

static void the_log_names_a_long_callback(void)
{
	struct count log = COUNT_INIT, loop_log = COUNT_INIT, events = COUNT_INIT;
	struct pando *c = new_with_short_lease(&log), *loop = new_with_short_lease(&loop_log);
	pando_start_thread(c);
	pando_start(loop);
	AWAIT(pando_process(loop) == PANDO_OK && loop_log.kinds[CONNECTED] > 0);
	struct pando_grant *g = pando_lock_new(
		c, "/slow", &(struct pando_grant_options){ .fn = count_event, .arg = &events });
	CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_OK);
	pando_run(c, stall, c);
	count_wait_kind(&log, BLOCKED, 1);
	count_wait_kind(&events, PANDO_GRANT_LOST, 1);
	pando_process(loop);
	CHECK(loop_log.kinds[HELD_UP] > 0);
	pando_grant_free(g);
	pando_close(loop);
	pando_close(c);
}

/* --- closing ---------------------------------------------------------------------------------- */

static void close_it(struct pando *c, void *arg) { pando_close(c); }

/* The replies to the writes arrive after the close has begun. If they found the socket closed, the server would drop
 * the connection with the rest of the requests. */
static void closing_an_event_loop_releases_the_lead(void)
{
	for (int i = 0; i < 10; i++) {
		struct pando *c;
		char path[32];
		snprintf(path, sizeof path, "/close-%d", i);
		CHECK_IS(pando_new(servers, &c), PANDO_OK);
		pando_set_session_timeout(c, TIMEOUT);
		pando_start(c);
		struct pando_grant *g = pando_leader_new(c, path, NULL);
		pando_grant_ask(g);
		AWAIT(pando_process(c) == PANDO_OK && pando_grant_held(g));
		char *node = strdup(pando_grant_node(g));
		for (int k = 0; k < 50; k++)
			pando_set_async(c, path, "1", 1, PANDO_ANY_VERSION, 0, NULL, NULL);
		pando_process(c);
		int64_t began_ms = pando_now(rival);
		if (i % 2 == 0) {
			pando_close(c);
		} else {
			pando_timer_start(pando_timer_new(c, close_it, NULL), 0);
			AWAIT(pando_process(c) == PANDO_CLOSED);
		}
		bool ran_out = pando_now(rival) - began_ms >= 1000;
		CHECK(pando_exists(rival, node, NULL, 0, NULL) == PANDO_NO_NODE || ran_out);
		free(node);
		pando_grant_free(g);
	}
}

static void close_at_the_end(struct pando *c, const struct pando_event *event, void *arg)
{
	pando_close(c);
}

static void count_state(struct pando *c, enum pando_state state, void *count)
{
	count_kind(count, state);
}

/* Recipes learn of the close from their listeners. */
static void a_close_during_the_end_is_reported(void)
{
	struct pando *c = pando_ref(open_client());
	struct count states = COUNT_INIT;
	pando_listener_new(c, count_state, &states);
	CHECK_IS(pando_exists(c, "/", pando_watch_new(c, close_at_the_end, NULL), 0, NULL),
		PANDO_OK);
	CHECK_IS(pando_end(c, 0), PANDO_OK);
	AWAIT(pando_may_wait(c) == PANDO_CLOSED);
	CHECK(states.kinds[PANDO_STATE_CLOSED] == 1);
	pando_unref(c);
}

static void release_when_closed(struct pando *c, enum pando_state state, void *g)
{
	if (state == PANDO_STATE_CLOSED)
		CHECK_IS(pando_grant_release_async(g, 0, NULL, NULL), PANDO_CLOSED);
}

/* The full queue leaves the node's removal to a timer, which the close stops. */
static void a_release_during_the_close_is_refused(void)
{
	static const char big[20000];
	struct pando *c;
	CHECK_IS(pando_new(servers, &c), PANDO_OK);
	pando_set_queue_limit(c, sizeof big);
	pando_start(c);
	struct pando_grant *g = pando_lock_new(c, "/late", NULL);
	pando_listener_new(c, release_when_closed, g);
	pando_grant_ask(g);
	AWAIT(pando_process(c) == PANDO_OK && pando_grant_held(g));
	CHECK_IS(pando_set_async(c, "/late", big, sizeof big, 0, 0, NULL, NULL), PANDO_OK);
	pando_grant_drop(g);
	pando_close(c);
	pando_grant_free(g);
}

#define RUN(test) (argc < 3 || strstr(#test, argv[2]) != NULL ? test() : (void)0)

int main(int argc, char **argv)
{
	servers = argv[1];
	rival = open_client();
	RUN(calls_return_while_a_callback_waits);
	RUN(run_rejoins_only_after_work);
	RUN(a_token_names_one_tenure);
	RUN(a_lost_grant_has_one_result);
	RUN(an_early_contender_gets_the_universal_name);
	RUN(curators_names_can_be_chosen);
	RUN(the_first_list_of_instances_is_whole);
	RUN(a_drop_after_a_loss_is_final);
	RUN(abandoned_requests_are_not_sent);
	RUN(a_silent_server_gets_one_attempt);
	RUN(logins_do_not_fill_the_queue);
	RUN(the_log_follows_the_session);
	RUN(the_log_names_a_long_callback);
	RUN(closing_an_event_loop_releases_the_lead);
	RUN(a_close_during_the_end_is_reported);
	RUN(a_release_during_the_close_is_refused);
	pando_close(rival);
	return check_sum();
}
