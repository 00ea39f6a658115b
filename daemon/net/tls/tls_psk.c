/* Shared secrets as external pre-shared keys of TLS 1.3, with an ephemeral key exchange (RFC 8446,
 * psk_dhe_ke). A key and its public name are two HMACs of the secret, so the accepting side can
 * pick among several secrets while they are being rotated. */
#include "daemon/net/tls/tls_int.h"

#include <openssl/hmac.h>

#include "common/text/utf8.h"
#include "schema/runtime/rt_mem.h"

#define SECRETS_MAX 8
#define SECRET_CHARACTERS_MIN 32
#define SUITE "TLS_AES_128_GCM_SHA256"

struct psk {
	uint8_t name[SHA256_DIGEST_LENGTH];
	uint8_t key[SHA256_DIGEST_LENGTH];
};

struct keyring {
	struct psk keys[SECRETS_MAX];
	size_t count;
};

/* OpenSSL treats a pre-shared key as a session, and with verification on it needs a session id context. */
static const uint8_t id_context[] = "pando";

static CRYPTO_ONCE index_once = CRYPTO_ONCE_STATIC_INIT;
static int index_of_keyring = -1;

static void keyring_free(void *ctx, void *ring, CRYPTO_EX_DATA *data, int index, long n, void *arg)
{
	if (ring != NULL)
		OPENSSL_cleanse(ring, sizeof(struct keyring));
	rt_free(ring);
}

static void make_index(void)
{
	index_of_keyring = SSL_CTX_get_ex_new_index(0, NULL, NULL, NULL, keyring_free);
}

static int keyring_index(void)
{
	bool ran = CRYPTO_THREAD_run_once(&index_once, make_index) == 1;
	ASSERT(ran && index_of_keyring >= 0);
	return index_of_keyring;
}

static const struct keyring *keyring_of(const SSL *ssl)
{
	return SSL_CTX_get_ex_data(SSL_get_SSL_CTX(ssl), keyring_index());
}

bool tls_psk_in_use(const SSL *ssl) { return keyring_of(ssl) != NULL; }

static SSL_SESSION *session_of(SSL *ssl, const struct psk *psk)
{
	static const uint8_t suite_id[] = { 0x13, 0x01 };
	const SSL_CIPHER *suite = SSL_CIPHER_find(ssl, suite_id);
	SSL_SESSION *session = SSL_SESSION_new();
	if (suite != NULL && session != NULL &&
		SSL_SESSION_set1_master_key(session, psk->key, sizeof psk->key) == 1 &&
		SSL_SESSION_set1_id_context(session, id_context, sizeof id_context) == 1 &&
		SSL_SESSION_set_cipher(session, suite) == 1 &&
		SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1)
		return session;
	SSL_SESSION_free(session);
	return NULL;
}

static int offer_key(SSL *ssl, const EVP_MD *digest, const unsigned char **ret_name,
	size_t *ret_len, SSL_SESSION **ret_session)
{
	const struct psk *psk = &keyring_of(ssl)->keys[0];
	*ret_name = psk->name;
	*ret_len = sizeof psk->name;
	*ret_session = session_of(ssl, psk);
	return *ret_session != NULL;
}

static int find_key(SSL *ssl, const unsigned char *name, size_t len, SSL_SESSION **ret_session)
{
	const struct keyring *ring = keyring_of(ssl);
	*ret_session = NULL;
	for (size_t i = 0; *ret_session == NULL && i < ring->count; i++)
		if (len == sizeof ring->keys[i].name && memcmp(name, ring->keys[i].name, len) == 0)
			*ret_session = session_of(ssl, &ring->keys[i]);
	return *ret_session != NULL;
}

static bool derive(struct rt_slice secret, const char *label, uint8_t out[SHA256_DIGEST_LENGTH])
{
	return HMAC(EVP_sha256(), secret.p, (int)secret.len, (const uint8_t *)label, strlen(label),
		       out, NULL) != NULL;
}

static bool is_blank(uint8_t c) { return c == ' ' || c == '\t' || c == '\r'; }

/* Removes the first line from the text, and returns it without the blanks around it. */
static struct rt_slice take_line(struct rt_slice *text)
{
	const uint8_t *newline = memchr(text->p, '\n', text->len);
	struct rt_slice line =
		rt_slice_of(text->p, newline != NULL ? (size_t)(newline - text->p) : text->len);
	size_t taken = (size_t)line.len + (newline != NULL);
	*text = rt_slice_of(text->p + taken, text->len - taken);
	while (line.len > 0 && is_blank(line.p[line.len - 1]))
		line.len--;
	while (line.len > 0 && is_blank(line.p[0]))
		line = rt_slice_of(line.p + 1, line.len - 1);
	return line;
}

/* Returns what is wrong with the secret, or NULL. Inner spaces are refused so that a comment or a
 * sentence of documentation can never become a key. */
static const char *add_secret(struct keyring *ring, struct rt_slice secret)
{
	for (uint32_t i = 0; i < secret.len; i++)
		if (secret.p[i] <= ' ' || secret.p[i] >= 0x7f)
			return "has a space or a character that is not printable ASCII";
	if (secret.len < SECRET_CHARACTERS_MIN)
		return "is shorter than 32 characters";
	if (secret.p[0] == '#' || secret.p[0] == '-')
		return "starts with # or -, like a comment or a PEM file";
	if (ring->count == SECRETS_MAX)
		return "is one more than the 8 secrets allowed";
	struct psk *psk = &ring->keys[ring->count++];
	if (!derive(secret, "pando peer psk name", psk->name) ||
		!derive(secret, "pando peer psk key", psk->key))
		return "cannot be used, because OpenSSL has no HMAC-SHA256";
	return NULL;
}

static int fill_keyring(
	struct keyring *ring, struct rt_slice text, const char *what, struct rt_err *ret_err)
{
	static const char remedy[] = "write one secret a line, made with: openssl rand -hex 32";
	text = utf8_without_bom(text);
	for (unsigned number = 1; text.len > 0; number++) {
		struct rt_slice line = take_line(&text);
		const char *wrong = line.len > 0 ? add_secret(ring, line) : NULL;
		if (wrong != NULL)
			return rt_err_set(ret_err, PANDO_EINVAL, "%s: line %u %s; %s", what, number,
				wrong, remedy);
	}
	return ring->count > 0
		       ? 0
		       : rt_err_set(ret_err, PANDO_EINVAL, "%s: has no secret; %s", what, remedy);
}

int tls_psk_install(SSL_CTX *ctx, struct rt_slice text, const char *what, struct rt_err *ret_err)
{
	struct keyring *ring = SSL_CTX_get_ex_data(ctx, keyring_index());
	if (ring == NULL)
		ring = rt_alloc(sizeof *ring);
	*ring = (struct keyring){ .count = 0 };
	bool attached = SSL_CTX_set_ex_data(ctx, keyring_index(), ring) == 1;
	ASSERT(attached);
	/* Nothing is trusted, so a server that answers with a certificate instead is refused. */
	SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, NULL);
	attached = SSL_CTX_set_session_id_context(ctx, id_context, sizeof id_context) == 1;
	ASSERT(attached);
	SSL_CTX_clear_options(ctx, SSL_OP_ALLOW_NO_DHE_KEX);
	SSL_CTX_set_psk_use_session_callback(ctx, offer_key);
	SSL_CTX_set_psk_find_session_callback(ctx, find_key);
	if (SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION) != 1 ||
		SSL_CTX_set_max_proto_version(ctx, TLS1_3_VERSION) != 1 ||
		SSL_CTX_set_ciphersuites(ctx, SUITE) != 1)
		return rt_err_set(
			ret_err, PANDO_EINVAL, "%s: OpenSSL has no TLS 1.3 with " SUITE, what);
	return fill_keyring(ring, text, what, ret_err);
}
