#include "common/pki/tls_key_pair.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <time.h>

#define CHAIN_MAX 100 /* OpenSSL's default limit */
#define RENEWAL_LEAD_S (UINT64_C(30) * 24 * 3600)

uint64_t tls_seconds_of(const ASN1_TIME *when)
{
	struct tm parts;
	time_t seconds = when != NULL && ASN1_TIME_to_tm(when, &parts) == 1 ? timegm(&parts) : 0;
	return seconds > 0 ? (uint64_t)seconds : 0;
}

uint64_t tls_due_s(const ASN1_TIME *from, const ASN1_TIME *until)
{
	uint64_t from_s = tls_seconds_of(from), until_s = tls_seconds_of(until);
	uint64_t tenth_s = until_s > from_s ? (until_s - from_s) / 10 : 0;
	return until_s - (tenth_s < RENEWAL_LEAD_S ? tenth_s : RENEWAL_LEAD_S);
}

uint64_t tls_certificate_due_s(X509 *certificate)
{
	return tls_due_s(X509_check_ca(certificate) == 0 ? X509_get0_notBefore(certificate) : NULL,
		X509_get0_notAfter(certificate));
}

void tls_keep_earlier(uint64_t *earliest_s, uint64_t seconds)
{
	if (seconds != 0 && (*earliest_s == 0 || seconds < *earliest_s))
		*earliest_s = seconds;
}

static uint64_t start_of(const X509 *certificate)
{
	return tls_seconds_of(X509_get0_notBefore(certificate));
}

static uint64_t end_of(const X509 *certificate)
{
	return tls_seconds_of(X509_get0_notAfter(certificate));
}

static bool has_same_subject(const X509 *a, const X509 *b)
{
	return X509_NAME_cmp(X509_get_subject_name(a), X509_get_subject_name(b)) == 0;
}

bool tls_is_same_holder(const X509 *a, const X509 *b)
{
	return has_same_subject(a, b) &&
	       ASN1_STRING_cmp(X509_get0_pubkey_bitstr(a), X509_get0_pubkey_bitstr(b)) == 0;
}

bool tls_is_issued_by(X509 *certificate, const X509 *issuer)
{
	if (X509_NAME_cmp(X509_get_issuer_name(certificate), X509_get_subject_name(issuer)) != 0)
		return false;
	EVP_PKEY *key = X509_get0_pubkey(issuer);
	bool verified = key != NULL && X509_verify(certificate, key) == 1;
	ERR_clear_error();
	return verified;
}

bool tls_is_superseded(const X509 *certificate, STACK_OF(X509) * all)
{
	for (int i = 0; i < sk_X509_num(all); i++) {
		const X509 *other = sk_X509_value(all, i);
		if (tls_is_same_holder(certificate, other) &&
			X509_issuer_name_cmp(certificate, other) == 0 &&
			end_of(other) > end_of(certificate) &&
			start_of(other) <= (uint64_t)time(NULL))
			return true;
	}
	return false;
}

static EVP_PKEY *key_of(const X509 *certificate, const struct tls_bundle *keys)
{
	EVP_PKEY *key = NULL;
	for (int i = 0; key == NULL && i < keys->key_count; i++)
		if (X509_check_private_key(certificate, keys->keys[i]) == 1)
			key = keys->keys[i];
	ERR_clear_error();
	return key;
}

static int rank_of(X509 *certificate, unsigned uses, uint64_t now_s)
{
	bool suits = (!(uses & TLS_FOR_SERVER) ||
			     X509_check_purpose(certificate, X509_PURPOSE_SSL_SERVER, 0) == 1) &&
		     (!(uses & TLS_FOR_CLIENT) ||
			     X509_check_purpose(certificate, X509_PURPOSE_SSL_CLIENT, 0) == 1);
	return 2 * suits + (start_of(certificate) <= now_s && now_s < end_of(certificate));
}

bool tls_choose_key_pair(const struct tls_bundle *certificates, const struct tls_bundle *keys,
	unsigned uses, struct tls_key_pair *ret)
{
	struct tls_key_pair best = { 0 };
	uint64_t now_s = (uint64_t)time(NULL), change_s = 0;
	int best_rank = -1, candidates = 0;
	for (int i = 0; i < sk_X509_num(certificates->certificates); i++) {
		X509 *certificate = sk_X509_value(certificates->certificates, i);
		EVP_PKEY *key = key_of(certificate, keys);
		if (key == NULL)
			continue;
		candidates++;
		uint64_t next_s = now_s < start_of(certificate) ? start_of(certificate)
								: end_of(certificate);
		tls_keep_earlier(&change_s, next_s > now_s ? next_s : 0);
		int rank = rank_of(certificate, uses, now_s);
		if (best.certificate == NULL || rank > best_rank ||
			(rank == best_rank && has_same_subject(certificate, best.certificate) &&
				end_of(certificate) > end_of(best.certificate))) {
			best = (struct tls_key_pair){ .key = key, .certificate = certificate };
			best_rank = rank;
		}
	}
	ERR_clear_error();
	if (candidates == 0)
		return false;
	best.choose_again_s = candidates > 1 ? change_s : 0;
	*ret = best;
	return true;
}

static bool is_among(const X509 *certificate, STACK_OF(X509) * all)
{
	for (int i = 0; i < sk_X509_num(all); i++)
		if (X509_cmp(certificate, sk_X509_value(all, i)) == 0)
			return true;
	return false;
}

/* A cross-signed CA has several certificates. All are taken, since the peer may trust any one root. */
STACK_OF(X509) * tls_chain_of(X509 *certificate, const struct tls_bundle *bundle)
{
	STACK_OF(X509) *chain = sk_X509_new_null(), *all = bundle->certificates;
	bool ok = chain != NULL && sk_X509_push(chain, certificate) > 0;
	for (int below = 0; ok && below < sk_X509_num(chain); below++) {
		for (int i = 0; ok && i < sk_X509_num(all) && sk_X509_num(chain) < CHAIN_MAX; i++) {
			X509 *ca = sk_X509_value(all, i);
			if (!is_among(ca, chain) &&
				tls_is_issued_by(sk_X509_value(chain, below), ca) &&
				!tls_is_superseded(ca, all))
				ok = sk_X509_push(chain, ca) > 0;
		}
	}
	if (!ok) {
		sk_X509_free(chain);
		return NULL;
	}
	(void)sk_X509_shift(chain);
	return chain;
}
