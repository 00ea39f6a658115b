/* All nodes of a subtree, each before its children, siblings in the order of their bytes: as `ls -R` shows them.
 *
 *     struct walk *w = walk_new(a, &a->main, "/app", WALK_DATA, WALK_ALL_DEPTHS);
 *     const struct walk_node *n;
 *     int r;
 *     while ((r = walk_next(w, &n)) == OK && n != NULL)
 *             ...
 *     walk_free(w);
 *
 * Hundreds of requests are on the way at any time, nearest first, and what has come before its turn is bounded.
 * A node that is deleted meanwhile is left out; this is no picture of one moment. Two walks may go on at once. */
#ifndef PANDO_WALK_H
#define PANDO_WALK_H

#include "common/history/node_class.h"
#include "tools/pando/cli/app.h"

enum { WALK_DATA = 1, WALK_ACL = 2, WALK_FLAGS = 4, WALK_WHOLE = 7 };
/* In place of those: hold few listings, for a second request on each node with children. `last` is then unreliable. */
enum { WALK_BOUNDED = 8 };
#define WALK_ALL_DEPTHS UINT32_MAX

struct walk_node {
	const char *path; /* whole, as requests take it */
	size_t path_len;
	const char *name; /* its last part; "" of the root */
	unsigned depth;   /* 0: where the walk began */
	bool last;        /* of its siblings */
	const struct pando_stat *stat;
	const void *data; /* with WALK_DATA; a zero byte stands behind it */
	size_t data_len;
	const struct pando_acl *acl; /* with WALK_ACL; ends with scheme NULL */
	enum node_class class;       /* by the keyspaces that have been loaded */
	bool has_flags;              /* with WALK_FLAGS, a key of Consul's has */
	uint64_t flags;
	int result; /* PANDO_OK; PANDO_NO_AUTH when something of it may not be read: that is missing then,
		     * but for stat, of which walk_has_stat tells */
};

/* False for the stand-in Stat of a node whose real one the caller may not read. */
static inline bool walk_has_stat(const struct pando_stat *stat) { return stat->num_children >= 0; }

/* A node of the history as a walk would give it, without its name and place. It points into that node. */
struct walk_node walk_node_of_past(const struct pando_past_node *n);

/* Begins at path, whose depth is 0, and goes down to depth `deepest`. */
struct walk *walk_new(
	struct app *a, struct link *l, const char *path, unsigned what, unsigned deepest);

/* As walk_new with no flags and all depths, for a caller that wants only the nodes of sessions and leases. In a large
 * subtree it leaves out most others, if the server can say where those are. `depth` and `last` are then unreliable.
 * Call keyspaces_load first. OK, or the status of app_error; *ret is for walk_free in any case. */
int walk_new_owned(struct app *a, const char *path, struct walk **ret);
/* Whether that has left them out. */
bool walk_skips_durable(const struct walk *w);

/* Waits for the next node, which lives until the next call; *ret is NULL at the end. OK, or a status after a
 * message: the walk is over then. That path does not exist is NO_NODE, unless walk_may_miss was called. */
int walk_next(struct walk *w, const struct walk_node **ret);

/* An empty walk instead of an error when there is no such node. */
void walk_may_miss(struct walk *w);

void walk_free(struct walk *w);

#endif
