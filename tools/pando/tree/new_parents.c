#include "tools/pando/tree/new_parents.h"

#include <string.h>

#include "common/settings/settings_acl.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/tree.h"

int new_parents_create(struct app *a, const struct item *top, struct new_parents *ret)
{
	char *path = rt_strdup(top->path);
	int r = OK, result = PANDO_NO_NODE;
	for (path_up(path); strlen(path) > 1; path_up(path)) {
		r = tree_stat(a, &a->main, path, &result, NULL);
		if (r != OK || result != PANDO_NO_NODE)
			break;
		if (ret->count++ == 0)
			ret->deepest = rt_strdup(path);
	}
	rt_free(path);
	ret->top = item_copy(top);
	if (r == OK && ret->count > 0)
		r = node_parents(a, &a->main, top->path);
	if (r != OK)
		ret->count = 0;
	return r;
}

static bool has_admin(const struct pando_acl *acl)
{
	for (; acl != NULL && acl->scheme != NULL; acl++)
		if ((acl->perms & PANDO_ADMIN) != 0)
			return true;
	return false;
}

/* NULL if the server does not show it. The ACL belongs to *ret, which is for ask_free. */
static const struct pando_acl *read_acl(
	struct app *a, struct link *l, const char *path, struct ask **ret)
{
	struct ask *k = *ret = ask_new_quiet();
	int r = ask_wait(a, k, pando_get_acl_async(l->client, path, 0, ask_done, k), path);
	return r == OK && !acl_is_masked(k->reply->acl) ? k->reply->acl : NULL;
}

static int close_parent(
	struct app *a, const char *path, const struct pando_acl *top, struct link *source)
{
	struct ask *original = NULL, *own = NULL, *k = NULL;
	const struct pando_acl *acl = source != NULL ? read_acl(a, source, path, &original) : NULL;
	/* An inherited ACL stays, and a guess must be one that somebody can change. */
	if (acl == NULL && has_admin(top)) {
		const struct pando_acl *present = read_acl(a, &a->main, path, &own);
		acl = present != NULL && acl_is_open(present) ? top : NULL;
	}
	/* A keyspace's directories have inherited their ACL. */
	int r = OK;
	if (acl != NULL && !acl_is_open(acl) && keyspace_of(&a->main, path) == NULL) {
		k = ask_new();
		r = ask_wait(a, k,
			pando_set_acl_async(
				a->main.client, path, acl, PANDO_ANY_VERSION, 0, ask_done, k),
			path);
	}
	ask_free(original);
	ask_free(own);
	ask_free(k);
	return r;
}

/* They were open until now, because an ACL need not let this client create the nodes below. */
int new_parents_close(struct app *a, struct new_parents *parents, struct link *source, int status)
{
	int r = OK;
	for (size_t i = 0; r == OK && i < parents->count; i++, path_up(parents->deepest))
		r = close_parent(a, parents->deepest, parents->top->acl, source);
	rt_free(parents->deepest);
	rt_free(parents->top);
	return status ?: r;
}
