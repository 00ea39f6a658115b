#include "daemon/core/server/srv_visibility.h"

struct visibility visibility_begin(
	struct srv *s, struct srv_conn *c, const struct state *view, struct rt_slice path)
{
	struct visibility k = { .s = s,
		.access = conn_access(s, c, WIRE_PERM_READ, path),
		.view = view,
		.path = path };
	k.access.work_bytes = NULL; /* the access check counts its own work */
	return k;
}

const struct znode *visibility_node_now(const struct state *view, struct rt_slice path)
{
	return state_find(view, path) ?: state_find_nearest(view, path);
}

bool visibility_permits_now(struct srv *s, struct srv_conn *c, const struct state *view,
	uint32_t right, struct rt_slice path)
{
	const struct znode *n = visibility_node_now(view, path);
	return n != NULL && conn_may(s, c, right, path, state_acl(view, n));
}

void visibility_add_acl(struct visibility *k, uint32_t len, struct rt_slice acl)
{
	uint32_t *deepest = acl.p != NULL ? &k->denied_len : &k->unknown_len;
	if (len <= *deepest)
		return;
	k->work_bytes += acl.len;
	if (!access_decide(&k->access, WIRE_PERM_READ, (struct access_acl){ .entries = acl }))
		*deepest = len;
}

void visibility_add_roles(struct visibility *k, const struct policy *policy)
{
	struct access_caller then = *k->access.caller;
	caller_assign_past_roles(&then, policy);
	if (access_begin(&then, WIRE_PERM_READ, k->path).roles == POLICY_REFUSED)
		k->denied_len = k->path.len;
}

void visibility_add_unknown_roles(struct visibility *k)
{
	if (!k->access.caller->is_super)
		k->unknown_len = k->path.len;
}

void visibility_add_tree(struct visibility *k, visibility_level_fn *at_level, void *arg)
{
	struct access access = k->access;
	access.work_bytes = &k->work_bytes;
	bool exists = true, permits = true;
	for (struct srv_way level = { 0, k->s->config.hash_seed }; srv_way_down(k->path, &level);) {
		if (k->work_bytes > LIMIT_HISTORY_ANCESTOR_BYTES) {
			visibility_add_acl(k, k->path.len, (struct rt_slice){ 0 });
			return;
		}
		struct base_stat live = { .czxid = INT64_MAX };
		const struct znode *n =
			exists ? state_find(k->view, rt_slice_of(k->path.p, level.len)) : NULL;
		k->work_bytes += exists ? level.len : 0;
		exists = n != NULL;
		if (exists) {
			state_node_stat(k->view, n, &live);
			permits = access_decide(&access, WIRE_PERM_READ, state_acl(k->view, n));
		}
		if (!permits && level.len > k->denied_len) /* its own, or the nearest ancestor's */
			k->denied_len = level.len;
		if (at_level != NULL)
			at_level(arg, k, level, &live);
	}
}

enum visibility_verdict visibility_verdict(const struct visibility *k, uint32_t top_len)
{
	ASSERT(top_len > 0);
	return k->denied_len >= top_len    ? VISIBILITY_DENIED
	       : k->unknown_len >= top_len ? VISIBILITY_UNKNOWN
					   : VISIBILITY_SHOWN;
}
