/* An ensemble in one process: several raft cores, each with a clock, a disk that loses what was not synced, and a
 * network between them. Nothing happens by itself: the scenarios (tests/golden) and the random simulator (tests/sim)
 * decide what comes next.
 *
 * The state that the log builds is no more than its last entry's number. What must hold whatever happens is asserted
 * all the time: all of safety.h; a read shows all that anybody had applied when it was asked; and raft_check. */
#ifndef PANDO_TESTS_RAFT_WORLD_H
#define PANDO_TESTS_RAFT_WORLD_H

#include "daemon/core/raft/raft.h"
#include "schema/runtime/rt_blob.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_rand.h"
#include "tests/lib/c/safety.h"

#define WORLD_SERVERS 9u /* numbers 1 to 8 */
#define WORLD_PIECE_BYTES_MAX (768u << 10)

struct world_entry {
	uint64_t term;
	struct rt_blob *payload;
};

struct world_state {
	uint64_t index;
	uint64_t term;
	struct rt_blob *members;
};

/* Given to the log, not yet synced. The payloads are where raft has them, until that is over. */
struct world_write {
	struct rt_list link;
	int64_t at_ms;
	uint64_t number;
	bool hard_state_dirty;
	struct raft_hard_state hard_state;
	uint64_t first;
	uint32_t count;
	struct raft_entry entries[];
};

struct world_message {
	struct rt_list link;
	int64_t at_ms;
	uint32_t from;
	uint32_t to;
	uint32_t len;
	uint8_t bytes[];
};

enum world_job_kind { WORLD_FETCH = 1, WORLD_WANT, WORLD_TAKE };
struct world_job {
	struct rt_list link;
	int64_t at_ms;
	enum world_job_kind kind;
	struct raft_fetch fetch;
	struct raft_want want;
	struct raft_piece piece;
	struct rt_blob *members;
	struct rt_blob *bytes;
};

struct world_read {
	uint64_t number;
	uint64_t floor; /* what was applied anywhere when it was asked */
};

struct world_server {
	uint32_t id;
	struct raft *raft; /* NULL: down */
	bool exists;
	uint64_t asked_term; /* the last in which it has asked for votes */

	/* the disk */
	bool damaged; /* until the hard state says so */
	struct raft_hard_state hard_state;
	uint64_t log_index; /* of the entry before the first */
	uint64_t log_term;
	struct world_entry *log;
	uint32_t log_count;
	uint32_t log_cap;
	uint64_t rotten; /* up to this entry nothing can be read for others */
	struct world_state saved;
	uint64_t part_transfer; /* of a state that is on its way here */
	uint32_t part_bytes;
	bool spoils_state; /* the next one that has come whole cannot be installed */

	/* the process */
	struct world_state now; /* members are not kept in it */
	struct rt_list writes;
	struct rt_list jobs;
	struct world_read reads[64];
	uint32_t read_count;
	int64_t wake_ms;  /* of the server's clock */
	int64_t clock_ms; /* added to the world's */
	int64_t clock_percent;
	uint64_t reads_answered;
	struct raft_status status; /* as last seen */
};

struct world {
	struct world_server servers[WORLD_SERVERS];
	struct raft_config config;
	struct rt_list net;
	int64_t now_ms;
	uint64_t lives; /* raft's seeds */
	uint64_t transfers;
	struct rt_blob *members; /* of a server that knows nothing else */
	uint32_t state_bytes;    /* of a transfer, in pieces of piece_bytes */
	uint32_t piece_bytes;
	struct safety safety;
	uint64_t installs; /* of states */
	uint64_t follower_commits; /* times that a follower committed before anybody else */
	bool delivers_fast_read; /* in the turn that is under way */
	void *arg;
	/* Called for every message that leaves its server; it belongs to whoever takes it. NULL: into net. */
	void (*sent)(struct world *w, struct world_message *m);
};

void world_init(struct world *w, uint64_t seed);
void world_done(struct world *w);
/* What that server's clock says. */
int64_t world_clock(const struct world *w, const struct world_server *s);

/* Servers 1 to n are the voters of a new ensemble; with it the first start of each. */
void world_found(struct world *w, uint32_t n);
/* entry_members with these voters. */
struct rt_blob *world_voters(uint32_t first, uint32_t last);
/* A new server, which knows of no members. */
void world_join(struct world *w, uint32_t id);
/* Starts from what the disk has. */
void world_start(struct world *w, uint32_t id);
/* The process ends; of what was not synced, `whole` writes and `part` entries of the next are on the disk. */
void world_crash(struct world *w, uint32_t id, uint32_t whole, uint32_t part);
/* While it is down: the log from that index on is gone, and term and vote are older ones. */
void world_damage(struct world *w, uint32_t id, uint64_t from, uint64_t term);

/* One turn of a server: begin, whatever has happened, end. */
struct raft *world_begin(struct world *w, uint32_t id);
void world_end(struct world *w, uint32_t id);

/* The oldest write is synced; false when there is none. */
bool world_sync(struct world *w, uint32_t id);
/* What the log or the state file was asked for first; false when there was nothing. */
bool world_job(struct world *w, uint32_t id);
/* Takes the message out of its list and gives it to the server it is for, if that is up. */
void world_deliver(struct world *w, struct world_message *m);
void world_drop(struct world_message *m);
/* The same once more, in no list yet. */
struct world_message *world_copy(const struct world_message *m);
/* A client's write of that value; its index, or 0. */
uint64_t world_propose(struct world *w, uint32_t id, struct rt_slice value);
/* The same, of a client of the server `from`. */
uint64_t world_forward(struct world *w, uint32_t id, uint32_t from, struct rt_slice value);
void world_read(struct world *w, uint32_t id);
/* Saves the state as it is, and lets the log go up to keep entries before that. */
void world_save(struct world *w, uint32_t id, uint32_t keep);

#endif
