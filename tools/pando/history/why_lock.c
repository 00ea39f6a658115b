/* why, for a lock or an election: who held it when, and how each tenure ended. */
#include "common/locks/rc_places.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/history/cmd_history.h"
#include "tools/pando/lib/history/change.h"
#include "tools/pando/lib/keyspace/leases.h"

enum { PROBE_CHANGES = 100, PROBE_CHILDREN = 1000, NAME_SHOWN = 80, CHANGES_READ_MAX = 200000 };

/* ---- Loading ---- */

static bool has_given_up(const struct past_tenure *t) { return !t->held && t->ended != NULL; }

static void keep_those_who_gave_up(struct lock_history *lock)
{
	lock->gave_up = rt_calloc(lock->count + 1, sizeof *lock->gave_up);
	for (size_t i = 0; i < lock->count; i++)
		if (has_given_up(&lock->tenures[i]))
			lock->gave_up[lock->gave_up_count++] = lock->tenures[i];
}

/* Replays the newest changes of the children, with no zxid cut in two. A standby that keeps giving up would fill that
 * window, so its changes make space for older ones. */
static int load_tenures(
	struct app *a, const char *path, struct lock_history *lock, bool *ret_has_semaphore)
{
	const size_t size = sizeof(const struct pando_change *);
	const struct pando_change *change, **newest = rt_calloc(PAST_TENURE_CHANGES_MAX, size);
	const struct past_state *now = &lock->children.state;
	size_t count = 0, read = 0;
	int r = history_next(a, &lock->scan, &change);
	do {
		for (; r == OK && change != NULL && count < PAST_TENURE_CHANGES_MAX; read++) {
			newest[count++] = change;
			r = history_next(a, &lock->scan, &change);
		}
		memcpy(lock->changes, newest, count * size);
		size_t whole =
			past_oldest_first(lock->changes, count, change != NULL ? change->zxid : 0);
		rt_free(lock->tenures);
		lock->tenures = past_tenures(
			path, lock->changes, whole, now->nodes, now->count, &lock->count);
		if (lock->gave_up == NULL)
			keep_those_who_gave_up(lock);
		count = past_drop_requeues(newest, count, lock->tenures, lock->count);
	} while (change != NULL && count < PAST_TENURE_CHANGES_MAX / 2 && read < CHANGES_READ_MAX);
	*ret_has_semaphore = past_shows_semaphore(path, newest, count, now->nodes, now->count);
	rt_free(newest);
	return r;
}

/* Whether the node, which is `path` or a child of it, shows that to be a lock: as a contender, or as a leased key. */
static bool shows_lock(const char *path, const struct pando_past_node *node)
{
	if (node == NULL)
		return false;
	bool is_key_contender = past_is_key_contender(node->path, node->stat);
	if (path_is_below(node->path, path))
		return past_is_contender(node->path) || past_is_foreign_contender(node) ||
		       is_key_contender;
	return !is_key_contender && past_looks_leased(path, node->stat->ephemeral_owner);
}

/* Looks at a few changes, so that an ordinary parent's children are not all read with their data. */
static int probe(struct app *a, struct pando_history_query query, bool *ret_is_lock)
{
	struct history_scan scan = { .query = query };
	const struct pando_change *change;
	int r = OK;
	scan.query.limit = PROBE_CHANGES;
	*ret_is_lock = false;
	for (int i = 0; i < PROBE_CHANGES && !*ret_is_lock; i++) {
		r = history_next(a, &scan, &change);
		if (change == NULL)
			break;
		*ret_is_lock = shows_lock(query.path, change->before) ||
			       shows_lock(query.path, change->after);
	}
	history_scan_done(&scan);
	return r;
}

/* A leader may have been elected before the history begins. */
static int probe_children(struct app *a, const char *path, int64_t zxid, bool *ret_is_lock)
{
	struct pando_history_query query = {
		.path = path, .scope = PANDO_SCOPE_CHILDREN, .zxid = zxid
	};
	struct history_state now;
	int r = history_state(a, query, &now);
	for (size_t i = 0; i < now.state.count; i++)
		*ret_is_lock |= shows_lock(path, now.state.nodes[i]);
	history_state_done(&now);
	return r;
}

static int load_scope(struct app *a, struct pando_history_query query, int64_t zxid,
	struct lock_history *ret, bool *ret_has_semaphore)
{
	query.flags |= PANDO_WITH_DATA;
	ret->scan = (struct history_scan){ .query = query, .keep = &ret->pages };
	ret->changes = rt_calloc(PAST_TENURE_CHANGES_MAX, sizeof(const struct pando_change *));
	query.flags = PANDO_WITH_DATA;
	query.zxid = zxid;
	int r = history_state(a, query, &ret->children)
			?: load_tenures(a, query.path, ret, ret_has_semaphore);
	if (r != OK)
		return r;
	const struct past_state *now = &ret->children.state;
	ret->incomplete = ret->scan.hidden + past_hidden_contenders(now->nodes, now->count) > 0;
	return OK;
}

int lock_history_load(
	struct app *a, const char *path, int64_t zxid, int child_count, struct lock_history *ret)
{
	struct pando_history_query query = { .path = path,
		.scope = PANDO_SCOPE_CHILDREN,
		.flags = PANDO_NEWEST_FIRST,
		.to = position_after(zxid) };
	bool is_lock;
	*ret = (struct lock_history){ 0 };
	int r = probe(a, query, &is_lock);
	if (r == OK && !is_lock && (child_count > 0 || names_a_key(path)) &&
		child_count <= PROBE_CHILDREN)
		r = probe_children(a, path, zxid, &is_lock);
	if (r != OK || !is_lock)
		return r;
	bool has_semaphore = false;
	r = load_scope(a, query, zxid, ret, &has_semaphore);
	if (r != OK || !has_semaphore)
		return r;
	lock_history_done(ret);
	*ret = (struct lock_history){ 0 };
	query.scope = PANDO_SCOPE_SUBTREE;
	return load_scope(a, query, zxid, ret, &has_semaphore);
}

void lock_history_done(struct lock_history *lock)
{
	rt_free(lock->tenures);
	rt_free(lock->gave_up);
	rt_free(lock->changes);
	history_state_done(&lock->children);
	history_pages_done(&lock->pages);
}

/* ---- Showing ---- */

/* lease: NULL unless the contender is a key. */
static void contender_json(
	struct out *o, const struct past_tenure *t, const struct lease_name *lease)
{
	js_open(o, '{');
	js_key(o, "id");
	js_text(o, t->data != NULL ? t->data : "", t->data_len);
	js_put_str(o, "node", t->path);
	js_put_str(o, "state", past_tenure_state(t));
	js_put_bool(o, "shared", t->shared);
	if (rc_place_of(t->path).mark == RC_SHARD)
		js_put_i64(o, "shard", rc_place_of(t->path).shard);
	if (t->guess != NULL)
		js_put_str(o, "guess", t->guess);
	session_json(o, "session", lease == NULL ? t->session_id : 0);
	if (lease != NULL)
		lease_json(o, lease);
	js_key(o, "joined");
	change_json(o, t->joined, 0);
	js_key(o, "acquired");
	change_json(o, t->acquired, 0);
	js_key(o, "revoked");
	change_json(o, t->revoked, 0);
	js_key(o, "ended");
	change_json(o, t->ended, 0);
	js_close(o, '}');
}

static void show_event(struct out *o, const struct pando_change *change)
{
	char when[MOMENT_SIZE];
	moment_text(when, change->time_ms);
	out_colour(o, DIM);
	out_fmt(o, "  %s  zxid 0x%llx  ", when, (unsigned long long)change->zxid);
	out_colour(o, PLAIN);
}

static void show_change(struct out *o, const struct pando_change *change)
{
	if (change == NULL)
		return;
	show_event(o, change);
	change_describe(o, change);
	out_char(o, '\n');
	layout_wrap(o, LAYOUT_INDENT);
}

static void show_contender(
	struct out *o, const struct past_tenure *t, const struct lease_name *lease)
{
	out_colour(o, BOLD);
	if (t->data_len > 0) {
		out_char(o, '"');
		out_shown(o, t->data, t->data_len < NAME_SHOWN ? t->data_len : NAME_SHOWN);
		out_str(o, t->data_len > NAME_SHOWN ? "...\", " : "\", ");
	}
	if (lease != NULL)
		lease_show(o, lease);
	else if (t->session_id != 0)
		out_fmt(o, "session 0x%llx", (unsigned long long)t->session_id);
	else
		out_name(o, strrchr(t->path, '/') + 1);
	out_colour(o, PLAIN);
	if (t->joined != NULL)
		change_show_client(o, t->joined);
}

/* False if the tenure is not of a shard. */
static bool show_shard(struct out *o, const struct past_tenure *t)
{
	struct rc_place place = rc_place_of(t->path);
	if (place.mark == RC_SHARD)
		out_fmt(o, "%s shard %d", t->held ? "" : " for", place.shard);
	return place.mark == RC_SHARD;
}

static void show_tenure(struct out *o, const struct past_tenure *t, const struct lease_name *lease)
{
	show_contender(o, t, lease);
	out_str(o, !t->held ? " is waiting" : t->ended != NULL ? " held" : " holds");
	if (!show_shard(o, t) && t->held)
		out_str(o, " it");
	out_str(o, t->shared ? " as a reader" : "");
	if (t->acquired != NULL && t->ended != NULL) {
		out_str(o, " for ");
		past_put_duration(&o->buf, t->ended->time_ms - t->acquired->time_ms);
	}
	out_char(o, '\n');
	layout_wrap(o, LAYOUT_INDENT);
	if (t->guess != NULL)
		out_fmt(o, "  (%s)\n", t->guess);
	if (t->joined != NULL && t->joined != t->acquired) {
		show_event(o, t->joined);
		out_str(o, "began to wait\n");
	}
	if (t->acquired != NULL) {
		show_event(o, t->acquired);
		out_str(o, "acquired\n");
	} else if (t->held) {
		out_str(o, "  acquired before the changes shown\n");
	}
	show_change(o, t->revoked);
	show_change(o, t->ended);
}

static void show_giving_up(
	struct out *o, const struct past_tenure *t, const struct lease_name *lease)
{
	show_contender(o, t, lease);
	out_str(o, rc_place_of(t->path).mark == RC_SHARD ? " gave up waiting" : " gave up");
	(void)show_shard(o, t);
	if (t->joined != NULL) {
		out_str(o, " after ");
		past_put_duration(&o->buf, t->ended->time_ms - t->joined->time_ms);
	}
	out_char(o, '\n');
	layout_wrap(o, LAYOUT_INDENT);
	show_change(o, t->ended);
}

static void show_one(struct app *a, struct leases *leases, const struct past_tenure *t)
{
	struct lease_name lease = { 0 };
	bool is_key = past_looks_leased(t->path, t->session_id);
	if (is_key)
		lease = lease_name_of(
			a, leases, t->path, t->session_id, t->ended != NULL ? t->ended->zxid : 0);
	if (a->out.json)
		contender_json(&a->out, t, is_key ? &lease : NULL);
	else
		(has_given_up(t) ? show_giving_up : show_tenure)(
			&a->out, t, is_key ? &lease : NULL);
}

static void show_those_who_gave_up(
	struct app *a, struct leases *leases, const struct lock_history *lock, int64_t limit)
{
	struct out *o = &a->out;
	size_t count = lock->gave_up_count,
	       first = count > (size_t)limit ? count - (size_t)limit : 0;
	if (o->json) {
		js_key(o, "gaveUp");
		js_open(o, '[');
	} else if (first > 0) {
		out_fmt(o, "\nThe last %zu of %zu who gave up:\n", count - first, count);
	} else if (count > 0) {
		out_str(o, "\nThose who gave up:\n");
	}
	for (size_t i = first; i < count; i++)
		show_one(a, leases, &lock->gave_up[i]);
	if (o->json)
		js_close(o, ']');
}

void lock_history_show(struct app *a, const struct lock_history *lock, int64_t limit)
{
	struct out *o = &a->out;
	int64_t skip = -limit, waiting = 0;
	struct leases leases = { 0 };
	for (size_t i = 0; i < lock->count; i++)
		skip += lock->tenures[i].held && lock->tenures[i].ended != NULL;
	if (o->json) {
		js_key(o, "tenures");
		js_open(o, '[');
	} else {
		bool has_shards = lock->count > 0 &&
				  rc_place_of(lock->tenures[0].path).mark == RC_SHARD;
		out_str(o, has_shards ? "\nAs shards:\n" : "\nAs a lock or an election:\n");
		if (skip > 0)
			out_fmt(o, "(earlier tenures are left out; use -n to see more than %lld)\n",
				(long long)limit);
	}
	for (size_t i = 0; i < lock->count; i++) {
		const struct past_tenure *t = &lock->tenures[i];
		if (t->ended != NULL && (!t->held || skip-- > 0))
			continue;
		if (!o->json && !t->held && waiting++ >= limit)
			continue;
		show_one(a, &leases, t);
	}
	if (o->json)
		js_close(o, ']');
	else if (waiting > limit)
		out_fmt(o, "(%lld more are waiting)\n", (long long)(waiting - limit));
	show_those_who_gave_up(a, &leases, lock, limit);
	leases_done(&leases);
}
