/* Which connections the driver has to write to, and in what order.
 *
 * A write costs a system call, however few events it carries. So a connection that has only events waits in a list of
 * its own, which the driver works off a few at a time between its other work. Replies then do not wait for a crowd of
 * watchers, and each watcher's events gather meanwhile, with no timer. A connection's own order cannot change, since it
 * has one buffer. */
#include "daemon/core/server/srv_int.h"

/* What may gather for one connection, and for all of a shard. Both are far below what would get a client evicted. */
#define GATHER_CONN_BYTES (64u << 10)
#define GATHER_BYTES (4u << 20)
/* A flush serves at least this share of the waiting watchers, so that none starves behind replies. */
#define WATCHERS_SHARE 32u

void conn_unmark_dirty(struct srv *s, struct srv_conn *c)
{
	rt_list_remove(&c->dirty);
	s->gathered.count -= c->gathered_bytes > 0;
	s->gathered.bytes -= c->gathered_bytes;
	c->gathered_bytes = 0;
}

void conn_mark_dirty(struct srv *s, struct srv_conn *c)
{
	if (c->gathered_bytes > 0)
		conn_unmark_dirty(s, c);
	if (!rt_list_empty(&c->dirty))
		return;
	if (!c->internal)
		rt_list_append(&s->dirty, &c->dirty);
	else
		rt_list_append(
			c == s->carrier.conn ? &s->carrier.dirty : &s->dirty_internal, &c->dirty);
}

void conn_mark_event(struct srv *s, struct srv_conn *c, size_t bytes)
{
	bool is_new = rt_list_empty(&c->dirty);
	if (c->internal || conn_output_bytes(c) > GATHER_CONN_BYTES ||
		(!is_new && c->gathered_bytes == 0)) {
		conn_mark_dirty(s, c);
		return;
	}
	if (is_new)
		rt_list_append(&s->gathered.conns, &c->dirty);
	s->gathered.count += is_new;
	s->gathered.bytes += bytes;
	c->gathered_bytes += (uint32_t)bytes;
}

struct srv_conn *srv_first_dirty(const struct srv *s)
{
	const struct rt_list *list = rt_list_empty(&s->dirty) ? &s->gathered.conns : &s->dirty;
	return rt_list_empty(list) ? NULL : rt_list_entry(list->next, struct srv_conn, dirty);
}

struct srv_conn *srv_next_dirty(struct srv *s)
{
	struct srv_conn *c = srv_first_dirty(s);
	if (c != NULL)
		conn_unmark_dirty(s, c);
	return c;
}

bool srv_has_replies(const struct srv *s) { return !rt_list_empty(&s->dirty); }

uint32_t srv_watchers_due(const struct srv *s, uint32_t least)
{
	if (s->gathered.count <= least)
		return least;
	if (pool_level(s->config.pool) != POOL_AMPLE)
		return SRV_ALL_WATCHERS;
	return s->gathered.count / WATCHERS_SHARE > least ? s->gathered.count / WATCHERS_SHARE
							  : least;
}

struct srv_conn *srv_next_due(struct srv *s, uint32_t *inout_watchers)
{
	if (!srv_has_replies(s) && *inout_watchers == 0 && s->gathered.bytes <= GATHER_BYTES)
		return NULL;
	*inout_watchers -= !srv_has_replies(s) && *inout_watchers > 0;
	return srv_next_dirty(s);
}
