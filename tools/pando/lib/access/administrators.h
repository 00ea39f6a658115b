/* Whom a policy makes an administrator. */
#ifndef PANDO_TOOL_ADMINISTRATORS_H
#define PANDO_TOOL_ADMINISTRATORS_H

#include "common/policy/policy_draft.h"
#include "tools/pando/lib/tree/path_set.h"

/* Whether a binding to this SCHEME:ID can give the rights s and b. */
bool administrators_may_include(struct rt_slice identity);
/* Whether the role has the right s. */
bool administrators_have_role(const struct policy_draft *roles, struct rt_slice role);
/* The identities that have the right s or b, whichever is given, in order and each once; for path_list_done. */
struct path_list administrators_with(const struct policy_draft *roles, uint32_t right);

#endif
