#include "common/history/past_moves.h"

#include <search.h>

#include "common/history/past_rule.h"
#include "schema/runtime/rt_array.h"

void past_move_count(struct past_move *move, const struct pando_change *change)
{
	ASSERT(change->after != NULL || change->before != NULL);
	enum pando_key_role role = (change->after ?: change->before)->key_role;
	move->creates_keys |= change->before == NULL && role == PANDO_ROLE_KEY;
	if (role == PANDO_ROLE_DIRECTORY) {
		move->deleted_directories += change->after == NULL;
	} else {
		move->created += change->before == NULL;
		move->deleted += change->after == NULL;
	}
}

/* Directories that leave their keyspace become ordinary nodes, so they count as sources then. */
bool past_move_lacks_sources(const struct past_move *move)
{
	return move->deleted + (move->creates_keys ? 0 : move->deleted_directories) < move->created;
}

static bool lacks_destinations(const struct past_move *move)
{
	return !move->creates_keys && move->created < move->deleted;
}

static int by_id(const void *a, const void *b)
{
	return past_id_order(((const struct past_move *)a)->id, ((const struct past_move *)b)->id);
}

void past_moves_add(struct past_moves *moves, const struct pando_change *change, bool is_moved_back)
{
	struct rt_slice path = rt_slice_str(change->path);
	if ((change->before == NULL || change->after == NULL) && past_is_of_undo(change) &&
		!past_places_has(&moves->undone, change->kind, path))
		(void)past_places_add(&moves->undone,
			change->after == NULL ? PANDO_CHANGE_CREATED : PANDO_CHANGE_DELETED, path);
	if (!past_has_verb(change, "mv"))
		return;
	struct past_move key = { .id = past_id_of(change) };
	struct past_move **found = tsearch(&key, &moves->index, by_id);
	ASSERT(found != NULL); /* out of memory, as in rt_alloc */
	if (*found == &key) {
		moves->all = rt_array_grow(moves->all, moves->count, sizeof(struct past_move *));
		moves->all[moves->count++] = *found =
			memcpy(rt_alloc(sizeof key), &key, sizeof key);
	}
	past_move_count(*found, change);
	if (!is_moved_back && !past_places_has(&moves->undone, change->kind, path))
		(void)past_places_add(&moves->paths, change->kind, path);
}

/* The first write that takes back such a change of any move, since a node may have been moved on. NULL for none. */
static const struct past_step *reversal_of(
	const struct past_moves *moves, const struct past_plan *plan, enum pando_change_kind kind)
{
	enum past_action same = kind == PANDO_CHANGE_CREATED ? PAST_CREATE : PAST_DELETE;
	for (size_t i = 0; i < plan->write_count; i++)
		if (plan->steps[i].action != same &&
			past_places_has(&moves->paths, kind, rt_slice_str(plan->steps[i].path)))
			return &plan->steps[i];
	return NULL;
}

const struct past_move *past_moves_find_half(const struct past_moves *moves,
	const struct past_plan *plan, const struct past_step **ret_step)
{
	const struct past_step *loss = reversal_of(moves, plan, PANDO_CHANGE_CREATED),
			       *copy = reversal_of(moves, plan, PANDO_CHANGE_DELETED);
	for (size_t i = 0; i < moves->count; i++) {
		const struct past_move *move = moves->all[i];
		const struct past_step *step = past_move_lacks_sources(move) ? loss
					       : lacks_destinations(move)    ? copy
									     : NULL;
		if (step != NULL) {
			*ret_step = step;
			return move;
		}
	}
	return NULL;
}

void past_moves_done(struct past_moves *moves)
{
	tdestroy(moves->index, rt_free);
	rt_free(moves->all);
	past_places_done(&moves->paths);
	past_places_done(&moves->undone);
	*moves = (struct past_moves){ 0 };
}
