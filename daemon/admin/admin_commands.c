/* The table of /commands, and those that describe the server itself. */
#include "daemon/admin/admin_commands_int.h"

#include <stdcountof.h>

#include "config.h"
#include "daemon/admin/admin_standing.h"
#include "schema/runtime/rt_auto.h"

#define TEXT_BYTES (1u << 20)

json_t *command_text(const char *fmt, ...)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = TEXT_BYTES };
	va_list ap;
	va_start(ap, fmt);
	rt_buf_vfmt(&text, fmt, ap);
	va_end(ap);
	json_t *string = os_json_text(rt_slice_of(text.p, text.len));
	return string;
}

static void fill_nothing(const struct command_input *in, json_t *reply) {}

static void fill_configuration(const struct command_input *in, json_t *reply)
{
	const struct run_conf *conf = in->report->conf;
	os_json_set(reply, "client_port",
		json_integer(run_conf_has_plain_port(conf) ? conf->client_port : -1));
	os_json_set(reply, "data_dir", command_text("%s", conf->data_dir));
	os_json_set(reply, "data_log_dir", command_text("%s", run_conf_log_dir(conf)));
	set_number(reply, "tick_time", conf->tick_time_ms);
	set_number(reply, "max_client_cnxns", conf->max_client_cnxns);
	set_number(reply, "min_session_timeout", conf->min_session_timeout_ms);
	set_number(reply, "max_session_timeout", conf->max_session_timeout_ms);
	set_number(reply, "server_id", conf->server_id);
	set_number(reply, "client_port_listen_backlog", conf->listen_backlog);
}

static void fill_initial_configuration(const struct command_input *in, json_t *reply)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = TEXT_BYTES };
	run_conf_print(in->report->conf, false, &text);
	os_json_set(reply, "initial_configuration", os_json_text(rt_slice_of(text.p, text.len)));
}

static uint64_t data_dir_bytes(const struct admin_report *r)
{
	return r->counters.state_bytes + r->counters.wal_bytes;
}

static void fill_dirs(const struct command_input *in, json_t *reply)
{
	set_number(reply, "datadir_size", data_dir_bytes(in->report));
	set_number(reply, "logdir_size", in->report->counters.log_bytes);
	if (in->report->counters.began_with_logins)
		os_json_set(reply, "began_with_logins", json_true());
}

/* The KEY=VALUE lines of envi. */
static void fill_environment(const struct command_input *in, json_t *reply)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = TEXT_BYTES };
	words_print(words_find("envi"), in->report, &text);
	rt_buf_char(&text, '\0');
	for (char *rest = (char *)text.p, *value; (value = strsep(&rest, "\n")) != NULL;) {
		const char *key = strsep(&value, "=");
		/* user.dir comes last. What follows a line break in that path must not be taken for a key. */
		if (value != NULL && json_object_get(reply, "user.dir") == NULL)
			os_json_set(reply, key, os_json_text(rt_slice_str(value)));
	}
}

static void fill_trace_mask(const struct command_input *in, json_t *reply)
{
	set_number(reply, "tracemask", 0);
}

static void fill_hash(const struct command_input *in, json_t *reply)
{
	struct admin_tree tree = admin_tree_of(in->report);
	os_json_set(reply, "digests",
		json_pack("[{sIsI}]", "zxid", (json_int_t)tree.zxid, "digest",
			(json_int_t)tree.digest));
}

static void fill_read_only(const struct command_input *in, json_t *reply)
{
	os_json_set(reply, "read_only",
		json_boolean(
			in->report->status.may_read || in->report->counters.audit.unavailable));
}

/* The state file stands in for a snapshot; -1 is ZooKeeper's unknown time. */
static void fill_last_snapshot(const struct command_input *in, json_t *reply)
{
	os_json_set(reply, "zxid",
		command_text("%llx", (unsigned long long)in->report->counters.state_index));
	os_json_set(reply, "timestamp", json_integer(-1));
}

static void fill_monitor(const struct command_input *in, json_t *reply)
{
	metrics_add_monitor(in->report, reply);
}

static json_t *buffer_sizes(json_int_t last, json_int_t min, json_int_t max)
{
	return json_pack("{sIsIsI}", "last_buffer_size", last, "min_buffer_size", min,
		"max_buffer_size", max);
}

/* The sizes of replies are not kept; -1 is what ZooKeeper has before the first. */
static json_t *reply_sizes(void) { return buffer_sizes(-1, -1, -1); }

static json_t *server_stats(const struct admin_report *r)
{
	const struct srv_stats *s = &r->shards;
	json_t *stats = json_object();
	set_number(stats, "packets_sent", s->sent);
	set_number(stats, "packets_received", s->received);
	set_number(stats, "fsync_threshold_exceed_count", r->counters.slow_fsyncs);
	os_json_set(stats, "client_response_stats", reply_sizes());
	os_json_set(stats, "provider_null", json_false());
	os_json_set(stats, "server_state", json_string(standing_mode(&r->status)));
	set_number(stats, "outstanding_requests", s->outstanding);
	set_number(stats, "min_latency", s->latency_min_ms);
	os_json_set(stats, "avg_latency",
		json_real(s->latency_count > 0
				  ? (double)s->latency_sum_ms / (double)s->latency_count
				  : 0));
	set_number(stats, "max_latency", s->latency_max_ms);
	set_number(stats, "data_dir_size", data_dir_bytes(r));
	set_number(stats, "log_dir_size", r->counters.log_bytes);
	set_number(stats, "last_processed_zxid", admin_tree_of(r).zxid);
	set_number(stats, "num_alive_client_connections", s->connections);
	set_number(stats, "auth_failed_count", s->auth_failed);
	set_number(stats, "uptime", r->uptime_ms);
	return stats;
}

static void fill_server_stats(const struct command_input *in, json_t *reply)
{
	const struct admin_report *r = in->report;
	os_json_set(reply, "version", json_string(RUN_VERSION_TEXT));
	fill_read_only(in, reply);
	os_json_set(reply, "server_stats", server_stats(r));
	os_json_set(reply, "client_response", reply_sizes());
	if (r->status.role == NODE_LEADER)
		os_json_set(reply, "proposal_stats",
			buffer_sizes((json_int_t)r->counters.entry_bytes,
				(json_int_t)r->counters.entry_bytes_min,
				(json_int_t)r->counters.entry_bytes_max));
	set_number(reply, "node_count", admin_tree_of(r).counts.nodes);
}

static void fill_stats(const struct command_input *in, json_t *reply)
{
	fill_server_stats(in, reply);
	fill_brief_connections(in, reply);
}

static void fill_watch_summary(const struct command_input *in, json_t *reply)
{
	set_number(reply, "num_connections", in->report->shards.watching);
	set_number(reply, "num_paths", in->report->shards.watch_paths);
	set_number(reply, "num_total_watches", in->report->shards.watches);
}

static const struct command commands[] = {
	{ "configuration", "conf config", NULL, false, NULL, NULL, fill_configuration },
	{ "connections", "cons", "cons", false, part_connections, NULL, fill_connections },
	{ "dirs", "", NULL, false, NULL, NULL, fill_dirs },
	{ "dump", "", "dump", false, NULL, capture_dump, fill_dump },
	{ "environment", "env envi", NULL, true, NULL, NULL, fill_environment },
	{ "get_trace_mask", "gtmk", NULL, true, NULL, NULL, fill_trace_mask },
	{ "hash", "", "hash", false, NULL, NULL, fill_hash },
	{ "initial_configuration", "icfg", "conf", true, NULL, NULL, fill_initial_configuration },
	{ "is_read_only", "isro", NULL, false, NULL, NULL, fill_read_only },
	{ "last_snapshot", "lsnp", NULL, false, NULL, NULL, fill_last_snapshot },
	{ "leader", "lead", NULL, false, NULL, capture_members, fill_leader },
	{ "members", "", NULL, true, NULL, capture_members, fill_members },
	{ "monitor", "mntr", NULL, false, NULL, NULL, fill_monitor },
	{ "observers", "obsr", NULL, false, NULL, capture_members, fill_observers },
	{ "ruok", "", NULL, false, NULL, NULL, fill_nothing },
	{ "server_stats", "srvr", NULL, false, NULL, NULL, fill_server_stats },
	{ "sessions", "", "dump", false, NULL, capture_sessions, fill_sessions },
	{ "stats", "stat", "stat", false, part_connections, NULL, fill_stats },
	{ "system_properties", "sysp", NULL, true, NULL, NULL, fill_nothing },
	{ "voting_view", "", NULL, false, NULL, capture_members, fill_voting_view },
	{ "watch_summary", "wchs", NULL, false, NULL, NULL, fill_watch_summary },
	{ "watches", "wchc", "wchc", false, words_part_watches, NULL, fill_watches },
	{ "watches_by_path", "wchp", "wchp", false, words_part_watches, NULL,
		fill_watches_by_path },
	{ "zabstate", "", NULL, true, NULL, NULL, fill_zabstate },
};

static bool is_alias(const char *aliases, const char *name)
{
	while (*aliases != '\0') {
		size_t len = strcspn(aliases, " ");
		if (rt_slice_is(rt_slice_of(aliases, len), name))
			return true;
		aliases += len + (aliases[len] == ' ');
	}
	return false;
}

const struct command *commands_find(const char *name)
{
	for (size_t i = 0; i < countof(commands); i++)
		if (strcmp(commands[i].name, name) == 0 || is_alias(commands[i].aliases, name))
			return &commands[i];
	return NULL;
}

bool commands_list_own(const struct command *command) { return command->fill == fill_sessions; }

void commands_print_index(struct rt_buf *out)
{
	for (size_t i = 0; i < countof(commands); i++)
		rt_buf_fmt(out, "<a href=\"/commands/%s\">%s</a>\n<br/>\n", commands[i].name,
			commands[i].name);
}

json_t *command_error(const char *name, const char *error)
{
	json_t *reply = json_object();
	os_json_set(reply, "command", command_text("%s", name));
	os_json_set(reply, "error", command_text("%s", error));
	return reply;
}

json_t *command_unknown(const char *name)
{
	json_t *reply = command_error(name, "");
	os_json_set(reply, "error", command_text("Unknown command: %s", name));
	return reply;
}

json_t *command_run(const struct command *command, const struct command_input *in)
{
	const struct node_status *st = &in->report->status;
	if (!command->always && st->not_serving != NULL && !st->may_read)
		return command_error(command->name, WORDS_NOT_SERVING);
	json_t *reply = json_object();
	command->fill(in, reply);
	os_json_set(reply, "command", json_string(command->name));
	if (json_object_get(reply, "error") == NULL)
		os_json_set(reply, "error", json_null());
	return reply;
}
