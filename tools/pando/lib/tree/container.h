/* Writing to containers. A lock creates its missing parents as containers, and the server deletes those with their
 * data and ACL once they are empty. So a command that stores something in one also makes it persistent. ZooKeeper
 * does not show which nodes are containers, and cannot change that.
 *
 * Functions that return a status have printed a message unless that is OK. */
#ifndef PANDO_TOOL_CONTAINER_H
#define PANDO_TOOL_CONTAINER_H

#include "tools/pando/cli/app.h"

/* *ret is false for a node that is missing or may not be read. */
[[nodiscard]] int container_test(struct app *a, const char *path, bool *ret);

/* Makes the set of this path that was added last leave a persistent node. */
void container_amend(struct pando_multi *m, const char *path);
#define CONTAINER_NEEDS                                                                            \
	" is a container, which is deleted with its data and ACL once it is empty; making it persistent needs "
#define CONTAINER_PERMISSIONS "the read, write and admin permissions on it"
/* Reports why the server has refused a multi with that. */
[[nodiscard]] int container_refused(struct app *a, int result, const char *path);

/* Makes a container persistent by writing its data again. */
[[nodiscard]] int container_persist(struct app *a, const char *path);

#endif
