/* Makes a subtree of the main link's servers equal to the same subtree of the other link's.
 *
 * A mirror keeps a set of dirty paths: those that may differ. mirror_scan fills it by comparing both trees, the caller
 * by watching the source. mirror_apply reads each dirty path afresh and copies what it finds, so an event only has to
 * name a path, and events may be merged, repeated or late. */
#ifndef PANDO_MIRROR_H
#define PANDO_MIRROR_H

#include "tools/pando/lib/tree/losses.h"
#include "tools/pando/tree/bystanders.h"

struct mirror {
	struct app *app;
	const char *root; /* the caller's */
	struct path_set dirty;
	bool needs_scan; /* more may differ than `dirty` names */
	bool has_scanned;
	bool has_applied; /* mirror_apply has succeeded at least once */
	uint64_t created, replaced, deleted;
	struct losses losses;
	struct bystanders bystanders;
};

/* Starts out in need of a scan. Both links are open. */
void mirror_init(struct mirror *m, struct app *a, const char *root, bool deletes_all);
void mirror_done(struct mirror *m);

/* Marks a path below the root as dirty; with `parent` also the node above it, whose counter may have moved. */
void mirror_mark(struct mirror *m, const char *path, bool parent);

/* Walks both trees and marks what differs. Writes nothing. Returns OK, or a status after a message: USAGE if one tree
 * lies inside the other. */
[[nodiscard]] int mirror_scan(struct mirror *m);

/* Copies or deletes the paths that are dirty now. Returns OK, or a status after a message; a scan is needed then. */
[[nodiscard]] int mirror_apply(struct mirror *m);

#endif
