#include "daemon/core/recent/ended_acls.h"

#include "daemon/base/minmax.h"
#include "schema/runtime/rt_mem.h"

#define LAST_ACL_BYTES 1024u /* a longer one is not kept */
#define PATH_BYTES 112u      /* an ended_path with malloc's header and its share of the set */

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
	rt_blob_unref(table->dropped.last_acl);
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
		merge(&table->dropped, &path->ended);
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
	struct rt_slice anywhere = acl_since(&table->dropped, zxid);
	struct rt_slice here = path != NULL ? acl_since(&path->ended, zxid) : anywhere;
	if (here.p == NULL)
		return anywhere;
	return anywhere.p == NULL || rt_slice_eq(here, anywhere) ? here : rt_slice_str("");
}
