/* Replacing the CA of a setup directory. next-ca/ exists from the first step to the last. The functions return an exit
 * status, after a message unless it is OK, and can be repeated. Call setup_dir_write after them. */
#ifndef PANDO_SETUP_CA_H
#define PANDO_SETUP_CA_H

#include "tools/pando/lib/setup/setup_dir.h"

/* Adds a new CA to ca.crt, and makes it the one that signs. */
[[nodiscard]] int setup_ca_add(struct setup_dir *dir);

/* Leaves only that CA in ca.crt. Refuses while a host or the super user has a certificate from another. */
[[nodiscard]] int setup_ca_drop_old(struct setup_dir *dir);

/* After ca.crt has been replaced: retires ca.key and the super user's files if they belong to none of its CAs.
 * A retired key that does belong to one comes back. */
[[nodiscard]] int setup_ca_retire_foreign(struct setup_dir *dir);

#endif
