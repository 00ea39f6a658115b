/* A set of paths that is emptied in the order of a walk. */
#ifndef PANDO_PATH_SET_H
#define PANDO_PATH_SET_H

#include <stdbool.h>
#include <stddef.h>

#include "schema/runtime/rt_set.h"

/* Starts with rt_set_init; the strings belong to the set. */
struct path_set {
	struct rt_set set;
};

/* Paths with each parent before its descendants. Owns the array and the strings. */
struct path_list {
	char **paths;
	size_t count;
};

bool path_set_has(const struct path_set *s, const char *path);
/* Adds a copy of the path, unless it is there. */
void path_set_add(struct path_set *s, const char *path);
/* The path need not be in it. */
void path_set_remove(struct path_set *s, const char *path);
/* Moves all paths into a list, and leaves the set empty and without memory. */
struct path_list path_set_take(struct path_set *s);
/* Empties the set, and frees its memory. */
void path_set_clear(struct path_set *s);

void path_list_done(struct path_list *l);

#endif
