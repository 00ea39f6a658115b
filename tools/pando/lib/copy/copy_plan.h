/* The decisions of cp, mv, load and import, without I/O: where a node goes, what becomes of one that is in its place,
 * and which steps share a transaction. */
#ifndef PANDO_COPY_PLAN_H
#define PANDO_COPY_PLAN_H

#include <stddef.h>

enum copy_policy {
	KEEP_NOTHING, /* a node that exists is an error */
	KEEP_SAME,    /* unless it is the same */
	REPLACE       /* or is made the same */
};

enum copy_match { MATCH_UNREAD, MATCH_SAME, MATCH_OTHER };

/* What is known of the node that is in an item's place. */
struct copy_target {
	enum copy_match data, flags, acl; /* where there are no flags, they are the same */
	bool is_held;                     /* by a lock or a lease */
	bool exposes_secret; /* the item's data would; while the data are unread, whether they could */
	bool is_outdated; /* it is an earlier copy of the same source, so any policy may set its data */
};

enum copy_step {
	COPY_READ_DATA,
	COPY_READ_FLAGS,
	COPY_READ_ACL,
	COPY_SET_DATA, /* with the flags */
	COPY_SET_ACL,
	COPY_DONE,
	/* The conflicts: */
	COPY_EXISTS,
	COPY_OTHER_DATA,
	COPY_OTHER_ACL,
	COPY_HELD,
	COPY_EXPOSES,
};

static inline bool copy_is_conflict(enum copy_step step) { return step > COPY_DONE; }

static inline enum copy_match copy_match_of(bool is_same)
{
	return is_same ? MATCH_SAME : MATCH_OTHER;
}

/* What to do next. It asks for no write while a conflict could still appear. */
enum copy_step copy_next(enum copy_policy policy, const struct copy_target *target);
/* False once no further read can show a conflict. */
bool copy_may_conflict(enum copy_policy policy, const struct copy_target *target);

/* The place below `to` that corresponds to a path at or below `from`, for rt_free. NULL for any other path. */
char *copy_path(const char *from, const char *to, const char *path);

/* The writes of a cp or a mv: a create for each node, parents first, and for a move a delete, children first. */
struct copy_writes {
	size_t nodes;
	bool moves;
	size_t budget_bytes; /* of one transaction */
	size_t (*bytes_of)(const void *arg, size_t node, bool is_delete);
	const void *arg;
};

size_t copy_write_count(const struct copy_writes *writes);
size_t copy_node_of(const struct copy_writes *writes, size_t write);
/* Where the transaction ends that begins with this write. A single node is never split. */
size_t copy_transaction_end(const struct copy_writes *writes, size_t first);

#endif
