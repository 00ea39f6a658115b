/* Who votes now. The member list only says who is meant to, which differs while a new member catches up, and after a
 * standby's promotion. */
#ifndef PANDO_VOTERS_H
#define PANDO_VOTERS_H

#include "tools/pando/admin/health.h"

/* Appends the text of /zookeeper/config with each member's present role, and warns of those that differ from their
 * lines. The text stays as it is if the connected server does not report its voters. */
void voters_correct_roles(struct app *a, struct rt_slice members, struct rt_buf *out);

enum { VOTERS_IDS = 256 };

/* Puts the member list into an empty buffer, after a newline. OK, or the status of app_error. */
[[nodiscard]] int voters_read_members(struct app *a, struct rt_buf *ret);
/* Appends a comma and the client address of a member, if that list has it. Call it while a->main is connected. */
void voters_put_address(struct app *a, const struct rt_buf *members, long id, struct rt_buf *out);

/* Like links_ask_settled, but also asks the voters that -s leaves out, at the addresses in their server lines. */
[[nodiscard]] int voters_ask_all(struct app *a, struct health *ret);
/* Warns, and returns true, if the leader or another voter is not among these servers. Only the leader knows who is in
 * sync, and only each member knows its links. */
bool voters_warn_of_unseen(struct app *a, const struct health *h);

#endif
