/* Sockets that listen: for clients and for other servers. */
#include "daemon/net/transport/tr.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <string.h>
#include <unistd.h>

#include "schema/errors_gen.h"
#include "schema/runtime/rt_buf.h"

static int listen_error(const char *where, int error, struct rt_err *ret_err)
{
	if (error == EADDRINUSE)
		return rt_err_set(ret_err, PANDO_EBUSY,
			"%s: the port is in use by another program; stop it, or choose another "
			"port with --listen or clientPort",
			where);
	if (error == EACCES)
		return rt_err_set(ret_err, PANDO_EACCES,
			"%s: permission denied; ports below 1024 need CAP_NET_BIND_SERVICE, so "
			"choose a higher one",
			where);
	if (error == EADDRNOTAVAIL)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: not an address of this host; choose one from `ip addr` for "
			"clientPortAddress or --listen",
			where);
	return rt_err_set(ret_err, PANDO_EIO, "%s: cannot listen: %s", where, strerror(error));
}

static int bind_one(const struct sockaddr *addr, socklen_t len, bool dual, int backlog)
{
	int one = 1, zero = 0;
	int fd = socket(addr->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -1;
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one); /* connections inherit it */
	if (addr->sa_family == AF_INET6)
		setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, dual ? &zero : &one, sizeof one);
	if (bind(fd, addr, len) == 0 && listen(fd, backlog) == 0)
		return fd;
	int error = errno;
	close(fd);
	errno = error;
	return -1;
}

/* IPv4 first, as ZooKeeper does: who listens at localhost is called 127.0.0.1 by many clients. Not every address of a
 * name need be this machine's. */
static int bind_name(const struct addrinfo *all, int backlog)
{
	int fd = -1;
	errno = EADDRNOTAVAIL;
	for (int v4 = 1; v4 >= 0; v4--)
		for (const struct addrinfo *a = all; a != NULL; a = a->ai_next)
			if ((a->ai_family == AF_INET) == v4 && fd < 0 &&
				(errno == EADDRNOTAVAIL || errno == EAFNOSUPPORT))
				fd = bind_one(a->ai_addr, a->ai_addrlen, false, backlog);
	return fd;
}

/* IPv4 and IPv6 on one socket. */
static int bind_everywhere(uint16_t port, int backlog)
{
	struct sockaddr_in6 any6 = {
		.sin6_family = AF_INET6, .sin6_port = htons(port), .sin6_addr = in6addr_any
	};
	struct sockaddr_in any4 = { .sin_family = AF_INET, .sin_port = htons(port) };
	int fd = bind_one((struct sockaddr *)&any6, sizeof any6, true, backlog);
	if (fd < 0 && errno != EADDRINUSE && errno != EACCES) /* a machine without IPv6 */
		fd = bind_one((struct sockaddr *)&any4, sizeof any4, false, backlog);
	return fd;
}

/* 0.0.0.0 or ::, however it is spelt. ZooKeeper serves both address families on either. */
static bool is_wildcard(const struct addrinfo *a)
{
	const void *address = a->ai_addr;
	if (a->ai_family == AF_INET)
		return ((const struct sockaddr_in *)address)->sin_addr.s_addr == htonl(INADDR_ANY);
	return a->ai_family == AF_INET6 &&
	       IN6_IS_ADDR_UNSPECIFIED(&((const struct sockaddr_in6 *)address)->sin6_addr);
}

bool tr_is_numeric(const char *host)
{
	struct addrinfo hints = { .ai_flags = AI_NUMERICHOST }, *all = NULL;
	if (getaddrinfo(host, NULL, &hints, &all) != 0)
		return false;
	freeaddrinfo(all);
	return true;
}

bool tr_local_address(const struct addrinfo *all, char ret[TR_ADDRESS_BYTES])
{
	struct sockaddr_storage a = { 0 };
	socklen_t len = sizeof a;
	int fd = bind_name(all, 0);
	if (fd < 0)
		return false;
	bool known = getsockname(fd, (struct sockaddr *)&a, &len) == 0 &&
		     getnameinfo((struct sockaddr *)&a, len, ret, TR_ADDRESS_BYTES, NULL, 0,
			     NI_NUMERICHOST) == 0;
	close(fd);
	return known;
}

static uint16_t port_of(int fd)
{
	struct sockaddr_storage a = { 0 };
	socklen_t len = sizeof a;
	if (getsockname(fd, (struct sockaddr *)&a, &len) != 0)
		return 0;
	return ntohs(a.ss_family == AF_INET6 ? ((struct sockaddr_in6 *)(void *)&a)->sin6_port
					     : ((struct sockaddr_in *)(void *)&a)->sin_port);
}

int tr_bind(const char *host, uint16_t port, int backlog, int *ret_fd, uint16_t *ret_port,
	struct rt_err *ret_err)
{
	int fd = -1;
	char where[300];
	struct rt_buf b;
	rt_buf_init(&b, sizeof where);
	rt_buf_fmt(&b, "%.*s:%u", 250, host != NULL ? host : "*", port);
	memcpy(where, b.p, b.len);
	where[b.len] = '\0';
	rt_buf_done(&b);
	if (host == NULL) {
		fd = bind_everywhere(port, backlog);
	} else {
		struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE },
				*all = NULL;
		char service[8];
		struct rt_writer w = rt_writer_of(service, sizeof service);
		struct rt_buf text;
		rt_buf_init(&text, sizeof service - 1);
		rt_buf_u64(&text, port);
		rt_put_bytes(&w, text.p, text.len);
		rt_put_u8(&w, 0);
		rt_buf_done(&text);
		int rc = getaddrinfo(host, service, &hints, &all);
		if (rc != 0)
			return rt_err_set(ret_err, PANDO_EINVAL,
				"%s: cannot resolve the address: %s; use an address of this host",
				where, gai_strerror(rc));
		fd = is_wildcard(all) ? bind_everywhere(port, backlog) : bind_name(all, backlog);
		int error = errno;
		freeaddrinfo(all);
		errno = error;
	}
	if (fd < 0)
		return listen_error(where, errno, ret_err);
	*ret_fd = fd;
	*ret_port = port_of(fd);
	return 0;
}
