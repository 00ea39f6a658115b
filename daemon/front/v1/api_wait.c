/* Blocking queries. The call registers a watch as of the caller's index, as a client does after a
 * reconnect, so it misses no change between two queries, at whichever member. */
#include "daemon/front/v1/api_int.h"

#define WAIT_DEFAULT_MS 60000

static void resume(void *arg)
{
	struct call *call = arg;
	call->on_event = NULL;
	call->wait.then(call);
}

static void stop_waiting(struct call *call) { port_wait_wake(&call->waiting, true); }

static void on_event(struct call *call, int32_t type, struct rt_slice path, int64_t zxid)
{
	if ((call->wait.kind == WAIT_DATA && type == WIRE_EVENT_CHILDREN_CHANGED) ||
		(call->wait.kind == WAIT_CHILDREN && type == WIRE_EVENT_DATA_CHANGED))
		return;
	stop_waiting(call);
}

static void on_watching(struct call *call, struct reply *reply)
{
	if (call_expect_ok(call, reply))
		port_wait_sleep(&call->waiting, resume);
}

/* The node is read first so that a caller without access gets an error at once, and not a watch that stays silent. */
static void on_probed(struct call *call, struct reply *reply)
{
	int64_t since = call->wait.index;
	/* An index from the future is another tree's: the caller needs a new one. */
	bool over = call->waiting.is_over || since > reply->zxid ||
		    (reply->err != ZK_OK && reply->err != ZK_NO_NODE);
	if (reply->err == ZK_OK && call->wait.kind != WAIT_TREE) {
		struct wire_get_data_response node = call_decode_node(call, reply, reply->op);
		over |= (call->wait.kind == WAIT_DATA ? node.stat.mzxid : node.stat.pzxid) > since;
		since = reply->zxid; /* the Stat vouches for the time before */
	}
	if (over) {
		resume(call);
		return;
	}
	call->on_event = on_event;
	call_watch(call, call->wait.kind == WAIT_TREE, since, on_watching);
}

void call_wait_for_change(struct call *call, enum wait_kind kind, call_step_fn *then)
{
	int64_t wait_ms = WAIT_DEFAULT_MS;
	call->wait.index = -1;
	if (!call_number(call, "index", 0, INT64_MAX, &call->wait.index) ||
		!call_duration(call, "wait", 0, API_WAIT_MAX_MS, &wait_ms))
		return;
	if (call->wait.index < 0) {
		then(call);
		return;
	}
	call->wait.kind = (int)kind;
	call->wait.then = then;
	/* The index may come from a member that is further ahead. */
	call->sync |= call->wait.index > call->api->zxid;
	call->on_stop = stop_waiting;
	port_wait_block(&call->waiting, wait_ms);
	call_borrow_node(call, WIRE_OP_GET_DATA, rt_slice_str(call->path), on_probed);
}
