/* A span as it was at revision R consists of two parts that have no key in common:
 *
 *   - the keys in the tree whose mod_revision is at most R, and
 *   - the blocks with such a mod_revision that changes after R have replaced or deleted.
 *
 * In each pass the scan first reads the changes that it has not seen, and keeps the blocks of the
 * second part in a heap. Then it merges the two. So its cost depends on the changes since R and on
 * the pairs that are taken, but not on the size of the keyspace.
 *
 * Changes that have left the key history come from the archive, a page at a time. */
#include "daemon/core/server/keys/srv_keys_int.h"

#define HEAP_STEPS 3 /* for the comparisons of one push or pop */
#define SEEK_STEPS 8 /* likewise, of a search in the index */

typedef struct rt_blob *block_ref;

void revision_scan_begin(struct revision_scan *scan, struct keys_span span, int64_t revision,
	bool descending, bool wants_pairs)
{
	revision_scan_done(scan);
	*scan = (struct revision_scan){ .span = span,
		.descending = descending,
		.wants_pairs = wants_pairs,
		.revision = revision,
		.next_change = { revision + 1, 0 } };
	rt_buf_init(&scan->replaced, SIZE_MAX);
	rt_buf_init(&scan->last_key, SIZE_MAX);
}

static bool key_precedes(const struct revision_scan *scan, struct rt_slice a, struct rt_slice b)
{
	int order = keyspace_key_order(a, b);
	return scan->descending ? order > 0 : order < 0;
}

static bool precedes(
	const struct revision_scan *scan, const struct rt_blob *a, const struct rt_blob *b)
{
	return key_precedes(scan, keyspace_key(a), keyspace_key(b));
}

/* ---- the heap ---- */

static block_ref *heap_of(const struct revision_scan *scan) { return (void *)scan->replaced.p; }

static size_t heap_count(const struct revision_scan *scan)
{
	return scan->replaced.len / sizeof(block_ref);
}

static void heap_push(struct revision_scan *scan, block_ref block)
{
	size_t at = heap_count(scan);
	(void)rt_buf_grow(&scan->replaced, sizeof(block_ref));
	block_ref *heap = heap_of(scan);
	for (; at > 0 && precedes(scan, block, heap[(at - 1) / 2]); at = (at - 1) / 2)
		heap[at] = heap[(at - 1) / 2];
	heap[at] = block;
}

static block_ref heap_pop(struct revision_scan *scan)
{
	scan->replaced.len -= sizeof(block_ref);
	size_t count = heap_count(scan), at = 0;
	block_ref *heap = heap_of(scan), first = heap[0], last = heap[count];
	for (size_t child = 1; child < count; child = 2 * at + 1) {
		child += child + 1 < count && precedes(scan, heap[child + 1], heap[child]);
		if (!precedes(scan, heap[child], last))
			break;
		heap[at] = heap[child];
		at = child;
	}
	heap[at] = last;
	return first;
}

static void heap_done(struct revision_scan *scan)
{
	for (size_t i = 0; i < heap_count(scan); i++)
		rt_blob_unref(heap_of(scan)[i]);
	rt_buf_done(&scan->replaced);
}

void revision_scan_done(struct revision_scan *scan)
{
	heap_done(scan);
	rt_blob_unref(scan->popped);
	scan->popped = NULL;
	rt_buf_done(&scan->last_key);
}

/* ---- the changes since the revision ---- */

static struct rt_slice last_key_of(const struct revision_scan *scan)
{
	return rt_slice_of(scan->last_key.p, scan->last_key.len);
}

/* KEY_FOUND unless the reader cannot be shown what the change replaced. */
static enum key_outcome take_change(
	struct revision_scan *scan, struct key_pass *pass, const struct key_change *ch)
{
	struct rt_slice key = key_change_key(ch);
	pass->steps -= 1 + key.len / KEY_STEP_BYTES;
	if (!keyspace_span_has(scan->span, key))
		return KEY_FOUND;
	if (!scan->has_count)
		scan->count += (ch->before != NULL) - (ch->after != NULL);
	if (ch->before == NULL || keyspace_pair(ch->before).mod_revision > scan->revision)
		return KEY_FOUND;
	if (scan->last_key.len > 0 && !key_precedes(scan, last_key_of(scan), key))
		return KEY_FOUND; /* it has been returned from the tree */
	enum key_outcome outcome = pass_check_change(pass, scan->span, ch, false);
	if (outcome == KEY_FOUND && scan->wants_pairs) {
		heap_push(scan, rt_blob_ref(ch->before));
		pass->steps -= HEAP_STEPS;
	}
	return outcome == KEY_DENIED && scan->skips_denied ? KEY_FOUND : outcome;
}

/* Keeps only the blocks that one page of a listing can need. They stay a heap, since a sorted array is one. */
static void trim_heap(struct revision_scan *scan)
{
	struct rt_buf first;
	rt_buf_init(&first, SIZE_MAX);
	scan->paged_bytes = 0;
	for (uint64_t i = 0; i < scan->most_pairs; i++) {
		block_ref block = heap_pop(scan);
		scan->paged_bytes += keyspace_block_bytes(block);
		rt_buf_put(&first, &block, sizeof block);
	}
	heap_done(scan);
	scan->replaced = first;
}

/* KEY_FOUND after each page. */
static enum key_outcome take_page(struct revision_scan *scan, struct key_pass *pass)
{
	struct key_page *page = NULL;
	enum key_outcome outcome = pass_take_page(pass, scan,
		&(struct key_page){ .slot = PAGE_OF_READ,
			.span = scan->span,
			.next = scan->next_change,
			.old_values_until =
				scan->wants_pairs && !scan->needs_no_values ? scan->revision : 0 },
		&page);
	if (outcome != KEY_FOUND)
		return outcome;
	const struct key_change *ch;
	for (size_t i = 0; outcome == KEY_FOUND && (ch = key_changes_at(&page->changes, i)) != NULL;
		i++) {
		size_t count = heap_count(scan);
		outcome = take_change(scan, pass, ch);
		scan->paged_bytes += heap_count(scan) > count ? keyspace_block_bytes(ch->before)
							      : 0;
	}
	scan->next_change = page->next;
	pass_free_page(pass, page);
	if (scan->most_pairs > 0 && heap_count(scan) > scan->most_pairs + scan->most_pairs / 4)
		trim_heap(scan);
	return scan->paged_bytes > answer_bytes_max(pass->s) ? KEY_TOO_LONG : outcome;
}

/* Reads the changes that the scan has not seen yet. Returns KEY_END once it has seen them all. */
static enum key_outcome catch_up(struct revision_scan *scan, struct key_pass *pass)
{
	const struct key_history *history = pass->s->config.key_history;
	enum key_outcome outcome;
	if (pass_is_unchanged(pass, scan->span, scan->revision)) {
		ASSERT(heap_count(scan) == 0);
		page_slot_clear(&pass->c->keys->pages[PAGE_OF_READ]);
		scan->revision = pass->info.revision; /* which the key history keeps for longer */
		scan->next_change = (struct key_place){ scan->revision + 1, 0 };
		return KEY_END;
	}
	while (scan->next_change.revision <= pass_floor(pass))
		if ((outcome = take_page(scan, pass)) != KEY_FOUND)
			return outcome;
	uint64_t first = key_history_seek(history, pass->info.id, scan->next_change);
	for (uint64_t index = first; key_history_at(history, pass->info.id, index) != NULL;
		index++) {
		if (pass->steps <= 0 && index > first)
			return KEY_PAUSED;
		index = key_history_skip(history, pass->info.id, index, scan->span, &pass->steps);
		const struct key_change *ch = key_history_at(history, pass->info.id, index);
		if ((outcome = take_change(scan, pass, ch)) != KEY_FOUND)
			return outcome;
		scan->next_change = (struct key_place){ ch->revision, ch->number + 1 };
	}
	return KEY_END;
}

/* ---- the merge ---- */

static void open_tree(struct revision_scan *scan, struct key_pass *pass)
{
	struct rt_slice after = last_key_of(scan);
	if (keyspace_span_is_single(scan->span)) { /* a lookup is cheaper than the index */
		scan->live = (struct keyspace_scan){ 0 };
		scan->live_block = after.len == 0 ? keyspace_get(pass->ks, scan->span.key) : NULL;
	} else {
		keyspace_scan_span(pass->ks, scan->span, scan->descending,
			after.len > 0 ? &after : NULL, &scan->live);
		scan->live_block = keyspace_scan_next(&scan->live);
	}
	if (!scan->has_count)
		scan->count += (int64_t)scan->live.left + (scan->live_block != NULL);
	if (!scan->wants_pairs)
		scan->live_block = NULL;
	scan->has_count = scan->is_open = true;
	scan->last_block = NULL;
}

static enum key_outcome pause_scan(struct revision_scan *scan)
{
	if (scan->last_block != NULL) {
		rt_buf_clear(&scan->last_key);
		rt_buf_slice(&scan->last_key, keyspace_key(scan->last_block));
	}
	scan->is_open = false;
	return KEY_PAUSED;
}

enum key_outcome revision_scan_next(
	struct revision_scan *scan, struct key_pass *pass, struct keys_pair *ret)
{
	if (!scan->is_open) {
		enum key_outcome outcome = catch_up(scan, pass);
		if (outcome != KEY_END)
			return outcome;
		open_tree(scan, pass);
	}
	while (scan->live_block != NULL || heap_count(scan) > 0) {
		/* Return at least one key in each pass, or steady writes could use up every slice. */
		if (pass->steps <= 0 && scan->last_block != NULL)
			return pause_scan(scan);
		if (heap_count(scan) > 0 &&
			(scan->live_block == NULL ||
				!precedes(scan, scan->live_block, heap_of(scan)[0]))) {
			rt_blob_unref(scan->popped);
			scan->last_block = scan->popped = heap_pop(scan);
			pass->steps -= HEAP_STEPS;
		} else {
			scan->last_block = scan->live_block;
			scan->live_block = keyspace_scan_next(&scan->live);
		}
		*ret = keyspace_pair(scan->last_block);
		pass->steps -= 1 + ret->key.len / KEY_STEP_BYTES;
		if (ret->mod_revision <= scan->revision)
			return KEY_FOUND;
	}
	return KEY_END;
}

void revision_scan_skip(struct revision_scan *scan, struct key_pass *pass, struct rt_slice key)
{
	ASSERT(scan->is_open && !scan->descending);
	if (keyspace_span_is_single(scan->span))
		return;
	scan->span.key = key;
	while (heap_count(scan) > 0 && key_precedes(scan, keyspace_key(heap_of(scan)[0]), key)) {
		rt_blob_unref(heap_pop(scan));
		pass->steps -= HEAP_STEPS;
	}
	if (scan->live_block != NULL && key_precedes(scan, keyspace_key(scan->live_block), key)) {
		keyspace_scan_span(pass->ks, scan->span, false, NULL, &scan->live);
		scan->live_block = keyspace_scan_next(&scan->live);
		pass->steps -= SEEK_STEPS;
	}
}
