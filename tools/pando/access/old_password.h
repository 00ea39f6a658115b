/* The sessions that still rely on the older of an account's two passwords, wherever they are connected. */
#ifndef PANDO_TOOL_OLD_PASSWORD_H
#define PANDO_TOOL_OLD_PASSWORD_H

#include "tools/pando/cli/app.h"
#include "tools/pando/lib/tree/path_set.h"

/* Waits up to wait_ms until there are none, and sets *ret to the ids of those that are left, for path_list_done. OK, or
 * a status after a message. Without a wait, a server that cannot list them only gets a warning. */
[[nodiscard]] int old_password_await(
	struct app *a, const char *account, int64_t wait_ms, struct path_list *ret);
/* Prints those sessions as ended. */
void old_password_show_ended(struct app *a, const struct path_list *sessions);

#endif
