/* Inside of raft. Who does what:
 *
 *     raft.c           life, time, effects, what a message must be like to be looked at
 *     raft_log.c       entries in memory, terms of those that are not, writes on their way
 *     raft_members.c   who votes, what a majority has reached, changes
 *     raft_elect.c     votes, terms, roles, handing over
 *     raft_lead.c      the leader's side of replication
 *     raft_follow.c    the follower's; mending
 *     raft_contact.c   quorum contact
 *     raft_read.c      reads that see everything
 *     raft_fast.c      commits and reads at a follower in one round trip
 *     raft_snapshot.h  snapshot transfer
 *     raft_timing.c    the election timeout in force
 *     raft_send.c      messages on their way out */
#ifndef PANDO_RAFT_INT_H
#define PANDO_RAFT_INT_H

#include "daemon/core/raft/raft.h"
#include "daemon/core/raft/raft_snapshot.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_blob.h"
#include "schema/runtime/rt_rand.h"

/* No term: of an entry that the log does not have (any more). */
#define NO_TERM UINT64_MAX
/* Terms grow by elections, so one that is this far ahead is a lie; and none ever comes near to 2^64. */
#define TERM_STEP_MAX (UINT64_C(1) << 32)
#define TERM_MAX (UINT64_C(1) << 62)
#define SNAPSHOT_BYTES_MAX (UINT64_C(1) << 62)

/* In the place of a life: the server does not know yet that its log has to mend. */
#define MENDS_UNTOLD UINT64_MAX

#define MEMBERS_MAX 64u
#define FLIGHTS_MAX 128u

/* ---- raft_log.c ---- */

struct raft_run {
	uint64_t first; /* this entry and those behind it, up to the next run, are of the term */
	uint64_t term;
};

/* A chunk whose entry was taken back while the log thread may still be reading it. */
struct raft_drop {
	struct raft_chunk *chunk;
	uint64_t write;
};

struct raft_log {
	uint64_t first; /* of the entries in memory */
	uint64_t last;
	struct raft_entry *ring;
	uint64_t ring_mask;
	uint64_t bytes;          /* of the payload that is not applied yet */
	uint64_t applied_bytes;  /* the memory of the other entries */
	uint32_t overhead_bytes; /* as in raft_config */
	uint64_t applied;
	uint64_t appended_bytes; /* of payload, since the start */

	/* runs[0].first is the entry before the first that the disk has */
	struct raft_run *runs;
	uint32_t run_count;
	uint32_t run_cap;

	uint64_t persisting; /* given to the log up to here */
	uint64_t durable;
	uint64_t issued; /* number of the last write */
	uint64_t synced; /* number of the last durable one */
	uint64_t *
		write_last; /* ring by number: index up to which that write makes the log durable */
	uint64_t write_mask;
	struct raft_drop *drops;
	uint32_t drop_count;
	uint32_t drop_cap;
};

void log_init(struct raft_log *l, uint64_t log_index, uint64_t log_term);
void log_done(struct raft_log *l);
/* Term of an entry, or NO_TERM. */
uint64_t log_term(const struct raft_log *l, uint64_t index);
/* The last entry up to index that is not of a newer term than that. Below the log's beginning nothing is known: then it
 * is somewhere up to what is returned. */
uint64_t log_last_not_newer(const struct raft_log *l, uint64_t index, uint64_t term);
/* Takes a reference on the chunk. */
void log_append(struct raft_log *l, uint64_t term, struct rt_slice payload,
	struct raft_chunk *chunk, struct feed_origin origin);
/* Takes back everything from that index on; none of it is applied. */
void log_truncate(struct raft_log *l, uint64_t from);
/* Drops everything: the log goes on behind that entry. */
void log_reset(struct raft_log *l, uint64_t index, uint64_t term);
/* While reading back: an entry on the disk whose payload nobody needs. */
void log_note(struct raft_log *l, uint64_t index, uint64_t term);
/* Counts the next entry as applied. */
void log_apply_next(struct raft_log *l);
/* Lets go of the first entry in memory. */
void log_release_first(struct raft_log *l);
/* A new write, of everything that was not given out yet: its number. */
uint64_t log_issue(struct raft_log *l);
void log_synced(struct raft_log *l, uint64_t write);
/* Nothing is on its way to the disk, nor waits for that. */
static inline bool log_idle(const struct raft_log *l)
{
	return l->synced == l->issued && l->persisting == l->last;
}
void log_forget(struct raft_log *l, uint64_t index);

static inline const struct raft_entry *log_at(const struct raft_log *l, uint64_t index)
{
	ASSERT(index >= l->first);
	ASSERT(index <= l->last);
	return &l->ring[index & l->ring_mask];
}

/* ---- raft_members.c ---- */

struct members {
	uint64_t index; /* of its entry */
	bool joint;
	uint32_t count;
	uint32_t id[MEMBERS_MAX]; /* rising */
	uint8_t votes[MEMBERS_MAX];
	struct rt_blob *encoded; /* entry_members */
};

/* False when the bytes are no entry_members that can be. */
bool members_decode(struct members *ret, uint64_t index, struct rt_slice encoded);
/* Its votes; -1 when it is no member. */
int members_votes(const struct members *m, uint32_t id);
static inline const struct members *members_now(const struct raft *r);
/* The highest value that a majority has reached; while joint, one of each half. Who has mending as value 0
 * counts, but never helps. */
typedef uint64_t members_value_fn(const struct raft *r, uint32_t id);
uint64_t members_reached(const struct raft *r, const struct members *m, members_value_fn *value);
/* The entry is appended or read back: from now on these are the members. False: no entry_members. */
bool members_take(struct raft *r, uint64_t index, struct rt_slice payload);
/* Entries from that index on are taken back. */
void members_truncate(struct raft *r, uint64_t from);
/* Something was committed: a joint configuration goes on to the new one, a leader that is no member leaves. */
void members_committed(struct raft *r);
/* A state was installed. */
void members_reset(struct raft *r, uint64_t index, struct rt_slice encoded);

/* ---- the leader's view of another server ---- */

struct flight {
	uint64_t last; /* index */
	uint32_t bytes;
};

struct peer {
	uint32_t id;
	bool grants; /* its vote, in this term */
	bool would;  /* in the next one */

	enum raft_progress progress;
	uint64_t match;   /* durable there; match < next */
	int64_t match_ms; /* when that was heard */
	uint64_t next;    /* entry to send next */
	bool paused;      /* probing: one message is on its way */
	uint64_t fetching;    /* the first entry that the driver is reading for it; 0 for none */
	uint64_t unreadable;  /* the newest entry that it needed, and that the log did not give */
	bool unsynced;        /* by its last answer, it has entries that its disk has not taken yet */
	bool probed;          /* probing: the entries have been sent once, so further probes are empty */
	bool told;            /* something was sent to it in this turn */
	uint64_t told_commit; /* the newest that it was sent */
	uint64_t told_round;
	uint64_t announced; /* the leader's durable index, as last sent to it */
	uint64_t awaited;   /* its clients wait for entries up to here */
	struct flight flights[FLIGHTS_MAX]; /* messages with entries that were not answered */
	uint32_t flight_first;
	uint32_t flight_count;
	uint64_t flight_bytes;
	uint64_t paced_bytes; /* what it has used of the pace: see gives_way */

	int64_t back_ms; /* when next was last set back */

	int64_t heard_ms;
	uint64_t round; /* the highest that it answered */
	/* Who had contact with whom, and when: see raft_contact.c. */
	int64_t proof_ms;      /* its newest answer was to what was sent then */
	int64_t clock;         /* its newest stamp that was accepted */
	int64_t held, held_ms; /* one that waits for a majority, and when it came */
	int64_t confirmed;     /* one behind which there was a majority */
	int64_t required_ms, required_by_ms; /* see raft_require_reply */
	int64_t denied_until_ms;             /* see raft_deny_contact */
	uint64_t life;         /* see raft_note_caller */
	int64_t granted_ms, predecessor_ms, replaced_ms; /* see raft_peer_status */

	uint64_t mending; /* its life, while its log mends; MENDS_UNTOLD; else 0 */
	uint64_t mend_index;

	struct snapshot_sender snapshot;
	struct catch_up catch_up;
	bool wanted; /* the driver was asked for a piece of the snapshot, and has not answered */

	/* Reads that it asks for: one question under way, one that waits. */
	struct question {
		uint64_t life;
		uint64_t number;
		uint64_t round;
		uint64_t index;
	} asked, waiting;
	struct question answered; /* on the fast path; the READ that follows needs no round */
};

/* ---- raft_timing.c ---- */

#define SYNC_SAMPLES 7u

struct raft_timing {
	int64_t election_ms;   /* the shortest election timeout in force */
	int64_t round_trip_ms; /* see raft_round_trip */
	uint32_t failures;     /* consecutive terms without a working leader */
	uint32_t doublings;    /* of the configured timeout, because of those */
	bool term_worked;      /* the current term has had a working leader */
	int64_t leaderless_ms; /* when there last was no leader */
	int64_t stable_ms;     /* the same, or when a doubling was last undone */
	/* Added for large entries: see timing_note_entry. */
	int64_t allowance_ms;
	uint64_t large_index;      /* of the last of them */
	int64_t large_unapplied_ms; /* when that was last seen unapplied */
	/* One write at a time is timed. */
	uint64_t timed_write; /* 0: none */
	int64_t timed_ms;
	uint64_t timed_bytes; /* that were not durable then */
	uint64_t sync_count;
	int64_t syncs_ms[SYNC_SAMPLES];
	int64_t sync_ms; /* their median */
};

void timing_init(struct raft *r);
/* The term has just increased. */
void timing_new_term(struct raft *r);
void timing_tick(struct raft *r);
/* An entry of this size has just been appended. */
void timing_note_entry(struct raft *r, uint32_t bytes);
/* A write has been issued; writes up to that one are durable. */
void timing_note_write(struct raft *r, uint64_t write);
void timing_note_durable(struct raft *r, uint64_t write);
/* A random delay to add to the election timer; 0 unless elections keep failing. */
int64_t timing_stagger_ms(struct raft *r);

/* ---- raft.c ---- */

struct raft {
	struct raft_config config;
	struct raft_timing timing;
	struct rt_rand rand;
	uint64_t life; /* random, not 0 */
	bool started;
	bool abstains;

	struct raft_hard_state hs;
	bool hs_dirty;
	uint64_t hs_write; /* the newest write with a hard state */
	struct raft_log log;
	uint64_t committed;

	struct members *configs; /* the newest last; the first is in force at what is applied */
	uint32_t config_count;
	uint32_t config_cap;
	struct peer **peers; /* all members but this server; by id, rising */
	uint32_t peer_count;

	enum raft_role role;
	uint32_t leader; /* of this term, plus 1; 0: not known */
	bool has_leader; /* and it is there */
	int64_t now_ms;
	int64_t wall_ms;
	/* Of raft_set_members_level; 0 until then. */
	uint8_t members_level;
	bool ticked;         /* since the last effects */
	int64_t asked_ms;    /* wake_at_ms as last told */
	int64_t heard_ms;    /* from the leader */
	int64_t contact_ms;  /* see raft_contact_ms */
	int64_t campaign_ms; /* when this server last asked for votes */
	int64_t election_ms; /* when the next one is due */
	int64_t hurry_ms;    /* until then elections follow each other fast */
	int64_t hint_ms;     /* when a broken connection last began one */
	uint32_t hint_leader;
	bool spared; /* an election was put off once, since this server itself had stood still */
	bool asks;   /* who would vote for it in the next term */
	bool vote_waits;  /* given in this term, to whomever, and not durable: nobody knows of it */
	bool handed_over; /* a candidate that the leader wants */

	/* leader */
	uint64_t term_first; /* the first entry of its own */
	int64_t heartbeat_ms;
	int64_t committed_ms; /* when a leader last committed something */
	bool beat; /* a heartbeat is due */
	uint64_t round;
	uint64_t announced; /* the highest durable index sent to any follower in this term */
	bool transferring;
	bool transfer_told;
	bool resigns; /* the transfer is one of raft_resign */
	uint32_t transfer_to;
	int64_t transfer_ms; /* until */
	int64_t transfer_renew_ms; /* how much longer, whenever that voter catches up; 0: no longer */
	bool mend_known;     /* the leader has said when this log is whole */

	/* follower */
	uint64_t mended_write; /* the write that records the end of the last resync */
	uint64_t matched; /* this far the log is the leader's */
	bool ack;         /* the leader should be answered */
	int64_t answered_ms;
	uint64_t heard_round;
	uint64_t leader_committed;
	uint64_t leader_durable; /* as announced in this term */
	int64_t leader_clock; /* in its newest append */

	/* reads */
	uint64_t read_number; /* the newest question */
	bool read_given;      /* raft_read was called since the last effects */
	uint64_t read_sent;   /* to the leader, or put into a round */
	uint64_t read_done;
	int64_t read_ms; /* when it was sent */
	struct question read_asked;
	/* The leader's answers whose index is not committed here yet: the oldest, and the newest after it. */
	struct question read_oldest, read_newest;
	uint64_t read_ready;
	uint64_t read_index;

	struct snapshot_receiver receiver;
	bool take; /* receiver.writing is for the next effects */
	bool installing;

	/* effects */
	struct rt_buf out;
	struct raft_message *messages; /* bytes.p is set at the end: out moves */
	size_t *offsets;
	uint32_t message_count;
	uint32_t message_cap;
	uint32_t effects_cap; /* of both fetches and wants */
	struct raft_fetch *fetches;
	uint32_t fetch_count;
	struct raft_want *wants;
	uint32_t want_count;

	uint64_t strange;
	const char *strange_why;
};

static inline const struct members *members_now(const struct raft *r)
{
	return &r->configs[r->config_count - 1];
}
static inline bool alone(const struct raft *r)
{
	return members_now(r)->count == 1 && members_now(r)->id[0] == r->config.server_id;
}
/* Whether the log is being repaired, or would be again after a restart. */
static inline bool under_repair(const struct raft *r)
{
	return r->hs.mend_index != 0 || r->log.synced < r->mended_write;
}
/* NULL for this server, and for who is no member. */
struct peer *peer_of(const struct raft *r, uint32_t id);
/* A peer said something that cannot be. */
void strange(struct raft *r, const char *why);

/* ---- raft_elect.c ---- */

/* In this term, which may be newer; who leads is not known. */
void become_follower(struct raft *r, uint64_t term);
/* That server leads in this term, and was just heard of. False: another one does. */
bool follow(struct raft *r, uint32_t leader);
void election_later(struct raft *r);
/* Begins one if this server may. */
void elect(struct raft *r);
bool may_campaign(const struct raft *r);
/* The disk got on: a vote may be told, an election that waited for it may begin. */
void elect_durable(struct raft *r);
void receive_vote(struct raft *r, const struct peer_header *h, const struct peer_vote *m);
void receive_voted(struct raft *r, const struct peer_header *h, const struct peer_voted *m);
void receive_campaign(struct raft *r, const struct peer_header *h, const struct peer_campaign *m);
/* Tells the one that leadership is handed to, when it has everything. */
void transfer_go_on(struct raft *r);

/* ---- raft_contact.c ---- */

/* Updates the leader's own contact. Also needed without a reply: it may be the only voter, beside observers. */
void contact_prove(struct raft *r);
void contact_note_reply(struct raft *r, struct peer *p, const struct peer_appended *m);
/* The stamp for the next append to bring back; 0 for none. */
int64_t contact_confirm(struct raft *r, struct peer *p);

/* ---- raft_lead.c ---- */

/* An entry of raft's own, its body copied; its index. */
uint64_t propose_own(struct raft *r, uint8_t kind, struct rt_slice body);
/* Elected: from now on it leads. */
void lead(struct raft *r);
/* Time has passed: heartbeats, and whether it should still lead. */
void lead_tick(struct raft *r);
/* Sends what is due to each server. */
void lead_effects(struct raft *r);
/* What it has not been sent, as far as that goes into one message: it is about to be no peer any more. */
void send_last(struct raft *r, struct peer *p);
/* Something became durable somewhere, or the members changed: is more committed? */
void commit_advance(struct raft *r);
/* Nothing is known of it but its number. */
void peer_reset(struct raft *r, struct peer *p);
void receive_appended(struct raft *r, const struct peer_header *h, const struct peer_appended *m);

/* ---- raft_follow.c ---- */

/* entries: what stands behind the append in its message. */
void receive_append(struct raft *r, const struct peer_header *h, const struct peer_append *m,
	struct rt_reader *entries);
void receive_mend(struct raft *r, const struct peer_header *h, const struct peer_mend *m);
/* Answers what the leader has sent in this turn. */
void follow_effects(struct raft *r);
/* More is committed or durable: is a log that mends whole now? */
void mend_check(struct raft *r);

/* ---- raft_read.c ---- */

/* Puts the questions that wait on their way. */
void read_effects(struct raft *r);
/* Sends the answer to a follower's question. */
void read_reply(struct raft *r, uint32_t to, const struct question *q);
/* Who was asked leads no more: all over again. */
void read_again(struct raft *r);
void receive_read(struct raft *r, const struct peer_header *h, const struct peer_read *m);
void receive_read_index(
	struct raft *r, const struct peer_header *h, const struct peer_read_index *m);

/* ---- raft_fast.c ---- */

/* Sends the leader's durable index to that follower, if it can use it. */
void fast_announce(struct raft *r, struct peer *p);
/* The leader's bound on what anybody has committed, in this term or earlier, once an entry of its own is committed. */
uint64_t fast_read_index(const struct raft *r);
/* Asks the leader to answer the READ that is sent next without a round. */
void fast_request_read(struct raft *r);
/* At a server that does not lead: commits what is durable both here and on the leader. */
void fast_commit(struct raft *r);
void receive_durable(struct raft *r, const struct peer_header *h, const struct peer_durable *m);
void receive_fast_read(struct raft *r, const struct peer_header *h, const struct peer_fast_read *m);

/* ---- raft_send.c ---- */

/* Room for the body of a message of that kind, its header written. */
struct rt_writer message_begin(struct raft *r, uint32_t to, uint8_t kind, size_t body);
/* More room in it. */
struct rt_writer message_more(struct raft *r, size_t bytes);
/* Makes the entry's payload the tail of the message, which must end next. */
void message_share(struct raft *r, const struct raft_entry *e);
void message_end(struct raft *r);
/* Forgets all messages, and their references to entries. */
void messages_clear(struct raft *r);

#endif
