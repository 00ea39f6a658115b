/* Many clients retry a refused request without a word, so the server's log has to show it. */
#ifndef PANDO_PORT_LOG_H
#define PANDO_PORT_LOG_H

#include "schema/runtime/rt_buf.h"

/* Logs that a request to that API was refused, at most once a second on each thread. `what` and `why` may come from
 * the client, and are shortened and quoted. They must contain no value or credential. */
void port_log_refusal(const char *client, const char *api, struct rt_slice what, const char *why);

#endif
