/* The calls of <pando/history.h>. */
#include "libclient/core/cl_history.h"
#include "libclient/sync/sy_int.h"

struct history_call {
	pando_history_fn *done;
	void *arg;
};

static void history_done(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct history_call call = *(struct history_call *)arg;
	struct pando_history *history = NULL;
	cl_release(arg);
	int result = cl_history_decode(&c->config, reply, &history);
	call.done(c, result, history, call.arg);
}

static int may_start(struct pando *c, pando_history_fn *done)
{
	return handle_check(c)
		       ?: c->cl == NULL ? PANDO_WRONG_TIME
		  : done == NULL        ? PANDO_INVALID
					: 0;
}

static int start(
	struct pando *c, struct cl_request *r, int timeout_ms, pando_history_fn *done, void *arg)
{
	struct history_call *call = cl_alloc(sizeof *call);
	if (call == NULL) {
		cl_request_free(r);
		return PANDO_NO_MEMORY;
	}
	*call = (struct history_call){ done, arg };
	int err = call_start(c, r, timeout_ms, history_done, call);
	if (err != 0)
		cl_release(call);
	return err;
}

static int may_block(struct pando *c, struct pando_history **ret_history)
{
	if (ret_history == NULL)
		return PANDO_INVALID;
	*ret_history = NULL;
	return pando_may_wait(c);
}

static int block(
	struct pando *c, struct cl_request *r, int timeout_ms, struct pando_history **ret_history)
{
	struct pando_reply *reply = NULL;
	pando_ref(c); /* another thread may close it meanwhile, and decoding needs its chroot */
	int err = call_wait(c, r, timeout_ms, &reply)
			  ?: cl_history_decode(&c->config, reply, ret_history);
	pando_reply_free(reply);
	pando_unref(c);
	return err;
}

int pando_history_status(
	struct pando *c, int64_t time_ms, int timeout_ms, struct pando_history **ret_history)
{
	struct cl_request *r;
	int err = may_block(c, ret_history) ?: cl_make_history_status(&c->config, time_ms, &r);
	return err ?: block(c, r, timeout_ms, ret_history);
}

int pando_history_status_async(
	struct pando *c, int64_t time_ms, int timeout_ms, pando_history_fn *done, void *arg)
{
	struct cl_request *r;
	int err = may_start(c, done) ?: cl_make_history_status(&c->config, time_ms, &r);
	return err ?: start(c, r, timeout_ms, done, arg);
}

int pando_history_changes(struct pando *c, const struct pando_history_query *query, int timeout_ms,
	struct pando_history **ret_history)
{
	struct cl_request *r;
	int err = may_block(c, ret_history) ?: cl_make_history_changes(&c->config, query, &r);
	return err ?: block(c, r, timeout_ms, ret_history);
}

int pando_history_changes_async(struct pando *c, const struct pando_history_query *query,
	int timeout_ms, pando_history_fn *done, void *arg)
{
	struct cl_request *r;
	int err = may_start(c, done) ?: cl_make_history_changes(&c->config, query, &r);
	return err ?: start(c, r, timeout_ms, done, arg);
}

int pando_history_nodes(struct pando *c, const struct pando_history_query *query, int timeout_ms,
	struct pando_history **ret_history)
{
	struct cl_request *r;
	int err = may_block(c, ret_history) ?: cl_make_history_nodes(&c->config, query, &r);
	return err ?: block(c, r, timeout_ms, ret_history);
}

int pando_history_nodes_async(struct pando *c, const struct pando_history_query *query,
	int timeout_ms, pando_history_fn *done, void *arg)
{
	struct cl_request *r;
	int err = may_start(c, done) ?: cl_make_history_nodes(&c->config, query, &r);
	return err ?: start(c, r, timeout_ms, done, arg);
}

int pando_set_command(
	struct pando *c, const char *verb, uint32_t origin, const struct pando_command *resumed)
{
	struct cl_request *r;
	int err = handle_check(c) ?: c->cl == NULL ? PANDO_WRONG_TIME : 0;
	err = err ?: cl_make_command(&c->config, verb, origin, resumed, &r);
	return err ?: call_start(c, r, 0, NULL, NULL);
}
