#include "daemon/admin/admin_viewer.h"

struct viewer viewer_of(const struct run_conf *conf, const struct state *state,
	struct rt_vec identities, bool lacks_login)
{
	const struct policy *policy = state_policy(state);
	struct viewer viewer = { .lacks_login = lacks_login,
		.who = caller_under(policy, identities) };
	viewer.who.skips_acls = conf->skip_acl;
	struct access monitor = access_begin(&viewer.who, POLICY_MONITOR, rt_slice_str("/"));
	viewer.only_own = monitor.roles == POLICY_REFUSED;
	/* Unless roles are enforced, anybody may ask, and must not learn the names of accounts. */
	viewer.sees_accounts = viewer.who.is_super || monitor.grant != NULL;
	viewer.sees_all = viewer.who.is_super || run_conf_has_whitelist(conf) ||
			  policy_mode(policy) == POLICY_ENFORCE;
	return viewer;
}

bool viewer_sees_session(const struct viewer *viewer, const struct state *state, int64_t id)
{
	return !viewer->only_own || state_session_is_owned(state, id, &viewer->who);
}

bool viewer_sees_account(const struct viewer *viewer, const struct state *state, int64_t id)
{
	return viewer->sees_accounts || state_session_is_owned(state, id, &viewer->who);
}

static bool may_list(const struct viewer *viewer, const struct state *state, struct rt_slice path)
{
	const struct znode *node = state_find(state, path);
	if (node == NULL)
		return false;
	struct access request = access_begin(&viewer->who, WIRE_PERM_READ, path);
	return access_decide(&request, WIRE_PERM_READ, state_acl(state, node));
}

/* A path names all its ancestors, and ACLs are not inherited, so the parent's ACL is not enough. */
bool viewer_sees(const struct viewer *viewer, const struct state *state, struct rt_slice path)
{
	if (viewer->sees_all)
		return true;
	if (viewer->lacks_login)
		return false;
	for (uint32_t i = 0; i < path.len; i++)
		if (path.p[i] == '/' &&
			!may_list(viewer, state, rt_slice_of(path.p, i > 0 ? i : 1)))
			return false;
	return true;
}

static bool has_limited_role(const struct access_caller *who, struct rt_slice role)
{
	uint32_t count;
	const struct policy_limits *limits = policy_limits(who->policy, &count);
	for (uint32_t i = 0; i < count; i++)
		if (policy_limits_apply(&limits[i], &who->roles) &&
			rt_slice_eq(limits[i].role, role))
			return true;
	return false;
}

struct hidden_roles viewer_hidden_roles(const struct admin_report *r, struct rt_vec identities)
{
	struct hidden_roles hidden = { 0 };
	const struct policy *policy = state_policy(r->state);
	ASSERT(r->tenant_count <= POLICY_LIMITED_ROLES_MAX);
	if (r->tenant_count == 0 || access_to_monitor(policy, identities) != POLICY_REFUSED)
		return hidden;
	struct access_caller who = caller_under(policy, identities);
	for (size_t i = 0; i < r->tenant_count; i++)
		hidden.has[i] = !has_limited_role(&who, rt_slice_str(r->tenants[i].role));
	return hidden;
}
