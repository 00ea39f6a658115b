/* The store thread: writes cuts of the fold into the state file, a transaction each, checkpoints it in paced
 * slices, keeps a spare segment of the log ready, and watches the disk's room. No client waits for it. */
#include "daemon/run/run_int.h"

#include <errno.h>
#include <sched.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "schema/runtime/rt_mem.h"

#define CHECKPOINT_WAL_BYTES (8u << 20) /* that wait in the WAL */
#define WAL_KEEP_BYTES (16u << 20)      /* of its file, while little is written */
#define ROOM_EVERY_MS 500
#define SAY_FULL_EVERY_MS 10000
#define RETRY_MS 500
#define NICER 10
#define REST_MIN_US 500
#define REST_MAX_US 10000
/* Rows of a transaction that make it one of a burst, which leaves memory behind; and for how long there is none until
 * that goes back to the kernel: sooner, the next one would ask for it again. */
#define BURST_ROWS 1000u
#define REST_INTERVALS 30 /* of stateIntervalMs */
/* Together up to a sync when the next transaction is due before this one is written. */
#define HURRIED_SLICES 32u

struct store {
	struct run *run;
	bool stopping;
	bool gives_way;
	bool behind; /* a cut could not be written before the end: no later one may be, it would not fit */
	int64_t room_due_ms;
	int64_t say_due_ms;
	int64_t spare_due_ms; /* a spare is wanted and could not be made; INT64_MAX for none */
	int64_t rest_due_ms;  /* when memory is to be given back; INT64_MAX for none */
	uint64_t free_bytes;
	struct run_copy *copy; /* of the state, for other servers or from one */
};

static uint64_t reserve_of(const struct run_conf *conf)
{
	if (conf->disk_reserve_bytes > 0)
		return (uint64_t)conf->disk_reserve_bytes;
	return (uint64_t)conf->log_segment_bytes * 2 + (uint64_t)conf->log_segment_bytes / 4;
}

static uint64_t free_of(const char *dir)
{
	struct statvfs v;
	if (statvfs(dir, &v) != 0)
		return UINT64_MAX; /* nothing known: do not refuse service for that */
	return (uint64_t)v.f_bavail * v.f_frsize;
}

/* What must stay free: the reserve, and what was accepted already and still has to get into the WAL, and from there
 * into the file. */
static uint64_t least_free(const struct run *r)
{
	return reserve_of(r->conf) +
	       2 * (atomic_load(&r->fold_bytes) + atomic_load(&r->cut_bytes)) +
	       atomic_load(&r->wal_pending);
}

/* Deletes leave pages in the state file, not room on the disk: half of what must be free may be such. */
static bool room_short(uint64_t free_bytes, uint64_t free_pages, uint64_t least)
{
	return free_bytes < least / 2 || (free_bytes < least && free_bytes + free_pages < least);
}

bool store_room_short(struct run *r)
{
	return room_short(free_of(r->conf->data_dir), atomic_load(&r->free_pages), least_free(r));
}

bool store_has_room(struct run *r, uint64_t bytes)
{
	uint64_t least = least_free(r) + bytes;
	return free_of(r->conf->data_dir) > least + least / 8;
}

/* Below the reserve the tree may not grow; above it, and some more so that it does not flap, it may again. */
static void watch_room(struct store *t)
{
	struct run *r = t->run;
	int64_t now_ms = run_now_ms();
	if (now_ms < t->room_due_ms)
		return;
	t->room_due_ms = now_ms + ROOM_EVERY_MS;
	uint64_t log_free = free_of(r->log_dir), data_free = free_of(r->conf->data_dir);
	struct store_db_status st = { 0 };
	store_db_status(r->db, &st);
	t->free_bytes = log_free < data_free ? log_free : data_free;
	atomic_store(&r->state_bytes, st.file_bytes);
	atomic_store(&r->wal_bytes, st.wal_bytes);
	atomic_store(&r->wal_pending, st.wal_pending_bytes);
	atomic_store(&r->free_pages, st.free_bytes);
	uint64_t reserve = least_free(r);
	bool was = atomic_load(&r->disk_full);
	bool full = room_short(t->free_bytes, st.free_bytes, was ? reserve + reserve / 8 : reserve);
	/* without a spare segment deletes and sessions would have nowhere to go */
	full = full || (t->spare_due_ms != INT64_MAX && atomic_load(&r->log_spares) == 0);
	atomic_store(&r->disk_full, full);
	if (full && now_ms >= t->say_due_ms) {
		t->say_due_ms = now_ms + SAY_FULL_EVERY_MS;
		say(RUN_CONF_ERROR,
			"the disk is nearly full: %llu bytes are free where %llu are kept in reserve (key "
			"diskReserveBytes); "
			"requests that make the tree grow are refused, deletes are not; make room in %s",
			(unsigned long long)t->free_bytes, (unsigned long long)reserve,
			r->conf->data_dir);
	}
	if (was && !full) {
		t->say_due_ms = 0;
		say(RUN_CONF_INFO,
			"there is room on the disk again (%llu bytes): the tree may grow",
			(unsigned long long)t->free_bytes);
	}
}

static void make_spare(struct store *t)
{
	struct run *r = t->run;
	struct rt_err err;
	t->spare_due_ms = INT64_MAX;
	int rc = store_log_prepare_spare(r->fs, r->log_dir, (uint64_t)r->conf->log_segment_bytes,
		!atomic_load(&r->log_streams), &err);
	if (rc == 0)
		return;
	say(RUN_CONF_WARN, "no spare log segment could be made, writes will be slower: %s",
		err.text);
	if (rc == PANDO_ENOSPC)
		t->spare_due_ms = run_now_ms() + SAY_FULL_EVERY_MS;
}

/* Whether to try again: the disk is full, which passes. Everything else ends the server. With a file that is damaged it
 * would end each time; a member of an ensemble begins without that instead. */
static bool try_again(struct store *t, int rc, const char *what, struct rt_err *err)
{
	if (rc == 0 || rc == PANDO_EAGAIN)
		return false;
	if (rc == PANDO_ECORRUPT && start_has_others(t->run->conf) &&
		start_set_aside(t->run, err) == 0)
		run_fatal("%s: the next start has it made again", what);
	if (rc != PANDO_ENOSPC)
		run_fatal("%s: %s", what, err->text);
	t->room_due_ms = 0;
	watch_room(t);
	return true;
}

static void note_burst(struct store *t, const struct store_cut *cut)
{
	if (store_cut_rows(cut) < BURST_ROWS && store_cut_bytes(cut) < CHECKPOINT_WAL_BYTES)
		return;
	if (t->rest_due_ms == INT64_MAX)
		heap_work();
	t->rest_due_ms = run_now_ms() + REST_INTERVALS * t->run->conf->state_interval_ms;
}

/* To give a large WAL's room back may stop the whole disk for tens of milliseconds, and the next transaction would take
 * it again. So it stays for as long as a good part of it is used, and nobody else needs the room. */
static bool wal_is_too_large(struct run *r, uint64_t used_bytes)
{
	struct store_db_status st;
	store_db_status(r->db, &st);
	return st.wal_bytes > WAL_KEEP_BYTES &&
	       (used_bytes < st.wal_bytes / 8 || !store_has_room(r, 2 * st.wal_bytes));
}

static void checkpoint(struct store *t, bool truncate)
{
	struct rt_err err;
	(void)try_again(t, store_db_checkpoint(t->run->db, truncate, &err),
		"the state file cannot be checkpointed", &err);
}

static void shrink_wal(struct store *t)
{
	if (wal_is_too_large(t->run, 0))
		checkpoint(t, true);
}

static void write_cut(struct store *t, struct store_write *w)
{
	struct run *r = t->run;
	struct rt_err err;
	struct store_db_status st;
	store_db_status(r->db, &st);
	/* of before another server's state took the place of this one's */
	bool old = (uint64_t)store_cut_mark(w->cut)->zxid < st.written_index;
	while (!old && !t->behind &&
		try_again(t, store_db_write(r->db, w->cut, &err),
			"the state file cannot be written", &err)) {
		/* what can be given back is given back */
		checkpoint(t, true);
		t->behind = atomic_load(&r->stopping); /* the log has it all */
		if (!t->behind)
			usleep(RETRY_MS * 1000);
	}
	store_db_status(r->db, &st);
	/* little at a time, so that a checkpoint is never long */
	if (w->checkpoint || st.wal_pending_bytes > CHECKPOINT_WAL_BYTES ||
		st.checkpointed_index == 0 || atomic_load(&r->disk_full))
		checkpoint(
			t, atomic_load(&r->disk_full) || wal_is_too_large(r, st.wal_pending_bytes));
	store_db_status(r->db, &st);
	note_burst(t, w->cut);
	w->checkpointed_index = st.checkpointed_index;
	w->letter.kind = CORE_STORED;
	mail_put(&r->core_mail, &w->letter);
}

/* On a full disk the log has to forget what it can before the next entry, and with it the next cut, can come. */
static void free_log(struct store *t)
{
	struct run *r = t->run;
	struct store_db_status st;
	if (!atomic_load(&r->disk_full))
		return;
	store_db_status(r->db, &st);
	if (st.checkpointed_index != st.written_index || st.wal_bytes > WAL_KEEP_BYTES)
		checkpoint(t, true);
	store_db_status(r->db, &st);
	atomic_store(&r->state_index, st.checkpointed_index);
	struct run_letter *letter = rt_calloc(1, sizeof *letter);
	letter->kind = LOG_RECYCLE;
	mail_put(&r->log_mail, letter);
}

void store_want_spare(struct run *r)
{
	struct run_letter *letter = rt_calloc(1, sizeof *letter);
	letter->kind = STORE_SPARE;
	mail_put(&r->store_mail, letter);
}

/* Clients' threads go first, and so do the log's syncs: between two slices this thread rests, for as long as it has
 * worked and half of that again, and less the more waits for it. Time that it has waited for the disk or a processor
 * counts as work: then others want these. But no rest is longer than REST_MAX_US. */
uint32_t store_pace(void *arg, uint64_t bytes)
{
	struct run *r = arg;
	if (r->store_rested_us == 0)
		return HURRIED_SLICES; /* a start, or a repair: there are no others yet */
	uint32_t behind = atomic_load(&r->behind);
	uint32_t slices = behind > BEHIND_FULL / 2 ? HURRIED_SLICES : 1;
	int64_t rest_us = (run_now_us() - r->store_rested_us) * 3 / 2;
	if (rest_us > REST_MAX_US)
		rest_us = REST_MAX_US;
	if (rest_us < REST_MIN_US)
		return slices;
	if (behind < BEHIND_FULL && !atomic_load(&r->stopping))
		usleep((useconds_t)((uint64_t)rest_us * (BEHIND_FULL - behind) / BEHIND_FULL));
	r->store_rested_us = run_now_us();
	return slices;
}

static void mark_differs(struct run *r, uint64_t index)
{
	struct rt_err err;
	if (folder_mark_differs(r->fs, r->conf->data_dir, index, &err) != 0)
		say(RUN_CONF_ERROR,
			"that this server's state is wrong cannot be noted, and the next start would serve it: %s",
			err.text);
}

/* To make a tree of another server's state has no rests, and would take a processor from whoever else is on this
 * machine. Linux has a nice value for each thread, hands it down to those that it starts, and lets only root take it
 * back. Not from the beginning, since more rows wait in memory for a thread that gives way. */
static void give_way(struct store *t)
{
	if (!t->gives_way)
		(void)setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) + NICER);
	t->gives_way = true;
}

static void read_letter(struct store *t, struct run_letter *letter)
{
	switch ((enum store_letter_kind)letter->kind) {
	case STORE_WRITE:
		write_cut(t, (struct store_write *)letter);
		return; /* it has gone back */
	case STORE_SPARE:
		make_spare(t);
		break;
	case STORE_WANT:
		copy_want(t->copy, &((struct store_want *)letter)->want);
		break;
	case STORE_TAKE:
		give_way(t);
		copy_take(t->copy, (struct store_arrival *)letter);
		break;
	case STORE_RESET:
		copy_reset(t->copy);
		break;
	case STORE_DIFFERS:
		mark_differs(t->run, ((struct store_differs *)letter)->index);
		break;
	case STORE_STOP:
		t->stopping = true;
		break;
	}
	rt_free(letter);
}

void *store_main(void *arg)
{
	struct store t = { .run = arg, .spare_due_ms = INT64_MAX, .rest_due_ms = INT64_MAX };
	struct run *r = t.run;
	t.copy = copy_new(r);
	/* so that waking up does not push a client's thread aside; where that cannot be had, it does */
	(void)sched_setscheduler(0, SCHED_BATCH, &(struct sched_param){ 0 });
	while (!t.stopping) {
		watch_room(&t);
		free_log(&t);
		if (run_now_ms() >= t.spare_due_ms)
			make_spare(&t);
		if (run_now_ms() >= t.rest_due_ms) {
			heap_rest();
			shrink_wal(&t);
			t.rest_due_ms = INT64_MAX;
		}
		copy_tick(t.copy);
		struct run_letter *letter = mail_wait(&r->store_mail, t.room_due_ms);
		r->store_rested_us = run_now_us();
		while (letter != NULL) {
			struct run_letter *next = letter->next;
			read_letter(&t, letter);
			letter = next;
		}
	}
	copy_free(t.copy);
	shrink_wal(&t); /* the next start would read it all */
	return NULL;
}
