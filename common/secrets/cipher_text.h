/* Recognising encrypted values, which needs no key. pando-key(1) specifies their form:
 *
 *     {cipher}pando:1:KEY:BASE64
 *
 * A secret is either all of a node's data, or all of a property's value in a layer. */
#ifndef PANDO_LAYERS_CIPHER_TEXT_H
#define PANDO_LAYERS_CIPHER_TEXT_H

#include <stdbool.h>
#include <stddef.h>
#include <string.h>

#define CIPHER_MARK "{cipher}" /* Spring's values have it too */
#define CIPHER_PREFIX CIPHER_MARK "pando:"
#define CIPHER_VERSION "1:"

enum {
	/* A name is shorter than a key's digits, so that no key is ever quoted as a name. */
	CIPHER_NAME_MAX = 32,
	CIPHER_ID_BYTES = 4,
	CIPHER_NONCE_BYTES = 12,
	CIPHER_TAG_BYTES = 16,
	/* A clear text is padded to a multiple of this, which hides its exact length. */
	CIPHER_BLOCK_BYTES = 32,
	CIPHER_OVERHEAD_BYTES = CIPHER_ID_BYTES + CIPHER_NONCE_BYTES + CIPHER_TAG_BYTES,
	CIPHER_LABEL_SIZE = 64,
};

/* A value in the known form, within a text. */
struct cipher_text {
	const char *start, *body, *end; /* the body is the base64 */
	char key[CIPHER_NAME_MAX + 1];
};

/* Whether the text claims to be one of pando's encrypted values. It may still be malformed. False for NULL. */
static inline bool cipher_is_secret(const char *text, size_t len)
{
	return text != NULL && len >= strlen(CIPHER_PREFIX) &&
	       memcmp(text, CIPHER_PREFIX, strlen(CIPHER_PREFIX)) == 0;
}

/* Whether these characters can name a key. */
bool cipher_name_ok(const char *name, size_t len);

/* Whether the path's last two names begin with `middle`, such as "/layers/". */
static inline bool cipher_path_has_root(
	const char *path, size_t len, const char *middle, size_t *ret_root_len)
{
	const char *name = len > 0 ? memrchr(path, '/', len) : NULL;
	const char *parent = name != NULL ? memrchr(path, '/', (size_t)(name - path)) : NULL;
	if (parent == NULL || len - (size_t)(parent - path) < strlen(middle) ||
		memcmp(parent, middle, strlen(middle)) != 0)
		return false;
	*ret_root_len = (size_t)(parent - path);
	return true;
}

/* Whether the path has the form ROOT/layers/NAME, and whether it has the form ROOT/history/change-N. If so,
 * *ret_root_len is set. */
static inline bool cipher_path_is_layer(const char *path, size_t len, size_t *ret_root_len)
{
	return cipher_path_has_root(path, len, "/layers/", ret_root_len);
}

static inline bool cipher_path_is_record(const char *path, size_t len, size_t *ret_root_len)
{
	return cipher_path_has_root(path, len, "/history/change-", ret_root_len);
}

/* Reads the value at the start of the text. False if there is none; ret->key is then empty unless it was legible. */
bool cipher_text_parse(const char *text, const char *end, struct cipher_text *ret);
/* Finds the first value in the text. */
bool cipher_text_find(const char *text, const char *end, struct cipher_text *ret);
/* What people are shown in its place, such as "(secret Ab3dE6, key prod)". It differs between two encryptions. */
void cipher_text_label(const struct cipher_text *value, char ret[CIPHER_LABEL_SIZE]);
/* Whether two texts have the same values, in the same order. */
bool cipher_same_secrets(const char *a, size_t a_len, const char *b, size_t b_len);

#endif
