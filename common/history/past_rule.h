/* The rule of undo: it reverses every lasting effect of what its line showed, or writes nothing and says why.
 * These are the exceptions, as in pando-history(1):
 *
 * - Ephemeral nodes, contenders and leases never come back (past_is_exception).
 * - Counters never go back (past_plan_raise), and what listings hide is left alone (past_class_of).
 * - The user may ask for a part, with paths or by skipping conflicts (past_restore_is_complete is then false).
 *
 * No undo writes the server's own nodes, so a change of those is listed and refused (past_system_of). */
#ifndef PANDO_PAST_RULE_H
#define PANDO_PAST_RULE_H

#include "common/history/past.h"

#define PAST_QUOTA_ROOT "/zookeeper/quota"
#define PAST_FOLLOWED "/zookeeper/followed" /* the records of `import --follow` */

/* The verb of an undo that needs several transactions, and so may have stopped halfway. */
#define PAST_SPLIT_UNDO "undo in parts"

/* What a change is to both a listing and an undo. Only lasting changes are listed. */
enum past_class {
	PAST_LASTING,
	/* Made on the way, such as a lock's container. It is reversed only with a lasting change of the same node or
	 * one below it, or with the creation of an ancestor. */
	PAST_INCIDENTAL,
	/* Of a node that ends with a session or lease, which an undo only names, or of a directory, which follows its
	 * keys. */
	PAST_TRANSIENT,
	/* A heartbeat, or a record that a lock, a configuration or the server keeps. It is never reversed. */
	PAST_BOOKKEEPING,
};

enum past_class past_class_of(const struct pando_change *change);
static inline bool past_is_lasting(const struct pando_change *change)
{
	return past_class_of(change) == PAST_LASTING;
}
/* Whether the change turns out to be incidental if its session goes on to create an ephemeral node below it. kazoo
 * makes the parents of a lock in that way. */
bool past_may_be_for_ephemeral(const struct pando_change *change);

/* Whether an undo is complete in spite of this step, which is not a write. */
bool past_is_exception(const struct past_step *step);
/* Whether the step leaves a leased key or a lease that has existed throughout, and that somebody else has set since.
 * Unlike one that has expired, or that its owner has registered again, that is no exception. */
bool past_is_overwritten_key(const struct past_step *step);

/* Whether the path has the form ROOT/history/change-NNNNNNNNNN. */
bool past_names_config_record(const char *path);
/* Whether the change is a configuration's own bookkeeping: it adds a record, or prunes old ones on the way. */
bool past_is_config_record(const struct pando_change *change);

/* Whether the change is part of a recorded command with this verb. */
bool past_has_verb(const struct pando_change *change, const char *verb);
/* Whether it is part of an undo. */
bool past_is_of_undo(const struct pando_change *change);
/* Whether the verb, which may be NULL, is PAST_SPLIT_UNDO. */
bool past_is_split_undo(const char *verb);

enum past_system {
	PAST_ACCOUNTS = 1,
	PAST_ROLES = 2,
	PAST_QUOTA = 4,
	PAST_KEYSPACES = 8,
	PAST_PURGES = 16,
	PAST_OTHER_SYSTEM = 32,
};

/* What a change in /zookeeper is about. 0 if it only accompanies another, as the directories of a quota do. */
unsigned past_system_of(const struct pando_change *change);
/* The subtree that is limited by the node of a PAST_QUOTA change. It points into the path. */
struct rt_slice past_quota_target(const char *path);
/* Appends "accounts and roles", for bits that are not 0. */
void past_put_system(struct rt_buf *out, unsigned bits);

#endif
