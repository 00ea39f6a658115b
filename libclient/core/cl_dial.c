/* The search for a server, at the start and after a lost connection.
 *
 * A client keeps its locks only if it reconnects within its lease, the time for which its session is sure to live
 * (cl_lease.c). But it cannot tell a dead server from a slow one. If it tried one server at a time, a long timeout
 * would spend the lease on dead servers, and a short one would never get through to a slow server. So attempts
 * overlap: when one takes too long, it is called late and the next begins, but the late one may still succeed.
 *
 * Say that 24 s of a 30 s lease are left, host A is down, B is frozen, and C is a healthy pandod. The client dials A at
 * 0 s, hears nothing, and dials B too at 0.2 s (D1). B's kernel accepts the connection, so the client sends the
 * session's handshake and waits for a sixteenth of what is left, 1.5 s (D2). At 1.7 s it dials C, whose answer renews
 * the lease. With a timeout of 10 s for each server in turn, it would have reached C after 20 s.
 *
 * The price is that two handshakes can be under way, and the session goes to the one that commits last. When C answers,
 * the unanswered handshake at B is a "rival": it may have committed just after C's, and writes sent to C would then
 * be refused. So the client dials C once more, for a handshake that comes after the rival (D3). pandod helps to tell
 * the order, by sending a "receipt" as soon as it proposes a handshake (D5).
 *
 * Each attempt goes through these stages. SECURING is the handshake of TLS, SHAKING is that of the session, and a SPARE
 * connection is open and waits for its turn:
 *
 *     FREE -> DIALING -> (SECURING) -> SPARE -> SHAKING -> SESSION
 *
 * D1  another address is dialled every STEP_MS, or at once after a failure. Later rounds back off, except while that
 *     could cost the lease
 * D2  handshakes are costly: the session's is a write, and that of TLS takes CPU time. So while either is under way and
 *     not yet late, nothing more is dialled. A second session handshake waits until the first fails or is late
 * D3  a handshake that has been sent may still commit after its connection is closed. So if C answers while a rival is
 *     unanswered, the answer renews the lease, but the connection is not used. The client gives the rival time to
 *     commit, and then sends C a new handshake. If the lease is too short for that, the client uses the connection, and
 *     dials again only if the rival does take the session. It risks this only with pandod, where a refused write can
 *     safely be sent again
 * D4  once a connection carries the session, all others are closed. The server takes the close of that connection as a
 *     sign that the client may be dead (G1 in daemon/core/node/node_grace.c)
 * D5  a receipt shows that a handshake is on its way into the log. Another handshake to that address would only queue
 *     up behind it. And if the rival's receipt came after C's, the rival will take the session, so the client waits for
 *     the rival's answer */
#include "libclient/core/cl_int.h"

enum {
	STEP_MS = 200,
	FIRST_LATE_MIN_MS = 100, /* before there is a session */
	LIFETIME_MS = 30000,
	REDIAL_MS = 1000,           /* when TCP would send its SYN again */
	URGENT_PER_SERVER_MS = 800, /* for a round with slow or silent servers */
	URGENT_HANDSHAKE_MS = 1600, /* and for the attempt that succeeds */
};

#define each_attempt(cl, a)                                                                        \
	for (__typeof__ (&(cl)->dial.attempts[0])(a) = &(cl)->dial.attempts[0];                    \
		(a) < (cl)->dial.attempts + CL_LINKS; (a)++)

static int64_t least(int64_t a, int64_t b) { return a < b ? a : b; }
static int64_t most(int64_t a, int64_t b) { return a > b ? a : b; }

static int64_t lease_left_ms(const struct cl *cl) { return most(cl->until_ms - cl->now_ms, 0); }

/* --- the order of servers */

void dial_shuffle(struct cl *cl)
{
	for (uint32_t i = 0; i < cl->config.servers; i++) {
		uint32_t at = (uint32_t)rt_rand_below(&cl->rand, i + 1);
		cl->order[i] = cl->order[at];
		cl->order[at] = i;
	}
}

/* Makes that server the next one, or with a distance of 1 the last. */
static void rotate_to(struct cl *cl, uint32_t server, uint32_t distance)
{
	for (uint32_t i = 0; i < cl->config.servers; i++)
		if (cl->order[i] == server)
			cl->order_at = (i + distance) % cl->config.servers;
}

void cl_set_servers(struct cl *cl, uint32_t count, const uint32_t servers[CL_LINKS])
{
	uint32_t *order = cl_resize(cl->order, count * sizeof *order);
	if (order == NULL)
		return;
	cl->order = order;
	cl->order_at = 0;
	cl->config.servers = count;
	cl->dial.answer.server = CL_NO_SERVER;
	cl->dial.due_ms = 0;
	dial_shuffle(cl);
	for (uint32_t slot = 0; slot < CL_LINKS; slot++)
		cl->dial.attempts[slot].link.server = servers[slot];
	rotate_to(cl, servers[cl->dial.slot], 1);
}

/* --- times */

static int64_t step_ms(const struct cl *cl) { return least(STEP_MS, lease_length_ms(cl) / 4 + 1); }

int64_t dial_backoff_ms(struct cl *cl, uint32_t rounds)
{
	int64_t ms = lease_limit_backoff_ms(cl, rounds > 6 ? 5000 : 50 << rounds);
	return ms / 2 + (int64_t)rt_rand_below(&cl->rand, (uint64_t)ms / 2 + 1);
}

/* A holder may have to stop when half of its lease is gone. From a round before that until the lease ends, attempts
 * follow each other closely. At other times a crowd of clients leaves the members in peace. Returns whether the pause
 * was cut short. */
static bool plan_pause(struct cl *cl)
{
	uint32_t servers = cl->config.servers;
	int64_t pause_ms = cl->failures > servers ? dial_backoff_ms(cl, cl->failures / servers) : 0;
	int64_t limit_ms = pause_ms;
	if (pause_ms > 0 && lease_left_ms(cl) > 0)
		limit_ms = most(STEP_MS - (int64_t)rt_rand_below(&cl->rand, STEP_MS / 4),
			lease_left_ms(cl) - lease_length_ms(cl) / 2 -
				URGENT_PER_SERVER_MS * (int64_t)servers - URGENT_HANDSHAKE_MS);
	cl->pause_until_ms = cl->now_ms + least(pause_ms, limit_ms);
	return limit_ms < pause_ms;
}

/* How long a stage of an attempt may take before it is late. */
static int64_t patience_ms(const struct cl *cl, uint32_t server)
{
	int64_t round_ms = least(cl->config.connect_timeout_ms ?: INT32_MAX, lease_length_ms(cl));
	int64_t ms = round_ms / most(cl->config.servers, 4);
	if (lease_left_ms(cl) > 0)
		ms = least(ms, lease_left_ms(cl) / 16);
	ms = most(ms, cl->session_id != 0 ? step_ms(cl) : FIRST_LATE_MIN_MS);
	/* Otherwise a slow server would have a frozen rival each time (D3). */
	if (server == cl->dial.answer.server)
		ms = most(ms, 2 * cl->dial.answer.took_ms);
	return least(ms, LIFETIME_MS / 2);
}

/* Fewer addresses than an ensemble has may be a load balancer's, which can draw the silent member again and again. */
static bool must_redraw(const struct cl *cl)
{
	return cl->config.servers < 3 && cl->lease.fell_silent && lease_left_ms(cl) > 0;
}

/* How long a stage keeps further attempts from its address, where they would only queue up behind it. */
static int64_t reservation_ms(const struct cl *cl, const struct cl_attempt *a)
{
	int64_t left_ms = lease_left_ms(cl);
	if (a->stage == ATTEMPT_DIALING)
		return left_ms > 0 ? least(2 * cl->dial.connect_ms, REDIAL_MS) : REDIAL_MS;
	int64_t ms = lease_length_ms(cl) / 3;
	/* If the earlier stages were quick, a nearby proxy may be hiding a slow path. */
	if (left_ms > 0 && a->stage == ATTEMPT_SHAKING)
		ms = least(ms, left_ms / (a->slowest_ms < STEP_MS ? 2 : 4));
	return most(ms, REDIAL_MS);
}

/* --- attempts */

static bool is_handshaking(const struct cl_attempt *a)
{
	return a->stage == ATTEMPT_SECURING || a->stage == ATTEMPT_SHAKING;
}

static bool is_reserved(const struct cl *cl, uint32_t server, enum attempt_stage stage)
{
	each_attempt (cl, a)
		if (a->link.server == server && a->stage == stage &&
			cl->now_ms < a->reserved_until_ms)
			return true;
	return false;
}

static uint32_t count_shaking(const struct cl *cl)
{
	uint32_t count = 0;
	each_attempt (cl, a)
		count += a->stage == ATTEMPT_SHAKING;
	return count;
}

static void enter(struct cl *cl, struct cl_attempt *a, enum attempt_stage stage)
{
	if (a->stage == ATTEMPT_DIALING)
		cl->dial.connect_ms = cl->now_ms - a->since_ms;
	if (a->stage != ATTEMPT_SPARE)
		a->slowest_ms = a->stage == ATTEMPT_FREE
					? 0
					: most(a->slowest_ms, cl->now_ms - a->since_ms);
	a->stage = stage;
	a->since_ms = cl->now_ms;
	a->late_ms = cl->now_ms + patience_ms(cl, a->link.server);
	a->reserved_until_ms = must_redraw(cl) ? 0
					       : cl->now_ms + a->slowest_ms + reservation_ms(cl, a);
	a->link.is_late = false;
	cl->dial.due_ms = 0;
}

void dial_close(struct cl *cl, struct cl_attempt *a, enum pando_reason reason, const char *why)
{
	if (a->stage == ATTEMPT_FREE)
		return;
	a->stage = ATTEMPT_FREE;
	a->link = (struct cl_link){
		.id = ++cl->dial.version, .server = a->link.server, .why = why, .reason = reason
	};
	cl->dial.due_ms = 0;
}

void dial_close_all(struct cl *cl)
{
	each_attempt (cl, a)
		dial_close(cl, a, PANDO_REASON_NONE, NULL);
	cl->dial.answer.rivals_until_ms = 0;
}

void dial_begin(struct cl *cl)
{
	dial_close_all(cl);
	cl->phase = CL_DIALING;
	cl->dial.due_ms = 0;
	(void)plan_pause(cl);
	struct cl_answer *answer = &cl->dial.answer;
	if (cl->now_ms < answer->at_ms + LIFETIME_MS && !cl->lease.fell_silent)
		rotate_to(cl, answer->server, 0); /* a rival has probably taken the session (D3) */
	else
		answer->server = CL_NO_SERVER;
}

/* An address's oldest attempt is kept longest, since on a slow link it is the first to succeed. */
static int worth(const struct cl *cl, const struct cl_attempt *a)
{
	if (a->stage == ATTEMPT_FREE)
		return 0;
	each_attempt (cl, other)
		if (other->stage >= a->stage && other->link.server == a->link.server &&
			other->dialled_ms < a->dialled_ms)
			return a->stage == ATTEMPT_DIALING ? 1 : 2;
	return a->stage == ATTEMPT_DIALING ? 3 : 4;
}

static struct cl_attempt *vacate_slot(struct cl *cl)
{
	struct cl_attempt *found = cl->dial.attempts;
	each_attempt (cl, a) {
		if (a->stage == ATTEMPT_FREE)
			return a;
		int difference = worth(cl, a) - worth(cl, found);
		if (difference < 0 || (difference == 0 && a->since_ms < found->since_ms))
			found = a;
	}
	dial_close(cl, found, PANDO_REASON_NONE, NULL);
	return found;
}

static void dial(struct cl *cl, uint32_t server)
{
	struct cl_attempt *a = vacate_slot(cl);
	a->link.id = ++cl->dial.version;
	a->link.wanted = true;
	a->link.server = server;
	a->dialled_ms = cl->now_ms;
	a->handshake = (struct cl_handshake){ 0 };
	enter(cl, a, ATTEMPT_DIALING);
	cl->dial.slot = (uint32_t)(a - cl->dial.attempts);
	/* A server that has answered goes first, or a nearer one that is frozen would be its rival each time (D3). */
	int64_t lead_ms = step_ms(cl);
	if (server == cl->dial.answer.server && cl->config.servers > 1)
		lead_ms = most(lead_ms, 2 * cl->dial.answer.took_ms);
	cl->dial.step_until_ms = server == cl->dial.answer.server && !must_redraw(cl)
					 ? a->late_ms
					 : least(cl->now_ms + lead_ms, a->late_ms);
	rotate_to(cl, server, 1);
	if (!plan_pause(cl)) /* hurried attempts must not lengthen later pauses */
		cl->failures++;
}

/* D3 */
static bool awaits_rivals(const struct cl *cl) { return cl->dial.answer.rivals_until_ms != 0; }

/* D1, D2 */
static void dial_next(struct cl *cl)
{
	bool is_dialing = cl->dial.attempts[cl->dial.slot].stage == ATTEMPT_DIALING;
	if (awaits_rivals(cl) || cl->now_ms < cl->pause_until_ms ||
		(is_dialing && cl->now_ms < cl->dial.step_until_ms))
		return;
	each_attempt (cl, a)
		if (is_handshaking(a) && !a->link.is_late)
			return;
	for (uint32_t i = 0; i < cl->config.servers; i++) {
		uint32_t server = cl->order[(cl->order_at + i) % cl->config.servers];
		if (!is_reserved(cl, server, ATTEMPT_DIALING) &&
			!is_reserved(cl, server, ATTEMPT_SECURING) &&
			!is_reserved(cl, server, ATTEMPT_SHAKING)) {
			dial(cl, server);
			return;
		}
	}
}

/* D2 */
static void shake_next(struct cl *cl)
{
	struct cl_attempt *next = NULL;
	each_attempt (cl, a) {
		if (a->stage == ATTEMPT_SHAKING && !a->link.is_late)
			return;
		if (a->stage == ATTEMPT_SPARE &&
			!is_reserved(cl, a->link.server, ATTEMPT_SHAKING) &&
			(next == NULL || a->dialled_ms < next->dialled_ms))
			next = a;
	}
	if (next == NULL)
		return;
	ASSERT(!awaits_rivals(cl));
	enter(cl, next, ATTEMPT_SHAKING);
	handshake_begin(cl, &next->handshake);
}

void cl_securing(struct cl *cl, uint32_t slot, int64_t now_ms)
{
	struct cl_attempt *a = &cl->dial.attempts[slot];
	cl->now_ms = now_ms;
	if (a->stage != ATTEMPT_DIALING)
		return;
	if (is_reserved(cl, a->link.server, ATTEMPT_SECURING) ||
		is_reserved(cl, a->link.server, ATTEMPT_SHAKING))
		dial_close(cl, a, PANDO_REASON_NONE, NULL);
	else
		enter(cl, a, ATTEMPT_SECURING);
}

void cl_opened(struct cl *cl, uint32_t slot, int64_t now_ms)
{
	struct cl_attempt *a = &cl->dial.attempts[slot];
	cl->now_ms = now_ms;
	if (a->stage != ATTEMPT_DIALING && a->stage != ATTEMPT_SECURING)
		return;
	enter(cl, a, ATTEMPT_SPARE);
	shake_next(cl);
}

/* --- answers */

void dial_take_receipt(struct cl *cl, struct cl_attempt *a)
{
	a->handshake.receipt_ms = cl->now_ms;
	if (!must_redraw(cl)) /* D5, but the member may yet fail */
		a->reserved_until_ms =
			most(a->reserved_until_ms, cl->now_ms + lease_left_ms(cl) / 2);
}

/* D5. Answers follow each other as their receipts did. */
static bool is_overtaken_within(const struct cl *cl, const struct cl_attempt *answered, int64_t ms)
{
	each_attempt (cl, a) {
		int64_t behind_ms = a->handshake.receipt_ms - answered->handshake.receipt_ms;
		if (a->stage == ATTEMPT_SHAKING && a->since_ms > answered->since_ms &&
			behind_ms > 0 && behind_ms <= ms)
			return true;
	}
	return false;
}

bool dial_yields(struct cl *cl, struct cl_attempt *answered)
{
	struct cl_answer *answer = &cl->dial.answer;
	if (count_shaking(cl) == 1)
		return false;
	int64_t took_ms = most(cl->now_ms - answered->since_ms, answered->slowest_ms);
	*answer = (struct cl_answer){
		.server = answered->link.server, .took_ms = took_ms, .at_ms = cl->now_ms
	};
	int64_t spare_ms = lease_left_ms(cl) - lease_length_ms(cl) / 2;
	/* The rivals get twice that time, and the next attempt has up to three stages. */
	if (cl->extended && spare_ms < 5 * took_ms && !is_overtaken_within(cl, answered, spare_ms))
		return false;
	answer->rivals_until_ms = cl->now_ms + 2 * took_ms;
	each_attempt (cl, a)
		if (a->stage != ATTEMPT_SHAKING || a->since_ms <= answered->since_ms)
			dial_close(cl, a, PANDO_REASON_NONE, NULL);
	return true;
}

static void redial_answered(struct cl *cl)
{
	dial_close_all(cl);
	cl->pause_until_ms = cl->now_ms;
	rotate_to(cl, cl->dial.answer.server, 0);
}

void dial_choose(struct cl *cl, struct cl_attempt *winner)
{
	each_attempt (cl, a)
		if (a != winner)
			dial_close(cl, a, PANDO_REASON_NONE, NULL); /* D4 */
	enter(cl, winner, ATTEMPT_SESSION);
	cl->dial.slot = (uint32_t)(winner - cl->dial.attempts);
	cl->lease.fell_silent = false;
	rotate_to(cl, winner->link.server, 1);
}

/* --- time */

static void wake_at(struct cl *cl, int64_t at_ms)
{
	if (at_ms > cl->now_ms)
		cl->dial.due_ms = least(cl->dial.due_ms, at_ms);
}

void dial_tick(struct cl *cl)
{
	ASSERT(cl->phase == CL_DIALING);
	each_attempt (cl, a) {
		ASSERT(a->stage != ATTEMPT_SESSION); /* D4 */
		if (cl->now_ms >= a->since_ms + LIFETIME_MS)
			dial_close(cl, a, PANDO_REASON_NONE, NULL);
		if ((a->stage == ATTEMPT_DIALING || is_handshaking(a)) && !a->link.is_late &&
			cl->now_ms >= a->late_ms) {
			a->link.is_late = true;
			cl->dial.version++;
		}
	}
	if (awaits_rivals(cl) &&
		(count_shaking(cl) == 0 || cl->now_ms >= cl->dial.answer.rivals_until_ms))
		redial_answered(cl);
	shake_next(cl);
	dial_next(cl);
	cl->dial.due_ms = INT64_MAX;
	wake_at(cl, cl->pause_until_ms);
	wake_at(cl, cl->dial.answer.rivals_until_ms);
	each_attempt (cl, a) {
		if (a->stage == ATTEMPT_FREE)
			continue;
		if (a->stage == ATTEMPT_DIALING)
			wake_at(cl, cl->dial.step_until_ms);
		wake_at(cl, a->late_ms);
		wake_at(cl, a->reserved_until_ms);
		wake_at(cl, a->since_ms + LIFETIME_MS);
	}
}
