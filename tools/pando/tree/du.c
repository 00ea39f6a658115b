/* pando du: sums up subtrees from their nodes' Stats. It keeps only the subtrees that the walk is in, and the largest
 * of those that it has left. */
#include "tools/pando/tree/du.h"

#include <stdlib.h>

#include "common/memory/node_cost.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/keyspace_list.h"
#include "tools/pando/cli/progress.h"
#include "tools/pando/lib/tree/subtrees.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk_auto.h"

enum { LINES_DEFAULT = 40, LINES_MAX = 1000000, UNREADABLE_NAMED = 10 };
/* About what a key takes beyond a node, for its revisions and its place in the index. No Stat shows that. */
enum { KEY_BYTES = 96 };

const struct opt du_opts[] = {
	{ 'd', "depth", "N", "list the subtrees down to this depth (default 1)" },
	{ 'n', "count", "N", "list only so many of the largest (default 40)" },
	{ 's', "summarize", NULL, "list only the total, like -d 0" },
	{ 0 },
};

struct subtree {
	char *path;
	struct node_sums sums;
	uint64_t keys, data_bytes, unreadable;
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

static uint64_t memory_bytes(const struct subtree *s)
{
	return node_cost_bytes(s->sums) + s->keys * KEY_BYTES;
}

static int largest_first(const void *a, const void *b)
{
	const struct subtree *x = a, *y = b;
	if (memory_bytes(x) != memory_bytes(y))
		return memory_bytes(x) < memory_bytes(y) ? 1 : -1;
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
	sum->sums.nodes += part->sums.nodes;
	sum->sums.ephemerals += part->sums.ephemerals;
	sum->sums.directories += part->sums.directories;
	sum->sums.bytes += part->sums.bytes;
	sum->sums.shared_bytes += part->sums.shared_bytes;
	sum->keys += part->keys;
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

static struct subtree cost_of(const struct app *a, const struct walk_node *n)
{
	const struct pando_stat *stat = n->stat;
	bool is_key = keyspace_of(&a->main, n->path) != NULL;
	bool is_ephemeral = !is_key && stat->ephemeral_owner != 0;
	struct node_sums sums = { .nodes = 1,
		.ephemerals = is_ephemeral,
		.directories = stat->num_children > 0 || stat->cversion != 0,
		.bytes = (uint64_t)stat->data_length + n->path_len };
	if (!is_key && !is_ephemeral)
		sums.shared_bytes = node_shared_bytes(n->path_len, strlen(n->name));
	return (struct subtree){ .sums = sums,
		.keys = is_key,
		.data_bytes = (uint64_t)stat->data_length,
		.unreadable = n->result != PANDO_OK && stat->num_children != 0 };
}

static void add_node(struct app *a, struct usage *u, const struct walk_node *n, unsigned depth)
{
	struct subtree node = cost_of(a, n);
	if (node.unreadable > 0 && u->unreadable++ < UNREADABLE_NAMED)
		(void)tree_whole(a, n);
	close_from(u, depth);
	if (depth <= u->depth)
		push(&u->open, (struct subtree){ .path = rt_strdup(n->path) });
	add_to_innermost(u, &node);
}

/* depth: at which the subtree is listed. */
static int add_subtree(struct app *a, struct usage *u, const char *path, unsigned depth)
{
	struct progress progress;
	AUTO(walk_freep)
	struct walk *w = walk_new(a, &a->main, path, WALK_BOUNDED, WALK_ALL_DEPTHS);
	const struct walk_node *n;
	int r;
	if (depth > 0)
		walk_may_miss(w);
	progress_begin(&progress, a, "measured", 0);
	for (uint64_t count = 1; (r = walk_next(w, &n)) == OK && n != NULL; count++) {
		add_node(a, u, n, depth + n->depth);
		progress_show(&progress, count);
	}
	progress_end(&progress);
	return r;
}

/* Roles hide the path, so the subtrees that they allow stand in for its children, however deep they lie. */
static int add_own_subtrees(
	struct app *a, struct usage *u, const char *path, const struct path_list *own)
{
	app_warn(a, "%s: counting only the subtrees that your roles may read", path);
	push(&u->open, (struct subtree){ .path = rt_strdup(path), .unreadable = 1 });
	u->unreadable++;
	for (size_t i = 0; i < own->count; i++) {
		int r = add_subtree(a, u, own->paths[i], 1);
		if (r != OK && r != NOT_ALLOWED)
			return r;
		u->open.v[0].unreadable += r == NOT_ALLOWED;
		u->unreadable += r == NOT_ALLOWED;
	}
	return OK;
}

static int measure(struct app *a, const char *path, struct usage *u)
{
	AUTO(path_list_done) struct path_list own = subtrees_below(a, path);
	int r = own.count > 0 ? add_own_subtrees(a, u, path, &own) : add_subtree(a, u, path, 0);
	close_from(u, 0);
	keep_largest(u, (size_t)u->lines);
	return r;
}

/* Scripts find the path by counting columns, so only a terminal gets the third. */
static void show_figures(struct out *o, const char *bytes, const char *nodes, const char *memory)
{
	out_fmt(o, "%10s  %11s  ", bytes, nodes);
	if (o->terminal)
		out_fmt(o, "%10s  ", memory);
}

static void show_subtree(struct out *o, const struct subtree *s)
{
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "path", s->path);
		js_put_i64(o, "nodes", (int64_t)s->sums.nodes);
		js_put_i64(o, "bytes", (int64_t)s->sums.bytes);
		js_put_i64(o, "dataBytes", (int64_t)s->data_bytes);
		js_put_i64(o, "unreadable", (int64_t)s->unreadable);
		js_put_i64(o, "memoryBytes", (int64_t)memory_bytes(s));
		js_close(o, '}');
		js_end(o);
		return;
	}
	char bytes[32], nodes[32], memory[32];
	text_bytes(bytes, s->sums.bytes);
	text_bytes(memory, memory_bytes(s));
	text_count(nodes, s->sums.nodes);
	show_figures(o, bytes, nodes, memory);
	out_name(o, s->path);
	out_str(o, s->unreadable > 0 ? "  (incomplete)\n" : "\n");
}

static int show(struct app *a, const struct call *c, const struct usage *u)
{
	if (!a->out.json) {
		show_figures(&a->out, "SIZE", "NODES", "MEMORY");
		out_str(&a->out, "PATH\n");
	}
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
	struct usage u = { .depth = call_has(c, 's') ? 0 : 1, .lines = LINES_DEFAULT };
	const char *depth = call_value(c, 'd'), *lines = call_value(c, 'n');
	if (depth != NULL && !text_number(depth, 0, INT32_MAX, &u.depth))
		return app_fail(a, USAGE, "-d %s: expected a depth of 0 or more", depth);
	if (call_has(c, 's') && u.depth != 0)
		return app_fail(a, USAGE, "-s means -d 0; leave out one of -s and -d");
	if (lines != NULL && !text_number(lines, 1, LINES_MAX, &u.lines))
		return app_fail(
			a, USAGE, "-n %s: expected a number from 1 to %d", lines, LINES_MAX);
	int r = keyspaces_load(a, &a->main) ?: measure(a, call_arg(c, 0, "/"), &u) ?: show(a, c, &u);
	keep_largest(&u, 0);
	rt_free(u.largest.v);
	rt_free(u.open.v);
	return r;
}
