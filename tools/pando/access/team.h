/* A team's role: all rights on one prefix, among the znodes and in each keyspace. Functions return OK, or a status
 * after a message. */
#ifndef PANDO_TOOL_TEAM_H
#define PANDO_TOOL_TEAM_H

#include "tools/pando/cli/app.h"

struct team {
	const char *name;
	struct rt_buf paths; /* of its grants, each with its NUL; the znode comes first */
	const char *identity;
};

/* Checks, without writing anything, that the role can be added. A NULL prefix is /NAME. team_done either way. */
[[nodiscard]] int team_plan(struct app *a, const char *name, const char *prefix, struct team *ret);
/* Adds the role for the account with that identity, and creates the znode. */
[[nodiscard]] int team_establish(struct app *a, struct team *team, const char *identity);
void team_done(struct team *team);

/* The commands. To them, a team is an account that is bound to the role of its own name. */
[[nodiscard]] int team_list(struct app *a, const struct call *c);
[[nodiscard]] int team_delete(struct app *a, const struct call *c);

/* Creates the missing keyspaces of the servers' ports, as their first write would, because no team may do that under
 * enforced roles. A failure is only reported. */
void team_create_keyspaces(struct app *a);

#endif
