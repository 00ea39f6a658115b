/* Grants on ranges of etcd's keys, for those that no subtree expresses: the prefix /app also has the key /apple.
 *
 * Such a grant covers the znode of each of its keys, and each directory that can hold no others. It never covers the
 * root, which also holds the leases. */
#include "common/policy/policy_int.h"
#include "common/text/key_path.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hex.h"

static bool is_endless(struct rt_slice to) { return to.len == 1 && to.p[0] == 0; }

static bool is_before_end(struct rt_slice key, struct rt_slice to)
{
	return is_endless(to) || policy_order(key, to) < 0;
}

const char *policy_check_range(struct policy_range keys)
{
	if (keys.from.len == 0 || keys.from.len > POLICY_TARGET_MAX ||
		keys.to.len > POLICY_TARGET_MAX)
		return "each end of a range has 1 to " NUMBER(POLICY_TARGET_MAX) " bytes";
	return is_before_end(keys.from, keys.to) ? NULL : "a range ends after its first key";
}

void policy_show_key(struct rt_buf *out, struct rt_slice key)
{
	for (uint32_t i = 0; i < key.len; i++) {
		if (key.p[i] <= ' ' || key.p[i] > '~' || key.p[i] == '%' || key.p[i] == '#')
			rt_hex_percent(out, key.p[i]);
		else
			rt_buf_put(out, key.p + i, 1);
	}
}

void policy_show_target(struct rt_buf *out, const struct policy_rule *grant)
{
	if (policy_is_range(grant)) {
		rt_buf_str(out, "the keys [");
		policy_show_key(out, grant->keys.from);
		rt_buf_str(out, ", ");
		policy_show_key(
			out, is_endless(grant->keys.to) ? rt_slice_str("...") : grant->keys.to);
		rt_buf_str(out, ") of ");
	}
	rt_buf_slice(out, grant->target);
}

/* The keys that a path below the root stands for, in `room`. False if it is neither a key's nor a directory's, or its
 * keys are no range. */
static bool range_of_path(
	struct rt_slice root, struct rt_slice path, struct rt_buf *room, struct policy_range *ret)
{
	rt_buf_clear(room);
	enum key_path_kind kind = key_of_path((struct key_root){ root, true }, path, room);
	size_t len = room->len;
	if (kind == KEY_PATH_INVALID || len == 0 || path.len == root.len)
		return false;
	uint8_t *to = rt_buf_grow(room, len + 1);
	memcpy(to, room->p, len);
	/* A key ends at itself with a zero appended, and a directory at the character after its slash. */
	to[len] = 0;
	if (kind == KEY_PATH_DIRECTORY)
		to[len - 1]++;
	*ret = (struct policy_range){ rt_slice_of(room->p, len),
		rt_slice_of(to, len + (kind == KEY_PATH_KEY)) };
	return true;
}

/* A walk over the grants that a subject has on ranges of one keyspace, in the order of their first keys. */
struct sweep {
	const struct policy *policy;
	const struct policy_subject *who;
	uint32_t rights;
	struct rt_slice root;
	uint32_t next;
	struct rt_buf path, room;
};

/* A grant that has the key, or NULL. Moves *inout_key to its end. Keys only grow, so no range is looked at twice. */
static const struct policy_rule *advance(struct sweep *s, struct rt_slice *inout_key)
{
	const struct policy_rule *ranges = s->policy->rules + s->policy->grant_count;
	while (s->next < s->policy->range_count &&
		policy_order(ranges[s->next].keys.from, *inout_key) <= 0) {
		const struct policy_rule *r = &ranges[s->next++];
		if (policy_gives(r, s->who, s->rights) && rt_slice_eq(r->target, s->root) &&
			is_before_end(*inout_key, r->keys.to)) {
			*inout_key = r->keys.to;
			return r;
		}
	}
	rt_buf_clear(&s->path);
	key_path((struct key_root){ s->root, true }, *inout_key, &s->path);
	const struct policy_rule *r = policy_grant_above(
		s->policy, s->who, s->rights, rt_slice_of(s->path.p, s->path.len));
	struct policy_range keys;
	if (r == NULL || !range_of_path(s->root, r->target, &s->room, &keys))
		return NULL;
	*inout_key = keys.to;
	return r;
}

const struct policy_rule *policy_cover_range(const struct policy *p,
	const struct policy_subject *who, uint32_t rights, struct rt_slice root,
	struct policy_range keys)
{
	/* Older levels have no ranges, and do not join subtrees either. */
	if (p->range_count == 0 || keys.from.len == 0)
		return NULL;
	struct sweep s = { .policy = p, .who = who, .rights = rights, .root = root };
	rt_buf_init(&s.path, SIZE_MAX);
	rt_buf_init(&s.room, SIZE_MAX);
	const struct policy_rule *last;
	do
		last = advance(&s, &keys.from);
	while (last != NULL && !is_endless(keys.from) && is_before_end(keys.from, keys.to));
	rt_buf_done(&s.path);
	rt_buf_done(&s.room);
	return last;
}

/* Whether the path is the directory of the keys that do not begin with a slash, and the grant has such a key. */
static bool reaches_unslashed(const struct policy_rule *r, struct rt_slice path)
{
	return rt_slice_is(rt_slice_of(path.p + r->target.len, path.len - r->target.len),
		       "/" KEY_UNSLASHED_NAME) &&
	       (r->keys.from.p[0] != '/' || is_before_end(rt_slice_str("0"), r->keys.to));
}

const struct policy_rule *policy_range_on_path(const struct policy *p,
	const struct policy_subject *who, uint32_t rights, uint32_t rights_within,
	struct rt_slice path)
{
	const struct policy_rule *found = NULL;
	struct rt_slice root = { 0 };
	struct policy_range keys = { 0 };
	bool has_keys = false;
	AUTO(rt_buf_done) struct rt_buf room = { .max = SIZE_MAX };
	for (uint32_t i = 0; found == NULL && i < p->range_count; i++) {
		const struct policy_rule *r = &p->rules[p->grant_count + i];
		bool counts_within = policy_gives(r, who, rights_within);
		if (counts_within && policy_covers(path, r->target))
			found = r;
		if (found != NULL || !policy_gives(r, who, rights | rights_within) ||
			!policy_covers(r->target, path))
			continue;
		if (!rt_slice_eq(root, r->target)) {
			root = r->target;
			has_keys = range_of_path(root, path, &room, &keys);
			found = has_keys ? policy_cover_range(p, who, rights, root, keys) : NULL;
		}
		if (counts_within && (has_keys ? is_before_end(keys.from, r->keys.to) &&
							     is_before_end(r->keys.from, keys.to)
					       : reaches_unslashed(r, path)))
			found = r;
	}
	return found;
}
