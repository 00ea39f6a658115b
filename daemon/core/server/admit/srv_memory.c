/* What connections hold of the pool (daemon/base/pool.h), and how their work waits for it. A request that waits stays
 * at the head of its connection's input or deferred reads, so nothing is reordered. */
#include "daemon/core/server/srv_int.h"

#include "daemon/base/minmax.h"

/* What a slice of a long read asks for. */
#define SLICE_BYTES (64u << 10)

static struct srv_conn *conn_of(struct pool_claim *claim)
{
	return rt_list_entry(claim, struct srv_conn, memory.claim);
}

/* ---- counting ---- */

/* A caller's frames are its port's memory. */
static size_t own_input_bytes(const struct srv_conn *c)
{
	return c->frames == NULL ? c->in.cap : 0;
}

static bool has_large_frame(const struct srv_conn *c)
{
	if (own_input_bytes(c) <= POOL_SMALL_BYTES || c->in.len - c->in_at < 4)
		return false;
	size_t bytes = 4 + (size_t)rt_load32(c->in.p + c->in_at);
	return bytes > POOL_SMALL_BYTES && bytes <= c->in.cap;
}

static struct keys_usage keys_usage(const struct srv_conn *c)
{
	return c->keys != NULL ? srv_keys_usage(c) : (struct keys_usage){ 0 };
}

/* What it holds until its current request is answered, and for a caller until the port has taken that answer. */
static uint64_t invested_bytes(const struct srv_conn *c, const struct keys_usage *keys)
{
	uint64_t bytes = c->memory.caller_bytes + keys->read_bytes + c->loans.refs_bytes;
	if (has_large_frame(c))
		bytes += c->in.cap;
	if (c->listing != NULL || c->history.answered != NULL)
		bytes += listing_bytes(c) + history_conn_bytes(c);
	return bytes + (c->history.is_asked && !c->history.is_poll ? LIMIT_PAGE_BYTES : 0);
}

static void add_output(const struct srv_conn *c, bool is_held, struct pool_usage *usage)
{
	/* A buffer is up to twice as long as its contents. */
	uint64_t events = min_u64(2 * c->memory.event_bytes, c->out.cap),
		 replies = c->out.cap - events;
	usage->bytes[POOL_BACKLOG] += events;
	if (c->internal) {
		bool expands = !is_held && c->keys == NULL && replies > POOL_SMALL_BYTES;
		usage->bytes[is_held ? POOL_HELD : POOL_ACTIVE] +=
			replies * (expands ? SRV_CALLER_EXPANSION : 1);
		return;
	}
	bool is_unread = conn_output_bytes(c) > 0 ||
			 c->memory.kernel_output_bytes > POOL_SMALL_BYTES;
	usage->bytes[is_unread ? POOL_ACTIVE : POOL_HELD] +=
		replies + c->memory.kernel_output_bytes;
	usage->awaits_client |= is_unread;
}

void conn_weigh(struct srv *s, struct srv_conn *c)
{
	struct pool_claim *claim = &c->memory.claim;
	struct keys_usage keys = keys_usage(c);
	bool is_held = pool_is_waiting(claim) || c->caller.paused;
	/* A caller's port judges the speed of its client. */
	struct pool_usage usage = { .awaits_client = c->in.len > 0 && !c->internal &&
						     srv_partial_frame_bytes(c) > 0 &&
						     srv_reading(c) };
	usage.bytes[POOL_WATCHES] = c->watches.bytes + renew_bytes(c) + keys.watch_bytes;
	usage.bytes[POOL_BACKLOG] = c->loans.pinned_bytes;
	usage.has_socket = !c->internal;
	usage.socket_bytes = c->memory.kernel_input_bytes + c->memory.kernel_output_bytes;
	usage.bytes[POOL_HELD] = c->memory.kernel_input_bytes;
	usage.bytes[is_held ? POOL_HELD : POOL_ACTIVE] += invested_bytes(c, &keys);
	usage.bytes[is_held && c->deferred.is_stalled ? POOL_HELD : POOL_ACTIVE] += c->deferred.load.bytes;
	if (!has_large_frame(c))
		usage.bytes[usage.awaits_client ? POOL_ACTIVE : POOL_HELD] += own_input_bytes(c);
	add_output(c, is_held, &usage);
	/* A paused caller would keep its grant for any length of time. */
	if (c->caller.paused && c->loans.bytes == 0 && !pool_is_waiting(claim))
		pool_cancel(claim);
	pool_set(claim, &usage);
}

void srv_set_kernel_bytes(
	struct srv *s, struct srv_conn *c, size_t input_bytes, size_t output_bytes)
{
	if (output_bytes < c->memory.kernel_output_bytes)
		pool_progress(&c->memory.claim, c->memory.kernel_output_bytes - output_bytes);
	c->memory.kernel_input_bytes = input_bytes;
	c->memory.kernel_output_bytes = output_bytes;
	conn_weigh(s, c);
}

void srv_note_congestion(struct srv_conn *c, uint32_t silence_ms)
{
	pool_excuse(&c->memory.claim, c->out.cap + c->deferred.load.bytes, silence_ms);
}

void srv_set_caller_bytes(struct srv *s, struct srv_conn *c, size_t bytes)
{
	c->memory.caller_bytes = bytes;
	conn_weigh(s, c);
}

struct pool *srv_pool(const struct srv *s) { return s->config.pool; }

uint64_t srv_client_bytes(const struct srv *s) { return pool_branch_bytes(s->branch); }

/* ---- waiting ---- */

static struct pool_request request_of(const struct srv *s, const struct srv_conn *c, uint64_t bytes)
{
	struct keys_usage keys = keys_usage(c);
	uint64_t invested = invested_bytes(c, &keys);
	/* Work is modest only if what it has gathered is too, and the replies that its client has yet to take. */
	uint64_t gathered = c->memory.caller_bytes + keys.read_bytes + conn_output_bytes(c);
	return (struct pool_request){ .bytes = bytes, .invested_bytes = invested > POOL_SMALL_BYTES ? invested : 0,
		.now_ms = s->now_ms, .class = pool_class_of(max_u64(bytes, gathered)) };
}

static bool admit(struct srv_conn *c, struct pool_request request)
{
	if (c->for_caller && c->keys == NULL)
		request.bytes *= SRV_CALLER_EXPANSION;
	if (pool_try(&c->memory.claim, request))
		return true;
	c->memory.has_waited = true;
	/* A client that has not read its last reply gets no place in the queue. */
	if (conn_output_bytes(c) > 0)
		c->memory.awaits_drain = true;
	else
		pool_wait(&c->memory.claim, request);
	return false;
}

bool conn_admit(struct srv *s, struct srv_conn *c, size_t bytes) { return admit(c, request_of(s, c, bytes)); }

bool conn_admit_slices(struct srv *s, struct srv_conn *c, size_t count)
{
	struct pool_request request = request_of(s, c, count * SLICE_BYTES);
	request.class = POOL_LARGE;
	request.is_slice = true;
	return admit(c, request);
}

bool conn_admit_unsized(struct srv *s, struct srv_conn *c)
{
	return pool_level(s->config.pool) < POOL_OVERDRAWN || conn_admit(s, c, SLICE_BYTES);
}

/* A frame gets all its memory at once, so half-read frames never wait for each other. */
static void admit_input(struct srv *s, struct srv_conn *c)
{
	size_t bytes = srv_partial_frame_bytes(c);
	if (bytes <= c->in.cap || bytes + LIMIT_READ_BYTES > c->in.max ||
		c->phase == CONN_FINISHED || c->in.len - c->in_at < POOL_SMALL_BYTES)
		return;
	/* A long frame fills its buffer exactly, which is therefore freed with it. Shorter ones are read together. */
	size_t cap = max_u64(bytes, LIMIT_READ_BYTES);
	if (!conn_admit(s, c, cap))
		return;
	rt_buf_drop(&c->in, c->in_at);
	c->in_at = 0;
	out_grow_buffer(&c->in, cap);
}

void memory_after_run(struct srv *s, struct srv_conn *c)
{
	struct pool_claim *claim = &c->memory.claim;
	if (c->in.len > 0 && !pool_is_waiting(claim) && !c->deferred.is_stalled) {
		c->memory.reads_little = pool_level(s->config.pool) >= POOL_FULL;
		admit_input(s, c);
	}
	if (pool_is_waiting(claim) && c->phase == CONN_OPEN)
		limits_answer_pings(s, c);
	/* The request may not have needed its grant after all. A caller's may still be for srv_may_take_output. */
	if (claim->granted_bytes != 0 && rt_list_empty(&c->ready) && !c->deferred.is_stalled &&
		!(c->for_caller && conn_output_bytes(c) > 0))
		pool_cancel(claim);
	conn_weigh(s, c);
}

/* Copied replies were admitted when they were made. Loans and events begin to take much memory only in the port. */
bool srv_may_take_output(struct srv *s, struct srv_conn *c)
{
	struct pool_claim *claim = &c->memory.claim;
	bool is_lent = c->loans.bytes > POOL_SMALL_BYTES;
	if (c->phase == CONN_FINISHED || !c->for_caller)
		return true;
	bool has_events = c->memory.event_bytes > 0 && !c->caller.paused;
	if (!is_lent && !(has_events && pool_level(s->config.pool) == POOL_OVERDRAWN)) {
		if (c->in.len == 0) /* no request is left that could use a grant */
			pool_cancel(claim);
		return true;
	}
	struct pool_request request =
		request_of(s, c, is_lent ? min_u64(c->loans.bytes, STREAMED_BYTES) : POOL_SMALL_BYTES);
	bool is_admitted = pool_try(claim, request);
	if (!is_admitted)
		pool_wait(claim, request);
	conn_weigh(s, c);
	return is_admitted;
}

static void on_resume(void *arg, struct pool_claim *claim)
{
	struct srv *s = arg;
	struct srv_conn *c = conn_of(claim);
	ASSERT(c->phase != CONN_FINISHED);
	conn_weigh(s, c);
	if (c->deferred.is_stalled)
		defer_schedule(s, c);
	conn_mark_ready(s, c);
	conn_mark_dirty(s, c);
}

void memory_work(struct srv *s)
{
	if (!rt_list_empty(&s->borrowers) && s->now_ms >= s->weigh_loans_ms) {
		out_weigh_loans(s);
		srv_shed(s);
	}
	if (pool_has_waiters(s->branch))
		pool_resume(s->branch);
}

/* ---- closing ---- */

static void on_evict(void *arg, struct pool_claim *claim, enum pool_reason reason)
{
	struct srv *s = arg;
	struct srv_conn *c = conn_of(claim);
	const uint64_t *bytes = claim->usage.bytes;
	s->stats.shed++;
	conn_notice(s, c,
		reason == POOL_TOO_SLOW
			? "connection closed: maxClientBytes reached and this client has stalled; bytes"
		: reason == POOL_NEWEST
			? "connection closed: the server is running out of memory and has too many clients; bytes"
		: reason >= POOL_MOST_BUFFERS
			? "connection closed: the server is running out of memory and this client holds the most; bytes"
			: "connection closed: maxClientBytes reached and this client uses the most memory; bytes",
		(int64_t)(bytes[POOL_WATCHES] + bytes[POOL_BACKLOG] + bytes[POOL_ACTIVE] + bytes[POOL_HELD]),
		NOTICE_WARN);
	c->refused_by = "maxClientBytes";
	if (reason == POOL_MOST_WATCHES && c->phase != CONN_FINISHED &&
		c->watches.bytes > pool_limit_bytes(s->config.pool) / 2)
		conn_end_for_watches(s, c);
	conn_cut(s,
		c); /* its driver frees the memory when it closes the socket, at its next flush */
}

void memory_shard_init(struct srv *s)
{
	static const struct pool_hooks hooks = { .resume = on_resume, .evict = on_evict };
	s->branch = pool_join(s->config.pool, &hooks, s);
}

void srv_shed(struct srv *s)
{
	pool_evict(s->branch);
	pool_evict_for_process(s->branch, s->now_ms);
}

void srv_polled(struct srv *s) { pool_evict_slow(s->branch, s->now_ms); }

bool srv_is_shed(const struct srv_conn *c) { return c->memory.claim.branch == NULL; }

void srv_check(const struct srv *s)
{
	const struct srv_config *most = &s->config;
	uint64_t writes = 0, watches = 0, bytes = 0;
	for (uint32_t i = 0, seen = 0; seen < s->conn_count; i++) {
		const struct srv_conn *c = s->conns[i];
		if (c == NULL)
			continue;
		ASSERT(c->writes.count <= most->writes_in_flight);
		ASSERT(c->writes.bytes <=
			(uint64_t)most->write_bytes_in_flight + conn_frame_bytes_max(s) +
				WIRE_TXN_BYTES_MAX);
		ASSERT(c->watches.bytes <= most->watch_bytes);
		ASSERT(c->in.len <= c->in.max && c->out.len <= c->out.max);
		writes += c->writes.count;
		watches += c->watches.count;
		for (unsigned use = 0; use < POOL_USES && !srv_is_shed(c); use++)
			bytes += c->memory.claim.usage.bytes[use];
		seen++;
	}
	ASSERT(writes == s->in_flight && watches == s->watch_count && bytes == srv_client_bytes(s));
	ASSERT(writes - s->fair.renewals <= most->writes_in_flight_all);
	fair_check(s);
}
