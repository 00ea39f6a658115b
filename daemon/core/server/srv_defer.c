/* Deferred reads: they let a connection's writes share an fsync although there are reads between them.
 *
 * The threads of a service share one connection, so its reads and writes alternate. Suppose that it sends
 *
 *     set /a 1,   get /a,   set /a 2
 *
 * The get must return 1. The simple way is to wait for the first set, answer the get, and only then propose the second
 * set. That costs one fsync for each write, however many threads there are. But if both sets are proposed at once, they
 * are applied in one batch, and the tree says 2 before the shard (the connection's I/O thread) can look at it.
 *
 * So the get is deferred: it moves from the input to a queue, and the second set is proposed at once, with a copy of
 * the get attached. Say that this set gets zxid z. Just before it applies z, the core thread captures what the get
 * finds (state_capture.h), and puts that into the change feed, which the shard reads in order. When the shard reaches
 * the capture, it has sent every event and reply up to z - 1 and none of z, and checks access as of z - 1. It
 * answers the get with 1, and sets the get's watch. The client cannot tell this from the simple way.
 *
 * The capture is not always needed. If the first set has been answered and z has not been applied yet, the shard
 * answers the get from the tree. That is safe because a shard drains the feed whenever it locks the tree: had z been
 * applied, the shard would have found the capture there, and answered the get already. A large reply from the tree may
 * have to wait for memory, or be built in slices; the connection is then "stalled". A reply from a capture never waits,
 * since that would block apply.
 *
 * A ping, a sync or a request about watches can stand where the get does, and gets an empty capture. A sync is answered
 * when z is applied, at the latest. The second set was proposed after the sync arrived, so z comes after every write
 * that was committed before the sync.
 *
 * D1  The queue is in the order of arrival. Each write in flight counts the requests that are attached to it (`reads`).
 *     The last ones in the queue have no later write yet, and are counted in `unattached`.
 * D2  Nothing is answered ahead of the queue. While it is not empty, the connection only proposes writes. Any other
 *     request joins the queue or, if it cannot be deferred, stays in the input.
 * D3  No request is forgotten. When the head of the queue no longer waits for a write, its connection is in one of the
 *     shard's work lists (deferred.due; deferred.syncing for a sync), or has output to send first, or is stalled.
 * D4  A stalled connection serves only the read at the head of its queue. So no other request can take the memory that
 *     the pool grants to that read, or disturb its half-built listing. The read goes on when the memory is granted, the
 *     client has taken earlier output, the listing is finished, or its next slice is due (deferred.sliced). */
#include "daemon/core/server/srv_copies.h"
#include "daemon/core/server/srv_int.h"

#include "daemon/base/minmax.h"
#include "schema/runtime/rt_mem.h"

/* What a listing is expected to grow by through other connections' writes. */
#define LISTING_GROWTH_BYTES (32u << 10)

struct deferred_read {
	struct rt_list link;
	struct wire_request_header header;
	struct deferred_load load;
	uint64_t barrier; /* of a sync; otherwise 0 */
	int64_t since_ms;
	uint32_t input_us;
	uint32_t body_bytes;
	uint8_t body[] __attribute__((counted_by(body_bytes)));
};

static struct deferred_read *read_of(const struct rt_list *link)
{
	return rt_list_entry((uintptr_t)link, struct deferred_read, link);
}

/* The count of those that no write in flight precedes (D1). */
static uint32_t *foremost_of(struct srv_conn *c)
{
	return c->writes.count > 0 ? &c->writes.ring[c->writes.first].reads
				   : &c->deferred.unattached;
}

static bool awaits_barrier(const struct srv *s, const struct srv_conn *c)
{
	return read_of(c->deferred.queue.next)->barrier > s->barrier_passed;
}

/* D3 */
void defer_schedule(struct srv *s, struct srv_conn *c)
{
	rt_list_remove(&c->deferred.link);
	if (!conn_has_deferred(c) || *foremost_of(c) == 0)
		return;
	bool is_listed = c->listing != NULL && listing_is_complete(c);
	if (!c->deferred.is_stalled)
		rt_list_append(awaits_barrier(s, c) ? &s->deferred.syncing : &s->deferred.due,
			&c->deferred.link);
	else if (!conn_awaits_memory(c) && !is_listed) /* D4 */
		rt_list_append(&s->deferred.sliced, &c->deferred.link);
}

void defer_barrier_passed(struct srv *s)
{
	rt_list_each (&s->deferred.syncing, link, next) {
		struct srv_conn *c = rt_list_entry(link, struct srv_conn, deferred.link);
		if (!awaits_barrier(s, c))
			defer_schedule(s, c);
	}
}

/* ---- Deferring ---- */

static bool can_defer(const struct srv *s, struct srv_conn *c, int32_t op, struct rt_slice body)
{
	/* Others may be refused requests at once, which would overtake the queue. */
	if (c->internal || c->read_only || s->config.inspect || auth_is_missing(s, c, WIRE_OP_SYNC))
		return false;
	if (op == WIRE_OP_PING)
		return !ping_ends_connection(c, body);
	return op == WIRE_OP_SYNC || op_def(op)->route == OP_ROUTE_WATCH ||
	       (state_can_capture(op) && !copies_need_view(op, body));
}

/* A name is shorter than the write that creates it, so a connection's own writes cannot make a capture fail.
 * Captures are taken and answered ahead of everybody else, so in a busy shard a connection gets only what one turn at
 * the tree would give it. */
static bool has_room(const struct srv *s, const struct srv_conn *c, struct deferred_load more)
{
	const struct deferred_load *load = &c->deferred.load;
	uint64_t bytes = load->bytes + more.bytes;
	return load->nodes + more.nodes <= LIMIT_DEFERRED_NODES && bytes <= LIMIT_DEFERRED_BYTES &&
	       load->growth_bytes + more.growth_bytes <= CAPTURE_BYTES_MAX / 2 &&
	       (bytes <= LIMIT_TURN_REPLY_BYTES || s->deferred.bytes < LIMIT_DEFERRED_BYTES_ALL) &&
	       (bytes <= POOL_SMALL_BYTES || pool_level(s->config.pool) == POOL_AMPLE);
}

static void enqueue(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_slice body, struct deferred_load load)
{
	struct deferred_read *read = rt_alloc(sizeof *read + body.len);
	*read = (struct deferred_read){ .header = *h,
		.load = load,
		.barrier = h->op == WIRE_OP_SYNC ? sync_next_barrier(s) : 0,
		.since_ms = s->now_ms,
		.input_us = c->input_us,
		.body_bytes = body.len };
	memcpy(read->body, body.p, body.len);
	rt_list_append(&c->deferred.queue, &read->link);

	s->deferred.bytes += load.bytes;
	c->deferred.load.nodes += load.nodes;
	c->deferred.load.bytes += load.bytes;
	c->deferred.load.growth_bytes += load.growth_bytes;
	c->deferred.unattached++;
	if (rt_list_empty(&c->deferred.link))
		defer_schedule(s, c);
}

/* The tree lacks the connection's writes in flight, and each read may find the largest of them. */
static uint64_t own_growth_bytes(
	const struct srv_conn *c, int32_t op, const struct capture_cost *cost)
{
	uint64_t largest = min_u64(c->writes.largest_bytes, c->writes.bytes);
	return op == WIRE_OP_GET_ACL ? largest
				     : cost->values * min_u64(largest, BLOCK_PINNABLE_BYTES);
}

/* While apply waits for the shards, deferring more would save no fsync. It would only put more large replies ahead of
 * other clients' writes in the log. A paused connection still goes on when one of its writes is answered. */
static bool must_pause(struct srv *s, struct srv_conn *c)
{
	if (!s->given.feed_is_full || c->deferred.load.bytes <= LIMIT_TURN_REPLY_BYTES)
		return false;
	rt_list_remove(&c->deferred.pause);
	rt_list_append(&s->deferred.paused, &c->deferred.pause);
	return true;
}

void defer_resume(struct srv *s)
{
	while (!s->given.feed_is_full && !rt_list_empty(&s->deferred.paused)) {
		struct srv_conn *c =
			rt_list_entry(s->deferred.paused.next, struct srv_conn, deferred.pause);
		rt_list_remove(&c->deferred.pause);
		conn_mark_ready(s, c);
	}
}

enum served defer_request(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_slice body, const struct state *view)
{
	struct deferred_load load = { .nodes = 1,
		.bytes = sizeof(struct deferred_read) + 2 * (uint64_t)body.len };
	if (c->deferred.is_too_costly || !can_defer(s, c, h->op, body) || !has_room(s, c, load) ||
		must_pause(s, c))
		return WAIT_WRITES;
	bool captures = state_can_capture(h->op);
	if (view == NULL && (captures || !s->policy_known))
		return WAIT_VIEW;

	if (captures) {
		struct capture_cost cost;
		bool is_priced = state_capture_cost(view, h->op, body, LIMIT_PAGE_BYTES, &cost);
		s->turn_reads++;
		s->turn_bytes += cost.copied_bytes;
		load.nodes = cost.nodes;
		load.bytes +=
			cost.copied_bytes + cost.shared_bytes + own_growth_bytes(c, h->op, &cost);
		load.growth_bytes = cost.listings * (LISTING_GROWTH_BYTES + c->writes.bytes);
		if (!is_priced || !has_room(s, c, load)) {
			c->deferred.is_too_costly = !is_priced ||
						    cost.copied_bytes > POOL_SMALL_BYTES;
			return WAIT_WRITES;
		}
	}
	enqueue(s, c, h, body, load);
	return SERVED;
}

uint32_t defer_attach(struct srv *s, struct srv_conn *c, size_t proposal_at)
{
	uint32_t count = c->deferred.unattached;
	const struct rt_list *link = &c->deferred.queue;
	for (uint32_t i = 0; i < count; i++)
		link = link->prev;
	for (; link != &c->deferred.queue; link = link->next) {
		const struct deferred_read *read = read_of(link);
		struct rt_slice body = rt_slice_of(read->body, read->body_bytes);
		struct rt_writer w = proposals_add_reads(
			&s->proposals, proposal_at, 4 + (uint32_t)rt_slice_size(body));
		rt_put_i32(&w, read->header.op);
		rt_put_slice(&w, body);
	}
	c->deferred.unattached = 0;
	return count;
}

/* ---- Answering ---- */

static void drop_read(struct srv *s, struct srv_conn *c, struct deferred_read *read)
{
	rt_list_remove(&read->link);
	s->deferred.bytes -= read->load.bytes;
	c->deferred.load.nodes -= read->load.nodes;
	c->deferred.load.bytes -= read->load.bytes;
	c->deferred.load.growth_bytes -= read->load.growth_bytes;
	if (read != c->deferred.answering)
		rt_free(read);
}

void defer_discard(struct srv *s, struct srv_conn *c)
{
	rt_list_each (&c->deferred.queue, link, next)
		drop_read(s, c, read_of(link));
	rt_list_remove(&c->deferred.link);
	rt_list_remove(&c->deferred.pause);
	c->deferred.is_stalled = false;
	c->deferred.unattached = 0;
}

bool defer_current_request(const struct srv_conn *c, int32_t *ret_op, struct rt_reader *ret_body)
{
	const struct deferred_read *read = c->deferred.answering;
	if (read == NULL)
		return false;
	*ret_op = read->header.op;
	*ret_body = rt_reader_of(read->body, read->body_bytes);
	return true;
}

/* False if that has finished the connection, which empties the queue. */
static bool serve_first(
	struct srv *s, struct srv_conn *c, struct read_source source, size_t admitted_bytes)
{
	struct deferred_read *read = read_of(c->deferred.queue.next);
	struct rt_reader body = rt_reader_of(read->body, read->body_bytes);
	enum op_route route = op_def(read->header.op)->route;

	c->deferred.answering = read;
	c->deferred.admitted_bytes = admitted_bytes;
	c->awaits_index = false;
	if (route == OP_ROUTE_READ)
		read_serve(s, c, &read->header, &body, &source);
	else if (route == OP_ROUTE_PING)
		ping_serve(s, c, &read->header, &body);
	else
		watch_serve(s, c, &read->header, &body);
	c->deferred.answering = NULL;
	c->deferred.admitted_bytes = 0;
	c->audited = 0;

	if (c->phase != CONN_FINISHED)
		return true;
	rt_free(read);
	return false;
}

static void note_latency(struct srv *s, struct srv_conn *c)
{
	const struct deferred_read *read = read_of(c->deferred.queue.next);
	conn_note_latency(s, c, read->since_ms);
	latency_note(&s->latency, read->header.op, read->input_us);
}

static void drop_first(struct srv *s, struct srv_conn *c)
{
	--*foremost_of(c);
	drop_read(s, c, read_of(c->deferred.queue.next));
	if (!c->deferred.is_stalled)
		return;
	c->deferred.is_stalled = false;
	pool_cancel(&c->memory.claim); /* D4 */
	conn_end_wait(s, c);
	conn_mark_ready(s, c);
}

void defer_listed(struct srv *s, struct srv_conn *c)
{
	drop_first(s, c);
	defer_schedule(s, c);
}

static void answer_captured(struct srv *s, struct srv_conn *c, const struct capture *capture)
{
	size_t expected_len = c->out.len + read_of(c->deferred.queue.next)->load.bytes;
	listing_drop(s, c);
	if (!serve_first(s, c, (struct read_source){ .capture = capture }, SIZE_MAX))
		return;
	note_latency(s, c);
	drop_first(s, c);

	/* What others' writes have added was never admitted, and cannot wait: like events. */
	size_t excess = c->out.len > expected_len ? c->out.len - expected_len : 0;
	c->memory.event_bytes += excess;
	s->told_bytes += excess;
	if (excess > 0)
		conn_weigh(s, c);
}

bool defer_result(struct srv *s, struct srv_conn *c, const struct result *r)
{
	ASSERT(c->writes.count > 0 && s->zxid == r->zxid);
	if (c->phase == CONN_FINISHED || *foremost_of(c) == 0)
		return true;
	if (r->captures == NULL) {
		conn_notice(s, c,
			"connection closed: directories grew too much while their listings waited behind its writes",
			0, NOTICE_WARN_BARE);
		conn_finish(s, c);
		return true;
	}

	ASSERT(*foremost_of(c) <= r->number); /* D1 */
	uint64_t left = r->number;
	for (const struct capture *capture = r->captures; capture != NULL && conn_has_deferred(c);
		capture = capture->next) {
		if (left-- != *foremost_of(c))
			continue; /* it was answered from the tree, or in an earlier call */
		if (s->told_bytes > LIMIT_TURN_REPLY_BYTES) {
			s->told_bytes = 0;
			return false;
		}
		answer_captured(s, c, capture);
	}
	rt_list_remove(&c->deferred.link);
	return true;
}

/* As limits_answer_pings does in the input. A ping that a write has taken along is answered with that write. */
static void answer_pings(struct srv *s, struct srv_conn *c)
{
	const struct rt_list *link = c->deferred.queue.prev;
	for (uint32_t left = c->deferred.unattached; left > 0 && c->phase == CONN_OPEN; left--) {
		struct deferred_read *read = read_of(link);
		link = link->prev;
		if (read->header.op != WIRE_OP_PING || read->header.xid != WIRE_XID_PING)
			continue;
		drop_read(s, c, read);
		c->deferred.unattached--;
		reply_begin(s, c, WIRE_XID_PING, s->zxid, ZK_OK, 0);
	}
}

/* Gives the first read of the list's first connection its turn at the tree. */
static void answer_next(struct srv *s, struct rt_list *list, const struct state *view)
{
	struct srv_conn *c = rt_list_entry(list->next, struct srv_conn, deferred.link);
	rt_list_remove(&c->deferred.link);
	if (state_is_stub(view)) {
		conn_cut(s, c);
		return;
	}
	if (conn_must_drain(s, c))
		return;

	uint64_t sent = c->stats.sent;
	s->turn_reads++;
	if (!serve_first(s, c, (struct read_source){ .view = view },
		    read_of(c->deferred.queue.next)->load.bytes))
		return;
	if (c->stats.sent != sent) {
		note_latency(s, c);
		drop_first(s, c);
	} else {
		ASSERT(conn_awaits_memory(c) || c->listing != NULL || c->awaits_index);
		c->deferred.is_stalled = true;
		if (pool_is_waiting(&c->memory.claim) && conn_is_plain(c))
			answer_pings(s, c);
	}

	conn_weigh(s, c);
	defer_schedule(s, c);
	if (c->phase == CONN_OPEN && c->in.len > c->in_at)
		conn_mark_ready(s, c);
}

void defer_work(struct srv *s, const struct state *view)
{
	while (!rt_list_empty(&s->deferred.due) && !turn_is_full(s))
		answer_next(s, &s->deferred.due, view);
	if (!rt_list_empty(&s->deferred.sliced))
		answer_next(s, &s->deferred.sliced, view);
}
