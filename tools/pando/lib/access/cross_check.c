#include "tools/pando/lib/access/cross_check.h"

#include "common/text/path.h"
#include "schema/runtime/rt_auto.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/access/users.h"
#include "tools/pando/lib/tree/tree.h"

#define SHOWN(slice) (int)(slice).len, (const char *)(slice).p

void cross_read_accounts(struct app *a, struct accounts_draft *ret)
{
	(void)users_read(a, ret);
	app_forget(a);
}

static bool is_of_account(struct rt_slice identity, struct rt_slice *ret_id)
{
	struct rt_slice scheme;
	return policy_split_identity(identity, &scheme, ret_id) &&
	       rt_slice_is(scheme, ACCOUNT_SCHEME);
}

bool cross_lacks_account(const struct accounts *all, struct rt_slice identity)
{
	struct rt_slice id;
	return all != NULL && is_of_account(identity, &id) && accounts_find_id(all, id) == NULL;
}

bool cross_check_identity(struct app *a, const struct accounts *all, struct rt_slice identity)
{
	struct rt_slice id, name;
	if (!cross_lacks_account(all, identity) || !is_of_account(identity, &id))
		return true;
	(void)account_id_parse(id, &name);
	const struct account_entry *account = accounts_find(all, ACCOUNT_USER, name);
	if (account == NULL || account->kind == ACCOUNT_DELETED) {
		app_warn(a, "%.*s: %s; see pando user list", SHOWN(identity),
			account == NULL ? "there is no such account"
					: "the account has been deleted");
		return false;
	}
	AUTO(rt_buf_done) struct rt_buf now = { 0 };
	app_warn(a, "%.*s: nobody has this identity; the account %.*s is %s", SHOWN(identity),
		SHOWN(name), users_identity(account, &now));
	return false;
}

void cross_put_identity(struct rt_buf *out, struct rt_slice scheme, struct rt_slice id)
{
	size_t bytes = rt_slice_size(scheme) + rt_slice_size(id);
	struct rt_writer w = rt_writer_of(rt_buf_grow(out, bytes), bytes);
	rt_put_slice(&w, scheme);
	rt_put_slice(&w, id);
}

void cross_put_identities(const struct accounts *all, struct rt_slice identity, struct rt_buf *out)
{
	struct rt_slice scheme, id;
	if (policy_split_identity(identity, &scheme, &id))
		cross_put_identity(out, scheme, id);
	const struct account_entry *account =
		is_of_account(identity, &id) ? accounts_find_id(all, id) : NULL;
	for (const struct account_entry *e = account; e != NULL && e < account->end; e++)
		if (e->kind == ACCOUNT_MAP)
			cross_put_identity(out, rt_slice_str("digest"), e->key);
}

struct rt_slice cross_name_with_password(const struct accounts *all, struct rt_slice identity)
{
	struct rt_slice id;
	const struct account_entry *account =
		is_of_account(identity, &id) ? accounts_find_id(all, id) : NULL;
	for (const struct account_entry *e = account; e != NULL && e < account->end; e++)
		if (e->kind == ACCOUNT_PASSWORD)
			return account->key;
	return rt_slice_str("");
}

bool cross_may_be_own_digest(const struct accounts *all, struct rt_slice name,
	struct rt_slice scheme, struct rt_slice id)
{
	return name.len > 0 && rt_slice_is(scheme, "digest") &&
	       rt_slice_eq(policy_digest_user(id), name) &&
	       accounts_find(all, ACCOUNT_MAP, id) == NULL;
}

static struct rt_vec vec_of(const struct rt_buf *identities)
{
	return (struct rt_vec){ .p = identities->p, .bytes = (uint32_t)identities->len };
}

struct access_caller cross_caller(const struct rt_buf *identities, const struct policy *policy)
{
	struct access_caller who = caller_of(vec_of(identities));
	caller_assign_roles(&who, policy);
	return who;
}

bool cross_decide(const struct access *request, uint32_t perms, const struct pando_acl *acl)
{
	AUTO(rt_buf_done) struct rt_buf entries = { .max = SIZE_MAX };
	for (; acl->scheme != NULL; acl++) {
		rt_store32(rt_buf_grow(&entries, sizeof(uint32_t)), (uint32_t)acl->perms);
		cross_put_identity(&entries, rt_slice_str(acl->scheme), rt_slice_str(acl->id));
	}
	return access_decide(request, perms,
		(struct access_acl){ .entries = rt_slice_of(entries.p, entries.len) });
}

/* An address, or the digest identity of the account's own password, cannot be checked here. */
static bool may_admit_otherwise(const struct pando_acl *acl, struct rt_slice id)
{
	struct rt_slice name;
	(void)account_id_parse(id, &name);
	for (; acl->scheme != NULL; acl++)
		if (strcmp(acl->scheme, "ip") == 0 ||
			(strcmp(acl->scheme, "digest") == 0 &&
				rt_slice_eq(policy_digest_user(rt_slice_str(acl->id)), name)))
			return true;
	return false;
}

/* A role's bindings follow its grants. */
static void check_grant(struct app *a, const struct accounts *all, const struct policy_rule *grant,
	const struct policy_draft *roles, const char *only)
{
	const struct policy_rule *end = roles->rules + roles->count;
	char path[POLICY_TARGET_MAX + 1];
	(void)snprintf(path, sizeof path, "%.*s", SHOWN(grant->target));
	AUTO(ask_freep) struct ask *k = NULL;
	AUTO(rt_buf_done) struct rt_buf identities = { .max = SIZE_MAX };
	for (const struct policy_rule *r = grant; r < end && r->role_number == grant->role_number;
		r++) {
		struct rt_slice id;
		if (r->rights != 0 || !is_of_account(r->target, &id) ||
			accounts_find_id(all, id) == NULL ||
			(only != NULL && !rt_slice_is(r->target, only)))
			continue;
		if (k == NULL && (tree_nearest_acl(a, path, &k) != OK || k->result != PANDO_OK))
			break;
		rt_buf_clear(&identities);
		cross_put_identities(all, r->target, &identities);
		struct access_caller who = cross_caller(&identities, roles->policy);
		struct access request = access_begin(&who, POLICY_LOOKUP, grant->target);
		if (!cross_decide(&request, grant->rights, k->reply->acl) &&
			!may_admit_otherwise(k->reply->acl, id))
			app_warn(a,
				"%.*s: its role %.*s covers %.*s, but the ACL of %s keeps it out; "
				"an entry role:any:cdrwa would leave that to the roles",
				SHOWN(r->target), SHOWN(r->role), SHOWN(grant->target), path);
	}
}

void cross_check_roles(struct app *a, const char *role, const char *identity)
{
	struct accounts_draft users;
	struct policy_draft roles;
	cross_read_accounts(a, &users);
	(void)roles_read(a, &roles);
	for (uint32_t i = 0; i < roles.count && !app_interrupted(); i++) {
		const struct policy_rule *r = &roles.rules[i];
		if ((role != NULL && !rt_slice_is(r->role, role)) ||
			rt_slice_is(r->target, POLICY_NOBODY))
			continue;
		if ((r->rights & POLICY_NODE_RIGHTS) != 0)
			check_grant(a, users.accounts, r, &roles, identity);
		else if (identity == NULL || rt_slice_is(r->target, identity))
			(void)cross_check_identity(a, users.accounts, r->target);
	}
	policy_draft_done(&roles);
	accounts_draft_done(&users);
}

void cross_check_accounts(struct app *a, const struct accounts_draft *users)
{
	struct policy_draft roles;
	(void)roles_read(a, &roles);
	for (uint32_t i = 0; roles.mode == POLICY_ENFORCE && i < users->count; i++) {
		if (users->entries[i].kind != ACCOUNT_USER)
			continue;
		AUTO(rt_buf_done) struct rt_buf text = { 0 };
		AUTO(rt_buf_done) struct rt_buf identities = { .max = SIZE_MAX };
		const char *identity = users_identity(&users->entries[i], &text);
		cross_put_identities(users->accounts, rt_slice_str(identity), &identities);
		if (!access_reaches(roles.policy, vec_of(&identities), rt_slice_str("/")))
			app_warn(a,
				"%s: no role gives it a right on any node; see pando access bind",
				identity);
	}
	policy_draft_done(&roles);
}
