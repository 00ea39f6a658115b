/* ZooKeeper's data directory as a state, and a state as ZooKeeper's data directory. schema/zookeeper.def describes the
 * files. Everything in them is input, and nothing here changes them. */
#ifndef PANDO_ZK_DATA_H
#define PANDO_ZK_DATA_H

#include "daemon/core/state/state_import.h"
#include "daemon/disk/store/store_file.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_err.h"

/* The subdirectory of dataDir and of dataLogDir that holds the files. */
#define ZK_SUBDIRECTORY "version-2"

struct zk_source {
	const struct store_fs *fs;
	const char *snapshot_dir; /* holds the files themselves */
	const char *log_dir;      /* likewise; may be the same */
	bool ignore_digest;
	uint64_t hash_seed;
	/* What a tree takes, or NULL for no limit; and the most that it may, with the record that is being read. */
	uint64_t (*tree_bytes)(const struct state_counts *counts);
	uint64_t max_bytes;
};

/* What zk_load has read. */
struct zk_history {
	bool has_snapshot;
	int64_t snapshot_zxid;
	uint32_t logs;         /* files */
	uint64_t transactions; /* replayed after the snapshot */
	int64_t last_zxid;
	int64_t last_time_ms; /* of the last transaction; 0 if none was replayed */
	int64_t epoch;        /* with last_zxid, what ZooKeeper's election compares */
	int64_t digest_zxid;  /* as of which the tree matched ZooKeeper's digest; 0 for none */
};

/* Reads the newest snapshot and the transactions after it. *ret_state is finished (state_import.h) and the caller's.
 * Its zxid is the start of an epoch that is so high that no zxid or session id can be issued a second time. Adds a line
 * to `notes` for each irregularity that loses no committed transaction.
 *   PANDO_ECORRUPT  corruption or a gap, with file and offset
 *   PANDO_ENOENT    there are no such files
 *   PANDO_ELIMIT    the tree is above max_bytes
 *   others          they cannot be read */
int zk_load(const struct zk_source *source, struct state **ret_state, struct zk_history *ret,
	struct rt_buf *notes, struct rt_err *ret_err);

/* Whether the directory can be listed, and has a file that is named like a snapshot, or like a log. */
bool zk_has_snapshots(const struct store_fs *fs, const char *dir);
bool zk_has_logs(const struct store_fs *fs, const char *dir);

/* Takes the bytes of a file in order. 0, or an error that ends the writing. */
typedef int zk_write_fn(void *arg, struct rt_slice bytes);
/* Writes the state as an uncompressed snapshot. Returns what `write` last returned. */
int zk_write_snapshot(const struct state *s, zk_write_fn *write, void *arg);

/* What a tree holds, as far as it matters when it changes systems. */
#define ZK_CENSUS_SCHEMES 8u
#define ZK_CENSUS_CLOSED 10u
struct zk_census {
	uint64_t nodes;
	uint64_t ephemerals;
	uint64_t containers;
	uint64_t ttl_nodes;
	uint64_t quotas;
	/* How many of the quotas are hard, and how many hard ones allow no further growth. */
	uint64_t hard_quotas, reached_quotas;
	uint64_t sessions;
	/* The sessions whose password is the one that ZooKeeper derives from the id. */
	uint64_t portable_sessions;
	uint64_t other_cversions; /* nodes whose cversion ZooKeeper would derive differently */
	uint64_t large_counters;  /* nodes whose next sequence number exceeds ZooKeeper's 31 bits */
	struct zk_over_limit {
		uint64_t nodes;
		char path[200]; /* of the first, cut off at that length */
	} over_limit[COST_LIMITS];
	/* Parents that are closed to somebody who may read a child, so that exists is refused on the way to it. */
	uint32_t closed_parents;                  /* at most ZK_CENSUS_CLOSED */
	char closed_paths[ZK_CENSUS_CLOSED][200]; /* of the first, cut off at that length */
	uint32_t largest_data;
	bool has_policy; /* of roles; its node is not counted */
	bool has_keyspaces;
	uint64_t keys;   /* of those; they count as nodes too */
	uint64_t leases; /* whose nodes are not counted */
	uint32_t scheme_count;
	struct zk_scheme {
		struct rt_slice name; /* valid as long as the state is unchanged */
		uint64_t nodes;
	} schemes[ZK_CENSUS_SCHEMES]; /* the first that ACLs name, except world, ip and digest */
};
/* Walks the whole tree. */
void zk_count(const struct state *s, struct zk_census *ret);

#endif
