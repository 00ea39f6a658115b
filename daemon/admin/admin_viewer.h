/* Which sessions, ephemeral nodes and roles monitoring shows to a caller. */
#ifndef PANDO_ADMIN_VIEWER_H
#define PANDO_ADMIN_VIEWER_H

#include "common/policy/access.h"
#include "daemon/admin/admin_report.h"

struct viewer {
	/* The super user, or a caller whom the administrator has admitted by a whitelist or by the monitor right. */
	bool sees_all;
	bool only_own; /* the roles refuse it the monitor right, so it sees only the sessions that it owns */
	bool sees_accounts; /* of all sessions */
	bool lacks_login;
	struct access_caller who;
};

/* For a caller whom the whitelist lets run the command. Borrows the identities and the state's policy. */
struct viewer viewer_of(const struct run_conf *conf, const struct state *state,
	struct rt_vec identities, bool lacks_login);

/* Whether the viewer is shown the session, and whether also its account. */
bool viewer_sees_session(const struct viewer *viewer, const struct state *state, int64_t id);
bool viewer_sees_account(const struct viewer *viewer, const struct state *state, int64_t id);

/* Whether the viewer could have found the node by listing the tree from its root. */
bool viewer_sees(const struct viewer *viewer, const struct state *state, struct rt_slice path);

/* Where roles are enforced, a caller without the monitor right sees only its own. The report must have its state. */
struct hidden_roles viewer_hidden_roles(const struct admin_report *r, struct rt_vec identities);

#endif
