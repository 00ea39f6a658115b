/* The recorder thread. It runs at a low priority, so that a saturated server starves it, and its queue folds changes
 * instead of slowing writes down. For the same reason it never takes the tree's lock. */
#include "daemon/history/history_thread.h"

#include <sched.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "daemon/base/minmax.h"
#include "daemon/history/history.h"
#include "daemon/net/auth/auth_digest.h"
#include "daemon/os/os_clock.h"
#include "daemon/os/os_limits.h"
#include "daemon/os/os_say.h"
#include "daemon/os/os_thread.h"
#include "schema/runtime/rt_mem.h"

#define NICENESS 5
#define LOAD_EVERY_MS 100       /* fewer, larger blocks compress better */
#define LOAD_EVERY_WAITING_MS 5 /* while queries wait for changes */
#define LOAD_EVERY_FOLDING_MS 1000
#define COMMIT_EVERY_MS 100
#define MAINTAIN_EVERY_MS 250
#define SERVE_SLICE_MS 20
#define COMMAND_PATIENCE_MS 3000 /* that commands wait for one load to be recorded */
#define FLUSH_PATIENCE_MS 1000   /* that the state file waits for the history */

struct query_message {
	struct run_letter letter;
	struct history_query *query;
};

struct history_thread {
	struct data *data;
	history_answer_fn *answer;
	void *answer_arg;
	char *path;
	struct history_found found;
	pthread_t thread;
	bool is_started;
	struct run_mail mail;
	atomic_bool stopping;
	atomic_bool is_pending; /* the queue has changed since it was last taken */
	atomic_bool is_urgent;  /* take and commit it now */
	atomic_bool is_folding;
	atomic_bool has_values; /* that are recorded, and that the core has to release */
	atomic_llong committed_zxid;
	/* Until when commands wait; 0 while the queue has space for them. Written under the mutex. */
	atomic_llong behind_until_ms;

	pthread_mutex_t mutex; /* guards the next two */
	struct history_queue queue;
	struct history_stats stats;

	/* Only the core uses these. */
	int64_t time_ms; /* of the newest entry */
	int64_t awaited_zxid, awaited_until_ms;

	/* Only the recorder thread uses these. */
	struct history *history;
	int64_t loaded_ms, commit_due_ms, maintain_due_ms;
	struct say_limiter notices;
};

/* ---- the tap, on the core ---- */

static void hurry(struct history_thread *t)
{
	if (!atomic_exchange(&t->is_urgent, true))
		mail_poke(&t->mail);
}

static void tap_begin(void *arg, const struct state *view, int64_t time_ms)
{
	struct history_thread *t = arg;
	t->time_ms = time_ms;
	/* The copy of --inspect has used up one zxid to become standalone, which is no gap. */
	if (t->data->conf->inspect && state_zxid(view) == t->found.head.zxid + 1)
		t->found.head.zxid++;
	pthread_mutex_lock(&t->mutex);
	history_queue_begin(&t->queue, &t->found, view, time_ms);
	pthread_mutex_unlock(&t->mutex);
}

static uint64_t spare_memory_bytes(const struct history_thread *t, const struct state *view)
{
	uint64_t spare = data_spare_memory_bytes(t->data, view);
	return spare < t->queue.options.file_bytes ? spare : t->queue.options.file_bytes;
}

/* Call it with the mutex. Only progress extends the deadline, so a stuck history delays commands just once. */
static void pace_commands(struct history_thread *t, bool has_progressed)
{
	if (!history_queue_delays_commands(&t->queue))
		atomic_store(&t->behind_until_ms, 0);
	else if (has_progressed || atomic_load(&t->behind_until_ms) == 0)
		atomic_store(&t->behind_until_ms, run_now_ms() + COMMAND_PATIENCE_MS);
}

bool history_thread_is_behind(const struct history_thread *t)
{
	int64_t until_ms = t != NULL ? atomic_load(&t->behind_until_ms) : 0;
	return until_ms != 0 && run_now_ms() < until_ms;
}

/* A large batch is at its peak by now, so half of what the process leaves of its budget is safe to take. */
static uint64_t headroom_bytes(const struct history_thread *t, const struct feed_batch *fb)
{
	uint64_t budget = t->data->budget.total_bytes;
	return fb->change_count > LIMIT_APPLY_CHANGES
		       ? (budget - min_u64(budget, os_anonymous_bytes())) / 2
		       : 0;
}

static void tap_consume(void *arg, const struct feed_batch *fb, const struct state *view)
{
	struct history_thread *t = arg;
	t->time_ms = fb->last_zxid != 0 ? fb->last_time_ms : t->time_ms;
	pthread_mutex_lock(&t->mutex);
	t->queue.headroom_bytes = headroom_bytes(t, fb);
	history_queue_add(&t->queue, fb, view, run_now_ms(), spare_memory_bytes(t, view));
	pace_commands(t, false);
	bool is_filling = history_queue_is_filling(&t->queue);
	atomic_store(&t->is_folding, history_queue_is_folding(&t->queue));
	pthread_mutex_unlock(&t->mutex);
	if (!atomic_exchange(&t->is_pending, true))
		mail_poke(&t->mail);
	if (is_filling)
		hurry(t);
}

/* If the state file waits in vain, a crash before the history has caught up leaves a gap. */
static bool tap_allows_flush(void *arg, int64_t zxid, bool urgent)
{
	struct history_thread *t = arg;
	if (urgent || atomic_load(&t->committed_zxid) >= zxid)
		return true;
	if (t->awaited_zxid != zxid) {
		t->awaited_zxid = zxid;
		t->awaited_until_ms = run_now_ms() + FLUSH_PATIENCE_MS;
		hurry(t);
	}
	return run_now_ms() >= t->awaited_until_ms;
}

/* ---- the thread ---- */

static void load(struct history_thread *t)
{
	atomic_store(&t->is_pending, false);
	pthread_mutex_lock(&t->mutex);
	struct history_load load = history_queue_take(&t->queue);
	pthread_mutex_unlock(&t->mutex);
	history_record(t->history, &load);
	history_load_trim(&load);
	pthread_mutex_lock(&t->mutex);
	history_queue_release(&t->queue, &load);
	pace_commands(t, true);
	pthread_mutex_unlock(&t->mutex);
	if (load.held_bytes + load.borrowed_bytes > 0)
		atomic_store(&t->has_values, true);
	t->loaded_ms = run_now_ms();
	if (t->commit_due_ms == INT64_MAX)
		t->commit_due_ms = t->loaded_ms + COMMIT_EVERY_MS;
}

static void maintain(struct history_thread *t)
{
	bool more = history_maintain(
		t->history, run_wall_ms(), data_space_shares(t->data).history_spare);
	t->maintain_due_ms = more ? 0 : run_now_ms() + MAINTAIN_EVERY_MS;
}

static void publish(struct history_thread *t)
{
	struct history_stats stats = history_stats(t->history);
	atomic_store(&t->committed_zxid, (int64_t)stats.committed_zxid);
	atomic_store(&t->data->gauges.history_bytes, stats.bytes);
	pthread_mutex_lock(&t->mutex);
	t->stats = stats;
	pthread_mutex_unlock(&t->mutex);
	const char *notice = history_next_notice(t->history);
	if (notice != NULL)
		say_limited(&t->notices, run_now_ms(), RUN_CONF_WARN, "%s", notice);
}

static struct run_letter *letter_of(struct history_query *q)
{
	struct query_message *letter = rt_alloc(sizeof *letter);
	*letter = (struct query_message){ .query = q };
	return &letter->letter;
}

static struct history_query *history_message_open(struct run_letter *letter)
{
	struct history_query *q = ((struct query_message *)letter)->query;
	rt_free(letter);
	return q;
}

static void serve(struct history_thread *t)
{
	int64_t until_ms = run_now_ms() + SERVE_SLICE_MS;
	for (int64_t now_ms = run_now_ms();
		now_ms < until_ms && history_serve_at_ms(t->history) <= now_ms;
		now_ms = run_now_ms()) {
		struct history_query *q = history_serve(t->history, now_ms, run_wall_ms());
		if (q != NULL)
			t->answer(t->answer_arg, q);
	}
}

static int64_t load_due_ms(struct history_thread *t)
{
	if (!atomic_load(&t->is_pending))
		return INT64_MAX;
	bool is_folding = atomic_load(&t->is_folding);
	if (history_has_queries(t->history))
		return t->loaded_ms + (is_folding ? LOAD_EVERY_MS : LOAD_EVERY_WAITING_MS);
	return t->loaded_ms + (is_folding ? LOAD_EVERY_FOLDING_MS : LOAD_EVERY_MS);
}

static int64_t sooner(int64_t a_ms, int64_t b_ms) { return a_ms < b_ms ? a_ms : b_ms; }

static void turn(struct history_thread *t, struct run_letter *letters)
{
	data_await_space(t->data);
	bool urgent = atomic_exchange(&t->is_urgent, false), asked = letters != NULL;
	for (struct run_letter *next; letters != NULL; letters = next) {
		next = letters->next;
		history_submit(t->history, history_message_open(letters));
	}
	if (urgent || (asked && atomic_load(&t->is_pending)) || run_now_ms() >= load_due_ms(t))
		load(t);
	if (urgent || run_now_ms() >= t->commit_due_ms) {
		history_commit(t->history);
		t->commit_due_ms = INT64_MAX;
	}
	if (run_now_ms() >= t->maintain_due_ms)
		maintain(t);
	publish(t);
	serve(t);
}

static void *recorder_main(void *arg)
{
	struct history_thread *t = arg;
	/* On Linux each thread has a priority of its own, and 0 names the calling one. */
	(void)setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) + NICENESS);
	(void)pthread_setschedparam(pthread_self(), SCHED_BATCH, &(struct sched_param){ 0 });
	data_await_space(t->data);
	maintain(t); /* before a file is made, on what may be a full disk */
	load(t);
	while (!atomic_load(&t->stopping)) {
		int64_t at_ms = sooner(sooner(load_due_ms(t), history_serve_at_ms(t->history)),
			sooner(t->commit_due_ms, t->maintain_due_ms));
		turn(t, mail_wait(&t->mail, at_ms));
	}
	load(t);
	history_close(t->history);
	t->history = NULL;
	return NULL;
}

/* ---- the life cycle ---- */

struct history_thread *history_thread_open(
	const struct run_conf *conf, struct data *data, history_answer_fn *answer, void *arg)
{
	struct history_thread *t = rt_calloc(1, sizeof *t);
	t->path = folder_resolve(conf->data_dir, HISTORY_FILE_NAME);
	struct history_options options = { .path = t->path,
		.max_bytes = (uint64_t)conf->history_max_bytes,
		.exclude = conf->history_exclude,
		.max_age_ms = conf->history_max_age_ms,
		.query_bytes = data->budget.recorder_bytes / 4,
		.server_id = (uint32_t)conf->server_id,
		.quarantines = true,
		.unsafe_no_sync = conf->unsafe_no_fsync };
	struct rt_err err;
	if (!conf->history_enabled) {
		if (access(t->path, F_OK) == 0)
			say(RUN_CONF_INFO,
				"history is off; %s is no longer pruned, and may be deleted",
				t->path);
	} else if (start_random(&options.hash_seed, sizeof options.hash_seed, &err) != 0 ||
		   history_open(&options, &t->history, &t->found, &err) != 0) {
		say(RUN_CONF_WARN, "%s; history is off until %s", err.text,
			err.code == PANDO_EFORMAT ? "that file is deleted"
						  : "that is fixed and the server is restarted");
	}
	if (t->history == NULL) {
		free(t->path);
		rt_free(t);
		return NULL;
	}
	t->data = data;
	t->answer = answer;
	t->answer_arg = arg;
	t->commit_due_ms = INT64_MAX;
	mail_init(&t->mail, NULL, NULL);
	pthread_mutex_init(&t->mutex, NULL);
	history_queue_init(
		&t->queue, &(struct history_queue_options){
				   .max_bytes = data->budget.recorder_bytes - options.query_bytes,
				   .exclude = options.exclude,
				   .hash_seed = options.hash_seed,
				   .is_nameless = digest_is_nameless,
				   .file_bytes = options.max_bytes });
	data_add_tap(data, &(struct data_tap){ t, tap_begin, NULL, tap_consume, tap_allows_flush });
	return t;
}

void history_thread_start(struct history_thread *t)
{
	if (t == NULL)
		return;
	const struct store_log_ids *ids = &t->data->tail.ids;
	if (!t->data->conf->inspect &&
		!history_claim(t->history, ids->ensemble_id, ids->folder_id)) {
		pthread_mutex_lock(&t->mutex);
		history_queue_restart(&t->queue, node_state(t->data->node), t->time_ms);
		pthread_mutex_unlock(&t->mutex);
	}
	os_thread_start(recorder_main, t, "history", &t->thread);
	t->is_started = true;
}

void history_thread_stop(struct history_thread *t)
{
	if (t == NULL || !t->is_started)
		return;
	atomic_store(&t->stopping, true);
	mail_poke(&t->mail);
	pthread_join(t->thread, NULL);
}

void history_thread_free(struct history_thread *t)
{
	if (t == NULL)
		return;
	for (struct run_letter *letter = mail_take(&t->mail), *next; letter != NULL;
		letter = next) {
		next = letter->next;
		history_query_free(history_message_open(letter));
	}
	history_queue_done(&t->queue);
	pthread_mutex_destroy(&t->mutex);
	mail_done(&t->mail);
	free(t->path);
	rt_free(t);
}

/* ---- for others ---- */

void history_thread_end_turn(struct history_thread *t)
{
	if (t == NULL || !atomic_load(&t->has_values))
		return;
	atomic_store(&t->has_values, false);
	pthread_mutex_lock(&t->mutex);
	history_queue_collect(&t->queue);
	pthread_mutex_unlock(&t->mutex);
}

void history_thread_ask(struct history_thread *t, struct history_query *q)
{
	mail_put(&t->mail, letter_of(q));
}

struct history_stats history_thread_stats(struct history_thread *t)
{
	if (t == NULL)
		return (struct history_stats){ 0 };
	pthread_mutex_lock(&t->mutex);
	struct history_stats stats = t->stats;
	stats.queued_bytes = t->queue.bytes + t->queue.held_bytes + t->queue.borrowed_bytes;
	stats.recorded_changes = t->queue.recorded_changes;
	stats.folded_changes = t->queue.folded_changes;
	stats.dropped_changes = t->queue.dropped_changes;
	pthread_mutex_unlock(&t->mutex);
	stats.enabled = 1;
	return stats;
}
