/* HTTPS handshakes. As on the client port they run on a thread of their own, where addresses take turns
 * and unfinished ones are bounded. */
#include "daemon/net/http/http_int.h"

#include <openssl/ssl.h>

#include "daemon/os/os_clock.h"

static void note_refusal(struct http_conn *conn, const struct tls_refusal *refusal)
{
	struct http_server *server = conn->server;
	if (refusal->failure != TLS_FAIL_TIMEOUT && refusal->failure != TLS_FAIL_OVERLOAD)
		audit_record(&server->options.audit,
			&(struct audit_event){ .kind = AUDIT_LOGIN_FAILED,
				.operation = "login",
				.scheme = "x509",
				.reason = refusal->text,
				.address = rt_slice_str(conn->caller.address),
				.http = true });
	say_limited(&server->refused, run_now_ms(), RUN_CONF_INFO, "%s: HTTPS handshake failed: %s",
		conn->caller.name, refusal->text);
}

/* OpenSSL keeps a certificate both as it came and parsed. */
static uint64_t certificate_bytes(const X509 *certificate)
{
	int len = certificate != NULL ? i2d_X509(certificate, NULL) : 0;
	return len > 0 ? HTTP_CERTIFICATE_BYTES + 2 * (uint64_t)len : 0;
}

static uint64_t state_bytes(const SSL *ssl)
{
	const STACK_OF(X509) *chain = SSL_get_peer_cert_chain(ssl);
	uint64_t bytes = HTTP_CONN_BYTES + HTTP_TLS_BYTES +
			 certificate_bytes(SSL_get0_peer_certificate(ssl));
	for (int i = 0; i < sk_X509_num(chain); i++)
		bytes += certificate_bytes(sk_X509_value(chain, i));
	return bytes;
}

void http_tls_take_finished(struct http_server *server)
{
	for (struct tls_handshake *job; (job = tls_handshaker_next(server->handshaker)) != NULL;) {
		struct http_conn *conn = job->owner;
		if (job->outcome == TLS_REFUSED && !conn->close_pending)
			note_refusal(conn, &job->refusal);
		conn->tls = job->stream;
		conn->state = CONN_NEW;
		if (job->outcome != TLS_ESTABLISHED || conn->close_pending) {
			http_conn_close_later(conn);
			continue;
		}
		http_memory_set_state(conn, state_bytes(tls_stream_ssl(conn->tls)));
		http_conn_set_deadline(conn, job->deadline_ms - run_now_ms());
		http_io_resume(conn);
	}
}

int http_server_start_tls(struct http_server *server, struct rt_err *ret_err)
{
	if (server->handshaker != NULL)
		return 0;
	/* Each job names its port's context. */
	return tls_handshaker_new(NULL, true, http_wake, server, &server->handshaker, ret_err);
}

void http_tls_stop(struct http_server *server)
{
	if (server->handshaker == NULL)
		return;
	tls_handshaker_stop(server->handshaker);
	http_tls_take_finished(server);
	tls_handshaker_free(server->handshaker);
	server->handshaker = NULL;
}

/* A proxy that offers both protocols needs HTTP/2 for gRPC. But a probe that offers both must always get an answer. */
static enum tls_http2 http2_of(const struct http_conn *conn)
{
	const struct http_service *service = http_conn_service(conn);
	if (service == NULL || service->http2 == NULL)
		return TLS_HTTP2_NONE;
	return !http_conn_is_extra(conn) && service->http2->is_open(service->arg) ? TLS_HTTP2_FIRST
										  : TLS_HTTP2_LAST;
}

/* The context resumes no sessions, so none can carry this port's laxer check to the client port. */
void http_tls_begin(struct http_conn *conn)
{
	struct http_server *server = conn->server;
	conn->state = CONN_HANDSHAKE;
	conn->handshake.fd = conn->fd;
	conn->handshake.role = TLS_ACCEPT;
	conn->handshake.deadline_ms = run_now_ms() + server->options.timeout_ms;
	conn->handshake.owner = conn;
	conn->handshake.https = &conn->port->client_auth;
	conn->handshake.http2 = http2_of(conn);
	conn->handshake.context = conn->port->flags & HTTP_PORT_MONITORING
					  ? server->options.monitoring_tls
					  : server->options.tls;
	tls_handshaker_submit(server->handshaker, &conn->handshake);
}
