/* Decodes a file of keys, certificates and CRLs. The format is told from the contents, because
 * keytool writes PKCS12 whatever the file is called. */
#ifndef PANDO_TLS_BUNDLE_H
#define PANDO_TLS_BUNDLE_H

#include <openssl/x509.h>

#include "schema/runtime/rt_codec.h"
#include "schema/runtime/rt_err.h"

struct tls_bundle {
	EVP_PKEY *key; /* the first one, or NULL */
	STACK_OF(X509) * certificates;
	STACK_OF(X509_CRL) * crls;
};

struct tls_source {
	const char *what;     /* starts the message of an error */
	const char *path;     /* for the command that converts a JKS store */
	const char *password; /* may be NULL */
	bool with_key;        /* false: private keys in PEM are skipped */
};

/* Accepts PEM, PKCS12, and one DER certificate, CRL or unencrypted key. Returns 0 or PANDO_EINVAL;
 * either way the caller owes tls_bundle_done. */
__attribute__((warn_unused_result)) int tls_bundle_decode(struct rt_slice bytes,
	const struct tls_source *source, struct tls_bundle *ret, struct rt_err *ret_err);
/* A zeroed bundle is fine. */
void tls_bundle_done(struct tls_bundle *bundle);

#endif
