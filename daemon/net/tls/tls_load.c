/* From settings and files to an SSL_CTX: the server's whole TLS policy. */
#include "daemon/net/tls/tls_int.h"

#include <sys/stat.h>

#include "common/pki/secret.h"
#include "common/pki/tls_files.h"
#include "common/pki/tls_revoked_key.h"
#include "daemon/os/os_say.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_buf.h"

#define CIPHERS_1_2 "ECDHE+AESGCM:ECDHE+CHACHA20"
#define CIPHERS_1_3 "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"
#define CHAIN_BYTES_MAX (32 << 10) /* of the other side's certificates */
#define ANNOUNCED_CAS_MAX 32       /* more names would swell every handshake */

struct loader {
	const struct tls_settings *settings;
	enum tls_port port;
	bool first, is_dialling;
	struct tls_credentials made;
	struct rt_err what; /* the key and the file being read */
	struct rt_err *err;
};

static int fail(struct loader *l, const char *problem)
{
	return rt_err_set(l->err, PANDO_EINVAL, "%s: %s", l->what.text, problem);
}

static int openssl_failed(struct loader *l)
{
	return rt_err_set(l->err, PANDO_EINVAL, "%s: OpenSSL refuses it: %s", l->what.text,
		tls_error_text(ERR_peek_last_error()));
}

static bool is_regular(const char *path)
{
	struct stat st;
	return stat(path, &st) == 0 && S_ISREG(st.st_mode);
}

static void begin_file(struct loader *l, const char *key, const char *path)
{
	rt_err_set(&l->what, 0, "%s%s=%.*s", tls_key_prefix(l->port), key, 300, path);
}

static void warn_if_exposed(const struct loader *l, bool world_readable)
{
	if (l->first && world_readable)
		say(RUN_CONF_WARN, "%s: every user can read this file; restrict it with chmod o-r",
			l->what.text);
}

/* Completes a source of which only the parts are set, and reads it. */
static int read_bundle(struct loader *l, const char *key, const struct tls_store *store,
	struct tls_source source, struct tls_bundle *ret)
{
	struct secret password = { 0 };
	struct rt_err password_key;
	struct tls_error error;
	int result = 0;
	begin_file(l, key, store->path);
	rt_err_set(&password_key, 0, "%s%s.password", tls_key_prefix(l->port),
		store == &l->settings->server_trust_store ? "server.trustStore"
		: store == &l->settings->client_key_store ? "client.keyStore"
		: source.needs & TLS_TRUSTED              ? "trustStore"
							  : "keyStore");
	if (!l->first && store->password_path != NULL && is_regular(store->password_path))
		result = secret_read(
			store->password_path, l->what.text, SECRET_LINE, &password, l->err);
	source.path = store->path;
	source.what = l->what.text;
	source.password = password.p != NULL ? password.p : store->password;
	source.password_key = password_key.text;
	if (result == 0 && !tls_bundle_read(&source, ret, &error))
		result = rt_err_set(l->err, PANDO_EINVAL, "%s", error.text);
	if (result == 0 && ret->key_count > 0 && source.password == NULL)
		warn_if_exposed(l, ret->world_readable);
	secret_done(&password);
	return result;
}

static void note_expiry(struct tls_expiry *expiry, X509 *certificate)
{
	uint64_t until_s = tls_seconds_of(X509_get0_notAfter(certificate));
	tls_keep_earlier(&expiry->warning_s, tls_certificate_due_s(certificate));
	if (until_s == 0 || (expiry->at_s != 0 && expiry->at_s <= until_s))
		return;
	expiry->at_s = until_s;
	AUTO(rt_buf_done) struct rt_buf subject = { 0 };
	rt_buf_init(&subject, sizeof expiry->subject - 1);
	tls_quote_subject(certificate, &subject);
	memcpy(expiry->subject, subject.p, subject.len);
	expiry->subject[subject.len] = '\0';
}

/* Takes the CAs above the server's certificate from the trust store, all the way up to a root. */
static bool complete_chain(SSL_CTX *ctx)
{
	X509_VERIFY_PARAM *param = X509_STORE_get0_param(SSL_CTX_get_cert_store(ctx));
	unsigned long flags = X509_VERIFY_PARAM_get_flags(param);
	return X509_VERIFY_PARAM_clear_flags(param, X509_V_FLAG_PARTIAL_CHAIN) == 1 &&
	       SSL_CTX_build_cert_chain(
		       ctx, SSL_BUILD_CHAIN_FLAG_NO_ROOT | SSL_BUILD_CHAIN_FLAG_IGNORE_ERROR) > 0 &&
	       X509_VERIFY_PARAM_set_flags(param, flags) == 1;
}

static int use_key_pair(
	struct loader *l, const struct tls_bundle *certificates, const struct tls_bundle *keys)
{
	SSL_CTX *ctx = l->made.ctx;
	unsigned uses = l->is_dialling ? TLS_FOR_CLIENT : TLS_FOR_SERVER;
	if (l->port == TLS_PEERS && l->settings->client_key_store.path == NULL)
		uses = TLS_FOR_SERVER | TLS_FOR_CLIENT;
	struct tls_key_pair pair;
	if (!tls_choose_key_pair(certificates, keys, uses, &pair))
		return fail(
			l, "the private key does not match the certificate; replace both together");
	tls_keep_earlier(&l->made.choose_again_s, pair.choose_again_s);
	STACK_OF(X509) *chain = tls_chain_of(pair.certificate, certificates);
	bool good = chain != NULL && SSL_CTX_use_certificate(ctx, pair.certificate) == 1 &&
		    SSL_CTX_use_PrivateKey(ctx, pair.key) == 1 &&
		    SSL_CTX_set1_chain(ctx, chain) == 1;
	note_expiry(&l->made.own, pair.certificate);
	for (int i = 0; i < sk_X509_num(chain); i++)
		note_expiry(&l->made.own, sk_X509_value(chain, i));
	/* Intermediate CAs may be in the trust store alone. Look once, not in every handshake. */
	good = good && (sk_X509_num(chain) > 0 || complete_chain(ctx));
	sk_X509_free(chain);
	return good ? 0 : openssl_failed(l);
}

static int load_key_pair(struct loader *l)
{
	const struct tls_settings *settings = l->settings;
	struct tls_bundle own = { 0 }, separate = { 0 };
	struct tls_store key_file = settings->key_store;
	key_file.path = settings->key_file;
	bool is_clients = l->is_dialling && settings->client_key_store.path != NULL;
	bool apart = key_file.path != NULL && !is_clients;
	int result = read_bundle(l,
		is_clients ? "client.keyStore.location"
		: apart    ? "certFile"
			   : "keyStore.location",
		is_clients ? &settings->client_key_store : &settings->key_store,
		(struct tls_source){ .needs = TLS_CERTIFICATES, .wants = apart ? 0 : TLS_KEYS },
		&own);
	if (result == 0 && apart)
		result = read_bundle(l, "keyFile", &key_file,
			(struct tls_source){ .needs = TLS_KEYS }, &separate);
	else if (result == 0 && own.key_count == 0)
		result = fail(l, "has no private key; add it, or name its file with keyFile");
	if (result == 0)
		result = use_key_pair(l, &own, apart ? &separate : &own);
	tls_bundle_done(&own);
	tls_bundle_done(&separate);
	return result;
}

static int read_crls(struct loader *l, STACK_OF(X509) * trusted, struct tls_bundle *ret)
{
	int result = read_bundle(l, "crlFile", &(struct tls_store){ .path = l->settings->crl_file },
		(struct tls_source){ .needs = TLS_CRLS }, ret);
	const char *flaw = result == 0 ? tls_crls_flaw(ret->crls, trusted) : NULL;
	for (int i = 0; result == 0 && flaw == NULL && i < sk_X509_CRL_num(ret->crls); i++) {
		const X509_CRL *crl = sk_X509_CRL_value(ret->crls, i);
		tls_keep_earlier(
			tls_crl_is_delta(crl) ? &l->made.delta_expiry_s : &l->made.crl_expiry_s,
			tls_seconds_of(X509_CRL_get0_nextUpdate(crl)));
		if (!tls_crl_is_delta(crl))
			tls_keep_earlier(
				&l->made.crl_warning_s, tls_due_s(X509_CRL_get0_lastUpdate(crl),
								X509_CRL_get0_nextUpdate(crl)));
		if (!l->first && X509_cmp_current_time(X509_CRL_get0_lastUpdate(crl)) > 0)
			flaw = "has a CRL that is not valid yet; check the clocks";
	}
	return flaw != NULL ? fail(l, flaw) : result;
}

/* Points out what a trust store holds but, contrary to appearances, does not fully enforce or trust. */
static void warn_of_trust_store(const struct loader *l, const struct tls_bundle *file)
{
	bool may_expire = false;
	for (int i = 0; i < sk_X509_CRL_num(file->crls); i++)
		may_expire = may_expire || !tls_crl_never_expires(sk_X509_CRL_value(file->crls, i));
	if (may_expire && l->settings->crl_file == NULL)
		say(RUN_CONF_WARN,
			"%s: has a CRL, whose expiry is not checked there; name the file in %scrlFile too",
			l->what.text, tls_key_prefix(l->port));
	bool trusts_a_ca = false;
	for (int i = 0; i < sk_X509_num(file->trusted); i++)
		trusts_a_ca = trusts_a_ca || X509_check_ca(sk_X509_value(file->trusted, i)) != 0;
	if (!trusts_a_ca && sk_X509_num(file->trusted) < sk_X509_num(file->certificates))
		say(RUN_CONF_WARN,
			"%s: trusts no CA, since the chain of a key does not count; add the CA with "
			"keytool -importcert, or use a PEM file",
			l->what.text);
}

static int load_trust(struct loader *l)
{
	SSL_CTX *ctx = l->made.ctx;
	struct tls_bundle file = { 0 }, crls = { 0 };
	bool has_crls = l->settings->crl_file != NULL;
	const struct tls_store *store = l->is_dialling ? &l->settings->trust_store
						       : tls_store_for_callers(l->settings);
	int result = read_bundle(l,
		store != &l->settings->trust_store ? "server.trustStore.location"
		: l->settings->key_file != NULL    ? "caFile"
						   : "trustStore.location",
		store, (struct tls_source){ .needs = TLS_TRUSTED, .wants = TLS_CRLS }, &file);
	if (result == 0)
		warn_of_trust_store(l, &file);
	l->made.revocations = tls_count_revocations(file.crls);
	int count = sk_X509_num(file.trusted);
	bool announce = l->port != TLS_PEERS && count <= ANNOUNCED_CAS_MAX;
	for (int i = 0; result == 0 && i < count; i++) {
		X509 *ca = sk_X509_value(file.trusted, i);
		if (!tls_is_superseded(ca, file.trusted))
			note_expiry(&l->made.trusted, ca);
		if (announce && SSL_CTX_add_client_CA(ctx, ca) != 1)
			result = openssl_failed(l);
	}
	if (result == 0 && has_crls)
		result = read_crls(l, file.trusted, &crls);
	if (result == 0 && !tls_revocation_install(ctx, &file, has_crls ? &crls : NULL))
		result = openssl_failed(l);
	tls_bundle_done(&file);
	tls_bundle_done(&crls);
	return result;
}

/* A member that dials is a TLS client. What tells it from other clients of the same CA is that its
 * certificate is good for a server as well. Where members have another one for dialling, only its name does. */
static int verify_peer(int good, X509_STORE_CTX *check)
{
	if (!tls_revocation_verify(good, check))
		return 0;
	if (X509_check_purpose(X509_STORE_CTX_get0_cert(check), X509_PURPOSE_SSL_SERVER, 0) == 1)
		return 1;
	X509_STORE_CTX_set_error(check, X509_V_ERR_INVALID_PURPOSE);
	return 0;
}

static int load_certificates(struct loader *l)
{
	static const int modes[] = {
		[TLS_AUTH_NONE] = SSL_VERIFY_NONE,
		[TLS_AUTH_WANT] = SSL_VERIFY_PEER,
		[TLS_AUTH_NEED] = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
	};
	if (l->port == TLS_PEERS)
		SSL_CTX_set_verify(l->made.ctx, modes[TLS_AUTH_NEED],
			l->settings->client_key_store.path != NULL ? tls_revocation_verify
								   : verify_peer);
	else
		SSL_CTX_set_verify(
			l->made.ctx, modes[l->settings->client_auth], tls_revocation_verify);
	int result = tls_store_for_callers(l->settings)->path != NULL ? load_trust(l) : 0;
	return result == 0 ? load_key_pair(l) : result;
}

static int load_secrets(struct loader *l)
{
	struct tls_file file;
	struct tls_error error;
	begin_file(l, "secretFile", l->settings->secret_file);
	int result = tls_file_read(l->settings->secret_file, l->what.text, &file, &error)
			     ? tls_psk_install(l->made.ctx, rt_slice_of(file.bytes, file.len),
				       l->what.text, l->err)
			     : rt_err_set(l->err, PANDO_EINVAL, "%s", error.text);
	if (result == 0)
		warn_if_exposed(l, file.world_readable);
	tls_file_done(&file);
	return result;
}

/* Sorts the standard names of the ciphersuites key into OpenSSL's two lists. */
static void translate_suites(const struct loader *l, struct rt_buf *for_1_2, struct rt_buf *for_1_3)
{
	for (const char *at = l->settings->cipher_suites; *at != '\0';) {
		char standard[100] = "";
		size_t len = strcspn(at, ", \t");
		memcpy(standard, at, len < sizeof standard ? len : sizeof standard - 1);
		at += len + (at[len] != '\0');
		const char *name = OPENSSL_cipher_name(standard);
		if (strcmp(name, "(NONE)") != 0)
			rt_buf_fmt(strcmp(name, standard) == 0 ? for_1_3 : for_1_2, "%s:", name);
		else if (len > 0 && l->first)
			say(RUN_CONF_WARN, "%s: OpenSSL has no %s; ignored", l->what.text,
				standard);
	}
}

/* As in Java, a version for which the list has no suite is off. */
static int choose_protocols(struct loader *l)
{
	const struct tls_settings *settings = l->settings;
	SSL_CTX *ctx = l->made.ctx;
	AUTO(rt_buf_done) struct rt_buf for_1_2 = { .max = 1 << 20 };
	AUTO(rt_buf_done) struct rt_buf for_1_3 = { .max = 1 << 20 };
	rt_err_set(&l->what, 0, "%sciphersuites", tls_key_prefix(l->port));
	if (settings->cipher_suites != NULL) {
		translate_suites(l, &for_1_2, &for_1_3);
	} else {
		rt_buf_str(&for_1_2, CIPHERS_1_2 ":");
		rt_buf_str(&for_1_3, CIPHERS_1_3 ":");
	}
	bool use_1_2 = settings->allow_1_2 && for_1_2.len > 0;
	bool use_1_3 = settings->allow_1_3 && for_1_3.len > 0;
	rt_buf_put(&for_1_2, "!aNULL:!eNULL", sizeof "!aNULL:!eNULL");
	if (use_1_3)
		for_1_3.p[for_1_3.len - 1] = '\0';
	int result = 0;
	if (!use_1_2 && !use_1_3)
		result = fail(l,
			"names no suite for an enabled TLS version; remove the key to use the defaults");
	else if (SSL_CTX_set_min_proto_version(ctx, use_1_2 ? TLS1_2_VERSION : TLS1_3_VERSION) !=
			 1 ||
		 SSL_CTX_set_max_proto_version(ctx, use_1_3 ? TLS1_3_VERSION : TLS1_2_VERSION) !=
			 1 ||
		 (use_1_2 && SSL_CTX_set_cipher_list(ctx, (const char *)for_1_2.p) != 1) ||
		 (use_1_3 && SSL_CTX_set_ciphersuites(ctx, (const char *)for_1_3.p) != 1))
		result = openssl_failed(l);
	return result;
}

/* No resumption: it would let a client skip the checks against new CAs and CRLs. A close without
 * close_notify is harmless, because both protocols delimit their frames. */
static bool set_options(SSL_CTX *ctx)
{
	SSL_CTX_set_options(ctx, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION |
					 SSL_OP_NO_COMPRESSION | SSL_OP_CIPHER_SERVER_PREFERENCE |
					 SSL_OP_IGNORE_UNEXPECTED_EOF);
	SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
	SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_alpn_select_cb(ctx, tls_choose_protocol, NULL);
	SSL_CTX_set_max_cert_list(ctx, CHAIN_BYTES_MAX);
	return SSL_CTX_set_num_tickets(ctx, 0) == 1 && SSL_CTX_set_dh_auto(ctx, 1) == 1;
}

/* Sets made.ctx, which may be left incomplete. */
static int load_role(struct loader *l)
{
	l->made.ctx = SSL_CTX_new(TLS_method());
	if (l->made.ctx == NULL || !set_options(l->made.ctx))
		return rt_err_set(l->err, PANDO_EIO,
			"cannot set up TLS: %s; check OpenSSL's configuration (openssl.cnf)",
			tls_error_text(ERR_peek_last_error()));
	if (l->settings->secret_file != NULL)
		return load_secrets(l);
	return choose_protocols(l) ?: load_certificates(l);
}

void tls_credentials_done(struct tls_credentials *credentials)
{
	SSL_CTX_free(credentials->ctx);
	SSL_CTX_free(credentials->dialling_ctx);
}

int tls_load(const struct tls_settings *settings, enum tls_port port, bool first,
	struct tls_credentials *ret, struct rt_err *ret_err)
{
	struct loader l = { .settings = settings, .port = port, .first = first, .err = ret_err };
	secret_forbid_core_dumps();
	int result = 0;
	l.is_dialling = port == TLS_PEERS && (settings->client_key_store.path != NULL ||
						     settings->server_trust_store.path != NULL);
	if (l.is_dialling) {
		result = load_role(&l);
		l.made.dialling_ctx = l.made.ctx;
		l.made.ctx = NULL;
		l.is_dialling = false;
	}
	result = result ?: load_role(&l);
	ERR_clear_error();
	if (result == 0)
		*ret = l.made;
	else
		tls_credentials_done(&l.made);
	return result;
}
