#include "daemon/net/tls/tls_int.h"

#include <errno.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define USUAL_HANDSHAKE_BYTES (32u << 10) /* from the client */

struct stream_owner {
	struct tls_context *context;
	bool is_counted;
	struct tls_connection connection;
};

static void release_owner(void *arg)
{
	struct stream_owner *owner = arg;
	tls_established_remove(&owner->connection);
	if (owner->is_counted)
		tls_context_count_stream(owner->context, -1);
	rt_free(owner);
}

static const char http2_first[] = "\x02h2\x08http/1.1", http2_last[] = "\x08http/1.1\x02h2";

int tls_choose_protocol(SSL *ssl, const unsigned char **ret, unsigned char *ret_len,
	const unsigned char *offered, unsigned offered_len, void *arg)
{
	unsigned char *chosen;
	const char *ours = SSL_get_app_data(ssl);
	if ((ours != http2_first && ours != http2_last) || offered_len == 0 ||
		SSL_select_next_proto(&chosen, ret_len, (const unsigned char *)ours,
			sizeof http2_first - 1, offered, offered_len) != OPENSSL_NPN_NEGOTIATED)
		return SSL_TLSEXT_ERR_NOACK;
	*ret = chosen;
	return SSL_TLSEXT_ERR_OK;
}

struct tls_stream *tls_handshake_begin(struct tls_context *context, int fd, bool as_client,
	const enum tls_client_auth *https, enum tls_http2 http2)
{
	static const int modes[] = { [TLS_AUTH_NONE] = SSL_VERIFY_NONE,
		[TLS_AUTH_WANT] = SSL_VERIFY_PEER,
		[TLS_AUTH_NEED] = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT };
	SSL_CTX *ctx = tls_context_acquire(context, as_client);
	SSL *ssl = SSL_new(ctx);
	SSL_CTX_free(ctx);
	if (ssl == NULL)
		return NULL;
	const char *protocols = http2 == TLS_HTTP2_FIRST ? http2_first : http2_last;
	if (http2 != TLS_HTTP2_NONE && SSL_set_app_data(ssl, (uintptr_t)protocols) != 1) {
		SSL_free(ssl);
		return NULL;
	}
	if (as_client)
		SSL_set_connect_state(ssl);
	else
		SSL_set_accept_state(ssl);
	if (https != NULL)
		SSL_set_verify(ssl, modes[*https], SSL_get_verify_callback(ssl));
	struct stream_owner *owner = rt_alloc(sizeof *owner);
	*owner = (struct stream_owner){ context, https == NULL, { .fd = fd } };
	struct tls_stream *stream =
		tls_stream_new(ssl, fd, TLS_OUTPUT_DIRECT, owner, release_owner);
	if (stream == NULL)
		rt_free(owner);
	else if (owner->is_counted)
		tls_context_count_stream(context, 1);
	return stream;
}

static enum tls_failure failure_of_verification(long error)
{
	switch (error) {
	case X509_V_ERR_CERT_HAS_EXPIRED:
	case X509_V_ERR_CERT_NOT_YET_VALID:
		return TLS_FAIL_EXPIRED;
	case X509_V_ERR_CERT_REVOKED:
		return TLS_FAIL_REVOKED;
	case X509_V_ERR_UNABLE_TO_GET_CRL:
	case X509_V_ERR_CRL_HAS_EXPIRED:
	case X509_V_ERR_CRL_NOT_YET_VALID:
	case X509_V_ERR_CRL_SIGNATURE_FAILURE:
	case X509_V_ERR_DIFFERENT_CRL_SCOPE:
		return TLS_FAIL_CRL;
	case X509_V_ERR_INVALID_PURPOSE:
		return TLS_FAIL_PURPOSE;
	default:
		return TLS_FAIL_UNTRUSTED;
	}
}

static enum tls_failure failure_of_reason(int reason)
{
	if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE)
		return TLS_FAIL_NO_CERTIFICATE;
	if (reason == SSL_R_HTTP_REQUEST)
		return TLS_FAIL_PLAINTEXT;
	return reason >= SSL_AD_REASON_OFFSET ? TLS_FAIL_ABORTED : TLS_FAIL_PROTOCOL;
}

static enum tls_failure describe_certificate(const struct tls_stream *stream, struct rt_buf *text)
{
	const struct tls_status *status = tls_stream_status(stream);
	long error = SSL_get_verify_result(tls_stream_ssl(stream));
	enum tls_failure failure = failure_of_verification(error);
	if (failure != TLS_FAIL_UNTRUSTED && X509_cmp(status->culprit, status->refused) != 0) {
		rt_buf_str(text, "the CA ");
		tls_quote_subject(status->culprit, text);
		rt_buf_str(text, " is at fault: ");
	}
	rt_buf_str(text, X509_verify_cert_error_string(error));
	if (failure == TLS_FAIL_UNTRUSTED)
		rt_buf_str(text, "; it must come from a CA in the trust store");
	rt_buf_str(text, "; subject ");
	tls_quote_subject(status->refused, text);
	return failure;
}

static enum tls_failure describe_failure(const struct tls_stream *stream, struct rt_buf *text)
{
	const struct tls_status *status = tls_stream_status(stream);
	const SSL *ssl = tls_stream_ssl(stream);
	int reason = ERR_GET_LIB(status->tls_error) == ERR_LIB_SSL
			     ? ERR_GET_REASON(status->tls_error)
			     : 0;
	int error = status->established ? EPROTO : status->error;
	const char *detail = tls_stream_strerror(stream, error);
	if (status->refused != NULL)
		return describe_certificate(stream, text);
	if (status->ended || status->socket_ended || error != EPROTO) {
		rt_buf_str(text, "the other side closed the connection");
		if (!SSL_is_server(ssl))
			rt_buf_str(text, "; does it have sslQuorum or portUnification?");
		return TLS_FAIL_ABORTED;
	}
	if (tls_psk_in_use(ssl) && reason != SSL_R_UNSUPPORTED_PROTOCOL) {
		rt_buf_fmt(text, "no shared secret in common (%s); compare ssl.quorum.secretFile",
			detail);
		return TLS_FAIL_SECRET;
	}
	enum tls_failure failure = failure_of_reason(reason);
	if (failure == TLS_FAIL_NO_CERTIFICATE)
		rt_buf_str(text, "it presented no certificate, and one is required");
	else if (failure == TLS_FAIL_ABORTED)
		rt_buf_fmt(text, "the other side refused this server (%s)", detail);
	else
		rt_buf_str(text, detail);
	return failure;
}

enum tls_step tls_handshake_step(struct tls_stream *stream, struct tls_refusal *ret_refusal)
{
	enum tls_step step = tls_stream_handshake(stream);
	const SSL *ssl = tls_stream_ssl(stream);
	/* A handshake that used the pre-shared key counts as a resumption. */
	bool lacks_secret = step == TLS_STEP_DONE && tls_psk_in_use(ssl) &&
			    !SSL_session_reused(ssl);
	struct stream_owner *owner = tls_stream_owner(stream);
	if (step == TLS_STEP_DONE && !lacks_secret)
		tls_context_add_established(owner->context, &owner->connection, ssl);
	if (step != TLS_STEP_FAILED && !lacks_secret)
		return step;
	int error = tls_stream_status(stream)->error;
	*ret_refusal = (struct tls_refusal){ .error = error != EPROTO ? error : 0 };
	AUTO(rt_buf_done) struct rt_buf text = { 0 };
	rt_buf_init(&text, sizeof ret_refusal->text - 1);
	ret_refusal->failure = describe_failure(stream, &text);
	if (text.len > 0)
		memcpy(ret_refusal->text, text.p, text.len);
	return TLS_STEP_FAILED;
}

/* OpenSSL allocates what a ClientHello announces, up to 128 KiB, and keeps that until the handshake
 * ends. A usual one fits into a record, and is then never seen half read. */
bool tls_handshake_is_large(const struct tls_stream *stream)
{
	const SSL *ssl = tls_stream_ssl(stream);
	return SSL_is_server(ssl) &&
	       (SSL_get_state(ssl) == TLS_ST_SR_CLNT_HELLO ||
		       BIO_number_read(SSL_get_rbio(ssl)) > USUAL_HANDSHAKE_BYTES);
}
