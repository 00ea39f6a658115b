#include "tools/pando/locks/census.h"

#include <pando/grant.h>

#include "common/history/past.h"
#include "common/locks/rc_places.h"
#include "schema/runtime/rt_mem.h"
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

/* Sets *ret_hidden to NOT_ALLOWED, after a message, if part of the subtree cannot be listed. */
static int find_locks(struct app *a, const char *top, struct path_list *ret, int *ret_hidden)
{
	struct path_set locks, semaphores;
	rt_set_init(&locks.set);
	rt_set_init(&semaphores.set);
	struct walk *w = walk_new(a, &a->main, top, 0, WALK_ALL_DEPTHS);
	const struct walk_node *n;
	int r;
	while ((r = walk_next(w, &n)) == OK && n != NULL) {
		enum node_class class;
		r = read_node_class(a, n, &class);
		if (r != OK)
			break;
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

/* ---- Reading one lock ---- */

int census_read_queue(struct app *a, const char *path, struct lock_summary *ret)
{
	struct lock_view view;
	int r = lock_view_read(a, path, &view);
	*ret = (struct lock_summary){ .holders = view.who.held,
		.waiters = view.who.count - view.who.held,
		.guess = view.guess };
	if (view.who.count > 0) {
		const struct pando_holder *first = &view.who.holders[0];
		ret->fence = first->fence;
		ret->since_ms = first->since;
		(void)snprintf(ret->id, sizeof ret->id, "%s", contender_name(first->id));
	}
	lock_view_done(&view);
	return r;
}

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
	out_fmt(o, "%-9s  %4zu  %4zu  %-19s  ", protocol, s->holders, s->waiters, since);
	out_name(o, path);
	for (size_t column = out_width(path); column < width; column++)
		out_char(o, ' ');
	out_str(o, "  ");
	out_name(o, is_held ? s->id : "");
	if (s->guess != LOCK_CERTAIN)
		out_in(o, DIM, "  (a guess; see `holders`)");
	out_char(o, '\n');
}

int census_run(struct app *a, const struct call *c)
{
	struct path_list locks = { 0 };
	struct leases leases[KEYS_SPACES] = { 0 };
	int hidden = OK;
	size_t shown = 0;
	int r = keyspaces_load(a, &a->main)
			?: find_visible_locks(a, call_arg(c, 0, "/"), &locks, &hidden);
	size_t width = path_column_width(&locks);
	for (size_t i = 0; r == OK && i < locks.count && out_pace(&a->out) == 0; i++) {
		const char *path = locks.paths[i];
		const struct keyspace *ks = keyspace_of(&a->main, path);
		struct lock_summary s = { 0 };
		r = ks != NULL ? key_lock_summary(a, path, &leases[ks - a->main.keyspaces->all], &s)
			       : census_read_queue(a, path, &s);
		if (r == NOT_ALLOWED) {
			hidden = r;
			r = OK;
		} else if (r == OK && s.holders + s.waiters > 0) {
			if (shown++ == 0 && !a->out.json)
				out_fmt(&a->out,
					"PROTOCOL   HOLD  WAIT  SINCE                %-*s  HOLDER\n",
					(int)width, "PATH");
			show(&a->out, path, width,
				ks != NULL ? dialect_name(ks->dialect) : "zookeeper", &s);
		}
	}
	if (r == OK && hidden == OK && shown == 0 && !a->out.json)
		out_str(&a->out, "no locks\n");
	for (size_t i = 0; i < KEYS_SPACES; i++)
		leases_done(&leases[i]);
	path_list_done(&locks);
	return r != OK ? r : hidden;
}
