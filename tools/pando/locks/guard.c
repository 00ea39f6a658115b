#include "tools/pando/locks/guard.h"

#include <stdcountof.h>
#include <string.h>
#include <strings.h>

#include "tools/pando/locks/hold.h"

enum { GRACE_MS = 10000 };
enum { CHECK_INTERVAL_MS = 10000, CHECK_INTERVAL_MIN_MS = 100, CHECK_START_MS = 60000 };

/* ---- Signals ---- */

static const struct {
	const char *name;
	int number;
} forwardable[] = { { "HUP", SIGHUP }, { "QUIT", SIGQUIT }, { "USR1", SIGUSR1 },
	{ "USR2", SIGUSR2 }, { "ALRM", SIGALRM }, { "WINCH", SIGWINCH } };
static_assert(countof(forwardable) == GUARD_FORWARDABLE);

static bool add_signal(uint64_t *set, const char *name, size_t len)
{
	size_t prefix = strncasecmp(name, "SIG", 3) == 0 ? 3 : 0;
	for (size_t i = 0; i < GUARD_FORWARDABLE; i++)
		if (prefix + strlen(forwardable[i].name) == len &&
			strncasecmp(name + prefix, forwardable[i].name, len - prefix) == 0) {
			*set |= JOB_BIT(forwardable[i].number);
			return true;
		}
	return false;
}

static bool parse_signals(uint64_t *set, const char *list)
{
	while (list != NULL) {
		size_t len = strcspn(list, ",");
		if (!add_signal(set, list, len))
			return false;
		list = list[len] == ',' ? list + len + 1 : NULL;
	}
	return true;
}

struct guard_signals guard_ignore_forwarded(const struct run_guard *guard)
{
	const struct sigaction ignore = { .sa_handler = SIG_IGN };
	struct guard_signals previous;
	for (size_t i = 0; i < GUARD_FORWARDABLE; i++) {
		int sig = forwardable[i].number;
		sigaction(sig, guard->rules.forwarded & JOB_BIT(sig) ? &ignore : NULL,
			&previous.actions[i]);
	}
	return previous;
}

void guard_restore_signals(const struct guard_signals *previous)
{
	for (size_t i = 0; i < GUARD_FORWARDABLE; i++)
		sigaction(forwardable[i].number, &previous->actions[i], NULL);
}

/* ---- Options ---- */

bool guard_read_duration(struct app *a, const struct call *c, int option, int64_t *ret_ms)
{
	const char *text = call_value(c, option);
	if (text == NULL || duration_parse(text, 1000, ret_ms))
		return true;
	app_fail(a, USAGE, "%s: expected a duration such as 10s or 2m", text);
	return false;
}

static int read_health_options(struct app *a, const struct call *c, struct health_check_options *o)
{
	*o = (struct health_check_options){ call_value(c, OPT_CHECK), CHECK_INTERVAL_MS,
		CHECK_START_MS };
	if (o->script == NULL && (call_has(c, OPT_CHECK_INTERVAL) || call_has(c, OPT_CHECK_START)))
		return app_fail(a, USAGE, "--check-interval and --check-start need --check SCRIPT");
	if (o->script != NULL && *o->script == 0)
		return app_fail(a, USAGE, "--check is empty; give it a shell command");
	if (!guard_read_duration(a, c, OPT_CHECK_INTERVAL, &o->interval_ms) ||
		!guard_read_duration(a, c, OPT_CHECK_START, &o->start_ms))
		return USAGE;
	if (o->interval_ms < CHECK_INTERVAL_MIN_MS)
		return app_fail(a, USAGE, "--check-interval %s: expected at least %dms",
			call_value(c, OPT_CHECK_INTERVAL), CHECK_INTERVAL_MIN_MS);
	return OK;
}

int guard_read_options(struct app *a, const struct call *c, bool is_service, struct run_guard *ret)
{
	const char *signals = call_value(c, OPT_FORWARD);
	bool waits = call_has_named(c, "wait-all"), leaves = call_has_named(c, "no-wait-all");
	struct run_guard guard = { .rules.grace_ms = GRACE_MS };
	if (c->rest_n == 0)
		return app_fail(a, USAGE, "no command to run; add -- COMMAND");
	if (!guard_read_duration(a, c, OPT_GRACE, &guard.rules.grace_ms))
		return USAGE;
	if (!parse_signals(&guard.rules.forwarded, signals))
		return app_fail(a, USAGE,
			"--forward %s: expected a comma-separated list of HUP, QUIT, USR1, USR2, ALRM or WINCH",
			signals);
	if (waits && leaves)
		return app_fail(a, USAGE, "--wait-all and --no-wait-all cannot be combined");
	guard.rules.rest = waits ? JOB_WAIT_ALWAYS : leaves ? JOB_LEAVE : JOB_WAIT_AFTER_SUCCESS;
	/* A service may be a daemon itself, and so may whatever --wait-all is to wait for. */
	is_service |= call_has_named(c, "again") || call_has(c, OPT_CHECK) || signals != NULL ||
		      call_has_named(c, "slot") || waits;
	guard.rules.kind = is_service ? JOB_SERVICE : JOB_TASK;
	int r = read_health_options(a, c, &guard.health);
	if (r == OK)
		*ret = guard;
	return r;
}

/* ---- Time ---- */

static int64_t least(int64_t a, int64_t b) { return a < b ? a : b; }

/* The job has to be dead a safety margin before the session can expire. It gets SIGTERM its grace period earlier,
 * but at least half of the time that is left after a disconnect goes to reconnecting. */
struct guard_time guard_time_left(struct pando *client, int64_t noticed_ms, int64_t grace_ms)
{
	enum { MARGIN_MAX_MS = 1000 };
	int64_t timeout_ms = pando_session_timeout(client), left_ms = pando_session_left(client);
	int64_t margin_ms = least(timeout_ms / 16, MARGIN_MAX_MS);
	/* The client notices a silent server when at most a third of the timeout is left. */
	noticed_ms = noticed_ms > 0 ? noticed_ms : timeout_ms / 3;
	int64_t spare_ms = noticed_ms / 2 > margin_ms ? noticed_ms / 2 - margin_ms : 0;
	return (struct guard_time){ .left_ms = left_ms - margin_ms,
		.must_stop = left_ms <= margin_ms + least(spare_ms, grace_ms) };
}
