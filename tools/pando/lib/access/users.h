/* The servers' accounts as the `user` and `token` commands hold them: read, edited by lines, and written back. */
#ifndef PANDO_TOOL_USERS_H
#define PANDO_TOOL_USERS_H

#include "common/accounts/accounts_draft.h"
#include "tools/pando/lib/access/super_node.h"

/* OK, or the status of app_error; accounts_draft_done either way. They are empty where the servers have none. */
[[nodiscard]] int users_read(struct app *a, struct accounts_draft *ret);

/* OK, or the status of app_error, and nothing is written. */
typedef int users_edit_fn(struct app *a, struct accounts_draft *u, void *arg);
/* Reads, edits and writes the accounts, again if somebody else has changed them meanwhile. */
[[nodiscard]] int users_change(struct app *a, users_edit_fn *edit, void *arg);
[[nodiscard]] int users_set_mode(struct app *a, bool required);

/* An account's SCHEME:ID. Initialises *ret, which holds the text. */
const char *users_identity(const struct account_entry *account, struct rt_buf *ret);

#endif
