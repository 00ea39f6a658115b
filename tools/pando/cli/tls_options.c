#include "tools/pando/cli/tls_options.h"

#include <errno.h>
#include <limits.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/pki/secret.h"
#include "libclient/tls/tls_config.h"

static const struct {
	int row;
	const char *variable;
} exports[] = {
	{ CMD_GLOBAL_TLS, "PANDO_TLS" },
	{ CMD_GLOBAL_CA, "PANDO_CA" },
	{ CMD_GLOBAL_CERT, "PANDO_CERT" },
	{ CMD_GLOBAL_KEY, "PANDO_KEY" },
	{ CMD_GLOBAL_KEY_PASSWORD_FILE, "PANDO_KEY_PASSWORD_FILE" },
	{ CMD_GLOBAL_TLS_NAME, "PANDO_TLS_NAME" },
	{ CMD_GLOBAL_TLS_ANY_NAME, "PANDO_TLS_ANY_NAME" },
};

static struct tls_config *loaded;

int tls_options_export(struct app *a, const struct call *c)
{
	for (size_t i = 0; i < countof(exports); i++) {
		const struct opt *option = &cmd_globals[exports[i].row];
		const char *value = c->global[exports[i].row];
		if (value == NULL)
			continue;
		if (a->shell != NULL)
			return app_fail(a, USAGE, "--%s goes before `shell`", option->name);
		if (option->value != NULL && *value == 0)
			return app_fail(a, USAGE, "--%s needs a value: --%s %s", option->name,
				option->name, option->value);
		if (setenv(exports[i].variable, option->value != NULL ? value : "1", 1) != 0 ||
			setenv("PANDO_TLS", "1", 1) != 0)
			return app_fail(a, USAGE, "--%s: %s", option->name, strerror(errno));
	}
	return OK;
}

/* This avoids realpath, because a certificate is often renewed by pointing a link elsewhere. */
void tls_options_make_absolute(void)
{
	char here[PATH_MAX], path[PATH_MAX];
	if (getcwd(here, sizeof here) == NULL)
		return;
	for (size_t i = 0; i < countof(exports); i++) {
		const char *kind = cmd_globals[exports[i].row].value ?: "";
		const char *name = getenv(exports[i].variable) ?: "";
		if (strcmp(kind, "FILE") == 0 && *name != 0 && *name != '/' &&
			snprintf(path, sizeof path, "%s/%s", here, name) < (int)sizeof path)
			setenv(exports[i].variable, path, 1);
	}
}

int tls_options_load(struct app *a, struct tls_config **ret)
{
	struct tls_error error;
	if (getenv("PANDO_CERT") != NULL || getenv("PANDO_KEY_PASSWORD_FILE") != NULL)
		secret_forbid_core_dumps();
	if (loaded == NULL && !tls_config_from_environment(&loaded, &error))
		return app_fail(a, USAGE, "TLS: %s", error.text);
	*ret = loaded;
	return OK;
}

int tls_options_rejected(struct app *a, struct pando *client)
{
	char why[600];
	pando_trouble(client, why, sizeof why);
	return app_error(a, NOT_ALLOWED, "%s; check --ca, --cert and the host name", why);
}

const char *tls_options_advice(struct pando *client)
{
	enum pando_reason reason = client != NULL ? pando_trouble_reason(client)
						  : PANDO_REASON_NONE;
	if (reason == PANDO_REASON_SESSIONS)
		return "a role of this client may be at its limit of sessions; see `pando top`";
	/* A server that is not serving hangs up, as after a restore. So does a secure port on plain text, or it answers
	 * with an alert that is no valid reply. */
	if (reason == PANDO_REASON_CLOSED && loaded == NULL)
		return "`pando status` says why a server is not serving; a secure port needs --tls";
	return reason == PANDO_REASON_CLOSED || reason == PANDO_REASON_NOT_SERVING
		       ? "`pando status` says why a server is not serving"
		       : "check the address and that the server is running";
}
