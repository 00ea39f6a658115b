/* The leader's clock of the sessions: who is due, and how long this server stood still itself.
 *
 * A deadline that passes is a question, not an expiry: the shard that has the client is asked what it heard
 * last. Time in which this server stood still (a paused process, a long turn) is taken out of the count for
 * every session, since nobody could be heard in it. Pure; one thread. */
#ifndef PANDO_NODE_CLOCK_H
#define PANDO_NODE_CLOCK_H

#include "daemon/base/feed.h"
#include "schema/runtime/rt_heap.h"
#include "schema/runtime/rt_set.h"

#define CLOCK_STALLS 16u
#define CLOCK_ANY_SERVER UINT32_MAX

struct clock_session {
	int64_t id;
	/* Its deadline, on the clock that stops while the server stands still. Not queued while it is asked about or
	 * its expiry is on its way. */
	struct rt_heap_item due;
	uint32_t generation;
	int32_t timeout_ms;
	uint32_t server_id; /* that took the handshake, or CLOCK_ANY_SERVER */
	uint32_t shard;   /* that has its connection, or FEED_NO_SHARD */
	int64_t handshake_ms;   /* when the latest one was applied here; 0 if it came with a state */
	int64_t former_handshake_ms; /* likewise, the latest one before its latest move */
	int64_t moved_until_ms; /* until then, an earlier server's promise to the client may hold */
	uint64_t moved_index;   /* a server that has applied this knows of the latest move */
	uint64_t former;        /* the servers that it has moved away from, by their id modulo 64 */
	int64_t heard_ms; /* newest word of a shard of this server; 0 for none since the attach */
	int64_t earlier_ms; /* until when this server may have answered on an earlier connection; or 0 */
	int64_t alive_ms; /* the newest word of any member, or when this server began to lead */
	/* At the leader: members (by their place among them) that have no client of this attach, and so never
	 * will; and how often the others were asked since it was last heard of. */
	uint64_t silent;
	uint32_t asked;
	/* Likewise: members that have closed its connection, and have taken no handshake of it since. */
	uint64_t released;
	uint64_t owing;       /* likewise: members whose answer has yet to come */
	int64_t postponed_ms; /* until then, a promise of a member's earlier process may hold; or 0 */
	/* Not 0: the client has closed the connection of this attach, and had this grace period (node_grace.c). */
	int32_t grace_ms;
	struct rt_heap_item grace_due; /* on the same clock as `due` */
};

struct clock_stall {
	int64_t end_ms;
	int64_t length_ms;
};

struct node_clock {
	struct rt_set sessions;
	struct rt_heap queue;
	struct rt_heap grace_queue;
	uint64_t hash_seed;
	int64_t stalled_ms; /* in all */
	struct clock_stall stalls[CLOCK_STALLS];
	uint32_t stall_next;
};

void clock_init(struct node_clock *c, uint64_t hash_seed);
/* Forgets all sessions. */
void clock_clear(struct node_clock *c);
void clock_done(struct node_clock *c);

/* A session opened or attached: its full timeout from now. Its server is unknown until the caller sets it. */
struct clock_session *clock_set(struct node_clock *c, int64_t id, uint32_t generation,
	int32_t timeout_ms, uint32_t shard, int64_t now_ms);
/* This server leads from now on: everybody gets the full timeout. */
void clock_begin(struct node_clock *c, int64_t now_ms);
void clock_remove(struct node_clock *c, int64_t id);
struct clock_session *clock_find(const struct node_clock *c, int64_t id);

/* The server stood still for length_ms until end_ms. */
void clock_stalled(struct node_clock *c, int64_t end_ms, int64_t length_ms);

/* Whether its deadline has passed. Milliseconds are cut, not rounded: only one beyond the deadline is certain. */
bool clock_due(const struct node_clock *c, const struct clock_session *s, int64_t now_ms);
/* Takes out of the queue, and returns, a session whose deadline has passed; NULL when there is none. */
struct clock_session *clock_pop_due(struct node_clock *c, int64_t now_ms);
/* Back into the queue: heard of at heard_ms. True when that leaves it due still. */
bool clock_heard(struct node_clock *c, struct clock_session *s, int64_t heard_ms, int64_t now_ms);
/* It was heard of, though long ago, and is not to be expired: the question is asked again at that time. */
void clock_ask_later(struct node_clock *c, struct clock_session *s, int64_t at_ms);
/* When the next deadline is; INT64_MAX for never. */
int64_t clock_next_ms(const struct node_clock *c);

/* A second queue, for sessions in their grace period. An attach takes a session out of it. */
void clock_grace_at(struct node_clock *c, struct clock_session *s, int64_t at_ms);
/* Like clock_next_ms and clock_pop_due. */
int64_t clock_next_grace_ms(const struct node_clock *c);
struct clock_session *clock_pop_grace(struct node_clock *c, int64_t now_ms);

#endif
