/* An administrator who changes the members as a client, on the server's own machine.
 *
 * R1  a reconfig that succeeds has been committed, and its reply shows those members or later ones
 * R2  one without the permission, or for another version of the members, is refused
 * R3  none is refused for those reasons otherwise */
#ifndef PANDO_SIM_RECONFIG_H
#define PANDO_SIM_RECONFIG_H

#include "tests/sim/sim.h"

/* Connects, to send that request for that member once it has a session. False if the last one is still under way. */
bool reconfig_begin(struct sim_server *s, uint32_t id, const struct wire_reconfig_request *q);
/* Called after each turn of a shard. */
void reconfig_poll(struct sim_server *s);
/* Called before the server's process ends. */
void reconfig_end(struct sim_server *s);
/* Called for each committed change of /zookeeper/config. */
void reconfig_note_members(struct sim *sim, const struct change *ch);

#endif
