/* TLS over a non-blocking socket, behind the interface of send and recv. A NULL stream is a plain connection, so
 * callers need only one code path. One thread at a time. Never raises SIGPIPE.
 *
 * The stream buffers like a socket: what tls_send has accepted will be sent, even if the handshake is still going on,
 * but never to an unverified server. The caller always waits for POLLIN, on which tls_recv drives the handshake.
 * While tls_has_backlog, it also waits for POLLOUT and then calls tls_flush. */
#ifndef PANDO_LIBCLIENT_TLS_STREAM_H
#define PANDO_LIBCLIENT_TLS_STREAM_H

#include <sys/types.h>

#include "libclient/tls/tls_config.h"

struct tls_stream;

/* Starts a handshake on a connected or connecting socket, which stays the caller's. With a NULL config, *ret is
 * NULL. */
bool tls_stream_open(struct tls_config *config, int fd, const char *host, struct tls_stream **ret,
	struct tls_error *ret_error);
/* Sends close_notify if the socket has room. Call it before closing the socket. */
void tls_stream_shutdown(int fd, struct tls_stream *stream);
/* Does not touch the socket. */
void tls_stream_free(struct tls_stream *stream);

/* As send and recv. After a TLS failure errno is EPROTO. */
ssize_t tls_send(int fd, struct tls_stream *stream, const void *bytes, size_t len);
ssize_t tls_recv(int fd, struct tls_stream *stream, void *ret_bytes, size_t room);

/* Whether encrypted bytes are waiting for room in the socket. */
bool tls_has_backlog(const struct tls_stream *stream);
/* Sends as much of them as fits. If the socket is broken they are dropped, and tls_recv reports it. */
void tls_flush(int fd, struct tls_stream *stream);
/* Whether to call tls_recv again without waiting for the socket. */
bool tls_has_input(const struct tls_stream *stream);

/* Why the connection ended, if TLS has something to say about it; else `otherwise`. Lives as long as the stream. */
const char *tls_failure(const struct tls_stream *stream, const char *otherwise);
/* Whether one side refused the other's certificate or protocol, so that only new settings can help. */
bool tls_rejected(const struct tls_stream *stream);
/* Whether the handshake is still going on. */
bool tls_in_handshake(const struct tls_stream *stream);

#endif
