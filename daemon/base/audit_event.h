/* An event for the audit log (daemon/audit), other than a write that succeeded: those come from the feed.
 * Everything it points to needs to live only for the call that takes it. */
#ifndef PANDO_BASE_AUDIT_EVENT_H
#define PANDO_BASE_AUDIT_EVENT_H

#include "schema/runtime/rt_codec.h"

/* Each kind has a budget of lines of its own, so that a flood of one cannot hide another. */
enum audit_kind {
	AUDIT_LOGIN,
	AUDIT_SUPER_LOGIN,
	AUDIT_LOGIN_FAILED,
	AUDIT_DENIED,
	AUDIT_DRY_RUN, /* roles would have denied it */
	AUDIT_WRITE_FAILED,
	AUDIT_ADMIN,
	AUDIT_KINDS
};

struct audit_event {
	enum audit_kind kind;
	const char *operation;  /* NULL: the name of `op` */
	int32_t op;             /* enum wire_op */
	const char *result;     /* NULL: as the kind implies */
	int32_t err;            /* a ZK_ code, or 0 */
	const char *reason;     /* or NULL; never a client's text */
	const char *scheme;     /* of a login, or NULL */
	struct rt_slice path;   /* or null */
	struct rt_slice detail; /* or null */

	int64_t session_id;       /* or 0 */
	struct rt_vec identities; /* encoded disk_identity; hashes are removed later */
	struct rt_slice address;  /* null: the `ip` among the identities, if there is one */
	bool http;
	const char *keys_api; /* as in feed_entry */
};

/* What the audit log asks of writes that grow the tree. */
enum audit_pressure {
	AUDIT_KEEPS_UP,
	AUDIT_BEHIND,      /* they wait, for a few seconds at most */
	AUDIT_UNAVAILABLE, /* they are refused */
};

/* Where events go. `record` is NULL while there is no audit log; it does not block. */
struct audit_recorder {
	void (*record)(void *arg, const struct audit_event *event);
	void *arg;
};

/* Records the event if there is an audit log. */
static inline void audit_record(const struct audit_recorder *to, const struct audit_event *event)
{
	if (to->record != NULL)
		to->record(to->arg, event);
}

#endif
