#include "daemon/core/recent/key_guards.h"

#include "common/text/key_path.h"
#include "common/text/path.h"
#include "daemon/core/state/view.h"
#include "schema/disk_gen.h"

#define LIST_BYTES (64u << 10)

bool key_guard_next(struct rt_reader *list, struct key_guard *ret)
{
	ret->kind = rt_get_u8(list);
	ret->revision = rt_get_i64(list);
	ret->path = rt_get_slice(list);
	ret->acl = rt_get_slice(list);
	return !list->bad;
}

static void append(struct rt_buf *list, struct key_guard guard)
{
	size_t bytes = 1 + 8 + rt_slice_size(guard.path) + rt_slice_size(guard.acl);
	struct rt_writer w = rt_writer_of(rt_buf_grow(list, bytes), bytes);
	rt_put_u8(&w, guard.kind);
	rt_put_i64(&w, guard.revision);
	rt_put_slice(&w, guard.path);
	rt_put_slice(&w, guard.acl);
}

static void add(struct key_guards *guards, struct key_guard guard)
{
	struct key_guard overflow = { .kind = GUARD_OVERFLOW, .path = rt_slice_str("/") };
	guards->version++;
	guards->revision = guard.revision;
	if (guard.acl.len > LIST_BYTES / 16) { /* one entry can end it many thousand times */
		overflow.revision = guard.revision;
		guard = overflow;
	}
	append(&guards->list, guard);
	if (guards->list.len <= LIST_BYTES)
		return;
	struct rt_reader rest = rt_reader_of(guards->list.p, guards->list.len);
	while (rt_left(&rest) > LIST_BYTES / 2 && key_guard_next(&rest, &guard))
		if (guard.revision > overflow.revision)
			overflow.revision = guard.revision;
	rt_buf_drop(&guards->list, guards->list.len - rt_left(&rest));
	append(&guards->list, overflow);
}

/* The newest purge comes first in its list. */
static void note_purge(
	struct key_guards *guards, struct rt_slice list, struct rt_slice root, int64_t revision)
{
	struct rt_reader r = rt_reader_of(list.p, list.len);
	struct disk_history_purge purge;
	if (disk_history_purge_decode(&r, &purge) == 0 && purge.path.len > 0 &&
		(path_is_within(purge.path, root) || path_is_within(root, purge.path)))
		add(guards, (struct key_guard){ GUARD_PURGE, revision, purge.path, { 0 } });
}

void key_guards_note(
	struct key_guards *guards, const struct change *ch, struct rt_slice root, int64_t revision)
{
	const struct change_node *n = &ch->node;
	struct rt_slice acl = rt_blob_slice(n->readers);
	if (n->keyspace == 0) {
		if (!state_change_is_policy(ch))
			note_purge(guards, rt_blob_slice(n->data), root, revision);
		else if (ch->kind != CHANGE_CREATED)
			add(guards, (struct key_guard){ GUARD_ROLES, revision, root, { 0 } });
		return;
	}
	bool has_own_acl = acl.p != NULL &&
			   (n->stat.aversion != 0 || n->readers != n->parent_readers);
	if (ch->kind == CHANGE_DATA || (ch->kind != CHANGE_ACL && !has_own_acl) ||
		key_path_is_reserved(root, n->path))
		return;
	guards->revision = revision;
	if (ch->kind == CHANGE_DELETED) {
		add(guards, (struct key_guard){ GUARD_LAST_ACL, revision, n->path, acl });
	} else if (ch->kind == CHANGE_ACL && n->key == NULL) {
		struct rt_vec old = n->past != NULL ? n->past->acl : (struct rt_vec){ 0 };
		add(guards, (struct key_guard){
				    GUARD_OLD_ACL, revision, n->path, { old.p, old.bytes } });
	}
}
