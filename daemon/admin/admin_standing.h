/* How a server stands in its ensemble, as four-letter words tell it: in ZooKeeper's terms, which monitoring
 * reads, and in those of the log. */
#ifndef PANDO_RUN_STANDING_H
#define PANDO_RUN_STANDING_H

#include "daemon/admin/admin_timing.h"
#include "daemon/admin/admin_members.h"
#include "daemon/node/node.h"
#include "schema/runtime/rt_buf.h"

/* leader, follower, observer or standalone; read-only for a server that lets clients read without a leader; looking for
 * another one without, which ZooKeeper has no word for. */
const char *standing_mode(const struct node_status *st);

/* For srvr, stat and diag: nothing when all clients are served, else a line that says why not. */
void standing_put_trouble(const struct node_status *st, struct rt_buf *out);
/* Likewise: leader, term and newest entry of an ensemble, and the leader's lines on the other members. */
void standing_put_place(const struct node_status *st, struct rt_buf *out);

/* For mntr. now_ms: monotonic, as contact_ms is; syncs: clients whose sync waits. */
void standing_put_metrics(
	const struct node_status *st, int64_t now_ms, uint64_t syncs, struct rt_buf *out);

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
