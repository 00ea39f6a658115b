/* The four-letter words, in the formats that monitoring agents parse. */
#include "daemon/admin/admin.h"

#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "config.h"
#include "daemon/admin/admin_commands_int.h"
#include "daemon/admin/admin_standing.h"
#include "daemon/admin/admin_watchers.h"
#include "daemon/base/member.h"
#include "daemon/os/os_clock.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

static void print_ruok(const struct admin_report *r, struct rt_buf *out)
{
	rt_buf_str(out, "imok");
}
static void print_isro(const struct admin_report *r, struct rt_buf *out)
{
	const struct node_status *st = &r->status;
	if (st->not_serving == NULL)
		rt_buf_str(out, r->counters.audit.unavailable ? "ro" : "rw");
	else
		rt_buf_str(out, st->may_read ? "ro" : "null"); /* ZooKeeper's word for neither */
}

/* The keys that ZooKeeper adds for a member of an ensemble. Solr's status page, for one, reads them. */
static void put_ensemble_keys(const struct admin_report *r, struct rt_buf *out)
{
	const struct run_conf_member *self = run_conf_self(r->conf);
	struct member line;
	if (self == NULL || member_parse(rt_slice_str(self->text), &line, NULL) != 0)
		return;
	bool observer = line.observer;
	for (uint32_t i = 0; i < r->status.member_count; i++)
		if (r->status.members[i].server_id == self->id)
			observer = !r->status.members[i].votes; /* reconfig may have changed it */
	rt_buf_fmt(out, "initLimit=%lld\nsyncLimit=%lld\nelectionAlg=3\n",
		(long long)r->conf->init_limit, (long long)r->conf->sync_limit);
	rt_buf_fmt(out, "electionPort=%u\nquorumPort=%u\npeerType=%d\n", line.election_port,
		line.peer_port, observer);
}

/* Solr, for one, reports a key without a value as an error. */
static void put_keys(const struct run_conf *conf, bool with_servers, struct rt_buf *out)
{
	struct rt_buf all;
	rt_buf_init(&all, SIZE_MAX);
	run_conf_print(conf, false, &all);
	rt_buf_char(&all, '\0');
	for (char *rest = (char *)all.p, *line; (line = strsep(&rest, "\n")) != NULL;) {
		const char *equals = strchr(line, '=');
		if (equals != NULL && equals[1] != '\0' &&
			(with_servers || strncmp(line, "server.", strlen("server.")) != 0))
			rt_buf_fmt(out, "%s\n", line);
	}
	rt_buf_done(&all);
}

static void print_conf(const struct admin_report *r, struct rt_buf *out)
{
	const struct run_conf *conf = r->conf;
	/* what holds now: reconfig may have changed what the file says */
	const struct znode *members = state_find(r->state, rt_slice_str("/zookeeper/config"));
	struct rt_slice text = members != NULL ? state_node_data(members) : (struct rt_slice){ 0 };
	put_keys(conf, text.len == 0, out);
	if (conf->data_log_dir == NULL)
		rt_buf_fmt(out, "dataLogDir=%s\n", run_conf_log_dir(conf));
	put_ensemble_keys(r, out);
	if (text.len > 0) {
		rt_buf_str(out, "membership: \n");
		rt_buf_slice(out, text);
		rt_buf_char(out, '\n');
	}
}

static void print_envi(const struct admin_report *r, struct rt_buf *out)
{
	struct utsname u;
	char host[256] = "?", dir[4096] = "?";
	gethostname(host, sizeof host - 1);
	if (uname(&u) != 0)
		memset(&u, 0, sizeof u);
	if (getcwd(dir, sizeof dir) == NULL)
		memcpy(dir, "?", 2);
	rt_buf_fmt(out, "Environment:\nzookeeper.version=%s\nhost.name=%s\npando.version=%s\n",
		RUN_VERSION_TEXT, host, PANDO_VERSION);
	rt_buf_fmt(out, "os.name=%s\nos.arch=%s\nos.version=%s\nuser.id=%u\nuser.dir=%s\n",
		u.sysname, u.machine, u.release, (unsigned)geteuid(), dir);
}

/* There are no trace masks: nothing is traced, and what stmk asks for changes nothing. */
static void print_gtmk(const struct admin_report *r, struct rt_buf *out) { rt_buf_char(out, '0'); }

static void print_dirs(const struct admin_report *r, struct rt_buf *out)
{
	rt_buf_fmt(out, "datadir_size: %llu\nlogdir_size: %llu\n",
		(unsigned long long)(r->counters.state_bytes + r->counters.wal_bytes),
		(unsigned long long)r->counters.log_bytes);
}

static void print_crst(const struct admin_report *r, struct rt_buf *out)
{
	rt_buf_str(out, "Connection stats reset.\n");
}
static void print_srst(const struct admin_report *r, struct rt_buf *out)
{
	rt_buf_str(out, "Server stats reset.\n");
}

/* Whole milliseconds: parsers written before ZooKeeper 3.6 reject a fraction, and later ones take
 * both. zk_avg_latency has the fraction. */
static void put_latency(struct rt_buf *out, const struct srv_stats *s)
{
	uint64_t n = s->latency_count, avg = n > 0 ? (s->latency_sum_ms + n / 2) / n : 0;
	rt_buf_fmt(out, "Latency min/avg/max: %llu/%llu/%llu\n",
		(unsigned long long)s->latency_min_ms, (unsigned long long)avg,
		(unsigned long long)s->latency_max_ms);
}

static void put_server(const struct admin_report *r, struct rt_buf *out)
{
	const struct node_status *st = &r->status;
	const struct srv_stats *s = &r->shards;
	const struct state *view = r->state;
	struct state_counts n = { 0 };
	if (view != NULL)
		state_counts(view, &n);
	put_latency(out, s);
	rt_buf_fmt(out, "Received: %llu\nSent: %llu\nConnections: %llu\nOutstanding: %llu\n",
		(unsigned long long)s->received, (unsigned long long)s->sent,
		(unsigned long long)s->connections, (unsigned long long)s->outstanding);
	rt_buf_fmt(out, "Zxid: 0x%llx\n", view != NULL ? (unsigned long long)state_zxid(view) : 0);
	if (st->not_serving == NULL || st->may_read) /* scripts take it for a server that serves */
		rt_buf_fmt(out, "Mode: %s\n", standing_mode(st));
	rt_buf_fmt(out, "Node count: %llu\n", (unsigned long long)n.nodes);
	if (st->role == NODE_LEADER)
		rt_buf_fmt(out, "Proposal sizes last/min/max: %llu/%llu/%llu\n",
			(unsigned long long)r->counters.entry_bytes,
			(unsigned long long)r->counters.entry_bytes_min,
			(unsigned long long)r->counters.entry_bytes_max);
	standing_put_place(st, out); /* behind all that agents look for */
	if (st->not_serving == NULL && r->growth_refused != NULL)
		rt_buf_fmt(out, "Writes refused: %s\n", r->growth_refused);
	if (r->peer_fault != NULL)
		rt_buf_fmt(out, "Peer port unusable: %s\n", r->peer_fault);
	if (r->etcd_fault != NULL)
		rt_buf_fmt(out, "etcd port unusable: %s\n", r->etcd_fault);
	if (r->consul_fault != NULL)
		rt_buf_fmt(out, "Consul port unusable: %s\n", r->consul_fault);
	standing_put_trouble(st, out);
	if (st->is_empty)
		rt_buf_str(out, word_code_lines[WORD_CODE_EMPTY]);
}

static void put_version(const struct admin_report *r, struct rt_buf *out)
{
	rt_buf_fmt(out, "Zookeeper version: %s\n", RUN_VERSION_TEXT);
	if (r->status.may_read)
		rt_buf_str(out, "READ-ONLY mode; serving only read-only clients\n");
}

static void print_srvr(const struct admin_report *r, struct rt_buf *out)
{
	put_version(r, out);
	put_server(r, out);
}

static void print_stat(const struct admin_report *r, struct rt_buf *out)
{
	put_version(r, out);
	rt_buf_str(out, "Clients:\n");
	for (uint32_t i = 0; i < r->shard_count; i++)
		rt_buf_put(out, r->lines[i].p, r->lines[i].len);
	rt_buf_char(out, '\n');
	put_server(r, out);
}

/* A shard knows a connection, and the tree knows whose its session is. `line` lacks its line ending. */
static void put_connection(const struct admin_report *r, struct rt_slice line, struct rt_buf *out)
{
	static const char key[] = ",sid=";
	const char *at = memmem(line.p, line.len, key, strlen(key));
	int64_t id = at != NULL ? (int64_t)strtoull(at + strlen(key), NULL, 16) : 0;
	if (!viewer_sees_session(r->viewer, r->state, id))
		return;
	rt_buf_slice(out, line);
	struct state_session_info info;
	if (state_session_info(r->state, id, &info) && info.account.len > 0 &&
		viewer_sees_account(r->viewer, r->state, id))
		rt_buf_fmt(out, " account=%.*s%s", (int)info.account.len, (const char *)info.account.p,
			info.has_old_password ? " old-password" : "");
	rt_buf_char(out, '\n');
}

static void print_cons(const struct admin_report *r, struct rt_buf *out)
{
	for (uint32_t i = 0; i < r->shard_count; i++) {
		struct rt_slice rest = rt_buf_view(&r->lines[i]);
		for (const uint8_t *end; rest.len > 0 && (end = memchr(rest.p, '\n', rest.len)) != NULL;) {
			size_t len = (size_t)(end - rest.p);
			put_connection(r, rt_slice_of(rest.p, len), out);
			rest = rt_slice_of(end + 1, rest.len - len - 1);
		}
	}
	rt_buf_char(out, '\n');
}

struct http_sessions {
	const struct admin_report *report;
	struct rt_buf *out;
};

static bool put_http_session(void *arg, const struct state_session_info *info)
{
	const struct http_sessions *list = arg;
	if (info->is_http && !info->terminated) {
		AUTO(rt_buf_done) struct rt_buf line = { .max = SIZE_MAX };
		rt_buf_fmt(&line, " /http[0](queued=0,sid=0x%llx,to=%d)", (unsigned long long)info->id,
			info->timeout_ms);
		put_connection(list->report, rt_buf_view(&line), list->out);
	}
	return true;
}

/* Not part of cons, whose readers take each line for a connection to this member. */
static void print_hses(const struct admin_report *r, struct rt_buf *out)
{
	state_list_sessions(r->state, 0, put_http_session, &(struct http_sessions){ r, out });
	rt_buf_char(out, '\n');
}

static void print_wchs(const struct admin_report *r, struct rt_buf *out)
{
	struct srv_stats s = r->shards;
	rt_buf_fmt(out, "%llu connections watching %llu paths\nTotal watches:%llu\n",
		(unsigned long long)s.watching, (unsigned long long)s.watch_paths,
		(unsigned long long)s.watches);
}

/* A watch as a shard tells of it: its session, and its path behind that. */
static void put_watch(void *arg, int64_t session_id, struct rt_slice path)
{
	struct rt_buf *lines = arg;
	uint32_t len = path.len;
	rt_buf_put(lines, &session_id, sizeof session_id);
	rt_buf_put(lines, &len, sizeof len);
	rt_buf_slice(lines, path);
}

static int compare_paths(const struct watch_line *a, const struct watch_line *b)
{
	uint32_t n = a->path.len < b->path.len ? a->path.len : b->path.len;
	int order = n > 0 ? memcmp(a->path.p, b->path.p, n) : 0;
	return order != 0 ? order : (a->path.len > b->path.len) - (a->path.len < b->path.len);
}

static int compare_sessions(const struct watch_line *a, const struct watch_line *b)
{
	return (a->session_id > b->session_id) - (a->session_id < b->session_id);
}

static int by_session(const void *a, const void *b)
{
	int order = compare_sessions(a, b);
	return order != 0 ? order : compare_paths(a, b);
}

static int by_path(const void *a, const void *b)
{
	int order = compare_paths(a, b);
	return order != 0 ? order : compare_sessions(a, b);
}

size_t words_watches(const struct admin_report *r, bool sort_by_path, struct watch_line **ret)
{
	int (*order)(const void *, const void *) = sort_by_path ? by_path : by_session;
	size_t count = 0, kept = 0, cap = 0;
	struct watch_line *v = NULL;
	for (uint32_t i = 0; i < r->shard_count; i++) {
		const struct rt_buf *lines = &r->lines[i];
		if (lines->overflow)
			break; /* its last record is not whole, and nothing of this will be shown */
		for (size_t at = 0; at < lines->len;) {
			struct watch_line w;
			uint32_t len;
			memcpy(&w.session_id, lines->p + at, sizeof w.session_id);
			at += sizeof w.session_id;
			memcpy(&len, lines->p + at, sizeof len);
			at += sizeof len;
			w.path = rt_slice_of(lines->p + at, len);
			at += len;
			RT_MAKE_ROOM(v, count, cap, 64);
			v[count++] = w;
		}
	}
	if (count > 0)
		qsort(v, count, sizeof *v, order);
	for (size_t i = 0; i < count; i++)
		if (kept == 0 || order(&v[i], &v[kept - 1]) != 0)
			v[kept++] = v[i];
	*ret = v;
	return kept;
}

static void put_path(struct rt_buf *out, const char *before, const struct watch_line *w)
{
	rt_buf_str(out, before);
	rt_buf_slice(out, w->path);
	rt_buf_char(out, '\n');
}

static void print_wchc(const struct admin_report *r, struct rt_buf *out)
{
	struct watch_line *v;
	size_t n = words_watches(r, false, &v);
	for (size_t i = 0; i < n; i++) {
		if (i == 0 || compare_sessions(&v[i], &v[i - 1]) != 0)
			rt_buf_fmt(out, "0x%llx\n", (unsigned long long)v[i].session_id);
		put_path(out, "\t", &v[i]);
	}
	rt_buf_char(out, '\n');
	rt_free(v);
}

static void print_wchp(const struct admin_report *r, struct rt_buf *out)
{
	struct watch_line *v;
	size_t n = words_watches(r, true, &v);
	for (size_t i = 0; i < n; i++) {
		if (i == 0 || compare_paths(&v[i], &v[i - 1]) != 0)
			put_path(out, "", &v[i]);
		rt_buf_fmt(out, "\t0x%llx\n", (unsigned long long)v[i].session_id);
	}
	rt_buf_char(out, '\n');
	rt_free(v);
}

/* As ZooKeeper prints its log of digests; here it is the one of now. Servers that agree have the same at the same
 * zxid. The digest is a sum, so two readings around a write let the reader test guesses of the data. */
static void print_hash(const struct admin_report *r, struct rt_buf *out)
{
	const struct state *view = r->state;
	rt_buf_fmt(out, "%llx: %llu\n", (unsigned long long)state_zxid(view),
		(unsigned long long)state_digest(view));
}

struct dump {
	const struct admin_report *report;
	struct rt_buf lines;
	uint64_t sessions;
	bool has_named_session;
};

static void dump_line(void *arg, int64_t session_id, const struct rt_slice *path)
{
	struct dump *dump = arg;
	if (path == NULL) {
		dump->has_named_session = false;
		return;
	}
	if (!viewer_sees(dump->report->viewer, dump->report->state, *path))
		return;
	if (!dump->has_named_session) {
		rt_buf_fmt(&dump->lines, "0x%llx:\n", (unsigned long long)session_id);
		dump->has_named_session = true;
		dump->sessions++;
	}
	rt_buf_char(&dump->lines, '\t');
	rt_buf_slice(&dump->lines, *path);
	rt_buf_char(&dump->lines, '\n');
}

/* zk-shell reads these lines to find the host of an ephemeral node. */
static void put_addresses(const struct admin_report *r, struct rt_buf *out)
{
	rt_buf_str(out, "Connections dump:\n");
	for (uint32_t i = 0; i < r->shard_count; i++) {
		struct srv_conn_info c;
		for (size_t at = 0; at + sizeof c <= r->lines[i].len; at += sizeof c) {
			memcpy(&c, r->lines[i].p + at, sizeof c);
			if (c.session_id != 0 && viewer_sees_session(r->viewer, r->state, c.session_id))
				rt_buf_fmt(out, "\tip: /%s sessionId: 0x%llx\n", c.peer.name,
					(unsigned long long)c.session_id);
		}
	}
}

static void print_dump(const struct admin_report *r, struct rt_buf *out)
{
	struct dump dump = { .report = r };
	rt_buf_init(&dump.lines, (size_t)r->conf->max_reply_bytes);
	state_each_ephemeral(r->state, dump_line, &dump);
	rt_buf_str(out, "SessionTracker dump:\n");
	struct state_counts n;
	state_counts(r->state, &n);
	rt_buf_fmt(out, "Sessions (%llu)\n", (unsigned long long)n.sessions);
	rt_buf_fmt(out, "ephemeral nodes dump:\nSessions with Ephemerals (%llu):\n",
		(unsigned long long)dump.sessions);
	rt_buf_slice(out, rt_buf_view(&dump.lines));
	out->overflow = out->overflow || dump.lines.overflow;
	rt_buf_done(&dump.lines);
	put_addresses(r, out);
}

static bool put_old_password(void *arg, const struct state_session_info *info)
{
	if (info->has_old_password && !info->terminated)
		rt_buf_fmt(arg, "0x%llx %.*s\n", (unsigned long long)info->id, (int)info->account.len,
			(const char *)info->account.p);
	return true;
}

static void print_oldp(const struct admin_report *r, struct rt_buf *out)
{
	if (!r->viewer->sees_accounts) {
		rt_buf_str(out, "oldp is not executed because no role of this caller has the monitor right.\n");
		rt_buf_str(out, word_code_lines[WORD_CODE_NO_RIGHT]);
		return;
	}
	rt_buf_str(out, "Sessions with an old password:\n");
	state_list_sessions(r->state, 0, put_old_password, out);
}

static void print_mntr(const struct admin_report *r, struct rt_buf *out) { metrics_print(r, out); }

/* What srvr and mntr would print, also on a server that does not serve. */
static void print_diag(const struct admin_report *r, struct rt_buf *out)
{
	print_srvr(r, out);
	if (run_conf_allows_word(r->conf, "diag") || run_conf_allows_word(r->conf, "mntr"))
		metrics_print(r, out);
}

static void part_stat(struct srv *shard, struct rt_buf *lines)
{
	srv_list_conns(shard, true, run_wall_ms(), lines);
}
static void part_cons(struct srv *shard, struct rt_buf *lines)
{
	srv_list_conns(shard, false, run_wall_ms(), lines);
}
void words_part_watches(struct srv *shard, struct rt_buf *lines)
{
	srv_each_watch(shard, put_watch, lines);
}
static void part_crst(struct srv *shard, struct rt_buf *lines) { srv_reset_conns(shard); }
static void part_srst(struct srv *shard, struct rt_buf *lines) { srv_reset_stats(shard); }

static const struct word words[] = {
	{ "ruok", WORD_PLAIN, true, NULL, print_ruok },
	{ "isro", WORD_PLAIN, true, NULL, print_isro },
	{ "conf", WORD_GATHER, false, NULL, print_conf },
	{ "envi", WORD_PLAIN, true, NULL, print_envi },
	{ "dirs", WORD_PLAIN, false, NULL, print_dirs },
	{ "gtmk", WORD_PLAIN, true, NULL, print_gtmk },
	{ "stmk", WORD_PLAIN, true, NULL, print_gtmk },
	{ "srvr", WORD_GATHER, false, NULL, print_srvr },
	{ "stat", WORD_GATHER, false, part_stat, print_stat },
	{ "cons", WORD_GATHER, false, part_cons, print_cons },
	{ "hses", WORD_GATHER, false, NULL, print_hses },
	{ "wchs", WORD_GATHER, false, NULL, print_wchs },
	{ "wchc", WORD_GATHER, false, words_part_watches, print_wchc },
	{ "wchp", WORD_GATHER, false, words_part_watches, print_wchp },
	{ "wchr", WORD_GATHER, false, NULL, watchers_print },
	{ "dump", WORD_GATHER, false, part_connections, print_dump },
	{ "oldp", WORD_GATHER, false, NULL, print_oldp },
	{ "hash", WORD_GATHER, false, NULL, print_hash },
	{ "mntr", WORD_GATHER, false, NULL, print_mntr },
	{ "diag", WORD_GATHER, true, NULL, print_diag },
	{ "crst", WORD_GATHER, false, part_crst, print_crst },
	{ "srst", WORD_GATHER, false, part_srst, print_srst },
};

const struct word *words_find(const char *name)
{
	for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
		if (memcmp(words[i].name, name, 4) == 0)
			return &words[i];
	return NULL;
}

bool words_allowed(const struct word *word, const struct run_conf *conf)
{
	if (word->print == watchers_print) /* the caller's login alone decides what it shows */
		return true;
	/* A whitelist written for ZooKeeper cannot name our own words, which show no more than it allows. */
	const char *name = word->print == print_oldp || word->print == print_hses ? "cons" : word->name;
	return run_conf_allows_word(conf, word->print == print_diag ? "srvr" : name);
}

enum word_reveals words_reveal(const struct word *word)
{
	if (words_list_own(word) || word->part == words_part_watches ||
		word->print == print_dump || word->print == print_oldp || word->print == print_hash)
		return WORD_REVEALS_ALL;
	return word->part == part_stat ? WORD_REVEALS_CLIENTS : WORD_REVEALS_NOTHING;
}

bool words_list_clients(const struct word *word)
{
	return words_list_own(word) || word->part == part_stat;
}

bool words_list_own(const struct word *word)
{
	return word->part == part_cons || word->print == print_hses;
}

bool words_reset(const struct word *word)
{
	return word->part == part_crst || word->part == part_srst;
}

bool words_available(const struct word *word, const struct node_status *status)
{
	return word->always || status->not_serving == NULL || status->may_read;
}

void words_print(const struct word *word, const struct admin_report *r, struct rt_buf *out)
{
	if (words_available(word, &r->status))
		word->print(r, out);
	else
		rt_buf_str(out, WORDS_NOT_SERVING "\n");
}
