/* The client's machine and the whole server, both as they ship, in one thread and from one seed. Connections
 * break at any byte, the server restarts, sessions expire; whatever happens:
 *
 *   - every request is answered once
 *   - what was answered with OK was applied once, and what was answered with an error never
 *   - a recursive watch is told every change once, in the order of their zxids
 *
 * The same with a client that the server takes for a ZooKeeper's: then some outcomes are unknown, and each of
 * those was applied once or not at all. */
#include "tests/unit/unit.h"

#include <stdio.h>
#include <string.h>

#include "libclient/core/cl.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/inproc.h"

enum { CLIENTS = 3, WRITES = 400, EVENTS = CLIENTS * WRITES * 3 };

struct one {
	struct cl *cl;
	struct inproc_client *link;
	uint32_t link_id;
	int accepted, answered;
	int created, unknown, refused, expired;
	int connected;
};

static struct inproc *p;
static bool plain; /* the server does not learn that the client knows the extension */
static struct rt_rand rnd;
static struct one ones[CLIENTS];

/* Of the recursive watch, which the first client has. */
static struct {
	int64_t zxid;
	char path[40];
} events[EVENTS];
static int event_count;

static bool chance(uint64_t in) { return rt_rand_below(&rnd, in) == 0; }

static void on_state(struct pando *c, enum pando_state state, void *arg)
{
	struct one *o = arg;
	o->connected += state == PANDO_STATE_CONNECTED;
}

static void on_create(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct one *o = arg;
	o->answered++;
	o->created += reply->result == PANDO_OK;
	o->unknown += reply->result == PANDO_UNKNOWN;
	o->refused += reply->result == PANDO_NO_NODE;
	o->expired += reply->result == PANDO_SESSION_EXPIRED;
}

static void on_event(struct pando *c, const struct pando_event *event, void *arg)
{
	if (event->type != PANDO_EVENT_CREATED)
		return;
	ck_assert_int_lt(event_count, EVENTS);
	events[event_count].zxid = event->zxid;
	snprintf(events[event_count++].path, sizeof events[0].path, "%s", event->path);
}

static void one_init(struct one *o, int n)
{
	struct cl_config config = {
		.servers = 2,
		.seed = rt_rand_u64(&rnd),
		.session_timeout_ms = 10000,
		.request_timeout_ms = PANDO_FOREVER,
		.renew = true,
		.queue_bytes = 64 << 20,
		.request_bytes = 1048575,
		.reply_bytes = CL_REPLY_BYTES_MAX,
		.chroot = "",
		.state_fn = on_state,
		.state_arg = o,
	};
	o->cl = cl_new(&config);
	ck_assert_ptr_nonnull(o->cl);
	cl_start(o->cl, p->now_ms);
}

/* Moves bytes, in pieces of any size; the connection may break between any two. */
static void one_turn(struct one *o, bool breaks)
{
	cl_tick(o->cl, p->now_ms);
	struct cl_link link = cl_link(o->cl, cl_slot(o->cl));
	if (link.id != o->link_id) {
		if (o->link != NULL)
			inproc_hang_up(o->link);
		o->link = link.wanted ? inproc_connect(p, link.server) : NULL;
		o->link_id = link.id;
		if (o->link != NULL)
			cl_opened(o->cl, cl_slot(o->cl), p->now_ms);
	}
	const uint8_t *bytes;
	size_t len;
	if (o->link != NULL && (len = cl_output(o->cl, cl_slot(o->cl), &bytes, p->now_ms)) > 0) {
		uint8_t first[100];
		if (plain &&
			o->link->user ==
				NULL) { /* the handshake: its first number, behind the length */
			ck_assert_uint_le(len, sizeof first);
			memcpy(first, bytes, len);
			rt_store32(first + 4, 0);
			bytes = first;
			o->link->user = o;
		} else {
			len = 1 + rt_rand_below(&rnd, len);
		}
		inproc_send(o->link, rt_slice_of(bytes, len));
		cl_sent(o->cl, cl_slot(o->cl), len);
	}
	while (o->link != NULL && cl_link(o->cl, cl_slot(o->cl)).id == o->link_id) {
		struct rt_buf *in = &o->link->received;
		size_t room, have = in->len - o->link->received_at;
		if (breaks && chance(300)) {
			inproc_hang_up(o->link);
			o->link = NULL;
			cl_lost(o->cl, cl_slot(o->cl), p->now_ms);
			return;
		}
		if (have == 0)
			break;
		uint8_t *to = cl_room(o->cl, cl_slot(o->cl), &room);
		size_t n = 1 + rt_rand_below(&rnd, have);
		n = n < room ? n : room;
		memcpy(to, in->p + o->link->received_at, n);
		o->link->received_at += n;
		cl_received(o->cl, cl_slot(o->cl), n, p->now_ms);
	}
	if (o->link != NULL && o->link->conn == NULL &&
		o->link->received_at == o->link->received.len) {
		o->link = NULL;
		cl_lost(o->cl, cl_slot(o->cl), p->now_ms);
	}
}

static void turn(bool breaks)
{
	for (int i = 0; i < CLIENTS; i++)
		one_turn(&ones[i], breaks);
	inproc_settle(p);
}

/* A machine sleeps until its session is over. The writes that it had sent are done or not; it will ask. */
static void sleep_over(struct one *o)
{
	if (o->link != NULL) {
		inproc_settle(p); /* what had arrived is served */
		inproc_hang_up(o->link);
	}
	for (int i = 0; i < 30; i++) {
		for (int k = 0; k < CLIENTS; k++)
			if (&ones[k] != o)
				one_turn(&ones[k], false);
		inproc_live(p, 500);
	}
	if (o->link != NULL) {
		o->link = NULL;
		cl_lost(o->cl, cl_slot(o->cl), p->now_ms);
	}
}

static void submit(struct one *o, struct cl_request *r, pando_done_fn *done)
{
	cl_request_set(r, 0, done, o);
	ck_assert_int_eq(cl_submit(o->cl, r, false, p->now_ms), 0);
}

static void submit_create(struct one *o, const char *path)
{
	struct cl_request *r;
	struct pando_node node = { .flags = PANDO_SEQUENTIAL };
	ck_assert_int_eq(cl_make_create(cl_config(o->cl), path, &node, &r), 0);
	o->accepted++;
	submit(o, r, on_create);
}

static void restart(void)
{
	for (int i = 0; i < CLIENTS; i++) {
		if (ones[i].link == NULL)
			continue;
		ones[i].link = NULL;
		cl_lost(ones[i].cl, cl_slot(ones[i].cl), p->now_ms);
	}
	inproc_restart(p);
}

/* How many children a node has, which is how often a create was applied. */
static int children;
static void on_children(struct pando *c, const struct pando_reply *reply, void *arg)
{
	ck_assert_int_eq(reply->result, PANDO_OK);
	children = reply->stat->num_children;
}

static void check_events(int created)
{
	for (int i = 1; i < event_count; i++) {
		ck_assert_int_gt(events[i].zxid, events[i - 1].zxid);
		ck_assert_str_ne(events[i].path, events[i - 1].path);
	}
	ck_assert_int_eq(event_count, created);
}

TEST(test_once_whatever_breaks, .to = 8)
{
	bool restarts = _i % 2 != 0;
	plain = _i < 4;
	struct cl_request *r;
	rt_rand_seed(&rnd, (uint64_t)_i + 1);
	p = inproc_new(
		&(struct inproc_config){ .shards = 2, .seed = (uint64_t)_i, .random = true });
	for (int i = 0; i < CLIENTS; i++)
		one_init(&ones[i], i);
	ck_assert_int_eq(cl_make_create(cl_config(ones[0].cl), "/all", NULL, &r), 0);
	submit(&ones[0], r, NULL);
	struct pando_watch *w = cl_watch_new(NULL, on_event, NULL);
	cl_watch_join(ones[0].cl, w);
	ck_assert_int_eq(cl_make_add_watch(cl_config(ones[0].cl), "/all", true, w, &r), 0);
	submit(&ones[0], r, NULL);
	for (int i = 0; i < 200; i++)
		turn(false);
	int left = CLIENTS * WRITES, asleep = 1;
	while (left > 0) {
		struct one *o = &ones[rt_rand_below(&rnd, CLIENTS)];
		for (uint64_t n = rt_rand_below(&rnd, 12); n > 0 && left > 0; n--, left--)
			submit_create(o, chance(10) ? "/none/x-" : "/all/x-");
		turn(true);
		if (chance(20))
			inproc_live(p, (int64_t)rt_rand_below(&rnd, 300));
		if (restarts && chance(200))
			restart();
		if (!restarts && asleep < CLIENTS && left < WRITES * (CLIENTS - asleep))
			sleep_over(&ones[asleep++]); /* never the first one: it has the watch */
	}
	int created = 0, unknown = 0, sessions = 0;
	for (int i = 0; i < CLIENTS; i++) {
		for (int k = 0; ones[i].answered < ones[i].accepted; k++) {
			ck_assert_int_lt(k, 100000);
			turn(false);
			inproc_live(p, 10);
		}
		ck_assert_int_eq(ones[i].answered, ones[i].accepted);
		sessions += ones[i].connected;
		created += ones[i].created;
		unknown += ones[i].unknown;
	}
	ck_assert_int_eq(cl_make_read(cl_config(ones[0].cl), CL_CHILDREN, "/all", NULL, &r), 0);
	submit(&ones[0], r, on_children);
	for (int k = 0; k < 1000; k++) {
		turn(false);
		inproc_live(p, 10);
	}
	ck_assert_int_eq(ones[0].connected, 1);
	ck_assert(restarts || sessions > CLIENTS);
	ck_assert_int_ge(children, created);
	ck_assert_int_le(children, created + unknown);
	if (plain) {
		ck_assert_int_gt(unknown, 0);
	} else {
		ck_assert_int_eq(unknown, 0);
		check_events(created);
	}
	for (int i = 0; i < CLIENTS; i++)
		cl_free(ones[i].cl);
	inproc_free(p);
}
