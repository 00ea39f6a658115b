/* The messages between the three parts of a data directory (data.h), and what bounds each kind:
 *
 *   core -> log    entries to persist          bounded by the entries in memory
 *   log  -> core   durable up to a write       one a sync
 *   core -> store  a cut of the fold           one at a time
 *   store -> core  the same, written           likewise
 *   core -> log    let go of old segments      one for each cut
 *   core -> log    entries wanted, by a range  one at a time for each other server
 *   log  -> core   these entries               likewise
 *   core -> store  a piece of the state wanted one at a time for each other server
 *   store -> core  this piece                  likewise; or that there is none yet
 *   core -> store  a piece of another's state  one at a time
 *   store -> core  it is kept; or, after the last one, all of it: a new state in memory, and in the state file
 *   store -> core  free the tree before that   one for each such state; answered by STORE_LOAD
 *   store -> log   begin anew behind that      one for each such state; comes back when it is done
 *   core -> store  that the state is wrong          once
 *   core -> store  a part of a backup wanted   one at a time for each client; answered through data_hooks
 *   log  -> store  a spare segment is wanted   one for each change of segment
 *
 * A message is heap memory, and belongs to whoever it is posted to. */
#ifndef PANDO_DATA_MESSAGES_H
#define PANDO_DATA_MESSAGES_H

#include "daemon/core/node/node.h"
#include "daemon/os/os_mail.h"
#include "daemon/disk/store/db/store_db.h"
#include "daemon/disk/store/log/store_log.h"

enum data_queue { DATA_TO_CORE, DATA_TO_LOG, DATA_TO_STORE, DATA_QUEUES };

enum core_data_kind {
	CORE_DURABLE = 1,
	CORE_STORED,
	CORE_FETCHED,
	CORE_PIECE,
	CORE_TAKEN,
	CORE_UNLOAD, /* a bare letter */
	CORE_INSTALLED,
	CORE_BACKUP,
	CORE_DATA_END /* the driver's own kinds begin here */
};
enum log_letter_kind { LOG_PERSIST = 1, LOG_RECYCLE, LOG_FETCH, LOG_RESET, LOG_STOP };
enum store_letter_kind {
	STORE_WRITE = 1,
	STORE_SPARE,
	STORE_WANT,
	STORE_TAKE,
	STORE_LOAD,
	STORE_RESET,
	STORE_DIFFERS,
	STORE_BACKUP,
	STORE_CONFIRMED, /* a bare letter: FOLDER_UNCONFIRMED_NAME is to go */
	STORE_STOP
};

struct core_durable {
	struct run_letter letter;
	uint64_t write;
	uint64_t padding_bytes; /* log space used beyond the entries, since the last of these */
};

struct log_persist {
	struct run_letter letter;
	uint64_t write; /* raft's number of it */
	bool hard_state_dirty;
	struct raft_hard_state hard_state;
	size_t count;
	struct store_log_record records[];
};

/* A raft_fetch. */
struct log_fetch {
	struct run_letter letter;
	uint32_t peer;
	uint64_t first;
	uint64_t last;
	uint32_t bytes;
};

/* The answer, for raft_fetched; count 0 when the log does not have them. fetched_free ends it. */
struct core_fetched {
	struct run_letter letter;
	uint32_t peer;
	uint32_t count;
	struct raft_chunk chunk;    /* of all entries: a large one may outlive the message */
	struct raft_entry *entries; /* their payloads stand in `payloads` */
	struct rt_buf payloads;
};
void fetched_free(struct core_fetched *f);

struct store_want {
	struct run_letter letter;
	struct raft_want want;
};

/* The answer, for raft_piece, but for the members, which the core knows. */
struct core_piece {
	struct run_letter letter;
	struct raft_piece piece;
	uint8_t bytes[];
};

/* What raft wants taken, with this server's ids: see copy_arrival. Answered by CORE_TAKEN, or, when it was the
 * last and all is there, by CORE_INSTALLED. Until then the core changes nothing in the log but term and vote. */
struct store_arrival {
	struct run_letter letter;
	struct raft_piece piece;
	struct store_log_ids ids;
	uint8_t bytes[];
};

struct core_taken {
	struct run_letter letter;
	uint64_t transfer;
	uint64_t offset;
};

/* There is room in memory for the snapshot. */
struct store_load {
	struct run_letter letter;
	/* Of the state that was freed, all of which is in the state file; 0 if there was none. */
	uint64_t freed_index;
};

/* ok: state file and log are that state's, and nothing of before counts: not the fold either. Cuts that are on their
 * way are not written any more, but come back. */
struct core_installed {
	struct run_letter letter;
	bool ok;
	struct state *state; /* the core's from now on; unless ok, the one that was freed, or NULL */
	struct disk_meta meta;
};
void installed_free(struct core_installed *i);

/* To the log thread, and back as STORE_RESET. */
struct log_reset {
	struct run_letter letter;
	uint64_t index;
	uint64_t term;
};

/* A cut of the fold: to the store thread, and back when it is in the state file. */
struct store_write {
	struct run_letter letter;
	struct store_cut *cut;
	uint64_t log_bytes;          /* written when it was cut, since the start */
	uint64_t nodes;              /* that there were then */
	uint64_t live_bytes;         /* about what the state's rows took then */
	bool checkpoint;             /* wanted at once: the log waits for it */
	uint64_t checkpointed_index; /* on the way back */
};

/* The state is not the majority's, or not the ensemble's at all: the folder has to say so from now on. */
struct store_differs {
	struct run_letter letter;
	const char *name; /* of the mark; static */
	uint64_t number;
};

#define BACKUP_PERIODIC UINT32_MAX /* as a shard: the thread of periodic backups */
#define BACKUP_ABANDON (-1)        /* as a part: the client is gone; nothing is answered */
#define BACKUP_CLIENTS_MAX 2u      /* that take one at a time, beside the periodic one */

struct backup_client {
	uint32_t shard;
	uint64_t conn;
	char name[64]; /* for the log */
};

/* A request for a part of a backup: to the core as CORE_BACKUP, on to the store thread, and back to the driver. */
struct backup_message {
	struct run_letter letter;
	struct backup_client client;
	int64_t part;
	uint64_t index; /* of part 0, from the core: the backup has to reach this entry */
	int32_t err;    /* of the answer: a code of the protocol */
	uint32_t len;
	uint8_t bytes[];
};
/* A CORE_BACKUP, for rt_free. */
struct backup_message *backup_message_new(const struct backup_client *client, int64_t part);

/* Frees a list of messages for that queue which nobody will read, and all that they own. */
void data_letters_free(enum data_queue to, struct run_letter *letters);

#endif
