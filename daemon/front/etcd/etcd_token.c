/* The tokens that Authenticate hands out.
 *
 * clientv3 uses one token for all members in turn, so a token is a credential with which each connection logs in. An
 * account's token is derived from its password (common/accounts/credentials.h). Any other login, such as the super
 * user's, is encrypted with the accounts' key. A signed identity would be shorter, but whoever has a backup could forge
 * it.  */
#include "daemon/front/etcd/etcd_codec.h"

#include <stdlib.h>
#include <strings.h>

#include "common/accounts/credentials.h"
#include "common/secrets/cipher.h"
#include "common/text/base64.h"
#include "schema/runtime/rt_auto.h"

#define PLAIN_PREFIX "pando."
#define SEALED_PREFIX "pando_sealed."
#define BEARER "Bearer "
#define KEY_NAME "token"
#define CIPHER_HEADER CIPHER_PREFIX CIPHER_VERSION KEY_NAME ":"

static const struct cipher_place place = { ACCOUNTS_PATH, NULL };

/* The caller wipes *ret. */
static void name_key(const struct accounts_key *key, struct keyring_key *ret)
{
	_Static_assert(sizeof ret->bytes == sizeof key->bytes, "both are keys for AES-256");
	*ret = (struct keyring_key){ .name = KEY_NAME };
	memcpy(ret->bytes, key->bytes, sizeof ret->bytes);
}

bool etcd_format_token(
	const struct rt_buf *credential, const struct accounts_key *key, struct rt_buf *out)
{
	if (key == NULL) {
		rt_buf_str(out, PLAIN_PREFIX);
		base64_encode(out, rt_slice_of(credential->p, credential->len));
		return true;
	}
	struct keyring_key named;
	struct cipher_error error;
	char *text = NULL;
	name_key(key, &named);
	bool good = cipher_encrypt(&named, place,
		&(struct clear_text){ (char *)credential->p, credential->len }, &text, &error);
	explicit_bzero(&named, sizeof named);
	if (good)
		rt_buf_fmt(out, SEALED_PREFIX "%s", text + strlen(CIPHER_HEADER));
	free(text);
	return good;
}

static bool unseal(struct rt_slice body, const struct accounts_key *key, struct rt_buf *out)
{
	struct keyring_key named;
	struct cipher_error error;
	struct clear_text clear;
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	rt_buf_str(&text, CIPHER_HEADER);
	rt_buf_slice(&text, body);
	name_key(key, &named);
	bool good = cipher_decrypt(&(struct keyring){ .keys = &named, .count = 1 }, place,
		(const char *)text.p, text.len, &clear, &error);
	explicit_bzero(&named, sizeof named);
	if (good)
		rt_buf_put(out, clear.p, clear.len);
	clear_text_done(&clear);
	return good;
}

static bool skip_prefix(struct rt_slice *inout, const char *prefix)
{
	size_t len = strlen(prefix);
	if (inout->len < len || strncasecmp((const char *)inout->p, prefix, len) != 0)
		return false;
	*inout = rt_slice_of(inout->p + len, inout->len - len);
	return true;
}

bool etcd_token_is_sealed(struct rt_slice token)
{
	(void)skip_prefix(&token, BEARER);
	return skip_prefix(&token, SEALED_PREFIX);
}

bool etcd_token_is_own(struct rt_slice token)
{
	(void)skip_prefix(&token, BEARER);
	return skip_prefix(&token, PLAIN_PREFIX) || skip_prefix(&token, SEALED_PREFIX) ||
	       skip_prefix(&token, CREDENTIAL_TOKEN_PREFIX);
}

bool etcd_parse_token(struct rt_slice token, const struct accounts_key *key, struct rt_buf *out)
{
	size_t begin = out->len;
	(void)skip_prefix(&token, BEARER);
	bool decoded = skip_prefix(&token, SEALED_PREFIX)
			       ? key != NULL && unseal(token, key, out)
			       : skip_prefix(&token, PLAIN_PREFIX) && base64_decode(out, token);
	return decoded && out->len > begin && memchr(out->p + begin, ':', out->len - begin) != NULL;
}
