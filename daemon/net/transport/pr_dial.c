/* The ways to the other servers: attempts, and what is sent.
 *
 * D1  a peer has a connection exactly in PEER_DIALS and PEER_OPEN
 * D2  `connected` and `lost` alternate, but that a second `lost` may report a refusal */
#include "daemon/net/transport/pr_int.h"

#include <errno.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "common/text/host_port.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_crc32c.h"
#include "schema/runtime/rt_mem.h"

/* Between the beginnings of two attempts, at first and at last. */
#define PAUSE_MS 50
#define PAUSE_MAX_MS 1000
/* Patience of the attempt after a break, which may go to where nobody is any more. */
#define AT_ONCE_MS 500
/* Its SYN is dropped when it meets the listener of a process that is ending; the kernel's next is a second away. */
#define KNOCK_MS 100
/* Until the old addresses of a name are tried while nobody knows new ones. */
#define OLD_NAME_MS 500
/* A connection that lived so long was a good one. */
#define STEADY_MS 1000
/* Before anybody is told: servers may start one after the other. */
#define UNREACHABLE_MS 5000
/* A message of this size gets memory of its own, so that the queue's buffer does not grow to twice as much. */
#define LARGE_BYTES (2u << 20)

static void drop_queue(struct peer *e)
{
	pr_queue_clear(&e->out);
	e->blocked = false;
}

static char *copy(const char *s, size_t n)
{
	char *p = rt_alloc(n + 1);
	memcpy(p, s, n);
	p[n] = '\0';
	return p;
}

static void forget_place(struct peer *e)
{
	pr_name_free(e->name);
	rt_free(e->host);
	rt_free(e->port);
	e->name = NULL;
	e->host = e->port = NULL;
	e->address_count = e->address_first = 0;
}

/* Up to the next comma. What is malformed fails when it is resolved. */
static struct host_port split_place(const char *place)
{
	struct host_port split;
	(void)host_port_split(rt_slice_of(place, strcspn(place, ",")), &split);
	return split;
}

struct rt_slice peer_host_of(const char *place)
{
	return split_place(place).host;
}

/* Up to the next comma. */
static void take_place(struct peer *e, const char *place)
{
	forget_place(e);
	e->place = place;
	struct host_port split = split_place(place);
	e->host = copy((const char *)split.host.p, split.host.len);
	e->port = copy(split.port.p != NULL ? (const char *)split.port.p : "", split.port.len);
}

static bool has_places(const struct peer *e) { return strchr(e->where, ',') != NULL; }

void peer_free(struct peer *e)
{
	if (e->conn != NULL)
		conn_end(e->conn);
	forget_place(e);
	rt_free(e->where);
	rt_list_remove(&e->link);
	pr_queue_clear(&e->out);
	rt_free(e);
}

void peer_move(struct peer *e, const char *where)
{
	rt_free(e->where);
	e->where = copy(where, strlen(where));
	take_place(e, e->where);
	e->pause_ms = PAUSE_MS;
	e->next_ms = 0;
	e->at_once = false;
	e->anew = e->moved = e->conn != NULL;
	if (e->state == PEER_NAMING)
		e->state = PEER_RESTS;
	pr_due(e->pr, 0);
}

/* An attempt failed, or broke off; the next has its time. */
static void attempt_over(struct peer *e)
{
	struct pr *p = e->pr;
	e->state = PEER_RESTS;
	int64_t pause =
		e->pause_ms * 3 / 4 + (int64_t)rt_rand_below(&p->rand, (uint64_t)e->pause_ms / 2);
	e->next_ms = e->began_ms + pause;
	e->pause_ms = e->pause_ms * 2 < PAUSE_MAX_MS ? e->pause_ms * 2 : PAUSE_MAX_MS;
	pr_due(p, e->next_ms);
	if (e->failing_ms == 0)
		e->failing_ms = p->now_ms;
	if (p->now_ms - e->failing_ms >= UNREACHABLE_MS) {
		e->told_away = true;
		pr_tell(p, e->id, "server %u at %s is unreachable: %s", (unsigned)e->id,
			e->where, e->reason.text);
	}
	if (!e->at_once && has_places(e)) {
		const char *comma = strchr(e->place, ',');
		take_place(e, comma != NULL ? comma + 1 : e->where);
	}
	if (e->at_once && e->only_refused)
		p->config.hooks.lost(p->config.hooks.arg, e->id, true);
	e->at_once = false;
}

static bool says_gone(int error)
{
	return error == ECONNREFUSED || error == ECONNRESET || error == EPIPE;
}

static void attempt_failed(struct peer *e, int error)
{
	rt_err_set(&e->reason, PANDO_EIO, "%s", strerror(error));
	e->only_refused = e->only_refused && says_gone(error);
}

/* Tries one address after the other, until the kernel has one in work. */
static void dial_next(struct peer *e)
{
	struct pr *p = e->pr;
	unsigned count = e->at_once ? 1 : e->address_count;
	while (e->address_tried < count) {
		unsigned at = (e->address_first + e->address_tried++) % e->address_count;
		const struct sockaddr_storage *to = &e->addresses[at];
		conn_address(to, true, e->address, sizeof e->address);
		int fd = socket(to->ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
		socklen_t len = to->ss_family == AF_INET6 ? sizeof(struct sockaddr_in6)
							  : sizeof(struct sockaddr_in);
		if (fd >= 0 && (connect(fd, (const struct sockaddr *)to, len) == 0 ||
				       errno == EINPROGRESS)) {
			struct conn *c = conn_new(p, fd, e, to);
			if (c->state == CONN_ENDED) {
				attempt_failed(e, errno);
				continue;
			}
			e->state = PEER_DIALS;
			e->conn = c;
			c->by_ms = p->now_ms + (e->at_once && pr_connect_ms(p) > AT_ONCE_MS
							       ? AT_ONCE_MS
							       : pr_connect_ms(p));
			pr_due(p, c->by_ms);
			return;
		}
		attempt_failed(e, errno);
		if (fd >= 0)
			close(fd);
	}
	attempt_over(e);
}

static void take_addresses(struct peer *e, const struct addrinfo *found)
{
	struct sockaddr_storage now[PEER_ADDRESSES];
	unsigned n = 0;
	memset(now, 0, sizeof now);
	for (; found != NULL && n < PEER_ADDRESSES; found = found->ai_next)
		if (found->ai_family == AF_INET || found->ai_family == AF_INET6)
			memcpy(&now[n++], found->ai_addr, found->ai_addrlen);
	if (n == 0 || (n == e->address_count && memcmp(now, e->addresses, n * sizeof now[0]) == 0))
		return; /* it goes on with the one that was good */
	memcpy(e->addresses, now, sizeof now);
	e->address_count = n;
	e->address_first = 0;
}

void peer_named(struct peer *e)
{
	const struct addrinfo *found;
	const char *why;
	if (e->name == NULL || !pr_name_known(e->name, &found, &why))
		return;
	if (found != NULL)
		take_addresses(e, found);
	else
		rt_err_set(&e->reason, PANDO_EIO, "cannot resolve its name: %s", why);
	pr_name_free(e->name);
	e->name = NULL;
	if (e->state != PEER_NAMING)
		return;
	if (e->address_count > 0) /* old ones are better than none */
		dial_next(e);
	else
		attempt_over(e);
}

static void dial(struct peer *e)
{
	struct pr *p = e->pr;
	e->began_ms = p->now_ms;
	e->address_tried = 0;
	e->only_refused = true;
	e->knock_ms = e->at_once ? p->now_ms + KNOCK_MS : INT64_MAX;
	if (e->at_once) {
		pr_due(p, e->knock_ms);
		dial_next(e);
		return;
	}
	if (e->name == NULL)
		e->name = pr_name_new(e->host, e->port, p->wake_fd);
	e->state = PEER_NAMING;
	e->next_ms = e->address_count > 0 ? p->now_ms + OLD_NAME_MS
		     : has_places(e)      ? p->now_ms + pr_connect_ms(p)
					  : INT64_MAX;
	pr_due(p, e->next_ms);
	if (e->name != NULL) {
		peer_named(e);
		return;
	}
	rt_err_set(&e->reason, PANDO_EIO, "cannot start a thread to resolve its name");
	attempt_over(e);
}

void peer_broke(struct peer *e, int error)
{
	struct pr *p = e->pr;
	bool open = e->state == PEER_OPEN;
	conn_end(e->conn);
	e->conn = NULL;
	if (!open) {
		/* a proxy with nothing behind it accepts and closes; a server that is starting stays silent */
		e->answers = e->answers && error == ETIMEDOUT;
		e->only_refused = e->only_refused && says_gone(error);
		dial_next(e);
		return;
	}
	drop_queue(e);
	/* One attempt at once; but where that was made and broke soon, the two would chase each other. */
	bool steady = p->now_ms - e->open_ms >= STEADY_MS;
	if (steady)
		e->pause_ms = PAUSE_MS;
	e->next_ms = steady || !e->open_at_once ? p->now_ms : p->now_ms + e->pause_ms;
	pr_due(p, e->next_ms);
	e->state = PEER_RESTS;
	e->at_once = !e->moved && e->address_count > 0;
	e->moved = false;
	p->config.hooks.lost(p->config.hooks.arg, e->id, false);
	if (!e->gone && e->state == PEER_RESTS && e->next_ms <= p->now_ms)
		dial(e);
}

static void give_up(struct peer *e)
{
	struct pr *p = e->pr;
	e->anew = false;
	if (e->overflowed)
		pr_tell(p, e->id,
			"server %u at %s is reading too slowly; dropping the connection with %zu bytes queued",
			(unsigned)e->id, e->address, pr_queue_bytes(&e->out));
	e->overflowed = false;
	rt_err_set(&e->reason, PANDO_EIO, "reconnecting");
	if (e->state == PEER_OPEN) {
		peer_broke(e, 0);
	} else if (e->state == PEER_DIALS) {
		conn_end(e->conn);
		e->conn = NULL;
		e->moved = false;
		e->state = PEER_RESTS;
		e->next_ms = p->now_ms;
	}
}

static void knock_again(struct peer *e)
{
	e->knock_ms = INT64_MAX;
	if (e->conn->state != CONN_DIALS)
		return;
	conn_end(e->conn);
	e->conn = NULL;
	e->address_tried = 0;
	dial_next(e);
}

void peer_timers(struct peer *e)
{
	struct pr *p = e->pr;
	if (e->anew)
		give_up(e);
	if (e->gone || p->hello == NULL)
		return;
	if (e->state == PEER_RESTS && e->next_ms <= p->now_ms) {
		dial(e);
	} else if (e->state == PEER_NAMING && e->next_ms <= p->now_ms) {
		e->next_ms = INT64_MAX;
		rt_err_set(&e->reason, PANDO_EIO, "its name has not resolved yet");
		dial_next(e);
	} else if (e->state == PEER_DIALS && e->knock_ms <= p->now_ms) {
		knock_again(e);
	} else if (e->state == PEER_DIALS && e->conn->by_ms <= p->now_ms) {
		if (!e->at_once) /* the next attempt begins with another address */
			e->address_first = (e->address_first + e->address_tried) % e->address_count;
		e->address_tried = PEER_ADDRESSES;
		e->answers = e->conn->state == CONN_GREETS;
		rt_err_set(&e->reason, PANDO_EIO, "connection attempt timed out");
		peer_broke(e, ETIMEDOUT);
	} else if (e->state == PEER_OPEN && e->conn->by_ms <= p->now_ms && conn_is_silent(e->conn)) {
		/* or the kernel would go on sending what is queued */
		struct linger at_once = { .l_onoff = 1 };
		setsockopt(e->conn->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
		conn_failed(e->conn, ETIMEDOUT, NULL);
	}
	if (e->state == PEER_DIALS)
		pr_due(p, e->knock_ms < e->conn->by_ms ? e->knock_ms : e->conn->by_ms);
	else
		pr_due(p, e->state == PEER_OPEN ? e->conn->by_ms : e->next_ms);
}

void peer_greeted(struct peer *e, struct rt_slice hello)
{
	struct pr *p = e->pr;
	struct conn *c = e->conn;
	struct rt_err err = { 0 };
	uint32_t from = e->id;
	bool good = p->config.hooks.hello(p->config.hooks.arg, e->id, hello, &from, &err);
	if (c->state == CONN_ENDED)
		return;
	if (!good) {
		pr_tell(p, e->id, "rejected server %u at %s: %s", (unsigned)e->id, e->address,
			err.text);
		e->reason = err;
		peer_broke(e, 0);
		return;
	}
	c->state = CONN_OPEN;
	conn_limit_silence(c);
	c->by_ms = p->now_ms + STEADY_MS;
	pr_due(p, c->by_ms);
	e->state = PEER_OPEN;
	e->address_first = (e->address_first + e->address_tried - 1) % e->address_count;
	e->open_ms = p->now_ms;
	e->open_at_once = e->at_once;
	e->at_once = false;
	e->failing_ms = 0;
	e->rejects = false;
	e->connects++;
	for (unsigned i = 0; i < PR_TOLD; i++)
		if (p->told[i].peer == e->id)
			p->told[i] = (struct told){ 0 }; /* from now on it would be news */
	if (e->told_away)
		pr_tell(p, e->id, "server %u at %s is reachable again", (unsigned)e->id, e->address);
	e->told_away = false;
	p->config.hooks.connected(p->config.hooks.arg, e->id);
}

void peer_event(struct peer *e, uint32_t events)
{
	struct conn *c = e->conn;
	if (e->anew)
		return; /* it is given up in this round, and may be of an address that is forgotten */
	if (c->state == CONN_DIALS) {
		int error = 0;
		socklen_t len = sizeof error;
		getsockopt(c->fd, SOL_SOCKET, SO_ERROR, &error, &len);
		c->state = CONN_GREETS;
		e->answers = e->answers && error == 0;
		if (error == 0 && conn_begin_tls(c))
			return;
		if (error == 0 && !conn_greet(c))
			error = errno;
		if (error == 0) {
			conn_want(c, EPOLLIN);
			return;
		}
		rt_err_set(&e->reason, PANDO_EIO, "%s", strerror(error));
		peer_broke(e, error);
		return;
	}
	if ((events & EPOLLOUT) != 0) {
		e->blocked = false;
		conn_want(c, EPOLLIN);
		peer_flush(e);
	}
	if ((events & ~(uint32_t)EPOLLOUT) != 0)
		conn_read(c);
}

/* The peer, if it is connected and its queue can take so many more bytes; otherwise NULL. */
static struct peer *peer_for(struct pr *p, uint32_t to, size_t buffered, size_t spliced)
{
	struct peer *e = pr_find(p, to);
	if (e == NULL || e->state != PEER_OPEN || e->anew)
		return NULL;
	size_t most = p->config.queue_bytes;
	if (pr_queue_bytes(&e->out) == 0 ||
		(pr_queue_buffered(&e->out) + FRAME_HEADER_BYTES + buffered <= most &&
			e->out.spliced_bytes + spliced <= most + 2 * (size_t)p->config.frame_bytes))
		return e;
	e->anew = e->overflowed = true;
	pr_due(p, 0);
	return NULL;
}

void pr_send_shared(struct pr *p, uint32_t to, struct rt_slice head, const struct pr_shared *body)
{
	ASSERT((uint64_t)head.len + body->bytes.len < FRAME_REFUSAL);
	struct peer *e = peer_for(p, to, head.len, body->bytes.len);
	if (e == NULL) {
		body->release(body->owner);
		return;
	}
	uint32_t length = head.len + body->bytes.len, crc = length; /* as in frame_head */
	uint8_t *at = pr_queue_grow(&e->out, FRAME_HEADER_BYTES + (size_t)head.len);
	if (head.len > 0) {
		memcpy(at + FRAME_HEADER_BYTES, head.p, head.len);
		crc = rt_crc32c(crc, head.p, head.len);
	}
	rt_store32(at, length);
	rt_store32(at + 4, rt_crc32c(crc, body->bytes.p, body->bytes.len));
	pr_queue_splice(&e->out, body);
}

void pr_send(struct pr *p, uint32_t to, struct rt_slice message)
{
	ASSERT(message.len > 0 && message.len < FRAME_REFUSAL);
	if (message.len >= LARGE_BYTES && pr_connected(p, to)) {
		uint8_t *own = rt_alloc(message.len);
		memcpy(own, message.p, message.len);
		pr_send_shared(p, to, (struct rt_slice){ 0 },
			&(struct pr_shared){ rt_slice_of(own, message.len), rt_free, own });
		return;
	}
	struct peer *e = peer_for(p, to, message.len, 0);
	if (e == NULL)
		return;
	uint8_t *at = pr_queue_grow(&e->out, FRAME_HEADER_BYTES + (size_t)message.len);
	memcpy(at + FRAME_HEADER_BYTES, message.p, message.len);
	frame_head(at, message.len, message.p);
}

void peer_flush(struct peer *e)
{
	while (e->state == PEER_OPEN && !e->blocked && !e->anew && pr_queue_bytes(&e->out) > 0) {
		struct rt_slice next = pr_queue_peek(&e->out);
		ssize_t sent = tls_send(e->conn->tls, e->conn->fd, next.p, next.len);
		if (sent < 0 && errno != EAGAIN && errno != EINTR) {
			e->anew = true; /* hooks are called in pr_work only */
			pr_due(e->pr, 0);
			return;
		}
		size_t gone = sent > 0 ? (size_t)sent : 0;
		e->sent_bytes += gone;
		pr_queue_consume(&e->out, gone);
		if (gone < next.len) {
			e->blocked = true;
			conn_want(e->conn, EPOLLIN | EPOLLOUT);
		}
	}
}
