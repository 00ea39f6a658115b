/* What a round trip between two servers takes: two threads with a loop of connections each, one sends, the other
 * answers each message with one as large.
 *
 *     peers_speed [--bytes N] [--window N] [--seconds N] [--bare]
 *
 * --window messages are on their way at a time. --bare does the same over one socket with blocking calls, which is what
 * the kernel takes alone. Time of a processor is the better figure on a machine that does something else besides. */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "daemon/net/transport/pr.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_mem.h"

#define SAMPLES 4000000u

static uint32_t bytes = 200, window = 1;
static int64_t seconds = 3;
static atomic_bool over;
static atomic_int ready; /* sides that can send */

struct side {
	struct pr *pr;
	uint32_t id, other;
	uint8_t *message;
	bool connected;
	int64_t cpu_us;
};

static struct side sides[2];
static uint32_t *samples_ns;
static uint32_t sample_count;

static int64_t clock_ns(clockid_t which)
{
	struct timespec ts;
	clock_gettime(which, &ts);
	return (int64_t)ts.tv_sec * 1000000000 + ts.tv_nsec;
}

static bool on_hello(void *arg, uint32_t dialled, struct rt_slice hello, uint32_t *ret_from,
	struct rt_err *ret_err)
{
	*ret_from = rt_load32(hello.p);
	return true;
}

static void on_connected(void *arg, uint32_t to) { ((struct side *)arg)->connected = true; }

static void on_lost(void *arg, uint32_t to, bool refused)
{
	if (!atomic_load(&over))
		fprintf(stderr, "lost %u\n", (unsigned)to);
}

static void on_trouble(void *arg, uint32_t peer, const char *text) { fprintf(stderr, "%s\n", text); }

/* The first 8 bytes are when the question was sent; the answer brings them back. */
static void on_received(void *arg, uint32_t from, struct rt_slice message)
{
	struct side *s = arg;
	int64_t sent = (int64_t)rt_load64(message.p);
	if (s->id == 1) {
		int64_t now = clock_ns(CLOCK_BOOTTIME);
		if (sample_count < SAMPLES)
			samples_ns[sample_count++] = (uint32_t)(now - sent);
		sent = now;
	}
	rt_store64(s->message, (uint64_t)sent);
	pr_send(s->pr, s->other, rt_slice_of(s->message, bytes));
}

static void *side_main(void *arg)
{
	struct side *s = arg;
	while (!s->connected)
		pr_wait(s->pr, INT64_MAX);
	atomic_fetch_add(&ready, 1);
	while (atomic_load(&ready) < 2)
		pr_wait(s->pr, clock_ns(CLOCK_BOOTTIME) / 1000000 + 1);
	if (s->id == 1)
		for (uint32_t i = 0; i < window; i++) {
			rt_store64(s->message, (uint64_t)clock_ns(CLOCK_BOOTTIME));
			pr_send(s->pr, s->other, rt_slice_of(s->message, bytes));
		}
	int64_t begun = clock_ns(CLOCK_THREAD_CPUTIME_ID);
	while (!atomic_load(&over)) {
		pr_flush(s->pr);
		pr_wait(s->pr, INT64_MAX);
	}
	s->cpu_us = (clock_ns(CLOCK_THREAD_CPUTIME_ID) - begun) / 1000;
	return NULL;
}

static void begin(struct side *s, uint32_t id)
{
	*s = (struct side){ .id = id, .other = 3 - id, .message = rt_calloc(1, bytes) };
	struct pr_config config = { .server_id = id,
		.host = "127.0.0.1",
		.frame_bytes = 64 << 20,
		.queue_bytes = 256 << 20,
		.connect_ms = 5000,
		.hooks = { s, on_hello, on_connected, on_lost, on_received, on_trouble, NULL } };
	struct rt_err err;
	if (pr_new(&config, &s->pr, &err) != 0) {
		fprintf(stderr, "%s\n", err.text);
		exit(1);
	}
	uint8_t hello[4];
	rt_store32(hello, id);
	pr_hello(s->pr, rt_slice_of(hello, sizeof hello), false);
}

static void knows(struct side *s, const struct side *other)
{
	char where[32];
	snprintf(where, sizeof where, "127.0.0.1:%u", (unsigned)pr_port(other->pr));
	pr_peer(s->pr, other->id, where);
}

static void take(int fd, uint8_t *p, size_t n)
{
	for (size_t got = 0; got < n;) {
		ssize_t r = recv(fd, p + got, n - got, 0);
		if (r <= 0)
			return;
		got += (size_t)r;
	}
}

static void *bare_main(void *arg)
{
	int fd = *(int *)arg;
	uint8_t *p = rt_calloc(1, bytes);
	while (!atomic_load(&over)) {
		take(fd, p, bytes);
		(void)!send(fd, p, bytes, MSG_NOSIGNAL);
	}
	rt_free(p);
	return NULL;
}

static int by_size(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
	return x < y ? -1 : x > y;
}

static void print(int64_t ns, int64_t cpu_us)
{
	qsort(samples_ns, sample_count, sizeof samples_ns[0], by_size);
	if (sample_count == 0)
		return;
	printf("%u bytes, window %u: %.0f a second, round trip p50 %.1f us, p99 %.1f us, %.2f us of processor\n",
		(unsigned)bytes, (unsigned)window, sample_count * 1e9 / (double)ns,
		samples_ns[sample_count / 2] / 1e3, samples_ns[sample_count / 100 * 99] / 1e3,
		(double)cpu_us / sample_count);
}

static void bare(void)
{
	int listener = socket(AF_INET, SOCK_STREAM, 0), one = 1;
	struct sockaddr_in a = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t len = sizeof a;
	if (bind(listener, (struct sockaddr *)&a, len) != 0 || listen(listener, 1) != 0 ||
		getsockname(listener, (struct sockaddr *)&a, &len) != 0)
		exit(1);
	int mine = socket(AF_INET, SOCK_STREAM, 0);
	if (connect(mine, (struct sockaddr *)&a, len) != 0)
		exit(1);
	int other = accept(listener, NULL, NULL);
	setsockopt(mine, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
	setsockopt(other, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
	pthread_t thread;
	pthread_create(&thread, NULL, bare_main, &other);
	uint8_t *p = rt_calloc(1, bytes);
	int64_t begun = clock_ns(CLOCK_BOOTTIME), cpu = clock_ns(CLOCK_PROCESS_CPUTIME_ID), now = begun;
	while (now - begun < seconds * 1000000000 && sample_count < SAMPLES) {
		int64_t sent = now;
		(void)!send(mine, p, bytes, MSG_NOSIGNAL);
		take(mine, p, bytes);
		now = clock_ns(CLOCK_BOOTTIME);
		samples_ns[sample_count++] = (uint32_t)(now - sent);
	}
	print(now - begun, (clock_ns(CLOCK_PROCESS_CPUTIME_ID) - cpu) / 1000);
	atomic_store(&over, true);
	shutdown(mine, SHUT_RDWR);
	pthread_join(thread, NULL);
}

int main(int argc, char **argv)
{
	bool is_bare = false;
	for (int i = 1; i < argc; i++) {
		if (strcmp(argv[i], "--bare") == 0)
			is_bare = true;
		else if (i + 1 < argc && strcmp(argv[i], "--bytes") == 0)
			bytes = (uint32_t)strtoul(argv[++i], NULL, 10);
		else if (i + 1 < argc && strcmp(argv[i], "--window") == 0)
			window = (uint32_t)strtoul(argv[++i], NULL, 10);
		else if (i + 1 < argc && strcmp(argv[i], "--seconds") == 0)
			seconds = strtol(argv[++i], NULL, 10);
		else
			return 2;
	}
	if (bytes < 8)
		bytes = 8;
	samples_ns = rt_alloc(SAMPLES * sizeof samples_ns[0]);
	if (is_bare) {
		window = 1;
		bare();
		return 0;
	}
	begin(&sides[0], 1);
	begin(&sides[1], 2);
	knows(&sides[0], &sides[1]);
	knows(&sides[1], &sides[0]);
	pthread_t threads[2];
	int64_t begun = clock_ns(CLOCK_BOOTTIME);
	for (int i = 0; i < 2; i++)
		pthread_create(&threads[i], NULL, side_main, &sides[i]);
	struct timespec rest = { seconds, 0 };
	nanosleep(&rest, NULL);
	int64_t took = clock_ns(CLOCK_BOOTTIME) - begun;
	atomic_store(&over, true);
	for (int i = 0; i < 2; i++)
		pr_wake(sides[i].pr);
	for (int i = 0; i < 2; i++)
		pthread_join(threads[i], NULL);
	print(took, sides[0].cpu_us + sides[1].cpu_us);
	for (int i = 0; i < 2; i++) {
		pr_free(sides[i].pr);
		rt_free(sides[i].message);
	}
	return 0;
}
