/* Stops the tree's growth when the process nears its real memory limit: see struct budget_cap. */
#ifndef PANDO_RUN_MEMORY_H
#define PANDO_RUN_MEMORY_H

#include "daemon/core/node/node.h"

struct memory_guard {
	uint64_t ceiling_bytes;
	struct budget_cap cap;
	/* The tree's smallest size since the last measurement. */
	uint64_t tree_bytes;
	/* When the next measurement is due, and when the heap may next be trimmed. */
	int64_t measure_ms, release_ms;
};

/* Reads the limits of this process. There is nothing to free. */
void memory_guard_init(struct memory_guard *g, const struct budget *budget);
/* In each iteration of the core. tree_bytes: as in the node's status. */
void memory_guard_check(struct memory_guard *g, struct node *node, uint64_t tree_bytes);

#endif
