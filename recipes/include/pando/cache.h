/* A subtree that is kept in memory and up to date. pando_cache(3) says what outages and ACLs do to it. */
#ifndef PANDO_CACHE_H
#define PANDO_CACHE_H

#include <pando/recipe.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

struct pando_cache;

/* What has happened. */
enum pando_cache_event_type {
	PANDO_CACHE_ADDED = 1,   /* a node was loaded or created */
	PANDO_CACHE_CHANGED = 2, /* its data was set */
	PANDO_CACHE_REMOVED = 3, /* it was deleted, or found to be unreadable */
	PANDO_CACHE_READY = 4,   /* the load is complete: the first, or one after a failure */
	/* The contents are out of date, and `result` says why. After a refusal the cache keeps trying. */
	PANDO_CACHE_FAILED = 5
};

/* A node in the cache. */
struct pando_cache_node {
	const char *path;
	const void *data; /* followed by a NUL byte; NULL for null data */
	size_t data_len;
	const struct pando_stat *stat;
};

/* An event is valid until the callback returns. */
struct pando_cache_event {
	enum pando_cache_event_type type;
	const struct pando_cache_node *node; /* its last known state; NULL with READY and FAILED */
	int result;
};
/* Called in the order of the changes. Rapid changes to one node may be coalesced, but the last one is never missed. */
typedef void pando_cache_fn(
	struct pando_cache *cache, const struct pando_cache_event *event, void *arg);

/* Loads `path` and its descendants, then follows every change. The node need not exist yet, and may be deleted and
 * created again. `fn` may be NULL. It returns NULL on failure. */
struct pando_cache *pando_cache_new(
	struct pando *c, const char *path, pando_cache_fn *fn, void *arg);
/* Frees the cache. NULL is fine. */
void pando_cache_free(struct pando_cache *cache);

/* Returns PANDO_OK when the initial load is complete, PANDO_TIMED_OUT, or the error that prevents the load. ZooKeeper
 * before 3.6 has no persistent watches, and the result is PANDO_UNIMPLEMENTED. */
int pando_cache_wait(struct pando_cache *cache, int timeout_ms);

/* Sets a callback that is told of each node that the client may not read, and of the cache's own path when the cache
 * fails; see "Errors" in libpando-recipes(3). */
int pando_cache_on_failure(struct pando_cache *cache, pando_failure_fn *fn, void *arg);

/* Call a function for one node, for its children, or for all nodes, in path order, and return the number of nodes. They
 * may be called from any thread. The cache is locked during the call, so the function must not block or use this
 * cache. It may use other caches, service lists and settings, if all threads nest them in the same order. */
typedef void pando_cache_node_fn(const struct pando_cache_node *node, void *arg);
size_t pando_cache_get(
	struct pando_cache *cache, const char *path, pando_cache_node_fn *fn, void *arg);
size_t pando_cache_children(
	struct pando_cache *cache, const char *path, pando_cache_node_fn *fn, void *arg);
size_t pando_cache_each(struct pando_cache *cache, pando_cache_node_fn *fn, void *arg);
#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
