/* pando du: sums up subtrees from their nodes' Stats. It keeps only the subtrees that the walk is in, and the largest
 * of those that it has left. */
#include "tools/pando/tree/du.h"

#include <stdlib.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/progress.h"
#include "tools/pando/lib/tree/tree.h"

enum { LINES_DEFAULT = 40, LINES_MAX = 1000000, UNREADABLE_NAMED = 10 };

const struct opt du_opts[] = {
	{ 'd', "depth", "N", "list the subtrees down to this depth (default 1)" },
	{ 'n', "count", "N", "list only so many of the largest (default 40)" },
	{ 0 },
};

struct subtree {
	char *path;
	uint64_t nodes, data_bytes;
	uint64_t bytes; /* with the paths, so that a flood of empty nodes shows too */
	uint64_t unreadable;
};

struct subtrees {
	struct subtree *v;
	size_t count, cap;
};

struct usage {
	int64_t depth, lines;
	struct subtrees open; /* by depth */
	struct subtrees largest;
	uint64_t omitted, unreadable;
};

static void push(struct subtrees *list, struct subtree subtree)
{
	RT_MAKE_ROOM(list->v, list->count, list->cap, 16);
	list->v[list->count++] = subtree;
}

static int largest_first(const void *a, const void *b)
{
	const struct subtree *x = a, *y = b;
	if (x->bytes != y->bytes)
		return x->bytes < y->bytes ? 1 : -1;
	return strcmp(x->path, y->path);
}

static void keep_largest(struct usage *u, size_t count)
{
	if (u->largest.count > 1)
		qsort(u->largest.v, u->largest.count, sizeof *u->largest.v, largest_first);
	for (; u->largest.count > count; u->omitted++)
		rt_free(u->largest.v[--u->largest.count].path);
}

static void add_to_innermost(struct usage *u, const struct subtree *part)
{
	if (u->open.count == 0)
		return;
	struct subtree *sum = &u->open.v[u->open.count - 1];
	sum->nodes += part->nodes;
	sum->bytes += part->bytes;
	sum->data_bytes += part->data_bytes;
	sum->unreadable += part->unreadable;
}

static void close_from(struct usage *u, size_t depth)
{
	while (u->open.count > depth) {
		struct subtree done = u->open.v[--u->open.count];
		add_to_innermost(u, &done);
		push(&u->largest, done);
		if (u->largest.count == 2 * (size_t)u->lines)
			keep_largest(u, (size_t)u->lines);
	}
}

static void add_node(struct app *a, struct usage *u, const struct walk_node *n)
{
	struct subtree node = { .nodes = 1,
		.data_bytes = (uint64_t)n->stat->data_length,
		.bytes = (uint64_t)n->stat->data_length + n->path_len,
		.unreadable = n->result != PANDO_OK && n->stat->num_children != 0 };
	if (node.unreadable > 0 && u->unreadable++ < UNREADABLE_NAMED)
		(void)tree_whole(a, n);
	close_from(u, n->depth);
	if (n->depth <= u->depth)
		push(&u->open, (struct subtree){ .path = rt_strdup(n->path) });
	add_to_innermost(u, &node);
}

static int measure(struct app *a, const char *path, struct usage *u)
{
	struct progress progress;
	struct walk *w = walk_new(a, &a->main, path, WALK_BOUNDED, WALK_ALL_DEPTHS);
	const struct walk_node *n;
	int r;
	progress_begin(&progress, a, "measured", 0);
	for (uint64_t count = 1; (r = walk_next(w, &n)) == OK && n != NULL; count++) {
		add_node(a, u, n);
		progress_show(&progress, count);
	}
	progress_end(&progress);
	walk_free(w);
	close_from(u, 0);
	keep_largest(u, (size_t)u->lines);
	return r;
}

static void show_subtree(struct out *o, const struct subtree *s)
{
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "path", s->path);
		js_put_i64(o, "nodes", (int64_t)s->nodes);
		js_put_i64(o, "bytes", (int64_t)s->bytes);
		js_put_i64(o, "dataBytes", (int64_t)s->data_bytes);
		js_put_i64(o, "unreadable", (int64_t)s->unreadable);
		js_close(o, '}');
		js_end(o);
		return;
	}
	char bytes[32], nodes[32];
	text_bytes(bytes, s->bytes);
	text_count(nodes, s->nodes);
	out_fmt(o, "%10s  %11s  ", bytes, nodes);
	out_name(o, s->path);
	out_str(o, s->unreadable > 0 ? "  (incomplete)\n" : "\n");
}

static int show(struct app *a, const struct call *c, const struct usage *u)
{
	if (!a->out.json)
		out_fmt(&a->out, "%10s  %11s  PATH\n", "SIZE", "NODES");
	for (size_t i = 0; i < u->largest.count && out_pace(&a->out) == 0; i++)
		show_subtree(&a->out, &u->largest.v[i]);
	if (u->omitted > 0 && !call_has(c, 'n'))
		app_warn(a, "these are the largest of %llu subtrees; -n lists more",
			(unsigned long long)u->omitted + u->largest.count);
	if (u->unreadable > UNREADABLE_NAMED)
		app_warn(a, "in all, %llu nodes could not be read",
			(unsigned long long)u->unreadable);
	return u->unreadable > 0 ? NOT_ALLOWED : OK;
}

int du_run(struct app *a, const struct call *c)
{
	struct usage u = { .depth = 1, .lines = LINES_DEFAULT };
	const char *depth = call_value(c, 'd'), *lines = call_value(c, 'n');
	if (depth != NULL && !text_number(depth, 0, INT32_MAX, &u.depth))
		return app_fail(a, USAGE, "-d %s: expected a depth of 0 or more", depth);
	if (lines != NULL && !text_number(lines, 1, LINES_MAX, &u.lines))
		return app_fail(
			a, USAGE, "-n %s: expected a number from 1 to %d", lines, LINES_MAX);
	int r = measure(a, call_arg(c, 0, "/"), &u) ?: show(a, c, &u);
	keep_largest(&u, 0);
	rt_free(u.largest.v);
	rt_free(u.open.v);
	return r;
}
