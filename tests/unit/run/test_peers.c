/* The connections between servers, several of them in one thread over the loopback address; and strangers that say to
 * them what they like. */
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "daemon/net/transport/pr.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_crc32c.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_rand.h"
#include "tests/unit/unit.h"

#define FRAME_BYTES (8u << 20)
#define NODES 4

/* One server, and what its hooks heard. */
struct node {
	struct pr *pr;
	uint32_t id;
	struct rt_buf log; /* "connected 2", "lost 2", "gone 2", "trouble 2: ...", one a line */
	struct rt_buf received; /* sender, then the message; a line each */
	uint32_t partial_from; /* who last sent part of a message */
	uint64_t received_bytes;
	uint32_t received_crc; /* of all of them */
	const char *refuses;   /* every hello, for this reason */
	unsigned hellos;
	void (*on_received)(struct node *n, uint32_t from);
};

static struct node nodes[NODES];
static uint32_t frame_bytes = FRAME_BYTES; /* of servers that begin from now on */

static unsigned watches_refused; /* from now on */

/* In the place of the C library's. */
int epoll_ctl(int epoll_fd, int op, int fd, struct epoll_event *event)
{
	if (op == EPOLL_CTL_ADD && watches_refused > 0) {
		watches_refused--;
		errno = ENOSPC;
		return -1;
	}
	return (int)syscall(SYS_epoll_ctl, epoll_fd, op, fd, event);
}

/* A sanitizer's wrapper, if there is one. Without it, TSan reports races on a cache that the C library guards with a
 * lock of its own. */
extern __typeof__(getaddrinfo) sanitized_getaddrinfo __asm__("__interceptor_getaddrinfo")
	__attribute__((weak));

/* A name that this machine need not know: "both" has two addresses, as localhost has on most. */
int getaddrinfo(const char *restrict host, const char *restrict port,
	const struct addrinfo *restrict hints, struct addrinfo **restrict ret)
{
	__typeof__(getaddrinfo) *real = sanitized_getaddrinfo;
	if (real == NULL)
		*(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
	if (strcmp(host, "both") != 0)
		return real(host, port, hints, ret);
	int rc = real("::1", port, hints, ret);
	return rc != 0 ? rc : real("127.0.0.1", port, hints, &(*ret)->ai_next);
}

static int64_t now_ms(void)
{
	struct timespec ts;
	clock_gettime(CLOCK_BOOTTIME, &ts);
	return (int64_t)ts.tv_sec * 1000 + ts.tv_nsec / 1000000;
}

static bool on_hello(void *arg, uint32_t dialled, struct rt_slice hello, uint32_t *ret_from,
	struct rt_err *ret_err)
{
	struct node *n = arg;
	ck_assert_uint_ge(hello.len, 4);
	n->hellos++;
	*ret_from = rt_load32(hello.p);
	if (dialled != MEMBER_ID_NONE && *ret_from != dialled) {
		rt_err_set(ret_err, PANDO_EINVAL, "it is server %u", (unsigned)*ret_from);
		return false;
	}
	if (n->refuses != NULL)
		rt_err_set(ret_err, PANDO_EINVAL, "%s", n->refuses);
	return n->refuses == NULL;
}

static void on_connected(void *arg, uint32_t to)
{
	rt_buf_fmt(&((struct node *)arg)->log, "connected %u\n", (unsigned)to);
}

static void on_lost(void *arg, uint32_t to, bool refused)
{
	rt_buf_fmt(&((struct node *)arg)->log, "%s %u\n", refused ? "gone" : "lost", (unsigned)to);
}

static void on_received(void *arg, uint32_t from, struct rt_slice message)
{
	struct node *n = arg;
	n->received_bytes += message.len;
	n->received_crc = rt_crc32c(n->received_crc, message.p, message.len);
	if (message.len < 100)
		rt_buf_fmt(&n->received, "%u %.*s\n", (unsigned)from, (int)message.len,
			(const char *)message.p);
	if (n->on_received != NULL)
		n->on_received(n, from);
}

static void on_receiving(void *arg, uint32_t from)
{
	((struct node *)arg)->partial_from = from;
}

static void on_trouble(void *arg, uint32_t peer, const char *text)
{
	rt_buf_fmt(&((struct node *)arg)->log, "trouble %u: %s\n", (unsigned)peer, text);
}

static void say_hello(struct node *n, bool again)
{
	uint8_t hello[8] = { 0, 0, 0, 0, 'p', 'a', 'd', 'o' };
	rt_store32(hello, n->id);
	pr_hello(n->pr, rt_slice_of(hello, sizeof hello), again);
}

static struct node *begin(uint32_t id, uint16_t port, uint32_t queue_bytes)
{
	struct node *n = &nodes[id];
	*n = (struct node){ .id = id };
	rt_buf_init(&n->log, 1 << 20);
	rt_buf_init(&n->received, 64 << 20);
	struct pr_config config = {
		.server_id = id,
		.host = "127.0.0.1",
		.port = port,
		.frame_bytes = frame_bytes,
		.queue_bytes = queue_bytes,
		.connect_ms = 60000,
		.hooks = { n, on_hello, on_connected, on_lost, on_received, on_trouble,
			on_receiving },
	};
	struct rt_err err = { 0 };
	int r = pr_new(&config, &n->pr, &err);
	ck_assert_msg(r == 0, "%s", err.text);
	say_hello(n, false);
	return n;
}

static void end(struct node *n)
{
	pr_free(n->pr);
	n->pr = NULL;
	rt_buf_done(&n->log);
	rt_buf_done(&n->received);
}

static void end_all(void)
{
	for (int i = 0; i < NODES; i++)
		if (nodes[i].pr != NULL)
			end(&nodes[i]);
}

static void knows(struct node *n, struct node *other, const char *host)
{
	char where[64];
	struct rt_buf b;
	rt_buf_init(&b, sizeof where);
	rt_buf_fmt(&b, "%s:%u", host, (unsigned)pr_port(other->pr));
	rt_buf_char(&b, '\0');
	memcpy(where, b.p, b.len);
	rt_buf_done(&b);
	pr_peer(n->pr, other->id, where);
}

static void one_round(void)
{
	for (int i = 0; i < NODES; i++)
		if (nodes[i].pr != NULL) {
			pr_wait(nodes[i].pr, now_ms() + 1);
			pr_flush(nodes[i].pr);
		}
}

/* Lets everybody work until that is so. */
#define until(cond)                                                                                \
	do {                                                                                       \
		int64_t by_ = now_ms() + 60000;                                                    \
		while (!(cond)) {                                                                  \
			ck_assert_msg(now_ms() < by_, "never: %s", #cond);                         \
			one_round();                                                               \
		}                                                                                  \
	} while (0)

static unsigned count(const struct rt_buf *b, const char *what)
{
	unsigned n = 0;
	size_t len = strlen(what);
	for (size_t i = 0; i + len <= b->len; i++)
		n += memcmp(b->p + i, what, len) == 0;
	return n;
}

static bool has(const struct rt_buf *b, const char *what) { return count(b, what) > 0; }

static void send_text(struct node *n, uint32_t to, const char *text)
{
	pr_send(n->pr, to, rt_slice_str(text));
}

static void pair(struct node **ret_a, struct node **ret_b)
{
	struct node *a = begin(1, 0, 64 << 20), *b = begin(2, 0, 64 << 20);
	knows(a, b, "127.0.0.1");
	knows(b, a, "127.0.0.1");
	until(pr_connected(a->pr, 2) && pr_connected(b->pr, 1));
	*ret_a = a;
	*ret_b = b;
}

/* --- servers among themselves */

TEST(test_order)
{
	struct node *a, *b;
	pair(&a, &b);
	struct node *c = begin(3, 0, 64 << 20);
	knows(c, b, "127.0.0.1");
	until(pr_connected(c->pr, 2));
	struct rt_buf want;
	rt_buf_init(&want, 64 << 20);
	for (unsigned i = 0; i < 50000; i++) {
		struct rt_buf text;
		rt_buf_init(&text, 100);
		rt_buf_fmt(&text, "message %u", i);
		pr_send(a->pr, 2, rt_slice_of(text.p, text.len));
		rt_buf_fmt(&want, "1 %.*s\n", (int)text.len, (const char *)text.p);
		rt_buf_done(&text);
		if (i % 1000 == 0)
			one_round();
	}
	until(b->received.len >= want.len);
	ck_assert(rt_slice_eq(
		rt_slice_of(b->received.p, b->received.len), rt_slice_of(want.p, want.len)));
	rt_buf_done(&want);
	rt_buf_clear(&b->received);
	send_text(c, 2, "who is it?");
	until(has(&b->received, "3 who is it?\n"));
	ck_assert(!has(&a->received, "who"));
	struct pr_status s;
	ck_assert(pr_status(a->pr, 2, &s));
	ck_assert(
		s.connected && s.queued_bytes == 0 && s.connects == 1 && s.sent_bytes > 50000 * 18);
	ck_assert(pr_status(b->pr, 1, &s));
	ck_assert_uint_gt(s.received_bytes, 50000 * 18);
	ck_assert(!pr_status(b->pr, 9, &s));
	end_all();
}

TEST(test_large)
{
	struct node *a, *b;
	pair(&a, &b);
	uint8_t *bytes = rt_alloc(FRAME_BYTES);
	uint32_t crc = 0;
	uint64_t sum = 0;
	for (uint32_t i = 0; i < FRAME_BYTES; i++)
		bytes[i] = (uint8_t)(i * 2654435761u >> 13);
	static const uint32_t sizes[] = { FRAME_BYTES, 1, 65528, 65529, 1000000, 3, FRAME_BYTES - 1,
		262144, 17 };
	for (unsigned round = 0; round < 4; round++)
		for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
			pr_send(a->pr, 2, rt_slice_of(bytes + (FRAME_BYTES - sizes[i]), sizes[i]));
			crc = rt_crc32c(crc, bytes + (FRAME_BYTES - sizes[i]), sizes[i]);
			sum += sizes[i];
			if (i % 4 == 0)
				until(b->received_bytes + (32 << 20) > sum);
		}
	until(b->received_bytes == sum);
	ck_assert_uint_eq(b->received_crc, crc);
	rt_free(bytes);
	ck_assert_uint_eq(count(&a->log, "lost"), 0);
	end_all();
}

/* What one server takes is no matter of what another does. */
TEST(test_other_limits)
{
	struct node *b = begin(2, 0, 64 << 20);
	frame_bytes = 100;
	struct node *a = begin(1, 0, 64 << 20);
	frame_bytes = FRAME_BYTES;
	knows(a, b, "127.0.0.1");
	knows(b, a, "127.0.0.1");
	until(pr_connected(a->pr, 2) && pr_connected(b->pr, 1));
	static const uint8_t bytes[5000];
	pr_send(a->pr, 2, rt_slice_of(bytes, sizeof bytes));
	until(b->received_bytes == sizeof bytes);
	pr_send(b->pr, 1, rt_slice_of(bytes, sizeof bytes));
	until(has(&b->log, "lost 1"));
	ck_assert(has(&a->log, "invalid frame length 5000 (the maximum is 100 bytes)"));
	ck_assert_uint_eq(a->received_bytes, 0);
	end_all();
}

/* The server at the other end goes away, and comes back at the same port. */
TEST(test_gone)
{
	struct node *a, *b;
	pair(&a, &b);
	uint16_t port = pr_port(b->pr);
	end(b);
	until(has(&a->log, "gone 2"));
	ck_assert(rt_slice_is(rt_slice_of(a->log.p, a->log.len), "connected 2\nlost 2\ngone 2\n"));
	ck_assert(!pr_connected(a->pr, 2));
	send_text(a, 2, "into the void");
	b = begin(2, port, 64 << 20);
	until(count(&a->log, "connected 2") == 2);
	send_text(a, 2, "here again");
	until(has(&b->received, "here again"));
	ck_assert(!has(&b->received, "void"));
	ck_assert_uint_eq(count(&a->log, "gone"), 1);
	end_all();
}

/* It connects at once to a server that has just connected to it, however long it has failed before. */
TEST(test_no_pause_for_who_is_there)
{
	struct node *a = begin(1, 0, 64 << 20), *b = begin(2, 0, 64 << 20);
	uint16_t port = pr_port(b->pr);
	knows(a, b, "127.0.0.1");
	end(b);
	int64_t begun = now_ms();
	until(now_ms() > begun + 1500); /* a pause is nearly a second then */
	b = begin(2, port, 64 << 20);
	knows(b, a, "127.0.0.1");
	until(pr_connected(b->pr, 1) && pr_connected(a->pr, 2));
	end_all();
}

/* A broken connection whose server is still there: lost, connected, never gone. */
TEST(test_hello_again)
{
	struct node *a, *b;
	pair(&a, &b);
	send_text(a, 2, "never");
	say_hello(a, true);
	until(count(&a->log, "connected 2") == 2 && count(&b->log, "connected 1") == 2);
	ck_assert_uint_eq(count(&a->log, "lost 2"), 1);
	ck_assert_uint_eq(count(&b->log, "lost 1"), 1);
	ck_assert(!has(&a->log, "gone") && !has(&b->log, "gone"));
	send_text(a, 2, "new");
	until(has(&b->received, "new"));
	ck_assert(!has(&b->received, "never"));
	end_all();
}

/* Who does not read is given up when too much waits; one message more than the bound is still taken alone. */
static void count_release(void *count) { ++*(unsigned *)count; }

/* It is larger than the queue, keeps its place in the order, and is noticed while it arrives. */
TEST(test_shared_body)
{
	struct node *a, *b;
	pair(&a, &b);
	end(a);
	a = begin(1, 0, 1 << 20);
	knows(a, b, "127.0.0.1");
	until(pr_connected(a->pr, 2));
	unsigned released = 0;
	uint8_t *bytes = rt_calloc(1, FRAME_BYTES);
	struct pr_shared body = { rt_slice_of(bytes, FRAME_BYTES - 4), count_release, &released };
	uint64_t before = b->received_bytes;
	b->partial_from = 0;
	send_text(a, 2, "first");
	pr_send_shared(a->pr, 2, rt_slice_str("head"), &body);
	send_text(a, 2, "last");
	until(has(&b->received, "last"));
	ck_assert_uint_eq(b->received_bytes, before + FRAME_BYTES + strlen("firstlast"));
	ck_assert_uint_eq(b->partial_from, 1);
	ck_assert_uint_eq(released, 1);
	ck_assert(!has(&a->log, "lost"));

	pr_send_shared(a->pr, 7, rt_slice_str("head"), &body); /* no such server */
	ck_assert_uint_eq(released, 2);
	for (int i = 0; i < 3; i++) /* the third is one too many */
		pr_send_shared(a->pr, 2, rt_slice_str("head"), &body);
	ck_assert(!pr_connected(a->pr, 2));
	until(released == 5);
	rt_free(bytes);
	end_all();
}

TEST(test_too_much)
{
	struct node *a, *b;
	pair(&a, &b);
	end(a);
	a = begin(1, 0, 1 << 20);
	knows(a, b, "127.0.0.1");
	until(pr_connected(a->pr, 2));
	uint8_t *bytes = rt_calloc(1, FRAME_BYTES);
	pr_send(a->pr, 2, rt_slice_of(bytes, 2 << 20));
	uint64_t before = b->received_bytes;
	until(b->received_bytes == before + (2 << 20));
	ck_assert(!has(&a->log, "lost"));
	pr_send(a->pr, 2, rt_slice_of(bytes, 1000000));
	ck_assert(pr_connected(a->pr, 2));
	pr_send(a->pr, 2, rt_slice_of(bytes, 100000));
	ck_assert(!pr_connected(a->pr, 2));
	ck_assert(!has(&a->log, "lost")); /* hooks are called by pr_wait */
	until(count(&a->log, "connected 2") == 2);
	ck_assert(has(&a->log, "reading too slowly"));
	ck_assert(has(&a->log, "lost 2"));
	send_text(a, 2, "light again");
	until(has(&b->received, "light again"));
	ck_assert_uint_eq(b->received_bytes, before + (2 << 20) + strlen("light again"));
	rt_free(bytes);
	end_all();
}

TEST(test_refused_hello)
{
	struct node *a = begin(1, 0, 64 << 20), *b = begin(2, 0, 64 << 20);
	b->refuses = "it is of another ensemble";
	knows(a, b, "127.0.0.1");
	until(has(&a->log, "trouble 2: ") && has(&b->log, "trouble 1: "));
	ck_assert(has(&a->log, "rejected this server: it is of another ensemble"));
	ck_assert(has(&b->log, "rejected the peer connection from 127.0.0.1: it is of another ensemble"));
	ck_assert(!has(&a->log, "connected"));
	b->refuses = NULL;
	until(pr_connected(a->pr, 2));
	/* the one that dialled may refuse as well */
	struct node *c = begin(3, 0, 64 << 20);
	knows(c, b, "127.0.0.1");
	c->refuses = "its folder is a copy";
	until(has(&c->log, ": its folder is a copy"));
	ck_assert(!has(&c->log, "connected"));
	end_all();
}

/* Another server than the one that was meant. */
TEST(test_wrong_server)
{
	struct node *a = begin(1, 0, 64 << 20), *b = begin(2, 0, 64 << 20);
	struct node lie = { .pr = b->pr, .id = 3 };
	knows(a, &lie, "127.0.0.1");
	until(has(&a->log, "trouble 3: "));
	ck_assert(has(&a->log, "it is server 2"));
	ck_assert(!pr_connected(a->pr, 3));
	end_all();
}

/* A server moves; then it is taken out. */
TEST(test_new_address)
{
	struct node *a, *b;
	pair(&a, &b);
	struct node *old = b;
	struct node *c = begin(3, 0, 64 << 20);
	c->id = 2; /* a second server of that number, at another port */
	say_hello(c, true);
	knows(a, c, "localhost"); /* a name with several addresses, perhaps; one of them answers */
	until(count(&a->log, "connected 2") == 2);
	send_text(a, 2, "hello there");
	until(has(&c->received, "hello there"));
	ck_assert(!has(&old->received, "hello there"));
	ck_assert(!has(&a->log, "gone"));
	knows(a, c, "localhost"); /* the same: nothing happens */
	one_round();
	ck_assert(pr_connected(a->pr, 2));
	knows(c, a, "127.0.0.1");
	until(pr_connected(c->pr, 1));
	rt_buf_clear(&a->log);
	pr_peer(a->pr, 2, NULL);
	ck_assert(!pr_connected(a->pr, 2));
	until(has(&c->log, "lost 1"));
	ck_assert_uint_eq(a->log.len, 0);
	end_all();
}

/* A server moves while it is being greeted at its old address: what answers there is not looked at any more. */
TEST(test_new_address_between)
{
	struct node *a = begin(1, 0, 64 << 20), *old = begin(2, 0, 64 << 20),
		    *c = begin(3, 0, 64 << 20);
	c->id = 2;
	say_hello(c, true);
	knows(a, old, "127.0.0.1");
	struct pr_status st = { 0 };
	while (!st.answers) { /* the other one does nothing yet */
		pr_wait(a->pr, now_ms() + 1);
		ck_assert(pr_status(a->pr, 2, &st));
	}
	while (old->hellos == 0) /* it has answered then */
		pr_wait(old->pr, now_ms() + 1);
	knows(a, c, "127.0.0.1");
	until(pr_connected(a->pr, 2));
	ck_assert(!has(&a->log, "lost"));
	send_text(a, 2, "hello there");
	until(has(&c->received, "hello there"));
	end(c);
	until(has(&a->log, "gone 2")); /* it is noticed at once, as anywhere */
	end_all();
}

/* The system's limit of watched descriptors is reached: attempts fail, until it is not any more. */
TEST(test_no_watches)
{
	struct node *a = begin(1, 0, 64 << 20), *b = begin(2, 0, 64 << 20);
	watches_refused = 3;
	knows(a, b, "127.0.0.1");
	until(pr_connected(a->pr, 2));
	ck_assert_uint_eq(watches_refused, 0);
	end_all();
}

/* Several addresses: the first that somebody answers at who is that server. */
TEST(test_several_addresses)
{
	struct node *a = begin(1, 0, 64 << 20), *b = begin(2, 0, 64 << 20),
		    *c = begin(3, 0, 64 << 20);
	struct node *gone = begin(0, 0, 64 << 20);
	char where[200];
	struct rt_buf text;
	rt_buf_init(&text, sizeof where);
	rt_buf_fmt(&text, "127.0.0.1:%u,no-such-name.invalid:1,[::1]:1,localhost:%u,127.0.0.1:%u",
		(unsigned)pr_port(gone->pr), (unsigned)pr_port(c->pr), (unsigned)pr_port(b->pr));
	rt_buf_char(&text, '\0');
	memcpy(where, text.p, text.len);
	rt_buf_done(&text);
	end(gone);
	pr_peer(a->pr, 2, where);
	until(pr_connected(a->pr, 2));
	send_text(a, 2, "found");
	until(has(&b->received, "found"));
	ck_assert(!has(&c->received, "found"));
	/* a break: it begins with the good one */
	say_hello(b, true);
	until(count(&a->log, "connected 2") == 2);
	ck_assert(!has(&a->log, "gone 2"));
	end_all();
}

/* A name that nobody knows holds up no one, and a server with a good name beside it is found. */
TEST(test_unknown_name)
{
	struct node *a = begin(1, 0, 64 << 20), *b = begin(2, 0, 64 << 20);
	pr_peer(a->pr, 3, "no-such-name.invalid:2888");
	pr_peer(a->pr, 4, "no port at all");
	knows(a, b, "localhost");
	until(pr_connected(a->pr, 2));
	ck_assert(!pr_connected(a->pr, 3));
	uint16_t port = pr_port(b->pr);
	end(b);
	until(has(&a->log, "trouble 3: server 3 at no-such-name.invalid:2888 is unreachable"));
	until(has(&a->log, "trouble 2: server 2 at localhost:") &&
		has(&a->log, "Connection refused"));
	ck_assert(!has(&a->log, "reachable again"));
	b = begin(2, port, 64 << 20);
	until(count(&a->log, "connected 2") == 2);
	ck_assert(has(&a->log, "is reachable again"));
	end_all();
}

/* Hooks may do what they like: here the receiver lets go of the sender in the middle of its messages. */
static void let_go(struct node *n, uint32_t from) { pr_peer(n->pr, from, NULL); }

TEST(test_hook_ends_it)
{
	struct node *a, *b;
	pair(&a, &b);
	b->on_received = let_go;
	for (int i = 0; i < 10; i++)
		send_text(a, 2, "one is enough");
	until(has(&a->log, "lost 2"));
	ck_assert_uint_eq(count(&b->received, "enough"), 1);
	ck_assert(!pr_connected(b->pr, 1));
	end_all();
}

/* --- strangers */

static struct sockaddr_in address_of(struct node *n)
{
	return (struct sockaddr_in){ .sin_family = AF_INET,
		.sin_port = htons(pr_port(n->pr)),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
}

static int dial_address(struct sockaddr_in to)
{
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	ck_assert_int_ge(fd, 0);
	ck_assert_int_eq(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
	ck_assert_int_eq(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
	return fd;
}

static int dial(struct node *n) { return dial_address(address_of(n)); }

/* A kernel drops the SYN that meets a listener while it is being closed; here, one whose queue is full. */
TEST(test_gone_although_the_first_packet_is_lost)
{
	struct node *a, *b;
	pair(&a, &b);
	struct sockaddr_in at = address_of(b);
	end(b);
	int full = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	ck_assert_int_eq(setsockopt(full, SOL_SOCKET, SO_REUSEADDR, &(int){ 1 }, sizeof(int)), 0);
	ck_assert_int_eq(bind(full, (struct sockaddr *)&at, sizeof at), 0);
	ck_assert_int_eq(listen(full, 0), 0);
	int queued = dial_address(at);
	until(has(&a->log, "lost 2"));
	close(full);
	close(queued);
	until(has(&a->log, "gone 2"));
	end_all();
}

static void put_frame(struct rt_buf *out, uint32_t len, struct rt_slice message, uint32_t crc_error)
{
	uint8_t head[8];
	rt_store32(head, len);
	rt_store32(head + 4, rt_crc32c(len, message.p, message.len) ^ crc_error);
	rt_buf_put(out, head, sizeof head);
	rt_buf_slice(out, message);
}

static bool closed(int fd)
{
	char waste[100];
	ssize_t n;
	while ((n = recv(fd, waste, sizeof waste, MSG_DONTWAIT)) > 0)
		continue;
	return n == 0 || errno != EAGAIN;
}

/* Says that, and waits for the end. */
static void is_closed_for(struct node *n, const struct rt_buf *bytes, const char *why)
{
	int fd = dial(n);
	ck_assert_int_eq(send(fd, bytes->p, bytes->len, MSG_NOSIGNAL), (ssize_t)bytes->len);
	until(closed(fd));
	close(fd);
	ck_assert_msg(has(&n->log, why), "%.*s: expected %s", (int)n->log.len,
		(const char *)n->log.p, why);
}

static const uint8_t hello_of_3[] = { 0, 0, 0, 3, 'x' };

TEST(test_strangers)
{
	static const struct {
		const char *bytes;
		size_t len;
	} garbage[] = {
		{ "GET / HTTP/1.0\r\n\r\n", 18 },
		{ "\0\0\0\0\0\0\0\0", 8 },
		{ "\xff\xff\xff\xff\xff\xff\0\0\0\0\0\0\0\0\0\1", 16 }, /* ZooKeeper's elections */
		{ "\0\0\0\13\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0", 23 },
		{ "\x80\0\0\1\0\0\0\0x", 9 },
	};
	struct rt_buf b;
	rt_buf_init(&b, 1 << 20);
	for (size_t i = 0; i < sizeof garbage / sizeof garbage[0]; i++) {
		struct node *a = begin(1, 0, 64 << 20); /* anew, or it would not tell twice */
		rt_buf_clear(&b);
		rt_buf_put(&b, garbage[i].bytes, garbage[i].len);
		is_closed_for(a, &b, "did not send a pando peer handshake");
		end(a);
	}
	rt_buf_done(&b);
	end_all();
}

TEST(test_wrong_frames)
{
	static const struct {
		uint32_t len, crc_error;
		const char *why;
	} wrong[] = {
		{ 4, 1, "checksum mismatch in a frame of 4 bytes" },
		{ 3, 0, "checksum mismatch" },
		{ FRAME_BYTES + 1, 0, "invalid frame length 8388609 (the maximum is 8388608 bytes)" },
		{ 0, 0, "invalid frame length 0" },
	};
	struct rt_buf b;
	rt_buf_init(&b, 1 << 20);
	for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
		struct node *a = begin(1, 0, 64 << 20);
		rt_buf_clear(&b);
		put_frame(&b, 5, rt_slice_of(hello_of_3, 5), 0);
		put_frame(&b, 4, rt_slice_str("good"), 0);
		put_frame(&b, wrong[i].len, rt_slice_str("evil"), wrong[i].crc_error);
		put_frame(&b, 5, rt_slice_str("after"), 0);
		is_closed_for(a, &b, wrong[i].why);
		ck_assert(has(&a->received, "3 good"));
		ck_assert(!has(&a->received, "evil") && !has(&a->received, "after"));
		end(a);
	}
	rt_buf_done(&b);
	end_all();
}

/* Byte by byte; and two connections of one server, of which the newer counts. */
TEST(test_slow_and_twice)
{
	struct node *a = begin(1, 0, 64 << 20);
	struct rt_buf b;
	rt_buf_init(&b, 1 << 20);
	put_frame(&b, 5, rt_slice_of(hello_of_3, 5), 0);
	size_t hello = b.len;
	put_frame(&b, 4, rt_slice_str("slow"), 0);
	int fd = dial(a);
	for (size_t i = 0; i < b.len; i++) {
		ck_assert_int_eq(send(fd, b.p + i, 1, MSG_NOSIGNAL), 1);
		one_round();
	}
	until(has(&a->received, "3 slow"));
	int newer = dial(a);
	ck_assert_int_eq(send(newer, b.p, hello, MSG_NOSIGNAL), (ssize_t)hello);
	until(closed(fd));
	ck_assert(!closed(newer));
	close(fd);
	close(newer);
	rt_buf_done(&b);
	end_all();
}

/* A stream that goes wrong somewhere: what was whole before is handed out, nothing else, and the connection ends;
 * however the bytes arrive. */
TEST(test_damaged_stream, .to = 30)
{
	struct rt_rand rnd;
	rt_rand_seed(&rnd, (uint64_t)_i);
	struct node *a = begin(1, 0, 64 << 20);
	struct rt_buf b;
	rt_buf_init(&b, 64 << 20);
	put_frame(&b, 5, rt_slice_of(hello_of_3, 5), 0);
	size_t hello = b.len, ends[200];
	static uint8_t filler[300000];
	for (unsigned i = 0; i < 200; i++) {
		char text[12] = "message ";
		memset(text + 8, 'a' + (int)(i % 26), 4);
		if (rt_rand_below(&rnd, 20) == 0) {
			uint32_t n = 100 + (uint32_t)rt_rand_below(&rnd, sizeof filler - 100);
			put_frame(&b, n, rt_slice_of(filler, n), 0);
		} else {
			put_frame(&b, sizeof text, rt_slice_of(text, sizeof text), 0);
		}
		ends[i] = b.len;
	}
	size_t wrong = hello + rt_rand_below(&rnd, b.len - hello);
	b.p[wrong] ^= (uint8_t)(1 << rt_rand_below(&rnd, 8));
	uint64_t whole = 0;
	for (unsigned i = 0; i < 200 && ends[i] <= wrong; i++)
		whole += ends[i] - (i > 0 ? ends[i - 1] : hello) - 8;
	int fd = dial(a);
	for (size_t at = 0; at < b.len && !closed(fd);) {
		size_t n = 1 + rt_rand_below(&rnd, rt_rand_below(&rnd, 2) == 0 ? 100 : 200000);
		n = n < b.len - at ? n : b.len - at;
		ssize_t sent = send(fd, b.p + at, n, MSG_NOSIGNAL);
		at += sent > 0 ? (size_t)sent : 0;
		one_round();
	}
	shutdown(fd, SHUT_WR); /* a length may have become larger than what is there */
	until(closed(fd));
	close(fd);
	ck_assert_uint_eq(a->received_bytes, whole);
	rt_buf_done(&b);
	end_all();
}

/* Who connects and says nothing takes no place from who has something to say. */
TEST(test_many_silent)
{
	struct node *a = begin(1, 0, 64 << 20);
	int fds[100];
	for (int i = 0; i < 100; i++) {
		fds[i] = dial(a);
		one_round();
	}
	until(closed(fds[0]) && closed(fds[35]));
	ck_assert(!closed(fds[99]));
	struct node *b = begin(2, 0, 64 << 20);
	knows(b, a, "127.0.0.1");
	until(pr_connected(b->pr, 1));
	for (int i = 0; i < 100; i++)
		close(fds[i]);
	end_all();
}

TEST(test_port_taken)
{
	struct node *a = begin(1, 0, 64 << 20);
	struct pr_config config = { .server_id = 2, .host = "127.0.0.1", .port = pr_port(a->pr) };
	struct pr *p = NULL;
	struct rt_err err = { 0 };
	ck_assert_int_eq(pr_new(&config, &p, &err), PANDO_EBUSY);
	ck_assert_ptr_nonnull(strstr(err.text, "in use by another program"));
	config.host = "203.0.113.1";
	ck_assert_int_eq(pr_new(&config, &p, &err), PANDO_EINVAL);
	ck_assert_ptr_nonnull(strstr(err.text, "quorumListenOnAllIPs"));
	ck_assert_ptr_null(p);
	pr_free(NULL);
	end_all();
}

/* Clients write 127.0.0.1 where the server's configuration says localhost. */
TEST(test_listens_at_a_name)
{
	struct pr_config config = { .server_id = 1, .host = "both" };
	struct node n = { 0 };
	struct rt_err err = { 0 };
	ck_assert_msg(pr_new(&config, &n.pr, &err) == 0, "%s", err.text);
	close(dial(&n));
	pr_free(n.pr);
}

/* --- waking */

#define WAKES 20000

struct bell {
	struct pr *pr;
	pthread_mutex_t mutex;
	pthread_cond_t heard;
	unsigned rung, seen;
};

static void *ring(void *arg)
{
	struct bell *bell = arg;
	for (unsigned i = 0; i < WAKES; i++) {
		pthread_mutex_lock(&bell->mutex);
		bell->rung++;
		pthread_mutex_unlock(&bell->mutex);
		pr_wake(bell->pr);
		if (i % 3 == 0)
			continue; /* several before anybody looks */
		pthread_mutex_lock(&bell->mutex);
		while (bell->seen < bell->rung)
			pthread_cond_wait(&bell->heard, &bell->mutex);
		pthread_mutex_unlock(&bell->mutex);
	}
	return NULL;
}

/* A wake is never lost, whether the loop waits, is about to, or has just come back: here it would wait for ever. */
TEST(test_wake)
{
	struct node *a = begin(1, 0, 64 << 20);
	struct bell bell = { .pr = a->pr };
	pthread_mutex_init(&bell.mutex, NULL);
	pthread_cond_init(&bell.heard, NULL);
	pthread_t thread;
	ck_assert_int_eq(pthread_create(&thread, NULL, ring, &bell), 0);
	for (bool more = true; more;) {
		pr_wait(a->pr, INT64_MAX);
		pthread_mutex_lock(&bell.mutex);
		bell.seen = bell.rung;
		more = bell.seen < WAKES;
		pthread_cond_signal(&bell.heard);
		pthread_mutex_unlock(&bell.mutex);
	}
	pthread_join(thread, NULL);
	pthread_cond_destroy(&bell.heard);
	pthread_mutex_destroy(&bell.mutex);
	pr_wake(a->pr);
	pr_wait(a->pr, INT64_MAX); /* the next one, when none is waiting */
	int64_t by = now_ms() + 20;
	while (now_ms() < by)
		pr_wait(a->pr, by);
	end_all();
}
