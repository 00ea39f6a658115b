/* One connection between two servers: reading, frames, the hello of an accepted one.
 *
 * C1  a connection has a descriptor exactly while it is not CONN_ENDED, and then nothing of it is handed out any more,
 *     whatever a hook did
 * C2  of each server at most one accepted connection is open, the newest */
#include "daemon/net/transport/pr_int.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "common/text/host_port.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_crc32c.h"
#include "schema/runtime/rt_mem.h"

/* Of a connection's buffer: where only a hello is read; at first, and when a large frame has gone; where much comes at
 * once. A frame that needs more gets it. */
#define IN_HELLO_BYTES (4u << 10)
#define IN_BYTES (64u << 10)
#define IN_BULK_BYTES (512u << 10)
#define IN_KEPT_BYTES (4u << 20) /* a larger buffer is kept only for the frame that needs it */
#define PROGRESS_EVERY_MS 20
#define NO_HELLO "it did not send a pando peer handshake"
#define TLS_RECORD_START 0x1603u /* a handshake record, and the major version */
#define REFUSAL_BYTES 500u /* of the words in one */
#define SILENCE_MS 2000    /* that what was sent may stay without an answer of the other kernel */
#define SILENCE_POLL_MS 250
#define KEEP_ALIVE_PROBES 127 /* the most: silence is judged by time */
#define CALM_EVERY_MS 20
#define KEEP_ALIVE_S 1 /* that it may be silent until the other kernel is asked */

void frame_head(uint8_t *head, uint32_t word, const void *message)
{
	rt_store32(head, word);
	/* continued from the length, so that this is checked too */
	rt_store32(head + 4, rt_crc32c(word, message, word & ~FRAME_REFUSAL));
}

void conn_address(const struct sockaddr_storage *a, bool with_port, char *ret, size_t room)
{
	const struct sockaddr_in *v4 = (const struct sockaddr_in *)(const void *)a;
	const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)(const void *)a;
	char text[INET6_ADDRSTRLEN] = "?";
	bool six = a->ss_family == AF_INET6;
	bool mapped = six && IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr);
	inet_ntop(six && !mapped ? AF_INET6 : AF_INET,
		mapped ? (const void *)&v6->sin6_addr.s6_addr[12]
		: six  ? (const void *)&v6->sin6_addr
		       : (const void *)&v4->sin_addr,
		text, sizeof text);
	struct rt_buf b;
	rt_buf_init(&b, room - 1);
	if (with_port)
		host_port_put(&b, rt_slice_str(text), ntohs(six ? v6->sin6_port : v4->sin_port));
	else
		rt_buf_str(&b, text);
	memcpy(ret, b.p, b.len);
	ret[b.len] = '\0';
	rt_buf_done(&b);
}

static int silence_ms(const struct pr *p)
{
	return p->patience_ms > SILENCE_MS ? (int)p->patience_ms : SILENCE_MS;
}

/* The kernel's timeout also ends a connection whose receiver answers, but with a closed window, as a slow proxy does.
 * So one that carries messages has conn_is_silent instead. */
void conn_limit_silence(const struct conn *c)
{
	int silence = c->peer != NULL && c->state == CONN_OPEN ? 0 : silence_ms(c->pr);
	setsockopt(c->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &silence, sizeof silence);
}

bool conn_is_silent(struct conn *c)
{
	struct tcp_info info = { 0 };
	socklen_t len = sizeof info;
	getsockopt(c->fd, IPPROTO_TCP, TCP_INFO, &info, &len);
	int64_t left_ms = silence_ms(c->pr) - (int64_t)info.tcpi_last_ack_recv;
	c->by_ms = c->pr->now_ms + (left_ms > 0 ? left_ms : SILENCE_POLL_MS);
	/* A closed window is probed ever more rarely, so one probe may just be on its way. */
	return left_ms <= 0 &&
	       (info.tcpi_probes > 1 ||
		       (info.tcpi_retransmits > 0 && info.tcpi_last_data_sent < info.tcpi_last_ack_recv));
}

/* Both ways: small messages leave at once, and a machine that went away without a word is noticed. */
static void tune(int fd)
{
	int one = 1, idle = KEEP_ALIVE_S, interval = KEEP_ALIVE_S, count = KEEP_ALIVE_PROBES;
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof one);
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof idle);
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof interval);
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &count, sizeof count);
}

void pr_patience(struct pr *p, int64_t ms)
{
	p->patience_ms = ms;
	rt_list_each (&p->accepted, link, next)
		conn_limit_silence(rt_list_entry(link, struct conn, link));
	rt_list_each (&p->peers, link, next) {
		const struct conn *c = rt_list_entry(link, struct peer, link)->conn;
		if (c != NULL)
			conn_limit_silence(c);
	}
}

struct conn *conn_new(struct pr *p, int fd, struct peer *peer, const struct sockaddr_storage *to)
{
	struct conn *c = rt_calloc(1, sizeof *c);
	c->pr = p;
	c->fd = fd;
	c->peer = peer;
	c->serial = ++p->serial;
	c->state = peer != NULL ? CONN_DIALS : CONN_GREETS;
	conn_address(to, peer != NULL, c->address, sizeof c->address);
	tune(fd);
	conn_limit_silence(c);
	rt_list_init(&c->link);
	if (peer == NULL) {
		rt_list_append(&p->accepted, &c->link);
		p->greeting++;
	}
	struct epoll_event ev = { .events = peer != NULL ? EPOLLOUT : EPOLLIN, .data.ptr = c };
	int r = epoll_ctl(p->epoll_fd, EPOLL_CTL_ADD, fd, &ev);
	ASSERT(r == 0 || errno == ENOMEM || errno == ENOSPC);
	if (r != 0)
		conn_end(c);
	return c;
}

void conn_want(struct conn *c, uint32_t events)
{
	struct epoll_event ev = { .events = events, .data.ptr = c };
	int r = epoll_ctl(c->pr->epoll_fd, EPOLL_CTL_MOD, c->fd, &ev);
	ASSERT(r == 0);
}

void conn_end(struct conn *c)
{
	if (c->state == CONN_ENDED)
		return;
	if (c->peer == NULL && c->state == CONN_GREETS)
		c->pr->greeting--;
	c->state = CONN_ENDED;
	tls_stream_free(c->tls);
	if (c->handshake != NULL) { /* pr_tls_work closes the socket when it comes back */
		c->handshake->owner = NULL;
		tls_handshake_cancel(c->handshake);
	} else {
		close(c->fd);
	}
	c->handshake = NULL;
	c->tls = NULL;
	c->fd = -1;
	rt_list_remove(&c->link);
	rt_list_append(&c->pr->ended, &c->link);
}

static bool send_whole(struct conn *c, const void *bytes, size_t n)
{
	ssize_t sent = tls_send(c->tls, c->fd, bytes, n);
	if (sent >= 0 && (size_t)sent != n)
		errno = ENOBUFS; /* a fresh connection takes a hello, so this is none to keep */
	return sent >= 0 && (size_t)sent == n;
}

bool conn_greet(struct conn *c) { return send_whole(c, c->pr->hello, c->pr->hello_bytes); }

void conn_refuse(struct conn *c, const char *why)
{
	uint8_t frame[FRAME_HEADER_BYTES + REFUSAL_BYTES];
	size_t n = strnlen(why, REFUSAL_BYTES);
	memcpy(frame + FRAME_HEADER_BYTES, why, n);
	frame_head(frame, (uint32_t)n | FRAME_REFUSAL, frame + FRAME_HEADER_BYTES);
	if (n > 0)
		(void)send_whole(c, frame, FRAME_HEADER_BYTES + n);
	conn_end(c);
}

void conn_failed(struct conn *c, int error, const char *reason)
{
	struct pr *p = c->pr;
	if (c->peer != NULL) {
		rt_err_set(&c->peer->reason, PANDO_EIO, "%s",
			reason != NULL ? reason
			: error != 0   ? strerror(error)
				       : "connection closed by the other side");
		peer_broke(c->peer, error);
		return;
	}
	if (reason != NULL)
		pr_tell(p, c->from, "closed the peer connection from %s: %s", c->address, reason);
	conn_end(c);
}

__attribute__((format(printf, 2, 3))) static void conn_wrong(struct conn *c, const char *fmt, ...)
{
	char text[300];
	struct rt_buf b;
	rt_buf_init(&b, sizeof text - 1);
	va_list ap;
	va_start(ap, fmt);
	rt_buf_vfmt(&b, fmt, ap);
	va_end(ap);
	memcpy(text, b.p, b.len);
	text[b.len] = '\0';
	rt_buf_done(&b);
	conn_failed(c, 0, text);
}

/* The first frame of an accepted connection. */
static void take_hello(struct conn *c, struct rt_slice hello)
{
	struct pr *p = c->pr;
	struct rt_err err = { 0 };
	uint32_t from = 0;
	bool good = conn_is_authentic(c, hello, &err) &&
		    p->config.hooks.hello(p->config.hooks.arg, MEMBER_ID_NONE, hello, &from, &err);
	if (c->state == CONN_ENDED)
		return;
	if (!good && err.code == PANDO_EAGAIN) {
		conn_end(c);
		return;
	}
	if (!good) {
		pr_tell(p, from, "rejected the peer connection from %s: %s", c->address, err.text);
		conn_refuse(c, err.text);
		return;
	}
	rt_list_each (&p->accepted, link, next) {
		struct conn *other = rt_list_entry(link, struct conn, link);
		if (other->state != CONN_OPEN || other->from != from)
			continue;
		if (other->serial > c->serial) { /* given up by that server, and only read now */
			conn_end(c);
			return;
		}
		conn_end(other); /* C2 */
	}
	if (!conn_greet(c)) {
		conn_end(c);
		return;
	}
	c->from = from;
	c->state = CONN_OPEN;
	p->greeting--;
	struct peer *e = pr_find(p, from);
	if (e != NULL && e->state == PEER_RESTS) { /* it is there: no reason to wait */
		e->next_ms = p->now_ms;
		pr_due(p, p->now_ms);
	}
}

/* What the other server has against this one: bytes from outside, for a log. */
static void take_refusal(struct conn *c, struct rt_slice words)
{
	char text[REFUSAL_BYTES + 1];
	for (uint32_t i = 0; i < words.len; i++)
		text[i] = words.p[i] < 0x20 || words.p[i] == 0x7f ? ' ' : (char)words.p[i];
	text[words.len] = '\0';
	if (c->peer == NULL) {
		conn_end(c);
		return;
	}
	pr_tell(c->pr, c->peer->id, "server %u at %s rejected this server: %s", (unsigned)c->peer->id,
		c->address, text);
	c->peer->rejects = true;
	conn_failed(c, 0, "it rejected this server");
}

static void take_frame(struct conn *c, uint32_t word, struct rt_slice message)
{
	struct pr *p = c->pr;
	if ((word & FRAME_REFUSAL) != 0)
		take_refusal(c, message);
	else if (c->peer != NULL && c->state == CONN_GREETS)
		peer_greeted(c->peer, message);
	else if (c->peer != NULL)
		conn_wrong(c, "it sent a message on a connection that it should only read");
	else if (c->state == CONN_GREETS)
		take_hello(c, message);
	else
		p->config.hooks.received(p->config.hooks.arg, c->from, message);
}

/* Hands out whole frames. How many bytes the one needs that is not whole; 0 for none begun. */
static size_t take_frames(struct conn *c)
{
	while (c->state != CONN_ENDED) { /* C1 */
		size_t have = c->in_end - c->in_begin;
		if (have < FRAME_HEADER_BYTES)
			return have == 0 ? 0 : FRAME_HEADER_BYTES;
		const uint8_t *at = c->in + c->in_begin;
		uint32_t word = rt_load32(at);
		uint32_t bytes = word & ~FRAME_REFUSAL;
		uint32_t most = (word & FRAME_REFUSAL) != 0 ? REFUSAL_BYTES
				: c->state == CONN_GREETS   ? PR_HELLO_BYTES
							    : c->pr->config.frame_bytes;
		if (bytes == 0 || bytes > most) {
			if (c->state == CONN_GREETS && word >> 16 == TLS_RECORD_START)
				conn_wrong(c,
					"it uses TLS, but this server has neither sslQuorum nor portUnification");
			else if (c->state == CONN_GREETS)
				conn_wrong(c, NO_HELLO);
			else
				conn_wrong(c, "invalid frame length %u (the maximum is %u bytes)", bytes,
					most);
			return 0;
		}
		if (have - FRAME_HEADER_BYTES < bytes)
			return FRAME_HEADER_BYTES + (size_t)bytes;
		const uint8_t *message = at + FRAME_HEADER_BYTES;
		if (rt_load32(at + 4) != rt_crc32c(word, message, bytes)) {
			if (c->state == CONN_GREETS)
				conn_wrong(c, NO_HELLO);
			else
				conn_wrong(c, "checksum mismatch in a frame of %u bytes", bytes);
			return 0;
		}
		c->in_begin += FRAME_HEADER_BYTES + (size_t)bytes;
		take_frame(c, word, rt_slice_of(message, bytes));
	}
	return 0;
}

/* Room for the rest of a frame of `need` bytes, but no more than twice what has arrived: a length alone costs nobody
 * memory. `full`: the last read filled the buffer, so more at once is better. */
static void make_room(struct conn *c, size_t need, bool full)
{
	size_t have = c->in_end - c->in_begin;
	size_t cap = c->in_cap;
	if (need > cap)
		cap = need > IN_BULK_BYTES && need < 2 * cap ? need : have > cap / 2 ? 2 * cap : cap;
	else if (full && cap < IN_BULK_BYTES)
		cap *= 2;
	else if (cap > IN_KEPT_BYTES && need <= IN_BULK_BYTES)
		cap = have == 0 ? IN_BYTES : IN_BULK_BYTES;
	if (cap == c->in_cap && have > 0 && c->in_begin + need <= cap)
		return; /* its rest fits where it is */
	if (have > 0 && c->in_begin > 0)
		memmove(c->in, c->in + c->in_begin, have);
	if (cap != c->in_cap)
		c->in = rt_realloc(c->in, cap); /* a large block grows without being copied */
	c->in_cap = cap;
	c->in_begin = 0;
	c->in_end = have;
}

/* On a connection that is only read the kernel answers each message with a packet of its own, before recv returns. It
 * can be told to wait for a few, but forgets that after a pause. */
static void calm_acks(struct conn *c)
{
	int off = 0;
	if (c->pr->now_ms - c->calm_ms < CALM_EVERY_MS)
		return;
	c->calm_ms = c->pr->now_ms;
	setsockopt(c->fd, IPPROTO_TCP, TCP_QUICKACK, &off, sizeof off);
}

static void note_progress(struct conn *c)
{
	struct pr *p = c->pr;
	if (c->peer != NULL || c->state != CONN_OPEN || p->config.hooks.receiving == NULL ||
		p->now_ms - c->progress_ms < PROGRESS_EVERY_MS)
		return;
	c->progress_ms = p->now_ms;
	p->config.hooks.receiving(p->config.hooks.arg, c->from);
}

static void read_once(struct conn *c)
{
	if (c->in == NULL) {
		c->in_cap = c->peer != NULL ? IN_HELLO_BYTES : IN_BYTES;
		c->in = rt_alloc(c->in_cap);
	}
	calm_acks(c);
	size_t room = c->in_cap - c->in_end;
	ssize_t n = tls_recv(c->tls, c->fd, c->in + c->in_end, room);
	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	if (n <= 0) {
		int error = n < 0 ? errno : 0;
		/* In TLS 1.3, the alert about a caller's certificate arrives after the handshake. */
		if (error == EPROTO && c->peer != NULL && c->state == CONN_GREETS)
			c->peer->rejects = true;
		conn_failed(c, error, error == EPROTO ? tls_stream_strerror(c->tls, error) : NULL);
		return;
	}
	c->in_end += (size_t)n;
	if (c->peer == NULL && c->state == CONN_OPEN) {
		struct peer *e = pr_find(c->pr, c->from);
		if (e != NULL)
			e->received_bytes += (uint64_t)n;
	}
	size_t need = take_frames(c);
	if (c->state != CONN_ENDED)
		make_room(c, need, (size_t)n == room);
	if (need > 0)
		note_progress(c);
}

void conn_read(struct conn *c)
{
	do
		read_once(c);
	while (tls_stream_buffered(c->tls)); /* which raises no event */
}
