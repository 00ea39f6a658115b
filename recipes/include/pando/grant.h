/* Grants: locks, read and write locks, semaphores, leadership, and several of these together.
 *
 * A holder that is paused can outlive its grant, so fence its writes. pando_grant(3) explains that, has an example, and
 * says how to share a path with Curator or kazoo. */
#ifndef PANDO_GRANT_H
#define PANDO_GRANT_H

#include <pando/recipe.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

struct pando_grant;

/* What the callback in the options is told. */
enum pando_grant_event {
	PANDO_GRANT_TAKEN = 1, /* the grant was acquired */
	/* The connection was lost. The grant is safe for only pando_session_left more milliseconds; finish or stop
	 * within that time. */
	PANDO_GRANT_DOUBT = 2,
	PANDO_GRANT_SURE = 3, /* the client has reconnected, and held the grant throughout */
	/* The grant is lost: pando_session_left reached 0, a server reported the session expired, the client was
	 * closed, or someone deleted the grant's node. This can happen on a connection that seems healthy, without
	 * PANDO_GRANT_DOUBT before. */
	PANDO_GRANT_LOST = 4,
	/* Another client called pando_grant_revoke. Releasing the grant is up to you. */
	PANDO_GRANT_ASKED = 5,
	/* The grant cannot be acquired; pando_grant_result gives the reason. You may ask again. */
	PANDO_GRANT_FAILED = 6
};
typedef void pando_grant_fn(struct pando_grant *grant, enum pando_grant_event event, void *arg);

/* `options` may be NULL, and each field zero. */
struct pando_grant_options {
	pando_grant_fn *fn; /* the callback for events, which gets `arg`; it may free the grant */
	void *arg;
	/* Names this contender to others; by default, the host name and the process id. */
	const char *id;
	const struct pando_acl *acl; /* the ACL of the nodes that it creates; NULL: their parent's */
	/* The holder may acquire the grant again, and must release it as many times. The count is shared by all
	 * threads. pando_mutex(3) is re-entrant per thread. */
	bool reentrant;
	/* Rejoins the queue after a loss, and with a backoff after a refusal, until the grant is dropped. A take, a try
	 * or a pando_grant_ask_now that is refused is not repeated. The grant can be lost and held again between two
	 * calls, so a fenced write needs its token (PANDO_NEEDS_TOKEN). pando_grant_run does not need this option, and
	 * ignores it. */
	bool again;
};

/* Holders and waiters queue as children of `path`, first come, first served. If that node or its parents are missing,
 * they are created as containers, which the server deletes once they are empty. So first create any parent that is to
 * keep data or an ACL. The constructors return NULL on failure, and pando_last_error gives the reason. */

/* An exclusive lock. */
struct pando_grant *pando_lock_new(
	struct pando *c, const char *path, const struct pando_grant_options *options);

/* A lock held by any number of readers or by one writer. A reader waits for the writers queued ahead of it, so writers
 * do not starve. */
struct pando_grant *pando_read_lock_new(
	struct pando *c, const char *path, const struct pando_grant_options *options);
struct pando_grant *pando_write_lock_new(
	struct pando *c, const char *path, const struct pando_grant_options *options);

/* Downgrades a held write lock without letting another writer in. Other readers are admitted as soon as the server
 * knows. Repeating the call is fine. It returns PANDO_INVALID for any other grant. The next acquisition is for writing
 * again. */
int pando_write_lock_to_read(struct pando_grant *grant);

/* A semaphore with at most `leases` holders. All users must pass the same number; one that notices another logs a
 * warning. With 0, the limit is the one set by pando_semaphore_resize, and follows later changes. */
struct pando_grant *pando_semaphore_new(
	struct pando *c, const char *path, int leases, const struct pando_grant_options *options);
/* Stores that limit, from 1, in the node `path/count`. Lowering it takes no lease away from a holder. The result is
 * PANDO_NODE_EXISTS if the path belongs to kazoo's Semaphore. */
int pando_semaphore_resize(struct pando *c, const char *path, int leases, int timeout_ms);
int pando_semaphore_resize_async(struct pando *c, const char *path, int leases, int timeout_ms,
	pando_result_fn *done, void *arg);

/* A lease of that semaphore, together with a slot: the lowest number from 0 to `leases` - 1 that no other holder has.
 * Each acquisition can get another number, and a slot's fencing token increases with each holder. Holders without a
 * slot count towards the limit too. A holder keeps its number if the limit is lowered. */
struct pando_grant *pando_slot_new(
	struct pando *c, const char *path, int leases, const struct pando_grant_options *options);

/* Leadership among all candidates. To rejoin the election after each loss, lead in pando_grant_run, or set `again` in
 * the options and follow the events. */
struct pando_grant *pando_leader_new(
	struct pando *c, const char *path, const struct pando_grant_options *options);

/* Prepares a lock, a read or write lock or leadership for a path that kazoo uses. A missing path is created as
 * persistent nodes, because a kazoo object fails once its path has been deleted. kazoo's ReadLock then shares with a
 * read lock; its WriteLock waits for readers, and its Lock ignores them. On a server without PANDO_TEMPLATES, kazoo
 * waits only for such a grant, and Curator only for others. It returns PANDO_INVALID for other kinds of grant, and
 * PANDO_WRONG_TIME while the grant is held or awaited. */
int pando_grant_use_kazoo_names(struct pando_grant *grant);

/* Gives its nodes the names of Curator's corresponding recipe, as on ZooKeeper, for libraries that recognise no others.
 * kazoo and Curator's other recipes then ignore the grant. The results are those of pando_grant_use_kazoo_names, and of
 * these two calls the later one counts. */
int pando_grant_use_curator_names(struct pando_grant *grant);

/* Calls `fn` at most once per acquisition, with the name of a contender that may ignore this grant because it uses
 * an unknown recipe or a semaphore. Without PANDO_TEMPLATES that is true of every other kind of lock or election. `fn`
 * must not use the grant. A waiter notices the two contenders ahead of it. A holder reads the whole queue about once a
 * second while it changes, so it can miss a brief contender. The results are those of pando_grant_use_kazoo_names. If
 * the call replaces an earlier function, it waits for a running callback.
 *
 * Without such a function, a grant logs one warning if it meets such a contender while it waits; see
 * pando_set_log_callback. It does not look for contenders that arrive after it. */
typedef void pando_mixed_fn(const char *name, void *arg);
int pando_grant_on_mixed(struct pando_grant *grant, pando_mixed_fn *fn, void *arg);

/* Several grants, all held or none. They are acquired in path order, so two clients that want the same set cannot
 * deadlock. The parts must have one client and different paths. On success the new grant owns them: **do not free
 * them**, and use them only with pando_grant_fence. The whole has no fencing token, because each path has its
 * own; ask each part. A part that is held or awaited is dropped. On failure the parts stay yours. */
struct pando_grant *pando_all_new(
	struct pando_grant *const *grants, size_t count, const struct pando_grant_options *options);

/* The asynchronous form of pando_grant_take: after PANDO_OK, PANDO_GRANT_TAKEN or PANDO_GRANT_FAILED reports the
 * outcome. Asking again while waiting changes nothing. If the grant is held, a re-entrant one only counts, and any
 * other gives PANDO_WRONG_TIME. Other failures include PANDO_CLOSED, PANDO_FORKED and PANDO_NO_MEMORY. */
int pando_grant_ask(struct pando_grant *grant);
/* Likewise for pando_grant_try. If someone else is ahead, PANDO_GRANT_FAILED follows, with PANDO_TIMED_OUT. */
int pando_grant_ask_now(struct pando_grant *grant);

/* Blocks until the grant is acquired. It returns PANDO_OK, the error that prevents acquiring it, or:
 *   PANDO_TIMED_OUT: It was not acquired in time, and leaves the queue.
 *   PANDO_SEQUENCE_EXHAUSTED: ZooKeeper has no more numbers for the path; see "Sequence numbers" in
 *     libpando-recipes(3).
 *   PANDO_NODE_EXISTS: A semaphore's path belongs to kazoo's Semaphore, which has created `path-__lock__`.
 *   PANDO_WRONG_TIME: This handle is already waiting, or holds the grant and is not re-entrant. Threads that compete
 *     for a lock need one handle each, or share a pando_mutex(3). */
int pando_grant_take(struct pando_grant *grant, int timeout_ms);

/* Makes the take, try or run that is waiting, or else the next one that would wait, leave the queue and return
 * PANDO_INTERRUPTED. It is async-signal-safe, and does not release a held grant. */
void pando_grant_interrupt(struct pando_grant *grant);

/* Like pando_grant_take, but returns PANDO_TIMED_OUT if someone else holds the grant or is waiting for it. While a
 * semaphore has free leases, it lets earlier contenders take theirs first, and gives up if one of them stalls for a
 * tenth of the session timeout. In an outage it returns PANDO_CONNECTION_LOST after the session timeout. */
int pando_grant_try(struct pando_grant *grant);

/* Acquires the grant, calls `work` in the caller's thread, releases it and rejoins the queue, until `work` returns
 * false. This corresponds to Curator's LeaderSelector. `work` may block, but must return soon after pando_grant_held
 * turns false. A grant that is lost stays lost until `work` has returned, so its fenced writes fail, and asking for it
 * gives PANDO_WRONG_TIME. The result is PANDO_OK, or a failure of pando_grant_take. */
typedef bool pando_work_fn(struct pando_grant *grant, void *arg);
int pando_grant_run(struct pando_grant *grant, pando_work_fn *work, void *arg);

/* Releases the grant, or stops waiting for it; with `again`, also from the callback for a loss. It does not wait for
 * the server, and causes no event. It waits up to 100 ms for this grant's running callback; see libpando(3). If the
 * server refuses to delete the node, the library keeps trying, and pando_grant_result gives the reason meanwhile. */
void pando_grant_drop(struct pando_grant *grant);

/* Drops the grant, and returns PANDO_OK when its node is gone. After PANDO_TIMED_OUT or a refusal the grant is not held
 * either, but its node may still block others; the library keeps trying to delete it while the session lasts. */
int pando_grant_release(struct pando_grant *grant, int timeout_ms);
int pando_grant_release_async(
	struct pando_grant *grant, int timeout_ms, pando_result_fn *done, void *arg);

/* Drops the grant and frees the handle. It waits for a running callback, and no further one begins. NULL is fine. */
void pando_grant_free(struct pando_grant *grant);

/* Whether the grant is held. After PANDO_GRANT_DOUBT, that lasts only until pando_session_left reaches 0. */
bool pando_grant_held(struct pando_grant *grant);

/* Returns the fencing token, which is the zxid that created the holder's node. It increases with each holder of a path,
 * and never resets, even if the path is deleted and created again. It keeps its value after a loss. A token is
 * positive. The result is PANDO_NOT_HELD before the first acquisition, and PANDO_INVALID for a grant from
 * pando_all_new, whose parts have the tokens. */
int64_t pando_grant_fence(struct pando_grant *grant);

/* Why it failed or was lost, or why a server refuses its release. Otherwise PANDO_OK. */
int pando_grant_result(struct pando_grant *grant);

/* The path of the grant's node, or NULL if there is none. It is valid until the grant is dropped, lost or freed. */
const char *pando_grant_node(struct pando_grant *grant);

/* The slot of a grant from pando_slot_new, from its acquisition until it is dropped or lost. Otherwise -1. */
int pando_grant_slot(struct pando_grant *grant);

/* Fences the writes of a multi. The server checks the grant and applies the write atomically. If the grant or its
 * session is lost, running the multi gives PANDO_NOT_HELD, and nothing is written. This call returns that too, if the
 * client knows it already. PANDO_UNKNOWN remains possible for a multi that was sent while the grant was held. */
int pando_multi_check_grant(struct pando_multi *m, struct pando_grant *grant);

/* Sets a node's data only while the grant is held, and otherwise returns PANDO_NOT_HELD. It creates a missing node,
 * with the grant's ACL, but not its parent (PANDO_NO_NODE). That takes a second request, so wait for the result before
 * writing to the node again. */
int pando_fenced_set(struct pando_grant *grant, const char *path, const void *data, size_t data_len,
	int timeout_ms);
int pando_fenced_set_async(struct pando_grant *grant, const char *path, const void *data,
	size_t data_len, int timeout_ms, pando_result_fn *done, void *arg);

/* Like pando_multi_check_grant and pando_fenced_set, but the grant counts as held only while its token is `fence`. Get
 * that from pando_grant_fence before reading what the write depends on. For a grant from pando_all_new, pass the token
 * of any part. */
int pando_multi_check_token(struct pando_multi *m, struct pando_grant *grant, int64_t fence);
int pando_fenced_set_token(struct pando_grant *grant, int64_t fence, const char *path,
	const void *data, size_t data_len, int timeout_ms);
int pando_fenced_set_token_async(struct pando_grant *grant, int64_t fence, const char *path,
	const void *data, size_t data_len, int timeout_ms, pando_result_fn *done, void *arg);

/* Checks a token of the grant at `path`, for a store that cannot remember tokens. This linearizable read returns
 * PANDO_OK while the token's owner holds the grant, and otherwise PANDO_NO_NODE. */
int pando_fence_is_current(struct pando *c, const char *path, int64_t fence, int timeout_ms);
int pando_fence_is_current_async(struct pando *c, const char *path, int64_t fence, int timeout_ms,
	pando_result_fn *done, void *arg);

/* The holders and waiters of a path, in order. */
struct pando_holders {
	size_t count;
	size_t held; /* the first `held` of the `count` entries hold the grant */
	struct pando_holder {
		const char *node;
		const char *id;
		int64_t fence;
		int64_t session; /* the session that owns the node */
		int64_t since;   /* when it began to wait: milliseconds since 1970 */
	} * holders;
};
#ifdef __cplusplus
typedef pando_holders::pando_holder pando_holder;
#else
typedef struct pando_holder pando_holder;
#endif
/* Lists the holders and waiters of a path, of which there may be none. With PANDO_OK, the list is yours to free. */
int pando_grant_holders(
	struct pando *c, const char *path, int timeout_ms, struct pando_holders **ret_holders);
/* The same. `done` must free the list, and gets NULL on failure. */
typedef void pando_holders_fn(
	struct pando *c, int result, struct pando_holders *holders, void *arg);
int pando_grant_holders_async(
	struct pando *c, const char *path, int timeout_ms, pando_holders_fn *done, void *arg);
/* The slot of an entry of that list, or -1 if it has none. */
int pando_holder_slot(const pando_holder *holder);
/* Frees such a list. */
void pando_holders_free(struct pando_holders *holders);

/* Follows the leader of an election, or the first holder of a lock, without joining the queue. The callback gets the
 * current leader and then each new one, or NULL when nobody leads. `leader` lasts only for the call. The callback can
 * miss a brief term, and is not called while the client is disconnected. Any `result` but PANDO_OK says why the leader
 * is unknown; after a refusal the observer keeps trying. A leader that was reported with the id `__REVOKE__` is
 * reported again if its id is put back. If the path is itself an ephemeral node, its owner leads. It returns NULL on
 * failure. */
struct pando_observer;
typedef void pando_observer_fn(
	struct pando_observer *observer, int result, const pando_holder *leader, void *arg);
struct pando_observer *pando_observer_new(
	struct pando *c, const char *path, pando_observer_fn *fn, void *arg);
/* Stops and frees the observer. NULL is fine. */
void pando_observer_free(struct pando_observer *observer);

/* Asks the holder of `node` to release it, by replacing its id with `__REVOKE__`, as Curator does. The holder gets
 * PANDO_GRANT_ASKED. The call waits until the node is gone, for up to 5 seconds or half of its timeout, and otherwise
 * puts the id back. The result is PANDO_OK in both cases, and PANDO_NO_NODE if it was gone before. It needs the read
 * and write permissions on the node, and read on an election's path. If Curator's LeaderLatch leads or is next in line,
 * it writes nothing and returns PANDO_WRONG_TIME; see "revoke" in pando-lock(1). */
int pando_grant_revoke(struct pando *c, const char *node, int timeout_ms);
int pando_grant_revoke_async(
	struct pando *c, const char *node, int timeout_ms, pando_result_fn *done, void *arg);

#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
