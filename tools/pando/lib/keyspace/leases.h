/* The lease behind a key's ephemeral owner, for people. In Consul's dialect it is a session. */
#ifndef PANDO_TOOL_LEASES_H
#define PANDO_TOOL_LEASES_H

#include "common/locks/lock_guess.h"
#include "tools/pando/lib/tree/keyspaces.h"

struct lease_name {
	int64_t owner;
	char id[40];    /* as its API writes it; empty if the lease could not be read */
	char name[120]; /* of Consul's session, or empty */
	int64_t ttl_ms; /* 0 for none */
	bool is_session;
};

/* The leases of one keyspace, which are read when the first is wanted. Starts zeroed. */
struct leases {
	struct lease_name *all; /* by owner */
	size_t count;
	bool is_loaded;
};

/* Names the lease of the key at `path`, as far as the caller may know it, and prints no error. The history is asked for
 * one that has ended, unless `zxid` is 0. `zxid` is that of a change in which the key had the lease. */
struct lease_name lease_name_of(
	struct app *a, struct leases *leases, const char *path, int64_t owner, int64_t zxid);
void leases_done(struct leases *leases);
/* After a revocation: names Consul's sessions that have no TTL. They have no owner either, so nothing ends them. */
void leases_warn_of_endless(struct app *a);

/* Prints, for example: lease 694d7a... with a TTL of 1 min, or: session 0b3c...-... "web-1". */
void lease_show(struct out *o, const struct lease_name *lease);
/* Prints the keys "lease" and "leaseName". */
void lease_json(struct out *o, const struct lease_name *lease);

/* lease_name_of and lease_show, for a key that exists. */
void lease_show_of(struct app *a, const char *path, int64_t owner);

/* One lock, election or semaphore. */
struct lock_summary {
	size_t holders, waiters;
	/* These describe the first holder. */
	char id[200];
	int64_t fence, since_ms; /* when it joined */
	/* Its node, for rt_free. NULL if it has none, or if it did not queue, so that it has held since it joined. */
	char *node;
	int64_t czxid, owner;
	int64_t pzxid; /* of the lock's node, or 0 */

	enum lock_guess guess;
	int64_t waiting_since_ms; /* of the first waiter */
	bool is_timed;            /* see lock_is_timed */
	bool has_leases;          /* of a semaphore of ZooKeeper's kind */
};

/* The command holders, for a path that has no contenders of ZooKeeper's kind. It prints nothing outside a keyspace. */
[[nodiscard]] int key_holders(struct app *a, const char *path);
/* Begins to read the lock at exactly this path, in a keyspace that has been loaded. */
struct walk *key_lock_begin(struct app *a, const char *path);
/* Completes that, and frees the walk. OK, or a status after a message. */
[[nodiscard]] int key_lock_summary(struct app *a, const char *path, struct walk *w,
	struct leases *leases, struct lock_summary *ret);
/* Asks early since when a locked key is held, which its summary needs. The caller calls history_prefetch_done. */
void key_lock_prefetch(struct app *a, const char *path, const struct pando_stat *stat);
/* Warns if the path is a Consul lock that is in its lock delay. OK, or a status after a message. */
[[nodiscard]] int key_warn_of_delay(struct app *a, const char *path);
/* The command revoke, which in a keyspace fails and names the remedy. Elsewhere it does nothing. */
[[nodiscard]] int key_revoke(struct app *a, const char *path);

#endif
