/* Scripted runs. A scenario takes the place of the random ensemble and its faults, and the invariants and the demand
 * for progress stay. The seed still draws delays and requests, so a scenario must make its point with any seed. */
#ifndef PANDO_SIM_SCENARIOS_H
#define PANDO_SIM_SCENARIOS_H

#include "tests/sim/sim.h"

struct sim_scenario {
	const char *name;
	void (*play)(struct sim *sim); /* begins with no server started */
	uint32_t founders, servers, clients;
	enum { SCENARIO_PLAIN, SCENARIO_HISTORY, SCENARIO_RECIPES, SCENARIO_KEYS } workload;
};

/* NULL if there is none of that name, after listing all on stderr. */
const struct sim_scenario *scenario_find(const char *name);
/* Whether the run is a scenario whose clients use a keyspace of etcd's. */
bool scenario_has_keys(const struct sim *sim);
/* Whether the run is a scenario in which few writes must leave a follower with a stalled disk behind. */
bool scenario_has_small_window(const struct sim *sim);
/* Replaces plan_draw in a scripted run. */
void scenario_plan(struct sim *sim);

#endif
