/* Everything that monitoring can be told about a server, copied at one moment. Four-letter commands
 * and metrics are rendered from a report alone, so they need no threads and can be tested without. */
#ifndef PANDO_ADMIN_REPORT_H
#define PANDO_ADMIN_REPORT_H

#include "daemon/conf/conf.h"
#include "daemon/node/node.h"
#include "daemon/server/srv.h"

/* Counters since the start, and gauges. admin_metrics.c has the metric's name of each. */
struct admin_counters {
	uint64_t fsyncs, fsync_us, fsync_us_max;
	uint64_t log_bytes, log_spares, log_recycled;
	uint64_t state_index, state_bytes, wal_bytes, fold_rows;
	uint64_t disk_full;
	uint64_t writes_held;
	uint64_t entry_bytes, entry_bytes_min, entry_bytes_max;
	uint64_t quotas_passed, quotas_refused, ephemerals_refused, lists_refused;
	uint64_t late_handshakes, late_replies, connections_refused;
	uint64_t client_bytes;
	uint64_t slow_fsyncs, slow_turns, slow_applies, slow_locks;
};

struct admin_report {
	const struct run_conf *conf;
	int64_t now_ms; /* monotonic, like status.contact_ms */
	uint64_t uptime_ms;
	struct node_status status;
	struct admin_counters counters;

	/* The rest is filled only for commands that gather from the shards (WORD_GATHER). Its maker
	 * holds the tree's read lock for as long as the report is used. */
	const struct state *state;  /* NULL while the server is starting, and does not serve */
	struct srv_stats shards;    /* summed */
	const struct rt_buf *lines; /* what each shard added with the command's `part` */
	uint32_t shard_count;
	uint64_t history_bytes; /* the watch history's size, and the zxid that it starts after */
	int64_t history_floor;
};

#endif
