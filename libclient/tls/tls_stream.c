/* OpenSSL reads from the socket but writes to memory. So SSL_write never has to be repeated with the same bytes,
 * several records leave in one system call, and that call can carry MSG_NOSIGNAL. */
#include "libclient/tls/tls_stream.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include <openssl/err.h>
#include <openssl/ssl.h>

enum { SEND_BYTES_MAX = 64 << 10 };

struct tls_stream {
	SSL *ssl;
	BIO *backlog; /* owned by ssl */
	void *early;  /* accepted during the handshake */
	size_t early_len;
	bool established;
	bool heard; /* application data has arrived, so the server has accepted this client */
	bool cert_requested; /* by the server */
	bool has_input;
	int send_errno; /* of a broken socket */
	bool ended;
	int end_errno; /* 0 for an orderly end */
	bool rejected;
	char *failure;
	char *stale; /* why changed files were not loaded, or NULL */
};

/* --- saying why */

static void explain_verification(const struct tls_stream *s, long result, struct tls_error *ret)
{
	char hosts[200] = "";
	switch (result) {
	case X509_V_ERR_HOSTNAME_MISMATCH:
	case X509_V_ERR_IP_ADDRESS_MISMATCH: {
		const char *wanted = SSL_get_servername(s->ssl, TLSEXT_NAMETYPE_host_name);
		tls_list_hosts(SSL_get_app_data(s->ssl), hosts, sizeof hosts);
		tls_fail(ret, "the server's certificate is not valid for %s%s%s",
			wanted != NULL ? wanted : "this address",
			hosts[0] != '\0' ? ", only for " : "", hosts);
		break;
	}
	case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
	case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
	case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
	case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
	case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
	case X509_V_ERR_CERT_SIGNATURE_FAILURE:
		tls_fail(ret, "the server's certificate is from an unknown CA");
		break;
	case X509_V_ERR_CERT_HAS_EXPIRED:
		tls_fail(ret, "the server's certificate, or its CA's, has expired");
		break;
	case X509_V_ERR_CERT_NOT_YET_VALID:
		tls_fail(ret, "the server's certificate, or its CA's, is not valid yet");
		break;
	case X509_V_ERR_INVALID_PURPOSE:
		tls_fail(ret, "the server's certificate is not meant for servers");
		break;
	default:
		tls_fail(ret, "the server's certificate is invalid: %s",
			X509_verify_cert_error_string(result));
	}
}

static bool lacks_certificate(const struct tls_stream *s)
{
	return s->cert_requested && SSL_get_certificate(s->ssl) == NULL;
}

/* The meaning of an error that settings cause; NULL for others. */
static const char *refusal(const struct tls_stream *s, int reason)
{
	switch (reason) {
	case SSL_R_WRONG_VERSION_NUMBER:
	case SSL_R_PACKET_LENGTH_TOO_LONG:
		return "the server does not speak TLS on this port";
	case SSL_R_UNSUPPORTED_PROTOCOL:
	case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
		return "the server supports neither TLS 1.2 nor 1.3";
	case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
		return "the server does not trust the client certificate's CA";
	case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
		return "the server says that the client certificate has expired";
	case SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED:
		return "the server says that the client certificate is revoked";
	case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
	case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
	case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
	case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
	case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
	case SSL_R_TLSV1_ALERT_DECRYPT_ERROR:
	case SSL_R_TLSV1_ALERT_ACCESS_DENIED:
		return lacks_certificate(s) ? "the server requires a client certificate"
		       : s->cert_requested
			       ? "the server refused the client certificate"
			       : "the server refused the TLS handshake, perhaps for lack of a common cipher";
	default:
		return NULL;
	}
}

/* A server may close without an alert, so a connection that ends early leaves only a guess. */
static const char *guess(const struct tls_stream *s)
{
	if (s->heard || (s->end_errno != 0 && s->end_errno != ECONNRESET && s->end_errno != EPIPE))
		return NULL;
	if (BIO_number_read(SSL_get_rbio(s->ssl)) == 0)
		return "the server closed the connection without starting TLS; is this a plain port?";
	if (lacks_certificate(s))
		return "the server asked for a client certificate and closed the connection";
	return s->established ? NULL : "the server closed the connection during the TLS handshake";
}

/* Records the end of the stream after an SSL_ERROR_... */
static void end(struct tls_stream *s, int kind, int system_errno)
{
	struct tls_error why = { "" }, full;
	const char *text = NULL;
	s->ended = s->has_input = true;
	if (kind != SSL_ERROR_SSL) {
		s->end_errno = kind == SSL_ERROR_SYSCALL && system_errno != 0 ? system_errno
									      : s->send_errno;
		text = guess(s);
	} else if (SSL_get_verify_result(s->ssl) != X509_V_OK) {
		explain_verification(s, SSL_get_verify_result(s->ssl), &why);
		s->rejected = true;
	} else {
		text = s->heard ? NULL : refusal(s, ERR_GET_REASON(ERR_peek_error()));
		s->rejected = text != NULL;
		tls_fail(&why, "TLS error: %s", tls_reason());
	}
	if (kind == SSL_ERROR_SSL)
		s->end_errno = EPROTO;
	tls_fail(&full, "%s%s%s", text != NULL ? text : why.text,
		s->rejected && s->stale != NULL ? "; new files were not loaded: " : "",
		s->rejected && s->stale != NULL ? s->stale : "");
	s->failure = full.text[0] != '\0' ? OPENSSL_strdup(full.text) : NULL;
}

/* --- the handshake */

static int note_cert_request(SSL *ssl, void *arg)
{
	struct tls_stream *s = arg;
	s->cert_requested = true;
	return 1;
}

/* OpenSSL forgets a certificate that fails verification; keep it for the message. */
static int keep_refused_cert(int ok, X509_STORE_CTX *store)
{
	SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
	X509 *cert = X509_STORE_CTX_get0_cert(store);
	if (!ok && SSL_get_app_data(ssl) == NULL && X509_up_ref(cert) == 1 &&
		SSL_set_app_data(ssl, cert) != 1)
		X509_free(cert);
	return ok;
}

/* After a call of OpenSSL that returned `result` and made no progress. */
static void stalled(struct tls_stream *s, int result)
{
	int system_errno = errno, kind = SSL_get_error(s->ssl, result);
	s->has_input = false;
	if (kind != SSL_ERROR_WANT_READ)
		end(s, kind, system_errno);
}

static void seal(struct tls_stream *s, const void *bytes, size_t len)
{
	ERR_clear_error();
	if (SSL_write(s->ssl, bytes, (int)len) != (int)len)
		end(s, SSL_ERROR_SSL, 0);
}

static void handshake(struct tls_stream *s)
{
	ERR_clear_error();
	errno = 0;
	int result = SSL_do_handshake(s->ssl);
	if (result != 1) {
		stalled(s, result);
		return;
	}
	s->established = true;
	if (s->early != NULL)
		seal(s, s->early, s->early_len);
	OPENSSL_clear_free(s->early, s->early_len);
	s->early = NULL;
}

bool tls_stream_open(struct tls_config *config, int fd, const char *host, struct tls_stream **ret,
	struct tls_error *ret_error)
{
	*ret = NULL;
	if (config == NULL)
		return true;
	SSL *ssl = tls_config_connection(config, host, ret_error);
	if (ssl == NULL)
		return false;
	struct tls_stream *s = calloc(1, sizeof *s);
	BIO *in = BIO_new_socket(fd, BIO_NOCLOSE), *out = BIO_new(BIO_s_mem());
	SSL_set_bio(ssl, in, out);
	if (s == NULL || in == NULL || out == NULL) {
		SSL_free(ssl);
		free(s);
		return tls_fail(ret_error, "out of memory");
	}
	s->ssl = ssl;
	s->backlog = out;
	s->stale = ret_error->text[0] != '\0' ? OPENSSL_strdup(ret_error->text) : NULL;
	SSL_set_cert_cb(ssl, note_cert_request, s);
	SSL_set_verify(ssl, SSL_VERIFY_PEER, keep_refused_cert);
	handshake(s);
	tls_flush(fd, s);
	*ret = s;
	return true;
}

void tls_stream_shutdown(int fd, struct tls_stream *stream)
{
	if (stream == NULL || !stream->established || stream->ended)
		return;
	(void)SSL_shutdown(stream->ssl);
	ERR_clear_error();
	tls_flush(fd, stream);
}

void tls_stream_free(struct tls_stream *stream)
{
	if (stream == NULL)
		return;
	X509_free(SSL_get_app_data(stream->ssl));
	SSL_free(stream->ssl);
	OPENSSL_clear_free(stream->early, stream->early_len);
	OPENSSL_free(stream->failure);
	OPENSSL_free(stream->stale);
	free(stream);
}

/* --- bytes */

bool tls_has_backlog(const struct tls_stream *stream)
{
	return stream != NULL && BIO_ctrl_pending(stream->backlog) > 0;
}

/* A memory BIO can only be consumed by reading it. */
static void discard(BIO *bio, size_t len)
{
	char scratch[16 << 10];
	size_t n;
	while (len > 0 &&
		BIO_read_ex(bio, scratch, len < sizeof scratch ? len : sizeof scratch, &n) == 1)
		len -= n;
}

void tls_flush(int fd, struct tls_stream *stream)
{
	while (tls_has_backlog(stream)) {
		char *bytes;
		size_t len = (size_t)BIO_get_mem_data(stream->backlog, &bytes);
		ssize_t n = stream->send_errno == 0 ? send(fd, bytes, len, MSG_NOSIGNAL)
						    : (ssize_t)len;
		if (n >= 0)
			discard(stream->backlog, (size_t)n);
		else if (errno == EAGAIN)
			return;
		else if (errno != EINTR)
			stream->send_errno = errno;
	}
}

static ssize_t fail(int error)
{
	errno = error;
	return -1;
}

ssize_t tls_send(int fd, struct tls_stream *stream, const void *bytes, size_t len)
{
	if (stream == NULL)
		return send(fd, bytes, len, MSG_NOSIGNAL);
	tls_flush(fd, stream);
	if (stream->ended || stream->send_errno != 0)
		return fail(stream->end_errno != 0    ? stream->end_errno
			    : stream->send_errno != 0 ? stream->send_errno
						      : EPIPE);
	if (len == 0)
		return 0;
	len = len < SEND_BYTES_MAX ? len : SEND_BYTES_MAX;
	if (!stream->established) {
		void *grown = OPENSSL_clear_realloc(
			stream->early, stream->early_len, stream->early_len + len);
		if (grown == NULL)
			return fail(ENOMEM);
		memcpy((char *)grown + stream->early_len, bytes, len);
		stream->early = grown;
		stream->early_len += len;
		return (ssize_t)len;
	}
	if (tls_has_backlog(stream))
		return fail(EAGAIN);
	seal(stream, bytes, len);
	tls_flush(fd, stream);
	return (ssize_t)len;
}

ssize_t tls_recv(int fd, struct tls_stream *stream, void *ret_bytes, size_t room)
{
	if (stream == NULL)
		return recv(fd, ret_bytes, room, 0);
	if (!stream->established && !stream->ended)
		handshake(stream);
	size_t got = 0;
	while (stream->established && !stream->ended && got < room) {
		size_t n;
		ERR_clear_error();
		errno = 0;
		if (SSL_read_ex(stream->ssl, (char *)ret_bytes + got, room - got, &n) != 1) {
			stalled(stream, 0);
			break;
		}
		got += n;
		stream->heard = stream->has_input = true;
	}
	tls_flush(fd, stream);
	if (got > 0)
		return (ssize_t)got;
	if (!stream->ended)
		return fail(EAGAIN);
	return stream->end_errno != 0 ? fail(stream->end_errno) : 0;
}

bool tls_has_input(const struct tls_stream *stream) { return stream != NULL && stream->has_input; }

const char *tls_failure(const struct tls_stream *stream, const char *otherwise)
{
	return stream != NULL && stream->failure != NULL ? stream->failure : otherwise;
}

bool tls_rejected(const struct tls_stream *stream) { return stream != NULL && stream->rejected; }

bool tls_in_handshake(const struct tls_stream *stream)
{
	return stream != NULL && !stream->established;
}
