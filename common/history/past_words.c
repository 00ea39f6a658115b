/* Changes, causes and gaps in words. */
#include <stdcountof.h>

#include "common/history/past.h"
#include "common/policy/policy.h"
#include "schema/wire_gen.h"

#define NAME_OF(names, value)                                                                      \
	((size_t)(value) < countof(names) && (names)[value] != NULL ? (names)[value] : "unknown")

int64_t past_lease_owner(int64_t czxid)
{
	return (int64_t)WIRE_LEASE_OWNER | (czxid & ((INT64_C(1) << 56) - 1));
}

bool past_looks_leased(const char *path, int64_t owner)
{
	size_t len = strlen(path);
	return owner == past_lease_owner(owner) && len > 0 && path[len - 1] == '=';
}

enum past_ending past_ending_of(const struct pando_change *change)
{
	if (change == NULL || change->kind != PANDO_CHANGE_DELETED)
		return PAST_NOT_ENDED;
	int64_t owner = change->before->stat->ephemeral_owner;
	switch (change->cause) {
	case PANDO_CAUSE_REQUEST:
		if (change->recursive)
			return PAST_DELETED_RECURSIVELY;
		return owner != 0 && owner == change->session_id ? PAST_RELEASED : PAST_DELETED;
	case PANDO_CAUSE_SESSION_CLOSED:
		return PAST_SESSION_CLOSED;
	case PANDO_CAUSE_SESSION_EXPIRED:
		return PAST_SESSION_EXPIRED;
	case PANDO_CAUSE_GRACE_EXPIRED:
		return PAST_GRACE_EXPIRED;
	case PANDO_CAUSE_SESSION_TERMINATED:
	case PANDO_CAUSE_WATCH_REFUSED:
		return PAST_SESSION_TERMINATED;
	case PANDO_CAUSE_TTL:
		return PAST_TTL_EXPIRED;
	case PANDO_CAUSE_CONTAINER:
		return PAST_CONTAINER_EMPTIED;
	case PANDO_CAUSE_LEASE_REVOKED:
		return PAST_LEASE_REVOKED;
	case PANDO_CAUSE_LEASE_EXPIRED:
		return PAST_LEASE_EXPIRED;
	case PANDO_CAUSE_MEMBERSHIP:
		break;
	}
	return PAST_ENDED_OTHERWISE;
}

const char *past_ending_name(enum past_ending ending)
{
	static const char *const names[] = {
		[PAST_RELEASED] = "released",
		[PAST_DELETED] = "deleted",
		[PAST_DELETED_RECURSIVELY] = "deleted-recursively",
		[PAST_SESSION_CLOSED] = "session-closed",
		[PAST_SESSION_EXPIRED] = "session-expired",
		[PAST_GRACE_EXPIRED] = "grace-expired",
		[PAST_SESSION_TERMINATED] = "session-terminated",
		[PAST_TTL_EXPIRED] = "ttl-expired",
		[PAST_CONTAINER_EMPTIED] = "container-emptied",
		[PAST_LEASE_REVOKED] = "lease-revoked",
		[PAST_LEASE_EXPIRED] = "lease-expired",
	};
	return NAME_OF(names, ending);
}

const char *past_cause_name(enum pando_cause cause)
{
	static const char *const names[] = {
		[PANDO_CAUSE_REQUEST] = "request",
		[PANDO_CAUSE_SESSION_CLOSED] = "session-closed",
		[PANDO_CAUSE_SESSION_EXPIRED] = "session-expired",
		[PANDO_CAUSE_GRACE_EXPIRED] = "grace-expired",
		[PANDO_CAUSE_SESSION_TERMINATED] = "session-terminated",
		[PANDO_CAUSE_WATCH_REFUSED] = "watch-refused",
		[PANDO_CAUSE_TTL] = "ttl-expired",
		[PANDO_CAUSE_CONTAINER] = "container-emptied",
		[PANDO_CAUSE_MEMBERSHIP] = "membership",
		[PANDO_CAUSE_LEASE_REVOKED] = "lease-revoked",
		[PANDO_CAUSE_LEASE_EXPIRED] = "lease-expired",
	};
	return NAME_OF(names, cause);
}

const char *past_kind_name(enum pando_change_kind kind)
{
	static const char *const names[] = {
		[PANDO_CHANGE_CREATED] = "created",
		[PANDO_CHANGE_DELETED] = "deleted",
		[PANDO_CHANGE_DATA] = "changed",
		[PANDO_CHANGE_ACL] = "acl",
		[PANDO_CHANGE_SESSION_OPENED] = "session-opened",
		[PANDO_CHANGE_SESSION_ATTACHED] = "session-attached",
		[PANDO_CHANGE_SESSION_ENDED] = "session-ended",
		[PANDO_CHANGE_SESSION_TERMINATED] = "session-terminated",
	};
	return NAME_OF(names, kind);
}

const char *past_gap_name(enum pando_gap_reason reason)
{
	static const char *const names[] = {
		[PANDO_GAP_OVERLOAD] = "overload",
		[PANDO_GAP_SNAPSHOT] = "snapshot",
		[PANDO_GAP_DISK_FULL] = "disk-full",
		[PANDO_GAP_OFF] = "off",
		[PANDO_GAP_CRASH] = "crash",
		[PANDO_GAP_REPLACED] = "replaced",
		[PANDO_GAP_CORRUPT] = "corrupt",
		[PANDO_GAP_FOLDED] = "folded",
		[PANDO_GAP_EXCLUDED] = "excluded",
		[PANDO_GAP_PURGED] = "purged",
	};
	return NAME_OF(names, reason);
}

const char *past_gap_text(enum pando_gap_reason reason)
{
	static const char *const texts[] = {
		[PANDO_GAP_OVERLOAD] =
			"changes came faster than they could be recorded, or memory was short",
		[PANDO_GAP_SNAPSHOT] = "the member caught up from a snapshot",
		[PANDO_GAP_DISK_FULL] = "the disk was nearly full",
		[PANDO_GAP_OFF] = "history was switched off",
		[PANDO_GAP_CRASH] = "the server stopped before it had recorded them",
		[PANDO_GAP_REPLACED] = "the data was restored or replaced",
		[PANDO_GAP_CORRUPT] = "the history file was corrupt",
		[PANDO_GAP_FOLDED] = "there were so many alike that only the first was kept",
		[PANDO_GAP_EXCLUDED] = "history.exclude names the subtree",
		[PANDO_GAP_PURGED] = "the super user has purged the subtree's values",
	};
	return NAME_OF(texts, reason);
}

static void put_units(struct rt_buf *out, long long large, const char *large_unit, long long small,
	const char *small_unit)
{
	rt_buf_fmt(out, "%lld %s", large, large_unit);
	if (small > 0)
		rt_buf_fmt(out, " %lld %s", small, small_unit);
}

void past_put_duration(struct rt_buf *out, int64_t ms)
{
	long long s = ms / 1000;
	if (s < 1)
		rt_buf_fmt(out, "%lld ms", ms > 0 ? (long long)ms : 0);
	else if (s < 60 && ms % 1000 < 100)
		rt_buf_fmt(out, "%lld s", s);
	else if (s < 60)
		rt_buf_fmt(out, "%lld.%lld s", s, (long long)ms % 1000 / 100);
	else if (s < 3600)
		put_units(out, s / 60, "min", s % 60, "s");
	else if (s < 86400)
		put_units(out, s / 3600, "h", s / 60 % 60, "min");
	else
		put_units(out, s / 86400, "d", s / 3600 % 24, "h");
}

static void put_session(struct rt_buf *out, int64_t id)
{
	rt_buf_fmt(out, "session 0x%llx", (unsigned long long)id);
}

/* An ip identity only repeats the address. */
void past_put_client(struct rt_buf *out, const struct pando_change *c)
{
	size_t parts = 0;
	for (const struct pando_acl *who = c->identities; who->scheme != NULL; who++)
		if (c->address == NULL || strcmp(who->scheme, "ip") != 0)
			rt_buf_fmt(out, "%s%s:%s", parts++ > 0 ? ", " : " (", who->scheme, who->id);
	if (c->address != NULL)
		rt_buf_fmt(out, "%sfrom %s", parts++ > 0 ? ", " : " (", c->address);
	rt_buf_str(out, parts > 0 ? ")" : "");
}

void past_put_author(struct rt_buf *out, const struct pando_change *c)
{
	if (c->cause != PANDO_CAUSE_REQUEST && c->cause != PANDO_CAUSE_LEASE_REVOKED) {
		rt_buf_str(out, "the server");
		return;
	}
	if (c->session_id != 0)
		put_session(out, c->session_id);
	else
		rt_buf_str(out, c->http ? "an HTTP request" : "a request");
	rt_buf_str(out, c->http && c->session_id != 0 ? " over HTTP" : "");
	past_put_client(out, c);
}

static void put_requester(struct rt_buf *out, const struct pando_change *c)
{
	past_put_author(out, c);
	rt_buf_str(out, c->multi ? " in a transaction" : "");
}

/* For this cause silence_ms is the length of the grace period. */
static void put_grace_expiry(struct rt_buf *out, const struct pando_change *c)
{
	rt_buf_str(out, "disconnected");
	if (c->member >= 0)
		rt_buf_fmt(out, " from member %d", c->member);
	rt_buf_str(out, ", and its grace period");
	if (c->silence_ms >= 0) {
		rt_buf_str(out, " of ");
		past_put_duration(out, c->silence_ms);
	}
	rt_buf_str(out, " ran out");
}

/* Appends " by user:ann (from 10.0.0.7)", or nothing if that is not known. */
static void put_terminator(struct rt_buf *out, const struct pando_change *c)
{
	size_t named = 0;
	for (const struct pando_acl *who = c->identities; who->scheme != NULL; who++) {
		if (strcmp(who->scheme, POLICY_SUPER) != 0)
			continue;
		rt_buf_str(out, " by the super user");
		past_put_client(out, c);
		return;
	}
	for (const struct pando_acl *who = c->identities; who->scheme != NULL; who++)
		if (strcmp(who->scheme, "ip") != 0)
			rt_buf_fmt(
				out, "%s%s:%s", named++ > 0 ? ", " : " by ", who->scheme, who->id);
	if (named > 0 && c->address != NULL)
		rt_buf_fmt(out, " (from %s)", c->address);
}

static void put_session_end(struct rt_buf *out, const struct pando_change *c)
{
	if (c->cause == PANDO_CAUSE_SESSION_CLOSED) {
		rt_buf_str(out, "closed by its client");
		past_put_client(out, c);
		return;
	}
	if (c->cause == PANDO_CAUSE_GRACE_EXPIRED) {
		put_grace_expiry(out, c);
		return;
	}
	if (c->cause == PANDO_CAUSE_SESSION_TERMINATED) {
		rt_buf_str(out, c->silence_ms >= 0 ? "terminated" : "ended");
		put_terminator(out, c);
		rt_buf_str(out, c->silence_ms >= 0 ? ", and expired after its timeout"
						   : ", without waiting for its timeout");
		return;
	}
	rt_buf_str(out, "expired");
	if (c->silence_ms >= 0) {
		rt_buf_str(out, " after ");
		past_put_duration(out, c->silence_ms);
		rt_buf_str(out, " of silence");
	}
	if (c->member >= 0)
		rt_buf_fmt(out, ", last heard by member %d", c->member);
}

/* Describes the deletion of a lease's znode, or of its keys, their directories or their lock delays. */
static void put_lease_end(struct rt_buf *out, const struct pando_change *c)
{
	if (c->cause == PANDO_CAUSE_LEASE_EXPIRED) {
		rt_buf_str(out, ": the lease was not renewed, and expired");
		return;
	}
	rt_buf_str(out, ": the lease was revoked by ");
	put_requester(out, c);
}

static void put_deletion(struct rt_buf *out, const struct pando_change *c)
{
	const struct pando_stat *stat = c->before->stat;
	enum past_ending ending = past_ending_of(c);
	switch (ending) {
	case PAST_RELEASED:
		if (past_is_revoked(c->before))
			rt_buf_str(out, "revoked, and given up");
		else
			rt_buf_str(out, past_is_contender(c->path) ? "released" : "deleted");
		rt_buf_str(out, " by its owner, ");
		put_requester(out, c);
		break;
	case PAST_DELETED:
	case PAST_DELETED_RECURSIVELY:
		rt_buf_str(out, ending == PAST_DELETED ? "deleted by " : "deleted recursively by ");
		put_requester(out, c);
		if (stat->ephemeral_owner != 0 && stat->ephemeral_owner != c->session_id &&
			!past_looks_leased(c->path, stat->ephemeral_owner)) {
			rt_buf_str(out, ", not by its owner, ");
			put_session(out, stat->ephemeral_owner);
		}
		break;
	case PAST_SESSION_CLOSED:
	case PAST_SESSION_EXPIRED:
	case PAST_GRACE_EXPIRED:
	case PAST_SESSION_TERMINATED:
		rt_buf_str(out, "deleted: ");
		put_session(out, c->session_id);
		rt_buf_str(out, ending == PAST_SESSION_EXPIRED ? " " : " was ");
		put_session_end(out, c);
		break;
	case PAST_TTL_EXPIRED:
		rt_buf_str(out, "deleted: its TTL of ");
		past_put_duration(out, stat->ttl_ms);
		rt_buf_str(out, " ran out");
		break;
	case PAST_CONTAINER_EMPTIED:
		rt_buf_str(out, "deleted: it was a container, and its last child was gone");
		break;
	case PAST_LEASE_REVOKED:
	case PAST_LEASE_EXPIRED:
		rt_buf_str(out, "deleted");
		put_lease_end(out, c);
		break;
	case PAST_NOT_ENDED:
	case PAST_ENDED_OTHERWISE:
		rt_buf_str(out, "deleted");
		break;
	}
}

static void put_write(struct rt_buf *out, const char *verb, const struct pando_change *c)
{
	rt_buf_str(out, verb);
	if (c->cause == PANDO_CAUSE_REQUEST) {
		rt_buf_str(out, " by ");
		put_requester(out, c);
	} else if (c->cause == PANDO_CAUSE_MEMBERSHIP) {
		rt_buf_str(out, ": the ensemble's members changed");
	} else if (c->cause == PANDO_CAUSE_LEASE_REVOKED || c->cause == PANDO_CAUSE_LEASE_EXPIRED) {
		put_lease_end(out, c);
	}
}

static void put_handshake(struct rt_buf *out, const char *verb, const struct pando_change *c)
{
	rt_buf_str(out, verb);
	if (c->member >= 0)
		rt_buf_fmt(out, " at member %d", c->member);
	past_put_client(out, c);
	rt_buf_str(out, " with a timeout of ");
	past_put_duration(out, c->timeout_ms);
}

static void put_change(struct rt_buf *out, const struct pando_change *c)
{
	switch (c->kind) {
	case PANDO_CHANGE_CREATED:
		put_write(out, "created", c);
		return;
	case PANDO_CHANGE_DATA:
		put_write(out, past_is_revoked(c->after) ? "revoked" : "changed", c);
		return;
	case PANDO_CHANGE_ACL:
		put_write(out, "ACL set", c);
		return;
	case PANDO_CHANGE_DELETED:
		put_deletion(out, c);
		return;
	case PANDO_CHANGE_SESSION_OPENED:
		put_handshake(out, "opened", c);
		return;
	case PANDO_CHANGE_SESSION_ATTACHED:
		put_handshake(out, "reconnected", c);
		return;
	case PANDO_CHANGE_SESSION_ENDED:
		put_session_end(out, c);
		return;
	case PANDO_CHANGE_SESSION_TERMINATED:
		rt_buf_str(out, "disconnected for good");
		if (c->cause == PANDO_CAUSE_WATCH_REFUSED) {
			rt_buf_str(out, ", because a limit refused one of its watches");
			past_put_client(out, c);
		} else {
			put_terminator(out, c);
		}
		rt_buf_str(out, c->http ? " over HTTP" : "");
		return;
	}
	put_write(out, "changed in a way that this version does not know", c);
}

void past_describe(struct rt_buf *out, const struct pando_change *c)
{
	put_change(out, c);
	const struct pando_fold *fold = c->fold;
	if (fold == NULL)
		return;
	rt_buf_fmt(out, "; then %lld more change%s of %s%s within ", (long long)fold->count,
		fold->count == 1 ? "" : "s",
		fold->of_siblings ? "its parent's children" : "its data",
		fold->has_other_authors ? ", also by others," : "");
	past_put_duration(out, fold->last_time_ms - c->time_ms);
	rt_buf_fmt(out, ", up to zxid 0x%llx", (unsigned long long)fold->last_zxid);
}

const char *past_difference_name(unsigned what)
{
	if (what & (PAST_DIFF_CREATED | PAST_DIFF_DELETED))
		return what & PAST_DIFF_CREATED ? "created" : "deleted";
	return what == PAST_DIFF_HIDDEN || what == PAST_DIFF_UNKNOWN ? "unknown" : "changed";
}
