#include "tools/pando/admin/links.h"

#include "schema/runtime/rt_array.h"

enum { SERVER_IDS = 256, CONNECT_MS = 12000 };
/* TCP finds the capacity of a saturated link by losing a few packets, and an idle link sends too few to judge by one
 * or two. The alert PandoPacketLoss has the same thresholds. */
enum { LOSS_PERCENT_MIN = 3, LOST_PACKETS_MIN = 5 };

struct end {
	int id;
	const struct four *mntr;
};

/* Only a member itself can say whether it has had time to connect. */
static bool find_end(const struct health *h, int id, struct end *ret)
{
	for (int i = 0; i < h->mntr_n; i++) {
		/* One that is still loading its data has no term, and no links yet. */
		if (h->servers[i].id == id && h->servers[i].term > 0) {
			*ret = (struct end){ id, &h->mntr[i] };
			return true;
		}
	}
	return false;
}

static int loss_percent(const struct end *from, const struct end *to)
{
	int64_t sent = four_link(from->mntr, to->id, "recent_packets");
	int64_t lost = four_link(from->mntr, to->id, "recent_lost_packets");
	return lost < LOST_PACKETS_MIN ? 0 : lost >= sent ? 100 : (int)(100 * lost / sent);
}

/* An older member never says that it is connecting, and any may have connected since the other end was asked. */
static bool has_just_started(const struct end *end)
{
	double uptime_ms = four_number(end->mntr, "zk_uptime");
	return uptime_ms > 0 && uptime_ms < CONNECT_MS;
}

static void add_if_faulty(struct faulty_links *links, const struct end *a, const struct end *b)
{
	int64_t at_a = four_link(a->mntr, b->id, "state"),
		at_b = four_link(b->mntr, a->id, "state");
	/* The other end still remembers the time for which a restarted member was away. */
	if (at_a == LINK_CONNECTING || at_b == LINK_CONNECTING || has_just_started(a) ||
		has_just_started(b))
		return;
	int there = loss_percent(a, b), back = loss_percent(b, a);
	struct faulty_link link = { a->id, b->id, at_a == LINK_DOWN || at_b == LINK_DOWN,
		there > back ? there : back };
	if (!link.is_down && link.loss_percent < LOSS_PERCENT_MIN)
		return;
	links->all = rt_array_grow(links->all, links->count, sizeof link);
	links->all[links->count++] = link;
}

struct faulty_links links_find_faulty(const struct health *h)
{
	struct faulty_links links = { 0 };
	struct end ends[SERVER_IDS];
	char conflict[100];
	int count = 0;
	/* Members of different ensembles refuse each other, whatever the network does. */
	if (!h->ensemble || health_conflict(h, conflict, sizeof conflict))
		return links;
	for (int id = 0; id < SERVER_IDS; id++)
		count += find_end(h, id, &ends[count]);
	for (int a = 0; a < count; a++)
		for (int b = a + 1; b < count; b++)
			add_if_faulty(&links, &ends[a], &ends[b]);
	return links;
}
