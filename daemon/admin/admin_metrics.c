/* mntr: metrics under the names that ZooKeeper's have, which monitoring agents read; those that ZooKeeper does not
 * have begin with zk_pando_, since agents stumble over a line that does not begin with zk_. */
#include "daemon/admin/admin.h"

#include <dirent.h>
#include <sys/resource.h>

#include "config.h"
#include "daemon/admin/admin_standing.h"

enum source { OF_SHARDS, OF_STATE, OF_RUN };

/* A metric that is a field as it stands. The compiler refuses a field of another type. */
struct metric {
	const char *name;
	enum source source;
	size_t offset;
};

#define FIELD(type, field, wanted) _Generic(&((type *)0)->field, wanted * : offsetof(type, field))
#define SHARDS(field) OF_SHARDS, FIELD(struct srv_stats, field, uint64_t)
#define STATE(field) OF_STATE, FIELD(struct state_counts, field, uint64_t)
#define RUN(field) OF_RUN, FIELD(struct admin_counters, field, uint64_t)

static const struct metric metrics[] = {
	{ "zk_max_latency", SHARDS(latency_max_ms) },
	{ "zk_min_latency", SHARDS(latency_min_ms) },
	{ "zk_packets_received", SHARDS(received) },
	{ "zk_packets_sent", SHARDS(sent) },
	{ "zk_num_alive_connections", SHARDS(connections) },
	{ "zk_outstanding_requests", SHARDS(outstanding) },
	{ "zk_watch_count", SHARDS(watches) },
	{ "zk_znode_count", STATE(nodes) },
	{ "zk_ephemerals_count", STATE(ephemerals) },
	{ "zk_approximate_data_size", STATE(data_bytes) },
	{ "zk_global_sessions", STATE(sessions) },
	{ "zk_pando_ended_sessions", STATE(ended) },
	{ "zk_pando_result_bytes", STATE(result_bytes) },
	{ "zk_pando_handshakes_expired", SHARDS(sessions_refused) },
	{ "zk_pando_handshakes_ahead", SHARDS(closed_ahead) },
	{ "zk_pando_connections_let_go", SHARDS(let_go) },
	{ "zk_pando_frames_refused", SHARDS(frames_refused) },
	{ "zk_pando_requests_undecodable", SHARDS(undecodable) },
	{ "zk_pando_auth_failed", SHARDS(auth_failed) },
	{ "zk_pando_access_refused", SHARDS(access_refused) },
	{ "zk_pando_access_would_refuse", SHARDS(access_would_refuse) },
	{ "zk_pando_watch_events", SHARDS(events) },
	{ "zk_pando_watch_replays", SHARDS(renewals_past) },
	{ "zk_pando_watch_replays_short", SHARDS(renewals_short) },
	{ "zk_pando_writes_repeated", SHARDS(repeated) },
	{ "zk_pando_writes_put_off", SHARDS(put_off) },
	/* how often each limit bit */
	{ "zk_large_requests_rejected", SHARDS(frames_too_long) },
	{ "zk_sessionless_connections_expired", RUN(late_handshakes) },
	{ "zk_pando_clients_shed", SHARDS(shed) },
	{ "zk_pando_growth_refused", SHARDS(growth_refused) },
	{ "zk_pando_replies_refused", SHARDS(replies_refused) },
	{ "zk_pando_replies_late", RUN(late_replies) },
	{ "zk_pando_unread_waits", SHARDS(unread_waits) },
	{ "zk_pando_unread_closed", SHARDS(unread_closed) },
	{ "zk_pando_outstanding_waits", SHARDS(writes_waited) },
	{ "zk_pando_outstanding_waits_all", SHARDS(writes_waited_all) },
	{ "zk_pando_writes_held", RUN(writes_held) },
	{ "zk_pando_sessions_refused", SHARDS(sessions_over) },
	{ "zk_pando_watches_refused", SHARDS(watches_refused) },
	{ "zk_pando_identities_refused", SHARDS(identities_refused) },
	{ "zk_pando_ephemerals_refused", RUN(ephemerals_refused) },
	{ "zk_pando_acls_refused", RUN(lists_refused) },
	{ "zk_pando_quotas_passed", RUN(quotas_passed) },
	{ "zk_pando_quotas_refused", RUN(quotas_refused) },
	/* the disk */
	{ "zk_fsynctime_cnt", RUN(fsyncs) },
	{ "zk_pando_log_bytes", RUN(log_bytes) },
	{ "zk_pando_log_spares", RUN(log_spares) },
	{ "zk_pando_log_recycled", RUN(log_recycled) },
	{ "zk_pando_state_index", RUN(state_index) },
	{ "zk_pando_state_bytes", RUN(state_bytes) },
	{ "zk_pando_state_wal_bytes", RUN(wal_bytes) },
	{ "zk_pando_state_rows_waiting", RUN(fold_rows) },
	{ "zk_pando_slow_fsyncs", RUN(slow_fsyncs) },
	{ "zk_pando_slow_turns", RUN(slow_turns) },
	{ "zk_pando_slow_applies", RUN(slow_applies) },
	{ "zk_pando_slow_locks", RUN(slow_locks) },
};

static uint64_t value_of(const struct metric *m, const struct admin_counters *c,
	const struct srv_stats *s, const struct state_counts *n)
{
	switch (m->source) {
	case OF_SHARDS:
		return *(const uint64_t *)(const void *)((const char *)s + m->offset);
	case OF_STATE:
		return *(const uint64_t *)(const void *)((const char *)n + m->offset);
	case OF_RUN:
		break;
	}
	return *(const uint64_t *)(const void *)((const char *)c + m->offset);
}

static void put(struct rt_buf *out, const char *name, uint64_t v)
{
	rt_buf_fmt(out, "%s\t%llu\n", name, (unsigned long long)v);
}

/* sum / count, with four digits behind the point; sum is in units of 1 / of. */
static void put_average(
	struct rt_buf *out, const char *name, uint64_t sum, uint64_t count, uint64_t of)
{
	rt_buf_fmt(out, "%s\t", name);
	rt_buf_fixed(out, count > 0 ? sum * (10000 / of) / count : 0, 4);
	rt_buf_char(out, '\n');
}

static uint64_t open_descriptors(void)
{
	uint64_t n = 0;
	DIR *d = opendir("/proc/self/fd");
	if (d == NULL)
		return 0;
	while (readdir(d) != NULL)
		n++;
	closedir(d);
	return n > 3 ? n - 3 : 0; /* ., .. and the folder itself */
}

void metrics_print(const struct admin_report *r, struct rt_buf *out)
{
	const struct admin_counters *c = &r->counters;
	const struct srv_stats *s = &r->shards;
	struct state_counts n = { 0 };
	struct rlimit files = { 0 };
	if (r->state != NULL)
		state_counts(r->state, &n);
	getrlimit(RLIMIT_NOFILE, &files);
	rt_buf_fmt(out, "zk_version\t%s\n", RUN_VERSION_TEXT);
	put(out, "zk_pando_server_id", (uint64_t)r->conf->server_id);
	standing_put_metrics(&r->status, r->now_ms, s->syncs, out);
	if (r->status.role == NODE_LEADER) {
		put(out, "zk_last_proposal_size", c->entry_bytes);
		put(out, "zk_min_proposal_size", c->entry_bytes_min);
		put(out, "zk_max_proposal_size", c->entry_bytes_max);
	}
	put(out, "zk_uptime", r->uptime_ms);
	put_average(out, "zk_avg_latency", s->latency_sum_ms, s->latency_count, 1);
	for (size_t i = 0; i < sizeof metrics / sizeof metrics[0]; i++)
		put(out, metrics[i].name, value_of(&metrics[i], c, s, &n));
	put(out, "zk_cnt_fsynctime", c->fsyncs);
	put(out, "zk_sum_fsynctime", c->fsync_us / 1000);
	put(out, "zk_max_fsynctime", c->fsync_us_max / 1000);
	put_average(out, "zk_avg_fsynctime", c->fsync_us, c->fsyncs, 1000);
	put(out, "zk_open_file_descriptor_count", open_descriptors());
	put(out, "zk_max_file_descriptor_count", files.rlim_cur);
	put(out, "zk_connection_rejected", c->connections_refused);
	put(out, "zk_pando_client_bytes", c->client_bytes);
	put(out, "zk_pando_memory_budget_bytes", (uint64_t)r->conf->memory_budget_bytes);
	put(out, "zk_pando_access_mode",
		policy_mode(r->state != NULL ? state_policy(r->state) : NULL));
	put(out, "zk_pando_disk_full", c->disk_full);
	put(out, "zk_pando_watch_history_bytes", r->history_bytes);
	put(out, "zk_pando_watch_history_from", (uint64_t)r->history_floor);
}
