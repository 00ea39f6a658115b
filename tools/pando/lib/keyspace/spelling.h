/* Finds the node that a path means, by the rules of key_spelling.h. */
#ifndef PANDO_TOOL_SPELLING_H
#define PANDO_TOOL_SPELLING_H

#include "tools/pando/lib/tree/keyspaces.h"

/* The path without slashes at its end, for rt_free. */
char *spelling_trimmed(const char *path);
/* As in key_spelling.h, by the keyspaces that have been loaded. */
struct spellings spellings_of(const struct link *l, const char *path);
bool spelling_is_valid(const struct link *l, const char *path);
bool spelling_is_unslashed(const struct link *l, const char *path);
char *spelling_of_new(const struct link *l, const char *path, bool is_key, bool is_unslashed);

/* The rest ask a server, by default on the main link, and return OK or a status after a message. */

/* Whether there is such a node, or with `with_past` a recorded change at or below it. */
[[nodiscard]] int spelling_is_known(struct app *a, const char *path, bool with_past, bool *ret);
/* Always sets *ret, for rt_free, to the spelling that exists, or else to the first. `flags` are a command's. */
[[nodiscard]] int spelling_find(
	struct app *a, struct link *l, const char *path, unsigned flags, char **ret);
/* Likewise with CMD_KEY, but a path that matches no key means a new one. or_directory: unless it is a directory. */
[[nodiscard]] int spelling_find_key(struct app *a, const char *path, bool or_directory, char **ret);
/* For commands to which a missing node is no error: tells a person at a terminal that the path matches none. */
[[nodiscard]] int spelling_warn_if_missing(struct app *a, const char *path);
/* Applies spelling_find to the call's paths, if its command has CMD_KEY or CMD_SUBTREE. */
[[nodiscard]] int spelling_resolve(struct app *a, struct call *c);

#endif
