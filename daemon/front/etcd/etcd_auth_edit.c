#include "daemon/front/etcd/etcd_auth_edit.h"

#include <stdlib.h>

#include "daemon/front/etcd/etcd_permission.h"
#include "schema/runtime/rt_auto.h"

#define ROOT_USER "root"
#define ROOT_ROLE "root" /* has all keys, and can be granted without having been added */

#define NO_USER ETCD_STATUS(FAILED_PRECONDITION, "etcdserver: user name not found")
#define NO_ROLE ETCD_STATUS(FAILED_PRECONDITION, "etcdserver: role name not found")
#define FOREIGN_ROLE                                                                               \
	ETCD_STATUS(FAILED_PRECONDITION,                                                           \
		"pando: that role has rights outside etcdRoot; use `pando access`")
#define SUPER_PASSWORD                                                                             \
	ETCD_STATUS(FAILED_PRECONDITION,                                                           \
		"pando: that is the super user, whose password is configured; set "                \
		"DigestAuthenticationProvider.superDigest on every member to what "                \
		"`pando acl id NAME:PASSWORD` prints, restart them, and repeat this call")
/* etcd's error for taking rights from its root user. The super user cannot lose its rights either. */
#define ROOT_STAYS ETCD_STATUS(INVALID_ARGUMENT, "etcdserver: invalid auth management")

/* ---- Rules ---- */

static bool has_role(const struct auth_edit *e, const char *role)
{
	return policy_draft_has_role(&e->roles, rt_slice_str(role));
}

static bool is_foreign(const struct auth_edit *e, const char *role)
{
	for (uint32_t i = 0; i < e->roles.count; i++) {
		const struct policy_rule *r = &e->roles.rules[i];
		if (r->rights != 0 && rt_slice_is(r->role, role) &&
			!policy_covers(e->root, r->target))
			return true;
	}
	return false;
}

static struct policy_rule placeholder(struct rt_slice role)
{
	return (struct policy_rule){ .role = role, .target = rt_slice_str(POLICY_NOBODY) };
}

static bool drop_rule(struct auth_edit *e, struct policy_rule rule)
{
	uint32_t before = e->roles.count;
	for (uint32_t i = before; i-- > 0;)
		if (policy_rule_is_same(&e->roles.rules[i], &rule))
			policy_draft_remove(&e->roles, i);
	return e->roles.count < before;
}

static void put_rule(struct auth_edit *e, struct policy_rule rule)
{
	drop_rule(e, placeholder(rule.role));
	drop_rule(e, rule);
	policy_draft_add(&e->roles, &rule);
	e->changes_roles = true;
}

/* Removes the rule, but keeps its role. False if there is no such rule. */
static bool revoke_rule(struct auth_edit *e, struct policy_rule rule)
{
	if (!drop_rule(e, rule))
		return false;
	if (!policy_draft_has_role(&e->roles, rule.role))
		put_rule(e, placeholder(rule.role));
	e->changes_roles = true;
	return true;
}

static void add_root_role(struct auth_edit *e)
{
	put_rule(e,
		(struct policy_rule){ .role = rt_slice_str(ROOT_ROLE),
			.target = e->root,
			.rights = permission_rights(ETCDSERVERPB__PERMISSION__TYPE__READWRITE) });
}

/* Replies with the roles of an identity, or with all for a null one. */
static struct etcd_status list_roles(struct auth_edit *e, struct rt_slice identity)
{
	Etcdserverpb__AuthRoleListResponse *out =
		ARENA_NEW(e->arena, etcdserverpb__auth_role_list_response);
	out->header = e->header;
	out->roles = arena_pointers(e->arena, e->roles.count);
	for (uint32_t i = 0; i < e->roles.count; i++) {
		const struct policy_rule *r = &e->roles.rules[i];
		if ((identity.p == NULL || rt_slice_eq(r->target, identity)) &&
			(out->n_roles == 0 || !rt_slice_is(r->role, out->roles[out->n_roles - 1])))
			out->roles[out->n_roles++] = arena_text(e->arena, r->role);
	}
	e->reply = &out->base;
	return ETCD_OK;
}

/* ---- Users ---- */

static const struct account_entry *find_user(const struct auth_edit *e, const char *name)
{
	const struct account_entry *user =
		accounts_find(e->users.accounts, ACCOUNT_USER, rt_slice_str(name));
	return user != NULL && user->kind == ACCOUNT_USER ? user : NULL;
}

static struct rt_slice identity_of(const struct auth_edit *e, const struct account_entry *user)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	rt_buf_str(&text, ACCOUNT_SCHEME ":");
	account_put_id(&text, user);
	struct rt_slice identity =
		rt_slice_str(arena_text(e->arena, rt_slice_of(text.p, text.len)));
	return identity;
}

/* If the password is NULL, only the name is compared. */
static bool is_super_user(const struct auth_edit *e, const char *name, const char *password)
{
	return e->options->is_super_user(e->options->arg, name, password);
}

/* Whether the user can neither be deleted nor lose the role "root". */
static bool is_permanent(const struct auth_edit *e, const char *name)
{
	return is_super_user(e, name, NULL) ||
	       (strcmp(name, ROOT_USER) == 0 && e->roles.mode == POLICY_ENFORCE);
}

static struct etcd_status ask_for_hash(struct auth_edit *e, const char *password)
{
	if (password[0] == '\0' || strlen(password) > ACCOUNT_SECRET_BYTES_MAX)
		return ETCD_STATUS(INVALID_ARGUMENT,
			"pando: a password has 1 to 1024 bytes, and cannot be given as a hash");
	e->password = password;
	return ETCD_OK;
}

struct etcd_status auth_user_add(struct auth_edit *e, const void *request)
{
	const Etcdserverpb__AuthUserAddRequest *q = request;
	struct rt_slice name = rt_slice_str(q->name);
	const struct account_entry *old = accounts_find(e->users.accounts, ACCOUNT_USER, name);
	if (!account_name_valid(name))
		return ETCD_STATUS(INVALID_ARGUMENT,
			"pando: a user's name has 1 to 64 letters, digits and characters of . _ - @");
	if (old != NULL && old->kind == ACCOUNT_USER)
		return ETCD_STATUS(FAILED_PRECONDITION, "etcdserver: user name already exists");
	if (old != NULL && old->end > old + 1)
		return ETCD_STATUS(FAILED_PRECONDITION,
			"pando: a deleted account of that name still has digest identities; see `pando user unmap`");
	bool has_password = q->options == NULL || !q->options->no_password;
	/* The super user's password is not stored, or it would outlast a change of the configuration. */
	bool stores_password = has_password && !is_super_user(e, q->name, NULL);
	if (has_password && !stores_password && !is_super_user(e, q->name, q->password))
		return SUPER_PASSWORD;
	if (stores_password && e->hasher == NULL)
		return ask_for_hash(e, q->password);
	accounts_draft_add(&e->users, q->name, old != NULL ? old->number + 1 : 1,
		stores_password ? etcd_hasher_result(e->hasher) : &(struct rt_buf){ 0 });
	if (!has_password)
		rt_buf_fmt(&e->users.added, "certificate %s\n", q->name);
	e->changes_users = true;
	return ETCD_OK;
}

struct etcd_status auth_user_change_password(struct auth_edit *e, const void *request)
{
	const Etcdserverpb__AuthenticateRequest *q = request;
	const struct account_entry *user = find_user(e, q->name);
	if (user == NULL)
		return NO_USER;
	if (is_super_user(e, q->name, NULL)) {
		/* Passwords that an account of this name already has would otherwise go on working. */
		accounts_draft_drop_passwords(&e->users, user, 0);
		e->changes_users = accounts_draft_revokes(&e->users);
		return is_super_user(e, q->name, q->password) ? ETCD_OK : SUPER_PASSWORD;
	}
	if (accounts_find(e->users.accounts, ACCOUNT_CERTIFICATE, user->key) != NULL)
		return ETCD_STATUS(FAILED_PRECONDITION,
			"pando: that user logs in by certificate; delete it, and add it with a password");
	e->account = user;
	if (e->hasher == NULL || !etcd_hasher_is_current(e->hasher, user))
		return ask_for_hash(e, q->password);
	accounts_draft_set_password(&e->users, user, etcd_hasher_result(e->hasher), false);
	e->changes_users = true;
	return ETCD_OK;
}

struct etcd_status auth_user_delete(struct auth_edit *e, const void *request)
{
	const Etcdserverpb__AuthNameRequest *q = request;
	const struct account_entry *user = find_user(e, q->name);
	if (user == NULL)
		return NO_USER;
	if (is_permanent(e, q->name))
		return ROOT_STAYS;
	struct rt_slice identity = identity_of(e, user);
	uint32_t count;
	const struct policy_rule *rules = policy_rules(e->roles.policy, &count);
	for (uint32_t i = 0; i < count; i++)
		if (rt_slice_eq(rules[i].target, identity))
			revoke_rule(e, rules[i]);
	accounts_draft_delete(&e->users, user);
	e->changes_users = true;
	return ETCD_OK;
}

struct etcd_status auth_user_get(struct auth_edit *e, const void *request)
{
	const Etcdserverpb__AuthNameRequest *q = request;
	const struct account_entry *user = find_user(e, q->name);
	return user != NULL ? list_roles(e, identity_of(e, user)) : NO_USER;
}

static int by_text(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

struct etcd_status auth_user_list(struct auth_edit *e, const void *request)
{
	Etcdserverpb__AuthUserListResponse *out =
		ARENA_NEW(e->arena, etcdserverpb__auth_user_list_response);
	out->header = e->header;
	out->users = arena_pointers(e->arena, e->users.count);
	for (uint32_t i = 0; i < e->users.count; i++)
		if (e->users.entries[i].kind == ACCOUNT_USER)
			out->users[out->n_users++] = arena_text(e->arena, e->users.entries[i].key);
	qsort(out->users, out->n_users, sizeof *out->users, by_text);
	e->reply = &out->base;
	return ETCD_OK;
}

struct etcd_status auth_user_grant_role(struct auth_edit *e, const void *request)
{
	const Etcdserverpb__AuthUserGrantRoleRequest *q = request;
	const struct account_entry *user = find_user(e, q->user);
	if (user == NULL)
		return NO_USER;
	if (strcmp(q->role, ROOT_ROLE) == 0 && !has_role(e, ROOT_ROLE))
		add_root_role(e);
	if (!has_role(e, q->role))
		return NO_ROLE;
	if (is_foreign(e, q->role))
		return FOREIGN_ROLE;
	put_rule(e, (struct policy_rule){
			    .role = rt_slice_str(q->role), .target = identity_of(e, user) });
	return ETCD_OK;
}

struct etcd_status auth_user_revoke_role(struct auth_edit *e, const void *request)
{
	const Etcdserverpb__AuthUserRevokeRoleRequest *q = request;
	const struct account_entry *user = find_user(e, q->name);
	if (user == NULL)
		return NO_USER;
	if (strcmp(q->role, ROOT_ROLE) == 0 && is_permanent(e, q->name))
		return ROOT_STAYS;
	if (!revoke_rule(e, (struct policy_rule){ .role = rt_slice_str(q->role),
				    .target = identity_of(e, user) }))
		return ETCD_STATUS(
			FAILED_PRECONDITION, "etcdserver: role is not granted to the user");
	return ETCD_OK;
}

/* ---- Roles ---- */

struct etcd_status auth_role_add(struct auth_edit *e, const void *request)
{
	const Etcdserverpb__AuthNameRequest *q = request;
	if (policy_check_role(rt_slice_str(q->name)) != NULL)
		return ETCD_STATUS(INVALID_ARGUMENT,
			"pando: a role's name has 1 to 64 letters, digits and characters of . _ -");
	if (has_role(e, q->name))
		return ETCD_STATUS(FAILED_PRECONDITION, "etcdserver: role name already exists");
	if (strcmp(q->name, ROOT_ROLE) == 0)
		add_root_role(e);
	else
		put_rule(e, placeholder(rt_slice_str(q->name)));
	return ETCD_OK;
}

struct etcd_status auth_role_delete(struct auth_edit *e, const void *request)
{
	const Etcdserverpb__AuthRoleRequest *q = request;
	if (!has_role(e, q->role))
		return NO_ROLE;
	if (is_foreign(e, q->role))
		return FOREIGN_ROLE;
	if (strcmp(q->role, ROOT_ROLE) == 0 && e->roles.mode == POLICY_ENFORCE)
		return ROOT_STAYS;
	policy_draft_delete_role(&e->roles, rt_slice_str(q->role));
	e->changes_roles = true;
	return ETCD_OK;
}

struct etcd_status auth_role_get(struct auth_edit *e, const void *request)
{
	const Etcdserverpb__AuthRoleRequest *q = request;
	if (!has_role(e, q->role))
		return NO_ROLE;
	Etcdserverpb__AuthRoleGetResponse *out =
		ARENA_NEW(e->arena, etcdserverpb__auth_role_get_response);
	out->header = e->header;
	out->perm = arena_pointers(e->arena, e->roles.count);
	for (uint32_t i = 0; i < e->roles.count; i++) {
		if (!rt_slice_is(e->roles.rules[i].role, q->role))
			continue;
		out->perm[out->n_perm] = permission_of_grant(e->arena, e->root, &e->roles.rules[i]);
		out->n_perm += out->perm[out->n_perm] != NULL;
	}
	e->reply = &out->base;
	return ETCD_OK;
}

struct etcd_status auth_role_list(struct auth_edit *e, const void *request)
{
	return list_roles(e, (struct rt_slice){ 0 });
}

/* In etcd, the role "root" has all keys whatever its permissions are. */
static bool defines_root_role(const struct auth_edit *e, const struct policy_rule *grant)
{
	return rt_slice_is(grant->role, ROOT_ROLE) && !policy_is_range(grant) &&
	       rt_slice_eq(grant->target, e->root);
}

struct etcd_status auth_role_grant(struct auth_edit *e, const void *request)
{
	const Etcdserverpb__AuthRoleGrantPermissionRequest *q = request;
	if (q->perm == NULL || permission_rights(q->perm->permtype) == 0)
		return ETCD_STATUS(INVALID_ARGUMENT, "etcdserver: permission not given");
	if (!has_role(e, q->name))
		return NO_ROLE;
	struct policy_rule grant = permission_grant(e->arena, e->root, slice_of_bytes(q->perm->key),
		slice_of_bytes(q->perm->range_end));
	grant.role = rt_slice_str(q->name);
	grant.rights = permission_rights(q->perm->permtype);
	if (policy_is_range(&grant) && policy_check_range(grant.keys) != NULL)
		return ETCD_STATUS(INVALID_ARGUMENT,
			"pando: give a range that ends after its first key, with keys of at most 1024 bytes");
	if (defines_root_role(e, &grant))
		add_root_role(e);
	else
		put_rule(e, grant);
	return ETCD_OK;
}

struct etcd_status auth_role_revoke(struct auth_edit *e, const void *request)
{
	const Etcdserverpb__AuthRoleRevokePermissionRequest *q = request;
	if (!has_role(e, q->role))
		return NO_ROLE;
	struct policy_rule grant = permission_grant(
		e->arena, e->root, slice_of_bytes(q->key), slice_of_bytes(q->range_end));
	grant.role = rt_slice_str(q->role);
	grant.rights = POLICY_NODE_RIGHTS;
	if (defines_root_role(e, &grant))
		return ROOT_STAYS;
	if (!revoke_rule(e, grant))
		return ETCD_STATUS(
			FAILED_PRECONDITION, "etcdserver: permission is not granted to the role");
	return ETCD_OK;
}

/* ---- The switch ---- */

static bool root_lacks_its_role(const struct auth_edit *e)
{
	const struct account_entry *user = find_user(e, ROOT_USER);
	if (user == NULL)
		return false;
	struct policy_rule binding = { .role = rt_slice_str(ROOT_ROLE),
		.target = identity_of(e, user) };
	for (uint32_t i = 0; i < e->roles.count; i++)
		if (policy_rule_is_same(&e->roles.rules[i], &binding))
			return false;
	return true;
}

struct etcd_status auth_enable(struct auth_edit *e, const void *request)
{
	e->changes_users = !e->users.required;
	e->changes_roles = e->roles.mode != POLICY_ENFORCE;
	if (access_reaches(e->roles.policy, (struct rt_vec){ 0 }, e->root))
		return ETCD_STATUS(FAILED_PRECONDITION,
			"pando: a role gives keys to world:anyone; see `pando access list`");
	if (e->ensemble->serves_others && (e->changes_users || e->changes_roles))
		return ETCD_STATUS(FAILED_PRECONDITION,
			"pando: that could shut out the clients of other ports; "
			"use `pando access close`, which lists them first");
	/* This is checked last, since etcdctl responds by granting that role. */
	if ((e->changes_users || e->changes_roles) && root_lacks_its_role(e))
		return ETCD_STATUS(
			FAILED_PRECONDITION, "etcdserver: root user does not have root role");
	e->users.required = true;
	e->roles.mode = POLICY_ENFORCE;
	return ETCD_OK;
}
