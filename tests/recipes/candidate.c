/* What a scheduler needs of a grant: a wait that a signal ends, a confirmed release, fenced writes and an observer.
 *
 *	recipes_candidate HOST:PORT */
#include <pando/grant.h>
#include <signal.h>

#include "tests/lib/c/client_check.h"

static const struct pando_acl read_only[] = { { PANDO_READ | PANDO_ADMIN, "world", "anyone" },
	{ 0 } };

static size_t count_children(struct pando *c, const char *path)
{
	struct pando_reply *reply;
	size_t count = CHECK_IS(pando_children(c, path, NULL, 0, &reply), PANDO_OK)
			       ? reply->names_count
			       : 0;
	pando_reply_free(reply);
	return count;
}

static struct pando_grant *standby;

static void on_signal(int number) { pando_grant_interrupt(standby); }

static void *stand_by(void *arg)
{
	CHECK_IS(pando_grant_take(standby, PATIENCE), PANDO_INTERRUPTED);
	return NULL;
}

static void test_interrupt(struct pando *c)
{
	struct pando_grant *leader = pando_leader_new(c, "/signal", NULL);
	standby = pando_leader_new(c, "/signal", NULL);
	sigaction(SIGUSR1, &(struct sigaction){ .sa_handler = on_signal, .sa_flags = SA_RESTART },
		NULL);
	CHECK_IS(pando_grant_take(leader, PATIENCE), PANDO_OK);
	for (int to_waiter = 0; to_waiter < 2; to_waiter++) {
		pthread_t waiter;
		pthread_create(&waiter, NULL, stand_by, NULL);
		while (count_children(c, "/signal") == 1)
			;
		pthread_kill(to_waiter ? waiter : pthread_self(), SIGUSR1);
		pthread_join(waiter, NULL);
		CHECK(count_children(c, "/signal") == 1);
	}
	pando_grant_free(leader);
	/* A signal just before the wait is not lost, and ends only one. */
	raise(SIGUSR1);
	stand_by(NULL);
	CHECK_IS(pando_grant_take(standby, PATIENCE), PANDO_OK);
	raise(SIGUSR1);
	CHECK(pando_grant_held(standby));
	pando_grant_free(standby);
}

static void test_release(struct pando *c, struct pando *other)
{
	struct pando_grant *lock = pando_lock_new(c, "/release", NULL);
	struct pando_grant *next = pando_lock_new(other, "/release", NULL);
	CHECK_IS(pando_grant_release(lock, PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_take(next, PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_release(next, PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_try(lock), PANDO_OK);
	CHECK_IS(pando_set_acl(c, "/release", read_only, PANDO_ANY_VERSION, 0, NULL), PANDO_OK);
	CHECK_IS(pando_grant_release(lock, PATIENCE), PANDO_NO_AUTH);
	pando_grant_free(lock);
	CHECK_IS(pando_set_acl(c, "/release", NULL, PANDO_ANY_VERSION, 0, NULL), PANDO_OK);
	CHECK_IS(pando_grant_take(next, PATIENCE), PANDO_OK);
	pando_grant_free(next);
}

static void test_fenced_set(struct pando *c)
{
	struct pando_reply *reply;
	struct pando_grant *lock = pando_lock_new(c, "/fence", NULL);
	CHECK_IS(pando_fenced_set(lock, "/value", "0", 1, 0), PANDO_NOT_HELD);
	CHECK_IS(pando_grant_take(lock, PATIENCE), PANDO_OK);
	CHECK_IS(pando_fenced_set(lock, "/value", "1", 1, 0), PANDO_OK);
	CHECK_IS(pando_fenced_set(lock, "/value", "2", 1, 0), PANDO_OK);
	CHECK_IS(pando_fenced_set(lock, "/no/parent", "", 0, 0), PANDO_NO_NODE);
	CHECK_IS(pando_fenced_set(lock, NULL, "", 0, 0), PANDO_INVALID);
	CHECK_IS(pando_delete_async(c, pando_grant_node(lock), PANDO_ANY_VERSION, 0, NULL, NULL),
		PANDO_OK);
	CHECK_IS(pando_fenced_set(lock, "/value", "3", 1, 0), PANDO_NOT_HELD);
	if (CHECK_IS(pando_get(c, "/value", NULL, 0, &reply), PANDO_OK))
		CHECK_TEXT(reply->data, "2");
	pando_reply_free(reply);
	pando_grant_free(lock);
}

static void on_leader(struct pando_observer *o, int result, const pando_holder *leader, void *arg)
{
	count_add(arg, result != PANDO_OK, 0, leader != NULL ? leader->id : "nobody");
}

static void expect_leader(struct count *seen, int reports, const char *id)
{
	count_wait(seen, reports);
	CHECK_TEXT(seen->last, id);
}

static void test_observer(struct pando *c, struct pando *other)
{
	struct count seen = COUNT_INIT;
	struct pando_observer *observer = pando_observer_new(other, "/seen", on_leader, &seen);
	struct pando_grant *ann =
		pando_leader_new(c, "/seen", &(struct pando_grant_options){ .id = "ann" });
	struct pando_grant *bob =
		pando_leader_new(c, "/seen", &(struct pando_grant_options){ .id = "bob" });
	expect_leader(&seen, 1, "nobody");
	CHECK_IS(pando_grant_take(ann, PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_ask(bob), PANDO_OK);
	expect_leader(&seen, 2, "ann");
	CHECK(count_children(c, "/seen") == 2);
	pando_grant_free(ann);
	expect_leader(&seen, 3, "bob");
	pando_grant_free(bob);
	expect_leader(&seen, 4, "nobody");
	pando_observer_free(observer);
	CHECK(seen.n == 4 && seen.bad == 0);
}

static void free_grant(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	pando_grant_free(g);
}

static void test_free_during_take(struct pando *c)
{
	struct pando_grant *g =
		pando_lock_new(c, "/freed", &(struct pando_grant_options){ .fn = free_grant });
	CHECK_IS(pando_grant_take(g, PATIENCE), PANDO_OK);
}

int main(int argc, char **argv)
{
	if (argc != 2) {
		fprintf(stderr, "usage: recipes_candidate HOST:PORT\n");
		return 2;
	}
	servers = argv[1];
	struct pando *c = open_client(), *other = open_client();
	test_interrupt(c);
	test_release(c, other);
	test_fenced_set(c);
	test_observer(c, other);
	test_free_during_take(c);
	pando_close(other);
	pando_close(c);
	return check_sum();
}
