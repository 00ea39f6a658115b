#include "tools/pando/tree/snapshot.h"

#include <string.h>

#include "common/policy/accounts.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/tree/path_set.h"
#include "tools/pando/lib/tree/tree.h"

/* A node of the live tree whose descendants are being read. */
struct ancestor {
	char *path;
	int64_t unseen; /* of the children that its Stat counts */
	bool has_new_listing, has_ephemeral;
};

struct snapshot {
	struct app *app;
	struct pando_history_query query;
	bool has_begun;

	struct pando_history *page;
	size_t at;
	struct walk_node node;
	struct path_set accounts; /* that are known to exist */
	char *last;               /* the path of the last node that came from the history */

	struct walk *walk; /* once the history has failed */
	char *changed;
	struct ancestor *ancestors; /* by depth */
	size_t depth, depth_cap;
};

struct snapshot *snapshot_new(struct app *a, const char *path)
{
	struct snapshot *s = rt_alloc(sizeof *s);
	*s = (struct snapshot){ .app = a,
		.query = { .path = path,
			.scope = PANDO_SCOPE_SUBTREE,
			.flags = PANDO_WITH_DATA | PANDO_WITH_ACL } };
	rt_set_init(&s->accounts.set);
	return s;
}

void snapshot_free(struct snapshot *s)
{
	path_set_clear(&s->accounts);
	pando_history_free(s->page);
	if (s->walk != NULL)
		walk_free(s->walk);
	while (s->depth > 0)
		rt_free(s->ancestors[--s->depth].path);
	rt_free(s->ancestors);
	rt_free(s->last);
	rt_free(s->changed);
	rt_free(s);
}

/* ---- From the history ---- */

/* False if the history cannot give it. The walk then says what is wrong, if anything is. */
static bool load_page(struct snapshot *s)
{
	struct pando_history *next = NULL;
	if (!(pando_features(s->app->main.client) & PANDO_AMEND))
		return false;
	s->query.previous = s->page;
	out_flush(&s->app->err);
	int fd = app_mute(s->app);
	int r = history_nodes_page(s->app, s->query, &next);
	app_unmute(s->app, fd);
	pando_history_free(s->page);
	s->page = next;
	s->at = 0;
	return r == OK && next != NULL;
}

/* Whether the live node shows that the account of this entry still exists. */
static bool has_live_account(struct snapshot *s, const char *path, const struct pando_acl *entry)
{
	struct app *a = s->app;
	struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k, pando_get_acl_async(a->main.client, path, 0, ask_done, k), path);
	bool is_live = false;
	for (size_t i = 0; r == OK && i < k->reply->acl_count; i++) {
		const struct pando_acl *one = &k->reply->acl[i];
		is_live |= one->perms != 0 && strcmp(one->scheme, entry->scheme) == 0 &&
			   strcmp(one->id, entry->id) == 0;
	}
	ask_free(k);
	return is_live;
}

/* The history shows a deleted account's permissions as they were, and elsewhere its namesake would get them. */
static bool has_only_live_accounts(struct snapshot *s, const struct pando_past_node *n)
{
	for (const struct pando_acl *one = n->acl; one != NULL && one->scheme != NULL; one++) {
		if (one->perms == 0 || strcmp(one->scheme, ACCOUNT_SCHEME) != 0 ||
			path_set_has(&s->accounts, one->id))
			continue;
		if (!has_live_account(s, n->path, one))
			return false;
		path_set_add(&s->accounts, one->id);
	}
	return true;
}

/* False as above. Sets *ret to NULL at the end. */
static bool next_of_history(struct snapshot *s, const struct walk_node **ret)
{
	while (s->page == NULL || s->at == s->page->node_count) {
		if (s->page != NULL && s->page->stop != PANDO_STOP_MORE) {
			*ret = NULL;
			return s->last != NULL;
		}
		if (!load_page(s))
			return false;
	}
	const struct pando_past_node *n = s->page->nodes[s->at++];
	if (n->unreadable || n->unknown != 0 || !has_only_live_accounts(s, n))
		return false;
	rt_free(s->last);
	s->last = rt_strdup(n->path);
	s->node = walk_node_of_past(n);
	if (tree_is_own(n->path))
		s->node.class = NODE_OWN;
	*ret = &s->node;
	return true;
}

/* ---- From the live tree ---- */

static void note_changed(struct snapshot *s, const char *path)
{
	if (s->changed == NULL)
		s->changed = rt_strdup(path);
}

/* A deletion before the parent was listed shows in its pzxid, and a later one as a missing child. Locks and
 * registrations do both all the time, so a parent of ephemeral nodes is not held to that. */
static void leave_ancestors(struct snapshot *s, size_t depth)
{
	while (s->depth > depth) {
		struct ancestor *left = &s->ancestors[--s->depth];
		if ((left->has_new_listing || left->unseen != 0) && !left->has_ephemeral)
			note_changed(s, left->path);
		rt_free(left->path);
	}
}

static void note_changes(struct snapshot *s, const struct walk_node *n)
{
	bool is_ephemeral = !node_is_durable(n->class);
	leave_ancestors(s, n->depth);
	if (s->depth > 0) {
		s->ancestors[s->depth - 1].unseen--;
		s->ancestors[s->depth - 1].has_ephemeral |= is_ephemeral && n->class != NODE_OWN;
	}
	if (!is_ephemeral && !tree_is_stats(n->path) && n->stat->mzxid > s->query.zxid)
		note_changed(s, n->path);
	RT_MAKE_ROOM(s->ancestors, s->depth, s->depth_cap, 16);
	s->ancestors[s->depth++] = (struct ancestor){ rt_strdup(n->path), n->stat->num_children,
		n->stat->pzxid > s->query.zxid, is_ephemeral };
}

static int next_of_walk(struct snapshot *s, const struct walk_node **ret)
{
	int r;
	while ((r = walk_next(s->walk, ret)) == OK && *ret != NULL) {
		note_changes(s, *ret);
		if (s->last == NULL || path_order((*ret)->path, s->last) > 0)
			break;
	}
	if (r == OK && *ret == NULL)
		leave_ancestors(s, 0);
	return r;
}

/* A read-only server refuses a sync, and nothing changes there. */
static int find_zxid(struct snapshot *s)
{
	struct link *l = &s->app->main;
	if (!(pando_features(l->client) & PANDO_READ_ONLY_SERVER))
		return tree_zxid(s->app, l, &s->query.zxid);
	s->query.zxid = INT64_MAX;
	s->walk = walk_new(s->app, l, s->query.path, WALK_WHOLE, WALK_ALL_DEPTHS);
	return OK;
}

int snapshot_next(struct snapshot *s, const struct walk_node **ret)
{
	struct app *a = s->app;
	int r = s->has_begun ? OK : find_zxid(s);
	s->has_begun = true;
	if (r != OK || (s->walk == NULL && next_of_history(s, ret)))
		return r;
	if (s->walk == NULL)
		s->walk = walk_new(a, &a->main, s->query.path, WALK_WHOLE, WALK_ALL_DEPTHS);
	return next_of_walk(s, ret);
}

const char *snapshot_changed_path(const struct snapshot *s) { return s->changed; }
