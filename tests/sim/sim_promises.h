/* Both sides of session expiry: that none could come too early, and that none comes too late. */
#ifndef PANDO_SIM_PROMISES_H
#define PANDO_SIM_PROMISES_H

#include "tests/sim/sim.h"

/* For each request after the handshake, and for each frame that answers one. Other frames are ignored. */
void promises_note_request(struct sim_conn *conn, int32_t xid);
void promises_note_reply(struct sim_conn *conn, int32_t xid);
/* For inproc's on_write, in a turn that is its server's only work since the simulator's present. */
void promises_check_write(const struct inproc_client *client, int64_t began_ms);
/* After each step of a server that is up. Fails the run. */
void promises_check(struct sim_server *s);

#endif
