#include "tools/pando/lib/keyspace/spelling.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/tree/tree.h"

char *spelling_trimmed(const char *path) { return path_trim(rt_strdup(path)); }

struct spellings spellings_of(const struct link *l, const char *path)
{
	return key_spellings(keyspace_root_of(l, path), path);
}

bool spelling_is_unslashed(const struct link *l, const char *path)
{
	return key_spelling_is_unslashed(keyspace_root_of(l, path), path);
}

bool spelling_is_valid(const struct link *l, const char *path)
{
	return key_spelling_is_valid(keyspace_root_of(l, path), path);
}

char *spelling_of_new(const struct link *l, const char *path, bool is_key, bool is_unslashed)
{
	return key_spelling_of_new(keyspace_root_of(l, path), path, is_key, is_unslashed);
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

static int choose(
	struct app *a, struct link *l, const struct spellings *s, unsigned flags, size_t *ret)
{
	bool wants_key = flags & CMD_KEY, is_known[SPELLINGS_MAX] = { 0 };
	int r = OK;
	for (size_t i = 0; r == OK && !is_known[0] && i < s->count; i++)
		if (names_a_key(s->path[i]) || !wants_key)
			r = is_known_at(a, l, s->path[i], flags & CMD_PAST, &is_known[i]);
	struct spelling_choice choice =
		key_spelling_choose(keyspace_root_of(l, s->path[0]), s, is_known, wants_key);
	*ret = choice.meant;
	if (r != OK || choice.alternative == 0)
		return r;
	return app_fail(a, USAGE, "%s could be %s or %s; give one of those", s->path[0],
		s->path[choice.meant], s->path[choice.alternative]);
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
	AUTO(rt_freep) char *trimmed = spelling_trimmed(path);
	int r = may_be_respelled(a, l, trimmed, flags, &may_differ);
	AUTO(spellings_done) struct spellings s = spellings_of(l, path);
	size_t chosen = 0;
	if (r == OK && may_differ && s.count > 1)
		r = choose(a, l, &s, flags, &chosen);
	*ret = rt_strdup(s.path[chosen]);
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
	AUTO(spellings_done) struct spellings s = spellings_of(&a->main, path);
	int r = OK, result = PANDO_NO_NODE;
	for (size_t i = 0; r == OK && result == PANDO_NO_NODE && i < s.count; i++)
		if (spelling_is_valid(&a->main, s.path[i]))
			r = tree_stat(a, &a->main, s.path[i], &result, NULL);
	if (r == OK && result == PANDO_NO_NODE)
		app_warn(a, "%s matches no node yet", path);
	return r;
}

int spelling_resolve(struct app *a, struct call *c)
{
	unsigned flags = c->cmd->flags;
	if (!(flags & (CMD_KEY | CMD_SUBTREE)))
		return OK;
	if (call_has_named(c, "recursive"))
		flags &= ~(unsigned)CMD_KEY;
	if (call_looks_back(c))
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
