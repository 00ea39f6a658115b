#include "tools/pando/locks/held_since.h"

#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/history/tenure.h"
#include "tools/pando/locks/lock_view.h"

/* The wait for the lock may have ended because the server is silent, and a caller who gave -w is in a hurry. */
enum { PATIENCE_MS = 1000 };

static bool is_answered(const struct app *a, const struct ask *k)
{
	return k->answered && history_prefetch_is_answered(a);
}

static bool arrives_in_time(struct app *a, const struct ask *k)
{
	int64_t until_ms = app_now() + PATIENCE_MS;
	int r = OK;
	for (int64_t left_ms;
		r == OK && !is_answered(a, k) && (left_ms = until_ms - app_now()) > 0;)
		r = app_turn(a, (int)left_ms, -1);
	return is_answered(a, k);
}

const char *held_since_text(struct app *a, const char *path, char ret_text[HELD_SINCE_TEXT])
{
	struct lock_view view;
	ret_text[0] = '\0';
	lock_view_begin(a, path, &view);
	if (arrives_in_time(a, view.listing) && view.queue != NULL && view.queue->held > 0) {
		const struct pando_holder *h = &view.queue->holders[0];
		const struct tenure tenure = { h->node, h->fence, h->since, h->session, 0 };
		tenure_prefetch_began(a, tenure);
		int64_t began_ms = arrives_in_time(a, view.listing) ? tenure_began_ms(a, tenure)
								    : 0;
		history_prefetch_done(a);
		char time[32];
		text_time(time, began_ms ?: h->since, false);
		(void)snprintf(ret_text, HELD_SINCE_TEXT,
			began_ms != 0 ? " since %s" : " (it joined the queue at %s)", time);
	}
	lock_view_done(&view);
	return ret_text;
}
