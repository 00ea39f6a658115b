/* The recorder, in one run of five: what history_thread.c does, as an event that may come late. Its queue, its credit
 * for floods and its file are often so small that the clients' few writes overwhelm them. */
#include "tests/sim/sim_recorder.h"

#include <string.h>

#include "daemon/disk/data/data.h"
#include "daemon/history/history_int.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define AMPLE_BYTES (64u << 20)
#define FLUSH_PATIENCE_MS 1000
/* A recorder has both to resume: it may be idle, or have many turns a second. */
#define RESUME_ITERATIONS 100
#define RESUME_US (2 * LIMIT_HISTORY_RETRY_MS * MS)

struct sim_recorder {
	struct sim_server *server;
	struct sim_event turn;
	struct rt_rand rand;
	uint64_t max_bytes;
	int64_t max_age_ms;
	struct past_excuses excuses;
	int64_t consumed_zxid;    /* a state file that is ahead of this came by a snapshot */
	bool may_lag;             /* the next start may find the history behind the state file */
	bool is_rotten;           /* the file may have corruption that shows at any time */
	bool is_interrupted;      /* by the disk, and not yet seen to record again */
	int64_t thinned_block;    /* the first of the newest segment that was seen thinned */
	uint32_t calm_iterations; /* without a file, since the disk has been well */
	int64_t calm_us;          /* when the first of them was */

	/* Of the process. */
	struct history *history; /* NULL if it has none */
	struct history_found found;
	struct history_queue queue;
	bool is_flooded;
	int64_t time_ms; /* of the newest entry */
	int64_t awaited_zxid, awaited_until_ms;
};

static int64_t draw(struct sim_recorder *r, int64_t below) { return sim_draw(&r->rand, below); }

static void raise_to(int64_t *inout_zxid, int64_t zxid)
{
	*inout_zxid = zxid > *inout_zxid ? zxid : *inout_zxid;
}

/* ---- the tap ---- */

static void hurry(struct sim_recorder *r)
{
	struct sim *sim = r->server->sim;
	/* One that is starved does not notice. */
	if (r->server->up && !r->turn.waits && r->turn.due.at != 0 &&
		sim_time_of(&r->turn) > sim->now_us + 20 * MS && draw(r, 4) == 0)
		sim_after(sim, &r->turn, 1 + draw(r, 20 * MS));
}

static void tap_begin(void *arg, const struct state *view, int64_t time_ms)
{
	struct sim_recorder *r = arg;
	int64_t zxid = state_zxid(view);
	/* A crash can take entries back that were consumed, and a snapshot then brings them. */
	bool is_snapshot = zxid > r->consumed_zxid || zxid == r->server->snapshot_zxid;
	if (r->may_lag || r->is_rotten || r->is_interrupted || is_snapshot) {
		if (zxid > r->found.head.zxid)
			raise_to(&r->excuses.lost_zxid, zxid);
	}
	r->time_ms = time_ms;
	history_queue_begin(&r->queue, &r->found, view, time_ms);
}

static void tap_consume(void *arg, const struct feed_batch *fb, const struct state *view)
{
	struct sim_recorder *r = arg;
	int64_t now_ms = r->server->p->now_ms;
	if (r->is_flooded) {
		r->queue.credit_bytes = -1;
		r->queue.added_ms = now_ms;
	}
	history_queue_add(&r->queue, fb, view, now_ms, 0);
	r->server->sim->check.folded += r->queue.folded_changes;
	r->server->sim->check.dropped += r->queue.dropped_changes;
	r->queue.folded_changes = r->queue.dropped_changes = 0;
	if (fb->last_zxid == 0)
		return;
	r->time_ms = fb->last_time_ms;
	raise_to(&r->consumed_zxid, fb->last_zxid);
	if (fb->change_count > 0 && fb->changes[0].kind == CHANGE_REPLACED)
		raise_to(&r->excuses.lost_zxid, fb->last_zxid);
	if (r->is_flooded || r->queue.options.max_bytes < AMPLE_BYTES)
		raise_to(&r->excuses.blurred_zxid, fb->last_zxid);
	if (history_queue_is_filling(&r->queue))
		hurry(r);
}

static bool tap_allows_flush(void *arg, int64_t zxid, bool urgent)
{
	struct sim_recorder *r = arg;
	int64_t now_ms = r->server->p->now_ms;
	if ((int64_t)history_stats(r->history).committed_zxid >= zxid)
		return true;
	if (r->awaited_zxid != zxid) {
		r->awaited_zxid = zxid;
		r->awaited_until_ms = now_ms + FLUSH_PATIENCE_MS;
	}
	hurry(r);
	bool overtakes = urgent || now_ms >= r->awaited_until_ms;
	r->may_lag |= overtakes;
	return overtakes;
}

/* ---- turns ---- */

static void load(struct sim_recorder *r)
{
	struct history_load taken = history_queue_take(&r->queue);
	history_record(r->history, &taken);
	history_queue_release(&r->queue, &taken);
}

static void count_thinned(struct sim_recorder *r)
{
	const struct index *x = &r->history->index;
	for (const struct segment *s = x->sealed; s != NULL && s < x->sealed + x->sealed_count;
		s++) {
		if (s->used_end_block < s->end_block && s->first_block > r->thinned_block) {
			r->thinned_block = s->first_block;
			r->server->sim->check.thinned++;
		}
	}
}

static bool maintain(struct sim_recorder *r)
{
	struct data *data = data_enter(r->server);
	bool more = history_maintain(
		r->history, r->server->p->wall_ms, data_space_shares(data).history_spare);
	atomic_store(&data->gauges.history_bytes, history_stats(r->history).bytes);
	count_thinned(r);
	return more;
}

/* After the recorder has worked: what a bad disk may have cost, and that it costs nothing once it is well. */
static void note_disk(struct sim_recorder *r)
{
	struct sim_server *s = r->server;
	bool is_recording = history_stats(r->history).recording;
	bool is_troubled = data_is_troubled(s) || r->is_rotten;
	if (is_troubled)
		r->calm_iterations = 0;
	else if (!is_recording && r->calm_iterations++ == 0)
		r->calm_us = s->sim->now_us;
	if (is_troubled || r->is_interrupted) {
		raise_to(&r->excuses.lost_zxid, r->queue.load.head.zxid);
		r->is_interrupted = is_troubled || !is_recording;
	}
	for (const char *notice; (notice = history_next_notice(r->history)) != NULL;)
		sim_say(s->sim, "server %u says: %s", s->id, notice);
	bool is_overdue = r->calm_iterations > RESUME_ITERATIONS &&
			  s->sim->now_us - r->calm_us > RESUME_US;
	if (!is_recording && (!r->is_interrupted || is_overdue))
		sim_fail(s->sim, "server %u keeps no history, on a disk that is well", s->id);
}

/* The queue is empty. Mostly it has what it needs. */
static void draw_pressure(struct sim_recorder *r)
{
	int64_t what = draw(r, 10);
	r->is_flooded = what < 4;
	r->queue.credit_bytes = LIMIT_HISTORY_BURST_BYTES;
	r->queue.options.max_bytes = what == 3 || what == 4 ? (size_t)(48 + draw(r, 32)) << 10
							    : AMPLE_BYTES;
}

static void run_iteration(struct sim *sim, struct sim_event *event)
{
	struct sim_recorder *r = rt_list_entry(event, struct sim_recorder, turn);
	struct sim_server *s = r->server;
	if (!s->up || server_sleeps(s, event))
		return;
	if (s->paces[SIM_DATA_DIR].until_us > sim->now_us) {
		sim_after(sim, event, SECOND);
		return;
	}
	data_enter(s);
	bool is_idle = r->queue.load.head.zxid == (int64_t)history_stats(r->history).committed_zxid;
	load(r);
	if (draw(r, 4) > 0)
		history_commit(r->history);
	while (draw(r, 8) > 0 && maintain(r))
		continue;
	if (r->queue.excluded.count > 0)
		raise_to(&r->excuses.blurred_zxid, r->queue.load.head.zxid);
	note_disk(r);
	if (!server_is_foreign(s) && !data_is_troubled(s)) {
		if (r->is_rotten) /* the question itself may find the corruption */
			raise_to(&r->excuses.lost_zxid, r->queue.load.head.zxid);
		past_check(s, r->history, &r->excuses, &r->rand);
	}
	sim_trace(sim, 13, history_stats(r->history).oldest_zxid);
	if (draw(r, 8) == 0)
		draw_pressure(r);
	int64_t most_us = is_idle || draw(r, 8) == 0 ? 2 * SECOND : 300 * MS;
	sim_after(sim, event, 1 + draw(r, most_us));
}

/* ---- life cycle ---- */

void recorder_new(struct sim_server *s)
{
	if (!recorder_is_on(s->sim))
		return;
	struct sim_recorder *r = s->recorder = rt_calloc(1, sizeof *r);
	r->server = s;
	r->turn.run = run_iteration;
	rt_rand_seed(&r->rand, rt_hash_u64(s->sim->seed, s->id));
	int64_t bound = s->sim->part->scenario != NULL ? 5 : draw(r, 6);
	r->max_bytes = bound < 3 ? (uint64_t)(64 + draw(r, 96)) << 10 : AMPLE_BYTES;
	r->max_age_ms = bound == 3 ? 2000 + draw(r, 20000) : 0;
	r->excuses.is_bounded = bound <= 3;
}

void recorder_free(struct sim_server *s)
{
	rt_free(s->recorder);
	s->recorder = NULL;
}

void recorder_open(struct sim_server *s, struct data *data)
{
	struct sim_recorder *r = s->recorder;
	if (r == NULL)
		return;
	struct history_options options = { .path = SIM_FOLDER "/" HISTORY_FILE_NAME,
		.vfs = data->vfs,
		.max_bytes = r->max_bytes,
		.max_age_ms = r->max_age_ms,
		.server_id = s->id };
	options.exclude = draw(r, 8) == 0 ? "/k1,/k5/c,/k6" : NULL;
	options.query_bytes = draw(r, 4) == 0 ? 8000 : 1u << 20;
	options.hash_seed = rt_rand_u64(&r->rand);
	struct rt_err err;
	r->is_interrupted |= data_is_troubled(s);
	r->calm_iterations = 0;
	s->p->config.provenance = history_open(&options, &r->history, &r->found, &err) == 0;
	if (r->history == NULL) {
		if (!r->is_interrupted && !r->is_rotten)
			sim_fail(s->sim, "server %u cannot open its history: %s", s->id, err.text);
		r->is_interrupted = true;
		return;
	}
	history_queue_init(&r->queue, &(struct history_queue_options){ .exclude = options.exclude,
					      .hash_seed = options.hash_seed });
	draw_pressure(r);
	r->awaited_zxid = 0;
	data_add_tap(data, &(struct data_tap){ r, tap_begin, NULL, tap_consume, tap_allows_flush });
}

void recorder_start(struct sim_server *s)
{
	struct sim_recorder *r = s->recorder;
	if (r == NULL || r->history == NULL)
		return;
	const struct data *data = data_enter(s);
	const struct state *view = node_state(data->node);
	if (!history_claim(r->history, data->tail.ids.ensemble_id, data->tail.ids.folder_id)) {
		history_queue_restart(&r->queue, view, r->time_ms);
		raise_to(&r->excuses.lost_zxid, state_zxid(view));
	}
	maintain(r);
	load(r);
	history_commit(r->history);
	note_disk(r);
	r->may_lag = false;
	sim_after(s->sim, &r->turn, 1 + draw(r, 300 * MS));
}

void recorder_end(struct sim_server *s, bool is_orderly)
{
	struct sim_recorder *r = s->recorder;
	if (r == NULL || r->history == NULL)
		return;
	if (r->queue.excluded.count > 0)
		raise_to(&r->excuses.blurred_zxid, r->queue.load.head.zxid);
	if (!is_orderly && draw(r, 2) == 0)
		return;
	load(r);
	history_commit(r->history);
	if (is_orderly)
		note_disk(r);
}

void recorder_close(struct sim_server *s)
{
	struct sim_recorder *r = s->recorder;
	if (r == NULL || r->history == NULL)
		return;
	sim_cancel(s->sim, &r->turn);
	history_close(r->history);
	r->history = NULL;
	history_queue_done(&r->queue);
}

void recorder_loses_writes(struct sim_server *s)
{
	if (s->recorder != NULL)
		s->recorder->may_lag = true;
}

void recorder_loses_disk(struct sim_server *s)
{
	if (s->recorder != NULL)
		s->recorder->consumed_zxid = 0;
}

void recorder_sees_damage(struct sim_server *s, const char *file)
{
	if (s->recorder == NULL)
		return;
	s->recorder->may_lag = true; /* a start that repairs the log saves the state first */
	s->recorder->is_rotten |= strncmp(file, HISTORY_FILE_NAME, strlen(HISTORY_FILE_NAME)) == 0;
}
