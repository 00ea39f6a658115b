#include "tools/pando/locks/census.h"

#include <pando/grant.h>
#include <stdlib.h>

#include "common/history/past.h"
#include "common/lock_guard/lock_tally.h"
#include "common/locks/rc_places.h"
#include "common/text/utf8.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/history/tenure.h"
#include "tools/pando/lib/keyspace/leases.h"
#include "tools/pando/lib/tree/path_set.h"
#include "tools/pando/lib/tree/subtrees.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk_auto.h"
#include "tools/pando/lib/tree/write_rules.h"
#include "tools/pando/locks/contention.h"
#include "tools/pando/locks/hold.h"
#include "tools/pando/locks/lock_view.h"

const char *contender_name(const char *data)
{
	return strcmp(data, RC_REVOKE_TEXT) == 0 ? "(asked to release)" : data;
}

/* ---- Finding locks ---- */

struct search {
	bool reads_all;     /* --all */
	bool may_miss;      /* the path need not exist */
	bool skips_durable; /* in some subtree */
	int hidden; /* NOT_ALLOWED, after a message, if part of the subtree cannot be listed */
	struct path_set locks;
};

static void add_prefix(struct path_set *set, const char *path, size_t len)
{
	AUTO(rt_freep) char *prefix = len > 0 ? rt_text_of(path, len) : NULL;
	if (prefix != NULL)
		path_set_add(set, prefix);
}

/* Adds the paths that may be locks, given this node. A lock_view decides, so the gate of a possible lease is taken for
 * granted where the walk may not come to it. */
static void add_locks(
	struct app *a, const char *top, const struct walk_node *n, struct path_set *locks)
{
	struct live_node node = tree_live_node(&a->main, n->path, n->stat);
	node.has_gate = node.owner != 0 || path_parent(rt_slice_str(n->path)).len == strlen(top);
	size_t len = live_node_lock_len(&node, live_node_exact_class(&node, LEASE_MISSING), top);
	AUTO(rt_freep) char *lock = len > 0 ? rt_text_of(n->path, len) : NULL;
	if (lock != NULL)
		path_set_add(locks, lock);
	if (node.root.path.len == 0)
		add_prefix(locks, n->path, live_gate_semaphore_len(lock ?: n->path, top));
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

static int find_locks(struct app *a, const char *top, struct search *s)
{
	AUTO(walk_freep)
	struct walk *w = s->reads_all ? walk_new(a, &a->main, top, 0, WALK_ALL_DEPTHS) : NULL;
	const struct walk_node *n;
	struct candidates keys = { .count = 0 };
	int r = w != NULL ? OK : walk_new_owned(a, top, &w);
	if (r == OK && s->may_miss)
		walk_may_miss(w);
	s->skips_durable |= r == OK && walk_skips_durable(w);
	while (r == OK && (r = walk_next(w, &n)) == OK && n != NULL) {
		struct ask *lease = node_class_begin(a, n);
		if (lease != NULL) {
			keys.all[keys.count].path = rt_strdup(n->path);
			keys.all[keys.count].stat = *n->stat;
			keys.all[keys.count++].lease = lease;
			r = keys.count == CENSUS_WINDOW ? settle_candidates(a, &keys, &s->locks, r)
							: r;
			continue;
		}

		if (n->class == NODE_LOCKED)
			key_lock_prefetch(a, n->path, n->stat);
		if (keyspaces_are_hidden(&a->main) && names_a_key(n->path) &&
			n->stat->ephemeral_owner != 0) {
			s->hidden = app_fail(a, NOT_ALLOWED,
				"%s may be part of a lock; to tell, this needs to read " KEYSPACES_PATH,
				n->path);
			continue;
		}
		add_locks(a, top, n, &s->locks);
		if (n->class != NODE_OWN && !node_is_of_lock(n->class) && tree_whole(a, n) != OK)
			s->hidden = NOT_ALLOWED;
	}
	return settle_candidates(a, &keys, &s->locks, r);
}

/* A team is shown its own part of the subtree. */
static int find_visible_locks(
	struct app *a, const char *top, struct search *s, struct path_list *ret)
{
	AUTO(path_list_done) struct path_list own = subtrees_below(a, top);
	rt_set_init(&s->locks.set);
	int r = own.count == 0 ? find_locks(a, top, s) : OK;
	for (size_t i = 0; r == OK && i < own.count; i++)
		r = find_locks(a, own.paths[i], s);
	if (path_set_has(&s->locks, "/"))
		app_note(a,
			"/ is left out: its children are named like contenders, but no lock of pando's can be there");
	path_set_remove(&s->locks, "/");
	*ret = path_set_take(&s->locks);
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
		.pzxid = view->pzxid,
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
	bool has_recipe = false;
	for (size_t i = 0; i < view->who.count; i++) {
		ret->has_leases |= rc_listed_place(view->who.holders[i].node).mark == RC_LEASE;
		has_recipe |= lock_is_named_by_recipe(view->who.holders[i].node);
	}
	ret->is_timed =
		ret->holders > 0 && view->guess != LOCK_GUESS_OWNER &&
		lock_is_timed(ret->node, has_recipe,
			ret->owner != 0 ||
				(ret->waiters > 0 && view->who.holders[ret->holders].session != 0));
	ret->waiting_since_ms = ret->waiters > 0 ? view->who.holders[ret->holders].since : 0;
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

struct row {
	const char *path;
	struct lock_summary lock;
	bool has_keys;
	int64_t began_ms; /* 0 if unknown */
	char name[sizeof((struct lock_summary *)0)->id];
};

/* A very long path overflows its column, rather than widen every line. */
static size_t path_column_width(const struct row *rows, size_t count)
{
	enum { WIDTH_MAX = 80 };
	size_t widest = strlen("PATH");
	for (size_t i = 0; i < count; i++) {
		size_t width = out_width(rows[i].path);
		widest = width > widest && width <= WIDTH_MAX ? width : widest;
	}
	return widest;
}

static struct tenure tenure_of(const struct lock_summary *s)
{
	return (struct tenure){ s->node, s->czxid, s->since_ms, s->owner, s->pzxid };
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
		if (row->has_keys)
			js_put_str(o, "session", NULL);
		else
			lock_owner_json(o, s->owner);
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
	if (!row->has_keys && s->id[0] != 0)
		lock_owner_show(o, s->owner);
	if (!row->has_keys && s->owner == 0)
		out_in(o, DIM, "  (no session owns it; see `holders`)");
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

/* Whether the row is of a lock that is in use. The gate of a semaphore that has leases is part of that, which precedes
 * it. Without leases it may be a lock of its own. */
static bool is_lock(const struct row *row, struct path_set *semaphores)
{
	if (row->has_keys)
		return row->lock.holders + row->lock.waiters > 0;
	if (row->lock.has_leases)
		path_set_add(semaphores, row->path);
	AUTO(rt_freep) char *semaphore = rt_text_of(row->path, lock_semaphore_len(row->path));
	return row->lock.holders > 0 && !path_set_has(semaphores, semaphore);
}

/* Fills `rows`, which has space for all the paths. Sets *ret_count in any case. */
static int read_rows(struct app *a, const struct path_list *locks, struct search *s,
	struct row *rows, size_t *ret_count)
{
	struct census_reader reader = { .locks = locks };
	struct path_set semaphores;
	rt_set_init(&semaphores.set);
	size_t count = 0;
	int r = OK;
	for (size_t i = 0; r == OK && i < locks->count; i++) {
		struct row *row = &rows[count];
		*row = (struct row){ .path = locks->paths[i],
			.has_keys = keyspace_of(&a->main, locks->paths[i]) != NULL };
		r = census_next(a, &reader, &row->lock);
		if (r == OK && is_lock(row, &semaphores)) {
			count++;
			continue;
		}
		rt_free(row->lock.node);
		if (r == NOT_ALLOWED) {
			s->hidden = r;
			r = OK;
		}
	}
	path_set_clear(&semaphores);
	census_reader_done(&reader);
	history_prefetch_done(a);
	*ret_count = count;
	return r;
}

static int64_t held_since_ms(const struct row *row) { return row->began_ms ?: row->lock.since_ms; }

/* Moves the rows that are timed, and held since before that time, to the front. Returns their number. */
static size_t keep_older(struct row *rows, size_t count, int64_t before_ms)
{
	size_t kept = 0;
	for (size_t i = 0; i < count; i++) {
		const struct row row = rows[i];
		if (row.lock.is_timed && row.lock.holders > 0 && held_since_ms(&row) < before_ms) {
			rows[i] = rows[kept];
			rows[kept++] = row;
		}
	}
	return kept;
}

/* `longer_ms` is that of --held-longer, or negative. `r` is the status so far, and the new one is returned. */
static int list_rows(struct app *a, const struct search *s, struct row *rows, size_t count,
	int64_t longer_ms, int r)
{
	int64_t before_ms = app_wall_ms() - longer_ms;
	if (longer_ms >= 0) /* by the times of joining, which spares the history most questions */
		count = keep_older(rows, count, before_ms);
	for (size_t i = 0; r == OK && i < count; i += CENSUS_WINDOW) {
		ask_history(a, rows + i, count - i < CENSUS_WINDOW ? count - i : CENSUS_WINDOW);
		r = app_interrupted() ? app_stopped(a, INTERRUPTED) : OK;
	}
	if (longer_ms >= 0)
		count = keep_older(rows, count, before_ms);
	show_all(a, rows, count, path_column_width(rows, count));
	if (r == OK && s->hidden == OK && count == 0 && longer_ms < 0 && !a->out.json)
		out_str(&a->out, s->skips_durable ? "no locks that a session holds or waits for\n"
						  : "no locks\n");
	if (r == OK && s->skips_durable)
		app_note(a,
			"in so large a subtree, locks whose nodes are all persistent are found only with --all");
	return r == OK && longer_ms >= 0 && count > 0 ? DEGRADED : r;
}

static int by_joining(const void *a, const void *b)
{
	const struct row *x = a, *y = b;
	return (x->lock.since_ms > y->lock.since_ms) - (x->lock.since_ms < y->lock.since_ms);
}

static void print_metrics(
	struct app *a, const char *top, const struct search *s, struct row *rows, size_t count)
{
	enum { WINDOW = 32 };
	struct lock_tally tally = lock_tally_at(app_wall_ms());
	tally.is_incomplete = s->skips_durable || s->hidden != OK;
	for (const struct row *row = rows; row < rows + count; row++)
		if (row->lock.is_timed)
			lock_tally_add(&tally, row->lock.holders, row->lock.waiters,
				row->lock.waiting_since_ms);
	count = keep_older(rows, count, tally.now_ms);
	qsort(rows, count, sizeof *rows, by_joining);
	for (size_t i = 0; i < count && lock_tally_is_oldest(&tally, rows[i].lock.since_ms); i++) {
		if (i % WINDOW == 0)
			ask_history(a, rows + i, count - i < WINDOW ? count - i : WINDOW);
		lock_tally_add_hold(&tally, held_since_ms(&rows[i]));
	}
	lock_tally_print(&tally, top, &a->out.buf);
}

/* Sets *ret_longer_ms if there is --held-longer. */
static int check_options(struct app *a, const struct call *c, int64_t *ret_longer_ms)
{
	const char *longer = call_value(c, OPT_HELD_LONGER), *top = call_arg(c, 0, "/");
	if (call_has(c, 'm') && (a->out.json || longer != NULL))
		return app_fail(
			a, USAGE, "--metrics cannot be combined with -o json or --held-longer");
	if (call_has(c, OPT_SINCE) && (call_has(c, 'm') || longer != NULL))
		return app_fail(
			a, USAGE, "--since cannot be combined with --metrics or --held-longer");
	if (call_has(c, 'm') && !utf8_valid(top, strlen(top)))
		return app_fail(a, USAGE, "%s: a metric's label must be UTF-8", top);
	if (longer != NULL && !duration_parse(longer, 1000, ret_longer_ms))
		return app_fail(a, USAGE,
			"--held-longer %s: expected a duration such as 30s or 10m", longer);
	return OK;
}

int census_run(struct app *a, const struct call *c)
{
	const char *top = call_arg(c, 0, "/");
	int64_t longer_ms = -1;
	int r = check_options(a, c, &longer_ms);
	if (r != OK)
		return r;
	if (call_has(c, OPT_SINCE))
		return contention_run(a, top, call_value(c, OPT_SINCE));
	/* An alert must not fire because the last lock has taken its directory with it. */
	struct search s = { .reads_all = call_has(c, 'a'),
		.may_miss = call_has(c, 'm') || longer_ms >= 0 };
	AUTO(path_list_done) struct path_list locks = { 0 };
	r = keyspaces_load(a, &a->main) ?: find_visible_locks(a, top, &s, &locks);
	struct row *rows = rt_calloc(locks.count + 1, sizeof *rows);
	size_t count = 0;
	r = r ?: read_rows(a, &locks, &s, rows, &count);
	if (!call_has(c, 'm'))
		r = list_rows(a, &s, rows, count, longer_ms, r);
	else if (r == OK)
		print_metrics(a, top, &s, rows, count);
	for (size_t i = 0; i < count; i++)
		rt_free(rows[i].lock.node);
	rt_free(rows);
	history_prefetch_done(a);
	return r ?: s.hidden;
}
