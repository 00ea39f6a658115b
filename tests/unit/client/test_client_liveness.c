/* The rule of liveness in docs/use/guarantees.md, for the client's state machine among simulated addresses: a holder
 * renews its lease if a member is ready for long enough before it must stop. */
#include "tests/unit/unit.h"

#include "schema/runtime/rt_rand.h"
#include "tests/lib/c/client_peer.h"

enum { SEEDS = 3000, ADDRESSES_MAX = 6, SESSION = 7, STEP_MS = 5 };
/* What the rule allows for an address. */
enum { REFUSING_MS = 200, SILENT_MS = 800 };

enum address { MEMBER, REFUSES, UNRESOLVABLE, NOT_SERVING, DEAD, KINDS };

static struct world {
	uint64_t seed;
	int32_t timeout_ms;
	uint32_t count;
	enum address addresses[ADDRESSES_MAX];
	enum address until_ready; /* how the member behaves */
	int64_t ready_ms, round_trip_ms;
	unsigned attempts;
} world;

static void configure(struct cl_config *config)
{
	config->seed = world.seed;
	config->servers = world.count;
	config->session_timeout_ms = world.timeout_ms;
}

static struct peer *disconnected_client(void)
{
	struct peer *p = peer_new(configure);
	peer_accept(p, SESSION, 0);
	cl_lost(p->cl, p->now_ms);
	return p;
}

/* Whether the client reaches the ready member by that time. */
static bool reconnects(struct peer *p, int64_t until_ms)
{
	enum address kind = DEAD;
	int64_t answer_ms = 0;
	for (uint32_t last = 0; p->now_ms <= until_ms; p->now_ms += STEP_MS) {
		cl_tick(p->cl, p->now_ms);
		struct cl_link link = cl_link(p->cl);
		if (link.wanted && link.id != last) {
			last = link.id;
			world.attempts++;
			kind = world.addresses[link.server];
			kind = kind == MEMBER && p->now_ms < world.ready_ms ? world.until_ready
									    : kind;
			answer_ms = p->now_ms + (kind == UNRESOLVABLE ? 0 : world.round_trip_ms);
		}
		if (!link.wanted || kind == DEAD || p->now_ms < answer_ms)
			continue;
		if (kind == MEMBER) {
			peer_accept(p, SESSION, 0);
			return cl_state(p->cl) == PANDO_STATE_RECONNECTED;
		}
		if (kind == NOT_SERVING)
			cl_opened(p->cl, p->now_ms);
		cl_lost(p->cl, p->now_ms);
	}
	return false;
}

TEST_CASE("reconnects");

TEST(test_a_holder_keeps_its_lock_if_a_member_is_ready_for_long_enough)
{
	static const int32_t timeouts_ms[] = { 4000, 10000, 30000, 120000 };
	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		struct rt_rand r;
		rt_rand_seed(&r, seed);
		world = (struct world){ .seed = seed, .timeout_ms = timeouts_ms[seed % 4] };
		world.count = 1 + (uint32_t)rt_rand_below(&r, ADDRESSES_MAX);
		int64_t needed_ms = 0;
		for (uint32_t i = 0; i < world.count; i++) {
			world.addresses[i] = (enum address)(1 + rt_rand_below(&r, KINDS - 1));
			needed_ms += (world.addresses[i] == DEAD ? SILENT_MS : REFUSING_MS) +
				     2 * STEP_MS;
		}
		world.until_ready = world.addresses[0];
		world.addresses[0] = MEMBER;

		struct peer *p = disconnected_client();
		int64_t stop_ms = cl_session_until_ms(p->cl) -
				  (int64_t)rt_rand_below(&r, (uint64_t)world.timeout_ms / 3);
		world.ready_ms = stop_ms - needed_ms;
		ck_assert_msg(
			world.ready_ms < p->now_ms || reconnects(p, stop_ms), "seed %d", (int)seed);
		peer_free(p);
	}
}

TEST(test_a_distant_member_is_reached_within_the_lease)
{
	world = (struct world){ 1, 10000, 3, { DEAD, MEMBER, DEAD }, .round_trip_ms = 700 };
	struct peer *p = disconnected_client();
	ck_assert(reconnects(p, p->now_ms + world.timeout_ms / 2));
	peer_free(p);
}

TEST(test_a_client_hurries_only_while_that_can_save_its_lease)
{
	world = (struct world){ 1, 30000, 3, .addresses = { REFUSES, NOT_SERVING, REFUSES } };
	struct peer *p = disconnected_client();
	ck_assert(!reconnects(p, p->now_ms + 10000));
	ck_assert_uint_lt(world.attempts, 25);
	ck_assert(!reconnects(p, p->now_ms + 20000));
	world.attempts = 0;
	ck_assert(!reconnects(p, p->now_ms + 60000));
	ck_assert_uint_lt(world.attempts, 25);
	peer_free(p);
}
