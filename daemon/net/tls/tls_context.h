/* The credentials of the client ports or of the peer port: the current SSL_CTX, its replacement
 * when the files change, and counters. A connection keeps the SSL_CTX that it began with.
 *
 * All functions are thread-safe, except that only one thread may call tls_context_refresh. */
#ifndef PANDO_TLS_CONTEXT_H
#define PANDO_TLS_CONTEXT_H

#include <openssl/types.h>

#include "daemon/base/tls_settings.h"
#include "daemon/net/tls/tls_stats.h"
#include "schema/runtime/rt_err.h"

/* TLS_ADMIN has the peers' files, but treats the other side as a client. */
enum tls_port { TLS_CLIENTS, TLS_PEERS, TLS_ADMIN };

struct tls_context;

/* Reads the files, and logs a warning if the other side would refuse the certificate. own_host is
 * the name that it should have, or NULL. Both it and the settings must outlive the context.
 * Returns 0, or an error whose text names the file and the remedy. */
__attribute__((warn_unused_result)) int tls_context_new(const struct tls_settings *settings,
	enum tls_port port, const char *own_host, struct tls_context **ret, struct rt_err *ret_err);
void tls_context_free(struct tls_context *context);

/* A new reference to the current SSL_CTX, which the caller releases with SSL_CTX_free and must not
 * modify. Acquire one for each connection, so that reloads take effect. */
SSL_CTX *tls_context_acquire(struct tls_context *context, bool as_client);

#define TLS_REFRESH_MS 500
/* Call every TLS_REFRESH_MS. Reloads when the files have changed and then stayed the same for one
 * interval, or at once with `force`. Bad files leave the credentials as they are. Ends the
 * connections that the new files revoke, logs the outcome, and warns of expiry. */
void tls_context_refresh(struct tls_context *context, bool force);

/* Whether certificates on this port must name a member's host: false with a shared secret. */
bool tls_context_verifies_names(const struct tls_context *context);

/* The streams that exist, with or without a finished handshake; 0 for a NULL context. */
uint64_t tls_context_streams(const struct tls_context *context);
/* No handshake begins while there are `most` streams. At first there is no limit. */
void tls_context_limit_streams(struct tls_context *context, uint64_t most);

/* Count a completed handshake, and a refused connection. */
void tls_context_count_handshake(struct tls_context *context);
void tls_context_count_failure(struct tls_context *context, enum tls_failure failure);
/* Copies the counters; zeros for a NULL context. */
void tls_context_stats(struct tls_context *context, struct tls_stats *ret);

#endif
