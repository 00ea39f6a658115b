/* The HTTP thread: daemon/net/http's server, its ports, and the modules that serve its routes. It runs
 * from before the data is loaded, so that probes are answered during a long start, and ends before
 * the I/O threads do. All calls do nothing if the configuration names no HTTP port. */
#ifndef PANDO_RUN_HTTP_H
#define PANDO_RUN_HTTP_H

#include "schema/runtime/rt_err.h"

struct run;
struct run_http;

/* Opens the ports and starts the thread. 0, or PANDO_E... with text. */
int http_thread_start(struct run *r, struct rt_err *ret_err);
/* Says that the node and the I/O threads run. */
void http_thread_started(struct run *r);
/* Closes the ports and waits for the thread; also after a start that failed. */
void http_thread_stop(struct run *r);

#endif
