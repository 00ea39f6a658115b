/* The connection limiter. Pure; its driver serialises the calls. */
#ifndef PANDO_SRV_GATE_H
#define PANDO_SRV_GATE_H

#include <stdint.h>

#include "schema/runtime/rt_set.h"

/* How many connections there are, in all and from each address. */
struct run_gate {
	struct rt_set by_address;
	uint64_t total;
	uint64_t refused;
	uint64_t max_cnxns, max_client_cnxns; /* 0: no limit */
	int fd_end;                           /* descriptors from here on are not for clients */
};

/* max_files: that the system lets this process have open. */
void gate_init(
	struct run_gate *g, uint64_t max_cnxns, uint64_t max_client_cnxns, uint64_t max_files);
void gate_done(struct run_gate *g);
/* NULL when one more connection from there, this descriptor, may be served, and counts it; else why not (static). */
const char *gate_enter(struct run_gate *g, int fd, const char *address);
/* A connection that was let in has ended. */
void gate_leave(struct run_gate *g, const char *address);

#endif
