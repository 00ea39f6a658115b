#include "tools/pando/access/old_password.h"

#include "tools/pando/lib/four.h"

enum { PERIOD_MS = 250 };

static void take_sessions(char *lines, const char *account, struct path_set *out)
{
	for (char *line; (line = strsep(&lines, "\n")) != NULL;) {
		const char *session = strsep(&line, " ");
		if (line != NULL && strcmp(line, account) == 0)
			path_set_add(out, session);
	}
}

enum answer { LISTED, REFUSED_BY_ALL, NOT_NOW };

/* Every member knows all sessions, so one answer is enough. */
static int ask_sessions(
	struct app *a, const char *account, enum answer *ret_answer, struct path_list *ret)
{
	struct path_set found;
	struct four *servers;
	rt_set_init(&found.set);
	int count, r = four_ask(a, "oldp", NULL, &servers, &count);
	*ret_answer = REFUSED_BY_ALL;
	for (int i = 0; r == OK && *ret_answer != LISTED && i < count; i++) {
		char *text = (char *)servers[i].answer.p;
		if (servers[i].code == WORD_CODE_OLD_PASSWORDS) {
			*ret_answer = LISTED;
			take_sessions(strchr(text, '\n'), account, &found);
		} else if (!four_not_listed(&servers[i]) && servers[i].code != WORD_CODE_NO_RIGHT) {
			*ret_answer = NOT_NOW;
		}
	}
	four_done(servers, count);
	*ret = path_set_take(&found);
	return r;
}

int old_password_await(struct app *a, const char *account, int64_t wait_ms, struct path_list *ret)
{
	const int64_t end_ms = app_now() + wait_ms;
	enum answer answer;
	int r;
	/* An outage can also cut the login short, which then looks like a refusal. */
	for (bool was_listed = false; (r = ask_sessions(a, account, &answer, ret)) == OK;) {
		was_listed |= answer == LISTED;
		answer = was_listed && answer != LISTED ? NOT_NOW : answer;
		if ((answer != NOT_NOW && ret->count == 0) || app_now() >= end_ms)
			break;
		path_list_done(ret);
		*ret = (struct path_list){ 0 };
		bool was_idle = a->idle;
		a->idle = true; /* --wait says how long an outage may last */
		r = app_turn(a, PERIOD_MS, -1);
		a->idle = was_idle;
		if (r != OK)
			return app_stopped(a, r);
	}
	if (r != OK || answer == LISTED)
		return r;
	const char *why =
		answer == NOT_NOW
			? "no server has said which sessions use the old password; see `pando status`"
			: "no server lists the sessions that use the old password; that needs the monitor right, "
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
