/* holders, in a keyspace. etcd's locks and elections are a directory of leased keys, of which the oldest holds. A lock
 * of Consul's is one key, which its lease holds; `consul lock` calls that .lock, and for a semaphore lists the holders
 * in it. */
#include <stdlib.h>

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/history/tenure.h"
#include "tools/pando/lib/keyspace/leases.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/tree/tree.h"

enum { VALUE_SHOWN = 80 };

struct contender {
	char *path;
	char value[VALUE_SHOWN + 1]; /* if it is short text */
	struct pando_stat stat;
};

struct key_lock {
	const struct keyspace *keyspace;
	struct contender *all;
	size_t count;
	bool exists, is_queue;
	int64_t pzxid;
	char *semaphore; /* the data of Consul's .lock, unless a session holds that; or NULL */
};

static void add(struct key_lock *lock, const struct walk_node *n)
{
	lock->all = rt_array_grow(lock->all, lock->count, sizeof *lock->all);
	struct contender *c = &lock->all[lock->count++];
	*c = (struct contender){ .path = rt_strdup(n->path), .stat = *n->stat };
	if (n->data_len > 0 && n->data_len <= VALUE_SHOWN && text_printable(n->data, n->data_len))
		memcpy(c->value, n->data, n->data_len);
}

static int by_czxid(const void *a, const void *b)
{
	const struct contender *x = a, *y = b;
	return (x->stat.czxid > y->stat.czxid) - (x->stat.czxid < y->stat.czxid);
}

static void key_lock_done(struct key_lock *lock)
{
	for (size_t i = 0; i < lock->count; i++)
		rt_free(lock->all[i].path);
	rt_free(lock->all);
	rt_free(lock->semaphore);
}

struct walk *key_lock_begin(struct app *a, const char *path)
{
	return walk_new(a, &a->main, path, WALK_DATA, 1);
}

/* Frees the walk. */
static int read_contenders(struct app *a, const char *path, struct walk *w, struct key_lock *lock)
{
	const struct walk_node *n;
	int r;
	walk_may_miss(w);
	lock->is_queue = lock->keyspace->dialect == PANDO_DIALECT_ETCD && !names_a_key(path);
	while ((r = walk_next(w, &n)) == OK && n != NULL) {
		lock->exists = true;
		lock->pzxid = n->depth == 0 ? n->stat->pzxid : lock->pzxid;
		if (n->result != PANDO_OK) { /* it could be the holder */
			r = app_refused(a, n->result, n->path);
			break;
		}
		if (node_is_of_lock(n->class) ||
			(n->class == NODE_LEASED &&
				(n->depth == 0 || past_is_key_contender(n->path, n->stat))))
			add(lock, n);
		else if (!lock->is_queue && strcmp(n->name, SEMAPHORE_KEY_NAME) == 0 &&
			 n->data_len > 0)
			lock->semaphore = rt_strdup(n->data);
	}
	walk_free(w);
	if (lock->count > 1)
		qsort(lock->all, lock->count, sizeof *lock->all, by_czxid);
	return r;
}

struct moment {
	int64_t zxid, time_ms;
};

static struct pando_history_query changes_of(const char *path, const struct pando_stat *stat)
{
	return (struct pando_history_query){
		.path = path, .flags = PANDO_NEWEST_FIRST, .to = position_after(stat->mzxid)
	};
}

void key_lock_prefetch(struct app *a, const char *path, const struct pando_stat *stat)
{
	struct pando_history_query query = changes_of(path, stat);
	query.limit = 8; /* a holder seldom writes its key again */
	if (stat->mzxid != stat->czxid)
		history_prefetch(a, query, false);
}

/* When the key got its lease. Where the history does not say, its last write has to do. */
static struct moment attached_at(struct app *a, const struct contender *c)
{
	enum { CHANGES_MAX = 10000 };
	struct moment found = { c->stat.mzxid, c->stat.mtime };
	struct history_scan scan = { changes_of(c->path, &c->stat), .optional = true };
	const struct pando_change *change;
	for (int i = 0; i < CHANGES_MAX && found.zxid != c->stat.czxid &&
			history_next(a, &scan, &change) == OK && change != NULL;
		i++) {
		found = (struct moment){ change->zxid, change->time_ms };
		if (change->before == NULL ||
			change->before->stat->ephemeral_owner != c->stat.ephemeral_owner)
			break;
	}
	app_forget(a);
	history_scan_done(&scan);
	return found;
}

static struct moment joined_at(
	struct app *a, const struct key_lock *lock, const struct contender *c)
{
	return lock->is_queue ? (struct moment){ c->stat.czxid, c->stat.ctime } : attached_at(a, c);
}

static bool holds(const struct key_lock *lock, size_t i, const struct lease_name *lease)
{
	return key_contender_holds(keyspace_key_root(lock->keyspace), i, rt_slice_str(lease->id),
		rt_slice_str(lock->semaphore ?: ""));
}

int key_lock_summary(struct app *a, const char *path, struct walk *w, struct leases *leases,
	struct lock_summary *ret)
{
	struct key_lock lock = { .keyspace = keyspace_of(&a->main, path) };
	int r = read_contenders(a, path, w, &lock);
	*ret = (struct lock_summary){ .pzxid = lock.pzxid, .is_timed = true };
	for (size_t i = 0; r == OK && i < lock.count; i++) {
		const struct contender *c = &lock.all[i];
		struct lease_name lease =
			lease_name_of(a, leases, c->path, c->stat.ephemeral_owner, 0);
		if (!holds(&lock, i, &lease)) {
			if (ret->waiters++ == 0)
				ret->waiting_since_ms = c->stat.ctime;
		} else if (ret->holders++ == 0) {
			struct moment since = joined_at(a, &lock, c);
			ret->fence = since.zxid + lock.keyspace->offset;
			ret->since_ms = since.time_ms;
			ret->node = lock.is_queue ? rt_strdup(c->path) : NULL;
			ret->czxid = c->stat.czxid;
			ret->owner = c->stat.ephemeral_owner;
			(void)snprintf(ret->id, sizeof ret->id, "%s",
				c->value[0] != 0     ? c->value
				: lease.name[0] != 0 ? lease.name
						     : lease.id);
		}
	}
	key_lock_done(&lock);
	return r;
}

static void show(struct app *a, const struct key_lock *lock, size_t i, struct leases *leases)
{
	const struct contender *c = &lock->all[i];
	struct lease_name lease = lease_name_of(a, leases, c->path, c->stat.ephemeral_owner, 0);
	struct moment since = joined_at(a, lock, c);
	bool held = holds(lock, i, &lease);
	int64_t revision = since.zxid + lock->keyspace->offset;
	struct out *o = &a->out;
	char when[32];
	int64_t began_ms =
		!held ? 0
		: lock->is_queue
			? tenure_began_ms(a, (struct tenure){ c->path, c->stat.czxid, c->stat.ctime,
						     c->stat.ephemeral_owner, lock->pzxid })
			: since.time_ms;
	text_time(when, began_ms != 0 && !o->json ? began_ms : since.time_ms, o->json);
	if (o->json) {
		js_open(o, '{');
		js_put_bool(o, "held", held);
		js_put_str(o, "id", c->value);
		js_put_i64(o, "fence", revision);
		js_put_str(o, "since", when);
		tenure_json(o, began_ms);
		js_put_str(o, "node", c->path);
		lease_json(o, &lease);
		js_close(o, '}');
		js_end(o);
		return;
	}
	out_in(o, held ? GREEN : DIM, held ? "holds  " : "waits  ");
	out_fmt(o, "%s  %lld  ", when, (long long)revision);
	out_name(o, c->value);
	out_str(o, c->value[0] != 0 ? ", " : "");
	lease_show(o, &lease);
	out_str(o, "  ");
	out_name(o, c->path);
	out_char(o, '\n');
	layout_wrap(o, 2);
}

/* Without this, a lock that refuses everybody would look free. */
static int warn_of_delay(
	struct app *a, const struct keyspace *ks, const char *path, const char *suffix)
{
	AUTO(rt_buf_done) struct rt_buf key = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf delay = { .max = SIZE_MAX };
	rt_buf_fmt(&key, "%s%s", path, suffix);
	key_delay_path(rt_slice_str(ks->root), rt_slice_of(key.p, key.len), &delay);
	struct pando_stat stat = { 0 };
	int result, r = tree_stat(a, &a->main, rt_buf_text(&delay), &result, &stat);
	if (r == OK && result == PANDO_OK) {
		char when[32];
		text_time(when, stat.ctime, false);
		app_warn(a,
			"%s%s: its session ended at %s; nobody can acquire it during the lock delay",
			path, suffix, when);
	}
	return r;
}

/* *ret is NULL outside a keyspace. */
static int find_keyspace(struct app *a, const char *path, const struct keyspace **ret)
{
	int r = app_open(a, &a->main, a->servers) ?: keyspaces_load(a, &a->main);
	*ret = r == OK ? keyspace_of(&a->main, path) : NULL;
	return r;
}

int key_warn_of_delay(struct app *a, const char *path)
{
	const struct keyspace *ks;
	int r = find_keyspace(a, path, &ks);
	if (ks == NULL || ks->dialect != PANDO_DIALECT_CONSUL)
		return r;
	if (names_a_key(path))
		return warn_of_delay(a, ks, path, "");
	return warn_of_delay(a, ks, path, "=") ?: warn_of_delay(a, ks, path, "/.lock=");
}

int key_revoke(struct app *a, const char *path)
{
	const struct keyspace *ks;
	int r = find_keyspace(a, path, &ks);
	if (ks == NULL)
		return r;
	return app_fail(a, USAGE, "%s: a lock in a keyspace cannot be revoked; %s", path,
		ks->dialect == PANDO_DIALECT_CONSUL
			? "end the session that `holders` shows with PUT /v1/session/destroy/ID"
			: "end the lease that `holders` shows with `etcdctl lease revoke ID`");
}

int key_holders(struct app *a, const char *path)
{
	const struct keyspace *ks;
	int r = find_keyspace(a, path, &ks);
	if (ks == NULL)
		return r;
	AUTO(spellings_done) struct spellings s = spellings_of(&a->main, path);
	struct leases leases = { 0 };
	size_t count = 0;
	bool exists = false;
	for (size_t k = 0; r == OK && count == 0 && k < s.count; k++) {
		struct key_lock lock = { .keyspace = ks };
		if (spelling_is_valid(&a->main, s.path[k]))
			r = read_contenders(a, s.path[k], key_lock_begin(a, s.path[k]), &lock);
		for (; r == OK && count < lock.count; count++)
			show(a, &lock, count, &leases);
		exists |= lock.exists;
		key_lock_done(&lock);
	}
	leases_done(&leases);
	if (r == OK && !exists && !a->out.json)
		app_warn(a, "%s matches no key, so nobody holds it; `locks` lists all locks", path);
	return r == OK && count == 0 ? key_warn_of_delay(a, path) : r;
}
