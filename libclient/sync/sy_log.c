/* The messages for the program's log. Everything here runs under the guard, where callbacks run. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "libclient/sync/sy_int.h"

/* Nothing is logged after the last state, when the program may have freed the log's argument. */
static bool is_logging(const struct pando *c)
{
	return c->log.fn != NULL && c->cl != NULL && !cl_over(c->cl);
}

void pando_guard_log(struct pando *c, enum pando_log_level level, const char *message)
{
	if (!is_logging(c))
		return;
	const struct client_log log = c->log;
	pando_guard_suspend(c);
	log.fn(c, level, message, log.arg);
	pando_guard_resume(c);
}

__attribute__((format(printf, 3, 4))) static void log_format(
	struct pando *c, enum pando_log_level level, const char *format, ...)
{
	char message[LP_TEXT_BYTES + 200];
	va_list ap;
	va_start(ap, format);
	vsnprintf(message, sizeof message, format, ap);
	va_end(ap);
	pando_guard_log(c, level, message);
}

void log_failure(void *client, const char *text)
{
	pando_guard_log(client, PANDO_LOG_WARNING, text);
}

void log_state(struct pando *c, enum pando_state state)
{
	if (state == PANDO_STATE_CONNECTED)
		c->log.session_id = cl_session_id(c->cl);
	if (!is_logging(c))
		return;
	uint64_t id = (uint64_t)(c->log.session_id ?: c->config.session_id);
	if (state == PANDO_STATE_CONNECTED || state == PANDO_STATE_RECONNECTED)
		log_format(c, PANDO_LOG_INFO, "%s to %s with session 0x%" PRIx64 ", timeout %d ms",
			state == PANDO_STATE_CONNECTED ? "connected" : "reconnected",
			c->lp.server_text, id, pando_session_timeout(c));
	else if (state == PANDO_STATE_SUSPENDED)
		log_format(c, PANDO_LOG_WARNING,
			"disconnected from %s; session 0x%" PRIx64 " is safe for another %" PRId64
			" ms",
			c->lp.server_text, id, pando_session_left(c));
	else if (state == PANDO_STATE_EXPIRED)
		log_format(c, PANDO_LOG_ERROR,
			"session 0x%" PRIx64 " has expired; its locks and ephemeral nodes are lost",
			id);
}

/* The client pings after a third of the lease and waits for another, so it has one third to spare. */
static bool log_stall(struct pando *c, const char *what, int64_t stall_ms, const char *advice)
{
	int grace_ms = pando_session_grace(c), lease_ms = grace_ms ?: pando_session_timeout(c);
	if (stall_ms <= lease_ms / 3)
		return false;
	log_format(c, stall_ms >= lease_ms ? PANDO_LOG_ERROR : PANDO_LOG_WARNING,
		"%s for %" PRId64 " ms, and the session's %s is %d ms, so locks may be lost; %s",
		what, stall_ms, grace_ms != 0 ? "grace period" : "timeout", lease_ms, advice);
	return true;
}

void log_callback_begins(struct pando *c) { c->log.callback_ms = is_logging(c) ? lp_now_ms() : 0; }

void log_callback_ended(struct pando *c)
{
	if (c->log.callback_ms != 0 &&
		log_stall(c, "a callback blocked the client", lp_now_ms() - c->log.callback_ms,
			"move slow work to another thread"))
		c->log.due_ms = c->log.turn_ms = lp_now_ms(); /* it is not reported twice */
}

void log_turn_begins(struct pando *c)
{
	c->log.turn_ms = is_logging(c) ? lp_now_ms() : 0;
	if (c->log.turn_ms != 0 && c->log.due_ms != 0)
		log_stall(c, "the client was held up", c->log.turn_ms - c->log.due_ms,
			c->threaded ? "look for a pause of the process, or many slow callbacks"
				    : "look for a pause of the process, or a late pando_process");
}

void log_turn_ended(struct pando *c)
{
	int64_t due_ms = c->log.turn_ms != 0 ? cl_due_ms(c->cl) : 0;
	c->log.due_ms = due_ms > c->log.turn_ms ? due_ms : c->log.turn_ms;
}

static void do_nothing(void *arg) {}

int pando_set_log_callback(struct pando *c, pando_log_fn *fn, void *arg)
{
	int err = handle_check(c);
	if (err != 0)
		return err;
	const struct pando_guard guard = pando_guard_enter(c);
	bool replaces = c->log.fn != NULL;
	c->log.fn = fn;
	c->log.arg = arg;
	pando_guard_leave(&guard);
	return replaces ? pando_run(c, do_nothing, NULL) : PANDO_OK;
}
