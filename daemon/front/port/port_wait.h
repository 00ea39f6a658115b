/* An HTTP request that waits: for a slow shard, or as a blocking query of /v1's or Consul's.
 *
 * A query reads, sets a watch if it has nothing new to say, and sleeps. A change, its time limit or a stop of the
 * server wakes it. One of those that comes while it is not asleep is remembered, so it has one read under way at
 * most, and misses none of them. */
#ifndef PANDO_PORT_WAIT_H
#define PANDO_PORT_WAIT_H

#include <event2/event.h>
#include <event2/event_struct.h>

#include "daemon/net/http/http.h"

/* Part of its call's struct. */
struct port_wait {
	struct http_request *req;
	http_handler_fn *on_close;
	void (*resume)(void *call); /* NULL unless it sleeps */
	void *call;
	struct event timer;
	bool is_watched, is_blocking;
	bool is_over; /* the query has to be answered, whatever it finds */
};

/* on_close gets the call if its client goes away while it is watched. */
void port_wait_init(struct port_wait *wait, struct event_base *base, struct http_request *req,
	http_handler_fn *on_close, void *call);
/* Ends its sleep and its timer, without a callback. */
void port_wait_done(struct port_wait *wait);

/* Watches the client's connection. */
void port_wait_watch(struct port_wait *wait);
/* Starts to watch it after `ms`, which spares quick requests the cost. Slow ones must not outlive their clients, or the
 * limit on connections would not bound them. */
void port_wait_watch_after(struct port_wait *wait, int64_t ms);

/* Makes the request a watched blocking query, which times out after `ms`. Frees its body, as http_park does. */
void port_wait_block(struct port_wait *wait, int64_t ms);
/* Has `resume` called when the query is woken; at once if it is over. */
void port_wait_sleep(struct port_wait *wait, void (*resume)(void *call));
/* Wakes the query. Unless is_final is set, it may read and sleep again. */
void port_wait_wake(struct port_wait *wait, bool is_final);

#endif
