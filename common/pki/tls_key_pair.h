/* Which of a store's keys and certificates to present. */
#ifndef PANDO_PKI_TLS_KEY_PAIR_H
#define PANDO_PKI_TLS_KEY_PAIR_H

#include <stdint.h>

#include "common/pki/tls_bundle.h"

/* What a certificate is for, as bits. A member's is for both. */
enum { TLS_FOR_SERVER = 1, TLS_FOR_CLIENT = 2 };

/* Its pointers are into the bundles. */
struct tls_key_pair {
	EVP_PKEY *key;
	X509 *certificate;
	/* When to choose again because a certificate expires or becomes valid, in seconds since 1970; 0 for never. */
	uint64_t choose_again_s;
};

/* Chooses among the certificates that belong to one of the keys. As in Java, one that suits the uses
 * goes first, and then one that is valid at present. Among equals it is the first, or the one with its
 * subject that lasts longest. The two bundles may be the same. False if no certificate has a key. */
bool tls_choose_key_pair(const struct tls_bundle *certificates, const struct tls_bundle *keys,
	unsigned uses, struct tls_key_pair *ret);

/* The CAs above a certificate that the bundle has, nearest first. The caller frees the stack with
 * sk_X509_free. NULL if memory runs out. */
STACK_OF(X509) * tls_chain_of(X509 *certificate, const struct tls_bundle *bundle);

/* Whether `issuer` signed the certificate. */
bool tls_is_issued_by(X509 *certificate, const X509 *issuer);

/* Whether two certificates are for the same subject and key. */
bool tls_is_same_holder(const X509 *a, const X509 *b);

/* Whether `all` has a renewal of the certificate that is valid already and lasts longer. */
bool tls_is_superseded(const X509 *certificate, STACK_OF(X509) * all);

/* Seconds since 1970; 0 for an absent, unreadable or earlier time. */
uint64_t tls_seconds_of(const ASN1_TIME *when);

/* When something with this validity is due for renewal: for its last tenth, and at most 30 days. 0 without an end. */
uint64_t tls_due_s(const ASN1_TIME *from, const ASN1_TIME *until);
/* The same, except that a CA always gets 30 days, since all its certificates have to be replaced with it. */
uint64_t tls_certificate_due_s(X509 *certificate);

/* Lowers *earliest_s to `seconds`. For both, 0 means none. */
void tls_keep_earlier(uint64_t *earliest_s, uint64_t seconds);

#endif
