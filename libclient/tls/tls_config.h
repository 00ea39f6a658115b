/* A client's TLS settings, with the OpenSSL context built from them. Thread-safe and reference-counted. */
#ifndef PANDO_LIBCLIENT_TLS_CONFIG_H
#define PANDO_LIBCLIENT_TLS_CONFIG_H

#include <openssl/types.h>

#include "common/pki/tls_error.h"
#include "pando/pando.h"

struct tls_config;

/* Copies the settings and loads their files. NULL on failure. */
struct tls_config *tls_config_new(const struct pando_tls *settings, struct tls_error *ret_error);

/* The same for the variables of pando_set_tls(3). Success with a NULL *ret means that they ask for no TLS. */
bool tls_config_from_environment(struct tls_config **ret, struct tls_error *ret_error);

/* Both accept NULL. */
struct tls_config *tls_config_ref(struct tls_config *config);
void tls_config_unref(struct tls_config *config);

/* Loads the files again if they have changed, unless another thread is at it. NULL is fine. */
void tls_config_reload(struct tls_config *config);
/* The same for a loop that must not hang. *inout_last is its previous reload or NULL, for file_task_free. */
struct file_task;
void tls_config_reload_bounded(struct tls_config *config, struct file_task **inout_last);

/* A client connection that will verify the server as `host`, for SSL_free; or NULL. If the last reload found the files
 * unusable, as in the middle of an update, the old ones stay in use and *ret_error says why; otherwise success leaves
 * it empty. */
SSL *tls_config_connection(
	struct tls_config *config, const char *host, struct tls_error *ret_error);

#endif
