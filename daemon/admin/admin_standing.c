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

unsigned standing_mode_code(const struct node_status *st)
{
	return st->may_read ? READ_ONLY_CODE : standing_role_code(st);
}

unsigned standing_role_code(const struct node_status *st) { return roles[st->role].code; }

const char *standing_peer_state(const struct node_status *st) { return roles[st->role].peer_state; }

void standing_put_reason(const struct node_status *st, struct rt_buf *out)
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
	standing_put_reason(st, out);
	rt_buf_char(out, '\n');
}

unsigned standing_member_code(const struct node_member *m) { return !m->there ? 2 : m->behind; }

const char *standing_member_state(const struct node_member *m)
{
	static const char *const names[] = { "synced", "behind", "away" };
	return names[standing_member_code(m)];
}

uint64_t standing_member_lag(const struct node_status *st, const struct node_member *m)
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
		rt_buf_fmt(out, "Member %u: %s", m->server_id, standing_member_state(m));
		if (m->match > 0) /* else nothing is known yet */
			rt_buf_fmt(
				out, ", lag %llu", (unsigned long long)standing_member_lag(st, m));
		rt_buf_char(out, '\n');
	}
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
		standing_put_reason(st, &why);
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
