#include "tools/pando/cli/source_options.h"

#include "tools/pando/cli/tls_options.h"

/* Sets *ret_any if there is a --source-* option. */
static int take_options(struct app *a, const struct call *c, struct source *s, bool *ret_any)
{
	const char **given = s->login.given;
	*ret_any = false;
	for (const struct opt *o = c->cmd->opts; o->name != NULL; o++) {
		bool is_source = o->id >= OPT_SOURCE && o->id < OPT_OWN;
		const char *value = is_source ? call_value(c, o->id) : NULL;
		if (value == NULL)
			continue;
		if (o->value != NULL && *value == '\0')
			return app_fail(a, USAGE, "--%s needs a value: --%s %s", o->name, o->name,
				o->value);
		if (call_has(c, OPT_PLAIN_SOURCE))
			return app_fail(
				a, USAGE, "--plain-source and --%s exclude each other", o->name);
		int row = o->id - OPT_SOURCE;
		given[row] = o->value != NULL ? value : "1";
		s->uses_tls = s->uses_tls ||
			      (row >= CMD_GLOBAL_TLS && row <= CMD_GLOBAL_TLS_ANY_NAME);
		*ret_any = true;
	}
	s->auth = given[CMD_GLOBAL_AUTH];
	if (s->auth != NULL && given[CMD_GLOBAL_AUTH_FILE] != NULL)
		return app_fail(
			a, USAGE, "--source-auth and --source-auth-file exclude each other");
	if (s->auth != NULL || given[CMD_GLOBAL_CERT] != NULL)
		secret_forbid_core_dumps();
	return OK;
}

static int open_with_shared_credentials(struct app *a, const char *servers)
{
	struct tls_config *tls = NULL;
	int r = app_open(a, &a->other, servers);
	if ((r == NOT_ALLOWED || r == NO_SERVER) && tls_options_load(a, &tls) == OK &&
		(tls != NULL || login_options()->uses_sasl))
		app_warn(a, "the source was tried with the destination's TLS settings and login; "
			    "use --plain-source if it is open, or else the --source-* options");
	return r;
}

int source_open(struct app *a, const struct call *c, const char *servers, struct source *ret)
{
	bool any;
	*ret = (struct source){ .login.of_source = true };
	int r = take_options(a, c, ret, &any);
	if (r != OK)
		return r;
	if (!any && !call_has(c, OPT_PLAIN_SOURCE))
		return open_with_shared_credentials(a, servers);
	a->source = ret;
	return app_open(a, &a->other, servers);
}

void source_close(struct app *a, struct source *source)
{
	app_close(&a->other);
	a->source = NULL;
	login_done(&source->login);
	secret_done(&source->key_password);
}

static int set_tls(struct app *a, struct source *s, struct pando *client)
{
	const char *const *given = s->login.given;
	char why[600];
	int r = given[CMD_GLOBAL_KEY_PASSWORD_FILE] != NULL
			? login_read(a, &s->login, CMD_GLOBAL_KEY_PASSWORD_FILE, &s->key_password)
			: OK;
	struct pando_tls tls = { .ca_file = given[CMD_GLOBAL_CA],
		.cert_file = given[CMD_GLOBAL_CERT],
		.key_file = given[CMD_GLOBAL_KEY],
		.password = s->key_password.p,
		.server_name = given[CMD_GLOBAL_TLS_NAME],
		.any_name = given[CMD_GLOBAL_TLS_ANY_NAME] != NULL };
	if (r != OK || pando_set_tls(client, s->uses_tls ? &tls : NULL) == PANDO_OK)
		return r;
	pando_trouble(client, why, sizeof why);
	return app_fail(a, USAGE, "the source: %s", why);
}

int source_apply(struct app *a, struct source *source, struct pando *client)
{
	int r = set_tls(a, source, client);
	return r != OK ? r : login_apply(a, &source->login, &source->auth, client);
}
