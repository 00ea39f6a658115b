/* Revocation in a setup directory, or in a directory that has only a CA. Functions that return an exit status have
 * printed a message unless it is OK.
 *
 * R1  crl.pem is written first, and all else follows from it, so the next run finishes one that was interrupted.
 * R2  No certificate with a revoked key stays where it would be renewed or installed. */
#ifndef PANDO_SETUP_REVOKED_H
#define PANDO_SETUP_REVOKED_H

#include "tools/pando/lib/setup/crl_file.h"
#include "tools/pando/lib/setup/setup_dir.h"

/* Reads crl.pem, and whatever the hosts' trust stores know besides. Call crl_file_done even after a failure. */
[[nodiscard]] int setup_revoked_load(const struct setup_dir *dir, struct crl_file *ret);

/* Saves the list if it has changed. */
[[nodiscard]] int setup_revoked_save(struct setup_dir *dir, const struct crl_file *list);

/* Saves it too, and retires the certificates and keys that it revokes. */
[[nodiscard]] int setup_revoked_apply(struct setup_dir *dir, struct crl_file *list);

/* pando cert revoke. */
[[nodiscard]] int cert_revoke(struct app *a, const struct call *c);

#endif
