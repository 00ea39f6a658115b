/* Looking up a server's addresses, for libpando and for the commands that open sockets themselves. */
#ifndef PANDO_COMMON_LOOKUP_H
#define PANDO_COMMON_LOOKUP_H

#include <netdb.h>
#include <stdbool.h>
#include <string.h>
#include <strings.h>

static inline bool lookup_is_localhost(const char *host)
{
	static const char name[] = "localhost";
	const char *dot = strrchr(host, '.');
	return (strcspn(host, ".") == strlen(name) && strncasecmp(host, name, strlen(name)) == 0) ||
	       (dot != NULL && strcasecmp(dot + 1, name) == 0);
}

/* getaddrinfo for TCP, with its result and its rule of ownership. It asks only for the address families that this host
 * has, because some name servers never answer the other queries. Loopback addresses do not count towards those families
 * but can be reached, so localhost, and a host that has no address in them, get all families. */
static inline int lookup_host(const char *host, const char *port, struct addrinfo **ret)
{
	struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_ADDRCONFIG };
	if (!lookup_is_localhost(host)) {
		int err = getaddrinfo(host, port, &hints, ret);
		if (err != EAI_NONAME && err != EAI_NODATA && err != EAI_ADDRFAMILY)
			return err;
	}
	hints.ai_flags = 0;
	return getaddrinfo(host, port, &hints, ret);
}

#endif
