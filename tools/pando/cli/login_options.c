#include "tools/pando/cli/login_options.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/pki/secret_line.h"
#include "schema/runtime/rt_mem.h"

/* The environment variable of each global option. */
static const char *const variables[OPTS_MAX] = {
	[CMD_GLOBAL_AUTH_FILE] = "PANDO_AUTH_FILE",
	[CMD_GLOBAL_SASL_USER] = "PANDO_SASL_USER",
	[CMD_GLOBAL_SASL_PASSWORD_FILE] = "PANDO_SASL_PASSWORD_FILE",
	[CMD_GLOBAL_KERBEROS] = "PANDO_KERBEROS",
	[CMD_GLOBAL_KERBEROS_SERVICE] = "PANDO_KERBEROS_SERVICE",
};

static char **arguments;
static struct login global; /* its options point into arguments */

/* The part of argv[at] that may hold a password, or NULL. */
static char *password_in(char **argv, int at)
{
	const char *before = argv[at - 1], *two_before = at > 1 ? argv[at - 2] : "";
	if (strncmp(argv[at], "--auth=", strlen("--auth=")) == 0 ||
		strncmp(argv[at], "--source-auth=", strlen("--source-auth=")) == 0)
		return strchr(argv[at], '=') + 1;
	bool secret = strcmp(before, "--auth") == 0 || strcmp(before, "--source-auth") == 0 ||
		      strcmp(two_before, "addauth") == 0 ||
		      (strcmp(two_before, "acl") == 0 && strcmp(before, "id") == 0);
	return secret ? argv[at] : NULL;
}

char **login_options_hide_passwords(int argc, char **argv)
{
	arguments = rt_calloc((size_t)argc + 1, sizeof *argv);
	for (int i = 0; i < argc; i++)
		arguments[i] = rt_strdup(argv[i]);
	if (getenv("PANDO_AUTH") != NULL)
		secret_forbid_core_dumps();
	for (int i = argc - 1; i > 0; i--) {
		char *password = password_in(argv, i);
		if (password != NULL) {
			secret_forbid_core_dumps();
			memset(password, '*', strlen(password));
		}
	}
	return arguments;
}

void login_done(struct login *login)
{
	secret_done(&login->auth);
	secret_done(&login->password);
}

void login_options_done(void)
{
	login_done(&global);
	for (char **argument = arguments; *argument != NULL; argument++)
		rt_free(*argument);
	rt_free(arguments);
}

struct login *login_options(void) { return &global; }

int login_options_take(struct app *a, const struct call *c)
{
	for (int row = 0; row < OPTS_MAX; row++) {
		const char *value = c->global[row];
		if (value == NULL || variables[row] == NULL)
			continue;
		const struct opt *option = &cmd_globals[row];
		if (a->shell != NULL)
			return app_fail(a, USAGE, "--%s goes before `shell`", option->name);
		if (option->value != NULL && *value == '\0')
			return app_fail(a, USAGE, "--%s needs a value: --%s %s", option->name,
				option->name, option->value);
		global.given[row] = option->value != NULL ? value : "1";
	}
	if (c->global[CMD_GLOBAL_AUTH] != NULL)
		global.given[CMD_GLOBAL_AUTH] = c->global[CMD_GLOBAL_AUTH];
	if (global.given[CMD_GLOBAL_AUTH] != NULL && global.given[CMD_GLOBAL_AUTH_FILE] != NULL)
		return app_fail(a, USAGE, "--auth and --auth-file exclude each other");
	return OK;
}

static const char *prefix(const struct login *login)
{
	return login->of_source ? "--source-" : "--";
}

/* The option, or else its variable; NULL if neither is set. */
static const char *setting(const struct login *login, int row)
{
	const char *value = login->given[row] != NULL || login->of_source ? login->given[row]
									  : getenv(variables[row]);
	return value != NULL && *value != '\0' ? value : NULL;
}

int login_read(struct app *a, const struct login *login, int row, struct secret *secret)
{
	struct rt_err err;
	char option[64];
	if (secret->p != NULL)
		return OK;
	snprintf(option, sizeof option, "%s%s", prefix(login), cmd_globals[row].name);
	const char *path = setting(login, row);
	const char *what = login->given[row] != NULL ? option : variables[row];
	if (secret_read(path, what, SECRET_LINE, secret, &err) != 0)
		return app_fail(a, USAGE, "%s", err.text);
	if (secret->world_readable)
		app_warn(a, "%s: every user can read %s; restrict it with chmod o-r", what, path);
	if (secret->len > 0 && strchr(" \t", secret->p[secret->len - 1]) != NULL)
		app_warn(a, "%s: %s ends with a blank, which counts as part of the password", what,
			path);
	return OK;
}

static int complete_password(struct app *a, const char *path, struct secret *auth)
{
	const char *user;
	int user_len = secret_user_of_file(path, &user);
	if (user_len == 0)
		return app_fail(a, USAGE, "%s: " SECRET_IDENTITY_EXPECTED, path);
	size_t len = strlen("digest::") + (size_t)user_len + auth->len;
	struct secret whole = { .p = rt_alloc(len + 1), .len = len };
	(void)snprintf(whole.p, len + 1, "digest:%.*s:%s", user_len, user, auth->p);
	secret_done(auth);
	*auth = whole;
	return OK;
}

/* An option wins over a variable, and PANDO_AUTH over PANDO_AUTH_FILE. */
static int load_auth(struct app *a, struct login *login, const char **auth)
{
	if (login->auth.p != NULL || setting(login, CMD_GLOBAL_AUTH_FILE) == NULL ||
		(*auth != NULL && login->given[CMD_GLOBAL_AUTH_FILE] == NULL))
		return OK;
	int status = login_read(a, login, CMD_GLOBAL_AUTH_FILE, &login->auth);
	if (status == OK && strchr(login->auth.p, ':') == NULL)
		status = complete_password(a, setting(login, CMD_GLOBAL_AUTH_FILE), &login->auth);
	if (status == OK)
		*auth = login->auth.p;
	else
		secret_done(&login->auth);
	return status;
}

/* name: SERVICE[/HOST], or NULL. */
static int set_kerberos(struct pando *client, const char *name)
{
	char service[600];
	secret_forbid_core_dumps();
	if (name == NULL)
		return pando_set_sasl_kerberos(client, NULL, NULL);
	if (snprintf(service, sizeof service, "%s", name) >= (int)sizeof service)
		return PANDO_INVALID;
	char *host = strchr(service, '/');
	if (host != NULL)
		*host++ = '\0';
	return pando_set_sasl_kerberos(client, service, host);
}

/* Opening a pipe once more would disturb its writer. */
static bool can_be_read_again(const char *path)
{
	struct stat st;
	return path != NULL && stat(path, &st) == 0 && S_ISREG(st.st_mode);
}

static int set_password(
	struct pando *client, const char *user, const char *file, const char *last_value)
{
	if (can_be_read_again(file) && pando_set_sasl_password_file(client, user, file) == PANDO_OK)
		return PANDO_OK;
	return pando_set_sasl_password(client, user, last_value);
}

int login_apply(struct app *a, struct login *login, const char **auth, struct pando *client)
{
	int status = load_auth(a, login, auth);
	if (status != OK)
		return status;
	const char *auth_file = setting(login, CMD_GLOBAL_AUTH_FILE);
	login->client_reads_auth = *auth == login->auth.p && can_be_read_again(auth_file) &&
				   pando_set_auth_file(client, auth_file) == PANDO_OK;
	const char *const *given = login->given;
	const char *dashes = prefix(login), *flag = setting(login, CMD_GLOBAL_KERBEROS);
	const char *service = setting(login, CMD_GLOBAL_KERBEROS_SERVICE);
	const char *user = setting(login, CMD_GLOBAL_SASL_USER);
	const char *file = setting(login, CMD_GLOBAL_SASL_PASSWORD_FILE);
	bool kerberos = flag != NULL ? strcmp(flag, "0") != 0 : service != NULL;
	bool password = user != NULL || file != NULL;
	bool kerberos_given = given[CMD_GLOBAL_KERBEROS] != NULL ||
			      given[CMD_GLOBAL_KERBEROS_SERVICE] != NULL;
	bool password_given = given[CMD_GLOBAL_SASL_USER] != NULL ||
			      given[CMD_GLOBAL_SASL_PASSWORD_FILE] != NULL;
	if (kerberos_given || password_given) {
		kerberos = kerberos_given;
		password = password_given;
	}
	if (kerberos && password)
		return app_fail(
			a, USAGE, "use either %skerberos or %ssasl-user, not both", dashes, dashes);
	if (password && (user == NULL || file == NULL))
		return app_fail(a, USAGE, "%ssasl-user and %ssasl-password-file go together",
			dashes, dashes);
	if (password)
		status = login_read(a, login, CMD_GLOBAL_SASL_PASSWORD_FILE, &login->password);
	login->uses_sasl = kerberos || password;
	login->sasl_user = password ? user : NULL;
	login->service = service;
	if (status != OK || !login->uses_sasl)
		return status;
	int result = kerberos ? set_kerberos(client, service)
			      : set_password(client, user, file, login->password.p);
	if (result == PANDO_UNIMPLEMENTED)
		return app_fail(a, USAGE,
			"this libpando was built without SASL; rebuild it with -Dsasl=enabled");
	if (result == PANDO_INVALID && kerberos)
		return app_fail(a, USAGE,
			"%skerberos-service: expected SERVICE or SERVICE/HOST, without a realm",
			dashes);
	if (result == PANDO_INVALID)
		return app_fail(
			a, USAGE, "a SASL user name has at most 255 bytes, and a password 4096");
	return result == PANDO_OK ? OK : app_refused(a, result, NULL);
}

bool login_failed(const struct login *login, struct pando *client)
{
	return (login->uses_sasl || login->client_reads_auth) && client != NULL &&
	       pando_state(client) == PANDO_STATE_CLOSED;
}

int login_options_explain(struct app *a, struct pando *client)
{
	char why[600];
	pando_trouble(client, why, sizeof why);
	return app_error(a, NOT_ALLOWED, "%s%s", why,
		pando_login_refused(client) ? "; check the credentials" : "");
}
