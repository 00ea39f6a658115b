/* Trying a semaphore while others are acquiring it. */
#include <pando/grant.h>

#include "tests/lib/c/client_check.h"

enum { CONTENDERS = 5 };

static void count_event(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	count_kind(arg, (int)event);
}

static void try_all(void *arg)
{
	struct pando_grant **grants = arg;
	for (int i = 0; i < CONTENDERS; i++)
		CHECK_IS(pando_grant_ask_now(grants[i]), PANDO_OK);
}

static void simultaneous_tries(struct pando *c, const char *path, int leases, int winners)
{
	struct count events = COUNT_INIT;
	struct pando_grant *grants[CONTENDERS];
	for (int i = 0; i < CONTENDERS; i++)
		grants[i] = pando_semaphore_new(c, path, leases,
			&(struct pando_grant_options){ .fn = count_event, .arg = &events });
	CHECK_IS(pando_run(c, try_all, grants), PANDO_OK);
	count_wait(&events, CONTENDERS);
	CHECK(events.kinds[PANDO_GRANT_TAKEN] == winners);
	for (int i = 0; i < CONTENDERS; i++)
		pando_grant_free(grants[i]);
}

static void try_behind_a_waiter(struct pando *c)
{
	struct pando_grant *grants[3];
	for (int i = 0; i < 3; i++)
		grants[i] = pando_semaphore_new(c, "/full", 1, NULL);
	CHECK_IS(pando_grant_take(grants[0], PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_ask(grants[1]), PANDO_OK);
	CHECK_IS(pando_grant_try(grants[2]), PANDO_TIMED_OUT);
	for (int i = 0; i < 3; i++)
		pando_grant_free(grants[i]);
}

static void try_behind_a_stalled_contender(struct pando *c)
{
	struct pando *brief;
	if (!CHECK_IS(pando_connect(servers, 10000, &brief), PANDO_OK))
		return;
	struct pando_grant *gate = pando_lock_new(c, "/stalled/locks", NULL);
	struct pando_grant *lease = pando_semaphore_new(brief, "/stalled", 2, NULL);
	CHECK_IS(pando_grant_take(gate, PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_try(lease), PANDO_TIMED_OUT);
	pando_grant_free(gate);
	CHECK_IS(pando_grant_take(lease, PATIENCE), PANDO_OK);
	pando_grant_free(lease);
	pando_close(brief);
}

static void count_warning(struct pando *c, enum pando_log_level level, const char *text, void *arg)
{
	if (strstr(text, "allows 2 at once, but another contender allows 1") != NULL)
		count_kind(arg, 0);
}

/* First beside a holder, and then behind a standby. */
static void other_limits_are_logged(struct pando *c)
{
	struct count warnings = COUNT_INIT;
	struct pando_grant *grants[4];
	pando_set_log_callback(c, count_warning, &warnings);
	for (int i = 0; i < 4; i++)
		grants[i] = pando_slot_new(c, "/disputed", 1 + i % 2, NULL);
	CHECK_IS(pando_grant_take(grants[0], PATIENCE), PANDO_OK);
	CHECK_IS(pando_grant_take(grants[1], PATIENCE), PANDO_OK);
	CHECK(warnings.kinds[0] == 1);
	CHECK_IS(pando_grant_ask(grants[2]), PANDO_OK);
	CHECK_IS(pando_grant_try(grants[3]), PANDO_TIMED_OUT);
	CHECK(warnings.kinds[0] == 2);
	for (int i = 0; i < 4; i++)
		pando_grant_free(grants[i]);
	pando_set_log_callback(c, NULL, NULL);
}

int main(int argc, char **argv)
{
	if (argc != 2) {
		fprintf(stderr, "usage: recipes_semaphore HOST:PORT\n");
		return 2;
	}
	servers = argv[1];
	struct pando *c = open_client();
	simultaneous_tries(c, "/plenty", 10, CONTENDERS);
	simultaneous_tries(c, "/scarce", 3, 3);
	CHECK_IS(pando_semaphore_resize(c, "/counted", 4, 0), PANDO_OK);
	simultaneous_tries(c, "/counted", 0, 4);
	try_behind_a_waiter(c);
	other_limits_are_logged(c);
	try_behind_a_stalled_contender(c);
	pando_close(c);
	return check_sum();
}
