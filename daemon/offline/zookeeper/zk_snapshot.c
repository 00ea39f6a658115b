/* Reads a snapshot into the state. */
#include "daemon/offline/zookeeper/zk_int.h"

#define OPEN_ACL_ID (-1)
#define SEAL_BYTES 13u
#define LAST_ZXID_PART_BYTES (sizeof(int64_t) + SEAL_BYTES)

struct snapshot {
	struct zk_loader *loader;
	struct zk_stream *z;
	struct zk_map acls; /* ZooKeeper's id to our number, of which this holds a reference */
	uint64_t nodes;
};

/* Decodes one record into `ret`; 0 or an error. */
typedef int decode_fn(struct rt_reader *r, void *ret);

static bool ends_like_a_seal(const struct rt_reader *r)
{
	static const uint8_t end[] = { 0, 0, 0, 1, '/' };
	return rt_left(r) >= sizeof end && memcmp(r->end - sizeof end, end, sizeof end) == 0;
}

/* Decodes the record at the position, which stays there for the sake of messages. Records do not say how long they
 * are, so this offers more of the file until one is complete. */
static int peek_record(
	struct snapshot *s, const char *what, decode_fn *decode, void *ret, size_t *ret_bytes)
{
	for (size_t wanted = 1;;) {
		struct rt_reader all;
		int rc = zk_stream_peek(s->z, wanted, &all);
		if (rc != 0)
			return rc;
		struct rt_reader r = all;
		if (rt_left(&all) > 0 && decode(&r, ret) == 0) {
			*ret_bytes = rt_left(&all) - rt_left(&r);
			return 0;
		}
		bool at_end = rt_left(&all) < wanted;
		if (at_end && !ends_like_a_seal(&all)) {
			(void)zk_stream_corrupt(s->z, "the file ends before %s is complete", what);
			return PANDO_EAGAIN;
		}
		if (at_end || rt_left(&all) >= ZK_RECORD_BYTES_MAX)
			return zk_stream_corrupt(s->z, "%s has an invalid length", what);
		wanted = 2 * rt_left(&all) < ZK_RECORD_BYTES_MAX ? 2 * rt_left(&all)
								 : ZK_RECORD_BYTES_MAX;
	}
}

static int decode_header(struct rt_reader *r, void *ret)
{
	return zookeeper_file_header_decode(r, ret);
}

static int decode_count(struct rt_reader *r, void *ret)
{
	*(int32_t *)ret = rt_get_i32(r);
	return r->bad ? PANDO_EPROTO : 0;
}

static int decode_zxid(struct rt_reader *r, void *ret)
{
	*(int64_t *)ret = rt_get_i64(r);
	return r->bad ? PANDO_EPROTO : 0;
}

static int decode_session(struct rt_reader *r, void *ret)
{
	return zookeeper_session_decode(r, ret);
}
static int decode_acl(struct rt_reader *r, void *ret)
{
	return zookeeper_cached_acl_decode(r, ret);
}
static int decode_seal(struct rt_reader *r, void *ret) { return zookeeper_seal_decode(r, ret); }

struct named_node {
	struct rt_slice path; /* "/" ends the tree */
	struct zookeeper_node node;
};

static int decode_node(struct rt_reader *r, void *ret)
{
	struct named_node *n = ret;
	n->path = rt_get_slice(r);
	if (r->bad)
		return PANDO_EPROTO;
	return rt_slice_is(n->path, "/") ? 0 : zookeeper_node_decode(r, &n->node);
}

static int decode_digest(struct rt_reader *r, void *ret)
{
	struct zookeeper_snapshot_digest *d = ret;
	struct rt_reader old = *r;
	*d = (struct zookeeper_snapshot_digest){ .zxid = rt_get_i64(&old) };
	d->version = rt_get_i32(&old);
	if (d->version >= (int32_t)ZOOKEEPER_DIGEST_VERSION)
		return zookeeper_snapshot_digest_decode(r, d);
	(void)rt_get_slice(&old);
	*r = old;
	return r->bad ? PANDO_EPROTO : 0;
}

static int read_header(struct snapshot *s)
{
	struct zookeeper_file_header h = { 0 };
	size_t bytes = 0;
	int rc = peek_record(s, "the header", decode_header, &h, &bytes);
	if (rc != 0)
		return rc;
	if (h.magic != ZOOKEEPER_SNAPSHOT_MAGIC || h.version != ZOOKEEPER_FORMAT)
		return zk_stream_corrupt(s->z, "not a snapshot of ZooKeeper 3.4 to 3.9");
	zk_stream_skip(s->z, bytes);
	return 0;
}

static int read_session(struct snapshot *s)
{
	struct zookeeper_session x = { 0 };
	size_t bytes = 0;
	int rc = peek_record(s, "a session", decode_session, &x, &bytes);
	if (rc == 0)
		rc = zk_add_session(s->loader, s->z, x.id, x.timeout_ms);
	if (rc == 0)
		zk_stream_skip(s->z, bytes);
	return rc;
}

static int read_acl(struct snapshot *s)
{
	struct zookeeper_cached_acl acl = { 0 };
	size_t bytes = 0;
	int64_t number = 0;
	int rc = peek_record(s, "an ACL", decode_acl, &acl, &bytes);
	if (rc != 0)
		return rc;
	if (zk_map_get(&s->acls, acl.id, &number))
		return zk_stream_corrupt(s->z, "ACL %lld appears twice", (long long)acl.id);
	zk_map_put(&s->acls, acl.id, zk_acl(s->loader->state, acl.entries));
	zk_stream_skip(s->z, bytes);
	return 0;
}

static int read_table(struct snapshot *s, int (*read_row)(struct snapshot *))
{
	int32_t count = 0;
	size_t bytes = 0;
	int rc = peek_record(s, "a count", decode_count, &count, &bytes);
	if (rc != 0)
		return rc;
	if (count < 0)
		return zk_stream_corrupt(s->z, "invalid count %d", count);
	zk_stream_skip(s->z, bytes);
	for (int32_t i = 0; rc == 0 && i < count; i++)
		rc = read_row(s);
	return rc;
}

/* Session ids from servers 128 and up can look like TTLs, so known sessions come first. An ephemeral node whose session
 * is newer than the table may be misread here, but the log then creates it again. True for 3.5.3's encoding. */
static bool decode_owner(const struct state *state, int64_t owner, struct state_node *node)
{
	uint64_t bits = (uint64_t)owner;
	if (bits == ZOOKEEPER_OWNER_CONTAINER) {
		node->ttl_ms = STATE_TTL_CONTAINER;
		return false;
	}
	bool extended = owner < 0 && !state_import_has_session(state, owner);
	uint64_t ttl = bits ^ ZOOKEEPER_OWNER_TTL, old_ttl = bits ^ ZOOKEEPER_OWNER_CONTAINER;
	if (extended && ttl > 0 && ttl <= STATE_TTL_MAX_MS) {
		node->ttl_ms = (int64_t)ttl;
		return false;
	}
	if (extended && old_ttl >> 60 == 0) {
		node->ttl_ms = old_ttl < STATE_TTL_MAX_MS ? (int64_t)old_ttl : STATE_TTL_MAX_MS;
		return true;
	}
	node->stat.owner = owner;
	return false;
}

static void note_zxid(const struct snapshot *s, int64_t zxid)
{
	struct zk_loader *l = s->loader;
	/* the start of an epoch is no transaction */
	if (zxid <= l->fuzzy_zxid || zk_counter(zxid) == 0)
		return;
	l->fuzzy_zxid = zxid;
	l->fuzzy_offset = zk_stream_offset(s->z);
}

static int add_node(struct snapshot *s, struct rt_slice path, const struct zookeeper_node *stored)
{
	struct zk_loader *l = s->loader;
	const struct zookeeper_stat *st = &stored->stat;
	int64_t acl = stored->acl == OPEN_ACL_ID ? l->open_acl : l->missing_acl;
	if (stored->acl != OPEN_ACL_ID)
		(void)zk_map_get(&s->acls, stored->acl, &acl);
	struct state_node node = { .data = stored->data,
		.acl = (uint32_t)acl,
		.stat = { .czxid = st->czxid,
			.mzxid = st->mzxid,
			.pzxid = st->pzxid,
			.ctime_ms = st->ctime,
			.mtime_ms = st->mtime,
			.version = st->version,
			.aversion = st->aversion },
		.created = (uint32_t)st->cversion };
	bool old_ttl = decode_owner(l->state, st->ephemeral_owner, &node);
	if (!state_import_create(l->state, path, &node))
		return zk_stream_corrupt(
			s->z, "node %s has no parent, or an impossible Stat", zk_quote(path).text);
	if (node.acl == l->missing_acl)
		zk_map_put(&l->missing_acls, state_node_id(state_find(l->state, path)),
			(int64_t)zk_stream_offset(s->z));
	if (old_ttl)
		zk_map_put(&l->old_owners, state_node_id(state_find(l->state, path)),
			st->ephemeral_owner);
	/* that node's mzxid is the version of the configuration */
	if (!rt_slice_is(path, ZK_CONFIG_PATH)) {
		note_zxid(s, st->czxid);
		note_zxid(s, st->mzxid);
		note_zxid(s, st->pzxid);
	}
	return 0;
}

static int read_tree(struct snapshot *s)
{
	for (;; s->nodes++) {
		struct named_node n = { 0 };
		size_t bytes = 0;
		int rc = peek_record(s, "a node", decode_node, &n, &bytes);
		if (rc != 0)
			return rc;
		bool root = s->nodes == 0;
		if (root ? !rt_slice_is(n.path, "") : !zk_path_usable(n.path))
			return zk_stream_corrupt(s->z, "invalid path %s", zk_quote(n.path).text);
		bool end = rt_slice_is(n.path, "/");
		if (!end)
			rc = add_node(s, root ? rt_slice_str("/") : n.path, &n.node);
		if (rc != 0)
			return rc;
		zk_stream_skip(s->z, bytes);
		if (end)
			return 0;
	}
}

static int read_seal(struct snapshot *s)
{
	struct zookeeper_seal seal = { 0 };
	size_t bytes = 0;
	int rc = peek_record(s, "a checksum", decode_seal, &seal, &bytes);
	if (rc != 0)
		return rc;
	if (seal.checksum != zk_stream_checksum(s->z) || !rt_slice_is(seal.end, "/"))
		return zk_stream_corrupt(
			s->z, "the checksum of the bytes up to here does not match");
	zk_stream_skip(s->z, bytes);
	return 0;
}

static int read_digest(struct snapshot *s)
{
	struct zk_loader *l = s->loader;
	struct zookeeper_snapshot_digest d = { 0 };
	size_t bytes = 0;
	int rc = peek_record(s, "the digest", decode_digest, &d, &bytes);
	if (rc != 0)
		return rc;
	note_zxid(s, d.zxid);
	if (d.version == ZOOKEEPER_DIGEST_VERSION && d.zxid > 0) {
		l->snapshot_digest.zxid = d.zxid;
		l->snapshot_digest.value = d.digest;
		zk_stream_place(s->z, &l->snapshot_digest.place);
	}
	zk_stream_skip(s->z, bytes);
	return read_seal(s);
}

static int read_last_zxid(struct snapshot *s)
{
	int64_t zxid = 0;
	size_t bytes = 0;
	int rc = peek_record(s, "the last zxid", decode_zxid, &zxid, &bytes);
	if (rc != 0)
		return rc;
	note_zxid(s, zxid);
	zk_stream_skip(s->z, bytes);
	return read_seal(s);
}

/* Either part may be missing, and only the length tells them apart. */
static int read_trailer(struct snapshot *s)
{
	struct rt_reader rest;
	int rc = zk_stream_peek(s->z, LAST_ZXID_PART_BYTES + 1, &rest);
	if (rc == 0 && rt_left(&rest) > 0 &&
		(rt_left(&rest) != LAST_ZXID_PART_BYTES || !ends_like_a_seal(&rest)))
		rc = read_digest(s);
	if (rc == 0)
		rc = zk_stream_peek(s->z, 1, &rest);
	if (rc == 0 && rt_left(&rest) > 0)
		rc = read_last_zxid(s);
	if (rc == 0)
		rc = zk_stream_peek(s->z, 1, &rest);
	if (rc == 0 && rt_left(&rest) > 0)
		return zk_stream_corrupt(s->z, "unknown data after the end of the snapshot");
	return rc;
}

int zk_read_snapshot(struct zk_loader *l, struct zk_stream *z)
{
	struct snapshot s = { .loader = l, .z = z };
	l->compressed = zk_stream_is_compressed(z);
	zk_map_init(&s.acls, l->source->hash_seed);
	int rc = read_header(&s);
	if (rc == 0)
		rc = read_table(&s, read_session);
	if (rc == 0)
		rc = read_table(&s, read_acl);
	if (rc == 0)
		rc = read_tree(&s);
	if (rc == 0)
		rc = read_seal(&s);
	if (rc == 0)
		rc = read_trailer(&s);
	int64_t number = 0;
	for (uint32_t at = 0; zk_map_each(&s.acls, &at, &number);)
		state_import_acl_release(l->state, (uint32_t)number);
	zk_map_done(&s.acls);
	return rc;
}
