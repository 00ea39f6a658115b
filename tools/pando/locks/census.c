#include "tools/pando/locks/census.h"

#include <pando/grant.h>

#include "common/history/past.h"
#include "common/locks/rc_places.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/history/tenure.h"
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

/* Cuts the path down to the semaphore's if it is the lock at which a semaphore's waiters would queue. */
static bool cut_gate(char *path)
{
	size_t len = strlen(path), suffix_len = strlen(RC_KAZOO_GATE);
	if (len <= suffix_len || strcmp(path + len - suffix_len, RC_KAZOO_GATE) != 0)
		return cut_name(path, RC_GATE);
	path[len - suffix_len] = '\0';
	return true;
}

/* A walk meets a semaphore's holders before its waiters. */
static void add_lock(struct path_set *locks, struct path_set *semaphores, const struct walk_node *n)
{
	AUTO(rt_freep) char *path = rt_strdup(n->path);
	if (n->class != NODE_LOCKED)
		path_up(path);
	if (rc_is_kazoos_lease(n->name) ||
		(rc_place_of(n->name).mark == RC_LEASE && cut_name(path, RC_LEASES)))
		path_set_add(semaphores, path);
	AUTO(rt_freep) char *above = rt_strdup(path);
	if (!cut_gate(above) || !path_set_has(semaphores, above))
		path_set_add(locks, path);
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
		AUTO(rt_freep) char *path = keys->all[i].path;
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
	struct walk *w;
	const struct walk_node *n;
	struct candidates keys = { .count = 0 };
	int r = walk_new_owned(a, top, &w);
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
		else if (node_is_of_lock(class) ||
			 (rc_may_be_persistent(n->name) && keyspace_of(&a->main, n->path) == NULL))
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
	AUTO(path_list_done) struct path_list own = subtrees_below(a, top);
	if (own.count == 0)
		return find_locks(a, top, ret, ret_hidden);
	struct path_set all;
	rt_set_init(&all.set);
	int r = OK;
	for (size_t i = 0; r == OK && i < own.count; i++) {
		AUTO(path_list_done) struct path_list some = { 0 };
		r = find_locks(a, own.paths[i], &some, ret_hidden);
		for (size_t k = 0; k < some.count; k++)
			path_set_add(&all, some.paths[k]);
	}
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
		ret->node = rt_strdup(first->node);
		ret->czxid = first->fence;
		ret->owner = first->session;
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

struct row {
	const char *path;
	struct lock_summary lock;
	int64_t began_ms; /* 0 if unknown */
	char name[sizeof((struct lock_summary *)0)->id];
};

static struct tenure tenure_of(const struct lock_summary *s)
{
	return (struct tenure){ s->node, s->czxid, s->since_ms, s->owner };
}

static void ask_history(struct app *a, struct row *rows, size_t count)
{
	for (struct row *row = rows; row < rows + count; row++) {
		if (row->lock.node != NULL)
			tenure_prefetch_began(a, tenure_of(&row->lock));
		if (row->lock.node != NULL && row->lock.id[0] == 0 && !a->out.json)
			tenure_prefetch_name(a, tenure_of(&row->lock));
	}
	for (struct row *row = rows; row < rows + count; row++) {
		const struct lock_summary *s = &row->lock;
		row->began_ms = s->node != NULL ? tenure_began_ms(a, tenure_of(s)) : s->since_ms;
		memcpy(row->name, s->id, sizeof row->name);
		if (s->node != NULL && s->id[0] == 0 && !a->out.json)
			tenure_name(a, tenure_of(s), row->name, sizeof row->name);
	}
}

/* shows_tenures: the column is that of the times at which the locks were acquired. */
static void show(struct out *o, const struct row *row, size_t width, const char *protocol,
	bool shows_tenures)
{
	const struct lock_summary *s = &row->lock;
	const char *path = row->path;
	char since[32] = "-";
	bool is_held = s->holders > 0;
	if (is_held)
		text_time(since, row->began_ms != 0 && !o->json ? row->began_ms : s->since_ms,
			o->json);
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "path", path);
		js_put_str(o, "protocol", protocol);
		js_put_i64(o, "holders", (int64_t)s->holders);
		js_put_i64(o, "waiters", (int64_t)s->waiters);
		js_put_str(o, "id", is_held ? s->id : NULL);
		js_put_str(o, "since", is_held ? since : NULL);
		tenure_json(o, is_held ? row->began_ms : 0);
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
	out_name(o, is_held ? row->name : "");
	if (is_held && shows_tenures && row->began_ms == 0)
		out_in(o, DIM, "  (joined then, and may have waited)");
	if (s->guess != LOCK_CERTAIN)
		out_in(o, DIM, "  (a guess; see `holders`)");
	out_char(o, '\n');
}

static void show_all(struct app *a, const struct row *rows, size_t count, size_t width)
{
	bool shows_tenures = false;
	for (size_t i = 0; i < count; i++)
		shows_tenures |= rows[i].lock.holders > 0 && rows[i].began_ms != 0;
	struct out table = layout_table_begin(&a->out);
	if (count > 0 && !a->out.json)
		out_fmt(&table, "PROTOCOL\t   HOLD\t  WAIT\t  %s\t%*s%-*s\t  HOLDER\n",
			shows_tenures ? "SINCE" : "JOINED", shows_tenures ? 16 : 15, "", (int)width,
			"PATH");
	for (size_t i = 0; i < count; i++) {
		const struct keyspace *ks = keyspace_of(&a->main, rows[i].path);
		show(&table, &rows[i], width, ks != NULL ? dialect_name(ks->dialect) : "zookeeper",
			shows_tenures);
	}
	layout_table_end(&a->out, &table, "l1 r0 r0 l2 l0 l0", true);
}

int census_run(struct app *a, const struct call *c)
{
	AUTO(path_list_done) struct path_list locks = { 0 };
	struct census_reader reader = { .locks = &locks };
	int hidden = OK;
	int r = keyspaces_load(a, &a->main)
			?: find_visible_locks(a, call_arg(c, 0, "/"), &locks, &hidden);
	struct row *rows = rt_calloc(locks.count + 1, sizeof *rows);
	size_t count = 0;
	for (size_t i = 0; r == OK && i < locks.count; i++) {
		struct row *row = &rows[count];
		*row = (struct row){ .path = locks.paths[i] };
		r = census_next(a, &reader, &row->lock);
		if (r == OK && row->lock.holders + row->lock.waiters > 0) {
			count++;
			continue;
		}
		rt_free(row->lock.node);
		if (r == NOT_ALLOWED) {
			hidden = r;
			r = OK;
		}
	}
	history_prefetch_done(a);
	for (size_t i = 0; r == OK && i < count; i += CENSUS_WINDOW) {
		ask_history(a, rows + i, count - i < CENSUS_WINDOW ? count - i : CENSUS_WINDOW);
		r = app_interrupted() ? app_stopped(a, INTERRUPTED) : OK;
	}
	show_all(a, rows, count, path_column_width(&locks));
	if (r == OK && hidden == OK && count == 0 && !a->out.json)
		out_str(&a->out, "no locks\n");
	for (size_t i = 0; i < count; i++)
		rt_free(rows[i].lock.node);
	rt_free(rows);
	census_reader_done(&reader);
	history_prefetch_done(a);
	return r != OK ? r : hidden;
}
