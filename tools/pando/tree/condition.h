/* The `if` lines of a multi. */
#ifndef PANDO_TOOL_CONDITION_H
#define PANDO_TOOL_CONDITION_H

#include "tools/pando/cli/app.h"

struct condition {
	char *path;
	enum pando_field field;
	enum pando_relation relation;
	int64_t number;
	char *data; /* to compare with instead of a field, or NULL */
};

/* Reads a line whose first word is `if`. OK and condition_done, or a status after a message. */
[[nodiscard]] int condition_read(
	struct app *a, const struct words *w, int line, struct condition *ret);
/* Adds it to a multi. */
void condition_add(const struct condition *c, struct pando_multi *multi);
void condition_done(struct condition *c);

#endif
