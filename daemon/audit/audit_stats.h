/* What monitoring is told about the audit log. pando-metrics(7) describes each figure. */
#ifndef PANDO_AUDIT_STATS_H
#define PANDO_AUDIT_STATS_H

#include <stdbool.h>
#include <stdint.h>

#define AUDIT_UNAVAILABLE_TEXT "the audit log cannot be written"

struct audit_stats {
	bool enabled;
	bool unavailable; /* writes that grow the tree are refused */
	char head[56];    /* SEQ:MAC of the last durable line */
	uint64_t lines;
	uint64_t zxid;
	uint64_t queued_bytes;
	uint64_t blocked;
	uint64_t aggregated;
	uint64_t gaps;
	uint64_t dropped;
	uint64_t errors;
};

#endif
