#include "tools/pando/locks/release.h"

#include "tools/pando/cli/ask_auto.h"

static int64_t least(int64_t a, int64_t b) { return a < b ? a : b; }

/* Whether a sync, and so every earlier request, was answered before the deadline. */
static bool round_trip(struct app *a, const char *path, int64_t until_ms)
{
	AUTO(ask_freep) struct ask *k = ask_new();
	k->answered = pando_sync_async(a->main.client, path, PANDO_FOREVER, ask_done, k) !=
		      PANDO_OK;
	int r = OK;
	for (int64_t left_ms; r == OK && !k->answered && (left_ms = until_ms - app_now()) > 0;)
		r = app_turn(a, (int)left_ms, -1);
	return k->answered;
}

/* The answer to one request may lead to another: a lookup of the node's name, or a deletion that has to be repeated.
 * So it takes a second round trip on the same connection. */
static bool settle(struct app *a, const char *path, int64_t until_ms)
{
	int64_t session = pando_session_id(a->main.client), down_since_ms = -1;
	while (round_trip(a, path, until_ms)) {
		if (pando_session_id(a->main.client) != session ||
			down_since_ms == a->main.down_since_ms)
			return true;
		down_since_ms = a->main.down_since_ms;
	}
	return false;
}

void release_confirm(struct app *a, const char *path, int64_t limit_ms)
{
	struct pando *client = a->main.client;
	int64_t wait_ms = least(least(limit_ms, a->timeout_ms), pando_session_left(client));
	if (wait_ms <= 0)
		return;
	bool idle = a->idle, interrupted = app_interrupted();
	a->idle = true;
	app_calm();
	if (!settle(a, path, app_now() + wait_ms) && pando_session_left(client) > 0)
		app_warn(a,
			"%s: no server confirmed the release, so others may have to wait until this "
			"session expires, in about %lld s",
			path, (long long)(pando_session_left(client) + 999) / 1000);
	a->idle = idle;
	if (interrupted)
		app_request_stop(0);
}
