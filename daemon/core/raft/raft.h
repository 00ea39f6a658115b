/* Raft (Ongaro's dissertation), the pure core: no clock, disk, network, thread or random source. What happens
 * is told to it; what is to be done stands in struct raft_effects. It knows entries, votes and members, and
 * nothing of what an entry does.
 *
 *     r = raft_new(&config, &recovered)     with the state file's index; raft_recover for each entry behind it
 *     raft_start(r, now_ms, wall_ms)
 *     then, once for every turn of the driver's loop:
 *         raft_tick(r, now_ms, wall_ms)     first: the time of all that follows
 *         raft_receive, raft_durable, raft_propose, raft_read, ...     whatever has happened
 *         raft_effects(r, &fx)              do all of it, in any order but for what its data say
 *         raft_committed, raft_entry_at, raft_applied      apply what is committed
 *
 * What stands in the effects may be done at once. Writes to the log are numbered and happen in the order of their
 * numbers; a message that promises what a crash could take back is only made when raft_durable says that it cannot.
 * So no message waits for a disk, and servers whose disks are slow hear each other all the time. Messages to one server
 * leave in their order. The leader's entries leave at once: its disk and the followers' work in parallel, and it counts
 * itself only when its own write is durable.
 *
 * What a peer says is input. What cannot be right is left alone and counted (raft_status: strange).
 *
 * What the log must offer:
 *   - term and vote, and the entries behind them, written in order and synced together;
 *   - an entry with an index that the log has already: it takes back all from there on. Its term may be older
 *     than that of what it takes back (figure 8 of the paper: a new leader hands on an old entry);
 *   - reading a range of entries back, for a follower that is behind what is in memory (raft_fetch);
 *   - letting go of its oldest entries only below raft_pin, or else telling raft_forget first;
 *   - beginning anew behind a given index and term, when a state was installed (raft_installed);
 *   - what a start finds damaged below what was durable is cut off, and `damaged` says so, at every start until a
 *     hard state with a mend_index is durable.
 *
 * Ownership: everything given is borrowed for the call, but for chunks, which are counted. Effects are valid
 * until the next call, payloads of entries to write until that write is durable. One thread. */
#ifndef PANDO_RAFT_H
#define PANDO_RAFT_H

#include <stdbool.h>
#include <stdint.h>

#include "daemon/base/feed.h"
#include "daemon/base/proposals.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_codec.h"

struct raft;

void raft_chunk_unref(struct raft_chunk *chunk);

struct raft_entry {
	uint64_t term;
	uint64_t index;
	struct rt_slice payload;
	struct raft_chunk *chunk;
	struct feed_origin origin; /* who waits for it on this server */
};

struct raft_hard_state {
	uint64_t term;
	uint32_t vote;       /* server voted for, plus 1; 0 for none */
	uint64_t mend_index; /* see hard_state in disk.def */
	uint64_t mend_term;
};

/* ---- members ---- */

#define RAFT_VOTER 1u     /* among the voters, the new ones while a change is on its way */
#define RAFT_VOTER_OLD 2u /* among those before the change, while it is on its way */

struct raft_member {
	uint32_t id;
	uint8_t votes;         /* RAFT_VOTER..., or 0 for a learner */
	struct rt_slice extra; /* what the driver keeps with it */
};

/* Appends entry_members of disk.def to out. Ids rise. */
void raft_members_encode(
	struct rt_buf *out, const struct raft_member *members, uint32_t count, bool joint);

/* ---- life ---- */

struct raft_config {
	uint8_t ensemble_id[16];
	uint32_t server_id;
	uint64_t
		seed; /* random, never the same twice: it also tells this life's questions from earlier ones */
	int64_t heartbeat_ms;
	int64_t election_ms;   /* the shortest timeout; the longest is twice that */
	bool fixed_timeout;    /* it never lengthens, as when it has reached its limit */
	bool unstaggered;      /* nor do failed terms add a random delay */
	uint32_t append_bytes; /* of entries in one message; one entry always goes */
	/* An entry of this size is never sent as a probe. It is sent by reference (raft_message.tail), as is one of
	 * append_bytes. 0: neither happens. */
	uint32_t large_bytes;
	uint32_t window_bytes; /* of entries on their way to one server */
	uint64_t
		cache_bytes; /* of applied entries that a leader keeps in memory for who lacks them */
	uint32_t overhead_bytes; /* that each of those entries takes, and each message in the window */
};

/* What the disk said at the start. */
struct raft_recovered {
	struct raft_hard_state hard_state;
	/* Something durable is missing from the log's end, or everything: this server does not vote before a
	 * leader has given it back. */
	bool damaged;
	uint64_t applied_index; /* the state has everything up to here; all of that is committed */
	uint64_t applied_term;
	uint64_t members_index; /* of the entry that named `members`; 0: none did */
	uint64_t
		log_index; /* of the entry before the log's first; applied_index when the log is empty */
	uint64_t log_term;
	struct rt_slice
		members; /* entry_members in force at applied_index; null: this server alone, a voter */
};

struct raft *raft_new(const struct raft_config *config, const struct raft_recovered *recovered);
void raft_free(struct raft *r);

/* The next entry read back from the log, without those that later ones took back. Those up to applied_index
 * need no chunk. False: it cannot follow what was there, or is no entry. */
bool raft_recover(struct raft *r, uint64_t index, uint64_t term, struct rt_slice payload,
	struct raft_chunk *chunk);

/* All is read back. A group of one elects itself at once; what it finds in its log was committed. */
void raft_start(struct raft *r, int64_t now_ms, int64_t wall_ms);

/* ---- what happens ---- */

/* Time passes: monotonic milliseconds, and those since 1970, which go into entries that raft makes itself. */
void raft_tick(struct raft *r, int64_t now_ms, int64_t wall_ms);

/* Reports the round-trip time to a majority and the leader, at most LIMIT_ELECTION_MAX_MS; 0 if it is unknown. The
 * election timeout lengthens to fit it. */
void raft_round_trip(struct raft *r, int64_t round_trip_ms);

/* Whether this server takes proposals now: it leads, and is not handing over. */
bool raft_accepts(const struct raft *r);
/* Appends an entry; takes a reference on the chunk. Only while raft_accepts. Its index. */
uint64_t raft_propose(struct raft *r, struct rt_slice payload, struct raft_chunk *chunk,
	struct feed_origin origin);

/* A message of another server. */
void raft_receive(struct raft *r, struct rt_slice message);

/* Part of a message from that server has arrived. It counts as heard from: a large entry may take longer than an
 * election timeout, and heartbeats and replies queue up behind it. */
void raft_receiving(struct raft *r, uint32_t peer);

/* This server is sending an entry of this size to the leader, which will be busy with it if it is large. */
void raft_forwarding(struct raft *r, uint32_t bytes);

/* The entries just proposed came from that server, whose clients wait for them. If it can commit them by itself, the
 * leader notifies it as soon as they are durable here. */
void raft_forwarded(struct raft *r, uint32_t peer);

/* Writes up to this number are synced. */
void raft_durable(struct raft *r, uint64_t write);

/* The connection to a server broke, and the attempt to connect again was refused or reset. If that was the
 * leader, an election begins within 50 ms. */
void raft_disconnected(struct raft *r, uint32_t peer);

/* Asks that reads of now see all that anybody was ever told: the number of the question, never the same
 * twice. All reads since the last raft_effects share one. Answered in raft_effects, sooner or later, as soon
 * as there is a leader; who stops waiting just does. */
uint64_t raft_read(struct raft *r);
/* Whether this server is the leader, as far as it knows. */
bool raft_leads(const struct raft *r);
/* At the leader: asks the voters whether it still is, which waits for no disk. Returns the round's number. */
uint64_t raft_begin_round(struct raft *r);
/* The last round that a majority has answered in this term: no later leader was elected before it began. 0 for none. */
uint64_t raft_confirmed_round(const struct raft *r);

enum raft_answer {
	RAFT_DONE = 0,
	RAFT_NOT_LEADER, /* ask the leader */
	RAFT_BUSY,       /* another change is on its way, or the leader is too new: later */
	RAFT_NO_QUORUM, /* too few of the new voters are there and up to date: it would stop the ensemble */
	RAFT_BAD /* no voter, a member twice, too many */
};

/* Proposes new members, votes 0 or RAFT_VOTER. Voters change through a joint configuration; it ends by itself. */
enum raft_answer raft_change(struct raft *r, const struct raft_member *members, uint32_t count);
/* Sets the apply level in the headers of later member lists, which is 1 at first. Raft does not interpret it. */
void raft_set_members_level(struct raft *r, uint8_t level);
/* What raft_change would answer now; nothing is proposed. */
enum raft_answer raft_check_change(
	const struct raft *r, const struct raft_member *members, uint32_t count);

/* Hands leadership over to that voter, or with RAFT_ANY_VOTER to the one that has most. Proposals wait meanwhile; given
 * up after an election timeout. */
#define RAFT_ANY_VOTER UINT32_MAX
enum raft_answer raft_transfer(struct raft *r, uint32_t to);
/* The same for a leader with a long queue on its links: it goes on for as long as that voter keeps catching up.
 * It may append an empty entry. */
enum raft_answer raft_transfer_behind_backlog(struct raft *r, uint32_t to);
/* Transfers to any voter, which gets extra_ms longer to catch up, and steps down if that voter then does not campaign.
 * RAFT_BUSY while a voter has already been told to. */
enum raft_answer raft_resign(struct raft *r, int64_t extra_ms);
/* Takes that back, as far as it still can. Other transfers go on. */
void raft_cancel_resignation(struct raft *r);
/* A leader with nothing to commit appends an empty entry, whose commit shows that a majority can still write. */
void raft_probe_disks(struct raft *r);

/* This server must not lead any more, whatever its log has: its state is not what the log makes of it. A leader hands
 * over, or gives up. It goes on voting and storing: its log is right. */
void raft_abstain(struct raft *r);

/* ---- entries from the log, the state from its file ---- */

/* The answer to a raft_fetch: entries from its first index on, one behind the other, as many as there are and
 * bytes allow, at least one. Count 0: the log does not have them any more (see raft_forget), or cannot read
 * them. */
void raft_fetched(struct raft *r, uint32_t peer, const struct raft_entry *entries, uint32_t count);
/* The log will have no entry up to index any more. */
void raft_forget(struct raft *r, uint64_t index);
/* Changes raft_config.cache_bytes. */
void raft_resize_cache(struct raft *r, uint64_t bytes);
/* The lowest index that somebody will want from the log; UINT64_MAX for none. */
uint64_t raft_pin(const struct raft *r);
/* The same, of the members that are catching up from a snapshot and making progress. Without these entries they would
 * need another snapshot, and perhaps never finish. */
uint64_t raft_catch_up_pin(const struct raft *r);

/* A piece of the state, on its way from one server's file to another's. */
struct raft_piece {
	uint32_t peer;     /* who wants it, or who sends it */
	uint64_t transfer; /* the source's number of this stream, never 0 nor used twice */
	uint64_t index;    /* the state is that after this entry */
	uint64_t term;     /* of that entry */
	uint64_t offset;   /* of bytes */
	bool last;
	struct rt_slice members; /* in force at index: raft_members_at */
	struct rt_slice bytes;
};

/* The answer to a raft_want; no other comes for that server before it. It may be shorter than was asked for, and is
 * empty from the snapshot's end on. When the transfer is lost: the beginning of a new one. With nothing in it but the
 * peer: there is no piece now, and it is asked for again in a while. */
void raft_piece(struct raft *r, const struct raft_piece *piece);
/* The answer to raft_effects.take, but for the last piece: the transfer is kept up to offset. */
void raft_taken(struct raft *r, uint64_t transfer, uint64_t offset);
/* The answer to the last piece. ok: state and log are that of its index, durably, and nothing else is left.
 * Else the transfer begins anew. */
void raft_installed(struct raft *r, bool ok);
/* entry_members in force after that entry, which must be committed, and neither before the log's beginning nor
 * before what was applied at the start. */
struct rt_slice raft_members_at(const struct raft *r, uint64_t index);

/* ---- what is to be done ---- */

struct raft_message {
	uint32_t to;
	struct rt_slice bytes;
	/* The message continues with `tail`, a large entry, unless that is empty. Whoever needs it for longer than the
	 * effects takes a reference on the chunk. */
	struct rt_slice tail;
	struct raft_chunk *chunk;
};

/* A server needs entries that are no longer in memory: raft_fetched is the answer. */
struct raft_fetch {
	uint32_t peer;
	uint64_t first;
	uint64_t last;  /* more are not there */
	uint32_t bytes; /* of payload that are of use at once */
};

/* A server needs the state: raft_piece is the answer. Transfer 0: begin one. */
struct raft_want {
	uint32_t peer;
	uint64_t index; /* a new transfer is of no use unless its state has this entry */
	uint64_t transfer;
	uint64_t offset;
	uint32_t bytes; /* at most; may be 0 */
};

struct raft_effects {
	/* To the log: the hard state, then the entries (raft_entry_at), then a sync; then raft_durable. */
	uint64_t write; /* number of this write; 0: there is nothing to write */
	bool hard_state_dirty;
	struct raft_hard_state hard_state;
	uint64_t persist_first;
	uint64_t persist_count;

	const struct raft_message *messages;
	uint32_t message_count;
	const struct raft_fetch *fetches;
	uint32_t fetch_count;
	const struct raft_want *wants;
	uint32_t want_count;
	/* A piece of the state to keep, or NULL. After the last one: check and sync it, let it take the place of
	 * state and log; nothing is applied until raft_installed. A transfer with another number, or one whose
	 * index is committed, takes its place or makes it useless. */
	const struct raft_piece *take;

	/* Reads up to this number (0: none new) may be answered when read_index, which is committed, is applied. */
	uint64_t read_number;
	uint64_t read_index;

	int64_t wake_at_ms; /* raft_tick is due then at the latest; INT64_MAX for never */
};

void raft_effects(struct raft *r, struct raft_effects *ret);

/* The index of the last entry in the log. */
uint64_t raft_last_index(const struct raft *r);
/* May be applied up to here. Some of it may not be durable on this server yet. A follower's can be ahead of its
 * leader's. */
uint64_t raft_committed(const struct raft *r);
/* Entries that are not applied, or not durable, are there. */
const struct raft_entry *raft_entry_at(const struct raft *r, uint64_t index);
/* Everything up to index is applied; entries that nobody needs are let go. */
void raft_applied(struct raft *r, uint64_t index);
/* Since the last tick, this server has been applying very many changes, as a small entry can demand. The other members
 * have the same work, so their silence is no reason for an election. */
void raft_applied_many(struct raft *r, int64_t now_ms);

/* entry_members of the newest entry that names them, committed or not. */
struct rt_slice raft_members(const struct raft *r);

/* ---- how it stands ---- */

/* The newest moment, by raft_tick's clock, of which this server knows that it could speak with a leader that had a
 * majority behind it, and that the leader heard it: no leader believes that it is away for longer. Some heartbeats
 * ago when all is well; INT64_MAX for one that is alone. */
int64_t raft_contact_ms(const struct raft *r);
/* At the leader: after within_ms, that member's contact is not renewed until it has replied to an append that is sent
 * later than now. */
void raft_require_reply(struct raft *r, uint32_t id, int64_t within_ms);
/* Nor is it for so long, whatever it replies. */
void raft_deny_contact(struct raft *r, uint32_t id, int64_t for_ms);
/* A leader's next effects include an append for every member. */
void raft_send_heartbeat(struct raft *r);
/* That member's messages come from this process from now on. Returns whether it is another than before. */
bool raft_note_caller(struct raft *r, uint32_t id, uint64_t life);

enum raft_role { RAFT_FOLLOWER = 1, RAFT_PRE_CANDIDATE, RAFT_CANDIDATE, RAFT_LEADER };

struct raft_status {
	enum raft_role role;
	uint32_t leader; /* that this server hears from; 0 with a role other than leader: none */
	bool has_leader;
	bool mending;    /* does not vote yet */
	bool installing; /* a state */
	uint64_t
		state_bytes; /* that came of a state so far, from its first piece until it is installed; else 0 */
	bool joint;
	uint64_t term;
	uint64_t last_index;
	uint64_t last_term;
	uint64_t committed;
	uint64_t
		leader_committed; /* as the leader last said it: more than committed while this server is behind */
	uint64_t durable;
	uint64_t members_index;  /* of the entry that says who they are */
	uint64_t bytes;          /* of payload not applied yet */
	uint64_t cached_bytes;   /* the memory of the entries that are */
	int64_t election_ms;     /* the shortest election timeout in force */
	int64_t sync_ms;         /* that a write takes: the median of the latest few */
	uint64_t sync_count;     /* writes that were timed for it */
	uint64_t strange;        /* messages that cannot be right, or are not for this server */
	const char *strange_why; /* the last of them; NULL for none */
};
void raft_status(const struct raft *r, struct raft_status *ret);

enum raft_progress {
	RAFT_PROBING = 1, /* looks for what its log has in common with the leader's */
	RAFT_STREAMING,
	RAFT_NEEDS_STATE
};

struct raft_peer_status {
	enum raft_progress progress;
	uint64_t match;    /* durable there, as far as is known */
	uint64_t transfer; /* of the state; 0 for none */
	int64_t heard_ms;  /* when the leader last heard from it */
	int64_t granted_ms;     /* no process with its id has been given a later raft_contact_ms */
	int64_t predecessor_ms; /* the same for all but the present process */
	int64_t replaced_ms;    /* when that one took their place here, even if this server did not lead then */
	uint64_t flight_bytes; /* of entries or chunks that it has not acknowledged */
	uint8_t votes;
	bool mending;
};
/* Of a leader's other member; false when there is none of that number. */
bool raft_peer_status(const struct raft *r, uint32_t id, struct raft_peer_status *ret);

/* Asserts what must hold between two calls. */
void raft_check(const struct raft *r);

#endif
