/* The replicated state: the tree, its access control lists, and the sessions. It changes in one way only:
 * state_apply, entry after entry, in log order, the same on every server.
 *
 * Apply reads no configuration, clock or program version: whatever depends on them stands in the entry
 * (docs/internals/architecture.md). It cannot fail for local reasons; a refused operation is an answer. What it
 * did leaves through the feed batch and in no other way.
 *
 * Life cycle: state_new, any number of state_apply, state_free. One thread at a time; readers (view.h) may
 * run beside each other but not beside state_apply. */
#ifndef PANDO_STATE_H
#define PANDO_STATE_H

#include "daemon/base/feed.h"
#include "daemon/base/lease_query.h"
#include "daemon/core/state/view.h"

/* hash_seed: random, so that no client can choose names that collide; it changes nothing that can be seen.
 * The tree begins with /, /zookeeper, /zookeeper/config and /zookeeper/quota, as ZooKeeper's does. */
struct state *state_new(uint64_t hash_seed);
/* NULL is fine. */
void state_free(struct state *s);

/* These bits of a session's id are those of the index of the entry that opened it. */
#define STATE_SESSION_INDEX_MASK ((INT64_C(1) << 56) - 1)

struct state_entry {
	int64_t index; /* one above the last applied */
	struct rt_slice
		payload; /* disk_entry_header and what its kind says; borrowed for the call */
	struct feed_origin origin;
};

/* Applies one entry: adds its changes to fb and, when its origin is a shard of this server, its result.
 * 0; PANDO_EFORMAT for a kind or level that this program does not know, PANDO_EPROTO for a payload that
 * cannot be decoded: nothing has changed, and the caller must stop, not go on with the next. */
int state_apply(struct state *s, const struct state_entry *e, struct feed_batch *fb);
/* The path that a client's write begins with, for state_expect; empty for other entries. That of a put is written to
 * `scratch`, and is empty too if it does not fit. */
struct path_scratch {
	uint8_t bytes[256];
};
struct rt_slice state_entry_path(struct rt_slice payload, struct path_scratch *scratch);

/* Containers and nodes with a time to live that the leader has to propose the end of (disk_entry_node_expire), by its
 * clock and its setting: the id of the next one and its path, in a buffer without a bound; 0 when there is none. Each
 * is given out once, and again after a while if it is still there. state_has_due: whether there may ever be one.
 * For the thread that applies; readers may run beside it. */
struct rt_buf;
bool state_has_due(const struct state *s);
/* How many there may be. */
uint32_t state_due_count(const struct state *s);
int64_t state_next_due(
	struct state *s, int64_t time_ms, int64_t never_used_ms, struct rt_buf *path);

/* The deadlines of the keyspaces' leases, by the leader's monotonic clock. For the thread that applies; readers may run
 * beside it. Gives those that were granted or renewed since the last call their time to live, from now on. */
void state_start_leases(struct state *s, int64_t now_ms);
/* The next start does so for all of them. */
void state_suspend_leases(struct state *s);
/* The earliest deadline; INT64_MIN if a start is due, and INT64_MAX for none. */
int64_t state_lease_deadline_ms(const struct state *s);
/* Starts leases, and gives out the next whose time is over: once, and again after a while if it is still there. */
struct disk_entry_lease_expire;
bool state_next_lease_expiry(struct state *s, int64_t now_ms, struct disk_entry_lease_expire *ret);
/* Gives the lease its time to live again, and returns that. LEASE_UNCONFIRMED if it does not exist, or if its expiry
 * has been given out. */
int64_t state_renew_lease(struct state *s, struct lease_ref lease, int64_t now_ms);
/* The time until its deadline; LEASE_UNCONFIRMED if it does not exist. */
int64_t state_lease_remaining_ms(const struct state *s, struct lease_ref lease, int64_t now_ms);
/* The longest time to live of any lease that is at most limit_ms; 0 for none. */
int64_t state_longest_lease_ms(const struct state *s, int64_t limit_ms);
/* The id of the lease that an entry asks to revoke; 0 for any other entry. */
int64_t state_entry_revokes(struct rt_slice payload);
/* When the leader is to propose a PRUNE, on the same clock; INT64_MAX if no directory waits for one. */
int64_t state_prune_at_ms(const struct state *s);
/* It has. The next is due when that one has been applied, or seems lost. */
void state_prune_proposed(struct state *s, int64_t now_ms);

/* The elapsed time (state_clock.c) of an entry with that timestamp, if it were applied next and were no clock step. */
int64_t state_elapsed_ms(const struct state *s, int64_t time_ms);
/* The timestamp that a state file must keep for state_load_clock. False before the first clock step. */
bool state_clock_time(const struct state *s, int64_t *ret_time_ms);

/* Drops the indexes of children that have long been unread. Call it every LIMIT_INDEX_PERIOD_MS, with no reader beside
 * it. Nothing replicated changes. */
void state_age_indexes(struct state *s);

/* Ends a batch: adds the changes that only the state file needs, and the mark (but for the term). */
void state_seal(struct state *s, struct feed_batch *fb);

/* The state as a state file has it: state_new_empty, then every list, session, ended session, row of results,
 * the members, the clock and every node, each kind in the order of ids (so parents come first), then state_loaded.
 * False for a row that contradicts the others: its table and id are known to the caller. */
struct state *state_new_empty(uint64_t hash_seed);
struct disk_nodes;
struct disk_acls;
struct disk_sessions;
struct disk_ended;
struct disk_results;
struct disk_members;
struct disk_clock;
bool state_load_list(struct state *s, const struct disk_acls *row);
bool state_load_session(struct state *s, const struct disk_sessions *row, struct rt_slice logins);
bool state_load_ended(struct state *s, const struct disk_ended *row);
bool state_load_results(struct state *s, const struct disk_results *row);
bool state_load_members(struct state *s, const struct disk_members *row);
bool state_load_clock(struct state *s, const struct disk_clock *row, int64_t time_ms);
bool state_load_node(struct state *s, const struct disk_nodes *row);
/* False when the digest of what was loaded is another than the file's, or something is missing. */
bool state_loaded(struct state *s, int64_t zxid, int64_t next_node_id, uint64_t digest);

/* Stands in for a state that is freed to make room for a snapshot. It has only what monitoring and logins need: the
 * zxid, the digest, the members, the roles and the accounts. Nothing may be applied to it. For state_free. */
struct state *state_new_stub(const struct state *from);

/* Who belongs to the ensemble, by the newest entry that said it: entry_members, encoded; null when none ever
 * did. Valid until the next state_apply. *ret_zxid (may be NULL): that entry's; 0 for none. */
struct rt_slice state_members(const struct state *s, int64_t *ret_zxid);
/* Whether /zookeeper/config shows client addresses although a participant has none. Only a list that was applied below
 * MEMBER_CLIENTS_LEVEL does. */
bool state_shows_partial_addresses(const struct state *s);

/* Does the bulk of state_leave_ensemble's work ahead of it, one full batch at a time: deletes the sessions' ephemeral
 * nodes. The cursor starts at 0. True if there may be more. */
bool state_drop_ephemerals(struct state *s, int64_t zxid, int64_t time_ms, uint32_t *inout_cursor,
	struct feed_batch *fb);
/* Nobody belongs to the ensemble any more, as of zxid: a server that is alone has this state. Only where a new ensemble
 * begins from what one server has; no entry does it. Every session ends. */
void state_leave_ensemble(struct state *s, int64_t zxid, int64_t time_ms, struct feed_batch *fb);
/* The same for a copy that is only inspected: sessions stay. */
void state_forget_members(struct state *s, int64_t zxid, int64_t time_ms, struct feed_batch *fb);

/* After that, for a restore: adds the session DISK_RESTORE_SESSION. It is replicated, stored and expired like any
 * other, so the wait for its end holds on every member and across restarts, and depends on no wall clock. */
void state_begin_restore_wait(struct state *s, int32_t wait_ms);
/* Whether that session is still there. */
bool state_in_restore_wait(const struct state *s);

/* Calls visit for each session, in order of id. */
typedef void state_session_fn(void *arg, int64_t id, uint32_t generation, int32_t timeout_ms);
void state_each_session(const struct state *s, state_session_fn *visit, void *arg);

/* Walks everything and asserts what must hold; for tests and check builds. */
void state_check(const struct state *s);

/* One line for each node, session and list, sorted, the same for equal states; for tests. */
void state_dump(const struct state *s, struct rt_buf *out);

#endif
