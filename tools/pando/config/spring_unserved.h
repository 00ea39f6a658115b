/* What a Config Server would load from a repository, but pando would not serve. An application would then silently get
 * the values of weaker files, so both checks stop the import. Each returns OK, or a status after a message. */
#ifndef PANDO_SPRING_UNSERVED_H
#define PANDO_SPRING_UNSERVED_H

#include "tools/config_file/config_file.h"
#include "tools/pando/cli/app.h"

/* Checks that an optional import in the file at `path` finds nothing in the repository at `top`. */
[[nodiscard]] int spring_check_import(
	struct app *a, const char *top, const char *path, const struct config_location *location);
/* Checks that a regular file does not hold Java properties as XML. */
[[nodiscard]] int spring_check_skipped(struct app *a, const char *path);

#endif
