#include "tools/pando/cli/confirm.h"

#include <strings.h>
#include <unistd.h>

#include "tools/pando/cli/lines.h"

bool confirm_is_possible(const struct app *a) { return a->err.terminal && isatty(STDIN_FILENO); }

int confirm(struct app *a, const char *question)
{
	struct lines input;
	char *answer = NULL;
	size_t len;
	out_flush(&a->out);
	out_fmt(&a->err, "%s [y/N] ", question);
	out_flush(&a->err);
	int r = lines_open(a, &input, NULL) ?: lines_next(a, &input, &answer, &len);
	bool is_yes = answer != NULL &&
		      (strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0);
	lines_close(&input);
	return r != OK || is_yes ? r : app_fail(a, FAILED, "not confirmed; nothing was changed");
}
