/* A server's data directory as it ships (daemon/disk/data), on a disk of tests/lib/c/sim_disk.h, which loses, tears,
 * refuses and rots. This file carries the messages between its parts, and holds them against what was done to the disk.
 *
 * A process that ends leaves its disk as the system has it; a machine that does loses of what was not synced whatever
 * it likes; and either may come in the midst of a write. */
#include "tests/sim/sim.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "daemon/disk/data/data.h"
#include "daemon/os/os_clock.h"
#include "daemon/disk/store/db/store_copy.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/inproc_int.h"
#include "tests/lib/c/sim_vfs.h"
#include "tests/sim/sim_archive.h"
#include "tests/sim/sim_audit.h"
#include "tests/sim/sim_backup.h"
#include "tests/sim/sim_recorder.h"

#define SEGMENT_BYTES 65536u
#define SECTOR 512u
#define STOP_ROUNDS 20 /* of turns, in which a server that is told to stop has to be done */

struct sim_data {
	struct sim_server *s;
	struct sim_disk disk;
	struct sim_vfs vfs;
	struct store_fs fs;
	struct run_conf conf;

	/* Of the process. */
	struct data data;
	struct data_core *core;
	struct log_worker *log;
	struct store_worker *store;
	struct run_letter *queues[DATA_QUEUES]; /* oldest first */
	struct run_letter *syncing; /* that the log worker has taken for its next turn */
	bool troubled;              /* its disk was made to fail, or was full */
	bool was_short;             /* of free space */
	bool bad_load;              /* the snapshot that it is loading was made to fail */
	bool resetting;             /* the log may have begun again after a snapshot */
	/* However slow a disk is, orders for it do not pile up: a bit for each server that one is out for. */
	uint32_t fetching, wanting, taking;

	bool orderly;  /* it ended so: all that it had is confirmed */
	bool spoilt;   /* bytes have changed since it ended */
	bool doubtful; /* likewise, and the first write has not yet looked at the pages */
	bool of_log;   /* these were bytes of a segment */
	uint64_t last,
		last_term; /* the newest entry that the log has synced; last_term 0: not known */
	uint64_t synced;   /* up to here a start has to find it, or to know that it does not */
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

/* And these of those in os_clock.c. */
int64_t run_now_ms(void) { return speaker->p->now_ms; }
int64_t run_now_us(void) { return speaker->p->now_ms * 1000; }
int64_t run_wall_ms(void) { return speaker->p->wall_ms; }

static struct sim_data *enter(struct sim_server *s)
{
	speaker = s;
	loop_random(&s->sim->disk);
	server_now(s);
	return s->data;
}

struct data *data_enter(struct sim_server *s) { return &enter(s)->data; }

/* ---- what its parts tell each other ---- */

static void durable(struct sim_data *d, uint64_t write)
{
	struct inproc *p = d->s->p;
	while (p->writes != NULL && p->writes->number <= write) {
		disk_write_check(p->writes);
		for (size_t i = 0; i < p->writes->count; i++) {
			const struct inproc_entry *e = &p->writes->entries[i];
			bool follows = e->index == d->last + 1 && d->last_term != 0;
			if (!server_is_foreign(d->s))
				safety_logs(&d->s->sim->check.safety, d->s->id,
					&(struct raft_entry){ .term = e->term,
						.index = e->index,
						.payload = e->payload },
					follows ? d->last_term : SAFETY_UNKNOWN);
			d->synced = d->last = e->index;
			d->last_term = e->term;
		}
		disk_write_done(p, SIZE_MAX);
	}
}

static void stored(struct sim_data *d, const struct store_write *w)
{
	uint64_t index = (uint64_t)store_cut_mark(w->cut)->zxid;
	d->doubtful = false;
	if (!d->resetting && index > d->synced)
		sim_fail(d->s->sim, "server %u's state file has entry %llu, and its log only %llu",
			d->s->id, (unsigned long long)index, (unsigned long long)d->synced);
}

static void installed(struct sim_data *d, const struct core_installed *i)
{
	d->s->snapshots_ended++;
	d->s->reloads += !i->ok && i->state != NULL;
	if (!i->ok && !d->troubled && !d->bad_load)
		sim_fail(d->s->sim, "server %u refuses a snapshot, on a disk that is well",
			d->s->id);
	d->bad_load = false;
	if (!i->ok)
		return;
	d->resetting = d->doubtful = false;
	d->synced = d->last = i->meta.applied_index;
	d->last_term = i->meta.applied_term;
}

static void note_for_core(struct sim_data *d, const struct run_letter *letter)
{
	if (letter->kind == CORE_DURABLE)
		durable(d, ((const struct core_durable *)letter)->write);
	else if (letter->kind == CORE_STORED)
		stored(d, (const struct store_write *)letter);
	else if (letter->kind == CORE_INSTALLED)
		installed(d, (const struct core_installed *)letter);
	else if (letter->kind == CORE_FETCHED)
		d->fetching &= ~(1u << ((const struct core_fetched *)letter)->peer);
	else if (letter->kind == CORE_PIECE)
		d->wanting &= ~(1u << ((const struct core_piece *)letter)->piece.peer);
	if (letter->kind == CORE_TAKEN || letter->kind == CORE_INSTALLED)
		d->taking = 0;
}

static void append(struct run_letter **list, struct run_letter *letters)
{
	while (*list != NULL)
		list = &(*list)->next;
	*list = letters;
}

static struct run_letter *take(struct run_letter **list)
{
	struct run_letter *all = *list;
	*list = NULL;
	return all;
}

static void load_begins(struct sim_data *d)
{
	struct sim_server *s = d->s;
	const struct state *state = node_state(d->data.node);
	if (!state_is_stub(state) && state_zxid(state) != 0)
		sim_fail(s->sim, "server %u loads a snapshot beside its old tree", s->id);
	bool at_random = s->sim->part->scenario == NULL && !s->sim->plan.healed &&
			 sim_draw(&s->sim->disk, 4) == 0;
	d->bad_load = at_random || s->bad_loads > 0;
	if (!d->bad_load)
		return;
	s->bad_loads -= s->bad_loads > 0;
	sim_say(s->sim, "server %u's snapshot vanishes while it is loaded", s->id);
	sim_disk_remove(&d->disk, STORE_TAKE_PART);
}

static void hook_post(void *arg, enum data_queue to, struct run_letter *letter)
{
	struct sim_data *d = arg;
	if (to == DATA_TO_CORE)
		note_for_core(d, letter);
	if (to == DATA_TO_LOG && letter->kind == LOG_RESET)
		d->resetting = true;
	if (to == DATA_TO_STORE && letter->kind == STORE_LOAD)
		load_begins(d);
	letter->next = NULL;
	append(&d->queues[to], letter);
}

static void hook_step(void *arg, const struct node_event *ev)
{
	struct node_event timed = *ev;
	inproc_step(((struct sim_data *)arg)->s->p, &timed);
}

static void hook_backup_reply(void *arg, struct backup_message *m)
{
	backup_answer(((struct sim_data *)arg)->s, m);
}

/* ---- the core's part ---- */

void data_tell_core(struct sim_server *s, struct run_letter *letter)
{
	hook_post(s->data, DATA_TO_CORE, letter);
}

static void order(struct sim_data *d, uint32_t *inout_out, uint32_t peer)
{
	if (*inout_out >> peer & 1)
		sim_fail(d->s->sim, "server %u: orders for a slow disk pile up", d->s->id);
	*inout_out |= 1u << peer;
}

void data_effects(struct sim_server *s, const struct node_effects *fx)
{
	struct sim_data *d = enter(s);
	/* who was taken out, and is let in again, is a new one */
	s->sim->check.member_lists += fx->members_changed;
	if (fx->members_changed)
		d->fetching = d->wanting = d->taking = 0;
	for (size_t i = 0; i < fx->fetch_count; i++)
		order(d, &d->fetching, fx->fetches[i].peer);
	for (size_t i = 0; i < fx->want_count; i++)
		order(d, &d->wanting, fx->wants[i].peer);
	if (fx->take != NULL && fx->take->last && (int64_t)fx->take->index > s->snapshot_zxid)
		s->snapshot_zxid = (int64_t)fx->take->index;
	if (fx->take != NULL)
		order(d, &d->taking, fx->take->peer);
	data_core_effects(d->core, fx);
}

void data_applied(struct sim_server *s, const struct feed_batch *fb)
{
	data_core_applied(enter(s)->core, fb);
}

static void read_letters(struct sim_data *d)
{
	for (struct run_letter *l = take(&d->queues[DATA_TO_CORE]), *next; l != NULL; l = next) {
		next = l->next;
		data_core_read(d->core, l);
	}
}

void data_read_letters(struct sim_server *s) { read_letters(enter(s)); }

bool data_begin_turn(void *server)
{
	struct sim_data *d = enter(server);
	data_core_begin_turn(d->core);
	return data_core_has_snapshot(d->core);
}

void data_install(void *server, struct feed_batch *fb)
{
	state_free(data_core_install(enter(server)->core, fb));
}

bool data_end_turn(void *server, const struct node_status *st)
{
	struct sim_server *s = server;
	struct sim_data *d = enter(s);
	bool released = data_core_end_turn(d->core, st);
	if (state_is_stub(node_state(d->data.node)) &&
		(st->not_serving == NULL || st->may_read || st->in_contact || st->role == NODE_LEADER))
		sim_fail(s->sim, "server %u serves without a tree", s->id);
	data_shard_conditions(&d->data, SIM_SHARDS, &s->p->given);
	memory_check(s, st, d->data.budget.tree_bytes);
	return released;
}

/* ---- the workers ---- */

struct data_due data_due(struct sim_server *s)
{
	struct sim_data *d = enter(s);
	data_shard_conditions(&d->data, SIM_SHARDS, &s->p->given); /* the workers change them too */
	return (struct data_due){
		.core_ms = d->queues[DATA_TO_CORE] != NULL ? 0 : data_core_wake_at_ms(d->core),
		.log_ms = log_worker_wake_at_ms(d->log),
		.store_ms = store_worker_wake_at_ms(d->store),
		.log_letters = d->queues[DATA_TO_LOG] != NULL,
		.store_letters = d->queues[DATA_TO_STORE] != NULL,
	};
}

/* The process has to end. Only what was done to its disk is a reason. */
static void ends(struct sim_data *d, const struct rt_err *err)
{
	bool rotten = err->code == PANDO_ECORRUPT && d->doubtful;
	bool gives_up = err->code == PANDO_ENOSPC && atomic_load(&d->data.gauges.stopping);
	if (!rotten && !gives_up && (err->code != PANDO_EIO || d->disk.fail_at == 0))
		sim_fail(d->s->sim, "server %u ends by itself: %d, %s", d->s->id, err->code,
			err->text);
	sim_say(d->s->sim, "server %u: %s", d->s->id, err->text);
	d->spoilt = d->spoilt || (rotten && sim_disk_has(&d->disk, STORE_DAMAGED_NAME));
	d->s->broken = true;
}

void data_sync_begins(struct sim_server *s)
{
	append(&s->data->syncing, take(&s->data->queues[DATA_TO_LOG]));
}

void data_log_turn(struct sim_server *s)
{
	struct sim_data *d = enter(s);
	struct rt_err err;
	d->was_short = d->was_short || sim_disk_is_crowded(&d->disk);
	if (!s->broken && !log_worker_stopped(d->log) &&
		log_worker_turn(d->log, take(&d->syncing), &err) != 0)
		ends(d, &err);
}

void data_store_turn(struct sim_server *s)
{
	struct sim_data *d = enter(s);
	struct rt_err err;
	if (!s->broken && !store_worker_stopped(d->store) &&
		store_worker_turn(d->store, take(&d->queues[DATA_TO_STORE]), &err) != 0)
		ends(d, &err);
}

/* ---- life ---- */

void data_configure(struct sim_server *s, uint32_t servers, uint32_t observers)
{
	struct run_conf *c = &s->data->conf;
	for (size_t i = 0; i < c->member_count; i++)
		free(c->members[i].text);
	free(c->members);
	c->member_count = 0;
	c->members = calloc(SIM_SERVERS, sizeof *c->members);
	for (uint32_t id = 1; id <= SIM_SERVERS; id++) {
		char line[64];
		bool observer = observers >> id & 1;
		if (servers >> id & 1)
			c->members[c->member_count++] = (struct run_conf_member){ .id = id,
				.observer = observer,
				.text = strdup((const char *)plan_member(line, id, observer).p) };
	}
}

static void configure(struct sim_data *d)
{
	const struct sim_server *s = d->s;
	struct rt_rand *r = &s->sim->disk;
	struct run_conf *c = &d->conf;
	run_conf_defaults(c);
	free(c->data_dir);
	c->data_dir = strdup(SIM_FOLDER);
	c->server_id = s->id;
	c->peer_port = 2888;
	c->bootstrap_wait_ms = s->sim->ops.wait_ms;
	/* a rollout's newcomers may be a majority of their lines, and cut off from all members */
	bool newcomer = s->sim->edits.enabled && s->id > s->sim->plan.founders;
	c->db_autocreate = s->sim->ops.autocreate && !newcomer;
	c->reconfig_enabled = !s->sim->edits.enabled;
	c->leader_priority = s->sim->edits.priorities ? s->id / 2 : 0;
	c->tick_time_ms = 1000;
	c->container_check_interval_ms = 500;
	c->container_max_never_used_ms = SIM_NEVER_USED_MS;
	c->log_segment_bytes = SEGMENT_BYTES;
	c->log_retain_bytes = sim_draw(r, 8) * SEGMENT_BYTES;
	c->state_interval_ms = 10 + sim_draw(r, sim_draw(r, 2) ? 200 : 4000);
	if (s->sim->plan.history_bytes != 0)
		c->watch_history_bytes = s->sim->plan.history_bytes;
	if (s->sim->plan.history_bytes != 0)
		c->key_history_bytes = s->sim->plan.history_bytes / 4;
	if (!s->sim->plan.throttles)
		return;
	c->max_pending_rows = 32 + sim_draw(r, 500);
	c->max_pending_log_bytes = (1 + sim_draw(r, 8)) * SEGMENT_BYTES;
	c->max_pending_bytes = 1024 + sim_draw(r, 16384);
}

void data_new(struct sim_server *s)
{
	struct sim_data *d = s->data = rt_calloc(1, sizeof *d);
	d->s = s;
	d->orderly = true;
	sim_disk_init(&d->disk);
	configure(d);
	recorder_new(s);
	audit_new(s);
	struct store_fs fs = sim_disk_fs(&d->disk);
	if (!d->conf.db_autocreate && s->id <= s->sim->plan.founders)
		(void)folder_mark(&fs, SIM_FOLDER, FOLDER_INITIALIZE_NAME, 0, NULL);
	/* SQLite has random numbers of its own */
	sqlite3_test_control(SQLITE_TESTCTRL_PRNG_SEED, 1, NULL);
}

void data_free(struct sim_server *s)
{
	recorder_free(s);
	audit_free(s);
	sim_archive_free(s);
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
	audit_new(s);
	recorder_loses_disk(s);
	d->spoilt = d->doubtful = false;
	d->orderly = true;
	d->synced = 0;
}

/* From its next operation on, or one soon after, the disk does nothing any more: the process is gone. */
static void halt_disk(struct sim_data *d, uint64_t after_ops)
{
	d->disk.fail_at = d->disk.ops + 1 + after_ops;
	d->disk.fail_rc = -EIO;
	d->disk.fail_all = d->disk.halts = true;
}

void data_adopt(struct sim_server *s)
{
	s->data->s = s;
	halt_disk(s->data, 0);
}

void data_close(struct sim_server *s)
{
	struct sim_data *d = enter(s);
	s->sim->check.stalls += atomic_load(&d->data.gauges.writes_held);
	data_letters_free(DATA_TO_LOG, take(&d->syncing));
	for (int to = 0; to < DATA_QUEUES; to++)
		data_letters_free((enum data_queue)to, take(&d->queues[to]));
	recorder_close(s);
	audit_close(s);
	sim_archive_close(s);
	log_worker_free(d->log);
	store_worker_free(d->store);
	data_core_free(d->core);
	data_done(&d->data);
	d->log = NULL;
	d->store = NULL;
	d->core = NULL;
	d->resetting = d->bad_load = false;
	d->fetching = d->wanting = d->taking = 0;
	sim_vfs_done(&d->vfs);
	d->disk.fail_at = 0;
	d->disk.fail_all = d->disk.halts = false;
}

/* Only what was done to its disk is a reason not to start. */
static bool starts(struct sim_data *d, int rc, const struct rt_err *err)
{
	struct sim_server *s = d->s;
	if (rc == 0)
		return true;
	if (d->disk.fail_at == 0 && !d->disk.full)
		sim_fail(s->sim, "server %u does not start: %d, %s", s->id, rc, err->text);
	sim_say(s->sim, "server %u does not start: %s", s->id, err->text);
	return false;
}

bool data_open(struct sim_server *s, const struct admit_hooks *hooks)
{
	struct sim_data *d = enter(s);
	struct data *r = &d->data;
	struct rt_err err;
	d->disk.direct = sim_draw(&s->sim->disk, 2);
	d->fs = sim_disk_fs(&d->disk);
	d->troubled = d->disk.fail_at != 0 || d->disk.full;
	d->was_short = d->disk.low;
	sim_vfs_init(&d->vfs, &d->disk);
	d->conf.entry_level = s->p->config.level_max;
	d->conf.memory_budget_bytes = memory_draw_budget(s);
	data_init(r, &d->conf, &d->fs,
		&(struct data_hooks){ .arg = d,
			.post = hook_post,
			.step = hook_step,
			.backup_reply = hook_backup_reply });
	r->budget.key_history_bytes = (uint64_t)d->conf.key_history_bytes; /* its callers need no port */
	if (scenario_has_small_window(s->sim))
		r->budget.window_bytes = 24 << 10;
	r->vfs = d->vfs.name;
	sim_archive_open(s, r);
	recorder_open(s, r);
	audit_open(s, r, d->spoilt || d->doubtful);
	if (!starts(d, start_recover(r, &err), &err))
		return false;
	bool damaged = r->tail.damaged || sim_disk_has(&d->disk, STORE_DAMAGED_NAME);
	if (damaged && !d->spoilt && !d->doubtful)
		sim_fail(s->sim, "server %u finds damage on a disk that is well: %s", s->id,
			r->tail.damaged ? err.text : STORE_DAMAGED_NAME);
	if (sim_disk_has(&d->disk, STORE_DAMAGED_NAME))
		sim_disk_remove(&d->disk, STORE_DAMAGED_NAME);
	s->sim->check.damages += damaged;
	s->sim->check.unharmed += d->spoilt && !damaged;
	if (r->tail.damaged && d->of_log)
		d->doubtful = false;          /* that was it: nothing may be found a second time */
	if (d->spoilt && r->needs_ensemble) { /* nothing is left of it: as good as wiped */
		s->has_history = false;
		s->p->damaged = true;
		d->synced = 0;
	}
	if (r->needs_ensemble && r->join && d->synced == 0)
		s->has_history = false; /* a crash has taken all that it had received */
	d->spoilt = d->orderly = false;
	start_admit(r, hooks, &s->admit);
	if (r->needs_ensemble)
		admit_meet_begin(&s->admit, r->tail.ids.ensemble_id, r->tail.ids.folder_id,
			start_may_found(r), s->p->now_ms);
	return true;
}

enum data_met data_meet(struct sim_server *s)
{
	struct sim_data *d = enter(s);
	uint8_t ensemble_id[MEET_ID_BYTES];
	struct rt_err err;
	bool join;
	if (!d->data.needs_ensemble)
		return DATA_MET;
	for (size_t i = 0; i < sizeof ensemble_id; i++)
		ensemble_id[i] = (uint8_t)sim_draw(&s->sim->disk, 256);
	if (!admit_meet(&s->admit, start_may_found(&d->data), s->p->now_ms, ensemble_id, &join))
		return DATA_WAITS;
	sim_say(s->sim, "server %u %s ensemble %02x%02x", s->id, join ? "joins" : "begins",
		ensemble_id[0], ensemble_id[1]);
	s->sim->check.joins += join;
	if (s->admit.answer == MEET_FOUND)
		operator_sees_founding(s);
	return starts(d, start_begin(&d->data, ensemble_id, join, &err), &err) ? DATA_MET
									       : DATA_FAILED;
}

void data_start(struct sim_server *s)
{
	struct sim_data *d = enter(s);
	struct inproc *p = s->p;
	struct data *r = &d->data;
	operator_sees_start(s, r->tail.ids.ensemble_id);
	p->node = r->node;
	p->ring = r->ring;
	p->key_history = &r->key_history;
	p->start = start_event(r);
	p->hard_state = p->start.hs;
	p->damaged = p->start.damaged;
	if (!p->damaged && r->tail.last_index < d->synced)
		sim_fail(s->sim, "server %u had synced %llu entries, finds %llu, and misses none",
			s->id, (unsigned long long)d->synced,
			(unsigned long long)r->tail.last_index);
	d->synced = d->last = r->tail.last_index;
	d->last_term = r->tail.last_term;
	d->core = data_core_new(r);
	d->log = log_worker_new(r);
	d->store = store_worker_new(r);
	recorder_start(s);
	audit_start(s);
}

static void turn_workers(struct sim_server *s)
{
	bool store_first = sim_draw(&s->sim->disk, 2);
	if (store_first)
		data_store_turn(s);
	data_sync_begins(s);
	data_log_turn(s);
	if (!store_first)
		data_store_turn(s);
}

/* As pandod stops; but the last flush may be missing, as after a full disk. Time stands still meanwhile, so that a
 * worker which waits for room never ends. */
static bool stop(struct sim_data *d)
{
	struct sim_server *s = d->s;
	atomic_store(&d->data.gauges.stopping, true);
	int rounds = sim_draw(&s->sim->disk, 2) ? STOP_ROUNDS : 0;
	for (; rounds > 0 && !s->broken && !data_core_finish(d->core); rounds--) {
		turn_workers(s);
		read_letters(d);
	}
	data_order(&d->data, DATA_TO_LOG, LOG_STOP);
	data_sync_begins(s);
	data_log_turn(s);
	bool confirmed = !s->broken && log_worker_stopped(d->log);
	data_order(&d->data, DATA_TO_STORE, STORE_STOP);
	data_store_turn(s);
	return confirmed && !s->broken;
}

void data_end(struct sim_server *s, enum sim_end end)
{
	struct sim_data *d = enter(s);
	struct rt_rand *r = &s->sim->disk;
	if (end == SIM_STOPPED && !s->broken) {
		d->orderly = stop(d);
		recorder_end(s, true);
	} else if (!s->broken) {
		/* the last that it does is not done: its disk stops in the midst of that */
		halt_disk(d, (uint64_t)sim_draw(r, sim_draw(r, 2) ? 4 : 20));
		d->troubled = true;
		recorder_end(s, false);
		if (sim_draw(r, 2) == 0)
			(void)data_core_finish(d->core);
		turn_workers(s);
	}
	if (!d->orderly)
		halt_disk(d, 0);
	/* what it was told to take back may be gone */
	for (const struct inproc_write *w = s->p->writes; w != NULL; w = w->next)
		if (w->count > 0 && d->synced >= w->entries[0].index)
			d->synced = w->entries[0].index - 1;
	if (d->resetting)
		d->synced = 0;
}

void data_power_fails(struct sim_server *s)
{
	struct rt_rand *r = &s->sim->disk;
	sim_archive_power_fails(s);
	recorder_loses_writes(s);
	sim_disk_crash(&s->data->disk,
		&(struct sim_crash){ sim_draw(r, 2) ? SIM_KEEP_RANDOM : SIM_KEEP_NONE, .rand = r });
}

/* ---- what happens to disks ---- */

void data_fail(struct sim_server *s)
{
	struct sim_disk *disk = &s->data->disk;
	disk->fail_at = disk->ops + 1 + (uint64_t)sim_draw(&s->sim->disk, 200);
	disk->fail_rc = -EIO;
	disk->fail_all = sim_draw(&s->sim->disk, 2);
	s->data->troubled = true;
	sim_say(s->sim, "server %u's disk will fail", s->id);
}

void data_fill(struct sim_server *s, enum sim_room room)
{
	static const char *const texts[] = { "disk has room", "disk is nearly full",
		"disk is full" };
	struct sim_disk *disk = &s->data->disk;
	if (disk->full == (room == SIM_FULL) && disk->low == (room == SIM_LOW))
		return;
	sim_say(s->sim, "server %u's %s", s->id, texts[room]);
	timeline_fault(s->sim, s->id, texts[room]);
	disk->full = room == SIM_FULL;
	disk->copy_on_write = disk->full && sim_draw(&s->sim->disk, 2);
	disk->low = room == SIM_LOW;
	s->data->was_short = s->data->was_short || disk->low;
	s->data->troubled = s->data->troubled || disk->full;
}

void data_mend(struct sim_server *s)
{
	data_fill(s, SIM_ROOMY);
	s->data->disk.fail_at = 0;
	s->data->disk.fail_all = false;
}

bool data_is_spoilt(const struct sim_server *s) { return s->data->doubtful; }

bool data_is_troubled(const struct sim_server *s)
{
	const struct sim_disk *disk = &s->data->disk;
	return disk->fail_at != 0 || disk->full || disk->low;
}

bool data_was_troubled(const struct sim_server *s)
{
	return s->data->troubled || s->data->was_short;
}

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
	recorder_sees_damage(s, name);
	sim_say(s->sim, "server %u's disk has other bytes than it was given, at %zu of %s", s->id,
		at, name);
}
