/* Reports on the member list, and on how it compares with the configuration files. */
#ifndef PANDO_ADMIN_MEMBERS_H
#define PANDO_ADMIN_MEMBERS_H

#include "daemon/core/node/node.h"
#include "schema/runtime/rt_buf.h"

/* Appends what keeps the members from following edited lines, if anything does. */
void admin_members_put_wait(const struct node_lines_status *s, struct rt_buf *out);

/* What has been logged so far; starts as zeros. */
struct admin_members_logger {
	uint64_t roster; /* a digest of the members' ids and votes */
	struct node_lines_status lines;
	int64_t lines_ms; /* when to log that status next */
};

/* Logs changes of the members and, periodically, what keeps them from following edited lines. */
void admin_members_log(
	struct admin_members_logger *logger, const struct node_status *st, int64_t now_ms);

#endif
