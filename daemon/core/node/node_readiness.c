/* Whether this member serves. Every port and probe takes the answer from node_status.
 *
 * A member is ready while it is in contact with a leader that has a quorum, and is current.
 *
 * Y1  it becomes current by applying a read index (raft_read.c), and promptly. That index covers whatever any member
 *     had applied, so after a restart or the loss of its disk it shows nothing older than it has shown before
 * Y2  it stays current until committed entries have waited for a timeout with none applied, or for several timeouts
 *     without reaching it. A backlog that it is working through is no reason, since the others have the same one
 * Y3  only time in contact counts for that: a member that is cut off, or was paused, knows nothing of the others
 * Y4  nor does it count while the leader cannot commit. When all disks stall, one of them is the first, but no other
 *     member could take its clients: a handshake is a write
 * Y5  a member whose state file hangs goes on applying, but stops its clients' writes, the release of a lock among
 *     them. After a timeout of that it hands over if it leads, and otherwise has fallen behind until the flush ends.
 *     That takes another voter that has been fit all that time: a load that stalls all sends nobody away. A flush
 *     that makes progress gets several timeouts, as in Y2: members with equal disks end a large one seconds apart
 * Y6  on a saturated disk a sync now and then takes several times as long as usual, behind a checkpoint. So the
 *     timeouts of Y2 and Y5 grow with the others' sync times. Its own would let a bad disk excuse itself
 * Y7  a hung I/O thread counts like a hung state file. Its member cannot say whether that thread's clients live, and
 *     soon applies nothing, since the change feed fills up. As the leader it would end no session */
#include "daemon/base/contact.h"
#include "daemon/core/node/node_int.h"

#define LAG_TIMEOUTS 8
#define BUSY_SYNCS 8
#define BUSY_MAX_MS 12000

static int64_t timeout_ms(const struct node *n)
{
	return contact_timeout_ms(probe_session_floor_ms(n));
}

static bool is_recent(int64_t contact_ms, int64_t timeout, int64_t now_ms)
{
	return contact_ms > 0 && now_ms - contact_ms <= timeout;
}

static bool is_in_contact(const struct node *n)
{
	return is_recent(raft_contact_ms(n->raft), timeout_ms(n), n->now_ms);
}

static bool is_stalled(const struct node_readiness *y)
{
	return y->flush_stalled || y->shard_hangs;
}

/* ---- Becoming current (Y1) ---- */

static void restart_timers(struct node *n)
{
	n->readiness.progress_ms = n->readiness.goal_ms = n->now_ms;
	n->readiness.goal = n->now.leader_committed;
}

static void finish_round(struct node *n)
{
	struct node_readiness *y = &n->readiness;
	if (y->read_number == 0 || n->applied < y->read_index)
		return;
	y->read_number = 0;
	if (n->now_ms - y->read_ms > timeout_ms(n))
		return; /* the index is old by now */
	y->current = true;
	y->fell_behind = false;
	restart_timers(n);
}

static bool needs_round(const struct node *n)
{
	const struct node_readiness *y = &n->readiness;
	if (y->fell_behind && is_stalled(y))
		return false; /* Y5 */
	return !y->current && y->read_number == 0 && n->now.has_leader;
}

void readiness_note_read(struct node *n, uint64_t number, uint64_t index)
{
	struct node_readiness *y = &n->readiness;
	if (number >= y->read_number && y->read_index == UINT64_MAX)
		y->read_index = index;
	finish_round(n);
}

void readiness_applied(struct node *n, int64_t now_ms)
{
	finish_round(n);
	n->readiness.progress_ms = now_ms;
}

int64_t readiness_wake_at_ms(const struct node *n)
{
	return needs_round(n) ? n->now_ms : INT64_MAX;
}

/* ---- Falling behind ---- */

/* Y6 */
static int64_t busy_ms(const struct node *n)
{
	int64_t ms = BUSY_SYNCS * fitness_others_sync_ms(n);
	return ms < BUSY_MAX_MS ? ms : BUSY_MAX_MS;
}

static bool has_fallen_behind(struct node *n)
{
	struct node_readiness *y = &n->readiness;
	int64_t contact_ms = raft_contact_ms(n->raft);
	if (n->applied >= n->now.leader_committed || contact_ms == INT64_MAX || !is_in_contact(n)) {
		restart_timers(n); /* Y3 */
		return false;
	}
	if (n->now.committed >= y->goal) {
		y->goal = n->now.leader_committed;
		y->goal_ms = n->now_ms;
	}
	contact_ms -= busy_ms(n);
	return contact_ms - y->progress_ms > timeout_ms(n) || /* Y2 */
	       contact_ms - y->goal_ms > LAG_TIMEOUTS * timeout_ms(n);
}

/* Y4 */
static void report_stall(struct node *n)
{
	struct node_readiness *y = &n->readiness;
	if (!n->leads || y->awaited == 0 || n->now.committed >= y->awaited) {
		y->awaited = n->now.last_index > n->now.committed ? n->now.committed + 1 : 0;
		y->awaited_ms = n->now_ms;
		y->cannot_commit = false;
	} else if (n->now_ms - y->awaited_ms > timeout_ms(n) / 2) {
		y->awaited_ms = y->flush_stall_ms = n->now_ms;
		y->cannot_commit = true;
		for (uint32_t i = 0; i < n->member_count; i++)
			letter_begin(n, n->members[i], PEER_MESSAGE_STALLED, 0);
	}
}

void readiness_receive_stalled(struct node *n, const struct peer_header *h)
{
	if (h->term != n->now.term)
		return;
	restart_timers(n);
	n->readiness.flush_stall_ms = n->now_ms;
}

void readiness_note_flush(struct node *n, const struct node_event *ev)
{
	if (ev->kind == NODE_FLUSH_PROGRESS) {
		n->readiness.flush_progress_ms = n->now_ms;
		return;
	}
	n->readiness.flush_stalled = ev->number != 0;
	n->readiness.flush_stall_ms = n->now_ms;
}

void node_note_hung_shard(struct node *n, bool hangs) { n->readiness.shard_hangs = hangs; }

/* Y2. To send a crowd away would only move it to the next member. */
void node_note_busy_shards(struct node *n) { n->readiness.progress_ms = n->now_ms; }

/* Y5, Y7 */
bool readiness_yields_to(const struct node *n, uint32_t place)
{
	const struct node_readiness *y = &n->readiness;
	if (!is_stalled(y))
		return false;
	int64_t patience_ms = timeout_ms(n) + busy_ms(n);
	if (!y->shard_hangs && is_recent(y->flush_progress_ms, patience_ms, n->now_ms))
		patience_ms += (LAG_TIMEOUTS - 1) * timeout_ms(n);
	return n->now_ms - y->flush_stall_ms > patience_ms && fitness_is_fit(n, place, patience_ms);
}

void readiness_tick(struct node *n)
{
	struct node_readiness *y = &n->readiness;
	if (!is_stalled(y) || !is_in_contact(n))
		y->flush_stall_ms = n->now_ms;
	for (uint32_t i = 0; !n->leads && i < n->member_count; i++) {
		if (readiness_yields_to(n, i)) {
			y->current = false;
			y->fell_behind = true;
		}
	}
}

void readiness_look(struct node *n)
{
	struct node_readiness *y = &n->readiness;
	report_stall(n);
	if (y->current && has_fallen_behind(n)) {
		y->current = false;
		y->fell_behind = true;
	}
	/* Their clients are sent away. Left waiting, they would keep the leader from expiring sessions for as long as
	 * this member is stuck (S2 in node_sessions.c). */
	if (y->fell_behind && n->applied == n->now.committed)
		forward_drop_handshakes(n);
	if (needs_round(n)) {
		y->read_number = raft_read(n->raft);
		y->read_index = UINT64_MAX;
		y->read_ms = n->now_ms;
	}
}

/* ---- The verdict ---- */

/* Others decide without it: until then it serves, and may even lead. */
static bool is_out(const struct node *n)
{
	return n->leaves && !n->leads && ((n->arrived && members_settled(n)) || !n->now.has_leader);
}

static const char *why_not(const struct node *n)
{
	if (n->digests.differs_index != 0)
		return "digest mismatch: this server has diverged from the majority (faulty disk or memory, or a bug); "
		       "stop it, run pandod --set-aside, and restart it to resync";
	if (n->digests.split_index != 0)
		return "digest mismatch: the members have diverged and no majority agrees; keep all data directories "
		       "and report this as a bug";
	if (n->now.installing || (n->now.state_bytes > 0 && n->now.has_leader))
		return "this server is receiving a snapshot from the leader";
	if (is_out(n))
		return "this server was removed from the ensemble; stop it, or add it again";
	if (!n->now.has_leader && n->now.mending && n->now.members_index == 0)
		return "this server has found its ensemble, but no leader has contacted it: there is no quorum, or it "
		       "is not a member yet; to add it, use reconfig, or restart all members with its server line";
	if (!n->now.has_leader && n->now.mending)
		return "this server's log is incomplete, and there is no leader to resync it from";
	if (!n->now.has_leader && n->now.members_index == 0 && n->applied > 0)
		return "there is no leader, and this server's log has no member list; if it used to be standalone, "
		       "start it once more without server lines, and then with them";
	if (!n->now.has_leader)
		return "there is no leader: a quorum is unreachable, or an election is in progress";
	if (n->readiness.fell_behind && n->readiness.shard_hangs)
		return "an I/O thread of this server hangs; restart the server";
	if (n->readiness.fell_behind)
		return "this server has fallen behind the others; check whether its disk is full or hangs, and its "
		       "link to the leader";
	if (!n->readiness.current && !n->votes && __builtin_popcountll(n->voters) == 1 &&
		n->applied >= n->now.leader_committed)
		return "this server waits for its leader to serve; a restored or imported tree is served once a "
		       "majority of the members has joined it";
	if (!n->arrived || !n->readiness.current)
		return "this server has just started and is catching up with the leader";
	return NULL;
}

static int64_t contact_to_publish_ms(const struct node *n)
{
	if (digest_is_wrong(n) || is_out(n) || (n->readiness.fell_behind && is_in_contact(n)))
		return -1;
	return n->readiness.current && !state_is_stub(n->state) ? raft_contact_ms(n->raft) : 0;
}

static void status_restore_wait(const struct node *n, struct node_status *st)
{
	if (!state_in_restore_wait(n->state))
		return;
	st->may_read = false;
	st->contact_ms = -1;
	if (st->not_serving == NULL)
		st->not_serving =
			"this ensemble was restored from a backup or from one member, and waits at least "
			"maxSessionTimeout so that the old sessions' locks lapse";
}

/* Whether read-only mode may show the tree: not half of one, nor an old one before a leader has had time to call. */
static bool has_readable_tree(const struct node *n)
{
	if (n->readiness.current)
		return true;
	return !n->now.mending && n->now_ms - n->readiness.started_ms > 2 * n->config.election_ms;
}

void readiness_status(const struct node *n, struct node_status *st)
{
	st->not_serving = why_not(n);
	st->contact_ms = contact_to_publish_ms(n);
	st->may_read = !n->now.has_leader && !n->now.installing && !n->leaves &&
		       has_readable_tree(n) && st->contact_ms >= 0;
	status_restore_wait(n, st);
	claims_status(n, st);
	node_status_age(st, n->now_ms);
}

void node_status_age(struct node_status *st, int64_t now_ms)
{
	st->in_contact =
		is_recent(st->contact_ms, contact_timeout_ms(st->session_floor_ms), now_ms);
	if (st->not_serving == NULL && !st->in_contact)
		st->not_serving =
			"this server has no recent contact with a leader that has a quorum";
}

bool node_status_defers(const struct node_status *st, bool stale)
{
	if (st->not_serving == NULL || st->contact_ms < 0)
		return false;
	return !stale || !(st->in_contact || st->may_read);
}
