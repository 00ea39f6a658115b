/* A client's SASL settings. */
#include <string.h>

#include "libclient/loop/lp_sasl.h"
#include "libclient/sync/sy_int.h"

/* ZooKeeper's servers have these two built in; DIGEST-MD5 hashes them with the password. */
#define SERVICE "zookeeper"
#define DIGEST_HOST "zk-sasl-md5"

enum { NAME_BYTES_MAX = 255, PASSWORD_BYTES_MAX = 4096 };

static bool fits(const char *text, size_t most)
{
	return text != NULL && *text != '\0' && strnlen(text, most + 1) <= most;
}

static int check_setting(const struct pando *c, bool valid)
{
	int err = handle_check(c);
	if (err != 0)
		return err;
	if (c->cl != NULL)
		return PANDO_WRONG_TIME;
	if (!valid)
		return PANDO_INVALID;
	return lp_sasl_is_built() ? 0 : PANDO_UNIMPLEMENTED;
}

static int use_credentials(struct pando *c, struct lp_credentials *credentials)
{
	if (credentials == NULL)
		return PANDO_NO_MEMORY;
	lp_credentials_free(c->lp.credentials);
	c->lp.credentials = credentials;
	c->config.login_fn = lp_login_event;
	c->config.login_arg = &c->lp;
	return 0;
}

int pando_set_sasl_password(struct pando *c, const char *user, const char *password)
{
	int err =
		check_setting(c, fits(user, NAME_BYTES_MAX) && fits(password, PASSWORD_BYTES_MAX));
	if (err != 0)
		return err;
	return use_credentials(c, lp_credentials_new(user, password, SERVICE, DIGEST_HOST));
}

static bool is_principal_part(const char *text)
{
	return text == NULL || (fits(text, NAME_BYTES_MAX) && strpbrk(text, "/@") == NULL);
}

int pando_set_sasl_kerberos(struct pando *c, const char *service, const char *host)
{
	int err = check_setting(c, is_principal_part(service) && is_principal_part(host));
	if (err != 0)
		return err;
	return use_credentials(
		c, lp_credentials_new(NULL, NULL, service != NULL ? service : SERVICE, host));
}
