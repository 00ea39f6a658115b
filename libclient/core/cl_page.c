/* Pages of children. The request begins like a getChildren2, so a server without PANDO_PAGES is sent just that
 * beginning, and the page is cut from its answer here. The choice is made again each time the request is sent. */
#include <stdlib.h>
#include <string.h>

#include "libclient/core/cl_int.h"
#include "schema/runtime/rt_names.h"

#define DETAIL_FLAGS (WIRE_PAGE_FLAG_STAT | WIRE_PAGE_FLAG_DATA | WIRE_PAGE_FLAG_WATCH_FIRST)
#define ALL_FLAGS (DETAIL_FLAGS | WIRE_PAGE_FLAG_BY_SEQUENCE | WIRE_PAGE_FLAG_REVERSE)

_Static_assert((int)PANDO_PAGE_BY_SEQUENCE == (int)WIRE_PAGE_FLAG_BY_SEQUENCE &&
		       (int)PANDO_PAGE_REVERSE == (int)WIRE_PAGE_FLAG_REVERSE &&
		       (int)PANDO_PAGE_STAT == (int)WIRE_PAGE_FLAG_STAT &&
		       (int)PANDO_PAGE_DATA == (int)WIRE_PAGE_FLAG_DATA &&
		       (int)PANDO_PAGE_WATCH_FIRST == (int)WIRE_PAGE_FLAG_WATCH_FIRST,
	"the flags go on the wire unchanged");

/* --- the request */

static struct rt_slice optional_text(const char *text)
{
	return text != NULL ? rt_slice_str(text) : (struct rt_slice){ 0 };
}

/* Encodes the marks into room. False if there are more than a server accepts. */
static bool encode_marks(
	const char *const *marks, uint8_t room[WIRE_PAGE_MARKS_BYTES_MAX], struct rt_vec *ret)
{
	struct rt_writer w = rt_writer_of(room, WIRE_PAGE_MARKS_BYTES_MAX);
	int32_t count = 0;
	for (; marks != NULL && marks[count] != NULL && !w.full; count++)
		rt_put_slice(&w, rt_slice_str(marks[count]));
	*ret = (struct rt_vec){ room, (uint32_t)(w.p - room), count };
	return !w.full;
}

/* A few names, or one child that the caller expects to be small. */
static bool is_small(const struct pando_page *page)
{
	enum { NAMES_MAX = 8, BYTES_MAX = 4096 };
	if (page->flags & PANDO_PAGE_DATA)
		return page->limit == 1 && page->max_bytes > 0 && page->max_bytes <= BYTES_MAX;
	return page->limit > 0 && page->limit <= NAMES_MAX;
}

int cl_make_page(const struct cl_config *config, const char *path, const struct pando_page *page,
	struct pando_watch *watch, struct cl_request **ret)
{
	static const struct pando_page everything;
	page = page != NULL ? page : &everything;
	bool watch_first = page->flags & PANDO_PAGE_WATCH_FIRST;
	uint8_t marks[WIRE_PAGE_MARKS_BYTES_MAX];
	struct wire_children_page_request body = {
		.flags = page->flags,
		.limit = page->limit,
		.max_bytes = page->max_bytes < INT32_MAX ? (int32_t)page->max_bytes : INT32_MAX,
		.after = optional_text(page->after),
		.prefix = optional_text(page->prefix),
		.contains = optional_text(page->contains),
	};
	if (page->limit < 0 || (page->flags & ~(unsigned)ALL_FLAGS) != 0 ||
		(watch_first && watch == NULL) || !encode_marks(page->marks, marks, &body.marks))
		return PANDO_INVALID;

	struct temp t;
	struct rt_writer w;
	struct cl_request *r = NULL;
	int err = path_get(&t, config, path, &body.path);
	if (err == 0)
		err = request_new(config, WIRE_OP_GET_CHILDREN2,
			wire_children_page_request_size(&body), &r, &w);
	if (err == 0) {
		wire_children_page_request_encode(&w, &body);
		r->page_len = r->body_len;
		r->flags |= is_small(page) ? REQUEST_SMALL_PAGE : 0;
		if (watch_first) {
			watch_ref(watch); /* the reply gives the watch its path */
			r->watch = watch;
			r->watch_kind = WATCH_DATA;
		} else {
			err = request_add_watch(r, watch, WATCH_CHILDREN, body.path);
		}
	}
	temp_done(&t);
	if (err == 0)
		*ret = r;
	else if (r != NULL)
		cl_request_free(r);
	return err;
}

static struct wire_children_page_request query_of(const struct cl_request *r)
{
	struct wire_children_page_request query;
	struct rt_reader body = rt_reader_of(r->frame + FRAME_ROOM, r->page_len);
	int err = wire_children_page_request_decode(&body, &query);
	ASSERT(err == 0);
	return query;
}

void page_prepare(const struct cl *cl, struct cl_request *r)
{
	struct wire_path_watch_request head = {
		.path = query_of(r).path,
		.watch = r->watch_kind == WATCH_CHILDREN && !watch_is_covered(r),
	};
	uint32_t head_len = (uint32_t)wire_path_watch_request_size(&head);
	bool native = cl->features & PANDO_PAGES;
	ASSERT(head_len <= r->page_len); /* the request begins like a getChildren2 */
	r->frame[FRAME_ROOM + head_len - 1] = head.watch;
	r->op = native ? WIRE_OP_PANDO_CHILDREN_PAGE : WIRE_OP_GET_CHILDREN2;
	r->body_len = native ? r->page_len : head_len;
}

/* --- the answer */

/* A page while it is decoded. Its texts stay in the received frame. */
struct page {
	struct wire_children_page_request query;
	struct wire_children_page_response answer;
	struct rt_name_key *keys;
	size_t count;

	const char **names;
	struct pando_reply *parts;
	struct pando_stat *stats; /* of the parts */
};

static int compare_keys(const void *a, const void *b) { return rt_name_key_compare(a, b); }
static int compare_keys_reversed(const void *a, const void *b) { return rt_name_key_compare(b, a); }

/* Does the server's work on a complete listing. */
static void select_page(struct page *p)
{
	const struct wire_children_page_request *q = &p->query;
	struct rt_name_range range = { .by_sequence = q->flags & WIRE_PAGE_FLAG_BY_SEQUENCE,
		.reverse = q->flags & WIRE_PAGE_FLAG_REVERSE,
		.after = q->after,
		.prefix = q->prefix,
		.contains = q->contains,
		.marks = q->marks };
	size_t selected = 0;
	for (size_t i = 0; i < p->count; i++)
		if (rt_name_is_selected(&range, p->keys[i].name))
			p->keys[selected++] = rt_name_key_of(p->keys[i].name, range.by_sequence);
	qsort(p->keys, selected, sizeof *p->keys,
		range.reverse ? compare_keys_reversed : compare_keys);

	size_t limit = q->limit > 0 ? (size_t)q->limit : SIZE_MAX;
	size_t max_bytes = q->max_bytes > 0 ? (size_t)q->max_bytes : SIZE_MAX;
	size_t bytes = 0;
	for (p->count = 0; p->count < selected && p->count < limit; p->count++) {
		bytes += rt_slice_size(p->keys[p->count].name);
		if (bytes > max_bytes && p->count > 0)
			break;
	}
	ASSERT(p->count > 0 || selected == 0); /* every page advances */
	p->answer.remaining = (int32_t)(selected - p->count);
	if (p->count < selected)
		p->answer.next = p->keys[p->count - 1].name;
}

static int decode_names(struct page *p, bool native, struct rt_reader *body)
{
	struct wire_get_children2_response listing;
	if (native ? wire_children_page_response_decode(body, &p->answer) != 0
		   : wire_get_children2_response_decode(body, &listing) != 0)
		return PANDO_BAD_ANSWER;
	if (!native)
		p->answer = (struct wire_children_page_response){ .children = listing.children,
			.stat = listing.stat };

	p->count = p->answer.children.count > 0 ? (size_t)p->answer.children.count : 0;
	p->keys = cl_alloc((p->count + 1) * sizeof *p->keys);
	if (p->keys == NULL)
		return PANDO_NO_MEMORY;
	struct rt_reader names = rt_reader_of_vec(p->answer.children);
	for (size_t i = 0; i < p->count; i++) {
		p->keys[i] = (struct rt_name_key){ .name = rt_get_slice(&names) };
		if (p->keys[i].name.len == 0)
			return PANDO_BAD_ANSWER;
	}
	if (!native)
		select_page(p);
	p->names = cl_alloc0((p->count + 1) * sizeof *p->names);
	return p->names != NULL ? 0 : PANDO_NO_MEMORY;
}

static int decode_parts(const struct cl *cl, struct page *p, bool native, int64_t zxid)
{
	if (native && (size_t)p->answer.details.count != p->count)
		return PANDO_BAD_ANSWER;
	p->parts = cl_alloc((p->count + 1) * sizeof *p->parts);
	p->stats = cl_alloc((native ? p->count + 1 : 1) * sizeof *p->stats);
	if (p->parts == NULL || p->stats == NULL)
		return PANDO_NO_MEMORY;
	struct rt_reader details = rt_reader_of_vec(p->answer.details);
	for (size_t i = 0; i < p->count; i++) {
		struct wire_child_detail detail = { .err = PANDO_UNIMPLEMENTED };
		if (native && wire_child_detail_decode(&details, &detail) != 0)
			return PANDO_BAD_ANSWER;
		p->parts[i] = (struct pando_reply){ .result = detail.err, .zxid = zxid };
		if (detail.err != PANDO_OK)
			continue;
		reply_stat(cl, &detail.stat, &p->stats[i]);
		p->parts[i].stat = &p->stats[i];
		p->parts[i].data = detail.data.p;
		p->parts[i].data_len = detail.data.len;
	}
	return 0;
}

/* Binds the request's watch to the child that the server has watched. */
static int watch_first_child(struct cl *cl, struct cl_request *r, const struct page *p)
{
	ASSERT(p->count > 0 && r->own_spot == NULL);
	struct rt_slice parent = p->query.path, name = p->keys[0].name;
	size_t parent_len = parent.len > 1 ? parent.len : 0;
	struct temp t;
	uint8_t *path = temp_get(&t, parent_len + 1 + name.len);
	if (path == NULL)
		return PANDO_NO_MEMORY;
	memcpy(path, parent.p, parent_len);
	path[parent_len] = '/';
	memcpy(path + parent_len + 1, name.p, name.len);
	r->own_spot = spot_new(rt_slice_of(path, parent_len + 1 + name.len), false);
	temp_done(&t);
	return r->own_spot != NULL && watch_begin(cl, r) ? 0 : PANDO_NO_MEMORY;
}

/* Overwrites the byte after a text in the frame, so everything must have been decoded. */
static const char *terminate(uint8_t *frame, const void *text, size_t len)
{
	if (text != NULL)
		frame[(size_t)((const uint8_t *)text - frame) + len] = 0;
	return text;
}

static void fill_reply(struct page *p, uint8_t *frame, struct pando_reply *reply)
{
	for (size_t i = 0; i < p->count; i++) {
		p->names[i] = terminate(frame, p->keys[i].name.p, p->keys[i].name.len);
		if (p->parts != NULL)
			terminate(frame, p->parts[i].data, p->parts[i].data_len);
	}
	reply->path = terminate(frame, p->answer.next.p, p->answer.next.len);
	reply->number = p->answer.remaining;
	reply->names = p->names;
	reply->names_count = p->count;
	reply->parts = p->parts;
	reply->parts_count = p->parts != NULL ? p->count : 0;
}

void page_reply(struct cl *cl, struct cl_request *r, int64_t zxid, uint8_t *body, size_t len)
{
	bool native = r->op == WIRE_OP_PANDO_CHILDREN_PAGE;
	struct page p = { .query = query_of(r) };
	struct rt_reader reader = rt_reader_of(body, len);
	int err = decode_names(&p, native, &reader);
	if (err == 0 && p.query.flags & DETAIL_FLAGS)
		err = decode_parts(cl, &p, native, zxid);
	if (err == 0 && p.query.flags & WIRE_PAGE_FLAG_WATCH_FIRST && p.count > 0 &&
		p.parts[0].result == PANDO_OK && !(r->flags & REQUEST_ANSWERED))
		err = watch_first_child(cl, r, &p);

	struct pando_stat stat;
	struct pando_reply reply = { .result = err, .zxid = zxid };
	uint8_t next_frame = body[len];
	if (err == 0) {
		reply_stat(cl, &p.answer.stat, &stat);
		reply.stat = &stat;
		fill_reply(&p, body, &reply);
	}
	request_reply(cl, r, &reply);
	body[len] = next_frame;
	cl_release(p.keys);
	cl_release((void *)p.names);
	cl_release(p.parts);
	cl_release(p.stats);
}
