/* Every state of a destination's node under every policy, and every way to cut a small copy into transactions. */
#include "tests/unit/unit.h"

#include <stdcountof.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/copy/copy_plan.h"

struct node {
	bool other_data, other_flags, other_acl, is_held, is_secret, is_outdated;
};

enum { NODES = 64 };

static struct node node_of(unsigned bits)
{
	return (struct node){ bits & 1, bits & 2, bits & 4, bits & 8, bits & 16, bits & 32 };
}

/* The manual's rules, for a node of which all is known. */
static bool is_refused(enum copy_policy policy, struct node n)
{
	bool differs = n.other_data || n.other_flags;
	return policy == KEEP_NOTHING || (n.is_held && (differs || n.other_acl)) ||
	       (differs && n.is_secret) ||
	       (policy == KEEP_SAME && (n.other_acl || (differs && !n.is_outdated)));
}

/* Follows the plan to its end. A check only reads, and stops when it may. */
static enum copy_step follow(enum copy_policy policy, struct node *n, bool is_check)
{
	struct copy_target t = {
		.is_held = n->is_held, .exposes_secret = n->is_secret, .is_outdated = n->is_outdated
	};
	for (int steps = 0; steps < 6; steps++) {
		enum copy_step step = copy_next(policy, &t);
		if (step >= COPY_DONE ||
			(is_check && (step >= COPY_SET_DATA || !copy_may_conflict(policy, &t))))
			return step;
		n->other_data &= step != COPY_SET_DATA;
		n->other_flags &= step != COPY_SET_DATA;
		n->other_acl &= step != COPY_SET_ACL;
		if (step == COPY_READ_DATA || step == COPY_SET_DATA)
			t.data = copy_match_of(!n->other_data);
		if (step == COPY_READ_FLAGS || step == COPY_SET_DATA)
			t.flags = copy_match_of(!n->other_flags);
		if (step == COPY_READ_ACL || step == COPY_SET_ACL)
			t.acl = copy_match_of(!n->other_acl);
		ck_assert(step != COPY_SET_ACL || (!n->other_data && !n->other_flags));
	}
	ck_abort_msg("the plan does not end");
}

TEST(test_a_node_is_refused_untouched_or_made_the_same)
{
	for (enum copy_policy policy = KEEP_NOTHING; policy <= REPLACE; policy++) {
		for (unsigned bits = 0; bits < NODES; bits++) {
			struct node n = node_of(bits), before = n;
			bool refused = is_refused(policy, n);
			ck_assert_int_eq(copy_is_conflict(follow(policy, &n, true)), refused);
			ck_assert_int_eq(copy_is_conflict(follow(policy, &n, false)), refused);
			if (refused)
				ck_assert_mem_eq(&n, &before, sizeof n);
			else
				ck_assert(!n.other_data && !n.other_flags && !n.other_acl);
		}
	}
}

TEST(test_paths)
{
	static const char *const rows[][4] = {
		{ "/a", "/b", "/a", "/b" },
		{ "/a", "/b/c", "/a/x/y", "/b/c/x/y" },
		{ "/a", "/b", "/ab", NULL },
		{ "/a", "/b", "/", NULL },
		{ "/", "/b", "/", "/b" },
		{ "/", "/b", "/x", "/b/x" },
		{ "/a", "/", "/a", "/" },
		{ "/a", "/", "/a/x", "/x" },
	};
	for (size_t i = 0; i < countof(rows); i++) {
		char *place = copy_path(rows[i][0], rows[i][1], rows[i][2]);
		ck_assert_pstr_eq(place, rows[i][3]);
		rt_free(place);
	}
}

static size_t bytes_of(const void *, size_t node, bool is_delete)
{
	return is_delete ? 1 : 2 + node;
}

static void check_transactions(const struct copy_writes *w)
{
	size_t count = copy_write_count(w);
	for (size_t first = 0, end; first < count; first = end) {
		size_t bytes = 0;
		end = copy_transaction_end(w, first);
		for (size_t i = first; i < end; i++)
			bytes += bytes_of(NULL, copy_node_of(w, i), i >= w->nodes);
		ck_assert(end > first && end <= count);
		ck_assert(bytes <= w->budget_bytes || end == first + 1 || w->nodes == 1);
		ck_assert(first >= w->nodes || end <= w->nodes || end == count);
		if (end < count && end != w->nodes)
			ck_assert_uint_gt(
				bytes + bytes_of(NULL, copy_node_of(w, end), end >= w->nodes),
				w->budget_bytes);
		ck_assert(w->nodes > 1 || end == count);
	}
}

TEST(test_transactions_are_full_and_delete_only_what_is_copied)
{
	for (size_t nodes = 1; nodes < 7; nodes++) {
		for (size_t budget = 1; budget < 40; budget++) {
			struct copy_writes w = { nodes, false, budget, bytes_of, NULL };
			check_transactions(&w);
			w.moves = true;
			check_transactions(&w);
			ck_assert_uint_eq(copy_node_of(&w, nodes), nodes - 1);
			ck_assert_uint_eq(copy_node_of(&w, 2 * nodes - 1), 0);
		}
	}
}
