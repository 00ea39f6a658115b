/* Replaces auth_sasl.c in a build without Cyrus SASL. Opening fails, so nothing else is reached. */
#include "daemon/net/auth/auth_sasl.h"

#include "schema/errors_gen.h"

int auth_sasl_open(
	const struct auth_sasl_config *config, struct auth_sasl **ret, struct rt_err *ret_err)
{
	return rt_err_set(ret_err, PANDO_EINVAL,
		"java.security.auth.login.config=%s asks for SASL, but this pandod was built without "
		"it; install Cyrus SASL and MIT Kerberos (libsasl2-dev, libkrb5-dev) and rebuild "
		"with -Dsasl=enabled",
		config->jaas_path);
}

void auth_sasl_free(struct auth_sasl *sasl) { ASSERT(sasl == NULL); }

void auth_exchange_free(struct auth_exchange *exchange) { ASSERT(exchange == NULL); }

int auth_sasl_reload(struct auth_sasl *sasl, struct rt_err *ret_err)
{
	UNREACHABLE("SASL is not open");
}

bool auth_sasl_describe(const struct auth_sasl *sasl, struct rt_buf *out)
{
	UNREACHABLE("SASL is not open");
}

enum auth_outcome auth_sasl_step(struct auth_sasl *sasl, struct auth_exchange **inout_exchange,
	struct rt_slice token, struct rt_buf *reply, struct auth_identity *ret,
	struct rt_err *ret_why)
{
	UNREACHABLE("SASL is not open");
}
