/* What results are called, and the library itself. */
#include <string.h>

#include <openssl/evp.h>

#include "libclient/sync/sy_int.h"
#include "schema/errors_gen.h"

/* The names and texts of all results stand in schema/errors.def. */
const char *pando_text(int result)
{
	return result <= PANDO_UNKNOWN ? client_err_text(result) : zk_err_text(result);
}
const char *pando_name(int result)
{
	return result <= PANDO_UNKNOWN ? client_err_name(result) : zk_err_name(result);
}

static _Thread_local struct {
	int result;
	char text[LAST_ERROR_BYTES];
} last_error;

int pando_last_error(void) { return last_error.result; }

const char *pando_last_error_text(void)
{
	return last_error.text[0] != '\0' ? last_error.text : pando_text(last_error.result);
}

void pando_set_last_error(int result, const char *text)
{
	size_t len = text != NULL ? strnlen(text, sizeof last_error.text - 1) : 0;
	if (len > 0)
		memmove(last_error.text, text, len); /* it may be pando_last_error_text's */
	last_error.text[len] = '\0';
	last_error.result = result;
}

void *constructor_failed(const struct pando *c)
{
	int err = handle_check(c);
	pando_set_last_error(err != 0 ? err : PANDO_NO_MEMORY, c == NULL ? "the client is NULL" : NULL);
	return NULL;
}

#define TEXT(x) #x
#define TEXT_OF(x) TEXT(x)

const char *pando_version(void)
{
	return TEXT_OF(PANDO_VERSION_MAJOR) "." TEXT_OF(PANDO_VERSION_MINOR) "." TEXT_OF(
		PANDO_VERSION_PATCH);
}

void pando_set_allocator(const struct pando_allocator *allocator)
{
	static const struct pando_allocator plain = { malloc, realloc, free };
	cl_memory = allocator != NULL ? *allocator : plain;
}

int pando_digest_id(const char *user_password, char *ret_id, size_t size)
{
	enum { SHA1_BYTES = 20, BASE64_BYTES = 28 };
	const char *colon = user_password != NULL ? strchr(user_password, ':') : NULL;
	unsigned char digest[EVP_MAX_MD_SIZE];
	if (colon == NULL || ret_id == NULL)
		return PANDO_INVALID;
	size_t user = (size_t)(colon - user_password) + 1;
	if (size < user + BASE64_BYTES + 1)
		return PANDO_INVALID;
	if (EVP_Digest(user_password, strlen(user_password), digest, NULL, EVP_sha1(), NULL) != 1)
		return PANDO_SYSTEM;
	memcpy(ret_id, user_password, user);
	EVP_EncodeBlock((unsigned char *)ret_id + user, digest, SHA1_BYTES);
	return 0;
}
