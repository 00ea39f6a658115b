/* The one decision on access, for apply, reads, watches, the past and the pando command.
 *
 * A request has one target, but may meet many ACLs: a range's directories, or those of the past. So access_begin looks
 * up the roles once, and access_decide combines them with an ACL. There is no way to check an ACL without the roles.
 * Their verdict does not depend on the tree, so a refusal by roles is answered before any node is looked for.
 *
 * Apply depends on the verdicts and on the bytes that a memo counts. Both may change only with a new apply level. */
#ifndef PANDO_POLICY_ACCESS_H
#define PANDO_POLICY_ACCESS_H

#include "common/policy/caller.h"

/* From this level on, role:any admits those whom a role admits in every mode, and not only under enforce. */
#define ACCESS_EVERY_MODE_LEVEL 9u

/* Remembered verdicts. It starts as zeros, and knows an ACL by its address: clear it before one that it has seen can
 * be freed. */
struct acl_memo {
	struct acl_verdict *slots;
	uint32_t size;
	uint32_t count;
	/* The bytes of ACLs and identities that were compared for verdicts not yet in the memo. */
	uint64_t checked_bytes;
};

/* Frees its memory, and leaves it empty. */
void acl_memo_clear(struct acl_memo *m);

/* One request of a caller, which must outlive it. */
struct access {
	const struct access_caller *caller;
	enum policy_verdict roles;
	/* Whether an ACL's entry for role:any admits it. */
	bool matches_any_role;
	/* The rule that gives the right, whatever the mode. NULL if none does, and for the super user. */
	const struct policy_rule *grant;

	/* Both may be set later. The bytes that ACLs cost go to the memo, or without one to the counter. */
	struct acl_memo *memo;
	uint64_t *work_bytes;
};

struct access_acl {
	/* Encoded wire_acl entries. Null for an unknown ACL, which admits only callers that pass every ACL. */
	struct rt_slice entries;
	/* Permissions that everybody is known to have, and that cost nothing to check. */
	uint32_t world_perms;
};

/* A request for any of `rights` on a path; the empty one is the root. Without a policy the roles allow everything.
 * With one, only the super user has rights on POLICY_PATH, in every mode. */
struct access access_begin(const struct access_caller *who, uint32_t rights, struct rt_slice path);
/* The same for a request that is not applied from the log. Accounts, keyspaces and quotas then have special rules. */
struct access access_begin_read(
	const struct access_caller *who, bool has_accounts, uint32_t rights, struct rt_slice path);
/* A request for a range of etcd's keys. `directory` is the deepest one that holds all of it. */
struct access access_begin_range(const struct access_caller *who, uint32_t rights,
	struct rt_slice directory, struct rt_slice root, struct policy_range keys);

/* Whether the roles let the request through, and the ACL gives it any of `perms`. */
bool access_decide(const struct access *request, uint32_t perms, struct access_acl acl);
/* An ACL as a change carries it: null if everybody may read. */
struct access_acl access_readers(struct rt_slice readers);

/* Whether the caller has every identity of a session's owner, given as encoded wire_acl entries. Teams may share a
 * certificate or a role, so one is not enough. Nobody owns a session that has none. */
bool access_owns(const struct access_caller *who, struct rt_slice owner);

/* Appends the names of the caller's roles that have any of `rights` somewhere in the subtree, each followed by a space.
 * The caller must have a policy. */
void access_put_roles_within(
	const struct access_caller *who, uint32_t rights, struct rt_slice root, struct rt_buf *out);
/* Whether the caller has one of the roles so named, or may write the whole subtree. True unless roles confine it. */
bool access_shares_role(
	const struct access_caller *who, struct rt_slice root, struct rt_slice names);

/* The rest are about roles alone. p may be NULL. */

/* Whether these identities may run the commands that show paths or sessions. */
enum policy_verdict access_to_monitor(const struct policy *p, struct rt_vec identities);
/* Whether a role gives them a right on the path or below it, whatever the mode. */
bool access_reaches(const struct policy *p, struct rt_vec identities, struct rt_slice path);
/* Whether the server may decrypt the secrets at that path for them. Other than the super user, that takes a role
 * named "decrypt" or "decrypt.*" which may read the path, in any mode. Bindings to world and ip do not count.
 * It goes by name, since a new right could not be granted before an upgrade is complete. */
bool access_may_decrypt(const struct policy *p, struct rt_vec identities, struct rt_slice path);

#endif
