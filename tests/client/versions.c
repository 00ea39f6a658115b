/* libpando and its recipes with ZooKeeper 3.N: what that version knows works; what it does not know is refused by
 * name, again and again, and nothing else suffers.
 *
 *	versions HOST:PORT
 *
 * PANDO_TEST_ZOOKEEPER says which N it is (client_check.h). The last line is "N passed, N failed". */
#include <pando/cache.h>
#include <pando/grant.h>

#include "tests/lib/c/client_check.h"

static void count_reply(struct pando *c, const struct pando_reply *reply, void *arg)
{
	count_add(arg, reply->result != PANDO_OK, 0, pando_name(reply->result));
}
static void count_event(struct pando *c, const struct pando_event *event, void *arg)
{
	count_add(arg, 0, event->type, event->path);
}
static void count_state(struct pando *c, enum pando_state state, void *arg)
{
	count_add(arg, 0, state, "");
}

/* --- what came after 3.4 */

static int make(struct pando *c, struct pando_node node)
{
	int rc = pando_create(c, "/v/new", &node, 0, NULL);
	if (rc == PANDO_OK)
		CHECK_IS(pando_delete(c, "/v/new", -1, 0), PANDO_OK);
	return rc;
}
static int container(struct pando *c)
{
	return make(c, (struct pando_node){ .flags = PANDO_CONTAINER });
}
static int ttl(struct pando *c) { return make(c, (struct pando_node){ .ttl_ms = 1000000 }); }
static int count(struct pando *c) { return pando_count(c, "/v", 0, NULL); }
static int ephemerals(struct pando *c) { return pando_ephemerals(c, "/", 0, NULL); }
static int who_am_i(struct pando *c) { return pando_who_am_i(c, 0, NULL); }
static int reads(struct pando *c)
{
	struct pando_multi *m = pando_multi_new(c);
	pando_multi_get(m, "/v");
	int rc = pando_multi_run(c, m, 0, NULL);
	pando_multi_free(m);
	return rc;
}
static int lasting(struct pando *c)
{
	struct pando_watch *w = pando_watch_new(c, NULL, NULL);
	int rc = pando_watch_add(w, "/v", true, 0);
	pando_watch_free(w);
	return rc;
}

static const struct {
	const char *name;
	int since;
	int (*ask)(struct pando *c);
} newer[] = { { "container", 5, container }, { "ttl", 5, ttl }, { "count", 6, count },
	{ "ephemerals", 6, ephemerals }, { "reads", 6, reads }, { "lasting", 6, lasting },
	{ "who_am_i", 7, who_am_i } };
enum { NEWER = sizeof newer / sizeof *newer };

static void test_refused_by_name(void)
{
	struct pando *c;
	struct count states = COUNT_INIT;
	CHECK_IS(pando_new(servers, &c), PANDO_OK);
	CHECK_IS(pando_set_state_callback(c, count_state, &states), PANDO_OK);
	CHECK_IS(pando_start_thread(c), PANDO_OK);
	CHECK_IS(pando_wait(c, TIMEOUT), PANDO_OK);
	int64_t session = pando_session_id(c);
	CHECK_IS(pando_create(
			 c, "/v/mine", &(struct pando_node){ .flags = PANDO_EPHEMERAL }, 0, NULL),
		PANDO_OK);
	int refused = 0;
	for (int i = 0; i < 3 * NEWER; i++) {
		int rc = newer[i % NEWER].ask(c);
		bool known = since(newer[i % NEWER].since);
		refused += !known && i < NEWER;
		check_at(__FILE__, __LINE__, rc == (known ? PANDO_OK : PANDO_UNIMPLEMENTED),
			newer[i % NEWER].name, pando_name(rc));
	}
	CHECK_IS(pando_config(c, NULL, 0, NULL), since(5) ? PANDO_OK : PANDO_NO_NODE);
	/* in a multi it is a request that 3.4 cannot read */
	struct pando_multi *m = pando_multi_new(c);
	pando_multi_create(m, "/v/in", &(struct pando_node){ .flags = PANDO_CONTAINER });
	pando_multi_delete(m, "/v/in", -1);
	CHECK_IS(pando_multi_run(c, m, 0, NULL), since(5) ? PANDO_OK : PANDO_MARSHALLING_ERROR);
	pando_multi_free(m);
	/* each has cost a connection once, and no session */
	CHECK_IS(pando_sync(c, "/", 0), PANDO_OK);
	CHECK(states.kinds[PANDO_STATE_SUSPENDED] == refused);
	CHECK(states.kinds[PANDO_STATE_RECONNECTED] == refused);
	CHECK(pando_session_id(c) == session);
	CHECK_IS(pando_exists(c, "/v/mine", NULL, 0, NULL), PANDO_OK);
	pando_close(c);
}

/* The server closes the connection: no outcome of others may be lost with it, and none be in the wrong place. */
static void test_nobody_else_suffers(void)
{
	enum { EACH = 50 };
	struct pando *c = open_client();
	struct count good = COUNT_INIT, asked = COUNT_INIT;
	struct pando_node numbered = { .flags = PANDO_SEQUENTIAL | PANDO_EPHEMERAL };
	for (int i = 0; i < 4 * EACH; i++) {
		CHECK_IS(
			pando_create_async(c, "/v/n-", &numbered, 0, count_reply, &good), PANDO_OK);
		if (i == EACH)
			CHECK_IS(pando_who_am_i_async(c, 0, count_reply, &asked), PANDO_OK);
		CHECK_IS(pando_set_linearizable(c, i == 2 * EACH),
			PANDO_OK); /* with a sync in front */
		if (i == 2 * EACH)
			CHECK_IS(pando_count_async(c, "/v", 0, count_reply, &asked), PANDO_OK);
	}
	count_wait(&good, 4 * EACH);
	count_wait(&asked, 2);
	CHECK(good.bad == 0);
	CHECK(asked.bad == !since(6) + !since(7));
	struct pando_reply *r;
	CHECK_IS(pando_children(c, "/v", NULL, 0, &r), PANDO_OK);
	CHECK(r->names_count == 4 * EACH);
	pando_reply_free(r);
	pando_close(c);
}

static void test_watches_outlive_a_connection(void)
{
	struct pando *c = open_client(), *other = open_client();
	struct count once = COUNT_INIT, stays = COUNT_INIT;
	CHECK_IS(pando_create(c, "/v/w", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_get(c, "/v/w", pando_watch_new(c, count_event, &once), 0, NULL), PANDO_OK);
	CHECK_IS(pando_children(c, "/v/w", pando_watch_new(c, count_event, &once), 0, NULL),
		PANDO_OK);
	CHECK_IS(pando_exists(c, "/v/none", pando_watch_new(c, count_event, &once), 0, NULL),
		PANDO_NO_NODE);
	struct pando_watch *w = pando_watch_new(c, count_event, &stays);
	CHECK_IS(pando_watch_add(w, "/v/w", false, 0), since(6) ? PANDO_OK : PANDO_UNIMPLEMENTED);
	CHECK_IS(who_am_i(c), since(7) ? PANDO_OK : PANDO_UNIMPLEMENTED);
	CHECK_IS(pando_sync(c, "/", 0), PANDO_OK);
	CHECK(stays.n == (since(6) && !since(7))); /* it may have missed something */
	CHECK(once.n == 0);
	CHECK_IS(pando_set(other, "/v/w", "x", 1, -1, 0, NULL), PANDO_OK);
	CHECK_IS(pando_create(other, "/v/w/x", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_create(other, "/v/none", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_sync(c, "/", 0), PANDO_OK);
	CHECK(once.n == 3 && once.kinds[PANDO_EVENT_CHANGED] == 1 &&
		once.kinds[PANDO_EVENT_CHILDREN] == 1 && once.kinds[PANDO_EVENT_CREATED] == 1);
	CHECK(stays.kinds[PANDO_EVENT_CHANGED] == since(6) &&
		stays.kinds[PANDO_EVENT_CHILDREN] == since(6));
	CHECK_IS(pando_delete(c, "/v/none", -1, 0), PANDO_OK);
	CHECK_IS(pando_delete(c, "/v/w/x", -1, 0), PANDO_OK);
	CHECK_IS(pando_delete(c, "/v/w", -1, 0), PANDO_OK);
	pando_close(other);
	pando_close(c);
}

static void test_recipes(void)
{
	struct pando *c = open_client();
	/* its nodes are containers where there are any */
	struct pando_grant *lock = pando_lock_new(c, "/v/deep/lock", NULL);
	CHECK_IS(pando_grant_take(lock, PATIENCE), PANDO_OK);
	pando_grant_free(lock);
	struct pando_cache *cache = pando_cache_new(c, "/v", NULL, NULL);
	CHECK_IS(pando_cache_wait(cache, PATIENCE), since(6) ? PANDO_OK : PANDO_UNIMPLEMENTED);
	pando_cache_free(cache);
	pando_close(c);
}

int main(int argc, char **argv)
{
	if (argc != 2) {
		fprintf(stderr, "usage: versions HOST:PORT\n");
		return 2;
	}
	servers = argv[1];
	struct pando *c = open_client();
	CHECK_IS(pando_create(c, "/v", NULL, 0, NULL), PANDO_OK);
	pando_close(c);
	test_refused_by_name();
	test_nobody_else_suffers();
	test_watches_outlive_a_connection();
	test_recipes();
	return check_sum();
}
