/* Changes of accounts, roles and quotas, which undo refuses: what they concern, and the commands that reverse them. */
#ifndef PANDO_TOOL_REVERSAL_H
#define PANDO_TOOL_REVERSAL_H

#include "tools/pando/history/changesets.h"

/* Whether a change in /zookeeper sets a quota or a grant within the area. That of the roles needs its data. */
bool reversal_concerns(const struct area *area, const struct pando_change *change);

/* Refuses an extent that has changed /zookeeper, and prints what to do instead. Returns the status. */
[[nodiscard]] int reversal_refuse(struct app *a, const struct past_extent *extent);

#endif
