/* The connections whose handshake is complete, so that a new CRL can end those that it revokes.
 * All functions are thread-safe. */
#ifndef PANDO_TLS_ESTABLISHED_H
#define PANDO_TLS_ESTABLISHED_H

#include <openssl/x509.h>
#include <pthread.h>
#include <stdbool.h>

#include "schema/runtime/rt_list.h"

struct tls_established {
	pthread_mutex_t mutex;
	struct rt_list connections;
};

/* Set `fd` and leave the rest zero. */
struct tls_connection {
	int fd;
	struct tls_established *set; /* NULL until it is added */
	struct rt_list link;
	STACK_OF(X509) * chain;
};

void tls_established_init(struct tls_established *set);
void tls_established_done(struct tls_established *set);

/* Adds a connection, unless the other side has no verified certificate. */
void tls_established_add(
	struct tls_established *set, struct tls_connection *connection, const SSL *ssl);
/* Call it before the socket is closed, also for a connection that was never added. */
void tls_established_remove(struct tls_connection *connection);

/* Shuts down the sockets of the connections whose certificates ctx revokes, and logs each. Their
 * owners then see the end of the input. `only` limits this to one connection, and may be NULL. */
void tls_established_end_revoked(
	struct tls_established *set, SSL_CTX *ctx, struct tls_connection *only);

#endif
