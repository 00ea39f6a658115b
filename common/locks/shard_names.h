/* The names of the nodes of pando_shards(3):
 *
 *     PATH/workers/_c_UUID-of-COUNT-by-TAG-worker-SEQUENCE    a member of the group
 *     PATH/_c_UUID-of-COUNT-by-TAG-shard-NUMBER-SEQUENCE      its claim to a shard
 *
 * The oldest claim to a shard holds it, as in a lock's queue. A fixed name would be shorter, but a `check` of it would
 * also succeed for the next holder. The tag is a worker's for its lifetime, so one listing shows who has what. */
#ifndef PANDO_SHARD_NAMES_H
#define PANDO_SHARD_NAMES_H

#include <stdint.h>

#define SHARD_WORKERS "workers"
/* With a waiter behind each holder, the listing of so many still fits into a reply of 1 MiB. */
#define SHARD_COUNT_MAX 4096

/* The parts between the UUID and the sequence number: the first with a count and a tag, and then one of the others. */
#define SHARD_OWNER_FORMAT "of-%d-by-%012llx"
#define SHARD_WORKER_INFIX "-worker-"
#define SHARD_CLAIM_INFIX "-shard-"

enum { SHARD_WORKER = -1, SHARD_TAG_DIGITS = 12 };

struct shard_name {
	int count;
	int number; /* or SHARD_WORKER */
	uint64_t tag;
	long long sequence;
};

/* Takes a name or a path. False if it is neither a worker's nor a claim's. */
bool shard_name_parse(const char *node, struct shard_name *ret);

#endif
