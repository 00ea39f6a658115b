/* The hosts' own settings against ensemble.conf: what they override, and what a new host would lack. The functions
 * return an exit status, after a message unless it is OK. Call them before the hosts' files are rewritten. */
#ifndef PANDO_OWN_SETTINGS_H
#define PANDO_OWN_SETTINGS_H

#include "tools/pando/lib/setup/setup_dir.h"

/* Names the hosts that an edit of ensemble.conf does not reach, and fails if it reaches none. */
[[nodiscard]] int own_settings_check_edits(const struct setup_dir *dir);

/* Gives each new host the ports, addresses and TLS files that all others have as settings of their own. Fails if the
 * value does not follow from theirs, and leaves a pando.conf for the administrator to complete. */
[[nodiscard]] int own_settings_complete(struct setup_dir *dir);

#endif
