#include "daemon/audit/audit_thread.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/backup/backup.h"
#include "config.h"
#include "daemon/audit/audit_format.h"
#include "daemon/audit/audit_queue.h"
#include "daemon/audit/audit_writer.h"
#include "daemon/os/os_clock.h"
#include "daemon/os/os_say.h"
#include "daemon/os/os_thread.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define GATHER_MS 5   /* between two batches, so that producers need not wake the thread */
#define SYNC_MS 200   /* between two syncs, unless the state file waits for one */
#define RETRY_MS 250  /* after a failed write */
#define STALL_MS 3000 /* for one batch, or a backlog; after that the output counts as stuck */
#define TYPICAL_RECORD_BYTES 256u

_Static_assert(AUDIT_ENSEMBLE_BYTES == STORE_LOG_ID_BYTES, "the same id");

struct audit_thread {
	const struct run_conf *conf;
	struct data *data;
	struct run_mail *core_mail;
	char *dir;
	pthread_t thread;
	_Atomic enum audit_pressure pressure; /* written under the mutex */
	bool abandoned;                       /* the thread is stuck, and keeps all of this */

	/* Only the core uses these. */
	bool holds_flush;
	enum audit_pressure announced; /* the shards were woken for it */
	int64_t due_ms;                /* when the pressure may rise without anything happening */

	/* Only the audit thread uses these. */
	struct audit_key *key;
	struct audit_writer *writer;

	pthread_mutex_t mutex; /* guards the rest, and is never held during I/O */
	pthread_cond_t wake, progress;
	struct audit_queue *queue;
	bool idle;           /* the thread waits for work */
	int64_t idle_due_ms; /* when that wait times out */
	bool replaying;      /* the core does not run yet */
	bool sync_wanted, stopping, stopped, failing;
	int64_t busy_since_ms;   /* 0: the thread is not writing */
	int64_t behind_since_ms; /* 0: there is no backlog */
	struct audit_head head;
	uint64_t errors;
};

static struct audit_time time_now(void)
{
	return (struct audit_time){ run_now_ms(), run_wall_ms() };
}

/* ---- Under the mutex ---- */

static void wait_until(struct audit_thread *a, pthread_cond_t *condition, int64_t until_ms)
{
	if (until_ms == INT64_MAX) {
		pthread_cond_wait(condition, &a->mutex);
		return;
	}
	struct timespec until = run_cond_deadline(until_ms);
	(void)pthread_cond_timedwait(condition, &a->mutex, &until);
}

static bool is_stuck(const struct audit_thread *a)
{
	return a->busy_since_ms != 0 && run_now_ms() - a->busy_since_ms >= STALL_MS;
}

/* Writes of other members' clients do not wait here, so a backlog need not end by itself. */
static bool is_unavailable(const struct audit_thread *a)
{
	return a->failing || is_stuck(a) ||
	       (a->behind_since_ms != 0 && run_now_ms() - a->behind_since_ms >= STALL_MS);
}

/* After anything was added to the queue. */
static void unlock_and_wake(struct audit_thread *a)
{
	if (a->idle &&
		(audit_queue_has_work(a->queue) || audit_queue_due_ms(a->queue) < a->idle_due_ms)) {
		a->idle = false;
		pthread_cond_signal(&a->wake);
	}
	pthread_mutex_unlock(&a->mutex);
}

/* ---- The thread ---- */

static void note_outcome(struct audit_thread *a, bool failed, const struct rt_err *err)
{
	pthread_mutex_lock(&a->mutex);
	bool changed = a->failing != failed;
	a->failing = failed;
	a->errors += failed;
	if (failed)
		atomic_store(&a->pressure, AUDIT_UNAVAILABLE);
	if (changed && !a->replaying && !a->stopping)
		mail_poke(a->core_mail);
	pthread_mutex_unlock(&a->mutex);
	if (changed && failed)
		say(RUN_CONF_ERROR,
			"%s; writes that grow the tree are refused until that works again",
			err->text);
	else if (changed)
		say(RUN_CONF_INFO, "audit log: writing works again");
}

/* Writes the batch, or syncs if it is NULL, until that succeeds. */
static void persist(struct audit_thread *a, struct audit_batch *batch)
{
	for (bool failed = false;;) {
		struct rt_err err;
		int rc = batch != NULL ? audit_writer_write(a->writer, batch, run_wall_ms(), &err)
				       : audit_writer_sync(a->writer, &err);
		if (rc == PANDO_EAGAIN) {
			(void)poll(&(struct pollfd){ STDERR_FILENO, POLLOUT, 0 }, 1, RETRY_MS);
			continue;
		}
		if (rc != 0 || failed)
			note_outcome(a, rc != 0, &err);
		if (rc == 0)
			return;
		failed = true;
		(void)poll(NULL, 0, RETRY_MS);
	}
}

/* Called with the mutex, which it releases for the I/O. */
static void write_round(struct audit_thread *a, bool sync)
{
	struct audit_batch batch = audit_queue_take(a->queue, time_now());
	a->busy_since_ms = run_now_ms();
	a->sync_wanted = false;
	pthread_mutex_unlock(&a->mutex);
	persist(a, &batch);
	if (sync)
		persist(a, NULL);
	pthread_mutex_lock(&a->mutex);
	a->busy_since_ms = 0;
	a->head = audit_writer_head(a->writer);
	audit_queue_written(a->queue, &batch);
	if (sync)
		audit_queue_synced(a->queue);
	if (!audit_queue_is_backlogged(a->queue))
		a->behind_since_ms = 0;
	pthread_cond_broadcast(&a->progress);
	if (atomic_load(&a->pressure) != AUDIT_KEEPS_UP && !a->stopping)
		mail_poke(a->core_mail);
}

static void *audit_main(void *arg)
{
	struct audit_thread *a = arg;
	int64_t sync_due_ms = INT64_MAX;
	pthread_mutex_lock(&a->mutex);
	while (!a->stopped) {
		int64_t now_ms = run_now_ms();
		if (now_ms >= audit_queue_due_ms(a->queue))
			audit_queue_flush_counts(a->queue, time_now());
		bool last = a->stopping, sync = last || a->sync_wanted || now_ms >= sync_due_ms;
		if (sync || audit_queue_has_work(a->queue)) {
			write_round(a, sync);
			if (sync || sync_due_ms == INT64_MAX)
				sync_due_ms = sync ? INT64_MAX : now_ms + SYNC_MS;
			a->stopped = last;
			if (!a->stopping && !a->sync_wanted && !audit_queue_is_backlogged(a->queue))
				wait_until(a, &a->wake, now_ms + GATHER_MS);
		} else {
			a->idle = true;
			a->idle_due_ms = audit_queue_due_ms(a->queue);
			wait_until(a, &a->wake,
				sync_due_ms < a->idle_due_ms ? sync_due_ms : a->idle_due_ms);
			a->idle = false;
		}
	}
	pthread_mutex_unlock(&a->mutex);
	return NULL;
}

/* ---- Producers ---- */

static void record(void *arg, const struct audit_event *event)
{
	struct audit_thread *a = arg;
	pthread_mutex_lock(&a->mutex);
	audit_queue_event(a->queue, event, time_now());
	unlock_and_wake(a);
}

static void tap_begin(void *arg, const struct state *view, int64_t time_ms)
{
	struct audit_thread *a = arg;
	pthread_mutex_lock(&a->mutex);
	audit_queue_begin(a->queue, state_zxid(view), time_now());
	unlock_and_wake(a);
}

static void tap_consume(void *arg, const struct feed_batch *batch, const struct state *view)
{
	struct audit_thread *a = arg;
	pthread_mutex_lock(&a->mutex);
	/* Nobody is served yet, so a replay can go at the writer's pace. */
	while (a->replaying && audit_queue_is_backlogged(a->queue) && !is_stuck(a))
		wait_until(a, &a->progress, run_now_ms() + RETRY_MS);
	audit_queue_feed(a->queue, batch, time_now());
	unlock_and_wake(a);
}

/* Lines that are only in memory can be recovered as long as the state file stays behind them. That is
 * given up only when the output is stuck and the server cannot go on otherwise. */
static bool tap_allows_flush(void *arg, int64_t zxid, bool urgent)
{
	struct audit_thread *a = arg;
	pthread_mutex_lock(&a->mutex);
	bool allowed = audit_queue_synced_zxid(a->queue) >= zxid || (urgent && is_stuck(a));
	if (!allowed && !a->sync_wanted) {
		a->sync_wanted = true;
		pthread_cond_signal(&a->wake);
	}
	pthread_mutex_unlock(&a->mutex);
	a->holds_flush = !allowed;
	return allowed;
}

void audit_thread_identify(struct audit_thread *a, bool standalone)
{
	if (a == NULL)
		return;
	const struct data *data = a->data;
	const struct audit_history history = { .ensemble_id = data->tail.ids.ensemble_id,
		.standalone = standalone,
		.applied_zxid = state_zxid(node_state(data->node)),
		.last_zxid = (int64_t)data->tail.last_index };
	pthread_mutex_lock(&a->mutex);
	a->replaying = false;
	audit_queue_identify(a->queue, &history, time_now());
	unlock_and_wake(a);
}

/* Under the mutex: when to see whether the lines that are under way have stalled. */
static int64_t stall_due_ms(const struct audit_thread *a)
{
	int64_t since_ms = a->busy_since_ms;
	if (a->behind_since_ms != 0 && (since_ms == 0 || a->behind_since_ms < since_ms))
		since_ms = a->behind_since_ms;
	if (since_ms != 0)
		return since_ms + STALL_MS;
	return audit_queue_has_work(a->queue) ? run_now_ms() + STALL_MS : INT64_MAX;
}

bool audit_thread_end_turn(struct audit_thread *a)
{
	if (a == NULL)
		return false;
	pthread_mutex_lock(&a->mutex);
	if (a->behind_since_ms == 0 && audit_queue_is_backlogged(a->queue))
		a->behind_since_ms = run_now_ms();
	enum audit_pressure pressure = is_unavailable(a)         ? AUDIT_UNAVAILABLE
				       : a->behind_since_ms != 0 ? AUDIT_BEHIND
								 : AUDIT_KEEPS_UP;
	bool changed = atomic_exchange(&a->pressure, pressure) != pressure ||
		       a->announced != pressure;
	a->announced = pressure;
	a->due_ms = pressure == AUDIT_UNAVAILABLE ? INT64_MAX : stall_due_ms(a);
	pthread_mutex_unlock(&a->mutex);
	return changed;
}

int64_t audit_thread_due_ms(const struct audit_thread *a)
{
	return a != NULL ? a->due_ms : INT64_MAX;
}

enum audit_pressure audit_thread_pressure(const struct audit_thread *a)
{
	return a != NULL ? atomic_load(&a->pressure) : AUDIT_KEEPS_UP;
}

uint64_t audit_thread_writes_in_flight(const struct audit_thread *a)
{
	return a != NULL ? a->data->budget.audit_bytes / 2 / TYPICAL_RECORD_BYTES : UINT64_MAX;
}

bool audit_thread_blocks_stop(struct audit_thread *a)
{
	if (a == NULL || !a->holds_flush)
		return false;
	pthread_mutex_lock(&a->mutex);
	bool stuck = is_stuck(a);
	pthread_mutex_unlock(&a->mutex);
	return stuck;
}

void audit_thread_stats(struct audit_thread *a, struct audit_stats *ret)
{
	*ret = (struct audit_stats){ .enabled = a != NULL };
	if (a == NULL)
		return;
	pthread_mutex_lock(&a->mutex);
	struct audit_head head = a->head;
	audit_queue_stats(a->queue, ret);
	ret->errors = a->errors;
	ret->unavailable = is_unavailable(a);
	ret->blocked = ret->unavailable || atomic_load(&a->pressure) != AUDIT_KEEPS_UP;
	pthread_mutex_unlock(&a->mutex);
	AUTO(rt_buf_done) struct rt_buf text = { 0 };
	rt_buf_init(&text, sizeof ret->head - 1);
	audit_head_print(&head, &text);
	memcpy(ret->head, text.p, text.len);
	ret->lines = head.seq;
}

/* ---- Start and end ---- */

static int read_key(const struct run_conf *conf, struct audit_key **ret, struct rt_err *ret_err)
{
	struct secret secret;
	int rc = backup_key_read(conf->audit.key_file, "audit.keyFile", &secret, ret_err);
	if (rc != 0)
		return rc;
	if (secret.world_readable)
		say(RUN_CONF_WARN, "audit.keyFile %s is readable by everyone; chmod o-r it",
			conf->audit.key_file);
	rc = audit_key_new(rt_slice_of(secret.p, secret.len), ret, ret_err);
	secret_done(&secret);
	return rc;
}

int audit_thread_check(const struct run_conf *conf, struct rt_err *ret_err)
{
	struct audit_key *key = NULL;
	int rc = conf->audit.enabled ? read_key(conf, &key, ret_err) : 0;
	audit_key_free(key);
	return rc;
}

static bool same_disk(const char *a, const char *b)
{
	struct stat x, y;
	return stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev;
}

static bool disk_is_reserved(void *arg)
{
	const struct audit_thread *a = arg;
	return data_reserve_is_low(a->data, a->dir);
}

static int open_writer(struct audit_thread *a, struct audit_recovery *ret, struct rt_err *ret_err)
{
	const struct run_conf *conf = a->conf;
	int dir = store_fs_posix.ops->dir_open(store_fs_posix.ctx, a->dir, true);
	if (dir < 0)
		return rt_err_set(ret_err, store_file_code(dir),
			"audit log: cannot use the directory %s: %s; correct audit.dir", a->dir,
			store_file_text(dir));
	store_fs_posix.ops->close(store_fs_posix.ctx, dir);
	bool shared = same_disk(a->dir, conf->data_dir) ||
		      same_disk(a->dir, run_conf_log_dir(conf));
	const struct audit_writer_options options = { .dir = a->dir,
		.key = a->key,
		.server_id = (uint32_t)conf->server_id,
		.file_bytes = (uint64_t)conf->audit.file_bytes,
		.retain_count = (size_t)conf->audit.retain_count,
		.no_sync = conf->unsafe_no_fsync,
		.stream = conf->audit.output == RUN_CONF_AUDIT_STDERR ? say_try_write : NULL,
		.disk_is_reserved = shared ? disk_is_reserved : NULL,
		.arg = a };
	return audit_writer_open(&options, &a->writer, ret, ret_err);
}

static void record_start(struct audit_thread *a, const struct audit_recovery *found)
{
	AUTO(rt_buf_done) struct rt_buf fields = { .max = SIZE_MAX };
	audit_put_word(&fields, "version", PANDO_VERSION);
	rt_buf_fmt(&fields, ",\"uid\":%u", (unsigned)geteuid());
	if (found->torn_bytes > 0)
		rt_buf_fmt(&fields, ",\"torn_bytes\":%llu", (unsigned long long)found->torn_bytes);
	audit_queue_server(a->queue, "serverStart", rt_slice_of(fields.p, fields.len), time_now());
	if (found->other_key)
		say(RUN_CONF_WARN,
			"audit log: the lines up to seq %llu were written with another key, which "
			"it takes to verify them",
			(unsigned long long)a->head.seq);
	if (found->missing_lines > 0)
		say(RUN_CONF_WARN, "audit log: the last %llu lines, up to seq %llu, are not in %s",
			(unsigned long long)found->missing_lines, (unsigned long long)a->head.seq,
			a->dir);
}

static struct audit_thread *audit_new(
	const struct run_conf *conf, struct data *data, struct run_mail *core_mail)
{
	const char *dir = conf->audit.dir;
	struct audit_thread *a = rt_calloc(1, sizeof *a);
	a->conf = conf;
	a->data = data;
	a->core_mail = core_mail;
	a->dir = dir != NULL ? rt_strdup(dir) : folder_join(conf->data_dir, "audit");
	a->replaying = true;
	a->due_ms = INT64_MAX;
	pthread_condattr_t monotonic;
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&a->wake, &monotonic);
	pthread_cond_init(&a->progress, &monotonic);
	pthread_condattr_destroy(&monotonic);
	pthread_mutex_init(&a->mutex, NULL);
	return a;
}

int audit_thread_open(const struct run_conf *conf, struct data *data, struct run_mail *core_mail,
	struct audit_thread **ret, struct rt_err *ret_err)
{
	if (!conf->audit.enabled)
		return 0;
	struct audit_thread *a = audit_new(conf, data, core_mail);
	struct audit_recovery found = { 0 };
	struct audit_queue_options options = { .max_bytes = (size_t)data->budget.audit_bytes,
		.period_ms = conf->audit.aggregate_ms };
	int rc = read_key(conf, &a->key, ret_err);
	if (rc == 0)
		rc = open_writer(a, &found, ret_err);
	if (rc == 0 && getrandom(&options.hash_seed, sizeof options.hash_seed, 0) < 0)
		rc = rt_err_set(ret_err, PANDO_EIO, "the kernel gives no random bytes: %s",
			strerror(errno));
	if (rc != 0) {
		audit_thread_free(a);
		return rc;
	}
	options.recovered = found.progress;
	a->queue = audit_queue_new(&options);
	a->head = audit_writer_head(a->writer);
	record_start(a, &found);
	data_add_tap(data, &(struct data_tap){ .arg = a,
				   .begin = tap_begin,
				   .consume = tap_consume,
				   .allows_flush = tap_allows_flush });
	os_thread_start(audit_main, a, "audit", &a->thread);
	*ret = a;
	return 0;
}

struct audit_recorder audit_thread_recorder(struct audit_thread *a)
{
	return (struct audit_recorder){ a != NULL ? record : NULL, a };
}

void audit_thread_stop(struct audit_thread *a)
{
	if (a == NULL)
		return;
	pthread_mutex_lock(&a->mutex);
	audit_queue_flush_counts(a->queue, time_now());
	audit_queue_server(a->queue, "serverStop", rt_slice_str(""), time_now());
	a->stopping = true;
	pthread_cond_signal(&a->wake);
	while (!a->stopped && !is_stuck(a))
		wait_until(a, &a->progress, run_now_ms() + RETRY_MS);
	a->abandoned = !a->stopped;
	pthread_mutex_unlock(&a->mutex);
	if (a->abandoned) {
		say(RUN_CONF_ERROR, "audit log: its output is stuck; stopping without it. The next "
				    "start recovers the lines of writes, or records a gap");
		return;
	}
	pthread_join(a->thread, NULL);
	struct audit_stats stats;
	audit_thread_stats(a, &stats);
	say(RUN_CONF_INFO, "audit log: its head is %s", stats.head);
}

void audit_thread_free(struct audit_thread *a)
{
	if (a == NULL || a->abandoned)
		return;
	audit_queue_free(a->queue);
	audit_writer_free(a->writer);
	audit_key_free(a->key);
	pthread_cond_destroy(&a->wake);
	pthread_cond_destroy(&a->progress);
	pthread_mutex_destroy(&a->mutex);
	rt_free(a->dir);
	rt_free(a);
}
