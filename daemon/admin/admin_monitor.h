/* The routes for monitoring: /metrics, /livez, /readyz and /commands. On the HTTP thread only.
 *
 * Most need figures from the I/O threads and the tree. However many requests come, one such
 * gathering is under way at a time, equal requests share it, and a pause follows that is three
 * times as long as it took. So HTTP clients cannot keep those threads or the tree's lock busy. */
#ifndef PANDO_ADMIN_MONITOR_H
#define PANDO_ADMIN_MONITOR_H

#include <stdatomic.h>

#include "daemon/admin/admin.h"
#include "daemon/net/http/http_server.h"

struct monitor;

/* What each shard adds to a gathering. */
typedef void monitor_part_fn(struct srv *shard, struct rt_buf *lines);

/* The running server, as the routes see it. All of it must outlive them. */
struct monitor_source {
	const struct run_conf *conf;
	struct audit_recorder audit;
	/* When the core's current iteration began; 0 between iterations. */
	const atomic_llong *iteration_began_us;
	atomic_ullong *refused, *would_refuse; /* requests, for lack of the monitor right */

	void *arg;
	/* Asks every shard for its figures and, unless part is NULL, up to line_bytes of the lines that `part` appends.
	 * Ends with a call of monitor_gathered. */
	void (*gather)(void *arg, monitor_part_fn *part, size_t line_bytes);
	/* Fills in a report. `gathered` may be true only inside monitor_gathered, with the tree locked. */
	void (*report)(void *arg, bool gathered, struct admin_report *ret);
	void (*status)(void *arg, struct node_status *ret);
	bool (*audit_unavailable)(void *arg);
	int64_t (*oldest_shard_us)(void *arg); /* see replica_oldest_shard_us */
	/* The identities of a caller that has a `login`, encoded in `out`. */
	struct rt_vec (*login_identities)(
		void *arg, const struct http_caller *caller, struct rt_buf *out);
	const struct state *(*lock_tree)(void *arg); /* for reading */
	void (*unlock_tree)(void *arg);
};

/* Adds the routes. */
struct monitor *monitor_new(const struct monitor_source *source, struct http_server *server);
/* Call it once the node and the I/O threads are running. */
void monitor_started(struct monitor *m);
/* Call it when every shard has answered a `gather`. */
void monitor_gathered(struct monitor *m);
/* Whether a gathering is under way, so that monitor_gathered is still to be called. */
bool monitor_busy(const struct monitor *m);
/* Finishes the requests that wait; after http_server_close. */
void monitor_stop(struct monitor *m);
/* The monitor must be stopped and not busy. NULL is fine. */
void monitor_free(struct monitor *m);

#endif
