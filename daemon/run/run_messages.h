/* The messages between the I/O threads and the core; run_int.h says what bounds each kind. */
#ifndef PANDO_RUN_MESSAGES_H
#define PANDO_RUN_MESSAGES_H

#include <stdatomic.h>

#include "daemon/base/limits.h"
#include "daemon/disk/data/data_messages.h"
#include "daemon/core/server/srv.h"

enum core_letter_kind {
	CORE_PROPOSALS = CORE_DATA_END,
	CORE_TOUCHES,
	CORE_BARRIER,
	CORE_LEASES,
	CORE_SKETCH,
	CORE_RECONFIG,
	CORE_HAND_OVER,
	CORE_STOP
};
enum io_letter_kind {
	IO_SOCKET = 1,
	IO_ASK,
	IO_GATHER,
	IO_GATHERED,
	IO_PASSED,
	IO_LEASES,
	IO_LOGIN, /* see auth_thread.h */
	IO_RECONFIGURED,
	IO_BACKUP,  /* a backup_message that is answered */
	IO_ARCHIVE, /* see archive_thread.h */
	IO_HISTORY, /* see history_thread.h */
	IO_STOP
};

/* A turn's proposals of one shard: letter, and the memory in which their entries live until applied. */
struct run_proposals {
	struct run_letter letter;
	struct raft_chunk chunk;
	uint32_t shard;
	int64_t read_us; /* when that turn began */
	struct rt_buf buf;
};

struct core_touches {
	struct run_letter letter;
	uint32_t shard;
	size_t count;
	struct node_touch touches[];
};

/* A client wants other members: to the core as CORE_RECONFIG, with the body of its request; and an answer back as
 * IO_RECONFIGURED, when what came of it is applied. */
struct core_reconfig {
	struct run_letter letter;
	uint32_t shard;
	uint64_t number; /* the shard's */
	int64_t session_id;
	int64_t write_number; /* 0: its client numbers none */
	int32_t err;          /* in the answer: code of the protocol */
	uint32_t bytes;
	uint8_t body[];
};

/* To the core as CORE_BARRIER, and back as IO_PASSED when all that anybody had been told of by then is applied. */
struct core_barrier {
	struct run_letter letter;
	uint32_t shard;
	uint64_t number; /* the shard's, see srv_wants_barrier */
};

/* To the core as CORE_LEASES, and back as IO_LEASES with the leader's answers. */
struct core_leases {
	struct run_letter letter;
	struct lease_query *query;
};

/* From the archive, for another member's. */
struct core_sketch {
	struct run_letter letter;
	uint32_t peer; /* MEMBER_ID_NONE for all */
	uint32_t bytes;
	uint8_t message[]; /* room for a peer_header, then a peer_sketch */
};

struct io_socket {
	struct run_letter letter;
	int fd;
	struct srv_peer peer;
};

struct io_ask {
	struct run_letter letter;
	int64_t session_id;
	uint32_t generation;
	bool waited; /* one round of reading has passed since it came */
};

/* A four-letter word, or a request over HTTP, that all shards have to say something about. */
struct io_gather {
	struct run_letter
		letters[LIMIT_IO_THREADS]; /* one for each shard, then the first for the way back */
	struct srv_word word;
	void (*part)(struct srv *shard, struct rt_buf *lines); /* or NULL */
	struct run_mail *reply_to;
	int reply_kind;
	atomic_uint left;
	struct srv_stats stats[LIMIT_IO_THREADS];
	struct rt_buf lines[LIMIT_IO_THREADS];
	struct rt_buf tenants; /* of tenants_report */
};

#endif
