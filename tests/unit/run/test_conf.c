/* pandod's configuration: what a file or an option may say, and every kind of complaint about it.
 * Goal: an existing zoo.cfg is taken as ZooKeeper takes it, and whatever cannot be is named with
 * place and remedy. Most tests are rows of tables: a text, and what must come of it.
 * PANDO_SAMPLE_CONF is the path of the sample that is installed. */
#include "tests/unit/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "daemon/base/limits.h"
#include "daemon/conf/conf.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_rand.h"

static struct run_conf conf;
static struct rt_buf notices;
static struct rt_err err;

static void setup(void)
{
	run_conf_defaults(&conf);
	rt_buf_init(&notices, 1 << 20);
	memset(&err, 0, sizeof err);
}

static void teardown(void)
{
	run_conf_done(&conf);
	rt_buf_done(&notices);
}

static int parse(const char *text)
{
	return run_conf_parse_text(&conf, "zoo.cfg", text, strlen(text), &notices, &err);
}

static int parse_all(const char *text)
{
	int r = parse(text);
	return r < 0 ? r : run_conf_finish(&conf, &notices, &err);
}

/* The notices as one string, valid until the next one. */
static const char *noticed(void)
{
	rt_buf_char(&notices, '\0');
	notices.len--;
	return (const char *)notices.p;
}

/* One used key's value as it is printed. */
static char *value_of(const char *key)
{
	struct rt_buf b;
	rt_buf_init(&b, 1 << 20);
	const struct run_conf_key *row = run_conf_find(key);
	ck_assert_ptr_nonnull(row);
	run_conf_print_value(&conf, row, &b);
	rt_buf_char(&b, '\0');
	char *s = (char *)b.p;
	return s;
}

static void ck_value(const char *key, const char *expected)
{
	char *v = value_of(key);
	ck_assert_msg(strcmp(v, expected) == 0, "%s is '%s' and not '%s'", key, v, expected);
	rt_free(v);
}

/* --- the table */

TEST_CASE("conf", .setup = setup, .teardown = teardown);

TEST(test_each_key_is_found_by_all_its_names)
{
	size_t n;
	const struct run_conf_key *rows = run_conf_keys(&n);
	for (size_t i = 0; i < n; i++) {
		char name[200];
		snprintf(name, sizeof name, "%s", rows[i].name);
		size_t len = strlen(name);
		if (name[len - 1] == '*')
			name[len - 1] = 'x';
		if (len > 2 && strcmp(name + len - 2, ".N") == 0)
			name[len - 1] = '7';
		ck_assert_msg(run_conf_find(name) == &rows[i], "%s is hidden by another row", name);
		char prefixed[220];
		snprintf(prefixed, sizeof prefixed, "zookeeper.%s", name);
		ck_assert_ptr_eq(run_conf_find(prefixed), &rows[i]);
		char aliases[600];
		snprintf(aliases, sizeof aliases, "%s",
			rows[i].aliases != NULL ? rows[i].aliases : "");
		for (char *save, *a = strtok_r(aliases, " ", &save); a != NULL;
			a = strtok_r(NULL, " ", &save))
			ck_assert_msg(run_conf_find(a) == &rows[i],
				"alias %s is hidden by another row", a);
		ck_assert(rows[i].class == RUN_CONF_USED ? rows[i].text == NULL : strlen(rows[i].text) > 10);
		ck_assert(rows[i].class != RUN_CONF_USED || rows[i].def != NULL);
	}
}

TEST(test_defaults_are_those_of_the_limits)
{
	ck_assert_int_eq(conf.jute_maxbuffer_bytes, LIMIT_FRAME_BYTES);
	ck_assert_int_eq(conf.max_reply_bytes, LIMIT_REPLY_BYTES);
	ck_assert_int_eq(conf.max_sessions, LIMIT_SESSIONS);
	ck_assert_int_eq(conf.max_client_bytes, LIMIT_CLIENT_BYTES);
	ck_assert_int_eq(conf.max_unread_bytes, LIMIT_UNREAD_BYTES);
	ck_assert_int_eq(conf.max_outstanding_bytes, LIMIT_WRITE_BYTES_IN_FLIGHT);
	ck_assert_int_eq(conf.max_watch_bytes, LIMIT_WATCH_BYTES);
	ck_assert_int_eq(conf.max_identity_bytes, LIMIT_IDENTITY_BYTES);
	ck_assert_int_eq(conf.max_pending_bytes, LIMIT_PENDING_BYTES);
	ck_assert_int_eq(conf.max_pending_rows, LIMIT_PENDING_ROWS);
	ck_assert_int_eq(conf.max_pending_log_bytes, LIMIT_PENDING_LOG_BYTES);
	ck_assert_int_eq(conf.close_timeout_ms, LIMIT_CLOSE_MS);
	ck_assert_int_eq(conf.max_outstanding_per_connection, LIMIT_WRITES_IN_FLIGHT);
	ck_assert_int_eq(conf.global_outstanding_limit, LIMIT_WRITES_IN_FLIGHT_ALL);
}

TEST(test_nothing_given_is_loopback)
{
	ck_assert_int_eq(run_conf_finish(&conf, &notices, &err), 0);
	ck_assert_str_eq(conf.client_addr, "127.0.0.1");
	ck_assert_int_eq(conf.client_port, 2181);
	ck_assert_str_eq(conf.data_dir, "pando-data");
	ck_assert_str_eq(run_conf_log_dir(&conf), "pando-data");
	ck_assert_int_eq(conf.min_session_timeout_ms, 4000);
	ck_assert_int_eq(conf.max_session_timeout_ms, 40000);
	ck_assert_int_eq(conf.max_client_cnxns, 0);
	ck_assert(conf.data_dir_autocreate);
	ck_assert(!conf.unsafe_no_fsync);
	ck_assert_ptr_null(conf.super_digest);
	ck_assert_uint_eq(notices.len, 0);
}

/* --- what a line may look like, and what comes of it */

static const struct good {
	const char *text;
	const char *key;
	const char *value;
} goods[] = {
	{ "tickTime=3000", "tickTime", "3000" },
	{ "tickTime = 3000  \n", "tickTime", "3000" },
	{ "tickTime: 3000\r\n", "tickTime", "3000" },
	{ "\t tickTime 3000\r", "tickTime", "3000" },
	{ "# tickTime=1\n! tickTime=2\\\ntickTime=3000", "tickTime", "3000" },
	{ "tick\\\n   Time=30\\\r\n  00\n", "tickTime", "3000" },
	{ "\n\n\r\n   \ntickTime=3000\n\n", "tickTime", "3000" },
	{ "\xef\xbb\xbftickTime=3000", "tickTime", "3000" },
	{ "zookeeper.tickTime=+3000", "tickTime", "3000" },
	{ "tickTime=3s", "tickTime", "3000" },
	{ "tickTime=0xbb8", "tickTime", "3000" },
	{ "tickTime=1000\ntickTime=3000", "tickTime", "3000" },
	{ "\\u0074ickTime=3000\\", "tickTime", "3000" },
	{ "dataDir=/srv/a b\\\\c\\=d=e # no comment", "dataDir", "/srv/a b\\c=d=e # no comment" },
	{ "dataDir=\\u00fc/\\u20ac/\\ud83c\\udf32", "dataDir",
		"\xc3\xbc/\xe2\x82\xac/\xf0\x9f\x8c\xb2" },
	{ "dataDir=\xc3\xbc", "dataDir", "\xc3\xbc" },
	{ "dataDir=a\\tb", "dataDir", "a\tb" },
	{ "dataLogDir=log", "dataLogDir", "log" },
	{ "clientPort=0", "clientPort", "0" },
	{ "clientPortAddress=[::1]", "clientPortAddress", "::1" },
	{ "clientPortAddress=zoo1.example.net", "clientPortAddress", "zoo1.example.net" },
	{ "clientPortAddress=*", "clientPortAddress", "*" },
	{ "clientPort=2182", "clientPortAddress", "*" },
	{ "clientPort=2182\nclientPortAddress=10.0.0.1", "clientPortAddress", "10.0.0.1" },
	{ "minSessionTimeout=-1\nmaxSessionTimeout=-1\ntickTime=100", "minSessionTimeout", "200" },
	{ "tickTime=100", "maxSessionTimeout", "2000" },
	{ "maxClientCnxns=60", "maxClientCnxns", "60" },
	{ "globalOutstandingLimit=1000", "globalOutstandingLimit", "1000" },
	{ "jute.maxbuffer=4194304", "jute.maxbuffer", "4194304" },
	{ "zookeeper.jute.maxbuffer=0xfffff", "jute.maxbuffer", "1048575" },
	{ "jute.maxbuffer=4m", "jute.maxbuffer", "4194304" },
	{ "jute.maxbuffer=100m", "maxReplyBytes", "134217728" },
	{ "jute.maxbuffer=100m", "logSegmentBytes", "134217728" },
	{ "logSegmentBytes=1G", "logSegmentBytes", "1073741824" },
	{ "4lw.commands.whitelist=ruok, srvr", "4lw.commands.whitelist", "ruok, srvr" },
	{ "4lw.commands.whitelist=", "4lw.commands.whitelist", "" },
	{ "skipACL=yes", "skipACL", "yes" },
	{ "skipACL=yes\nskipACL=false", "skipACL", "no" },
	{ "zookeeper.DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=",
		"DigestAuthenticationProvider.superDigest", "***" },
	{ "znode.container.checkIntervalMs=500", "znode.container.checkIntervalMs", "500" },
	{ "zookeeper.fsync.warningthresholdms=20", "slowFsyncMs", "20" },
	{ "clientPortListenBacklog=-1", "listenBacklog", "1024" },
	{ "testingonly.initialZxid=0x100000000", "initialZxid", "4294967296" },
	{ "nio.sessionlessCnxnTimeout=5000", "handshakeTimeoutMs", "5000" },
	{ "myid=3", "serverId", "3" },
	{ "logLevel=Debug", "logLevel", "debug" },
	{ "logFormat=json", "logFormat", "json" },
	{ "server.1=zoo1:2888:3888;2190", "clientPort", "2190" },
	{ "server.1=zoo1:2888:3888:participant;[::1]:2190", "clientPortAddress", "::1" },
	{ "clientPort=2190\nserver.1=zoo1:2888:3888;2190", "clientPort", "2190" },
	{ "server.1=zoo1:2888:3888\nserver.1=zoo1:2889:3889", "clientPort", "2181" },
};

TEST(test_ensemble_has_a_largest_size, .to = 2)
{
	struct rt_buf b;
	rt_buf_init(&b, 1 << 20);
	rt_buf_str(&b, "serverId=1\n");
	for (unsigned i = 1; i <= RUN_CONF_MEMBERS_MAX + (unsigned)_i; i++)
		rt_buf_fmt(&b, "server.%u=a%u:1\n", i, i);
	rt_buf_char(&b, '\0');
	int r = parse_all((const char *)b.p);
	rt_buf_done(&b);
	ck_assert_int_eq(r, _i == 0 ? 0 : PANDO_EINVAL);
	if (_i != 0)
		ck_assert_str_eq(
			err.text, "zoo.cfg:66: 65 servers are configured, but the limit is 64");
}

TEST(test_good_line, .to = (int)(sizeof goods / sizeof goods[0]))
{
	const struct good *g = &goods[_i];
	ck_assert_msg(parse_all(g->text) == 0, "%s: %s", g->text, err.text);
	ck_value(g->key, g->value);
}

static const struct bad {
	const char *text;
	const char *error; /* the whole of it, or its beginning if it ends in ... */
} bads[] = {
	/* values */
	{ "tickTime=soon",
		"zoo.cfg:1: tickTime=soon is not a number of milliseconds; expected 1 to "
		"107374182 (default 2000)" },
	{ "tickTime=2m3", "zoo.cfg:1: tickTime=2m3 is not a number of milliseconds; ..." },
	{ "tickTime=-", "zoo.cfg:1: tickTime=- is not a number of ..." },
	{ "tickTime=0x", "zoo.cfg:1: tickTime=0x is not a number of ..." },
	{ "tickTime=2k", "zoo.cfg:1: tickTime=2k is not a number of ..." },
	{ "entryLevel=10", "zoo.cfg:1: entryLevel=10 is below 11; remove the key, ..." },
	{ "tickTime=0",
		"zoo.cfg:1: tickTime=0 is out of range; expected a number of milliseconds from 1 to "
		"107374182 (default 2000)" },
	{ "tickTime=99999999999999999999999999",
		"zoo.cfg:1: tickTime=99999999999999999999999999 is out of range; ..." },
	{ "tickTime=9999999999999999h",
		"zoo.cfg:1: tickTime=9999999999999999h is out of range; ..." },
	{ "clientPort=70000",
		"zoo.cfg:1: clientPort=70000 is out of range; expected a number from 0 to 65535 "
		"(default 2181)" },
	{ "clientPort=-1", "zoo.cfg:1: clientPort=-1 is out of range; ..." },
	{ "logSegmentBytes=4k",
		"zoo.cfg:1: logSegmentBytes=4k is out of range; expected a number of bytes from "
		"1048576 to 1073741824 (default 67108864)" },
	{ "minSessionTimeout=-2", "zoo.cfg:1: minSessionTimeout=-2 is out of range; ..." },
	{ "tickTime", "zoo.cfg:1: tickTime has no value; expected tickTime=VALUE (default 2000)" },
	{ "dataDir=  ",
		"zoo.cfg:1: dataDir has no value; expected dataDir=VALUE (default pando-data)" },
	{ "skipACL=maybe",
		"zoo.cfg:1: skipACL=maybe is not a boolean; expected yes, no, true or false "
		"(default no)" },
	{ "logLevel=chatty",
		"zoo.cfg:1: logLevel=chatty is not valid; expected one of error|warn|info|debug "
		"(default info)" },
	{ "clientPortAddress=10.0.0.1/8",
		"zoo.cfg:1: clientPortAddress=10.0.0.1/8 is not an IP address or host name; use "
		"* for all addresses" },
	{ "DigestAuthenticationProvider.superDigest=super:secret",
		"zoo.cfg:1: DigestAuthenticationProvider.superDigest=*** is not a digest; "
		"expected super: followed by the base64-encoded SHA-1 of super:PASSWORD" },
	/* form */
	{ "=1", "zoo.cfg:1: missing key; expected KEY=VALUE" },
	{ "dataDir=\\u12",
		"zoo.cfg:1: invalid \\u escape: expected four hexadecimal digits of a Unicode "
		"character; write a literal backslash as \\\\" },
	{ "a=1\\\n\\ud800x", "zoo.cfg:2: invalid \\u escape: ..." },
	{ "dataDir=\\udc00", "zoo.cfg:1: invalid \\u escape: ..." },
	{ "dataDir=a\\nb", "zoo.cfg:1: the value contains a control character (byte 10); ..." },
	{ "tick\\u0000Time=1", "zoo.cfg:1: the key contains a control character (byte 0); ..." },
	/* refused */
	{ "zookeeper.ssl.keystore.location=/k",
		"zoo.cfg:1: zookeeper.ssl.keystore.location is not supported: ignoring an unknown TLS key..." },
	{ "ssl.ocsp=true", "zoo.cfg:1: ssl.ocsp is not supported: pandod does not fetch..." },
	{ "authProvider.1=com.example.Provider",
		"zoo.cfg:1: authProvider.1 is not supported: pandod cannot run the Java class ..." },
	{ "DigestAuthenticationProvider.digestAlg=MD2",
		"zoo.cfg:1: DigestAuthenticationProvider.digestAlg=MD2 is not valid; ..." },
	{ "forceSync=no",
		"zoo.cfg:1: forceSync is not supported: the log is always synced before a write is "
		"acknowledged; for tests that may lose data, use unsafeNoFsync=yes" },
	{ "group.1=1:2:3", "zoo.cfg:1: group.1 is not supported: pando has majority quorums, ..." },
	{ "weight.2=0",
		"zoo.cfg:1: weight.2 is not supported: each participant has one vote; ..." },
	/* the ensemble */
	{ "server.1=a", "zoo.cfg:1: server.1=a: missing peer port; expected "
			"HOST:PORT[:PORT][:participant|observer][;[ADDRESS:]CLIENTPORT]" },
	{ "server.1=", "zoo.cfg:1: server.1=: missing address; ..." },
	{ "server.256=a:1", "zoo.cfg:1: server.256: the server id must be from 0 to 255" },
	{ "server.99999999999999999999=a:1",
		"zoo.cfg:1: server.99999999999999999999: the server id ..." },
	{ "server.1=a:2888\nserver.2=b:2888",
		"2 servers are configured, but this one has no server id; put it in "
		"pando-data/myid, or use --id N or serverId" },
	{ "server.1=a:2888\nserver.2=b:2888\nserverId=3",
		"the server id is 3 (zoo.cfg:3), but there is no server.3 line (zoo.cfg:1 has "
		"server.1); add one or correct the id" },
	{ "serverId=1\nserver.1=a:2888:3888\nserver.2=a:2888:3889",
		"zoo.cfg:3: server.2 has the same peer address as server.1 (zoo.cfg:2): a:2888" },
	{ "serverId=1\nserver.1=a:2888:observer\nserver.2=b:2888:observer",
		"zoo.cfg:2: all members are observers; ..." },
	{ "serverId=1\nserver.1=a:1\ndynamicConfigFile=/dev/null",
		"zoo.cfg:2: server.1 cannot be combined with dynamicConfigFile (zoo.cfg:3); ..." },
	{ "dynamicConfigFile=/dev/null",
		"/dev/null: the dynamic configuration file has no server.N lines" },
	{ "dynamicConfigFile=/nonexistent/zoo.dyn",
		"/nonexistent/zoo.dyn: cannot open the dynamic configuration file: No such ..." },
	/* together */
	{ "minSessionTimeout=5000\nmaxSessionTimeout=4000",
		"minSessionTimeout of 5000 ms (zoo.cfg:1) exceeds maxSessionTimeout of 4000 ms "
		"(zoo.cfg:2); lower the first or raise the second" },
	{ "minSessionTimeout=50000",
		"minSessionTimeout of 50000 ms (zoo.cfg:1) exceeds maxSessionTimeout of 40000 ms "
		"(20 ticks); ..." },
	{ "logSegmentBytes=1m",
		"zoo.cfg:1: logSegmentBytes=1048576 is too small for jute.maxbuffer=1048575; it "
		"must be at least 2097151" },
	{ "maxReplyBytes=2m\njute.maxbuffer=10m",
		"zoo.cfg:1: maxReplyBytes=2097152 is too small for ..." },
	{ "maxClientBytes=32m",
		"zoo.cfg:1: maxClientBytes=33554432 is too small for maxReplyBytes=67108864; it "
		"must be at least 268435456" },
	{ "server.1=a:2888:3888:observer", "zoo.cfg:1: all members are observers; ..." },
	{ "clientPort=2181\nserver.1=a:2888:3888;2182",
		"zoo.cfg:1: clientPort=2181 conflicts with client port 2182 of server.1 "
		"(zoo.cfg:2); remove one of them" },
	{ "server.1=a:2888:3888;port",
		"zoo.cfg:1: server.1=a:2888:3888;port: the client port 'port' is not a number from 0 to "
		"65535; ..." },
};

static void ck_error(const char *expected)
{
	size_t n = strlen(expected);
	if (n > 3 && strcmp(expected + n - 3, "...") == 0)
		ck_assert_msg(strncmp(err.text, expected, n - 3) == 0, "'%s' and not '%s'",
			err.text, expected);
	else
		ck_assert_str_eq(err.text, expected);
}

TEST(test_bad_line, .to = (int)(sizeof bads / sizeof bads[0]))
{
	int r = parse_all(bads[_i].text);
	ck_assert_int_eq(
		r, strstr(bads[_i].text, "nonexistent") != NULL ? PANDO_ENOENT : PANDO_EINVAL);
	ck_assert_int_eq(err.code, r);
	ck_error(bads[_i].error);
}

/* --- notices */

static const struct notice_row {
	const char *text;
	const char *notice; /* all of them; NULL: none */
} notice_rows[] = {
	{ "snapCount=1",
		"zoo.cfg:1: snapCount has no effect: pando updates its state file incrementally "
		"and writes no periodic snapshots\n" },
	{ "metricsProvider.exportJvmInfo=true",
		"zoo.cfg:1: metricsProvider.exportJvmInfo has no effect: Prometheus metrics are built "
		"in; metricsProvider.httpPort or httpAddress serves them\n" },
	{ "admin.enableServer=true",
		"zoo.cfg:1: admin.enableServer has no effect without admin.serverPort, which has no "
		"default here\n" },
	{ "tickTime=1\n\ntickTime=2",
		"zoo.cfg:3: duplicate key tickTime; this line overrides zoo.cfg:1\n" },
	{ "slowFsyncMs=1\nfsync.warningthresholdms=2",
		"zoo.cfg:2: duplicate key slowFsyncMs; this line overrides "
		"zoo.cfg:1\n" },
	{ "clientPort=1",
		"zoo.cfg:1: clientPort without clientPortAddress: listening on all addresses\n" },
	{ "jute.maxbuffer=64m", "logSegmentBytes raised to 134217728 to fit "
				"jute.maxbuffer=67108864\nmaxReplyBytes raised to 134217728 to fit "
				"jute.maxbuffer=67108864\n" },
	{ "4lw.commands.whitelist=ruok,rouk",
		"warning: zoo.cfg:1: 4lw.commands.whitelist: unknown four-letter command rouk\n" },
	{ "unsafeNoFsync=yes",
		"warning: zoo.cfg:1: unsafeNoFsync=yes: THE LOG IS NOT SYNCED, so a power "
		"failure or kernel crash loses acknowledged writes; use this only for tests\n" },
	{ "skipACL=yes",
		"warning: zoo.cfg:1: skipACL=yes: ACL checks are off; any client can read and "
		"modify any znode\n" },
	/* the ensemble */
	{ "server.1=a:2888:3888", NULL },
	{ "server.1=a:1\nserver.1=b:1",
		"zoo.cfg:2: duplicate key server.1; this line overrides zoo.cfg:1\n" },
	{ "serverId=1\nserver.1=a:1;[::1]:2181\nserver.2=b:1\nserver.3=c:1\nserver.4=d:1",
		"4 voting members tolerate no more failures (1) than 3 would\n"
		"zoo.cfg:2: listening on the client address of server.1\n" },
	{ "serverId=1\nserver.1=a:1\nserver.2=b:1\nserver.3=c:1:observer",
		"an ensemble of 2 voting members loses its quorum if either fails; add a third\n"
		"zoo.cfg:2: no client port configured: listening on 127.0.0.1:2181 only; set "
		"clientPort=2181 to listen on all addresses\n" },
	{ "electionAlg=1",
		"zoo.cfg:1: electionAlg has no effect: leaders are always elected with Raft\n" },
	/* what asks for nothing needs no word */
	{ "electionAlg=3\nadmin.enableServer=false\nautopurge.purgeInterval=0\nstandaloneEnabled="
	  "true",
		NULL },
	{ "forceSync=yes\nsslQuorum=false\nenforceQuota=false\nDigestAuthenticationProvider."
	  "digestAlg=SHA1\npeerType=participant\naudit.enable=False\nquorum.auth.enableSasl=false",
		NULL },
};

TEST(test_notice, .to = (int)(sizeof notice_rows / sizeof notice_rows[0]))
{
	ck_assert_msg(parse_all(notice_rows[_i].text) == 0, "%s", err.text);
	ck_assert_str_eq(noticed(), notice_rows[_i].notice != NULL ? notice_rows[_i].notice : "");
}

TEST(test_notices_may_be_left_out)
{
	static const char text[] = "snapCount=1\nsnapCount=2\nskipACL=yes\nclientPort=1\njute."
				   "maxbuffer=100m\n4lw.commands.whitelist=abcde";
	ck_assert_int_eq(run_conf_parse_text(&conf, "x", text, strlen(text), NULL, NULL), 0);
	ck_assert_int_eq(run_conf_finish(&conf, NULL, NULL), 0);
	ck_assert_int_eq(
		run_conf_set(&(struct run_conf){ 0 }, "nonsense", NULL, NULL), PANDO_EINVAL);
}

/* --- whole files */

TEST(test_file_of_debian_zookeeper)
{
	ck_assert_int_eq(parse_all("# ticks\ntickTime=2000\ninitLimit=10\n# some "
				   "more\nsyncLimit=5\n\ndataDir=/var/lib/"
				   "zookeeper\nclientPort=2181\n#maxClientCnxns=60\n#autopurge."
				   "snapRetainCount=3\n\n## "
				   "Metrics\n#metricsProvider.httpPort=7000\n"),
		0);
	ck_assert_str_eq(conf.data_dir, "/var/lib/zookeeper");
	ck_assert_int_eq(conf.tick_time_ms, 2000);
	ck_assert_int_eq(conf.client_port, 2181);
	ck_assert_ptr_null(conf.client_addr);
	ck_assert_int_eq(conf.max_client_cnxns, 0);
	ck_assert_ptr_nonnull(
		strstr(noticed(), "zoo.cfg:3: initLimit has no effect: a lagging member"));
	ck_assert_ptr_nonnull(
		strstr(noticed(), "zoo.cfg:5: syncLimit has no effect: a leader that is silent"));
}

TEST(test_sample_is_good_and_complete)
{
	ck_assert_msg(
		run_conf_load_file(&conf, PANDO_SAMPLE_CONF, &notices, &err) == 0, "%s", err.text);
	ck_assert_int_eq(run_conf_finish(&conf, &notices, &err), 0);
	ck_assert_str_eq(conf.file, PANDO_SAMPLE_CONF);
	ck_assert_uint_eq(notices.len, 0);

	/* Each used key stands there, and what stands behind it is accepted. */
	FILE *f = fopen(PANDO_SAMPLE_CONF, "r");
	ck_assert_ptr_nonnull(f);
	static char text[1 << 16];
	size_t n = fread(text, 1, sizeof text - 1, f);
	fclose(f);
	text[n] = '\0';
	size_t rows_n;
	const struct run_conf_key *rows = run_conf_keys(&rows_n);
	for (size_t i = 0; i < rows_n; i++) {
		if (rows[i].class != RUN_CONF_USED || rows[i].type == RUN_CONF_T_SERVER ||
			rows[i].type == RUN_CONF_T_ENTRY)
			continue;
		char start[100];
		snprintf(start, sizeof start, "\n#%s=", rows[i].name);
		const char *at = strstr(text, start);
		if (strcmp(rows[i].name, "httpAddress") == 0) {
			ck_assert_str_eq(conf.http.address, "127.0.0.1:8181");
			continue;
		}
		ck_assert_msg(at != NULL, "%s is not in the sample", rows[i].name);
		char line[200];
		snprintf(line, sizeof line, "%.*s", (int)strcspn(at + 2, "\n"), at + 2);
		if (strstr(line, "super:DIGEST") != NULL)
			continue;
		struct run_conf own, fresh;
		run_conf_defaults(&own);
		run_conf_defaults(&fresh);
		ck_assert_msg(run_conf_set(&own, line, NULL, &err) == 0, "%s", err.text);
		const char *above = memrchr(text, '\n', (size_t)(at - text));
		bool is_default = rows[i].def[0] != '\0' && strstr(above, "\n# Unless set") != above;
		if (is_default) { /* giving one key can change another */
			ck_assert_msg(run_conf_finish(&own, &notices, &err) == 0, "%s", err.text);
			ck_assert_int_eq(run_conf_finish(&fresh, &notices, &err), 0);
		}
		struct rt_buf a, b;
		rt_buf_init(&a, 1 << 16);
		rt_buf_init(&b, 1 << 16);
		run_conf_print(&own, true, &a);
		run_conf_print(&fresh, true, &b);
		if (is_default) /* else the line is an example */
			ck_assert_msg(a.len == b.len && memcmp(a.p, b.p, a.len) == 0,
				"%s is not the default", line);
		rt_buf_done(&a);
		rt_buf_done(&b);
		run_conf_done(&own);
		run_conf_done(&fresh);
	}
}

TEST(test_file_that_cannot_be_read)
{
	ck_assert_int_eq(
		run_conf_load_file(&conf, "/nonexistent/zoo.cfg", &notices, &err), PANDO_ENOENT);
	ck_error("/nonexistent/zoo.cfg: cannot open the configuration file: No such file or "
		 "directory");
	ck_assert_int_eq(run_conf_load_file(&conf, "/", &notices, &err), PANDO_EIO);
	ck_error("/: cannot read the file: Is a directory");
	ck_assert_int_eq(run_conf_load_file(&conf, "/dev/zero", &notices, &err), PANDO_ELIMIT);
	ck_error("/dev/zero: larger than 16777216 bytes, the limit for a configuration file");
	ck_assert_int_eq(run_conf_load_file(&conf, "/dev/null", &notices, &err), 0);
}

TEST(test_long_lines)
{
	enum { LEN = 10 << 20 };
	char *text = rt_alloc(LEN + 100);
	memset(text, 'a', LEN);
	ck_assert_int_eq(
		run_conf_parse_text(&conf, "zoo.cfg", text, LEN, &notices, &err), PANDO_EINVAL);
	ck_error("zoo.cfg:1: the line is longer than 65536 bytes");
	memcpy(text, "\n\ndataDir=", 10);
	ck_assert_int_eq(
		run_conf_parse_text(&conf, "zoo.cfg", text, LEN, &notices, &err), PANDO_EINVAL);
	ck_error("zoo.cfg:3: the line is longer than 65536 bytes");
	memset(text, '\\', LEN);
	ck_assert_int_eq(
		run_conf_parse_text(&conf, "zoo.cfg", text, LEN, &notices, &err), PANDO_EINVAL);
	text[0] = '#';
	memcpy(text + LEN, "\ntickTime=7", 11);
	ck_assert_int_eq(run_conf_parse_text(&conf, "zoo.cfg", text, LEN + 11, &notices, &err), 0);
	ck_assert_int_eq(conf.tick_time_ms, 7);
	/* A long value that is refused is cut in the message, and the remedy is still there. */
	memcpy(text, "tickTime=", 9);
	memset(text + 9, '9', 60000);
	ck_assert_int_eq(
		run_conf_parse_text(&conf, "zoo.cfg", text, 60000, &notices, &err), PANDO_EINVAL);
	ck_assert_ptr_nonnull(strstr(
		err.text, "999... is out of range; expected a number of milliseconds from 1 to"));
	rt_free(text);
}

/* Whatever the bytes are, the answer is yes or no; the sanitizers watch. The text ends where its
 * block does. */
TEST(test_random_bytes, .to = 50)
{
	static const char *const pieces[] = { "tickTime", "=", ":", "\\", "\n", "\r", " ", "#",
		"\\u", "00e9", "server.", "1", "ssl.", "-", "9", "x", "clientPort", "dataDir",
		"zookeeper.", "forceSync", "yes", ";", "[", "]", "\nserver.1=a:1", "\nserver.2=b:2",
		"\nserverId=1\n", ":observer" };
	struct rt_rand rnd;
	rt_rand_seed(&rnd, (uint64_t)_i);
	char text[400];
	size_t len = 0;
	while (len < 300) {
		if (rt_rand_u64(&rnd) % 8 == 0) {
			text[len++] = (char)rt_rand_u64(&rnd);
			continue;
		}
		const char *p = pieces[rt_rand_below(&rnd, sizeof pieces / sizeof pieces[0])];
		memcpy(text + len, p, strlen(p));
		len += strlen(p);
	}
	for (size_t n = 0; n <= len; n += 7) {
		char *copy = rt_alloc(n);
		if (n != 0)
			memcpy(copy, text, n);
		struct run_conf c;
		run_conf_defaults(&c);
		int r = run_conf_parse_text(&c, "zoo.cfg", copy, n, &notices, &err);
		if (r == 0)
			r = run_conf_finish(&c, &notices, &err);
		ck_assert(r == 0 || r == PANDO_EINVAL);
		run_conf_done(&c);
		rt_free(copy);
	}
}

TEST(test_printed_conf_reads_back)
{
	ck_assert_int_eq(parse_all("dataDir=/a\\\\b "
				   "c=#\ndataLogDir=!x\nclientPort=77\nskipACL=yes\nlogLevel="
				   "warn\nDigestAuthenticationProvider.superDigest=super:D/"
				   "InIHSb7yEEbrWz8b9l71RjZJU=\n4lw.commands.whitelist="
				   "\nminSessionTimeout=1\ninitialZxid="
				   "0x3fffffffffffffff\nslowLockMs=0"),
		0);
	struct rt_buf first, second;
	rt_buf_init(&first, 1 << 20);
	rt_buf_init(&second, 1 << 20);
	run_conf_print(&conf, true, &first);
	struct run_conf again;
	run_conf_defaults(&again);
	ck_assert_int_eq(run_conf_parse_text(&again, "x", first.p, first.len, NULL, &err), 0);
	ck_assert_int_eq(run_conf_finish(&again, NULL, &err), 0);
	run_conf_print(&again, true, &second);
	ck_assert_uint_eq(first.len, second.len);
	ck_assert_int_eq(memcmp(first.p, second.p, first.len), 0);
	ck_assert_str_eq(again.data_dir, "/a\\b c=#");
	ck_assert_str_eq(again.data_log_dir, "!x");
	ck_assert_str_eq(again.super_digest, conf.super_digest);
	ck_assert_ptr_null(again.client_addr);
	rt_buf_clear(&first);
	run_conf_print(&conf, false, &first);
	rt_buf_char(&first, '\0');
	ck_assert_ptr_null(strstr((char *)first.p, "super"));
	run_conf_done(&again);
	rt_buf_done(&first);
	rt_buf_done(&second);
}

/* --- the ensemble */

/* A folder with what the tests put there. */
static char folder[64];

static const char *in_folder(const char *name)
{
	static char path[100];
	snprintf(path, sizeof path, "%s/%s", folder, name);
	return path;
}

static void make_folder(void)
{
	snprintf(folder, sizeof folder, "/tmp/pando-conf-XXXXXX");
	ck_assert_ptr_nonnull(mkdtemp(folder));
}

static void put_file(const char *name, const char *text)
{
	FILE *f = fopen(in_folder(name), "w");
	ck_assert_ptr_nonnull(f);
	ck_assert_int_ge(fputs(text, f), 0);
	ck_assert_int_eq(fclose(f), 0);
}

static void remove_folder(void)
{
	unlink(in_folder("myid"));
	unlink(in_folder("zoo.dyn"));
	ck_assert_int_eq(rmdir(folder), 0);
}

TEST(test_ensemble)
{
	ck_assert_msg(
		parse_all("server.3=[2001:db8::3]:2888:3888:observer;[::]:2183\n"
			  "server.1=zoo1:2888:3888\nserverId=2\nserver.20=zoo20:2888:3888;2181\n"
			  "server.2=zoo2.example.net:2889;10.0.0.2:2182\n") == 0,
		"%s", err.text);
	static const struct {
		uint32_t id;
		bool observer;
		const char *host, *address, *text, *at;
	} want[] = {
		{ 1, false, "zoo1", "zoo1:2888", "zoo1:2888:3888:participant", "zoo.cfg:2" },
		{ 2, false, "zoo2.example.net", "zoo2.example.net:2889",
			"zoo2.example.net:2889:3889:participant;10.0.0.2:2182", "zoo.cfg:5" },
		{ 3, true, "2001:db8::3", "[2001:db8::3]:2888",
			"[2001:db8::3]:2888:3888:observer;[::]:2183", "zoo.cfg:1" },
		{ 20, false, "zoo20", "zoo20:2888", "zoo20:2888:3888:participant;0.0.0.0:2181",
			"zoo.cfg:4" },
	};
	ck_assert_uint_eq(conf.member_count, 4);
	for (size_t i = 0; i < 4; i++) {
		const struct run_conf_member *m = &conf.members[i];
		ck_assert_uint_eq(m->id, want[i].id);
		ck_assert(m->observer == want[i].observer);
		ck_assert_str_eq(m->host, want[i].host);
		ck_assert_str_eq(m->address, want[i].address);
		ck_assert_str_eq(m->text, want[i].text);
		ck_assert_str_eq(m->at, want[i].at);
	}
	ck_assert_ptr_eq(run_conf_self(&conf), &conf.members[1]);
	ck_assert_str_eq(conf.client_addr, "10.0.0.2");
	ck_assert_int_eq(conf.client_port, 2182);
	ck_assert_str_eq(conf.peer_host, "zoo2.example.net");
	ck_assert_uint_eq(conf.peer_port, 2889);
	/* printed, it is read back as the same */
	struct rt_buf text;
	rt_buf_init(&text, 1 << 20);
	run_conf_print(&conf, true, &text);
	struct run_conf again;
	run_conf_defaults(&again);
	ck_assert_int_eq(run_conf_parse_text(&again, "x", text.p, text.len, NULL, &err), 0);
	ck_assert_int_eq(run_conf_finish(&again, NULL, &err), 0);
	ck_assert_uint_eq(again.member_count, 4);
	for (size_t i = 0; i < 4; i++)
		ck_assert_str_eq(again.members[i].text, conf.members[i].text);
	run_conf_done(&again);
	rt_buf_done(&text);
}

/* Where this server listens for the others. */
static const struct listen_row {
	const char *text, *host;
	unsigned port;
} listen_rows[] = {
	{ "", NULL, 0 },
	{ "server.1=a:2888", NULL, 0 },
	{ "server.1=a:2888\nstandaloneEnabled=false", "a", 2888 },
	{ "server.1=a:2888\nserver.2=b:2889\nmyid=2", "b", 2889 },
	{ "server.1=a:2888\nserver.2=b:2889\nmyid=2\nquorumListenOnAllIPs=true", NULL, 2889 },
	{ "server.1=a:2888\nserver.2=0.0.0.0:2889\nmyid=2", NULL, 2889 },
	{ "server.1=a:2888\nserver.2=[::]:2889\nmyid=2", NULL, 2889 },
};

TEST(test_listening_for_others, .to = (int)(sizeof listen_rows / sizeof listen_rows[0]))
{
	const struct listen_row *row = &listen_rows[_i];
	ck_assert_msg(parse_all(row->text) == 0, "%s", err.text);
	ck_assert_uint_eq(conf.peer_port, row->port);
	if (row->host == NULL)
		ck_assert_ptr_null(conf.peer_host);
	else
		ck_assert_str_eq(conf.peer_host, row->host);
}

/* What the ensemble's list says, and the own line where that is another; but a server that is told to listen at 0.0.0.0
 * hands that on to the others, who cannot connect to it. */
TEST(test_reaching_others)
{
	ck_assert_int_eq(
		parse_all(
			"serverId=1\nserver.1=0.0.0.0:2888\nserver.2=zoo2:2889\nserver.3=[::1]:1"),
		0);
	static const struct {
		uint32_t id;
		const char *line, *address;
	} rows[] = {
		{ 2, "zoo2:2889", "zoo2:2889" },
		{ 2, "zoo5:2888", "zoo5:2888,zoo2:2889" }, /* one of the two is old */
		{ 2, "0.0.0.0:2888", "zoo2:2889" },
		{ 2, "[::]:2888", "zoo2:2889" },
		{ 3, "0.0.0.0:2888", "[::1]:1" },
		{ 4, "zoo4:2888", "zoo4:2888" },
		{ 4, "0.0.0.0:2888", NULL },
		{ 1, "0.0.0.0:2888", NULL },
	};
	for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
		struct member m;
		struct rt_buf b;
		rt_buf_init(&b, 1000);
		ck_assert_int_eq(member_parse(rt_slice_str(rows[i].line), &m, &err), 0);
		ck_assert(run_conf_reach(&conf, rows[i].id, &m, &b) == (rows[i].address != NULL));
		if (rows[i].address != NULL)
			ck_assert(rt_slice_is(rt_slice_of(b.p, b.len), rows[i].address));
		rt_buf_done(&b);
	}
}

/* The file myid in the data folder. */
static const struct myid_row {
	const char *myid, *text;
	int64_t id;        /* or */
	const char *error; /* behind the folder's name, if that is in front */
} myid_rows[] = {
	{ "2\n", "server.1=a:1\nserver.2=b:1", 2, NULL },
	{ " 2 \r\n", "server.1=a:1\nserver.2=b:1", 2, NULL },
	{ "2 \r\n", "server.1=a:1\nserver.2=b:1\nserverId=2", 2, NULL },
	{ "7", "", 7, NULL },
	{ "0", "server.0=a:1\nserver.1=b:1", 0, NULL },
	{ "0", "server.1=a:1\nserver.2=b:1", -1, "the server id is 0 (myid), but there is no ..." },
	{ "1", "server.0=a:1\nserver.1=b:1\nserverId=0", -1,
		"zoo.cfg:3: the server id is 0, but /tmp/..." },
	{ "7", "server.1=a:1", -1, "the server id is 7 (myid), but there is no server.7 ..." },
	{ "2", "server.1=a:1\nserver.2=b:1\nserverId=1", -1,
		"zoo.cfg:3: the server id is 1, but /tmp/..." },
	{ "", "server.1=a:1", -1, "/myid: expected only a server id ..." },
	{ "two", "server.1=a:1", -1, "/myid: expected only a server id ..." },
	{ "256", "server.1=a:1", -1, "/myid: expected only a server id ..." },
	{ "4294967297", "server.1=a:1", -1, "/myid: expected only a server id ..." },
	{ "replace this text", "", 0, NULL },
};

TEST(test_myid, .to = (int)(sizeof myid_rows / sizeof myid_rows[0]))
{
	const struct myid_row *row = &myid_rows[_i];
	make_folder();
	put_file("myid", row->myid);
	char text[300];
	snprintf(text, sizeof text, "%s\ndataDir=%s\n", row->text, folder);
	int r = parse_all(text);
	remove_folder();
	if (row->error == NULL) {
		ck_assert_msg(r == 0, "%s", err.text);
		ck_assert_int_eq(conf.server_id, row->id);
		return;
	}
	ck_assert_int_eq(r, PANDO_EINVAL);
	if (row->error[0] == '/')
		memmove(err.text, err.text + strlen(folder), sizeof err.text - strlen(folder));
	ck_error(row->error);
}

/* What ZooKeeper's reconfig left behind. */
TEST(test_dynamic_file)
{
	make_folder();
	put_file("zoo.dyn", "server.1=a:2888:3888:participant;0.0.0.0:2181\n"
			    "server.2=b:2888:3888:participant;0.0.0.0:2182\nversion=100000000\n");
	char text[200];
	snprintf(text, sizeof text, "dynamicConfigFile=%s\nserverId=2", in_folder("zoo.dyn"));
	int r = parse_all(text);
	ck_assert_msg(r == 0, "%s", err.text);
	ck_assert_uint_eq(conf.member_count, 2);
	ck_assert_int_eq(conf.client_port, 2182);
	ck_assert_ptr_null(conf.client_addr);
	run_conf_done(&conf);
	run_conf_defaults(&conf);
	put_file("zoo.dyn", "server.1=a:2888:3888\ntickTime=5\n");
	r = parse_all(text);
	remove_folder();
	ck_assert_int_eq(r, PANDO_EINVAL);
	ck_assert_ptr_nonnull(
		strstr(err.text, "/zoo.dyn:2: tickTime is not allowed in the dynamic"));
}

TEST(test_whitelist)
{
	ck_assert(run_conf_allows_word(&conf, "ruok"));
	ck_assert_int_eq(parse("4lw.commands.whitelist=ruok , srvr,mntrx"), 0);
	ck_assert(run_conf_allows_word(&conf, "ruok"));
	ck_assert(run_conf_allows_word(&conf, "srvr\n"));
	ck_assert(!run_conf_allows_word(&conf, "mntr"));
	ck_assert(!run_conf_allows_word(&conf, "stat"));
	ck_assert_int_eq(parse("4lw.commands.whitelist="), 0);
	ck_assert(!run_conf_allows_word(&conf, "ruok"));
}

/* --- the command line */

static char config_path[64];

static const struct args_row {
	const char *args; /* separated by |; @ is a file that says tickTime=111, clientPort=5,
			     dataDir=/f */
	const char *error;
	enum run_conf_todo todo;
	const char *key;
	const char *value;
} args_rows[] = {
	{ "", NULL, RUN_CONF_SERVE, "clientPort", "2181" },
	{ "-c|@", NULL, RUN_CONF_SERVE, "tickTime", "111" },
	{ "-c@", NULL, RUN_CONF_SERVE, "tickTime", "111" },
	{ "--config=@|--check", NULL, RUN_CONF_CHECK, "clientPortAddress", "*" },
	{ "--set|tickTime=222|-c|@", NULL, RUN_CONF_SERVE, "tickTime", "222" },
	{ "--set|tickTime=1|--set=tickTime = 333 ", NULL, RUN_CONF_SERVE, "tickTime", "333" },
	{ "--data|/d|-c|@", NULL, RUN_CONF_SERVE, "dataDir", "/d" },
	{ "--data|/d|--set|dataDir=/e", NULL, RUN_CONF_SERVE, "dataDir", "/e" },
	{ "--listen|10.0.0.1:0|-c|@", NULL, RUN_CONF_SERVE, "clientPort", "0" },
	{ "--listen|10.0.0.1:0|-c|@", NULL, RUN_CONF_SERVE, "clientPortAddress", "10.0.0.1" },
	{ "--listen|[::1]:99", NULL, RUN_CONF_SERVE, "clientPortAddress", "::1" },
	{ "--listen|:99", NULL, RUN_CONF_SERVE, "clientPortAddress", "*" },
	{ "--listen|*:99|--set|clientPortAddress=::", NULL, RUN_CONF_SERVE, "clientPortAddress",
		"::" },
	{ "--set|server.1=a:1:2;44|--listen|localhost:55", NULL, RUN_CONF_SERVE, "clientPort",
		"55" },
	{ "--id|2|--set|server.1=a:1;44|--set|server.2=b:1;55", NULL, RUN_CONF_SERVE, "clientPort",
		"55" },
	{ "--id|two", "--id: serverId=two is not a number; ...", 0, NULL, NULL },
	{ "--version|-c|/nonexistent", NULL, RUN_CONF_VERSION, NULL, NULL },
	{ "--check|-h", NULL, RUN_CONF_HELP, NULL, NULL },
	{ "-c|/nonexistent",
		"/nonexistent: cannot open the configuration file: No such file or directory", 0,
		NULL, NULL },
	{ "-c|@|-c|/x", "-c /tmp/...", 0, NULL, NULL },
	{ "-c", "--config needs a value: --config FILE", 0, NULL, NULL },
	{ "--check=yes", "--check takes no value", 0, NULL, NULL },
	{ "zoo.cfg", "zoo.cfg: unexpected argument; to read a configuration file, use -c zoo.cfg",
		0, NULL, NULL },
	{ "--lisen|x", "--lisen: unknown option; see pandod --help", 0, NULL, NULL },
	{ "-x", "-x: unknown option; see pandod --help", 0, NULL, NULL },
	{ "--set|tickTime", "--set tickTime: missing value; expected --set KEY=VALUE", 0, NULL,
		NULL },
	{ "--set|dataDri=x", "--set: unknown key dataDri; did you mean dataDir? ...", 0, NULL,
		NULL },
	{ "--set|forceSync=no", "--set: forceSync is not supported: ...", 0, NULL, NULL },
	{ "--data=", "--data: dataDir has no value; ...", 0, NULL, NULL },
	{ "--listen|2181",
		"--listen 2181: missing port; expected ADDR:PORT, [V6ADDR]:PORT or *:PORT", 0, NULL,
		NULL },
	{ "--listen|::1:2181", "--listen ::1:2181: an IPv6 address must be in brackets; ...", 0,
		NULL, NULL },
	{ "--listen|a:99999", "--listen: clientPort=99999 is out of range; ...", 0, NULL, NULL },
	{ "--listen|a:", "--listen: clientPort has no value; ...", 0, NULL, NULL },
	{ "--listen|a b:1", "--listen: clientPortAddress=a b is not an IP address ...", 0, NULL,
		NULL },
};

TEST(test_args, .to = (int)(sizeof args_rows / sizeof args_rows[0]))
{
	const struct args_row *row = &args_rows[_i];
	snprintf(config_path, sizeof config_path, "/tmp/pando-conf-XXXXXX");
	int fd = mkstemp(config_path);
	ck_assert_int_ge(fd, 0);
	static const char text[] = "tickTime=111\nclientPort=5\ndataDir=/f\n";
	ck_assert_int_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
	close(fd);
	char args[400];
	size_t n = 0;
	for (const char *p = row->args; *p != '\0'; p++)
		n += (size_t)snprintf(args + n, sizeof args - n, "%.*s", *p == '@' ? 64 : 1,
			*p == '@' ? config_path : p);
	args[n] = '\0';
	char *argv[20] = { args + n };
	int argc = 1;
	for (char *save, *a = strtok_r(args, "|", &save); a != NULL; a = strtok_r(NULL, "|", &save))
		argv[argc++] = a;
	enum run_conf_todo todo = RUN_CONF_SERVE;
	int r = run_conf_args(argc, argv, &conf, &notices, &todo, &err);
	unlink(config_path);
	if (row->error != NULL) {
		ck_assert_int_lt(r, 0);
		ck_error(row->error);
		return;
	}
	ck_assert_msg(r == 0, "%s", err.text);
	ck_assert_int_eq(todo, row->todo);
	if (row->key != NULL)
		ck_value(row->key, row->value);
}

TEST(test_help_names_the_options)
{
	static const char *const names[] = { "-c", "--config", "--data", "--listen", "--id",
		"--set", "--check", "--version", "--help" };
	for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
		ck_assert_ptr_nonnull(strstr(run_conf_help(), names[i]));
}
