/* Where and for whom /v1/config decrypts secrets. */
#ifndef PANDO_API_DECRYPT_H
#define PANDO_API_DECRYPT_H

#include "daemon/net/http/http.h"

/* Whether a configuration's root is one of the listed paths or below one. The list may be NULL. */
bool decrypt_covers(const char *roots, const char *root);

enum decrypt_verdict {
	DECRYPT_NEEDS_HTTPS,
	DECRYPT_NEEDS_LOGIN,
	DECRYPT_IF_GRANTED,
};
/* Decides whether a caller who may read the layers can have their secrets decrypted. */
enum decrypt_verdict decrypt_authorize(const struct http_caller *caller);
/* The error for one of the first two verdicts. */
struct http_error decrypt_refusal(enum decrypt_verdict verdict);

#endif
