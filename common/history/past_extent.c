#include "common/history/past_extent.h"

#include <stdlib.h>

#include "common/text/command_record.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"

/* Each region costs queries. With more regions than this, it is quicker to read their parents' subtrees. */
enum { REGIONS_MAX = 500 };

/* ---- Regions ---- */

static int by_path(const void *a, const void *b)
{
	return path_order(
		((const struct past_region *)a)->path, ((const struct past_region *)b)->path);
}

static int by_order_of_undo(const void *a, const void *b)
{
	const struct past_region *x = a, *y = b;
	return x->has_deletion != y->has_deletion ? y->has_deletion - x->has_deletion
						  : by_path(a, b);
}

/* An ACL decides what may be written below its node, so one plan has to order those writes. */
static bool absorbs(const struct past_region *r, const char *path)
{
	return strcmp(r->path, path) == 0 ||
	       ((r->is_subtree || r->has_acl_change) && path_is_below(path, r->path));
}

static void merge_regions(struct past_extent *e)
{
	if (e->region_count == 0)
		return;
	qsort(e->regions, e->region_count, sizeof *e->regions, by_path);
	struct past_region *last = e->regions;
	for (const struct past_region *r = last + 1; r < e->regions + e->region_count; r++) {
		if (!absorbs(last, r->path)) {
			*++last = *r;
			continue;
		}
		last->is_subtree |= r->is_subtree || strcmp(last->path, r->path) != 0;
		last->has_acl_change |= r->has_acl_change;
		last->has_deletion |= r->has_deletion;
		rt_free(r->path);
	}
	e->region_count = (size_t)(last - e->regions) + 1;
	qsort(e->regions, e->region_count, sizeof *e->regions, by_order_of_undo);
	e->paths = rt_realloc(e->paths, e->region_count * sizeof *e->paths);
	for (size_t i = 0; i < e->region_count; i++)
		e->paths[i] = e->regions[i].path;
}

/* How many levels the region lies below the subtree that was searched. */
static size_t depth_of(const struct past_region *r)
{
	size_t depth = 0;
	for (struct rt_slice up = rt_slice_str(r->path); up.len > r->top_len; up = path_parent(up))
		depth++;
	return depth;
}

static void move_to_parent(struct past_region *r)
{
	ASSERT(depth_of(r) > 0);
	r->path[path_parent(rt_slice_str(r->path)).len] = 0;
	r->is_subtree = true;
}

static void bound_regions(struct past_extent *e)
{
	for (merge_regions(e); e->region_count > REGIONS_MAX; merge_regions(e)) {
		size_t deepest = 0;
		for (size_t i = 0; i < e->region_count; i++)
			if (depth_of(&e->regions[i]) > deepest)
				deepest = depth_of(&e->regions[i]);
		if (deepest == 0)
			return;
		for (size_t i = 0; i < e->region_count; i++)
			if (depth_of(&e->regions[i]) == deepest)
				move_to_parent(&e->regions[i]);
	}
}

static bool is_selected(const struct past_extent *e, const char *path)
{
	return e->selects == NULL || e->selects(e->selects_arg, path);
}

bool past_extent_may_widen(const struct past_extent *e, size_t region)
{
	struct past_region parent = e->regions[region];
	if (depth_of(&parent) == 0)
		return false;
	parent.path = rt_strdup(parent.path);
	move_to_parent(&parent);
	bool may = is_selected(e, parent.path);
	rt_free(parent.path);
	return may;
}

void past_extent_widen(struct past_extent *e, size_t region)
{
	move_to_parent(&e->regions[region]);
	merge_regions(e);
}

/* ---- Moves ---- */

bool past_extent_is_move(const struct past_extent *e)
{
	return e->changeset.verb != NULL && strcmp(e->changeset.verb, "mv") == 0;
}

bool past_extent_is_mirrored(const struct past_extent *e)
{
	return e->creations.created > 0 && e->creations.created == e->deletions.deleted &&
	       !path_is_within(rt_slice_str(e->creations.top), rt_slice_str(e->deletions.top)) &&
	       !path_is_below(e->deletions.top, e->creations.top) &&
	       (past_extent_is_move(e) || e->gained_bytes == 0 ||
		       strcmp(strrchr(e->creations.top, '/'), strrchr(e->deletions.top, '/')) == 0);
}

char *past_extent_source_of(const struct past_extent *e, const char *path)
{
	const char *from = e->creations.top, *to = e->deletions.top;
	if (!past_extent_is_mirrored(e) || !path_is_within(rt_slice_str(path), rt_slice_str(from)))
		return NULL;
	struct rt_buf other;
	rt_buf_init(&other, SIZE_MAX);
	rt_buf_fmt(&other, "%s%s%c", to, path + strlen(from), 0);
	return (char *)other.p;
}

/* ---- The search ---- */

static void take_oldest(struct past_extent *e, const struct pando_change *change)
{
	if (e->changeset.author != NULL && e->changeset.first_zxid <= change->zxid)
		return;
	past_changeset_done(&e->changeset);
	past_changeset_init(&e->changeset, e->id, change);
	e->is_part_of_command = !e->id.is_command && change->command != NULL;
	e->command = past_id_of(change);
}

static void take_own(struct past_extent *e, const struct pando_change *change)
{
	bool is_system = e->has_system_nodes && past_is_system_node(change->path);
	if (past_is_lasting(change))
		past_parts_add(&e->parts, e->id, change, is_system,
			is_selected(e, change->path) &&
				path_is_within(rt_slice_str(change->path),
					rt_slice_str(e->listed_path ?: "/")));
	if (is_system) {
		e->system_count += past_system_of(change) != 0;
	} else if (is_selected(e, change->path)) {
		if (past_is_lasting(change))
			past_changeset_count(&e->changeset, change);
		enum pando_key_role role = (change->after ?: change->before)->key_role;
		if (role != PANDO_ROLE_DIRECTORY && change->before == NULL) {
			past_changeset_count(&e->creations, change);
			e->gained_bytes += change->after->stat->data_length;
		} else if (role != PANDO_ROLE_DIRECTORY && change->after == NULL) {
			past_changeset_count(&e->deletions, change);
			e->gained_bytes -= change->before->stat->data_length;
		}
		e->regions = rt_array_grow(e->regions, e->region_count, sizeof *e->regions);
		e->regions[e->region_count++] = (struct past_region){ rt_strdup(change->path),
			strlen(e->query.path),
			.is_subtree = change->before == NULL || change->after == NULL,
			.has_acl_change = change->kind == PANDO_CHANGE_ACL,
			.has_deletion = change->after == NULL };
		e->bytes += 2 * sizeof *e->regions + strlen(change->path);
	} else if (past_is_lasting(change)) {
		if (e->elsewhere_count < PAST_ELSEWHERE_NAMED)
			e->elsewhere[e->elsewhere_count] = rt_strdup(change->path);
		e->elsewhere_count++;
		e->deletes_elsewhere |= change->after == NULL;
	}
}

bool past_extent_take(struct past_extent *e, const struct pando_change *change)
{
	e->seen_in_subtree++;
	if (change->path == NULL || !past_id_covers(e->id, change))
		return true;
	if (!e->has_author) {
		take_oldest(e, change);
		return false;
	}
	if (past_match_who(&e->changeset.who, change) != PAST_BY_OTHER &&
		past_class_of(change) != PAST_BOOKKEEPING)
		take_own(e, change);
	return true;
}

/* Each answer counts the changes outside its subtree as hidden, and so gives the total. */
static void end_query(struct past_extent *e)
{
	if (e->query.path == NULL || e->query.is_denied)
		return;
	size_t total = e->seen_in_subtree + e->query.hidden_count;
	if (e->searched == NULL || total < e->total_count)
		e->total_count = total;
	e->seen_count += e->seen_in_subtree;
	e->searched = e->query.path;
	while (e->next_subtree < e->subtree_count &&
		path_is_within(
			rt_slice_str(e->subtrees[e->next_subtree]), rt_slice_str(e->searched)))
		e->next_subtree++;
}

bool past_extent_next(struct past_extent *e)
{
	end_query(e);
	if (e->next_subtree == e->subtree_count && !e->has_author && e->changeset.author != NULL) {
		e->has_author = true;
		e->next_subtree = e->seen_count = 0;
		e->searched = NULL;
	}
	if (e->next_subtree == e->subtree_count || e->id.after_zxid >= e->base) {
		e->unseen_count = e->total_count > e->seen_count ? e->total_count - e->seen_count
								 : 0;
		e->unseen_count += e->has_gap_elsewhere;
		past_parts_end(&e->parts);
		bound_regions(e);
		return false;
	}
	e->seen_in_subtree = 0;
	e->query = (struct past_extent_query){ .path = e->subtrees[e->next_subtree++],
		.after_zxid = e->id.after_zxid,
		.last_zxid = e->id.after_zxid + 1 };
	if (e->id.is_command) {
		e->query.key = command_key(e->id.after_zxid, e->id.nonce);
		e->query.last_zxid = e->base;
	} else if (e->has_author && e->changeset.who.session_id != 0) {
		e->query.key = e->changeset.who.session_id;
		e->query.last_zxid = e->id.last_zxid;
	}
	return true;
}

void past_extent_done(struct past_extent *e)
{
	for (size_t i = 0; i < e->region_count; i++)
		rt_free(e->regions[i].path);
	for (size_t i = 0; i < PAST_ELSEWHERE_NAMED; i++)
		rt_free(e->elsewhere[i]);
	rt_free(e->regions);
	rt_free(e->paths);
	past_changeset_done(&e->changeset);
	past_changeset_done(&e->creations);
	past_changeset_done(&e->deletions);
	past_parts_done(&e->parts);
	*e = (struct past_extent){ 0 };
}
