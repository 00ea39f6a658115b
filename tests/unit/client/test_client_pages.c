/* libpando's pages of children: the watch on the first child, a move to a server without pages, and bad answers. */
#include "tests/unit/unit.h"

#include <stdcountof.h>
#include <stdio.h>

#include "tests/lib/c/client_peer.h"

static struct peer *p;
static struct pando_watch *watch;
static struct pando_reply *reply;
static int result;
static char event_path[32];

static void on_reply(struct pando *c, const struct pando_reply *r, void *arg)
{
	result = r->result;
	peer_memory(0, false);
	pando_reply_free(reply);
	reply = pando_reply_copy(r);
}

static void on_event(struct pando *c, const struct pando_event *event, void *arg)
{
	snprintf(event_path, sizeof event_path, "%s", event->path);
}

static void with_chroot(struct cl_config *config)
{
	config->chroot = "/app";
	config->chroot_len = 4;
}

static void begin(void)
{
	peer_memory(0, false); /* counts from here on */
	p = peer_new(with_chroot);
	p->features = WIRE_FEATURE_PAGES;
	peer_accept(p, 7, 0);
	watch = cl_watch_new(NULL, on_event, NULL);
	cl_watch_join(p->cl, watch);
	event_path[0] = '\0';
}

static void end(void)
{
	peer_free(p);
	pando_reply_free(reply);
	reply = NULL;
	ck_assert_int_eq(peer_memory(0, false), 0);
}

static struct peer_request ask(unsigned flags)
{
	struct cl_request *r;
	struct pando_page page = { .limit = 1, .flags = flags };
	ck_assert_int_eq(cl_make_page(cl_config(p->cl), "/d", &page, watch, &r), 0);
	cl_request_set(r, 0, on_reply, NULL);
	ck_assert_int_eq(cl_submit(p->cl, r, false, p->now_ms), 0);
	return peer_expect(p, WIRE_OP_PANDO_CHILDREN_PAGE);
}

static const uint8_t b_and_a[] = { 0, 0, 0, 1, 'b', 0, 0, 0, 1, 'a' };

/* A page with the child b. */
static void answer(struct peer_request q, int32_t err, int32_t details)
{
	struct rt_slice detail = PEER_RECORD(
		child_detail, .err = err, .data = rt_slice_str("data"), .stat.czxid = 42);
	ASSERT(detail.p != NULL);
	peer_reply(p, q.xid, 0,
		PEER_RECORD(children_page_response, .children = { b_and_a, 5, 1 },
			.details = { detail.p, details > 0 ? detail.len : 0, details },
			.next = rt_slice_str("b"), .remaining = 3));
}

static struct peer_request reconnect(uint32_t features, int64_t last_number, int32_t op)
{
	peer_drop(p);
	while (!p->open)
		peer_advance(p, 100);
	p->features = features;
	peer_accept(p, 7, last_number);
	return peer_expect(p, op);
}

TEST(test_first_child_is_watched)
{
	begin();
	answer(ask(PANDO_PAGE_WATCH_FIRST | PANDO_PAGE_DATA), PANDO_OK, 1);
	ck_assert_str_eq(reply->names[0], "b");
	ck_assert_str_eq(reply->parts[0].data, "data");
	ck_assert_int_eq(reply->parts[0].stat->czxid, 42);
	ck_assert_str_eq(reply->path, "b");
	ck_assert_int_eq(reply->number, 3);
	peer_event(p, 100, WIRE_EVENT_CHILDREN_CHANGED, "/app/d");
	ck_assert_str_eq(event_path, "");

	struct peer_request q = reconnect(WIRE_FEATURE_PAGES, 0, WIRE_OP_SET_WATCHES);
	ck_assert_ptr_nonnull(memmem(q.body.p, q.body.len, "/app/d/b", 8));
	peer_event(p, 101, WIRE_EVENT_DELETED, "/app/d/b");
	ck_assert_str_eq(event_path, "/d/b");
	end();
}

TEST(test_unreadable_child_is_not_watched)
{
	begin();
	answer(ask(PANDO_PAGE_WATCH_FIRST), PANDO_NO_AUTH, 1);
	ck_assert_int_eq(result, PANDO_OK);
	ck_assert_int_eq(reply->parts[0].result, PANDO_NO_AUTH);
	ck_assert_ptr_null(reply->parts[0].stat);
	peer_event(p, 100, WIRE_EVENT_DELETED, "/app/d/b");
	ck_assert_str_eq(event_path, "");
	end();
}

/* _i: to an older pandod or to ZooKeeper; with a child watch or one on the first child. */
TEST(test_request_in_flight_moves_between_servers, .to = 4)
{
	bool child_watch = _i / 2;
	int64_t last_number = _i % 2 == 0 ? 0 : -1;
	begin();
	uint32_t whole = ask(child_watch ? PANDO_PAGE_STAT : PANDO_PAGE_WATCH_FIRST).body.len;
	reconnect(0, last_number, WIRE_OP_GET_CHILDREN2);
	ck_assert_uint_eq(
		reconnect(WIRE_FEATURE_PAGES, 0, WIRE_OP_PANDO_CHILDREN_PAGE).body.len, whole);
	struct peer_request q = reconnect(0, last_number, WIRE_OP_GET_CHILDREN2);
	ck_assert(rt_slice_eq(
		q.body, PEER_RECORD(path_watch_request, rt_slice_str("/app/d"), child_watch)));
	peer_reply(
		p, q.xid, 0, PEER_RECORD(get_children2_response, .children = { b_and_a, 10, 2 }));
	ck_assert_uint_eq(reply->names_count, 1);
	ck_assert_str_eq(reply->names[0], "a");
	ck_assert_int_eq(reply->parts[0].result, PANDO_UNIMPLEMENTED);
	peer_event(p, 100, WIRE_EVENT_DELETED, "/app/d/a");
	peer_event(p, 100, WIRE_EVENT_CHILDREN_CHANGED, "/app/d");
	ck_assert_str_eq(event_path, child_watch ? "/d" : "");
	end();
}

TEST(test_missing_details_are_a_bad_answer)
{
	begin();
	answer(ask(PANDO_PAGE_DATA), PANDO_OK, 0);
	ck_assert_int_eq(result, PANDO_BAD_ANSWER);
	end();
}

TEST(test_any_allocation_may_fail)
{
	long n = 0;
	do {
		begin();
		struct peer_request q = ask(PANDO_PAGE_WATCH_FIRST);
		peer_memory(++n, true);
		answer(q, PANDO_OK, 1);
		ck_assert(result == PANDO_OK || result == PANDO_NO_MEMORY);
		peer_event(p, 100, WIRE_EVENT_DELETED, "/app/d/b");
		ck_assert_str_eq(event_path, result == PANDO_OK ? "/d/b" : "");
		end();
	} while (result != PANDO_OK);
	ck_assert_int_gt(n, 4);
}

TEST(test_bad_arguments_are_refused)
{
	char long_mark[WIRE_PAGE_MARKS_BYTES_MAX] = { 0 };
	memset(long_mark, 'x', sizeof long_mark - 1);
	const char *marks[] = { long_mark, NULL };
	const struct pando_page bad[] = { { .limit = -1 }, { .flags = 32 }, { .marks = marks },
		{ .flags = PANDO_PAGE_WATCH_FIRST } };
	struct cl_request *r;
	begin();
	for (size_t i = 0; i < countof(bad); i++)
		ck_assert_int_eq(
			cl_make_page(cl_config(p->cl), "/d", &bad[i], NULL, &r), PANDO_INVALID);
	end();
}
