/* A history in one thread: the real state, shard, queue and file, driven as daemon/run drives them. Time stands still
 * but for the test, and every entry takes a millisecond of the wall clock. */
#ifndef PANDO_TESTS_HISTORY_RIG_H
#define PANDO_TESTS_HISTORY_RIG_H

#include "daemon/core/server/srv.h"
#include "daemon/core/state/state.h"
#include "daemon/history/history.h"
#include "schema/errors_gen.h"
#include "tests/lib/c/make.h"

struct rig {
	struct history_options options; /* may be changed before rig_start */
	size_t queue_bytes;             /* likewise */
	uint64_t borrowable_bytes;      /* likewise: for deletions that exceed the queue */
	uint8_t ensemble_id[HISTORY_ID_BYTES];
	char dir[256], path[300];
	int64_t now_ms, wall_ms;
	int64_t spare_bytes;
	uint64_t spare_memory_bytes;
	uint32_t level; /* that the queue is told of; DISK_LEVEL at first */

	struct rt_buf log; /* every entry's payload, as a buffer */
	struct state *state;
	struct feed_batch batch; /* of the last entry */
	struct pool pool;
	struct srv *shard;
	struct history_queue queue;
	struct history *history; /* NULL while it is stopped */

	int64_t session_id;
	uint64_t number;
	struct rt_vec identities; /* of writes and queries */
	struct srv_conn *asking;
	struct rt_buf reply;
	struct rt_reader rest; /* of the last reply: what follows its response */
};

/* Makes a directory, but starts nothing. */
void rig_init(struct rig *r);
void rig_done(struct rig *r);

/* Starts with a state file that has the log up to stored_zxid, and replays the rest. */
void rig_start(struct rig *r, int64_t stored_zxid);
/* Later entries do not reach the history. If `killed`, the file keeps only what was committed. */
void rig_stop(struct rig *r, bool killed);
/* Forgets the log's entries after zxid. The history must be stopped. */
void rig_truncate_log(struct rig *r, int64_t zxid);

static inline int64_t rig_zxid(const struct rig *r) { return state_zxid(r->state); }
/* Applies an entry, and queues it. Each of these returns its zxid. */
int64_t rig_apply(struct rig *r, struct rt_slice payload);
int64_t rig_open_session(struct rig *r);
int64_t rig_write(struct rig *r, int32_t op, struct rt_slice body);
int64_t rig_create(
	struct rig *r, const char *path, struct rt_slice data, struct rt_vec acl, int32_t flags);
int64_t rig_set(struct rig *r, const char *path, struct rt_slice data);
int64_t rig_set_acl(struct rig *r, const char *path, struct rt_vec acl);
int64_t rig_delete(struct rig *r, const char *path);

/* Records what is queued, commits, and prunes until nothing is left to do. */
void rig_settle(struct rig *r);

/* Sends a request on a new connection. */
void rig_send(struct rig *r, int32_t op, struct rt_slice body);
/* Lets the shard and the history work, without taking the queue. False if there is no reply yet. The body is valid
 * until the next reply. */
bool rig_poll(struct rig *r, int32_t *ret_err, struct rt_reader *ret_body);
/* The first half of rig_poll: the shard serves what it can, and the history gets its queries. */
void rig_submit(struct rig *r);
/* Calls rig_send and rig_poll, and records the queue in between. Returns a ZooKeeper result code. */
int32_t rig_ask(struct rig *r, int32_t op, struct rt_slice body, struct rt_reader *ret_body);

int32_t rig_status(struct rig *r, int64_t time_ms, struct wire_history_status_response *ret);
int32_t rig_changes(struct rig *r, const struct wire_history_changes_request *q,
	struct wire_history_changes_response *ret);
int32_t rig_nodes(struct rig *r, const struct wire_history_nodes_request *q,
	struct wire_history_nodes_response *ret);

/* The size of the history's files. */
uint64_t rig_disk_bytes(const struct rig *r);
/* These read and write one of the history's files, whose suffix is "", "-wal" or "-values". */
void rig_read_file(const struct rig *r, const char *suffix, struct rt_buf *out);
void rig_write_file(const struct rig *r, const char *suffix, struct rt_slice bytes);

#endif
