/* Writes the state as a snapshot. */
#include <zlib.h>

#include "daemon/offline/zookeeper/zk_int.h"
#include "schema/runtime/rt_auto.h"

#define FLUSH_BYTES (256u << 10)

struct writer {
	const struct state *state;
	zk_write_fn *write;
	void *arg;
	int rc; /* of the first write that failed */
	struct rt_buf pending;
	uLong checksum;          /* of what is no longer pending */
	struct zk_map acls;      /* pando's numbers, which serve as ZooKeeper's ids */
	struct rt_buf acl_table; /* encoded, without its count */
	int32_t acl_count;
	struct accounts *accounts; /* NULL for none */
};

static void flush(struct writer *w)
{
	if (w->pending.len == 0)
		return;
	w->checksum = adler32_z(w->checksum, w->pending.p, w->pending.len);
	if (w->rc == 0)
		w->rc = w->write(w->arg, rt_slice_of(w->pending.p, w->pending.len));
	rt_buf_clear(&w->pending);
}

/* Space for the next bytes of the file. */
static struct rt_writer reserve(struct writer *w, size_t bytes)
{
	if (w->pending.len >= FLUSH_BYTES)
		flush(w);
	return rt_buf_writer(&w->pending, bytes);
}

static void write_count(struct writer *w, int32_t count)
{
	struct rt_writer out = reserve(w, sizeof count);
	rt_put_i32(&out, count);
}

static void write_string(struct writer *w, struct rt_slice text)
{
	struct rt_writer out = reserve(w, rt_slice_size(text));
	rt_put_slice(&out, text);
}

static void write_seal(struct writer *w)
{
	flush(w);
	struct zookeeper_seal seal = { w->checksum, rt_slice_str("/") };
	struct rt_writer out = reserve(w, zookeeper_seal_size(&seal));
	zookeeper_seal_encode(&out, &seal);
}

static void write_session(void *arg, int64_t id, uint32_t generation, int32_t timeout_ms)
{
	struct rt_writer out = reserve(arg, ZOOKEEPER_SESSION_BYTES);
	zookeeper_session_encode(&out, &(struct zookeeper_session){ id, timeout_ms });
}

static int collect_acl(void *arg, struct rt_slice path, const struct znode *n)
{
	struct writer *w = arg;
	struct state_node node;
	int64_t unused = 0;
	state_node_describe(w->state, n, &node);
	if (zk_map_get(&w->acls, node.acl, &unused))
		return 0;
	zk_map_put(&w->acls, node.acl, 0);
	AUTO(rt_buf_done) struct rt_buf room = { .max = SIZE_MAX };
	struct zookeeper_cached_acl acl = { node.acl,
		accounts_effective_acl(w->accounts, state_node_acl(w->state, n), &room) };
	RT_APPEND(&w->acl_table, zookeeper_cached_acl, &acl);
	w->acl_count++;
	return 0;
}

static int write_node(void *arg, struct rt_slice path, const struct znode *n)
{
	struct writer *w = arg;
	if (path_is_within(path, rt_slice_str(QUOTA_OF_ROOT)))
		return 0;
	struct state_node node;
	state_node_describe(w->state, n, &node);
	struct zookeeper_node stored = { node.data, node.acl, zk_stat_of(&node) };
	/* pando's members are not ZooKeeper's, which lists its own there */
	if (rt_slice_is(path, ZK_CONFIG_PATH))
		stored.data = rt_slice_str("");
	write_string(w, path.len > 1 ? path : rt_slice_str(""));
	struct rt_writer out = reserve(w, zookeeper_node_size(&stored));
	zookeeper_node_encode(&out, &stored);
	return w->rc;
}

static void write_tree(struct writer *w)
{
	zk_map_init(&w->acls, 1);
	rt_buf_init(&w->acl_table, SIZE_MAX);
	w->accounts = accounts_parse(state_accounts(w->state), NULL);
	(void)zk_walk(w->state, collect_acl, w);
	accounts_free(w->accounts);
	write_count(w, w->acl_count);
	rt_buf_put(&w->pending, w->acl_table.p, w->acl_table.len);
	rt_buf_done(&w->acl_table);
	zk_map_done(&w->acls);
	(void)zk_walk(w->state, write_node, w);
	write_string(w, rt_slice_str("/"));
}

int zk_write_snapshot(const struct state *s, zk_write_fn *write, void *arg)
{
	struct writer w = {
		.state = s, .write = write, .arg = arg, .checksum = adler32(0, NULL, 0)
	};
	struct state_counts counts;
	rt_buf_init(&w.pending, SIZE_MAX);
	struct rt_writer out = reserve(&w, ZOOKEEPER_FILE_HEADER_BYTES);
	zookeeper_file_header_encode(&out,
		&(struct zookeeper_file_header){ ZOOKEEPER_SNAPSHOT_MAGIC, ZOOKEEPER_FORMAT, -1 });
	state_counts(s, &counts);
	write_count(&w, (int32_t)counts.sessions);
	state_each_session(s, write_session, &w);
	write_tree(&w);
	write_seal(&w);
	/* What may follow depends on the reader's settings: 3.9 with digest.enabled=false takes a digest for a zxid,
	 * and cannot start. Every release accepts the end of the file here. */
	flush(&w);
	rt_buf_done(&w.pending);
	return w.rc;
}
