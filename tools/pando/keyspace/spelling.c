#include "tools/pando/keyspace/spelling.h"

#include "schema/runtime/rt_mem.h"
#include "tools/pando/history/history_query.h"
#include "tools/pando/tree/tree.h"

/* Empties the buffer. */
static void add(struct spellings *s, struct rt_buf *path)
{
	rt_buf_char(path, '\0');
	size_t at = 0;
	while (at < s->count && strcmp(s->path[at], (const char *)path->p) != 0)
		at++;
	ASSERT(at < SPELLINGS_MAX);
	if (at == s->count)
		s->path[s->count++] = tree_path_copy((const char *)path->p);
	rt_buf_clear(path);
}

char *spelling_trimmed(const char *path) { return path_trim(tree_path_copy(path)); }

struct spellings spellings_of(const struct link *l, const char *path)
{
	struct spellings s = { { spelling_trimmed(path) }, 1 };
	const struct keyspace *ks = keyspace_of(l, s.path[0]);
	if (ks == NULL || strlen(path) <= strlen(ks->root) + 1 || keyspace_reserves(l, s.path[0]))
		return s;
	struct key_root root = keyspace_key_root(ks);
	struct rt_buf prefix, out;
	rt_buf_init(&prefix, SIZE_MAX);
	rt_buf_init(&out, SIZE_MAX);
	bool has_slash = strcmp(path, s.path[0]) != 0;
	rt_buf_fmt(&prefix, "%s/", path + root.path.len);
	if (!names_a_key(path) && state_path_valid(rt_slice_str(path))) {
		rt_buf_fmt(&out, "%s=", path);
		add(&s, &out);
	}
	for (size_t skip = root.is_slashed ? 0 : 1; skip <= 1; skip++) {
		size_t len = prefix.len - skip;
		key_path(root, rt_slice_of(prefix.p + skip, len - 1), &out);
		add(&s, &out);
		key_directory_path(root, rt_slice_of(prefix.p + skip, len - has_slash), &out);
		add(&s, &out);
	}
	rt_buf_done(&prefix);
	rt_buf_done(&out);
	return s;
}

void spellings_done(struct spellings *s)
{
	while (s->count > 0)
		rt_free(s->path[--s->count]);
}

bool spelling_is_unslashed(const struct link *l, const char *path)
{
	const struct keyspace *ks = keyspace_of(l, path);
	return ks != NULL && ks->dialect == PANDO_DIALECT_ETCD &&
	       path_is_within(
		       rt_slice_str(path + strlen(ks->root)), rt_slice_str("/" KEY_UNSLASHED_NAME));
}

bool spelling_is_valid(const struct link *l, const char *path)
{
	const struct keyspace *ks = keyspace_of(l, path);
	struct rt_buf key;
	rt_buf_init(&key, SIZE_MAX);
	bool is_valid = ks == NULL || keyspace_reserves(l, path) ||
			key_of_path(keyspace_key_root(ks), rt_slice_str(path), &key) !=
				KEY_PATH_INVALID;
	rt_buf_done(&key);
	return is_valid;
}

char *spelling_of_new(const struct link *l, const char *path, bool is_key, bool is_unslashed)
{
	struct spellings s = spellings_of(l, path);
	size_t at = names_a_key(path) ? s.count : 0;
	while (at < s.count &&
		(names_a_key(s.path[at]) != is_key || !spelling_is_valid(l, s.path[at]) ||
			(is_unslashed && !spelling_is_unslashed(l, s.path[at]) &&
				spelling_is_unslashed(l, s.path[s.count - 1]))))
		at++;
	char *chosen = tree_path_copy(at < s.count ? s.path[at] : path);
	spellings_done(&s);
	return chosen;
}

static int is_known_at(struct app *a, struct link *l, const char *path, bool with_past, bool *ret)
{
	int result = PANDO_NO_NODE;
	bool is_valid = spelling_is_valid(l, path);
	int r = is_valid ? tree_stat(a, l, path, &result, NULL) : OK;
	*ret = result == PANDO_OK;
	if (r != OK || *ret || !with_past || !is_valid)
		return r;
	ASSERT(l == &a->main);
	struct history_scan scan = { .query = { .path = path,
					     .scope = PANDO_SCOPE_SUBTREE,
					     .flags = PANDO_NEWEST_FIRST | PANDO_PARTIAL,
					     .limit = 1 },
		.optional = true };
	const struct pando_change *change;
	r = history_next(a, &scan, &change);
	*ret = change != NULL || scan.hidden > 0;
	history_scan_done(&scan);
	return r;
}

int spelling_is_known(struct app *a, const char *path, bool with_past, bool *ret)
{
	return is_known_at(a, &a->main, path, with_past, ret);
}

/* The path as it was given wins, unless a key is wanted and it is none. Otherwise the kind that is wanted does. */
static int choose(
	struct app *a, struct link *l, const struct spellings *s, unsigned flags, size_t *ret)
{
	bool wants_key = flags & CMD_KEY, has_found = false;
	for (size_t i = 0; i < s->count; i++) {
		bool is_known = false, is_key = names_a_key(s->path[i]);
		int r = is_key || !wants_key
				? is_known_at(a, l, s->path[i], flags & CMD_PAST, &is_known)
				: OK;
		if (r != OK || (is_known && i == 0))
			return r;
		if (is_known && has_found &&
			spelling_is_unslashed(l, s->path[i]) !=
				spelling_is_unslashed(l, s->path[*ret]))
			return app_fail(a, USAGE, "%s could be %s or %s; give one of those",
				s->path[0], s->path[*ret], s->path[i]);
		if (is_known && (!has_found || !is_key))
			*ret = i;
		has_found |= is_known;
	}
	return OK;
}

/* Most paths name a node. Those cost one request, and no look at the keyspaces, which a role may forbid. */
static int may_be_respelled(
	struct app *a, struct link *l, const char *path, unsigned flags, bool *ret)
{
	struct pando_stat stat = { 0 };
	int result = PANDO_OK;
	*ret = false;
	if (!link_has_keyspaces(l) || *link_chroot(l) != 0 || strrchr(path, '/') == path ||
		(l->keyspaces != NULL && keyspace_of(l, path) == NULL))
		return OK;
	int r = tree_stat(a, l, path, &result, &stat);
	*ret = result != PANDO_OK
		       ? result != PANDO_NO_AUTH
		       : flags & CMD_KEY && stat.num_children > 0 && stat.data_length == 0;
	return r == OK && *ret && l->keyspaces == NULL ? keyspaces_load(a, l) : r;
}

int spelling_find(struct app *a, struct link *l, const char *path, unsigned flags, char **ret)
{
	bool may_differ;
	char *trimmed = spelling_trimmed(path);
	int r = may_be_respelled(a, l, trimmed, flags, &may_differ);
	rt_free(trimmed);
	struct spellings s = spellings_of(l, path);
	size_t chosen = 0;
	if (r == OK && may_differ && s.count > 1)
		r = choose(a, l, &s, flags, &chosen);
	*ret = tree_path_copy(s.path[chosen]);
	spellings_done(&s);
	return r;
}

int spelling_find_key(struct app *a, const char *path, bool or_directory, char **ret)
{
	int r = spelling_find(a, &a->main, path, CMD_KEY, ret);
	bool stays = keyspace_of(&a->main, *ret) == NULL || names_a_key(*ret);
	if (r == OK && !stays && or_directory)
		r = spelling_is_known(a, *ret, false, &stays);
	if (!stays) {
		rt_free(*ret);
		*ret = spelling_of_new(&a->main, path, true, false);
	}
	return r;
}

int spelling_warn_if_missing(struct app *a, const char *path)
{
	if (!a->err.terminal)
		return OK;
	struct spellings s = spellings_of(&a->main, path);
	int r = OK, result = PANDO_NO_NODE;
	for (size_t i = 0; r == OK && result == PANDO_NO_NODE && i < s.count; i++)
		if (spelling_is_valid(&a->main, s.path[i]))
			r = tree_stat(a, &a->main, s.path[i], &result, NULL);
	spellings_done(&s);
	if (r == OK && result == PANDO_NO_NODE)
		app_warn(a, "%s matches no node yet", path);
	return r;
}

static bool has_option(const struct call *c, const char *name)
{
	for (const struct opt *o = c->cmd->opts; o != NULL && o->name != NULL; o++)
		if (strcmp(o->name, name) == 0)
			return call_has(c, o->id);
	return false;
}

int spelling_resolve(struct app *a, struct call *c)
{
	unsigned flags = c->cmd->flags;
	if (!(flags & (CMD_KEY | CMD_SUBTREE)))
		return OK;
	if (has_option(c, "recursive"))
		flags &= ~(unsigned)CMD_KEY;
	if (has_option(c, "at") || has_option(c, "from"))
		flags |= CMD_PAST;
	char **old = c->resolved, **next = rt_calloc((size_t)c->n + 1, sizeof *next);
	c->resolved = next;
	int r = OK;
	for (int i = 0; r == OK && i < c->n; i++) {
		if (!cmd_arg_is_path(c->cmd, i))
			continue;
		r = spelling_find(a, &a->main, c->args[i], flags, next);
		c->args[i] = *next++;
	}
	for (char **path = old; path != NULL && *path != NULL; path++)
		rt_free(*path);
	rt_free(old);
	return r;
}
