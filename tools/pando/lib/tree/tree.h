/* What is special about some nodes when whole trees are gone through. */
#ifndef PANDO_TREE_H
#define PANDO_TREE_H

#include "common/history/past_rule.h"
#include "common/lock_guard/node_use.h"
#include "common/text/path.h"
#include "tools/pando/lib/tree/walk.h"


/* Whether the node is about its own ensemble, and so is never copied. */
static inline bool tree_is_own(const char *path)
{
	return node_is_ensembles_own(rt_slice_str(path)) ||
	       path_is_within(rt_slice_str(path), rt_slice_str(PAST_FOLLOWED));
}
#define TREE_ROLES "/zookeeper/access" /* one of those */
/* There in every tree, and not to be created. */
bool tree_is_there(const char *path);
/* What a quota counts; it is copied as TREE_NO_STATS, and the server counts anew. */
bool tree_is_stats(const char *path);
/* Whether it holds the limits of a quota. */
bool tree_is_limits(const char *path);
#define TREE_NO_STATS "count=0,bytes=0"

/* A node for node_use.h, and its class, by the keyspaces that have been loaded. */
struct live_node tree_live_node(const struct link *l, const char *path, const struct pando_stat *stat);
enum node_class tree_class(const struct link *l, const char *path, const struct pando_stat *stat);
/* Whether the node may be part of a lock of Consul's, which looks like a leased key while the keyspaces are hidden. */
bool tree_may_be_locked(const struct link *l, const struct walk_node *n);

/* Asks whether a node exists, and says nothing of a refusal. Sets *ret_result, and with PANDO_OK *ret_stat unless that
 * is NULL. OK, or a status after a message if the wait ended. */
int tree_stat(
	struct app *a, struct link *l, const char *path, int *ret_result, struct pando_stat *ret_stat);

/* Reads the ACL of the node, or of its nearest ancestor, to which it shortens the path. Says nothing of a refusal.
 * Sets *ret in any case, for ask_free. OK, or a status after a message if the wait ended. */
int tree_nearest_acl(struct app *a, char *path, struct ask **ret);

/* Waits until the server has every write that was acknowledged to anybody, and sets *ret to its zxid. OK, or a status
 * after a message. */
int tree_zxid(struct app *a, struct link *l, int64_t *ret);

/* How many nodes are below path. Servers too old to count are walked through. OK, or a status after a message. */
int tree_count(struct app *a, struct link *l, const char *path, uint64_t *ret);

/* OK, or NOT_ALLOWED after a message when a node could not be read whole: a server hides data, and the passwords of
 * an ACL, from those who may not see them. A copy without them would be wrong. */
int tree_readable(struct app *a, const struct walk_node *n);

/* OK, or NOT_ALLOWED after a message when it has, or may have, children that may not be listed: the walk goes on
 * without them. */
int tree_whole(struct app *a, const struct walk_node *n);

#endif
