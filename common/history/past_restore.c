/* The plan is made against the subtree at one zxid, the base. Each transaction compares the zxids of the nodes that it
 * writes with the base, so nothing is overwritten unseen. Where they fit, it compares all other nodes too, which also
 * catches a new child. Otherwise the history is asked for other writers before each transaction. A transaction that
 * finds something changed leads to a new plan, unless that was such a writer.
 *
 * An undo of one author compares only the nodes that it writes, since the others are their writers' business.
 *
 * Each step below ends by stating a need and the step that follows it, or an outcome. */
#include "common/history/past_restore.h"

#include <stdio.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"

enum { ATTEMPTS_MAX = 8 };

struct past_subtree {
	struct past_state then, now;
	struct past_undo undo;
	struct past_plan plan;
};

typedef void step_fn(struct past_restore *x);
static step_fn read_subtree, survey, look_up_moves, limit_access, try_next, write_next;

static void need(struct past_restore *x, enum past_need what, step_fn *next)
{
	x->need = what;
	x->next = next;
}

/* Sets an outcome that stops the restore. */
static void object(struct past_restore *x, enum past_outcome outcome, const char *path)
{
	ASSERT(x->culprit == NULL);
	x->outcome = outcome;
	x->culprit = rt_strdup(path);
}

static void object_to_change(
	struct past_restore *x, enum past_outcome outcome, const struct pando_change *change)
{
	struct rt_buf text;
	rt_buf_init(&text, SIZE_MAX);
	past_describe(&text, change);
	object(x, outcome, change->path);
	x->culprit_change = rt_buf_text(&text);
	x->culprit_zxid = change->zxid;
}

static bool has_system_nodes(const struct past_restore *x) { return x->options.chroot_len == 0; }

static unsigned plan_flags(const struct past_restore *x)
{
	return (has_system_nodes(x) ? PAST_HAS_SYSTEM_NODES : 0U) |
	       (x->options.can_amend ? PAST_CAN_AMEND : 0U) |
	       (x->options.reopens ? 0U : PAST_KEEPS_CLOSED) |
	       (x->options.is_undo ? PAST_REVERSES_ACLS : 0U);
}

static bool is_selected(const struct past_restore *x, const char *path)
{
	for (struct rt_slice up = rt_slice_str(path); x->skipped.bytes > 0 && up.len > 1;
		up = path_parent(up))
		if (past_places_has(&x->skipped, 0, up))
			return false;
	return x->options.selects == NULL || x->options.selects(x->options.selects_arg, path);
}

static bool is_own(const struct past_restore *x, const struct pando_change *change)
{
	return x->transactions > 0 && change->zxid > x->start_zxid &&
	       change->session_id == x->options.session_id;
}

static enum past_scope scope_at(const struct past_restore *x, size_t at)
{
	const struct past_extent *extent = x->options.extent;
	return extent != NULL && !extent->regions[at].is_subtree ? PAST_OF_NODE : PAST_OF_SUBTREE;
}

static struct past_read read_of(const struct past_restore *x, int64_t zxid, bool with_values)
{
	return (struct past_read){ x->options.paths[x->at], x->options.at, zxid, scope_at(x, x->at),
		.with_values = with_values };
}

/* Counts only the writes that are still to be made. */
static size_t count_lost_versions(struct past_restore *x)
{
	size_t count = 0;
	for (size_t i = x->done; i < x->plan.write_count; i++) {
		const struct past_step *step = &x->plan.steps[i];
		if (step->can_amend || !past_needs_amend(step))
			continue;
		count++;
		x->lost_version = x->lost_version ?: rt_strdup(step->path);
	}
	return count;
}

static void drop_plan(struct past_restore *x)
{
	past_survey_done(&x->survey);
	past_config_done(&x->config);
	past_moves_done(&x->moves);
	past_access_done(&x->access);
	past_trial_done(&x->trial);
	x->verdict = (struct past_verdict){ 0 };
	past_authors_done(&x->authors);
	past_plan_done(&x->plan);
	x->plan = (struct past_plan){ 0 };
	for (size_t i = 0; i < x->options.path_count; i++) {
		struct past_subtree *s = &x->subtrees[i];
		past_plan_done(&s->plan);
		past_undo_done(&s->undo);
		rt_free(s->then.nodes);
		rt_free(s->now.nodes);
		*s = (struct past_subtree){ 0 };
	}
	x->at = x->change_count = 0;
	x->found_parent = (struct rt_slice){ 0 };
}

/* ---- Other writers ---- */

static bool allows_writers(const struct past_restore *x)
{
	return x->options.by != NULL && x->options.unchanged_since < 0;
}

static void take_recent(struct past_restore *x, const struct pando_change *change)
{
	/* The containers of a lock come and go with its contenders. */
	bool is_of_lock = change->cause == PANDO_CAUSE_CONTAINER ||
			  (past_is_bare_create(change) && change->after->stat->container);
	if (!is_own(x, change) && !is_of_lock && past_interferes(change, has_system_nodes(x)))
		object_to_change(x, PAST_WRITTEN_MEANWHILE, change);
}

static void check_unchanged(struct past_restore *x, step_fn *next)
{
	x->read = (struct past_read){ x->options.paths[0], x->checked_zxid, .zxid = -1 };
	x->take = take_recent;
	need(x, PAST_NEED_CHANGES, next);
}

static void plan_again(struct past_restore *x)
{
	if (++x->attempt == ATTEMPTS_MAX) {
		object(x, PAST_WRITTEN_MEANWHILE, x->options.paths[0]);
		return;
	}
	x->lost_versions -= count_lost_versions(x);
	x->earlier_writes += x->done;
	x->done = 0;
	drop_plan(x);
	need(x, PAST_NEED_PRESENT, read_subtree);
}

/* ---- Writing ---- */

static struct past_txn txn_at(const struct past_restore *x, size_t first)
{
	return past_txn_at(&x->plan, first, x->budget, x->options.chroot_len);
}

size_t past_restore_transactions(const struct past_restore *x)
{
	size_t count = x->transactions;
	for (size_t at = x->done; at < x->plan.write_count; at += txn_at(x, at).step_count)
		count++;
	return count;
}

bool past_restore_begins_split(const struct past_restore *x)
{
	return x->options.is_undo && x->transactions == 0 && past_restore_transactions(x) > 1;
}

static bool has_met_writer(const struct past_restore *x)
{
	return x->result == PANDO_BAD_VERSION || x->result == PANDO_NODE_EXISTS ||
	       x->result == PANDO_NOT_EMPTY || x->result == PANDO_NO_NODE ||
	       x->result == PANDO_NO_CHILDREN_FOR_EPHEMERALS;
}

/* False if the transaction cannot be made smaller. */
static bool shrink(struct past_restore *x)
{
	if (x->txn.subtree != NULL)
		x->is_subtree_too_large = true;
	else
		x->budget = x->txn.bytes / 2;
	return x->txn.subtree != NULL || txn_at(x, x->done).step_count < x->txn.step_count;
}

static void on_written(struct past_restore *x)
{
	bool is_about_record = x->txn.record_count > 0 && x->failed_step == NULL;
	if (x->result == PANDO_OK) {
		x->done += x->txn.step_count;
		x->raised += x->txn.counter != NULL;
		x->transactions++;
		x->first_zxid = x->first_zxid ?: x->zxid;
		x->checked_zxid = x->previous_zxid ?: x->checked_zxid;
		x->previous_zxid = x->zxid;
		write_next(x);
	} else if ((x->result == PANDO_TOO_LARGE || x->result == PANDO_OVER_LIMIT) && shrink(x)) {
		write_next(x);
	} else if (x->options.can_amend &&
		   (x->result == PANDO_MARSHALLING_ERROR || x->result == PANDO_UNIMPLEMENTED)) {
		x->options.can_amend = false;
		plan_again(x);
	} else if (is_about_record && x->result == PANDO_INVALID_ACL && !x->has_no_login) {
		x->has_no_login = true;
		write_next(x);
	} else if (is_about_record && x->result == PANDO_NO_AUTH) {
		object(x, PAST_REFUSED, x->txn.records->path);
	} else if (!has_met_writer(x)) {
		object(x, PAST_REFUSED, (x->failed_step ?: x->txn.steps)->path);
	} else if (allows_writers(x)) {
		plan_again(x);
	} else {
		check_unchanged(x, plan_again);
	}
}

static void send_txn(struct past_restore *x) { need(x, PAST_NEED_WRITE, on_written); }

/* A multi can raise only one counter, so the others are raised afterwards. Their failure does not fail the restore. */
static void raise_next(struct past_restore *x)
{
	x->lost_counters += x->result != PANDO_OK;
	if (x->raised == x->plan.counter_count)
		return;
	x->txn.counter = &x->plan.counters[x->raised++];
	need(x, PAST_NEED_WRITE, raise_next);
}

static void add_records(struct past_restore *x)
{
	const struct past_restore_options *o = &x->options;
	AUTO(rt_buf_done) struct rt_buf why = { .max = SIZE_MAX };
	if (o->extent != NULL)
		rt_buf_fmt(&why, "undo %s", past_id_format(o->extent->id).text);
	else
		rt_buf_fmt(&why, "%s 0x%llx", o->is_undo ? "undo --since" : "restore --at",
			(unsigned long long)o->at);
	past_config_record(&x->config, x->txn.steps, x->txn.step_count,
		&(struct past_record_notes){ o->author, rt_buf_text(&why), !x->has_no_login });
	x->txn.records = x->config.records;
	x->txn.record_count = x->config.record_count;
}

static void write_next(struct past_restore *x)
{
	const struct past_state *now = &x->subtrees[0].now;
	x->txn = txn_at(x, x->done);
	add_records(x);
	x->failed_step = NULL;
	bool is_last = x->done + x->txn.step_count == x->plan.write_count;
	/* The last transaction raises a counter too, so that a queue's producers never see it too low. */
	if (is_last && x->plan.counter_count > 0 && x->plan.counters[0].permitted)
		x->txn.counter = x->plan.counters;
	if (x->txn.step_count == 0) {
		x->result = PANDO_OK;
		raise_next(x);
	} else if (!is_last && x->options.atomic) {
		object(x, PAST_NOT_ATOMIC, x->options.paths[0]);
	} else if (allows_writers(x)) {
		send_txn(x);
	} else if (x->done > 0 || !is_last || x->is_subtree_too_large ||
		   x->txn.bytes + past_txn_subtree_bytes(now, x->options.chroot_len) > x->budget) {
		check_unchanged(x, send_txn);
	} else {
		x->txn.subtree = now;
		x->txn.path = x->options.paths[0];
		x->txn.compares_children = x->attempt == 0;
		send_txn(x);
	}
}

/* A trial that needs an earlier one's writes fails in some other way, and shows nothing. */
static void on_tried(struct past_restore *x)
{
	struct past_trial *trial = &x->trial;
	size_t failed = x->failed_step != NULL ? (size_t)(x->failed_step - trial->steps) : SIZE_MAX;
	bool is_last = trial->first + trial->count == x->plan.write_count;
	/* Later writes may depend on a new ACL, or on the part of a quota that a deletion frees. */
	bool has_freed = false;
	for (size_t i = 0; i < trial->first + trial->count; i++) {
		is_last |= x->plan.steps[i].action == PAST_SET_ACL;
		has_freed |= i < trial->first && x->plan.steps[i].action == PAST_DELETE;
	}
	if (failed < trial->count &&
		(x->result == PANDO_NO_AUTH || (x->result == PANDO_QUOTA_EXCEEDED && !has_freed))) {
		x->failed_step = &x->plan.steps[trial->first + failed];
		object(x, PAST_REFUSED, x->failed_step->path);
	} else if (is_last) {
		past_trial_done(trial);
		write_next(x);
	} else {
		try_next(x);
	}
}

/* An undo that needs several transactions tries its writes first, so that a refusal does not come halfway. */
static void try_next(struct past_restore *x)
{
	x->txn = past_trial_next(&x->trial, &x->plan, x->budget, x->options.chroot_len);
	x->failed_step = NULL;
	need(x, PAST_NEED_WRITE, on_tried);
}

/* ---- The whole plan ---- */

/* Whether an undo without an id may leave this: a parent that only holds others' nodes, or an unrecorded subtree in
 * which no change is known. */
static bool is_incidental(const struct past_step *step)
{
	if (step->action == PAST_KEEP_PARENT)
		return step->now == NULL || step->now->stat->data_length == 0;
	return step->action == PAST_SKIP_UNKNOWN && step->then == NULL;
}

/* Whether the change that is undone has put this node in place of another, as opposed to a client afterwards. */
static bool is_replacement(const struct past_restore *x, const struct pando_past_node *now)
{
	const struct past_extent *e = x->options.extent;
	return e != NULL && now != NULL && now->stat->czxid <= e->creations.last_zxid;
}

static bool is_conflict(const struct past_restore *x, const struct past_step *step)
{
	if (step->action >= PAST_SKIP_HELD)
		return true;
	if (!x->options.is_undo || past_is_exception(step) || step->action == PAST_KEEP_ACL ||
		!(node_is_durable(node_class_of(step->then)) || past_is_overwritten_key(step)) ||
		(x->options.extent == NULL && is_incidental(step)))
		return false;
	/* Without a write, the move has been reversed in some other way. */
	if (past_is_consumed(step))
		return x->plan.write_count > 0 || x->skipped.bytes > 0;
	if (step->action == PAST_SKIP_UNKNOWN)
		return step->then != NULL && step->then != step->now;
	return step->action != PAST_KEEP_PARENT || step->then == NULL ||
	       is_replacement(x, step->now);
}

bool past_restore_is_complete(const struct past_restore *x)
{
	const struct past_extent *e = x->options.extent;
	for (size_t i = x->plan.write_count; i < x->plan.step_count; i++)
		if (!past_is_exception(&x->plan.steps[i]))
			return false;
	return x->lost_counters == 0 && !(x->options.is_undo && past_restore_has_risk(x)) &&
	       (e == NULL || e->elsewhere_count + e->unseen_count + e->system_count == 0);
}

bool past_restore_would_reopen(const struct past_restore *x)
{
	for (size_t i = x->plan.write_count; i < x->plan.step_count; i++)
		if (x->plan.steps[i].action == PAST_SKIP_REOPEN)
			return true;
	return false;
}

static void object_to_conflict(struct past_restore *x)
{
	const struct past_step *step = x->plan.steps + x->plan.write_count;
	while (!is_conflict(x, step))
		step++;
	x->failed_step = step;
	object(x, x->attempt > 0 ? PAST_WRITTEN_MEANWHILE : PAST_HAS_CONFLICTS, step->path);
}

/* An id is the way to take back an interrupted mv. A conflict that is not skipped stops the plan anyway. */
bool past_restore_has_risk(const struct past_restore *x)
{
	if (x->verdict.risk == PAST_UNFINISHED)
		return x->options.extent == NULL;
	if (x->verdict.risk == PAST_CONFLICTING)
		return x->options.skips_conflicts || x->plan.conflict_count == 0;
	return x->verdict.risk != PAST_NO_RISK;
}

static bool is_too_risky(const struct past_restore *x)
{
	return past_restore_has_risk(x) && (x->verdict.is_final || !x->options.skips_conflicts);
}

static void review(struct past_restore *x)
{
	const struct past_restore_options *o = &x->options;
	x->lost_versions += count_lost_versions(x);
	x->start_zxid = x->transactions > 0 ? x->start_zxid : x->base;
	x->verdict = past_moves_verdict(&x->moves, &x->plan);
	if (!o->dry_run && !o->force && past_needs_force(&x->plan, o->paths[0]))
		object(x, PAST_NEEDS_FORCE, o->paths[0]);
	else if (is_too_risky(x))
		object(x, PAST_LOSES_MOVED_NODES, x->verdict.path);
	else if (!o->dry_run && !o->skips_conflicts && x->plan.conflict_count > 0)
		object_to_conflict(x);
	else if (o->atomic && past_restore_transactions(x) > 1)
		object(x, PAST_NOT_ATOMIC, o->paths[0]);
	bool needs_trial = past_restore_begins_split(x);
	need(x, PAST_NEED_REVIEW, o->dry_run ? NULL : needs_trial ? try_next : write_next);
}

static void take_ancestor_change(struct past_restore *x, const struct pando_change *change)
{
	past_access_take(&x->access, change);
}

static void on_ancestor_changes(struct past_restore *x)
{
	if (x->read.is_incomplete || x->read.is_denied || x->read.hidden_count > 0)
		past_access_assume(&x->access, x->world_perms);
	limit_access(x);
}

/* A team may not read the ACL above its prefix, which is no sign that it has been closed. */
static void on_ancestor(struct past_restore *x)
{
	char *path = x->access.path;
	if (x->result == PANDO_NO_NODE && path[1] != '\0') {
		path[path_parent(rt_slice_str(path)).len] = '\0';
		need(x, PAST_NEED_ACL, on_ancestor);
	} else if (x->result == PANDO_OK && x->world_perms != PANDO_ALL) {
		x->read = (struct past_read){ path, x->options.at, x->base, PAST_OF_NODE,
			.with_acls = true, .is_survey = true };
		x->take = take_ancestor_change;
		need(x, PAST_NEED_CHANGES, on_ancestor_changes);
	} else {
		if (x->result != PANDO_OK && x->result != PANDO_NO_AUTH)
			past_access_assume(&x->access, 0);
		limit_access(x);
	}
}

static void limit_access(struct past_restore *x)
{
	x->access.since_zxid = x->options.at;
	if (x->options.reopens || !past_access_next(&x->access, &x->plan)) {
		review(x);
		return;
	}
	x->read = (struct past_read){ .path = x->access.path };
	need(x, PAST_NEED_ACL, on_ancestor);
}

static void take_record(struct past_restore *x, const struct pando_change *change)
{
	past_config_take(&x->config, change);
}

static void read_records(struct past_restore *x)
{
	const char *history = past_config_next(&x->config, &x->plan);
	if (history == NULL) {
		limit_access(x);
		return;
	}
	x->read = (struct past_read){ history, x->options.at, x->base, .with_values = true,
		.is_survey = true };
	x->take = take_record;
	need(x, PAST_NEED_CHANGES, read_records);
}

/* Whether the user has selected the change, given that it is in one of the subtrees. */
static bool is_undone(const struct past_restore *x, const struct pando_change *change)
{
	const struct past_who *by = x->options.by;
	return change->zxid > x->options.at && is_selected(x, change->path) &&
	       (by == NULL || past_match_who(by, change) != PAST_BY_OTHER);
}

static void take_looked_up(struct past_restore *x, const struct pando_change *change)
{
	bool is_inside = false;
	for (size_t i = 0; !is_inside && i < x->options.path_count; i++)
		is_inside = path_is_within(
			rt_slice_str(change->path), rt_slice_str(x->options.paths[i]));
	past_moves_take(&x->moves, change, is_inside && is_undone(x, change));
}

static void on_looked_up(struct past_restore *x)
{
	struct past_move_query *q = &x->moves.query;
	q->is_denied = x->read.is_denied;
	q->is_incomplete = x->read.is_incomplete;
	q->hidden_count = x->read.hidden_count;
	q->fold_zxid = x->read.fold_zxid;
	look_up_moves(x);
}

static struct past_read read_of_lookup(const struct past_move_query *q)
{
	enum past_scope scope = q->is_command ? PAST_OF_COMMAND : PAST_OF_WRITER;
	return (struct past_read){ q->path, q->after_zxid, q->last_zxid,
		q->is_of_anybody ? PAST_OF_SUBTREE : scope, q->key,
		.with_values = !q->is_of_anybody, .is_survey = true };
}

static void look_up_moves(struct past_restore *x)
{
	if (!past_moves_next(&x->moves, &x->plan)) {
		read_records(x);
		return;
	}
	x->read = read_of_lookup(&x->moves.query);
	x->take = take_looked_up;
	need(x, PAST_NEED_CHANGES, on_looked_up);
}

static void take_surveyed(struct past_restore *x, const struct pando_change *change)
{
	bool is_reversed = is_undone(x, change);
	past_authors_add(&x->authors, change);
	past_survey_add(&x->survey, change, is_reversed);
	past_moves_survey(&x->moves, change, is_reversed && !is_own(x, change),
		past_undo_is_moved_back(&x->subtrees[x->at].undo, change->path));
}

/* The plan stands without the survey, so changes that cannot be read are no error. */
static void on_surveyed(struct past_restore *x)
{
	bool is_partial = x->read.is_incomplete || x->read.hidden_count > 0;
	x->authors.incomplete |= is_partial;
	x->moves.is_survey_partial |= is_partial;
	x->at++;
	survey(x);
}

static void survey(struct past_restore *x)
{
	const struct past_restore_options *o = &x->options;
	bool is_needed = x->survey.step_count > 0 || x->plan.step_count > x->plan.write_count ||
			 (x->plan.write_count > 0 &&
				 (o->dry_run || o->is_undo || past_plan_deletes(&x->plan) > 0));
	if (x->at == o->path_count || !is_needed) {
		look_up_moves(x);
		return;
	}
	x->read = read_of(x, x->base, false);
	x->read.is_survey = true;
	x->take = take_surveyed;
	need(x, PAST_NEED_CHANGES, on_surveyed);
}

/* Matches the two halves of a move. A source must not issue the numbers that its destination has issued. And if
 * conflicts are skipped, it must not bring back what has been taken from there. True if that needs a new plan. */
static bool match_sources(struct past_restore *x)
{
	bool has_skipped = false;
	for (size_t i = 0; x->options.extent != NULL && i < x->plan.step_count; i++) {
		const struct past_step *step = &x->plan.steps[i];
		char *path = past_extent_source_of(x->options.extent, step->path);
		struct past_step *source = path != NULL ? past_survey_find(&x->survey, path) : NULL;
		if (source != NULL && step->now != NULL)
			past_survey_raise(&x->survey, source, step->now->stat);
		else if (source != NULL && past_is_consumed(step) && x->options.skips_conflicts)
			has_skipped |= past_places_add(&x->skipped, 0, rt_slice_str(path));
		rt_free(path);
	}
	return has_skipped;
}

static void on_planned(struct past_restore *x)
{
	x->plan.conflict_count = 0;
	for (size_t i = x->plan.write_count; i < x->plan.step_count; i++)
		x->plan.conflict_count += is_conflict(x, &x->plan.steps[i]);
	past_authors_init(&x->authors, &x->plan, x->options.by);
	past_survey_init(&x->survey, &x->plan);
	if (match_sources(x)) {
		drop_plan(x);
		need(x, PAST_NEED_PRESENT, read_subtree);
		return;
	}
	x->at = 0;
	x->moves = (struct past_moves){ x->options.roots, x->options.root_count, x->options.extent,
		x->base, .bytes_max = x->options.undo_bytes_max };
	/* The conditions cover the time since the base, and the history the time before. */
	if (!allows_writers(x) && x->checked_zxid < x->base)
		check_unchanged(x, survey);
	else
		survey(x);
}

/* ---- The plan of one subtree ---- */

static void next_subtree(struct past_restore *x)
{
	const struct past_plan *part = &x->subtrees[x->at].plan;
	past_plan_append(&x->plan, part);
	x->plan.deletes_root |= part->deletes_root;
	if (++x->at < x->options.path_count)
		read_subtree(x);
	else
		on_planned(x);
}

/* If the parent may not be read, the write itself will show whether it exists. */
static void on_parent(struct past_restore *x)
{
	struct past_extent *extent = x->options.extent;
	size_t region = x->at;
	x->found_parent = x->result == PANDO_OK ? path_parent(rt_slice_str(x->read.path))
						: (struct rt_slice){ 0 };
	if (x->result == PANDO_NO_NODE && extent != NULL && past_extent_may_widen(extent, region)) {
		/* The parent's history says whether it comes back too, as an emptied container does. */
		drop_plan(x);
		past_extent_widen(extent, region);
		past_restore_aim(&x->options, extent);
		need(x, PAST_NEED_PRESENT, read_subtree);
	} else if (x->result == PANDO_NO_NODE) {
		object(x, PAST_NO_PARENT, x->read.path);
	} else if (x->result == PANDO_OK && x->parent_owner != 0) {
		x->result = PANDO_NO_CHILDREN_FOR_EPHEMERALS;
		x->failed_step = NULL;
		object(x, PAST_REFUSED, x->read.path);
	} else {
		next_subtree(x);
	}
}

static void plan_subtree(struct past_restore *x)
{
	struct past_subtree *s = &x->subtrees[x->at];
	const char *path = x->options.paths[x->at];
	if (x->options.by != NULL)
		past_undo_plan(&s->undo, path, &s->then, &s->now, &s->plan);
	else
		past_plan_init(&s->plan, &s->then, &s->now, plan_flags(x) | PAST_KEEPS_RUN_RECORDS);
	x->change_count += s->undo.change_count;
	bool creates_root = s->now.count == 0 && s->plan.write_count > 0;
	if (s->then.count + s->now.count + s->undo.change_count == 0 && !x->options.is_undo)
		object(x, PAST_NEVER_EXISTED, path);
	else if (s->plan.hidden != NULL)
		object(x, PAST_HIDDEN_NODE, s->plan.hidden);
	else if (creates_root && path[1] != 0 && !past_is_key_write(s->plan.steps) &&
		 !rt_slice_eq(x->found_parent, path_parent(rt_slice_str(path))))
		need(x, PAST_NEED_PARENT, on_parent);
	else
		next_subtree(x);
}

static void take_undone(struct past_restore *x, const struct pando_change *change)
{
	const struct past_restore_options *o = &x->options;
	struct past_undo *undo = &x->subtrees[x->at].undo;
	if (!is_selected(x, change->path) || is_own(x, change))
		return;
	if (!past_undo_add(undo, change))
		object_to_change(x, PAST_HIDDEN_AUTHOR, change);
	else if (undo->bytes > o->undo_bytes_max)
		object(x, PAST_UNDO_TOO_LARGE, x->read.path);
}

static void read_undone(struct past_restore *x)
{
	past_undo_init(&x->subtrees[x->at].undo, *x->options.by, plan_flags(x));
	x->subtrees[x->at].undo.last_zxid = x->options.base;
	x->subtrees[x->at].undo.is_move = x->options.extent != NULL &&
					  past_extent_is_mirrored(x->options.extent);
	x->read = read_of(x, x->base, true);
	x->take = take_undone;
	need(x, PAST_NEED_CHANGES, plan_subtree);
}

static void read_now(struct past_restore *x)
{
	x->read = read_of(x, x->base, true);
	x->read.state = &x->subtrees[x->at].now;
	need(x, PAST_NEED_STATE, read_undone);
}

static void on_states(struct past_restore *x)
{
	x->is_subtree_too_large |= x->read.is_partial;
	(x->options.by != NULL ? read_undone : plan_subtree)(x);
}

/* An undo takes old values from the changes. The old state only shows what is unknown, which an extent has checked.
 * The states of several subtrees are asked for ahead, so they are read whole. */
static void read_subtree(struct past_restore *x)
{
	if (x->options.extent != NULL) {
		read_now(x);
		return;
	}
	if (x->options.path_count == 1) {
		x->read = read_of(x, x->base, true);
		x->read.earlier = &x->subtrees[x->at].then;
		x->read.state = &x->subtrees[x->at].now;
		need(x, PAST_NEED_STATES, on_states);
		return;
	}
	x->read = read_of(x, x->options.at, false);
	x->read.state = &x->subtrees[x->at].then;
	need(x, PAST_NEED_STATE, read_now);
}

/* ---- The interface ---- */

void past_read_end(struct past_read *read, const struct pando_history *page)
{
	read->is_incomplete = page == NULL || page->stop != PANDO_STOP_END;
	if (page != NULL && page->stop == PANDO_STOP_GAP &&
		page->gaps[0]->reason == PANDO_GAP_FOLDED)
		read->fold_zxid = page->gaps[0]->after_zxid + 1;
}

void past_restore_aim(struct past_restore_options *options, struct past_extent *extent)
{
	ASSERT(extent->region_count > 0);
	options->extent = extent;
	options->paths = extent->paths;
	options->path_count = extent->region_count;
	options->at = extent->changeset.first_zxid - 1;
	options->base = extent->base;
	options->unchanged_since = -1;
	options->by = &extent->changeset.who;
	options->selects = extent->selects;
	options->selects_arg = extent->selects_arg;
	options->is_undo = options->force = true;
}

void past_restore_init(struct past_restore *x, const struct past_restore_options *options)
{
	*x = (struct past_restore){ .options = *options,
		.base = options->base,
		.subtrees = rt_calloc(options->path_count, sizeof *x->subtrees),
		.budget = options->transaction_bytes,
		.checked_zxid = options->unchanged_since >= 0 ? options->unchanged_since
							      : options->base };
	ASSERT(options->path_count == 1 || (options->path_count > 1 && allows_writers(x)));
	read_subtree(x);
}

void past_restore_continue(struct past_restore *x)
{
	ASSERT(x->need != PAST_NEED_NOTHING);
	step_fn *next = x->next;
	if (x->need == PAST_NEED_CHANGES && x->outcome == PAST_RESTORED && !x->read.is_survey &&
		x->read.hidden_count > 0)
		object(x, x->take == take_undone ? PAST_HIDDEN_CHANGES : PAST_WRITTEN_MEANWHILE,
			x->read.path);
	need(x, PAST_NEED_NOTHING, NULL);
	if (x->outcome == PAST_RESTORED && next != NULL)
		next(x);
}

bool past_restore_peek(const struct past_restore *x, size_t ahead, struct past_read *ret)
{
	/* The first subtree or lookup of each batch stands for the others, so no read is named twice. */
	enum { BATCH = 128 };
	ASSERT(ahead > 0);
	if (ahead >= BATCH)
		return false;

	if (x->next == on_looked_up) {
		struct past_move_query query;
		if (x->moves.lookup_count % BATCH != 1 ||
			!past_moves_peek(&x->moves, ahead, &query))
			return false;
		*ret = read_of_lookup(&query);
		return true;
	}

	if (x->at % BATCH != 0 || x->at + ahead >= x->options.path_count ||
		x->read.path != x->options.paths[x->at])
		return false;
	*ret = x->read;
	ret->path = x->options.paths[x->at + ahead];
	ret->scope = scope_at(x, x->at + ahead);
	return true;
}

bool past_restore_take(struct past_restore *x, const struct pando_change *change)
{
	ASSERT(x->need == PAST_NEED_CHANGES && x->outcome == PAST_RESTORED);
	x->take(x, change);
	return x->outcome == PAST_RESTORED;
}

size_t past_restore_bytes(const struct past_restore *x)
{
	size_t bytes = x->survey.replaced.bytes + x->moves.halves.bytes + x->moves.taken.bytes +
		       x->skipped.bytes + x->config.places.bytes;
	for (size_t i = 0; i < x->options.path_count; i++)
		bytes += x->subtrees[i].undo.bytes;
	return bytes;
}

void past_restore_done(struct past_restore *x)
{
	drop_plan(x);
	past_places_done(&x->skipped);
	rt_free(x->subtrees);
	rt_free(x->lost_version);
	rt_free(x->culprit);
	rt_free(x->culprit_change);
}
