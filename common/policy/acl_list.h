/* Comparing access control lists as clients have them: arrays that end with an entry whose scheme is NULL.
 *
 * Identities are compared as text, so a range of addresses does not count as containing a smaller one. That errs on the
 * side of fewer permissions. */
#ifndef PANDO_ACL_LIST_H
#define PANDO_ACL_LIST_H

#include <pando/types.h>
#include <string.h>

#include "common/policy/accounts.h"

/* For a node that must be open to all. One that is created without an ACL gets its parent's. */
static const struct pando_acl OPEN_TO_ALL[] = { { PANDO_ALL, "world", "anyone" }, { 0 } };

static inline bool acl_same_identity(const struct pando_acl *a, const struct pando_acl *b)
{
	return strcmp(a->scheme, b->scheme) == 0 && strcmp(a->id, b->id) == 0;
}

/* Whether the entry is as a server shows that of a deleted account. */
static inline bool acl_is_retired(const struct pando_acl *one)
{
	return one->perms == 0 && strcmp(one->scheme, ACCOUNT_SCHEME) == 0;
}

enum acl_match {
	ACL_EXACT,
	ACL_MASKED,  /* digests are compared by their user names only */
	ACL_AS_SHOWN /* a deleted account in `b` matches whatever permissions `a` gives it */
};

/* Whether they have the same entries in the same order. */
static inline bool acl_equal(
	const struct pando_acl *a, const struct pando_acl *b, enum acl_match how)
{
	if (a == NULL || b == NULL)
		return a == b;
	for (; a->scheme != NULL && b->scheme != NULL; a++, b++) {
		bool by_name = how == ACL_MASKED && strcmp(a->scheme, "digest") == 0;
		size_t len = by_name ? strcspn(a->id, ":") : strlen(a->id);
		bool has_perms = a->perms == b->perms || (how == ACL_AS_SHOWN && acl_is_retired(b));
		if (!has_perms || strcmp(a->scheme, b->scheme) != 0 ||
			strncmp(a->id, b->id, len + 1) != 0)
			return false;
	}
	return a->scheme == NULL && b->scheme == NULL;
}

/* The permissions that the list gives to the identity of `who`, or if that is NULL, to everybody. */
static inline int acl_perms_of(const struct pando_acl *list, const struct pando_acl *who)
{
	int perms = 0;
	for (; list != NULL && list->scheme != NULL; list++)
		if (strcmp(list->scheme, "world") == 0 ||
			(who != NULL && acl_same_identity(list, who)))
			perms |= list->perms;
	return perms;
}

/* Whether `other` gives everybody all the permissions that `list` does. */
static inline bool acl_within(const struct pando_acl *list, const struct pando_acl *other)
{
	for (; list != NULL && list->scheme != NULL; list++)
		if (list->perms & ~acl_perms_of(other, list))
			return false;
	return true;
}

/* Whether everybody who may read under `list` may read under `other` too. */
static inline bool acl_readers_within(const struct pando_acl *list, const struct pando_acl *other)
{
	for (; list != NULL && list->scheme != NULL; list++)
		if (list->perms & PANDO_READ && !(acl_perms_of(other, list) & PANDO_READ))
			return false;
	return true;
}

#endif
