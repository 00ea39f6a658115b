/* Two encoded ACLs that clients and the server agree on. */
#ifndef PANDO_RT_ACL_H
#define PANDO_RT_ACL_H

#include "schema/runtime/rt_codec.h"

#define RT_OPEN_ENTRY                                                                              \
	"\0\0\0\x1f"                                                                               \
	"\0\0\0\5world"                                                                            \
	"\0\0\0\6anyone"

static inline struct rt_vec rt_open_acl(void)
{
	return (struct rt_vec){ (const uint8_t *)RT_OPEN_ENTRY, sizeof RT_OPEN_ENTRY - 1, 1 };
}

/* Asks for the ACL of the new node's parent. Every server drops repeated entries, so for ZooKeeper and below
 * DISK_INHERIT_LEVEL this is the open ACL, and a client need not know which server its request will reach. */
static inline struct rt_vec rt_inherited_acl(void)
{
	return (struct rt_vec){ (const uint8_t *)RT_OPEN_ENTRY RT_OPEN_ENTRY,
		2 * (sizeof RT_OPEN_ENTRY - 1), 2 };
}

#endif
