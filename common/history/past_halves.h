/* Recognising moves. The protocol has no such operation: a client creates one node and deletes another. Each creation
 * and deletion is therefore a possible half of a move, and two that were made together and look alike are a pair. */
#ifndef PANDO_PAST_HALVES_H
#define PANDO_PAST_HALVES_H

#include "common/history/past_id.h"

/* How much the history has shown of a transaction or command. */
enum past_coverage {
	PAST_SEEN_ALL,
	PAST_SOME_HIDDEN, /* from the caller, or by history.exclude */
	PAST_SOME_MISSING /* in a gap or a fold */
};

struct past_half {
	char *path;
	int64_t czxid; /* with the path, it identifies the node */
	struct pando_position position;
	struct past_id group; /* the transaction, command or range in which its partner must be */
	int64_t key;          /* the session_id of a query for that group */
	enum past_coverage coverage; /* of the group */
	int32_t data_length;
	uint64_t data_hash;
	bool has_data; /* data_hash is set */
	bool is_creation;
	bool is_directory;  /* of keys */
	bool is_undone;     /* the user has selected it */
	bool is_lone;       /* it was a request of its own, outside any command */
	bool is_of_mv;      /* of a recorded `pando mv` */
	bool is_of_undo;    /* of a recorded undo or restore */
	bool is_moved_back; /* see past_undo_is_moved_back */
	const struct past_half *partner;
	bool is_guess; /* its partner has nothing in common with it but the length of its data */
	uint64_t likeness; /* private */
};

/* Starts zeroed. */
struct past_halves {
	struct past_half *all;
	size_t count;
	size_t bytes; /* of memory, roughly */
};

/* Adds a creation or deletion, and returns it until the next call. A change may be added more than once. */
struct past_half *past_halves_add(struct past_halves *halves, const struct pando_change *change,
	struct past_id group, bool has_data);
/* Sorts by group. The transactions of one session are then adjacent, oldest first. */
void past_halves_sort_by_group(struct past_halves *halves);
/* Merges the duplicates, and sets the partners. Nothing may be added or sorted afterwards. With `may_guess`, data of
 * the same length is evidence enough, as when a move changes a flag, if as many creations as deletions are left. */
void past_halves_pair(struct past_halves *halves, bool may_guess);
/* After pairing: the creation of the node with this path and czxid, or else of the last one before it at that path.
 * Without `is_creation`: its deletion, or else that of the next one. NULL if there is neither. */
const struct past_half *past_halves_find(
	const struct past_halves *halves, const char *path, int64_t czxid, bool is_creation);
/* Leaves it zeroed. */
void past_halves_done(struct past_halves *halves);

#endif
