/* A treap, ordered by the spans' first keys and then by ticket, with the greatest ticket on top. */
#include "daemon/core/server/keys/srv_spans.h"

#include "daemon/core/state/keys/keyspace.h"

static bool is_single(const struct span_node *n) { return n->span.end.len == 0; }

static bool is_endless(const struct span_node *n)
{
	return n->span.end.len == 1 && n->span.end.p[0] == 0;
}

/* Whether the span, if it began early enough, would hold the key. */
static bool reaches(const struct span_node *n, struct rt_slice key)
{
	if (is_single(n))
		return keyspace_key_order(key, n->span.key) <= 0;
	return is_endless(n) || keyspace_key_order(key, n->span.end) < 0;
}

/* Whether a reaches every key that b does. */
static bool ends_no_earlier(const struct span_node *a, const struct span_node *b)
{
	if (is_single(b))
		return reaches(a, b->span.key);
	if (is_endless(a) || is_endless(b))
		return is_endless(a);
	return keyspace_key_order(is_single(a) ? a->span.key : a->span.end, b->span.end) >= 0;
}

static void update(struct span_node *n)
{
	n->farthest = n;
	for (int side = 0; side < 2; side++)
		if (n->child[side] != NULL &&
			!ends_no_earlier(n->farthest, n->child[side]->farthest))
			n->farthest = n->child[side]->farthest;
}

/* On which side of `parent` the node belongs. */
static int side_of(const struct span_node *parent, const struct span_node *node)
{
	int order = keyspace_key_order(node->span.key, parent->span.key);
	/* Equal spans must not be ordered like their heights, or they would form a list. */
	return order != 0 ? order > 0
			  : (node->ticket << 32 | node->ticket >> 32) >
				    (parent->ticket << 32 | parent->ticket >> 32);
}

/* Makes the child on that side the root of the subtree. */
static void rotate_up(struct span_node **root, int side)
{
	struct span_node *old = *root, *child = old->child[side];
	old->child[side] = child->child[!side];
	child->child[!side] = old;
	update(old);
	*root = child;
}

/* NOLINTBEGIN(misc-no-recursion): the depth is logarithmic */

void spans_add(struct span_node **root, struct span_node *node)
{
	if (*root == NULL) {
		node->child[0] = node->child[1] = NULL;
		*root = node;
	} else {
		int side = side_of(*root, node);
		spans_add(&(*root)->child[side], node);
		if ((*root)->child[side]->ticket > (*root)->ticket)
			rotate_up(root, side);
	}
	update(*root);
}

void spans_remove(struct span_node **root, struct span_node *node)
{
	ASSERT(*root != NULL);
	if (*root == node) {
		struct span_node *left = node->child[0], *right = node->child[1];
		if (left == NULL || right == NULL) {
			*root = left != NULL ? left : right;
			return;
		}
		rotate_up(root, right->ticket > left->ticket);
	}
	spans_remove(&(*root)->child[side_of(*root, node)], node);
	update(*root);
}

uint64_t spans_each(struct span_node *root, struct rt_slice key, span_visit_fn *visit, void *arg)
{
	uint64_t seen = 0;
	for (struct span_node *n = root; n != NULL && reaches(n->farthest, key); n = n->child[1]) {
		seen += 1 + spans_each(n->child[0], key, visit, arg);
		if (keyspace_key_order(key, n->span.key) < 0)
			break;
		if (reaches(n, key))
			visit(arg, n);
	}
	return seen;
}

/* NOLINTEND(misc-no-recursion) */
