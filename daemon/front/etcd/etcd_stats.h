/* What etcd's port counts. */
#ifndef PANDO_ETCD_STATS_H
#define PANDO_ETCD_STATS_H

#include <stdint.h>

#include "daemon/front/etcd/etcd_status.h"

struct etcd_totals {
	uint64_t ended[GRPC_CODES]; /* calls, by their status */
	uint64_t failed_writes;     /* of those, writes that timed out or lost their leader */
};

struct etcd_stats {
	_Atomic uint64_t connections, calls, watches; /* gauges; `connections` counts HTTP/2 only */
	_Atomic uint64_t stalled;                     /* streams that were reset for a timeout */
	_Atomic uint64_t protocol_errors; /* connections closed for a protocol error or a flood */
};

#endif
