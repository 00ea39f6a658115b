#include "daemon/core/recent/ended_acls.h"

#include "daemon/base/minmax.h"
#include "schema/runtime/rt_mem.h"

#define LAST_ACL_BYTES 1024u /* a longer one is not kept */
#define PATH_BYTES 112u      /* an ended_path with malloc's header and its share of the set */
#define SLOTS 4096u

/* Any number of ACLs that have ended. */
struct ended_summary {
	int64_t unknown_zxid;     /* one that is not kept has ended here */
	int64_t last_zxid;        /* those that ended since then, up to here, were all last_acl */
	struct rt_blob *last_acl; /* a reference, or NULL */
};

struct ended_path {
	uint64_t hash;
	struct ended_summary ended;
	struct rt_list link;
};

static void merge(struct ended_summary *into, const struct ended_summary *more)
{
	into->unknown_zxid = max_i64(into->unknown_zxid, more->unknown_zxid);
	if (more->last_acl == NULL)
		return;
	if (!rt_slice_eq(rt_blob_slice(more->last_acl), rt_blob_slice(into->last_acl))) {
		into->unknown_zxid = max_i64(into->unknown_zxid, into->last_zxid);
		rt_blob_unref(into->last_acl);
		into->last_acl = rt_blob_ref(more->last_acl);
	}
	into->last_zxid = max_i64(into->last_zxid, more->last_zxid);
}

static struct rt_slice acl_since(const struct ended_summary *ended, int64_t zxid)
{
	if (ended == NULL)
		return (struct rt_slice){ 0 };
	if (ended->unknown_zxid >= zxid)
		return rt_slice_str("");
	return rt_blob_slice(ended->last_zxid >= zxid ? ended->last_acl : NULL);
}

static uint64_t path_bytes(const struct ended_path *path)
{
	return PATH_BYTES + rt_blob_slice(path->ended.last_acl).len;
}

static struct ended_path *find(const struct ended_acls *table, uint64_t hash)
{
	uint32_t at = 0;
	struct ended_path *path = rt_set_first(&table->by_path, (uint32_t)hash, &at);
	while (path != NULL && path->hash != hash)
		path = rt_set_next(&table->by_path, (uint32_t)hash, &at);
	return path;
}

void ended_acls_init(struct ended_acls *table)
{
	*table = (struct ended_acls){ 0 };
	rt_set_init(&table->by_path);
	rt_list_init(&table->oldest_first);
}

void ended_acls_done(struct ended_acls *table)
{
	ended_acls_trim(table, INT64_MAX, 0);
	for (size_t i = 0; table->slots != NULL && i < SLOTS; i++)
		rt_blob_unref(table->slots[i].last_acl);
	rt_free(table->slots);
}

void ended_acls_add(struct ended_acls *table, uint64_t path_hash, int64_t zxid, struct rt_blob *acl)
{
	struct ended_path *path = find(table, path_hash);
	if (path == NULL) {
		path = rt_calloc(1, sizeof *path);
		path->hash = path_hash;
		rt_set_add(&table->by_path, (uint32_t)path_hash, path);
	} else {
		rt_list_remove(&path->link);
		table->bytes -= path_bytes(path);
	}
	if (acl != NULL && acl->len <= LAST_ACL_BYTES)
		merge(&path->ended, &(struct ended_summary){ .last_zxid = zxid, .last_acl = acl });
	else
		path->ended.unknown_zxid = zxid;
	rt_list_append(&table->oldest_first, &path->link);
	table->bytes += path_bytes(path);
}

void ended_acls_trim(struct ended_acls *table, int64_t zxid, uint64_t max_bytes)
{
	rt_list_each (&table->oldest_first, link, next) {
		struct ended_path *path = rt_list_entry(link, struct ended_path, link);
		if (table->bytes <= max_bytes &&
			max_i64(path->ended.unknown_zxid, path->ended.last_zxid) > zxid)
			return;
		if (table->slots == NULL)
			table->slots = rt_calloc(SLOTS, sizeof *table->slots);
		merge(&table->slots[path->hash % SLOTS], &path->ended);
		table->bytes -= path_bytes(path);
		rt_set_remove(&table->by_path, (uint32_t)path->hash, path);
		rt_list_remove(link);
		rt_blob_unref(path->ended.last_acl);
		rt_free(path);
	}
	rt_set_done(&table->by_path); /* a set does not shrink by itself */
}

struct rt_slice ended_acls_since(const struct ended_acls *table, uint64_t path_hash, int64_t zxid)
{
	const struct ended_path *path = find(table, path_hash);
	struct rt_slice own = acl_since(path != NULL ? &path->ended : NULL, zxid);
	struct rt_slice shared =
		acl_since(table->slots != NULL ? &table->slots[path_hash % SLOTS] : NULL, zxid);
	if (own.p == NULL)
		return shared;
	return shared.p == NULL || rt_slice_eq(own, shared) ? own : rt_slice_str("");
}
