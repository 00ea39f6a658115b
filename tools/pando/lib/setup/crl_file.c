#include "tools/pando/lib/setup/crl_file.h"

#include <errno.h>
#include <unistd.h>

#include <openssl/pem.h>

#include "common/pki/tls_revoked_key.h"
#include "schema/runtime/rt_auto.h"

/* What X509_CRL_get0_by_serial and _by_cert return, unless the entry only ends a hold. */
enum { LISTED = 1 };

static bool push(struct crl_file *file, X509_CRL *crl)
{
	return sk_X509_CRL_push(file->crls, crl) > 0 && X509_CRL_up_ref(crl) == 1;
}

static const ASN1_INTEGER *serial_at(X509_CRL *crl, int i)
{
	return X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(X509_CRL_get_REVOKED(crl), i));
}

static int entry_count(X509_CRL *crl) { return sk_X509_REVOKED_num(X509_CRL_get_REVOKED(crl)); }

/* A lookup sorts the entries, so no loop over those of a CRL may look into the same one. */
static bool includes(X509_CRL *whole, X509_CRL *part)
{
	bool all = X509_CRL_cmp(whole, part) == 0;
	for (int i = 0; all && i < entry_count(part); i++)
		all = X509_CRL_get0_by_serial(whole, NULL, serial_at(part, i)) != 0;
	return all;
}

static bool same_extension(const X509_CRL *a, const X509_CRL *b, int nid)
{
	X509_EXTENSION *of_a = X509_CRL_get_ext(a, X509_CRL_get_ext_by_NID(a, nid, -1)),
		       *of_b = X509_CRL_get_ext(b, X509_CRL_get_ext_by_NID(b, nid, -1));
	if (of_a == NULL || of_b == NULL)
		return of_a == of_b;
	return ASN1_STRING_cmp(X509_EXTENSION_get_data(of_a), X509_EXTENSION_get_data(of_b)) == 0;
}

/* Whether they are editions of one list: from the same CA and key, with the same scope and base. */
static bool same_list(const X509_CRL *a, const X509_CRL *b)
{
	return X509_CRL_cmp(a, b) == 0 && same_extension(a, b, NID_authority_key_identifier) &&
	       same_extension(a, b, NID_issuing_distribution_point) &&
	       same_extension(a, b, NID_delta_crl);
}

/* As strcmp, and 0 unless both have a number. */
static int compare_numbers(const X509_CRL *a, const X509_CRL *b)
{
	ASN1_INTEGER *of_a = X509_CRL_get_ext_d2i(a, NID_crl_number, NULL, NULL),
		     *of_b = X509_CRL_get_ext_d2i(b, NID_crl_number, NULL, NULL);
	int order = of_a != NULL && of_b != NULL ? ASN1_INTEGER_cmp(of_a, of_b) : 0;
	ASN1_INTEGER_free(of_a);
	ASN1_INTEGER_free(of_b);
	return order;
}

/* Another CA renews its list without new entries, and drops those of expired certificates. The number tells which
 * edition counts (RFC 5280, 5.2.3). */
static bool supersedes(X509_CRL *crl, X509_CRL *other)
{
	if (tls_crl_never_expires(crl) || tls_crl_never_expires(other))
		return tls_crl_never_expires(crl) && includes(crl, other);
	if (!same_list(crl, other))
		return false;
	int order = compare_numbers(crl, other);
	if (order != 0)
		return order > 0;
	return includes(crl, other) && ASN1_TIME_compare(X509_CRL_get0_lastUpdate(crl),
					       X509_CRL_get0_lastUpdate(other)) >= 0;
}

/* pandod refuses a file in which a CRL has expired, even beside its successor. */
static void drop_superseded(struct crl_file *file, X509_CRL *crl)
{
	for (int i = sk_X509_CRL_num(file->crls); i-- > 0;)
		if (supersedes(crl, sk_X509_CRL_value(file->crls, i)))
			X509_CRL_free(sk_X509_CRL_delete(file->crls, i));
}

static bool is_news(const struct crl_file *file, X509_CRL *crl)
{
	for (int i = 0; i < sk_X509_CRL_num(file->crls); i++)
		if (supersedes(sk_X509_CRL_value(file->crls, i), crl))
			return false;
	return true;
}

enum take { TAKE_ALL, TAKE_NEWS, TAKE_OWN_NEWS };

static int take(struct crl_file *file, const char *path, enum take which)
{
	struct tls_source source = { .path = path, .wants = TLS_CRLS };
	AUTO(tls_bundle_done) struct tls_bundle bundle = { 0 };
	struct tls_error error;
	if (access(path, F_OK) != 0 && errno == ENOENT)
		return OK;
	source.needs = which == TAKE_OWN_NEWS ? 0 : TLS_CRLS;
	int r = tls_bundle_read(&source, &bundle, &error)
			? OK
			: app_fail(file->app, FAILED, "%s; restore it from a copy", error.text);
	for (int i = 0; r == OK && i < sk_X509_CRL_num(bundle.crls); i++) {
		X509_CRL *crl = sk_X509_CRL_value(bundle.crls, i);
		if ((which == TAKE_OWN_NEWS && !tls_crl_never_expires(crl)) ||
			(which != TAKE_ALL && !is_news(file, crl)))
			continue;
		if (which != TAKE_ALL) {
			drop_superseded(file, crl);
			file->changed = true;
		}
		if (!push(file, crl))
			r = app_fail(file->app, FAILED, "cannot read %s: %s", path, tls_reason());
	}
	return r;
}

int crl_file_init(struct app *a, struct crl_file *file, const char *path)
{
	*file = (struct crl_file){ .app = a, .crls = sk_X509_CRL_new_null() };
	ASSERT(file->crls != NULL);
	return take(file, path, TAKE_ALL);
}

void crl_file_done(struct crl_file *file) { sk_X509_CRL_pop_free(file->crls, X509_CRL_free); }

int crl_file_merge(struct crl_file *file, const char *path, bool is_trust_store)
{
	return take(file, path, is_trust_store ? TAKE_OWN_NEWS : TAKE_NEWS);
}

bool crl_file_has_own(const struct crl_file *file)
{
	for (int i = 0; i < sk_X509_CRL_num(file->crls); i++)
		if (tls_crl_never_expires(sk_X509_CRL_value(file->crls, i)))
			return true;
	return false;
}

/* Call tls_bundle_done even after a failure. */
static bool read_crls(const char *path, struct tls_bundle *ret)
{
	struct tls_error error;
	return tls_bundle_read(
		&(struct tls_source){ .path = path, .needs = TLS_CRLS }, ret, &error);
}

uint64_t crl_file_count_own(const char *path)
{
	AUTO(tls_bundle_done) struct tls_bundle file = { 0 };
	uint64_t count = read_crls(path, &file) ? tls_count_revocations(file.crls) : 0;
	return count;
}

bool crl_file_is_behind(const char *path, const char *other_path)
{
	AUTO(tls_bundle_done) struct tls_bundle file = { 0 };
	AUTO(tls_bundle_done) struct tls_bundle other = { 0 };
	bool behind = false, readable = read_crls(path, &file) && read_crls(other_path, &other);
	for (int i = 0; readable && i < sk_X509_CRL_num(other.crls); i++) {
		X509_CRL *later = sk_X509_CRL_value(other.crls, i);
		if (!is_news(&(struct crl_file){ .crls = file.crls }, later))
			continue;
		for (int k = 0; k < sk_X509_CRL_num(file.crls); k++) {
			X509_CRL *crl = sk_X509_CRL_value(file.crls, k);
			behind |= supersedes(later, crl) && !includes(crl, later);
		}
	}
	return behind;
}

bool crl_file_lists(const struct crl_file *file, X509 *cert)
{
	for (int i = 0; i < sk_X509_CRL_num(file->crls); i++)
		if (X509_CRL_get0_by_cert(sk_X509_CRL_value(file->crls, i), NULL, cert) == LISTED)
			return true;
	return false;
}

/* ---- Making a CRL ---- */

static bool add_entry(X509_CRL *crl, const ASN1_INTEGER *serial, const ASN1_TIME *when)
{
	for (int i = 0; i < entry_count(crl); i++)
		if (ASN1_INTEGER_cmp(serial_at(crl, i), serial) == 0)
			return true;
	X509_REVOKED *entry = X509_REVOKED_new();
	/* The setters copy, but do not take const. */
	ASN1_INTEGER *number = ASN1_INTEGER_dup(serial);
	ASN1_TIME *date = ASN1_TIME_dup(when);
	bool ok = entry != NULL && number != NULL && date != NULL &&
		  X509_REVOKED_set_serialNumber(entry, number) == 1 &&
		  X509_REVOKED_set_revocationDate(entry, date) == 1 &&
		  X509_CRL_add0_revoked(crl, entry) == 1;
	ASN1_INTEGER_free(number);
	ASN1_TIME_free(date);
	if (!ok)
		X509_REVOKED_free(entry);
	return ok;
}

static bool is_from(X509_CRL *crl, const struct cert_ca *ca)
{
	return X509_NAME_cmp(X509_CRL_get_issuer(crl), X509_get_subject_name(ca->cert)) == 0 &&
	       X509_CRL_verify(crl, X509_get0_pubkey(ca->cert)) == 1;
}

static bool copy_entries(X509_CRL *to, X509_CRL *from)
{
	bool ok = true;
	for (int i = 0; ok && i < entry_count(from); i++)
		ok = add_entry(to, serial_at(from, i),
			X509_REVOKED_get0_revocationDate(
				sk_X509_REVOKED_value(X509_CRL_get_REVOKED(from), i)));
	return ok;
}

static bool add_certificate(X509_CRL *crl, const struct cert_ca *ca, X509 *cert)
{
	const ASN1_TIME *now = X509_CRL_get0_lastUpdate(crl);
	ASN1_INTEGER *key = tls_key_serial(cert);
	bool ok = key != NULL && add_entry(crl, key, now) &&
		  (!tls_is_issued_by(cert, ca->cert) ||
			  add_entry(crl, X509_get0_serialNumber(cert), now));
	ASN1_INTEGER_free(key);
	return ok;
}

static bool begin(X509_CRL *crl, const struct cert_ca *ca)
{
	ASN1_TIME *time = X509_gmtime_adj(NULL, -CERT_BACKDATE_S);
	bool ok = time != NULL && X509_CRL_set_version(crl, X509_CRL_VERSION_2) == 1 &&
		  X509_CRL_set_issuer_name(crl, X509_get_subject_name(ca->cert)) == 1 &&
		  X509_CRL_set1_lastUpdate(crl, time) == 1 &&
		  ASN1_TIME_set_string(time, TLS_CRL_NEVER) == 1 &&
		  X509_CRL_set1_nextUpdate(crl, time) == 1;
	ASN1_TIME_free(time);
	return ok;
}

int crl_file_revoke(struct crl_file *file, const struct cert_ca *ca, X509 *cert)
{
	for (int i = 0; cert == NULL && i < sk_X509_CRL_num(file->crls); i++)
		if (is_from(sk_X509_CRL_value(file->crls, i), ca))
			return OK;
	X509_CRL *crl = X509_CRL_new();
	bool ok = crl != NULL && begin(crl, ca);
	for (int i = sk_X509_CRL_num(file->crls); ok && i-- > 0;) {
		X509_CRL *old = sk_X509_CRL_value(file->crls, i);
		if (is_from(old, ca) && (ok = copy_entries(crl, old)))
			X509_CRL_free(sk_X509_CRL_delete(file->crls, i));
	}
	ok = ok && (cert == NULL || add_certificate(crl, ca, cert)) && X509_CRL_sort(crl) == 1 &&
	     X509_CRL_sign(crl, ca->key, NULL) > 0 && push(file, crl);
	X509_CRL_free(crl);
	file->changed = true;
	return ok ? OK : app_fail(file->app, FAILED, "cannot make the CRL: %s", tls_reason());
}

/* ---- PEM ---- */

int crl_file_print(const struct crl_file *file, bool all, struct rt_buf *out)
{
	BIO *pem = BIO_new(BIO_s_mem());
	bool ok = pem != NULL;
	for (int i = 0; ok && i < sk_X509_CRL_num(file->crls); i++) {
		X509_CRL *crl = sk_X509_CRL_value(file->crls, i);
		ok = (!all && !tls_crl_never_expires(crl)) || PEM_write_bio_X509_CRL(pem, crl) == 1;
	}
	if (ok)
		rt_buf_slice(out, cert_pem_view(pem));
	BIO_free(pem);
	return ok ? OK : app_fail(file->app, FAILED, "cannot print the CRL: %s", tls_reason());
}

static bool is_own(const uint8_t *block, size_t len)
{
	char no_password[] = ""; /* or OpenSSL might prompt for one */
	BIO *in = BIO_new_mem_buf(block, (int)len);
	X509_CRL *crl = in != NULL ? PEM_read_bio_X509_CRL(in, NULL, NULL, no_password) : NULL;
	bool own = crl != NULL && tls_crl_never_expires(crl);
	X509_CRL_free(crl);
	BIO_free(in);
	return own;
}

void crl_file_strip(struct rt_slice trust_store, struct rt_buf *out)
{
	static const char first[] = "-----BEGIN X509 CRL-----\n",
			  last[] = "-----END X509 CRL-----\n";
	const uint8_t *at = trust_store.p, *end = at + trust_store.len, *from, *to;
	while ((from = memmem(at, (size_t)(end - at), first, strlen(first))) != NULL &&
		(to = memmem(from, (size_t)(end - from), last, strlen(last))) != NULL) {
		to += strlen(last);
		rt_buf_put(out, at, (size_t)((is_own(from, (size_t)(to - from)) ? from : to) - at));
		at = to;
	}
	rt_buf_put(out, at, (size_t)(end - at));
}
