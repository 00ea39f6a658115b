/* acl, whoami, addauth: who may do what. */
#include <stdlib.h>
#include <string.h>

#include "common/pki/secret.h"
#include <pando/settings.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/lib/access/shut_out.h"
#include "tools/pando/lib/secrets/secrets.h"
#include "tools/pando/lib/tree/container.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/put.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk.h"

static int acl_get(struct app *a, const struct call *c)
{
	const char *path = c->args[0];
	struct out *o = &a->out;
	struct ask *k = ask_new();
	int r = ask_acl(a, k, &a->main, path);
	if (r == OK && o->json) {
		js_open(o, '{');
		js_put_str(o, "path", path);
		js_key(o, "acl");
		acl_json(o, k->reply->acl);
		js_put_i64(o, "version", k->reply->stat->aversion);
		js_close(o, '}');
		js_end(o);
	} else if (r == OK) {
		for (const struct pando_acl *one = k->reply->acl; one->scheme != NULL; one++) {
			acl_show(o, one, true);
			out_char(o, '\n');
		}
		if (call_has(c, 's'))
			stat_show(o, k->reply->stat);
	}
	ask_free(k);
	return r;
}

static int set_all(struct app *a, const char *path, const struct pando_acl *acl, int version)
{
	struct walk *w = walk_new(a, &a->main, path, 0, WALK_ALL_DEPTHS);
	struct put *p = put_new(a, &a->main);
	const struct walk_node *n;
	int r;
	while ((r = walk_next(w, &n)) == OK && n != NULL) {
		if ((r = tree_whole(a, n)) != OK)
			break;
		/* A container below it inherits the ACL when it is created again. */
		if (n->stat != NULL && n->stat->container && strcmp(n->path, path) == 0 &&
			(r = container_persist(a, n->path)) != OK)
			break;
		struct put_one *o = put_begin(p, n->path, 0);
		if (o == NULL)
			break;
		put_sent(o,
			pando_set_acl_async(a->main.client, n->path, acl, version, 0, put_done, o));
	}
	if (r == OK)
		r = put_end(p);
	if (r == OK && a->out.terminal)
		out_fmt(&a->out, "%llu nodes\n", (unsigned long long)p->done);
	put_free(p);
	walk_free(w);
	return r;
}

static int set_one(struct app *a, const struct call *c, const struct pando_acl *acl, int version)
{
	const char *path = c->args[0];
	bool is_container;
	int r = container_test(a, path, &is_container);
	if (r == OK && is_container)
		r = container_persist(a, path);
	if (r != OK)
		return r;
	struct ask *k = ask_new();
	r = ask_wait(
		a, k, pando_set_acl_async(a->main.client, path, acl, version, 0, ask_done, k), path);
	if (r == OK && a->out.json) {
		stat_json(&a->out, k->reply->stat);
		js_end(&a->out);
	} else if (r == OK && call_has(c, 's')) {
		stat_show(&a->out, k->reply->stat);
	}
	ask_free(k);
	return r;
}

static void on_protected(struct pando *c, int result, int64_t count, void *ask)
{
	ask_done(c, &(struct pando_reply){ .result = result }, ask);
}

/* pandod checks a record's layers at each read, but ZooKeeper does not, and nobody can once the layer is deleted. */
static int close_copies(struct app *a, const char *path, bool is_recursive)
{
	size_t root_len;
	char *layer = full_path(path, is_recursive ? "/any" : "");
	bool has_layers = cipher_path_is_layer(path, strlen(path), &root_len) ||
			  cipher_path_is_layer(layer, strlen(layer), &root_len);
	int r = OK;
	if (has_layers && root_len > 0) {
		struct ask *k = ask_new_quiet();
		layer[root_len] = 0;
		r = ask_wait(a, k,
			pando_settings_protect_async(
				a->main.client, layer, (int)a->timeout_ms, on_protected, k),
			layer);
		if (k->result == PANDO_NO_AUTH && !link_is_pandod(&a->main))
			r = app_fail(a, NOT_ALLOWED,
				"the ACL is set, but copies in %s/history may still be open; "
				"run `config protect` with the admin permission on them",
				layer);
		else if (k->result != PANDO_OK)
			r = k->result == PANDO_NO_AUTH ? OK : app_refused(a, k->result, layer);
		ask_free(k);
	}
	rt_free(layer);
	return r;
}

static int acl_set(struct app *a, const struct call *c)
{
	const char *path = c->args[0];
	int version, r = version_read(a, c, &version);
	if (r != OK)
		return r;
	struct pando_acl *acl = acl_read(c->args[1]);
	if (acl == NULL)
		return app_fail(a, USAGE,
			"%s: expected an ACL: comma-separated SCHEME:ID:PERMS entries, such as world:anyone:r",
			c->args[1]);
	if (acl_check_digests(a, acl) != OK) {
		rt_free(acl);
		return USAGE;
	}
	struct ask *before = shut_out_read_acl(a, path);
	r = call_has(c, 'R') ? set_all(a, path, acl, version) : set_one(a, c, acl, version);
	r = r ?: close_copies(a, path, call_has(c, 'R'));
	shut_out_by_acl(a, path, call_has(c, 'R'), before);
	rt_free(acl);
	return r;
}

static int acl_id(struct app *a, const struct call *c)
{
	char id[600];
	int rc = pando_digest_id(c->args[0], id, sizeof id);
	if (rc == PANDO_SYSTEM)
		return app_fail(a, FAILED,
			"OpenSSL cannot compute SHA-1, which digest ids need; "
			"check OPENSSL_CONF and the system's crypto policy");
	if (rc != PANDO_OK)
		return app_fail(
			a, USAGE, "expected USER:PASSWORD, with a user name of at most 500 bytes");
	if (a->out.json) {
		js_str(&a->out, id);
		js_end(&a->out);
	} else {
		out_fmt(&a->out, "%s\n", id);
	}
	return OK;
}

static int whoami(struct app *a, const struct call *c)
{
	struct out *o = &a->out;
	struct ask *k = ask_new();
	int accepted = link_is_pandod(&a->main) ? pando_my_subtrees_async(a->main.client, 0, ask_done, k)
						: pando_who_am_i_async(a->main.client, 0, ask_done, k);
	int r = ask_wait(a, k, accepted, NULL);
	if (r == OK && o->json)
		js_open(o, '[');
	for (size_t i = 0; r == OK && i < k->reply->acl_count; i++) {
		const struct pando_acl *one = &k->reply->acl[i];
		if (strcmp(one->scheme, POLICY_SUBTREE) == 0 || strcmp(one->scheme, POLICY_MISSING_SUBTREE) == 0)
			continue;
		if (o->json) {
			js_open(o, '{');
			js_put_str(o, "scheme", one->scheme);
			js_put_str(o, "id", one->id);
			js_close(o, '}');
		} else {
			out_name(o, one->scheme);
			out_char(o, ':');
			out_name(o, one->id);
			out_char(o, '\n');
		}
	}
	if (r == OK && o->json) {
		js_close(o, ']');
		js_end(o);
	}
	ask_free(k);
	return r;
}

static int addauth(struct app *a, const struct call *c)
{
	const char *scheme = c->args[0], *id = call_arg(c, 1, "");
	secret_forbid_core_dumps();
	struct ask *k = ask_new();
	int r = ask_wait(a, k,
		pando_add_auth_async(a->main.client, scheme, id, strlen(id), 0, ask_done, k),
		scheme);
	ask_free(k);
	if (r == OK) { /* whatever opens a session of its own is the same person */
		size_t size = strlen(scheme) + strlen(id) + 2;
		char *own = rt_alloc(size);
		snprintf(own, size, "%s:%s", scheme, id);
		rt_free(a->own_auth);
		a->auth = a->own_auth = own;
	}
	return r;
}

static const struct opt get_opts[] = {
	{ 's', "stat", NULL, "also print the Stat" },
	{ 0 },
};
static const struct opt set_opts[] = {
	{ 'R', "recursive", NULL, "apply to all descendants too" },
	{ 's', "stat", NULL, "print the new Stat" },
	{ 'v', "version", "N", "only if the ACL has this version (aclVersion)" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "acl get", "PATH", "print a node's ACL", get_opts, acl_get, CMD_SUBTREE | CMD_READS,
		.example = "pando acl get /demo" },
	{ "acl set", "PATH ACL", "set a node's ACL", set_opts, acl_set,
		CMD_SUBTREE | CMD_WRITES | CMD_BULK,
		.example = "pando put /demo/public v; pando acl set /demo/public world:anyone:r" },
	{ "acl id", "USER:PASSWORD", "print the digest id for a user name and password", NULL,
		acl_id, CMD_OFFLINE | CMD_READS | CMD_LOCAL,
		.example = "pando acl id ann:secret" },
	{ "whoami", "", "print this session's authenticated identities", NULL, whoami, CMD_READS,
		.example = "pando whoami" },
	{ "addauth", "SCHEME [ID]", "authenticate, as in addauth digest ann:secret", NULL, addauth,
		CMD_SHELL,
		.example = "echo secret >password; pando user add -f password ida; "
			   "echo 'addauth digest ida:secret' | pando shell" },
	{ 0 },
};

static const struct alias aliases[] = {
	{ "getAcl", "acl get" },
	{ "setAcl", "acl set" },
	{ 0 },
};

const struct group group_acl = { "Permissions", "pando-acl", cmds, aliases };
