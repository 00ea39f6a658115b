/* Replaces lp_cyrus.c in a build without Cyrus SASL, where no credentials can be set. */
#include "libclient/loop/lp_sasl.h"

bool lp_sasl_is_built(void) { return false; }

bool lp_mechanism_step(struct lp_mechanism **inout, const struct lp_credentials *credentials,
	struct rt_slice challenge, struct lp_outcome *ret, char error[LP_ERROR_BYTES])
{
	UNREACHABLE("there are no credentials");
}

void lp_mechanism_free(struct lp_mechanism *mechanism) { ASSERT(mechanism == NULL); }
