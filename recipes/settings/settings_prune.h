/* Pruning as part of a change. */
#ifndef PANDO_SETTINGS_PRUNE_H
#define PANDO_SETTINGS_PRUNE_H

#include <pando/settings.h>

/* Prunes by the limits stored under root, if there are any. As pando_settings_prune_async. */
int settings_prune_by_stored_limits(struct pando *c, const char *root, int timeout_ms,
	pando_settings_number_fn *done, void *arg);

#endif
