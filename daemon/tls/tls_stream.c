/* OpenSSL reaches the socket through a BIO of our own. It bounds how much one call reads, so that
 * endless records without data cannot hold a thread, and it saves the recv that would only return
 * EAGAIN. Callers poll level-triggered, so whatever is left in the socket wakes them again. */
#include "daemon/tls/tls_int.h"

#include <errno.h>
#include <sys/socket.h>

#include "daemon/tls/tls_identity.h"
#include "schema/runtime/rt_mem.h"

#define SEND_FLAGS (MSG_NOSIGNAL | MSG_DONTWAIT)
#define HANDSHAKE_STEP_BYTES (32u << 10)

/* How the other side puts its frames into records; see tls_send_frames. */
enum packing { PACKS_ONE_SO_FAR, PACKS_SEVERAL, PACKING_UNKNOWN };

struct tls_stream {
	struct tls_context *context;
	SSL *ssl;
	int fd;
	size_t budget;       /* recv is called only while this is not 0 */
	bool buffered;       /* see tls_stream_buffered */
	bool socket_ended;   /* recv returned 0 */
	bool ended;          /* in order: there is nothing more to read */
	int error;           /* once set, the result of every call */
	size_t unsent_bytes; /* of the write that OpenSSL expects to be repeated */
	bool more_follows;   /* another record comes at once, and can share the packet */
	enum packing packing;
	size_t frame_left; /* of the incoming frame, while PACKS_ONE_SO_FAR */
	unsigned long tls_error;
	X509 *refused; /* during the handshake: the certificate that failed verification */
};

static int socket_result(BIO *bio, ssize_t n, int direction)
{
	struct tls_stream *stream = BIO_get_data(bio);
	BIO_clear_retry_flags(bio);
	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		BIO_set_flags(bio, BIO_FLAGS_SHOULD_RETRY | direction);
	else if (n < 0)
		stream->error = errno;
	return (int)n;
}

static int bio_read(BIO *bio, char *out, int room)
{
	struct tls_stream *stream = BIO_get_data(bio);
	errno = EAGAIN;
	ssize_t n = stream->budget > 0 ? recv(stream->fd, out, (size_t)room, MSG_DONTWAIT) : -1;
	stream->budget = n == room && stream->budget > (size_t)n ? stream->budget - (size_t)n : 0;
	stream->socket_ended = n == 0;
	return socket_result(bio, n, BIO_FLAGS_READ);
}

static int bio_write(BIO *bio, const char *bytes, int len)
{
	const struct tls_stream *stream = BIO_get_data(bio);
	int flags = SEND_FLAGS | (stream->more_follows ? MSG_MORE : 0);
	return socket_result(bio, send(stream->fd, bytes, (size_t)len, flags), BIO_FLAGS_WRITE);
}

static long bio_control(BIO *bio, int command, long number, void *pointer)
{
	const struct tls_stream *stream = BIO_get_data(bio);
	return command == BIO_CTRL_FLUSH || (command == BIO_CTRL_EOF && stream->socket_ended);
}

static CRYPTO_ONCE method_once = CRYPTO_ONCE_STATIC_INIT;
static BIO_METHOD *method;

static void make_method(void)
{
	method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "pando socket");
	bool made = method != NULL && BIO_meth_set_read(method, bio_read) == 1 &&
		    BIO_meth_set_write(method, bio_write) == 1 &&
		    BIO_meth_set_ctrl(method, bio_control) == 1;
	ASSERT(made);
}

/* OpenSSL forgets a certificate that it refuses, but the log should name it. */
static int verify_and_remember(int good, X509_STORE_CTX *check)
{
	SSL *ssl = X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx());
	struct tls_stream *stream = BIO_get_data(SSL_get_rbio(ssl));
	SSL_verify_cb verify = SSL_CTX_get_verify_callback(SSL_get_SSL_CTX(ssl));
	X509 *certificate = X509_STORE_CTX_get0_cert(check);
	if (verify != NULL)
		good = verify(good, check);
	if (!good && stream->refused == NULL && X509_up_ref(certificate) == 1)
		stream->refused = certificate;
	return good;
}

struct tls_stream *tls_stream_new(struct tls_context *context, int fd, bool as_client)
{
	SSL_CTX *ctx = tls_context_acquire(context);
	SSL *ssl = SSL_new(ctx);
	SSL_CTX_free(ctx);
	BIO *bio = CRYPTO_THREAD_run_once(&method_once, make_method) == 1 ? BIO_new(method) : NULL;
	if (ssl == NULL || bio == NULL) {
		SSL_free(ssl);
		BIO_free(bio);
		return NULL;
	}
	struct tls_stream *stream = rt_alloc(sizeof *stream);
	*stream = (struct tls_stream){ .context = context, .ssl = ssl, .fd = fd };
	tls_context_count_stream(context, 1);
	BIO_set_data(bio, stream);
	BIO_set_init(bio, 1);
	SSL_set_bio(ssl, bio, bio);
	SSL_set_read_ahead(ssl, 1);
	SSL_set_mode(ssl, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
	SSL_set_verify(ssl, SSL_get_verify_mode(ssl), verify_and_remember);
	if (as_client)
		SSL_set_connect_state(ssl);
	else
		SSL_set_accept_state(ssl);
	return stream;
}

void tls_stream_free(struct tls_stream *stream)
{
	if (stream == NULL)
		return;
	SSL_free(stream->ssl);
	X509_free(stream->refused);
	tls_context_count_stream(stream->context, -1);
	rt_free(stream);
}

/* Records why a call returned `result`, unless it only has to wait for `expected`. A read that
 * must write, or the reverse, needs a key update at the moment of a full socket; it counts as an
 * error, so that callers have one thing to wait for. */
static void note_stop(struct tls_stream *stream, int result, int expected)
{
	int why = SSL_get_error(stream->ssl, result);
	if (why == expected)
		return;
	if (why == SSL_ERROR_ZERO_RETURN && expected == SSL_ERROR_WANT_READ)
		stream->ended = true;
	else if (stream->error == 0)
		stream->error = EPROTO;
	stream->tls_error = ERR_peek_error();
	ERR_clear_error();
}

static ssize_t nothing_moved(const struct tls_stream *stream)
{
	errno = stream->error != 0 ? stream->error : EAGAIN;
	return -1;
}

/* The bytes are from one record. */
static void note_packing(struct tls_stream *stream, const uint8_t *bytes, size_t len)
{
	if (stream->frame_left == 0 && len < 4) {
		stream->packing = PACKING_UNKNOWN;
		return;
	}
	if (stream->frame_left == 0)
		stream->frame_left = 4 + (size_t)rt_load32(bytes);
	if (len > stream->frame_left)
		stream->packing = PACKS_SEVERAL;
	else
		stream->frame_left -= len;
}

/* SSL_get_error needs an empty queue, and looking is cheaper than clearing. */
static void forget_errors(void)
{
	if (ERR_peek_error() != 0)
		ERR_clear_error();
}

ssize_t tls_recv(struct tls_stream *stream, int fd, void *out, size_t room)
{
	if (stream == NULL)
		return recv(fd, out, room, MSG_DONTWAIT);
	size_t got = 0, n = 0;
	stream->budget = stream->buffered ? 0 : room;
	forget_errors();
	while (got < room && stream->error == 0 && !stream->ended) {
		if (SSL_read_ex(stream->ssl, (uint8_t *)out + got, room - got, &n) != 1) {
			note_stop(stream, 0, SSL_ERROR_WANT_READ);
			break;
		}
		if (stream->packing == PACKS_ONE_SO_FAR)
			note_packing(stream, (const uint8_t *)out + got, n);
		got += n;
		if (stream->budget == 0 && !SSL_has_pending(stream->ssl))
			break;
	}
	/* An end that came behind data is reported by the next call. */
	stream->buffered = got > 0 && (stream->error != 0 || stream->ended ||
					      (got == room && SSL_has_pending(stream->ssl)));
	return got > 0 || stream->ended ? (ssize_t)got : nothing_moved(stream);
}

/* The last `tail` bytes get a record of their own. */
static ssize_t send_records(
	struct tls_stream *stream, const uint8_t *bytes, size_t len, size_t tail)
{
	size_t sent = 0;
	forget_errors();
	while (sent < len && stream->error == 0) {
		size_t left = len - sent, size = left > tail ? left - tail : left, taken = 0;
		if (size > SSL3_RT_MAX_PLAIN_LENGTH)
			size = SSL3_RT_MAX_PLAIN_LENGTH;
		if (stream->unsent_bytes > 0 && stream->unsent_bytes <= left)
			size = stream->unsent_bytes;
		stream->more_follows = size < left;
		bool written = SSL_write_ex(stream->ssl, bytes + sent, size, &taken) == 1;
		stream->more_follows = false;
		stream->unsent_bytes = written ? 0 : size;
		if (!written) {
			note_stop(stream, 0, SSL_ERROR_WANT_WRITE);
			break;
		}
		sent += taken;
	}
	return sent > 0 && stream->error == 0 ? (ssize_t)sent : nothing_moved(stream);
}

ssize_t tls_send(struct tls_stream *stream, int fd, const void *bytes, size_t len)
{
	return stream != NULL ? send_records(stream, bytes, len, 0)
			      : send(fd, bytes, len, SEND_FLAGS);
}

ssize_t tls_send_frames(struct tls_stream *stream, int fd, const void *bytes, size_t len)
{
	if (stream == NULL || stream->packing == PACKS_SEVERAL || len < 4 ||
		rt_load32(bytes) == len - 4)
		return tls_send(stream, fd, bytes, len);
	return send_records(stream, bytes, len, 1);
}

bool tls_stream_buffered(const struct tls_stream *stream)
{
	return stream != NULL && stream->buffered;
}

const char *tls_stream_strerror(const struct tls_stream *stream, int error)
{
	return stream != NULL && error == EPROTO && stream->tls_error != 0
		       ? tls_error_text(stream->tls_error)
		       : strerror(error);
}

const SSL *tls_stream_ssl(const struct tls_stream *stream) { return stream->ssl; }

void tls_stream_shutdown(struct tls_stream *stream)
{
	if (stream == NULL || stream->error != 0)
		return;
	stream->budget = 0;
	(void)SSL_shutdown(stream->ssl);
	ERR_clear_error();
}

/* ---- the handshake ---- */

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
		return TLS_FAIL_CRL;
	case X509_V_ERR_INVALID_PURPOSE:
		return TLS_FAIL_PURPOSE;
	default:
		return TLS_FAIL_UNTRUSTED;
	}
}

enum tls_failure tls_failure_of(long verified, int reason)
{
	if (verified != X509_V_OK)
		return failure_of_verification(verified);
	if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE)
		return TLS_FAIL_NO_CERTIFICATE;
	if (reason == SSL_R_HTTP_REQUEST)
		return TLS_FAIL_PLAINTEXT;
	return reason >= SSL_AD_REASON_OFFSET ? TLS_FAIL_ABORTED : TLS_FAIL_PROTOCOL;
}

static enum tls_failure describe_certificate(const struct tls_stream *stream, struct rt_buf *text)
{
	long error = SSL_get_verify_result(stream->ssl);
	enum tls_failure failure = failure_of_verification(error);
	struct rt_buf subject;
	rt_buf_init(&subject, 200);
	rt_buf_str(text, X509_verify_cert_error_string(error));
	if (failure == TLS_FAIL_UNTRUSTED)
		rt_buf_str(text, "; it must come from a CA in the trust store");
	if (tls_format_name(X509_get_subject_name(stream->refused), &subject) && subject.len > 0) {
		rt_buf_str(text, "; subject ");
		rt_buf_quoted(text, rt_slice_of(subject.p, subject.len));
	}
	rt_buf_done(&subject);
	return failure;
}

static enum tls_failure describe_failure(const struct tls_stream *stream, struct rt_buf *text)
{
	int reason = ERR_GET_LIB(stream->tls_error) == ERR_LIB_SSL
			     ? ERR_GET_REASON(stream->tls_error)
			     : 0;
	const char *detail = tls_stream_strerror(stream, stream->error);
	if (stream->refused != NULL)
		return describe_certificate(stream, text);
	if (stream->ended || stream->socket_ended || stream->error != EPROTO) {
		rt_buf_str(text, "the other side closed the connection");
		if (!SSL_is_server(stream->ssl))
			rt_buf_str(text, "; does it have sslQuorum or portUnification?");
		return TLS_FAIL_ABORTED;
	}
	if (tls_psk_in_use(stream->ssl) && reason != SSL_R_UNSUPPORTED_PROTOCOL) {
		rt_buf_fmt(text, "no shared secret in common (%s); compare ssl.quorum.secretFile",
			detail);
		return TLS_FAIL_SECRET;
	}
	enum tls_failure failure = tls_failure_of(X509_V_OK, reason);
	if (failure == TLS_FAIL_NO_CERTIFICATE)
		rt_buf_str(text, "it presented no certificate, and one is required");
	else if (failure == TLS_FAIL_ABORTED)
		rt_buf_fmt(text, "the other side refused this server (%s)", detail);
	else
		rt_buf_str(text, detail);
	return failure;
}

enum tls_step tls_stream_handshake(struct tls_stream *stream, struct tls_refusal *ret_refusal)
{
	stream->budget = HANDSHAKE_STEP_BYTES;
	ERR_clear_error();
	int result = SSL_do_handshake(stream->ssl);
	/* A handshake that used the pre-shared key counts as a resumption. */
	if (result == 1 && (!tls_psk_in_use(stream->ssl) || SSL_session_reused(stream->ssl))) {
		stream->buffered = SSL_has_pending(stream->ssl);
		return TLS_STEP_DONE;
	}
	int why = SSL_get_error(stream->ssl, result);
	if (why == SSL_ERROR_WANT_READ || why == SSL_ERROR_WANT_WRITE)
		return why == SSL_ERROR_WANT_READ ? TLS_STEP_READ : TLS_STEP_WRITE;
	*ret_refusal = (struct tls_refusal){ .error = stream->error };
	note_stop(stream, result, SSL_ERROR_WANT_READ);
	struct rt_buf text;
	rt_buf_init(&text, sizeof ret_refusal->text - 1);
	ret_refusal->failure = describe_failure(stream, &text);
	if (text.len > 0)
		memcpy(ret_refusal->text, text.p, text.len);
	rt_buf_done(&text);
	return TLS_STEP_FAILED;
}
