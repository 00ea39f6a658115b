/* What an import deletes at its destination, the main link, because the source lacks it. */
#ifndef PANDO_SURPLUS_H
#define PANDO_SURPLUS_H

#include "tools/pando/lib/tree/path_set.h"
#include "tools/pando/lib/tree/walk.h"

/* keyspaces_load for both links, which also finds the keyspaces that only the destination has. OK, or a status after
 * a message. */
[[nodiscard]] int surplus_load_keyspaces(struct app *a);

/* Whether the path is in such a keyspace or above one. It is then not the import's to delete. */
bool surplus_spares(const struct app *a, const char *path);

struct surplus {
	struct app *app;
	struct path_set doomed;
	struct path_set needed; /* as the ancestors of nodes that stay */
};

void surplus_init(struct surplus *s, struct app *a);
/* Takes a node that the source lacks. Locks and leased keys stay, and so does what is above them. */
void surplus_add(struct surplus *s, const struct walk_node *n);
/* Deletes the rest, and adds their number to *count. OK, or a status after a message. */
[[nodiscard]] int surplus_delete(struct surplus *s, uint64_t *count);
void surplus_done(struct surplus *s);

#endif
