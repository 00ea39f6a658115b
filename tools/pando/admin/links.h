/* The links between members, pieced together from what their two ends report. */
#ifndef PANDO_TOOL_LINKS_H
#define PANDO_TOOL_LINKS_H

#include "tools/pando/admin/health.h"

#define LINK_DOWN_FORMAT "the link between servers %d and %d is down"

struct faulty_link {
	int a, b; /* server ids, the lower first */
	bool is_down;
	int loss_percent; /* otherwise: in the worse direction, over the last minute */
};

struct faulty_links {
	struct faulty_link *all; /* the caller's, for rt_free */
	size_t count;
};

/* Finds the links that are down or lose packets. Those of a member that has not answered are left out. */
struct faulty_links links_find_faulty(const struct health *h);

#endif
