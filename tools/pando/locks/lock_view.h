/* A lock of ZooKeeper's kind, as holders, its metrics, locks and revoke all see it. */
#ifndef PANDO_LOCK_VIEW_H
#define PANDO_LOCK_VIEW_H

#include <pando/grant.h>

#include "common/locks/lock_guess.h"
#include "tools/pando/cli/app.h"

/* It may point into itself, so do not copy it. */
struct lock_view {
	struct pando_holders who;
	enum lock_guess guess;
	int64_t pzxid; /* of the path's own node, or 0 */
	/* The path's own node. It is set only if there is no queue, and is NULL if it is missing. */
	const struct pando_stat *stat;

	/* What those point into. */
	struct pando_holders *queue;
	struct ask *listing, *node;
	struct pando_holder owner;
};

/* Fills *ret in any case, for lock_view_done, until which `path` must last. OK, or a status after a message. */
[[nodiscard]] int lock_view_read(struct app *a, const char *path, struct lock_view *ret);
/* The same in two steps, so that many locks can be read at once. */
void lock_view_begin(struct app *a, const char *path, struct lock_view *ret);
[[nodiscard]] int lock_view_wait(struct app *a, const char *path, struct lock_view *view);
void lock_view_done(struct lock_view *view);

/* Adds the key "session" of a contender to a JSON object, and "unowned" if that is 0. */
void lock_owner_json(struct out *o, int64_t session);
/* Prints a session, but only on a terminal, since scripts count the fields of a line. */
void lock_owner_show(struct out *o, int64_t session);
/* Adds the key "guess" to a JSON object, unless there is none. */
void lock_guess_json(struct out *o, enum lock_guess guess);

#endif
