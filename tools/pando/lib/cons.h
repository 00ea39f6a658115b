/* The reply to the four-letter command cons, from pandod or ZooKeeper. */
#ifndef PANDO_TOOL_CONS_H
#define PANDO_TOOL_CONS_H

#include "common/policy/policy.h"
#include "tools/pando/lib/four.h"

enum { CONS_CLIENT_SIZE = 100, CONS_ROLES_SIZE = 40 };

/* One connection. What its line does not have is zero or empty, and texts are cut to size. */
struct cons_line {
	char client[CONS_CLIENT_SIZE]; /* ADDRESS:PORT */
	char last_op[24];
	char roles[CONS_ROLES_SIZE];       /* those that have limits */
	char account[POLICY_NAME_MAX + 1]; /* of its session, if the caller may know it */
	char refused_by[32];               /* a setting, or "role" */
	int64_t session_id, since_ms, timeout_ms, received, sent, delay_ms;
	int64_t watch_percent; /* of its limit; a server shows it only if it is high */
	bool has_session;
	bool has_old_password; /* user passwd --drop-old would end its session */
	bool is_http;     /* a caller of an HTTP port; with the port 0, an address's recent calls */
	bool is_admitted; /* access close would not shut it out */
};

/* Reads the next connection from an offset in the reply, which starts at 0. False at the end. */
bool cons_next(const struct four *reply, size_t *inout_offset, struct cons_line *ret);
/* Prints a session's account for a table. */
void cons_show_account(struct out *o, const char *account, bool has_old_password);

#endif
