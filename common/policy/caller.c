#include "common/policy/caller.h"

#include "common/policy/policy_int.h"

/* Sets *ret if the scheme is that of a marker of this kind. */
static bool take_value(struct rt_slice scheme, const char *kind, struct rt_slice *ret)
{
	size_t len = strlen(kind);
	if (scheme.len < len || memcmp(scheme.p, kind, len) != 0)
		return false;
	*ret = rt_slice_of(scheme.p + len, scheme.len - len);
	return true;
}

bool caller_is_own_digest(struct rt_slice scheme)
{
	struct rt_slice id;
	return take_value(scheme, CALLER_OWN_DIGEST, &id) && id.len > 0;
}

/* False if the scheme is not a marker. */
static bool take_marker(struct access_caller *who, struct rt_slice scheme)
{
	_Static_assert(CALLER_CLOSED_ROOTS == 2, "the next root is the first or the second");
	struct rt_slice *next_root = &who->closed_roots[who->closed_roots[0].p != NULL];
	if (rt_slice_is(scheme, CALLER_HTTP))
		who->is_http = true;
	else if (rt_slice_is(scheme, CALLER_SKIP_ACL))
		who->skips_acls = true;
	else if (rt_slice_is(scheme, CALLER_NO_DIGEST))
		who->lacks_digest_scheme = true;
	else
		return take_value(scheme, CALLER_OWNER, &who->owner) ||
		       take_value(scheme, CALLER_CLOSED_ROOT, next_root) ||
		       take_value(scheme, CALLER_LOGINS, &who->logins) ||
		       caller_is_own_digest(scheme);
	return true;
}

bool caller_is_marker(struct rt_slice scheme)
{
	return take_marker(&(struct access_caller){ 0 }, scheme);
}

bool caller_is_owner_scheme(struct rt_slice scheme)
{
	return rt_slice_is(scheme, ACCOUNT_SCHEME) || rt_slice_is(scheme, "x509") ||
	       rt_slice_is(scheme, "sasl") || rt_slice_is(scheme, POLICY_SUPER);
}

struct access_caller caller_of(struct rt_vec identities)
{
	struct access_caller who = { .identities = identities };
	struct rt_reader r = rt_reader_of_vec(identities);
	for (struct disk_identity one; rt_left(&r) > 0 && disk_identity_decode(&r, &one) == 0;) {
		who.is_named |= caller_is_owner_scheme(one.scheme);
		if (who.address.p == NULL && rt_slice_is(one.scheme, "ip"))
			who.address = one.id;
		else if (rt_slice_is(one.scheme, POLICY_SUPER))
			who.is_super = who.is_configured_super = true;
		else if (rt_slice_is(one.scheme, ACCOUNT_SCHEME))
			who.has_account = true;
		else if (one.id.len == 0)
			(void)take_marker(&who, one.scheme);
	}
	return who;
}

bool caller_next_identity(
	const struct access_caller *who, struct rt_reader *r, struct caller_identity *ret)
{
	struct disk_identity one;
	if (rt_left(r) == 0 || disk_identity_decode(r, &one) != 0)
		return false;
	if (!who->ignores_own_digest && take_value(one.scheme, CALLER_OWN_DIGEST, &one.id))
		one.scheme = rt_slice_str("digest");
	*ret = (struct caller_identity){ one.scheme, one.id };
	return true;
}

struct policy_subject caller_named_roles(const struct access_caller *who)
{
	struct policy_subject roles = { 0 };
	struct rt_reader r = rt_reader_of_vec(who->identities);
	for (struct caller_identity one; caller_next_identity(who, &r, &one);)
		if (policy_scheme_names_somebody(one.scheme))
			policy_add_roles(who->policy, one.scheme, one.id, &roles);
	return roles;
}

void caller_assign_past_roles(struct access_caller *who, const struct policy *p)
{
	who->policy = p;
	who->roles = (struct policy_subject){ 0 };
	if (p == NULL)
		return;
	policy_add_roles(p, rt_slice_str("world"), rt_slice_str("anyone"), &who->roles);
	struct rt_reader r = rt_reader_of_vec(who->identities);
	for (struct caller_identity one; caller_next_identity(who, &r, &one);)
		policy_add_roles(p, one.scheme, one.id, &who->roles);
}

void caller_assign_roles(struct access_caller *who, const struct policy *p)
{
	caller_assign_past_roles(who, p);
	who->named_rights = 0;
	if (p != NULL && p->has_named_rights) {
		const struct policy_subject named = caller_named_roles(who);
		for (uint32_t right = POLICY_ADMINISTRATOR; right <= POLICY_BACKUP; right *= 2)
			if (policy_grant_above(p, &named, right, rt_slice_str("/")) != NULL)
				who->named_rights |= right;
	}
	who->is_super = who->is_configured_super || (who->named_rights & POLICY_ADMINISTRATOR) != 0;
}

struct access_caller caller_under(const struct policy *p, struct rt_vec identities)
{
	struct access_caller who = caller_of(identities);
	caller_assign_roles(&who, p);
	return who;
}
