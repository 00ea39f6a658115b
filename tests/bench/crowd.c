/* A crowd that watches one subtree recursively, for tests/bench/crowd.py:
 *
 *     crowd WATCHERS IN_FLIGHT SECONDS PORT
 *
 * One session creates nodes there with that many requests in flight, and another reads a node once a millisecond. It
 * prints one line of JSON when every watcher has had every event, and fails at any error. */
#include <err.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>

#include "tests/bench/session.h"

enum { READS_MAX = 1000000, EVENT_HEAD_BYTES = 4 + 16 + 4 + 4 + 4 };

static uint16_t port;
static int poller;
static atomic_bool is_over;
static atomic_llong event_bytes;
static int64_t read_us[READS_MAX];
static size_t reads;

static void *count_events(void *arg)
{
	static uint8_t bytes[1 << 18];
	struct epoll_event ready[256];
	while (!is_over) {
		int count = epoll_wait(poller, ready, 256, 10);
		for (int i = 0; i < count; i++) {
			ssize_t got = recv(ready[i].data.fd, bytes, sizeof bytes, 0);
			if (got <= 0)
				errx(1, "a watcher was disconnected");
			event_bytes += got;
		}
	}
	return NULL;
}

static void begin_request(int32_t op)
{
	begin_frame();
	wire_request_header_encode(&out, &(struct wire_request_header){ 1, op });
}

static void expect_success(int fd)
{
	struct rt_reader reply = receive_frame(fd);
	struct wire_reply_header header;
	if (wire_reply_header_decode(&reply, &header) != 0 || header.err != 0)
		errx(1, "a request has failed");
}

static void *read_steadily(void *arg)
{
	int fd = open_session(port);
	while (!is_over && reads < READS_MAX) {
		int64_t began_us = now_us();
		begin_request(WIRE_OP_EXISTS);
		wire_path_watch_request_encode(
			&out, &(struct wire_path_watch_request){ rt_slice_str("/"), false });
		send_frame(fd);
		expect_success(fd);
		read_us[reads++] = now_us() - began_us;
		usleep(1000);
	}
	return NULL;
}

/* Returns the size of its event. */
static int64_t send_create(int fd, const char *path)
{
	begin_request(WIRE_OP_CREATE);
	wire_create_request_encode(&out, &(struct wire_create_request){ rt_slice_str(path),
						 rt_slice_str("value"), OPEN_ACL, 0 });
	send_frame(fd);
	return EVENT_HEAD_BYTES + (int64_t)strlen(path);
}

static void add_watcher(const char *root)
{
	int fd = open_session(port);
	begin_request(WIRE_OP_ADD_WATCH);
	wire_add_watch_request_encode(
		&out, &(struct wire_add_watch_request){ rt_slice_str(root), 1 });
	send_frame(fd);
	expect_success(fd);
	if (epoll_ctl(poller, EPOLL_CTL_ADD, fd, &(struct epoll_event){ EPOLLIN, { .fd = fd } }) !=
		0)
		err(1, "cannot poll");
}

static int by_value(const void *a, const void *b)
{
	return (*(const int64_t *)a > *(const int64_t *)b) -
	       (*(const int64_t *)a < *(const int64_t *)b);
}

int main(int argc, char **argv)
{
	if (argc != 5)
		errx(2, "usage: crowd WATCHERS IN_FLIGHT SECONDS PORT");
	long watchers = strtol(argv[1], NULL, 10), in_flight = strtol(argv[2], NULL, 10);
	port = (uint16_t)strtol(argv[4], NULL, 10);
	poller = epoll_create1(0);
	char root[32], path[64];
	(void)snprintf(root, sizeof root, "/crowd-%d", (int)getpid());
	int writer = open_session(port);
	(void)send_create(writer, root);
	expect_success(writer);
	for (long i = 0; i < watchers; i++)
		add_watcher(root);

	pthread_t threads[2];
	if (pthread_create(&threads[0], NULL, count_events, NULL) != 0 ||
		pthread_create(&threads[1], NULL, read_steadily, NULL) != 0)
		errx(1, "cannot start a thread");
	int64_t began_us = now_us(), end_us = began_us + (int64_t)(1e6 * strtod(argv[3], NULL)),
		bytes = 0;
	long sent = 0;
	for (long answered = 0; answered < sent || now_us() < end_us; answered++) {
		for (; sent - answered < in_flight && now_us() < end_us; sent++) {
			(void)snprintf(path, sizeof path, "%s/node-%07ld", root, sent);
			bytes += send_create(writer, path);
		}
		if (answered < sent)
			expect_success(writer);
	}
	while (event_bytes < bytes * watchers)
		usleep(100);
	double seconds = (double)(now_us() - began_us) / 1e6;
	is_over = true;
	for (int i = 0; i < 2; i++)
		pthread_join(threads[i], NULL);
	qsort(read_us, reads, sizeof *read_us, by_value);
	size_t middle = reads / 2;
	printf("{\"rate\": %.0f, \"read_ms\": %.3f}\n", (double)(sent * watchers) / seconds,
		(double)read_us[middle] / 1000);
	return 0;
}
