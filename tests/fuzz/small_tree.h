/* A tree of a few nodes and one session with an identity, to which a fuzz target sends requests through apply. */
#ifndef PANDO_TESTS_SMALL_TREE_H
#define PANDO_TESTS_SMALL_TREE_H

#include "daemon/core/state/state.h"

struct small_tree {
	struct state *state;
	int64_t index;   /* of the last entry */
	uint64_t number; /* of the session's last request */
};

/* /a, /a/b, and /a/e, an ephemeral one. */
void small_tree_init(struct small_tree *t);
void small_tree_done(struct small_tree *t);

/* An entry with that request, its body as it came. Asserts that apply takes it. */
void small_tree_request(struct small_tree *t, int32_t op, struct rt_slice body);
void small_tree_create(struct small_tree *t, struct rt_slice path, struct rt_slice data,
	struct rt_vec acl, int32_t flags);

#endif
