#include "tools/pando/keyspace/keyspaces.h"

#include "schema/runtime/rt_mem.h"
#include "tools/pando/tree/transfer.h"
#include "tools/pando/tree/tree.h"

/* ---- The list ---- */

bool link_has_keyspaces(struct link *l)
{
	return (pando_features(l->client) & PANDO_KEYSPACES) != 0;
}

static void add_listed(struct keyspaces *list, const struct pando_reply *reply)
{
	struct rt_reader r = rt_reader_of(reply->data, reply->data_len);
	struct keys_stored_space stored;
	if (list->count == KEYS_SPACES || keys_stored_space_decode(&r, &stored) != 0 ||
		stored.root.len > KEYS_ROOT_BYTES || !state_path_valid(stored.root))
		return;
	struct keyspace *ks = &list->all[list->count++];
	*ks = (struct keyspace){ .dialect = (enum pando_dialect)stored.dialect,
		.offset = stored.offset,
		.compacted = stored.compacted };
	memcpy(ks->root, stored.root.p, stored.root.len);
}

int keyspaces_load(struct app *a, struct link *l)
{
	if (l->keyspaces == NULL)
		l->keyspaces = rt_calloc(1, sizeof *l->keyspaces);
	struct keyspaces *list = l->keyspaces;
	int r = OK, result = PANDO_OK;
	list->is_chrooted = *link_chroot(l) != 0 && link_has_keyspaces(l);
	if (list->is_denied || list->is_chrooted || !link_has_keyspaces(l))
		return OK;
	list->count = 0;
	/* Keyspace ids count from 0, without gaps. */
	for (unsigned id = 0; id < KEYS_SPACES && r == OK && result == PANDO_OK; id++) {
		char path[sizeof KEYSPACES_PATH + 12];
		(void)snprintf(path, sizeof path, KEYSPACES_PATH "/%u", id);
		struct ask *k = ask_new_quiet();
		r = ask_wait(a, k, pando_get_async(l->client, path, NULL, 0, ask_done, k), NULL);
		result = k->result;
		if (r == OK)
			add_listed(list, k->reply);
		ask_free(k);
	}
	list->result = result;
	list->is_denied = result == PANDO_NO_AUTH;
	return result != PANDO_OK ? OK : r;
}

bool keyspaces_are_hidden(const struct link *l)
{
	return l->keyspaces != NULL && (l->keyspaces->is_denied || l->keyspaces->is_chrooted);
}

static const struct keyspace *find(const struct link *l, const char *path, bool is_inside)
{
	for (size_t i = 0; l->keyspaces != NULL && i < l->keyspaces->count; i++) {
		const struct keyspace *ks = &l->keyspaces->all[i];
		struct rt_slice root = rt_slice_str(ks->root), other = rt_slice_str(path);
		if (is_inside ? path_is_within(other, root) : path_is_within(root, other))
			return ks;
	}
	return NULL;
}

const struct keyspace *keyspace_of(const struct link *l, const char *path)
{
	return find(l, path, true);
}

const struct keyspace *keyspace_within(const struct link *l, const char *path)
{
	return find(l, path, false);
}

bool keyspace_reserves(const struct link *l, const char *path)
{
	const struct keyspace *ks = keyspace_of(l, path);
	return ks != NULL && key_path_is_reserved(rt_slice_str(ks->root), rt_slice_str(path));
}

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
	struct rt_buf key;
	rt_buf_init(&key, SIZE_MAX);
	bool is_key = consul_key(l, path, &key) != NULL;
	rt_buf_done(&key);
	return is_key;
}

int keyspace_ask_flags(const struct link *l, const char *path, pando_done_fn *done, void *arg)
{
	struct rt_buf key;
	rt_buf_init(&key, SIZE_MAX);
	const struct keyspace *ks = consul_key(l, path, &key);
	ASSERT(ks != NULL);
	int accepted =
		pando_keyspace_flags_async(l->client, ks->root, key.p, key.len, 0, done, arg);
	rt_buf_done(&key);
	return accepted;
}

bool keyspace_hides_flags(struct link *l, int result)
{
	if (result != PANDO_UNIMPLEMENTED)
		return false;
	if (!l->keyspaces->hides_flags)
		app_warn(l->app,
			"%s does not tell Consul's flags, so they are lost in a copy from there; upgrade it",
			l->servers);
	l->keyspaces->hides_flags = true;
	return true;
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

/* NULL if a key or a directory can have the path. */
static const char *fault_of_name(const struct keyspace *ks, const char *path)
{
	if (strstr(path + strlen(ks->root), "=/") != NULL)
		return "a key has no children; leave the = out of the parent's name";
	struct rt_buf key;
	rt_buf_init(&key, SIZE_MAX);
	bool is_valid = key_of_path(keyspace_key_root(ks), rt_slice_str(path), &key) !=
			KEY_PATH_INVALID;
	size_t slashes = 0, len = key.len;
	for (size_t i = 0; i < len; i++)
		slashes += key.p[i] == '/';
	rt_buf_done(&key);
	if (!is_valid)
		return "no key has such a path; write a % as %25, and see KEYSPACES in pando-extensions(7)";
	return len > KEYS_KEY_BYTES || slashes > KEYS_KEY_DEPTH
		       ? "a key has at most 32 KiB and 128 slashes; shorten it"
		       : NULL;
}

bool keyspace_refusal(const struct link *l, const char *path, char *ret, size_t size)
{
	const struct keyspace *ks = keyspace_of(l, path);
	if (ks == NULL)
		return false;
	const char *fault = fault_of_name(ks, path);
	if (keyspace_reserves(l, path))
		fault = "only the server writes a keyspace's leases and lock delays; "
			"end a lease with `etcdctl lease revoke`, or by destroying Consul's session";
	else if (strcmp(path, ks->root) == 0)
		fault = "the root of a keyspace has no data and cannot be deleted; name what is below it";
	else if (fault == NULL && names_a_key(path))
		fault = "a key is not ephemeral, sequential, a container or a TTL node; "
			"give it a lease through the keyspace's own API";
	if (fault != NULL)
		(void)snprintf(ret, size, "%s", fault);
	else
		(void)snprintf(ret, size,
			"a directory of the keyspace %s has no data, and holds only plain nodes; "
			"the name of a key ends in =, as in %.200s=",
			ks->root, path);
	return true;
}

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
	struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k,
		pando_keyspace_open_async(
			a->main.client, root, dialect, min_revision, 0, ask_done, k),
		NULL);
	*ret_result = k->result;
	ask_free(k);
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
	struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k,
		pando_keyspace_query_async(
			l->client, ks->root, ks->dialect, figure, 0, ask_done, k),
		NULL);
	*ret = r == OK ? k->reply->number : -1;
	if (k->result == PANDO_NO_AUTH)
		r = OK;
	else if (k->result != PANDO_OK)
		app_refused(a, k->result, ks->root);
	ask_free(k);
	return r;
}

/* ---- ACLs ---- */

/* Collects the NUL-terminated paths of all nodes, or of those whose ACL is unreadable or differs from the root's. */
static int collect(struct app *a, const char *root, bool all, struct rt_buf *ret)
{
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
	walk_free(w);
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
	struct ask *k = ask_new_quiet();
	(void)ask_wait(a, k, pando_get_async(a->main.client, path, NULL, 0, ask_done, k), NULL);
	bool is_denied = k->result == PANDO_NO_AUTH;
	ask_free(k);
	return !is_denied;
}

/* A key that is put meanwhile can take the old ACL from its directory, so it looks again until it finds none. */
int keyspace_set_acl(
	struct app *a, const char *root, const struct pando_acl *acl, uint64_t *ret_count)
{
	enum { PASSES_MAX = 10 };
	struct rt_buf paths;
	rt_buf_init(&paths, SIZE_MAX / 4);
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
	rt_buf_done(&paths);
	return r;
}
