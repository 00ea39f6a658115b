/* Four-letter words of several servers at once. */
#include "tools/pando/admin/four.h"

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "libclient/tls/tls_connect.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/tls_options.h"

enum { PATIENCE_MS = 5000, ANSWER_MAX = 64 << 20 };

#define TLS_ALERT "\x15\x03" /* how such a record begins */
#define NOT_SERVING "This ZooKeeper instance is not currently serving requests\n"

/* HOST:PORT, HOST or [ADDRESS]:PORT in two parts. */
static void split_server(const char *server, char *host, size_t size, const char **ret_port)
{
	const char *colon = strrchr(server, ':'), *end = server + strlen(server);
	bool bracket = server[0] == '[' && strchr(server, ']') != NULL;
	if (bracket)
		end = strchr(server, ']');
	else if (colon != NULL && strchr(server, ':') == colon)
		end = colon;
	*ret_port = colon != NULL && colon >= end && colon[1] != 0 ? colon + 1 : "2181";
	server += bracket;
	snprintf(host, size, "%.*s", (int)(end - server), server);
}

static void fail(struct four *f, const char *what)
{
	snprintf(f->trouble, sizeof f->trouble, "%s", what);
	tls_stream_shutdown(f->tls);
	tls_stream_free(f->tls);
	f->tls = NULL;
	if (f->fd >= 0)
		close(f->fd);
	f->fd = -1;
}

/* Calls the next address: localhost is ::1 as well on most machines, where few servers listen. why: what became of the
 * one before. */
static void call_next(struct four *f, const char *why)
{
	while (f->next != NULL) {
		const struct addrinfo *to = f->next;
		f->next = to->ai_next;
		if (f->fd >= 0)
			close(f->fd);
		f->fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
		if (f->fd >= 0 &&
			(connect(f->fd, to->ai_addr, to->ai_addrlen) == 0 || errno == EINPROGRESS))
			return;
		why = strerror(errno);
	}
	fail(f, why);
}

static void begin(struct four *f)
{
	struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
	char host[300];
	const char *port;
	split_server(f->server, host, sizeof host, &port);
	int e = getaddrinfo(host, port, &hints, &f->all);
	f->next = f->all;
	call_next(f, e != 0 ? gai_strerror(e) : "");
}

/* Once connect has finished. False if the word could not be sent on this connection. */
static bool send_word(struct four *f, struct tls_config *tls, const char *word)
{
	int e = 0;
	socklen_t len = sizeof e;
	if (getsockopt(f->fd, SOL_SOCKET, SO_ERROR, &e, &len) != 0 || e != 0) {
		call_next(f, strerror(e != 0 ? e : errno));
		return false;
	}
	char host[300];
	const char *port;
	struct tls_error error;
	split_server(f->server, host, sizeof host, &port);
	if (!tls_stream_open(tls, f->fd, host, &f->tls, &error))
		fail(f, error.text);
	else if (tls_send(f->tls, f->fd, word, 4) != 4)
		fail(f, tls_failure(f->tls, strerror(errno)));
	return f->fd >= 0;
}

/* Reads once; ends the connection when the server has closed it. */
static void receive(struct four *f)
{
	uint8_t *to = rt_buf_grow(&f->answer, 16 << 10);
	if (to == NULL) {
		fail(f, "reply too long");
		return;
	}
	ssize_t n = tls_recv(f->tls, f->fd, to, (16 << 10) - 1);
	f->answer.len -= (16 << 10) - (n > 0 ? (size_t)n : 0);
	if (n > 0 || (n < 0 && (errno == EAGAIN || errno == EINTR)))
		return;
	f->answer.p[f->answer.len] = 0;
	const char *closed =
		f->tls != NULL ? "connection closed without a reply"
			       : "connection closed without a reply; a secure port needs --tls";
	if (f->answer.len == 0 || (n < 0 && errno == EPROTO))
		fail(f, tls_failure(f->tls, n < 0 ? strerror(errno) : closed));
	else if (strncmp((char *)f->answer.p, TLS_ALERT, 2) == 0)
		fail(f, "this is a secure port; use --tls");
	else if (strstr((char *)f->answer.p, "is not executed because no role") != NULL)
		fail(f, "no role of this address or certificate has the right m; see pando-access(1)");
	else if ((f->not_allowed = strstr((char *)f->answer.p, "not in the whitelist") != NULL ||
				   strstr((char *)f->answer.p, "is not executed because") != NULL))
		fail(f, "four-letter command not allowed; add it to the server's 4lw.commands.whitelist");
	else
		fail(f, "");
}

static void go_on(struct four *f, struct tls_config *tls, const char *word, bool *sent)
{
	if (!*sent) {
		*sent = send_word(f, tls, word);
		return;
	}
	do
		receive(f);
	while (tls_stream_buffered(f->tls));
}

static short events_of(const struct four *f, bool sent)
{
	return (short)(!sent ? POLLOUT : tls_has_backlog(f->tls) ? POLLIN | POLLOUT : POLLIN);
}

int four_ask(struct app *a, const char *word, const struct four *before, struct four **ret_servers,
	int *ret_n)
{
	size_t all = strcspn(a->servers, "/");
	int n = 1, open = 0;
	for (size_t i = 0; i < all; i++)
		n += a->servers[i] == ',';
	struct four *fs = *ret_servers = rt_calloc((size_t)n, sizeof *fs);
	bool *sent = rt_calloc((size_t)n, sizeof *sent);
	struct pollfd *fds = rt_calloc((size_t)n, sizeof *fds);
	*ret_n = n;
	struct tls_config *tls = NULL;
	int r = tls_options_load(a, &tls);
	app_catch();
	for (int i = 0, at = 0; i < n; i++) {
		int len = (int)strcspn(a->servers + at, ",/");
		snprintf(fs[i].server, sizeof fs[i].server, "%.*s", len, a->servers + at);
		at += len + 1;
		fs[i].fd = -1;
		rt_buf_init(&fs[i].answer, ANSWER_MAX);
		fs[i].silent = before != NULL && before[i].silent;
		if (!fs[i].silent && r == OK)
			begin(&fs[i]);
	}
	int64_t wait = a->timeout_ms < PATIENCE_MS ? a->timeout_ms : PATIENCE_MS;
	int64_t end = app_now() + wait;
	do {
		open = 0;
		for (int i = 0; i < n; i++) {
			fds[i] = (struct pollfd){ .fd = fs[i].fd,
				.events = events_of(&fs[i], sent[i]) };
			open += fs[i].fd >= 0;
		}
		int64_t left = end - app_now();
		if (open == 0 || left <= 0 || app_interrupted())
			break;
		if (poll(fds, (nfds_t)n, (int)left) > 0) {
			for (int i = 0; i < n; i++) {
				if (fs[i].fd >= 0 && fds[i].revents != 0)
					go_on(&fs[i], tls, word, &sent[i]);
			}
		}
	} while (open > 0);
	for (int i = 0; i < n; i++) {
		fs[i].silent |= fs[i].fd >= 0;
		if (fs[i].silent)
			fail(&fs[i], "no response");
		if (*fs[i].trouble != 0)
			rt_buf_clear(&fs[i].answer);
		if (fs[i].all != NULL)
			freeaddrinfo(fs[i].all);
	}
	rt_free(sent);
	rt_free(fds);
	return app_interrupted() ? app_stopped(a, INTERRUPTED) : r;
}

bool four_not_serving(const struct four *f)
{
	return f->answer.len > 0 && strcmp((const char *)f->answer.p, NOT_SERVING) == 0;
}

int four_ask_figures(struct app *a, const char *word, const struct four *before,
	struct four **ret_servers, int *ret_n)
{
	int r = four_ask(a, word, before, ret_servers, ret_n), n = *ret_n;
	struct four *fs = *ret_servers, *skip = rt_calloc((size_t)n, sizeof *skip), *more = NULL;
	bool any = false;
	for (int i = 0; i < n; i++) {
		skip[i].silent = !four_not_serving(&fs[i]);
		any |= !skip[i].silent;
	}
	if (r == OK && any) {
		r = four_ask(a, "diag", skip, &more, &n);
		for (int i = 0; i < n; i++) {
			if (more[i].answer.len == 0)
				continue; /* not asked, or a ZooKeeper, which just closes */
			struct rt_buf sentence = fs[i].answer;
			fs[i].answer = more[i].answer;
			more[i].answer = sentence;
		}
		four_done(more, n);
	}
	rt_free(skip);
	return r;
}

void four_done(struct four *servers, int n)
{
	for (int i = 0; i < n; i++)
		rt_buf_done(&servers[i].answer);
	rt_free(servers);
}

void four_field(const struct four *f, const char *key, char *ret, size_t size)
{
	size_t len = strlen(key);
	*ret = 0;
	for (const char *line = (const char *)f->answer.p; f->answer.len > 0 && line != NULL;
		line = strchr(line, '\n')) {
		line += *line == '\n';
		if (strncmp(line, key, len) == 0 && (line[len] == ':' || line[len] == '\t')) {
			line += len + 1;
			line += *line == ' ';
			snprintf(ret, size, "%.*s", (int)strcspn(line, "\r\n"), line);
			return;
		}
	}
}

double four_number(const struct four *f, const char *key)
{
	char text[100];
	four_field(f, key, text, sizeof text);
	return strtod(text, NULL);
}
