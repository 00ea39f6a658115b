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

static struct dirty_conns *dirty_of(struct srv *s, const struct srv_conn *c)
{
	return c->internal ? &s->dirty_internal : &s->dirty;
}

void dirty_init(struct dirty_conns *d)
{
	rt_list_init(&d->replies);
	rt_list_init(&d->watchers);
}

void conn_unmark_dirty(struct srv *s, struct srv_conn *c)
{
	struct dirty_conns *d = dirty_of(s, c);
	rt_list_remove(&c->dirty);
	d->watcher_count -= c->gathered_bytes > 0;
	d->gathered_bytes -= c->gathered_bytes;
	c->gathered_bytes = 0;
}

void conn_mark_dirty(struct srv *s, struct srv_conn *c)
{
	if (c->gathered_bytes > 0)
		conn_unmark_dirty(s, c);
	if (rt_list_empty(&c->dirty))
		rt_list_append(c == s->carrier.conn ? &s->carrier.dirty : &dirty_of(s, c)->replies,
			&c->dirty);
}

void conn_mark_event(struct srv *s, struct srv_conn *c)
{
	struct dirty_conns *d = dirty_of(s, c);
	bool is_new = rt_list_empty(&c->dirty);
	size_t bytes = conn_output_bytes(c);
	if (bytes > GATHER_CONN_BYTES || c == s->carrier.conn ||
		(!is_new && c->gathered_bytes == 0)) {
		conn_mark_dirty(s, c);
		return;
	}
	ASSERT(bytes > 0);
	if (is_new)
		rt_list_append(&d->watchers, &c->dirty);
	d->watcher_count += is_new;
	d->gathered_bytes = d->gathered_bytes - c->gathered_bytes + bytes;
	c->gathered_bytes = (uint32_t)bytes;
}

static struct srv_conn *first_of(const struct dirty_conns *d)
{
	const struct rt_list *list = rt_list_empty(&d->replies) ? &d->watchers : &d->replies;
	return rt_list_empty(list) ? NULL : rt_list_entry(list->next, struct srv_conn, dirty);
}

static struct srv_conn *take_due(struct srv *s, struct dirty_conns *d, uint32_t *inout_watchers)
{
	bool is_watcher = rt_list_empty(&d->replies);
	if (is_watcher && *inout_watchers == 0 && d->gathered_bytes <= GATHER_BYTES &&
		pool_level(s->config.pool) == POOL_AMPLE)
		return NULL;
	*inout_watchers -= is_watcher && *inout_watchers > 0;
	struct srv_conn *c = first_of(d);
	if (c != NULL)
		conn_unmark_dirty(s, c);
	return c;
}

struct srv_conn *srv_first_dirty(const struct srv *s) { return first_of(&s->dirty); }

struct srv_conn *srv_next_dirty(struct srv *s)
{
	return take_due(s, &s->dirty, &(uint32_t){ SRV_ALL_WATCHERS });
}

struct srv_conn *srv_next_due(struct srv *s, uint32_t *inout_watchers)
{
	return take_due(s, &s->dirty, inout_watchers);
}

struct srv_conn *srv_next_due_internal(struct srv *s, uint32_t *inout_watchers)
{
	return take_due(s, &s->dirty_internal, inout_watchers);
}

uint32_t srv_internal_watchers(const struct srv *s) { return s->dirty_internal.watcher_count; }

bool srv_has_replies(const struct srv *s)
{
	return !rt_list_empty(&s->dirty.replies) || !rt_list_empty(&s->dirty_internal.replies);
}

uint32_t srv_watchers_due(const struct srv *s, uint32_t least)
{
	uint32_t share =
		(s->dirty.watcher_count + s->dirty_internal.watcher_count) / WATCHERS_SHARE;
	return share > least ? share : least;
}
