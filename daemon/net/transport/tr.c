/* Sockets and their events.
 *
 * X1  a connection is registered for reading exactly when its shard wants input (srv_reading) and it is not
 *     quiesced; for writing exactly when the kernel refused some of its output
 * X2  a connection that ends in order is shut down first and closed when the client has closed, or a while
 *     later: closing at once, with input unread, would make the kernel throw away the last replies
 * X3  those in the list of the readable are registered for reading and not lingering. The kernel is asked again only
 *     when that list is empty, so nobody is read twice while another waits
 * X4  a shard's bytes come from a socket in conn_read and go to one in transmit, and nowhere else. Both run on the
 *     loop's thread; transmit also on another while that one waits, for a fan-out or in tr_flush_inline. Never two for
 *     one connection
 * X5  what the TLS filter has buffered raises no event. A connection with such input that is registered for reading is
 *     in the list of the readable, or in that of the buffered, which joins it in the next round
 * X6  tr_wait touches neither the shard nor a connection before `begin`, and tr_flush_inline touches no event */
#include "daemon/net/transport/tr.h"

#include <arpa/inet.h>
#include <errno.h>
#include <event2/event.h>
#include <event2/event_struct.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "common/text/host_port.h"
#include "daemon/base/minmax.h"
#include "daemon/net/socket/receive_buffer.h"
#include "daemon/net/tls/tls_handshaker.h"
#include "daemon/net/tls/tls_identity.h"
#include "daemon/os/os_clock.h"
#include "daemon/os/os_socket.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_mem.h"

#define ACCEPTS_A_ROUND 64
#define LINGER_MS 2000
#define LINGERING_MAX 1024u /* the pool does not count their memory, so the oldest makes way */
/* A person may be paging through the reply to a four-letter command. The pool still evicts it if others wait. */
#define PAGER_MS 600000
#define ACCEPT_PAUSE_MS 100 /* after the descriptors ran out */
#define SWEEP_MS 500        /* how often silent connections are looked for */
#define MEASURE_BYTES 4096u /* a socket that cannot hold more is not asked what it holds */
#define FLUSH_CONNS 2048u   /* that are looked at together */
#define SHARE_CONNS 128u    /* for fewer it does not pay to wake another thread */
#define INLINE_CONNS 8u     /* for more it pays to wake the loop's thread */

struct tr_conn {
	struct rt_list link;
	struct rt_list readable;
	struct tr_loop *loop;
	struct srv_conn *srv; /* NULL while lingering */
	struct tls_stream *tls; /* NULL for a plain one, and while lingering */
	int fd;
	int send_error; /* met by tr_flush_inline; the kernel reports an error only once */
	size_t kernel_bytes; /* what its socket held when last asked, and what was sent since */
	struct receive_buffer receive_buffer;
	bool reading;
	bool writing;
	bool owes_close_notify;
	bool finishing; /* its deadline is that of its last replies */
	int64_t deadline_ms; /* of the handshake, of the last replies, or of lingering; INT64_MAX for none */
	struct event read_event;
	struct event write_event;
	char address[48];
};

/* A connection during its TLS handshake. */
struct tr_handshake {
	struct tls_handshake job;
	struct srv_peer peer;
};

struct listener {
	struct tr_loop *loop;
	int fd; /* -1: not listening */
	bool secure;
	struct event event;
	struct event pause;
};

/* One write to a connection. */
struct sending {
	struct tr_conn *conn;
	bool had_output; /* afterwards, as is the next */
	ssize_t sent; /* what the kernel has taken of it, 0 when it has no room, or -errno */
};

struct tr_loop {
	struct event_base *base;
	struct srv *shard;
	struct tr_hooks hooks;
	struct tr_options options;
	struct rt_list conns;
	struct rt_list lingering;
	uint32_t lingering_count;
	struct rt_list readable; /* X3 */
	struct rt_list buffered; /* X5 */
	struct tls_handshaker *handshaker; /* NULL without TLS */
	struct listener listeners[2];      /* plain, secure */
	int wake_fd;
	bool begun;
	bool quiesced;
	struct event wake_event;
	struct event sweep;
	struct event alarm; /* for srv_wake_at_ms */
	struct sending sendings[FLUSH_CONNS];
};

static void begin(struct tr_loop *l)
{
	if (!l->begun)
		l->hooks.begin(l->hooks.arg);
	l->begun = true;
}

static void conn_close(struct tr_conn *c)
{
	struct tr_loop *l = c->loop;
	bool is_shed = c->srv != NULL && srv_is_shed(c->srv);
	if (c->srv != NULL)
		srv_closed(l->shard, c->srv);
	else
		l->lingering_count--;
	if (c->reading)
		event_del(&c->read_event);
	if (c->writing)
		event_del(&c->write_event);
	rt_list_remove(&c->link);
	rt_list_remove(&c->readable);
	tls_stream_free(c->tls);
	if (c->writing || is_shed) /* its output is cut short anyway */
		os_socket_set_reset(c->fd, true);
	receive_buffer_done(&c->receive_buffer, srv_pool(l->shard));
	close(c->fd);
	l->hooks.gone(l->hooks.arg, c->address);
	rt_free(c);
}

/* After the end of the input (error 0) or a failed call. A timeout or a TLS error is not the client's doing. */
static void conn_broken(struct tr_conn *c, int error)
{
	if (c->send_error != 0)
		error = c->send_error;
	if (error == 0 || error == ECONNRESET || error == EPIPE)
		srv_peer_closed(c->loop->shard, c->srv);
	conn_close(c);
}

static void want_read(struct tr_conn *c, bool want)
{
	want = want && !c->loop->quiesced;
	if (want && !c->reading)
		event_add(&c->read_event, NULL);
	else if (!want && c->reading)
		event_del(&c->read_event);
	if (!want)
		rt_list_remove(&c->readable);
	else if (tls_stream_buffered(c->tls) && rt_list_empty(&c->readable))
		rt_list_append(&c->loop->buffered, &c->readable); /* X5 */
	c->reading = want;
}

static void want_write(struct tr_conn *c, bool want)
{
	if (want && !c->writing)
		event_add(&c->write_event, NULL);
	else if (!want && c->writing)
		event_del(&c->write_event);
	c->writing = want;
}

/* What a lingering connection still says is thrown away, until it closes. */
static void linger_read(struct tr_conn *c)
{
	char waste[4096];
	ssize_t n = recv(c->fd, waste, sizeof waste, 0);
	if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR))
		conn_close(c);
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
	struct tr_conn *c = arg;
	begin(c->loop);
	if (c->srv == NULL)
		linger_read(c);
	else if (rt_list_empty(&c->readable))
		rt_list_append(&c->loop->readable, &c->readable);
}

/* Returns how many bytes it has read. */
static size_t conn_read(struct tr_conn *c)
{
	rt_list_remove(&c->readable);
	size_t room = 0;
	uint8_t *p = srv_input_room(c->loop->shard, c->srv, &room);
	if (p == NULL) {
		want_read(c, false); /* X1; the flush after its work looks again */
		return 0;
	}
	struct pool *pool = srv_pool(c->loop->shard);
	receive_buffer_before_read(&c->receive_buffer, pool, c->fd);
	ssize_t n = tls_recv(c->tls, c->fd, p, room);
	if (n > 0)
		receive_buffer_after_read(&c->receive_buffer, pool, c->fd, (size_t)n);
	if (tls_stream_buffered(c->tls))
		rt_list_append(&c->loop->buffered, &c->readable); /* X5 */
	if (n > 0)
		srv_input(c->loop->shard, c->srv, (size_t)n);
	else if (n == 0 || (errno != EAGAIN && errno != EINTR))
		conn_broken(c, n == 0 ? 0 : errno);
	return n > 0 ? (size_t)n : 0;
}

/* Into lingering: the shard knows it no more. */
static void linger(struct tr_conn *c)
{
	struct tr_loop *l = c->loop;
	if (l->lingering_count == LINGERING_MAX)
		conn_close(rt_list_entry(l->lingering.next, struct tr_conn, link));
	srv_closed(l->shard, c->srv);
	c->srv = NULL;
	l->lingering_count++;
	tls_stream_free(c->tls);
	c->tls = NULL;
	if (shutdown(c->fd, SHUT_WR) != 0) {
		conn_close(c);
		return;
	}
	want_write(c, false);
	c->deadline_ms = run_now_ms() + LINGER_MS;
	rt_list_remove(&c->readable);
	rt_list_remove(&c->link);
	rt_list_append(&l->lingering, &c->link);
	if (!c->reading) {
		event_add(&c->read_event, NULL);
		c->reading = true;
	}
}

/* X4. Touches nothing but its own sending and that one's connection. */
static void transmit(void *sendings, size_t i)
{
	struct sending *w = (struct sending *)sendings + i;
	ssize_t n = 0;
	struct rt_slice pieces[TLS_PIECES_MAX];
	size_t count = srv_output_pieces(w->conn->srv, pieces, TLS_PIECES_MAX);
	w->had_output = count > 0;
	while (count > 0 && (n = tls_send_frames(w->conn->tls, w->conn->fd, pieces, count)) < 0 &&
		errno == EINTR)
		continue;
	w->sent = n >= 0 ? n : errno == EAGAIN ? 0 : -errno;
	w->conn->kernel_bytes += n > 0 ? (size_t)n : 0;
}

static void measure_socket(struct tr_conn *c)
{
	struct os_socket_usage usage = os_socket_usage(c->fd);
	/* The rest of a request that waits will arrive long before the next sweep. */
	if (!srv_reading(c->srv) && !srv_is_for_word(c->srv))
		usage.input_bytes = max_u64(usage.input_bytes,
			receive_buffer_holds(&c->receive_buffer, srv_partial_frame_bytes(c->srv)));
	if (usage.input_bytes + usage.output_bytes <= MEASURE_BYTES)
		usage = (struct os_socket_usage){ 0 };
	c->kernel_bytes = usage.input_bytes + usage.output_bytes;
	srv_set_kernel_bytes(c->loop->shard, c->srv, usage.input_bytes, usage.output_bytes);
}

/* What follows from a write: the connection ends, or waits for what it needs next. */
static void conn_sent(const struct sending *w)
{
	struct tr_conn *c = w->conn;
	if (w->sent < 0) {
		conn_broken(c, (int)-w->sent);
		return;
	}
	if (w->sent > 0)
		srv_output_sent(c->loop->shard, c->srv, (size_t)w->sent);
	struct rt_slice out = srv_output(c->srv);
	if (out.len == 0 && srv_finished(c->srv)) {
		if ((c->writing && !w->had_output && !c->owes_close_notify) || srv_is_shed(c->srv)) {
			conn_close(c); /* the shard has discarded the rest */
			return;
		}
		c->owes_close_notify = !tls_stream_shutdown(c->tls);
		if (!c->owes_close_notify) {
			linger(c);
			return;
		}
	}
	if ((out.len > 0) != c->writing || (c->reading && !srv_reading(c->srv)))
		measure_socket(c);
	size_t frame_bytes = srv_partial_frame_bytes(c->srv);
	if (frame_bytes > 0 && srv_reading(c->srv))
		receive_buffer_expect(&c->receive_buffer, srv_pool(c->loop->shard), c->fd, frame_bytes);
	/* one that is to be closed and does not read its last replies is not waited for without an end */
	if (srv_finished(c->srv) && !c->finishing) {
		c->finishing = true;
		c->deadline_ms = run_now_ms() + c->loop->options.close_timeout_ms +
				 (srv_is_for_word(c->srv) ? PAGER_MS : 0);
	}
	want_write(c, out.len > 0 || c->owes_close_notify);
	want_read(c, srv_reading(c->srv));
}

static void on_writable(evutil_socket_t fd, short what, void *arg)
{
	struct tr_conn *c = arg;
	begin(c->loop);
	if (c->srv == NULL)
		return;
	struct sending w = { .conn = c };
	transmit(&w, 0);
	conn_sent(&w);
}

static size_t take_dirty(struct tr_loop *l, uint32_t *inout_watchers)
{
	size_t count = 0;
	for (struct srv_conn *sc; count < FLUSH_CONNS && (sc = srv_next_due(l->shard, inout_watchers)) != NULL;) {
		struct tr_conn *c = srv_conn_user(sc);
		l->sendings[count++] = (struct sending){ .conn = c };
	}
	return count;
}

static void set_alarm(struct tr_loop *l, int64_t at_ms)
{
	int64_t ms = at_ms - run_now_ms();
	ms = ms > 0 ? ms : 0;
	event_add(&l->alarm, &(struct timeval){ ms / 1000, ms % 1000 * 1000 });
}

bool tr_flush(struct tr_loop *l, uint32_t watchers)
{
	for (size_t count; (count = take_dirty(l, &watchers)) > 0;) {
		if (count >= SHARE_CONNS)
			l->hooks.share(l->hooks.arg, transmit, l->sendings, count);
		else
			for (size_t i = 0; i < count; i++)
				transmit(l->sendings, i);
		for (size_t i = 0; i < count; i++)
			conn_sent(&l->sendings[i]);
	}
	if (srv_wake_at_ms(l->shard) != INT64_MAX)
		set_alarm(l, srv_wake_at_ms(l->shard));
	l->begun = false;
	return srv_first_dirty(l->shard) == NULL;
}

bool tr_flush_inline(struct tr_loop *l)
{
	struct srv_conn *sc;
	for (uint32_t n = 0; n < INLINE_CONNS && (sc = srv_first_dirty(l->shard)) != NULL; n++) {
		struct tr_conn *c = srv_conn_user(sc);
		struct sending w = { .conn = c };
		if (c->writing)
			return false;
		transmit(&w, 0);
		if (w.sent < 0)
			c->send_error = (int)-w.sent;
		if (w.sent > 0)
			srv_output_sent(l->shard, sc, (size_t)w.sent);
		if (srv_output(sc).len > 0 || srv_finished(sc) || c->reading != srv_reading(sc))
			return false; /* X1: its events have to change */
		(void)srv_next_dirty(l->shard);
	}
	return srv_first_dirty(l->shard) == NULL;
}

static void peer_of(const struct sockaddr_storage *from, struct srv_peer *ret)
{
	*ret = (struct srv_peer){ .address = "?", .name = "?" };
	char text[INET6_ADDRSTRLEN] = "?";
	unsigned port = 0;
	struct rt_buf b;
	rt_buf_init(&b, sizeof ret->name);
	if (from->ss_family == AF_INET) {
		const struct sockaddr_in *in = (const void *)from;
		inet_ntop(AF_INET, &in->sin_addr, text, sizeof text);
		port = ntohs(in->sin_port);
		rt_buf_fmt(&b, "%s:%u", text, port);
	} else if (from->ss_family == AF_INET6) {
		const struct sockaddr_in6 *in = (const void *)from;
		port = ntohs(in->sin6_port);
		bool mapped = IN6_IS_ADDR_V4MAPPED(&in->sin6_addr);
		if (mapped)
			inet_ntop(AF_INET, &in->sin6_addr.s6_addr[12], text, sizeof text);
		else
			inet_ntop(AF_INET6, &in->sin6_addr, text, sizeof text);
		host_port_put(&b, rt_slice_str(text), port);
	}
	memcpy(ret->address, text, sizeof text);
	size_t n = b.len < sizeof ret->name ? b.len : sizeof ret->name - 1;
	if (n != 0)
		memcpy(ret->name, b.p, n);
	ret->name[n] = '\0';
	rt_buf_done(&b);
}

static bool add_identity(void *conn, struct rt_slice scheme, struct rt_slice id)
{
	return srv_conn_add_identity(conn, scheme, id);
}

static void tell_refusal(struct tr_loop *l, const struct srv_peer *peer, const char *why)
{
	if (l->hooks.tls_refused != NULL)
		l->hooks.tls_refused(l->hooks.arg, peer, why);
}

/* Gives the shard a connection; takes the descriptor and the stream. */
static void conn_open(struct tr_loop *l, int fd, struct tls_stream *tls,
	const struct srv_peer *peer, int64_t deadline_ms)
{
	int one = 1;
	if (l->options.keep_alive)
		setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof one);
	struct tr_conn *c = rt_calloc(1, sizeof *c);
	c->loop = l;
	c->fd = fd;
	c->tls = tls;
	c->deadline_ms = deadline_ms;
	memcpy(c->address, peer->address, sizeof c->address);
	rt_list_append(&l->conns, &c->link);
	rt_list_init(&c->readable);
	event_assign(&c->read_event, l->base, fd, EV_READ | EV_PERSIST, on_readable, c);
	event_assign(&c->write_event, l->base, fd, EV_WRITE | EV_PERSIST, on_writable, c);
	c->srv = srv_accept(l->shard, peer, c);
	srv_set_kernel_bytes(l->shard, c->srv, 0, 0); /* the pool counts even a silent socket */
	if (tls == NULL || tls_peer_identities(tls_stream_ssl(tls), l->options.x509_super_user,
				   add_identity, c->srv)) {
		srv_audit_certificate(l->shard, c->srv);
		want_read(c, true);
		return;
	}
	tls_context_count_failure(l->options.tls, TLS_FAIL_NAME);
	tell_refusal(l, peer,
		"its certificate's subject is malformed or exceeds maxIdentityBytesPerConnection");
	conn_close(c);
}

void tr_adopt(struct tr_loop *l, int fd, const struct srv_peer *peer)
{
	begin(l);
	int64_t deadline_ms = l->options.handshake_timeout_ms > 0
				      ? run_now_ms() + l->options.handshake_timeout_ms
				      : INT64_MAX;
	if (!peer->secure && !l->options.port_unification) {
		conn_open(l, fd, NULL, peer, deadline_ms);
		return;
	}
	struct tr_handshake *h = rt_calloc(1, sizeof *h);
	h->peer = *peer;
	h->job.fd = fd;
	h->job.role = peer->secure ? TLS_ACCEPT : TLS_ACCEPT_OR_PLAIN;
	h->job.deadline_ms = deadline_ms;
	h->job.owner = h;
	tls_handshaker_submit(l->handshaker, &h->job);
}

static void take_handshakes(struct tr_loop *l)
{
	for (struct tls_handshake *job; (job = tls_handshaker_next(l->handshaker)) != NULL;) {
		struct tr_handshake *h = job->owner;
		if (job->outcome == TLS_REFUSED)
			tell_refusal(l, &h->peer, job->refusal.text);
		if (!l->quiesced &&
			(job->outcome == TLS_ESTABLISHED || job->outcome == TLS_PLAIN)) {
			conn_open(l, job->fd, job->stream, &h->peer, job->deadline_ms);
		} else {
			tls_stream_free(job->stream);
			close(job->fd);
			l->hooks.gone(l->hooks.arg, h->peer.address);
		}
		rt_free(h);
	}
}

static void accept_pause_over(evutil_socket_t fd, short what, void *arg)
{
	struct listener *listener = arg;
	event_add(&listener->event, NULL);
}

static void on_accept(evutil_socket_t fd, short what, void *arg)
{
	struct listener *listener = arg;
	struct tr_loop *l = listener->loop;
	begin(l);
	for (int i = 0; i < ACCEPTS_A_ROUND; i++) {
		struct sockaddr_storage from = { 0 };
		socklen_t len = sizeof from;
		int got = accept4(fd, (struct sockaddr *)&from, &len, SOCK_NONBLOCK | SOCK_CLOEXEC);
		if (got >= 0) {
			struct srv_peer peer;
			os_socket_limit_buffers(got, pool_receive_buffer_bytes(srv_pool(l->shard)));
			peer_of(&from, &peer);
			peer.secure = listener->secure;
			l->hooks.accepted(l->hooks.arg, got, &peer);
			continue;
		}
		if (errno == EINTR || errno == ECONNABORTED)
			continue;
		if (errno != EAGAIN) {
			/* mostly out of descriptors: a level-triggered listener would spin */
			l->hooks.trouble(l->hooks.arg, "cannot accept a client connection", errno);
			struct timeval pause = { 0, ACCEPT_PAUSE_MS * 1000 };
			event_del(&listener->event);
			event_add(&listener->pause, &pause);
		}
		return;
	}
}

/* Each write is an edge: the counter need not be read, and has room for centuries. */
static void on_wake(evutil_socket_t fd, short what, void *arg) {}

static void excuse_congestion(struct tr_conn *c)
{
	struct os_socket_peer peer = os_socket_peer(c->fd);
	if (peer.is_congested)
		srv_note_congestion(c->srv, peer.unacknowledged_ms);
}

/* Closes those that never made a session, and those that linger too long. Measures the busy sockets. */
static void on_sweep(evutil_socket_t fd, short what, void *arg)
{
	struct tr_loop *l = arg;
	begin(l);
	int64_t now = run_now_ms();
	rt_list_each (&l->lingering, link, next) {
		struct tr_conn *c = rt_list_entry(link, struct tr_conn, link);
		if (c->deadline_ms <= now)
			conn_close(c);
	}
	rt_list_each (&l->conns, link2, next2) {
		struct tr_conn *c = rt_list_entry(link2, struct tr_conn, link);
		if (c->kernel_bytes > MEASURE_BYTES || !c->reading)
			measure_socket(c);
		if (c->kernel_bytes > MEASURE_BYTES)
			excuse_congestion(c);
		if (c->deadline_ms > now)
			continue;
		if (!c->finishing && srv_has_session(c->srv)) {
			c->deadline_ms = INT64_MAX;
		} else {
			l->hooks.late(l->hooks.arg, c->address, !c->finishing);
			conn_close(c);
		}
	}
}

/* It only has to end the wait. */
static void on_alarm(evutil_socket_t fd, short what, void *arg) {}

/* One that knows edges, whatever libevent's variables in the environment say; or NULL. */
static struct event_base *base_new(void)
{
	struct event_config *config = event_config_new();
	if (config == NULL)
		return NULL;
	event_config_require_features(config, EV_FEATURE_ET);
	event_config_set_flag(config, EVENT_BASE_FLAG_IGNORE_ENV);
	struct event_base *base = event_base_new_with_config(config);
	event_config_free(config);
	return base;
}

static void wake_for_handshake(void *loop) { tr_wake(loop); }

int tr_loop_new(struct srv *shard, const struct tr_hooks *hooks, const struct tr_options *options,
	struct tr_loop **ret, struct rt_err *ret_err)
{
	struct tr_loop *l = rt_calloc(1, sizeof *l);
	l->shard = shard;
	l->hooks = *hooks;
	l->options = *options;
	l->listeners[0].fd = l->listeners[1].fd = -1;
	rt_list_init(&l->buffered);
	rt_list_init(&l->conns);
	rt_list_init(&l->lingering);
	rt_list_init(&l->readable);
	l->base = base_new();
	l->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	int rc = 0;
	if (l->base == NULL || l->wake_fd < 0)
		rc = rt_err_set(
			ret_err, PANDO_EIO, "cannot create an event loop: %s", strerror(errno));
	else if (options->tls != NULL)
		rc = tls_handshaker_new(
			options->tls, true, wake_for_handshake, l, &l->handshaker, ret_err);
	if (rc != 0) {
		if (l->base != NULL)
			event_base_free(l->base);
		if (l->wake_fd >= 0)
			close(l->wake_fd);
		rt_free(l);
		return rc;
	}
	event_assign(&l->wake_event, l->base, l->wake_fd, EV_READ | EV_PERSIST | EV_ET, on_wake, l);
	event_add(&l->wake_event, NULL);
	event_assign(&l->sweep, l->base, -1, EV_PERSIST, on_sweep, l);
	event_assign(&l->alarm, l->base, -1, 0, on_alarm, l);
	struct timeval every = { 0, SWEEP_MS * 1000 };
	event_add(&l->sweep, &every);
	*ret = l;
	return 0;
}

/* At the server's end: what its client still says is read away, or the kernel would throw the last replies
 * away (X2). */
static void conn_end(struct tr_conn *c)
{
	char waste[4096];
	tls_stream_shutdown(c->tls);
	shutdown(c->fd, SHUT_WR);
	for (int i = 0; i < 256 && recv(c->fd, waste, sizeof waste, MSG_DONTWAIT) > 0; i++)
		continue;
	conn_close(c);
}

struct srv_socket tr_probe_socket(const struct srv_conn *sc)
{
	const struct tr_conn *c = srv_conn_user(sc);
	int bytes = 0;
	bool has_input =
		tls_stream_buffered(c->tls) || (ioctl(c->fd, FIONREAD, &bytes) == 0 && bytes > 0);
	if (c->reading) /* the next rounds will find out the rest */
		return (struct srv_socket){ .has_input = has_input };
	struct os_socket_peer peer = os_socket_peer(c->fd);
	return (struct srv_socket){ .has_input = has_input,
		.is_closed = peer.has_closed,
		.silence_ms = os_socket_usage(c->fd).is_input_full ? 0 : peer.silence_ms };
}

static void stop_listening(struct listener *listener)
{
	if (listener->fd < 0)
		return;
	event_del(&listener->event);
	event_del(&listener->pause);
	close(listener->fd);
	listener->fd = -1;
}

void tr_loop_free(struct tr_loop *l)
{
	if (l == NULL)
		return;
	tr_quiesce(l);
	if (l->handshaker != NULL) {
		tls_handshaker_stop(l->handshaker);
		take_handshakes(l);
		tls_handshaker_free(l->handshaker);
	}
	rt_list_each (&l->conns, link, next)
		conn_end(rt_list_entry(link, struct tr_conn, link));
	rt_list_each (&l->lingering, link2, next2)
		conn_close(rt_list_entry(link2, struct tr_conn, link));
	event_del(&l->wake_event);
	event_del(&l->sweep);
	event_del(&l->alarm);
	close(l->wake_fd);
	event_base_free(l->base);
	rt_free(l);
}

void tr_listen(struct tr_loop *l, int fd, bool secure)
{
	/* Connections inherit it: the answer to a handshake is its acknowledgement, as with all later requests. */
	int zero = 0;
	setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &zero, sizeof zero);
	struct listener *listener = &l->listeners[secure];
	ASSERT(listener->fd < 0 && (!secure || l->handshaker != NULL));
	*listener = (struct listener){ .loop = l, .fd = fd, .secure = secure };
	event_assign(&listener->event, l->base, fd, EV_READ | EV_PERSIST, on_accept, listener);
	event_assign(&listener->pause, l->base, -1, 0, accept_pause_over, listener);
	event_add(&listener->event, NULL);
}

void tr_quiesce(struct tr_loop *l)
{
	l->quiesced = true;
	stop_listening(&l->listeners[0]);
	stop_listening(&l->listeners[1]);
	rt_list_each (&l->conns, link, next)
		want_read(rt_list_entry(link, struct tr_conn, link), false);
}

void tr_wait(struct tr_loop *l, bool block)
{
	bool polls = rt_list_empty(&l->readable);
	if (polls)
		event_base_loop(l->base, block && rt_list_empty(&l->buffered)
						 ? EVLOOP_ONCE
						 : EVLOOP_ONCE | EVLOOP_NONBLOCK);
	begin(l);
	if (polls)
		srv_polled(l->shard);
	if (l->handshaker != NULL)
		take_handshakes(l);
	rt_list_move(&l->readable, &l->buffered);
	size_t most = pool_level(srv_pool(l->shard)) >= POOL_FULL ? POOL_TURN_BYTES : SIZE_MAX;
	for (size_t n = 0, bytes = 0;
		n < LIMIT_TURN_CONNS && bytes < most && !rt_list_empty(&l->readable); n++)
		bytes += conn_read(rt_list_entry(l->readable.next, struct tr_conn, readable));
}

void tr_wake(struct tr_loop *l)
{
	uint64_t one = 1;
	ssize_t n = write(l->wake_fd, &one, sizeof one);
	(void)n; /* a full counter wakes as well */
}
