/* A server that has lost its leader, and with it the log: it cannot know any more whether a session lives on. So it
 * lets its clients go while they have time to find another server, and answers them nothing from then on: a client
 * that is answered believes in its session, and in its locks. Only who asked for it may go on reading. */
#include "daemon/core/server/srv_int.h"

#define HANDSHAKE_PATIENCE_MS 1000 /* an election takes less */

static int64_t patience_ms(const struct srv *s)
{
	return 2 * s->given.election_ms > HANDSHAKE_PATIENCE_MS ? 2 * s->given.election_ms
							  : HANDSHAKE_PATIENCE_MS;
}

/* The last moment at which the connection is kept, as far as is known now. */
static int64_t keep_until_ms(const struct srv *s, const struct srv_conn *c)
{
	if (s->given.contact_ms < 0 && c->phase != CONN_WORD && c->phase != CONN_FINISHED)
		return -1;
	switch (c->phase) {
	case CONN_NEW:
		if (c->waits_since_ms == 0)
			break;
		if (c->handshake.may_read_only && s->given.serves == SRV_READERS)
			return s->given.contact_ms + patience_ms(s);
		__attribute__((fallthrough));
	case CONN_ATTACHING:
		return (c->waits_since_ms > s->given.contact_ms ? c->waits_since_ms : s->given.contact_ms) +
		       patience_ms(s);
	case CONN_OPEN:
	case CONN_AUTH:
	case CONN_CLOSING:
		if (c->read_only)
			break;
		if (c->for_caller && s->given.contact_ms == 0)
			return -1; /* the member is not current */
		return (c->handshake.attach_ms > s->given.contact_ms ? c->handshake.attach_ms : s->given.contact_ms) +
		       c->timeout_ms / 3;
	case CONN_WORD:
	case CONN_FINISHED:
		break;
	}
	return INT64_MAX;
}

bool contact_reads_only(const struct srv *s)
{
	/* a server that never had anything would show an empty tree */
	return s->given.serves == SRV_READERS && s->zxid > 0 && s->given.contact_ms != INT64_MAX &&
	       s->now_ms > s->given.contact_ms + patience_ms(s);
}

bool contact_is_lost(const struct srv *s, const struct srv_conn *c)
{
	return s->given.contact_ms != INT64_MAX && keep_until_ms(s, c) < s->now_ms;
}

static void let_go(struct srv *s, struct srv_conn *c)
{
	if (c->handshake.may_read_only && contact_reads_only(s)) {
		if (c->phase == CONN_NEW) {
			rt_list_remove(&c->ready);
			conn_mark_ready(s, c);
			return;
		}
		/* the entry that was to open its session went to a leader that is gone */
		if (c->phase == CONN_ATTACHING && c->session_id == 0) {
			handshake_read_only(s, c);
			if (c->phase == CONN_OPEN)
				conn_mark_ready(s, c);
			return;
		}
	}
	s->stats.let_go++;
	if (c->phase == CONN_NEW && s->given.contact_ms < 0)
		conn_notice(s, c,
			"handshake refused: this server is not serving; pando status says why", 0,
			NOTICE_WARN_BARE);
	else if (s->given.contact_ms < 0)
		conn_notice(s, c, "connection closed: this server has stopped serving; session",
			c->session_id, NOTICE_WARN_HEX);
	else if (c->phase == CONN_ATTACHING || c->phase == CONN_NEW)
		conn_notice(s, c,
			"handshake refused: this server has no leader; milliseconds waited",
			s->now_ms - c->waits_since_ms, NOTICE_WARN);
	else
		conn_notice(s, c,
			"connection closed: no leader for a third of the session timeout; session",
			c->session_id, NOTICE_WARN_HEX);
	if (c->phase == CONN_ATTACHING || c->phase == CONN_NEW)
		handshake_decline(s, c,
			s->given.contact_ms < 0 ? WIRE_NOTICE_NOT_SERVING : WIRE_NOTICE_NO_LEADER);
	else
		conn_cut(s, c);
}

/* What a client can only read has nothing to lose, and its next connection can write. */
static void end_reading(struct srv *s)
{
	for (uint32_t i = 0; i < s->conn_cap; i++)
		if (s->conns[i] != NULL && s->conns[i]->read_only &&
			s->conns[i]->phase != CONN_FINISHED)
			conn_finish(s, s->conns[i]);
}

void contact_matters(struct srv *s, const struct srv_conn *c)
{
	if (s->given.contact_ms == INT64_MAX)
		return;
	int64_t until_ms = keep_until_ms(s, c);
	if (until_ms < s->contact_due_ms)
		s->contact_due_ms = until_ms;
}

void contact_turn(struct srv *s, const struct srv_conditions *before)
{
	int64_t contact_ms = s->given.contact_ms;
	if (before->serves == SRV_READERS && s->given.serves != SRV_READERS)
		end_reading(s);
	if (s->given.serves == SRV_ALL)
		rt_list_move(&s->ready, &s->want_leader);
	/* it goes back when this server turns out to be none that may vouch for anybody */
	if (contact_ms == INT64_MAX || contact_ms < before->contact_ms ||
		s->given.election_ms < before->election_ms)
		s->contact_due_ms = 0;
	if (contact_ms == INT64_MAX || s->now_ms <= s->contact_due_ms)
		return;
	int64_t due_ms = INT64_MAX;
	for (uint32_t i = 0; i < s->conn_cap; i++) {
		struct srv_conn *c = s->conns[i];
		int64_t until_ms = c != NULL ? keep_until_ms(s, c) : INT64_MAX;
		if (until_ms < s->now_ms)
			let_go(s, c);
		else if (until_ms < due_ms)
			due_ms = until_ms;
	}
	s->contact_due_ms = due_ms;
}

bool srv_has_undated_input(const struct srv *s) { return !rt_list_empty(&s->undated); }

void srv_check_contact(struct srv *s, int64_t now_us, int64_t contact_ms)
{
	const struct srv_conditions before = s->given;
	s->given.contact_ms = contact_ms;
	s->now_ms = now_us / 1000;
	contact_turn(s, &before);
}

void srv_date_input(struct srv *s, int64_t now_us, int64_t contact_ms)
{
	rt_list_each (&s->undated, link, next) {
		rt_list_entry(link, struct srv_conn, undated)->heard_ms = now_us / 1000;
		rt_list_remove(link);
	}
	srv_check_contact(s, now_us, contact_ms);
}

void srv_release_sessions(struct srv *s)
{
	for (uint32_t i = 0; i < s->conn_cap; i++) {
		struct srv_conn *c = s->conns[i];
		if (c == NULL || conn_by_session(s, c->session_id) != c)
			continue;
		conn_forget_session(s, c);
		conn_finish(s, c);
	}
}
