/* The members with their addresses, for the ports that list them. */
#ifndef PANDO_RUN_MEMBERS_H
#define PANDO_RUN_MEMBERS_H

#include "daemon/run/run_int.h"

#define RUN_HOST_BYTES 256

struct listed_member {
	uint32_t server_id;
	bool observer;
	char host[RUN_HOST_BYTES];        /* for peers; "" if it is unknown */
	char client_host[RUN_HOST_BYTES]; /* the same, unless its line names another */
	uint16_t peer_port;
};

/* Fills in a zeroed array, and returns how many there are. A standalone server is its only member.
 * It takes the tree's lock. */
size_t run_list_members(struct run *r, struct listed_member ret[NODE_MEMBERS_MAX]);

#endif
