#include "common/pki/tls_bundle_int.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <string.h>

#include "common/pki/tls_files.h"
#include "common/text/utf8.h"

#define BEGIN "-----BEGIN "
#define JKS_MAGIC "\xfe\xed\xfe\xed"
#define JCEKS_MAGIC "\xce\xce\xce\xce"

static bool starts_with(const char *bytes, size_t len, const char *text)
{
	return len >= strlen(text) && memcmp(bytes, text, strlen(text)) == 0;
}

static bool contains(const char *bytes, size_t len, const char *text)
{
	return memmem(bytes, len, text, strlen(text)) != NULL;
}

static bool is_wanted(const struct tls_decoder *d, unsigned parts)
{
	return ((d->source->needs | d->source->wants) & parts) != 0;
}

bool tls_decoder_fail_memory(struct tls_decoder *d)
{
	return tls_fail(d->error, "%s: out of memory", d->what);
}

bool tls_decoder_fail_password(struct tls_decoder *d)
{
	const char *key = d->source->password_key;
	if (d->source->password != NULL)
		return tls_fail(d->error, "%s: wrong password%s%s", d->what,
			key != NULL ? "; check the store's password in " : "",
			key != NULL ? key : "");
	return tls_fail(d->error, "%s: is encrypted, and no password was given%s%s", d->what,
		key != NULL ? "; set " : "", key != NULL ? key : "");
}

bool tls_decoder_add_certificate(struct tls_decoder *d, X509 *certificate, bool trusted)
{
	if (sk_X509_push(d->bundle->certificates, certificate) <= 0) {
		X509_free(certificate);
		return tls_decoder_fail_memory(d);
	}
	return !trusted || sk_X509_push(d->bundle->trusted, certificate) > 0 ||
	       tls_decoder_fail_memory(d);
}

bool tls_decoder_add_key(struct tls_decoder *d, EVP_PKEY *key)
{
	if (d->bundle->key_count == TLS_KEYS_MAX) {
		EVP_PKEY_free(key);
		return tls_fail(d->error,
			"%s: has more than %d private keys; remove the unused ones", d->what,
			TLS_KEYS_MAX);
	}
	d->bundle->keys[d->bundle->key_count++] = key;
	return true;
}

static bool add_crl(struct tls_decoder *d, X509_CRL *crl)
{
	if (sk_X509_CRL_push(d->bundle->crls, crl) > 0)
		return true;
	X509_CRL_free(crl);
	return tls_decoder_fail_memory(d);
}

/* ---- PEM ---- */

/* Without a callback OpenSSL would ask at the terminal. */
static int give_password(char *out, int size, int encrypting, void *arg)
{
	const char *password = ((const struct tls_decoder *)arg)->source->password;
	size_t len = password != NULL ? strlen(password) : 0;
	if (password == NULL || len > (size_t)size)
		return -1;
	/* NOLINTNEXTLINE(bugprone-not-null-terminated-result): the length is returned */
	memcpy(out, password, len);
	return (int)len;
}

/* OpenSSL silently skips a block that is indented, as one pasted from YAML is, or that follows a byte
 * order mark, as in concatenated files. Returns the new length. */
static size_t tidy_pem(char *text, size_t len)
{
	size_t to = 0;
	for (size_t from = 0; from < len; from++) {
		bool line_start = to == 0 || text[to - 1] == '\n';
		if (starts_with(text + from, len - from, UTF8_BOM))
			from += strlen(UTF8_BOM) - 1;
		else if (text[from] == '\r' && !starts_with(text + from, len - from, "\r\n"))
			text[to++] = '\n';
		else if (!line_start || (text[from] != ' ' && text[from] != '\t'))
			text[to++] = text[from];
	}
	return to;
}

static bool fail_block(struct tls_decoder *d, const char *kind, int number)
{
	return tls_fail(d->error,
		"%s: %s %d is damaged, or an incomplete PEM block (%s); copy the file again",
		d->what, kind, number, tls_reason());
}

/* A key that cannot be read sets the error, which counts only if the file has no other. */
static bool decode_pem_key(struct tls_decoder *d, BIO *in, bool encrypted)
{
	EVP_PKEY *key = PEM_read_bio_PrivateKey(in, NULL, give_password, d);
	if (key != NULL)
		return tls_decoder_add_key(d, key);
	if (encrypted)
		tls_decoder_fail_password(d);
	else
		fail_block(d, "private key", d->bundle->key_count + 1);
	return true;
}

static bool decode_block(struct tls_decoder *d, const char *text, size_t len)
{
	const char *newline = memchr(text, '\n', len);
	size_t first_line = newline != NULL ? (size_t)(newline - text) : len;
	BIO *in = BIO_new_mem_buf(text, (int)len);
	bool ok = true;
	ERR_clear_error();
	if (in == NULL) {
		ok = tls_decoder_fail_memory(d);
	} else if (contains(text, first_line, " CERTIFICATE-----") &&
		   is_wanted(d, TLS_CERTIFICATES | TLS_TRUSTED)) {
		X509 *certificate = PEM_read_bio_X509_AUX(in, NULL, give_password, d);
		ok = certificate != NULL ? tls_decoder_add_certificate(d, certificate, true)
					 : fail_block(d, "certificate",
						   sk_X509_num(d->bundle->certificates) + 1);
	} else if (contains(text, first_line, " CRL-----") && is_wanted(d, TLS_CRLS)) {
		X509_CRL *crl = PEM_read_bio_X509_CRL(in, NULL, give_password, d);
		ok = crl != NULL ? add_crl(d, crl)
				 : fail_block(d, "CRL", sk_X509_CRL_num(d->bundle->crls) + 1);
	} else if (contains(text, first_line, " PRIVATE KEY-----") && is_wanted(d, TLS_KEYS)) {
		ok = decode_pem_key(d, in, contains(text, len, "ENCRYPTED"));
	}
	BIO_free(in);
	return ok;
}

/* PEM ignores what stands between its blocks. A CRL that is lost there would let its certificates in. */
static bool found_every_crl(struct tls_decoder *d, const char *text, const char *end)
{
	int crls = 0;
	for (const char *at = text; at < end; at++) {
		if ((unsigned char)*at < '\t')
			return tls_fail(d->error,
				"%s: mixes PEM with binary data; convert each CRL to PEM with openssl crl "
				"before joining them",
				d->what);
		crls += starts_with(at, (size_t)(end - at), "\n-----END X509 CRL");
	}
	return crls <= sk_X509_CRL_num(d->bundle->crls) ||
	       tls_fail(d->error,
		       "%s: a CRL lacks its first line; -----BEGIN X509 CRL----- must be on a line of "
		       "its own",
		       d->what);
}

static bool decode_pem(struct tls_decoder *d, char *text, size_t len)
{
	const char *end = text + tidy_pem(text, len);
	for (const char *at = text; at < end;) {
		const char *next = memmem(at, (size_t)(end - at), "\n" BEGIN, strlen("\n" BEGIN));
		next = next != NULL ? next + 1 : end;
		if (starts_with(at, (size_t)(next - at), BEGIN) &&
			!decode_block(d, at, (size_t)(next - at)))
			return false;
		at = next;
	}
	return !(d->source->needs & TLS_CRLS) || found_every_crl(d, text, end);
}

/* ---- Other formats ---- */

/* Other bytes may follow certificates and keys, but not CRLs: a corrupt one must not go unnoticed. */
static bool decode_der(struct tls_decoder *d, const unsigned char *start, size_t len)
{
	const unsigned char *at = start, *end = start + len;
	while (at < end) {
		const unsigned char *after_certificate = at, *after_crl = at;
		X509 *certificate = d2i_X509(NULL, &after_certificate, end - at);
		X509_CRL *crl = certificate == NULL ? d2i_X509_CRL(NULL, &after_crl, end - at)
						    : NULL;
		if (certificate == NULL && crl == NULL)
			break;
		if (crl != NULL ? !add_crl(d, crl)
				: !tls_decoder_add_certificate(d, certificate, true))
			return false;
		at = crl != NULL ? after_crl : after_certificate;
	}
	const unsigned char *after_key = at;
	EVP_PKEY *key = at == start ? d2i_AutoPrivateKey(NULL, &after_key, end - at) : NULL;
	if (key != NULL)
		return tls_decoder_add_key(d, key);
	if (at == start)
		return tls_fail(d->error,
			"%s: is not PEM, DER or PKCS12; PEM is ASCII text with -----BEGIN lines",
			d->what);
	int crls = sk_X509_CRL_num(d->bundle->crls);
	return at == end || crls == 0 ||
	       tls_fail(d->error, "%s: what follows CRL %d is damaged; copy the file again",
		       d->what, crls);
}

static bool refuse_java_store(struct tls_decoder *d, const char *type)
{
	/* The name goes into a command line only if no shell would interpret it. */
	static const char harmless[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-+@";
	const char *path = d->source->path;
	if (path[strspn(path, harmless)] != '\0')
		path = "FILE";
	return tls_fail(d->error,
		"%s: is a %s store, which only Java reads; convert it with: keytool -importkeystore "
		"-srckeystore %s -srcstoretype %s -destkeystore %s.p12 -deststoretype PKCS12",
		d->what, type, path, type, path);
}

static bool decode(struct tls_decoder *d, char *bytes, size_t len)
{
	if (starts_with(bytes, len, JKS_MAGIC) || starts_with(bytes, len, JCEKS_MAGIC))
		return refuse_java_store(d, starts_with(bytes, len, JKS_MAGIC) ? "JKS" : "JCEKS");
	const unsigned char *der = (const unsigned char *)bytes, *at = der;
	PKCS12 *store = d2i_PKCS12(NULL, &at, (long)len);
	if (store != NULL) {
		bool ok = tls_decode_pkcs12(d, store);
		PKCS12_free(store);
		return ok;
	}
	return contains(bytes, len, BEGIN) ? decode_pem(d, bytes, len) : decode_der(d, der, len);
}

static bool has_needed_parts(struct tls_decoder *d)
{
	const struct tls_bundle *bundle = d->bundle;
	unsigned needs = d->source->needs;
	if (is_wanted(d, TLS_KEYS) && bundle->key_count == 0 && d->error->text[0] != '\0')
		return false;
	if ((needs & (TLS_CERTIFICATES | TLS_TRUSTED)) && sk_X509_num(bundle->certificates) == 0)
		return tls_fail(d->error, "%s: has no certificate in it", d->what);
	if ((needs & TLS_TRUSTED) && sk_X509_num(bundle->trusted) == 0)
		return tls_fail(d->error,
			"%s: has no trusted certificate; add the CA with keytool -importcert",
			d->what);
	if ((needs & TLS_KEYS) && bundle->key_count == 0)
		return tls_fail(d->error, "%s: has no private key", d->what);
	if ((needs & TLS_CRLS) && sk_X509_CRL_num(bundle->crls) == 0)
		return tls_fail(d->error, "%s: has no CRL", d->what);
	return true;
}

static const char *what_of(const struct tls_source *source)
{
	return source->what != NULL ? source->what : source->path;
}

bool tls_bundle_decode(const struct tls_source *source, char *bytes, size_t len,
	struct tls_bundle *ret, struct tls_error *ret_error)
{
	*ret = (struct tls_bundle){ .certificates = sk_X509_new_null(),
		.trusted = sk_X509_new_null(),
		.crls = sk_X509_CRL_new_null() };
	struct tls_error error = { "" };
	struct tls_decoder d = { source, what_of(source), ret, &error };
	bool ok = ret->certificates != NULL && ret->trusted != NULL && ret->crls != NULL
			  ? decode(&d, bytes, len) && has_needed_parts(&d)
			  : tls_decoder_fail_memory(&d);
	ERR_clear_error();
	if (!ok)
		*ret_error = error;
	return ok;
}

bool tls_bundle_read(
	const struct tls_source *source, struct tls_bundle *ret, struct tls_error *ret_error)
{
	struct tls_file file;
	*ret = (struct tls_bundle){ 0 };
	bool ok = tls_file_read(source->path, what_of(source), &file, ret_error) &&
		  tls_bundle_decode(source, file.bytes, file.len, ret, ret_error);
	ret->world_readable = file.world_readable;
	tls_file_done(&file);
	return ok;
}

void tls_bundle_done(struct tls_bundle *bundle)
{
	for (int i = 0; i < bundle->key_count; i++)
		EVP_PKEY_free(bundle->keys[i]);
	sk_X509_free(bundle->trusted);
	sk_X509_pop_free(bundle->certificates, X509_free);
	sk_X509_CRL_pop_free(bundle->crls, X509_CRL_free);
	*bundle = (struct tls_bundle){ 0 };
}
