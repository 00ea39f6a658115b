/* TLS on a non-blocking socket, behind the interface of send and recv. A NULL stream is a plain
 * connection, so callers need only one code path. One thread at a time; the socket stays the caller's,
 * and must be polled level-triggered. Never raises SIGPIPE. */
#ifndef PANDO_TLS_STREAM_H
#define PANDO_TLS_STREAM_H

#include <openssl/types.h>
#include <stdbool.h>
#include <sys/types.h>

#include "schema/runtime/rt_codec.h"

struct tls_stream;

/* What becomes of bytes that cannot be sent at once. */
enum tls_output {
	/* They stay with the caller, which offers the same ones again, though perhaps at another address.
	 * It completes the handshake with tls_stream_handshake before it sends or receives. */
	TLS_OUTPUT_DIRECT,
	/* What tls_send has accepted will be sent, even if the handshake is still going on, but never to
	 * an unverified peer. The caller always waits for POLLIN, on which tls_recv drives the handshake.
	 * While tls_has_backlog, it also waits for POLLOUT and then calls tls_flush. */
	TLS_OUTPUT_QUEUED
};

/* Takes over ssl, whose role and verification must be set, even if memory runs out and the result is
 * NULL. Otherwise tls_stream_free will call release(owner). */
struct tls_stream *tls_stream_new(
	SSL *ssl, int fd, enum tls_output output, void *owner, void (*release)(void *owner));
/* Sends close_notify if the socket has space for it. Call it before closing the socket. NULL is fine.
 * False if it had none, in which case the call may be repeated once the socket is writable. */
bool tls_stream_shutdown(struct tls_stream *stream);
/* Does not touch the socket. */
void tls_stream_free(struct tls_stream *stream);

enum tls_step { TLS_STEP_DONE, TLS_STEP_READ, TLS_STEP_WRITE, TLS_STEP_FAILED };
/* Advances the handshake as far as the socket allows. */
enum tls_step tls_stream_handshake(struct tls_stream *stream);

/* recv and send: through the stream, or straight on fd if it is NULL. A TLS error is EPROTO. */
ssize_t tls_recv(struct tls_stream *stream, int fd, void *out, size_t room);
ssize_t tls_send(struct tls_stream *stream, int fd, const void *bytes, size_t len);

/* tls_send on a direct stream, for frames with a 32-bit length. kazoo reads one frame each time its
 * socket is readable, and overlooks others in the same record until its next ping. So unless the bytes
 * are a single frame, the last one goes in a record of its own, which keeps the socket readable until
 * then. A client that has itself put several frames in one record is not kazoo, and is spared that.
 * The bytes come in 1 to TLS_PIECES_MAX pieces, of which none is empty. */
#define TLS_PIECES_MAX 65u
ssize_t tls_send_frames(
	struct tls_stream *stream, int fd, const struct rt_slice *pieces, size_t count);

/* Whether tls_recv may have something although the socket is not readable. A direct stream then does
 * not touch the socket, so a loop on this ends within a few records. False for NULL. */
bool tls_stream_buffered(const struct tls_stream *stream);

/* Whether encrypted bytes of a queued stream are waiting for space in the socket. False for NULL. */
bool tls_has_backlog(const struct tls_stream *stream);
/* Sends as much of the backlog as fits. If the socket is broken the backlog is dropped, and tls_recv reports it. */
void tls_flush(struct tls_stream *stream);

/* What has happened on a stream, from which its owner explains a failure. */
struct tls_status {
	bool established;
	bool got_bytes;             /* any at all, from the socket */
	bool got_data;              /* application data, so the peer has accepted this side */
	bool certificate_requested; /* by the server, of this client */
	bool socket_ended;          /* recv returned 0 */
	bool ended;                 /* the stream has ended without an error */
	int error;                  /* an errno; once set, the result of every call */
	unsigned long tls_error;    /* OpenSSL's error, if `error` is EPROTO */
	/* If verification failed: the peer's certificate, and the one at fault, which is the same or
	 * one of its CAs. */
	X509 *refused, *culprit;
};

/* These live as long as the stream. */
const struct tls_status *tls_stream_status(const struct tls_stream *stream);
const SSL *tls_stream_ssl(const struct tls_stream *stream);
void *tls_stream_owner(const struct tls_stream *stream);

/* Describes the errno of a failed call, with OpenSSL's reason for EPROTO. stream may be NULL. */
const char *tls_stream_strerror(const struct tls_stream *stream, int error);

#endif
