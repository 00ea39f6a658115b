/* Connections. evhttp 2.1 limits the size of headers and bodies, and nothing else: it has no limit
 * on connections or buffered bytes, its timeout restarts with every byte, and it stops reading while a
 * handler works. So evhttp only accepts a socket. This file then takes it away, and adds what is missing.
 *
 * A connection above a port's limits is an extra one. It may send one request, which is served only if
 * it is for monitoring. There are few extra connections, and a new one ends another. */
#include "daemon/net/http/http_int.h"

#include <errno.h>
#include <event2/listener.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include "daemon/base/minmax.h"
#include "daemon/os/os_clock.h"
#include "schema/runtime/rt_mem.h"

/* Fewer than may be extra, so that each of those is read before it can make way. */
#define ACCEPTS_A_ROUND (LIMIT_HTTP_EXTRA_CONNECTIONS / 2)
#define CONNECTIONS_MIN 32u /* of a port, whatever the others have taken */
#define LINGER_MS 2000
#define LINGERING_MAX 64u
#define RAW_ERROR_BYTES 4096

const struct http_error http_too_many_connections = { .status = 503,
	.code = "too_many_connections",
	.message = "the server has too many HTTP connections, in all or from this address",
	.remedy = "try again, or raise httpMaxConnections, httpMaxConnectionsPerAddress, "
		  "memoryBudgetBytes or the open file limit" };

static void schedule(struct http_conn *conn) { event_active(conn->work, EV_TIMEOUT, 0); }

static void set_deadline(struct http_conn *conn, int64_t ms)
{
	(void)event_base_update_cache_time(conn->port->server->base); /* as in await_room */
	struct timeval tv = http_timeval(ms);
	evtimer_add(conn->deadline, &tv);
}

void http_conn_doom(struct http_conn *conn)
{
	if (conn->state == CONN_HANDSHAKE && !conn->doomed)
		tls_handshake_cancel(&conn->handshake);
	conn->doomed = true;
	http_charge_close(&conn->charge);
	rt_list_remove(&conn->extra);
	schedule(conn);
}

void http_conn_shed(struct http_conn *conn, const char *why)
{
	struct http_server *server = conn->port->server;
	server->stats.shed++;
	say_limited(&server->refused, run_now_ms(), RUN_CONF_WARN, "%s: HTTP connection closed: %s",
		conn->caller.name, why);
	http_conn_doom(conn);
	/* Now, since many more replies may be made before it is closed. */
	struct evbuffer *output = bufferevent_get_output(conn->bev);
	MUST(evbuffer_drain(output, evbuffer_get_length(output)) == 0);
}

void http_conn_evict(struct http_charge *charge, const char *why)
{
	http_conn_shed(rt_list_entry(charge, struct http_conn, charge), why);
}

void http_conn_account(struct http_conn *conn, uint64_t received, uint64_t unsent)
{
	struct http_server *server = conn->port->server;
	uint64_t before = conn->received + conn->unsent;
	conn->received = received;
	conn->unsent = unsent;
	server->stats.buffer_bytes += received + unsent - before;
	http_charge_work(&conn->charge, received + unsent + conn->held);
}

void http_conn_begin_reading(struct http_conn *conn)
{
	conn->state = CONN_READING;
	set_deadline(conn, conn->port->server->options.timeout_ms);
}

static void on_output(struct evbuffer *output, const struct evbuffer_cb_info *info, void *arg)
{
	struct http_conn *conn = arg;
	http_conn_account(conn, conn->received, evbuffer_get_length(output));
	if (info->n_added > 0)
		schedule(conn);
}

void http_conn_reject(struct http_conn *conn, const struct http_error *error)
{
	conn->state = CONN_REJECTED;
	conn->close_when_sent = conn->linger = true;
	struct rt_buf reply;
	rt_buf_init(&reply, RAW_ERROR_BYTES);
	http_raw_error(conn->port->server, error, &reply);
	http_buffer_add(bufferevent_get_output(conn->bev), rt_slice_of(reply.p, reply.len));
	rt_buf_done(&reply);
}

/* evhttp is about to free its side. */
static void on_closed(struct evhttp_connection *evcon, void *arg)
{
	struct http_conn *conn = arg;
	/* close_notify would tell the client that a reply which was cut off is complete */
	if (conn->state == CONN_IDLE)
		tls_stream_shutdown(conn->tls);
	conn->evcon = NULL;
	conn->state = CONN_CLOSED;
	schedule(conn);
}

static void name_caller(struct http_conn *conn)
{
	struct http_caller *caller = &conn->caller;
	char *address;
	ev_uint16_t port;
	evhttp_connection_get_peer(conn->evcon, &address, &port);
	if (strncmp(address, "::ffff:", 7) == 0 && strchr(address, '.') != NULL)
		address += 7;
	size_t len = strcspn(address, "%"); /* an IPv6 zone */
	ASSERT(len < sizeof caller->address);
	memcpy(caller->address, address, len);
	struct rt_buf name;
	rt_buf_init(&name, sizeof caller->name - 1);
	rt_buf_fmt(
		&name, strchr(address, ':') != NULL ? "[%s]:%u" : "%s:%u", caller->address, port);
	memcpy(caller->name, name.p, name.len);
	rt_buf_done(&name);
}

/* ---- Admission ---- */

static struct http_conn *extra_of(struct rt_list *link)
{
	return rt_list_entry(link, struct http_conn, extra);
}

/* If the port has too many extra connections, ends the oldest of the address that has most. */
static void trim_extras(struct http_port *port)
{
	struct http_conn *victim = NULL;
	unsigned count = 0, most = 0;
	rt_list_each (&port->extras, link, next) {
		struct http_conn *conn = extra_of(link);
		unsigned alike = 0;
		for (struct rt_list *later = link; later != &port->extras; later = later->next)
			alike += strcmp(extra_of(later)->caller.address, conn->caller.address) == 0;
		victim = alike > most ? conn : victim;
		most = alike > most ? alike : most;
		count++;
	}
	if (count > LIMIT_HTTP_EXTRA_CONNECTIONS)
		http_conn_doom(victim);
}

/* Fits the port's limits to the memory that is left, so that no address gets all of that either. */
static void fit_gate(struct http_port *port, uint64_t state_bytes)
{
	const struct http_options *options = &port->server->options;
	uint64_t room = http_branch_room(port->server->branch, state_bytes);
	/* Most descriptors stay for the clients that have sessions to lose. */
	uint64_t most = min_u64(min_u64(options->max_connections, options->max_files / 4),
		max_u64(port->gate.total + room, CONNECTIONS_MIN));
	port->gate.max_cnxns = most;
	port->gate.max_client_cnxns = options->max_connections_per_address != HTTP_PER_ADDRESS_AUTO
					      ? options->max_connections_per_address
					      : max_u64(most * 3 / 4, 1);
}

/* False if the connection cannot even be an extra one. */
static bool admit(struct http_conn *conn)
{
	struct http_port *port = conn->port;
	struct http_server *server = port->server;
	bool has_h2 = port->service != NULL && port->service->http2 != NULL;
	uint64_t state_bytes = HTTP_CONN_BYTES + (conn->caller.secure ? HTTP_HANDSHAKE_BYTES : 0);
	fit_gate(port, max_u64(state_bytes, has_h2 ? HTTP_CONN_BYTES + HTTP_H2_BYTES : 0));
	http_charge_open(&conn->charge, server->branch);
	conn->admitted = gate_enter(&port->gate, conn->fd, conn->caller.address) == NULL;
	if (conn->admitted) {
		http_charge_state(&conn->charge, state_bytes);
		server->stats.connections++;
		return true;
	}
	server->stats.connections_refused++;
	say_limited(&server->refused, run_now_ms(), RUN_CONF_WARN,
		"%s: HTTP connection refused: too many; %s", conn->caller.address,
		http_too_many_connections.remedy);
	/* Most of the descriptors that the gate keeps back stay for the log and the peers. */
	uint64_t fd_end = (uint64_t)port->gate.fd_end;
	if ((uint64_t)conn->fd >= fd_end + (server->options.max_files - fd_end) / 4)
		return false;
	rt_list_append(&port->extras, &conn->extra);
	trim_extras(port);
	return true;
}

void http_conn_open(struct http_conn *conn, int64_t timeout_ms)
{
	struct event_base *base = conn->port->server->base;
	conn->readable = event_new(base, conn->fd, EV_READ | EV_PERSIST, http_io_on_readable, conn);
	conn->more = evtimer_new(base, http_io_on_readable, conn);
	conn->writable = event_new(base, conn->fd, EV_WRITE, http_io_on_writable, conn);
	MUST(conn->readable != NULL && conn->more != NULL && conn->writable != NULL);
	MUST(evbuffer_add_cb(bufferevent_get_output(conn->bev), on_output, conn) != NULL);
	conn->state = CONN_READING;
	set_deadline(conn, timeout_ms > 0 ? timeout_ms : 0);
	http_io_next_request(conn);
}

/* Finds evhttp's side, which is the argument of the bufferevent's callbacks, and takes the socket from
 * it. Runs before the loop polls again, so nothing has been read. */
static void adopt(struct http_conn *conn)
{
	void *evcon;
	bufferevent_getcb(conn->bev, NULL, NULL, NULL, &evcon);
	conn->evcon = evcon;
	conn->state = evcon != NULL ? CONN_READING : CONN_CLOSED;
	if (evcon == NULL)
		return;
	evhttp_connection_set_closecb(conn->evcon, on_closed, conn);
	name_caller(conn);
	conn->fd = bufferevent_getfd(conn->bev);
	MUST(bufferevent_setfd(conn->bev, -1) == 0);
	if (!admit(conn))
		conn->doomed = true;
	if (conn->doomed)
		return;
	/* finds the streams and long polls of clients whose machine has vanished */
	(void)setsockopt(conn->fd, SOL_SOCKET, SO_KEEPALIVE, &(int){ 1 }, sizeof(int));
	(void)setsockopt(conn->fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
	if (conn->caller.secure)
		http_tls_begin(conn);
	else
		http_conn_open(conn, conn->port->server->options.timeout_ms);
}

/* ---- The end ---- */

static void stop_io(struct http_conn *conn)
{
	if (conn->readable != NULL) {
		evbuffer_remove_cb(bufferevent_get_output(conn->bev), on_output, conn);
		event_free(conn->readable);
		event_free(conn->more);
		event_free(conn->writable);
	}
	conn->readable = conn->more = conn->writable = NULL;
	tls_stream_free(conn->tls);
	conn->tls = NULL;
	rt_buf_done(&conn->in);
	if (conn->bev != NULL)
		bufferevent_decref(conn->bev);
	conn->bev = NULL;
	http_charge_close(&conn->charge);
	http_conn_hold(conn, 0);
	http_conn_account(conn, 0, 0);
}

/* Releases everything but the socket, and tells the handler. */
static void retire(struct http_conn *conn)
{
	struct http_server *server = conn->port->server;
	struct http_request *req = conn->request;
	if (conn->sending != NULL)
		evhttp_request_free(conn->sending);
	conn->sending = NULL;
	conn->request = NULL;
	http_takeover_end(conn);
	stop_io(conn);
	rt_list_remove(&conn->extra);
	if (conn->admitted) {
		gate_leave(&conn->port->gate, conn->caller.address);
		server->stats.connections--;
	}
	conn->admitted = false;
	if (req == NULL)
		return;
	req->conn = NULL;
	server->orphans++;
	if (req->on_close != NULL)
		req->on_close(req, req->on_close_arg);
}

void http_conn_destroy(struct http_conn *conn)
{
	ASSERT(conn->state != CONN_HANDSHAKE);
	if (conn->evcon != NULL)
		evhttp_connection_free(conn->evcon);
	retire(conn);
	if (conn->discard != NULL) {
		event_free(conn->discard);
		conn->port->server->lingering--;
	}
	event_free(conn->work);
	event_free(conn->deadline);
	if (conn->fd >= 0)
		close(conn->fd);
	rt_list_remove(&conn->link);
	rt_free(conn);
}

static void on_discard(evutil_socket_t fd, short what, void *arg)
{
	char bytes[65536];
	ssize_t got = recv(fd, bytes, sizeof bytes, 0);
	if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR))
		http_conn_destroy(arg);
}

static void linger_or_destroy(struct http_conn *conn)
{
	struct http_server *server = conn->port->server;
	if (!conn->linger || server->lingering == LINGERING_MAX) {
		http_conn_destroy(conn);
		return;
	}
	retire(conn);
	conn->state = CONN_LINGERING;
	conn->discard = event_new(server->base, conn->fd, EV_READ | EV_PERSIST, on_discard, conn);
	MUST(conn->discard != NULL);
	server->lingering++;
	event_del(conn->work);
	event_add(conn->discard, NULL);
	set_deadline(conn, LINGER_MS);
}

static void on_work(evutil_socket_t fd, short what, void *arg)
{
	struct http_conn *conn = arg;
	if (conn->state == CONN_ACCEPTED)
		adopt(conn);
	if (conn->state == CONN_HANDSHAKE)
		return; /* the socket is the other thread's */
	if (conn->doomed && conn->evcon != NULL)
		evhttp_connection_free(conn->evcon);
	if (conn->state == CONN_CLOSED)
		linger_or_destroy(conn);
	else
		http_io_flush(conn);
}

static void on_deadline(evutil_socket_t fd, short what, void *arg)
{
	struct http_conn *conn = arg;
	/* browsers open connections in advance, and never use some */
	if (conn->state == CONN_READING && conn->received > 0)
		conn->port->server->stats.timeouts++;
	http_conn_destroy(conn);
}

/* ---- Requests ---- */

struct bufferevent *http_conn_accept(struct event_base *base, void *arg)
{
	struct http_port *port = arg;
	struct http_conn *conn = rt_calloc(1, sizeof *conn);
	conn->port = port;
	conn->fd = -1;
	conn->caller.secure = port->flags & HTTP_PORT_TLS;
	rt_list_init(&conn->extra);
	rt_buf_init(&conn->in, SIZE_MAX);
	conn->bev = bufferevent_socket_new(base, -1, BEV_OPT_CLOSE_ON_FREE);
	conn->work = event_new(base, -1, 0, on_work, conn);
	conn->deadline = evtimer_new(base, on_deadline, conn);
	MUST(conn->bev != NULL && conn->work != NULL && conn->deadline != NULL);
	bufferevent_incref(conn->bev);
	rt_list_append(&port->server->conns, &conn->link);
	schedule(conn);
	/* the listener would accept without end, before any limit has been applied */
	if (++port->accepted == ACCEPTS_A_ROUND) {
		evconnlistener_disable(port->listener);
		evtimer_add(port->resume, &(struct timeval){ 0 });
	}
	return conn->bev;
}

struct http_conn *http_conn_serve(struct http_port *port, struct evhttp_request *ev)
{
	struct http_conn *conn = port->server->feeding;
	ASSERT(conn != NULL && conn->evcon == evhttp_request_get_connection(ev));
	ASSERT(conn->request == NULL);
	conn->state = CONN_SERVING;
	evtimer_del(conn->deadline);
	http_io_request_read(conn);
	return conn;
}

void http_conn_watch(struct http_conn *conn)
{
	conn->watched = true;
	http_io_resume(conn);
}

static void on_sent(struct evhttp_request *ev, void *arg)
{
	struct http_conn *conn = arg;
	conn->sending = NULL; /* evhttp frees it now */
	conn->state = CONN_IDLE;
	set_deadline(conn, conn->port->server->options.idle_timeout_ms);
	http_io_next_request(conn);
}

void http_conn_send(
	struct http_conn *conn, struct evhttp_request *ev, int status, const char *reason)
{
	conn->request = NULL;
	conn->sending = ev;
	conn->watched =
		false; /* or a client that has closed only its own side would lose the reply */
	evhttp_request_set_on_complete_cb(ev, on_sent, conn);
	if (status != 0)
		evhttp_send_reply(ev, status, reason, NULL);
	else
		evhttp_send_reply_end(ev);
}
