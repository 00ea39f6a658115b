#include "daemon/core/recent/key_restrictions.h"

#include "common/secrets/cipher_text.h"
#include "common/text/key_path.h"
#include "common/text/path.h"
#include "daemon/core/state/keys/keyspace.h"
#include "schema/archive_gen.h"
#include "schema/disk_gen.h"
#include "schema/runtime/rt_auto.h"

#define LIST_BYTES (64u << 10)
#define MERGED_MAX 32u

bool key_restriction_next(struct rt_reader *list, struct key_restriction *ret)
{
	struct archive_restriction stored;
	if (archive_restriction_decode(list, &stored) != 0)
		return false;
	*ret = (struct key_restriction){ stored.kind, stored.revision, stored.path, stored.acl };
	return true;
}

static void append(struct rt_buf *list, struct key_restriction restriction)
{
	struct archive_restriction stored = { restriction.kind, restriction.revision,
		restriction.path, restriction.acl };
	RT_APPEND(list, archive_restriction, &stored);
}

/* A restriction that keeps out at least those whom this one does, and can stand for others like it. */
static struct key_restriction generalise(struct key_restriction restriction)
{
	if (restriction.kind == RESTRICTION_ROLES)
		restriction.acl = (struct rt_slice){ 0 };
	else if (restriction.kind != RESTRICTION_PURGE)
		restriction.kind = RESTRICTION_OVERFLOW;
	return restriction;
}

static bool is_like(const struct key_restriction *a, const struct key_restriction *b)
{
	return a->kind == b->kind && rt_slice_eq(a->acl, b->acl);
}

static void widen(struct key_restriction *restriction, const struct key_restriction *other)
{
	uint32_t shared = 0;
	while (shared < restriction->path.len && shared < other->path.len &&
		restriction->path.p[shared] == other->path.p[shared])
		shared++;
	while (restriction->path.len > 1 &&
		(restriction->path.len > shared || !path_is_within(other->path, restriction->path)))
		restriction->path = path_parent(restriction->path);
	if (other->revision > restriction->revision)
		restriction->revision = other->revision;
}

/* Leaves one restriction for each ACL, at the common ancestor of its paths. So deleting thousands of protected keys
 * hides no past changes from their own readers, nor any in other directories. */
static void merge_older_half(struct rt_buf *list)
{
	struct key_restriction merged[MERGED_MAX], restriction;
	struct key_restriction others = { .kind = RESTRICTION_OVERFLOW, .path = rt_slice_str("/") };
	size_t count = 0, bytes = 0;
	AUTO(rt_buf_done) struct rt_buf old = *list;
	struct rt_reader rest = rt_reader_of(old.p, old.len);
	while (rt_left(&rest) > LIST_BYTES / 2 && key_restriction_next(&rest, &restriction)) {
		restriction = generalise(restriction);
		size_t i = 0, more = (size_t)restriction.path.len + restriction.acl.len;
		while (i < count && !is_like(&merged[i], &restriction))
			i++;
		if (i == count && count < MERGED_MAX && bytes + more <= LIST_BYTES / 4) {
			merged[count++] = restriction;
			bytes += more;
		}
		widen(i < count ? &merged[i] : &others, &restriction);
	}
	rt_buf_init(list, SIZE_MAX);
	if (others.revision > 0)
		append(list, others);
	for (size_t i = 0; i < count; i++)
		append(list, merged[i]);
	rt_buf_put(list, rest.p, rt_left(&rest));
}

static void add(struct key_restrictions *restrictions, struct key_restriction restriction)
{
	restrictions->version++;
	restrictions->revision = restriction.revision;
	/* One entry can end an ACL many thousand times. */
	if (restriction.acl.len > LIST_BYTES / (restriction.kind == RESTRICTION_ROLES ? 4 : 16)) {
		restriction = generalise(restriction);
		restriction.acl = (struct rt_slice){ 0 };
	}
	append(&restrictions->list, restriction);
	if (restrictions->list.len > LIST_BYTES)
		merge_older_half(&restrictions->list);
}

void key_restrictions_note_roles(
	struct key_restrictions *restrictions, struct rt_slice old_policy, int64_t revision)
{
	add(restrictions, (struct key_restriction){
				  RESTRICTION_ROLES, revision, rt_slice_str("/"), old_policy });
}

/* The newest purge comes first in its list. */
static void note_purge(struct key_restrictions *restrictions, struct rt_slice list,
	struct rt_slice root, int64_t revision)
{
	struct rt_reader r = rt_reader_of(list.p, list.len);
	struct disk_history_purge purge;
	if (disk_history_purge_decode(&r, &purge) == 0 && purge.path.len > 0 &&
		(path_is_within(purge.path, root) || path_is_within(root, purge.path)))
		add(restrictions,
			(struct key_restriction){ RESTRICTION_PURGE, revision, purge.path, { 0 } });
}

static bool is_secret(const struct rt_blob *block)
{
	struct rt_slice value = keyspace_pair(block).value;
	return cipher_is_secret((const char *)value.p, value.len);
}

bool key_restrictions_encrypts(const struct change *ch)
{
	const struct change_key *key = ch->node.key;
	return ch->kind == CHANGE_DATA && key != NULL && key->before != NULL &&
	       key->after != NULL && is_secret(key->after) && !is_secret(key->before);
}

void key_restrictions_note(struct key_restrictions *restrictions, const struct change *ch,
	struct rt_slice root, int64_t revision)
{
	const struct change_node *n = &ch->node;
	struct rt_slice acl = rt_blob_slice(n->readers);
	if (n->keyspace == 0) {
		note_purge(restrictions, rt_blob_slice(n->data), root, revision);
		return;
	}
	/* An unknown ACL keeps the clear values for the super user, and lets live watchers pass. */
	if (key_restrictions_encrypts(ch))
		add(restrictions,
			(struct key_restriction){ RESTRICTION_LAST_ACL, revision, n->path, { 0 } });
	bool has_own_acl = acl.p != NULL &&
			   (n->stat.aversion != 0 || n->readers != n->parent_readers);
	if (ch->kind == CHANGE_DATA || (ch->kind != CHANGE_ACL && !has_own_acl) ||
		key_path_is_reserved(root, n->path))
		return;
	restrictions->revision = revision;
	if (ch->kind == CHANGE_DELETED) {
		add(restrictions,
			(struct key_restriction){ RESTRICTION_LAST_ACL, revision, n->path, acl });
	} else if (ch->kind == CHANGE_ACL && n->key == NULL) {
		struct rt_vec old = n->past != NULL ? n->past->acl : (struct rt_vec){ 0 };
		add(restrictions, (struct key_restriction){ RESTRICTION_OLD_ACL, revision, n->path,
					  { old.p, old.bytes } });
	}
}
