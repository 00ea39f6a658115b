/* The verdict on every plan of an undo or a restore: could it lose or double a moved node? There is no I/O here:
 *
 *     struct past_moves m = { .roots = ... };
 *     ... give the changes in the plan's subtrees to past_moves_survey ...
 *     while (past_moves_next(&m, plan))
 *             ... give the changes of m.query to past_moves_take, and set the query's answers ...
 *     struct past_verdict verdict = past_moves_verdict(&m, plan);
 *     past_moves_done(&m);
 */
#ifndef PANDO_PAST_MOVES_H
#define PANDO_PAST_MOVES_H

#include "common/history/past_extent.h"
#include "common/history/past_halves.h"

/* Why the other half of a move is not reversed. */
enum past_risk {
	PAST_NO_RISK,
	PAST_UNFINISHED,  /* a recorded mv lacks it, so something else may have finished the move */
	PAST_CONFLICTING, /* it is selected, but the plan has to leave it */
	PAST_MOVED_ON, /* it is selected, but a later transaction has taken the node from there */
	PAST_UNRESTORABLE, /* it may be at `path`, whose old state the history has lost */
	PAST_UNSEEN,       /* it may be among changes that the history does not show */
	PAST_UNSELECTED,
};

/* The paths point into the plan and the past_moves. */
struct past_verdict {
	enum past_risk risk;
	bool is_loss;      /* the node would lose its only copy; otherwise it would exist twice */
	bool is_final;     /* skipping conflicts does not override it */
	bool is_guess;     /* it rests only on two values of one length */
	bool has_gap;      /* the history lacks some of the move's changes, for every caller */
	const char *path;  /* of the step that is at risk */
	const char *other; /* of the other half; NULL unless the caller may see it */
	struct past_id id; /* of the move, if `other` is its partner */
};

struct past_moves {
	/* Set by the caller. */
	char *const *roots; /* that the user may be able to read, in path_order; "/" is first */
	size_t root_count;
	const struct past_extent *extent; /* of an undo by id, or NULL */
	int64_t base;                     /* the newest zxid */
	size_t bytes_max;                 /* beyond it, moves count as unseen */
	bool is_survey_partial;

	/* The query to run: newest first, with data and folds. Its scope is COMMAND or WRITER. */
	struct past_move_query {
		const char *path;
		bool is_command;
		int64_t key; /* its session_id */
		int64_t after_zxid, last_zxid;
		bool is_of_anybody; /* the scope is SUBTREE instead, and no data is needed */
		/* The caller's answers. */
		bool is_denied, is_incomplete;
		size_t hidden_count;
		int64_t fold_zxid; /* the first of a fold that has ended the answer; or 0 */
	} query;

	size_t lookup_count; /* so far, with that of the query */

	/* Private. */
	struct past_halves halves; /* the surveyed ones are first */
	/* By czxid: the nodes that transactions outside the selection have deleted. */
	struct past_places taken;
	/* The subtree outside the selection to which nodes were moved, and by czxid those that were then deleted. */
	char *destinations;
	struct past_places discarded;
	size_t surveyed_count;
	size_t unbatched_end; /* the groups before this half are looked up one by one */
	bool has_hint;        /* the survey has met a mv, or the deletion of a purged value */
	struct past_lookup {
		size_t first, end; /* the surveyed halves whose groups it reads */
		size_t root;
		const char *counted; /* the last root that has added to seen_count */
		size_t seen_in_root, seen_count, total_count;
		bool has_folded_nodes;
	} lookup;
};

/* Takes the changes in any order. `is_undone`: the user has selected this one. */
void past_moves_survey(struct past_moves *m, const struct pando_change *change, bool is_undone,
	bool is_moved_back);
/* Sets the next query. False if no more are needed. */
bool past_moves_next(struct past_moves *m, const struct past_plan *plan);
/* Sets *ret to the query that the lookup `ahead` places later is likely to make at the same root. False for none. */
bool past_moves_peek(const struct past_moves *m, size_t ahead, struct past_move_query *ret);
/* Takes a change that the query has found. */
void past_moves_take(struct past_moves *m, const struct pando_change *change, bool is_undone);
/* The gravest risk of the plan. Call it once. */
struct past_verdict past_moves_verdict(struct past_moves *m, const struct past_plan *plan);
/* A sentence that names the node and its risk, without a remedy. It is unescaped, and for rt_free. */
char *past_verdict_text(const struct past_verdict *verdict);
/* Leaves it zeroed. */
void past_moves_done(struct past_moves *m);

#endif
