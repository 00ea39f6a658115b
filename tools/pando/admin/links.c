#include "tools/pando/admin/links.h"

#include "schema/runtime/rt_array.h"

enum { SERVER_IDS = 256 };
/* TCP finds the capacity of a saturated link by losing a few packets, and an idle link sends too few to judge by one
 * or two. The alert PandoPacketLoss has the same thresholds. */
enum { LOSS_PERCENT_MIN = 3, LOST_PACKETS_MIN = 5 };

struct end {
	int id;
	const struct four *mntr;
	bool is_observer;
};

/* Only a member itself can say whether it has had time to connect. */
static bool find_end(const struct health *h, int id, struct end *ret)
{
	for (int i = 0; i < h->mntr_n; i++) {
		/* One that is still loading its data has no term, and no links yet. */
		if (h->servers[i].id == id && h->servers[i].term > 0) {
			*ret = (struct end){ id, &h->mntr[i],
				strcmp(h->servers[i].mode, "observer") == 0 };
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

/* A member may have connected since the other end was asked. */
static bool has_just_started(const struct end *end)
{
	double uptime_ms = four_number(end->mntr, "zk_uptime");
	return uptime_ms > 0 && uptime_ms < LINK_CONNECT_MS;
}

static void add_if_faulty(struct faulty_links *links, const struct end *a, const struct end *b)
{
	int64_t at_a = four_link(a->mntr, b->id, "state"),
		at_b = four_link(b->mntr, a->id, "state");
	int there = loss_percent(a, b), back = loss_percent(b, a);
	struct faulty_link link = { a->id, b->id, at_a == LINK_DOWN || at_b == LINK_DOWN,
		a->is_observer || b->is_observer, there > back ? there : back };
	/* The other end still remembers the time for which a restarted member was away. */
	bool is_connecting = at_a == LINK_CONNECTING || at_b == LINK_CONNECTING;
	if (is_connecting || has_just_started(a) || has_just_started(b)) {
		if ((is_connecting || link.is_down) && !link.has_observer) {
			links->has_connecting = true;
			links->connecting = link;
		}
		return;
	}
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

int links_ask_settled(struct app *a, struct health *ret)
{
	enum { POLL_MS = 200, PATIENCE_MS = LINK_CONNECT_MS + 1000 };
	int64_t until_ms = app_now() + (a->timeout_ms < PATIENCE_MS ? a->timeout_ms : PATIENCE_MS);
	int r;
	while ((r = health_ask(a, ret)) == OK && health_status(ret) == OK && app_now() < until_ms) {
		struct faulty_links links = links_find_faulty(ret);
		rt_free(links.all);
		if (!links.has_connecting)
			break;
		if (app_turn(a, POLL_MS, -1) == INTERRUPTED)
			return app_stopped(a, INTERRUPTED);
		health_done(ret);
	}
	return r;
}
