/* What the HTTP server counts. */
#ifndef PANDO_HTTP_STATS_H
#define PANDO_HTTP_STATS_H

#include <stdint.h>

struct http_stats {
	uint64_t connections, buffer_bytes; /* now */
	uint64_t replies[5];                /* by the status's first digit, from 1 */
	uint64_t connections_refused, timeouts, shed, foreign_refused;
};

#endif
