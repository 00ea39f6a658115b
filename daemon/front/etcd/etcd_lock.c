/* Lock and Campaign, which queue as clientv3's concurrency package does, so that both can share a
 * lock. A contender is the key NAME/LEASE, with the lease in hexadecimal. The one that was created
 * first holds the lock, and each other waits for the one before it. */
#include "daemon/front/etcd/etcd_int.h"

#define SESSION_TTL_MS 60000 /* of the lease for a contender that brings none */
#define RETRY_MS 250         /* a waiter keeps its place while the leader is lost */

struct contender {
	bool campaigns;
	int64_t lease;
	struct rt_buf key; /* begins with the name */
	uint32_t name_len;
	struct rt_buf value;
	int64_t created;  /* the key's revision */
	int64_t queued;   /* the revision at which this call put the key */
	bool waiting;     /* it leaves the queue if the call ends */
	int64_t watch_id; /* the latest */
	struct event retry;
};

static struct rt_slice key_of(const struct contender *c)
{
	return rt_slice_of(c->key.p, c->key.len);
}

static struct rt_slice name_of(const struct contender *c)
{
	return rt_slice_of(c->key.p, c->name_len);
}

static struct rt_slice name_and(struct arena *arena, struct rt_slice name, char last)
{
	char *text = arena_text(arena, name);
	text[name.len] = last;
	return rt_slice_of(text, (size_t)name.len + 1);
}

struct keys_span contenders_span(struct arena *arena, struct rt_slice name)
{
	return (struct keys_span){ name_and(arena, name, '/'), name_and(arena, name, '/' + 1) };
}

Etcdserverpb__RangeRequest *contenders_first(struct arena *arena, struct rt_slice name)
{
	struct keys_span span = contenders_span(arena, name);
	Etcdserverpb__RangeRequest *range = ARENA_NEW(arena, etcdserverpb__range_request);
	range->key = bytes_of_slice(span.key);
	range->range_end = bytes_of_slice(span.end);
	range->sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE;
	range->limit = 1;
	return range;
}

/* etcd serves these through a client of its own, which loses the code. */
bool contender_expect_ok(struct rpc *call, const struct port_reply *reply)
{
	struct etcd_status status = rpc_status_of(call, reply);
	if (status.code == GRPC_NOT_FOUND)
		status.code = GRPC_UNKNOWN;
	if (status.code != GRPC_OK)
		rpc_finish(call, status);
	return status.code == GRPC_OK;
}

/* Unless a later call has put the key. This member may have been stalled, while its client asked
 * another and got the lock. */
static void leave_queue(
	struct port_login *login, struct keys_space space, struct rt_slice key, int64_t queued)
{
	struct arena arena;
	struct rt_buf body;
	bool writes;
	rt_buf_init(&body, SIZE_MAX);
	arena_init(&arena);
	Etcdserverpb__TxnRequest *txn = kv_txn_new(&arena);
	kv_txn_require_modified(&arena, txn, key, queued);
	kv_txn_then(&arena, txn, kv_txn_delete(&arena, key));
	if (etcd_txn_translate(txn, space, &body, &writes).code == GRPC_OK)
		port_send_cleanup(login, WIRE_OP_PANDO_KEYS_WRITE, rt_slice_of(body.p, body.len));
	rt_buf_done(&body);
	arena_done(&arena);
}

/* The contender's pair in the reply to enqueue. */
static const Mvccpb__KeyValue *queued_pair(const Etcdserverpb__TxnResponse *txn)
{
	const Etcdserverpb__RangeResponse *own = txn->responses[1]->response_range;
	ASSERT(own->n_kvs == 1);
	return own->kvs[0];
}

static void undo_enqueue(
	struct port_login *login, struct keys_space space, struct port_reply *reply)
{
	struct arena arena;
	arena_init(&arena);
	const Etcdserverpb__TxnResponse *txn = etcd_txn_response(&arena, &reply->body);
	const Mvccpb__KeyValue *own = queued_pair(txn);
	if (txn->succeeded)
		leave_queue(login, space, slice_of_bytes(own->key), own->mod_revision);
	arena_done(&arena);
}

static void on_queued(struct rpc *call, struct arena *arena, struct port_reply *reply);

static void clean_contender(struct rpc *call)
{
	struct contender *c = call->state;
	if (c->waiting)
		leave_queue(call->login, rpc_space(call, false), key_of(c), c->queued);
	else if (call->on_reply == on_queued && call->request.pending != NULL)
		port_abandon(call->login, &call->request, undo_enqueue);
	evtimer_del(&c->retry);
	rt_buf_done(&c->key);
	rt_buf_done(&c->value);
	rt_free(c);
}

static void acquired(struct rpc *call, struct arena *arena, int64_t revision)
{
	struct contender *c = call->state;
	c->waiting = false;
	if (!c->campaigns) {
		V3lockpb__LockResponse *out = ARENA_NEW(arena, v3lockpb__lock_response);
		out->header = rpc_header(call, arena, revision);
		out->key = bytes_of_slice(key_of(c));
		rpc_answer(call, &out->base);
		return;
	}
	V3electionpb__CampaignResponse *out = ARENA_NEW(arena, v3electionpb__campaign_response);
	out->header = rpc_header(call, arena, c->queued);
	out->leader = ARENA_NEW(arena, v3electionpb__leader_key);
	out->leader->name = bytes_of_slice(name_of(c));
	out->leader->key = bytes_of_slice(key_of(c));
	out->leader->rev = c->created;
	out->leader->lease = c->lease;
	rpc_answer(call, &out->base);
}

/* ---- Waiting ---- */

static void look_ahead(struct rpc *call, struct arena *arena);

static void look_again_in(struct rpc *call, int64_t ms)
{
	struct timeval after = http_timeval(ms);
	port_cancel(&call->request);
	MUST(evtimer_add(&((struct contender *)call->state)->retry, &after) == 0);
}

static void on_retry(evutil_socket_t fd, short what, void *call)
{
	struct arena arena;
	arena_init(&arena);
	look_ahead(call, &arena);
	arena_done(&arena);
}

/* False if the call has ended, or will look again. */
static bool goes_on(struct rpc *call, const struct port_reply *reply)
{
	if (reply->err != ZK_CONNECTION_LOSS ||
		(call->needs_leader && etcd_node_now(call->etcd)->cut_off))
		return contender_expect_ok(call, reply);
	look_again_in(call, RETRY_MS);
	return false;
}

/* The notice of a SIGNAL watch, whatever its kind, is the last. */
static void on_notice(void *arg, const struct keys_header *header, const struct keys_notice *notice)
{
	struct rpc *call = arg;
	if (notice->id == ((struct contender *)call->state)->watch_id)
		look_again_in(call, notice->kind == KEYS_NOTICE_KIND_EVENTS ? 0 : RETRY_MS);
}

static void on_lost(void *call, int32_t err)
{
	(void)goes_on(call, &(struct port_reply){ .err = err });
}

static void on_watching(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	(void)goes_on(call, reply);
}

static void on_looked(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	static const struct port_watcher_hooks hooks = { on_notice, on_lost };
	struct contender *c = call->state;
	if (!goes_on(call, reply))
		return;
	Etcdserverpb__TxnResponse *txn = etcd_txn_response(arena, &reply->body);
	if (!txn->succeeded) {
		c->waiting = false;
		rpc_finish(call, c->campaigns ? ETCD_STATUS(UNKNOWN, "election: not leader")
					      : ETCD_STATUS(UNKNOWN, "mutex: session is expired"));
		return;
	}
	const Etcdserverpb__RangeResponse *ahead = txn->responses[0]->response_range;
	if (ahead->n_kvs == 0) {
		acquired(call, arena, ahead->header->revision);
		return;
	}
	c->waiting = true;
	call->on_stop = rpc_send_away;
	if (call->watcher == NULL)
		call->watcher = port_watcher_new(call->login, &hooks, call);
	struct keys_span span = { slice_of_bytes(ahead->kvs[0]->key), rt_slice_str("") };
	rpc_ask(call, WIRE_OP_PANDO_KEYS_WATCH,
		ARENA_ENCODE(arena, keys_watch_request, rpc_space(call, true), ++c->watch_id, span,
			ahead->header->revision + 1,
			KEYS_WATCH_FLAG_SIGNAL | KEYS_WATCH_FLAG_NO_PUTS),
		on_watching);
}

/* Reads the contender just before this one, provided that this one is still there. */
static void look_ahead(struct rpc *call, struct arena *arena)
{
	const struct contender *c = call->state;
	Etcdserverpb__RangeRequest *ahead = contenders_first(arena, name_of(c));
	ahead->sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
	ahead->max_create_revision = c->created - 1;
	ahead->keys_only = true;
	Etcdserverpb__TxnRequest *txn = kv_txn_new(arena);
	kv_txn_require_created(arena, txn, key_of(c), c->created);
	kv_txn_then(arena, txn, ahead);
	rpc_ask_txn(call, arena, txn, on_looked);
}

/* ---- Queueing ---- */

static void on_queued(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	struct contender *c = call->state;
	if (!contender_expect_ok(call, reply))
		return;
	Etcdserverpb__TxnResponse *txn = etcd_txn_response(arena, &reply->body);
	c->created = queued_pair(txn)->create_revision;
	c->queued = queued_pair(txn)->mod_revision;
	/* One that was there may hold the lock already, and must not lose it if this call is cancelled. */
	c->waiting = txn->succeeded;
	look_ahead(call, arena);
}

/* A contender that is there keeps its place. Its key is put all the same: see leave_queue. */
static void enqueue(struct rpc *call, struct arena *arena)
{
	struct contender *c = call->state;
	uint64_t magnitude = c->lease < 0 ? -(uint64_t)c->lease : (uint64_t)c->lease;
	rt_buf_str(&c->key, c->lease < 0 ? "/-" : "/");
	rt_buf_hex(&c->key, magnitude);
	Etcdserverpb__PutRequest *put = ARENA_NEW(arena, etcdserverpb__put_request);
	put->key = bytes_of_slice(key_of(c));
	put->value = bytes_of_slice(rt_slice_of(c->value.p, c->value.len));
	put->lease = c->lease;
	Etcdserverpb__RangeRequest *own = ARENA_NEW(arena, etcdserverpb__range_request);
	own->key = put->key;
	own->keys_only = true;

	Etcdserverpb__TxnRequest *txn = kv_txn_new(arena);
	kv_txn_require_created(arena, txn, key_of(c), 0);
	kv_txn_then(arena, txn, put);
	kv_txn_then(arena, txn, own);
	kv_txn_else(arena, txn, put);
	kv_txn_else(arena, txn, own);
	rpc_ask_txn(call, arena, txn, on_queued);
}

static void on_granted(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (!contender_expect_ok(call, reply))
		return;
	struct keys_lease_state state;
	PORT_DECODE(&reply->body, keys_lease_state, &state);
	((struct contender *)call->state)->lease = state.lease.id;
	enqueue(call, arena);
}

static void contend(struct rpc *call, struct arena *arena, struct rt_slice name, int64_t lease,
	bool campaigns, struct rt_slice value)
{
	struct contender *c = call->state = rt_alloc(sizeof *c);
	*c = (struct contender){ .campaigns = campaigns, .lease = lease, .name_len = name.len };
	rt_buf_init(&c->key, SIZE_MAX);
	rt_buf_init(&c->value, SIZE_MAX);
	rt_buf_slice(&c->key, name);
	rt_buf_slice(&c->value, value);
	MUST(evtimer_assign(&c->retry, call->etcd->base, on_retry, call) == 0);
	call->clean = clean_contender;
	call->held = sizeof *c + (size_t)name.len + value.len;
	if (lease != 0) {
		enqueue(call, arena);
		return;
	}
	rpc_ask(call, WIRE_OP_PANDO_KEYS_GRANT,
		ARENA_ENCODE(arena, keys_grant_request, rpc_space(call, false),
			{ .ttl_ms = SESSION_TTL_MS, .note = rt_slice_str("") }),
		on_granted);
}

void handle_lock(struct rpc *call, struct arena *arena, const void *request)
{
	const V3lockpb__LockRequest *lock = request;
	contend(call, arena, slice_of_bytes(lock->name), lock->lease, false, rt_slice_str(""));
}

void handle_election_campaign(struct rpc *call, struct arena *arena, const void *request)
{
	const V3electionpb__CampaignRequest *campaign = request;
	contend(call, arena, slice_of_bytes(campaign->name), campaign->lease, true,
		slice_of_bytes(campaign->value));
}

void handle_unlock(struct rpc *call, struct arena *arena, const void *request)
{
	const V3lockpb__UnlockRequest *unlock = request;
	Etcdserverpb__TxnRequest *txn = kv_txn_new(arena);
	kv_txn_then(arena, txn, kv_txn_delete(arena, slice_of_bytes(unlock->key)));
	rpc_ask_txn(call, arena, txn, rpc_answer_with_header);
}
