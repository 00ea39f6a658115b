/* The requests of the HTTP ports' recent callers, by address. Their connections to a shard mostly last for one request,
 * so a listing of connections would miss even the busiest. It would also miss the clients that a limit has
 * disconnected, so those are here too. */
#ifndef PANDO_SRV_CALLERS_H
#define PANDO_SRV_CALLERS_H

#include "daemon/core/server/srv.h"

#define SRV_CALLERS_MAX 32

/* Start with all zeros. */
struct srv_callers {
	struct srv_caller {
		struct srv_peer peer;
		uint64_t received, sent;
		int64_t stranger_until_ms; /* for the last that was not as srv_conn_info.admitted */
		int64_t until_ms;          /* for which it is listed */
		const char *refused_by;    /* as in srv_conn_info */
		int64_t refused_until_ms;
		bool is_http;
	} all[SRV_CALLERS_MAX];
};

/* Adds the counts of a connection that has closed. The address that has been idle for longest is evicted. */
void callers_add(
	struct srv_callers *callers, const struct srv_conn *c, bool is_admitted, int64_t now_ms);
/* Appends a line of cons for each address, with the port 0. */
void callers_list(const struct srv_callers *callers, int64_t now_ms, struct rt_buf *out);

#endif
