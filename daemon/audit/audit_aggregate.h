/* Bounds the lines that events of one kind can cause, and the memory that counting them takes.
 *
 * Within a period, the first of equal events gets its line at once and the others are counted. Once an
 * address, or all together, have caused too many different ones, further events are counted by address
 * alone; and once there are too many addresses, in one total. The period's end turns every count into a
 * line. So each event is in exactly one line, and a period has at most 4 * groups + 1 of them. */
#ifndef PANDO_AUDIT_AGGREGATE_H
#define PANDO_AUDIT_AGGREGATE_H

#include "daemon/base/audit_event.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_set.h"

struct audit_aggregate {
	enum audit_kind kind;
	uint32_t max_groups; /* a quarter of them for one address */
	uint64_t hash_seed;
	struct rt_set groups, addresses;
	struct rt_list all; /* the entries of both sets, in the order of their first events */
	uint64_t others;    /* events that fitted in neither set */
};

void audit_aggregate_init(
	struct audit_aggregate *a, enum audit_kind kind, uint32_t max_groups, uint64_t hash_seed);
void audit_aggregate_done(struct audit_aggregate *a);

/* Takes an event, given as the fields of its line. True if that line is to be written now; else it
 * has been counted. */
bool audit_aggregate_add(
	struct audit_aggregate *a, struct rt_slice address, struct rt_slice fields);

/* Ends the period: calls fn with the fields of each line that counts events, and forgets everything. */
typedef void audit_count_fn(void *arg, struct rt_slice fields, uint64_t count);
void audit_aggregate_flush(struct audit_aggregate *a, audit_count_fn *fn, void *arg);

#endif
