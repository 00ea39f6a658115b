#include "tools/pando/shell/home.h"

#include <string.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/cli/cwd.h"
#include "tools/pando/cli/keyspace_list.h"
#include "tools/pando/lib/tree/subtrees.h"

static bool is_named_after_login(const char *path, const struct pando_reply *logins)
{
	const char *name = strrchr(path, '/') + 1;
	for (size_t i = 0; i < logins->acl_count; i++) {
		const char *id = logins->acl[i].id;
		if (rt_slice_is(rt_slice_of(id, strcspn(id, "#")), name))
			return true;
	}
	return false;
}

/* Znodes come before keys, and among either a subtree with the team's name comes before shared ones. */
static const char *choose(struct app *a, const struct path_list *subtrees)
{
	const char *best = "/";
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int r = keyspaces_load(a, &a->main)
			?: ask_wait(a, k, pando_who_am_i_async(a->main.client, 0, ask_done, k),
				   NULL);
	int best_rank = -1;
	for (size_t i = 0; r == OK && i < subtrees->count; i++) {
		const char *path = subtrees->paths[i];
		int rank = 2 * (keyspace_of(&a->main, path) == NULL) +
			   is_named_after_login(path, k->reply);
		if (rank > best_rank) {
			best = path;
			best_rank = rank;
		}
	}
	/* The next command must not work with a list from before the user began to type. */
	rt_free(a->main.keyspaces);
	a->main.keyspaces = NULL;
	return best;
}

void home_enter(struct app *a)
{
	AUTO(path_list_done) struct path_list subtrees = subtrees_below(a, "/");
	cwd_set(a, subtrees.count > 0 ? choose(a, &subtrees) : "/");
}
