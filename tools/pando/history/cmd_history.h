/* The commands that read the history, where they have files of their own. */
#ifndef PANDO_CMD_HISTORY_H
#define PANDO_CMD_HISTORY_H

#include "tools/pando/lib/history/history_query.h"

#define RESTORE_FILE_ADVICE "to restore a backup's file, use `pandod --restore FILE`"

enum {
	OPT_SESSION = OPT_OWN,
	OPT_ATOMIC,
	OPT_UNCHANGED_SINCE,
	OPT_BY,
	OPT_REOPEN,
	OPT_SKIP_CONFLICTS
};

[[nodiscard]] int why_command(struct app *a, const struct call *c);
[[nodiscard]] int changesets_list(struct app *a, const struct call *c);
[[nodiscard]] int purge_command(struct app *a, const struct call *c);
[[nodiscard]] int undo_command(struct app *a, const struct call *c);
[[nodiscard]] int restore_command(struct app *a, const struct call *c);

/* For the deletion of a node by a recorded mv: where it went, for rt_free. *ret_is_exact is false if that is only the
 * subtree that holds it. NULL for any other change, and if the caller cannot see the destination. */
char *move_destination(
	struct app *a, const struct pando_change *deleted, int64_t base, bool *ret_is_exact);

/* The recent contenders for a lock or an election; none if the node is neither. */
struct lock_history {
	struct history_pages pages;
	struct history_scan scan;
	struct history_state children;
	const struct pando_change **changes;
	struct past_tenure *tenures;
	size_t count;
	/* Among the newest changes, in the order in which they joined. */
	struct past_tenure *gave_up;
	size_t gave_up_count;
	bool incomplete; /* the caller may not read every contender */
};
/* Loads the contenders as of `zxid`, when the node had child_count children. Always call lock_history_done. */
[[nodiscard]] int lock_history_load(
	struct app *a, const char *path, int64_t zxid, int child_count, struct lock_history *ret);
/* Prints the current contenders, at most `limit` tenures that have ended, and as many contenders that gave up. In JSON
 * those are the keys "tenures" and "gaveUp". */
void lock_history_show(struct app *a, const struct lock_history *lock, int64_t limit);
void lock_history_done(struct lock_history *lock);

#endif
