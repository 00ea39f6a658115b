/* Looking up a server's addresses, for libpando, pandod and the commands that open sockets themselves. */
#ifndef PANDO_COMMON_LOOKUP_H
#define PANDO_COMMON_LOOKUP_H

#include <arpa/inet.h>
#include <netdb.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

static inline bool lookup_is_localhost(const char *host)
{
	static const char name[] = "localhost";
	const char *dot = strrchr(host, '.');
	return (strcspn(host, ".") == strlen(name) && strncasecmp(host, name, strlen(name)) == 0) ||
	       (dot != NULL && strcasecmp(dot + 1, name) == 0);
}

/* Whether this host has no IPv6 addresses but link-local ones and ::1. Nearly every host of an IPv4 network has those,
 * and AI_ADDRCONFIG takes them for IPv6. It also assumes IPv6 without a netlink socket, which pandod's unit forbids. */
static inline bool lookup_lacks_ipv6(void)
{
	FILE *file = fopen("/proc/net/if_inet6", "re");
	if (file == NULL)
		return access("/proc/net/dev", F_OK) == 0;
	bool has_other = false;
	for (char line[128]; !has_other && fgets(line, sizeof line, file) != NULL;)
		has_other = strncmp(line, "fe80", 4) != 0 &&
			    strncmp(line, "00000000000000000000000000000001", 32) != 0;
	(void)fclose(file);
	return !has_other;
}

/* Whether /etc/hosts gives it the address ::1, which glibc would turn into 127.0.0.1 if asked for IPv4 alone. */
static inline bool lookup_is_ipv6_loopback(const char *host)
{
	FILE *file = fopen("/etc/hosts", "re");
	if (file == NULL)
		return false;
	bool is_found = false;
	for (char line[1024]; !is_found && fgets(line, sizeof line, file) != NULL;) {
		line[strcspn(line, "#\r\n")] = '\0';
		char *address = line + strspn(line, " \t"),
		     *word = address + strcspn(address, " \t");
		if (*word == '\0')
			continue;
		*word++ = '\0';
		struct in6_addr parsed;
		if (inet_pton(AF_INET6, address, &parsed) != 1 || !IN6_IS_ADDR_LOOPBACK(&parsed))
			continue;
		while (!is_found && *word != '\0') {
			size_t len = strcspn(word, " \t");
			is_found = len == strlen(host) && strncasecmp(word, host, len) == 0;
			word += len + strspn(word + len, " \t");
		}
	}
	(void)fclose(file);
	return is_found;
}

/* getaddrinfo for TCP, with its result and its rule of ownership. It asks only for the address families that this host
 * has, because some name servers never answer the other queries. Loopback addresses do not count towards those families
 * but can be reached, so localhost, other names for ::1 and hosts without an address in them get all families. */
static inline int lookup_host(const char *host, const char *port, struct addrinfo **ret)
{
	struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_ADDRCONFIG };
	if (!lookup_is_localhost(host) && !lookup_is_ipv6_loopback(host)) {
		hints.ai_family = lookup_lacks_ipv6() ? AF_INET : AF_UNSPEC;
		int err = getaddrinfo(host, port, &hints, ret);
		if (err != EAI_NONAME && err != EAI_NODATA && err != EAI_ADDRFAMILY)
			return err;
	}
	hints = (struct addrinfo){ .ai_socktype = SOCK_STREAM };
	return getaddrinfo(host, port, &hints, ret);
}

#endif
