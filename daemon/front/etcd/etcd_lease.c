/* The Lease service. */
#include "daemon/front/etcd/etcd_int.h"

#include "schema/runtime/rt_auto.h"

#define TTL_MIN_S 2        /* etcd's, with its default timing */
#define RENEWALS_MAX 1024u /* of one stream, on their way at a time */
#define MS_PER_S 1000

static ProtobufCMessage *lease_response(
	struct rpc *call, struct arena *arena, int64_t revision, const struct keys_lease *lease)
{
	Etcdserverpb__LeaseGrantResponse *out =
		ARENA_NEW(arena, etcdserverpb__lease_grant_response);
	out->header = rpc_header(call, arena, revision);
	out->id = lease->id;
	out->ttl = lease->ttl_ms / MS_PER_S;
	return &out->base;
}

static void on_granted(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (!rpc_expect_ok(call, reply))
		return;
	struct keys_lease_state state;
	PORT_DECODE(&reply->body, keys_lease_state, &state);
	rpc_answer(call, lease_response(call, arena, reply->header.revision, &state.lease));
}

void handle_lease_grant(struct rpc *call, struct arena *arena, const void *request)
{
	const Etcdserverpb__LeaseGrantRequest *grant = request;
	if (grant->ttl > (int64_t)(KEYS_LEASE_TTL_MS / MS_PER_S)) {
		rpc_finish(call, etcd_status_of_keys(KEYS_STATUS_TTL_TOO_LARGE));
		return;
	}
	struct keys_lease lease = { .id = grant->id,
		.ttl_ms = (grant->ttl > TTL_MIN_S ? grant->ttl : TTL_MIN_S) * MS_PER_S,
		.note = rt_slice_str("") };
	rpc_ask(call, WIRE_OP_PANDO_KEYS_GRANT,
		ARENA_ENCODE(arena, keys_grant_request, rpc_space(call, false), lease), on_granted);
}

void handle_lease_revoke(struct rpc *call, struct arena *arena, const void *request)
{
	const Etcdserverpb__LeaseRevokeRequest *revoke = request;
	rpc_ask(call, WIRE_OP_PANDO_KEYS_REVOKE,
		ARENA_ENCODE(arena, keys_lease_request, rpc_space(call, false), revoke->id),
		rpc_answer_with_header);
}

static bool is_unknown_lease(const struct port_reply *reply)
{
	return reply->err == ZK_OK && reply->header.status == KEYS_STATUS_LEASE_NOT_FOUND;
}

/* ---- Renewals. Each goes to the leader, so those of a stream are pipelined. ---- */

struct renewals {
	struct rt_list all;
	size_t count;
};

struct renewal {
	struct port_request request;
	struct rt_list link;
	struct rpc *call;
	int64_t id;
};

static void clean_renewals(struct rpc *call)
{
	struct renewals *renewals = call->state;
	rt_list_each (&renewals->all, link, next) {
		struct renewal *renewal = rt_list_entry(link, struct renewal, link);
		port_cancel(&renewal->request);
		rt_free(renewal);
	}
	rt_free(renewals);
}

static void finish_if_answered(struct rpc *call)
{
	if (call->requests_ended && ((struct renewals *)call->state)->count == 0)
		rpc_finish(call, ETCD_OK);
}

static void on_stop(struct rpc *call)
{
	if (((struct renewals *)call->state)->count == 0)
		rpc_send_away(call);
}

static void on_renewed(struct port_request *request, struct port_reply *reply)
{
	struct renewal *renewal = rt_list_entry(request, struct renewal, request);
	struct rpc *call = renewal->call;
	struct keys_lease_state state = { .lease.id = renewal->id };
	((struct renewals *)call->state)->count--;
	rt_list_remove(&renewal->link);
	rt_free(renewal);
	if (!is_unknown_lease(reply)) {
		if (!rpc_expect_ok(call, reply))
			return;
		PORT_DECODE(&reply->body, keys_lease_state, &state);
	}
	rpc_set_busy(call, false);
	struct arena arena;
	arena_init(&arena);
	if (rpc_send(call, lease_response(call, &arena, reply->header.revision, &state.lease)))
		finish_if_answered(call);
	arena_done(&arena);
}

void handle_lease_keep_alive(struct rpc *call, struct arena *arena, const void *request)
{
	struct renewals *renewals = call->state;
	if (renewals == NULL) {
		renewals = call->state = rt_calloc(1, sizeof *renewals);
		rt_list_init(&renewals->all);
		call->clean = clean_renewals;
		call->on_stop = on_stop;
		call->on_requests_end = finish_if_answered;
	}
	struct renewal *renewal = rt_alloc(sizeof *renewal);
	*renewal = (struct renewal){ .request.defer_ms = PORT_DEFER_MS,
		.call = call,
		.id = ((const Etcdserverpb__LeaseRevokeRequest *)request)->id };
	rt_list_append(&renewals->all, &renewal->link);
	if (++renewals->count == RENEWALS_MAX)
		rpc_set_busy(call, true);
	port_send(call->login, WIRE_OP_PANDO_KEYS_RENEW,
		ARENA_ENCODE(arena, keys_lease_request, rpc_space(call, false), renewal->id),
		&renewal->request, on_renewed);
}

/* ---- Reading ---- */

static void *list_of_records(struct arena *arena, struct rt_slice records, size_t *ret_count)
{
	*ret_count = records.len > 0 ? ETCD_RECORDS : 0;
	return memcpy(arena_alloc(arena, sizeof records), &records, sizeof records);
}

static void take_lease(
	struct arena *arena, struct rt_reader *body, Etcdserverpb__LeaseTimeToLiveResponse *out)
{
	struct keys_lease_list list;
	struct keys_lease_state state;
	PORT_DECODE(body, keys_lease_list, &list);
	struct rt_reader leases = rt_reader_of_vec(list.leases);
	PORT_DECODE(&leases, keys_lease_state, &state);
	out->ttl = state.remaining_ms / MS_PER_S;
	out->grantedttl = state.lease.ttl_ms / MS_PER_S;
	out->keys =
		list_of_records(arena, rt_slice_of(state.keys.p, state.keys.bytes), &out->n_keys);
}

static void on_time_to_live(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (!is_unknown_lease(reply) && !rpc_expect_ok(call, reply))
		return;
	Etcdserverpb__LeaseTimeToLiveResponse *out =
		ARENA_NEW(arena, etcdserverpb__lease_time_to_live_response);
	out->header = rpc_header(call, arena, reply->header.revision);
	out->id = call->number;
	out->ttl = -1;
	if (out->id != 0 && !is_unknown_lease(reply))
		take_lease(arena, &reply->body, out);
	rpc_answer(call, &out->base);
}

void handle_lease_time_to_live(struct rpc *call, struct arena *arena, const void *request)
{
	const Etcdserverpb__LeaseTimeToLiveRequest *query = request;
	call->number = query->id;
	if (query->id == 0) /* the shard would take 0 for all leases */
		rpc_ask_revision(call, arena, on_time_to_live);
	else
		rpc_ask(call, WIRE_OP_PANDO_KEYS_LEASES,
			ARENA_ENCODE(arena, keys_leases_request, rpc_space(call, false), query->id,
				query->keys != 0),
			on_time_to_live);
}

static void on_leases(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (!rpc_expect_ok(call, reply))
		return;
	struct keys_lease_list list;
	PORT_DECODE(&reply->body, keys_lease_list, &list);
	Etcdserverpb__LeaseLeasesResponse *out =
		ARENA_NEW(arena, etcdserverpb__lease_leases_response);
	out->header = rpc_header(call, arena, reply->header.revision);
	AUTO(rt_buf_done) struct rt_buf ids = { .max = SIZE_MAX };
	for (struct rt_reader leases = rt_reader_of_vec(list.leases); rt_left(&leases) > 0;) {
		struct keys_lease_state state;
		PORT_DECODE(&leases, keys_lease_state, &state);
		rt_store64(rt_buf_grow(&ids, sizeof(int64_t)), (uint64_t)state.lease.id);
	}
	out->leases = list_of_records(arena, rt_buf_view(&ids), &out->n_leases);
	rpc_answer(call, &out->base);
}

void handle_lease_leases(struct rpc *call, struct arena *arena, const void *request)
{
	rpc_ask(call, WIRE_OP_PANDO_KEYS_LEASES,
		ARENA_ENCODE(arena, keys_leases_request, .space = rpc_space(call, false)),
		on_leases);
}
