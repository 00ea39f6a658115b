/* How a server stands in its ensemble, as four-letter words tell it: in ZooKeeper's terms, which monitoring
 * reads, and in those of the log. */
#ifndef PANDO_RUN_STANDING_H
#define PANDO_RUN_STANDING_H

#include "daemon/admin/admin_timing.h"
#include "daemon/admin/admin_members.h"
#include "daemon/core/node/node.h"
#include "schema/runtime/rt_buf.h"

/* leader, follower, observer or standalone; read-only for a server that lets clients read without a leader; looking for
 * another one without, which ZooKeeper has no word for. */
const char *standing_mode(const struct node_status *st);

/* For srvr, stat and diag: nothing when all clients are served, else a line that says why not. */
void standing_put_trouble(const struct node_status *st, struct rt_buf *out);
/* Likewise: leader, term and newest entry of an ensemble, and the leader's lines on the other members. */
void standing_put_place(const struct node_status *st, struct rt_buf *out);

/* The numbers of standing_mode, and of the role alone. */
unsigned standing_mode_code(const struct node_status *st);
unsigned standing_role_code(const struct node_status *st);
/* ZooKeeper's peer state; NULL for a standalone server. */
const char *standing_peer_state(const struct node_status *st);
/* Appends why a server does not serve, and how far it is. */
void standing_put_reason(const struct node_status *st, struct rt_buf *out);

/* What the leader knows of another member: synced (0), behind (1) or away (2), and the entries that it lacks. */
const char *standing_member_state(const struct node_member *m);
unsigned standing_member_code(const struct node_member *m);
uint64_t standing_member_lag(const struct node_status *st, const struct node_member *m);

/* What the log says of it: who leads, whenever that changes; why this server does not serve, at once and then
 * every ten seconds; whose state is not that of the others. One for the core's thread; begins as zeros. */
struct standing_teller {
	enum node_role role;
	uint32_t leader;
	uint64_t term;
	const char *why;
	int64_t why_ms;
	uint32_t other;
	int64_t behind_ms;
	struct admin_members_logger members;
	bool whole; /* its log was */
	struct timing_logger timing;
};
void standing_tell(struct standing_teller *t, const struct node_status *st, int64_t now_ms);

#endif
