#include "tools/pando/tree/new_parents.h"

#include <string.h>

#include "common/policy/acl_list.h"
#include "common/settings/settings_acl.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/tree.h"

int new_parents_create(struct app *a, const struct item *top, struct new_parents *ret)
{
	AUTO(rt_freep) char *path = rt_strdup(top->path);
	int r = OK, result = PANDO_NO_NODE;
	for (path_up(path); strlen(path) > 1; path_up(path)) {
		r = tree_stat(a, &a->main, path, &result, NULL);
		if (r != OK || result != PANDO_NO_NODE)
			break;
		if (ret->count++ == 0)
			ret->deepest = rt_strdup(path);
	}
	ret->top = item_copy(top);
	if (r == OK && ret->count > 0)
		r = node_parents(a, &a->main, top->path);
	if (r != OK)
		ret->count = 0;
	return r;
}

/* NULL if the server does not show it. The ACL belongs to *ret, which is for ask_free. */
static const struct pando_acl *read_acl(
	struct app *a, struct link *l, const char *path, struct ask **ret)
{
	struct ask *k = *ret = ask_new_quiet();
	int r = ask_acl(a, k, l, path);
	return r == OK && !acl_is_masked(k->reply->acl) ? k->reply->acl : NULL;
}

static bool is_more_open(struct app *a, const char *path, const struct pando_acl *than)
{
	struct ask *k;
	int perms = acl_perms_of(read_acl(a, &a->main, path, &k), NULL);
	ask_free(k);
	return (perms & ~acl_perms_of(than ?: OPEN_TO_ALL, NULL)) != 0;
}

/* Sets *inout_open to its path if it keeps an inherited ACL that is more open than the top node's. */
static int close_parent(struct app *a, const char *path, const struct item *top,
	struct link *source, char **inout_open)
{
	AUTO(ask_freep) struct ask *original = NULL;
	AUTO(ask_freep) struct ask *k = NULL;
	const struct pando_acl *acl = source != NULL ? read_acl(a, source, path, &original) : NULL;
	int r = OK;
	if (acl == NULL && *inout_open == NULL && is_more_open(a, path, top->acl))
		*inout_open = rt_strdup(path);
	/* A keyspace's directories have inherited their ACL. */
	if (acl != NULL && !acl_is_open(acl) && keyspace_of(&a->main, path) == NULL) {
		k = ask_new();
		r = ask_wait(a, k,
			pando_set_acl_async(
				a->main.client, path, acl, PANDO_ANY_VERSION, 0, ask_done, k),
			path);
	}
	return r;
}

/* They were open until now, because an ACL need not let this client create the nodes below. */
int new_parents_close(struct app *a, struct new_parents *parents, struct link *source, int status)
{
	AUTO(rt_freep) char *open = NULL;
	int r = OK;
	for (size_t i = 0; r == OK && i < parents->count; i++, path_up(parents->deepest))
		r = close_parent(a, parents->deepest, parents->top, source, &open);
	if (open != NULL)
		app_warn(a,
			"%s was missing, and is more open than the copy below it; a parent's ACL decides who "
			"may delete its children, so restrict it with `acl set` if you need to",
			open);
	rt_free(parents->deepest);
	rt_free(parents->top);
	return status ?: r;
}
