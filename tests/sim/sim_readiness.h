/* Disks that are slow or stall, each directory by itself, and who serves meanwhile. */
#ifndef PANDO_SIM_READINESS_H
#define PANDO_SIM_READINESS_H

#include "tests/sim/sim.h"

#define SATURATED_TURN_US (700 * MS)

/* Called after each turn of a server. */
void readiness_check(struct sim_server *s, const struct node_status *st);
/* Stalls the directory for for_us. Work that begins meanwhile waits until the stall ends. */
void readiness_stall(struct sim_server *s, enum sim_directory directory, int64_t for_us);
/* All directories become equally slow, give or take a quarter: saturated, or with 0 fast. */
void readiness_set_pace(struct sim *sim, int64_t turn_us);
/* For a healthy ensemble of all servers: draws speeds and stalls, runs until they are over, and repairs the disks.
 * `load` is called after the first stall, and its result returned. */
struct inproc_client *readiness_try_disks(
	struct sim *sim, struct inproc_client *(*load)(struct sim *sim));

#endif
