/* Every metric, with its names in mntr and for Prometheus.
 *
 * mntr uses ZooKeeper's names, which monitoring agents read. Those that ZooKeeper does not have
 * begin with zk_pando_, since agents stumble over a line that does not begin with zk_. Released
 * names keep their meaning. man/from_metrics.py makes the list in pando-metrics(7) from the table. */
#include "daemon/admin/admin_metrics.h"

#include <stdcountof.h>
#include <sys/resource.h>

#include "config.h"
#include "daemon/admin/admin.h"
#include "daemon/admin/admin_standing.h"
#include "daemon/os/os_limits.h"
#include "daemon/os/os_process.h"

/* A value that is an expression of `in`, present if the condition holds. */
#define VALUE_IF(name, condition, expression)                                                      \
	static void name(const struct metric_input *in, struct metric_value *ret)                  \
	{                                                                                          \
		ret->absent = !(condition);                                                        \
		if (!ret->absent)                                                                  \
			ret->number = (int64_t)(expression);                                       \
	}
#define VALUE(name, expression) VALUE_IF(name, true, expression)
#define TEXT(name, expression)                                                                     \
	static void name(const struct metric_input *in, struct metric_value *ret)                  \
	{                                                                                          \
		rt_buf_str(ret->text, expression);                                                 \
	}

/* How many members there are that vote or do not, and are in at least that state. */
enum presence { LISTED, CONNECTED, SYNCED };
static uint64_t count_members(const struct node_status *st, bool votes, enum presence presence)
{
	uint64_t count = 0;
	for (const struct node_member *m = st->members; m < st->members + st->member_count; m++)
		count += m->votes == votes &&
			 (presence == LISTED || (m->server_id != st->leader && m->there &&
							(presence == CONNECTED || !m->behind)));
	return count;
}

static uint64_t max_files(void)
{
	struct rlimit files = { 0 };
	(void)getrlimit(RLIMIT_NOFILE, &files);
	return files.rlim_cur < INT64_MAX ? files.rlim_cur : INT64_MAX;
}

static uint64_t sum_failures(const struct tls_stats *stats)
{
	uint64_t sum = 0;
	for (size_t i = 0; i < TLS_FAILURE_KINDS; i++)
		sum += stats->failures[i];
	return sum;
}

#define EXPIRY(name, field)                                                                        \
	VALUE_IF(name, in->report->counters.field != 0, in->report->counters.field)
EXPIRY(client_certificate_expiry, client_tls.certificate_expiry_s)
EXPIRY(peer_certificate_expiry, peer_tls.certificate_expiry_s)
EXPIRY(client_certificate_due, client_tls.certificate_warning_s)
EXPIRY(peer_certificate_due, peer_tls.certificate_warning_s)
EXPIRY(client_crl_due, client_tls.crl_warning_s)
EXPIRY(peer_crl_due, peer_tls.crl_warning_s)
EXPIRY(client_ca_expiry, client_tls.ca_expiry_s)
EXPIRY(peer_ca_expiry, peer_tls.ca_expiry_s)
EXPIRY(client_crl_expiry, client_tls.crl_expiry_s)
EXPIRY(peer_crl_expiry, peer_tls.crl_expiry_s)
VALUE(client_reload_failed, in->report->counters.client_tls.last_reload_failed)
VALUE(peer_reload_failed, in->report->counters.peer_tls.last_reload_failed)
VALUE(client_tls_failures, sum_failures(&in->report->counters.client_tls))

TEXT(zookeeper_version, RUN_VERSION_TEXT)
TEXT(pando_version, PANDO_VERSION)
TEXT(server_state, standing_mode(in->status))
TEXT(peer_state, standing_peer_state(in->status))
TEXT(member_state, standing_member_state(in->member))
TEXT(audit_head, in->report->counters.audit.head)
VALUE(server_id, in->report->conf->server_id)
VALUE(server_state_code, standing_mode_code(in->status))
VALUE(peer_state_code, standing_role_code(in->status))
VALUE(serving, in->status->not_serving == NULL)
VALUE(is_leader, in->status->role == NODE_LEADER || in->status->role == NODE_ALONE)
VALUE(voters, count_members(in->status, true, LISTED))
VALUE(leader, in->status->leader)
VALUE(leader_heard_ms, in->report->now_ms > in->status->contact_ms
			       ? in->report->now_ms - in->status->contact_ms
			       : 0)
/* 53 bits, which monitors that use floating point keep exactly */
VALUE(ensemble_id, rt_load64(in->status->ensemble_id) >> 11)
VALUE(foreign_claim, in->status->claimed || in->status->displaced)
VALUE(entry_level, in->status->level)
VALUE(refuse_growth, in->status->refuse_growth)
VALUE(memory_limit_server, in->status->memory.limit_server)
VALUE(memory_full, in->status->memory.verdict.full)
VALUE(memory_budget, in->report->conf->memory_budget_bytes)
VALUE(digest_other, in->status->digest_other)
VALUE(diverged, in->status->differs_index != 0)
VALUE(clock_skew_ms, timing_skew_ms(in->status))
VALUE(lines_differ, in->status->lines_differ)
VALUE_IF(member_skew_ms, in->member->measured, in->member->skew_ms)
VALUE_IF(member_round_trip_ms, in->member->measured, in->member->round_trip_ms)
VALUE(member_lines_differ, in->member->lines_differ)
VALUE(member_state_code, standing_member_code(in->member))
VALUE_IF(member_lag, in->member->match > 0, standing_member_lag(in->status, in->member))
VALUE(learners,
	count_members(in->status, true, CONNECTED) + count_members(in->status, false, CONNECTED))
VALUE(followers, count_members(in->status, true, CONNECTED))
VALUE(synced_followers, count_members(in->status, true, SYNCED))
VALUE(synced_observers, count_members(in->status, false, SYNCED))
VALUE_IF(backup_age_ms, in->report->counters.has_backup, in->report->counters.backup_age_ms)
VALUE_IF(backup_interval_ms, in->report->conf->backup_dir != NULL,
	(uint64_t)in->report->conf->backup_interval_ms)
VALUE_IF(history_gap_age_ms, in->report->counters.history.last_gap_ms != 0,
	in->report->counters.history_gap_age_ms)
VALUE(fsync_sum_ms, in->report->counters.fsync_us / 1000)
VALUE(fsync_max_ms, in->report->counters.fsync_us_max / 1000)
VALUE(open_files, os_open_files())
VALUE(file_limit, max_files())
VALUE(resident_bytes, os_resident_bytes())
VALUE(cpu_ms, os_cpu_ms())

static void reason(const struct metric_input *in, struct metric_value *ret)
{
	ret->absent = in->status->not_serving == NULL;
	if (!ret->absent)
		standing_put_reason(in->status, ret->text);
}

/* The letter keeps a collector from taking a single id for a number. Telegraf drops the whole reply if a value begins
 * with a bracket. */
static void voter_ids(const struct metric_input *in, struct metric_value *ret)
{
	ret->absent = true;
	for (uint32_t i = 0; i < in->status->member_count; i++) {
		const struct node_member *m = &in->status->members[i];
		if (!m->votes || in->status->role == NODE_ALONE)
			continue;
		rt_buf_fmt(ret->text, "%s%u", ret->absent ? "v" : ",", m->server_id);
		ret->absent = false;
	}
}

static void lines_wait(const struct metric_input *in, struct metric_value *ret)
{
	ret->absent = in->status->lines.wait == NODE_LINES_NO_WAIT;
	admin_members_put_wait(&in->status->lines, ret->text);
}

/* In milliseconds with four decimals; sum is in units of 1 / per_ms. */
static void average(uint64_t sum, uint64_t per_ms, uint64_t count, struct metric_value *ret)
{
	ret->number = count > 0 ? (int64_t)(sum * (10000 / per_ms) / count) : 0;
	ret->decimals = 4;
}

static void latency_avg_ms(const struct metric_input *in, struct metric_value *ret)
{
	average(in->report->shards.latency_sum_ms, 1, in->report->shards.latency_count, ret);
}

static void fsync_avg_ms(const struct metric_input *in, struct metric_value *ret)
{
	average(in->report->counters.fsync_us, 1000, in->report->counters.fsyncs, ret);
}

static void fsync_p99_ms(const struct metric_input *in, struct metric_value *ret)
{
	ret->number = (int64_t)histogram_percentile_us(&in->report->stages[STAGE_LOG_SYNC], 99);
	ret->decimals = 3;
}

VALUE(recent_fsyncs, histogram_count(&in->report->recent.fsyncs))
VALUE(recent_fsync_max_ms, in->report->recent.fsync_us_max / 1000)

static void recent_fsync_avg_ms(const struct metric_input *in, struct metric_value *ret)
{
	const struct histogram *fsyncs = &in->report->recent.fsyncs;
	average(fsyncs->sum_us, 1000, histogram_count(fsyncs), ret);
}

static void recent_fsync_p99_ms(const struct metric_input *in, struct metric_value *ret)
{
	ret->number = (int64_t)histogram_percentile_us(&in->report->recent.fsyncs, 99);
	ret->decimals = 3;
}

static struct admin_link link_of(const struct metric_input *in)
{
	struct admin_link link = in->report->recent.links[in->member - in->status->members];
	return link.server_id == in->member->server_id ? link : (struct admin_link){ 0 };
}

VALUE_IF(link_state, in->member->link != NODE_LINK_UNKNOWN, in->member->link)
VALUE(link_sent_packets, link_of(in).sent_packets)
VALUE(link_lost_packets, link_of(in).lost_packets)

static void request_durations(const struct metric_input *in, struct metric_value *ret)
{
	ret->absent = in->index == SRV_OP_KINDS;
	if (ret->absent)
		return;
	rt_buf_str(ret->text, srv_op_kind_name(in->index));
	ret->histogram = &in->report->shards.durations[in->index];
}

#define ENDED(code) (in->report->etcd_totals.ended[GRPC_##code])
VALUE(etcd_cancelled, ENDED(CANCELED) + ENDED(DEADLINE_EXCEEDED))
VALUE(etcd_denied, ENDED(PERMISSION_DENIED) + ENDED(UNAUTHENTICATED))
VALUE(etcd_errors, ENDED(UNKNOWN) + ENDED(INVALID_ARGUMENT) + ENDED(NOT_FOUND) +
			   ENDED(RESOURCE_EXHAUSTED) + ENDED(FAILED_PRECONDITION) +
			   ENDED(OUT_OF_RANGE) + ENDED(UNIMPLEMENTED) + ENDED(INTERNAL))
VALUE(has_leader, in->status->role != NODE_LOOKING)
VALUE_IF(tree_limit, in->status->memory.limit_bytes > 0, in->status->memory.limit_bytes)
TEXT(etcd_version, in->report->conf->http.etcd.version)

static void log_sync_durations(const struct metric_input *in, struct metric_value *ret)
{
	ret->absent = in->index > 0;
	ret->histogram = &in->report->stages[STAGE_LOG_SYNC];
}

static void stage_durations(const struct metric_input *in, struct metric_value *ret)
{
	static const char *const names[STAGES] = { [STAGE_QUEUE] = "queue",
		[STAGE_LOG_SYNC] = "log_sync",
		[STAGE_QUORUM] = "quorum",
		[STAGE_APPLY] = "apply" };
	ret->absent = in->index == STAGES;
	if (ret->absent)
		return;
	rt_buf_str(ret->text, names[in->index]);
	ret->histogram = &in->report->stages[in->index];
}

/* A row's source: a 64-bit field as it stands (the compiler refuses any other), or a function. */
#define FIELD(type, field)                                                                         \
	_Generic(((type *)0)->field,                                                               \
		uint64_t: offsetof(type, field),                                                   \
		int64_t: offsetof(type, field))
#define REPORT(field) METRIC_OF_REPORT, FIELD(struct admin_report, field), NULL
#define SHARDS(field) REPORT(shards.field)
#define STATUS(field) REPORT(status.field)
#define RUN(field) REPORT(counters.field)
#define TREE(field) METRIC_OF_TREE, FIELD(struct admin_tree, field), NULL
#define ROLE(field) METRIC_OF_ROLE, FIELD(struct tenant_usage, field), NULL
#define FN(function) METRIC_COMPUTED, 0, function

#define MS METRIC_MS
#define ENSEMBLE METRIC_ENSEMBLE
#define LEADER METRIC_LEADER
#define EACH METRIC_EACH_MEMBER
#define LINK (METRIC_EACH_LINK | METRIC_ENSEMBLE)
#define PROCESS METRIC_PROCESS
#define ETCD METRIC_ETCD_NAME
#define HANDLED(name, code, help)                                                                  \
	"grpc_server_handled_total{grpc_code=" name "}", help, ETCD,                               \
		REPORT(etcd_totals.ended[GRPC_##code])
#define CLIENT_TLS METRIC_CLIENT_TLS
#define PEER_TLS METRIC_PEER_TLS
#define TLS_REFUSED(reason, failure, client_help, peer_help)                                       \
	{ "zk_pando_tls_client_refused_" reason, "pando_tls_failures_total{reason=" reason "}",    \
		client_help, CLIENT_TLS, RUN(client_tls.failures[failure]) },                      \
	{                                                                                          \
		"zk_pando_tls_peer_refused_" reason,                                               \
			"pando_tls_peer_failures_total{reason=" reason "}", peer_help, PEER_TLS,   \
			RUN(peer_tls.failures[failure])                                            \
	}
#define SHARD_COUNTER(field, ...) { __VA_ARGS__, 0, SHARDS(field) },
#define SERVER_COUNTER(field, ...) { __VA_ARGS__, 0, RUN(field) },
#define DATA_COUNTER SERVER_COUNTER
#define LIMIT(which) "pando_limit_hits_total{limit=" which "}"

/* clang-format off */
static const struct metric metrics[] = {
	/* The server and its place in the ensemble. */
	{ "zk_version", NULL, "The version, in ZooKeeper's format.", METRIC_TEXT, FN(zookeeper_version) },
	{ NULL, "pando_build_info{version}", "The version of pandod.", METRIC_TEXT, FN(pando_version) },
	{ "zk_pando_server_id", "pando_server_id", "The server id.", 0, FN(server_id) },
	{ "zk_server_state", "pando_server_state_info{state}",
		"The role: looking, follower, observer, leader, standalone or read-only.",
		METRIC_TEXT, FN(server_state) },
	{ "zk_pando_server_state_code", NULL,
		"The role: looking (0), follower (1), observer (2), leader (3), standalone (4) or read-only (5).",
		0, FN(server_state_code) },
	{ "zk_pando_serving", "pando_serving", "1 while all clients are served.", 0, FN(serving) },
	{ "zk_pando_reason", NULL,
		"Why not all clients are served. Except in read-only mode, only diag can show it.",
		METRIC_TEXT, FN(reason) },
	{ NULL, "pando_is_leader", "1 on the leader and on a standalone server.", 0, FN(is_leader) },
	{ "zk_peer_state", NULL,
		"ZooKeeper's name for the role, such as following - broadcast.",
		ENSEMBLE | METRIC_TEXT, FN(peer_state) },
	{ "zk_pando_peer_state_code", NULL,
		"The member is looking (0), following (1), observing (2) or leading (3).",
		ENSEMBLE, FN(peer_state_code) },
	{ "zk_quorum_size", "pando_voters", "Voting members.", ENSEMBLE, FN(voters) },
	{ "zk_pando_leader", "pando_leader_id",
		"The leader's server id, or 0 without one. If a member has id 0, the server's state tells the two "
		"apart.", ENSEMBLE, FN(leader) },
	{ "zk_pando_leader_heard_ms", "pando_quorum_contact_age_seconds",
		"Time since this server knew of a leader with a majority. A client is disconnected when this "
		"reaches a third of its session timeout.", ENSEMBLE | MS, FN(leader_heard_ms) },
	{ "zk_pando_ensemble_id", "pando_ensemble_id",
		"Identifies the ensemble's history. It is the same on all members, and 0 without an ensemble.",
		0, FN(ensemble_id) },
	{ "zk_pando_foreign_claim", "pando_foreign_claim",
		"1 if another ensemble has claimed this server in the last ten seconds, or it has stopped serving "
		"for that reason.", 0, FN(foreign_claim) },
	{ "zk_pando_term", "pando_term", "The Raft term.", 0, STATUS(term) },
	{ "zk_pando_elections", "pando_elections_total",
		"Terms that have begun since this server first knew a leader.", 0, STATUS(elections) },
	{ "zk_cnt_election_time", NULL, "The same as zk_pando_elections.", 0, STATUS(elections) },
	{ "zk_pando_last_index", "pando_last_index", "The last entry in the log.", 0, STATUS(last_index) },
	{ "zk_pando_committed_index", "pando_committed_index", "The last entry known to be committed.",
		0, STATUS(committed) },
	{ "zk_commit_count", NULL, "The same as zk_pando_committed_index, so a restart does not reset it.",
		0, STATUS(committed) },
	{ "zk_pando_applied_index", "pando_applied_index", "The last entry that clients can see.",
		0, STATUS(applied) },
	{ "zk_pando_unanswered_writes", "pando_forwarded_writes",
		"Writes passed to the leader, or waiting for one.", 0, STATUS(unanswered) },
	{ "zk_pando_entry_level", "pando_feature_version", "The version of the rules for new log entries.",
		0, FN(entry_level) },
	{ "zk_pando_refuse_growth", "pando_quorum_disks_full",
		"1 while so many disks are nearly full that the tree may not grow.", 0, FN(refuse_growth) },
	{ "zk_pando_memory_tree_bytes", "pando_memory_tree_bytes", "Estimated memory of the tree.",
		0, STATUS(memory.tree_bytes) },
	{ "zk_pando_memory_tree_limit_bytes", "pando_memory_tree_limit_bytes",
		"The largest tree that every member's memory budget allows.", 0, STATUS(memory.limit_bytes) },
	{ "zk_pando_memory_limit_server", "pando_memory_limit_server_id",
		"The member with the smallest memory budget.", 0, FN(memory_limit_server) },
	{ "zk_pando_memory_full", "pando_memory_full", "1 while the tree is at its limit and may not grow.",
		0, FN(memory_full) },
	{ "zk_pando_digest_index", "pando_digest_index",
		"The last entry at which a majority had one digest. Digests are compared every 4,096 entries, every "
		"3 seconds, and when a member connects.", 0, STATUS(digest_index) },
	{ "zk_pando_digest_other_server", NULL,
		"The member that last had a digest mismatch, or 0. A mismatch of a member with id 0 shows only in "
		"the logs and in its own zk_pando_serving.", 0, FN(digest_other) },
	{ NULL, "pando_diverged", "1 if this server's state differs from the majority's.", 0, FN(diverged) },
	{ "zk_pando_stalled_ms", "pando_stalled_seconds_total",
		"Time during which the process did not run. It does not count toward session timeouts.",
		MS, STATUS(stalled_ms) },
	{ "zk_pando_recent_stalled_ms", "pando_recent_stalled_seconds",
		"An estimate of how long the process was paused or throttled in the last minute. Unlike "
		"zk_pando_stalled_ms, it includes stalls as short as 30 ms.", MS, REPORT(recent.stalled_ms) },
	{ "zk_stale_sessions_expired", "pando_sessions_expired_total",
		"Sessions that timed out, also early.", 0, STATUS(expired_sessions) },
	{ "zk_pando_grace_sessions_expired", "pando_sessions_grace_expired_total",
		"Sessions that expired early because their client had closed its connection. The leader counts "
		"them.", 0, STATUS(grace_expired_sessions) },

	/* Clocks and links. */
	{ "zk_pando_clock_stepped_ms", "pando_clock_stepped_seconds",
		"Sum of the jumps of the wall clock; negative if it was set back.", MS, STATUS(clock_stepped_ms) },
	{ "zk_pando_clock_skew_ms", "pando_clock_skew_seconds",
		"Largest difference to the wall clock of a reachable member, less the measuring error.",
		ENSEMBLE | MS, FN(clock_skew_ms) },
	{ "zk_pando_round_trip_ms", "pando_quorum_round_trip_seconds",
		"Round-trip time to a majority and the leader, or 0 if it is unknown.",
		ENSEMBLE | MS, STATUS(round_trip_ms) },
	{ "zk_pando_election_timeout_ms", "pando_election_timeout_seconds", "The election timeout in force.",
		ENSEMBLE | MS, STATUS(election_ms) },
	{ "zk_pando_link_N_state", "pando_link_state",
		"0 if the two members hear each other, 1 while this one has just started and is connecting, and 2 "
		"after six seconds of silence in either direction. Absent between observers.", LINK, FN(link_state) },
	{ "zk_pando_link_N_round_trip_ms", "pando_link_round_trip_seconds",
		"Round-trip time to a reachable member.", LINK | MS, FN(member_round_trip_ms) },
	{ "zk_pando_link_N_recent_packets", "pando_link_recent_packets",
		"Packets sent to a member in the last minute; 0 before Linux 4.19.", LINK, FN(link_sent_packets) },
	{ "zk_pando_link_N_recent_lost_packets", "pando_link_recent_lost_packets",
		"Packets to a member that TCP had to send again in the last minute.", LINK, FN(link_lost_packets) },

	/* The other members. */
	{ "zk_pando_member_N_skew_ms", "pando_member_clock_skew_seconds",
		"How far a reachable member's wall clock is ahead of the leader's.", EACH | MS, FN(member_skew_ms) },
	{ "zk_pando_member_N_round_trip_ms", "pando_member_round_trip_seconds",
		"Round-trip time from the leader to a reachable member.", EACH | MS, FN(member_round_trip_ms) },
	{ "zk_pando_lines_differ", "pando_server_lines_differ",
		"1 if the configured server lines differ from the member list. With reconfigEnabled, only this "
		"server's own addresses are compared.", 0, FN(lines_differ) },
	{ "zk_pando_member_N_lines_differ", NULL,
		"A member's zk_pando_lines_differ; 0 while it is away.", EACH, FN(member_lines_differ) },
	{ "zk_pando_voters", NULL, "The ids of the members that vote now, as in v1,2,3.", METRIC_TEXT, FN(voter_ids) },
	{ "zk_pando_lines_wait", NULL,
		"Why edited server lines have not changed the membership yet, if there is a reason.",
		METRIC_TEXT, FN(lines_wait) },
	{ "zk_pando_member_N_state", NULL,
		"A member is synced, behind or away. It is behind while it receives a snapshot, while its log is "
		"being repaired, before its position is known, and during a membership change.",
		EACH | METRIC_TEXT, FN(member_state) },
	{ "zk_pando_member_N_state_code", "pando_member_state",
		"A member is in sync (0), behind (1) or away (2).", EACH, FN(member_state_code) },
	{ "zk_pando_member_N_lag", "pando_member_lag_entries", "Entries that are not yet durable on a member.",
		EACH, FN(member_lag) },
	{ "zk_learners", NULL, "Other members, voting or not, that are connected.", LEADER, FN(learners) },
	{ "zk_followers", "pando_followers", "Other voters that are connected.", LEADER, FN(followers) },
	{ "zk_synced_followers", "pando_synced_followers", "Other voters that are in sync.",
		LEADER, FN(synced_followers) },
	{ "zk_synced_observers", "pando_synced_observers", "Non-voting members that are in sync.",
		LEADER, FN(synced_observers) },
	{ "zk_pending_syncs", "pando_pending_syncs", "Clients waiting for a sync.", LEADER, SHARDS(syncs) },
	{ "zk_last_proposal_size", NULL, "Bytes in the last log entry.", LEADER, RUN(entry_bytes) },
	{ "zk_min_proposal_size", NULL,
		"Bytes in the smallest log entry since the start.", LEADER, RUN(entry_bytes_min) },
	{ "zk_max_proposal_size", "pando_largest_entry_bytes", "The largest log entry since the start.",
		LEADER, RUN(entry_bytes_max) },

	/* Requests, sessions and data. */
	{ "zk_uptime", "pando_uptime_seconds", "Time since the server started.", MS, REPORT(uptime_ms) },
	{ "zk_avg_latency", NULL,
		"The average time to answer a request, which for a write includes the fsync.",
		0, FN(latency_avg_ms) },
	{ "zk_max_latency", NULL, "The longest time to answer a request.", 0, SHARDS(latency_max_ms) },
	{ "zk_min_latency", NULL, "The shortest time to answer a request.", 0, SHARDS(latency_min_ms) },
	{ NULL, "pando_request_duration_seconds{op}", "Time from reading a request to sending its reply.",
		METRIC_HISTOGRAMS, FN(request_durations) },
	{ NULL, "pando_write_stage_duration_seconds{stage}", "Time that a batch of writes spends in a stage.",
		METRIC_HISTOGRAMS, FN(stage_durations) },
	{ "zk_packets_received", "pando_packets_received_total", "Requests and handshakes processed.",
		0, SHARDS(received) },
	{ "zk_packets_sent", "pando_packets_sent_total", "Replies and watch events sent.", 0, SHARDS(sent) },
	{ "zk_num_alive_connections", "pando_connections", "Open client connections.", 0, SHARDS(connections) },
	{ "zk_outstanding_requests", "pando_outstanding_writes", "Writes in flight.", 0, SHARDS(outstanding) },
	{ "zk_watch_count", "pando_watches", "Watches of all connections.", 0, SHARDS(watches) },
	{ "zk_znode_count", "pando_znodes", "Nodes in the tree, including the built-in ones.", 0, TREE(counts.nodes) },
	{ "zk_ephemerals_count", "pando_ephemeral_znodes", "Ephemeral nodes.", 0, TREE(counts.ephemerals) },
	{ "zk_approximate_data_size", "pando_data_bytes", "Size of all data and paths.",
		0, TREE(counts.data_bytes) },
	{ "zk_global_sessions", "pando_sessions",
		"Live sessions in the ensemble, whether connected or not.", 0, TREE(counts.sessions) },
	{ "zk_pando_ended_sessions", "pando_reply_cache_ended_sessions",
		"Ended sessions whose replies are still cached.", 0, TREE(counts.ended) },
	{ "zk_pando_idempotency_keys", "pando_idempotency_keys",
		"Idempotency keys of the HTTP API whose replies are cached.", 0, TREE(counts.keys) },
	{ "zk_pando_result_bytes", "pando_reply_cache_bytes", "Size of the reply cache for idempotent writes.",
		0, TREE(counts.result_bytes) },
	{ "zk_pando_child_index_bytes", "pando_child_index_bytes",
		"Size of the ordered indexes of children. It counts as part of the tree.",
		0, TREE(counts.index_bytes) },
	{ "zk_pando_key_watches", "pando_key_watches", "Watches of keyspaces.", 0, SHARDS(key_watches) },
	{ "zk_pando_key_history_bytes", "pando_key_history_bytes", "Size of the past revisions of keyspaces.",
		0, REPORT(key_history_bytes) },

#include "daemon/base/counters.def"
	{ "zk_pando_memory_waits", LIMIT("client_memory_wait"), NULL, 0, RUN(memory_waits) },

	/* Roles with limits. No name in mntr is the start of another, whatever the roles are called. */
	{ "zk_pando_role_sessions_N", "pando_role_sessions", "Sessions of a role's holders at this server.",
		0, ROLE(sessions) },
	{ "zk_pando_role_watches_N", "pando_role_watches", "Watches of a role's holders.", 0, ROLE(watches) },
	{ "zk_pando_role_requests_N", "pando_role_requests_total", "Requests of a role's holders.",
		0, ROLE(requests) },
	{ "zk_pando_role_write_bytes_N", "pando_role_written_bytes_total",
		"Size of the writes of a role's holders.", 0, ROLE(write_bytes) },
	{ "zk_pando_role_max_sessions_N", "pando_role_session_limit", "A role's limit on sessions, or 0.",
		0, ROLE(most[POLICY_SESSIONS]) },
	{ "zk_pando_role_max_watches_N", "pando_role_watch_limit", "A role's limit on watches, or 0.",
		0, ROLE(most[POLICY_WATCHES]) },
	{ "zk_pando_role_max_requests_N", "pando_role_request_rate_limit",
		"A role's limit on requests a second, or 0.", 0, ROLE(most[POLICY_REQUESTS]) },
	{ "zk_pando_role_max_write_bytes_N", "pando_role_write_rate_limit_bytes",
		"A role's limit on written bytes a second, or 0.", 0, ROLE(most[POLICY_WRITE_BYTES]) },
	{ "zk_pando_role_held_connections_N", "pando_role_held_connections",
		"Connections of a role's holders that are being held back.", 0, ROLE(held_connections) },
	{ "zk_pando_role_delayed_requests_N", "pando_role_delayed_requests_total",
		"Requests above a rate that a role limits.", 0, ROLE(delayed_requests) },
	{ "zk_pando_role_delay_ms_N", "pando_role_delay_seconds_total",
		"Time for which a role's limits have delayed requests.", MS, ROLE(delay_ms) },
	{ "zk_pando_role_refused_sessions_N", "pando_role_refused_sessions_total",
		"New sessions above a role's limit.", 0, ROLE(refused_sessions) },
	{ "zk_pando_role_refused_watches_N", "pando_role_refused_watches_total",
		"New watches above a role's limit.", 0, ROLE(refused_watches) },

	/* The disk. */
	{ "zk_fsynctime_cnt", NULL, "The same as zk_cnt_fsynctime.", 0, RUN(fsyncs) },
	{ "zk_pando_log_bytes", "pando_log_bytes",
		"Size of the log's segments, including those that await reuse.", 0, RUN(log_bytes) },
	{ "zk_pando_log_spares", "pando_log_spare_segments", "Preallocated segments.", 0, RUN(log_spares) },
	{ "zk_pando_state_index", "pando_state_file_index",
		"The last entry that is durable in the state file. It is 0 until the first checkpoint after the "
		"start.", 0, RUN(state_index) },
	{ "zk_pando_state_bytes", "pando_state_file_bytes", "Size of the state file.", 0, RUN(state_bytes) },
	{ "zk_pando_state_wal_bytes", "pando_state_wal_bytes", "Size of the state file's write-ahead log.",
		0, RUN(wal_bytes) },
	{ "zk_pando_state_rows_waiting", "pando_state_pending_rows", "Changes not yet in the state file.",
		0, RUN(fold_rows) },
	{ "zk_cnt_fsynctime", NULL,
		"Syncs of the log. Each makes all entries durable that had arrived by then.", 0, RUN(fsyncs) },
	{ "zk_sum_fsynctime", NULL, "Time spent writing and syncing the log.", 0, FN(fsync_sum_ms) },
	{ "zk_max_fsynctime", NULL, "The longest write and sync of the log.", 0, FN(fsync_max_ms) },
	{ "zk_avg_fsynctime", NULL, "The average time to write and sync the log.", 0, FN(fsync_avg_ms) },
	{ "zk_pando_fsync_p99_ms", NULL,
		"An upper bound on the 99th percentile of the time to write and sync the log.", 0, FN(fsync_p99_ms) },
	{ "zk_pando_recent_fsyncs", NULL, "Syncs of the log in the last minute with writes.", 0, FN(recent_fsyncs) },
	{ "zk_pando_recent_fsync_avg_ms", NULL, "zk_avg_fsynctime for that minute.", 0, FN(recent_fsync_avg_ms) },
	{ "zk_pando_recent_fsync_max_ms", NULL, "zk_max_fsynctime for that minute.", 0, FN(recent_fsync_max_ms) },
	{ "zk_pando_recent_fsync_p99_ms", NULL,
		"zk_pando_fsync_p99_ms for that minute.", 0, FN(recent_fsync_p99_ms) },
	{ "zk_pando_fsync_pending_ms", "pando_log_sync_pending_seconds",
		"How long the log's current sync has taken so far, or 0.", MS, REPORT(recent.fsync_pending_ms) },
	{ "zk_pando_state_stalled_ms", "pando_state_file_stalled_seconds",
		"How long writes have waited in the last minute while the state file made no progress for half a "
		"second or more.",
		MS, REPORT(recent.flush_stalled_ms) },

	/* Resources, and their budgets. */
	{ "zk_open_file_descriptor_count", "process_open_fds", "Open file descriptors.", PROCESS, FN(open_files) },
	{ "zk_max_file_descriptor_count", "process_max_fds", "The limit on file descriptors.",
		PROCESS, FN(file_limit) },
	{ NULL, "process_resident_memory_bytes", "Resident memory.", PROCESS, FN(resident_bytes) },
	{ NULL, "process_cpu_seconds_total", "User and system CPU time.", PROCESS | MS, FN(cpu_ms) },
	{ "zk_connection_rejected", LIMIT("connections"), NULL, 0, RUN(connections_refused) },
	{ "zk_pando_client_bytes", "pando_memory_client_bytes", "Buffers and watches of all connections.",
		0, RUN(client_bytes) },
	{ "zk_pando_client_limit_bytes", "pando_memory_client_limit_bytes",
		"maxClientBytes, or what the memory budget has lowered it to.", 0, RUN(client_limit_bytes) },
	{ "zk_pando_http_state_bytes", "pando_memory_http_state_bytes",
		"What HTTP connections take while they are idle.", 0, RUN(http_state_bytes) },
	{ "zk_pando_unapplied_bytes", "pando_memory_unapplied_bytes", "Log entries that wait to be applied.",
		0, STATUS(bytes_in_flight) },
	{ "zk_pando_entry_cache_bytes", "pando_memory_entry_cache_bytes",
		"Applied log entries that are kept for slow followers.", 0, STATUS(cached_bytes) },
	{ "zk_pando_feed_bytes", "pando_memory_feed_bytes", "Changes that wait for an I/O thread.",
		0, RUN(feed_bytes) },
	{ "zk_pando_dirty_set_bytes", "pando_memory_dirty_set_bytes",
		"Rows that wait for the state file, including the values that they share with the tree.",
		0, RUN(dirty_set_bytes) },
	{ "zk_pando_session_limit", "pando_session_limit",
		"maxSessions, or what the memory budget has lowered it to.", 0, RUN(session_limit) },
	{ "zk_pando_memory_budget_bytes", "pando_memory_budget_bytes", "The memory budget of this server.",
		0, FN(memory_budget) },
	{ "zk_pando_access_mode", "pando_access_mode", "Roles are off (0), in a dry run (1) or enforced (2).",
		0, TREE(access_mode) },
	{ "zk_pando_accounts_required", "pando_accounts_required", "Whether unknown passwords and tokens are refused.",
		0, TREE(accounts_required) },

	/* Backups. */
	{ "zk_pando_backup_command_failed", "pando_backup_command_failed",
		"1 if the last run of backupCommand failed.", 0, RUN(backup_command_failed) },
	{ "zk_pando_backup_key_id", NULL,
		"A fingerprint of the periodic backups' key; 0 without a usable backupKeyFile.",
		0, RUN(backup_key_id) },
	{ "zk_pando_setup_revision", NULL,
		"A fingerprint of the files that a setup directory's script last installed; 0 if there are none.",
		0, RUN(setup_revision) },
	{ "zk_pando_backup_age_ms", "pando_backup_age_seconds",
		"Time since this server's last completed backup began; absent while none is known. After a restart "
		"it counts from the newest file in backupDir.", MS, FN(backup_age_ms) },
	{ "zk_pando_backup_interval_ms", "pando_backup_interval_seconds",
		"backupIntervalMs; absent without backupDir.", MS, FN(backup_interval_ms) },

	/* The history. */
	{ "zk_pando_history_enabled", "pando_history_enabled", "1 if this server keeps a history.",
		0, RUN(history.enabled) },
	{ "zk_pando_history_bytes", "pando_history_bytes", "Disk space of the history.", 0, RUN(history.bytes) },
	{ "zk_pando_history_oldest_zxid", "pando_history_oldest_zxid", "The history has the changes after this zxid.",
		0, RUN(history.oldest_zxid) },
	{ "zk_pando_history_zxid", "pando_history_zxid", "The zxid up to which the history is in its file.",
		0, RUN(history.committed_zxid) },
	{ "zk_pando_history_gaps", "pando_history_gaps", "Gaps in the history that is kept.", 0, RUN(history.gaps) },
	{ "zk_pando_history_queued_bytes", "pando_history_queued_bytes", "Memory of changes that wait to be recorded.",
		0, RUN(history.queued_bytes) },
	{ "zk_pando_history_changes", "pando_history_changes_total", "Changes that were queued for the history.",
		0, RUN(history.recorded_changes) },
	{ "zk_pando_history_folded", "pando_history_folded_total", "Changes of floods that the history only counted.",
		0, RUN(history.folded_changes) },
	{ "zk_pando_history_recording", "pando_history_recording", "1 if the history has a file to record into.",
		0, RUN(history.recording) },
	{ "zk_pando_history_gap_age_ms", "pando_history_gap_age_seconds",
		"Time since the end of the history's newest gap; absent without one.", MS, FN(history_gap_age_ms) },
	{ "zk_pando_history_dropped", "pando_history_dropped_total", "Changes that the history dropped at overload.",
		0, RUN(history.dropped_changes) },
	{ "zk_pando_history_queries", "pando_history_queries_total", "Queries of the history.",
		0, RUN(history.queries) },

	/* The audit log. */
	{ "zk_pando_audit_head", NULL,
		"The number and the MAC of the audit log's last durable line.",
		METRIC_AUDIT | METRIC_TEXT, FN(audit_head) },
	{ "zk_pando_audit_seq", "pando_audit_seq", "Number of the audit log's last durable line.",
		METRIC_AUDIT, RUN(audit.lines) },
	{ "zk_pando_audit_zxid", "pando_audit_zxid", "The zxid up to which the audit log is durable.",
		METRIC_AUDIT, RUN(audit.zxid) },
	{ "zk_pando_audit_queued_bytes", "pando_audit_queued_bytes",
		"Memory of lines that the audit log has not written yet.", METRIC_AUDIT, RUN(audit.queued_bytes) },
	{ "zk_pando_audit_blocked", "pando_audit_blocked",
		"1 while writes that grow the tree wait for the audit log, or are refused.",
		METRIC_AUDIT, RUN(audit.blocked) },
	{ "zk_pando_audit_aggregated", "pando_audit_aggregated_total",
		"Events that the audit log counted instead of giving each a line.",
		METRIC_AUDIT, RUN(audit.aggregated) },
	{ "zk_pando_audit_gaps", "pando_audit_gaps_total", "Gaps in the audit log.", METRIC_AUDIT, RUN(audit.gaps) },
	{ "zk_pando_audit_dropped", "pando_audit_dropped_total",
		"Writes and events that the audit log had no memory for.", METRIC_AUDIT, RUN(audit.dropped) },
	{ "zk_pando_audit_errors", "pando_audit_errors_total", "Failed attempts to write the audit log.",
		METRIC_AUDIT, RUN(audit.errors) },

	/* Free space, and the history of watches. */
	{ "zk_pando_disk_full", "pando_disk_full", "1 while the disk has no free space beyond its reserve.",
		0, RUN(disk_full) },
	{ "zk_pando_disk_free_bytes", "pando_disk_free_bytes",
		"Free space on the fuller of the disks of the log and the state file.", 0, RUN(disk_free_bytes) },
	{ "zk_pando_disk_reserve_bytes", "pando_disk_reserve_bytes",
		"Free space below which the tree may not grow.", 0, RUN(disk_reserve_bytes) },
	{ "zk_pando_watch_history_bytes", "pando_watch_history_bytes", "Size of the history of recent changes.",
		0, REPORT(watch_history_bytes) },
	{ "zk_pando_watch_history_from", "pando_watch_history_start_index",
		"The entry after which the watch history is complete.", 0, REPORT(history_floor) },

	/* TLS. */
	{ "zk_pando_tls_client_handshakes", "pando_tls_handshakes_total{port=client}",
		"Completed TLS handshakes, not counting HTTPS.", CLIENT_TLS, RUN(client_tls.handshakes) },
	{ "zk_pando_tls_peer_handshakes", "pando_tls_handshakes_total{port=peer}",
		NULL, PEER_TLS, RUN(peer_tls.handshakes) },
	{ "zk_unsuccessful_handshake", NULL,
		"Clients refused by TLS, for any reason.", CLIENT_TLS, FN(client_tls_failures) },
	TLS_REFUSED("plaintext", TLS_FAIL_PLAINTEXT, "Clients refused by TLS.", "Peer connections refused by TLS."),
	TLS_REFUSED("protocol", TLS_FAIL_PROTOCOL, NULL, NULL),
	TLS_REFUSED("no_certificate", TLS_FAIL_NO_CERTIFICATE, NULL, NULL),
	TLS_REFUSED("untrusted", TLS_FAIL_UNTRUSTED, NULL, NULL),
	TLS_REFUSED("expired", TLS_FAIL_EXPIRED, NULL, NULL),
	TLS_REFUSED("revoked", TLS_FAIL_REVOKED, NULL, NULL),
	TLS_REFUSED("crl", TLS_FAIL_CRL, NULL, NULL),
	TLS_REFUSED("purpose", TLS_FAIL_PURPOSE, NULL, NULL),
	TLS_REFUSED("name", TLS_FAIL_NAME, NULL, NULL),
	TLS_REFUSED("secret", TLS_FAIL_SECRET, NULL, NULL),
	TLS_REFUSED("timeout", TLS_FAIL_TIMEOUT, NULL, NULL),
	TLS_REFUSED("overload", TLS_FAIL_OVERLOAD, NULL, NULL),
	TLS_REFUSED("aborted", TLS_FAIL_ABORTED, NULL, NULL),
	{ "zk_pando_tls_client_reloads", "pando_tls_reloads_total{port=client}",
		"Reloads of the TLS files.", CLIENT_TLS, RUN(client_tls.reloads) },
	{ "zk_pando_tls_peer_reloads", "pando_tls_reloads_total{port=peer}",
		NULL, PEER_TLS, RUN(peer_tls.reloads) },
	{ "zk_pando_tls_client_reload_failures", "pando_tls_reload_failures_total{port=client}",
		"Reloads that kept the old TLS files.", CLIENT_TLS, RUN(client_tls.reload_failures) },
	{ "zk_pando_tls_peer_reload_failures", "pando_tls_reload_failures_total{port=peer}",
		NULL, PEER_TLS, RUN(peer_tls.reload_failures) },
	{ "zk_pando_tls_client_last_reload_failed", "pando_tls_last_reload_failed{port=client}",
		"1 until a reload of the TLS files succeeds again.", CLIENT_TLS, FN(client_reload_failed) },
	{ "zk_pando_tls_peer_last_reload_failed", "pando_tls_last_reload_failed{port=peer}",
		NULL, PEER_TLS, FN(peer_reload_failed) },
	{ "zk_pando_tls_client_certificate_expiry", "pando_tls_certificate_expiry_timestamp_seconds{port=client}",
		"When this server's certificate chain expires.", CLIENT_TLS, FN(client_certificate_expiry) },
	{ "zk_pando_tls_peer_certificate_expiry", "pando_tls_certificate_expiry_timestamp_seconds{port=peer}",
		NULL, PEER_TLS, FN(peer_certificate_expiry) },
	{ "zk_pando_tls_client_certificate_due", "pando_tls_certificate_due_timestamp_seconds{port=client}",
		"When it is due for renewal: for the last tenth of its life, and at most 30 days.",
		CLIENT_TLS, FN(client_certificate_due) },
	{ "zk_pando_tls_peer_certificate_due", "pando_tls_certificate_due_timestamp_seconds{port=peer}",
		NULL, PEER_TLS, FN(peer_certificate_due) },
	{ "zk_pando_tls_client_ca_expiry", "pando_tls_ca_expiry_timestamp_seconds{port=client}",
		"When the first certificate of the trust store expires. One whose renewal is there too does not "
		"count.", CLIENT_TLS, FN(client_ca_expiry) },
	{ "zk_pando_tls_peer_ca_expiry", "pando_tls_ca_expiry_timestamp_seconds{port=peer}",
		NULL, PEER_TLS, FN(peer_ca_expiry) },
	{ "zk_pando_tls_client_crl_expiry", "pando_tls_crl_expiry_timestamp_seconds{port=client}",
		"When the first CRL expires.", CLIENT_TLS, FN(client_crl_expiry) },
	{ "zk_pando_tls_peer_crl_expiry", "pando_tls_crl_expiry_timestamp_seconds{port=peer}",
		NULL, PEER_TLS, FN(peer_crl_expiry) },
	{ "zk_pando_tls_client_crl_due", "pando_tls_crl_due_timestamp_seconds{port=client}",
		"When the first CRL is due for renewal, like a certificate.", CLIENT_TLS, FN(client_crl_due) },
	{ "zk_pando_tls_peer_crl_due", "pando_tls_crl_due_timestamp_seconds{port=peer}",
		NULL, PEER_TLS, FN(peer_crl_due) },
	{ "zk_pando_tls_client_revocations", "pando_tls_revocations{port=client}",
		"Certificates and keys that pando's own lists in the trust store revoke.",
		CLIENT_TLS, RUN(client_tls.revocations) },
	{ "zk_pando_tls_peer_revocations", "pando_tls_revocations{port=peer}",
		NULL, PEER_TLS, RUN(peer_tls.revocations) },

	/* HTTP. Only its own thread knows these. */
	{ NULL, "pando_http_connections", "Open HTTP connections.", 0, REPORT(http.connections) },
	{ NULL, "pando_http_buffer_bytes", "HTTP requests and unsent replies in memory.",
		0, REPORT(http.buffer_bytes) },
	{ NULL, "pando_http_responses_total{class=2xx}", "HTTP responses.", 0, REPORT(http.replies[1]) },
	{ NULL, "pando_http_responses_total{class=3xx}", NULL, 0, REPORT(http.replies[2]) },
	{ NULL, "pando_http_responses_total{class=4xx}", NULL, 0, REPORT(http.replies[3]) },
	{ NULL, "pando_http_responses_total{class=5xx}", NULL, 0, REPORT(http.replies[4]) },
	{ NULL, "pando_http_foreign_requests_total", "HTTP requests refused for their Host or Origin.",
		0, REPORT(http.foreign_refused) },
	{ NULL, LIMIT("http_connections"), NULL, 0, REPORT(http.connections_refused) },
	{ NULL, LIMIT("http_timeout"), NULL, 0, REPORT(http.timeouts) },
	{ NULL, LIMIT("http_memory"), NULL, 0, REPORT(http.shed) },
	{ NULL, "pando_etcd_connections", "Open gRPC connections.", 0, REPORT(etcd.connections) },
	{ NULL, "pando_etcd_active_calls", "Calls of etcd's API in progress, streams included.",
		0, REPORT(etcd.calls) },
	{ NULL, "pando_etcd_watches", "Watches of etcd's clients.", 0, REPORT(etcd.watches) },
	{ NULL, "pando_etcd_calls_total{outcome=ok}", "Calls of etcd's API that have ended.",
		0, REPORT(etcd_totals.ended[GRPC_OK]) },
	{ NULL, "pando_etcd_calls_total{outcome=cancelled}", NULL, 0, FN(etcd_cancelled) },
	{ NULL, "pando_etcd_calls_total{outcome=denied}", NULL, 0, FN(etcd_denied) },
	{ NULL, "pando_etcd_calls_total{outcome=unavailable}", NULL, 0, REPORT(etcd_totals.ended[GRPC_UNAVAILABLE]) },
	{ NULL, "pando_etcd_calls_total{outcome=error}", NULL, 0, FN(etcd_errors) },
	{ NULL, "pando_etcd_protocol_errors_total", "gRPC connections closed for invalid HTTP/2 or a flood of frames.",
		0, REPORT(etcd.protocol_errors) },
	{ NULL, LIMIT("etcd_stream_timeout"), NULL, 0, REPORT(etcd.stalled) },

	/* For etcd's alerts and dashboards. They must need nothing from the shards or the tree. */
	{ NULL, "etcd_server_version{server_version}", "The setting etcdVersion.",
		ETCD | METRIC_TEXT, FN(etcd_version) },
	{ NULL, "etcd_server_has_leader", "1 if this member knows a leader.", ETCD, FN(has_leader) },
	{ NULL, "etcd_server_is_leader", "1 on the leader.", ETCD, FN(is_leader) },
	{ NULL, "etcd_server_leader_changes_seen_total", "Terms that have begun.", ETCD, STATUS(elections) },
	{ NULL, "etcd_server_proposals_failed_total", "Writes of etcd's clients that timed out or lost their leader.",
		ETCD, REPORT(etcd_totals.failed_writes) },
	{ NULL, "etcd_disk_wal_fsync_duration_seconds", "Durations of the log's syncs.",
		ETCD | METRIC_HISTOGRAMS, FN(log_sync_durations) },
	{ NULL, "etcd_mvcc_db_total_size_in_bytes", "Estimated memory of the tree.", ETCD, STATUS(memory.tree_bytes) },
	{ NULL, "etcd_server_quota_backend_bytes", "The size at which the tree may not grow.", ETCD, FN(tree_limit) },
	{ NULL, HANDLED("OK", OK, "Calls of etcd's API that have ended.") },
	{ NULL, HANDLED("Canceled", CANCELED, NULL) },
	{ NULL, HANDLED("Unknown", UNKNOWN, NULL) },
	{ NULL, HANDLED("InvalidArgument", INVALID_ARGUMENT, NULL) },
	{ NULL, HANDLED("DeadlineExceeded", DEADLINE_EXCEEDED, NULL) },
	{ NULL, HANDLED("NotFound", NOT_FOUND, NULL) },
	{ NULL, HANDLED("PermissionDenied", PERMISSION_DENIED, NULL) },
	{ NULL, HANDLED("ResourceExhausted", RESOURCE_EXHAUSTED, NULL) },
	{ NULL, HANDLED("FailedPrecondition", FAILED_PRECONDITION, NULL) },
	{ NULL, HANDLED("OutOfRange", OUT_OF_RANGE, NULL) },
	{ NULL, HANDLED("Unimplemented", UNIMPLEMENTED, NULL) },
	{ NULL, HANDLED("Internal", INTERNAL, NULL) },
	{ NULL, HANDLED("Unavailable", UNAVAILABLE, NULL) },
	{ NULL, HANDLED("Unauthenticated", UNAUTHENTICATED, NULL) },
};
/* clang-format on */

const struct metric *metrics_table(size_t *ret_count)
{
	*ret_count = countof(metrics);
	return metrics;
}

struct admin_tree admin_tree_of(const struct admin_report *r)
{
	if (r->state == NULL)
		return r->tree;
	struct admin_tree tree = { .zxid = state_zxid(r->state),
		.digest = state_digest(r->state),
		.accounts_required = accounts_text_requires(state_accounts(r->state)),
		.access_mode = policy_mode(state_policy(r->state)) };
	state_counts(r->state, &tree.counts);
	return tree;
}
