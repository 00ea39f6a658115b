#include "common/history/past_changeset.h"

#include <search.h>
#include <string.h>

#include "common/policy/policy_change.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"

enum { PAUSE_MS = 5000, DELETE_PAUSE_MS = 60000, PATH_BYTES_MAX = 32 << 20 };
enum { ROLES_BYTES_MAX = 600 };
enum { CREATES = 1, DELETES = 2, CHANGES = 4, SYSTEM = 8 };

/* ---- One changeset ---- */

void past_changeset_init(
	struct past_changeset *changeset, struct past_id id, const struct pando_change *change)
{
	*changeset = (struct past_changeset){ .author = past_author_text(change),
		.client = past_client_text(change),
		.address = rt_strdup(change->address),
		.identities = past_copy_acl(change->identities),
		.verb = id.is_command ? rt_strdup(change->command->verb) : NULL,
		.origin = id.is_command ? change->command->origin : 0,
		.first_zxid = change->zxid,
		.last_zxid = change->zxid,
		.first_ms = change->time_ms,
		.last_ms = change->time_ms };
	changeset->who = (struct past_who){ changeset->client, change->session_id, PAST_WHO_ID, id,
		change->zxid };
}

/* Call it before the change is counted. */
static void extend_top(struct past_changeset *changeset, const char *path, bool is_system)
{
	if (is_system && past_changeset_size(changeset) > 0)
		return;
	if (changeset->top == NULL || (!is_system && past_changeset_size(changeset) == 0)) {
		rt_free(changeset->top);
		changeset->top = rt_strdup(path);
		changeset->has_several_nodes = false;
	}
	changeset->has_several_nodes |= strcmp(changeset->top, path) != 0;
	while (!path_is_within(rt_slice_str(path), rt_slice_str(changeset->top)))
		changeset->top[path_parent(rt_slice_str(changeset->top)).len] = 0;
}

static void extend_time(struct past_changeset *changeset, int64_t zxid, int64_t time_ms)
{
	if (zxid < changeset->first_zxid) {
		changeset->first_zxid = zxid;
		changeset->first_ms = time_ms;
	} else if (zxid > changeset->last_zxid) {
		changeset->last_zxid = zxid;
		changeset->last_ms = time_ms;
	}
}

void past_changeset_count(struct past_changeset *changeset, const struct pando_change *change)
{
	extend_top(changeset, change->path, false);
	extend_time(changeset, change->zxid, change->time_ms);
	changeset->created += change->before == NULL;
	changeset->deleted += change->after == NULL;
	changeset->changed += change->before != NULL && change->after != NULL;
}

void past_changeset_count_system(
	struct past_changeset *changeset, const struct pando_change *change)
{
	if (past_system_of(change) == 0)
		return;
	extend_top(changeset, change->path, true);
	extend_time(changeset, change->zxid, change->time_ms);
	changeset->system |= past_system_of(change);
}

static struct rt_slice data_of(const struct pando_past_node *node)
{
	return node != NULL ? rt_slice_of(node->data, node->data_len) : rt_slice_str("");
}

void past_changeset_explain_roles(
	struct past_changeset *changeset, const struct pando_change *change)
{
	if (past_match_who(&changeset->who, change) == PAST_BY_OTHER ||
		(change->after ?: change->before)->unknown != 0)
		return;
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	policy_describe_change(data_of(change->before), data_of(change->after), "; ", &text);
	if (text.len == 0)
		return;
	char *all = changeset->roles != NULL
			    ? rt_format("%s; %s", changeset->roles, rt_buf_text(&text))
			    : rt_strdup(rt_buf_text(&text));
	rt_free(changeset->roles);
	changeset->roles = all;
}

void past_changeset_merge(struct past_changeset *changeset, const struct past_changeset *other)
{
	bool is_system = past_changeset_size(other) == 0;
	extend_top(changeset, other->top, is_system);
	extend_time(changeset, other->first_zxid, other->first_ms);
	extend_time(changeset, other->last_zxid, other->last_ms);
	changeset->has_several_nodes |= other->has_several_nodes &&
					(!is_system || past_changeset_size(changeset) == 0);
	changeset->created += other->created;
	changeset->deleted += other->deleted;
	changeset->changed += other->changed;
	changeset->system |= other->system;
	if (!changeset->who.id.is_command)
		changeset->who.id = (struct past_id){ .after_zxid = changeset->first_zxid - 1,
			.last_zxid = changeset->last_zxid };
}

struct past_changeset past_changeset_copy(const struct past_changeset *changeset)
{
	struct past_changeset copy = *changeset;
	copy.author = rt_strdup(copy.author);
	copy.who.text = copy.client = rt_strdup(copy.client);
	copy.verb = rt_strdup(copy.verb);
	copy.address = rt_strdup(copy.address);
	copy.identities = past_copy_acl(copy.identities);
	copy.top = rt_strdup(copy.top);
	copy.roles = rt_strdup(copy.roles);
	copy.paths = (struct past_places){ 0 };
	return copy;
}

static void describe_system(struct rt_buf *out, const struct past_changeset *changeset)
{
	bool is_all = past_changeset_size(changeset) == 0;
	rt_buf_str(out, is_all ? "changed " : ", and changed ");
	if (is_all && changeset->system == PAST_QUOTA && !changeset->has_several_nodes) {
		rt_buf_str(out, "the quota of ");
		rt_buf_slice(out, past_quota_target(changeset->top));
	} else {
		past_put_system(out, changeset->system);
	}
	if (changeset->roles == NULL)
		return;
	size_t len = strnlen(changeset->roles, ROLES_BYTES_MAX);
	while (changeset->roles[len] != '\0' && len > 0 && changeset->roles[len] != ' ')
		len--;
	rt_buf_fmt(out, " [%.*s%s]", (int)len, changeset->roles,
		changeset->roles[len] != '\0' ? " ..." : "");
}

void past_changeset_describe(struct rt_buf *out, const struct past_changeset *changeset)
{
	const char *const words[] = { "created", "changed", "deleted" };
	const size_t counts[] = { changeset->created, changeset->changed, changeset->deleted };
	size_t total = counts[0] + counts[1] + counts[2], left = total;
	if (changeset->verb != NULL)
		rt_buf_fmt(out, "%s: ", changeset->verb);
	for (size_t i = 0; i < 3; i++) {
		if (counts[i] == 0)
			continue;
		rt_buf_str(out, left == total ? "" : left == counts[i] ? " and " : ", ");
		rt_buf_str(out, words[i]);
		left -= counts[i];
		if (changeset->has_several_nodes)
			rt_buf_fmt(out, " %zu%s", counts[i],
				left > 0        ? ""
				: counts[i] > 1 ? " nodes in"
						: " node in");
	}
	if (total > 0)
		rt_buf_fmt(out, " %s", changeset->top);
	if (changeset->system != 0)
		describe_system(out, changeset);
	else if (total == 0)
		rt_buf_str(out, "changed no lasting data");
}

void past_changeset_done(struct past_changeset *changeset)
{
	rt_free(changeset->author);
	rt_free(changeset->client);
	rt_free(changeset->address);
	rt_free(changeset->identities);
	rt_free(changeset->verb);
	rt_free(changeset->top);
	rt_free(changeset->roles);
	past_places_done(&changeset->paths);
	*changeset = (struct past_changeset){ 0 };
}

unsigned past_changeset_kinds(const struct past_changeset *changeset)
{
	return (changeset->created > 0 ? CREATES : 0U) | (changeset->deleted > 0 ? DELETES : 0U) |
	       (changeset->changed > 0 ? CHANGES : 0U) | changeset->system * SYSTEM;
}

/* If one session has made the same kind of change before, the mistake may have begun with any of those changes. */
bool past_changeset_is_candidate(
	const struct past_changeset *changeset, const struct past_changeset *newest)
{
	bool has_same_author = changeset->who.session_id != 0 &&
			       changeset->who.session_id == newest->who.session_id;
	return (changeset->stands_apart || past_is_split_undo(newest->verb)) &&
	       (changeset->system == 0 || changeset->system == PAST_QUOTA) &&
	       (!has_same_author || changeset->verb != NULL ||
		       past_changeset_kinds(changeset) == past_changeset_kinds(newest));
}

/* ---- The parents that clients make for themselves ---- */

static bool is_parent_of_ephemeral(
	const struct past_changesets *changesets, const struct pando_change *c)
{
	return past_may_be_for_ephemeral(c) &&
	       past_places_has(&changesets->parents, c->session_id, rt_slice_str(c->path));
}

static void note_parents(struct past_changesets *changesets, const struct pando_change *c)
{
	if (c->kind != PANDO_CHANGE_CREATED || c->after->stat->ephemeral_owner == 0)
		return;
	struct rt_slice path = path_parent(rt_slice_str(c->path));
	while (past_places_add(&changesets->parents, c->after->stat->ephemeral_owner, path))
		path = path_parent(path);
}

bool past_changesets_needs_parent_check(
	const struct past_changesets *changesets, const struct pando_change *change)
{
	return changesets->count == 0 && changesets->pending.top == NULL &&
	       change->command == NULL && past_is_lasting(change) && past_is_bare_create(change) &&
	       !is_parent_of_ephemeral(changesets, change);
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
	const struct past_who *x = &((const struct past_changeset *)a)->who,
			      *y = &((const struct past_changeset *)b)->who;
	if (x->id.is_command != y->id.is_command)
		return x->id.is_command ? 1 : -1;
	if (!x->id.is_command)
		return (x->session_id > y->session_id) - (x->session_id < y->session_id);
	return past_id_order(x->id, y->id);
}

/* The changeset that the pending transaction may be part of, or NULL. */
static struct past_changeset *later_changeset(const struct past_changesets *changesets)
{
	struct past_changeset *const *found =
		tfind(&changesets->pending, &changesets->latest, by_command_or_session);
	return found != NULL ? *found : NULL;
}

/* Iterates over the pending transaction's paths, from NULL to NULL. Each has its kind in the byte before it. */
static const char *next_path(const struct past_changesets *changesets, const char *path)
{
	const char *all = (const char *)changesets->paths.p,
		   *at = path != NULL ? path + strlen(path) + 1 : all;
	return at < all + changesets->paths.len ? at + 1 : NULL;
}

/* Whether the changeset has deleted the node or an ancestor. */
static bool has_deleted(const struct past_changeset *changeset, const char *path)
{
	for (struct rt_slice up = rt_slice_str(path); changeset->deleted > 0 && up.len > 1;
		up = path_parent(up))
		if (past_places_has(&changeset->paths, true, up))
			return true;
	return false;
}

static bool belongs_to(const struct past_changesets *changesets, const struct past_changeset *later)
{
	const struct past_changeset *pending = &changesets->pending;
	unsigned kinds = past_changeset_kinds(pending);
	if (pending->verb != NULL)
		return !changesets->pending_is_foreign;
	if (pending->who.session_id == 0 || kinds != past_changeset_kinds(later) ||
		(kinds & (kinds - 1)) != 0)
		return false;
	for (const char *path = NULL; (path = next_path(changesets, path)) != NULL;)
		if (past_places_has(&later->paths, false, rt_slice_str(path)))
			return false;
	return pending->last_ms >= later->first_ms - PAUSE_MS || has_deleted(later, pending->top);
}

static struct past_changeset *append_pending(struct past_changesets *changesets)
{
	struct past_changeset *changeset = rt_alloc(sizeof *changeset);
	*changeset = changesets->pending;
	changesets->pending = (struct past_changeset){ 0 };
	struct past_changeset **slot =
		tsearch(changeset, &changesets->latest, by_command_or_session);
	ASSERT(slot != NULL); /* out of memory, as in rt_alloc */
	struct past_changeset *later = *slot;
	*slot = changeset;
	/* A command's id belongs to its first author. A later changeset that claims it gets a range of zxids. */
	if (later != changeset && later->verb != NULL) {
		later->who.id = (struct past_id){ .after_zxid = later->first_zxid - 1,
			.last_zxid = later->last_zxid };
		rt_free(later->verb);
		later->verb = NULL;
		later->origin = 0;
	}
	changesets->all =
		rt_array_grow(changesets->all, changesets->count, sizeof(struct past_changeset *));
	return changesets->all[changesets->count++] = changeset;
}

static bool leads_up_to_newest(
	const struct past_changesets *changesets, const char *path, bool is_creation)
{
	const struct past_changeset *newest = changesets->all[0];
	return has_deleted(newest, path) ||
	       (is_creation && (path_is_within(rt_slice_str(newest->top), rt_slice_str(path)) ||
				       past_places_has(&newest->paths, false, rt_slice_str(path))));
}

void past_changesets_end(struct past_changesets *changesets)
{
	if (changesets->pending.top == NULL)
		return;
	struct past_changeset *changeset = later_changeset(changesets);
	if (changeset != NULL && belongs_to(changesets, changeset))
		past_changeset_merge(changeset, &changesets->pending);
	else
		changeset = append_pending(changesets);
	past_changeset_done(&changesets->pending);
	changesets->path_bytes -= changeset->paths.bytes;
	for (const char *path = NULL; (path = next_path(changesets, path)) != NULL;) {
		if (changesets->path_bytes < PATH_BYTES_MAX)
			(void)past_places_add(&changeset->paths, path[-1] == PANDO_CHANGE_DELETED,
				rt_slice_str(path));
		changeset->stands_apart =
			changeset->stands_apart || changeset == changesets->all[0] ||
			!leads_up_to_newest(changesets, path, path[-1] == PANDO_CHANGE_CREATED);
	}
	changesets->path_bytes += changeset->paths.bytes;
	rt_buf_done(&changesets->paths);
}

void past_changesets_add(struct past_changesets *changesets, const struct pando_change *change)
{
	note_parents(changesets, change);
	if (!past_is_lasting(change) || is_parent_of_ephemeral(changesets, change))
		return;
	bool is_system = !changesets->has_chroot && past_is_system_node(change->path);
	if (is_system && past_system_of(change) == 0)
		return;
	if (change->zxid != changesets->pending.last_zxid) {
		past_changesets_end(changesets);
		past_changeset_init(&changesets->pending, past_id_of(change), change);
		rt_buf_init(&changesets->paths, SIZE_MAX);
		const struct past_changeset *later = later_changeset(changesets);
		changesets->pending_is_foreign =
			later != NULL && past_match_who(&later->who, change) == PAST_BY_OTHER;
	}
	if (is_system)
		past_changeset_count_system(&changesets->pending, change);
	else
		past_changeset_count(&changesets->pending, change);
	rt_buf_char(&changesets->paths, (char)change->kind);
	rt_buf_put(&changesets->paths, change->path, strlen(change->path) + 1);
}

static bool may_grow(const struct past_changeset *changeset, const struct pando_change *change)
{
	if (changeset->who.id.is_command)
		return change->zxid > changeset->who.id.after_zxid;
	return change->time_ms >=
	       changeset->first_ms - (changeset->deleted > 0 ? DELETE_PAUSE_MS : PAUSE_MS);
}

void past_changesets_retire(struct past_changesets *changesets, const struct pando_change *change,
	void (*take)(void *arg, const struct past_changeset *changeset), void *arg)
{
	const struct past_changeset *joined = later_changeset(changesets);
	size_t kept = 0;
	for (size_t i = 0; i < changesets->count; i++) {
		struct past_changeset *changeset = changesets->all[i];
		struct past_changeset *const *found =
			tfind(changeset, &changesets->latest, by_command_or_session);
		bool is_latest = found != NULL && *found == changeset;
		if (i == 0 || changeset == joined || (is_latest && may_grow(changeset, change))) {
			changesets->all[kept++] = changeset;
			continue;
		}
		if (is_latest)
			tdelete(changeset, &changesets->latest, by_command_or_session);
		take(arg, changeset);
		changesets->path_bytes -= changeset->paths.bytes;
		past_changeset_done(changeset);
		rt_free(changeset);
	}
	changesets->count = kept;
}

static void keep(void *changeset) {}

void past_changesets_done(struct past_changesets *changesets)
{
	past_changesets_end(changesets);
	tdestroy(changesets->latest, keep);
	for (size_t i = 0; i < changesets->count; i++) {
		past_changeset_done(changesets->all[i]);
		rt_free(changesets->all[i]);
	}
	rt_free(changesets->all);
	past_places_done(&changesets->parents);
}
