/* The parts of logins that need no library: JAAS files, principals' names, throttling, and the keys. */
#include "tests/unit/unit.h"

#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "daemon/conf/conf.h"
#include "daemon/net/auth/auth_jaas.h"
#include "daemon/net/auth/auth_principal.h"
#include "daemon/net/auth/srv_throttle.h"

static struct rt_err err;

static void assert_contains(const char *text, const char *part)
{
	ck_assert_msg(strstr(text, part) != NULL, "\"%s\" lacks \"%s\"", text, part);
}

/* --- JAAS */

static int parse_jaas(const char *text, struct jaas *ret)
{
	static char copy[2000];
	int len = snprintf(copy, sizeof copy, "%s", text);
	return jaas_parse(copy, (size_t)len, "jaas.conf", "Server", ret, &err);
}

static bool has_password(const struct jaas *jaas, const char *user, const char *password)
{
	return rt_slice_is(jaas_password(jaas, rt_slice_str(user)), password);
}

TEST(test_jaas_gives_the_users_and_keytab_of_its_section)
{
	struct jaas jaas;
	int result = parse_jaas(
		"\xef\xbb\xbf/* a\r\n comment */ QuorumServer { a.B required user_peer=\"${x}\"; };\r\n"
		"Server { // another\n"
		"  a.DigestLoginModule REQUIRED user_ann=\"old\" user_ann = \"a\\\"b\\\\c\\t\\101 // ;\"\n"
		"    \"user_x@y\"='single' user_bob=bare-word1 debug=true;\n"
		"  com.sun.security.auth.module.Krb5LoginModule optional useKeyTab=\"true\"\n"
		"    keyTab=\"file:///etc/k\" principal=\"zookeeper/h@R\" user_stale=\"p\";\n"
		"};",
		&jaas);
	ck_assert_msg(result == 0, "%s", err.text);
	ck_assert(has_password(&jaas, "ann", "a\"b\\c\tA // ;"));
	ck_assert(has_password(&jaas, "x@y", "single"));
	ck_assert(has_password(&jaas, "bob", "bare-word1"));
	ck_assert_ptr_null(jaas_password(&jaas, rt_slice_str("peer")).p);
	ck_assert_ptr_null(jaas_password(&jaas, rt_slice_str("stale")).p);
	ck_assert(rt_slice_is(jaas.keytab, "/etc/k"));
	ck_assert(rt_slice_is(jaas.principal, "zookeeper/h@R"));
	jaas_done(&jaas);
}

static const char *const bad_jaas[][2] = {
	{ "Client { m required user_a=\"hush\"; };", "jaas.conf: there is no section Server" },
	{ "Server { m required debug=true; };", "lets nobody log in" },
	{ "Server {\n m required\r\n user_a=\"hush;\n};", ":3: the closing quote is missing" },
	{ "Server { m required user_a=\"hush\"\n};", ":2: expected an option, or ;" },
	{ "Server { m required user_a=\"hush\"; }", "expected ; after }" },
	{ "Server { m user_a=\"hush\"; };", "expected required," },
	{ "Server { m required user_a=one hush; };", "expected = after" },
	{ "Server { m required user_a=\"\"; };", "needs a name and a password" },
	{ "Server { m required user_a=\"${hush}\"; };", "system property" },
	{ "Server { m required user_a=\"hush\\0\"; };", "octal escape" },
	{ "Server { m required user_a=\xe2\x80\x9chush\xe2\x80\x9d; };", "typographic quote" },
	{ "Server { m required user_a=hush; };\nServer { };", ":2: this section appears twice" },
	{ "# hush\nServer { };", ":1: comments start with //" },
	{ "\n/* hush\n\n", ":2: this comment is never closed" },
	{ "Server {\n a.Krb5LoginModule required\n principal=\"p\"; };", ":2: a server's Krb5" },
};

TEST(test_a_bad_jaas_file_is_explained_without_quoting_it, .to = (int)countof(bad_jaas))
{
	struct jaas jaas;
	ck_assert_int_lt(parse_jaas(bad_jaas[_i][0], &jaas), 0);
	assert_contains(err.text, bad_jaas[_i][1]);
	ck_assert_ptr_null(strstr(err.text, "hush"));
}

/* --- principals; the default realm is HOME */

static const struct {
	const char *rules;
	bool remove_host, remove_realm;
	const char *principal, *id;
} names[] = {
	{ "DEFAULT", false, false, "kafka/h@HOME", "kafka/h@HOME" },
	{ "DEFAULT", true, false, "kafka/h@HOME", "kafka@HOME" },
	{ "DEFAULT", false, true, "kafka/h@HOME", "kafka/h" },
	{ "DEFAULT", true, true, "kafka/h@HOME", "kafka" },
	{ "DEFAULT", true, true, "kafka/h@AWAY", "kafka/h@AWAY" },
	{ "DEFAULT", true, true, "kafka/a/b@HOME", "kafka/a/b@HOME" },
	{ "DEFAULT", true, true, "kafka\\/h@HOME", "kafka\\/h@HOME" },
	{ "DEFAULT", true, true, "plain", "plain" },
	{ "RULE:[2:$1@$0](.*@AWAY)s/@.*// DEFAULT", true, true, "hbase/h@AWAY", "hbase" },
	{ "RULE:[2:$1@$0](.*@AWAY)s/@.*// DEFAULT", true, true, "hbase@AWAY", "hbase@AWAY" },
	{ "RULE:[1:$1@$0](ann@AWAY)s/@.*//", true, true, "joann@AWAY", "joann@AWAY" },
	{ "RULE:[1:$1@$0](ann@AWAY)s/@.*//", true, true, "ann@AWAY2", "ann@AWAY2" },
	{ "RULE:[1:$1@$0] DEFAULT", true, true, "ann@HOME", "ann@HOME" },
	{ "RULE:[1:$1]s/(.)\\./$1_/g", false, false, "a.b.c@X", "a_b_c@X" },
	{ "RULE:[1:$1]s/\\./_/", false, true, "a.b.c@X", "a_b.c" },
	{ "RULE:[1:$1]s/x*/-/g", false, true, "ab@X", "-a-b-" },
};

TEST(test_a_principal_becomes_an_id, .to = (int)countof(names))
{
	struct principal_rules *rules;
	ck_assert_msg(principal_rules_parse(names[_i].rules, &rules, &err) == 0, "%s", err.text);
	struct principal_mapping mapping = { rules, "HOME", names[_i].remove_host,
		names[_i].remove_realm };
	struct rt_buf id;
	rt_buf_init(&id, 1000);
	principal_to_id(&mapping, names[_i].principal, &id);
	rt_buf_char(&id, '\0');
	ck_assert_str_eq((const char *)id.p, names[_i].id);
	rt_buf_done(&id);
	principal_rules_free(rules);
}

static const char *const bad_rules[] = { "DEFAULTS", "RULE:[3:$1]", "RULE:[1:$2]", "RULE:[1:$1",
	"RULE:[1:$1](a", "RULE:[1:$1](\\d+)", "RULE:[1:$1]([\\w])", "RULE:[1:$1](.*?)",
	"RULE:[1:$1]s/a/$1/", "RULE:[1:$1]s/a/b", "RULE:[1:$1]s/a/b//L", "RULE:[1:$1]s/(/b/" };

TEST(test_a_rule_that_would_be_misread_is_refused, .to = (int)countof(bad_rules))
{
	struct principal_rules *rules;
	ck_assert_int_lt(principal_rules_parse(bad_rules[_i], &rules, &err), 0);
	assert_contains(err.text, "security.auth_to_local: rule ");
}

/* --- throttling */

/* One wrong guess, as early as it is allowed; returns when that was. */
static int64_t guess(struct throttle *t, const char *address, int64_t now_ms)
{
	struct throttle_attempt attempt = { 0 };
	throttle_submit(t, &attempt, address, now_ms);
	int64_t due_ms = throttle_due_ms(t);
	ck_assert(attempt.delayed == (due_ms > now_ms));
	if (due_ms > now_ms) {
		ck_assert_ptr_null(throttle_next(t, due_ms - 1));
		now_ms = due_ms;
	}
	ck_assert_ptr_eq(throttle_next(t, now_ms), &attempt);
	throttle_failed(t, address, now_ms);
	return now_ms;
}

TEST(test_pauses_double_up_to_the_limit_and_are_forgotten)
{
	static const int64_t times_ms[] = { 0, 0, 0, 0, 0, 100, 300, 700, 1500, 3100, 4700 };
	struct throttle t;
	throttle_init(&t, 1600, 1);
	int64_t now_ms = 0;
	for (int i = 0; i < (int)countof(times_ms); i++) {
		now_ms = guess(&t, "a", now_ms);
		ck_assert_int_eq(now_ms, times_ms[i]);
	}
	now_ms += 1600 + THROTTLE_FORGET_MS;
	for (int i = 0; i < THROTTLE_FREE_FAILURES; i++)
		ck_assert_int_eq(guess(&t, "a", now_ms), now_ms);
	throttle_done(&t);
}

TEST(test_a_pause_holds_all_attempts_of_one_address_and_no_others)
{
	struct throttle t;
	struct throttle_attempt right[2] = { 0 }, wrong[2] = { 0 }, gone = { 0 }, other = { 0 };
	throttle_init(&t, 1600, 1);
	for (int i = 0; i < THROTTLE_FREE_FAILURES; i++)
		guess(&t, "a", 0);
	struct throttle_attempt *queue[] = { &right[0], &gone, &right[1], &wrong[0], &wrong[1] };
	for (int i = 0; i < (int)countof(queue); i++)
		throttle_submit(&t, queue[i], "a", 0);
	throttle_submit(&t, &other, "b", 0);
	ck_assert_ptr_eq(throttle_next(&t, 0), &other);
	ck_assert_ptr_null(throttle_next(&t, 99));
	ck_assert(throttle_cancel(&t, &gone));
	ck_assert(!throttle_cancel(&t, &other));
	ck_assert_ptr_eq(throttle_next(&t, 100), &right[0]);
	ck_assert_ptr_eq(throttle_next(&t, 100), &right[1]);
	ck_assert_ptr_eq(throttle_next(&t, 100), &wrong[0]);
	throttle_failed(&t, "a", 100);
	ck_assert_ptr_null(throttle_next(&t, 299));
	ck_assert_ptr_eq(throttle_next(&t, 300), &wrong[1]);
	ck_assert_int_eq(throttle_due_ms(&t), INT64_MAX);
	throttle_done(&t);
}

TEST(test_addresses_take_turns_at_slow_hashes_and_their_pauses_add_up)
{
	struct throttle t;
	struct throttle_attempt many[3] = { 0 }, other = { 0 }, quick = { 0 };
	throttle_init(&t, 1600, 1);
	for (int i = 0; i < (int)countof(many); i++)
		throttle_submit_slow(&t, &many[i], "a", 0);
	throttle_submit_slow(&t, &other, "b", 0);
	throttle_submit(&t, &quick, "a", 0);
	ck_assert_ptr_eq(throttle_next(&t, 0), &quick);
	ck_assert_ptr_eq(throttle_next_slow(&t, 0), &many[0]);
	ck_assert_ptr_eq(throttle_next_slow(&t, 0), &other);
	for (int i = 0; i <= THROTTLE_FREE_FAILURES; i++)
		throttle_failed(&t, "a", 0);
	ck_assert_int_eq(throttle_slow_due_ms(&t), 100 + 200);
	ck_assert_ptr_null(throttle_next_slow(&t, 299));
	ck_assert(throttle_cancel(&t, &many[1]));
	ck_assert_ptr_eq(throttle_next_slow(&t, 300), &many[2]);
	ck_assert_int_eq(throttle_slow_due_ms(&t), INT64_MAX);
	throttle_done(&t);
}

TEST(test_only_so_many_addresses_are_remembered)
{
	struct throttle t;
	throttle_init(&t, 1000, 1);
	for (int i = 0; i < THROTTLE_ADDRESSES + 100; i++) {
		char address[16];
		snprintf(address, sizeof address, "%d", i);
		throttle_failed(&t, address, 0);
	}
	ck_assert_uint_eq(t.by_address.count, THROTTLE_ADDRESSES);
	throttle_done(&t);
}

/* --- keys */

#define JAAS "java.security.auth.login.config=j\n"
#define PROVIDER "authProvider.1=org.apache.zookeeper.server.auth."
#define SUPER "DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=\n"
#define PEER_TLS "sslQuorum=true\nssl.quorum.secretFile=s\n"

static int configure(struct run_conf *conf, const char *text)
{
	run_conf_defaults(conf);
	int result = run_conf_parse_text(conf, "zoo.cfg", text, strlen(text), NULL, &err);
	return result != 0 ? result : run_conf_finish(conf, NULL, &err);
}

static const char *const bad_keys[][2] = {
	{ PROVIDER "SASLAuthenticationProvider", "add java.security.auth.login.config=FILE" },
	{ PROVIDER "KeyAuthenticationProvider", "cannot run the Java class" },
	{ "sessionRequireClientSASLAuth=true", "zoo.cfg:1: sessionRequireClientSASLAuth needs" },
	{ "superUser.2=ann", "zoo.cfg:1: superUser.* needs SASL" },
	{ "enforce.auth.enabled=true", "needs the schemes" },
	{ "enforce.auth.enabled=true\nenforce.auth.schemes=x509 , sasl", "needs SASL" },
	{ "enforce.auth.enabled=true\nenforce.auth.schemes=world", "unknown scheme \"world\"" },
	{ "enforce.auth.enable=true", "did you mean enforce.auth.enabled?" },
	{ SUPER "DigestAuthenticationProvider.digestAlg=SHA-256", "is not a SHA-256 hash" },
	{ "quorum.auth.serverRequireSasl=true", "set sslQuorum=true and ssl.quorum.secretFile" },
	{ PEER_TLS "portUnification=true\nquorum.auth.enableSasl=true", "without portUnification" },
};

TEST(test_keys_that_would_not_be_enforced_are_refused, .to = (int)countof(bad_keys))
{
	struct run_conf conf;
	ck_assert_int_lt(configure(&conf, bad_keys[_i][0]), 0);
	assert_contains(err.text, bad_keys[_i][1]);
	run_conf_done(&conf);
}

TEST(test_the_keys_of_a_secured_site_are_accepted)
{
	struct run_conf conf;
	int result = configure(&conf,
		"java.security.auth.login.config==file:///etc/j\n" PROVIDER
		"SASLAuthenticationProvider\nrequireClientAuthScheme=sasl\njaasLoginRenew=3600000\n"
		"superUser=ann\nsuperUser.2=bob\nzookeeper.superUser.2=eve\n" PEER_TLS
		"quorum.auth.enableSasl=true\nquorum.auth.learner.saslLoginContext=QuorumLearner\n");
	ck_assert_msg(result == 0, "%s", err.text);
	ck_assert_str_eq(conf.auth.jaas_path, "/etc/j");
	ck_assert(run_conf_has_super_user(&conf));
	ck_assert(run_conf_is_sasl_super_user(&conf, rt_slice_str("ann")));
	ck_assert(run_conf_is_sasl_super_user(&conf, rt_slice_str("eve")));
	ck_assert(!run_conf_is_sasl_super_user(&conf, rt_slice_str("bob")));
	ck_assert_ptr_null(run_conf_required_schemes(&conf));
	run_conf_done(&conf);
	ck_assert_int_eq(
		configure(&conf, JAAS SUPER "DigestAuthenticationProvider.enabled=false"), 0);
	ck_assert(!run_conf_has_super_user(&conf));
	run_conf_done(&conf);
}
