/* Keys as their clients spell them. ROOT/KEY may stand for a node whose path has an =, a ~ or escapes. */
#ifndef PANDO_TOOL_SPELLING_H
#define PANDO_TOOL_SPELLING_H

#include "tools/pando/keyspace/keyspaces.h"

/* The path itself; then a key and a directory, with etcd's leading slash and without; and the path with an =. */
enum { SPELLINGS_MAX = 6 };

struct spellings {
	char *path[SPELLINGS_MAX]; /* all different; the first is the path as it was given */
	size_t count;
};

/* The nodes that a path may mean, by the keyspaces that have been loaded. */
struct spellings spellings_of(const struct link *l, const char *path);
void spellings_done(struct spellings *s);

#endif
