/* access: roles with rights on path prefixes, and the identities that they are bound to. */
#include <string.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/lib/access/cross_check.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/tree/tree.h"

/* roles_change, and then the warnings about the result; with `only`, just those about that rule. */
static int change_and_warn(
	struct app *a, roles_edit_fn *edit, const void *arg, const struct policy_rule *only)
{
	struct policy *written = NULL;
	int r = roles_change(a, edit, arg, &written);
	if (r == OK)
		roles_warn(a, written, NULL, only);
	policy_free(written);
	return r;
}

/* ---- list ---- */

/* A role as it is listed. */
struct role {
	struct rt_slice name;
	const struct policy_rule *rules, *end;
	const struct policy_limits *limits; /* or NULL */
};

static void list_role_json(struct out *o, const struct role *role)
{
	const struct policy_rule *rule = role->rules, *end = role->end;
	js_open(o, '{');
	js_key(o, "name");
	js_text(o, (const char *)role->name.p, role->name.len);
	js_key(o, "grants");
	js_open(o, '[');
	for (; rule < end && rule->rights != 0; rule++) {
		char rights[POLICY_RIGHTS + 1];
		policy_show_rights(rule->rights, rights);
		js_open(o, '{');
		js_put_str(o, "rights", rights);
		roles_show_target(o, rule);
		js_close(o, '}');
	}
	js_close(o, ']');
	js_key(o, "identities");
	js_open(o, '[');
	for (; rule < end; rule++)
		if (!rt_slice_is(rule->target, POLICY_NOBODY))
			roles_show_identity(o, rule);
	js_close(o, ']');
	if (role->limits != NULL) {
		js_key(o, "limits");
		js_open(o, '{');
		for (unsigned what = 0; what < POLICY_LIMITS; what++)
			if (role->limits->most[what] != 0)
				js_put_i64(o, policy_limit_name(what),
					(int64_t)role->limits->most[what]);
		js_close(o, '}');
	}
	js_close(o, '}');
}

static void list_role(struct out *o, const struct role *role)
{
	out_str(o, "role ");
	out_bytes(o, role->name.p, role->name.len);
	for (const struct policy_rule *rule = role->rules; rule < role->end; rule++) {
		char rights[POLICY_RIGHTS + 1];
		policy_show_rights(rule->rights, rights);
		if (rule->rights != 0) {
			out_fmt(o, "\n  %s on ", rights);
			roles_show_target(o, rule);
		} else if (!rt_slice_is(rule->target, POLICY_NOBODY)) {
			out_str(o, "\n  bound to ");
			roles_show_identity(o, rule);
		}
	}
	for (unsigned what = 0; role->limits != NULL && what < POLICY_LIMITS; what++)
		if (role->limits->most[what] != 0)
			out_fmt(o, "\n  at most %llu %s%s",
				(unsigned long long)role->limits->most[what],
				policy_limit_name(what),
				what >= POLICY_REQUESTS ? " a second" : "");
	out_char(o, '\n');
}

static void list_roles(struct out *o, const struct policy_draft *roles, const char *only)
{
	const struct policy_rule *rule = roles->rules, *last = rule + roles->count;
	void (*list)(struct out *, const struct role *) = o->json ? list_role_json : list_role;
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "mode", policy_mode_name(roles->mode));
		js_key(o, "roles");
		js_open(o, '[');
	} else if (only == NULL) {
		out_fmt(o, "mode %s\n", policy_mode_name(roles->mode));
	}
	for (const struct policy_rule *end = rule; rule < last; rule = end) {
		while (end < last && end->role_number == rule->role_number)
			end++;
		if (only == NULL || rt_slice_is(rule->role, only))
			list(o, &(struct role){ rule->role, rule, end,
					policy_draft_limits_of(roles, rule->role) });
	}
	for (uint32_t i = 0; i < roles->limited_count; i++) {
		const struct policy_limits *l = &roles->limited[i];
		if (l->role_number == POLICY_NO_ROLE &&
			(only == NULL || rt_slice_is(l->role, only)))
			list(o, &(struct role){ l->role, last, last, l });
	}
	if (o->json) {
		js_close(o, ']');
		js_close(o, '}');
		js_end(o);
	}
}

static int need_role(struct app *a, const struct policy_draft *roles, const char *name)
{
	if (policy_draft_has_role(roles, rt_slice_str(name)))
		return OK;
	return app_fail(a, FAILED, "there is no role %s; pando access list shows all", name);
}

static int access_list(struct app *a, const struct call *c)
{
	const char *only = call_arg(c, 0, NULL);
	struct policy_draft roles;
	int r = roles_read(a, &roles);
	if (r == OK && only != NULL)
		r = need_role(a, &roles, only);
	if (r == OK)
		list_roles(&a->out, &roles, only);
	if (r == OK && only == NULL)
		roles_warn(a, roles.policy, NULL, NULL);
	if (r == OK)
		cross_check_roles(a, only, NULL);
	policy_draft_done(&roles);
	return r;
}

/* ---- grants ---- */

static int check_role(struct app *a, const char *name)
{
	const char *wrong = policy_check_role(rt_slice_str(name));
	return wrong == NULL ? OK : app_fail(a, USAGE, "the first argument is no role: %s", wrong);
}

/* Reads the arguments ROLE RIGHTS PATH. `all` is the rights that the word "all" stands for. */
static int read_grant(struct app *a, const struct call *c, uint32_t all, struct policy_rule *ret)
{
	const char *letters = c->args[1], *prefix = c->args[2];
	*ret = (struct policy_rule){ .role = rt_slice_str(c->args[0]),
		.target = rt_slice_str(prefix),
		.rights = strcmp(letters, "all") == 0
				  ? all
				  : policy_parse_rights(rt_slice_str(letters)) };
	if (ret->rights == 0)
		return app_fail(
			a, USAGE, "%s: expected rights: letters of rwcdamsb, or all", letters);
	const char *wrong = policy_check_prefix(ret->target);
	return wrong != NULL ? app_fail(a, USAGE, "%s: %s", prefix, wrong)
			     : check_role(a, c->args[0]);
}

static int add_rule(struct app *a, struct policy_draft *roles, const void *arg)
{
	policy_draft_add(roles, arg);
	return OK;
}

/* A role may create its prefix, but not the nodes above it, which others share. */
static void warn_of_missing_parent(struct app *a, const char *prefix)
{
	char parent[POLICY_TARGET_MAX + 1];
	int len = (int)(strrchr(prefix, '/') - prefix);
	if (len == 0)
		return;
	snprintf(parent, sizeof parent, "%.*s", len, prefix);
	int result;
	if (tree_stat(a, &a->main, parent, &result, NULL) == OK && result == PANDO_NO_NODE)
		app_warn(a, "%s does not exist, and this grant does not allow creating it", parent);
}

/* A grant outlasts today's keys, so its prefix is taken literally. Another spelling only gets a warning. */
static void warn_of_spelling(struct app *a, const char *prefix)
{
	char *path;
	if (spelling_find(a, &a->main, prefix, CMD_SUBTREE, &path) == OK &&
		strcmp(path, prefix) != 0)
		app_warn(a,
			"%s matches no node, and does not cover %s; grant on that path if you meant it",
			prefix, path);
	rt_free(path);
}

static int access_grant(struct app *a, const struct call *c)
{
	struct policy_rule grant;
	int r = read_grant(a, c, POLICY_NODE_RIGHTS, &grant);
	if (r == OK && (grant.rights & POLICY_ROOT_RIGHTS) != 0 && !rt_slice_is(grant.target, "/"))
		r = app_fail(a, USAGE, "the rights m, s and b can be granted only on /");
	if (r == OK)
		r = change_and_warn(a, add_rule, &grant, &grant);
	if (r == OK && (grant.rights & PANDO_CREATE) != 0)
		warn_of_missing_parent(a, c->args[2]);
	if (r == OK)
		warn_of_spelling(a, c->args[2]);
	return r;
}

/* What the role keeps through other grants would surprise whoever believes it revoked. */
static void warn_of_kept(
	struct app *a, const struct policy_draft *roles, const struct policy_rule *revoked)
{
	for (const struct policy_rule *r = roles->rules; r < roles->rules + roles->count; r++) {
		char kept[POLICY_RIGHTS + 1];
		policy_show_rights(r->rights & revoked->rights, kept);
		if (kept[0] != '\0' && rt_slice_eq(r->role, revoked->role) &&
			(policy_covers(r->target, revoked->target) ||
				policy_covers(revoked->target, r->target)))
			app_warn(a, "the role still has %s on %s%.*s", kept,
				policy_is_range(r) ? "a range of keys in " : "", (int)r->target.len,
				(const char *)r->target.p);
	}
}

static int remove_rights(struct app *a, struct policy_draft *roles, const void *arg)
{
	const struct policy_rule *revoked = arg;
	bool found = false;
	for (uint32_t i = roles->count; i-- > 0;) {
		struct policy_rule *rule = &roles->rules[i];
		if (!policy_rule_is_same(rule, revoked) || (rule->rights & revoked->rights) == 0)
			continue;
		found = true;
		rule->rights &= ~revoked->rights;
		if (rule->rights == 0)
			policy_draft_remove(roles, i);
	}
	warn_of_kept(a, roles, revoked);
	return found ? OK
		     : app_fail(a, FAILED,
			       "the role has no such grant on exactly this prefix; see pando access list");
}

static int access_revoke(struct app *a, const struct call *c)
{
	struct policy_rule grant;
	int r = read_grant(a, c, POLICY_NODE_RIGHTS | POLICY_ROOT_RIGHTS, &grant);
	return r == OK ? roles_change(a, remove_rights, &grant, NULL) : r;
}

/* ---- bindings and roles ---- */

static int access_bind(struct app *a, const struct call *c)
{
	struct policy_rule binding = { .role = rt_slice_str(c->args[0]),
		.target = rt_slice_str(c->args[1]) };
	int r = check_role(a, c->args[0]);
	const char *wrong = policy_check_identity(binding.target);
	if (r == OK && wrong != NULL)
		r = app_fail(a, USAGE, "%s", wrong);
	if (r == OK)
		r = change_and_warn(a, add_rule, &binding, &binding);
	if (r == OK)
		cross_check_roles(a, c->args[0], c->args[1]);
	return r;
}

/* The arguments are ROLE ID to remove a binding, or ROLE alone to remove all of the role's rules. */
static int remove_rules(struct app *a, struct policy_draft *roles, const void *arg)
{
	const struct call *c = arg;
	uint32_t before = roles->count;
	int r = need_role(a, roles, c->args[0]);
	if (c->n == 1)
		policy_draft_delete_role(roles, rt_slice_str(c->args[0]));
	for (uint32_t i = roles->count; c->n > 1 && i-- > 0;)
		if (rt_slice_is(roles->rules[i].role, c->args[0]) &&
			roles_binding_is(&roles->rules[i], c->args[1]))
			policy_draft_remove(roles, i);
	if (r == OK && c->n > 1 && roles->count == before)
		r = app_fail(
			a, FAILED, "the role is not bound to this identity; see pando access list");
	return r;
}

static int access_remove(struct app *a, const struct call *c)
{
	int r = check_role(a, c->args[0]);
	if (r == OK && c->n > 1)
		r = roles_check_pattern(a, c->args[1]);
	return r == OK ? roles_change(a, remove_rules, c, NULL) : r;
}

/* ---- limits ---- */

struct new_limit {
	const char *role;
	enum policy_limit what;
	int64_t most; /* 0: none */
};

static int set_limit(struct app *a, struct policy_draft *roles, const void *arg)
{
	const struct new_limit *limit = arg;
	int r = need_role(a, roles, limit->role);
	if (r != OK)
		return r;
	struct policy_limits *limits = policy_draft_limits_of(roles, rt_slice_str(limit->role));
	if (limits == NULL) {
		limits = &roles->limited[roles->limited_count++];
		*limits = (struct policy_limits){ .role = rt_slice_str(limit->role) };
	}
	limits->most[limit->what] = (uint64_t)limit->most;
	if (limit->most != 0 && roles->mode != POLICY_ENFORCE)
		app_warn(a, "the mode is %s, and limits are enforced only in the mode enforce",
			policy_mode_name(roles->mode));
	return OK;
}

static int access_limit(struct app *a, const struct call *c)
{
	struct new_limit limit = { .role = c->args[0] };
	const char *number = c->args[2];
	if (!policy_parse_limit(rt_slice_str(c->args[1]), &limit.what))
		return app_fail(a, USAGE, "%s: expected sessions, watches, requests or write-bytes",
			c->args[1]);
	bool bytes = limit.what == POLICY_WRITE_BYTES;
	if (strcmp(number, "none") != 0 &&
		(!(bytes ? text_size(number, &limit.most)
			 : text_number(number, 1, INT64_MAX, &limit.most)) ||
			limit.most < 1 || limit.most > POLICY_LIMIT_MAX))
		return app_fail(a, USAGE, "%s: expected none, or %s from 1 to %lld", number,
			bytes ? "a size such as 64k," : "a number", (long long)POLICY_LIMIT_MAX);
	int r = check_role(a, limit.role);
	return r == OK ? roles_change(a, set_limit, &limit, NULL) : r;
}

/* ---- mode ---- */

static int set_mode(struct app *a, struct policy_draft *roles, const void *arg)
{
	roles->mode = *(const enum policy_mode *)arg;
	if (roles->mode == POLICY_ENFORCE && roles->count == 0)
		app_warn(a, "there are no roles, so only the super user can use the tree");
	return OK;
}

static int access_mode(struct app *a, const struct call *c)
{
	enum policy_mode mode;
	if (c->n > 0 && !policy_parse_mode(rt_slice_str(c->args[0]), &mode))
		return app_fail(a, USAGE, "%s: expected off, dry-run or enforce", c->args[0]);
	if (c->n > 0)
		return change_and_warn(a, set_mode, &mode, NULL);
	struct policy_draft roles;
	int r = roles_read(a, &roles);
	if (r == OK && a->out.json) {
		js_str(&a->out, policy_mode_name(roles.mode));
		js_end(&a->out);
	} else if (r == OK) {
		out_fmt(&a->out, "%s\n", policy_mode_name(roles.mode));
	}
	policy_draft_done(&roles);
	return r;
}

static const struct opt test_opts[] = {
	{ 'f', "from", "ADDRESS", "the client's address, for roles and ACLs that name one" },
	{ 'r', "rights", "RIGHTS", "test only these, and exit with 7 unless all are allowed" },
	{ 0 },
};

static const struct opt close_opts[] = {
	{ 'f', "force", NULL, "go on although clients would be shut out" },
	{ 'n', "dry-run", NULL, "only list those clients" },
	{ 0 },
};

static const struct opt load_opts[] = {
	{ 'a', "administrators", NULL, "also change who is an administrator or may take backups" },
	{ 'n', "dry-run", NULL, "only print what would change" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "access list", "[ROLE]", "print the mode and the roles", NULL, access_list, CMD_READS,
		.example = "pando access list" },
	{ "access grant", "ROLE RIGHTS PATH", "give a role rights on a subtree", NULL, access_grant,
		CMD_WRITES, .example = "pando access grant granted r /demo" },
	{ "access revoke", "ROLE RIGHTS PATH", "take rights on a subtree from a role", NULL,
		access_revoke, CMD_WRITES,
		.example =
			"pando access grant revoked rw /demo; pando access revoke revoked w /demo" },
	{ "access bind", "ROLE ID", "give a role to an identity", NULL, access_bind, CMD_WRITES,
		.example = "pando access grant bound r /demo; pando access bind bound sasl:ann" },
	{ "access unbind", "ROLE ID", "take a role from an identity", NULL, access_remove,
		CMD_WRITES,
		.example =
			"pando access grant unbound r /demo; pando access bind unbound sasl:ann; "
			"pando access unbind unbound sasl:ann" },
	{ "access limit", "ROLE WHAT N",
		"limit a role's sessions, watches, requests or write-bytes", NULL, access_limit,
		CMD_WRITES,
		.example = "pando access grant limited r /demo; "
			   "pando access limit limited sessions 9" },
	{ "access delete", "ROLE", "delete a role with its grants, bindings and limits", NULL,
		access_remove, CMD_WRITES,
		.example = "pando access grant deleted r /demo; pando access delete deleted" },
	{ "access mode", "[MODE]", "print the mode, or set it: off, dry-run or enforce", NULL,
		access_mode, CMD_WRITES, .example = "pando access mode dry-run" },
	{ "access close", "", "require accounts and enforce the roles, on all ports", close_opts,
		access_close, CMD_WRITES | CMD_VARIES, .example = "pando access close --force" },
	{ "access load", "FILE", "replace the mode and all roles with those of a file", load_opts,
		access_load, CMD_WRITES,
		.example = "pando access grant loaded r /demo; pando get /zookeeper/access >roles; "
			   "pando access load roles" },
	{ "access test", "ID PATH", "explain what an identity may do with a node", test_opts,
		access_test, CMD_SUBTREE | CMD_READS,
		.example = "pando access test sasl:ann /demo" },
	{ 0 },
};

const struct group group_access = { "Roles", "pando-access", cmds, NULL };
