/* A connection's life cycle: its events, deadlines and memory, and its end. */
#include "daemon/net/http/http_int.h"

#include <sys/socket.h>
#include <unistd.h>

#include "daemon/os/os_clock.h"
#include "daemon/os/os_socket.h"
#include "schema/runtime/rt_mem.h"

#define LINGER_MS 2000 /* of silence */
#define LINGERING_MAX 64u
#define DRAIN_GRACE_MS 200 /* for a request that is on its way when a stop begins */

void http_conn_schedule(struct http_conn *conn)
{
	struct http_server *server = conn->server;
	if (!rt_list_empty(&conn->due))
		return;
	if (rt_list_empty(&server->due))
		event_active(&server->work, EV_TIMEOUT, 0);
	rt_list_append(&server->due, &conn->due);
}

void http_conn_set_deadline(struct http_conn *conn, int64_t ms)
{
	if (conn->server->draining && conn->state < CONN_BODY)
		ms = DRAIN_GRACE_MS;
	(void)event_base_update_cache_time(conn->server->base); /* as in await_writable */
	struct timeval tv = http_timeval(ms > 0 ? ms : 0);
	MUST(evtimer_add(&conn->deadline, &tv) == 0);
}

/* ---- The end ---- */

void http_conn_set_reset(struct http_conn *conn, bool resets)
{
	if (resets != conn->resets)
		os_socket_set_reset(conn->fd, resets);
	conn->resets = resets;
}

void http_conn_close_later(struct http_conn *conn)
{
	if (conn->state == CONN_HANDSHAKE && !conn->close_pending)
		tls_handshake_cancel(&conn->handshake);
	conn->close_pending = true;
	http_memory_close(conn);
	rt_list_remove(&conn->extra);
	http_conn_schedule(conn);
}

void http_conn_shed(struct http_conn *conn, const char *why)
{
	struct http_server *server = conn->server;
	server->shared->shed++;
	say_limited(&server->refused, run_now_ms(), RUN_CONF_WARN, "%s: HTTP connection closed: %s",
		conn->caller.name, why);
	http_conn_close_later(conn);
	if (conn->kernel_bytes > 0)
		http_conn_set_reset(conn, true);
	/* Free the output now, since many more replies may be made before the connection is closed. */
	MUST(evbuffer_drain(conn->out, http_conn_backlog(conn)) == 0);
}

bool http_conn_is_closing(const struct http_conn *conn)
{
	return conn->close_pending || conn->close_when_sent;
}

void http_conn_finish(struct http_conn *conn)
{
	conn->close_when_sent = conn->linger = true;
	http_conn_schedule(conn);
}

static void delete_events(struct http_conn *conn)
{
	rt_list_remove(&conn->due);
	event_del(&conn->deadline);
	event_del(&conn->readable);
	event_del(&conn->writable);
	event_del(&conn->more);
}

/* Releases everything but the socket, and tells the handler. */
static void retire(struct http_conn *conn)
{
	struct http_request *req = conn->request;
	http_conn_close_later(conn);
	http_takeover_end(conn);
	/* close_notify would tell the client that a reply which was cut off is complete */
	if (conn->state == CONN_IDLE)
		tls_stream_shutdown(conn->tls);
	tls_stream_free(conn->tls);
	if (conn->inherited != NULL)
		http_identities_done(conn->inherited);
	rt_free(conn->inherited);
	rt_buf_done(&conn->in);
	evbuffer_free(conn->out);
	http_port_leave(conn);
	if (req == NULL)
		return;
	req->conn = NULL;
	conn->request = NULL;
	conn->server->orphans++;
	if (conn->state != CONN_SERVING)
		http_abort(req);
	else if (req->on_close != NULL)
		req->on_close(req, req->on_close_arg);
}

void http_conn_destroy(struct http_conn *conn)
{
	ASSERT(conn->state != CONN_HANDSHAKE);
	if (conn->state == CONN_LINGERING)
		conn->server->lingering--;
	else
		retire(conn);
	http_conn_detach(conn);
	receive_buffer_done(&conn->receive_buffer, conn->server->options.pool);
	close(conn->fd);
	conn->server->shared->sockets--;
	rt_free(conn);
}

static void on_discard(evutil_socket_t fd, short what, void *arg)
{
	char bytes[65536];
	ssize_t got = what & EV_READ ? recv(fd, bytes, sizeof bytes, 0) : 0;
	if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR))
		http_conn_destroy(arg);
}

/* Many clients read no reply before they have sent their whole request. */
static void linger(struct http_conn *conn)
{
	struct http_server *server = conn->server;
	struct timeval silence = http_timeval(LINGER_MS);
	retire(conn);
	delete_events(conn);
	(void)shutdown(conn->fd, SHUT_WR);
	conn->state = CONN_LINGERING;
	conn->linger = false;
	server->lingering++;
	MUST(event_assign(&conn->readable, server->base, conn->fd, EV_READ | EV_PERSIST, on_discard,
		     conn) == 0);
	MUST(event_add(&conn->readable, &silence) == 0);
	http_conn_set_deadline(conn, server->options.timeout_ms);
}

static void flush_or_close(struct http_conn *conn)
{
	rt_list_remove(&conn->due);
	if (conn->state == CONN_HANDSHAKE)
		return; /* the socket is the other thread's */
	if (!conn->close_pending)
		http_io_flush(conn);
	else if (conn->linger && conn->server->lingering < LINGERING_MAX)
		linger(conn);
	else
		http_conn_destroy(conn);
}

/* Connections that become due meanwhile wait for the events that are active already. */
void http_conn_on_due(evutil_socket_t fd, short what, void *arg)
{
	struct http_server *server = arg;
	struct rt_list due;
	http_io_send_ahead(server);
	rt_list_init(&due);
	rt_list_move(&due, &server->due);
	while (!rt_list_empty(&due))
		flush_or_close(rt_list_entry(due.next, struct http_conn, due));
}

static void on_deadline(evutil_socket_t fd, short what, void *arg)
{
	struct http_conn *conn = arg;
	/* browsers open connections in advance, and never use some */
	if (conn->request != NULL)
		conn->server->shared->timeouts++;
	http_conn_close_later(conn);
}

/* ---- Its server ---- */

void http_conn_attach(struct http_conn *conn, struct http_server *server)
{
	struct event_base *base = server->base;
	conn->server = server;
	conn->destination = NULL;
	if (conn->request != NULL)
		conn->request->server = server;
	MUST(evtimer_assign(&conn->deadline, base, on_deadline, conn) == 0);
	MUST(evtimer_assign(&conn->more, base, http_io_on_readable, conn) == 0);
	MUST(event_assign(&conn->readable, base, conn->fd, EV_READ | EV_PERSIST,
		     http_io_on_readable, conn) == 0);
	MUST(event_assign(&conn->writable, base, conn->fd, EV_WRITE, http_io_on_writable, conn) ==
		0);
	rt_list_append(&server->conns, &conn->link);
	http_memory_open(conn);
}

void http_conn_detach(struct http_conn *conn)
{
	delete_events(conn);
	http_memory_close(conn);
	rt_list_remove(&conn->link);
}

struct http_conn *http_conn_new(struct http_server *server, struct http_port *port, int fd)
{
	struct http_conn *conn = rt_calloc(1, sizeof *conn);
	conn->port = port;
	conn->state = CONN_NEW;
	conn->fd = fd;
	conn->caller.secure = port->flags & HTTP_PORT_TLS;
	conn->out = evbuffer_new();
	MUST(conn->out != NULL);
	rt_list_init(&conn->due);
	rt_list_init(&conn->extra);
	rt_buf_init(&conn->in, SIZE_MAX);
	server->shared->sockets++;
	http_conn_attach(conn, server);
	return conn;
}
