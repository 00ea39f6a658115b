/* Servers and their routes, and connections on their way from one to another. */
#include "daemon/net/http/http_int.h"

#include <stdcountof.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"

/* ---- Moving ---- */

/* A request with a body is not passed on, since its memory would have to move too. */
static bool has_login_to_check(const struct http_conn *conn)
{
	const struct http_request *req = conn->request;
	return conn->server->started && !req->is_passed_on &&
	       req->message.phase == HTTP_PHASE_COMPLETE && req->message.body.len == 0 &&
	       http_header(req, "Authorization") != NULL;
}

bool http_must_move(struct http_conn *conn, const char *path)
{
	const struct http_shared *shared = conn->server->shared;
	struct http_server *acceptor = shared->acceptor;
	if (shared->worker_count == 0 || (http_conn_is_extra(conn) && conn->server == acceptor) ||
		(conn->port->flags & HTTP_PORT_MONITORING))
		return false;
	const struct http_route *route = path != NULL ? http_find_route(acceptor, conn->port, path)
						      : NULL;
	bool is_probe = route != NULL && route->monitoring &&
			!(route->takes_login && has_login_to_check(conn));
	if (is_probe == (conn->server == acceptor))
		return false;
	conn->destination =
		is_probe ? acceptor
			 : shared->workers[acceptor->next_worker++ % shared->worker_count];
	return true;
}

void http_wake(void *server) { (void)eventfd_write(((struct http_server *)server)->wake_fd, 1); }

/* On its way a connection is in no branch of the pool. All of it counts as state meanwhile, so that admission
 * stops before too many wait for a busy worker. */
static uint64_t moving_bytes(const struct http_conn *conn)
{
	return conn->state_bytes + sizeof(struct http_request) + 2 * conn->request_bytes;
}

void http_move(struct http_conn *conn)
{
	struct http_server *to = conn->destination;
	ASSERT(!conn->close_pending && http_conn_backlog(conn) == 0);
	http_conn_detach(conn);
	pool_add_state(to->options.pool, moving_bytes(conn));
	pthread_mutex_lock(&to->shared->mutex);
	bool is_first = rt_list_empty(&to->arrivals);
	rt_list_append(&to->arrivals, &conn->link);
	pthread_mutex_unlock(&to->shared->mutex);
	if (is_first)
		http_wake(to);
}

static void take_arrivals(struct http_server *server)
{
	struct rt_list arrivals;
	rt_list_init(&arrivals);
	pthread_mutex_lock(&server->shared->mutex);
	rt_list_move(&arrivals, &server->arrivals);
	pthread_mutex_unlock(&server->shared->mutex);
	rt_list_each (&arrivals, link, next) {
		struct http_conn *conn = rt_list_entry(link, struct http_conn, link);
		rt_list_remove(link);
		pool_add_state(server->options.pool, 0 - moving_bytes(conn));
		http_conn_attach(conn, server);
		MUST(event_add(&conn->readable, NULL) == 0);
		event_active(&conn->more, EV_TIMEOUT, 0);
	}
}

static void on_wake(evutil_socket_t fd, short what, void *arg)
{
	struct http_server *server = arg;
	eventfd_t count;
	(void)eventfd_read(fd, &count);
	if (server->handshaker != NULL)
		http_tls_take_finished(server);
	if (!server->closed)
		take_arrivals(server);
}

/* ---- Servers ---- */

static struct http_server *server_new(
	struct event_base *base, const struct http_options *options, struct http_shared *shared)
{
	struct http_server *server = rt_calloc(1, sizeof *server);
	server->base = base;
	server->options = *options;
	server->shared = shared;
	http_memory_init(server);
	rt_list_init(&server->ports);
	rt_list_init(&server->conns);
	rt_list_init(&server->arrivals);
	rt_list_init(&server->due);
	MUST(evtimer_assign(&server->work, base, http_conn_on_due, server) == 0);
	rt_buf_init(&server->scratch, SIZE_MAX);
	server->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	if (server->wake_fd < 0)
		run_fatal("cannot create an eventfd: %s", strerror(errno));
	MUST(event_assign(&server->wake, base, server->wake_fd, EV_READ | EV_PERSIST, on_wake,
		     server) == 0);
	MUST(event_add(&server->wake, NULL) == 0);
	return server;
}

struct http_server *http_server_new(struct event_base *base, const struct http_options *options)
{
	struct http_shared *shared = rt_calloc(1, sizeof *shared);
	pthread_mutex_init(&shared->mutex, NULL);
	shared->acceptor = server_new(base, options, shared);
	return shared->acceptor;
}

struct http_server *http_server_new_worker(struct event_base *base, struct http_server *acceptor)
{
	struct http_shared *shared = acceptor->shared;
	ASSERT(shared->worker_count < LIMIT_IO_THREADS);
	struct http_server *worker = server_new(base, &acceptor->options, shared);
	shared->workers[shared->worker_count++] = worker;
	return worker;
}

void http_server_set_service(
	struct http_server *server, unsigned number, const struct http_service *service)
{
	ASSERT(number < HTTP_SERVICES_MAX);
	server->services[number] = service;
}

struct event_base *http_event_base(const struct http_server *server) { return server->base; }

size_t http_buffer_limit(const struct http_server *server)
{
	return server->options.max_buffer_bytes;
}

size_t http_reserve_limit(const struct http_server *server)
{
	return server->options.max_work_bytes - server->options.max_buffer_bytes;
}

struct http_stats http_server_stats(const struct http_server *server)
{
	const struct http_shared *shared = server->shared;
	struct http_stats stats = { .connections = shared->connections,
		.buffer_bytes = pool_branch_bytes(shared->acceptor->branch),
		.connections_refused = shared->connections_refused,
		.timeouts = shared->timeouts,
		.shed = shared->shed,
		.foreign_refused = shared->foreign_refused };
	for (size_t i = 0; i < countof(stats.replies); i++)
		stats.replies[i] = shared->replies[i];
	for (unsigned i = 0; i < shared->worker_count; i++)
		stats.buffer_bytes += pool_branch_bytes(shared->workers[i]->branch);
	return stats;
}

void http_server_started(struct http_server *server) { server->started = true; }

void http_add_route(struct http_server *server, const struct http_route *route)
{
	ASSERT(route->prefix[0] == '/');
	server->routes = rt_array_grow(server->routes, server->route_count, sizeof *route);
	server->routes[server->route_count++] = *route;
}

const struct http_route *http_find_route(
	const struct http_server *server, const struct http_port *port, const char *path)
{
	const struct http_route *best = NULL;
	size_t best_len = 0;
	for (size_t i = 0; i < server->route_count; i++) {
		const struct http_route *route = &server->routes[i];
		if (route->service != server->services[port->service])
			continue;
		size_t len = strlen(route->prefix);
		if (len <= best_len || strncmp(path, route->prefix, len) != 0 ||
			((port->flags & HTTP_PORT_MONITORING) && !route->monitoring))
			continue;
		if (path[len] == '\0' || (path[len] == '/' && len > 1 && !route->exact)) {
			best = route;
			best_len = len;
		}
	}
	return best;
}

/* ---- The end ---- */

bool http_server_drain(struct http_server *server)
{
	if (!server->draining) {
		server->draining = true;
		rt_list_each (&server->ports, link, next)
			http_port_close(rt_list_entry(link, struct http_port, link));
		rt_list_each (&server->conns, link, next) {
			struct http_conn *conn = rt_list_entry(link, struct http_conn, link);
			if (conn->state < CONN_BODY)
				http_conn_set_deadline(conn, server->options.timeout_ms);
		}
	}
	return server->shared->sockets == 0;
}

void http_server_close(struct http_server *server)
{
	(void)http_server_drain(server);
	server->closed = true;
	http_tls_stop(server);
	take_arrivals(server);
	while (!rt_list_empty(&server->conns))
		http_conn_destroy(rt_list_entry(server->conns.next, struct http_conn, link));
}

void http_server_free(struct http_server *server)
{
	http_server_close(server); /* others may have sent it connections since */
	ASSERT(server->orphans == 0);
	rt_list_each (&server->ports, link, next) {
		struct http_port *port = rt_list_entry(link, struct http_port, link);
		gate_done(&port->gate);
		rt_free(port);
	}
	if (server == server->shared->acceptor) {
		ASSERT(server->shared->sockets == 0);
		pthread_mutex_destroy(&server->shared->mutex);
		rt_free(server->shared);
	}
	event_del(&server->work);
	event_del(&server->wake);
	close(server->wake_fd);
	http_memory_done(server);
	rt_buf_done(&server->scratch);
	rt_free(server->routes);
	rt_free(server);
}
