/* Four-letter words on their way between threads; daemon/admin has what they say. Those that concern connections are
 * asked of every shard in turn (a letter to each; the last one's answer goes back to the shard that was asked). */
#include "daemon/run/run_int.h"

#include "daemon/admin/admin.h"
#include "daemon/admin/admin_watchers.h"
#include "daemon/front/etcd/etcd.h"
#include "schema/runtime/rt_mem.h"

static void fill_counters(struct run *r, struct admin_counters *ret)
{
	*ret = (struct admin_counters){
		.fsyncs = atomic_load(&r->data.gauges.fsyncs),
		.fsync_us = atomic_load(&r->data.gauges.fsync_us),
		.fsync_us_max = atomic_load(&r->data.gauges.fsync_us_max),
		.log_bytes = atomic_load(&r->data.gauges.log_bytes),
		.log_spares = atomic_load(&r->data.gauges.log_spares),
		.state_index = atomic_load(&r->data.gauges.state_index),
		.state_bytes = atomic_load(&r->data.gauges.state_bytes),
		.wal_bytes = atomic_load(&r->data.gauges.wal_bytes),
		.began_with_logins = atomic_load(&r->data.gauges.began_with_logins),
		.fold_rows = atomic_load(&r->data.gauges.fold_rows),
		.disk_full = atomic_load(&r->data.gauges.disk_full),
		.disk_free_bytes = atomic_load(&r->data.gauges.disk_free_bytes),
		.disk_reserve_bytes = atomic_load(&r->data.gauges.disk_reserve_bytes),
		.entry_bytes = atomic_load(&r->data.gauges.entry_bytes),
		.entry_bytes_min = atomic_load(&r->data.gauges.entry_bytes_min),
		.entry_bytes_max = atomic_load(&r->data.gauges.entry_bytes_max),
		.backup_command_failed = backup_thread_command_failed(r->backups),
		.backup_key_id = backup_thread_key_id(r->backups),
		.setup_revision = atomic_load(&r->setup_revision),
	};
#define SERVER_COUNTER(field, ...) ret->field = atomic_load(&r->counters.field);
#define DATA_COUNTER(field, ...) ret->field = atomic_load(&r->data.gauges.field);
#include "daemon/base/counters.def"
	audit_thread_stats(r->audit, &ret->audit);
	ret->history = history_thread_stats(r->history);
	tls_context_stats(r->tls.clients, &ret->client_tls);
	tls_context_stats(r->tls.peers, &ret->peer_tls);
	int64_t backup_ms = atomic_load(&r->data.gauges.backup_wall_ms), now_ms = run_wall_ms();
	int64_t gap_ms = (int64_t)ret->history.last_gap_ms;
	ret->history_gap_age_ms = now_ms > gap_ms ? (uint64_t)(now_ms - gap_ms) : 0;
	ret->has_backup = backup_ms != 0;
	ret->backup_age_ms = now_ms > backup_ms ? (uint64_t)(now_ms - backup_ms) : 0;
	ret->client_bytes = pool_used_bytes(&r->replica.pool);
	ret->http_state_bytes = pool_state_bytes(&r->replica.pool);
	ret->feed_bytes = atomic_load(&r->replica.feed_bytes);
	ret->dirty_set_bytes = atomic_load(&r->data.gauges.fold_bytes) + atomic_load(&r->data.gauges.cut_bytes);
	ret->memory_waits = pool_waits(&r->replica.pool);
	pthread_mutex_lock(&r->clients.gate_mutex);
	ret->connections_refused = r->clients.gate.refused;
	pthread_mutex_unlock(&r->clients.gate_mutex);
}

/* The part of a report that needs neither the other shards nor the tree. */
static void fill_report(struct run *r, struct admin_report *ret)
{
	*ret = (struct admin_report){ .conf = r->conf,
		.now_ms = run_now_ms(),
		.uptime_ms = (uint64_t)(run_now_ms() - r->start_ms) };
	run_standing(r, &ret->status);
	fill_counters(r, &ret->counters);
	recent_report(r, ret->now_ms, &ret->recent);
	ret->etcd_totals = etcd_totals();
	ret->peer_fault = atomic_load(&r->has_peer_fault) ? r->peer_fault.text : NULL;
	ret->etcd_fault = atomic_load(&r->standing.etcd.fault);
	ret->consul_fault = atomic_load(&r->standing.consul.fault);
	ret->growth_refused = ret->counters.audit.unavailable ? AUDIT_UNAVAILABLE_TEXT
			      : data_refuses_growth(&r->data) ? "the disk is nearly full"
			      : atomic_load(&r->data.gauges.memory_full)
				      ? "the memory budget is used up"
				      : NULL;
	histogram_add(&ret->stages[STAGE_QUEUE], &r->stages.queue);
	histogram_add(&ret->stages[STAGE_LOG_SYNC], &r->data.gauges.fsync_durations);
	histogram_add(&ret->stages[STAGE_QUORUM], &r->stages.quorum);
	histogram_add(&ret->stages[STAGE_APPLY], &r->stages.apply);
}

/* The rest, under the tree's read lock. */
static void add_gathered(struct run *r, const struct io_gather *g, struct admin_report *report)
{
	report->state = node_state(r->data.node);
	report->lines = g->lines;
	report->shard_count = r->io_count;
	report->tenants = (const struct tenant_usage *)(const void *)g->tenants.p;
	report->tenant_count = g->tenants.len / sizeof *report->tenants;
	report->counters.client_limit_bytes = pool_limit_bytes(&r->replica.pool);
	report->counters.session_limit = r->data.budget.sessions;
	report->watch_history_bytes = srv_ring_bytes(r->data.ring);
	report->key_history_bytes = r->data.key_history.bytes;
	report->history_floor = srv_ring_floor(r->data.ring);
	for (uint32_t i = 0; i < r->io_count; i++)
		srv_stats_add(&report->shards, &g->stats[i]);
	report->shards.access_refused += atomic_load(&r->counters.http_access_refused);
	report->shards.access_would_refuse += atomic_load(&r->counters.http_access_would_refuse);
}

void run_report(struct run *r, const struct io_gather *g, struct admin_report *ret)
{
	fill_report(r, ret);
	if (g != NULL)
		add_gathered(r, g, ret);
}

static void answer(struct srv *shard, uint64_t conn, struct rt_buf *out)
{
	if (out->overflow) {
		rt_buf_clear(out);
		rt_buf_str(out, "The reply is longer than maxReplyBytes.\n");
	}
	srv_word_answer(shard, conn, rt_slice_of(out->p, out->len));
	rt_buf_done(out);
}

/* Answers the word unless it needs the shards, which only a server that has started has. False: it does. */
static bool answer_at_once(struct run *r, struct srv *shard, const struct srv_word *asked,
	struct say_limiter *refused, bool started)
{
	const struct word *word = words_find(asked->word);
	struct rt_buf out;
	rt_buf_init(&out, (size_t)r->conf->max_reply_bytes);
	if (word == NULL || !words_allowed(word, r->conf)) {
		if (word != NULL)
			rt_buf_fmt(&out, "%s is not executed because it is not in the whitelist.\n",
				asked->word);
		say_limited(refused, run_now_ms(), RUN_CONF_WARN,
			"four-letter command %s refused: %s", asked->word,
			word == NULL ? "unknown command" : "not in 4lw.commands.whitelist");
		if (word != NULL)
			srv_audit(shard, asked->conn,
				&(struct audit_event){ .kind = AUDIT_DENIED,
					.operation = word->name,
					.reason = "whitelist" });
		answer(shard, asked->conn, &out);
		return true;
	}
	struct admin_report report;
	fill_report(r, &report);
	if (started && word->kind == WORD_GATHER && words_available(word, &report.status))
		return false;
	words_print(word, &report, &out);
	answer(shard, asked->conn, &out);
	return true;
}

void words_answer_early(
	struct run *r, struct srv *shard, const struct srv_word *asked, struct say_limiter *refused)
{
	(void)answer_at_once(r, shard, asked, refused, false);
}

void words_begin(struct run_io *io, const struct srv_word *asked, struct rt_slice path)
{
	struct run *r = io->run;
	if (answer_at_once(r, io->shard.srv, asked, &io->refused, true))
		return;
	if (words_reset(words_find(asked->word)))
		srv_audit(io->shard.srv, asked->conn,
			&(struct audit_event){ .kind = AUDIT_ADMIN, .operation = asked->word });
	struct io_gather *g = rt_calloc(1, sizeof *g);
	g->word = *asked;
	g->part = words_find(asked->word)->part;
	rt_buf_init(&g->path, SIZE_MAX);
	if (words_find(asked->word)->print == watchers_print)
		rt_buf_slice(&g->path, path.len > 0 ? path : rt_slice_str("/"));
	g->reply_to = &io->mail;
	g->reply_kind = IO_GATHERED;
	gather_begin(r, g, (size_t)r->conf->max_reply_bytes);
}

void gather_free(const struct run *r, struct io_gather *g)
{
	for (uint32_t i = 0; i < r->io_count; i++)
		rt_buf_done(&g->lines[i]);
	rt_buf_done(&g->tenants);
	rt_buf_done(&g->path);
	rt_free(g);
}

void gather_begin(struct run *r, struct io_gather *g, size_t line_bytes)
{
	atomic_init(&g->left, r->io_count);
	rt_buf_init(&g->tenants, SIZE_MAX);
	for (uint32_t i = 0; i < r->io_count; i++) {
		rt_buf_init(&g->lines[i], line_bytes);
		g->letters[i].kind = IO_GATHER;
	}
	for (uint32_t i = 0; i < r->io_count; i++)
		mail_put(&r->ios[i].mail, &g->letters[i]);
}

void words_part(struct run_io *io, struct io_gather *g)
{
	uint32_t n = io->number;
	srv_stats(io->shard.srv, &g->stats[n]);
	if (g->part != NULL)
		g->part(io->shard.srv, &g->lines[n]);
	if (g->path.len > 0)
		watchers_gather(io->shard.srv, rt_buf_view(&g->path), &g->lines[n]);
	if (atomic_fetch_sub(&g->left, 1) > 1)
		return;
	tenants_report(io->run->clients.tenants, &g->tenants);
	g->letters[0].kind = g->reply_kind;
	mail_put(g->reply_to, &g->letters[0]);
}

void words_finish(struct run_io *io, struct io_gather *g)
{
	struct rt_buf out;
	struct admin_report report;
	run_report(io->run, g, &report);
	rt_buf_init(&out, (size_t)io->run->conf->max_reply_bytes);
	const struct word *word = words_find(g->word.word);
	enum word_reveals reveals = words_reveal(word);
	bool hidden = reveals != WORD_REVEALS_NOTHING &&
		      !srv_word_may_monitor(io->shard.srv, report.state, &g->word);
	struct srv_word_caller caller = srv_word_caller(io->shard.srv, &g->word);
	struct viewer viewer =
		viewer_of(report.conf, report.state, caller.identities, caller.lacks_login);
	bool lacks_login = words_list_clients(word) && !viewer.sees_all && caller.lacks_login;
	bool lists_own = hidden && words_list_own(word) && viewer.who.is_named;
	report.viewer = &viewer;
	report.hidden_roles = viewer_hidden_roles(&report, caller.identities);
	if ((hidden && !lists_own) || lacks_login)
		report.shard_count = 0;
	if (hidden && reveals == WORD_REVEALS_ALL)
		rt_buf_fmt(&out,
			"%s is not executed because no role of this caller has the monitor right.\n%s%s",
			word->name, word_code_lines[lists_own ? WORD_CODE_OWN_SESSIONS : WORD_CODE_NO_RIGHT],
			lists_own ? "Its own sessions:\n" : "");
	else if (lacks_login && reveals == WORD_REVEALS_ALL)
		rt_buf_fmt(&out,
			"%s is not executed because it needs a login; use `pando sessions`, or add it "
			"to 4lw.commands.whitelist.\n%s",
			word->name, word_code_lines[WORD_CODE_NO_LOGIN]);
	if (out.len == 0 || lists_own)
		words_print(word, &report, &out);
	for (uint32_t i = 0; i < report.shard_count; i++)
		out.overflow = out.overflow || g->lines[i].overflow;
	answer(io->shard.srv, g->word.conn, &out);
	gather_free(io->run, g);
}
