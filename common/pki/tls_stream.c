/* OpenSSL reaches the socket through a BIO of our own. It bounds how much one call reads, so that
 * endless records without data cannot hold a server's thread, and it saves the recv that would only
 * return EAGAIN. Whatever is left in the socket wakes the caller again.
 *
 * A queued stream writes to memory instead. So SSL_write never has to be repeated with the same bytes,
 * and several records leave in one system call. */
#include "common/pki/tls_stream.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "common/pki/tls_error.h"
#include "schema/runtime/rt_codec.h"

#define SEND_FLAGS (MSG_NOSIGNAL | MSG_DONTWAIT)
#define HANDSHAKE_STEP_BYTES (32u << 10)
#define QUEUED_BYTES_MAX (64u << 10) /* for each tls_send */

/* How the other side puts its frames into records; see tls_send_frames. */
enum packing { PACKS_ONE_SO_FAR, PACKS_SEVERAL, PACKING_UNKNOWN };

struct tls_stream {
	SSL *ssl;
	int fd;
	struct tls_status status;
	void *owner;
	void (*release)(void *owner);

	size_t budget; /* recv is called only while this is not 0 */
	bool buffered; /* see tls_stream_buffered */
	enum packing packing;
	size_t frame_left; /* of the incoming frame, while PACKS_ONE_SO_FAR */

	size_t unsent_bytes; /* of the write that OpenSSL expects to be repeated */
	bool more_follows;   /* another record comes at once, and can share the packet */
	bool is_shut_down;

	/* The rest are used only by a queued stream. */
	BIO *backlog; /* owned by ssl */
	void *early;  /* accepted during the handshake */
	size_t early_len;
	int send_error; /* reported only after the input, which may hold the peer's alert */
};

static int socket_result(BIO *bio, ssize_t n, int direction)
{
	struct tls_stream *stream = BIO_get_data(bio);
	BIO_clear_retry_flags(bio);
	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		BIO_set_flags(bio, BIO_FLAGS_SHOULD_RETRY | direction);
	else if (n < 0)
		stream->status.error = errno;
	return (int)n;
}

static int bio_read(BIO *bio, char *out, int room)
{
	struct tls_stream *stream = BIO_get_data(bio);
	errno = EAGAIN;
	ssize_t n = stream->budget > 0 ? recv(stream->fd, out, (size_t)room, MSG_DONTWAIT) : -1;
	stream->budget = n == room && stream->budget > (size_t)n ? stream->budget - (size_t)n : 0;
	stream->status.socket_ended = n == 0;
	stream->status.got_bytes |= n > 0;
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
	return command == BIO_CTRL_FLUSH ||
	       (command == BIO_CTRL_EOF && stream->status.socket_ended);
}

static CRYPTO_ONCE method_once = CRYPTO_ONCE_STATIC_INIT;
static BIO_METHOD *method; /* NULL if it could not be made */

static void make_method(void)
{
	method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "pando socket");
	if (method == NULL || BIO_meth_set_read(method, bio_read) != 1 ||
		BIO_meth_set_write(method, bio_write) != 1 ||
		BIO_meth_set_ctrl(method, bio_control) != 1) {
		BIO_meth_free(method);
		method = NULL;
	}
}

/* OpenSSL forgets a certificate that it refuses, but the message should name it. */
static int verify_and_remember(int good, X509_STORE_CTX *check)
{
	SSL *ssl = X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx());
	struct tls_stream *stream = BIO_get_data(SSL_get_rbio(ssl));
	SSL_verify_cb verify = SSL_CTX_get_verify_callback(SSL_get_SSL_CTX(ssl));
	if (verify != NULL)
		good = verify(good, check);
	if (good || stream->status.refused != NULL)
		return good;
	X509 *peer = X509_STORE_CTX_get0_cert(check);
	X509 *current = X509_STORE_CTX_get_current_cert(check);
	X509 *culprit = current != NULL ? current : peer;
	if (X509_up_ref(culprit) == 1) {
		X509_free(stream->status.culprit);
		stream->status.culprit = culprit;
		stream->status.refused = X509_up_ref(peer) == 1 ? peer : NULL;
	}
	return 0;
}

static int note_certificate_request(SSL *ssl, void *arg)
{
	struct tls_stream *stream = arg;
	stream->status.certificate_requested = true;
	return 1;
}

struct tls_stream *tls_stream_new(
	SSL *ssl, int fd, enum tls_output output, void *owner, void (*release)(void *owner))
{
	bool has_method = CRYPTO_THREAD_run_once(&method_once, make_method) == 1 && method != NULL;
	BIO *in = has_method ? BIO_new(method) : NULL;
	BIO *out = output == TLS_OUTPUT_QUEUED ? BIO_new(BIO_s_mem()) : in;
	SSL_set_bio(ssl, in, out);
	struct tls_stream *stream = in != NULL && out != NULL ? malloc(sizeof *stream) : NULL;
	if (stream == NULL) {
		SSL_free(ssl);
		return NULL;
	}
	*stream = (struct tls_stream){ .ssl = ssl,
		.fd = fd,
		.owner = owner,
		.release = release,
		.backlog = out != in ? out : NULL };
	BIO_set_data(in, stream);
	BIO_set_init(in, 1);
	SSL_set_read_ahead(ssl, 1);
	SSL_set_mode(ssl, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
	SSL_set_verify(ssl, SSL_get_verify_mode(ssl), verify_and_remember);
	if (!SSL_is_server(ssl))
		SSL_set_cert_cb(ssl, note_certificate_request, stream);
	return stream;
}

void tls_stream_free(struct tls_stream *stream)
{
	if (stream == NULL)
		return;
	SSL_free(stream->ssl);
	X509_free(stream->status.refused);
	X509_free(stream->status.culprit);
	OPENSSL_clear_free(stream->early, stream->early_len);
	stream->release(stream->owner);
	free(stream);
}

/* Records why a call returned `result`, unless it only has to wait for `expected`. A read that
 * must write, or the reverse, needs a key update at the moment of a full socket; it counts as an
 * error, so that callers have one thing to wait for. */
static void note_stop(struct tls_stream *stream, int result, int expected)
{
	int why = SSL_get_error(stream->ssl, result);
	if (why == expected)
		return;
	struct tls_status *status = &stream->status;
	if (why == SSL_ERROR_ZERO_RETURN && expected == SSL_ERROR_WANT_READ) {
		status->ended = stream->send_error == 0;
		status->error = stream->send_error;
	} else if (status->error == 0) {
		status->error = EPROTO;
	}
	status->tls_error = ERR_peek_error();
	ERR_clear_error();
}

static bool has_stopped(const struct tls_stream *stream)
{
	return stream->status.error != 0 || stream->status.ended;
}

static ssize_t fail(int error)
{
	errno = error;
	return -1;
}

static ssize_t nothing_moved(const struct tls_stream *stream)
{
	return fail(stream->status.error != 0 ? stream->status.error : EAGAIN);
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
	if (!stream->status.established && !has_stopped(stream))
		(void)tls_stream_handshake(stream);
	size_t got = 0, n = 0;
	/* libpando's callers take a short read to mean that the socket is drained. */
	stream->budget = stream->backlog != NULL ? SIZE_MAX : stream->buffered ? 0 : room;
	forget_errors();
	while (got < room && stream->status.established && !has_stopped(stream)) {
		if (SSL_read_ex(stream->ssl, (uint8_t *)out + got, room - got, &n) != 1) {
			note_stop(stream, 0, SSL_ERROR_WANT_READ);
			break;
		}
		if (stream->packing == PACKS_ONE_SO_FAR)
			note_packing(stream, (const uint8_t *)out + got, n);
		got += n;
		stream->status.got_data = true;
		if (stream->budget == 0 && !SSL_has_pending(stream->ssl))
			break;
	}
	tls_flush(stream);
	/* If the stream ended after this data, the next call reports that. */
	stream->buffered = got > 0 &&
			   (has_stopped(stream) || (got == room && SSL_has_pending(stream->ssl)));
	return got > 0 || stream->status.ended ? (ssize_t)got : nothing_moved(stream);
}

/* The last `tail` bytes get a record of their own. */
static ssize_t send_records(
	struct tls_stream *stream, const uint8_t *bytes, size_t len, size_t tail, bool more_follows)
{
	size_t sent = 0;
	forget_errors();
	while (sent < len && stream->status.error == 0) {
		size_t left = len - sent, size = left > tail ? left - tail : left, taken = 0;
		if (size > SSL3_RT_MAX_PLAIN_LENGTH)
			size = SSL3_RT_MAX_PLAIN_LENGTH;
		if (stream->unsent_bytes > 0 && stream->unsent_bytes <= left)
			size = stream->unsent_bytes;
		stream->more_follows = size < left || more_follows;
		bool written = SSL_write_ex(stream->ssl, bytes + sent, size, &taken) == 1;
		stream->more_follows = false;
		stream->unsent_bytes = written ? 0 : size;
		if (!written) {
			note_stop(stream, 0, SSL_ERROR_WANT_WRITE);
			break;
		}
		sent += taken;
	}
	return sent > 0 && stream->status.error == 0 ? (ssize_t)sent : nothing_moved(stream);
}

enum tls_step tls_stream_handshake(struct tls_stream *stream)
{
	stream->budget = stream->backlog != NULL ? SIZE_MAX : HANDSHAKE_STEP_BYTES;
	ERR_clear_error();
	int result = SSL_do_handshake(stream->ssl);
	int why = SSL_get_error(stream->ssl, result);
	enum tls_step step = why == SSL_ERROR_WANT_WRITE ? TLS_STEP_WRITE : TLS_STEP_READ;
	if (result == 1) {
		step = TLS_STEP_DONE;
		stream->status.established = true;
		stream->buffered = SSL_has_pending(stream->ssl);
		if (stream->early != NULL)
			(void)send_records(stream, stream->early, stream->early_len, 0, false);
		OPENSSL_clear_free(stream->early, stream->early_len);
		stream->early = NULL;
	} else if (why != SSL_ERROR_WANT_READ && why != SSL_ERROR_WANT_WRITE) {
		step = TLS_STEP_FAILED;
		note_stop(stream, result, SSL_ERROR_WANT_READ);
	}
	tls_flush(stream);
	return step;
}

bool tls_has_backlog(const struct tls_stream *stream)
{
	return stream != NULL && stream->backlog != NULL && BIO_ctrl_pending(stream->backlog) > 0;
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

void tls_flush(struct tls_stream *stream)
{
	while (tls_has_backlog(stream)) {
		char *bytes;
		size_t len = (size_t)BIO_get_mem_data(stream->backlog, &bytes);
		ssize_t n = stream->send_error == 0 ? send(stream->fd, bytes, len, SEND_FLAGS)
						    : (ssize_t)len;
		if (n >= 0)
			discard(stream->backlog, (size_t)n);
		else if (errno == EAGAIN)
			return;
		else if (errno != EINTR)
			stream->send_error = errno;
	}
}

static ssize_t keep_for_later(struct tls_stream *stream, const void *bytes, size_t len)
{
	char *grown =
		OPENSSL_clear_realloc(stream->early, stream->early_len, stream->early_len + len);
	if (grown == NULL)
		return fail(ENOMEM);
	memcpy(grown + stream->early_len, bytes, len);
	stream->early = grown;
	stream->early_len += len;
	return (ssize_t)len;
}

static ssize_t send_queued(struct tls_stream *stream, const void *bytes, size_t len)
{
	tls_flush(stream);
	if (stream->status.error != 0)
		return fail(stream->status.error);
	if (stream->status.ended || stream->send_error != 0)
		return fail(stream->send_error != 0 ? stream->send_error : EPIPE);
	if (len == 0)
		return 0;
	len = len < QUEUED_BYTES_MAX ? len : QUEUED_BYTES_MAX;
	if (!stream->status.established)
		return keep_for_later(stream, bytes, len);
	if (tls_has_backlog(stream))
		return fail(EAGAIN);
	ssize_t taken = send_records(stream, bytes, len, 0, false);
	tls_flush(stream);
	return taken > 0 ? taken : nothing_moved(stream);
}

ssize_t tls_send(struct tls_stream *stream, int fd, const void *bytes, size_t len)
{
	if (stream == NULL)
		return send(fd, bytes, len, SEND_FLAGS);
	return stream->backlog != NULL ? send_queued(stream, bytes, len)
				       : send_records(stream, bytes, len, 0, false);
}

static ssize_t send_plain_slices(int fd, const struct rt_slice *pieces, size_t count)
{
	struct iovec vector[TLS_PIECES_MAX];
	for (size_t i = 0; i < count; i++)
		vector[i] = (struct iovec){ (void *)(uintptr_t)pieces[i].p, pieces[i].len };
	/* The type of msg_iovlen differs between C libraries. */
	return sendmsg(fd, &(struct msghdr){ .msg_iov = vector, .msg_iovlen = (uint8_t)count },
		SEND_FLAGS);
}

ssize_t tls_send_frames(
	struct tls_stream *stream, int fd, const struct rt_slice *pieces, size_t count)
{
	if (stream == NULL)
		return count == 1 ? send(fd, pieces->p, pieces->len, SEND_FLAGS)
				  : send_plain_slices(fd, pieces, count);
	bool is_one_frame = count == 1 &&
			    (pieces->len < 4 || rt_load32(pieces->p) == pieces->len - 4);
	size_t tail = stream->packing != PACKS_SEVERAL && !is_one_frame;
	ssize_t sent = 0;
	for (size_t i = 0; i < count; i++) {
		bool is_last = i + 1 == count;
		ssize_t n = send_records(
			stream, pieces[i].p, pieces[i].len, is_last ? tail : 0, !is_last);
		if (n < 0)
			return sent > 0 && errno == EAGAIN ? sent : n;
		sent += n;
		if ((size_t)n < pieces[i].len)
			break;
	}
	return sent;
}

bool tls_stream_buffered(const struct tls_stream *stream)
{
	return stream != NULL && stream->buffered;
}

const char *tls_stream_strerror(const struct tls_stream *stream, int error)
{
	return stream != NULL && error == EPROTO && stream->status.tls_error != 0
		       ? tls_error_text(stream->status.tls_error)
		       : strerror(error);
}

const SSL *tls_stream_ssl(const struct tls_stream *stream) { return stream->ssl; }

const struct tls_status *tls_stream_status(const struct tls_stream *stream)
{
	return &stream->status;
}

void *tls_stream_owner(const struct tls_stream *stream) { return stream->owner; }

/* Once the alert is out, another SSL_shutdown would read, to wait for the peer's. */
bool tls_stream_shutdown(struct tls_stream *stream)
{
	if (stream == NULL || !stream->status.established || stream->status.error != 0)
		return true;
	if (!stream->is_shut_down) {
		stream->budget = 0;
		forget_errors();
		int result = SSL_shutdown(stream->ssl);
		stream->is_shut_down = result >= 0 ||
				       SSL_get_error(stream->ssl, result) != SSL_ERROR_WANT_WRITE;
		ERR_clear_error();
	}
	tls_flush(stream);
	return stream->is_shut_down && !tls_has_backlog(stream);
}
