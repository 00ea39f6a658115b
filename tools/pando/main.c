/* pando: reads the global options and runs one sub-command. */
#include <errno.h>
#include <fcntl.h>
#include <locale.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/app.h"
#include "tools/pando/cli/default_servers.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/login_options.h"
#include "tools/pando/lib/dispatch.h"
#include "tools/pando/lib/job/job_helpers.h"

const struct group *const cmd_groups[] = {
	&group_node,
	&group_multi,
	&group_watch,
	&group_history,
	&group_acl,
	&group_access,
	&group_user,
	&group_quota,
	&group_cert,
	&group_grant,
	&group_together,
	&group_settings,
	&group_key,
	&group_keyspace,
	&group_setup,
	&group_server,
	&group_bench,
	&group_sim,
	&group_audit,
	&group_backup,
	&group_dump,
	&group_import,
	&group_shell,
	&group_about,
	NULL,
};

const struct opt cmd_globals[] = {
	[CMD_GLOBAL_SERVERS] = { 's', "servers", "HOST:PORT[,...]",
		"servers, with an optional /chroot (PANDO_SERVERS)" },
	[CMD_GLOBAL_OUTPUT] = { 'o', "output", "text|json", "output format (text)" },
	[CMD_GLOBAL_AUTH] = { OPT_LONG, "auth", "SCHEME:ID",
		"credentials, such as digest:USER:PASSWORD (PANDO_AUTH)" },
	[CMD_GLOBAL_AUTH_FILE] = { OPT_LONG, "auth-file", "FILE",
		"the same from a file (PANDO_AUTH_FILE)" },
	[CMD_GLOBAL_SASL_USER] = { OPT_LONG, "sasl-user", "NAME",
		"log in with SASL's DIGEST-MD5 (PANDO_SASL_USER)" },
	[CMD_GLOBAL_SASL_PASSWORD_FILE] = { OPT_LONG, "sasl-password-file", "FILE",
		"that user's password" },
	[CMD_GLOBAL_KERBEROS] = { OPT_LONG, "kerberos", NULL,
		"log in with your Kerberos ticket (PANDO_KERBEROS=1)" },
	[CMD_GLOBAL_KERBEROS_SERVICE] = { OPT_LONG, "kerberos-service", "NAME",
		"the servers' principal, as SERVICE[/HOST] (zookeeper)" },
	[CMD_GLOBAL_TIMEOUT] = { OPT_LONG, "timeout", "TIME",
		"give up when no server responds for this long (30s)" },
	[CMD_GLOBAL_SESSION] = { OPT_LONG, "session", "TIME",
		"session timeout: how long locks and ephemeral nodes outlive a crash (30s)" },
	[CMD_GLOBAL_LINEARIZABLE] = { OPT_LONG, "linearizable", NULL,
		"make reads see every acknowledged write" },
	[CMD_GLOBAL_READ_ONLY] = { OPT_LONG, "read-only", NULL,
		"accept a server without a quorum, whose data may be stale" },
	[CMD_GLOBAL_TLS] = { OPT_LONG, "tls", NULL,
		"connect with TLS; the next six options imply it (PANDO_TLS=1)" },
	[CMD_GLOBAL_CA] = { OPT_LONG, "ca", "FILE",
		"trust these CAs instead of the system's (PANDO_CA)" },
	[CMD_GLOBAL_CERT] = { OPT_LONG, "cert", "FILE", "client certificate (PANDO_CERT)" },
	[CMD_GLOBAL_KEY] = { OPT_LONG, "key", "FILE", "its private key (PANDO_KEY)" },
	[CMD_GLOBAL_KEY_PASSWORD_FILE] = { OPT_LONG, "key-password-file", "FILE",
		"password of the key or PKCS12 file" },
	[CMD_GLOBAL_TLS_NAME] = { OPT_LONG, "tls-name", "NAME",
		"name to expect in the servers' certificates" },
	[CMD_GLOBAL_TLS_ANY_NAME] = { OPT_LONG, "tls-any-name", NULL,
		"do not check that name (unsafe)" },
	[CMD_GLOBAL_KEYRING] = { OPT_LONG, "keyring", "FILE",
		"keys that encrypt and decrypt secrets (PANDO_KEYRING)" },
	[CMD_GLOBAL_HELP] = { 'h', "help", NULL, "show help" },
	[CMD_GLOBAL_VERSION] = { 'V', "version", NULL, "print the version" },
	{ 0 },
};

static void on_panic(const char *file, int line, const char *what)
{
	fprintf(stderr, "pando: assertion failed at %s:%d: %s (this is a bug, please report it)\n",
		file, line, what);
}

/* --help and --version are commands too. */
static int run(struct app *a, struct call *c, char **words, int n)
{
	static char help[] = "help", version[] = "version";
	char *one[] = { version, NULL };
	if (app_globals(a, c) != OK)
		return USAGE;
	if (c->zkcli && n == 0 &&
		c->global[CMD_GLOBAL_VERSION] == NULL) { /* as zkCli.sh -server HOST:PORT does */
		static char shell[] = "shell", zkcli[] = "--zkcli";
		return app_run(a, c, (char *[]){ shell, zkcli }, 2);
	}
	if (c->global[CMD_GLOBAL_VERSION] == NULL && n == 0)
		one[0] = help;
	if (n == 0 || c->global[CMD_GLOBAL_VERSION] != NULL) {
		bool asked = c->global[CMD_GLOBAL_VERSION] != NULL ||
			     c->global[CMD_GLOBAL_HELP] != NULL;
		if (!asked)
			a->out.fd = a->err.fd;
		*c = (struct call){ 0 };
		int r = app_run(a, c, one, 1);
		return asked ? r : USAGE;
	}
	return app_run(a, c, words, n);
}

/* The first connection would take the place of one that is closed: what it gets would be read as input, and what is
 * printed would go to the server. So that its use fails, it is opened for the other direction. */
static void fill_gaps(void)
{
	for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
		if (fcntl(fd, F_GETFD) < 0 && errno == EBADF)
			(void)!open("/dev/null",
				O_CLOEXEC | (fd == STDIN_FILENO ? O_WRONLY : O_RDONLY));
}

int main(int argc, char **argv)
{
	struct app a = { .timeout_ms = 30000, .session_ms = 30000 };
	struct call c;
	rt_set_panic_hook(on_panic);
	app_note_signals();
	job_helpers_init(argv);
	argv = login_options_hide_passwords(argc, argv);
	fill_gaps();
	if (setlocale(LC_CTYPE, "") == NULL || MB_CUR_MAX == 1) /* for how wide names are */
		setlocale(LC_CTYPE, "C.UTF-8");
	out_init(&a.out, STDOUT_FILENO);
	out_init(&a.err, STDERR_FILENO);
	a.servers = getenv("PANDO_SERVERS");
	if (a.servers == NULL || *a.servers == 0)
		a.servers = default_servers;
	a.auth = getenv("PANDO_AUTH");
	int used = call_globals(&c, argv + 1, argc - 1);
	int r = used < 0 ? app_fail(&a, USAGE, "%s", c.error)
			 : run(&a, &c, argv + 1 + used, argc - 1 - used);
	app_report(&a);
	app_close(&a.main);
	rt_free(a.own_servers);
	rt_free(a.own_auth);
	out_done(&a.out);
	out_done(&a.err);
	login_options_done();
	return app_exit_status(r);
}
