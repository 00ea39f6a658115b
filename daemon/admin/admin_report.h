/* Everything that monitoring can be told about a server, copied at one moment. Four-letter commands
 * and metrics are rendered from a report alone, so they need no threads and can be tested without. */
#ifndef PANDO_ADMIN_REPORT_H
#define PANDO_ADMIN_REPORT_H

#include "daemon/audit/audit_stats.h"
#include "daemon/conf/conf.h"
#include "daemon/core/node/node.h"
#include "daemon/core/server/srv.h"
#include "daemon/front/etcd/etcd_stats.h"
#include "daemon/history/history_stats.h"
#include "daemon/net/http/http_stats.h"
#include "daemon/net/tls/tls_stats.h"

/* The last minute. */
struct admin_recent {
	struct histogram fsyncs;
	uint64_t fsync_us_max;
	uint64_t fsync_pending_ms; /* of the one in progress */
	uint64_t flush_stalled_ms;
	uint64_t stalled_ms;
	/* By the places in node_status at the last sample, so one may be another server's. */
	struct admin_link {
		uint32_t server_id;
		uint64_t sent_packets, lost_packets;
	} links[NODE_MEMBERS_MAX];
};

/* Counters since the start, and gauges. admin_metrics.c has the metric's name of each. */
struct admin_counters {
	uint64_t fsyncs, fsync_us, fsync_us_max;
	uint64_t log_bytes, log_spares;
	uint64_t state_index, state_bytes, wal_bytes, fold_rows;
	bool began_with_logins;
	uint64_t disk_full, disk_free_bytes, disk_reserve_bytes;
	uint64_t entry_bytes, entry_bytes_min, entry_bytes_max;
	uint64_t connections_refused;
	uint64_t feed_bytes, dirty_set_bytes, http_state_bytes;
	uint64_t client_bytes, client_limit_bytes, memory_waits, session_limit;
	uint64_t backup_age_ms, backup_command_failed, backup_key_id;
	uint64_t history_gap_age_ms, setup_revision;
	bool has_backup; /* whether backup_age_ms is valid */
	struct tls_stats client_tls, peer_tls;
	struct audit_stats audit;
	struct history_stats history;
#define SERVER_COUNTER(field, ...) uint64_t field;
#define DATA_COUNTER SERVER_COUNTER
#include "daemon/base/counters.def"
};

enum admin_stage { STAGE_QUEUE, STAGE_LOG_SYNC, STAGE_QUORUM, STAGE_APPLY, STAGES };

/* The figures of the replicated state. */
struct admin_tree {
	struct state_counts counts;
	int64_t zxid;
	uint64_t digest;
	uint64_t access_mode; /* enum policy_mode */
	uint64_t accounts_required;
};

/* The roles with limits that a reply leaves out, by their places in the report's `tenants`. */
struct hidden_roles {
	bool has[POLICY_LIMITED_ROLES_MAX];
};

struct admin_report {
	const struct viewer *viewer; /* for cons and dump; valid as long as `state` */
	const struct run_conf *conf;
	int64_t now_ms; /* monotonic, like status.contact_ms */
	uint64_t uptime_ms;
	struct node_status status;
	const char *growth_refused; /* why writes that grow the tree fail here (static), or NULL */
	const char *etcd_fault, *consul_fault; /* why that port is unusable (static), or NULL */
	const char *peer_fault;                /* likewise */
	struct admin_counters counters;
	struct admin_recent recent;
	struct etcd_totals etcd_totals;
	struct histogram stages[STAGES];
	struct http_stats http; /* only in reports that the HTTP thread makes */
	struct etcd_stats etcd; /* likewise */

	/* The rest is filled only for commands that gather from the shards (WORD_GATHER). Its maker
	 * holds the tree's read lock for as long as the report is used. */
	const struct state *state;  /* NULL while the server is starting, and does not serve */
	struct srv_stats shards;    /* summed */
	const struct rt_buf *lines; /* what each shard added with the command's `part` */
	uint32_t shard_count;
	const struct tenant_usage *tenants; /* the roles with limits */
	size_t tenant_count;
	struct hidden_roles hidden_roles;
	uint64_t key_history_bytes;
	/* The watch history's size, and the zxid that it starts after. */
	uint64_t watch_history_bytes;
	int64_t history_floor;
	struct admin_tree tree; /* for a report that outlives the lock, and so has no `state` */
};

/* The figures of the report's state, or its copy of them. */
struct admin_tree admin_tree_of(const struct admin_report *r);

#endif
