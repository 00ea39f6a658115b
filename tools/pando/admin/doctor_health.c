/* The doctor's checks of how the servers are doing. pando-server(1) states the thresholds. */
#include "tools/pando/admin/doctor.h"

#include <stdcountof.h>
#include <string.h>

#include "tools/pando/lib/cons.h"

enum { SERVER_ID_MAX = 255 };
static constexpr int SYNC_WARN_MS = 20;
static constexpr int SYNC_P99_WARN_MS = 250;
static constexpr int SYNC_FAIL_MS = 200;
static constexpr int RECENT_SYNCS_MIN = 10;
static constexpr int SYNC_HANGS_MS = 5000;
static constexpr int FLUSH_HANGS_MS = 15000;
static constexpr int ROUND_TRIP_WARN_MS = 50;
static constexpr int ROUND_TRIP_FAIL_MS = 500;
static constexpr int SKEW_WARN_MS = 1000;
static constexpr int SKEW_FAIL_MS = 60000;
static constexpr int BUDGET_WARN_PERCENT = 80;
static constexpr int BUDGET_FAIL_PERCENT = 95;
enum { CLIENTS_NAMED = 10 };
static constexpr int BACKUP_LATE_HOURS = 2;
static constexpr int BACKUP_WARN_HOURS = 24 + BACKUP_LATE_HOURS;
static constexpr int GAP_WARN_HOURS = 1;
static constexpr int CORRUPTION_WARN_MINUTES = 5;

static bool has_mntr(const struct doctor *d, int server)
{
	return d->health.mntr[server].answer.len > 0 && !four_not_serving(&d->health.mntr[server]);
}

/* The remedy for a figure that no server has reported. */
static const char *remedy_for_silence(const struct doctor *d)
{
	const char *remedy = "name all members with -s";
	for (int i = 0; i < d->health.n; i++) {
		if (four_not_listed(&d->health.mntr[i]))
			return "allow mntr in 4lw.commands.whitelist";
		if (!d->health.servers[i].serves)
			remedy = "try again when all members serve";
	}
	return remedy;
}

static enum verdict judge(double value, double warn, double fail)
{
	return value >= fail ? VERDICT_FAILED : value >= warn ? VERDICT_WARNING : VERDICT_OK;
}

static const char *unless_ok(enum verdict verdict, const char *remedy)
{
	return verdict != VERDICT_OK ? remedy : NULL;
}

/* The largest value of a metric; -1 if no server has it. */
static double largest(const struct doctor *d, const char *name)
{
	double most = -1, value;
	for (int i = 0; i < d->health.n; i++)
		if (doctor_metric(d, i, name, &value) && value > most)
			most = value;
	return most;
}

static void check_size(struct doctor *d)
{
	int voters = (int)largest(d, "zk_quorum_size");
	if (voters > d->health.n)
		doctor_note(d, VERDICT_UNKNOWN, -1, "name all members with -s",
			"only %d of %d voters are examined", d->health.n, voters);
	if (voters > 0 && voters % 2 == 0)
		doctor_note(d, VERDICT_WARNING, -1,
			"use an odd number of voters; see docs/operate/membership.md",
			"%d voters survive no more failures than %d", voters, voters - 1);
}

static void check_port(struct doctor *d, int server, const char *field)
{
	static const char remedy[] = SEE_INCIDENT("A port is unusable");
	char fault[400];
	four_field(&d->health.srvr[server], field, fault, sizeof fault);
	if (*fault != 0)
		doctor_note(d, VERDICT_FAILED, server, remedy, "%s: %s", field, fault);
}

/* A member repairs itself, often in seconds, but its disk may be failing. */
static void check_corruption(struct doctor *d, int server)
{
	double files, uptime_ms;
	doctor_metric(d, server, "zk_pando_corrupt_files", &files);
	doctor_metric(d, server, "zk_uptime", &uptime_ms);
	if (files > 0 &&
		(uptime_ms < CORRUPTION_WARN_MINUTES * 60000 || !d->health.servers[server].serves))
		doctor_note(d, VERDICT_WARNING, server,
			"check its disk; " SEE_INCIDENT("Data is corrupt"),
			"its data was corrupt or missing when it started");
}

void check_members(struct doctor *d)
{
	const struct health *h = &d->health;
	char text[200];
	for (int i = 0; i < h->n; i++) {
		const struct health_server *s = &h->servers[i];
		if (four_not_listed(&h->srvr[i]))
			doctor_note(d, VERDICT_FAILED, i, "add it to 4lw.commands.whitelist",
				"the command srvr is not allowed");
		else if (!s->answers && h->srvr[i].has_expired_certificate)
			doctor_note(d, VERDICT_FAILED, i, SEE_INCIDENT("A certificate has expired"),
				"%s", s->trouble);
		else if (!s->answers)
			doctor_note(d, VERDICT_FAILED, i,
				"check that the server runs, and that -s and the TLS options are right",
				"%s", s->trouble);
		else if (!s->serves)
			doctor_note(d, VERDICT_FAILED, i,
				"see its log, and docs/operate/incidents.md", "not serving: %s",
				s->trouble);
		else if (*s->refusing != 0)
			doctor_note(d, VERDICT_FAILED, i,
				"see its log, and docs/operate/incidents.md",
				"writes that grow the tree are refused: %s", s->refusing);
		check_corruption(d, i);
		check_port(d, i, "Peer port unusable");
		check_port(d, i, "etcd port unusable");
		check_port(d, i, "Consul port unusable");
	}
	if (health_conflict(h, text, sizeof text))
		doctor_note(d, VERDICT_FAILED, -1, TWO_TREES_REMEDY, "%s", text);
	for (int at = 0; health_next_unwell(h, &at, text, sizeof text);)
		doctor_note(d, VERDICT_FAILED, -1,
			"start that server, or wait for it; " SEE_INCIDENT("A member is down"),
			"%s", text);
	if (health_status(h) == OK && h->n == 1)
		doctor_note(d, VERDICT_OK, -1, NULL, "serving as %s", h->servers[0].mode);
	else if (health_status(h) == OK)
		doctor_note(
			d, VERDICT_OK, -1, NULL, "all %d servers are serving and in sync", h->n);
	check_size(d);
}

/* The metrics of the log's syncs over some period. */
static const struct sync_metrics {
	const char *count, *average, *p99, *most;
} all_syncs = { "zk_cnt_fsynctime", "zk_avg_fsynctime", "zk_pando_fsync_p99_ms",
	"zk_max_fsynctime" },
  recent_syncs = { "zk_pando_recent_fsyncs", "zk_pando_recent_fsync_avg_ms",
	  "zk_pando_recent_fsync_p99_ms", "zk_pando_recent_fsync_max_ms" };

/* One slow sync of a nearly idle server says little about its disk. */
static const struct sync_metrics *syncs_to_check(const struct doctor *d, int server)
{
	double count, average, most;
	doctor_metric(d, server, recent_syncs.count, &count);
	doctor_metric(d, server, recent_syncs.average, &average);
	doctor_metric(d, server, recent_syncs.most, &most);
	bool is_significant = count >= RECENT_SYNCS_MIN ||
			      count * average - most >= SYNC_HANGS_MS ||
			      (count > 0 && average < SYNC_WARN_MS);
	return is_significant ? &recent_syncs : &all_syncs;
}

void check_log_sync(struct doctor *d)
{
	static const char remedy[] =
		"give the log an SSD of its own; " SEE_INCIDENT("Writes are slow");
	for (int i = 0; i < d->health.n; i++) {
		double count, average, p99, most;
		if (!has_mntr(d, i)) {
			doctor_note_no_reply(d, i, "mntr");
			continue;
		}
		if (doctor_metric(d, i, "zk_pando_fsync_pending_ms", &most) &&
			most >= SYNC_HANGS_MS)
			doctor_note(d, VERDICT_WARNING, i, remedy,
				"the disk hangs: a sync has not ended after %.0f s", most / 1000);
		if (doctor_metric(d, i, "zk_pando_state_stalled_ms", &most) &&
			most >= FLUSH_HANGS_MS)
			doctor_note(d, VERDICT_WARNING, i,
				"check the disk of dataDir; " SEE_INCIDENT("Writes are slow"),
				"the state file is slow or hangs: it has just held up writes for %.0f s",
				most / 1000);
		const struct sync_metrics *syncs = syncs_to_check(d, i);
		if (!doctor_metric(d, i, syncs->count, &count) || count == 0) {
			doctor_note(d, VERDICT_UNKNOWN, i, "try again after a write",
				"no sync of the log has been measured");
			continue;
		}
		doctor_metric(d, i, syncs->average, &average);
		doctor_metric(d, i, syncs->most, &most);
		/* One hiccup could decide a minute's average, and in a quiet minute the 99th percentile too. */
		bool spares_one = syncs == &recent_syncs && count > 1;
		bool is_quiet = spares_one && count <= 100;
		enum verdict verdict =
			judge(spares_one ? (count * average - most) / (count - 1) : average,
				SYNC_WARN_MS, SYNC_FAIL_MS);
		char tail[60] = "";
		bool has_p99 = doctor_metric(d, i, syncs->p99, &p99);
		most += 1;                     /* it was rounded down */
		p99 = p99 < most ? p99 : most; /* p99 was rounded up to a bucket's bound */
		if (has_p99)
			(void)snprintf(tail, sizeof tail, ", 99%% within %g ms", p99);
		if (verdict == VERDICT_OK && !is_quiet && p99 > SYNC_P99_WARN_MS)
			verdict = VERDICT_WARNING;
		doctor_note(d, verdict, i, unless_ok(verdict, remedy),
			"%.2f ms on average%s, at most %.0f ms (%.0f %s)", average, tail, most,
			count,
			syncs == &all_syncs ? "since the start" : "in the last minute with writes");
	}
}

/* What the leader has measured to a member. */
static bool of_member(const struct doctor *d, int id, const char *what, double *ret)
{
	char name[64];
	(void)snprintf(name, sizeof name, "zk_pando_member_%d_%s", id, what);
	for (int i = 0; i < d->health.n; i++)
		if (doctor_metric(d, i, name, ret))
			return true;
	return false;
}

/* A leader that is near a majority is in the right place, however far the other members are. */
static bool leader_is_far(const struct doctor *d)
{
	double ms;
	for (int i = 0; i < d->health.n; i++)
		if (strcmp(d->health.servers[i].mode, "leader") == 0 &&
			doctor_metric(d, i, "zk_pando_round_trip_ms", &ms))
			return ms >= ROUND_TRIP_WARN_MS;
	return true;
}

static void note_round_trip(struct doctor *d, int server, const char *to, double ms)
{
	enum verdict verdict = judge(ms, ROUND_TRIP_WARN_MS, ROUND_TRIP_FAIL_MS);
	doctor_note(d, verdict, server,
		unless_ok(verdict,
			leader_is_far(d) ? "look for loss or load on that link, or keep the leader "
					   "near a majority with leaderPriority"
					 : "look for loss or load on that link"),
		"%s: %s%.0f ms", to, ms < 1 ? "under " : "", ms < 1 ? 1 : ms);
}

void check_round_trips(struct doctor *d)
{
	size_t before = d->count;
	double ms;
	for (int id = 0; id <= SERVER_ID_MAX; id++) {
		char to[48];
		(void)snprintf(to, sizeof to, "from the leader to server %d", id);
		if (of_member(d, id, "round_trip_ms", &ms))
			note_round_trip(d, -1, to, ms);
	}
	for (int i = 0; i < d->health.n; i++)
		if (doctor_metric(d, i, "zk_pando_round_trip_ms", &ms) && ms >= ROUND_TRIP_WARN_MS)
			note_round_trip(d, i, "to a majority", ms);
	if (d->count == before && largest(d, "zk_quorum_size") > 1)
		doctor_note(d, VERDICT_UNKNOWN, -1, remedy_for_silence(d),
			"no leader reports round trips");
}

void check_clocks(struct doctor *d)
{
	static const char remedy[] = "run a time service, such as chrony, on every member";
	size_t before = d->count;
	bool measured = false;
	double ms, most = largest(d, "zk_pando_clock_skew_ms");
	for (int id = 0; id <= SERVER_ID_MAX; id++) {
		if (!of_member(d, id, "skew_ms", &ms))
			continue;
		measured = true;
		double apart = ms < 0 ? -ms : ms;
		if (apart >= SKEW_WARN_MS)
			doctor_note(d, judge(apart, SKEW_WARN_MS, SKEW_FAIL_MS), -1, remedy,
				"server %d is %.0f s %s the leader", id, apart / 1000,
				ms > 0 ? "ahead of" : "behind");
	}
	if (d->count > before)
		return;
	if (most >= SKEW_WARN_MS)
		doctor_note(d, judge(most, SKEW_WARN_MS, SKEW_FAIL_MS), -1, remedy,
			"two members are %.0f s apart", most / 1000);
	else if (measured)
		doctor_note(d, VERDICT_OK, -1, NULL, "the members agree within %.0f ms", most + 1);
	else if (largest(d, "zk_quorum_size") > 1)
		doctor_note(d, VERDICT_UNKNOWN, -1, remedy_for_silence(d),
			"no leader reports the members' clocks");
}

static const struct budget {
	const char *what, *used, *limit, *remedy;
} budgets[] = {
	{ "the memory for the tree", "zk_pando_memory_tree_bytes",
		"zk_pando_memory_tree_limit_bytes",
		"delete nodes (see `pando du`), or raise memoryBudgetBytes on every member" },
	{ "the memory for clients", "zk_pando_client_bytes", "zk_pando_client_limit_bytes",
		"raise maxClientBytes, or make the clients set fewer watches" },
	{ "the session limit", "zk_global_sessions", "zk_pando_session_limit",
		"look for clients that leak sessions, or raise maxSessions" },
	{ "the open file limit", "zk_open_file_descriptor_count", "zk_max_file_descriptor_count",
		"raise it (ulimit -n, LimitNOFILE), and restart the server" },
};

static void check_disk(struct doctor *d, int server)
{
	static const char remedy[] = "free up space, or lower logRetainBytes";
	double full, free_bytes, reserve;
	char free_text[32], reserve_text[32];
	bool known = doctor_metric(d, server, "zk_pando_disk_free_bytes", &free_bytes);
	doctor_metric(d, server, "zk_pando_disk_reserve_bytes", &reserve);
	text_bytes(free_text, (uint64_t)free_bytes);
	text_bytes(reserve_text, (uint64_t)reserve);
	if (doctor_metric(d, server, "zk_pando_disk_full", &full) && full > 0)
		doctor_note(d, VERDICT_FAILED, server, remedy,
			"the disk is full, so the tree cannot grow");
	else if (known && free_bytes < 4 * reserve)
		doctor_note(d, VERDICT_WARNING, server, remedy,
			"the disk has %s free, and the tree stops growing at %s", free_text,
			reserve_text);
}

void check_budgets(struct doctor *d)
{
	size_t before = d->count;
	const struct budget *fullest = NULL;
	double most = 0;
	for (int i = 0; i < d->health.n; i++) {
		for (const struct budget *b = budgets; b < budgets + countof(budgets); b++) {
			double used, limit;
			if (!doctor_metric(d, i, b->used, &used) ||
				!doctor_metric(d, i, b->limit, &limit) || limit <= 0)
				continue;
			double percent = 100 * used / limit;
			if (percent >= BUDGET_WARN_PERCENT)
				doctor_note(d,
					judge(percent, BUDGET_WARN_PERCENT, BUDGET_FAIL_PERCENT), i,
					b->remedy, "%.0f%% of %s is used", percent, b->what);
			fullest = percent >= most ? b : fullest;
			most = percent >= most ? percent : most;
		}
		check_disk(d, i);
	}
	if (fullest == NULL)
		doctor_note(d, VERDICT_UNKNOWN, -1, remedy_for_silence(d),
			"no server reports its budgets");
	else if (d->count == before)
		doctor_note(d, VERDICT_OK, -1, NULL, "the fullest is %s, at %.0f%%", fullest->what,
			most);
}

static void note_refused_client(struct doctor *d, int server, const struct cons_line *line)
{
	const char *port = strrchr(line->client, ':');
	int host_len = port != NULL ? (int)(port - line->client) : 0;
	if (strcmp(line->refused_by, "role") == 0)
		doctor_note(d, VERDICT_WARNING, server,
			"find the role with `pando top`, run `pando access limit ROLE watches N`, "
			"and restart that client",
			"a client at %.*s lacks a watch, because its role has too many", host_len,
			line->client);
	else
		doctor_note(d, VERDICT_WARNING, server,
			"raise that setting on every member, or make the client ask for less",
			"a client at %.*s has exceeded %s", host_len, line->client,
			line->refused_by);
}

void check_clients(struct doctor *d)
{
	size_t before = d->count;
	for (int i = 0; i < d->health.n; i++) {
		struct cons_line line;
		if (four_not_listed(&d->cons[i]))
			doctor_note_no_reply(d, i, "cons");
		for (size_t at = 0;
			d->count - before < CLIENTS_NAMED && cons_next(&d->cons[i], &at, &line);)
			if (*line.refused_by != 0)
				note_refused_client(d, i, &line);
			else if (line.watch_percent > 0)
				doctor_note(d, VERDICT_WARNING, i,
					"it may be leaking watches: fix that client, or raise that setting",
					"the client at %s has used %lld%% of maxWatchBytesPerConnection",
					line.client, (long long)line.watch_percent);
	}
}

static void check_backup_key(struct doctor *d, int server)
{
	char file[300];
	double id;
	four_field(&d->conf[server], "backupDir", file, sizeof file);
	if (*file != 0)
		four_field(&d->conf[server], "backupKeyFile", file, sizeof file);
	if (*file != 0 && doctor_metric(d, server, "zk_pando_backup_key_id", &id) && id == 0)
		doctor_note(d, VERDICT_FAILED, server,
			"put the file back, from a copy or another member",
			"backups use a key that is no longer in %s", file);
}

void check_backups(struct doctor *d)
{
	static const char remedy[] =
		"set backupDir, or run `pando backup` regularly; if it is set, the log says why backups fail";
	double youngest = -1, ms, failed;
	size_t before = d->count;
	for (int i = 0; i < d->health.n; i++)
		check_backup_key(d, i);
	bool has_keys = d->count == before;
	for (int i = 0; i < d->health.n; i++)
		if (doctor_metric(d, i, "zk_pando_backup_command_failed", &failed) && failed > 0)
			doctor_note(d, VERDICT_WARNING, i, "the server's log has its output",
				"backupCommand failed, so the newest backup has not left the host");
	for (int i = 0; i < d->health.n; i++)
		if (doctor_metric(d, i, "zk_pando_backup_age_ms", &ms) &&
			(youngest < 0 || ms < youngest))
			youngest = ms;
	double hours = youngest / 3600000, warn_hours = BACKUP_WARN_HOURS;
	for (int i = 0; i < d->health.n; i++)
		if (doctor_metric(d, i, "zk_pando_backup_interval_ms", &ms) &&
			ms / 3600000 + BACKUP_LATE_HOURS > warn_hours)
			warn_hours = ms / 3600000 + BACKUP_LATE_HOURS;
	bool asked = false;
	for (int i = 0; i < d->health.n; i++)
		asked |= has_mntr(d, i);
	if (!asked)
		doctor_note(d, VERDICT_UNKNOWN, -1, remedy_for_silence(d),
			"no server reports its backups");
	else if (youngest < 0)
		doctor_note(d, VERDICT_WARNING, -1, remedy, "no server knows of a backup");
	else if (hours >= warn_hours)
		doctor_note(
			d, VERDICT_WARNING, -1, remedy, "the last one is %.0f hours old", hours);
	else if (has_keys)
		doctor_note(
			d, VERDICT_OK, -1, NULL, "the last one is %.0f minutes old", hours * 60);
}

void check_history(struct doctor *d)
{
	for (int i = 0; i < d->health.n; i++) {
		double enabled, recording, gap_ms;
		/* One that does not serve may not have opened its history yet. */
		if (!d->health.servers[i].serves || doctor_is_zookeeper(d, i))
			continue;
		if (!doctor_metric(d, i, "zk_pando_history_enabled", &enabled))
			doctor_note_no_reply(d, i, "mntr");
		else if (enabled == 0)
			doctor_note(d, VERDICT_WARNING, i,
				"set history.enable; if it is set, see the server's log",
				"keeps no history, so it cannot restore");
		else if (doctor_metric(d, i, "zk_pando_history_recording", &recording) &&
			 recording == 0)
			doctor_note(d, VERDICT_WARNING, i,
				"free disk space, and see the server's log",
				"has lost its history and records none, so it cannot restore");
		else if (doctor_metric(d, i, "zk_pando_history_gap_age_ms", &gap_ms) &&
			 gap_ms < GAP_WARN_HOURS * 3600000.0)
			doctor_note(d, VERDICT_WARNING, i,
				"see `pando history status`; another member may have no gap",
				"cannot restore what a gap hides, which ended %.0f minutes ago",
				gap_ms / 60000);
		else
			doctor_note(d, VERDICT_OK, -1, NULL, "is recorded, without a recent gap");
	}
}
