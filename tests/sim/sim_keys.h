/* A keyspace in the simulator, in about one run of six.
 *
 *     sim_keys.c        clients on internal connections, as etcd's port has them, and what they are told
 *     sim_keys_load.c   the requests that they draw
 *     sim_keys_lock.c   their calls of etcd's Lock
 *     sim_keys_check.c  what entries do to keys and leases
 *     sim_keys_model.c  what they must do
 *
 * K1  a write's reply is the model's for its entry, which is newer than the request; no write is applied twice
 * K2  a read's reply is the model's at the revision that it names, which is not older than the request unless STALE
 * K3  a watch gets every event of its keys once and in order, also when it is resumed at another member
 * K4  a member calls a revision compacted only if it is, or if the member has had a reason to forget it
 * K5  no lease ends before its time to live has passed since its last acknowledged renewal was sent, by the world's
 *     true time
 * K6  once all is well, leases that are not renewed end, and watches catch up
 * K7  only the oldest contender gets the lock, it is woken for that, and it keeps the lock while its lease lives */
#ifndef PANDO_SIM_KEYS_H
#define PANDO_SIM_KEYS_H

#include "tests/sim/sim.h"

/* ---- sim_keys.c ---- */

/* Whether this run has a keyspace, whose znodes the model's tree cannot count. */
bool keys_are_used(const struct sim *sim);
/* Whether the client uses the keyspace. */
bool keys_are_used_by(const struct sim_client *c);
/* For sim_client.c. keys_end takes any client. */
void keys_begin(struct sim_client *c);
void keys_end(struct sim_client *c);
/* For net_connect: the member's end of the client's connection. */
struct inproc_client *keys_connect(const struct sim_client *c, struct inproc *p, uint32_t shard);
void keys_act(struct sim_client *c);
/* For sim_consul.c: sends a request on the client's connection. */
void keys_send(struct sim_client *c, int32_t op, struct rt_slice body);
/* Whether the client is connected, and all its requests are answered. */
bool keys_is_idle(const struct sim_client *c);
void keys_received(struct sim_client *c, struct rt_slice bytes);
void keys_lost(struct sim_client *c);
/* K6: whether the client's watch lacks an event from before that time. It takes any client. */
bool keys_watch_is_behind(const struct sim_client *c, int64_t since_us);

/* ---- sim_keys_load.c ---- */

struct keys_space keys_load_space(uint8_t flags);
struct keys_span keys_load_span(struct rt_rand *r);
/* A revision near those that can be read: mostly one of them, or one between two of them. */
int64_t keys_load_revision(struct sim *sim);
/* Appends the body of a read or a write, and returns its operation. */
int32_t keys_load_request(struct sim_client *c, struct rt_buf *body);

/* ---- sim_keys_lock.c ---- */

#define LOCKER_WATCHES (INT64_C(1) << 40) /* its watches' ids are above this */

struct locker *locker_new(const struct sim_client *c);
void locker_free(struct locker *l);
/* Appends its next request and returns the operation; 0 for none. */
int32_t locker_request(struct sim_client *c, struct locker *l, struct rt_buf *body);
/* Takes what follows the reply's header, which is nothing after an error. */
void locker_take_answer(struct sim_client *c, struct locker *l, struct rt_reader answer);
void locker_take_notice(struct locker *l, int64_t id);
void locker_hung_up(struct locker *l);
/* All watches of its connection have had their events up to that revision. */
void locker_check_progress(struct sim_client *c, const struct locker *l, int64_t revision);

/* ---- sim_keys_check.c ---- */

/* Whether a path lies below the keyspace's root, or in the list of keyspaces. The model's tree has no such znodes. */
bool keys_has_path(struct rt_slice path);
/* For the first member that applies an entry: each of its changes of such a path, and then its end. The first returns
 * whether the change stores a value that a client has sent. */
bool keys_check_change(struct sim *sim, const struct change *ch);
void keys_check_entry(struct sim *sim, int64_t zxid);
/* K5: a renewal that was sent then is acknowledged, or that entry expires the lease. They come in either order. */
void keys_check_renewal(
	struct sim *sim, const struct keys_lease *lease, struct lease_promise *p, int64_t sent_us);
void keys_check_expiry(
	struct sim *sim, const struct keys_lease *lease, struct lease_promise *p, int64_t zxid);
/* K4: the greatest revision that the member may call the oldest that it has. */
int64_t keys_oldest_allowed(const struct sim_server *s);
/* K6: whether a lease that was last renewed before that time is still there. */
bool keys_leases_overdue(struct sim *sim, int64_t since_us);
/* Whether a running member holds that session for the writes of keyspaces. */
bool keys_is_carrier(const struct sim *sim, int64_t session_id);

#endif
