/* Ports and routes. */
#include "daemon/net/http/http_int.h"

#include <errno.h>
#include <event2/listener.h>

#include "daemon/os/os_clock.h"
#include "schema/runtime/rt_mem.h"

#define ACCEPT_PAUSE_MS 100

struct http_server *http_server_new(struct event_base *base, const struct http_options *options)
{
	struct http_server *server = rt_calloc(1, sizeof *server);
	server->base = base;
	server->options = *options;
	server->branch = http_branch_new(options->account, base, http_conn_evict);
	rt_list_init(&server->ports);
	rt_list_init(&server->conns);
	return server;
}

struct event_base *http_event_base(const struct http_server *server) { return server->base; }

size_t http_buffer_limit(const struct http_server *server)
{
	return server->options.max_buffer_bytes;
}

size_t http_reserve_limit(const struct http_server *server)
{
	return server->options.account->max_work_bytes - server->options.max_buffer_bytes;
}

const struct http_stats *http_server_stats(const struct http_server *server)
{
	return &server->stats;
}

void http_server_started(struct http_server *server) { server->started = true; }

void http_add_route(struct http_server *server, const struct http_route *route)
{
	ASSERT(route->prefix[0] == '/');
	server->routes = rt_realloc(server->routes, (server->route_count + 1) * sizeof *route);
	server->routes[server->route_count++] = *route;
}

const struct http_route *http_find_route(const struct http_port *port, const char *path)
{
	const struct http_route *best = NULL;
	size_t best_len = 0;
	for (size_t i = 0; i < port->server->route_count; i++) {
		const struct http_route *route = &port->server->routes[i];
		size_t len = strlen(route->prefix);
		if (route->service != port->service || len <= best_len ||
			strncmp(path, route->prefix, len) != 0 ||
			((port->flags & HTTP_PORT_MONITORING) && !route->monitoring))
			continue;
		if (path[len] == '\0' || (path[len] == '/' && len > 1 && !route->exact)) {
			best = route;
			best_len = len;
		}
	}
	return best;
}

static void on_resume(evutil_socket_t fd, short what, void *arg)
{
	struct http_port *port = arg;
	port->accepted = 0;
	evconnlistener_enable(port->listener);
}

/* evhttp keeps the listener's argument for itself, and the error callback gets that. */
static _Thread_local struct http_server *listening;

/* Mostly out of descriptors: a level-triggered listener would spin. */
static void on_accept_error(struct evconnlistener *listener, void *evhttp)
{
	say_limited(&listening->trouble, run_now_ms(), RUN_CONF_ERROR,
		"cannot accept an HTTP connection: %s", strerror(errno));
	struct timeval pause = http_timeval(ACCEPT_PAUSE_MS);
	evconnlistener_disable(listener);
	rt_list_each (&listening->ports, link, next) {
		struct http_port *port = rt_list_entry(link, struct http_port, link);
		if (port->listener == listener)
			evtimer_add(port->resume, &pause);
	}
}

void http_server_listen(struct http_server *server, int fd, unsigned flags)
{
	const struct http_options *options = &server->options;
	http_server_listen_for(server, fd, flags, NULL,
		(flags & HTTP_PORT_MONITORING ? options->monitoring_tls : options->tls)
			.client_auth);
}

void http_server_listen_for(struct http_server *server, int fd, unsigned flags,
	const struct http_service *service, enum tls_client_auth client_auth)
{
	const struct http_options *options = &server->options;
	struct http_port *port = rt_calloc(1, sizeof *port);
	port->server = server;
	port->flags = flags;
	port->service = service;
	port->client_auth = client_auth;
	rt_list_init(&port->extras);
	ASSERT(!(flags & HTTP_PORT_TLS) || server->handshaker != NULL);
	port->evhttp = evhttp_new(server->base);
	port->resume = evtimer_new(server->base, on_resume, port);
	port->listener = evconnlistener_new(
		server->base, NULL, NULL, LEV_OPT_CLOSE_ON_EXEC | LEV_OPT_CLOSE_ON_FREE, 0, fd);
	MUST(port->evhttp != NULL && port->resume != NULL && port->listener != NULL);
	MUST(evhttp_bind_listener(port->evhttp, port->listener) != NULL);
	listening = server;
	evconnlistener_set_error_cb(port->listener, on_accept_error);
	evhttp_set_max_headers_size(port->evhttp, (ev_ssize_t)options->max_header_bytes);
	evhttp_set_max_body_size(port->evhttp, (ev_ssize_t)options->max_body_bytes);
	evhttp_set_default_content_type(port->evhttp, NULL);
	evhttp_set_allowed_methods(port->evhttp, UINT16_MAX); /* we refuse them in JSON */
	evhttp_set_bevcb(port->evhttp, http_conn_accept, port);
	evhttp_set_gencb(port->evhttp, http_dispatch, port);
	gate_init(&port->gate, 0, 0, options->max_files); /* its limits follow the memory */
	rt_list_append(&server->ports, &port->link);
}

void http_server_close(struct http_server *server)
{
	http_tls_stop(server);
	while (!rt_list_empty(&server->conns))
		http_conn_destroy(rt_list_entry(server->conns.next, struct http_conn, link));
	rt_list_each (&server->ports, link, next) {
		struct http_port *port = rt_list_entry(link, struct http_port, link);
		evhttp_free(port->evhttp);
		event_free(port->resume);
		gate_done(&port->gate);
		rt_free(port);
	}
	rt_list_init(&server->ports);
}

void http_server_free(struct http_server *server)
{
	ASSERT(rt_list_empty(&server->ports) && server->requests == 0);
	http_tls_stop(server); /* if it has never served */
	http_branch_free(server->branch);
	rt_free(server->routes);
	rt_free(server);
}
