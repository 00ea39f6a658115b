/* Lock and Campaign, which drive a contender. */
#include "daemon/core/etcd/etcd_contender.h"
#include "daemon/front/etcd/etcd_int.h"
#include "schema/runtime/rt_auto.h"

#define RETRY_MS 250 /* a waiter keeps its place while the leader is lost */

struct lock_call {
	struct contender contender;
	bool campaigns;
	struct event retry;
};

static struct lock_call *lock_of(const struct rpc *call) { return call->state; }

/* etcd serves Lock and Campaign through an internal client, which loses an error's gRPC code. */
bool contender_expect_ok(struct rpc *call, const struct port_reply *reply)
{
	struct etcd_status status = rpc_status_of(call, reply);
	if (status.code == GRPC_NOT_FOUND)
		status.code = GRPC_UNKNOWN;
	if (status.code != GRPC_OK)
		rpc_finish(call, status);
	return status.code == GRPC_OK;
}

static void undo_enqueue(
	struct port_login *login, struct keys_space space, struct port_reply *reply)
{
	AUTO(rt_buf_done) struct rt_buf body = { .max = SIZE_MAX };
	if (contender_undo(space, &reply->body, &body))
		port_send_cleanup(login, WIRE_OP_PANDO_KEYS_WRITE, rt_slice_of(body.p, body.len));
}

static void clean_lock(struct rpc *call)
{
	struct lock_call *lock = lock_of(call);
	AUTO(rt_buf_done) struct rt_buf body = { .max = SIZE_MAX };
	if (contender_leave(&lock->contender, &body))
		port_send_cleanup(
			call->login, WIRE_OP_PANDO_KEYS_WRITE, rt_slice_of(body.p, body.len));
	else if (lock->contender.phase == CONTENDER_QUEUEING && call->request.pending != NULL)
		port_abandon(call->login, &call->request, undo_enqueue);
	evtimer_del(&lock->retry);
	contender_done(&lock->contender);
	rt_free(lock);
}

static void acquired(struct rpc *call, struct arena *arena)
{
	const struct contender *c = &lock_of(call)->contender;
	if (!lock_of(call)->campaigns) {
		V3lockpb__LockResponse *out = ARENA_NEW(arena, v3lockpb__lock_response);
		out->header = rpc_header(call, arena, c->looked);
		out->key = bytes_of_slice(contender_key(c));
		rpc_answer(call, &out->base);
		return;
	}
	V3electionpb__CampaignResponse *out = ARENA_NEW(arena, v3electionpb__campaign_response);
	out->header = rpc_header(call, arena, c->queued);
	out->leader = ARENA_NEW(arena, v3electionpb__leader_key);
	out->leader->name = bytes_of_slice(rt_slice_of(c->key.p, c->name_len));
	out->leader->key = bytes_of_slice(contender_key(c));
	out->leader->rev = c->created;
	out->leader->lease = c->lease;
	rpc_answer(call, &out->base);
}

static bool look_again_in(struct rpc *call, int64_t ms)
{
	if (!contender_look_again(&lock_of(call)->contender))
		return false;
	struct timeval after = http_timeval(ms);
	port_cancel(&call->request);
	MUST(evtimer_add(&lock_of(call)->retry, &after) == 0);
	return true;
}

/* False if the call has ended, or will look again. */
static bool goes_on(struct rpc *call, const struct port_reply *reply)
{
	bool may_retry = reply->err == ZK_CONNECTION_LOSS &&
			 !(call->needs_leader && etcd_node_now(call->etcd)->cut_off);
	return !(may_retry && look_again_in(call, RETRY_MS)) && contender_expect_ok(call, reply);
}

/* The notice of a SIGNAL watch, whatever its kind, is the last. */
static void on_notice(
	void *call, const struct keys_header *header, const struct keys_notice *notice)
{
	if (notice->id == lock_of(call)->contender.watch_id)
		(void)look_again_in(call, notice->kind == KEYS_NOTICE_KIND_EVENTS ? 0 : RETRY_MS);
}

static void on_lost(void *call, int32_t err)
{
	(void)goes_on(call, &(struct port_reply){ .err = err });
}

static rpc_reply_fn on_reply;

static void ask(struct rpc *call)
{
	static const struct port_watcher_hooks hooks = { on_notice, on_lost };
	AUTO(rt_buf_done) struct rt_buf body = { .max = SIZE_MAX };
	int32_t op = contender_request(&lock_of(call)->contender, &body);
	if (op == WIRE_OP_PANDO_KEYS_WATCH && call->watcher == NULL) {
		call->watcher = port_watcher_new(call->login, &hooks, call);
		call->on_stop = rpc_send_away;
	}
	rpc_ask(call, op, rt_slice_of(body.p, body.len), on_reply);
}

static void on_retry(evutil_socket_t fd, short what, void *call) { ask(call); }

static void weigh(struct rpc *call)
{
	const struct contender *c = &lock_of(call)->contender;
	rpc_set_kept_bytes(
		call, sizeof(struct lock_call) + c->key.len + c->value.len + c->ahead.len);
}

static void on_reply(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	struct lock_call *lock = lock_of(call);
	if (!goes_on(call, reply))
		return;
	contender_take_answer(&lock->contender, &reply->body);
	if (lock->contender.phase == CONTENDER_HOLDING)
		acquired(call, arena);
	else if (lock->contender.phase == CONTENDER_EXPIRED)
		rpc_finish(call, lock->campaigns
					 ? ETCD_STATUS(UNKNOWN, "election: not leader")
					 : ETCD_STATUS(UNKNOWN, "mutex: session is expired"));
	else if (lock->contender.phase == CONTENDER_WAITING)
		weigh(call);
	else
		ask(call);
}

static void contend(struct rpc *call, struct rt_slice name, int64_t lease, bool campaigns,
	struct rt_slice value)
{
	struct lock_call *lock = call->state = rt_alloc(sizeof *lock);
	lock->campaigns = campaigns;
	contender_init(&lock->contender, rpc_space(call, false), name, lease, value);
	MUST(evtimer_assign(&lock->retry, call->etcd->base, on_retry, call) == 0);
	call->clean = clean_lock;
	weigh(call);
	ask(call);
}

void handle_lock(struct rpc *call, struct arena *arena, const void *request)
{
	const V3lockpb__LockRequest *lock = request;
	contend(call, slice_of_bytes(lock->name), lock->lease, false, rt_slice_str(""));
}

void handle_election_campaign(struct rpc *call, struct arena *arena, const void *request)
{
	const V3electionpb__CampaignRequest *campaign = request;
	contend(call, slice_of_bytes(campaign->name), campaign->lease, true,
		slice_of_bytes(campaign->value));
}

void handle_unlock(struct rpc *call, struct arena *arena, const void *request)
{
	const V3lockpb__UnlockRequest *unlock = request;
	Etcdserverpb__TxnRequest *txn = kv_txn_new(arena);
	kv_txn_then(arena, txn, kv_txn_delete(arena, slice_of_bytes(unlock->key)));
	rpc_ask_txn(call, arena, txn, rpc_answer_with_header);
}
