/* cert check: makes every check, so that one run shows all that is wrong. */
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/pki/secret.h"
#include "common/pki/tls_files.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/setup/cert.h"

enum {
	SOON_S = 30 * CERT_DAY_S,
	TEXT_BYTES = 1000,
	SECURITY_LEVEL = 2 /* 112 bits: RSA 2048, no SHA-1 */
};

enum verdict { PASSED, SKIPPED, WARNED, BROKEN };

struct check {
	struct out *out;
	const char *file, *key_file, *ca_file, *password;
	bool member;
	struct cert_hosts hosts;
	int64_t valid_for_s;
	struct tls_bundle certs, keys;
	struct tls_error key_error; /* empty if the keys were read */
	bool key_matches;
	X509 *cert; /* the one that would be presented, or else the first */
	int problems;
};

/* ---- Output ---- */

static void print_fact(struct out *o, const char *key, const char *value)
{
	if (o->json) {
		js_put_str(o, key, value);
		return;
	}
	out_fmt(o, "%-8s", key);
	out_name(o, value);
	out_char(o, '\n');
}

__attribute__((format(printf, 4, 5))) static void report(
	struct check *k, const char *what, enum verdict verdict, const char *fmt, ...)
{
	static const char *const words[] = { "ok", "skipped", "warning", "problem" };
	static const enum colour colours[] = { GREEN, DIM, YELLOW, RED };
	struct out *o = k->out;
	char text[TEXT_BYTES];
	va_list ap;
	va_start(ap, fmt);
	vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	k->problems += verdict == BROKEN;
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "check", what);
		js_put_str(o, "result", words[verdict]);
		js_put_str(o, "message", text);
		js_close(o, '}');
		return;
	}
	out_fmt(o, "%-8s", what);
	out_in(o, colours[verdict], words[verdict]);
	out_str(o, ": ");
	out_name(o, text);
	out_char(o, '\n');
	layout_wrap(o, LAYOUT_INDENT);
}

/* Formats the name in the notation of RFC 2253. Returns ret. */
static const char *name_text(const X509_NAME *name, char ret[TEXT_BYTES])
{
	BIO *text = BIO_new(BIO_s_mem());
	int n = 0;
	if (text != NULL &&
		X509_NAME_print_ex(text, name, 0, XN_FLAG_RFC2253 & ~ASN1_STRFLGS_ESC_MSB) > 0)
		n = BIO_read(text, ret, TEXT_BYTES - 1);
	ret[n > 0 ? n : 0] = 0;
	BIO_free(text);
	return ret;
}

/* ---- The checks ---- */

static bool expires_within(const X509 *cert, int64_t seconds)
{
	time_t then = time(NULL) + (time_t)seconds;
	return X509_cmp_time(X509_get0_notAfter(cert), &then) <= 0;
}

/* Reports dates that are wrong or about to be; false if there is nothing to report. */
static bool report_dates(struct check *k, const char *what, const char *whose, const X509 *cert)
{
	char when[CERT_TIME_BYTES];
	cert_time(X509_get0_notAfter(cert), when);
	if (expires_within(cert, 0))
		report(k, what, BROKEN, "%s expired at %s", whose, when);
	else if (X509_cmp_current_time(X509_get0_notBefore(cert)) >= 0)
		report(k, what, BROKEN, "%s is not valid before %s; check the clocks", whose,
			cert_time(X509_get0_notBefore(cert), when));
	else if (expires_within(cert, k->valid_for_s != 0 ? k->valid_for_s : SOON_S))
		report(k, what, k->valid_for_s != 0 ? BROKEN : WARNED, "%s expires at %s", whose,
			when);
	else
		return false;
	return true;
}

static void check_expiry(struct check *k)
{
	char when[CERT_TIME_BYTES];
	if (!report_dates(k, "expiry", "the certificate", k->cert))
		report(k, "expiry", PASSED, "valid until %s",
			cert_time(X509_get0_notAfter(k->cert), when));
}

static void check_use(struct check *k)
{
	bool server = X509_check_purpose(k->cert, X509_PURPOSE_SSL_SERVER, 0) == 1;
	bool client = X509_check_purpose(k->cert, X509_PURPOSE_SSL_CLIENT, 0) == 1;
	if (k->hosts.n == 0 && X509_check_ca(k->cert) == 1)
		report(k, "use", PASSED, "a CA");
	else if (!server && !client)
		report(k, "use", BROKEN,
			"its key usage allows neither a TLS server nor a TLS client");
	else if (k->hosts.n > 0 && !server)
		report(k, "use", BROKEN,
			"a client's certificate; a server's needs the extended key usage serverAuth");
	else if (k->member && !client)
		report(k, "use", BROKEN,
			"a member's certificate also needs the extended key usage clientAuth");
	else
		report(k, "use", PASSED, "%s",
			server && client ? "a member, or a client"
			: server         ? "a server"
					 : "a client");
}

/* Members ignore the common name beside alternative names of any type. To libpando only DNS names hide it. */
static bool is_valid_for(const struct check *k, const char *host)
{
	if (tls_is_address(host))
		return X509_check_ip_asc(k->cert, host, 0) == 1;
	unsigned flags = X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS;
	if (k->member && X509_get_ext_by_NID(k->cert, NID_subject_alt_name, -1) >= 0)
		flags |= X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;
	return X509_check_host(k->cert, host, 0, flags, NULL) == 1;
}

static void check_names(struct check *k)
{
	if (k->hosts.n == 0)
		report(k, "name", SKIPPED, "no --host or --member given");
	for (int i = 0; i < k->hosts.n; i++) {
		bool valid = is_valid_for(k, k->hosts.host[i]);
		report(k, "name", valid ? PASSED : BROKEN, "%s for %s",
			valid ? "valid" : "not valid", k->hosts.host[i]);
	}
}

static void report_chain(struct check *k, X509_STORE_CTX *context)
{
	char name[TEXT_BYTES];
	/* Dates are checked separately, so that an expired certificate does not hide a broken chain. */
	X509_STORE_CTX_set_flags(context, X509_V_FLAG_NO_CHECK_TIME);
	X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(context), SECURITY_LEVEL);
	if (X509_verify_cert(context) != 1) {
		const X509 *culprit = X509_STORE_CTX_get_current_cert(context);
		int error = X509_STORE_CTX_get_error(context);
		culprit = culprit != NULL ? culprit : k->cert;
		if (error == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY)
			report(k, "chain", BROKEN,
				"the issuer %s is not in %s; if it is an intermediate CA, append its certificate to %s",
				name_text(X509_get_issuer_name(culprit), name), k->ca_file,
				k->file);
		else
			report(k, "chain", BROKEN, "%s: %s",
				name_text(X509_get_subject_name(culprit), name),
				X509_verify_cert_error_string(error));
		return;
	}
	STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(context);
	bool reported = false;
	for (int i = 1; i < sk_X509_num(chain); i++) {
		const X509 *ca = sk_X509_value(chain, i);
		reported |=
			report_dates(k, "chain", name_text(X509_get_subject_name(ca), name), ca);
	}
	if (!reported)
		report(k, "chain", PASSED, "trusted by %s", k->ca_file);
}

static void check_chain(struct check *k)
{
	if (k->ca_file == NULL) {
		report(k, "chain", SKIPPED, "no --ca given");
		return;
	}
	struct tls_error error = { "out of memory" };
	X509_STORE *store = X509_STORE_new();
	X509_STORE_CTX *context = X509_STORE_CTX_new();
	if (store != NULL && context != NULL && tls_trust(store, k->ca_file, k->password, &error) &&
		X509_STORE_CTX_init(context, store, k->cert, k->certs.certificates) == 1)
		report_chain(k, context);
	else
		report(k, "chain", BROKEN, "%s", error.text);
	X509_STORE_CTX_free(context);
	X509_STORE_free(store);
}

static void check_key(struct check *k)
{
	const char *path = k->key_file != NULL ? k->key_file : k->file;
	bool has_key = k->key_error.text[0] == 0;
	if (!has_key && k->key_file == NULL)
		report(k, "key", SKIPPED, "no --key given");
	else if (!has_key)
		report(k, "key", BROKEN, "%s", k->key_error.text);
	else if (!k->key_matches)
		report(k, "key", BROKEN, "the key in %s does not belong to this certificate", path);
	else if (k->keys.world_readable)
		report(k, "key", WARNED, "%s matches, but everyone can read it; run chmod o-r",
			path);
	else
		report(k, "key", PASSED, "%s matches", path);
}

static void check_all(struct check *k)
{
	struct out *o = k->out;
	char text[TEXT_BYTES];
	if (o->json)
		js_open(o, '{');
	print_fact(o, "subject", name_text(X509_get_subject_name(k->cert), text));
	print_fact(o, "issuer", name_text(X509_get_issuer_name(k->cert), text));
	tls_list_hosts(k->cert, text, sizeof text);
	if (o->json || *text != 0)
		print_fact(o, "hosts", text);
	if (o->json) {
		js_put_str(o, "notAfter", cert_time(X509_get0_notAfter(k->cert), text));
		js_key(o, "checks");
		js_open(o, '[');
	}
	check_expiry(k);
	check_use(k);
	check_names(k);
	check_chain(k);
	check_key(k);
	if (o->json) {
		js_close(o, ']');
		js_put_i64(o, "problems", k->problems);
		js_close(o, '}');
		js_end(o);
	}
}

/* ---- The command ---- */

static const char *setting(const char *variable)
{
	const char *value = getenv(variable);
	return value != NULL && *value != 0 ? value : NULL;
}

/* Sets k->cert, unless the file cannot be read. */
static void load(struct check *k, struct tls_error *ret_error)
{
	struct tls_source source = {
		.path = k->file, .password = k->password, .needs = TLS_CERTIFICATES
	};
	if (!tls_bundle_read(&source, &k->certs, ret_error))
		return;
	source.path = k->key_file != NULL ? k->key_file : k->file;
	source.needs = TLS_KEYS;
	unsigned uses = k->member        ? TLS_FOR_SERVER | TLS_FOR_CLIENT
			: k->hosts.n > 0 ? TLS_FOR_SERVER
					 : TLS_FOR_CLIENT;
	struct tls_key_pair pair;
	k->key_matches = tls_bundle_read(&source, &k->keys, &k->key_error) &&
			 tls_choose_key_pair(&k->certs, &k->keys, uses, &pair);
	k->cert = k->key_matches ? pair.certificate : sk_X509_value(k->certs.certificates, 0);
}

int cert_check(struct app *a, const struct call *c)
{
	struct check k = {
		.out = &a->out,
		.file = call_arg(c, 0, setting("PANDO_CERT")),
		/* PANDO_KEY belongs to PANDO_CERT, not to some other file */
		.key_file = c->n > 0 ? c->global[CMD_GLOBAL_KEY] : setting("PANDO_KEY"),
		.ca_file = setting("PANDO_CA"),
		.member = call_has(c, CERT_MEMBER),
	};
	if (k.file == NULL)
		return app_fail(a, USAGE, "name a certificate file, or set PANDO_CERT");
	if (cert_add_hosts(a, "--host", call_value(c, CERT_HOST), &k.hosts) != OK ||
		cert_add_hosts(a, "--member", call_value(c, CERT_MEMBER), &k.hosts) != OK ||
		cert_duration(a, "--valid-for", call_value(c, CERT_VALID_FOR), &k.valid_for_s) !=
			OK)
		return USAGE;
	secret_forbid_core_dumps();
	const char *password_file = setting("PANDO_KEY_PASSWORD_FILE");
	char password[TLS_PASSWORD_BYTES];
	struct tls_error error;
	k.password = password_file != NULL ? password : NULL;
	if (password_file == NULL || tls_read_password(password_file, password, &error))
		load(&k, &error);
	if (k.cert != NULL)
		check_all(&k);
	int r = k.cert == NULL   ? app_fail(a, FAILED, "%s", error.text)
		: k.problems > 0 ? FAILED
				 : OK;
	OPENSSL_cleanse(password, sizeof password);
	tls_bundle_done(&k.certs);
	tls_bundle_done(&k.keys);
	return r;
}
