/* admin: the administrators, who are the holders of any role with the right s. */
#include "tools/pando/access/cmd_admin.h"

#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/access/administrators.h"
#include "tools/pando/lib/access/cross_check.h"
#include "tools/pando/lib/access/users.h"

#define ROLE "administrators"

/* Initialises *ret with SCHEME:ID. A name without a scheme is an account's, in its present generation. */
static int read_identity(struct app *a, const char *text, bool must_exist, struct rt_buf *ret)
{
	struct accounts_draft users;
	int r = users_read(a, &users);
	const struct account_entry *account =
		r == OK ? accounts_find(users.accounts, ACCOUNT_USER, rt_slice_str(text)) : NULL;
	bool is_name = strchr(text, ':') == NULL;
	if (account != NULL) {
		(void)users_identity(account, ret);
	} else {
		rt_buf_init(ret, SIZE_MAX);
		rt_buf_put(ret, text, strlen(text) + 1);
	}
	if (r == OK && is_name &&
		(account == NULL || (must_exist && account->kind != ACCOUNT_USER)))
		r = app_fail(a, NO_NODE,
			"there is no account %s; add it with pando user add, or give a certificate as "
			"x509:SUBJECT",
			text);
	else if (r == OK && must_exist &&
		 !cross_check_identity(a, users.accounts, rt_slice_str((const char *)ret->p)))
		r = app_fail(a, NO_NODE, "nothing was changed; add the account first");
	accounts_draft_done(&users);
	return r;
}

static int add_administrator(struct app *a, struct policy_draft *roles, const void *arg)
{
	const struct rt_slice role = rt_slice_str(ROLE);
	if (policy_draft_has_role(roles, role) && !administrators_have_role(roles, role))
		return app_fail(a, NODE_EXISTS,
			"the role " ROLE
			" exists for another purpose, and its holders would all become "
			"administrators; run `pando access grant ROLE s /` and `pando access bind` with "
			"another role");
	policy_draft_add(roles, &(struct policy_rule){ .role = role,
					.target = rt_slice_str("/"),
					.rights = POLICY_ADMINISTRATOR });
	policy_draft_add(roles, &(struct policy_rule){ .role = role, .target = rt_slice_str(arg) });
	return OK;
}

int admin_add(struct app *a, const struct call *c)
{
	AUTO(rt_buf_done) struct rt_buf text = { 0 };
	int r = read_identity(a, c->args[0], true, &text);
	const char *identity = (const char *)text.p;
	const char *wrong = policy_check_identity(rt_slice_str(identity));
	if (wrong == NULL && !administrators_may_include(rt_slice_str(identity)))
		wrong = "an address proves nobody's identity; give an account or x509:SUBJECT";
	if (r == OK && wrong != NULL)
		r = app_fail(a, USAGE, "%s", wrong);
	r = r ?: roles_change(a, add_administrator, identity, NULL);
	return r;
}

/* An account also has the roles of the digest identities that are mapped to it. */
static bool is_binding_of(
	const struct policy_rule *rule, const char *pattern, const struct access_caller *who)
{
	struct rt_slice scheme, id;
	if (rule->rights != 0 || !policy_split_identity(rule->target, &scheme, &id))
		return false;
	struct rt_reader r = rt_reader_of_vec(who->identities);
	for (struct caller_identity one; caller_next_identity(who, &r, &one);)
		if (rt_slice_eq(one.scheme, scheme) && rt_slice_eq(one.id, id))
			return true;
	return roles_binding_is(rule, pattern);
}

static int remove_administrator(struct app *a, struct policy_draft *roles, const void *arg)
{
	struct accounts_draft users;
	AUTO(rt_buf_done) struct rt_buf own = { .max = SIZE_MAX };
	int r = users_read(a, &users);
	cross_put_identities(users.accounts, rt_slice_str(arg), &own);
	const struct access_caller who = cross_caller(&own, NULL);
	uint32_t before = roles->count;
	for (uint32_t i = before; i-- > 0;)
		if (is_binding_of(&roles->rules[i], arg, &who) &&
			administrators_have_role(roles, roles->rules[i].role))
			policy_draft_remove(roles, i);
	if (r == OK && roles->count == before)
		r = app_fail(a, NO_NODE,
			"that is no administrator; see pando admin list. The super user is set in the "
			"servers' configuration");
	accounts_draft_done(&users);
	return r;
}

int admin_remove(struct app *a, const struct call *c)
{
	AUTO(rt_buf_done) struct rt_buf text = { 0 };
	int r = read_identity(a, c->args[0], false, &text);
	r = r ?: roles_check_pattern(a, (const char *)text.p);
	r = r ?: roles_change(a, remove_administrator, text.p, NULL);
	return r;
}

int admin_list(struct app *a, const struct call *c)
{
	struct policy_draft roles;
	int r = roles_read(a, &roles);
	AUTO(path_list_done)
	struct path_list all = administrators_with(&roles, POLICY_ADMINISTRATOR);
	AUTO(accounts_draft_done) struct accounts_draft users = { 0 };
	if (all.count > 0)
		r = users_read(a, &users);
	for (size_t i = 0; r == OK && i < all.count; i++) {
		const struct policy_rule binding = { .target = rt_slice_str(all.paths[i]) };
		if (a->out.json) {
			js_open(&a->out, '{');
			js_key(&a->out, "identity");
		}
		roles_show_identity(&a->out, &binding);
		bool is_gone = cross_lacks_account(users.accounts, binding.target);
		if (a->out.json) {
			js_put_bool(&a->out, "accountMissing", is_gone);
			js_close(&a->out, '}');
		}
		js_end(&a->out);
		if (is_gone && !a->out.json) /* scripts take each line for an identity */
			app_warn(a, "%s: no such account", all.paths[i]);
	}
	policy_draft_done(&roles);
	return r;
}
