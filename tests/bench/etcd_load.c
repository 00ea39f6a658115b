/* Load for etcd's gRPC API, for tests/bench/etcd_api.py:
 *
 *     etcd_load put|get|page|fill|lock KEYS CONNECTIONS DEPTH SECONDS PORT...
 *
 * Each connection goes to one of the ports on loopback, and keeps DEPTH requests in flight. put and get take a random
 * one of KEYS keys, and page reads 100 from a random one on. fill writes all the keys, whatever SECONDS is. lock gets a
 * lease, takes a lock that no other connection uses, and revokes the lease, which together count as one. It prints
 * one line of JSON, and fails at a reply that is an error or too short.
 *
 * It shares its CPUs with the servers, so it speaks only as much HTTP/2 as this takes, without a library. */
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_rand.h"

#define CONNECTIONS_MAX 256u
#define DEPTH_MAX 64u
#define VALUE_BYTES 100u
#define BATCH 100u /* keys of a page, and of a transaction that fills; that fits into one frame */
#define SAMPLES 2000000u
#define PATIENCE_MS 60000
#define FRAME_HEADER_BYTES 9u
#define INITIAL_WINDOW 65535
#define LARGE_WINDOW (1u << 30)

enum frame_type { DATA, HEADERS, RST_STREAM = 3, SETTINGS, PING = 6, GOAWAY, WINDOW_UPDATE };
enum frame_flag { END_STREAM = 1, ACK = 1, END_HEADERS = 4 };
enum mode { PUT, GET, PAGE, FILL, LOCK, MODES };
enum lock_step { GRANT, ACQUIRE, REVOKE, LOCK_STEPS };

static const struct {
	const char *name, *path;
	size_t reply_bytes; /* at least */
} modes[MODES] = {
	[PUT] = { "put", "/etcdserverpb.KV/Put", 7 },
	[GET] = { "get", "/etcdserverpb.KV/Range", VALUE_BYTES },
	[PAGE] = { "page", "/etcdserverpb.KV/Range", (size_t)BATCH * VALUE_BYTES },
	[FILL] = { "fill", "/etcdserverpb.KV/Txn", BATCH },
	[LOCK] = { "lock", NULL, 7 },
};

static const char *const lock_paths[LOCK_STEPS] = { "/etcdserverpb.Lease/LeaseGrant",
	"/v3lockpb.Lock/Lock", "/etcdserverpb.Lease/LeaseRevoke" };

struct call {
	uint32_t stream; /* 0 while the slot is free */
	size_t reply_bytes;
	double sent_s;
	enum lock_step step;
	uint64_t lease;
};

struct conn {
	int fd;
	uint32_t index;
	struct rt_buf in, out;
	uint32_t next_stream;
	int64_t window;    /* that the server has granted */
	uint32_t consumed; /* of our own */
	struct call calls[DEPTH_MAX];
};

static struct {
	enum mode mode;
	uint32_t keys, connections, depth, filled, in_flight;
	uint64_t done;
	double end_s, latencies_s[SAMPLES];
	struct rt_rand rand;
	struct rt_buf message, put, op;
} load;

static double seconds(clockid_t clock)
{
	struct timespec now;
	clock_gettime(clock, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* ---- requests ---- */

static void put_varint(struct rt_buf *b, unsigned tag, uint64_t value)
{
	rt_buf_char(b, (char)tag);
	for (; value >= 0x80; value >>= 7)
		rt_buf_char(b, (char)(value | 0x80));
	rt_buf_char(b, (char)value);
}

static void put_field(struct rt_buf *b, unsigned number, const void *bytes, size_t len)
{
	put_varint(b, number << 3 | 2, len);
	rt_buf_put(b, bytes, len);
}

/* A thousand to a directory. */
static void put_key(struct rt_buf *b, uint32_t number)
{
	char key[40];
	int len = snprintf(key, sizeof key, "/bench/%05u/key-%03u", number / 1000, number % 1000);
	put_field(b, 1, key, (size_t)len);
}

static void put_value(struct rt_buf *b)
{
	uint64_t value[VALUE_BYTES / 8 + 1];
	for (size_t i = 0; i < countof(value); i++)
		value[i] = rt_rand_u64(&load.rand);
	put_field(b, 2, value, VALUE_BYTES);
}

static void put_batch(struct rt_buf *b)
{
	for (uint32_t i = 0; i < BATCH && load.filled + i < load.keys; i++) {
		rt_buf_clear(&load.put);
		rt_buf_clear(&load.op);
		put_key(&load.put, load.filled + i);
		put_value(&load.put);
		put_field(&load.op, 2, load.put.p, load.put.len);
		put_field(b, 2, load.op.p, load.op.len);
	}
}

static void put_lock_step(struct rt_buf *b, const struct conn *c, struct call *call)
{
	if (call->step == GRANT) {
		call->lease = rt_rand_u64(&load.rand) >> 1 | 1;
		put_varint(b, 1 << 3, 30); /* the TTL */
	} else if (call->step == ACQUIRE) {
		uint32_t own = (uint32_t)rt_rand_below(&load.rand, load.keys / load.connections);
		put_key(b, own * load.connections + c->index);
	}
	put_varint(b, call->step == REVOKE ? 1 << 3 : 2 << 3, call->lease);
}

/* The next gRPC message, in load.message. */
static void make_message(const struct conn *c, struct call *call)
{
	struct rt_buf *b = &load.message;
	rt_buf_clear(b);
	rt_buf_put(b, "\0\0\0\0", 5);
	if (load.mode == FILL)
		put_batch(b);
	else if (load.mode == LOCK)
		put_lock_step(b, c, call);
	else
		put_key(b, (uint32_t)rt_rand_below(
				   &load.rand, load.keys - (load.mode == PAGE ? BATCH - 1 : 0)));
	if (load.mode == PUT)
		put_value(b);
	if (load.mode == PAGE) {
		put_field(b, 2, "/bench0", 7);
		rt_buf_put(b, (uint8_t[]){ 3 << 3, BATCH }, 2); /* the limit */
	}
	rt_store32(b->p + 1, (uint32_t)b->len - 5);
}

static void put_frame(struct conn *c, enum frame_type type, unsigned flags, uint32_t stream,
	const void *payload, size_t len)
{
	uint8_t *header = rt_buf_grow(&c->out, FRAME_HEADER_BYTES);
	rt_store32(header, (uint32_t)len << 8 | type);
	header[4] = (uint8_t)flags;
	rt_store32(header + 5, stream);
	rt_buf_put(&c->out, payload, len);
}

/* As gRPC's clients do, the first request puts its headers into HPACK's table, and later ones refer to them. */
static void put_headers(struct conn *c, uint32_t stream)
{
	char block[200] = "\x83\x86\xc1\xc0\xbf\xbe";
	const char *path = modes[load.mode].path;
	if (stream == 1)
		snprintf(block, sizeof block,
			"\x83\x86\x44%c%s\x41\011127.0.0.1\x5f\020application/grpc\x40\002te\010trailers",
			(int)strlen(path), path);
	put_frame(c, HEADERS, END_HEADERS, stream, block, strlen(block));
}

/* The same with a path that changes, and so stays out of the table. */
static void put_lock_headers(struct conn *c, uint32_t stream, const char *path)
{
	char block[200];
	snprintf(block, sizeof block, "\x83\x86\x04%c%s%s", (int)strlen(path), path,
		stream == 1 ? "\x41\011127.0.0.1\x5f\020application/grpc\x40\002te\010trailers"
			    : "\xc0\xbf\xbe");
	put_frame(c, HEADERS, END_HEADERS, stream, block, strlen(block));
}

static bool wants_more(double now_s)
{
	return load.mode == FILL ? load.filled < load.keys : now_s < load.end_s;
}

static void start_calls(struct conn *c, double now_s)
{
	for (struct call *call = c->calls; call < c->calls + load.depth; call++) {
		if (call->stream != 0 || (call->step == GRANT && !wants_more(now_s)))
			continue;
		make_message(c, call);
		if ((int64_t)load.message.len > c->window)
			return;
		c->window -= (int64_t)load.message.len;
		call->stream = c->next_stream;
		call->reply_bytes = 0;
		call->sent_s = call->step == GRANT ? now_s : call->sent_s;
		if (load.mode == LOCK)
			put_lock_headers(c, c->next_stream, lock_paths[call->step]);
		else
			put_headers(c, c->next_stream);
		put_frame(c, DATA, END_STREAM, c->next_stream, load.message.p, load.message.len);
		c->next_stream += 2;
		load.filled += BATCH;
		load.in_flight++;
	}
}

static void grant_window(struct conn *c, uint32_t bytes)
{
	uint8_t increment[4];
	rt_store32(increment, bytes);
	put_frame(c, WINDOW_UPDATE, 0, 0, increment, sizeof increment);
}

/* ---- replies ---- */

static void take_reply(struct conn *c, uint32_t stream, size_t data_bytes, bool ends, double now_s)
{
	struct call *call = c->calls;
	while (call->stream != stream)
		if (++call == c->calls + load.depth)
			errx(1, "a reply on the unknown stream %u", stream);
	call->reply_bytes += data_bytes;
	if (!ends)
		return;
	/* An error has no message. */
	if (call->reply_bytes < modes[load.mode].reply_bytes)
		errx(1, "a reply has only %zu bytes", call->reply_bytes);
	call->step = load.mode == LOCK ? (call->step + 1) % LOCK_STEPS : GRANT;
	if (call->step == GRANT)
		load.latencies_s[load.done++ % SAMPLES] = now_s - call->sent_s;
	load.in_flight--;
	call->stream = 0;
}

static void take_frame(struct conn *c, const uint8_t *frame, uint32_t len, double now_s)
{
	const uint8_t type = frame[3], flags = frame[4], *payload = frame + FRAME_HEADER_BYTES;
	uint32_t stream = rt_load32(frame + 5);
	if (type == DATA || type == HEADERS)
		take_reply(c, stream, type == DATA ? len : 0, flags & END_STREAM, now_s);
	else if ((type == SETTINGS || type == PING) && !(flags & ACK))
		put_frame(c, type, ACK, 0, payload, type == PING ? len : 0);
	else if (type == WINDOW_UPDATE && stream == 0)
		c->window += rt_load32(payload);
	else if (type == GOAWAY || (type == RST_STREAM && rt_load32(payload) != 0))
		errx(1, "the server has ended %s", type == GOAWAY ? "the connection" : "a stream");
	c->consumed += type == DATA ? len : 0;
	if (c->consumed > LARGE_WINDOW / 2) {
		grant_window(c, c->consumed);
		c->consumed = 0;
	}
}

static void receive(struct conn *c)
{
	rt_buf_reserve(&c->in, 1 << 16);
	ssize_t got = read(c->fd, c->in.p + c->in.len, c->in.cap - c->in.len);
	if (got <= 0)
		errx(1, "the server has closed a connection");
	c->in.len += (size_t)got;
	double now_s = seconds(CLOCK_MONOTONIC);
	size_t at = 0;
	while (c->in.len - at >= FRAME_HEADER_BYTES) {
		uint32_t len = rt_load32(c->in.p + at) >> 8;
		if (c->in.len - at - FRAME_HEADER_BYTES < len)
			break;
		take_frame(c, c->in.p + at, len, now_s);
		at += FRAME_HEADER_BYTES + len;
	}
	rt_buf_drop(&c->in, at);
}

/* ---- connections ---- */

static void open_conn(struct conn *c, const char *port)
{
	struct sockaddr_in to = { .sin_family = AF_INET,
		.sin_port = htons((uint16_t)strtoul(port, NULL, 10)),
		.sin_addr = { htonl(INADDR_LOOPBACK) } };
	*c = (struct conn){
		.fd = socket(AF_INET, SOCK_STREAM, 0), .next_stream = 1, .window = INITIAL_WINDOW
	};
	if (c->fd < 0 || connect(c->fd, (struct sockaddr *)&to, sizeof to) != 0 ||
		setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int)) != 0)
		err(1, "port %s", port);
	rt_buf_init(&c->in, LARGE_WINDOW);
	rt_buf_init(&c->out, LARGE_WINDOW);
	rt_buf_str(&c->out, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
	uint8_t stream_window[6] = { 0, 4 };
	rt_store32(stream_window + 2, LARGE_WINDOW);
	put_frame(c, SETTINGS, 0, 0, stream_window, sizeof stream_window);
	grant_window(c, LARGE_WINDOW);
}

/* Returns the events to wait for. */
static short send_some(struct conn *c)
{
	start_calls(c, seconds(CLOCK_MONOTONIC));
	if (c->out.len == 0)
		return POLLIN;
	ssize_t sent = send(c->fd, c->out.p, c->out.len, MSG_DONTWAIT | MSG_NOSIGNAL);
	if (sent < 0 && errno != EAGAIN)
		err(1, "send");
	rt_buf_drop(&c->out, sent > 0 ? (size_t)sent : 0);
	return c->out.len > 0 ? POLLIN | POLLOUT : POLLIN;
}

static void run(struct conn *conns, uint32_t count)
{
	struct pollfd polls[CONNECTIONS_MAX];
	for (uint32_t i = 0; i < count; i++)
		polls[i] = (struct pollfd){ .fd = conns[i].fd, .events = send_some(&conns[i]) };
	while (load.in_flight > 0 || wants_more(seconds(CLOCK_MONOTONIC))) {
		if (poll(polls, count, PATIENCE_MS) <= 0)
			errx(1, "the servers do not answer");
		for (uint32_t i = 0; i < count; i++) {
			if (polls[i].revents & ~POLLOUT)
				receive(&conns[i]);
			if (polls[i].revents != 0)
				polls[i].events = send_some(&conns[i]);
		}
	}
}

static int by_value(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;
	return (x > y) - (x < y);
}

int main(int argc, char **argv)
{
	static struct conn conns[CONNECTIONS_MAX];
	if (argc < 7)
		errx(2, "usage: etcd_load put|get|page|fill|lock KEYS CONNECTIONS DEPTH SECONDS PORT...");
	while (load.mode < MODES && strcmp(argv[1], modes[load.mode].name) != 0)
		load.mode++;
	uint32_t count = load.connections = (uint32_t)strtoul(argv[3], NULL, 10);
	load.keys = (uint32_t)strtoul(argv[2], NULL, 10);
	load.depth = (uint32_t)strtoul(argv[4], NULL, 10);
	if (load.mode == MODES || load.keys < BATCH || count - 1 >= CONNECTIONS_MAX ||
		load.depth - 1 >= DEPTH_MAX)
		errx(2, "expected a mode, at least %u keys, 1 to %u connections and a depth of 1 to %u",
			BATCH, CONNECTIONS_MAX, DEPTH_MAX);
	rt_rand_seed(&load.rand, (uint64_t)(seconds(CLOCK_REALTIME) * 1e6));
	rt_buf_init(&load.message, 1 << 16);
	rt_buf_init(&load.put, 1 << 16);
	rt_buf_init(&load.op, 1 << 16);
	for (uint32_t i = 0; i < count; i++) {
		open_conn(&conns[i], argv[6 + i % (uint32_t)(argc - 6)]);
		conns[i].index = i;
	}

	double begun_s = seconds(CLOCK_MONOTONIC);
	load.end_s = begun_s + strtod(argv[5], NULL);
	run(conns, count);
	double took_s = seconds(CLOCK_MONOTONIC) - begun_s;
	double busy = seconds(CLOCK_PROCESS_CPUTIME_ID) / took_s;
	size_t samples = load.done < SAMPLES ? load.done : SAMPLES;
	qsort(load.latencies_s, samples, sizeof load.latencies_s[0], by_value);
	printf("{\"rate\": %.1f, \"p50_us\": %.1f, \"p99_us\": %.1f, \"seconds\": %.2f, \"busy\": %.3f}\n",
		(double)load.done / took_s, load.latencies_s[samples / 2] * 1e6,
		load.latencies_s[samples * 99 / 100] * 1e6, took_s, busy);
	return 0;
}
