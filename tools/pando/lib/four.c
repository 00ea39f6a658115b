/* Four-letter words of several servers at once. */
#include "tools/pando/lib/four.h"

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/net/lookup.h"
#include "common/text/host_port.h"
#include "libclient/tls/tls_connect.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/tls_options.h"
#include "tools/pando/lib/wire/word_session.h"

enum { PATIENCE_MS = 5000, ANSWER_MAX = 64 << 20 };

#define GRANT_RIGHT "as the super user, run `pando access grant monitor m /` and `pando access bind monitor "
#define TLS_ALERT "\x15\x03" /* how such a record begins */

/* HOST:PORT, HOST or [ADDRESS]:PORT in two parts. */
static void split_server(const char *server, char *host, size_t size, const char **ret_port)
{
	struct host_port given;
	(void)host_port_split(rt_slice_str(server), &given); /* what is malformed fails when it is resolved */
	*ret_port = given.port.len > 0 ? (const char *)given.port.p : "2181";
	snprintf(host, size, "%.*s", (int)given.host.len, (const char *)given.host.p);
}

static void fail(struct four *f, const char *what)
{
	snprintf(f->trouble, sizeof f->trouble, "%.*s", (int)sizeof f->trouble - 1, what);
	f->has_expired_certificate |= tls_expired(f->tls);
	tls_stream_shutdown(f->tls);
	tls_stream_free(f->tls);
	f->tls = NULL;
	if (f->fd >= 0)
		close(f->fd);
	f->fd = -1;
}

static int by_address(const void *a, const void *b)
{
	const struct four *x = a, *y = b;
	return memcmp(&x->to.address, &y->to.address, x->to.len);
}

/* Appends a row for each address of one->server, or one that says why it has none. Returns the new count. */
static int add_addresses(struct four *one, struct four **rows, int n)
{
	struct addrinfo *all = NULL;
	const char *port;
	int first = n;
	split_server(one->server, one->to.host, sizeof one->to.host, &port);
	one->to.lookup_err = lookup_host(one->to.host, port, &all);
	const struct addrinfo *at = all;
	do {
		if (at != NULL) {
			memcpy(&one->to.address, at->ai_addr, at->ai_addrlen);
			one->to.len = at->ai_addrlen;
			at = at->ai_next;
		}
		*rows = rt_realloc(*rows, ((size_t)n + 1) * sizeof *one);
		if (bsearch(one, *rows + first, (size_t)(n - first), sizeof *one, by_address) == NULL)
			(*rows)[n++] = *one;
		qsort(*rows + first, (size_t)(n - first), sizeof *one, by_address);
	} while (at != NULL);
	if (all != NULL)
		freeaddrinfo(all);
	return n;
}

static int rows_of_list(const char *list, struct four **ret_rows)
{
	int n = 0, item = 0;
	*ret_rows = NULL;
	do {
		struct four one = { .to.item = item++ };
		list = text_next_server(list, one.server, sizeof one.server);
		n = add_addresses(&one, ret_rows, n);
	} while (list != NULL);
	return n;
}

static int rows_like(const struct four *before, struct four **ret_rows)
{
	int n = 1;
	while (!before[n - 1].last)
		n++;
	struct four *rows = *ret_rows = rt_calloc((size_t)n, sizeof *rows);
	for (int i = 0; i < n; i++) {
		rows[i] = (struct four){ .to = before[i].to, .silent = before[i].silent };
		memcpy(rows[i].server, before[i].server, sizeof rows[i].server);
	}
	return n;
}

static bool is_ipv6(const struct four *f) { return f->to.address.ss_family == AF_INET6; }

static void name_by_address(struct four *f)
{
	char host[100], port[8];
	if (getnameinfo((const struct sockaddr *)&f->to.address, f->to.len, host, sizeof host, port,
		    sizeof port, NI_NUMERICHOST | NI_NUMERICSERV) == 0)
		host_port_print(f->server, sizeof f->server, rt_slice_str(host), (uint32_t)strtoul(port, NULL, 10));
}

/* A name's IPv4 and IPv6 addresses are the same servers, which may listen on only one of the two. So only the family in
 * which more were reached stays. Returns the new count. */
static int keep_one_family(struct four *rows, int n)
{
	int kept = 0;
	for (int at = 0, end = 0; at < n;) {
		int count[2] = { 0 }, reached[2] = { 0 };
		for (; end < n && rows[end].to.item == rows[at].to.item; end++) {
			count[is_ipv6(&rows[end])]++;
			reached[is_ipv6(&rows[end])] += rows[end].reached;
		}
		bool ipv6 = count[0] == 0 || reached[1] > reached[0];
		for (; at < end; at++) {
			if (count[ipv6] > 1)
				name_by_address(&rows[at]);
			if (is_ipv6(&rows[at]) == ipv6)
				memmove(&rows[kept++], &rows[at], sizeof *rows);
			else
				rt_buf_done(&rows[at].answer);
		}
	}
	return kept;
}

static void begin(struct four *f)
{
	const struct sockaddr *to = (const struct sockaddr *)&f->to.address;
	if (f->to.lookup_err != 0) {
		fail(f, gai_strerror(f->to.lookup_err));
		return;
	}
	f->fd = socket(f->to.address.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (f->fd < 0 || (connect(f->fd, to, f->to.len) != 0 && errno != EINPROGRESS))
		fail(f, strerror(errno));
}

/* Once connect has finished. False if the word could not be sent on this connection. */
static bool send_word(struct four *f, struct tls_config *tls, const char *word)
{
	int e = 0;
	socklen_t len = sizeof e;
	if (getsockopt(f->fd, SOL_SOCKET, SO_ERROR, &e, &len) != 0 || e != 0) {
		fail(f, strerror(e != 0 ? e : errno));
		return false;
	}
	struct tls_error error;
	f->reached = true;
	tls_config_reload(tls);
	if (!tls_stream_open(tls, f->fd, f->to.host, &f->tls, &error))
		fail(f, error.text);
	else if (f->session == NULL && tls_send(f->tls, f->fd, word, 4) != 4)
		fail(f, tls_failure(f->tls, strerror(errno)));
	return f->fd >= 0;
}

static bool lacks_right(const struct four *f)
{
	return f->code == WORD_CODE_NO_RIGHT || (f->code == WORD_CODE_OWN_SESSIONS && !f->takes_own);
}

static void take_answer(struct four *f)
{
	f->code = four_code_of((const char *)f->answer.p);
	f->wants_login = lacks_right(f) || f->code == WORD_CODE_NO_LOGIN;
	if (lacks_right(f))
		fail(f, "this address or certificate needs the right m; log in, or " GRANT_RIGHT "ip:ADDRESS`");
	else if (f->code == WORD_CODE_NO_LOGIN)
		fail(f, "the command needs a login");
	else if (four_not_listed(f))
		fail(f, "four-letter command not allowed; add it to the server's 4lw.commands.whitelist");
	else
		fail(f, "");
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
	else if (f->session != NULL)
		fail(f, "");
	else
		take_answer(f);
}

static void continue_session(struct four *f)
{
	struct rt_buf *out = &f->session->out;
	word_session_receive(f->session, &f->answer);
	ssize_t n = f->fd >= 0 && out->len > 0 ? tls_send(f->tls, f->fd, out->p, out->len) : 0;
	if (n > 0)
		rt_buf_drop(out, (size_t)n);
	else if (n < 0 && errno != EAGAIN && errno != EINTR)
		fail(f, tls_failure(f->tls, strerror(errno)));
	else if (f->session->stage == WORD_OVER)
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
	if (f->session != NULL)
		continue_session(f);
}

static short events_of(const struct four *f, bool sent)
{
	bool has_output = tls_has_backlog(f->tls) || (f->session != NULL && f->session->out.len > 0);
	return (short)(!sent ? POLLOUT : has_output ? POLLIN | POLLOUT : POLLIN);
}

/* Serves the connections that have been begun, until all have ended or the time is up. */
static void converse(struct app *a, struct four *fs, int n, struct tls_config *tls, const char *word)
{
	int open;
	bool *sent = rt_calloc((size_t)n, sizeof *sent);
	struct pollfd *fds = rt_calloc((size_t)n, sizeof *fds);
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
	}
	rt_free(sent);
	rt_free(fds);
}

static void end_session(struct four *f)
{
	struct word_session *s = f->session;
	rt_buf_clear(&f->answer);
	f->session_id = s->id;
	if (s->text.len > 0)
		f->code = four_code_of((const char *)s->text.p);
	if (*s->error != 0) {
		fail(f, s->error);
	} else if (s->stage < WORD_CLOSING) {
		fail(f, f->silent ? "no response to the login"
				  : "it closed the connection during the login; see its log");
	} else if (s->text.len == 0 && f->path != NULL) {
		fail(f, "its release does not have this command; upgrade it");
	} else if (s->text.len == 0 && f->code == WORD_CODE_NO_LOGIN) {
		fail(f, "the server lists its clients only after a login; use --auth-file or --cert");
	} else if (s->text.len == 0) {
		fail(f, "this address needs the right m, since the server does not accept the login for that; "
			GRANT_RIGHT "ip:ADDRESS`");
	} else if (lacks_right(f)) {
		fail(f, "this login needs the right m; " GRANT_RIGHT "ID`, with an ID from `whoami`");
	} else {
		struct rt_buf empty = f->answer;
		f->answer = s->text;
		s->text = empty;
		f->wants_login = f->silent = false;
		*f->trouble = 0;
	}
	word_session_done(s);
	rt_free(s);
	f->session = NULL;
}

/* Only the second try, because a session needs a quorum and costs two writes. */
static int ask_with_login(struct app *a, struct four *fs, int n, struct tls_config *tls, const char *word)
{
	struct raw_credentials credentials = { 0 };
	bool is_needed = false;
	for (int i = 0; i < n; i++)
		is_needed |= fs[i].wants_login;
	int r = is_needed ? raw_credentials_load(a, &credentials) : OK;
	if (!is_needed || r != OK)
		return r;
	bool has_login = credentials.auth != NULL || credentials.uses_sasl;
	/* A client that reconnects logs in on a thread of its own, and Cyrus SASL is not thread-safe. */
	while (credentials.uses_sasl && a->main.client != NULL && !a->main.up)
		if ((r = app_turn(a, -1, -1)) != OK)
			return r == INTERRUPTED ? r : app_stop_error(a, r);
	for (struct four *f = fs; f < fs + n; f++) {
		if (!f->wants_login ||
			(!has_login && f->code != WORD_CODE_NO_LOGIN && f->path == NULL))
			continue;
		f->session = rt_alloc(sizeof *f->session);
		word_session_init(f->session, &credentials, f->to.host, word);
		f->session->path = f->path;
		begin(f);
	}
	converse(a, fs, n, tls, word);
	for (struct four *f = fs; f < fs + n; f++)
		if (f->session != NULL)
			end_session(f);
	return OK;
}

static int ask(struct app *a, const char *word, bool takes_own, const struct four *before,
	struct four **ret_servers, int *ret_n)
{
	int n = before != NULL ? rows_like(before, ret_servers) : rows_of_list(a->servers, ret_servers);
	struct four *fs = *ret_servers;
	struct tls_config *tls = NULL;
	int r = tls_options_load(a, &tls);
	app_catch();
	for (int i = 0; i < n; i++) {
		fs[i].fd = -1;
		fs[i].takes_own = takes_own;
		rt_buf_init(&fs[i].answer, ANSWER_MAX);
		if (!fs[i].silent && r == OK)
			begin(&fs[i]);
	}
	converse(a, fs, n, tls, word);
	*ret_n = before != NULL ? n : keep_one_family(fs, n);
	fs[*ret_n - 1].last = true;
	r = r ?: ask_with_login(a, fs, *ret_n, tls, word);
	return app_interrupted() ? app_stop_error(a, INTERRUPTED) : r;
}

int four_ask(struct app *a, const char *word, const struct four *before, struct four **ret_servers,
	int *ret_n)
{
	return ask(a, word, false, before, ret_servers, ret_n);
}

int four_ask_sessions(struct app *a, const struct four *before, struct four **ret_servers, int *ret_n)
{
	return ask(a, "cons", true, before, ret_servers, ret_n) ?: four_repeat_with_login(a, "cons", *ret_servers);
}

int four_ask_http_sessions(struct app *a, const struct four *before, struct four **ret_servers, int *ret_n)
{
	int r = four_ask(a, "srvr", before, ret_servers, ret_n);
	if (r != OK)
		return r;
	struct four *versions = *ret_servers;
	int n = *ret_n;
	for (int i = 0; i < n; i++) { /* ZooKeeper would log the word as a broken request */
		char version[100];
		four_field(&versions[i], "Zookeeper version", version, sizeof version);
		versions[i].silent |= *version != 0 && strstr(version, "-pando-") == NULL;
	}
	r = ask(a, "hses", true, versions, ret_servers, ret_n) ?: four_repeat_with_login(a, "hses", *ret_servers);
	four_done(versions, n);
	return r;
}

int four_repeat_with_login(struct app *a, const char *word, struct four *servers)
{
	struct four *again;
	struct tls_config *tls = NULL;
	int n = rows_like(servers, &again), r = tls_options_load(a, &tls);
	for (int i = 0; i < n; i++) {
		again[i].fd = -1;
		again[i].wants_login = servers[i].answer.len > 0 && servers[i].session_id == 0;
		again[i].takes_own = servers[i].takes_own;
		rt_buf_init(&again[i].answer, ANSWER_MAX);
	}
	r = r ?: ask_with_login(a, again, n, tls, word);
	for (int i = 0; i < n; i++) {
		if (again[i].answer.len == 0 || four_not_serving(&again[i]))
			continue;
		struct rt_buf first = servers[i].answer;
		servers[i].answer = again[i].answer;
		servers[i].session_id = again[i].session_id;
		servers[i].code = again[i].code;
		again[i].answer = first;
	}
	four_done(again, n);
	return app_interrupted() ? app_stop_error(a, INTERRUPTED) : r;
}

int four_ask_about(
	struct app *a, const char *word, const char *path, struct four **ret_servers, int *ret_n)
{
	struct tls_config *tls = NULL;
	int r = four_find(a, ret_servers, ret_n) ?: tls_options_load(a, &tls);
	for (struct four *f = *ret_servers; f < *ret_servers + *ret_n; f++) {
		rt_buf_done(&f->answer);
		rt_buf_init(&f->answer, ANSWER_MAX);
		f->wants_login = true;
		f->path = path;
		*f->trouble = 0;
	}
	r = r ?: ask_with_login(a, *ret_servers, *ret_n, tls, word);
	return app_interrupted() ? app_stop_error(a, INTERRUPTED) : r;
}

int four_find(struct app *a, struct four **ret_servers, int *ret_n)
{
	int n = *ret_n = rows_of_list(a->servers, ret_servers), ipv6 = 0;
	for (int i = 0; i < n; i++) {
		(*ret_servers)[i].fd = -1;
		ipv6 += is_ipv6(&(*ret_servers)[i]);
	}
	if (ipv6 == 0 || ipv6 == n)
		return OK;
	rt_free(*ret_servers);
	static const int signals[] = { SIGINT, SIGTERM, SIGHUP }; /* the caller may not look for interrupts */
	struct sigaction before[3];
	for (size_t i = 0; i < 3; i++)
		sigaction(signals[i], NULL, &before[i]);
	int r = four_ask(a, "srvr", NULL, ret_servers, ret_n);
	for (size_t i = 0; i < 3; i++)
		sigaction(signals[i], &before[i], NULL);
	return r;
}

int four_ask_figures(struct app *a, const char *word, const struct four *before,
	struct four **ret_servers, int *ret_n)
{
	int r = four_ask(a, word, before, ret_servers, ret_n), n = *ret_n;
	struct four *fs = *ret_servers, *skip = rt_calloc((size_t)n, sizeof *skip), *more = NULL;
	bool any = false;
	for (int i = 0; i < n; i++) {
		skip[i] = fs[i];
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
			fs[i].code = more[i].code;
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
		if (strncmp(line, key, len) == 0 && (line[len] == ':' || line[len] == '\t' || line[len] == '=')) {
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

int64_t four_link(const struct four *f, int id, const char *what)
{
	char key[64];
	(void)snprintf(key, sizeof key, "zk_pando_link_%d_%s", id, what);
	return (int64_t)four_number(f, key);
}
