/* pando find: a walk of a subtree, and the tests that each node has to pass. */
#include "tools/pando/tree/find.h"

#include <fnmatch.h>
#include <regex.h>
#include <time.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/keyspace/leases.h"
#include "tools/pando/lib/secrets/secrets.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk_auto.h"
#include "tools/pando/lib/tree/write_rules.h"
#include "tools/pando/tree/decode.h"
#include "tools/pando/tree/ls.h"
#include "tools/pando/tree/sweep.h"

enum { OPT_NAME = OPT_OWN, OPT_VALUE, OPT_NEWER, OPT_OLDER, OPT_IDLE, OPT_LARGER, OPT_SMALLER };
enum { OPT_OWNER = OPT_SMALLER + 1, OPT_EMPTY, OPT_MIN_DEPTH, OPT_DELETE };

const struct opt find_opts[] = {
	{ OPT_NAME, "name", "PATTERN", "its name matches, with the wildcards * ? and [...]" },
	{ OPT_VALUE, "value", "REGEX", "its data contain a match, as with grep -E" },
	{ OPT_NEWER, "newer", "TIME", "it was created or set within this time, such as 10m" },
	{ OPT_OLDER, "older", "TIME", "it was not; its descendants do not count" },
	{ OPT_IDLE, "idle", "TIME",
		"it tops a subtree without a write for this long; reads do not count" },
	{ OPT_LARGER, "larger", "SIZE", "it has more data than this, such as 64k" },
	{ OPT_SMALLER, "smaller", "SIZE", "it has less" },
	{ OPT_OWNER, "owner", "SESSION|any", "it is an ephemeral node of this session" },
	{ OPT_EMPTY, "empty", NULL, "it has no data and no children" },
	{ OPT_MIN_DEPTH, "min-depth", "N", "it is at least this many levels below PATH" },
	{ OPT_DELETE, "delete", NULL,
		"delete the matches: subtrees with --idle, else only leaves" },
	{ 'd', "depth", "N", "limit the depth" },
	{ 'i', "ignore-case", NULL, "in names and data" },
	{ 'y', "yes", NULL, "with --delete: do not ask" },
	{ '0', "null", NULL, "end each path with a zero byte, for xargs -0" },
	{ 0 },
};

/* A number is -1 if its option was not given. */
struct filter {
	const char *name;
	int name_flags;
	bool has_value, has_owner, needs_stat, is_empty, deletes;
	regex_t value;
	int64_t now_ms, newer_ms, older_ms, idle_ms, larger_bytes, smaller_bytes, min_depth, depth;
	int64_t owner; /* 0 for any */
};

static int read_bound(struct app *a, const struct call *c, int id, int64_t *ret)
{
	const char *text = call_value(c, id);
	bool is_time = id <= OPT_IDLE;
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
	const char *depth = call_value(c, 'd'), *min_depth = call_value(c, OPT_MIN_DEPTH);
	*f = (struct filter){ .name = call_value(c, OPT_NAME),
		.name_flags = call_has(c, 'i') ? FNM_CASEFOLD : 0,
		.has_value = value != NULL,
		.has_owner = owner != NULL,
		.is_empty = call_has(c, OPT_EMPTY),
		.deletes = call_has(c, OPT_DELETE),
		.now_ms = app_wall_ms(),
		.depth = WALK_ALL_DEPTHS };
	for (int id = OPT_NEWER; id <= OPT_EMPTY; id++)
		f->needs_stat |= call_has(c, id);
	if (read_bound(a, c, OPT_NEWER, &f->newer_ms) != OK ||
		read_bound(a, c, OPT_OLDER, &f->older_ms) != OK ||
		read_bound(a, c, OPT_IDLE, &f->idle_ms) != OK ||
		read_bound(a, c, OPT_LARGER, &f->larger_bytes) != OK ||
		read_bound(a, c, OPT_SMALLER, &f->smaller_bytes) != OK)
		return USAGE;
	if (f->name != NULL && strchr(f->name, '/') != NULL)
		return app_fail(
			a, USAGE, "--name %s: a name has no /; give the subtree as PATH", f->name);
	if (depth != NULL && !text_number(depth, 0, INT32_MAX, &f->depth))
		return app_fail(a, USAGE, "-d %s: expected a depth of 0 or more", depth);
	if (min_depth != NULL && !text_number(min_depth, 0, INT32_MAX, &f->min_depth))
		return app_fail(
			a, USAGE, "--min-depth %s: expected a depth of 0 or more", min_depth);
	if (call_has(c, 'y') && !f->deletes)
		return app_fail(a, USAGE, "--yes applies to --delete");
	/* In a script, the path may be an empty variable. */
	if (f->deletes && c->n == 0)
		return app_fail(a, USAGE, "--delete needs a PATH");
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
static bool text_matches(const struct filter *f, struct rt_slice text)
{
	const char *data = (const char *)text.p ?: "";
	for (size_t at = 0; at <= text.len; at += strlen(data + at) + 1)
		if (regexec(&f->value, data + at, 0, NULL, 0) == 0)
			return true;
	return false;
}

/* Sets *inout_status if the value could not be searched whole. */
static bool value_matches(
	struct app *a, const struct filter *f, const struct walk_node *n, int *inout_status)
{
	struct rt_slice stored = rt_slice_of(n->data, n->data_len);
	if (text_matches(f, stored))
		return true;
	AUTO(decoded_done) struct decoded decoded = { 0 };
	*inout_status = decoded_set(a, &decoded, n->path, stored) ?: *inout_status;
	return decoded.packing != PACKING_NONE && text_matches(f, decoded.data);
}

static bool stat_matches(const struct filter *f, const struct pando_stat *s)
{
	return (f->newer_ms < 0 || s->mtime > f->now_ms - f->newer_ms) &&
	       (f->older_ms < 0 || s->mtime <= f->now_ms - f->older_ms) &&
	       (!f->is_empty || (s->data_length == 0 && s->num_children == 0)) &&
	       s->data_length > f->larger_bytes &&
	       (f->smaller_bytes < 0 || s->data_length < f->smaller_bytes) &&
	       (!f->has_owner ||
		       (f->owner != 0 ? s->ephemeral_owner == f->owner : s->ephemeral_owner != 0));
}

/* An unreadable value or Stat matches nothing, because the result may be given to `delete`. */
static bool node_matches(
	struct app *a, const struct filter *f, const struct walk_node *n, int *inout_status)
{
	return n->depth >= f->min_depth && n->depth <= f->depth &&
	       (f->name == NULL || name_matches(f, n->name)) &&
	       (!f->needs_stat || (walk_has_stat(n->stat) && stat_matches(f, n->stat))) &&
	       (!f->has_value || (n->result == PANDO_OK && value_matches(a, f, n, inout_status)));
}

static void show_match(struct app *a, const struct call *c, const struct walk_node *n)
{
	if (a->out.json) {
		ls_show_json(&a->out, n, call_has(c, OPT_VALUE) && !call_has(c, OPT_IDLE));
		return;
	}
	out_str(&a->out, n->path);
	out_char(&a->out, call_has(c, '0') ? '\0' : '\n');
}

/* ---- Matches that are kept until the walk has ended ---- */

struct kept {
	struct found found;
	struct path_set gates; /* of kazoo's semaphores, which make a lease of a node beside them */
	struct path_set spared; /* nodes that look like data, but serve a semaphore that is held */
};

static void kept_done(struct kept *k)
{
	found_done(&k->found);
	path_set_clear(&k->gates);
	path_set_clear(&k->spared);
}

static bool is_servers_own(struct app *a, const struct walk_node *n)
{
	AUTO(rt_freep) char *whole = full_path(link_chroot(&a->main), n->path);
	const struct keyspace *ks = keyspace_of(&a->main, n->path);
	/* Without the list, any ancestor may be the root of a keyspace. */
	const char *name = keyspaces_are_hidden(&a->main) ? strstr(whole, "/%") : NULL;
	return past_is_system_node(whole) || n->class == NODE_OWN ||
	       (ks != NULL && strcmp(ks->root, n->path) == 0) ||
	       (name != NULL && key_path_is_reserved(rt_slice_of(whole, (size_t)(name - whole)),
					rt_slice_str(whole)));
}

/* Consul's semaphore lists its holders in a key beside theirs. kazoo's is recognised by its gate, which is empty while
 * nobody waits. A search for idle subtrees keeps all nodes, so mark_leases finds that gate by itself. */
static void note_semaphore(const struct walk_node *n, bool is_idle_search, struct kept *k)
{
	AUTO(rt_freep) char *path = NULL;
	if (n->stat->ephemeral_owner != 0 && names_a_key(n->path))
		path = rt_format("%.*s" SEMAPHORE_KEY_NAME,
			(int)(strrchr(n->path, '/') + 1 - n->path), n->path);
	else if (n->stat->num_children > 0 && !is_idle_search)
		path = rt_format("%s" RC_KAZOO_GATE, n->path);
	if (path != NULL)
		path_set_add(&k->spared, path);
}

static int keep_node(struct app *a, const struct filter *f, const struct walk_node *n,
	bool is_match, struct kept *k)
{
	bool is_idle_search = f->idle_ms >= 0;
	size_t semaphore_len = lock_semaphore_len(n->path);
	if (semaphore_len > 0 && n->path[semaphore_len] == RC_KAZOO_GATE[0])
		path_set_add(&k->gates, n->path);
	note_semaphore(n, is_idle_search, k);
	is_match &= !f->deletes || n->depth > 0;
	if (!is_idle_search && (!is_match || n->stat->num_children != 0 || is_servers_own(a, n)))
		return OK;
	enum node_class class;
	int r = node_class_wait(a, n, is_idle_search ? NULL : node_class_begin(a, n), &class);
	struct live_node live = tree_live_node(&a->main, n->path, n->stat);
	struct found_node *node = found_add(&k->found, n->path, n->depth, n->stat);
	node->is_wanted = is_match;
	node->is_busy = live_node_objection(&live, class) != NULL;
	if (is_idle_search)
		node->is_busy |= n->result != PANDO_OK || !walk_has_stat(n->stat) ||
				 n->stat->ephemeral_owner != 0 || is_servers_own(a, n);
	return r;
}

/* Marks the leases that only their gate shows to be such, and that gate. It comes after them in a walk, and not at all
 * if it is that of the top, or of the top's parent. */
static int mark_leases(struct app *a, const char *top, struct kept *k)
{
	struct path_set held;
	bool has_asked = false;
	int r = OK;
	rt_set_init(&held.set);
	for (size_t i = 0; r == OK && i < k->found.count; i++) {
		const char *path = found_path(&k->found, i);
		k->found.nodes[i].is_busy |= held.set.count > 0 && path_set_has(&held, path);
		k->found.nodes[i].is_busy |= path_set_has(&k->spared, path);
		if (!lock_needs_gate(path))
			continue;
		AUTO(rt_freep)
		char *gate = rt_format("%.*s" RC_KAZOO_GATE, (int)lock_path_len(path), path);
		int result = PANDO_NO_NODE;
		if (lock_path_len(path) <= strlen(top) && !has_asked) {
			r = tree_stat(a, &a->main, gate, &result, NULL);
			has_asked = strcmp(path, top) != 0;
		}
		if (result == PANDO_OK || path_set_has(&k->gates, gate))
			path_set_add(&held, gate);
		k->found.nodes[i].is_busy |= path_set_has(&held, gate);
	}
	path_set_clear(&held);
	return r;
}

/* The history has the servers' own clock, and dates every zxid that it covers. */
static int find_idle_since(struct app *a, const struct filter *f, struct idle_since *ret)
{
	struct history_clock clock = { 0 };
	*ret = (struct idle_since){ .time_ms = f->now_ms - f->idle_ms };
	int r = pando_features(a->main.client) & PANDO_HISTORY ? history_clock(a, &clock)
							       : NO_HISTORY;
	if (r != OK)
		return app_optional(a, r);
	ret->time_ms = clock.time_ms - f->idle_ms;
	AUTO(rt_freep) char *ago = rt_format("%lldms", (long long)f->idle_ms);
	int64_t zxid;
	r = history_point(a, &clock, "--idle", ago, &zxid);
	ret->zxid = r == OK ? zxid : 0;
	return app_optional(a, r);
}

static int use_kept(
	struct app *a, const struct call *c, const struct idle_since *since, struct kept *k)
{
	struct found *found = &k->found;
	int r = mark_leases(a, call_arg(c, 0, "/"), k);
	if (r != OK)
		return r;
	if (since != NULL)
		found_choose_idle(found, *since);
	else
		found_choose_each(found);
	if (call_has(c, OPT_DELETE))
		return sweep_run(a, found, call_has(c, 'y'));
	for (size_t i = 0; i < found->match_count && out_pace(&a->out) == 0; i++) {
		size_t top = found->matches[i].first;
		const char *path = found_path(found, top);
		show_match(a, c,
			&(struct walk_node){ path, strlen(path), .stat = &found->nodes[top].stat });
	}
	return OK;
}

/* ---- The command ---- */

static int search(struct app *a, const struct call *c, const struct filter *f)
{
	bool is_idle_search = f->idle_ms >= 0, keeps = is_idle_search || f->deletes;
	struct idle_since since;
	AUTO(kept_done) struct kept kept = { 0 };
	rt_set_init(&kept.gates.set);
	rt_set_init(&kept.spared.set);
	int hidden = OK, r = keeps ? keyspaces_load(a, &a->main) : OK;
	if (r == OK && is_idle_search)
		r = find_idle_since(a, f, &since);
	if (r != OK)
		return r;
	AUTO(walk_freep)
	struct walk *w = walk_new(a, &a->main, call_arg(c, 0, "/"), f->has_value ? WALK_DATA : 0,
		is_idle_search ? WALK_ALL_DEPTHS : (unsigned)f->depth);
	const struct walk_node *n;
	while (r == OK && (r = walk_next(w, &n)) == OK && n != NULL && out_pace(&a->out) == 0) {
		hidden = (f->has_value || is_idle_search ? tree_readable(a, n) : tree_whole(a, n))
				 ?: hidden;
		bool is_match = node_matches(a, f, n, &hidden);
		if (keeps)
			r = keep_node(a, f, n, is_match, &kept);
		else if (is_match)
			show_match(a, c, n);
	}
	if (r == OK && keeps && n == NULL)
		r = use_kept(a, c, is_idle_search ? &since : NULL, &kept);
	return r ?: hidden;
}

int find_run(struct app *a, const struct call *c)
{
	struct filter f;
	int r = read_filter(a, c, &f);
	if (r != OK)
		return r;
	r = search(a, c, &f);
	if (f.has_value)
		regfree(&f.value);
	return r;
}
