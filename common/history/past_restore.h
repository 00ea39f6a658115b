/* A restore or an undo from its first read to its last write, without I/O. The command and the HTTP API fetch what it
 * needs, send its transactions, and put its outcome into their own words:
 *
 *     past_restore_init(&x, &options);
 *     for (; x.need != PAST_NEED_NOTHING; past_restore_continue(&x))
 *             ... meet x.need, or give up ...
 *     past_restore_done(&x);
 */
#ifndef PANDO_PAST_RESTORE_H
#define PANDO_PAST_RESTORE_H

#include "common/history/past_access.h"
#include "common/history/past_moves.h"
#include "common/history/past_survey.h"
#include "common/history/past_txn.h"
#include "common/history/past_undo.h"

/* Everything that the options point to must outlive the restore. */
struct past_restore_options {
	char *const *paths; /* of separate subtrees; several only with `is_undo` */
	size_t path_count;
	char *const *roots; /* where to look for the other half of a move; see past_moves */
	size_t root_count;
	int64_t at, base;          /* the zxid to return to, and the newest */
	int64_t unchanged_since;   /* -1 for no such condition */
	const struct past_who *by; /* whose changes are taken back; NULL for the whole state */
	bool (*selects)(const void *arg, const char *path); /* the paths to restore; NULL for all */
	const void *selects_arg;
	bool is_undo;               /* a node that somebody else has changed since is a conflict */
	struct past_extent *extent; /* of an undo by id; see past_restore_aim */
	bool dry_run, force, atomic, skips_conflicts;
	bool reopens;       /* old ACLs come back even where they give somebody more */
	int64_t session_id; /* that makes the writes */
	const char *author; /* for a configuration's history */
	bool can_amend;     /* as far as the caller knows */
	size_t chroot_len;
	size_t transaction_bytes; /* the size to try first */
	size_t undo_bytes_max;
};

enum past_need {
	PAST_NEED_NOTHING, /* see `outcome` */
	PAST_NEED_PRESENT, /* set `base` to the newest zxid; the nodes read so far may be freed */
	PAST_NEED_STATE,   /* fill *read.state, whose array the restore frees */
	PAST_NEED_STATES, /* likewise, and *read.earlier as of read.after_zxid; see past_touched.h */
	PAST_NEED_CHANGES, /* give them to past_restore_take, and set the answers in `read` */
	PAST_NEED_PARENT, /* set `result` to that of an exists of the parent of read.path, and `parent_owner` */
	PAST_NEED_ACL, /* set `result` to that of a getACL of read.path, and `world_perms` to what everybody may do */
	PAST_NEED_REVIEW, /* there is a new plan, which runs next unless `outcome` objects or this is a dry run */
	PAST_NEED_WRITE, /* run `txn`, and set `result`, `failed_step` and `zxid` */
};

enum past_outcome {
	PAST_RESTORED,
	PAST_NEVER_EXISTED,
	PAST_HIDDEN_NODE,
	PAST_HIDDEN_AUTHOR,
	PAST_HIDDEN_CHANGES,
	PAST_UNDO_TOO_LARGE,
	PAST_NO_PARENT,
	PAST_NEEDS_FORCE,
	PAST_HAS_CONFLICTS,     /* `failed_step` is the first */
	PAST_LOSES_MOVED_NODES, /* or would double them; see `verdict` */
	PAST_NOT_ATOMIC,
	PAST_WRITTEN_MEANWHILE,
	PAST_REFUSED, /* with `result`, and perhaps `failed_step` */
};

/* A history query about the subtree at `path`. */
struct past_read {
	const char *path;
	int64_t after_zxid; /* of changes */
	int64_t zxid;       /* of the state, or of the last change; -1 for an open end */
	enum past_scope { PAST_OF_SUBTREE, PAST_OF_NODE, PAST_OF_COMMAND, PAST_OF_WRITER } scope;
	int64_t key;      /* the session_id of the last two scopes */
	bool with_values; /* data and ACLs */
	bool with_acls;   /* even without that */
	/* A survey wants as many changes as are available, newest first, folds included. Any other read wants them
	 * oldest first, and the caller gives up unless it can get them all. */
	bool is_survey;
	struct past_state *state, *earlier;
	/* The answers. */
	bool is_partial; /* the two states have only the touched paths */
	bool is_incomplete;
	bool is_denied; /* the caller may not read the path of a survey */
	size_t hidden_count;
	int64_t fold_zxid; /* the first of a fold that has ended a survey; or 0 */
};

/* Sets is_incomplete and fold_zxid from the last page of changes, which is NULL if there was none. */
void past_read_end(struct past_read *read, const struct pando_history *page);

struct past_restore {
	struct past_restore_options options;
	enum past_need need;
	struct past_read read;
	struct past_txn txn;

	/* The caller's answers. */
	int64_t base;
	int result;                          /* PANDO_BAD_VERSION if a condition was false */
	const struct past_step *failed_step; /* or NULL */
	int64_t parent_owner;
	int world_perms;
	int64_t zxid; /* of the last transaction that had steps */

	enum past_outcome outcome;
	char *culprit;        /* the path that the outcome is about */
	char *culprit_change; /* from past_describe, or NULL */
	int64_t culprit_zxid;
	struct past_plan plan;
	struct past_authors authors; /* of a dry run or an undo */
	size_t change_count;         /* by options.by */
	struct past_survey survey;
	struct past_verdict verdict; /* on moved nodes */
	struct past_config config;
	size_t lost_counters; /* that could not be raised */
	int64_t first_zxid;   /* of the first transaction that had steps */
	size_t lost_versions; /* nodes that come back with a lower version, by this plan or an earlier one */
	char *lost_version;    /* the path of one */
	int64_t start_zxid;    /* the base of the first plan that has written */
	size_t earlier_writes; /* by earlier plans */
	int attempt;           /* from 0 */
	size_t done;           /* writes of the plan that are applied */
	size_t transactions;   /* that have applied writes */

	/* Private. */
	void (*next)(struct past_restore *x);
	void (*take)(struct past_restore *x, const struct pando_change *change);
	struct past_subtree *subtrees;
	struct past_moves moves;
	struct past_access access;
	/* subtrees that are left out, because the nodes moved from there are gone */
	struct past_places skipped;
	struct past_trial trial;
	size_t at;                    /* the index of the current subtree */
	struct rt_slice found_parent; /* of an earlier subtree; its siblings need not ask again */
	size_t budget, raised;
	int64_t checked_zxid, previous_zxid;
	bool has_no_login;         /* the server has refused the scheme auth in a record's ACL */
	bool is_subtree_too_large; /* for a transaction to compare all of it */
};

/* Makes the options those of an undo of the extent, which is complete and has regions. */
void past_restore_aim(struct past_restore_options *options, struct past_extent *extent);
void past_restore_init(struct past_restore *x, const struct past_restore_options *options);
/* Call this once x->need has been met. It sets the next need. */
void past_restore_continue(struct past_restore *x);
/* Sets *ret to the read that is likely to follow for the subtree or lookup `ahead` places after the current one, so
 * that the caller can ask early. False if there is none. */
bool past_restore_peek(const struct past_restore *x, size_t ahead, struct past_read *ret);
/* Returns whether more changes are wanted. */
bool past_restore_take(struct past_restore *x, const struct pando_change *change);
/* The number of transactions, counting both those done and those still to do. */
size_t past_restore_transactions(const struct past_restore *x);
/* Whether the next write begins an undo of several transactions, to be recorded as PAST_SPLIT_UNDO. */
bool past_restore_begins_split(const struct past_restore *x);
/* Whether one of the conflicts is PAST_SKIP_REOPEN. */
bool past_restore_would_reopen(const struct past_restore *x);
/* Whether an undo leaves nothing but the exceptions of past_rule.h. */
bool past_restore_is_complete(const struct past_restore *x);
/* Whether the plan may lose or double a moved node. If it runs all the same, the user needs a warning. */
bool past_restore_has_risk(const struct past_restore *x);
/* Roughly how much memory the stored changes take. */
size_t past_restore_bytes(const struct past_restore *x);
/* May be called at any point, and on a zeroed struct. */
void past_restore_done(struct past_restore *x);

#endif
