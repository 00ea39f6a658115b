/* The log thread: everything that has arrived since the last sync is one write and one sync. It decides
 * nothing, but may stand in for the core, which does. */
#include "daemon/run/run_int.h"

#include <unistd.h>

#include "schema/runtime/rt_mem.h"

#define ROOM_RETRY_MS 200
#define STOP_PATIENCE_MS 5000
#define PINNED_RETAIN 2u /* times logRetainBytes: who is farther behind needs the state */
#define STREAM_BYTES (32u << 10) /* a sync: see run.log_streams */
#define MARK_AFTER_MS 10 /* of idleness: then the last batch is confirmed (architecture, 4) */

struct log_thread {
	struct run *run;
	uint64_t life; /* of the segment written to */
	uint64_t syncs, bytes; /* written before that */
	bool stopping;
	bool marked;
	struct run_letter *fetches; /* struct log_fetch, the first of them is worked on */
	bool recycling;     /* there may be segments to let go of, one between two flushes */
	int64_t stop_by_ms; /* while there is no room */
	struct say_limiter slow_fsync, no_room, unreadable;
};

static void must(struct log_thread *t, int rc)
{
	if (rc == PANDO_ELIMIT)
		run_fatal(
			"an entry is larger than a log segment can hold (key logSegmentBytes): please report this");
	if (rc != 0)
		run_fatal(
			"the log cannot be written, and what was not acknowledged may be lost: %s",
			store_log_error(t->run->log)->text);
}

/* Lets go of the oldest segment that nobody needs; true when there may be more. */
static bool recycle(struct log_thread *t, uint64_t retain_bytes)
{
	struct run *r = t->run;
	bool more = false;
	uint64_t upto = atomic_load(&r->state_index), pin = atomic_load(&r->pin_index);
	int rc = store_log_recycle(r->log, upto, retain_bytes, retain_bytes != 0 ? pin : 0, &more);
	if (rc == 0 && !more && pin != 0 && retain_bytes != 0)
		rc = store_log_recycle(r->log, upto, PINNED_RETAIN * retain_bytes, 0, &more);
	if (rc != PANDO_ENOSPC || store_log_failed(r->log))
		must(t, rc);
	return rc == 0 && more;
}

static void note_room(struct log_thread *t)
{
	struct run *r = t->run;
	struct store_log_status st;
	uint32_t spares;
	store_log_status(r->log, &st);
	store_log_room(r->log, &spares);
	atomic_store(&r->log_bytes, st.bytes);
	atomic_store(&r->log_first, st.first_index);
	atomic_store(&r->log_spares, spares);
	atomic_store(&r->log_recycled, st.recycled);
	if (st.life != t->life) {
		uint64_t most = (st.written_bytes - t->bytes) / STREAM_BYTES;
		atomic_store(&r->log_streams, st.syncs - t->syncs < most);
		t->syncs = st.syncs;
		t->bytes = st.written_bytes;
		t->life = st.life;
		/* One for one. A transaction may last for many segments: to make new ones meanwhile, and remove as many
		 * behind it, would stop the disk for a tenth of a second. */
		t->recycling = true;
		store_want_spare(r);
	}
}

/* The disk has no room for another segment, although growth was refused in time: whatever the log may forget goes,
 * and until there is room again nothing is acknowledged. */
static void wait_for_room(struct log_thread *t)
{
	struct run *r = t->run;
	while (recycle(t, 0))
		continue;
	say_limited(&t->no_room, run_now_ms(), RUN_CONF_ERROR, "writes wait: %s",
		store_log_error(r->log)->text);
	if (!atomic_load(&r->stopping))
		t->stop_by_ms = run_now_ms() + STOP_PATIENCE_MS;
	else if (run_now_ms() > t->stop_by_ms)
		run_fatal(
			"the disk is full, and the last writes, which were not acknowledged, are given up");
	usleep(ROOM_RETRY_MS * 1000);
}

static void append(struct log_thread *t, const struct log_persist *job)
{
	struct store_log *log = t->run->log;
	struct disk_hard_state hs = { .term = job->hard_state.term,
		.vote = job->hard_state.vote,
		.mend_index = job->hard_state.mend_index,
		.mend_term = job->hard_state.mend_term };
	int rc = job->hard_state_dirty ? store_log_hard_state(log, &hs) : 0;
	while (rc == PANDO_ENOSPC && !store_log_failed(log)) {
		wait_for_room(t);
		rc = store_log_hard_state(log, &hs);
	}
	must(t, rc);
	struct store_log_status before, now;
	store_log_status(log, &before);
	rc = store_log_append(log, job->records, job->count);
	while (rc == PANDO_ENOSPC && !store_log_failed(log)) {
		wait_for_room(t);
		/* some of them may have been taken */
		store_log_status(log, &now);
		size_t taken = (size_t)(now.entries - before.entries);
		ASSERT(taken < job->count);
		rc = store_log_append(log, job->records + taken, job->count - taken);
	}
	must(t, rc);
}

/* ---- entries for other servers ---- */

void fetched_free(struct core_fetched *f)
{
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
	if (f->count == g->cap) {
		g->cap = g->cap == 0 ? 64 : g->cap * 2;
		f->entries = rt_realloc(f->entries, g->cap * sizeof *f->entries);
	}
	rt_buf_slice(&f->payloads, record->payload);
	f->entries[f->count++] = (struct raft_entry){ .term = record->term,
		.index = record->index,
		.payload.len = record->payload.len,
		.origin.shard = FEED_NO_SHARD };
}

/* One step of the oldest order. Whatever cannot be read is not there: that server gets the state then. */
static void fetch_some(struct log_thread *t)
{
	struct run *r = t->run;
	struct log_fetch *q = (struct log_fetch *)t->fetches;
	struct core_fetched *f = rt_calloc(1, sizeof *f);
	struct rt_err err;
	f->letter.kind = CORE_FETCHED;
	f->peer = q->peer;
	rt_buf_init(&f->payloads, UINT32_MAX / 2);
	int rc = store_log_read(
		r->log, q->first, q->last, q->bytes, gather, &(struct gathering){ .to = f }, &err);
	if (store_log_failed(r->log))
		must(t, rc);
	if (rc == PANDO_EAGAIN) {
		fetched_free(f);
		return;
	}
	if (rc != 0 && rc != PANDO_ENOENT)
		say_limited(&t->unreadable, run_now_ms(), RUN_CONF_ERROR,
			"entries that another server needs cannot be read back, so it is sent the whole state: %s",
			err.text);
	const uint8_t *p = f->payloads.p;
	for (uint32_t i = 0; i < f->count; p += f->entries[i++].payload.len)
		f->entries[i].payload.p = p;
	t->fetches = q->letter.next;
	rt_free(q);
	mail_put(&r->core_mail, &f->letter);
}

static void fetch_later(struct log_thread *t, struct run_letter *letter)
{
	struct run_letter **end = &t->fetches;
	while (*end != NULL)
		end = &(*end)->next;
	letter->next = NULL;
	*end = letter;
}

/* What the log has is void: the state has come from another server. */
static void begin_anew(struct log_thread *t, struct log_reset *reset)
{
	struct run *r = t->run;
	int rc = store_log_reset(r->log, reset->index, reset->term);
	while (rc == PANDO_ENOSPC && !store_log_failed(r->log)) {
		wait_for_room(t);
		rc = store_log_reset(r->log, reset->index, reset->term);
	}
	must(t, rc);
	reset->letter.kind = STORE_RESET;
	mail_put(&r->store_mail, &reset->letter);
}

static uint64_t append_all(struct log_thread *t, struct run_letter *letter)
{
	uint64_t write = 0;
	while (letter != NULL) {
		struct run_letter *next = letter->next;
		if (letter->kind == LOG_FETCH) {
			fetch_later(t, letter);
			letter = next;
			continue;
		}
		if (letter->kind == LOG_RESET) {
			begin_anew(t, (struct log_reset *)letter);
			letter = next;
			continue;
		}
		if (letter->kind == LOG_STOP) {
			t->stopping = true;
		} else if (letter->kind == LOG_RECYCLE) {
			t->recycling = true;
		} else {
			append(t, (struct log_persist *)letter);
			write = ((struct log_persist *)letter)->write;
		}
		rt_free(letter);
		letter = next;
	}
	return write;
}

static void note_sync(struct log_thread *t, int64_t us)
{
	struct run *r = t->run;
	atomic_fetch_add(&r->fsyncs, 1);
	atomic_fetch_add(&r->fsync_us, (uint64_t)us);
	if ((uint64_t)us > atomic_load(&r->fsync_us_max))
		atomic_store(&r->fsync_us_max, (uint64_t)us);
	if (r->conf->slow_fsync_ms > 0 && us / 1000 >= r->conf->slow_fsync_ms) {
		atomic_fetch_add(&r->slow_fsyncs, 1);
		say_limited(&t->slow_fsync, run_now_ms(), RUN_CONF_WARN,
			"writing and syncing the log took %lld ms (folder %s): every write waits for this disk",
			(long long)(us / 1000), r->log_dir);
	}
}

/* All that has come, and its sync; false when nobody waits for that. */
static bool persist(struct log_thread *t, struct run_letter *letter)
{
	struct run *r = t->run;
	int64_t from_us = run_now_us();
	uint64_t write = append_all(t, letter);
	must(t, store_log_flush(r->log));
	if (write == 0)
		return false;
	note_sync(t, run_now_us() - from_us);
	struct core_durable *done = rt_calloc(1, sizeof *done);
	done->letter.kind = CORE_DURABLE;
	done->write = write;
	core_hand(r, &done->letter);
	return true;
}

void *log_main(void *arg)
{
	struct log_thread t = { .run = arg, .marked = true };
	struct run *r = t.run;
	while (!t.stopping) {
		note_room(&t);
		bool busy = t.recycling || t.fetches != NULL;
		int64_t until_ms = busy ? 0 : t.marked ? INT64_MAX : run_now_ms() + MARK_AFTER_MS;
		struct run_letter *letter = mail_wait(&r->log_mail, until_ms);
		if (letter != NULL) {
			if (persist(&t, letter))
				t.marked = false;
		} else if (!busy) {
			must(&t, store_log_mark(r->log));
			t.marked = true;
		}
		/* what can wait, a little between two syncs */
		if (t.recycling)
			t.recycling = recycle(&t, atomic_load(&r->disk_full)
							  ? 0
							  : (uint64_t)r->conf->log_retain_bytes);
		if (t.fetches != NULL)
			fetch_some(&t);
	}
	while (t.fetches != NULL) {
		struct run_letter *next = t.fetches->next;
		rt_free(t.fetches);
		t.fetches = next;
	}
	must(&t, store_log_stop(r->log));
	return NULL;
}
