/* What a node is to a tool that copies, restores, moves or deletes it, or that looks for locks. */
#ifndef PANDO_NODE_CLASS_H
#define PANDO_NODE_CLASS_H

#include "pando/history_types.h"

enum node_class {
	NODE_DATA,
	NODE_LOCKED,    /* a key of Consul's that a session holds; its value outlasts the lock */
	NODE_CONTENDER, /* part of a lock, election or semaphore of any protocol */
	NODE_LEASED,    /* any other key of etcd's with a lease, with which it ends */
	NODE_EPHEMERAL, /* any other node that ends with a session */
	NODE_OWN        /* the server's, such as a lease */
};

/* Classifies a node by its path, the Stat, key_role, is_consul, is_contender and key_flags. NODE_DATA for NULL. */
enum node_class node_class_of(const struct pando_past_node *node);

/* Whether copies include the node's value. They never include a lock on it. */
static inline bool node_is_durable(enum node_class c) { return c == NODE_DATA || c == NODE_LOCKED; }

/* Whether overwriting or deleting the node would interfere with a lock, which makes that a conflict. */
static inline bool node_is_of_lock(enum node_class c)
{
	return c == NODE_LOCKED || c == NODE_CONTENDER;
}

/* Whether a copy must not overwrite it: it is part of a lock, or has a lease. */
static inline bool node_is_held(enum node_class c)
{
	return node_is_of_lock(c) || c == NODE_LEASED;
}

/* Completes "PATH is ...". Static. */
const char *node_class_text(enum node_class c);

#endif
