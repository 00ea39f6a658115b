#include "tools/pando/lib/tree/guarded_delete.h"

#include "common/text/key_spelling.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/tree/guarded_set.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/put.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk_auto.h"
#include "tools/pando/lib/tree/write_rules.h"

bool subtree_add_delete(
	struct pando_multi *m, const char *path, unsigned limit, struct delete_verdict verdict)
{
	bool is_lower = verdict.limit != 0 && (limit == 0 || verdict.limit < limit);
	pando_multi_delete_recursive(m, path, is_lower ? verdict.limit : limit);
	if (verdict.is_in_server)
		pando_multi_guard_delete(m, verdict.zxid);
	return is_lower && verdict.is_retried;
}

int subtree_delete_at_once(struct app *a, const char *path, unsigned limit,
	struct subtree_check check, int *ret_result)
{
	const struct write_guard guard = guard_begin(a);
	struct pando_multi *m = pando_multi_new(a->main.client);
	bool is_retried = subtree_add_delete(m, path, limit, guard_delete(&guard, path, check));
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	a->hint = "the subtree is either untouched or deleted whole; `count` tells which";
	int r = ask_wait(a, k, pando_multi_run_async(a->main.client, m, 0, ask_done, k), path);
	a->hint = NULL;
	pando_multi_free(m);
	*ret_result = is_retried && k->result == PANDO_NOT_EMPTY ? PANDO_NEW_OWNER : k->result;
	return *ret_result != PANDO_OK ? OK : r;
}

/* Only a key can become part of a lock under the name that it has. A condition needs the read permission. */
static int64_t owner_to_keep(struct app *a, const struct walk_node *n)
{
	bool can_compare = n->result == PANDO_OK && link_has_transactions(&a->main);
	return can_compare && names_a_key(n->path) ? n->stat->ephemeral_owner : PUT_ANY_OWNER;
}

int subtree_collect(struct app *a, const char *path, bool may_miss, bool spares_locks,
	struct subtree_nodes *ret)
{
	AUTO(walk_freep) struct walk *w = walk_new(a, &a->main, path, 0, WALK_ALL_DEPTHS);
	AUTO(lease_list_done) struct lease_list leases = { 0 };
	const struct walk_node *n;
	int r;
	if (may_miss)
		walk_may_miss(w);
	rt_buf_init(&ret->paths, SIZE_MAX / 4);
	/* A node that hides its Stat may be a leaf, which can be deleted. If not, the server refuses. */
	while ((r = walk_next(w, &n)) == OK && n != NULL &&
		(!walk_has_stat(n->stat) || (r = tree_whole(a, n)) == OK) &&
		(!spares_locks || (r = write_spare_lock(a, path, n, &leases)) == OK)) {
		rt_buf_put(&ret->paths, n->path, n->path_len + 1);
		RT_MAKE_ROOM(ret->owners, ret->count, ret->cap, 64);
		ret->owners[ret->count++] = spares_locks ? owner_to_keep(a, n) : PUT_ANY_OWNER;
	}
	return r;
}

void subtree_nodes_done(struct subtree_nodes *nodes)
{
	rt_buf_done(&nodes->paths);
	rt_free(nodes->owners);
}

int subtree_delete_stepwise(struct app *a, const char *path, bool may_miss, bool spares_locks)
{
	struct put_rest rest = { .is_allowed = true };
	for (int64_t deadline_ms = 0;;) {
		AUTO(subtree_nodes_done) struct subtree_nodes nodes = { 0 };
		bool is_first = deadline_ms == 0;
		a->hint = is_first ? "nothing of this subtree was deleted" : NULL;
		int r = subtree_collect(a, path, may_miss || !is_first, spares_locks, &nodes);
		a->hint = NULL;
		if (r != OK && rest.deleted > 0)
			app_warn(a,
				"%llu nodes were deleted before that; repeat the command to go on%s",
				(unsigned long long)rest.deleted,
				link_is_pandod(&a->main) ? ", or bring them back with `undo`" : "");
		uint64_t before = rest.deleted;
		r = r ?: put_delete(a, &a->main, &nodes.paths, nodes.owners, &rest);
		if (r != OK || !rest.is_left)
			return r;
		/* The last round says what is left. One that has deleted nothing has met children that are hidden. */
		rest.is_allowed = guard_may_retry(a, &deadline_ms) &&
				  (is_first || rest.deleted > before);
	}
}
