/* Consul's sessions and locks in the simulator, in about one run of six. The keyspace of such a run has Consul's
 * dialect, and its clients use the connections of sim_keys.c.
 *
 *     sim_consul.c        the clients, what they believe, and what they are told
 *     sim_consul_model.c  what entries may do to keys and sessions, by Consul's documented rules
 *
 * C1  no two clients believe at once that they hold a lock. One believes so from the reply to its acquire until it
 *     sends a release or a destroy, or the TTL has passed since it sent its last acknowledged renewal
 * C2  a session expires no sooner than its TTL after its last renewal, and never if it has none
 * C3  nobody acquires a key within the lock delay after its holder's session has ended, and nothing else delays it
 * C4  keys and replies are the model's. LockIndex counts the holders since the key's last plain write
 * C5  a query's index covers every change of its keys, and no consistent read has a lower one than an earlier read
 * C6  a waiting query is woken by a change of its keys, and by no other
 * C7  once all is well, sessions that are not renewed expire, and every lock is acquired again
 *
 * Times are the world's true ones, less check_clocks_ms: a server's monotonic clock may drift, but only its wall clock
 * jumps. A session ends, and a lock is acquired, when the leader makes the entry. */
#ifndef PANDO_SIM_CONSUL_H
#define PANDO_SIM_CONSUL_H

#include "tests/sim/sim.h"

#define CONSUL_KEYS 6u
#define CONSUL_LOCKS 2u /* the first keys */

/* ---- sim_consul.c ---- */

/* Whether this run's keyspace is Consul's. */
bool consul_is_on(const struct sim *sim);
/* For sim_keys.c. A client has at most one request on its way, and acts only when it has none. */
void consul_begin(struct sim_client *c);
void consul_end(struct sim_client *c);
void consul_act(struct sim_client *c);
void consul_take_answer(struct sim_client *c, int64_t zxid, struct rt_reader *r);
void consul_take_notice(struct sim_client *c, struct rt_reader *r);
void consul_hung_up(struct sim_client *c);
/* C6, C7: what has not happened since all is well; NULL for nothing. members: a mask. */
const char *consul_debt(const struct sim *sim, uint32_t members);

/* ---- sim_consul_model.c ---- */

#define CONSUL_QUERIES 8u

/* In order. */
extern const char *const consul_keys[CONSUL_KEYS];

/* All keys from one revision on. */
struct consul_state {
	int64_t revision;
	struct keys_pair pairs[CONSUL_KEYS]; /* all zeros for a missing key */
	int64_t changed[CONSUL_KEYS];        /* the revision of its last put or deletion */
};

struct consul_session {
	struct keys_lease granted;
	int64_t renewed_zxid; /* 0 unless it lives */
	int64_t ended_zxid;
	struct lease_promise promise;
};

/* The replies that a write may get. */
struct consul_outcome {
	int64_t zxid;
	enum keys_status status; /* of a request about a session */
	uint32_t failures;       /* of an operation on a key: a bit for each enum keys_failure */
};

struct consul_lock {
	int64_t acquired_zxid;       /* by its latest holder */
	int64_t lost_zxid, delay_ms; /* the last end of a holder's session that had a lock delay */
};

struct consul_model {
	bool exists; /* the keyspace exists */
	struct consul_state *states;
	struct consul_session *sessions; /* the first has the id 1 */
	struct consul_outcome *outcomes;
	size_t state_count, session_count, outcome_count;
	struct consul_lock locks[CONSUL_LOCKS];
	uint32_t clock_steps;
	/* What the servers have done in the entry that is being checked. */
	struct consul_changes {
		uint32_t puts, deletes; /* masks of keys */
		int64_t ended;          /* a session, or 0 */
	} seen;
	int64_t reported_index[CONSUL_QUERIES]; /* the highest that any client has been told */
};

/* NULL unless consul_is_on. */
struct consul_model *consul_model_new(const struct sim *sim);
void consul_model_free(struct consul_model *m);
/* An id for a session that is yet to be created. */
int64_t consul_new_session_id(struct consul_model *m);
/* The keys after that entry, or at that revision. Valid until the next entry. */
const struct consul_state *consul_state_at(const struct consul_model *m, int64_t zxid);
/* NULL if that entry has not run a write. */
const struct consul_outcome *consul_outcome_of(const struct consul_model *m, int64_t zxid);
/* As keys_check_change and keys_check_entry. */
void consul_check_change(struct sim *sim, const struct change *ch);
void consul_check_entry(struct sim *sim, int64_t zxid);

#endif
