/* cert init and cert issue, and renewals. */
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <openssl/pem.h>
#include <openssl/rand.h>

#include "common/files/atomic_file.h"
#include "common/files/durable.h"
#include "common/pki/secret.h"
#include "schema/runtime/rt_auto.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/setup/cert.h"

enum {
	CA_LIFETIME_S = 3650 * CERT_DAY_S,
	SERIAL_BITS = 127,
	NAME_BYTES_MAX = 64, /* X.509's limit for a common name */
};

struct identity {
	X509 *cert;
	EVP_PKEY *key;
};

struct request {
	const char *common_name;
	int64_t lifetime_s;
	const struct cert_ca *issuer;   /* NULL: a self-signed CA */
	const struct cert_hosts *hosts; /* none for a client */
	bool quiet, no_cn;
};

struct paths {
	char cert[PATH_MAX], key[PATH_MAX];
	char staged[PATH_MAX]; /* the certificate, until its key is in place */
};

static void identity_done(struct identity *identity)
{
	X509_free(identity->cert);
	EVP_PKEY_free(identity->key);
}

/* ---- Making a certificate ---- */

static bool add_extension(X509 *cert, X509 *issuer, int nid, const char *value)
{
	X509V3_CTX context = { 0 };
	X509V3_set_ctx(&context, issuer, cert, NULL, NULL, 0);
	X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &context, nid, value);
	bool ok = extension != NULL && X509_add_ext(cert, extension, -1) == 1;
	X509_EXTENSION_free(extension);
	return ok;
}

static bool add_hosts(X509 *cert, const struct cert_hosts *hosts)
{
	GENERAL_NAMES *names = GENERAL_NAMES_new();
	bool ok = names != NULL;
	for (int i = 0; ok && i < hosts->n; i++) {
		const char *host = hosts->host[i];
		GENERAL_NAME *name = a2i_GENERAL_NAME(
			NULL, NULL, NULL, tls_is_address(host) ? GEN_IPADD : GEN_DNS, host, 0);
		ok = name != NULL && sk_GENERAL_NAME_push(names, name) > 0;
		if (!ok)
			GENERAL_NAME_free(name);
	}
	ok = ok && X509_add1_ext_i2d(cert, NID_subject_alt_name, names, 0, X509V3_ADD_DEFAULT) == 1;
	GENERAL_NAMES_free(names);
	return ok;
}

static bool add_extensions(X509 *cert, const struct request *request)
{
	if (!add_extension(cert, cert, NID_subject_key_identifier, "hash"))
		return false;
	if (request->issuer == NULL)
		return add_extension(
			       cert, cert, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
		       add_extension(cert, cert, NID_key_usage, "critical,keyCertSign,cRLSign");
	X509 *issuer = request->issuer->cert;
	bool member = request->hosts->n > 0;
	/* Without serverAuth, a client's certificate can never pass for a member's. */
	return add_extension(cert, issuer, NID_authority_key_identifier, "keyid,issuer") &&
	       add_extension(cert, issuer, NID_basic_constraints, "critical,CA:FALSE") &&
	       add_extension(cert, issuer, NID_key_usage, "critical,digitalSignature") &&
	       add_extension(cert, issuer, NID_ext_key_usage,
		       member ? "serverAuth,clientAuth" : "clientAuth") &&
	       (!member || add_hosts(cert, request->hosts));
}

static bool set_serial(X509 *cert)
{
	BIGNUM *serial = BN_new();
	bool ok = serial != NULL &&
		  BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
		  BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(cert)) != NULL;
	BN_free(serial);
	return ok;
}

static bool set_validity(struct app *a, X509 *cert, const struct request *request)
{
	if (X509_gmtime_adj(X509_getm_notBefore(cert), -CERT_BACKDATE_S) == NULL ||
		X509_time_adj_ex(X509_getm_notAfter(cert), (int)(request->lifetime_s / CERT_DAY_S),
			(long)(request->lifetime_s % CERT_DAY_S), NULL) == NULL)
		return false;
	const ASN1_TIME *limit = request->issuer != NULL ? X509_get0_notAfter(request->issuer->cert)
							 : NULL;
	if (limit == NULL || ASN1_TIME_compare(X509_get0_notAfter(cert), limit) <= 0)
		return true;
	char when[CERT_TIME_BYTES];
	app_warn(a, "the CA expires at %s, and so will this certificate", cert_time(limit, when));
	return X509_set1_notAfter(cert, limit) == 1;
}

/* Call identity_done even after a failure. */
static bool make(struct app *a, const struct request *request, struct identity *ret)
{
	*ret = (struct identity){ X509_new(), EVP_EC_gen("P-256") };
	const struct cert_ca *ca = request->issuer;
	X509 *cert = ret->cert;
	/* Given NULL, X509_sign uses the key type's own digest: SHA-256 or none. */
	return cert != NULL && ret->key != NULL && X509_set_version(cert, X509_VERSION_3) == 1 &&
	       set_serial(cert) &&
	       X509_NAME_add_entry_by_NID(X509_get_subject_name(cert),
		       request->no_cn ? NID_organizationName : NID_commonName, MBSTRING_UTF8,
		       (const unsigned char *)request->common_name, -1, -1, 0) == 1 &&
	       X509_set_issuer_name(cert, X509_get_subject_name(ca != NULL ? ca->cert : cert)) ==
		       1 &&
	       set_validity(a, cert, request) && X509_set_pubkey(cert, ret->key) == 1 &&
	       add_extensions(cert, request) &&
	       X509_sign(cert, ca != NULL ? ca->key : ret->key, NULL) > 0;
}

/* ---- Files ---- */

static int paths_of(struct app *a, const char *dir, const char *stem, struct paths *ret)
{
	const char *slash = *dir != 0 && dir[strlen(dir) - 1] == '/' ? "" : "/";
	if (*dir == 0 ||
		snprintf(ret->cert, PATH_MAX, "%s%s%s.crt", dir, slash, stem) >= PATH_MAX ||
		snprintf(ret->staged, PATH_MAX, "%s%s.%s.crt.new", dir, slash, stem) >= PATH_MAX ||
		snprintf(ret->key, PATH_MAX, "%s%s%s.key", dir, slash, stem) >= PATH_MAX)
		return app_fail(a, USAGE, "the name of the directory is empty or too long");
	return OK;
}

/* A dangling link counts. */
static bool exists(const char *path)
{
	struct stat st;
	return lstat(path, &st) == 0;
}

/* Returns 0 or a negative errno. */
static int write_pem(const struct paths *paths, const struct identity *identity, bool key)
{
	BIO *pem = BIO_new(BIO_s_secmem());
	int rc = -ENOMEM;
	if (pem != NULL && key &&
		PEM_write_bio_PrivateKey(pem, identity->key, NULL, NULL, 0, NULL, NULL) == 1)
		rc = atomic_file_create(paths->key, cert_pem_view(pem), 0600);
	if (pem != NULL && !key && PEM_write_bio_X509(pem, identity->cert) == 1)
		rc = atomic_file_replace(paths->staged, cert_pem_view(pem), 0644);
	BIO_free(pem);
	return rc;
}

/* The certificate of an interrupted run whose key is in place, for the caller to free, or NULL. */
static X509 *staged_certificate(const struct paths *paths)
{
	struct tls_source cert_file = { .path = paths->staged, .needs = TLS_CERTIFICATES };
	struct tls_source key_file = { .path = paths->key, .needs = TLS_KEYS };
	AUTO(tls_bundle_done) struct tls_bundle certs = { 0 };
	AUTO(tls_bundle_done) struct tls_bundle keys = { 0 };
	struct tls_error error;
	struct tls_key_pair pair;
	bool found = !exists(paths->cert) && tls_bundle_read(&cert_file, &certs, &error) &&
		     tls_bundle_read(&key_file, &keys, &error) &&
		     tls_choose_key_pair(&certs, &keys, 0, &pair);
	X509 *cert = found ? X509_dup(pair.certificate) : NULL;
	return cert;
}

static int cannot_write(struct app *a, const char *path, int rc)
{
	return app_fail(a, FAILED, "cannot write %s: %s", path, strerror(-rc));
}

static int put_in_place(struct app *a, const struct paths *paths)
{
	int rc = durable_rename(paths->staged, paths->cert);
	return rc == 0 ? OK : cannot_write(a, paths->cert, rc);
}

int cert_finish(struct app *a, const char *dir, const char *stem)
{
	struct paths paths;
	int r = paths_of(a, dir, stem, &paths);
	X509 *staged = r == OK ? staged_certificate(&paths) : NULL;
	if (staged != NULL)
		r = put_in_place(a, &paths);
	X509_free(staged);
	return r;
}

/* Two files cannot appear at once. In this order, a key without its certificate can always be completed. */
static int save(struct app *a, const char *dir, const struct paths *paths,
	const struct identity *identity, const char *if_exists)
{
	int rc = durable_mkdir(dir, 0700);
	if (rc != 0)
		return app_fail(a, FAILED, "cannot create %s: %s", dir, strerror(-rc));
	if (exists(paths->key) || exists(paths->cert))
		return app_fail(a, FAILED, "%s already exists; %s",
			exists(paths->key) ? paths->key : paths->cert, if_exists);
	if ((rc = write_pem(paths, identity, false)) != 0)
		return cannot_write(a, paths->cert, rc);
	if ((rc = write_pem(paths, identity, true)) != 0)
		return cannot_write(a, paths->key, rc);
	return put_in_place(a, paths);
}

static void print_result(
	struct out *o, const struct request *request, const struct paths *paths, const X509 *cert)
{
	const char *kind = request->issuer == NULL ? "CA"
			   : request->hosts->n > 0 ? "member"
						   : "client";
	char when[CERT_TIME_BYTES], name[NAME_BYTES_MAX + 1] = "",
							  subject[sizeof name + sizeof "CN="];
	(void)X509_NAME_get_text_by_NID(X509_get_subject_name(cert),
		request->no_cn ? NID_organizationName : NID_commonName, name, sizeof name);
	cert_time(X509_get0_notAfter(cert), when);
	snprintf(subject, sizeof subject, "%s=%s", request->no_cn ? "O" : "CN", name);
	if (!o->json) {
		out_fmt(o, "wrote %s and %s: %s %s, valid until %s\n", paths->cert, paths->key,
			kind, subject, when);
		layout_wrap(o, 2);
		return;
	}
	js_open(o, '{');
	js_put_str(o, "cert", paths->cert);
	js_put_str(o, "key", paths->key);
	js_put_str(o, "kind", kind);
	js_put_str(o, "subject", subject);
	js_put_str(o, "notAfter", when);
	js_close(o, '}');
	js_end(o);
}

static int create(struct app *a, const struct request *request, const char *dir, const char *stem)
{
	struct paths paths;
	struct identity made;
	int r = paths_of(a, dir, stem, &paths);
	if (r != OK)
		return r;
	made = (struct identity){ .cert = staged_certificate(&paths) };
	if (made.cert != NULL)
		r = put_in_place(a, &paths);
	else if (!make(a, request, &made))
		r = app_fail(a, FAILED, "cannot make the certificate: %s", tls_reason());
	else
		r = save(a, dir, &paths, &made,
			request->issuer == NULL
				? "use this CA, or choose another directory"
				: "to renew it, write the new one elsewhere with --out DIR");
	if (r == OK && !request->quiet)
		print_result(&a->out, request, &paths, made.cert);
	identity_done(&made);
	return r;
}

/* ---- The commands ---- */

static int create_ca(struct app *a, const char *dir, int64_t lifetime_s, bool quiet)
{
	char name[NAME_BYTES_MAX];
	struct request request = { .common_name = name, .lifetime_s = lifetime_s, .quiet = quiet };
	secret_forbid_core_dumps();
	/* Each CA gets a unique name, so that an old and a new one can be trusted side by side. */
	uint32_t tag;
	if (RAND_bytes((unsigned char *)&tag, sizeof tag) != 1)
		return app_fail(a, FAILED, "no random numbers: %s", tls_reason());
	snprintf(name, sizeof name, "pando CA %08x", (unsigned)tag);
	return create(a, &request, dir, "ca");
}

int cert_create_ca(struct app *a, const char *dir)
{
	return create_ca(a, dir, CA_LIFETIME_S, true);
}

int cert_init(struct app *a, const struct call *c)
{
	int64_t lifetime_s = CA_LIFETIME_S;
	if (cert_duration(a, "--lifetime", call_value(c, CERT_LIFETIME), &lifetime_s) != OK)
		return USAGE;
	return create_ca(a, c->args[0], lifetime_s, false);
}

int cert_ca_init(struct app *a, struct cert_ca *ret, const char *dir)
{
	struct tls_bundle *certs = &ret->certs, *keys = &ret->keys;
	struct paths paths;
	struct tls_error error;
	struct tls_key_pair pair;
	char when[CERT_TIME_BYTES];
	*ret = (struct cert_ca){ 0 };
	secret_forbid_core_dumps();
	if (paths_of(a, dir, "ca", &paths) != OK)
		return USAGE;
	struct tls_source cert_file = { .path = paths.cert, .needs = TLS_CERTIFICATES };
	struct tls_source key_file = { .path = paths.key, .needs = TLS_KEYS };
	if (!tls_bundle_read(&cert_file, certs, &error))
		return app_fail(a, FAILED, "%s; `pando cert init DIR` creates a CA", error.text);
	if (!exists(paths.key))
		return app_fail(a, FAILED,
			"%s is missing; copy the CA's key there, or ask whoever runs that CA",
			paths.key);
	if (!tls_bundle_read(&key_file, keys, &error))
		return app_fail(a, FAILED, "%s", error.text);
	if (!tls_choose_key_pair(certs, keys, 0, &pair))
		return app_fail(a, FAILED, "%s is not the key of %s", paths.key, paths.cert);
	ret->cert = pair.certificate;
	ret->key = pair.key;
	if (X509_check_ca(ret->cert) != 1)
		return app_fail(a, FAILED, "%s is not a CA's certificate", paths.cert);
	if (X509_cmp_current_time(X509_get0_notAfter(ret->cert)) <= 0)
		return app_fail(a, FAILED, "%s expired at %s; create a new CA", paths.cert,
			cert_time(X509_get0_notAfter(ret->cert), when));
	return OK;
}

void cert_ca_done(struct cert_ca *ca)
{
	tls_bundle_done(&ca->certs);
	tls_bundle_done(&ca->keys);
}

/* Whether the name is safe as a file name, and needs no escaping in an x509 identity. */
static bool is_plain_name(const char *name)
{
	size_t len =
		strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._@-");
	return len > 0 && len <= NAME_BYTES_MAX && name[len] == 0 && name[0] != '.' &&
	       name[0] != '-';
}

static int issue(struct app *a, const char *ca_dir, struct request request, const char *out_dir)
{
	struct cert_ca ca;
	request.issuer = &ca;
	int r = cert_ca_init(a, &ca, ca_dir);
	if (r == OK)
		r = create(a, &request, out_dir, request.common_name);
	cert_ca_done(&ca);
	return r;
}

int cert_create(struct app *a, const char *ca_dir, const char *name, const struct cert_hosts *hosts,
	int64_t lifetime_s, const char *out_dir)
{
	return issue(a, ca_dir, (struct request){ name, lifetime_s, .hosts = hosts, .quiet = true },
		out_dir);
}

/* A file that somebody has dropped into the directory must not gain the CA's signature. */
static bool is_renewable(X509 *cert, const struct tls_bundle *cas)
{
	for (int i = 0; X509_check_ca(cert) == 0 && i < sk_X509_num(cas->certificates); i++)
		if (X509_verify(cert, X509_get0_pubkey(sk_X509_value(cas->certificates, i))) == 1)
			return true;
	return false;
}

static int sign_again(struct app *a, X509 *cert, const struct request *request, struct rt_buf *out)
{
	const struct cert_ca *ca = request->issuer;
	BIO *pem = BIO_new(BIO_s_mem());
	X509_EXTENSION_free(
		X509_delete_ext(cert, X509_get_ext_by_NID(cert, NID_authority_key_identifier, -1)));
	bool ok = pem != NULL && X509_set_version(cert, X509_VERSION_3) == 1 && set_serial(cert) &&
		  set_validity(a, cert, request) &&
		  X509_set_issuer_name(cert, X509_get_subject_name(ca->cert)) == 1 &&
		  add_extension(cert, ca->cert, NID_authority_key_identifier, "keyid,issuer") &&
		  X509_sign(cert, ca->key, NULL) > 0 && PEM_write_bio_X509(pem, cert) == 1;
	if (ok)
		rt_buf_slice(out, cert_pem_view(pem));
	BIO_free(pem);
	return ok ? OK : app_fail(a, FAILED, "cannot make the certificate: %s", tls_reason());
}

int cert_renew(
	struct app *a, const char *ca_dir, const char *path, int64_t lifetime_s, struct rt_buf *out)
{
	struct cert_ca ca;
	AUTO(tls_bundle_done) struct tls_bundle old = { 0 };
	struct tls_source source = { .path = path, .needs = TLS_CERTIFICATES, .wants = TLS_KEYS };
	struct request request = { .lifetime_s = lifetime_s, .issuer = &ca };
	struct tls_error error;
	int r = cert_ca_init(a, &ca, ca_dir);
	if (r == OK && !tls_bundle_read(&source, &old, &error))
		r = app_fail(a, FAILED, "%s; restore it from a copy", error.text);
	X509 *cert = r == OK ? sk_X509_value(old.certificates, 0) : NULL;
	if (cert != NULL && old.key_count > 0)
		app_warn(a, "%s is not renewed: move its private key to a file of its own", path);
	else if (cert != NULL && !is_renewable(cert, &ca.certs))
		app_warn(a, "%s is not renewed: it is a CA's, or is from another CA", path);
	else if (cert != NULL)
		r = sign_again(a, cert, &request, out);
	cert_ca_done(&ca);
	return r;
}

int cert_issue(struct app *a, const struct call *c)
{
	struct cert_hosts hosts = { 0 };
	const char *name = c->args[1];
	struct request request = { name, CERT_LIFETIME_S, .hosts = &hosts,
		.no_cn = call_has(c, CERT_NO_CN) };
	if (!is_plain_name(name) || strcmp(name, "ca") == 0)
		return app_fail(a, USAGE,
			"%.100s: expected a name other than ca, of up to %d letters, digits and . _ @ -",
			name, NAME_BYTES_MAX);
	if (cert_duration(a, "--lifetime", call_value(c, CERT_LIFETIME), &request.lifetime_s) !=
			OK ||
		cert_add_hosts(a, "--member", call_value(c, CERT_MEMBER), &hosts) != OK)
		return USAGE;
	return issue(a, c->args[0], request, call_value(c, CERT_OUT) ?: c->args[0]);
}
