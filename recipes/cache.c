/* A part of the tree in memory.
 *
 * C1  what is read is asked for after the watch was set, and answers and events come in the
 *     server's order: so the last that is heard of a node is how it is
 * C2  only the client's thread changes the cache, under the mutex; others read under it, that
 *     thread without
 * C3  a new reading of everything (round) leaves what it did not meet to be removed at its end */
#include "recipes/cache_int.h"

#include <stdlib.h>
#include <string.h>

#define READS_MAX 512u /* on their way at a time */

/* A node that is to be read: with its children, or (after an event) alone. */
struct reading {
	struct pando_cache *cache;
	struct reading *next;
	bool deep; /* part of a round */
	char path[];
};

struct pando_cache {
	struct pando *client;
	char *path;
	pando_cache_fn *fn;
	void *arg;
	struct pando_watch *watch;
	struct rc_calls calls;
	struct reading *first, *last; /* that wait for room */
	size_t left;                  /* readings of this round that are not over */
	unsigned round;
	struct cached_set set;
	bool telling; /* inside fn */
	bool freed;

	pthread_mutex_t mutex;
	pthread_cond_t changed;
	bool settled; /* ready, or failed */
	int result;
};

static void cache_let(struct pando_cache *k)
{
	if (!k->freed || k->telling || k->calls.waiting > 0)
		return;
	cached_done(&k->set);
	pthread_cond_destroy(&k->changed);
	pthread_mutex_destroy(&k->mutex);
	free(k->path);
	pando_unref(k->client);
	free(k);
}

/* The user may free the cache in there: its memory stays until cache_let at the end of whatever
 * runs. */
static void tell(struct pando_cache *k, enum pando_cache_event_type type,
	const struct pando_cache_node *node, int result)
{
	if (k->fn == NULL || k->freed)
		return;
	const struct pando_cache_event event = { .type = type, .node = node, .result = result };
	k->fn(k, &event, k->arg);
}

static void settle(struct pando_cache *k, int result)
{
	pthread_mutex_lock(&k->mutex);
	bool news = !k->settled || result != PANDO_OK;
	k->settled = true;
	k->result = result;
	pthread_cond_broadcast(&k->changed);
	pthread_mutex_unlock(&k->mutex);
	if (news)
		tell(k, result == PANDO_OK ? PANDO_CACHE_READY : PANDO_CACHE_FAILED, NULL, result);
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

static void fail(struct pando_cache *k, int result)
{
	rc_forget(&k->calls);
	forget_readings(k);
	settle(k, result);
}

/* --- changes ---------------------------------------------------------------------------------- */

/* A node and all below it, the deepest first. */
static void take_out(struct pando_cache *k, struct cached *top)
{
	for (bool more = true; more && !k->freed;) {
		struct cached *n = top;
		while (n->children != NULL)
			n = n->children;
		more = n != top;
		pthread_mutex_lock(&k->mutex);
		cached_unlink(&k->set, n);
		pthread_mutex_unlock(&k->mutex);
		tell(k, PANDO_CACHE_REMOVED, &n->face, PANDO_OK);
		cached_free(n);
	}
}

static void remove_unmet(struct pando_cache *k)
{
	for (struct cached *n = cached_first(&k->set); n != NULL && !k->freed;) {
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
	pthread_mutex_lock(&k->mutex);
	if (is_new)
		n = cached_add(&k->set, path);
	bool good = n != NULL && cached_fill(n, reply);
	if (n != NULL)
		n->round = k->round;
	pthread_mutex_unlock(&k->mutex);
	if (!good)
		fail(k, PANDO_NO_MEMORY);
	else if (!same)
		tell(k, is_new ? PANDO_CACHE_ADDED : PANDO_CACHE_CHANGED, &n->face, PANDO_OK);
}

/* --- reading ---------------------------------------------------------------------------------- */

static void read_more(struct pando_cache *k);

/* One of the path, without a place in the list. NULL: no memory. */
static struct reading *reading_new(struct pando_cache *k, const char *path, bool deep)
{
	size_t size = strlen(path) + 1;
	struct reading *r = malloc(sizeof *r + size);
	if (r != NULL) {
		*r = (struct reading){ .cache = k, .deep = deep };
		memcpy(r->path, path, size);
	}
	return r;
}

static void want(struct pando_cache *k, const char *path, bool deep)
{
	struct reading *r = reading_new(k, path, deep);
	if (r == NULL) {
		fail(k, PANDO_NO_MEMORY);
		return;
	}
	k->left += deep;
	if (k->first == NULL)
		k->first = r;
	else
		k->last->next = r;
	k->last = r;
}

static void want_child(struct pando_cache *k, const char *dir, const char *name)
{
	char *path = rc_join(strcmp(dir, "/") == 0 ? "" : dir, name);
	if (path != NULL)
		want(k, path, true);
	else
		fail(k, PANDO_NO_MEMORY);
	free(path);
}

/* Whether to look at an answer; the end of the session and of the client are told by the watch, which is set. */
static bool answered(struct reading *r, const struct pando_reply *reply)
{
	struct pando_cache *k = r->cache;
	if (!rc_answered(&k->calls))
		return false;
	if (reply->result == PANDO_CONNECTION_LOST) {
		k->left -= r->deep; /* the new one counts in its place */
		want(k, r->path, r->deep);
	} else if (reply->result != PANDO_OK && reply->result != PANDO_NO_NODE &&
		   reply->result != PANDO_SESSION_EXPIRED && reply->result != PANDO_CLOSED)
		fail(k, reply->result);
	return reply->result == PANDO_OK || reply->result == PANDO_NO_NODE;
}

static void reading_over(struct reading *r, bool counts)
{
	struct pando_cache *k = r->cache;
	if (counts && r->deep && k->left > 0 && --k->left == 0) {
		remove_unmet(k); /* C3 */
		settle(k, PANDO_OK);
	}
	free(r);
	read_more(k);
	k->telling = false;
	cache_let(k);
}

static void names_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct reading *r = arg;
	r->cache->telling = true;
	bool good = answered(r, reply);
	for (size_t i = 0; good && i < reply->names_count; i++)
		want_child(r->cache, r->path, reply->names[i]);
	reading_over(r, good);
}

static void data_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct reading *r = arg;
	struct pando_cache *k = r->cache;
	k->telling = true;
	bool good = answered(r, reply);
	if (good && reply->result == PANDO_OK)
		put(k, r->path, reply);
	/* a node that is gone: its event has said so, or will */
	reading_over(r, good);
}

static bool sent(struct pando_cache *k, struct reading *r, int result)
{
	if (rc_asked(&k->calls, result) == PANDO_OK)
		return true;
	free(r);
	fail(k, result);
	return false;
}

static void read_more(struct pando_cache *k)
{
	while (k->first != NULL && k->calls.waiting < READS_MAX && !k->freed) {
		struct reading *r = k->first;
		k->first = r->next;
		struct reading *names = NULL;
		if (r->deep) {
			/* the second request has a reading of its own */
			names = reading_new(k, r->path, true);
			if (names == NULL) {
				free(r);
				fail(k, PANDO_NO_MEMORY);
				return;
			}
			k->left++;
		}
		if (!sent(k, r,
			    pando_get_async(
				    k->client, r->path, NULL, PANDO_FOREVER, data_seen, r))) {
			free(names);
			return;
		}
		if (names != NULL && !sent(k, names,
					     pando_children_async(k->client, names->path, NULL,
						     PANDO_FOREVER, names_seen, names)))
			return;
	}
}

static void read_all(struct pando_cache *k)
{
	rc_forget(&k->calls);
	forget_readings(k);
	k->round++;
	want(k, k->path, true);
	read_more(k);
}

/* --- the watch -------------------------------------------------------------------------------- */

static void watch_all(struct pando_cache *k);

static void watched(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct pando_cache *k = arg;
	k->telling = true;
	if (rc_answered(&k->calls)) {
		if (reply->result == PANDO_OK)
			read_all(k); /* C1 */
		else if (reply->result == PANDO_SESSION_EXPIRED ||
			 reply->result == PANDO_CONNECTION_LOST)
			watch_all(k); /* refused when there will be no other session */
		else
			fail(k, reply->result);
	}
	k->telling = false;
	cache_let(k);
}

static void watch_all(struct pando_cache *k)
{
	rc_forget(&k->calls);
	int rc = pando_watch_add_async(k->watch, k->path, true, PANDO_FOREVER, watched, k);
	if (rc_asked(&k->calls, rc) != PANDO_OK)
		fail(k, rc);
}

static void cache_event(struct pando *c, const struct pando_event *event, void *arg)
{
	(void)c;
	struct pando_cache *k = arg;
	struct cached *n;
	k->telling = true;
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
	case PANDO_EVENT_ENDED: /* of the session: a new one watches anew; or of the client, which this finds out */
		watch_all(k);
		break;
	}
	k->telling = false;
	cache_let(k);
}

/* --- outside ---------------------------------------------------------------------------------- */

static void free_at_home(void *arg)
{
	struct pando_cache *k = arg;
	pando_watch_free(k->watch);
	rc_forget(&k->calls);
	forget_readings(k);
	k->freed = true;
	cache_let(k);
}

void pando_cache_free(struct pando_cache *k)
{
	if (k != NULL)
		pando_run(k->client, free_at_home, k);
}

static void watch_at_home(void *arg)
{
	struct pando_cache *k = arg;
	k->telling = true;
	watch_all(k);
	k->telling = false;
}

struct pando_cache *pando_cache_new(
	struct pando *c, const char *path, pando_cache_fn *fn, void *arg)
{
	bool whole_tree = c != NULL && path != NULL && strcmp(path, "/") == 0;
	if (!whole_tree && !rc_new_arguments_ok(c, path))
		return NULL;
	struct pando_cache *k = calloc(1, sizeof *k);
	if (k == NULL)
		return rc_new_failed(c);
	k->client = pando_ref(c);
	k->fn = fn;
	k->arg = arg;
	k->path = strdup(path);
	k->watch = pando_watch_new(c, cache_event, k);
	pthread_mutex_init(&k->mutex, NULL);
	rc_cond_init(&k->changed);
	bool good = k->path != NULL && k->watch != NULL && cached_init(&k->set);
	if (good && pando_run(c, watch_at_home, k) == PANDO_OK)
		return k;
	pando_cache_free(k);
	return rc_new_failed(c);
}

int pando_cache_wait(struct pando_cache *k, int timeout_ms)
{
	int rc = pando_may_wait(k->client);
	if (rc != PANDO_OK)
		return rc;
	if (!rc_wait_until(&k->mutex, &k->changed, &k->settled, timeout_ms))
		return PANDO_TIMED_OUT;
	pthread_mutex_lock(&k->mutex);
	rc = k->result;
	pthread_mutex_unlock(&k->mutex);
	return rc;
}

size_t pando_cache_get(struct pando_cache *k, const char *path, pando_cache_node_fn *fn, void *arg)
{
	pthread_mutex_lock(&k->mutex);
	struct cached *n = cached_find(&k->set, path);
	if (n != NULL && fn != NULL)
		fn(&n->face, arg);
	pthread_mutex_unlock(&k->mutex);
	return n != NULL;
}

/* Those of top's children, or of all nodes, in order of their paths. */
static size_t visit(struct pando_cache *k, const char *parent, pando_cache_node_fn *fn, void *arg)
{
	pthread_mutex_lock(&k->mutex);
	size_t count = 0;
	struct cached **nodes = cached_sorted(&k->set, parent, &count);
	for (size_t i = 0; i < count && fn != NULL; i++)
		fn(&nodes[i]->face, arg);
	free(nodes);
	pthread_mutex_unlock(&k->mutex);
	return count;
}

size_t pando_cache_children(
	struct pando_cache *k, const char *path, pando_cache_node_fn *fn, void *arg)
{
	return visit(k, path, fn, arg);
}

size_t pando_cache_each(struct pando_cache *k, pando_cache_node_fn *fn, void *arg)
{
	return visit(k, NULL, fn, arg);
}
