/* A server's data folder as it ships: its log and its state file (daemon/store), read back by the start that ships
 * (daemon/run), on a disk of tests/lib/sim_disk.h, which loses, tears, refuses and rots.
 *
 * What the log's and the store's thread do is done here by events, in the order of their letters. A process that ends
 * leaves its disk as the system has it; a machine that does loses of what was not synced whatever it likes; and either
 * may come in the midst of a write. */
#include "tests/sim/sim.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "daemon/run/run_int.h"
#include "daemon/store/db/store_copy.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/inproc_int.h"
#include "tests/lib/sim_vfs.h"

#define FOLDER "/none/data"
#define SEGMENT_BYTES 16384u
#define PIECE_BYTES 16384u /* of a state on its way */
#define SECTOR 512u

struct sim_data {
	struct sim_server *s;
	struct sim_disk disk;
	struct sim_vfs vfs;
	struct store_fs fs;
	struct run_conf conf;
	struct run run;
	bool orderly;          /* it ended so: all that it had is confirmed */
	bool spoilt;           /* bytes have changed since it ended */
	bool doubtful;         /* likewise, and the first write has not yet looked at the pages */
	bool of_log;           /* these were bytes of a segment */
	bool aside;            /* the state file is damaged, and has to get out of the way */
	uint64_t retain;       /* bytes of log */
	bool voted;            /* the log has the oldest write's hard state, */
	size_t taken;          /* and so many of its entries */
	bool log_waits;        /* for room */
	struct store_cut *cut; /* that a full disk has no room for */
	struct store_copy *copy;
	uint64_t transfer; /* its number */
	struct store_take *take;
	uint64_t first; /* entry that the log begins with */
	uint64_t last, last_term; /* and ends with */
	uint64_t synced; /* up to here a start has to find it, or to know that it does not */
};

/* ---- what the program says ---- */

static struct sim_server *speaker;

__attribute__((format(printf, 1, 0))) static void say_it(const char *fmt, va_list ap)
{
	struct rt_buf b;
	if (speaker == NULL || !speaker->sim->verbose)
		return;
	rt_buf_init(&b, 1 << 20);
	rt_buf_vfmt(&b, fmt, ap);
	sim_say(speaker->sim, "server %u says: %.*s", speaker->id, (int)b.len, (const char *)b.p);
	rt_buf_done(&b);
}

/* These take the places of those in os_say.c. */
void say(enum run_conf_level level, const char *fmt, ...)
{
	va_list ap;
	va_start(ap, fmt);
	say_it(fmt, ap);
	va_end(ap);
}

void say_limited(struct say_limiter *limiter, int64_t now_ms, enum run_conf_level level,
	const char *fmt, ...)
{
	va_list ap;
	va_start(ap, fmt);
	say_it(fmt, ap);
	va_end(ap);
}

_Noreturn void run_fatal(const char *fmt, ...)
{
	sim_fail(speaker->sim, "server %u ends by itself: %s", speaker->id, fmt);
}

/* ---- errors ---- */

static struct sim_data *enter(void *server)
{
	speaker = server;
	loop_random(&speaker->sim->disk);
	return speaker->data;
}

/* The process has to end. Only what was done to its disk is a reason. */
static bool ends(struct sim_data *d, int rc, const char *what, const char *why)
{
	d->aside = rc == PANDO_ECORRUPT && d->doubtful;
	if (!d->aside && (rc != PANDO_EIO || d->disk.fail_at == 0))
		sim_fail(d->s->sim, "server %u: %s: %d, %s", d->s->id, what, rc, why);
	sim_say(d->s->sim, "server %u: %s: %s", d->s->id, what, why);
	d->s->broken = true;
	return false;
}

static bool log_ends(struct sim_data *d, int rc)
{
	return ends(d, rc, "its log fails", store_log_error(d->run.log)->text);
}

/* ---- the log thread ---- */

static bool recycle(struct sim_data *d, uint64_t retain)
{
	struct store_db_status db;
	struct store_log_status log;
	uint64_t pin = node_pin(d->s->p->node);
	pin = retain == 0 || pin == UINT64_MAX ? 0 : pin;
	store_db_status(d->run.db, &db);
	int rc = 0;
	for (bool more = true; rc == 0 && more;)
		rc = store_log_recycle(d->run.log, db.checkpointed_index, retain, pin, &more);
	for (bool more = pin != 0; rc == 0 && more;)
		rc = store_log_recycle(d->run.log, db.checkpointed_index, 2 * retain, 0, &more);
	if (rc != 0 && (rc != PANDO_ENOSPC || store_log_failed(d->run.log)))
		return log_ends(d, rc);
	store_log_status(d->run.log, &log);
	if (log.first_index <= d->first || log.first_index - 1 > node_applied_index(d->s->p->node))
		return true;
	d->first = log.first_index;
	inproc_step(d->s->p, &(struct node_event){ .kind = NODE_FORGET, .index = d->first - 1 });
	return true;
}

static int log_append(struct sim_data *d, const struct inproc_entry *e)
{
	struct store_log_record r = { DISK_RECORD_KIND_ENTRY, e->term, e->index, e->payload };
	if (d->synced >= e->index)
		d->synced = e->index - 1;
	int rc = store_log_append(d->run.log, &r, 1);
	if (rc != 0)
		return rc;
	safety_logs(&d->s->sim->check.safety, d->s->id,
		&(struct raft_entry){ .term = e->term, .index = e->index, .payload = e->payload },
		e->index == d->last + 1 ? d->last_term : SAFETY_UNKNOWN);
	d->last = e->index;
	d->last_term = e->term;
	return 0;
}

static bool log_write(void *arg, const struct inproc_write *w, bool *ret_taken)
{
	struct sim_data *d = enter(arg);
	struct store_log *log = d->run.log;
	struct disk_hard_state hs = { .term = w->hard_state.term,
		.vote = w->hard_state.vote,
		.mend_index = w->hard_state.mend_index,
		.mend_term = w->hard_state.mend_term };
	int rc = w->hard_state_dirty && !d->voted ? store_log_hard_state(log, &hs) : 0;
	d->voted = rc == 0;
	while (rc == 0 && d->taken < w->count) {
		rc = log_append(d, &w->entries[d->taken]);
		d->taken += rc == 0;
	}
	*ret_taken = rc == 0;
	d->log_waits = rc == PANDO_ENOSPC;
	if (rc == PANDO_ENOSPC && !store_log_failed(log))
		return recycle(d, 0);
	if (rc != 0)
		return log_ends(d, rc);
	d->voted = false;
	d->taken = 0;
	return true;
}

static bool log_flush(void *arg)
{
	struct sim_data *d = enter(arg);
	int rc = store_log_flush(d->run.log);
	if (rc == 0)
		d->synced = d->last;
	return rc == 0 || log_ends(d, rc);
}

struct gathering {
	struct raft_entry entries[64];
	uint32_t count;
	struct rt_buf payloads;
};

static void gather(void *arg, const struct store_log_record *record)
{
	struct gathering *g = arg;
	if (g->count == sizeof g->entries / sizeof g->entries[0])
		return;
	rt_buf_slice(&g->payloads, record->payload);
	g->entries[g->count++] = (struct raft_entry){ .term = record->term,
		.index = record->index,
		.payload.len = record->payload.len,
		.origin.shard = FEED_NO_SHARD };
}

static bool log_fetch(void *arg, const struct raft_fetch *f)
{
	struct sim_data *d = enter(arg);
	struct gathering g = { .count = 0 };
	struct rt_err err;
	rt_buf_init(&g.payloads, UINT32_MAX / 2);
	int rc;
	do
		rc = store_log_read(d->run.log, f->first, f->last, f->bytes, gather, &g, &err);
	while (rc == PANDO_EAGAIN);
	const uint8_t *p = g.payloads.p;
	for (uint32_t i = 0; i < g.count; p += g.entries[i++].payload.len)
		g.entries[i].payload.p = p;
	bool failed = store_log_failed(d->run.log);
	if (!failed)
		inproc_step(d->s->p, &(struct node_event){ .kind = NODE_FETCHED,
					     .peer = f->peer,
					     .entries = g.entries,
					     .count = g.count });
	rt_buf_done(&g.payloads);
	return !failed || log_ends(d, rc);
}

void data_mark(struct sim_server *s)
{
	struct sim_data *d = enter(s);
	int rc = store_log_mark(d->run.log);
	if (rc != 0)
		log_ends(d, rc);
}

/* ---- the store thread ---- */

void data_applied(struct sim_server *s, const struct feed_batch *fb)
{
	/* what another server has sent is in the state file already */
	if (fb->change_count == 0 || fb->changes[0].kind != CHANGE_REPLACED)
		store_fold_add(s->data->run.fold, fb);
}

bool data_is_behind(const struct sim_server *s)
{
	const struct sim_data *d = s->data;
	return d->cut != NULL || store_fold_zxid(d->run.fold) != 0 || d->log_waits;
}

void data_save(struct sim_server *s)
{
	struct sim_data *d = enter(s);
	struct run *r = &d->run;
	struct rt_err err;
	if (d->cut == NULL && store_fold_zxid(r->fold) <= (int64_t)node_durable_index(s->p->node))
		d->cut = store_fold_cut(r->fold);
	int rc = d->cut != NULL ? store_db_write(r->db, d->cut, &err) : 0;
	if (rc == 0 && d->cut != NULL) {
		store_cut_free(d->cut);
		d->cut = NULL;
		d->doubtful = false;
	}
	if (rc == PANDO_ENOSPC || d->log_waits || (rc == 0 && sim_draw(&s->sim->disk, 2)))
		rc = store_db_checkpoint(r->db, rc != 0, &err);
	if (rc != 0 && rc != PANDO_ENOSPC) {
		ends(d, rc, "its state file fails", err.text);
		return;
	}
	if (!recycle(d, d->retain))
		return;
	if (sim_draw(&s->sim->disk, 4) == 0)
		(void)!store_log_prepare_spare(
			&d->fs, r->log_dir, SEGMENT_BYTES, sim_draw(&s->sim->disk, 2), &err);
}

static int make_piece(struct sim_data *d, const struct raft_want *w, struct rt_err *ret_err)
{
	struct store_copy_status st;
	struct rt_rand *r = &d->s->sim->disk;
	int rc = d->copy != NULL ? 0 : store_copy_new(d->run.db, &d->fs, FOLDER, &d->copy, ret_err);
	if (rc != 0)
		return rc;
	if (d->transfer == 0)
		d->transfer = rt_rand_u64(r) | 1;
	store_copy_status(d->copy, &st);
	uint64_t offset = w->transfer == d->transfer && w->offset < st.bytes ? w->offset : 0;
	uint64_t end = offset + PIECE_BYTES < st.bytes ? offset + PIECE_BYTES : st.bytes;
	uint8_t bytes[PIECE_BYTES];
	struct raft_piece piece = { .peer = w->peer,
		.transfer = d->transfer,
		.index = st.index,
		.term = st.term,
		.offset = offset,
		.last = end == st.bytes,
		.bytes = rt_slice_of(bytes, end - offset) };
	rc = store_copy_read(d->copy, offset, bytes, end - offset, ret_err);
	if (rc == 0)
		inproc_step(d->s->p, &(struct node_event){ .kind = NODE_PIECE, .piece = &piece });
	return rc;
}

static void end_copy(struct sim_data *d)
{
	store_copy_free(d->copy);
	d->copy = NULL;
	d->transfer = 0;
}

static bool state_want(void *arg, const struct raft_want *w)
{
	struct sim_data *d = enter(arg);
	struct store_copy_status st;
	struct rt_err err;
	if (d->copy != NULL && w->transfer != d->transfer) {
		store_copy_status(d->copy, &st);
		if (st.index < w->index || st.index + 1 < d->first)
			end_copy(d);
	}
	struct store_db_status db;
	store_db_status(d->run.db, &db);
	int rc = db.written_index < w->index ? PANDO_EAGAIN : make_piece(d, w, &err);
	if (rc != 0) {
		struct raft_piece none = { .peer = w->peer };
		end_copy(d);
		inproc_step(d->s->p, &(struct node_event){ .kind = NODE_PIECE, .piece = &none });
	}
	rc = store_db_error(d->run.db)->code;
	return rc == 0 || ends(d, rc, "its state file fails", err.text);
}

/* Checks and loads what has come, and makes it this server's own. */
static int complete(
	struct sim_data *d, struct state **ret, struct disk_meta *ret_meta, struct rt_err *ret_err)
{
	struct store_db *db;
	struct store_db_meta meta;
	struct store_db_options o = { .vfs = d->vfs.name };
	memcpy(o.ids.ensemble_id, d->run.ids.ensemble_id, sizeof o.ids.ensemble_id);
	int rc = store_take_open(d->take, &o, &db, &meta, ret_err);
	if (rc != 0)
		return rc;
	*ret_meta = meta.meta;
	rc = start_load(&d->run, db, &meta.meta, ret, ret_err);
	if (rc == 0)
		return store_take_adopt(d->take, db, &d->run.ids, ret_err);
	store_db_close(db);
	return rc;
}

/* The log begins anew behind it, then it takes the state file's place. */
static int put_in_place(struct sim_data *d, const struct disk_meta *meta, struct rt_err *ret_err)
{
	struct run *r = &d->run;
	struct store_db_meta found;
	d->synced = 0;
	int rc = store_log_reset(r->log, meta->applied_index, meta->applied_term);
	if (rc != 0) {
		*ret_err = *store_log_error(r->log);
		return rc;
	}
	d->synced = d->last = meta->applied_index;
	d->last_term = meta->applied_term;
	end_copy(d);
	store_cut_free(d->cut);
	d->cut = NULL;
	store_db_close(r->db);
	r->db = NULL;
	d->doubtful = false;
	rc = store_take_install(&d->fs, FOLDER, ret_err);
	return rc != 0 ? rc : start_open_state(r, &r->ids, &found, ret_err);
}

static bool arrived(struct sim_data *d)
{
	struct inproc *p = d->s->p;
	struct rt_err err;
	struct disk_meta meta = { 0 };
	struct state *state = NULL;
	inproc_sync_to(p, UINT64_MAX); /* the log's thread does one thing after the other */
	if (d->s->broken)
		return false;
	int rc = p->writes == NULL ? complete(d, &state, &meta, &err)
				   : rt_err_set(&err, PANDO_ENOSPC, "the log has to wait");
	store_take_free(d->take);
	d->take = NULL;
	if (rc != 0) {
		/* it is asked for again */
		if (d->disk.fail_at == 0 && !d->disk.full)
			sim_fail(d->s->sim, "server %u refuses a state: %s", d->s->id, err.text);
		state_free(state);
		inproc_step(p, &(struct node_event){ .kind = NODE_NOT_TAKEN });
		return true;
	}
	rc = put_in_place(d, &meta, &err);
	if (rc != 0) {
		state_free(state);
		return ends(d, rc, "it cannot put a state in its place", err.text);
	}
	store_fold_free(d->run.fold);
	d->run.fold = store_fold_new();
	inproc_install(p, state,
		&(struct feed_mark){ .zxid = (int64_t)meta.applied_index,
			.term = meta.applied_term,
			.time_ms = meta.time_ms,
			.next_node_id = meta.next_node_id,
			.digest = meta.digest,
			.level = meta.level });
	return true;
}

static bool state_take(void *arg, const struct raft_piece *piece)
{
	struct sim_data *d = enter(arg);
	struct rt_err err;
	uint64_t offset = 0;
	int rc = d->take != NULL ? 0 : store_take_new(&d->fs, FOLDER, &d->take, &err);
	if (rc == 0)
		rc = store_take_piece(d->take,
			&(struct store_piece){ piece->transfer, piece->offset, piece->bytes },
			&offset, &err);
	if (rc != 0 && rc != PANDO_ENOSPC)
		return ends(d, rc, "it cannot write a state", err.text);
	if (piece->last && offset == piece->offset + piece->bytes.len)
		return arrived(d);
	inproc_step(d->s->p,
		&(struct node_event){
			.kind = NODE_TAKEN, .transfer = piece->transfer, .number = offset });
	return true;
}

const struct inproc_store data_store = { log_write, log_flush, log_fetch, state_want, state_take };

/* ---- life ---- */

static void configure(struct sim_data *d)
{
	const struct sim_server *s = d->s;
	uint32_t founders = s->sim->plan.founders,
		 count = s->id > founders ? founders + 1 : founders;
	struct run_conf *c = &d->conf;
	run_conf_defaults(c);
	free(c->data_dir);
	c->data_dir = strdup(FOLDER);
	c->server_id = s->id;
	c->tick_time_ms = 1000;
	c->log_segment_bytes = SEGMENT_BYTES;
	if (s->sim->plan.history_bytes != 0)
		c->watch_history_bytes = s->sim->plan.history_bytes;
	c->member_count = count;
	c->members = calloc(count, sizeof *c->members);
	for (uint32_t i = 0; i < count; i++) {
		char line[64];
		uint32_t id = i < founders ? i + 1 : s->id;
		c->members[i] = (struct run_conf_member){ .id = id,
			.text = strdup((const char *)plan_member(line, id, false).p) };
	}
}

void data_new(struct sim_server *s)
{
	struct sim_data *d = s->data = rt_calloc(1, sizeof *d);
	d->s = s;
	d->orderly = true;
	d->retain = (uint64_t)sim_draw(&s->sim->disk, 8) * SEGMENT_BYTES;
	sim_disk_init(&d->disk);
	configure(d);
	/* SQLite has random numbers of its own */
	sqlite3_test_control(SQLITE_TESTCTRL_PRNG_SEED, 1, NULL);
}

void data_free(struct sim_server *s)
{
	sim_disk_done(&s->data->disk);
	run_conf_done(&s->data->conf);
	rt_free(s->data);
	s->data = NULL;
}

/* Somebody puts an empty disk in. */
void data_lose(struct sim_server *s)
{
	struct sim_data *d = s->data;
	sim_disk_done(&d->disk);
	sim_disk_init(&d->disk);
	d->spoilt = d->doubtful = false;
	d->orderly = true;
	d->synced = 0;
}

static void close_all(struct sim_data *d)
{
	struct run *r = &d->run;
	end_copy(d);
	store_take_free(d->take);
	store_cut_free(d->cut);
	store_fold_free(r->fold);
	store_db_close(r->db);
	store_log_close(r->log);
	d->take = NULL;
	d->cut = NULL;
	d->voted = d->log_waits = false;
	d->taken = 0;
	sim_vfs_done(&d->vfs);
	d->disk.fail_at = 0;
	d->disk.fail_all = d->disk.halts = false;
}

/* Takes the place of that in run_peers.c: what the servers agree on that have no log yet. */
int peers_meet(struct run *r, struct store_log_ids *ids, bool *ret_join, struct rt_err *ret_err)
{
	const struct sim *sim = speaker->sim;
	memset(ids->ensemble_id, 1, sizeof ids->ensemble_id);
	*ret_join = speaker->id > sim->plan.founders || sim->check.applied > 0;
	return 0;
}

bool data_start(struct sim_server *s)
{
	struct sim_data *d = enter(s);
	struct inproc *p = s->p;
	struct run *r = &d->run;
	struct store_log_tail tail;
	struct rt_err err;
	memset(r, 0, sizeof *r);
	d->disk.direct = sim_draw(&s->sim->disk, 2);
	d->fs = sim_disk_fs(&d->disk);
	sim_vfs_init(&d->vfs, &d->disk);
	d->conf.entry_level = p->config.level_max;
	r->conf = &d->conf;
	r->fs = &d->fs;
	r->vfs = d->vfs.name;
	r->log_dir = (char *)(uintptr_t)(FOLDER "/log");
	atomic_store(&r->stopping, true); /* no rests */
	r->pr = (struct pr *)(void *)d;   /* there are others; nobody looks into it */
	int rc = start_recover(r, &tail, &err);
	if (rc != 0) {
		node_free(r->node);
		srv_ring_free(r->ring);
		bool refused = d->disk.fail_at != 0 || d->disk.full;
		close_all(d);
		if (!refused)
			sim_fail(s->sim, "server %u does not start: %d, %s", s->id, rc, err.text);
		sim_say(s->sim, "server %u does not start: %s", s->id, err.text);
		return false;
	}
	p->node = r->node;
	p->ring = r->ring;
	p->last_index = tail.last_index;
	p->hard_state = (struct raft_hard_state){ tail.hard_state.term, tail.hard_state.vote,
		tail.hard_state.mend_index, tail.hard_state.mend_term };
	p->damaged = r->join || tail.hard_state.mend_index != 0;
	if (!p->damaged && tail.last_index < d->synced)
		sim_fail(s->sim, "server %u had synced %llu entries, finds %llu, and misses none",
			s->id, (unsigned long long)d->synced, (unsigned long long)tail.last_index);
	d->synced = d->last = tail.last_index;
	d->last_term = tail.last_term;
	r->ids = tail.ids;
	memcpy(p->folder_id, r->ids.folder_id, sizeof p->folder_id);
	bool damaged = tail.damaged || sim_disk_has(&d->disk, STORE_DAMAGED_NAME);
	if (damaged && !d->spoilt && !d->doubtful)
		sim_fail(s->sim, "server %u finds damage on a disk that is well: %s", s->id,
			tail.damaged ? err.text : STORE_DAMAGED_NAME);
	if (sim_disk_has(&d->disk, STORE_DAMAGED_NAME))
		sim_disk_remove(&d->disk, STORE_DAMAGED_NAME);
	s->sim->check.damages += damaged;
	s->sim->check.unharmed += d->spoilt && !damaged;
	if (tail.damaged && d->of_log)
		d->doubtful = false; /* that was it: nothing may be found a second time */
	d->spoilt = d->orderly = false;
	d->first = 0;
	return true;
}

/* The last that it does is not done: its disk stops in the midst of that. */
static void die_writing(struct sim_data *d)
{
	struct sim_server *s = d->s;
	struct rt_rand *r = &s->sim->disk;
	bool taken = true;
	struct rt_err err;
	d->disk.fail_at = d->disk.ops + 1 + (uint64_t)sim_draw(r, sim_draw(r, 2) ? 4 : 20);
	d->disk.fail_rc = -EIO;
	d->disk.fail_all = d->disk.halts = true;
	int rc = 0;
	if (sim_draw(r, 2) == 0 && d->cut == NULL &&
		store_fold_zxid(d->run.fold) <= (int64_t)node_durable_index(s->p->node) &&
		(d->cut = store_fold_cut(d->run.fold)) != NULL)
		rc = store_db_write(d->run.db, d->cut, &err);
	if (sim_draw(r, 4) == 0 && rc == 0)
		rc = store_db_checkpoint(d->run.db, false, &err);
	bool lives = true;
	for (const struct inproc_write *w = s->p->writes; w != NULL && lives && taken; w = w->next)
		lives = log_write(s, w, &taken);
	if (lives)
		log_flush(s);
}

void data_end(struct sim_server *s, enum sim_end end)
{
	struct sim_data *d = enter(s);
	if (end == SIM_STOPPED) {
		inproc_sync_to(s->p, UINT64_MAX);
		d->orderly = !s->broken && s->p->writes == NULL && store_log_stop(d->run.log) == 0;
	} else if (!s->broken) {
		die_writing(d);
	}
	close_all(d);
	if (d->aside) {
		struct rt_err err;
		(void)rt_err_set(&err, PANDO_ECORRUPT, "its pages");
		d->spoilt = start_set_aside(&d->run, &err) == 0;
		d->aside = false;
	}
	if (end == SIM_POWER)
		sim_disk_crash(&d->disk,
			&(struct sim_crash){
				sim_draw(&s->sim->disk, 2) ? SIM_KEEP_RANDOM : SIM_KEEP_NONE,
				.rand = &s->sim->disk });
}

/* ---- what happens to disks ---- */

void data_fail(struct sim_server *s)
{
	struct sim_disk *disk = &s->data->disk;
	disk->fail_at = disk->ops + 1 + (uint64_t)sim_draw(&s->sim->disk, 200);
	disk->fail_rc = -EIO;
	disk->fail_all = sim_draw(&s->sim->disk, 2);
	sim_say(s->sim, "server %u's disk will fail", s->id);
}

void data_fill(struct sim_server *s, bool full)
{
	if (s->data->disk.full == full)
		return;
	sim_say(s->sim, "server %u's disk %s", s->id, full ? "is full" : "has room");
	timeline_fault(s->sim, s->id, full ? "disk full" : "room");
	s->data->disk.full = full;
	if (s->up)
		inproc_step(
			server_now(s), &(struct node_event){ .kind = NODE_ROOM, .number = full });
}

void data_mend(struct sim_server *s)
{
	data_fill(s, false);
	s->data->disk.fail_at = 0;
	s->data->disk.fail_all = false;
}

bool data_is_spoilt(const struct sim_server *s) { return s->data->doubtful; }

static bool is_segment(const char *name) { return strncmp(name, "log-", 4) == 0; }

/* Any of its files; but as often the newest segment, which no start can do without. */
static const char *draw_file(struct sim_data *d)
{
	struct rt_rand *r = &d->s->sim->disk;
	const struct sim_names *all = &d->disk.now;
	const char *name = all->v[sim_draw(r, (int64_t)all->count)].name;
	for (size_t i = sim_draw(r, 2) ? 0 : all->count; i < all->count; i++) {
		const char *other = all->v[i].name;
		if (is_segment(other) && (!is_segment(name) || strcmp(other, name) > 0))
			name = other;
	}
	return name;
}

/* Any of so many; but as often one of the two that were written last. */
static size_t draw_sector(struct sim_data *d, const char *name, size_t sectors)
{
	struct rt_rand *r = &d->s->sim->disk;
	size_t recent = sim_disk_write_end(&d->disk, name) / SECTOR - (size_t)sim_draw(r, 2);
	return sim_draw(r, 2) && recent < sectors ? recent : (size_t)sim_draw(r, (int64_t)sectors);
}

/* Of one that is down: a bit flips, a write never came to the disk, or came to another place. What nothing confirms
 * yet cannot be told from what was torn: so of one that did not end in order, only the header of a segment. */
void data_spoil(struct sim_server *s)
{
	struct sim_data *d = s->data;
	struct rt_rand *r = &s->sim->disk;
	size_t len = 0;
	const char *name = draw_file(d);
	const uint8_t *bytes = sim_disk_bytes(&d->disk, name, &len);
	if (len < SECTOR || (!d->orderly && !is_segment(name)))
		return;
	if (len == SEGMENT_BYTES)
		len -= 2 * SECTOR; /* for a log that ends there has no mark in another sector */
	size_t at = d->orderly ? draw_sector(d, name, len / SECTOR) * SECTOR : 0;
	size_t from = draw_sector(d, name, len / SECTOR) * SECTOR;
	uint8_t sector[SECTOR] = { 0 };
	int64_t how = sim_draw(r, 3);
	size_t bit = (size_t)sim_draw(r, 8 * SECTOR);
	if (how == 0)
		sim_disk_flip(&d->disk, name, at + bit / 8, bit % 8);
	if (how == 1)
		memcpy(sector, bytes + from, SECTOR);
	if (how != 0)
		sim_disk_poke(&d->disk, name, at, sector, SECTOR);
	d->spoilt = d->doubtful = true;
	d->of_log = is_segment(name);
	sim_say(s->sim, "server %u's disk has other bytes than it was given, at %zu of %s", s->id,
		at, name);
}
