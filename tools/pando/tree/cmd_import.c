/* import: takes over a tree from servers that go on serving. */
#include <stdlib.h>
#include <string.h>

#include "common/policy/acl_list.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/source_options.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/transfer.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk.h"
#include "tools/pando/lib/tree/write_rules.h"
#include "tools/pando/tree/builtin.h"
#include "tools/pando/tree/bystanders.h"
#include "tools/pando/tree/closed_parents.h"
#include "tools/pando/tree/conflicts.h"
#include "tools/pando/tree/follow.h"
#include "tools/pando/tree/followed.h"
#include "tools/pando/tree/new_parents.h"
#include "tools/pando/tree/surplus.h"

enum { OPT_RESCAN = OPT_OWN, OPT_FINAL };

/* An import that does not follow. */
struct import {
	const char *path;
	enum copy_policy policy;
	bool deletes, is_plaintext;
	struct bystanders bystanders;
};

/* What two trees are compared by: every node's path, data and ACL, in any order. */
struct sum {
	uint64_t nodes, hash;
	uint64_t retired; /* ACL entries of deleted accounts */
	uint64_t
		stamps; /* of the source alone: a hash of what changes with every write to those nodes */
};

static uint64_t stamp_of(const struct walk_node *n)
{
	if (tree_is_stats(n->path))
		return 0;
	int64_t fields[] = { n->stat->czxid, n->stat->mzxid, n->stat->aversion };
	return rt_hash(fields, sizeof fields, rt_hash(n->path, n->path_len, 1));
}

static void sum_add(struct sum *s, const struct walk_node *n)
{
	uint64_t h = rt_hash(n->path, n->path_len, 1);
	bool stats = tree_is_stats(n->path);
	h = rt_hash(n->data, stats ? 0 : n->data_len, h + (n->data != NULL));
	for (const struct pando_acl *one = n->acl; one != NULL && one->scheme != NULL; one++) {
		h = rt_hash(one->scheme, strlen(one->scheme), h + (uint64_t)one->perms);
		h = rt_hash(one->id, strlen(one->id), h);
		s->retired += acl_is_retired(one);
	}
	s->nodes++;
	s->hash += h;
	s->stamps += stamp_of(n);
}

static bool is_compared(const struct app *a, const struct walk_node *n)
{
	return node_is_durable(n->class) && !tree_is_there(n->path) && !surplus_spares(a, n->path);
}

static int copy(struct app *a, struct import *im, int64_t source_zxid, struct builtins *builtins,
	struct sum *ret)
{
	const char *path = im->path;
	struct closed_parents closed = { 0 };
	struct transfer t;
	struct new_parents parents = { 0 };
	const struct walk_node *n;
	uint64_t total;
	struct losses losses = { .modes_hidden = !link_is_pandod(&a->other), .source_zxid = source_zxid };
	int r = tree_count(a, &a->other, path, &total);
	if (r != OK)
		return r;
	struct walk *w = walk_new(a, &a->other, path, WALK_WHOLE, WALK_ALL_DEPTHS);
	transfer_init(&t, a, &a->main, im->policy, total + 1, &losses);
	t.is_moved = strcmp(link_chroot(&a->main), link_chroot(&a->other)) != 0;
	t.replaces_source = im->deletes;
	t.is_plaintext = im->is_plaintext;
	t.keeps_paths = !t.is_moved;
	while ((r = walk_next(w, &n)) == OK && n != NULL) {
		if (!node_is_durable(n->class) && n->class != NODE_OWN)
			losses_add(&losses, LOSS_EPHEMERAL, n->path);
		else if (strcmp(n->path, TREE_ROLES) == 0)
			losses_add(&losses, LOSS_ROLES, n->path);
		else if (strcmp(n->path, "/zookeeper/accounts") == 0)
			losses_add(&losses, LOSS_ACCOUNTS, n->path);
		if (!node_is_durable(n->class))
			continue;
		struct item one = item_of_node(n);
		losses_see_stat(&losses, n->stat);
		bystanders_see(&im->bystanders, n->path);
		closed_parents_see(&closed, a, n);
		r = tree_readable(a, n);
		if (r == OK && n->depth == 0)
			r = new_parents_create(a, &one, &parents);
		if (r == OK)
			r = transfer_put(&t, &one);
		if (r != OK)
			break;
		if (is_compared(a, n))
			sum_add(ret, n);
		else
			builtins_keep(builtins, &one);
	}
	r = new_parents_close(a, &parents, &a->other, transfer_end(&t, r));
	closed_parents_done(&closed);
	losses_done(&losses);
	walk_free(w);
	return r;
}

static bool is_in_extra(const struct surplus *extra, const struct walk_node *n)
{
	char *parent = rt_strdup(n->path);
	path_up(parent);
	bool is_doomed = path_set_has(&extra->doomed, parent);
	rt_free(parent);
	return is_doomed;
}

/* Deletes what is here and not there: both trees come in the same order. */
static int delete_extra(struct app *a, struct import *im, bool only_checks)
{
	const char *path = im->path;
	struct walk *there = walk_new(a, &a->other, path, 0, WALK_ALL_DEPTHS);
	struct walk *here = walk_new(a, &a->main, path, 0, WALK_ALL_DEPTHS);
	const struct walk_node *x, *y;
	int r = walk_next(there, &x);
	struct surplus extra;
	uint64_t count = 0;
	surplus_init(&extra, a);
	if (r == OK)
		r = walk_next(here, &y);
	while (r == OK && y != NULL) {
		int order = x == NULL ? 1 : path_order(x->path, y->path);
		if (order <= 0 && node_is_durable(x->class))
			bystanders_see(&im->bystanders, x->path);
		bool is_extra = order > 0 && !surplus_spares(a, y->path) &&
				!bystanders_have(&im->bystanders, y->path);
		if (is_extra && (y->class == NODE_LOCKED ||
					(y->class == NODE_CONTENDER && is_in_extra(&extra, y))))
			r = app_fail(a, BAD_VERSION,
				"%s: conflict: the source lacks it, but here it is %s, so nothing was deleted; "
				"see `locks`, and repeat the command when it is free",
				y->path, node_class_text(y->class));
		else if (is_extra && y->class != NODE_EPHEMERAL)
			surplus_add(&extra, y);
		if (order <= 0)
			r = walk_next(there, &x);
		if (r == OK && order >= 0)
			r = walk_next(here, &y);
	}
	walk_free(there);
	walk_free(here);
	if (r == OK && !only_checks)
		r = surplus_delete(&extra, &count);
	surplus_done(&extra);
	return r;
}

static int see_source(struct app *a, struct conflicts *conflicts, const char *path)
{
	struct walk *w = walk_new(a, &a->other, path, WALK_WHOLE, WALK_ALL_DEPTHS);
	const struct walk_node *n;
	int r = OK;
	walk_may_miss(w);
	while (r == OK && (r = walk_next(w, &n)) == OK && n != NULL) {
		struct item one = item_of_node(n);
		if (node_is_durable(n->class))
			r = tree_readable(a, n) ?: conflicts_see(conflicts, &one);
	}
	walk_free(w);
	return r;
}

/* The source is read only where the destination has something in the way, which usually is nowhere. */
static int check(struct app *a, struct import *im)
{
	const char *path = im->path;
	bool guards_secrets = im->policy == REPLACE && !im->is_plaintext;
	struct conflicts conflicts;
	struct walk *w =
		walk_new(a, &a->main, path, guards_secrets ? WALK_DATA : 0, WALK_ALL_DEPTHS);
	const struct walk_node *n;
	char *seen = NULL;
	bool has_locks = false;
	int r = OK;
	walk_may_miss(w);
	conflicts_begin(&conflicts, a, im->policy, im->is_plaintext);
	while (r == OK && (r = walk_next(w, &n)) == OK && n != NULL) {
		has_locks |= node_is_of_lock(n->class);
		if (tree_is_there(n->path) || (seen != NULL && path_is_below(n->path, seen)) ||
			(im->policy == REPLACE && !node_is_held(n->class) &&
				!(guards_secrets && guard_sees_secret(n->path,
							    rt_slice_of(n->data, n->data_len)))))
			continue;
		rt_free(seen);
		seen = rt_strdup(n->path);
		r = see_source(a, &conflicts, seen);
	}
	rt_free(seen);
	walk_free(w);
	r = conflicts_end(&conflicts, r);
	if (r == OK && im->deletes)
		r = transfer_check_revisions(a, path);
	if (r == OK && im->deletes && has_locks)
		r = delete_extra(a, im, true);
	app_close_lanes(&a->main); /* their servers may lag when the copy is verified */
	return r;
}

static int verify(struct app *a, struct import *im, const struct sum *want)
{
	const char *path = im->path;
	struct sum got = { 0 };
	struct progress p;
	const struct walk_node *n;
	struct walk *w = walk_new(a, &a->main, path, WALK_DATA | WALK_ACL, WALK_ALL_DEPTHS);
	int r;
	walk_may_miss(w);
	progress_begin(&p, a, "verify", want->nodes);
	while ((r = walk_next(w, &n)) == OK && n != NULL) {
		if (is_compared(a, n) && !bystanders_have(&im->bystanders, n->path))
			sum_add(&got, n);
		progress_show(&p, got.nodes);
	}
	progress_end(&p);
	walk_free(w);
	if (r != OK)
		return r;
	if (got.nodes == want->nodes && got.retired > want->retired)
		return app_fail(a, FAILED,
			"the trees differ: the source's ACLs name accounts that have been deleted here, and so have "
			"no rights; see `user list`, and name their successors with `acl set`");
	if (got.nodes != want->nodes || got.hash != want->hash)
		return app_fail(a, FAILED,
			"the trees differ (%llu nodes in the source, %llu in the destination): one was written to, "
			"or the destination has extra nodes. Stop the writers and import again with --final, "
			"or with --replace --delete",
			(unsigned long long)want->nodes, (unsigned long long)got.nodes);
	return OK;
}

/* A copy that matches what was read is still not the source, if that has been written to since. */
static int verify_source(struct app *a, const char *path, const struct sum *read)
{
	const struct walk_node *n;
	uint64_t stamps = 0;
	int64_t zxid;
	int r = tree_zxid(a, &a->other, &zxid);
	if (r != OK)
		return r;
	struct walk *w = walk_new(a, &a->other, path, 0, WALK_ALL_DEPTHS);
	walk_may_miss(w);
	while ((r = walk_next(w, &n)) == OK && n != NULL)
		stamps += is_compared(a, n) ? stamp_of(n) : 0;
	walk_free(w);
	if (r == OK && stamps != read->stamps)
		return app_fail(a, FAILED,
			"the trees differ: the source was written to during the copy. Stop the writers and "
			"import again with --final, or keep up with them with --follow");
	return r;
}

/* Sets *ret to the reply with a node's ACL, for ask_free. Its result says whether the ACL could be read. */
static int read_acl(struct app *a, struct link *l, const char *path, struct ask **ret)
{
	struct ask *k = *ret = ask_new_quiet();
	int r = ask_acl(a, k, l, path);
	return k->result == PANDO_OK ? r : OK;
}

/* Parents that were there already keep their ACLs, which decide who may delete their children. */
static int warn_of_open_parents(struct app *a, const char *path)
{
	static const struct item open = { 0 };
	char *parent = rt_strdup(path);
	int r = OK;
	for (path_up(parent); r == OK && strlen(parent) > 1; path_up(parent)) {
		struct ask *source, *copy = NULL;
		r = read_acl(a, &a->other, parent, &source);
		bool closed = source->result == PANDO_NO_AUTH ||
			      (r == OK && source->result == PANDO_OK &&
				      !item_has_acl(&open, source->reply->acl));
		if (closed)
			r = read_acl(a, &a->main, parent, &copy);
		if (closed && r == OK && copy->result == PANDO_OK &&
			item_has_acl(&open, copy->reply->acl))
			app_warn(a,
				"%s: open to all here, but not in the source; "
				"existing nodes above %s keep their ACLs, so use `acl set`",
				parent, path);
		ask_free(source);
		ask_free(copy);
	}
	rt_free(parent);
	return r;
}

static int import_once(struct app *a, const struct call *c, const char *path)
{
	bool is_final = call_has(c, OPT_FINAL), differ = false;
	struct import im = { path, is_final ? REPLACE : policy_of(c), is_final || call_has(c, 'd'),
		.is_plaintext = is_final || call_has(c, OPT_PLAINTEXT) };
	struct sum sum = { 0 };
	struct builtins builtins = { 0 };
	int64_t zxid;
	bystanders_init(&im.bystanders, a, path, call_has(c, 'd'));
	int r = tree_zxid(a, &a->other, &zxid) ?: surplus_load_keyspaces(a) ?: check(a, &im);
	if (r == OK)
		r = copy(a, &im, zxid, &builtins, &sum);
	if (r == OK && im.deletes)
		r = delete_extra(a, &im, false);
	if (r == OK)
		r = verify(a, &im, &sum);
	bystanders_done(&im.bystanders);
	if (r == OK)
		r = verify_source(a, path, &sum);
	if (r == OK)
		r = warn_of_open_parents(a, path);
	if (r == OK)
		r = builtins_apply(a, &builtins, im.policy == REPLACE, &differ);
	if (r == OK && differ)
		r = app_fail(a, FAILED,
			"the trees differ in the nodes named above; "
			"everything else was copied. Import again with --replace");
	if (r == OK && im.deletes && strcmp(path, "/") == 0)
		followed_forget(a);
	if (r == OK && !a->out.json)
		out_fmt(&a->out, "%llu nodes verified: paths, data and ACLs match the source\n",
			(unsigned long long)sum.nodes);
	builtins_done(&builtins);
	return r;
}

/* Its root would be an ordinary node here, which keeps the port from serving. */
static int warn_of_partial_keyspace(struct app *a, const char *path)
{
	int r = keyspaces_load(a, &a->other) ?: keyspaces_load(a, &a->main);
	const struct keyspace *ks = keyspace_of(&a->other, path);
	if (r == OK && ks != NULL && strcmp(ks->root, path) != 0 && keyspace_of(&a->main, path) == NULL &&
		!keyspaces_are_hidden(&a->main))
		app_warn(a,
			"%s is no keyspace here, so the keys become ordinary nodes; to serve them, delete it, "
			"run `keyspace create`, and import again",
			ks->root);
	return r;
}

static int import(struct app *a, const struct call *c)
{
	char *path = NULL;
	struct source source;
	if (!call_has(c, 'f') && (call_has(c, 'i') || call_has(c, OPT_RESCAN)))
		return app_fail(a, USAGE, "--interval and --rescan need --follow");
	if (call_has(c, 'f') && call_has(c, OPT_FINAL))
		return app_fail(a, USAGE, "--final takes the place of --follow; give only one");
	int r = source_open(a, c, c->args[0], &source);
	if (r == OK)
		r = spelling_find(a, &a->other, call_arg(c, 1, "/"), CMD_SUBTREE, &path);
	if (r == OK)
		r = warn_of_partial_keyspace(a, path);
	r = r ?: write_check_imported_acls(a, path);
	if (r == OK)
		r = call_has(c, 'f') ? follow(a, path, call_has(c, 'd'), call_value(c, 'i'),
					       call_value(c, OPT_RESCAN))
			    : import_once(a, c, path);
	source_close(a, &source);
	rt_free(path);
	return r;
}

static const struct opt import_opts[] = {
	{ 'd', "delete", NULL, "delete nodes that the source does not have" },
	TRANSFER_POLICY_OPTS,
	{ 'f', "follow", NULL, "keep copying changes and deletions until stopped" },
	{ OPT_FINAL, "final", NULL, "copy and delete as --follow does, but once, and verify" },
	{ 'i', "interval", "TIME", "with --follow: report the lag this often (5s)" },
	{ OPT_RESCAN, "rescan", "TIME", "with --follow: compare both trees this often" },
	{ OPT_PLAIN_SOURCE, "plain-source", NULL, "connect to FROM without TLS or credentials" },
	{ OPT_SOURCE + CMD_GLOBAL_AUTH, "source-auth", "SCHEME:ID", "--auth for FROM" },
	{ OPT_SOURCE + CMD_GLOBAL_AUTH_FILE, "source-auth-file", "FILE", "--auth-file for FROM" },
	{ OPT_SOURCE + CMD_GLOBAL_SASL_USER, "source-sasl-user", "NAME", "--sasl-user for FROM" },
	{ OPT_SOURCE + CMD_GLOBAL_SASL_PASSWORD_FILE, "source-sasl-password-file", "FILE",
		"--sasl-password-file for FROM" },
	{ OPT_SOURCE + CMD_GLOBAL_KERBEROS, "source-kerberos", NULL, "--kerberos for FROM" },
	{ OPT_SOURCE + CMD_GLOBAL_KERBEROS_SERVICE, "source-kerberos-service", "NAME",
		"--kerberos-service for FROM" },
	{ OPT_SOURCE + CMD_GLOBAL_TLS, "source-tls", NULL, "--tls for FROM" },
	{ OPT_SOURCE + CMD_GLOBAL_CA, "source-ca", "FILE", "--ca for FROM" },
	{ OPT_SOURCE + CMD_GLOBAL_CERT, "source-cert", "FILE", "--cert for FROM" },
	{ OPT_SOURCE + CMD_GLOBAL_KEY, "source-key", "FILE", "--key for FROM" },
	{ OPT_SOURCE + CMD_GLOBAL_KEY_PASSWORD_FILE, "source-key-password-file", "FILE",
		"--key-password-file for FROM" },
	{ OPT_SOURCE + CMD_GLOBAL_TLS_NAME, "source-tls-name", "NAME", "--tls-name for FROM" },
	{ OPT_SOURCE + CMD_GLOBAL_TLS_ANY_NAME, "source-tls-any-name", NULL,
		"--tls-any-name for FROM" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "import", "FROM [PATH]", "copy a subtree from other servers and verify it", import_opts,
		import, CMD_SLASH | CMD_WRITES | CMD_BULK,
		.example = "pando put /demo/far/demo/near v; "
			   "pando import $PANDO_SERVERS/demo/far /demo/near" },
	{ 0 },
};

const struct group group_import = { "Export and import", "pando-dump", cmds, NULL };
