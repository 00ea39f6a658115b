/* A part of the tree, kept in memory and up to date.
 *
 * It is read once; then every change is followed. After a broken connection pando tells what was
 * missed, and nothing is read again; with ZooKeeper, which does not, the whole is read again and
 * compared. */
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

enum pando_cache_event_type {
	PANDO_CACHE_ADDED = 1,
	PANDO_CACHE_CHANGED = 2,
	PANDO_CACHE_REMOVED = 3,
	PANDO_CACHE_READY = 4, /* loaded: at first, and again after a failure */
	PANDO_CACHE_FAILED = 5 /* out of date, see the result; after a refusal it keeps trying */
};

struct pando_cache_node {
	const char *path;
	const void *data; /* with a zero byte behind it; NULL when the node has null */
	size_t data_len;
	const struct pando_stat *stat;
};

struct pando_cache_event {
	enum pando_cache_event_type type;
	const struct pando_cache_node *node; /* as it is now, or was; NULL with READY and FAILED */
	int result;
};
/* Called in the order of the changes; between two connections several changes of one node may be
 * one. */
typedef void pando_cache_fn(
	struct pando_cache *cache, const struct pando_cache_event *event, void *arg);

/* Follows path and everything below it; the node itself may come later. fn may be NULL. NULL: no
 * memory, or no path. */
struct pando_cache *pando_cache_new(
	struct pando *c, const char *path, pando_cache_fn *fn, void *arg);
/* NULL is fine. */
void pando_cache_free(struct pando_cache *cache);

/* Waits until everything has been read. PANDO_OK, PANDO_TIMED_OUT, or why it failed. */
int pando_cache_wait(struct pando_cache *cache, int timeout_ms);

/* Calls fn for each node that the client may not read, which the cache leaves out with all below it; and with the
 * cache's own path when it fails. What is so already is reported before this returns. */
int pando_cache_on_failure(struct pando_cache *cache, pando_failure_fn *fn, void *arg);

/* Calls fn for a node, if it is there; for the names of its children, in order; and for every node
 * in order of paths. They return how many there were. From any thread; the cache does not change
 * meanwhile, so fn must not wait, nor call the cache. */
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
