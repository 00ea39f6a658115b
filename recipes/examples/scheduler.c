/* scheduler HOST:PORT[,...] NAME: a scheduler with standbys that take over.
 *
 * Start several. Kill or pause the leader, and another continues from the last recorded run. Each
 * record is a fenced write, so an old leader that wakes up cannot record a run a second time.
 *
 * For a secure ensemble, set PANDO_CA and PANDO_AUTH_FILE, as for the pando command.
 *
 * Compile with: cc scheduler.c $(pkg-config --cflags --libs libpando-recipes) */
#include <err.h>
#include <pando/grant.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define LAST_RUN "/app/scheduler/last-run"

static struct pando_grant *leadership;
static volatile sig_atomic_t stopping;
static atomic_bool revoked;

static void stop(int signal_number)
{
	if (!stopping)
		pando_grant_interrupt(leadership);
	stopping = signal_number;
}

/* After `pando revoke`, the leader finishes its run and goes to the end of the queue. */
static void on_event(struct pando_grant *grant, enum pando_grant_event event, void *arg)
{
	(void)grant;
	(void)arg;
	if (event == PANDO_GRANT_ASKED)
		revoked = true;
}

static int lead(struct pando *c, const char *name)
{
	struct pando_reply *last;
	int result = pando_get(c, LAST_RUN, NULL, 6000, &last);
	long run = result == PANDO_OK && last->data != NULL ? atol(last->data) : 0;
	pando_reply_free(last);
	if (result != PANDO_OK && result != PANDO_NO_NODE)
		return result;
	long long token = pando_grant_fence(leadership);
	printf("%s leads with token %lld, after run %ld\n", name, token, run);
	for (char text[32]; !stopping && !revoked && pando_grant_held(leadership); usleep(100000)) {
		/* Do the job here. */
		size_t len = (size_t)snprintf(text, sizeof text, "%ld", ++run);
		result = pando_fenced_set(leadership, LAST_RUN, text, len, 6000);
		if (result != PANDO_OK)
			return result;
		printf("%s: run %ld\n", name, run);
	}
	return PANDO_OK;
}

static void give_up(struct pando *c, const char *what)
{
	char why[600];
	pando_trouble(c, why, sizeof why);
	errx(1, "cannot %s: %s", what, why);
}

int main(int argc, char **argv)
{
	struct pando *c;
	if (argc != 3 || pando_new(argv[1], &c) != PANDO_OK)
		errx(2, "usage: scheduler HOST:PORT[,...] NAME");
	/* The library reads the file again for each connection, so a new password needs no restart. */
	const char *auth_file = getenv("PANDO_AUTH_FILE");
	if (auth_file != NULL && pando_set_auth_file(c, auth_file) != PANDO_OK)
		give_up(c, "log in");
	pando_set_session_timeout(c, 6000);
	pando_set_session_grace(c, 1000); /* if this process dies, a standby waits only so long */
	struct pando_grant_options options = { .fn = on_event, .id = argv[2] };
	if (pando_start_thread(c) != PANDO_OK || pando_wait(c, 6000) != PANDO_OK ||
		(leadership = pando_leader_new(c, "/app/scheduler/leader", &options)) == NULL)
		give_up(c, "connect");
	setlinebuf(stdout);
	signal(SIGTERM, stop);
	signal(SIGINT, stop);
	int result;
	while ((result = pando_grant_take(leadership, PANDO_FOREVER)) != PANDO_INTERRUPTED) {
		if (result == PANDO_OK) {
			result = lead(c, argv[2]);
			printf("%s steps down\n", argv[2]);
		}
		pando_grant_drop(leadership);
		revoked = false;
		if (pando_login_refused(c))
			give_up(c, "log in");
		if (result != PANDO_OK) {
			warnx("%s; retrying", pando_text(result));
			sleep(1);
		}
	}
	pando_grant_free(leadership);
	pando_close(c);
}
