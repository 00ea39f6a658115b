#include "tools/pando/lib/copy/copy_plan.h"

#include <string.h>

#include "schema/runtime/rt_mem.h"

static bool has_other_data(const struct copy_target *t)
{
	return t->data == MATCH_OTHER || t->flags == MATCH_OTHER;
}

/* COPY_DONE if what has been read so far shows none. */
static enum copy_step conflict_of(enum copy_policy policy, const struct copy_target *t)
{
	if (policy == KEEP_NOTHING)
		return COPY_EXISTS;
	if (policy == KEEP_SAME && has_other_data(t) && !t->is_outdated)
		return COPY_OTHER_DATA;
	if (policy == KEEP_SAME && t->acl == MATCH_OTHER)
		return COPY_OTHER_ACL;
	if (t->is_held && (has_other_data(t) || t->acl == MATCH_OTHER))
		return COPY_HELD;
	return has_other_data(t) && t->exposes_secret ? COPY_EXPOSES : COPY_DONE;
}

enum copy_step copy_next(enum copy_policy policy, const struct copy_target *target)
{
	enum copy_step conflict = conflict_of(policy, target);
	if (conflict != COPY_DONE)
		return conflict;
	if (target->data == MATCH_UNREAD)
		return COPY_READ_DATA;
	if (target->flags == MATCH_UNREAD && !has_other_data(target))
		return COPY_READ_FLAGS;
	if (target->acl == MATCH_UNREAD)
		return COPY_READ_ACL;
	/* The data come first, since the new ACL may forbid the set. */
	if (has_other_data(target))
		return COPY_SET_DATA;
	return target->acl == MATCH_OTHER ? COPY_SET_ACL : COPY_DONE;
}

bool copy_may_conflict(enum copy_policy policy, const struct copy_target *target)
{
	return policy != REPLACE || target->is_held || target->exposes_secret;
}

char *copy_path(const char *from, const char *to, const char *path)
{
	size_t top = strcmp(from, "/") == 0 ? 0 : strlen(from);
	if (strncmp(path, from, top) != 0 || (path[top] != '\0' && path[top] != '/'))
		return NULL;
	const char *below = strcmp(path, "/") == 0 ? "" : path + top;
	size_t len = strcmp(to, "/") == 0 && *below != '\0' ? 0 : strlen(to);
	char *place = rt_alloc(len + strlen(below) + 1);
	memcpy(place, to, len);
	memcpy(place + len, below, strlen(below) + 1);
	return place;
}

size_t copy_write_count(const struct copy_writes *writes)
{
	return writes->moves ? 2 * writes->nodes : writes->nodes;
}

size_t copy_node_of(const struct copy_writes *writes, size_t write)
{
	return write < writes->nodes ? write : 2 * writes->nodes - 1 - write;
}

static size_t bytes_of(const struct copy_writes *writes, size_t write)
{
	return writes->bytes_of(writes->arg, copy_node_of(writes, write), write >= writes->nodes);
}

size_t copy_transaction_end(const struct copy_writes *writes, size_t first)
{
	size_t count = copy_write_count(writes), end = first + 1, bytes = bytes_of(writes, first);
	while (end < count &&
		((bytes += bytes_of(writes, end)) <= writes->budget_bytes || writes->nodes == 1))
		end++;
	/* A resumed move could not find the sequence counters of deleted nodes, so those are raised in between. */
	return first < writes->nodes && end > writes->nodes && end < count ? writes->nodes : end;
}
