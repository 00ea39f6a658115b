#include "libclient/tls/tls_config.h"

#include <pthread.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <time.h>

#include <openssl/err.h>
#include <openssl/ssl.h>

#include "common/pki/file_task.h"
#include "common/pki/tls_files.h"
#include "common/pki/tls_key_pair.h"
#include "common/pki/tls_trust.h"

enum { CA, CERT, KEY, PASSWORD, FILES, HOST_BYTES = 256 };

/* Tells one version of a file from the next. No padding, so that memcmp compares it. */
struct version {
	int64_t inode, size, changed_s, changed_ns;
};

struct tls_config {
	unsigned refs;
	char *path[FILES];
	char *server_name;
	bool any_name;

	pthread_mutex_t reload_lock; /* is held while files are read, and guards the rest */
	char *password;
	struct version tried[FILES];
	uint64_t choose_again_s;       /* see tls_key_pair */
	struct tls_error reload_error; /* empty if `context` was built from `tried` */

	pthread_mutex_t lock; /* is enough to read these two */
	SSL_CTX *context;
	struct tls_error shown_error; /* reload_error, between reloads */
};

static bool use_key_pair(SSL_CTX *context, struct tls_config *config,
	const struct tls_bundle *certs, const struct tls_bundle *keys, struct tls_error *error)
{
	const char *cert_file = config->path[CERT];
	struct tls_key_pair pair;
	if (!tls_choose_key_pair(certs, keys, TLS_FOR_CLIENT, &pair))
		return tls_fail(error, "the key in %s does not belong to the certificate in %s",
			config->path[KEY] != NULL ? config->path[KEY] : cert_file, cert_file);
	config->choose_again_s = pair.choose_again_s;
	STACK_OF(X509) *chain = tls_chain_of(pair.certificate, certs);
	bool ok = chain != NULL &&
		  SSL_CTX_use_cert_and_key(context, pair.certificate, pair.key, chain, 1) == 1;
	sk_X509_free(chain);
	return ok || tls_fail(error, "%s: %s", cert_file, tls_reason());
}

static bool use_identity(SSL_CTX *context, struct tls_config *config, struct tls_error *error)
{
	bool apart = config->path[KEY] != NULL;
	struct tls_source cert_file = { .path = config->path[CERT],
		.password = config->password,
		.needs = apart ? TLS_CERTIFICATES : TLS_CERTIFICATES | TLS_KEYS };
	struct tls_source key_file = {
		.path = config->path[KEY], .password = config->password, .needs = TLS_KEYS
	};
	struct tls_bundle certs, keys = { 0 };
	bool ok = tls_bundle_read(&cert_file, &certs, error) &&
		  (!apart || tls_bundle_read(&key_file, &keys, error)) &&
		  use_key_pair(context, config, &certs, apart ? &keys : &certs, error);
	tls_bundle_done(&certs);
	tls_bundle_done(&keys);
	return ok;
}

static SSL_CTX *context_new(struct tls_config *config, struct tls_error *error)
{
	SSL_CTX *context = SSL_CTX_new(TLS_client_method());
	bool ok = context != NULL;
	/* The system's policy may demand more than 1.2. */
	if (ok && SSL_CTX_get_min_proto_version(context) < TLS1_2_VERSION)
		ok = SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) == 1;
	if (!ok)
		tls_fail(error, "cannot set up TLS: %s", tls_reason());
	if (!ok ||
		!tls_trust(SSL_CTX_get_cert_store(context), config->path[CA], config->password,
			error) ||
		(config->path[CERT] != NULL && !use_identity(context, config, error))) {
		SSL_CTX_free(context);
		return NULL;
	}
	SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
	/* Servers close without close_notify, and the protocol's frames carry their own length. */
	SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_IGNORE_UNEXPECTED_EOF);
	SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
	return context;
}

static bool copy(char **ret, const char *text)
{
	*ret = text != NULL ? OPENSSL_strdup(text) : NULL;
	return text == NULL || *ret != NULL;
}

static void forget_password(struct tls_config *config)
{
	if (config->password != NULL)
		OPENSSL_clear_free(config->password, strlen(config->password));
	config->password = NULL;
}

/* If the file is unusable, the last password stays. False if there is none. */
static bool reload_password(struct tls_config *config)
{
	char password[TLS_PASSWORD_BYTES];
	if (!tls_read_password(config->path[PASSWORD], password, &config->reload_error))
		return config->password != NULL;
	forget_password(config);
	bool ok = copy(&config->password, password);
	OPENSSL_cleanse(password, sizeof password);
	return ok || tls_fail(&config->reload_error, "out of memory");
}

static void reload_if_changed(struct tls_config *config)
{
	struct version now[FILES] = { 0 };
	for (int i = 0; i < FILES; i++) {
		struct stat st;
		if (config->path[i] != NULL && stat(config->path[i], &st) == 0)
			now[i] = (struct version){ (int64_t)st.st_ino, st.st_size,
				st.st_ctim.tv_sec, st.st_ctim.tv_nsec };
	}
	bool current =
		config->context != NULL && config->reload_error.text[0] == '\0' &&
		(config->choose_again_s == 0 || (uint64_t)time(NULL) < config->choose_again_s);
	if (current && memcmp(now, config->tried, sizeof now) == 0)
		return;
	memcpy(config->tried, now, sizeof now);
	if (config->path[PASSWORD] != NULL && !reload_password(config))
		return;
	SSL_CTX *context = context_new(config, &config->reload_error);
	if (context == NULL)
		return;
	pthread_mutex_lock(&config->lock);
	SSL_CTX_free(config->context);
	config->context = context;
	pthread_mutex_unlock(&config->lock);
	config->reload_error.text[0] = '\0';
}

void tls_config_reload(struct tls_config *config)
{
	if (config == NULL || pthread_mutex_trylock(&config->reload_lock) != 0)
		return;
	reload_if_changed(config);
	pthread_mutex_lock(&config->lock);
	config->shown_error = config->reload_error;
	pthread_mutex_unlock(&config->lock);
	pthread_mutex_unlock(&config->reload_lock);
}

static void run_reload(void *config) { tls_config_reload(config); }
static void end_reload(void *config) { tls_config_unref(config); }

void tls_config_reload_bounded(struct tls_config *config, struct file_task **inout_last)
{
	if (*inout_last != NULL && file_task_poll(*inout_last) == NULL)
		return;
	file_task_free(*inout_last);
	*inout_last = file_task_start(run_reload, end_reload, tls_config_ref(config));
	if (*inout_last != NULL)
		(void)file_task_await(*inout_last);
}

/* Runs after the first load, so that its errors name the files as the user did. */
static bool anchor_paths(struct tls_config *config)
{
	bool ok = true;
	for (int i = 0; ok && i < FILES; i++) {
		if (config->path[i] == NULL)
			continue;
		char *whole = tls_file_anchor(config->path[i]);
		OPENSSL_free(config->path[i]);
		ok = copy(&config->path[i], whole) && whole != NULL;
		free(whole);
	}
	return ok || tls_fail(&config->reload_error, "out of memory");
}

static struct tls_config *config_new(
	const struct pando_tls *settings, const char *password_file, struct tls_error *ret_error)
{
	if (settings->key_file != NULL && settings->cert_file == NULL) {
		tls_fail(ret_error, "%s: a key was given without its certificate",
			settings->key_file);
		return NULL;
	}
	/* OpenSSL must not tear itself down at exit under a client's thread. */
	struct tls_config *config = OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, NULL) == 1
					    ? calloc(1, sizeof *config)
					    : NULL;
	if (config == NULL) {
		tls_fail(ret_error, "cannot set up TLS: %s", tls_reason());
		return NULL;
	}
	config->refs = 1;
	config->any_name = settings->any_name;
	pthread_mutex_init(&config->lock, NULL);
	pthread_mutex_init(&config->reload_lock, NULL);
	if (copy(&config->path[CA], settings->ca_file) &&
		copy(&config->path[CERT], settings->cert_file) &&
		copy(&config->path[KEY], settings->key_file) &&
		copy(&config->path[PASSWORD], password_file) &&
		copy(&config->password, settings->password) &&
		copy(&config->server_name, settings->server_name))
		reload_if_changed(config);
	else
		tls_fail(&config->reload_error, "out of memory");
	if (config->context != NULL && anchor_paths(config))
		return config;
	*ret_error = config->reload_error;
	tls_config_unref(config);
	return NULL;
}

struct tls_config *tls_config_new(const struct pando_tls *settings, struct tls_error *ret_error)
{
	return config_new(settings, NULL, ret_error);
}

struct tls_config *tls_config_ref(struct tls_config *config)
{
	if (config != NULL)
		__atomic_fetch_add(&config->refs, 1, __ATOMIC_RELAXED);
	return config;
}

void tls_config_unref(struct tls_config *config)
{
	if (config == NULL || __atomic_sub_fetch(&config->refs, 1, __ATOMIC_ACQ_REL) > 0)
		return;
	for (int i = 0; i < FILES; i++)
		OPENSSL_free(config->path[i]);
	forget_password(config);
	OPENSSL_free(config->server_name);
	SSL_CTX_free(config->context);
	pthread_mutex_destroy(&config->lock);
	pthread_mutex_destroy(&config->reload_lock);
	free(config);
}

/* --- the environment */

static const char *variable(const char *name)
{
	const char *value = secure_getenv(name);
	return value != NULL && value[0] != '\0' ? value : NULL;
}

/* Leaves *ret alone if the variable is not set. */
static bool read_switch(const char *name, bool *ret, struct tls_error *error)
{
	static const char *const words[] = { "0", "1", "false", "true", "no", "yes", "off", "on" };
	const char *value = variable(name);
	if (value == NULL)
		return true;
	for (size_t i = 0; i < countof(words); i++) {
		if (strcasecmp(value, words[i]) == 0) {
			*ret = i % 2 == 1;
			return true;
		}
	}
	return tls_fail(error, "%s=%s: expected 1 or 0", name, value);
}

bool tls_config_from_environment(struct tls_config **ret, struct tls_error *ret_error)
{
	struct pando_tls settings = {
		.ca_file = variable("PANDO_CA"),
		.cert_file = variable("PANDO_CERT"),
		.key_file = variable("PANDO_KEY"),
		.server_name = variable("PANDO_TLS_NAME"),
	};
	const char *password_file = variable("PANDO_KEY_PASSWORD_FILE");
	*ret = NULL;
	if (!read_switch("PANDO_TLS_ANY_NAME", &settings.any_name, ret_error))
		return false;
	bool wanted = settings.ca_file != NULL || settings.cert_file != NULL ||
		      settings.key_file != NULL || settings.server_name != NULL ||
		      settings.any_name || password_file != NULL;
	if (!read_switch("PANDO_TLS", &wanted, ret_error))
		return false;
	if (!wanted)
		return true;
	*ret = config_new(&settings, password_file, ret_error);
	return *ret != NULL;
}

/* --- connections */

static bool name_server(SSL *ssl, const struct tls_config *config, const char *host)
{
	/* Certificates have neither an IPv6 zone nor the dot that ends an absolute name. */
	char name[HOST_BYTES];
	size_t len = strchr(host, ':') != NULL ? strcspn(host, "%") : strlen(host);
	len -= len > 0 && host[len - 1] == '.';
	if (len >= sizeof name)
		return false;
	memcpy(name, host, len);
	name[len] = '\0';
	if (!tls_is_address(name) && SSL_set_tlsext_host_name(ssl, name) != 1)
		return false;
	return config->any_name || tls_expect_host(SSL_get0_param(ssl), name);
}

SSL *tls_config_connection(struct tls_config *config, const char *host, struct tls_error *ret_error)
{
	pthread_mutex_lock(&config->lock);
	*ret_error = config->shown_error;
	SSL *ssl = SSL_new(config->context);
	pthread_mutex_unlock(&config->lock);
	if (ssl == NULL) {
		tls_fail(ret_error, "cannot start TLS: %s", tls_reason());
		return NULL;
	}
	const char *name = config->server_name != NULL ? config->server_name : host;
	if (!name_server(ssl, config, name)) {
		tls_fail(ret_error, "cannot verify a certificate against the host name \"%s\"",
			name);
		SSL_free(ssl);
		return NULL;
	}
	SSL_set_connect_state(ssl);
	return ssl;
}
