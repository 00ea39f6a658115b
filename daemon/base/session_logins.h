/* What a session keeps of its logins, as the feed and the state file carry it: the hashes of its passwords and tokens,
 * and then, if it has an owner, SESSION_OWNER_MARK and the owner's identities as encoded wire_acl entries. */
#ifndef PANDO_SESSION_LOGINS_H
#define PANDO_SESSION_LOGINS_H

#include "schema/runtime/rt_buf.h"

#define SESSION_OWNER_MARK '\n' /* which no hash has */

struct session_logins {
	struct rt_slice hashes, owner;
};

/* The result points into the bytes. */
static inline struct session_logins session_logins_of(struct rt_slice all)
{
	const uint8_t *mark = all.len > 0 ? memchr(all.p, SESSION_OWNER_MARK, all.len) : NULL;
	if (mark == NULL)
		return (struct session_logins){ .hashes = all };
	size_t len = (size_t)(mark - all.p);
	return (struct session_logins){ rt_slice_of(all.p, len),
		rt_slice_of(mark + 1, all.len - len - 1) };
}

#endif
