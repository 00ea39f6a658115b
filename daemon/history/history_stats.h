/* What monitoring is told about the history. */
#ifndef PANDO_HISTORY_STATS_H
#define PANDO_HISTORY_STATS_H

#include <stdint.h>

struct history_stats {
	uint64_t enabled;
	uint64_t recording;   /* 0 while a full or failing disk prevents recording */
	uint64_t last_gap_ms; /* the wall time at which the newest gap ends; 0 without one */
	uint64_t bytes;
	uint64_t oldest_zxid;
	/* The file accounts for everything up to this zxid, even if the process crashes. */
	uint64_t committed_zxid;
	uint64_t gaps; /* within what is kept */
	uint64_t queries;
	/* These are the queue's. */
	uint64_t queued_bytes, recorded_changes, folded_changes, dropped_changes;
};

#endif
