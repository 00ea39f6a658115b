/* Configuration files as people write them: unknown keys, ambiguous values, several errors at once,
 * and other encodings. */
#include "tests/unit/unit.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "daemon/conf/conf.h"
#include "schema/errors_gen.h"

#define BYTES(literal) literal, sizeof(literal) - 1

static struct run_conf conf;
static struct rt_buf notices;
static struct rt_err err;
static char directory[4096];

static void setup(void)
{
	run_conf_defaults(&conf);
	rt_buf_init(&notices, 1 << 20);
	memset(&err, 0, sizeof err);
	const char *tmp = getenv("TMPDIR");
	snprintf(directory, sizeof directory, "%s/pando-conf-XXXXXX", tmp != NULL ? tmp : P_tmpdir);
	ck_assert_ptr_nonnull(mkdtemp(directory));
	ck_assert_int_eq(chdir(directory), 0);
}

static void teardown(void)
{
	run_conf_done(&conf);
	rt_buf_done(&notices);
	unlink("zoo.cfg");
	unlink("zoo.dyn");
	unlink("myid");
	ck_assert_int_eq(rmdir(directory), 0);
}

static void write_file(const char *name, const char *bytes, size_t len)
{
	FILE *f = fopen(name, "w");
	ck_assert_ptr_nonnull(f);
	ck_assert_uint_eq(fwrite(bytes, 1, len, f), len);
	ck_assert_int_eq(fclose(f), 0);
}

/* pandod -c zoo.cfg --check */
static int check_file(void)
{
	char program[] = "pandod", file[] = "-czoo.cfg", option[] = "--check";
	char *argv[] = { program, file, option };
	enum run_conf_todo todo;
	return run_conf_args(3, argv, &conf, &notices, &todo, &err);
}

static int check(const char *text)
{
	write_file("zoo.cfg", text, strlen(text));
	return check_file();
}

/* The notices of one level, one a line. */
static const char *reported(enum run_conf_level wanted)
{
	static char all[1 << 16];
	size_t at = 0, len = 0;
	enum run_conf_level level;
	struct rt_slice text;
	all[0] = '\0';
	while (run_conf_next_notice(&notices, &at, &level, &text))
		if (level == wanted)
			len += (size_t)snprintf(all + len, sizeof all - len, "%.*s\n",
				(int)text.len, (const char *)text.p);
	return all;
}

static void assert_contains(const char *text, const char *part)
{
	ck_assert_msg(strstr(text, part) != NULL, "'%s' is not in '%s'", part, text);
}

static int count_lines(const char *text)
{
	int n = 0;
	for (; *text != '\0'; text++)
		n += *text == '\n';
	return n;
}

static const struct row {
	const char *text, *message;
} warnings[] = {
	{ "adminPort=9990", "zoo.cfg:1: unknown key adminPort (ignored); " },
	{ "autopurge.purgeInteval=12", "(ignored); did you mean autopurge.purgeInterval?" },
	{ "tickTme=1", "did you mean tickTime?" },
	{ "maxClientConnections=5", "did you mean maxClientCnxns?" },
	{ "jutemaxbuffer=5", "did you mean jute.maxbuffer?" },
	{ "requestThrottleLimits=5", "did you mean requestThrottleLimit?" },
	{ "tickTime\\u003d1", "unknown key tickTime=1 (ignored); did you mean tickTime?" },
	{ "colour=blue", "unknown key colour (ignored); see pando.conf(5)" },
	{ "serverPort=1", "unknown key serverPort (ignored)" },
	{ "service.name=zk", "unknown key service.name (ignored)" },
	{ "datadir.autocreate=yes", "means true here, but false to ZooKeeper" },
	{ "readonlymode.enabled=Yes", "means true here, but false to ZooKeeper" },
	{ "zookeeper.DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=",
		"ZooKeeper ignores it in a file" },
	{ "zookeeper.reconfigEnabled=true", "ZooKeeper ignores it in a file" },
	{ "zookeeper.quorumListenOnAllIPs=true", "ZooKeeper ignores it in a file" },
	{ "zookeeper.4lw.commands.whitelist=*", "ZooKeeper ignores it in a file" },
	{ "dataDir=data\xc2\xa0", "dataDir contains a no-break or zero-width space" },
	{ "dataDir=\"data\"", "contains quotes" },
	{ "dataLogDir=log # fast disk", "contains a trailing comment" },
	{ "history.exclude=/a, /secret/*", "history.exclude contains a wildcard" },
	{ "etcdRoot=/kv # the keys", "etcdRoot contains a trailing comment" },
	{ "consulDatacenter=\"east\"", "consulDatacenter contains quotes" },
	{ "ensembleAuthName=a ; for now", "ensembleAuthName contains a trailing comment" },
	{ "ssl.keyStore.password='secret'", "password contains quotes" },
	{ "dataDir=${HOME}/data", "dataDir contains a variable" },
	{ "skipACL=yes", "ACL checks are off" },
}, errors[] = {
	{ "server.1=a:1:2;3;4\nsecureClientPort=5", "secureClientPort=5 conflicts with client port 4" },
	{ "server.1=a:1:2;3;4;5", "port '4;5' is not a number" },
	{ "\n\n# x\nDATADIR=x", "zoo.cfg:4: unknown key DATADIR; did you mean dataDir? " },
	{ "data_dir=x", "did you mean dataDir? " },
	{ "dataDirectory=x", "did you mean dataDir? " },
	{ "dataLogsDir=x", "did you mean dataLogDir? " },
	{ "zookeeper.skipAcls=yes", "did you mean skipACL? " },
	{ "clientPortAdress=127.0.0.1", "did you mean clientPortAddress? " },
	{ "4lw.command.whitelist=ruok", "did you mean 4lw.commands.whitelist? " },
	{ "existNeedsRead=yes", "did you mean existsNeedsRead? " },
	{ "secureClientPrt=2281", "did you mean secureClientPort? " },
	{ "SSL.keyStore.location=/k", "did you mean ssl.*? " },
	{ "authprovider.1=x", "did you mean authProvider.*? " },
	{ "forcesync=no", "did you mean forceSync? " },
	{ "server.one=a:1:2", "did you mean server.N? " },
	{ "sever.1=a:1:2", "did you mean server.N? " },
	{ "server1=a:1:2", "did you mean server.N? " },
	{ "\xc2\xa0\xc2\xa0" "dataDir=x", "unknown key \\xc2\\xa0\\xc2\\xa0dataDir; it contains a non-ASCII" },
	{ "skipACL=true", "zoo.cfg:1: skipACL=true is ambiguous: ZooKeeper skips ACL checks only" },
	{ "skipACL=TRUE", "is ambiguous" },
	{ "skipACL=Yes", "is ambiguous" },
	{ "zookeeper.skipACL=yes", "is ambiguous: in a file, ZooKeeper ignores it" },
	{ "myid=1\nserver.1=Zoo:1:2\nserver.2=zoo:1:3", "same peer address" },
};

TEST_CASE("input", .setup = setup, .teardown = teardown);

TEST(test_warning, .to = (int)countof(warnings))
{
	ck_assert_msg(check(warnings[_i].text) == 0, "%s", err.text);
	assert_contains(reported(RUN_CONF_WARN), warnings[_i].message);
	ck_assert_str_eq(reported(RUN_CONF_ERROR), "");
}

TEST(test_an_excluded_key_needs_its_own_path)
{
	ck_assert_int_eq(
		check("etcdAddress=127.0.0.1:1\nhistory.exclude=/a,/etcd,/etcd/k=,/etcd/db/pw"), 0);
	assert_contains(reported(RUN_CONF_INFO), "/etcd/db/pw covers only the keys below it");
	ck_assert_ptr_null(strstr(reported(RUN_CONF_INFO), "/etcd/k="));
}

TEST(test_error, .to = (int)countof(errors))
{
	ck_assert_msg(check(errors[_i].text) == PANDO_EINVAL, "%s", errors[_i].text);
	assert_contains(err.text, errors[_i].message);
	ck_assert(!conf.skip_acl);
}

TEST(test_set_takes_the_system_property_name_of_skip_acl)
{
	ck_assert_int_eq(run_conf_set(&conf, "zookeeper.skipACL=yes", NULL, &err), 0);
	ck_assert(conf.skip_acl);
}

TEST(test_the_types_of_two_stores_are_no_duplicates)
{
	ck_assert_int_eq(check("ssl.keyStore.type=PEM\nssl.trustStore.type=PEM\n"), 0);
	ck_assert_str_eq(reported(RUN_CONF_INFO), "");
}

TEST(test_a_server_line_may_have_a_secure_port, .to = 2)
{
	static const char *const lines[] = { "server.1=a:1:2:participant;0.0.0.0:2181;2281\n",
		"server.1=a:1:2:participant;;[::1]:2281\n" };
	char text[200];
	(void)snprintf(
		text, sizeof text, "%sssl.keyStore.location=k\nssl.clientAuth=none\n", lines[_i]);
	ck_assert_msg(check(text) == 0, "%s", err.text);
	ck_assert_int_eq(conf.secure_port, 2281);
	ck_assert_pstr_eq(conf.secure_addr, _i == 0 ? NULL : "::1");
	ck_assert(run_conf_has_plain_port(&conf) == (_i == 0));
	/* Other members do not hear of it, and the file keeps it through a reconfig. */
	ck_assert_ptr_null(strstr(conf.members[0].text, "2281"));
	rt_buf_clear(&notices);
	run_conf_print_dynamic_line(&conf, 1, rt_slice_str(conf.members[0].text), &notices);
	ck_assert(rt_slice_is(rt_slice_of(notices.p, notices.len), lines[_i]));
}

TEST(test_all_problems_are_listed_in_order)
{
	ck_assert_int_eq(check("tickTime=soon\nadminPort=1\ndataDir=\\u12\nskipACL=true\n"
			       "server.1=a:1\nserver.2=a:1\nserverId=3\nminSessionTimeout=1h\n"
			       "logSegmentBytes=1m\n"),
		PANDO_EINVAL);
	assert_contains(err.text, "zoo.cfg:1: tickTime=soon");
	static const char *const parts[] = { "zoo.cfg:1: ", "zoo.cfg:3: ", "zoo.cfg:4: ",
		"no server.3 line", "zoo.cfg:6: ", "exceeds maxSessionTimeout", "zoo.cfg:9: " };
	const char *rest = reported(RUN_CONF_ERROR);
	ck_assert_int_eq(count_lines(rest), (int)countof(parts));
	for (int i = 0; i < (int)countof(parts); i++) {
		assert_contains(rest, parts[i]);
		rest = strstr(rest, parts[i]);
	}
	assert_contains(reported(RUN_CONF_WARN), "zoo.cfg:2: unknown key adminPort");
}

TEST(test_bad_server_line_causes_no_further_errors)
{
	ck_assert_int_eq(check("serverId=1\nserver.1=a\nserver.2=b:1:observer\n"), PANDO_EINVAL);
	ck_assert_int_eq(count_lines(reported(RUN_CONF_ERROR)), 1);
}

TEST(test_errors_are_limited)
{
	char text[3 * 1000 + 1] = { 0 };
	for (size_t i = 0; i + 1 < sizeof text; i++)
		text[i] = "=1\n"[i % 3];
	ck_assert_int_eq(check(text), PANDO_EINVAL);
	ck_assert_int_eq(count_lines(reported(RUN_CONF_ERROR)), RUN_CONF_ERRORS_MAX + 1);
	assert_contains(reported(RUN_CONF_ERROR), "zoo.cfg:101: too many errors");
}

TEST(test_unknown_keys_are_limited)
{
	static char text[2 * (RUN_CONF_UNKNOWN_MAX + 1) + 1];
	for (size_t i = 0; i + 1 < sizeof text; i++)
		text[i] = "x\n"[i % 2];
	ck_assert_int_eq(check(text), PANDO_EINVAL);
	assert_contains(err.text, "zoo.cfg:1001: more than 1000 unknown keys");
}

TEST(test_limits_without_effect_are_kept)
{
	ck_assert_int_eq(check("initLimit=30\nsyncLimit=soon"), 0);
	ck_assert_int_eq(conf.init_limit, 30);
	ck_assert_int_eq(conf.sync_limit, 5);
}

TEST(test_server_id_zero_without_its_line_is_unset)
{
	write_file("myid", BYTES("2\n"));
	ck_assert_int_eq(check("dataDir=.\nserverId=0\nserver.1=a:1\nserver.2=b:1"), 0);
	ck_assert_int_eq(conf.server_id, 2);
}

static const struct encoding {
	const char *mark, *indent, *eol;
	int unit_bytes;
	bool big_endian;
} encodings[] = {
	{ "", "", "\n", 1, false },
	{ "", "", "\r\n", 1, false },
	{ "", "", "\r", 1, false },
	{ "", " \t", " \t\n\n", 1, false },
	{ "\xef\xbb\xbf", "", "\r\n", 1, false },
	{ "\xff\xfe", "", "\r\n", 2, false },
	{ "\xfe\xff", " ", "\n", 2, true },
};

static void put_units(struct rt_buf *out, const struct encoding *e, const char *ascii, size_t len)
{
	for (size_t i = 0; i < len; i++) {
		if (e->unit_bytes == 2 && e->big_endian)
			rt_buf_char(out, '\0');
		rt_buf_char(out, ascii[i]);
		if (e->unit_bytes == 2 && !e->big_endian)
			rt_buf_char(out, '\0');
	}
}

static void write_encoded(const char *name, const struct encoding *e, const char *lines)
{
	struct rt_buf out;
	rt_buf_init(&out, 4096);
	rt_buf_str(&out, e->mark);
	for (const char *p = lines; *p != '\0'; p = strchr(p, '\n') + 1) {
		put_units(&out, e, e->indent, strlen(e->indent));
		put_units(&out, e, p, strcspn(p, "\n"));
		put_units(&out, e, e->eol, strlen(e->eol));
	}
	write_file(name, (const char *)out.p, out.len);
	rt_buf_done(&out);
}

TEST(test_every_file_reads_the_same_in_every_encoding, .to = (int)countof(encodings))
{
	write_encoded("zoo.cfg", &encodings[_i], "dataDir=.\n# note\ndynamicConfigFile=zoo.dyn\n");
	write_encoded("zoo.dyn", &encodings[_i], "server.1=a:1:2;3\nserver.12=b:4:5;6\n");
	write_encoded("myid", &encodings[_i], "12\n");
	ck_assert_msg(check_file() == 0, "%s", err.text);
	ck_assert_str_eq(reported(RUN_CONF_WARN), "");
	ck_assert_str_eq(conf.data_dir, ".");
	ck_assert_int_eq(conf.server_id, 12);
	ck_assert_uint_eq(conf.member_count, 2);
	ck_assert_str_eq(conf.members[1].text, "b:4:5:participant;0.0.0.0:6");
}

TEST(test_concatenated_files_may_each_have_a_byte_order_mark)
{
	ck_assert_int_eq(check("\xef\xbb\xbftickTime=7\n\xef\xbb\xbf"
			       "dataDir=x\n"),
		0);
	ck_assert_str_eq(conf.data_dir, "x");
}

static const struct {
	const char *bytes;
	size_t len;
} undecodable[] = {
	{ BYTES("a\0=\0b\0") },
	{ BYTES("\0a\0=\0b") },
	{ BYTES("\xff\xfe"
		"a\0=") },
	{ BYTES("\xff\xfe\0\xd8"
		"a\0") },
	{ BYTES("\xff\xfe\0\0a\0\0\0") },
};

TEST(test_undecodable_file_is_named_as_such, .to = (int)countof(undecodable))
{
	write_file("zoo.cfg", undecodable[_i].bytes, undecodable[_i].len);
	ck_assert_int_eq(check_file(), PANDO_EINVAL);
	assert_contains(err.text, "save it as UTF-8");
	ck_assert_int_eq(count_lines(reported(RUN_CONF_ERROR)), 1);
}

static const struct row placeholders[] = {
	{ "server.1=a:2881", "a:2881:3881:participant" },
	{ "server.1=a:2881:2881", "a:2881:3881:participant" },
	{ "server.1=a:65000;1", "a:65000:64000:participant;0.0.0.0:1" },
	{ "server.1=a:2881:7", "a:2881:7:participant" },
};

TEST(test_election_port_differs_from_the_peer_port, .to = (int)countof(placeholders))
{
	ck_assert_int_eq(check(placeholders[_i].text), 0);
	ck_assert_str_eq(conf.members[0].text, placeholders[_i].message);
}
