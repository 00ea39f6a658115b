#include "common/history/past_halves.h"

#include <stdcountof.h>
#include <stdlib.h>

#include "common/history/past_rule.h"
#include "common/text/command_record.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_hash.h"

/* What two halves may have in common. */
enum trait { NAME = 1, DATA = 2, LENGTH = 4, NOT_EMPTY = 8, ZXID = 16, SELECTION = 32, KIND = 64 };

static int order(int64_t a, int64_t b) { return (a > b) - (a < b); }

static int by_group(const void *a, const void *b)
{
	const struct past_half *x = a, *y = b;
	return order(x->key, y->key) ?: order(x->group.after_zxid, y->group.after_zxid);
}

static int node_order(
	const struct past_half *half, const char *path, int64_t czxid, bool is_creation)
{
	int by_kind = order(half->is_creation, is_creation);
	return by_kind ?: path_order(half->path, path) ?: order(half->czxid, czxid);
}

static int by_node(const void *a, const void *b)
{
	const struct past_half *x = a, *y = b;
	int by_time = order(x->position.zxid, y->position.zxid)
			      ?: order(x->position.index, y->position.index);
	return node_order(x, y->path, y->czxid, y->is_creation) ?: by_time;
}

/* Halves that are alike keep the order of by_node: deletions first, and both kinds by their paths. */
static int by_likeness(const void *a, const void *b)
{
	const struct past_half *x = *(struct past_half *const *)a,
			       *y = *(struct past_half *const *)b;
	return by_group(x, y) ?: order((int64_t)x->likeness, (int64_t)y->likeness) ?: order(x - y, 0);
}

struct past_half *past_halves_add(struct past_halves *halves, const struct pando_change *change,
	struct past_id group, bool has_data)
{
	ASSERT((change->before == NULL) != (change->after == NULL));
	const struct pando_past_node *node = change->after ?: change->before;
	halves->all = rt_array_grow(halves->all, halves->count, sizeof *halves->all);
	halves->bytes += sizeof *halves->all + strlen(change->path);
	halves->all[halves->count] = (struct past_half){ .path = rt_strdup(change->path),
		.czxid = node->stat->czxid,
		.position = { change->zxid, change->index },
		.group = group,
		.key = group.is_command ? command_key(group.after_zxid, group.nonce)
					: change->session_id,
		.data_length = node->stat->data_length,
		.data_hash = node->data_len > 0 ? rt_hash(node->data, node->data_len, 0) : 0,
		.has_data = has_data && node->unknown == 0,
		.is_creation = change->before == NULL,
		.is_directory = node->key_role == PANDO_ROLE_DIRECTORY,
		.is_lone = !change->multi && change->command == NULL,
		.is_of_mv = past_has_verb(change, "mv"),
		.is_of_undo = past_is_of_undo(change) || past_has_verb(change, "restore") };
	return &halves->all[halves->count++];
}

void past_halves_sort_by_group(struct past_halves *halves)
{
	if (halves->count > 1)
		qsort(halves->all, halves->count, sizeof *halves->all, by_group);
}

static void merge_duplicates(struct past_halves *halves)
{
	qsort(halves->all, halves->count, sizeof *halves->all, by_node);
	struct past_half *last = halves->all;
	for (const struct past_half *half = last + 1; half < halves->all + halves->count; half++) {
		if (by_node(last, half) != 0) {
			*++last = *half;
			continue;
		}
		last->coverage = half->coverage > last->coverage ? half->coverage : last->coverage;
		last->data_hash = half->has_data ? half->data_hash : last->data_hash;
		last->has_data |= half->has_data;
		last->is_moved_back |= half->is_moved_back;
		rt_free(half->path);
	}
	halves->count = (size_t)(last - halves->all) + 1;
}

static uint64_t likeness_of(const struct past_half *half, unsigned traits)
{
	const char *name = traits & NAME ? strrchr(half->path, '/') : "";
	const uint64_t parts[] = { traits & DATA ? half->data_hash : 0,
		traits & DATA ? half->has_data : 0,
		traits & (DATA | LENGTH) ? (uint64_t)half->data_length : 0,
		traits & ZXID ? (uint64_t)half->position.zxid : 0,
		traits & KIND ? half->is_directory : 0, traits & SELECTION ? half->is_undone : 0 };
	return rt_hash(parts, sizeof parts, rt_hash(name, strlen(name), 0));
}

/* Pairs those of one group that share the traits. Returns how many stay single, which it moves to the front. */
static size_t pair_by(struct past_half **singles, size_t count, unsigned traits)
{
	for (size_t i = 0; i < count; i++)
		singles[i]->likeness = likeness_of(singles[i], traits);
	qsort(singles, count, sizeof(struct past_half *), by_likeness);

	for (size_t i = 0, source = 0; i < count; i++) {
		struct past_half *to = singles[i], *from = singles[source];
		if (from->likeness != to->likeness) {
			source = i;
		} else if (to->is_creation && !from->is_creation &&
			   (to->has_data || !(traits & DATA)) &&
			   (to->data_length > 0 || !(traits & NOT_EMPTY))) {
			from->partner = to;
			to->partner = from;
			from->is_guess = to->is_guess = traits == LENGTH;
			source++;
		}
	}

	size_t left = 0;
	for (size_t i = 0; i < count; i++)
		if (singles[i]->partner == NULL)
			singles[left++] = singles[i];
	return left;
}

/* Without its data, as after a purge, a single may be the partner of any other. A guess by length must not clear a
 * selected half whose real partner is left out, so such halves count as not fully seen instead. */
static void pair_by_length(struct past_half **singles, size_t count, bool may_guess)
{
	bool lacks_data[2] = { false }, is_left_out[2] = { false }; /* by is_creation */
	for (size_t i = 0; i < count; i++) {
		lacks_data[singles[i]->is_creation] |= !singles[i]->has_data;
		is_left_out[singles[i]->is_creation] |= !singles[i]->is_undone;
	}
	bool is_seen = true;
	for (size_t i = 0; i < count; i++) {
		struct past_half *half = singles[i];
		if (is_left_out[!half->is_creation] &&
			(lacks_data[!half->is_creation] || !half->has_data))
			half->coverage = PAST_SOME_MISSING;
		is_seen &= half->coverage == PAST_SEEN_ALL;
	}
	if (is_seen && (may_guess || lacks_data[0] || lacks_data[1]))
		(void)pair_by(singles, count, LENGTH);
}

static size_t count_creations(struct past_half *const *singles, size_t count)
{
	size_t creations = 0;
	for (size_t i = 0; i < count; i++)
		creations += singles[i]->is_creation;
	return creations;
}

static bool is_balanced(struct past_half *const *singles, size_t count)
{
	return 2 * count_creations(singles, count) == count;
}

/* The best evidence goes first, so that a transaction with several moves gives each node its own partner. Among equals,
 * a selected half prefers a selected one: if two equal nodes were deleted, the return of either keeps the value. */
static void pair_group(struct past_half **singles, size_t count, bool may_guess)
{
	bool is_mv = singles[0]->is_of_mv;
	size_t creations = count_creations(singles, count);
	if (creations == 0 || creations == count)
		return;

	const unsigned evidence[] = { NAME | DATA, DATA | NOT_EMPTY, NAME, is_mv ? 0 : DATA };
	/* The transactions of a split mv end anywhere, so they say nothing about partners. */
	for (int is_atomic = !is_mv; is_atomic >= 0; is_atomic--) {
		for (size_t i = 0; i < countof(evidence); i++) {
			/* Any two empty nodes have the same data, which means little unless all else fits. */
			if (evidence[i] == DATA && (!is_atomic || !is_balanced(singles, count)))
				continue;
			unsigned traits = evidence[i] | KIND | (is_atomic ? ZXID : 0U);
			count = pair_by(singles, count, traits | SELECTION);
			count = pair_by(singles, count, traits);
		}
	}
	/* Directories come last, since most were only made on the way to a key. */
	if (is_mv)
		(void)pair_by(singles, pair_by(singles, count, SELECTION), 0);
	else
		pair_by_length(singles, count, may_guess && is_balanced(singles, count));
}

void past_halves_pair(struct past_halves *halves, bool may_guess)
{
	if (halves->count == 0)
		return;
	merge_duplicates(halves);
	struct past_half **sorted = rt_calloc(halves->count, sizeof(struct past_half *));
	for (size_t i = 0; i < halves->count; i++)
		sorted[i] = &halves->all[i];
	qsort(sorted, halves->count, sizeof(struct past_half *), by_likeness);

	for (size_t first = 0, end = 1; first < halves->count; first = end++) {
		while (end < halves->count && by_group(sorted[first], sorted[end]) == 0)
			end++;
		pair_group(sorted + first, end - first, may_guess);
	}
	rt_free(sorted);
}

const struct past_half *past_halves_find(
	const struct past_halves *halves, const char *path, int64_t czxid, bool is_creation)
{
	size_t low = 0, high = halves->count;
	while (low < high) {
		size_t middle = low + (high - low) / 2;
		int side = node_order(&halves->all[middle], path, czxid, is_creation);
		if (side < 0 || (side == 0 && is_creation))
			low = middle + 1;
		else
			high = middle;
	}
	if (low == (is_creation ? 0 : halves->count))
		return NULL;
	const struct past_half *half = &halves->all[low - is_creation];
	return half->is_creation == is_creation && strcmp(half->path, path) == 0 ? half : NULL;
}

void past_halves_done(struct past_halves *halves)
{
	for (size_t i = 0; i < halves->count; i++)
		rt_free(halves->all[i].path);
	rt_free(halves->all);
	*halves = (struct past_halves){ 0 };
}
