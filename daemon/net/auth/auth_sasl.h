/* The server's side of SASL: DIGEST-MD5 and GSSAPI, through Cyrus SASL. A process has at most one
 * auth_sasl, and uses it from one thread at a time. Calls may block on files.
 *
 * ZooKeeper's protocol does not name the mechanism. DIGEST-MD5 starts with an empty token and GSSAPI
 * does not, so one server can offer both. Neither gets a security layer; that is what TLS is for. */
#ifndef PANDO_AUTH_SASL_H
#define PANDO_AUTH_SASL_H

#include "daemon/net/auth/auth.h"

struct auth_sasl;
struct auth_exchange; /* one client's login, between its steps */

/* The strings outlive the auth_sasl. */
struct auth_sasl_config {
	const char *jaas_path;
	const char *jaas_section;
	const char *krb5_conf;        /* NULL: the system's */
	const char *replay_cache_dir; /* unless Kerberos's own settings name a place */
	const char *super_password;   /* replaces that of the user named super, or NULL */
	const char *auth_to_local;    /* see auth_principal.h */
	bool remove_host;
	bool remove_realm;
};

/* Reads the JAAS file, and checks that its mechanisms are installed and that the keytab has its
 * principal. Call it before other threads start, since it may set the environment. 0 or PANDO_E...;
 * always an error in a build without Cyrus SASL. */
__attribute__((warn_unused_result)) int auth_sasl_open(
	const struct auth_sasl_config *config, struct auth_sasl **ret, struct rt_err *ret_err);
/* After all exchanges have been freed. NULL is fine. */
void auth_sasl_free(struct auth_sasl *sasl);

/* Reads the JAAS file again if it has changed: 1 if so, else 0. After an error the old settings stay,
 * and it is not reported again until the next change. */
int auth_sasl_reload(struct auth_sasl *sasl, struct rt_err *ret_err);
/* Appends who can log in, for the log. True if every user can read the passwords in the JAAS file. */
bool auth_sasl_describe(const struct auth_sasl *sasl, struct rt_buf *out);

/* Takes a client's token. *inout_exchange is NULL for the first, and is NULL again unless the result is
 * AUTH_CONTINUE. The token for the client is appended to `reply`. ret and ret_why are as in auth_check. */
enum auth_outcome auth_sasl_step(struct auth_sasl *sasl, struct auth_exchange **inout_exchange,
	struct rt_slice token, struct rt_buf *reply, struct auth_identity *ret,
	struct rt_err *ret_why);
/* Abandons an exchange. NULL is fine. */
void auth_exchange_free(struct auth_exchange *exchange);

#endif
