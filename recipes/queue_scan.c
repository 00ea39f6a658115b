/* A scan has up to three stages:
 *
 * FIRST  reads the first entries and the last taken ones. That is enough while few are taken.
 * JUMP   reads both directories after the last taken entry. If they have equally many names up to
 *        there, all those entries are taken, however many consumers are at work.
 * WALK   merges both directories from the start in growing pages. It is needed when a free entry
 *        precedes a taken one: it was given back, or has a higher priority.
 *
 * entries/ is read before taken/, so an item that is finished in between can only make JUMP see a
 * gap that is not there. A name in taken/ without an entry could hide a gap from JUMP, but only
 * while it exists, and consumers do not leave one behind. */
#include "recipes/queue_scan.h"

#include <stdlib.h>
#include <string.h>

#define ENTRY_PREFIX "entry-"
#define PAGE_FIRST 8
#define PAGE_MAX 512

static void forget_entries(struct queue_scan *scan)
{
	for (size_t i = 0; i < scan->free_count; i++)
		free(scan->free[i]);
	free(scan->free);
	scan->free = NULL;
	scan->free_count = 0;
}

void queue_scan_done(struct queue_scan *scan)
{
	forget_entries(scan);
	free(scan->cursor);
	*scan = (struct queue_scan){ 0 };
}

void queue_scan_start(struct queue_scan *scan, bool paged)
{
	queue_scan_done(scan);
	scan->limit = paged ? PAGE_FIRST : 0;
}

/* A count of what follows a page gives a rank only if no prefix has left names out. */
static struct pando_page page_of(const struct queue_scan *scan)
{
	return (struct pando_page){ .after = scan->cursor,
		.prefix = scan->stage == SCAN_JUMP ? NULL : ENTRY_PREFIX,
		.limit = scan->limit };
}

struct pando_page queue_scan_entries_page(const struct queue_scan *scan)
{
	struct pando_page page = page_of(scan);
	/* Ask for one more, so that one is left even if all names of the other page are among them. */
	page.limit += page.limit > 0;
	return page;
}

struct pando_page queue_scan_taken_page(const struct queue_scan *scan)
{
	struct pando_page page = page_of(scan);
	page.flags = scan->stage == SCAN_FIRST ? PANDO_PAGE_REVERSE : 0;
	return page;
}

static bool has_more(const struct pando_reply *reply)
{
	return reply->result == PANDO_OK && reply->path != NULL;
}

/* How many children precede the page; -1 if the server has not said. */
static int64_t rank_of(const struct pando_reply *reply)
{
	if (reply->result != PANDO_OK || reply->number < 0)
		return -1;
	return reply->stat->num_children - (int64_t)reply->names_count - reply->number;
}

bool queue_scan_entries(struct queue_scan *scan, const struct pando_reply *reply)
{
	forget_entries(scan);
	scan->more_entries = has_more(reply);
	scan->entries_rank = rank_of(reply);
	scan->free = calloc(reply->names_count + 1, sizeof *scan->free);
	if (scan->free == NULL)
		return false;
	for (; scan->free_count < reply->names_count; scan->free_count++) {
		scan->free[scan->free_count] = strdup(reply->names[scan->free_count]);
		if (scan->free[scan->free_count] == NULL)
			return false;
	}
	return true;
}

/* Keeps the entries that the page of taken/ shows to be free: those that it lacks, as far as it
 * reaches. */
static void keep_free(struct queue_scan *scan, const struct pando_reply *taken)
{
	size_t count = taken->names_count, at = 0, kept = 0;
	for (size_t i = 0; i < scan->free_count; i++) {
		char *name = scan->free[i];
		int order = -1; /* of the first taken name that is not below this one */
		for (; at < count; at++) {
			size_t index = scan->stage == SCAN_FIRST ? count - 1 - at : at;
			order = strcmp(taken->names[index], name);
			if (order >= 0)
				break;
		}
		bool is_free = order > 0 || (order < 0 && !has_more(taken));
		if (is_free && strncmp(name, ENTRY_PREFIX, strlen(ENTRY_PREFIX)) == 0)
			scan->free[kept++] = name;
		else
			free(name);
	}
	scan->free_count = kept;
}

/* cursor may be NULL, or point into the scan. False: no memory. */
static bool move_cursor(struct queue_scan *scan, const char *cursor)
{
	char *copy = cursor != NULL ? strdup(cursor) : NULL;
	bool copied = cursor == NULL || copy != NULL;
	free(scan->cursor);
	scan->cursor = copy;
	return copied;
}

/* The name up to which both pages are complete; NULL if both reach their directory's end. */
static const char *covered_until(const struct queue_scan *scan, const struct pando_reply *taken)
{
	const char *entry = scan->more_entries && scan->free_count > 0
				    ? scan->free[scan->free_count - 1]
				    : NULL;
	if (!has_more(taken))
		return entry;
	return entry != NULL && strcmp(entry, taken->path) < 0 ? entry : taken->path;
}

bool queue_scan_taken(struct queue_scan *scan, const struct pando_reply *reply, bool *ret_again)
{
	*ret_again = true;
	if (scan->stage == SCAN_FIRST && has_more(reply)) {
		scan->stage = SCAN_JUMP;
		return move_cursor(scan, reply->names_count > 0 ? reply->names[0] : NULL);
	}
	if (scan->stage == SCAN_JUMP &&
		(scan->entries_rank < 0 || scan->entries_rank != rank_of(reply))) {
		scan->stage = SCAN_WALK;
		return move_cursor(scan, NULL);
	}
	if (!move_cursor(scan, covered_until(scan, reply)))
		return false;
	keep_free(scan, reply);
	*ret_again = scan->free_count == 0 && scan->cursor != NULL;
	scan->stage = SCAN_WALK;
	if (scan->limit < PAGE_MAX)
		scan->limit *= 2;
	return true;
}
