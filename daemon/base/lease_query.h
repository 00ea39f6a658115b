/* A question about leases that only the leader can answer, since it alone has their deadlines. A shard makes one for
 * the pipelined requests of a connection, and gets the same block back from its node. Whoever has it may rt_free it. */
#ifndef PANDO_BASE_LEASE_QUERY_H
#define PANDO_BASE_LEASE_QUERY_H

#include <stdbool.h>
#include <stdint.h>

#include "schema/runtime/rt_list.h"

#define LEASE_QUERY_ITEMS 256u
/* Stands in for a remaining time if the lease has probably ended. The tree will show that after a barrier. */
#define LEASE_UNCONFIRMED INT64_C(-1)
/* Stands in for it if the lease's grant or end may be among log entries that have stalled. */
#define LEASE_UNDECIDED INT64_C(-2)

struct lease_ref {
	uint32_t keyspace;
	int64_t id;
	int64_t granted_zxid; /* since an id can be used again */
};

struct lease_item {
	struct lease_ref lease;
	bool renews;
	int32_t xid;          /* of the request */
	int64_t remaining_ms; /* the answer */
};

struct lease_query {
	struct rt_list link; /* for whoever has it */
	uint32_t shard;
	uint64_t conn; /* the shard's token */
	uint32_t count;
	struct lease_item items[];
};

static inline size_t lease_query_bytes(uint32_t count)
{
	return sizeof(struct lease_query) + count * sizeof(struct lease_item);
}

#endif
