/* The reader of certificates, private keys and CRLs: PEM, DER and PKCS12. The format is told from the
 * contents, because keytool writes PKCS12 whatever the file is called. Never prompts for a password. */
#ifndef PANDO_PKI_TLS_BUNDLE_H
#define PANDO_PKI_TLS_BUNDLE_H

#include <openssl/x509.h>

#include "common/pki/tls_error.h"

enum { TLS_KEYS_MAX = 100 };

/* What a file holds, in its order. */
struct tls_bundle {
	STACK_OF(X509) * certificates;
	/* The certificates that the file vouches for when it serves as a trust store. For PKCS12 they are, as in Java,
	 * the entries that are marked as trusted and each key's own certificate, but not the rest of its chain. A store
	 * with neither marks nor keys can only be a list of CAs, as PEM is. */
	STACK_OF(X509) * trusted;
	STACK_OF(X509_CRL) * crls;
	EVP_PKEY *keys[TLS_KEYS_MAX];
	int key_count;
	bool world_readable;
};

/* The parts of a bundle, as bits. */
enum { TLS_CERTIFICATES = 1, TLS_TRUSTED = 2, TLS_KEYS = 4, TLS_CRLS = 8 };

struct tls_source {
	const char *path;
	const char *what;         /* starts the message of an error; by default the path */
	const char *password;     /* may be NULL, and is ignored by a file that has none */
	const char *password_key; /* the setting to name if the password is wrong, or NULL */
	/* Parts that must not be empty, and parts that may be. Others may be left out, or be corrupt. */
	unsigned needs, wants;
};

/* Reads the source's file. Call tls_bundle_done even after a failure. */
bool tls_bundle_read(
	const struct tls_source *source, struct tls_bundle *ret, struct tls_error *ret_error);
/* The same for the contents of a file, which it overwrites. */
bool tls_bundle_decode(const struct tls_source *source, char *bytes, size_t len,
	struct tls_bundle *ret, struct tls_error *ret_error);
/* A zeroed bundle is fine. */
void tls_bundle_done(struct tls_bundle *bundle);

#endif
