#include "daemon/tls/tls_int.h"

#include <openssl/pem.h>
#include <openssl/pkcs12.h>
#include <openssl/provider.h>

#define JKS_MAGIC 0xfeedfeedu
#define JCEKS_MAGIC 0xcecececeu

static bool contains(struct rt_slice bytes, const char *text)
{
	return bytes.len > 0 && memmem(bytes.p, bytes.len, text, strlen(text)) != NULL;
}

/* Without a callback OpenSSL would ask at the terminal. */
static int give_password(char *out, int size, int encrypting, void *arg)
{
	const char *password = ((const struct tls_source *)arg)->password;
	if (password == NULL || strlen(password) > (size_t)size)
		return -1;
	memcpy(out, password, strlen(password));
	return (int)strlen(password);
}

static int wrong_password(const struct tls_source *source, struct rt_err *ret_err)
{
	return rt_err_set(ret_err, PANDO_EINVAL, "%s: %s", source->what,
		source->password != NULL
			? "cannot be decrypted; check the store's password"
			: "is encrypted; set the store's password or passwordPath key");
}

/* These two take the object, which may be NULL, even when they fail. */
static bool add_certificate(struct tls_bundle *bundle, X509 *certificate)
{
	if (certificate != NULL && sk_X509_push(bundle->certificates, certificate) > 0)
		return true;
	X509_free(certificate);
	return false;
}

static bool add_crl(struct tls_bundle *bundle, X509_CRL *crl)
{
	if (crl != NULL && sk_X509_CRL_push(bundle->crls, crl) > 0)
		return true;
	X509_CRL_free(crl);
	return false;
}

/* Whether the last PEM read failed only because no block was left. */
static bool at_end_of_pem(void)
{
	unsigned long error = ERR_peek_last_error();
	return ERR_GET_LIB(error) == ERR_LIB_PEM && ERR_GET_REASON(error) == PEM_R_NO_START_LINE;
}

static bool read_public_blocks(BIO *in, struct tls_source *source, struct tls_bundle *bundle)
{
	ERR_clear_error();
	while (add_certificate(bundle, PEM_read_bio_X509_AUX(in, NULL, give_password, source)))
		continue;
	if (!at_end_of_pem() || BIO_reset(in) != 1)
		return false;
	ERR_clear_error();
	while (add_crl(bundle, PEM_read_bio_X509_CRL(in, NULL, give_password, source)))
		continue;
	return at_end_of_pem() && BIO_reset(in) == 1;
}

/* OpenSSL silently skips a block that is indented, as one pasted from YAML is; ZooKeeper reads it.
 * Returns the new length. */
static size_t copy_unindented(struct rt_slice bytes, uint8_t *out)
{
	size_t len = 0;
	for (uint32_t i = 0; i < bytes.len; i++)
		if ((len > 0 && out[len - 1] != '\n') || (bytes.p[i] != ' ' && bytes.p[i] != '\t'))
			out[len++] = bytes.p[i];
	return len;
}

static int decode_pem(struct rt_slice bytes, struct tls_source source, struct tls_bundle *bundle,
	struct rt_err *ret_err)
{
	uint8_t *text = OPENSSL_malloc(bytes.len);
	BIO *in = text != NULL ? BIO_new_mem_buf(text, (int)copy_unindented(bytes, text)) : NULL;
	bool good = in != NULL && read_public_blocks(in, &source, bundle);
	bool locked = false;
	if (good && source.with_key && contains(bytes, "PRIVATE KEY-----")) {
		bundle->key = PEM_read_bio_PrivateKey(in, NULL, give_password, &source);
		good = bundle->key != NULL;
		locked = !good && contains(bytes, "ENCRYPTED");
	}
	BIO_free(in);
	OPENSSL_clear_free(text, bytes.len);
	if (locked)
		return wrong_password(&source, ret_err);
	return good ? 0
		    : rt_err_set(ret_err, PANDO_EINVAL,
			      "%s: has a damaged or incomplete PEM block (%s); copy the file again",
			      source.what, tls_error_text(ERR_peek_last_error()));
}

static bool write_as_pem(struct rt_slice bytes, const char *password, BIO *out)
{
	EVP_PKEY *key = NULL;
	X509 *leaf = NULL;
	STACK_OF(X509) *rest = NULL;
	PKCS12 *store = d2i_PKCS12(NULL, &bytes.p, bytes.len);
	bool good =
		store != NULL && PKCS12_parse(store, password, &key, &leaf, &rest) == 1 &&
		(key == NULL || PEM_write_bio_PrivateKey(out, key, NULL, NULL, 0, NULL, NULL)) &&
		(leaf == NULL || PEM_write_bio_X509(out, leaf));
	for (int i = 0; good && i < sk_X509_num(rest); i++)
		good = PEM_write_bio_X509(out, sk_X509_value(rest, i)) == 1;
	sk_X509_pop_free(rest, X509_free);
	X509_free(leaf);
	EVP_PKEY_free(key);
	PKCS12_free(store);
	return good;
}

/* Older versions of keytool encrypt with RC2, which only the legacy provider has. A library context
 * of its own keeps that provider away from everything else; only text leaves it. */
static bool write_legacy_as_pem(struct rt_slice bytes, const char *password, BIO *out)
{
	OSSL_LIB_CTX *library = OSSL_LIB_CTX_new();
	if (library == NULL)
		return false;
	OSSL_PROVIDER *standard = OSSL_PROVIDER_load(library, "default");
	OSSL_PROVIDER *legacy = OSSL_PROVIDER_load(library, "legacy");
	OSSL_LIB_CTX *previous = OSSL_LIB_CTX_set0_default(library);
	bool good = previous != NULL && standard != NULL && legacy != NULL &&
		    write_as_pem(bytes, password, out);
	OSSL_LIB_CTX_set0_default(previous);
	if (legacy != NULL)
		OSSL_PROVIDER_unload(legacy);
	if (standard != NULL)
		OSSL_PROVIDER_unload(standard);
	OSSL_LIB_CTX_free(library);
	return good;
}

static int decode_pkcs12(struct rt_slice bytes, const struct tls_source *source,
	struct tls_bundle *bundle, struct rt_err *ret_err)
{
	BIO *pem = BIO_new(BIO_s_secmem());
	bool good = pem != NULL && write_as_pem(bytes, source->password, pem);
	unsigned long error = ERR_peek_last_error();
	bool locked = !good && ERR_GET_LIB(error) == ERR_LIB_PKCS12 &&
		      ERR_GET_REASON(error) == PKCS12_R_MAC_VERIFY_FAILURE;
	if (!good && !locked && pem != NULL)
		good = BIO_reset(pem) == 1 && write_legacy_as_pem(bytes, source->password, pem);
	int result;
	if (good) {
		char *text = NULL;
		long len = BIO_get_mem_data(pem, &text);
		result = len > 0 ? decode_pem(
					   rt_slice_of(text, (size_t)len), *source, bundle, ret_err)
				 : 0;
	} else if (locked) {
		result = wrong_password(source, ret_err);
	} else {
		result = rt_err_set(ret_err, PANDO_EINVAL,
			"%s: cannot read this PKCS12 store (%s); its key must have the store's "
			"password, and RC2 needs OpenSSL's legacy provider",
			source->what, tls_error_text(error));
	}
	BIO_free(pem);
	return result;
}

static bool is_pkcs12(struct rt_slice bytes)
{
	PKCS12 *store = d2i_PKCS12(NULL, &bytes.p, bytes.len);
	PKCS12_free(store);
	return store != NULL;
}

/* The object must fill the file: a second CRL behind it would go unnoticed. */
static bool decode_der(struct rt_slice bytes, struct tls_bundle *bundle)
{
	const uint8_t *at = bytes.p, *end = bytes.p + bytes.len;
	if (add_certificate(bundle, d2i_X509(NULL, &at, bytes.len)))
		return at == end;
	at = bytes.p;
	if (add_crl(bundle, d2i_X509_CRL(NULL, &at, bytes.len)))
		return at == end;
	at = bytes.p;
	bundle->key = d2i_AutoPrivateKey(NULL, &at, bytes.len);
	return bundle->key != NULL;
}

static int refuse_java_store(
	const struct tls_source *source, const char *type, struct rt_err *ret_err)
{
	/* The name goes into a command line only if no shell would interpret it. */
	static const char harmless[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-+@";
	const char *path = source->path[strspn(source->path, harmless)] == '\0' ? source->path
										: "FILE";
	return rt_err_set(ret_err, PANDO_EINVAL,
		"%s: is a %s store, which only Java reads; convert it with: keytool -importkeystore "
		"-srckeystore %s -srcstoretype %s -destkeystore %s.p12 -deststoretype PKCS12",
		source->what, type, path, type, path);
}

int tls_bundle_decode(struct rt_slice bytes, const struct tls_source *source,
	struct tls_bundle *ret, struct rt_err *ret_err)
{
	*ret = (struct tls_bundle){ NULL, sk_X509_new_null(), sk_X509_CRL_new_null() };
	ASSERT(ret->certificates != NULL && ret->crls != NULL);
	uint32_t magic = bytes.len >= 4 ? rt_load32(bytes.p) : 0;
	int result = 0;
	if (magic == JKS_MAGIC || magic == JCEKS_MAGIC)
		result = refuse_java_store(source, magic == JKS_MAGIC ? "JKS" : "JCEKS", ret_err);
	else if (magic != 0 && is_pkcs12(bytes))
		result = decode_pkcs12(bytes, source, ret, ret_err);
	else if (contains(bytes, "-----BEGIN "))
		result = decode_pem(bytes, *source, ret, ret_err);
	else if (magic == 0 || !decode_der(bytes, ret))
		result = rt_err_set(ret_err, PANDO_EINVAL,
			"%s: is not PEM, DER or PKCS12; PEM is ASCII text with -----BEGIN lines",
			source->what);
	ERR_clear_error();
	return result;
}

void tls_bundle_done(struct tls_bundle *bundle)
{
	EVP_PKEY_free(bundle->key);
	sk_X509_pop_free(bundle->certificates, X509_free);
	sk_X509_CRL_pop_free(bundle->crls, X509_CRL_free);
	*bundle = (struct tls_bundle){ 0 };
}
