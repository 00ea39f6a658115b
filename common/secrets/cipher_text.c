#include "common/secrets/cipher_text.h"

#include <stdio.h>
#include <string.h>

enum { BODY_CHARS_MIN = (CIPHER_OVERHEAD_BYTES + CIPHER_BLOCK_BYTES + 2) / 3 * 4 };

static bool is_alphanumeric(char c)
{
	return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
}

static bool starts_with(const char *text, size_t len, const char *prefix)
{
	return len >= strlen(prefix) && memcmp(text, prefix, strlen(prefix)) == 0;
}

bool cipher_name_ok(const char *name, size_t len)
{
	bool good = len > 0 && len <= CIPHER_NAME_MAX && is_alphanumeric(name[0]);
	for (size_t i = 1; good && i < len; i++)
		good = is_alphanumeric(name[i]) || name[i] == '.' || name[i] == '_' ||
		       name[i] == '-';
	return good;
}

bool cipher_text_parse(const char *text, const char *end, struct cipher_text *ret)
{
	*ret = (struct cipher_text){ .start = text };
	if (!starts_with(text, (size_t)(end - text), CIPHER_PREFIX CIPHER_VERSION))
		return false;
	const char *name = text + strlen(CIPHER_PREFIX CIPHER_VERSION), *at = name;
	while (at < end && *at != ':' && at - name < CIPHER_NAME_MAX)
		at++;
	if (at == end || *at != ':' || !cipher_name_ok(name, (size_t)(at - name)))
		return false;
	memcpy(ret->key, name, (size_t)(at - name));
	ret->body = ++at;
	while (at < end && (is_alphanumeric(*at) || *at == '+' || *at == '/'))
		at++;
	for (int padding = 0; padding < 2 && at < end && *at == '='; padding++)
		at++;
	ret->end = at;
	return at - ret->body >= BODY_CHARS_MIN && (at - ret->body) % 4 == 0;
}

bool cipher_text_find(const char *text, const char *end, struct cipher_text *ret)
{
	while (text != end && (text = memmem(text, (size_t)(end - text), CIPHER_PREFIX,
				       strlen(CIPHER_PREFIX))) != NULL)
		if (cipher_text_parse(text++, end, ret))
			return true;
	return false;
}

void cipher_text_label(const struct cipher_text *value, char ret[CIPHER_LABEL_SIZE])
{
	enum { NONCE_AT = 6 }; /* the first character that has no bit of the key's id */
	(void)snprintf(ret, CIPHER_LABEL_SIZE, "(secret %.6s, key %s)", value->body + NONCE_AT,
		value->key);
}

bool cipher_same_secrets(const char *a, size_t a_len, const char *b, size_t b_len)
{
	struct cipher_text x = { .end = a }, y = { .end = b };
	for (;;) {
		bool in_a = a_len > 0 && cipher_text_find(x.end, a + a_len, &x);
		bool in_b = b_len > 0 && cipher_text_find(y.end, b + b_len, &y);
		if (!in_a || !in_b)
			return in_a == in_b;
		if (x.end - x.start != y.end - y.start ||
			memcmp(x.start, y.start, (size_t)(x.end - x.start)) != 0)
			return false;
	}
}
