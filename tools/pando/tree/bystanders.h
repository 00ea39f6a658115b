/* The other applications at the destination of an import of the whole tree: the children of the root that the import
 * has never seen in its source, nor has an earlier --follow, with their descendants and quotas. They are no part of the
 * copy. */
#ifndef PANDO_TOOL_BYSTANDERS_H
#define PANDO_TOOL_BYSTANDERS_H

#include "tools/pando/cli/app.h"
#include "tools/pando/lib/tree/path_set.h"

struct bystanders {
	struct app *app; /* NULL unless the import is of the real root */
	bool deletes_all;
	struct path_set seen, reported;
	bool is_following; /* the caller sets it, to have what it sees recorded */
	bool has_recorded;
};

/* There are none unless the import's path is the destination's real root, and the user has not asked to delete what
 * the source lacks. The children of a chroot are one application's own. */
void bystanders_init(struct bystanders *b, struct app *a, const char *path, bool deletes_all);
void bystanders_done(struct bystanders *b);
/* Takes a path that the source has. */
void bystanders_see(struct bystanders *b, const char *path);
/* Takes a child of the root whose copy may have been deleted. If it has, another application may take its name. */
void bystanders_release(struct bystanders *b, const char *top);
/* Whether a path of the destination belongs to one. Reports each once. */
bool bystanders_have(struct bystanders *b, const char *path);

#endif
