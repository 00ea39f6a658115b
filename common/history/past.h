/* Answers derived from a server's history, shared by the pando command and the HTTP API: points in time, causes in
 * words, lock tenures, differences between two states, and restore plans.
 *
 * Nothing here does I/O. Input is the structs of <pando/history_types.h>, which past_decode.h makes of a reply; results
 * point into that input and must not outlive it. Memory comes from rt_alloc, so none of this is in libpando. */
#ifndef PANDO_PAST_H
#define PANDO_PAST_H

#include "common/history/node_class.h"
#include "common/locks/lock_guess.h"
#include "common/text/path.h"
#include "pando/history_types.h"
#include "schema/runtime/rt_buf.h"

/* ---- past_point.c: ZXID|TIME ---- */

enum past_point_kind {
	PAST_NOW,  /* now */
	PAST_ZXID, /* 1234, 0x4d2 */
	PAST_AGO,  /* 10m, 1h30m, "2d ago"; value is milliseconds */
	PAST_TIME, /* 2026-12-26T14:31:20.5Z, ...+01:00, @1798295480; value is milliseconds since 1970 */
	PAST_LOCAL, /* the same without a zone, or a date alone; value is as if the zone were UTC */
	PAST_CLOCK, /* 14:31, 14:31:20.5; value is milliseconds since local midnight */
};

struct past_point {
	enum past_point_kind kind;
	int64_t value;
};

/* Parses one of the forms above. False if the text is none of them, or names a date that does not exist. */
bool past_parse_point(const char *text, struct past_point *ret);

/* ---- past_words.c ---- */

/* Why a node was deleted. Unlike enum pando_cause, it tells the owner's own request from somebody else's. */
enum past_ending {
	PAST_NOT_ENDED,
	PAST_RELEASED, /* an ephemeral node, by its own session */
	PAST_DELETED,  /* by any other request */
	PAST_DELETED_RECURSIVELY,
	PAST_SESSION_CLOSED,
	PAST_SESSION_EXPIRED,
	PAST_GRACE_EXPIRED,
	PAST_SESSION_TERMINATED,
	PAST_TTL_EXPIRED,
	PAST_CONTAINER_EMPTIED,
	PAST_LEASE_REVOKED,
	PAST_LEASE_EXPIRED,
	PAST_ENDED_OTHERWISE, /* a cause that this version does not know */
};

/* Whether a node with this ephemeral owner looks like a key that has a lease. An ephemeral node whose name ends in =,
 * of a session from server 127, does too; so use this only for display. Plans use key_role. */
bool past_looks_leased(const char *path, int64_t owner);

/* The ephemeral owner of the keys of the lease whose node has this czxid. */
int64_t past_lease_owner(int64_t czxid);

/* PAST_NOT_ENDED for NULL, and for a change that is no deletion. */
enum past_ending past_ending_of(const struct pando_change *change);

/* Stable names for JSON, such as "session-expired". Static; "unknown" for a value from a newer server. */
const char *past_ending_name(enum past_ending ending);
const char *past_cause_name(enum pando_cause cause);
const char *past_kind_name(enum pando_change_kind kind);
const char *past_gap_name(enum pando_gap_reason reason);

/* Completes "the history has a gap because ...". Static. */
const char *past_gap_text(enum pando_gap_reason reason);

/* Appends what happened and why, as a phrase without the time and the path: "created by session 0x1f (digest:ann,
 * from 10.0.0.7)", "deleted: session 0x1f expired after 30.2 s of silence, last heard by member 2". It contains
 * users' text as it is, so the caller escapes it. */
void past_describe(struct rt_buf *out, const struct pando_change *change);

/* Appends " (digest:ann, from 10.0.0.7)", as far as that is known; likewise unescaped. */
void past_put_client(struct rt_buf *out, const struct pando_change *change);

/* Appends "session 0x1f (digest:ann, from 10.0.0.7)" or "the server"; likewise unescaped. */
void past_put_author(struct rt_buf *out, const struct pando_change *change);

/* Appends "250 ms", "30.2 s", "5 min 3 s", "2 h 5 min" or "3 d 4 h". */
void past_put_duration(struct rt_buf *out, int64_t ms);

/* ---- past_tenure.c: who held a lock or led an election ---- */

/* The most changes that past_tenures should be given: its worst case is quadratic. */
#define PAST_TENURE_CHANGES_MAX 10000

/* One contender: it held the lock, holds it, waits for it, or left without ever holding it. */
struct past_tenure {
	const char *path;
	bool shared;        /* a reader */
	bool held;          /* it has held the lock at some time */
	int64_t session_id; /* of a key, the ephemeral owner that stands for its lease */
	const void *data;   /* what the contender calls itself; NULL for null */
	size_t data_len;
	const struct pando_change *joined; /* NULL: before the first change given */
	/* The change that made it the holder. NULL if it never held, or held before the first change given. */
	const struct pando_change *acquired;
	const struct pando_change *revoked; /* asked it to release; or NULL */
	const struct pando_change *ended;   /* NULL: it is still there */
	const char *guess; /* why it is not certain that it held, or held alone; or NULL. Static */
};

/* "waiting", "holding", "ended", or "gave-up" if it left without having held. Static. */
const char *past_tenure_state(const struct past_tenure *tenure);

/* Turns changes that were read newest first into input for past_tenures, and returns how many there are. `cut_zxid` is
 * 0, or a transaction that was only partly read, whose changes are dropped. */
size_t past_oldest_first(const struct pando_change **changes, size_t count, int64_t cut_zxid);

/* How many of these children of a lock are contenders that the caller may not read. */
size_t past_hidden_contenders(const struct pando_past_node *const *nodes, size_t count);

/* Whether the path's last part is a contender's name, as Curator, kazoo and libpando-recipes make them. */
bool past_is_contender(const char *path);

/* Whether the node is ephemeral and sequential, with a name of no known recipe. */
bool past_is_foreign_contender(const struct pando_past_node *node);

/* What lock_classify says of a node outside the keyspaces. */
enum lock_guess past_classify(const struct pando_past_node *node);

/* Whether the node is a contender of etcd's locks and elections: a leased key that is named by its lease's id. */
bool past_is_key_contender(const char *path, const struct pando_stat *stat);

/* Whether these changes or nodes show that `path` is a semaphore too. A lock there waits for older leases, so
 * past_tenures then needs those of the whole subtree. */
bool past_shows_semaphore(const char *path, const struct pando_change *const *changes,
	size_t change_count, const struct pando_past_node *const *nodes, size_t node_count);

/* The contenders for the lock at `path`, in the order in which they joined. `changes` are all changes to its children
 * in some range, oldest first, and `nodes` are its children at the end of that range; other paths are ignored in both.
 * If the path is a key, they are the leases that held it, from its own changes. The result is for rt_free. */
struct past_tenure *past_tenures(const char *path, const struct pando_change *const *changes,
	size_t change_count, const struct pando_past_node *const *nodes, size_t node_count,
	size_t *ret_count);

/* Removes the changes of contenders that came and went without holding the lock or delaying anybody. Returns how many
 * changes remain, in their order. */
size_t past_drop_requeues(const struct pando_change **changes, size_t count,
	const struct past_tenure *tenures, size_t tenure_count);

/* Whether a contender has been asked to release its lock, which overwrites its name. If its data were not read, their
 * length and its version decide. */
bool past_is_revoked(const struct pando_past_node *contender);

/* ---- past_diff.c ---- */

/* Whether the change creates a node without a value, as clients do for the parents of what they need. */
bool past_is_bare_create(const struct pando_change *change);

/* The nodes of a subtree at one zxid, in the order of past_sort. */
struct past_state {
	const struct pando_past_node **nodes;
	size_t count;
};

/* Sorts by path_order. */
void past_sort(struct past_state *state);

enum past_difference_bit {
	PAST_DIFF_CREATED = 1,
	PAST_DIFF_DELETED = 2,
	PAST_DIFF_DATA = 4,
	PAST_DIFF_ACL = 8,
	PAST_DIFF_TYPE = 16,    /* persistent, container, TTL, or ephemeral and whose */
	PAST_DIFF_HIDDEN = 32,  /* it may differ in something that the caller may not read */
	PAST_DIFF_UNKNOWN = 64, /* it may differ in what the history does not know */
	/* A key's lease or flags differ. PAST_DIFF_DATA is set too, since it takes a put to change them. */
	PAST_DIFF_ATTRIBUTES = 128,
};

struct past_difference {
	const char *path;
	unsigned what;                           /* bits of enum past_difference_bit */
	const struct pando_past_node *from, *to; /* one may be NULL */
};

/* The bits of enum pando_unknown of both versions. */
unsigned past_unknown(const struct past_difference *d);

/* Whether the ACL has digest hashes that the caller was not shown. */
bool past_is_masked(const struct pando_past_node *node);

/* How two versions of a node differ; one may be NULL. Versions and times do not count. */
unsigned past_compare(const struct pando_past_node *from, const struct pando_past_node *to);

/* Whether both are the same node, not deleted in between, and only its ACL may differ. Either may be NULL. */
bool past_differs_only_in_acl(const struct pando_past_node *from, const struct pando_past_node *to);

/* "created", "deleted", "changed" or "unknown", for bits that are not 0. Static. */
const char *past_difference_name(unsigned what);

/* Every path of either state, in their order; `what` is 0 where nothing differs. The result is for rt_free. */
struct past_difference *past_diff(
	const struct past_state *from, const struct past_state *to, size_t *ret_count);

/* ---- past_plan.c: restoring a subtree ---- */

enum past_action {
	PAST_DELETE,
	PAST_CREATE,
	PAST_SET_DATA,
	PAST_SET_ACL,
	/* The rest write nothing, but say where the result will differ from the old state. */
	PAST_SKIP_EPHEMERAL, /* it was ephemeral then */
	PAST_KEEP_EPHEMERAL, /* it is ephemeral now */
	PAST_KEEP_PARENT,    /* it would be deleted or replaced, but has a descendant that stays */
	PAST_SKIP_BLOCKED,   /* an ephemeral node now has its path, or an ancestor's */
	PAST_SKIP_UNKNOWN,   /* the history does not know all of its past, or of its children's */
	PAST_SKIP_CHANGED,   /* in an undo: somebody else has changed it, or deleted its parent */
	PAST_SKIP_LEASED,    /* it was a key whose lease has ended */
	PAST_KEEP_LEASED,    /* it is a key with a lease that it did not have then */
	PAST_SKIP_CONTENDER, /* it was a key that contended for a lock */
	PAST_KEEP_VERSION, /* it was created again with its old value, and its version stays lower */
	PAST_KEEP_ACL, /* in an undo: it is newer than its parent's ACL, and has inherited that */
	/* A conflict: a session has locked the key. The plan runs only if the user says to skip it. */
	PAST_SKIP_HELD,
	PAST_SKIP_REOPEN, /* a conflict too: its old ACL gives somebody more than its present one */
	PAST_ACTIONS
};

struct past_step {
	enum past_action action;
	const char *path;
	const struct pando_past_node *then, *now; /* one may be NULL */
	/* Of a create, as it is now; NULL if the plan has not seen it. */
	const struct pando_past_node *parent;
	bool follows_interim; /* an earlier step has given the node a temporary ACL */
	bool inherits_acl;    /* a create: its old ACL gives what an ancestor has lost since */
	bool narrows_acl;     /* likewise, but `then` keeps the identities that it names */
	bool is_recorded;     /* it writes a layer of a configuration; see past_config.h */
	/* For a create or a set. Clients fence with versions, so a deleted node must not start again at 0. */
	bool can_amend;
	bool persists;             /* it is a container now, and was persistent */
	int32_t version, aversion; /* lower bounds; 0 if the node has not been deleted since */
	int32_t sequence; /* its next sequence number after the plan; INT32_MAX if that must not be raised */
};

/* Whether the step is about a moved node that is no longer at its destination. */
static inline bool past_is_consumed(const struct past_step *step)
{
	return step->action == PAST_SKIP_CHANGED && step->then == NULL && step->now == NULL;
}

/* A parent whose next sequence number must be raised, or it would issue names again that it issued before. */
struct past_counter {
	const char *path;
	int32_t sequence;
	bool permitted; /* the caller has ADMIN on the node */
};

struct past_plan {
	struct past_step *steps; /* the writes in execution order, then the other steps */
	size_t write_count;
	size_t step_count;
	size_t unknown_count; /* PAST_SKIP_UNKNOWN steps, which make the restore incomplete */
	size_t conflict_count;
	struct past_counter *counters; /* if any is permitted, the first is */
	size_t counter_count;
	struct past_interim *interims; /* memory that steps point to */
	/* The plan deletes the whole subtree, because its root did not exist then or was ephemeral. */
	bool deletes_root;
	/* Not NULL: the caller may not read this node, then or now, and there are no steps. */
	const char *hidden;
};

/* Whether the path is /zookeeper or below it. */
bool past_is_system_node(const char *path);

/* How many nodes the plan deletes for good, besides the directories of keys. */
size_t past_plan_deletes(const struct past_plan *plan);

/* Whether a restore of `path` by this plan is so sweeping that a mistyped point must not be enough to start it. */
bool past_needs_force(const struct past_plan *plan, const char *path);

enum past_plan_flag {
	/* There is no chroot, so /zookeeper belongs to the server and is left alone. */
	PAST_HAS_SYSTEM_NODES = 1,
	PAST_CAN_AMEND = 2, /* the server has pando_multi_amend */
	/* Those of `lock --once-within` below the root, or jobs would run twice. */
	PAST_KEEPS_RUN_RECORDS = 4,
	PAST_KEEPS_CLOSED = 8,   /* see PAST_SKIP_REOPEN */
	PAST_REVERSES_ACLS = 16, /* except, in an undo, where the author has set the ACL */
};

/* Gives the step a copy of `then` with an ACL of its own. Returns that: zeroed, with room for `count` entries and the
 * end. The plan owns both. */
struct pando_acl *past_step_new_acl(struct past_plan *plan, struct past_step *step, size_t count);
/* Whether a plan gives the node its old type without replacing it. */
bool past_can_persist(
	unsigned flags, const struct pando_past_node *then, const struct pando_past_node *now);
/* Whether the node was recreated, and has a lower version than before. False for keys, whose clients use revisions. */
bool past_has_lower_version(const struct pando_past_node *then, const struct pando_past_node *now);
/* Raises the versions of a create or a set, given those of a node at its path that has been deleted since. */
void past_step_outrank(struct past_step *step, const struct pando_stat *deleted);
/* The next sequence number below a node. */
int32_t past_sequence_of(const struct pando_stat *stat);
/* Has the plan raise the next sequence number at the node's path. */
void past_plan_raise(struct past_plan *plan, const struct pando_past_node *node, int32_t sequence);
/* Whether the write needs an amend for its versions or its type. Without can_amend, the versions are lost. */
bool past_needs_amend(const struct past_step *step);
static inline bool past_amends(const struct past_step *step)
{
	return step->can_amend && past_needs_amend(step);
}

/* Plans the writes that turn `now` into `then`. Both need data and ACLs. Of an ephemeral node, a contender, a lease
 * or a lock delay, only the ACL is ever written. The nodes of a keyspace need their key_role. */
void past_plan_init(struct past_plan *plan, const struct past_state *then,
	const struct past_state *now, unsigned flags);
/* Likewise, but PAST_KEEPS_CLOSED does not apply to a path for which `reopens` is true. */
void past_plan_init_except(struct past_plan *plan, const struct past_state *then,
	const struct past_state *now, unsigned flags, bool (*reopens)(void *arg, const char *path),
	void *arg);
void past_plan_done(struct past_plan *plan);
/* Adds the steps and counters of a plan for a separate subtree. `sum` starts zeroed, and `part` must outlive it. */
void past_plan_append(struct past_plan *sum, const struct past_plan *part);

/* Whether the step deletes a key that the next one creates again. One transaction must have both. */
bool past_replaces_key(const struct past_step *step);
/* Whether the step creates or sets a key, or creates a directory of a keyspace. It then also gives a key
 * past_key_owner and the flags of `then`, and creates the directories above that are missing. */
bool past_is_key_write(const struct past_step *step);
/* The lease that a restored key gets back, or 0. A lock is never restored. */
int64_t past_key_owner(const struct pando_past_node *then);

/* Completes "PATH: ..." for a step that leaves something to the user; NULL for the others. Static. */
const char *past_step_reason(const struct past_step *step);

/* Completes "PATH: ..." if a step was refused with this result because of its lease; otherwise NULL. Static. */
const char *past_lease_refusal(const struct past_step *step, int result);

/* A stable name for JSON and for people, such as "set-acl". Static. */
const char *past_action_name(enum past_action action);

/* Follows a lock's path in that of the record of its last run. */
#define PAST_RUN_RECORD_SUFFIX ".last-run"

/* ---- past_txn.c ---- */

/* Whether this change, made by somebody else, stops a restore. Ephemeral nodes and /zookeeper do not count,
 * nor does the coming and going of leases, leased keys and the directories of keys. */
bool past_interferes(const struct pando_change *change, bool has_system_nodes);

#endif
