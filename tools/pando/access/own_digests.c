#include "tools/pando/access/own_digests.h"

#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/access/users.h"
#include "tools/pando/lib/tree/path_set.h"
#include "tools/pando/lib/tree/walk_auto.h"

enum { NODES_MAX = 100000 };

struct search {
	struct app *app;
	const struct accounts *accounts;
	const char *name;
	struct path_set seen;
	size_t count, nodes;
};

static void see(struct search *s, struct rt_slice scheme, struct rt_slice id, const char *where)
{
	if (s->count == ACCOUNT_MAPS_MAX ||
		!cross_may_be_own_digest(s->accounts, rt_slice_str(s->name), scheme, id))
		return;
	char text[POLICY_TARGET_MAX + 2];
	(void)snprintf(text, sizeof text, "digest:%.*s", (int)id.len, (const char *)id.p);
	/* Any client can write an ACL. Only a well-formed hash can be a password's, or is safe to paste. */
	if (policy_check_identity(rt_slice_str(text)) != NULL || path_set_has(&s->seen, text))
		return;
	path_set_add(&s->seen, text);
	s->count++;
	app_warn(s->app,
		"%s names a digest that the new password does not match; if that is the old password's, "
		"run `pando user map %s %s`",
		where, s->name, text);
}

static int search_acls(struct search *s, struct rt_slice top)
{
	char path[POLICY_TARGET_MAX + 1];
	(void)snprintf(path, sizeof path, "%.*s", (int)top.len, (const char *)top.p);
	AUTO(walk_freep)
	struct walk *w = walk_new(s->app, &s->app->main, path, WALK_ACL, WALK_ALL_DEPTHS);
	walk_may_miss(w);
	const struct walk_node *n;
	int r;
	while ((r = walk_next(w, &n)) == OK && n != NULL && s->nodes++ < NODES_MAX)
		for (const struct pando_acl *e = n->acl; e != NULL && e->scheme != NULL; e++)
			see(s, rt_slice_str(e->scheme), rt_slice_str(e->id), n->path);
	return r;
}

/* Under enforced roles, an ACL matters only where the account has a grant. */
static int search_all(
	struct search *s, const struct account_entry *account, const struct policy_draft *roles)
{
	struct rt_slice scheme, id;
	for (uint32_t i = 0; i < roles->count; i++)
		if (policy_split_identity(roles->rules[i].target, &scheme, &id))
			see(s, scheme, id, POLICY_PATH);
	if (roles->mode != POLICY_ENFORCE)
		return search_acls(s, rt_slice_str("/"));
	AUTO(rt_buf_done) struct rt_buf text = { 0 };
	AUTO(rt_buf_done) struct rt_buf identities = { .max = SIZE_MAX };
	cross_put_identities(
		s->accounts, rt_slice_str(users_identity(account, &text)), &identities);
	struct access_caller who = cross_caller(&identities, roles->policy);
	int r = OK;
	for (uint32_t i = 0; r == OK && i < roles->count && s->nodes <= NODES_MAX; i++)
		if ((roles->rules[i].rights & POLICY_NODE_RIGHTS) != 0 &&
			policy_has_role(&who.roles, &roles->rules[i]))
			r = search_acls(s, roles->rules[i].target);
	return r;
}

static void ignore_digest_of(struct search *s, struct rt_slice password)
{
	char credential[POLICY_NAME_MAX + ACCOUNT_SECRET_BYTES_MAX + 2],
		identity[POLICY_TARGET_MAX] = "digest:";
	size_t at = strlen(identity);
	(void)snprintf(credential, sizeof credential, "%s:%.*s", s->name, (int)password.len,
		(const char *)password.p);
	if (pando_digest_id(credential, identity + at, sizeof identity - at) == PANDO_OK)
		path_set_add(&s->seen, identity);
	explicit_bzero(credential, sizeof credential);
}

int own_digests_warn(struct app *a, const struct accounts *all, const char *name,
	struct rt_slice password, size_t *ret_count)
{
	struct search s = { .app = a, .accounts = all, .name = name };
	rt_set_init(&s.seen.set);
	ignore_digest_of(&s, password);
	struct policy_draft roles;
	int r = roles_read(a, &roles)
			?: search_all(&s, accounts_find(all, ACCOUNT_USER, rt_slice_str(name)),
				   &roles);
	if (s.nodes > NODES_MAX)
		app_warn(a,
			"only %d ACLs were searched for the old password's digest; if its clients compute such ACLs, "
			"see DIGEST ACLS in pando-user(1)",
			NODES_MAX);
	policy_draft_done(&roles);
	path_set_clear(&s.seen);
	*ret_count = s.count;
	return r;
}
