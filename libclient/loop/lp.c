#include "libclient/loop/lp.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdarg.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include "libclient/loop/lp_sasl.h"

enum {
	TURN_RECEIVES = 16, /* so many buffers full, then whoever else uses the loop has a turn */
	FRESH_LOOKUP_MS = 25, /* a name server that answers so soon spares us an outdated address */
	POLL_SOCKET = 1,    /* what an event is about */
	POLL_WAKE,
	POLL_TIMER,
};

int64_t lp_now_ms(void)
{
	struct timespec t;
	clock_gettime(CLOCK_BOOTTIME, &t);
	return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

void lp_say(struct lp *lp, char *text, ...)
{
	va_list ap;
	va_start(ap, text);
	pthread_mutex_lock(&lp->text_lock);
	size_t at = 0;
	for (const char *part; (part = va_arg(ap, const char *)) != NULL;) {
		size_t n = strnlen(part, LP_TEXT_BYTES - 1 - at);
		memcpy(text + at, part, n);
		at += n;
	}
	text[at] = '\0';
	pthread_mutex_unlock(&lp->text_lock);
	va_end(ap);
}

int lp_fd_copy(int fd) { return fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1); }

int lp_fd_adopt(int fd)
{
	if (fd < 0 || fd > STDERR_FILENO)
		return fd;
	int copy = lp_fd_copy(fd);
	close(fd);
	return copy;
}

static int watch_fd(struct lp *lp, int op, int fd, uint32_t events, uint32_t what)
{
	struct epoll_event e = { .events = events, .data.u32 = what };
	return epoll_ctl(lp->poll_fd, op, fd, &e);
}

int lp_init(struct lp *lp, const char *servers, const char **ret_chroot)
{
	*lp = (struct lp){
		.poll_fd = -1, .wake_fd = -1, .timer_fd = -1, .sock = -1, .timer_ms = INT64_MAX
	};
	pthread_mutex_init(&lp->text_lock, NULL);
	int err = lp_servers_parse(lp, servers, ret_chroot);
	if (err == 0) {
		lp_names_init(lp);
		lp->poll_fd = lp_fd_adopt(epoll_create1(EPOLL_CLOEXEC));
		lp->wake_fd = lp_fd_adopt(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
		lp->timer_fd = lp_fd_adopt(timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK));
		if (lp->poll_fd < 0 || lp->wake_fd < 0 || lp->timer_fd < 0 ||
			watch_fd(lp, EPOLL_CTL_ADD, lp->wake_fd, EPOLLIN, POLL_WAKE) != 0 ||
			watch_fd(lp, EPOLL_CTL_ADD, lp->timer_fd, EPOLLIN, POLL_TIMER) != 0)
			err = PANDO_SYSTEM;
	}
	if (err != 0)
		lp_done(lp);
	return err;
}

/* A forked child may have a copy, and then close alone would neither take the descriptor out of
 * poll_fd nor end the connection. For the same reason the child must do nothing but close. */
static void close_fd(struct lp *lp, int *fd)
{
	if (*fd < 0)
		return;
	if (!lp->inherited && fd != &lp->poll_fd)
		(void)watch_fd(lp, EPOLL_CTL_DEL, *fd, 0, 0);
	if (!lp->inherited && fd == &lp->sock)
		(void)shutdown(*fd, SHUT_RDWR);
	close(*fd);
	*fd = -1;
}

void lp_close_fds(struct lp *lp)
{
	close_fd(lp, &lp->sock);
	close_fd(lp, &lp->timer_fd);
	close_fd(lp, &lp->wake_fd);
	close_fd(lp, &lp->poll_fd);
}

void lp_done(struct lp *lp)
{
	lp_close_fds(lp);
	for (uint32_t i = 0; i < lp->servers_count; i++)
		lp_job_free(lp->servers[i].lookup);
	lp_job_free(lp->probe);
	lp_login_cancel(lp);
	lp_credentials_free(lp->credentials);
	lp_secret_free(lp->sasl_password);
	lp_secret_free(lp->identity);
	tls_stream_free(lp->tls);
	tls_config_unref(lp->tls_config);
	cl_release(lp->names);
	cl_release(lp->servers);
	pthread_mutex_destroy(&lp->text_lock);
	*lp = (struct lp){ .poll_fd = -1, .wake_fd = -1, .timer_fd = -1, .sock = -1 };
}

void lp_wake(const struct lp *lp)
{
	LP_NO_CANCEL();
	(void)eventfd_write(lp->wake_fd, 1);
}

/* --- connecting */

static void link_close(struct lp *lp)
{
	tls_stream_shutdown(lp->tls);
	tls_stream_free(lp->tls);
	lp->tls = NULL;
	close_fd(lp, &lp->sock);
	lp->resolving = false;
	lp_login_cancel(lp);
	lp->connecting = lp->open = lp->readable = lp->blocked = lp->wants_room = false;
}

static uint32_t count_failures(const struct lp_server *s, enum lp_failure failure)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < s->addresses; i++)
		count += s->address[i].failure == failure;
	return count;
}

static bool any_declined(const struct lp *lp)
{
	for (uint32_t i = 0; i < lp->servers_count; i++)
		if (count_failures(&lp->servers[i], LP_DECLINED) > 0)
			return true;
	return false;
}

static void note_certificate(struct lp *lp, bool all_refuse)
{
	int64_t now_ms = lp_now_ms();
	lp->certificate_refused_ms = all_refuse ? lp->certificate_refused_ms ?: now_ms : 0;
	__atomic_store_n(&lp->certificate_is_refused,
		all_refuse && now_ms - lp->certificate_refused_ms >= CL_REFUSAL_MS, __ATOMIC_RELEASE);
}

static void note_failure(struct lp *lp, enum lp_failure failure, const char *why)
{
	struct lp_server *s = &lp->servers[lp->server];
	s->address[lp->address].failure = failure;
	lp->failed = true;
	uint32_t refusals = count_failures(s, LP_TLS_REJECTED);
	bool rejected = refusals > 0 && refusals + count_failures(s, LP_UNREACHABLE) == s->addresses;
	uint32_t rejections = lp->rejections - s->rejected + rejected;
	s->rejected = rejected;
	/* A refused certificate says more than another server's being down. So does any answer from
	 * another address of the name: localhost is also ::1, where few servers listen. And so does a
	 * reason that a server has given. */
	bool minor = rejections > 0 || refusals > 0 || (failure != LP_DECLINED && any_declined(lp)) ||
		     (failure == LP_UNREACHABLE && count_failures(s, LP_BROKEN) > 0);
	bool several = s->addresses > 1 && !lp->resolving;
	char text[LP_TEXT_BYTES];
	lp_say(lp, text, s->host, ":", s->port, ": ", tls_failure(lp->tls, why),
		several ? " (at " : NULL, lp->peer, ")", NULL);
	if (failure == LP_TLS_REJECTED || !minor)
		lp_say(lp, lp->trouble, text, NULL);
	__atomic_store_n(&lp->rejections, rejections, __ATOMIC_RELEASE);
	if (failure == LP_TLS_REJECTED || !rejected)
		note_certificate(lp, rejections == lp->servers_count && tls_client_refused(lp->tls));
	lp->on_failure(lp->failure_arg, text);
}

static void say_failed(struct lp *lp, const char *why)
{
	enum lp_failure otherwise = lp->open ? LP_BROKEN : LP_UNREACHABLE;
	note_failure(lp, tls_rejected(lp->tls) ? LP_TLS_REJECTED : otherwise, why);
}

static void forget_failures(struct lp *lp)
{
	if (!lp->failed)
		return;
	lp->failed = false;
	for (uint32_t i = 0; i < lp->servers_count; i++) {
		lp->servers[i].rejected = false;
		for (uint32_t k = 0; k < lp->servers[i].addresses; k++)
			lp->servers[i].address[k].failure = LP_NO_FAILURE;
	}
	__atomic_store_n(&lp->rejections, 0, __ATOMIC_RELEASE);
	note_certificate(lp, false);
}

/* False with errno. */
static bool dial(struct lp *lp, const struct lp_address *a)
{
	const struct sockaddr *to = (const struct sockaddr *)&a->to;
	int on = 1;
	(void)getnameinfo(to, a->len, lp->peer, sizeof lp->peer, NULL, 0, NI_NUMERICHOST);
	lp->sock = lp_fd_adopt(socket(a->to.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
	if (lp->sock < 0 || watch_fd(lp, EPOLL_CTL_ADD, lp->sock, EPOLLOUT, POLL_SOCKET) != 0)
		return false;
	(void)setsockopt(lp->sock, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	lp->connecting = connect(lp->sock, to, a->len) == 0 || errno == EINPROGRESS;
	return lp->connecting;
}

static void say_connected(struct lp *lp)
{
	const struct lp_server *s = &lp->servers[lp->server];
	if (strcmp(lp->peer, s->host) == 0)
		lp_say(lp, lp->server_text, s->host, ":", s->port, NULL);
	else
		lp_say(lp, lp->server_text, s->host, ":", s->port, " (", lp->peer, ")", NULL);
}

/* Makes the connection that the machine wants now, and drops what it does not want any more. */
static void link_follow(struct lp *lp, struct cl *cl)
{
	struct cl_link link = cl_link(cl);
	if (link.id == lp->link_id)
		return;
	if (link.why != NULL && lp->connecting)
		lp->servers[lp->server].address[lp->address].is_dead = true;
	if (link.why != NULL && lp->resolving)
		say_failed(lp, "the lookup of the host name timed out");
	else if (link.declined && lp->sock >= 0)
		note_failure(lp, LP_DECLINED, link.why);
	else if (link.why != NULL && lp->sock >= 0)
		say_failed(
			lp, tls_in_handshake(lp->tls) ? "the TLS handshake timed out" : link.why);
	link_close(lp);
	lp->link_id = link.id;
	if (!link.wanted)
		return;
	lp->server = lp_names_locate(lp, link.server, &lp->address);
	lp->resolving = true;
	lp->resolve_until_ms = lp_names_refresh(lp, lp->server) ? lp_now_ms() + FRESH_LOOKUP_MS : 0;
	if (lp->servers[lp->server].addresses == 0)
		lp->resolve_until_ms = INT64_MAX;
}

static void lookup_follow(struct lp *lp, struct cl *cl)
{
	const struct lp_server *s = &lp->servers[lp->server];
	lp_names_follow(lp, cl);
	if (!lp->resolving || (s->lookup != NULL && lp_now_ms() < lp->resolve_until_ms))
		return;
	lp->resolving = false;
	if (s->addresses > 0 && dial(lp, &s->address[lp->address]))
		return;
	say_failed(lp, s->addresses > 0     ? strerror(errno)
		       : s->lookup_err != 0 ? gai_strerror(s->lookup_err)
					    : "cannot create a thread to resolve the host name");
	cl_lost(cl, lp_now_ms());
}

static void connect_follow(struct lp *lp, struct cl *cl)
{
	struct pollfd p = { lp->sock, POLLOUT, 0 };
	if (!lp->connecting || poll(&p, 1, 0) != 1)
		return;
	int err = 0;
	socklen_t len = sizeof err;
	if (getsockopt(lp->sock, SOL_SOCKET, SO_ERROR, &err, &len) != 0)
		err = errno;
	lp->connecting = false;
	lp->servers[lp->server].address[lp->address].is_dead = err != 0 && err != ECONNREFUSED;
	if (err != 0) {
		say_failed(lp, strerror(err));
		cl_lost(cl, lp_now_ms());
		return;
	}
	struct tls_error error;
	if (!tls_stream_open(
		    lp->tls_config, lp->sock, lp->servers[lp->server].host, &lp->tls, &error)) {
		say_failed(lp, error.text);
		cl_lost(cl, lp_now_ms());
		return;
	}
	lp->open = lp->readable = true;
	(void)watch_fd(lp, EPOLL_CTL_MOD, lp->sock, EPOLLIN, POLL_SOCKET);
	say_connected(lp);
	cl_opened(cl, lp_now_ms());
}

static void probe_follow(struct lp *lp, struct cl *cl)
{
	struct cl_link link = cl_link(cl);
	if (lp->probe == NULL && link.probe) {
		uint32_t address, server = lp_names_locate(lp, link.probe_server, &address);
		const struct lp_server *s = &lp->servers[server];
		(void)lp_names_refresh(lp, server);
		lp->probe = s->addresses > 0 ? lp_job_new(lp, s, &s->address[address]) : NULL;
		if (lp->probe == NULL)
			cl_probed(cl, false, lp_now_ms());
	} else if (lp->probe != NULL && lp_job_done(lp->probe)) {
		bool can_write = lp->probe->can_write;
		lp_job_free(lp->probe);
		lp->probe = NULL;
		cl_probed(cl, can_write, lp_now_ms());
	}
}

/* --- bytes */

static bool same_link(const struct lp *lp, const struct cl *cl)
{
	return !cl_over(cl) && cl_link(cl).id == lp->link_id;
}

static void receive(struct lp *lp, struct cl *cl)
{
	for (int i = 0; i < TURN_RECEIVES && lp->open && lp->readable && same_link(lp, cl); i++) {
		size_t room;
		uint8_t *to = cl_room(cl, &room);
		ssize_t n = tls_recv(lp->tls, lp->sock, to, room);
		if (n > 0) {
			lp->readable = (size_t)n == room || tls_stream_buffered(lp->tls);
			forget_failures(lp);
			cl_received(cl, (size_t)n, lp_now_ms());
		} else if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
			lp->readable = errno == EINTR;
		} else {
			say_failed(
				lp, n == 0 ? "the server closed the connection" : strerror(errno));
			lp->open = false;
			cl_lost(cl, lp_now_ms());
			if (lp->certificate_is_refused)
				cl_certificate_refused(cl, lp_now_ms());
		}
	}
}

static void send_all(struct lp *lp, struct cl *cl)
{
	const uint8_t *from;
	size_t len;
	bool full = false;
	while (lp->open && !lp->blocked && (len = cl_output(cl, &from, lp_now_ms())) > 0) {
		ssize_t n = tls_send(lp->tls, lp->sock, from, len);
		if (n >= 0) {
			cl_sent(cl, (size_t)n);
		} else if (errno == EAGAIN) {
			lp->blocked = full = true;
		} else if (errno != EINTR) {
			/* broken: receiving tells so, when all that came before has been read */
			lp->blocked = lp->readable = true;
		}
	}
	if (lp->open && !lp->wants_room && (full || tls_has_backlog(lp->tls))) {
		lp->wants_room = true;
		(void)watch_fd(lp, EPOLL_CTL_MOD, lp->sock, EPOLLIN | EPOLLOUT, POLL_SOCKET);
	}
}

/* --- turns */

void lp_turn(struct lp *lp, struct cl *cl)
{
	for (int i = 0; i < 4; i++) { /* what a step changes, the next may follow at once */
		link_follow(lp, cl);
		lookup_follow(lp, cl);
		connect_follow(lp, cl);
		receive(lp, cl);
		if (same_link(lp, cl))
			lp_login_follow(lp, cl);
		if (!cl_over(cl))
			cl_tick(cl, lp_now_ms());
		if (!cl_over(cl))
			probe_follow(lp, cl);
		if (cl_over(cl))
			return;
		if (same_link(lp, cl)) {
			send_all(lp, cl);
			return;
		}
	}
}

int lp_pause_ms(const struct lp *lp, const struct cl *cl)
{
	if (lp->readable || cl_link(cl).id != lp->link_id)
		return 0;
	int64_t due = cl_due_ms(cl);
	if (lp->resolving && lp->resolve_until_ms < due)
		due = lp->resolve_until_ms;
	if (due == INT64_MAX)
		return -1;
	int64_t left = due - lp_now_ms();
	return left < 0 ? 0 : left > 3600000 ? 3600000 : (int)left;
}

void lp_wait(struct lp *lp, int timeout_ms)
{
	struct epoll_event e[4];
	int n = epoll_wait(lp->poll_fd, e, 4, timeout_ms);
	for (int i = 0; i < n; i++) {
		eventfd_t ignored;
		if (e[i].data.u32 == POLL_WAKE) {
			(void)eventfd_read(lp->wake_fd, &ignored);
		} else if (e[i].data.u32 == POLL_TIMER) {
			(void)!read(lp->timer_fd, &ignored, sizeof ignored);
			lp->timer_ms = INT64_MAX;
		} else {
			lp->readable |= lp->open && e[i].events & (EPOLLIN | EPOLLHUP | EPOLLERR);
			if (lp->wants_room && e[i].events & EPOLLOUT) {
				lp->blocked = lp->wants_room = false;
				tls_flush(lp->tls);
				(void)watch_fd(lp, EPOLL_CTL_MOD, lp->sock, EPOLLIN, POLL_SOCKET);
			}
		}
	}
}

void lp_set_timer(struct lp *lp, const struct cl *cl)
{
	int pause_ms = lp_pause_ms(lp, cl);
	if (pause_ms < 0)
		return;
	int64_t at_ms = lp_now_ms() + pause_ms;
	/* one that is set for earlier finds out that it came too early: that is rarer than deadlines that
	 * move */
	if (at_ms >= lp->timer_ms)
		return;
	lp->timer_ms = at_ms;
	struct itimerspec t = { .it_value = { .tv_sec = at_ms / 1000,
					.tv_nsec = at_ms % 1000 * 1000000 } };
	(void)timerfd_settime(lp->timer_fd, TFD_TIMER_ABSTIME, &t, NULL);
}

void lp_last_words(struct lp *lp, struct cl *cl, int patience_ms)
{
	int64_t until = lp_now_ms() + patience_ms;
	if (!lp->open || cl_link(cl).id != lp->link_id || !cl_last_words(cl))
		return;
	uint8_t ignored[4096];
	for (bool said = false;; said = said || !cl_last_words(cl)) {
		if (!said) {
			const uint8_t *from;
			size_t len = cl_output(cl, &from, lp_now_ms());
			ssize_t n = len > 0 ? tls_send(lp->tls, lp->sock, from, len) : 0;
			if (n < 0 && errno != EAGAIN && errno != EINTR)
				return;
			cl_sent(cl, n > 0 ? (size_t)n : 0);
		}
		/* read on: closing a socket that has unread bytes would take back what was sent */
		ssize_t got;
		while ((got = tls_recv(lp->tls, lp->sock, ignored, sizeof ignored)) > 0 &&
			(patience_ms == 0 || lp_now_ms() < until))
			;
		int left = (int)(until - lp_now_ms());
		if (got == 0 || left <= 0 || (got < 0 && errno != EAGAIN && errno != EINTR))
			return;
		bool unsent = cl_last_words(cl) || tls_has_backlog(lp->tls);
		struct pollfd p = { lp->sock, (short)(POLLIN | (unsent ? POLLOUT : 0)), 0 };
		(void)poll(&p, 1, left);
	}
}
