#include "common/history/past_listing.h"

#include <search.h>
#include <stdlib.h>

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"
#include "schema/wire_gen.h"

enum {
	RARE_MAX = 3,      /* alike changesets that are listed one by one */
	SOURCES_MAX = 200, /* sessions or terminals of a group that are told apart */
	PLACES_MAX = 100,  /* of a client, before names without digits are disregarded too */
	BATCH = 1000,      /* changesets that are grouped at a time */
	CHANGESET_BYTES = 600,
};

/* How many changes are read beyond the newest changeset, and beyond the last changeset that is wanted. */
enum { SEARCHED_MAX = 100000, TRAILING_MAX = 1000 };

/* Groups nest: a client has a group for each kind of changeset, which has one for each session or terminal. */
struct past_group {
	size_t parent; /* its number, or 0 */
	const char *name;
	size_t number; /* from 1 */
	size_t child_count;
	bool is_source;
	size_t count; /* of changesets */
	int64_t first_ms;
	struct past_changeset newest[RARE_MAX];
};

/* ---- Groups ---- */

static int by_name(const void *a, const void *b)
{
	const struct past_group *x = a, *y = b;
	if (x->parent != y->parent)
		return x->parent > y->parent ? 1 : -1;
	return strcmp(x->name, y->name);
}

static int newest_first(const void *a, const void *b)
{
	const struct past_changeset *x = a, *y = b;
	return (x->last_zxid < y->last_zxid) - (x->last_zxid > y->last_zxid);
}

/* Finds or adds a group. NULL if the parent, which may be NULL, has `most` others already. */
static struct past_group *group_in(
	struct past_listing *l, struct past_group *parent, const char *name, size_t most)
{
	struct past_group key = { parent != NULL ? parent->number : 0, name,
		.number = l->group_count + 1 };
	struct past_group **found = tfind(&key, &l->index, by_name);
	if (found != NULL)
		return *found;
	if (parent != NULL && parent->child_count >= most)
		return NULL;
	if (parent != NULL)
		parent->child_count++;
	size_t size = strlen(name) + 1;
	struct past_group *group = rt_alloc(sizeof *group + size);
	*group = key;
	group->name = memcpy(group + 1, name, size);
	found = tsearch(group, &l->index, by_name);
	ASSERT(found != NULL); /* out of memory, as in rt_alloc */
	l->group_bytes += sizeof *group + size;
	l->groups = rt_array_grow(l->groups, l->group_count, sizeof(struct past_group *));
	return l->groups[l->group_count++] = group;
}

static size_t bytes_of(const struct past_changeset *c)
{
	return c->top != NULL ? CHANGESET_BYTES + strlen(c->top) + 3 * strlen(c->author) : 0;
}

/* Adds `count` changesets, given the newest and the time of the oldest. */
static void group_add(struct past_listing *l, struct past_group *g, const struct past_changeset *c,
	size_t count, int64_t first_ms)
{
	g->first_ms = g->count == 0 || first_ms < g->first_ms ? first_ms : g->first_ms;
	g->count += count;
	struct past_changeset *oldest = &g->newest[RARE_MAX - 1];
	if (c->last_zxid <= oldest->last_zxid)
		return;
	l->group_bytes += bytes_of(c) - bytes_of(oldest);
	past_changeset_done(oldest);
	*oldest = past_changeset_copy(c);
	qsort(g->newest, RARE_MAX, sizeof *g->newest, newest_first);
}

/* Fills the buffer with what alike changesets have in common, and returns that text. */
static const char *likeness(
	struct rt_buf *out, const struct past_changeset *c, struct rt_slice place)
{
	rt_buf_clear(out);
	rt_buf_fmt(out, "%s %u %d ", c->verb ?: "", past_changeset_kinds(c), c->has_several_nodes);
	for (size_t at = 1, len; at < place.len; at += len + 1) {
		const char *name = (const char *)place.p + at;
		len = strcspn(name, "/");
		rt_buf_put(out, name - 1, 1 + (strcspn(name, "/0123456789") == len ? len : 0));
	}
	rt_buf_char(out, 0);
	return (const char *)out->p;
}

static bool is_listed(const struct past_listing *l, const struct past_changeset *c)
{
	return !l->only_candidates || c == l->changesets.all[0] ||
	       past_changeset_is_candidate(c, l->changesets.all[0]);
}

static void take(void *listing, const struct past_changeset *c)
{
	struct past_listing *l = listing;
	if (!is_listed(l, c))
		return;
	AUTO(rt_buf_done) struct rt_buf name = { .max = SIZE_MAX };
	struct past_group *client = group_in(l, NULL, c->client ?: "", 0), *alike = NULL;
	struct rt_slice place = rt_slice_str(c->top);
	for (size_t most = PLACES_MAX; alike == NULL; most *= 2) {
		alike = group_in(l, client, likeness(&name, c, place), most);
		place = place.len > 1 ? path_parent(place) : place;
	}
	rt_buf_clear(&name);
	rt_buf_fmt(&name, "%llx", c->origin ?: (unsigned long long)c->who.session_id);
	struct past_group *source = group_in(l, alike, rt_buf_text(&name), SOURCES_MAX);
	if (source != NULL)
		source->is_source = true;
	group_add(l, source ?: alike, c, 1, c->first_ms);
	l->total++;
}

size_t past_listing_weight(const struct past_listing *l, const struct pando_change *change)
{
	bool is_sample = l->skips_locks && change->before != NULL &&
			 change->kind != PANDO_CHANGE_ACL && change->fold == NULL &&
			 change->before->stat->ephemeral_owner != 0 &&
			 change->path[strlen(change->path) - 1] != '=';
	return is_sample ? WIRE_HISTORY_SAMPLE : 1;
}

bool past_listing_wants(struct past_listing *l, const struct pando_change *change, size_t bytes_max)
{
	const struct past_changesets *found = &l->changesets;
	size_t weight = found->count > 0 ? past_listing_weight(l, change) : 0;
	l->read += weight;
	if (l->read % TRAILING_MAX >= weight)
		return true;
	/* The changesets that are wanted may still grow, so their own changes cost nothing. */
	size_t size = 0;
	for (size_t i = 0; i < found->count && i < (l->is_ungrouped ? l->wanted : 1); i++)
		size += past_changeset_size(found->all[i]);
	bool is_recent = l->has_start || change->time_ms >= found->all[0]->last_ms - PAST_RECENT_MS;
	size_t most = l->is_thorough && is_recent ? PAST_THOROUGH_MAX : SEARCHED_MAX;
	bool is_spent = l->read > 2 * size + most || past_listing_bytes(l) > bytes_max;
	l->has_given_up = is_spent && (is_recent || !l->is_thorough);
	return !is_spent && (!l->is_ungrouped || found->count < l->wanted + TRAILING_MAX);
}

void past_listing_add(struct past_listing *l, const struct pando_change *change)
{
	past_changesets_add(&l->changesets, change);
	if (l->is_ungrouped || l->changesets.count < 2 * l->kept + BATCH)
		return;
	past_changesets_retire(&l->changesets, change, take, l);
	l->kept = l->changesets.count;
}

/* ---- Lines ---- */

static struct past_changeset *add_line(struct past_listing *l, const struct past_changeset *c)
{
	l->lines = rt_array_grow(l->lines, l->count, sizeof *l->lines);
	l->lines[l->count] = past_changeset_copy(c);
	return &l->lines[l->count++];
}

/* The busy sources of a group become one group, and the rare ones another, as each run of a cron job is one. */
static void merge_source(struct past_listing *l, const struct past_group *source)
{
	struct past_group *alike = l->groups[source->parent - 1];
	if (source->count > RARE_MAX) {
		group_add(l, group_in(l, alike, "busy", SIZE_MAX), source->newest, source->count,
			source->first_ms);
		return;
	}
	for (size_t i = 0; i < source->count; i++)
		group_add(l, alike, &source->newest[i], 1, source->first_ms);
}

static void add_lines(struct past_listing *l, const struct past_group *g)
{
	size_t count = g->count > RARE_MAX ? 1 : g->count;
	for (size_t i = 0; i < count && g->newest[i].top != NULL; i++) {
		struct past_changeset *line = add_line(l, &g->newest[i]);
		line->repeat_count = g->count - count;
		line->repeated_since_ms = g->first_ms;
	}
}

/* A line's rank is the number of newer lines that compete with it. The lowest ranks are listed. */
struct ranked {
	size_t rank;
	struct past_changeset line;
};

static int by_rank(const void *a, const void *b)
{
	const struct ranked *x = a, *y = b;
	if (x->rank != y->rank)
		return x->rank > y->rank ? 1 : -1;
	return newest_first(&x->line, &y->line);
}

/* Recent commands, other writes, the deletions of each, and repeats take turns. A session's first line goes before
 * another's second. */
static void choose_lines(struct past_listing *l)
{
	enum { RECORDED = 1, DELETES = 2, REPEATS = 4 };
	size_t counts[REPEATS + 1] = { 0 };
	struct past_places authors = { 0 };
	struct ranked *all = rt_calloc(l->count, sizeof *all);
	for (size_t i = 0; i < l->count; i++) {
		const struct past_changeset *c = &l->lines[i];
		int class = c->repeat_count > 0 ? REPEATS
						: (c->verb != NULL ? RECORDED : 0) |
							  (c->deleted > 0 ? DELETES : 0);
		all[i] = (struct ranked){ SIZE_MAX, *c };
		if (c->last_ms >= l->lines[0].last_ms - PAST_RECENT_MS &&
			(class & RECORDED || c->who.session_id == 0 ||
				past_places_add(&authors, class, rt_slice_str(c->author))))
			all[i].rank = counts[class]++;
	}
	qsort(all, l->count, sizeof *all, by_rank);
	for (size_t i = 0; i < l->count; i++)
		l->lines[i] = all[i].line;
	while (l->count > l->wanted)
		past_changeset_done(&l->lines[--l->count]);
	past_listing_sort(l);
	past_places_done(&authors);
	rt_free(all);
}

void past_listing_end(struct past_listing *l)
{
	enum { SCREEN_LINES = 20 };
	struct past_changesets *changesets = &l->changesets;
	past_changesets_end(changesets);
	bool is_plain = l->is_ungrouped || (l->total == 0 && changesets->count <= l->wanted &&
						   changesets->count <= SCREEN_LINES);
	for (size_t i = 0; i < changesets->count; i++) {
		if (!is_plain)
			take(l, changesets->all[i]);
		else if (is_listed(l, changesets->all[i]) && l->total++ < l->wanted)
			(void)add_line(l, changesets->all[i]);
	}
	for (size_t i = 0; i < l->group_count; i++)
		if (l->groups[i]->is_source)
			merge_source(l, l->groups[i]);
	for (size_t i = 0; i < l->group_count; i++)
		if (!l->groups[i]->is_source)
			add_lines(l, l->groups[i]);
	past_listing_sort(l);
	if (l->count > l->wanted)
		choose_lines(l);
}

void past_listing_correct(struct past_listing *l, size_t line, const struct past_parts *parts)
{
	ASSERT(line < l->count);
	size_t count;
	const struct past_changeset *others = past_parts_lines(parts, &count);
	struct past_changeset old = l->lines[line];
	/* A command may also have begun before the changes that were read. */
	if (others->top == NULL || (!parts->has_elsewhere && !old.who.id.is_command))
		return;
	l->lines[line] = past_changeset_copy(others);
	l->lines[line].repeat_count = old.repeat_count;
	l->lines[line].repeated_since_ms = old.repeated_since_ms;
	past_changeset_done(&old);
	for (size_t i = 1; i < count; i++)
		(void)add_line(l, &others[i]);
}

void past_listing_sort(struct past_listing *l)
{
	if (l->count > 1)
		qsort(l->lines, l->count, sizeof *l->lines, newest_first);
}

size_t past_listing_bytes(const struct past_listing *l)
{
	const struct past_changesets *c = &l->changesets;
	return l->group_bytes + c->count * CHANGESET_BYTES + 2 * c->path_bytes + c->parents.bytes +
	       c->paths.len;
}

static void group_free(void *group)
{
	for (size_t i = 0; i < RARE_MAX; i++)
		past_changeset_done(&((struct past_group *)group)->newest[i]);
	rt_free(group);
}

void past_listing_done(struct past_listing *l)
{
	past_changesets_done(&l->changesets);
	for (size_t i = 0; i < l->count; i++)
		past_changeset_done(&l->lines[i]);
	tdestroy(l->index, group_free);
	rt_free(l->groups);
	rt_free(l->lines);
	*l = (struct past_listing){ 0 };
}
