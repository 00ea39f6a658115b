/* Reads the events of a crowd whose sockets it has inherited, for tests/bench/crowd_ports.py:
 *
 *     drain MARK AGAIN FD...
 *
 * It counts the text MARK in what arrives. Unless AGAIN is empty, it sends that after each reply of Consul's, with the
 * reply's index in place of its "#". Once standard input has ended and nothing more comes, it prints the count and the
 * monotonic time of the last event. A mark that is split between two reads is missed, which costs under 0.1 %. */
#include <err.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum { QUIET_MS = 500 };

static char bytes[(1 << 18) + 1];

static void ask_again(int fd, const char *again)
{
	static const char header[] = "X-Consul-Index: ";
	const char *index = strcasestr(bytes, header);
	int before = (int)strcspn(again, "#");
	if (index != NULL &&
		dprintf(fd, "%.*s%lld%s", before, again, strtoll(index + strlen(header), NULL, 10),
			again + before + 1) < 0)
		err(1, "cannot ask again");
}

static long count_marks(const char *mark, size_t len)
{
	long count = 0;
	for (const char *at = bytes;
		(at = memmem(at, (size_t)(bytes + len - at), mark, strlen(mark))) != NULL; at++)
		count++;
	return count;
}

int main(int argc, char **argv)
{
	if (argc < 4)
		errx(2, "usage: drain MARK AGAIN FD...");
	int poller = epoll_create1(0);
	for (int i = 2; i < argc; i++) {
		int fd = i == 2 ? STDIN_FILENO : (int)strtol(argv[i], NULL, 10);
		if (epoll_ctl(poller, EPOLL_CTL_ADD, fd,
			    &(struct epoll_event){ EPOLLIN, { .fd = fd } }) != 0)
			err(1, "cannot poll");
	}
	long events = 0;
	struct timespec last = { 0 };
	struct epoll_event ready[256];
	for (int count, wait_ms = -1; (count = epoll_wait(poller, ready, 256, wait_ms)) > 0;) {
		for (int i = 0; i < count; i++) {
			int fd = ready[i].data.fd;
			ssize_t got = read(fd, bytes, sizeof bytes - 1);
			if (fd == STDIN_FILENO) {
				wait_ms = epoll_ctl(poller, EPOLL_CTL_DEL, fd, NULL) + QUIET_MS;
				continue;
			}
			if (got <= 0)
				errx(1, "a watcher was disconnected");
			bytes[got] = '\0';
			events += count_marks(argv[1], (size_t)got);
			if (*argv[2] != '\0')
				ask_again(fd, argv[2]);
		}
		clock_gettime(CLOCK_MONOTONIC, &last);
	}
	printf("%ld %lld.%09ld\n", events, (long long)last.tv_sec, last.tv_nsec);
	return 0;
}
