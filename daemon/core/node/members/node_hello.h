/* The hello that begins every connection between servers (hello and hello_more in peer.def), as its
 * recipient sees it. Inside of node_admit.c. */
#ifndef PANDO_NODE_HELLO_H
#define PANDO_NODE_HELLO_H

#include "daemon/core/node/members/node_admit.h"
#include "schema/peer_gen.h"

/* Slices point into the bytes that were read. */
struct hello {
	struct peer_hello base;
	struct rt_slice address; /* where the sender says that it is; may be empty */
	uint64_t members_index;  /* 0 when it does not say */
	uint32_t voters;         /* that its configuration names */
	bool votes;              /* it is one of them */
	bool may_found;
	bool lists_me;  /* its ensemble has the recipient as a member */
	bool claims_me; /* as an established member, and that ensemble has a quorum */
	bool counts_me; /* it was founded with the recipient's process */
	/* Its configuration has server lines, and none with a host of the recipient's lines. */
	bool other_hosts;
};

/* Decodes a hello that `a` has received; false if it is malformed.  */
bool hello_read(const struct admit *a, struct rt_slice bytes, struct hello *ret);

/* Appends a's own hello. st: its node's status, NULL while it has no node. */
void hello_write(const struct admit *a, const struct node_status *st, struct rt_buf *out);

#endif
