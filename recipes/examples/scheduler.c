/* A scheduler with standbys that take over.
 *
 *	scheduler HOST:PORT[,...] NAME
 *
 * Start several: one leads and records each run of its job, and the others wait. Kill the leader,
 * or pause it (SIGSTOP) for longer than its session timeout, and another continues from the last
 * recorded run. Each record is a fenced write, so the server refuses whatever the old leader tries
 * to write when it wakes up: no run is recorded twice, and none is skipped.
 *
 * Compile with: cc scheduler.c $(pkg-config --cflags --libs libpando-recipes) */
#include <inttypes.h>
#include <pando/grant.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define SESSION_MS 6000
#define GRACE_MS 1000
#define LAST_RUN "/scheduler/last-run"

static volatile sig_atomic_t stopping;
static void stop(int signal_number) { stopping = signal_number; }

/* The fenced write: the check and the set are one transaction. */
static int record_run(struct pando *c, struct pando_grant *leadership, long run)
{
	char text[32];
	int len = snprintf(text, sizeof text, "%ld", run);
	struct pando_multi *m = pando_multi_new(c);
	pando_multi_check_grant(m, leadership);
	pando_multi_set(m, LAST_RUN, text, (size_t)len, PANDO_ANY_VERSION);
	int result = pando_multi_run(c, m, SESSION_MS, NULL);
	pando_multi_free(m);
	return result;
}

static int read_last_run(struct pando *c, long *ret_run)
{
	struct pando_reply *reply = NULL;
	int result = pando_create(c, LAST_RUN, NULL, SESSION_MS, NULL);
	if (result == PANDO_OK || result == PANDO_NODE_EXISTS)
		result = pando_get(c, LAST_RUN, NULL, SESSION_MS, &reply);
	if (result == PANDO_OK)
		*ret_run = reply->data != NULL ? atol(reply->data) : 0;
	pando_reply_free(reply);
	return result;
}

/* Returns when leadership is lost, a request fails, or the program is told to stop. */
static int lead(struct pando *c, struct pando_grant *leadership, const char *name)
{
	long run = 0;
	int result = read_last_run(c, &run);
	if (result != PANDO_OK)
		return result;
	printf("%s leads with token %" PRId64 ", after run %ld\n", name,
		pando_grant_fence(leadership), run);
	while (!stopping && pando_grant_held(leadership)) {
		/* Do the job here. */
		result = record_run(c, leadership, ++run);
		if (result != PANDO_OK)
			return result;
		printf("%s: run %ld\n", name, run);
		nanosleep(&(struct timespec){ .tv_nsec = 100000000 }, NULL);
	}
	return PANDO_OK;
}

/* If this process dies, its session ends after the grace period instead of the timeout. */
static int start_client(const char *servers, struct pando **ret_client)
{
	int result = pando_new(servers, ret_client);
	if (result != PANDO_OK)
		return result;
	pando_set_session_timeout(*ret_client, SESSION_MS);
	pando_set_session_grace(*ret_client, GRACE_MS);
	result = pando_start_thread(*ret_client);
	return result == PANDO_OK ? pando_wait(*ret_client, SESSION_MS) : result;
}

int main(int argc, char **argv)
{
	struct pando *c = NULL;
	if (argc != 3) {
		fprintf(stderr, "usage: scheduler HOST:PORT[,...] NAME\n");
		return 2;
	}
	setvbuf(stdout, NULL, _IOLBF, 0);
	signal(SIGTERM, stop);
	signal(SIGINT, stop);
	int result = start_client(argv[1], &c);
	if (result != PANDO_OK) {
		fprintf(stderr, "%s: %s\n", argv[1], pando_text(result));
		pando_close(c);
		return 1;
	}
	struct pando_grant *leadership = pando_leader_new(
		c, "/scheduler/leader", &(struct pando_grant_options){ .id = argv[2] });
	while (!stopping && leadership != NULL) {
		/* Wait a second at a time, to notice a signal. */
		result = pando_grant_take(leadership, 1000);
		if (result == PANDO_OK)
			result = lead(c, leadership, argv[2]);
		pando_grant_drop(leadership);
		if (result != PANDO_OK && result != PANDO_TIMED_OUT) {
			fprintf(stderr, "%s: %s; retrying\n", argv[2], pando_text(result));
			nanosleep(&(struct timespec){ .tv_sec = 1 }, NULL);
		}
	}
	pando_grant_free(leadership);
	pando_close(c);
	return 0;
}
