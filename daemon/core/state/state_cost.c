/* The limits on what one request may cost.
 *
 * A shard refuses what the request itself shows to be over a limit, at any feature version. Apply
 * finds the rest while it runs a write, and refuses from DISK_COST_LEVEL on, so that older entries
 * replay as they first ran. Apply checks the first kind again, since it cannot know who proposed an
 * entry.
 *
 * C1  what apply counts depends on the log alone: not on a hash seed, nor on the order of siblings */
#include "daemon/core/state/keys/keyspace_hooks.h"
#include "daemon/core/state/state_txn.h"

#include "daemon/base/minmax.h"

#define QUOTA_ROOT_LEVELS 2u

/* Hashing data is this many times faster than applying the same number of bytes of entries. */
#define HASH_DISCOUNT 16u

#define REFUSED(text) text, "request refused: " text "; limit"
/* A rule that forbids something outright, and so has no numeric limit. */
#define FORBIDDEN(text) text, "request refused: " text, 0, ZK_BAD_ARGUMENTS

const struct cost_limit_def *cost_limit_def(enum cost_limit limit)
{
	static const struct cost_limit_def limits[COST_LIMITS] = {
		[COST_ACL_ENTRIES] = { REFUSED("too many entries in an ACL"), DISK_ACL_ENTRIES,
			ZK_INVALID_ACL },
		[COST_ACL_BYTES] = { REFUSED("too many bytes in an ACL"), WIRE_ACL_BYTES_MAX,
			ZK_INVALID_ACL },
		[COST_AUTH_BYTES] = { REFUSED("its auth entries expand to too many bytes"),
			WIRE_AUTH_BYTES_MAX, ZK_INVALID_ACL },
		[COST_CHECKED_BYTES] = { REFUSED("too many bytes of ACLs to check"),
			WIRE_CHECKED_BYTES_MAX, ZK_OVER_LIMIT },
		[COST_OLD_DATA_BYTES] = { REFUSED("too many bytes of data to replace or delete"),
			WIRE_OLD_DATA_BYTES_MAX, ZK_OVER_LIMIT },
		[COST_TXN_NODES] = { REFUSED("too many nodes to list, delete or create"),
			WIRE_TXN_NODES_MAX, ZK_OVER_LIMIT },
		[COST_TXN_BYTES] = { REFUSED("too many bytes to read, copy or create"),
			WIRE_TXN_BYTES_MAX, ZK_OVER_LIMIT },
		[COST_LISTED_CHILDREN] = { REFUSED("too many children in a multiRead"),
			LIMIT_MULTI_READ_CHILDREN, ZK_OVER_LIMIT },
		[COST_QUOTA_LEVELS] = { REFUSED("too many levels below " QUOTA_ROOT),
			WIRE_QUOTA_LEVELS_MAX, ZK_BAD_ARGUMENTS },
		[COST_QUOTA_BYTES] = { REFUSED("too many bytes in a node below " QUOTA_ROOT),
			WIRE_QUOTA_BYTES_MAX, ZK_BAD_ARGUMENTS },
		[COST_EPHEMERALS] = { REFUSED("too many ephemeral nodes in the session"),
			DISK_EPHEMERAL_NODES, ZK_SYSTEM_ERROR },
		[COST_EPHEMERAL_BYTES] = { REFUSED("too many bytes in the session's ephemeral paths"),
			DISK_EPHEMERAL_BYTES, ZK_SYSTEM_ERROR },
		[COST_KEY_NAME] = { FORBIDDEN("in a keyspace, a name must be that of a key or a "
					      "directory; see KEYSPACES in pando-extensions(7)") },
		[COST_KEY_BYTES] = { REFUSED("too many bytes in a key"), KEYS_KEY_BYTES,
			ZK_BAD_ARGUMENTS },
		[COST_KEY_DEPTH] = { REFUSED("too many slashes in a key"), KEYS_KEY_DEPTH,
			ZK_BAD_ARGUMENTS },
		[COST_KEY_MODE] = { FORBIDDEN(
			"a keyspace takes no ephemeral, sequential, container or TTL nodes") },
		[COST_KEY_CHILD] = { FORBIDDEN(
			"a key has no children; leave the = out of the parent's name") },
		[COST_KEY_DIRECTORY_DATA] = { FORBIDDEN(
			"a directory of a keyspace has no data; the name of a key ends in =") },
		[COST_KEY_COUNTERS] = { FORBIDDEN("counters in a keyspace cannot be raised") },
		[COST_KEY_RESERVED] = { FORBIDDEN("only the server writes a keyspace's root, its "
						  "leases, its lock delays and " KEYSPACES_PATH) },
		[COST_KEY_ATTRIBUTES] = { FORBIDDEN(
			"only a key can have a lease, and only one of Consul's can have flags") },
		[COST_KEY_NO_LEASE] = { FORBIDDEN(
			"the key's lease has ended, or another lease holds or delays its lock") },
		[COST_KEY_LEASE_FULL] = { REFUSED("too many keys on a lease, or too large ones"),
			KEYS_LEASE_KEYS, ZK_BAD_ARGUMENTS },
	};
	ASSERT(limit != COST_WITHIN_LIMITS && limit < COST_LIMITS);
	return &limits[limit];
}

int32_t cost_limit_error(enum cost_limit limit, bool knows_over_limit)
{
	int32_t err = cost_limit_def(limit)->err;
	return err == ZK_OVER_LIMIT && !knows_over_limit ? ZK_SYSTEM_ERROR : err;
}

static uint32_t path_levels(struct rt_slice path)
{
	uint32_t levels = 0;
	for (uint32_t i = 0; i < path.len; i++)
		levels += path.p[i] == '/';
	return levels;
}

/* A write updates each quota above its node, which costs that quota's depth and its text. */
static enum cost_limit quota_limit(const struct write *w)
{
	if ((!op_creates(w->op) && w->op != WIRE_OP_SET_DATA) ||
		!path_is_within(w->q.path, rt_slice_str(QUOTA_ROOT)))
		return COST_WITHIN_LIMITS;
	uint32_t data_bytes = op_creates(w->op) ? w->q.create.data.len : w->q.set.data.len;
	if (op_def(w->op)->cost == OP_COST_PARENTS && w->q.parents.parent_data.len > data_bytes)
		data_bytes = w->q.parents.parent_data.len;
	if (data_bytes > WIRE_QUOTA_BYTES_MAX)
		return COST_QUOTA_BYTES;
	return op_creates(w->op) &&
			       path_levels(w->q.path) > QUOTA_ROOT_LEVELS + WIRE_QUOTA_LEVELS_MAX
		       ? COST_QUOTA_LEVELS
		       : COST_WITHIN_LIMITS;
}

enum cost_limit state_node_limit(const struct state *s, const struct znode *n, struct rt_slice path)
{
	struct rt_vec acl = state_node_acl(s, n);
	if (acl.count > (int32_t)DISK_ACL_ENTRIES)
		return COST_ACL_ENTRIES;
	if (acl.bytes > WIRE_ACL_BYTES_MAX)
		return COST_ACL_BYTES;
	if (znode_is_ephemeral(n) && n->u.owned->session->ephemeral_count > DISK_EPHEMERAL_NODES)
		return COST_EPHEMERALS;
	if (znode_is_ephemeral(n) && n->u.owned->session->ephemeral_bytes > DISK_EPHEMERAL_BYTES)
		return COST_EPHEMERAL_BYTES;
	return quota_limit(&(struct write){
		.op = WIRE_OP_CREATE, .q.create = { .path = path, .data = znode_data(n) } });
}

/* --- in apply */

int cost_refuse(const struct op_context *c, enum cost_limit limit)
{
	*c->limit_note = (uint8_t)limit;
	return cost_limit_error(limit, c->session->ledger != NULL || c->caller->is_http);
}

int cost_before_step(const struct op_context *c, const struct write *w)
{
	enum cost_limit limit = c->level >= DISK_COST_LEVEL ? quota_limit(w) : COST_WITHIN_LIMITS;
	return limit != COST_WITHIN_LIMITS ? cost_refuse(c, limit) : ZK_OK;
}

int cost_after_step(const struct op_context *c, int err)
{
	const struct txn_budget *budget = c->budget;
	if (budget == NULL || c->level < DISK_COST_LEVEL)
		return err;
	if (budget->acls.checked_bytes > txn_limit(budget, WIRE_CHECKED_BYTES_MAX))
		return cost_refuse(c, COST_CHECKED_BYTES);
	if (budget->old_data_bytes > txn_limit(budget, WIRE_OLD_DATA_BYTES_MAX))
		return cost_refuse(c, COST_OLD_DATA_BYTES);
	return err;
}

void cost_old_data(const struct op_context *c, const struct znode *n)
{
	cost_data(c, znode_block(n)->len);
}

void cost_data(const struct op_context *c, uint64_t bytes)
{
	c->fb->expanded_bytes += bytes / HASH_DISCOUNT;
	if (c->budget != NULL)
		c->budget->old_data_bytes += bytes;
}

/* --- before the log */

static void exceed(struct txn_expansion *sum, enum cost_limit limit)
{
	if (sum->survey.limit == COST_WITHIN_LIMITS)
		sum->survey.limit = limit;
}

/* Adds an ACL that apply expands `times` times at most. */
static void expand_acl(struct txn_expansion *sum, struct rt_vec acl, uint64_t times)
{
	uint64_t auth_bytes = acl_auth_bytes(acl, sum->identities);
	sum->acls += auth_bytes * times;
	if (acl.bytes + auth_bytes > WIRE_ACL_BYTES_MAX)
		exceed(sum, COST_ACL_BYTES);
	if (sum->acls > WIRE_AUTH_BYTES_MAX)
		exceed(sum, COST_AUTH_BYTES);
}

/* The memory budget counts at most each node's whole path. */
static uint64_t parents_bytes(const struct wire_create_parents_request *q)
{
	uint64_t each = LIMIT_TXN_NODE_WEIGHT + (uint64_t)q->parent_data.len + q->parent_acl.bytes;
	uint64_t bytes = 0;
	for (uint32_t end = 1; end < q->node.path.len && bytes < WIRE_TXN_BYTES_MAX; end++)
		if (q->node.path.p[end] == '/')
			bytes += each + end;
	return bytes;
}

static bool creates_transient(const struct write *w)
{
	if (w->op == WIRE_OP_CREATE_CONTAINER)
		return true;
	int32_t mode = w->op == WIRE_OP_PANDO_CREATE_PARENTS ? w->q.parents.node.flags
		       : op_creates(w->op)                   ? w->q.create.flags
							     : WIRE_CREATE_MODE_PERSISTENT;
	return mode == WIRE_CREATE_MODE_EPHEMERAL || mode == WIRE_CREATE_MODE_EPHEMERAL_TEMPLATE ||
	       mode == WIRE_CREATE_MODE_EPHEMERAL_SEQUENTIAL || mode == WIRE_CREATE_MODE_CONTAINER;
}

void txn_expand(struct txn_expansion *sum, const struct write *w)
{
	const struct op_def *def = op_def(w->op);
	enum op_cost cost = def->cost;
	sum->survey.grows |= def->grows;
	sum->survey.creates_transient |= creates_transient(w);
	sum->grows_for_good |= def->grows && !creates_transient(w);
	sum->survey.names_quota |= def->has_path &&
				   path_is_within(w->q.path, rt_slice_str(QUOTA_ROOT));
	if (cost == OP_COST_PARENTS) {
		sum->parents += parents_bytes(&w->q.parents);
		/* The node's ACL counts twice, since its creation is tried both before and after that of its
		 * parents. */
		expand_acl(sum, w->q.parents.node.acl, 2);
		expand_acl(sum, w->q.parents.parent_acl, path_levels(w->q.path));
	} else if (op_creates(w->op)) {
		expand_acl(sum, w->q.create.acl, 1);
	} else if (w->op == WIRE_OP_SET_ACL) {
		expand_acl(sum, w->q.set_acl.acl, 1);
	}
	exceed(sum, quota_limit(w));
	if (cost == OP_COST_SUBTREE)
		sum->deletes += (uint64_t)w->q.remove.limit * LIMIT_TXN_NODE_WEIGHT;
	else if (cost == OP_COST_COPY && sum->parts > 0)
		sum->copies += sum->data_bytes;
	else if (cost == OP_COST_NODE)
		sum->answers += sum->data_bytes;
	else if (cost == OP_COST_CHILDREN)
		sum->answers += WIRE_TXN_BYTES_MAX;
}

struct write_survey state_write_survey(int32_t op, struct rt_slice body, struct rt_vec identities,
	uint32_t data_bytes, uint32_t level)
{
	struct txn_expansion sum = {
		.identities = identities, .data_bytes = data_bytes, .level = level
	};
	struct rt_reader r = rt_reader_of(body.p, body.len);
	struct write w;
	w.op = op;
	bool decodes = op_def(op)->route == OP_ROUTE_WRITE && write_decode(&r, &w);
	if (op == WIRE_OP_MULTI)
		decodes = decodes && multi_expand(&sum, body);
	else if (op == WIRE_OP_PANDO_KEYS_WRITE)
		decodes = decodes && keyspace_expand_write(&sum, &w.q.keys_write.request);
	else if (op == WIRE_OP_PANDO_KEYS_REVOKE)
		sum.is_heavy = decodes && !(w.q.keys_lease.space.flags & KEYS_SPACE_FLAG_SMALL);
	else if (decodes)
		txn_expand(&sum, &w);

	const uint64_t most = WIRE_TXN_BYTES_MAX;
	uint64_t acls = min_u64(sum.acls, WIRE_AUTH_BYTES_MAX);
	uint64_t unknown =
		min_u64(sum.answers + sum.copies, most) +
		min_u64(sum.deletes, (uint64_t)WIRE_TXN_NODES_MAX * LIMIT_TXN_NODE_WEIGHT);
	uint64_t beyond = sum.parents + sum.keys + acls + unknown / LIMIT_TXN_DISCOUNT;
	struct write_survey survey = sum.survey;
	survey.memory = body.len + min_u64(sum.parents + sum.answers, most) + acls +
			min_u64(sum.keys, KEYS_TXN_BYTES) + (uint64_t)sum.parts * LIMIT_PART_WEIGHT;
	survey.in_flight = body.len + (sum.is_heavy ? most : min_u64(beyond, most));
	survey.decodes = decodes;
	survey.creates_transient &= decodes && !sum.grows_for_good;
	survey.multi_ops = decodes && op == WIRE_OP_MULTI ? sum.parts : 0;
	survey.names_policy =
		decodes && op_def(op)->has_path &&
		(rt_slice_is(w.q.path, POLICY_PATH) || rt_slice_is(w.q.path, ACCOUNTS_PATH));
	return survey;
}
