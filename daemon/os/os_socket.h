/* The kernel's memory for clients' sockets, which cgroup v2 charges to this process's container. */
#ifndef PANDO_OS_SOCKET_H
#define PANDO_OS_SOCKET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Keeps the buffers of a newly accepted TCP socket small, but for what is in flight to or from a distant client.
 * Once the receive buffers of all sockets could exceed all_bytes, a near client gets half the usual one. */
void os_socket_limit_buffers(int fd, uint64_t all_bytes);

/* The window that a near client gets at first. A larger request takes several round trips. */
#define OS_SOCKET_WINDOW_BYTES (128u << 10)
/* Keeps the receive buffer from growing. One that has not grown yet becomes that of a near client. */
void os_socket_fix_buffer(int fd, uint64_t all_bytes);
struct os_socket_buffer {
	uint32_t bytes;
	bool is_narrow;       /* it is that of a near client */
	uint32_t grown_bytes; /* if not: by how much it exceeds the smallest of those */
};
struct os_socket_buffer os_socket_buffer(int fd);
/* Gives a socket with a fixed buffer a larger window, which is fixed too. */
void os_socket_widen(int fd, int window_bytes);

/* The memory that its queues take; zeros if the kernel does not tell. */
struct os_socket_usage {
	size_t input_bytes, output_bytes;
	bool is_input_full; /* so that the window may be closed */
};
struct os_socket_usage os_socket_usage(int fd);

/* What TCP knows of the other end; zeros if the kernel does not tell. */
struct os_socket_peer {
	bool has_closed;
	/* It has space for the output and has lately been reachable, but what was sent has not been acknowledged. */
	bool is_congested;
	uint32_t unacknowledged_ms; /* since an acknowledgement last arrived */
	uint32_t silence_ms;        /* since data last arrived */
};
struct os_socket_peer os_socket_peer(int fd);

/* Packets with data since the connection opened. The counts wrap around. */
struct os_socket_packets {
	uint32_t sent, resent;
	uint32_t duplicates; /* resent, although the first had arrived */
};
/* False if the kernel does not count them. */
bool os_socket_packets(int fd, struct os_socket_packets *ret);

/* Whether closing it resets the connection. Otherwise the kernel keeps its output, for minutes if nobody reads. */
void os_socket_set_reset(int fd, bool resets);

#endif
