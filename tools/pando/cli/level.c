#include "tools/pando/cli/level.h"

bool level_warn_below_8(struct app *a, const char *consequence)
{
	/* Only pandod has PANDO_EXACTLY_ONCE, and it announces PANDO_AMEND from feature version 8 on. */
	unsigned features = pando_features(a->main.client);
	if ((features & PANDO_EXACTLY_ONCE) == 0 || (features & PANDO_AMEND) != 0)
		return false;
	app_warn(a,
		"the ensemble is below feature version 8, so %s. To raise the version, " LEVEL_REMEDY,
		consequence);
	return true;
}

bool level_is_8(struct app *a)
{
	return (pando_features(a->main.client) & (PANDO_AMEND | PANDO_ROLE_RANGES)) == PANDO_AMEND;
}
