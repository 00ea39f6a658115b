/* A thread that does TLS handshakes for an event loop. One costs a millisecond of public-key
 * arithmetic, which anybody can ask for; on the loop itself a flood of them would delay requests
 * and heartbeats.
 *
 *     tls_handshaker_submit(h, &job)       the socket and the job are now the thread's
 *     ... wake(arg) ...
 *     while job = tls_handshaker_next(h):  both are the caller's again, whatever the outcome
 *
 * All calls come from the loop, one thread at a time. Outcomes are counted in the context. */
#ifndef PANDO_TLS_HANDSHAKER_H
#define PANDO_TLS_HANDSHAKER_H

#include <stdatomic.h>

#include "daemon/net/tls/tls_context.h"
#include "daemon/net/tls/tls_handshake.h"
#include "schema/runtime/rt_list.h"

enum tls_role {
	TLS_CONNECT,
	TLS_ACCEPT,
	TLS_ACCEPT_OR_PLAIN /* port unification: the first byte decides */
};

enum tls_outcome {
	TLS_ESTABLISHED, /* `stream` is set, and the caller's to free */
	TLS_PLAIN,       /* not TLS, which the role allows; nothing was read */
	TLS_REFUSED,     /* see `refusal` */
	TLS_ABANDONED    /* cancelled, or closed before its first byte as by a health check */
};

/* The caller zeroes it and sets the fields down to `http2`. */
struct tls_handshake {
	int fd;
	enum tls_role role;
	int64_t deadline_ms; /* monotonic; postponed by the time that the job waits for its turn */
	void *owner;         /* never touched by the thread */
	/* NULL, or for an HTTPS port its own rule on client certificates. Such a port bounds its streams
	 * itself, so they do not count in the context, and cannot crowd out those of the client port. */
	const enum tls_client_auth *https;
	/* With `https`, credentials to use instead of the handshaker's. May be NULL. */
	struct tls_context *context;
	enum tls_http2 http2;

	enum tls_outcome outcome;
	struct tls_stream *stream;
	struct tls_refusal refusal;

	/* Private. */
	struct rt_list link;
	atomic_bool cancelled;
	bool watched, large;
	unsigned queue;
	int64_t queued_ms, started_ms;
};

struct tls_handshaker;

/* context may be NULL if every job has its own. wake is called on the new thread when a job is
 * finished. A `background` thread yields the CPU to the rest of the server.
 * Returns 0, PANDO_EIO or PANDO_ELIMIT. */
__attribute__((warn_unused_result)) int tls_handshaker_new(struct tls_context *context,
	bool background, void (*wake)(void *arg), void *arg, struct tls_handshaker **ret,
	struct rt_err *ret_err);
/* Ends the thread; unfinished jobs are abandoned. Take them all before tls_handshaker_free. */
void tls_handshaker_stop(struct tls_handshaker *handshaker);
void tls_handshaker_free(struct tls_handshaker *handshaker);

/* The job must stay where it is until it comes back. */
void tls_handshaker_submit(struct tls_handshaker *handshaker, struct tls_handshake *job);
/* Shuts the socket down, so that the job comes back soon. It may have succeeded meanwhile. */
void tls_handshake_cancel(struct tls_handshake *job);
/* A finished job, or NULL; cheap when there is none. */
struct tls_handshake *tls_handshaker_next(struct tls_handshaker *handshaker);

#endif
