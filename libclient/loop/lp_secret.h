/* A credential in a file, which is read again for each login. */
#ifndef PANDO_LIBCLIENT_LP_SECRET_H
#define PANDO_LIBCLIENT_LP_SECRET_H

#include "common/pki/tls_files.h"

enum lp_secret_form { LP_PASSWORD, LP_IDENTITY /* as for pando_set_auth_file */ };

struct lp_secret {
	char *path;
	enum lp_secret_form form;
	char value[2 * TLS_PASSWORD_BYTES];  /* a password, or SCHEME:ID */
	char in_use[2 * TLS_PASSWORD_BYTES]; /* the SCHEME:ID that the session has; or empty */
	struct tls_error stale;              /* why the last read failed, or empty */
};

/* Reads the file for the first time. 0, PANDO_NO_MEMORY, or PANDO_INVALID with *ret_error. */
int lp_secret_new(const char *path, enum lp_secret_form form, struct lp_secret **ret,
	struct tls_error *ret_error);
/* Wipes and frees. NULL is fine. */
void lp_secret_free(struct lp_secret *secret);

/* The value that the file has now or, if it is unusable, had last. Valid until the next call. */
const char *lp_secret_refresh(struct lp_secret *secret);

#endif
