/* PKCS12 stores, bag by bag. OpenSSL's PKCS12_parse would drop all keys but the first, lose Java's
 * marks of trust, and refuse a password for a store that needs none. */
#include "common/pki/tls_bundle_int.h"

#include <openssl/err.h>
#include <openssl/provider.h>
#include <stdcountof.h>
#include <string.h>

#define TRUSTED_KEY_USAGE "2.16.840.1.113894.746875.1.1" /* marks keytool's trustedCertEntry */

struct reader {
	struct tls_decoder *d;
	/* The passwords to try. PKCS12 derives different keys from no password and from an empty one. */
	const char *passwords[3];
	int password_count;
	bool password_verified;
	bool has_key_bag;
	ASN1_OBJECT *trust_mark;
	/* Older versions of keytool encrypt with RC2, which only the legacy provider has. A library
	 * context of its own, made when needed, keeps that provider away from everything else. */
	OSSL_LIB_CTX *legacy;
	OSSL_PROVIDER *providers[2];
};

static int length_of(const char *password) { return password != NULL ? (int)strlen(password) : 0; }

static bool fail_corrupt(struct reader *r)
{
	return tls_fail(r->d->error, "%s: cannot read this PKCS12 store (%s); copy the file again",
		r->d->what, tls_reason());
}

static bool fail_decryption(struct reader *r)
{
	if (!r->password_verified)
		return tls_decoder_fail_password(r->d);
	return tls_fail(r->d->error,
		"%s: cannot decrypt this PKCS12 store; its key must have the store's password, and "
		"RC2 needs OpenSSL's legacy provider",
		r->d->what);
}

/* The store's MAC, if it has one, tells which password is right. */
static bool choose_password(struct reader *r, PKCS12 *store)
{
	if (r->d->source->password != NULL)
		r->passwords[r->password_count++] = r->d->source->password;
	r->passwords[r->password_count++] = "";
	r->passwords[r->password_count++] = NULL;
	if (!PKCS12_mac_present(store))
		return true;
	for (int i = 0; i < r->password_count; i++) {
		ERR_clear_error();
		if (PKCS12_verify_mac(store, r->passwords[i], length_of(r->passwords[i])) == 1) {
			r->passwords[0] = r->passwords[i];
			r->password_count = 1;
			r->password_verified = true;
			return true;
		}
	}
	return ERR_peek_error() != 0 ? fail_corrupt(r) : tls_decoder_fail_password(r->d);
}

static bool open_legacy(struct reader *r)
{
	if (r->legacy == NULL && (r->legacy = OSSL_LIB_CTX_new()) != NULL) {
		r->providers[0] = OSSL_PROVIDER_load(r->legacy, "default");
		r->providers[1] = OSSL_PROVIDER_load(r->legacy, "legacy");
	}
	return r->providers[0] != NULL && r->providers[1] != NULL;
}

/* A decoded item of that type, which holds nothing of a library context; or NULL. */
static void *decrypt(struct reader *r, const X509_ALGOR *algorithm, const ASN1_OCTET_STRING *bytes,
	const ASN1_ITEM *type)
{
	void *item = NULL;
	for (int i = 0; item == NULL && i < r->password_count; i++) {
		const char *password = r->passwords[i];
		item = PKCS12_item_decrypt_d2i(
			algorithm, type, password, length_of(password), bytes, 1);
		if (item == NULL && open_legacy(r))
			item = PKCS12_item_decrypt_d2i_ex(algorithm, type, password,
				length_of(password), bytes, 1, r->legacy, NULL);
	}
	ERR_clear_error();
	return item;
}

/* A key that cannot be read sets the error, which counts only if a key is wanted and there is no other. */
static bool read_key(struct reader *r, const PKCS12_SAFEBAG *bag)
{
	const PKCS8_PRIV_KEY_INFO *info = PKCS12_SAFEBAG_get0_p8inf(bag);
	PKCS8_PRIV_KEY_INFO *decrypted = NULL;
	r->has_key_bag = true;
	if (info == NULL) {
		const X509_ALGOR *algorithm;
		const ASN1_OCTET_STRING *bytes;
		X509_SIG_get0(PKCS12_SAFEBAG_get0_pkcs8(bag), &algorithm, &bytes);
		info = decrypted =
			decrypt(r, algorithm, bytes, ASN1_ITEM_rptr(PKCS8_PRIV_KEY_INFO));
	}
	EVP_PKEY *key = info != NULL ? EVP_PKCS82PKEY(info) : NULL;
	if (info == NULL)
		fail_decryption(r);
	else if (key == NULL)
		fail_corrupt(r);
	PKCS8_PRIV_KEY_INFO_free(decrypted);
	return key == NULL || tls_decoder_add_key(r->d, key);
}

static bool read_certificate(struct reader *r, const PKCS12_SAFEBAG *bag)
{
	if (PKCS12_SAFEBAG_get_bag_nid(bag) != NID_x509Certificate)
		return true;
	X509 *certificate = PKCS12_SAFEBAG_get1_cert(bag);
	bool marked = X509at_get_attr_by_OBJ(PKCS12_SAFEBAG_get0_attrs(bag), r->trust_mark, -1) >=
		      0;
	return certificate != NULL ? tls_decoder_add_certificate(r->d, certificate, marked)
				   : fail_corrupt(r);
}

/* NOLINTNEXTLINE(misc-no-recursion): OpenSSL's decoder bounds how deeply bags nest */
static bool read_bags(struct reader *r, const STACK_OF(PKCS12_SAFEBAG) * bags)
{
	bool ok = true;
	for (int i = 0; ok && i < sk_PKCS12_SAFEBAG_num(bags); i++) {
		const PKCS12_SAFEBAG *bag = sk_PKCS12_SAFEBAG_value(bags, i);
		int type = PKCS12_SAFEBAG_get_nid(bag);
		if (type == NID_keyBag || type == NID_pkcs8ShroudedKeyBag)
			ok = read_key(r, bag);
		else if (type == NID_certBag)
			ok = read_certificate(r, bag);
		else if (type == NID_safeContentsBag)
			ok = read_bags(r, PKCS12_SAFEBAG_get0_safes(bag));
	}
	return ok;
}

static bool read_safe(struct reader *r, PKCS7 *safe)
{
	bool encrypted = PKCS7_type_is_encrypted(safe);
	if (!encrypted && !PKCS7_type_is_data(safe))
		return true;
	if (safe->d.ptr == NULL || (encrypted && safe->d.encrypted->enc_data->enc_data == NULL))
		return fail_corrupt(r);
	const PKCS7_ENC_CONTENT *content = encrypted ? safe->d.encrypted->enc_data : NULL;
	STACK_OF(PKCS12_SAFEBAG) *bags = encrypted
						 ? decrypt(r, content->algorithm, content->enc_data,
							   ASN1_ITEM_rptr(PKCS12_SAFEBAGS))
						 : PKCS12_unpack_p7data(safe);
	if (bags == NULL)
		return encrypted ? fail_decryption(r) : fail_corrupt(r);
	bool ok = read_bags(r, bags);
	sk_PKCS12_SAFEBAG_pop_free(bags, PKCS12_SAFEBAG_free);
	return ok;
}

/* Adds what is trusted without a mark; see tls_bundle. */
static bool trust_unmarked(struct reader *r)
{
	struct tls_bundle *bundle = r->d->bundle;
	bool all = !r->has_key_bag && sk_X509_num(bundle->trusted) == 0;
	for (int i = 0; i < sk_X509_num(bundle->certificates); i++) {
		X509 *certificate = sk_X509_value(bundle->certificates, i);
		bool trusted = all;
		for (int k = 0; !trusted && k < bundle->key_count; k++)
			trusted = X509_check_private_key(certificate, bundle->keys[k]) == 1;
		if (trusted && sk_X509_push(bundle->trusted, certificate) <= 0)
			return tls_decoder_fail_memory(r->d);
	}
	return true;
}

bool tls_decode_pkcs12(struct tls_decoder *d, PKCS12 *store)
{
	struct reader r = { .d = d, .trust_mark = OBJ_txt2obj(TRUSTED_KEY_USAGE, 1) };
	bool ok = r.trust_mark != NULL ? choose_password(&r, store) : tls_decoder_fail_memory(d);
	STACK_OF(PKCS7) *safes = ok ? PKCS12_unpack_authsafes(store) : NULL;
	if (ok && safes == NULL)
		ok = fail_corrupt(&r);
	for (int i = 0; ok && i < sk_PKCS7_num(safes); i++)
		ok = read_safe(&r, sk_PKCS7_value(safes, i));
	ok = ok && trust_unmarked(&r);
	sk_PKCS7_pop_free(safes, PKCS7_free);
	ASN1_OBJECT_free(r.trust_mark);
	for (size_t i = 0; i < countof(r.providers); i++)
		if (r.providers[i] != NULL)
			OSSL_PROVIDER_unload(r.providers[i]);
	if (r.legacy != NULL)
		OSSL_LIB_CTX_free(r.legacy);
	return ok;
}
