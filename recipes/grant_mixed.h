/* A holder's watch for contenders that have another kind of name (enum rc_family). They do not see the
 * holder, and may arrive at any time behind it, where it would not look otherwise. */
#ifndef PANDO_GRANT_MIXED_H
#define PANDO_GRANT_MIXED_H

#include "recipes/grant_int.h"

/* Reports the contender with this name if it may ignore the grant's node `own`, and none has been reported since the
 * grant was asked for. Without a function from pando_grant_on_mixed, it goes to the log. If it is kazoo's, a container
 * is made persistent. NULL is fine. */
void grant_mixed_check(struct pando_grant *g, const struct rc_claim *own, const char *name);
/* Watches the queue until grant_mixed_stop or a report, if there is such a function. A failure only ends the watch. */
void grant_mixed_start(struct pando_grant *g, const struct rc_claim *own);
void grant_mixed_stop(struct pando_grant *g);

#endif
