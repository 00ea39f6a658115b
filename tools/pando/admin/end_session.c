#include "tools/pando/admin/end_session.h"

#include <stdio.h>

#include "tools/pando/cli/ask_auto.h"

static int explain(struct app *a, int result, const char *session)
{
	switch (result) {
	case PANDO_NO_AUTH:
		return app_fail(a, NOT_ALLOWED,
			"only its owner and administrators may end a session; log in with every account and "
			"certificate that its client has, or as the super user");
	case PANDO_NO_NODE:
		return app_fail(a, NO_NODE,
			"there is no session %s; if it has ended, `why --session %s` says how",
			session, session);
	case PANDO_BAD_ARGUMENTS:
		return app_fail(a, FAILED, "session %s is this command's own", session);
	case PANDO_UNIMPLEMENTED:
		return app_fail(a, FAILED, "ending a session needs pandod as the server");
	default:
		return app_refused(a, result, NULL);
	}
}

static void show(struct app *a, const char *session, bool now, int64_t timeout_ms)
{
	struct out *o = &a->out;
	double seconds = (double)timeout_ms / 1000;
	char text[120];
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "session", session);
		js_put_bool(o, "ended", now);
		js_put_i64(o, "timeout", timeout_ms);
		js_close(o, '}');
		js_end(o);
	} else {
		snprintf(text, sizeof text,
			"is disconnected, and expires after its timeout of %g s", seconds);
		out_fmt(o, "session %s %s\n", session, now ? "has ended" : text);
	}
	if (now)
		app_warn(a,
			"its client may trust its locks for up to %g s more, so each of them can have two "
			"holders; only fencing keeps its late writes out of other stores",
			seconds);
}

int end_session(struct app *a, const char *text, bool now)
{
	int64_t id;
	char session[24];
	if (!text_session_id(text, &id))
		return app_fail(a, USAGE,
			"--end %s: expected a session id such as 0x1f, as `sessions` and `ephemerals` show it",
			text);
	snprintf(session, sizeof session, "0x%llx", (unsigned long long)id);
	int r = app_open(a, &a->main, a->servers);
	if (r != OK)
		return r;
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	r = ask_wait(
		a, k, pando_terminate_session_async(a->main.client, id, now, 0, ask_done, k), NULL);
	if (r == OK)
		show(a, session, now, k->reply->number);
	else if (k->answered && k->result != PANDO_OK)
		r = explain(a, k->result, session);
	return r;
}
