/* What HTTP connections hold of the pool (daemon/base/pool.h). Bodies wait here for their memory. Replies wait in the
 * shard, before they are made. */
#include "daemon/net/http/http_int.h"

#include "daemon/base/minmax.h"
#include "daemon/os/os_clock.h"
#include "daemon/os/os_socket.h"

#define CHECK_MS 100
#define HEAD_COPIES 4u /* its buffer's slack, and the URL in the request and its handler */
#define BODY_COPIES 3u /* the request's, the handler's and the shard's */
/* A body up to this size is part of what any request costs. */
#define TINY_BODY_BYTES 1024u
/* A server with less state needs no checks for it, which would keep waking it while it is idle. */
#define UNCHECKED_STATE_BYTES (256u << 10)

static struct pool *pool_of(const struct http_conn *conn) { return conn->server->options.pool; }

static struct http_conn *conn_of(struct pool_claim *claim)
{
	return rt_list_entry(claim, struct http_conn, claim);
}

static void start_timer(struct event *timer, int64_t ms)
{
	struct timeval after = http_timeval(ms);
	if (!evtimer_pending(timer, NULL))
		MUST(evtimer_add(timer, &after) == 0);
}

static void keep_checking(struct http_server *server)
{
	if (server->checks ||
		(server->state_bytes <= UNCHECKED_STATE_BYTES && !pool_may_evict(server->branch)))
		return;
	server->checks = true;
	start_timer(&server->check, CHECK_MS);
}

/* ---- State ---- */

/* The amount is modulo 2^64. */
static void add_state(struct http_conn *conn, uint64_t bytes)
{
	if (conn->claim.branch == NULL)
		return;
	conn->server->state_bytes += bytes;
	pool_add_state(pool_of(conn), bytes);
	keep_checking(conn->server);
}

void http_memory_open(struct http_conn *conn)
{
	pool_open(&conn->claim, conn->server->branch);
	pool_set(&conn->claim, &(struct pool_usage){ .has_socket = true });
	pool_classify(&conn->claim, POOL_MODEST);
	add_state(conn, conn->state_bytes);
}

void http_memory_close(struct http_conn *conn)
{
	add_state(conn, 0 - conn->state_bytes);
	pool_close(&conn->claim);
}

void http_memory_set_state(struct http_conn *conn, uint64_t bytes)
{
	add_state(conn, bytes - conn->state_bytes);
	conn->state_bytes = bytes;
}

uint64_t http_memory_capacity(const struct http_server *server, uint64_t state_bytes)
{
	uint64_t limit = pool_state_limit_bytes(server->options.pool, true);
	return (limit - min_u64(limit, pool_state_bytes(server->options.pool))) / state_bytes;
}

/* A thread can close only its own connections. Above the limit, some thread has more than an equal part. */
static void close_idle(struct http_server *server)
{
	const struct pool *pool = server->options.pool;
	uint64_t limit = pool_state_limit_bytes(pool, false);
	rt_list_each (&server->conns, link, next) {
		struct http_conn *conn = rt_list_entry(link, struct http_conn, link);
		if (pool_state_bytes(pool) <= limit ||
			server->state_bytes <= limit / (server->shared->worker_count + 1))
			return;
		if (!conn->close_pending && !pool_is_waiting(&conn->claim))
			http_conn_shed(conn,
				"the tree or other clients need the memory, and it was idle for longest; "
				"raise memoryBudgetBytes");
	}
}

/* ---- Work ---- */

/* For what comes without admission: a little is part of what any connection costs. */
static void add_unasked(struct pool_usage *usage, uint64_t bytes, uint64_t little_bytes)
{
	usage->bytes[bytes > little_bytes ? POOL_BACKLOG : POOL_HELD] += bytes;
}

static bool is_admitted(const struct http_request *req)
{
	return req != NULL && req->body_state == BODY_ADMITTED;
}

/* Where a handler's reservation counts. Admission assumes that POOL_FORWARDED drains. */
static enum pool_use reserved_use(const struct http_request *req)
{
	return is_admitted(req) ? POOL_FORWARDED : POOL_HELD;
}

/* The only place that changes the state, so that the charges follow it. */
static void set_body_state(struct http_request *req, enum http_body_state state, size_t bytes)
{
	struct http_server *server = req->server;
	ASSERT(req->body_state != BODY_FREED || state == BODY_FREED);
	if (req->body_state == BODY_SHORT)
		server->shared->unadmitted_bytes -= req->body_bytes;
	if (state == BODY_SHORT)
		server->shared->unadmitted_bytes += bytes;
	enum pool_use before = reserved_use(req);
	req->body_state = state;
	req->body_bytes = bytes;
	if (req->reserved > 0 && reserved_use(req) != before) {
		pool_add(server->options.pool, before, 0 - (uint64_t)req->reserved);
		pool_add(server->options.pool, reserved_use(req), req->reserved);
	}
}

/* A body of unknown length is taken for a short one until it has proved longer. */
static size_t expected_bytes(const struct http_message *message)
{
	size_t most = http_message_body_max(message);
	return message->chunked && message->body.len <= POOL_SMALL_BYTES
		       ? min_u64(most, POOL_SMALL_BYTES)
		       : most;
}

static void add_request(const struct http_conn *conn, struct pool_usage *usage)
{
	const struct http_request *req = conn->request;
	uint64_t bytes = conn->request_bytes, head_bytes = 0;
	if (req != NULL)
		head_bytes = sizeof *req + HEAD_COPIES * req->message.head.len;
	if (conn->state == CONN_SERVING) {
		bool is_large = is_admitted(req);
		if (is_large && req->message.body.len <= HTTP_SHORT_BODY_BYTES)
			bytes *= BODY_COPIES;
		usage->bytes[is_large ? POOL_FORWARDED : POOL_HELD] += bytes;
	} else if (req == NULL) {
		usage->bytes[POOL_HELD] += conn->in.len;
	} else if (pool_is_waiting(&conn->claim)) {
		uint64_t unread =
			receive_buffer_holds(&conn->receive_buffer, expected_bytes(&req->message));
		usage->bytes[POOL_HELD] += bytes + unread;
		usage->socket_bytes += unread;
	} else if (conn->state == CONN_HEAD && bytes > POOL_SMALL_BYTES) {
		head_bytes += bytes;
		usage->awaits_client = true;
	} else {
		usage->bytes[POOL_ACTIVE] += is_admitted(req) ? BODY_COPIES * req->body_bytes
							      : bytes;
		usage->awaits_client = true;
	}
	add_unasked(usage, head_bytes, POOL_SMALL_BYTES);
}

static void add_output(const struct http_conn *conn, uint64_t bytes, struct pool_usage *usage)
{
	bool is_unread = http_conn_backlog(conn) > 0 ||
			 (bytes > 0 && bytes + conn->kept.pinned_bytes > POOL_SMALL_BYTES);
	/* Monitoring never waits for memory, since it is needed most when there is none. */
	usage->bytes[conn->is_monitoring ? POOL_BACKLOG
		     : is_unread         ? POOL_ACTIVE
					 : POOL_HELD] += bytes;
	usage->awaits_client |= is_unread;
}

/* A shard has admitted the reply. A large one stays large to its end, or its last part would pass for modest work.
 * JSON makes a modest one longer. */
static void classify(struct http_conn *conn)
{
	const uint64_t *bytes = conn->claim.usage.bytes;
	if (http_conn_backlog(conn) + conn->kept.unsent_bytes > POOL_MODEST_BYTES / 2 * 3)
		pool_classify(&conn->claim, POOL_LARGE);
	else if (bytes[POOL_ACTIVE] + bytes[POOL_FORWARDED] + conn->kept.unsent_bytes == 0)
		pool_classify(&conn->claim, POOL_MODEST);
}

void http_conn_account(struct http_conn *conn)
{
	if (conn->claim.branch == NULL)
		return;
	struct http_server *server = conn->server;
	const struct http_kept *kept = &conn->kept;
	uint64_t output_bytes =
		http_conn_backlog(conn) + kept->reply_bytes + (size_t)conn->kernel_bytes;
	if (output_bytes + kept->call_bytes + kept->unasked_bytes + kept->forwarded_bytes >
		server->options.max_work_bytes) {
		http_conn_shed(conn,
			"it holds more than httpMaxBufferBytes, or its share of the memory budget, allows");
		return;
	}
	struct pool_usage usage = { .bytes = { [POOL_WATCHES] = kept->call_bytes,
					    [POOL_BACKLOG] = kept->pinned_bytes,
					    [POOL_FORWARDED] = kept->forwarded_bytes },
		.socket_bytes = (uint64_t)conn->kernel_bytes,
		.has_socket = true,
		.awaits_client = kept->admitted_bytes > 0 && !kept->blocks_input };
	usage.bytes[kept->blocks_input ? POOL_FORWARDED : POOL_ACTIVE] += kept->admitted_bytes;
	add_unasked(&usage, kept->unasked_bytes, OS_SOCKET_WINDOW_BYTES);
	add_request(conn, &usage);
	add_output(conn, output_bytes, &usage);
	bool has_grown = usage.bytes[POOL_BACKLOG] > conn->claim.usage.bytes[POOL_BACKLOG];
	pool_set(&conn->claim, &usage);
	classify(conn);
	keep_checking(server);
	if (has_grown)
		pool_evict(server->branch);
}

void http_conn_set_kept(struct http_conn *conn, const struct http_kept *kept)
{
	conn->kept = *kept;
	http_conn_account(conn);
}

void http_set_kept_bytes(
	struct http_request *req, size_t reply_bytes, size_t pinned_bytes, uint64_t unsent_bytes)
{
	if (req->conn != NULL)
		http_conn_set_kept(req->conn, &(struct http_kept){ .reply_bytes = reply_bytes,
						      .unsent_bytes = unsent_bytes,
						      .pinned_bytes = pinned_bytes });
}

/* Admission keeps the sum below the pool's limit, unless requests that wait for a change hold that much. */
bool http_reserve(struct http_request *req, size_t bytes)
{
	struct http_server *server = req->server;
	struct pool *pool = server->options.pool;
	uint64_t more = (uint64_t)bytes - req->reserved, most = http_reserve_limit(server);
	if (more == 0)
		return true;
	if (bytes > req->reserved &&
		(bytes > most || (bytes > POOL_SMALL_BYTES &&
					 server->shared->reserved_bytes > pool_limit_bytes(pool))))
		return false;
	server->shared->reserved_bytes += more;
	pool_add(pool, reserved_use(req), more);
	req->reserved = bytes;
	return true;
}

void http_memory_progress(struct http_conn *conn, size_t bytes)
{
	pool_progress(&conn->claim, bytes);
	rt_list_remove(&conn->link);
	rt_list_append(&conn->server->conns, &conn->link);
}

bool http_memory_is_contended(const struct http_server *server)
{
	return pool_is_contended(server->options.pool);
}

bool http_conn_lacks_memory(const struct http_conn *conn)
{
	return pool_level(pool_of(conn)) == POOL_OVERDRAWN;
}

/* ---- Admission ---- */

bool http_conn_admit(struct http_conn *conn, size_t bytes)
{
	struct pool_request request = { .bytes = conn->session != NULL ? bytes
								       : BODY_COPIES * bytes,
		.now_ms = run_now_ms(),
		.class = pool_class_of(bytes) };
	if (!pool_try(&conn->claim, request)) {
		pool_wait(&conn->claim, request);
		start_timer(&conn->server->poll, POOL_POLL_MS);
		return false;
	}
	receive_buffer_expect(&conn->receive_buffer, pool_of(conn), conn->fd, bytes);
	return true;
}

void http_conn_cancel_admission(struct http_conn *conn) { pool_cancel(&conn->claim); }

void http_memory_begin_serving(struct http_request *req)
{
	if (req->body_state == BODY_UNCHARGED && req->message.body.len > TINY_BODY_BYTES)
		set_body_state(req, BODY_SHORT, BODY_COPIES * req->message.body.len);
}

void http_memory_end_serving(struct http_request *req) { set_body_state(req, BODY_FREED, 0); }

/* What the handler still reserves becomes POOL_HELD. No admission bounds that, which is why the body has to go. */
void http_park(struct http_request *req)
{
	size_t body_bytes = req->message.body.len;
	set_body_state(req, BODY_FREED, 0);
	if (body_bytes == 0)
		return;
	rt_buf_done(&req->message.body);
	if (req->conn != NULL) {
		req->conn->request_bytes -= min_u64(req->conn->request_bytes, body_bytes);
		http_conn_account(req->conn);
	}
}

/* Short bodies need no admission, so that they wait behind nobody. But no eviction frees the copies of a write that has
 * been passed on. So while thousands are being served, further ones wait in their sockets like longer ones. */
static bool has_many_short_bodies(const struct http_conn *conn)
{
	return conn->server->shared->unadmitted_bytes > pool_limit_bytes(pool_of(conn)) / 2;
}

size_t http_memory_read_limit(const struct http_conn *conn)
{
	if (is_admitted(conn->request) || conn->state == CONN_TAKEN_OVER ||
		!has_many_short_bodies(conn))
		return HTTP_FRAGMENT_BYTES;
	return (size_t)2 * TINY_BODY_BYTES; /* a tiny body and a usual head */
}

/* A client must send a little before its body takes memory. A long one gets to POOL_SMALL_BYTES in any case. */
static bool needs_admission(const struct http_conn *conn)
{
	const struct http_message *message = &conn->request->message;
	if (message->body.len > POOL_SMALL_BYTES || pool_is_waiting(&conn->claim) ||
		conn->claim.granted_bytes > 0)
		return true;
	return message->body.len > TINY_BODY_BYTES &&
	       pool_class_of(expected_bytes(message)) == POOL_MODEST && has_many_short_bodies(conn);
}

/* A body gets all its memory at once, so half-read bodies never wait for each other. */
bool http_memory_admit_input(struct http_conn *conn)
{
	struct http_request *req = conn->request;
	if (conn->state == CONN_SERVING) /* this is the next request */
		return conn->in.len <= POOL_SMALL_BYTES || pool_level(pool_of(conn)) == POOL_AMPLE;
	if (conn->state != CONN_BODY || !needs_admission(conn))
		return true;

	size_t bytes = expected_bytes(&req->message);
	if (is_admitted(req) && req->body_bytes >= bytes)
		return true;
	if (http_conn_admit(conn, bytes)) {
		set_body_state(req, BODY_ADMITTED, bytes);
		return true;
	}
	set_body_state(req, BODY_UNCHARGED, 0);
	evtimer_del(&conn->deadline);
	return false;
}

static void on_resume(void *server, struct pool_claim *claim)
{
	struct http_conn *conn = conn_of(claim);
	if (conn->session != NULL) {
		http_conn_service(conn)->http2->admitted(conn->session);
		return;
	}
	bool may_read = http_memory_admit_input(conn);
	ASSERT(may_read && claim->granted_bytes == 0);
	http_conn_set_deadline(conn, conn->server->options.timeout_ms);
	http_io_resume(conn);
	http_conn_account(conn);
}

static void on_poll(evutil_socket_t fd, short what, void *arg)
{
	struct http_server *server = arg;
	pool_resume(server->branch);
	/* The waiters' sockets can fill the container between two checks. */
	pool_evict_slow(server->branch, run_now_ms());
	if (pool_has_waiters(server->branch))
		start_timer(&server->poll, POOL_POLL_MS);
}

/* ---- Eviction ---- */

static void on_evict(void *server, struct pool_claim *claim, enum pool_reason reason)
{
	http_conn_shed(conn_of(claim),
		reason == POOL_TOO_SLOW ? "maxClientBytes reached and this client has stalled"
		: reason == POOL_NEWEST
			? "the server is running out of memory and has too many clients"
		: reason >= POOL_MOST_BUFFERS
			? "the server is running out of memory and this client holds the most"
			: "maxClientBytes reached and this client uses the most memory");
}

static void excuse_congested(struct http_server *server)
{
	rt_list_each (&server->conns, link, next) {
		struct http_conn *conn = rt_list_entry(link, struct http_conn, link);
		if (conn->claim.stalled_ms <= POOL_STEP_MS / 2)
			continue;
		struct os_socket_peer peer = os_socket_peer(conn->fd);
		if (peer.is_congested)
			pool_excuse(&conn->claim, http_conn_backlog(conn) + conn->kept.reply_bytes,
				peer.unacknowledged_ms);
	}
}

static void on_check(evutil_socket_t fd, short what, void *arg)
{
	struct http_server *server = arg;
	close_idle(server);
	if (pool_may_evict(server->branch))
		excuse_congested(server);
	pool_evict_slow(server->branch, run_now_ms());
	pool_evict(server->branch);
	server->checks = false;
	keep_checking(server);
}

void http_memory_init(struct http_server *server)
{
	static const struct pool_hooks hooks = { on_resume, on_evict, .forwards = true };
	server->branch = pool_join(server->options.pool, &hooks, server);
	MUST(evtimer_assign(&server->check, server->base, on_check, server) == 0);
	MUST(evtimer_assign(&server->poll, server->base, on_poll, server) == 0);
}

void http_memory_done(struct http_server *server)
{
	ASSERT(server->state_bytes == 0 && pool_branch_bytes(server->branch) == 0);
	event_del(&server->check);
	event_del(&server->poll);
}
