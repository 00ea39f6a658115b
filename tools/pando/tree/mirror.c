#include "tools/pando/tree/mirror.h"

#include <string.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/secrets/secrets.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk_auto.h"
#include "tools/pando/tree/builtin.h"
#include "tools/pando/tree/closed_parents.h"
#include "tools/pando/tree/new_parents.h"
#include "tools/pando/tree/surplus.h"

enum { BATCH = 128 }; /* paths read at once; each reply may hold a megabyte */

void mirror_init(struct mirror *m, struct app *a, const char *root, bool deletes_all)
{
	*m = (struct mirror){ .app = a, .root = root, .needs_scan = true };
	m->losses.had_stats = true;
	m->losses.modes_hidden = !link_is_pandod(&a->other);
	rt_set_init(&m->dirty.set);
	bystanders_init(&m->bystanders, a, root, deletes_all);
	m->bystanders.is_following = true;
}

void mirror_done(struct mirror *m)
{
	path_set_clear(&m->dirty);
	losses_done(&m->losses);
	bystanders_done(&m->bystanders);
}

void mirror_mark(struct mirror *m, const char *path, bool parent)
{
	if (tree_is_own(path))
		return;
	path_set_add(&m->dirty, path);
	if (!parent || strcmp(path, m->root) == 0)
		return;
	AUTO(rt_freep) char *above = rt_strdup(path);
	path_up(above);
	path_set_add(&m->dirty, above);
}

static bool has_mode(const struct mirror *m, const struct item *item, const struct pando_stat *copy)
{
	enum node_class class = tree_class(&m->app->main, item->path, copy);
	if (class != NODE_DATA && class != NODE_EPHEMERAL) /* it is not to be replaced anyway */
		return true;
	return item_has_mode(item, copy, !m->losses.modes_hidden && link_is_pandod(&m->app->main));
}

/* Whether a node that the source lacks stays all the same. */
static bool is_spared(struct mirror *m, const char *path)
{
	return surplus_spares(m->app, path) || bystanders_have(&m->bystanders, path);
}

/* ---- Scanning ---- */

/* Either node may be NULL. An ephemeral node counts as absent: it belongs to a client of its own ensemble. */
static bool differs(struct mirror *m, const struct walk_node *from, const struct walk_node *to)
{
	if (from == NULL || !node_is_durable(from->class))
		return to != NULL && node_is_durable(to->class) && !is_spared(m, to->path);
	if (to == NULL || to->result != PANDO_OK)
		return true;
	if (tree_is_stats(from->path))
		return false;
	struct item item = item_of_node(from);
	if (!item_has_data(&item, to->data, to->data_len) || !item_has_acl(&item, to->acl) ||
		!has_mode(m, &item, to->stat))
		return true;
	/* No counter can be raised in a keyspace. Copying its root checks the revision. */
	const struct keyspace *ks = keyspace_of(&m->app->main, to->path);
	if (ks != NULL)
		return (from->has_flags && to->has_flags && from->flags != to->flags) ||
		       (!m->has_applied && strcmp(ks->root, to->path) == 0);
	if (numbers_lag(to->stat, item.children_created))
		return true;
	return link_is_pandod(&m->app->main) &&
	       (to->stat->version < item.version || to->stat->aversion < item.aversion);
}

/* The root of one of the two trees. */
struct root {
	const char *chroot;
	int64_t czxid, ctime; /* 0 if it does not exist */
};

static struct root root_of(const struct link *l, const struct walk_node *n)
{
	return (struct root){ link_chroot(l), n != NULL ? n->stat->czxid : 0,
		n != NULL ? n->stat->ctime : 0 };
}

/* Whether a node below the root of one tree is the root of the other. An equal czxid and ctime show that the ensemble
 * is the same, and the path tells the node apart from others of that transaction. */
static bool is_other_root(
	const struct mirror *m, const struct walk_node *n, struct root own, struct root other)
{
	if (n == NULL || n->stat->czxid == 0 || n->stat->czxid != other.czxid ||
		n->stat->ctime != other.ctime || strcmp(n->path, m->root) == 0)
		return false;
	AUTO(rt_freep) char *here = full_path(own.chroot, n->path);
	AUTO(rt_freep) char *there = full_path(other.chroot, m->root);
	return strcmp(here, there) == 0;
}

static int scan_walks(
	struct mirror *m, struct walk *source, struct walk *copy, struct closed_parents *closed)
{
	const struct walk_node *from = NULL, *to = NULL;
	int r = walk_next(source, &from);
	if (r == OK)
		r = walk_next(copy, &to);
	struct root from_root = root_of(&m->app->other, from), to_root = root_of(&m->app->main, to);
	while (r == OK && (from != NULL || to != NULL)) {
		int order = from == NULL ? 1 : to == NULL ? -1 : path_order(from->path, to->path);
		const char *path = order <= 0 ? from->path : to->path;
		if (is_other_root(m, from, from_root, to_root) ||
			is_other_root(m, to, to_root, from_root))
			return app_fail(m->app, USAGE,
				"the source and the destination overlap, so the copy would feed on itself; "
				"choose a chroot or a path that keeps them apart");
		if (order <= 0 && node_is_durable(from->class)) {
			bystanders_see(&m->bystanders, path);
			r = tree_readable(m->app, from);
			if (!m->has_scanned)
				closed_parents_see(closed, m->app, from);
		}
		if (r == OK && differs(m, order <= 0 ? from : NULL, order >= 0 ? to : NULL))
			mirror_mark(m, path, false);
		if (r == OK && order <= 0)
			r = walk_next(source, &from);
		if (r == OK && order >= 0)
			r = walk_next(copy, &to);
	}
	return r;
}

int mirror_scan(struct mirror *m)
{
	struct app *a = m->app;
	int r = surplus_load_keyspaces(a) ?: transfer_check_revisions(a, m->root);
	if (r != OK)
		return r;
	m->needs_scan = false;
	struct walk *source = walk_new(a, &a->other, m->root, WALK_WHOLE, WALK_ALL_DEPTHS);
	struct walk *copy = walk_new(a, &a->main, m->root, WALK_WHOLE, WALK_ALL_DEPTHS);
	walk_may_miss(source);
	walk_may_miss(copy);
	struct closed_parents closed = { 0 };
	r = scan_walks(m, source, copy, &closed);
	closed_parents_done(&closed);
	m->has_scanned |= r == OK;
	walk_free(source);
	walk_free(copy);
	/* Close the extra connections, whose servers may be lagging by the next scan. */
	app_close_lanes(&a->other);
	app_close_lanes(&a->main);
	m->needs_scan = m->needs_scan || r != OK;
	return r;
}

/* ---- Applying ---- */

/* What both sides have at one dirty path. */
struct probe {
	const char *path;
	struct ask *data, *acl, *copy;
	struct ask *flags; /* NULL if it can have none */
};

struct applying {
	struct mirror *mirror;
	struct transfer transfer;
	struct builtins builtins;
	struct new_parents parents;
	struct surplus to_delete;
	struct path_set tops;       /* the children of the root among them */
	const char *last_to_delete; /* the root of the last subtree in it, or NULL */
	bool replaces;              /* a deleted node is to come back as another kind of node */
};

/* A request that was not accepted counts as answered with that result. */
static void sent(struct ask *k, int accepted)
{
	if (accepted == PANDO_OK)
		return;
	k->answered = true;
	k->result = accepted;
}

static struct probe probe_start(struct app *a, const char *path)
{
	struct probe p = { path, ask_new_quiet(), ask_new_quiet(), ask_new_quiet(), NULL };
	sent(p.data, pando_get_async(a->other.client, path, NULL, 0, ask_done, p.data));
	sent(p.acl, pando_get_acl_async(a->other.client, path, 0, ask_done, p.acl));
	sent(p.copy, pando_exists_async(a->main.client, path, NULL, 0, ask_done, p.copy));
	if (keyspace_has_flags(&a->other, path)) {
		p.flags = ask_new_quiet();
		sent(p.flags, keyspace_ask_flags(&a->other, path, ask_done, p.flags));
	}
	return p;
}

/* A missing node is an answer like any other. */
static int wait_for(struct app *a, struct ask *k, const char *path)
{
	int r = k->answered ? OK : ask_wait(a, k, PANDO_OK, path);
	if (!k->answered)
		return r;
	return k->result == PANDO_OK || k->result == PANDO_NO_NODE
		       ? OK
		       : app_refused(a, k->result, path);
}

static void mark_one_for_deletion(struct applying *x, const struct walk_node *n)
{
	if (node_is_of_lock(n->class))
		losses_add(&x->mirror->losses, LOSS_HELD, n->path);
	surplus_add(&x->to_delete, n);
}

/* Queues a node of the destination for deletion, with everything below it. */
static int mark_for_deletion(struct applying *x, const struct probe *p)
{
	struct app *a = x->mirror->app;
	const struct pando_stat *stat = p->copy->reply->stat;
	if (is_spared(x->mirror, p->path))
		return OK;
	x->last_to_delete = p->path;
	if (strrchr(p->path, '/') == p->path)
		path_set_add(&x->tops, p->path);
	if (stat->num_children == 0) {
		mark_one_for_deletion(x, &(struct walk_node){ .path = p->path,
						 .class = tree_class(&a->main, p->path, stat) });
		return OK;
	}
	AUTO(walk_freep) struct walk *w = walk_new(a, &a->main, p->path, 0, WALK_ALL_DEPTHS);
	const struct walk_node *n;
	int r;
	walk_may_miss(w);
	while ((r = walk_next(w, &n)) == OK && n != NULL)
		mark_one_for_deletion(x, n);
	return r;
}

static int apply_probe(struct applying *x, const struct probe *p)
{
	struct mirror *m = x->mirror;
	const struct pando_reply *data = p->data->reply;
	const struct pando_stat *copy = p->copy->result == PANDO_OK ? p->copy->reply->stat : NULL;
	if (keyspace_reserves(&m->app->other, p->path) || keyspace_reserves(&m->app->main, p->path))
		return OK;
	/* If the node was deleted between the two reads, or the deleted parent has come back, an event says so. */
	if ((p->data->result == PANDO_OK && p->acl->result != PANDO_OK) ||
		(x->last_to_delete != NULL && path_is_below(p->path, x->last_to_delete)))
		return OK;
	if (p->data->result != PANDO_OK ||
		!node_is_durable(tree_class(&m->app->other, p->path, data->stat)))
		return copy != NULL && node_is_durable(tree_class(&m->app->main, p->path, copy)) &&
				       !tree_is_there(p->path)
			       ? mark_for_deletion(x, p)
			       : OK;
	struct walk_node node = { .path = p->path,
		.stat = data->stat,
		.data = data->data,
		.data_len = data->data_len,
		.acl = p->acl->reply->acl,
		.has_flags = p->flags != NULL && p->flags->result == PANDO_OK,
		.flags = p->flags != NULL ? (uint64_t)p->flags->reply->number : 0 };
	struct item item = item_of_node(&node);
	bystanders_see(&m->bystanders, p->path);
	if (copy != NULL && !has_mode(m, &item, copy)) {
		x->replaces = true;
		return mark_for_deletion(x, p);
	}
	if (copy != NULL && tree_is_stats(p->path))
		return OK;
	int r = tree_readable(m->app, &node);
	if (r == OK && copy == NULL && strcmp(p->path, m->root) == 0)
		r = new_parents_create(m->app, &item, &x->parents);
	item.exists = copy != NULL;
	builtins_keep(&x->builtins, &item);
	return r == OK ? transfer_put(&x->transfer, &item) : r;
}

static int apply_batch(struct applying *x, char *const *paths, size_t count)
{
	struct app *a = x->mirror->app;
	struct probe probes[BATCH];
	int r = OK;
	for (size_t i = 0; i < count; i++)
		probes[i] = probe_start(a, paths[i]);
	for (size_t i = 0; i < count; i++) {
		struct ask *asks[] = { probes[i].data, probes[i].acl, probes[i].copy,
			probes[i].flags };
		for (size_t k = 0; k < 4 && asks[k] != NULL && r == OK; k++)
			r = wait_for(a, asks[k], paths[i]);
		if (r == OK)
			r = apply_probe(x, &probes[i]);
		for (size_t k = 0; k < 4; k++)
			ask_free(asks[k]);
	}
	return r;
}

static void on_conflict(void *arg, const char *path) { mirror_mark(arg, path, true); }

int mirror_apply(struct mirror *m)
{
	struct app *a = m->app;
	AUTO(path_list_done) struct path_list list = path_set_take(&m->dirty);
	struct applying x = { .mirror = m };
	bool differ;
	int r = surplus_load_keyspaces(a);
	surplus_init(&x.to_delete, a);
	rt_set_init(&x.tops.set);
	transfer_init(&x.transfer, a, &a->main, REPLACE, 0, &m->losses);
	x.transfer.keeps_paths = strcmp(link_chroot(&a->main), link_chroot(&a->other)) == 0;
	x.transfer.replaces_source = x.transfer.is_plaintext = true;
	x.transfer.conflict = on_conflict;
	x.transfer.conflict_arg = m;
	for (size_t i = 0; i < list.count && r == OK; i += BATCH)
		r = apply_batch(
			&x, list.paths + i, list.count - i < BATCH ? list.count - i : BATCH);
	r = new_parents_close(a, &x.parents, &a->other, transfer_end(&x.transfer, r));
	m->created += x.transfer.created;
	m->replaced += x.transfer.replaced;
	/* Delete even after a refusal, since that may free the space that was missing. */
	uint64_t count = 0;
	int deleted = r == OK || r == REFUSED ? surplus_delete(&x.to_delete, &count) : OK;
	m->deleted += count;
	m->needs_scan |= x.replaces && count > 0; /* the scan finds the subtree missing */
	r = r != OK ? r : deleted;
	if (r == OK)
		r = builtins_apply(a, &x.builtins, true, &differ);
	builtins_done(&x.builtins);
	m->has_applied |= r == OK;
	surplus_done(&x.to_delete);
	AUTO(path_list_done) struct path_list tops = path_set_take(&x.tops);
	for (size_t i = 0; i < tops.count; i++)
		bystanders_release(&m->bystanders, tops.paths[i]);
	m->needs_scan = m->needs_scan || r != OK;
	return r;
}
