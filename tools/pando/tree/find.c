/* pando find: a walk of a subtree, and the tests that each node has to pass. */
#include "tools/pando/tree/find.h"

#include <fnmatch.h>
#include <regex.h>
#include <time.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/keyspace/leases.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk_auto.h"
#include "tools/pando/tree/ls.h"

enum { OPT_NAME = OPT_OWN, OPT_VALUE, OPT_NEWER, OPT_OLDER, OPT_LARGER, OPT_SMALLER, OPT_OWNER };

const struct opt find_opts[] = {
	{ OPT_NAME, "name", "PATTERN", "its name matches, with the wildcards * ? and [...]" },
	{ OPT_VALUE, "value", "REGEX", "its data contain a match, as with grep -E" },
	{ OPT_NEWER, "newer", "TIME", "it was created or set within this time, such as 10m" },
	{ OPT_OLDER, "older", "TIME", "it was not" },
	{ OPT_LARGER, "larger", "SIZE", "it has more data than this, such as 64k" },
	{ OPT_SMALLER, "smaller", "SIZE", "it has less" },
	{ OPT_OWNER, "owner", "SESSION|any", "it is an ephemeral node of this session" },
	{ 'd', "depth", "N", "limit the depth" },
	{ 'i', "ignore-case", NULL, "in names and data" },
	{ 0 },
};

/* A number is -1 if its option was not given. */
struct filter {
	const char *name;
	int name_flags;
	bool has_value, has_owner, needs_stat;
	regex_t value;
	int64_t now_ms, newer_ms, older_ms, larger_bytes, smaller_bytes, depth;
	int64_t owner; /* 0 for any */
};

static int read_bound(struct app *a, const struct call *c, int id, int64_t *ret)
{
	const char *text = call_value(c, id);
	bool is_time = id == OPT_NEWER || id == OPT_OLDER;
	*ret = -1;
	if (text == NULL || (is_time ? duration_parse(text, 0, ret) : text_size(text, ret)))
		return OK;
	return app_fail(a, USAGE, "--%s %s: expected %s", find_opts[id - OPT_NAME].name, text,
		is_time ? "a time such as 90s, 10m or 7d" : "a size such as 100, 64k or 1M");
}

/* After OK, f->value needs regfree if f->has_value. */
static int read_filter(struct app *a, const struct call *c, struct filter *f)
{
	const char *owner = call_value(c, OPT_OWNER), *value = call_value(c, OPT_VALUE);
	const char *depth = call_value(c, 'd');
	*f = (struct filter){ .name = call_value(c, OPT_NAME),
		.name_flags = call_has(c, 'i') ? FNM_CASEFOLD : 0,
		.has_value = value != NULL,
		.has_owner = owner != NULL,
		.now_ms = app_wall_ms(),
		.depth = WALK_ALL_DEPTHS };
	for (int id = OPT_NEWER; id <= OPT_OWNER; id++)
		f->needs_stat |= call_has(c, id);
	if (read_bound(a, c, OPT_NEWER, &f->newer_ms) != OK ||
		read_bound(a, c, OPT_OLDER, &f->older_ms) != OK ||
		read_bound(a, c, OPT_LARGER, &f->larger_bytes) != OK ||
		read_bound(a, c, OPT_SMALLER, &f->smaller_bytes) != OK)
		return USAGE;
	if (f->name != NULL && strchr(f->name, '/') != NULL)
		return app_fail(
			a, USAGE, "--name %s: a name has no /; give the subtree as PATH", f->name);
	if (depth != NULL && !text_number(depth, 0, INT32_MAX, &f->depth))
		return app_fail(a, USAGE, "-d %s: expected a depth of 0 or more", depth);
	if (owner != NULL && strcmp(owner, "any") != 0 && !text_session_id(owner, &f->owner))
		return app_fail(
			a, USAGE, "--owner %s: expected a session id from `stat`, or any", owner);
	int flags = REG_EXTENDED | REG_NOSUB | REG_NEWLINE | (call_has(c, 'i') ? REG_ICASE : 0);
	int error = value != NULL ? regcomp(&f->value, value, flags) : 0;
	if (error == 0)
		return OK;
	char why[100];
	(void)regerror(error, &f->value, why, sizeof why);
	return app_fail(a, USAGE, "--value %s: %s; put \\ before a special character", value, why);
}

/* A key also goes by its name without the = that ends it. */
static bool name_matches(const struct filter *f, const char *name)
{
	bool matches = fnmatch(f->name, name, f->name_flags) == 0;
	if (matches || !names_a_key(name))
		return matches;
	AUTO(rt_freep) char *key = rt_strdup(name);
	key[strlen(key) - 1] = '\0';
	matches = fnmatch(f->name, key, f->name_flags) == 0;
	return matches;
}

/* A zero byte ends a line too, so that text within binary data is found. */
static bool value_matches(const struct filter *f, const struct walk_node *n)
{
	const char *data = n->data ?: "";
	for (size_t at = 0; at <= n->data_len; at += strlen(data + at) + 1)
		if (regexec(&f->value, data + at, 0, NULL, 0) == 0)
			return true;
	return false;
}

static bool stat_matches(const struct filter *f, const struct pando_stat *s)
{
	return (f->newer_ms < 0 || s->mtime > f->now_ms - f->newer_ms) &&
	       (f->older_ms < 0 || s->mtime <= f->now_ms - f->older_ms) &&
	       s->data_length > f->larger_bytes &&
	       (f->smaller_bytes < 0 || s->data_length < f->smaller_bytes) &&
	       (!f->has_owner ||
		       (f->owner != 0 ? s->ephemeral_owner == f->owner : s->ephemeral_owner != 0));
}

/* An unreadable value or Stat matches nothing, because the result may be given to `delete`. */
static bool node_matches(const struct filter *f, const struct walk_node *n)
{
	return (f->name == NULL || name_matches(f, n->name)) &&
	       (!f->needs_stat || (walk_has_stat(n->stat) && stat_matches(f, n->stat))) &&
	       (!f->has_value || (n->result == PANDO_OK && value_matches(f, n)));
}

int find_run(struct app *a, const struct call *c)
{
	struct filter f;
	int r = read_filter(a, c, &f), hidden = OK;
	if (r != OK)
		return r;
	AUTO(walk_freep)
	struct walk *w = walk_new(
		a, &a->main, call_arg(c, 0, "/"), f.has_value ? WALK_DATA : 0, (unsigned)f.depth);
	const struct walk_node *n;
	while ((r = walk_next(w, &n)) == OK && n != NULL && out_pace(&a->out) == 0) {
		hidden = (f.has_value ? tree_readable(a, n) : tree_whole(a, n)) ?: hidden;
		if (!node_matches(&f, n))
			continue;
		if (a->out.json)
			ls_show_json(&a->out, n, f.has_value);
		else
			out_fmt(&a->out, "%s\n", n->path);
	}
	if (f.has_value)
		regfree(&f.value);
	return r ?: hidden;
}
