/* What follows from the hosts' facts about the ensemble as a whole. */
#include "tools/pando/lib/plan/plan_int.h"

bool plan_same_text(const char *a, const char *b)
{
	return a != NULL && b != NULL && strcmp(a, b) == 0;
}

int host_id(const struct plan_host *host)
{
	for (int i = 0; i < PLAN_IDS / 64; i++)
		if (host->id.bits[i] != 0)
			return 64 * i + __builtin_ctzll(host->id.bits[i]);
	if (host->applied.value != NULL)
		return host->applied.id;
	return host->wanted.value != NULL ? host->wanted.id : -1;
}

bool host_has_other_id(const struct plan_host *host)
{
	int id = host_id(host);
	return (host->wanted.value == NULL || host->wanted.id != id) &&
	       (host->applied.value == NULL || host->applied.id != id);
}

bool host_answers(const struct plan_host *host) { return host->state >= HOST_REJECTS; }

bool host_trees_differ(const struct plan_host *a, const struct plan_host *b)
{
	return a->tree != NULL && b->tree != NULL && strcmp(a->tree, b->tree) != 0;
}

const char *host_trouble(const struct plan_host *host)
{
	if (host_answers(host))
		return host->reason ?: "it gives no reason";
	if (host->unreachable)
		return "it cannot be reached";
	if (host->bare)
		return "pandod is not installed";
	return host->state == HOST_STOPPED ? "pandod is stopped" : "pandod does not answer";
}

bool host_is_edited(const struct plan_host *host)
{
	if (host->wanted.value == NULL && host->applied.value == NULL)
		return false;
	return host->wanted.id != host->applied.id ||
	       !plan_same_text(host->wanted.value, host->applied.value);
}

/* A host that is coming or going is more likely to be somebody else's, so one that stays counts twice. */
static const struct plan_host *best_supported(const struct plan_facts *f)
{
	const struct plan_host *best = NULL;
	int most = 0;
	FOR_HOSTS (h, f) {
		int support = 0;
		if (h->state != HOST_SERVING || host_has_other_id(h))
			continue;
		FOR_HOSTS (other, f)
			if (other == h || plan_same_text(other->tree, h->tree))
				support += (other->wanted.value != NULL) +
					   (other->applied.value != NULL);
		if (support > most) {
			best = h;
			most = support;
		}
	}
	return best;
}

static bool serves_with(const struct plan_host *host, const struct plan_host *member)
{
	return host->state == HOST_SERVING && host_id(host) >= 0 &&
	       !host_trees_differ(host, member);
}

static bool is_known_not_to_serve(const struct plan_host *host)
{
	return host->state == HOST_STOPPED || host->state == HOST_EMPTY ||
	       host->state == HOST_WAITING;
}

struct survey survey_of(const struct plan_facts *f, const struct plan_host *member)
{
	struct survey s = { .witness = member ?: best_supported(f) };
	member = s.witness;
	if (member == NULL)
		return s;
	FOR_HOSTS (h, f)
		if (serves_with(h, member) && h->leads)
			s.witness = h;
	s.voters = s.witness->voters;
	s.knows_voters = id_set_common(&s.voters, &s.voters) > 0;
	/* The witness may not have noticed a failure yet, so a member's own word overrides it. */
	s.serving = s.witness->synced;
	FOR_HOSTS (h, f) {
		if (h->applied.value != NULL && is_known_not_to_serve(h))
			id_set_put(&s.serving, h->applied.id, false);
		if (!s.knows_voters && h->applied.votes)
			id_set_put(&s.voters, h->applied.id, true);
	}
	FOR_HOSTS (h, f)
		if (serves_with(h, member))
			id_set_put(&s.serving, host_id(h), true);
	return s;
}

bool survey_serves(const struct survey *s, const struct plan_host *host)
{
	/* What is said of a moving member's id may be about its old host. */
	if (host->state != HOST_SERVING && host->applied.value == NULL)
		return false;
	return s->witness != NULL && host_id(host) >= 0 && !is_known_not_to_serve(host) &&
	       !host_trees_differ(host, s->witness) && id_set_has(&s->serving, host_id(host));
}

bool survey_has_quorum(const struct survey *s)
{
	return 2 * id_set_common(&s->voters, &s->serving) > id_set_common(&s->voters, &s->voters);
}

/* One or two voters never have a quorum without one of them, so it is always enough that all serve. */
bool survey_can_spare(const struct survey *s, int id)
{
	struct survey without = *s;
	int voters = id_set_common(&s->voters, &s->voters);
	id_set_put(&without.serving, id, false);
	return (voters > 0 && id_set_common(&s->voters, &s->serving) == voters) ||
	       (s->knows_voters && survey_has_quorum(&without));
}

static bool is_active_voter(const struct survey *s, int id)
{
	return id_set_has(&s->voters, id) && id_set_has(&s->serving, id);
}

/* Notes the link in *missing unless it is up. */
static bool is_link_up(const struct plan_facts *f, const struct survey *s, int a, int b,
	struct missing_link *missing)
{
	bool is_up = true;
	FOR_HOSTS (h, f) {
		int other = host_id(h) == a ? b : host_id(h) == b ? a : -1;
		if (other < 0 || !serves_with(h, s->witness) ||
			(!id_set_has(&h->link_down, other) && !id_set_has(&h->connecting, other)))
			continue;
		*missing = (struct missing_link){ a < b ? a : b, a < b ? b : a,
			missing->is_connecting || id_set_has(&h->connecting, other) };
		is_up = false;
	}
	return is_up;
}

bool survey_lacks_link(const struct plan_facts *f, const struct survey *s, int without_id,
	struct missing_link *ret)
{
	struct survey rest = *s;
	struct missing_link missing = { 0 };
	int voters = id_set_common(&s->voters, &s->voters);
	id_set_put(&rest.serving, without_id, false);
	if (!survey_has_quorum(&rest))
		return false;
	for (int a = 0; a < PLAN_IDS; a++) {
		if (!is_active_voter(&rest, a))
			continue;
		for (int b = 0, reached = 0; b < PLAN_IDS; b++) {
			reached += is_active_voter(&rest, b) && is_link_up(f, s, a, b, &missing);
			if (2 * reached > voters)
				return false;
		}
	}
	*ret = missing;
	return true;
}

const struct plan_host *survey_contact(
	const struct plan_facts *f, const struct survey *s, int avoided_id)
{
	const struct plan_host *contact = NULL;
	FOR_HOSTS (h, f)
		if (s->witness != NULL && serves_with(h, s->witness) && !h->unreachable &&
			(contact == NULL || h == s->witness || host_id(contact) == avoided_id) &&
			(contact == NULL || host_id(h) != avoided_id))
			contact = h;
	return contact;
}
