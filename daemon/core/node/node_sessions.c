/* Session expiry: never while a client may still rely on its session, and soon after that.
 *
 * Only the leader ends sessions, but clients ping whichever member they use, and nobody forwards pings. Each reply
 * promises the client that its session lasts for another timeout, T. So when a deadline passes, the leader asks the
 * members that may have the client. "Here, heard 2 s ago" moves the deadline. "Gone, last heard 30 s ago" means that
 * this member will make no more promises.
 *
 * A member may not answer, and yet serve its clients. So the right to serve is a lease: a member answers a client for
 * L = T/3 after the last contact that the leader has granted it (raft_contact.c). If T is 30 s and a member is cut off
 * at 0 s, it replies to pings until 10 s, and its last promise ends at 40 s. Then the leader needs no answer any more.
 *
 * A member may also be half alive. On a path with a wrong MTU, heartbeats pass and long lists of sessions do not. If
 * heartbeats renewed its lease, the leader would wait for good. So the leader renews a lease only while its questions
 * get through, with a patience of P = max(L, 4 s). If the client dies at 0 s and the path fails at the deadline, 30 s,
 * the lease is last renewed at 40 s and ends at 50 s. A promise made then would last until 80 s, so the session ends
 * only then. That is the worst case: 2T + L + P.
 *
 * S1 to S8 keep expiry from coming early:
 *
 * S1  an expiry is proposed only when the session's deadline has passed, its shard here has let it go or there is
 *     none, and every other member has said that it does not hear it, or can have told nobody for the session's
 *     whole timeout that the session lives
 * S2  a server that has said so answers that client no more: its shard closes the connection first; nor does it say so
 *     while it has a client whose attach it has not applied yet
 * S3  what a server heard before it was started again, it does not know: its clients may have spoken, and been
 *     answered, until then. A snapshot takes none of that knowledge away, and is no contact with anybody
 * S4  a server that has no contact with a leader lets a client go after a third of its timeout (server/srv_contact.c);
 *     what it answers until then is a promise
 * S5  only the server that took a session's latest handshake can have its client. Where that server is known, S1 is
 *     about it alone, so a failed leader does not prolong the sessions of others. Not so right after a move: the
 *     handshake may be one that the client gave up long ago, while a server that is cut off still answers it
 * S6  a session that the super user has terminated keeps its client's promise too. That client never came to the new
 *     generation, so whatever a member has heard of any generation counts, and every member is asked. The question
 *     proves that the termination is committed: a member that has not applied it yet acts on it all the same
 * S7  no process is ever known to be dead. A firewall or a proxy refuses connections as a closed port does, and a
 *     server may have taken the id of one that runs on. A leader talks to one process for each id, so that predecessor
 *     has had no contact since its successor was admitted, and S4 bounds what it has promised
 * S8  a server answers on a connection until it applies the handshake that replaces it, which may be long after the
 *     leader did. So it claims the client until then, and afterwards reports those answers as contact. No time bounds
 *     that lag, so S1 is also about each former server of the session, unless that one said before this leader's
 *     deadlines began that it had applied the move, or has told this leader that the client's connection is closed
 *
 * S9 to S12 keep it from coming late. Refusing contact is always safe, since it only prevents promises:
 *
 * S9  a connection is ordered, so a member that replies to a heartbeat has received all earlier questions. If no
 *     such reply has come P after a question, it gets no contact until one does. Disks play no part in that
 * S10 a new connection, either way, loses that order. So the unanswered questions are repeated on it, and only later
 *     heartbeats count. Asking about all sessions would swamp a thin link that is often reset
 * S11 a member that receives questions may still not settle them. If an I/O thread hangs, it gives no answer, or stops
 *     applying and only repeats a claim (S2, S8). So once a session is P overdue, a member that is still waited for
 *     gets no contact. Not while the leader cannot commit: no session could end, and the member's other clients
 *     would have nowhere to go (Y4 in node_readiness.c)
 * S12 a restart adds no time. The new process cannot say what the old one promised, but the leader knows what contact
 *     it granted. And if the old one had said "gone", it promised nothing more. The member is asked all the same. What
 *     looks like a restart may be an earlier process that has got its address back, and still has the client
 *
 * S12 assumes that two live processes with one id do not take turns repeatedly, and do not both take handshakes of one
 * session. */
#include "daemon/core/node/node_int.h"

#include "daemon/base/minmax.h"
#include "schema/runtime/rt_mem.h"

#define ASK_AGAIN 16 /* a session that is due is looked at so often in its timeout */
/* Of those times, only one in so many repeats an unanswered question. It is rarely lost on a connection that lasts, and
 * thousands of repeats would clog a link that is merely slow. */
#define REPEAT_EVERY 4
#define PATIENCE_MIN_MS 4000
#define OVERDUE_AGAIN_MS 500 /* at most, so that a member has its contact back soon after it answers (S11) */
#define SESSIONS_MAX 8192 /* in one message: after a change of leader all may be due together */

/* For the history. If the session's member did not answer, only the timeout is certain. */
static struct disk_entry_silence silence_of(const struct node *n, const struct clock_session *s)
{
	bool known = s->server_id == n->config.server_id || s->silent != 0;
	int64_t silence_ms = known ? n->now_ms - s->alive_ms : s->timeout_ms;
	return (struct disk_entry_silence){
		.disconnected = s->grace_ms != 0,
		.member = s->server_id != CLOCK_ANY_SERVER ? (int32_t)s->server_id : -1,
		.silence_ms = s->grace_ms != 0 ? s->grace_ms : silence_ms,
	};
}

void sessions_expire(struct node *n, const struct clock_session *s)
{
	struct rt_writer w;
	struct disk_entry_silence silence = silence_of(n, s);
	struct own_entry *x = own_begin(DISK_ENTRY_KIND_SESSION_EXPIRE,
		DISK_ENTRY_SESSION_EXPIRE_BYTES + DISK_ENTRY_SILENCE_BYTES, &w);
	disk_entry_session_expire_encode(
		&w, &(struct disk_entry_session_expire){ s->id, s->generation });
	disk_entry_silence_encode(&w, &silence);
	own_propose(n, x, &w);
	n->expired_sessions++;
}

/* ---- questions ---- */

static void ask_shard(struct node *n, const struct clock_session *s, uint32_t generation)
{
	RT_MAKE_ROOM(n->asks, n->ask_count, n->ask_cap, 16);
	n->asks[n->ask_count++] = (struct node_ask){
		.shard = s->shard, .generation = generation, .session_id = s->id
	};
}

/* Until when a server that was last heard then may answer its clients (S4). */
static int64_t answers_until_ms(int64_t heard_ms, int32_t timeout_ms)
{
	return heard_ms + timeout_ms / 3 + 1;
}

/* When the last promise of such a server ends. */
static int64_t promise_ends_ms(const struct clock_session *s, int64_t contact_ms)
{
	return answers_until_ms(contact_ms, s->timeout_ms) + s->timeout_ms;
}

/* A handshake counts as contact for its session at the member that took it, and may be newer than what was granted. */
static int64_t with_handshake_ms(const struct clock_session *s, uint32_t member, int64_t granted_ms)
{
	bool may_have_taken_latest = s->server_id == member || s->server_id == CLOCK_ANY_SERVER;
	return max_i64(granted_ms, may_have_taken_latest ? s->handshake_ms : s->former_handshake_ms);
}

static int64_t patience_ms(const struct clock_session *s) { return max_i64(s->timeout_ms / 3, PATIENCE_MIN_MS); }

/* With the client, on any connection to this server; 0 for none (S8). */
static int64_t last_contact_ms(const struct clock_session *s)
{
	return s->heard_ms > s->earlier_ms ? s->heard_ms : s->earlier_ms;
}

/* For the leader (S3). */
static int64_t contact_ago_ms(const struct node *n, const struct clock_session *s)
{
	return n->now_ms - (s != NULL && last_contact_ms(s) > n->knows_ms ? last_contact_ms(s) : n->knows_ms);
}

/* Servers that share a bit only cause needless questions. */
static uint64_t bit_of(uint32_t server_id)
{
	return server_id == CLOCK_ANY_SERVER ? UINT64_MAX : UINT64_C(1) << server_id % 64;
}

static void adopt(void *arg, int64_t id, uint32_t generation, int32_t timeout_ms)
{
	struct node *n = arg;
	clock_set(&n->clock, id, generation, timeout_ms, FEED_NO_SHARD, n->now_ms);
}

void sessions_adopt(struct node *n)
{
	struct contact {
		int64_t id, ms;
	} *known = rt_alloc((n->clock.sessions.count + (size_t)1) * sizeof *known);
	uint32_t count = 0, at = 0;
	/* S3. A shard that has yet to report its connection's end may have answered until now. */
	for (const struct clock_session *s; (s = rt_set_each(&n->clock.sessions, &at)) != NULL;)
		known[count++] = (struct contact){ s->id,
			s->shard != FEED_NO_SHARD ? n->now_ms : last_contact_ms(s) };
	clock_clear(&n->clock);
	state_each_session(n->state, adopt, n);
	for (uint32_t i = 0; i < count; i++) {
		struct clock_session *s = clock_find(&n->clock, known[i].id);
		if (s != NULL)
			s->earlier_ms = known[i].ms;
	}
	rt_free(known);
}

void sessions_handshake(struct node *n, const struct change_session *x, int64_t now_ms)
{
	struct clock_session *before = clock_find(&n->clock, x->id);
	if (before != NULL) /* S8 */
		before->earlier_ms = before->shard != FEED_NO_SHARD ? now_ms : last_contact_ms(before);
	if (x->generation == DISK_TERMINATED_GENERATION) { /* S6 */
		ASSERT(before != NULL);
		struct clock_session *s = clock_set(
			&n->clock, x->id, x->generation, x->timeout_ms, before->shard, now_ms);
		s->heard_ms = now_ms;
		return;
	}
	if (before != NULL && before->server_id != x->server_id) {
		before->former |= bit_of(before->server_id);
		before->former_handshake_ms = before->handshake_ms;
		before->moved_index = n->applied;
		before->moved_until_ms = answers_until_ms(now_ms, x->timeout_ms) + x->timeout_ms;
	}
	struct clock_session *s =
		clock_set(&n->clock, x->id, x->generation, x->timeout_ms, x->origin.shard, now_ms);
	s->server_id = x->server_id;
	s->handshake_ms = now_ms;
	uint32_t place = members_place(n, x->server_id);
	if (place < n->member_count)
		s->released &= ~(UINT64_C(1) << place);
	else if (x->server_id == CLOCK_ANY_SERVER)
		s->released = 0;
}

/* Whether the session's client is known to be at this server or at a current member (S5). */
static bool is_located(const struct node *n, const struct clock_session *s)
{
	if (s->moved_until_ms != 0 && n->now_ms <= s->moved_until_ms)
		return false;
	return s->server_id == n->config.server_id ||
	       members_place(n, s->server_id) < n->member_count;
}

/* Whether the member at that place may have the client, or promises to it that the leader does not know (S5, S8). */
static bool may_have_client(const struct node *n, const struct clock_session *s, uint32_t place)
{
	if (s->released >> place & 1)
		return false;
	if (s->server_id == CLOCK_ANY_SERVER || n->members[place] == s->server_id)
		return true;
	return (s->former & bit_of(n->members[place])) != 0 &&
	       (n->now_ms <= s->moved_until_ms || probe_may_have_lagged(n, place, s->moved_index));
}

static bool has_been_at_former_member(const struct node *n, const struct clock_session *s)
{
	uint64_t others = s->former & ~bit_of(n->config.server_id);
	for (uint32_t i = 0; i < n->member_count; i++)
		others &= ~bit_of(n->members[i]);
	return others != 0;
}

int64_t sessions_awaited_until_ms(const struct node *n, const struct clock_session *s, uint32_t place)
{
	struct raft_peer_status p;
	bool has_said_gone = (s->silent & ~s->owing) >> place & 1; /* S12 */
	if (has_said_gone || !may_have_client(n, s, place) || !raft_peer_status(n->raft, n->members[place], &p))
		return INT64_MIN;
	return promise_ends_ms(s, with_handshake_ms(s, n->members[place], p.granted_ms));
}

/* Members whose word is missing, by their place among them (S1); and when the last wait for one ends. */
static uint64_t open_questions(const struct node *n, const struct clock_session *s, int64_t *ret_until_ms)
{
	uint64_t open = 0;
	*ret_until_ms = n->now_ms;
	for (uint32_t i = 0; i < n->member_count; i++) {
		int64_t until_ms = sessions_awaited_until_ms(n, s, i);
		open |= (uint64_t)(n->now_ms <= until_ms) << i;
		*ret_until_ms = max_i64(*ret_until_ms, until_ms);
	}
	return open;
}

/* Whether a process that cannot be asked may have the client: a former member, or this server's predecessor (S7). */
static bool may_be_out_of_reach(const struct node *n, const struct clock_session *s)
{
	return !is_located(n, s) || has_been_at_former_member(n, s) ||
	       (s->server_id == n->config.server_id && s->heard_ms == 0);
}

int64_t sessions_postponed_until_ms(const struct node *n, const struct clock_session *s)
{
	return max_i64(s->postponed_ms, may_be_out_of_reach(n, s) ? promise_ends_ms(s, n->left_ms) : 0);
}

/* Sessions that are due together are asked about together. */
struct questions {
	struct rt_buf of[NODE_MEMBERS_MAX];
	int32_t count[NODE_MEMBERS_MAX];
};

/* Those members have within_ms to show that the question has reached them (S9). */
static void ask_members(
	struct node *n, struct questions **q, struct clock_session *s, uint64_t open, int64_t within_ms)
{
	if (open == 0)
		return;
	s->owing |= open;
	if (*q == NULL)
		*q = rt_calloc(1, sizeof **q);
	for (uint32_t i = 0; i < n->member_count; i++) {
		struct rt_buf *b = &(*q)->of[i];
		if (!(open >> i & 1))
			continue;
		raft_require_reply(n->raft, n->members[i], within_ms);
		if (b->max == 0)
			rt_buf_init(b, UINT32_MAX / 4);
		uint8_t *p = rt_buf_grow(b, PEER_ASKED_BYTES);
		ASSERT(p != NULL);
		peer_asked_store(p, &(struct peer_asked){ s->id, s->generation });
		(*q)->count[i]++;
	}
}

static void send_questions(struct node *n, struct questions *q)
{
	if (q == NULL)
		return;
	for (uint32_t i = 0; i < n->member_count; i++) {
		const uint8_t *p = q->of[i].p;
		while (q->count[i] > 0) {
			int32_t some = q->count[i] < SESSIONS_MAX ? q->count[i] : SESSIONS_MAX;
			uint32_t bytes = (uint32_t)some * PEER_ASKED_BYTES;
			struct peer_ask m = { { p, bytes, some } };
			struct rt_writer w =
				letter_begin(n, n->members[i], PEER_MESSAGE_ASK, peer_ask_size(&m));
			peer_ask_encode(&w, &m);
			p += bytes;
			q->count[i] -= some;
		}
		rt_buf_done(&q->of[i]);
	}
	rt_free(q);
}

void sessions_connected(struct node *n, uint32_t server_id, bool is_replaced)
{
	uint32_t place = members_place(n, server_id), at = 0;
	if (!n->leads || place == n->member_count)
		return;
	n->reconnected |= UINT64_C(1) << place;

	if (!is_replaced)
		return;
	for (struct clock_session *s; (s = rt_set_each(&n->clock.sessions, &at)) != NULL;)
		s->owing |= (uint64_t)may_have_client(n, s, place) << place; /* S12 */
}

/* S10 */
void sessions_repeat_questions(struct node *n)
{
	uint64_t reconnected = n->reconnected;
	n->reconnected = 0;
	if (reconnected == 0 || !n->leads)
		return;

	struct questions *q = NULL;
	uint32_t at = 0;
	for (struct clock_session *s; (s = rt_set_each(&n->clock.sessions, &at)) != NULL;)
		ask_members(n, &q, s, s->owing & reconnected, 0);
	/* A member answers only its leader. Raft's messages leave first, so one that has just started learns of it. */
	if (q != NULL)
		raft_send_heartbeat(n->raft);
	send_questions(n, q);
}

/* Once for each term: an earlier one's leader may have been deposed long before, without knowing. */
void sessions_admitted(struct node *n)
{
	if (n->first_members == NULL || n->admitted_term == n->now.term)
		return;
	n->admitted_term = n->now.term;
	n->admitted_ms = n->left_ms = n->now_ms; /* S7 */
}

void sessions_note_leader(struct node *n)
{
	if (!n->now.has_leader || n->leads)
		return;
	n->followed_id = n->now.leader;
	n->followed_term = n->now.term;
}

void sessions_lead(struct node *n)
{
	clock_begin(&n->clock, n->now_ms);
}

/* The session's deadline has passed: asks about it, waits, or ends it. */
static void handle_due(struct node *n, struct questions **q, struct clock_session *s)
{
	int64_t until_ms, again_ms = s->timeout_ms / ASK_AGAIN;
	uint64_t open = open_questions(n, s, &until_ms);
	if (((int64_t)s->asked - 1) * again_ms >= patience_ms(s)) { /* S11 */
		again_ms = min_i64(again_ms, OVERDUE_AGAIN_MS);
		for (uint32_t i = 0; i < n->member_count && !n->readiness.cannot_commit; i++)
			if (open >> i & 1)
				raft_deny_contact(n->raft, n->members[i], 2 * again_ms);
	}
	/* Also while the client is here: a former server that fails later then costs no wait. */
	ask_members(n, q, s, s->asked % REPEAT_EVERY == 0 ? open : open & ~s->owing, patience_ms(s));

	if (s->shard != FEED_NO_SHARD) {
		ask_shard(n, s, s->generation);
	} else if (open != 0) {
		int64_t next_ms = n->now_ms + (s->asked++ == 0 ? (int64_t)n->config.tick_ms : again_ms);
		clock_ask_later(&n->clock, s, min_i64(next_ms, until_ms));
	} else if (n->now_ms <= sessions_postponed_until_ms(n, s)) {
		clock_ask_later(&n->clock, s, sessions_postponed_until_ms(n, s));
	} else {
		sessions_expire(n, s); /* S1 */
	}
}

void sessions_tick(struct node *n)
{
	if (!n->leads || !raft_accepts(n->raft))
		return;
	if (n->claims.unconfirmed || n->config.never_expires) {
		/* no client can be heard, so every deadline is put off */
		if (clock_next_ms(&n->clock) <= n->now_ms)
			sessions_lead(n);
		return;
	}
	struct questions *q = NULL;
	struct clock_session *s;
	while ((s = clock_pop_due(&n->clock, n->now_ms)) != NULL)
		handle_due(n, &q, s);
	send_questions(n, q);
}

/* ---- answers ---- */

/* Shards report one session at a time, and a message's framing is twice as long as a report. So this adds the report to
 * the last message, if that has the same kind of reports and has not left yet. */
static bool add_to_last_report(struct node *n, const struct peer_touch *t)
{
	if (n->collected || n->letter_count == 0)
		return false;
	size_t at = n->letters[n->letter_count - 1].at;
	struct rt_reader r = rt_reader_of(n->out.p + at, n->out.len - at);
	struct peer_header h;
	if (peer_header_decode(&r, &h) != 0 || h.kind != PEER_MESSAGE_TOUCHED || h.term != n->now.term)
		return false;
	uint32_t count = rt_get_u32(&r);
	if (count >= SESSIONS_MAX || rt_left(&r) != (size_t)count * PEER_TOUCH_BYTES)
		return false;

	rt_store32(n->out.p + at + PEER_HEADER_BYTES, count + 1);
	struct rt_writer w = letter_more(n, PEER_TOUCH_BYTES);
	peer_touch_encode(&w, t);
	return true;
}

/* of_own_clients: this process has taken their handshakes, so its predecessor does not matter. */
static void tell_leader(
	struct node *n, const struct peer_touch *touches, int32_t count, bool of_own_clients)
{
	/* A server closes its connections when it stops hearing the leader, which may still hear it (S8). */
	bool tells = n->followed_term == n->now.term && n->followed_term != 0 && (n->now.has_leader || of_own_clients);
	if (tells && of_own_clients && count == 1 && add_to_last_report(n, touches))
		return;
	while (tells && count > 0) {
		int32_t some = count < SESSIONS_MAX ? count : SESSIONS_MAX;
		size_t bytes = (size_t)some * PEER_TOUCH_BYTES;
		struct rt_writer w =
			letter_begin(n, n->followed_id, PEER_MESSAGE_TOUCHED, 4 + bytes);
		rt_put_i32(&w, some);
		for (int32_t i = 0; i < some; i++)
			peer_touch_encode(&w, &touches[i]);
		ASSERT(!w.full);
		if (!of_own_clients) {
			w = letter_more(n, PEER_TOUCHED_MORE_BYTES);
			peer_touched_more_encode(
				&w, &(struct peer_touched_more){ n->now_ms - n->admitted_ms });
		}
		touches += some;
		count -= some;
	}
}

static bool is_about(const struct clock_session *s, uint32_t generation)
{
	return generation == s->generation || generation == DISK_TERMINATED_GENERATION; /* S6 */
}

/* What a shard says of a session counts only for the attach that it speaks of: a later one knows better. */
void sessions_touched(struct node *n, const struct node_touch *touches, size_t count)
{
	struct peer_touch *told = rt_alloc((count + 1) * sizeof *told);
	int32_t told_count = 0;
	for (size_t i = 0; i < count; i++) {
		const struct node_touch *t = &touches[i];
		grace_begin(n, t->session_id, t->generation, t->grace_ms);
		struct clock_session *s = clock_find(&n->clock, t->session_id);
		if (s == NULL)
			continue;
		bool same = is_about(s, t->generation);
		if ((same || s->generation == DISK_TERMINATED_GENERATION) && t->heard_ms > s->heard_ms)
			s->heard_ms = t->heard_ms; /* S6 */
		if (!same)
			continue;
		bool due = clock_heard(&n->clock, s, s->heard_ms, n->now_ms);
		/* nobody is left to ask here */
		if (!t->here || t->silent)
			s->shard = FEED_NO_SHARD;
		else if (due)
			clock_ask_later(&n->clock, s, n->now_ms + n->config.tick_ms);
		told[told_count++] = (struct peer_touch){ .session_id = t->session_id,
			.generation = t->generation,
			.here = t->here,
			.silent = t->silent,
			.ago_ms = contact_ago_ms(n, s) };
	}
	tell_leader(n, told, told_count, true);
	rt_free(told);
	sessions_tick(n);
}

void sessions_receive_ask(struct node *n, const struct peer_header *h, struct rt_reader *r)
{
	struct peer_ask m;
	if (peer_ask_decode(r, &m) != 0 || h->term != n->now.term || m.sessions.count <= 0)
		return;
	struct rt_reader each = rt_reader_of_vec(m.sessions);
	struct peer_touch *answers = rt_alloc((size_t)m.sessions.count * sizeof *answers);
	int32_t count = 0;
	for (int32_t i = 0; i < m.sessions.count; i++) {
		struct peer_asked q;
		if (peer_asked_decode(&each, &q) != 0)
			break;
		const struct clock_session *s = clock_find(&n->clock, q.session_id);
		bool known = s != NULL && s->generation >= q.generation;
		bool same = s != NULL && is_about(s, q.generation);
		if (s != NULL && !known && !same && s->shard != FEED_NO_SHARD) {
			ask_shard(n, s, s->generation); /* the connection may be gone */
			answers[count++] = (struct peer_touch){ /* S8 */
				.session_id = q.session_id, .generation = q.generation, .here = true };
			continue;
		}
		bool may_come = !known && forward_has_attach(n, q.session_id); /* S2 */
		if (same && s->shard != FEED_NO_SHARD && !may_come)
			ask_shard(n, s, q.generation); /* the leader learns what it says */
		else
			answers[count++] = (struct peer_touch){ .session_id = q.session_id,
				.generation = q.generation,
				.here = may_come,
				.ago_ms = contact_ago_ms(n, s) };
	}
	tell_leader(n, answers, count, false);
	rt_free(answers);
}

/* Whether a server that took this handshake has taken no later one. */
static bool is_last_handshake_at(const struct clock_session *s, uint32_t generation, uint32_t server_id)
{
	return s->server_id != CLOCK_ANY_SERVER && s->generation == generation + (s->server_id != server_id);
}

/* S7, S12. The member's earlier processes had no contact after the present one took their place, nor any that this
 * leader has not granted. */
static void await_predecessor(struct node *n, struct clock_session *s, uint32_t member, int64_t admitted_ms)
{
	struct raft_peer_status p;
	if (!raft_peer_status(n->raft, member, &p))
		return; /* this server has just stepped down */
	int64_t contact_ms =
		min_i64(max_i64(admitted_ms, p.replaced_ms), with_handshake_ms(s, member, p.predecessor_ms));
	s->postponed_ms = max_i64(s->postponed_ms, promise_ends_ms(s, contact_ms));
}

/* admitted_ago_ms: see touched_more in peer.def; negative if the answering process took the handshake itself. */
static void take_answer(struct node *n, struct clock_session *s, uint32_t place, const struct peer_touch *t,
	int64_t admitted_ago_ms)
{
	uint32_t member = n->members[place];
	uint64_t bit = UINT64_C(1) << place;
	bool has_predecessor = admitted_ago_ms >= 0, is_gone = !t->here || t->silent;
	/* S8. This word comes unasked, so it also gets through where questions queue up behind entries. */
	bool releases = !has_predecessor && is_gone && is_last_handshake_at(s, t->generation, member);
	if (s->generation != t->generation && !releases)
		return;
	s->owing &= ~bit;
	/* one whose end is proposed has to stay out of the queue, unlike one whose shard is being asked */
	if (s->due.at == 0 && s->shard == FEED_NO_SHARD)
		return;

	/* A time before the process's admission is only its start (S3). A claim (S2, S8) names no real contact
	 * either, and needs none, since the member is still waited for. */
	if (t->ago_ms >= 0 && (!has_predecessor || (is_gone && t->ago_ms < admitted_ago_ms)))
		clock_heard(&n->clock, s, n->now_ms - t->ago_ms, n->now_ms);
	if (releases)
		s->released |= bit;
	if (s->generation != t->generation)
		return;

	/* A handshake that waits at a former server, whose disk may hang for good, is not the latest (S5). */
	bool has_lapsed = member != s->server_id && is_located(n, s) && t->ago_ms > s->timeout_ms;
	if (!is_gone && !has_lapsed) {
		s->silent &= ~bit;
	} else if (!(s->silent & bit)) {
		s->silent |= bit;
		if (has_predecessor)
			await_predecessor(n, s, member, n->now_ms - admitted_ago_ms);
	}
}

void sessions_receive_touched(struct node *n, const struct peer_header *h, struct rt_reader *r)
{
	struct peer_touched m;
	uint32_t place = members_place(n, h->from);
	if (peer_touched_decode(r, &m) != 0 || h->term != n->now.term || !n->leads ||
		place == n->member_count)
		return;
	struct peer_touched_more more;
	int64_t admitted_ago_ms = peer_touched_more_decode(r, &more) == 0 ? more.admitted_ago_ms : -1;
	struct rt_reader each = rt_reader_of_vec(m.sessions);
	for (int32_t i = 0; i < m.sessions.count; i++) {
		struct peer_touch t;
		if (peer_touch_decode(&each, &t) != 0)
			return;
		struct clock_session *s = clock_find(&n->clock, t.session_id);
		if (s != NULL)
			take_answer(n, s, place, &t, admitted_ago_ms);
	}
	sessions_tick(n);
}
