#include "tools/pando/lib/cons.h"

#include <stdlib.h>

/* The text after `name` in the fields; "" if the name is missing. */
static const char *value_of(const char *fields, const char *name)
{
	const char *at = strstr(fields, name);
	return at != NULL ? at + strlen(name) : "";
}

static int64_t number_of(const char *fields, const char *name)
{
	return strtoll(value_of(fields, name), NULL, 10);
}

/* " /ADDRESS:PORT[1](queued=0,recved=1,sent=1,sid=0x1f,...) http admitted roles=a,b delay=0" */
static bool parse(const char *line, struct cons_line *ret)
{
	const char *fields = strstr(line, "](");
	const char *end = fields != NULL ? memrchr(line, '[', (size_t)(fields - line)) : NULL;
	const char *slash = end != NULL ? memchr(line, '/', (size_t)(end - line)) : NULL;
	if (slash == NULL)
		return false;
	const char *session = value_of(fields, "sid="), *op = value_of(fields, "lop=");
	const char *roles = value_of(fields, " roles="), *limit = value_of(fields, " refused=");
	*ret = (struct cons_line){ .session_id = (int64_t)strtoull(session, NULL, 16),
		.since_ms = number_of(fields, "est="),
		.timeout_ms = number_of(fields, "to="),
		.received = number_of(fields, "recved="),
		.sent = number_of(fields, "sent="),
		.delay_ms = number_of(fields, " delay="),
		.watch_percent = number_of(fields, " watches="),
		.has_session = *session != '\0',
		.has_old_password = strstr(fields, " old-password") != NULL,
		.is_http = strstr(fields, ") http") != NULL,
		.is_admitted = strstr(fields, " admitted") != NULL };
	(void)snprintf(ret->client, sizeof ret->client, "%.*s", (int)(end - slash - 1), slash + 1);
	(void)snprintf(ret->last_op, sizeof ret->last_op, "%.*s", (int)strcspn(op, ",)"), op);
	(void)snprintf(ret->roles, sizeof ret->roles, "%.*s", (int)strcspn(roles, " "), roles);
	(void)snprintf(
		ret->refused_by, sizeof ret->refused_by, "%.*s", (int)strcspn(limit, " "), limit);
	const char *account = value_of(fields, " account=");
	(void)snprintf(
		ret->account, sizeof ret->account, "%.*s", (int)strcspn(account, " "), account);
	return true;
}

void cons_show_account(struct out *o, const char *account, bool has_old_password)
{
	out_name(o, *account != '\0' ? account : "-");
	out_str(o, has_old_password ? " (old password)" : "");
}

bool cons_next(const struct four *reply, size_t *inout_offset, struct cons_line *ret)
{
	while (*inout_offset < reply->answer.len) {
		const char *text = (const char *)reply->answer.p + *inout_offset;
		size_t len = strcspn(text, "\n");
		char line[1024];
		(void)snprintf(line, sizeof line, "%.*s", (int)len, text);
		*inout_offset += len + 1;
		if (parse(line, ret) &&
			(reply->session_id == 0 || ret->session_id != reply->session_id))
			return true;
	}
	return false;
}
