/* The decisions of common/policy/access.h, without a server. */
#include <stdcountof.h>

#include "tests/unit/unit.h"

#include "common/policy/access.h"
#include "common/policy/accounts.h"
#include "common/text/key_path.h"
#include "tests/lib/c/make.h"

#define S rt_slice_str

enum {
	ANN = 1,
	BOB = 2,
	CERTIFIED = 4,
	SASL_SUPER = 8,
	NEAR = 16,
	LOCAL = 32,
	ACCOUNT = 64,
	SUPER = 128,
	ROLE = 256
};
static const char *const identities[][2] = { { "sasl", "ann" }, { "sasl", "bob" },
	{ "x509", "super" }, { "sasl", "super" }, { "ip", "10.0.0.1" }, { "ip", "local" },
	{ ACCOUNT_SCHEME, "eve:1" }, { POLICY_SUPER, "" } };
static struct make_list list;
static struct policy *policy;

static void teardown(void)
{
	rt_buf_done(&list.bytes);
	policy_free(policy);
}

/* Valid until the next call. */
static struct rt_vec identities_of(unsigned set)
{
	rt_buf_done(&list.bytes);
	make_list_init(&list);
	for (size_t i = 0; i < countof(identities); i++)
		if (set >> i & 1)
			make_identity(&list, S(identities[i][0]), S(identities[i][1]));
	return make_vec(&list);
}

TEST_CASE("access", .teardown = teardown);

static const struct {
	const char *scheme, *id;
	unsigned admits; /* besides the super user */
} entries[] = { { "world", "anyone", ~0u }, { "world", "ann", 0 }, { "x509", "anyone", 0 },
	{ "sasl", "ann", ANN | SASL_SUPER }, { "sasl", "10.0.0.1", SASL_SUPER },
	{ "same-initial", "ann", 0 }, { "x509", "super", CERTIFIED }, { "ip", "10.0.0.0/8", NEAR },
	{ "ip", "10.0.0.2", 0 }, { "ip", "0.0.0.0/0", NEAR }, { "ip", "local", LOCAL },
	{ POLICY_ROLE_SCHEME, POLICY_ANY_ROLE, ROLE } };

/* Each ACL gives READ by one entry and WRITE by the next. A memo changes no verdict, and is charged once for each. */
TEST(test_every_caller_meets_every_kind_of_entry)
{
	struct make_list acls[countof(entries)];
	struct acl_memo memo = { 0 };
	uint64_t work_bytes = 0, expected_bytes = 0;
	for (size_t i = 0; i < countof(entries); i++) {
		size_t next = (i + 1) % countof(entries);
		make_list_init(&acls[i]);
		make_acl(&acls[i], WIRE_PERM_READ, S(entries[i].scheme), S(entries[i].id));
		make_acl(&acls[i], WIRE_PERM_WRITE, S(entries[next].scheme), S(entries[next].id));
	}
	for (unsigned set = 0; set < 4 * ROLE; set++) {
		struct access_caller who = caller_of(identities_of(set));
		who.number =
			set %
			SUPER; /* a connection that has become the super user keeps its number */
		struct access plain = {
			.caller = &who, .matches_any_role = set & ROLE, .work_bytes = &work_bytes
		};
		plain.roles = POLICY_ALLOWED;
		struct access remembered = plain;
		remembered.memo = &memo;
		for (size_t i = 0; i < 2 * countof(entries); i++) {
			const struct access_acl acl = { .entries = make_slice(&acls[i / 2].bytes) };
			uint32_t right = i % 2 ? WIRE_PERM_WRITE : WIRE_PERM_READ;
			bool admitted = (set | 2 * ROLE) &
					(entries[(i + 1) / 2 % countof(entries)].admits | SUPER);
			ASSERT(access_decide(&plain, right, acl) == admitted &&
				access_decide(&remembered, right, acl) == admitted);
			expected_bytes += acl.entries.len + who.identities.bytes;
		}
		ASSERT(access_decide(&plain, WIRE_PERM_READ, (struct access_acl){ 0 }) ==
			who.is_super);
		ASSERT(access_decide(
			&plain, WIRE_PERM_READ, access_readers((struct rt_slice){ 0 })));
	}
	ck_assert(work_bytes == expected_bytes && memo.checked_bytes == expected_bytes / 2);
	acl_memo_clear(&memo);
	for (size_t i = 0; i < countof(entries); i++)
		rt_buf_done(&acls[i].bytes);
}

TEST(test_special_nodes_and_roles)
{
	policy = policy_parse(
		S("mode enforce\nbind all sasl:bob\ngrant all rm /\n"
		  "bind decrypt.a sasl:ann\nbind decrypt.a ip:10.0.0.0/8\ngrant decrypt.a r /a\ngrant decrypt.a w /b\n"
		  "bind decrypted sasl:super\ngrant decrypted r /a/x\n"),
		NULL);
	ck_assert_ptr_nonnull(policy);
	for (unsigned set = 0; set < ROLE; set++) {
		struct access_caller who = caller_of(identities_of(set));
		caller_assign_roles(&who, policy);
		bool has_role = set & (ANN | BOB | NEAR | SASL_SUPER),
		     reads_all = set & (BOB | SUPER);
#define MAY(has_accounts, right, path)                                                             \
	(access_begin_read(&who, has_accounts, right, S(path)).roles == POLICY_ALLOWED)
		ASSERT(MAY(true, WIRE_PERM_READ, POLICY_PATH) == who.is_super);
		ASSERT(policy_find_grant(policy, &who.roles, WIRE_PERM_READ, S(POLICY_PATH)) ==
			NULL);
		ASSERT(MAY(true, WIRE_PERM_READ, ACCOUNTS_PATH) == who.is_super);
		ASSERT(MAY(false, WIRE_PERM_READ, ACCOUNTS_PATH) == reads_all &&
			MAY(true, WIRE_PERM_READ, "/c") == reads_all);
		bool lists_keyspaces = reads_all || (has_role && set & ACCOUNT);
		ASSERT(MAY(true, WIRE_PERM_READ, KEYSPACES_PATH) == lists_keyspaces);
		ASSERT(MAY(true, POLICY_LOOKUP, KEYSPACES_PATH "/a") == lists_keyspaces);
		ASSERT(MAY(true, WIRE_PERM_ADMIN, KEYSPACES_PATH) == who.is_super);
		ASSERT(MAY(true, POLICY_LOOKUP, "/zookeeper/config") == (has_role || who.is_super));
		ASSERT(MAY(true, WIRE_PERM_WRITE, "/zookeeper/config") == who.is_super);
		ASSERT(MAY(true, POLICY_WRITE_WITHIN, "/") == ((set & (ANN | NEAR | SUPER)) != 0));
		ASSERT((access_to_monitor(policy, who.identities) == POLICY_ALLOWED) == reads_all);
		ASSERT(who.is_super || access_reaches(policy, who.identities, S("")) == has_role);
		ASSERT(access_may_decrypt(policy, who.identities, S("/a/x")) ==
			((set & (ANN | SUPER)) != 0));
		ASSERT(access_may_decrypt(policy, who.identities, S("/b")) == who.is_super);
		ASSERT(access_may_decrypt(NULL, who.identities, S("/a")) == who.is_super);
	}
}
