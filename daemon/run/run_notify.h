/* What the server tells systemd: that it has started, and the line of `systemctl status`. Any thread may call these.
 * They do nothing unless a service manager listens. */
#ifndef PANDO_RUN_NOTIFY_H
#define PANDO_RUN_NOTIFY_H

#include <stdbool.h>

#include "daemon/core/node/node.h"

/* Call it before any other thread starts. */
void notify_init(void);
/* The data are about to be loaded, which the unit's start timeout must not cut short. */
void notify_loading(void);
/* The data are loaded and the ports listen. There need be no quorum, or the first host would wait for the others. */
void notify_ready(void);
/* The server's role, or why it does not serve. It sends only changes, and does not wait for the manager. */
void notify_status(const struct node_status *status);
/* How the last reload of the TLS files ended. */
void notify_reloaded(bool succeeded);

#endif
