/* The store worker: writes cuts of the fold into the state file, a transaction each, checkpoints it in paced
 * slices, keeps a spare segment of the log ready, and watches the disk's room. No client waits for it.
 *
 * It writes and syncs in slices of 256 KiB and pauses between them, so that the log's fsyncs go first. The pauses
 * shrink as the backlog grows, and near the limit 32 slices share one fsync. On a slow volume it keeps to a share
 * instead, until somebody waits (struct flush_pacer). It also returns free heap to the kernel 30 flush intervals after
 * a burst, unless the process is so large that the pause would look like a failure. */
#include "daemon/disk/data/data_int.h"

#include "daemon/base/minmax.h"
#include "daemon/core/node/node_pace.h"
#include "daemon/disk/store/db/store_copy.h"
#include "schema/runtime/rt_mem.h"

#define SHRUNK_BYTES (512u << 10)
#define ROOM_EVERY_MS 500
#define SAY_FULL_EVERY_MS 10000
#define RETRY_MS 500
#define SLOW_SLICE_MS 500 /* three times what a cloud volume takes for the largest */
#define NEXT_REQUEST_US 20000 /* that a flush waits for a reader which has just been served */
/* Rows of a transaction that make it one of a burst, which leaves memory behind; and for how long there is none until
 * that goes back to the kernel: sooner, the next one would ask for it again. */
#define BURST_ROWS 1000u
#define BURST_BYTES (8u << 20)
#define REST_INTERVALS 30 /* of stateIntervalMs */

struct store_worker {
	struct data *data;
	bool stopping;
	bool merging;                /* the last turn took a step of a merge */
	uint64_t checkpointed_bytes; /* the most that the file can have on the disk */
	struct data_backlog letters;
	int64_t retry_ms; /* the disk is full: no letter is read until then */
	bool behind; /* a cut could not be written before the end: no later one may be, it would not fit */
	bool is_abandoned;     /* by a stop: the WAL stays as it is, too */
	bool may_postpone;     /* the checkpoint that is under way */
	int64_t stop_began_ms; /* or 0 */
	struct flush_pacer pacer;
	struct flush_backlog backlog;
	uint64_t file_seeks; /* at the end of the last slice */
	int64_t turn_began_ms;
	int64_t room_due_ms;
	int64_t say_due_ms;
	int64_t spare_due_ms; /* a spare is wanted and could not be made; INT64_MAX for none */
	int64_t rest_due_ms;  /* when memory is to be given back; INT64_MAX for none */
	uint64_t free_bytes;
	bool log_gives_way;
	struct run_copy *copy; /* of the state, for other servers or from one */
	struct data_backups *backups;
	struct data_compactor *compactor;
	struct say_limiter no_space;
	struct rt_err failure; /* code 0: none */
};

/* Below the reserve the tree may not grow; above it, and some more so that it does not flap, it may again. */
static void watch_room(struct store_worker *t)
{
	struct data *r = t->data;
	int64_t now_ms = run_now_ms();
	if (now_ms < t->room_due_ms)
		return;
	t->room_due_ms = now_ms + ROOM_EVERY_MS;
	struct store_db_status st = { 0 };
	store_db_status(r->db, &st);
	atomic_store(&r->gauges.state_bytes, st.file_bytes);
	atomic_store(&r->gauges.wal_bytes, st.wal_bytes);
	atomic_store(&r->gauges.wal_pending, st.wal_pending_bytes);
	atomic_store(&r->gauges.free_pages, st.free_bytes);
	struct space_usage usage = space_measure(r);
	struct space_shares shares = space_divide(&usage);
	uint64_t reserve = usage.least_free;
	t->free_bytes = min_u64(usage.log_free, usage.data_free);
	if (t->free_bytes >= reserve || atomic_load(&r->gauges.short_since_ms) == 0)
		atomic_store(&r->gauges.short_since_ms, t->free_bytes < reserve ? now_ms : 0);
	atomic_store(&r->gauges.space_is_low, shares.is_low);
	t->log_gives_way = shares.log_spare < 0;
	if (t->log_gives_way)
		data_order(r, DATA_TO_LOG, LOG_RECYCLE);
	atomic_store(&r->gauges.disk_free_bytes, t->free_bytes);
	atomic_store(&r->gauges.disk_reserve_bytes, reserve);
	bool was = usage.was_full, full = shares.is_full;
	/* without a spare segment deletes and sessions would have nowhere to go */
	full = full || (t->spare_due_ms != INT64_MAX && atomic_load(&r->gauges.log_spares) == 0);
	atomic_store(&r->gauges.disk_full, full);
	if (full && now_ms >= t->say_due_ms) {
		t->say_due_ms = now_ms + SAY_FULL_EVERY_MS;
		say(RUN_CONF_ERROR,
			"the disk is nearly full: %llu bytes are free and the reserve is %llu "
			"(diskReserveBytes); writes that grow the tree are refused, deletes "
			"still work; free up space in %s",
			(unsigned long long)t->free_bytes, (unsigned long long)reserve,
			r->conf->data_dir);
	}
	if (was && !full) {
		t->say_due_ms = 0;
		say(RUN_CONF_INFO,
			"the disk has enough free space again (%llu bytes); accepting writes that grow the tree",
			(unsigned long long)t->free_bytes);
	}
}

static void make_spare(struct store_worker *t)
{
	struct data *r = t->data;
	struct rt_err err;
	t->spare_due_ms = INT64_MAX;
	if (atomic_load(&r->gauges.log_oldest_end) != UINT64_MAX && !space_log_may_grow(r)) {
		t->spare_due_ms = run_now_ms() + ROOM_EVERY_MS; /* D3: the oldest will be one */
		t->room_due_ms = 0;
		return;
	}
	int rc = store_log_prepare_spare(
		r->fs, r->log_dir, (uint64_t)r->conf->log_segment_bytes, &err);
	if (rc == 0) {
		data_order(r, DATA_TO_LOG, LOG_RECYCLE); /* an idle log would not count it */
		return;
	}
	say(RUN_CONF_WARN, "cannot preallocate a log segment, so writes will be slower: %s",
		err.text);
	if (rc == PANDO_ENOSPC)
		t->spare_due_ms = run_now_ms() + SAY_FULL_EVERY_MS;
}

/* Whether to try again: the disk is full, which passes. Everything else ends the server. With a file that is damaged it
 * would end each time; a member of an ensemble begins without that instead. */
static bool try_again(struct store_worker *t, int rc, const char *what, struct rt_err *err)
{
	if (rc == 0 || rc == PANDO_EAGAIN)
		return false;
	if (rc == PANDO_ECORRUPT && start_has_others(t->data->conf) &&
		start_set_aside(t->data, err) == 0)
		rt_err_set(&t->failure, rc,
			"%s: it is corrupt and has been quarantined; this server resyncs at the next start",
			what);
	else if (rc != PANDO_ENOSPC)
		rt_err_set(&t->failure, rc, "%s: %s", what, err->text);
	if (t->failure.code != 0)
		return false;
	t->room_due_ms = 0;
	copy_release_disk(t->copy); /* D6 */
	backups_release_disk(t->backups);
	compactor_release_disk(t->compactor);
	watch_room(t);
	say_limited(&t->no_space, run_now_ms(), RUN_CONF_ERROR,
		"the state file is waiting for disk space: free up %llu bytes in %s; nothing is lost",
		(unsigned long long)space_missing_bytes(t->data), t->data->conf->data_dir);
	return true;
}

static void note_burst(struct store_worker *t, const struct store_cut *cut)
{
	if (store_cut_rows(cut) < BURST_ROWS && store_cut_bytes(cut) < BURST_BYTES)
		return;
	if (t->rest_due_ms == INT64_MAX)
		heap_work();
	t->rest_due_ms = run_now_ms() + REST_INTERVALS * t->data->conf->state_interval_ms;
}

/* To give a large WAL's room back may stop the whole disk for tens of milliseconds, and the next transaction would take
 * it again. So it stays for as long as a good part of it is used, and nobody else needs the room. */
static bool wal_is_too_large(struct data *r, uint64_t used_bytes)
{
	struct store_db_status st;
	store_db_status(r->db, &st);
	return st.wal_bytes > WAL_KEEP_BYTES &&
	       (used_bytes < st.wal_bytes / 8 || !store_has_room(r, 2 * st.wal_bytes));
}

static void checkpoint(struct store_worker *t, bool truncate)
{
	struct rt_err err;
	if (t->failure.code == 0 && !t->is_abandoned)
		(void)try_again(t, store_db_checkpoint(t->data->db, truncate, &err),
			"cannot checkpoint the state file", &err);
}

static void shrink_wal(struct store_worker *t)
{
	if (wal_is_too_large(t->data, 0))
		checkpoint(t, true);
}

/* Merges some staged rows. False if there are none, or it cannot be done now. */
static bool merge_step(struct store_worker *t)
{
	struct data *r = t->data;
	struct rt_err err;
	if (t->failure.code != 0 || !store_db_is_staged(r->db) ||
		try_again(t, store_db_merge(r->db, space_step_bytes(r), &err),
			"cannot write the state file", &err))
		return false;
	if (!store_db_is_staged(r->db))
		checkpoint(t, true);
	watch_room(t);
	return t->failure.code == 0;
}

static uint64_t rows_merged(const struct data *r)
{
	struct store_db_status st;
	store_db_status(r->db, &st);
	return st.rows_merged;
}

/* A merge may rewrite the whole file, and writes would stall long before it ends. So the batch joins the staged rows if
 * it fits. Twice as many are merged first, or steady writes would never let the merge end; but not on a full disk,
 * where the log is waiting. False: not now. */
static bool flush(struct store_worker *t, const struct store_write *w)
{
	struct data *r = t->data;
	struct rt_err err;
	int rc = PANDO_ENOSPC;
	uint64_t due = rows_merged(r) + 2 * store_cut_rows(w->cut);
	while (!atomic_load(&r->gauges.disk_full) && rows_merged(r) < due && merge_step(t))
		continue;
	if (store_db_is_staged(r->db) && t->failure.code == 0)
		rc = store_db_write_staged(r->db, w->cut, space_restage_bytes(r), &err);
	if (rc == PANDO_ENOSPC) {
		while (merge_step(t))
			continue;
		if (store_db_is_staged(r->db) || t->failure.code != 0)
			return false;
		rc = store_db_write_within(r->db, w->cut, space_wal_bytes(r), &err);
	}
	if (rc == 0)
		compactor_flushed(t->compactor, w);
	return !try_again(t, rc, "cannot write the state file", &err);
}

/* Whether there is room for a second transaction of that size before the checkpoint. It takes its bytes once in the WAL
 * and once in the reserve, and each running backup saves the pages of both. */
static bool has_room_to_double(struct data *r, uint64_t wal_bytes, uint32_t backups)
{
	return store_has_room(r, 2 * wal_bytes * (1 + backups));
}

static bool wal_may_grow(const struct store_worker *t, const struct store_db_status *st)
{
	return st->wal_pending_bytes < 2 * st->file_bytes &&
	       has_room_to_double(t->data, st->wal_pending_bytes, backups_reading(t->backups));
}

/* False: not now. */
static bool write_cut(struct store_worker *t, struct store_write *w)
{
	struct data *r = t->data;
	struct store_db_status st;
	store_db_status(r->db, &st);
	if (st.wal_pending_bytes == 0 || st.file_bytes > t->checkpointed_bytes)
		t->checkpointed_bytes = st.file_bytes;
	/* A backup could not wait for the checkpoint that a stop has abandoned. */
	if (st.transactions == 0 && wal_may_grow(t, &st))
		store_db_continue_wal(r->db);
	/* of before another server's state took the place of this one's */
	bool old = (uint64_t)store_cut_mark(w->cut)->zxid < st.written_index;
	uint64_t wal_written_bytes = st.wal_written_bytes;
	t->file_seeks = st.file_seeks;
	if (!old && !t->behind && !flush(t, w)) {
		/* what can be given back is given back */
		checkpoint(t, true);
		t->behind = atomic_load(&r->gauges.stopping); /* the log has it all */
		if (!t->behind)
			return false;
	}
	if (t->failure.code != 0)
		return false;
	store_db_status(r->db, &st);
	t->backlog.rows = store_cut_rows(w->cut);
	t->backlog.wal_bytes = st.wal_written_bytes - wal_written_bytes;
	t->may_postpone = true;
	/* only a checkpoint truncates the file */
	bool shrunk = t->checkpointed_bytes > st.file_bytes + st.file_bytes / 16 + SHRUNK_BYTES;
	/* little at a time, so that a checkpoint is never long */
	if (w->checkpoint || shrunk ||
		st.wal_pending_bytes > pace_checkpoint_bytes(st.file_bytes) ||
		st.checkpointed_index == 0 || atomic_load(&r->gauges.disk_full))
		checkpoint(t, atomic_load(&r->gauges.disk_full) ||
				      wal_is_too_large(r, st.wal_pending_bytes));
	t->may_postpone = false;
	store_db_status(r->db, &st);
	note_burst(t, w->cut);
	w->checkpointed_index = st.checkpointed_index;
	return true;
}

/* On a full disk the log has to forget what it can before the next entry, and with it the next cut, can come. */
static void free_log(struct store_worker *t)
{
	struct data *r = t->data;
	struct store_db_status st;
	bool full = atomic_load(&r->gauges.disk_full);
	if (!full && !t->log_gives_way)
		return;
	store_db_status(r->db, &st);
	uint64_t segment_end = atomic_load(&r->gauges.log_oldest_end);
	if (!full && (st.written_index < segment_end ||
			     atomic_load(&r->gauges.state_index) >= segment_end))
		return; /* no segment waits for a checkpoint */
	if (st.checkpointed_index != st.written_index || st.wal_bytes > WAL_KEEP_BYTES)
		checkpoint(t, true);
	if (t->failure.code != 0)
		return;
	store_db_status(r->db, &st);
	atomic_store(&r->gauges.state_index, st.checkpointed_index);
	data_order(r, DATA_TO_LOG, LOG_RECYCLE);
}

static void rest_for(struct data *r, int64_t us)
{
	if (us > 0 && r->hooks.rest != NULL && !atomic_load(&r->gauges.stopping))
		r->hooks.rest(r->hooks.arg, us);
	r->store_rested_us = run_now_us();
}

static void receive(struct store_worker *t, struct run_letter *letters)
{
	for (struct run_letter *next; letters != NULL; letters = next) {
		next = letters->next;
		backlog_add(&t->letters, letters);
	}
}

/* Serves the requests that only read a copy. The other letters keep their order. False if there were none. */
static bool serve_readers(struct store_worker *t)
{
	struct data_backlog waiting = t->letters;
	t->letters = (struct data_backlog){ 0 };
	bool served = false, in_order = true;
	while (waiting.first != NULL) {
		struct run_letter *letter = backlog_take(&waiting);
		if (letter->kind == STORE_WANT)
			in_order &= copy_can_serve(t->copy, &((struct store_want *)letter)->want);
		if (letter->kind == STORE_BACKUP) {
			backups_request(t->backups, (struct backup_message *)letter);
		} else if (letter->kind == STORE_WANT && in_order) {
			t->data->store_rested_us = run_now_us();
			(void)copy_want(t->copy, &((struct store_want *)letter)->want, &t->failure);
			rt_free(letter);
			served = true;
		} else {
			backlog_add(&t->letters, letter);
		}
	}
	return backups_continue(t->backups) || served;
}

/* Under scattered writes one flush follows another, so snapshots and backups are read between its slices: during the
 * rest, and while their readers keep asking, for as long as the slice took. A copy does not depend on SQLite's
 * transaction, since each page is put aside before it is overwritten. */
static void rest_with_readers(struct store_worker *t, int64_t rest_us, int64_t worked_us)
{
	struct data *r = t->data;
	int64_t began_us = run_now_us(), end_us = began_us + rest_us;
	r->flusher = NULL; /* copy_want paces itself too */
	for (int64_t until_ms = 0;; until_ms = end_us / 1000 + 1) {
		if (r->hooks.await_store_letters != NULL)
			receive(t, r->hooks.await_store_letters(r->hooks.arg, until_ms));
		if (serve_readers(t))
			end_us = max_i64(end_us, min_i64(run_now_us() + NEXT_REQUEST_US, began_us + worked_us));
		if (run_now_us() >= end_us || r->hooks.await_store_letters == NULL)
			break;
	}
	r->flusher = t;
	r->store_rested_us = run_now_us();
}

/* Including those who ask for their first part. */
static bool has_readers(struct store_worker *t)
{
	struct data *r = t->data;
	if (r->hooks.await_store_letters != NULL)
		receive(t, r->hooks.await_store_letters(r->hooks.arg, 0));
	for (const struct run_letter *letter = t->letters.first; letter != NULL; letter = letter->next)
		if (letter->kind == STORE_WANT || letter->kind == STORE_BACKUP)
			return true;
	return copy_is_open(t->copy) || backups_are_wanted(t->backups);
}

static void note_progress(struct data_gauges *g)
{
	atomic_fetch_add(&g->store_slices, 1);
	int64_t since_ms = atomic_exchange(&g->flush_awaited_ms, 0);
	int64_t waited_ms = since_ms != 0 ? run_now_ms() - since_ms : 0;
	if (waited_ms >= SLOW_SLICE_MS)
		window_add(&g->slow_slices_ms, since_ms + waited_ms, (uint64_t)waited_ms);
}

static bool answer_pacer(void *arg, enum slice_question question)
{
	struct data *r = arg;
	struct store_db_status st;
	switch (question) {
	case SLICE_SPACE_IS_LOW:
		return data_space_shares(r).is_low;
	case SLICE_WAL_MAY_GROW:
		store_db_status(r->db, &st);
		return wal_may_grow(r->flusher, &st);
	case SLICE_WAL_MAY_DOUBLE:
		return has_room_to_double(r, r->flusher->backlog.wal_bytes, BACKUP_CLIENTS_MAX);
	case SLICE_HAS_READERS:
		return has_readers(r->flusher);
	}
	UNREACHABLE("an unknown question");
}

/* Completes the facts, and records what the plan means for the flush. */
static struct slice_plan plan_flush(struct store_worker *t, struct slice_facts *f)
{
	struct data *r = t->data;
	struct store_db_status st;
	store_db_status(r->db, &st);
	if (f->is_stopping && t->stop_began_ms == 0)
		t->stop_began_ms = run_now_ms();
	f->slice.seeks = st.file_seeks - t->file_seeks;
	f->backlog = t->backlog;
	f->backlog.dirty_rows = atomic_load(&r->gauges.fold_rows);
	f->backlog.file_bytes = st.file_bytes;
	f->stopping_ms = run_now_ms() - t->stop_began_ms;
	f->is_abandoned = t->is_abandoned;
	f->is_staged = store_db_is_staged(r->db);
	f->may_serve_alone = r->conf->read_only_mode;
	f->is_urgent = atomic_load(&r->gauges.flush_is_urgent);
	f->is_next_awaited = st.written_index < atomic_load(&r->gauges.awaited_index);
	f->may_postpone = t->may_postpone && store_copy_is_instant(r->db);

	struct slice_plan plan = pace_plan_slice(&t->pacer, f);
	if (plan.slices > 0)
		t->file_seeks = st.file_seeks;
	if (plan.action == SLICE_ABANDON && !t->is_abandoned) {
		say(RUN_CONF_INFO,
			"stopping without waiting for the state file, which is at zxid 0x%llx; nothing is lost, "
			"since the next start reads the rest from the log",
			(unsigned long long)st.written_index);
		t->behind = t->is_abandoned = true;
	}
	return plan;
}

uint32_t store_pace(void *arg, uint64_t bytes)
{
	struct data *r = arg;
	if (r->store_rested_us == 0)
		return HURRIED_SLICES; /* a start, or a repair: there are no others yet */
	note_progress(&r->gauges);
	int64_t now_us = run_now_us();
	struct slice_facts f = { .slice = { .bytes = bytes, .worked_us = now_us - r->store_rested_us },
		.elapsed_us = now_us - r->slice_began_us,
		.period_us = atomic_load(&r->gauges.slice_period_us),
		.behind = atomic_load(&r->gauges.behind),
		.is_disk_full = atomic_load(&r->gauges.disk_full),
		.is_stopping = atomic_load(&r->gauges.stopping),
		.ask = answer_pacer,
		.arg = r };

	struct slice_plan plan = r->flusher != NULL ? plan_flush(r->flusher, &f) : pace_plan_slice(NULL, &f);
	if (plan.action == SLICE_SERVE_READERS)
		rest_with_readers(r->flusher, plan.pause_us, f.slice.worked_us);
	else if (plan.action == SLICE_PAUSE)
		rest_for(r, plan.pause_us);
	if (bytes > 0 && plan.slices > 0)
		r->slice_began_us = run_now_us();
	return plan.slices;
}

static void mark_differs(struct data *r, const struct store_differs *mark)
{
	struct rt_err err;
	if (folder_mark(r->fs, r->conf->data_dir, mark->name, mark->number, &err) != 0)
		say(RUN_CONF_ERROR,
			"cannot record that this server has diverged, so a restart would serve "
			"the wrong data; run pandod --set-aside first: %s",
			err.text);
}

static void unmark_unconfirmed(const struct data *r)
{
	struct rt_err err;
	if (folder_unmark(r->fs, r->conf->data_dir, FOLDER_UNCONFIRMED_NAME, &err) != 0)
		say(RUN_CONF_WARN, "%s; delete that file, or every start will wait for a majority",
			err.text);
}

static void take_piece(struct store_worker *t, const struct store_arrival *a)
{
	compactor_release_disk(t->compactor); /* both use STORE_TAKE_PART */
	if (copy_take(t->copy, a, &t->failure) == PANDO_ENOSPC &&
		!atomic_load(&t->data->gauges.stopping))
		t->retry_ms = run_now_ms() + RETRY_MS;
}

/* The oldest one. */
static void read_letter(struct store_worker *t)
{
	struct run_letter *letter = t->letters.first;
	bool is_written;
	switch ((enum store_letter_kind)letter->kind) {
	case STORE_WRITE:
		t->data->flusher = t;
		is_written = write_cut(t, (struct store_write *)letter);
		t->data->flusher = NULL;
		if (!is_written || t->failure.code != 0) {
			t->retry_ms = run_now_ms() + RETRY_MS;
			return;
		}
		backlog_take(&t->letters)->kind = CORE_STORED;
		data_post(t->data, DATA_TO_CORE, letter);
		return; /* it has gone back */
	case STORE_SPARE:
		make_spare(t);
		break;
	case STORE_WANT:
		(void)copy_want(t->copy, &((struct store_want *)letter)->want, &t->failure);
		break;
	case STORE_TAKE:
		take_piece(t, (struct store_arrival *)letter);
		break;
	case STORE_LOAD:
		(void)copy_load(t->copy, (struct store_load *)letter, &t->failure);
		break;
	case STORE_RESET:
		(void)copy_reset(t->copy, &t->failure);
		break;
	case STORE_DIFFERS:
		mark_differs(t->data, (struct store_differs *)letter);
		break;
	case STORE_CONFIRMED:
		unmark_unconfirmed(t->data);
		break;
	case STORE_BACKUP:
		backups_request(t->backups, (struct backup_message *)backlog_take(&t->letters));
		return;
	case STORE_STOP:
		t->stopping = true;
		break;
	}
	rt_free(backlog_take(&t->letters));
}

static void compact(struct store_worker *t)
{
	struct rt_err err;
	/* Not for a snapshot that is being sent: its receiver may have space only for the smaller file. */
	bool paused = copy_is_receiving(t->copy) || backups_reading(t->backups) > 0;
	if (t->failure.code == 0 && !t->is_abandoned)
		(void)try_again(t, compactor_turn(t->compactor, paused, &err),
			"cannot write the state file", &err);
}

static void do_what_is_due(struct store_worker *t)
{
	watch_room(t);
	free_log(t);
	t->merging = merge_step(t);
	if (t->failure.code != 0)
		return;
	if (run_now_ms() >= t->spare_due_ms)
		make_spare(t);
	if (run_now_ms() >= t->rest_due_ms) {
		heap_rest();
		shrink_wal(t);
		t->rest_due_ms = INT64_MAX;
	}
	copy_tick(t->copy);
	(void)backups_tick(t->backups, t->turn_began_ms, &t->failure);
	compact(t);
}

struct store_worker *store_worker_new(struct data *r)
{
	struct store_worker *t = rt_alloc(sizeof *t);
	*t = (struct store_worker){ .data = r,
		.spare_due_ms = INT64_MAX,
		.rest_due_ms = INT64_MAX,
		.compactor = compactor_new(r),
		.backups = backups_new(r) };
	t->copy = copy_new(r, t->backups);
	return t;
}

void store_worker_free(struct store_worker *t)
{
	if (t == NULL)
		return;
	copy_free(t->copy);
	backups_free(t->backups);
	compactor_free(t->compactor);
	data_letters_free(DATA_TO_STORE, t->letters.first);
	rt_free(t);
}

int store_worker_turn(struct store_worker *t, struct run_letter *letters, struct rt_err *ret_err)
{
	ASSERT(t->failure.code == 0 && !t->stopping);
	receive(t, letters);
	t->turn_began_ms = run_now_ms();
	t->data->store_rested_us = run_now_us();
	watch_room(t); /* a server that starts on a full disk must know before any long job */
	while (t->failure.code == 0 && t->letters.first != NULL && run_now_ms() >= t->retry_ms)
		read_letter(t);
	if (t->failure.code == 0 && t->stopping) {
		copy_release_disk(t->copy);
		compactor_release_disk(t->compactor);
		while (merge_step(t)) /* so that an older release can open the file */
			continue;
		shrink_wal(t); /* the next start would read it all */
	} else if (t->failure.code == 0) {
		do_what_is_due(t);
	}
	if (t->failure.code != 0)
		*ret_err = t->failure;
	return t->failure.code;
}

int64_t store_worker_wake_at_ms(const struct store_worker *t)
{
	if (t->merging || compactor_is_busy(t->compactor))
		return 0;
	int64_t ms = backups_wake_at_ms(t->backups);
	ms = t->room_due_ms < ms ? t->room_due_ms : ms;
	return t->letters.first != NULL && t->retry_ms < ms ? t->retry_ms : ms;
}

bool store_worker_stopped(const struct store_worker *t) { return t->stopping; }
