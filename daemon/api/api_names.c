/* A page of names from a listing that is in no order, without sorting all of it. */
#include "daemon/api/api_int.h"

#include <stdlib.h>

static int compare(struct rt_slice a, struct rt_slice b)
{
	int order = memcmp(a.p, b.p, a.len < b.len ? a.len : b.len);
	return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

static int by_bytes(const void *a, const void *b)
{
	return compare(*(const struct rt_slice *)a, *(const struct rt_slice *)b);
}

static bool passes(struct rt_slice name, const struct name_filter *f)
{
	return (f->after.p == NULL || compare(name, f->after) > 0) &&
	       (f->prefix.len == 0 || (name.len >= f->prefix.len &&
					      memcmp(name.p, f->prefix.p, f->prefix.len) == 0)) &&
	       (f->contains.len == 0 ||
		       memmem(name.p, name.len, f->contains.p, f->contains.len) != NULL);
}

static struct rt_slice name_at(struct rt_vec listing, uint32_t offset)
{
	return rt_slice_of(listing.p + offset + 4, rt_load32(listing.p + offset));
}

static void keep_smallest(struct name_page *page, size_t limit)
{
	qsort(page->names, page->count, sizeof *page->names, by_bytes);
	page->count = page->count < limit ? page->count : limit;
}

struct name_page names_select(struct rt_vec listing, const struct name_filter *filter, size_t limit)
{
	ASSERT(limit > 0);
	uint32_t *offsets = rt_calloc((size_t)listing.count + 1, sizeof *offsets);
	size_t count = 0;
	for (uint32_t at = 0; at < listing.bytes; at += 4 + name_at(listing, at).len)
		if (passes(name_at(listing, at), filter))
			offsets[count++] = at;

	/* Listings tend to be sorted one way or the other. From their smaller end, most names cost one
	 * comparison. */
	bool backwards = count > 1 && compare(name_at(listing, offsets[0]),
					      name_at(listing, offsets[count - 1])) > 0;
	size_t room = count < 2 * limit ? count + 1 : 2 * limit;
	struct name_page page = { .names = rt_calloc(room, sizeof *page.names),
		.more = count > limit };
	struct rt_slice bound = { 0 };
	for (size_t i = 0; i < count; i++) {
		struct rt_slice name = name_at(listing, offsets[backwards ? count - 1 - i : i]);
		if (bound.p != NULL && compare(name, bound) > 0)
			continue;
		page.names[page.count++] = name;
		if (page.count == 2 * limit) {
			keep_smallest(&page, limit);
			bound = page.names[limit - 1];
		}
	}
	keep_smallest(&page, limit);
	rt_free(offsets);
	return page;
}
