/* A client's login settings, and the calls that connect and log in at once. */
#include <string.h>

#include "libclient/loop/lp_sasl.h"
#include "libclient/sync/sy_int.h"

enum { NAME_BYTES_MAX = 255, PASSWORD_BYTES_MAX = 4096 };

static bool fits(const char *text, size_t most)
{
	return text != NULL && *text != '\0' && strnlen(text, most + 1) <= most;
}

static int check_setting(const struct pando *c, bool valid)
{
	return handle_check(c) ?: c->cl != NULL ? PANDO_WRONG_TIME : valid ? 0 : PANDO_INVALID;
}

static int check_sasl(const struct pando *c, bool valid)
{
	return check_setting(c, valid) ?: lp_sasl_is_built() ? 0 : PANDO_UNIMPLEMENTED;
}

static int use_credentials(struct pando *c, struct lp_credentials *credentials)
{
	if (credentials == NULL)
		return PANDO_NO_MEMORY;
	lp_credentials_free(c->lp.credentials);
	c->lp.credentials = credentials;
	lp_secret_free(c->lp.sasl_password);
	c->lp.sasl_password = NULL;
	c->config.login_fn = lp_login_event;
	c->config.login_arg = &c->lp;
	return 0;
}

int pando_set_sasl_password(struct pando *c, const char *user, const char *password)
{
	int err = check_sasl(c, fits(user, NAME_BYTES_MAX) && fits(password, PASSWORD_BYTES_MAX));
	if (err != 0)
		return err;
	return use_credentials(c, lp_credentials_new(user, password, LP_SERVICE, LP_DIGEST_HOST));
}

static bool is_principal_part(const char *text)
{
	return text == NULL || (fits(text, NAME_BYTES_MAX) && strpbrk(text, "/@") == NULL);
}

int pando_set_sasl_kerberos(struct pando *c, const char *service, const char *host)
{
	int err = check_sasl(c, is_principal_part(service) && is_principal_part(host));
	if (err != 0)
		return err;
	return use_credentials(
		c, lp_credentials_new(NULL, NULL, service != NULL ? service : LP_SERVICE, host));
}

static int open_secret(
	struct pando *c, const char *path, enum lp_secret_form form, struct lp_secret **ret)
{
	LP_NO_CANCEL();
	struct tls_error error;
	int err = check_setting(c, path != NULL);
	if (err != 0)
		return err;
	err = lp_secret_new(path, form, ret, &error);
	if (err == PANDO_INVALID)
		lp_set_trouble(&c->lp, PANDO_REASON_SETTINGS, error.text);
	return err;
}

int pando_set_sasl_password_file(struct pando *c, const char *user, const char *path)
{
	struct lp_secret *secret = NULL;
	int err = open_secret(c, path, LP_PASSWORD, &secret);
	if (err == 0)
		err = pando_set_sasl_password(c, user, secret->value);
	if (err == 0)
		c->lp.sasl_password = secret;
	else
		lp_secret_free(secret);
	return err;
}

int pando_set_auth_file(struct pando *c, const char *path)
{
	struct lp_secret *secret = NULL;
	int err = open_secret(c, path, LP_IDENTITY, &secret);
	if (err != 0)
		return err;
	lp_secret_free(c->lp.identity);
	c->lp.identity = secret;
	c->config.identity_fn = lp_identity_event;
	c->config.login_arg = &c->lp;
	return 0;
}

bool pando_login_refused(struct pando *c)
{
	if (handle_check(c) != 0 || c->cl == NULL)
		return false;
	return cl_login_refused(c->cl) ||
	       (__atomic_load_n(&c->lp.certificate_is_refused, __ATOMIC_ACQUIRE) &&
		       pando_session_left(c) == 0);
}

int pando_connect(const char *servers, int session_timeout_ms, struct pando **ret_client)
{
	return pando_connect_as(servers, NULL, session_timeout_ms, ret_client);
}

int pando_connect_as(const char *servers, const char *auth_file, int session_timeout_ms,
	struct pando **ret_client)
{
	struct pando *c;
	int err = pando_new(servers, &c);
	if (err != 0)
		return err;
	err = pando_set_session_timeout(c, session_timeout_ms);
	if (err == 0 && auth_file != NULL && *auth_file != '\0')
		err = pando_set_auth_file(c, auth_file);
	if (err == 0)
		err = pando_start_thread(c);
	if (err == 0)
		err = pando_wait(c, session_timeout_ms);
	if (err == PANDO_TIMED_OUT && pando_tls_rejected(c))
		err = PANDO_TLS_FAILED;
	if (err == 0) {
		*ret_client = c;
		return 0;
	}
	char trouble[LAST_ERROR_BYTES];
	pando_trouble(c, trouble, sizeof trouble);
	pando_close(c);
	pando_set_last_error(
		err, session_timeout_ms > 0 ? trouble : "the session timeout must be positive");
	return err;
}
