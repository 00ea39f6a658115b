#include "common/lock_guard/node_use.h"

#include <ctype.h>

#include "common/history/past.h"
#include "common/locks/rc_places.h"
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

enum node_class live_node_exact_class(const struct live_node *node, int64_t lease_czxid)
{
	enum node_class class = live_node_class(node);
	const char *slash = strrchr(node->path, '/');
	if (class == NODE_EPHEMERAL && slash != node->path &&
		(rc_contender_of(slash + 1, -1).foreign || rc_is_kazoos_lease(slash + 1)))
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

/* block-0000000001 and release-0000000001 only end like a contender. */
static bool is_longer_word(const char *name)
{
	const char *end = strrchr(name, '-');
	size_t letters = 0;
	while (end != NULL && end - letters > name && islower((unsigned char)*(end - letters - 1)))
		letters++;
	return strstr(name, "__") == NULL && letters > 4 &&
	       strncmp(end - letters, "latch-", strlen("latch-")) != 0 &&
	       strncmp(end - letters, "lease-", strlen("lease-")) != 0;
}

bool live_node_guards_subtree(const char *path, const char *top)
{
	const char *name = strrchr(path, '/') + 1;
	bool is_contender = rc_place_of(path).mark != RC_OTHER && !is_longer_word(name);
	return names_a_key(path) ||
	       ((is_contender || rc_is_kazoos_lease(name)) && strcmp(path, top) != 0);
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
