/* Barriers:
 *
 *   - nobody passes a single barrier that was set all the while, and everybody passes once it is lifted
 *   - nobody enters a double barrier before enough members have stood there together
 *   - of members that are sure of their sessions, none enters while one of another round is at work, and none leaves
 *     while one of its own round is */
#include "tests/sim/sim_recipes.h"

#include <stdio.h>

#include "recipes/include/pando/barrier.h"
#include "schema/runtime/rt_mem.h"

#define GATE "/gate"
#define ROUNDS "/rounds"
#define READY ROUNDS "/ready"

/* ---- single ---- */

struct waiter {
	struct program program;
	bool waiting, changing, setting;
	int64_t waiting_zxid, changing_zxid; /* from which on the result must have been true once */
};

static bool gate_was(const struct program *p, bool set, int64_t since_zxid)
{
	for (int64_t zxid = since_zxid; zxid != INT64_MAX;
		zxid = program_next_change(p, GATE, zxid))
		if ((program_node(p, GATE, zxid) != NULL) == set)
			return true;
	return false;
}

static void on_passed(struct pando *handle, int result, void *arg)
{
	struct waiter *w = arg;
	w->waiting = false;
	if (!program_gets_result(arg, "wait", result) || result != PANDO_OK)
		return;
	if (!gate_was(arg, false, w->waiting_zxid))
		program_fail(arg, "it passes, though the barrier was never lifted");
	w->program.sim->check.barriers++;
	program_serve(arg);
}

static void on_changed(struct pando *handle, int result, void *arg)
{
	struct waiter *w = arg;
	w->changing = false;
	if (program_gets_result(arg, w->setting ? "set" : "lift", result) && result == PANDO_OK &&
		!gate_was(arg, w->setting, w->changing_zxid))
		program_fail(arg, "its %s has had no effect", w->setting ? "set" : "lift");
}

static void waiter_act(struct program *p)
{
	struct waiter *w = (struct waiter *)p;
	int rc = PANDO_OK;
	if (!w->waiting && !program_rests(p)) {
		w->waiting = true;
		w->waiting_zxid = program_seen_zxid(p);
		rc = pando_barrier_wait_async(
			p->handle, GATE, program_draw_timeout_ms(p), on_passed, w);
	} else if (!w->changing &&
		   (program_all_is_well(p) ? program_node(p, GATE, MTREE_NOW) != NULL
					   : program_draw(p, 4) == 0)) {
		w->changing = true;
		w->changing_zxid = p->sim->check.model.zxid;
		w->setting = !program_all_is_well(p) && program_draw(p, 3) != 0;
		rc = (w->setting ? pando_barrier_set_async : pando_barrier_lift_async)(
			p->handle, GATE, program_draw_timeout_ms(p), on_changed, w);
	}
	ASSERT(rc == PANDO_OK);
}

static void waiter_close(struct program *p) {}

const struct recipe barrier_recipe = { "barrier", sizeof(struct waiter), waiter_act, waiter_close };

/* ---- double ---- */

struct member {
	struct program program;
	struct pando_double_barrier *barrier;
	enum { OUT, ENTERING, WORKING, LEAVING } phase;
	int64_t entering_zxid, session_id;
	int64_t round; /* the czxid of the READY that let it in; 0 if it was not sure of its session then */
};

static uint32_t count_programs(const struct program *p, uint32_t servers)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < RECIPE_CLIENTS; i++) {
		const struct sim_client *c = &p->sim->clients[i];
		count += c->kind == CLIENT_HOLDER && (servers >> c->only & 1);
	}
	return count;
}

static uint32_t members_needed(const struct program *p)
{
	uint32_t all = count_programs(p, UINT32_MAX),
		 wanted = 2 + recipes_constant(p->sim, "count", 3);
	return wanted < all ? wanted : all;
}

static void check_enough(const struct member *m)
{
	const struct program *p = &m->program;
	for (int64_t zxid = p->sim->check.model.zxid; zxid > m->entering_zxid; zxid--) {
		const struct mtree_state *dir = program_node(p, ROUNDS, zxid);
		int32_t others = program_node(p, READY, zxid) != NULL;
		if (dir != NULL && dir->stat.num_children - others >= (int32_t)members_needed(p))
			return;
	}
	program_fail(p, "it enters, though %u members were never there", members_needed(p));
}

/* The name of the newest node of its session. */
static struct rt_slice own_name(const struct member *m)
{
	const struct mtree *tree = &m->program.sim->check.model.tree;
	struct rt_slice *paths = mtree_children(tree, rt_slice_str(ROUNDS), MTREE_NOW),
			*own = paths;
	while (own->p != NULL &&
		mtree_get(tree, *own, MTREE_NOW)->stat.ephemeral_owner != m->session_id)
		own++;
	if (own->p == NULL)
		program_fail(&m->program, "it is in, and has no node");
	struct rt_slice name = rt_slice_of(own->p + sizeof ROUNDS, own->len - sizeof ROUNDS);
	rt_free(paths);
	return name;
}

static int64_t round_of(const struct member *m)
{
	const struct program *p = &m->program;
	struct rt_slice name = own_name(m);
	int64_t round = 0;
	for (int64_t zxid = m->entering_zxid; zxid != INT64_MAX;
		zxid = program_next_change(p, READY, zxid)) {
		const struct mtree_state *ready = program_node(p, READY, zxid);
		if (ready != NULL &&
			memmem(ready->data.p, ready->data.len, name.p, name.len) != NULL)
			round = ready->stat.czxid;
	}
	if (round == 0)
		program_fail(p, "it enters, though no round has named it");
	return round;
}

static void check_nobody_works(const struct member *m, bool same_round)
{
	for (uint32_t i = 0; i < RECIPE_CLIENTS; i++) {
		const struct member *other = (const struct member *)program_peer(&m->program, i);
		if (other != NULL && other->phase == WORKING && other->round != 0 &&
			(other->round == m->round) == same_round &&
			program_is_sure(&m->program, &other->program, other->session_id))
			program_fail(&m->program,
				"it %s round %lld while client %u works in round %lld",
				same_round ? "leaves" : "enters", (long long)m->round, i,
				(long long)other->round);
	}
}

static bool is_notified(struct member *m, const char *call, int result)
{
	m->phase = OUT;
	return m->barrier != NULL && program_gets_result(&m->program, call, result) &&
	       result == PANDO_OK;
}

static void on_entered(struct pando *handle, int result, void *arg)
{
	struct member *m = arg;
	if (!is_notified(m, "enter", result))
		return;
	check_enough(m);
	m->phase = WORKING;
	m->session_id = pando_session_id(handle);
	m->round = program_is_sure(arg, arg, m->session_id) ? round_of(m) : 0;
	if (m->round != 0)
		check_nobody_works(m, false);
}

static void on_left(struct pando *handle, int result, void *arg)
{
	struct member *m = arg;
	if (!is_notified(m, "leave", result))
		return;
	check_nobody_works(m, true);
	m->program.sim->check.barriers++;
	program_serve(arg);
}

static void member_close(struct program *p)
{
	struct member *m = (struct member *)p;
	struct pando_double_barrier *barrier = m->barrier;
	m->barrier = NULL;
	m->phase = OUT;
	pando_double_barrier_free(barrier);
}

/* It goes on when it has been served, since the others need it. */
static void member_act(struct program *p)
{
	struct member *m = (struct member *)p;
	bool well = program_all_is_well(p);
	if (!well && program_draw(p, 64) == 0)
		member_close(p);
	if (m->barrier == NULL)
		m->barrier = pando_double_barrier_new(p->handle, ROUNDS, members_needed(p), NULL);
	ASSERT(m->barrier != NULL);
	int rc = PANDO_OK;
	if (m->phase == OUT) {
		m->phase = ENTERING;
		m->entering_zxid = p->sim->check.model.zxid;
		rc = pando_double_barrier_enter_async(
			m->barrier, program_draw_timeout_ms(p), on_entered, m);
	} else if (m->phase == WORKING && (well || program_draw(p, 2) == 0)) {
		m->phase = LEAVING;
		rc = pando_double_barrier_leave_async(
			m->barrier, program_draw_timeout_ms(p), on_left, m);
	} else if (well && count_programs(p, server_members(p->sim)) < members_needed(p)) {
		program_serve(p); /* too many are tied to servers that have left the ensemble */
	}
	ASSERT(rc == PANDO_OK);
}

const struct recipe double_barrier_recipe = { "double barrier", sizeof(struct member), member_act,
	member_close };
