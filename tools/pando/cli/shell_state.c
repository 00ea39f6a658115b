/* What any command may ask of the shell that it runs in. */
#include "tools/pando/cli/shell_state.h"

#include <stdcountof.h>
#include <string.h>

#include "tools/pando/cli/script_line.h"
#include "tools/pando/cli/shell.h"
#include "tools/pando/cli/zkcli.h"

/* ---- What comes while somebody types ---- */

void shell_above(struct app *a)
{
	if (a->shell != NULL && a->shell->reading)
		out_control(&a->out, "\r\033[J");
}

void shell_below(struct app *a)
{
	if (a->shell != NULL && a->shell->reading)
		el_set(a->shell->edit, EL_REFRESH);
}

struct out *shell_news(struct app *a)
{
	return a->shell != NULL && a->shell->is_piped ? &a->err : &a->out;
}

void shell_state(struct app *a, enum pando_state state)
{
	static const char *const news[] = {
		[PANDO_STATE_SUSPENDED] = "connection lost; reconnecting",
		[PANDO_STATE_RECONNECTED] = "reconnected with the same session",
		[PANDO_STATE_EXPIRED] = "session expired; its ephemeral nodes and watches are gone",
	};
	if (a->shell == NULL || a->shell->edit == NULL || (size_t)state >= countof(news) ||
		news[state] == NULL)
		return;
	struct out *o = shell_news(a);
	shell_above(a);
	out_in(o, YELLOW, news[state]);
	out_char(o, '\n');
	out_flush(o);
	shell_below(a);
}

/* ---- Lines ---- */

int shell_show_history(struct app *a)
{
	HistEvent ev;
	if (a->shell->history.lines == NULL)
		return OK;
	for (int r = history(a->shell->history.lines, &ev, H_LAST); r >= 0;
		r = history(a->shell->history.lines, &ev, H_PREV))
		out_fmt(&a->out, "%5d  %.*s\n", ev.num, (int)strcspn(ev.str, "\n"), ev.str);
	if (a->out.terminal)
		out_in(&a->out, DIM,
			"these lines are for `redo`; `history /` lists the changes, with ids for `undo`\n");
	return OK;
}

bool shell_ends_values(const struct app *a)
{
	return a->shell != NULL && (a->shell->zkcli || a->shell->is_expanding);
}

bool shell_is_zkcli(const struct app *a) { return a->shell != NULL && a->shell->zkcli; }

void shell_split(const struct app *a, struct words *ret, const char *line, size_t len)
{
	if (a->shell != NULL && a->shell->edit != NULL)
		prompt_split(ret, line, len);
	else if (shell_is_zkcli(a))
		zkcli_split(ret, line, len);
	else
		script_split(ret, line, len);
	if (shell_is_zkcli(a))
		zkcli_drop_note(ret);
}
