/* Access by prefix at apply: who may write where, and the nodes that hold the policy and the accounts.
 *
 * As a node the policy is replicated, hashed, stored and copied with the rest of the tree. Anybody could create a
 * node of that name before POLICY_LEVEL, so the name is not enough: the policy's node has an ACL that only
 * write_policy accepts. The same goes for the accounts.
 *
 * P1  state.policy is the compiled data of POLICY_PATH if that node has the marking ACL, and NULL otherwise;
 *     likewise state.accounts */
#include "daemon/core/state/state_txn.h"

/* One encoded entry: all permissions, for the scheme POLICY_SUPER and the empty id. */
static const char marking_acl[] = "\0\0\0\x1f"
				  "\0\0\0\x05" POLICY_SUPER "\0\0\0\0";

struct rt_vec access_marking_acl(void)
{
	return (struct rt_vec){ (const uint8_t *)marking_acl, sizeof marking_acl - 1, 1 };
}

static bool is_marking(struct rt_slice entries)
{
	return rt_slice_eq(entries, rt_slice_of(marking_acl, sizeof marking_acl - 1));
}

bool access_is_marked(const struct state *s, const struct znode *n)
{
	return is_marking(rt_blob_slice(s->acls.lists[n->acl]->bytes));
}

/* Some clients send an empty id as a null one. */
static bool asks_for_marking(struct rt_vec acl)
{
	struct rt_reader r = rt_reader_of_vec(acl);
	struct wire_acl a;
	return acl.count == 1 && wire_acl_decode(&r, &a) == 0 &&
	       (uint32_t)a.perms == POLICY_NODE_RIGHTS && rt_slice_is(a.id.scheme, POLICY_SUPER) &&
	       a.id.id.len == 0;
}

const struct policy *state_policy(const struct state *s) { return s->policy; }

bool state_change_is_policy(const struct change *ch)
{
	return rt_slice_is(ch->node.path, POLICY_PATH) &&
	       is_marking(rt_blob_slice(ch->node.readers));
}

struct rt_slice state_accounts(const struct state *s)
{
	const struct znode *n = state_find(s, rt_slice_str(ACCOUNTS_PATH));
	return n != NULL && access_is_marked(s, n) ? znode_data(n) : (struct rt_slice){ 0 };
}

bool state_change_is_accounts(const struct change *ch)
{
	return rt_slice_is(ch->node.path, ACCOUNTS_PATH) &&
	       is_marking(rt_blob_slice(ch->node.readers));
}

bool access_loaded(struct state *s)
{
	ASSERT(s->policy == NULL);
	if (state_accounts(s).p != NULL) {
		s->accounts = accounts_parse(state_accounts(s), NULL);
		if (s->accounts == NULL)
			return false;
	}
	const struct znode *n = state_find(s, rt_slice_str(POLICY_PATH));
	if (n == NULL || !access_is_marked(s, n))
		return true;
	s->policy = policy_parse(znode_data(n), NULL);
	return s->policy != NULL;
}

void op_set_caller(const struct op_context *c, struct rt_vec identities)
{
	*c->caller = caller_of(identities);
	c->caller->ignores_own_digest = c->level < DISK_OWN_DIGEST_LEVEL;
	c->caller->any_role_needs_enforce = c->level < ACCESS_EVERY_MODE_LEVEL;
	c->caller->hash_seed = c->s->hash_seed;
	caller_assign_roles(c->caller, c->s->policy);
}

/* Notes a refusal by roles, which the client's shard counts and logs. Only a multi's first refusal is kept. */
void op_note_roles(const struct op_context *c, enum policy_verdict verdict, uint32_t rights,
	struct rt_slice path)
{
	struct feed_access *note = c->access_note;
	if (verdict == POLICY_ALLOWED || (note->right != 0 && verdict != POLICY_REFUSED))
		return;
	*note = (struct feed_access){ .right = rights,
		.refused = verdict == POLICY_REFUSED,
		.path = feed_copy(c->fb, path) };
}

struct access op_metered(const struct op_context *c, struct access request)
{
	request.memo = c->budget != NULL ? &c->budget->acls : NULL;
	request.work_bytes = &c->fb->expanded_bytes;
	return request;
}

struct access op_access(const struct op_context *c, uint32_t rights, struct rt_slice path)
{
	struct access request = op_metered(c, access_begin(c->caller, rights, path));
	op_note_roles(c, request.roles, rights, path);
	return request;
}

static int create_marked(const struct op_context *c, struct write *w)
{
	struct op_context marking = *c;
	marking.marks_policy = true;
	if ((w->op != WIRE_OP_CREATE && w->op != WIRE_OP_CREATE2) ||
		w->q.create.flags != WIRE_CREATE_MODE_PERSISTENT)
		return ZK_BAD_ARGUMENTS;
	return asks_for_marking(w->q.create.acl) ? op_create(&marking, w) : ZK_INVALID_ACL;
}

/* The super user's write to the policy's node, or below it. A multi could not take a new policy back. */
static int write_policy(const struct op_context *c, struct write *w)
{
	ASSERT(c->caller->is_super);
	struct policy *next = NULL;
	bool creates = op_creates(w->op);
	bool replaces = creates || w->op == WIRE_OP_SET_DATA;
	if (c->undo || (!replaces && w->op != WIRE_OP_DELETE) ||
		!rt_slice_is(w->q.path, POLICY_PATH))
		return ZK_BAD_ARGUMENTS;
	if (replaces) {
		next = policy_parse(creates ? w->q.create.data : w->q.set.data, NULL);
		/* An older member cannot parse a newer statement, and returns this same error. */
		if (next == NULL || policy_level(next) > c->level) {
			policy_free(next);
			return ZK_BAD_ARGUMENTS;
		}
	}
	int err = creates ? create_marked(c, w) : next != NULL ? op_set(c, w) : op_delete(c, w);
	if (err != ZK_OK) {
		policy_free(next);
		return err;
	}
	policy_free(c->s->policy);
	c->s->policy = next; /* P1 */
	caller_assign_roles(c->caller, next);
	const struct znode *n = state_find(c->s, rt_slice_str(POLICY_PATH));
	ASSERT((n != NULL && access_is_marked(c->s, n)) == (next != NULL));
	c->access_note->changed = true;
	return ZK_OK;
}

/* The node is never deleted: it remembers which identities have been given out. */
static int write_accounts(const struct op_context *c, struct write *w)
{
	bool creates = op_creates(w->op);
	if (c->undo || (!creates && w->op != WIRE_OP_SET_DATA) ||
		!rt_slice_is(w->q.path, ACCOUNTS_PATH))
		return ZK_BAD_ARGUMENTS;
	struct accounts *next = accounts_parse(creates ? w->q.create.data : w->q.set.data, NULL);
	if (next == NULL ||
		(accounts_level(next) > ACCOUNTS_LEVEL && accounts_level(next) > c->level)) {
		accounts_free(next);
		return ZK_BAD_ARGUMENTS;
	}
	int err = creates ? create_marked(c, w) : op_set(c, w);
	if (err == ZK_OK)
		logins_set_accounts(c, next); /* P1 */
	else
		accounts_free(next);
	return err;
}

static bool concerns_accounts(const struct op_context *c, const struct write *w)
{
	if (!path_is_within(w->q.path, rt_slice_str(ACCOUNTS_PATH)))
		return false;
	return state_accounts(c->s).p != NULL ||
	       (rt_slice_is(w->q.path, ACCOUNTS_PATH) && c->level >= ACCOUNTS_LEVEL &&
		       op_creates(w->op));
}

static bool concerns_policy(const struct op_context *c, const struct write *w, struct rt_slice path)
{
	if (c->s->policy != NULL)
		return path_is_within(path, rt_slice_str(POLICY_PATH));
	return rt_slice_is(path, POLICY_PATH) && c->level >= POLICY_LEVEL && op_creates(w->op);
}

/* Returns ZK_OK if the write may go on to its other checks. */
static int authorize_write(
	const struct op_context *c, const struct write *w, struct access *request)
{
	struct rt_slice path = w->q.path;
	if (c->covering != NULL) {
		*request = *c->covering;
		return ZK_OK;
	}
	bool creates = op_creates(w->op);
	bool sequential = creates && (w->q.create.flags & WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL);
	int64_t slash = sequential ? path_last_slash(path) : -1;
	/* /app with a number behind it is a sibling of /app, so only the parent says where the node will be. */
	if (slash >= 0)
		path.len = slash > 0 ? (uint32_t)slash : 1;
	*request = op_metered(c, access_begin(c->caller, op_def(w->op)->right, path));
	enum policy_verdict verdict = request->roles;
	if (c->caller->policy == NULL || request->matches_any_role)
		return ZK_OK;
	/* Clients ensure a path by creating each of its nodes, and expect NODE_EXISTS for those that exist. */
	if (creates && !sequential) {
		struct access lookup = op_metered(c, access_begin(c->caller, POLICY_LOOKUP, path));
		if (lookup.grant != NULL && tree_find(c->s, path) != 0) {
			*request = lookup;
			return verdict == POLICY_REFUSED ? ZK_NODE_EXISTS : ZK_OK;
		}
	}
	op_note_roles(c, verdict, op_def(w->op)->right, path);
	return verdict == POLICY_REFUSED ? ZK_NO_AUTH : ZK_OK;
}

bool access_answers(const struct op_context *c, struct write *w, struct access *room)
{
	struct rt_slice path = w->q.path;
	w->access = room;
	if (quota_is_for_root(c, w)) {
		w->err = ZK_BAD_ARGUMENTS;
		return true;
	}
	if (purges_forbid(c, w) || quota_forbids(c, w)) {
		w->err = ZK_NO_AUTH;
		return true;
	}
	bool of_accounts = concerns_accounts(c, w);
	if (!of_accounts && !concerns_policy(c, w, path)) {
		w->err = authorize_write(c, w, room);
		return w->err != ZK_OK;
	}
	if (!c->caller->is_super) {
		op_note_roles(c, POLICY_REFUSED, op_def(w->op)->right, path);
		w->err = ZK_NO_AUTH;
		return true;
	}
	*room = op_access(c, op_def(w->op)->right, path);
	if (op_def(w->op)->right == OP_RIGHT_READ)
		return false;
	w->err = of_accounts ? write_accounts(c, w) : write_policy(c, w);
	return true;
}
