#include "tools/pando/lib/tree/keyspaces.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/tree/transfer.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk_auto.h"

/* ---- Flags and dialects ---- */

/* Appends the key, unless it returns NULL. */
static const struct keyspace *consul_key(const struct link *l, const char *path, struct rt_buf *out)
{
	const struct keyspace *ks = keyspace_of(l, path);
	bool is_key = ks != NULL && ks->dialect == PANDO_DIALECT_CONSUL &&
		      key_of_path(keyspace_key_root(ks), rt_slice_str(path), out) == KEY_PATH_KEY;
	return is_key ? ks : NULL;
}

bool keyspace_has_flags(const struct link *l, const char *path)
{
	AUTO(rt_buf_done) struct rt_buf key = { .max = SIZE_MAX };
	return consul_key(l, path, &key) != NULL;
}

int keyspace_ask_flags(const struct link *l, const char *path, pando_done_fn *done, void *arg)
{
	AUTO(rt_buf_done) struct rt_buf key = { .max = SIZE_MAX };
	const struct keyspace *ks = consul_key(l, path, &key);
	ASSERT(ks != NULL);
	return pando_keyspace_flags_async(l->client, ks->root, key.p, key.len, 0, done, arg);
}

const char *dialect_name(enum pando_dialect dialect)
{
	return dialect == PANDO_DIALECT_ETCD ? "etcd" : "consul";
}

bool dialect_parse(const char *text, enum pando_dialect *ret)
{
	if (strcmp(text, "etcd") != 0 && strcmp(text, "consul") != 0)
		return false;
	*ret = strcmp(text, "etcd") == 0 ? PANDO_DIALECT_ETCD : PANDO_DIALECT_CONSUL;
	return true;
}

/* ---- Refusals ---- */

int keyspace_fail_set(struct app *a, const char *path)
{
	if (keyspace_of(&a->main, path) == NULL)
		return app_refused(a, PANDO_NO_NODE, path);
	return app_fail(
		a, NO_NODE, "%s: no such node; for a new key, use `create %s DATA`", path, path);
}

void keyspace_warn_if_missing(struct app *a, struct link *l, const char *path)
{
	enum pando_dialect dialect;
	if (dialect_parse(path + 1, &dialect) && link_has_keyspaces(l) &&
		keyspaces_load(a, l) == OK && !keyspaces_are_hidden(l) &&
		keyspace_of(l, path) == NULL)
		app_warn(a,
			"%s is not a keyspace yet; write the first key on %s's port, or ask the super user "
			"to run `pando keyspace create %s --acl role:any:cdrwa`",
			path, dialect_name(dialect), path);
}

/* ---- Requests ---- */

int keyspace_open(struct app *a, const char *root, enum pando_dialect dialect, int64_t min_revision,
	int *ret_result)
{
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k,
		pando_keyspace_open_async(
			a->main.client, root, dialect, min_revision, 0, ask_done, k),
		NULL);
	*ret_result = k->result;
	if (*ret_result != PANDO_OK)
		return OK;
	return r == OK ? keyspaces_load(a, &a->main) : r;
}

int keyspace_fail_open(struct app *a, const char *root, enum pando_dialect dialect, int result)
{
	switch (result) {
	case PANDO_NODE_EXISTS:
		return app_fail(a, NODE_EXISTS,
			"%s cannot be the root of a keyspace of %s's: it is an ordinary node or part of "
			"another keyspace, its parent is missing, or there are %d keyspaces already; "
			"see `keyspace list`, and choose another path",
			root, dialect_name(dialect), (int)KEYS_SPACES);
	case PANDO_NOT_EMPTY:
		return app_fail(a, NOT_EMPTY,
			"%s: its revision is too low, and cannot be raised while it has keys; "
			"delete them, or choose another root",
			root);
	case PANDO_NO_AUTH:
		return app_fail(a, NOT_ALLOWED,
			"%s: permission denied; this needs the admin permission on the root, or on / to "
			"create one",
			root);
	case PANDO_INVALID_ACL:
		return app_fail(a, NOT_ALLOWED,
			"%s: its port requires a login, but everybody could read the keys; first set %sOwner on "
			"the servers, or give it an ACL with `keyspace create` or `keyspace close`",
			root, dialect_name(dialect));
	case PANDO_UNIMPLEMENTED:
		return app_fail(
			a, FAILED, "keyspaces need pandod with feature version 6 on all members");
	case PANDO_INVALID:
	case PANDO_MARSHALLING_ERROR:
		return app_fail(a, USAGE, "%s: expected a valid path of at most %d bytes", root,
			(int)KEYS_ROOT_BYTES);
	default:
		return app_refused(a, result, root);
	}
}

int keyspace_figure(struct app *a, struct link *l, const struct keyspace *ks,
	enum pando_keyspace_figure figure, int64_t *ret)
{
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k,
		pando_keyspace_query_async(
			l->client, ks->root, ks->dialect, figure, 0, ask_done, k),
		NULL);
	*ret = r == OK ? k->reply->number : -1;
	if (k->result == PANDO_NO_AUTH)
		r = OK;
	else if (k->result != PANDO_OK)
		app_refused(a, k->result, ks->root);
	return r;
}

/* ---- ACLs ---- */

/* Collects the NUL-terminated paths of all nodes, or of those whose ACL is unreadable or differs from the root's. */
static int collect(struct app *a, const char *root, bool all, struct rt_buf *ret)
{
	AUTO(walk_freep)
	struct walk *w = walk_new(a, &a->main, root, all ? 0 : WALK_ACL, WALK_ALL_DEPTHS);
	struct item *top = NULL;
	const struct walk_node *n;
	int r;
	while ((r = walk_next(w, &n)) == OK && n != NULL &&
		(names_a_key(n->path) || (r = tree_whole(a, n)) == OK)) {
		if (top == NULL)
			top = item_copy(&(struct item){ .acl = n->acl });
		if (all || n->acl == NULL || !item_has_acl(top, n->acl))
			rt_buf_put(ret, n->path, n->path_len + 1);
	}
	rt_free(top);
	return r;
}

static int on_acl_set(struct put_one *o, const struct pando_reply *reply)
{
	return reply->result == PANDO_NO_NODE ? PANDO_OK : reply->result;
}

static int set_each(
	struct app *a, const struct rt_buf *paths, const struct pando_acl *acl, uint64_t *ret_count)
{
	struct put *p = put_new(a, &a->main);
	p->judge = on_acl_set;
	struct put_one *o;
	for (size_t at = 0;
		at < paths->len && (o = put_begin(p, (const char *)paths->p + at, 0)) != NULL;) {
		at += strlen(o->path) + 1;
		put_sent(o, pando_set_acl_async(a->main.client, o->path, acl, PANDO_ANY_VERSION, 0,
				    put_done, o));
	}
	int r = put_end(p);
	*ret_count = p->done;
	put_free(p);
	return r;
}

static bool may_read(struct app *a, const char *path)
{
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	(void)ask_wait(a, k, pando_get_async(a->main.client, path, NULL, 0, ask_done, k), NULL);
	bool is_denied = k->result == PANDO_NO_AUTH;
	return !is_denied;
}

/* A key that is put meanwhile can take the old ACL from its directory, so it looks again until it finds none. */
int keyspace_set_acl(
	struct app *a, const char *root, const struct pando_acl *acl, uint64_t *ret_count)
{
	enum { PASSES_MAX = 10 };
	AUTO(rt_buf_done) struct rt_buf paths = { .max = SIZE_MAX / 4 };
	int r = OK;
	*ret_count = 0;
	for (int pass = 0; r == OK; pass++) {
		uint64_t count = 0;
		rt_buf_clear(&paths);
		r = collect(a, root, pass == 0, &paths);
		if (r != OK || paths.len == 0)
			break;
		r = pass < PASSES_MAX
			    ? set_each(a, &paths, acl, &count)
			    : app_fail(a, BAD_VERSION,
				      "%s: somebody keeps creating nodes with other ACLs; stop that, and try again",
				      (const char *)paths.p);
		*ret_count += count;
		if (r == OK && !may_read(a, root)) {
			app_warn(a,
				"%s: the ACL leaves you out, so keys that were put meanwhile could not be checked; "
				"if there were writers, run `keyspace close` as somebody whom it admits",
				root);
			break;
		}
	}
	return r;
}
