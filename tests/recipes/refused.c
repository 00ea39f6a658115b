/* Recipes whose nodes an ACL or a missing chroot forbids: they report it, and neither spin nor hang.
 *
 *	recipes_refused HOST:PORT */
#include <pando/barrier.h>
#include <pando/grant.h>
#include <pando/member.h>
#include <pando/queue.h>

#include "tests/lib/c/client_check.h"

static const struct pando_acl read_only[] = { { PANDO_READ, "world", "anyone" }, { 0 } };
static const struct pando_acl unreadable[] = { { PANDO_WRITE, "world", "anyone" }, { 0 } };

/* Every kind of recipe that creates its directory when it is missing. */
static void expect_result(struct pando *c, const char *dir, int result)
{
	struct pando_grant *lock = pando_lock_new(c, dir, NULL);
	CHECK_IS(pando_grant_take(lock, PATIENCE), result);
	pando_grant_free(lock);

	struct pando_grant *semaphore = pando_semaphore_new(c, dir, 2, NULL);
	CHECK_IS(pando_grant_take(semaphore, PATIENCE), result);
	pando_grant_free(semaphore);

	char path[700];
	snprintf(path, sizeof path, "%s/party", dir);
	struct pando_double_barrier *barrier = pando_double_barrier_new(c, path, 1, NULL);
	CHECK_IS(pando_double_barrier_enter(barrier, PATIENCE), result);
	pando_double_barrier_free(barrier);

	snprintf(path, sizeof path, "%s/members/ann", dir);
	struct pando_member *member = pando_member_new(c, path, NULL, 0, NULL, NULL);
	CHECK_IS(pando_member_wait(member, PATIENCE), result);
	pando_member_free(member);
}

static void test_forbidden_directory(struct pando *c)
{
	CHECK_IS(pando_create(c, "/closed", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_create(c, "/closed/open", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_set_acl(c, "/closed", read_only, PANDO_ANY_VERSION, 0, NULL), PANDO_OK);
	expect_result(c, "/closed/a", PANDO_NO_AUTH);
	expect_result(c, "/closed/a/b", PANDO_NO_AUTH);
	/* Creating an ancestor that exists is refused too, and does not matter. */
	expect_result(c, "/closed/open/a/b", PANDO_OK);
	/* So long a path is created node by node, as every path is with ZooKeeper. */
	char dir[600];
	snprintf(dir, sizeof dir, "/closed/a/%0550d", 0);
	expect_result(c, dir, PANDO_NO_AUTH);
	snprintf(dir, sizeof dir, "/closed/open/c/%0550d", 0);
	expect_result(c, dir, PANDO_OK);
}

static void test_refusal_is_not_remembered(struct pando *c)
{
	const struct pando_acl admin[] = { { PANDO_ADMIN, "world", "anyone" }, { 0 } };
	const struct pando_acl all[] = { { PANDO_ALL, "world", "anyone" }, { 0 } };
	CHECK_IS(
		pando_create(c, "/later", &(struct pando_node){ .acl = admin }, 0, NULL), PANDO_OK);
	struct pando_grant *lock = pando_lock_new(c, "/later/lock", NULL);
	CHECK_IS(pando_grant_take(lock, PATIENCE), PANDO_NO_AUTH);
	struct pando_queue *queue = pando_queue_new(c, "/later/queue");
	CHECK_IS(pando_set_acl(c, "/later", all, PANDO_ANY_VERSION, 0, NULL), PANDO_OK);
	CHECK_IS(pando_grant_take(lock, PATIENCE), PANDO_OK);
	CHECK_IS(pando_queue_put(queue, "", 0, 0, 0, PATIENCE), PANDO_OK);
	pando_queue_free(queue);
	pando_grant_free(lock);
}

static void test_missing_chroot(void)
{
	char rooted[300];
	struct pando *c;
	snprintf(rooted, sizeof rooted, "%s/nowhere", servers);
	if (!CHECK_IS(pando_connect(rooted, TIMEOUT, &c), PANDO_OK))
		return;
	expect_result(c, "/a", PANDO_NO_NODE);
	struct pando_member *member = pando_member_new(c, "/ann", NULL, 0, NULL, NULL);
	CHECK_IS(pando_member_wait(member, PATIENCE), PANDO_NO_NODE);
	pando_member_free(member);
	pando_close(c);
}

struct leaving {
	struct pando *client;
	struct pando_grant *waiter;
	struct count events;
};

static void on_event(struct pando_grant *grant, enum pando_grant_event event, void *arg)
{
	count_kind(arg, (int)event);
}

static void delete_nearest(struct pando *c, const struct pando_reply *reply, void *arg)
{
	CHECK_IS(pando_delete_async(
			 c, "/hidden/b-lock-0000000001", PANDO_ANY_VERSION, 0, NULL, NULL),
		PANDO_OK);
}

/* The delete goes out right after the waiter's request for its page, and so before its reads. */
static void ask_and_delete(void *arg)
{
	struct leaving *leaving = arg;
	CHECK_IS(pando_grant_ask(leaving->waiter), PANDO_OK);
	CHECK_IS(pando_exists_async(leaving->client, "/", NULL, 0, delete_nearest, NULL), PANDO_OK);
}

/* The nearest contender leaves before the waiter learns that it may not watch the next. */
static void test_unreadable_contender(struct pando *c)
{
	struct pando_node node = { .acl = unreadable, .flags = PANDO_SEQUENTIAL };
	CHECK_IS(pando_create(c, "/hidden", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_create(c, "/hidden/a-lock-", &node, 0, NULL), PANDO_OK);
	node.acl = NULL;
	CHECK_IS(pando_create(c, "/hidden/b-lock-", &node, 0, NULL), PANDO_OK);
	struct leaving leaving = { .client = c, .events = COUNT_INIT };
	leaving.waiter = pando_lock_new(c, "/hidden",
		&(struct pando_grant_options){ .fn = on_event, .arg = &leaving.events });
	CHECK_IS(pando_run(c, ask_and_delete, &leaving), PANDO_OK);
	count_wait_kind(&leaving.events, PANDO_GRANT_FAILED, 1);
	CHECK_IS(pando_grant_result(leaving.waiter), PANDO_NO_AUTH);
	pando_grant_free(leaving.waiter);
}

int main(int argc, char **argv)
{
	if (argc != 2) {
		fprintf(stderr, "usage: recipes_refused HOST:PORT\n");
		return 2;
	}
	servers = argv[1];
	struct pando *c = open_client();
	test_forbidden_directory(c);
	test_refusal_is_not_remembered(c);
	test_missing_chroot();
	test_unreadable_contender(c);
	pando_close(c);
	return check_sum();
}
