/* What is special about some nodes. */
#include "tools/pando/lib/tree/tree.h"

#include <string.h>

#include "common/settings/settings_acl.h"
#include "common/text/path.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/tree/keyspaces.h"

struct live_node tree_live_node(const struct link *l, const char *path, const struct pando_stat *stat)
{
	return (struct live_node){ .path = path,
		.owner = stat->ephemeral_owner,
		.root = keyspace_root_of(l, path),
		.is_root_hidden = keyspaces_are_hidden(l) };
}

enum node_class tree_class(const struct link *l, const char *path, const struct pando_stat *stat)
{
	struct live_node node = tree_live_node(l, path, stat);
	return tree_is_own(path) ? NODE_OWN : live_node_class(&node);
}

bool tree_may_be_locked(const struct link *l, const struct walk_node *n)
{
	return n->class == NODE_LEASED && keyspaces_are_hidden(l);
}

int tree_stat(
	struct app *a, struct link *l, const char *path, int *ret_result, struct pando_stat *ret_stat)
{
	struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k, pando_exists_async(l->client, path, NULL, 0, ask_done, k), path);
	*ret_result = k->result;
	if (r == OK && ret_stat != NULL)
		*ret_stat = *k->reply->stat;
	ask_free(k);
	return *ret_result != PANDO_OK ? OK : r;
}

int tree_nearest_acl(struct app *a, char *path, struct ask **ret)
{
	for (;; path_up(path)) {
		struct ask *k = *ret = ask_new_quiet();
		int r = ask_acl(a, k, &a->main, path);
		if (k->result != PANDO_NO_NODE || path[1] == '\0')
			return k->answered ? OK : r;
		ask_free(k);
	}
}

bool tree_is_there(const char *path)
{
	return strcmp(path, "/") == 0 || strcmp(path, "/zookeeper") == 0 ||
	       strcmp(path, "/zookeeper/quota") == 0 || tree_is_own(path);
}

static bool is_of_quota(const char *path, const char *name)
{
	static const char quota[] = "/zookeeper/quota/";
	return strncmp(path, quota, sizeof quota - 1) == 0 && strcmp(strrchr(path, '/') + 1, name) == 0;
}

bool tree_is_stats(const char *path) { return is_of_quota(path, "zookeeper_stats"); }
bool tree_is_limits(const char *path) { return is_of_quota(path, "zookeeper_limits"); }

int tree_readable(struct app *a, const struct walk_node *n)
{
	if (n->result != PANDO_OK)
		return app_refused(a, n->result, n->path);
	if (acl_is_masked(n->acl))
		return app_fail(a, NOT_ALLOWED,
			"%s: the server hides its ACL from this session; to copy it, "
			"use --auth with an identity that has admin permission",
			n->path);
	return OK;
}

int tree_whole(struct app *a, const struct walk_node *n)
{
	return n->result == PANDO_OK || n->stat->num_children == 0
		       ? OK
		       : app_refused(a, n->result, n->path);
}

int tree_zxid(struct app *a, struct link *l, int64_t *ret)
{
	struct ask *k = ask_new();
	int r = ask_wait(a, k, pando_sync_async(l->client, "/", 0, ask_done, k), "/");
	*ret = k->reply->zxid;
	ask_free(k);
	return r;
}

int tree_count(struct app *a, struct link *l, const char *path, uint64_t *ret)
{
	struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k, pando_count_async(l->client, path, 0, ask_done, k), path),
	    result = k->result;
	*ret = (uint64_t)k->reply->number;
	ask_free(k);
	if (result != PANDO_UNIMPLEMENTED)
		return result == PANDO_OK ? r : app_refused(a, result, path);
	struct walk *w = walk_new(a, l, path, 0, WALK_ALL_DEPTHS);
	const struct walk_node *n;
	*ret = 0;
	while ((r = walk_next(w, &n)) == OK && n != NULL)
		*ret += n->depth > 0;
	walk_free(w);
	return r;
}
