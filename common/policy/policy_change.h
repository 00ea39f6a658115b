/* What a change of the access policy means, in words. */
#ifndef PANDO_POLICY_CHANGE_H
#define PANDO_POLICY_CHANGE_H

#include "common/policy/policy.h"

/* Appends a phrase for each difference, such as "user:bob got the role ops (rw on /app)", with `separator` between
 * them. They show no hash, but users' other text as it is. A text that is no policy counts as one without roles. */
void policy_describe_change(
	struct rt_slice before, struct rt_slice after, const char *separator, struct rt_buf *out);

#endif
