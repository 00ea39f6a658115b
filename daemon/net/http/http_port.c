/* Listening and admission, on the acceptor's thread.
 *
 * A connection above a port's limits is an extra one. It may send one request, which is served only if
 * it is for monitoring. There are few extra connections, and a new one ends another. */
#include "daemon/net/http/http_int.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/text/host_port.h"
#include "daemon/base/minmax.h"
#include "daemon/os/os_clock.h"
#include "daemon/os/os_socket.h"
#include "schema/runtime/rt_mem.h"

/* This is below the limit on extra connections, so that each is read before a newer one can evict it. */
#define ACCEPTS_A_ROUND (LIMIT_HTTP_EXTRA_CONNECTIONS / 2)
#define CONNECTIONS_MIN 32u /* of a port, whatever the others have taken */
#define ACCEPT_PAUSE_MS 100
#define KEEP_ALIVE_S 30 /* as in etcd and Consul */

const struct http_error http_too_many_connections = { .status = 503,
	.code = "too_many_connections",
	.message = "the server has too many HTTP connections, in all or from this address",
	.remedy = "try again, or raise httpMaxConnections, httpMaxConnectionsPerAddress, "
		  "memoryBudgetBytes or the open file limit" };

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
		http_conn_close_later(victim);
}

/* Fits the port's limits to the memory that is left, so that no address gets all of that either. */
static void fit_gate(struct http_port *port, uint64_t state_bytes)
{
	const struct http_options *options = &port->server->options;
	uint64_t room = http_memory_capacity(port->server, state_bytes);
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
	const struct http_service *service = http_conn_service(conn);
	bool has_h2 = service != NULL && service->http2 != NULL;
	uint64_t state_bytes = HTTP_CONN_BYTES + (conn->caller.secure ? HTTP_HANDSHAKE_BYTES : 0);
	pthread_mutex_lock(&server->shared->mutex);
	fit_gate(port, max_u64(state_bytes, has_h2 ? HTTP_CONN_BYTES + HTTP_H2_BYTES : 0));
	conn->admitted = gate_enter(&port->gate, conn->fd, conn->caller.address) == NULL;
	pthread_mutex_unlock(&server->shared->mutex);
	if (conn->admitted) {
		http_memory_set_state(conn, state_bytes);
		server->shared->connections++;
		return true;
	}
	server->shared->connections_refused++;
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

int http_conn_open_inner(struct http_conn *outer, bool may_be_extra)
{
	struct http_server *server = outer->server;
	struct http_port *port = outer->port;
	int ends[2];
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) != 0)
		return -1;
	struct http_conn *conn = http_conn_new(server, port, ends[1]);
	conn->caller = outer->caller;
	pthread_mutex_lock(&server->shared->mutex);
	conn->admitted = gate_enter(&port->gate, conn->fd, conn->caller.address) == NULL;
	pthread_mutex_unlock(&server->shared->mutex);
	server->shared->connections += conn->admitted;
	server->shared->connections_refused += !conn->admitted;
	conn->inherited = rt_alloc(sizeof *conn->inherited);
	http_identities_init(conn->inherited);
	struct http_caller proven = outer->caller;
	if (!(conn->admitted || (may_be_extra && conn->fd < port->gate.fd_end)) ||
		!http_identities_read(conn->inherited, outer, &proven)) {
		http_conn_destroy(conn);
		close(ends[0]);
		return -1;
	}
	http_memory_set_state(conn, HTTP_CONN_BYTES);
	http_request_begin(conn); /* so it cannot turn out to be HTTP/2 again */
	http_conn_set_deadline(conn, server->options.timeout_ms);
	http_io_resume(conn);
	return ends[0];
}

void http_port_leave(struct http_conn *conn)
{
	struct http_shared *shared = conn->server->shared;
	if (!conn->admitted)
		return;
	pthread_mutex_lock(&shared->mutex);
	gate_leave(&conn->port->gate, conn->caller.address);
	pthread_mutex_unlock(&shared->mutex);
	shared->connections--;
}

/* ---- Listening ---- */

static void name_caller(struct http_caller *caller, const struct sockaddr *from, socklen_t len)
{
	char host[NI_MAXHOST] = "?", port[NI_MAXSERV] = "?";
	(void)getnameinfo(
		from, len, host, sizeof host, port, sizeof port, NI_NUMERICHOST | NI_NUMERICSERV);
	host[strcspn(host, "%")] = '\0'; /* an IPv6 zone */
	bool is_mapped = strncmp(host, "::ffff:", 7) == 0 && strchr(host, '.') != NULL;
	const char *address = is_mapped ? host + 7 : host;
	evutil_snprintf(caller->address, sizeof caller->address, "%s", address);
	host_port_print(caller->name, sizeof caller->name, rt_slice_str(address),
		(uint32_t)strtoul(port, NULL, 10));
}

/* False if there is none to accept now. */
static bool accept_one(struct http_port *port)
{
	struct sockaddr_storage from;
	socklen_t len = sizeof from;
	int fd = accept4(port->fd, (struct sockaddr *)&from, &len, SOCK_NONBLOCK | SOCK_CLOEXEC);
	if (fd < 0 && errno != EAGAIN && errno != EINTR && errno != ECONNABORTED) {
		/* Mostly out of descriptors: a level-triggered listener would spin. */
		say_limited(&port->server->trouble, run_now_ms(), RUN_CONF_ERROR,
			"cannot accept an HTTP connection: %s", strerror(errno));
		struct timeval pause = http_timeval(ACCEPT_PAUSE_MS);
		event_del(&port->readable);
		MUST(evtimer_add(&port->resume, &pause) == 0);
	}
	if (fd < 0)
		return false;
	/* Keeps a NAT from forgetting a quiet stream or long poll, and finds those whose client has vanished. */
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){ KEEP_ALIVE_S }, sizeof(int));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){ KEEP_ALIVE_S }, sizeof(int));
	(void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){ 1 }, sizeof(int));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
	os_socket_limit_buffers(fd, pool_receive_buffer_bytes(port->server->options.pool));
	struct http_conn *conn = http_conn_new(port->server, port, fd);
	name_caller(&conn->caller, (struct sockaddr *)&from, len);
	if (!admit(conn) || conn->close_pending) {
		http_conn_destroy(conn);
	} else if (conn->caller.secure) {
		http_tls_begin(conn);
	} else {
		http_conn_set_deadline(conn, port->server->options.timeout_ms);
		http_io_resume(conn);
	}
	return true;
}

static void accept_some(struct http_port *port, unsigned most)
{
	while (most > 0 && accept_one(port))
		most--;
}

static void on_readable(evutil_socket_t fd, short what, void *port)
{
	accept_some(port, ACCEPTS_A_ROUND);
}

static void on_resume(evutil_socket_t fd, short what, void *arg)
{
	MUST(event_add(&((struct http_port *)arg)->readable, NULL) == 0);
}

void http_server_listen(struct http_server *server, int fd, unsigned flags, unsigned service,
	enum tls_client_auth client_auth)
{
	ASSERT(server == server->shared->acceptor && service < HTTP_SERVICES_MAX);
	ASSERT(!(flags & HTTP_PORT_TLS) || server->handshaker != NULL);
	struct http_port *port = rt_alloc(sizeof *port);
	*port = (struct http_port){ .server = server,
		.flags = flags,
		.service = service,
		.client_auth = client_auth,
		.fd = fd };
	rt_list_init(&port->extras);
	gate_init(&port->gate, 0, 0, server->options.max_files); /* its limits follow the memory */
	MUST(evtimer_assign(&port->resume, server->base, on_resume, port) == 0);
	MUST(event_assign(&port->readable, server->base, fd, EV_READ | EV_PERSIST, on_readable,
		     port) == 0);
	MUST(event_add(&port->readable, NULL) == 0);
	rt_list_append(&server->ports, &port->link);
}

void http_port_close(struct http_port *port)
{
	if (port->fd < 0)
		return;
	accept_some(port, SOMAXCONN); /* or they would be reset */
	event_del(&port->readable);
	event_del(&port->resume);
	close(port->fd);
	port->fd = -1;
}
