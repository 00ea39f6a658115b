/* Blocking queries. One waits with a watch that only signals, and then reads again. */
#include "daemon/front/consul/consul_int.h"

/* At most one read is under way: a later reason to read is covered by query.is_over, or by the
 * revision from which that read has the call wait again. */
static void wake(struct consul_call *call, const struct keys_notice *notice)
{
	consul_step_fn *read_again = call->read_again;
	consul_query_wake(&call->query, notice);
	call->read_again = NULL;
	if (read_again != NULL) {
		port_cancel(&call->request);
		read_again(call);
	}
}

static void on_timer(evutil_socket_t fd, short what, void *arg) { wake(arg, NULL); }

bool consul_drain(struct consul *consul)
{
	if (consul == NULL)
		return true;
	rt_list_each (&consul->calls, link, next)
		wake(rt_list_entry(link, struct consul_call, link), NULL);
	return rt_list_empty(&consul->calls);
}

static void start_timer(struct consul_call *call, int64_t ms)
{
	struct timeval after = http_timeval(ms);
	MUST(evtimer_assign(&call->timer, http_event_base(call->consul->server), on_timer, call) ==
		0);
	MUST(evtimer_add(&call->timer, &after) == 0);
}

void consul_pause(struct consul_call *call, int64_t ms, consul_step_fn *read_again)
{
	call->read_again = read_again;
	start_timer(call, ms < call->wait_ms ? ms : call->wait_ms);
}

static void on_notice(void *arg, const struct keys_header *header, const struct keys_notice *notice)
{
	wake(arg, notice);
}

/* The member may have installed a snapshot, or lost its leader. The next read shows which. */
static void on_lost(void *arg, int32_t err) { wake(arg, NULL); }

static void on_watching(struct port_request *request, struct port_reply *reply)
{
	if (!port_reply_is_ok(reply))
		consul_reply_failure(rt_list_entry(request, struct consul_call, request), reply);
}

void consul_wait(struct consul_call *call, int64_t revision, consul_step_fn *read_again)
{
	static const struct port_watcher_hooks hooks = { on_notice, on_lost };
	ASSERT(!call->query.is_over && call->read_again == NULL);
	if (call->watcher == NULL) {
		call->watcher = port_watcher_new(call->login, &hooks, call);
		start_timer(call, call->wait_ms);
	}
	struct rt_buf end, body;
	rt_buf_init(&end, SIZE_MAX);
	rt_buf_init(&body, SIZE_MAX);
	PORT_PUT(&body, keys_watch_request, .space = consul_space(call),
		.span = consul_span(call->op.key, call->op.verb == CONSUL_GET_TREE, &end),
		.start_revision = revision + 1, .flags = KEYS_WATCH_FLAG_SIGNAL);
	call->read_again = read_again;
	port_watcher_send(call->watcher, WIRE_OP_PANDO_KEYS_WATCH, consul_slice(&body),
		&call->request, on_watching);
	rt_buf_done(&end);
	rt_buf_done(&body);
}
