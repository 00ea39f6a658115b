/* What daemon/net/http promises its handlers: deferred replies, streams, and notice of a closed
 * connection. The client is a socket in the same thread. */
#include <arpa/inet.h>
#include <event2/event.h>
#include <signal.h>
#include <unistd.h>

#include "daemon/net/http/http_server.h"
#include "daemon/net/transport/tr.h"
#include "daemon/os/os_say.h"
#include "tests/unit/unit.h"

#define BUFFER_BYTES (1u << 20)
#define MANY_CLIENTS 200u
#define NEVER_MS 3600000
#define RUN_UNTIL(condition)                                                                       \
	while (!(condition))                                                                       \
	step()

static struct event_base *base;
static struct http_server *server;
static uint16_t port;
static int client;
static bool client_reads, client_ended;
static char received[1 << 16];
static size_t received_len;
static struct http_request *held;
static unsigned closes, drains, shared_sends;
static char block[1 << 16];

static void on_close(struct http_request *req, void *arg) { closes++; }
static void on_drain(struct http_request *req, void *arg) { drains++; }

static void hold(struct http_request *req, void *arg)
{
	held = req;
	http_on_close(req, on_close, NULL);
}

static void share_backwards(void *arg, void (*fn)(void *, size_t), void *fn_arg, size_t count)
{
	for (; count > 0; shared_sends++)
		fn(fn_arg, --count);
}

static void start(int64_t timeout_ms)
{
	static struct pool pool;
	pool = (struct pool){ 0 };
	pool_resize(&pool, (struct pool_size){ UINT32_MAX, 0, UINT32_MAX });
	int fd;
	ck_assert(signal(SIGPIPE, SIG_IGN) != SIG_ERR);
	say_init(RUN_CONF_ERROR, RUN_CONF_TEXT);
	base = event_base_new();
	server = http_server_new(base, &(struct http_options){ .max_connections = MANY_CLIENTS,
					       .share = share_backwards,
					       .max_files = 1024,
					       .max_header_bytes = 4096,
					       .max_body_bytes = 4096,
					       .max_buffer_bytes = BUFFER_BYTES,
					       .max_work_bytes = BUFFER_BYTES,
					       .pool = &pool,
					       .timeout_ms = timeout_ms,
					       .idle_timeout_ms = NEVER_MS,
					       .hosts = "",
					       .origins = "" });
	http_add_route(
		server, &(struct http_route){
				.prefix = "/a", .methods = HTTP_GET | HTTP_PUT, .handler = hold });
	ck_assert_int_eq(tr_bind("127.0.0.1", 0, 8, &fd, &port, NULL), 0);
	http_server_listen(server, fd, 0, 0, TLS_AUTH_NEED);
	client = -1;
	closes = drains = shared_sends = 0;
}

static void finish(void)
{
	http_server_close(server);
	http_server_free(server);
	event_base_free(base);
	if (client >= 0)
		close(client);
}

static void step(void)
{
	if (event_base_loop(base, EVLOOP_ONCE | EVLOOP_NONBLOCK) < 0)
		ck_abort_msg("the event loop failed");
	if (client < 0 || !client_reads)
		return;
	ssize_t n = recv(
		client, received + received_len, sizeof received - 1 - received_len, MSG_DONTWAIT);
	received_len += n > 0 ? (size_t)n : 0;
	received[received_len] = '\0';
	client_ended = client_ended || n == 0;
}

static void send_request(const char *text)
{
	held = NULL;
	ck_assert_int_eq(send(client, text, strlen(text), 0), (ssize_t)strlen(text));
}

static void connect_and_send(const char *text)
{
	struct sockaddr_in to = { .sin_family = AF_INET,
		.sin_port = htons(port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	client = socket(AF_INET, SOCK_STREAM, 0);
	ck_assert_int_eq(connect(client, (struct sockaddr *)&to, sizeof to), 0);
	client_reads = true;
	client_ended = false;
	received[received_len = 0] = '\0';
	send_request(text);
}

static void begin(const char *request)
{
	start(NEVER_MS);
	connect_and_send(request);
	RUN_UNTIL(held != NULL);
}

static void hang_up(void)
{
	close(client);
	client = -1;
}

TEST(test_deferred_reply)
{
	begin("PUT /a/b%20c+?x=1+%32&flag HTTP/1.1\r\nAuthorization: Basic YW5uOnA6dw==\r\n"
	      "Content-Length: 2\r\n\r\nhiGET /a HTTP/1.1\r\n\r\n");
	ck_assert_int_eq(http_method(held), HTTP_PUT);
	ck_assert_str_eq(http_subpath(held), "/b c+");
	ck_assert_str_eq(http_query(held, "x"), "1 2");
	ck_assert_str_eq(http_query(held, "flag"), "");
	ck_assert_str_eq(http_unknown_query(held, (const char *[]){ "x", NULL }), "flag");
	ck_assert(rt_slice_is(http_body(held), "hi"));
	ck_assert(rt_slice_is(http_caller(held)->basic, "ann:p:w"));
	ck_assert_str_eq(http_caller(held)->address, "127.0.0.1");
	ck_assert(!http_set_header(held, "X", "a\r\n b"));
	http_reply(held, 201, "text/plain", rt_slice_str("first"));
	held = NULL;
	RUN_UNTIL(held != NULL);
	ck_assert_ptr_null(http_caller(held)->basic.p);
	http_reply(held, 200, "text/plain", rt_slice_str("second"));
	RUN_UNTIL(strstr(received, "second") != NULL);
	ck_assert_ptr_nonnull(strstr(received, "\r\n\r\nfirstHTTP/1.1 200 OK"));
	finish();
	ck_assert_uint_eq(closes, 0);
}

/* Also without a body, so that a handler's mistake does not wait for a client that sends one. */
TEST(test_a_parked_request_has_no_body_to_read, .signal = SIGABRT, .to = 2)
{
	begin(_i == 0 ? "PUT /a HTTP/1.1\r\nContent-Length: 2\r\n\r\nhi"
		      : "GET /a HTTP/1.1\r\n\r\n");
	http_park(held);
	(void)http_body(held);
}

TEST(test_request_outlives_its_client)
{
	begin("GET /a HTTP/1.1\r\nX-Name: value\r\n\r\n");
	hang_up();
	RUN_UNTIL(closes > 0);
	ck_assert(http_closed(held));
	ck_assert_str_eq(http_header(held, "x-name"), "value");
	http_reply(held, 200, "text/plain", rt_slice_str("for nobody"));
	ck_assert_uint_eq(http_server_stats(server).connections, 0);
	finish();
	ck_assert_uint_eq(closes, 1);
}

/* Among them are one that needs several sends, and one that is closed with its output queued. */
TEST(test_many_replies_share_their_sends)
{
	enum { LONG = 3, ABORTED = 5, LONG_BYTES = 50000 };
	struct http_request *requests[MANY_CLIENTS];
	int clients[MANY_CLIENTS];
	start(NEVER_MS);
	for (size_t i = 0; i < MANY_CLIENTS; i++) {
		connect_and_send("GET /a HTTP/1.0\r\n\r\n");
		RUN_UNTIL(held != NULL);
		requests[i] = held;
		clients[i] = client;
	}
	http_stream_begin(requests[ABORTED], 200, "text/plain");
	http_abort(requests[ABORTED]);
	memset(block, 'x', sizeof block);
	for (size_t i = 0; i < MANY_CLIENTS; i++)
		if (i != ABORTED)
			http_reply(requests[i], 200, "text/plain",
				rt_slice_of(block, i == LONG ? LONG_BYTES : i));
	for (size_t i = 0; i < MANY_CLIENTS; i++) {
		client = clients[i];
		client_ended = false;
		received_len = 0;
		RUN_UNTIL(client_ended);
		const char *gap = strstr(received, "\r\n\r\n");
		ck_assert_int_eq(gap == NULL, i == ABORTED);
		if (gap != NULL)
			ck_assert_uint_eq(strlen(gap + 4), i == LONG ? LONG_BYTES : i);
		hang_up();
	}
	ck_assert_uint_eq(shared_sends, MANY_CLIENTS - 1);
	finish();
}

TEST(test_stop_notifies_the_handler)
{
	begin("GET /a HTTP/1.1\r\n\r\n");
	http_server_close(server);
	ck_assert_uint_eq(closes, 1);
	http_stream_begin(held, 200, "text/plain");
	ck_assert(!http_stream_write(held, rt_slice_str("late")));
	http_stream_end(held);
	finish();
}

TEST(test_stream)
{
	begin("GET /a HTTP/1.1\r\n\r\n");
	http_on_drain(held, on_drain, NULL);
	http_stream_begin(held, 200, "text/event-stream");
	ck_assert(http_stream_write(held, rt_slice_str("one")));
	ck_assert_uint_gt(http_stream_backlog(held), 3);
	RUN_UNTIL(drains > 0 && strstr(received, "\r\n\r\n3\r\none\r\n") != NULL);
	ck_assert_uint_eq(http_stream_backlog(held), 0);
	http_stream_end(held);
	RUN_UNTIL(strstr(received, "one\r\n0\r\n\r\n") != NULL);
	send_request("GET /a HTTP/1.1\r\n\r\n");
	RUN_UNTIL(held != NULL);
	http_abort(held);
	RUN_UNTIL(client_ended);
	finish();
	ck_assert_uint_eq(closes, 0);
}

TEST(test_stream_without_chunks)
{
	begin("GET /a HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");
	http_stream_begin(held, 200, "text/plain");
	ck_assert(http_stream_write(held, rt_slice_str("one")));
	http_stream_end(held);
	RUN_UNTIL(client_ended);
	ck_assert_ptr_null(strstr(received, "Content-Length"));
	ck_assert_str_eq(strstr(received, "\r\n\r\n"), "\r\n\r\none");
	finish();
}

TEST(test_head_ends_a_stream)
{
	begin("HEAD /a HTTP/1.1\r\n\r\n");
	http_stream_begin(held, 200, "text/plain");
	http_stream_write(held, rt_slice_str("one"));
	RUN_UNTIL(client_ended && closes > 0);
	ck_assert_str_eq(strstr(received, "\r\n\r\n"), "\r\n\r\n");
	http_stream_end(held);
	finish();
}

TEST(test_stalled_reader_is_shed)
{
	begin("GET /a HTTP/1.1\r\n\r\n");
	client_reads = false;
	http_stream_begin(held, 200, "text/plain");
	while (http_stream_write(held, rt_slice_of(block, sizeof block))) {
		ck_assert_uint_le(http_stream_backlog(held), BUFFER_BYTES);
		step();
	}
	RUN_UNTIL(closes > 0);
	ck_assert_uint_eq(http_server_stats(server).shed, 1);
	ck_assert_uint_eq(http_server_stats(server).buffer_bytes, 0);
	http_stream_end(held);
	finish();
}

TEST(test_stalled_reader_times_out)
{
	start(50);
	do { /* on a slow machine the request may time out too */
		if (client >= 0)
			hang_up();
		connect_and_send("GET /a HTTP/1.1\r\n\r\n");
		RUN_UNTIL(held != NULL || client_ended);
	} while (held == NULL);
	client_reads = false;
	http_stream_begin(held, 200, "text/plain");
	while (closes == 0) {
		if (http_stream_backlog(held) == 0)
			http_stream_write(held, rt_slice_of(block, sizeof block));
		step();
	}
	ck_assert_uint_eq(http_server_stats(server).shed, 0);
	http_stream_end(held);
	finish();
}

TEST(test_client_leaves_during_a_reply)
{
	begin("GET /a HTTP/1.1\r\n\r\n");
	hang_up();
	static char body[BUFFER_BYTES / 2];
	http_reply(held, 200, "text/plain", rt_slice_of(body, sizeof body));
	RUN_UNTIL(http_server_stats(server).connections == 0);
	ck_assert_uint_eq(http_server_stats(server).buffer_bytes, 0);
	finish();
	ck_assert_uint_eq(closes, 0);
}

static void answer(struct http_request *req, void *arg)
{
	http_reply(req, 200, "text/plain", rt_slice_str("alive"));
}

/* The worker's loop never runs, as under the heaviest load. */
TEST(test_probe_passes_a_stuck_worker)
{
	start(NEVER_MS);
	struct event_base *stuck = event_base_new();
	struct http_server *worker = http_server_new_worker(stuck, server);
	http_add_route(server, &(struct http_route){ .prefix = "/probe",
				       .methods = HTTP_GET,
				       .handler = answer,
				       .monitoring = true });
	connect_and_send("GET /a HTTP/1.1\r\n\r\n");
	int waiting = client;
	connect_and_send("GET /probe HTTP/1.0\r\n\r\n");
	RUN_UNTIL(client_ended);
	ck_assert_ptr_nonnull(strstr(received, "alive"));
	ck_assert_ptr_null(held);
	ck_assert(!http_server_drain(server));
	http_server_free(worker);
	ck_assert(http_server_drain(server));
	event_base_free(stuck);
	close(waiting);
	finish();
}

TEST(test_drain_ends_a_connection_with_its_reply)
{
	begin("GET /a HTTP/1.1\r\n\r\n");
	ck_assert(!http_server_drain(server));
	http_set_header(held, "Cache-Control", "first");
	http_set_header(held, "cache-control", "second");
	answer(held, NULL);
	RUN_UNTIL(client_ended && http_server_drain(server));
	ck_assert_ptr_nonnull(strstr(received, "\r\nConnection: close\r\n"));
	ck_assert_ptr_nonnull(strstr(received, "OK\r\ncache-control: second\r\n"));
	ck_assert_ptr_null(strstr(received, "Cache-Control"));
	finish();
}
