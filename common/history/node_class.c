#include "common/history/node_class.h"

#include <string.h>

#include "common/history/past.h"
#include "common/locks/rc_places.h"

/* The Flags of all keys of a semaphore of Consul's, including the one that lists its holders. */
#define SEMAPHORE_FLAGS UINT64_C(0xe0f69a2baa414de0)
#define UUID_LEN 36
/* etcd's contenders are named after their leases. If the leases are unknown, this many digits count as a lease id. */
#define LEASE_DIGITS_MIN 8

static enum node_class class_of_consul_key(const struct pando_past_node *key, const char *name)
{
	if (key->stat->ephemeral_owner == 0)
		return key->key_flags == SEMAPHORE_FLAGS ? NODE_CONTENDER : NODE_DATA;
	/* A semaphore's contender is named by its session, whose id ends in zeros here. */
	static const char end[] = "-0000-000000000000=";
	bool names_session = strlen(name) == UUID_LEN + 1 &&
			     strcmp(name + UUID_LEN + 1 - strlen(end), end) == 0;
	return names_session ? NODE_CONTENDER : NODE_LOCKED;
}

enum node_class node_class_of(const struct pando_past_node *node)
{
	if (node == NULL)
		return NODE_DATA;
	const char *name = strrchr(node->path, '/') + 1;
	if (node->key_role == PANDO_ROLE_RESERVED)
		return NODE_OWN;
	if (node->key_role == PANDO_ROLE_KEY && node->is_consul)
		return class_of_consul_key(node, name);
	if (node->stat->ephemeral_owner == 0)
		return NODE_DATA;
	if (node->is_contender)
		return NODE_CONTENDER;
	if (node->key_role == PANDO_ROLE_KEY)
		return strlen(name) > LEASE_DIGITS_MIN &&
				       past_is_key_contender(node->path, node->stat)
			       ? NODE_CONTENDER
			       : NODE_LEASED;
	return rc_place_of(name).mark != RC_OTHER ? NODE_CONTENDER : NODE_EPHEMERAL;
}

const char *node_class_text(enum node_class c)
{
	static const char *const texts[] = {
		[NODE_DATA] = "data",
		[NODE_LOCKED] = "locked by a session",
		[NODE_CONTENDER] = "a contender for a lock",
		[NODE_LEASED] = "attached to a lease",
		[NODE_EPHEMERAL] = "ephemeral",
		[NODE_OWN] = "the server's own",
	};
	return texts[c];
}
