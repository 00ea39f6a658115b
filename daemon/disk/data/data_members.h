/* What a starting server takes from its server.N lines, and whether its data are those of a
 * standalone server. Pure. */
#ifndef PANDO_DATA_MEMBERS_H
#define PANDO_DATA_MEMBERS_H

#include "daemon/conf/conf.h"
#include "daemon/disk/store/log/store_log.h"

/* Appends the configured servers as an entry_members, for use until the log names the members. If
 * this server has been standalone, it is the only voter: the others get their votes once they have
 * its tree. */
void data_first_members(const struct run_conf *conf, bool was_standalone, struct rt_buf *out);

/* Appends the configured servers as server_line records. */
void data_server_lines(const struct run_conf *conf, struct rt_buf *out);

/* What the log shows of its writer; starts as zeros.
 *
 * A log without a member list is usually a standalone server's. But it may also be that of a member
 * which stopped in the first moments of its ensemble, and that member must never become a sole
 * voter. The two differ in how a term begins: a standalone server needs nobody's vote, and writes
 * its own in one batch with the term's first entry, while a candidate syncs its vote before it asks
 * for others. And those first moments are too short to fill and compact a log segment. */
struct data_history {
	bool replicated;        /* there is a member list, or a snapshot from another server */
	bool compacted;         /* the log begins in the middle of a term */
	bool needed_no_votes;   /* in some term */
	uint64_t own_vote_term; /* of a vote for itself in the current batch; or 0 */
	uint64_t term;          /* of the last entry */
};

/* Call the first at the start of each batch of the log, and the second for each record, in order. */
void data_history_next_batch(struct data_history *h);
void data_history_add(
	struct data_history *h, const struct run_conf *conf, const struct store_log_record *record);

/* Whether the log was written by a standalone server. The state file must have no member list. */
bool data_history_is_standalone(const struct data_history *h, const struct run_conf *conf,
	const struct store_log_tail *tail);

#endif
