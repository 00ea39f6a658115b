#include "libclient/tls/tls_connect.h"

#include <errno.h>
#include <stdlib.h>

#include <openssl/err.h>
#include <openssl/ssl.h>

#include "common/pki/tls_trust.h"

/* The owner of a stream. */
struct texts {
	struct tls_error stale; /* why changed files were not loaded, or empty */
	struct tls_error failure;
};

bool tls_stream_open(struct tls_config *config, int fd, const char *host, struct tls_stream **ret,
	struct tls_error *ret_error)
{
	*ret = NULL;
	if (config == NULL)
		return true;
	struct texts *texts = malloc(sizeof *texts);
	if (texts == NULL)
		return tls_fail(ret_error, "out of memory");
	SSL *ssl = tls_config_connection(config, host, ret_error);
	texts->stale = *ret_error;
	*ret = ssl != NULL ? tls_stream_new(ssl, fd, TLS_OUTPUT_QUEUED, texts, free) : NULL;
	if (*ret == NULL) {
		free(texts);
		return ssl != NULL ? tls_fail(ret_error, "out of memory") : false;
	}
	(void)tls_stream_handshake(*ret);
	return true;
}

/* --- saying why */

static void explain_verification(const struct tls_stream *s, long result, struct tls_error *ret)
{
	const struct tls_status *status = tls_stream_status(s);
	const char *whose = status->refused != NULL &&
					    X509_cmp(status->culprit, status->refused) != 0
				    ? "the certificate of the server's CA"
				    : "the server's certificate";
	char hosts[200] = "";
	switch (result) {
	case X509_V_ERR_HOSTNAME_MISMATCH:
	case X509_V_ERR_IP_ADDRESS_MISMATCH: {
		const char *wanted =
			SSL_get_servername(tls_stream_ssl(s), TLSEXT_NAMETYPE_host_name);
		if (status->refused != NULL)
			tls_list_hosts(status->refused, hosts, sizeof hosts);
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
		tls_fail(ret, "%s has expired", whose);
		break;
	case X509_V_ERR_CERT_NOT_YET_VALID:
		tls_fail(ret, "%s is not valid yet", whose);
		break;
	case X509_V_ERR_INVALID_PURPOSE:
		tls_fail(ret, "the server's certificate is not meant for servers");
		break;
	default:
		tls_fail(ret, "%s is invalid: %s", whose, X509_verify_cert_error_string(result));
	}
}

static bool lacks_certificate(const struct tls_stream *s)
{
	return tls_stream_status(s)->certificate_requested &&
	       SSL_get_certificate(tls_stream_ssl(s)) == NULL;
}

static bool own_is_unexpired(const struct tls_stream *s)
{
	const X509 *own = SSL_get_certificate(tls_stream_ssl(s));
	return own != NULL && X509_cmp_current_time(X509_get0_notAfter(own)) > 0;
}

/* A server sends the same alert whether a certificate, one of its CAs or a CRL has expired. */
static const char *explain_expiry(const struct tls_stream *s)
{
	return own_is_unexpired(s)
		       ? "the client certificate is still valid, but the server says that its CA, or a CRL, has expired"
		       : "the server says that the client certificate has expired";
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
		return explain_expiry(s);
	case SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED:
		return "the server says that the client certificate, or its CA, is revoked";
	case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
	case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
	case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
	case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
	case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
	case SSL_R_TLSV1_ALERT_DECRYPT_ERROR:
	case SSL_R_TLSV1_ALERT_ACCESS_DENIED:
		return lacks_certificate(s) ? "the server requires a client certificate"
		       : tls_stream_status(s)->certificate_requested
			       ? "the server refused the client certificate"
			       : "the server refused the TLS handshake, perhaps for lack of a common cipher";
	default:
		return NULL;
	}
}

/* A server may close without an alert, so a connection that ends early leaves only a guess. */
static const char *guess(const struct tls_stream *s)
{
	const struct tls_status *status = tls_stream_status(s);
	bool closed = status->ended || status->error == ECONNRESET || status->error == EPIPE;
	if (status->got_data || !closed)
		return NULL;
	if (!status->got_bytes)
		return "the server closed the connection without starting TLS; is this a plain port?";
	/* Servers also ask for a certificate that is optional. */
	if (status->established)
		return NULL;
	return lacks_certificate(s)
		       ? "the server asked for a client certificate and closed the connection"
		       : "the server closed the connection during the TLS handshake";
}

static const char *refusal_by_server(const struct tls_stream *s)
{
	const struct tls_status *status = tls_stream_status(s);
	return status->got_data ? NULL : refusal(s, ERR_GET_REASON(status->tls_error));
}

bool tls_rejected(const struct tls_stream *stream)
{
	return stream != NULL && tls_stream_status(stream)->error == EPROTO &&
	       (SSL_get_verify_result(tls_stream_ssl(stream)) != X509_V_OK ||
		       refusal_by_server(stream) != NULL);
}

bool tls_expired(const struct tls_stream *stream)
{
	return tls_rejected(stream) &&
	       (SSL_get_verify_result(tls_stream_ssl(stream)) == X509_V_ERR_CERT_HAS_EXPIRED ||
		       ERR_GET_REASON(tls_stream_status(stream)->tls_error) ==
			       SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED);
}

bool tls_client_refused(const struct tls_stream *stream)
{
	if (!tls_rejected(stream) || refusal_by_server(stream) == NULL)
		return false;
	const struct tls_status *status = tls_stream_status(stream);
	bool reports_expired = ERR_GET_REASON(status->tls_error) ==
			       SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED;
	return status->certificate_requested && !(reports_expired && own_is_unexpired(stream));
}

const char *tls_failure(const struct tls_stream *stream, const char *otherwise)
{
	if (stream == NULL)
		return otherwise;
	if (tls_stream_status(stream)->error != EPROTO)
		return guess(stream) != NULL ? guess(stream) : otherwise;
	struct texts *texts = tls_stream_owner(stream);
	struct tls_error why;
	long verified = SSL_get_verify_result(tls_stream_ssl(stream));
	if (verified != X509_V_OK)
		explain_verification(stream, verified, &why);
	else if (refusal_by_server(stream) != NULL)
		tls_fail(&why, "%s", refusal_by_server(stream));
	else
		tls_fail(&why, "TLS error: %s", tls_stream_strerror(stream, EPROTO));
	if (tls_rejected(stream) && texts->stale.text[0] != '\0')
		tls_fail(&texts->failure, "%s; new files were not loaded: %s", why.text,
			texts->stale.text);
	else
		texts->failure = why;
	return texts->failure.text;
}

bool tls_in_handshake(const struct tls_stream *stream)
{
	return stream != NULL && !tls_stream_status(stream)->established;
}
