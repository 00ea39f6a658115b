/* What Consul's port needs to know of the running server. */
#ifndef PANDO_RUN_CONSUL_H
#define PANDO_RUN_CONSUL_H

#include "daemon/front/consul/consul.h"
#include "daemon/run/run_members.h"

struct run_consul {
	struct run *run;
	uint16_t port; /* as it is bound */
	char host_name[RUN_HOST_BYTES];
};

/* The options for consul_new, which borrow `source`. */
struct consul_options run_consul_options(struct run_consul *source);

#endif
