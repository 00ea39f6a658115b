/* Solr and kazoo put the digest of their password into ACLs, which a new password does not match. */
#ifndef PANDO_TOOL_OWN_DIGESTS_H
#define PANDO_TOOL_OWN_DIGESTS_H

#include "tools/pando/lib/access/cross_check.h"

/* Searches ACLs and roles for digest identities that have an existing account's name and are not mapped, other than
 * that of its new password. Warns of each with the remedy, and sets *ret_count. OK, or a status after a message. */
[[nodiscard]] int own_digests_warn(struct app *a, const struct accounts *all, const char *name,
	struct rt_slice password, size_t *ret_count);

#endif
