/* One page of a znode's children, in order. A page is made under one hold of the tree's lock, so it is as of one zxid.
 * Its cursor is a name: the server keeps nothing between pages. */
#include "daemon/core/server/srv_int.h"

#define DETAIL_FLAGS (WIRE_PAGE_FLAG_STAT | WIRE_PAGE_FLAG_DATA | WIRE_PAGE_FLAG_WATCH_FIRST)
#define ALL_FLAGS (DETAIL_FLAGS | WIRE_PAGE_FLAG_BY_SEQUENCE | WIRE_PAGE_FLAG_REVERSE)
#define FIXED_BYTES (3 * 4u + WIRE_STAT_BYTES) /* of a reply: three counts and the parent's Stat */

/* Data that the details leave out, at that offset. */
struct lent_data {
	size_t offset;
	const struct rt_blob *block;
};

struct page {
	struct srv *srv;
	struct srv_conn *conn;
	const struct state *view;
	struct wire_children_page_request request;
	struct rt_name_range range;
	uint32_t limit; /* of children */

	int32_t count;
	struct rt_buf names;   /* encoded */
	struct rt_buf details; /* encoded */
	struct rt_buf loans;   /* of struct lent_data */
	size_t lent_bytes;
	struct rt_slice next;
	int32_t remaining;
	struct rt_slice watched; /* the name of the child to be watched, if any */
	struct rt_buf path;      /* scratch */
	size_t work_bytes;       /* of the names, paths and ACLs that were looked at */
};

static struct rt_slice child_path(struct page *p, struct rt_slice name)
{
	rt_buf_clear(&p->path);
	if (p->request.path.len > 1)
		rt_buf_slice(&p->path, p->request.path);
	rt_buf_char(&p->path, '/');
	rt_buf_slice(&p->path, name);
	p->work_bytes += p->path.len;
	return rt_slice_of(p->path.p, p->path.len);
}

/* The Stat alone follows the rules of exists; data and a watch follow those of getData. */
static bool may_read_child(struct page *p, const struct znode *child)
{
	bool needs_path = p->srv->policy != NULL || p->srv->accounts != NULL;
	struct rt_slice path = needs_path ? child_path(p, state_node_name(child)) : p->request.path;
	struct access access = conn_access(p->srv, p->conn, WIRE_PERM_READ, path);
	access.work_bytes = NULL; /* the page has a budget of its own */
	if (!access_report(p->srv, p->conn, access.roles, WIRE_PERM_READ, path))
		return false;
	if ((p->request.flags & DETAIL_FLAGS) == WIRE_PAGE_FLAG_STAT &&
		!p->srv->config.exists_needs_read)
		return true;
	p->work_bytes += state_node_acl(p->view, child).bytes;
	return access_decide(&access, WIRE_PERM_READ, state_acl(p->view, child));
}

static struct wire_child_detail detail_of(struct page *p, const struct znode *child)
{
	if (!may_read_child(p, child))
		return (struct wire_child_detail){ .err = ZK_NO_AUTH };
	struct wire_child_detail detail = { .stat = read_stat(p->conn, p->view, child) };
	if (p->request.flags & WIRE_PAGE_FLAG_DATA)
		detail.data = state_node_data(child);
	return detail;
}

/* What the client asks for within the server's bound; 0 asks for the bound. */
static size_t bounded(int32_t asked, size_t bound)
{
	return asked > 0 && (size_t)asked < bound ? (size_t)asked : bound;
}

/* The HTTP API may ask for more, so that one of its listings is as of one zxid too. */
static uint32_t children_bound(const struct page *p)
{
	bool larger = p->conn->internal && p->request.limit > 0;
	return larger ? LIMIT_INTERNAL_PAGE_CHILDREN : LIMIT_PAGE_CHILDREN;
}

static void add_detail(struct page *p, struct wire_child_detail detail)
{
	size_t lent = reply_lent_bytes(p->conn, 0, detail.data);
	detail.data.len -= (uint32_t)lent;
	RT_APPEND(&p->details, wire_child_detail, &detail);
	if (lent == 0)
		return;
	struct lent_data loan = { p->details.len - WIRE_STAT_BYTES, state_data_block(detail.data) };
	rt_buf_put(&p->loans, &loan, sizeof loan);
	p->lent_bytes += lent;
}

/* False if the page has no room for the child. The first always fits. */
static bool add_child(struct page *p, const struct znode *child)
{
	if ((uint32_t)p->count == p->limit)
		return false;
	struct rt_slice name = state_node_name(child);
	bool detailed = (p->request.flags & DETAIL_FLAGS) != 0;
	struct wire_child_detail detail = detailed ? detail_of(p, child)
						   : (struct wire_child_detail){ 0 };
	size_t name_bytes = rt_slice_size(name);
	size_t detail_bytes = detailed ? wire_child_detail_size(&detail) : 0;
	size_t bytes = p->names.len + p->details.len + p->lent_bytes + name_bytes + detail_bytes;
	if (p->count > 0 && (bytes > bounded(p->request.max_bytes, LIMIT_PAGE_BYTES) ||
				    FIXED_BYTES + bytes + name_bytes > p->srv->config.reply_bytes))
		return false;

	struct rt_writer w = rt_buf_writer(&p->names, name_bytes);
	rt_put_slice(&w, name);
	if (detailed)
		add_detail(p, detail);
	if (p->count++ == 0 && p->request.flags & WIRE_PAGE_FLAG_WATCH_FIRST && detail.err == ZK_OK)
		p->watched = name;
	return true;
}

/* Looks past a full page, so that the last page says that it is the last. */
static void collect(struct page *p, struct state_children *children)
{
	const struct znode *child;
	uint32_t scan_limit = p->limit > LIMIT_PAGE_SCAN_CHILDREN ? p->limit
								  : LIMIT_PAGE_SCAN_CHILDREN;
	for (uint32_t scanned = 0; (child = state_children_next(children)) != NULL; scanned++) {
		if (scanned == scan_limit || p->work_bytes > LIMIT_PAGE_BYTES)
			return;
		struct rt_slice name = state_node_name(child);
		bool selected = rt_name_is_selected(&p->range, name);
		p->work_bytes += name.len;
		if (selected && !add_child(p, child))
			return;
		if (selected || p->count == 0)
			p->next = name;
	}
	p->next = (struct rt_slice){ 0 };
}

/* False if the connection may have no more watches. */
static bool add_watch(struct page *p)
{
	ASSERT(!p->request.watch || p->watched.p == NULL); /* a request has one watch */
	if (p->request.watch)
		return watch_add(p->srv, p->conn, WATCH_CHILD, p->request.path, 0);
	return p->watched.p == NULL ||
	       watch_add(p->srv, p->conn, WATCH_DATA, child_path(p, p->watched), 0);
}

static void answer(struct page *p, const struct wire_request_header *h, const struct znode *parent)
{
	struct wire_children_page_response response = {
		.children = { p->names.p, (uint32_t)p->names.len, p->count },
		.stat = read_stat(p->conn, p->view, parent),
		.details = { p->details.p, (uint32_t)p->details.len,
			p->details.len > 0 ? p->count : 0 },
		.next = p->next,
		.remaining = p->next.p != NULL ? p->remaining : 0,
	};
	size_t bytes = wire_children_page_response_size(&response);
	if (bytes + p->lent_bytes > p->srv->config.reply_bytes) {
		reply_too_long(p->srv, p->conn, h, bytes + p->lent_bytes);
		return;
	}
	if (!conn_admit_lending(p->srv, p->conn, bytes, p->lent_bytes))
		return;
	if (!add_watch(p)) {
		reply_error(p->srv, p->conn, h->xid, h->op, ZK_SYSTEM_ERROR);
		return;
	}

	struct rt_writer w = reply_begin(p->srv, p->conn, h->xid, p->srv->zxid, ZK_OK, bytes);
	if (w.full)
		return; /* the connection has been closed */
	uint8_t *details = w.p + rt_vec_size(response.children) + WIRE_STAT_BYTES + 4;
	wire_children_page_response_encode(&w, &response);
	const struct lent_data *loans = (const void *)p->loans.p;
	for (size_t i = 0; i < p->loans.len / sizeof *loans; i++)
		reply_lend(p->srv, p->conn, details + loans[i].offset, loans[i].block);
}

/* Decodes and checks the request. Returns an error code, or ZK_OK and the parent. */
static int32_t accept_request(
	struct page *p, struct rt_reader *body, const struct znode **ret_parent)
{
	struct wire_children_page_request *r = &p->request;
	if (wire_children_page_request_decode(body, r) != 0 || r->path.p == NULL)
		return ZK_MARSHALLING_ERROR;
	if ((r->flags & ~(uint32_t)ALL_FLAGS) != 0 || r->limit < 0 || r->max_bytes < 0 ||
		r->marks.bytes > WIRE_PAGE_MARKS_BYTES_MAX ||
		(r->watch && r->flags & WIRE_PAGE_FLAG_WATCH_FIRST))
		return ZK_BAD_ARGUMENTS;
	struct access access = conn_access(p->srv, p->conn, WIRE_PERM_READ, r->path);
	if (!access_report(p->srv, p->conn, access.roles, WIRE_PERM_READ, r->path))
		return ZK_NO_AUTH;
	const struct znode *parent = read_find(p->view, r->path);
	if (parent == NULL)
		return ZK_NO_NODE;
	if (!access_decide(&access, WIRE_PERM_READ, state_acl(p->view, parent)))
		return ZK_NO_AUTH;
	p->range = (struct rt_name_range){ .by_sequence = r->flags & WIRE_PAGE_FLAG_BY_SEQUENCE,
		.reverse = r->flags & WIRE_PAGE_FLAG_REVERSE,
		.after = r->after,
		.prefix = r->prefix,
		.contains = r->contains,
		.marks = r->marks };
	p->limit = (uint32_t)bounded(r->limit, children_bound(p));
	*ret_parent = parent;
	return ZK_OK;
}

void page_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body, const struct state *view)
{
	ASSERT(state_zxid(view) == s->zxid);
	struct page p = { .srv = s, .conn = c, .view = view };
	const struct znode *parent = NULL;
	int32_t err = accept_request(&p, body, &parent);
	if (err != ZK_OK) {
		if (err == ZK_MARSHALLING_ERROR)
			request_note_undecodable(s, c, h->op);
		reply_error(s, c, h->xid, h->op, err);
		return;
	}
	struct state_children children;
	c->awaits_index = !state_children_open(view, parent, &p.range, p.limit, &children);
	if (!c->awaits_index) {
		rt_buf_init(&p.names, SIZE_MAX);
		rt_buf_init(&p.details, SIZE_MAX);
		rt_buf_init(&p.loans, SIZE_MAX);
		rt_buf_init(&p.path, SIZE_MAX);
		collect(&p, &children);
		ASSERT((uint32_t)p.count <= p.limit);
		ASSERT(children.count < 0 || children.count >= p.count);
		p.remaining = children.count >= 0 ? (int32_t)(children.count - p.count) : -1;
		answer(&p, h, parent);
		rt_buf_done(&p.names);
		rt_buf_done(&p.details);
		rt_buf_done(&p.loans);
		rt_buf_done(&p.path);
	}
	s->stats.children_examined += children.examined;
	s->turn_reads += children.examined;
	s->turn_bytes += p.work_bytes;
}
