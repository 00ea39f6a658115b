/* Faults that make the keyspace of etcd's or Consul's port unusable. They fail that port's probe, and no other. */
#ifndef PANDO_RUN_KEYSPACES_H
#define PANDO_RUN_KEYSPACES_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct node_status;
struct run;

/* Zeroed at first. */
struct keyspace_health {
	_Atomic(const char *) fault; /* static text with the remedy, or NULL; for any thread */
	const char *logged;
	int64_t since_ms;
	bool has_logged_owners;
};

/* Checks both keyspaces, and logs a change. In each iteration of the core, before its status is published. */
void run_check_keyspaces(struct run *r, const struct node_status *status);

#endif
