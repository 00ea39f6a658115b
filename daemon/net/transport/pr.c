/* The loop of the connections between servers.
 *
 * P1  hooks are called within pr_work only; what other calls find broken is marked, and due at once
 * P2  connections and peers that end are unlinked and freed when a round is over, so that whatever a hook does, the
 *     rest of the round may still look at them
 * P3  wake_state is PR_ASLEEP only while the loop may be waiting, and who takes it from there writes to wake_fd */
#include "daemon/net/transport/pr_int.h"

#include <errno.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <unistd.h>

#include "daemon/os/os_clock.h"
#include "daemon/net/transport/tr.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_crc32c.h"
#include "schema/runtime/rt_mem.h"

#define BACKLOG 128
#define ACCEPTS_A_ROUND 16
#define ACCEPT_PAUSE_MS 100 /* after the descriptors ran out */
#define GREETING_MAX 64 /* strangers that have not said yet who they are; the oldest has to go */
#define TELL_AGAIN_MS 600000
#define TELL_MS 60000 /* for as many lines as are remembered */

struct peer *pr_find(const struct pr *p, uint32_t id)
{
	rt_list_each (&p->peers, link, next) {
		struct peer *e = rt_list_entry(link, struct peer, link);
		if (e->id == id && !e->gone)
			return e;
	}
	return NULL;
}

void pr_tell(struct pr *p, uint32_t peer, const char *fmt, ...)
{
	char text[1500];
	struct rt_buf b;
	rt_buf_init(&b, sizeof text - 1);
	va_list ap;
	va_start(ap, fmt);
	rt_buf_vfmt(&b, fmt, ap);
	va_end(ap);
	memcpy(text, b.p, b.len);
	text[b.len] = '\0';
	uint32_t crc = rt_crc32c(1, b.p, b.len);
	rt_buf_done(&b);
	for (unsigned i = 0; i < PR_TOLD; i++)
		if (p->told[i].crc == crc && p->now_ms < p->told[i].at_ms + TELL_AGAIN_MS)
			return;
	struct told *oldest = &p->told[p->told_next % PR_TOLD];
	if (oldest->at_ms != 0 && p->now_ms < oldest->at_ms + TELL_MS)
		return;
	*oldest = (struct told){ p->now_ms, crc, peer };
	p->told_next++;
	p->config.hooks.trouble(p->config.hooks.arg, peer, text);
}

static int listen_at(struct pr *p, struct rt_err *ret_err)
{
	const char *host = p->config.host;
	struct rt_err err;
	int r = tr_bind(host, p->config.port, BACKLOG, &p->listen_fd, &p->port, &err);
	if (r == 0)
		return 0;
	const char *what =
		r == PANDO_EBUSY    ? "the port is in use by another program"
		: r == PANDO_EACCES ? "permission denied; ports below 1024 need CAP_NET_BIND_SERVICE"
		: r == PANDO_EINVAL
			? "not an address of this host; if the other servers reach it "
				"through NAT or a proxy, set quorumListenOnAllIPs=yes"
			: err.text;
	return rt_err_set(ret_err, r, "cannot listen for other servers on %.*s:%u: %s", 200,
		host != NULL ? host : "*", (unsigned)p->config.port, what);
}

static void watch(struct pr *p, int fd, uint32_t events, void *what)
{
	struct epoll_event ev = { .events = events, .data.ptr = what };
	int r = epoll_ctl(p->epoll_fd, EPOLL_CTL_ADD, fd, &ev);
	ASSERT(r == 0 || errno == ENOMEM);
}

int pr_new(const struct pr_config *config, struct pr **ret, struct rt_err *ret_err)
{
	struct pr *p = rt_calloc(1, sizeof *p);
	p->config = *config;
	p->config.host = NULL; /* the caller's; not needed later */
	p->timer_ms = INT64_MAX;
	p->accept_again_ms = INT64_MAX;
	rt_list_init(&p->peers);
	rt_list_init(&p->accepted);
	rt_list_init(&p->ended);
	atomic_init(&p->wake_state, PR_AWAKE);
	uint64_t seed = (uint64_t)run_now_ms() << 8 ^ config->server_id;
	ssize_t n = getrandom(&seed, sizeof seed, GRND_NONBLOCK);
	(void)n; /* for jitter, the clock will do */
	rt_rand_seed(&p->rand, seed);
	p->listen_fd = -1;
	p->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	p->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	int r = p->epoll_fd < 0 || p->wake_fd < 0
			? rt_err_set(ret_err, PANDO_EIO, "cannot create an event loop: %s",
				  strerror(errno))
			: 0;
	if (r == 0) {
		p->config.host = config->host;
		r = listen_at(p, ret_err);
		p->config.host = NULL;
	}
	if (r == 0)
		r = pr_tls_start(p, ret_err);
	if (r < 0) {
		pr_free(p);
		return r;
	}
	watch(p, p->wake_fd, EPOLLIN | EPOLLET, &p->wake_fd);
	*ret = p;
	return 0;
}

static void conn_free(struct conn *c)
{
	rt_list_remove(&c->link);
	rt_free(c->in);
	rt_free(c);
}

/* P2 */
static void sweep(struct pr *p)
{
	rt_list_each (&p->ended, link, next)
		conn_free(rt_list_entry(link, struct conn, link));
}

void pr_free(struct pr *p)
{
	if (p == NULL)
		return;
	rt_list_each (&p->peers, link, next)
		peer_free(rt_list_entry(link, struct peer, link));
	rt_list_each (&p->accepted, link2, next2)
		conn_end(rt_list_entry(link2, struct conn, link));
	pr_tls_stop(p);
	sweep(p);
	if (p->listen_fd >= 0)
		close(p->listen_fd);
	if (p->wake_fd >= 0)
		close(p->wake_fd);
	if (p->epoll_fd >= 0)
		close(p->epoll_fd);
	rt_free(p->hello);
	rt_free(p);
}

uint16_t pr_port(const struct pr *p) { return p->port; }

static void accept_again(struct pr *p)
{
	p->accepting = true;
	p->accept_again_ms = INT64_MAX;
	watch(p, p->listen_fd, EPOLLIN, &p->listen_fd);
}

void pr_hello(struct pr *p, struct rt_slice hello, bool again)
{
	ASSERT(hello.len > 0 && hello.len <= PR_HELLO_BYTES);
	bool first = p->hello == NULL;
	rt_free(p->hello);
	p->hello_bytes = FRAME_HEADER_BYTES + (size_t)hello.len;
	p->hello = rt_alloc(p->hello_bytes);
	memcpy(p->hello + FRAME_HEADER_BYTES, hello.p, hello.len);
	frame_head(p->hello, hello.len, hello.p);
	if (first)
		accept_again(p);
	pr_due(p, 0);
	if (!again)
		return;
	rt_list_each (&p->peers, link, next) {
		struct peer *e = rt_list_entry(link, struct peer, link);
		e->anew = e->conn != NULL;
	}
	rt_list_each (&p->accepted, link2, next2)
		conn_end(rt_list_entry(link2, struct conn, link));
}

static void close_accepted(struct pr *p, uint32_t id)
{
	rt_list_each (&p->accepted, link, next) {
		struct conn *c = rt_list_entry(link, struct conn, link);
		if (c->state == CONN_OPEN && c->from == id)
			conn_end(c);
	}
}

void pr_redial(struct pr *p, uint32_t id, bool both_ways)
{
	ASSERT(pr_connected(p, id));
	pr_find(p, id)->anew = true; /* P1 */
	pr_due(p, 0);
	if (both_ways)
		close_accepted(p, id);
}

static void peer_end(struct pr *p, uint32_t id)
{
	struct peer *e = pr_find(p, id);
	if (e != NULL) {
		e->gone = true;
		if (e->conn != NULL)
			conn_end(e->conn);
		pr_due(p, 0);
	}
	close_accepted(p, id);
}

void pr_peer(struct pr *p, uint32_t id, const char *address)
{
	if (address == NULL) {
		peer_end(p, id);
		return;
	}
	struct peer *e = pr_find(p, id);
	if (e != NULL && strcmp(e->where, address) == 0)
		return;
	if (e == NULL) {
		e = rt_calloc(1, sizeof *e);
		e->id = id;
		e->pr = p;
		rt_list_append(&p->peers, &e->link);
	}
	peer_move(e, address);
}

bool pr_connected(const struct pr *p, uint32_t id)
{
	const struct peer *e = pr_find(p, id);
	return e != NULL && e->state == PEER_OPEN && !e->anew;
}

void pr_flush(struct pr *p)
{
	rt_list_each (&p->peers, link, next)
		peer_flush(rt_list_entry(link, struct peer, link));
}

bool pr_status(const struct pr *p, uint32_t id, struct pr_status *ret)
{
	const struct peer *e = pr_find(p, id);
	if (e == NULL)
		return false;
	*ret = (struct pr_status){
		.connected = pr_connected(p, id),
		.rejects = e->rejects,
		.answers = e->answers || (e->conn != NULL && (e->conn->state == CONN_GREETS ||
								     e->conn->state == CONN_OPEN)),
		.queued_bytes = pr_queue_bytes(&e->out),
		.sent_bytes = e->sent_bytes,
		.received_bytes = e->received_bytes,
		.connects = e->connects,
	};
	memcpy(ret->address, e->address, sizeof e->address);
	return true;
}

/* Late replies would not tell loss from load or distance. Retransmissions do, except those that a busy receiver
 * provokes by acknowledging late, and it reports these as duplicates. */
struct pr_loss pr_sample_loss(struct pr *p, uint32_t id, int64_t now_ms)
{
	struct peer *e = pr_find(p, id);
	struct os_socket_packets now;
	if (e == NULL)
		return (struct pr_loss){ 0 };
	if (e->state == PEER_OPEN && os_socket_packets(e->conn->fd, &now)) {
		struct os_socket_packets *before = &e->conn->packets;
		window_add(&e->sent_packets, now_ms, now.sent - before->sent);
		window_add(&e->resent_packets, now_ms, now.resent - before->resent);
		window_add(&e->duplicate_packets, now_ms, now.duplicates - before->duplicates);
		*before = now;
	}
	uint64_t resent = window_total(&e->resent_packets, now_ms).sum;
	uint64_t duplicates = window_total(&e->duplicate_packets, now_ms).sum;
	return (struct pr_loss){ window_total(&e->sent_packets, now_ms).sum,
		resent > duplicates ? resent - duplicates : 0 };
}

/* Ends the oldest connection without a hello. One from the newcomer's address goes first, so that a
 * flood from one machine cannot cut short the handshakes of members. */
static void make_way_for(const struct conn *newcomer)
{
	struct conn *oldest = NULL;
	rt_list_each (&newcomer->pr->accepted, link, next) {
		struct conn *c = rt_list_entry(link, struct conn, link);
		if (c->state != CONN_GREETS || c == newcomer)
			continue;
		bool neighbour = strcmp(c->address, newcomer->address) == 0;
		if (oldest == NULL || neighbour)
			oldest = c;
		if (neighbour)
			break;
	}
	ASSERT(oldest != NULL);
	if (oldest->handshake != NULL)
		tls_context_count_failure(newcomer->pr->config.tls.context, TLS_FAIL_OVERLOAD);
	conn_end(oldest);
}

static void accept_some(struct pr *p)
{
	for (int i = 0; i < ACCEPTS_A_ROUND; i++) {
		struct sockaddr_storage from = { 0 };
		socklen_t len = sizeof from;
		int fd = accept4(
			p->listen_fd, (struct sockaddr *)&from, &len, SOCK_NONBLOCK | SOCK_CLOEXEC);
		if (fd < 0) {
			if (errno != EMFILE && errno != ENFILE && errno != ENOBUFS &&
				errno != ENOMEM)
				return;
			pr_tell(p, 0, "cannot accept a connection from another server: %s", strerror(errno));
			epoll_ctl(p->epoll_fd, EPOLL_CTL_DEL, p->listen_fd, NULL);
			p->accept_again_ms = p->now_ms + ACCEPT_PAUSE_MS;
			pr_due(p, p->accept_again_ms);
			return;
		}
		struct conn *c = conn_new(p, fd, NULL, &from);
		c->by_ms = p->now_ms + pr_connect_ms(p);
		pr_due(p, c->by_ms);
		if (c->state != CONN_ENDED)
			(void)conn_begin_tls(c);
		if (p->greeting > GREETING_MAX)
			make_way_for(c);
	}
}

static void run_timers(struct pr *p)
{
	p->timer_ms = INT64_MAX;
	rt_list_each (&p->peers, link, next) {
		struct peer *e = rt_list_entry(link, struct peer, link);
		if (!e->gone)
			peer_timers(e);
	}
	rt_list_each (&p->accepted, link2, next2) {
		struct conn *c = rt_list_entry(link2, struct conn, link);
		if (c->state != CONN_GREETS)
			continue;
		if (c->by_ms <= p->now_ms)
			conn_end(c);
		else
			pr_due(p, c->by_ms);
	}
	if (p->accept_again_ms <= p->now_ms)
		accept_again(p);
	pr_due(p, p->accept_again_ms);
	rt_list_each (&p->peers, link3, next3) { /* P2 */
		struct peer *e = rt_list_entry(link3, struct peer, link);
		if (e->gone)
			peer_free(e);
	}
}

static void handle(struct pr *p, const struct epoll_event *ev)
{
	if (ev->data.ptr == &p->wake_fd) { /* or a name is known */
		rt_list_each (&p->peers, link, next) {
			struct peer *e = rt_list_entry(link, struct peer, link);
			if (e->name != NULL && !e->gone)
				peer_named(e);
		}
		return;
	}
	if (ev->data.ptr == &p->listen_fd) {
		accept_some(p);
		return;
	}
	struct conn *c = ev->data.ptr;
	if (c->state == CONN_ENDED)
		return;
	if (c->peer != NULL)
		peer_event(c->peer, ev->events);
	else
		conn_read(c);
}

int64_t pr_due_ms(const struct pr *p) { return p->timer_ms; }

void pr_sleep(struct pr *p, int64_t until_ms)
{
	int timeout = -1;
	if (until_ms != INT64_MAX) {
		int64_t left = until_ms - run_now_ms();
		timeout = left <= 0 ? 0 : left < INT32_MAX ? (int)left : INT32_MAX;
	}
	int awake = PR_AWAKE;
	if (timeout != 0 && !atomic_compare_exchange_strong(&p->wake_state, &awake, PR_ASLEEP))
		timeout = 0; /* woken before */
	p->event_count = epoll_wait(p->epoll_fd, p->events, PR_EVENTS, timeout);
	atomic_store(&p->wake_state, PR_AWAKE);
}

void pr_work(struct pr *p)
{
	p->now_ms = run_now_ms();
	for (int i = 0; i < p->event_count; i++)
		handle(p, &p->events[i]);
	p->event_count = 0;
	pr_tls_work(p);
	if (p->timer_ms <= p->now_ms)
		run_timers(p);
	if (!rt_list_empty(&p->ended))
		sweep(p);
}

void pr_wait(struct pr *p, int64_t until_ms)
{
	pr_sleep(p, until_ms < p->timer_ms ? until_ms : p->timer_ms);
	pr_work(p);
}

void pr_wake(struct pr *p)
{
	/* P3: of several threads one pays for the system call, and none while the loop is at work */
	if (atomic_exchange(&p->wake_state, PR_WOKEN) != PR_ASLEEP)
		return;
	uint64_t one = 1;
	ssize_t n = write(p->wake_fd, &one, sizeof one);
	(void)n; /* a full counter wakes as well */
}
