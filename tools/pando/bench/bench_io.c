/* The engine: connections, the turn on one of them, and phases on all workers.
 *
 * Invariants of a connection:
 *   I1  replies come in the order of the requests, so xid_got + 1 is the next one and
 *       xid_sent - xid_got requests are in flight; each has the slot (xid & slot_mask) of its ring.
 *   I2  while `blocked`, keep_out holds what the kernel did not take and nothing new is sent.
 *   I3  w->out is empty between turns: what was not written is in keep_out. */
#include "tools/pando/bench/bench.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/bench/bench_resume.h"

enum {
	EVENTS_MAX = 256,
	BUFFER_MIN = 256 * 1024,
	SHARE_ALL = 1000,
	/* A loopback address has some 28,000 ports towards one server, and Linux looks long for each of the second
	 * half: beyond so many connections, more addresses. */
	PER_ADDRESS = 10000,
	LATE_NS = 3000000, /* more than run_main's own pace explains */
	REPLY_HEAD = 16,   /* xid, zxid, error */
	STAT_LEN = 68,
	NAP_US = 200,
	NAP_CONNS = 100, /* no server tells so many during a nap */
};

static const uint64_t second_ns = 1000000000;

/* "0000" to "9999": two look-ups make the eight digits of a node. */
static char digits[10000][4];

void die_with(enum status status, const char *fmt, ...)
{
	va_list ap;
	va_start(ap, fmt);
	fflush(stdout);
	fputs("pando bench: ", stderr);
	vfprintf(stderr, fmt, ap);
	fputc('\n', stderr);
	va_end(ap);
	_exit(status);
}

uint64_t now_ns(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * second_ns + (uint64_t)t.tv_nsec;
}

/* ---- Templates ---- */

static uint32_t mark_at(const struct tmpl *t, const char *mark, size_t from)
{
	const uint8_t *p = memmem(t->p + from, t->len - from, mark, strlen(mark));
	return p ? (uint32_t)(p - t->p) : 0;
}

void tmpl_make(struct tmpl *t, enum req_type type, const char *pattern, uint32_t size, bool watch)
{
	size_t room = strlen(pattern) + size + 128;
	memset(t, 0, sizeof *t);
	t->p = rt_alloc(room);
	struct rt_writer w = rt_writer_of(t->p, room);
	rt_put_i32(&w, 0); /* the length, below */
	rt_put_i32(&w, 0); /* xid, patched */
	rt_put_i32(&w, (int32_t)type);
	if (type != REQ_CLOSE)
		rt_put_slice(&w, rt_slice_str(pattern));
	if (type == REQ_CREATE || type == REQ_SET) {
		rt_put_u32(&w, size);
		t->value_at = (uint32_t)(w.p - t->p);
		t->value_len = size;
		memset(rt_room(&w, size), 0, size);
	}
	switch (type) {
	case REQ_CREATE:
		rt_put_i32(&w, 1);
		rt_put_i32(&w, 31); /* all rights */
		rt_put_slice(&w, rt_slice_str("world"));
		rt_put_slice(&w, rt_slice_str("anyone"));
		rt_put_i32(&w, 0); /* persistent */
		t->reply_len = REPLY_HEAD + 4 + (uint32_t)strlen(pattern);
		break;
	case REQ_GET:
		rt_put_bool(&w, watch);
		t->reply_len = REPLY_HEAD + 4 + size + STAT_LEN;
		break;
	case REQ_SET:
		rt_put_i32(&w, -1);
		t->reply_len = REPLY_HEAD + STAT_LEN;
		break;
	case REQ_DELETE:
		rt_put_i32(&w, -1);
		t->reply_len = REPLY_HEAD;
		break;
	case REQ_CLOSE:
		t->reply_len = REPLY_HEAD;
		break;
	}
	ASSERT(!w.full);
	t->len = (uint32_t)(w.p - t->p);
	rt_store32(t->p, t->len - 4);
	t->node_at = mark_at(t, "########", 0);
	t->parent_at = mark_at(t, "####/", 0);
}

void tmpl_done(struct tmpl *t)
{
	rt_free(t->p);
	memset(t, 0, sizeof *t);
}

/* ---- Writing ---- */

static void conn_epoll(struct worker *w, struct conn *c, int op, uint32_t events)
{
	struct epoll_event e = { .events = events, .data.u32 = (uint32_t)(c - w->conns) };
	if (epoll_ctl(w->epfd, op, c->fd, &e) != 0)
		die("epoll_ctl: %s", strerror(errno));
}

/* Over all workers. */
static uint32_t number_of(const struct worker *w, const struct conn *c)
{
	return (uint32_t)(c - w->conns) * w->conf->threads + w->index;
}

static const struct server *server_of(const struct worker *w, const struct conn *c)
{
	return &w->conf->server[(number_of(w, c) + c->hops) % w->conf->servers];
}

__attribute__((noreturn)) static void conn_lost(
	const struct worker *w, const struct conn *c, const char *what)
{
	die_with(tls_rejected(c->tls) ? NOT_ALLOWED : NO_SERVER,
		"%s: %s (connection %u of thread %u, %u requests unanswered)", server_of(w, c)->name,
		tls_failure(c->tls, what), (unsigned)(c - w->conns), w->index,
		c->xid_sent - c->xid_got);
}

static void keep(uint8_t **p, uint32_t *len, uint32_t *cap, const uint8_t *src, size_t n)
{
	if (n > *cap) {
		rt_free(*p);
		*cap = (uint32_t)n;
		*p = rt_alloc(n);
	}
	memcpy(*p, src, n);
	*len = (uint32_t)n;
}

/* Writes; returns how much the kernel took (0 when it takes none now). */
static size_t conn_write(const struct worker *w, struct conn *c, const uint8_t *p, size_t n)
{
	size_t took = 0;
	do { /* TLS takes a few records at a time */
		ssize_t got = tls_send(c->tls, c->fd, p + took, n - took);
		if (got >= 0)
			took += (size_t)got;
		else if (errno == EAGAIN || errno == ENOTCONN)
			break;
		else if (errno != EINTR && w->resumes)
			return n; /* the next read drops the connection */
		else if (errno != EINTR)
			conn_lost(w, c, strerror(errno));
	} while (took < n && c->tls != NULL);
	return took;
}

static void conn_block(struct worker *w, struct conn *c)
{
	c->blocked = true;
	conn_epoll(w, c, EPOLL_CTL_MOD, EPOLLIN | EPOLLOUT);
}

static void conn_close(struct conn *c)
{
	raw_login_done(&c->login);
	tls_stream_free(c->tls);
	c->tls = NULL;
	if (c->fd >= 0)
		close(c->fd);
	c->fd = -1;
}

/* Sends w->out; what remains is kept by the connection (I2, I3). */
static void conn_flush(struct worker *w, struct conn *c)
{
	size_t n = w->out_len;
	w->out_len = 0;
	if (n == 0)
		return;
	ASSERT(!c->blocked); /* I2 */
	size_t took = conn_write(w, c, w->out, n);
	if (took < n)
		keep(&c->keep_out, &c->keep_out_len, &c->keep_out_cap, w->out + took, n - took);
	if (took < n || tls_has_backlog(c->tls))
		conn_block(w, c);
}

static void conn_unblock(struct worker *w, struct conn *c)
{
	tls_flush(c->tls);
	if (c->keep_out_len != 0) {
		size_t took = conn_write(w, c, c->keep_out, c->keep_out_len);
		c->keep_out_len -= (uint32_t)took;
		memmove(c->keep_out, c->keep_out + took, c->keep_out_len);
	}
	if (c->keep_out_len != 0 || tls_has_backlog(c->tls))
		return;
	c->blocked = false;
	conn_epoll(w, c, EPOLL_CTL_MOD, EPOLLIN);
}

static inline void put_digits(uint8_t *q, const struct tmpl *t, uint32_t parents, uint64_t node)
{
	uint32_t n = (uint32_t)node;
	memcpy(q + t->node_at, digits[n / 10000], 4);
	memcpy(q + t->node_at + 4, digits[n % 10000], 4);
	if (t->parent_at != 0)
		memcpy(q + t->parent_at, digits[n % parents], 4);
}

static inline uint64_t rand_next(struct worker *w)
{
	w->rng ^= w->rng << 13;
	w->rng ^= w->rng >> 7;
	w->rng ^= w->rng << 17;
	return w->rng;
}

static inline uint32_t rand_below(struct worker *w, uint64_t n)
{
	return (uint32_t)(((rand_next(w) >> 32) * n) >> 32);
}

/* A document begins with the field that changes. */
#define JSON_HEAD "{\"stamp\":\""
#define JSON_STAMP "0000000000000000"

/* An object of exactly that size, with as many members as fit: the state of a cluster's replicas. */
static void put_document(uint8_t *q, uint32_t len)
{
	char text[160] = JSON_HEAD JSON_STAMP "\"";
	memset(q, ' ', len);
	q[len - 1] = '}';
	for (size_t at = 0, i = 0, n; at + (n = strlen(text)) < len; at += n, i++) {
		memcpy(q + at, text, n);
		unsigned id = (unsigned)(i + 1) * 2654435761u;
		snprintf(text, sizeof text,
			",\"replica%zu\":{\"core\":\"%08x\",\"node\":\"host%u.example.net:8983\",\"state\":\"%s\"}",
			i, id, id % 199, id % 7 != 0 ? "active" : "recovering");
	}
}

void tmpl_make_write(struct tmpl *t, enum req_type type, const char *pattern, const struct conf *conf)
{
	tmpl_make(t, type, pattern, conf->size, false);
	if (conf->values != VALUES_JSON || t->value_len == 0)
		return;
	put_document(t->p + t->value_at, t->value_len);
	t->value_at += sizeof JSON_HEAD - 1;
	t->value_len = sizeof JSON_STAMP - 1;
}

static void put_random(struct worker *w, uint8_t *q, uint32_t len)
{
	for (; len >= 8; q += 8, len -= 8)
		rt_store64(q, rand_next(w));
	uint64_t bits = rand_next(w);
	memcpy(q, &bits, len);
}

/* Random letters from a to p. They compress to half; a compressor would skip random bytes, at no cost. */
static inline void put_value(struct worker *w, uint8_t *q, uint32_t len)
{
	const uint64_t each_byte = 0x0101010101010101u, low = 15 * each_byte, a = 'a' * each_byte;
	for (; len >= 16; q += 16, len -= 16) {
		uint64_t bits = rand_next(w);
		rt_store64(q, (bits & low) + a);
		rt_store64(q + 8, (bits >> 4 & low) + a);
	}
	for (uint64_t bits = len != 0 ? rand_next(w) : 0; len != 0; len--, bits >>= 4)
		*q++ = (uint8_t)('a' + (bits & 15));
}

static inline void put_request(
	struct worker *w, struct conn *c, const struct tmpl *t, uint64_t node)
{
	uint8_t *q = w->out + w->out_len;
	uint32_t xid = ++c->xid_sent;
	memcpy(q, t->p, t->len);
	rt_store32(q + 4, xid & INT32_MAX);
	if (t->node_at != 0)
		put_digits(q, t, w->phase->parents, node);
	if (w->conf->values == VALUES_RANDOM)
		put_random(w, q + t->value_at, t->value_len);
	else
		put_value(w, q + t->value_at, t->value_len);
	w->out_len += t->len;
	struct slot *s = &w->slots[c->slot + (xid & w->slot_mask)];
	s->sent_ns = w->due_ns;
	s->reply_len = t->reply_len;
	w->outstanding++;
}

/* Takes the next request of the phase, or returns false at its end. */
static inline bool phase_next(struct worker *w, const struct tmpl **ret_t, uint64_t *ret_node)
{
	const struct phase *ph = w->phase;
	if (ph->stop_ns != 0 ? w->now >= ph->stop_ns : w->quota == 0)
		return false;
	w->due_ns = w->now;
	if (w->rate != 0) {
		uint64_t due_ns = w->began + (uint64_t)((double)w->issued / w->rate);
		if (due_ns > w->now)
			return false; /* not yet: run_main comes back */
		/* who waited for a slow server to take it waited as well */
		if (w->now - due_ns > LATE_NS)
			w->due_ns = due_ns;
	}
	w->quota--;
	w->issued++;
	*ret_t = &ph->t[0];
	if (ph->share < SHARE_ALL && rand_below(w, SHARE_ALL) >= ph->share)
		*ret_t = &ph->t[1];
	if (ph->random) {
		*ret_node = rand_below(w, ph->nodes);
	} else {
		*ret_node = w->next;
		w->next += w->conf->threads;
		if (*ret_node >= NODES_MAX)
			die("more than %d nodes; use a shorter --seconds", NODES_MAX);
	}
	return true;
}

/* Keeps the connection's share of requests in flight. */
static void conn_top_up(struct worker *w, struct conn *c)
{
	const struct tmpl *t;
	uint64_t node;
	if (w->phase == NULL || !c->up)
		return;
	while (!c->blocked && c->xid_sent - c->xid_got < w->conf->in_flight) {
		if (!phase_next(w, &t, &node))
			break;
		put_request(w, c, t, node);
		if (w->out_cap - w->out_len < w->out_cap / 2)
			conn_flush(w, c);
	}
	conn_flush(w, c);
}

void conn_send(struct worker *w, struct conn *c, const struct tmpl *t)
{
	if (c->blocked)
		die("the server has stopped reading");
	w->now = w->due_ns = now_ns();
	put_request(w, c, t, 0);
	conn_flush(w, c);
}

void conn_ping(struct worker *w, struct conn *c)
{
	if (c->blocked || !c->up)
		return;
	struct rt_writer out = rt_writer_of(w->out, w->out_cap);
	rt_put_i32(&out, 8); /* the length */
	rt_put_i32(&out, XID_PING);
	rt_put_i32(&out, OP_PING);
	w->out_len = (size_t)(out.p - w->out);
	conn_flush(w, c);
}

/* ---- Reading ---- */

/* The first few are shown, all are counted. */
static void conn_error(struct worker *w, const struct conn *c, const char *what, int64_t v)
{
	if (w->errors++ < 5)
		fprintf(stderr, "pando bench: connection %u of thread %u, xid %u: %s %lld\n",
			(unsigned)(c - w->conns), w->index, c->xid_got, what, (long long)v);
}

static void handle_login(struct worker *w, struct conn *c, struct rt_slice reply)
{
	char error[RAW_ERROR_BYTES];
	struct rt_buf request;
	const char *host = server_of(w, c)->host;
	rt_buf_init(&request, SIZE_MAX);
	if (!raw_login_step(&c->login, &w->conf->credentials, host, reply, &request, error))
		die_with(NOT_ALLOWED, "%s: %s", host, error);
	if (request.len > 0) { /* the last one was answered, so keep_out is free */
		keep(&c->keep_out, &c->keep_out_len, &c->keep_out_cap, request.p, request.len);
		conn_block(w, c);
	} else {
		raw_login_done(&c->login);
		c->up = true;
		w->ups++;
		w->done++;
		hist_add(&w->hist, w->now - c->opened_ns);
	}
	rt_buf_done(&request);
}

static void handle_handshake(struct worker *w, struct conn *c, const uint8_t *p, uint32_t len)
{
	struct rt_reader r = rt_reader_of(p, len);
	rt_get_i32(&r); /* protocol version */
	int32_t timeout_ms = rt_get_i32(&r);
	int64_t session = rt_get_i64(&r);
	struct rt_slice password = rt_get_slice(&r);
	if (w->resumes && !r.bad && timeout_ms <= 0 && c->session_id != 0) {
		w->sessions_lost++;
		c->session_id = 0; /* the server hangs up, and the next handshake replaces it */
		return;
	}
	if (r.bad || timeout_ms <= 0 || session == 0 || password.len != sizeof c->password ||
		(c->session_id != 0 && session != c->session_id))
		conn_lost(w, c, c->session_id != 0 ? "session lost" : "the handshake was refused");
	w->granted_ms = timeout_ms < w->granted_ms ? timeout_ms : w->granted_ms;
	c->session_id = session;
	memcpy(c->password, password.p, sizeof c->password);
	handle_login(w, c, rt_slice_of(p, len));
}

static void handle_unasked(struct worker *w, struct conn *c, uint32_t xid)
{
	if (xid == (uint32_t)XID_EVENT) {
		w->events++;
	} else if (xid != (uint32_t)XID_PING) {
		conn_error(w, c, "reply out of order: xid", (int32_t)xid);
		conn_lost(w, c, "replies are out of order");
	}
}

static void handle_error(struct worker *w, const struct conn *c, int32_t err)
{
	if (err == ERR_LOGIN_REQUIRED)
		die_with(NOT_ALLOWED, "the server requires a login; see `pando help options`");
	conn_error(w, c, err == ERR_NO_AUTH ? BENCH_DENIED ": error" : "error", err);
}

static inline void handle_reply(struct worker *w, struct conn *c, const uint8_t *p, uint32_t len)
{
	uint32_t xid = rt_load32(p);
	if (xid != ((c->xid_got + 1) & INT32_MAX) || c->xid_got == c->xid_sent) {
		handle_unasked(w, c, xid);
		return;
	}
	c->xid_got++;
	w->outstanding--;
	const struct slot *s = &w->slots[c->slot + (c->xid_got & w->slot_mask)];
	int64_t zxid = (int64_t)rt_load64(p + 4);
	int32_t err = (int32_t)rt_load32(p + 12);
	const struct phase *ph = w->phase;
	uint64_t errors = w->errors;
	if (err != 0) {
		if (ph != NULL && err == ph->also_ok)
			w->exists++;
		else
			handle_error(w, c, err);
	} else if (s->reply_len != 0 && len != s->reply_len) {
		conn_error(w, c, "a reply has the wrong length:", len);
	}
	if (zxid < c->zxid)
		conn_error(w, c, "zxid went back to", zxid);
	else
		c->zxid = zxid;
	if (ph == NULL || w->errors != errors || w->now < ph->warm_ns)
		return;
	if (ph->stop_ns != 0 && w->now > ph->stop_ns)
		return;
	w->done++;
	hist_add(&w->hist, w->now - s->sent_ns);
}

/* Consumes the whole frames in [p, p + n) and returns how many bytes they were. */
static size_t conn_parse(struct worker *w, struct conn *c, const uint8_t *p, size_t n)
{
	const uint8_t *at = p, *end = p + n;
	while (end - at >= 4) {
		uint32_t len = rt_load32(at);
		if (len < REPLY_HEAD || len > w->in_cap - 4)
			die("invalid reply length: %u bytes", len);
		if ((size_t)(end - at) - 4 < len)
			break;
		if (c->up)
			handle_reply(w, c, at + 4, len);
		else if (c->login.awaits != RAW_NEW)
			handle_login(w, c, rt_slice_of(at + 4, len));
		else
			handle_handshake(w, c, at + 4, len);
		at += 4 + len;
	}
	return (size_t)(at - p);
}

void conn_drop(struct worker *w, struct conn *c)
{
	/* The clients of a dead server spread over all others. */
	c->hops += 1 + (c->up ? rand_below(w, w->conf->servers - 1) : 0);
	w->disconnections += c->up;
	w->ups -= c->up;
	c->up = c->blocked = false;
	c->keep_in_len = c->keep_out_len = 0;
	w->outstanding -= c->xid_sent - c->xid_got;
	c->xid_got = c->xid_sent;
	conn_close(c);
}

static void conn_read(struct worker *w, struct conn *c)
{
	size_t had = c->keep_in_len;
	if (had != 0)
		memcpy(w->in, c->keep_in, had);
	ssize_t got = tls_recv(c->tls, c->fd, w->in + had, w->in_cap - had);
	if (got < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	if (got <= 0) {
		if (!c->closing && !w->resumes)
			conn_lost(w, c, got < 0 ? strerror(errno) : "closed by the server");
		conn_drop(w, c);
		return;
	}
	w->now = now_ns();
	w->quiet_since = c->heard_ns = w->now;
	size_t n = had + (size_t)got;
	size_t used = conn_parse(w, c, w->in, n);
	c->keep_in_len = 0;
	if (used < n)
		keep(&c->keep_in, &c->keep_in_len, &c->keep_in_cap, w->in + used, n - used);
	conn_top_up(w, c);
}

static void conn_readable(struct worker *w, struct conn *c)
{
	do
		conn_read(w, c);
	while (tls_stream_buffered(c->tls));
	if (!c->blocked && tls_has_backlog(c->tls)) /* of the handshake */
		conn_block(w, c);
}

__attribute__((noreturn)) static void give_up(const struct worker *w)
{
	die_with(NO_SERVER,
		"no response for %d ms, the session timeout (%llu requests outstanding)",
		w->conf->timeout_ms, (unsigned long long)w->outstanding);
}

/* A member of ZooKeeper 3.8.0 sometimes sleeps on a committed write until the next request comes, which from its own
 * clients is a ping. Only one for the same wait: a server that answers nothing else is to be given up. */
static void nudge(struct worker *w)
{
	struct conn *c = w->conns, *end = w->conns + w->conns_n;
	while (c < end && c->xid_got == c->xid_sent)
		c++;
	if (c == end || c->xid_nudged == c->xid_sent)
		return;
	c->xid_nudged = c->xid_sent;
	conn_ping(w, c);
}

void worker_turn(struct worker *w, int timeout_ms)
{
	struct epoll_event events[EVENTS_MAX];
	int n = epoll_wait(w->epfd, events, EVENTS_MAX, timeout_ms);
	if (n < 0 && errno != EINTR)
		die("epoll_wait: %s", strerror(errno));
	if (n <= 0) {
		w->now = now_ns();
		if (w->now > w->quiet_since + (uint64_t)w->conf->timeout_ms * 1000000)
			give_up(w);
		if (w->now > w->quiet_since + second_ns)
			nudge(w);
	}
	for (int i = 0; i < n; i++) {
		struct conn *c = &w->conns[events[i].data.u32];
		if (events[i].events & EPOLLOUT && c->blocked) {
			conn_unblock(w, c);
			if (!c->blocked)
				conn_top_up(w, c);
		}
		if (c->fd >= 0 && events[i].events & (EPOLLIN | EPOLLHUP | EPOLLERR))
			conn_readable(w, c);
	}
}

static void all_epoll(struct worker *w, uint32_t events)
{
	for (struct conn *c = w->conns; c < w->conns + w->conns_n; c++)
		conn_epoll(w, c, EPOLL_CTL_MOD, events);
}

uint64_t worker_await_all(struct worker *w, const struct tmpl *t)
{
	struct epoll_event events[EVENTS_MAX];
	struct conn *last = &w->conns[w->conns_n - 1];
	all_epoll(w, EPOLLIN | EPOLLONESHOT);
	uint64_t began = now_ns(), ns = 0;
	conn_send(w, last, t);
	while (last->blocked) { /* a large one */
		struct pollfd room = { .fd = last->fd, .events = POLLOUT };
		if (poll(&room, 1, w->conf->timeout_ms) == 0)
			give_up(w);
		conn_unblock(w, last);
	}
	conn_epoll(w, last, EPOLL_CTL_MOD, EPOLLIN | EPOLLONESHOT);
	for (uint32_t left = w->conns_n; left > 0;) {
		int n = epoll_wait(w->epfd, events, EVENTS_MAX, w->conf->timeout_ms);
		if (n == 0)
			die_with(NO_SERVER, "%u connections got no response for %d ms", left,
				w->conf->timeout_ms);
		ns = now_ns() - began;
		for (int i = 0; i < n; i++, left--)
			if (&w->conns[events[i].data.u32] != last)
				hist_add(&w->hist, ns);
		/* a server on this machine would have to wake this thread for each */
		if (left > NAP_CONNS && n < EVENTS_MAX)
			usleep(NAP_US);
	}
	all_epoll(w, EPOLLIN);
	return ns;
}

/* ---- Sessions ---- */

static void put_handshake(struct worker *w, const struct conn *c)
{
	struct rt_writer out = rt_writer_of(w->out, w->out_cap);
	rt_put_i32(&out, 45);
	rt_put_i32(&out, 0); /* protocol version */
	rt_put_i64(&out, c->zxid);
	rt_put_i32(&out, w->conf->timeout_ms);
	rt_put_i64(&out, c->session_id);
	rt_put_slice(&out, rt_slice_of(c->password, sizeof c->password));
	rt_put_bool(&out, false); /* not read-only */
	w->out_len = (size_t)(out.p - w->out);
}

/* What no server has a part in, and so is not measured. */
static void conn_prepare(struct worker *w, uint32_t i)
{
	struct conn *c = &w->conns[i];
	uint32_t number = number_of(w, c);
	struct sockaddr_in to = server_of(w, c)->address.v4;
	int one = 1;
	c->slot = i * (w->slot_mask + 1);
	c->fd = socket(to.sin_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (c->fd < 0)
		die("socket %u: %s", i, strerror(errno));
	setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
	/* closed without a wait for last packets, which would keep the ports, and slow the next run down */
	static const struct linger at_once = { .l_onoff = 1 };
	setsockopt(c->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
	if (number >= PER_ADDRESS && to.sin_family == AF_INET && ntohl(to.sin_addr.s_addr) >> 24 == 127) {
		struct sockaddr_in from = { .sin_family = AF_INET };
		from.sin_addr.s_addr = htonl(INADDR_LOOPBACK + number / PER_ADDRESS);
		setsockopt(c->fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &one, sizeof one);
		if (bind(c->fd, (struct sockaddr *)&from, sizeof from) != 0)
			die("bind: %s", strerror(errno));
	}
}

static void conn_start(struct worker *w, struct conn *c)
{
	const struct server *to = server_of(w, c);
	w->now = now_ns();
	c->opened_ns = w->now;
	if (connect(c->fd, &to->address.any, to->address_len) != 0 && errno != EINPROGRESS &&
		!w->resumes)
		conn_lost(w, c, strerror(errno));
	struct tls_error error;
	if (!tls_stream_open(w->conf->tls, c->fd, server_of(w, c)->host, &c->tls, &error))
		conn_lost(w, c, error.text);
	conn_epoll(w, c, EPOLL_CTL_ADD, EPOLLIN);
	put_handshake(w, c);
	conn_flush(w, c);
}

void conn_reopen(struct worker *w, struct conn *c)
{
	ASSERT(c->fd < 0);
	conn_prepare(w, (uint32_t)(c - w->conns));
	conn_start(w, c);
}

struct open_arg {
	struct worker *w;
	uint32_t window;
};

static void *open_main(void *arg)
{
	struct worker *w = ((struct open_arg *)arg)->w;
	uint32_t window = ((struct open_arg *)arg)->window;
	uint32_t next = 0;
	w->quiet_since = now_ns();
	while (w->ups < w->conns_n) {
		while (next < w->conns_n && next - w->ups < window)
			conn_start(w, &w->conns[next++]);
		worker_turn(w, 1000);
	}
	return NULL;
}

static void worker_init(struct worker *w, const struct conf *conf, unsigned index, uint32_t extra)
{
	size_t reply = (size_t)conf->size + BUFFER_MIN;
	uint32_t ring = 1;
	w->conf = conf;
	w->index = index;
	w->granted_ms = conf->timeout_ms;
	w->conns_n = (conf->connections + conf->threads - 1 - index) / conf->threads;
	if (index == 0)
		w->conns_n += extra;
	while (ring < conf->in_flight)
		ring *= 2;
	w->slot_mask = ring - 1;
	w->conns = rt_calloc(w->conns_n + 1, sizeof *w->conns);
	w->slots = rt_calloc((size_t)w->conns_n + 1, ring * sizeof *w->slots);
	w->in_cap = reply;
	w->in = rt_alloc(w->in_cap);
	/* Flushed when half full, so that the other half takes any one request. */
	w->out_cap = 2 * reply;
	w->out = rt_alloc(w->out_cap);
	w->rng = 0x9e3779b97f4a7c15u * (now_ns() + index) | 1; /* no run repeats the values of another */
	w->epfd = epoll_create1(EPOLL_CLOEXEC);
	if (w->epfd < 0)
		die("epoll_create1: %s", strerror(errno));
}

static void threads_start(struct bench *b, void *(*fn)(void *), void *args, size_t arg_size)
{
	for (unsigned i = 0; i < b->conf.threads; i++) {
		void *arg = (char *)args + i * arg_size;
		int e = pthread_create(&b->workers[i].thread, NULL, fn, arg);
		if (e != 0)
			die("pthread_create: %s", strerror(e));
	}
}

static void threads_join(struct bench *b)
{
	for (unsigned i = 0; i < b->conf.threads; i++)
		pthread_join(b->workers[i].thread, NULL);
}

void bench_collect(struct bench *b, struct result *ret)
{
	for (unsigned i = 0; i < b->conf.threads; i++) {
		struct worker *w = &b->workers[i];
		ret->done += w->done;
		ret->errors += w->errors;
		ret->exists += w->exists;
		hist_merge(&ret->hist, &w->hist);
		ret->disconnections += w->disconnections;
		ret->sessions_lost += w->sessions_lost;
		w->done = w->errors = w->exists = w->disconnections = w->sessions_lost = 0;
		memset(&w->hist, 0, sizeof w->hist);
	}
}

static void shake_hands(struct bench *b, uint32_t window, struct result *ret)
{
	struct open_arg args[THREADS_MAX];
	for (unsigned i = 0; i < b->conf.threads; i++) {
		args[i] = (struct open_arg){ &b->workers[i], window / b->conf.threads + 1 };
		for (uint32_t k = 0; k < b->workers[i].conns_n; k++)
			conn_prepare(&b->workers[i], k);
	}
	memset(ret, 0, sizeof *ret);
	ret->own_cpu = -own_cpu_seconds();
	uint64_t start = now_ns();
	threads_start(b, open_main, args, sizeof args[0]);
	threads_join(b);
	ret->seconds = (double)(now_ns() - start) / 1e9;
	ret->own_cpu += own_cpu_seconds();
	bench_collect(b, ret);
}

void bench_open(struct bench *b, uint32_t extra, uint32_t window, struct result *ret)
{
	for (unsigned i = 0; i < 10000; i++) {
		char four[5];
		snprintf(four, sizeof four, "%04u", i);
		memcpy(digits[i], four, 4);
	}
	b->workers = rt_calloc(b->conf.threads, sizeof *b->workers);
	for (unsigned i = 0; i < b->conf.threads; i++)
		worker_init(&b->workers[i], &b->conf, i, extra);
	shake_hands(b, window, ret);
}

void bench_await_loss(struct bench *b, int timeout_ms)
{
	(void)poll(&(struct pollfd){ .fd = b->workers[0].conns[0].fd, .events = POLLIN }, 1,
		timeout_ms);
}

void bench_move(struct bench *b, uint32_t window, struct result *ret)
{
	for (struct worker *w = b->workers; w < b->workers + b->conf.threads; w++) {
		for (struct conn *c = w->conns; c < w->conns + w->conns_n; c++) {
			conn_close(c);
			c->up = false;
		}
		w->ups = 0;
	}
	shake_hands(b, window, ret);
}

static void *close_main(void *arg)
{
	struct worker *w = arg;
	struct tmpl bye;
	tmpl_make(&bye, REQ_CLOSE, "", 0, false);
	bye.reply_len = 0;
	w->phase = NULL;
	w->quiet_since = now_ns();
	for (uint32_t i = 0; i < w->conns_n; i++) {
		w->conns[i].closing = true;
		if (w->conns[i].up)
			conn_send(w, &w->conns[i], &bye);
		while (w->outstanding >= 1000)
			worker_turn(w, 1000);
	}
	while (w->outstanding != 0)
		worker_turn(w, 1000);
	tmpl_done(&bye);
	return NULL;
}

void bench_close(struct bench *b)
{
	threads_start(b, close_main, b->workers, sizeof *b->workers);
	threads_join(b);
	for (unsigned i = 0; i < b->conf.threads; i++) {
		struct worker *w = &b->workers[i];
		for (uint32_t k = 0; k < w->conns_n; k++) {
			conn_close(&w->conns[k]);
			rt_free(w->conns[k].keep_in);
			rt_free(w->conns[k].keep_out);
		}
		close(w->epfd);
		rt_free(w->conns);
		rt_free(w->slots);
		rt_free(w->in);
		rt_free(w->out);
	}
	rt_free(b->workers);
}

/* ---- Phases ---- */

static void *run_main(void *arg)
{
	struct worker *w = arg;
	w->now = now_ns();
	w->quiet_since = w->now;
	w->began = w->now;
	w->rate = w->phase->stop_ns != 0 ? (double)w->conf->rate / w->conf->threads / 1e9 : 0;
	for (uint32_t i = 0; i < w->conns_n; i++)
		conn_top_up(w, &w->conns[i]);
	while (w->rate != 0 && w->now < w->phase->stop_ns) {
		worker_turn(w, 1);
		w->now = now_ns();
		/* whoever is first must not get all of it */
		for (uint32_t i = 0; i < w->conns_n; i++)
			conn_top_up(w, &w->conns[(i + w->turn) % w->conns_n]);
		w->turn++;
	}
	while (w->outstanding != 0)
		worker_turn(w, 1000);
	return NULL;
}

static void sleep_until(uint64_t ns)
{
	struct timespec t = { (time_t)(ns / second_ns), (long)(ns % second_ns) };
	while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &t, NULL) == EINTR)
		;
}

void bench_run(struct bench *b, const struct phase *ph, const int *pids, unsigned pids_n,
	struct result *ret)
{
	unsigned threads = b->conf.threads;
	for (unsigned i = 0; i < threads; i++) {
		struct worker *w = &b->workers[i];
		w->phase = ph;
		w->next = i;
		w->quota = ph->own ? w->issued : (ph->count + threads - 1 - i) / threads;
		w->issued = 0;
	}
	memset(ret, 0, sizeof *ret);
	uint64_t start = now_ns();
	threads_start(b, run_main, b->workers, sizeof *b->workers);
	if (ph->stop_ns != 0) {
		sleep_until(ph->warm_ns);
		start = ph->warm_ns;
	}
	ret->own_cpu = -own_cpu_seconds();
	ret->server_cpu = -pids_cpu_seconds(pids, pids_n);
	if (ph->stop_ns != 0)
		sleep_until(ph->stop_ns);
	else
		threads_join(b);
	ret->own_cpu += own_cpu_seconds();
	ret->server_cpu += pids_cpu_seconds(pids, pids_n);
	ret->seconds = (double)((ph->stop_ns ? ph->stop_ns : now_ns()) - start) / 1e9;
	if (ph->stop_ns != 0)
		threads_join(b);
	bench_collect(b, ret);
	for (unsigned i = 0; i < threads; i++)
		b->workers[i].phase = NULL;
}

struct hold_arg {
	struct bench *b;
	struct worker *w;
};

/* A tenth of a second's share of the connections is pinged each turn, so that all are within a
 * third of the timeout and never all at once. */
static void *hold_main(void *arg)
{
	struct bench *b = ((struct hold_arg *)arg)->b;
	struct worker *w = ((struct hold_arg *)arg)->w;
	uint64_t round_ns = (uint64_t)w->granted_ms * 1000000 / 3;
	uint64_t start = now_ns(), pinged = 0, tended = 0;
	while (!atomic_load(&b->end)) {
		worker_turn(w, 100);
		w->now = now_ns();
		w->quiet_since = w->now; /* between pings it may be quiet */
		uint64_t due = (w->now - start) / 1000 * w->conns_n / (round_ns / 1000);
		for (; pinged < due; pinged++)
			conn_ping(w, &w->conns[pinged % w->conns_n]);
		if (w->resumes)
			resume_some(w, start, &tended);
	}
	if (w->resumes)
		resume_all(w, start, &tended);
	return NULL;
}

void bench_hold(struct bench *b)
{
	struct hold_arg args[THREADS_MAX];
	for (unsigned i = 0; i < b->conf.threads; i++) {
		args[i].b = b;
		args[i].w = &b->workers[i];
	}
	threads_start(b, hold_main, args, sizeof args[0]);
	threads_join(b);
}
