/* The table of ACLs: what it takes from a state file, and the limits on what a request may add. */
#include <stdcountof.h>

#include "tests/unit/unit.h"

#include "daemon/core/state/state_txn.h"
#include "tests/lib/c/make.h"

#define S rt_slice_str

static struct state *s;
static struct rt_buf row = { .max = SIZE_MAX };

static void teardown(void)
{
	state_free(s);
	rt_buf_done(&row);
}

static bool load_list(uint32_t number, int32_t count, struct rt_vec entries)
{
	rt_buf_clear(&row);
	rt_store32(rt_buf_grow(&row, 4), (uint32_t)count);
	rt_buf_put(&row, entries.p, entries.bytes);
	return acl_load(s, number, make_slice(&row));
}

TEST_CASE("acls", .teardown = teardown);

TEST(test_a_corrupt_list_is_not_loaded)
{
	const struct rt_vec open = make_open_acl(), none = { .p = open.p };
	s = state_new_empty(1);
	ck_assert(!load_list(3, 2, open) && !load_list(3, 0, none) && !load_list(0, 1, open));
	ck_assert(!load_list((1u << 28) + 1, 1, open));
	rt_buf_char(&row, 0);
	ck_assert(!acl_load(s, 3, make_slice(&row)));
	ck_assert(load_list(64, 1, open) && !load_list(64, 1, open) && s->acls.cap > 64);
}

TEST(test_marked_nodes_must_parse_when_they_are_loaded, .to = 8)
{
	const bool is_policy = _i & 1, is_marked = _i & 2, is_valid = _i & 4;
	const struct disk_nodes nodes[] = { { .id = 1, .name = S(""), .acl = 1 },
		{ .id = 2, .parent = 1, .name = S("zookeeper"), .acl = 1 },
		{ .id = 3, .parent = 2, .name = S("config"), .acl = 2 },
		{ .id = 4, .parent = 2, .name = S("quota"), .acl = 3 },
		{ .id = 5,
			.parent = 2,
			.name = S(is_policy ? "access" : "accounts"),
			.acl = is_marked ? 3 : 1,
			.data = S(!is_valid   ? "nonsense"
				  : is_policy ? "mode enforce\n"
					      : "mode required\n") } };
	s = state_new_empty(1);
	for (uint32_t number = 1; number <= 3; number++)
		ck_assert(
			load_list(number, 1, number < 3 ? make_open_acl() : access_marking_acl()));
	for (size_t i = 0; i < countof(nodes); i++)
		ck_assert(state_load_node(s, &nodes[i]));
	ck_assert(state_loaded(s, 50, 100, state_digest(s)) == (is_valid || !is_marked));
	ck_assert((is_policy ? s->policy != NULL : s->accounts != NULL) == (is_valid && is_marked));
}

/* `auth` stands for one long identity. Either the list or the request's budget is full, or one byte over. */
TEST(test_byte_limits_are_exact_and_begin_with_their_level, .to = 8)
{
	static const char name[WIRE_ACL_BYTES_MAX];
	const bool is_over = _i & 1, of_budget = _i & 2, is_old = _i & 4;
	const uint32_t bytes = WIRE_ACL_BYTES_MAX + (is_over && !of_budget);
	struct make_list acl = { .bytes.max = SIZE_MAX }, ids = acl;
	struct feed_batch fb;
	uint8_t note = COST_WITHIN_LIMITS;
	s = state_new(1);
	feed_init(&fb);
	make_identity(&ids, S("sasl"), rt_slice_of(name, bytes - 16));
	make_acl(&acl, WIRE_PERM_READ, S("auth"), S(""));
	make_acl(&acl, WIRE_PERM_READ, S("auth"), S("")); /* which costs nothing more */
	struct access_caller who = caller_of(make_vec(&ids));
	struct op_context c = { .s = s,
		.fb = &fb,
		.caller = &who,
		.level = DISK_COST_LEVEL - is_old,
		.limit_note = &note };
	struct txn_budget budget = { .auth_bytes = of_budget ? WIRE_AUTH_BYTES_MAX - bytes + is_over
							     : 0 };
	c.budget = &budget;
	const uint64_t memory = s->counts.acl_bytes;
	uint32_t number = acl_intern_request(&c, make_vec(&acl));
	ck_assert((number == 0) == (is_over && !is_old) && fb.lists_refused == 0);
	ck_assert_int_eq(note, number != 0 ? COST_WITHIN_LIMITS
			       : of_budget ? COST_AUTH_BYTES
					   : COST_ACL_BYTES);
	ck_assert(fb.expanded_bytes == bytes &&
		  acl_auth_bytes(make_vec(&acl), who.identities) == bytes);
	ck_assert_uint_eq(acl_auth_bytes(make_open_acl(), who.identities), 0);
	if (number != 0) {
		ck_assert(s->counts.acl_bytes > memory + bytes &&
			  s->counts.acl_bytes < memory + 2 * bytes);
		acl_charge_readers(&c, number);
		c.budget = NULL;
		acl_charge_readers(&c, number);
		ck_assert(budget.acls.checked_bytes > bytes && fb.expanded_bytes == 2 * bytes);
		acl_unref(s, number);
	}
	ck_assert_uint_eq(s->counts.acl_bytes, memory);
	acl_memo_clear(&budget.acls);
	rt_buf_done(&acl.bytes);
	rt_buf_done(&ids.bytes);
	feed_done(&fb);
}
