/* Applies ZooKeeper's transactions to the state.
 *
 * A snapshot is fuzzy: each node in it is as it was at some moment after the snapshot's zxid. A transaction holds
 * results, not requests, so replaying all of them from that zxid on converges on the true tree:
 *
 * R1  a create replaces whatever is at its path. That can only be the same node or a later one, and everything that
 *     happened to it and below it comes later in the log
 * R2  a transaction whose node is missing is skipped: a later one deletes that node
 * R3  a parent's counter and pzxid only rise
 *
 * Within an epoch a missing transaction shows in the zxids. At the end of an epoch it does not, so from there on a
 * transaction that does not fit the tree is taken for a gap. ZooKeeper's digest, where there is one, settles it.
 *
 * Only the newest digest is verified. It covers every node, and each verification walks the whole tree.
 *
 * A leader logs the digest that it predicts from its pending changes. It files those of the root under "/" if they
 * write its data or ACL, and under "" if they concern a child, so when the two kinds overlap each misses the other, and
 * all predictions are wrong until nothing is pending. A tree that matched before such a write is therefore trusted for
 * the rest of that epoch, in which no gap can hide. */
#include "daemon/offline/zookeeper/zk_int.h"

struct replay {
	struct zk_loader *loader;
	const struct zk_stream *z;
	const struct zookeeper_txn_header *header;
	bool strict; /* the tree is exact, and transactions may be missing */
};

/* A transaction, or an operation of a multi, decoded. */
struct operation {
	enum { NOTHING, CREATE, DELETE, SET_DATA, SET_ACL, OPEN, CLOSE, MULTI } kind;
	struct rt_slice path;
	struct rt_slice data;
	struct rt_vec list; /* the ACL; a closed session's paths; a multi's operations */
	int32_t number;     /* version; parent's cversion, -1 for the next; timeout */
	bool ephemeral;
	int64_t ttl_ms;
};

static bool decode_create(int32_t type, struct rt_reader *r, struct operation *op)
{
	struct zookeeper_create_txn plain = { 0 };
	struct zookeeper_create_ttl_txn t = { .ttl_ms = STATE_TTL_CONTAINER };
	if (type == WIRE_OP_CREATE || type == WIRE_OP_CREATE2) {
		if (zookeeper_create_txn_decode(r, &plain) != 0)
			return false;
		t = (struct zookeeper_create_ttl_txn){
			.node = { plain.path, plain.data, plain.acl,
				plain.has_parent_cversion ? plain.parent_cversion : -1 }
		};
	} else if (type == WIRE_OP_CREATE_CONTAINER) {
		if (zookeeper_create_container_txn_decode(r, &t.node) != 0)
			return false;
	} else if (zookeeper_create_ttl_txn_decode(r, &t) != 0 || t.ttl_ms <= 0) {
		return false;
	}
	*op = (struct operation){ .kind = CREATE,
		.path = t.node.path,
		.data = t.node.data,
		.list = t.node.acl,
		.number = t.node.parent_cversion,
		.ephemeral = plain.ephemeral,
		.ttl_ms = t.ttl_ms < STATE_TTL_MAX_MS ? t.ttl_ms : STATE_TTL_MAX_MS };
	return op->path.len > 1;
}

/* The types that may stand in a multi too. */
static bool decode_write(int32_t type, struct rt_reader *r, struct operation *op)
{
	struct zookeeper_delete_txn del = { 0 };
	struct zookeeper_set_data_txn set = { 0 };
	struct zookeeper_set_acl_txn acl = { 0 };
	struct zookeeper_check_txn check;
	struct zookeeper_error_txn error;
	bool whole = false;
	*op = (struct operation){ .kind = NOTHING };
	switch (type) {
	case WIRE_OP_CREATE:
	case WIRE_OP_CREATE2:
	case WIRE_OP_CREATE_CONTAINER:
	case WIRE_OP_CREATE_TTL:
		whole = decode_create(type, r, op);
		break;
	case WIRE_OP_DELETE:
	case WIRE_OP_DELETE_CONTAINER:
		whole = zookeeper_delete_txn_decode(r, &del) == 0;
		*op = (struct operation){ .kind = DELETE, .path = del.path };
		break;
	case WIRE_OP_SET_DATA:
	case WIRE_OP_RECONFIG:
		whole = zookeeper_set_data_txn_decode(r, &set) == 0;
		*op = (struct operation){
			.kind = SET_DATA, .path = set.path, .data = set.data, .number = set.version
		};
		break;
	case WIRE_OP_SET_ACL:
		whole = zookeeper_set_acl_txn_decode(r, &acl) == 0;
		*op = (struct operation){
			.kind = SET_ACL, .path = acl.path, .list = acl.acl, .number = acl.version
		};
		break;
	case WIRE_OP_CHECK:
		return zookeeper_check_txn_decode(r, &check) == 0;
	case WIRE_OP_ERROR:
		return zookeeper_error_txn_decode(r, &error) == 0;
	default:
		break;
	}
	return whole && zk_path_usable(op->path);
}

/* The list and the digest are both optional. A digest does not decode as a list of paths. */
static void decode_close(struct rt_reader *r, struct operation *op)
{
	struct zookeeper_close_session_txn t;
	struct rt_reader after = *r;
	*op = (struct operation){ .kind = CLOSE };
	if (zookeeper_close_session_txn_decode(&after, &t) != 0)
		return;
	for (struct rt_reader each = rt_reader_of_vec(t.paths); rt_left(&each) > 0;)
		if (!zk_path_usable(rt_get_slice(&each)))
			return;
	op->list = t.paths;
	*r = after;
}

static bool decode_multi(struct rt_reader *r, struct operation *op)
{
	struct zookeeper_multi_txn t;
	struct zookeeper_multi_op one;
	if (zookeeper_multi_txn_decode(r, &t) != 0)
		return false;
	*op = (struct operation){ .kind = MULTI, .list = t.ops };
	struct rt_reader each = rt_reader_of_vec(t.ops);
	while (rt_left(&each) > 0 && zookeeper_multi_op_decode(&each, &one) == 0)
		if (one.type == WIRE_OP_ERROR)
			op->kind = NOTHING;
	return true;
}

static bool decode_txn(int32_t type, struct rt_reader *r, struct operation *op)
{
	struct zookeeper_create_session_txn session = { 0 };
	if (type == WIRE_OP_MULTI)
		return decode_multi(r, op);
	if (type == WIRE_OP_CLOSE_SESSION) {
		decode_close(r, op);
		return true;
	}
	if (type != WIRE_OP_CREATE_SESSION)
		return decode_write(type, r, op);
	bool whole = zookeeper_create_session_txn_decode(r, &session) == 0;
	*op = (struct operation){ .kind = OPEN, .number = session.timeout_ms };
	return whole;
}

static int fail_mismatch(const struct replay *p, struct rt_slice path)
{
	if (!p->strict)
		return 0; /* R2 */
	return zk_stream_corrupt(p->z,
		"earlier transactions are missing: 0x%llx does not fit the state of node %s",
		(unsigned long long)p->header->zxid, zk_quote(path).text);
}

static bool find(const struct replay *p, struct rt_slice path, struct state_node *ret)
{
	const struct znode *n = state_find(p->loader->state, path);
	if (n != NULL)
		state_node_describe(p->loader->state, n, ret);
	return n != NULL;
}

/* Nothing can be said of a number that has wrapped around: ZooKeeper may skip -1. */
static bool skips_ahead(int32_t next, int32_t current)
{
	return current >= 0 && next > (int64_t)current + 1;
}

static int apply_create(const struct replay *p, const struct operation *op)
{
	struct state *s = p->loader->state;
	const struct zookeeper_txn_header *h = p->header;
	const uint8_t *slash = memrchr(op->path.p, '/', op->path.len);
	struct rt_slice parent_path =
		rt_slice_of(op->path.p, slash > op->path.p ? (size_t)(slash - op->path.p) : 1);
	struct state_node parent;
	if (!find(p, parent_path, &parent))
		return fail_mismatch(p, parent_path);
	int32_t counter = (int32_t)(uint32_t)parent.created;
	int32_t next = op->number != -1 ? op->number : (int32_t)((uint32_t)counter + 1);
	if (p->strict && skips_ahead(next, counter))
		return fail_mismatch(p, parent_path);
	struct state_node node = { .data = op->data,
		.acl = zk_acl(s, op->list),
		.stat = { .czxid = h->zxid,
			.mzxid = h->zxid,
			.pzxid = h->zxid,
			.ctime_ms = h->time_ms,
			.mtime_ms = h->time_ms,
			.owner = op->ephemeral ? h->session_id : 0 },
		.ttl_ms = op->ttl_ms };
	bool created = state_import_create(s, op->path, &node); /* R1 */
	state_import_acl_release(s, node.acl);
	if (!created)
		return fail_mismatch(p, parent_path);
	if (next > counter) { /* R3 */
		parent.created = (uint32_t)next;
		parent.stat.pzxid = h->zxid;
		state_import_update(s, parent_path, &parent);
	}
	return 0;
}

static int apply_set(const struct replay *p, const struct operation *op)
{
	struct state *s = p->loader->state;
	struct state_node node;
	if (!find(p, op->path, &node))
		return fail_mismatch(p, op->path);
	int32_t *version = op->kind == SET_DATA ? &node.stat.version : &node.stat.aversion;
	/* ZooKeeper also writes its configuration node without a transaction. */
	if (p->strict && skips_ahead(op->number, *version) &&
		!rt_slice_is(op->path, ZK_CONFIG_PATH))
		return fail_mismatch(p, op->path);
	*version = op->number;
	if (op->kind == SET_DATA) {
		node.data = op->data;
		node.stat.mzxid = p->header->zxid;
		node.stat.mtime_ms = p->header->time_ms;
	} else {
		node.acl = zk_acl(s, op->list);
	}
	state_import_update(s, op->path, &node);
	if (op->kind == SET_ACL)
		state_import_acl_release(s, node.acl);
	return 0;
}

/* ZooKeeper logs the deletion of a container or TTL node that is already gone, so a missing node proves nothing. */
static int apply_delete(const struct replay *p, const struct operation *op)
{
	struct state_node node;
	if (p->strict && find(p, op->path, &node) && node.stat.children > 0)
		return fail_mismatch(p, op->path);
	state_import_delete(p->loader->state, op->path, p->header->zxid);
	return 0;
}

static int apply_write(const struct replay *p, const struct operation *op)
{
	if (op->kind == CREATE)
		return apply_create(p, op);
	if (op->kind == DELETE)
		return apply_delete(p, op);
	return op->kind == SET_DATA || op->kind == SET_ACL ? apply_set(p, op) : 0;
}

static int apply_multi(const struct replay *p, struct rt_vec ops)
{
	struct zookeeper_multi_op one;
	struct rt_reader each = rt_reader_of_vec(ops);
	int rc = 0;
	while (rc == 0 && rt_left(&each) > 0 && zookeeper_multi_op_decode(&each, &one) == 0) {
		struct operation op;
		struct rt_reader r = rt_reader_of(one.record.p, one.record.len);
		if (!decode_write(one.type, &r, &op))
			return zk_stream_corrupt(p->z,
				"cannot decode an operation of type %d in multi 0x%llx", one.type,
				(unsigned long long)p->header->zxid);
		rc = apply_write(p, &op);
	}
	return rc;
}

static int apply(const struct replay *p, const struct operation *op)
{
	struct zk_loader *l = p->loader;
	if (op->kind == MULTI)
		return apply_multi(p, op->list);
	if (op->kind == OPEN)
		return zk_add_session(l, p->z, p->header->session_id, op->number);
	if (op->kind != CLOSE)
		return apply_write(p, op);
	/* A node that the snapshot already lacks still counts for its parent's pzxid. */
	for (struct rt_reader each = rt_reader_of_vec(op->list); rt_left(&each) > 0;)
		state_import_delete(l->state, rt_get_slice(&each), p->header->zxid);
	state_import_end_session(l->state, p->header->session_id, p->header->zxid);
	return 0;
}

static bool tree_has_digest(const struct zk_loader *l, uint64_t value)
{
	for (enum zk_charset charset = ZK_UTF8; charset < ZK_CHARSETS; charset++)
		if (zk_tree_digest(l->state, &l->old_owners, charset) == value)
			return true;
	return false;
}

static bool sets_root(const struct operation *op)
{
	return (op->kind == SET_DATA || op->kind == SET_ACL) && op->path.len == 1;
}

static bool writes_root(const struct operation *op)
{
	if (op->kind != MULTI)
		return sets_root(op);
	struct zookeeper_multi_op one;
	struct rt_reader each = rt_reader_of_vec(op->list);
	while (rt_left(&each) > 0 && zookeeper_multi_op_decode(&each, &one) == 0) {
		struct operation part;
		struct rt_reader r = rt_reader_of(one.record.p, one.record.len);
		if (decode_write(one.type, &r, &part) && sets_root(&part))
			return true;
	}
	return false;
}

static bool same_epoch(int64_t earlier, int64_t zxid)
{
	return earlier != 0 && zk_epoch(earlier) == zk_epoch(zxid);
}

/* The digest before a write to the root may be wrong too, because of an earlier one. Trying again at the 2nd, 4th, 8th
 * write and so on bounds the walks. */
static void verify_before_root_write(struct zk_loader *l, int64_t zxid, const struct operation *op)
{
	const struct zk_digest *d = &l->digest;
	if (!same_epoch(l->history->last_zxid, zxid))
		l->root_writes = 0;
	if (l->source->ignore_digest || !d->logged || !same_epoch(d->zxid, zxid) ||
		same_epoch(l->before_root_write, zxid) || !writes_root(op))
		return;
	l->root_writes++;
	if ((l->root_writes & (l->root_writes - 1)) == 0 && tree_has_digest(l, d->value))
		l->before_root_write = d->zxid;
}

int zk_verify_digest(struct zk_loader *l)
{
	struct zk_digest *d = &l->digest;
	int64_t zxid = d->zxid;
	d->zxid = 0;
	if (zxid == 0 || l->source->ignore_digest)
		return 0;
	if (tree_has_digest(l, d->value)) {
		l->history->digest_zxid = zxid;
		return 0;
	}
	if (same_epoch(l->before_root_write, zxid)) {
		l->history->digest_zxid = l->before_root_write;
		rt_buf_fmt(l->notes,
			"ZooKeeper's digest at zxid 0x%llx is wrong, as happens after a write to /; an "
			"earlier one matches, and no transaction is missing since\n",
			(unsigned long long)zxid);
		return 0;
	}
	return rt_err_set(l->err, PANDO_ECORRUPT,
		"%.*s: the tree does not match ZooKeeper's digest at zxid 0x%llx: transactions are "
		"missing, or this member has diverged from its leader (--ignore-digest skips this check)",
		(int)d->place.len, (const char *)d->place.p, (unsigned long long)zxid);
}

void zk_adopt_snapshot_digest(struct zk_loader *l)
{
	const struct zk_digest *d = &l->snapshot_digest;
	if (d->zxid == 0 || d->zxid != l->history->last_zxid || d->zxid < l->fuzzy_zxid)
		return;
	l->digest.zxid = d->zxid;
	l->digest.value = d->value;
	l->digest.logged = false;
	rt_buf_clear(&l->digest.place);
	rt_buf_put(&l->digest.place, d->place.p, d->place.len);
}

static bool changes_digest(const struct operation *op)
{
	return op->kind != NOTHING && op->kind != OPEN && !rt_slice_is(op->path, ZK_CONFIG_PATH);
}

int zk_replay(struct zk_loader *l, const struct zk_stream *z, const struct zookeeper_txn_header *h,
	struct rt_reader *r)
{
	struct operation op;
	struct zookeeper_txn_digest digest = { 0 };
	if (!decode_txn(h->type, r, &op) ||
		(rt_left(r) > 0 && zookeeper_txn_digest_decode(r, &digest) != 0) || rt_left(r) > 0)
		return zk_stream_corrupt(z, "cannot decode transaction 0x%llx of type %d",
			(unsigned long long)h->zxid, h->type);
	bool has_digest = digest.version == ZOOKEEPER_DIGEST_VERSION && h->zxid >= l->fuzzy_zxid;
	verify_before_root_write(l, h->zxid, &op);
	/* This is the last moment at which the tree matches the newest digest. */
	int rc = !has_digest && changes_digest(&op) ? zk_verify_digest(l) : 0;
	struct replay p = { l, z, h,
		.strict = !l->history->has_snapshot || (l->new_epoch && h->zxid > l->fuzzy_zxid) };
	if (rc == 0)
		rc = apply(&p, &op);
	if (rc != 0)
		return rc;
	l->history->last_zxid = h->zxid;
	l->history->last_time_ms = h->time_ms;
	l->history->transactions++;
	zk_adopt_snapshot_digest(l);
	if (has_digest) {
		l->digest.zxid = h->zxid;
		l->digest.value = digest.digest;
		l->digest.logged = true;
		rt_buf_clear(&l->digest.place);
		zk_stream_place(z, &l->digest.place);
	}
	return 0;
}
