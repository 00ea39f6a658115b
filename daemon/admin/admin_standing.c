#include "daemon/admin/admin_standing.h"

#include "daemon/admin/admin_members.h"
#include "daemon/base/member.h"
#include "daemon/os/os_say.h"

#define TELL_AFTER_MS 2000
#define TELL_EVERY_MS 10000
#define BEHIND_ENTRIES 10000u
#define READ_ONLY_CODE 5u /* follows those of the roles */

static const struct {
	const char *mode;
	const char *peer_state; /* NULL: ZooKeeper has none */
	unsigned code;          /* the two as a number, for monitors that drop words; never changes */
} roles[] = {
	[NODE_LOOKING] = { "looking", "looking", 0 },
	[NODE_FOLLOWER] = { "follower", "following - broadcast", 1 },
	[NODE_OBSERVER] = { "observer", "observing - broadcast", 2 },
	[NODE_LEADER] = { "leader", "leading - broadcast", 3 },
	[NODE_ALONE] = { "standalone", NULL, 4 },
};

const char *standing_mode(const struct node_status *st)
{
	return st->may_read ? "read-only" : roles[st->role].mode;
}

/* The reason, and how far it is. */
static void put_reason(const struct node_status *st, struct rt_buf *out)
{
	rt_buf_str(out, st->not_serving);
	if (st->state_bytes > 0)
		rt_buf_fmt(out, " (%llu bytes so far)", (unsigned long long)st->state_bytes);
}

void standing_put_trouble(const struct node_status *st, struct rt_buf *out)
{
	if (st->not_serving == NULL)
		return;
	rt_buf_str(out, "Reason: ");
	put_reason(st, out);
	rt_buf_char(out, '\n');
}

static void put(struct rt_buf *out, const char *name, uint64_t v)
{
	rt_buf_fmt(out, "%s\t%llu\n", name, (unsigned long long)v);
}

static unsigned state_code_of(const struct node_member *m) { return !m->there ? 2 : m->behind; }

static const char *state_of(const struct node_member *m)
{
	static const char *const names[] = { "synced", "behind", "away" };
	return names[state_code_of(m)];
}

static uint64_t lag_of(const struct node_status *st, const struct node_member *m)
{
	return st->last_index > m->match ? st->last_index - m->match : 0;
}

void standing_put_place(const struct node_status *st, struct rt_buf *out)
{
	if (roles[st->role].peer_state == NULL)
		return;
	rt_buf_fmt(out, "Leader: %u\nTerm: %llu\nLast index: %llu\n", st->leader,
		(unsigned long long)st->term, (unsigned long long)st->last_index);
	if (st->committed >= st->applied + BEHIND_ENTRIES)
		rt_buf_fmt(out, "Catching up: at entry %llu of %llu\n",
			(unsigned long long)st->applied, (unsigned long long)st->committed);
	for (uint32_t i = 0; st->role == NODE_LEADER && i < st->member_count; i++) {
		const struct node_member *m = &st->members[i];
		if (m->server_id == st->leader)
			continue;
		rt_buf_fmt(out, "Member %u: %s", m->server_id, state_of(m));
		if (m->match > 0) /* else nothing is known yet */
			rt_buf_fmt(out, ", lag %llu", (unsigned long long)lag_of(st, m));
		rt_buf_char(out, '\n');
	}
}

/* What only the leader knows. */
static void put_members(const struct node_status *st, uint64_t syncs, struct rt_buf *out)
{
	/* by whether they vote: those that are there, and those of them that have everything but the newest
	 * entries */
	uint64_t there[2] = { 0 }, synced[2] = { 0 };
	for (uint32_t i = 0; i < st->member_count; i++) {
		const struct node_member *m = &st->members[i];
		if (m->server_id == st->leader)
			continue;
		there[m->votes] += m->there;
		synced[m->votes] += m->there && !m->behind;
		rt_buf_fmt(out, "zk_pando_member_%u_state\t%s\n", m->server_id, state_of(m));
		rt_buf_fmt(
			out, "zk_pando_member_%u_state_code\t%u\n", m->server_id, state_code_of(m));
		if (m->match > 0) /* else nothing is known yet */
			rt_buf_fmt(out, "zk_pando_member_%u_lag\t%llu\n", m->server_id,
				(unsigned long long)lag_of(st, m));
	}
	put(out, "zk_learners", there[0] + there[1]);
	put(out, "zk_followers", there[1]);
	put(out, "zk_synced_followers", synced[1]);
	put(out, "zk_synced_observers", synced[0]);
	put(out, "zk_pending_syncs", syncs);
}

void standing_put_metrics(
	const struct node_status *st, int64_t now_ms, uint64_t syncs, struct rt_buf *out)
{
	uint64_t voters = 0;
	for (uint32_t i = 0; i < st->member_count; i++)
		voters += st->members[i].votes;
	rt_buf_fmt(out, "zk_server_state\t%s\n", standing_mode(st));
	put(out, "zk_pando_server_state_code",
		st->may_read ? READ_ONLY_CODE : roles[st->role].code);
	put(out, "zk_pando_serving", st->not_serving == NULL);
	if (st->not_serving != NULL) {
		rt_buf_str(out, "zk_pando_reason\t");
		put_reason(st, out);
		rt_buf_char(out, '\n');
	}
	if (roles[st->role].peer_state != NULL) {
		rt_buf_fmt(out, "zk_peer_state\t%s\n", roles[st->role].peer_state);
		put(out, "zk_pando_peer_state_code", roles[st->role].code);
		put(out, "zk_quorum_size", voters);
		put(out, "zk_pando_leader", st->leader);
		put(out, "zk_pando_leader_heard_ms",
			now_ms > st->contact_ms ? (uint64_t)(now_ms - st->contact_ms) : 0);
	}
	/* 53 bits, which monitors that use floating point keep exactly */
	put(out, "zk_pando_ensemble_id", rt_load64(st->ensemble_id) >> 11);
	put(out, "zk_pando_foreign_claim", st->claimed || st->displaced);
	put(out, "zk_pando_term", st->term);
	put(out, "zk_pando_elections", st->elections);
	put(out, "zk_pando_last_index", st->last_index);
	put(out, "zk_pando_committed_index", st->committed);
	put(out, "zk_pando_applied_index", st->applied);
	put(out, "zk_pando_unanswered_writes", st->unanswered);
	put(out, "zk_pando_entry_level", st->level);
	put(out, "zk_pando_refuse_growth", st->refuse_growth);
	put(out, "zk_pando_memory_tree_bytes", st->memory.tree_bytes);
	put(out, "zk_pando_memory_tree_limit_bytes", st->memory.limit_bytes);
	put(out, "zk_pando_memory_limit_server", st->memory.limit_server);
	put(out, "zk_pando_memory_full", st->memory.verdict.full);
	put(out, "zk_pando_digest_index", st->digest_index);
	put(out, "zk_pando_digest_other_server", st->digest_other);
	put(out, "zk_pando_stalled_ms", (uint64_t)st->stalled_ms);
	put(out, "zk_stale_sessions_expired", st->expired_sessions);
	timing_put_metrics(st, out);
	admin_members_metrics(st, out);
	if (st->role == NODE_LEADER)
		put_members(st, syncs, out);
}

static void tell_role(struct standing_teller *t, const struct node_status *st)
{
	bool same = (t->role == NODE_LEADER) == (st->role == NODE_LEADER);
	uint32_t leader = st->role == NODE_LOOKING ? MEMBER_ID_NONE : st->leader;
	if (same && t->leader == leader && t->term == st->term)
		return;
	t->role = st->role;
	t->leader = leader;
	t->term = st->term;
	if (st->role == NODE_LEADER)
		say(RUN_CONF_INFO, "this server is the leader, term %llu",
			(unsigned long long)st->term);
	else if (leader != MEMBER_ID_NONE && st->role != NODE_ALONE)
		say(RUN_CONF_INFO, "server %u is the leader, term %llu", st->leader,
			(unsigned long long)st->term);
}

void standing_tell(struct standing_teller *t, const struct node_status *st, int64_t now_ms)
{
	tell_role(t, st);
	admin_members_log(&t->members, st, now_ms);
	timing_log(&t->timing, st, now_ms);
	/* an election is over before anybody could read of it */
	if (st->not_serving != t->why) {
		t->why = st->not_serving;
		t->why_ms = now_ms + TELL_AFTER_MS;
	}
	if (t->why != NULL && now_ms >= t->why_ms) {
		t->why_ms = now_ms + TELL_EVERY_MS;
		struct rt_buf why;
		rt_buf_init(&why, 4096);
		put_reason(st, &why);
		say(RUN_CONF_WARN, "not serving: %.*s", (int)why.len, (const char *)why.p);
		rt_buf_done(&why);
	}
	if (st->committed - st->applied < BEHIND_ENTRIES) {
		t->behind_ms = now_ms + TELL_AFTER_MS;
	} else if (now_ms >= t->behind_ms) {
		t->behind_ms = now_ms + TELL_EVERY_MS;
		say(RUN_CONF_INFO, "catching up: at entry %llu of %llu",
			(unsigned long long)st->applied, (unsigned long long)st->committed);
	}
	if (t->whole && st->mends)
		say(RUN_CONF_ERROR,
			"this server's log lacks entries that it had acknowledged: its data directory is "
			"an old copy, or its disk loses synced writes; it will not vote until it has "
			"resynced from the leader");
	t->whole = !st->mends;
	/* Offset by one, because the teller starts as zeros and 0 is a server id. */
	uint32_t other = st->digest_has_other ? st->digest_other + 1 : 0;
	if (other != t->other && other != 0)
		say(RUN_CONF_ERROR,
			"server %u has diverged from the majority (digest mismatch at entry %llu) and has stopped "
			"serving clients; see its log",
			st->digest_other, (unsigned long long)st->digest_index);
	t->other = other;
}
