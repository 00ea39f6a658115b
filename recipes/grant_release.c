/* A release that waits for the server. It only follows the removals that pando_grant_drop starts anyway, so its
 * timeout or a refusal does not end them. */
#include <stdlib.h>

#include "recipes/grant_int.h"

struct grant_release {
	struct rc_op op;
	struct pando_grant *grant;
	struct grant_release *next;
};

void grant_sweeps_changed(struct rc_refs *owner)
{
	struct pando_grant *g = (struct pando_grant *)owner;
	int result = g->sweeps.result;
	pthread_mutex_lock(&g->mutex);
	g->release_refusal = g->sweeps.pending > 0 ? result : PANDO_OK;
	pthread_mutex_unlock(&g->mutex);
	if (g->sweeps.pending > 0 && result == PANDO_OK)
		return;
	for (struct grant_release *release = g->releases; release != NULL; release = release->next)
		rc_op_finish_soon(&release->op, result);
}

static void begin(struct rc_op *op)
{
	struct grant_release *release = (struct grant_release *)op;
	struct pando_grant *g = release->grant;
	release->next = g->releases;
	g->releases = release;
	if (g->sweeps.pending == 0)
		rc_op_finish(op, g->sweeps.result);
}

static void on_ending(struct rc_op *op, int result)
{
	struct grant_release *release = (struct grant_release *)op;
	struct grant_release **link = &release->grant->releases;
	while (*link != NULL && *link != release)
		link = &(*link)->next;
	if (*link != NULL)
		*link = release->next;
}

static void clean(struct rc_op *op) { rc_unref(&((struct grant_release *)op)->grant->refs); }

int pando_grant_release_async(
	struct pando_grant *g, int timeout_ms, pando_result_fn *done, void *arg)
{
	if (g == NULL || timeout_ms < PANDO_FOREVER)
		return PANDO_INVALID;
	GRANT_GUARD_FOR_DROP(g);
	pando_grant_drop(g);
	struct grant_release *release = calloc(1, sizeof *release);
	if (release == NULL)
		return PANDO_NO_MEMORY;
	rc_ref(&g->refs);
	release->grant = g;
	release->op = (struct rc_op){ .client = g->client,
		.look = begin,
		.ending = on_ending,
		.clean = clean,
		.done = done,
		.arg = arg };
	return rc_op_start(&release->op, timeout_ms);
}

struct release_call {
	struct pando_grant *grant;
	int timeout_ms;
};

static int start_call(struct pando *c, void *what, pando_result_fn *done, void *arg)
{
	const struct release_call *call = what;
	return pando_grant_release_async(call->grant, call->timeout_ms, done, arg);
}

int pando_grant_release(struct pando_grant *g, int timeout_ms)
{
	if (g == NULL || timeout_ms < PANDO_FOREVER)
		return PANDO_INVALID;
	int result = pando_may_wait(g->client);
	if (result == PANDO_OK)
		return rc_wait(g->client, start_call, &(struct release_call){ g, timeout_ms });
	pando_grant_drop(g);
	return result;
}
