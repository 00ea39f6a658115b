/* What the memory budget charges for znodes. pandod refuses writes by this estimate, and `pando du` sorts by it. */
#ifndef PANDO_NODE_COST_H
#define PANDO_NODE_COST_H

#include <stdint.h>

/* Memory beside the path and data, with the allocator's overhead. The others come on top of the first. */
#define NODE_COST_BYTES 128u
#define NODE_COST_EPHEMERAL_BYTES 48u
#define NODE_COST_DIRECTORY_BYTES 96u

/* Sums over some znodes. */
struct node_sums {
	uint64_t nodes, ephemerals;
	uint64_t directories;  /* those that have or had children */
	uint64_t bytes;        /* of their data and whole paths */
	uint64_t shared_bytes; /* see node_shared_bytes */
};

/* The part of a znode's path that is free, because its ancestors store it. Each change copies the whole path, so the
 * discount is bounded. Do not count it for a key, which stores its whole path, or for an ephemeral node, since the end
 * of a session copies all their paths at once. */
static inline uint64_t node_shared_bytes(uint64_t path_bytes, uint64_t name_bytes)
{
	enum { SHARED_BYTES_MAX = 256 };
	uint64_t bytes = path_bytes - name_bytes;
	return bytes < SHARED_BYTES_MAX ? bytes : SHARED_BYTES_MAX;
}

/* The charge for those znodes. Directories are paid for only out of the discount on paths: releases up to 0.10.0 know
 * neither, and an upgrade must not make a server full. */
static inline uint64_t node_cost_bytes(struct node_sums sums)
{
	uint64_t directories = sums.directories * NODE_COST_DIRECTORY_BYTES;
	uint64_t discount = sums.shared_bytes > directories ? sums.shared_bytes - directories : 0;
	return sums.bytes - discount + sums.nodes * NODE_COST_BYTES +
	       sums.ephemerals * NODE_COST_EPHEMERAL_BYTES;
}

#endif
