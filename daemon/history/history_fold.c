/* A path has at most four folds at a time, so further authors share the fourth. */
#include "daemon/history/history_fold.h"

#include "common/policy/policy.h"
#include "common/text/command_record.h"
#include "common/text/path.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define AUTHORS_MAX 4u /* of one path; the last one's fold also takes all later authors' changes */
#define SLOTS_MIN 64u
#define SLOTS_MAX (1u << 16)

void fold_table_init(struct fold_table *t, size_t max_bytes, uint64_t seed, int64_t after_zxid)
{
	*t = (struct fold_table){ .cap = SLOTS_MIN, .seed = seed, .after_zxid = after_zxid };
	while (t->cap < SLOTS_MAX && 2 * t->cap * sizeof *t->slots <= max_bytes)
		t->cap *= 2;
	t->slots = rt_calloc(t->cap, sizeof *t->slots);
}

void fold_table_done(struct fold_table *t)
{
	rt_free(t->slots);
	*t = (struct fold_table){ 0 };
}

static bool has_had_children(const struct wire_stat *s)
{
	return s->cversion != 0 || s->num_children != 0 || s->pzxid != s->czxid;
}

static bool denies_world(struct rt_vec acl, uint32_t rights)
{
	struct rt_reader r = rt_reader_of_vec(acl);
	struct wire_acl a;
	while (rights != 0 && rt_left(&r) > 0 && wire_acl_decode(&r, &a) == 0)
		if (rt_slice_is(a.id.scheme, "world") && rt_slice_is(a.id.id, "anyone"))
			rights &= ~(uint32_t)a.perms;
	return rights != 0;
}

/* Every change is checked against the ACL of its time anyway. So the last ACL adds something only if it was ever
 * changed, or if there were nodes below it. Most closed nodes, such as those of locks, are neither. */
bool fold_needs_last_acl(const struct wire_history_version *last)
{
	uint32_t rights = (last->stat.aversion != 0 ? WIRE_PERM_READ | WIRE_PERM_ADMIN : 0) |
			  (has_had_children(&last->stat) ? WIRE_PERM_READ : 0);
	return denies_world(last->acl, rights);
}

bool fold_ends_protection(const struct wire_history_change *c)
{
	if (c->kind != WIRE_HISTORY_KIND_ACL)
		return c->kind == WIRE_HISTORY_KIND_DELETED && fold_needs_last_acl(&c->before);
	struct rt_vec old = c->before.acl, new = c->after.acl;
	return !rt_slice_eq(rt_slice_of(old.p, old.bytes), rt_slice_of(new.p, new.bytes)) &&
	       (denies_world(old, WIRE_PERM_READ) || denies_world(new, WIRE_PERM_READ));
}

static int64_t czxid_of(const struct wire_history_change *c)
{
	return (c->before.exists ? &c->before : &c->after)->stat.czxid;
}

static uint64_t author_of(uint64_t seed, const struct wire_history_change *c)
{
	if (c->session_id != 0)
		return (uint64_t)c->session_id;
	return rt_hash(
		c->identities.p, c->identities.bytes, rt_hash(c->address.p, c->address.len, seed));
}

/* F3: what decides access is never folded */
static bool is_foldable(const struct wire_history_change *c, bool is_new)
{
	if (rt_slice_is(c->path, POLICY_PATH) || command_of_change(c, NULL))
		return false;
	if (c->kind == WIRE_HISTORY_KIND_DELETED)
		return is_new && !has_had_children(&c->before.stat) &&
		       !fold_needs_last_acl(&c->before);
	/* A fold hides data, but not a node's type. A key has its flags there. */
	bool changes_type = c->before.exists == WIRE_HISTORY_PRESENCE_PRESENT &&
			    c->before.ttl_ms < 0 && c->after.ttl_ms == 0;
	return (c->kind == WIRE_HISTORY_KIND_DATA && !changes_type) ||
	       (c->kind == WIRE_HISTORY_KIND_CREATED && is_new);
}

/* NULL if the key is not there, and the table is full. */
static struct fold_slot *slot_of(struct fold_table *t, uint64_t key)
{
	size_t at = (size_t)(key >> 8) & (t->cap - 1);
	while (t->slots[at].key != 0 && t->slots[at].key != key)
		at = (at + 1) & (t->cap - 1);
	return t->slots[at].key == key || t->count < t->cap / 4 * 3 ? &t->slots[at] : NULL;
}

struct fold_slot *fold_find(struct fold_table *t, const struct wire_history_change *c)
{
	if (!is_foldable(c, czxid_of(c) > t->after_zxid))
		return NULL;
	bool of_siblings = c->kind != WIRE_HISTORY_KIND_DATA;
	struct rt_slice path = of_siblings ? path_parent(c->path) : c->path;
	uint64_t subject =
		rt_hash(path.p, path.len, t->seed + (uint64_t)(of_siblings ? -1 : czxid_of(c)));
	uint64_t author = author_of(t->seed, c);
	for (uint64_t i = 0;; i++) {
		uint64_t key = rt_hash_u64(subject + i, t->seed) | 1;
		struct fold_slot *slot = slot_of(t, key);
		if (slot != NULL && slot->key == 0) {
			*slot = (struct fold_slot){ key, author, .fold.of_siblings = of_siblings };
			t->count++;
		}
		if (slot == NULL || slot->author == author)
			return slot;
		if (i == AUTHORS_MAX - 1) {
			slot->fold.has_other_authors = true;
			return slot;
		}
	}
}

bool fold_add(struct fold_slot *slot, const struct wire_history_change *c,
	const struct wire_history_fold *earlier)
{
	struct wire_history_fold *fold = &slot->fold;
	struct wire_history_fold added = {
		.since_zxid = c->zxid, .last_zxid = c->zxid, .last_time_ms = c->time_ms
	};
	if (earlier != NULL && earlier->count > 0)
		added = *earlier;
	/* A node that was created before the fold's first change may have left no other trace. */
	if (fold->of_siblings && czxid_of(c) < added.since_zxid)
		added.since_zxid = czxid_of(c);
	bool is_first = fold->zxid == 0;
	if (is_first) {
		fold->zxid = c->zxid;
		fold->index = c->index;
	}
	if (is_first || added.since_zxid < fold->since_zxid)
		fold->since_zxid = added.since_zxid;
	if (added.last_zxid > fold->last_zxid) {
		fold->last_zxid = added.last_zxid;
		fold->last_time_ms = added.last_time_ms;
	}
	fold->count += added.count + !is_first;
	fold->has_other_authors |= added.has_other_authors;
	/* F2: it covers its span */
	ASSERT(fold->since_zxid <= fold->zxid && fold->zxid <= fold->last_zxid);
	return !is_first;
}
