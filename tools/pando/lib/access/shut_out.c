#include "tools/pando/lib/access/shut_out.h"

#include "schema/runtime/rt_auto.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/access/users.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/lib/tree/path_set.h"

enum { NAMED_MAX = 20 };

static const struct pando_acl any_role[] = {
	{ PANDO_ALL | POLICY_MONITOR, POLICY_ROLE_SCHEME, POLICY_ANY_ROLE }, { 0 }
};

/* What decides on access, before a change or after it. */
struct side {
	const struct policy *policy;
	const struct accounts *accounts;
	const struct pando_acl *acl;
	/* The caller whose access is being compared. */
	struct access_caller caller;
};

struct comparison {
	struct side before, after;
	/* The node whose ACL has changed; or NULL, to compare at the target of every grant. */
	const char *path;
	/* The node's descendants got the new ACL too. They are assumed to have had the node's old one. */
	bool is_recursive;
};

/* Whether the change reaches a grant's target, other than the node that is compared anyway. */
static bool is_affected(const struct comparison *c, const struct policy_rule *grant)
{
	return c->path == NULL ||
	       (c->is_recursive && policy_covers(rt_slice_str(c->path), grant->target) &&
		       (policy_is_range(grant) || !rt_slice_is(grant->target, c->path)));
}

static bool admits(const struct side *side, uint32_t right, const struct policy_rule *at)
{
	if ((right & POLICY_NAMED_RIGHTS) != 0)
		return true; /* they are only ever taken away on purpose, and in every mode */
	struct access request =
		policy_is_range(at)
			? access_begin_range(&side->caller, right, at->target, at->target, at->keys)
			: access_begin(&side->caller, right, at->target);
	return cross_decide(&request, right, side->acl);
}

/* Appends those of the rule's rights that the caller no longer has on its target. */
static void put_loss(const struct comparison *c, const struct policy_rule *at, struct rt_buf *out)
{
	uint32_t lost = 0;
	for (uint32_t right = 1; right <= at->rights; right *= 2)
		if ((at->rights & right) != 0 && !admits(&c->after, right, at) &&
			admits(&c->before, right, at))
			lost |= right;
	if (lost == 0)
		return;
	char letters[POLICY_RIGHTS + 1];
	policy_show_rights(lost, letters);
	rt_buf_fmt(out, "%s%s on ", out->len > 0 ? ", " : "", letters);
	policy_show_target(out, at);
}

static void put_losses(struct comparison *c, struct rt_slice identity, struct rt_buf *out)
{
	struct side *sides[] = { &c->before, &c->after };
	struct rt_buf identities[2];
	for (size_t i = 0; i < 2; i++) {
		rt_buf_init(&identities[i], SIZE_MAX);
		cross_put_identities(sides[i]->accounts, identity, &identities[i]);
		sides[i]->caller = cross_caller(&identities[i], sides[i]->policy);
	}
	if (c->path != NULL)
		put_loss(c,
			&(struct policy_rule){
				.target = rt_slice_str(c->path), .rights = POLICY_NODE_RIGHTS },
			out);
	uint32_t count;
	const struct policy_rule *rules = policy_rules(c->before.policy, &count);
	for (uint32_t i = 0; i < count && rules[i].rights != 0; i++)
		if (policy_has_role(&c->before.caller.roles, &rules[i]) &&
			is_affected(c, &rules[i]))
			put_loss(c, &rules[i], out);
	for (size_t i = 0; i < 2; i++)
		rt_buf_done(&identities[i]);
}

/* The accounts, and the other identities that are bound to a role. */
static struct path_list known_identities(const struct side *side)
{
	struct path_set all;
	rt_set_init(&all.set);
	uint32_t count = 0;
	const struct account_entry *entries =
		side->accounts != NULL ? accounts_entries(side->accounts, &count) : NULL;
	for (uint32_t i = 0; i < count; i++) {
		if (entries[i].kind != ACCOUNT_USER)
			continue;
		AUTO(rt_buf_done) struct rt_buf text = { 0 };
		path_set_add(&all, users_identity(&entries[i], &text));
	}
	const struct policy_rule *rules = policy_rules(side->policy, &count);
	for (uint32_t i = 0; i < count; i++) {
		char text[POLICY_TARGET_MAX + 1];
		(void)snprintf(text, sizeof text, "%.*s", (int)rules[i].target.len,
			(const char *)rules[i].target.p);
		if (rules[i].rights == 0 &&
			strncmp(text, ACCOUNT_SCHEME ":", strlen(ACCOUNT_SCHEME ":")) != 0)
			path_set_add(&all, text);
	}
	return path_set_take(&all);
}

static void compare(struct app *a, struct comparison c)
{
	bool is_certain = c.path != NULL || policy_mode(c.after.policy) == POLICY_ENFORCE;
	AUTO(path_list_done) struct path_list identities = known_identities(&c.before);
	size_t losers = 0;
	for (size_t i = 0; i < identities.count; i++) {
		struct rt_slice identity = rt_slice_str(identities.paths[i]), scheme, id;
		AUTO(rt_buf_done) struct rt_buf name = { .max = SIZE_MAX };
		AUTO(rt_buf_done) struct rt_buf losses = { .max = SIZE_MAX };
		(void)policy_split_identity(identity, &scheme, &id);
		policy_show_identity(&name, scheme, id);
		put_losses(&c, identity, &losses);
		if (losses.len > 0 && losers++ < NAMED_MAX)
			app_warn(a, "%.*s loses %.*s%s", (int)name.len, (const char *)name.p,
				(int)losses.len, (const char *)losses.p,
				is_certain
					? ""
					: "; until roles are enforced, only where an ACL says role:any");
	}
	if (losers > NAMED_MAX)
		app_warn(a, "%zu identities lose rights in all; see pando access test", losers);
}

void shut_out_by_roles(struct app *a, const struct policy *before, const struct policy *after)
{
	struct accounts_draft users;
	cross_read_accounts(a, &users);
	compare(a, (struct comparison){ .before = { before, users.accounts, .acl = any_role },
			   .after = { after, users.accounts, .acl = any_role } });
	if (policy_mode(before) != POLICY_ENFORCE && policy_mode(after) == POLICY_ENFORCE)
		cross_check_accounts(a, &users);
	accounts_draft_done(&users);
}

void shut_out_by_accounts(struct app *a, const struct accounts *before)
{
	AUTO(accounts_draft_done) struct accounts_draft users = { 0 };
	struct policy_draft roles;
	if (roles_read(a, &roles) == OK && users_read(a, &users) == OK)
		compare(a, (struct comparison){ .before = { roles.policy, before, .acl = any_role },
				   .after = { roles.policy, users.accounts, .acl = any_role } });
	policy_draft_done(&roles);
}

struct ask *shut_out_read_acl(struct app *a, const char *path)
{
	if (*link_chroot(&a->main) != '\0' || !super_user_is_caller(a, NULL))
		return NULL;
	struct ask *k = ask_new_quiet();
	if (ask_acl(a, k, &a->main, path) == OK)
		return k;
	ask_free(k);
	return NULL;
}

void shut_out_by_acl(struct app *a, const char *path, bool is_recursive, struct ask *before)
{
	AUTO(ask_freep) struct ask *after = before != NULL ? shut_out_read_acl(a, path) : NULL;
	AUTO(accounts_draft_done) struct accounts_draft users = { 0 };
	AUTO(policy_draft_done) struct policy_draft roles = { 0 };
	if (after != NULL && roles_read(a, &roles) == OK && users_read(a, &users) == OK)
		compare(a,
			(struct comparison){ .before = { roles.policy, users.accounts,
						     .acl = before->reply->acl },
				.after = { roles.policy, users.accounts, .acl = after->reply->acl },
				.path = path,
				.is_recursive = is_recursive });
	ask_free(before);
}
