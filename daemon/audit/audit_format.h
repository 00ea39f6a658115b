/* The fields of the audit log's lines. Each function appends a comma and whole JSON members, in ASCII
 * whatever bytes it is given. Text that is longer than `limit` bytes is cut and ends with "...". */
#ifndef PANDO_AUDIT_FORMAT_H
#define PANDO_AUDIT_FORMAT_H

#include "daemon/base/audit_event.h"
#include "daemon/base/digest_names.h"
#include "schema/runtime/rt_buf.h"

/* What is remembered from line to line to save time. Zero it. */
struct audit_format {
	struct digest_names names;
};

/* A member whose value is a string. */
void audit_put_text(struct rt_buf *out, const char *key, struct rt_slice text, size_t limit);
/* The same for the program's own text; nothing if that is NULL. */
void audit_put_word(struct rt_buf *out, const char *key, const char *word);
/* "time", in UTC. */
void audit_put_time(struct rt_buf *out, int64_t wall_ms);
/* "session"; nothing for 0. */
void audit_put_session(struct rt_buf *out, int64_t session_id);
/* "event", "operation" and "result". */
void audit_put_what(
	struct rt_buf *out, const char *event, const char *operation, const char *result);
/* The address among a connection's identities, or null. */
struct rt_slice audit_address_of(struct rt_vec identities);
/* "user": the logins among them, without hashes; nothing if there are none. */
void audit_put_users(
	struct audit_format *f, struct rt_buf *out, struct rt_vec identities, size_t limit);
/* "acl", from encoded entries, without hashes. */
void audit_put_acl(struct audit_format *f, struct rt_buf *out, struct rt_vec entries, size_t limit);
/* All of an event but its time and session. */
void audit_put_event(struct audit_format *f, struct rt_buf *out, const struct audit_event *event);
/* "event" and "result" as a kind of event implies them, for lines that count different events. */
void audit_put_kind(struct rt_buf *out, enum audit_kind kind);

#endif
