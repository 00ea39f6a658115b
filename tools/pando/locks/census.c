#include "tools/pando/locks/census.h"

#include <pando/grant.h>

#include "common/history/past.h"
#include "common/locks/rc_places.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/keyspace/leases.h"
#include "tools/pando/lib/tree/path_set.h"
#include "tools/pando/lib/tree/subtrees.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/write_rules.h"
#include "tools/pando/locks/lock_view.h"

const char *contender_name(const char *data)
{
	return strcmp(data, RC_REVOKE_TEXT) == 0 ? "(asked to release)" : data;
}

/* ---- Finding locks ---- */

/* Cuts the last name off a path if it is this one. */
static bool cut_name(char *path, const char *name)
{
	bool has_it = strcmp(strrchr(path, '/') + 1, name) == 0;
	if (has_it)
		path_up(path);
	return has_it;
}

/* A semaphore's holders are in PATH/leases, which a walk meets before its waiters in PATH/locks. */
static void add_lock(struct path_set *locks, struct path_set *semaphores, const struct walk_node *n)
{
	char *path = rt_strdup(n->path);
	if (n->class != NODE_LOCKED)
		path_up(path);
	if (rc_place_of(n->name).mark == RC_LEASE && cut_name(path, "leases"))
		path_set_add(semaphores, path);
	char *above = rt_strdup(path);
	if (!cut_name(above, "locks") || !path_set_has(semaphores, above))
		path_set_add(locks, path);
	rt_free(above);
	rt_free(path);
}

/* Keys that contend for a lock if the leases that they name are their own. */
struct candidates {
	struct {
		char *path;
		struct pando_stat stat;
		struct ask *lease;
	} all[CENSUS_WINDOW];
	size_t count;
};

/* Adds their locks, unless `r` is a failure already, and empties the list. Returns the new status. */
static int settle_candidates(struct app *a, struct candidates *keys, struct path_set *locks, int r)
{
	for (size_t i = 0; i < keys->count; i++) {
		char *path = keys->all[i].path;
		enum node_class class = NODE_LEASED;
		if (r == OK)
			r = node_class_wait(a,
				&(struct walk_node){ .path = path, .stat = &keys->all[i].stat },
				keys->all[i].lease, &class);
		else
			ask_free(keys->all[i].lease);
		path_up(path);
		if (node_is_of_lock(class))
			path_set_add(locks, path);
		rt_free(path);
	}
	keys->count = 0;
	return r;
}

/* Sets *ret_hidden to NOT_ALLOWED, after a message, if part of the subtree cannot be listed. */
static int find_locks(struct app *a, const char *top, struct path_list *ret, int *ret_hidden)
{
	struct path_set locks, semaphores;
	rt_set_init(&locks.set);
	rt_set_init(&semaphores.set);
	struct walk *w = walk_new(a, &a->main, top, 0, WALK_ALL_DEPTHS);
	const struct walk_node *n;
	struct candidates keys = { .count = 0 };
	int r = OK;
	while (r == OK && (r = walk_next(w, &n)) == OK && n != NULL) {
		struct ask *lease = node_class_begin(a, n);
		if (lease != NULL) {
			keys.all[keys.count].path = rt_strdup(n->path);
			keys.all[keys.count].stat = *n->stat;
			keys.all[keys.count++].lease = lease;
			r = keys.count == CENSUS_WINDOW ? settle_candidates(a, &keys, &locks, r)
							: r;
			continue;
		}

		enum node_class class;
		r = node_class_wait(a, n, NULL, &class);
		if (class == NODE_LOCKED)
			key_lock_prefetch(a, n->path, n->stat);
		if (keyspaces_are_hidden(&a->main) && names_a_key(n->path) &&
			n->stat->ephemeral_owner != 0)
			*ret_hidden = app_fail(a, NOT_ALLOWED,
				"%s may be part of a lock; to tell, this needs to read " KEYSPACES_PATH,
				n->path);
		else if (node_is_of_lock(class))
			add_lock(&locks, &semaphores, n);
		else if (n->class != NODE_OWN && tree_whole(a, n) != OK)
			*ret_hidden = NOT_ALLOWED;
	}
	r = settle_candidates(a, &keys, &locks, r);
	walk_free(w);
	path_set_clear(&semaphores);
	*ret = path_set_take(&locks);
	return r;
}

/* A team is shown its own part of the subtree. */
static int find_visible_locks(
	struct app *a, const char *top, struct path_list *ret, int *ret_hidden)
{
	struct path_list own = subtrees_below(a, top);
	if (own.count == 0) {
		path_list_done(&own);
		return find_locks(a, top, ret, ret_hidden);
	}
	struct path_set all;
	rt_set_init(&all.set);
	int r = OK;
	for (size_t i = 0; r == OK && i < own.count; i++) {
		struct path_list some = { 0 };
		r = find_locks(a, own.paths[i], &some, ret_hidden);
		for (size_t k = 0; k < some.count; k++)
			path_set_add(&all, some.paths[k]);
		path_list_done(&some);
	}
	path_list_done(&own);
	*ret = path_set_take(&all);
	return r;
}

/* ---- Reading them ---- */

/* One of the two is in use. */
struct census_read {
	struct walk *keys;
	struct lock_view queue;
};

static int sum_up_queue(
	struct app *a, const char *path, struct lock_view *view, struct lock_summary *ret)
{
	int r = lock_view_wait(a, path, view);
	*ret = (struct lock_summary){ .holders = view->who.held,
		.waiters = view->who.count - view->who.held,
		.guess = view->guess };
	if (view->who.count > 0) {
		const struct pando_holder *first = &view->who.holders[0];
		ret->fence = first->fence;
		ret->since_ms = first->since;
		(void)snprintf(ret->id, sizeof ret->id, "%s", contender_name(first->id));
	}
	lock_view_done(view);
	return r;
}

int census_read_queue(struct app *a, const char *path, struct lock_summary *ret)
{
	struct lock_view view;
	lock_view_begin(a, path, &view);
	return sum_up_queue(a, path, &view, ret);
}

int census_next(struct app *a, struct census_reader *x, struct lock_summary *ret)
{
	ASSERT(x->done < x->locks->count);
	x->reads = x->reads ?: rt_calloc(CENSUS_WINDOW, sizeof *x->reads);
	for (; x->begun < x->locks->count && x->begun < x->done + CENSUS_WINDOW; x->begun++) {
		const char *path = x->locks->paths[x->begun];
		struct census_read *read = &x->reads[x->begun % CENSUS_WINDOW];
		*read = (struct census_read){ 0 };
		if (keyspace_of(&a->main, path) != NULL)
			read->keys = key_lock_begin(a, path);
		else
			lock_view_begin(a, path, &read->queue);
	}

	const char *path = x->locks->paths[x->done];
	struct census_read *read = &x->reads[x->done++ % CENSUS_WINDOW];
	if (read->keys == NULL)
		return sum_up_queue(a, path, &read->queue, ret);
	return key_lock_summary(a, path, read->keys,
		&x->leases[keyspace_of(&a->main, path) - a->main.keyspaces->all], ret);
}

void census_skip(struct census_reader *x)
{
	ASSERT(x->done < x->begun);
	struct census_read *read = &x->reads[x->done++ % CENSUS_WINDOW];
	walk_free(read->keys);
	lock_view_done(&read->queue);
}

void census_reader_done(struct census_reader *x)
{
	while (x->done < x->begun)
		census_skip(x);
	rt_free(x->reads);
	for (size_t i = 0; i < KEYS_SPACES; i++)
		leases_done(&x->leases[i]);
}

/* ---- The command ---- */

/* A very long path overflows its column, rather than widen every line. */
static size_t path_column_width(const struct path_list *locks)
{
	enum { WIDTH_MAX = 80 };
	size_t widest = strlen("PATH");
	for (size_t i = 0; i < locks->count; i++) {
		size_t width = out_width(locks->paths[i]);
		widest = width > widest && width <= WIDTH_MAX ? width : widest;
	}
	return widest;
}

static void show(struct out *o, const char *path, size_t width, const char *protocol,
	const struct lock_summary *s)
{
	char since[32] = "-";
	bool is_held = s->holders > 0;
	if (is_held)
		text_time(since, s->since_ms, o->json);
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "path", path);
		js_put_str(o, "protocol", protocol);
		js_put_i64(o, "holders", (int64_t)s->holders);
		js_put_i64(o, "waiters", (int64_t)s->waiters);
		js_put_str(o, "id", is_held ? s->id : NULL);
		js_put_str(o, "since", is_held ? since : NULL);
		lock_guess_json(o, s->guess);
		js_close(o, '}');
		js_end(o);
		return;
	}
	out_fmt(o, "%-9s\t  %4zu\t  %4zu\t  %-19s\t  ", protocol, s->holders, s->waiters, since);
	out_name(o, path);
	for (size_t column = out_width(path); column < width; column++)
		out_char(o, ' ');
	out_str(o, "\t  ");
	out_name(o, is_held ? s->id : "");
	if (s->guess != LOCK_CERTAIN)
		out_in(o, DIM, "  (a guess; see `holders`)");
	out_char(o, '\n');
}

int census_run(struct app *a, const struct call *c)
{
	struct path_list locks = { 0 };
	struct census_reader reader = { .locks = &locks };
	int hidden = OK;
	size_t shown = 0;
	int r = keyspaces_load(a, &a->main)
			?: find_visible_locks(a, call_arg(c, 0, "/"), &locks, &hidden);
	size_t width = path_column_width(&locks);
	struct out table = layout_table_begin(&a->out);
	for (size_t i = 0; r == OK && i < locks.count; i++) {
		const char *path = locks.paths[i];
		const struct keyspace *ks = keyspace_of(&a->main, path);
		struct lock_summary s = { 0 };
		r = census_next(a, &reader, &s);
		if (r == NOT_ALLOWED) {
			hidden = r;
			r = OK;
		} else if (r == OK && s.holders + s.waiters > 0) {
			if (shown++ == 0 && !a->out.json)
				out_fmt(&table,
					"PROTOCOL\t   HOLD\t  WAIT\t  SINCE\t                %-*s\t  HOLDER\n",
					(int)width, "PATH");
			show(&table, path, width,
				ks != NULL ? dialect_name(ks->dialect) : "zookeeper", &s);
		}
	}
	layout_table_end(&a->out, &table, "l1 r0 r0 l2 l0 l0", true);
	if (r == OK && hidden == OK && shown == 0 && !a->out.json)
		out_str(&a->out, "no locks\n");
	census_reader_done(&reader);
	history_prefetch_done(a);
	path_list_done(&locks);
	return r != OK ? r : hidden;
}
