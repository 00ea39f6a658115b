#include "common/history/past_rule.h"

#include <stdcountof.h>

#include "common/policy/accounts.h"
#include "common/text/key_path.h"

bool past_is_overwritten_key(const struct past_step *step)
{
	return step->action == PAST_SKIP_CHANGED && step->then != NULL &&
	       (node_class_of(step->then) == NODE_LEASED ||
		       node_class_of(step->then) == NODE_OWN) &&
	       step->now != NULL && step->now->stat->czxid == step->then->stat->czxid;
}

bool past_is_exception(const struct past_step *step)
{
	const struct pando_past_node *node = step->then ?: step->now;
	if (step->action == PAST_SKIP_UNKNOWN || step->action == PAST_SKIP_HELD ||
		step->action == PAST_KEEP_ACL || past_is_overwritten_key(step))
		return false;
	/* A keyspace's directory belongs to whichever keys are in it. */
	if (step->action == PAST_KEEP_VERSION ||
		(step->then == NULL && node != NULL && node->key_role == PANDO_ROLE_DIRECTORY))
		return true;
	return !node_is_durable(
		node_class_of(step->action == PAST_SKIP_CHANGED ? step->then : node));
}

bool past_has_verb(const struct pando_change *change, const char *verb)
{
	return change->command != NULL && strcmp(change->command->verb, verb) == 0;
}

static bool has_any_verb(const struct pando_change *change, const char *const *verbs)
{
	while (*verbs != NULL && !past_has_verb(change, *verbs))
		verbs++;
	return *verbs != NULL;
}

bool past_is_of_undo(const struct pando_change *change)
{
	return past_has_verb(change, "undo") || past_has_verb(change, PAST_SPLIT_UNDO);
}

bool past_is_split_undo(const char *verb)
{
	return verb != NULL && strcmp(verb, PAST_SPLIT_UNDO) == 0;
}

/* Whether its command creates the nodes that its user asks for, and none for purposes of its own. */
static bool names_its_nodes(const struct pando_change *change)
{
	static const char *const verbs[] = { "create", "multi", "cp", "mv", "load", "import",
		"undo", PAST_SPLIT_UNDO, "restore", NULL };
	return has_any_verb(change, verbs);
}

/* Whether its command holds a lock or the like, and writes only for that, such as a job's last run. */
static bool is_of_lock(const struct pando_change *change)
{
	static const char *const verbs[] = { "lock", "elect", "semaphore", "barrier join",
		"service register", NULL };
	return has_any_verb(change, verbs);
}

static bool has_name(const char *path, const char *name)
{
	return strcmp(strrchr(path, '/') + 1, name) == 0;
}

bool past_names_config_record(const char *path)
{
	static const char prefix[] = "/history/change-";
	enum { DIGITS = 10 };
	size_t len = strlen(path), tail = strlen(prefix) + DIGITS;
	return len > tail && strncmp(path + len - tail, prefix, strlen(prefix)) == 0 &&
	       strspn(path + len - DIGITS, "0123456789") == DIGITS;
}

/* A change of layers is one multi, which begins with one or two records (common/settings/settings_record.h). */
bool past_is_config_record(const struct pando_change *change)
{
	static const char *const edits[] = { "config set", "config unset", "config import",
		"config rollback", NULL };
	bool is_record = past_names_config_record(change->path);
	if (has_any_verb(change, edits)) /* the first one also creates the directories */
		return is_record || (past_is_bare_create(change) && !change->multi);
	return is_record && change->kind == PANDO_CHANGE_CREATED && change->multi &&
	       change->index < 2 && !names_its_nodes(change);
}

static bool is_incidental_create(const struct pando_change *c)
{
	if (c->kind != PANDO_CHANGE_CREATED || c->after == NULL)
		return false;
	if (c->after->stat->container)
		return !names_its_nodes(c);
	/* These add records of their own (past_config.h), and bring deleted ones back. */
	return (past_is_of_undo(c) || past_has_verb(c, "restore")) &&
	       past_names_config_record(c->path);
}

enum past_class past_class_of(const struct pando_change *c)
{
	const struct pando_past_node *node = c->after ?: c->before;
	if (c->cause != PANDO_CAUSE_REQUEST || node == NULL || past_is_config_record(c) ||
		is_of_lock(c))
		return PAST_BOOKKEEPING;
	/* Even the ACL of a lease or a contender decides who else can take a lock. */
	if (c->kind == PANDO_CHANGE_ACL)
		return PAST_LASTING;
	enum node_class before = node_class_of(c->before), after = node_class_of(c->after);
	if (node->key_role == PANDO_ROLE_RESERVED)
		return PAST_BOOKKEEPING;
	if (node->key_role == PANDO_ROLE_DIRECTORY)
		return PAST_TRANSIENT;
	if (c->kind == PANDO_CHANGE_DELETED)
		return node_is_durable(before) || before == NODE_LEASED ? PAST_LASTING
									: PAST_TRANSIENT;
	/* A leased key's heartbeats come through etcd's port, whose callers have no session and name no command. */
	if (before == NODE_LEASED && after == NODE_LEASED)
		return c->session_id != 0 || c->command != NULL ? PAST_LASTING : PAST_BOOKKEEPING;
	if (!node_is_durable(after) || before == NODE_CONTENDER)
		return PAST_TRANSIENT;
	bool locks_or_unlocks = (before == NODE_LOCKED) != (after == NODE_LOCKED);
	return locks_or_unlocks || is_incidental_create(c) ? PAST_INCIDENTAL : PAST_LASTING;
}

bool past_may_be_for_ephemeral(const struct pando_change *change)
{
	return past_is_bare_create(change) && !names_its_nodes(change);
}

/* As for the key of etcd's tokens. A client that is the super user also has the identity that made it so. */
static bool is_created_by_server(const struct pando_change *change)
{
	const struct pando_acl *who = change->identities;
	return change->kind == PANDO_CHANGE_CREATED && change->session_id == 0 && who != NULL &&
	       who[0].scheme != NULL && strcmp(who[0].scheme, POLICY_SUPER) == 0 &&
	       who[1].scheme == NULL;
}

unsigned past_system_of(const struct pando_change *change)
{
	const char *path = change->path;
	if (path_is_within(rt_slice_str(path), rt_slice_str(PAST_FOLLOWED)))
		return 0;
	if (change->kind == PANDO_CHANGE_ACL)
		return PAST_OTHER_SYSTEM;
	if (path_is_below(path, PAST_QUOTA_ROOT))
		return has_name(path, "zookeeper_limits") ? PAST_QUOTA : 0;
	if (path_is_within(rt_slice_str(path), rt_slice_str(KEYSPACES_PATH)))
		return PAST_KEYSPACES;
	if (strcmp(path, ACCOUNTS_PATH) == 0)
		return is_created_by_server(change) ? 0 : PAST_ACCOUNTS;
	if (strcmp(path, POLICY_PATH) == 0)
		return PAST_ROLES;
	return strcmp(path, "/zookeeper/purges") == 0 ? PAST_PURGES : PAST_OTHER_SYSTEM;
}

struct rt_slice past_quota_target(const char *path)
{
	ASSERT(path_is_below(path, PAST_QUOTA_ROOT));
	return path_parent(rt_slice_str(path + strlen(PAST_QUOTA_ROOT)));
}

void past_put_system(struct rt_buf *out, unsigned bits)
{
	static const char *const names[] = { "accounts", "roles", "quotas", "the list of keyspaces",
		"the history's old values", "nodes in /zookeeper" };
	bool is_first = true;
	for (size_t i = 0; i < countof(names); i++) {
		if (!(bits >> i & 1))
			continue;
		rt_buf_fmt(out, "%s%s", is_first ? "" : bits >> i == 1 ? " and " : ", ", names[i]);
		is_first = false;
	}
}
