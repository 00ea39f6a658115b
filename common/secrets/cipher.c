/* The base64 of a value holds: the key's id, a random nonce, the padded and encrypted text, and the tag. */
#include "common/secrets/cipher.h"

#include <openssl/evp.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BROKEN_OPENSSL "OpenSSL cannot use AES-256-GCM; check its configuration"

enum {
	NONCE_AT = CIPHER_ID_BYTES,
	TEXT_AT = NONCE_AT + CIPHER_NONCE_BYTES,
	PAYLOAD_BYTES_MAX = CIPHER_OVERHEAD_BYTES + CIPHER_CLEAR_BYTES_MAX + CIPHER_BLOCK_BYTES,
	PADDING_MARK = 0x80, /* and then zeros */
	HEADER_SIZE = sizeof CIPHER_PREFIX CIPHER_VERSION + CIPHER_NAME_MAX + 1,
};

struct payload {
	uint8_t *bytes;
	size_t len;
};

static void payload_done(struct payload *payload)
{
	if (payload->bytes != NULL)
		explicit_bzero(payload->bytes, payload->len);
	free(payload->bytes);
}

void clear_text_done(struct clear_text *clear)
{
	if (clear->p != NULL)
		explicit_bzero(clear->p, clear->len);
	free(clear->p);
	*clear = (struct clear_text){ NULL, 0 };
}

static bool fail_at(struct cipher_error *error, struct cipher_place place, const char *verb,
	const char *key, const char *why)
{
	bool has_property = place.property != NULL;
	return cipher_fail(error, "%.100s%s%.160s: cannot %s%s%s: %s",
		has_property ? place.property : "", has_property ? " in " : "", place.path, verb,
		*key != '\0' ? " with the key " : "", key, why);
}

static size_t base64_chars(size_t bytes) { return (bytes + 2) / 3 * 4; }

static size_t put_header(const struct keyring_key *key, char ret[HEADER_SIZE])
{
	return (size_t)snprintf(ret, HEADER_SIZE, CIPHER_PREFIX CIPHER_VERSION "%s:", key->name);
}

static bool authenticate(EVP_CIPHER_CTX *context, const char *bytes, size_t len)
{
	int n;
	return len == 0 ||
	       EVP_CipherUpdate(context, NULL, &n, (const uint8_t *)bytes, (int)len) == 1;
}

enum outcome { DONE, FORGED, UNAVAILABLE };

/* Encrypts or decrypts in place. No path has a NUL and no property is empty, so no two places give the same
 * associated data. */
static enum outcome transform(const struct keyring_key *key, struct cipher_place place,
	bool encrypt, struct payload payload)
{
	char header[HEADER_SIZE];
	const char *property = place.property != NULL ? place.property : "";
	int len = (int)(payload.len - CIPHER_OVERHEAD_BYTES), n;
	uint8_t *text = payload.bytes + TEXT_AT, *tag = text + len;
	EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
	bool good = context != NULL &&
		    EVP_CipherInit_ex(context, EVP_aes_256_gcm(), NULL, key->bytes,
			    payload.bytes + NONCE_AT, encrypt) == 1 &&
		    authenticate(context, header, put_header(key, header)) &&
		    authenticate(context, place.path, strlen(place.path) + 1) &&
		    authenticate(context, property, strlen(property)) &&
		    EVP_CipherUpdate(context, text, &n, text, len) == 1 && n == len &&
		    (encrypt || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG,
					CIPHER_TAG_BYTES, tag) == 1);
	enum outcome outcome = good ? DONE : UNAVAILABLE;
	if (good && EVP_CipherFinal_ex(context, tag, &n) != 1)
		outcome = encrypt ? UNAVAILABLE : FORGED;
	else if (good && encrypt &&
		 EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, CIPHER_TAG_BYTES, tag) != 1)
		outcome = UNAVAILABLE;
	EVP_CIPHER_CTX_free(context);
	return outcome;
}

/* --- encrypting ------------------------------------------------------------------------------- */

static bool format(const struct keyring_key *key, struct payload payload, char **ret_text)
{
	char *text = malloc(HEADER_SIZE + base64_chars(payload.len));
	if (text == NULL)
		return false;
	EVP_EncodeBlock((uint8_t *)text + put_header(key, text), payload.bytes, (int)payload.len);
	*ret_text = text;
	return true;
}

bool cipher_encrypt(const struct keyring_key *key, struct cipher_place place,
	const struct clear_text *clear, char **ret_text, struct cipher_error *ret_error)
{
	if (clear->len > CIPHER_CLEAR_BYTES_MAX)
		return fail_at(ret_error, place, "encrypt", key->name, "it is larger than 1 MiB");
	size_t padded = (clear->len / CIPHER_BLOCK_BYTES + 1) * CIPHER_BLOCK_BYTES;
	struct payload payload = { .len = CIPHER_OVERHEAD_BYTES + padded };
	payload.bytes = calloc(payload.len, 1);
	if (payload.bytes == NULL)
		return cipher_fail_memory(ret_error);
	memcpy(payload.bytes, key->id, CIPHER_ID_BYTES);
	memcpy(payload.bytes + TEXT_AT, clear->p, clear->len);
	payload.bytes[TEXT_AT + clear->len] = PADDING_MARK;
	bool good;
	if (RAND_bytes(payload.bytes + NONCE_AT, CIPHER_NONCE_BYTES) != 1)
		good = fail_at(
			ret_error, place, "encrypt", key->name, "OpenSSL has no random bytes");
	else if (transform(key, place, true, payload) != DONE)
		good = fail_at(ret_error, place, "encrypt", key->name, BROKEN_OPENSSL);
	else
		good = format(key, payload, ret_text) || cipher_fail_memory(ret_error);
	payload_done(&payload);
	return good;
}

/* --- decrypting ------------------------------------------------------------------------------- */

/* Decodes into a payload that has space for it. The last group must be canonical, so that no two texts are one
 * value. */
static bool decode(const struct cipher_text *value, struct payload *payload)
{
	int chars = (int)(value->end - value->body);
	if (EVP_DecodeBlock(payload->bytes, (const uint8_t *)value->body, chars) != chars / 4 * 3)
		return false;
	size_t padding = (size_t)(value->end[-1] == '=') + (size_t)(value->end[-2] == '=');
	uint8_t last[sizeof "AAAA"];
	EVP_EncodeBlock(last, payload->bytes + payload->len - 3, (int)(3 - padding));
	payload->len -= padding;
	return memcmp(last, value->end - 4, 4) == 0 &&
	       (payload->len - CIPHER_OVERHEAD_BYTES) % CIPHER_BLOCK_BYTES == 0;
}

/* Returns why it cannot be decrypted, or NULL and the clear text's length. */
static const char *open_payload(const struct keyring_key *key, struct cipher_place place,
	struct payload payload, size_t *ret_len)
{
	if (key == NULL)
		return "the key ring does not have it; get the current key ring";
	if (memcmp(payload.bytes, key->id, CIPHER_ID_BYTES) != 0)
		return "the ring's key of that name is a different one; compare the ids in `pando key list`";
	enum outcome outcome = transform(key, place, false, payload);
	if (outcome == UNAVAILABLE)
		return BROKEN_OPENSSL;
	if (outcome == FORGED)
		return "the value was altered, or encrypted for another path or property; set it again, "
		       "or see `pando key rebind`";
	const uint8_t *text = payload.bytes + TEXT_AT;
	size_t len = payload.len - CIPHER_OVERHEAD_BYTES - 1;
	while (len % CIPHER_BLOCK_BYTES > 0 && text[len] == 0)
		len--;
	if (text[len] != PADDING_MARK)
		return "its padding is wrong; correct the program that encrypted it";
	if (place.property != NULL && memchr(text, 0, len) != NULL)
		return "a property cannot contain a NUL byte; set it again";
	*ret_len = len;
	return NULL;
}

bool cipher_decrypt(const struct keyring *ring, struct cipher_place place, const char *text,
	size_t len, struct clear_text *ret, struct cipher_error *ret_error)
{
	static const char malformed[] = "the value is malformed, as after an edit; set it again";
	static const char known[] = CIPHER_PREFIX CIPHER_VERSION;
	struct cipher_text value;
	*ret = (struct clear_text){ NULL, 0 };
	if (len < strlen(known) || memcmp(text, known, strlen(known)) != 0)
		return fail_at(ret_error, place, "decrypt", "",
			"the value's format is unknown to this release; upgrade, or set it again");
	if (!cipher_text_parse(text, text + len, &value) || value.end != text + len ||
		(size_t)(value.end - value.body) > base64_chars(PAYLOAD_BYTES_MAX))
		return fail_at(ret_error, place, "decrypt", value.key, malformed);
	struct payload payload = { .len = (size_t)(value.end - value.body) / 4 * 3 };
	payload.bytes = malloc(payload.len);
	if (payload.bytes == NULL)
		return cipher_fail_memory(ret_error);
	size_t clear_len = 0;
	const char *why = decode(&value, &payload) ? open_payload(keyring_find(ring, value.key),
							     place, payload, &clear_len)
						   : malformed;
	char *clear = why == NULL ? calloc(clear_len + 1, 1) : NULL;
	if (clear != NULL)
		*ret = (struct clear_text){ memcpy(clear, payload.bytes + TEXT_AT, clear_len),
			clear_len };
	payload_done(&payload);
	if (why != NULL)
		return fail_at(ret_error, place, "decrypt", value.key, why);
	return clear != NULL || cipher_fail_memory(ret_error);
}
