/* The model of pages of children, after pando-extensions(7). It shares no code with schema/runtime/rt_names.c. */
#ifndef PANDO_SIM_PAGES_H
#define PANDO_SIM_PAGES_H

#include "schema/runtime/rt_buf.h"
#include "tests/sim/sim_tree.h"

/* Appends the reply to a request whose parent exists at that zxid. Two things are the server's choice, and are taken
 * from its reply `told` where the manual allows them: not to count the children that remain, and to end a search early.
 * `marked`: Stats show containers and TTLs. The server's other bounds on a page are not modelled. */
void pages_expect(const struct mtree *tree, int64_t zxid,
	const struct wire_children_page_request *q, const struct wire_children_page_response *told,
	bool marked, struct rt_buf *out);

#endif
