/* Moves a running ensemble to TLS. The functions return an exit status, after a message unless it is OK.
 *
 * S1  The settings say how far the move has come, and a step is taken only once the one before is installed on all
 *     members. So a run that was interrupted can be repeated, and members always understand each other. */
#ifndef PANDO_SETUP_SECURE_H
#define PANDO_SETUP_SECURE_H

#include "tools/pando/lib/setup/setup_dir.h"

/* Makes the members authenticate each other, and accept TLS from clients besides plain connections. It writes the
 * directory and runs its install script, once for each step. */
[[nodiscard]] int setup_secure(struct setup_dir *dir);

/* Changes the settings so that all ports need TLS. Call setup_dir_write next. */
[[nodiscard]] int setup_secure_close(struct setup_dir *dir);

#endif
