/* Shards that are spread evenly over the live workers; see pando_shards(3). */
#ifndef PANDO_SHARDS_H
#define PANDO_SHARDS_H

#include <pando/grant.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

/* The largest number of shards at one path. */
#define PANDO_SHARDS_MAX 4096

struct pando_shards;

/* One tenure of a shard. Copy it: a copy can be used from any thread until pando_shards_free, and never stands for a
 * later tenure of the same shard. */
struct pando_shard {
	int number;    /* from 0 to `count` - 1 */
	int64_t fence; /* the fencing token, which increases with each tenure of this shard */
	/* The worker's own. Use it only with pando_grant_node, pando_grant_result, and the fenced writes that take a
	 * token: pando_fenced_set_token and pando_multi_check_token. */
	struct pando_grant *grant;
};

/* The callback gets these events, and `shard` lasts only for the call:
 *   PANDO_GRANT_TAKEN: Start to work on the shard.
 *   PANDO_GRANT_ASKED: Finish that work, and then call pando_shard_release. Until you do, the shard stays yours. This
 *     comes at most once in a tenure.
 *   PANDO_GRANT_LOST: Stop at once, because another worker may have the shard. It needs no release.
 *   PANDO_GRANT_DOUBT, PANDO_GRANT_SURE: The connection was lost, or is back, as for a lock. */
typedef void pando_shards_fn(
	const struct pando_shard *shard, enum pando_grant_event event, void *arg);

/* All but `fn` may be zero. */
struct pando_shards_options {
	pando_shards_fn *fn;
	void *arg;
	/* Names this worker to others; by default, the host name and the process id. */
	const char *id;
	/* The ACL of the nodes that it creates; NULL: their parent's. */
	const struct pando_acl *acl;
};

/* Joins the workers that share `count` shards at `path`, and does so again in each new session. The callback may run
 * before this returns. It returns NULL on failure, and pando_last_error gives the reason. */
struct pando_shards *pando_shards_new(
	struct pando *c, const char *path, int count, const struct pando_shards_options *options);

/* Waits until the worker first holds its share, which is nothing if there are more workers than shards. It returns
 * PANDO_OK, PANDO_TIMED_OUT, a server's refusal, or:
 *   PANDO_BAD_VERSION: The path is in use with another count.
 *   PANDO_NODE_EXISTS: The path is that of a lock or a semaphore.
 *
 * A worker that is refused logs a warning and leaves the group, so that the others take over its share. It keeps the
 * shards that it holds, and tries to join again with a backoff. */
int pando_shards_wait(struct pando_shards *shards, int timeout_ms);
/* How many workers this one last saw in the group, itself included; 0 while it is no member. */
int pando_shards_workers(const struct pando_shards *shards);
/* Sets a callback for refusals. With PANDO_BAD_VERSION, its path is a node that has the other count. */
int pando_shards_on_failure(struct pando_shards *shards, pando_failure_fn *fn, void *arg);

/* Whether that tenure still lasts, as pando_grant_held tells of a lock. */
bool pando_shard_held(const struct pando_shard *shard);
/* Ends that tenure, if it still lasts. It waits for nothing, and causes no event. A shard that you release without
 * being asked is taken again a quarter of a second later, usually by the same worker. */
void pando_shard_release(const struct pando_shard *shard);

/* Leaves the group for good, and then asks for each shard. It returns PANDO_OK when you have released them all and
 * their nodes are gone. After PANDO_TIMED_OUT or a refusal, the worker goes on draining. While one call waits, another
 * gives PANDO_WRONG_TIME. */
int pando_shards_leave(struct pando_shards *shards, int timeout_ms);
int pando_shards_leave_async(
	struct pando_shards *shards, int timeout_ms, pando_result_fn *done, void *arg);

/* Releases the remaining shards without asking, so stop working on them first, and frees the worker. NULL is fine. */
void pando_shards_free(struct pando_shards *shards);

#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
