/* Warnings where accounts, roles and ACLs disagree. None of them fails a command: the missing half may come next. */
#ifndef PANDO_TOOL_CROSS_CHECK_H
#define PANDO_TOOL_CROSS_CHECK_H

#include "common/accounts/accounts_draft.h"
#include "common/policy/access.h"
#include "tools/pando/lib/access/roles.h"

/* users_read without a message. ret->accounts is NULL if they cannot be read. */
void cross_read_accounts(struct app *a, struct accounts_draft *ret);
/* Whether SCHEME:ID is that of an account which does not exist. False if `all` is NULL. */
bool cross_lacks_account(const struct accounts *all, struct rt_slice identity);
/* The opposite, with a warning. */
bool cross_check_identity(struct app *a, const struct accounts *all, struct rt_slice identity);
/* Appends SCHEME:ID as a connection has it, and the digest identities of its account, if it has one. */
void cross_put_identities(const struct accounts *all, struct rt_slice identity, struct rt_buf *out);
/* Appends one identity, without those of its account. */
void cross_put_identity(struct rt_buf *out, struct rt_slice scheme, struct rt_slice id);
/* The name of the account with that SCHEME:ID if it has a password; otherwise empty. */
struct rt_slice cross_name_with_password(const struct accounts *all, struct rt_slice identity);
/* Whether an identity could be the digest of a password of that name, which only a login with it would match. */
bool cross_may_be_own_digest(const struct accounts *all, struct rt_slice name,
	struct rt_slice scheme, struct rt_slice id);
/* A caller with these identities and their roles. It borrows both arguments. */
struct access_caller cross_caller(const struct rt_buf *identities, const struct policy *policy);
/* access_decide for an ACL as clients have it. */
bool cross_decide(const struct access *request, uint32_t perms, const struct pando_acl *acl);

/* Checks the accounts that a role, or with NULL each role, is bound to, and the ACLs where its grants begin. With an
 * identity, only that binding. */
void cross_check_roles(struct app *a, const char *role, const char *identity);
/* Names the accounts that can do nothing, because roles are enforced and they have none. */
void cross_check_accounts(struct app *a, const struct accounts_draft *users);

#endif
