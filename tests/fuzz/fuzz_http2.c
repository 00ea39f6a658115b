/* One HTTP/2 connection to etcd's port, with the bridge to HTTP/1.1. No shard answers, so calls stay in flight.
 *
 * The input is a list of frames with short headers: a byte each for the type, the flags, the stream and the length.
 * The server runs after each, unless the type has the bit PIPELINED. No stream may become two requests, and the server
 * must hold nothing once it is closed. */
#include "tests/fuzz/fuzz.h"

#include <event2/event.h>
#include <nghttp2/nghttp2.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "daemon/base/minmax.h"
#include "daemon/front/etcd/etcd.h"
#include "daemon/net/http/http_server.h"
#include "daemon/os/os_say.h"

#define PIPELINED 0x80u
#define SHORT_HEADER_BYTES 4u
#define FRAME_HEADER_BYTES 9u
#define NEVER_MS 3600000
#define STEPS 8 /* of the event loop, which take a request across the bridge and back */

struct rig {
	struct event_base *base;
	struct pool pool;
	struct http_server *server;
	struct channel *channel;
	struct port_hub *hub;
	struct etcd *etcd;
	int client;
	unsigned headers_sent, requests_served;
};

/* Sends the body back. Below /echo/ it goes in chunks, after more than the bridge reads ahead. */
static void echo(struct http_request *req, void *arg)
{
	static const uint8_t padding[70000];
	struct rig *rig = arg;
	rig->requests_served++;
	ASSERT(rig->requests_served <= rig->headers_sent);
	if (*http_subpath(req) == '\0') {
		http_reply(req, 200, "text/plain", http_body(req));
		return;
	}
	http_stream_begin(req, 200, "text/plain");
	if (http_stream_write(req, rt_slice_of(padding, sizeof padding)) &&
		http_body(req).len > 0 && http_stream_write(req, http_body(req)))
		http_stream_end(req);
	else
		http_abort(req);
}

static void describe_node(void *arg, struct etcd_node *ret)
{
	*ret = (struct etcd_node){ .has_leader = true };
}

static void no_members(void *arg, const char *authority, etcd_member_fn *add, void *sink) {}

static bool never_closed(void *arg, uint64_t *ret_revision)
{
	*ret_revision = 0;
	return false;
}

static void no_accounts(void *arg, struct etcd_access *ret) { *ret = (struct etcd_access){ 0 }; }

static bool no_token_key(void *arg, struct accounts_key *ret) { return false; }

static void no_metrics(void *arg, struct rt_buf *out) {}

static void no_shard(void *arg) {}

/* A local socket, whose name the kernel chooses. It delivers at once, and uses up no ports. */
static int connect_to(struct http_server *server)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	socklen_t len = sizeof address;
	int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
	int client = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
	MUST(listener >= 0 && client >= 0);
	MUST(bind(listener, (struct sockaddr *)&address, sizeof address.sun_family) == 0);
	MUST(listen(listener, 1) == 0);
	MUST(getsockname(listener, (struct sockaddr *)&address, &len) == 0);
	MUST(connect(client, (struct sockaddr *)&address, len) == 0);
	http_server_listen(server, listener, 0, 0, TLS_AUTH_NEED);
	return client;
}

static void rig_init(struct rig *rig)
{
	*rig = (struct rig){ .base = event_base_new() };
	pool_resize(&rig->pool, (struct pool_size){ UINT32_MAX, 0, 1 << 20 });
	const struct http_options http = { .max_connections = 4,
		.max_files = 1024,
		.max_header_bytes = 1024,
		.max_body_bytes = 512,
		.max_buffer_bytes = 1 << 20,
		.max_work_bytes = 1 << 20,
		.pool = &rig->pool,
		.timeout_ms = NEVER_MS,
		.idle_timeout_ms = NEVER_MS,
		.hosts = "",
		.origins = "http://a" };
	const struct etcd_options etcd = { .root = "/etcd",
		.version = "3.5.0",
		.max_header_bytes = http.max_header_bytes,
		.timeout_ms = NEVER_MS,
		.idle_timeout_ms = NEVER_MS,
		.progress_interval_ms = NEVER_MS,
		.node = describe_node,
		.members = no_members,
		.is_closed = never_closed,
		.access = no_accounts,
		.token_key = no_token_key,
		.metrics = no_metrics };
	rig->server = http_server_new(rig->base, &http);
	rig->etcd = etcd_new(rig->server, &etcd);
	http_server_set_service(rig->server, 0, etcd_service(rig->etcd));
	http_add_route(rig->server, &(struct http_route){ .prefix = "/echo",
					    .methods = HTTP_GET | HTTP_POST,
					    .handler = echo,
					    .arg = rig,
					    .service = etcd_service(rig->etcd) });
	MUST(channel_new(NULL, 1, no_shard, NULL, &rig->channel, NULL) == 0);
	rig->hub = port_hub_new(rig->base, rig->channel);
	etcd_start(rig->etcd, rig->hub);
	http_server_started(rig->server);
	rig->client = connect_to(rig->server);
}

static void run_server(struct rig *rig)
{
	static uint8_t replies[1 << 17];
	for (int i = 0; i < STEPS; i++)
		MUST(event_base_loop(rig->base, EVLOOP_NONBLOCK) >= 0);
	(void)recv(rig->client, replies, sizeof replies, 0);
}

static void rig_done(struct rig *rig)
{
	MUST(shutdown(rig->client, SHUT_RDWR) == 0);
	run_server(rig);
	close(rig->client);
	http_server_close(rig->server);
	etcd_stop(rig->etcd);
	struct http_stats left = http_server_stats(rig->server);
	ASSERT(left.connections == 0 && left.buffer_bytes == 0);
	port_hub_free(rig->hub);
	channel_free(rig->channel);
	http_server_free(rig->server);
	etcd_free(rig->etcd);
	event_base_free(rig->base);
}

/* False once the server takes no more. */
static bool send_frame(struct rig *rig, const uint8_t *header, size_t len)
{
	uint8_t type = header[0] & 0xf;
	uint8_t frame[FRAME_HEADER_BYTES + UINT8_MAX] = { 0, 0, (uint8_t)len, type, header[1], 0, 0,
		0, header[2] };
	memcpy(frame + FRAME_HEADER_BYTES, header + SHORT_HEADER_BYTES, len);
	rig->headers_sent += type == NGHTTP2_HEADERS;
	bool sent = send(rig->client, frame, FRAME_HEADER_BYTES + len, 0) > 0;
	if ((header[0] & PIPELINED) == 0)
		run_server(rig);
	return sent;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	static const char preface[] = NGHTTP2_CLIENT_MAGIC "\0\0\0\4\0\0\0\0\0"; /* with SETTINGS */
	MUST(signal(SIGPIPE, SIG_IGN) != SIG_ERR);
	say_init(RUN_CONF_ERROR, RUN_CONF_TEXT);
	struct rig rig;
	rig_init(&rig);
	MUST(send(rig.client, preface, sizeof preface - 1, 0) > 0);
	for (size_t at = 0; at + SHORT_HEADER_BYTES <= len;) {
		size_t payload = min_u64(data[at + 3], len - at - SHORT_HEADER_BYTES);
		if (!send_frame(&rig, data + at, payload))
			break;
		at += SHORT_HEADER_BYTES + payload;
	}
	rig_done(&rig);
	return 0;
}
