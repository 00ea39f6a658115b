/* An application moves a job with one transaction, which creates /done/7 and deletes /new/7. An undo of /done sees only
 * the creation, and would delete the only copy. An undo of /new would make a second one.
 *
 * So whatever selected the changes, the transactions and commands that made them are read again in full, and their
 * creations are paired with their deletions. Each node that the plan deletes is then followed back through its moves,
 * and each that it brings back is followed forwards. The plan is safe if every such trail ends at a change that it
 * reverses too. A trail that ends in a transaction with unseen changes may go on there, and so is not safe. */
#include "common/history/past_moves.h"

#include <stdcountof.h>

#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"

/* One query reads several transactions of a session if they are this close. It also gets the values of all that the
 * session has written in between, so a larger distance would trade round trips for megabytes. */
enum { BATCH_DISTANCE = 16 };

/* What a plan does at a path, as a key in a past_places. */
enum { LEAVES_DELETION, LEAVES_CREATION, REMOVES_NODE };

/* ---- Collecting the halves ---- */

/* Whether its command only adds nodes, or only removes them. */
static bool is_of_one_way_command(const struct pando_change *change)
{
	static const char *const verbs[] = { "create", "put", "cp", "delete" };
	for (size_t i = 0; i < countof(verbs); i++)
		if (past_has_verb(change, verbs[i]))
			return true;
	return false;
}

/* The directories of keys come and go by themselves, but mv turns them into ordinary nodes and back. */
static bool may_be_half(const struct pando_change *change)
{
	if ((change->before == NULL) == (change->after == NULL) || is_of_one_way_command(change) ||
		change->cause != PANDO_CAUSE_REQUEST || past_class_of(change) == PAST_BOOKKEEPING)
		return false;
	const struct pando_past_node *node = change->after ?: change->before;
	if (node->key_role == PANDO_ROLE_DIRECTORY)
		return past_has_verb(change, "mv");
	return node->key_role == PANDO_ROLE_KEY || node->stat->ephemeral_owner == 0;
}

static bool is_full(const struct past_moves *m) { return m->halves.bytes > m->bytes_max; }

/* NULL if the change is no half. Separate requests belong together only if one id stands for them. */
static struct past_half *add(struct past_moves *m, const struct pando_change *change, bool has_data)
{
	if (is_full(m) || !may_be_half(change))
		return NULL;
	struct past_id group = past_id_of(change);
	if (!group.is_command && m->extent != NULL &&
		past_match_who(&m->extent->changeset.who, change) != PAST_BY_OTHER)
		group = m->extent->id;
	if (!group.is_command && !change->multi && group.last_zxid == group.after_zxid + 1)
		return NULL;
	return past_halves_add(&m->halves, change, group, has_data);
}

void past_moves_survey(
	struct past_moves *m, const struct pando_change *change, bool is_undone, bool is_moved_back)
{
	ASSERT(m->query.path == NULL);
	m->has_hint |= past_has_verb(change, "mv") ||
		       (change->kind == PANDO_CHANGE_DELETED && change->before->unknown != 0);
	if (!is_undone && change->multi && change->after == NULL && may_be_half(change))
		(void)past_places_add(
			&m->taken, change->before->stat->czxid, rt_slice_str(change->path));
	struct past_half *half = is_undone ? add(m, change, false) : NULL;
	if (half == NULL)
		return;
	half->is_undone = true;
	half->is_moved_back = is_moved_back;
	m->surveyed_count++;
}

/* Only the newest change of a path counts, since an undo may have brought its node back. */
static void take_at_destination(struct past_moves *m, const struct pando_change *change)
{
	struct rt_slice path = rt_slice_str(change->path);
	bool is_newest = past_places_add(&m->discarded, 0, path);
	if (is_newest && change->kind == PANDO_CHANGE_DELETED && change->fold == NULL &&
		(is_of_one_way_command(change) || (!change->multi && change->command == NULL)))
		(void)past_places_add(&m->discarded, change->before->stat->czxid, path);
}

void past_moves_take(struct past_moves *m, const struct pando_change *change, bool is_undone)
{
	if (m->destinations != NULL) {
		take_at_destination(m, change);
		return;
	}
	struct past_lookup *l = &m->lookup;
	l->seen_in_root++;
	l->has_folded_nodes |= change->fold != NULL && change->fold->of_siblings &&
			       change->fold->last_zxid > m->halves.all[l->first].group.after_zxid;
	struct past_half *half = add(m, change, true);
	if (half != NULL)
		half->is_undone = is_undone;
}

/* ---- Looking up their groups ---- */

/* The node whose creation the write reverses or, without `is_creation`, whose deletion. NULL for none. */
static const struct pando_past_node *reversed_node(const struct past_step *step, bool is_creation)
{
	const struct pando_past_node *node = is_creation ? step->now : step->then;
	bool is_same = step->then != NULL && step->now != NULL &&
		       step->then->stat->czxid == step->now->stat->czxid;
	if (node == NULL || is_same || step->action == PAST_SET_ACL)
		return NULL;
	return node->key_role != PANDO_ROLE_DIRECTORY ? node : NULL;
}

/* A plan that reverses all of an id reverses both halves of each of its moves. */
static bool reverses_all(const struct past_moves *m, const struct past_plan *plan)
{
	const struct past_extent *e = m->extent;
	return e != NULL && !e->is_part_of_command && e->elsewhere_count + e->unseen_count == 0 &&
	       plan->step_count == plan->write_count && m->taken.bytes == 0;
}

static bool needs_lookups(const struct past_moves *m, const struct past_plan *plan)
{
	for (const struct past_step *step = plan->steps; step < plan->steps + plan->write_count;
		step++)
		if (reversed_node(step, true) != NULL || reversed_node(step, false) != NULL)
			return !reverses_all(m, plan);
	return false;
}

/* Where the lookup that begins with this surveyed half ends. */
static size_t lookup_end(const struct past_moves *m, size_t first)
{
	const struct past_half *all = m->halves.all, *half = &all[first];
	bool may_batch = !half->group.is_command && half->key != 0 && first >= m->unbatched_end;
	size_t end = first + 1;
	while (end < m->surveyed_count && all[end].key == half->key &&
		all[end].group.after_zxid - all[end - 1].group.after_zxid <=
			(may_batch ? BATCH_DISTANCE : 0))
		end++;
	return end;
}

static struct past_move_query query_of(const struct past_moves *m, const struct past_lookup *l)
{
	const struct past_half *half = &m->halves.all[l->first], *last = &m->halves.all[l->end - 1];
	return (struct past_move_query){ m->roots[l->root], half->group.is_command, half->key,
		half->group.after_zxid,
		.last_zxid = half->group.is_command ? m->base : last->group.last_zxid };
}

static bool begin_lookup(struct past_moves *m, size_t first)
{
	if (first == m->surveyed_count || is_full(m))
		return false;
	m->lookup_count++;
	m->lookup = (struct past_lookup){ .first = first, .end = lookup_end(m, first) };
	m->query = query_of(m, &m->lookup);
	return true;
}

bool past_moves_peek(const struct past_moves *m, size_t ahead, struct past_move_query *ret)
{
	if (m->destinations != NULL)
		return false;
	struct past_lookup l = m->lookup;
	for (; ahead > 0; ahead--) {
		if (l.end == m->surveyed_count)
			return false;
		l.first = l.end;
		l.end = lookup_end(m, l.first);
	}
	*ret = query_of(m, &l);
	return true;
}

static bool end_lookup(struct past_moves *m, enum past_coverage coverage)
{
	const struct past_lookup *l = &m->lookup;
	struct past_half *all = m->halves.all;
	/* An answer does not say which transaction its unseen changes are in. */
	if (coverage != PAST_SEEN_ALL &&
		all[l->first].group.after_zxid != all[l->end - 1].group.after_zxid) {
		m->unbatched_end = l->end;
		return begin_lookup(m, l->first);
	}
	for (size_t i = l->first; i < l->end; i++)
		all[i].coverage = coverage;
	return begin_lookup(m, l->end);
}

/* Returns whether the answers so far have shown every change. Each counts those outside its root as hidden, and so
 * gives the total, which the answers for separate roots may add up to. */
static bool count_answer(struct past_lookup *l, const struct past_move_query *q)
{
	if (l->seen_in_root + q->hidden_count > l->total_count)
		l->total_count = l->seen_in_root + q->hidden_count;
	bool is_nested = l->counted != NULL &&
			 path_is_within(rt_slice_str(q->path), rt_slice_str(l->counted));
	if (q->path[1] != 0 && !is_nested) {
		l->counted = q->path;
		l->seen_count += l->seen_in_root;
	}
	l->seen_in_root = 0;
	return q->hidden_count == 0 || l->seen_count >= l->total_count;
}

static bool next_lookup(struct past_moves *m, const struct past_plan *plan)
{
	struct past_move_query *q = &m->query;
	struct past_lookup *l = &m->lookup;
	if (q->path == NULL) {
		ASSERT(m->root_count > 0);
		past_halves_sort_by_group(&m->halves);
		return m->surveyed_count > 0 && needs_lookups(m, plan) && begin_lookup(m, 0);
	}

	if (q->fold_zxid > 0 && q->fold_zxid <= q->after_zxid && q->key != 0 &&
		!l->has_folded_nodes) {
		/* A fold of one node's values hides no move, but only its first change shows its kind. */
		q->after_zxid = q->fold_zxid - 1;
		*l = (struct past_lookup){ .first = l->first, .end = l->end };
	} else if (l->has_folded_nodes || (q->is_incomplete && !q->is_denied)) {
		return end_lookup(m, PAST_SOME_MISSING);
	} else if (!q->is_denied && count_answer(l, q)) {
		return end_lookup(m, PAST_SEEN_ALL);
	} else if (++l->root == m->root_count) {
		return end_lookup(m, PAST_SOME_HIDDEN);
	}
	q->path = m->roots[l->root];
	return true;
}

/* A node that was moved away and then deleted has no second copy, so an undo by id may bring it back. This asks for
 * what has happened since in the subtree that holds all such destinations. */
static bool look_at_destinations(struct past_moves *m)
{
	struct rt_slice top = { 0 };
	for (size_t i = 0; m->extent != NULL && i < m->halves.count; i++) {
		const struct past_half *to = &m->halves.all[i];
		if (!to->is_creation || to->is_undone || to->partner == NULL ||
			!to->partner->is_undone)
			continue;
		top = top.len > 0 ? top : rt_slice_str(to->path);
		while (!path_is_within(rt_slice_str(to->path), top))
			top = path_parent(top);
	}
	if (top.len == 0)
		return false;
	m->destinations = rt_text_of(top.p, top.len);
	m->query = (struct past_move_query){ m->destinations, .is_of_anybody = true,
		.after_zxid = m->extent->id.after_zxid, .last_zxid = m->base };
	return true;
}

bool past_moves_next(struct past_moves *m, const struct past_plan *plan)
{
	if (m->destinations != NULL) {
		if (m->query.is_incomplete || m->query.hidden_count > 0) {
			past_places_done(&m->discarded);
			m->discarded = (struct past_places){ 0 };
		}
		return false;
	}
	if (next_lookup(m, plan))
		return true;
	/* A mere guess does not overrule somebody who has picked one part of the very transaction. */
	const struct past_extent *e = m->extent;
	past_halves_pair(
		&m->halves, e == NULL || !e->is_part_on_request || e->elsewhere_count == 0);
	return look_at_destinations(m);
}

/* ---- The verdict ---- */

/* The creation or deletion of this very node. An undo that has brought a deleted node back has made no new one. */
static const struct past_half *half_of(
	const struct past_moves *m, const char *path, int64_t czxid, bool is_creation)
{
	const struct past_half *half = past_halves_find(&m->halves, path, czxid, is_creation);
	if (half == NULL)
		return NULL;
	const struct past_half *creation = past_halves_find(&m->halves, path, half->czxid, true);
	bool is_revived = creation != NULL && creation->czxid == half->czxid &&
			  creation->is_of_undo && creation->partner == NULL &&
			  creation->coverage == PAST_SEEN_ALL;
	if (half->czxid != czxid)
		return is_revived && !is_creation ? half : NULL;
	if (is_revived && is_creation)
		return past_halves_find(&m->halves, path, czxid - 1, true) ?: half;
	return half;
}

/* A request of its own is rarely half of a move, so only a loss beside a gap is reason enough to doubt it. */
static enum past_risk risk_without_partner(const struct past_half *half)
{
	if (half->is_lone)
		return half->is_creation && half->coverage == PAST_SOME_MISSING ? PAST_UNSEEN
										: PAST_NO_RISK;
	if (half->coverage != PAST_SEEN_ALL)
		return PAST_UNSEEN;
	return half->is_of_mv ? PAST_UNFINISHED : PAST_NO_RISK;
}

/* Of a trail that ends at a selected half. */
static enum past_risk risk_at_end(
	const struct past_moves *m, const struct past_places *effects, const struct past_half *end)
{
	struct rt_slice path = rt_slice_str(end->path);
	if (past_places_has(effects, end->is_creation ? LEAVES_CREATION : LEAVES_DELETION, path))
		return PAST_CONFLICTING;
	bool is_gone = past_places_has(&m->taken, end->czxid, path) &&
		       !past_places_has(effects, REMOVES_NODE, path);
	return is_gone ? PAST_MOVED_ON : PAST_NO_RISK;
}

/* Follows a node from a half that the plan reverses, and leaves *inout at the last move of the trail. */
static enum past_risk follow(const struct past_moves *m, const struct past_places *effects,
	const struct past_half **inout)
{
	/* A transaction that creates one path twice can make the trail a circle. */
	for (size_t hops = 0; hops < m->halves.count; hops++) {
		const struct past_half *half = *inout, *other = half->partner;
		if (other == NULL)
			return risk_without_partner(half);
		if (other->is_creation &&
			past_places_has(&m->discarded, other->czxid, rt_slice_str(other->path)))
			return PAST_NO_RISK;
		const struct past_half *next =
			half_of(m, other->path, other->czxid, half->is_creation);
		if (!other->is_undone && (next == NULL || next->partner == NULL))
			return PAST_UNSELECTED;
		if (other->is_undone && (next == NULL || !next->is_undone))
			return risk_at_end(m, effects, other);
		*inout = next;
	}
	return PAST_NO_RISK;
}

static struct past_verdict verdict_on(const struct past_moves *m, const struct past_places *effects,
	const struct past_step *step, bool is_creation)
{
	const struct pando_past_node *node = reversed_node(step, is_creation);
	struct past_verdict v = { .is_loss = is_creation, .path = step->path };
	if (node == NULL)
		return v;
	/* An undo by id also writes a node that later undos have put in place of the id's own. */
	const struct past_half *half =
		m->extent != NULL
			? past_halves_find(&m->halves, step->path, node->stat->czxid, is_creation)
			: half_of(m, step->path, node->stat->czxid, is_creation);
	if (is_full(m))
		v.risk = PAST_UNSEEN;
	if (is_full(m) || half == NULL || half->is_moved_back)
		return v;

	v.risk = follow(m, effects, &half);
	v.id = half->group;
	v.is_guess = half->is_guess;
	v.other = half->partner != NULL ? half->partner->path : NULL;
	v.has_gap = half->coverage == PAST_SOME_MISSING ||
		    (m->extent != NULL && m->extent->has_gap_elsewhere);
	/* A recorded mv is no guess. And somebody who skips a conflict has not asked to lose its node. */
	v.is_final = is_creation &&
		     (v.risk == PAST_CONFLICTING ? m->extent != NULL
						 : v.risk > PAST_UNFINISHED && half->is_of_mv);
	return v;
}

/* For past_places_done. */
static struct past_places effects_of(const struct past_plan *plan)
{
	struct past_places effects = { 0 };
	for (size_t i = plan->write_count; i < plan->step_count; i++) {
		const struct past_step *step = &plan->steps[i];
		const struct pando_past_node *node = step->then ?: step->now;
		if (step->action == PAST_KEEP_VERSION || step->action == PAST_KEEP_ACL ||
			step->action == PAST_SKIP_REOPEN ||
			(node != NULL && node->key_role == PANDO_ROLE_DIRECTORY))
			continue;
		bool is_parent = step->action == PAST_KEEP_PARENT;
		if (step->then != NULL &&
			(!is_parent || past_compare(step->then, step->now) & PAST_DIFF_DATA))
			(void)past_places_add(&effects, LEAVES_DELETION, rt_slice_str(step->path));
		if (!is_parent)
			(void)past_places_add(&effects, LEAVES_CREATION, rt_slice_str(step->path));
	}
	for (size_t i = 0; i < plan->write_count; i++)
		if (reversed_node(&plan->steps[i], true) != NULL)
			(void)past_places_add(
				&effects, REMOVES_NODE, rt_slice_str(plan->steps[i].path));
	return effects;
}

/* Without an id, nothing says which requests belong together, so any path that the history cannot restore may be the
 * source of a node that the plan deletes. Returns the first such path, or NULL. */
static const char *unrestorable_source(const struct past_moves *m, const struct past_plan *plan)
{
	if (!(m->has_hint || m->is_survey_partial) || m->extent != NULL ||
		past_plan_deletes(plan) == 0)
		return NULL;
	for (size_t i = plan->write_count; i < plan->step_count; i++)
		if (plan->steps[i].action == PAST_SKIP_UNKNOWN)
			return plan->steps[i].path;
	return NULL;
}

static int gravity(const struct past_verdict *v)
{
	if (v->risk == PAST_NO_RISK)
		return 0;
	return v->is_final << 5 | (v->risk > PAST_UNFINISHED) << 4 | v->is_loss << 3 | (int)v->risk;
}

struct past_verdict past_moves_verdict(struct past_moves *m, const struct past_plan *plan)
{
	struct past_verdict worst = { 0 };
	if (is_full(m) && reverses_all(m, plan))
		return worst;
	struct past_places effects = effects_of(plan);
	for (size_t i = 0; i < 2 * plan->write_count; i++) {
		struct past_verdict v = verdict_on(m, &effects, &plan->steps[i / 2], i % 2 == 0);
		/* The root of a moved subtree says more than one of its leaves. */
		if (gravity(&v) > gravity(&worst) ||
			(worst.path != NULL && gravity(&v) == gravity(&worst) &&
				path_is_below(worst.path, v.path)))
			worst = v;
	}
	past_places_done(&effects);

	const char *source = unrestorable_source(m, plan);
	if (source != NULL)
		return (struct past_verdict){ PAST_UNRESTORABLE, true, worst.is_final,
			.path = source };
	return worst;
}

char *past_verdict_text(const struct past_verdict *v)
{
	ASSERT(v->risk != PAST_NO_RISK);
	const char *harm = v->is_loss ? "lose its only copy" : "exist twice";
	struct rt_buf text;
	rt_buf_init(&text, SIZE_MAX);
	if (v->risk == PAST_UNRESTORABLE)
		rt_buf_fmt(&text,
			"%s cannot be restored from the history, and nodes that would be deleted may "
			"have been moved from there",
			v->path);
	else if (v->other != NULL)
		rt_buf_fmt(&text, "%s may have been moved %s %s%s, and would %s%s", v->path,
			v->is_loss ? "here from" : "to", v->other,
			v->risk == PAST_CONFLICTING ? ", which is in conflict"
			: v->risk == PAST_MOVED_ON  ? " and on from there"
						    : "",
			harm,
			v->is_guess ? " (the only sign is that their values have the same length)"
				    : "");
	else
		rt_buf_fmt(&text, "%s may have been moved %s, and would %s: %s", v->path,
			v->is_loss ? "here" : "away", harm,
			v->risk == PAST_UNFINISHED ? "the rest of its move is not recorded"
			: v->has_gap ? "the history has a gap in what was written with it"
				     : "not all that was written with it could be read");
	return rt_buf_text(&text);
}

void past_moves_done(struct past_moves *m)
{
	past_halves_done(&m->halves);
	past_places_done(&m->taken);
	past_places_done(&m->discarded);
	rt_free(m->destinations);
	*m = (struct past_moves){ 0 };
}
