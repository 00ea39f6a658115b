/* Consul's rules for indexes: which one a read reports, and whether it is answered yet. Its driver, the port or the
 * simulator, reads, waits with a SIGNAL watch if it is told to, and then reads again. */
#ifndef PANDO_CONSUL_QUERY_H
#define PANDO_CONSUL_QUERY_H

#include "schema/keys_gen.h"

/* The driver sets the first two, and zeroes the rest. */
struct consul_query {
	uint64_t min_index; /* the caller's; 0 unless the query blocks */
	bool allows_stale;
	bool catches_up; /* the member was behind that index */
	bool has_waited;
	bool is_over; /* its keys have changed, or its time is up */
};

/* What a read has found. */
struct consul_found {
	int64_t revision;     /* of the keyspace */
	int64_t last_change;  /* of the key or prefix */
	int64_t modify_index; /* of the key; 0 if it is missing, and for a prefix */
};

enum consul_step { CONSUL_READ_AGAIN, CONSUL_WAIT, CONSUL_ANSWER };

/* Whether the query's next request may have the flag STALE. */
bool consul_query_is_local(const struct consul_query *q);
/* Whether a read has to be sent again, because the member's newest index is below the caller's. */
bool consul_query_must_catch_up(struct consul_query *q, int64_t newest_index);
/* What follows a read of keys. CONSUL_WAIT is for a change after found.revision, and CONSUL_ANSWER gives the index. */
enum consul_step consul_query_step(
	struct consul_query *q, struct consul_found found, int64_t *ret_index);
/* The wait has ended with that notice; NULL if the time is up or the watch is lost. */
void consul_query_wake(struct consul_query *q, const struct keys_notice *notice);

#endif
