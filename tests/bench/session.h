/* Blocking sessions on loopback, for the load generators. Any error ends the program. */
#ifndef PANDO_BENCH_SESSION_H
#define PANDO_BENCH_SESSION_H

#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <time.h>
#include <unistd.h>

#include "schema/wire_gen.h"

#define FRAME_BYTES 1000000u
#define PATIENCE_MS 300000
#define OPEN_ACL ((struct rt_vec){ (const uint8_t *)"\0\0\0\37\0\0\0\5world\0\0\0\6anyone", 23, 1 })

/* The request that is being written, and then its reply. */
static _Thread_local uint8_t frame[FRAME_BYTES];
static _Thread_local struct rt_writer out;

static inline int64_t now_us(void)
{
	struct timespec now;
	clock_gettime(CLOCK_MONOTONIC, &now);
	return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static inline void begin_frame(void) { out = rt_writer_of(frame + 4, sizeof frame - 4); }

static inline void send_frame(int fd)
{
	ssize_t bytes = out.p - frame;
	rt_store32(frame, (uint32_t)bytes - 4);
	if (out.full || write(fd, frame, (size_t)bytes) != bytes)
		err(1, "cannot send a request");
}

static inline struct rt_reader receive_frame(int fd)
{
	if (recv(fd, frame, 4, MSG_WAITALL) != 4 || rt_load32(frame) > sizeof frame)
		errx(1, "the connection has ended");
	ssize_t bytes = recv(fd, frame, rt_load32(frame), MSG_WAITALL);
	return rt_reader_of(frame, bytes > 0 ? (size_t)bytes : 0);
}

static inline int open_session(uint16_t port)
{
	struct sockaddr_in to = { .sin_family = AF_INET,
		.sin_port = htons(port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	if (connect(fd, (struct sockaddr *)&to, sizeof to) != 0)
		err(1, "cannot connect");
	(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
	begin_frame();
	wire_connect_request_encode(&out, &(struct wire_connect_request){ .timeout_ms = PATIENCE_MS,
						  .passwd = rt_slice_of((uint8_t[16]){ 0 }, 16) });
	send_frame(fd);
	(void)receive_frame(fd);
	return fd;
}

#endif
