/* Which layers `config rollback` changes: those of one application, unless it is told otherwise. */
#ifndef PANDO_TOOL_ROLLBACK_H
#define PANDO_TOOL_ROLLBACK_H

#include <pando/settings.h>

#include "tools/pando/cli/app.h"

/* The caller sets the first three members, and zeroes the rest. */
struct rollback {
	const char *application; /* the only one to change, or NULL */
	bool takes_all;
	bool is_spring;
	char **layers; /* that were chosen */
	size_t count;
};

/* For pando_settings_rollback_some. It ends a rollback of several applications with PANDO_BAD_VERSION. */
pando_settings_choice_fn rollback_choose;
/* Explains that, and returns a status. */
[[nodiscard]] int rollback_fail_several(struct app *a, const struct rollback *r);
/* Prints the layers and the number of the change. */
void rollback_print(struct app *a, const struct rollback *r, int64_t number);
void rollback_done(struct rollback *r);

#endif
