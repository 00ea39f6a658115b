/* pando ls: a node's children, or all of its descendants. */
#include "tools/pando/tree/ls.h"

#include <stdlib.h>
#include <string.h>

#include "common/history/past.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/history/view.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/subtrees.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/watching.h"

enum {
	OPT_DATA = OPT_OWN,
	OPT_LIMIT,
	OPT_AFTER,
	OPT_PREFIX,
	OPT_BY_SEQUENCE,
	OPT_REVERSE,
	OPT_SORT
};
enum { READS_IN_FLIGHT = 256 }; /* to a server whose pages have only names */

const struct opt ls_opts[] = {
	{ 'l', "long", NULL, "show version, child count, size, modification time and type" },
	{ 'R', "recursive", NULL, "list all descendants, with full paths" },
	{ 's', "stat", NULL, "also print the node's Stat" },
	{ 'w', "watch", NULL, "wait until a child is created or deleted" },
	{ OPT_DATA, "data", NULL, "show each child's data" },
	{ OPT_LIMIT, "limit", "N", "list at most N children" },
	{ OPT_AFTER, "after", "NAME", "begin after this name" },
	{ OPT_PREFIX, "prefix", "TEXT", "list only names that begin with TEXT" },
	{ OPT_BY_SEQUENCE, "by-sequence", NULL, "sort by sequence number instead of by name" },
	{ OPT_REVERSE, "reverse", NULL, "reverse the order" },
	{ OPT_SORT, "sort", "size|time", "put the largest, or the last written, first" },
	VIEW_AT_OPTION,
	{ 0 },
};

/* A node that waits for --sort. Its path and data follow it. */
struct row {
	int64_t key;
	struct walk_node node;
	struct pando_stat stat;
};

struct listing {
	struct app *app;
	const char *path;
	bool rows, with_data, recursive;
	int hidden; /* NOT_ALLOWED once a node could not be read */

	struct pando_page page; /* the next one */
	int64_t left;           /* of --limit */
	struct ask *current;    /* the page that was read last */
	bool done;

	enum { SORT_NONE, SORT_SIZE, SORT_TIME } sort;
	struct row **kept;
	size_t kept_count;
};

/* ---- One line for each node ---- */

void ls_show_json(struct out *o, const struct walk_node *n, bool with_data)
{
	js_open(o, '{');
	js_key(o, "path");
	js_text(o, n->path, n->path_len);
	if (with_data)
		js_data(o, "data", n->data, n->data_len);
	js_key(o, "stat");
	if (walk_has_stat(n->stat))
		stat_json(o, n->stat);
	else
		js_null(o);
	js_close(o, '}');
	js_end(o);
}

static char kind_of(const struct pando_stat *s, const char *name)
{
	if (s->ephemeral_owner != 0)
		return past_looks_leased(name, s->ephemeral_owner) ? 'l' : 'e';
	if (s->container)
		return 'c';
	return s->ttl_ms > 0 ? 't' : '-';
}

static void show_row(struct out *o, const struct pando_stat *s, const char *name)
{
	char changed[32], size[32];
	text_time(changed, s->mtime, false);
	text_bytes(size, (uint64_t)s->data_length);
	if (walk_has_stat(s))
		out_fmt(o, "%8d %8d %10s  %s  %c ", s->version, s->num_children, size, changed,
			kind_of(s, name));
	else
		out_fmt(o, "%8s %8s %10s  %19s  ? ", "?", "?", "?", "?");
	enum colour leaf = s->ephemeral_owner != 0 ? GREEN : PLAIN;
	out_colour(o, s->num_children > 0 ? BLUE : leaf);
	out_name(o, name);
	out_colour(o, PLAIN);
}

static void show_node(const struct listing *l, const struct walk_node *n)
{
	struct out *o = &l->app->out;
	const char *name = l->recursive ? n->path : n->name;
	bool with_data = l->with_data && n->result == PANDO_OK;
	if (o->json) {
		ls_show_json(o, n, with_data);
		return;
	}
	if (l->rows)
		show_row(o, n->stat, name);
	else if (l->with_data)
		out_name(o, name);
	else
		out_str(o, name);
	if (with_data) {
		out_char(o, '\t');
		out_shown(o, n->data != NULL ? n->data : "", n->data_len);
	}
	out_char(o, '\n');
}

static void take_node(struct listing *l, const struct walk_node *n)
{
	if (l->sort == SORT_NONE) {
		show_node(l, n);
		return;
	}
	struct row *row = rt_alloc(sizeof *row + n->path_len + 1 + n->data_len);
	char *path = memcpy(row + 1, n->path, n->path_len + 1);
	*row = (struct row){ l->sort == SORT_SIZE ? n->stat->data_length : n->stat->mtime, *n,
		*n->stat };
	row->node.stat = &row->stat;
	row->node.path = path;
	row->node.name = strrchr(path, '/') + 1;
	if (n->data != NULL)
		row->node.data = memcpy(path + n->path_len + 1, n->data, n->data_len);
	l->kept = rt_array_grow(l->kept, l->kept_count, sizeof(struct row *));
	l->kept[l->kept_count++] = row;
}

static void show_heading(const struct listing *l)
{
	struct out *o = &l->app->out;
	if (l->rows && o->terminal && !o->json)
		out_in(o, DIM, " VERSION CHILDREN       SIZE  CHANGED                NAME\n");
}

/* Reports a node whose data, or whose descendants, are missing from the output. */
static void report_hidden(struct listing *l, const struct walk_node *n)
{
	int r = l->with_data && n->result != PANDO_OK ? app_refused(l->app, n->result, n->path)
						      : tree_whole(l->app, n);
	l->hidden = r != OK ? NOT_ALLOWED : l->hidden;
}

/* Lists for -R. With --at, it also serves a listing of only the children. */
static int list_descendants(struct listing *l, const struct call *c)
{
	struct app *a = l->app;
	struct view *v = view_new(
		a, c, l->path, l->with_data ? WALK_DATA : 0, l->recursive ? WALK_ALL_DEPTHS : 1);
	const struct walk_node *n;
	int r;
	show_heading(l);
	while ((r = view_next(v, &n)) == OK && n != NULL && out_pace(&a->out) == 0) {
		if (!l->recursive && n->depth == 0)
			continue;
		take_node(l, n);
		report_hidden(l, n);
	}
	view_free(v);
	return r != OK ? r : l->hidden;
}

/* ---- Pages ---- */

/* One of the call's options for order and range; NULL if it has none. */
static const struct opt *page_option(const struct call *c)
{
	for (const struct opt *o = ls_opts; o->name != NULL; o++)
		if (o->id >= OPT_LIMIT && o->id <= OPT_REVERSE && call_has(c, o->id))
			return o;
	return NULL;
}

/* Reads the next page into l->current. The caller frees that, but not before the following page is read. */
static int read_page(struct listing *l, struct pando_watch *watch)
{
	struct app *a = l->app;
	struct ask *k = l->current = ask_new();
	l->page.limit = l->left < INT32_MAX ? (int)l->left : 0;
	k->quiet = watch == NULL;
	int r = ask_wait(a, k,
		pando_children_page_async(a->main.client, l->path, &l->page, watch, 0, ask_done, k),
		l->path);
	if (k->quiet && k->result != PANDO_OK)
		app_refused_listing(a, k->result, l->path);
	if (r != OK)
		return r;
	l->left -= (int64_t)k->reply->names_count;
	l->page.after = k->reply->path;
	l->done = l->page.after == NULL || l->left <= 0;
	return OK;
}

/* Tells a person that --limit has cut the listing short. */
static void show_rest(const struct listing *l)
{
	struct out *o = &l->app->out;
	if (l->page.after == NULL || !o->terminal || o->json)
		return;
	out_colour(o, DIM);
	if (l->current->reply->number > 0)
		out_fmt(o, "%lld ", (long long)l->current->reply->number);
	out_str(o, "more after ");
	out_name(o, l->page.after);
	out_colour(o, PLAIN);
	out_char(o, '\n');
}

static void show_names(
	const struct listing *l, const char *const *names, size_t count, bool with_stat)
{
	struct out *o = &l->app->out;
	const struct pando_stat *stat = l->current->reply->stat;
	if (!o->json) {
		if (o->terminal)
			out_names(o, names, count);
		for (size_t i = 0; i < count && !o->terminal; i++)
			out_fmt(o, "%s\n", names[i]);
		show_rest(l);
		if (with_stat)
			stat_show(o, stat);
		return;
	}
	if (with_stat) {
		js_open(o, '{');
		js_key(o, "children");
	}
	js_open(o, '[');
	for (size_t i = 0; i < count; i++)
		js_str(o, names[i]);
	js_close(o, ']');
	if (with_stat) {
		js_key(o, "stat");
		stat_json(o, stat);
		js_close(o, '}');
	}
	js_end(o);
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Reads all names at once, and is done unless one reply cannot hold them. Unlike a series of pages, that is a snapshot,
 * and needs no index at the server. */
static int read_all(struct listing *l, struct pando_watch *watch, struct rt_buf *names)
{
	struct app *a = l->app;
	struct ask *k = l->current = ask_new_quiet();
	int r = ask_wait(a, k, pando_children_async(a->main.client, l->path, watch, 0, ask_done, k),
		l->path);
	if ((k->result == PANDO_SYSTEM_ERROR || k->result == PANDO_TOO_LARGE) &&
		pando_features(a->main.client) & PANDO_PAGES)
		return OK;
	if (k->result != PANDO_OK)
		return watch == NULL ? app_refused_listing(a, k->result, l->path)
				     : app_refused(a, k->result, l->path);
	l->done = true;
	if (r == OK && k->reply->names_count > 0) {
		rt_buf_put(names, (const void *)k->reply->names,
			k->reply->names_count * sizeof(char *));
		/* NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): `names` has no limit, so it has grown */
		qsort(names->p, k->reply->names_count, sizeof(char *), compare_names);
	}
	return r;
}

/* Prints nothing before all pages are there: columns need every name, and JSON must not break off. */
static int list_names(struct listing *l, const struct call *c)
{
	struct waiter *w = waiter_new(l->app, l->path, call_has(c, 'w'));
	if (w != NULL)
		w->children = true;
	AUTO(rt_buf_done) struct rt_buf pages = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf names = { .max = SIZE_MAX };
	int r = OK;
	if (page_option(c) == NULL) {
		r = read_all(l, waiter_watch(w), &names);
		rt_buf_put(&pages, (const void *)&l->current, sizeof(struct ask *));
	}
	for (bool first = true; r == OK && !l->done; first = false) {
		r = read_page(l, first ? waiter_watch(w) : NULL);
		rt_buf_put(&pages, (const void *)&l->current, sizeof(struct ask *));
		if (r == OK)
			rt_buf_put(&names, (const void *)l->current->reply->names,
				l->current->reply->names_count * sizeof(char *));
	}
	if (r == OK)
		show_names(l, (const char **)(void *)names.p, names.len / sizeof(char *),
			call_has(c, 's'));
	for (size_t i = 0; i < pages.len / sizeof(struct ask *); i++)
		ask_free(((struct ask **)(void *)pages.p)[i]);
	return waiter_end(w, r);
}

static int list_old_names(struct listing *l, const struct call *c)
{
	l->current = ask_new();
	int r = view_ask(l->app, c, l->path, true, l->current);
	if (r == OK)
		show_names(l, l->current->reply->names, l->current->reply->names_count,
			call_has(c, 's'));
	ask_free(l->current);
	return r;
}

/* Valid until the buffer is used again. */
static const char *child_path(const struct listing *l, const char *name, struct rt_buf *buffer)
{
	rt_buf_clear(buffer);
	rt_buf_fmt(buffer, "%s/%s", strcmp(l->path, "/") != 0 ? l->path : "", name);
	rt_buf_char(buffer, '\0');
	return (const char *)buffer->p;
}

/* Prints a child, unless it has been deleted since it was listed. */
static int show_child(
	struct listing *l, const char *name, const struct pando_reply *child, struct rt_buf *buffer)
{
	static const struct pando_stat unknown;
	const char *path = child_path(l, name, buffer);
	if (child->result == PANDO_NO_NODE)
		return OK;
	if (child->result != PANDO_OK && child->result != PANDO_NO_AUTH)
		return app_refused(l->app, child->result, path);
	struct walk_node n = { .path = path,
		.path_len = strlen(path),
		.name = name,
		.stat = child->stat != NULL ? child->stat : &unknown,
		.data = child->data,
		.data_len = child->data_len,
		.result = child->result };
	take_node(l, &n);
	report_hidden(l, &n);
	return OK;
}

static struct ask *ask_for_child(const struct listing *l, const char *path)
{
	struct pando *client = l->app->main.client;
	struct ask *k = ask_new_quiet();
	k->result = l->with_data ? pando_get_async(client, path, NULL, 0, ask_done, k)
				 : pando_exists_async(client, path, NULL, 0, ask_done, k);
	k->answered = k->result != PANDO_OK;
	return k;
}

/* For a page without details: reads each child separately. */
static int fetch_children(struct listing *l, const struct pando_reply *page, struct rt_buf *buffer)
{
	struct ask *asks[READS_IN_FLIGHT];
	size_t asked = 0, shown = 0;
	int r = OK;
	for (; shown < page->names_count && r == OK && out_pace(&l->app->out) == 0; shown++) {
		for (; asked < page->names_count && asked < shown + READS_IN_FLIGHT; asked++)
			asks[asked % READS_IN_FLIGHT] =
				ask_for_child(l, child_path(l, page->names[asked], buffer));
		AUTO(ask_freep) struct ask *k = asks[shown % READS_IN_FLIGHT];
		while (r == OK && !k->answered)
			r = app_turn(l->app, -1, -1);
		if (r != OK)
			r = app_stopped(l->app, r);
		else
			r = show_child(l, page->names[shown],
				k->result == PANDO_OK
					? k->reply
					: &(struct pando_reply){ .result = k->result },
				buffer);
	}
	for (; shown < asked; shown++)
		ask_free(asks[shown % READS_IN_FLIGHT]);
	return r;
}

static int show_children(struct listing *l, const struct pando_reply *page)
{
	AUTO(rt_buf_done) struct rt_buf buffer = { .max = SIZE_MAX };
	int r = OK;
	if (page->parts_count > 0 && page->parts[0].result == PANDO_UNIMPLEMENTED)
		r = fetch_children(l, page, &buffer);
	else
		for (size_t i = 0; i < page->parts_count && r == OK; i++)
			r = show_child(l, page->names[i], &page->parts[i], &buffer);
	return r;
}

static int list_children(struct listing *l)
{
	l->page.flags |= l->with_data ? PANDO_PAGE_DATA : PANDO_PAGE_STAT;
	show_heading(l);
	int r = OK;
	while (r == OK && !l->done && out_pace(&l->app->out) == 0) {
		struct ask *previous = l->current;
		r = read_page(l, NULL);
		if (previous != NULL)
			ask_free(previous);
		if (r == OK)
			r = show_children(l, l->current->reply);
	}
	if (r == OK && l->done)
		show_rest(l);
	if (l->current != NULL)
		ask_free(l->current);
	return r != OK ? r : l->hidden;
}

/* ---- The command ---- */

static int by_key(const void *a, const void *b)
{
	const struct row *x = *(struct row *const *)a, *y = *(struct row *const *)b;
	return x->key != y->key ? (x->key < y->key) - (x->key > y->key)
				: path_order(x->node.path, y->node.path);
}

/* The servers sort only by name, so this reads all nodes before --limit and --reverse apply. */
static int list_sorted(struct listing *l, const struct call *c)
{
	const char *by = call_value(c, OPT_SORT);
	l->sort = strcmp(by, "size") == 0   ? SORT_SIZE
		  : strcmp(by, "time") == 0 ? SORT_TIME
					    : SORT_NONE;
	bool walks = l->recursive || call_has(c, OPT_AT);
	if (l->sort == SORT_NONE)
		return app_fail(l->app, USAGE, "--sort %s: expected size or time", by);
	if (call_has(c, OPT_AFTER) || call_has(c, OPT_BY_SEQUENCE) || call_has(c, 's') ||
		call_has(c, 'w') || (walks && call_has(c, OPT_PREFIX)))
		return app_fail(l->app, USAGE,
			"--sort does not go with --after, --by-sequence, -s or -w, nor with --prefix "
			"beside -R or --at");
	size_t most = (size_t)l->left;
	l->left = INT64_MAX;
	int r = walks ? list_descendants(l, c) : list_children(l);
	if (l->kept_count > 0)
		qsort(l->kept, l->kept_count, sizeof(struct row *), by_key);
	bool shows = r == l->hidden, is_reversed = call_has(c, OPT_REVERSE);
	for (size_t i = 0; i < l->kept_count; i++) {
		struct row *row = l->kept[is_reversed ? l->kept_count - 1 - i : i];
		if (shows && i < most && out_pace(&l->app->out) == 0)
			show_node(l, &row->node);
		rt_free(row);
	}
	rt_free(l->kept);
	return r;
}

static int list_path(struct app *a, const struct call *c)
{
	struct listing l = { .app = a,
		.path = call_arg(c, 0, "/"),
		.rows = call_has(c, 'l'),
		.with_data = call_has(c, OPT_DATA),
		.recursive = call_has(c, 'R'),
		.page = { .after = call_value(c, OPT_AFTER),
			.prefix = call_value(c, OPT_PREFIX),
			.flags = (call_has(c, OPT_BY_SEQUENCE) ? PANDO_PAGE_BY_SEQUENCE : 0u) |
				 (call_has(c, OPT_REVERSE) ? PANDO_PAGE_REVERSE : 0u) },
		.left = INT64_MAX };
	const char *limit = call_value(c, OPT_LIMIT);
	if (limit != NULL && !text_number(limit, 1, INT32_MAX, &l.left))
		return app_fail(a, USAGE, "--limit %s: expected a number from 1", limit);
	if (call_has(c, OPT_SORT))
		return list_sorted(&l, c);
	bool old = call_has(c, OPT_AT);
	if ((l.recursive || old) && page_option(c) != NULL)
		return app_fail(a, USAGE, "--%s applies to the %s", page_option(c)->name,
			l.recursive ? "children of one node; leave out -R"
				    : "current children; leave out --at");
	if (l.with_data && (call_has(c, 's') || call_has(c, 'w')))
		return app_fail(a, USAGE, "-s and -w apply to a list of names; leave out --data");
	if (l.recursive || (old && (l.rows || l.with_data)))
		return list_descendants(&l, c);
	if (old)
		return list_old_names(&l, c);
	return l.rows || l.with_data ? list_children(&l) : list_names(&l, c);
}

int ls_run(struct app *a, const struct call *c)
{
	int r = list_path(a, c);
	if (r == NOT_ALLOWED)
		subtrees_suggest(a, call_arg(c, 0, "/"));
	return r;
}
