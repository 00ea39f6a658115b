/* A single barrier is a node that is there or not. */
#include <pando/barrier.h>
#include <stdlib.h>
#include <string.h>

#include "recipes/rc_int.h"

int pando_barrier_set_async(
	struct pando *c, const char *path, int timeout_ms, pando_result_fn *done, void *arg)
{
	return rc_keep_async(c, path, timeout_ms, done, arg);
}

int pando_barrier_set(struct pando *c, const char *path, int timeout_ms)
{
	return rc_wait_path(c, pando_barrier_set_async, path, timeout_ms);
}

int pando_barrier_lift_async(
	struct pando *c, const char *path, int timeout_ms, pando_result_fn *done, void *arg)
{
	return rc_delete_async(c, path, timeout_ms, done, arg);
}

int pando_barrier_lift(struct pando *c, const char *path, int timeout_ms)
{
	return rc_wait_path(c, pando_barrier_lift_async, path, timeout_ms);
}

struct lifting {
	struct rc_op op;
	char *path;
	int64_t czxid; /* of the barrier that it waits at; 0 before */
};

static void lifting_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct lifting *l = (struct lifting *)rc_op_answered(arg, reply);
	if (l == NULL)
		return;
	if (reply->result != PANDO_OK)
		rc_op_finish(&l->op, reply->result == PANDO_NO_NODE ? PANDO_OK : reply->result);
	else if (l->czxid != 0 && l->czxid != reply->stat->czxid)
		rc_op_finish(&l->op, PANDO_OK); /* lifted and set again */
	else
		l->czxid = reply->stat->czxid;
}

static void lifting_look(struct rc_op *op)
{
	struct lifting *l = (struct lifting *)op;
	rc_op_sent(op,
		pando_get_async(op->client, l->path, op->watch, PANDO_FOREVER, lifting_seen, op));
}

static void lifting_clean(struct rc_op *op) { free(((struct lifting *)op)->path); }

int pando_barrier_wait_async(
	struct pando *c, const char *path, int timeout_ms, pando_result_fn *done, void *arg)
{
	if (!rc_path_ok(path))
		return PANDO_INVALID;
	struct lifting *l = calloc(1, sizeof *l);
	if (l == NULL || (l->path = strdup(path)) == NULL) {
		free(l);
		return PANDO_NO_MEMORY;
	}
	l->op = (struct rc_op){
		.client = c, .look = lifting_look, .clean = lifting_clean, .done = done, .arg = arg
	};
	return rc_op_start(&l->op, timeout_ms);
}

int pando_barrier_wait(struct pando *c, const char *path, int timeout_ms)
{
	return rc_wait_path(c, pando_barrier_wait_async, path, timeout_ms);
}
