/* How long a member trusts its last contact with a leader that had a quorum. */
#ifndef PANDO_CONTACT_H
#define PANDO_CONTACT_H

#include <stdint.h>

#define CONTACT_TIMEOUT_MS 4000

/* The timeout for readiness and for callers without a session. Slow links lengthen it to what the shortest session
 * gets: see session_floor_ms in node_status. */
static inline int64_t contact_timeout_ms(int64_t session_floor_ms)
{
	return session_floor_ms / 3 > CONTACT_TIMEOUT_MS ? session_floor_ms / 3
							 : CONTACT_TIMEOUT_MS;
}

#endif
