/* Semaphores, read and write locks, and several locks as one. Of programs that are sure of their sessions:
 *
 *   - no more hold a semaphore than it has had leases since the last of them asked
 *   - a writer holds its lock alone, and readers share it only with readers, also after a downgrade
 *   - two sets of locks that overlap are never held together, and never deadlock
 *   - a fencing token is above those of all earlier holders that this one could not share with
 *   - pando_fence_is_current and pando_grant_holders name a holder, and never a token whose node is gone
 *   - a holder is asked to release it only if somebody has asked */
#include "tests/sim/sim_recipes.h"

#include <stdio.h>

#include "recipes/include/pando/grant.h"

#define SEMAPHORE "/semaphore"
/* Without a bound, an outage queues more than a slow link carries in the time that the end of a run allows. */
#define RESIZES_MAX 4
#define RWLOCK "/rwlock"
#define LEASES_MAX 3u
#define LOCKS 3u

struct grantee {
	struct program program;
	uint32_t resizes; /* that are unanswered */
	struct pando_grant *grant;
	bool again;     /* its option */
	bool writes;    /* it is a write lock */
	uint32_t locks; /* that it consists of: a mask */
	bool asked, only_now, has;
	uint32_t exclusive; /* while it has: locks that nobody else may hold */
	int64_t asked_zxid, session_id;
	uint64_t tenure; /* grows whenever its node changes */
	struct {
		bool open;
		uint64_t tenure; /* that it is about; 0 if it is about another's */
		bool was_over;
	} question;
};

static bool is_semaphore(const struct grantee *g) { return g->program.recipe == &semaphore_recipe; }
static bool has_one_node(const struct grantee *g) { return g->program.recipe != &locks_recipe; }
static const char *path_of(const struct grantee *g) { return is_semaphore(g) ? SEMAPHORE : RWLOCK; }

static struct last_grant *last_of(const struct grantee *g)
{
	struct recipes_check *k = g->program.sim->check.recipes;
	return is_semaphore(g) ? &k->semaphore : &k->rwlock;
}

/* 0: the number is in a node. */
static uint32_t fixed_leases(const struct sim *sim)
{
	return recipes_constant(sim, "leases", LEASES_MAX + 1);
}

static bool holds(const struct grantee *g, const struct grantee *other)
{
	return other != NULL && other->has &&
	       (holder_must_know(other->program.client, other->session_id) ||
		       program_is_sure(&g->program, &other->program, other->session_id));
}

/* ---- invariants ---- */

static uint32_t most_leases(const struct grantee *g)
{
	const struct program *p = &g->program;
	uint32_t most = fixed_leases(p->sim);
	for (int64_t zxid = g->asked_zxid; zxid != INT64_MAX;
		zxid = program_next_change(p, SEMAPHORE "/count", zxid)) {
		const struct mtree_state *count = program_node(p, SEMAPHORE "/count", zxid);
		if (count != NULL && rt_load32(count->data.p) > most)
			most = rt_load32(count->data.p);
	}
	return most;
}

static void check_others(const struct grantee *g)
{
	uint32_t holders = 1;
	for (uint32_t i = 0; i < RECIPE_CLIENTS; i++) {
		const struct grantee *other = (const struct grantee *)program_peer(&g->program, i);
		if (!holds(g, other))
			continue;
		holders++;
		if ((g->exclusive & other->locks) != 0 || (other->exclusive & g->locks) != 0)
			program_fail(&g->program, "it gets a lock that client %u has", i);
	}
	if (is_semaphore(g) && holders > most_leases(g))
		program_fail(&g->program, "%u holders share %u leases", holders, most_leases(g));
}

static void check_fence(const struct grantee *g)
{
	struct last_grant *last = last_of(g);
	const char *path = pando_grant_node(g->grant);
	const struct mtree_state *node = program_node(&g->program, path, MTREE_NOW);
	int64_t fence = pando_grant_fence(g->grant);
	if (node == NULL || node->stat.czxid != fence ||
		node->stat.ephemeral_owner != g->session_id)
		program_fail(
			&g->program, "%s is not its node with token %lld", path, (long long)fence);
	bool reads = !is_semaphore(g) && !g->writes;
	int64_t floor = reads ? last->exclusive_fence : last->fence;
	if (fence <= floor)
		program_fail(&g->program, "its token is %lld, after %lld", (long long)fence,
			(long long)floor);
	if (!reads)
		last->exclusive_fence = fence;
	if (fence > last->fence) {
		last->fence = fence;
		snprintf(last->node, sizeof last->node, "%s", path);
	}
}

static void check_revocation(const struct grantee *g)
{
	const struct mtree_state *node =
		program_node(&g->program, pando_grant_node(g->grant), MTREE_NOW);
	/* The second write puts the id back, which the holder may not have seen yet. */
	if (node != NULL && !rt_slice_is(node->data, "__REVOKE__") && node->stat.version < 2)
		program_fail(&g->program, "it is asked to let go, though nobody has asked");
}

/* ---- holding ---- */

static void release(struct grantee *g)
{
	g->asked = g->has = false;
	g->tenure++;
	if (program_draw(&g->program, 4) != 0) {
		pando_grant_drop(g->grant);
		return;
	}
	pando_grant_free(g->grant);
	g->grant = NULL;
}

static void taken(struct grantee *g)
{
	struct program *p = &g->program;
	if (!g->asked || g->has)
		program_fail(p, "it gets what it has not asked for");
	g->has = true;
	g->tenure++;
	g->session_id = pando_session_id(p->handle);
	g->exclusive = g->writes ? g->locks : 0;
	if (holds(g, g))
		check_others(g);
	if (holds(g, g) && has_one_node(g))
		check_fence(g);
	p->sim->check.grants++;
	program_serve(p);
	if (program_all_is_well(p) || program_draw(p, 8) == 0)
		release(g);
}

static void on_grant(struct pando_grant *grant, enum pando_grant_event event, void *arg)
{
	struct grantee *g = arg;
	int result = pando_grant_result(grant);
	if (result == PANDO_NO_NODE && is_semaphore(g) && fixed_leases(g->program.sim) == 0)
		result = PANDO_OK; /* nobody has set the number yet */
	if (result == PANDO_CONNECTION_LOST && g->only_now)
		result = PANDO_TIMED_OUT; /* a try gives up in an outage */
	static const char *const names[] = { "", "taken", "doubt", "sure", "lost", "asked",
		"failed" };
	if (!program_gets_result(&g->program, names[event], result))
		return;
	if (event == PANDO_GRANT_TAKEN) {
		taken(g);
	} else if (event == PANDO_GRANT_ASKED) {
		check_revocation(g);
		release(g);
	} else if (event == PANDO_GRANT_LOST || event == PANDO_GRANT_FAILED) {
		g->has = false;
		g->tenure++;
		g->only_now = g->only_now && event == PANDO_GRANT_FAILED;
		g->asked = g->again && !g->only_now;
	}
}

/* Two of the three, in either order. */
static struct pando_grant *locks_new(struct grantee *g, const struct pando_grant_options *options)
{
	struct pando_grant *parts[2];
	uint32_t number = program_draw(&g->program, LOCKS), step = 1 + program_draw(&g->program, 2);
	g->locks = 0;
	for (size_t i = 0; i < 2; i++, number = (number + step) % LOCKS) {
		char path[16];
		snprintf(path, sizeof path, "/set/%u", number);
		parts[i] = (number == 0 ? pando_leader_new : pando_lock_new)(
			g->program.handle, path, NULL);
		g->locks |= 1u << number;
	}
	return pando_all_new(parts, 2, options);
}

static void make_grant(struct grantee *g)
{
	struct program *p = &g->program;
	g->again = program_draw(p, 2);
	struct pando_grant_options options = { .fn = on_grant, .arg = g, .again = g->again };
	g->writes = !has_one_node(g) || (!is_semaphore(g) && program_draw(p, 2));
	g->locks = 1;
	if (is_semaphore(g))
		g->grant = pando_semaphore_new(
			p->handle, SEMAPHORE, (int)fixed_leases(p->sim), &options);
	else if (has_one_node(g))
		g->grant = (g->writes ? pando_write_lock_new : pando_read_lock_new)(
			p->handle, RWLOCK, &options);
	else
		g->grant = locks_new(g, &options);
	ASSERT(g->grant != NULL);
}

static void ask(struct grantee *g)
{
	struct program *p = &g->program;
	if (g->grant == NULL)
		make_grant(g);
	g->asked = true;
	g->asked_zxid = p->sim->check.model.zxid;
	g->only_now = !program_all_is_well(p) && program_draw(p, 6) == 0;
	int rc = g->only_now ? pando_grant_ask_now(g->grant) : pando_grant_ask(g->grant);
	ASSERT(rc == PANDO_OK);
}

static void downgrade(struct grantee *g)
{
	int rc = pando_write_lock_to_read(g->grant);
	ASSERT(rc == PANDO_OK);
	g->exclusive = 0;
	g->tenure++;
}

/* ---- questions ---- */

static bool held_throughout(const struct grantee *g)
{
	return g->question.tenure == g->tenure && holds(g, g);
}

static void on_done(struct pando *handle, int result, void *arg)
{
	(void)program_gets_result(
		arg, "resize or revoke", result == PANDO_NO_NODE ? PANDO_OK : result);
}

static void on_resized(struct pando *handle, int result, void *arg)
{
	((struct grantee *)arg)->resizes--;
	on_done(handle, result, arg);
}

static void resize(struct grantee *g)
{
	int leases = 1 + (int)program_draw(&g->program, LEASES_MAX);
	if (g->resizes == RESIZES_MAX)
		return;
	int rc = pando_semaphore_resize_async(
		g->program.handle, SEMAPHORE, leases, PANDO_FOREVER, on_resized, g);
	g->resizes += rc == PANDO_OK;
}

static void on_fence_checked(struct pando *handle, int result, void *arg)
{
	struct grantee *g = arg;
	g->question.open = false;
	if (!program_gets_result(arg, "fence", result == PANDO_NO_NODE ? PANDO_OK : result))
		return;
	if (result == PANDO_OK && g->question.was_over)
		program_fail(arg, "a token is called current after its node was deleted");
	if (result == PANDO_NO_NODE && held_throughout(g))
		program_fail(arg, "its own token is not called current");
}

static void on_holders(struct pando *handle, int result, struct pando_holders *all, void *arg)
{
	struct grantee *g = arg;
	g->question.open = false;
	if (program_gets_result(arg, "holders", result) && result == PANDO_OK) {
		bool listed = !held_throughout(g);
		for (size_t i = 0; i < all->held && !listed; i++)
			listed = all->holders[i].fence == pando_grant_fence(g->grant) &&
				 all->holders[i].session == g->session_id;
		if (!listed)
			program_fail(arg, "it is not listed among the %zu holders", all->held);
		if (all->held > 0 && g->asked && !g->has)
			(void)pando_grant_revoke_async(
				handle, all->holders[0].node, PANDO_FOREVER, on_done, g);
	}
	pando_holders_free(all);
}

static void ask_question(struct grantee *g)
{
	struct program *p = &g->program;
	const struct last_grant *last = last_of(g);
	bool downgraded = g->writes && g->exclusive == 0; /* its node may change at any time */
	g->question.open = true;
	g->question.tenure = g->has && !downgraded ? g->tenure : 0;
	g->question.was_over = !g->has && program_node(p, last->node, MTREE_NOW) == NULL;
	int timeout_ms = program_draw_timeout_ms(p);
	int rc = program_draw(p, 2) ? pando_grant_holders_async(
					      p->handle, path_of(g), timeout_ms, on_holders, g)
				    : pando_fence_is_current_async(p->handle, path_of(g),
					      g->has ? pando_grant_fence(g->grant) : last->fence,
					      timeout_ms, on_fence_checked, g);
	ASSERT(rc == PANDO_OK);
}

/* ---- the programs ---- */

static void act(struct program *p)
{
	struct grantee *g = (struct grantee *)p;
	uint32_t what = program_all_is_well(p) ? 0 : program_draw(p, 12);
	if (is_semaphore(g) && fixed_leases(p->sim) == 0 &&
		(what == 1 || program_node(p, SEMAPHORE "/count", MTREE_NOW) == NULL))
		resize(g);
	if (!g->asked && !program_rests(p))
		ask(g);
	else if (g->has ? what < 5 : g->asked && what == 5)
		release(g);
	else if (g->has && g->writes && has_one_node(g) && what < 8)
		downgrade(g);
	else if (what >= 10 && has_one_node(g) && !g->question.open)
		ask_question(g);
}

static void close_grant(struct program *p) { pando_grant_free(((struct grantee *)p)->grant); }

const struct recipe semaphore_recipe = { "semaphore", sizeof(struct grantee), act, close_grant };
const struct recipe rwlock_recipe = { "read-write lock", sizeof(struct grantee), act, close_grant };
const struct recipe locks_recipe = { "set of locks", sizeof(struct grantee), act, close_grant };
