/* Who reads the past: the one rule for the history, replayed watch events and past revisions of keys. ACCESS in
 * pando-history(1) says it for users. A caller is shown a change only if it passes
 *
 * Then     the ACL and the roles of that time
 * Now      today's roles, the ACL of the znode at the path or else of its nearest ancestor, and the last ACL of each
 *          znode on the path that has been deleted since
 * Names    the ACLs, then and now, of each znode from the path that it asked about down to that one
 * Unknown  and where one of those is not known, only if it would pass any
 *
 * Each of the three readers has its own record of what has ended, and gives that as evidence. */
#ifndef PANDO_SRV_VISIBILITY_H
#define PANDO_SRV_VISIBILITY_H

#include "daemon/core/server/srv_int.h"

/* The access check of one change for one caller. */
struct visibility {
	struct srv *s;
	/* Today's request to read the path. */
	struct access access;
	const struct state *view;
	struct rt_slice path;

	/* The lengths of the longest prefix of the path that denies the caller, and of the longest that might. */
	uint32_t denied_len, unknown_len;
	uint64_t work_bytes;
};

enum visibility_verdict { VISIBILITY_SHOWN, VISIBILITY_UNKNOWN, VISIBILITY_DENIED };

/* Starts an access check that has no evidence yet. */
struct visibility visibility_begin(
	struct srv *s, struct srv_conn *c, const struct state *view, struct rt_slice path);

/* Called for each prefix of the path, with the Stat of its live znode; czxid is INT64_MAX without one. */
typedef void visibility_level_fn(
	void *arg, struct visibility *k, struct srv_way level, const struct base_stat *live);
/* Takes the live tree as evidence, from the root down. at_level may be NULL. A path that costs too much is unknown. */
void visibility_add_tree(struct visibility *k, visibility_level_fn *at_level, void *arg);
/* Takes an ACL that has ended, as a run of wire_acl, or null for an unknown one. len: of its znode's path if it
 * protects only names, and otherwise of the whole path. */
void visibility_add_acl(struct visibility *k, uint32_t len, struct rt_slice acl);
/* Takes the policy of that time. */
void visibility_add_roles(struct visibility *k, const struct policy *policy);
/* Takes the fact that the roles of that time are unknown. */
void visibility_add_unknown_roles(struct visibility *k);
/* The verdict on the evidence so far. top_len is the length of the path that the caller asked about. */
enum visibility_verdict visibility_verdict(const struct visibility *k, uint32_t top_len);

/* The znode at the path, or else its nearest ancestor. NULL for a path that does not begin at the root. */
const struct znode *visibility_node_now(const struct state *view, struct rt_slice path);
/* Whether the right is granted by today's roles, and by that znode. */
bool visibility_permits_now(struct srv *s, struct srv_conn *c, const struct state *view,
	uint32_t right, struct rt_slice path);

#endif
