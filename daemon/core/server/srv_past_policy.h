/* The earlier policy that a shard has parsed last. Questions about the past come in runs that need the same one. */
#ifndef PANDO_SRV_PAST_POLICY_H
#define PANDO_SRV_PAST_POLICY_H

#include "daemon/core/server/srv_int.h"

/* The parsed text, which lasts until the next call, or NULL if it is no policy. Adds the bytes that it had to parse to
 * *inout_bytes, unless that is NULL. */
const struct policy *past_policy_of(struct srv *s, struct rt_slice text, size_t *inout_bytes);
/* NULL is fine. */
void past_policy_free(struct past_policy *past);

#endif
