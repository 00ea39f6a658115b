/* A part of the tree in memory.
 *
 * C1  what is read is asked for after the watch was set, and answers and events come in the
 *     server's order: so the last that is heard of a node is how it is
 * C2  only the client's thread changes the cache, under the mutex; others read under it, that
 *     thread without
 * C3  a new reading of everything (round) leaves what it did not meet to be removed at its end
 * C4  a node that cannot be read is kept as a placeholder, with nothing below it. No watch reports a new ACL, so
 *     placeholders are read again with a backoff
 * C5  data is asked for when its size is known, or when nothing else is on its way. So the replies ahead of a ping are
 *     bounded in bytes, and loading cannot cost the session. The queue keeps parents ahead of their children */
#include "recipes/cache_int.h"

#include <stdlib.h>
#include <string.h>

#define READS_MAX 512u /* on their way at a time */
#define RECHECK_MAX_MS 60000 /* C4: many nodes may be closed for good */
/* C5: for each millisecond of the lease. At 8 Mbit/s, so much data takes a sixteenth of it. */
#define BYTES_PER_LEASE_MS 64u

/* A node that is to be read: with its children, or (after an event) alone. */
struct reading {
	struct pando_cache *cache;
	struct reading *next;
	bool deep; /* part of a round */
	bool is_sized;
	size_t bytes; /* of its data, if is_sized */
	char path[];
};

struct pando_cache {
	struct rc_object object;
	pando_cache_fn *fn;
	void *arg;
	struct pando_watch *watch;
	struct reading *first, *last; /* that wait for room */
	size_t left;                  /* readings of this round that are not over */
	size_t bytes;                 /* of the readings on their way */
	unsigned round;
	struct cached_set set;
	size_t placeholders; /* C4 */
	struct rc_backoff recheck;
};

static void tell(struct pando_cache *k, enum pando_cache_event_type type,
	const struct pando_cache_node *node, int result)
{
	if (k->fn == NULL || (!k->object.running && type != PANDO_CACHE_FAILED))
		return;
	const struct pando_cache_event event = { .type = type, .node = node, .result = result };
	RC_CALLBACK(k->object.client, k->fn(k, &event, k->arg));
}

static void forget_readings(struct pando_cache *k)
{
	while (k->first != NULL) {
		struct reading *r = k->first;
		k->first = r->next;
		free(r);
	}
	k->left = 0;
}

/* --- changes ---------------------------------------------------------------------------------- */

/* A node and all below it, the deepest first. */
static void take_out(struct pando_cache *k, struct cached *top)
{
	for (bool more = true; more && k->object.running;) {
		struct cached *n = top;
		while (n->children != NULL)
			n = n->children;
		more = n != top;
		pando_guard_lock_mutex(k->object.client, &k->object.mutex);
		cached_unlink(&k->set, n);
		pthread_mutex_unlock(&k->object.mutex);
		k->placeholders -= n->refusal != PANDO_OK;
		if (n->refusal == PANDO_OK)
			tell(k, PANDO_CACHE_REMOVED, &n->face, PANDO_OK);
		else
			rc_object_report(&k->object, PANDO_OK, n->face.path);
		cached_free(n);
	}
}

static void remove_unmet(struct pando_cache *k)
{
	for (struct cached *n = cached_first(&k->set); n != NULL && k->object.running;) {
		struct cached *next = cached_next(n, n->round == k->round);
		if (n->round != k->round)
			take_out(k, n);
		n = next;
	}
}

/* The node as the server has it now. */
static void put(struct pando_cache *k, const char *path, const struct pando_reply *reply)
{
	struct cached *n = cached_find(&k->set, path);
	bool is_new = n == NULL;
	bool same = n != NULL && n->stat.mzxid == reply->stat->mzxid &&
		    n->stat.czxid == reply->stat->czxid;
	pando_guard_lock_mutex(k->object.client, &k->object.mutex);
	if (is_new)
		n = cached_add(&k->set, path);
	bool good = n != NULL && cached_fill(n, reply);
	if (n != NULL)
		n->round = k->round;
	pthread_mutex_unlock(&k->object.mutex);
	if (!good)
		rc_object_fail(&k->object, PANDO_NO_MEMORY);
	else if (!same)
		tell(k, is_new ? PANDO_CACHE_ADDED : PANDO_CACHE_CHANGED, &n->face, PANDO_OK);
}

/* C4 */
static void put_placeholder(struct pando_cache *k, const char *path, int refusal)
{
	struct cached *n = cached_find(&k->set, path);
	if (n != NULL && n->refusal != PANDO_OK) {
		n->round = k->round;
		return;
	}
	if (n != NULL)
		take_out(k, n);
	if (!k->object.running)
		return;
	pando_guard_lock_mutex(k->object.client, &k->object.mutex);
	n = cached_add(&k->set, path);
	if (n != NULL) {
		n->refusal = refusal;
		n->round = k->round;
	}
	pthread_mutex_unlock(&k->object.mutex);
	if (n == NULL) {
		rc_object_fail(&k->object, PANDO_NO_MEMORY);
		return;
	}
	if (k->placeholders++ == 0) {
		rc_backoff_reset(&k->recheck);
		rc_backoff_start(&k->recheck, RECHECK_MAX_MS);
	}
	rc_object_report(&k->object, refusal, path);
}

/* --- reading ---------------------------------------------------------------------------------- */

static void read_more(struct pando_cache *k);

/* NULL without memory, and then the cache has failed. */
static struct reading *want(struct pando_cache *k, const char *path, bool deep)
{
	size_t size = strlen(path) + 1;
	struct reading *r = malloc(sizeof *r + size);
	if (r == NULL) {
		rc_object_fail(&k->object, PANDO_NO_MEMORY);
		return NULL;
	}
	*r = (struct reading){ .cache = k, .deep = deep };
	memcpy(r->path, path, size);
	k->left += deep;
	if (k->first == NULL)
		k->first = r;
	else
		k->last->next = r;
	k->last = r;
	return r;
}

static void want_child(struct pando_cache *k, const char *dir, const char *name)
{
	char *path = rc_join(strcmp(dir, "/") == 0 ? "" : dir, name);
	if (path != NULL)
		want(k, path, true);
	else
		rc_object_fail(&k->object, PANDO_NO_MEMORY);
	free(path);
}

/* Deals with whatever keeps a node from being read. True: it has been read. */
static bool was_read(struct reading *r, const struct pando_reply *reply)
{
	struct pando_cache *k = r->cache;
	const struct cached *above = k->placeholders > 0 ? cached_above(&k->set, r->path) : NULL;
	if (above != NULL && above->refusal != PANDO_OK)
		return false; /* C4 */
	if (reply->result == PANDO_NO_AUTH && strcmp(r->path, k->object.path) != 0)
		put_placeholder(k, r->path, reply->result);
	else if (reply->result != PANDO_OK && reply->result != PANDO_NO_NODE)
		rc_object_fail(&k->object, reply->result);
	return reply->result == PANDO_OK;
}

static void take_data(struct reading *r, const struct pando_reply *reply)
{
	struct pando_cache *k = r->cache;
	bool read = was_read(r, reply);
	struct cached *n = cached_find(&k->set, r->path);
	bool reopened = read && n != NULL && n->refusal != PANDO_OK;
	/* A server may withhold the events of a node that we cannot read. */
	if (reopened || (n != NULL && reply->result == PANDO_NO_NODE))
		take_out(k, n);
	if (reopened && !r->deep && k->object.running)
		want(k, r->path, true);
	if (read && k->object.running)
		put(k, r->path, reply);
}

/* The node's Stat, and in a round its children. */
static void take_names(struct reading *r, const struct pando_reply *reply)
{
	if (reply->result != PANDO_OK) {
		take_data(r, reply);
		return;
	}
	struct reading *data = want(r->cache, r->path, r->deep);
	if (data == NULL)
		return;
	data->is_sized = true;
	data->bytes = (size_t)reply->stat->data_length;
	for (size_t i = 0; i < reply->names_count && r->cache->object.running; i++)
		want_child(r->cache, r->path, reply->names[i]);
}

static void answered(struct reading *r, const struct pando_reply *reply,
	void (*take)(struct reading *r, const struct pando_reply *reply))
{
	struct pando_cache *k = r->cache;
	RC_HOLD(&k->object.refs);
	k->bytes -= r->bytes;
	if (rc_object_answered(&k->object, reply)) {
		take(r, reply);
		if (k->object.running && r->deep && --k->left == 0) {
			remove_unmet(k); /* C3 */
			if (k->object.running && rc_object_succeed(&k->object))
				tell(k, PANDO_CACHE_READY, NULL, PANDO_OK);
		}
	}
	free(r);
	read_more(k);
}

static void names_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	answered(arg, reply, take_names);
}

static void data_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	answered(arg, reply, take_data);
}

static int send_reading(struct pando_cache *k, struct reading *r)
{
	struct pando *c = k->object.client;
	bool is_alone = !r->deep && k->object.calls.waiting == 0 && k->first == NULL;
	if (r->is_sized || is_alone) /* C5 */
		return pando_get_async(c, r->path, NULL, PANDO_FOREVER, data_seen, r);
	if (r->deep)
		return pando_children_async(c, r->path, NULL, PANDO_FOREVER, names_seen, r);
	return pando_exists_async(c, r->path, NULL, PANDO_FOREVER, names_seen, r);
}

/* C5 */
static bool has_room(const struct pando_cache *k)
{
	int grace_ms = pando_session_grace(k->object.client);
	size_t lease_ms = (size_t)(grace_ms > 0 ? grace_ms : pando_session_timeout(k->object.client));
	return k->object.calls.waiting < READS_MAX && k->bytes <= lease_ms * BYTES_PER_LEASE_MS;
}

static void read_more(struct pando_cache *k)
{
	while (k->first != NULL && k->object.running && has_room(k)) {
		struct reading *r = k->first;
		k->first = r->next;
		if (!rc_object_sent(&k->object, send_reading(k, r))) {
			free(r);
			return;
		}
		k->bytes += r->bytes;
	}
}

static void read_all(struct pando_cache *k)
{
	rc_forget(&k->object.calls);
	forget_readings(k);
	k->round++;
	want(k, k->object.path, true);
	read_more(k);
}

/* C4 */
static void recheck(struct pando *c, void *arg)
{
	struct pando_cache *k = arg;
	RC_HOLD(&k->object.refs);
	if (k->placeholders == 0)
		return;
	rc_backoff_start(&k->recheck, RECHECK_MAX_MS);
	if (k->left > 0)
		return; /* or an outage would pile up readings */
	for (struct cached *n = cached_first(&k->set); n != NULL && k->object.running;
		n = cached_next(n, true))
		if (n->refusal != PANDO_OK)
			want(k, n->face.path, true);
	read_more(k);
}

/* --- the watch -------------------------------------------------------------------------------- */

static void watched(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_cache *k = arg;
	RC_HOLD(&k->object.refs);
	if (!rc_object_answered(&k->object, reply))
		return;
	if (reply->result == PANDO_OK)
		read_all(k); /* C1 */
	else
		rc_object_fail(&k->object, reply->result);
}

static void cache_event(struct pando *c, const struct pando_event *event, void *arg)
{
	struct pando_cache *k = arg;
	struct cached *n;
	RC_HOLD(&k->object.refs);
	if (!k->object.running)
		return; /* the next attempt reads everything */
	switch (event->type) {
	case PANDO_EVENT_CREATED:
	case PANDO_EVENT_CHANGED:
		want(k, event->path, false);
		read_more(k);
		break;
	case PANDO_EVENT_DELETED:
		n = cached_find(&k->set, event->path);
		if (n != NULL)
			take_out(k, n);
		break;
	case PANDO_EVENT_CHILDREN:
		break;
	case PANDO_EVENT_MISSED:
		read_all(k);
		break;
	case PANDO_EVENT_ENDED:
		rc_object_on_event(c, event, k);
		break;
	}
}

/* --- outside ---------------------------------------------------------------------------------- */

static void cache_start(struct rc_object *o)
{
	struct pando_cache *k = (struct pando_cache *)o;
	forget_readings(k);
	k->left = 1; /* no round ends before read_all has begun the next */
	rc_object_sent(
		o, pando_watch_add_async(k->watch, o->path, true, PANDO_FOREVER, watched, k));
}

static void cache_failed(struct rc_object *o, int result)
{
	tell((struct pando_cache *)o, PANDO_CACHE_FAILED, NULL, result);
}

static void cache_report_all(struct rc_object *o)
{
	struct pando_cache *k = (struct pando_cache *)o;
	for (struct cached *n = cached_first(&k->set); n != NULL; n = cached_next(n, true))
		if (n->refusal != PANDO_OK)
			rc_object_report(o, n->refusal, n->face.path);
}

static void cache_stop(struct rc_object *o)
{
	struct pando_cache *k = (struct pando_cache *)o;
	pando_watch_free(k->watch);
	pando_timer_free(k->recheck.timer);
}

static void cache_destroy(struct rc_object *o)
{
	struct pando_cache *k = (struct pando_cache *)o;
	forget_readings(k);
	cached_done(&k->set);
}

static const struct rc_class cache_class = {
	.start = cache_start,
	.failed = cache_failed,
	.report_all = cache_report_all,
	.stop = cache_stop,
	.destroy = cache_destroy,
};

void pando_cache_free(struct pando_cache *k) { rc_object_free((struct rc_object *)k); }

struct pando_cache *pando_cache_new(
	struct pando *c, const char *path, pando_cache_fn *fn, void *arg)
{
	bool whole_tree = c != NULL && path != NULL && strcmp(path, "/") == 0;
	if (!whole_tree && !rc_new_arguments_ok(c, path))
		return NULL;
	struct pando_cache *k = rc_object_new(&cache_class, sizeof *k, c, path);
	if (k == NULL)
		return NULL;
	PANDO_GUARD(c);
	k->fn = fn;
	k->arg = arg;
	k->watch = pando_watch_new(c, cache_event, k);
	k->recheck.timer = pando_timer_new(c, recheck, k);
	return rc_object_start(
		&k->object, k->watch != NULL && k->recheck.timer != NULL && cached_init(&k->set));
}

int pando_cache_wait(struct pando_cache *k, int timeout_ms)
{
	if (k == NULL)
		return PANDO_INVALID;
	return rc_object_wait(&k->object, timeout_ms);
}

int pando_cache_on_failure(struct pando_cache *k, pando_failure_fn *fn, void *arg)
{
	if (k == NULL)
		return PANDO_INVALID;
	return rc_object_on_failure(&k->object, fn, arg);
}

size_t pando_cache_get(struct pando_cache *k, const char *path, pando_cache_node_fn *fn, void *arg)
{
	if (k == NULL || path == NULL)
		return 0;
	if (!rc_lock(k->object.client, &k->object.mutex))
		return 0;
	struct cached *n = cached_find(&k->set, path);
	if (n != NULL && n->refusal != PANDO_OK)
		n = NULL;
	if (n != NULL && fn != NULL)
		RC_VISIT(fn(&n->face, arg));
	pthread_mutex_unlock(&k->object.mutex);
	return n != NULL;
}

/* Those of top's children, or of all nodes, in order of their paths. */
static size_t visit(struct pando_cache *k, const char *parent, pando_cache_node_fn *fn, void *arg)
{
	if (!rc_lock(k->object.client, &k->object.mutex))
		return 0;
	size_t count = 0;
	struct cached **nodes = cached_sorted(&k->set, parent, &count);
	for (size_t i = 0; i < count && fn != NULL; i++)
		RC_VISIT(fn(&nodes[i]->face, arg));
	free(nodes);
	pthread_mutex_unlock(&k->object.mutex);
	return count;
}

size_t pando_cache_children(
	struct pando_cache *k, const char *path, pando_cache_node_fn *fn, void *arg)
{
	if (k == NULL || path == NULL)
		return 0;
	return visit(k, path, fn, arg);
}

size_t pando_cache_each(struct pando_cache *k, pando_cache_node_fn *fn, void *arg)
{
	if (k == NULL)
		return 0;
	return visit(k, NULL, fn, arg);
}
