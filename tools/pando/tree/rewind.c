#include "tools/pando/tree/rewind.h"

#include <stdlib.h>
#include <string.h>

#include "common/history/past_undo.h"
#include "common/policy/accounts.h"
#include "common/text/key_spelling.h"
#include "common/text/path.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/cli/keyspace_list.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/tree/path_set.h"
#include "tools/pando/lib/tree/tree.h"

/* What a request for one node costs, as bytes of a scan. */
enum { FETCH_BYTES = 8 << 10 };

struct rewind {
	struct app *app;
	const char *root;
	int64_t zxid, seen_zxid;
	bool is_lost; /* the history has failed, so later changes are not known to be the first */
	char *passed; /* the last path that was given out, or NULL */
	struct path_set changed;   /* of the paths after that one */
	struct held_nodes ahead;   /* their old states, in no order */
	struct held_nodes lacking; /* the paths of those that are still to be fetched */
	struct path_set accounts;  /* that are known to exist */
	char *lost_path; /* the first that has changed, and whose old state is of no use */
	struct pando_history *page; /* of hold_keys */
	size_t page_at;
	bool has_read_all;
};

/* ---- Copies ---- */

static void append(struct held_nodes *list, struct held_node *held)
{
	RT_MAKE_ROOM(list->all, list->count, list->cap, 64);
	list->all[list->count++] = held;
}

void held_nodes_add(struct held_nodes *list, const struct walk_node *n)
{
	size_t path_size = strlen(n->path) + 1, data_size = n->data != NULL ? n->data_len + 1 : 0;
	struct held_node *held = rt_alloc(sizeof *held + path_size + data_size);
	*held = (struct held_node){ .node = *n, .acl = past_copy_acl(n->acl) };
	held->node.path = memcpy(held->bytes, n->path, path_size);
	held->node.name = NULL;
	held->node.acl = held->acl;
	if (n->data != NULL)
		held->node.data = memcpy(held->bytes + path_size, n->data, data_size);
	if (n->stat != NULL) {
		held->stat = *n->stat;
		held->node.stat = &held->stat;
	}
	append(list, held);
}

static void held_node_free(struct held_node *held)
{
	rt_free(held->acl);
	rt_free(held);
}

void held_nodes_done(struct held_nodes *list)
{
	for (size_t i = 0; i < list->count; i++)
		held_node_free(list->all[i]);
	rt_free(list->all);
	*list = (struct held_nodes){ 0 };
}

struct rewind *rewind_new(struct app *a, const char *path, int64_t zxid)
{
	struct rewind *r = rt_alloc(sizeof *r);
	*r = (struct rewind){ .app = a, .root = path, .zxid = zxid, .seen_zxid = zxid };
	rt_set_init(&r->changed.set);
	rt_set_init(&r->accounts.set);
	return r;
}

void rewind_free(struct rewind *r)
{
	if (r == NULL)
		return;
	path_set_clear(&r->changed);
	path_set_clear(&r->accounts);
	held_nodes_done(&r->ahead);
	held_nodes_done(&r->lacking);
	rt_free(r->passed);
	rt_free(r->lost_path);
	pando_history_free(r->page);
	rt_free(r);
}

const char *rewind_lost_path(const struct rewind *r) { return r->lost_path; }

/* ---- Following the history ---- */

static bool is_account(const struct pando_acl *entry)
{
	return entry->perms != 0 && strcmp(entry->scheme, ACCOUNT_SCHEME) == 0;
}

/* In the live tree, the entries of a deleted account have no permissions. */
static void learn_accounts(struct rewind *r, const struct pando_acl *live)
{
	for (; live != NULL && live->scheme != NULL; live++)
		if (is_account(live) && !path_set_has(&r->accounts, live->id))
			path_set_add(&r->accounts, live->id);
}

static bool knows_accounts(const struct rewind *r, const struct pando_acl *old)
{
	for (; old != NULL && old->scheme != NULL; old++)
		if (is_account(old) && !path_set_has(&r->accounts, old->id))
			return false;
	return true;
}

/* The history shows a deleted account's permissions as they were, and elsewhere its namesake would get them. */
static bool has_only_live_accounts(struct rewind *r, const struct pando_past_node *n)
{
	if (knows_accounts(r, n->acl))
		return true;
	struct app *a = r->app;
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	if (ask_acl(a, k, &a->main, n->path) == OK)
		learn_accounts(r, k->reply->acl);
	return knows_accounts(r, n->acl);
}

/* False if the old state cannot be used. Nobody loads an ephemeral node, so its accounts do not matter. */
static bool hold(struct rewind *r, const struct pando_past_node *n)
{
	if (n->unreadable || n->unknown != 0)
		return false;
	struct walk_node node = walk_node_of_past(n);
	if (node_is_durable(node.class) && !has_only_live_accounts(r, n))
		return false;
	if (tree_is_own(n->path))
		node.class = NODE_OWN;
	held_nodes_add(&r->ahead, &node);
	return true;
}

/* Whether this is the first change of a node that is still to come. */
static bool is_news(struct rewind *r, const char *path)
{
	if ((r->passed != NULL && path_order(path, r->passed) <= 0) ||
		path_set_has(&r->changed, path))
		return false;
	path_set_add(&r->changed, path);
	return true;
}

static void lack(struct rewind *r, const char *path)
{
	held_nodes_add(&r->lacking, &(struct walk_node){ .path = path });
}

/* A child that comes or goes changes its parent's Stat, and the change does not have the old one. Without that, the
 * parent's pzxid shows the change. */
static void take_change(struct rewind *r, const struct pando_change *change, struct path_set *olds)
{
	if (change->path == NULL)
		return;
	bool is_first = is_news(r, change->path);
	if (is_first && change->before == NULL) {
		held_nodes_add(&r->ahead, &(struct walk_node){ .path = change->path });
	} else if (is_first) {
		const struct pando_stat *stat = change->before->stat;
		lack(r, change->path);
		path_set_add(olds, change->path);
		r->lacking.all[r->lacking.count - 1]->is_needed = stat == NULL ||
								  stat->ephemeral_owner == 0;
	}
	if ((change->before != NULL && change->after != NULL) || strcmp(change->path, r->root) == 0)
		return;
	AUTO(rt_freep) char *parent = rt_strdup(change->path);
	parent[path_parent(rt_slice_str(change->path)).len] = '\0';
	if (is_news(r, parent))
		lack(r, parent);
}

static struct pando_history_query query_for(int64_t zxid, const char *path)
{
	return (struct pando_history_query){ .path = path,
		.scope = PANDO_SCOPE_NODE,
		.flags = PANDO_WITH_DATA | PANDO_WITH_ACL,
		.zxid = zxid };
}

/* They were unchanged until `seen_zxid`, so the history need not reach further back, as it might not by their turn. */
static void fetch_lacking(struct rewind *r)
{
	size_t count = r->lacking.count;
	struct held_node **all = r->lacking.all;
	for (size_t i = 0; i < count; i++) {
		for (size_t k = i;
			i % HISTORY_PREFETCH_MAX == 0 && k < count && k < i + HISTORY_PREFETCH_MAX;
			k++)
			history_prefetch(r->app, query_for(r->seen_zxid, all[k]->node.path), true);
		struct history_state old = { 0 };
		bool is_held = !app_interrupted() &&
			       history_state(r->app, query_for(r->seen_zxid, all[i]->node.path),
				       &old) == OK &&
			       old.state.count > 0 && hold(r, old.state.nodes[0]);
		if (!is_held && all[i]->is_needed && r->lost_path == NULL)
			r->lost_path = rt_strdup(all[i]->node.path);
		app_forget(r->app);
		history_state_done(&old);
	}
	history_prefetch_done(r->app);
	held_nodes_done(&r->lacking);
}

static struct history_scan scan_until(const struct rewind *r, int64_t to_zxid, unsigned flags)
{
	return (struct history_scan){ .query = { .path = r->root,
					      .scope = PANDO_SCOPE_SUBTREE,
					      .flags = flags,
					      .from = position_after(r->seen_zxid),
					      .to = position_after(to_zxid) },
		.strict = true };
}

/* Reads the same changes with their values, and takes those nodes from their first. */
static void fetch_by_scan(struct rewind *r, int64_t to_zxid, struct path_set *olds)
{
	struct history_scan scan = scan_until(r, to_zxid, PANDO_WITH_DATA | PANDO_WITH_ACL);
	struct path_set held;
	rt_set_init(&held.set);
	const struct pando_change *change;
	while (history_next(r->app, &scan, &change) == OK && change != NULL) {
		if (change->path == NULL || !path_set_has(olds, change->path))
			continue;
		path_set_remove(olds, change->path);
		if (hold(r, change->before))
			path_set_add(&held, change->path);
	}
	history_scan_done(&scan);
	size_t kept = 0;
	for (size_t i = 0; i < r->lacking.count; i++)
		if (path_set_has(&held, r->lacking.all[i]->node.path))
			held_node_free(r->lacking.all[i]);
		else
			r->lacking.all[kept++] = r->lacking.all[i];
	r->lacking.count = kept;
	path_set_clear(&held);
}

static size_t length_of(const struct pando_past_node *n)
{
	return n != NULL && n->stat != NULL ? (size_t)n->stat->data_length : 0;
}

/* A failure is not reported. It leaves live nodes in the result, whose Stats show that they are too new. */
static void follow_history(struct rewind *r, int64_t to_zxid)
{
	struct history_scan scan = scan_until(r, to_zxid, 0);
	struct path_set olds;
	rt_set_init(&olds.set);
	int status;
	size_t bytes = 0;
	const struct pando_change *change;
	while ((status = history_next(r->app, &scan, &change)) == OK && change != NULL) {
		take_change(r, change, &olds);
		bytes += length_of(change->before) + length_of(change->after);
	}
	app_forget(r->app);
	history_scan_done(&scan);
	if (bytes < (size_t)olds.set.count * FETCH_BYTES)
		fetch_by_scan(r, to_zxid, &olds);
	path_set_clear(&olds);
	app_forget(r->app);
	fetch_lacking(r);
	r->is_lost = status != OK;
	r->seen_zxid = to_zxid;
}

/* NULL at the end of the subtree, and after a failure. */
static const struct pando_past_node *peek_old_node(struct rewind *r)
{
	while (!r->has_read_all && (r->page == NULL || r->page_at == r->page->node_count)) {
		struct pando_history_query query = query_for(r->zxid, r->root);
		query.scope = PANDO_SCOPE_SUBTREE;
		query.previous = r->page;
		struct pando_history *next = NULL;
		r->has_read_all = (r->page != NULL && r->page->stop != PANDO_STOP_MORE) ||
				  history_nodes_page(r->app, query, &next) != OK || next == NULL;
		pando_history_free(r->page);
		r->page = next;
		r->page_at = 0;
	}
	return r->has_read_all ? NULL : r->page->nodes[r->page_at];
}

/* To a client that cannot see the keyspaces, only the history tells a key's flags, and a lock from a lease. So
 * it is read beside the walk, as far as the last key. */
static void hold_keys(struct rewind *r, const struct held_nodes *live)
{
	const char *last = NULL;
	for (size_t i = 0; i < live->count; i++) {
		const struct walk_node *n = &live->all[i]->node;
		if (n->class == NODE_LEASED || names_a_key(n->path))
			last = n->path;
	}
	if (last == NULL)
		return;
	for (const struct pando_past_node *n;
		(n = peek_old_node(r)) != NULL && path_order(n->path, last) <= 0; r->page_at++)
		if (is_news(r, n->path))
			(void)hold(r, n);
	app_forget(r->app);
}

/* ---- Merging ---- */

static int by_path(const void *a, const void *b)
{
	return path_order((*(struct held_node *const *)a)->node.path,
		(*(struct held_node *const *)b)->node.path);
}

static bool is_due(const struct held_node *held, const char *last)
{
	return last == NULL || path_order(held->node.path, last) <= 0;
}

static void sort(struct held_nodes *list)
{
	if (list->count > 0)
		qsort(list->all, list->count, sizeof(struct held_node *), by_path);
}

/* Moves the nodes up to a path, or with NULL all, into a list of their own. */
static struct held_nodes take_due(struct held_nodes *list, const char *last)
{
	struct held_nodes due = { 0 };
	size_t kept = 0;
	for (size_t i = 0; i < list->count; i++)
		if (is_due(list->all[i], last))
			append(&due, list->all[i]);
		else
			list->all[kept++] = list->all[i];
	list->count = kept;
	return due;
}

/* Takes over both lists. */
static struct held_nodes merge(struct held_nodes live, struct held_nodes old)
{
	struct held_nodes all = { 0 };
	for (size_t i = 0, k = 0; i < live.count || k < old.count;) {
		int order = i == live.count  ? 1
			    : k == old.count ? -1
					     : by_path(&live.all[i], &old.all[k]);
		if (order == 0)
			held_node_free(live.all[i++]);
		struct held_node *next = order < 0 ? live.all[i++] : old.all[k++];
		if (next->node.stat != NULL)
			append(&all, next);
		else
			held_node_free(next);
	}
	rt_free(live.all);
	rt_free(old.all);
	return all;
}

int rewind_apply(struct rewind *r, struct held_nodes *inout, bool is_last)
{
	ASSERT(is_last || inout->count > 0);
	int64_t zxid = r->seen_zxid;
	int status = r->is_lost ? OK : tree_zxid(r->app, &r->app->main, &zxid);
	if (status != OK)
		return status;
	for (size_t i = 0; i < inout->count; i++)
		learn_accounts(r, inout->all[i]->node.acl);
	if (zxid != r->seen_zxid)
		follow_history(r, zxid);
	if (!r->is_lost && keyspaces_are_hidden(&r->app->main))
		hold_keys(r, inout);
	if (app_interrupted())
		return app_stopped(r->app, INTERRUPTED);
	rt_free(r->passed);
	r->passed = is_last ? NULL : rt_strdup(inout->all[inout->count - 1]->node.path);
	struct held_nodes old = take_due(&r->ahead, r->passed);
	sort(&old);
	*inout = merge(*inout, old);
	return OK;
}
