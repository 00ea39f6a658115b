/* The log worker: everything that has arrived since the last sync is one write and one sync. */
#include "daemon/disk/data/data_int.h"

#include "daemon/base/minmax.h"
#include "daemon/core/node/node_pace.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_mem.h"

#define ROOM_RETRY_MS 200
#define STOP_PATIENCE_MS 5000
#define PINNED_RETAIN 2u /* times logRetainBytes: who is farther behind needs the state */
#define MARK_AFTER_MS                                                                              \
	10 /* of idleness: then the last batch is confirmed (docs/internals/architecture.md) */

struct log_worker {
	struct data *data;
	uint64_t life; /* of the segment written to */
	bool stopping;
	bool marked;
	int64_t mark_due_ms;
	struct data_backlog writes; /* LOG_PERSIST, LOG_RESET and LOG_STOP */
	bool voted;                 /* the log has the oldest one's hard state, */
	size_t taken;               /* and so many of its entries */
	int64_t retry_ms;           /* it has to wait for room until then */
	bool flush_refused;         /* for lack of space; it is retried then too */
	uint64_t unsynced;          /* the last write that was appended and not reported; 0: none */
	uint64_t padding_bytes;     /* of the log, as far as reported */
	uint64_t entries, written_bytes; /* likewise */
	struct sync_pacer pacer;
	struct data_backlog fetches; /* struct log_fetch, the first of them is worked on */
	bool recycling;     /* there may be segments to let go of, one between two flushes */
	int64_t stop_by_ms; /* from the first stall of a stop; 0 until then */
	struct say_limiter slow_fsync, no_room, unreadable, abandoned;
	struct rt_err failure; /* code 0: none */
};

/* Anything but 0 is the worker's end; of several the first counts. */
static void must(struct log_worker *t, int rc)
{
	if (rc == 0 || t->failure.code != 0)
		return;
	if (rc == PANDO_ELIMIT)
		rt_err_set(&t->failure, rc,
			"an entry is larger than any log segment can be; this is a bug, please report it");
	else
		rt_err_set(&t->failure, rc,
			"cannot write the log (unacknowledged writes may be lost): %s",
			store_log_error(t->data->log)->text);
}

/* The first entry to keep for members that catch up from a snapshot; 0 for none. Beyond its usual size the log may take
 * half of the free space that a snapshot leaves, so the disk never fills up for a member that cannot keep pace. */
static uint64_t catch_up_index(struct log_worker *t, uint64_t usual_bytes)
{
	struct data *r = t->data;
	uint64_t index = atomic_load(&r->gauges.catch_up_index);
	if (index == 0)
		return 0;
	uint64_t bytes = atomic_load(&r->gauges.log_bytes);
	uint64_t extra_bytes = bytes > usual_bytes ? bytes - usual_bytes : 0;
	if (data_has_room(r, r->log_dir, extra_bytes + atomic_load(&r->gauges.state_bytes)))
		return index;
	if (extra_bytes > 0)
		say_limited(&t->abandoned, run_now_ms(), RUN_CONF_WARN,
			"not enough free disk space to keep %llu bytes of log for a member that is catching "
			"up from a snapshot; free up space in %s, or reduce the writes",
			(unsigned long long)bytes, r->log_dir);
	return 0;
}

/* Lets go of the oldest segment that nobody needs; true when there may be more. */
static bool recycle(struct log_worker *t, bool disk_full)
{
	struct data *r = t->data;
	bool more = false;
	uint64_t upto = atomic_load(&r->gauges.state_index),
		 pin = atomic_load(&r->gauges.pin_index);
	struct space_shares shares = space_log_shares(r);
	atomic_store(
		&r->gauges.pending_log_bytes_max, shares.log_entries + r->limits.segment_bytes);
	uint64_t most = disk_full ? 0 : shares.log_entries;
	uint64_t retain_bytes = min_u64((uint64_t)r->conf->log_retain_bytes, most);
	uint64_t pinned_bytes = min_u64(PINNED_RETAIN * retain_bytes, most);
	uint64_t keep = disk_full ? 0 : catch_up_index(t, pinned_bytes);
	if (keep != 0 && keep <= upto)
		upto = keep - 1;
	int rc = store_log_recycle(r->log, upto, retain_bytes, retain_bytes != 0 ? pin : 0, &more);
	if (rc == 0 && !more && pin != 0 && retain_bytes != 0)
		rc = store_log_recycle(r->log, upto, pinned_bytes, 0, &more);
	if (rc != PANDO_ENOSPC || store_log_failed(r->log))
		must(t, rc);
	if (rc == 0 && (disk_full || shares.log_spare < 0))
		store_log_drop_spares(r->log);
	return rc == 0 && more;
}

/* D3 of data_space.c. */
static bool may_grow(void *arg, uint64_t oldest_end_index)
{
	const struct data *r = arg;
	return oldest_end_index > atomic_load(&r->gauges.flushable_index) ||
	       !atomic_load(&r->gauges.disk_full) || atomic_load(&r->gauges.stopping) ||
	       space_log_may_grow(r);
}

static void note_room(struct log_worker *t)
{
	struct data *r = t->data;
	struct store_log_status st;
	uint32_t spares;
	store_log_status(r->log, &st);
	store_log_room(r->log, &spares);
	atomic_store(&r->gauges.log_bytes, st.bytes);
	atomic_store(&r->gauges.log_first, st.first_index);
	atomic_store(&r->gauges.log_spares, spares);
	atomic_store(&r->gauges.log_oldest_end, st.oldest_end_index);
	if (atomic_exchange(&r->gauges.log_recycled, st.recycled) != st.recycled)
		t->retry_ms = 0;
	if (st.life != t->life) {
		t->life = st.life;
		/* One for one. A transaction may last for many segments: to make new ones meanwhile, and remove as many
		 * behind it, would stop the disk for a tenth of a second. */
		t->recycling = true;
		data_order(r, DATA_TO_STORE, STORE_SPARE);
	}
}

/* The disk has no room for another segment, although growth was refused in time: whatever the log may forget goes,
 * and until there is room again nothing is acknowledged. */
static void wait_for_room(struct log_worker *t)
{
	struct data *r = t->data;
	while (recycle(t, true))
		continue;
	say_limited(&t->no_room, run_now_ms(), RUN_CONF_ERROR,
		"write stall, the log needs free disk space: %s", store_log_error(r->log)->text);
	if (t->stop_by_ms == 0 && atomic_load(&r->gauges.stopping))
		t->stop_by_ms = run_now_ms() + STOP_PATIENCE_MS;
	if (t->stop_by_ms != 0 && run_now_ms() > t->stop_by_ms)
		rt_err_set(&t->failure, PANDO_ENOSPC,
			"the disk is full; discarding the last writes, which were never acknowledged");
	t->retry_ms = run_now_ms() + ROOM_RETRY_MS;
}

/* After PANDO_ENOSPC the same again goes on where this has ended. */
static int append(struct log_worker *t, const struct log_persist *job)
{
	struct store_log *log = t->data->log;
	struct disk_hard_state hs = { .term = job->hard_state.term,
		.vote = job->hard_state.vote,
		.mend_index = job->hard_state.mend_index,
		.mend_term = job->hard_state.mend_term };
	int rc = job->hard_state_dirty && !t->voted ? store_log_hard_state(log, &hs) : 0;
	if (rc != 0)
		return rc;
	struct store_log_status before, now;
	store_log_status(log, &before);
	rc = store_log_append(log, job->records + t->taken, job->count - t->taken);
	/* some of them may have been taken */
	store_log_status(log, &now);
	t->voted = rc != 0;
	t->taken = rc != 0 ? t->taken + (size_t)(now.entries - before.entries) : 0;
	ASSERT(t->taken <= job->count);
	return rc;
}

/* ---- entries for other servers ---- */

void fetched_free(struct core_fetched *f) { raft_chunk_unref(&f->chunk); }

static void release_fetched(struct raft_chunk *chunk)
{
	struct core_fetched *f = rt_list_entry(chunk, struct core_fetched, chunk);
	rt_free(f->entries);
	rt_buf_done(&f->payloads);
	rt_free(f);
}

struct gathering {
	struct core_fetched *to;
	uint32_t cap;
};

static void gather(void *arg, const struct store_log_record *record)
{
	struct gathering *g = arg;
	struct core_fetched *f = g->to;
	RT_MAKE_ROOM(f->entries, f->count, g->cap, 64);
	rt_buf_slice(&f->payloads, record->payload);
	f->entries[f->count++] = (struct raft_entry){ .term = record->term,
		.index = record->index,
		.payload.len = record->payload.len,
		.chunk = &f->chunk,
		.origin.shard = FEED_NO_SHARD };
}

/* One step of the oldest order. Whatever cannot be read is not there: that server gets the state then. */
static void fetch_some(struct log_worker *t)
{
	struct data *r = t->data;
	struct log_fetch *q = (struct log_fetch *)t->fetches.first;
	struct core_fetched *f = rt_calloc(1, sizeof *f);
	struct rt_err err;
	f->letter.kind = CORE_FETCHED;
	f->chunk = (struct raft_chunk){ .refs = 1, .release = release_fetched };
	f->peer = q->peer;
	rt_buf_init(&f->payloads, UINT32_MAX / 2);
	int rc = store_log_read(
		r->log, q->first, q->last, q->bytes, gather, &(struct gathering){ .to = f }, &err);
	if (store_log_failed(r->log))
		must(t, rc);
	if (rc == PANDO_EAGAIN || t->failure.code != 0) {
		fetched_free(f);
		return;
	}
	if (rc != 0 && rc != PANDO_ENOENT)
		say_limited(&t->unreadable, run_now_ms(), RUN_CONF_ERROR,
			"cannot read log entries that another server needs; sending it a snapshot instead: %s",
			err.text);
	const uint8_t *p = f->payloads.p;
	for (uint32_t i = 0; i < f->count; p += f->entries[i++].payload.len)
		f->entries[i].payload.p = p;
	rt_free(backlog_take(&t->fetches));
	data_post(r, DATA_TO_CORE, &f->letter);
}

/* ---- turns ---- */

/* The oldest of the writes; 0 when it is done with. */
static int write_one(struct log_worker *t, uint64_t *inout_write)
{
	struct data *r = t->data;
	struct run_letter *letter = t->writes.first;
	int rc = 0;
	if (letter->kind == LOG_RESET) {
		/* what the log has is void: the state has come from another server */
		const struct log_reset *reset = (struct log_reset *)letter;
		rc = store_log_reset(r->log, reset->index, reset->term);
	} else if (letter->kind == LOG_PERSIST) {
		rc = append(t, (struct log_persist *)letter);
	} else {
		rc = store_log_flush(r->log); /* a stop waits for space like any write */
	}
	if (rc != 0)
		return rc;
	backlog_take(&t->writes);
	if (letter->kind == LOG_RESET) {
		letter->kind = STORE_RESET;
		data_post(r, DATA_TO_STORE, letter);
		return 0;
	}
	if (letter->kind == LOG_STOP)
		t->stopping = true;
	else
		*inout_write = ((struct log_persist *)letter)->write;
	rt_free(letter);
	return 0;
}

/* As many as there is room for. The number of the last one; 0 for none. */
static uint64_t append_all(struct log_worker *t)
{
	uint64_t write = 0;
	int rc = 0;
	while (rc == 0 && t->writes.first != NULL)
		rc = write_one(t, &write);
	if (rc == PANDO_ENOSPC && !store_log_failed(t->data->log))
		wait_for_room(t);
	else
		must(t, rc);
	return write;
}

static void note_sync(struct log_worker *t, int64_t us)
{
	struct data *r = t->data;
	atomic_fetch_add(&r->gauges.fsyncs, 1);
	histogram_observe(&r->gauges.fsync_durations, (uint64_t)us, 1);
	atomic_fetch_add(&r->gauges.fsync_us, (uint64_t)us);
	if ((uint64_t)us > atomic_load(&r->gauges.fsync_us_max))
		atomic_store(&r->gauges.fsync_us_max, (uint64_t)us);
	if (r->conf->slow_fsync_ms > 0 && us / 1000 >= r->conf->slow_fsync_ms) {
		atomic_fetch_add(&r->gauges.slow_fsyncs, 1);
		say_limited(&t->slow_fsync, run_now_ms(), RUN_CONF_WARN,
			"slow fsync: writing and syncing the log took %lld ms (directory %s); "
			"every write waits for this disk",
			(long long)(us / 1000), r->log_dir);
	}
}

/* Whether all that was appended is durable. A copy-on-write filesystem may be too full for that. */
static bool flush(struct log_worker *t)
{
	atomic_llong *began_us = &t->data->gauges.fsync_began_us;
	atomic_store_explicit(began_us, run_now_us(), memory_order_relaxed);
	int rc = store_log_flush(t->data->log);
	atomic_store_explicit(began_us, 0, memory_order_relaxed);
	t->flush_refused = rc == PANDO_ENOSPC && !store_log_failed(t->data->log);
	if (t->flush_refused)
		wait_for_room(t);
	else
		must(t, rc);
	return rc == 0;
}

/* All that has come, and its sync. */
static void persist(struct log_worker *t)
{
	struct data *r = t->data;
	int64_t from_us = run_now_us();
	if (t->flush_refused && !flush(t))
		return; /* more entries would only be copied into memory */
	uint64_t write = append_all(t);
	if (write != 0)
		t->unsynced = write;
	if (t->failure.code != 0 || !flush(t) || t->unsynced == 0)
		return;
	struct store_log_status st;
	store_log_status(r->log, &st);
	struct sync_sample sync = { from_us, run_now_us(), st.entries - t->entries,
		st.written_bytes - t->written_bytes };
	note_sync(t, sync.ended_us - from_us);
	window_observe(&r->gauges.recent_fsyncs, sync.ended_us / 1000,
		(uint64_t)(sync.ended_us - from_us));
	t->marked = false;
	struct core_durable *done = rt_calloc(1, sizeof *done);
	done->letter.kind = CORE_DURABLE;
	done->write = t->unsynced;
	done->padding_bytes = st.padding_bytes - t->padding_bytes;
	t->unsynced = 0;
	t->padding_bytes = st.padding_bytes;
	t->entries = st.entries;
	t->written_bytes = st.written_bytes;
	data_post(r, DATA_TO_CORE, &done->letter);
	/* The post may have run the core on this thread, which counts as waiting. */
	int64_t wait_us = pace_sync(&t->pacer, &sync) - (run_now_us() - sync.ended_us);
	if (wait_us > 0 && r->hooks.rest != NULL) {
		atomic_fetch_add(&r->gauges.paced_fsyncs, 1);
		r->hooks.rest(r->hooks.arg, wait_us);
	}
}

static void sort_letters(struct log_worker *t, struct run_letter *letter)
{
	for (struct run_letter *next; letter != NULL; letter = next) {
		next = letter->next;
		if (letter->kind == LOG_RECYCLE) {
			t->recycling = true;
			rt_free(letter);
		} else {
			backlog_add(letter->kind == LOG_FETCH ? &t->fetches : &t->writes, letter);
		}
	}
}

static bool has_writes(const struct log_worker *t)
{
	return t->writes.first != NULL || t->flush_refused;
}

static bool is_busy(const struct log_worker *t) { return t->recycling || t->fetches.first != NULL; }

struct log_worker *log_worker_new(struct data *r)
{
	struct log_worker *t = rt_calloc(1, sizeof *t);
	t->data = r;
	t->marked = true;
	store_log_limit_growth(r->log, may_grow, r);
	note_room(t);
	return t;
}

void log_worker_free(struct log_worker *t)
{
	if (t == NULL)
		return;
	data_letters_free(DATA_TO_LOG, t->writes.first);
	data_letters_free(DATA_TO_LOG, t->fetches.first);
	rt_free(t);
}

int log_worker_turn(struct log_worker *t, struct run_letter *letters, struct rt_err *ret_err)
{
	struct data *r = t->data;
	ASSERT(t->failure.code == 0 && !t->stopping);
	sort_letters(t, letters);
	int64_t now_ms = run_now_ms();
	if (has_writes(t) && now_ms >= t->retry_ms) {
		persist(t);
		t->mark_due_ms = run_now_ms() + MARK_AFTER_MS;
	} else if (!t->marked && !is_busy(t) && now_ms >= t->mark_due_ms) {
		must(t, store_log_mark(r->log));
		t->marked = true;
	}
	/* what can wait, a little between two syncs */
	if (t->recycling && t->failure.code == 0)
		t->recycling = recycle(t, atomic_load(&r->gauges.disk_full));
	if (t->fetches.first != NULL && t->failure.code == 0)
		fetch_some(t);
	if (t->stopping && t->failure.code == 0)
		must(t, store_log_stop(r->log));
	if (t->failure.code != 0)
		*ret_err = t->failure;
	else if (!t->stopping)
		note_room(t);
	return t->failure.code;
}

int64_t log_worker_wake_at_ms(const struct log_worker *t)
{
	int64_t write_ms = has_writes(t) ? t->retry_ms : INT64_MAX;
	int64_t mark_ms = t->marked ? INT64_MAX : t->mark_due_ms;
	return is_busy(t) ? 0 : write_ms < mark_ms ? write_ms : mark_ms;
}

bool log_worker_stopped(const struct log_worker *t) { return t->stopping; }
