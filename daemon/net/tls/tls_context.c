/* Changes are found with stat, not inotify: that follows any chain of symbolic links, as Kubernetes
 * swaps them, and works on network file systems. */
#include "daemon/net/tls/tls_int.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <sys/stat.h>
#include <time.h>

#include "daemon/os/os_clock.h"
#include "daemon/os/os_say.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

#define RETRY_MS 10000 /* a failed reload may be cured by time alone */
#define WARN_AGAIN_MS (INT64_C(6) * 3600 * 1000)
#define HOUR_S 3600u

struct tls_context {
	const struct tls_settings *settings;
	enum tls_port port;
	const char *own_host;
	_Atomic uint64_t streams, streams_max;
	struct tls_established established;

	pthread_mutex_t mutex; /* guards the next two */
	struct tls_credentials current;
	struct tls_stats stats;

	/* Only the thread that calls tls_context_refresh uses these. */
	uint64_t tried_stamp, seen_stamp; /* of the files at the last load, and at the last call */
	int64_t retry_ms;                 /* INT64_MAX unless the last load failed */
	struct next_warnings {
		int64_t own_ms, trusted_ms, crl_ms, delta_ms;
	} warn;
};

static const char *audience(const struct tls_context *context)
{
	static const char *const names[] = {
		[TLS_CLIENTS] = "clients", [TLS_PEERS] = "peers", [TLS_ADMIN] = "probes"
	};
	return names[context->port];
}

/* A number that changes when any of the files does. */
static uint64_t stamp_of(const struct tls_settings *settings)
{
	const char *paths[] = { settings->key_store.path, settings->key_store.password_path,
		settings->trust_store.path, settings->trust_store.password_path, settings->key_file,
		settings->crl_file, settings->secret_file, settings->client_key_store.path,
		settings->client_key_store.password_path, settings->server_trust_store.path,
		settings->server_trust_store.password_path };
	uint64_t stamp = 0;
	for (size_t i = 0; i < countof(paths); i++) {
		struct stat st;
		if (paths[i] == NULL || stat(paths[i], &st) != 0 || !S_ISREG(st.st_mode))
			continue;
		uint64_t facts[] = { i, st.st_dev, st.st_ino, st.st_size, st.st_mtim.tv_sec,
			st.st_mtim.tv_nsec, st.st_ctim.tv_sec, st.st_ctim.tv_nsec };
		stamp = rt_hash(facts, sizeof facts, stamp);
	}
	return stamp;
}

/* Members trust the same CAs, so one can tell what the others will think of its certificate. */
static int verify_own(SSL_CTX *ctx, SSL_CTX *judge, int purpose)
{
	STACK_OF(X509) *chain = NULL;
	X509_STORE_CTX *check = X509_STORE_CTX_new();
	int error = X509_V_ERR_UNSPECIFIED;
	if (check != NULL && SSL_CTX_get0_chain_certs(ctx, &chain) == 1 &&
		X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(judge),
			SSL_CTX_get0_certificate(ctx), chain) == 1 &&
		X509_STORE_CTX_set_purpose(check, purpose) == 1) {
		X509_STORE_CTX_set_flags(check, X509_V_FLAG_PARTIAL_CHAIN);
		error = X509_verify_cert(check) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(check);
	}
	X509_STORE_CTX_free(check);
	ERR_clear_error();
	return error;
}

/* A suite of TLS 1.2 is for one type of key; those of 1.3 take any. */
static bool has_suite_for_key(SSL_CTX *ctx)
{
	const EVP_PKEY *key = SSL_CTX_get0_privatekey(ctx);
	int wanted = EVP_PKEY_is_a(key, "RSA") || EVP_PKEY_is_a(key, "RSA-PSS") ? NID_auth_rsa
		     : EVP_PKEY_is_a(key, "DSA")                                ? NID_auth_dss
										: NID_auth_ecdsa;
	const STACK_OF(SSL_CIPHER) *suites = SSL_CTX_get_ciphers(ctx);
	for (int i = 0; i < sk_SSL_CIPHER_num(suites); i++)
		if (SSL_CIPHER_get_auth_nid(sk_SSL_CIPHER_value(suites, i)) == wanted)
			return true;
	return SSL_CTX_get_max_proto_version(ctx) == TLS1_3_VERSION;
}

/* Why the other side would refuse the server's certificate; NULL if nothing is known against it. */
static const char *certificate_flaw(
	const struct tls_context *context, const struct tls_credentials *credentials)
{
	SSL_CTX *ctx = credentials->ctx, *dialling = credentials->dialling_ctx;
	X509 *own = SSL_CTX_get0_certificate(ctx);
	if (own == NULL)
		return NULL;
	if (X509_cmp_current_time(X509_get0_notAfter(own)) < 0)
		return "has expired";
	if (X509_cmp_current_time(X509_get0_notBefore(own)) > 0)
		return "is not valid yet";
	if (X509_check_purpose(own, X509_PURPOSE_SSL_SERVER, 0) != 1)
		return "is not a server's (it needs the extended key usage serverAuth)";
	if (!has_suite_for_key(ctx))
		return "has a type of key (RSA or EC) that none of the configured ciphersuites can use";
	if (context->port != TLS_PEERS)
		return NULL;
	int error = verify_own(dialling ?: ctx, ctx, X509_PURPOSE_SSL_CLIENT);
	if (error != X509_V_OK && context->settings->client_key_store.path != NULL)
		return "goes with one in ssl.quorum.client.keyStore.location that is not a valid client's";
	if (error == X509_V_OK && dialling != NULL)
		error = verify_own(ctx, dialling, X509_PURPOSE_SSL_SERVER);
	if (error == X509_V_ERR_INVALID_PURPOSE)
		return "is not a member's (it needs the extended key usages serverAuth and clientAuth)";
	if (error == X509_V_ERR_CERT_HAS_EXPIRED)
		return "is from a CA that has expired";
	if (error != X509_V_OK)
		return "has no valid chain to a CA in the trust store";
	if (context->own_host != NULL && tls_context_verifies_names(context) &&
		!tls_certificate_has_name(own, rt_slice_str(context->own_host)))
		return "does not name the host in this member's server line";
	return NULL;
}

static bool has_passed(uint64_t seconds) { return seconds != 0 && seconds <= (uint64_t)time(NULL); }

/* Whether to warn of a time that may have passed. If so, *next_ms postpones the next warning. */
static bool is_warning_due(uint64_t from_s, int64_t *next_ms)
{
	int64_t now_ms = run_now_ms();
	if (!has_passed(from_s) || now_ms < *next_ms)
		return false;
	*next_ms = now_ms + WARN_AGAIN_MS;
	return true;
}

static void warn_of_certificate(const struct tls_context *context, const struct tls_expiry *expiry,
	const char *kind, const char *path, const char *remedy)
{
	uint64_t now_s = (uint64_t)time(NULL);
	if (now_s < expiry->at_s)
		say(RUN_CONF_WARN, "TLS for %s: %s %s expires within %llu h; %s; subject %s",
			audience(context), kind, path,
			(unsigned long long)((expiry->at_s - now_s) / HOUR_S + 1), remedy,
			expiry->subject);
	else
		say(RUN_CONF_WARN, "TLS for %s: %s %s has expired; %s; subject %s",
			audience(context), kind, path, remedy, expiry->subject);
}

static void warn_of_expiry(struct tls_context *context)
{
	const struct tls_credentials *current = &context->current;
	const struct tls_settings *settings = context->settings;
	if (is_warning_due(current->own.warning_s, &context->warn.own_ms))
		warn_of_certificate(context, &current->own, "a certificate in",
			settings->key_store.path, "renew it");
	if (is_warning_due(current->trusted.warning_s, &context->warn.trusted_ms))
		warn_of_certificate(context, &current->trusted, "a CA in",
			tls_store_for_callers(settings)->path,
			"renew it, or remove it if no certificate depends on it");
	if (is_warning_due(current->crl_expiry_s, &context->warn.crl_ms))
		say(RUN_CONF_ERROR,
			"TLS for %s: a CRL in %s has expired, so all certificates of its CA are refused; renew it",
			audience(context), settings->crl_file);
	if (is_warning_due(current->delta_expiry_s, &context->warn.delta_ms))
		say(RUN_CONF_WARN,
			"TLS for %s: a delta CRL in %s has expired, so recent revocations may be missing; renew it",
			audience(context), settings->crl_file);
}

int tls_context_new(const struct tls_settings *settings, enum tls_port port, const char *own_host,
	struct tls_context **ret, struct rt_err *ret_err)
{
	uint64_t stamp = stamp_of(settings);
	struct tls_credentials loaded;
	int result = tls_load(settings, port, true, &loaded, ret_err);
	if (result != 0)
		return result;
	struct tls_context *context = rt_alloc(sizeof *context);
	*context = (struct tls_context){ .settings = settings,
		.port = port,
		.own_host = own_host,
		.streams_max = UINT64_MAX,
		.current = loaded,
		.tried_stamp = stamp,
		.seen_stamp = stamp,
		.retry_ms = INT64_MAX };
	pthread_mutex_init(&context->mutex, NULL);
	tls_established_init(&context->established);
	/* Only a warning: the member may still be of use on its other ports, and a reload can cure it. */
	const char *flaw = certificate_flaw(context, &loaded);
	if (flaw != NULL)
		say(RUN_CONF_WARN,
			"TLS for %s: the certificate in %s %s; %s may refuse this server",
			audience(context), settings->key_store.path, flaw, audience(context));
	warn_of_expiry(context);
	*ret = context;
	return 0;
}

void tls_context_free(struct tls_context *context)
{
	if (context == NULL)
		return;
	tls_credentials_done(&context->current);
	pthread_mutex_destroy(&context->mutex);
	tls_established_done(&context->established);
	rt_free(context);
}

SSL_CTX *tls_context_acquire(struct tls_context *context, bool as_client)
{
	pthread_mutex_lock(&context->mutex);
	SSL_CTX *ctx = (as_client ? context->current.dialling_ctx : NULL) ?: context->current.ctx;
	bool counted = SSL_CTX_up_ref(ctx) == 1;
	pthread_mutex_unlock(&context->mutex);
	ASSERT(counted);
	return ctx;
}

/* A reload that came during the handshake has not seen this connection. */
void tls_context_add_established(
	struct tls_context *context, struct tls_connection *connection, const SSL *ssl)
{
	tls_established_add(&context->established, connection, ssl);
	SSL_CTX *current = tls_context_acquire(context, !SSL_is_server(ssl));
	if (current != SSL_get_SSL_CTX(ssl))
		tls_established_end_revoked(&context->established, current, connection);
	SSL_CTX_free(current);
}

/* Files that are well-formed but would lock others out must not replace ones that work. */
static int check_not_worse(const struct tls_context *context, const struct tls_credentials *next,
	struct rt_err *ret_err)
{
	const char *flaw = certificate_flaw(context, next);
	if (flaw != NULL && certificate_flaw(context, &context->current) == NULL)
		return rt_err_set(ret_err, PANDO_EINVAL, "the certificate in %s %s",
			context->settings->key_store.path, flaw);
	if (has_passed(next->crl_expiry_s) && !has_passed(context->current.crl_expiry_s))
		return rt_err_set(ret_err, PANDO_EINVAL, "a CRL in %s has expired",
			context->settings->crl_file);
	return 0;
}

static void reload(struct tls_context *context, bool report_failure)
{
	struct tls_credentials next = { 0 };
	struct rt_err err;
	bool good = tls_load(context->settings, context->port, false, &next, &err) == 0 &&
		    check_not_worse(context, &next, &err) == 0;
	/* Files that changed meanwhile may have given a mix of old and new. The next calls see that. */
	if (stamp_of(context->settings) != context->tried_stamp) {
		tls_credentials_done(&next);
		return;
	}
	struct tls_credentials unused = good ? context->current : next;
	pthread_mutex_lock(&context->mutex);
	if (good)
		context->current = next;
	context->stats.reloads += good;
	context->stats.last_reload_failed = !good;
	context->stats.reload_failures += !good && report_failure;
	pthread_mutex_unlock(&context->mutex);
	tls_credentials_done(&unused);
	context->retry_ms = good ? INT64_MAX : run_now_ms() + RETRY_MS;
	if (good) {
		context->warn = (struct next_warnings){ 0 };
		say(RUN_CONF_INFO, "TLS for %s: reloaded the files", audience(context));
		tls_established_end_revoked(&context->established, next.ctx, NULL);
		if (next.dialling_ctx != NULL)
			tls_established_end_revoked(&context->established, next.dialling_ctx, NULL);
	} else if (report_failure) {
		say(RUN_CONF_ERROR, "TLS for %s: reload failed, the previous files stay in use: %s",
			audience(context), err.text);
	}
}

void tls_context_refresh(struct tls_context *context, bool force)
{
	uint64_t stamp = stamp_of(context->settings);
	bool settled = stamp == context->seen_stamp, changed = stamp != context->tried_stamp;
	context->seen_stamp = stamp;
	/* Another of the store's certificates may have become the best. */
	changed = changed ||
		  (context->retry_ms == INT64_MAX && has_passed(context->current.choose_again_s));
	if (force || (settled && (changed || run_now_ms() >= context->retry_ms))) {
		context->tried_stamp = stamp;
		reload(context, force || changed);
	}
	warn_of_expiry(context);
}

bool tls_context_verifies_names(const struct tls_context *context)
{
	return context->settings->verify_names && context->settings->secret_file == NULL;
}

uint64_t tls_context_streams(const struct tls_context *context)
{
	return context != NULL ? atomic_load(&context->streams) : 0;
}

void tls_context_limit_streams(struct tls_context *context, uint64_t most)
{
	atomic_store(&context->streams_max, most);
}

void tls_context_count_stream(struct tls_context *context, int change)
{
	atomic_fetch_add(&context->streams, (uint64_t)change);
}

bool tls_context_is_full(const struct tls_context *context)
{
	return tls_context_streams(context) >= atomic_load(&context->streams_max);
}

void tls_context_count_handshake(struct tls_context *context)
{
	pthread_mutex_lock(&context->mutex);
	context->stats.handshakes++;
	pthread_mutex_unlock(&context->mutex);
}

void tls_context_count_failure(struct tls_context *context, enum tls_failure failure)
{
	pthread_mutex_lock(&context->mutex);
	context->stats.failures[failure]++;
	pthread_mutex_unlock(&context->mutex);
}

void tls_context_stats(struct tls_context *context, struct tls_stats *ret)
{
	*ret = (struct tls_stats){ 0 };
	if (context == NULL)
		return;
	pthread_mutex_lock(&context->mutex);
	*ret = context->stats;
	ret->configured = true;
	ret->certificate_expiry_s = context->current.own.at_s;
	ret->certificate_warning_s = context->current.own.warning_s;
	ret->crl_warning_s = context->current.crl_warning_s;
	ret->ca_expiry_s = context->current.trusted.at_s;
	ret->revocations = context->current.revocations;
	ret->crl_expiry_s = context->current.crl_expiry_s;
	pthread_mutex_unlock(&context->mutex);
}
