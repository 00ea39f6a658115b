#include "tools/pando/access/team.h"

#include <stdcountof.h>

#include "common/policy/acl_list.h"
#include "common/text/path.h"
#include "schema/runtime/rt_auto.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/access/cross_check.h"
#include "tools/pando/lib/access/users.h"
#include "tools/pando/lib/keyspace/ports.h"
#include "tools/pando/lib/tree/tree.h"

static const enum pando_dialect dialects[] = { PANDO_DIALECT_ETCD, PANDO_DIALECT_CONSUL };

static const char *first_path(const struct team *team) { return (const char *)team->paths.p; }

static const char *next_path(const struct team *team, const char *path)
{
	path += strlen(path) + 1;
	return path < first_path(team) + team->paths.len ? path : NULL;
}

static bool overlap(struct rt_slice x, struct rt_slice y)
{
	return policy_covers(x, y) || policy_covers(y, x);
}

/* etcd's clients write their keys with a slash in front or without, and Consul's without. */
static int add_keyspace(
	struct app *a, struct team *team, const struct keyspace *ks, const char *prefix)
{
	if (overlap(rt_slice_str(prefix), rt_slice_str(ks->root)) ||
		keyspace_of(&a->main, prefix) != NULL || keyspace_within(&a->main, prefix) != NULL)
		return app_fail(a, USAGE,
			"%s overlaps a keyspace; give a prefix as the team's clients write it, such as /shop",
			prefix);
	char key[POLICY_TARGET_MAX + 2];
	(void)snprintf(key, sizeof key, "%s/", prefix);
	for (int skipped = ks->dialect != PANDO_DIALECT_ETCD; skipped <= 1; skipped++) {
		key_directory_path(
			keyspace_key_root(ks), rt_slice_str(key + skipped), &team->paths);
		rt_buf_char(&team->paths, '\0');
	}
	return OK;
}

static int find_paths(struct app *a, struct team *team, const char *prefix)
{
	const char *wrong = policy_check_prefix(rt_slice_str(prefix));
	if (wrong == NULL && overlap(rt_slice_str(prefix), rt_slice_str("/zookeeper")))
		wrong = "a team cannot own the servers' nodes; give another prefix";
	if (wrong != NULL)
		return app_fail(a, USAGE, "%s: %s", prefix, wrong);
	rt_buf_put(&team->paths, prefix, strlen(prefix) + 1);
	struct four *servers;
	int count, r = four_ask(a, "conf", NULL, &servers, &count) ?: keyspaces_load(a, &a->main);
	for (size_t i = 0; r == OK && i < countof(dialects); i++) {
		struct keyspace ks = port_keyspace(a, servers, count, dialects[i]);
		r = add_keyspace(a, team, &ks, prefix);
	}
	four_done(servers, count);
	return r;
}

static int add_role(struct app *a, struct policy_draft *roles, const void *arg)
{
	const struct team *team = arg;
	struct rt_slice role = rt_slice_str(team->name);
	if (policy_draft_has_role(roles, role))
		return app_fail(a, NODE_EXISTS,
			"the role %s exists; choose another name, or run pando access delete",
			team->name);
	for (const char *path = first_path(team); path != NULL; path = next_path(team, path))
		policy_draft_add(roles, &(struct policy_rule){ .role = role,
						.target = rt_slice_str(path),
						.rights = POLICY_NODE_RIGHTS });
	policy_draft_add(roles,
		&(struct policy_rule){ .role = role, .target = rt_slice_str(team->identity) });
	return OK;
}

/* A grant on the whole tree is an administrator's, and no surprise. */
static void warn_of_sharing(struct app *a, const struct team *team, const struct policy *policy)
{
	uint32_t count;
	const struct policy_rule *rules = policy_rules(policy, &count);
	for (const struct policy_rule *r = rules; count > 0 && r < rules + count; r++) {
		for (const char *path = first_path(team); path != NULL;
			path = next_path(team, path)) {
			if (r->rights != 0 && r->target.len > 1 &&
				overlap(r->target, rt_slice_str(path))) {
				app_warn(a, "%s is shared with the role %.*s", path,
					(int)r->role.len, (const char *)r->role.p);
				return;
			}
		}
	}
}

static bool has_open_acl(struct app *a, const char *path)
{
	AUTO(ask_freep) struct ask *k = ask_new();
	int r = ask_acl(a, k, &a->main, path);
	return r == OK && acl_equal(k->reply->acl, OPEN_TO_ALL, ACL_EXACT);
}

/* Giving an application its own data is the usual way to close an ensemble, so this is no error. */
static void warn_of_data(struct app *a, const struct team *team)
{
	for (const char *path = first_path(team); path != NULL; path = next_path(team, path)) {
		struct pando_stat stat = { 0 };
		int result, r = tree_stat(a, &a->main, path, &result, &stat);
		if (r == OK && (stat.num_children > 0 || stat.data_length > 0))
			app_warn(a,
				"%s already holds data, which the team %s now gets; if they are another's, "
				"move or delete them before you hand out the password",
				path, team->name);
	}
}

/* A role only narrows what an ACL allows, and an existing node may have inherited a closed one. */
static void warn_of_acl(struct app *a, const char *path)
{
	if (!has_open_acl(a, path))
		app_warn(a,
			"the ACL of %s may keep the team out; if so, change it with pando acl set -R",
			path);
}

static int rehearse(struct app *a, const struct team *team)
{
	struct policy_draft roles;
	struct policy_error error = { 0 };
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	int r = roles_read(a, &roles) ?: add_role(a, &roles, team);
	if (r == OK) {
		warn_of_sharing(a, team, roles.policy);
		policy_draft_print(&roles, &text);
		policy_free(policy_parse(rt_slice_of(text.p, text.len), &error));
	}
	policy_draft_done(&roles);
	return error.what != NULL ? app_fail(a, REFUSED, "%s", error.what) : r;
}

int team_plan(struct app *a, const char *name, const char *prefix, struct team *ret)
{
	char usual[POLICY_NAME_MAX + 2];
	*ret = (struct team){ .name = name, .identity = POLICY_NOBODY };
	rt_buf_init(&ret->paths, SIZE_MAX);
	const char *wrong = policy_check_role(rt_slice_str(name));
	if (wrong != NULL)
		return app_fail(a, USAGE, "a team's name is also that of its role: %s", wrong);
	(void)snprintf(usual, sizeof usual, "/%s", name);
	return find_paths(a, ret, prefix != NULL ? prefix : usual) ?: rehearse(a, ret);
}

/* A client with a chroot cannot create its root, and the role does not cover its ancestors. */
static int create_znode(struct app *a, const char *prefix)
{
	int r = OK;
	for (size_t len = 1; r == OK && len <= strlen(prefix); len++) {
		if (prefix[len] != '/' && prefix[len] != '\0')
			continue;
		char path[POLICY_TARGET_MAX + 1];
		(void)snprintf(path, sizeof path, "%.*s", (int)len, prefix);
		AUTO(ask_freep) struct ask *k = ask_new_quiet();
		r = ask_wait(a, k,
			pando_create_async(a->main.client, path,
				&(struct pando_node){ .data = "", .acl = OPEN_TO_ALL }, 0, ask_done,
				k),
			path);
		if (k->result != PANDO_OK)
			r = k->result == PANDO_NODE_EXISTS ? OK : app_refused(a, k->result, path);
	}
	return r;
}

/* The root keeps a configured owner, or an ACL that the administrator has given its parent. */
static void create_keyspace(struct app *a, const struct keyspace *ks)
{
	static const struct pando_acl any_role[] = {
		{ .perms = PANDO_ALL, .scheme = POLICY_ROLE_SCHEME, .id = POLICY_ANY_ROLE }, { 0 }
	};
	uint64_t count;
	int result, r = keyspace_open(a, ks->root, ks->dialect, 0, &result);
	if (result != PANDO_OK)
		(void)keyspace_fail_open(a, ks->root, ks->dialect, result);
	else if (r == OK && has_open_acl(a, ks->root))
		(void)keyspace_set_acl(a, ks->root, any_role, &count);
}

void team_create_keyspaces(struct app *a)
{
	struct four *servers;
	int count, r = four_ask(a, "conf", NULL, &servers, &count) ?: keyspaces_load(a, &a->main);
	for (size_t i = 0; r == OK && i < countof(dialects); i++) {
		struct keyspace ks = port_keyspace(a, servers, count, dialects[i]);
		if (port_is_open(servers, count, ks.dialect) &&
			keyspace_of(&a->main, ks.root) == NULL)
			create_keyspace(a, &ks);
	}
	four_done(servers, count);
}

int team_establish(struct app *a, struct team *team, const char *identity)
{
	struct policy *written = NULL;
	team->identity = identity;
	int r = create_znode(a, first_path(team)) ?: roles_change(a, add_role, team, &written);
	if (r != OK)
		return app_fail(a, r,
			"the account %s may have no role; run pando user delete, and try again",
			team->name);
	warn_of_data(a, team);
	warn_of_acl(a, first_path(team));
	if (policy_mode(written) != POLICY_ENFORCE)
		app_warn(a, "nobody is confined until you run pando access close");
	else
		team_create_keyspaces(a);
	policy_free(written);
	cross_check_roles(a, team->name, NULL);
	return OK;
}

void team_done(struct team *team) { rt_buf_done(&team->paths); }

/* ---- Existing teams ---- */

static bool is_team(const struct policy_draft *roles, const struct account_entry *account)
{
	AUTO(rt_buf_done) struct rt_buf text = { 0 };
	const char *identity = users_identity(account, &text);
	bool is_bound = false;
	for (uint32_t i = 0; !is_bound && i < roles->count; i++)
		is_bound = rt_slice_eq(roles->rules[i].role, account->key) &&
			   roles_binding_is(&roles->rules[i], identity);
	return is_bound;
}

static void show_team(struct out *o, const struct policy_draft *roles, struct rt_slice name)
{
	if (o->json) {
		js_open(o, '{');
		js_key(o, "team");
		js_text(o, (const char *)name.p, name.len);
		js_key(o, "paths");
		js_open(o, '[');
	} else {
		out_shown(o, (const char *)name.p, name.len);
	}
	for (const struct policy_rule *r = roles->rules; r < roles->rules + roles->count; r++) {
		if (!rt_slice_eq(r->role, name) || policy_is_range(r) ||
			(r->rights & POLICY_NODE_RIGHTS) != POLICY_NODE_RIGHTS)
			continue;
		if (o->json) {
			js_text(o, (const char *)r->target.p, r->target.len);
		} else {
			out_str(o, "  ");
			roles_show_target(o, r);
		}
	}
	if (o->json) {
		js_close(o, ']');
		js_close(o, '}');
	}
	js_end(o);
}

int team_list(struct app *a, const struct call *c)
{
	struct policy_draft roles;
	AUTO(accounts_draft_done) struct accounts_draft users = { 0 };
	int r = roles_read(a, &roles) ?: users_read(a, &users);
	for (uint32_t i = 0; r == OK && i < users.count; i++)
		if (users.entries[i].kind == ACCOUNT_USER && is_team(&roles, &users.entries[i]))
			show_team(&a->out, &roles, users.entries[i].key);
	policy_draft_done(&roles);
	return r;
}

struct deletion {
	const char *name;
	struct policy_draft roles; /* before it */
	struct rt_buf identity;
};

static int delete_account(struct app *a, struct accounts_draft *users, void *arg)
{
	struct deletion *d = arg;
	const struct account_entry *account =
		accounts_find(users->accounts, ACCOUNT_USER, rt_slice_str(d->name));
	if (account == NULL || !is_team(&d->roles, account))
		return app_fail(a, NO_NODE, "there is no team %s; see pando team list", d->name);
	rt_buf_done(&d->identity);
	(void)users_identity(account, &d->identity);
	if (account->kind == ACCOUNT_USER)
		accounts_draft_delete(users, account);
	return OK;
}

static int delete_role(struct app *a, struct policy_draft *roles, const void *arg)
{
	const struct deletion *d = arg;
	policy_draft_delete_role(roles, rt_slice_str(d->name));
	for (uint32_t i = roles->count; i-- > 0;)
		if (roles_binding_is(&roles->rules[i], (const char *)d->identity.p))
			policy_draft_remove(roles, i);
	return OK;
}

/* The account goes first. A deleted one keeps its identity, so an interrupted command can be repeated. */
int team_delete(struct app *a, const struct call *c)
{
	struct deletion d = { .name = c->args[0] };
	rt_buf_init(&d.identity, SIZE_MAX);
	int r = roles_read(a, &d.roles) ?: users_change(a, delete_account, &d);
	if (r == OK && (r = roles_change(a, delete_role, &d, NULL)) != OK)
		app_warn(a,
			"the account is deleted, but its role may remain; run this command again");
	rt_buf_done(&d.identity);
	policy_draft_done(&d.roles);
	return r;
}
