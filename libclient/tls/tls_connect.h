/* A client's TLS stream: starting one, and saying why it ended. */
#ifndef PANDO_LIBCLIENT_TLS_CONNECT_H
#define PANDO_LIBCLIENT_TLS_CONNECT_H

#include "common/pki/tls_stream.h"
#include "libclient/tls/tls_config.h"

/* Starts a queued stream on a connected or connecting socket, which stays the caller's. With a NULL config, *ret is
 * NULL, which the functions below accept. */
bool tls_stream_open(struct tls_config *config, int fd, const char *host, struct tls_stream **ret,
	struct tls_error *ret_error);

/* Why the connection ended, if TLS has something to say about it; else `otherwise`. Lives as long as the stream. */
const char *tls_failure(const struct tls_stream *stream, const char *otherwise);
/* Whether one side refused the other's certificate or protocol, so that only new settings can help. */
bool tls_rejected(const struct tls_stream *stream);
/* Whether that was because a certificate or a CRL has expired. */
bool tls_expired(const struct tls_stream *stream);
/* Whether it was the server, and the fault lies with the client's certificate or the lack of one. */
bool tls_client_refused(const struct tls_stream *stream);
/* Whether the handshake is still going on. */
bool tls_in_handshake(const struct tls_stream *stream);

#endif
