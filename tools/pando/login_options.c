#include "tools/pando/login_options.h"

#include <stdlib.h>
#include <string.h>

#include "daemon/os/os_secret.h"
#include "schema/runtime/rt_mem.h"

enum { AUTH_FILE, SASL_USER, SASL_PASSWORD_FILE, KERBEROS, KERBEROS_SERVICE, SETTINGS };

static const struct {
	int row;
	const char *variable;
} settings[SETTINGS] = {
	[AUTH_FILE] = { CMD_GLOBAL_AUTH_FILE, "PANDO_AUTH_FILE" },
	[SASL_USER] = { CMD_GLOBAL_SASL_USER, "PANDO_SASL_USER" },
	[SASL_PASSWORD_FILE] = { CMD_GLOBAL_SASL_PASSWORD_FILE, "PANDO_SASL_PASSWORD_FILE" },
	[KERBEROS] = { CMD_GLOBAL_KERBEROS, "PANDO_KERBEROS" },
	[KERBEROS_SERVICE] = { CMD_GLOBAL_KERBEROS_SERVICE, "PANDO_KERBEROS_SERVICE" },
};

static struct {
	char **arguments;
	const char *given[SETTINGS]; /* as options; they point into arguments */
	bool auth_given;             /* --auth */
	struct secret auth, password;
	bool uses_sasl;
} login;

/* The part of argv[at] that may hold a password, or NULL. */
static char *password_in(char **argv, int at)
{
	const char *before = argv[at - 1], *two_before = at > 1 ? argv[at - 2] : "";
	if (strncmp(argv[at], "--auth=", strlen("--auth=")) == 0)
		return argv[at] + strlen("--auth=");
	bool secret = strcmp(before, "--auth") == 0 || strcmp(two_before, "addauth") == 0 ||
		      (strcmp(two_before, "acl") == 0 && strcmp(before, "id") == 0);
	return secret ? argv[at] : NULL;
}

char **login_options_hide_passwords(int argc, char **argv)
{
	login.arguments = rt_calloc((size_t)argc + 1, sizeof *argv);
	for (int i = 0; i < argc; i++) {
		size_t size = strlen(argv[i]) + 1;
		login.arguments[i] = memcpy(rt_alloc(size), argv[i], size);
	}
	if (getenv("PANDO_AUTH") != NULL)
		secret_forbid_core_dumps();
	for (int i = argc - 1; i > 0; i--) {
		char *password = password_in(argv, i);
		if (password != NULL) {
			secret_forbid_core_dumps();
			memset(password, '*', strlen(password));
		}
	}
	return login.arguments;
}

void login_options_done(void)
{
	secret_done(&login.auth);
	secret_done(&login.password);
	for (char **argument = login.arguments; *argument != NULL; argument++)
		rt_free(*argument);
	rt_free(login.arguments);
}

int login_options_take(struct app *a, const struct call *c)
{
	for (size_t i = 0; i < SETTINGS; i++) {
		const struct opt *option = &cmd_globals[settings[i].row];
		const char *value = c->global[settings[i].row];
		if (value == NULL)
			continue;
		if (a->shell != NULL)
			return app_fail(a, USAGE, "--%s goes before `shell`", option->name);
		if (option->value != NULL && *value == '\0')
			return app_fail(a, USAGE, "--%s needs a value: --%s %s", option->name,
				option->name, option->value);
		login.given[i] = option->value != NULL ? value : "1";
	}
	login.auth_given = login.auth_given || c->global[CMD_GLOBAL_AUTH] != NULL;
	if (login.auth_given && login.given[AUTH_FILE] != NULL)
		return app_fail(a, USAGE, "--auth and --auth-file exclude each other");
	return OK;
}

/* The option, or else its variable; NULL if neither is set. */
static const char *setting(size_t which)
{
	const char *value = login.given[which] != NULL ? login.given[which]
						       : getenv(settings[which].variable);
	return value != NULL && *value != '\0' ? value : NULL;
}

static int read_once(struct app *a, size_t which, const char *option, struct secret *secret)
{
	struct rt_err err;
	const char *path = setting(which);
	const char *what = login.given[which] != NULL ? option : settings[which].variable;
	if (secret->p != NULL)
		return OK;
	if (secret_read(path, what, SECRET_LINE, secret, &err) != 0)
		return app_fail(a, USAGE, "%s", err.text);
	if (secret->world_readable)
		app_warn(a, "%s: every user can read %s; restrict it with chmod o-r", what, path);
	return OK;
}

/* An option wins over a variable, and PANDO_AUTH over PANDO_AUTH_FILE. */
static int load_auth(struct app *a)
{
	if (login.auth.p != NULL || setting(AUTH_FILE) == NULL ||
		(a->auth != NULL && login.given[AUTH_FILE] == NULL))
		return OK;
	int status = read_once(a, AUTH_FILE, "--auth-file", &login.auth);
	if (status == OK)
		a->auth = login.auth.p;
	return status;
}

static int set_kerberos(struct pando *client)
{
	char service[600];
	if (setting(KERBEROS_SERVICE) == NULL)
		return pando_set_sasl_kerberos(client, NULL, NULL);
	if (snprintf(service, sizeof service, "%s", setting(KERBEROS_SERVICE)) >=
		(int)sizeof service)
		return PANDO_INVALID;
	char *host = strchr(service, '/');
	if (host != NULL)
		*host++ = '\0';
	return pando_set_sasl_kerberos(client, service, host);
}

int login_options_apply(struct app *a, struct pando *client)
{
	int status = load_auth(a);
	if (status != OK)
		return status;
	const char *flag = setting(KERBEROS);
	bool kerberos = flag != NULL ? strcmp(flag, "0") != 0 : setting(KERBEROS_SERVICE) != NULL;
	bool password = setting(SASL_USER) != NULL || setting(SASL_PASSWORD_FILE) != NULL;
	bool kerberos_given = login.given[KERBEROS] != NULL ||
			      login.given[KERBEROS_SERVICE] != NULL;
	bool password_given = login.given[SASL_USER] != NULL ||
			      login.given[SASL_PASSWORD_FILE] != NULL;
	if (kerberos_given || password_given) {
		kerberos = kerberos_given;
		password = password_given;
	}
	if (kerberos && password)
		return app_fail(a, USAGE, "use either --kerberos or --sasl-user, not both");
	if (password && (setting(SASL_USER) == NULL || setting(SASL_PASSWORD_FILE) == NULL))
		return app_fail(a, USAGE, "--sasl-user and --sasl-password-file go together");
	if (password)
		status = read_once(a, SASL_PASSWORD_FILE, "--sasl-password-file", &login.password);
	login.uses_sasl = kerberos || password;
	if (status != OK || !login.uses_sasl)
		return status;
	if (kerberos)
		secret_forbid_core_dumps();
	int result =
		kerberos ? set_kerberos(client)
			 : pando_set_sasl_password(client, setting(SASL_USER), login.password.p);
	if (result == PANDO_UNIMPLEMENTED)
		return app_fail(a, USAGE,
			"this libpando was built without SASL; rebuild it with -Dsasl=enabled");
	if (result == PANDO_INVALID)
		return app_fail(a, USAGE, "%s",
			kerberos
				? "--kerberos-service: expected SERVICE or SERVICE/HOST, without a realm"
				: "a SASL user name has at most 255 bytes, and a password 4096");
	return result == PANDO_OK ? OK : app_refused(a, result, NULL);
}

bool login_options_failed(struct pando *client)
{
	return login.uses_sasl && client != NULL && pando_state(client) == PANDO_STATE_CLOSED;
}

int login_options_explain(struct app *a, struct pando *client)
{
	char why[600];
	pando_trouble(client, why, sizeof why);
	return app_fail(a, NOT_ALLOWED, "%s", why);
}
