/* An interval tree of spans of keys: finds those that hold a key without looking at the others.
 * Pure. The nodes stand in the caller's structs, and an empty tree is a NULL root. */
#ifndef PANDO_SRV_SPANS_H
#define PANDO_SRV_SPANS_H

#include "schema/keys_gen.h"

struct span_node {
	/* The caller sets these. The ticket must be unique in the tree and random, which keeps the tree balanced. */
	struct keys_span span;
	uint64_t ticket;

	struct span_node *child[2];
	const struct span_node *farthest; /* in this subtree, the one that ends last */
};

/* Both take logarithmic time. */
void spans_add(struct span_node **root, struct span_node *node);
void spans_remove(struct span_node **root, struct span_node *node);

/* Calls visit, which must not change the tree, for each node whose span holds the key. Returns how
 * many nodes it has looked at. */
typedef void span_visit_fn(void *arg, struct span_node *node);
uint64_t spans_each(struct span_node *root, struct rt_slice key, span_visit_fn *visit, void *arg);

#endif
