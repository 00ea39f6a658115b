/* What a caller without permission gets of keys, and what the audit log learns of it. */
#include "daemon/core/state/keys/key_loan.h"
#include "tests/unit/server/keys_fixture.h"

static char audited[200];
static struct keys_client *eve;

static void on_audit(void *arg, const struct audit_event *e)
{
	size_t len = strlen(audited);
	(void)snprintf(audited + len, sizeof audited - len, "%s%s %.*s;",
		e->kind == AUDIT_DENIED ? "" : "dry run: ", e->reason, (int)e->path.len,
		(const char *)e->path.p);
}

static void check_eve(const char *answer, const char *audit)
{
	ck_heard(eve, answer);
	ck_assert_str_eq(audited, audit);
	audited[0] = '\0';
}

static void begin_with(uint8_t dialect)
{
	keys_begin_with((struct inproc_config){ .audit.record = on_audit });
	eve = caller("eve", EVE);
	ann->space = eve->space = (struct keys_space){ rt_slice_str("/k"), dialect, 0 };
}

/* Reads a range as the ports do, on loan. Returns the first letter of each key, or the error. */
static const char *listing(const char *key, const char *end_key)
{
	static char letters[8];
	struct make_list ops = { .bytes.max = SIZE_MAX };
	struct rt_buf body = { .max = SIZE_MAX };
	struct keys_reply reply;
	struct rt_list loans;
	keys_add_range(&ops, &(struct keys_range){ .span = keys_span_of(key, end_key) });
	MAKE(&body, keys_txn_request, { eve->space, { .success = make_vec(&ops) } });
	MAKE(&body, keys_lending, { .separator = rt_slice_str("") });
	keys_send(eve, WIRE_OP_PANDO_KEYS_READ, make_slice(&body));
	rt_buf_done(&ops.bytes);
	rt_buf_done(&body);
	rt_list_init(&loans);
	eve->link->reads = false; /* loans are taken before the output */
	inproc_settle(p);
	srv_take_loans(eve->link->conn, &loans);
	eve->link->reads = true;
	inproc_settle(p);
	ck_assert(keys_next(eve, &reply));
	if (reply.err != ZK_OK)
		return zk_err_name(reply.err);
	struct key_loan *loan = key_loans_take(&loans);
	for (size_t i = 0; i < loan->count; i++)
		letters[i] = (char)key_loan_at(loan, i).pair.key.p[0];
	letters[loan->count] = '\0';
	key_loan_free(loan);
	return letters;
}

TEST_CASE("refusals", .setup = keys_begin, .teardown = keys_end);

/* With _i, roles refuse instead of ACLs. */
TEST(test_consuls_listing_leaves_out_what_is_refused_and_reports_once, .to = 2)
{
	begin_with(KEYS_DIALECT_CONSUL);
	put("a", "1");
	put("b", "2");
	put("c", "3");
	ck_assert_str_eq(listing("a", ""), "abc");
	if (_i) {
		set_policy("grant app r /k/a=\n");
	} else {
		close_to_all_but_ann("/k/b=");
		close_to_all_but_ann("/k/c=");
	}
	ck_assert_str_eq(listing("a", ""), "a");
	check_eve("", _i ? "role /k/b=;" : "acl /k/b=;");
	ck_assert_str_eq(listing("c", NULL), "NO_AUTH");
	check_eve("", _i ? "role /k/c=;" : "acl /k/c=;");
}

TEST(test_etcds_ranges_and_watches_are_refused_whole, .to = 2)
{
	begin_with(KEYS_DIALECT_ETCD);
	put("/d/a", "1");
	if (_i)
		set_policy("grant app r /k/other\n");
	else
		close_to_all_but_ann("/k/d");
	ck_assert_str_eq(listing("/d/", "/d0"), "NO_AUTH");
	check_eve("", _i ? "role /k/d;" : "acl /k/d;");
	keys_send_watch(eve, 1, keys_span_of("/d/", "/d0"), 0, 0);
	check_eve("NO_AUTH\n", _i ? "role /k/d;" : "acl /k/d;");
}
