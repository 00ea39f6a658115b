/* Blocking queries. One for a prefix waits for a signal, and reads again. One for a key is answered from its event. */
#include "daemon/front/consul/consul_int.h"

#include "schema/runtime/rt_auto.h"

static void resume(void *arg)
{
	struct consul_call *call = arg;
	if (call->wait.is_over)
		consul_query_wake(&call->query, NULL);
	port_cancel(&call->request);
	call->read_again(call);
}

bool consul_drain(struct consul *consul)
{
	if (consul == NULL)
		return true;
	rt_list_each (&consul->calls, link, next)
		port_wait_wake(&rt_list_entry(link, struct consul_call, link)->wait, true);
	return rt_list_empty(&consul->calls);
}

void consul_pause(struct consul_call *call, int64_t ms, consul_step_fn *read_again)
{
	call->read_again = read_again;
	port_wait_block(&call->wait, ms < call->wait_ms ? ms : call->wait_ms);
	port_wait_sleep(&call->wait, resume);
}

static void on_notice(void *arg, const struct keys_header *header, const struct keys_notice *notice)
{
	struct consul_call *call = arg;
	struct rt_list *loans = port_loans(call->consul->port);
	consul_query_wake(&call->query, notice);
	if (!rt_list_empty(loans) && !notice->more) {
		struct key_loan *events = rt_list_entry(loans->next, struct key_loan, link);
		key_loan_pop(events, events->count - 1);
		struct key_item last = key_loan_at(events, 0);
		/* A read at that revision would have found just this pair, and been answered with its index. */
		if (!last.deleted && (uint64_t)last.pair.mod_revision > call->query.min_index) {
			consul_answer_read(call, last.pair.mod_revision, events);
			return;
		}
	}
	port_wait_wake(&call->wait, call->query.is_over);
}

/* The member may have installed a snapshot, or lost its leader. The next read shows which. */
static void on_lost(void *arg, int32_t err)
{
	struct consul_call *call = arg;
	if (call->wait.is_blocking)
		port_wait_wake(&call->wait, true);
}

static void on_watching(struct port_request *request, struct port_reply *reply)
{
	if (!port_reply_is_ok(reply))
		consul_reply_failure(rt_list_entry(request, struct consul_call, request), reply);
}

void consul_prepare_wait(struct consul_call *call)
{
	static const struct port_watcher_hooks hooks = { on_notice, on_lost };
	if (call->query.min_index > 0 && call->watcher == NULL)
		call->watcher = port_watcher_new(call->login, &hooks, call);
}

void consul_wait(struct consul_call *call, int64_t revision, consul_step_fn *read_again)
{
	bool is_prefix = call->op.verb == CONSUL_GET_TREE;
	ASSERT(!call->query.is_over && call->watcher != NULL);
	if (!call->wait.is_blocking)
		port_wait_block(&call->wait, call->wait_ms);
	AUTO(rt_buf_done) struct rt_buf end = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf body = { .max = SIZE_MAX };
	RT_PUT(&body, keys_watch_request, .space = consul_space(call),
		.span = consul_span(call->op.key, is_prefix, &end), .start_revision = revision + 1,
		.flags = is_prefix ? KEYS_WATCH_FLAG_SIGNAL : KEYS_WATCH_FLAG_LEND);
	call->read_again = read_again;
	port_watcher_send(call->watcher, WIRE_OP_PANDO_KEYS_WATCH, rt_buf_view(&body),
		&call->request, on_watching);
	port_wait_sleep(&call->wait, resume);
}
