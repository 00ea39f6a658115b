/* Where to send a team that was refused at a customary path, such as /config or /services. The recipes use this
 * too, so it calls nothing that asserts. */
#ifndef PANDO_POLICY_OWN_SUBTREE_H
#define PANDO_POLICY_OWN_SUBTREE_H

#include "common/policy/policy.h"

struct own_subtree {
	struct rt_slice refused; /* the path; the rest starts as zero */
	struct rt_slice shortest;
	bool covers_refused;
};

/* Takes an entry of the reply to whoAmI, and borrows its id. Keys lie below a keyspace's root, so the shortest
 * subtree is the one for znodes. */
static inline void own_subtree_consider(
	struct own_subtree *own, struct rt_slice scheme, struct rt_slice id)
{
	if (scheme.len != sizeof POLICY_SUBTREE - 1 ||
		memcmp(scheme.p, POLICY_SUBTREE, scheme.len) != 0)
		return;
	/* NOLINTBEGIN(clang-analyzer-core.NonNullParamChecker): both are paths */
	own->covers_refused |= id.len <= own->refused.len &&
			       memcmp(id.p, own->refused.p, id.len) == 0 &&
			       (id.len == own->refused.len || own->refused.p[id.len] == '/');
	/* NOLINTEND(clang-analyzer-core.NonNullParamChecker) */
	if (own->shortest.len == 0 || id.len < own->shortest.len)
		own->shortest = id;
}

/* The subtree to suggest. It is empty if the caller has none, or if the path is not the cause. */
static inline struct rt_slice own_subtree_chosen(const struct own_subtree *own)
{
	return own->covers_refused ? (struct rt_slice){ 0 } : own->shortest;
}

#endif
