/* The life cycle of a data directory's struct, and of the messages between its parts. */
#include "daemon/disk/data/data_int.h"

#include <stdlib.h>

#include "schema/runtime/rt_mem.h"

/* Without a port for keyspaces, nobody can ask this member for a past revision. */
static bool serves_keys(const struct run_conf *conf)
{
	struct conf_http_port ports[CONF_HTTP_PORTS_MAX];
	bool serves = false;
	for (size_t i = run_conf_http_ports(conf, ports); i-- > 0;)
		serves |= ports[i].service != CONF_SERVICE_PANDO;
	return serves;
}

void data_init(struct data *r, const struct run_conf *conf, const struct store_fs *fs,
	const struct data_hooks *hooks)
{
	struct budget budget = budget_divide(&(struct budget){
		.total_bytes = (uint64_t)conf->memory_budget_bytes,
		.pending_bytes = (uint64_t)conf->max_pending_bytes,
		.pending_log_bytes = (uint64_t)conf->max_pending_log_bytes,
		.pending_rows = (uint64_t)conf->max_pending_rows,
		.client_bytes = (uint64_t)conf->max_client_bytes,
		.watch_history_bytes = (uint64_t)conf->watch_history_bytes,
		.key_history_bytes = serves_keys(conf) ? (uint64_t)conf->key_history_bytes : 0,
		.sessions = (uint64_t)conf->max_sessions,
		.recorder_bytes = conf->history_enabled ? LIMIT_HISTORY_MEMORY_BYTES : 0,
		.http_bytes = run_conf_http_limits(conf).budget_bytes,
		.audit_bytes = conf->audit.enabled ? (uint64_t)conf->audit.buffer_bytes : 0,
	});
	*r = (struct data){ .conf = conf,
		.budget = budget,
		.gauges = { .request_bytes_max = UINT64_MAX, .in_flight_bytes_max = UINT64_MAX },
		.fs = fs,
		.log_dir = folder_join(run_conf_log_dir(conf), "log"),
		.limits = { .budget = budget,
			.pending_bytes = budget.pending_bytes,
			.pending_rows = budget.pending_rows,
			.pending_log_bytes = budget.pending_log_bytes,
			.segment_bytes = (uint64_t)conf->log_segment_bytes,
			.reserve_bytes = (uint64_t)conf->disk_reserve_bytes,
			.interval_ms = conf->state_interval_ms,
			.may_defer = run_conf_given_at(conf, "stateIntervalMs") == NULL } };
	if (hooks != NULL)
		r->hooks = *hooks;
}

void data_done(struct data *r)
{
	for (struct store_write *w = start_next_cut(r); w != NULL; w = start_next_cut(r)) {
		store_cut_free(w->cut);
		rt_free(w);
	}
	store_fold_free(r->fold);
	srv_ring_free(r->ring);
	key_history_done(&r->key_history);
	store_db_close(r->db);
	node_free(r->node);
	store_log_close(r->log);
	free(r->log_dir);
}

bool data_refuses_growth(struct data *r)
{
	/* without an ensemble there is no leader to ask, and the core may be asleep */
	bool alone = r->conf->peer_port == 0;
	return atomic_load(alone ? &r->gauges.disk_full : &r->gauges.refuse_growth);
}

void data_order(struct data *r, enum data_queue to, int kind)
{
	struct run_letter *letter = rt_calloc(1, sizeof *letter);
	letter->kind = kind;
	data_post(r, to, letter);
}

static void message_free(enum data_queue to, struct run_letter *letter)
{
	int kind = letter->kind;
	if (to == DATA_TO_CORE && kind == CORE_FETCHED) {
		fetched_free((struct core_fetched *)letter);
	} else if (to == DATA_TO_CORE && kind == CORE_INSTALLED) {
		installed_free((struct core_installed *)letter);
	} else {
		if ((to == DATA_TO_CORE && kind == CORE_STORED) ||
			(to == DATA_TO_STORE && kind == STORE_WRITE))
			store_cut_free(((struct store_write *)letter)->cut);
		rt_free(letter);
	}
}

void data_letters_free(enum data_queue to, struct run_letter *letters)
{
	for (struct run_letter *next; letters != NULL; letters = next) {
		next = letters->next;
		message_free(to, letters);
	}
}

void backlog_add(struct data_backlog *b, struct run_letter *letter)
{
	letter->next = NULL;
	if (b->first == NULL)
		b->first = letter;
	else
		b->last->next = letter;
	b->last = letter;
}

struct run_letter *backlog_take(struct data_backlog *b)
{
	struct run_letter *letter = b->first;
	ASSERT(letter != NULL);
	b->first = letter->next;
	letter->next = NULL;
	return letter;
}
