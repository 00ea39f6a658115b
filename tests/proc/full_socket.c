/* Loaded before the C library: every other send finds its socket full, so each has to be repeated. */
#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/socket.h>

#define DESCRIPTORS 1024

__attribute__((visibility("default"))) ssize_t send(int fd, const void *buf, size_t n, int flags)
{
	static bool was_refused[DESCRIPTORS];
	bool *refuses = &was_refused[fd % DESCRIPTORS];
	*refuses = !*refuses;
	if (!*refuses)
		return sendto(fd, buf, n, flags, NULL, 0);
	errno = EAGAIN;
	return -1;
}
