/* The options that the cert commands share, and a certificate's validity. */
#include "tools/pando/lib/setup/cert.h"

#include <string.h>
#include <time.h>

#include "schema/runtime/rt_auto.h"

enum { DURATION_DAYS_MAX = 36500, LABEL_BYTES_MAX = 63 };

/* A wildcard may be the first label. The last one is not a number, which catches mistyped addresses. */
static bool is_host_name(const char *host)
{
	const char *label = strncmp(host, "*.", 2) == 0 ? host + 2 : host;
	for (;;) {
		size_t len = strspn(
			label, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_");
		if (len == 0 || len > LABEL_BYTES_MAX)
			return false;
		if (label[len] != '.')
			return label[len] == 0 && strspn(label, "0123456789") < len;
		label += len + 1;
	}
}

int cert_add_hosts(struct app *a, const char *option, const char *list, struct cert_hosts *hosts)
{
	for (const char *at = list; at != NULL;) {
		at += strspn(at, " ");
		size_t len = strcspn(at, ",");
		size_t brackets = len > 2 && at[0] == '[' && at[len - 1] == ']';
		if (hosts->n == CERT_HOSTS_MAX)
			return app_fail(a, USAGE, "%s: more than %d hosts", option, CERT_HOSTS_MAX);
		char *host = hosts->host[hosts->n++];
		int wanted = snprintf(
			host, CERT_HOST_BYTES, "%.*s", (int)(len - 2 * brackets), at + brackets);
		if (wanted >= CERT_HOST_BYTES || (!tls_is_address(host) && !is_host_name(host)))
			return app_fail(a, USAGE,
				"%s: \"%s\" is not a host name or an address without a port",
				option, host);
		at = at[len] == ',' ? at + len + 1 : NULL;
	}
	return OK;
}

int cert_duration(struct app *a, const char *option, const char *text, int64_t *ret_s)
{
	const int64_t day_ms = (int64_t)CERT_DAY_S * 1000;
	int64_t ms;
	if (text == NULL)
		return OK;
	if (!duration_parse(text, day_ms, &ms) || ms < 1000 || ms > DURATION_DAYS_MAX * day_ms)
		return app_fail(a, USAGE, "%s %s: expected a duration from 1s to %dd, such as 90d",
			option, text, DURATION_DAYS_MAX);
	*ret_s = ms / 1000;
	return OK;
}

const char *cert_time(const ASN1_TIME *time, char ret[CERT_TIME_BYTES])
{
	struct tm tm;
	if (ASN1_TIME_to_tm(time, &tm) != 1 ||
		strftime(ret, CERT_TIME_BYTES, "%Y-%m-%dT%H:%M:%SZ", &tm) == 0)
		snprintf(ret, CERT_TIME_BYTES, "?");
	return ret;
}

struct rt_slice cert_pem_view(BIO *pem)
{
	char *bytes = NULL;
	long len = BIO_get_mem_data(pem, &bytes);
	return len > 0 ? rt_slice_of(bytes, (size_t)len) : rt_slice_str("");
}

struct cert_expiry cert_expiry_of(const char *path)
{
	struct cert_expiry expiry = { .is_near = true, .is_over = true };
	struct tls_source source = { .path = path, .needs = TLS_CERTIFICATES };
	AUTO(tls_bundle_done) struct tls_bundle bundle = { 0 };
	struct tls_error error;
	uint64_t now_s = (uint64_t)time(NULL);
	bool readable = tls_bundle_read(&source, &bundle, &error);
	if (!readable)
		(void)snprintf(expiry.text, sizeof expiry.text, "%.500s", error.text);
	for (int i = 0; readable && i < sk_X509_num(bundle.certificates); i++) {
		const ASN1_TIME *end = X509_get0_notAfter(sk_X509_value(bundle.certificates, i));
		char when[CERT_TIME_BYTES];
		if (i > 0 && tls_seconds_of(end) >= expiry.at_s)
			continue;
		expiry.at_s = tls_seconds_of(end);
		expiry.is_near = tls_certificate_due_s(sk_X509_value(bundle.certificates, i)) <=
				 now_s;
		expiry.is_over = expiry.at_s <= now_s;
		(void)snprintf(expiry.text, sizeof expiry.text, "%.400s %s at %s", path,
			expiry.is_over ? "expired" : "expires", cert_time(end, when));
	}
	return expiry;
}

static bool verifies(X509_STORE *store, STACK_OF(X509) * chain, const char *host, int purpose)
{
	X509_STORE_CTX *check = X509_STORE_CTX_new();
	bool good = check != NULL &&
		    X509_STORE_CTX_init(check, store, sk_X509_value(chain, 0), chain) == 1 &&
		    X509_STORE_CTX_set_purpose(check, purpose) == 1 &&
		    tls_expect_host(X509_STORE_CTX_get0_param(check), host) &&
		    X509_verify_cert(check) == 1;
	X509_STORE_CTX_free(check);
	return good;
}

bool cert_suits_member(const char *ca_path, const char *path, const char *host)
{
	struct tls_source source = { .path = path, .needs = TLS_CERTIFICATES };
	AUTO(tls_bundle_done) struct tls_bundle file = { 0 };
	struct tls_error error;
	X509_STORE *store = X509_STORE_new();
	bool suits = store != NULL && tls_trust(store, ca_path, NULL, &error) &&
		     tls_bundle_read(&source, &file, &error) &&
		     verifies(store, file.certificates, host, X509_PURPOSE_SSL_SERVER) &&
		     verifies(store, file.certificates, host, X509_PURPOSE_SSL_CLIENT);
	X509_STORE_free(store);
	return suits;
}
