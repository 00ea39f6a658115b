/* One handshake of the server, with a client or a peer, and why it failed. Event loops get their streams
 * from tls_handshaker.h, which calls this on a thread of its own. */
#ifndef PANDO_TLS_HANDSHAKE_H
#define PANDO_TLS_HANDSHAKE_H

#include "common/pki/tls_stream.h"
#include "daemon/net/tls/tls_context.h"

/* Whether a port answers ALPN, and where it ranks HTTP/2 beside HTTP/1.1. */
enum tls_http2 { TLS_HTTP2_NONE, TLS_HTTP2_FIRST, TLS_HTTP2_LAST };

/* Why a handshake failed. */
struct tls_refusal {
	enum tls_failure failure;
	int error;      /* the socket's errno, or 0 */
	char text[400]; /* safe for a log */
};

/* A direct stream before its handshake. The context and the socket must outlive it. NULL if OpenSSL fails.
 * `https` and `http2` are as in struct tls_handshake. */
struct tls_stream *tls_handshake_begin(struct tls_context *context, int fd, bool as_client,
	const enum tls_client_auth *https, enum tls_http2 http2);

/* Advances the handshake as far as the socket allows. Sets *ret_refusal for TLS_STEP_FAILED. */
enum tls_step tls_handshake_step(struct tls_stream *stream, struct tls_refusal *ret_refusal);

/* Whether an unfinished handshake may hold several times the usual memory. */
bool tls_handshake_is_large(const struct tls_stream *stream);

#endif
