/* What etcd's port needs to know of the running server. */
#ifndef PANDO_RUN_ETCD_H
#define PANDO_RUN_ETCD_H

#include "daemon/front/etcd/etcd.h"

struct run_etcd {
	struct run *run;
	uint16_t port; /* as it is bound */
};

/* The options for etcd_new, which borrow `source`. */
struct etcd_options run_etcd_options(struct run_etcd *source);

#endif
