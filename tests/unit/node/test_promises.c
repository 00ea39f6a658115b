/* Each answer promises a client its session for a whole timeout. The leader keeps the promises of a member that it
 * cannot ask, whatever suggests that this member is dead. */
#include "tests/unit/unit.h"

#include "daemon/core/state/view.h"
#include "tests/lib/c/inproc_ensemble.h"
#include "tests/lib/c/inproc_int.h"
#include "tests/lib/c/zk_client.h"

#define STEP_MS 10

static struct ensemble e;
static struct ensemble_server *leader, *follower;
static struct inproc *predecessor; /* runs on outside the ensemble; or NULL */
static struct zk_client *holder;
static int64_t promised_ms; /* all clocks agree here */

static int64_t now_ms(void) { return leader->process->now_ms; }

static void set_up(void)
{
	ensemble_init(&e, 3, 0);
	leader = &e.servers[ensemble_leader(&e)];
	follower = &e.servers[leader->id % 3 + 1];
	predecessor = NULL;
	holder = zk_new(follower->process, 0);
	zk_open(holder);
	ensemble_settle(&e);
	ck_assert_str_eq(zk_told(holder), "OPEN\n");
	zk_create(holder, "/held", "", WIRE_CREATE_MODE_EPHEMERAL);
	ensemble_live(&e, holder->timeout_ms / 2);
	(void)zk_told(holder);
}

static void tear_down(void)
{
	zk_free(holder);
	if (predecessor != NULL)
		inproc_free(predecessor);
	ensemble_done(&e);
}

static bool is_held(void)
{
	return state_find(node_state(leader->process->node), rt_slice_str("/held")) != NULL;
}

/* The holder pings for as long as it is answered. */
static void live(int64_t for_ms)
{
	for (struct zk_reply reply; for_ms > 0 && is_held(); for_ms -= STEP_MS) {
		int64_t sent_ms = now_ms();
		if (holder->link->conn != NULL)
			zk_ping(holder);
		ensemble_live(&e, STEP_MS);
		if (predecessor != NULL) {
			predecessor->now_ms = now_ms();
			(void)inproc_io(predecessor, 0);
		}
		if (zk_next(holder, &reply))
			promised_ms = sent_ms + holder->timeout_ms;
	}
}

static void check_promise_is_kept(void)
{
	int64_t from_ms = now_ms();
	live(3 * (int64_t)holder->timeout_ms / 2);
	ck_assert_int_gt(promised_ms, from_ms + holder->timeout_ms); /* it did go on answering */
	ck_assert(!is_held());
	ck_assert_int_ge(now_ms(), promised_ms);
}

static void replace_follower(void)
{
	predecessor = follower->process;
	follower->process = inproc_new(&predecessor->config);
	follower->process->now_ms = now_ms();
	follower->process->damaged = true;
	inproc_start(follower->process);
	inproc_step(leader->process, &(struct node_event){ .kind = NODE_MET,
					     .peer = follower->id,
					     .folder_id = follower->process->folder_id,
					     .caller_life = 2 });
	live(300);
}

TEST_CASE("expiry", .setup = set_up, .teardown = tear_down);

TEST(test_a_refused_connection_hastens_no_expiry)
{
	follower->deaf = true;
	live(STEP_MS);
	inproc_peer(leader->process, NODE_LOST, follower->id, (struct rt_slice){ 0 });
	check_promise_is_kept();
}

TEST(test_a_replacement_does_not_speak_for_its_predecessor)
{
	replace_follower();
	check_promise_is_kept();
}

TEST(test_nor_does_it_as_the_leader)
{
	replace_follower();
	struct ensemble_server *third = &e.servers[follower->id % 3 + 1];
	third->deaf = true;
	live(600);
	inproc_peer(leader->process, NODE_HAND_OVER, 0, (struct rt_slice){ 0 });
	live(STEP_MS);
	third->deaf = false;
	ck_assert_uint_eq(ensemble_leader(&e), follower->id);
	check_promise_is_kept();
}

/* The member takes an answered handshake for contact, although no acknowledgement of its own has got through. */
TEST(test_a_handshake_that_is_a_members_last_word_counts_as_its_contact)
{
	follower->deaf = true;
	live(400);
	struct zk_client *before = holder;
	holder = zk_new(follower->process, 0);
	zk_attach(holder, before);
	zk_free(before);
	ensemble_work(&e);
	follower->deaf = false;
	follower->mute = true;
	ensemble_live(&e, 200);
	ck_assert_str_eq(zk_told(holder), "OPEN\n");
	check_promise_is_kept();
}
