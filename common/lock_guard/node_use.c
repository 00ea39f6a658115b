#include "common/lock_guard/node_use.h"

#include "common/history/past.h"
#include "common/text/path.h"

bool node_is_ensembles_own(struct rt_slice path)
{
	return rt_slice_is(path, "/zookeeper/config") || rt_slice_is(path, "/zookeeper/access") ||
	       rt_slice_is(path, "/zookeeper/purges") || rt_slice_is(path, "/zookeeper/accounts") ||
	       path_is_within(path, rt_slice_str(KEYSPACES_PATH));
}

enum node_class live_node_class(const struct live_node *node)
{
	bool has_root = node->root.path.len > 0;
	const struct pando_stat stat = { .ephemeral_owner = node->owner };
	struct pando_past_node version = {
		.path = node->path, .stat = &stat, .is_consul = has_root && !node->root.is_slashed
	};
	if (has_root && key_path_is_reserved(node->root.path, rt_slice_str(node->path)))
		version.key_role = PANDO_ROLE_RESERVED;
	else if (has_root || (node->is_root_hidden && past_looks_leased(node->path, node->owner)))
		version.key_role = names_a_key(node->path) ? PANDO_ROLE_KEY : PANDO_ROLE_DIRECTORY;
	return node_class_of(&version);
}

bool live_node_names_lease(const struct live_node *node, struct rt_buf *out)
{
	if (node->root.path.len == 0 || live_node_class(node) != NODE_LEASED)
		return false;
	int64_t lease = key_path_lease(rt_slice_str(node->path));
	if (lease == 0)
		return false;
	rt_buf_slice(out, node->root.path);
	rt_buf_fmt(out, "/%s/%016llx%c", KEY_LEASES_NAME, (unsigned long long)lease, 0);
	return true;
}

enum lock_guess live_node_guess(const struct live_node *node)
{
	if (node->root.path.len > 0 || names_a_key(node->path))
		return LOCK_NONE;
	return lock_classify((struct lock_node){ .path = node->path,
		.is_ephemeral = node->owner != 0,
		.cversion = LOCK_ANY_COUNTER,
		.has_gate = node->has_gate });
}

enum node_class live_node_exact_class(const struct live_node *node, int64_t lease_czxid)
{
	enum node_class class = live_node_class(node);
	enum lock_guess guess = live_node_guess(node);
	bool is_in_root = strrchr(node->path, '/') == node->path;
	if (guess == LOCK_CERTAIN || (class == NODE_EPHEMERAL && guess != LOCK_NONE && !is_in_root))
		return NODE_CONTENDER;
	if (class != NODE_LEASED || lease_czxid == LEASE_MISSING)
		return class;
	/* A team may not read leases. Its locks need protection all the same, so assume a contender. */
	return lease_czxid == LEASE_UNREADABLE || past_lease_owner(lease_czxid) == node->owner
		       ? NODE_CONTENDER
		       : class;
}

const char *live_node_objection(const struct live_node *node, enum node_class class)
{
	/* Without its keyspace, a Consul lock looks like a leased key of etcd's. */
	if (class == NODE_LEASED && node->is_root_hidden)
		return "locked or leased";
	return node_is_of_lock(class) ? node_class_text(class) : NULL;
}

size_t live_node_lock_len(const struct live_node *node, enum node_class class, const char *top)
{
	const char *path = node->path;
	bool is_named = strcmp(path, top) == 0 && live_node_class(node) == NODE_EPHEMERAL;
	if (class == NODE_LOCKED || is_named)
		return strlen(path);
	bool is_leftover = class == NODE_DATA && live_node_guess(node) != LOCK_NONE;
	return class == NODE_CONTENDER || is_leftover ? lock_path_len(path) : 0;
}

size_t live_gate_semaphore_len(const char *path, const char *top)
{
	size_t len = lock_semaphore_len(path);
	return len >= strlen(top) && path[len] == RC_KAZOO_GATE[0] ? len : 0;
}

bool live_node_guards_subtree(const struct live_node *node, const char *top)
{
	return names_a_key(node->path) ||
	       (live_node_guess(node) == LOCK_CERTAIN && strcmp(node->path, top) != 0);
}

/* Sessions know their nodes, but only a walk finds the keys of leases. And a small subtree costs the server less to
 * walk than a look at all sessions may. */
bool live_search_skips_durable(const struct live_node *top, int64_t nodes)
{
	return !top->is_root_hidden && top->root.path.len == 0 && nodes >= 10000;
}

static bool contains(struct rt_slice text, struct rt_slice part)
{
	return text.len > 0 && memmem(text.p, text.len, part.p, part.len) != NULL;
}

bool key_contender_holds(
	struct key_root root, size_t rank, struct rt_slice id, struct rt_slice semaphore)
{
	if (root.is_slashed)
		return rank == 0;
	return !contains(semaphore, rt_slice_str("\"Holders\"")) || contains(semaphore, id);
}
