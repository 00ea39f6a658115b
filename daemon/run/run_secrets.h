/* The key ring of httpKeyring, and what else /v1/config has to know before it decrypts. */
#ifndef PANDO_RUN_SECRETS_H
#define PANDO_RUN_SECRETS_H

#include <pthread.h>

#include "common/secrets/keyring.h"
#include "daemon/conf/conf.h"
#include "daemon/front/v1/api.h"

struct run;

struct run_secrets {
	struct run *run;       /* set by its owner, after secrets_open */
	pthread_mutex_t mutex; /* guards the rest */
	struct keyring ring;   /* empty if none is configured */
	bool is_stale;         /* its file has become unusable, which has been logged */
};

/* Reads the key ring, if there is one. 0, or PANDO_EINVAL. */
int secrets_open(const struct run_conf *conf, struct run_secrets *ret, struct rt_err *ret_err);
/* Overwrites the keys. A zeroed struct is fine. */
void secrets_close(struct run_secrets *secrets);
/* A caller's identities, encoded in `out`, from those that whoAmI has shown and the credentials that it has accepted.
 * whoAmI leaves out the hash of a digest identity, which is all that tells it from a made-up one. */
struct rt_vec run_full_identities(const struct run_conf *conf, struct rt_vec shown,
	struct rt_slice basic, struct rt_buf *out);
/* For api_set_secrets. */
struct api_secrets secrets_for_api(struct run_secrets *secrets);

#endif
