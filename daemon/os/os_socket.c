#include "daemon/os/os_socket.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <sys/socket.h>

/* Output that waits for the client's window. Unlike SO_SNDBUF, this leaves the bytes in flight unlimited. */
#define UNSENT_BYTES (32 << 10)
/* Input has no such option, so only a near client gets a fixed window from the start. */
#define NEAR_RTT_US 1000
/* TCP's handshake has promised 64 KiB. That size exactly would be mistaken for the kernel's default, which grows. */
#define REDUCED_WINDOW_BYTES (65u << 10)
/* Likewise for a host whose default, the middle value of tcp_rmem, is 256 KiB. */
#define NEAR_BUFFER_BYTES (OS_SOCKET_WINDOW_BYTES + 128)
/* A path that has carried no acknowledgement for so long is broken rather than congested. */
#define UNREACHABLE_MS 60000
/* Where Linux 5.4 has put tcpi_snd_wnd and tcpi_notsent_bytes, which glibc's struct tcp_info lacks, in words. */
#define TCP_INFO_SND_WND 57
#define TCP_INFO_NOTSENT_BYTES 36
/* Likewise tcpi_data_segs_out, and tcpi_dsack_dups of Linux 4.19. */
#define TCP_INFO_DATA_SEGS_OUT 39
#define TCP_INFO_DSACK_DUPS 54

/* From <linux/sock_diag.h>, which a musl toolchain may lack. */
enum { MEMINFO_RMEM_ALLOC = 0, MEMINFO_RCVBUF, MEMINFO_WMEM_QUEUED = 5, MEMINFO_COUNT };
/* From <linux/socket.h> and <asm/socket.h> of Linux 5.15. */
#define RCVBUF_LOCK 2
#ifndef SO_BUF_LOCK
#define SO_BUF_LOCK 72
#endif

static void set_option(int fd, int level, int name, int value)
{
	(void)setsockopt(fd, level, name, &value, sizeof value);
}

static void narrow(int fd, uint64_t all_bytes)
{
	/* A new descriptor is the lowest free one, so it counts the sockets of all ports and threads. */
	bool has_many_sockets = (uint64_t)fd * 2 * OS_SOCKET_WINDOW_BYTES > all_bytes;
	set_option(fd, SOL_SOCKET, SO_RCVBUF,
		has_many_sockets ? REDUCED_WINDOW_BYTES : NEAR_BUFFER_BYTES);
	/* With a fixed buffer, the kernel no longer raises the initial limit by itself. */
	set_option(fd, IPPROTO_TCP, TCP_WINDOW_CLAMP, OS_SOCKET_WINDOW_BYTES);
}

void os_socket_limit_buffers(int fd, uint64_t all_bytes)
{
	set_option(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, UNSENT_BYTES);
	struct tcp_info info = { 0 };
	socklen_t len = sizeof info;
	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 && info.tcpi_rtt != 0 &&
		info.tcpi_rtt <= NEAR_RTT_US)
		narrow(fd, all_bytes);
}

struct os_socket_buffer os_socket_buffer(int fd)
{
	uint32_t bytes = 0, least = 2 * REDUCED_WINDOW_BYTES; /* the kernel doubles what was set */
	socklen_t len = sizeof bytes;
	(void)getsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, &len);
	bool is_narrow = bytes == least || bytes == 2 * NEAR_BUFFER_BYTES;
	return (struct os_socket_buffer){ bytes, is_narrow,
		is_narrow || bytes < least ? 0 : bytes - least };
}

/* Without SO_BUF_LOCK, a buffer that has grown is left alone, because SO_RCVBUF might shrink it. */
void os_socket_fix_buffer(int fd, uint64_t all_bytes)
{
	if (os_socket_buffer(fd).grown_bytes == 0)
		narrow(fd, all_bytes);
	else
		set_option(fd, SOL_SOCKET, SO_BUF_LOCK, RCVBUF_LOCK);
}

/* SO_RCVBUF stops at net.core.rmem_max, which is often 208 KiB. But a buffer that is not fixed grows to hold
 * SO_RCVLOWAT, and stays that large. */
void os_socket_widen(int fd, int window_bytes)
{
	if (setsockopt(fd, SOL_SOCKET, SO_BUF_LOCK, &(int){ 0 }, sizeof(int)) == 0) {
		set_option(fd, SOL_SOCKET, SO_RCVLOWAT, window_bytes);
		set_option(fd, SOL_SOCKET, SO_RCVLOWAT, 1);
		set_option(fd, SOL_SOCKET, SO_BUF_LOCK, RCVBUF_LOCK);
	} else {
		set_option(fd, SOL_SOCKET, SO_RCVBUF, window_bytes);
	}
	set_option(fd, IPPROTO_TCP, TCP_WINDOW_CLAMP, window_bytes);
}

struct os_socket_usage os_socket_usage(int fd)
{
	uint32_t info[MEMINFO_COUNT] = { 0 };
	socklen_t len = sizeof info;
	(void)getsockopt(fd, SOL_SOCKET, SO_MEMINFO, info, &len);
	/* The kernel keeps the window open while half of the buffer is free. */
	return (struct os_socket_usage){ info[MEMINFO_RMEM_ALLOC], info[MEMINFO_WMEM_QUEUED],
		info[MEMINFO_RMEM_ALLOC] > info[MEMINFO_RCVBUF] / 2 };
}

struct os_socket_peer os_socket_peer(int fd)
{
	union {
		uint32_t words[TCP_INFO_SND_WND + 1];
		struct tcp_info tcp;
	} info = { .words[TCP_INFO_SND_WND] = UINT32_MAX };
	socklen_t len = sizeof info;
	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0)
		return (struct os_socket_peer){ 0 };
	/* With an open window, bytes stay unsent only if this host's own queue has dropped them, or TCP paces them. */
	bool is_pending = info.tcp.tcpi_unacked > 0 ||
			  (info.words[TCP_INFO_NOTSENT_BYTES] > 0 && len >= sizeof info.words);
	return (struct os_socket_peer){ .has_closed = info.tcp.tcpi_state != TCP_ESTABLISHED,
		.is_congested = is_pending && info.words[TCP_INFO_SND_WND] > 0 &&
				info.tcp.tcpi_last_ack_recv < UNREACHABLE_MS,
		.unacknowledged_ms = info.tcp.tcpi_last_ack_recv,
		.silence_ms = info.tcp.tcpi_last_data_recv };
}

bool os_socket_packets(int fd, struct os_socket_packets *ret)
{
	union {
		uint32_t words[TCP_INFO_DSACK_DUPS + 1];
		struct tcp_info tcp;
	} info;
	socklen_t len = sizeof info;
	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0 || len < sizeof info.words)
		return false;
	*ret = (struct os_socket_packets){ .sent = info.words[TCP_INFO_DATA_SEGS_OUT],
		.resent = info.tcp.tcpi_total_retrans,
		.duplicates = info.words[TCP_INFO_DSACK_DUPS] };
	return true;
}

void os_socket_set_reset(int fd, bool resets)
{
	struct linger option = { .l_onoff = resets };
	(void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &option, sizeof option);
}
