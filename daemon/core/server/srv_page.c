/* One page of a znode's children, in order. A page is made under one hold of the tree's lock, so it is as of one zxid.
 * Its cursor is a name: the server keeps nothing between pages. */
#include "daemon/core/server/srv_copies.h"
#include "daemon/core/server/srv_int.h"

#define FIXED_BYTES (3 * 4u + WIRE_STAT_BYTES) /* of a reply: three counts and the parent's Stat */

/* Data that the details leave out, at that offset. */
struct lent_data {
	size_t offset;
	const struct rt_blob *block;
};

struct page {
	struct srv *srv;
	struct srv_conn *conn;
	struct read_source *source;
	struct wire_children_page_request request;
	struct rt_name_range range;
	uint32_t limit; /* of children */

	/* In the tree, or else in the capture. */
	struct state_children *children;
	const struct znode *child;
	struct rt_reader captured_names;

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

/* False while the index is being built. */
static bool open_children(struct page *p, const struct node_image *parent)
{
	if (parent->node == NULL) {
		p->captured_names = rt_reader_of(parent->names.p, parent->names.len);
		p->children->count = p->source->capture->range_count;
		p->children->examined = 0;
		return true;
	}
	return state_children_open(p->source->view, parent->node, &p->range, p->limit, p->children);
}

static bool next_child(struct page *p, struct rt_slice *ret_name)
{
	if (p->source->capture != NULL) {
		*ret_name = rt_get_slice(&p->captured_names);
		return !p->captured_names.bad;
	}
	p->child = state_children_next(p->children);
	if (p->child != NULL)
		*ret_name = state_node_name(p->child);
	return p->child != NULL;
}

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
static bool may_read_child(struct page *p, struct rt_slice path, const struct node_image *child)
{
	struct access access = read_access(p->srv, p->conn, WIRE_PERM_READ, path);
	access.work_bytes = NULL; /* the page has a budget of its own */
	if (!access_report(p->srv, p->conn, access.roles, WIRE_PERM_READ, path))
		return false;
	if ((p->request.flags & PAGE_DETAIL_FLAGS) == WIRE_PAGE_FLAG_STAT &&
		!p->srv->config.exists_needs_read)
		return true;
	p->work_bytes += child->acl_entries.bytes;
	return access_decide(&access, WIRE_PERM_READ, child->acl);
}

static struct wire_child_detail detail_of(struct page *p, struct rt_slice name)
{
	struct node_image room;
	const struct node_image *child = &room;
	if (p->source->capture != NULL)
		child = read_next_node(p->source, name, &room);
	else
		state_image(p->source->view, p->child, &room);
	bool has_records = copies_is_directory(p->request.path);
	bool needs_path = p->srv->policy != NULL || p->srv->accounts != NULL || has_records;
	struct rt_slice path = needs_path ? child_path(p, name) : p->request.path;
	if (has_records) {
		struct copies copies = { p->srv, p->conn, p->source->view, 0 };
		child = copies_guard(&copies, path, child, &room);
		p->work_bytes += copies.work_bytes;
	}
	child = read_masked(p->srv, p->conn, path, child, &room);
	if (!may_read_child(p, path, child))
		return (struct wire_child_detail){ .err = ZK_NO_AUTH };
	struct wire_child_detail detail = { .stat = read_stat(p->conn, child) };
	if (p->request.flags & WIRE_PAGE_FLAG_DATA)
		detail.data = child->data;
	return detail;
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

/* False if the page has no space for the child. The first always fits. */
static bool add_child(struct page *p, struct rt_slice name)
{
	if ((uint32_t)p->count == p->limit)
		return false;
	bool detailed = (p->request.flags & PAGE_DETAIL_FLAGS) != 0;
	struct wire_child_detail detail = detailed ? detail_of(p, name)
						   : (struct wire_child_detail){ 0 };
	size_t name_bytes = rt_slice_size(name);
	size_t detail_bytes = detailed ? wire_child_detail_size(&detail) : 0;
	size_t bytes = p->names.len + p->details.len + p->lent_bytes + name_bytes + detail_bytes;
	if (p->count > 0 && (bytes > page_bounded(p->request.max_bytes, LIMIT_PAGE_BYTES) ||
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

/* Looks past a full page, so that the last page says that it is the last. A search by `contains` does not: its next
 * match may be thousands of names away, and a lock's contender seeks only its own node. */
static void collect(struct page *p)
{
	struct rt_slice name;
	uint32_t scan_limit = p->limit > LIMIT_PAGE_SCAN_CHILDREN
				      ? p->limit
				      : page_scan_limit(p->request.flags, &p->range);
	for (uint32_t scanned = 0; next_child(p, &name); scanned++) {
		if (scanned == scan_limit || p->work_bytes > LIMIT_PAGE_BYTES ||
			(p->range.contains.len > 0 && (uint32_t)p->count == p->limit))
			return;
		bool selected = rt_name_is_selected(&p->range, name);
		p->work_bytes += name.len;
		if (selected && !add_child(p, name))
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

static void answer(
	struct page *p, const struct wire_request_header *h, const struct node_image *parent)
{
	struct wire_children_page_response response = {
		.children = { p->names.p, (uint32_t)p->names.len, p->count },
		.stat = read_stat(p->conn, parent),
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
static int32_t accept_request(struct page *p, struct rt_reader *body, struct node_image *room,
	const struct node_image **ret_parent)
{
	struct wire_children_page_request *r = &p->request;
	int32_t err = page_decode(body, r, &p->range);
	if (err != ZK_OK)
		return err;
	struct access access = read_access(p->srv, p->conn, WIRE_PERM_READ, r->path);
	if (!access_report(p->srv, p->conn, access.roles, WIRE_PERM_READ, r->path))
		return ZK_NO_AUTH;
	const struct node_image *parent = read_next_node(p->source, r->path, room);
	parent = read_masked(p->srv, p->conn, r->path, parent, room);
	if (parent == NULL)
		return ZK_NO_NODE;
	if (!access_decide(&access, WIRE_PERM_READ, parent->acl))
		return ZK_NO_AUTH;
	p->limit = page_bounded(r->limit, children_bound(p));
	*ret_parent = parent;
	return ZK_OK;
}

void page_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	struct rt_reader *body, struct read_source *source)
{
	struct state_children children;
	struct page p = { .srv = s, .conn = c, .source = source, .children = &children };
	struct node_image room;
	const struct node_image *parent = NULL;
	int32_t err = accept_request(&p, body, &room, &parent);
	if (err != ZK_OK) {
		if (err == ZK_MARSHALLING_ERROR)
			request_note_undecodable(s, c, h->op);
		reply_error(s, c, h->xid, h->op, err);
		return;
	}
	c->awaits_index = !open_children(&p, parent);
	if (!c->awaits_index) {
		rt_buf_init(&p.names, SIZE_MAX);
		rt_buf_init(&p.details, SIZE_MAX);
		rt_buf_init(&p.loans, SIZE_MAX);
		rt_buf_init(&p.path, SIZE_MAX);
		collect(&p);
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
