/* dump and load: a subtree as lines of JSON, and back. */
#include <jansson.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "common/text/base64.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/lines.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/transfer.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk.h"
#include "tools/pando/lib/tree/write_rules.h"
#include "tools/pando/tree/builtin.h"
#include "tools/pando/tree/conflicts.h"
#include "tools/pando/tree/dump_check.h"
#include "tools/pando/tree/new_parents.h"
#include "tools/pando/tree/snapshot.h"

enum { OPT_PARTIAL = OPT_OWN, OPT_ALLOW_CHANGES };

/* ---- dump ---- */

static int dump_line(struct app *a, struct out *o, const struct walk_node *n, bool plain)
{
	const struct keyspace *ks = keyspace_of(&a->main, n->path);
	bool is_root = ks != NULL && strcmp(ks->root, n->path) == 0;
	int64_t revision = -1;
	int r = is_root && !plain ? keyspace_figure(a, &a->main, ks, PANDO_KEYSPACE_REVISION, &revision) : OK;
	if (r != OK)
		return r;
	bool stats = tree_is_stats(n->path);
	js_open(o, '{');
	js_key(o, "path");
	js_text(o, n->path, n->path_len);
	if (stats)
		js_put_str(o, "data", TREE_NO_STATS);
	else if (n->data != NULL)
		js_data(o, "data", n->data, n->data_len);
	if (!acl_is_open(n->acl)) {
		js_key(o, "acl");
		acl_json(o, n->acl);
	}
	if (n->stat->container)
		js_put_bool(o, "container", true);
	if (n->stat->ttl_ms > 0)
		js_put_i64(o, "ttl", n->stat->ttl_ms);
	if (is_root)
		js_put_str(o, "keyspace", dialect_name(ks->dialect));
	if (revision >= 0)
		js_put_i64(o, "revision", revision);
	if (n->has_flags) {
		char flags[24];
		snprintf(flags, sizeof flags, "%llu", (unsigned long long)n->flags);
		js_put_str(o, "flags", flags);
	}
	if (!plain) {
		struct pando_stat stat = *n->stat;
		if (n->class == NODE_LOCKED)
			stat.ephemeral_owner = 0;
		js_key(o, "stat");
		stat_json(o, &stat);
	}
	js_close(o, '}');
	js_end(o);
	return OK;
}

/* A pipeline such as `dump | gzip` loses the exit status, so the dump itself must say that it has stopped early. */
static void mark_incomplete(struct out *o)
{
	js_open(o, '{');
	js_put_bool(o, DUMP_INCOMPLETE, true);
	js_close(o, '}');
	js_end(o);
}

/* Writes most of `held` to `o`, and always stops within a line, so that a dump that is killed is no valid dump. A pipe
 * takes each piece whole or not at all. Returns as out_flush does. */
static int pass_torn(struct out *o, struct rt_buf *held)
{
	size_t at = 0;
	while (o->error == 0 && held->len - at > PIPE_BUF) {
		size_t end = at + PIPE_BUF;
		while (held->p[end - 1] == '\n' || held->p[end] == '\n')
			end--;
		out_bytes(o, held->p + at, end - at);
		(void)out_flush(o);
		at = end;
	}
	rt_buf_drop(held, at);
	return o->error != 0 ? -1 : 0;
}

static int dump(struct app *a, const struct call *c)
{
	bool plain = call_has(c, 'p'), ephemerals = call_has(c, 'e');
	int r = keyspaces_load(a, &a->main), hidden = OK;
	if (r != OK)
		return r;
	struct snapshot *snapshot = snapshot_new(a, call_arg(c, 0, "/"));
	const struct walk_node *n;
	struct progress p;
	uint64_t count = 0, doubtful = 0;
	struct out held;
	out_init(&held, -1);
	struct out *o = a->out.terminal ? &a->out : &held;
	a->hint = "the dump is incomplete";
	progress_begin(&p, a, "dump", 0);
	while (hidden == OK && (r = snapshot_next(snapshot, &n)) == OK && n != NULL &&
		(o == &held ? pass_torn(&a->out, &held.buf) : out_pace(o)) == 0) {
		if (!ephemerals && tree_may_be_locked(&a->main, n) && doubtful++ == 0)
			app_warn(a,
				"%s: this and other locked or leased keys are left out; to copy Consul's, "
				"use no chroot, and a role that may read " KEYSPACES_PATH,
				n->path);
		if (n->class == NODE_OWN || (!node_is_durable(n->class) && !ephemerals))
			continue;
		hidden = tree_readable(a, n);
		if (hidden == OK)
			hidden = dump_line(a, o, n, plain);
		count += hidden == OK;
		if (!a->out.terminal)
			progress_show(&p, count);
	}
	progress_end(&p);
	a->hint = NULL;
	r = r ?: hidden;
	if (r != OK && count > 0)
		mark_incomplete(o);
	out_bytes(&a->out, held.buf.p, held.buf.len);
	out_done(&held);
	if (r == OK && snapshot_changed_path(snapshot) != NULL && !call_has(c, OPT_ALLOW_CHANGES))
		r = app_fail(a, BAD_VERSION,
			"%s was written during the dump, which may therefore lack or repeat nodes that moved; "
			"stop the writers and dump again, or add --allow-changes",
			snapshot_changed_path(snapshot));
	snapshot_free(snapshot);
	return r;
}

/* ---- load ---- */

struct source {
	struct lines lines;
	const char *as;   /* the new name of the first path, or NULL */
	char *top;        /* the first path */
	json_t *json;     /* of the line */
	struct rt_buf decoded; /* its base64 */
	char *path;       /* its path under a new name */
	struct pando_acl *acl;
	struct losses losses;
	struct acl_ceiling ceiling;
	bool modes_seen;   /* a container or a TTL: the dump is not from ZooKeeper */
	uint64_t count; /* of the nodes, once they are checked */
	bool is_partial;  /* the user accepts a dump that has stopped early */
	bool has_lines;   /* other than blank ones */
	bool is_checking;  /* nothing is written yet */
	json_t *ignored;   /* the unknown keys that have been reported */
};

static void forget_line(struct source *s)
{
	json_decref(s->json);
	rt_buf_done(&s->decoded);
	rt_free(s->path);
	rt_free(s->acl);
	s->json = NULL;
	s->path = NULL;
	s->acl = NULL;
}

static int bad_line(struct app *a, const struct source *s, const char *what)
{
	return app_fail(a, FAILED, "%s, line %llu: %s; %s", s->lines.name,
		(unsigned long long)s->lines.number, what,
		s->is_checking ? "nothing was loaded"
			       : "earlier lines were loaded, so fix it and run again with --resume");
}

static bool take_data(struct source *s, struct item *ret)
{
	json_t *text = json_object_get(s->json, "data"),
	       *coded = json_object_get(s->json, "data64");
	if (json_is_string(text)) {
		ret->data = json_string_value(text);
		ret->data_len = json_string_length(text);
	} else if (json_is_string(coded)) {
		rt_buf_init(&s->decoded, SIZE_MAX);
		bool good = base64_decode(&s->decoded,
			rt_slice_of(json_string_value(coded), json_string_length(coded)));
		ret->data = s->decoded.len > 0 ? (const void *)s->decoded.p : "";
		ret->data_len = s->decoded.len;
		return good;
	}
	return (text == NULL || json_is_string(text) || json_is_null(text)) && coded == NULL;
}

static bool take_acl(struct source *s, struct item *ret)
{
	json_t *list = json_object_get(s->json, "acl"), *one;
	size_t i, count = json_array_size(list);
	if (list == NULL)
		return true;
	struct rt_slice *entries = rt_calloc(count + 1, sizeof *entries);
	json_array_foreach(list, i, one)
	{
		entries[i] = rt_slice_str(json_is_string(one) ? json_string_value(one) : "?");
	}
	s->acl = count > 0 ? acl_of_entries(entries, count) : NULL;
	rt_free(entries);
	ret->acl = s->acl;
	return s->acl != NULL;
}

/* The path, with the first line's path replaced by --as. */
static const char *take_path(struct source *s)
{
	const char *path = json_string_value(json_object_get(s->json, "path"));
	if (path == NULL || path[0] != '/' || s->as == NULL)
		return path;
	if (s->top == NULL)
		s->top = strdup(path);
	return s->path = copy_path(s->top, s->as, path);
}

static int64_t stat_field(const struct source *s, const char *key)
{
	return json_integer_value(json_object_get(json_object_get(s->json, "stat"), key));
}

static void take_counters(struct source *s, struct item *ret)
{
	struct pando_stat stat = { .mzxid = stat_field(s, "mzxid"),
		.pzxid = stat_field(s, "pzxid"),
		.version = (int32_t)stat_field(s, "version"),
		.cversion = (int32_t)stat_field(s, "cversion"),
		.aversion = (int32_t)stat_field(s, "aversion"),
		.num_children = (int32_t)stat_field(s, "numChildren"),
		.container = json_is_true(json_object_get(s->json, "container")),
		.ttl_ms = dump_ttl(s->json) };
	item_set_stat(ret, &stat);
	if (json_is_object(json_object_get(s->json, "stat")))
		losses_see_stat(&s->losses, &stat);
	else
		ret->children_created = -1;
	s->modes_seen = s->modes_seen || stat.container || stat.ttl_ms > 0;
	s->losses.modes_hidden = s->losses.had_stats && !s->modes_seen;
}

static void warn_of_unknown_keys(struct app *a, struct source *s)
{
	enum { WARNINGS_MAX = 20 };
	const char *key;
	json_t *value;
	json_object_foreach(s->json, key, value)
	{
		if (dump_key_known(key) || json_object_get(s->ignored, key) != NULL ||
			json_object_size(s->ignored) == WARNINGS_MAX)
			continue;
		json_object_set_new(s->ignored, key, json_true());
		app_warn(a,
			"%s, line %llu: ignoring the unknown key \"%s\", here and on later lines",
			s->lines.name, (unsigned long long)s->lines.number, key);
	}
}

static int take_incomplete(struct app *a, const struct source *s)
{
	if (!s->is_partial)
		return app_fail(a, FAILED,
			"%s, line %llu: the dump stopped early here, so nodes are missing; %s; "
			"dump again, or accept the part with --partial",
			s->lines.name, (unsigned long long)s->lines.number,
			s->is_checking ? "nothing was loaded" : "the earlier lines were loaded");
	if (!s->is_checking)
		app_warn(a, "%s: the dump stopped early, so nodes are missing", s->lines.name);
	return OK;
}

/* Whether this line, which is not valid JSON, is where a dump was killed. */
static bool is_torn(const struct source *s, const char *text, size_t len, const json_error_t *error)
{
	return s->lines.is_unterminated && text[0] == '{' &&
	       (text[len - 1] != '}' || json_error_code(error) == json_error_premature_end_of_input);
}

/* Sets s->json to the next line with a node, or to NULL at the end. OK, or a status after a message. */
static int next_line(struct app *a, struct source *s)
{
	char *text;
	size_t len;
	int r = OK;
	json_error_t error;
	forget_line(s);
	while (r == OK && s->json == NULL && (r = lines_next(a, &s->lines, &text, &len)) == OK &&
		text != NULL) {
		if (strspn(text, " \t\r") == len)
			continue;
		s->has_lines = true;
		s->json = json_loadb(text, len, JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, &error);
		char why[sizeof error.text + 60];
		if (s->json == NULL)
			snprintf(why, sizeof why, "expected one JSON object per line (%s)",
				error.text);
		if (s->json == NULL ? is_torn(s, text, len, &error)
				    : json_object_size(s->json) == 1 &&
					      json_object_get(s->json, DUMP_INCOMPLETE) != NULL) {
			forget_line(s);
			r = take_incomplete(a, s);
		} else if (s->json == NULL || !dump_check(s->json, why, sizeof why)) {
			r = bad_line(a, s, why);
		}
	}
	if (r == OK && !s->has_lines)
		return app_fail(a, FAILED,
			"%s is empty, so nothing was loaded; check that the dump succeeded",
			s->lines.name);
	return r;
}

/* The next node; false at the end (*ret_status OK), or after a message. */
static bool next_item(struct app *a, struct source *s, struct item *ret, int *ret_status)
{
	for (;;) {
		*ret_status = next_line(a, s);
		if (*ret_status != OK || s->json == NULL)
			return false;
		*ret = (struct item){ 0 };
		warn_of_unknown_keys(a, s);
		const json_t *stat = json_object_get(s->json, "stat");
		const char *owner = json_string_value(json_object_get(stat, "ephemeralOwner"));
		ret->path = take_path(s);
		take_counters(s, ret);
		const char *dialect = json_string_value(json_object_get(s->json, "keyspace"));
		if (dialect != NULL)
			(void)dialect_parse(dialect, &ret->dialect);
		ret->revision = json_integer_value(json_object_get(s->json, "revision"));
		ret->has_flags = dump_flags(s->json, &ret->flags);
		const char *problem = NULL;
		if (ret->path == NULL)
			problem = "with --as, every path must be below the first line's";
		else if (!take_data(s, ret))
			problem = "\"data64\" is not valid base64";
		else if (!take_acl(s, ret))
			problem = "\"acl\" must be an array of SCHEME:ID:PERMS strings";
		if (problem != NULL) {
			*ret_status = bad_line(a, s, problem);
			return false;
		}
		if (owner != NULL && strtoull(owner, NULL, 16) != 0)
			losses_add(&s->losses, LOSS_EPHEMERAL, ret->path);
		else if (strcmp(ret->path, TREE_ROLES) == 0)
			losses_add(&s->losses, LOSS_ROLES, ret->path);
		else if (!tree_is_own(ret->path))
			return (*ret_status = write_cap_acl(a, &s->ceiling, ret)) == OK;
	}
}

/* A pipe is loaded as it comes: its writer may be waiting for the first nodes. */
static int check_all(struct app *a, const struct call *c, struct source *s)
{
	struct conflicts conflicts;
	struct progress progress;
	struct item one;
	int64_t start = lines_start(&s->lines);
	if (start < 0)
		return OK;
	int r = OK;
	s->is_checking = true;
	conflicts_begin(&conflicts, a, policy_of(c), call_has(c, OPT_PLAINTEXT));
	progress_begin(&progress, a, "check", 0);
	while (r == OK && next_item(a, s, &one, &r)) {
		r = conflicts_see(&conflicts, &one);
		progress_show(&progress, ++s->count);
	}
	progress_end(&progress);
	forget_line(s);
	losses_done(&s->losses);
	s->losses = (struct losses){ 0 };
	s->is_checking = false;
	return conflicts_end(&conflicts, r) ?: lines_rewind(a, &s->lines, start);
}

static int load_all(struct app *a, const struct call *c, struct source *s)
{
	struct transfer t;
	struct item one;
	int r = OK;
	bool first = true, differ;
	struct builtins builtins = { 0 };
	struct new_parents parents = { 0 };
	transfer_init(&t, a, &a->main, policy_of(c), s->count, &s->losses);
	t.is_plaintext = call_has(c, OPT_PLAINTEXT);
	while (r == OK && next_item(a, s, &one, &r)) {
		if (first) {
			r = new_parents_create(a, &one, &parents);
			t.is_moved = s->top != NULL && strcmp(s->top, s->as) != 0;
			t.keeps_paths = !t.is_moved;
		}
		first = false;
		builtins_keep(&builtins, &one);
		if (r == OK)
			r = transfer_put(&t, &one);
	}
	r = new_parents_close(a, &parents, NULL, transfer_end(&t, r));
	if (r == OK)
		r = builtins_apply(a, &builtins, policy_of(c) == REPLACE, &differ);
	builtins_done(&builtins);
	losses_done(&s->losses);
	forget_line(s);
	return r;
}

static int load(struct app *a, const struct call *c)
{
	struct source s = { .as = call_value(c, 'a'), .is_partial = call_has(c, OPT_PARTIAL) };
	if (s.as != NULL && s.as[0] != '/')
		return app_fail(a, USAGE, "--as %s: expected a path that begins with /", s.as);
	s.ignored = json_object();
	int r = lines_open(a, &s.lines, call_arg(c, 0, NULL));
	if (r == OK)
		r = keyspaces_load(a, &a->main) ?: check_all(a, c, &s) ?: load_all(a, c, &s);
	lines_close(&s.lines);
	json_decref(s.ignored);
	rt_free(s.ceiling.top);
	free(s.top);
	return r;
}

/* ---- The table ---- */

static const struct opt dump_opts[] = {
	{ 'e', "ephemerals", NULL, "include ephemeral nodes; load skips them" },
	{ 'p', "plain", NULL, "omit the Stat, so that equal trees give identical output" },
	{ OPT_ALLOW_CHANGES, "allow-changes", NULL, "succeed even if the dump is not of one moment" },
	{ 0 },
};
static const struct opt load_opts[] = {
	{ 'a', "as", "PATH", "load the first node and its descendants at this path" },
	{ OPT_PARTIAL, "partial", NULL, "accept a dump that has stopped early" },
	TRANSFER_POLICY_OPTS,
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "dump", "[PATH]", "print a subtree as JSON Lines, for load", dump_opts, dump,
		CMD_HERE | CMD_SUBTREE | CMD_READS,
		.example = "pando dump /demo/db" },
	{ "load", "[FILE]", "create the nodes in a dump", load_opts, load, CMD_WRITES | CMD_BULK,
		.example = "pando dump /demo/db >db.json; pando load --replace db.json" },
	{ 0 },
};

const struct group group_dump = { "Export and import", "pando-dump", cmds, NULL };
