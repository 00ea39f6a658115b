/* Servers: each thread of a server is an event that comes again when there is something for it to do, some
 * microseconds after that, so that they interleave in every way. */
#include "tests/sim/sim.h"

#include "schema/disk_gen.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/inproc_int.h"
#include "tests/sim/sim_archive.h"
#include "tests/sim/sim_audit.h"
#include "tests/sim/sim_backup.h"
#include "tests/sim/sim_keys.h"
#include "tests/sim/sim_promises.h"
#include "tests/sim/sim_readiness.h"
#include "tests/sim/sim_reconfig.h"
#include "tests/sim/sim_recorder.h"

#define SLOW_STORE_US (4 * SECOND) /* so long at most takes a turn of the store worker */
#define SWEEP_US (500 * MS)  /* a shard's loop wakes so often for nothing */

static struct sim_server *server_of(struct sim *sim, const struct sim_event *event)
{
	for (uint32_t id = SIM_REPLACED; id <= SIM_SERVERS; id++)
		if ((const char *)event >= (const char *)&sim->servers[id] &&
			(const char *)event < (const char *)(&sim->servers[id] + 1))
			return &sim->servers[id];
	UNREACHABLE("an event of no server");
}

static bool is_replaced(const struct sim_server *s) { return s == &s->sim->servers[SIM_REPLACED]; }

int64_t server_clock_ms(const struct sim_server *s, int64_t at_us)
{
	int64_t ms = at_us / MS;
	return s->clock_ms + ms + ms * s->ppm / 1000000;
}

struct inproc *server_now(struct sim_server *s)
{
	s->p->now_ms = server_clock_ms(s, s->sim->now_us);
	s->p->wall_ms = s->wall_ms + s->p->now_ms - s->clock_ms;
	return s->p;
}

bool server_sleeps(struct sim_server *s, struct sim_event *event)
{
	if (s->paused_until_us <= s->sim->now_us && s->missed == NULL)
		return false;
	if (event->waits)
		return true;
	struct sim_event **at = &s->missed;
	while (*at != NULL)
		at = &(*at)->next;
	*at = event;
	event->next = NULL;
	event->waits = true;
	if (!sim_is_set(&s->awake))
		sim_at(s->sim, &s->awake, s->paused_until_us);
	return true;
}

static struct node_status note_role(struct sim_server *s)
{
	struct node_status st;
	node_status(s->p->node, &st);
	bool leads = st.role == NODE_LEADER || st.role == NODE_ALONE;
	/* A sole voter leads before anything is durable, and starts afresh if its first write fails. */
	bool tentative = leads && st.member_count <= 1 && st.committed == 0;
	s->has_history = s->has_history || (st.last_index > 0 && !tentative);
	s->has_term = st.term > 0 && !tentative;
	speed_check(s, &st);
	if (leads && !tentative)
		operator_sees_leader(s);
	leads = leads && !server_is_foreign(s);
	if (leads && s->leads != st.term) {
		safety_leads(&s->sim->check.safety, s->id, st.term, st.last_index);
		sim_say(s->sim, "server %u leads in term %llu, from entry %llu on", s->id,
			(unsigned long long)st.term, (unsigned long long)st.last_index);
	}
	s->leads = leads ? st.term : 0;
	timeline_mark(s->sim, s->id,
		leads                     ? SIM_LEADING
		: st.role == NODE_LOOKING ? SIM_LOOKING
					  : SIM_FOLLOWING,
		st.term);
	return st;
}

static void soon(struct sim_server *s, struct sim_event *event)
{
	if (!sim_is_set(event) || (!event->waits && sim_time_of(event) > s->sim->now_us + 60))
		sim_after(s->sim, event, 1 + sim_draw(&s->sim->turns, 60));
}

/* The world's first microsecond at which the server's clock shows that. */
static int64_t world_us(const struct sim_server *s, int64_t clock_ms)
{
	int64_t ms = clock_ms - s->clock_ms, world = ms - ms * s->ppm / 1000000 - 1;
	while (world + world * s->ppm / 1000000 < ms)
		world++;
	return world * MS;
}

/* At that time of the server's clock; INT64_MAX: never. */
static void wake_at(struct sim_server *s, struct sim_event *event, int64_t clock_ms)
{
	if (clock_ms == INT64_MAX) {
		sim_cancel(s->sim, event);
		return;
	}
	int64_t at_us = clock_ms <= s->p->now_ms ? s->sim->now_us + 1 : world_us(s, clock_ms);
	if (!sim_is_set(event) || (!event->waits && sim_time_of(event) != at_us))
		sim_at(s->sim, event, at_us);
}

/* How long a worker's turn takes from now on. */
static int64_t disk_us(struct sim_server *s, enum sim_directory directory)
{
	const struct sim_pace *pace = &s->paces[directory];
	struct sim *sim = s->sim;
	int64_t us = 50 + sim_draw(&sim->disk, sim->plan.disk_us);
	if (sim_draw(&sim->disk, 500) == 0)
		us += sim_draw(&sim->disk, 30 * sim->plan.disk_us);
	us += pace->turn_us + (pace->until_us > sim->now_us ? pace->until_us - sim->now_us : 0);
	return us + ((sim->plan.slow >> s->id & 1) ? sim->plan.sync_us : 0);
}

static void plan_workers(struct sim_server *s, const struct data_due *due)
{
	struct sim *sim = s->sim;
	if (due->log_letters && !sim_is_set(&s->disk)) {
		data_sync_begins(s);
		sim_after(sim, &s->disk, disk_us(s, SIM_LOG_DIR));
	}
	if (due->store_letters && !sim_is_set(&s->store)) {
		bool slow = sim->plan.slow_store && sim_draw(&sim->disk, 20) == 0;
		int64_t slow_us = slow ? sim_draw(&sim->disk, SLOW_STORE_US) : 0;
		sim_after(sim, &s->store, slow_us + disk_us(s, SIM_DATA_DIR));
	}
	/* a worker that is at work does not look at the time */
	wake_at(s, &s->log, sim_is_set(&s->disk) ? INT64_MAX : due->log_ms);
	wake_at(s, &s->store_due, sim_is_set(&s->store) ? INT64_MAX : due->store_ms);
}

bool server_has_client(const struct sim_server *s)
{
	for (const struct inproc_client *c = s->p->clients; c != NULL; c = c->next)
		if (c->conn != NULL && srv_has_session(c->conn) && !srv_finished(c->conn))
			return true;
	return false;
}

void server_look(struct sim_server *s)
{
	struct inproc *p = s->p;
	if (!s->up || is_replaced(s)) /* only its shards run, when a client wakes them */
		return;
	sim_archive_poll(s);
	struct node_status st = note_role(s);
	readiness_check(s, &st);
	promises_check(s);
	struct data_due due = data_due(s);
	int64_t wake_ms = replica_wake_at_ms(&p->replica);
	wake_ms = wake_ms < due.core_ms ? wake_ms : due.core_ms;
	for (uint32_t i = 0; i < SIM_SHARDS; i++) {
		if (p->io[i].woken)
			soon(s, &s->io[i]);
		else if (!sim_is_set(&s->io[i]) && (!rt_list_empty(&s->conns) || server_has_client(s)))
			sim_after(s->sim, &s->io[i], SWEEP_US);
		int64_t alarm_ms = srv_wake_at_ms(p->shards[i]);
		if (alarm_ms != INT64_MAX &&
			(!sim_is_set(&s->io[i]) || world_us(s, alarm_ms) < sim_time_of(&s->io[i])))
			sim_at(s->sim, &s->io[i], world_us(s, alarm_ms));
	}
	if (p->core.woken || wake_ms == 0) {
		if (!sim_is_set(&s->core) || sim_time_of(&s->core) > s->sim->now_us + 60)
			sim_after(s->sim, &s->core, 1 + sim_draw(&s->sim->turns, 60));
	} else {
		if (wake_ms == INT64_MAX)
			sim_cancel(s->sim, &s->core);
		else
			sim_at(s->sim, &s->core, world_us(s, wake_ms));
	}
	plan_workers(s, &due);
}

static uint64_t events_sent(const struct srv *shard)
{
	struct srv_stats stats;
	srv_stats(shard, &stats);
	return stats.events + stats.key_events;
}

/* Either loop may have run the other inline. */
static void end_turn(struct sim_server *s)
{
	net_flush(s);
	reconfig_poll(s);
	backup_poll(s);
	server_look(s);
}

/* A turn in which sending takes time. The server's clock runs ahead of the world's, so nothing may leave the server
 * until the world has caught up: its other threads stand still, and the output follows with the next turn. False if the
 * turn had no output. */
static bool run_slow_turn(struct sim_server *s, uint32_t shard)
{
	struct inproc *p = server_now(s);
	p->config.preempts = p->config.stands_in = false;
	p->next_output_ms = s->slow_output_ms;
	p->on_write = promises_check_write;
	(void)inproc_io(p, shard);
	bool was_slow = p->next_output_ms == 0;
	p->config.preempts = p->config.stands_in = true;
	p->next_output_ms = 0;
	p->on_write = NULL;
	if (!was_slow)
		return false;
	server_pause(s, s->slow_output_ms * (MS + 100) + MS); /* its clock may be slow */
	s->slow_output_ms = 0;
	soon(s, &s->io[shard]);
	return true;
}

static void run_io(struct sim *sim, struct sim_event *event)
{
	struct sim_server *s = server_of(sim, event);
	uint32_t shard = (uint32_t)(event - s->io);
	if (!s->up || server_sleeps(s, event))
		return;
	sim_trace(sim, 1 + shard, s->id);
	if (s->slow_output_ms > 0 && run_slow_turn(s, shard))
		return;
	/* Clients cannot tell an event that has waited for their next ping from one that was slow. */
	const struct inproc_loop *loop = &s->p->io[shard];
	const struct srv *srv = loop->shard.srv;
	bool overslept = !loop->woken && loop->shard.fed < s->p->replica.tail && srv_has_watches(srv);
	uint64_t events = overslept ? events_sent(srv) : 0, preemptions = s->p->preemptions;
	if (inproc_io(server_now(s), shard))
		soon(s, event);
	if (overslept && s->p->preemptions == preemptions && events_sent(srv) > events)
		sim_fail(sim, "server %u has not woken shard %u for a watch event", s->id, shard);
	end_turn(s);
}

static void run_core(struct sim *sim, struct sim_event *event)
{
	struct sim_server *s = server_of(sim, event);
	if (!s->up || server_sleeps(s, event))
		return;
	sim_trace(sim, 10, s->id);
	data_read_letters(s);
	uint64_t batches = s->p->replica.tail, preemptions = s->p->preemptions;
	inproc_core(s->p);
	if (s->p->replica.tail != batches || s->p->preemptions != preemptions)
		end_turn(s);
	else
		server_look(s);
}

static void run_missed(struct sim *sim, struct sim_event *event)
{
	struct sim_server *s = server_of(sim, event);
	if (s->paused_until_us > sim->now_us) {
		sim_at(sim, event, s->paused_until_us);
		return;
	}
	if (s->up)
		note_role(s);
	struct sim_event *all = s->missed, *next;
	s->missed = NULL;
	/* nobody says whether its clients or the other servers are looked at first */
	bool clients_first = s->up && sim_draw(&sim->turns, 2);
	struct sim_event *later = NULL, **last = &later;
	for (; all != NULL; all = next) {
		next = all->next;
		if (clients_first && !all->of_clients) {
			*last = all;
			last = &all->next;
			all->next = NULL;
			continue;
		}
		all->waits = false;
		all->run(sim, all);
	}
	for (uint32_t i = 0; i < SIM_SHARDS && clients_first; i++)
		run_io(sim, &s->io[i]);
	if (clients_first)
		run_core(sim, &s->core);
	for (; later != NULL; later = next) {
		next = later->next;
		later->waits = false;
		later->run(sim, later);
	}
}

/* Who cannot write any more ends, and is started again. */
static void look_at_disk(struct sim_server *s)
{
	if (!s->broken) {
		server_look(s);
		return;
	}
	s->sim->check.broken++;
	server_crash(s, SIM_KILLED);
	sim_after(s->sim, &s->start, sim_draw(&s->sim->disk, SECOND));
}

/* Of s->disk, and of s->log unless that has begun meanwhile. */
static void run_log(struct sim *sim, struct sim_event *event)
{
	struct sim_server *s = server_of(sim, event);
	if (!s->up || server_sleeps(s, event) || sim_is_set(&s->disk))
		return;
	sim_trace(sim, 11, s->id);
	data_log_turn(s);
	look_at_disk(s);
}

static void run_store(struct sim *sim, struct sim_event *event)
{
	struct sim_server *s = server_of(sim, event);
	if (!s->up || server_sleeps(s, event))
		return;
	sim_trace(sim, 12, s->id);
	data_store_turn(s);
	look_at_disk(s);
}

/* A process that has read its data, until it has an ensemble. */
static void run_meet(struct sim *sim, struct sim_event *event)
{
	struct sim_server *s = server_of(sim, event);
	enum data_met met = data_meet(s);
	if (met == DATA_WAITS) {
		sim_after(sim, event, ADMIT_LOOK_MS * MS);
	} else if (met == DATA_FAILED) {
		server_crash(s, SIM_KILLED);
		sim_after(sim, &s->start, sim_draw(&sim->disk, SECOND));
	} else {
		data_start(s);
		inproc_start(s->p);
		s->up = true;
		struct node_status st = note_role(s);
		replica_publish(&s->p->replica, &st, false);
		s->p->replica.admit = &s->admit;
		admit_start(&s->admit, s->p->node, &s->p->start, s->p->now_ms);
		state_check(node_state(s->p->node));
		server_look(s);
	}
}

static void run_start(struct sim *sim, struct sim_event *event)
{
	server_start(server_of(sim, event));
}

static void run_restart(struct sim *sim, struct sim_event *event)
{
	struct sim_server *s = server_of(sim, event);
	server_crash(s, SIM_KILLED);
	server_start(s);
}

static void run_stun(struct sim *sim, struct sim_event *event)
{
	struct sim_server *s = server_of(sim, event);
	if (s->up)
		server_pause(s, SECOND + sim_draw(&sim->turns, 2 * SECOND));
}

static void run_relapse(struct sim *sim, struct sim_event *event)
{
	struct sim_server *s = server_of(sim, event);
	if (!s->runs)
		return;
	timeline_fault(sim, s->id, "crash");
	server_crash(s, SIM_POWER);
	sim_after(sim, &s->start, sim_draw(&sim->disk, SECOND));
}

static void run_stop(struct sim *sim, struct sim_event *event)
{
	server_crash(server_of(sim, event), sim_draw(&sim->disk, 2) ? SIM_STOPPED : SIM_KILLED);
}

/* ---- hooks ---- */

static void hook_send(void *arg, uint32_t to, struct rt_slice message)
{
	net_send(arg, to, message);
}
static void hook_effects(void *arg, const struct node_effects *fx)
{
	struct sim_server *s = arg;
	if (s->up)
		admit_effects(&s->admit, fx, s->p->now_ms);
	if (s->up && !server_is_foreign(s))
		reads_check(s);
	data_effects(s, fx);
}
static void hook_logs(void *arg, const struct raft_entry *e)
{
	if (!server_is_foreign(arg))
		check_logs(arg, e);
}
static void hook_applies(void *arg, const struct raft_entry *e)
{
	if (!server_is_foreign(arg))
		check_applies(arg, e);
}
static void hook_applied(void *arg, const struct feed_batch *fb)
{
	if (!server_is_foreign(arg))
		check_applied(arg, fb);
	data_applied(arg, fb);
}

static void hook_message(void *arg, struct srv_message *m)
{
	struct sim_server *s = arg;
	if (m->kind == SRV_BACKUP) {
		backup_ask(s, m);
	} else if (m->kind == SRV_KEY_PAGE) {
		sim_archive_ask(s, m);
	} else if (m->kind == SRV_RECONFIG) {
		sim_say(s->sim, "server %u: its change of members is answered with %d", s->id, m->err);
		s->sim->check.changes += m->err == 0;
	}
}

/* ---- life ---- */

void server_init(struct sim *sim, uint32_t id)
{
	struct sim_server *s = &sim->servers[id];
	*s = (struct sim_server){ .sim = sim,
		.id = id,
		.core.run = run_core,
		.disk.run = run_log,
		.log.run = run_log,
		.store.run = run_store,
		.store_due.run = run_store,
		.meet.run = run_meet,
		.restart.run = run_restart,
		.start.run = run_start,
		.stop.run = run_stop,
		.stun.run = run_stun,
		.relapse.run = run_relapse,
		.awake.run = run_missed };
	s->clock_ms = 1000 + sim_draw(&sim->turns, 100000000);
	s->ppm = sim_draw_ppm(&sim->turns);
	s->wall_ms = SIM_WALL_MS + sim_draw(&sim->turns, 2000);
	for (uint32_t i = 0; i < SIM_SHARDS; i++)
		s->io[i].run = run_io;
	rt_list_init(&s->conns);
	rt_buf_init(&s->hello, 1 << 20);
}

void server_name_all(struct sim_server *s)
{
	uint32_t servers = 0;
	if (s->sim->edits.enabled) {
		edits_configure(s);
		return;
	}
	for (uint32_t id = 1; id <= s->sim->plan.servers; id++)
		if (id <= s->sim->plan.founders || s->sim->servers[id].p != NULL)
			servers |= 1u << id;
	data_configure(s, servers, 0);
}

static void machine_new(struct sim_server *s)
{
	struct sim *sim = s->sim;
	int32_t min_ms = sim->plan.timeout_ms, max_ms = 0;
	if (sim->plan.has_bad_handshakes) {
		min_ms = 3000 << sim_draw(&sim->faults, 3);
		max_ms = min_ms << sim_draw(&sim->faults, 2);
	}
	s->p = inproc_new(&(struct inproc_config){ .shards = SIM_SHARDS,
		.seed = rt_rand_u64(&sim->turns),
		.random = true,
		.server_id = s->id,
		.timeout_min_ms = min_ms,
		.timeout_max_ms = max_ms,
		.read_only_mode = sim->plan.has_bad_handshakes,
		.writes_in_flight = sim->plan.writes_in_flight,
		.writes_in_flight_all = sim->plan.writes_in_flight_all,
		.history_bytes = sim->plan.history_bytes,
		.renew_steps = sim->plan.renew_steps,
		.key_steps = sim->plan.renew_steps,
		.reconfig_enabled = true,
		.archived_root = keys_are_used(sim) ? SIM_KEYS_ROOT : NULL,
		.backup_access = SRV_BACKUP_SUPER,
		.stopped = true,
		.send = hook_send,
		.logs = hook_logs,
		.applies = hook_applies,
		.applied = hook_applied,
		.effects = hook_effects,
		.install = data_install,
		.begin_iteration = data_begin_turn,
		.end_iteration = data_end_turn,
		.message = hook_message,
		.stands_in = true,
		.preempts = true,
		.arg = s });
	s->p->damaged =
		true; /* it does not count until it has an ensemble, and all of its log */
	data_new(s);
}

void server_start(struct sim_server *s)
{
	struct sim *sim = s->sim;
	if (s->runs || edits_is_retired(s))
		return;
	sim_cancel(sim, &s->start);
	sim_say(sim, "server %u starts", s->id);
	if (s->p == NULL) {
		machine_new(s);
		server_name_all(s);
		bool old = sim->plan.old && s->id <= sim->plan.founders && sim_draw(&sim->turns, 2);
		s->p->config.level_max = old ? DISK_OLDEST_LEVEL : DISK_LEVEL;
	}
	/* an upgrade comes with a restart */
	if (sim_draw(&sim->turns, 3) == 0)
		s->p->config.level_max = DISK_LEVEL;
	struct admit_hooks hooks = net_hooks(s);
	s->runs = true;
	s->starts++;
	s->broken = false;
	s->reads = (struct sim_reads){ 0 };
	s->handovers = 0;
	s->leads = 0;
	s->paused_until_us = 0;
	if (data_open(s, &hooks)) {
		run_meet(sim, &s->meet);
		return;
	}
	server_crash(s, SIM_KILLED);
	sim_after(sim, &s->start, sim_draw(&sim->disk, SECOND));
}

/* No process has this server's id any more. */
static void vacate(struct sim_server *s)
{
	struct sim *sim = s->sim;
	s->up = s->runs = false;
	timeline_mark(sim, s->id, SIM_DOWN, 0);
	s->leads = 0;
	net_server_down(s);
	s->paused_until_us = 0;
	run_missed(sim, &s->awake);
	struct sim_event *own[] = { &s->awake, &s->core, &s->disk, &s->log, &s->store,
		&s->store_due, &s->meet, &s->restart };
	for (size_t i = 0; i < sizeof own / sizeof own[0]; i++)
		sim_cancel(sim, own[i]);
	for (uint32_t i = 0; i < SIM_SHARDS; i++)
		sim_cancel(sim, &s->io[i]);
}

void server_crash(struct sim_server *s, enum sim_end how)
{
	struct sim *sim = s->sim;
	if (!s->runs)
		return;
	sim_say(sim, "server %u %s", s->id, how == SIM_STOPPED ? "ends" : "crashes");
	sim->check.crashes += how != SIM_STOPPED;
	if (s->up) {
		state_check(node_state(s->p->node));
		if (how == SIM_STOPPED)
			sim_archive_drain(s);
		data_end(s, how);
		inproc_kill(s->p, 0, 0);
		reconfig_end(s);
		backup_end(s);
	}
	data_close(s);
	if (how == SIM_POWER)
		data_power_fails(s);
	vacate(s);
}

void server_replace(struct sim_server *s)
{
	struct sim *sim = s->sim;
	struct sim_server *old = &sim->servers[SIM_REPLACED];
	ASSERT(s->up && s->missed == NULL);
	sim_say(sim, "server %u is replaced, and its old process runs on", s->id);
	sim->check.replaced++;
	server_done(old);
	recorder_close(s);
	recorder_free(s);
	audit_free(s);
	sim_archive_free(s);
	reconfig_end(s);
	backup_end(s);
	*old = (struct sim_server){ .sim = sim,
		.id = s->id,
		.p = s->p,
		.data = s->data,
		.up = true,
		.clock_ms = s->clock_ms,
		.ppm = s->ppm,
		.wall_ms = s->wall_ms,
		.snapshot_zxid = s->snapshot_zxid,
		.overflow_revision = s->overflow_revision };
	for (uint32_t i = 0; i < SIM_SHARDS; i++)
		old->io[i].run = run_io;
	old->p->config.stands_in = old->p->config.preempts = false;
	old->p->config.message = NULL;
	data_adopt(old);
	rt_list_init(&old->conns);
	rt_list_move(&old->conns, &s->conns);
	rt_list_each (&old->conns, it, next)
		rt_list_entry(it, struct sim_conn, link)->server = old;
	vacate(s);
	machine_new(s);
	s->p->config.level_max = old->p->config.level_max;
	s->clock_ms = 1000 + sim_draw(&sim->turns, 100000000);
	server_name_all(s);
	operator_wipe(s);
}

void server_pause(struct sim_server *s, int64_t for_us)
{
	sim_say(s->sim, "server %u stands still for %lld ms", s->id, (long long)(for_us / MS));
	timeline_mark(s->sim, s->id, SIM_PAUSED, 0);
	/* A thread may have read the clock just before. That matters only if it then reads input: after any other
	 * reading of the clock, a pause merely delays output, as the network does. */
	for (uint32_t i = 0; i < SIM_SHARDS && s->up && s->paused_until_us <= s->sim->now_us; i++)
		s->p->io[i].paused_ms = for_us >> i & 1 ? server_clock_ms(s, s->sim->now_us) : 0;
	/* never shorter than was said: what has been put off until then keeps its order */
	if (s->paused_until_us < s->sim->now_us + for_us)
		s->paused_until_us = s->sim->now_us + for_us;
	s->calm_us = s->paused_until_us;
	if (s->sim->trouble_us < s->paused_until_us)
		s->sim->trouble_us = s->paused_until_us;
}

void server_hand_over(struct sim_server *s)
{
	if (!s->up || s->paused_until_us > s->sim->now_us)
		return;
	sim_say(s->sim, "server %u hands over", s->id);
	inproc_peer(server_now(s), NODE_HAND_OVER, 0, (struct rt_slice){ 0 });
	server_look(s);
}

void server_stop_shards(struct sim_server *s)
{
	if (!s->up || s->paused_until_us > s->sim->now_us)
		return;
	for (uint32_t i = 0; i < SIM_SHARDS; i++) {
		struct inproc_loop *loop = &s->p->io[i];
		inproc_begin(server_now(s), i);
		loop->runs = true;
		shard_stop(&loop->shard);
		loop->runs = false;
	}
	end_turn(s);
}

void server_done(struct sim_server *s)
{
	if (s->p == NULL)
		return;
	if (is_replaced(s)) {
		inproc_kill(s->p, 0, 0);
		data_close(s);
		net_flush(s);
		for (uint32_t i = 0; i < SIM_SHARDS; i++)
			sim_cancel(s->sim, &s->io[i]);
	}
	server_crash(s, SIM_POWER);
	rt_buf_done(&s->hello);
	data_free(s);
	inproc_free(s->p);
}

uint32_t server_members(struct sim *sim)
{
	const struct sim_server *l = server_leader(sim);
	struct rt_slice address;
	uint32_t mask = 0, id;
	for (uint32_t i = 0; l != NULL && node_member_at(l->p->node, i, &id, &address); i++)
		mask |= 1u << id;
	return mask;
}

struct sim_server *server_leader(struct sim *sim)
{
	struct sim_server *best = NULL;
	for (uint32_t id = 1; id <= sim->plan.servers; id++) {
		struct sim_server *s = &sim->servers[id];
		if (s->leads != 0 && (best == NULL || s->leads > best->leads))
			best = s;
	}
	return best;
}

bool server_in_contact(const struct sim_server *s)
{
	struct sim *sim = s->sim;
	const struct sim_server *l = server_leader(sim);
	return l != NULL && !is_replaced(s) && sim->now_us - sim->trouble_us > 2 * SECOND &&
	       (l == s || (sim->links[s->id][l->id].open && sim->links[l->id][s->id].open));
}
