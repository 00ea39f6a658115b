/* Keeps the process within its real memory limit. A server stops the tree's growth (see struct budget_cap), and an
 * offline command yields to a server. */
#ifndef PANDO_RUN_MEMORY_H
#define PANDO_RUN_MEMORY_H

#include "daemon/conf/conf.h"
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

/* Before anything that main does. If that loads a tree beside a running server, it gets half of the memory that the
 * server leaves, since the kernel would kill the larger process. False, after logging why, if that is too little. */
bool memory_confine_command(const struct run_conf *conf, enum run_conf_todo todo);
/* Logs the remedy for an allocation that has failed there, and lifts that limit for the clean-up. */
void memory_report_exhausted(const char *file, int line);

#endif
