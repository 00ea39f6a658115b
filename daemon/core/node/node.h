/* The node: raft, the clock of the sessions, and apply. Pure: events in, a list of effects out; the time stands in the
 * events; there is no other time.
 *
 *     node_new with a new state or a loaded one; node_recover for each entry of the log in order, node_seal now
 *     and then and at the end; node_step(START)
 *     then, in every turn: node_step for whatever has happened, at least a TICK; node_effects, and do them;
 *           while node_ready(n): node_apply under the tree's lock, hand the batch to the feed's consumers
 *
 * A server that is alone has committed all that its log holds, and applies it while it reads it back. A member of an
 * ensemble learns from the leader what of it is committed: what is behind its state file is applied after START.
 *
 * Ownership: an event's memory is borrowed for the call, but for the proposals' chunk (below). Effects are
 * valid until the next call. One thread at a time. */
#ifndef PANDO_NODE_H
#define PANDO_NODE_H

#include "daemon/base/feed.h"
#include "daemon/core/node/node_budget.h"
#include "daemon/core/raft/raft.h"
#include "daemon/core/server/srv_message.h"
#include "daemon/core/state/state.h"
#include "schema/runtime/rt_err.h"

struct node;

struct node_config {
	uint32_t server_id;
	uint32_t
		tick_ms; /* how often TICK comes while there are sessions; longer gaps are the server's own stall */
	int64_t heartbeat_ms; /* see raft_config; 0 for the default */
	int64_t election_ms;  /* likewise */
	uint64_t hash_seed;
	struct budget budget; /* zeroed: none */
	int64_t wall_ms;    /* newest stamp that the state has */
	uint32_t level;     /* of apply that the state's entries needed; 0 with a new state */
	uint32_t level_max; /* the newest that this server admits to; 0: all that it knows */
	uint16_t
		entry_flags; /* bits of enum disk_entry_flag: what this server, as the leader, allows */
	/* Containers and nodes with a time to live: how often to look for those that are due (0 for never), how many
	 * may go in a minute, and the age at which a container goes that never had a child (0 for none). */
	int64_t expire_every_ms;
	int64_t expire_per_minute;
	int64_t never_used_ms;
	bool never_starts;  /* it only reads a log back, for an offline command */
	bool never_expires; /* sessions and nodes: the tree is only inspected */
	/* Of an ensemble: entry_members in force at the state's index; or, as long as no entry has ever named
	 * them, those of the configuration. Copied. Null: this server is alone. */
	struct rt_slice members;
	uint64_t members_index; /* of the entry that named them; 0: none did */
	struct rt_slice lines;  /* of the configuration, as server_line records; copied */
	bool reconfig_enabled;  /* if not, the members follow the lines: see node_lines.h */
	uint32_t leader_priority;
	uint64_t applied_term;  /* of the state's last entry; 0 with a new state */
	uint64_t
		differs_index; /* what node_status said of this state in an earlier life; 0: nothing */
	bool displaced;        /* likewise */
	bool unconfirmed;      /* see K4 in node_claims.c */
	uint32_t configured_voters; /* whose majority confirms the tree */
};

/* Takes the state over. */
struct node *node_new(const struct node_config *config, struct state *state);
void node_free(struct node *n);

/* An entry read back from the log, in order of writing, before START. Alone: the same apply as for live ones,
 * into fb; what the state has already is passed over. PANDO_ECORRUPT (also for a gap) or PANDO_EFORMAT with
 * text. */
int node_recover(struct node *n, uint64_t index, uint64_t term, struct rt_slice payload,
	struct feed_batch *fb, struct rt_err *ret_err);
/* The entries that come next, at most STATE_EXPECT_MAX: what they need is then on its way from memory. Only a hint. */
void node_expect(const struct node *n, const struct rt_slice *payloads, uint32_t count);
/* The log was begun anew behind a state that came from another server: entries recovered until now count no more. */
void node_recover_reset(struct node *n);
/* Before START: replaces node_config.members, which came from the configuration. Copied. */
void node_recover_members(struct node *n, struct rt_slice members);
/* In place of START, where no leader will ever say what is committed: a log is looked at, or a new ensemble begins
 * from it. Applies up to max of the entries that wait for that word into fb, as if it had been given; *ret_more: some
 * are left. */
int node_recover_rest(struct node *n, uint32_t max, bool *ret_more, struct feed_batch *fb,
	struct rt_err *ret_err);
/* After that: the state becomes that of a server alone, as of an entry `index` that nobody ever wrote. With
 * wait_ms above 0, the new ensemble serves nobody until it has had a leader for so long. Each call fills one
 * batch, and returns whether another call must follow. The cursor starts at 0. */
bool node_leave_ensemble(struct node *n, uint64_t index, int32_t wait_ms, uint32_t *inout_cursor,
	struct feed_batch *fb);
/* The same for a copy that is only inspected: sessions stay. */
void node_forget_members(struct node *n, uint64_t index, struct feed_batch *fb);
/* Completes a batch that was filled by these: see state_seal. */
void node_seal(struct node *n, struct feed_batch *fb);
/* The newest entry applied. */
uint64_t node_applied_index(const struct node *n);

enum node_event_kind {
	NODE_START =
		1, /* the log is read back: hs is what it said, index where it stands; ensemble_id, damaged */
	NODE_TICK,
	NODE_PROPOSALS, /* a turn's entries of one shard, see base/proposals.h */
	NODE_DURABLE,   /* the log has synced that write, and those before it */
	NODE_TOUCHES,   /* answers to `ask`, or a connection's end */
	NODE_BARRIER, /* shard waits until all is applied that anybody was told by now: node_next_passed */
	NODE_RECEIVED, /* message, from the server `peer` */
	NODE_CONNECTED, /* what is sent to `peer` from now on arrives; what was sent before may not have */
	NODE_LOST, /* the connection to `peer` broke, and a new one was refused: its process may have exited */
	NODE_FETCHED, /* entries, count: raft_fetched for `peer` */
	NODE_PIECE, /* piece of the state for another server: raft_piece; its members are filled in here */
	NODE_TAKEN,     /* the piece was kept: transfer, and offset in number */
	NODE_NOT_TAKEN, /* the last piece did not make a state that is whole: see node_install */
	NODE_FORGET,    /* the log lets go of everything up to index */
	NODE_MET, /* `peer` said hello: its folder_id, in number its newest level, in message its configured lines */
	NODE_RECONFIG,  /* a client of shard wants other members: message is a reconfig_request */
	NODE_ROOM,      /* this server's disk is nearly full (number 1), or is not (0) */
	NODE_RECEIVING, /* part of a message from `peer` has arrived */
	NODE_BACKLOG, /* its state file is too far behind for its memory budget (number 1), or is not (0) */
	NODE_HAND_OVER, /* this server is about to stop: somebody else should lead */
	NODE_CLAIMED, /* `peer` is of another ensemble, which has this server as a member; number 1: and a quorum */
	NODE_LEASES, /* a shard's lease_query, which the node takes over: node_next_lease_answer */
	NODE_FLUSH_STALL, /* its clients' writes are stopped until a flush ends (number 1), or are not (0) */
	NODE_FLUSH_PROGRESS, /* meanwhile, the state file has taken another slice */
};

struct node_event {
	enum node_event_kind kind;
	int64_t now_ms;  /* monotonic */
	int64_t wall_ms; /* since 1970; stamped into entries */
	struct raft_hard_state hs;
	uint64_t index;
	uint64_t write;
	uint32_t shard;
	/* The entries and the chunk that they lie in; the node writes the time into them and keeps a reference
	 * of its own on the chunk as long as it needs them. */
	uint8_t *proposals;
	size_t proposals_len;
	struct raft_chunk *chunk;
	const struct node_touch *touches;
	size_t touch_count;
	struct lease_query *lease_query;
	const uint8_t *ensemble_id;
	bool damaged; /* something durable is missing from the log, or all of it: see raft_recovered */
	const uint8_t *folder_id;
	uint64_t caller_life; /* of a MET on the connection that carries the peer's messages: its process; else 0 */
	uint64_t number; /* of a BARRIER, of one shard they rise; or a RECONFIG */
	/* Of a RECONFIG: its client's session and that write's number, when the client numbers them; else 0. */
	int64_t session_id;
	int64_t write_number;
	uint32_t peer;
	struct rt_slice message;
	const struct raft_entry *entries;
	uint32_t count;
	const struct raft_piece *piece;
	uint64_t transfer;
};

struct node_ask {
	uint32_t shard;
	uint32_t generation;
	int64_t session_id;
};

/* The connection to a peer carries nothing. If it is still open, it is to be closed and dialled again. */
struct node_redial {
	uint32_t peer;
	bool both_ways;  /* close the one from that peer too */
	bool has_worked; /* the peer had answered on it, so this is news */
};

struct node_effects {
	/* To the log, in this order, and then a sync; NODE_DURABLE with the write's number is the answer. */
	uint64_t write; /* 0: nothing */
	bool hard_state_dirty;
	struct raft_hard_state hard_state;
	uint64_t persist_first;
	uint64_t persist_count; /* raft_entry_at through node_entry */
	/* Ask these shards for their newest touch of these sessions; NODE_TOUCHES is the answer. */
	const struct node_ask *asks;
	size_t ask_count;
	/* To other servers, each when its write is durable; NODE_FETCHED answers a fetch. */
	const struct raft_message *messages;
	size_t message_count;
	const struct raft_fetch *fetches;
	size_t fetch_count;
	const struct raft_want
		*wants; /* pieces of the state for others: NODE_PIECE is the answer */
	size_t want_count;
	/* A piece of the state from another server, or NULL: NODE_TAKEN is the answer; for the last one,
	 * node_install or NODE_NOT_TAKEN. */
	const struct raft_piece *take;
	const struct node_redial *redials;
	size_t redial_count;
	bool members_changed; /* see node_member_at */
	bool save_members;    /* they are committed, and dynamicConfigFile should name them */
};

void node_step(struct node *n, const struct node_event *ev);
/* What is to be done since the last call. Also after node_applied, which may leave something. */
void node_effects(struct node *n, struct node_effects *ret);

/* A barrier that was passed, after node_applied: its shard and number, of each shard the newest; false when there is
 * none. */
bool node_next_passed(struct node *n, uint32_t *ret_shard, uint64_t *ret_number);

/* A query of NODE_LEASES that is answered, for its shard; NULL when there is none. */
struct lease_query *node_next_lease_answer(struct node *n);

/* A RECONFIG that is answered, and applied here: the code for its client; false when there is none.
 * ZK_CONNECTION_LOSS: there was no leader for too long, and nobody knows what became of it. */
struct node_reconfigured {
	uint32_t shard;
	uint64_t number;
	int32_t err;
};
bool node_next_reconfigured(struct node *n, struct node_reconfigured *ret);

/* The data folder that belongs to a member, by the newest entry; false when that is not known. */
bool node_folder_of(const struct node *n, uint32_t server_id, uint8_t ret_folder_id[16]);

/* Members by the newest entry that names them, committed or not: number i from 0 on, this server too; false
 * behind the last. The address is that of member_extra, valid until the next step. */
bool node_member_at(
	const struct node *n, uint32_t i, uint32_t *ret_server_id, struct rt_slice *ret_address);

/* When the next TICK is needed (monotonic); INT64_MAX for never. Coming much later than that counts as this
 * server's own stall. */
int64_t node_wake_at_ms(const struct node *n);

/* An entry that an effect names; valid until it is durable and applied. */
const struct raft_entry *node_entry(const struct node *n, uint64_t index);

/* Committed entries that wait for apply; not 0 either when node_apply has an error to tell. */
uint64_t node_ready(const struct node *n);
/* The memory that the first of them needs if it is a mass deletion, and otherwise 0. node_apply ends a batch before
 * such an entry, so a caller that asks before each batch misses none. */
uint64_t node_next_surge_bytes(const struct node *n);
/* Applies up to max entries and fills fb (cleared by the caller). The caller holds the tree's lock on the
 * write side. PANDO_EFORMAT or PANDO_ECORRUPT: this server must stop; what was applied before stands in fb. */
int node_apply(struct node *n, struct feed_batch *fb, uint32_t max, struct rt_err *ret_err);
/* After the lock is let go: sessions opened and closed reach the clock, entries their end. */
void node_applied(struct node *n, const struct feed_batch *fb, int64_t now_ms);
/* When all the work on a batch of more than LIMIT_APPLY_CHANGES is done: see raft_applied_many. */
void node_applied_many(struct node *n, int64_t now_ms);

/* The state that another server sent, loaded from its file, takes this one's place; state file and log are of
 * its index, durably. fb, cleared, gets the one change that tells of it. The caller holds the tree's lock, and
 * frees the old state, which is returned, without it. mark: as in the file. */
struct state *node_install(
	struct node *n, struct state *state, const struct feed_mark *mark, struct feed_batch *fb);
/* While a snapshot is being installed: exchanges the state for its stub (state_new_stub), or, before NODE_NOT_TAKEN,
 * the stub for the reloaded state. Nothing is applied in between. Otherwise like node_install. */
struct state *node_swap_state(struct node *n, struct state *state, struct feed_batch *fb);

/* state_age_indexes, under the write lock. */
void node_age_indexes(struct node *n);
/* While apply is paused, node_ready is 0. */
void node_pause_apply(struct node *n, bool is_paused);
/* Lowers this member's limit for the tree below its budget's; 0 lifts that. */
void node_cap_tree(struct node *n, uint64_t bytes);
/* Lowers the limit that the budget gives the tree by so much, until the next call. */
void node_withhold_from_tree(struct node *n, uint64_t bytes);

/* The log has everything up to here, synced: the state file may not have more. */
uint64_t node_durable_index(const struct node *n);
/* The lowest index that another server may still want from the log; UINT64_MAX for none. */
uint64_t node_pin(const struct node *n);
/* The same, of those that are catching up from a snapshot: see raft_catch_up_pin. */
uint64_t node_catch_up_pin(const struct node *n);

/* Until when this server has quiet clients (srv_quiet_until_ms, of all shards); the next tick tells the others. And
 * whether any member has some now. */
void node_note_quiet_clients(struct node *n, int64_t until_ms);
/* Whether one of this server's I/O threads does not run, although it has been woken. */
void node_note_hung_shard(struct node *n, bool hangs);
/* Apply waits for I/O threads that are at work, which counts as progress. */
void node_note_busy_shards(struct node *n);
bool node_has_quiet_clients(const struct node *n);

/* For shards, under the tree's lock. */
const struct state *node_state(const struct node *n);

/* How this server stands in its ensemble. */
enum node_role {
	NODE_LOOKING = 1, /* no leader is heard of */
	NODE_FOLLOWER,
	NODE_OBSERVER, /* a member without a vote */
	NODE_LEADER,
	NODE_ALONE, /* the only member */
};

#define NODE_MEMBERS_MAX 64u

/* Whether this server and another member hear each other. The numbers are those of a metric. */
enum node_link_state {
	NODE_LINK_UP,
	NODE_LINK_CONNECTING, /* not yet, but this server has only just started, or learned of the member */
	NODE_LINK_DOWN,
	NODE_LINK_UNKNOWN, /* or of no use, as between two observers */
};

struct node_member {
	uint32_t server_id;
	bool votes;
	/* Known to the leader only: */
	bool there; /* it was heard of lately */
	/* It is being sent the state, its log mends, or it has not said yet what it has; or who is a member is just
	 * being changed, and without the leader its vote might not count yet. */
	bool behind;
	uint64_t match; /* durable there */
	/* Known to every member, by probes: */
	enum node_link_state link;
	bool measured; /* it has answered a probe lately, so the next two are current */
	int64_t round_trip_ms;
	int64_t skew_ms; /* its wall clock is at least this far ahead of this server's; negative: behind */
	bool lines_differ; /* as in node_status; known to the leader only */
};

/* Why the members have not followed edited server lines yet. */
enum node_lines_wait {
	NODE_LINES_NO_WAIT,
	NODE_LINES_DISAGREE,    /* that server's lines differ from another member's */
	NODE_LINES_NO_MAJORITY, /* of the voters has been heard */
	NODE_LINES_OUTDATED,    /* the lines are older than the last reconfig */
	NODE_LINES_CATCH_UP,    /* a majority of the new voters, such as that server, has to */
	NODE_LINES_AGREED,      /* only for a few seconds to pass */
};

struct node_lines_status {
	enum node_lines_wait wait;
	uint32_t server_id;
};

/* The last time that this server gave up leadership, or tried to, for being slow. */
struct node_handover {
	uint64_t count; /* since the start */
	enum node_slowness {
		NODE_NOT_SLOW,
		NODE_SLOW_DISK,
		NODE_SLOW_NETWORK,
		NODE_STALLED_DISK, /* the remaining fields are not set */
	} reason;
	uint32_t to;
	int64_t own_ms, majority_ms; /* of a sync, or of a round trip */
};

struct memory_status {
	uint64_t tree_bytes;   /* see budget_tree_bytes */
	uint64_t occupied_bytes; /* see budget_occupied_bytes */
	uint64_t limit_bytes;  /* that the smallest member can hold; 0: there is no limit */
	uint32_t limit_server; /* that member */
	bool leader_backlogged;
	struct budget_verdict verdict;
};

struct node_status {
	struct memory_status memory;
	enum node_role role;
	uint32_t leader; /* also 0 when there is none: the role is NODE_LOOKING then */
	/* Why clients cannot write here now, as a person would say it; NULL when they can. Static text. */
	const char *not_serving;
	/* What stands here is sound, and only a leader is missing: who allows it may read, though it may be old. */
	bool may_read;
	/* Monotonic time at which this server last knew of a leader that had a majority behind it; INT64_MAX
	 * for one that is alone, negative for one that may vouch for nobody. Sessions live as of then.
	 * 0 for one that is not current, and has no reason yet to send clients elsewhere. */
	int64_t contact_ms;
	bool in_contact; /* that was recently: see contact_timeout_ms */
	uint64_t term;
	uint64_t last_index;
	uint64_t state_bytes; /* received of the whole state, while that is being sent; else 0 */
	uint64_t committed;   /* anywhere, as far as is known here */
	uint64_t applied;
	uint64_t bytes_in_flight;
	uint64_t foreign_bytes; /* of those, what its own clients have not sent */
	uint64_t cached_bytes;  /* of applied entries */
	uint64_t expired_sessions; /* since the start */
	uint64_t grace_expired_sessions; /* of those, at the end of a grace period */
	int64_t stalled_ms;        /* of this server, since the start */
	bool refuse_growth;        /* too few of the voters' disks have room */
	uint64_t unanswered;       /* writes of its clients that wait for a leader, or its answer */
	uint32_t level;            /* of apply that new entries need: what all members know */
	uint64_t
		digest_index; /* newest entry after which a majority had one state; 0: not compared yet */
	uint32_t
		digest_other; /* the last server that had another one, if digest_has_other; else 0 */
	bool digest_has_other;
	/* Entry after which this server's state was not the majority's: it serves nobody until its folder is made anew,
	 * and the driver has to remember that. 0: none. */
	uint64_t differs_index;
	bool mends; /* its log lacks what it had acknowledged: the others give it back, and it has no vote until then */
	uint64_t elections; /* terms that this server has seen begin since the start */
	uint8_t ensemble_id[16];
	bool claimed; /* lately, as a member of another ensemble, by this server: */
	uint32_t claimed_by;
	bool displaced;         /* and so it serves nobody; the driver has to remember that */
	bool is_empty;    /* the driver's, before there is a node: it has no data, and waits for an ensemble */
	bool unconfirmed; /* still as node_config said; the driver has to remember the end of it */
	uint64_t members_index; /* of the newest entry that names the members; 0: none does */
	int64_t election_ms;    /* the shortest election timeout in force */
	int64_t round_trip_ms;  /* to a majority and the leader; 0 if unknown */
	/* Sessions with a shorter timeout would be disconnected again and again, as slow as the links are; or 0. */
	int64_t session_floor_ms;
	int64_t clock_stepped_ms; /* sum of the steps of this server's wall clock since the start */
	int64_t log_ahead_ms; /* how far the last applied timestamp is ahead of that clock; or 0 */
	bool lines_differ; /* this server's configured lines do not match the member list */
	struct node_lines_status lines;
	struct node_handover handover;
	uint32_t member_count;
	struct node_member members[NODE_MEMBERS_MAX]; /* rising by number; this server too */
};
void node_status(const struct node *n, struct node_status *ret);
/* Brings a copy up to that time, so that a member whose core is stuck does not pass for ready. */
void node_status_age(struct node_status *st, int64_t now_ms);
/* Whether a request without a session does best to wait: this member cannot serve it now, but may soon. `stale` is for
 * a read that needs no leader. */
bool node_status_defers(const struct node_status *st, bool stale);

#endif
