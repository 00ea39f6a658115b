/* How a shard admits requests about keyspaces: who may send them, its carrier, and fairness. */
#include "tests/unit/server/keys_fixture.h"

static uint64_t sessions(void)
{
	struct state_counts counts;
	state_counts(node_state(p->node), &counts);
	return counts.sessions;
}

/* Turns of the shard alone: what it proposes stays in flight. */
static uint64_t in_flight_after_iterations(void)
{
	while (inproc_io(p, 0))
		continue;
	return shard_stats().outstanding;
}

TEST_CASE("all", .setup = keys_begin, .teardown = keys_end);

TEST(test_writes_are_pipelined_and_answered_in_order)
{
	put("/k", "0");
	struct keys_client *other = caller("other", ANN);
	for (int i = 0; i < 3; i++) {
		keys_send_put(ann, "/k", "ann");
		keys_send_put(other, "/o", "other"); /* leaves gaps in the carrier's numbers */
	}
	keys_send_put(ann, "", "refused before the log");
	keys_send_range(ann, &(struct keys_range){ .span = keys_span_of("/k", NULL) });
	keys_send_put(ann, "/k", "after the read");
	ck_assert_uint_eq(in_flight_after_iterations(), 6);
	ck_heard(ann, "OK\nOK\nOK\nEMPTY_KEY\nOK /k=ann of 1\nOK\n");
	ck_heard(other, "OK\nOK\nOK\n");
}

TEST(test_what_cannot_succeed_does_not_enter_the_log)
{
	put("/k", "0");
	size_t entries = p->log_count;
	keys_send_put(ann, "", "x");
	keys_send(ann, WIRE_OP_PANDO_KEYS_WRITE, rt_slice_str("junk"));
	ann->space.root = rt_slice_str("no/path");
	keys_send_put(ann, "/k", "x");
	ck_heard(ann, "EMPTY_KEY\nMARSHALLING_ERROR\nMARSHALLING_ERROR\n");
	ck_assert_uint_eq(p->log_count, entries);
}

TEST(test_the_carrier_lasts_while_it_is_used)
{
	ck_assert_str_eq(range(ann, (struct keys_range){ .span = ALL_KEYS }), "OK of 0\n");
	ck_assert_uint_eq(sessions(), 0);
	for (int i = 0; i < 6; i++) {
		put("/k", "x");
		inproc_live(p, 20000);
		ck_assert_uint_eq(sessions(), 1);
	}
	inproc_live(p, 90000);
	ck_assert_uint_eq(sessions(), 0);
	ck_assert_msg(inproc_take(p, 0, SRV_NOTICE) == NULL, "it did not end quietly");
	put("/k", "y");
}

TEST(test_writes_outlast_an_election_and_the_limit_of_sessions)
{
	p->budget.sessions = 0;
	p->leaderless = true;
	p->contact_ms = p->now_ms;
	keys_send_put(ann, "/k", "x");
	inproc_live(p, 2500); /* longer than a handshake waits */
	ck_heard(ann, "");
	p->leaderless = false;
	p->contact_ms = INT64_MAX;
	ck_heard(ann, "OK\n");
}

TEST(test_a_socket_may_only_open_a_keyspace)
{
	struct zk_client *c = zk_session(p, 0);
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, keys_open_request, { ann->space, 1000 });
	for (int32_t op = WIRE_OP_PANDO_KEYS_READ; op <= WIRE_OP_PANDO_KEYS_ATTRIBUTES; op++) {
		struct zk_reply reply;
		zk_send(c, op, make_slice(&body));
		inproc_settle(p);
		ck_assert(zk_next(c, &reply));
		ck_assert_int_eq(
			reply.err, op == WIRE_OP_PANDO_KEYS_OPEN ? ZK_OK : ZK_UNIMPLEMENTED);
	}
	ck_assert_int_gt(put("/k", "x"), 1000);
	rt_buf_done(&body);
	zk_free(c);
}

TEST(test_frames_do_not_depend_on_jute_maxbuffer)
{
	keys_begin_with(
		(struct inproc_config){ .frame_bytes = 1024, .reply_bytes = 2048, .random = true });
	char *value = rt_calloc(1, KEYS_REQUEST_BYTES + 1);
	memset(value, 'x', 1572864);
	struct keys_client *watcher = caller("watcher", ANN);
	keys_send_watch(watcher, 1, ALL_KEYS, 0, KEYS_WATCH_FLAG_PREVIOUS);
	ck_heard(watcher, "OK\n");
	put("/k", value);
	put("/k", value);
	ck_assert_str_eq(
		range(ann, (struct keys_range){ .span = ALL_KEYS }), "OK /k=<1572864> of 1\n");
	ck_heard(watcher, "w1: /k=<1572864>\nw1: /k=<1572864>(<1572864>)\n");

	keys_send(watcher, WIRE_OP_GET_DATA, rt_slice_of(value, 2000));
	ck_heard(watcher, "CLOSED\n");
	memset(value, 'x', KEYS_REQUEST_BYTES);
	keys_send_put(ann, "/k", value);
	ck_heard(ann, "CLOSED\n");
	rt_free(value);
}

TEST(test_a_clients_connections_share_one_allowance)
{
	put("/k", "0");
	p->given.throttle_writes = true;
	for (uint32_t i = 0; i < 2 * LIMIT_ALLOWANCE_WRITES; i++)
		keys_send_put(caller("one client", ANN), "/k", "x");
	ck_assert_uint_eq(in_flight_after_iterations(), LIMIT_ALLOWANCE_WRITES);
	/* It is flooding now, so the next allowance goes to another. */
	keys_send_put(ann, "/k", "quiet");
	ck_heard(ann, "OK\n");
	ck_heard(callers[1], "");
	p->given.throttle_writes = false;
	ck_heard(callers[1], "OK\n");
}

TEST(test_a_clients_connections_share_one_turn)
{
	enum { CONNECTIONS = 4, WRITES = 300 };
	keys_begin_with((struct inproc_config){ .writes_in_flight_all = 32 });
	put("/k", "0");
	struct keys_client *many[CONNECTIONS];
	for (int i = 0; i < CONNECTIONS; i++)
		many[i] = caller("many", ANN);
	for (int i = 0; i < WRITES; i++) {
		keys_send_put(ann, "/k", "x");
		for (int k = 0; k < CONNECTIONS; k++)
			keys_send_put(many[k], "/m", "x");
	}
	(void)heard(ann);
	int64_t done_revision = ann->last.header.revision;
	int meanwhile = 0;
	for (int k = 0; k < CONNECTIONS; k++)
		for (struct keys_reply reply; keys_next(many[k], &reply);)
			meanwhile += reply.header.revision < done_revision;
	ck_assert_int_gt(meanwhile, WRITES / 2);
	ck_assert_int_lt(meanwhile, 2 * WRITES);
}

TEST(test_nothing_holds_a_renewal_back)
{
	struct keys_client *eve = caller("eve", EVE), *renewer = caller("eve", EVE);
	keys_send_grant(ann, 7, 60000);
	ck_heard(ann, "OK\n");
	set_policy("grant app rwcda /etcd\nlimit app requests 1\n");
	for (int i = 0; i < 50; i++)
		keys_send_put(eve, "/k", "x");
	inproc_settle(p);
	ck_assert_uint_lt(strlen(keys_received(eve)), 5 * strlen("OK\n"));

	p->given.stop_writes = true;
	p->given.throttle_writes = true;
	p->given.refuse_growth = true;
	p->given.memory = (struct srv_memory){ .full = true };
	p->given.audit_pressure = AUDIT_BEHIND;
	for (int i = 0; i < 4; i++)
		keys_send_number(renewer, WIRE_OP_PANDO_KEYS_RENEW, 7);
	ck_assert_uint_eq(in_flight_after_iterations(), 0);
	ck_heard(renewer, "OK\nOK\nOK\nOK\n");
	keys_send_put(ann, "/k", "x");
	ck_heard(ann, "SYSTEM_ERROR\n");
}

TEST(test_a_lease_is_replaced_while_its_renewals_wait)
{
	struct keys_client *renewer = caller("renewer", ANN);
	keys_send_grant(ann, 7, 60000);
	ck_heard(ann, "OK\n");
	ann->space.flags |= KEYS_SPACE_FLAG_SMALL;
	keys_send_number(ann, WIRE_OP_PANDO_KEYS_REVOKE, 7);
	keys_send_grant(ann, 7, 1000);
	for (int i = 0; i < 3; i++)
		keys_send_number(renewer, WIRE_OP_PANDO_KEYS_RENEW, 7);
	ck_assert_uint_eq(in_flight_after_iterations(), 2);
	ck_heard(renewer, "OK\nOK\nOK\n");
}

TEST(test_a_ports_pipelined_renewals_share_one_query)
{
	struct keys_client *renewer = caller("renewer", ANN);
	struct srv *s = p->shards[0];
	keys_send_grant(ann, 7, 60000);
	ck_heard(ann, "OK\n");
	for (int i = 0; i < 50; i++) {
		struct rt_buf *frame = &renewer->link->to_server;
		keys_send_number(renewer, WIRE_OP_PANDO_KEYS_RENEW, 7);
		srv_input_frame(s, renewer->link->conn, rt_blob_new(make_slice(frame)));
		rt_buf_clear(frame);
	}
	srv_work(s, NULL);
	srv_work(s, node_state(p->node));
	struct srv_message *m = srv_next_message(s);
	ck_assert_int_eq(m->kind, SRV_LEASES);
	ck_assert_uint_eq(m->leases->count, 50);
	srv_message_free(m);
}

TEST(test_a_server_without_keyspaces_has_no_window)
{
	struct zk_client *c = zk_session(p, 0);
	zk_create(c, "/a", "x", 0);
	inproc_settle(p);
	ck_assert_ptr_null(p->key_history->spaces);
	zk_free(c);
}
