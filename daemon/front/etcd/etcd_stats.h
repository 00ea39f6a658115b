/* What etcd's port counts. */
#ifndef PANDO_ETCD_STATS_H
#define PANDO_ETCD_STATS_H

#include <stdint.h>

enum etcd_outcome {
	ETCD_OUTCOME_OK,
	ETCD_OUTCOME_CANCELLED, /* by the client, or its deadline */
	ETCD_OUTCOME_DENIED,
	ETCD_OUTCOME_UNAVAILABLE,
	ETCD_OUTCOME_ERROR, /* any other */
	ETCD_OUTCOMES
};

struct etcd_stats {
	uint64_t connections, calls, watches; /* now; connections with HTTP/2 */
	uint64_t ended[ETCD_OUTCOMES];        /* calls */
	uint64_t stalled;                     /* streams that were reset for a timeout */
	uint64_t protocol_errors;             /* connections that were closed for one, or a flood */
};

#endif
