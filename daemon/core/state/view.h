/* Reading the replicated state: what a shard of the server may see of it.
 *
 * Everything here is read-only and takes no lock; the caller (daemon/run) holds the tree's lock on the read
 * side from the first call until it has stopped using every pointer and slice that it was given. A znode
 * pointer is valid only within one such hold. */
#ifndef PANDO_STATE_VIEW_H
#define PANDO_STATE_VIEW_H

#include <stdbool.h>
#include <stdint.h>

#include "common/policy/access.h"
#include "common/policy/accounts.h"
#include "common/text/ip.h"
#include "common/text/path.h"
#include "daemon/base/base_stat.h"
#include "daemon/core/state/op_table.h"
#include "daemon/core/state/state_pin.h"
#include "schema/runtime/rt_names.h"
#include "schema/wire_gen.h"

struct state;
struct znode;

/* The index of the newest entry applied. */
int64_t state_zxid(const struct state *s);
/* A sum over everything replicated: the same on all servers at the same zxid. */
uint64_t state_digest(const struct state *s);
/* Whether the tree is missing because a snapshot is being loaded. No client may read such a state. */
bool state_is_stub(const struct state *s);

/* Appends `shown`, the text of /zookeeper/config, with the client addresses that it hides. */
void state_print_full_members(const struct state *s, struct rt_slice shown, struct rt_buf *out);

/* The node at an absolute path, or NULL. Odd paths are simply not there (ZooKeeper: reads answer NONODE). */
const struct znode *state_find(const struct state *s, struct rt_slice path);
/* That node, or of those above it the nearest that is there; NULL for a path that does not begin at the root. Takes
 * little, however deep the path is. */
const struct znode *state_find_nearest(const struct state *s, struct rt_slice path);

/* In a tree that no cache holds, a lookup is mostly waiting: for the slot of its path, for the node, for its data. Here
 * the lookups of paths that come next wait together, at most STATE_EXPECT_MAX of them. Only a hint: nothing is kept. */
#define STATE_EXPECT_MAX 16u
void state_expect(const struct state *s, const struct rt_slice *paths, uint32_t count);
bool state_is_large(const struct state *s); /* otherwise that is not worth while */

void state_node_stat(const struct state *s, const struct znode *n, struct base_stat *ret);
/* Null and empty data are different. */
struct rt_slice state_node_data(const struct znode *n);
/* The block that a node's data are in, given all of them. Not for null data. */
static inline const struct rt_blob *state_data_block(struct rt_slice data)
{
	return (const void *)(data.p - offsetof(struct rt_blob, bytes));
}
/* Last part of the path; empty for the root. */
struct rt_slice state_node_name(const struct znode *n);
/* The node's access control list as an encoded vector of wire_acl. */
struct rt_vec state_node_acl(const struct state *s, const struct znode *n);

/* How many nodes there are under it, at any depth. */
uint32_t state_descendants(const struct znode *n);

/* Children, in no particular order; NULL at the end. */
const struct znode *state_first_child(const struct state *s, const struct znode *n);
const struct znode *state_next_sibling(const struct state *s, const struct znode *n);

/* A child that a reader has come to, to go on from under a later hold of the lock. Meanwhile no child moves: new
 * ones come before all others. */
struct state_place {
	uint32_t handle; /* 0 behind the last */
	int64_t id;
};
struct state_place state_first_place(const struct state *s, const struct znode *n);
struct state_place state_next_place(const struct state *s, const struct znode *child);
/* The child, or NULL when it has been deleted. */
const struct znode *state_child_at(const struct state *s, struct state_place place);
/* A number that no other node ever has. */
int64_t state_node_id(const struct znode *n);

/* An iterator over children in order (state_index.c), valid for one hold of the lock. */
#define STATE_SCAN_CHILDREN 16u  /* so few need no index */
#define STATE_SORT_CHILDREN 256u /* so many can do without one */
struct state_children {
	uint32_t examined; /* children looked at so far, not counting the binary search */
	int64_t count;     /* of children in the whole range; -1 if only a scan would tell */
	const struct state *state;
	const struct rt_name_range *range;
	const struct child_index *index;
	uint32_t chunk, slot;
	uint32_t few[STATE_SORT_CHILDREN];
};
/* Positions the iterator at the start of the range, which must outlive it. wanted: how many children the caller will
 * take at most. False while the index is being built: each call adds a slice to it, so call again under a later hold.
 * Safe beside other readers. */
bool state_children_open(const struct state *s, const struct znode *parent,
	const struct rt_name_range *range, uint32_t wanted, struct state_children *it);
/* The next child that may be in the range: the caller still applies rt_name_is_selected. NULL at the end. */
const struct znode *state_children_next(struct state_children *it);

/* The node's ACL, for access_decide. */
struct access_acl state_acl(const struct state *s, const struct znode *n);

/* The upper half of the nonce of a carrier's session (srv_carrier.c). Apply does not look at it. */
#define STATE_CARRIER_NONCE UINT64_C(0x6361727200000000)
/* Likewise, if a session was last opened or renewed through the HTTP API, and so has no connection. */
#define STATE_HTTP_NONCE UINT64_C(0x6874747000000000)
/* Whether there is a session other than those of carriers. */
bool state_has_client_sessions(const struct state *s);

/* The policy of access by prefix, or NULL when there is none. */
const struct policy *state_policy(const struct state *s);
/* Whether a change of a node creates, rewrites or deletes the policy. */
struct change;
bool state_change_is_policy(const struct change *ch);
/* The text of the accounts; null if there are none. */
struct rt_slice state_accounts(const struct state *s);
/* Whether a change of a node creates or rewrites it. */
bool state_change_is_accounts(const struct change *ch);

#define QUOTA_ROOT "/zookeeper/quota"
/* ZooKeeper 3.10 refuses to write this node, and earlier releases cannot start with it. */
#define QUOTA_OF_ROOT QUOTA_ROOT "/zookeeper_limits"

/* The purges of the history, as a run of disk_history_purge; null if there has been none. */
#define PURGES_PATH "/zookeeper/purges"
struct rt_slice state_purges(const struct state *s);

/* base_stat as the protocol has it. */
/* -1 for a container, the milliseconds of a node with a time to live, 0 for any other. */
int64_t state_node_ttl_ms(const struct znode *n);
struct wire_stat state_wire_stat(const struct base_stat *st);
/* A node's Stat for clients that know WIRE_OWNER_CONTAINER and WIRE_OWNER_TTL. */
struct wire_stat state_marked_stat(const struct state *s, const struct znode *n);
struct wire_stat state_mark_stat(const struct base_stat *st, int64_t ttl_ms);

/* The body of the reply to a write that succeeded. */
struct result;
size_t state_answer_size(const struct result *r);
void state_answer_encode(struct rt_writer *w, const struct result *r);

/* The fixed limits on what one request may cost. */
enum cost_limit {
	COST_WITHIN_LIMITS,
	COST_ACL_ENTRIES,
	COST_ACL_BYTES,
	COST_AUTH_BYTES,
	COST_CHECKED_BYTES,
	COST_OLD_DATA_BYTES,
	COST_TXN_NODES,
	COST_TXN_BYTES,
	COST_LISTED_CHILDREN,
	COST_QUOTA_LEVELS,
	COST_QUOTA_BYTES,
	COST_EPHEMERALS,
	COST_EPHEMERAL_BYTES,
	/* What a write of a znode may not do in a keyspace. */
	COST_KEY_NAME,
	COST_KEY_BYTES,
	COST_KEY_DEPTH,
	COST_KEY_MODE,
	COST_KEY_CHILD,
	COST_KEY_DIRECTORY_DATA,
	COST_KEY_COUNTERS,
	COST_KEY_RESERVED,
	COST_KEY_ATTRIBUTES,
	COST_KEY_NO_LEASE,
	COST_KEY_LEASE_FULL,
	COST_LIMITS,
};
struct cost_limit_def {
	const char *text;   /* what is wrong */
	const char *notice; /* for the log, which adds the value */
	int64_t value;      /* 0 for a rule that has none */
	int32_t err; /* codes zk */
};
/* Of any but COST_WITHIN_LIMITS. Static. */
const struct cost_limit_def *cost_limit_def(enum cost_limit limit);
/* The error for a client. ZooKeeper's clients cannot take a code that they do not know. */
int32_t cost_limit_error(enum cost_limit limit, bool knows_over_limit);

/* The limit that would keep a client from creating such a node; it can have come from an import or an older release. */
enum cost_limit state_node_limit(const struct state *s, const struct znode *n, struct rt_slice path);

/* All that a shard admits a write by. Its weights are in bytes: its body, and what it does beyond that. */
struct write_survey {
	uint64_t memory; /* the most that it can add, with the answers that are kept for retries */
	uint64_t in_flight; /* against the writes that wait to be applied; at most WIRE_TXN_BYTES_MAX above the body */
	enum cost_limit limit; /* that the request is over, whatever the tree holds */
	bool decodes; /* if not, or if it is no write, apply would answer MARSHALLING_ERROR */
	bool grows;   /* it can make the tree or its ACLs larger: what a server with a full disk refuses */
	bool creates_transient; /* it adds ephemeral nodes or containers, and otherwise only their parents */
	bool names_quota;  /* one of its paths is within QUOTA_ROOT */
	bool names_policy; /* it is a single write of the policy or the accounts */
	uint64_t key_value_bytes; /* of a multi: the data that a KEYS_ATTRIBUTES follows, so that it must be a key's */
	uint32_t multi_ops;       /* 0 unless it is a multi that decodes */
	/* Of a KEYS_WRITE: */
	uint8_t keys_status; /* that apply would give it whatever the tree holds */
	bool only_releases;  /* its puts all release Consul's locks */
	bool is_small;       /* KEYS_SPACE_FLAG_SMALL */
};

/* identities: of the client. data_bytes: the most that a node is expected to hold. level: one that the state has
 * reached, so that the write is applied at that level or a later one. */
struct write_survey state_write_survey(
	int32_t op, struct rt_slice body, struct rt_vec identities, uint32_t data_bytes, uint32_t level);

struct state_counts {
	uint64_t nodes;
	uint64_t ephemerals;
	uint64_t sessions;
	uint64_t data_bytes;   /* of all data and paths: ZooKeeper's approximate data size */
	uint64_t shared_bytes; /* the part of those paths that only ancestors store (node_cost.h) */
	uint64_t directories;  /* nodes with a struct kids; may differ a little between members */
	uint64_t acl_bytes;    /* memory of the distinct ACLs */
	uint64_t index_bytes;  /* memory of the indexes of children; differs between members */
	uint64_t result_bytes; /* of numbered writes, remembered */
	uint64_t ended;        /* sessions that are gone, with results that are not */
	uint64_t keys;         /* idempotency keys, whose results count in result_bytes */
	uint64_t keyspace_keys;  /* of all keyspaces; they count as nodes too */
	uint64_t leases;         /* likewise */
	uint64_t keyspace_bytes; /* memory of those beyond that of nodes; differs between members */
};
void state_counts(const struct state *s, struct state_counts *ret);

struct state_deletions {
	uint64_t keys, ephemerals;
	uint64_t key_bytes; /* the keys' total length, roughly, plus that of an answer which repeats them */
};
/* The most that the entry would delete if it were applied next; zeros unless that is more than `few`, or as costly.
 * The payload may be malformed. The state is not changed. */
struct state_deletions state_forecast_deletions(struct state *s, struct rt_slice payload, uint64_t few);

/* Whether there is such a session, with this password, and the super user has not terminated it. */
bool state_has_session(const struct state *s, int64_t id, struct rt_slice passwd);

/* Calls visit with the path of each ephemeral node of a session, in no particular order. The slice lives for the
 * call. */
typedef void state_path_fn(void *arg, struct rt_slice path);
void state_each_own(const struct state *s, int64_t session_id, state_path_fn *visit, void *arg);

struct access_caller;
struct state_session_info {
	int64_t id;
	int32_t timeout_ms;
	uint32_t ephemerals;
	bool terminated; /* it waits for its expiry */
	bool is_carrier, is_http;
	struct rt_slice account; /* of its latest login, or empty; lives as long as the view */
	bool has_old_password;   /* so that dropping that password would end it */
};
/* False if there is no such session. */
bool state_session_info(const struct state *s, int64_t id, struct state_session_info *ret);
/* Whether the session exists, and the caller has every identity that it has. */
bool state_session_is_owned(const struct state *s, int64_t id, const struct access_caller *who);
/* Calls visit for each session with an id of at least `from`, in order of id, until it returns false. */
typedef bool state_session_info_fn(void *arg, const struct state_session_info *info);
void state_list_sessions(
	const struct state *s, int64_t from, state_session_info_fn *visit, void *arg);

/* What a session's numbered writes came to (schema/wire.def, results_response), also for some time after its end.
 * False for a session that is not known, or a wrong password. */
struct state_results {
	bool ended;
	int64_t last_number;
	int32_t count; /* from the number asked for on, as many as max_bytes hold, but at least one */
	size_t bytes; /* that they take */
	int64_t from;
	const struct ledger *ledger;
};
bool state_results(const struct state *s, const struct wire_results_request *q, size_t max_bytes,
	struct state_results *ret);
/* The elements, without their count. */
void state_results_encode(struct rt_writer *out, const struct state_results *r);

/* Calls visit for each session that has ephemeral nodes, in order of id, with their paths one by one;
 * path is NULL on the first call for a session. The slices live for the call. */
typedef void state_ephemeral_fn(void *arg, int64_t session_id, const struct rt_slice *path);
void state_each_ephemeral(const struct state *s, state_ephemeral_fn *visit, void *arg);

#endif
