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
	POLL_WAKE = CL_LINKS, /* what an event is about, unless it is a slot */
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

void lp_set_trouble(struct lp *lp, enum pando_reason reason, const char *text)
{
	lp_say(lp, lp->trouble, text, NULL);
	__atomic_store_n(&lp->reason, reason, __ATOMIC_RELEASE);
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
		.poll_fd = -1, .wake_fd = -1, .timer_fd = -1, .timer_ms = INT64_MAX
	};
	for (uint32_t slot = 0; slot < CL_LINKS; slot++)
		lp->links[slot].sock = -1;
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
	close(*fd);
	*fd = -1;
}

static void close_socket(struct lp *lp, struct lp_link *k)
{
	if (!lp->inherited && k->sock >= 0)
		(void)shutdown(k->sock, SHUT_RDWR);
	close_fd(lp, &k->sock);
}

void lp_close_fds(struct lp *lp)
{
	for (uint32_t slot = 0; slot < lp->links_used; slot++)
		close_socket(lp, &lp->links[slot]);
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
	lp_job_free(lp->rotation.proof);
	lp_login_cancel(lp);
	lp_credentials_free(lp->credentials);
	lp_secret_free(lp->sasl_password);
	lp_secret_free(lp->identity);
	for (uint32_t slot = 0; slot < lp->links_used; slot++)
		tls_stream_free(lp->links[slot].tls);
	file_task_free(lp->tls_reload);
	tls_config_unref(lp->tls_config);
	cl_release(lp->names);
	cl_release(lp->servers);
	pthread_mutex_destroy(&lp->text_lock);
	*lp = (struct lp){ .poll_fd = -1, .wake_fd = -1, .timer_fd = -1 };
}

void lp_wake(const struct lp *lp)
{
	LP_NO_CANCEL();
	(void)eventfd_write(lp->wake_fd, 1);
}

/* --- connecting */

static uint32_t slot_of(const struct lp *lp, const struct lp_link *k) { return (uint32_t)(k - lp->links); }

static bool same_link(const struct lp *lp, const struct lp_link *k, const struct cl *cl)
{
	return !cl_over(cl) && cl_link(cl, slot_of(lp, k)).id == k->id;
}

static void link_close(struct lp *lp, struct lp_link *k)
{
	tls_stream_shutdown(k->tls);
	tls_stream_free(k->tls);
	close_socket(lp, k);
	*k = (struct lp_link){ .sock = -1 };
	if (k == lp->current) {
		lp_login_cancel(lp);
		lp->current = NULL;
	}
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

static void note_failure(struct lp *lp, struct lp_link *k, enum lp_failure failure,
	enum pando_reason reason, const char *why)
{
	struct lp_server *s = &lp->servers[k->server];
	s->address[k->address].failure = failure;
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
	bool several = s->addresses > 1 && !k->resolving;
	char text[LP_TEXT_BYTES];
	lp_say(lp, text, s->host, ":", s->port, ": ", tls_failure(k->tls, why),
		several ? " (at " : NULL, k->peer, ")", NULL);
	if (failure == LP_TLS_REJECTED || !minor)
		lp_set_trouble(lp, failure == LP_TLS_REJECTED ? PANDO_REASON_TLS : reason, text);
	__atomic_store_n(&lp->rejections, rejections, __ATOMIC_RELEASE);
	if (failure == LP_TLS_REJECTED || !rejected)
		note_certificate(lp, rejections == lp->servers_count && tls_client_refused(k->tls));
	lp->on_failure(lp->failure_arg, text);
}

static void say_failed(struct lp *lp, struct lp_link *k, enum pando_reason reason, const char *why)
{
	enum lp_failure otherwise = k->open ? LP_BROKEN : LP_UNREACHABLE;
	note_failure(lp, k, tls_rejected(k->tls) ? LP_TLS_REJECTED : otherwise, reason, why);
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
static bool dial(struct lp *lp, struct lp_link *k, const struct lp_address *a)
{
	const struct sockaddr *to = (const struct sockaddr *)&a->to;
	int on = 1;
	(void)getnameinfo(to, a->len, k->peer, sizeof k->peer, NULL, 0, NI_NUMERICHOST);
	k->sock = lp_fd_adopt(socket(a->to.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
	if (k->sock < 0 || watch_fd(lp, EPOLL_CTL_ADD, k->sock, EPOLLOUT, slot_of(lp, k)) != 0)
		return false;
	(void)setsockopt(k->sock, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	k->connecting = connect(k->sock, to, a->len) == 0 || errno == EINPROGRESS;
	return k->connecting;
}

static void say_connected(struct lp *lp, struct lp_link *k)
{
	const struct lp_server *s = &lp->servers[k->server];
	if (strcmp(k->peer, s->host) == 0)
		lp_say(lp, lp->server_text, s->host, ":", s->port, NULL);
	else
		lp_say(lp, lp->server_text, s->host, ":", s->port, " (", k->peer, ")", NULL);
}

static const char *delay_text(const struct lp *lp, const struct lp_link *k)
{
	int lookup_err = lp->servers[k->server].lookup_err;
	if (k->resolving)
		return "the lookup of the host name timed out";
	if (k->connecting) /* a name that is gone explains why its old address is silent */
		return lookup_err != 0 ? gai_strerror(lookup_err) : "connection timed out";
	return k->securing ? "the TLS handshake timed out" : "handshake timed out";
}

static bool awaits_first_address(const struct lp *lp, uint32_t server)
{
	for (const struct lp_link *k = lp->links; k < lp->links + lp->links_used; k++)
		if (k->resolving && k->server == server && k->resolve_until_ms == INT64_MAX)
			return true;
	return false;
}

/* Makes the connection that the machine wants now, and drops what it does not want any more. */
static void link_follow(struct lp *lp, struct lp_link *k, struct cl *cl)
{
	struct cl_link link = cl_link(cl, slot_of(lp, k));
	if (link.id == k->id) {
		if (link.is_late && !k->is_late)
			say_failed(lp, k, PANDO_REASON_UNREACHABLE, delay_text(lp, k));
		k->is_late = link.is_late;
		return;
	}
	if (link.declined && k->sock >= 0)
		note_failure(lp, k, LP_DECLINED, link.reason, link.why);
	else if (link.why != NULL && k->sock >= 0)
		say_failed(lp, k, link.reason, link.why);
	link_close(lp, k);
	k->id = link.id;
	if (!link.wanted)
		return;
	if (lp->links_used <= slot_of(lp, k))
		lp->links_used = slot_of(lp, k) + 1;
	k->server = lp_names_locate(lp, link.server, &k->address);
	if (awaits_first_address(lp, k->server)) { /* both would dial the same one */
		cl_lost(cl, slot_of(lp, k), lp_now_ms());
		return;
	}
	k->resolving = true;
	k->resolve_until_ms = lp_names_refresh(lp, k->server) ? lp_now_ms() + FRESH_LOOKUP_MS : 0;
	if (lp->servers[k->server].addresses == 0)
		k->resolve_until_ms = INT64_MAX;
}

static bool links_are_current(const struct lp *lp, const struct cl *cl)
{
	return lp->links_version == cl_links_version(cl);
}

static void links_follow(struct lp *lp, struct cl *cl)
{
	while (!cl_over(cl) && !links_are_current(lp, cl)) {
		lp->links_version = cl_links_version(cl);
		for (uint32_t slot = 0; slot < CL_LINKS; slot++)
			link_follow(lp, &lp->links[slot], cl);
	}
}

static void lookup_follow(struct lp *lp, struct lp_link *k, struct cl *cl)
{
	const struct lp_server *s = &lp->servers[k->server];
	if (!k->resolving || (s->lookup != NULL && lp_now_ms() < k->resolve_until_ms))
		return;
	k->resolving = false;
	if (s->addresses > 0 && dial(lp, k, &s->address[k->address]))
		return;
	say_failed(lp, k, PANDO_REASON_UNREACHABLE,
		s->addresses > 0     ? strerror(errno)
		       : s->lookup_err != 0 ? gai_strerror(s->lookup_err)
					    : "cannot create a thread to resolve the host name");
	cl_lost(cl, slot_of(lp, k), lp_now_ms());
}

static void connect_follow(struct lp *lp, struct lp_link *k, struct cl *cl)
{
	struct pollfd p = { k->sock, POLLOUT, 0 };
	if (!k->connecting || poll(&p, 1, 0) != 1)
		return;
	int err = 0;
	socklen_t len = sizeof err;
	if (getsockopt(k->sock, SOL_SOCKET, SO_ERROR, &err, &len) != 0)
		err = errno;
	k->connecting = k->is_late = false;
	if (err != 0) {
		say_failed(lp, k, err == ECONNRESET ? PANDO_REASON_CLOSED : PANDO_REASON_UNREACHABLE,
			strerror(err));
		cl_lost(cl, slot_of(lp, k), lp_now_ms());
		return;
	}
	k->securing = lp->tls_config != NULL;
	if (k->securing)
		cl_securing(cl, slot_of(lp, k), lp_now_ms());
	if (!same_link(lp, k, cl))
		return;
	if (lp->tls_config != NULL)
		tls_config_reload_bounded(lp->tls_config, &lp->tls_reload);
	struct tls_error error;
	if (!tls_stream_open(
		    lp->tls_config, k->sock, lp->servers[k->server].host, &k->tls, &error)) {
		say_failed(lp, k, PANDO_REASON_OTHER, error.text);
		cl_lost(cl, slot_of(lp, k), lp_now_ms());
		return;
	}
	k->open = k->readable = true;
	(void)watch_fd(lp, EPOLL_CTL_MOD, k->sock, EPOLLIN, slot_of(lp, k));
	say_connected(lp, k);
	lp->current = NULL; /* whichever answers names itself again */
	if (!k->securing)
		cl_opened(cl, slot_of(lp, k), lp_now_ms());
}

static void probe_follow(struct lp *lp, struct cl *cl)
{
	struct cl_probe probe = cl_probe(cl);
	if (lp->probe == NULL && probe.wanted) {
		uint32_t address, server = lp_names_locate(lp, probe.server, &address);
		const struct lp_server *s = &lp->servers[server];
		(void)lp_names_refresh(lp, server);
		lp->probe = s->addresses > 0 ? lp_job_new(lp, s, &s->address[address], "", "") : NULL;
		if (lp->probe == NULL)
			cl_probed(cl, false, lp_now_ms());
	} else if (lp->probe != NULL && lp_job_done(lp->probe)) {
		bool can_write = lp->probe->has_succeeded;
		lp_job_free(lp->probe);
		lp->probe = NULL;
		cl_probed(cl, can_write, lp_now_ms());
	}
}

/* --- bytes */

static void receive(struct lp *lp, struct lp_link *k, struct cl *cl)
{
	for (int i = 0; i < TURN_RECEIVES && k->open && k->readable && same_link(lp, k, cl); i++) {
		size_t room;
		uint8_t *to = cl_room(cl, slot_of(lp, k), &room);
		ssize_t n = tls_recv(k->tls, k->sock, to, room);
		if (n > 0) {
			k->readable = (size_t)n == room || tls_stream_buffered(k->tls);
			forget_failures(lp);
			if (lp->current != k)
				say_connected(lp, k);
			lp->current = k;
			cl_received(cl, slot_of(lp, k), (size_t)n, lp_now_ms());
		} else if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
			k->readable = errno == EINTR;
		} else {
			bool is_closed = n == 0 || errno == ECONNRESET || errno == EPIPE || errno == EPROTO;
			say_failed(lp, k, is_closed ? PANDO_REASON_CLOSED : PANDO_REASON_UNREACHABLE,
				n == 0 ? "the server closed the connection" : strerror(errno));
			k->open = false;
			cl_lost(cl, slot_of(lp, k), lp_now_ms());
			if (lp->certificate_is_refused)
				cl_certificate_refused(cl, lp_now_ms());
		}
	}
	if (k->securing && k->open && !tls_in_handshake(k->tls) && same_link(lp, k, cl)) {
		k->securing = k->is_late = false;
		cl_opened(cl, slot_of(lp, k), lp_now_ms());
	}
}

static void send_all(struct lp *lp, struct lp_link *k, struct cl *cl)
{
	const uint8_t *from;
	size_t len;
	bool full = false;
	while (k->open && !k->blocked && (len = cl_output(cl, slot_of(lp, k), &from, lp_now_ms())) > 0) {
		ssize_t n = tls_send(k->tls, k->sock, from, len);
		if (n >= 0) {
			cl_sent(cl, slot_of(lp, k), (size_t)n);
		} else if (errno == EAGAIN) {
			k->blocked = full = true;
		} else if (errno != EINTR) {
			/* broken: receiving tells so, when all that came before has been read */
			k->blocked = k->readable = true;
		}
	}
	if (k->open && !k->wants_room && (full || tls_has_backlog(k->tls))) {
		k->wants_room = true;
		(void)watch_fd(lp, EPOLL_CTL_MOD, k->sock, EPOLLIN | EPOLLOUT, slot_of(lp, k));
	}
}

/* --- turns */

void lp_turn(struct lp *lp, struct cl *cl)
{
	for (int i = 0; i < 4; i++) { /* what a step changes, the next may follow at once */
		links_follow(lp, cl);
		lp_names_follow(lp, cl);
		for (uint32_t slot = 0; slot < lp->links_used && !cl_over(cl); slot++) {
			lookup_follow(lp, &lp->links[slot], cl);
			connect_follow(lp, &lp->links[slot], cl);
			receive(lp, &lp->links[slot], cl);
			links_follow(lp, cl);
		}
		if (!cl_over(cl))
			lp_login_follow(lp, cl);
		if (!cl_over(cl))
			cl_tick(cl, lp_now_ms());
		if (!cl_over(cl))
			probe_follow(lp, cl);
		if (!cl_over(cl))
			lp_rotation_follow(lp, cl);
		if (cl_over(cl))
			return;
		if (links_are_current(lp, cl)) {
			for (uint32_t slot = 0; slot < lp->links_used; slot++)
				send_all(lp, &lp->links[slot], cl);
			return;
		}
	}
}

int lp_pause_ms(const struct lp *lp, const struct cl *cl)
{
	if (!links_are_current(lp, cl))
		return 0;
	int64_t due = cl_due_ms(cl);
	if (lp->rotation.look_ms != 0 && lp->rotation.look_ms < due)
		due = lp->rotation.look_ms;
	for (const struct lp_link *k = lp->links; k < lp->links + lp->links_used; k++) {
		if (k->readable)
			return 0;
		if (k->resolving && k->resolve_until_ms < due)
			due = k->resolve_until_ms;
	}
	if (due == INT64_MAX)
		return -1;
	int64_t left = due - lp_now_ms();
	return left < 0 ? 0 : left > 3600000 ? 3600000 : (int)left;
}

void lp_wait(struct lp *lp, int timeout_ms)
{
	struct epoll_event e[POLL_TIMER + 1];
	int n = epoll_wait(lp->poll_fd, e, POLL_TIMER + 1, timeout_ms);
	for (int i = 0; i < n; i++) {
		eventfd_t ignored;
		if (e[i].data.u32 == POLL_WAKE) {
			(void)eventfd_read(lp->wake_fd, &ignored);
		} else if (e[i].data.u32 == POLL_TIMER) {
			(void)!read(lp->timer_fd, &ignored, sizeof ignored);
			lp->timer_ms = INT64_MAX;
		} else {
			struct lp_link *k = &lp->links[e[i].data.u32];
			k->readable |= k->open && e[i].events & (EPOLLIN | EPOLLHUP | EPOLLERR);
			if (k->wants_room && e[i].events & EPOLLOUT) {
				k->blocked = k->wants_room = false;
				tls_flush(k->tls);
				(void)watch_fd(lp, EPOLL_CTL_MOD, k->sock, EPOLLIN, slot_of(lp, k));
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
	const struct lp_link *k = &lp->links[cl_slot(cl)];
	if (!k->open || cl_link(cl, cl_slot(cl)).id != k->id || !cl_last_words(cl))
		return;
	uint8_t ignored[4096];
	for (bool said = false;; said = said || !cl_last_words(cl)) {
		if (!said) {
			const uint8_t *from;
			size_t len = cl_output(cl, slot_of(lp, k), &from, lp_now_ms());
			ssize_t n = len > 0 ? tls_send(k->tls, k->sock, from, len) : 0;
			if (n < 0 && errno != EAGAIN && errno != EINTR)
				return;
			cl_sent(cl, slot_of(lp, k), n > 0 ? (size_t)n : 0);
		}
		/* read on: closing a socket that has unread bytes would take back what was sent */
		ssize_t got;
		while ((got = tls_recv(k->tls, k->sock, ignored, sizeof ignored)) > 0 &&
			(patience_ms == 0 || lp_now_ms() < until))
			;
		int left = (int)(until - lp_now_ms());
		if (got == 0 || left <= 0 || (got < 0 && errno != EAGAIN && errno != EINTR))
			return;
		bool unsent = cl_last_words(cl) || tls_has_backlog(k->tls);
		struct pollfd p = { k->sock, (short)(POLLIN | (unsent ? POLLOUT : 0)), 0 };
		(void)poll(&p, 1, left);
	}
}
