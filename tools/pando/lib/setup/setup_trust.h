/* Whom the members trust. The functions that return an exit status have printed a message unless it is OK.
 *
 * pando's revocations go into the members' trust store, because ssl.crlFile would refuse every CA that has no list.
 * That store is a file of pandod's own: clients cannot parse a ca.crt with a CRL in it, and people copy theirs over it.
 * A CA whose key is elsewhere keeps ca.crt as the store, since its agent may update that file on the hosts. */
#ifndef PANDO_SETUP_TRUST_H
#define PANDO_SETUP_TRUST_H

#include "tools/pando/lib/setup/crl_file.h"
#include "tools/pando/lib/setup/setup_dir.h"

#define SETUP_TRUST "pandod-trust.pem"

/* If the directory has revoked a certificate or could do so, changes each setting that has ca.crt for a trust store to
 * SETUP_TRUST. An ensemble that is as it was adopted changes only for a revocation. */
[[nodiscard]] int setup_trust_move_settings(struct setup_dir *dir, const struct crl_file *revoked);

/* Writes the host's ca.crt, and its SETUP_TRUST if it uses one. */
[[nodiscard]] int setup_trust_write(
	struct setup_dir *dir, const struct setup_host *host, const struct crl_file *revoked);

/* Whether these settings have SETUP_TRUST for a trust store. */
bool setup_trust_is_in(struct rt_slice settings);

/* Fails if a port of some member would read no file that carries the revocations. */
[[nodiscard]] int setup_trust_check_revocable(const struct setup_dir *dir);

#endif
