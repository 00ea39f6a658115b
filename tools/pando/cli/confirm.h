/* Asking the user before something that is hard to reverse. */
#ifndef PANDO_CONFIRM_H
#define PANDO_CONFIRM_H

#include "tools/pando/cli/app.h"

/* Whether somebody can see a question and answer it. */
bool confirm_is_possible(const struct app *a);

/* OK if the answer is yes; otherwise a status after a message. The session lives meanwhile. */
[[nodiscard]] int confirm(struct app *a, const char *question);
/* Likewise for a number from 1 to `count`. Sets *ret_index, which counts from 0. */
[[nodiscard]] int confirm_choice(
	struct app *a, const char *question, size_t count, size_t *ret_index);

#endif
