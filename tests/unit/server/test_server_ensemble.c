/* A shard of the server where it depends on other servers: syncs that wait for the leader, and
 * clients that are let go when there is none. With a node behind it,
 * driven in one thread (tests/lib/c/inproc.h). One rule a test. */
#include "tests/unit/server/one_server.h"

static uint64_t sessions(void)
{
	struct state_counts n;
	state_counts(node_state(p->node), &n);
	return n.sessions;
}

/* --- sync */

TEST_CASE("server in an ensemble", .setup = begin, .teardown = end);

TEST(test_sync_waits_for_a_barrier_and_what_is_behind_it_too)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 0);
	zk_get(a, "/", false);
	zk_sync(a, "/a");
	zk_create(a, "/a", "0", 0);
	zk_get(a, "/a", false);
	zk_get(b, "/", false);
	inproc_io(p, 0);
	ck_assert_uint_eq(p->barriers[0], 1);
	ck_assert_ptr_null(srv_next_message(p->shards[0]));
	ck_assert(!srv_idle(p->shards[0]));
	inproc_io(p, 0);
	ck_assert_uint_eq(p->barriers[0], 1); /* asked for once */
	ck_told(a, "1 OK \"\"\n");
	ck_told(b, "1 OK \"\"\n");
	inproc_settle(p);
	ck_told(a, "2 OK \"/a\"\n3 OK \"/a\"\n4 OK \"0\"\n");
	zk_free(a);
	zk_free(b);
}

TEST(test_syncs_that_are_there_when_a_barrier_is_asked_for_share_it)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 0);
	zk_sync(a, "/a");
	zk_get(a, "/none", false);
	zk_sync(a, "/b");
	zk_sync(b, "/c");
	inproc_io(p, 0);
	zk_sync(a, "/late"); /* what it must see may be newer than the barrier */
	inproc_io(p, 0);
	ck_told(a, "");
	srv_barrier_passed(p->shards[0], 1); /* the core would pass both at once */
	inproc_io(p, 0);
	ck_told(a, "1 OK \"/a\"\n2 NO_NODE\n3 OK \"/b\"\n");
	ck_told(b, "1 OK \"/c\"\n");
	ck_assert_uint_eq(p->barriers[0], 2);
	inproc_core(p);
	inproc_io(p, 0);
	ck_told(a, "4 OK \"/late\"\n");
	zk_free(a);
	zk_free(b);
}

TEST(test_sync_of_a_client_that_has_gone_holds_up_nobody)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 0);
	zk_sync(a, "/a");
	inproc_io(p, 0);
	zk_sync(b, "/b");
	inproc_io(p, 0);
	inproc_hang_up(a->link);
	inproc_settle(p);
	ck_told(b, "1 OK \"/b\"\n");
	ck_assert(srv_idle(p->shards[0]));
	zk_free(a);
	zk_free(b);
}

/* --- a server that has lost its leader */

/* With a session of that timeout. */
static struct zk_client *session_of(int32_t timeout_ms)
{
	struct zk_client *c = zk_new(p, 0);
	c->timeout_ms = timeout_ms;
	zk_open(c);
	inproc_settle(p);
	ck_told(c, "OPEN\n");
	return c;
}

TEST(test_clients_are_let_go_a_third_of_their_timeout_after_the_last_contact)
{
	struct zk_client *a = session_of(6000), *b = session_of(30000);
	struct srv_stats st;
	p->contact_ms = p->now_ms;
	inproc_settle(p);
	struct zk_client *later = session_of(6000);
	inproc_advance(p, 2000);
	zk_ping(a);
	inproc_settle(p);
	ck_told(a, "-2 OK\n");
	inproc_advance(p, 1);
	zk_ping(a);
	zk_get(a, "/", false);
	zk_ping(b);
	inproc_io(p, 0);
	ck_told(a, "CLOSED\n"); /* not one answer more */
	ck_told(later, "CLOSED\n");
	ck_told(b, "-2 OK\n");
	inproc_advance(p, 7999);
	inproc_io(p, 0);
	ck_told(b, "");
	inproc_advance(p, 1);
	inproc_io(p, 0); /* nobody has said anything */
	ck_told(b, "CLOSED\n");
	srv_stats(p->shards[0], &st);
	ck_assert_uint_eq(st.let_go, 3);
	zk_free(a);
	zk_free(b);
	zk_free(later);
}

/* The first leader of all: it has answered a handshake before anything else proves that it hears this server. */
TEST(test_session_that_a_leader_has_just_opened_is_kept)
{
	p->now_ms = 1000000;
	p->contact_ms = 0;
	struct zk_client *c = zk_new(p, 0);
	c->timeout_ms = 6000;
	zk_open(c);
	inproc_settle(p);
	inproc_advance(p, 2000);
	zk_ping(c);
	inproc_io(p, 0);
	ck_told(c, "OPEN\n-2 OK\n");
	inproc_advance(p, 1);
	inproc_io(p, 0);
	ck_told(c, "CLOSED\n");
	zk_free(c);
}

/* Taken out of its ensemble, or with another state than the others. */
TEST(test_server_that_may_vouch_for_nobody_lets_all_go_at_once)
{
	p->contact_ms = p->now_ms;
	struct zk_client *a = session_of(30000);
	p->contact_ms = -1;
	zk_ping(a);
	inproc_io(p, 0);
	ck_told(a, "CLOSED\n");
	zk_free(a);
}

TEST(test_clients_stay_when_there_is_a_leader_again)
{
	struct zk_client *c = session_of(6000);
	p->contact_ms = p->now_ms;
	for (int i = 0; i < 10; i++) {
		inproc_advance(p, 1900);
		zk_ping(c);
		inproc_io(p, 0);
		ck_told(c, "-2 OK\n");
		p->contact_ms = p->now_ms;
	}
	zk_free(c);
}

TEST(test_handshake_waits_for_a_leader_for_a_second, .to = 2)
{
	struct zk_client *c = zk_new(p, 0);
	p->contact_ms = p->now_ms - 60000;
	inproc_settle(p);
	zk_open(c);
	inproc_io(p, 0);
	inproc_advance(p, 1000);
	inproc_io(p, 0);
	ck_told(c, "");
	if (_i == 0) {
		p->contact_ms = p->now_ms;
		inproc_settle(p);
		ck_told(c, "OPEN\n");
	} else {
		inproc_advance(p, 1);
		inproc_io(p, 0);
		ck_told(c, "CLOSED\n");
	}
	zk_free(c);
}

TEST(test_handshake_is_proposed_when_there_is_a_leader)
{
	struct zk_client *c = zk_new(p, 0);
	p->leaderless = true;
	zk_open(c);
	inproc_io(p, 0);
	ck_assert_ptr_null(p->core.inbox);
	ck_assert_ptr_null(srv_next_message(p->shards[0]));
	p->leaderless = false;
	inproc_settle(p);
	ck_told(c, "OPEN\n");
	zk_free(c);
}

/* --- read-only mode */

/* Such a server, which has /a; then it loses its leader. */
static void begin_read_only(void)
{
	inproc_free(p);
	p = inproc_new(&(struct inproc_config){ .seed = 1, .read_only_mode = true });
	struct zk_client *c = zk_session(p, 0);
	zk_create(c, "/a", "0", 0);
	inproc_settle(p);
	inproc_hang_up(c->link);
	zk_free(c);
	p->contact_ms = p->now_ms;
	p->leaderless = true;
}

static struct zk_client *reader(void)
{
	struct zk_client *c = zk_new(p, 0);
	c->may_read_only = true;
	zk_open(c);
	inproc_io(p, 0);
	return c;
}

TEST(test_reads_without_a_leader)
{
	begin_read_only();
	struct zk_client *c = reader();
	inproc_advance(p, 1000);
	inproc_io(p, 0);
	ck_told(c, ""); /* there may be an election */
	inproc_advance(p, 1);
	inproc_io(p, 0);
	ck_told(c, "READ-ONLY\n");
	ck_assert_int_ne(c->session_id, 0);
	inproc_advance(p, 60000); /* it needs nobody's word to go on */
	zk_get(c, "/a", true);
	zk_create(c, "/b", "", 0);
	zk_sync(c, "/");
	zk_ping(c);
	inproc_io(p, 0);
	ck_told(c, "1 OK \"0\"\n2 NOT_READ_ONLY\n3 NOT_READ_ONLY\n-2 OK\n");
	struct zk_client *later = zk_new(p, 0);
	later->may_read_only = true;
	zk_open(later);
	zk_get(later, "/a", false);
	inproc_io(p, 0);
	ck_told(later, "READ-ONLY\n1 OK \"0\"\n"); /* at once */
	ck_assert_int_ne(later->session_id, c->session_id);
	zk_close(later);
	inproc_io(p, 0);
	ck_told(later, "2 OK\nCLOSED\n");
	ck_assert_ptr_null(srv_next_message(p->shards[0]));
	p->leaderless = false;
	p->contact_ms = p->now_ms;
	inproc_io(p, 0);
	ck_told(c, "CLOSED\n"); /* its next connection can write */
	zk_free(c);
	zk_free(later);
}

/* It reads under its own name, and has its session back when there is a leader. */
TEST(test_reader_with_a_session)
{
	begin_read_only();
	p->leaderless = false;
	struct zk_client *owner = zk_session(p, 0), *c = zk_new(p, 0), *wrong = zk_new(p, 0);
	inproc_hang_up(owner->link);
	inproc_settle(p);
	p->contact_ms = p->now_ms;
	p->leaderless = true;
	inproc_advance(p, 1001);
	c->may_read_only = wrong->may_read_only = true;
	zk_attach(c, owner);
	zk_get(c, "/a", false);
	zk_create(c, "/b", "", 0);
	inproc_io(p, 0);
	ck_told(c, "READ-ONLY\n1 OK \"0\"\n2 NOT_READ_ONLY\n");
	ck_assert_int_eq(c->session_id, owner->session_id);
	ck_assert_ptr_null(srv_next_message(p->shards[0]));
	struct zk_client other = *owner;
	other.passwd[0] ^= 1;
	zk_attach(wrong, &other);
	inproc_io(p, 0);
	ck_told(wrong, "CLOSED\n"); /* this server cannot say that it has ended */
	p->leaderless = false;
	p->contact_ms = p->now_ms;
	inproc_io(p, 0);
	ck_told(c, "CLOSED\n");
	zk_reconnect(c, p, 0);
	zk_attach(c, owner);
	inproc_settle(p);
	ck_told(c, "OPEN\n");
	ck_assert_int_eq(c->session_id, owner->session_id);
	zk_free(owner);
	zk_free(wrong);
	zk_free(c);
}

/* For whoever reads, time goes forward: another server showed it something newer. */
TEST(test_reader_that_has_seen_more_than_this_server_is_sent_away)
{
	begin_read_only();
	p->leaderless = false;
	struct zk_client *owner = zk_session(p, 0);
	inproc_hang_up(owner->link);
	inproc_settle(p);
	p->contact_ms = p->now_ms;
	p->leaderless = true;
	inproc_advance(p, 1001);
	int64_t newest = (int64_t)node_applied_index(p->node);
	for (int with_session = 0; with_session < 2; with_session++)
		for (int ahead = 0; ahead < 2; ahead++) {
			struct zk_client *c = zk_new(p, 0);
			c->may_read_only = true;
			c->seen_zxid = newest + ahead;
			if (with_session)
				zk_attach(c, owner);
			else
				zk_open(c);
			inproc_io(p, 0);
			ck_told(c, ahead ? "CLOSED\n" : "READ-ONLY\n");
			zk_free(c);
		}
	zk_free(owner);
}

/* What was made for a connection alone is gone with it, and its client is told so; numbered writes take the log. */
TEST(test_reader_whose_session_cannot_be_had)
{
	begin_read_only();
	p->leaderless = false;
	struct zk_client *numbered = zk_new(p, 0);
	numbered->extended = true;
	zk_open(numbered);
	inproc_settle(p);
	ck_told(numbered, "OPEN\n");
	inproc_hang_up(numbered->link);
	inproc_settle(p);
	p->contact_ms = p->now_ms;
	p->leaderless = true;
	inproc_advance(p, 1001);
	struct zk_client *c = reader();
	ck_told(c, "READ-ONLY\n");
	inproc_hang_up(c->link);
	zk_reconnect(c, p, 0);
	zk_attach(c, c);
	inproc_io(p, 0);
	ck_told(c, "EXPIRED\nCLOSED\n");
	zk_reconnect(numbered, p, 0);
	numbered->may_read_only = true;
	zk_attach(numbered, numbered);
	inproc_io(p, 0);
	inproc_advance(p, 1001);
	inproc_io(p, 0);
	ck_told(numbered, "CLOSED\n");
	zk_free(c);
	zk_free(numbered);
}

/* What was to open its session went to a leader that is gone. */
TEST(test_reader_whose_session_was_on_its_way)
{
	begin_read_only();
	p->leaderless = false;
	struct zk_client *c = reader();
	ck_assert_ptr_nonnull(p->core.inbox);
	p->leaderless = true;
	inproc_advance(p, 1001);
	inproc_io(p, 0);
	ck_told(c, "READ-ONLY\n");
	zk_get(c, "/a", false);
	inproc_settle(p); /* there it comes after all, and is closed */
	ck_told(c, "1 OK \"0\"\n");
	ck_assert_uint_eq(sessions(), 1);
	zk_free(c);
}

TEST(test_nobody_reads_what_may_be_wrong)
{
	begin_read_only();
	inproc_advance(p, 5000);
	struct zk_client *c = reader(), *later;
	ck_told(c, "READ-ONLY\n");
	p->may_read = false;
	zk_get(c, "/a", false);
	inproc_io(p, 0);
	ck_told(c, "CLOSED\n");
	later = reader();
	inproc_advance(p, 1001);
	inproc_io(p, 0);
	ck_told(later, "CLOSED\n");
	zk_free(c);
	zk_free(later);
}

TEST(test_who_may_not_read_without_a_leader)
{
	begin_read_only();
	struct zk_client *writer = zk_new(p, 0), *old = zk_new(p, 0), *thief = zk_new(p, 0);
	inproc_advance(p, 5000);
	zk_open(writer);
	old->may_read_only = thief->may_read_only = true;
	thief->session_id = 77; /* only a leader knows what became of it */
	zk_attach(old, thief);
	inproc_io(p, 0);
	inproc_advance(p, 1001);
	inproc_io(p, 0);
	ck_told(writer, "CLOSED\n");
	ck_told(old, "CLOSED\n");
	zk_free(writer);
	zk_free(old);
	zk_free(thief);
}

/* --- results that come late, or twice */

TEST(test_session_that_nobody_waits_for_any_more_is_closed)
{
	struct zk_client *c = zk_new(p, 0);
	zk_open(c);
	inproc_io(p, 0);
	inproc_hang_up(c->link);
	inproc_core(p);
	inproc_sync(p);
	ck_assert_uint_eq(sessions(), 1);
	inproc_settle(p);
	ck_assert_uint_eq(sessions(), 0);
	zk_free(c);
}

TEST(test_session_that_was_attached_to_in_vain_lives_on)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_new(p, 0);
	zk_attach(b, a);
	inproc_io(p, 0);
	inproc_hang_up(b->link);
	inproc_settle(p);
	ck_assert_uint_eq(sessions(), 1);
	zk_free(a);
	zk_free(b);
}

/* Its entry was sent again after a change of leader, and both are in the log. */
TEST(test_second_session_of_one_handshake_is_closed)
{
	struct zk_client *c = zk_new(p, 0);
	struct feed_batch b;
	zk_open(c);
	inproc_io(p, 0);
	inproc_core(p);
	inproc_sync(p);
	struct result first = inproc_last_batch(p)->results[0].v[0];
	inproc_settle(p);
	ck_told(c, "OPEN\n");
	feed_init(&b);
	struct result *second = feed_result(&b,
		(struct feed_origin){ .shard = 0, .conn = first.conn }, RESULT_SESSION,
		first.zxid + 1);
	second->session = first.session;
	second->session.id = first.session.id + 1;
	b.last_zxid = first.zxid + 1;
	ck_assert(srv_feed(p->shards[0], &b));
	struct srv_message *m = srv_next_message(p->shards[0]);
	ck_assert_int_eq(m->kind, SRV_PROPOSALS);
	srv_message_free(m);
	ck_told(c, "");
	ck_assert_ptr_nonnull(c->link->conn);
	ck_assert_uint_eq(sessions(), 1);
	feed_done(&b);
	zk_free(c);
}

/* --- sessions that end, and states that are replaced, under connections that are well */

/* Shard 0 is told of that, as if it had happened now. */
static void tell(enum change_kind kind, const struct zk_client *whose)
{
	struct feed_batch b;
	feed_init(&b);
	b.last_zxid = (int64_t)node_applied_index(p->node);
	struct change *ch = feed_change(&b);
	ch->kind = kind;
	ch->zxid = b.last_zxid;
	if (whose != NULL)
		ch->session = (struct change_session){ .id = whose->session_id };
	ck_assert(srv_feed(p->shards[0], &b));
	feed_done(&b);
	inproc_settle(p);
}

/* The leader had not heard of it in time, whatever this server thinks. */
TEST(test_connection_of_a_session_that_has_expired_is_closed)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 0);
	tell(CHANGE_SESSION_CLOSED, a);
	ck_told(a, "CLOSED\n");
	zk_get(b, "/", false);
	inproc_settle(p);
	ck_told(b, "1 OK \"\"\n");
	zk_free(a);
	zk_free(b);
}

/* Nobody can say what became of their writes and watches: they come again, and keep their sessions. */
TEST(test_all_clients_come_again_when_the_state_was_replaced)
{
	struct zk_client *a = zk_session(p, 0), *b = zk_session(p, 0), *again = zk_new(p, 0);
	zk_get(a, "/", true);
	inproc_settle(p);
	zk_told(a);
	zk_create(b, "/on-its-way", "", 0);
	tell(CHANGE_REPLACED, NULL);
	ck_told(a, "CLOSED\n");
	ck_told(b, "CLOSED\n");
	struct srv_stats st;
	srv_stats(p->shards[0], &st);
	ck_assert_uint_eq(st.connections, 1);
	ck_assert_uint_eq(st.watches, 0);
	zk_attach(again, a);
	inproc_settle(p);
	ck_told(again, "OPEN\n");
	zk_free(a);
	zk_free(b);
	zk_free(again);
}
