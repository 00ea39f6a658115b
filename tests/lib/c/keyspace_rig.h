/* A state with a keyspace for tests: it applies requests, keeps the rows that a state file would have, and has a second
 * member that applies the same entries and is never reloaded. */
#ifndef PANDO_TESTS_KEYSPACE_RIG_H
#define PANDO_TESTS_KEYSPACE_RIG_H

#include "daemon/core/state/keys/keyspace.h"
#include "daemon/core/state/state.h"
#include "tests/lib/c/make.h"

#define RIG_HASH "AAAAAAAAAAAAAAAAAAAAAAAAAAA=" /* of every user's digest identity */

struct keyspace_rig {
	struct state *state;
	struct state *replica;           /* NULL after rig_go_alone */
	struct feed_batch fb;            /* of the last entry, with provenance */
	struct keys_space space;         /* of the requests that follow */
	struct make_list identities;     /* likewise */
	uint8_t level;                   /* likewise */
	struct state_deletions forecast; /* for the last entry */
	uint64_t few_deletions;          /* that it ignores; 0 at first */
	int64_t zxid;
	int64_t time_ms;
	int64_t session_id;
	uint64_t number;
	struct store_fold *fold;
	struct rig_rows *rows;
};

/* What became of a request. It is valid until the next entry. */
struct rig_reply {
	int32_t err;   /* codes zk; of a multi, that of the operation that failed */
	uint8_t limit; /* enum cost_limit */
	struct keys_header header;
	struct rt_slice body; /* after the header */
};

/* With a session, and the root /etcd or /consul, which does not exist yet. Requests come through a port. */
void rig_init(struct keyspace_rig *r, uint8_t dialect);
void rig_done(struct keyspace_rig *r);
/* For large trees: no replica, and no rows any more. */
void rig_go_alone(struct keyspace_rig *r);
/* The requests that follow have this digest identity; NULL for none, "super" for the super user's. */
void rig_login(struct keyspace_rig *r, const char *user);
/* The keyspace, or NULL. */
const struct keyspace *rig_keyspace(const struct keyspace_rig *r);

/* Loads the rows into a new state. NULL if that refuses them. edit: may change each row of a node first; or NULL. */
struct state *rig_load(const struct keyspace_rig *r, void (*edit)(struct disk_nodes *row));
/* Replaces the state by what the rows give, and asserts that nothing differs. */
void rig_reload(struct keyspace_rig *r);
/* Restores the state at that zxid, as from a backup, and opens a new session. */
void rig_restore(struct keyspace_rig *r, int64_t zxid);

/* Applies a request with any body. */
struct rig_reply rig_request(struct keyspace_rig *r, int32_t op, struct rt_slice body);
/* Applies a PRUNE. */
void rig_prune(struct keyspace_rig *r);
/* Applies the leader's decision that a lease has expired. */
void rig_expire(struct keyspace_rig *r, const struct disk_entry_lease_expire *e);

/* Each applies one request of schema/keys.def. */
struct rig_reply rig_txn(struct keyspace_rig *r, struct keys_txn txn);
struct rig_reply rig_grant(struct keyspace_rig *r, struct keys_lease lease);
/* op: KEYS_REVOKE or KEYS_RENEW. */
struct rig_reply rig_lease(struct keyspace_rig *r, int32_t op, int64_t id);
struct rig_reply rig_compact(struct keyspace_rig *r, int64_t revision);
struct rig_reply rig_open(struct keyspace_rig *r, int64_t min_revision);

/* Each applies one of ZooKeeper's requests. */
struct rig_reply rig_create(
	struct keyspace_rig *r, const char *path, const char *data, int32_t flags);
struct rig_reply rig_set(struct keyspace_rig *r, const char *path, const char *data);
/* Deletes the node, whatever its version. */
struct rig_reply rig_delete(struct keyspace_rig *r, const char *path);
/* Gives world_perms to everybody, and all permissions to `user` (as in rig_login) unless that is NULL. */
struct rig_reply rig_set_acl(
	struct keyspace_rig *r, const char *path, int32_t world_perms, const char *user);

/* These build parts of transactions. Their results live until rig_done or rig_forget. */
struct keys_op rig_put(struct keys_put put);
struct keys_op rig_range(struct keys_range range);
struct keys_op rig_remove(struct keys_delete delete);
struct keys_op rig_nest(struct keys_txn txn);
struct rt_vec rig_ops(const struct keys_op *ops, size_t count);
struct rt_vec rig_compares(const struct keys_compare *compares, size_t count);
/* Formats as rt_buf_fmt does. A NUL follows the text, which lives as long as those parts. */
__attribute__((format(printf, 1, 2))) struct rt_slice rig_text(const char *format, ...);
/* Frees all of those. */
void rig_forget(void);

#define RIG_VEC(function, type, ...)                                                               \
	function((type[]){ __VA_ARGS__ }, sizeof((type[]){ __VA_ARGS__ }) / sizeof(type))
#define RIG_OPS(...) RIG_VEC(rig_ops, struct keys_op, __VA_ARGS__)
#define RIG_COMPARES(...) RIG_VEC(rig_compares, struct keys_compare, __VA_ARGS__)

#endif
