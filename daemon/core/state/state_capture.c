/* One walk both prices a capture and takes it, so the two cannot disagree. */
#include "daemon/core/state/state_capture.h"

#include "daemon/base/minmax.h"
#include "daemon/core/state/state_int.h"
#include "daemon/core/state/state_pin.h"
#include "schema/runtime/rt_hash.h"

#define PAGE_FLAGS (PAGE_DETAIL_FLAGS | WIRE_PAGE_FLAG_BY_SEQUENCE | WIRE_PAGE_FLAG_REVERSE)
/* Adding a child to an index counts as copying so much. */
#define INDEXED_CHILD_BYTES UINT64_C(32)
/* A page costs the same in any directory, unless its index is dropped before apply, which then has to build it. */
#define PAGED_CHILDREN_MAX 131072u

struct listed {
	const struct znode *node;
	struct rt_slice names;
};

struct walk {
	const struct state *state;
	struct feed_batch *batch; /* NULL while it only prices */
	uint64_t max_bytes;
	bool has_failed;
	struct capture_cost cost;
	uint64_t lent_bytes;  /* of cost.shared_bytes: a reply does not copy large values */
	struct rt_set listed; /* of struct listed */

	/* Of the current request. */
	struct rt_buf nodes, names;
	int64_t range_count;
};

/* ---- Requests ---- */

bool multi_read_next(struct rt_reader *r, int32_t *ret_op, struct rt_slice *ret_path)
{
	struct wire_multi_header h;
	struct wire_path_watch_request request;
	if (wire_multi_header_decode(r, &h) != 0 || h.done)
		return false;
	if (op_def(h.type)->multi != OP_MULTI_AFTER_IF_OR_READ ||
		wire_path_watch_request_decode(r, &request) != 0 || request.path.p == NULL) {
		r->bad = true;
		return false;
	}
	*ret_op = h.type;
	*ret_path = request.path;
	return true;
}

int32_t page_decode(struct rt_reader *r, struct wire_children_page_request *ret,
	struct rt_name_range *ret_range)
{
	if (wire_children_page_request_decode(r, ret) != 0 || ret->path.p == NULL)
		return ZK_MARSHALLING_ERROR;
	if ((ret->flags & ~(uint32_t)PAGE_FLAGS) != 0 || ret->limit < 0 || ret->max_bytes < 0 ||
		ret->marks.bytes > WIRE_PAGE_MARKS_BYTES_MAX ||
		(ret->watch && ret->flags & WIRE_PAGE_FLAG_WATCH_FIRST))
		return ZK_BAD_ARGUMENTS;
	*ret_range = (struct rt_name_range){ .by_sequence = ret->flags & WIRE_PAGE_FLAG_BY_SEQUENCE,
		.reverse = ret->flags & WIRE_PAGE_FLAG_REVERSE,
		.after = ret->after,
		.prefix = ret->prefix,
		.contains = ret->contains,
		.marks = ret->marks };
	return ZK_OK;
}

bool state_can_capture(int32_t op)
{
	const struct op_def *def = op_def(op);
	return op == WIRE_OP_MULTI_READ ||
	       (def->route == OP_ROUTE_READ && (def->right & OP_RIGHT_READ) != 0);
}

/* ---- The walk ---- */

void state_image(const struct state *s, const struct znode *n, struct node_image *ret)
{
	const struct acl_list *acl = s->acls.lists[n->acl];
	ret->node = n;
	state_stat_of(s, n, &ret->stat);
	ret->ttl_ms = ttl_of(n);
	ret->descendants = ret->stat.children > 0 ? state_descendants(n) : 0;
	ret->data = znode_data(n);
	ret->acl = (struct access_acl){ rt_blob_slice(acl->bytes), acl->world_perms };
	ret->acl_entries = acl->entries;
	ret->names = (struct rt_slice){ 0 };
}

static bool spend(struct walk *w, uint64_t bytes)
{
	w->cost.copied_bytes += bytes;
	w->has_failed |= w->cost.copied_bytes > w->max_bytes;
	return !w->has_failed;
}

/* Returns NULL for a missing node, and while it only prices. */
static struct node_image *add_node(struct walk *w, const struct znode *n, bool with_data)
{
	struct node_image *image = NULL;
	w->cost.values += with_data;
	if (n != NULL && with_data) {
		uint64_t bytes = znode_block(n)->len;
		w->cost.shared_bytes += bytes;
		w->lent_bytes += bytes - min_u64(bytes, BLOCK_PINNABLE_BYTES);
	}
	if (!spend(w, sizeof *image) || w->batch == NULL)
		return NULL;
	if (n != NULL) {
		image = feed_calloc(w->batch, sizeof *image, _Alignof(struct node_image));
		state_image(w->state, n, image);
		image->node = NULL;
		feed_hold(w->batch, w->state->acls.lists[n->acl]->bytes);
		if (with_data)
			feed_hold(w->batch, znode_block(n));
		else
			image->data = (struct rt_slice){ 0 };
	}
	rt_buf_put(&w->nodes, &image, sizeof(struct node_image *));
	return image;
}

/* False if there is nothing to list. Only the price depends on max_children. */
static bool begin_names(struct walk *w, const struct znode *n, uint32_t max_children)
{
	const struct kids *kids = n != NULL ? znode_kids(n) : NULL;
	w->cost.listings++;
	w->has_failed |= w->batch == NULL && kids != NULL && kids->count > max_children;
	rt_buf_clear(&w->names);
	return kids != NULL && !w->has_failed;
}

static bool add_name(struct walk *w, const struct znode *child)
{
	struct rt_slice name = znode_name(child);
	if (spend(w, rt_slice_size(name)) && w->batch != NULL) {
		struct rt_writer out = rt_buf_writer(&w->names, rt_slice_size(name));
		rt_put_slice(&out, name);
	}
	return !w->has_failed;
}

static void end_names(struct walk *w, struct node_image *parent)
{
	if (parent != NULL && !w->has_failed)
		parent->names = feed_copy(w->batch, rt_slice_of(w->names.p, w->names.len));
}

static uint32_t hash_of_listed(const struct znode *n)
{
	return (uint32_t)rt_hash_u64((uint64_t)state_node_id(n), 0);
}

/* The threads of a service often list the same directory. False if no earlier request has. */
static bool share_names(struct walk *w, const struct znode *n, struct node_image *image)
{
	uint32_t hash = hash_of_listed(n), at;
	const struct listed *earlier = rt_set_first(&w->listed, hash, &at);
	while (earlier != NULL && earlier->node != n)
		earlier = rt_set_next(&w->listed, hash, &at);
	if (earlier == NULL)
		return false;
	image->names = earlier->names;
	w->cost.shared_bytes += earlier->names.len;
	return true;
}

static void remember_names(struct walk *w, const struct znode *n, const struct node_image *image)
{
	struct listed *listed = feed_calloc(w->batch, sizeof *listed, _Alignof(struct listed));
	*listed = (struct listed){ n, image->names };
	rt_set_add(&w->listed, hash_of_listed(n), listed);
}

static void walk_path(struct walk *w, int32_t op, struct rt_slice path)
{
	const struct znode *n = read_find(w->state, path);
	struct node_image *image = add_node(w, n, op == WIRE_OP_GET_DATA);
	w->cost.nodes++;
	if (n != NULL && op == WIRE_OP_GET_ACL)
		w->cost.shared_bytes += state_node_acl(w->state, n).bytes;
	if (op_def(op)->cost != OP_COST_CHILDREN || !begin_names(w, n, LIMIT_SLICE_CHILDREN) ||
		(image != NULL && share_names(w, n, image)))
		return;

	const struct znode *child = state_first_child(w->state, n);
	while (child != NULL && add_name(w, child))
		child = state_next_sibling(w->state, child);
	end_names(w, image);
	if (image != NULL)
		remember_names(w, n, image);
}

/* Goes at least as far as srv_page.c, which looks one child past the page. */
static void walk_range(
	struct walk *w, struct state_children *children, uint32_t flags, uint32_t limit)
{
	uint32_t scanned_max = page_scan_limit(flags, children->range);
	const struct znode *child;
	for (uint32_t scanned = 0, selected = 0;
		scanned <= scanned_max && selected <= limit &&
		(child = state_children_next(children)) != NULL && add_name(w, child);
		scanned++) {
		if (selected == limit && children->range->contains.len > 0)
			break;
		if (rt_name_is_selected(children->range, znode_name(child)) && selected++ < limit &&
			(flags & PAGE_DETAIL_FLAGS))
			(void)add_node(w, child, flags & WIRE_PAGE_FLAG_DATA);
	}
}

static void walk_page(struct walk *w, struct rt_reader *body)
{
	struct wire_children_page_request request;
	struct rt_name_range range;
	if (page_decode(body, &request, &range) != ZK_OK) {
		w->has_failed = true;
		return;
	}
	const struct znode *n = read_find(w->state, request.path);
	struct node_image *image = add_node(w, n, false);
	uint32_t limit = page_bounded(request.limit, LIMIT_PAGE_CHILDREN);
	w->cost.nodes += 1 + (request.flags & PAGE_DETAIL_FLAGS ? limit : 0);
	if (!begin_names(w, n, PAGED_CHILDREN_MAX))
		return;

	/* Only apply has the tree to itself, and can finish an index. */
	struct state_children children;
	while (!state_children_open(w->state, n, &range, limit, &children)) {
		w->has_failed |= w->batch == NULL;
		if (!spend(w, max_u64(children.examined, 1) * INDEXED_CHILD_BYTES))
			return;
	}
	w->range_count = children.count;
	walk_range(w, &children, request.flags, limit);
	end_names(w, image);
}

static void walk_request(struct walk *w, int32_t op, struct rt_slice body)
{
	struct rt_reader r = rt_reader_of(body.p, body.len);
	struct rt_slice path;
	if (op == WIRE_OP_PANDO_CHILDREN_PAGE) {
		walk_page(w, &r);
	} else if (op != WIRE_OP_MULTI_READ) {
		walk_path(w, op, rt_get_slice(&r));
	} else {
		while (!w->has_failed && multi_read_next(&r, &op, &path))
			walk_path(w, op, path);
	}
	w->has_failed |= r.bad;
}

bool state_capture_cost(const struct state *s, int32_t op, struct rt_slice body, uint64_t max_bytes,
	struct capture_cost *ret)
{
	ASSERT(state_can_capture(op));
	struct walk w = { .state = s, .max_bytes = max_bytes };
	walk_request(&w, op, body);
	*ret = w.cost;
	return !w.has_failed;
}

static struct capture *take_capture(struct walk *w, int32_t op, struct rt_slice body)
{
	rt_buf_clear(&w->nodes);
	w->range_count = 0;
	if (state_can_capture(op))
		walk_request(w, op, body);

	struct capture *capture =
		feed_calloc(w->batch, sizeof *capture + w->nodes.len, _Alignof(struct capture));
	capture->range_count = w->range_count;
	capture->count = (uint32_t)(w->nodes.len / sizeof(struct node_image *));
	memcpy(capture->nodes, w->nodes.p, w->nodes.len);
	return capture;
}

void state_capture(const struct state *s, struct rt_slice requests, struct feed_origin origin,
	struct feed_batch *fb)
{
	struct walk w = { .state = s, .batch = fb, .max_bytes = CAPTURE_BYTES_MAX };
	uint8_t storage[256];
	rt_buf_init(&w.nodes, SIZE_MAX);
	rt_buf_borrow(&w.nodes, storage, sizeof storage);
	rt_buf_init(&w.names, SIZE_MAX);
	rt_set_init(&w.listed);

	struct result *result = feed_result(fb, origin, RESULT_READS, s->zxid);
	const struct capture **end = &result->captures;
	for (struct rt_reader r = rt_reader_of(requests.p, requests.len);
		rt_left(&r) > 0 && !w.has_failed; result->number++) {
		int32_t op = rt_get_i32(&r);
		struct capture *capture = take_capture(&w, op, rt_get_slice(&r));
		ASSERT(!r.bad);
		*end = capture;
		end = &capture->next;
	}
	if (w.has_failed)
		result->captures = NULL;

	fb->captured_bytes += w.cost.copied_bytes + w.cost.shared_bytes - w.lent_bytes;
	fb->expanded_bytes += w.cost.copied_bytes;
	rt_buf_done(&w.nodes);
	rt_buf_done(&w.names);
	rt_set_done(&w.listed);
}
