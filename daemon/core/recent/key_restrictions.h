/* What protects a keyspace's past besides the ACL in each change and the live tree: ACLs that have ended, changes of
 * the roles, and purges. It is the evidence for the rule in daemon/core/server/srv_visibility.h. Pure.
 *
 * A deleted znode that only ever had its parent's ACL leaves no restriction, since the parent stands for it. So a
 * keyspace whose ACLs are left alone has none. */
#ifndef PANDO_KEY_RESTRICTIONS_H
#define PANDO_KEY_RESTRICTIONS_H

#include "daemon/base/feed.h"
#include "schema/runtime/rt_buf.h"

/* The archive stores these numbers. */
enum key_restriction_kind {
	RESTRICTION_LAST_ACL = 1, /* of a deleted znode */
	RESTRICTION_OLD_ACL,      /* that a directory had; null if that is unknown */
	RESTRICTION_ROLES, /* in place of an ACL, the text of the policy before; empty for none, null if unknown */
	RESTRICTION_PURGE,
	RESTRICTION_OVERFLOW, /* stands for dropped restrictions with that ACL; if null, for any */
};

/* A restriction applies to the changes at and below the path, up to the revision. */
struct key_restriction {
	uint8_t kind;
	int64_t revision;
	struct rt_slice path;
	struct rt_slice acl; /* a run of wire_acl */
};

struct key_restrictions {
	struct rt_buf list; /* encoded, oldest first, and bounded */
	uint64_t version;   /* rises with each change of the list */
	int64_t revision;   /* nothing about access has changed after it, in the list or the tree */
};

/* Whether the change replaces a key's clear value with a secret, which restricts the key's past. */
bool key_restrictions_encrypts(const struct change *ch);
/* Takes any change of a znode in that keyspace, or of the purges. revision: the keyspace's after it. */
void key_restrictions_note(struct key_restrictions *restrictions, const struct change *ch,
	struct rt_slice root, int64_t revision);
/* Takes a change of the roles. old_policy: as in RESTRICTION_ROLES. */
void key_restrictions_note_roles(
	struct key_restrictions *restrictions, struct rt_slice old_policy, int64_t revision);
/* Reads the next of a list; false at its end. */
bool key_restriction_next(struct rt_reader *list, struct key_restriction *ret);

#endif
