#include "tools/pando/lib/tree/write_rules.h"

#include "common/history/past.h"
#include "common/policy/acl_list.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/cli/confirm.h"
#include "tools/pando/lib/tree/guarded_set.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk_auto.h"

/* ---- Locks and sessions ---- */

/* Who is in the way of a write. */
struct holders {
	const char *top;        /* the path that is written */
	char *lock;             /* the first node that is part of a lock, or NULL */
	const char *lock_class; /* as from live_node_objection */
	char *owned;            /* the first other ephemeral node, or NULL */
	int64_t owner;
	size_t owned_count;
	size_t seen;       /* nodes; 0 if the walk has failed */
	size_t path_bytes; /* of those */
	int64_t pzxid;     /* the newest of those */
	bool has_hidden;   /* one of them, whose children are then unknown */
	struct lease_list *leases;
};

struct ask *node_class_begin(struct app *a, const struct walk_node *n)
{
	struct live_node node = tree_live_node(&a->main, n->path, n->stat);
	AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
	struct ask *k = live_node_names_lease(&node, &path) ? ask_new_quiet() : NULL;
	if (k != NULL)
		ask_sent(k, pando_exists_async(
				    a->main.client, (const char *)path.p, NULL, 0, ask_done, k));
	return k;
}

int node_class_wait(
	struct app *a, const struct walk_node *n, struct ask *lease, enum node_class *ret)
{
	struct live_node node = tree_live_node(&a->main, n->path, n->stat);
	int64_t czxid = LEASE_MISSING;
	int r = lease != NULL ? ask_wait(a, lease, PANDO_OK, n->path) : OK;
	if (lease != NULL && r == OK) {
		czxid = lease->reply->stat->czxid;
	} else if (lease != NULL && lease->result != PANDO_OK) {
		czxid = lease->result == PANDO_NO_AUTH ? LEASE_UNREADABLE : LEASE_MISSING;
		r = OK;
	}
	ask_free(lease);
	*ret = live_node_exact_class(&node, czxid);
	return r;
}

void lease_list_done(struct lease_list *list) { path_list_done(&list->first); }

/* Sets *ret to whether the gate of the semaphore that would have this lease exists. */
static int find_gate(struct app *a, const char *lease, bool *ret)
{
	AUTO(rt_freep)
	char *gate = rt_format("%.*s" RC_KAZOO_GATE, (int)lock_path_len(lease), lease);
	int result = PANDO_NO_NODE;
	int r = tree_stat(a, &a->main, gate, &result, NULL);
	*ret = result == PANDO_OK;
	return r;
}

/* Notes a node that needs a gate to be a lease. Only at the top does that take a request: further down, the walk will
 * come to the gate by itself. */
static int note_lease(struct app *a, struct live_node *node, const struct holders *h)
{
	struct path_list *first = &h->leases->first;
	struct rt_slice dir = path_parent(rt_slice_str(node->path));
	if (dir.len <= strlen(h->top)) {
		bool has_asked = h->leases->has_asked;
		h->leases->has_asked = true;
		return has_asked ? OK : find_gate(a, node->path, &node->has_gate);
	}
	if (first->count == 0 ||
		!rt_slice_eq(dir, path_parent(rt_slice_str(first->paths[first->count - 1])))) {
		first->paths = rt_array_grow(first->paths, first->count, sizeof *first->paths);
		first->paths[first->count++] = rt_strdup(node->path);
	}
	return OK;
}

/* If the path is the gate of a node that note_lease has kept, returns that node; else NULL. */
static const char *lease_at_gate(const struct lease_list *list, const char *path)
{
	size_t len = lock_semaphore_len(path);
	for (size_t i = list->first.count; len > 0 && path[len] == RC_KAZOO_GATE[0] && i-- > 0;)
		if (rt_slice_eq(path_parent(rt_slice_str(list->first.paths[i])),
			    rt_slice_of(path, len)))
			return list->first.paths[i];
	return NULL;
}

/* Scripts that were written for ZooKeeper change its ephemeral nodes on purpose, so only a person is asked
 * about each of them. */
static int see_node(struct app *a, const struct walk_node *n, bool asks, struct holders *h)
{
	enum node_class class;
	int r = node_class_wait(a, n, node_class_begin(a, n), &class);
	struct live_node node = tree_live_node(&a->main, n->path, n->stat);
	const char *lease = lease_at_gate(h->leases, n->path);
	if (lease != NULL)
		node = (struct live_node){ .path = lease, .root = node.root, .has_gate = true };
	else if (r == OK && lock_needs_gate(n->path))
		r = note_lease(a, &node, h);
	class = node.has_gate ? live_node_exact_class(&node, LEASE_MISSING) : class;
	const char *objection = live_node_objection(&node, class);
	h->seen++;
	h->has_hidden |= n->result != PANDO_OK;
	h->path_bytes += strlen(link_chroot(&a->main)) + n->path_len;
	h->pzxid = n->stat->pzxid > h->pzxid ? n->stat->pzxid : h->pzxid;
	if (objection != NULL && (asks || live_node_guards_subtree(&node, h->top))) {
		h->lock = rt_strdup(node.path);
		h->lock_class = objection;
	} else if (asks && class == NODE_EPHEMERAL &&
		   n->stat->ephemeral_owner != pando_session_id(a->main.client) &&
		   h->owned_count++ == 0) {
		h->owned = rt_strdup(n->path);
		h->owner = n->stat->ephemeral_owner;
	}
	return r;
}

/* What cannot be read here is left for the write itself to report. */
static int find_holders(
	struct app *a, const char *path, unsigned depth, bool asks, struct holders *h)
{
	struct walk *w = walk_new(a, &a->main, path, 0, depth);
	AUTO(lease_list_done) struct lease_list leases = { 0 };
	h->top = path;
	h->leases = &leases;
	const struct walk_node *n;
	int r = OK;
	while (r == OK && h->lock == NULL && (r = walk_next(w, &n)) == OK && n != NULL)
		r = see_node(a, n, asks, h);
	h->seen = r == OK ? h->seen : 0;
	h->leases = NULL;
	walk_free(w);
	return app_optional(a, r);
}

static char *objection_text(const struct holders *h, enum write_kind write, bool asks)
{
	struct rt_buf text;
	rt_buf_init(&text, SIZE_MAX);
	rt_buf_fmt(&text, "%s is %s; %s%s%c", h->lock, h->lock_class,
		write == WRITE_SET ? "others may take its value for the holder's"
				   : "deleting it can give the lock two holders",
		asks ? "" : ", so that needs --force", '\0');
	return (char *)text.p;
}

int write_examine_holders(
	struct app *a, const char *path, enum write_kind write, struct holder_check *ret)
{
	*ret = (struct holder_check){ 0 };
	if (write == WRITE_SET && rc_may_be_curators_latch(strrchr(path, '/') + 1))
		app_warn(a,
			"%s may be the node of a Curator LeaderLatch; once it is written, the next in line "
			"does not take over until you restart it",
			path);
	bool asks = confirm_is_possible(a), is_recursive = write == WRITE_DELETE_SUBTREE;
	int r = a->main.keyspaces == NULL && (is_recursive || names_a_key(path))
			? keyspaces_load(a, &a->main)
			: OK;
	if (r != OK || keyspace_within(&a->main, path) != NULL ||
		(!asks && !is_recursive && keyspace_of(&a->main, path) == NULL &&
			!keyspaces_are_hidden(&a->main)))
		return r;
	struct holders h = { 0 };
	/* Replies come in order, so this one's zxid is no later than anything that the walk sees. */
	AUTO(ask_freep) struct ask *sync = is_recursive ? set_sync(a) : NULL;
	r = find_holders(a, path, is_recursive ? WALK_ALL_DEPTHS : 0, asks, &h);
	bool is_in_use = h.lock != NULL || (is_recursive && h.owned != NULL);
	char *objection = r == OK && h.lock != NULL ? objection_text(&h, write, asks) : NULL;
	if (objection != NULL && asks)
		app_fail(a, OK, "%s", objection);
	else if (r == OK && is_in_use && asks)
		app_warn(a,
			"live sessions own %zu node%s in %s, such as %s of session 0x%llx; "
			"no undo takes back what their applications do when it vanishes",
			h.owned_count, h.owned_count == 1 ? "" : "s", path, h.owned,
			(unsigned long long)h.owner);
	if (r == OK && is_in_use && asks)
		r = confirm(a, write == WRITE_SET ? "Change it anyway?" : "Delete it anyway?");
	ret->refusal = asks ? NULL : objection;
	if (r == OK && is_recursive && !is_in_use)
		ret->subtree = (struct subtree_check){ .is_guarded = true,
			.zxid = sync->reply->zxid,
			.nodes = h.has_hidden ? 0 : h.seen,
			.path_bytes = h.path_bytes,
			.pzxid = h.pzxid };
	rt_free(asks ? objection : NULL);
	rt_free(h.lock);
	rt_free(h.owned);
	return r;
}

int write_check_holders(
	struct app *a, const char *path, enum write_kind write, struct subtree_check *ret_subtree)
{
	struct holder_check check;
	int r = write_examine_holders(a, path, write, &check);
	if (check.refusal != NULL)
		r = app_fail(a, BAD_VERSION, "%s", check.refusal);
	if (ret_subtree != NULL)
		*ret_subtree = check.subtree;
	rt_free(check.refusal);
	return r;
}

int write_spare_lock(
	struct app *a, const char *top, const struct walk_node *n, struct lease_list *leases)
{
	struct holders h = { .top = top, .leases = leases };
	int r = see_node(a, n, false, &h);
	AUTO(rt_freep)
	char *objection = h.lock != NULL ? objection_text(&h, WRITE_DELETE_SUBTREE, false) : NULL;
	if (objection != NULL)
		r = app_fail(a, BAD_VERSION, "%s", objection);
	rt_free(h.lock);
	return r;
}

int write_refuse_parent(struct app *a, const char *path)
{
	enum { SEMAPHORE_DEPTH = 2 };
	struct holders h = { 0 };
	int r = keyspaces_load(a, &a->main) ?: find_holders(a, path, SEMAPHORE_DEPTH, true, &h);
	if (r == OK && h.lock != NULL)
		r = app_fail(a, NOT_EMPTY, "%s: node has children, and is in use: %s is %s", path,
			h.lock, h.lock_class);
	else if (r == OK)
		r = app_refused_place(a, PANDO_NOT_EMPTY, path);
	rt_free(h.lock);
	rt_free(h.owned);
	return r;
}

/* ---- A key that is also a prefix ---- */

int write_warn_of_key(struct app *a, const char *path)
{
	int r = a->main.keyspaces == NULL ? keyspaces_load(a, &a->main) : OK;
	if (r != OK || keyspace_of(&a->main, path) == NULL || names_a_key(path))
		return r;
	int result;
	AUTO(rt_freep) char *key = rt_format("%s=", path);
	r = tree_stat(a, &a->main, key, &result, NULL);
	if (r == OK && result == PANDO_OK)
		app_warn(a,
			"%s means the keys below it; the key of that name is left out, and its path is %s=",
			path, path);
	return r;
}

/* ---- A keyspace's ACL ---- */

/* Reads the ACL of the directory at ceiling->top, or the nearest one above it. An unreadable ACL allows nothing. */
static int read_ceiling(struct app *a, struct acl_ceiling *ceiling)
{
	AUTO(rt_freep) char *path = rt_strdup(ceiling->top);
	struct ask *k;
	int r = tree_nearest_acl(a, path, &k);
	ceiling->perms = acl_perms_of(k->reply->acl, NULL);
	/* The same holds for all below the first directory that is missing. */
	char *missing = ceiling->top + strlen(path);
	if (*missing != 0)
		*strchrnul(missing + 1, '/') = 0;
	ask_free(k);
	return r;
}

int write_cap_acl(struct app *a, struct acl_ceiling *ceiling, struct item *item)
{
	const struct keyspace *ks = keyspace_of(&a->main, item->path);
	int r = OK;
	if (ks == NULL && item->dialect == 0)
		return OK;
	if (ceiling->top == NULL || !path_is_below(item->path, ceiling->top)) {
		rt_free(ceiling->top);
		*ceiling = (struct acl_ceiling){ rt_strdup(item->path), PANDO_ALL };
		if (names_a_key(item->path))
			path_up(ceiling->top);
		if (ks != NULL && (item->dialect == 0 || strcmp(ks->root, item->path) != 0))
			r = read_ceiling(a, ceiling);
	}
	int perms = item->acl != NULL ? acl_perms_of(item->acl, NULL) : PANDO_ALL;
	item->inherits_acl = (perms & ~ceiling->perms) != 0;
	return r;
}

static int check_imported_subtree(struct app *a, const char *top)
{
	struct acl_ceiling ceiling = { 0 };
	struct item item = { .path = top };
	int r = write_cap_acl(a, &ceiling, &item);
	AUTO(walk_freep)
	struct walk *w = r == OK && item.inherits_acl
				 ? walk_new(a, &a->other, top, WALK_ACL, WALK_ALL_DEPTHS)
				 : NULL;
	const struct walk_node *n;
	if (w != NULL)
		walk_may_miss(w);
	while (w != NULL && r == OK && (r = walk_next(w, &n)) == OK && n != NULL)
		if (acl_perms_of(n->acl, NULL) & ~ceiling.perms &&
			keyspace_within(&a->main, n->path) == NULL)
			r = app_fail(a, NOT_ALLOWED,
				"%s: its ACL would open a closed keyspace to everybody, so nothing was imported; "
				"close the source, or use dump and load, which give it the keyspace's ACL",
				n->path);
	rt_free(ceiling.top);
	return r;
}

int write_check_imported_acls(struct app *a, const char *path)
{
	int r = OK;
	for (size_t i = 0; r == OK && i < a->main.keyspaces->count; i++) {
		const char *root = a->main.keyspaces->all[i].root;
		if (path_is_below(path, root))
			r = check_imported_subtree(a, path);
		else if (path_is_within(rt_slice_str(root), rt_slice_str(path)) &&
			 keyspace_of(&a->other, root) == NULL)
			r = check_imported_subtree(a, root);
	}
	return r;
}
