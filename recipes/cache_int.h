/* Nodes of a cache: found by path through a hash table, and linked as the tree is, so that a part
 * of it can be walked and taken out without recursion. */
#ifndef PANDO_CACHE_INT_H
#define PANDO_CACHE_INT_H

#include <pando/cache.h>

#include "recipes/rc_int.h"

struct cached {
	struct pando_cache_node face; /* path and data are the node's own */
	struct pando_stat stat;
	struct cached *parent; /* NULL: the topmost, or one whose parent is not there (yet) */
	struct cached *children;
	struct cached *next, *prev; /* siblings */
	struct cached *same;        /* place in the table */
	size_t hash;
	unsigned round;
	int refusal; /* why it cannot be read; it is then hidden from the program */
};

struct cached_set {
	struct cached **table;
	size_t table_size; /* a power of two */
	size_t count;
	struct cached *top; /* those without a parent, as siblings */
};

bool cached_init(struct cached_set *s);
void cached_done(struct cached_set *s);
/* NULL: it is not there. */
struct cached *cached_find(const struct cached_set *s, const char *path);
/* The nearest ancestor that is there, other than "/"; or NULL. */
struct cached *cached_above(const struct cached_set *s, const char *path);
/* NULL: no memory. Children that were there before their parent are put below it. */
struct cached *cached_add(struct cached_set *s, const char *path);
/* Takes over what the reply says; false: no memory. */
bool cached_fill(struct cached *n, const struct pando_reply *reply);
/* One without children. */
void cached_unlink(struct cached_set *s, struct cached *n);
void cached_free(struct cached *n);

/* All nodes, parents first: the first, and the one after n; below n only if deep. */
struct cached *cached_first(const struct cached_set *s);
struct cached *cached_next(const struct cached *n, bool deep);

/* The children of a node, or (parent NULL) all nodes, in order of their paths; for free. NULL:
 * none, or no memory. */
struct cached **cached_sorted(const struct cached_set *s, const char *parent, size_t *ret_count);

#endif
