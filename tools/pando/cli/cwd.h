/* The shell's current node: cd, pwd, and the paths that are relative to it. */
#ifndef PANDO_CWD_H
#define PANDO_CWD_H

#include "tools/pando/cli/app.h"

/* Makes a copy of the path the current node; NULL for none. */
void cwd_set(struct app *a, const char *path);

/* The absolute form of a path that is not empty, for rt_free. In a relative one, . and .. are resolved, and a final
 * slash stays. An absolute one is copied as it is. */
char *cwd_resolve(const char *cwd, const char *path);

/* The commands cd and pwd. */
[[nodiscard]] int cwd_change(struct app *a, const struct call *c);
[[nodiscard]] int cwd_print(struct app *a, const struct call *c);

#endif
