/* Who votes now. The member list only says who is meant to, which differs while a new member catches up, and after a
 * standby's promotion. */
#ifndef PANDO_VOTERS_H
#define PANDO_VOTERS_H

#include "tools/pando/cli/app.h"

/* Appends the text of /zookeeper/config with each member's present role, and warns of those that differ from their
 * lines. The text stays as it is if the connected server does not report its voters. */
void voters_correct_roles(struct app *a, struct rt_slice members, struct rt_buf *out);

#endif
