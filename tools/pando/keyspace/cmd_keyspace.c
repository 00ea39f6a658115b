/* keyspace: the trees under etcd's and Consul's APIs, as a whole. */
#include "common/policy/policy.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/cli/confirm.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/keyspace/keyspace_import.h"
#include "tools/pando/lib/access/shut_out.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/path_set.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk_auto.h"

enum { OPT_ACL = OPT_IMPORT_NEXT, OPT_DIALECT };

/* Loads the list of keyspaces, which these commands cannot do without. */
static int begin(struct app *a)
{
	if (*link_chroot(&a->main) != 0)
		return app_fail(
			a, USAGE, "keyspaces go by their full paths; use -s without a chroot");
	if (!link_has_keyspaces(&a->main))
		return keyspace_fail_open(a, "/", PANDO_DIALECT_ETCD, PANDO_UNIMPLEMENTED);
	int r = keyspaces_load(a, &a->main);
	int result = a->main.keyspaces->result;
	return r == OK && result != PANDO_OK && result != PANDO_NO_NODE
		       ? app_refused(a, result, KEYSPACES_PATH)
		       : r;
}

/* ---- list ---- */

/* *ret is -1 if the caller may not see the leases. */
static int count_leases(struct app *a, const struct keyspace *ks, int64_t *ret)
{
	char path[sizeof ks->root + sizeof KEY_LEASES_NAME];
	(void)snprintf(path, sizeof path, "%s/%s", ks->root, KEY_LEASES_NAME);
	struct pando_stat stat = { 0 };
	int result, r = tree_stat(a, &a->main, path, &result, &stat);
	*ret = r == OK && result == PANDO_OK ? stat.num_children : -1;
	return r;
}

/* A negative figure is unknown. */
static void show_figure(struct out *o, const char *key, int width, int64_t figure)
{
	if (o->json)
		js_key(o, key);
	if (o->json && figure < 0)
		js_null(o);
	else if (o->json)
		js_i64(o, figure);
	else if (figure < 0)
		out_fmt(o, "%*s  ", width, "?");
	else
		out_fmt(o, "%*lld  ", width, (long long)figure);
}

static int show_keyspace(struct app *a, const struct keyspace *ks)
{
	struct out *o = &a->out;
	int64_t revision = 0, keys = 0, leases = 0;
	int r = keyspace_figure(a, &a->main, ks, PANDO_KEYSPACE_REVISION, &revision);
	if (r == OK)
		r = keyspace_figure(a, &a->main, ks, PANDO_KEYSPACE_KEYS, &keys);
	if (r == OK)
		r = count_leases(a, ks, &leases);
	if (r != OK)
		return r;
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "root", ks->root);
		js_put_str(o, "dialect", dialect_name(ks->dialect));
	} else {
		out_fmt(o, "%-7s  ", dialect_name(ks->dialect));
	}
	show_figure(o, "revision", 12, revision);
	show_figure(o, "compacted", 12, ks->compacted);
	show_figure(o, "keys", 9, keys);
	show_figure(o, "leases", 6, leases);
	if (o->json)
		js_close(o, '}');
	else
		out_name(o, ks->root);
	js_end(o);
	return OK;
}

static int list(struct app *a, const struct call *c)
{
	int r = begin(a);
	if (r != OK)
		return r;
	const struct keyspaces *all = a->main.keyspaces;
	if (!a->out.json && all->count == 0)
		out_str(&a->out, "no keyspaces\n");
	else if (!a->out.json)
		out_fmt(&a->out, "%-7s  %12s  %12s  %9s  %6s  ROOT\n", "DIALECT", "REVISION",
			"COMPACTED", "KEYS", "LEASES");
	for (size_t i = 0; r == OK && i < all->count; i++)
		r = show_keyspace(a, &all->all[i]);
	return r;
}

/* ---- create, close ---- */

static int check_login(struct app *a)
{
	AUTO(ask_freep) struct ask *k = ask_new();
	int r = ask_wait(a, k, pando_who_am_i_async(a->main.client, 0, ask_done, k), NULL);
	bool has_login = false;
	for (size_t i = 0; r == OK && i < k->reply->acl_count; i++)
		has_login |= strcmp(k->reply->acl[i].scheme, "ip") != 0;
	if (r == OK && !has_login)
		return app_fail(
			a, USAGE, "you are not logged in; say with --acl who may use the keyspace");
	return r;
}

/* *ret is for rt_free. */
static int read_acl(struct app *a, const char *text, struct pando_acl **ret)
{
	*ret = acl_read(text);
	if (*ret == NULL)
		return app_fail(a, USAGE,
			"--acl %s: expected comma-separated SCHEME:ID:PERMS entries, such as auth::cdrwa",
			text);
	if (acl_check_digests(a, *ret) != OK)
		return USAGE;
	for (const struct pando_acl *entry = *ret; entry->scheme != NULL; entry++)
		if (strcmp(entry->scheme, "auth") == 0)
			return check_login(a);
	return OK;
}

/* Asks before a new keyspace is created. The ports' default roots are no slip of the hand. */
static int confirm_root(struct app *a, const struct call *c)
{
	const char *root = c->args[0];
	enum pando_dialect dialect;
	if (call_has(c, 'y') || !confirm_is_possible(a) || keyspace_of(&a->main, root) != NULL ||
		dialect_parse(root + 1, &dialect))
		return OK;
	int parent_len = (int)(strrchr(root, '/') - root);
	app_warn(a, "the keyspace %s can never be deleted or moved%s%.*s", root,
		parent_len > 0 ? ", and then neither can " : "", parent_len, root);
	return confirm(a, "Create it?");
}

static int create(struct app *a, const struct call *c)
{
	const char *root = c->args[0], *name = call_value(c, OPT_DIALECT);
	/* A keyspace cannot be deleted, so the wrong dialect would take consulRoot's default for good. */
	enum pando_dialect dialect = strcmp(root, "/consul") == 0 ? PANDO_DIALECT_CONSUL
								  : PANDO_DIALECT_ETCD;
	if (name != NULL && !dialect_parse(name, &dialect))
		return app_fail(a, USAGE, "--dialect %s: expected etcd or consul", name);
	struct pando_acl *acl = NULL;
	int result = PANDO_OK, r = begin(a);
	if (r == OK && call_has(c, OPT_ACL))
		r = read_acl(a, call_value(c, OPT_ACL), &acl);
	const struct keyspace *ks = keyspace_of(&a->main, root);
	if (r == OK && ks != NULL && strcmp(ks->root, root) == 0)
		r = app_fail(a, NODE_EXISTS,
			"%s: the keyspace exists; `keyspace close` changes its ACL", root);
	if (r == OK)
		r = confirm_root(a, c) ?: keyspace_open(a, root, dialect, 0, &result);
	if (result != PANDO_OK)
		r = keyspace_fail_open(a, root, dialect, result);
	uint64_t count;
	if (r == OK && acl != NULL && (r = keyspace_set_acl(a, root, acl, &count)) != OK)
		app_warn(a, "%s was created, but has its parent's ACL; use `keyspace close`", root);
	rt_free(acl);
	return r;
}

static bool admits_everybody(const struct pando_acl *acl)
{
	for (; acl->scheme != NULL; acl++)
		if (strcmp(acl->scheme, "world") == 0)
			return true;
	return false;
}

/* Adds each SCHEME:ID that has a permission down to that depth, as far as the caller may see. */
static void collect_admitted(struct app *a, const char *root, unsigned depth, struct path_set *ret)
{
	AUTO(walk_freep) struct walk *w = walk_new(a, &a->main, root, WALK_ACL, depth);
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	for (const struct walk_node *n; walk_next(w, &n) == OK && n != NULL;) {
		for (const struct pando_acl *e = n->acl; e != NULL && e->scheme != NULL; e++) {
			rt_buf_clear(&text);
			rt_buf_fmt(&text, "%s:%s%c", e->scheme, e->id, '\0');
			if (e->perms != 0 && strcmp(e->scheme, "world") != 0)
				path_set_add(ret, (const char *)text.p);
		}
	}
	app_forget(a);
}

static bool names(const struct pando_acl *acl, struct rt_slice scheme, struct rt_slice id)
{
	for (; acl->scheme != NULL; acl++)
		if (rt_slice_is(scheme, acl->scheme) && rt_slice_is(id, acl->id))
			return true;
	return false;
}

/* keyspace_set_acl, and a warning for each identity that it shuts out. */
static int replace_acls(
	struct app *a, const char *root, const struct pando_acl *acl, uint64_t *ret_count)
{
	struct path_set admitted;
	rt_set_init(&admitted.set);
	collect_admitted(a, root, WALK_ALL_DEPTHS, &admitted);
	AUTO(path_list_done) struct path_list before = path_set_take(&admitted);
	struct ask *old_acl = shut_out_read_acl(a, root);
	int r = keyspace_set_acl(a, root, acl, ret_count);
	shut_out_by_acl(a, root, true, old_acl);
	collect_admitted(a, root, 0, &admitted); /* to learn what `auth` was expanded to */
	bool by_roles = names(acl, rt_slice_str(POLICY_ROLE_SCHEME), rt_slice_str(POLICY_ANY_ROLE));
	for (size_t i = 0; r == OK && i < before.count; i++) {
		struct rt_slice scheme, id;
		(void)policy_split_identity(rt_slice_str(before.paths[i]), &scheme, &id);
		if (path_set_has(&admitted, before.paths[i]) || names(acl, scheme, id))
			continue;
		AUTO(rt_buf_done) struct rt_buf shown = { .max = SIZE_MAX };
		policy_show_identity(&shown, scheme, id);
		app_warn(a, "%.*s is now shut out of %s%s", (int)shown.len, (const char *)shown.p,
			root,
			by_roles ? ", unless a role admits it"
				 : "; teams share a keyspace with --acl role:any:cdrwa");
	}
	path_set_clear(&admitted);
	return r;
}

static int close_(struct app *a, const struct call *c)
{
	const char *root = c->args[0];
	struct pando_acl *acl = NULL;
	uint64_t count = 0;
	int r = begin(a);
	const struct keyspace *ks = keyspace_of(&a->main, root);
	if (r == OK && (ks == NULL || strcmp(ks->root, root) != 0))
		r = app_fail(
			a, NO_NODE, "%s is not the root of a keyspace; see `keyspace list`", root);
	if (r == OK)
		r = read_acl(a, call_value(c, OPT_ACL) ?: "auth::cdrwa", &acl);
	if (r == OK && admits_everybody(acl))
		r = app_fail(
			a, USAGE, "--acl: an entry for world closes nothing; use `acl set -R`");
	if (r == OK)
		r = replace_acls(a, root, acl, &count);
	if (r == OK && a->out.json) {
		js_open(&a->out, '{');
		js_put_i64(&a->out, "nodes", (int64_t)count);
		js_close(&a->out, '}');
		js_end(&a->out);
	} else if (r == OK) {
		out_fmt(&a->out, "closed %llu nodes\n", (unsigned long long)count);
	}
	rt_free(acl);
	return r;
}

static int import(struct app *a, const struct call *c)
{
	return begin(a) ?: confirm_root(a, c) ?: keyspace_import(a, c);
}

/* ---- The table ---- */

static const struct opt create_opts[] = {
	{ OPT_ACL, "acl", "ACL", "who may use it (its parent's ACL)" },
	{ OPT_DIALECT, "dialect", "etcd|consul",
		"whose API serves it (consul for /consul, otherwise etcd)" },
	{ 'y', "yes", NULL, "do not ask" },
	{ 0 },
};
static const struct opt close_opts[] = {
	{ OPT_ACL, "acl", "ACL", "who may use it (your own logins)" },
	{ 0 },
};
static const struct opt import_opts[] = {
	{ OPT_KEEP_LEASED, "keep-leased", NULL, "import leased keys too, as permanent ones" },
	{ OPT_MIN_REVISION, "min-revision", "N", "begin above this revision too" },
	{ 'r', "resume", NULL, "finish an import: overwrite the keys that exist" },
	{ 'y', "yes", NULL, "do not ask before creating the keyspace" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "keyspace list", "", "list the keyspaces of etcd's and Consul's APIs", NULL, list,
		CMD_READS, .example = "pando keyspace list" },
	{ "keyspace create", "PATH", "create an empty keyspace", create_opts, create, CMD_WRITES,
		.example = "pando keyspace create /created" },
	{ "keyspace close", "PATH", "give all of a keyspace an ACL that keeps strangers out",
		close_opts, close_, CMD_WRITES | CMD_BULK,
		.example = "pando keyspace create /closed; "
			   "pando keyspace close /closed --acl role:any:cdrwa" },
	{ "keyspace import", "PATH FILE", "load the keys that etcdctl has exported", import_opts,
		import, CMD_WRITES | CMD_BULK,
		.example = "pando keyspace create /imported; "
			   "echo '{\"header\":{\"revision\":1}}' >keys; "
			   "pando keyspace import /imported keys" },
	{ 0 },
};

const struct group group_keyspace = { "Keyspaces", "pando-keyspace", cmds, NULL };
