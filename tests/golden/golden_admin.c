/* Four-letter commands and metrics, rendered from a fixed report.
 *
 *     server ROLE     standalone, leader, follower, read-only or starting
 *     whitelist LIST  the value of 4lw.commands.whitelist
 *     XXXX [PREFIX]   the reply to that command, or only its lines that begin with PREFIX
 *
 * A block ends at an empty line, so one within a reply is shown as a dot. */
#include "tests/golden/golden.h"

#include <stdcountof.h>
#include <string.h>

#include "daemon/admin/admin.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/zk_client.h"

#define SHARDS 2u
#define TEXT_MAX (1u << 20)
#define EPHEMERAL 1

/* No two values are the same, so a metric that reads the wrong field shows. */
static const struct admin_counters counters = {
	.fsyncs = 101,
	.fsync_us = 250000,
	.fsync_us_max = 17000,
	.log_bytes = 104,
	.log_spares = 105,
	.log_recycled = 106,
	.paced_fsyncs = 77,
	.state_index = 107,
	.state_bytes = 108,
	.wal_bytes = 109,
	.fold_rows = 110,
	.disk_full = 1,
	.writes_held = 112,
	.entry_bytes = 113,
	.entry_bytes_min = 114,
	.entry_bytes_max = 115,
	.quotas_passed = 116,
	.quotas_refused = 117,
	.ephemerals_refused = 118,
	.lists_refused = 119,
	.late_handshakes = 120,
	.late_replies = 121,
	.connections_refused = 122,
	.client_bytes = 123,
	.slow_fsyncs = 124,
	.slow_turns = 125,
	.slow_applies = 126,
	.slow_locks = 127,
	.disk_free_bytes = 150,
	.disk_reserve_bytes = 151,
	.client_limit_bytes = 152,
	.memory_waits = 199,
	.session_limit = 153,
	.feed_bytes = 191,
	.dirty_set_bytes = 192,
	.http_state_bytes = 193,
};
static const struct srv_stats stats = {
	.received = 201,
	.sent = 202,
	.latency_count = 203,
	.latency_sum_ms = 1400,
	.latency_min_ms = 2,
	.latency_max_ms = 40,
	.connections = 207,
	.outstanding = 208,
	.syncs = 209,
	.watches = 210,
	.watch_paths = 211,
	.watching = 212,
	.sessions_refused = 213,
	.closed_ahead = 214,
	.frames_refused = 215,
	.undecodable = 216,
	.auth_failed = 217,
	.replies_refused = 218,
	.cost_refused = 261,
	.growth_refused = 219,
	.events = 220,
	.repeated = 221,
	.put_off = 222,
	.frames_too_long = 223,
	.unread_waits = 224,
	.unread_closed = 225,
	.writes_waited = 226,
	.writes_waited_all = 227,
	.writes_paced = 262,
	.sessions_over = 228,
	.watches_refused = 229,
	.identities_refused = 230,
	.shed = 231,
	.let_go = 232,
	.renewals_past = 233,
	.renewals_short = 234,
};

/* The rest of these lines depends on the build or the machine. */
static const char *const masked[] = { "Zookeeper version: 3.8.0-pando-", "zk_version\t3.8.0-pando-",
	"zk_open_file_descriptor_count\t", "zk_max_file_descriptor_count\t" };

struct world {
	struct run_conf conf;
	struct node_status status;
	bool started;
	struct inproc *server; /* has the tree and the watches */
	struct zk_client *clients[SHARDS];
};

static void *begin(void)
{
	struct world *w = rt_calloc(1, sizeof *w);
	run_conf_defaults(&w->conf);
	w->conf.server_id = 2;
	w->conf.memory_budget_bytes = 401;
	w->server = inproc_new(&(struct inproc_config){ .seed = 1, .shards = SHARDS });
	for (uint32_t i = 0; i < SHARDS; i++)
		w->clients[i] = zk_session(w->server, i);
	zk_create(w->clients[0], "/app", "data", 0);
	zk_create(w->clients[0], "/app/lock", "", EPHEMERAL);
	inproc_settle(w->server);
	zk_get(w->clients[0], "/app", true);
	zk_children(w->clients[0], "/app", true);
	zk_get(w->clients[1], "/app/lock", true);
	zk_get(w->clients[1], "/app", true);
	inproc_settle(w->server);
	return w;
}

static void end(void *world)
{
	struct world *w = world;
	for (uint32_t i = 0; i < SHARDS; i++)
		zk_free(w->clients[i]);
	inproc_free(w->server);
	run_conf_done(&w->conf);
	rt_free(w);
}

static struct node_status status_of(struct rt_slice role)
{
	struct node_status st = { .leader = 2,
		.contact_ms = 1000,
		.term = 7,
		.last_index = 500,
		.committed = 498,
		.applied = 497,
		.member_count = 3,
		.members = { { .server_id = 1, .votes = true, .there = true, .match = 499 },
			{ .server_id = 2, .votes = true, .there = true, .match = 500 },
			{ .server_id = 3, .votes = true, .match = 450 } } };
	if (rt_slice_is(role, "standalone")) {
		st.role = NODE_ALONE;
		st.member_count = 0;
	} else if (rt_slice_is(role, "leader")) {
		st.role = NODE_LEADER;
	} else if (rt_slice_is(role, "follower")) {
		st.role = NODE_FOLLOWER;
		st.leader = 1;
	} else if (rt_slice_is(role, "read-only")) {
		st.role = NODE_LOOKING;
		st.leader = 0;
		st.not_serving = "no leader";
		st.may_read = true;
	} else if (rt_slice_is(role, "starting")) {
		st = (struct node_status){
			.role = NODE_LOOKING, .not_serving = "loading", .contact_ms = -1
		};
	} else {
		golden_bad("not a role", role);
	}
	return st;
}

static void set_whitelist(struct world *w, struct rt_slice list)
{
	struct rt_buf assignment, notices;
	struct rt_err err;
	rt_buf_init(&assignment, TEXT_MAX);
	rt_buf_init(&notices, TEXT_MAX);
	rt_buf_str(&assignment, "4lw.commands.whitelist=");
	rt_buf_slice(&assignment, list);
	rt_buf_char(&assignment, '\0');
	if (run_conf_set(&w->conf, (const char *)assignment.p, &notices, &err) != 0)
		golden_bad(err.text, list);
	rt_buf_done(&assignment);
	rt_buf_done(&notices);
}

static void render(struct world *w, const struct word *word, struct rt_buf *out)
{
	struct rt_buf lines[SHARDS];
	struct admin_report report = { .conf = &w->conf,
		.now_ms = 1040,
		.uptime_ms = 60000,
		.status = w->status,
		.counters = counters };
	report.status.memory = (struct memory_status){
		.tree_bytes = 402, .limit_bytes = 403, .limit_server = 3, .verdict.full = true
	};
	bool gathers = w->started && word->kind == WORD_GATHER;
	for (uint32_t i = 0; i < SHARDS; i++) {
		rt_buf_init(&lines[i], TEXT_MAX);
		/* A real list of connections has the time of day in it. */
		if (strcmp(word->name, "stat") == 0 || strcmp(word->name, "cons") == 0)
			rt_buf_fmt(&lines[i], " (the connections of shard %u)\n", i);
		else if (gathers && word->part != NULL)
			word->part(w->server->shards[i], &lines[i]);
	}
	if (gathers) {
		report.state = node_state(w->server->node);
		report.shards = stats;
		report.lines = lines;
		report.shard_count = SHARDS;
		report.watch_history_bytes = 301;
		report.history_floor = 302;
	}
	report.viewer = &(struct viewer){ .sees_all = true };
	words_print(word, &report, out);
	for (uint32_t i = 0; i < SHARDS; i++)
		rt_buf_done(&lines[i]);
}

static bool starts_with(struct rt_slice s, struct rt_slice prefix)
{
	return s.len >= prefix.len && memcmp(s.p, prefix.p, prefix.len) == 0;
}

static void show_line(struct rt_slice line, struct rt_buf *out)
{
	for (size_t i = 0; i < countof(masked); i++) {
		if (starts_with(line, rt_slice_str(masked[i]))) {
			rt_buf_fmt(out, "%s...\n", masked[i]);
			return;
		}
	}
	rt_buf_slice(out, line.len > 0 ? line : rt_slice_str("."));
	rt_buf_char(out, '\n');
}

static void show(const struct rt_buf *reply, struct rt_slice prefix, struct rt_buf *out)
{
	for (size_t at = 0; at < reply->len;) {
		const uint8_t *p = reply->p + at;
		const uint8_t *newline = memchr(p, '\n', reply->len - at);
		struct rt_slice line =
			rt_slice_of(p, newline != NULL ? (size_t)(newline - p) : reply->len - at);
		at += line.len + 1;
		if (!starts_with(line, prefix))
			continue;
		show_line(line, out);
		if (newline == NULL)
			rt_buf_str(out, "(no newline)\n");
	}
}

static void ask(struct world *w, struct rt_slice name, struct rt_slice prefix, struct rt_buf *out)
{
	struct rt_buf reply;
	const struct word *word = name.len == 4 ? words_find((const char *)name.p) : NULL;
	if (word == NULL)
		golden_bad("not a command", name);
	if (!words_allowed(word, &w->conf)) {
		rt_buf_fmt(out, "(%s is not allowed)\n", word->name);
		return;
	}
	rt_buf_init(&reply, TEXT_MAX);
	render(w, word, &reply);
	show(&reply, prefix, out);
	rt_buf_done(&reply);
}

static void run(void *world, const struct golden_command *command, struct rt_buf *out)
{
	struct world *w = world;
	struct rt_slice name = golden_word(command->lines, 0);
	struct rt_slice arg = golden_word(command->lines, 1);
	if (rt_slice_is(name, "server")) {
		w->status = status_of(arg);
		w->started = !rt_slice_is(arg, "starting");
	} else if (rt_slice_is(name, "whitelist")) {
		set_whitelist(w, arg);
	} else {
		ask(w, name, arg, out);
	}
}

int main(int argc, char **argv)
{
	return golden_main(argc, argv, &(struct golden_handler){ begin, run, end });
}
