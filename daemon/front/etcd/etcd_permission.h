/* etcd's permissions are on ranges of keys, and a role's grants on subtrees or ranges. These translate exactly. */
#ifndef PANDO_ETCD_PERMISSION_H
#define PANDO_ETCD_PERMISSION_H

#include "common/policy/policy.h"
#include "daemon/front/etcd/etcd_codec.h"

/* A grant, without its role and rights, on exactly the keys of the range: on a subtree if there is one, which every
 * feature version knows. Its texts are the arguments, or in the arena. policy_check_range may refuse its keys. */
struct policy_rule permission_grant(
	struct arena *arena, struct rt_slice root, struct rt_slice key, struct rt_slice end);
/* The rights that a type of permission stands for; 0 for an unknown type. */
uint32_t permission_rights(Etcdserverpb__Permission__Type type);
/* Translates a grant into a permission. NULL if it gives no right on any key. */
Etcdserverpb__Permission *permission_of_grant(
	struct arena *arena, struct rt_slice root, const struct policy_rule *grant);

#endif
