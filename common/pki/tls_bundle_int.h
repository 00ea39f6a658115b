/* What tls_bundle.c and tls_pkcs12.c share. */
#ifndef PANDO_PKI_TLS_BUNDLE_INT_H
#define PANDO_PKI_TLS_BUNDLE_INT_H

#include <openssl/pkcs12.h>

#include "common/pki/tls_bundle.h"

/* A file being decoded. The functions below return false after setting the error. */
struct tls_decoder {
	const struct tls_source *source;
	const char *what;
	struct tls_bundle *bundle;
	struct tls_error *error;
};

/* These take the object over, even when they fail. */
bool tls_decoder_add_certificate(struct tls_decoder *d, X509 *certificate, bool trusted);
bool tls_decoder_add_key(struct tls_decoder *d, EVP_PKEY *key);

/* These report a wrong or missing password, and a lack of memory. */
bool tls_decoder_fail_password(struct tls_decoder *d);
bool tls_decoder_fail_memory(struct tls_decoder *d);

/* Adds the store's keys and certificates to the bundle. */
bool tls_decode_pkcs12(struct tls_decoder *d, PKCS12 *store);

#endif
