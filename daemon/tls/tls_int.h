/* Inside daemon/tls. */
#ifndef PANDO_TLS_INT_H
#define PANDO_TLS_INT_H

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "daemon/tls/tls_bundle.h"
#include "daemon/tls/tls_context.h"
#include "daemon/tls/tls_stream.h"
#include "schema/errors_gen.h"

/* The text of an error from OpenSSL's queue. Static. */
static inline const char *tls_error_text(unsigned long error)
{
	const char *text = ERR_reason_error_string(error);
	return text != NULL ? text : "unknown error";
}

/* What the keys of a port start with. */
static inline const char *tls_key_prefix(enum tls_port port)
{
	return port == TLS_PEERS ? "ssl.quorum." : "ssl.";
}

/* ---- tls_context.c ---- */

/* change: 1 for a new stream, -1 for one that is freed. */
void tls_context_count_stream(struct tls_context *context, int change);
/* Whether the limit on streams is reached. */
bool tls_context_is_full(const struct tls_context *context);

/* ---- tls_load.c ---- */

struct tls_credentials {
	SSL_CTX *ctx;
	uint64_t certificate_expiry_s, crl_expiry_s; /* as in tls_stats */
	uint64_t certificate_warning_s;              /* from when its expiry deserves a warning */
};

/* Reads the files into a new SSL_CTX, which the caller owns. Only the first load logs warnings
 * about the settings; later ones read the password files again. */
__attribute__((warn_unused_result)) int tls_load(const struct tls_settings *settings,
	enum tls_port port, bool first, struct tls_credentials *ret, struct rt_err *ret_err);

/* ---- tls_psk.c ---- */

/* Makes ctx authenticate both sides with the secrets in `text`, one a line, and with nothing else.
 * `what` starts the message of an error. */
__attribute__((warn_unused_result)) int tls_psk_install(
	SSL_CTX *ctx, struct rt_slice text, const char *what, struct rt_err *ret_err);
/* Whether a connection's SSL_CTX has secrets. */
bool tls_psk_in_use(const SSL *ssl);

/* ---- tls_identity.c ---- */

/* tls_peer_has_name for any certificate. */
bool tls_certificate_has_name(X509 *certificate, struct rt_slice host);

/* ---- tls_stream.c ---- */

/* A stream before its handshake, on a socket that stays the caller's. The context must outlive it.
 * NULL if OpenSSL fails. */
struct tls_stream *tls_stream_new(struct tls_context *context, int fd, bool as_client);

enum tls_step { TLS_STEP_DONE, TLS_STEP_READ, TLS_STEP_WRITE, TLS_STEP_FAILED };
/* Advances the handshake as far as the socket allows. */
enum tls_step tls_stream_handshake(struct tls_stream *stream, struct tls_refusal *ret_refusal);

#endif
