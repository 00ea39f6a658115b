/* What get, ls and tree read: the tree as it is, or with --at as it was. Their option rows have OPT_AT. */
#ifndef PANDO_VIEW_H
#define PANDO_VIEW_H

#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/tree/walk.h"

#define VIEW_AT_OPTION { OPT_AT, "at", POINT, "as it was at this zxid or time, such as 10m ago" }

/* As walk_new, walk_next and walk_free. */
struct view *view_new(
	struct app *a, const struct call *c, const char *path, unsigned what, unsigned deepest);
[[nodiscard]] int view_next(struct view *v, const struct walk_node **ret);
void view_free(struct view *v);

/* For a call with --at: fills k as the reply to a get, or to a listing of children, would have. OK, or a status after
 * a message. */
[[nodiscard]] int view_ask(
	struct app *a, const struct call *c, const char *path, bool children, struct ask *k);

#endif
