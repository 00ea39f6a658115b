/* A fenced write in one call. Both of its multis are built at the start, so whichever is applied is fenced by the
 * tenure in which the call was made, and never by a later one of the same grant. */
#include <stdlib.h>

#include "recipes/grant_int.h"

struct fenced_write {
	struct rc_op op;
	struct pando_multi *set, *create;
	bool missing; /* the node did not exist at the last attempt */
};

static void on_reply(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct fenced_write *w = (struct fenced_write *)rc_op_answered(arg, reply);
	if (w == NULL)
		return;
	int result = reply->result;
	if (result == (w->missing ? PANDO_NODE_EXISTS : PANDO_NO_NODE)) {
		w->missing = !w->missing;
		w->op.look(&w->op);
	} else {
		rc_op_finish(&w->op, result);
	}
}

static void attempt(struct rc_op *op)
{
	struct fenced_write *w = (struct fenced_write *)op;
	const struct pando_multi *m = w->missing ? w->create : w->set;
	rc_op_sent(op, pando_multi_run_async(op->client, m, rc_op_left(op), on_reply, w));
}

static void clean(struct rc_op *op)
{
	struct fenced_write *w = (struct fenced_write *)op;
	pando_multi_free(w->set);
	pando_multi_free(w->create);
}

struct write_call {
	struct pando_grant *grant;
	const int64_t *fence; /* NULL: that of the present tenure */
	const char *path;
	const void *data;
	size_t data_len;
	int timeout_ms;
};

static int start(struct pando *c, void *what, pando_result_fn *done, void *arg)
{
	const struct write_call *call = what;
	int refusal = grant_may_fence(call->grant, call->fence);
	if (refusal != PANDO_OK)
		return pando_state(c) == PANDO_STATE_CLOSED ? PANDO_CLOSED : refusal;
	struct fenced_write *w = calloc(1, sizeof *w);
	if (w == NULL)
		return PANDO_NO_MEMORY;
	w->op = (struct rc_op){
		.client = c, .look = attempt, .clean = clean, .done = done, .arg = arg
	};
	/* Running a multi reports what went wrong in building it. */
	w->set = pando_multi_new(c);
	if (w->set != NULL) {
		grant_check(call->grant, w->set);
		pando_multi_set(w->set, call->path, call->data, call->data_len, PANDO_ANY_VERSION);
	}
	w->create = pando_multi_new(c);
	if (w->create != NULL) {
		const struct pando_node node = {
			.data = call->data, .data_len = call->data_len, .acl = call->grant->acl
		};
		grant_check(call->grant, w->create);
		pando_multi_create(w->create, call->path, &node);
	}
	return rc_op_start_writing(&w->op, call->timeout_ms);
}

static int write_async(struct write_call call, pando_result_fn *done, void *arg)
{
	if (call.grant == NULL || call.timeout_ms < PANDO_FOREVER)
		return PANDO_INVALID;
	PANDO_GUARD(call.grant->client);
	return guard.result ?: start(call.grant->client, &call, done, arg);
}

static int write_and_wait(struct write_call call)
{
	if (call.grant == NULL || call.timeout_ms < PANDO_FOREVER)
		return PANDO_INVALID;
	return rc_wait(call.grant->client, start, &call);
}

int pando_fenced_set_async(struct pando_grant *g, const char *path, const void *data,
	size_t data_len, int timeout_ms, pando_result_fn *done, void *arg)
{
	return write_async(
		(struct write_call){ g, NULL, path, data, data_len, timeout_ms }, done, arg);
}

int pando_fenced_set(
	struct pando_grant *g, const char *path, const void *data, size_t data_len, int timeout_ms)
{
	return write_and_wait((struct write_call){ g, NULL, path, data, data_len, timeout_ms });
}

int pando_fenced_set_token_async(struct pando_grant *g, int64_t fence, const char *path,
	const void *data, size_t data_len, int timeout_ms, pando_result_fn *done, void *arg)
{
	return write_async(
		(struct write_call){ g, &fence, path, data, data_len, timeout_ms }, done, arg);
}

int pando_fenced_set_token(struct pando_grant *g, int64_t fence, const char *path, const void *data,
	size_t data_len, int timeout_ms)
{
	return write_and_wait((struct write_call){ g, &fence, path, data, data_len, timeout_ms });
}
