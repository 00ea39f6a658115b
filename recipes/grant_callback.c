/* A grant's callbacks, and the drops that meet one. A program sets a flag when the grant is taken, and clears it after
 * its drop, so a drop must not overtake a callback. But the callback may need a lock that the dropping thread holds.
 * Therefore the drop waits, though not for long. */
#include <stdio.h>

#include "recipes/grant_int.h"

enum { CALLBACK_PATIENCE_MS = 100 };

static void set_quiet(struct pando_grant *g, bool is_quiet)
{
	pthread_mutex_lock(&g->mutex);
	g->callback.is_quiet = is_quiet;
	g->callback.node = NULL;
	pthread_cond_broadcast(&g->callback.changed);
	pthread_mutex_unlock(&g->mutex);
}

void grant_callback_begins(struct pando_grant *g)
{
	rc_ref(&g->refs);
	if (g->callback.depth++ == 0)
		set_quiet(g, false);
}

void grant_callback_ended(struct pando_grant *g)
{
	if (--g->callback.depth == 0)
		set_quiet(g, true);
	if (g->callback.was_overtaken) {
		char message[400];
		g->callback.was_overtaken = false;
		(void)snprintf(message, sizeof message,
			"%.200s was dropped while its callback ran, after a wait of %d ms, so the event may "
			"have been stale; do not drop under a lock that the callback takes",
			g->path, CALLBACK_PATIENCE_MS);
		pando_guard_log(g->client, PANDO_LOG_WARNING, message);
	}
	rc_unref(&g->refs);
}

struct pando_guard grant_guard_for_drop(struct pando_grant *g)
{
	struct pando_guard guard = pando_guard_enter(g->client);
	if (guard.client == NULL || g->callback.depth == 0 || pando_may_wait(g->client) != PANDO_OK)
		return guard;

	bool may_wait = rc_visits == 0 && !pando_guard_is_in_callback();
	int64_t until_ms = pando_now(g->client) + CALLBACK_PATIENCE_MS;
	while (may_wait && g->callback.depth > 0 && !g->callback.was_overtaken) {
		pando_guard_leave(&guard);
		int left_ms = (int)(until_ms - pando_now(g->client));
		bool in_time = left_ms > 0 && rc_wait_until(&g->mutex, &g->callback.changed,
						      &g->callback.is_quiet, left_ms);
		guard = pando_guard_enter(g->client);
		g->callback.was_overtaken |= !in_time && g->callback.depth > 0;
	}

	/* The name stays in place until the client's thread has joined a line again, which is after the callback. */
	pthread_mutex_lock(&g->mutex);
	if (g->callback.depth > 0 && g->node != NULL)
		g->callback.node = g->node;
	pthread_mutex_unlock(&g->mutex);
	return guard;
}

const char *grant_node_for_caller(const struct pando_grant *g)
{
	return g->node == NULL && pando_may_wait(g->client) == PANDO_IN_CALLBACK ? g->callback.node
										 : g->node;
}
