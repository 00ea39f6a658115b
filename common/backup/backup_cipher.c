/* Key files, and the authenticated encryption of chunks. Every file has its own AES key, derived from the key file and
 * a random salt, so a chunk's number is a safe nonce. */
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/kdf.h>
#include <openssl/rand.h>

#include "common/backup/backup_int.h"
#include "common/text/utf8.h"
#include "schema/runtime/rt_mem.h"

enum { AES_KEY_BYTES = 32, KEY_CHECK_BYTES = 16, NONCE_BYTES = 12 };

struct backup_cipher {
	EVP_CIPHER_CTX *context;
	uint8_t derived[AES_KEY_BYTES + KEY_CHECK_BYTES];
};

static bool is_space(char c) { return c == ' ' || (c >= '\t' && c <= '\r'); }

/* A key that an editor or a secret store has saved again must stay the same key. */
static void trim_text(struct secret *key)
{
	size_t from = utf8_bom_len(key->p, key->len), to = key->len;
	for (size_t i = from; i < to; i++)
		if (!is_space(key->p[i]) && (key->p[i] < '!' || key->p[i] > '~'))
			return;
	while (from < to && is_space(key->p[from]))
		from++;
	while (from < to && is_space(key->p[to - 1]))
		to--;
	memmove(key->p, key->p + from, to - from);
	OPENSSL_cleanse(key->p + (to - from), key->len - (to - from));
	key->len = to - from;
}

int backup_key_read(const char *path, const char *what, struct secret *ret, struct rt_err *ret_err)
{
	int rc = secret_read(path, what, SECRET_BYTES, ret, ret_err);
	if (rc != 0)
		return rc;
	trim_text(ret);
	if (ret->len >= BACKUP_KEY_BYTES_MIN)
		return 0;
	secret_done(ret);
	return rt_err_set(ret_err, PANDO_EINVAL,
		"%s %s: a key needs at least %d random bytes or characters; make one with "
		"`openssl rand -hex 32`",
		what, path, BACKUP_KEY_BYTES_MIN);
}

static bool derive(const struct secret *key, const struct backup_header *h, struct backup_cipher *c)
{
	static const uint8_t info[] = "pando backup 1";
	size_t len = sizeof c->derived;
	EVP_PKEY_CTX *kdf = EVP_PKEY_CTX_new_id(EVP_PKEY_HKDF, NULL);
	bool ok = kdf != NULL && EVP_PKEY_derive_init(kdf) > 0 &&
		  EVP_PKEY_CTX_set_hkdf_md(kdf, EVP_sha256()) > 0 &&
		  EVP_PKEY_CTX_set1_hkdf_salt(kdf, h->salt, sizeof h->salt) > 0 &&
		  EVP_PKEY_CTX_set1_hkdf_key(kdf, (const uint8_t *)key->p, (int)key->len) > 0 &&
		  EVP_PKEY_CTX_add1_hkdf_info(kdf, info, sizeof info - 1) > 0 &&
		  EVP_PKEY_derive(kdf, c->derived, &len) > 0 && len == sizeof c->derived;
	EVP_PKEY_CTX_free(kdf);
	return ok;
}

/* The key check of a file whose salt is all zeros. */
uint32_t backup_key_id(const struct secret *key)
{
	static const struct backup_header unsalted;
	struct backup_cipher c = { 0 };
	uint32_t id = derive(key, &unsalted, &c) ? rt_load32(c.derived + AES_KEY_BYTES) | 1 : 0;
	OPENSSL_cleanse(&c, sizeof c);
	return id;
}

static int cipher_new(const struct secret *key, const struct backup_header *header,
	struct backup_cipher **ret, struct rt_err *ret_err)
{
	struct backup_cipher *c = rt_calloc(1, sizeof *c);
	c->context = EVP_CIPHER_CTX_new();
	if (c->context != NULL && derive(key, header, c)) {
		*ret = c;
		return 0;
	}
	backup_cipher_free(c);
	return rt_err_set(ret_err, PANDO_EIO,
		"OpenSSL cannot derive a key with HKDF; check its configuration");
}

int backup_cipher_create(const struct secret *key, struct backup_header *header,
	struct backup_cipher **ret, struct rt_err *ret_err)
{
	if (RAND_bytes(header->salt, sizeof header->salt) != 1)
		return rt_err_set(ret_err, PANDO_EIO, "OpenSSL has no random bytes for a salt");
	int rc = cipher_new(key, header, ret, ret_err);
	if (rc != 0)
		return rc;
	header->flags |= BACKUP_FLAG_AES_GCM;
	memcpy(header->key_check, (*ret)->derived + AES_KEY_BYTES, KEY_CHECK_BYTES);
	return 0;
}

int backup_cipher_open(const char *name, const struct secret *key,
	const struct backup_header *header, struct backup_cipher **ret, struct rt_err *ret_err)
{
	int rc = cipher_new(key, header, ret, ret_err);
	if (rc != 0 || CRYPTO_memcmp((*ret)->derived + AES_KEY_BYTES, header->key_check,
			       KEY_CHECK_BYTES) == 0)
		return rc;
	backup_cipher_free(*ret);
	*ret = NULL;
	return rt_err_set(ret_err, PANDO_EACCES,
		"%s: wrong key; give the key file that the backup was made with", name);
}

void backup_cipher_free(struct backup_cipher *c)
{
	if (c == NULL)
		return;
	EVP_CIPHER_CTX_free(c->context);
	OPENSSL_cleanse(c->derived, sizeof c->derived);
	rt_free(c);
}

/* Encrypts or decrypts a chunk in place. The caller handles the tag. */
static bool transform(struct backup_cipher *c, bool encrypt, const struct backup_header *header,
	uint64_t chunk, uint8_t *bytes, uint32_t len)
{
	uint8_t nonce[NONCE_BYTES] = { 0 }, associated[BACKUP_HEADER_BYTES];
	int n = 0;
	rt_store64(nonce + NONCE_BYTES - sizeof chunk, chunk);
	backup_header_store(associated, header);
	return EVP_CipherInit_ex(c->context, EVP_aes_256_gcm(), NULL, c->derived, nonce, encrypt) ==
		       1 &&
	       EVP_CipherUpdate(c->context, NULL, &n, associated, sizeof associated) == 1 &&
	       EVP_CipherUpdate(c->context, bytes, &n, bytes, (int)len) == 1 && n == (int)len;
}

bool backup_cipher_seal(struct backup_cipher *c, const struct backup_header *header, uint64_t chunk,
	uint8_t *bytes, uint32_t len)
{
	int n = 0;
	return transform(c, true, header, chunk, bytes, len) &&
	       EVP_CipherFinal_ex(c->context, bytes + len, &n) == 1 &&
	       EVP_CIPHER_CTX_ctrl(
		       c->context, EVP_CTRL_AEAD_GET_TAG, BACKUP_TAG_BYTES, bytes + len) == 1;
}

bool backup_cipher_unseal(struct backup_cipher *c, const struct backup_header *header,
	uint64_t chunk, uint8_t *bytes, uint32_t len)
{
	int n = 0;
	return transform(c, false, header, chunk, bytes, len) &&
	       EVP_CIPHER_CTX_ctrl(
		       c->context, EVP_CTRL_AEAD_SET_TAG, BACKUP_TAG_BYTES, bytes + len) == 1 &&
	       EVP_CipherFinal_ex(c->context, bytes + len, &n) == 1;
}
