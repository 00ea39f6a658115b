/* Bounds the kernel's receive buffers of all clients' sockets, on every port.
 *
 * A request that waits for memory stays in its socket, and cgroup v2 charges that to the container. So 500 waiting
 * writers of 500 kB would take 250 MB, unless their buffers are small. A near client gets a small, fixed buffer when it
 * is accepted. A distant client needs a large one to be fast, so the kernel may enlarge its buffer as usual, until all
 * such buffers have used up the pool's allowance. From then on, each is fixed before it can grow further.
 *
 * No buffer ever shrinks, since TCP cannot withdraw a window that it has offered. */
#ifndef PANDO_RECEIVE_BUFFER_H
#define PANDO_RECEIVE_BUFFER_H

#include <stddef.h>

#include "daemon/base/pool.h"

/* Part of a connection. Starts as zeros. */
struct receive_buffer {
	uint32_t bytes;            /* its size; 0 until enough has been read to measure it */
	uint32_t grown_bytes;      /* what it has of the allowance */
	uint32_t unmeasured_bytes; /* read since that was measured */
	bool is_fixed;             /* known to be */
	bool is_wide;              /* it has one of the pool's windows */
};

/* Call these around each read of the socket, which is when the kernel enlarges a buffer. The second may be left out if
 * nothing was read. */
void receive_buffer_before_read(struct receive_buffer *b, struct pool *pool, int fd);
void receive_buffer_after_read(struct receive_buffer *b, struct pool *pool, int fd, size_t bytes);
/* A request of that size has been admitted. Lets it arrive in one round trip, if the pool has a window left. */
void receive_buffer_expect(struct receive_buffer *b, struct pool *pool, int fd, size_t bytes);
/* How much of a request of that size the socket will hold, if nobody reads it. */
uint64_t receive_buffer_holds(const struct receive_buffer *b, uint64_t bytes);
/* Gives back what it has of the pool, when its socket is closed. */
void receive_buffer_done(const struct receive_buffer *b, struct pool *pool);

#endif
