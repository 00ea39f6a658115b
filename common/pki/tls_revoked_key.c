#include "common/pki/tls_revoked_key.h"

#include <string.h>

enum { SERIAL_BYTES = 20 }; /* RFC 5280's limit */

ASN1_INTEGER *tls_key_serial(const X509 *certificate)
{
	unsigned char bytes[1 + EVP_MAX_MD_SIZE] = { 1 };
	if (X509_pubkey_digest(certificate, EVP_sha256(), bytes + 1, NULL) != 1)
		return NULL;
	BIGNUM *number = BN_bin2bn(bytes, SERIAL_BYTES, NULL);
	ASN1_INTEGER *serial = number != NULL ? BN_to_ASN1_INTEGER(number, NULL) : NULL;
	BN_free(number);
	return serial;
}

bool tls_key_is_revoked(STACK_OF(X509_CRL) * crls, const X509 *certificate)
{
	if (sk_X509_CRL_num(crls) <= 0)
		return false;
	ASN1_INTEGER *serial = tls_key_serial(certificate);
	bool revoked = serial == NULL;
	for (int i = 0; !revoked && i < sk_X509_CRL_num(crls); i++)
		revoked = X509_CRL_get0_by_serial(sk_X509_CRL_value(crls, i), NULL, serial) != 0;
	ASN1_INTEGER_free(serial);
	return revoked;
}

bool tls_crl_never_expires(const X509_CRL *crl)
{
	const ASN1_TIME *next = X509_CRL_get0_nextUpdate(crl);
	return next != NULL && ASN1_STRING_length(next) == (int)strlen(TLS_CRL_NEVER) &&
	       memcmp(ASN1_STRING_get0_data(next), TLS_CRL_NEVER, strlen(TLS_CRL_NEVER)) == 0;
}

uint64_t tls_count_revocations(STACK_OF(X509_CRL) * crls)
{
	uint64_t count = 0;
	for (int i = 0; i < sk_X509_CRL_num(crls); i++) {
		X509_CRL *crl = sk_X509_CRL_value(crls, i);
		int entries = sk_X509_REVOKED_num(X509_CRL_get_REVOKED(crl));
		if (entries > 0 && tls_crl_never_expires(crl))
			count += (uint64_t)entries;
	}
	return count;
}
