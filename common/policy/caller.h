/* Who sends a request: its identities, what its member says about it, and its roles.
 *
 * Apply cannot read a member's configuration, and an entry has only a list of identities. So the member's facts are in
 * that list as markers: identities with an empty id, which no ACL or binding can name. Only this file's functions read
 * them. Their bytes are in the log, and cannot change. */
#ifndef PANDO_POLICY_CALLER_H
#define PANDO_POLICY_CALLER_H

#include "common/policy/policy.h"

/* The schemes of the markers. The last four are followed by a value. */
#define CALLER_HTTP "http"
#define CALLER_SKIP_ACL "skipacl"
#define CALLER_NO_DIGEST "nodigest"
#define CALLER_OWNER "owner="
#define CALLER_CLOSED_ROOT "root="
#define CALLER_LOGINS "logins:"
/* The digest id of an account's password. ACLs and bindings match it, but `auth` does not stand for it, and no
 * release records it. */
#define CALLER_OWN_DIGEST "own-digest:"

#define CALLER_CLOSED_ROOTS 2u

/* It borrows the identities and the policy. A slice is null where the list does not have that fact. */
struct access_caller {
	/* Encoded disk_identity, with the markers. */
	struct rt_vec identities;
	struct rt_slice address;
	/* The configured super user, or an administrator under its policy. */
	bool is_super;
	bool is_configured_super, has_account;
	/* It has an identity of which caller_is_owner_scheme is true. */
	bool is_named;
	/* The request came through one of the HTTP ports. Only log entries record this. */
	bool is_http;
	/* Its member has skipACL, or has turned the digest scheme off. */
	bool skips_acls, lacks_digest_scheme;
	/* The SCHEME:ID that is to own a closed keyspace which the request creates. It may be empty. */
	struct rt_slice owner;
	/* In a write that may change a quota, the roots of the keyspaces that have to be closed. */
	struct rt_slice closed_roots[CALLER_CLOSED_ROOTS];
	/* In a delegated write, the hashes of its passwords and tokens. */
	struct rt_slice logins;

	/* The rules of older feature versions. Set the first before caller_assign_roles. */
	bool ignores_own_digest, any_role_needs_enforce;
	/* Any value that no client knows. It only affects the time that a check takes. */
	uint64_t hash_seed;
	/* Tells apart the callers that share an acl_memo. */
	uint64_t number;

	/* NULL if there is none. */
	const struct policy *policy;
	struct policy_subject roles;
	uint32_t named_rights; /* of POLICY_NAMED_RIGHTS */
};

struct caller_identity {
	struct rt_slice scheme, id;
};

/* Decodes the identities. The result has no policy, and the newest rules. */
struct access_caller caller_of(struct rt_vec identities);
/* Gives the caller the roles that it has under a policy, which may be NULL, in place of any others. */
void caller_assign_roles(struct access_caller *who, const struct policy *p);
/* The same for a policy of the past. Whether the caller is an administrator stays as it is now. */
void caller_assign_past_roles(struct access_caller *who, const struct policy *p);
/* Both steps at once. */
struct access_caller caller_under(const struct policy *p, struct rt_vec identities);
/* The roles that it has by who it is, without those of bindings to world and ip. It must have a policy. */
struct policy_subject caller_named_roles(const struct access_caller *who);
/* Whether a session's identity of this scheme is among those that its owner must have. */
bool caller_is_owner_scheme(struct rt_slice scheme);

/* Reads the next identity that ACLs and bindings are compared with, from a reader of who->identities. */
bool caller_next_identity(
	const struct access_caller *who, struct rt_reader *r, struct caller_identity *ret);
/* Whether that is the scheme of any marker, or of a CALLER_OWN_DIGEST. */
bool caller_is_marker(struct rt_slice scheme);
bool caller_is_own_digest(struct rt_slice scheme);

/* Whether no ACL can keep the caller out, so that it also passes an unknown one. */
static inline bool caller_passes_any_acl(const struct access_caller *who)
{
	return who->is_super || who->skips_acls;
}

#endif
