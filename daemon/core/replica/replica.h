/* One member's event loops: the core's, which runs the node, and each shard's. A driver (daemon/run, or the simulator)
 * says when each runs, and supplies clocks, queues, the tree's lock, sockets and the disk as hooks.
 *
 * The core and each shard belong to one thread at a time, and share only the tree and the atomics below.
 *
 * R1  A batch is published under the write lock, so a shard that holds the read lock and has drained the feed has seen
 *     every change in the tree.
 * R2  A batch is reused only when every shard has passed it. Apply waits for that.
 * R3  No shard sleeps on a batch that concerns it. The core stores `tail` and then loads `watching`, and a shard stores
 *     `watching` and then loads `tail`, so at least one sees the other.
 * R4  A shard may wait for the read lock throughout a mass deletion, and cannot disconnect anybody meanwhile. So apply
 *     waits before such an entry until the pool has freed the memory for it.
 * R5  By R1, every read waits until its shard has answered the captured reads in the feed (srv_defer.c). So apply waits
 *     while those exceed one turn's replies, and other readers get a turn in between. It waits for no client.
 * R6  Likewise, every read and ping waits until its shard has turned the feed into events. So apply waits while that
 *     could be many more than a batch's. After a drain that took too long, it also waits while the feed has as many
 *     changes as the shard can send in good time. That counts the time until the ports' thread has taken its part,
 *     for which apply waits briefly. So a crowd slows the writers down, and costs no session.
 * R7  A client takes whatever it receives as a sign that its session lives, as it does a reply. So each flush begins by
 *     letting go of the connections whose contact has run out, however long the iteration has taken. */
#ifndef PANDO_REPLICA_H
#define PANDO_REPLICA_H

#include <stdatomic.h>

#include "daemon/core/node/members/node_admit.h"
#include "daemon/core/node/node_flow.h"
#include "daemon/core/recent/srv_key_history.h"
#include "daemon/core/recent/srv_ring.h"

struct replica_shard {
	struct replica *replica;
	struct srv *srv;
	struct srv_conditions given;            /* of this iteration */
	struct run_letter *probes, *due_probes; /* SRV_TOUCH, from this iteration and the last */
	atomic_ullong fed; /* batches seen; the driver sets UINT64_MAX when the shard has stopped */
	atomic_bool watching;
	atomic_llong quiet_until_ms;
	atomic_llong ran_us; /* when its own thread last made progress */
	atomic_ullong lasting_watches;
	atomic_ullong backlog_max; /* R6: changes in the feed; 0 for no limit */
	/* R6: apply waits for the ports' thread, at most until then; or 0. */
	atomic_llong hold_until_us;
	bool ports_are_behind; /* set by the flush hook: that thread has output to take yet */
	struct {
		int64_t began_us;
		uint64_t changes;
	} drain; /* the last */
	/* For the last flush, if that iteration had no other work; else 0. */
	uint32_t idle_watchers;
	struct {
		int64_t ran_us;
		uint32_t misses;
	} seen; /* by the core, at its last checks */
};

/* Messages become the callee's. may_inline: the work is small, so the caller may do it for a loop that sleeps. */
struct replica_hooks {
	int64_t (*now_us)(void *arg); /* monotonic */

	/* Called by the core. The first returns whether node_install or node_swap_state is due, and the second whether
	 * the driver's conditions have eased, so that the shards need waking. */
	bool (*begin_iteration)(void *arg);
	bool (*end_iteration)(void *arg, const struct node_status *st);
	void (*step)(void *arg, const struct node_event *ev); /* node_step, with the time */
	void (*effects)(void *arg, const struct node_effects *fx);
	/* Takes the write lock, and fills the batch by replacing the state, or else by node_apply. */
	void (*begin_batch)(void *arg, struct feed_batch *b, bool is_snapshot);
	void (*end_batch)(void *arg, const struct feed_batch *b); /* releases the lock */
	void (*write_lock)(void *arg, bool locked);               /* for work without a batch */
	void (*store_batch)(void *arg, const struct feed_batch *b);
	void (*to_shard)(void *arg, struct srv_message *m);
	void (*wake_shard)(struct replica_shard *sh, bool may_inline);

	/* Called by a shard. The first adds the driver's part of the conditions. */
	void (*conditions)(struct replica_shard *sh, struct srv_conditions *inout);
	void (*to_core)(void *arg, struct srv_message *m, bool may_inline); /* NULL only wakes it */
	void (*to_driver)(struct replica_shard *sh, struct srv_message *m); /* only borrows it */
	void (*read_lock)(struct replica_shard *sh, bool locked);
	struct srv_socket (*probe_socket)(const struct srv_conn *c);
	/* Sends output and closes finished connections, as srv_next_due gives them for that many watchers. Inline it
	 * may do less. Returns false if something is left. */
	bool (*flush)(struct replica_shard *sh, bool is_inline, uint32_t watchers);
};

struct replica {
	/* Set by the driver before the first shard is added, and borrowed. The rest starts as zeros. */
	struct replica_hooks hooks;
	void *arg;
	struct node *node;
	struct admit *admit; /* NULL without peers */
	struct srv_ring *ring;
	struct key_history *key_history;
	const struct budget *budget;
	uint64_t max_client_bytes; /* as configured; the budget may have less */
	bool read_only_mode;

	struct replica_shard *shards[LIMIT_IO_THREADS];
	uint32_t shard_count;
	struct pool pool;              /* the shards keep its size up to date */
	atomic_ullong tls_connections; /* likewise */

	struct feed_batch batches[LIMIT_FEED_BATCHES]; /* a ring, from `cleared` to `tail` */
	struct feed_batch spares[LIMIT_FEED_BATCHES];
	uint32_t spare_count;
	uint64_t cleared;
	uint64_t captured_bytes; /* of the ring */
	int64_t contact_check_ms, shard_check_ms;
	int64_t surge_deadline_ms; /* R4: when apply goes on regardless; 0 unless it waits */
	int64_t age_indexes_ms;    /* when that is next due; 0 while there are none */
	atomic_ullong tail;
	atomic_ullong feed_bytes; /* of the ring */
	atomic_bool is_full;      /* apply waits for a shard */

	/* The core's part of srv_conditions. */
	atomic_llong contact_ms, election_ms, session_floor_ms;
	atomic_int serves;
	atomic_bool protect_quiet;
	atomic_ullong sessions;
};

/* `sh` is zeroed and the driver's. The configuration's shard, zxid, ring, key_history and pool are filled in. */
void replica_add_shard(struct replica *r, struct replica_shard *sh, struct srv_config config);
/* Frees the feed, and the shards with their connections. */
void replica_done(struct replica *r);

/* An iteration of the core is: replica_receive and steps of the node for what has arrived, and replica_run. */
void replica_receive(struct replica *r, struct srv_message *m);
void replica_run(struct replica *r, bool is_inline);
/* Gives the shards the node's status before the first iteration. has_eased: as from end_iteration. */
void replica_publish(struct replica *r, const struct node_status *st, bool has_eased);
/* Carries out the effects of steps that no iteration follows. */
void replica_effects(struct replica *r);
/* When the core must run even if nothing arrives; INT64_MAX for never. */
int64_t replica_wake_at_ms(const struct replica *r);

/* When the shard that has not run for longest last did; 0 before all have. From any thread. */
int64_t replica_oldest_shard_us(const struct replica *r);

/* An iteration of a shard is: shard_begin, shard_receive and srv_input for what has arrived, and shard_run. That
 * returns true if the shard must run again. Otherwise it may sleep until input, a hook or srv_wake_at_ms wakes it. */
void shard_begin(struct replica_shard *sh);
void shard_receive(struct replica_shard *sh, struct srv_message *m);
bool shard_run(struct replica_shard *sh);
/* For wake_shard: sends the replies and events of the newest batch, if they are few. Returns as shard_run. */
bool shard_run_inline(struct replica_shard *sh);
/* Whether a shard that reads no more has nothing left that is worth waiting for. */
bool shard_may_stop(const struct replica_shard *sh);
/* Its last step. The clients can move at once, and the leader need not wait for this member about their sessions. */
void shard_stop(struct replica_shard *sh);

/* Within this module: pass on the node's answers, and a shard's messages. */
void route_from_node(struct replica *r);
void route_from_shard(struct replica_shard *sh);

#endif
