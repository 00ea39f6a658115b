#include "tools/pando/access/old_password.h"

#include "tools/pando/lib/four.h"

#define HEADING "Sessions with an old password:\n"

enum { PERIOD_MS = 250 };

static void take_sessions(char *lines, const char *account, struct path_set *out)
{
	for (char *line; (line = strsep(&lines, "\n")) != NULL;) {
		const char *session = strsep(&line, " ");
		if (line != NULL && strcmp(line, account) == 0)
			path_set_add(out, session);
	}
}

/* Every member knows all sessions, so one answer is enough. Sets *ret_known to whether there was one. */
static int ask_sessions(struct app *a, const char *account, bool *ret_known, struct path_list *ret)
{
	struct path_set found;
	struct four *servers;
	rt_set_init(&found.set);
	int count, r = four_ask(a, "oldp", NULL, &servers, &count);
	*ret_known = false;
	for (int i = 0; r == OK && !*ret_known && i < count; i++) {
		char *text = (char *)servers[i].answer.p;
		*ret_known = servers[i].answer.len > 0 &&
			     strncmp(text, HEADING, strlen(HEADING)) == 0;
		if (*ret_known)
			take_sessions(text + strlen(HEADING), account, &found);
	}
	four_done(servers, count);
	*ret = path_set_take(&found);
	return r;
}

int old_password_await(struct app *a, const char *account, int64_t wait_ms, struct path_list *ret)
{
	const int64_t end_ms = app_now() + wait_ms;
	bool is_known;
	int r;
	while ((r = ask_sessions(a, account, &is_known, ret)) == OK && is_known && ret->count > 0 &&
		app_now() < end_ms) {
		path_list_done(ret);
		*ret = (struct path_list){ 0 };
		if ((r = app_turn(a, PERIOD_MS, -1)) != OK)
			return app_stopped(a, r);
	}
	if (r != OK || is_known)
		return r;
	const char *why =
		"no server lists the sessions that use the old password; that needs 0.13.0, "
		"and cons in 4lw.commands.whitelist if that is set";
	if (wait_ms > 0)
		return app_fail(a, FAILED, "nothing was changed, because %s", why);
	app_warn(a, "%s", why);
	return OK;
}

void old_password_show_ended(struct app *a, const struct path_list *sessions)
{
	for (size_t i = 0; i < sessions->count; i++) {
		if (a->out.json) {
			js_open(&a->out, '{');
			js_put_str(&a->out, "ended", sessions->paths[i]);
			js_close(&a->out, '}');
			js_end(&a->out);
		} else {
			out_fmt(&a->out, "ended session %s, which still used the old password\n",
				sessions->paths[i]);
		}
	}
}
