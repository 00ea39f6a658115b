#include "daemon/front/etcd/etcd_permission.h"

#include "common/text/key_path.h"
#include "daemon/front/etcd/etcd_int.h"
#include "schema/runtime/rt_auto.h"

/* A single NUL means the first possible key, or as the end of a range, no upper bound. */
static const struct rt_slice zero = { (const uint8_t *)"", 1 };

static struct rt_slice copy_of(struct arena *arena, const struct rt_buf *text)
{
	return rt_slice_of(arena_text(arena, rt_slice_of(text->p, text->len)), text->len);
}

/* The prefix / alone is not a directory, since the root also holds the keys that do not begin with a slash. */
static bool is_directory(struct rt_slice key, struct rt_slice end)
{
	return key.len > 1 && key.len == end.len && key.p[key.len - 1] == '/' &&
	       end.p[end.len - 1] == '/' + 1 && memcmp(key.p, end.p, key.len - 1) == 0;
}

/* The path whose subtree has exactly the keys of the range. Null if a role can name none. */
static struct rt_slice subtree_of(
	struct arena *arena, struct rt_slice root, struct rt_slice key, struct rt_slice end)
{
	if (rt_slice_eq(end, zero) && (key.len == 0 || rt_slice_eq(key, zero)))
		return root;
	if (key.len == 0 || key.len > POLICY_TARGET_MAX || (end.len > 0 && !is_directory(key, end)))
		return (struct rt_slice){ 0 };
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	if (end.len == 0)
		key_path((struct key_root){ root, true }, key, &text);
	else
		key_directory_path((struct key_root){ root, true }, key, &text);
	struct rt_slice path = copy_of(arena, &text);
	ASSERT(path.len > root.len && policy_covers(root, path));
	return policy_check_prefix(path) == NULL ? path : (struct rt_slice){ 0 };
}

struct policy_rule permission_grant(
	struct arena *arena, struct rt_slice root, struct rt_slice key, struct rt_slice end)
{
	struct rt_slice subtree = subtree_of(arena, root, key, end);
	if (subtree.p != NULL)
		return (struct policy_rule){ .target = subtree };
	return (struct policy_rule){ .target = root, .keys = { key.len > 0 ? key : zero, end } };
}

uint32_t permission_rights(Etcdserverpb__Permission__Type type)
{
	switch ((int)type) {
	case ETCDSERVERPB__PERMISSION__TYPE__READ:
		return WIRE_PERM_READ;
	case ETCDSERVERPB__PERMISSION__TYPE__WRITE:
		return POLICY_WRITE_RIGHTS;
	case ETCDSERVERPB__PERMISSION__TYPE__READWRITE:
		return WIRE_PERM_READ | POLICY_WRITE_RIGHTS;
	default:
		return 0;
	}
}

Etcdserverpb__Permission *permission_of_grant(
	struct arena *arena, struct rt_slice root, const struct policy_rule *grant)
{
	bool reads = (grant->rights & WIRE_PERM_READ) != 0,
	     writes = (grant->rights & POLICY_WRITE_RIGHTS) != 0;
	if (!reads && !writes)
		return NULL;
	Etcdserverpb__Permission *out = ARENA_NEW(arena, etcdserverpb__permission);
	out->permtype = !writes ? ETCDSERVERPB__PERMISSION__TYPE__READ
			: reads ? ETCDSERVERPB__PERMISSION__TYPE__READWRITE
				: ETCDSERVERPB__PERMISSION__TYPE__WRITE;
	if (policy_is_range(grant)) {
		out->key = bytes_of_slice(grant->keys.from);
		out->range_end = bytes_of_slice(grant->keys.to);
		return rt_slice_eq(grant->target, root) ? out : NULL;
	}
	if (policy_covers(grant->target, root)) {
		out->key = out->range_end = bytes_of_slice(zero);
		return out;
	}
	AUTO(rt_buf_done) struct rt_buf key = { .max = SIZE_MAX };
	enum key_path_kind kind = key_of_path((struct key_root){ root, true }, grant->target, &key);
	bool is_range = kind != KEY_PATH_INVALID && key.len > 0;
	if (is_range)
		out->key = bytes_of_slice(copy_of(arena, &key));
	if (is_range && kind == KEY_PATH_DIRECTORY) {
		key.p[key.len - 1]++;
		out->range_end = bytes_of_slice(copy_of(arena, &key));
	}
	return is_range ? out : NULL;
}
