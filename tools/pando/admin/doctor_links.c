/* The doctor's checks of what delays the members' messages: faulty links, and stalls. */
#include "tools/pando/admin/doctor.h"

#include <string.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/admin/links.h"

static constexpr int STALLED_WARN_MS = 10000; /* as in the alert PandoStalling */

static bool stalls(const struct doctor *d, int server, double *ret_ms)
{
	return doctor_metric(d, server, "zk_pando_recent_stalled_ms", ret_ms) &&
	       *ret_ms >= STALLED_WARN_MS;
}

/* Whether each of the links, if there are any, is up and ends at that member. */
static bool all_lose_at(const struct faulty_links *links, int64_t id)
{
	for (size_t i = 0; i < links->count; i++)
		if (links->all[i].is_down || (links->all[i].a != id && links->all[i].b != id))
			return false;
	return true;
}

/* Another leader helps only if this one alone is at fault, and the others have a quorum without it. */
static void advise_on_leader(struct doctor *d, const struct faulty_links *links, int64_t id)
{
	double voters = 0, ms;
	for (int i = 0; i < d->health.n; i++) {
		const struct health_server *s = &d->health.servers[i];
		if (s->id != id && stalls(d, i, &ms))
			return;
		if (s->id == id && strcmp(s->mode, "leader") == 0)
			doctor_metric(d, i, "zk_quorum_size", &voters);
	}
	if (voters >= 3 && d->health.n >= voters && all_lose_at(links, id) &&
		health_status(&d->health) == OK)
		doctor_note(d, VERDICT_WARNING, -1,
			"restart it, without any leaderPriority, so that another member leads",
			"server %d leads, so this delays every write", (int)id);
}

static void note_link(struct doctor *d, const struct faulty_link *link, const char *loss_remedy)
{
	if (link->is_down && link->has_observer)
		doctor_note(d, VERDICT_OK, -1, NULL, LINK_DOWN_FORMAT LINK_OBSERVER_NOTE, link->a,
			link->b);
	else if (link->is_down)
		doctor_note(d, VERDICT_WARNING, -1,
			"open the peer port in both directions before you stop any member; " SEE_INCIDENT(
				"A link is down or loses packets"),
			LINK_DOWN_FORMAT, link->a, link->b);
	else
		doctor_note(d, VERDICT_WARNING, -1, loss_remedy,
			"the link between servers %d and %d lost %d%% of its packets in the last minute",
			link->a, link->b, link->loss_percent);
}

void check_links(struct doctor *d)
{
	static const char remedy[] =
		"check the network there; " SEE_INCIDENT("A link is down or loses packets");
	struct faulty_links links = links_find_faulty(&d->health);
	int culprit = -1, percent = 0;
	if (links.has_connecting && d->is_strict)
		doctor_note(d, VERDICT_UNKNOWN, -1, "try again",
			"servers %d and %d have not connected yet", links.connecting.a,
			links.connecting.b);
	if (links.count > 1 && all_lose_at(&links, links.all->a))
		culprit = links.all->a;
	else if (links.count > 1 && all_lose_at(&links, links.all->b))
		culprit = links.all->b;
	for (size_t i = 0; i < links.count; i++) {
		if (culprit < 0)
			note_link(d, &links.all[i], remedy);
		else if (links.all[i].loss_percent > percent)
			percent = links.all[i].loss_percent;
	}
	if (culprit >= 0) {
		doctor_note(d, VERDICT_WARNING, -1, remedy,
			"the links of server %d lost up to %d%% of their packets in the last minute",
			culprit, percent);
		advise_on_leader(d, &links, culprit);
	}
	rt_free(links.all);
}

void check_stalls(struct doctor *d)
{
	struct faulty_links links = links_find_faulty(&d->health);
	double ms;
	for (int i = 0; i < d->health.n; i++) {
		if (!stalls(d, i, &ms))
			continue;
		doctor_note(d, VERDICT_WARNING, i, "check its CPU limit, steal time and swap",
			"server %d stalls: it could not run for about %.0f s of the last minute",
			(int)d->health.servers[i].id, ms / 1000);
		advise_on_leader(d, &links, d->health.servers[i].id);
	}
	rt_free(links.all);
}
