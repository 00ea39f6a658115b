/* Answers to the shards' pages. */
#include "daemon/archive/archive_int.h"
#include "daemon/core/state/keys/keyspace.h"

#define PAGE_BYTES (256u << 10)
#define CHANGE_BYTES 256u /* counted for each besides its blocks, which bounds their number */

/* 0 for an empty page. */
static int64_t last_revision_of(const struct key_page *page)
{
	size_t count = page->changes.len / sizeof(struct key_change);
	return count > 0 ? key_changes_at(&page->changes, count - 1)->revision : 0;
}

/* A page that already has changes succeeds. The next page then starts here, and gets the refusal. */
static void refuse(struct key_page *page, enum key_page_status status, int64_t floor)
{
	page->status = page->changes.len > 0 ? KEY_PAGE_OK : status;
	page->floor = floor;
}

static struct rt_blob *block_of(struct key_page *page, const struct record *record,
	struct rt_slice encoded, int64_t values_until)
{
	struct rt_reader r = rt_reader_of(encoded.p, encoded.len);
	struct keys_pair pair = { 0 };
	if (encoded.p == NULL)
		return NULL;
	if (keys_pair_decode(&r, &pair) != 0 || pair.mod_revision > values_until)
		pair.value = rt_slice_str("");
	pair.key = record->keys.key;
	struct rt_blob *block = keyspace_block_new(&pair);
	page->change_bytes += keyspace_block_bytes(block);
	return block;
}

static void add_change(struct key_page *page, const struct record *r)
{
	struct key_change ch = { .revision = r->place.revision,
		.number = r->place.number,
		.readers = rt_blob_new(r->readers) };
	ch.before = block_of(page, r, r->before, page->old_values_until);
	ch.after = block_of(page, r, r->after, page->wants_new_values ? INT64_MAX : 0);
	rt_buf_put(&page->changes, &ch, sizeof ch);
	page->change_bytes += CHANGE_BYTES + r->readers.len;
}

static bool is_wanted(const struct key_page *page, const struct record *r)
{
	if (r->kind == ARCHIVE_KIND_MARK || key_place_precedes(r->place, page->next))
		return false;
	if (r->kind != ARCHIVE_KIND_CHANGE)
		return key_set_meets(r->keys, page->span);
	return !(r->after.p != NULL ? page->skips_puts : page->skips_deletes) &&
	       keyspace_span_has(page->span, r->keys.key);
}

/* False if the page ends before `end`. */
static bool read_segment(
	struct archive *a, size_t index, struct key_page *page, struct key_place end)
{
	struct rt_reader frames;
	if (!segment_read(a, index, &frames)) {
		refuse(page, KEY_PAGE_MISSED, revision_before(segment_end(a, index)));
		return false;
	}
	for (struct record r; record_next(&frames, &r) && key_place_precedes(r.place, end);) {
		if (!is_wanted(page, &r))
			continue;
		page->next = r.place;
		if (r.kind != ARCHIVE_KIND_CHANGE)
			refuse(page, KEY_PAGE_PRUNED, page->last_revision);
		if (r.kind != ARCHIVE_KIND_CHANGE || page->change_bytes >= PAGE_BYTES)
			return false;
		add_change(page, &r);
	}
	page->next = end;
	return true;
}

static struct key_place earlier(struct key_place a, struct key_place b)
{
	return key_place_precedes(a, b) ? a : b;
}

/* A page that goes beyond the head has overtaken a load. Its shard asks again. */
void archive_read(struct archive *a, struct key_page *page)
{
	const struct summary *s = &a->summary;
	struct key_place end = earlier((struct key_place){ page->last_revision + 1, 0 }, a->head);
	if (page->next.revision < 2) /* nothing happens at revision 1 */
		page->next = (struct key_place){ 2, 0 };
	if (page->next.revision > s->sketch_floor && key_place_precedes(page->next, s->sketched) &&
		sketch_last_change(&s->sketch, page->span) < page->next.revision)
		page->next = earlier(s->sketched, end); /* A3: the sketch ends at `sketched` */
	if (!key_place_precedes(page->next, end))
		return;
	if (key_place_precedes(page->next, archive_first(a))) {
		if (page->next.revision <= s->sketch_floor)
			a->asks_left = PEER_ASKS;
		refuse(page, page->next.revision > s->missed ? KEY_PAGE_PRUNED : KEY_PAGE_MISSED,
			revision_before(archive_first(a)));
		return;
	}
	size_t index = a->count - 1;
	while (key_place_precedes(page->next, a->segments[index].first))
		index--;
	/* Only the next change shows whether a revision that goes on in the next segment has more for this page. */
	while (read_segment(a, index, page, earlier(segment_end(a, index), end)) &&
		page->next.revision == last_revision_of(page))
		index++;
	page->is_cut = page->next.revision == last_revision_of(page);
}
