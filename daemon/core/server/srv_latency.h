/* Request latency by operation, from the turn that last read from the connection to the end of the
 * turn that sent the reply. No clock is read for a request: requests of one kind that arrived in
 * the same turn are only counted, and enter their histogram together. */
#ifndef PANDO_SRV_LATENCY_H
#define PANDO_SRV_LATENCY_H

#include <stdint.h>

#include "daemon/base/histogram.h"

#define SRV_OP_KINDS 15u
#define LATENCY_RUNS 128u

/* The label of a kind below SRV_OP_KINDS. Static. */
const char *srv_op_kind_name(unsigned kind);

/* Times are microseconds modulo 2^32, of which only differences count. */
struct latency_run {
	uint32_t since_us;
	uint32_t kind;
	uint64_t count;
};

/* Starts as zeros. */
struct latency {
	uint32_t now_us;                       /* the start of this turn */
	struct latency_run open[SRV_OP_KINDS]; /* the newest run of each kind */
	struct latency_run closed[LATENCY_RUNS];
	uint32_t closed_count;
	struct histogram durations[SRV_OP_KINDS];
};

/* Counts a request with that opcode as answered in this turn. Pings are left out. */
void latency_note(struct latency *l, int32_t op, uint32_t since_us);
/* Enters the requests counted so far into the histograms. Call it once their replies have been sent. */
void latency_flush(struct latency *l, uint32_t now_us);

#endif
