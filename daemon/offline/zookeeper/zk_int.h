/* Inside of daemon/offline/zookeeper. */
#ifndef PANDO_ZK_INT_H
#define PANDO_ZK_INT_H

#include "daemon/offline/zookeeper/zk_data.h"
#include "daemon/offline/zookeeper/zk_stream.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_set.h"
#include "schema/zookeeper_gen.h"

#define ZK_PASSWD_BYTES 16u
#define ZK_CONFIG_PATH "/zookeeper/config"
/* Far above any epoch that ZooKeeper reaches, and it leaves space for the one after. */
#define ZK_ZXID_MAX (INT64_MAX - (INT64_C(1) << 57))

static inline int64_t zk_epoch(int64_t zxid) { return zxid >> 32; }
static inline uint32_t zk_counter(int64_t zxid) { return (uint32_t)zxid; }

/* A hash map from ids to numbers. */
struct zk_map {
	struct rt_set set;
	uint64_t seed;
};

/* A digest that one of the files carries. */
struct zk_digest {
	int64_t zxid; /* 0 for none */
	uint64_t value;
	bool logged; /* the leader's, from a log; else this member's, from its snapshot */
	struct rt_buf place;
};

/* A load in progress. */
struct zk_loader {
	const struct zk_source *source;
	struct state *state;
	struct zk_history *history;
	struct rt_buf *notes;
	struct rt_err *err;

	uint32_t open_acl;
	uint32_t missing_acl;       /* stands in until the log says what a node's ACL is */
	struct zk_map missing_acls; /* by node id: the snapshot's offset of such nodes */
	struct zk_map old_owners;   /* by node id: the ephemeral_owner of TTL nodes from 3.5.3 */
	int64_t session_floor; /* the highest index from which pando would derive a known session id */

	int64_t fuzzy_zxid; /* the snapshot shows effects of transactions up to this one at least */
	uint64_t fuzzy_offset; /* where it shows that */
	bool compressed;       /* whether the snapshot is compressed */
	bool new_epoch;        /* the replay has crossed into another epoch */
	struct zk_digest snapshot_digest;
	struct zk_digest digest; /* of the tree as it is now, and not verified yet */
	uint64_t root_writes;    /* in this epoch */
	int64_t before_root_write; /* a zxid with a verified digest and a write to the root after it; or 0 */
};

/* zk_convert.c: between ZooKeeper's terms and pando's. */
void zk_map_init(struct zk_map *m, uint64_t seed);
void zk_map_done(struct zk_map *m);
/* The id must be new. */
void zk_map_put(struct zk_map *m, int64_t id, int64_t value);
/* False if the id is not there. */
bool zk_map_get(const struct zk_map *m, int64_t id, int64_t *ret_value);
/* Walks the values: start with *at = 0. False at the end. */
bool zk_map_each(const struct zk_map *m, uint32_t *at, int64_t *ret_value);
/* The password that ZooKeeper expects for a session. */
void zk_session_passwd(int64_t id, uint8_t ret[ZK_PASSWD_BYTES]);
/* Whether a node can have this path. Laxer than a create, since old releases were too. */
bool zk_path_usable(struct rt_slice path);
/* A path for a message: quoted, escaped and shortened. */
struct zk_quoted {
	char text[520];
};
struct zk_quoted zk_quote(struct rt_slice path);
/* What ZooKeeper stores of a node's Stat. */
struct zookeeper_stat zk_stat_of(const struct state_node *node);
/* The number of an ACL, with a reference for the caller. */
uint32_t zk_acl(struct state *s, struct rt_vec entries);
/* Adds a session, with ZooKeeper's password; corruption in z if there can be no such session. */
int zk_add_session(struct zk_loader *l, const struct zk_stream *z, int64_t id, int32_t timeout_ms);

/* zk_tree.c: walks of the whole tree. */
typedef int zk_visit_fn(void *arg, struct rt_slice path, const struct znode *n);
/* Visits parents before their children, and leaves out the role policy. Anything but 0 ends it, and is returned. */
int zk_walk(const struct state *s, zk_visit_fn *visit, void *arg);
/* ZooKeeper digests a path in its JVM's default charset. */
enum zk_charset { ZK_UTF8, ZK_ASCII, ZK_LATIN1, ZK_CHARSETS };
/* ZooKeeper's digest of the tree. old_owners may be NULL. */
uint64_t zk_tree_digest(
	const struct state *s, const struct zk_map *old_owners, enum zk_charset charset);

/* zk_snapshot.c: reads a snapshot into a new state. PANDO_EAGAIN: its writer did not finish it. */
int zk_read_snapshot(struct zk_loader *l, struct zk_stream *z);

/* zk_log.c: calls `visit` for each intact transaction, with the stream at the start of its record. */
typedef int zk_txn_fn(void *arg, const struct zk_stream *z, struct rt_slice txn);
/* Anything but 0 from `visit` ends it. A torn last record is a line in `notes`. */
int zk_read_log(struct zk_stream *z, zk_txn_fn *visit, void *arg, struct rt_buf *notes);

/* zk_replay.c: applies the transaction after the header; r is at its record. */
int zk_replay(struct zk_loader *l, const struct zk_stream *z, const struct zookeeper_txn_header *h,
	struct rt_reader *r);
/* Makes the snapshot's digest the one to verify, if it is the tree's as of the last zxid. */
void zk_adopt_snapshot_digest(struct zk_loader *l);
/* Compares the tree with l->digest, if there is one. */
int zk_verify_digest(struct zk_loader *l);

#endif
