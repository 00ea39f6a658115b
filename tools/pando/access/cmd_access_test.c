/* access test: the verdict on each right, by the servers' own code. */
#include <string.h>

#include "common/text/key_path.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/access/cross_check.h"
#include "tools/pando/lib/keyspace/spelling.h"

struct trial {
	const struct policy_draft *roles;
	const char *path;
	char *parent;             /* NULL for the root */
	struct rt_buf identities; /* encoded, as a connection has them */
	struct access_caller caller;
	struct accounts_draft users;
	/* The name of the account that is tested, if it has a password; otherwise empty. */
	struct rt_slice account;
	struct ask *acl, *parent_acl;
};

struct finding {
	uint32_t right;
	const struct policy_rule *grant; /* NULL: no role gives it */
	const char *acl_path;            /* of the node whose ACL refuses it; or NULL */
	/* It would be allowed if this digest id were that of the account's password; or empty. */
	struct rt_slice digest_id;
};

/* Adds the given identity and, for a digest user, the hashes that the policy knows. A missing account adds nothing. */
static void assume_identities(
	struct app *a, struct trial *t, const char *pattern, const char *address)
{
	cross_read_accounts(a, &t->users);
	if (cross_check_identity(a, t->users.accounts, rt_slice_str(pattern))) {
		cross_put_identities(t->users.accounts, rt_slice_str(pattern), &t->identities);
		for (uint32_t i = 0; i < t->roles->count; i++)
			if (roles_binding_is(&t->roles->rules[i], pattern))
				cross_put_identities(
					NULL, t->roles->rules[i].target, &t->identities);
	}
	t->account = cross_name_with_password(t->users.accounts, rt_slice_str(pattern));
	if (address != NULL) {
		char identity[64];
		(void)snprintf(identity, sizeof identity, "ip:%s", address);
		cross_put_identities(NULL, rt_slice_str(identity), &t->identities);
	}
	t->caller = cross_caller(&t->identities, t->roles->policy);
}

/* A node that is missing has no ACL to refuse anything. */
static int read_acl(struct app *a, const char *path, struct ask **ret)
{
	struct ask *k = *ret = ask_new_quiet();
	int r = ask_acl(a, k, &a->main, path);
	if (k->result == PANDO_NO_NODE)
		return OK;
	return k->result != PANDO_OK ? app_refused(a, k->result, path) : r;
}

static bool is_about_parent(uint32_t right)
{
	return right == PANDO_CREATE || right == PANDO_DELETE;
}

/* NULL if none applies. */
static const struct pando_acl *acl_for(const struct trial *t, uint32_t right)
{
	const struct ask *k = is_about_parent(right) ? t->parent_acl : t->acl;
	return (right & POLICY_NODE_RIGHTS) != 0 && k != NULL && k->result == PANDO_OK
		       ? k->reply->acl
		       : NULL;
}

static struct finding judge(const struct trial *t, const struct access_caller *who, uint32_t right)
{
	struct access request = access_begin_read(
		who, t->users.has_key || t->users.count > 0, right, rt_slice_str(t->path));
	struct finding f = { .right = right, .grant = request.grant };
	if (who->is_super || (right & POLICY_NAMED_RIGHTS) != 0) {
		const struct policy_subject named = caller_named_roles(who);
		f.grant = policy_find_grant(who->policy, &named,
			who->is_super ? POLICY_ADMINISTRATOR : right, rt_slice_str("/"));
		return f;
	}
	/* Pretend that a role grants the right, to show whether the ACL is a second obstacle. */
	request.roles = POLICY_ALLOWED;
	request.matches_any_role = true;
	if (acl_for(t, right) != NULL && !cross_decide(&request, right, acl_for(t, right)))
		f.acl_path = is_about_parent(right) ? t->parent : t->path;
	return f;
}

static bool is_allowed(const struct finding *f) { return f->grant != NULL && f->acl_path == NULL; }

/* Servers keep no digest of a password, so nobody here can tell whether an identity is that one. */
static void try_as_own_digest(
	const struct trial *t, struct rt_slice scheme, struct rt_slice id, struct finding *f)
{
	if (is_allowed(f) || !cross_may_be_own_digest(t->users.accounts, t->account, scheme, id))
		return;
	AUTO(rt_buf_done) struct rt_buf identities = { .max = SIZE_MAX };
	rt_buf_put(&identities, t->identities.p, t->identities.len);
	cross_put_identity(&identities, scheme, id);
	struct access_caller who = cross_caller(&identities, t->roles->policy);
	struct finding with = judge(t, &who, f->right);
	if (is_allowed(&with))
		f->digest_id = id;
}

static struct finding find(const struct trial *t, uint32_t right)
{
	struct finding f = judge(t, &t->caller, right);
	for (const struct pando_acl *e = acl_for(t, right); e != NULL && e->scheme != NULL; e++)
		try_as_own_digest(t, rt_slice_str(e->scheme), rt_slice_str(e->id), &f);
	struct rt_slice scheme, id;
	for (uint32_t i = 0; i < t->roles->count; i++)
		if (policy_split_identity(t->roles->rules[i].target, &scheme, &id))
			try_as_own_digest(t, scheme, id, &f);
	return f;
}

static void show_finding_json(struct out *o, const struct finding *f)
{
	js_key(o, policy_right_name(f->right));
	js_open(o, '{');
	js_put_bool(o, "allowed", is_allowed(f));
	if (f->grant != NULL) {
		js_key(o, "role");
		js_text(o, (const char *)f->grant->role.p, f->grant->role.len);
		roles_show_target(o, f->grant);
	}
	if (f->digest_id.len > 0)
		js_put_bool(o, "dependsOnPassword", true);
	else if (f->acl_path != NULL)
		js_put_str(o, "refusedByAclOf", f->acl_path);
	js_close(o, '}');
}

static void show_finding(struct out *o, const struct trial *t, const struct finding *f)
{
	if (f->digest_id.len > 0) {
		out_fmt(o, "%-8s depends  allowed with the password for which pando acl id prints ",
			policy_right_name(f->right));
		out_shown(o, (const char *)f->digest_id.p, f->digest_id.len);
		out_char(o, '\n');
		return;
	}
	out_fmt(o, "%-8s %s  ", policy_right_name(f->right), is_allowed(f) ? "allowed" : "refused");
	if (f->grant != NULL) {
		char rights[POLICY_RIGHTS + 1];
		policy_show_rights(f->grant->rights, rights);
		out_fmt(o, "role %.*s has %s on ", (int)f->grant->role.len,
			(const char *)f->grant->role.p, rights);
		roles_show_target(o, f->grant);
		if (!policy_covers(f->grant->target, rt_slice_str(t->path)))
			out_str(o,
				policy_covers(rt_slice_str(t->path), f->grant->target)
					? ", below this path"
				: policy_covers(rt_slice_str(KEYSPACES_PATH), rt_slice_str(t->path))
					? ", and any right opens the list of keyspaces"
					: ", and any right on nodes opens the member list");
	} else {
		out_str(o, "no role grants it");
	}
	if (f->acl_path != NULL) {
		out_fmt(o, ", %s the ACL of ", f->grant != NULL ? "but" : "and");
		out_name(o, f->acl_path);
		out_str(o, " does not allow it");
	}
	out_char(o, '\n');
}

static void show_heading(struct out *o, const struct trial *t)
{
	const struct policy_draft *roles = t->roles;
	uint32_t shown = 0;
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "mode", policy_mode_name(roles->mode));
		js_put_str(o, "path", t->path);
		js_key(o, "roles");
		js_open(o, '[');
	} else {
		out_fmt(o, "mode %s%s\nroles", policy_mode_name(roles->mode),
			roles->mode != POLICY_ENFORCE
				? "; these would be the verdicts under enforce"
				: "");
	}
	for (const struct policy_rule *r = roles->rules; r < roles->rules + roles->count; r++) {
		if (!policy_has_role(&t->caller.roles, r) ||
			(r > roles->rules && r[-1].role_number == r->role_number))
			continue;
		shown++;
		if (o->json)
			js_text(o, (const char *)r->role.p, r->role.len);
		else
			out_fmt(o, " %.*s", (int)r->role.len, (const char *)r->role.p);
	}
	if (o->json)
		js_close(o, ']');
	else
		out_str(o, shown > 0 ? "\n" : " (none)\n");
}

/* True if all of the rights are allowed. */
static bool show_verdicts(struct out *o, const struct trial *t, uint32_t rights)
{
	bool all = true;
	show_heading(o, t);
	for (uint32_t right = 1; right <= POLICY_BACKUP; right *= 2) {
		if ((rights & right) == 0)
			continue;
		struct finding f = find(t, right);
		all = all && is_allowed(&f);
		if (o->json)
			show_finding_json(o, &f);
		else
			show_finding(o, t, &f);
	}
	if (o->json) {
		js_close(o, '}');
		js_end(o);
	}
	return all;
}

static char *parent_of(const char *path)
{
	if (strcmp(path, "/") == 0)
		return NULL;
	size_t len = (size_t)(strrchr(path, '/') - path);
	len = len > 0 ? len : 1;
	return rt_text_of(path, len);
}

static int check_arguments(struct app *a, const struct call *c, uint32_t *ret_rights)
{
	const char *letters = call_value(c, 'r'), *address = call_value(c, 'f');
	const char *pattern = c->args[0], *path = c->args[1];
	char identity[64];
	*ret_rights = letters != NULL ? policy_parse_rights(rt_slice_str(letters))
				      : POLICY_NODE_RIGHTS | POLICY_LOOKUP |
						(strcmp(path, "/") == 0 ? POLICY_MONITOR : 0);
	if (*ret_rights == 0)
		return app_fail(a, USAGE, "--rights %s: expected letters of rwcdamsb", letters);
	if (path[0] != '/')
		return app_fail(a, USAGE, "%s: expected an absolute path", path);
	if (address != NULL &&
		(snprintf(identity, sizeof identity, "ip:%s", address) >= (int)sizeof identity ||
			strchr(address, '/') != NULL ||
			policy_check_identity(rt_slice_str(identity)) != NULL))
		return app_fail(a, USAGE, "--from %s: expected an IP address", address);
	if (strncmp(pattern, "ip:", 3) == 0 && strchr(pattern, '/') != NULL)
		return app_fail(a, USAGE, "%s: expected one address, not a range", pattern);
	return roles_check_pattern(a, pattern);
}

int access_test(struct app *a, const struct call *c)
{
	uint32_t rights;
	int r = check_arguments(a, c, &rights);
	if (r != OK)
		return r;
	struct policy_draft roles;
	struct trial t = { .roles = &roles, .path = c->args[1], .parent = parent_of(c->args[1]) };
	rt_buf_init(&t.identities, UINT32_MAX);
	r = roles_read(a, &roles) ?: spelling_warn_if_missing(a, t.path);
	if (r == OK)
		r = read_acl(a, t.path, &t.acl);
	if (r == OK && t.parent != NULL)
		r = read_acl(a, t.parent, &t.parent_acl);
	if (r == OK) {
		assume_identities(a, &t, c->args[0], call_value(c, 'f'));
		if (!show_verdicts(&a->out, &t, rights) && call_has(c, 'r'))
			r = NOT_ALLOWED;
	}
	accounts_draft_done(&t.users);
	ask_free(t.acl);
	ask_free(t.parent_acl);
	rt_free(t.parent);
	rt_buf_done(&t.identities);
	policy_draft_done(&roles);
	return r;
}
