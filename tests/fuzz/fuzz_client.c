/* A server's answers, right and wrong, for libpando's machine. The first byte says whether the server is
 * pandod; then come frames: a byte for what they are, one for how long, and their bytes. So headers mostly
 * fit, and bodies are anything. Whatever comes, each request is answered once, and what its caller is given
 * can be read to its ends. */
#include "tests/fuzz/fuzz.h"

#include "tests/lib/c/client_peer.h"

static int answers;

static void check_reply(const struct pando_reply *r)
{
	for (size_t i = 0; i < r->names_count; i++)
		ASSERT(strlen(r->names[i]) < 1000);
	for (size_t i = 0; i < r->acl_count; i++)
		ASSERT(strlen(r->acl[i].scheme) + strlen(r->acl[i].id) < 1000);
	ASSERT(r->path == NULL || strlen(r->path) < 1000);
	ASSERT(r->data == NULL || ((const char *)r->data)[r->data_len] == '\0');
}

static void on_reply(struct pando *c, const struct pando_reply *reply, void *arg)
{
	answers++;
	check_reply(reply);
	for (size_t i = 0; i < reply->parts_count; i++)
		check_reply(&reply->parts[i]);
	struct pando_reply *copy = cl_reply_copy(reply, NULL, 0);
	ASSERT(copy != NULL);
	check_reply(copy);
	pando_reply_free(copy);
}

static void on_event(struct pando *c, const struct pando_event *event, void *arg)
{
	ASSERT(strlen(event->path) < 1000);
}

static struct cl_request *multi(const struct cl_config *c, bool reads)
{
	struct pando_multi *m = cl_multi_new(c);
	struct cl_request *r = NULL;
	if (reads) {
		pando_multi_get(m, "/a");
		pando_multi_children(m, "/a");
	} else {
		pando_multi_create(m, "/a", NULL);
		pando_multi_set(m, "/a", "x", 1, -1);
		pando_multi_delete(m, "/a", -1);
	}
	ASSERT(cl_make_multi(c, m, &r) == 0);
	pando_multi_free(m);
	return r;
}

static struct cl_request *conditional(const struct cl_config *c)
{
	struct pando_multi *m = cl_multi_new(c);
	struct cl_request *r = NULL;
	pando_multi_if(m, "/a", PANDO_FIELD_EXISTS, PANDO_EQUAL, 0);
	pando_multi_create_with_parents(m, "/a", NULL, NULL);
	pando_multi_else(m);
	pando_multi_children(m, "/a");
	pando_multi_get(m, "/a");
	ASSERT(cl_make_multi(c, m, &r) == 0);
	pando_multi_free(m);
	return r;
}

/* One request of each kind whose answer has a shape of its own; their number. */
static int submit_all(struct peer *p)
{
	const struct cl_config *c = cl_config(p->cl);
	struct pando_watch *w = cl_watch_new(NULL, on_event, NULL);
	cl_watch_join(p->cl, w);
	struct cl_request *r[14] = { multi(c, false), multi(c, true) };
	ASSERT(cl_make_read(c, CL_CHILDREN, "/a", w, &r[2]) == 0);
	ASSERT(cl_make_read(c, CL_GET, "/a", w, &r[3]) == 0);
	ASSERT(cl_make_add_watch(c, "/", true, w, &r[4]) == 0);
	ASSERT(cl_make_path(c, CL_GET_ACL, "/a", &r[5]) == 0);
	ASSERT(cl_make_path(c, CL_EPHEMERALS, "/a", &r[6]) == 0);
	ASSERT(cl_make_path(c, CL_COUNT, "/a", &r[7]) == 0);
	ASSERT(cl_make_who_am_i(c, &r[8]) == 0);
	ASSERT(cl_make_create(c, "/a", NULL, &r[9]) == 0);
	ASSERT(cl_make_set(c, "/a", "x", 1, -1, &r[10]) == 0);
	struct pando_page page = { .limit = 2,
		.flags = PANDO_PAGE_BY_SEQUENCE | PANDO_PAGE_DATA | PANDO_PAGE_WATCH_FIRST };
	ASSERT(cl_make_page(c, "/a", &page, w, &r[11]) == 0);
	r[12] = conditional(c);
	ASSERT(cl_make_create_with_parents(c, "/a/b", NULL, NULL, &r[13]) == 0);
	int n = 0;
	for (; n < 14; n++) {
		cl_request_set(r[n], 0, on_reply, NULL);
		ASSERT(cl_submit(p->cl, r[n], false, p->now_ms) == 0);
	}
	return n;
}

static void frame(struct peer *p, uint8_t what, struct rt_slice bytes)
{
	struct peer_request q = { .xid = what };
	switch (what % 8) {
	case 0:
		peer_event(p, what, 1 + what / 8 % 4, "/a");
		break;
	case 1:
		peer_reply(
			p, what % 16 < 8 ? WIRE_XID_NOTIFICATION : WIRE_XID_SET_WATCHES, 0, bytes);
		break;
	case 2:
		peer_frame(p, bytes);
		break;
	case 3:
		peer_drop(p);
		break;
	default: /* the next request's */
		(void)peer_next(p, &q);
		peer_reply(p, q.xid, what > 240 ? -what : 0, bytes);
	}
}

static void with_grace(struct cl_config *config) { config->grace_ms = 900; }

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	if (len == 0)
		return 0;
	struct peer *p = peer_new(data[0] >= 192 ? with_grace : NULL);
	p->features |= WIRE_FEATURE_GRACE;
	bool pandod = data[0] % 2 != 0;
	p->features = data[0] & 8 ? WIRE_FEATURE_PAGES : 0;
	answers = 0;
	int requests = submit_all(p);
	struct rt_reader r = rt_reader_of(data + 1, len - 1);
	for (int connections = 0; connections < 4 && rt_left(&r) > 1; connections++) {
		for (int i = 0; i < 100 && !p->open; i++)
			peer_advance(p, 1000);
		peer_accept(p, data[0] / 2 % 4 == connections ? 0 : 7, pandod ? 0 : -1);
		while (p->open && rt_left(&r) > 1) {
			uint8_t what = rt_get_u8(&r);
			size_t n = rt_get_u8(&r);
			n = n < rt_left(&r) ? n : rt_left(&r);
			frame(p, what, rt_slice_of(rt_take(&r, n), n));
		}
	}
	cl_close(p->cl, true);
	ASSERT(answers == requests);
	peer_free(p);
	return 0;
}
