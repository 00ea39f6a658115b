#include "tools/pando/lib/history/tenure.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/lib/history/history_query.h"

static bool has_history(struct app *a) { return pando_features(a->main.client) & PANDO_HISTORY; }

static struct pando_history_query changes_since_joining(struct tenure t, const char *queue)
{
	return (struct pando_history_query){ .path = queue,
		.scope = PANDO_SCOPE_CHILDREN,
		.from = { t.czxid, 0 },
		.limit = PAST_BEGAN_FIRST_PAGE };
}

void tenure_prefetch_began(struct app *a, struct tenure t)
{
	AUTO(rt_freep) char *queue = past_began_queue(t);
	if (has_history(a) && !past_began_of(t).is_known)
		history_prefetch(a, changes_since_joining(t, queue), false);
}

int64_t tenure_began_ms(struct app *a, struct tenure t)
{
	struct past_began began = past_began_of(t);
	if (began.is_known || !has_history(a))
		return has_history(a) ? began.time_ms : 0;
	AUTO(rt_freep) char *queue = past_began_queue(t);
	struct history_scan scan = { changes_since_joining(t, queue), .optional = true,
		.may_be_denied = true, .is_local = true };
	const struct pando_change *change = NULL;
	for (int i = 0; i < PAST_BEGAN_CHANGES_MAX && !began.is_known &&
			history_next(a, &scan, &change) == OK;
		i++) {
		if (change == NULL) {
			began.is_known = scan.page != NULL && scan.page->stop == PANDO_STOP_END;
			break;
		}
		past_began_take(&began, change);
		scan.query.limit = PAST_BEGAN_FIRST_PAGE + i; /* so that pages double */
	}
	app_forget(a);
	bool is_known = began.is_known && scan.hidden == 0;
	history_scan_done(&scan);
	return is_known ? began.time_ms : 0;
}

void tenure_json(struct out *o, int64_t began_ms)
{
	char text[32];
	text_time(text, began_ms, true);
	js_put_str(o, "heldSince", began_ms != 0 ? text : NULL);
}

static struct pando_history_query creation_of(struct tenure t)
{
	return (struct pando_history_query){
		.path = t.node, .from = { t.czxid, 0 }, .to = position_after(t.czxid)
	};
}

void tenure_prefetch_name(struct app *a, struct tenure t)
{
	if (has_history(a))
		history_prefetch(a, creation_of(t), false);
}

void tenure_name(struct app *a, struct tenure t, char *ret_text, size_t size)
{
	struct history_scan scan = { creation_of(t), .optional = true, .may_be_denied = true,
		.is_local = true };
	const struct pando_change *change = NULL;
	bool has_address = has_history(a) && history_next(a, &scan, &change) == OK &&
			   change != NULL && change->address != NULL;
	app_forget(a);
	AUTO(rt_freep)
	char *owner = t.owner != 0 ? rt_format("session 0x%llx", (unsigned long long)t.owner)
				   : rt_strdup("no session");
	(void)snprintf(ret_text, size, "%s%s%s", owner, has_address ? " from " : "",
		has_address ? change->address : "");
	history_scan_done(&scan);
}
