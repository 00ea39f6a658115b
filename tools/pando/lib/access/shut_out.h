/* Whom a change of access shuts out. The servers' own decision is asked before and after it, for each account and each
 * identity that has a role. */
#ifndef PANDO_TOOL_SHUT_OUT_H
#define PANDO_TOOL_SHUT_OUT_H

#include "tools/pando/lib/access/cross_check.h"

/* These warn after a change of the roles, or of the accounts' digest identities. */
void shut_out_by_roles(struct app *a, const struct policy *before, const struct policy *after);
void shut_out_by_accounts(struct app *a, const struct accounts *before);

/* Reads an ACL that is about to change. NULL unless the caller is the super user, who alone can read the roles. */
struct ask *shut_out_read_acl(struct app *a, const char *path);
/* Warns of those whom the node's new ACL shuts out, and frees `before`, which may be NULL. */
void shut_out_by_acl(struct app *a, const char *path, bool is_recursive, struct ask *before);

#endif
