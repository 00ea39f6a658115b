/* The raft core under everything that can happen to it, one run a seed:
 *
 *     sim_raft [--from SEED] [--count N] [--verbose]
 *
 * Three to five servers, later others, on slow and lossy networks and disks, with clocks of their own; they crash,
 * lose what was not synced, find damage, are cut off, are told to hand over, to change members, to drop their log.
 * What must hold is asserted by raft_world.h. Then everything is mended, and the ensemble must go on: a new entry is
 * committed and on every member, and every read answered.
 *
 * How much of each happens is drawn for each run, so that some have a quiet network and much of one thing. A failed
 * run says its seed; with --verbose it tells what was done.
 *
 * Whatever a follower commits first must be on the disks of a quorum, and elections must end even if syncs always take
 * several election timeouts. A quarter of the runs have syncs that vary. They turn off both of the server's remedies
 * for failing elections, which would hide defects in the election itself. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/raft_world.h"

#define FAULTS_MS 4000
#define HEAL_MS 60000
#define HEAL_SYNCS 1000 /* who is behind may get one entry with each */

enum act {
	ACT_PROPOSE,
	ACT_READ,
	ACT_CRASH,
	ACT_BOUNCE,
	ACT_START,
	ACT_DAMAGE,
	ACT_CUT,
	ACT_HEAL,
	ACT_CHANGE,
	ACT_TRANSFER,
	ACT_SAVE,
	ACT_HINT,
	ACT_STALL,
	ACT_DEPOSE,
	ACTS
};
static const char *const act_names[ACTS] = { "propose", "read", "crash", "bounce", "start",
	"damage", "cut", "heal", "change", "transfer", "save", "hint", "stall", "depose" };

struct sim {
	struct world w;
	struct rt_rand
		acts; /* one source for each purpose: a draw in one does not move the others */
	struct rt_rand net;
	struct rt_rand disk;
	uint32_t weights[ACTS];
	uint32_t weight_all;
	uint32_t delay_ms;
	uint32_t lose_percent;
	uint32_t twice_percent;
	bool in_order;
	uint32_t disk_ms;
	uint32_t mended_disk_ms; /* when all else is well again */
	uint32_t pause_ms;       /* between two acts */
	bool cut[WORLD_SERVERS][WORLD_SERVERS];
	int64_t last_ms[WORLD_SERVERS][WORLD_SERVERS]; /* of a link that keeps the order */
	int64_t stalled_ms[WORLD_SERVERS];
	/* The sync under way: until when, and up to which write. What comes meanwhile waits for the next one. */
	int64_t synced_ms[WORLD_SERVERS];
	uint64_t syncing[WORLD_SERVERS];
	bool far;             /* leaders announce their durable index to every follower */
	uint32_t voters_min; /* of any configuration that there was */
	int64_t faults_end_ms;
	uint64_t steps;
};

static uint64_t seed;
static bool verbose;
static uint64_t steps_most, total_chosen, total_reads, total_terms, total_changes, total_damages,
	total_installs, total_follower_commits;

static const struct sim *running;

static const char *const roles[] = { "down", "follower", "pre-candidate", "candidate", "leader" };

/* With --verbose: who has become what. */
static void show_changes(const struct world *w)
{
	static struct raft_status was[WORLD_SERVERS];
	for (uint32_t id = 1; id < WORLD_SERVERS; id++) {
		const struct raft_status *now = &w->servers[id].status;
		if (now->role != was[id].role || now->term != was[id].term ||
			now->members_index != was[id].members_index ||
			now->mending != was[id].mending)
			printf("%lld ms: %u %s, term %llu, last %llu:%llu, members@%llu%s%s\n",
				(long long)w->now_ms, id, roles[now->role],
				(unsigned long long)now->term, (unsigned long long)now->last_index,
				(unsigned long long)now->last_term,
				(unsigned long long)now->members_index, now->joint ? " joint" : "",
				now->mending ? " mends" : "");
		was[id] = *now;
	}
}

static void show(const struct world *w)
{
	printf("%lld ms, committed %llu\n", (long long)w->now_ms,
		(unsigned long long)w->safety.applied);
	for (uint32_t id = 1; id < WORLD_SERVERS; id++) {
		const struct world_server *x = &w->servers[id];
		const struct raft_status *st = &x->status;
		if (!x->exists)
			continue;
		printf("  %u %s term %llu last %llu:%llu committed %llu members@%llu%s%s%s, log from %llu, reads %u\n",
			id, roles[x->raft != NULL ? st->role : 0], (unsigned long long)st->term,
			(unsigned long long)st->last_index, (unsigned long long)st->last_term,
			(unsigned long long)st->committed, (unsigned long long)st->members_index,
			st->joint ? " joint" : "", st->mending ? " mends" : "",
			st->installing ? " installs" : "", (unsigned long long)x->log_index,
			x->read_count);
		struct raft_peer_status p;
		for (uint32_t i = 1; i < WORLD_SERVERS && x->raft != NULL; i++)
			if (raft_peer_status(x->raft, i, &p))
				printf("    %u: progress %d match %llu votes %u%s transfer %llu\n",
					i, p.progress, (unsigned long long)p.match, p.votes,
					p.mending ? " mends" : "", (unsigned long long)p.transfer);
	}
}

static void failed(const char *file, int line, const char *what)
{
	if (verbose)
		show(&running->w);
	printf("seed %llu failed: %s:%d: %s\nsim_raft --from %llu --count 1 --verbose\n",
		(unsigned long long)seed, file, line, what, (unsigned long long)seed);
	fflush(stdout);
	_Exit(1);
}

static uint32_t below(struct rt_rand *r, uint32_t n) { return (uint32_t)rt_rand_below(r, n); }

/* By the time of arrival, and behind what arrives at the same time. */
static void put_on_its_way(struct world *w, struct world_message *m)
{
	struct rt_list *at = w->net.prev;
	while (at != &w->net && rt_list_entry(at, struct world_message, link)->at_ms > m->at_ms)
		at = at->prev;
	rt_list_append(at->next, &m->link);
}

static void on_sent(struct world *w, struct world_message *m)
{
	struct sim *s = (struct sim *)w->arg;
	bool gone = m->to >= WORLD_SERVERS || s->cut[m->from][m->to] ||
		    below(&s->net, 100) < s->lose_percent;
	int64_t at = w->now_ms + 1 + below(&s->net, s->delay_ms);
	if (below(&s->net, 200) == 0)
		at += below(&s->net, 20 * s->delay_ms);
	if (gone) {
		rt_free(m);
		return;
	}
	int64_t *last = &s->last_ms[m->from][m->to];
	if (s->in_order)
		at = at > *last ? at : *last;
	*last = at;
	m->at_ms = at;
	put_on_its_way(w, m);
	if (below(&s->net, 100) >= s->twice_percent)
		return;
	struct world_message *copy = world_copy(m);
	copy->at_ms += below(&s->net, 10 * s->delay_ms);
	put_on_its_way(w, copy);
}

/* ---- acts ---- */

static uint32_t any(struct sim *s, bool up)
{
	uint32_t from = below(&s->acts, WORLD_SERVERS);
	for (uint32_t i = 0; i < WORLD_SERVERS; i++) {
		const struct world_server *x = &s->w.servers[(from + i) % WORLD_SERVERS];
		if (x->exists && (x->raft != NULL) == up)
			return x->id;
	}
	return 0;
}

static uint32_t leader(const struct sim *s)
{
	uint32_t id = 0;
	for (uint32_t i = 1; i < WORLD_SERVERS; i++) {
		const struct world_server *x = &s->w.servers[i];
		if (x->raft != NULL && x->status.role == RAFT_LEADER &&
			(id == 0 || x->status.term > s->w.servers[id].status.term))
			id = i;
	}
	return id;
}

static void crash(struct sim *s, uint32_t id)
{
	uint32_t some = below(&s->disk, 2), whole = below(&s->disk, 4), part = below(&s->disk, 5);
	world_crash(&s->w, id, some * whole, some * part);
	s->syncing[id] = 0;
	for (uint32_t i = 1; i < WORLD_SERVERS; i++) {
		if (s->w.servers[i].raft == NULL || below(&s->acts, 3) == 0)
			continue;
		raft_disconnected(world_begin(&s->w, i), id);
		world_end(&s->w, i);
	}
}

static bool mends(const struct world_server *x)
{
	return x->damaged || x->hard_state.mend_index != 0 || x->status.mending;
}

/* Only what an ensemble can survive: one server at a time, never one of two. */
static bool survives_damage(const struct sim *s)
{
	for (uint32_t i = 1; i < WORLD_SERVERS; i++) {
		const struct world_server *o = &s->w.servers[i];
		if (o->exists && (mends(o) || o->status.joint))
			return false;
	}
	return s->voters_min >= 3;
}

static void lose_log(struct sim *s, uint32_t id, uint64_t from, uint64_t term)
{
	total_damages++;
	world_damage(&s->w, id, from, term);
	world_start(&s->w, id);
	if (verbose)
		printf("  server %u lost its log from %llu on\n", id, (unsigned long long)from);
}

static void damage(struct sim *s, uint32_t id)
{
	const struct world_server *x = &s->w.servers[id];
	if (!survives_damage(s))
		return;
	uint64_t last = x->log_index + x->log_count;
	uint64_t from = last + 1 - below(&s->disk, x->log_count + 1);
	lose_log(s, id, from, rt_rand_below(&s->disk, x->hard_state.term + 1));
}

static void cut(struct sim *s)
{
	uint32_t side = below(&s->acts, 1u << WORLD_SERVERS), ways = 1 + below(&s->acts, 3);
	if (below(&s->acts,
		    2)) { /* the leader, with one other at most: what it has given out stays where it is */
		memset(s->cut, 0, sizeof s->cut);
		side = 1u << leader(s) | 1u << below(&s->acts, WORLD_SERVERS);
	}
	for (uint32_t a = 0; a < WORLD_SERVERS; a++)
		for (uint32_t b = 0; b < WORLD_SERVERS; b++)
			if ((side >> a & 1) && !(side >> b & 1)) {
				s->cut[a][b] = s->cut[a][b] || (ways & 1);
				s->cut[b][a] = s->cut[b][a] || (ways & 2);
			}
}

static void change(struct sim *s)
{
	uint32_t l = leader(s), n = 0;
	if (l == 0)
		return;
	struct raft_member list[WORLD_SERVERS];
	struct raft_peer_status p;
	for (uint32_t id = 1; id < WORLD_SERVERS; id++) {
		bool was = id == l || raft_peer_status(s->w.servers[l].raft, id, &p);
		uint8_t votes = was && (id == l || p.votes & RAFT_VOTER) ? RAFT_VOTER : 0;
		uint32_t what = below(&s->acts, 8);
		if (what == 0 && was)
			continue;
		if (!was && (what > 1 || s->w.servers[id].exists))
			continue;
		if (!s->w.servers[id].exists)
			world_join(&s->w, id);
		list[n++] = (struct raft_member){ id, what == 1 ? votes ^ RAFT_VOTER : votes,
			rt_slice_str("where it is") };
	}
	/* the leader refuses what it knows to be without a majority; of the newest damage it does not know */
	uint32_t voters = 0, able = 0;
	for (uint32_t i = 0; i < n; i++) {
		voters += list[i].votes;
		able += list[i].votes && !mends(&s->w.servers[list[i].id]);
	}
	if (2 * able <= voters && able < voters)
		return;
	enum raft_answer a = raft_change(world_begin(&s->w, l), list, n);
	world_end(&s->w, l);
	total_changes += a == RAFT_DONE;
	if (a == RAFT_DONE && voters < s->voters_min)
		s->voters_min = voters;
	if (!verbose)
		return;
	printf("  leader %u:", l);
	for (uint32_t i = 0; i < n; i++)
		printf(" %u%s", list[i].id, list[i].votes ? "" : "(learns)");
	printf(": answer %d\n", a);
}

static void run_until(struct sim *s, int64_t end_ms);

/* Cuts the servers in the mask off from all others, and heals every other link. */
static void isolate(struct sim *s, uint32_t side)
{
	for (uint32_t a = 0; a < WORLD_SERVERS; a++)
		for (uint32_t b = 0; b < WORLD_SERVERS; b++)
			s->cut[a][b] = (side >> a & 1) != (side >> b & 1);
}

/* Replaces the leader before it notices, and gives it a companion that reads and writes: one that was cut off with it,
 * or one that has lost its memory of the new term. Independent faults almost never line up like that. */
static void depose(struct sim *s, uint32_t companion)
{
	struct world *w = &s->w;
	uint32_t old = leader(s);
	bool forgets = below(&s->acts, 2);
	if (old == 0 || old == companion)
		return;
	const struct raft_status was = w->servers[old].status;
	isolate(s, 1u << old | (forgets ? 0 : 1u << companion));
	for (uint32_t id = 1; id < WORLD_SERVERS; id++) {
		if (w->servers[id].raft == NULL || !s->cut[id][old])
			continue;
		raft_disconnected(world_begin(w, id), old);
		world_end(w, id);
	}
	while (w->servers[old].status.role == RAFT_LEADER && w->safety.applied <= was.last_index &&
		w->now_ms < s->faults_end_ms)
		run_until(s, w->now_ms + 5);
	const struct world_server *x = &w->servers[companion];
	if (forgets && survives_damage(s) && x->saved.index <= was.last_index) {
		world_crash(w, companion, 0, 0);
		s->syncing[companion] = 0;
		lose_log(s, companion, was.last_index + 1, was.term);
		isolate(s, 1u << old | 1u << companion);
		s->cut[companion][old] = below(&s->acts, 2);
	}
	world_read(w, companion);
	world_forward(w, old, companion, rt_slice_str("stale"));
}

static void do_act(struct sim *s, enum act act)
{
	struct world *w = &s->w;
	uint32_t up = any(s, true), down = any(s, false);
	uint64_t value = rt_rand_u64(&s->acts);
	if (verbose && act > ACT_READ)
		printf("%lld ms: %s (up %u, down %u)\n", (long long)w->now_ms, act_names[act], up,
			down);
	if (act == ACT_HEAL)
		memset(s->cut, 0, sizeof s->cut);
	else if (act == ACT_CUT)
		cut(s);
	else if (act == ACT_CHANGE)
		change(s);
	else if (act == ACT_START && down != 0)
		world_start(&s->w, down);
	else if (act == ACT_DAMAGE && down != 0)
		damage(s, down);
	if (up == 0 || act == ACT_HEAL || act == ACT_CUT || act == ACT_CHANGE)
		return;
	if (act == ACT_PROPOSE)
		for (uint32_t i = 1; i < WORLD_SERVERS; i++) {
			if (w->servers[i].raft == NULL || w->servers[i].status.role != RAFT_LEADER)
				continue;
			raft_round_trip(w->servers[i].raft, s->far);
			world_forward(w, i, up, rt_slice_of(&value, 1 + value % 8));
		}
	else if (act == ACT_READ)
		world_read(w, up);
	else if (act == ACT_CRASH || act == ACT_BOUNCE)
		crash(s, up);
	else if (act == ACT_SAVE)
		world_save(w, up, below(&s->acts, 20));
	else if (act == ACT_DEPOSE)
		depose(s, up);
	else if (act == ACT_STALL)
		s->stalled_ms[up] = w->now_ms + below(&s->acts, 1500);
	if (act == ACT_BOUNCE) /* back before anybody noticed */
		world_start(&s->w, up);
	else if (act == ACT_HINT || act == ACT_TRANSFER) {
		struct raft *r = world_begin(w, up);
		if (act == ACT_HINT)
			raft_disconnected(r, any(s, below(&s->acts, 2)));
		else
			raft_transfer(r, below(&s->acts, 2) ? any(s, true) : RAFT_ANY_VOTER);
		world_end(w, up);
	}
}

/* ---- time ---- */

static int64_t wake_at(const struct sim *s, const struct world_server *x)
{
	if (x->wake_ms == INT64_MAX)
		return INT64_MAX;
	/* the world's first millisecond at which the server's clock says so */
	int64_t ms = ((x->wake_ms - x->clock_ms) * 100 + x->clock_percent - 1) / x->clock_percent;
	return ms > s->w.now_ms ? ms : s->w.now_ms;
}

/* When the disk is done with everything that was there when it began. */
static int64_t disk_at(struct sim *s, const struct world_server *x)
{
	if (rt_list_empty(&x->writes))
		return INT64_MAX;
	if (s->syncing[x->id] == 0) {
		s->syncing[x->id] = rt_list_entry(x->writes.prev, struct world_write, link)->number;
		uint32_t ms = x->id * s->disk_ms / 4;
		if (s->w.config.unstaggered)
			ms = ms / 2 + below(&s->disk, ms + 1);
		s->synced_ms[x->id] = s->w.now_ms + 1 + ms;
	}
	return s->synced_ms[x->id];
}

static void sync_all(struct sim *s, const struct world_server *x)
{
	uint64_t upto = s->syncing[x->id];
	s->syncing[x->id] = 0;
	while (!rt_list_empty(&x->writes) &&
		rt_list_entry(x->writes.next, struct world_write, link)->number <= upto)
		world_sync(&s->w, x->id);
}

/* Does what is due next at that server, when that is before *until; else says when. */
static bool server_step(struct sim *s, struct world_server *x, int64_t *until)
{
	struct world *w = &s->w;
	if (x->raft == NULL)
		return false;
	int64_t stalled = s->stalled_ms[x->id];
	int64_t disk_ms = disk_at(s, x), job_ms = INT64_MAX;
	if (!rt_list_empty(&x->jobs))
		job_ms = rt_list_entry(x->jobs.next, struct world_job, link)->at_ms + s->disk_ms;
	int64_t next = wake_at(s, x);
	next = disk_ms < next ? disk_ms : next;
	next = job_ms < next ? job_ms : next;
	next = next < stalled ? stalled : next;
	if (next > w->now_ms) {
		*until = next < *until ? next : *until;
		return false;
	}
	if (disk_ms <= w->now_ms) {
		sync_all(s, x);
	} else if (job_ms <= w->now_ms) {
		world_job(w, x->id);
	} else {
		world_begin(w, x->id);
		world_end(w, x->id);
	}
	return true;
}

static void run_until(struct sim *s, int64_t end_ms)
{
	struct world *w = &s->w;
	while (w->now_ms < end_ms) {
		int64_t next = end_ms;
		bool did = false;
		rt_list_each (&w->net, it, next_link) {
			struct world_message *m = rt_list_entry(it, struct world_message, link);
			if (m->at_ms >= next)
				break; /* nor does anything behind it come earlier */
			int64_t at = m->at_ms > s->stalled_ms[m->to] ? m->at_ms
								     : s->stalled_ms[m->to];
			if (at <= w->now_ms) {
				world_deliver(w, m);
				did = true;
				break; /* the list has changed */
			}
			next = at < next ? at : next;
		}
		for (uint32_t id = 1; id < WORLD_SERVERS && !did; id++)
			did = server_step(s, &w->servers[id], &next);
		s->steps++;
		ASSERT(s->steps < 400000); /* it comes to an end */
		if (verbose)
			show_changes(w);
		if (!did)
			w->now_ms = next;
	}
}

/* ---- a run ---- */

static void draw(struct sim *s)
{
	static const uint32_t most[ACTS] = { 60, 20, 5, 15, 15, 5, 4, 12, 8, 3, 10, 10, 3, 8 };
	struct rt_rand r;
	rt_rand_seed(&r, seed);
	world_init(&s->w, seed * 1000003);
	rt_rand_seed(&s->acts, rt_rand_u64(&r));
	rt_rand_seed(&s->net, rt_rand_u64(&r));
	rt_rand_seed(&s->disk, rt_rand_u64(&r));
	for (int i = 0; i < ACTS; i++) {
		s->weights[i] = below(&r, 3) == 0 && i > ACT_READ ? 0 : 1 + below(&r, most[i]);
		if (i == ACT_DEPOSE && below(&r, 3) != 0)
			s->weights[i] = 0; /* it leaves little time for the others */
		s->weight_all += s->weights[i];
	}
	s->delay_ms =
		1 + below(&r, below(&r, 2)
				      ? 20
				      : 120); /* slower than an election: then they never end */
	s->lose_percent = below(&r, 2) ? below(&r, 20) : 0;
	s->twice_percent = below(&r, 2) ? below(&r, 10) : 0;
	s->in_order = below(&r, 2);
	s->disk_ms = 1 + below(&r, below(&r, 2) ? 20 : 200);
	s->pause_ms = 5 + below(&r, 40);
	s->w.config.heartbeat_ms = 30;
	s->w.config.election_ms = 150;
	s->w.config.append_bytes = below(&r, 5) == 0 ? 1
						     : 20 + below(&r, 200); /* 1: entry by entry */
	s->w.config.window_bytes = 50 + below(&r, 2000);
	s->w.config.cache_bytes = below(&r, 2) ? below(&r, 1000) : 0;
	s->w.state_bytes = 1 + below(&r, 100);
	s->w.arg = s;
	s->w.sent = on_sent;
	for (uint32_t id = 1; id < WORLD_SERVERS; id++) {
		s->w.servers[id].clock_ms = below(&r, 100000);
		s->w.servers[id].clock_percent = 95 + below(&r, 11);
	}
	static const uint32_t sizes[] = { 1, 2, 3, 3, 4, 5, 5, 5 };
	s->voters_min = sizes[below(&r, 8)];
	/* a disk may be slow for good: up to eight elections for one sync */
	s->mended_disk_ms = below(&r, 2) ? 5 : below(&r, 600);
	/* A timeout that lengthens would hide elections that fail on such a disk. */
	s->w.config.fixed_timeout = below(&r, 2) == 0;
	s->far = below(&r, 2) == 0;
	/* So would staggering, in the end. Without either, only syncs that vary can break a lockstep. */
	s->w.config.unstaggered = s->w.config.fixed_timeout && seed % 2 == 1;
	world_found(&s->w, s->voters_min);
}

/* All members have that entry, nobody mends, no read waits. */
static bool is_whole(const struct sim *s, uint64_t index)
{
	uint32_t l = leader(s);
	struct raft_peer_status p;
	if (l == 0 || s->w.servers[l].now.index < index || s->w.servers[l].status.joint)
		return false;
	for (uint32_t id = 1; id < WORLD_SERVERS; id++) {
		const struct world_server *x = &s->w.servers[id];
		if (id != l && !raft_peer_status(s->w.servers[l].raft, id, &p))
			continue;
		if (x->now.index < index || x->status.mending || x->read_count > 0)
			return false;
	}
	return true;
}

static void heal(struct sim *s)
{
	struct world *w = &s->w;
	memset(s->cut, 0, sizeof s->cut);
	memset(s->stalled_ms, 0, sizeof s->stalled_ms);
	s->lose_percent = s->twice_percent = 0;
	s->delay_ms = 5;
	s->disk_ms = s->mended_disk_ms;
	for (uint32_t id = 1; id < WORLD_SERVERS; id++)
		if (w->servers[id].exists && w->servers[id].raft == NULL)
			world_start(w, id);
	int64_t end_ms = w->now_ms + HEAL_MS + HEAL_SYNCS * (int64_t)s->disk_ms;
	uint64_t index = 0;
	while (index == 0 || !is_whole(s, index)) {
		ASSERT(w->now_ms < end_ms); /* the ensemble goes on once nothing is in its way */
		run_until(s, w->now_ms + 200);
		uint32_t l = leader(s);
		/* again when a new leader does not have it */
		if (l != 0 && (index == 0 || w->servers[l].status.last_index < index))
			index = world_propose(w, l, rt_slice_str("healed"));
	}
}

static void run(void)
{
	struct sim *s = rt_calloc(1, sizeof *s);
	running = s;
	draw(s);
	s->faults_end_ms = s->w.now_ms + FAULTS_MS;
	while (s->w.now_ms < s->faults_end_ms) {
		run_until(s, s->w.now_ms + 1 + below(&s->acts, s->pause_ms));
		uint32_t at = below(&s->acts, s->weight_all), act = 0;
		for (; at >= s->weights[act]; act++)
			at -= s->weights[act];
		do_act(s, (enum act)act);
	}
	heal(s);
	total_chosen += s->w.safety.applied;
	total_terms += s->w.safety.leader_count;
	total_installs += s->w.installs;
	total_follower_commits += s->w.follower_commits;
	steps_most = s->steps > steps_most ? s->steps : steps_most;
	for (uint32_t id = 1; id < WORLD_SERVERS; id++)
		total_reads += s->w.servers[id].reads_answered;
	world_done(&s->w);
	rt_free(s);
}

int main(int argc, char **argv)
{
	uint64_t from = 1, count = 100;
	for (int i = 1; i < argc; i++) {
		if (strcmp(argv[i], "--verbose") == 0)
			verbose = true;
		else if (strcmp(argv[i], "--from") == 0 && i + 1 < argc)
			from = strtoull(argv[++i], NULL, 10);
		else if (strcmp(argv[i], "--count") == 0 && i + 1 < argc)
			count = strtoull(argv[++i], NULL, 10);
		else {
			fprintf(stderr, "usage: sim_raft [--from SEED] [--count N] [--verbose]\n");
			return 2;
		}
	}
	rt_set_panic_hook(failed);
	for (seed = from; seed < from + count; seed++)
		run();
	printf("%llu runs: %llu leaders, %llu entries committed, %llu reads answered, %llu changes of members, "
	       "%llu states handed over, %llu logs damaged, %llu commits by followers; at most %llu steps\n",
		(unsigned long long)count, (unsigned long long)total_terms,
		(unsigned long long)total_chosen, (unsigned long long)total_reads,
		(unsigned long long)total_changes, (unsigned long long)total_installs,
		(unsigned long long)total_damages, (unsigned long long)total_follower_commits,
		(unsigned long long)steps_most);
	return 0;
}
