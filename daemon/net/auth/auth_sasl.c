#include "daemon/net/auth/auth_sasl.h"

#include <sasl/sasl.h>
#include <sasl/saslplug.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/pki/secret.h"
#include "daemon/net/auth/auth_jaas.h"
#include "daemon/net/auth/auth_kerberos.h"
#include "daemon/net/auth/auth_principal.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

/* ZooKeeper's clients have these two built in; DIGEST-MD5 hashes them with the password. */
#define SERVICE "zookeeper"
#define DIGEST_HOST "zk-sasl-md5"

enum { TOKEN_BYTES_MAX = 64 << 10 }; /* Active Directory's tickets reach 48000 */

/* One version of the JAAS file. */
struct accounts {
	struct secret text;
	struct jaas jaas;
	char *default_realm; /* NULL without Kerberos */
};

struct auth_sasl {
	struct auth_sasl_config config;
	struct principal_rules *rules;
	struct accounts accounts;
	struct stat file; /* when it was last read, with or without success */
	bool library_started;
	char user[256];   /* whose password the current step has asked for, shortened */
	char cause[1024]; /* the first failure that the current step has logged */
};

struct auth_exchange {
	sasl_conn_t *conn;
	gss_cred_id_t credential; /* GSS_C_NO_CREDENTIAL with DIGEST-MD5 */
};

/* Cyrus SASL passes no context to a plugin's init function. */
static struct auth_sasl *instance;

/* --- what Cyrus SASL calls */

static int look_up_password(
	void *context, sasl_server_params_t *params, unsigned flags, const char *user, unsigned len)
{
	struct auth_sasl *sasl = context;
	if ((flags & SASL_AUXPROP_AUTHZID) != 0)
		return SASL_OK;
	size_t kept = len < sizeof sasl->user ? len : sizeof sasl->user - 1;
	memcpy(sasl->user, user, kept);
	sasl->user[kept] = '\0';
	struct rt_slice name = rt_slice_of(user, len);
	struct rt_slice password = jaas_password(&sasl->accounts.jaas, name);
	if (password.p == NULL)
		return SASL_NOUSER;
	if (sasl->config.super_password != NULL && rt_slice_is(name, "super"))
		password = rt_slice_str(sasl->config.super_password);
	/* GSSAPI looks its user up too, but asks for no password. */
	const struct propval *wanted = params->utils->prop_get(params->propctx);
	for (; wanted != NULL && wanted->name != NULL; wanted++)
		if (strcmp(wanted->name, SASL_AUX_PASSWORD) == 0)
			return params->utils->prop_set(params->propctx, wanted->name,
				(const char *)password.p, (int)password.len);
	return SASL_OK;
}

static int init_password_plugin(const sasl_utils_t *utils, int max_version, int *ret_version,
	sasl_auxprop_plug_t **ret_plugin, const char *plugin_name)
{
	static char name[] = "jaas";
	static sasl_auxprop_plug_t plugin = { .auxprop_lookup = look_up_password, .name = name };
	if (max_version < SASL_AUXPROP_PLUG_VERSION)
		return SASL_BADVERS;
	plugin.glob_context = instance;
	*ret_version = SASL_AUXPROP_PLUG_VERSION;
	*ret_plugin = &plugin;
	return SASL_OK;
}

static int get_option(void *context, const char *plugin, const char *option, const char **ret_value,
	unsigned *ret_len)
{
	if (strcmp(option, "auxprop_plugin") != 0)
		return SASL_FAIL;
	*ret_value = "jaas";
	if (ret_len != NULL)
		*ret_len = (unsigned)strlen(*ret_value);
	return SASL_OK;
}

/* Loads two mechanisms, and none of the system's other plugins or SASL configuration. */
static int choose_file(void *context, const char *path, sasl_verify_type_t type)
{
	bool wanted = strstr(path, "libdigestmd5") != NULL || strstr(path, "libgssapiv2") != NULL;
	return type == SASL_VRFY_PLUGIN && wanted ? SASL_OK : SASL_CONTINUE;
}

/* The default would write to syslog. Only here does the GSSAPI plugin say why Kerberos refused a ticket;
 * sasl_errdetail just names the call. */
static int keep_cause(void *context, int level, const char *message)
{
	if (instance != NULL && level <= SASL_LOG_FAIL && message != NULL &&
		*instance->cause == '\0')
		memcpy(instance->cause, message, strnlen(message, sizeof instance->cause - 1));
	return SASL_OK;
}

/* The identity is whoever authenticated, so the name that a client asks to act as does not matter. */
static int ignore_authorization_id(sasl_conn_t *conn, void *context, const char *requested,
	unsigned requested_len, const char *authenticated, unsigned authenticated_len,
	const char *realm, unsigned realm_len, struct propctx *properties)
{
	return SASL_OK;
}

#define CALLBACK(id, function) { id, (int (*)(void))(void (*)(void))(function), NULL }
static const sasl_callback_t callbacks[] = {
	CALLBACK(SASL_CB_GETOPT, get_option),
	CALLBACK(SASL_CB_VERIFYFILE, choose_file),
	CALLBACK(SASL_CB_LOG, keep_cause),
	CALLBACK(SASL_CB_PROXY_POLICY, ignore_authorization_id),
	{ SASL_CB_LIST_END, NULL, NULL },
};

/* --- the JAAS file */

static void accounts_done(struct accounts *accounts)
{
	jaas_done(&accounts->jaas);
	secret_done(&accounts->text);
	rt_free(accounts->default_realm);
}

static int require_mechanism(const char *name, const char *package, struct rt_err *ret_err)
{
	for (const char **installed = sasl_global_listmech();
		installed != NULL && *installed != NULL; installed++)
		if (strcmp(*installed, name) == 0)
			return 0;
	return rt_err_set(ret_err, PANDO_EINVAL,
		"Cyrus SASL's %s plugin was not found at startup; install it (%s on Debian), and restart",
		name, package);
}

static int check_kerberos(struct accounts *accounts, struct rt_err *ret_err)
{
	gss_cred_id_t credential = GSS_C_NO_CREDENTIAL;
	int result = require_mechanism("GSSAPI", "libsasl2-modules-gssapi-mit", ret_err);
	if (result == 0)
		result = kerberos_acquire(
			accounts->jaas.principal, accounts->jaas.keytab, &credential, ret_err);
	kerberos_release(credential);
	if (result != 0)
		return result;
	accounts->default_realm = kerberos_default_realm();
	if (*accounts->default_realm == '\0')
		return rt_err_set(ret_err, PANDO_EINVAL,
			"Kerberos has no default realm; set default_realm in /etc/krb5.conf, or in the "
			"file that java.security.krb5.conf names");
	return 0;
}

/* Replaces the accounts, unless something is wrong with the new ones. */
static int load_accounts(struct auth_sasl *sasl, struct rt_err *ret_err)
{
	const struct auth_sasl_config *config = &sasl->config;
	struct accounts fresh = { 0 };
	int result = secret_read(config->jaas_path, "java.security.auth.login.config", SECRET_BYTES,
		&fresh.text, ret_err);
	if (result == 0)
		result = jaas_parse(fresh.text.p, fresh.text.len, config->jaas_path,
			config->jaas_section, &fresh.jaas, ret_err);
	if (result == 0 && fresh.jaas.user_count > 0)
		result = require_mechanism("DIGEST-MD5", "libsasl2-modules", ret_err);
	if (result == 0 && fresh.jaas.principal.p != NULL)
		result = check_kerberos(&fresh, ret_err);
	accounts_done(result == 0 ? &sasl->accounts : &fresh);
	if (result == 0)
		sasl->accounts = fresh;
	return result;
}

/* Notes the file's state, and returns whether that differs from the last note. A pipe is read once. */
static bool file_has_changed(struct auth_sasl *sasl)
{
	struct stat before = sasl->file, *now = &sasl->file;
	if (stat(sasl->config.jaas_path, now) != 0)
		*now = (struct stat){ 0 };
	return !S_ISFIFO(now->st_mode) &&
	       (now->st_dev != before.st_dev || now->st_ino != before.st_ino ||
		       now->st_size != before.st_size ||
		       now->st_ctim.tv_sec != before.st_ctim.tv_sec ||
		       now->st_ctim.tv_nsec != before.st_ctim.tv_nsec);
}

int auth_sasl_reload(struct auth_sasl *sasl, struct rt_err *ret_err)
{
	if (!file_has_changed(sasl))
		return 0;
	int result = load_accounts(sasl, ret_err);
	return result == 0 ? 1 : result;
}

bool auth_sasl_describe(const struct auth_sasl *sasl, struct rt_buf *out)
{
	const struct jaas *jaas = &sasl->accounts.jaas;
	if (jaas->user_count > 0)
		rt_buf_fmt(out, "DIGEST-MD5 for %zu user%s%s", jaas->user_count,
			jaas->user_count == 1 ? "" : "s", jaas->principal.p != NULL ? " and " : "");
	if (jaas->principal.p != NULL) {
		rt_buf_str(out, "GSSAPI as ");
		rt_buf_quoted(out, jaas->principal);
	}
	return jaas->user_count > 0 && sasl->accounts.text.world_readable;
}

/* --- opening and closing */

static int start_library(struct auth_sasl *sasl, struct rt_err *ret_err)
{
	if (sasl->config.krb5_conf != NULL && setenv("KRB5_CONFIG", sasl->config.krb5_conf, 1) != 0)
		return rt_err_set(ret_err, PANDO_EIO, "cannot set KRB5_CONFIG");
	/* The default, /var/tmp, may be read-only, and then every ticket is refused. */
	if (setenv("KRB5RCACHEDIR", sasl->config.replay_cache_dir, 0) != 0)
		return rt_err_set(ret_err, PANDO_EIO, "cannot set KRB5RCACHEDIR");
	int status = sasl_server_init(callbacks, "pandod");
	sasl->library_started = status == SASL_OK;
	if (status == SASL_OK)
		status = sasl_auxprop_add_plugin("jaas", init_password_plugin);
	if (status != SASL_OK)
		return rt_err_set(ret_err, PANDO_EIO, "cannot start Cyrus SASL: %s",
			sasl_errstring(status, NULL, NULL));
	return 0;
}

int auth_sasl_open(
	const struct auth_sasl_config *config, struct auth_sasl **ret, struct rt_err *ret_err)
{
	ASSERT(instance == NULL);
	struct auth_sasl *sasl = instance = rt_calloc(1, sizeof *sasl);
	sasl->config = *config;
	(void)file_has_changed(sasl);
	int result = principal_rules_parse(config->auth_to_local, &sasl->rules, ret_err);
	if (result == 0)
		result = start_library(sasl, ret_err);
	if (result == 0)
		result = load_accounts(sasl, ret_err);
	if (result == 0)
		*ret = sasl;
	else
		auth_sasl_free(sasl);
	return result;
}

void auth_sasl_free(struct auth_sasl *sasl)
{
	if (sasl == NULL)
		return;
	if (sasl->library_started)
		sasl_server_done();
	accounts_done(&sasl->accounts);
	principal_rules_free(sasl->rules);
	rt_free(sasl);
	instance = NULL;
}

/* --- exchanges */

void auth_exchange_free(struct auth_exchange *exchange)
{
	if (exchange == NULL)
		return;
	sasl_dispose(&exchange->conn);
	kerberos_release(exchange->credential);
	rt_free(exchange);
}

/* AUTH_CONTINUE if the exchange is ready for its first token. */
static enum auth_outcome prepare(const struct auth_sasl *sasl, bool kerberos,
	struct auth_exchange *exchange, struct rt_err *ret_why)
{
	static const sasl_security_properties_t no_layer = { .security_flags =
								     SASL_SEC_NOANONYMOUS };
	const struct jaas *jaas = &sasl->accounts.jaas;
	if (kerberos ? jaas->principal.p == NULL : jaas->user_count == 0) {
		rt_err_set(ret_why, PANDO_EACCES,
			"the client uses %s, which the JAAS file does not set up",
			kerberos ? "GSSAPI" : "DIGEST-MD5");
		return AUTH_REFUSED;
	}
	if (kerberos && kerberos_acquire(
				jaas->principal, jaas->keytab, &exchange->credential, ret_why) != 0)
		return AUTH_BROKEN;
	/* GSSAPI ignores the service and host, because it is given its credential. */
	int status = sasl_server_new(
		SERVICE, DIGEST_HOST, NULL, NULL, NULL, NULL, SASL_SUCCESS_DATA, &exchange->conn);
	if (status == SASL_OK)
		status = sasl_setprop(exchange->conn, SASL_SEC_PROPS, &no_layer);
	if (status == SASL_OK && kerberos)
		status = sasl_setprop(exchange->conn, SASL_GSS_CREDS, exchange->credential);
	if (status == SASL_OK)
		return AUTH_CONTINUE;
	rt_err_set(ret_why, PANDO_EIO, "cannot start a SASL exchange: %s",
		sasl_errstring(status, NULL, NULL));
	return AUTH_BROKEN;
}

static enum auth_outcome identify(const struct auth_sasl *sasl,
	const struct auth_exchange *exchange, struct auth_identity *ret, struct rt_err *ret_why)
{
	const void *user = NULL;
	const char *realm = sasl->accounts.default_realm;
	bool kerberos = exchange->credential != GSS_C_NO_CREDENTIAL;
	if (sasl_getprop(exchange->conn, SASL_AUTHUSER, &user) != SASL_OK || user == NULL ||
		(kerberos && realm == NULL)) {
		rt_err_set(ret_why, PANDO_EACCES, "the exchange ended without a user");
		return AUTH_REFUSED;
	}
	AUTO(rt_buf_done) struct rt_buf principal = { .max = TOKEN_BYTES_MAX };
	rt_buf_str(&principal, user);
	if (kerberos && strchr(user, '@') == NULL) /* Cyrus SASL strips the default realm */
		rt_buf_fmt(&principal, "@%s", realm);
	rt_buf_char(&principal, '\0');
	ASSERT(!principal.overflow); /* Cyrus SASL limits a name to 1024 bytes */
	struct principal_mapping mapping = { .rules = sasl->rules,
		.default_realm = realm != NULL ? realm : "",
		.remove_host = sasl->config.remove_host,
		.remove_realm = sasl->config.remove_realm };
	principal_to_id(&mapping, (const char *)principal.p, &ret->id);
	ret->scheme = "sasl";
	return AUTH_ACCEPTED;
}

/* The cause of a Kerberos failure, without the sentence that GSSAPI puts before most. */
static struct rt_slice kerberos_cause(
	const struct auth_sasl *sasl, const struct auth_exchange *exchange)
{
	static const char preamble[] = "Minor code may provide more information (";
	const char *cause = strstr(sasl->cause, preamble);
	if (cause == NULL)
		return rt_slice_str(
			*sasl->cause != '\0' ? sasl->cause : sasl_errdetail(exchange->conn));
	cause += strlen(preamble);
	size_t len = strlen(cause);
	return rt_slice_of(cause, len > 0 && cause[len - 1] == ')' ? len - 1 : len);
}

static enum auth_outcome refuse(const struct auth_sasl *sasl, const struct auth_exchange *exchange,
	int status, struct rt_err *ret_why)
{
	if (exchange->credential != GSS_C_NO_CREDENTIAL)
		auth_explain(ret_why, "GSSAPI:", kerberos_cause(sasl, exchange));
	else if (*sasl->user != '\0' && (status == SASL_NOUSER || status == SASL_BADAUTH))
		auth_explain(ret_why,
			status == SASL_NOUSER ? "DIGEST-MD5: unknown user"
					      : "DIGEST-MD5: wrong password for user",
			rt_slice_str(sasl->user));
	else
		auth_explain(ret_why, "DIGEST-MD5:", rt_slice_str(sasl_errdetail(exchange->conn)));
	return AUTH_REFUSED;
}

/* Passes the token on with a NUL after it, because parts of Cyrus SASL take it for a C string. */
static int feed_token(const struct auth_exchange *exchange, bool first, struct rt_slice token,
	struct rt_buf *reply)
{
	char *in = rt_calloc(1, (size_t)token.len + 1);
	const char *out = NULL;
	unsigned out_len = 0;
	int status;
	if (token.len > 0)
		memcpy(in, token.p, token.len);
	if (!first)
		status = sasl_server_step(exchange->conn, in, token.len, &out, &out_len);
	else if (token.len > 0)
		status = sasl_server_start(exchange->conn, "GSSAPI", in, token.len, &out, &out_len);
	else
		status = sasl_server_start(exchange->conn, "DIGEST-MD5", NULL, 0, &out, &out_len);
	if (status == SASL_OK || status == SASL_CONTINUE)
		rt_buf_put(reply, out, out_len);
	rt_free(in);
	return status;
}

enum auth_outcome auth_sasl_step(struct auth_sasl *sasl, struct auth_exchange **inout_exchange,
	struct rt_slice token, struct rt_buf *reply, struct auth_identity *ret,
	struct rt_err *ret_why)
{
	bool first = *inout_exchange == NULL;
	struct auth_exchange *exchange = first ? rt_calloc(1, sizeof *exchange) : *inout_exchange;
	enum auth_outcome outcome = AUTH_CONTINUE;
	if (token.len > TOKEN_BYTES_MAX) {
		rt_err_set(ret_why, PANDO_ELIMIT, "the SASL token is longer than %d bytes",
			TOKEN_BYTES_MAX);
		outcome = AUTH_REFUSED;
	} else if (first) {
		outcome = prepare(sasl, token.len > 0, exchange, ret_why);
	}
	if (outcome == AUTH_CONTINUE) {
		sasl->user[0] = '\0';
		memset(sasl->cause, 0, sizeof sasl->cause);
		int status = feed_token(exchange, first, token, reply);
		if (status == SASL_OK)
			outcome = identify(sasl, exchange, ret, ret_why);
		else if (status != SASL_CONTINUE)
			outcome = refuse(sasl, exchange, status, ret_why);
	}
	if (outcome != AUTH_CONTINUE)
		auth_exchange_free(exchange);
	*inout_exchange = outcome == AUTH_CONTINUE ? exchange : NULL;
	return outcome;
}
