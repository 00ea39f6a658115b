/* The links between members, pieced together from what their two ends report. */
#ifndef PANDO_TOOL_LINKS_H
#define PANDO_TOOL_LINKS_H

#include "tools/pando/admin/health.h"

#define LINK_DOWN_FORMAT "the link between servers %d and %d is down"
#define LINK_OBSERVER_NOTE "; one is an observer, so no quorum depends on it"

/* For so long after its start, a member's links may be connecting instead of down. */
static constexpr int LINK_CONNECT_MS = 12000;

struct faulty_link {
	int a, b; /* server ids, the lower first */
	bool is_down;
	bool has_observer; /* so no quorum depends on it */
	int loss_percent;  /* otherwise: in the worse direction, over the last minute */
};

struct faulty_links {
	struct faulty_link *all; /* the caller's, for rt_free */
	size_t count;
	/* Not among them: a link between two voters that has not worked since one of them started. */
	bool has_connecting;
	struct faulty_link connecting;
};

/* Finds the links that are down or lose packets. Those of a member that has not answered are left out. */
struct faulty_links links_find_faulty(const struct health *h);
/* As health_ask, but while all else is well, it waits for connecting links to come up or to count as down. */
[[nodiscard]] int links_ask_settled(struct app *a, struct health *ret);

#endif
