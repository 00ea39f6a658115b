/* An editable copy of a member list (entry_members in disk.def). Pure; for daemon/core/node and its
 * tests. Lines are borrowed from whatever the list was read from or given. */
#ifndef PANDO_NODE_LIST_H
#define PANDO_NODE_LIST_H

#include "daemon/core/node/node.h"
#include "schema/disk_gen.h"

#define LIST_LINE_BYTES 1024u /* a server line with two host names of full length fits */

struct list {
	struct raft_member v[NODE_MEMBERS_MAX]; /* by rising id */
	struct disk_member_extra extra[NODE_MEMBERS_MAX];
	uint32_t count;
	bool joint;
	uint64_t leaves; /* by place: voters that the change in progress removes */
	struct disk_change_made made[DISK_CHANGES_MADE_KEPT]; /* the newest last */
	uint32_t made_count;
};

/* False if `encoded` is not a member list. */
bool list_decode(struct rt_slice encoded, struct list *ret);
/* Asks raft to make these the members. Overwrites the extras of l->v. */
enum raft_answer list_propose(struct raft *raft, struct list *l);

/* The index of that member, or where it would be inserted. */
uint32_t list_place(const struct list *l, uint32_t id);
bool list_has(const struct list *l, uint32_t id);
/* Adds a member, or sets its vote and line. False if the list is full. */
bool list_put(struct list *l, uint32_t id, uint8_t votes, struct rt_slice line);
void list_remove(struct list *l, uint32_t id);

/* Whether l->made has an equal record. */
bool list_has_record(const struct list *l, const struct disk_change_made *record);
/* Drops the oldest record if there is no space. */
void list_add_record(struct list *l, const struct disk_change_made *record);

/* Whether ZooKeeper's clients could not parse one of the lines. Earlier versions logged such lines.
 * list_propose corrects them, rather than apply, so that all versions keep identical trees. */
bool list_needs_completion(const struct list *l);

#endif
