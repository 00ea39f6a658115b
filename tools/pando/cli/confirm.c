#include "tools/pando/cli/confirm.h"

#include <strings.h>
#include <unistd.h>

#include "tools/pando/cli/lines.h"

bool confirm_is_possible(const struct app *a) { return a->err.terminal && isatty(STDIN_FILENO); }

/* Sets *ret_answer, to NULL at the end of the input. The caller always calls lines_close. */
static int read_answer(struct app *a, struct lines *input, char **ret_answer)
{
	size_t len;
	*ret_answer = NULL;
	out_flush(&a->out);
	out_flush(&a->err);
	return lines_open(a, input, NULL) ?: lines_next(a, input, ret_answer, &len);
}

int confirm_choice(struct app *a, const char *question, size_t count, size_t *ret_index)
{
	struct lines input;
	char *answer;
	int64_t number = 0;
	out_fmt(&a->err, "%s [1-%zu, or Enter for none] ", question, count);
	int r = read_answer(a, &input, &answer);
	bool is_chosen = answer != NULL && text_number(answer, 1, (int64_t)count, &number);
	lines_close(&input);
	if (is_chosen)
		*ret_index = (size_t)number - 1;
	return r != OK || is_chosen ? r
				    : app_fail(a, FAILED, "none was chosen; nothing was changed");
}

int confirm(struct app *a, const char *question)
{
	struct lines input;
	char *answer;
	out_fmt(&a->err, "%s [y/N] ", question);
	int r = read_answer(a, &input, &answer);
	bool is_yes = answer != NULL &&
		      (strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0);
	lines_close(&input);
	return r != OK || is_yes ? r : app_fail(a, FAILED, "not confirmed; nothing was changed");
}
