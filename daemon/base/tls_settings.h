/* The TLS settings of the client ports or of the peer port. daemon/conf fills and owns them, and
 * daemon/net/tls reads them. A string that was not given is NULL. */
#ifndef PANDO_BASE_TLS_SETTINGS_H
#define PANDO_BASE_TLS_SETTINGS_H

#include <stdbool.h>
#include <stddef.h>

enum tls_client_auth { TLS_AUTH_NONE, TLS_AUTH_WANT, TLS_AUTH_NEED };

/* A key store or trust store: PEM, DER or PKCS12. */
struct tls_store {
	char *path;
	char *password;
	const char *password_path; /* where the password came from; a reload reads it again */
};

struct tls_settings {
	struct tls_store key_store, trust_store;
	/* Where they are given, these replace the two above for one role: the first when a member dials, and the
	 * second for the certificates of those who connect. */
	struct tls_store client_key_store, server_trust_store;
	char *key_file; /* the private key, if the key store has only certificates */
	char *crl_file;
	char *secret_file; /* peers: pre-shared secrets instead of all the above */
	char *protocol, *enabled_protocols, *cipher_suites; /* as written */
	int client_auth;                                    /* clients: enum tls_client_auth */
	bool verify_names;         /* peers: a certificate must name the member's host */
	bool allow_1_2, allow_1_3; /* derived from protocol and enabled_protocols */
};

/* The store that the certificates of those who connect must chain to. Its path may be NULL. */
static inline const struct tls_store *tls_store_for_callers(const struct tls_settings *settings)
{
	return settings->server_trust_store.path != NULL ? &settings->server_trust_store
							 : &settings->trust_store;
}

#endif
