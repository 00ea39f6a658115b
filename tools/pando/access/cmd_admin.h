/* The commands admin add, admin remove and admin list. Each returns OK, or a status after a message. */
#ifndef PANDO_TOOL_CMD_ADMIN_H
#define PANDO_TOOL_CMD_ADMIN_H

#include "tools/pando/cli/app.h"

[[nodiscard]] int admin_add(struct app *a, const struct call *c);
[[nodiscard]] int admin_remove(struct app *a, const struct call *c);
[[nodiscard]] int admin_list(struct app *a, const struct call *c);

#endif
