/* The TLS filter on a non-blocking socket, for clients and peers alike. Streams come from
 * tls_handshaker.h with the handshake done. One thread at a time; the socket stays the caller's. */
#ifndef PANDO_TLS_STREAM_H
#define PANDO_TLS_STREAM_H

#include <openssl/types.h>
#include <stdbool.h>
#include <sys/types.h>

#include "daemon/tls/tls_stats.h"

struct tls_stream;

/* Why a handshake failed. */
struct tls_refusal {
	enum tls_failure failure;
	int error;      /* the socket's errno, or 0 */
	char text[400]; /* safe for a log */
};

/* recv and send: through the filter, or straight on fd if stream is NULL. A TLS error is EPROTO.
 * Bytes that tls_send did not take must be offered again, though perhaps at another address. */
ssize_t tls_recv(struct tls_stream *stream, int fd, void *out, size_t room);
ssize_t tls_send(struct tls_stream *stream, int fd, const void *bytes, size_t len);

/* tls_send for frames with a 32-bit length. kazoo reads one frame each time its socket is readable,
 * and overlooks others in the same record until its next ping. So unless the bytes are a single
 * frame, the last one goes in a record of its own, which keeps the socket readable until then.
 * A client that has itself put several frames in one record is not kazoo, and is spared that. */
ssize_t tls_send_frames(struct tls_stream *stream, int fd, const void *bytes, size_t len);

/* Whether tls_recv may have something although the socket is not readable. It then does not touch
 * the socket, so a loop on this ends within a few records. False for NULL. */
bool tls_stream_buffered(const struct tls_stream *stream);

/* Describes the errno of a failed call, with OpenSSL's reason for EPROTO. stream may be NULL. */
const char *tls_stream_strerror(const struct tls_stream *stream, int error);

/* Classifies a failed handshake by SSL_get_verify_result and the reason code of OpenSSL's error. */
enum tls_failure tls_failure_of(long verified, int reason);

/* For tls_identity.h. */
const SSL *tls_stream_ssl(const struct tls_stream *stream);

/* Sends close_notify if the socket has room for it. NULL is fine. */
void tls_stream_shutdown(struct tls_stream *stream);
void tls_stream_free(struct tls_stream *stream);

#endif
