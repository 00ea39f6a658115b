#include "common/history/past_txn.h"

#include "schema/runtime/rt_mem.h"

enum {
	OPERATION_BYTES = 40, /* at most, besides a path, data and an ACL */
	COMPARISON_BYTES = 24,
};

/* ---- Sizes ---- */

static size_t guard_bytes(const char *path, size_t chroot_len)
{
	return 3 * (COMPARISON_BYTES + chroot_len + strlen(path));
}

static size_t write_bytes(const struct past_step *step, size_t chroot_len)
{
	size_t bytes = OPERATION_BYTES + chroot_len + strlen(step->path);
	/* These steps need a second operation, which names the path again. */
	if (past_is_key_write(step) || past_amends(step))
		bytes *= 2;
	if (step->action == PAST_CREATE || step->action == PAST_SET_DATA)
		bytes += step->then->data_len;
	if (step->action == PAST_CREATE || step->action == PAST_SET_ACL)
		for (const struct pando_acl *e = step->then->acl; e->scheme != NULL; e++)
			bytes += 12 + strlen(e->scheme) + strlen(e->id);
	/* The server also counts such a node's data, against a limit four times as large. */
	return step->action == PAST_SET_ACL ? bytes + step->now->data_len / 4 : bytes;
}

static size_t step_bytes(const struct past_step *step, size_t chroot_len)
{
	return write_bytes(step, chroot_len) * (step->is_recorded ? 2 : 1) +
	       (step->action != PAST_CREATE ? guard_bytes(step->path, chroot_len) : 0);
}

struct past_txn past_txn_at(
	const struct past_plan *plan, size_t first, size_t budget, size_t chroot_len)
{
	struct past_txn txn = { .steps = plan->steps + first, .chroot_len = chroot_len };
	while (first + txn.step_count < plan->write_count) {
		size_t count = 1, bytes = step_bytes(&txn.steps[txn.step_count], chroot_len);
		if (past_replaces_key(&txn.steps[txn.step_count]) &&
			first + txn.step_count + 1 < plan->write_count)
			bytes += step_bytes(&txn.steps[txn.step_count + count++], chroot_len);
		if (txn.bytes + bytes > budget && txn.step_count > 0)
			break;
		txn.bytes += bytes;
		txn.step_count += count;
	}
	return txn;
}

size_t past_txn_subtree_bytes(const struct past_state *now, size_t chroot_len)
{
	size_t bytes = 0;
	for (size_t i = 0; i < now->count; i++)
		bytes += guard_bytes(now->nodes[i]->path, chroot_len);
	return bytes;
}

/* ---- Trials ---- */

/* The copy points to *ret_node. */
static struct past_step without_value(
	const struct past_step *step, struct pando_past_node *ret_node)
{
	struct past_step copy = *step;
	*ret_node = *(step->then ?: step->now);
	ret_node->data_len = 0;
	copy.then = ret_node;
	return copy;
}

struct past_txn past_trial_next(
	struct past_trial *trial, const struct past_plan *plan, size_t budget, size_t chroot_len)
{
	size_t first = trial->first + trial->count, count = 0, bytes = 0;
	ASSERT(first < plan->write_count);
	trial->steps = trial->steps ?: rt_calloc(plan->write_count + 2, sizeof *trial->steps);
	trial->nodes = trial->nodes ?: rt_calloc(plan->write_count, sizeof *trial->nodes);
	for (; first + count < plan->write_count; count++) {
		trial->steps[count] =
			without_value(&plan->steps[first + count], &trial->nodes[count]);
		size_t more = step_bytes(&trial->steps[count], chroot_len);
		if (count > 0 && bytes + more > budget)
			break;
		bytes += more;
	}
	/* A node cannot be created twice. */
	trial->steps[count] = trial->steps[count + 1] =
		(struct past_step){ PAST_CREATE, trial->steps[0].path, .then = trial->nodes };
	trial->first = first;
	trial->count = count;
	return (struct past_txn){ trial->steps, count + 2, bytes, .chroot_len = chroot_len };
}

void past_trial_done(struct past_trial *trial)
{
	rt_free(trial->steps);
	rt_free(trial->nodes);
	*trial = (struct past_trial){ 0 };
}

/* ---- Conditions ---- */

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
static void guard_subtree(const struct past_txn *txn, past_guard_fn *guard, void *arg)
{
	if (txn->subtree->count == 0)
		guard(arg, txn->path, PANDO_FIELD_EXISTS, 0);
	for (size_t i = 0; i < txn->subtree->count; i++) {
		const struct pando_past_node *node = txn->subtree->nodes[i];
		if (!is_guarded(node, txn->chroot_len == 0))
			continue;
		guard(arg, node->path, PANDO_FIELD_MZXID, node->stat->mzxid);
		guard(arg, node->path, PANDO_FIELD_AVERSION, node->stat->aversion);
		if (txn->compares_children)
			guard(arg, node->path, PANDO_FIELD_PZXID, node->stat->pzxid);
	}
}

/* Compares only what an earlier transaction of the plan cannot have changed. A create guards itself, and a delete fails
 * if there is a new child. */
static void guard_step(const struct past_step *step, past_guard_fn *guard, void *arg)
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

void past_txn_guards(const struct past_txn *txn, past_guard_fn *guard, void *arg)
{
	if (txn->subtree != NULL)
		guard_subtree(txn, guard, arg);
	/* guard_subtree skips leases, leased keys and ephemeral nodes. */
	for (const struct past_step *step = txn->steps; step < txn->steps + txn->step_count; step++)
		if (txn->subtree == NULL ||
			(step->now != NULL && (step->now->stat->ephemeral_owner != 0 ||
						      step->now->key_role == PANDO_ROLE_RESERVED)))
			guard_step(step, guard, arg);
}
