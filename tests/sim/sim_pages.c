#include "tests/sim/sim_pages.h"

#include <stdio.h>
#include <stdlib.h>

#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/make.h"

#define DIGITS 10u /* of a sequence number */
#define PAGE_BYTES (1u << 20)
#define SEARCHED 64 /* names, by a search that watches its first match */

struct child {
	char key[DIGITS + 1 + MTREE_PATH_BYTES]; /* strcmp gives the ascending order */
	struct rt_slice name;
	const struct mtree_state *node;
};

static bool has_number(struct rt_slice name)
{
	uint32_t digits = 0;
	while (digits < name.len && (unsigned)(name.p[name.len - 1 - digits] - '0') < 10)
		digits++;
	return digits >= DIGITS;
}

/* Names without a number come after all others. */
static struct child child_named(struct rt_slice name, bool by_sequence)
{
	struct child c = { .name = name };
	const char *text = (const char *)name.p;
	snprintf(c.key, sizeof c.key, "%.10s%.*s",
		by_sequence && has_number(name) ? text + name.len - DIGITS : "~", (int)name.len,
		text);
	return c;
}

static int by_key(const void *a, const void *b)
{
	return strcmp(((const struct child *)a)->key, ((const struct child *)b)->key);
}

static bool has_mark(struct rt_slice name, struct rt_vec marks)
{
	struct rt_reader r = rt_reader_of_vec(marks);
	while (has_number(name) && rt_left(&r) > 0) {
		struct rt_slice mark = rt_get_slice(&r);
		bool excludes = mark.len > 0 && mark.p[0] == '/';
		mark = rt_slice_of(mark.p + excludes, mark.len - excludes);
		if (name.len >= mark.len + DIGITS &&
			rt_slice_eq(
				rt_slice_of(name.p + name.len - DIGITS - mark.len, mark.len), mark))
			return !excludes;
	}
	return marks.count <= 0;
}

static bool is_selected(const struct wire_children_page_request *q, const struct child *c)
{
	struct rt_slice name = c->name;
	if (q->after.len > 0) {
		struct child cursor = child_named(q->after, q->flags & WIRE_PAGE_FLAG_BY_SEQUENCE);
		if (q->flags & WIRE_PAGE_FLAG_REVERSE ? by_key(c, &cursor) >= 0
						      : by_key(c, &cursor) <= 0)
			return false;
	}
	if (q->prefix.len > 0 && memmem(name.p, name.len, q->prefix.p, q->prefix.len) != name.p)
		return false;
	if (q->contains.len > 0 && memmem(name.p, name.len, q->contains.p, q->contains.len) == NULL)
		return false;
	return has_mark(name, q->marks);
}

/* In ascending order, for rt_free. */
static struct child *select_children(const struct mtree *tree, int64_t zxid,
	const struct wire_children_page_request *q, int32_t *ret_count)
{
	int32_t all = mtree_get(tree, q->path, zxid)->stat.num_children, count = 0;
	struct rt_slice *paths = mtree_children(tree, q->path, zxid);
	struct child *children = rt_calloc((size_t)all + 1, sizeof *children);
	for (int32_t i = 0; i < all; i++) {
		uint32_t skip = q->path.len + 1;
		children[count] = child_named(rt_slice_of(paths[i].p + skip, paths[i].len - skip),
			q->flags & WIRE_PAGE_FLAG_BY_SEQUENCE);
		children[count].node = mtree_get(tree, paths[i], zxid);
		count += is_selected(q, &children[count]);
	}
	rt_free(paths);
	qsort(children, (size_t)count, sizeof *children, by_key);
	*ret_count = count;
	return children;
}

static bool may_scan(const struct wire_children_page_request *q)
{
	return q->marks.count > 0 || q->contains.len > 0 ||
	       (q->prefix.len > 0 && q->flags & WIRE_PAGE_FLAG_BY_SEQUENCE);
}

static int32_t count_up_to(const struct mtree *tree, int64_t zxid,
	struct wire_children_page_request q, struct rt_slice cursor)
{
	int32_t all, beyond;
	rt_free(select_children(tree, zxid, &q, &all));
	q.after = cursor;
	rt_free(select_children(tree, zxid, &q, &beyond));
	return all - beyond;
}

/* Whether a search may end at this cursor with nothing: it has passed enough names, and no match. */
static bool may_give_up(const struct mtree *tree, int64_t zxid,
	const struct wire_children_page_request *q, struct rt_slice cursor)
{
	if (cursor.len == 0 || q->contains.len == 0 || !(q->flags & WIRE_PAGE_FLAG_WATCH_FIRST))
		return false;
	struct wire_children_page_request any = *q;
	any.contains = (struct rt_slice){ 0 };
	return count_up_to(tree, zxid, any, cursor) >= SEARCHED &&
	       count_up_to(tree, zxid, *q, cursor) == 0;
}

static struct wire_stat stat_of(const struct mtree_state *node, bool marked)
{
	return marked ? mtree_marked_stat(node) : node->stat;
}

void pages_expect(const struct mtree *tree, int64_t zxid,
	const struct wire_children_page_request *q, const struct wire_children_page_response *told,
	bool marked, struct rt_buf *out)
{
	struct wire_children_page_response a = { .stat = stat_of(
							 mtree_get(tree, q->path, zxid), marked) };
	if (may_give_up(tree, zxid, q, told->next)) {
		a.next = told->next;
		a.remaining = -1;
		MAKE(out, wire_children_page_response, a);
		return;
	}
	bool uncounted = told->remaining < 0;
	ASSERT(q->max_bytes == 0 || q->limit == 1); /* a page has one child at least */
	bool detailed = q->flags &
			(WIRE_PAGE_FLAG_STAT | WIRE_PAGE_FLAG_DATA | WIRE_PAGE_FLAG_WATCH_FIRST);
	int32_t selected;
	struct child *children = select_children(tree, zxid, q, &selected);
	int32_t count = q->limit > 0 && q->limit < selected ? q->limit : selected;
	bool goes_on = count < selected || (uncounted && q->contains.len > 0 && count == q->limit);
	struct rt_buf names, details;
	rt_buf_init(&names, PAGE_BYTES);
	rt_buf_init(&details, PAGE_BYTES);
	for (int32_t i = 0; i < count; i++) {
		const struct child *c =
			&children[q->flags & WIRE_PAGE_FLAG_REVERSE ? selected - 1 - i : i];
		struct wire_child_detail detail = { .stat = stat_of(c->node, marked) };
		if (q->flags & WIRE_PAGE_FLAG_DATA)
			detail.data = c->node->data;
		MAKE(&names, wire_create_response, { c->name }); /* one string */
		if (detailed)
			MAKE(&details, wire_child_detail, detail);
		if (goes_on)
			a.next = c->name;
	}
	a.children = (struct rt_vec){ names.p, (uint32_t)names.len, count };
	a.details = (struct rt_vec){ details.p, (uint32_t)details.len, detailed ? count : 0 };
	a.remaining = goes_on && uncounted && may_scan(q) ? -1 : selected - count;
	MAKE(out, wire_children_page_response, a);
	rt_buf_done(&names);
	rt_buf_done(&details);
	rt_free(children);
}
