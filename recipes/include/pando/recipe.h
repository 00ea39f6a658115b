/* What the recipes have in common. Read libpando-recipes(3) first: it has the rules that all of them share, for closing
 * the client, failed constructors, refusals, threads and timeouts. In short: freeing an object waits for a running
 * callback, as blocking calls do, so do not hold a lock that a callback takes. Constructors, asynchronous calls,
 * getters and drops never wait for one. */
#ifndef PANDO_RECIPE_H
#define PANDO_RECIPE_H

#include <pando/pando.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

/* The callback of most asynchronous recipes. If an asynchronous form returns PANDO_OK, its callback is called exactly
 * once: never from within the function, but on the client's thread **perhaps before it returns**. Otherwise it is never
 * called. */
typedef void pando_result_fn(struct pando *c, int result, void *arg);

/* Gets the node that cannot be read and the reason, and later PANDO_OK when that is over. The object keeps trying.
 * Failures that began earlier are reported before the function that sets the callback returns, so do not call that
 * under a lock that a callback takes. */
typedef void pando_failure_fn(int result, const char *path, void *arg);

/* Turns any `name` into the path of a child of `parent`, as for a lock on each of many items. It percent-encodes the
 * name as in a URL, including the names `.` and `..`; an empty one becomes `%`. Free the path with free(3). On failure
 * it returns NULL, like a constructor. */
char *pando_child_path(const char *parent, const char *name);

#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
