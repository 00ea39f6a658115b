#include "common/history/past_began.h"

#include "common/locks/lock_guess.h"
#include "common/text/key_spelling.h"
#include "common/text/path.h"
#include "schema/runtime/rt_text.h"

static bool is_lease(struct tenure t) { return rc_place_of(t.node).mark == RC_LEASE; }

/* A lease of kazoo's is created when it is granted, so it does not count. */
static bool is_queued(const char *path, int64_t owner)
{
	if (names_a_key(path))
		return owner != 0;
	return lock_classify((struct lock_node){
		       .path = path, .is_ephemeral = owner != 0, .cversion = LOCK_ANY_COUNTER }) !=
	       LOCK_NONE;
}

struct past_began past_began_of(struct tenure holder)
{
	return (struct past_began){ .holder = holder,
		.time_ms = holder.joined_ms,
		.is_known = holder.pzxid == holder.czxid || !is_queued(holder.node, holder.owner),
		.older = -1 };
}

char *past_began_queue(struct tenure holder)
{
	struct rt_slice dir = path_parent(rt_slice_str(holder.node));
	if (is_lease(holder))
		dir = path_parent(dir);
	return rt_format(
		"%.*s%s", (int)dir.len, (const char *)dir.p, is_lease(holder) ? "/" RC_GATE : "");
}

/* A semaphore's contender leaves the queue when its lease is granted. Any other waits for older contenders. */
static bool had_to_wait_for(struct tenure t, const struct pando_change *change)
{
	const struct pando_past_node *gone = change->before;
	if (change->kind != PANDO_CHANGE_DELETED || gone->stat->czxid >= t.czxid)
		return false;
	if (is_lease(t))
		return gone->stat->ephemeral_owner == t.owner;
	struct rc_place own = rc_place_of(t.node), other = rc_place_of(gone->path);
	if (own.mark == RC_SHARD)
		return other.mark == RC_SHARD && other.shard == own.shard;
	return is_queued(gone->path, gone->stat->ephemeral_owner) &&
	       (own.mark != RC_SHARED || other.mark != RC_SHARED);
}

void past_began_take(struct past_began *began, const struct pando_change *change)
{
	const struct tenure t = began->holder;
	if (had_to_wait_for(t, change)) {
		began->time_ms = change->time_ms;
		began->is_known = is_lease(t);
	}
	if (change->kind == PANDO_CHANGE_CREATED && strcmp(change->path, t.node) == 0)
		began->older = change->child_count - 1;
	else if (change->kind == PANDO_CHANGE_DELETED && change->before->stat->czxid < t.czxid)
		began->older--;
	began->is_known |= began->older == 0;
}
