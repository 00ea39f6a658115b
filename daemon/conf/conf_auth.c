/* The keys that say how clients log in, taken together. */
#include "daemon/conf/conf_int.h"

bool run_conf_has_super_user(const struct run_conf *conf)
{
	return conf->super_digest != NULL || conf->x509_super_user != NULL;
}
