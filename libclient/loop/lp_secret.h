/* A credential in a file, which is read again for each login. A thread does that, since a mount may hang, and the
 * loop has a session to keep. */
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
	struct file_task *reading;           /* not taken yet, or NULL */
};

/* Reads the file for the first time. 0, PANDO_NO_MEMORY, or PANDO_INVALID with *ret_error. */
int lp_secret_new(const char *path, enum lp_secret_form form, struct lp_secret **ret,
	struct tls_error *ret_error);
/* Wipes and frees. NULL is fine. */
void lp_secret_free(struct lp_secret *secret);

/* The value that the file has now or, if it is unusable or hangs, had last. It waits briefly for the read, but only
 * once for each hang. Valid until the next call of this function or the next. */
const char *lp_secret_refresh(struct lp_secret *secret);
/* The value from the last read that has ended. It starts the next, and never waits. */
const char *lp_secret_poll(struct lp_secret *secret);

#endif
