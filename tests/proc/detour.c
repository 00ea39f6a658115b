/* An LD_PRELOAD module that sends outgoing connections for 127.0.0.1 to the same port of 127.0.0.2, where a test can
 * put a proxy between members without changing their configuration. */
#include <dlfcn.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>

/* glibc declares connect with a transparent union, which ISO C cannot match; so only the symbol has that name. */
__attribute__((visibility("default"))) int detour_connect(
	int fd, const struct sockaddr *to, socklen_t len) __asm__("connect");

int detour_connect(int fd, const struct sockaddr *to, socklen_t len)
{
	int (*real_connect)(int, const struct sockaddr *, socklen_t);
	struct sockaddr_in proxy;
	*(void **)&real_connect = dlsym(RTLD_NEXT, "connect");
	if (to->sa_family != AF_INET || len != sizeof proxy)
		return real_connect(fd, to, len);
	memcpy(&proxy, to, sizeof proxy);
	if (proxy.sin_addr.s_addr == htonl(INADDR_LOOPBACK))
		proxy.sin_addr.s_addr = htonl(INADDR_LOOPBACK + 1);
	return real_connect(fd, (const struct sockaddr *)&proxy, len);
}
