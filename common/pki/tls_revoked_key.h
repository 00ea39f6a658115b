/* Revocation of a key. A CRL lists serial numbers, but a renewal gives the same key a new one, and nobody may know all
 * of them. So pando's CRLs also list a number that is derived from the public key. Other programs take it for the
 * serial number of a certificate that was never issued. */
#ifndef PANDO_PKI_TLS_REVOKED_KEY_H
#define PANDO_PKI_TLS_REVOKED_KEY_H

#include <stdbool.h>
#include <stdint.h>

#include <openssl/x509.h>

/* The number for the certificate's key: the first 19 bytes of the SHA-256 of its subjectPublicKey, after a byte 1. The
 * caller frees it. NULL without memory. */
ASN1_INTEGER *tls_key_serial(const X509 *certificate);

/* Whether one of the CRLs, of any issuer, lists that number. True if it cannot be computed. */
bool tls_key_is_revoked(STACK_OF(X509_CRL) * crls, const X509 *certificate);

/* The nextUpdate of pando's CRLs, which RFC 5280 uses for "no expiry", and whether a CRL has it. */
#define TLS_CRL_NEVER "99991231235959Z"
bool tls_crl_never_expires(const X509_CRL *crl);

/* The number of entries in such CRLs. */
uint64_t tls_count_revocations(STACK_OF(X509_CRL) * crls);

#endif
