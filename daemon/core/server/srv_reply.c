/* Frames to clients, and the buffers that they are collected in. */
#include "daemon/core/server/srv_int.h"

#include "schema/runtime/rt_mem.h"

#define SPARE_BYTES                                                                                \
	1024u /* after a large reply, so that a ping or an event does not double the buffer */

void out_reserve_buffer(struct srv *s, struct rt_buf *b)
{
	if (b->p != NULL)
		return;
	b->p = s->pool_count > 0 ? s->pool[--s->pool_count] : rt_alloc(POOL_BUFFER_BYTES);
	b->cap = POOL_BUFFER_BYTES;
	b->len = 0;
}

void out_grow_buffer(struct rt_buf *b, size_t cap)
{
	ASSERT(!b->is_borrowed);
	if (cap <= b->cap || cap > b->max)
		return;
	b->p = rt_realloc(b->p, cap);
	b->cap = cap;
}

/* An empty buffer goes back, so that idle connections hold none. */
void out_release_buffer(struct srv *s, struct rt_buf *b)
{
	if (b->p == NULL)
		return;
	if (b->cap == POOL_BUFFER_BYTES && s->pool_count < POOL_BUFFERS) {
		s->pool[s->pool_count++] = b->p;
		*b = (struct rt_buf){ .max = b->max };
	} else {
		rt_buf_done(b);
	}
}

size_t out_max_bytes(const struct srv *s)
{
	return (size_t)s->config.reply_bytes + s->config.unread_bytes + (1u << 20);
}

void out_admit_result(struct srv_conn *c, size_t body_bytes)
{
	size_t bytes = 4 + WIRE_REPLY_HEADER_BYTES + body_bytes;
	if (c->out.len + bytes > c->out.max)
		c->out.max += bytes;
}

void reply_close_unread(struct srv *s, struct srv_conn *c)
{
	s->stats.unread_closed++;
	conn_notice(s, c,
		"connection closed: client is not reading its replies; unread bytes",
		(int64_t)conn_output_bytes(c), NOTICE_WARN);
	conn_cut(s, c);
}

struct rt_writer reply_begin(
	struct srv *s, struct srv_conn *c, int32_t xid, int64_t zxid, int32_t err, size_t room)
{
	size_t frame = WIRE_REPLY_HEADER_BYTES + room;
	size_t old_cap = c->out.len > 0 ? c->out.cap : 0;
	out_reserve_buffer(s, &c->out);
	if (frame > c->out.cap) /* rounded up, it would take more of the pool than was admitted */
		out_grow_buffer(&c->out, c->out.len + 4 + frame + SPARE_BYTES);
	uint8_t *p = rt_buf_grow(&c->out, 4 + frame);
	if (p == NULL) {
		reply_close_unread(s, c);
		return (struct rt_writer){ .full = true };
	}
	rt_store32(p, (uint32_t)frame);
	c->out_frame_at = (size_t)(p - c->out.p);
	struct rt_writer w = rt_writer_of(p + 4, frame);
	wire_reply_header_encode(
		&w, &(struct wire_reply_header){ .xid = xid, .zxid = zxid, .err = err });
	c->stats.sent++;
	s->stats.sent++;
	c->stats.last_zxid = zxid;
	s->turn_bytes += 4 + frame;
	if (xid == WIRE_XID_NOTIFICATION || xid == WIRE_XID_KEYS_NOTICE)
		c->memory.event_bytes += 4 + frame;
	if (c->out.cap != old_cap)
		conn_weigh(s, c);
	if (xid == WIRE_XID_NOTIFICATION || xid == WIRE_XID_KEYS_NOTICE)
		conn_mark_event(s, c);
	else
		conn_mark_dirty(s, c);
	return w;
}

void reply_error(struct srv *s, struct srv_conn *c, int32_t xid, int32_t op, int32_t err)
{
	if (err == ZK_NO_AUTH)
		conn_audit_no_auth(s, c, op);
	reply_begin(s, c, xid, s->zxid, err, 0);
	c->stats.last_xid = xid;
	c->stats.last_op = op;
	if (c->watches.too_large && conn_is_plain(c))
		conn_end_for_watches(s, c);
}

void reply_too_long(
	struct srv *s, struct srv_conn *c, const struct wire_request_header *h, size_t bytes)
{
	conn_notice(s, c,
		bytes < s->config.reply_bytes
			? "multiRead refused: reply is too long for memoryBudgetBytes; bytes"
			: "listing refused: reply is longer than maxReplyBytes; bytes",
		(int64_t)bytes, NOTICE_WARN);
	s->stats.replies_refused++;
	c->refused_by = bytes < s->config.reply_bytes ? "memoryBudgetBytes" : "maxReplyBytes";
	reply_error(s, c, h->xid, h->op, ZK_SYSTEM_ERROR);
}

/* ZooKeeper's C client before 3.5 takes an event's zxid as the last one it has seen. If its connection
 * broke between two events of one zxid, it would never ask for the second. Its handshake has no
 * readOnly byte, which came with the release that stopped this. */
static bool gets_event_zxid(const struct srv *s, const struct srv_conn *c)
{
	return c->extended || c->internal || (c->handshake.with_read_only && !s->config.hide_event_zxid);
}

void reply_event(struct srv *s, struct srv_conn *c, const struct event *e)
{
	struct wire_watcher_event ev = { .type = e->type, .state = 3, .path = e->path };
	size_t bytes = wire_watcher_event_size(&ev);
	/* thousands may be told this and nothing else: a buffer of the pool's for each would be megabytes */
	if (c->out.p == NULL)
		(void)rt_buf_reserve(&c->out, 4 + WIRE_REPLY_HEADER_BYTES + bytes);
	struct rt_writer w = reply_begin(
		s, c, WIRE_XID_NOTIFICATION, gets_event_zxid(s, c) ? e->zxid : -1, 0, bytes);
	wire_watcher_event_encode(&w, &ev);
	s->told_bytes += bytes;
	s->event_bytes += bytes;
	s->stats.events++;
}
