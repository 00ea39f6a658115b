#include "tests/sim/sim_queries.h"

#include <stdcountof.h>
#include <stdio.h>

#include "schema/errors_gen.h"
#include "tests/lib/c/make.h"
#include "tests/sim/sim.h"
#include "tests/sim/sim_keys.h"
#include "tests/sim/sim_recorder.h"

#define GUARDED 8u
#define TEXT_BYTES 32u
#define UNMODELLED_NODES 2 /* the children of /zookeeper */

static int32_t rights_of(struct rt_slice path)
{
	if (path.len != 3 || path.p[1] != 'p')
		return 31;
	int32_t bits = path.p[2] - '0';
	return WIRE_PERM_DELETE | (bits & 1 ? WIRE_PERM_READ : 0) |
	       (bits & 2 ? WIRE_PERM_WRITE : 0) | (bits & 4 ? WIRE_PERM_ADMIN : 0);
}

bool queries_deny(struct rt_slice path, int32_t rights) { return !(rights_of(path) & rights); }

/* For rt_buf_done(&acl.bytes). */
static struct make_list acl_of(struct rt_slice path)
{
	struct make_list acl;
	make_list_init(&acl);
	make_acl(&acl, rights_of(path), rt_slice_str("world"), rt_slice_str("anyone"));
	return acl;
}

/* ---- requests ---- */

static uint32_t draw(struct sim_client *c, uint32_t below)
{
	return (uint32_t)sim_draw(&c->sim->load, below);
}

static struct rt_slice draw_text(struct sim_client *c, const char *const *texts)
{
	uint32_t count = 0;
	while (texts[count] != NULL)
		count++;
	return rt_slice_str(texts[draw(c, count)]);
}

static struct rt_slice numbered_path(char text[TEXT_BYTES], char letter, uint32_t number)
{
	snprintf(text, TEXT_BYTES, "/%c%u", letter, number);
	return rt_slice_str(text);
}

static struct rt_slice draw_path(struct sim_client *c, char text[TEXT_BYTES])
{
	return draw(c, 3) == 0 ? numbered_path(text, 'p', draw(c, GUARDED))
			       : numbered_path(text, 'k', draw(c, SIM_PATHS));
}

static int32_t draw_guarded_write(struct sim_client *c, struct rt_buf *body)
{
	char text[TEXT_BYTES];
	struct rt_slice path = numbered_path(text, 'p', draw(c, GUARDED));
	uint32_t what = draw(c, 5);
	if (what < 2) {
		struct make_list acl = acl_of(path);
		MAKE(body, wire_create_request, { path, path, make_vec(&acl), 0 });
		rt_buf_done(&acl.bytes);
		return WIRE_OP_CREATE;
	}
	if (what < 4) {
		MAKE(body, wire_set_data_request, { path, path, (int32_t)draw(c, 3) - 1 });
		return WIRE_OP_SET_DATA;
	}
	MAKE(body, wire_delete_request, { path, -1 });
	return WIRE_OP_DELETE;
}

static void draw_multi_read(struct sim_client *c, struct rt_buf *body)
{
	char text[TEXT_BYTES];
	for (uint32_t left = draw(c, 5); left > 0; left--) {
		int32_t op = draw(c, 2) ? WIRE_OP_GET_DATA : WIRE_OP_GET_CHILDREN;
		MAKE(body, wire_multi_header, { .type = op, .err = -1 });
		MAKE(body, wire_path_watch_request, { draw_path(c, text), false });
	}
	MAKE(body, wire_multi_header, { .type = -1, .done = true, .err = -1 });
}

/* Of one of the two registers with sequential children. */
static void draw_page(struct sim_client *c, struct rt_buf *body)
{
	static const char *const prefixes[] = { "", "", "s", "s000000001", "t", NULL };
	static const char *const infixes[] = { "", "", "", "1", "02", NULL };
	char path[TEXT_BYTES], after[TEXT_BYTES];
	struct wire_children_page_request q = { .watch = false };
	q.path = numbered_path(path, 'k', SIM_PATHS - 1 - draw(c, 2));
	q.flags = draw(c, WIRE_PAGE_FLAG_WATCH_FIRST);
	q.limit = (int32_t)draw(c, 4);
	q.prefix = draw_text(c, prefixes);
	q.contains = draw_text(c, infixes);
	snprintf(after, sizeof after, "s%010u", draw(c, 12));
	if (draw(c, 2))
		q.after = rt_slice_str(after);
	MAKE(body, wire_children_page_request, q);
}

static int32_t draw_read(struct sim_client *c, struct rt_buf *body)
{
	static const int32_t ops[] = { WIRE_OP_GET_ACL, WIRE_OP_GET_ALL_CHILDREN_NUMBER,
		WIRE_OP_GET_EPHEMERALS, WIRE_OP_MULTI_READ, WIRE_OP_PANDO_CHILDREN_PAGE,
		WIRE_OP_GET_DATA, WIRE_OP_GET_CHILDREN2, WIRE_OP_EXISTS };
	static const char *const prefixes[] = { "/", "/e", "/k", "/k6/", "/k4/c", NULL };
	char text[TEXT_BYTES];
	int32_t op = ops[draw(c, countof(ops))];
	struct rt_slice path = draw_path(c, text);
	if (op == WIRE_OP_GET_ACL)
		MAKE(body, wire_get_acl_request, { path });
	else if (op == WIRE_OP_GET_ALL_CHILDREN_NUMBER)
		MAKE(body, wire_get_all_children_number_request,
			{ draw(c, 4) == 0 && !keys_are_used(c->sim) ? rt_slice_str("/") : path });
	else if (op == WIRE_OP_GET_EPHEMERALS)
		MAKE(body, wire_get_ephemerals_request, { draw_text(c, prefixes) });
	else if (op == WIRE_OP_MULTI_READ)
		draw_multi_read(c, body);
	else if (op == WIRE_OP_PANDO_CHILDREN_PAGE)
		draw_page(c, body);
	else
		MAKE(body, wire_path_watch_request, { path, false });
	return op;
}

bool queries_draw(struct sim_client *c, struct client_op *ret, struct rt_buf *body)
{
	/* By the seed and not by a draw, so that all other runs are what they would be without them. */
	if (c->sim->seed % 4 != 3 || draw(c, 3) != 0)
		return false;
	/* The checks of the history assume open ACLs. */
	*ret = (struct client_op){ .is_read = recorder_is_on(c->sim) || draw(c, 4) != 0 };
	ret->op = ret->is_read ? draw_read(c, body) : draw_guarded_write(c, body);
	return true;
}

/* ---- replies ---- */

struct query {
	const struct mtree *tree;
	int64_t zxid;
	struct rt_reader request;
	struct rt_slice reply;
	struct rt_buf *out;
};

static int32_t look_up(const struct query *q, struct rt_slice path, int32_t rights)
{
	return mtree_get(q->tree, path, q->zxid) == NULL ? ZK_NO_NODE
	       : queries_deny(path, rights)              ? ZK_NO_AUTH
							 : ZK_OK;
}

/* The list that the reply has where the expected one goes on; an empty one if it has none. */
static struct rt_vec list_in_reply(const struct query *q)
{
	struct wire_get_children_response a;
	if (q->out->len >= q->reply.len)
		return (struct rt_vec){ 0 };
	struct rt_reader r = rt_reader_of(q->reply.p + q->out->len, q->reply.len - q->out->len);
	return wire_get_children_response_decode(&r, &a) == 0 ? a.children : (struct rt_vec){ 0 };
}

/* Appends the reply's list, or a null list, which no server sends. */
static void expect_list(struct query *q, bool is_right)
{
	MAKE(q->out, wire_get_children_response,
		{ is_right ? list_in_reply(q) : (struct rt_vec){ .count = -1 } });
}

static bool begins_with(struct rt_slice text, struct rt_slice prefix)
{
	return text.len >= prefix.len && rt_slice_eq(rt_slice_of(text.p, prefix.len), prefix);
}

static int32_t expect_acl(struct query *q)
{
	struct rt_slice path = rt_get_slice(&q->request);
	int32_t err = look_up(q, path, WIRE_PERM_READ | WIRE_PERM_ADMIN);
	if (err != ZK_OK)
		return err;
	struct make_list acl = acl_of(path);
	MAKE(q->out, wire_get_acl_response,
		{ make_vec(&acl), mtree_get(q->tree, path, q->zxid)->stat });
	rt_buf_done(&acl.bytes);
	return ZK_OK;
}

static int32_t expect_descendants(struct query *q)
{
	struct rt_slice path = rt_get_slice(&q->request);
	int32_t err = look_up(q, path, WIRE_PERM_READ);
	if (err != ZK_OK)
		return err;
	bool is_root = path.len == 1;
	int32_t count = is_root ? UNMODELLED_NODES : 0;
	uint32_t at = 0;
	for (const struct mtree_path *p; (p = rt_set_each(&q->tree->paths, &at)) != NULL;)
		count += p->name.len > path.len && begins_with(p->name, path) &&
			 (is_root || p->name.p[path.len] == '/') &&
			 mtree_get(q->tree, p->name, q->zxid) != NULL;
	MAKE(q->out, wire_get_all_children_number_response, { count });
	return ZK_OK;
}

/* Compares sums of hashes, which no order changes. */
static int32_t expect_ephemerals(struct query *q, int64_t session_id)
{
	struct rt_slice prefix = rt_get_slice(&q->request);
	uint64_t sum = 0;
	uint32_t at = 0;
	for (const struct mtree_path *p; (p = rt_set_each(&q->tree->paths, &at)) != NULL;) {
		const struct mtree_state *node = mtree_get(q->tree, p->name, q->zxid);
		if (node != NULL && node->stat.ephemeral_owner == session_id &&
			begins_with(p->name, prefix))
			sum += check_value(p->name);
	}
	for (struct rt_reader r = rt_reader_of_vec(list_in_reply(q)); rt_left(&r) > 0;)
		sum -= check_value(rt_get_slice(&r));
	expect_list(q, sum == 0);
	return ZK_OK;
}

static int32_t expect_multi_read(struct query *q)
{
	struct wire_multi_header h;
	struct wire_path_watch_request part;
	while (wire_multi_header_decode(&q->request, &h) == 0 && !h.done &&
		wire_path_watch_request_decode(&q->request, &part) == 0) {
		const struct mtree_state *node = mtree_get(q->tree, part.path, q->zxid);
		int32_t err = look_up(q, part.path, WIRE_PERM_READ);
		MAKE(q->out, wire_multi_header,
			{ .type = err == ZK_OK ? h.type : WIRE_OP_ERROR, .err = err });
		if (err != ZK_OK)
			MAKE(q->out, wire_error_response, { err });
		else if (h.type == WIRE_OP_GET_DATA)
			MAKE(q->out, wire_get_data_response, { node->data, node->stat });
		else
			expect_list(q,
				mtree_has_children(q->tree, part.path, q->zxid, list_in_reply(q)));
	}
	MAKE(q->out, wire_multi_header, { .type = -1, .done = true, .err = -1 });
	return ZK_OK;
}

int32_t queries_expect(const struct sim_client *c, int32_t op, struct rt_reader request,
	int64_t zxid, struct rt_slice reply, struct rt_buf *out)
{
	struct query q = { &c->sim->check.model.tree, zxid, request, reply, out };
	/* No Stat is marked: libpando asks only about the layers of settings, which never expire. */
	switch (op) {
	case WIRE_OP_GET_ACL:
		return expect_acl(&q);
	case WIRE_OP_GET_ALL_CHILDREN_NUMBER:
		return expect_descendants(&q);
	case WIRE_OP_GET_EPHEMERALS:
		return expect_ephemerals(&q, c->conn->tap.session_id);
	default:
		return expect_multi_read(&q);
	}
}
