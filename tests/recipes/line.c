/* Builds a long line for one kind of recipe and lets it drain, checking order and exclusion.
 * test_line.py counts what that costs the server.
 *
 *	recipes_line HOST:PORT SCENARIO LENGTH
 *
 * Everything runs in one session without a thread. The program itself never lists children. */
#include <poll.h>

#include <pando/grant.h>
#include <pando/queue.h>

#include "tests/lib/c/client_check.h"

#define LENGTH_MAX 10000

static struct pando *client;
static char dir[64];
static int length;

static void pump(void)
{
	struct pollfd p = { .fd = pando_fd(client), .events = POLLIN };
	poll(&p, 1, 10);
	if (pando_process(client) != PANDO_OK)
		exit(1);
}

#define WAIT_UNTIL(condition)                                                                      \
	for (int64_t until_ = pando_now(client) + PATIENCE; !(condition); pump())                  \
		if (pando_now(client) > until_ &&                                                  \
			!check_at(__FILE__, __LINE__, false, #condition, ""))                      \
	exit(check_sum())

static struct {
	bool done;
	int result;
	int children;
	int64_t zxid;
} answer;

static void on_result(struct pando *c, int result, void *arg)
{
	answer.done = true;
	answer.result = result;
}

static void on_reply(struct pando *c, const struct pando_reply *reply, void *arg)
{
	answer.children = reply->stat != NULL ? reply->stat->num_children : 0;
	answer.zxid = reply->zxid;
	on_result(c, reply->result, arg);
}

/* The result of a request that was made with on_reply or on_result. */
static int await(int accepted)
{
	CHECK_IS(accepted, PANDO_OK);
	WAIT_UNTIL(answer.done);
	answer.done = false;
	return answer.result;
}

static const char *below(const char *name)
{
	static char path[128];
	snprintf(path, sizeof path, "%s%s", dir, name);
	return path;
}

static int children_of(const char *name)
{
	await(pando_exists_async(client, below(name), NULL, 0, on_reply, NULL));
	return answer.children;
}

/* Lets replies arrive, and the replies to the requests that they lead to. */
static void settle(void)
{
	for (int i = 0; i < 3; i++)
		children_of("");
}

/* --- grants ----------------------------------------------------------------------------------- */

static struct pando_grant *grants[LENGTH_MAX];
static int acquired;

static void on_grant(struct pando_grant *grant, enum pando_grant_event event, void *arg)
{
	CHECK(event != PANDO_GRANT_FAILED && event != PANDO_GRANT_LOST);
	acquired += event == PANDO_GRANT_TAKEN;
}

static const struct pando_grant_options options = { .fn = on_grant };

static void queue_up(const char *line, int nodes)
{
	for (int i = 0; i < length; i++)
		CHECK_IS(pando_grant_ask(grants[i]), PANDO_OK);
	WAIT_UNTIL(children_of(line) == nodes);
	settle();
}

/* Exactly the first `count` have been granted, of which the last must still hold it. */
static void expect_acquired(int count)
{
	WAIT_UNTIL(acquired >= count);
	settle();
	CHECK(acquired == count && pando_grant_held(grants[count - 1]));
}

static void on_marker(struct pando *c, const struct pando_reply *reply, void *arg)
{
	on_result(c, pando_grant_held(arg) ? PANDO_OK : PANDO_TIMED_OUT, NULL);
}

/* A request that follows the release is answered before anything that the successor could ask on
 * hearing of it. So if the successor holds the lock by then, it has asked nothing. */
static void drain_without_requests(void)
{
	queue_up("", length);
	for (int i = 0; i + 1 < length; i++) {
		expect_acquired(i + 1);
		int64_t fence = pando_grant_fence(grants[i]);
		CHECK_IS(
			await(pando_fence_is_current_async(client, dir, fence, 0, on_result, NULL)),
			PANDO_OK);
		pando_grant_drop(grants[i]);
		int result = await(pando_sync_async(client, dir, 0, on_marker, grants[i + 1]));
		/* With cut connections, the time to settle may have been too short. */
		if (getenv("PANDO_TEST_CUTS") == NULL)
			CHECK_IS(result, PANDO_OK);
	}
}

static void lock(void)
{
	for (int i = 0; i < length; i++)
		grants[i] = pando_lock_new(client, dir, &options);
	drain_without_requests();
}

static void election(void)
{
	for (int i = 0; i < length; i++)
		grants[i] = pando_leader_new(client, dir, &options);
	drain_without_requests();
}

/* No answer comes meanwhile, as in an outage. The attempts that are given up must not reach the server. */
static void give_up_repeatedly(void)
{
	struct pando_grant *impatient = pando_lock_new(client, dir, &options);
	settle();
	int64_t before = answer.zxid;
	for (int i = 0; i < 100; i++) {
		CHECK_IS(pando_grant_ask(impatient), PANDO_OK);
		pando_grant_drop(impatient);
	}
	CHECK_IS(pando_grant_ask(impatient), PANDO_OK);
	WAIT_UNTIL(children_of("") == length + 1);
	CHECK(answer.zxid < before + 10);
	pando_grant_free(impatient);
	WAIT_UNTIL(children_of("") == length);
}

/* Some give up before their node is created. Then all waiters but the last do, out of order. */
static void give_up(void)
{
	for (int i = 0; i < length; i++)
		grants[i] = pando_lock_new(client, dir, &options);
	queue_up("", length);
	for (int i = 0; i < length; i++) {
		struct pando_grant *impatient = pando_lock_new(client, dir, &options);
		CHECK_IS(pando_grant_ask(impatient), PANDO_OK);
		pando_grant_free(impatient);
		WAIT_UNTIL(children_of("") == length);
	}
	give_up_repeatedly();
	for (int start = 3; start > 0; start--) {
		for (int i = start; i + 1 < length; i += 3)
			pando_grant_drop(grants[i]);
		expect_acquired(1);
	}
	pando_grant_drop(grants[0]);
	WAIT_UNTIL(pando_grant_held(grants[length - 1]));
	CHECK(acquired == 2);
}

/* Two writers, a long run of readers, and a writer. The readers leave from the back. */
static void read_write(void)
{
	for (int i = 0; i < length; i++)
		grants[i] = i < 2 || i == length - 1 ? pando_write_lock_new(client, dir, &options)
						     : pando_read_lock_new(client, dir, &options);
	queue_up("", length);
	for (int i = 0; i < 2; i++) {
		expect_acquired(i + 1);
		pando_grant_drop(grants[i]);
	}
	expect_acquired(length - 1);
	for (int i = length - 2; i >= 2; i--) {
		settle();
		CHECK(acquired == length - 1);
		pando_grant_drop(grants[i]);
	}
	expect_acquired(length);
}

/* Each hand-off takes another read, since a writer may have downgraded. */
static void writers(void)
{
	for (int i = 0; i < length; i++)
		grants[i] = pando_write_lock_new(client, dir, &options);
	queue_up("", length);
	for (int i = 0; i < length; i++) {
		expect_acquired(i + 1);
		pando_grant_drop(grants[i]);
	}
}

static void on_mixed(const char *name, void *arg) { CHECK(name == NULL); }

/* Each holder looks through the queue for kazoo's names. */
static void lookout(void)
{
	for (int i = 0; i < length; i++) {
		grants[i] = pando_lock_new(client, dir, &options);
		CHECK_IS(pando_grant_on_mixed(grants[i], on_mixed, NULL), PANDO_OK);
	}
	drain_without_requests();
}

/* Both the holders and the waiters are many. */
static void semaphore(void)
{
	int leases = length / 2;
	for (int i = 0; i < length; i++)
		grants[i] = pando_semaphore_new(client, dir, leases, &options);
	queue_up("/locks", length - leases);
	for (int i = 0; leases + i <= length; i++) {
		expect_acquired(leases + i);
		pando_grant_drop(grants[i]);
	}
}

/* --- queues ----------------------------------------------------------------------------------- */

static struct pando_queue *queues[LENGTH_MAX];
static struct pando_item *items[LENGTH_MAX + 2];
static int taken, closed, timed_out;

static void on_item(struct pando *c, int result, struct pando_item *item, void *arg)
{
	if (result == PANDO_CLOSED)
		closed++;
	else if (result == PANDO_TIMED_OUT)
		timed_out++;
	else if (CHECK_IS(result, PANDO_OK))
		items[taken++] = item;
}

static void put(int number, int priority)
{
	CHECK_IS(await(pando_queue_put_async(
			 queues[0], &number, sizeof number, priority, 0, on_reply, NULL)),
		PANDO_OK);
}

static int number_of(const struct pando_item *item)
{
	int number;
	memcpy(&number, item->data, sizeof number);
	return number;
}

static void start_consumers(int count)
{
	for (int i = 0; i < count; i++) {
		queues[i] = pando_queue_new(client, dir);
		CHECK_IS(pando_queue_take_async(queues[i], 0, on_item, NULL), PANDO_OK);
	}
}

static int take(void)
{
	int before = taken;
	CHECK_IS(pando_queue_take_async(queues[0], 0, on_item, NULL), PANDO_OK);
	WAIT_UNTIL(taken > before);
	return number_of(items[before]);
}

/* Many items wait, and ever more are in progress. */
static void backlog(void)
{
	queues[0] = pando_queue_new(client, dir);
	for (int i = 0; i < length; i++)
		put(i, PANDO_QUEUE_PRIORITY);
	for (int i = 0; i < length - 1; i++)
		CHECK(take() == i);
	/* Free entries before and among the taken ones come before the last. */
	pando_item_back(items[length / 2]);
	items[length / 2] = NULL;
	put(-1, 0);
	CHECK(take() == -1);
	CHECK(take() == length / 2);
	CHECK(take() == length - 1);
}

/* Many consumers wait, and items come one at a time. */
static void idle_consumers(void)
{
	start_consumers(length);
	for (int i = 0; i < length; i++) {
		put(i, PANDO_QUEUE_PRIORITY);
		WAIT_UNTIL(taken > i);
		CHECK(taken == i + 1 && number_of(items[i]) == i);
	}
	WAIT_UNTIL(children_of("/takers") == length); /* one for each item, and no line */
}

/* Many consumers go for a full queue at once. */
static void rush(void)
{
	queues[0] = pando_queue_new(client, dir);
	for (int i = 0; i < length; i++)
		put(i, PANDO_QUEUE_PRIORITY);
	pando_queue_free(queues[0]);
	start_consumers(length);
	WAIT_UNTIL(taken == length);
	static bool seen[LENGTH_MAX];
	for (int i = 0; i < length; i++) {
		CHECK(!seen[number_of(items[i])]);
		seen[number_of(items[i])] = true;
	}
}

static void free_loser(struct pando *c, const struct pando_reply *reply, void *arg)
{
	pando_queue_free(queues[1]);
	queues[1] = NULL;
}

/* A take ends while its claim is on the way, and another consumer's claim has come first. */
static void loser_gives_up(void)
{
	queues[0] = pando_queue_new(client, dir);
	put(0, PANDO_QUEUE_PRIORITY);
	pando_queue_free(queues[0]);
	start_consumers(2);
	/* Answered after both have read their pages, and before their claims. */
	CHECK_IS(pando_exists_async(client, dir, NULL, 0, free_loser, NULL), PANDO_OK);
	WAIT_UNTIL(taken == 1 && closed == 1);
	CHECK_IS(await(pando_item_done_async(items[--taken], on_reply, NULL)), PANDO_OK);

	/* A claim that has won is undone. */
	put(1, PANDO_QUEUE_PRIORITY);
	queues[1] = pando_queue_new(client, dir);
	CHECK_IS(pando_queue_take_async(queues[1], 0, on_item, NULL), PANDO_OK);
	CHECK_IS(pando_exists_async(client, dir, NULL, 0, free_loser, NULL), PANDO_OK);
	WAIT_UNTIL(closed == 2);
	CHECK(take() == 1 && children_of("/takers") == 1);
}

/* Wakes the consumers in vain, and says how many nodes their line has while no item is taken. */
static int line_after_false_alarm(void)
{
	const char *path = below("/entries/other");
	CHECK_IS(await(pando_create_async(client, path, NULL, 0, on_reply, NULL)), PANDO_OK);
	CHECK_IS(await(pando_delete_async(client, path, -1, 0, on_reply, NULL)), PANDO_OK);
	return children_of("/takers");
}

/* Puts consumers of another session that will never take at the front of the line. */
static struct pando *pause_in_line(int count)
{
	struct pando *other = open_client();
	const struct pando_node place = { .flags = PANDO_EPHEMERAL | PANDO_SEQUENTIAL };
	for (int i = 0; i < count; i++)
		CHECK_IS(pando_create_async(
				 other, below("/takers/paused-lock-"), &place, 0, NULL, NULL),
			PANDO_OK);
	CHECK_IS(pando_sync(other, dir, 0), PANDO_OK);
	return other;
}

/* The first in the consumers' line is paused, and later the others' session ends. */
static void stalled(void)
{
	start_consumers(length);
	settle();
	struct pando *other = pause_in_line(1);
	WAIT_UNTIL(line_after_false_alarm() == length + 1);
	put(0, PANDO_QUEUE_PRIORITY);
	WAIT_UNTIL(taken == 1);
	CHECK_IS(await(pando_item_done_async(items[--taken], on_reply, NULL)), PANDO_OK);
	WAIT_UNTIL(line_after_false_alarm() == length);
	int number = 1;
	CHECK_IS(await(pando_queue_put_async(
			 queues[0], &number, sizeof number, 0, 500, on_reply, NULL)),
		PANDO_OK);
	WAIT_UNTIL(taken == 1);
	CHECK_IS(await(pando_item_done_async(items[--taken], on_reply, NULL)), PANDO_OK);
	int64_t session = pando_session_id(client);
	end_session_of(client);
	WAIT_UNTIL(pando_session_id(client) != session &&
		   pando_state(client) == PANDO_STATE_CONNECTED);
	WAIT_UNTIL(line_after_false_alarm() == length - 1);
	pando_close(client);
	CHECK(closed == length - 2);
	pando_close(other);
}

/* A take whose timeout is shorter than the delay at its place still gets the item. A slow machine may run out of the
 * timeout for other reasons, so this has as many attempts as it needs. */
static void short_timeout(void)
{
	queues[0] = pando_queue_new(client, dir);
	settle();
	struct pando *other = pause_in_line(length);
	for (int64_t until = pando_now(client) + PATIENCE; CHECK(pando_now(client) < until);) {
		timed_out = 0;
		CHECK_IS(pando_queue_take_async(queues[0], 2000, on_item, NULL), PANDO_OK);
		WAIT_UNTIL(timed_out > 0 || line_after_false_alarm() == length + 1);
		put(0, PANDO_QUEUE_PRIORITY);
		WAIT_UNTIL(timed_out + taken > 0);
		if (taken > 0)
			break;
		take();
		CHECK_IS(await(pando_item_done_async(items[--taken], on_reply, NULL)), PANDO_OK);
	}
	pando_close(other);
}

static bool writes_have_stopped(void)
{
	int64_t zxid = answer.zxid;
	settle();
	return answer.zxid == zxid;
}

/* A queue has the same directories with a line, and its consumers do not bring it back when it is deleted. */
static void deleted(void)
{
	start_consumers(length);
	WAIT_UNTIL(children_of("") == 4);
	WAIT_UNTIL(line_after_false_alarm() == length);
	CHECK(children_of("") == 4);
	CHECK_IS(await(pando_delete_recursive_async(client, dir, 0, 0, on_reply, NULL)), PANDO_OK);
	WAIT_UNTIL(writes_have_stopped());
	CHECK_IS(await(pando_exists_async(client, dir, NULL, 0, on_reply, NULL)), PANDO_NO_NODE);
}

/* The ACL does not let the consumers read their line. They do without, and stop trying. */
static void no_line(void)
{
	const struct pando_acl unreadable[] = { { PANDO_CREATE | PANDO_DELETE, "world", "anyone" },
		{ 0 } };
	start_consumers(length);
	WAIT_UNTIL(children_of("") == 4);
	CHECK_IS(await(pando_set_acl_async(
			 client, below("/takers"), unreadable, -1, 0, on_reply, NULL)),
		PANDO_OK);
	for (int i = 0; i < 4; i++) {
		line_after_false_alarm();
		settle();
	}
	WAIT_UNTIL(writes_have_stopped());
	for (int i = 0; i < length; i++)
		put(i, PANDO_QUEUE_PRIORITY);
	WAIT_UNTIL(taken == length);
}

int main(int argc, char **argv)
{
	static const struct {
		const char *name;
		void (*run)(void);
	} scenarios[] = { { "lock", lock }, { "election", election }, { "give-up", give_up },
		{ "writers", writers }, { "lookout", lookout }, { "read-write", read_write },
		{ "semaphore", semaphore }, { "backlog", backlog },
		{ "idle-consumers", idle_consumers }, { "rush", rush }, { "stalled", stalled },
		{ "short-timeout", short_timeout }, { "deleted", deleted },
		{ "loser-gives-up", loser_gives_up }, { "no-line", no_line }, { NULL, NULL } };
	size_t chosen = 0;
	while (argc == 4 && scenarios[chosen].name != NULL &&
		strcmp(scenarios[chosen].name, argv[2]) != 0)
		chosen++;
	length = argc == 4 ? atoi(argv[3]) : 0;
	if (length < 4 || length > LENGTH_MAX || scenarios[chosen].name == NULL) {
		fprintf(stderr, "usage: recipes_line HOST:PORT SCENARIO LENGTH\n");
		return 2;
	}
	servers = argv[1];
	CHECK_IS(pando_new(servers, &client), PANDO_OK);
	CHECK_IS(pando_set_session_timeout(client, TIMEOUT), PANDO_OK);
	CHECK_IS(pando_start(pando_ref(client)), PANDO_OK);
	WAIT_UNTIL(pando_state(client) == PANDO_STATE_CONNECTED);
	snprintf(dir, sizeof dir, "/line-%llx", (unsigned long long)pando_session_id(client));
	CHECK_IS(await(pando_create_async(client, dir, NULL, 0, on_reply, NULL)), PANDO_OK);
	scenarios[chosen].run();
	for (int i = 0; i < taken; i++)
		pando_item_free(items[i]);
	for (int i = 0; i < length; i++) {
		pando_grant_free(grants[i]);
		pando_queue_free(queues[i]);
	}
	pando_close(client);
	pando_unref(client);
	return check_sum();
}
