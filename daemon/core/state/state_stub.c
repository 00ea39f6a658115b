/* What a member keeps of its state while it loads a snapshot. */
#include "daemon/core/state/state_int.h"

#include "schema/runtime/rt_auto.h"

/* Loads a copy of that node, if it exists, with an ACL number of its own. Returns its id. */
static int64_t copy_node(
	struct state *stub, const struct state *from, const char *path, int64_t parent_id)
{
	const struct znode *n = state_find(from, rt_slice_str(path));
	if (n == NULL)
		return 0;
	int64_t id = (int64_t)stub->counts.nodes + 1;
	struct rt_vec acl = state_node_acl(from, n);
	AUTO(rt_buf_done) struct rt_buf entries = { .max = SIZE_MAX };
	rt_store32(rt_buf_grow(&entries, sizeof acl.count), (uint32_t)acl.count);
	rt_buf_put(&entries, acl.p, acl.bytes);
	struct written written = znode_written(n);
	struct disk_nodes row = { .id = id,
		.parent = parent_id,
		.name = znode_name(n),
		.data = znode_data(n),
		.acl = id,
		.mzxid = written.mzxid,
		.version = written.version };
	bool is_loaded = acl_load(stub, (uint32_t)id, rt_slice_of(entries.p, entries.len)) &&
			 state_load_node(stub, &row);
	ASSERT(is_loaded);
	return id;
}

struct state *state_new_stub(const struct state *from)
{
	struct state *stub = state_new_empty(from->hash_seed);
	int64_t parent_id = copy_node(stub, from, "/zookeeper", copy_node(stub, from, "/", 0));
	(void)copy_node(stub, from, POLICY_PATH, parent_id);
	(void)copy_node(stub, from, ACCOUNTS_PATH, parent_id);
	loading_done(stub);
	bool is_loaded = tree_loaded(stub) && access_loaded(stub);
	ASSERT(is_loaded);
	stub->is_stub = true;
	stub->zxid = from->zxid;
	stub->digest = from->digest;
	stub->members = rt_blob_ref(from->members);
	stub->members_zxid = from->members_zxid;
	return stub;
}

bool state_is_stub(const struct state *s) { return s->is_stub; }
