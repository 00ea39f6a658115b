/* The nodes that have inherited an ACL that an undo takes back. They keep it. */
#ifndef PANDO_TOOL_HEIRS_H
#define PANDO_TOOL_HEIRS_H

#include "common/history/past.h"
#include "tools/pando/cli/app.h"

/* Names some children that were created after that zxid with an ACL that the plan replaces at their parent. A
 * keyspace's are steps of the plan instead. It says nothing of a history that it cannot read. */
void heirs_show(struct app *a, struct out *o, const struct past_plan *plan, int64_t zxid);

#endif
