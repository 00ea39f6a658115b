/* Undoing one author. The changes give the state that the subtree should have, and past_plan.c the way there.
 *
 * The target is a tree: each of its nodes but the root has a parent in it, which is not ephemeral.
 * A node is written only if the author changed it and nobody else did afterwards, or if it is the missing parent of
 * such a node, and the author or the server deleted it. */
#include "common/history/past_undo.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "common/history/past_rule.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_mem.h"

enum { ENTRY_OVERHEAD = 100, USUAL_ACL_BYTES = 8 * (ENTRY_OVERHEAD + 32) };

/* A copy of a node, followed by its data. */
struct version {
	struct pando_past_node node;
	struct pando_stat stat;
	struct pando_acl *acl;
	size_t bytes;
};

/* What the changes say about one path, which follows it in memory. */
struct past_track {
	const char *path;
	bool by_author, by_other_since;
	unsigned classes, kinds; /* of the author's changes, as bits */
	int64_t first_zxid;      /* of those */
	int64_t creator; /* its session, if past_may_be_for_ephemeral holds for the only one */
	bool is_recreated; /* without a value after it was deleted; the server may have removed it again */
	bool by_other_recreated;
	bool is_moved_here, is_consumed; /* by the author; and then deleted by somebody else */
	bool is_moved_back;
	bool is_unrecorded;     /* for part of the time, with all below it */
	struct version *before; /* the node before the author's first change */
	struct version *retyped;
	/* What the author left, once another has changed it, and whether the author has then changed it again. */
	struct version *left;
	bool has_left, is_interleaved;
	/* The version that the author or the server deleted, if that was the last change. It may be `before`. */
	struct version *deleted;
};

static bool is_ephemeral(const struct pando_past_node *node)
{
	return node != NULL && node->stat->ephemeral_owner != 0 && node->key_role != PANDO_ROLE_KEY;
}

static const struct pando_past_node *node_of(const struct version *v)
{
	return v != NULL ? &v->node : NULL;
}

static const struct pando_past_node *restorable(const struct version *v)
{
	return is_ephemeral(node_of(v)) ? NULL : node_of(v);
}

/* ---- Taking changes ---- */

size_t past_undo_deletion_bytes(size_t path_len, size_t data_len)
{
	return ENTRY_OVERHEAD + path_len + sizeof(struct version) + data_len + USUAL_ACL_BYTES;
}

static struct version *version_new(
	struct past_undo *undo, const char *path, const struct pando_past_node *node)
{
	if (node == NULL)
		return NULL;
	struct version *v = rt_calloc(1, sizeof *v + node->data_len + 1);
	*v = (struct version){ *node, *node->stat, past_copy_acl(node->acl),
		sizeof *v + node->data_len };
	v->node.path = path;
	v->node.stat = &v->stat;
	v->node.acl = v->acl;
	v->node.data = node->data != NULL ? memcpy(v + 1, node->data, node->data_len) : NULL;
	for (const struct pando_acl *e = v->acl; e != NULL && e->scheme != NULL; e++)
		v->bytes += ENTRY_OVERHEAD + strlen(e->id);
	undo->bytes += v->bytes;
	return v;
}

static void version_free(struct past_undo *undo, struct version *v)
{
	if (v == NULL)
		return;
	undo->bytes -= v->bytes;
	rt_free(v->acl);
	rt_free(v);
}

static void forget_deleted(struct past_undo *undo, struct past_track *track)
{
	if (track->deleted != track->before)
		version_free(undo, track->deleted);
	track->deleted = NULL;
}

static int by_path(const void *a, const void *b)
{
	const struct past_track *x = a, *y = b;
	return path_order(x->path, y->path);
}

/* NULL if there is none, unless it is to be created. */
static struct past_track *track_of(struct past_undo *undo, const char *path, bool create)
{
	struct past_track **found =
		tfind(&(struct past_track){ .path = path }, &undo->index, by_path);
	if (found != NULL || !create)
		return found != NULL ? *found : NULL;
	size_t size = strlen(path) + 1;
	struct past_track *track = rt_calloc(1, sizeof *track + size);
	track->path = memcpy(track + 1, path, size);
	found = tsearch(track, &undo->index, by_path);
	ASSERT(found != NULL); /* out of memory, as in rt_alloc */
	undo->tracks = rt_array_grow(undo->tracks, undo->track_count, sizeof(struct past_track *));
	undo->bytes += ENTRY_OVERHEAD + size;
	return undo->tracks[undo->track_count++] = track;
}

void past_undo_init(struct past_undo *undo, struct past_who who, unsigned flags)
{
	*undo = (struct past_undo){ .who = who, .flags = flags, .last_zxid = INT64_MAX };
}

void past_undo_done(struct past_undo *undo)
{
	for (size_t i = 0; i < undo->track_count; i++) {
		struct past_track *track = undo->tracks[i];
		tdelete(track, &undo->index, by_path);
		forget_deleted(undo, track);
		version_free(undo, track->before);
		version_free(undo, track->retyped);
		version_free(undo, track->left);
		rt_free(track);
	}
	rt_free(undo->tracks);
	*undo = (struct past_undo){ 0 };
}

/* Whether the change is an undo that returns the node to what the author left. The changes in between then no longer
 * conflict, so that several commands can be undone from the newest to the oldest. */
static bool cancels_others(struct past_undo *undo, struct past_track *track,
	const struct pando_change *change, bool by_author)
{
	track->is_interleaved |= by_author && track->has_left;
	if (undo->who.kind != PAST_WHO_ID || by_author || !track->by_author ||
		track->is_interleaved)
		return false;
	if (!track->has_left)
		track->left = version_new(undo, track->path, change->before);
	track->has_left = true;
	const struct pando_past_node *left = node_of(track->left);
	if (!past_is_of_undo(change) ||
		(left != change->after && past_compare(left, change->after) != 0))
		return false;
	/* A key that has been brought back counts as the same key, so that it is not replaced. */
	if (left != NULL && change->after != NULL && left->key_role == PANDO_ROLE_KEY &&
		track->before != NULL && track->before->stat.czxid == left->stat->czxid)
		track->before->stat.czxid = track->left->stat.czxid = change->after->stat->czxid;
	return true;
}

/* The ancestors that the author has created for a record stay with it, and those of an ephemeral node are
 * incidental. */
static void reclassify_ancestors(
	struct past_undo *undo, const struct pando_change *change, bool by_author)
{
	bool is_record = by_author && past_is_config_record(change);
	int64_t owner = change->before == NULL ? change->after->stat->ephemeral_owner : 0;
	if (!is_record && owner == 0)
		return;
	char *path = rt_strdup(change->path);
	while (path[1] != 0) {
		path[path_parent(rt_slice_str(path)).len] = 0;
		struct past_track *track = track_of(undo, path, false);
		if (track != NULL && is_record && track->before == NULL)
			track->by_author = false;
		else if (track != NULL && !is_record && track->creator == owner)
			track->classes = 1U << PAST_INCIDENTAL;
	}
	rt_free(path);
}

static void count_change(
	struct past_undo *undo, struct past_track *track, const struct pando_change *change)
{
	track->creator = !track->by_author && past_may_be_for_ephemeral(change) ? change->session_id
										: 0;
	track->first_zxid = track->first_zxid ?: change->zxid;
	track->classes |= 1U << past_class_of(change);
	/* A newer server may send any other kind. Those share bit 0, which no known kind has. */
	track->kinds |= 1U << (change->kind <= PANDO_CHANGE_ACL ? change->kind : 0);
	track->by_author = true;
	undo->change_count++;
}

/* An interrupted undo has deleted some of the destination itself. */
static void follow_move(const struct past_undo *undo, struct past_track *track,
	const struct pando_change *change, bool by_author)
{
	if (by_author && change->kind == PANDO_CHANGE_CREATED)
		track->is_moved_here = change->after->key_role != PANDO_ROLE_DIRECTORY &&
				       node_is_durable(node_class_of(change->after)) &&
				       (undo->is_move || past_has_verb(change, "mv"));
	if (by_author && past_has_verb(change, "mv"))
		track->is_moved_back = track->before != NULL && change->after != NULL &&
				       past_compare(&track->before->node, change->after) == 0;
	if (!by_author && track->is_moved_here && change->kind == PANDO_CHANGE_DELETED)
		track->is_consumed |= change->cause == PANDO_CAUSE_REQUEST &&
				      !past_is_of_undo(change);
}

bool past_undo_is_moved_back(struct past_undo *undo, const char *path)
{
	const struct past_track *track = track_of(undo, path, false);
	return track != NULL && track->is_moved_back;
}

bool past_undo_add(struct past_undo *undo, const struct pando_change *change)
{
	if (change->path == NULL ||
		(undo->flags & PAST_HAS_SYSTEM_NODES && past_is_system_node(change->path)))
		return true;
	enum pando_key_role role =
		(change->after != NULL ? change->after : change->before)->key_role;
	/* The end of a Consul session releases its keys, and leaves their values. */
	bool is_release = change->kind == PANDO_CHANGE_DATA && change->cause != PANDO_CAUSE_REQUEST;
	if (is_release || (role == PANDO_ROLE_RESERVED && change->kind != PANDO_CHANGE_ACL))
		return true;
	enum past_match match = change->zxid <= undo->last_zxid ? past_match_who(&undo->who, change)
								: PAST_BY_OTHER;
	/* An ephemeral node's value is never written, whoever has changed it. */
	if (match == PAST_BY_REDACTED && (role == PANDO_ROLE_KEY || past_interferes(change, false)))
		return false;
	reclassify_ancestors(undo, change, match == PAST_BY_AUTHOR);
	bool by_author = match == PAST_BY_AUTHOR && past_class_of(change) != PAST_BOOKKEEPING;
	/* A keyspace's directory goes with its last key, whoever deletes that. */
	bool by_server = change->cause == PANDO_CAUSE_CONTAINER ||
			 change->cause == PANDO_CAUSE_TTL ||
			 (role == PANDO_ROLE_DIRECTORY && change->kind == PANDO_CHANGE_DELETED);
	struct past_track *track = track_of(undo, change->path, by_author || by_server);
	if (track == NULL)
		return true;
	if (cancels_others(undo, track, change, by_author)) {
		track->by_other_since = track->is_recreated = track->by_other_recreated = false;
		track->is_consumed = false;
		return true;
	}
	follow_move(undo, track, change, by_author);
	track->is_recreated = restorable(track->before) != NULL &&
			      (past_is_bare_create(change) || (track->is_recreated && by_server));
	if (track->is_recreated && !by_author) {
		track->by_other_recreated = true;
		return true;
	}
	forget_deleted(undo, track);
	bool is_first = by_author && !track->by_author;
	if (is_first)
		track->before = version_new(undo, track->path, change->before);
	if (change->kind == PANDO_CHANGE_DELETED && (by_author || by_server))
		track->deleted = is_first ? track->before
					  : version_new(undo, track->path, change->before);
	track->by_other_since |= track->by_author && !by_author;
	if (by_author)
		count_change(undo, track, change);
	return true;
}

/* ---- The target ---- */

/* A path that exists now, or has a track. */
struct item {
	const char *path;
	const struct past_track *track; /* never NULL */
	const struct pando_past_node *now, *target;
	struct item *above;  /* the nearest ancestor that is an item */
	struct item *parent; /* the same, if it is the parent */
	bool is_unrecorded;
	bool has_lasting;     /* change by the author, at or below it */
	bool is_in_created;   /* it, or an ancestor, is a lasting creation of the author's */
	bool has_child;       /* in the target */
	bool has_left_child;  /* or a descendant, which stays as it is */
	bool is_kept;         /* for its children's sake */
	bool is_in_ephemeral; /* it, or an ancestor, is ephemeral now */
	int32_t gained_children;
};

static int by_pointed_path(const void *a, const void *b)
{
	return by_path(*(struct past_track *const *)a, *(struct past_track *const *)b);
}

static size_t merge(struct past_undo *undo, const struct past_state *now, struct item *ret)
{
	static const struct past_track untouched;
	if (undo->track_count > 1)
		qsort(undo->tracks, undo->track_count, sizeof(struct past_track *),
			by_pointed_path);
	size_t count = 0;
	for (size_t i = 0, k = 0; i < undo->track_count || k < now->count; count++) {
		int order = i == undo->track_count ? 1 : -1;
		if (i < undo->track_count && k < now->count)
			order = path_order(undo->tracks[i]->path, now->nodes[k]->path);
		struct item *item = &ret[count];
		item->path = order <= 0 ? undo->tracks[i]->path : now->nodes[k]->path;
		item->track = order <= 0 ? undo->tracks[i++] : &untouched;
		item->now = order >= 0 ? now->nodes[k++] : NULL;
		struct item *above = count > 0 ? item - 1 : NULL;
		while (above != NULL && !path_is_below(item->path, above->path))
			above = above->above;
		item->above = above;
		if (above != NULL &&
			strlen(above->path) == path_parent(rt_slice_str(item->path)).len)
			item->parent = above;
		item->is_unrecorded = item->track->is_unrecorded ||
				      (above != NULL && above->is_unrecorded);
		item->has_lasting = item->track->by_author &&
				    item->track->classes & 1U << PAST_LASTING;
		item->is_in_created = (item->has_lasting && item->track->before == NULL) ||
				      (above != NULL && above->is_in_created);
		item->is_in_ephemeral = is_ephemeral(item->now) ||
					(above != NULL && above->is_in_ephemeral);
	}
	return count;
}

/* An empty leaf may mean something, but clients create a parent only for what they need below it. */
static bool is_changed_by_other(const struct item *item)
{
	const struct past_track *track = item->track;
	if (track->by_other_since || !track->by_other_recreated || !track->is_recreated ||
		item->now == NULL)
		return track->by_other_since;
	return !item->now->stat->container && item->now->stat->cversion == 0 &&
	       track->before->stat.cversion == 0;
}

/* The old value and ACL of a recreated parent, with the type that it has now. */
static const struct pando_past_node *retyped(struct past_undo *undo, const struct item *item)
{
	struct past_track *track = track_of(undo, item->path, false);
	ASSERT(track != NULL && track->before != NULL);
	track->retyped = version_new(undo, track->path, &track->before->node);
	track->retyped->stat.container = item->now->stat->container;
	track->retyped->stat.ttl_ms = item->now->stat->ttl_ms;
	return &track->retyped->node;
}

/* Runs after the item's descendants. Forgets incidental changes that no lasting one needs, and the ACL of a lease,
 * or of a key or directory that has ended with one. */
static void drop_needless(struct past_undo *undo, const struct item *item)
{
	const struct past_track *track = item->track;
	const struct pando_past_node *before = node_of(track->before);
	bool has_ended = track->kinds == 1U << PANDO_CHANGE_ACL && before != NULL &&
			 item->now == NULL && before->key_role != PANDO_ROLE_NONE &&
			 (!node_is_durable(node_class_of(before)) ||
				 before->key_role == PANDO_ROLE_DIRECTORY);
	if (has_ended || (track->classes & 1U << PAST_INCIDENTAL && !item->has_lasting &&
				 !item->is_in_created))
		track_of(undo, item->path, false)->by_author = false;
	if (item->above != NULL)
		item->above->has_lasting |= item->has_lasting;
}

/* Runs after the item's descendants. A change of type would replace the node, and its children with it. */
static void choose_target(struct past_undo *undo, struct item *item)
{
	const struct past_track *track = item->track;
	bool is_undone = track->by_author && !is_changed_by_other(item) && !item->is_unrecorded;
	item->target = is_undone && !is_ephemeral(item->now) ? restorable(track->before)
							     : item->now;
	bool stays = item->target == item->now;
	if (is_undone && past_differs_only_in_acl(node_of(track->before), item->now))
		item->target = node_of(track->before);
	if (item->target == NULL)
		item->is_kept = item->has_child;
	else
		item->is_kept = item->has_left_child &&
				past_compare(item->target, item->now) & PAST_DIFF_TYPE &&
				!past_can_persist(undo->flags, item->target, item->now);
	if (item->is_kept && item->target != NULL && item->now != NULL && track->is_recreated)
		item->target = retyped(undo, item);
	else if (item->is_kept)
		item->target = item->now != NULL ? item->now : restorable(track->deleted);
	if (item->parent == NULL || item->target == NULL)
		return;
	item->parent->has_child = true;
	item->parent->gained_children += item->now == NULL;
	item->parent->has_left_child |= stays || item->has_left_child || item->target == item->now;
}

/* Runs after the item's ancestors. */
static void drop_orphan(struct item *item)
{
	const struct item *parent = item->parent;
	if (parent != NULL && parent->target != NULL && !is_ephemeral(parent->target))
		return;
	if (item->now == NULL) {
		item->target = NULL;
		item->is_kept = false;
	}
}

/* Whether it is a key or directory that was created under an ACL of the author's, which it has inherited. */
static bool has_inherited_acl(const struct item *item)
{
	const struct item *parent = item->parent;
	const struct pando_past_node *now = item->now;
	return now != NULL &&
	       (now->key_role == PANDO_ROLE_KEY || now->key_role == PANDO_ROLE_DIRECTORY) &&
	       item->target == now && parent != NULL &&
	       parent->track->kinds & 1U << PANDO_CHANGE_ACL &&
	       now->stat->czxid > parent->track->first_zxid &&
	       past_compare(parent->target, parent->now) & PAST_DIFF_ACL &&
	       !(past_compare(parent->now, now) & PAST_DIFF_ACL);
}

/* Why the node does not become what it was before the author's changes; false if it does. */
static bool find_note(const struct item *item, enum past_action *ret)
{
	const struct past_track *track = item->track;
	const struct pando_past_node *before = node_of(track->before);
	if (item->is_unrecorded) {
		*ret = PAST_SKIP_UNKNOWN; /* the planner reports what is still unknown now */
		return track->is_unrecorded && (item->now == NULL || item->now->unknown == 0);
	}
	*ret = PAST_KEEP_ACL;
	if (!track->by_author && has_inherited_acl(item))
		return true;
	*ret = PAST_SKIP_CHANGED;
	if (!track->by_author || before == item->target)
		return track->is_consumed && before == NULL && item->now == NULL;
	*ret = PAST_KEEP_VERSION;
	if (past_compare(before, item->target) == 0)
		return past_has_lower_version(before, item->target);
	*ret = is_changed_by_other(item) ? PAST_SKIP_CHANGED
	       : is_ephemeral(item->now) ? PAST_KEEP_EPHEMERAL
	       : item->is_kept           ? PAST_KEEP_PARENT
	       : is_ephemeral(before)    ? PAST_SKIP_EPHEMERAL
	       : item->is_in_ephemeral   ? PAST_SKIP_BLOCKED
					 : PAST_SKIP_CHANGED;
	return true;
}

static void add_notes(struct past_plan *plan, const struct item *items, size_t count)
{
	plan->steps = rt_realloc(plan->steps, (plan->step_count + count + 1) * sizeof *plan->steps);
	for (const struct item *item = items; item < items + count; item++) {
		enum past_action action;
		if (!find_note(item, &action))
			continue;
		plan->steps[plan->step_count++] = (struct past_step){ action, item->path,
			node_of(item->track->before), .now = item->now };
		plan->unknown_count += action == PAST_SKIP_UNKNOWN;
	}
}

/* The planner does not see the old counter of a node that is already back, as after an interrupted undo. */
static void add_counters(struct past_plan *plan, const struct item *items, size_t count)
{
	for (const struct item *item = items; item < items + count; item++) {
		const struct pando_past_node *before = restorable(item->track->before),
					     *now = item->now;
		if (before == NULL || now == NULL || item->target != now ||
			now->key_role != PANDO_ROLE_NONE || is_ephemeral(now) ||
			(now->stat->container && !item->has_child))
			continue;
		if (past_sequence_of(before->stat) >
			(int64_t)past_sequence_of(now->stat) + item->gained_children)
			past_plan_raise(plan, now, past_sequence_of(before->stat));
	}
}

static bool reverses_acl(void *arg, const char *path)
{
	struct past_undo *undo = arg;
	const struct past_track *track = track_of(undo, path, false);
	return undo->flags & PAST_REVERSES_ACLS && track != NULL &&
	       track->kinds & 1U << PANDO_CHANGE_ACL;
}

void past_undo_plan(struct past_undo *undo, const char *path, const struct past_state *then,
	const struct past_state *now, struct past_plan *ret)
{
	for (size_t i = 0; i < then->count; i++)
		if (then->nodes[i]->unknown & PANDO_UNKNOWN_SUBTREE)
			track_of(undo, then->nodes[i]->path, true)->is_unrecorded = true;
	struct item *items = rt_calloc(undo->track_count + now->count + 1, sizeof *items);
	size_t count = merge(undo, now, items);
	for (size_t i = count; i-- > 0;) {
		drop_needless(undo, &items[i]);
		choose_target(undo, &items[i]);
	}
	struct past_state target = { rt_calloc(count + 1, sizeof(struct pando_past_node *)), 0 };
	for (size_t i = 0; i < count; i++) {
		if (strcmp(items[i].path, path) != 0)
			drop_orphan(&items[i]);
		if (items[i].target != NULL)
			target.nodes[target.count++] = items[i].target;
	}
	past_plan_init_except(ret, &target, now, undo->flags, reverses_acl, undo);
	if (ret->hidden == NULL) {
		add_notes(ret, items, count);
		add_counters(ret, items, count);
	}
	rt_free(target.nodes);
	rt_free(items);
}
