/* Connections belong to many threads, and some of them never read. A shutdown of the socket reaches
 * them all without a message. The mutex keeps an owner from closing a socket meanwhile, after which its
 * number could name another. */
#include "daemon/net/tls/tls_established.h"

#include <sys/socket.h>

#include "daemon/net/tls/tls_int.h"
#include "daemon/os/os_say.h"
#include "schema/runtime/rt_auto.h"

#define SUBJECT_BYTES 512

void tls_established_init(struct tls_established *set)
{
	pthread_mutex_init(&set->mutex, NULL);
	rt_list_init(&set->connections);
}

void tls_established_done(struct tls_established *set) { pthread_mutex_destroy(&set->mutex); }

void tls_established_add(
	struct tls_established *set, struct tls_connection *connection, const SSL *ssl)
{
	STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
	if (connection->set != NULL || sk_X509_num(chain) <= 0)
		return;
	connection->chain = X509_chain_up_ref(chain);
	ASSERT(connection->chain != NULL);
	connection->set = set;
	pthread_mutex_lock(&set->mutex);
	rt_list_append(&set->connections, &connection->link);
	pthread_mutex_unlock(&set->mutex);
}

void tls_established_remove(struct tls_connection *connection)
{
	if (connection->set == NULL)
		return;
	pthread_mutex_lock(&connection->set->mutex);
	rt_list_remove(&connection->link);
	pthread_mutex_unlock(&connection->set->mutex);
	sk_X509_pop_free(connection->chain, X509_free);
}

static void end_if_revoked(const struct tls_connection *connection, SSL_CTX *ctx)
{
	if (!tls_chain_is_revoked(SSL_CTX_get_cert_store(ctx), connection->chain) ||
		shutdown(connection->fd, SHUT_RDWR) != 0)
		return;
	AUTO(rt_buf_done) struct rt_buf subject = { .max = SUBJECT_BYTES };
	tls_quote_subject(sk_X509_value(connection->chain, 0), &subject);
	say(RUN_CONF_WARN,
		"TLS: closed a connection whose certificate is now revoked; subject %.*s",
		(int)subject.len, (const char *)subject.p);
}

void tls_established_end_revoked(
	struct tls_established *set, SSL_CTX *ctx, struct tls_connection *only)
{
	if (only != NULL) {
		if (only->set != NULL)
			end_if_revoked(only, ctx);
		return;
	}
	pthread_mutex_lock(&set->mutex);
	rt_list_each (&set->connections, link, next)
		end_if_revoked(rt_list_entry(link, struct tls_connection, link), ctx);
	pthread_mutex_unlock(&set->mutex);
	ERR_clear_error();
}
