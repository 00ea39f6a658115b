/* Inside daemon/net/tls. */
#ifndef PANDO_TLS_INT_H
#define PANDO_TLS_INT_H

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "common/pki/tls_key_pair.h"
#include "daemon/net/tls/tls_context.h"
#include "daemon/net/tls/tls_established.h"
#include "daemon/net/tls/tls_handshake.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_buf.h"

/* What the keys of a port start with. */
static inline const char *tls_key_prefix(enum tls_port port)
{
	return port == TLS_CLIENTS ? "ssl." : "ssl.quorum.";
}

/* ---- tls_context.c ---- */

/* change: 1 for a new stream, -1 for one that is freed. */
void tls_context_count_stream(struct tls_context *context, int change);
/* Whether the limit on streams is reached. */
bool tls_context_is_full(const struct tls_context *context);
/* Has later reloads check the certificate of a connection whose handshake is complete. */
void tls_context_add_established(
	struct tls_context *context, struct tls_connection *connection, const SSL *ssl);

/* ---- tls_handshake.c ---- */

/* OpenSSL's ALPN callback. It chooses a protocol only for handshakes that were begun with `http2`. */
int tls_choose_protocol(SSL *ssl, const unsigned char **ret, unsigned char *ret_len,
	const unsigned char *offered, unsigned offered_len, void *arg);

/* ---- tls_load.c ---- */

/* The first of some certificates to expire. */
struct tls_expiry {
	uint64_t at_s;      /* 0 if there is none */
	uint64_t warning_s; /* from when one of them deserves a warning */
	char subject[200];  /* safe for a log */
};

/* Times are seconds since 1970, and 0 for never. */
struct tls_credentials {
	SSL_CTX *ctx;
	SSL_CTX *dialling_ctx; /* NULL unless members have other files for that */
	struct tls_expiry own, trusted;
	uint64_t crl_expiry_s, delta_expiry_s; /* of the first complete CRL, and delta CRL */
	uint64_t crl_warning_s;                /* as in tls_expiry */
	uint64_t choose_again_s;               /* see tls_key_pair */
	uint64_t revocations;                  /* see tls_stats */
};

void tls_credentials_done(struct tls_credentials *credentials);

/* Reads the files into new credentials, which the caller owns. Only the first load logs warnings
 * about the settings; later ones read the password files again. */
__attribute__((warn_unused_result)) int tls_load(const struct tls_settings *settings,
	enum tls_port port, bool first, struct tls_credentials *ret, struct rt_err *ret_err);

/* ---- tls_revocation.c ---- */

/* Whether a CRL lists only the changes since a complete one. */
bool tls_crl_is_delta(const X509_CRL *crl);
/* What is wrong with the CRLs of a file, or NULL. */
const char *tls_crls_flaw(STACK_OF(X509_CRL) * crls, STACK_OF(X509) * trusted);

/* Gives ctx, which takes its own references, the trusted certificates and the CRLs of a
 * trust store. If crl_file is not NULL, its CRLs count too, and the CA that issued the other side's
 * certificate must have a current one there. False if OpenSSL fails. */
bool tls_revocation_install(
	SSL_CTX *ctx, const struct tls_bundle *trust_store, const struct tls_bundle *crl_file);
/* The verify callback that enforces them. */
int tls_revocation_verify(int good, X509_STORE_CTX *check);
/* Whether they revoke a certificate of a chain that was verified earlier, perhaps with another store. */
bool tls_chain_is_revoked(const X509_STORE *store, STACK_OF(X509) * chain);

/* ---- tls_psk.c ---- */

/* Makes ctx authenticate both sides with the secrets in `text`, one a line, and with nothing else.
 * `what` starts the message of an error. */
__attribute__((warn_unused_result)) int tls_psk_install(
	SSL_CTX *ctx, struct rt_slice text, const char *what, struct rt_err *ret_err);
/* Whether a connection's SSL_CTX has secrets. */
bool tls_psk_in_use(const SSL *ssl);

/* ---- tls_identity.c ---- */

/* Appends a certificate's subject in quotes, safe for a log and cut short if it is long. */
void tls_quote_subject(const X509 *certificate, struct rt_buf *out);

/* tls_peer_has_name for any certificate. */
bool tls_certificate_has_name(X509 *certificate, struct rt_slice host);

#endif
