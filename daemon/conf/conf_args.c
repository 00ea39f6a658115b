/* pandod's command line. */
#include "daemon/conf/conf_int.h"

#include <stdlib.h>

#include "daemon/conf/conf_peek.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_mem.h"

enum option_kind {
	OPT_FILE,
	OPT_DATA,
	OPT_LISTEN,
	OPT_HTTP,
	OPT_ETCD,
	OPT_CONSUL,
	OPT_ID,
	OPT_SET,
	OPT_ENV,
	OPT_CHECK,
	OPT_CHECK_DATA,
	OPT_DUMP_DATA,
	OPT_SET_ASIDE,
	OPT_NEW_ENSEMBLE,
	OPT_INSPECT,
	OPT_RESTORE,
	OPT_KEY_FILE,
	OPT_AFTER_ZXID,
	OPT_NO_WAIT,
	OPT_ALLOW_EXPANSION,
	OPT_NEW_MEMBERS,
	OPT_IMPORT_ZOOKEEPER,
	OPT_CHECK_ZOOKEEPER,
	OPT_EXPORT_ZOOKEEPER,
	OPT_ZOOKEEPER_LOG_DIR,
	OPT_IGNORE_DIGEST,
	OPT_DROP_ROLES,
	OPT_VERSION,
	OPT_HELP
};

static const struct option_row {
	const char *name;
	const char *brief; /* one letter with its dash, or NULL */
	const char *value; /* what it is called, or NULL when there is none */
	enum option_kind kind;
} options[] = {
	{ "--config", "-c", "FILE", OPT_FILE },
	{ "--data", NULL, "DIR", OPT_DATA },
	{ "--listen", NULL, "ADDR:PORT", OPT_LISTEN },
	{ "--http", NULL, "ADDR:PORT", OPT_HTTP },
	{ "--etcd", NULL, "ADDR:PORT", OPT_ETCD },
	{ "--consul", NULL, "ADDR:PORT", OPT_CONSUL },
	{ "--id", NULL, "N", OPT_ID },
	{ "--set", "-D", "KEY=VALUE", OPT_SET },
	{ "--env", NULL, NULL, OPT_ENV },
	{ "--check", NULL, NULL, OPT_CHECK },
	{ "--check-data", NULL, "DIR", OPT_CHECK_DATA },
	{ "--dump-data", NULL, "DIR", OPT_DUMP_DATA },
	{ "--set-aside", NULL, "DIR", OPT_SET_ASIDE },
	{ "--new-ensemble", NULL, "DIR", OPT_NEW_ENSEMBLE },
	{ "--inspect", NULL, "DIR", OPT_INSPECT },
	{ "--restore", NULL, "FILE", OPT_RESTORE },
	{ "--key-file", NULL, "FILE", OPT_KEY_FILE },
	{ "--after-zxid", NULL, "ZXID", OPT_AFTER_ZXID },
	{ "--no-wait", NULL, NULL, OPT_NO_WAIT },
	{ "--allow-expansion", NULL, NULL, OPT_ALLOW_EXPANSION },
	{ "--new-members", NULL, NULL, OPT_NEW_MEMBERS },
	{ "--import-zookeeper", NULL, "DIR", OPT_IMPORT_ZOOKEEPER },
	{ "--check-zookeeper", NULL, "DIR", OPT_CHECK_ZOOKEEPER },
	{ "--export-zookeeper", NULL, "DIR", OPT_EXPORT_ZOOKEEPER },
	{ "--zookeeper-log-dir", NULL, "DIR", OPT_ZOOKEEPER_LOG_DIR },
	{ "--ignore-digest", NULL, NULL, OPT_IGNORE_DIGEST },
	{ "--drop-roles", NULL, NULL, OPT_DROP_ROLES },
	{ "--version", "-V", NULL, OPT_VERSION },
	{ "--help", "-h", NULL, OPT_HELP },
};

static const char help[] =
	"usage: pandod [-c FILE] [--data DIR] [--listen ADDR:PORT] [--id N] [--set KEY=VALUE]...\n"
	"              [--http ADDR:PORT] [--etcd ADDR:PORT] [--consul ADDR:PORT] [--env] [--check]\n"
	"       pandod --check-data DIR | --dump-data DIR | --set-aside DIR |\n"
	"              --new-ensemble DIR [--no-wait]\n"
	"       pandod --inspect DIR|FILE [--key-file FILE] [--listen ADDR:PORT]\n"
	"       pandod [-c FILE] --restore FILE|DIR [--key-file FILE] [--after-zxid ZXID] [--no-wait]\n"
	"       pandod [-c FILE] --import-zookeeper DIR | --export-zookeeper DIR\n"
	"       pandod --check-zookeeper DIR [--check-zookeeper DIR]...\n"
	"\n"
	"A ZooKeeper-compatible coordination server.\n"
	"\n"
	"  -c, --config FILE    read this configuration file (zoo.cfg syntax and keys)\n"
	"      --data DIR       data directory (dataDir); default ./pando-data\n"
	"      --listen ADDR:PORT\n"
	"                       client address (clientPortAddress, clientPort); default\n"
	"                       127.0.0.1:2181; *:PORT for all addresses, [ADDR]:PORT for IPv6\n"
	"      --http ADDR:PORT serve metrics, health checks and the JSON API there (httpAddress)\n"
	"      --etcd ADDR:PORT serve etcd's v3 API there (etcdAddress)\n"
	"      --consul ADDR:PORT\n"
	"                       serve Consul's KV API there (consulAddress)\n"
	"      --id N           server id (serverId); default: the number in DIR/myid\n"
	"  -D, --set KEY=VALUE  set any configuration key\n"
	"      --env            read ZOO_* and PANDO_CFG_* variables, with a container's defaults\n"
	"      --check          validate the configuration, list all problems and exit\n"
	"      --check-data DIR verify a data directory or a copy of one, read-only, and exit:\n"
	"                       status 0 if intact, 1 if corrupt, 2 if unreadable\n"
	"      --dump-data DIR  print the state file and the log as JSON lines and exit\n"
	"      --set-aside DIR  move a stopped member's data to DIR/aside-N and exit; the member\n"
	"                       resyncs from the others at its next start\n"
	"      --new-ensemble DIR\n"
	"                       after permanent loss of quorum, force a new ensemble from this\n"
	"                       stopped member's data and exit; writes that it lacks are lost\n"
	"      --inspect DIR    serve a read-only copy of quarantined data, with its history, for\n"
	"                       pando why and pando log, or of a backup; prints the login\n"
	"      --restore FILE   begin a new ensemble in the empty data directory from a backup\n"
	"                       (- for standard input), or from a copy of a data directory,\n"
	"                       and exit; all sessions end\n"
	"      --key-file FILE  with --restore or --inspect: the key of an encrypted backup\n"
	"      --after-zxid ZXID\n"
	"                       with --restore: start zxids above this one too\n"
	"      --no-wait        with --restore or --new-ensemble: do not wait for old locks\n"
	"      --allow-expansion\n"
	"                       with --restore or --inspect: accept any compression ratio\n"
	"      --new-members    with --restore: use the server lines, though the backup has others\n"
	"      --import-zookeeper DIR\n"
	"                       fill the empty data directory from a stopped ZooKeeper's dataDir,\n"
	"                       sessions included, and exit\n"
	"      --check-zookeeper DIR\n"
	"                       verify a ZooKeeper's dataDir, read-only, and exit; given several\n"
	"                       times, also say which is the newest\n"
	"      --zookeeper-log-dir DIR\n"
	"                       after either of these two: that ZooKeeper's dataLogDir\n"
	"      --ignore-digest  with either of them: do not verify ZooKeeper's digest\n"
	"      --export-zookeeper DIR\n"
	"                       write this stopped server's tree as a ZooKeeper dataDir and exit\n"
	"      --drop-roles     with it: export although nodes that only roles protect become open\n"
	"  -V, --version        print the version and exit\n"
	"  -h, --help           print this help and exit\n"
	"\n"
	"Options override the file, and later options override earlier ones.\n"
	"See pando.conf(5) for the keys and pandod(8) for the server.\n";

const char *run_conf_help(void) { return help; }

/* One option as it stands on the command line; value is NULL when it has none. */
struct given {
	const struct option_row *row;
	const char *value;
};

/* Takes the option at argv[*at] and moves on. */
static int take_option(int argc, char **argv, int *at, struct given *ret, struct rt_err *ret_err)
{
	const char *arg = argv[(*at)++];
	*ret = (struct given){ 0 };
	if (arg[0] != '-' || arg[1] == '\0')
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%.*s: unexpected argument; to read a configuration file, use -c %.*s",
			CUT(arg), CUT(arg));
	for (size_t i = 0; i < sizeof options / sizeof options[0]; i++) {
		const struct option_row *row = &options[i];
		size_t n = strlen(row->name);
		const char *value = NULL;
		if (strncmp(arg, row->name, n) == 0 && (arg[n] == '\0' || arg[n] == '='))
			value = arg[n] == '=' ? arg + n + 1 : NULL;
		else if (row->brief != NULL && strncmp(arg, row->brief, 2) == 0 &&
			 (row->value != NULL || arg[2] == '\0'))
			value = arg[2] != '\0' ? arg + 2 : NULL;
		else
			continue;
		if (row->value == NULL && value != NULL)
			return rt_err_set(ret_err, PANDO_EINVAL, "%s takes no value", row->name);
		if (row->value != NULL && value == NULL) {
			if (*at == argc)
				return rt_err_set(ret_err, PANDO_EINVAL, "%s needs a value: %s %s",
					row->name, row->name, row->value);
			value = argv[(*at)++];
		}
		*ret = (struct given){ row, value };
		return 0;
	}
	return rt_err_set(
		ret_err, PANDO_EINVAL, "%.*s: unknown option; see pandod --help", CUT(arg));
}

/* RUN_CONF_SERVE for an option that does not name a ZooKeeper's dataDir. */
static enum run_conf_todo zookeeper_todo(enum option_kind kind)
{
	return kind == OPT_IMPORT_ZOOKEEPER   ? RUN_CONF_IMPORT_ZOOKEEPER
	       : kind == OPT_CHECK_ZOOKEEPER  ? RUN_CONF_CHECK_ZOOKEEPER
	       : kind == OPT_EXPORT_ZOOKEEPER ? RUN_CONF_EXPORT_ZOOKEEPER
					      : RUN_CONF_SERVE;
}

static int apply_zookeeper_option(struct run_conf *conf, const struct given *g,
	enum run_conf_todo todo, struct rt_err *ret_err)
{
	const char *name = g->row->name;
	size_t count = conf->zookeeper_count;
	bool reads = todo == RUN_CONF_IMPORT_ZOOKEEPER || todo == RUN_CONF_CHECK_ZOOKEEPER;
	if (g->value != NULL && g->value[0] == '\0')
		return rt_err_set(ret_err, PANDO_EINVAL, "%s needs a value: %s DIR", name, name);
	if (g->row->kind == OPT_IGNORE_DIGEST || g->row->kind == OPT_ZOOKEEPER_LOG_DIR) {
		if (!reads)
			return rt_err_set(ret_err, PANDO_EINVAL,
				"%s needs --import-zookeeper or --check-zookeeper", name);
		if (g->row->kind == OPT_IGNORE_DIGEST)
			conf->zookeeper_ignore_digest = true;
		else
			conf->zookeeper[count > 0 ? count - 1 : 0].log_dir = g->value;
		return 0;
	}
	size_t most = todo == RUN_CONF_CHECK_ZOOKEEPER ? RUN_CONF_ZOOKEEPERS_MAX : 1;
	if (zookeeper_todo(g->row->kind) != todo)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s cannot be combined with another operation", name);
	if (count == most)
		return rt_err_set(ret_err, PANDO_EINVAL, "%s is given too often; the limit is %zu",
			name, most);
	conf->zookeeper[conf->zookeeper_count++].dir = g->value;
	return 0;
}

static int take_after_zxid(const char *text, struct run_restore *restore, struct rt_err *ret_err)
{
	const uint64_t most = UINT64_C(0x3fffffffffffffff); /* as initialZxid */
	bool hex = text[0] == '0' && (text[1] == 'x' || text[1] == 'X');
	const char *digits = hex ? text + 2 : text;
	size_t count = strspn(digits, hex ? "0123456789abcdefABCDEF" : "0123456789");
	uint64_t zxid = strtoull(digits, NULL, hex ? 16 : 10);
	if (count == 0 || digits[count] != '\0' || zxid > most)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"--after-zxid %.*s: expected a decimal number, or a hexadecimal one after 0x, "
			"up to 0x%llx",
			CUT(text), (unsigned long long)most);
	restore->has_after_zxid = true;
	restore->after_zxid = (int64_t)zxid;
	return 0;
}

static int apply_restore_option(struct run_restore *restore, const struct given *g,
	enum run_conf_todo todo, struct rt_err *ret_err)
{
	enum option_kind kind = g->row->kind;
	bool applies =
		todo == RUN_CONF_RESTORE ||
		(kind == OPT_NO_WAIT && todo == RUN_CONF_NEW_ENSEMBLE) ||
		((kind == OPT_KEY_FILE || kind == OPT_ALLOW_EXPANSION) && todo == RUN_CONF_INSPECT);
	if (!applies || (kind == OPT_RESTORE && restore->file != NULL))
		return rt_err_set(ret_err, PANDO_EINVAL, "%s %s", g->row->name,
			kind == OPT_RESTORE   ? "cannot be combined with another operation"
			: kind == OPT_NO_WAIT ? "needs --restore or --new-ensemble"
					      : "needs --restore");
	if (kind == OPT_AFTER_ZXID)
		return take_after_zxid(g->value, restore, ret_err);
	if (kind == OPT_RESTORE)
		restore->file = g->value;
	else if (kind == OPT_KEY_FILE)
		restore->key_file = g->value;
	else if (kind == OPT_ALLOW_EXPANSION)
		restore->allow_expansion = true;
	else if (kind == OPT_NEW_MEMBERS)
		restore->new_members = true;
	else
		restore->no_wait = true;
	return 0;
}

/* First pass: every option is well-formed; the file is known; whether anything is to be served. */
static int look_over(int argc, char **argv, const char **ret_file, bool *ret_env,
	enum run_conf_todo *ret_todo, struct rt_err *ret_err)
{
	for (int at = 1; at < argc;) {
		struct given g;
		int r = take_option(argc, argv, &at, &g, ret_err);
		if (r < 0)
			return r;
		if (g.row->kind == OPT_FILE) {
			if (*ret_file != NULL)
				return rt_err_set(ret_err, PANDO_EINVAL,
					"-c %.*s and -c %.*s: only one configuration file can be given",
					CUT(*ret_file), CUT(g.value));
			*ret_file = g.value;
		} else if (g.row->kind == OPT_ENV) {
			*ret_env = true;
		} else if (g.row->kind == OPT_CHECK &&
			   (*ret_todo == RUN_CONF_SERVE || *ret_todo == RUN_CONF_RESTORE)) {
			*ret_todo = RUN_CONF_CHECK; /* a restore must not pass for a dry run */
		} else if (g.row->kind == OPT_RESTORE && *ret_todo == RUN_CONF_SERVE) {
			*ret_todo = RUN_CONF_RESTORE;
		} else if (g.row->kind == OPT_CHECK_DATA || g.row->kind == OPT_DUMP_DATA) {
			*ret_todo = g.row->kind == OPT_CHECK_DATA ? RUN_CONF_CHECK_DATA
								  : RUN_CONF_DUMP_DATA;
		} else if (g.row->kind == OPT_SET_ASIDE) {
			*ret_todo = RUN_CONF_SET_ASIDE;
		} else if (g.row->kind == OPT_NEW_ENSEMBLE) {
			*ret_todo = RUN_CONF_NEW_ENSEMBLE;
		} else if (g.row->kind == OPT_INSPECT) {
			*ret_todo = RUN_CONF_INSPECT;
		} else if (zookeeper_todo(g.row->kind) != RUN_CONF_SERVE) {
			if (*ret_todo == RUN_CONF_SERVE)
				*ret_todo = zookeeper_todo(g.row->kind);
		} else if (g.row->kind == OPT_VERSION || g.row->kind == OPT_HELP) {
			*ret_todo = g.row->kind == OPT_HELP ? RUN_CONF_HELP : RUN_CONF_VERSION;
			return 0;
		}
	}
	return 0;
}

static int apply_option(struct run_conf *conf, const struct given *g, enum run_conf_todo todo,
	struct rt_buf *notices, struct rt_err *ret_err)
{
	switch (g->row->kind) {
	case OPT_DATA:
	case OPT_CHECK_DATA:
	case OPT_DUMP_DATA:
	case OPT_SET_ASIDE:
	case OPT_NEW_ENSEMBLE:
	case OPT_INSPECT:
		return run_conf_assign(conf, rt_slice_str("dataDir"), rt_slice_str(g->value),
			g->row->name, notices, ret_err);
	case OPT_LISTEN:
		return run_conf_listen(conf, g->value, ret_err);
	case OPT_HTTP:
		return run_conf_assign(conf, rt_slice_str("httpAddress"), rt_slice_str(g->value),
			g->row->name, notices, ret_err);
	case OPT_ETCD:
		return run_conf_assign(conf, rt_slice_str("etcdAddress"), rt_slice_str(g->value),
			g->row->name, notices, ret_err);
	case OPT_CONSUL:
		return run_conf_assign(conf, rt_slice_str("consulAddress"), rt_slice_str(g->value),
			g->row->name, notices, ret_err);
	case OPT_ID:
		return run_conf_assign(conf, rt_slice_str("serverId"), rt_slice_str(g->value),
			g->row->name, notices, ret_err);
	case OPT_SET:
		return run_conf_set(conf, g->value, notices, ret_err);
	case OPT_RESTORE:
	case OPT_KEY_FILE:
	case OPT_AFTER_ZXID:
	case OPT_NO_WAIT:
	case OPT_ALLOW_EXPANSION:
	case OPT_NEW_MEMBERS:
		return apply_restore_option(&conf->restore, g, todo, ret_err);
	case OPT_IMPORT_ZOOKEEPER:
	case OPT_CHECK_ZOOKEEPER:
	case OPT_EXPORT_ZOOKEEPER:
	case OPT_ZOOKEEPER_LOG_DIR:
	case OPT_IGNORE_DIGEST:
		return apply_zookeeper_option(conf, g, todo, ret_err);
	case OPT_DROP_ROLES:
		conf->zookeeper_drop_roles = true;
		return todo == RUN_CONF_EXPORT_ZOOKEEPER
			       ? 0
			       : rt_err_set(ret_err, PANDO_EINVAL, "--drop-roles needs --export-zookeeper");
	case OPT_FILE:
	case OPT_ENV:
	case OPT_CHECK:
	case OPT_VERSION:
	case OPT_HELP:
		return 0;
	}
	UNREACHABLE("kind of option");
}

int run_conf_args(int argc, char **argv, struct run_conf *conf, struct rt_buf *notices,
	enum run_conf_todo *ret_todo, struct rt_err *ret_err)
{
	const char *file = NULL;
	bool env = false;
	enum run_conf_todo todo = RUN_CONF_SERVE;
	int r = look_over(argc, argv, &file, &env, &todo, ret_err);
	if (r < 0)
		return r;
	if (todo == RUN_CONF_VERSION || todo == RUN_CONF_HELP) {
		*ret_todo = todo;
		return 0;
	}
	if (todo == RUN_CONF_INSPECT && (file != NULL || env))
		return rt_err_set(ret_err, PANDO_EINVAL,
			"--inspect takes neither -c nor --env, which would give the copy a member's ports "
			"and files; use --listen, and --set dataLogDir=DIR if the log is elsewhere");
	struct run_conf_report report = { .notices = notices, .first = ret_err };
	if (env)
		run_conf_env_begin(conf, file != NULL, &report);
	if (file != NULL && !run_conf_take_file(conf, file, &report))
		return report.result;
	if (env)
		run_conf_env_take(conf, &report);
	for (int at = 1; at < argc;) {
		struct given g;
		r = take_option(argc, argv, &at, &g, NULL);
		ASSERT(r == 0); /* look_over has seen them all */
		run_conf_passed(&report, apply_option(conf, &g, todo, notices, &report.why));
	}
	if (env)
		run_conf_env_end(conf, &report);
	if (todo == RUN_CONF_SERVE || todo == RUN_CONF_CHECK)
		run_conf_java_check(conf, env, &report);
	run_conf_complete(conf, &report);
	if (report.result == 0)
		*ret_todo = todo;
	return report.result;
}

struct run_conf_peek run_conf_peek_args(char **argv)
{
	const char *file = NULL;
	bool checks = false, more = false;
	int argc = 0;
	while (argv[argc] != NULL)
		argc++;
	for (int at = 1; at < argc;) {
		struct given g;
		bool known = take_option(argc, argv, &at, &g, NULL) == 0 && g.row != NULL;
		if (known && g.row->kind == OPT_CHECK)
			checks = true;
		else if (known && g.row->kind == OPT_FILE && file == NULL)
			file = g.value;
		else
			more = true;
	}
	return (struct run_conf_peek){ .file = file, .only_checks = checks && !more };
}

static char **copy_arguments(int argc, char **argv)
{
	size_t bytes = ((size_t)argc + 1) * sizeof *argv;
	for (int i = 0; i < argc; i++)
		bytes += strlen(argv[i]) + 1;
	char **copy = rt_calloc(1, bytes);
	char *text = (char *)(copy + argc + 1);
	for (int i = 0; i < argc; i++) {
		copy[i] = memcpy(text, argv[i], strlen(argv[i]));
		text += strlen(argv[i]) + 1;
	}
	return copy;
}

char **run_conf_hide_secrets(int argc, char **argv)
{
	char **copy = copy_arguments(argc, argv);
	struct given g;
	for (int at = 1; at < argc && take_option(argc, argv, &at, &g, NULL) == 0;) {
		if (g.row->kind != OPT_SET)
			continue;
		const char *key = g.value + strspn(g.value, " \t");
		const struct run_conf_key *row = run_conf_lookup(key, strcspn(key, "= \t")).row;
		char *equals = strchr(argv[at - 1] + (key - argv[at - 1]), '=');
		if (row != NULL && row->secret && equals != NULL)
			memset(equals + 1, '*', strlen(equals + 1));
	}
	return copy;
}
