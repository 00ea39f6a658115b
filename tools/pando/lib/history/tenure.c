#include "tools/pando/lib/history/tenure.h"

#include <string.h>

#include "common/locks/rc_places.h"
#include "common/text/path.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/lib/history/history_query.h"

enum { CHANGES_MAX = 10000, FIRST_PAGE = 4 };

static bool has_history(struct app *a) { return pando_features(a->main.client) & PANDO_HISTORY; }

static bool is_lease(struct tenure t) { return rc_place_of(t.node).mark == RC_LEASE; }

/* The directory in which it has waited, for rt_free. */
static char *queue_of(struct tenure t)
{
	struct rt_slice dir = path_parent(rt_slice_str(t.node));
	size_t size = strlen(t.node) + sizeof RC_GATE;
	char *path = rt_alloc(size);
	if (is_lease(t))
		dir = path_parent(dir);
	(void)snprintf(path, size, "%.*s%s", (int)dir.len, (const char *)dir.p,
		is_lease(t) ? "/" RC_GATE : "");
	return path;
}

static struct pando_history_query changes_since_joining(struct tenure t, const char *queue)
{
	return (struct pando_history_query){ .path = queue,
		.scope = PANDO_SCOPE_CHILDREN,
		.from = { t.czxid, 0 },
		.limit = FIRST_PAGE };
}

void tenure_prefetch_began(struct app *a, struct tenure t)
{
	AUTO(rt_freep) char *queue = queue_of(t);
	if (has_history(a))
		history_prefetch(a, changes_since_joining(t, queue), false);
}

/* A semaphore's contender leaves the queue when its lease is granted. Any other waits for older contenders. */
static bool had_to_wait_for(struct tenure t, const struct pando_change *change)
{
	const struct pando_past_node *gone = change->before;
	if (change->kind != PANDO_CHANGE_DELETED || gone->stat->czxid >= t.czxid)
		return false;
	if (is_lease(t))
		return gone->stat->ephemeral_owner == t.owner;
	return gone->stat->ephemeral_owner != 0 &&
	       (rc_place_of(t.node).mark != RC_SHARED || rc_place_of(gone->path).mark != RC_SHARED);
}

int64_t tenure_began_ms(struct app *a, struct tenure t)
{
	if (!has_history(a))
		return 0;
	AUTO(rt_freep) char *queue = queue_of(t);
	struct history_scan scan = { changes_since_joining(t, queue), .optional = true,
		.may_be_denied = true, .is_local = true };
	const struct pando_change *change = NULL;
	int64_t began_ms = t.joined_ms;
	bool is_known = false;
	/* Of the nodes that it found there, those that are left; negative while unknown. */
	int older = -1;
	for (int i = 0; i < CHANGES_MAX && !is_known && history_next(a, &scan, &change) == OK;
		i++) {
		if (change == NULL) {
			is_known = scan.page != NULL && scan.page->stop == PANDO_STOP_END;
			break;
		}
		if (had_to_wait_for(t, change)) {
			began_ms = change->time_ms;
			is_known = is_lease(t);
		}
		if (change->kind == PANDO_CHANGE_CREATED && strcmp(change->path, t.node) == 0)
			older = change->child_count - 1;
		else if (change->kind == PANDO_CHANGE_DELETED &&
			 change->before->stat->czxid < t.czxid)
			older--;
		is_known |= older == 0;
		scan.query.limit = FIRST_PAGE + i; /* so that pages double */
	}
	app_forget(a);
	is_known = is_known && scan.hidden == 0;
	history_scan_done(&scan);
	return is_known ? began_ms : 0;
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
