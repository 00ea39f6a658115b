/* Replacing the tree, and taking back the hosts that were left out.
 *
 * P1 holds because every host that is not lost is stopped, and stays so across a boot, before any data move, and has
 * its data quarantined before any is started. The record says who was left out, since such a host still has the old
 * tree whatever a later run's options say. */
#include "tools/pando/lib/plan/plan_int.h"

#include <stdcountof.h>

/* The wait for old lock holders can take five minutes, and starts again when a member joins. */
enum { RECOVERY_S = 1200 };

struct restore {
	struct plan *p;
	const struct plan_facts *f;
	bool keeps_lost; /* those that the record has as lost still are */
	const struct plan_host *first;
	uint64_t zxid;
};

static bool is_lost(const struct restore *r, const struct plan_host *h)
{
	return h->wanted.value != NULL && (h->lost || (r->keeps_lost && h->was_lost));
}

static bool takes_part(const struct restore *r, const struct plan_host *h)
{
	return h->wanted.value != NULL && !is_lost(r, h);
}

static bool from_survivors(const struct restore *r) { return r->f->goal == GOAL_SURVIVORS; }

static bool has_majority(const struct restore *r)
{
	int balance = 0;
	FOR_HOSTS (h, r->f)
		if (h->wanted.votes)
			balance += takes_part(r, h) ? 1 : -1;
	return balance > 0;
}

static const struct plan_host *member_in(const struct restore *r, enum host_state state)
{
	FOR_HOSTS (h, r->f)
		if (takes_part(r, h) && h->state == state)
			return h;
	return NULL;
}

static const struct plan_host *maybe_serving(const struct restore *r)
{
	return member_in(r, HOST_SERVING) ?: member_in(r, HOST_UNKNOWN);
}

static const struct plan_host *recorded_first(const struct plan_facts *f)
{
	FOR_HOSTS (h, f)
		if (h->first)
			return h;
	return NULL;
}

static void record(const struct restore *r, const char *phase)
{
	plan_addf(r->p, STEP_RECORD, r->first, "%s %llu", phase, (unsigned long long)r->zxid);
	FOR_HOSTS (h, r->f)
		if (is_lost(r, h) && (r->f->goal != GOAL_REJOIN || h->was_lost))
			plan_append(r->p, " %s", h->name);
}

/* ---- Refusals ---- */

/* Whether the name leads to a server that has neither this member's id nor any other member's tree. */
static bool is_foreign(const struct plan_facts *f, const struct plan_host *host)
{
	if (host->tree == NULL || host_id(host) == host->wanted.id)
		return false;
	FOR_HOSTS (h, f)
		if (host_id(h) == h->wanted.id && plan_same_text(h->tree, host->tree))
			return false;
	return true;
}

static void check_lost(const struct restore *r)
{
	const struct plan_facts *f = r->f;
	struct survey s = survey_of(f, NULL);
	FOR_HOSTS (h, f) {
		if (!is_lost(r, h) || is_foreign(f, h))
			continue;
		bool runs = host_answers(h) || survey_serves(&s, h) ||
			    (h->state == HOST_UNKNOWN && !h->unreachable);
		if (f->pods && h->state == HOST_SERVING && !(r->keeps_lost && h->was_lost))
			plan_refuse(r->p, "%s is not lost: it is ready. Leave it out of --lost.",
				h->name);
		else if (!f->pods && runs && h->lost)
			plan_refuse(r->p,
				"%s is not lost: its pandod runs. Stop it, or leave it out of --lost.",
				h->name);
		else if (!f->pods && runs)
			plan_refuse(r->p,
				"%s was left out of this restore, but its pandod runs. Stop it, and take it back "
				"afterwards with --rejoin.",
				h->name);
	}
}

/* A member that no host stands for would go on serving the old tree. */
static void check_known(const struct restore *r, const struct plan_host *host)
{
	struct id_set unknown;
	for (int i = 0; i < PLAN_IDS / 64; i++)
		unknown.bits[i] = host->voters.bits[i] | host->synced.bits[i];
	FOR_HOSTS (h, r->f)
		if (h->wanted.value != NULL)
			id_set_put(&unknown, h->wanted.id, false);
	for (int id = 0; id_set_common(&unknown, &unknown) > 0 && id < PLAN_IDS; id++)
		if (id_set_has(&unknown, id))
			plan_refuse(r->p,
				"%s says that server %d is a member, but %s does not have it. Add its server line, "
				"or finish its removal.",
				host->name, id, r->f->place);
}

static void check_ready(const struct restore *r, const struct plan_host *h)
{
	if (h->unreachable)
		plan_refuse(r->p,
			"%s is not ready: %s. Repair it, or make sure that no client can reach it and add --lost %s%s",
			h->name,
			r->f->pods && h->reason != NULL ? h->reason : "it cannot be reached",
			h->name, r->f->pods ? ", which deletes its volume" : "");
	if (h->bare)
		plan_refuse(r->p,
			"%s is not ready: pandod is not installed. Install it, or add --lost %s",
			h->name, h->name);
	if (is_foreign(r->f, h))
		plan_refuse(r->p,
			"%s runs as server %d of another ensemble. Correct its server line, or add --lost %s",
			h->name, host_id(h), h->name);
}

static void check_members(const struct restore *r)
{
	const struct plan_host *rejecting = member_in(r, HOST_REJECTS);
	const struct plan_host *serving = member_in(r, HOST_SERVING);
	/* Not even --yes helps, since the second look would fail in the same way. */
	if (rejecting != NULL)
		plan_refuse(r->p,
			"Whether %s serves is unknown: %s. If the certificates have changed or expired, install "
			"valid ones first.",
			rejecting->name, host_trouble(rejecting));
	check_lost(r);
	FOR_HOSTS (h, r->f)
		if (takes_part(r, h))
			check_ready(r, h);
	FOR_HOSTS (h, r->f) {
		if (!takes_part(r, h) || h->state != HOST_SERVING || serving == NULL)
			continue;
		if (host_trees_differ(h, serving))
			plan_refuse(r->p,
				"%s and %s serve different trees. Stop the one that has the wrong tree, or correct "
				"its server line.",
				serving->name, h->name);
		check_known(r, h);
	}
	FOR_HOSTS (h, r->f)
		if (h->wanted.value == NULL && h->state == HOST_SERVING &&
			(serving == NULL || !host_trees_differ(h, serving)))
			plan_refuse(
				r->p, "%s has no server line, but still serves. Stop it.", h->name);
}

/* ---- The phases ---- */

static void add_for_members(
	const struct restore *r, enum step_kind kind, const struct plan_host *except)
{
	FOR_HOSTS (h, r->f)
		if (takes_part(r, h) && h != except)
			plan_add(r->p, kind, h);
}

static void start_members(const struct restore *r)
{
	record(r, "start");
	plan_addf(r->p, STEP_START, r->first, "%s", r->f->pods || has_majority(r) ? "" : "alone");
	add_for_members(r, STEP_START, r->first);
	if (!r->f->pods)
		record(r, "serve");
	plan_add(r->p, STEP_LOOK, NULL);
}

static void replace_data(struct restore *r)
{
	if (r->zxid < r->f->after_zxid)
		r->zxid = r->f->after_zxid;
	record(r, "replace");
	/* Such a pod would come back with the old tree, and empty members might join it. */
	FOR_HOSTS (h, r->f)
		if (r->f->pods && is_lost(r, h))
			plan_add(r->p, STEP_DISCARD, h);
	add_for_members(r, STEP_QUARANTINE, from_survivors(r) ? r->first : NULL);
	if (from_survivors(r))
		plan_add(r->p, STEP_PROMOTE, r->first);
	else
		plan_addf(r->p, STEP_RESTORE, r->first, "%llu", (unsigned long long)r->zxid);
	start_members(r);
}

static void choose_first(struct restore *r)
{
	r->first = NULL;
	FOR_HOSTS (h, r->f)
		if (h->target || (r->first == NULL && takes_part(r, h) && h->wanted.votes))
			r->first = h;
	if (r->first == NULL)
		plan_refuse(r->p,
			"A restore begins on a voter, and all voters are lost. Replace one first.");
	else if (!takes_part(r, r->first) || !r->first->wanted.votes)
		plan_refuse(r->p,
			"A restore begins on a voter, and %s is %s. Copy the backup to one.",
			r->first->name, takes_part(r, r->first) ? "an observer" : "lost");
}

/* Only a voter can take a restore, and the voters have all that an observer has. */
static bool is_way_back(const struct restore *r, const struct plan_host *h)
{
	return takes_part(r, h) && h->term > 0 && h->aside != NULL &&
	       (h->wanted.votes || from_survivors(r));
}

/* Raft's rule: the highest term, and then the highest index. */
static bool is_newer(const struct plan_host *a, const struct plan_host *b)
{
	if (a->term != b->term)
		return a->term > b->term;
	if (a->index != b->index)
		return a->index > b->index;
	return a->wanted.votes != b->wanted.votes ? a->wanted.votes : a < b;
}

static bool is_newest_of_its_tree(const struct restore *r, const struct plan_host *host)
{
	FOR_HOSTS (h, r->f)
		if (is_way_back(r, h) && !host_trees_differ(h, host) && is_newer(h, host))
			return false;
	return is_way_back(r, host);
}

static void continue_after_stop(struct restore *r)
{
	const struct plan_host *newest = NULL;
	check_lost(r);
	FOR_HOSTS (h, r->f) {
		if (takes_part(r, h) && host_answers(h))
			plan_refuse(
				r->p, "%s still answers. Stop the server at its address.", h->name);
		if (takes_part(r, h) && h->index > r->zxid)
			r->zxid = h->index;
		if (!is_newest_of_its_tree(r, h))
			continue;
		if (newest != NULL && from_survivors(r))
			plan_refuse(r->p,
				"%s and %s have different trees. Name all that have the wrong one with --lost.",
				newest->name, h->name);
		newest = h;
		plan_addf(r->p, STEP_BACK, h, "%s", h->aside);
	}
	r->first = newest;
	if (!from_survivors(r))
		choose_first(r);
	else if (newest == NULL)
		plan_refuse(r->p, "No survivor has usable data; restore a backup.");
	else
		plan_addf(r->p, STEP_PRINT, NULL, "%s has the newest data.", newest->name);
	replace_data(r);
}

static void await_new_tree(
	const struct restore *r, const struct plan_host *h, const struct plan_host *model)
{
	plan_await(r->p, h, RECOVERY_S);
	if (host_trees_differ(h, model))
		plan_refuse(r->p,
			"%s serves another tree than %s. Stop it, and compare their server lines.",
			h->name, model->name);
}

/* Whether the first member has lost the new tree before passing it on. Empty members may then have bootstrapped one,
 * whose zxids give it away. */
static bool new_tree_is_gone(const struct restore *r)
{
	const struct plan_host *serving = member_in(r, HOST_SERVING);
	if (serving == NULL)
		return r->first->state == HOST_EMPTY;
	return !r->f->pods && !from_survivors(r) && serving->zxid < r->zxid;
}

/* Whether the new tree may have lost its majority again, so that no wait helps. A pod does not say if it is empty. */
static bool may_be_stuck(const struct restore *r)
{
	bool lacks_one = member_in(r, HOST_EMPTY) != NULL;
	FOR_HOSTS (h, r->f)
		lacks_one |= is_lost(r, h);
	return r->f->pods || (lacks_one && member_in(r, HOST_SERVING) == NULL);
}

static void confirm(struct restore *r)
{
	r->keeps_lost = true;
	if (new_tree_is_gone(r))
		plan_addf(r->p, STEP_WAIT, NULL,
			"%d %s no longer has the new tree. To begin anew, add --again", ELECTION_S,
			r->first->name);
	FOR_HOSTS (h, r->f) {
		if (takes_part(r, h) && may_be_stuck(r) && h->state != HOST_SERVING)
			plan_addf(r->p, STEP_WAIT, NULL,
				"%d %s does not serve yet. If its log shows that it will not, "
				"add --again to begin anew",
				RECOVERY_S, h->name);
		if (takes_part(r, h))
			await_new_tree(r, h, r->first);
	}
	r->zxid = r->first->zxid ?: r->zxid;
	record(r, "done");
	plan_addf(r->p, STEP_PRINT, NULL, "The ensemble serves.");
}

/* ---- Where a run begins ---- */

static bool is_same_source(const struct plan_facts *f)
{
	return plan_same_text(f->source, f->recorded_source);
}

/* Whether an earlier run has replaced the data, and starting the members is enough to make them serve. */
static bool needs_only_start(struct restore r)
{
	const struct plan_facts *f = r.f;
	bool all_serve = true, has_lost_more = false;
	r.keeps_lost = true;
	if ((f->phase != PHASE_START && f->phase != PHASE_SERVE) || !is_same_source(f) ||
		r.first == NULL || !takes_part(&r, r.first))
		return false;
	FOR_HOSTS (h, f) {
		all_serve &= !takes_part(&r, h) || h->state == HOST_SERVING;
		has_lost_more |= h->lost && !h->was_lost;
	}
	if (f->pods)
		return !f->again && !has_lost_more;
	/* If starting them again would change nothing, --again asks for a new restore. */
	if (f->phase == PHASE_SERVE && f->again && (all_serve || may_be_stuck(&r)))
		return false;
	/* The newly lost may have got their votes already, and be missed for a quorum. */
	return !new_tree_is_gone(&r) && (!has_lost_more || member_in(&r, HOST_SERVING) != NULL);
}

/* P2: a serving tree is given up only with consent */
static void ask_to_begin(const struct restore *r)
{
	const struct plan_facts *f = r->f;
	const struct plan_host *host = maybe_serving(r);
	bool repeats = !from_survivors(r) && is_same_source(f) && f->phase >= PHASE_START;
	if (f->again || (f->yes && !repeats))
		return;
	if (repeats)
		plan_addf(r->p, STEP_ASK, NULL,
			"--again This restore has %s already. Repeat it on %s, and lose the writes since?",
			f->phase == PHASE_DONE ? "finished" : "replaced the data", f->place);
	else if (f->pods)
		plan_addf(r->p, STEP_ASK, NULL, "--yes Stop %s, and begin a new ensemble from %s?",
			f->place, f->source ?: "the backup");
	else if (host != NULL && host->state == HOST_SERVING)
		plan_addf(r->p, STEP_ASK, NULL,
			"--yes The ensemble is serving. Stop it, and replace its whole tree?");
	else if (host != NULL)
		plan_addf(r->p, STEP_ASK, NULL,
			"--yes %s does not answer, so the ensemble may be serving. Stop it, and begin a new one?",
			host->name);
	FOR_HOSTS (h, f)
		if (f->pods && h->lost)
			plan_append(r->p, " This deletes the volume of %s.", h->name);
}

static void prepare(struct restore *r)
{
	add_for_members(r, STEP_CHECK, NULL);
	if (from_survivors(r))
		return;
	choose_first(r);
	plan_add(r->p, STEP_TRY, r->first);
}

/* The old data may be quarantined already, so what was recorded of them still counts. */
static void resume_replacing(struct restore *r)
{
	const struct plan_facts *f = r->f;
	const struct plan_host *host = maybe_serving(r);
	bool is_agreed = is_same_source(f);
	if (from_survivors(r) && (!is_agreed || r->first == NULL || !takes_part(r, r->first)))
		plan_refuse(r->p,
			"Some members' data may be quarantined already. Finish restoring %s, or restore a backup "
			"or a directory aside-N.",
			f->recorded_source ?: "them");
	if (host != NULL && host->state == HOST_SERVING)
		plan_refuse(r->p, "%s serves the tree that this restore is replacing. Stop it.",
			host->name);
	FOR_HOSTS (h, f)
		is_agreed &= !h->lost || h->was_lost;
	if (host != NULL || !is_agreed)
		ask_to_begin(r);
	prepare(r);
	replace_data(r);
}

static void begin(struct restore *r)
{
	if (from_survivors(r) && member_in(r, HOST_SERVING) != NULL)
		plan_refuse(r->p,
			"The ensemble serves, so it has not lost its majority. To replace its tree, restore a backup.");
	ask_to_begin(r);
	r->first = NULL;
	prepare(r);
	record(r, "stop");
	add_for_members(r, STEP_STOP, NULL);
	plan_add(r->p, STEP_LOOK, NULL);
	if (from_survivors(r))
		plan_addf(r->p, STEP_PRINT, NULL,
			"The member with the newest data would begin a new ensemble. The others would have their "
			"data quarantined, and join it.");
	else
		replace_data(r);
}

void plan_restore(struct plan *p)
{
	const struct plan_facts *f = p->facts;
	struct restore r = { p, f, false, recorded_first(f), f->recorded_zxid };
	bool has_members = false;
	FOR_HOSTS (h, f)
		has_members |= takes_part(&r, h);
	if (!has_members)
		plan_refuse(p, "All members are lost. Replace one first, under the same name.");
	if (f->begun && f->phase == PHASE_STOP) {
		continue_after_stop(&r);
	} else if (f->begun && f->phase >= PHASE_START && r.first != NULL) {
		confirm(&r);
	} else if (f->begun) {
		plan_refuse(p, "The record of this restore has changed meanwhile.");
	} else if (needs_only_start(r)) {
		r.keeps_lost = true;
		check_members(&r);
		plan_addf(p, STEP_PRINT, NULL,
			"An earlier run has replaced the data already. This one only finishes it, and keeps the "
			"writes since.");
		add_for_members(&r, STEP_CHECK, NULL);
		start_members(&r);
	} else if (f->phase == PHASE_REPLACE &&
		   (from_survivors(&r) || member_in(&r, HOST_SERVING) == NULL)) {
		/* A lost pod's volume may be going, so it stays out unless no other voter is left. */
		FOR_HOSTS (h, f)
			r.keeps_lost |= f->pods && h->wanted.votes && !h->lost && !h->was_lost;
		check_members(&r);
		resume_replacing(&r);
	} else {
		check_members(&r);
		begin(&r);
	}
}

/* ---- Taking lost hosts back ---- */

/* The new ensemble's zxids are above all of the old one's, which tells the two apart even without mntr. */
static bool serves_new_zxids(const struct restore *r, const struct plan_host *h)
{
	return h->state == HOST_SERVING && h->zxid >= r->zxid;
}

static bool must_rejoin(const struct restore *r, const struct survey *s, const struct plan_host *h)
{
	if (!h->was_lost || !takes_part(r, h))
		return false;
	return !survey_serves(s, h) ||
	       (h->state == HOST_SERVING && h->tree == NULL && !serves_new_zxids(r, h));
}

static void rejoin_hosts(const struct restore *r, const struct survey *s)
{
	/* All are quarantined first, or an empty one might join the others in the old ensemble. They are installed
	 * because they may have missed a revocation or a new CA. */
	static const enum step_kind rounds[] = { STEP_CHECK, STEP_QUARANTINE, STEP_INSTALL };
	bool is_agreed = r->f->yes;
	check_lost(r);
	FOR_HOSTS (h, r->f) {
		if (!must_rejoin(r, s, h))
			continue;
		check_ready(r, h);
		/* P2: only the leader knows for certain that a silent host is no part of the quorum. */
		if (is_agreed || s->witness->leads ||
			(h->state != HOST_UNKNOWN && h->state != HOST_REJECTS))
			continue;
		plan_addf(r->p, STEP_ASK, NULL,
			"--yes Whether %s has joined already is unknown. Quarantine its data all the same?",
			h->name);
		is_agreed = true;
	}
	for (size_t i = 0; i < countof(rounds); i++)
		FOR_HOSTS (h, r->f)
			if (must_rejoin(r, s, h))
				plan_add(r->p, rounds[i], h);
	plan_add(r->p, STEP_LOOK, NULL);
}

void plan_rejoin(struct plan *p)
{
	const struct plan_facts *f = p->facts;
	struct restore r = { p, f, false, recorded_first(f), f->recorded_zxid };
	const struct plan_host *model = NULL;
	if (f->phase != PHASE_DONE)
		plan_refuse(p, "%s records no finished restore, so there is nothing to rejoin.",
			f->place);
	FOR_HOSTS (h, f)
		if (takes_part(&r, h) && serves_new_zxids(&r, h) && !is_foreign(f, h) &&
			(model == NULL || (model->was_lost && !h->was_lost)))
			model = h;
	if (model == NULL) {
		if (f->begun)
			plan_addf(p, STEP_WAIT, NULL, "%d the ensemble does not serve", RECOVERY_S);
		plan_refuse(p, "The restored ensemble does not serve. Start its members first.");
		return;
	}
	struct survey s = survey_of(f, model);
	if (!f->begun) {
		rejoin_hosts(&r, &s);
		return;
	}
	FOR_HOSTS (h, f)
		if (must_rejoin(&r, &s, h))
			await_new_tree(&r, h, model);
	record(&r, "done");
	plan_addf(p, STEP_PRINT, NULL, "The hosts have joined");
	const char *separator = ", except ";
	FOR_HOSTS (h, f)
		if (h->lost && h->was_lost) {
			plan_append(p, "%s%s", separator, h->name);
			separator = ", ";
		}
	plan_append(p, ".");
}
