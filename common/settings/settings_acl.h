/* The ACL of a history record. A record holds copies of layers, so its readers must be readers of all those layers. */
#ifndef PANDO_SETTINGS_ACL_H
#define PANDO_SETTINGS_ACL_H

#include <pando/types.h>

/* What several ACLs have in common. Zeroed, it restricts nobody. */
struct common_acl {
	struct pando_acl *entries; /* NULL while everybody may read */
	bool is_mixed;             /* the ACLs had different readers */
};

void common_acl_done(struct common_acl *a);
/* Takes one more ACL into account. One that lets everybody read changes nothing. False without memory. */
bool common_acl_add(struct common_acl *a, const struct pando_acl *list);
/* Whether the server has withheld a digest's hash, as it does from a caller without the admin permission. */
bool acl_is_masked(const struct pando_acl *list);

/* The list for a new node, for free(); it points into `a`, whose entries must not be NULL. Masked entries cannot be
 * copied. With `has_login`, the caller's own identities take their place. NULL without memory. */
struct pando_acl *common_acl_list(const struct common_acl *a, bool has_login);

#endif
