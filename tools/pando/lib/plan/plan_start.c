/* Starting a new ensemble, and restarting one member. */
#include "tools/pando/lib/plan/plan_int.h"

enum { UNDECIDED_S = 10, BOOTSTRAP_S = 120 };

static bool bootstrap_is_pending(struct plan *p)
{
	const struct plan_facts *f = p->facts;
	if (f->begun) {
		FOR_HOSTS (h, f)
			plan_await(p, h, BOOTSTRAP_S);
		plan_addf(p, STEP_PRINT, NULL, "The ensemble serves.");
		return false;
	}
	if (survey_of(f, NULL).witness == NULL)
		return true;
	plan_addf(p, STEP_PRINT, NULL, "The ensemble exists already.");
	return false;
}

void plan_bootstrap(struct plan *p)
{
	const struct plan_facts *f = p->facts;
	int voters = 0;
	if (!bootstrap_is_pending(p))
		return;
	/* P1. It waits, since members that an earlier run has allowed to bootstrap may be doing so. */
	FOR_HOSTS (h, f)
		if (h->wanted.value != NULL && (h->state != HOST_EMPTY || h->unreachable))
			plan_addf(p, STEP_WAIT, NULL,
				"%d every member must be running, with an empty data directory",
				UNDECIDED_S);
	FOR_HOSTS (h, f) {
		voters += h->wanted.votes;
		if (host_is_edited(h))
			plan_refuse(p, "The server lines have been edited. Run %s/install first.",
				f->place);
	}
	/* A bare majority needs every one of its permits, so none is left over for a later accident. */
	int skipped = (voters - 1) / 2;
	FOR_HOSTS (h, f)
		if (h->wanted.votes && skipped-- <= 0)
			plan_add(p, STEP_INITIALIZE, h);
	plan_add(p, STEP_LOOK, NULL);
}

/* P2. A member that is stopped now may be running by the time of the step, so its host has to judge that case. */
static bool may_restart(struct plan *p, const struct survey *s, const struct plan_host *host)
{
	if (host->state == HOST_EMPTY || host->state == HOST_WAITING || host->expendable)
		return true;
	if (host_id(host) < 0 || !survey_can_spare(s, host_id(host)))
		return false;
	struct missing_link link;
	if (!survey_lacks_link(p->facts, s, host_id(host), &link))
		return true;
	p->settles = link.is_connecting;
	if (link.is_connecting)
		plan_addf(p, STEP_WAIT, NULL, "%d the other members are still connecting",
			ELECTION_S);
	else
		plan_addf(p, STEP_PRINT, NULL,
			"The link between servers %d and %d is down, so there is no quorum without server %d.",
			link.from, link.to, host_id(host));
	return false;
}

/* Whether --restart starts a voter of an ensemble that serves. */
static bool will_serve(
	const struct plan_facts *f, const struct survey *s, const struct plan_host *host)
{
	return f->restart && host->state == HOST_STOPPED && !host_is_edited(host) &&
	       id_set_has(&s->voters, host->wanted.id);
}

void plan_restart(struct plan *p)
{
	const struct plan_facts *f = p->facts;
	FOR_HOSTS (h, f) {
		if (!h->target)
			continue;
		struct survey s = survey_of(f, h->state == HOST_SERVING ? h : NULL);
		bool serves = survey_serves(&s, h);
		if (!f->begun)
			plan_addf(p, STEP_INSTALL, h, "%s",
				f->yes || may_restart(p, &s, h) ? "--safe" : "--unsafe");
		if (!f->begun && (serves || will_serve(f, &s, h)))
			plan_add(p, STEP_LOOK, NULL);
		if (f->begun && !serves)
			plan_await(p, h, CATCH_UP_S);
		return;
	}
	plan_refuse(p, "The facts name no member to restart.");
}
