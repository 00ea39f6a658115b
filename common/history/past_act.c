#include "common/history/past_act.h"

#include <search.h>
#include <string.h>

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_mem.h"

enum { PAUSE_MS = 5000, ALIKE_MAX = 3 };
enum { CREATES = 1, DELETES = 2, CHANGES = 4 };

/* ---- One act ---- */

bool past_is_lasting(const struct pando_change *c)
{
	const struct pando_past_node *node = c->after != NULL ? c->after : c->before;
	if (c->cause != PANDO_CAUSE_REQUEST || node == NULL)
		return false;
	enum node_class before = node_class_of(c->before), after = node_class_of(c->after);
	if (node->key_role == PANDO_ROLE_DIRECTORY)
		return c->kind == PANDO_CHANGE_ACL;
	if (c->kind == PANDO_CHANGE_DELETED)
		return node_is_durable(before) || before == NODE_LEASED;
	if (node->stat->container && c->kind == PANDO_CHANGE_CREATED)
		return false;
	/* A leased key's heartbeats come through etcd's port, whose callers have no session. */
	return before == after &&
	       (node_is_durable(after) || (after == NODE_LEASED && c->session_id != 0));
}

void past_act_init(struct past_act *act, struct past_id id, const struct pando_change *change)
{
	*act = (struct past_act){ .author = past_author_text(change),
		.client = past_client_text(change),
		.address = rt_strdup(change->address),
		.identities = past_copy_acl(change->identities),
		.verb = id.is_command ? rt_strdup(change->command->verb) : NULL,
		.origin = id.is_command ? change->command->origin : 0,
		.first_zxid = change->zxid,
		.last_zxid = change->zxid,
		.first_ms = change->time_ms,
		.last_ms = change->time_ms };
	act->who =
		(struct past_who){ act->client, change->session_id, PAST_WHO_ID, id, change->zxid };
}

static void extend(struct past_act *act, const char *path, int64_t zxid, int64_t time_ms)
{
	act->top = act->top ?: rt_strdup(path);
	act->has_several_nodes |= strcmp(act->top, path) != 0;
	while (!path_is_within(rt_slice_str(path), rt_slice_str(act->top)))
		act->top[path_parent(rt_slice_str(act->top)).len] = 0;
	if (zxid < act->first_zxid) {
		act->first_zxid = zxid;
		act->first_ms = time_ms;
	} else if (zxid > act->last_zxid) {
		act->last_zxid = zxid;
		act->last_ms = time_ms;
	}
}

void past_act_count(struct past_act *act, const struct pando_change *change)
{
	extend(act, change->path, change->zxid, change->time_ms);
	act->created += change->before == NULL;
	act->deleted += change->after == NULL;
	act->changed += change->before != NULL && change->after != NULL;
}

void past_act_describe(struct rt_buf *out, const struct past_act *act)
{
	const char *const words[] = { "created", "changed", "deleted" };
	const size_t counts[] = { act->created, act->changed, act->deleted };
	size_t total = counts[0] + counts[1] + counts[2], left = total;
	if (act->verb != NULL)
		rt_buf_fmt(out, "%s: ", act->verb);
	for (size_t i = 0; i < 3; i++) {
		if (counts[i] == 0)
			continue;
		rt_buf_str(out, left == total ? "" : left == counts[i] ? " and " : ", ");
		rt_buf_str(out, words[i]);
		left -= counts[i];
		if (act->has_several_nodes)
			rt_buf_fmt(out, " %zu%s", counts[i],
				left > 0        ? ""
				: counts[i] > 1 ? " nodes in"
						: " node in");
	}
	if (total > 0)
		rt_buf_fmt(out, " %s", act->top);
	else
		rt_buf_str(out, "changed no lasting data");
}

void past_act_done(struct past_act *act)
{
	rt_free(act->author);
	rt_free(act->client);
	rt_free(act->address);
	rt_free(act->identities);
	rt_free(act->verb);
	rt_free(act->top);
	*act = (struct past_act){ 0 };
}

static unsigned kinds_of(const struct past_act *act)
{
	return (act->created > 0 ? CREATES : 0U) | (act->deleted > 0 ? DELETES : 0U) |
	       (act->changed > 0 ? CHANGES : 0U);
}

/* Where one session has made the same kind of change before, nothing says at which of them the mistake began. */
bool past_act_is_rival(const struct past_act *act, const struct past_act *newest)
{
	bool has_same_author = act->who.session_id != 0 &&
			       act->who.session_id == newest->who.session_id;
	return act->stands_apart &&
	       (!has_same_author || act->verb != NULL || kinds_of(act) == kinds_of(newest));
}

static struct rt_slice place_of(const struct past_act *act)
{
	struct rt_slice top = rt_slice_str(act->top);
	return act->changed == 0 && act->created + act->deleted == 1 ? path_parent(top) : top;
}

static bool are_alike(const struct past_act *a, const struct past_act *b)
{
	return (a->verb == NULL) == (b->verb == NULL) && a->origin == b->origin &&
	       (a->origin != 0 || strcmp(a->author, b->author) == 0) &&
	       kinds_of(a) == kinds_of(b) && rt_slice_eq(place_of(a), place_of(b));
}

bool past_act_repeats(
	const struct past_act *act, const struct past_act *const *listed, size_t count)
{
	size_t alike = 0;
	for (size_t i = 0; i < count; i++)
		alike += are_alike(act, listed[i]);
	return alike >= ALIKE_MAX;
}

/* ---- The parents that clients make for themselves ---- */

/* kazoo makes the parents of a lock as persistent nodes. */
static bool is_parent_of_ephemeral(const struct past_acts *acts, const struct pando_change *c)
{
	return past_is_bare_create(c) &&
	       past_places_has(&acts->parents, c->session_id, rt_slice_str(c->path));
}

static void note_parents(struct past_acts *acts, const struct pando_change *c)
{
	if (c->kind != PANDO_CHANGE_CREATED || c->after->stat->ephemeral_owner == 0)
		return;
	struct rt_slice path = path_parent(rt_slice_str(c->path));
	while (past_places_add(&acts->parents, c->after->stat->ephemeral_owner, path))
		path = path_parent(path);
}

bool past_acts_doubt(const struct past_acts *acts, const struct pando_change *change)
{
	return acts->count == 0 && acts->pending.top == NULL && change->command == NULL &&
	       past_is_lasting(change) && past_is_bare_create(change) &&
	       !is_parent_of_ephemeral(acts, change);
}

/* An undo creates empty nodes too, but in a multi. */
bool past_recreates_parent(const struct pando_change *earlier, const struct pando_change *later)
{
	return past_is_bare_create(later) && !later->multi &&
	       earlier->kind == PANDO_CHANGE_DELETED && earlier->cause == PANDO_CAUSE_REQUEST &&
	       earlier->session_id != later->session_id &&
	       (earlier->before->stat->cversion != 0 || earlier->recursive);
}

/* ---- The list ---- */

static int by_command_or_session(const void *a, const void *b)
{
	const struct past_who *x = &((const struct past_act *)a)->who,
			      *y = &((const struct past_act *)b)->who;
	if (x->id.is_command != y->id.is_command)
		return x->id.is_command ? 1 : -1;
	if (!x->id.is_command)
		return (x->session_id > y->session_id) - (x->session_id < y->session_id);
	if (x->id.after_zxid != y->id.after_zxid)
		return x->id.after_zxid > y->id.after_zxid ? 1 : -1;
	return (x->id.nonce > y->id.nonce) - (x->id.nonce < y->id.nonce);
}

/* The act that the pending transaction may be part of, or NULL. */
static struct past_act *later_act(const struct past_acts *acts)
{
	struct past_act *const *found = tfind(&acts->pending, &acts->latest, by_command_or_session);
	return found != NULL ? *found : NULL;
}

/* Iterates over the pending transaction's paths, from NULL to NULL. Each has its kind in the byte before it. */
static const char *next_path(const struct past_acts *acts, const char *path)
{
	const char *all = (const char *)acts->paths.p,
		   *at = path != NULL ? path + strlen(path) + 1 : all;
	return at < all + acts->paths.len ? at + 1 : NULL;
}

/* Whether the act has deleted the node or an ancestor. */
static bool has_deleted(const struct past_acts *acts, const struct past_act *act, const char *path)
{
	for (struct rt_slice up = rt_slice_str(path); act->deleted > 0 && up.len > 1;
		up = path_parent(up))
		if (past_places_has(&acts->deleted, act->last_zxid, up))
			return true;
	return false;
}

static bool belongs_to(const struct past_acts *acts, const struct past_act *later)
{
	const struct past_act *pending = &acts->pending;
	unsigned kinds = kinds_of(pending);
	if (pending->verb != NULL)
		return !acts->pending_is_foreign;
	if (pending->who.session_id == 0 || kinds != kinds_of(later) || (kinds & (kinds - 1)) != 0)
		return false;
	for (const char *path = NULL; (path = next_path(acts, path)) != NULL;)
		if (past_places_has(&acts->written, later->last_zxid, rt_slice_str(path)))
			return false;
	return pending->last_ms >= later->first_ms - PAUSE_MS ||
	       has_deleted(acts, later, pending->top);
}

static void merge_pending(struct past_acts *acts, struct past_act *later)
{
	struct past_act *pending = &acts->pending;
	extend(later, pending->top, pending->first_zxid, pending->first_ms);
	later->has_several_nodes |= pending->has_several_nodes;
	later->created += pending->created;
	later->deleted += pending->deleted;
	later->changed += pending->changed;
	later->who.id.after_zxid = pending->who.id.after_zxid;
	past_act_done(pending);
}

static struct past_act *append_pending(struct past_acts *acts)
{
	struct past_act *act = rt_alloc(sizeof *act);
	*act = acts->pending;
	acts->pending = (struct past_act){ 0 };
	struct past_act **slot = tsearch(act, &acts->latest, by_command_or_session);
	ASSERT(slot != NULL); /* out of memory, as in rt_alloc */
	struct past_act *later = *slot;
	*slot = act;
	/* An id is its first author's. */
	if (later != act && later->verb != NULL) {
		later->who.id = (struct past_id){ .after_zxid = later->first_zxid - 1,
			.last_zxid = later->last_zxid };
		rt_free(later->verb);
		later->verb = NULL;
		later->origin = 0;
	}
	acts->all = rt_array_grow(acts->all, acts->count, sizeof(struct past_act *));
	return acts->all[acts->count++] = act;
}

static bool leads_up_to_newest(const struct past_acts *acts, const char *path, bool is_creation)
{
	const struct past_act *newest = acts->all[0];
	return has_deleted(acts, newest, path) ||
	       (is_creation && (path_is_within(rt_slice_str(newest->top), rt_slice_str(path)) ||
				       past_places_has(&acts->written, newest->last_zxid,
					       rt_slice_str(path))));
}

void past_acts_end(struct past_acts *acts)
{
	if (acts->pending.top == NULL)
		return;
	struct past_act *act = later_act(acts);
	if (act != NULL && belongs_to(acts, act))
		merge_pending(acts, act);
	else
		act = append_pending(acts);
	for (const char *path = NULL; (path = next_path(acts, path)) != NULL;) {
		(void)past_places_add(
			path[-1] == PANDO_CHANGE_DELETED ? &acts->deleted : &acts->written,
			act->last_zxid, rt_slice_str(path));
		act->stands_apart =
			act->stands_apart || act == acts->all[0] ||
			!leads_up_to_newest(acts, path, path[-1] == PANDO_CHANGE_CREATED);
	}
	rt_buf_done(&acts->paths);
}

void past_acts_add(struct past_acts *acts, const struct pando_change *change)
{
	note_parents(acts, change);
	if (!past_is_lasting(change) || is_parent_of_ephemeral(acts, change))
		return;
	if (change->zxid != acts->pending.last_zxid) {
		past_acts_end(acts);
		past_act_init(&acts->pending, past_id_of(change), change);
		rt_buf_init(&acts->paths, SIZE_MAX);
		const struct past_act *later = later_act(acts);
		acts->pending_is_foreign = later != NULL &&
					   past_match_who(&later->who, change) == PAST_BY_OTHER;
	}
	past_act_count(&acts->pending, change);
	rt_buf_char(&acts->paths, (char)change->kind);
	rt_buf_put(&acts->paths, change->path, strlen(change->path) + 1);
}

static void keep(void *act) {}

void past_acts_done(struct past_acts *acts)
{
	past_acts_end(acts);
	tdestroy(acts->latest, keep);
	for (size_t i = 0; i < acts->count; i++) {
		past_act_done(acts->all[i]);
		rt_free(acts->all[i]);
	}
	rt_free(acts->all);
	past_places_done(&acts->written);
	past_places_done(&acts->deleted);
	past_places_done(&acts->parents);
}
