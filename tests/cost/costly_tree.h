/* A tree in which every kind of node is as costly as a server can come to hold it. It is imported,
 * so it also has what only an older release would have accepted. */
#ifndef PANDO_TESTS_COSTLY_TREE_H
#define PANDO_TESTS_COSTLY_TREE_H

#include "daemon/core/state/state.h"
#include "schema/runtime/rt_buf.h"

/* The ACLs grant everything to this digest id, in their last entry. */
#define COSTLY_USER "caller:caller"

/* Groups of nodes, each costly in its own way. */
enum family {
	FAMILY_PLAIN,
	FAMILY_HUGE_ACLS, /* two of 1 MB, whose numbers are 64 apart */
	FAMILY_MANY_ACLS, /* distinct ones with 256 entries */
	FAMILY_DENIED,    /* a huge ACL that lets everybody write, and nobody read */
	FAMILY_DATA,
	FAMILY_WIDE,  /* the parent of many nodes, which are the session's ephemeral ones */
	FAMILY_DEEP,  /* at the end of a chain of nodes, each with an exceeded soft quota */
	FAMILY_QUOTA, /* the statistics beside a quota's limits, which are a long text */
	FAMILIES,
};

#define COSTLY_DEPTH 200u

/* Adds all families to the state. */
void costly_tree_build(struct state *s, int64_t session_id);

const char *family_name(enum family family);

/* Appends the path of one of the family's nodes. They repeat as `number` grows. */
void family_path(enum family family, uint32_t number, struct rt_buf *out);

#endif
