/* Grants: what only one program, or only so many, may have at a time. Locks, read and write locks,
 * semaphores, leadership, and several locks at once are made by functions of their own and used by
 * the same few.
 *
 *     struct pando_grant *lock = pando_lock_new(client, "/locks/report", NULL);
 *     if (pando_grant_take(lock, 5000) == PANDO_OK) {
 *             ... the work; every write of it with pando_fenced_set ...
 *             pando_grant_drop(lock);
 *     }
 *     pando_grant_free(lock);
 *
 * Life. A grant is made for a started client, asked for, had, dropped, and may be asked for again.
 * When its client is closed it is lost, and asking for it returns PANDO_CLOSED.
 *
 * What is promised. While a server says so, at most one program has a lock (so many a semaphore,
 * and so on): the node that stands for it belongs to the session of its holder. But no service can
 * stop a program that does not know yet that its session is over: one that was paused, or cut off,
 * goes on working for a moment. Two things help, and together they close the gap:
 *   Events   PANDO_GRANT_DOUBT comes when the connection breaks, PANDO_GRANT_LOST when the
 *            session's time is over by this program's own clock, without waiting for a server:
 *            before any server can give the grant to another. A program that stops working then is
 *            only late when it was paused itself.
 *   Fencing  pando_grant_fence is a number that is larger for every later holder. A write to the
 *            tree that goes together with pando_multi_check_grant is refused when the grant is
 *            over, however late it comes. Another store can be given the number, and refuse one
 *            that is smaller than one it has seen, or ask pando (pando_fence_is_current).
 *
 * Threads are as with the client (<pando/pando.h>): with pando_start_thread all functions may be
 * called from any thread, callbacks come on the client's, and the waiting forms exist; with
 * pando_start all comes from your loop.
 *
 * Between languages. The nodes are those of Apache Curator's recipes (InterProcessMutex,
 * InterProcessReadWriteLock, InterProcessSemaphoreV2, LeaderLatch, LeaderSelector), which wait for
 * ours as ours for theirs. kazoo's locks do not see those nodes: on a path that is shared with
 * kazoo, call pando_grant_use_kazoo_names. No name suits both clients. */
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

enum pando_grant_event {
	PANDO_GRANT_TAKEN = 1, /* it is yours */
	PANDO_GRANT_DOUBT = 2, /* the connection broke: yours for pando_session_left at most */
	PANDO_GRANT_SURE = 3,  /* the connection is back, and it is still yours */
	PANDO_GRANT_LOST = 4,  /* it is not yours any more, though you did not drop it */
	/* you have it, and somebody asks you to drop it: pando_grant_revoke */
	PANDO_GRANT_ASKED = 5,
	/* it cannot be had: pando_grant_result says why. Ask again if you like */
	PANDO_GRANT_FAILED = 6
};
typedef void pando_grant_fn(struct pando_grant *grant, enum pando_grant_event event, void *arg);

struct pando_grant_options {
	pando_grant_fn *fn; /* called for every event; may call everything, pando_grant_free too */
	void *arg;
	/* Who this is, for people and for pando_grant_holders; NULL: the machine's name and the process's number. */
	const char *id;
	const struct pando_acl *acl; /* of the nodes made; NULL: everybody */
	/* Once it is had, taking it again only counts, and it has to be dropped as often; whichever
	 * thread does so. <pando/mutex.h> has a lock that is re-entrant per thread. */
	bool reentrant;
	/* When it is lost it is asked for again by itself. So it is after PANDO_GRANT_FAILED for a refusal, with a
	 * backoff and until it is dropped; but not if a take, a try or pando_grant_ask_now was refused. */
	bool again;
};

/* Each of these: NULL on failure, see pando_last_error. path is the node under which
 * holders and those who wait have theirs; it is made when it is missing. options may be NULL. */

/* One holder at a time, in the order of asking. */
struct pando_grant *pando_lock_new(
	struct pando *c, const char *path, const struct pando_grant_options *options);

/* Any number of readers, or one writer, in the order of asking: a reader waits for the writers
 * before it. */
struct pando_grant *pando_read_lock_new(
	struct pando *c, const char *path, const struct pando_grant_options *options);
struct pando_grant *pando_write_lock_new(
	struct pando *c, const char *path, const struct pando_grant_options *options);

/* Makes a read lock of a write lock that is had, without letting go of it: no writer comes between.
 * Other readers are let in as soon as the server knows. It is a write lock again when it is next
 * asked for. PANDO_OK, also when it was done already; PANDO_INVALID: it is no write lock, or not
 * had. */
int pando_write_lock_to_read(struct pando_grant *grant);

/* At most `leases` holders at a time. All who use a semaphore must give the same number; or 0, and
 * then it is the one that stands in the node path/count (pando_semaphore_resize), also when it
 * changes. */
struct pando_grant *pando_semaphore_new(
	struct pando *c, const char *path, int leases, const struct pando_grant_options *options);
/* Sets the number that semaphores made with 0 go by, from 1. Holders that are too many then keep
 * what they have. */
int pando_semaphore_resize(struct pando *c, const char *path, int leases, int timeout_ms);
int pando_semaphore_resize_async(struct pando *c, const char *path, int leases, int timeout_ms,
	pando_result_fn *done, void *arg);

/* Leadership: one of all who ask has it. As a latch, you are told when you lead and when no more;
 * with `again` in the options you stand again after a loss. To lead in turns there
 * is pando_grant_run. The nodes are those of Curator's LeaderLatch; of its LeaderSelector they
 * are those of pando_lock_new. */
struct pando_grant *pando_leader_new(
	struct pando *c, const char *path, const struct pando_grant_options *options);

/* Gives a lock, a read or write lock or leadership the node names of kazoo's Lock, ReadLock,
 * WriteLock and Election instead of Curator's. kazoo then waits for it, and Curator does not.
 * PANDO_INVALID: another kind of grant. PANDO_WRONG_TIME: it is held or asked for. */
int pando_grant_use_kazoo_names(struct pando_grant *grant);

/* Asks for a warning when a contender on the same path has another kind of name, and so may
 * hold at the same time. fn gets the name of its node, at most once each time that the grant is
 * asked for, and must not use the grant. A waiter notices the two contenders ahead of it. A holder
 * watches the whole queue, with at most about one read a second, and can miss a brief one. The
 * results are those of pando_grant_use_kazoo_names. */
typedef void pando_mixed_fn(const char *name, void *arg);
int pando_grant_on_mixed(struct pando_grant *grant, pando_mixed_fn *fn, void *arg);

/* Several grants as one: all are had, or none. They are asked for in the order of their paths,
 * whatever the order here, so that two who want the same never wait for each other. They belong to
 * the new one, are freed with it and must not be used directly, but for pando_grant_fence: each
 * path has numbers of its own. NULL (and they stay yours) when there is no memory, two have the
 * same path, or one is of another client. */
struct pando_grant *pando_all_new(
	struct pando_grant *const *grants, size_t count, const struct pando_grant_options *options);

/* Asks for it: PANDO_GRANT_TAKEN or PANDO_GRANT_FAILED will follow. PANDO_OK, also when it is asked
 * for or had already (reentrant: counts); PANDO_WRONG_TIME when it is had and not reentrant;
 * PANDO_CLOSED, PANDO_FORKED, PANDO_NO_MEMORY ... */
int pando_grant_ask(struct pando_grant *grant);
/* The same, but stands in no line: when somebody else has it or stands before it, PANDO_GRANT_FAILED
 * follows, with PANDO_TIMED_OUT as its result. */
int pando_grant_ask_now(struct pando_grant *grant);

/* The same, and waits. PANDO_OK: it is yours. PANDO_TIMED_OUT: it is not, and nobody will find you
 * in the queue any more. Others: as pando_grant_ask and pando_grant_result; PANDO_IN_CALLBACK,
 * PANDO_NO_THREAD. */
int pando_grant_take(struct pando_grant *grant, int timeout_ms);

/* Makes the take, try or run that is waiting, or else the next one that would wait, leave the queue and return
 * PANDO_INTERRUPTED. Safe in a signal handler. A grant that is held stays held. */
void pando_grant_interrupt(struct pando_grant *grant);

/* Takes it if nobody else has it or stands before it; waits for the server's answer only.
 * PANDO_TIMED_OUT: not now. A semaphore with free leases also waits for those who are just taking
 * one, unless they stall for a tenth of the session timeout. In an outage it gives up after the session
 * timeout, with PANDO_CONNECTION_LOST. */
int pando_grant_try(struct pando_grant *grant);

/* Taking turns: takes it, calls work, gives it back and stands behind all others again, until work
 * returns false. With a lock this is Curator's LeaderSelector: "run this while I lead". work may
 * wait, runs in the caller's thread, and has to come back soon when pando_grant_held (or
 * PANDO_GRANT_LOST) says that it is not yours any more. PANDO_OK: work wanted no more; else why it
 * cannot be had, as pando_grant_take. */
typedef bool pando_work_fn(struct pando_grant *grant, void *arg);
int pando_grant_run(struct pando_grant *grant, pando_work_fn *work, void *arg);

/* Gives it back, or gives up waiting for it; without waiting for the server. No event is told for
 * it. The next one's turn begins when the server has seen it: pando_grant_release waits for
 * that. Dropping what is not had is fine. */
void pando_grant_drop(struct pando_grant *grant);

/* Drops it, whatever the result, and waits until its nodes are gone: PANDO_OK. After PANDO_TIMED_OUT or a refusal they
 * may still block others, and the library keeps trying to delete them for as long as the session lasts. */
int pando_grant_release(struct pando_grant *grant, int timeout_ms);
int pando_grant_release_async(
	struct pando_grant *grant, int timeout_ms, pando_result_fn *done, void *arg);

/* Drops it and frees it; no callback comes after that, but for one that calls this. NULL is fine. */
void pando_grant_free(struct pando_grant *grant);

/* Whether it is yours now. From PANDO_GRANT_DOUBT on only while pando_session_left says so. */
bool pando_grant_held(struct pando_grant *grant);

/* The fencing number of what is had (or was, last): larger for each later holder of the same path,
 * whoever it is, and never the same. 0 before. Of several grants as one it is 0: ask each. */
int64_t pando_grant_fence(struct pando_grant *grant);

/* Why it failed or was lost, or why a server refuses its release. Otherwise PANDO_OK. */
int pando_grant_result(struct pando_grant *grant);

/* The node that stands for it, NULL when there is none; valid until the grant is dropped, lost or
 * freed. */
const char *pando_grant_node(struct pando_grant *grant);

/* Makes a multi go through only while the grant is yours: else it is refused with PANDO_NO_NODE,
 * and nothing in it was applied. Remembered like other errors of a multi: PANDO_INVALID when the
 * grant is not had. */
int pando_multi_check_grant(struct pando_multi *m, struct pando_grant *grant);

/* Sets a node's data only while the grant is yours: else PANDO_NOT_HELD. A missing node is created with the grant's
 * ACL, but not its parent (PANDO_NO_NODE). That takes a second request, which a later write may overtake. */
int pando_fenced_set(struct pando_grant *grant, const char *path, const void *data, size_t data_len,
	int timeout_ms);
int pando_fenced_set_async(struct pando_grant *grant, const char *path, const void *data,
	size_t data_len, int timeout_ms, pando_result_fn *done, void *arg);

/* For another store, which was shown a fencing number of the lock, semaphore or leadership at path:
 * whether its holder still has it. PANDO_OK, PANDO_NO_NODE: no more, or never. The answer is as new
 * as the question (it goes through pando_sync). */
int pando_fence_is_current(struct pando *c, const char *path, int64_t fence, int timeout_ms);
int pando_fence_is_current_async(struct pando *c, const char *path, int64_t fence, int timeout_ms,
	pando_result_fn *done, void *arg);

/* Who has it and who waits, in their order. */
struct pando_holders {
	size_t count;
	size_t held; /* the first so many have it */
	struct pando_holder {
		const char *node;
		const char *id;
		int64_t fence;
		int64_t session; /* that the node ends with */
		int64_t since;   /* when it began to wait: milliseconds since 1970 */
	} * holders;
};
#ifdef __cplusplus
typedef pando_holders::pando_holder pando_holder;
#else
typedef struct pando_holder pando_holder;
#endif
/* PANDO_OK and *ret_holders, for pando_holders_free; nobody at all is also fine. */
int pando_grant_holders(
	struct pando *c, const char *path, int timeout_ms, struct pando_holders **ret_holders);
/* The same; with PANDO_OK done gets them, and has to free them: else NULL. */
typedef void pando_holders_fn(
	struct pando *c, int result, struct pando_holders *holders, void *arg);
int pando_grant_holders_async(
	struct pando *c, const char *path, int timeout_ms, pando_holders_fn *done, void *arg);
void pando_holders_free(struct pando_holders *holders);

/* Follows the leader of an election, or the first holder of a lock, without standing. fn is called with the present
 * one and then with each other one; leader is NULL for nobody, and lives until fn returns. A result other than PANDO_OK
 * says why the leader is unknown; after a refusal the observer keeps trying. NULL: see pando_last_error. */
struct pando_observer;
typedef void pando_observer_fn(
	struct pando_observer *observer, int result, const pando_holder *leader, void *arg);
struct pando_observer *pando_observer_new(
	struct pando *c, const char *path, pando_observer_fn *fn, void *arg);
/* NULL is fine. */
void pando_observer_free(struct pando_observer *observer);

/* Asks a holder (by its node) to drop what it has: it gets PANDO_GRANT_ASKED, and does what it
 * likes. Curator's holders are asked in the same way. The request replaces the holder's id, so this
 * waits until the node is gone, for at most 5 seconds or half of the timeout, and otherwise puts the
 * id back. PANDO_OK in both cases. PANDO_NO_NODE: it has nothing any more. */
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
