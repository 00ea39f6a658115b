/* GET /v1/nodes?lease. A key's owner has only the zxid of its lease's grant, so the lease's node is searched for. */
#include "common/history/past.h"
#include "daemon/front/v1/api_keyspaces.h"
#include "schema/runtime/rt_auto.h"

static void fail_without_lease(struct call *call)
{
	struct http_error error = call_error_of(call, ZK_NO_NODE);
	error.message = "the node has no lease, or its lease was not found";
	error.remedy = "ask etcd's or Consul's port";
	call_fail(call, error);
}

static bool visit(
	struct call *call, struct rt_slice path, const struct wire_get_data_response *node)
{
	if (node == NULL || node->data.len == 0 ||
		past_lease_owner(node->stat.czxid) != call->lease.owner)
		return true;
	struct rt_reader reader = rt_reader_of(node->data.p, node->data.len);
	struct keys_stored_lease stored;
	if (keys_stored_lease_decode(&reader, &stored) != 0)
		return true;
	call->lease.id = stored.lease.id;
	call->lease.ttl_ms = stored.lease.ttl_ms;
	return false;
}

static void on_walked(struct call *call, int64_t zxid, struct rt_slice last)
{
	if (call->lease.id == 0) {
		fail_without_lease(call);
		return;
	}
	bool is_session = call->lease.is_session;
	char id[LEASE_SPELLING_SIZE];
	key_spelling_of_lease(call->lease.id, is_session, id);
	json_t *object = json_object();
	os_json_set(object, "kind", json_string(is_session ? "session" : "lease"));
	os_json_set(object, "id", json_string(id));
	/* A session's lease is longer than the TTL that its client knows. */
	if (!is_session)
		os_json_set(object, "ttlMs", json_integer(call->lease.ttl_ms));
	call_answer(call, 200, object);
}

static void search(struct call *call)
{
	struct key_root root = call_keyspace_of(call, call->path)->root;
	if (call->keyspaces->is_hidden) {
		call_fail_with(call, ZK_NO_AUTH);
		return;
	}
	if (root.path.len == 0 || !past_looks_leased(call->path, call->lease.owner)) {
		fail_without_lease(call);
		return;
	}
	AUTO(rt_buf_done) struct rt_buf directory = { .max = SIZE_MAX };
	rt_buf_slice(&directory, root.path);
	rt_buf_str(&directory, "/" KEY_LEASES_NAME);
	rt_free(call->path);
	call->path = api_text_of(rt_buf_view(&directory));
	call->lease.is_session = !root.is_slashed;
	call_on_close(call, call_abort);
	call_walk(call, &(struct walk_options){ .depth = 1,
				.limit = API_PAGE_MAX + 1,
				.with_data = true,
				.visit = visit,
				.done = on_walked });
}

static void on_key(struct call *call, struct reply *reply)
{
	if (!call_expect_ok(call, reply))
		return;
	struct wire_stat stat;
	API_DECODE(reply, stat, &stat);
	call->lease.owner = stat.ephemeral_owner;
	call_load_keyspaces(call, search);
}

void call_answer_lease(struct call *call)
{
	call_read_node(call, WIRE_OP_EXISTS, rt_slice_str(call->path), false, on_key);
}
