/* How the member list follows the server.N lines of the members' configuration files. Pure.
 *
 * L1  nothing changes unless a majority of the voters and every reachable member have the same
 *     lines. A wildcard host, with which a member listens everywhere, matches any other host
 * L2  lines that a reconfig has made outdated are never followed. The member list keeps digests of
 *     them, as change_made records without an asker, so that every later leader knows them
 * L3  ids and roles change only when a majority of the new voters has caught up. If that takes new
 *     members, they are first added without a vote
 * L4  with reconfig enabled, only addresses follow the files, each line by itself */
#ifndef PANDO_NODE_LINES_H
#define PANDO_NODE_LINES_H

#include "daemon/core/node/members/node_list.h"

/* What the leader knows about a reachable member, or about a non-member that has connected. */
struct lines_server {
	uint32_t id;
	bool caught_up;
	struct rt_slice lines; /* of its file: server_line records (peer.def); empty if unknown */
};

struct lines_view {
	const struct list *members;
	const struct lines_server *servers; /* the leader first */
	uint32_t count;
	bool reconfig_enabled;
};

struct lines_plan {
	bool propose; /* `next` should become the member list */
	struct list next;
	struct node_lines_status status;
};

/* The next step. New lines of ret->next point into `text`, which must be empty, with a limit of
 * LINES_TEXT_BYTES. */
#define LINES_TEXT_BYTES ((size_t)NODE_MEMBERS_MAX * LIST_LINE_BYTES)
void lines_plan(const struct lines_view *view, struct rt_buf *text, struct lines_plan *ret);

/* A reconfig turns view->members into `after`: records there what that makes outdated (L2). */
void lines_note_reconfig(const struct lines_view *view, struct list *after);

/* Appends one server_line record; `lines` must have space. Ids must rise. */
void lines_append(struct rt_buf *lines, uint32_t id, struct rt_slice text);

/* Whether a file names other members, roles or addresses than the list. */
bool lines_differ(struct rt_slice lines, const struct list *members);
/* Whether it names other members or roles. */
bool lines_roster_differs(struct rt_slice lines, const struct list *members);
/* Whether the file and the list both name that server, with different addresses. */
bool lines_address_differs(struct rt_slice lines, const struct list *members, uint32_t id);

/* A digest of the list's ids and lines. */
uint64_t lines_digest(const struct list *members);

#endif
