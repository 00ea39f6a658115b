/* An administrator's connection, on the server's own machine. */
#ifndef PANDO_SIM_ADMIN_H
#define PANDO_SIM_ADMIN_H

#include "tests/sim/sim.h"

#define ADMIN_XID 1

/* Sends a handshake to some shard. The result is for inproc_forget. */
struct inproc_client *admin_connect(struct sim_server *s, int32_t protocol_version);
/* Returns the session that the handshake's reply gives, and logs in as the super user unless it is anonymous. */
int64_t admin_log_in(struct sim_server *s, struct inproc_client *conn, struct rt_reader *handshake,
	bool is_anonymous);
/* Sends a request with ADMIN_XID. */
void admin_send(struct sim_server *s, struct inproc_client *conn, int32_t op, struct rt_slice body);
/* Gives a shard a turn. */
void admin_wake_shard(struct sim_server *s, uint32_t shard);

#endif
