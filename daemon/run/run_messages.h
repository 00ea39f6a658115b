/* The messages between the I/O threads and the core; run_int.h says what bounds each kind. */
#ifndef PANDO_RUN_MESSAGES_H
#define PANDO_RUN_MESSAGES_H

#include <stdatomic.h>

#include "daemon/base/limits.h"
#include "daemon/disk/data/data_messages.h"
#include "daemon/core/server/srv.h"

enum core_letter_kind {
	CORE_MESSAGE = CORE_DATA_END, /* a srv_message */
	CORE_SKETCH,
	CORE_HAND_OVER,
	CORE_STOP
};
enum io_letter_kind {
	IO_SOCKET = 1,
	IO_MESSAGE, /* a srv_message */
	IO_GATHER,
	IO_GATHERED,
	IO_LOGIN, /* see auth_thread.h */
	IO_STOP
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

/* A four-letter word, or a request over HTTP, that all shards have to say something about. */
struct io_gather {
	struct run_letter
		letters[LIMIT_IO_THREADS]; /* one for each shard, then the first for the way back */
	struct srv_word word;
	void (*part)(struct srv *shard, struct rt_buf *lines); /* or NULL */
	struct rt_buf path; /* whose watchers are wanted; else empty */
	struct run_mail *reply_to;
	int reply_kind;
	atomic_uint left;
	struct srv_stats stats[LIMIT_IO_THREADS];
	struct rt_buf lines[LIMIT_IO_THREADS];
	struct rt_buf tenants; /* of tenants_report */
};

#endif
