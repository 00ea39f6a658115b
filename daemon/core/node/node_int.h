/* Inside of the node. Who does what:
 *
 *     node.c            life, events, effects, apply
 *     node_forward.c    what this server's clients wait for, on its way to the leader
 *     node_sessions.c   who is asked before a session ends
 *     node_ttl.c        the end of containers and TTL nodes
 *     node_entry.c      entries in memory of their own
 *     node_timeouts.c   that no handshake shortens a session's timeout
 *     node_grace.c      sessions that end early because their client has closed its connection
 *     node_renewals.c   renewals of leases, which are no entries
 *     node_clock.c      the deadlines
 *     node_time.c       timestamps of entries, and steps of the wall clock
 *     node_probe.c      round trips to the other members, and their clock skew
 *     node_links.c      peer connections that carry nothing
 *     node_claims.c     whether another ensemble has this server as a member
 *     node_digest.c     whether the others' states are the same
 *     node_memory.c     whether the tree fits every member's memory
 *     node_quiet.c      whether any member has quiet clients
 *     node_readiness.c  whether this member serves
 *     node_room.c       whether enough disks have room
 *     node_files.c      how the members follow their configuration files
 *     node_fitness.c    how well each member could lead
 *     node_transfer.c   when the leader hands over, and to whom
 *     node_members.c    who belongs to the ensemble, and what clients want of that */
#ifndef PANDO_NODE_INT_H
#define PANDO_NODE_INT_H

#include "daemon/core/node/node.h"
#include "daemon/core/node/node_clock.h"
#include "daemon/core/node/node_fitness.h"
#include "daemon/core/node/node_transfer.h"
#include "schema/disk_gen.h"
#include "schema/errors_gen.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_set.h"

/* ---- node_forward.c ---- */

#define HANDSHAKES_KEPT 4096u

struct node_forward {
	struct rt_list all; /* of struct waiting, oldest first */
	struct rt_set by_key;
	struct rt_list
		*next;  /* the first that was not sent in this stream; all when there is none */
	uint64_t bytes; /* of them all */
	uint64_t flight_bytes; /* sent, not applied */
	uint64_t stream;
	uint64_t number; /* of the last message in it */
	/* That the stream is for. */
	uint64_t term;
	uint32_t leader; /* or MEMBER_ID_NONE */
	/* Streams that come here. */
	struct forward_source {
		uint32_t from;
		uint64_t stream;
		uint64_t number;
	} sources[NODE_MEMBERS_MAX];
	uint32_t source_count;
	/* Handshakes that the log has, by nonce, the newest in each place; NULL before the first. */
	struct forward_handshake {
		uint64_t nonce;
		uint64_t index; /* 0: none */
	} * handshakes;
};

void forward_init(struct node *n, uint64_t stream);
/* Nobody waits any more. */
void forward_clear(struct node *n);
void forward_done(struct node *n);
/* An entry that must reach the leader, and whose result is this origin's; takes a reference on the chunk. Nothing
 * happens when it waits already. */
void forward_add(struct node *n, struct rt_slice payload, struct raft_chunk *chunk,
	struct feed_origin origin);
/* Whether anything has not been sent. */
static inline bool forward_has_unsent(const struct node *n);
/* A leader that is about to be one no more: what its clients wait for and is not applied waits with the rest. */
void forward_capture(struct node *n);
/* It is one no more. What other servers have sent here waits no longer: they send it to the next leader. */
void forward_deposed(struct node *n);
/* An entry is appended by this leader, or applied. A handshake that comes once more is left out from now on. */
void forward_note(struct node *n, uint64_t index, struct rt_slice payload);
/* This server leads from now on. */
void forward_lead(struct node *n);
/* Begins a new stream, from the oldest on. */
void forward_again(struct node *n);
/* Sends what can be sent. */
void forward_go_on(struct node *n);
/* An entry is being applied: whoever waits for it, waits no more, and the reads that it has passed are captured.
 * Returns who that is. */
struct feed_origin forward_applied(struct node *n, const struct raft_entry *e, struct feed_batch *fb);
/* Whether a client waits that comes back to that session, or one that gets a new one, which might be that. */
bool forward_has_attach(const struct node *n, int64_t session_id);
/* Handshakes wait no more: their shards get no result, even if they are applied. */
void forward_drop_handshakes(struct node *n);
void forward_receive(struct node *n, const struct peer_header *h, struct rt_reader *r);

/* ---- node_sessions.c ---- */

/* Takes the sessions from the node's state, at the start and from a snapshot. */
void sessions_adopt(struct node *n);
/* This server leads from now on. */
void sessions_lead(struct node *n);
/* A session was opened or attached. */
void sessions_handshake(struct node *n, const struct change_session *x, int64_t now_ms);
/* Time has passed: what is due, when this server leads. */
void sessions_tick(struct node *n);
/* A connection to or from that server has opened. is_replaced: by another process than the last one. */
void sessions_connected(struct node *n, uint32_t server_id, bool is_replaced);
/* Asks again what the earlier connections may have lost. Only in a NODE_TICK, which the effects follow at once. */
void sessions_repeat_questions(struct node *n);
/* At the leader: until when the session cannot expire for want of an answer from the member at that place, or because
 * of the processes that it cannot ask. Either may be in the past. */
int64_t sessions_awaited_until_ms(const struct node *n, const struct clock_session *s, uint32_t place);
int64_t sessions_postponed_until_ms(const struct node *n, const struct clock_session *s);
/* This process has a leader, or is one, and has not caught up since its start. */
void sessions_admitted(struct node *n);
/* Remembers the leader that reports of sessions go to, if there is one. */
void sessions_note_leader(struct node *n);
/* Proposes the expiry of the session's present generation. Only while raft_accepts. */
void sessions_expire(struct node *n, const struct clock_session *s);
void sessions_touched(struct node *n, const struct node_touch *touches, size_t count);
void sessions_receive_ask(struct node *n, const struct peer_header *h, struct rt_reader *r);
void sessions_receive_touched(struct node *n, const struct peer_header *h, struct rt_reader *r);

/* ---- node_ttl.c ---- */

/* This server leads, and clients can connect, from now on. */
void ttl_lead(struct node *n);
/* A leader proposes the end of the containers and TTL nodes that are due. */
void ttl_tick(struct node *n);
/* When it next looks for them; INT64_MAX for never. */
int64_t ttl_search_at_ms(const struct node *n);

/* ---- node_timeouts.c ---- */

/* For each entry that is about to be appended: raises the timeout of a handshake to that of its session. */
void timeouts_propose(struct node *n, uint8_t *payload, uint32_t bytes);
/* For each entry that is applied. */
void timeouts_applied(struct node *n, uint64_t index, struct rt_slice payload);
/* This member has begun to lead. */
void timeouts_lead(struct node *n);
void timeouts_done(struct node *n);

/* ---- node_grace.c ---- */

/* The client has closed its connection of that generation. grace_ms: that it had set; 0 for none. */
void grace_begin(struct node *n, int64_t session_id, uint32_t generation, int32_t grace_ms);
/* This server has begun or ceased to lead: grace periods begin anew, or are reported. */
void grace_role_changed(struct node *n);
/* A leader expires the sessions that are due, and any other member reports them. */
void grace_tick(struct node *n);
int64_t grace_wake_at_ms(const struct node *n);
/* The body of a CLOSED. */
void grace_receive(struct node *n, const struct peer_header *h, struct rt_reader *r);

/* ---- node_renewals.c ---- */

struct node_renewals {
	struct rt_list pending;
	struct rt_list answered; /* of struct lease_query */
	uint64_t number;         /* of this server's last query */
	/* As the leader of that term: the unapplied revocations up to the entry `scanned`. */
	uint64_t term, scanned;
	struct revocation *revocations;
	size_t revocation_count;
};

void renewals_init(struct node *n);
void renewals_done(struct node *n);
/* NODE_LEASES. */
void renewals_ask(struct node *n, struct lease_query *query);
/* The body of a LEASES or a LEASES_ANSWER. */
void renewals_receive(struct node *n, const struct peer_header *h, struct rt_reader *r);
/* Sends, serves and answers queries. Before leases_tick, so that those that have arrived count. */
void renewals_tick(struct node *n);
/* Whether that has work. */
bool renewals_are_due(const struct node *n);
/* When a leader has to look at its timeouts again; a sole voter has no heartbeats to wake it. */
int64_t renewals_wake_at_ms(const struct node *n);

/* ---- node_members.c ---- */

/* One that a client asks for. At the leader also those of other servers' clients. */
struct node_change {
	uint32_t from; /* the server that asks; this one: for a client of its own */
	uint32_t shard;
	uint64_t number; /* the shard's; of an own client's */
	struct disk_change_made name;
	struct rt_blob *request; /* encoded peer_reconfig, until it is answered */
	bool denied;             /* the client lacks permission: validate, but never propose */
	bool told;               /* the leader knows of it, or works on it */
	int64_t told_ms;         /* when that was; at first, when it was asked for */
	uint32_t leader;         /* the request only asks for this leader; or MEMBER_ID_NONE */
	bool transferring;       /* to that one, since this term */
	bool answered;
	bool sent; /* the answer, to another server, which asks again when it was lost */
	int32_t err;
	uint64_t index; /* that has to be applied before anybody is told */
};

struct node_changes {
	struct node_change *v;
	size_t count;
	size_t cap;
	uint64_t number;
	uint64_t asker;  /* random: answers to an earlier life of this server are none */
	uint64_t term;   /* of the leader that was told */
	int64_t look_ms; /* when the leader looks again by itself */
	/* folders that members have said hello with */
	struct node_folder {
		uint32_t server_id;
		uint8_t folder_id[16]; /* zeros: another one has taken its place since */
		uint64_t listed_index; /* of a list of members that has it; 0: none that is known */
		uint32_t level;
	} met[NODE_MEMBERS_MAX];
	uint32_t met_count;
};

#define MEMBERS_LAG_MAX 1024u /* entries by which a member that has caught up may lag */

void members_done(struct node *n);
/* At the leader: whether that other member is responsive and has nearly the whole log. */
bool members_has_caught_up(const struct node *n, uint32_t server_id);
/* Where it stands among the other members; member_count when it is none. */
uint32_t members_place(const struct node *n, uint32_t server_id);
/* A new entry names them. */
void members_learn(struct node *n);
/* What the leader does by itself: the first entry that names them, folders, votes for those who have caught up. */
void members_tick(struct node *n);
/* Whether no change of the members is on its way: who is one, a majority knows. */
bool members_settled(const struct node *n);
/* Whether this server leads and may append clients' entries. A new ensemble logs its member list
 * first, so that no session sees /zookeeper/config empty. */
bool members_accept_clients(const struct node *n);
void members_met(struct node *n, uint32_t server_id, const uint8_t folder_id[16], uint32_t level);
/* Whether a raft message has to be dropped for now. */
bool members_defer_resync(const struct node *n, const struct peer_header *h, struct rt_reader body);
void members_ask(struct node *n, const struct node_event *ev);
void members_receive_reconfig(struct node *n, const struct peer_header *h, struct rt_reader *r);
void members_receive_reconfigured(struct node *n, const struct peer_header *h, struct rt_reader *r);

/* ---- node_claims.c ---- */

struct node_claims {
	uint32_t server_id; /* of another ensemble, that has claimed this one last */
	int64_t until_ms;   /* so long that is reported */
	bool stopped;
	bool unconfirmed;
};

/* Whether the tree is unconfirmed, and this server with so many others is too few to confirm it. */
bool claims_await_more(const struct node *n, uint32_t others);
/* Call it when the members may have changed. */
void claims_confirm(struct node *n);
/* That server belongs to another ensemble, which has this one as a member. */
void claims_note(struct node *n, uint32_t server_id, bool with_quorum);
/* Fills in what concerns other ensembles, and overrules the rest when this server has stopped. */
void claims_status(const struct node *n, struct node_status *st);

/* ---- node_files.c ---- */

struct list;

struct node_files {
	struct node_file {
		uint32_t server_id;
		struct rt_blob *lines; /* server_line records; NULL for none */
		bool differs;          /* from the member list */
	} v[NODE_MEMBERS_MAX];
	uint32_t count;
	/* At the leader of that term: */
	uint64_t term;
	struct node_lines_status status;
	int64_t plan_ms; /* when to compare the files again */
	bool steady;     /* the files have called for a change, without a break, since: */
	int64_t steady_since_ms;
	/* The list that dynamicConfigFile was last checked against. */
	uint64_t saved_index, saved_digest;
	bool save; /* for the next effects */
};

/* That server, which may be this one, was started with these server lines. They are copied. */
void files_note(struct node *n, uint32_t server_id, struct rt_slice lines);
void files_done(struct node *n);
/* There is a new member list. */
void files_learn(struct node *n, const struct list *members);
/* Records in `after` which files a reconfig makes outdated. */
void files_note_reconfig(const struct node *n, const struct list *before, struct list *after);
/* At a leader that could change the members now. True if it has proposed a change, or is preparing
 * one: nobody else should be given a vote meanwhile. */
bool files_follow(struct node *n, const struct list *members);
void files_tick(struct node *n);
/* Fills in what concerns the files; st->members must be there. */
void files_status(const struct node *n, struct node_status *st);

/* ---- node_digest.c ---- */

#define DIGEST_POINTS 16u
#define DIGEST_RECENT 4096u /* entries after which this server still knows its own digest */

struct node_digests {
	struct digest_point {
		uint64_t index; /* 0: none */
		bool known;     /* this server's own */
		uint64_t mine;
		uint32_t count; /* of others */
		struct digest_report {
			uint32_t server_id;
			uint64_t digest;
		} others[NODE_MEMBERS_MAX];
	} points[DIGEST_POINTS]; /* by index / DIGEST_EVERY */
	struct digest_point probe; /* the one that the leader has asked for last */
	int64_t probe_ms;          /* when it asks next */
	struct digest_recent {
		uint64_t index, digest;
	} recent[DIGEST_RECENT]; /* by index */
	uint64_t compared;       /* the newest index at which a majority had one value */
	uint64_t differs_index;  /* where this server was found to be in the minority; 0: nowhere */
	uint64_t split_index;    /* where no majority had one value */
	uint32_t other;          /* who differed last from the majority, if has_other */
	bool has_other;
};

/* An entry was applied. */
void digest_note(struct node *n);
/* The leader has the states compared when that is due; after digest_soon it is. */
void digest_tick(struct node *n);
void digest_soon(struct node *n);
void digest_receive(struct node *n, const struct peer_header *h, struct rt_reader *r);

/* ---- node_quiet.c ---- */

struct node_quiet {
	int64_t own_until_ms;
	int64_t until_ms[NODE_MEMBERS_MAX]; /* by place in the list of members */
	bool told;                          /* what the others were last told, and when */
	int64_t told_ms;
};

/* Tells the other members, when that is due. */
void quiet_tick(struct node *n);
/* Takes a QUIET message. */
void quiet_receive(struct node *n, const struct peer_header *h, struct rt_reader *r);

/* ---- node_memory.c ---- */

struct node_memory {
	struct memory_peer {
		uint32_t server_id;
		uint64_t tree_bytes;
		bool backlogged;
	} peers[NODE_MEMBERS_MAX]; /* as each last said */
	uint32_t peer_count;
	bool backlogged;
	bool pauses_apply;
	uint64_t withheld_bytes;
	uint64_t cap_bytes; /* see node_cap_tree */
	int64_t tell_ms; /* when to tell the others again */
	struct memory_status status;
};

/* Brings the status up to date with the tree and the members. */
void memory_judge(struct node *n);
/* The same, and tells the others this server's limits when that is due. */
void memory_tick(struct node *n);
void memory_tell(struct node *n, uint32_t to);
void memory_note_backlog(struct node *n, bool backlogged);
/* The body of a LIMITS. */
void memory_receive(struct node *n, const struct peer_header *h, struct rt_reader *r);

/* ---- node_readiness.c ---- */

struct node_readiness {
	bool current;
	bool fell_behind; /* it was current once, and no longer is */
	bool flush_stalled;     /* see NODE_FLUSH_STALL */
	bool shard_hangs;       /* see node_note_hung_shard */
	int64_t flush_stall_ms; /* since when either is so, while the others could do without it */
	int64_t flush_progress_ms; /* of the last NODE_FLUSH_PROGRESS; 0 for none */
	/* Until it is current: */
	int64_t started_ms;
	uint64_t read_number; /* of the ReadIndex request under way; 0 for none */
	uint64_t read_index;  /* its answer; UINT64_MAX until that comes */
	int64_t read_ms;
	/* While it is: */
	int64_t progress_ms; /* when it last applied an entry, or had none to wait for */
	uint64_t goal;       /* the leader's commit index at goal_ms */
	int64_t goal_ms;
	/* As the leader: */
	uint64_t awaited;   /* the oldest uncommitted entry; 0 for none */
	int64_t awaited_ms; /* since when, or when the others were last told */
	bool cannot_commit; /* they have been told, and that entry is still not committed */
};

/* After every event. */
void readiness_look(struct node *n);
/* Whether this server's flush or one of its shards has stalled for too long, while the voter at that place was
 * fit to take its work. */
bool readiness_yields_to(const struct node *n, uint32_t place);
/* A follower stops serving then. */
void readiness_tick(struct node *n);
/* NODE_FLUSH_STALL. */
void readiness_note_flush(struct node *n, const struct node_event *ev);
/* Takes read_number and read_index of raft_effects. */
void readiness_note_read(struct node *n, uint64_t number, uint64_t index);
/* Entries have been applied, or a snapshot installed. */
void readiness_applied(struct node *n, int64_t now_ms);
/* Takes a STALLED message. */
void readiness_receive_stalled(struct node *n, const struct peer_header *h);
/* When it needs an event; INT64_MAX for never. */
int64_t readiness_wake_at_ms(const struct node *n);
/* Fills in whom this member serves, and why; st->session_floor_ms must be there. */
void readiness_status(const struct node *n, struct node_status *st);

/* ---- node_room.c ---- */

struct node_room {
	uint64_t term; /* the last in which this server has told */
	bool mine;       /* this server's disk is nearly full */
	uint64_t others; /* likewise, by place among the members; at the leader */
	bool refuse;
	bool memory;     /* the budget is used up, as the others were last told */
	int64_t tell_ms; /* when to say it again */
};

/* This server's disk is nearly full, or is not. */
void room_note(struct node *n, bool full);
/* Tells it again when it is time, since a message may be lost. */
void room_tick(struct node *n);
/* The body of a ROOM. */
void room_receive(struct node *n, const struct peer_header *h, struct rt_reader *r);

/* ---- node_time.c ---- */

struct node_time {
	int64_t wall_ms;       /* of the event */
	int64_t offset_ms;     /* wall clock minus monotonic clock, as of the last step */
	int64_t stepped_ms;    /* sum of the steps since START */
	int64_t small_step_ms; /* when a small step may next be taken */
	int64_t unrecorded_ms; /* a step between time_read and time_settle */
	uint64_t
		step_index; /* of this leader's last CLOCK_STEP entry; 0 if the next entry must be one */
	uint64_t step_term;
	int64_t recorded_ms; /* when this leader last stamped an entry */
	int64_t applied_ms;  /* timestamp of the last entry applied */
};

/* At the start of every event: the wall clock at now_ms. time_settle follows once raft has the time. */
void time_read(struct node *n, int64_t wall_ms);
void time_settle(struct node *n);
/* The timestamp for an entry proposed now. */
int64_t time_stamp_ms(const struct node *n);
/* That entry is being proposed. Returns the flags that its timestamp needs. */
uint16_t time_propose(struct node *n, uint64_t index);
/* The time for state_next_due: now, or the state's own as long as it has not applied this leader's last step. False if
 * it has none yet. */
bool time_for_expiry(const struct node *n, int64_t *ret_time_ms);
/* While znodes wait to expire, a leader records the passing of time in empty entries. */
void time_tick(struct node *n);
int64_t time_wake_at_ms(const struct node *n);

/* ---- node_probe.c ---- */

#define PROBE_SAMPLES 3u
#define PROBE_LOST_MS 5000 /* without a reply, the next probe follows after this and a round trip */

struct node_probes {
	struct probe_peer {
		uint32_t server_id;
		uint64_t samples; /* replies so far */
		int64_t recent_ms[PROBE_SAMPLES];
		int64_t round_trip_ms; /* the shortest of those */
		int64_t skew_ms;       /* see node_member */
		int64_t sent_ms, answered_ms, due_ms;
		int64_t heard_ms; /* when any bytes last came from it */
		bool is_deaf;      /* its latest word is that nothing reaches it from here */
		int64_t worked_ms; /* when it was last heard without that, or else this record was made */
		int64_t known_ms;  /* when this record was made */
		uint64_t applied;  /* as it last said while this server did not lead */
		uint32_t pad_bytes; /* for the next probe */
		bool padded;        /* the latest one was */
		int64_t padded_ms;  /* its round trip, plus 1; 0 if unknown */
	} peers[NODE_MEMBERS_MAX];
	uint32_t count;
	int64_t round_trip_ms; /* see node_status */
};

/* Sends the probes that are due, and tells raft the round-trip time. */
void probe_tick(struct node *n);
/* A probe sent before may have been lost. */
void probe_connected(struct node *n, uint32_t server_id);
/* Bytes have come from that server, which the next probe will tell it. */
void probe_heard(struct node *n, uint32_t server_id);
void probe_receive(struct node *n, const struct peer_header *h, struct rt_reader *r);
void probe_receive_reply(struct node *n, const struct peer_header *h, struct rt_reader *r);
/* Fills in the measurements of the member that *ret names. */
void probe_status(const struct node *n, struct node_member *ret);
/* Pads the next probe to the member at that place, unless bytes is 0, and forgets the last padded one. */
void probe_pad(struct node *n, uint32_t place, uint32_t bytes);
/* The round trip to that member, of plain probes or of the padded one; -1 if it is unknown. */
int64_t probe_round_trip_ms(const struct node *n, uint32_t place, bool padded);
/* Whether the member at that place may not have applied that index when this server began to lead. */
bool probe_may_have_lagged(const struct node *n, uint32_t place, uint64_t index);
/* See session_floor_ms in node_status. */
int64_t probe_session_floor_ms(const struct node *n);

/* ---- node_links.c ---- */

#define LINKS_MAX (2 * NODE_MEMBERS_MAX) /* members, and admission's guests */

struct node_links {
	/* The connections that this server has dialled. One that has ended stays until it is found silent. */
	struct node_link {
		uint32_t peer;
		int64_t heard_ms;    /* when any bytes last came from the peer */
		int64_t answered_ms; /* when they last showed that it hears this server */
		bool has_worked;
		bool peer_is_deaf; /* since that answer */
	} v[LINKS_MAX];
	uint32_t count;
	int64_t tick_ms;
	struct node_redial redials[LINKS_MAX]; /* for the next effects */
	uint32_t redial_count;
};

/* A connection to that server has opened. */
void links_connected(struct node *n, uint32_t peer);
/* For every message; kind 0 for part of one. */
void links_heard(struct node *n, uint32_t peer, uint8_t kind, struct rt_reader body);
/* Gives up the connections that carry nothing. */
void links_tick(struct node *n);
int64_t links_wake_at_ms(const struct node *n);

/* ---- node.c ---- */

struct node_reading {
	uint32_t shard;
	uint64_t number;      /* the shard's */
	uint64_t raft_number; /* of the question */
	uint64_t index;       /* that has to be applied; UINT64_MAX: not known yet */
};

/* An entry read back from the log, of an ensemble. */
struct node_tail {
	uint64_t index;
	uint64_t term;
	struct raft_chunk *chunk; /* NULL: the state has it */
	struct rt_slice payload;
};

struct node {
	struct node_config config;
	struct rt_blob *first_members; /* config.members */
	uint32_t members
		[NODE_MEMBERS_MAX]; /* the others, by the newest entry that names them; rising */
	int64_t left_ms; /* when a process last ceased to be a member, as far as is known */
	uint32_t followed_id;   /* the latest leader that this server has followed, */
	uint64_t followed_term; /* and in which term; 0 for none */
	uint64_t admitted_term; /* see sessions_admitted */
	int64_t admitted_ms;
	uint64_t reconnected; /* members, by place, since the last sessions_repeat_questions */
	uint32_t member_count;
	uint64_t members_index; /* of that entry */
	uint64_t voters;        /* by place among them */
	bool votes;             /* this server does */
	bool leaves;            /* it is no member, or will not be one */
	bool arrived;           /* since its start, it has once been a member that had caught up */
	uint64_t arrival_index; /* with that: what was committed when it first heard a leader */
	bool members_changed;   /* since the last effects */
	uint8_t ensemble_id[16];
	struct state *state;
	struct raft *raft;      /* NULL before START */
	struct raft_status now; /* raft's, as of the last event */
	bool leads;
	uint64_t elections;
	bool has_known_leader; /* until then, a new term is part of the start */
	struct node_forward forward;
	struct rt_set unapplied_handshakes; /* complete only at a leader; see node_timeouts.c */
	struct node_renewals renewals;
	struct node_changes changes;
	struct node_files files;
	struct node_fitness fitness;
	struct node_transfer transfer;
	struct node_digests digests;
	struct node_claims claims;
	struct node_memory memory;
	struct node_quiet quiet;
	uint64_t own_bytes; /* of the entries that this server's clients wait for */
	struct node_readiness readiness;
	struct node_room room;
	struct node_clock clock;
	struct node_time time;
	struct node_probes probes;
	struct node_links links;
	uint64_t applied;
	uint32_t level;     /* of apply that new entries need; never falls */
	/* The highest of an applied entry. Only this binds the next leader, so only this is offered to clients. */
	uint32_t applied_level;
	uint64_t last_term; /* of the last entry applied, or what the state file says */
	int64_t knows_ms; /* when START came: who was heard before that is not known */
	int64_t now_ms;     /* of the event */
	int64_t wall_ms;    /* newest stamp: never goes back */
	int64_t wake_at_ms; /* when a TICK was asked for at the latest; INT64_MAX for never */
	int64_t raft_wake_ms;

	struct node_tail *tail; /* until START */
	size_t tail_count;
	size_t tail_cap;
	bool corrupt; /* it cannot be what raft wrote: the next apply says so */

	struct node_reading *reads;
	size_t read_count;
	size_t read_cap;

	/* effects */
	struct node_ask *asks;
	size_t ask_count;
	size_t ask_cap;
	struct rt_buf out; /* messages beside raft's, one behind the other */
	struct node_letter {
		uint32_t to;
		size_t at;
	} * letters;
	size_t letter_count;
	size_t letter_cap;
	struct raft_message *messages;
	size_t message_cap;
	bool collected; /* the effects were given out: the next event begins new ones */

	uint64_t expired_sessions;
	uint64_t grace_expired_sessions; /* of those */
	int64_t expire_at_ms;     /* when to look for nodes that are due */
	int64_t expire_minute_ms; /* when the minute began that expire_count is about */
	int64_t expire_count;
	uint32_t expire_low;      /* the state_due_count that the last search leaves */
	uint32_t expire_pending;  /* at most so many expiries are not applied yet; */
	uint64_t expire_index;    /* the last of them */
	/* No node expires before this, which is past the wait that follows a restore. */
	int64_t expire_from_ms;
};

/* Nothing that this server's state says may be told to anybody. */
static inline bool digest_is_wrong(const struct node *n)
{
	return n->digests.differs_index != 0 || n->digests.split_index != 0;
}

static inline bool forward_has_unsent(const struct node *n)
{
	return n->forward.next != &n->forward.all;
}

/* Stamps a payload and appends it: only while raft_accepts. */
void node_propose(struct node *n, uint8_t *payload, uint32_t bytes, struct raft_chunk *chunk,
	struct feed_origin origin);

/* node_entry.c: an entry in memory of its own. */
struct own_entry {
	struct raft_chunk chunk;
	uint32_t bytes;
	uint8_t payload[];
};
struct own_entry *own_new(size_t bytes);
/* An entry of the leader's own, with so many bytes after its header for *ret to write. */
struct own_entry *own_begin(uint8_t kind, size_t bytes, struct rt_writer *ret);
/* Proposes it once it is written, and gives it up. */
void own_propose(struct node *n, struct own_entry *x, const struct rt_writer *w);

/* node_leases.c. This member has become the leader: every lease gets its full time to live. */
void leases_lead(struct node *n);
/* Entries have been applied: starts the time of the leases that they renewed. */
void leases_applied(struct node *n, int64_t now_ms);
/* Proposes the end of those that are due. */
void leases_tick(struct node *n);
/* When that is next needed; INT64_MAX for never. */
int64_t leases_wake_at_ms(const struct node *n);

/* Room for a message beside raft's; its header is written. */
struct rt_writer letter_begin(struct node *n, uint32_t to, uint8_t kind, size_t body);
/* More room at its end. */
struct rt_writer letter_more(struct node *n, size_t bytes);

#endif
