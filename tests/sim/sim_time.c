/* Wall clocks that jump, and what must hold in spite of them. The model follows the timestamps in the log; these checks
 * use the world's true time instead, so they also cover how leaders stamp entries. */
#include "tests/sim/sim.h"

#include "schema/disk_gen.h"

#define YEAR_MS (INT64_C(365) * 24 * 3600 * 1000)
#define ROUNDING_MS 10 /* each leader and each step may round by a millisecond */

void time_jump(struct sim_server *s)
{
	struct rt_rand *r = &s->sim->faults;
	int64_t what = sim_draw(r, 3), most_ms = what == 0 ? 10000 : YEAR_MS;
	if (what == 2)
		s->wall_ms = SIM_WALL_MS; /* corrected */
	else
		s->wall_ms = SIM_WALL_MS + sim_draw(r, 2 * most_ms) - most_ms;
	sim_say(s->sim, "server %u's clock is set to %lld ms from the true time", s->id,
		(long long)(s->wall_ms - SIM_WALL_MS));
}

void time_check_expiry(struct sim *sim, const struct change *ch)
{
	const struct sim_check *k = &sim->check;
	const struct change_node *n = &ch->node;
	if (k->entries[ch->zxid].kind != DISK_ENTRY_KIND_NODE_EXPIRE)
		return;
	sim->check.nodes_expired++;
	int64_t since = n->ttl_ms > 0 ? n->stat.mzxid : n->stat.czxid;
	int64_t due_ms = n->ttl_ms > 0 ? n->ttl_ms : n->created > 0 ? 0 : SIM_NEVER_USED_MS;
	if (k->model.first_step == 0 || since < k->model.first_step)
		return; /* written under the old rules, which trust the wall clock */
	int64_t age_ms = (k->entries[ch->zxid].made_us - k->entries[since].made_us) / MS;
	if (age_ms < due_ms - check_clocks_ms((int32_t)due_ms) - ROUNDING_MS)
		sim_fail(sim, "entry %lld expires %.*s after %lld ms, but it has %lld ms to live",
			(long long)ch->zxid, (int)n->path.len, (const char *)n->path.p,
			(long long)age_ms, (long long)due_ms);
}

bool time_nodes_overdue(struct sim *sim, int64_t since_us)
{
	const struct sim_check *k = &sim->check;
	uint32_t at = 0;
	if (k->level < DISK_CLOCK_LEVEL)
		return false;
	for (const struct mtree_path *p; (p = rt_set_each(&k->model.tree.paths, &at)) != NULL;) {
		const struct mtree_state *n = mtree_get(&k->model.tree, p->name, MTREE_NOW);
		if (n != NULL && (n->container || n->ttl_ms > 0) && n->stat.num_children == 0 &&
			k->entries[n->zxid].applied_us < since_us) {
			sim_say(sim, "%.*s is still there", (int)p->name.len,
				(const char *)p->name.p);
			return true;
		}
	}
	return false;
}

bool time_results_expired(const struct sim *sim, const struct check_session *x)
{
	const struct sim_check *k = &sim->check;
	int64_t until_ms = model_entry(&k->model, x->closed)->elapsed_ms + x->timeout_ms;
	bool old_rules = k->model.first_step == 0 || x->closed < k->model.first_step;
	return k->model.elapsed_ms > until_ms || (old_rules && k->time_ms > until_ms);
}
