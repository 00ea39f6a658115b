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
/* For api_set_secrets. */
struct api_secrets secrets_for_api(struct run_secrets *secrets);

#endif
