/* Finding what an id stands for: its author, and the smallest parts of the tree that hold its changes. An undo reads
 * only those, so that it does not depend on what goes on beside them. There is no I/O here:
 *
 *     struct past_extent e = { .id = ..., .subtrees = ... };
 *     while (past_extent_next(&e))
 *             ... give the changes of e.query to past_extent_take, oldest first, and set the two answers ...
 *     past_extent_done(&e);
 */
#ifndef PANDO_PAST_EXTENT_H
#define PANDO_PAST_EXTENT_H

#include "common/history/past_parts.h"

#define PAST_ELSEWHERE_NAMED 10

struct past_extent {
	/* Set by the caller. `subtrees` must outlive the search, and selects_arg must outlive the extent. */
	struct past_id id;
	int64_t base; /* the newest zxid */
	/* The subtrees to search, in path_order. A nested one is searched only if the outer one is denied. */
	char *const *subtrees;
	size_t subtree_count;
	bool has_system_nodes;
	bool (*selects)(const void *arg, const char *path); /* the changes to undo; NULL for all */
	const void *selects_arg;
	/* the subtree whose listing gave the id, if `selects` does not say; or NULL */
	const char *listed_path;
	bool has_gap_elsewhere;  /* outside `subtrees`; it counts as one unseen change */
	bool is_part_on_request; /* the user has given both the id and the paths that `selects` */

	/* The query to run. Its scope is COMMAND if the id is a command's, and otherwise WRITER. */
	struct past_extent_query {
		const char *path;
		int64_t key; /* its session_id */
		int64_t after_zxid, last_zxid;
		/* The caller's answers. */
		bool is_denied;
		size_t hidden_count;
	} query;

	/* The result. The changeset counts the selected changes, and has no author if no change was found. */
	struct past_changeset changeset;
	/* Only the counts, `top` and `last_zxid` of these are set. Containers count too. */
	struct past_changeset creations, deletions;
	struct past_parts parts; /* of all its changes, selected or not */
	bool is_part_of_command; /* the id is a range, and begins in this command: */
	struct past_id command;
	size_t unseen_count;    /* changes that the caller may not read, or that are not recorded */
	size_t system_count;    /* changes in /zookeeper, which no undo writes */
	size_t elsewhere_count; /* lasting changes that are not selected */
	char *elsewhere[PAST_ELSEWHERE_NAMED];
	bool deletes_elsewhere;
	/* Regions that regain nodes come first, so that an interrupted undo of a move loses no value. */
	struct past_region {
		char *path;
		size_t top_len;
		bool is_subtree, has_acl_change, has_deletion;
	} *regions;
	char **paths; /* of the regions */
	size_t region_count;
	size_t bytes; /* of memory, roughly, for the caller to bound */

	/* Private. */
	bool has_author; /* the first pass over the subtrees, which finds the oldest change, is over */
	size_t next_subtree;
	const char *searched;
	size_t seen_count, seen_in_subtree, total_count;
	int64_t gained_bytes; /* by its creations, less its deletions */
};

/* Sets the next query. False if the result is complete instead. */
bool past_extent_next(struct past_extent *e);
/* Returns whether more changes of this query are wanted. */
bool past_extent_take(struct past_extent *e, const struct pando_change *change);
/* Whether the id is that of a recorded mv. */
bool past_extent_is_move(const struct past_extent *e);
/* Whether it has created as many nodes in one subtree as it has deleted in another, as a move by any client does.
 * Unless it is a recorded mv, the two must also have the same name or the same amount of data. */
bool past_extent_is_mirrored(const struct past_extent *e);
/* The path from which a mirrored extent has moved a node, for rt_free; otherwise NULL. */
char *past_extent_source_of(const struct past_extent *e, const char *path);
/* Whether the region's parent is selected, and within the subtree that was searched. */
bool past_extent_may_widen(const struct past_extent *e, size_t region);
/* Replaces the region with its parent's subtree. That changes the paths, but never adds to their number. */
void past_extent_widen(struct past_extent *e, size_t region);
/* Also accepts a zeroed struct. */
void past_extent_done(struct past_extent *e);

#endif
