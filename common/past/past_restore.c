/* What keeps a restore from overwriting another writer, and when it is planned again. The command and the HTTP API
 * only carry these decisions out. */
#include "common/past/past.h"

#define ATTEMPTS_MAX 8

static bool is_guarded(const struct pando_past_node *node, bool has_system_nodes)
{
	return node->stat->ephemeral_owner == 0 && node->unknown == 0 &&
	       node->key_role != PANDO_ROLE_RESERVED &&
	       !(has_system_nodes && past_is_system_node(node->path));
}

bool past_interferes(const struct pando_change *change, bool has_system_nodes)
{
	const struct pando_past_node *node = change->after != NULL ? change->after : change->before;
	bool comes_or_goes = change->before == NULL || change->after == NULL;
	if (node == NULL || (comes_or_goes && node->key_role == PANDO_ROLE_DIRECTORY))
		return false;
	return (!comes_or_goes && node->key_role == PANDO_ROLE_KEY) ||
	       is_guarded(node, has_system_nodes);
}

/* The mzxid also tells a node from one that was deleted and created again. */
void past_guard_subtree(const char *path, const struct past_state *now, bool has_system_nodes,
	int attempt, past_guard_fn *guard, void *arg)
{
	if (now->count == 0)
		guard(arg, path, PANDO_FIELD_EXISTS, 0);
	for (size_t i = 0; i < now->count; i++) {
		const struct pando_past_node *node = now->nodes[i];
		if (!is_guarded(node, has_system_nodes))
			continue;
		guard(arg, node->path, PANDO_FIELD_MZXID, node->stat->mzxid);
		guard(arg, node->path, PANDO_FIELD_AVERSION, node->stat->aversion);
		if (attempt == 0)
			guard(arg, node->path, PANDO_FIELD_PZXID, node->stat->pzxid);
	}
}

void past_guard_leased(const struct past_plan *plan, past_guard_fn *guard, void *arg)
{
	for (const struct past_step *step = plan->steps; step < plan->steps + plan->write_count;
		step++)
		if (step->now != NULL && step->now->stat->ephemeral_owner != 0)
			past_guard_step(step, guard, arg);
}

/* A create guards itself, and a delete fails if there is a new child. */
void past_guard_step(const struct past_step *step, past_guard_fn *guard, void *arg)
{
	if (step->action == PAST_CREATE)
		return;
	const struct pando_stat *stat = step->now->stat;
	guard(arg, step->path, PANDO_FIELD_CZXID, stat->czxid);
	unsigned what = past_compare(step->then, step->now);
	if (step->action != PAST_SET_ACL || !(what & PAST_DIFF_DATA))
		guard(arg, step->path, PANDO_FIELD_MZXID, stat->mzxid);
	if (!step->follows_interim &&
		(step->action != PAST_SET_DATA || !(what & (PAST_DIFF_ACL | PAST_DIFF_HIDDEN))))
		guard(arg, step->path, PANDO_FIELD_AVERSION, stat->aversion);
}

bool past_is_conflict(int result, bool creates_root)
{
	if (result == PANDO_NO_NODE || result == PANDO_NO_CHILDREN_FOR_EPHEMERALS)
		return !creates_root; /* otherwise the root's parent is at fault */
	return result == PANDO_NODE_EXISTS || result == PANDO_NOT_EMPTY;
}

bool past_may_attempt(int attempt) { return attempt < ATTEMPTS_MAX; }

const struct past_counter *past_atomic_counter(const struct past_plan *plan)
{
	return plan->counter_count > 0 && plan->counters[0].permitted ? plan->counters : NULL;
}
