/* The HTTP threads: an acceptor, which also answers probes, and a worker for each shard, with its own instance of
 * each API (see http_server.h). They run from before the data is loaded, so that probes are answered during a long
 * start, and end before the I/O threads do. All calls do nothing if the configuration names no HTTP port. */
#ifndef PANDO_RUN_HTTP_H
#define PANDO_RUN_HTTP_H

#include <stdbool.h>

#include "schema/runtime/rt_err.h"

struct run;
struct run_http;

/* Opens the ports and starts the threads. 0, or PANDO_E... with text. */
int http_thread_start(struct run *r, struct rt_err *ret_err);
/* Whether there are workers, each of which needs a channel to its shard. */
bool http_uses_shards(const struct run *r);
/* Says that the node and the I/O threads run, and waits until the workers know. */
void http_thread_started(struct run *r);
/* Whether http_thread_started has been called. It is for use on the HTTP threads. */
bool http_has_started(const struct run *r);
/* Closes the ports and waits for the threads; also after a start that failed. */
void http_thread_stop(struct run *r);

#endif
